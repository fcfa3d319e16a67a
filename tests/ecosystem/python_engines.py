"""python_engines.py - runs in the analysts' Python, and prints as JSON what one engine reads from the table.

usage: python_engines.py ENGINE <LINES

The lines are those of docs/read/engines.md. They leave `trades`, and the objects that the further questions go to.
"""
import json
import os
import sys
import tempfile
from typing import Any

from table_model import COLUMNS, FILTERS, condition, expression, measure, sql

ICEBERG_TIME = "'%Y-%m-%dT%H:%M:%S+00:00'"
page: dict[str, Any] = {}
folder = tempfile.TemporaryDirectory()


def scan(terms):
    return page["table"].scan(condition(terms, ICEBERG_TIME), COLUMNS)


def local_files():
    """Copies of the current snapshot's files, for engines that read Parquet by themselves."""
    for task in scan([]).plan_files():
        path = os.path.join(folder.name, os.path.basename(task.file.file_path))
        if not os.path.exists(path):
            with page["table"].io.new_input(task.file.file_path).open() as source, open(path, "wb") as copy:
                copy.write(source.read())
        yield path


def pyiceberg(terms):
    return measure(scan(terms).to_arrow().to_pylist())


def pyarrow(terms):
    from pyarrow import dataset
    return measure(dataset.dataset(list(local_files())).to_table(filter=expression(terms, dataset.field)).to_pylist())


def pandas(terms):
    frame = page["pd"].read_iceberg("sluice.events", "lake", row_filter=condition(terms, ICEBERG_TIME))
    return measure(frame.to_dict("records"))


def polars(terms):
    events = page["events"].filter(expression(terms, page["pl"].col)) if terms else page["events"]
    return measure(events.select(COLUMNS).collect().to_dicts())


def duckdb(terms):
    page["db"].execute("set autoinstall_known_extensions = false")
    return page["db"].execute("select %s from read_parquet(?) where %s" % (
        sql("list_sum([level.{field} for level in {side}])", "attributes['desk']"),
        condition(terms, "timestamptz " + ICEBERG_TIME)), [list(local_files())]).fetchone()


def metadata():
    """What pyiceberg plans, lists, and may not do."""
    from pyiceberg.exceptions import ForbiddenError
    table, refusal = page["table"], ""
    try:
        table.transaction().set_properties(owner="me").commit_transaction()
    except (ForbiddenError, NotImplementedError) as error:
        refusal = str(error)
    plans = {**FILTERS, "no such symbol": [("symbol", "=", "A")]}
    return {"partitions": {name: sorted({tuple(task.file.partition[i] for i in (0, 1))
                                         for task in scan(terms).plan_files()}) for name, terms in plans.items()},
            "operations": sorted({s.summary.operation.value for s in table.snapshots()}),
            "tables": table.catalog.list_tables("sluice"), "refusal": refusal,
            "exists": [table.catalog.table_exists("sluice." + name) for name in ("asia", "africa")]}


def main(engine):
    exec(sys.stdin.read(), page)
    if engine == "metadata":
        return metadata()
    return {"page": len(page["trades"]), **{name: globals()[engine](terms) for name, terms in FILTERS.items()}}


if __name__ == "__main__":
    print(json.dumps(main(sys.argv[1]), default=str))
