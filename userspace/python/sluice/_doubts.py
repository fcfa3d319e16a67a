"""Stops a call of `send` whose rows have a second plausible reading, before any of them is sent.

The rules for single rows are in _rows.py. Those here need several rows, so they apply only to tables and lists, which
can be read twice. An entry of `rename` that keeps a column's name confirms its reading.
"""
import collections
import contextlib
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from datetime import timezone
from decimal import Decimal
from typing import Any, NamedTuple

from . import _protobuf as pb, _values as values
from ._errors import DataError
from ._event import DETAILS, Event, read_event
from ._input import chunks, is_event, piece_of
from ._messages import plain_name
from ._order import Order, place_of, samples_of
from ._rows import ATTRIBUTE, Chunk, Rules, is_copy

HELD_BYTES_MAX = 256 << 20  # of events; a longer call is encoded a second time
DECODED_MAX, SNAPSHOTS_MIN, ENOUGH = 8192, 4, 16  # for Prices
UNREADABLE = ValueError, TypeError, LookupError, AttributeError, ArithmeticError  # the node will refuse such an event
MINUTE_NS, DAY_NS = 60 * 10 ** 9, 86400 * 10 ** 9
CONFIRM = '. To confirm the reading, call the column "{0}", and give rename={{"{0}": "{0}"}}'
INSTRUMENT = re.compile("ticker|sym|code|instrument|contract|pair|strike(price)?|expiry|expiration|right|series")
STATUS = re.compile(".*(status|state|action|activity|transactiontype)")
NO_TRADE = re.compile("cancell?ed|rejected|expired|busted|open|pending|dividends?|deposit|withdrawal|interest", re.I)


class Sign(NamedTuple):
    """A fault that a call seems to have if all its events show it, and there are at least `rows_min`."""
    member: str
    rows_min: int
    shows: Callable[[Event, Rules], object]
    cause: str


def is_crossed(e: Event, _: Rules) -> object:
    return e.bid_price and e.ask_price and e.bid_price > e.ask_price


def is_end_of_bar(e: Event, _: Rules) -> bool:
    return (e.length_ns or 0) >= MINUTE_NS and -e.time_ns % MINUTE_NS in (1, 1000, 10 ** 6, 10 ** 9)


def lacks_clock(e: Event, rules: Rules) -> bool:
    time = e.time.astimezone(rules.zone or timezone.utc)
    return ((time.hour, time.minute, e.time_ns % MINUTE_NS) == (0, 0, 0) and (e.length_ns or 0) < DAY_NS
            and any("time" in plain_name(column) for column in rules.unused))


SIGNS = [Sign("bid_price", 5, is_crossed, "the bid is always above the ask, as {0.bid_price} and {0.ask_price} are: "
              "if the columns are swapped, correct them with rename"),
         Sign("time_ns", 2, is_end_of_bar, "times like {0.time} seem to be the ends of the bars, but a bar's time is "
              "its start: subtract the length, and round up"),
         Sign("", 1, lacks_clock, "all times are at midnight, like {0.time}, and another column seems to have the time "
              "of day: add it to the date, or drop that column")]


class Evidence:
    """Follows the chunks of a call, as long as its events show one of the SIGNS."""

    def __init__(self, rules: Rules) -> None:
        self.rules, self.rows = rules, 0
        self.first: Event | None = None
        self.signs = [sign for sign in SIGNS if sign.member not in rules.confirmed_members()]

    def add(self, chunk: Chunk) -> None:
        for field in chunk.events:
            if not self.signs:
                return
            try:
                event = read_event(pb.fields(field)[0][1], {})
                self.signs = [sign for sign in self.signs if sign.shows(event, self.rules)]
            except UNREADABLE:
                self.signs = []
            else:
                self.first, self.rows = self.first or event, self.rows + 1

    def judge(self) -> None:
        for sign in self.signs:
            if self.rows >= sign.rows_min and not is_copy(self.rules.used):
                name = sign.member.removesuffix("_ns")
                raise DataError(sign.cause.format(self.first)
                                + (CONFIRM.format(name) if name else ""))


def begins_negative(event: bytes) -> bool:
    """Is the first price negative? It follows the detail's tag and length, and has its sign in the lowest bit."""
    at = place_of(event)[2] + 2
    at += event[at - 1:at] >= b"\x80"
    return len(event) > at + 1 and event[at] == 1 << 3 and event[at + 1] & 1 == 1


