"""schema_readers.py - runs in the analysts' Python, and pickles what each engine reads from a table with schemas.

usage: schema_readers.py CATALOG_URL [CONDITION...]

The result has, for each engine, the rows by their ids. For each engine and condition, it has the ids that match.
"""
import pickle
import sys
from typing import Any

import polars
from pyiceberg.catalog import load_catalog

from export_readers import rows_of, with_pairs


def by_id(rows: Any) -> dict[str, Any]:
    return {row["id"]: with_pairs(row) for row in rows_of(rows)}


table = load_catalog("lake", uri=sys.argv[1]).load_table("sluice.events")
result: dict[Any, Any] = {"pyiceberg": by_id(table.scan().to_arrow()),
                          "polars": by_id(polars.scan_iceberg(table).collect().to_arrow()),
                          "duckdb": by_id(table.scan().to_duckdb("events").sql("from events").to_arrow_table())}
# Polars' own reader fails if a filter names a field that a file lacks, or has under another name.
events = polars.scan_iceberg(table, reader_override="pyiceberg")
for condition in sys.argv[2:]:
    result["pyiceberg", condition] = sorted(table.scan(condition, ("id",)).to_arrow()["id"].to_pylist())
    result["polars", condition] = sorted(events.filter(polars.sql_expr(condition)).collect()["id"])
sys.stdout.buffer.write(pickle.dumps(result))
