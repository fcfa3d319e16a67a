"""questions_analyst.py - the part of questions.py that needs an analyst's libraries: it asks, times and compares.

It is a process of its own, because the Python that has these libraries lacks protobuf, which the rig of a node needs.
Its argument is the directory of one set of events. Each line of stdin is JSON with the name and the arguments of one of
CALLS, and gets a line with the result.
"""
import functools
import hashlib
import http.client
import json
import mmap
import os
import pathlib
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from typing import IO, Any
from urllib.parse import urlencode

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "../../userspace/python"))
import polars
import pyarrow as pa
import pyarrow.parquet

import questions_polars
import questions_ticks
import sluice
import sluice._tables  # the first query would import it, and be timed with that
from questions_compare import difference, read
from questions_list import Question, Subjects, question

HOME = sys.argv[1]
# Responses are read into this. The kernel provides its pages once, when they are first used.
RECEIVED = memoryview(mmap.mmap(-1, 1 << 32, mmap.MAP_PRIVATE))
agreed: set[tuple[Question, bytes]] = set()  # with the digests of answers that need no second comparison
Answer = Any  # a buffer, in the question's format


class Refused(Exception):
    """Sluice says that it does not answer such a question."""


def file_in_memory() -> IO[bytes]:
    return tempfile.NamedTemporaryFile(dir="/dev/shm", buffering=0)  # conda-forge's Python lacks memfd_create()


@functools.cache
def duckdb_process() -> subprocess.Popen[str]:
    """It ends with this process's end of the pipe."""
    return subprocess.Popen(["node", "--expose-gc", os.path.join(HERE, "questions_duckdb.js"),
                             os.path.join(HOME, "ticks.duckdb")],
                            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)


def duckdb(sql: str) -> tuple[float, str]:
    """Returns the seconds, and the first value."""
    process = duckdb_process()
    assert process.stdin and process.stdout
    print(json.dumps(sql), file=process.stdin, flush=True)
    seconds, value = json.loads(process.stdout.readline() or sys.exit("DuckDB has failed at: " + sql))
    return seconds, value


def duckdb_export(sql: str, form: str, out: IO[bytes]) -> float:
    return duckdb(f"copy ({sql}) to '{out.name}' (format {form}, use_tmp_file false)")[0]


@functools.cache
def expected(sql: str) -> Any:
    """Parquet has no integers of 128 bits, so DuckDB would write a sum as a float."""
    with file_in_memory() as out:
        exact = sql.replace("sum(size)", "sum(size)::decimal(38, 9)")
        duckdb_export(exact, "parquet, compression uncompressed", out)
        return pyarrow.parquet.read_table(out.name)


def by_command(asked: Question, node: dict[str, str]) -> tuple[float, Answer]:
    with file_in_memory() as out:
        begun = time.monotonic()
        done = subprocess.run([node["command"], *asked.words(HOME), "--socket", node["socket"]],
                              stdin=subprocess.DEVNULL, stdout=out, stderr=subprocess.PIPE, text=True, check=False)
        seconds = time.monotonic() - begun
        if done.returncode != 0:
            raise (Refused if done.returncode in (2, 4) else OSError)("exit %d: %s" % (done.returncode, done.stderr))
        return seconds, mmap.mmap(out.fileno(), 0) if out.tell() else b""


http_connection = functools.cache(http.client.HTTPConnection)
python_client = functools.cache(sluice.Client)


def by_http(asked: Question, node: dict[str, str]) -> tuple[float, Answer]:
    parameters = {**asked.parameters, "format": "ndjson" if asked.format == "json" else asked.format}
    target = ("/bars?" if asked.length else "/events?") + urlencode(parameters, safe=",")
    body = pathlib.Path(asked.times_file(HOME)).read_bytes() if asked.executions else None
    connection = http_connection(node["http"])
    begun = time.monotonic()
    try:
        connection.request("POST" if body else "GET", target + "&times-file=body" * bool(body), body)
        response = connection.getresponse()
        if response.status != 200:
            reason = "%d: %s" % (response.status, response.read().decode())
            raise (Refused if response.status < 500 else OSError)(reason)
        size = response.readinto(RECEIVED)
    except BaseException:
        connection.close()
        raise
    return time.monotonic() - begun, RECEIVED[:size]


