"""Writes the Parquet file on standard input as CSV, for `sluice send` (cli/load/converted.h)."""
import re
import sys
from collections.abc import Iterator
from typing import IO, Any

import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.csv
import pyarrow.parquet

BATCH_ROWS = 65536


def texts(column: Any, name: str, is_export: bool) -> Any:
    """Gives times in UTC if they have a zone, decimals without their padding, and NaN as an empty cell."""
    if pa.types.is_dictionary(column.type):
        column = column.dictionary_decode()
    if pa.types.is_nested(column.type):
        if is_export and pa.types.is_struct(column.type) and column.null_count < len(column):
            raise ValueError(f"the column {name!r} has decoded messages, which cannot be sent: export the events with "
                             "`sluice query --json` and send that, or use `sluice replay`")
        if any(column.to_pylist()):
            raise ValueError(f"the column {name!r} has lists or maps, which only Python's client.send(FILE) takes")
        return pa.nulls(len(column), pa.string())
    if pa.types.is_timestamp(column.type) and column.type.tz:
        return pc.binary_join_element_wise(column.cast(pa.timestamp(column.type.unit)).cast(pa.string()), "Z", "")
    if pa.types.is_decimal(column.type):
        return pa.array([None if n is None else re.sub(r"(\.\d*[1-9])0+$|\.0+$", r"\1", f"{n:f}")
                         for n in column.to_pylist()], pa.string())
    if pa.types.is_floating(column.type):
        return pc.if_else(pc.is_nan(column), None, column)
    if pa.types.is_duration(column.type):  # its bare number would lose the unit
        return column.cast(pa.duration("ns")).cast(pa.int64())
    return column


def column_names(schema: Any) -> dict[str, str]:
    """pandas saves an index without a name, too. That is the time, or else only the number of a row."""
    return {field.name: "timestamp" if field.name.startswith("__index_level_") else field.name for field in schema
            if not field.name.startswith("__index_level_") or pa.types.is_temporal(field.type)}


def records(source: IO[bytes]) -> Iterator[dict[str, Any]]:
    """The rows for _records.py, which encodes some columns as a message. So lists, structs and bytes stay."""
    file = pyarrow.parquet.ParquetFile(source, buffer_size=1 << 20, pre_buffer=False)
    names = column_names(file.schema_arrow)
    for batch in file.iter_batches(BATCH_ROWS, columns=list(names), use_threads=False):
        columns = [column if pa.types.is_nested(column.type) or "binary" in str(column.type)
                   else texts(column, "", False).cast(pa.string()) for column in batch.columns]
        yield from pa.record_batch(columns, list(names.values())).to_pylist()


def main() -> None:
    try:
        file = pyarrow.parquet.ParquetFile(sys.stdin.buffer, buffer_size=1 << 20, pre_buffer=False)
        names = column_names(file.schema_arrow)
        for at, batch in enumerate(file.iter_batches(BATCH_ROWS, use_threads=False)):
            columns = [texts(batch.column(name), name, "ingestion_id" in names) for name in names]
            pyarrow.csv.write_csv(pa.record_batch(columns, list(names.values())), sys.stdout.buffer,
                                  pyarrow.csv.WriteOptions(include_header=at == 0))
        sys.stdout.buffer.flush()
    except (pa.ArrowException, OSError, ValueError, KeyError) as e:
        sys.exit(f"sluice send: {e}")
