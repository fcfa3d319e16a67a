"""Looks for a better node while a reader's own node is stale, by the rules of userspace/common/net/heartbeat.h."""
import contextlib
import threading
from typing import NamedTuple

from . import _protobuf as pb
from ._errors import Error
from ._network import Address, Cluster, Connection, Port

STALE_MS, CURRENT_MS = 15000, 5000
PAUSE_S = 3.0  # between two rounds, for each address


class Freshness(NamedTuple):
    """The message of this name in wire.proto."""
    lag_ms: int
    epoch: int
    region_silent_ms: int

    @classmethod
    def read(cls, data: bytes) -> "Freshness":
        fields = dict(pb.fields(data))
        return cls(fields.get(1, 0), fields.get(2, 0), fields.get(3, 0))

    def is_stale(self) -> bool:
        return self.lag_ms >= STALE_MS

    def is_suspect(self) -> bool:
        return self.is_stale() or self.region_silent_ms >= STALE_MS

    def is_better(self, own: "Freshness") -> bool:
        return self.lag_ms < CURRENT_MS and (self.epoch > own.epoch or (self.epoch == own.epoch and own.is_stale()))


class Finder:
    """Greets the nodes on a thread of its own, so that unreachable ones delay no events. The reader updates `own`."""

    def __init__(self, cluster: Cluster, own: Freshness) -> None:
        self.cluster, self.own = cluster, own
        self.found: Connection | None = None
        self.lock, self.stopped = threading.Lock(), threading.Event()
        threading.Thread(target=self.run, name="sluice-find", daemon=True).start()

    def run(self) -> None:
        port = Port(self.cluster.events.addresses, "")  # a copy, so the client's order of addresses stays
        while not self.stopped.is_set():
            with contextlib.suppress(OSError, Error):
                port.first(self.greet)
                return
            self.stopped.wait(PAUSE_S * len(port.addresses))

    def greet(self, address: Address) -> None:
        if self.stopped.is_set():
            return
        connection = Connection(self.cluster, address, reads=True)
        is_better = Freshness.read(connection.freshness).is_better(self.own)
        with self.lock:
            if is_better and not self.stopped.is_set():
                self.found = connection
                return
        connection.close()
        raise ConnectionError("this node is no better")

    def take(self) -> Connection | None:
        """Gives the connection to a better node, if there is one yet."""
        with self.lock:
            found, self.found = self.found, None
        return found

    def stop(self) -> None:
        self.stopped.set()
        if found := self.take():
            found.close()
