"""test_threads.py - `sluice send` stores and says the same on one core, where it parses alone, as on all cores.

Each file is several pieces long. tests/unit/import/test_csv_pieces.c puts borders into every kind of row.
"""
import gzip
import itertools
import json
import os
import subprocess
from pathlib import Path
from typing import Any, Iterator

import pytest

from sluice_node import BIN, WAIT_S, Node

ROWS = 24_000
HEADER = "Time,Symbol,Price,Size,Note\n"
SOURCES = (f"s{i}" for i in itertools.count())


@pytest.fixture(scope="module", name="nodes")
def two_nodes() -> Iterator[tuple[Node, Node]]:
    with Node("alone") as alone, Node("together") as together:
        yield alone, together


@pytest.fixture(autouse=True)
def own_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def rows() -> list[str]:
    """Each row comes three times, every hundredth one is late and equals an earlier one, and some have two lines."""
    numbers = (i // 3 if i % 100 else i // 9 for i in range(ROWS))
    return ["2024-03-05T14:30:%02d.%03dZ,S%d,%d.25,%d,%s\n" % (n // 1000, n % 1000, n % 7, 100 + n % 13, 1 + n % 50,
                                                               "a plain note" if n % 5 else '"two\nlines"')
            for n in numbers]


def send(node: Node, cores: set[int], source: str, *words: str, piped: bytes | None = None) -> dict[str, Any]:
    """Returns all that the run has said and stored, but for times and the places in the log."""
    for name in "receipts", "rejects":
        Path(name).unlink(missing_ok=True)
    ran = subprocess.run(["taskset", "-c", ",".join(map(str, cores)), f"{BIN}/sluice", "send", *words, "--source",
                          source, "--keep-both", "--receipts-file", "receipts", "--json-summary", "--address",
                          f"127.0.0.1:{node.port}"], input=piped, capture_output=True, timeout=WAIT_S,
                         env={**os.environ, "XDG_STATE_HOME": node.home}, check=False)
    summary = json.loads(ran.stdout)
    return {"code": ran.returncode, "said": ran.stderr.decode(), "accepted": summary["accepted"],
            "duplicates": summary["duplicates"],
            "ids": [line.split()[0] for line in Path("receipts").read_text(encoding="ascii").splitlines()],
            "rejects": "--rejects" in words and Path("rejects").read_text(encoding="utf-8"),
            "stored": node.cli("query", "--source", source, "--format", "csv", "--columns",
                               "id,timestamp,symbol,price,size,attributes").stdout}


def both(nodes: tuple[Node, Node], data: bytes, *options: str, source: str = "") -> dict[str, Any]:
    source, cores = source or next(SOURCES), os.sched_getaffinity(0)
    Path("input").write_bytes(data)
    alone = send(nodes[0], {min(cores)}, source, "input", *options)
    together = send(nodes[1], cores, source, "input", *options)
    assert [name for name in alone if alone[name] != together[name]] == []
    return together


def test_encodings_compression_and_a_pipe_give_the_same_events(nodes: tuple[Node, Node]) -> None:
    text = HEADER + "".join(rows())
    plain = both(nodes, text.encode())
    assert (plain["code"], plain["accepted"], len(set(plain["ids"]))) == (0, ROWS, ROWS), plain["said"]
    others = [both(nodes, data) for data in (text.replace("\n", "\r\n").encode("utf-8-sig"), text.encode("utf-16"),
                                             gzip.compress(text.encode()))]
    others.append(send(nodes[1], os.sched_getaffinity(0), next(SOURCES), "-", piped=text.encode()))
    assert [(other["ids"], other["stored"]) == (plain["ids"], plain["stored"]) for other in others] == [True] * 4


def test_a_bad_row_in_a_late_piece_has_its_line_number(nodes: tuple[Node, Node]) -> None:
    before = HEADER + "".join(rows()[:-500])
    data = (before + "2024-03-05T14:30:07.900Z,S1,cheap,5,\n" + "".join(rows()[-500:])).encode()
    refused, line = both(nodes, data), before.count("\n") + 1
    assert (refused["code"], refused["ids"]) == (4, []) and f"line {line}, column 3" in refused["said"]
    skipped = both(nodes, data, "--rejects", "rejects")
    assert (skipped["accepted"], json.loads(skipped["rejects"])["line"]) == (ROWS, line)


def test_a_truncated_file_fails_only_where_it_ends(nodes: tuple[Node, Node]) -> None:
    data = gzip.compress((HEADER + "".join(rows())).encode())[:-3000]
    assert "is truncated" in both(nodes, data)["said"]
    assert ROWS // 2 < both(nodes, data, "--skip-bad")["accepted"] < ROWS
    first = both(nodes, data, "--count", str(ROWS // 2))
    assert (first["code"], first["accepted"]) == (0, ROWS // 2)


def test_a_load_continues_from_a_line(nodes: tuple[Node, Node]) -> None:
    data, source = (HEADER + "".join(rows())).encode(), next(SOURCES)
    line = (HEADER + "".join(rows()[:15_001])).count("\n") + 1
    first = both(nodes, data, "--count", "15001", source=source)
    rest = both(nodes, data, "--from-line", str(line), source=source)
    assert first["ids"] + rest["ids"] == both(nodes, data)["ids"]


def test_own_ids_and_sources_are_checked_in_a_late_piece(nodes: tuple[Node, Node]) -> None:
    def table(source: str, last: str = "") -> bytes:
        return ("type,source,id,timestamp,symbol,price,size\n" +
                "".join(f"trade,{source},t{i},{1709649000 * 10**9 + i},A,{100 + i % 13},5\n" for i in range(ROWS)) +
                last).encode()

    repeated = both(nodes, table("own", f"trade,own,t15001,{1709649001 * 10**9},A,100,5\n"), source="own")
    assert f"line {ROWS + 2}: has the id of an earlier row" in repeated["said"]
    foreign = both(nodes, table("own", f"trade,other,last,{1709649001 * 10**9},A,100,5\n"), source="own")
    assert f'line {ROWS + 2}: the source "other" contradicts' in foreign["said"]
    assert both(nodes, table("own"), source="own")["ids"] == [f"t{i}" for i in range(ROWS)]
