"""Turns the filter of DuckDB or Polars into the arguments of a query (docs/design/sql.md).

A Narrowing allows at least the rows that its filter keeps, and the whole filter is applied to the rows again. So
whatever this file does not understand becomes the empty Narrowing, which allows every row.
"""
import functools
import math
import re
from collections.abc import Iterable, Mapping
from datetime import date, datetime, timedelta, tzinfo
from decimal import Decimal
from typing import Any, NamedTuple

import pyarrow as pa

from ._event import EPOCH
from ._values import EARLIEST_NS

SYMBOLS_MAX, SOURCES_MAX, SYMBOL_BYTES_MAX, SOURCE_BYTES_MAX = 20_000, 16, 80, 64  # proto/admin.options
UNITS_NS = {"s": 10 ** 9, "ms": 10 ** 6, "us": 1000, "ns": 1}
MIRRORED = {"<": ">", "<=": ">=", ">": "<", ">=": "<=", "==": "=="}
FLOAT_SLACK = 1e-12  # a decimal that is compared with a float has been rounded, by far less than this share
# A column has U+FFFD for bytes that are no UTF-8, and a watch list cannot hold every character.
PLAIN_TEXT = re.compile(r'(?! )[^\x00-\x1f\x7f\ufffd"]+(?<! )')


class Allowed(NamedTuple):
    """The values of one column, of which null is never one. Both bounds are included. None is no limit.

    A time is its nanoseconds since 1970, and a date its days.
    """
    low: Any = None
    high: Any = None
    among: frozenset[Any] | None = None

    def is_empty(self) -> bool:
        return self.among == frozenset() or (None not in (self.low, self.high) and self.low > self.high)


Narrowing = dict[str, Allowed]  # by the column's name; a field within a struct is like `fee.amount`


def is_text(kind: Any) -> bool:
    return str(kind) in ("string", "large_string", "string_view")


def compared(column: str, operator: str, literal: Any, step_ns: int = 1) -> Narrowing:
    """`literal` is a scalar of Arrow. The filter sees times that are rounded down to `step_ns`."""
    kind = literal.type
    if not literal.is_valid:
        return {}
    if pa.types.is_timestamp(kind):
        low = literal.value * UNITS_NS[kind.unit]
        high = low + max(UNITS_NS[kind.unit], step_ns) - 1
        high = low - 1 if operator == "<" and low % step_ns == 0 else high
    elif pa.types.is_date32(kind):
        low, high = literal.value + (operator == ">"), literal.value - (operator == "<")
    elif pa.types.is_float64(kind) and math.isfinite(number := literal.as_py()):
        low, high = (Decimal(repr(number + sign * max(abs(number) * FLOAT_SLACK, 1e-300))) for sign in (-1, 1))
    elif pa.types.is_integer(kind) or pa.types.is_decimal(kind) or pa.types.is_boolean(kind) or is_text(kind):
        low = high = literal.as_py()
    else:
        return {}
    if operator == "==":
        return {column: Allowed(low, high, frozenset([low]) if low == high else None)}
    return {column: Allowed(low=low) if operator in (">", ">=") else Allowed(high=high)}


def listed(column: str, literals: Any, step_ns: int = 1) -> Narrowing:
    """`literals` is an array of Arrow."""
    return either([compared(column, "==", literal, step_ns) for literal in literals])


def both(*parts: Narrowing) -> Narrowing:
    out: Narrowing = {}
    for column, new in (pair for part in parts for pair in part.items()):
        lows, highs, sets = ([end for end in ends if end is not None] for ends in zip(out.get(column, new), new))
        out[column] = Allowed(max(lows, default=None), min(highs, default=None),
                              functools.reduce(frozenset.intersection, sets) if sets else None)
    return out


def either(parts: list[Narrowing]) -> Narrowing:
    """Only a column that all parts limit stays limited."""
    out = {}
    for column in set(parts[0]).intersection(*parts) if parts else ():
        lows, highs, sets = zip(*(part[column] for part in parts))
        out[column] = Allowed(None if None in lows else min(lows), None if None in highs else max(highs),
                              None if None in sets else frozenset().union(*sets))
    return out


# --- the arguments of a query ----------------------------------------------------------------------------------------

