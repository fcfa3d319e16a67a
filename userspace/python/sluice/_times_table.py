"""Writes the symbols and times of a user's table as the CSV that a node joins with quotes."""
from typing import Any

import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.csv

from ._errors import DataError

ROWS_MAX = 500_000  # userspace/services/query/market/times_table.h
YEAR_1980_NS = 315_532_800 * 10 ** 9  # the node knows the unit of a number only from then on


def columns_of(data: Any, names: tuple[str, str]) -> Any:
    """The other columns are not converted, since they may have anything."""
    if hasattr(type(data), "iloc"):
        data = data.reset_index(drop=set(names) <= set(data.columns))
        table = pa.table({name: pa.array(data[name], from_pandas=True) for name in names if name in data.columns})
    elif hasattr(type(data), "collect_schema"):  # Polars
        table = data.lazy().select([name for name in names if name in data.collect_schema()]).collect().to_arrow()
    else:
        table = pa.Table.from_pylist(data) if isinstance(data, list) else pa.table(data)
    for name in names:
        if name not in table.schema.names:
            raise DataError(f'the table has no column {name!r}: name its columns with on=("SYMBOL", "TIME")')
    return table.select(names)


def as_csv(data: Any, on: tuple[str, str], has_zone: bool) -> bytes:
    table = columns_of(data, on)
    if len(table) > ROWS_MAX:
        raise DataError(f"the table has {len(table):,} rows, and may have {ROWS_MAX:,}: divide it, or send it as a "
                        "type of your own")
    for name, column in zip(on, table.columns):
        if column.null_count > 0:
            raise DataError(f"row {pc.index(column.is_null(), True)} has no {name}")
    symbols, times = table.columns
    if pa.types.is_timestamp(times.type) and times.type.tz:
        times = times.cast(pa.timestamp("ns", "UTC"))
        if len(times) > 0 and pc.min(times).value >= YEAR_1980_NS:
            times = times.cast(pa.int64())  # far quicker to write and to read
    elif pa.types.is_temporal(times.type) and not has_zone:
        raise DataError(f"{on[1]} has no time zone: give time_zone=")
    elif pa.types.is_floating(times.type):
        raise DataError(f"{on[1]} has floats, which cannot hold a time exactly")
    text = pa.BufferOutputStream()
    pyarrow.csv.write_csv(pa.table({"symbol": symbols.cast(pa.string()), "time": times}), text)
    return bytes(text.getvalue().to_pybytes())
