"""Sends events in batches, and sends them again until each has a receipt.

Every event has an id, so sending it again is harmless. After a failure nothing new is sent until all receipts are in,
and then the oldest events go first.
"""
import abc
import bisect
import collections
import itertools
import warnings
from collections.abc import Iterable, Iterator, Sequence
from typing import Any, NamedTuple

from . import _protobuf as pb
from ._doubts import Checked, checked_chunks
from ._epochs import Record, is_restore_between, latest_epoch, latest_record
from ._errors import HiddenRowsWarning, LoadRange, Refusal, RefusedError, RollbackError, SendResult, UnavailableError
from ._event import Named
from ._guard import Guard
from ._hidden import HiddenBars
from ._input import Handover, chunks, is_at_hand, is_event, is_iterator, is_table, items_of, piece_of
from ._log import log
from ._network import REFUSALS, Cluster, Connection, Patience, Run
from ._order import Order, reversed_chunks
from ._progress import Progress
from ._repeats import BARS_WAITING, DUPLICATE, Repeats, is_bar
from ._rows import PLACEHOLDER, UNKNOWN_TYPE, Chunk, Rules, renumbered, source_of
from ._spans import Spans

# Without a receipt. The node must have room for the receipts of these rows, since nobody reads during a write.
WINDOW_BATCHES, WINDOW_ROWS = 256, 65536
REFUSALS_MAX = 100_000
SOURCES_MAX = 255  # whose ranges of records are kept
STRAY_S = 1.0  # a node that takes nothing for so long is left for the next one
QUORUM, REGION, DEGRADED = 1, 2, 3
BATCH_TOO_LARGE = 18
# By the Reason of wire.proto.
PASSING = {14: "the node is overloaded", 15: "the disk is full", 16: "the node is stopping",
           17: "the node is too slow", 22: "the node has no leader, or a stalled disk or link",
           23: "the other region does not confirm",
           24: "an operator has paused the cluster", 26: "this sender's rate limit is reached",
           28: "a member of the cluster is too old for these events",
           29: "an archived pack that may have these events is frozen or lost; run `sluice archive fetch`"}
REASONS = {
    1: ("DECODE_MALFORMED", "the node cannot read the event"),
    2: ("DECODE_BOUNDS", "a field or the whole event is too long; see docs/reference/limits.md"),
    3: ("TYPE_UNKNOWN", "the cluster does not know this type"),
    4: ("TYPE_NOT_ADMITTED", "the settings refuse this type"),
    5: ("TYPE_DETAIL_MISMATCH", "the members are not those of this type"),
    7: ("UTF8_INVALID", "a text is not UTF-8"),
    8: ("TIMESTAMP_MISSING", "the time is 0"),
    9: ("TIMESTAMP_PAST", "the event is older than the setting skew.past_ms allows; history=True loads the past"),
    10: ("TIMESTAMP_FUTURE", "the time is in the future; is its zone right?"),
    11: ("VALUE_OUT_OF_RANGE", "a price, a size or another value is outside its range"),
    12: ("ENRICHMENT_PRESENT", "the serialized event uses field 15, which belongs to Sluice"),
    13: ("ID_CONFLICT", "a different event with this source and id is already stored"),
    18: ("BATCH_TOO_LARGE", "the event is too large for a batch"),
    19: ("FIELD_REPEATED", "the serialized event has a field twice"),
    20: ("SAMPLED_OUT", "the settings keep only a sample of this type"),
    21: ("RATE_LIMITED", "the rate limit of this type is reached"),
    25: ("SOURCE_NOT_PERMITTED", "this sender may not write to this source"),
    27: ("EXTRA_INVALID", "extra or envelope is not a valid JSON object"),
    31: ("WITHDRAWN", "the event with this source and id is withdrawn; send the corrected rows with a new generation"),
    32: ("BODY_INVALID", "the body does not fit the schema of its type"),
}


class Batch(NamedTuple):
    rows: Sequence[int]
    events: Sequence[bytes]
    is_repeated: bool = False  # an earlier attempt may have stored its events