def by_python(asked: Question, node: dict[str, str]) -> tuple[float, Answer]:
    """The time ends when the client has its table."""
    options: dict[str, Any] = {name.replace("-", "_"): True if value == "true" else value
                               for name, value in asked.parameters.items() if name not in ("symbol", "symbols")}
    client = python_client("http://" + node["http"])
    ask: Any = client.bars if asked.length else client.markouts if asked.executions else client.query
    left: Any = asked.symbols or None
    if asked.executions:
        frame = polars.read_parquet(os.path.join(HOME, asked.executions + ".parquet"))
        left = frame.with_columns(polars.col("time").dt.replace_time_zone("UTC"))
    begun = time.monotonic()
    try:
        table = ask(left, **options).to_arrow()
    except sluice.RequestError as e:
        raise Refused(e) from e
    seconds = time.monotonic() - begun
    out = pa.BufferOutputStream()
    with pa.ipc.new_stream(out, table.schema) as writer:
        writer.write_table(table)
    return seconds, out.getvalue()


INTERFACES: dict[str, Callable[..., tuple[float, Answer]]] = {"command": by_command, "http": by_http,
                                                              "python": by_python}


def compare(asked: Question, answer: Answer) -> str:
    key = asked, hashlib.sha256(answer).digest()
    if key in agreed:
        return ""
    found = difference(asked, lambda schema: read(pa.py_buffer(answer), asked.format, schema), expected(asked.sql))
    if not found:
        agreed.add(key)
    return found


def time_sluice(name: str, subjects: Subjects, runs: int, interface: str, node: dict[str, str]) -> dict[str, Any]:
    """The seconds of each run, or else the `outcome` (refused, failed or wrong) and its `reason`."""
    ask = INTERFACES[interface]
    times = []
    for run in range(runs):
        asked = question(name, subjects, run)
        try:
            seconds, answer = ask(asked, node)
        except (Refused, OSError, http.client.HTTPException, sluice.Error) as e:
            return {"outcome": "refused" if isinstance(e, Refused) else "failed", "reason": " ".join(str(e).split())}
        if found := compare(asked, answer):
            return {"outcome": "wrong", "reason": found}
        times.append(seconds)
    return {"outcome": "right", "seconds": times}


def time_duckdb(asked: Question) -> float:
    if asked.format == "arrow":
        return duckdb(asked.sql)[0]
    with file_in_memory() as out:
        return duckdb_export(asked.sql, asked.format, out)


def time_polars(asked: Question) -> float:
    begun = time.monotonic()
    frame = questions_polars.answer(HOME, asked)
    seconds = time.monotonic() - begun
    if (asked, b"polars") not in agreed:
        if found := difference(asked, lambda _: frame.to_arrow(), expected(asked.sql)):
            sys.exit("Polars answers another question: " + found)
        agreed.add((asked, b"polars"))
    return seconds


def time_peer(peer: str, name: str, subjects: Subjects, runs: int) -> float:
    timed = {"duckdb": time_duckdb, "polars": time_polars}[peer]
    return min(timed(question(name, subjects, run)) for run in range(runs))


def make(events: int, symbols: int, ticks: str | None, order: str) -> Subjects:
    subjects = questions_ticks.make(HOME, events, symbols, ticks, order)
    for table in "trades", "quotes", "last_quotes", "executions", "few_executions":
        path = os.path.join(HOME, table + ".parquet").replace("'", "''")
        duckdb(f"create or replace table {table} as from '{path}'")
    duckdb("checkpoint")
    return subjects


def version(peer: str) -> str:
    return duckdb("select version()")[1].lstrip("v") if peer == "duckdb" else str(polars.__version__)


CALLS: dict[str, Callable[..., object]] = {"make": make, "time_sluice": time_sluice, "time_peer": time_peer,
                                           "version": version}

for line in sys.stdin:
    call, *arguments = json.loads(line)
    print(json.dumps(CALLS[call](*arguments)), flush=True)
