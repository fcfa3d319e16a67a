"""Follows the log over the port for events, as docs/read/subscriptions.md describes it."""
import abc
import asyncio
import bisect
import concurrent.futures
import inspect
import math
import os
import secrets
import threading
import time
import warnings
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Generator, Iterator, Sequence
from typing import Any, Generic, NamedTuple, TypeVar

from . import _protobuf as pb
from ._batches import Batch, Buffer, Commits, Position, Run, TableBatch
from ._decode import events_of_frame
from ._epochs import are_unordered
from ._errors import (AccessError, Error, GapWarning, HasPosition, InUseError, MisfitWarning, RequestError,
                      RetentionError, RollbackError, StaleWarning, TLSError, require)
from ._event import Event
from ._finder import Finder, Freshness
from ._log import log
from ._network import REFUSALS, Cluster, Connection, Patience
from ._withdrawal import Handler, Withdrawal, error_of, read_withdrawal

T = TypeVar("T")
Outcome = str | RollbackError | RetentionError  # the position after a frame, or an error that moves the position
POLL_S = 0.25  # so soon a loop notices close(), and its thread that it was cancelled
ACK_S = 0.1
PROBE_S = 2.0  # a loop that gets events without committing probes its connection so often
PROBE_POSITION = "1-9223372036854775807-0"  # no log reaches it, so a node ignores its Ack
TURN_S, REST_S = 0.05, 0.001  # after each turn, an async loop rests so that other tasks, timers and signals run
BEHIND_S = 0.02
FINISH_S = 2.0
LAST_COMMIT_S = 5.0  # a closing loop that has lost its node tries so long to reach one
HEARTBEAT_S = 3.0
SILENCE_S_MIN, SILENCE_S_MAX = 3.0, 10.0  # the client's timeout counts within these limits


class Claim(NamedTuple):
    """The name and share that a subscription asks for."""
    name: str
    share: int | None  # None: any free share
    shares: int
    waits: bool


class Callback(NamedTuple):
    """A function of the program's for the loop to call. An async loop awaits its result."""
    function: Callable[[Any], object]
    argument: object


class Subscription(HasPosition):
    """Events in the order of the log, for `for` and `async for`.

    The loop has finished with an event when it asks for the next one. `position` is the place after the last such
    event, and another loop over the same subscription continues there. `epoch` is that of the log which has given it.
    With share="any", `share` is the share of the last events, and None before the subscription has got a share.
    """

    def __init__(self, cluster: Cluster, claim: Claim, request: bytes, start: bytes, after: Position,
                 ends_now: bool, on_withdrawal: Handler | None) -> None:
        self._on_withdrawal = on_withdrawal
        self.position, self.epoch = after
        self.share = claim.share
        self._cluster, self._claim, self._start, self._ends_now = cluster, claim, start, ends_now
        self._request = request + pb.number(8, claim.shares) + pb.text(9, claim.name)
        self._session = secrets.randbits(64) | 1 if claim.name else 0
        self._interrupted: Commits | None = None  # of a loop over batches that an error with a position has ended
        self._is_closed = False
        self._loops = 0  # how many have begun

    def close(self) -> None:
        """Ends the loop when it has finished with its current event or batch. Any thread may call this."""
        self._is_closed = True

    def batches(self, size: int = 1000, wait: float = 0.1) -> "Batches":
        """Lists of 1 to `size` events. A batch waits at most `wait` seconds after its first event for further ones.

        The position moves only with `Batch.commit()`, and another loop continues after the last commit.
        """
        return Batches(self, size, wait)

    def tables(self, size: int = 10_000, wait: float = 0.1) -> "TableBatches":
        """As batches(), but each batch becomes an Arrow table or a DataFrame, and no Event objects are made."""
        require("tables()", "pyarrow", "numpy")
        return TableBatches(self, size, wait)

    def __iter__(self) -> Iterator[Event]:
        return read(self._read_events)

    def __aiter__(self) -> AsyncIterator[Event]:
        return read_async(self._read_events)

    def _read_events(self) -> "Loop[Event]":
        return EventReader(self)

    def _read_batches(self, size: int, wait_s: float) -> "Loop[Any]":
        return BatchReader(self, size, wait_s)


