"""export_readers.py READER FILE - prints the rows of a Parquet file or an Arrow stream as a pickle, in the forms of
tests/e2e/rigs/parquet_reader.py. test_export_readers.py runs it with the interpreter that has these libraries.
"""
import pickle
import sys

import duckdb
import polars
import pyarrow
import pyarrow.parquet


def by_pyarrow(path):
    if path.endswith(".parquet"):
        table = pyarrow.parquet.read_table(path, page_checksum_verification=True)
    else:
        table = pyarrow.ipc.open_stream(path).read_all()
    table.validate(full=True)
    return table.cast(pyarrow.schema([f.with_type(pyarrow.int64()) if pyarrow.types.is_timestamp(f.type) else f
                                      for f in table.schema])).to_pylist()


def by_polars(path):
    frame = polars.read_parquet(path) if path.endswith(".parquet") else polars.read_ipc_stream(path)
    return frame.with_columns(polars.selectors.datetime(time_zone="UTC").cast(polars.Int64)).to_dicts()


def by_duckdb(path):
    table = duckdb.connect(config={"autoinstall_known_extensions": False}).read_parquet(path)
    names = ['epoch_us("%s")' % name if kind == "TIMESTAMP WITH TIME ZONE" else '"%s"' % name
             for name, kind in zip(table.columns, table.types)]
    return [dict(zip(table.columns, row)) for row in table.select(", ".join(names)).fetchall()]


def with_pairs(row):
    """Each library has its own form of a map."""
    pairs = row.get("attributes")
    if isinstance(pairs, dict):
        return {**row, "attributes": list(pairs.items())}
    if pairs and isinstance(pairs[0], dict):
        return {**row, "attributes": [(p["key"], p["value"]) for p in pairs]}
    return row


read = {"pyarrow": by_pyarrow, "polars": by_polars, "duckdb": by_duckdb}[sys.argv[1]]
pickle.dump([with_pairs(row) for row in read(sys.argv[2])], sys.stdout.buffer, protocol=4)
