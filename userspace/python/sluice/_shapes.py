"""The fast path for dicts that hold usual trades, quotes and order books.

A *shape* is the tuple of a dict's keys. It is compiled once into an itemgetter, which puts the dict's values in the
order of a writer's arguments. No source code is generated. A writer gives the same bytes as _rows.encode(), or raises
an exception. The row then takes the general path, which alone decides what is invalid and words the errors.
"""
import operator
from bisect import bisect_right
from collections.abc import Callable, Mapping
from datetime import tzinfo
from decimal import Decimal
from math import gcd
from typing import Any

from . import _protobuf as pb, _values as values
from ._event import DETAILS, Level
from ._protobuf import SHORT, varint
from ._values import DIGITS_MAX, EARLIEST_NS, POWERS, SCALE_MAX

Parts = tuple[bytes, bytes, bytes, bytes]  # as _rows.Encoded
Encoder = Callable[[dict[Any, Any]], Parts | None]

TENS: list[int] = [10 ** n for n in range(SCALE_MAX + 1)]
ONE = TENS[SCALE_MAX]  # the number 1 in units
UNITS = TENS[::-1]  # of the last digit, by the scale
FLOAT_FACTORS = [float(unit) for unit in UNITS]
# The smallest scale that holds some numbers, by the greatest common divisor of their units and ONE.
SCALES = {2 ** twos * 5 ** fives: SCALE_MAX - min(twos, fives)
          for twos in range(SCALE_MAX + 1) for fives in range(SCALE_MAX + 1)}
SCALE_FIELDS = {field: [pb.number(field, scale) for scale in range(SCALE_MAX + 1)] for field in range(2, 7)}
SIDE_FIELDS = {"buy": b"\x48\1", "b": b"\x48\1", "sell": b"\x48\2", "s": b"\x48\2", "n": b"", "": b""}
SEQUENCES = {list, tuple, Level}


class Unusual(Exception):
    """The row is left to the general path."""


def units(value: Any) -> int:
    """The number of _values.scaled(), as a multiple of 10 ** -SCALE_MAX."""
    if type(value) is float:
        magnitude = bisect_right(POWERS, value)
        if magnitude:
            return round(value * FLOAT_FACTORS[magnitude]) * TENS[magnitude]
    elif type(value) is int:
        return value * ONE
    elif type(value) is str or type(value) is Decimal:
        whole, _, fraction = str(value).partition(".")
        written = whole + fraction
        if written.isdecimal():
            return int(written) * UNITS[len(fraction)]
    digits, scale = values.scaled(value)
    return digits * UNITS[scale]


def price_field(tag: bytes, digits: int) -> bytes:
    if 0 < digits <= DIGITS_MAX:
        return tag + varint(2 * digits)
    if abs(digits) > DIGITS_MAX:
        raise Unusual
    return tag + varint(-2 * digits - 1) if digits else b""


def count_field(tag: bytes, count: Any) -> bytes:
    if type(count) is not int or not 0 <= count <= DIGITS_MAX:
        raise Unusual
    return tag + (SHORT[count] if count < 16384 else varint(count)) if count else b""


def text_field(tag: bytes, value: Any) -> bytes:
    data = str.encode(str(value) if type(value) is int else value)
    return tag + SHORT[len(data)] + data if data else b""


def time_field(tag: bytes, value: Any, zone: tzinfo | None) -> bytes:
    if type(value) is int and EARLIEST_NS <= value < 1 << 63:
        return tag + value.to_bytes(8, "little")
    if values.is_missing(value):
        raise Unusual
    return pb.fixed(tag[0] >> 3, values.nanoseconds(value, zone))