def is_same_period(older: Any, newer: Any) -> bool:
    """A day's snapshots keep their open, and their range can only grow. Those of the last 24 hours keep their range."""
    if newer.open == older.open:
        return bool(newer.high >= older.high and newer.low <= older.low)
    return bool((newer.high, newer.low) == (older.high, older.low)
                and abs(newer.open - older.close) > 4 * abs(newer.close - older.close) > 0)


def only_bounces(a: Any, b: Any) -> bool:
    """Real bars of a market with two prices may all have the same open, high and low."""
    return bool({a.close, b.close} == {a.high, a.low} == {b.high, b.low})


class Prices:
    """Finds signs that give the day's direction, and snapshots of a day, as doubts_prices.c of `sluice send` does.

    Events are decoded only while samples show a negative price, or bars have not proved to be real.
    """

    def __init__(self) -> None:
        self.last: dict[bytes, Event] = {}  # by the type and symbol
        self.steps: dict[bytes, Decimal] = {}  # the last change of the price, without its sign
        self.decoded = self.near_flips = self.snapshots = self.fresh_bars = 0
        self.far_flips: list[tuple[str, Decimal, Decimal]] = []

    def add(self, chunk: Chunk) -> None:
        if not chunk.events or self.decoded == DECODED_MAX:
            return
        has_bars = place_of(chunk.events[0])[1].startswith(pb.number(1, DETAILS["bar"].type))
        has_negative = any(map(begins_negative, samples_of(chunk.events)))
        for field in chunk.events[:DECODED_MAX - self.decoded]:
            if not ((has_bars and self.fresh_bars < self.snapshots + ENOUGH)
                    or (has_negative and self.near_flips < len(self.far_flips) + ENOUGH)):
                return
            self.decoded += 1
            with contextlib.suppress(*UNREADABLE):
                key, event = place_of(field)[1], read_event(pb.fields(field)[0][1], {})
                last, self.last[key] = self.last.get(key), event
                if last:
                    self.compare(key, last, event)

    def compare(self, key: bytes, last: Event, event: Event) -> None:
        member = "open" if event.type == "bar" else "bid_price" if event.type == "quote" else "price"
        before, after = getattr(last, member), getattr(event, member)
        if before and after:
            own_step = abs(abs(after) - abs(before))
            step = max(own_step, self.steps.get(key, own_step))
            self.steps[key] = own_step or step
            if (before < 0) != (after < 0) and 10 * step > abs(before):
                self.near_flips += 1
            elif (before < 0) != (after < 0) and step:
                self.far_flips.append((member, before, after))
        if event.type == "bar" and 0 < abs(event.time_ns - last.time_ns) < DAY_NS // 2:
            if is_same_period(*((last, event) if last.time_ns < event.time_ns else (event, last))):
                self.snapshots += event.close != last.close and not only_bounces(last, event)
            else:
                self.fresh_bars += 1

    def judge(self, rules: Rules) -> None:
        if is_copy(rules.used):
            return
        for member, before, after in self.far_flips[:1]:
            if len(self.far_flips) > self.near_flips and member not in rules.confirmed_members():
                raise DataError(f"{member} jumps from {before} to {after} without passing zero, so its sign may only "
                                "give a direction, such as the day's: remove the signs" + CONFIRM.format(member))
        if self.snapshots >= max(SNAPSHOTS_MIN, 3 * self.fresh_bars + 1) and "open" not in rules.confirmed_members():
            raise DataError("close moves while open, high and low stay those of a longer period, so the rows seem to "
                            "be snapshots of a day and no bars: send each day's last row" + CONFIRM.format("open"))


def check_ids(chunk: Chunk, data: bytes, rules: Rules) -> None:
    """Only the few events with a text like E+11 are decoded. `data` has all events."""
    if not re.search(rb"E\+\d\d", data) or is_copy(rules.used):
        return
    for field in filter(re.compile(rb"\dE\+\d\d").search, chunk.events):
        try:
            event = read_event(pb.fields(field)[0][1], {})
            ids = {"id": event.id, "trade_id": event.trade_id}
        except UNREADABLE:
            continue
        for name, ident in ids.items():
            if re.fullmatch(r"\d(\.\d+)?E\+\d\d(~\d+)?", ident or "") and name not in rules.confirmed_members():
                raise DataError(f"{name}s like {ident} were rounded by a spreadsheet: drop them" + CONFIRM.format(name))