class BatchLoops(Generic[T]):
    """Begins a loop over batches for each `for` and `async for`."""

    def __init__(self, subscription: Subscription, size: int, wait_s: float) -> None:
        if not (size >= 1 and wait_s >= 0):
            raise RequestError("size must be at least 1, and wait at least 0")
        self._subscription, self._size, self._wait_s = subscription, int(size), wait_s

    def _open(self) -> "Loop[T]":
        return self._subscription._read_batches(self._size, self._wait_s)

    def __iter__(self) -> Generator[T, None, None]:
        return read(self._open)

    def __aiter__(self) -> AsyncGenerator[T, None]:
        return read_async(self._open)


class Batches(BatchLoops[Batch]):
    """The batches of a subscription, for `for` and `async for`."""


class TableBatches(BatchLoops[TableBatch]):
    """The batches of a subscription as tables, for `for` and `async for`."""

    def _open(self) -> "Loop[TableBatch]":
        loop = super()._open()
        loop.read_fields = pb.fields_with_repeated
        return loop


def position_of(event: Event, epoch: int) -> Position:
    return Position(event.ingestion_id or "", epoch)


def read(open_reader: Callable[[], "Loop[T]"]) -> Generator[T, None, None]:
    reader = open_reader()
    try:
        while reader.goes_on():
            for item in reader.fetch():
                if not isinstance(item, Callback):
                    yield item
                    continue
                result = item.function(item.argument)
                if inspect.iscoroutine(result):
                    result.close()
                    raise RequestError("an async callback needs `async for`")
    finally:
        reader.close()


async def read_async(open_reader: Callable[[], "Loop[T]"]) -> AsyncGenerator[T, None]:
    reader = open_reader()
    thread = concurrent.futures.ThreadPoolExecutor(1, "sluice")  # one, so that close() comes after a fetch()
    try:
        while reader.goes_on():
            items = await asyncio.wrap_future(thread.submit(reader.fetch))
            rested_at = time.monotonic()
            for item in items:
                if isinstance(item, Callback):
                    result = item.function(item.argument)
                    if inspect.isawaitable(result):
                        await result
                    continue
                if time.monotonic() - rested_at > TURN_S:  # the previous item counts as finished by now
                    await asyncio.sleep(REST_S)
                    rested_at = time.monotonic()
                    if reader.of._is_closed:
                        break
                yield item
    finally:
        closed = thread.submit(reader.close)
        thread.shutdown(wait=False)
        await asyncio.shield(asyncio.wrap_future(closed))


