"""Turns DataFrames, Arrow data and Parquet files into events, a whole column at a time.

Each field becomes parts with its bytes for each row, and Arrow joins them. A row that is unusual or invalid is
left to _rows.py, which has the rules and the messages.
"""
import array
import binascii
import bisect
import contextlib
import functools
import hashlib
import itertools
import os
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from . import _protobuf as pb, _rows as rows, _values as values
from ._errors import DataError, Refusal
from ._event import DETAILS, KINDS, TYPE_NAMES, Named, with_name
from ._hidden import BAR_HEAD
from ._parts import ID_DISTANCE
from ._spans import Spans, time_and_symbol
from ._tables import decimal_words

Array = Any  # of Arrow or of numpy
Slice = dict[str, Array]  # by the names of members; an array of numpy has Python's objects
# Some bytes of each row: `bytes` that all rows have, or an array of Arrow with one cell for each row, or with two, of
# which the second is padding.
Part = Any
SLICE_ROWS = 16384
DISTINCT_MAX = 256
TENS = 10 ** np.arange(values.SCALE_MAX + 1, dtype=np.int64)
UNITS = {"s": 10 ** 9, "ms": 10 ** 6, "us": 1000, "ns": 1}
INDEX = re.compile(r"__index_level_\d+__")  # pandas writes an index without a name so
RARE = ("bids asks is_snapshot schema body body_base64 other_type attributes traceparent extra extra_is_whole "
        "envelope timestamp_assigned cancels corrects raw").split()


# --- the sources of rows ---------------------------------------------------------------------------------------------

def from_pandas(frame: Any, rules: rows.Rules) -> Iterator[Slice]:
    if not hasattr(frame, "columns"):
        raise DataError("a Series is no table: send a DataFrame, or series.to_dict()")
    columns = list(frame.items())
    for level, name in enumerate(frame.index.names):
        if name not in frame.columns:
            index = frame.index.get_level_values(level)
            if name is not None or index.dtype.kind == "M":
                columns.append((f"__index_level_{level}__" if name is None else name, index.to_series()))
    members = find_members([name for name, _ in columns], [column.dtype.kind == "M" for _, column in columns], rules)
    for begin in range(0, len(frame), SLICE_ROWS):
        yield {member: from_series(columns[at][1].iloc[begin:begin + SLICE_ROWS]) for member, at in members.items()}


def from_series(column: Any) -> Array:
    """Mixed objects stay as they are. Arrow would drop nanoseconds, guess zones, and make floats of integers."""
    import pandas
    if column.dtype != object or pandas.api.types.infer_dtype(column) in ("string", "decimal", "integer", "empty"):
        with contextlib.suppress(pa.ArrowException, TypeError, OverflowError, UnicodeError):
            return pa.array(column, from_pandas=True)
    return np.where(column.isna(), None, column.to_numpy(object))


def from_arrow(batches: Iterable[Any], rules: rows.Rules) -> Iterator[Slice]:
    """Small batches are joined, and large ones cut."""
    held, n = [], 0
    for batch in itertools.chain(batches, [None]):
        if batch is not None:
            held.append(batch)
            n += len(batch)
        if held and (batch is None or n >= SLICE_ROWS):
            table, held, n = pa.Table.from_batches(held), [], 0
            members = find_members(table.schema.names, [pa.types.is_timestamp(t) for t in table.schema.types], rules)
            for begin in range(0, len(table), SLICE_ROWS):
                yield {member: table.column(at).slice(begin, SLICE_ROWS) for member, at in members.items()}


def find_members(names: list[Any], is_time: list[bool], rules: rows.Rules) -> dict[str, int]:
    """An index without a name counts only if it has times, and no column does."""
    named = [at for at, name in enumerate(names) if not INDEX.fullmatch(str(name))]
    members = {member: named[at] for member, at in rules.members(tuple(names[at] for at in named)).items()}
    for at in range(len(names)):
        if at not in named and is_time[at]:
            members.setdefault("time_ns", at)
    given = members.keys() | rules.defaults.keys() | ({"type"} if rules.default_type(members) else set())
    for member, hint in ("time_ns", 'rename={"COLUMN": "time"}'), ("source", "source="), ("type", "type="):
        if member not in given:
            raise DataError(f"there is no column {member.removesuffix('_ns')!r}: give {hint}")
    kind = TYPE_NAMES.get(rows.type_number(str(rules.default_type(members)), rules.own_types))
    if kind and rules.needs_symbol and "symbol" not in given and not members.keys() & {"type", "ingestion_id"}:
        raise DataError(f"there is no column 'symbol': {rows.NO_SYMBOL}")
    return members


