"""A member of a consumer group, as docs/reference/group-protocol.md describes it.

poll() moves all frames that have arrived into an inbox, which the node's credit keeps small. A member therefore sees
the end of its connection before it begins another batch. deliver() handles the frames in order, on the program's
thread. Both run only while the program asks for events, so a program that hangs neither grants credit nor joins again.
"""
import abc
import collections
import math
import os
import secrets
import socket
import threading
import time
import warnings
from collections.abc import Callable, Iterator, Sequence
from typing import Any, NamedTuple, TypeVar

from . import _protobuf as pb
from ._batches import Batch, Buffer, Commits, Position, Run, TableBatch
from ._decode import events_of_frame
from ._errors import AccessError, Error, GapWarning, MisfitWarning, RetentionError, TLSError
from ._event import Event
from ._log import log
from ._network import Cluster, Connection
from ._subscription import ACK_S, FINISH_S, POLL_S, Callback, Claim, Loop, Subscription, position_of
from ._withdrawal import Handler, Withdrawal, error_of, read_withdrawal

T = TypeVar("T")
STALL_S = 300
SINGLE_FRAME_EVENTS = 100  # for a loop over single events, which a rebalance and `stall_s` treat as a batch
HOST_BYTES_MAX = 64
INBOX_MAX = 4096  # frames without events need no credit


class GrantedShare(NamedTuple):
    """The share's events follow the position `after`. With `rollback`, undo the share's results after that position."""
    share: int
    after: str
    rollback: bool


class Assignment(NamedTuple):
    """The shares that a member reads, out of `shares` in the group. A spare has none, and an empty generation.

    A later generation of a share is greater, compared as text.
    """
    generation: str
    shares: int
    granted: list[GrantedShare]


class Membership(NamedTuple):
    """The arguments of `subscribe` that apply only to a group."""
    on_assign: Callable[[Assignment], object] | None
    on_revoke: Callable[[Assignment], object] | None
    on_missed: Callable[[RetentionError], object] | None
    stall_s: float | None
    last_generation: str | None
    member_name: str | None


class Frame(NamedTuple):
    """The message Events of wire.proto."""
    events: Sequence[bytes]
    shares: bytes
    position: Position
    warning: str
    assignment: Assignment | None
    rollback_warning: str
    revokes: bool
    missed: RetentionError | None
    withdrawal: Withdrawal | None
    has_misfits: bool

    def is_notice(self) -> bool:
        return bool(self.revokes or self.missed or self.assignment or self.withdrawal)


def read_frame(fields: list[tuple[int, Any]]) -> Frame:
    top, assignment, missed = dict(fields), None, None
    try:
        events, shares = pb.repeated(fields), top.get(9, b"")
        if len(events) != len(shares):
            raise ValueError
        position = Position(top.get(2, b"").decode(), top.get(4, 0))
        assigned = pb.fields(top.get(8, b""))
        if 8 in top:
            granted = [dict(pb.fields(value)) for field, value in assigned if field == 3]
            assignment = Assignment(dict(assigned).get(1, b"").decode(), dict(assigned).get(2, 0), [
                GrantedShare(each.get(1, 0), each.get(2, b"").decode(), bool(each.get(3))) for each in granted])
        if 11 in top:
            gap = dict(pb.fields(top[11]))
            missed = RetentionError(gap.get(1, b"").decode())
            (missed.position, missed.epoch), missed.shares = position, tuple(gap.get(2, b""))
        return Frame(events, shares, position, top.get(6, b"").decode(), assignment,
                     dict(assigned).get(4, b"").decode(), bool(top.get(10)), missed,
                     read_withdrawal(top[12]) if 12 in top else None, bool(top.get(13)))
    except (ValueError, TypeError, AttributeError):
        raise ConnectionError("the node has sent an invalid frame") from None


def default_member_name() -> str:
    return f"{socket.gethostname().encode(errors='replace')[:HOST_BYTES_MAX].decode(errors='ignore')}/{os.getpid()}"


class GroupSubscription(Subscription):
    """Each loop is a member of its own. `position` stays empty, because each share has its own position."""

    def __init__(self, cluster: Cluster, claim: Claim, request: bytes, start: bytes, membership: Membership,
                 on_withdrawal: Handler | None) -> None:
        super().__init__(cluster, claim, request, start, Position(), False, on_withdrawal)
        self._membership = membership

    def _read_events(self) -> "EventMember":
        return EventMember(self, SINGLE_FRAME_EVENTS, 0)

    def _read_batches(self, size: int, wait_s: float) -> "BatchMember":
        return BatchMember(self, size, wait_s)


class AssignmentCommits(Commits):
    def __init__(self, generation: str, on_move: Callable[[Position], None]) -> None:
        super().__init__(Position(), on_move)
        self.generation = generation

    def refuse_late_commit(self) -> None:
        log.warning("a commit has no effect, because its assignment has ended: the batch will be delivered again")


