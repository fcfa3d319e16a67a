"""Converts the Arrow batches of an answer: decimals to floats, and a book to a row for each level."""
import warnings
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ._errors import GapWarning, PrecisionWarning, RequestError

FLOAT_DIGITS = 15
VIEWS_FROM_VERSION = 25  # of pyarrow: earlier ones can crash when they export the views of short texts
FEW_ROWS = 200  # one call of Arrow is quicker for them than several of numpy
FIFTH_TO_THE_NINTH = np.array(pow(5, -9, 2 ** 64), np.uint64).view(np.int64)  # modulo 2^64


def decimal_words(column: Any) -> tuple[Any, Any]:
    """Two signed numbers for each value of a decimal128, whose digits are low + high * 2^64."""
    words = np.frombuffer(column.buffers()[1], np.int64, 2 * len(column), 16 * column.offset)
    return words[::2], words[1::2] - (words[::2] >> 63)


def billionths(column: Any) -> Any:
    """The numbers of a column with 18 decimals in units of 10^-9. None if one has more decimals, or is above 2^54.

    The low word of such a number, times the inverse of 5^9 modulo 2^64, is the result times 2^9. A float is then exact
    enough to check the high word.
    """
    if column.type.scale != 18:
        return None
    words = np.frombuffer(column.buffers()[1], np.int64, 2 * len(column), 16 * column.offset)
    shifted = words[::2] * FIFTH_TO_THE_NINTH
    error = shifted * (5 ** 9 / 2 ** 64)
    error -= words[1::2]
    error -= words.view(np.uint32)[1::4] * 2.0 ** -32
    if np.bitwise_or.reduce(shifted) & 511 or error.max() > 0.5 or error.min() < -0.5:
        return None
    shifted >>= 9
    return shifted


def leading_digits(column: Any) -> tuple[Any, int, Any]:
    """The digits of each decimal without the last ones, how many were dropped, and where that loses something.

    A float estimates up to 15 digits of the largest number, which are then checked against the low word.
    """
    low, high = decimal_words(column)
    valid = column.is_valid().to_numpy(zero_copy_only=False)
    estimate = (high * 2.0 ** 64 + low) * valid
    dropped = min(max(len(str(int(np.abs(estimate).max()))) - FLOAT_DIGITS, 0), column.type.scale)
    digits = np.rint(estimate / 10.0 ** dropped).clip(-10 ** FLOAT_DIGITS, 10 ** FLOAT_DIGITS).astype(np.int64)
    return digits, dropped, valid & ((digits * 10 ** dropped != low) | (np.abs(digits) == 10 ** FLOAT_DIGITS))


def floats(column: Any, name: str) -> Any:
    """The nearest floats, by one division. Arrow's own cast may miss them, so that 187.49 would not equal 187.49."""
    if column.null_count == len(column):
        return pa.nulls(len(column), pa.float64())
    digits = billionths(column)
    if digits is not None and max(digits.max(), -digits.min()) < 10 ** FLOAT_DIGITS:
        return with_nulls_of(column, pa.float64(), digits / 1e9)
    digits, dropped, is_long = leading_digits(column)
    out = with_nulls_of(column, pa.float64(), digits / 10.0 ** (column.type.scale - dropped))
    if not is_long.any():
        return out
    texts = column.filter(pa.array(is_long)).cast(pa.string())
    significant = pc.utf8_trim(pc.replace_substring_regex(texts, r"[-.]|E.*", ""), "0")
    if name != "vwap" and pc.max(pc.utf8_length(significant)).as_py() > FLOAT_DIGITS:
        warnings.warn(f"{name} has numbers of more than {FLOAT_DIGITS} digits: exact=True keeps them", PrecisionWarning)
    return pc.replace_with_mask(out, pa.array(is_long), texts.cast(pa.float64()))


def nine_decimals(column: Any, name: str) -> Any:
    """As Arrow's cast, which is much slower for many rows. Raises ArrowInvalid if a number has more decimals."""
    if column.null_count == len(column):
        return pa.nulls(len(column), pa.decimal128(38, 9))
    if len(column) < FEW_ROWS or (digits := billionths(column)) is None:
        return column.cast(pa.decimal128(38, 9))
    buffer = pa.allocate_buffer(16 * len(digits))
    words = np.frombuffer(buffer, np.int64)
    words[::2] = digits
    np.right_shift(digits, 63, out=words[1::2])
    return with_nulls_of(column, pa.decimal128(38, 9), buffer)


def with_nulls_of(column: Any, kind: Any, numbers: Any) -> Any:
    assert column.offset == 0
    valid = column.buffers()[0] if column.null_count else None
    return pa.Array.from_buffers(kind, len(column), [valid, pa.py_buffer(numbers)])


def is_levels(kind: Any) -> bool:
    """Other lists are fields of the users' own messages, which have no decimals."""
    return (pa.types.is_list(kind) and pa.types.is_struct(kind.value_type)
            and any(pa.types.is_decimal(part.type) for part in kind.value_type))


