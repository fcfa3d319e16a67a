"""questions_compare.py - compares an answer of Sluice with DuckDB's, for questions.py.

Both must have the same columns and the same rows, with exact decimals and nanoseconds. Sluice's rows must be in time
order, but rows of the same time may come in any order. Bars may instead be sorted by symbol, and then by time.
"""
from typing import Any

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


def is_sorted(table: Any, *names: str) -> bool:
    keys = table.select(names)
    return bool(keys.equals(keys.sort_by([(name, "ascending") for name in names])))


def first_unequal_row(ours: Any, theirs: Any) -> int:
    low, high = 0, min(len(ours), len(theirs))
    while low < high:
        middle = (low + high) // 2
        if ours[low:middle + 1].equals(theirs[low:middle + 1]):
            low = middle + 1
        else:
            high = middle
    return low


def row_text(table: Any, row: int) -> str:
    if row == len(table):
        return "no more rows"
    return ", ".join("%s %s" % (name, table[name][row].cast(pa.string())) for name in table.column_names)


def difference(asked: Question, answer: Any, theirs: Any) -> str:
    """Describes the first difference between the bytes of Sluice's answer and DuckDB's table. Empty: there is none."""
    schema = pa.schema((name, TYPES.get(name, DECIMAL)) for name in theirs.column_names)
    theirs = theirs.cast(schema)
    if asked.format == "parquet":  # its column `time` has microseconds
        theirs = theirs.set_column(0, "time", pc.floor_temporal(theirs["time"], unit="microsecond"))
    try:
        ours = read(answer, asked.format, schema).cast(schema)  # this fails on other names, or if a digit is lost
    except (ValueError, OSError) as e:
        return "the answer cannot be read as the columns %s: %s" % (",".join(schema.names), e)
    if not is_sorted(ours, "time") and not (asked.is_bars and is_sorted(ours, "symbol", "time")):
        return "the rows are not in time order"
    ours, theirs = (table.sort_by([(name, "ascending") for name in schema.names]) for table in (ours, theirs))
    if ours.equals(theirs):
        return ""
    row = first_unequal_row(ours, theirs)
    return "Sluice has %d rows, and DuckDB %d. In sorted row %d, Sluice has %s; DuckDB has %s" % (
        len(ours), len(theirs), row, row_text(ours, row), row_text(theirs, row))
