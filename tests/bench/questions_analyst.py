"""questions_analyst.py - the part of questions.py that needs DuckDB and pyarrow: it asks, times and compares.

It is a process of its own, because the Python that has these libraries lacks protobuf, which the rig of a node needs.
Each line of stdin is JSON with the name and the arguments of one of CALLS, and gets a line with the result.
"""
import functools
import hashlib
import http.client
import json
import mmap
import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from typing import IO, Any
from urllib.parse import urlencode

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../userspace/python"))
import duckdb
import pyarrow as pa

import sluice
import sluice._tables  # the first query would import it, and be timed with that
from questions_compare import difference
from questions_list import Question, Subjects, question
from questions_ticks import connect, make

database = functools.cache(connect)
agreed: set[tuple[str, str, bytes]] = set()  # the home, SQL and digest of answers that need no second comparison


class Refused(Exception):
    """Sluice says that it does not answer such a question."""


def file_in_memory() -> IO[bytes]:
    return tempfile.TemporaryFile(dir="/dev/shm", buffering=0)  # conda-forge builds Python without memfd_create()


def by_command(asked: Question, node: dict[str, str], out: IO[bytes]) -> float:
    begun = time.monotonic()
    done = subprocess.run([node["command"], *asked.words(), "--socket", node["socket"]], stdin=subprocess.DEVNULL,
                          stdout=out, stderr=subprocess.PIPE, text=True, check=False)
    seconds = time.monotonic() - begun
    if done.returncode != 0:
        raise (Refused if done.returncode in (2, 4) else OSError)("exit %d: %s" % (done.returncode, done.stderr))
    return seconds


def by_http(asked: Question, node: dict[str, str], out: IO[bytes]) -> float:
    parameters = {**asked.parameters, "format": "ndjson" if asked.format == "json" else asked.format}
    begun = time.monotonic()
    connection = http.client.HTTPConnection(node["http"])
    try:
        connection.request("GET", ("/bars?" if asked.is_bars else "/events?") + urlencode(parameters, safe=","))
        response = connection.getresponse()
        if response.status != 200:
            reason = "%d: %s" % (response.status, response.read().decode())
            raise (Refused if response.status < 500 else OSError)(reason)
        shutil.copyfileobj(response, out, 1 << 20)
        return time.monotonic() - begun
    finally:
        connection.close()


def by_python(asked: Question, node: dict[str, str], out: IO[bytes]) -> float:
    """The time ends when the client has its table."""
    options: dict[str, Any] = {name.replace("-", "_"): True if value == "true" else value
                               for name, value in asked.parameters.items()}
    if "symbols" in options:
        options["symbol"] = options.pop("symbols").split(",")
    if "where" in options:
        options["where"] = json.loads(options["where"])
    client = sluice.Client("http://" + node["http"])
    begun = time.monotonic()
    try:
        table = (client.bars(**options) if asked.is_bars else client.query(**options)).to_arrow()
    except sluice.RequestError as e:
        raise Refused(e) from e
    seconds = time.monotonic() - begun
    with pa.ipc.new_stream(out, table.schema) as writer:
        writer.write_table(table)
    return seconds


def compare(home: str, asked: Question, out: IO[bytes]) -> str:
    if os.fstat(out.fileno()).st_size == 0:
        return "the answer is empty"
    answer = pa.py_buffer(mmap.mmap(out.fileno(), 0))
    key = home, asked.sql, hashlib.sha256(answer).digest()
    if key in agreed:
        return ""
    found = difference(asked, answer, database(home).execute(asked.sql).to_arrow_table())
    if not found:
        agreed.add(key)
    return found


def time_sluice(home: str, name: str, subjects: Subjects, runs: int, interface: str,
                node: dict[str, str]) -> dict[str, Any]:
    """The seconds of each run, or else the `outcome` (refused, failed or wrong) and its `reason`."""
    ask = {"command": by_command, "http": by_http, "python": by_python}[interface]
    seconds = []
    for run in range(runs):
        asked = question(name, subjects, run)
        with file_in_memory() as out:
            try:
                seconds.append(ask(asked, node, out))
            except (Refused, OSError, http.client.HTTPException, sluice.Error) as e:
                return {"outcome": "refused" if isinstance(e, Refused) else "failed",
                        "reason": " ".join(str(e).split())}
            if found := compare(home, asked, out):
                return {"outcome": "wrong", "reason": found}
    return {"outcome": "right", "seconds": seconds}


def time_duckdb(home: str, name: str, subjects: Subjects, runs: int) -> list[float]:
    db, seconds = database(home), []
    for run in range(runs):
        asked = question(name, subjects, run)
        with file_in_memory() as out:
            sql = asked.sql if asked.format == "arrow" else (
                f"copy ({asked.sql}) to '/proc/self/fd/{out.fileno()}' (format {asked.format}, use_tmp_file false)")
            begun = time.monotonic()
            table = db.execute(sql).to_arrow_table()
            seconds.append(time.monotonic() - begun)
            del table  # only now, so that freeing it is not timed
    return seconds


CALLS: dict[str, Callable[..., object]] = {"make": make, "time_sluice": time_sluice, "time_duckdb": time_duckdb,
                                           "version": lambda home: duckdb.__version__}

for line in sys.stdin:
    call, *arguments = json.loads(line)
    print(json.dumps(CALLS[call](*arguments)), flush=True)