def converted(column: Any, name: str, convert: Callable[[Any, str], Any]) -> Any:
    """Converts a column of decimals, or those in the levels of books."""
    if is_levels(column.type):
        levels = pa.StructArray.from_arrays([converted(part, name, convert) for part in column.values.flatten()],
                                            [part.name for part in column.type.value_type])
        return pa.ListArray.from_arrays(column.offsets, levels, mask=column.is_null())
    return convert(column, name) if pa.types.is_decimal(column.type) else column


def with_floats(batch: Any) -> Any:
    names = batch.schema.names
    return pa.record_batch([converted(column, name, floats) for name, column in zip(names, batch.columns)], names)


def with_times(batch: Any, form: str) -> Any:
    """Turns the columns of times into texts for the form "rfc3339", and into milliseconds since 1970 for "ms"."""
    def written(column: Any) -> Any:
        if "timestamp[" not in str(column.type):
            return column
        if pa.types.is_struct(column.type):
            return pa.StructArray.from_arrays([written(part) for part in column.flatten()],
                                              [part.name for part in column.type], mask=column.is_null())
        if not pa.types.is_timestamp(column.type):  # a list or a map. A null offset makes it null
            offsets = pa.array(column.offsets.to_numpy(), mask=np.append(column.is_null(), False))
            parts = (column.keys, column.items) if pa.types.is_map(column.type) else (column.values,)
            return type(column).from_arrays(offsets, *map(written, parts))
        times = column.cast(pa.timestamp("ns"))
        if form == "ms":
            return pc.divide(pc.floor_temporal(times, unit="millisecond").cast(pa.int64()), 10 ** 6)
        return pc.strftime(times, "%Y-%m-%dT%H:%M:%SZ")  # %S has nine decimals

    return pa.record_batch([written(column) for column in batch.columns], batch.schema.names)


def with_nine_decimals(batches: Iterable[Any]) -> Any:
    """Narrows the columns that lose nothing by it, because the product of two numbers with 18 decimals overflows.

    Each batch is converted when it arrives, while the node makes the next one.
    """
    wide: list[Any] = []
    narrow: dict[int, list[Any]] = {}  # by the column's place
    for batch in batches:
        if not wide:
            narrow = {at: [] for at, kind in enumerate(batch.schema.types)
                      if pa.types.is_decimal(kind) or is_levels(kind)}
        wide.append(batch)
        for at in list(narrow):
            try:
                narrow[at].append(converted(batch.column(at), "", nine_decimals))
            except pa.ArrowInvalid:
                del narrow[at]
    table = pa.Table.from_batches(wide)
    for at, chunks in narrow.items():
        table = table.set_column(at, table.schema.names[at], pa.chunked_array(chunks))
    return table


def with_views(table: Any) -> Any:
    """Turns texts into the views that Polars keeps, which Arrow does in less than half of Polars' time."""
    def viewed(column: Any) -> Any:
        return column.cast(pa.string_view()) if column.type == pa.string() else column

    if int(pa.__version__.split(".")[0]) < VIEWS_FROM_VERSION:
        return table
    with ThreadPoolExecutor(pa.cpu_count()) as threads:
        return pa.table(list(threads.map(viewed, table.columns)), table.schema.names)


def for_stream(batch: Any) -> Any:
    """Narrows the decimals of a stream, whose types are fixed before its rows are known, and never rounds.

    `vwap` is a quotient, which usually needs all 18 decimals.
    """
    columns = []
    for name, column in zip(batch.schema.names, batch.columns):
        try:
            columns.append(column if name == "vwap" else converted(column, name, nine_decimals))
        except pa.ArrowInvalid:
            raise RequestError(f"{name} has a number with more than 9 decimals: give the query decimals=18 to keep "
                               "every digit, or decimals=9 to round") from None
    return pa.record_batch(columns, batch.schema.names)


def has_doubt(batch: Any) -> bool:
    return "doubtful" in batch.schema.names and batch.column("doubtful").true_count > 0


def ladder(batch: Any) -> Any:
    """The bids of a book and then its asks, each from the best level on."""
    rows = []
    books = batch.select(["symbol", "source", "venue", "bids", "asks", "attributes"]).to_pylist()
    for book, time in zip(books, batch.column("time").cast(pa.int64()).to_pylist()):
        if doubt := dict(book["attributes"] or ()).get("doubtful"):
            warnings.warn(f"the book is doubtful: {doubt}", GapWarning)
        rows += [{**book, **level, "time": time, "side": side, "level": n, "doubtful": bool(doubt)}
                 for side in ("bid", "ask") for n, level in enumerate(book[side + "s"] or (), 1)]
    return pa.RecordBatch.from_pylist(rows, pa.schema([
        batch.schema.field("time"), ("symbol", pa.string()), ("side", pa.string()), ("level", pa.int32()),
        *batch.schema.field("bids").type.value_type,
        ("source", pa.string()), ("venue", pa.string()), ("doubtful", pa.bool_())]))