class Loop(abc.ABC, Generic[T]):
    """The connections of one loop, and the watch over their nodes. Only fetch() and close() wait."""

    def __init__(self, subscription: Subscription) -> None:
        self.of, self.cluster = subscription, subscription._cluster
        self.refusal_patience = Patience(self.cluster.events, self.cluster.retry)
        self.is_idle = False  # the last next_frame() has found no frame
        self.connection: Connection | None = None
        self.patience = Patience(self.cluster.events, self.cluster.retry)
        self.finder: Finder | None = None
        self.is_stale = False  # as the logger was last told on this connection
        self.silence_s = min(max(self.cluster.timeout, SILENCE_S_MIN), SILENCE_S_MAX)
        self.better: Connection | None = None  # from the finder, until the loop subscribes on it
        self.has_begun = self.has_ended = False
        self.pid = os.getpid()  # of the process that has the connection
        self.read_fields = pb.fields  # of a frame; a loop over tables leaves the events together, and so undecoded

    @abc.abstractmethod
    def goes_on(self) -> bool:
        """Is fetch() to be called again?"""

    @abc.abstractmethod
    def fetch(self) -> Iterator[T | Callback]:
        """Waits briefly for the node, on any thread. The iterator then runs on the program's thread."""

    @abc.abstractmethod
    def finish(self) -> None:
        """Sends the last commit, and closes the connection."""

    @abc.abstractmethod
    def commit_again(self, until: float) -> Exception | None:
        """Sends the last commit over a new `connection`. Returns or raises the reason of a failure."""

    def close(self) -> None:
        """A forked child that exits leaves its parent's loop alone."""
        if self.pid == os.getpid():
            self.finish()

    def is_inherited(self) -> bool:
        """For a commit, which then has no connection to go to."""
        if self.pid != os.getpid():
            log.warning("a commit in a forked child has no effect: commit in the process that runs the loop")
        return self.pid != os.getpid()

    def rescue_commit(self) -> None:
        """For a loop whose last commit may have been lost with its connection. That would repeat events."""
        until = time.monotonic() + LAST_COMMIT_S
        while True:
            self.leave()
            try:
                failure = self.commit_again(until)
            except (OSError, Error) as e:
                failure = e
            finally:
                self.disconnect()
            if not isinstance(failure, OSError) or time.monotonic() + POLL_S >= until:
                break
            time.sleep(POLL_S)
        if failure:
            log.warning("the last commit may be lost, so events may be delivered again: %s", failure)

    def frames_until(self, connection: Connection, until: float) -> Iterator[list[tuple[int, Any]]]:
        """The frames without the heartbeats. Raises TimeoutError when the time is over."""
        while (left_s := until - time.monotonic()) > 0:
            frame = connection.receive(5, left_s)
            if frame is not None and 7 not in dict(frame):
                yield frame
        raise TimeoutError("the node does not answer, or has no leader")

    def disconnect(self) -> None:
        for connection in filter(None, (self.connection, self.better)):
            connection.close()
        self.connection = self.better = None

    def subscribe(self, connection: Connection, fields: bytes) -> None:
        heartbeat_ms = int(min(HEARTBEAT_S, self.silence_s / 3) * 1000)
        connection.send(4, self.of._request + fields + pb.number(13, heartbeat_ms))
        self.is_stale, self.pid = False, os.getpid()

    def next_frame(self, connection: Connection, seconds: float) -> list[tuple[int, Any]] | None:
        """None after a heartbeat, or if no frame comes within this time."""
        frame = connection.receive(5, seconds, self.read_fields)
        self.is_idle = frame is None
        if frame is None:
            self.check_silence(connection)
            return None
        self.refusal_patience.reset()
        heartbeat = dict(frame).get(7)
        if heartbeat is not None:
            self.take_heartbeat(connection, Freshness.read(heartbeat))
            return None
        self.has_begun, self.patience = True, Patience(self.cluster.events, math.inf)
        return frame

    def recover(self, error: Exception) -> None:
        """Leaves the node, and pauses before the next attempt. Raises an error if there is to be none."""
        self.leave()
        if isinstance(error, REFUSALS):
            self.cluster.note_refusal(error, reads=True)
            self.refusal_patience.wait(error)
            return
        if self.has_begun and self.patience.since is None:
            log.warning("the subscription connects again: %s", error)
        self.patience.wait(error)

    def leave_for_better_node(self) -> bool:
        better = self.finder.take() if self.finder else None
        if better:
            log.warning("the subscription moves to %s, because its node is behind the cluster", better.address)
            self.leave()
            self.better = better
        return better is not None

    def check_silence(self, connection: Connection) -> None:
        if connection.silent_s >= (self.silence_s if self.has_begun else self.cluster.timeout):
            raise TimeoutError("the node does not answer")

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

    def leave(self) -> None:
        self.stop_finder()
        if self.connection:
            self.cluster.events.leave(self.connection.address)
            self.connection.close()
        self.connection = None