def slices(data: Any, rules: rows.Rules) -> Iterator[Slice]:
    if hasattr(type(data), "iloc"):
        return from_pandas(data, rules)
    if isinstance(data, (str, os.PathLike)):
        return from_arrow(parquet(data).iter_batches(SLICE_ROWS, use_threads=False), rules)
    if hasattr(type(data), "collect_schema"):  # Polars, whose own stream has views, which pyarrow 15 lacks
        return from_arrow(data.lazy().collect().to_arrow().to_batches(), rules)
    return from_arrow(pa.RecordBatchReader.from_stream(data), rules)


def parquet(path: Any) -> Any:
    import pyarrow.parquet
    try:
        return pyarrow.parquet.ParquetFile(os.fspath(path), buffer_size=1 << 20, pre_buffer=False)
    except pa.ArrowInvalid as e:
        raise DataError(f"{path} is no Parquet file; `sluice send` takes CSV and JSON ({e})") from None


def with_floats_as(kind: Any, other: Any) -> Any:
    """The type with another one in place of its short floats, also in the levels of books."""
    if pa.types.is_struct(kind):
        return pa.struct([field.with_type(with_floats_as(field.type, other)) for field in kind])
    if pa.types.is_list(kind) or pa.types.is_large_list(kind) or pa.types.is_fixed_size_list(kind):
        item = with_floats_as(kind.value_type, other)
        if item != kind.value_type:
            return pa.list_(item, kind.list_size) if pa.types.is_fixed_size_list(kind) else pa.large_list(item)
    return other if kind in (pa.float16(), pa.float32()) else kind


def whole(column: Array) -> Array:
    """One array that begins where its buffers do, with the values of categories in their place.

    Some of Arrow's functions misread a slice of an array, in pyarrow 15 to 23 `if_else` for texts. So none gets one.
    """
    parts = [part for part in column.chunks if len(part)] if isinstance(column, pa.ChunkedArray) else [column]
    if pa.types.is_dictionary(column.type):
        parts = [without_views(part.dictionary).take(whole(part.indices)) for part in parts]
    return pa.concat_arrays([without_views(part) for part in parts])


def without_views(column: Array) -> Array:
    """Arrow can neither filter views nor take from them."""
    kind = {"string_view": pa.large_string(), "binary_view": pa.large_binary()}.get(str(column.type))
    return column.cast(kind) if kind else column


def plain(column: Array, member: str, rules: rows.Rules) -> Array:
    """The column in one of few types: times as nanoseconds, categories as their values, and NaN and "" as null."""
    column = whole(column)
    if column.type == pa.large_string():
        column = column.cast(pa.string())
    if column.type == pa.string() and pc.min(pc.binary_length(column)).as_py() == 0:
        column = pc.if_else(pc.equal(column, ""), None, column)
    if column.type == pa.string() and KINDS.get(member) == "time":
        with contextlib.suppress(pa.ArrowInvalid):  # only if all have their zone
            column = column.cast(pa.timestamp("ns", "UTC"))
    if pa.types.is_timestamp(column.type) and KINDS.get(member) == "time":
        if column.type.tz is None and rules.zone is None and column.null_count < len(column):
            shown = member.removeprefix(rows.ROUGH).removesuffix("_ns")
            raise DataError(f"the times in {shown!r} have no time zone: give time_zone=, "
                            'such as "UTC" or "America/New_York"')
        with contextlib.suppress(pa.ArrowInvalid):  # then they are read as texts, which finds the wrong ones
            if column.type.tz is None and isinstance(rules.zone, values.WinterZone):
                return column.cast(pa.string())  # the zone checks each time
            if column.type.tz is None and rules.zone:
                column = pc.assume_timezone(column, str(rules.zone))
            return pc.multiply_checked(column.cast(pa.int64()), UNITS[column.type.unit])
    if (wide := with_floats_as(column.type, pa.float64())) != column.type:  # by way of their shortest decimals
        column = column.cast(with_floats_as(column.type, pa.float32())).cast(
            with_floats_as(column.type, pa.string())).cast(wide)
    if column.type == pa.float64():
        return pc.if_else(pc.is_nan(column), None, column)
    return column.cast(pa.string()) if pa.types.is_timestamp(column.type) else column


