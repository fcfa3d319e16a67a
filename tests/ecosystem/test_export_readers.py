"""test_export_readers.py - pyarrow, Polars and DuckDB read the model's values from answers as Parquet and Arrow, and
refuse an answer that was cut.
"""
import os
import pickle
import subprocess

import pytest

import programs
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


def read(reader, form, *options, code=0):
    path = os.path.join(WORK, "answer." + form)
    with open(path, "wb") as f:
        f.write(node.cli("query", "--order", "log", "--format", form, *options, code=code).stdout)
    return subprocess.run([programs.python(), SCRIPT, reader, path], capture_output=True, timeout=300, check=False)


def rows(*arguments):
    done = read(*arguments)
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