class Load:
    """The records in which one call has stored events, by their sources."""

    def __init__(self) -> None:
        self.ranges: dict[bytes, tuple[Record, Record]] = {}
        self.events = 0  # that a receipt has called new
        self.is_complete = True
        self.first = 0  # the earliest record with its rows, duplicates included

    def add(self, source: bytes, record: Record) -> None:
        if source not in self.ranges and len(self.ranges) == SOURCES_MAX:
            self.is_complete = False
            return
        first, last = self.ranges.get(source, (record, record))
        self.ranges[source] = min(first, record), latest_record(last, record)

    def add_original(self, event: bytes, epoch: int, exception: dict[int, Any]) -> None:
        """For a duplicate in a repeated batch. Its original is the call's own if it was stored during the call."""
        source, record = source_of(event), (epoch, dict(pb.fields(exception.get(3, b""))).get(1, 0))
        if any(first[0] == record[0] and first <= record for first, _ in self.ranges.values()):
            self.add(source, record)
        else:
            self.is_complete = False

    def listed(self) -> list[LoadRange]:
        return [LoadRange(source.decode(), "%d-%d" % first, "%d-%d" % last)
                for source, (first, last) in sorted(self.ranges.items())]

    def advice(self) -> str:
        """Lines for the end of a message."""
        commands = "".join(f"\n  {each.command}" for each in self.listed())
        doubt = "" if self.is_complete else ", except for rows that had no receipt"
        caution = "That asks your default node, and also hides what others have sent to the source at the same time."
        return f"\nTo withdraw what this call has stored{doubt}:{commands}\n{caution}" if commands else ""


def exceptions_of(receipt: list[tuple[int, Any]]) -> dict[int, dict[int, Any]]:
    """By the places in the batch."""
    return {each.get(1, 0): each for each in (dict(pb.fields(value)) for field, value in receipt if field == 11)}


def span(*parts: Sequence[int]) -> range:
    """The shortest range with all rows of these sequences, each of which ascends or descends."""
    ends = [part[at] for part in parts for at in (0, -1)]
    return range(min(ends), max(ends) + 1)