# --- protobuf, for all rows at once ----------------------------------------------------------------------------------

def binary(offsets: Array, data: Any) -> Array:
    return pa.Array.from_buffers(pa.binary(), len(offsets) - 1, [None, pa.py_buffer(offsets), pa.py_buffer(data)])


def offsets_of(cells: Array) -> Array:
    return np.frombuffer(cells.buffers()[1], np.int32, len(cells) + 1, 4 * cells.offset)


def padded(cells: Array, lengths: Array) -> Part:
    """The first bytes of each row of a matrix."""
    offsets = np.empty(2 * len(cells) + 1, np.int32)
    offsets[::2] = np.arange(0, cells.size + 1, cells.shape[1], np.int32)
    np.add(offsets[:-1:2], lengths, out=offsets[1::2])
    return binary(offsets, cells)


def varints(tag: int, numbers: Array, with_zeros: bool = False) -> Part:
    rest = numbers.astype(np.uint64)
    longest = bytes([tag]) + pb.varint(most := int(rest.max()))
    if most == int(rest.min()):
        return longest if most or with_zeros else b""
    cells = np.full((len(rest), len(longest)), tag, np.uint8)
    lengths = ((rest != 0) | with_zeros).view(np.uint8) * 2
    for at in range(1, len(longest)):
        more = (rest > 127).view(np.uint8)
        cells[:, at] = rest.astype(np.uint8) | more * 128
        lengths += more
        rest >>= np.uint64(7)
    return padded(cells, lengths)


def fixed(field: int, numbers: Array) -> Part:
    cells = np.empty(len(numbers), [("tag", "u1"), ("number", "<u8")])
    cells["tag"], cells["number"] = field << 3 | 1, numbers
    return padded(cells.view(np.uint8).reshape(-1, 9), (numbers != 0).view(np.uint8) * 9)


