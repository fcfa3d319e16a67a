"""test_export_readers.py - pyarrow, Polars and DuckDB read the model's values from answers as Parquet and Arrow, and
refuse an answer that was cut.
"""
import functools
import os
import pickle
import subprocess

import pytest

import programs
import schema_exports
from export_model import ARROW_NAMES, NAMES, compare, store
from sluice_node import SEED, WORK, Node, expect, expect_equal

READERS = [("pyarrow", "parquet"), ("polars", "parquet"), ("duckdb", "parquet"), ("pyarrow", "arrow"),
           ("polars", "arrow")]
EVENTS = 2000
SCRIPT = os.path.join(os.path.dirname(__file__), "export_readers.py")


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node, events
    with Node("export") as node:
        events = store(node, SEED, EVENTS)
        yield


def read(reader, form, *options, code=0, of=None):
    path = os.path.join(WORK, "answer." + form)
    with open(path, "wb") as f:
        f.write((of or node).cli("query", "--order", "log", "--format", form, *options, code=code).stdout)
    return subprocess.run([programs.python(), SCRIPT, reader, path], capture_output=True, timeout=300, check=False)


def rows(*arguments, of=None):
    done = read(*arguments, of=of)
    expect(done.returncode == 0, done.stderr.decode()[-2000:])
    return pickle.loads(done.stdout)


@pytest.mark.parametrize("reader, form", READERS)
def test_values(reader, form):
    """each value is the model's, also with 18 decimals, and an answer may have no rows"""
    is_arrow = form == "arrow"
    compare(rows(reader, form, "--decimals", "9"), events, ARROW_NAMES if is_arrow else NAMES, is_arrow, reader)
    exact = rows(reader, form, "--columns", "size,asks", "--decimals", "18")
    compare(exact, events, ["size", "asks"], is_arrow, reader, 18)
    expect_equal(rows(reader, form, "--source", "nobody"), [], "no rows")


@pytest.mark.parametrize("reader, form", READERS)
def test_cut(reader, form):
    """an answer that ends early cannot be read"""
    done = read(reader, form, "--decimals", "9", "--scan-max", str(EVENTS // 2), code=1)
    expect(done.returncode == 1 and b"in by_" + reader.encode() in done.stderr, done.stderr.decode()[-2000:])


@pytest.mark.parametrize("reader, form", READERS)
def test_schemas(reader: str, form: str) -> None:
    """random messages of random schemas have the values that Google's library reads"""
    with Node("schemas-%s-%s" % (reader, form)) as own:
        sent = schema_exports.store(own, SEED, 12, EVENTS)
        answer = functools.partial(rows, reader, form, of=own)
        schema_exports.check_whole(answer, sent, form == "arrow")
        schema_exports.check_chosen(answer, sent, form == "arrow", SEED)