class Tally:
    """The results of the rows of one call."""
    repeats: Repeats

    def __init__(self) -> None:
        self.result = SendResult()
        self.load = Load()
        self.epoch = 0  # the latest one
        self.receipted: dict[tuple[int, bool], range] = {}  # rows, by their epoch and whether both regions have them

    def done(self) -> int:
        return self.result.accepted + self.result.duplicates + self.result.refused + self.result.skipped

    def refuse(self, row: int, reason: str, message: str) -> None:
        if reason == PLACEHOLDER:
            self.result.skipped += 1
            return
        self.result.refused += 1
        if len(self.result.refusals) < REFUSALS_MAX:
            self.result.refusals.append(Refusal(row, reason, message))

    def count_stored(self, accepted: int, duplicates: int, receipt: dict[int, Any], rows: Sequence[int],
                     node_epoch: int) -> None:
        """`node_epoch` is that of the connection's Welcome. A receipt for nothing but duplicates has no epoch."""
        stored = accepted + duplicates
        self.result.accepted += accepted
        self.load.events += accepted
        original = dict(pb.fields(receipt.get(11, b""))).get(3, b"")  # of the batch's last duplicate
        records = self.load.first, receipt.get(4, 0) if accepted else 0, dict(pb.fields(original)).get(1, 0)
        self.load.first = min(filter(None, records), default=0)
        self.result.duplicates += duplicates
        self.result.degraded += stored if receipt.get(6) == DEGRADED else 0
        if stored and (epoch := receipt.get(2) or latest_epoch(self.epoch, node_epoch)):
            self.epoch = latest_epoch(self.epoch, epoch)
            key = epoch, receipt.get(6) == REGION
            self.receipted[key] = span(self.receipted.get(key, rows), rows)

    def at_risk(self) -> dict[tuple[int, bool], range]:
        """The part of `receipted` that the latest epoch may lack. Only a restore removes what both regions have."""
        return {(epoch, is_in_both): rows for (epoch, is_in_both), rows in self.receipted.items()
                if is_restore_between(epoch, self.epoch) or (epoch != self.epoch and not is_in_both)}

    def rollback_error(self, what: str, remedy: str) -> RollbackError:
        if any(is_restore_between(epoch, self.epoch) for epoch, _ in self.at_risk()):
            return RollbackError(f"the cluster was restored from a backup, and may lack {what}: {remedy}")
        return RollbackError(f"the other region has taken over, and may lack {what}: {remedy}, "
                             'or use durability="region"')

    def passes(self, data: Any, rules: Rules, is_read_once: bool, run: Run) -> Iterator[None]:
        """Yields for each pass that the caller must make over the data. A rollback during a pass requires another."""
        if is_table(data) or isinstance(data, (list, tuple)):  # a live feed repeats a bar while its period lasts
            rules.hidden = HiddenBars()
        rows_before = 0
        while True:
            self.result, self.receipted = SendResult(), {}
            rules.rewind()
            yield
            is_used_up = self.done() < rows_before  # such as a list of readers, which a second pass finds empty
            if not self.at_risk() and not is_used_up:
                break
            rows_before, self.repeats.is_repeat = self.done(), True
            if is_used_up or is_read_once:
                raise self.rollback_error("rows that had a receipt", "send all rows again")
            run.repeat(self.load)

    def annotate(self, error: BaseException, lacks_receipts: bool) -> None:
        self.load.is_complete &= not lacks_receipts
        if self.load.ranges and hasattr(error, "add_note"):  # from Python 3.11 on
            error.add_note(self.load.advice().lstrip())

    def log_stop(self, why_unfinished: object) -> None:
        if why_unfinished:
            log.warning("send has stopped after %d rows, and later ones may not be stored: %s", self.done(),
                        why_unfinished)
        for row, _, message in self.result.refusals[:1]:
            log.warning("%d rows were refused, such as row %d: %s", self.result.refused, row, message)

    @staticmethod
    def judged(items: Sequence[Any], rules: Rules, check: bool) -> Checked:
        """As checked_chunks(). With `check`, an invalid row also stops the call before any row is sent."""
        trial, valid = Tally(), []

        def on_chunk(chunk: Chunk) -> None:
            valid.append(len(chunk.rows))
            for refusal in chunk.invalid:
                trial.refuse(*refusal)

        rules.rewind()  # encode_in_loop() may have begun this call before
        given = checked_chunks(items, rules, on_chunk)
        if check and trial.result.refused:
            raise trial.refused_error(rules, sum(valid))
        return given

    def conclude(self, rules: Rules, check: bool) -> SendResult:
        result = self.result
        result.refusals.sort()
        result.withdraw, result.withdraw_complete = self.load.listed(), self.load.is_complete
        if rules.hidden and rules.hidden.warning:
            warnings.warn(rules.hidden.warning, HiddenRowsWarning, 4)
        self.repeats.judge(result.accepted > 0, check and not result.refused)
        if check and result.refused:
            raise self.refused_error(rules)
        if rules.parts:
            rules.parts.add(rules.older, rules.recent)
        return result

    def refused_error(self, rules: Rules, unsent: int = 0) -> RefusedError:
        result = self.result
        first = {refusal.reason: refusal for refusal in reversed(result.refusals)}
        shown = sorted({*result.refusals[:3], *first.values()})
        text = (f"{result.refused:,} of {self.done() + unsent:,} rows were refused"
                + (", so none was sent; check=False stores the others" if unsent
                   else ", and the others are stored" * (result.accepted + result.duplicates > 0))
                + "".join(f"\n  row {row}: {message} ({reason})" for row, reason, message in shown))
        if "WITHDRAWN" in first:
            text += ("\nTo store each row once, " + "withdraw this call, too, and " * bool(result.withdraw)
                     + f"send all rows with generation={int(rules.id_suffix[1:] or 1) + 1}, or with the generation of "
                     + "their corrected load if there is one. If `sluice send --replace` has corrected these rows, "
                     + "they are stored already, and a generation would double them." + self.load.advice())
        error = RefusedError(text)
        error.result = result
        return error