class Member(Loop[T]):
    """A commit may come from any thread, so `lock` guards the connection, as in BatchReader."""

    def __init__(self, subscription: GroupSubscription, size: int, wait_s: float) -> None:
        super().__init__(subscription)
        self.membership, self.session = subscription._membership, secrets.randbits(64) | 1
        self.stall_s = math.ceil(self.membership.stall_s or STALL_S)
        self.size, self.wait_s = size, min(wait_s, self.stall_s / 4)  # the node counts this wait as a stall
        self.lock = threading.Lock()
        self.types: dict[int, str] = {}
        self.inbox: collections.deque[Frame] = collections.deque()
        self.buffer = Buffer()
        self.due = 0.0  # when the buffer stops waiting for further events
        self.received = Position()  # after the buffer's events
        self.assignment: Assignment | None = None  # between on_assign and on_revoke; None for a spare
        # The commits of the last assignment with shares.
        self.commits = AssignmentCommits(self.membership.last_generation or "", self.on_commit)
        self.begun = self.finished = 0  # this connection's frames with events or spans
        self.acked = b""  # the last Ack on this connection
        self.has_joined = False  # on this connection, so the node has stored the commit in the request
        self.has_events = False
        self.error: Error | None = None  # ends the loop after on_revoke

    @abc.abstractmethod
    def hand_over(self) -> Iterator[T]:
        """Gives the program some events of the buffer."""

    def goes_on(self) -> bool:
        return not self.has_ended

    # --- the connection ----------------------------------------------------------------------------------------------

    def fetch(self) -> Iterator[T | Callback]:
        with self.lock:
            try:
                if not self.of._is_closed:
                    self.poll()
            except Error as e:
                self.error = e
                self.leave()
        self.try_acknowledge()
        return self.deliver()

    def poll(self) -> None:
        seconds = min(POLL_S, max(self.due - time.monotonic(), 0)) if self.buffer else POLL_S
        if self.inbox or len(self.buffer) >= self.size:
            seconds = 0
        try:
            has_left = self.leave_for_better_node()
            if has_left:
                return  # on_revoke comes before the next join
            assert self.connection or not (self.assignment or self.inbox or self.buffer)
            self.connection = self.connection or self.join()
            self.is_idle = False
            while not self.is_idle and len(self.inbox) < INBOX_MAX:
                fields = self.next_frame(self.connection, seconds)
                if fields is not None:
                    self.inbox.append(read_frame(fields))
                    self.has_joined |= self.inbox[-1].assignment is not None
                seconds = 0
        except (OSError, AccessError, TLSError) as e:
            self.recover(e)

    def join(self) -> Connection:
        better, self.better = self.better, None
        connection = better or self.cluster.events.first(lambda at: Connection(self.cluster, at, reads=True))
        group = (pb.number(1, self.stall_s) + pb.number(2, min(self.size, 2 ** 32 - 1))
                 + pb.text(3, self.commits.generation) + pb.text(4, self.commits.committed.text)
                 + pb.text(5, self.membership.member_name or default_member_name()))
        self.subscribe(connection, self.of._start + pb.fixed(10, self.session) + pb.message(14, group))
        self.types, self.begun, self.finished, self.acked = connection.types, 0, 0, b""
        self.has_joined = False
        return connection

    def ack(self) -> bytes:
        """The Ack for the present state."""
        commits = self.commits
        if not (self.assignment and self.connection):
            return self.acked
        return pb.text(1, commits.committed.text) + pb.text(2, commits.generation) + pb.number(3, self.finished)

    def acknowledge(self, more: bytes = b"") -> None:
        assert self.lock.locked()
        last, self.acked = self.acked, self.ack()
        if self.connection and (more or self.acked != last):
            self.connection.send(5, self.acked + more)

    def try_acknowledge(self) -> None:
        while self.ack() != self.acked and self.lock.acquire(blocking=False):
            try:
                self.acknowledge()
            finally:
                self.lock.release()

    def on_commit(self, _: Position) -> None:
        if not self.is_inherited():
            self.try_acknowledge()

    def finish(self) -> None:
        self.commits.end()
        self.stop_finder()
        for frame in self.inbox:
            if frame.missed:
                log.warning("%s", frame.missed)
        with self.lock:
            try:
                self.acknowledge()
                has_left = self.connection and not self.connection.finish(FINISH_S) and self.has_joined
                if not has_left and self.has_events and self.commits.committed.text:
                    self.rescue_commit()
            finally:
                self.disconnect()

    def commit_again(self, until: float) -> Exception | None:
        """The request of a short new membership carries the commit."""
        self.connection = self.join()
        for frame in map(read_frame, self.frames_until(self.connection, until)):
            if frame.assignment:
                break
        self.connection.finish(FINISH_S)
        return None

    # --- on the program's thread -------------------------------------------------------------------------------------

    def deliver(self) -> Iterator[T | Callback]:
        while self.inbox and self.is_reading() and not self.is_buffer_complete():
            yield from self.handle(self.inbox.popleft())
        if not self.is_reading():
            yield from self.wind_up()
            return
        if self.buffer and (self.is_buffer_complete() or time.monotonic() >= self.due):
            yield from self.hand_over()
        self.note_progress()

    def is_reading(self) -> bool:
        return bool(self.connection and not self.error and not self.of._is_closed)

    def is_buffer_complete(self) -> bool:
        """Must the buffer's events go to the program before the next frame is handled?"""
        if self.buffer and self.inbox and self.inbox[0].is_notice():
            return True
        return len(self.buffer) >= self.size

    def note_progress(self) -> None:
        if self.assignment and not self.buffer:
            self.finished = self.begun
            if self.received.text:
                self.commits.skip_to(self.received)
            self.try_acknowledge()

    def handle(self, frame: Frame) -> Iterator[Callback]:
        if frame.warning:  # with the name, because Python shows each text only once
            warnings.warn(f"{self.of._claim.name}: {frame.warning}", MisfitWarning if frame.has_misfits else GapWarning)
        if frame.assignment:
            yield from self.revoke(answers=False)
            yield from self.assign(frame.assignment, frame.rollback_warning)
        elif frame.revokes:
            yield from self.revoke(answers=True)
        else:
            if frame.missed:
                yield from self.report(frame.missed)
            if frame.withdrawal:
                yield from self.undo(frame.withdrawal, frame.position)
            if frame.events:
                self.take_events(frame)
            if frame.position.text:
                self.received = frame.position
            self.note_progress()

    def take_events(self, frame: Frame) -> None:
        """The last frame of a batch stays unfinished, so that the node notices a program that hangs in that batch."""
        self.finished, self.begun, self.has_events = self.begun, self.begun + 1, True
        self.try_acknowledge()
        if not self.buffer:
            self.due = time.monotonic() + self.wait_s
        self.buffer.append(Run(events_of_frame(frame.events, self.types, frame.shares)))

    def assign(self, assignment: Assignment, warning: str) -> Iterator[Callback]:
        """Nothing can be committed before on_assign has returned, because a commit clears the flag `rollback`."""
        assert not self.assignment and not self.buffer
        if self.membership.on_assign:
            yield Callback(self.membership.on_assign, assignment)
        elif warning:
            log.warning("%s", warning)
        if assignment.generation:
            with self.lock:
                self.commits = AssignmentCommits(assignment.generation, self.on_commit)
                self.assignment, self.received = assignment, Position()
                self.acked = self.ack()

    def revoke(self, answers: bool) -> Iterator[Callback]:
        if not self.assignment:
            return
        if self.membership.on_revoke:
            yield Callback(self.membership.on_revoke, self.assignment)
        self.commits.end()
        with self.lock:
            self.acknowledge(pb.number(4, answers))
            self.assignment = None

    def report(self, missed: RetentionError) -> Iterator[Callback]:
        if self.membership.on_missed:
            yield Callback(self.membership.on_missed, missed)
        else:
            log.warning("%s", missed)  # another error, or a failing on_revoke, may take the exception's place
            self.error = self.error or missed

    def undo(self, withdrawal: Withdrawal, position: Position) -> Iterator[Callback]:
        if withdrawal.spans and self.of._on_withdrawal:
            yield Callback(self.of._on_withdrawal, withdrawal)
            self.begun += 1
        else:
            log.warning("%s", withdrawal.message)  # as in report()
            self.error = self.error or error_of(withdrawal, position)

    def wind_up(self) -> Iterator[Callback]:
        """Ends the assignment after a lost connection, an error or close(). Undelivered events are not committed."""
        self.buffer.clear()
        while self.inbox:
            missed = self.inbox.popleft().missed
            if missed:
                yield from self.report(missed)
        yield from self.revoke(answers=False)
        self.has_ended = self.of._is_closed
        if self.error:
            raise self.error


