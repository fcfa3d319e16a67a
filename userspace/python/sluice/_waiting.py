"""Waits for the response to a long query while the node works, and notices a node that hangs."""
import io
import socket
import time
from collections.abc import Callable
from typing import Any

from ._errors import TLSError
from ._network import Address, Cluster

TICK_S, PROBE_AFTER_S = 1.0, 5.0
KEEP_ALIVE = {"TCP_KEEPIDLE": 30, "TCP_KEEPINTVL": 10}  # in seconds; not every system has these options


class Overdue(Exception):
    """The node responds to probes, but has not ended the query at its timeout."""


def keep_alive(connected: socket.socket) -> None:
    connected.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for name, seconds in KEEP_ALIVE.items():
        if hasattr(socket, name):
            connected.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), seconds)


class PatientSocket(io.RawIOBase):
    """Reads a borrowed socket. While the node is silent, a second connection probes its health."""

    def __init__(self, cluster: Cluster, address: Address, connected: socket.socket, query_s: float,
                 on_tick: Callable[[], None]) -> None:
        self.cluster, self.address, self.query_s, self.on_tick = cluster, address, query_s, on_tick
        self.socket = connected
        self.probe_after_s = min(PROBE_AFTER_S, cluster.timeout)
        connected.settimeout(min(TICK_S, self.probe_after_s))

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        begun = alive = time.monotonic()
        verdict: Exception | None = None  # raised only after one more read, since data may arrive during a probe
        while True:
            try:
                return self.socket.recv_into(buffer)
            except TimeoutError as e:
                if e.errno is not None:  # the kernel has given up the connection
                    raise
            if verdict:
                raise verdict
            self.on_tick()
            if time.monotonic() - alive >= self.probe_after_s:
                verdict = TimeoutError("the node does not answer") if self.node_hangs() else None
                alive = time.monotonic()
            if not verdict and time.monotonic() - begun > self.query_s + self.cluster.timeout:
                verdict = Overdue(f"the query has not ended within its timeout of {self.query_s:g} s")

    def node_hangs(self) -> bool:
        """Any response or refusal shows that the node runs. If it has ended, the query's connection reports that."""
        try:
            with self.cluster.connect(self.address._replace(has_others=False), by_role=False) as probe:
                probe.sendall(f"GET /health/ready HTTP/1.1\r\nHost: {self.address}\r\n\r\n".encode())
                probe.recv(4096)
        except (OSError, TLSError) as e:
            return isinstance(e, TimeoutError)
        return False