class Pipeline(abc.ABC):
    """Sends chunks until each row has a result, and gives the results to its subclass."""

    def __init__(self, cluster: Cluster, connection: Connection | None, history: bool, durability: int,
                 run: Run) -> None:
        self.cluster, self.connection, self.tracked = cluster, connection, run
        self.history, self.durability = history, durability
        self.patience = Patience(cluster.events, cluster.retry)
        self.waiting: collections.deque[Batch] = collections.deque()
        self.sent: dict[int, Batch] = {}
        self.requests = 0  # the number of the last one
        self.is_abandoned = False  # the call has ended, and its thread has not
        self.trouble: object = None  # why batches must be sent again
        self.stray_s = STRAY_S
        self.call: Load | None = None  # stands for the call, if all rows are of one
        self.is_reversed = False  # the oldest row has the highest number

    @abc.abstractmethod
    def count(self, batch: Batch, fields: list[tuple[int, Any]]) -> None:
        """Takes a receipt, for the sake of the batch's stored rows."""

    @abc.abstractmethod
    def refuse(self, row: int, reason: str, message: str) -> None:
        """Takes a final refusal."""

    def connect(self) -> Connection:
        if not self.history and (reach := self.tracked.reach) is not None:
            if self.connection:
                self.connection.close()
            self.connection, self.tracked.stored, self.tracked.reach = None, reach, None
        while not (connection := self.connection):
            self.step(True)
        return connection

    def deliver(self, given: Iterable[Chunk], connection: Connection) -> None:
        """The batches keep to the limits of this connection."""
        self.patience.reset()  # the time since the connect was spent waiting for input
        for chunk in given:
            for refusal in chunk.invalid:
                self.refuse(*refusal)
            ends = (chunk.events.bounds if isinstance(chunk.events, pb.Fields)
                    else [0, *itertools.accumulate(map(len, chunk.events))])
            at, room = 0, connection.frame_bytes_max - 32
            while at < len(chunk.events):
                end = min(bisect.bisect_right(ends, ends[at] + room) - 1, at + connection.batch_events_max)
                if end == at:
                    self.refuse(chunk.rows[at], *REASONS[2])
                else:
                    self.waiting.append(Batch(chunk.rows[at:end], chunk.events[at:end]))
                at = max(end, at + 1)
            is_pause = not chunk.rows  # the next one may be long in coming
            while self.waiting or (self.sent and is_pause):
                self.step(is_pause)
        while self.waiting or self.sent:
            self.step(True)

    def step(self, wait: bool) -> None:
        """Connects, sends what it may, and takes a receipt if it has to `wait` or cannot send all."""
        if self.trouble and not self.sent:
            self.pause()
        if self.is_abandoned:
            self.leave()
            raise UnavailableError("the call has ended")
        self.patience.note_attempt()
        try:
            if not self.connection:
                self.connection = self.cluster.events.first(
                    lambda at: Connection(self.cluster, at, self.history, run=self.tracked))
            while self.waiting and self.has_window() and not self.trouble:
                batch = self.with_numbers(self.waiting[0], self.connection)
                self.waiting.popleft()
                if not batch.rows:
                    continue
                self.requests = next(self.tracked.requests)
                self.sent[self.requests] = batch
                self.connection.send(2, pb.number(1, self.requests) + pb.message(2, pb.joined(batch.events))
                                     + pb.number(3, self.durability))
            if self.sent and (wait or self.waiting):
                receipt = self.connection.receive(2, self.cluster.timeout)
                if receipt is None:
                    raise TimeoutError(f"no receipt within {self.cluster.timeout:g} s")
                self.take(receipt)
        except REFUSALS as e:
            self.cluster.note_refusal(e, self.history)
            self.lose_connection(e)
        except OSError as e:
            self.lose_connection(f"{self.connection.address}: {e}" if self.connection else e)

    def with_numbers(self, batch: Batch, connection: Connection) -> Batch:
        """Numbers the users' types as this connection does, which may be newer than the events. Refuses other names."""
        if isinstance(batch.events, pb.Fields) or Named not in map(type, batch.events):
            return batch
        numbers, kept = connection.type_numbers(), {}
        if lacking := {e.type_name for e in batch.events if isinstance(e, Named) and e.type_name not in numbers}:
            if fresh := self.cluster.fresh_types(True, lacking):  # the type may have been named after the connect
                numbers, connection.types = fresh, {number: name for name, number in fresh.items()}
        for row, event in zip(batch.rows, batch.events):
            if isinstance(event, Named) and event.type_name not in numbers:
                self.refuse(row, REASONS[3][0], UNKNOWN_TYPE % event.type_name)
            else:
                kept[row] = renumbered(event, numbers[event.type_name]) if isinstance(event, Named) else event
        return Batch([*kept], [*kept.values()], batch.is_repeated)

    def has_window(self) -> bool:
        return len(self.sent) < WINDOW_BATCHES and sum(len(batch.rows) for batch in self.sent.values()) < WINDOW_ROWS

    def lose_connection(self, why: object) -> None:
        self.trouble = why
        self.waiting.extend(batch._replace(is_repeated=True) for batch in self.sent.values())
        self.sent.clear()
        self.leave()

    def pause(self) -> None:
        waited = self.patience.wait(self.trouble)
        if waited >= self.stray_s:
            self.stray_s = waited + STRAY_S
            self.leave()
        self.waiting = collections.deque(sorted(self.waiting, key=lambda b: b.rows[0], reverse=self.is_reversed))
        self.trouble = None

    def leave(self) -> None:
        if self.connection:
            self.cluster.events.leave(self.connection.address)
            self.connection.close()
        self.connection = None

    def take(self, fields: list[tuple[int, Any]]) -> None:
        receipt = dict(fields)
        batch, again = self.sent.get(receipt.get(1, 0)), []
        if not batch or sum(receipt.get(count, 0) for count in (7, 8, 9)) != len(batch.rows):
            raise ConnectionError("a receipt does not fit its batch")
        del self.sent[receipt[1]]
        if receipt.get(7) and not self.history:
            self.tracked.note_stored(receipt[1], self.call)
        exceptions = exceptions_of(fields) if receipt.get(9) else {}
        reasons = {at: exception[2] for at, exception in exceptions.items() if exception[2] != DUPLICATE}
        if len(reasons) < receipt.get(9, 0):  # one exception stands for the whole batch
            reasons = dict.fromkeys(range(len(batch.rows)), reasons[0])
        if reasons.get(0) == BATCH_TOO_LARGE and (half := len(batch.rows) // 2):
            self.waiting.extendleft(Batch(batch.rows[part], batch.events[part], batch.is_repeated)
                                    for part in (slice(half, None), slice(half)))
            return
        for at, reason in sorted(reasons.items()):
            if reason in PASSING:
                again.append(at)
                self.trouble = PASSING[reason]
            else:
                name, message = REASONS.get(reason, (f"REASON_{reason}", "the node refuses the event"))
                self.refuse(batch.rows[at], name,
                            exceptions.get(at, {}).get(5, b"").decode(errors="replace") or message)
        if again:
            self.waiting.append(Batch([batch.rows[at] for at in again], [batch.events[at] for at in again], True))
        if len(again) < len(batch.rows):
            self.patience.reset()
            self.stray_s = STRAY_S
        if (receipt.get(7) or receipt.get(8)) and receipt.get(2):
            self.cluster.written = latest_record(self.cluster.written, (receipt[2], receipt.get(4, 0)))
        self.count(batch, fields)


class Sender(Tally, Pipeline):
    """One call of `send`. The caller takes or closes `connection` afterwards, unless `is_abandoned`."""

    def __init__(self, cluster: Cluster, connection: Connection | None, history: bool, durability: int,
                 run: Run, progress: Progress) -> None:
        Tally.__init__(self)
        Pipeline.__init__(self, cluster, connection, history, durability, run)
        self.progress, self.call = progress, self.load
        self.sources: set[bytes] = set()  # Rules.sources
        self.guard: Guard | None = None

    def send(self, data: Any, rules: Rules, check: bool) -> SendResult:
        self.sources = rules.sources
        rules.spans = Spans() if is_table(data) or (self.history and not is_event(data)) else None
        self.repeats = Repeats(rules, True)
        self.guard = guard = Guard(self.cluster, data, rules)
        try:
            self.send_all(data, rules, guard, check)
            self.repeats.ask(guard.ask)
        except BaseException as e:
            self.annotate(e, bool(self.sent or self.waiting))
            if self.sent or self.waiting or isinstance(e, UnavailableError):
                self.tracked.begin()
            if self.load.events and not isinstance(e, UnavailableError):
                guard.vouch(False, self.load.first)
            raise
        finally:
            guard.finish(self.load.ranges, self.load.events, self.load.is_complete)
        result = self.conclude(rules, check)
        if self.load.first:
            guard.vouch(not result.refused, self.load.first)
        return result

    def send_all(self, data: Any, rules: Rules, guard: Guard, check: bool) -> None:
        for _ in self.passes(data, rules, is_iterator(data), self.tracked):
            try:
                self.run(data, rules, guard, check)
            except UnavailableError as e:
                if not self.requests:
                    raise
                raise UnavailableError(f"{e}. {self.done():,} rows are done, and later ones may be stored") from None

    def run(self, data: Any, rules: Rules, guard: Guard, check: bool) -> None:
        connection = self.connect()
        rules.set_own_types(connection.type_numbers())
        is_guarded = connection.compares_rows and (self.history or is_table(data))

        def deliver(given: Iterable[Chunk], is_newest_first: bool = False) -> None:
            watched, self.is_reversed = guard.watch(given) if is_guarded else given, is_newest_first
            self.deliver(reversed_chunks(watched) if is_newest_first else watched, connection)

        def deliver_once(given: Iterable[Chunk]) -> None:
            """A live feed may begin with its latest trades, newest first, and must not stop for that."""
            deliver(map(Order().check_stream, given) if self.history or is_table(data) else given)

        if is_event(data):
            self.deliver(chunks([piece_of(data, rules)], rules), connection)
        elif is_at_hand(items := items_of(data)):
            deliver(*self.judged(list(items), rules, check))
        else:
            self.follow(items, Handover(rules, deliver_once))

    def follow(self, items: Iterable[Any], handover: Handover) -> None:
        """What the iterator has given is stored also if it raises, and after Ctrl-C."""
        try:
            handover.take(items)
            handover.finish(None)
        except BaseException as e:
            self.settle(handover, None if isinstance(e, Exception) else self.cluster.timeout)
            raise
        if handover.error:
            raise handover.error

    def settle(self, handover: Handover, seconds: float | None) -> None:
        """Waits for the receipts, or for another Ctrl-C. Logs what the exception under way does not tell."""
        try:
            handover.finish(seconds)
        finally:
            self.is_abandoned = not handover.has_ended.is_set()
            self.log_stop(handover.error or (self.is_abandoned and (self.trouble or "they have no receipt yet")))

    def pause(self) -> None:
        self.progress.update(self.done(), f"waiting: {self.trouble}")
        super().pause()

    def count(self, batch: Batch, fields: list[tuple[int, Any]]) -> None:
        receipt = dict(fields)
        self.note_records(batch, fields)
        self.note_repeats(batch, fields)
        assert self.connection
        self.count_stored(receipt.get(7, 0), receipt.get(8, 0), receipt, batch.rows, self.connection.epoch)
        if not self.trouble:
            self.progress.update(self.done())

    def note_repeats(self, batch: Batch, fields: list[tuple[int, Any]]) -> None:
        repeats, receipt = self.repeats, dict(fields)
        if receipt.get(8) == len(batch.rows):
            repeats.add_retried(zip(batch.rows, batch.events), fields)
        needs_rows = receipt.get(8) or (receipt.get(7) and (repeats.bars or repeats.revised))
        if not needs_rows or (repeats.is_repeat and not any(map(is_bar, batch.events))):
            return
        exceptions = exceptions_of(fields)
        for at, (row, event) in enumerate(zip(batch.rows, batch.events)):
            if (at not in exceptions or exceptions[at][2] == DUPLICATE) and (self.guard or not is_bar(event)):
                repeats.add(row, event, exceptions.get(at), batch.is_repeated)
        if self.guard and len(repeats.bars) >= BARS_WAITING:
            repeats.ask(self.guard.ask)

    def note_records(self, batch: Batch, fields: list[tuple[int, Any]]) -> None:
        """Adds the records in which the batch's events were stored to the load, but not those of other loads."""
        receipt = dict(fields)
        if 13 in receipt:  # the other region has not confirmed the events, and this is the active region's receipt
            return self.note_records(batch, pb.fields(receipt[13]))
        assert self.connection
        epoch = receipt.get(2) or self.connection.epoch  # a receipt for nothing but duplicates has none
        has_one_source = len(self.sources) == 1
        exceptions = {} if has_one_source and not batch.is_repeated else exceptions_of(fields)
        if receipt.get(7):
            for source in self.sources if has_one_source else {
                    source_of(event) for at, event in enumerate(batch.events) if at not in exceptions}:
                self.load.add(source, (epoch, receipt.get(4, 0)))
        for at, exception in exceptions.items():
            if batch.is_repeated and exception[2] == DUPLICATE:
                self.load.add_original(batch.events[at], epoch, exception)