def midnights(day: int, zone: tzinfo) -> list[int]:
    """The nanoseconds at which a day begins. They differ if the clocks change at its midnight."""
    start = datetime.combine(date(1970, 1, 1) + timedelta(min(max(day, 0), 110_000)), datetime.min.time(), zone)
    return [(start.replace(fold=fold) - EPOCH) // timedelta(seconds=1) * 10 ** 9 for fold in (0, 1)]


def times(narrowing: Narrowing, zone: tzinfo, spare_days: int) -> Allowed:
    """A row's date may be `spare_days` away from that of its time."""
    first, last, _ = narrowing.get("date", Allowed())
    of_dates = Allowed(None if first is None else min(midnights(first - spare_days, zone)),
                       None if last is None else max(midnights(last + 1 + spare_days, zone)) - 1)
    return both({"time": of_dates}, narrowing)["time"]


def names(allowed: Allowed | None, count_max: int, bytes_max: int) -> list[str] | None:
    among = allowed.among if allowed else None
    if among and len(among) <= count_max and all(PLAIN_TEXT.fullmatch(n) and len(n.encode()) <= bytes_max
                                                 for n in among):
        return sorted(among)
    return None


def text_conditions(allowed: Allowed) -> list[Any]:
    """DuckDB passes `like 'AB%'` as the range from AB to AC."""
    low, high, among = allowed
    if among is not None:
        return sorted(among) if all(map(PLAIN_TEXT.fullmatch, among)) else []
    is_prefix = low and high and low[:-1] == high[:-1] and ord(low[-1]) + 1 == ord(high[-1])
    return [{"prefix": low}, high] if is_prefix and PLAIN_TEXT.fullmatch(low + high) else []


def conditions(allowed: Allowed, kind: Any) -> list[Any]:
    """A field's list in a pattern, or none if the field cannot be narrowed."""
    low, high, among = allowed
    if pa.types.is_string(kind):
        return text_conditions(allowed)
    if pa.types.is_boolean(kind):
        return [True] if low else []
    if not (pa.types.is_integer(kind) or pa.types.is_decimal(kind) or pa.types.is_float64(kind)):
        return []
    bounds = ([">=", low] if low is not None else []) + (["<=", high] if high is not None else [])
    found: list[Any] = sorted(among) if among else [{"numeric": bounds}] if bounds else []
    if found and (low is None or low <= 0) and (high is None or high >= 0):  # a pattern may not see a field that is 0
        found.append({"exists": False})
    if found and high is None and pa.types.is_float64(kind):  # both engines sort NaN after all numbers
        found.append("NaN")
    return found


def pattern(narrowing: Narrowing, fields: Mapping[str, tuple[str, Any]]) -> dict[str, list[Any]]:
    """`fields` has the name in a pattern, and the type, of each column that a pattern sees as it is."""
    return {fields[column][0]: found for column, allowed in narrowing.items()
            if column in fields and (found := conditions(allowed, fields[column][1]))}


def arguments(narrowing: Narrowing, fields: Mapping[str, tuple[str, Any]], zone: tzinfo, spare_days: int,
              may_name_sources: bool) -> dict[str, Any] | None:
    """Returns None if no row can pass."""
    start, last, _ = span = times(narrowing, zone, spare_days)
    if span.is_empty() or any(allowed.is_empty() for allowed in narrowing.values()):
        return None
    out: dict[str, Any] = {"start": start if start is not None and EARLIEST_NS <= start < 2 ** 63 else None,
                           "end": max(last + 1, EARLIEST_NS) if last is not None and last + 1 < 2 ** 63 else None,
                           "symbol": names(narrowing.get("symbol"), SYMBOLS_MAX, SYMBOL_BYTES_MAX)}
    where = pattern(narrowing, {**fields, **({} if out["symbol"] else {"symbol": ("symbol", pa.string())})})
    if sources := names(narrowing.get("source"), SOURCES_MAX, SOURCE_BYTES_MAX):
        if may_name_sources:
            out["source"] = sources
        else:  # a pattern with exactly one source would also bring back its copies of other sources' trades
            where["source"] = [{"prefix": source} for source in sources]
    return out | {"where": where or None}


def leaves(fields: Iterable[Any], prefix: str = "") -> Iterable[tuple[str, Any]]:
    """The path and the type of each field of Arrow, and of those within structs."""
    for field in fields:
        if pa.types.is_struct(field.type):
            yield from leaves(field.type, f"{prefix}{field.name}.")
        else:
            yield prefix + field.name, field.type