class BatchMember(Member[Batch | TableBatch]):
    def hand_over(self) -> Iterator[Batch | TableBatch]:
        taken = self.buffer.take(self.size)
        self.due = time.monotonic() + self.wait_s  # any further events are from the frame that has just filled it
        batch = self.commits.deliver(taken, position_of(taken[-1].events[-1], self.received.epoch))
        batch.generation = self.commits.generation
        yield batch


class EventMember(Member[Event]):
    """Commits an event when the loop asks for the next one."""
    done: Event | None = None  # the last such event, until `commits` knows of it

    def hand_over(self) -> Iterator[Event]:
        until = time.monotonic() + ACK_S
        while self.buffer and not self.of._is_closed and time.monotonic() < until:
            event = self.buffer.first()
            yield event
            self.done = event
            self.buffer.drop(1)

    def commit_done(self) -> None:
        done, self.done = self.done, None
        if done:
            self.commits.skip_to(position_of(done, self.received.epoch))

    def note_progress(self) -> None:
        if self.buffer:
            self.commit_done()
        self.done = None  # with an empty buffer, the frame's position covers the event
        super().note_progress()

    def wind_up(self) -> Iterator[Callback]:
        self.commit_done()
        return super().wind_up()

    def finish(self) -> None:
        self.commit_done()
        super().finish()
