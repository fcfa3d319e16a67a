"""test_parquet_loads.py - `sluice send` reads Parquet, and a file that both it and Python load is stored once."""
import os
import pathlib
import re
import subprocess
from typing import Iterator

import pytest

import programs
from sluice_node import BIN, ROOT, WAIT_S, Node

WRITE = """
from datetime import datetime
import decimal, os, pyarrow as pa, pyarrow.parquet
times = pa.array([datetime(2024, 7, 5, hour + 4 * bool(zone), 31) for hour in (10, 12, 15)], pa.timestamp("us"))
pyarrow.parquet.write_table(pa.table({
    "time": times.cast(pa.timestamp("us", zone)), "symbol": pa.array(3 * ["ACME"]).dictionary_encode(),
    "price": [510.5, 512.5, 515.5], "size": pa.array(3 * [decimal.Decimal(5)], pa.decimal128(38, 18)), **more
}, metadata={"desk": os.getcwd()}), "day.parquet")
"""
TRUTH = [f"2024-07-05T{hour + 4}:31 ACME {500.5 + hour} 5" for hour in (10, 12, 15)]


class Desk:
    """A directory with a Parquet file, and both tools."""

    def __init__(self, node: Node, python: str, folder: pathlib.Path) -> None:
        self.node, self.python, self.folder = node, python, folder
        self.source, self.address = folder.name, f"127.0.0.1:{node.port}"
        self.keeps_both = True  # all desks have the same trades

    def run(self, *words: str, code: int = 0) -> str:
        env = {**os.environ, "PYTHONPATH": os.path.join(ROOT, "userspace/python"), "SLUICE_PYTHON": self.python,
               "SLUICE_SOCKET": self.node.socket, "PATH": os.path.abspath(BIN) + ":" + os.environ["PATH"]}
        done = subprocess.run(words, cwd=self.folder, env=env, text=True, capture_output=True, timeout=WAIT_S)
        assert done.returncode == code, done
        return done.stdout + done.stderr

    def write(self, zone: str | None = None, **more: object) -> None:
        self.run(self.python, "-c", f"zone, more = {zone!r}, {more!r}" + WRITE)

    def command(self, *words: str, code: int = 0) -> str:
        return self.run("sluice", "send", "day.parquet", "--source", self.source, "--address", self.address, *words,
                        *["--keep-both"] * self.keeps_both, code=code)

    def package(self, arguments: str, is_async: bool = False, code: int = 0) -> str:
        call = (f"client.send{'_async' * is_async}({arguments}, source={self.source!r}, history=True, "
                f"keep_both={self.keeps_both})")
        return self.run(self.python, "-Bc", "import asyncio, sluice, pyarrow.parquet as pq\n"
                        f"with sluice.Client({self.address!r}) as client:\n"
                        f"    print({'asyncio.run' * is_async}({call}))", code=code)

    def follow(self, said: str, command: str) -> None:
        [found] = re.findall(rf"^  (sluice {command} .*)", said, re.M)
        self.run("bash", "-c", found.replace("withdraw add", "withdraw add --yes --while-running"))

    def stored(self) -> list[str]:
        rows = self.run("sluice", "query", "--source", self.source, "--barrier", "--format", "csv", "--columns",
                        "timestamp,symbol,price,size").splitlines()
        return [row[:16] + " " + " ".join(row.split(",")[1:]) for row in rows if row[0].isdigit()]


@pytest.fixture(scope="module", name="node")
def shared() -> Iterator[Node]:
    with Node("parquet") as node:
        yield node


@pytest.fixture(name="desk", params=["python", "oldest_python"])
def new_desk(node: Node, tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest) -> Desk:
    return Desk(node, getattr(programs, request.param)(), tmp_path_factory.mktemp("desk"))


def test_the_command_reads_parquet_and_python_cannot_double_it(desk: Desk) -> None:
    desk.write("Asia/Tokyo")
    (desk.folder / "pyarrow.py").write_text("raise SystemExit('a file beside the data was executed')")
    assert "accepted    3" in desk.command() and "duplicates  3" in desk.command()
    (desk.folder / "pyarrow.py").unlink()
    assert "# Parquet: " in desk.command("--dry-run")
    for data in '"day.parquet"', 'pq.read_table("day.parquet")':
        assert "another reading" in desk.package(data, code=1)
    assert desk.stored() == TRUTH


@pytest.mark.parametrize("is_async", [False, True])
def test_python_records_a_file_and_either_tool_replaces_it(desk: Desk, is_async: bool) -> None:
    desk.write()
    for result in "accepted=3", "duplicates=3":
        assert result in desk.package('"day.parquet", time_zone="UTC"', is_async)
    said = desk.package('"day.parquet", time_zone="Asia/Tokyo"', is_async, code=1)
    assert "was loaded before" in said
    desk.follow(said, "withdraw")
    assert "accepted=3" in desk.package('"day.parquet", time_zone="Asia/Tokyo", generation=2', is_async)
    desk.follow(desk.command("--time-zone", "America/New_York", code=4), "send")
    assert desk.stored() == TRUTH


def test_another_source_takes_a_copy_but_no_other_reading(desk: Desk) -> None:
    desk.write()
    first = desk.source
    desk.package('"day.parquet", time_zone="UTC"')
    desk.source = first + "-right"
    desk.keeps_both = False
    assert "was loaded before" in desk.command("--time-zone", "America/New_York", code=4)
    right = '"day.parquet", time_zone="America/New_York", generation=2'
    desk.follow(desk.package(right, code=1), "withdraw")
    desk.keeps_both = True
    desk.package(right)
    desk.source, desk.keeps_both = first + "-copy", False
    said = desk.package(right, code=1)
    assert f"also in the source '{first}-right'" in said and "--fill" in said and desk.stored() == []
    desk.source = first
    assert desk.stored() == []


def test_a_file_that_cannot_be_read_says_why(desk: Desk) -> None:
    desk.write("UTC", levels=3 * [[1]])
    assert "'levels' has lists" in desk.command(code=4)
    desk.python = "/absent"
    assert "needs Sluice's Python package" in desk.command(code=4)
