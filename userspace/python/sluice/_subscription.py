"""Follows the log over the port for events, as docs/read/subscriptions.md describes it."""
import asyncio
import concurrent.futures
import math
import secrets
import time
import warnings
from collections.abc import AsyncIterator, Iterator

from . import _protobuf as pb
from ._errors import GapWarning, InUseError, RetentionError, RollbackError, StaleWarning
from ._event import Event, read_event
from ._finder import Finder, Freshness
from ._network import Cluster, Connection, Patience, log

POLL_S = 0.25  # so soon a loop notices close(), and its thread that it was cancelled
ACK_S = 0.1
BEHIND_S = 0.02
FINISH_S = 2.0
HEARTBEAT_S = 3.0
SILENCE_S_MIN, SILENCE_S_MAX = 3.0, 10.0  # the client's timeout counts within these limits


class Subscription:
    """Events in the order of the log, for `for` and `async for`.

    The loop has finished with an event when it asks for the next one. `position` is the place after the last such
    event, and another loop over the same subscription continues there. `epoch` is that of the log which has given it.
    """

    def __init__(self, cluster: Cluster, name: str, request: bytes, start: bytes, after: tuple[str, int],
                 ends_now: bool) -> None:
        self.position, self.epoch = after
        self._cluster, self._name, self._start, self._ends_now = cluster, name, start, ends_now
        self._request = request + (pb.text(9, name) + pb.fixed(10, secrets.randbits(64) | 1) if name else b"")
        self._is_closed = False

    def close(self) -> None:
        """Ends the loop when it has finished with its current event. Any thread may call this."""
        self._is_closed = True

    def __iter__(self) -> Iterator[Event]:
        reader = Reader(self)
        try:
            while reader.goes_on():
                yield from reader.deliver(*reader.poll())
        finally:
            reader.close()

    async def __aiter__(self) -> AsyncIterator[Event]:
        reader = Reader(self)
        thread = concurrent.futures.ThreadPoolExecutor(1, "sluice")  # one, so that close() comes after a poll()
        try:
            while reader.goes_on():
                for event in reader.deliver(*await asyncio.wrap_future(thread.submit(reader.poll))):
                    yield event
        finally:
            closed = thread.submit(reader.close)
            thread.shutdown(wait=False)
            await asyncio.shield(asyncio.wrap_future(closed))


