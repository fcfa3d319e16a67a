"""Converts the Arrow batches of an answer: decimals to floats, and a book to a row for each level."""
import contextlib
import warnings
from collections.abc import Callable
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ._errors import GapWarning, PrecisionWarning, RequestError

FLOAT_DIGITS = 15


def decimal_words(column: Any) -> tuple[Any, Any]:
    """Two signed numbers for each value of a decimal128, whose digits are low + high * 2^64."""
    words = np.frombuffer(column.buffers()[1], np.int64, 2 * len(column), 16 * column.offset)
    return words[::2], words[1::2] - (words[::2] >> 63)


def leading_digits(column: Any, dropped: int | None) -> tuple[Any, int, Any]:
    """The digits of each decimal without the last ones, how many were dropped, and where that loses something.

    A float estimates up to 15 digits, which are then checked against the low word. With None, the largest number says
    how many to drop.
    """
    low, high = decimal_words(column)
    valid = column.is_valid().to_numpy(zero_copy_only=False)
    estimate = (high * 2.0 ** 64 + low) * valid
    if dropped is None:
        dropped = min(max(len(str(int(np.abs(estimate).max()))) - FLOAT_DIGITS, 0), column.type.scale)
    digits = np.rint(estimate / 10.0 ** dropped).clip(-10 ** FLOAT_DIGITS, 10 ** FLOAT_DIGITS).astype(np.int64)
    return digits, dropped, valid & ((digits * 10 ** dropped != low) | (np.abs(digits) == 10 ** FLOAT_DIGITS))


def floats(column: Any, name: str) -> Any:
    """The nearest floats, by one division. Arrow's own cast may miss them, so that 187.49 would not equal 187.49."""
    if column.null_count == len(column):
        return pa.nulls(len(column), pa.float64())
    digits, dropped, is_long = leading_digits(column, None)
    out = with_nulls_of(column, pa.float64(), digits / 10.0 ** (column.type.scale - dropped))
    if not is_long.any():
        return out
    texts = column.filter(pa.array(is_long)).cast(pa.string())
    significant = pc.utf8_trim(pc.replace_substring_regex(texts, r"[-.]|E.*", ""), "0")
    if name != "vwap" and pc.max(pc.utf8_length(significant)).as_py() > FLOAT_DIGITS:
        warnings.warn(f"{name} has numbers of more than {FLOAT_DIGITS} digits: exact=True keeps them", PrecisionWarning)
    return pc.replace_with_mask(out, pa.array(is_long), texts.cast(pa.float64()))


def nine_decimals(column: Any, name: str) -> Any:
    """As Arrow's cast, which is ten times slower. Raises ArrowInvalid if a number has more decimals."""
    if column.null_count == len(column):
        return pa.nulls(len(column), pa.decimal128(38, 9))
    digits, _, is_long = leading_digits(column, column.type.scale - 9)
    if is_long.any():
        return column.cast(pa.decimal128(38, 9))
    return with_nulls_of(column, pa.decimal128(38, 9), np.stack([digits, digits >> 63], 1))


def with_nulls_of(column: Any, kind: Any, numbers: Any) -> Any:
    assert column.offset == 0
    valid = column.buffers()[0] if column.null_count else None
    return pa.Array.from_buffers(kind, len(column), [valid, pa.py_buffer(numbers)])


def converted(column: Any, name: str, convert: Callable[[Any, str], Any]) -> Any:
    """Converts a column of decimals, or those in the levels of books."""
    if pa.types.is_list(column.type):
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
        if not pa.types.is_timestamp(column.type):
            return column
        nanoseconds = column.cast(pa.int64())
        if form == "ms":
            return pc.divide(nanoseconds, 10 ** 6)
        return pc.strftime(nanoseconds.cast(pa.timestamp("ns")), "%Y-%m-%dT%H:%M:%SZ")  # %S has nine decimals

    return pa.record_batch([written(column) for column in batch.columns], batch.schema.names)


def with_nine_decimals(table: Any) -> Any:
    """Narrows the columns that lose nothing by it, because the product of two numbers with 18 decimals overflows."""
    for at, name in enumerate(table.schema.names):
        with contextlib.suppress(pa.ArrowInvalid):
            chunks = [converted(chunk, name, nine_decimals) for chunk in table.column(at).chunks]
            table = table.set_column(at, name, pa.chunked_array(chunks))
    return table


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


def ladder(batch: Any) -> Any:
    """The bids of a book and then its asks, each from the best level on."""
    rows = []
    books = batch.select(["symbol", "bids", "asks", "attributes"]).to_pylist()
    for book, time in zip(books, batch.column("time").cast(pa.int64()).to_pylist()):
        if doubt := dict(book["attributes"] or ()).get("doubtful"):
            warnings.warn(f"the book is doubtful: {doubt}", GapWarning)
        rows += [{**level, "time": time, "symbol": book["symbol"], "side": side, "level": n}
                 for side in ("bid", "ask") for n, level in enumerate(book[side + "s"] or (), 1)]
    return pa.RecordBatch.from_pylist(rows, pa.schema([
        batch.schema.field("time"), ("symbol", pa.string()), ("side", pa.string()), ("level", pa.int32()),
        *batch.schema.field("bids").type.value_type]))