def lengths_of(n: int, *parts: Part) -> Array:
    total = np.full(n, sum(len(part) for part in parts if isinstance(part, bytes)), np.int32)
    for offsets, step in ((offsets_of(part), len(part) // n) for part in parts if not isinstance(part, bytes)):
        total += offsets[1::step] - offsets[:-1:step]
    return total


def delimited(n: int, field: int, *parts: Part, with_empty: bool = False) -> list[Part]:
    return [varints(field << 3 | 2, lengths_of(n, *parts), with_empty), *parts]


@functools.lru_cache(8)
def places_of(n: int, *cells: int) -> Array:
    """Row by row, the places of its cells in parts that have so many cells, and follow each other."""
    starts = itertools.accumulate(cells, initial=0)
    return np.stack([np.arange(n, dtype=np.int32) * (size // n) + at for size, at in zip(cells, starts)], 1).ravel()


def join(n: int, *parts: Part) -> Array:
    """An array with a cell for each row. One `take` needs half the time of Arrow's binary_join_element_wise."""
    arrays: list[Array] = []
    for is_same, group in itertools.groupby(filter(len, parts), lambda part: isinstance(part, bytes)):
        arrays += [pa.array([b"".join(group)], pa.binary())] if is_same else group
    if len(arrays) < 2 and not (arrays and len(arrays[0]) > n):
        return arrays[0] if arrays and len(arrays[0]) == n else pa.repeat(arrays[0][0] if arrays else b"", n)
    taken = pc.take(pa.concat_arrays(arrays), places_of(n, *map(len, arrays)), boundscheck=False)
    return binary(offsets_of(taken)[::len(arrays)].copy(), taken.buffers()[2])


def joined(n: int, *parts: Part) -> Part:
    return b"".join(parts) if all(isinstance(part, bytes) for part in parts) else join(n, *parts)


def distinct(part: Part) -> list[bytes]:
    return [part] if isinstance(part, bytes) else list(pc.unique(part).to_pylist())


def mask(condition: Array) -> Array:
    return pc.fill_null(condition, False).to_numpy(zero_copy_only=False)


class Columns:
    """Writes the columns of some rows. `unusual` marks the rows whose bytes do not count."""

    def __init__(self, columns: dict[str, Array], n: int, rules: rows.Rules) -> None:
        self.n, self.rules, self.unusual = n, rules, np.zeros(n, bool)
        self.columns = {name: column for name, column in columns.items() if column.null_count < n}

    def has(self, name: str) -> Array:
        column = self.columns.get(name)
        return np.full(self.n, name in self.columns) if not (column and column.null_count) else mask(column.is_valid())

    def each(self, name: str, read: Callable[[Any], Any], missing: Any, kind: Any) -> Array:
        """Calls `read` once for each distinct value."""
        try:
            encoded = pc.dictionary_encode(self.columns[name], null_encoding="encode")
        except (KeyError, pa.ArrowNotImplementedError):  # no such column, or one of lists or the like
            self.unusual |= self.has(name)
            return pa.repeat(pa.scalar(missing, kind), self.n)
        results = []
        for value in encoded.dictionary.to_pylist():
            try:
                results.append(missing if values.is_missing(value) else read(value))
            except (ValueError, TypeError, ArithmeticError):
                results.append(None)
        out = pa.array(results, kind).take(encoded.indices)
        self.unusual |= mask(out.is_null())
        return pc.fill_null(out, pa.scalar(missing, kind))

    def texts(self, name: str, read: Callable[[Any], bytes] = values.text) -> Part:
        column, default = self.columns.get(name), values.text(self.rules.defaults.get(name) or "")
        if column is None:
            return default
        if pa.types.is_integer(column.type) or (column.type == pa.string() and not (
                name == "id" and pc.any(pc.match_substring_regex(column, "^(hex|text|base64):")).as_py())):
            out = pc.fill_null(column.cast(pa.string()).cast(pa.binary()), b"")
        else:
            out = self.each(name, read, b"", pa.binary())
        return pc.if_else(pc.equal(out, b""), default, out) if default else out

    def integers(self, name: str, least: int, read: Callable[[Any], int]) -> Array:
        column = self.columns.get(name)
        if column is None or not pa.types.is_integer(column.type):
            return self.each(name, read, 0, pa.uint64()).to_numpy()
        numbers = pc.fill_null(column, 0).to_numpy().astype(np.int64)
        self.unusual |= self.has(name) & (numbers < least)
        return numbers

    def times(self, name: str) -> Array:
        return self.integers(name, values.EARLIEST_NS, lambda value: values.nanoseconds(value, self.rules.zone))

    def scaled(self, name: str) -> tuple[Array, Array]:
        """As values.scaled(). A missing number is 0."""
        column, given = self.columns.get(name), self.has(name)
        if column is None:
            return np.zeros(self.n, np.int64), np.zeros(self.n, np.int64)
        if pa.types.is_integer(column.type):
            least = 0 if pa.types.is_unsigned_integer(column.type) else -values.DIGITS_MAX
            return self.integers(name, least, values.count), np.zeros(self.n, np.int64)
        if column.type == pa.float64():
            floats = pc.fill_null(column, 0.0).to_numpy()
            fits = np.abs(floats) < 2.0 ** 62
            scale = values.SCALE_MAX - np.searchsorted(values.POWERS, np.abs(floats), "right")
            digits = np.rint(np.where(fits, floats, 0) * TENS[scale]).astype(np.int64)
            self.unusual |= (digits == 0) & (floats != 0)
        elif pa.types.is_decimal128(column.type) and 0 <= column.type.scale <= values.SCALE_MAX and (
                ((words := decimal_words(column))[1] == 0) | ~given).all():
            digits, scale = words[0] * given, np.full(self.n, column.type.scale)
        else:
            pairs = self.each(name, values.scaled_to_fit, (0, 0), pa.list_(pa.int64())).flatten().to_numpy()
            return pairs[::2], pairs[1::2]
        for zeros in 16, 8, 4, 2, 1:
            fewer = digits // TENS[zeros]
            if (strip := (scale >= zeros) & (fewer * TENS[zeros] == digits)).any():
                digits, scale = fewer if strip.all() else np.where(strip, fewer, digits), scale - strip * zeros
        return digits, scale

    def detail(self, kind: str) -> list[Part]:
        names = DETAILS[kind].names
        numbers = {name: self.scaled(name) for name in names if KINDS.get(name) in ("price", "size")}
        scale = {of: np.max([n[1] for name, n in numbers.items() if KINDS[name] == of], 0) for of in ("price", "size")}
        for name in rows.NEEDED.get(kind, ()):
            self.unusual |= ~self.has(name)
        for name in {"trade": ["price"], "bar": ["open"], "quote": ["bid_price", "ask_price"]}[kind]:
            self.unusual |= numbers[name][0] == (-1 if kind == "quote" else 0)  # perhaps a placeholder
        if kind == "quote":
            bid, ask = self.has("bid_price"), self.has("ask_price")
            self.unusual |= ~(bid | ask) | ~bid & (numbers["bid_size"][0] != 0) | ~ask & (numbers["ask_size"][0] != 0)
        for name in self.columns.keys() & rows.DETAIL_MEMBERS - set(names):
            self.unusual |= self.has(name) & ~self.has("ingestion_id")
        parts = []
        for field, name in enumerate(names, 1):
            of = KINDS.get(name)
            if of == "scale":
                parts.append(varints(field << 3, scale[name.removesuffix("_scale")]))
            elif name not in self.columns:
                continue
            elif of in ("price", "size"):
                digits, factor = numbers[name][0], TENS[scale[of] - numbers[name][1]]
                self.unusual |= (np.abs(digits * 1.0) * factor >= 2.0 ** 62) | (digits < 0) & (of == "size")
                digits = digits * factor
                parts.append(varints(field << 3, digits << 1 ^ digits >> 63 if of == "price" else digits))
            elif of in ("count", "length"):
                parts.append(varints(field << 3, self.integers(name, 0, rows.NUMBERS[of])))
            elif of == "time":
                parts.append(fixed(field, self.times(name)))
            elif of == "side":
                parts.append(varints(field << 3, self.each(name, rows.side, 0, pa.int64()).to_numpy()))
            else:
                parts += delimited(self.n, field, self.texts(name))
        return delimited(self.n, DETAILS[kind].field, *parts, with_empty=True)

    def details(self, types: Array) -> list[Part]:
        out = join(self.n)
        for number in types[:1] if types.min() == types.max() else np.unique(types):
            chosen = types == number
            if TYPE_NAMES.get(number) not in ("trade", "quote", "bar"):
                self.unusual |= chosen
            elif chosen.all():
                return self.detail(TYPE_NAMES[number])
            else:
                which = pa.array(chosen)
                part = Columns({name: c.filter(which) for name, c in self.columns.items()}, chosen.sum(), self.rules)
                out = pc.replace_with_mask(out, which, join(part.n, *part.detail(TYPE_NAMES[number])))
                self.unusual[chosen] |= part.unusual
        return [out]

    def attributes(self, prefix: str) -> Iterator[Array]:
        for name in sorted(name for name in self.columns if name.startswith(prefix)):
            key = name.removeprefix(prefix)
            self.unusual |= self.has(rows.ATTRIBUTE + key) & self.has(rows.APART + key)
            yield self.each(name, lambda value: rows.attribute(key, value), b"", pa.binary())

    def encode(self) -> list[Part]:
        """As rows.encode()."""
        def type_number(name: Any) -> int:
            return rows.type_number(values.text(name).decode(), self.rules.own_types)

        default = self.rules.default_type(self.columns)
        types = self.each("type", type_number, type_number(default or 0), pa.int64()).to_numpy()
        source, times = self.texts("source"), self.times("time_ns")
        self.unusual |= (times == 0) | (lengths_of(self.n, source) == 0)
        for name in "time_ns", "venue_timestamp_ns":
            if rows.ROUGH + name in self.columns:
                apart = self.times(name).astype(np.int64) - self.times(rows.ROUGH + name).astype(np.int64)
                self.unusual |= self.has(rows.ROUGH + name) & (np.abs(apart) >= 1000)
        for name in self.columns.keys() & RARE:
            column = self.columns[name]
            self.unusual |= mask(column if column.type == pa.bool_() else column.is_valid())
        symbol = join(self.n, self.texts("symbol"))
        self.symbols = distinct(symbol)
        if any(map(re.compile(values.SPREADSHEET_SYMBOL.encode()).match, self.symbols)):
            symbol = pc.if_else(self.has("ingestion_id"), symbol,
                                pc.replace_substring_regex(symbol, values.SPREADSHEET_SYMBOL, r"\1\2\3"))
            self.symbols = distinct(symbol)
        if self.rules.needs_symbol:
            self.unusual |= (lengths_of(self.n, symbol) == 0) & ~self.has("ingestion_id")
        self.symbol, self.time_ns = symbol, times
        return [joined(self.n, varints(1 << 3, types), *delimited(self.n, 2, source)), self.texts("id", rows.id_bytes),
                join(self.n, fixed(4, times), *delimited(self.n, 5, symbol), *self.details(types),
                     *self.attributes(rows.ATTRIBUTE)), joined(self.n, *self.attributes(rows.APART))]

    def add_spans(self, head: Part, spans: Spans) -> None:
        """Of the usual rows."""
        for one in distinct(head):
            own = ~self.unusual if isinstance(head, bytes) else ~self.unusual & mask(pc.equal(head, one))
            if len(times := self.time_ns[own]):
                symbols = self.symbols if len(times) == self.n else distinct(self.symbol.filter(pa.array(own)))
                spans.add(one, symbols, int(times.min()), int(times.max()))


def check_zone_applies(given: Slice, rules: rows.Rules) -> None:
    """Some programs count their local time from 1970."""
    times = [column for name, column in given.items() if KINDS.get(name.removeprefix(rows.ROUGH)) == "time"]
    if rules.zone and str(rules.zone) not in ("UTC", "Etc/UTC", "+00:00") and all(
            not isinstance(column, np.ndarray) and pa.types.is_integer(column.type) for column in times):
        raise DataError("time_zone would be ignored, because times that are numbers count from 1970 in UTC: leave it "
                        "out, or make timestamps without a zone of them if they count local time")


def add_distinct(data: Any, rules: rows.Rules, found: dict[str, set[str | None]]) -> None:
    """Adds the first distinct values of these members as texts, and None if a row has no value."""
    for columns in slices(data, rules):
        for member in found.keys() & columns.keys():
            column = columns[member]
            cells = column if isinstance(column, np.ndarray) else unique(whole(column))
            for cell in map(text_or_none, cells):
                if cell is None or len(found[member]) < DISTINCT_MAX:
                    found[member].add(cell)


def unique(column: Array) -> list[Any]:
    try:
        return list(pc.unique(column).to_pylist())
    except pa.ArrowNotImplementedError:  # lists and the like
        return []


def text_or_none(cell: Any) -> str | None:
    return None if values.is_missing(cell) else cell.decode(errors="replace") if isinstance(cell, bytes) else str(cell)


def presence(column: Array) -> Array:
    """Objects that are True where the column has a value. Such a row is left to _rows.py."""
    is_valid = [cell is not None for cell in column] if isinstance(column, np.ndarray) else column.is_valid()
    return np.where(is_valid, True, np.array(None))


def cells_of(column: Array, member: str, rules: rows.Rules) -> Array:
    """The values of a message's field as objects. Such a row is left to _rows.py, too."""
    if isinstance(column, np.ndarray):
        return column
    return np.fromiter(plain(column, member, rules).to_pylist(), object, len(column))


def encode_slice(given: Slice, first_row: int, rules: rows.Rules) -> rows.Chunk:
    check_zone_applies(given, rules)
    given = {name: presence(column) if name.startswith(rows.DECODED) else column for name, column in given.items()}
    given |= {name: cells_of(column, name, rules) for name, column in given.items() if name.startswith(rows.FIELD)}
    objects = {name: column for name, column in given.items() if isinstance(column, np.ndarray)}
    arrays = {name: plain(column, name, rules) for name, column in given.items() if name not in objects}
    columns = Columns(arrays, len(given["time_ns"]), rules)
    parts = columns.encode()
    for column in objects.values():
        columns.unusual |= [cell is not None for cell in column]
    if rules.spans:
        columns.add_spans(parts[0], rules.spans)
    numbers: Sequence[int] = range(first_row, first_row + columns.n)
    invalid, usual = [], columns.time_ns[~columns.unusual]
    times = [int(usual.min()), int(usual.max())] if len(usual) else []
    own_types: dict[int, str] = {}  # by the row's number
    if columns.unusual.any():
        encoded: list[tuple[bytes | None, ...]] = []
        unusual = pa.array(columns.unusual)
        cells = {name: column.filter(unusual).to_pylist() for name, column in arrays.items()
                 if name in columns.columns or name in rows.TELLTALES}
        cells |= {name: column[columns.unusual] for name, column in objects.items()}
        for at, number in enumerate((first_row + np.flatnonzero(columns.unusual)).tolist()):
            try:
                event: rows.Encoded | str = rows.encode({name: column[at] for name, column in cells.items()}, rules)
            except ValueError as e:
                event = str(e)
            if isinstance(event, str):
                invalid.append(rows.refusal_of(number, event))
            elif isinstance(event.head, Named):
                own_types[number] = event.head.type_name
            if not isinstance(event, str):
                times.append(time_and_symbol(event.rest)[0])
                if rules.spans:
                    rules.spans.add_row(event.head, event.rest)
            encoded.append((None,) * len(parts) if isinstance(event, str) else event)
        parts = [pc.replace_with_mask(join(columns.n, part), unusual, pa.array(slow, pa.binary()))
                 for part, slow in zip(parts, zip(*encoded))]
        numbers = (first_row + np.flatnonzero(mask(parts[0].is_valid()))).tolist()
        parts = [part.drop_null() for part in parts]
    if not numbers:
        return rows.Chunk([], [], invalid)
    for one in (heads := distinct(parts[0])):
        rules.note_head(one)
    if rules.hidden and any(one.startswith(BAR_HEAD) for one in heads):
        rules.hidden.check(zip(numbers, listed(join(len(numbers), parts[0])), listed(parts[2])))
    return chunk_of(numbers, parts, (min(times), max(times)), invalid, own_types, rules, rules.defers_ids)


def listed(cells: Array) -> Any:
    return cells.to_numpy(zero_copy_only=False).tolist()


class Counts:
    """For Rules.recent and Rules.older, whose dicts would take most of a table's time. A key is 64 bits of a hash.

    Each slice adds a sorted run of its new keys. Equal rows share their time, so a later slice searches only the runs
    that reach its times, and merges those.
    """

    def __init__(self) -> None:
        self.runs: list[tuple[Array, Array, int]] = []  # keys, their counts, and the latest time up to this run
        self.size = 0

    def __len__(self) -> int:
        return self.size

    def __contains__(self, key: bytes) -> bool:
        """Merges nothing, because another thread may be adding a slice."""
        wanted = np.uint64(int(key[:16], 16))
        return any(keys[keys[:-1].searchsorted(wanted)] == wanted for keys, _, _ in self.runs[::-1])

    def add(self, keys: Array, more: Array, first_ns: int) -> Array:
        """Adds to the counts of those keys that it has. Returns all counts before that."""
        at = bisect.bisect_left(self.runs, first_ns, key=lambda run: run[2])
        if at == len(self.runs):
            return np.zeros(len(keys), np.int64)
        if at < len(self.runs) - 1:
            known, counts = (np.concatenate([run[member] for run in self.runs[at:]]) for member in (0, 1))
            order = np.argsort(known, kind="stable")
            self.runs[at:] = [(known[order], counts[order], self.runs[-1][2])]
        known, counts, _ = self.runs[at]
        places = np.searchsorted(known[:-1], keys)
        before = counts[places] * (found := known[places] == keys)
        counts[places[found]] += more[found]
        return before

    def append(self, keys: Array, counts: Array, last_ns: int) -> None:
        if len(keys):
            self.runs.append((keys, counts, max(last_ns, self.runs[-1][2] if self.runs else 0)))
            self.size += len(keys)


def equal_before(keys: Array, times: tuple[int, int], rules: rows.Rules) -> Array:
    """Numbers rows as Rules.id_of() does. Their times lie within `times`."""
    recent, older = rules.recent, rules.older = rules.recent or Counts(), rules.older or Counts()
    once, groups, sizes = np.unique(keys, return_inverse=True, return_counts=True)
    equal = np.flatnonzero(sizes[groups] > 1)
    equal, ranks = equal[np.argsort(groups[equal], kind="stable")], np.zeros(len(keys), np.int64)
    ranks[equal] = np.arange(len(equal)) - np.searchsorted(groups[equal], groups[equal])
    if len(recent) + len(once) >= ID_DISTANCE:  # the row that fills `recent` must be the last one
        is_new = (ranks == 0) & (recent.add(once, 0 * sizes, times[0]) == 0)[groups]
        for last in np.flatnonzero(is_new[:-1])[ID_DISTANCE - len(recent) - 1:]:
            return np.concatenate([equal_before(part, times, rules) for part in np.split(keys, [last + 1])])
    new = (counts := recent.add(once, sizes, times[0])) == 0
    counts += older.add(once, 0 * sizes, times[0]) * new
    recent.append(once[new], (counts + sizes)[new], times[1])
    if len(recent) == ID_DISTANCE:
        rules.recent, rules.older = Counts(), recent
    return counts[groups] + ranks


def computed_ids(contents: Array, times: tuple[int, int], rules: rows.Rules) -> Array:
    """hashlib gets each row, because BLAKE2s in numpy is no faster. Events and Parts need the dicts of the rules."""
    if rules.parts or not rules.has_only_tables:
        return pa.array(map(rules.id_of, listed(contents)), pa.binary())
    n, hashes = len(contents), map(hashlib.blake2s, listed(join(len(contents), rules.salt, contents)))
    digests = np.frombuffer(b"".join(map(hashlib.blake2s.digest, hashes)), np.uint8).reshape(n, -1)
    ids = binary(np.arange(n + 1, dtype=np.int32) * 2 * rows.ID_BYTES,
                 binascii.hexlify(digests[:, :rows.ID_BYTES].tobytes()))
    if not (numbers := equal_before(digests.view(">u8")[:, 0].astype(np.uint64), times, rules)).any():
        return ids
    return join(n, ids, pc.fill_null(pa.array(-numbers, mask=numbers == 0).cast(pa.string()).cast(pa.binary()), b""))


def chunk_of(numbers: Sequence[int], parts: list[Part], times: tuple[int, int], invalid: list[Refusal],
             own_types: dict[int, str], rules: rows.Rules, defers_ids: bool = False) -> rows.Chunk:
    """`parts` are the members of rows.Encoded."""
    n, (head, ids, rest, apart), with_ids = len(numbers), parts, None
    if (nameless := lengths_of(n, ids) == 0).any():
        if defers_ids:
            made = rows.DEFERRED_ID
            with_ids = functools.partial(chunk_of, numbers, parts, times, invalid, own_types, rules)
        else:
            contents = join(n, head, rest)
            made = computed_ids(contents if nameless.all() else contents.filter(pa.array(nameless)), times, rules)
        ids = made if nameless.all() else pc.replace_with_mask(ids, pa.array(nameless), join(nameless.sum(), made))
    cells = join(n, *delimited(n, 1, head, *delimited(n, 3, ids, rules.id_suffix), rest, apart))
    events: Sequence[bytes] = pb.Fields(cells.buffers()[2].to_pybytes(), array.array("i", offsets_of(cells).tobytes()))
    if own_types:
        events = [with_name(event, own_types[at]) if at in own_types else event for at, event in zip(numbers, events)]
    return rows.Chunk(numbers, events, invalid, with_ids)