class Reader(Loop[T]):
    """A loop that is no member of a group."""

    def __init__(self, subscription: Subscription) -> None:
        super().__init__(subscription)
        self.claim = subscription._claim
        subscription._interrupted = None
        self.number = subscription._loops = subscription._loops + 1
        self.start = subscription.position
        self.last_event = ""  # the position of the last one received, until a rollback or a gap ends the loop
        self.acked_in_time = ""  # the last Ack that was sent before its connection had ended
        self.asked_share = subscription.share or 0
        self.share = subscription.share  # the positions belong to this share, and must not be sent for another
        self.busy_attempts = 0  # that have found the name in use, in a row
        self.acked_at = self.in_use_since = 0.0
        self.acked: str | None = None  # on this connection; None before its first frame
        self.keeps_backlog = False  # the connection is broken, but its events lead up to an error for the program
        self.written = self.cluster.written if subscription._ends_now else (0, 0)
        self.behind_since = 0.0
        self.epoch = 0  # of the last frame
        self.withdrawal: Withdrawal | None = None  # of the last frame

    @abc.abstractmethod
    def resume_position(self) -> Position:
        """Where a new connection continues."""

    @abc.abstractmethod
    def processed(self) -> str:
        """The position to acknowledge."""

    @abc.abstractmethod
    def forget_positions(self) -> None:
        """Prepares for another share."""

    @abc.abstractmethod
    def deliver(self, events: Sequence[Event], position: Outcome) -> Iterator[T]:
        """Takes the result of poll(), on the program's thread."""

    def goes_on(self) -> bool:
        return not (self.has_ended or self.of._is_closed)

    def interrupt(self) -> None:
        """An error ends the loop, and a later loop may continue after it."""

    def fetch(self) -> Iterator[T | Callback]:
        self.withdrawal = None
        events, position = self.poll()
        if self.withdrawal is not None and isinstance(position, str):
            return self.report(self.withdrawal, position)
        return self.deliver(events, position)

    def report(self, withdrawal: Withdrawal, position: str) -> Iterator[T | Callback]:
        """Delivers the earlier events first. The position passes the withdrawal only after the program's handler."""
        yield from self.deliver([], "")
        if not self.connection or self.of._is_closed:  # the next connection repeats the frame
            return
        handler = self.of._on_withdrawal if withdrawal.spans else None
        if handler:
            yield Callback(handler, withdrawal)
        yield from self.deliver([], position)
        if not handler:
            self.interrupt()
            raise error_of(withdrawal, Position(position, self.epoch))

    def poll(self, seconds: float = POLL_S) -> tuple[Sequence[Event], Outcome]:
        """The events of the next frame, and the position after them; nothing if none comes soon.

        An error that moves the position is left to deliver(), so that a cancelled task does not miss it.
        """
        try:
            self.connection = self.connect()
            frame = self.next_frame(self.connection, seconds)
            if frame is not None:
                top = dict(frame)
                self.has_ended, self.busy_attempts = bool(top.get(3)), 0
                types, self.acked = self.connection.types, self.acked or ""
                position, self.epoch = top.get(2, b"").decode(), top.get(4, 0)
                if warning := top.get(6):
                    warnings.warn(warning.decode(), MisfitWarning if top.get(13) else GapWarning)
                if 12 in top:
                    self.withdrawal = read_withdrawal(top[12])
                self.has_ended = self.has_ended and not self.ends_too_early(position)
                events = events_of_frame(pb.repeated(frame), types)
                self.last_event = position_of(events[-1], 0).text if events else self.last_event
                return events, position
        except (RollbackError, RetentionError) as e:
            e.epoch = self.resume_position().epoch  # after a rollback, the events that are kept may still be in doubt
            if isinstance(e, RetentionError) and self.connection and self.connection.epoch:
                e.epoch = self.connection.epoch
            self.leave()
            self.last_event = ""
            return [], e
        except InUseError as e:
            self.leave()
            self.wait_for_name(e)
        except (OSError, AccessError, TLSError) as e:
            self.recover(e)
        return [], ""

    def wait_for_name(self, error: InUseError) -> None:
        """Every loop waits for `timeout`, because the name of a program that has ended becomes free after a moment."""
        self.refusal_patience.reset()
        if self.busy_attempts == 0:
            self.in_use_since = time.monotonic()
            (log.warning if self.has_begun else log.info)("the subscription waits for its name: %s", error)
        self.busy_attempts += 1
        if self.claim.waits:  # a spare outlasts outages, as a running loop does
            self.patience = Patience(self.cluster.events, math.inf)
        elif not self.has_begun and time.monotonic() - self.in_use_since > self.cluster.timeout:
            raise error
        if self.claim.share is None:
            self.asked_share = (self.asked_share + 1) % self.claim.shares
            if self.busy_attempts < self.claim.shares:
                return
        time.sleep(POLL_S)

    def adopt_share(self, position: Outcome) -> None:
        """Switches to the share that was asked for, if the last poll() shows that the node has granted it."""
        if self.share != self.asked_share and (position or self.acked is not None):
            self.forget_positions()
            self.of.share = self.share = self.asked_share

    def connect(self) -> Connection:
        """Returns the connection to read from. It subscribes again if there is none, or a better node was found."""
        self.leave_for_better_node()
        if self.connection:
            return self.connection
        connection = self.better or self.cluster.events.first(lambda at: Connection(self.cluster, at, reads=True))
        self.better = None
        after = self.resume_position() if self.share == self.asked_share else Position()
        self.subscribe_after(connection, after, self.asked_share)
        if self.claim.name:  # a backlog hides the lack of heartbeats
            connection.limit_retransmission(SILENCE_S_MAX)
        self.keeps_backlog = False
        self.acked_at = time.monotonic()
        return connection

    def subscribe_after(self, connection: Connection, after: Position, share: int) -> None:
        """Processes that have inherited one subscription get different sessions, so only one of them gets the name."""
        session = self.of._session and self.of._session ^ os.getpid() << 1
        self.subscribe(connection, (pb.text(2, after.text) or self.of._start) + pb.number(7, share)
                       + pb.fixed(10, session) + pb.number(11, after.epoch))

    def ends_too_early(self, position: str) -> bool:
        """For a follower, "now" may be before the events that this client has sent. Then the loop asks again."""
        if (Position(position).order()[:2] or (0, 0)) >= self.written:  # there is no position before the first record
            return False
        if self.connection and are_unordered(self.connection.epoch, self.written[0]):
            return False  # a restore has replaced the log that had these events
        self.behind_since = self.behind_since or time.monotonic()
        if time.monotonic() - self.behind_since > self.cluster.timeout:
            warnings.warn("the subscription ends before the last events that this client has sent", StaleWarning)
            return False
        self.leave()
        time.sleep(BEHIND_S)
        return True

    def is_ack_due(self) -> bool:
        return bool(self.claim.name) and self.share == self.asked_share and self.acked not in (None, self.processed())

    def acknowledge(self) -> None:
        self.acked_at = time.monotonic()
        if self.is_ack_due():
            assert self.connection
            self.acked = self.processed()
            if not self.connection.has_ended():
                self.acked_in_time = self.acked
            self.connection.send(5, pb.text(1, self.acked))

    def leave_if_broken(self) -> bool:
        """Returns True if the caller must drop its undelivered events, because a standby may have the name by now.

        Events before a rollback or a gap are kept, because no node may have them any more.
        """
        if not self.claim.name or not self.connection or self.keeps_backlog:
            return False
        if self.acked is not None and time.monotonic() - self.acked_at > PROBE_S:
            self.acked_at = time.monotonic()
            self.connection.send(5, pb.text(1, PROBE_POSITION))  # only a write reveals a closed connection
        if not self.connection.is_broken():
            return False
        error = self.connection.final_error()
        self.keeps_backlog = isinstance(error, (RollbackError, RetentionError))
        if not self.keeps_backlog:
            log.warning("the subscription connects again: %s", error or "the connection is broken")
            self.leave()
            self.has_ended = False
        return not self.keeps_backlog

    def leave(self) -> None:
        super().leave()
        self.acked = None

    def finish(self) -> None:
        self.stop_finder()
        try:
            if self.claim.name and not self.send_last_commit() and self.has_commits():
                self.rescue_commit()
        finally:
            self.disconnect()
            self.acked = None

    def has_commits(self) -> bool:
        """A later loop over the subscription has the same session, and takes over the commits with the name."""
        return bool(self.last_event) and self.processed() not in ("", self.start) and self.number == self.of._loops

    def send_last_commit(self) -> bool:
        """Returns False if another connection has to send it."""
        if not self.connection:
            return False
        self.acknowledge()
        failure = self.connection.finish(FINISH_S)
        if isinstance(failure, (RollbackError, RetentionError)):  # the name's next reader would not be told
            log.warning("the subscription closes before it has reported: %s", failure)
            return True
        if self.has_ended and isinstance(failure, OSError) and not isinstance(failure, (Error, TimeoutError)):
            # A node closes the connection by itself when all events up to the end are acknowledged.
            return Position(self.acked_in_time).order() >= Position(self.last_event).order()
        return failure is None and self.acked == self.processed()

    def commit_again(self, until: float) -> Exception | None:
        committed = Position(self.processed(), self.of.epoch)
        self.connection = self.cluster.events.first(lambda at: Connection(self.cluster, at, reads=True))
        self.subscribe_after(self.connection, committed, self.share or 0)
        has_events = is_end = False
        for fields in self.frames_until(self.connection, until):  # a node ignores an Ack that is ahead of its frames
            frame = dict(fields)
            has_events, is_end = has_events or 1 in frame, bool(frame.get(3))
            if is_end or Position(frame.get(2, b"").decode()).order() >= committed.order():
                break
        self.connection.send(5, pb.text(1, committed.text))
        failure = self.connection.finish(FINISH_S)
        return None if is_end and not has_events else failure  # the node then moves the name, and closes by itself