class Reader:
    """The connections of one loop. Only poll() and close() wait."""

    def __init__(self, subscription: Subscription) -> None:
        self.of, self.cluster = subscription, subscription._cluster
        self.connection: Connection | None = None
        self.patience = Patience(self.cluster.events, self.cluster.retry)
        self.finder: Finder | None = None
        self.is_stale = False  # as the logger was last told on this connection
        self.silence_s = min(max(self.cluster.timeout, SILENCE_S_MIN), SILENCE_S_MAX)
        self.acked_at = self.in_use_since = 0.0
        self.acked: str | None = None  # on this connection; None before its first frame
        self.has_begun = self.has_ended = False
        self.written = self.cluster.written if subscription._ends_now else (0, 0)
        self.behind_since = 0.0
        self.epoch = 0  # of the last frame; after a RetentionError, of its node

    def goes_on(self) -> bool:
        return not (self.has_ended or self.of._is_closed)

    def poll(self) -> tuple[list[Event], str | RollbackError | RetentionError]:
        """The events of the next frame, and the position after them; nothing if none comes soon.

        An error that moves the position is left to deliver(), so that a cancelled task does not miss it.
        """
        try:
            self.connection = self.connect()
            frame = self.connection.receive(5, POLL_S)
            if frame is None:
                self.check_silence(self.connection)
            elif 7 in dict(frame):
                self.take_heartbeat(self.connection, Freshness.read(dict(frame)[7]))
            else:
                self.has_begun, self.has_ended = True, bool(dict(frame).get(3))
                self.patience, self.in_use_since = Patience(self.cluster.events, math.inf), 0.0
                types, self.acked = self.connection.types, self.acked or ""
                position, self.epoch = dict(frame).get(2, b"").decode(), dict(frame).get(4, 0)
                if warning := dict(frame).get(6):
                    warnings.warn(warning.decode(), GapWarning)
                self.has_ended = self.has_ended and not self.ends_too_early(position)
                return [read_event(data, types) for field, data in frame if field == 1], position
        except (RollbackError, RetentionError) as e:
            self.epoch = self.of.epoch  # after a rollback, the events that the program keeps may still be in doubt
            if isinstance(e, RetentionError) and self.connection and self.connection.epoch:
                self.epoch = self.connection.epoch
            self.leave()
            return [], e
        except InUseError as e:  # the name of a program that has ended becomes free after a moment
            self.leave()
            if self.has_begun and not self.in_use_since:
                log.warning("the subscription waits for its name: %s", e)
            self.in_use_since = self.in_use_since or time.monotonic()
            if not self.has_begun and time.monotonic() - self.in_use_since > self.cluster.timeout:
                raise
            time.sleep(POLL_S)
        except OSError as e:
            if self.has_begun and self.patience.since is None:
                log.warning("the subscription connects again: %s", e)
            self.leave()
            self.patience.wait(e)
        return [], ""

    def connect(self) -> Connection:
        """Returns the connection to read from. It subscribes again if there is none, or a better node was found."""
        better = self.finder.take() if self.finder else None
        if better:
            log.warning("the subscription moves to %s, because its node is behind the cluster", better.address)
            self.leave()
        if self.connection:
            return self.connection
        connection = better or self.cluster.events.first(lambda at: Connection(self.cluster, at, reads=True))
        start = pb.text(2, self.of.position) or self.of._start
        heartbeat_ms = int(min(HEARTBEAT_S, self.silence_s / 3) * 1000)
        connection.send(4, self.of._request + start + pb.number(11, self.of.epoch) + pb.number(13, heartbeat_ms))
        self.acked, self.is_stale = None, False
        return connection

    def check_silence(self, connection: Connection) -> None:
        """Without heartbeats, a quiet log looks like a hanging node, so the loop then reconnects without a warning."""
        has_heartbeats = self.has_begun and connection.freshness is not None
        if connection.silent_s < (self.silence_s if has_heartbeats else self.cluster.timeout):
            return
        if has_heartbeats or not self.has_begun:
            raise TimeoutError("the node does not answer")
        self.leave()

    def take_heartbeat(self, connection: Connection, own: Freshness) -> None:
        if own.is_stale() and not self.is_stale:
            log.warning("%s is behind its cluster, so new events may be delayed", connection.address)
        self.is_stale = own.is_stale()
        if self.is_stale and not self.has_begun:  # `retry` limits the wait for the first frame
            why = "the node reaches no leader that could grant the subscription's name"
            waited_s = self.patience.note_failure(why)
            if waited_s >= self.patience.seconds:
                raise TimeoutError(why)
        # A heartbeat from a slow reader's backlog may be minutes old, so its lag is no reason to move.
        stays = own.is_stale() and not connection.has_drained
        connection.has_drained = False
        if own.is_suspect() and not stays:
            self.finder = self.finder or Finder(self.cluster, own)
            self.finder.own = own
        else:
            self.stop_finder()

    def stop_finder(self) -> None:
        if self.finder:
            self.finder.stop()
        self.finder = None

    def ends_too_early(self, position: str) -> bool:
        """For a follower, "now" may be before the events that this client has sent. Then the loop asks again."""
        if tuple(map(int, position.split("-")[:2])) >= self.written:
            return False
        self.behind_since = self.behind_since or time.monotonic()
        if time.monotonic() - self.behind_since > self.cluster.timeout:
            warnings.warn("the subscription ends before the last events that this client has sent", StaleWarning)
            return False
        self.leave()
        time.sleep(BEHIND_S)
        return True

    def deliver(self, events: list[Event], position: str | RollbackError | RetentionError) -> Iterator[Event]:
        if not isinstance(position, str):
            self.of.position, self.of.epoch = position.position, self.epoch
            raise position
        if position:  # the node has accepted the earlier position, too
            self.of.epoch = self.epoch
        for event in events:
            yield event
            self.of.position = event.ingestion_id or self.of.position
            if self.of._is_closed:
                return
            if time.monotonic() - self.acked_at > ACK_S:
                self.acknowledge()
        self.of.position = position or self.of.position
        self.acknowledge()

    def acknowledge(self) -> None:
        self.acked_at = time.monotonic()
        if self.connection and self.of._name and self.acked not in (None, self.of.position):
            self.acked = self.of.position
            self.connection.send(5, pb.text(1, self.of.position))

    def leave(self) -> None:
        self.stop_finder()
        if self.connection:
            self.cluster.events.leave(self.connection.address)
            self.connection.close()
        self.connection = None

    def close(self) -> None:
        self.stop_finder()
        if self.connection:
            if self.of._name:
                self.acknowledge()
                self.connection.finish(FINISH_S)
            self.connection.close()