def doubt_of(rules: Rules) -> str:
    """A doubt that the rows have raised while they were encoded, or ""."""
    if isinstance(rules.zone, values.WinterZone) and rules.zone.doubt:
        return rules.zone.doubt
    return rules.hidden.doubt if rules.hidden and not is_copy(rules.used) else ""


def note_columns(items: Sequence[Any], rules: Rules) -> None:
    """Fills in rules.used and rules.unused for all dicts, before they are encoded."""
    for shape in {tuple(item) for item in items if type(item) is dict}:
        with contextlib.suppress(ValueError):  # its rows will be refused
            rules.members(shape)


def check_columns(items: Sequence[Any], rules: Rules) -> None:
    """Looks at the values that would not become fields: those of unused columns, and the call's own arguments."""
    watched = {column: ATTRIBUTE + str(column) for column in rules.unused if STATUS.fullmatch(plain_name(column))
               or ("symbol" in rules.defaults and INSTRUMENT.fullmatch(plain_name(column)))}
    overriding = rules.used & rules.defaults.keys() if rules.is_one_table else set()
    found: dict[str, set[str | None]] = {member: set() for member in (*watched.values(), *overriding)}
    for item in items if found else ():
        if not is_event(item):
            from . import _frames
            _frames.add_distinct(item, rules.with_names(watched), found)
        elif isinstance(item, Mapping):
            for column in watched.keys() & item.keys():
                found[watched[column]].add(None if values.is_missing(item[column]) else str(item[column]))
    for member in sorted(overriding):
        given = str(rules.defaults[member])
        if None not in found[member] and (others := {v for v in found[member] if v and v.lower() != given.lower()}):
            raise DataError(f"every row has its own {member}, such as {min(others)!r}, so {member}={given!r} would be "
                            "ignored: leave the argument out, or drop the column")
    for column, member in watched.items():
        seen = sorted(filter(None, found[member]))
        confirm = f'If it does not matter, drop the column, or give rename={{"{column}": "{member}"}}'
        if STATUS.fullmatch(plain_name(column)):
            if "price" in rules.used and (word := next(filter(NO_TRADE.fullmatch, seen), None)):
                raise DataError(f"rows whose {column} is {word!r} seem to be no trades: leave them out. {confirm}")
        elif len(seen) > 1 and "symbol" not in rules.used:
            raise DataError(f"{column} has the values {seen[0]!r} and {seen[1]!r}, so the rows seem to be of several "
                            f"instruments: give each its own symbol in a column. {confirm}")


class Checked(NamedTuple):
    chunks: Iterable[Chunk]  # in the order of the rows
    is_newest_first: bool  # so they are to be sent as reversed_chunks()


def checked_chunks(items: Sequence[Any], rules: Rules, on_chunk: Callable[[Chunk], None],
                   may_defer: bool = True) -> Checked:
    """Encodes all rows, and raises DataError for a doubt.

    Computed ids take most of the time, and only Order may need them. So tables get those beyond their first chunk
    later, while the node stores earlier rows.
    """
    def encode() -> Iterator[Chunk]:
        return chunks((piece_of(item, rules) for item in items), rules)

    note_columns(items, rules)
    rules.has_only_tables = not any(map(is_event, items))
    evidence, prices, order = Evidence(rules), Prices(), Order()
    held, size = collections.deque[Chunk](), 0
    for chunk in encode():
        if doubt := doubt_of(rules):
            raise DataError(doubt)
        check_ids(chunk, data := pb.joined(chunk.events), rules)
        evidence.add(chunk)
        prices.add(chunk)
        order.add(chunk.events)
        on_chunk(chunk)
        size, rules.defers_ids = size + len(data), may_defer and rules.has_only_tables
        if size <= HELD_BYTES_MAX:
            held.append(chunk._replace(events=()) if chunk.with_ids else chunk)
    rules.defers_ids = False
    evidence.judge()
    prices.judge(rules)
    check_columns(items, rules)
    if size <= HELD_BYTES_MAX and not order.lacks_ids:
        taken = (held.popleft() for _ in range(len(held)))
        return Checked((chunk.with_ids() if chunk.with_ids else chunk for chunk in taken), order.judge())
    held.clear()
    rules.rewind()
    if order.lacks_ids and may_defer:
        return checked_chunks(items, rules, lambda chunk: None, False)
    return Checked(encode(), order.judge())