def trade(zone: tzinfo | None, cells: tuple[Any, ...]) -> bytes:
    price, size, venue, conditions, sequence, trade_id, aggressor, currency, venue_time = cells
    price, size = units(price), units(size)
    if not price:  # perhaps a placeholder
        raise Unusual
    price_scale, size_scale = SCALES[gcd(ONE, price)], SCALES[gcd(ONE, size)]
    return b"".join((
        price_field(b"\x08", price // UNITS[price_scale]), SCALE_FIELDS[2][price_scale],
        count_field(b"\x18", size // UNITS[size_scale]), SCALE_FIELDS[4][size_scale],
        b"" if venue is None else text_field(b"\x2a", venue),
        b"" if conditions is None else text_field(b"\x32", conditions),
        b"" if sequence is None else count_field(b"\x38", sequence),
        b"" if trade_id is None else text_field(b"\x42", trade_id),
        b"" if aggressor is None else SIDE_FIELDS[str.lower(aggressor)],
        b"" if currency is None else text_field(b"\x52", currency),
        b"" if venue_time is None else time_field(b"\x59", venue_time, zone)))


def quote(zone: tzinfo | None, cells: tuple[Any, ...]) -> bytes:
    bid, bid_size, ask, ask_size, bid_venue, ask_venue, conditions, sequence, currency, venue_time = cells
    if bid is None and bid_size is None:
        bid = bid_size = 0
    elif ask is None and ask_size is None:
        ask = ask_size = 0
    bid, bid_size, ask, ask_size = units(bid), units(bid_size), units(ask), units(ask_size)
    if bid < 0 or ask < 0:  # perhaps a placeholder
        raise Unusual
    price_scale, size_scale = SCALES[gcd(ONE, bid, ask)], SCALES[gcd(ONE, bid_size, ask_size)]
    price_unit, size_unit = UNITS[price_scale], UNITS[size_scale]
    return b"".join((
        price_field(b"\x08", bid // price_unit), count_field(b"\x10", bid_size // size_unit),
        price_field(b"\x18", ask // price_unit), count_field(b"\x20", ask_size // size_unit),
        SCALE_FIELDS[5][price_scale], SCALE_FIELDS[6][size_scale],
        b"" if bid_venue is None else text_field(b"\x3a", bid_venue),
        b"" if ask_venue is None else text_field(b"\x42", ask_venue),
        b"" if conditions is None else text_field(b"\x4a", conditions),
        b"" if sequence is None else count_field(b"\x50", sequence),
        b"" if currency is None else text_field(b"\x5a", currency),
        b"" if venue_time is None else time_field(b"\x61", venue_time, zone)))


def scaled_column(column: tuple[Any, ...]) -> tuple[list[int], int]:
    """The digits of a book's prices or sizes, and their common scale."""
    if set(map(type, column)) == {int}:
        digits, scale = list(column), 0
    else:
        numbers = [units(value) for value in column]
        scale = SCALES[gcd(ONE, *numbers)]
        unit = UNITS[scale]
        digits = [number // unit for number in numbers]
    if min(digits) < 0 or max(digits) > DIGITS_MAX:
        raise Unusual
    return digits, scale


def count_fields(tag: bytes, counts: list[int]) -> list[bytes]:
    return [tag + (SHORT[n] if n < 16384 else varint(n)) if n else b"" for n in counts]


def book(zone: tzinfo | None, cells: tuple[Any, ...]) -> bytes:
    bids, asks, venue, sequence, is_snapshot, currency, venue_time = cells
    bids, asks = () if bids is None else bids, () if asks is None else asks
    if type(bids) not in SEQUENCES or type(asks) not in SEQUENCES:  # the general path could not read an iterator again
        raise Unusual
    levels = [*bids, *asks]
    kinds = set(map(type, levels))
    if kinds == {dict} and set().union(*levels).issubset(Level._fields):
        levels = [(level["price"], level["size"], level.get("orders", 0)) for level in levels]
    elif not kinds <= SEQUENCES:
        raise Unusual
    columns = list(zip(*levels, strict=True))
    if len(columns) not in (2, 3) or not (is_snapshot is None or type(is_snapshot) is bool):
        raise Unusual
    (prices, price_scale), (sizes, size_scale) = scaled_column(columns[0]), scaled_column(columns[1])
    fields = [count_fields(b"\x08", [2 * price for price in prices]), count_fields(b"\x10", sizes)]
    if len(columns) == 3:
        fields.append([count_field(b"\x18", orders) for orders in columns[2]])
    written = [SHORT[len(level)] + level for level in map(b"".join, zip(*fields))]
    return b"".join((
        b"\x0a".join([b"", *written[:len(bids)]]), b"\x12".join([b"", *written[len(bids):]]),
        SCALE_FIELDS[3][price_scale], SCALE_FIELDS[4][size_scale],
        b"" if venue is None else text_field(b"\x2a", venue),
        b"" if sequence is None else count_field(b"\x30", sequence),
        b"\x38\1" if is_snapshot else b"",
        b"" if currency is None else text_field(b"\x42", currency),
        b"" if venue_time is None else time_field(b"\x49", venue_time, zone)))


WRITERS = {"trade": trade, "quote": quote, "orderbook": book}
COMMON = ["type", "source", "symbol", "id", "time_ns"]
CELLS = {kind: [name for name in DETAILS[kind].names if not name.endswith(("_scale", "cancels", "corrects"))]
         for kind in WRITERS}


def decline(row: dict[Any, Any]) -> None:
    """The encoder of a shape that has no fast path."""


def compile_shape(kind: str, members: Mapping[str, int], defaults: Mapping[str, Any], zone: tzinfo | None) -> Encoder:
    """`kind` is the type of a row that names none, and `members` has the place of each member's value."""
    if kind not in WRITERS or not members.keys() <= {*COMMON, *CELLS[kind]}:
        return decline
    pick_common, pick_cells = (operator.itemgetter(*[members.get(name, -1) for name in names])
                               for names in (COMMON, CELLS[kind]))
    write, default_source, default_symbol = WRITERS[kind], defaults.get("source"), defaults.get("symbol")
    head, detail_tag = pb.number(1, DETAILS[kind].type) + b"\x12", varint(DETAILS[kind].field << 3 | 2)

    def encode(row: dict[Any, Any]) -> Parts | None:
        cells = [*row.values(), None]  # the last cell stands for all absent members
        named, source, symbol, ident, time = pick_common(cells)
        try:
            source = str.encode(default_source if source is None else source)
            symbol = str.encode(default_symbol if symbol is None else symbol)
            ident = "" if ident is None else str(ident) if type(ident) is int else ident
            if not (source and symbol and type(ident) is str and (named is None or str.lower(named) == kind)):
                return None
            if symbol[0] in b"='" or symbol[-2:] == b".0":  # as a spreadsheet may have written it
                return None
            if ":" in ident and ident.startswith(("hex:", "base64:", "text:")):
                return None
            detail = write(zone, pick_cells(cells))
            rest = b"".join((time_field(b"\x21", time, zone), b"\x2a", SHORT[len(symbol)], symbol, detail_tag,
                             varint(len(detail)), detail))
            return head + SHORT[len(source)] + source, ident.encode(), rest, b""
        except (Unusual, ValueError, TypeError, ArithmeticError, LookupError, AttributeError):
            return None
    return encode
