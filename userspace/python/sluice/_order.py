"""Finds rows that are listed newest first, and reverses them, because the log's order decides among rows of one time.

docs/design/loads.md#the-order-of-rows has the rules, which `sluice send` shares. Reading an event takes longer than
encoding it, so a chunk whose samples ascend is not read, and of a long call mostly the starts of chunks are.
"""
import dataclasses
import pickle
import re
import tempfile
from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple

from . import _protobuf as pb
from ._errors import DataError
from ._event import DETAILS
from ._rows import Chunk

SAMPLES, WINDOW, SETTLED_ROWS = 16, 256, 4096
PLAIN_STEPS_MIN, MIXED_STEPS_MIN = 3, 8
HELD_BYTES_MAX = 16 << 20  # of reversed chunks; more go to a temporary file
TIME_TAG, SYMBOL_TAG, ID_FIELD = 4 << 3 | 1, 5 << 3 | 2, 3
ID_NUMBER = re.compile(rb"\D*(\d{1,20})")
SORT = 'sort the rows oldest first, as with frame[::-1].sort_values("time", kind="stable") for newest-first ones'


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


@dataclasses.dataclass
class Series:
    first_ns: int
    ns: int
    event: bytes  # the last one
    times: Steps = dataclasses.field(default_factory=Steps)
    has_loose_ties: bool = False


class Marks(NamedTuple):
    number: int  # the sequence, or the number in the trade id or id; 0: none
    has_trade_id: bool
    sequence: int
    bar: bytes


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


def samples_of(events: list[bytes]) -> list[bytes]:
    """The first events, the last one, and some in between."""
    return events[:SAMPLES] + events[SAMPLES:-1:len(events) // SAMPLES + 1] + events[max(SAMPLES, len(events) - 1):]


def marks_of(event: bytes) -> Marks:
    found: dict[str, Any] = {}
    try:
        fields = dict(pb.fields(pb.fields(event)[0][1]))
        for detail in DETAILS.values():
            if detail.field in fields:
                numbered = dict(pb.fields(fields[detail.field]))
                found = {name: numbered[at] for at, name in enumerate(detail.names, 1) if at in numbered}
        number = ID_NUMBER.fullmatch(found.get("trade_id") or fields.get(ID_FIELD) or b"")
    except (ValueError, TypeError, LookupError):  # the node will refuse such an event
        return Marks(0, False, 0, b"")
    sequence = found.get("sequence", 0)
    return Marks(sequence or (int(number[1]) if number else 0), "trade_id" in found, sequence,
                 fields.get(DETAILS["bar"].field, b""))


def seems_ascending(events: list[bytes]) -> bool:
    times = [place_of(event)[0] for event in samples_of(events)]
    return times[0] < times[-1] and times == sorted(times)


class Order:
    """Follows the events of one call, as they are listed."""

    def __init__(self) -> None:
        self.series: dict[bytes, Series] = {}
        self.last_ns = self.read = 0
        self.rows, self.times = Steps(), Steps()  # of the time: between any two rows; within a series
        self.tied_ids, self.timed_ids = Steps(), Steps()  # within one time; between two, where up is with the time
        self.has_trade_ids = False
        self.has_ties = False  # two different rows of a series share a time
        self.has_loose_ties = False  # and no sequence number orders them for bars and books

    def is_settled(self) -> bool:
        """Is it enough to read the start of each chunk? Rows that run backwards are searched for a tie."""
        return self.read > SETTLED_ROWS and (self.has_ties or self.times.mostly_rise())

    def add(self, events: list[bytes]) -> None:
        if len(events) > 2 * SAMPLES and not self.times.down and seems_ascending(events):
            self.times.up += len(events)
            return
        for at, event in enumerate(events):
            if at % WINDOW == 0 and at and self.is_settled():
                return
            ns, key, _ = place_of(event)
            self.rows.add(self.last_ns or ns, ns)
            self.last_ns, self.read = ns, self.read + 1
            if series := self.series.get(key):
                self.follow(series, ns, event)
            elif ns:
                self.series[key] = Series(ns, ns, event)

    def follow(self, series: Series, ns: int, event: bytes) -> None:
        series.times.add(series.ns, ns)
        self.times.add(series.ns, ns)
        is_tie = is_loose = ns == series.ns
        if series.times.up <= series.times.down and (is_tie or series.times.down < WINDOW):
            last, now = marks_of(series.event), marks_of(event)
            self.has_trade_ids |= now.has_trade_id
            if last.number and now.number:
                numbers = (last.number, now.number) if ns >= series.ns else (now.number, last.number)
                (self.tied_ids if is_tie else self.timed_ids).add(*numbers)
            is_tie &= not now.bar or now.bar != last.bar
            is_loose = is_tie and now.sequence == last.sequence
        self.has_ties |= is_tie
        self.has_loose_ties |= is_loose
        series.has_loose_ties |= is_loose
        series.ns, series.event = ns, event

    def has_stable_ties(self) -> bool:
        """A stable sort by descending time leaves the rows of one time oldest first, which their ids show."""
        return self.tied_ids.mostly_rise() and self.timed_ids.mostly_rise()

    def is_reversed(self) -> bool:
        if not self.has_ties:
            return False
        if self.times.up or self.times.down:
            return self.times.mostly_fall() and not self.has_stable_ties()
        return not self.tied_ids.up and (
            (self.has_trade_ids and self.tied_ids.down > 0) or (not self.rows.up and self.rows.down >= 2))

    def judge(self) -> bool:
        """Are all rows to be reversed? Raises DataError if neither direction suits all rows that share a time."""
        reverses = self.is_reversed()
        for s in self.series.values():
            if s.has_loose_ties and s.times.up + s.times.down >= MIXED_STEPS_MIN and (
                    s.ns > s.first_ns if reverses
                    else s.times.down > MIXED_STEPS_MIN * s.times.up and not self.has_stable_ties()):
                raise DataError("some rows are newest first, and others oldest first, so the order of rows with one "
                                f"time is unknown: send each part in a call of its own, or {SORT}")
        return reverses

    def check_stream(self, chunk: Chunk) -> Chunk:
        """For rows that can be read only once. Raises DataError as soon as they are plainly newest first."""
        self.add(chunk.events)
        is_plain = self.times.down >= max(PLAIN_STEPS_MIN, MIXED_STEPS_MIN * self.times.up + 1)
        if is_plain and self.has_loose_ties and self.is_reversed():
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