class EventReader(Reader[Event]):
    """Acknowledges an event when the loop asks for the next one."""

    def resume_position(self) -> Position:
        return Position(self.of.position, self.of.epoch)

    def processed(self) -> str:
        return self.of.position if self.of.share == self.share else self.acked or ""  # a later loop may have moved

    def forget_positions(self) -> None:
        self.of.position, self.of.epoch = Position()

    def deliver(self, events: Sequence[Event], position: Outcome) -> Iterator[Event]:
        self.adopt_share(position)
        if not isinstance(position, str):
            self.of.position, self.of.epoch = position.position, position.epoch
            raise position
        if position:  # the node has accepted the earlier position, too
            self.of.epoch = self.epoch
        checked_at = -math.inf
        for event in events:
            if time.monotonic() - checked_at > ACK_S:
                checked_at = time.monotonic()
                self.acknowledge()
                if self.leave_if_broken():
                    return
            yield event
            self.of.position = event.ingestion_id or self.of.position
            if self.of._is_closed:
                return
        self.of.position = position or self.of.position
        self.acknowledge()


class BatchReader(Reader[Batch | TableBatch]):
    """Reads at most one frame beyond the next batch, and acknowledges only commits.

    A commit may come from any thread, so `lock` guards the connection. If poll() holds the lock, the commit does not
    wait: poll() sends the acknowledgement when it ends.
    """

    def __init__(self, subscription: Subscription, size: int, wait_s: float) -> None:
        start = Position(subscription.position, subscription.epoch)
        self.commits = subscription._interrupted or Commits(start, self.on_commit)
        super().__init__(subscription)
        self.size, self.wait_s = size, wait_s
        self.lock = threading.Lock()
        self.buffer = Buffer()
        self.received = self.delivered()
        # A node begins at the name's stored position, which may be before the events that the program already has.
        self.is_catching_up = bool(self.claim.name and self.received.text)
        self.is_interrupted = self.has_skipped = False
        self.commits.on_move = self.on_commit

    def delivered(self) -> Position:
        at = self.commits.delivered
        if self.claim.name and at.text and not at.epoch:  # the earliest epoch makes the node report every rollback
            return at._replace(epoch=at.order()[0])
        return at

    def resume_position(self) -> Position:
        return self.received

    def processed(self) -> str:
        return "" if self.is_catching_up else self.commits.committed.text

    def forget_positions(self) -> None:
        assert not self.buffer
        self.received, self.is_catching_up = Position(), False
        self.commits.go_back(Position())

    def on_commit(self, position: Position) -> None:
        self.of.position, self.of.epoch = position
        if not self.is_inherited():
            self.try_acknowledge()

    def try_acknowledge(self) -> None:
        while self.is_ack_due() and self.lock.acquire(blocking=False):
            try:
                self.acknowledge()
            finally:
                self.lock.release()

    def poll(self, seconds: float = POLL_S) -> tuple[Sequence[Event], Outcome]:
        if self.buffer:
            seconds = min(seconds, max(self.buffer.runs[0].due - time.monotonic(), 0))
        with self.lock:
            polled = super().poll(seconds)
            # A node verifies the position only when it gets the request, so a later failover needs a new request.
            if self.is_catching_up and polled[1] and self.connection and 0 < self.connection.epoch < self.epoch:
                self.leave()
                polled, self.has_ended = ([], ""), False
        self.try_acknowledge()
        return polled

    def deliver(self, events: Sequence[Event], position: Outcome) -> Iterator[Batch | TableBatch]:
        self.adopt_share(position)
        if position and isinstance(position, str):
            self.receive(events, Position(position, self.epoch))
        while self.is_batch_due():
            with self.lock:
                has_left = self.leave_if_broken()
            if has_left:
                self.buffer.clear()
                self.received = self.delivered()
                return
            self.try_acknowledge()  # for a commit that has found the lock taken
            taken = self.buffer.take(self.size)
            yield self.commits.deliver(taken, position_of(taken[-1].events[-1], taken[-1].epoch))
            if self.of._is_closed:
                return
        if not self.buffer:
            self.commits.skip_to(self.received)
        if isinstance(position, str):
            return
        if isinstance(position, RetentionError) and self.is_behind(Position(position.position)):
            return  # the program has already received the removed events
        assert not self.buffer
        self.commits.continue_after(position)
        self.interrupt()
        raise position

    def interrupt(self) -> None:
        self.of._interrupted, self.is_interrupted = self.commits, True

    def is_behind(self, position: Position) -> bool:
        return self.is_catching_up and position.order() < self.received.order()

    def has_received(self, event: Event) -> bool:
        return self.is_catching_up and Position(event.ingestion_id or "").order() <= self.received.order()

    def receive(self, events: Sequence[Event], end: Position) -> None:
        if events and not self.has_skipped and self.has_received(events[0]):
            self.has_skipped = True
            log.warning("the subscription '%s' is behind this consumer, which skips the events up to %s; to process "
                        "events again, stop the consumer, seek, and start it without after=",
                        self.claim.name, self.received.text)
        if self.is_behind(end):
            return
        if self.is_catching_up:
            events = events[bisect.bisect(events, False, key=lambda event: not self.has_received(event)):]
        self.buffer.append(Run(events, end.epoch, time.monotonic() + self.wait_s))
        if self.buffer and not (self.received.text or self.of._start or self.claim.name):
            first = position_of(self.buffer.first(), self.buffer.runs[0].epoch)
            self.commits.skip_to(first.previous())  # or another loop has a later "now"
        self.received, self.is_catching_up = end, False

    def is_batch_due(self) -> bool:
        """An overdue batch still takes the frames that have arrived. No event waits for a reconnect."""
        return bool(self.buffer) and (len(self.buffer) >= self.size or self.has_ended or not self.connection
                                      or self.withdrawal is not None
                                      or (self.is_idle and time.monotonic() >= self.buffer.runs[0].due))

    def finish(self) -> None:
        if not self.is_interrupted:
            self.commits.end()
        with self.lock:
            super().finish()
