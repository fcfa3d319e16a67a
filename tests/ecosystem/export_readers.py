"""export_readers.py READER FILE - prints the rows of a Parquet file or an Arrow stream as a pickle, in the forms of
tests/e2e/rigs/parquet_reader.py. test_export_readers.py runs it with the interpreter that has these libraries.
"""
import pickle
import sys
from typing import Any

import duckdb
import polars
import pyarrow
import pyarrow.parquet


def without_times(kind: pyarrow.DataType) -> pyarrow.DataType:
    """The type with a number in the place of each time."""
    def field(f: pyarrow.Field) -> pyarrow.Field:
        return f.with_type(without_times(f.type))

    if pyarrow.types.is_struct(kind):
        return pyarrow.struct(map(field, kind))
    if pyarrow.types.is_map(kind):
        return pyarrow.map_(kind.key_field, field(kind.item_field))
    if pyarrow.types.is_list(kind) or pyarrow.types.is_large_list(kind):
        return pyarrow.list_(field(kind.value_field))
    return pyarrow.int64() if pyarrow.types.is_timestamp(kind) else kind


def rows_of(table: pyarrow.Table) -> list[dict[str, Any]]:
    return table.cast(pyarrow.schema([f.with_type(without_times(f.type)) for f in table.schema])).to_pylist()


def by_pyarrow(path):
    if path.endswith(".parquet"):
        table = pyarrow.parquet.read_table(path, page_checksum_verification=True)
    else:
        table = pyarrow.ipc.open_stream(path).read_all()
    table.validate(full=True)
    return rows_of(table)


def by_polars(path):
    frame = polars.read_parquet(path) if path.endswith(".parquet") else polars.read_ipc_stream(path)
    return rows_of(frame.to_arrow())


def by_duckdb(path):
    return rows_of(duckdb.connect(config={"autoinstall_known_extensions": False}).read_parquet(path).to_arrow_table())


def with_pairs(value: Any) -> Any:
    """Polars has a map as a list of structs."""
    if isinstance(value, dict):
        inner = {name: with_pairs(field) for name, field in value.items()}
        return tuple(inner.values()) if list(inner) == ["key", "value"] else inner
    return [with_pairs(entry) for entry in value] if isinstance(value, list) else value


if __name__ == "__main__":
    read = {"pyarrow": by_pyarrow, "polars": by_polars, "duckdb": by_duckdb}[sys.argv[1]]
    pickle.dump([with_pairs(row) for row in read(sys.argv[2])], sys.stdout.buffer, protocol=4)
