"""Finds rows that are listed newest first, and reverses them, because the log's order decides among rows of one time.

docs/design/loads.md#the-order-of-rows has the rules, which `sluice send` shares. Reading an event takes longer than
encoding it, so a chunk whose samples ascend is not read, and of a long call mostly the starts of chunks are.
"""
import dataclasses
import enum
import itertools
import pickle
import tempfile
from collections.abc import Iterable, Iterator, Sequence
from typing import Any, NamedTuple

from . import _protobuf as pb
from ._errors import DataError
from ._event import DETAILS
from ._rows import DEFERRED_ID, Chunk

SAMPLES, WINDOW, SETTLED_ROWS = 16, 256, 4096
FIRST_ROWS = 64  # whose ids are compared even if their series runs forwards
PLAIN_STEPS_MIN, MIXED_STEPS_MIN, CHANCE_SIGMAS, NEAR_BYTES_MAX = 3, 8, 4, 3
DAY_NS = 86400 * 10 ** 9
HELD_BYTES_MAX = 16 << 20  # of reversed chunks; more go to a temporary file
TIME_TAG, SYMBOL_TAG, ID_FIELD = 4 << 3 | 1, 5 << 3 | 2, 3
SORT = 'sort the rows oldest first, as with frame[::-1].sort_values("time", kind="stable") for newest-first ones'


class Verdict(enum.Enum):
    AS_LISTED = "oldest first"
    REVERSED = "newest first"
    MIXED = "some rows are newest first, and others oldest first"
    AGAINST_IDS = "the times ascend, but the ids of one time descend"


@dataclasses.dataclass
class Steps:
    up: int = 0
    down: int = 0

    def add(self, before: int, after: int) -> None:
        self.up += after > before
        self.down += after < before

    def mostly_rise(self) -> bool:
        return self.up > 2 * self.down

    def mostly_fall(self) -> bool:
        return self.down > 2 * self.up

    def plainly_fall(self, steps_min: int) -> bool:
        return self.down >= steps_min and self.down > MIXED_STEPS_MIN * self.up

    def are_beyond_chance(self) -> bool:
        return self.up != self.down and (self.up - self.down) ** 2 >= CHANCE_SIGMAS ** 2 * (self.up + self.down)


class Times:
    """The steps between the different times of a series."""

    def __init__(self) -> None:
        self.all, self.in_day = Steps(), Steps()  # the day is that in UTC
        self.trend = Steps()  # between the times at which steps forward end

    def add(self, series: "Series", ns: int) -> None:
        self.all.add(series.ns, ns)
        if ns // DAY_NS == series.ns // DAY_NS:
            self.in_day.add(series.ns, ns)
        if ns > series.ns:
            self.trend.add(series.peak_ns, ns)

    def have_rising_days(self) -> bool:
        return self.in_day.up >= PLAIN_STEPS_MIN and self.in_day.mostly_rise()

    def run_backwards(self, steps_min: int) -> bool:
        """Each late row adds a step in both directions, but leaves the trend."""
        return self.all.plainly_fall(steps_min) or self.trend.plainly_fall(MIXED_STEPS_MIN)

    def may_be_newest_first(self) -> bool:
        """Of times that do not agree on being newest first."""
        if self.have_rising_days():
            return False
        if self.trend.mostly_fall():
            return self.all.down > self.all.up or self.all.down >= PLAIN_STEPS_MIN
        return (self.all.mostly_fall() or (self.in_day.down >= PLAIN_STEPS_MIN and self.in_day.mostly_fall())
                or (self.all.down > max(self.all.up, MIXED_STEPS_MIN) and self.trend.mostly_rise()))


@dataclasses.dataclass
class Series:
    first_ns: int
    ns: int
    peak_ns: int  # where its last step forward has ended; at first, first_ns
    event: bytes  # the last one
    times: Times = dataclasses.field(default_factory=Times)
    has_loose_ties: bool = False


class Marks(NamedTuple):
    id: bytes  # the trade id, or else the id, without a suffix like ~2
    has_trade_id: bool
    sequence: int
    bar: bytes

    def growth_from(self, last: "Marks") -> int:
        """A counter in any base and between any fixed texts grows by its length, and then by its bytes."""
        if self.sequence and last.sequence:
            return self.sequence - last.sequence
        if not self.id or not last.id:
            return 0
        return len(self.id) - len(last.id) or (self.id > last.id) - (self.id < last.id)

    def is_near(self, last: "Marks") -> bool:
        return bool(self.sequence) or sum(a != b for a, b in itertools.zip_longest(self.id, last.id)) <= NEAR_BYTES_MAX


