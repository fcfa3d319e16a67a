"""questions_compare.py - compares an answer with DuckDB's, for questions.py.

Both must have the same columns and the same rows, with exact decimals and nanoseconds. The answer must be in time
order, but rows of the same time may come in any order. Bars may instead be sorted by symbol, and then by time.
"""
from collections.abc import Callable
from typing import Any

import polars as pl
import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.csv
import pyarrow.json
import pyarrow.parquet

from questions_list import Question

TYPES = {"time": pa.timestamp("ns", "UTC"), "symbol": pa.string(), "trades": pa.int64(), "quotes": pa.int64()}
DECIMAL = pa.decimal128(38, 9)  # all other columns


def read(answer: Any, form: str, schema: Any) -> Any:
    source = pa.BufferReader(answer)
    if form == "csv":
        return pyarrow.csv.read_csv(source, convert_options=pyarrow.csv.ConvertOptions(column_types=schema))
    if form == "json":
        return pyarrow.json.read_json(source, parse_options=pyarrow.json.ParseOptions(explicit_schema=schema))
    return pyarrow.parquet.read_table(source) if form == "parquet" else pa.ipc.open_stream(source).read_all()


def is_sorted(frame: Any, *names: str) -> bool:
    keys = frame.select(names)
    return bool(keys.equals(keys.sort(names)))


def difference(asked: Question, table_of: Callable[[Any], Any], theirs: Any) -> str:
    """Describes the first difference from DuckDB's table, or is empty. `table_of` reads the answer with a schema."""
    schema = pa.schema((name, TYPES.get(name, DECIMAL)) for name in theirs.column_names)
    theirs = theirs.cast(schema)
    if asked.format == "parquet":  # its column `time` has microseconds
        theirs = theirs.set_column(0, "time", pc.floor_temporal(theirs["time"], unit="microsecond"))
    try:
        ours: Any = pl.from_arrow(table_of(schema).cast(schema))  # this fails on other names, or if a digit is lost
    except (ValueError, OSError) as e:
        return "the answer cannot be read as the columns %s: %s" % (",".join(schema.names), e)
    if not ours["time"].is_sorted() and not (asked.length and is_sorted(ours, "symbol", "time")):
        return "the rows are not in time order"
    ours, theirs = (frame.sort(schema.names) for frame in (ours, pl.DataFrame(theirs)))
    if ours.equals(theirs):
        return ""
    both = min(len(ours), len(theirs))
    unequal = ours[:both].to_struct().ne_missing(theirs[:both].to_struct())
    row = unequal.arg_max() if unequal.any() else both
    return "the answer has %d rows, and DuckDB's %d. In sorted row %d, it has %s; DuckDB has %s" % (
        len(ours), len(theirs), row, *(frame[row:row + 1].cast(pl.String).to_dicts() for frame in (ours, theirs)))