def place_of(event: bytes) -> tuple[int, bytes, int]:
    """Of this field of an EventBatch: the time, a key for its type and symbol, and where its detail begins.

    The time is 0 if the event has none.
    """
    head = 2 if event[1] < 128 else pb.read_varint(event, 1)[1]
    try:
        at = head + 4 + event[head + 3]  # behind the type and the source
        at += 2 + event[at + 1]  # and the id
        if event[at] != TIME_TAG:
            return 0, b"", len(event)
    except IndexError:
        return 0, b"", len(event)
    end = at + 11 + event[at + 10] if len(event) > at + 10 and event[at + 9] == SYMBOL_TAG else at + 9
    return int.from_bytes(event[at + 1:at + 9], "little"), event[head:head + 2] + event[at + 11:end], end


def samples_of(events: Sequence[bytes]) -> list[bytes]:
    """The first events, the last one, and some in between."""
    return [*events[:SAMPLES], *events[SAMPLES:-1:len(events) // SAMPLES + 1], *events[max(SAMPLES, len(events) - 1):]]


def marks_of(event: bytes) -> Marks:
    found: dict[str, Any] = {}
    try:
        fields = dict(pb.fields(pb.fields(event)[0][1]))
        for detail in DETAILS.values():
            if detail.field in fields:
                numbered = dict(pb.fields(fields[detail.field]))
                found = {name: numbered[at] for at, name in enumerate(detail.names, 1) if at in numbered}
        ident = (found.get("trade_id") or fields.get(ID_FIELD) or b"").partition(b"~")[0]
    except (ValueError, TypeError, LookupError, AttributeError):  # the node will refuse such an event
        return Marks(b"", False, 0, b"")
    return Marks(ident, "trade_id" in found, found.get("sequence", 0), fields.get(DETAILS["bar"].field, b""))


def seems_ascending(events: Sequence[bytes]) -> bool:
    times = [place_of(event)[0] for event in samples_of(events)]
    return times[0] < times[-1] and times == sorted(times)


class Order:
    """Follows the events of one call, as they are listed."""

    def __init__(self) -> None:
        self.series: dict[bytes, Series] = {}
        self.last_ns = self.read = 0
        self.rows, self.times = Steps(), Times()  # of the time: between any two rows; within a series
        self.tied_ids, self.timed_ids = Steps(), Steps()  # within one time; between two, where up is with the time
        self.has_far_ids = False  # within one time, two are not spelled like neighbours
        self.has_trade_ids = False
        self.lacks_ids = False  # one that it has compared was deferred
        self.has_ties = False  # two different rows of a series share a time
        self.has_loose_ties = False  # and no sequence number orders them for bars and books

    def is_settled(self) -> bool:
        """Is it enough to read the start of each chunk? Rows that run backwards are searched for a tie."""
        return self.read > SETTLED_ROWS and (self.has_ties or self.times.all.mostly_rise())

    def add(self, events: Sequence[bytes]) -> None:
        if len(events) > FIRST_ROWS and not self.times.all.down and seems_ascending(events):
            for steps in self.times.all, self.times.in_day, self.times.trend:
                steps.up += len(events) - FIRST_ROWS
            events = [] if self.read else events[:FIRST_ROWS]
        for at, event in enumerate(events):
            if at % WINDOW == 0 and at and self.is_settled():
                return
            ns, key, _ = place_of(event)
            self.rows.add(self.last_ns or ns, ns)
            self.last_ns, self.read = ns, self.read + 1
            if series := self.series.get(key):
                self.follow(series, ns, event)
            elif ns:
                self.series[key] = Series(ns, ns, ns, event)

    def follow(self, series: Series, ns: int, event: bytes) -> None:
        is_tie = is_loose = ns == series.ns
        steps = series.times.all
        if not is_tie:
            series.times.add(series, ns)
            self.times.add(series, ns)
            series.peak_ns = ns if ns > series.ns else series.peak_ns
        if (self.read <= FIRST_ROWS and (is_tie or self.has_ties)) or (
                steps.up <= steps.down and (is_tie or steps.down < WINDOW)):
            last, now = marks_of(series.event), marks_of(event)
            growth = now.growth_from(last) if ns >= series.ns else last.growth_from(now)
            (self.tied_ids if is_tie else self.timed_ids).add(0, growth)
            self.has_far_ids = self.has_far_ids or (is_tie and growth != 0 and not now.is_near(last))
            self.has_trade_ids |= now.has_trade_id
            self.lacks_ids |= DEFERRED_ID in (last.id, now.id)
            is_tie &= not now.bar or now.bar != last.bar
            is_loose = is_tie and now.sequence == last.sequence
        self.has_ties |= is_tie
        self.has_loose_ties |= is_loose
        series.has_loose_ties |= is_loose
        series.ns, series.event = ns, event

    def tied_direction(self) -> int:
        """1 if the ids rise within one time, -1 if they fall, and 0 if they may be random."""
        ids = self.tied_ids
        if not ids.are_beyond_chance() and (self.has_far_ids or (ids.up and ids.down)):
            return 0
        return ids.mostly_rise() - ids.mostly_fall()

    def has_stable_ties(self) -> bool:
        """A stable sort by descending time leaves the rows of one time oldest first, which their ids show."""
        return self.tied_direction() > 0 and self.timed_ids.mostly_rise()

    def may_have_stable_ties(self) -> bool:
        """The ids all agree with such a sort, but are too few to prove it."""
        tied, timed = self.tied_ids, self.timed_ids
        return self.has_loose_ties and tied.up >= PLAIN_STEPS_MIN and timed.up > 0 and not tied.down + timed.down

    def judge_steps(self) -> Verdict:
        """Judges the steps of all series together."""
        times, ids = self.times, self.tied_direction()
        if not self.has_ties or self.has_stable_ties():
            return Verdict.AS_LISTED
        if not times.all.up and not times.all.down:
            falls = (self.has_trade_ids and ids < 0) or (not self.rows.up and self.rows.down >= 2 and ids <= 0)
            return Verdict.REVERSED if falls else Verdict.AS_LISTED
        if (ids < 0 and times.trend.mostly_fall()) or (
                times.all.mostly_fall() and (not times.in_day.up or times.in_day.mostly_fall())):
            return Verdict.MIXED if self.may_have_stable_ties() else Verdict.REVERSED
        if not self.has_loose_ties:
            return Verdict.AS_LISTED
        if times.may_be_newest_first():
            return Verdict.MIXED
        return Verdict.AGAINST_IDS if ids < 0 and self.timed_ids.mostly_rise() else Verdict.AS_LISTED

    def judge(self) -> bool:
        """Are all rows to be reversed? Raises DataError if neither direction suits all rows that share a time."""
        verdict = self.judge_steps()
        if not self.has_stable_ties() and any(
                s.ns > s.first_ns or s.times.have_rising_days() if verdict is Verdict.REVERSED
                else s.times.run_backwards(MIXED_STEPS_MIN) and not s.times.have_rising_days()
                for s in self.series.values()
                if s.has_loose_ties and s.times.all.up + s.times.all.down >= MIXED_STEPS_MIN):
            verdict = Verdict.MIXED
        if verdict in (Verdict.MIXED, Verdict.AGAINST_IDS):
            raise DataError(f"{verdict.value}, so the order of rows with one time is unknown: send each part in a call "
                            f"of its own, or {SORT}")
        return verdict is Verdict.REVERSED

    def check_stream(self, chunk: Chunk) -> Chunk:
        """For rows that can be read only once. Raises DataError as soon as they plainly run backwards."""
        self.add(chunk.events)
        if (self.has_loose_ties and self.times.run_backwards(PLAIN_STEPS_MIN)
                and self.judge_steps() is not Verdict.AS_LISTED):
            raise DataError("the rows are newest first, and some share a time, so a bar would get the wrong open and "
                            "close. An iterator or a stream cannot be reversed: send a list or a table, or " + SORT)
        return chunk


def reversed_chunks(chunks: Iterable[Chunk]) -> Iterator[Chunk]:
    """Gives the last row first. Each row keeps its number and its id."""
    with tempfile.SpooledTemporaryFile(HELD_BYTES_MAX) as file:
        places = []
        for chunk in chunks:
            places.append(file.tell())
            pickle.dump(Chunk(chunk.rows[::-1], chunk.events[::-1], chunk.invalid), file)
        for place in reversed(places):
            file.seek(place)
            yield pickle.load(file)
