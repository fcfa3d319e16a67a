"""test_coverage.py - the counts and states of `sluice coverage`, over HTTP, from a directory, and in Python."""
import collections
import csv
import io
import json
import os
import random
import shutil
import sys
import urllib.request
import zlib
from datetime import datetime, timedelta, timezone
from pathlib import Path
from typing import Any
from zoneinfo import ZoneInfo

import pytest

from archive_rig import EAGER, freed
from report_rig import commit, part, prune_all
from sluice_node import ROOT, WORK, Node, free_port, stored, trade, wait_until

sys.path.insert(0, os.path.join(ROOT, "userspace/python"))
import sluice  # noqa: E402

MONDAY = datetime(2024, 3, 4, tzinfo=timezone.utc)
WEEK = "--from", "2024-03-04", "--to", "2024-03-11"


def at(day: int, hour: float) -> str:
    return (MONDAY + timedelta(day, hours=hour)).isoformat()


def days(first: int, end: int) -> tuple[str, ...]:
    return "--from", at(first, 0), "--to", at(end, 0)


def ms(day: int, hour: float) -> int:
    return int(MONDAY.timestamp() + 86400 * day + 3600 * hour) * 1000


def trades(symbols: str, dates: Any, hours: Any = (15, 20)) -> list[dict[str, Any]]:
    return [{"type": "trade", "symbol": symbol, "timestamp": at(day, hour), "price": random.randrange(1, 10 ** 6),
             "size": 1} for day in dates for hour in hours for symbol in symbols.split()]


def load(node: Node, source: str, rows: list[dict[str, Any]], *more: str, name: str = "", code: int = 0) -> None:
    """With the name -, the rows come from a pipe, of which nobody knows whether it was whole."""
    path = Path(WORK, (name or os.urandom(4).hex()) + ".jsonl")
    path.write_text("".join(json.dumps({"id": "%x" % zlib.crc32(repr(row).encode())} | row) + "\n" for row in rows))
    node.cli("send", "--address", f"127.0.0.1:{node.port}", "--history", "--source", source, *more, "--json",
             "-" if name == "-" else str(path), text=path.read_bytes(), code=code)


def rows(node: Node, *words: str, code: int = 0) -> list[dict[str, Any]]:
    return [json.loads(line) for line in node.cli("coverage", "--json", *words, code=code).stdout.splitlines()]


def states(node: Node, source: str, *words: str, code: int = 0) -> list[str]:
    return [row["reason"] or row["state"] for row in rows(node, "--source", source, *words, code=code)]


def started(name: str, **settings: Any) -> Node:
    node = Node(name, http__listen=f"127.0.0.1:{free_port()}", **settings)
    node.start()
    node.set("time.zone", "UTC")
    return node


@pytest.fixture(scope="module")
def node() -> Node:
    return started("shared")


@pytest.mark.parametrize("zone", ["UTC", "America/New_York", "Asia/Kathmandu"])
def test_counts(node: Node, zone: str) -> None:
    """they are those of the events that a query gives, also with cancels, a withdrawal and a cut minute"""
    draw, source = random.Random(zone), "counts-" + zone[-3:]
    sent = [{"type": "trade", "symbol": draw.choice("ABC"), "timestamp": at(5, draw.randrange(72 * 3600) / 3600),
             "size": 1, "price": n + 1, "tradeId": str(n)} for n in range(900)]
    load(node, source, sorted(sent[:800], key=lambda row: row["timestamp"]))
    load(node, source, [{"type": "trade", "symbol": row["symbol"], "timestamp": at(8, 1), "cancels": row["tradeId"]}
                        for row in sent[:50]])
    first = node.status().applied_index
    load(node, source, sent[800:], name="-")
    node.cli("withdraw", "add", source, f"1-{first + 1}", f"1-{node.status().applied_index}", "--symbol", "A", "--yes")
    words = "--source", source, "--time-zone", zone, "--from", at(5, 3.505), "--to", at(9, 0)

    def minutes(*more: str) -> dict[tuple[str, str], list[int]]:
        found = collections.defaultdict(list)
        for e in map(json.loads, node.cli("query", "--json", "--times", "ms", *words, *more).stdout.splitlines()):
            day = datetime.fromtimestamp(e["timestamp"] / 1000, ZoneInfo(zone)).date()
            found[e["symbol"], str(day)].append(e["timestamp"] // 60000 * 60000)
        return found
    model, as_sent, got = minutes(), minutes("--as-sent"), rows(node, "--times", "ms", *words, code=1)
    assert {(r["symbol"], r["day"]): (r["events"], r["first"], r["last"]) for r in got if r["events"]} == {
        key: (len(times), as_sent[key][0], as_sent[key][-1]) for key, times in model.items()}
    assert {row["symbol"] for row in got if row["state"] == "removed"} == {"A"}
    total, = rows(node, "--group-by", "none", *words, code=1)
    assert (total["events"], total["state"]) == (sum(map(len, model.values())), "removed")
    assert rows(node, "--times", "ms", *words, "--dir", node.data, code=1) == got


def test_loaded(node: Node) -> None:
    load(node, "files", trades("AAPL", range(5)))
    load(node, "files", trades("MSFT", range(5)), name="-")
    assert states(node, "files", "--symbol", "AAPL", *days(0, 5)) == ["loaded"] * 5
    assert states(node, "files", "--symbol", "MSFT", *days(0, 5), code=1) == ["not-watched"] * 5
    assert states(node, "files", "--group-by", "source") == ["not-watched"]  # a list is no check
    assert states(node, "files", "--symbol", "AAPL", *WEEK, code=1) == ["not-watched"] * 2 + ["loaded"] * 5
    assert states(node, "files", "--symbol", "AAPL", *WEEK, "--calendar", "us_equities") == [
        "closed"] * 2 + ["loaded"] * 5
    assert states(node, "files", "--symbol", "AAPL", "--type", "quote", *days(0, 1), code=1) == ["not-watched"]
    assert [(row["source"], row["symbol"], row["events"]) for row in rows(
        node, "--symbols", "AAPL,NONE", *days(0, 1), "--incomplete", code=1)] == [(None, "NONE", 0)]
    table = node.cli("coverage", "--source", "files", "--symbol", "AAPL", *days(0, 1)).stdout.decode()
    assert " ".join(table.split()[11:]) == "files trade AAPL 2024-03-04 2 2024-03-04T15:00Z 2024-03-04T20:00Z loaded"
    for where in (), ("--dir", node.data):
        done = node.cli("coverage", "--source", "fiels", *where, code=None)
        assert done.returncode != 0 and b"there is no source 'fiels'; did you mean 'files'?" in done.stderr


def test_parts_of_a_day(node: Node) -> None:
    load(node, "hours", trades("X", [0], (9, 9.99)))
    load(node, "hours", trades("X", [0], (11, 12)))
    row, = rows(node, "--source", "hours", *days(0, 1), code=1)
    assert (row["begins"], row["ends"]) == ("2024-03-04T10:00:00Z", "2024-03-04T11:00:00Z")
    load(node, "hours", trades("X", [0], (10, 10.99)))
    assert states(node, "hours", *days(0, 1)) == ["loaded"]
    load(node, "hours", trades("X", [0], [14]), name="-")
    assert states(node, "hours", *days(0, 1), code=1) == ["not-watched"]


def test_live_rows_do_not_stand_for_their_day(node: Node) -> None:
    now = datetime.now(timezone.utc)
    zone = "UTC" if 6 <= now.hour < 18 else "+12:00"  # the day does not end within the next hours
    live, = trades("NOW", [0], [0])
    earlier, later = ((now + timedelta(hours=h)).isoformat() for h in (-1, 1))
    load(node, "live", [live | {"timestamp": now.isoformat()}])
    load(node, "so-far", [live | {"timestamp": time} for time in (earlier, now.isoformat())], "--keep-both")
    assert states(node, "live", "--from", earlier, "--to", now.isoformat(), "--time-zone", zone, code=1) == [
        "not-watched"]
    assert states(node, "so-far", "--from", earlier, "--to", now.isoformat(), "--time-zone", zone) == ["loaded"]
    assert states(node, "so-far", "--from", earlier, "--to", later, "--time-zone", zone, code=1) == ["not-watched"]


def test_unfinished(node: Node) -> None:
    """a load that lacks a row proves nothing, although a wide file seems to have every symbol"""
    load(node, "wide", trades(" ".join(f"S{n}" for n in range(3000)), [0]))
    first, second = trades("LATE", [0])
    load(node, "wide", [second | {"id": "taken", "price": 1}], name="-")
    rest = [first, second | {"id": "taken"}]
    load(node, "wide", rest, name="late", code=1)
    assert states(node, "wide", "--symbols", "LATE,S7", *days(0, 1), code=1) == ["unfinished-load", "loaded"]
    load(node, "wide", [first, second | {"id": "taken", "price": 1}], name="whole")
    assert states(node, "wide", *days(0, 1), "--group-by", "day") == ["loaded"]


def test_many_rows(node: Node) -> None:
    """the answer has several slices"""
    load(node, "many", trades(" ".join(f"M{n}" for n in range(500)), range(20), [15]))
    url = f"http://{node.keys['http.listen']}/coverage?source=many&from=2024-03-04&to=2024-03-25"
    with urllib.request.urlopen(url) as response:
        answer = json.load(response)
    assert (len(answer["coverage"]), answer["uncovered"]) == (10001, 1)
    words = "coverage", "--source", "many", "--from", "2024-03-04", "--to", "2024-03-25"
    assert rows(node, *words[1:], code=1) == answer["coverage"]
    assert len(node.cli(*words, code=1).stdout.splitlines()) == 10002
    assert len(list(csv.DictReader(io.StringIO(node.cli(*words, "--format", "csv", code=1).stdout.decode())))) == 10001


def test_replaced(node: Node) -> None:
    wrong, first = trades("R", [0], (9, 10, 11)), node.status().applied_index
    load(node, "fixed", wrong, name="fixed")
    load(node, "fixed", wrong[::2], "--replace", name="fixed")
    assert states(node, "fixed", *days(0, 1)) == ["loaded"]
    node.cli("withdraw", "add", "fixed", f"1-{first}", f"1-{node.status().applied_index}", "--yes")
    assert states(node, "fixed", *days(0, 1), code=1) == ["withdrawn"]


def test_replaced_in_another_zone(node: Node) -> None:
    """the time between the wrong rows and the right ones is no hole"""
    path = Path(WORK, "zone.csv")
    path.write_text("time,symbol,price,size\n2024-03-04 14:30:00,Z,1,1\n2024-03-04 15:30:00,Z,2,1\n")
    send = "send", "--address", f"127.0.0.1:{node.port}", "--source", "zone", str(path), "--time-zone"
    node.cli(*send, "Asia/Tokyo")
    node.cli(*send, "UTC", "--replace")
    assert states(node, "zone", *days(0, 1)) == ["loaded"]


def test_producers(node: Node) -> None:
    """one does not vouch for another that has left its source, nor for what the source has never had"""
    def send(client: Any, source: str, symbol: str) -> str:
        now = datetime.now(timezone.utc).isoformat()
        client.send([{"id": now, "time": now, "symbol": symbol, "price": 1, "size": 1}], source=source)
        return now

    with sluice.Client(f"127.0.0.1:{node.port}") as stays:
        send(stays, "own", "QUIET")
        send(stays, "shared", "A")
        with sluice.Client(f"127.0.0.1:{node.port}") as leaves:
            send(leaves, "shared", "B")
            first = send(stays, "shared", "A")
            later = (datetime.fromisoformat(first) + timedelta(seconds=3)).isoformat()
            wait_until(lambda: send(leaves, "shared", "B") > later, "the two overlap longer than at a restart")
            both = "--from", first, "--to", send(leaves, "shared", "B")
        one = "--from", send(stays, "shared", "A"), "--to", send(stays, "shared", "A")
    for where in (), ("--dir", node.data):
        assert set(states(node, "shared", *both, *where)) == {"complete"}
        assert set(states(node, "shared", "--symbol", "B", *one, *where, code=1)) == {"not-watched"}
        assert set(states(node, "own", "--symbol", "QUIET", "--type", "trade", *one, *where)) == {"complete"}
        for never in ("--symbol", "B"), ("--type", "quote"):
            assert set(states(node, "own", *never, *one, *where, code=1)) == {"not-watched"}


def test_watched(node: Node) -> None:
    """a stream vouches only for its symbol, and a gap shows although the symbol has no event"""
    def report(symbol: str, first: int, last: int) -> None:
        commit(node, part(f"x/{symbol}/trades", first, last, is_time=True), state={"name": "x"})
    node.set("gaps.wait_ms", "10")
    report("A", ms(0, 0), ms(2, 0))
    report("B", ms(0, 0), ms(1, 2))
    report("B", ms(1, 3), ms(2, 0))
    load(node, "x", trades("A", [0, 1]), name="-")
    assert states(node, "x", *days(0, 1)) == ["complete"]
    assert states(node, "x", *days(0, 3), code=1) == ["not-watched", "complete", "complete", "open-gap"]
    assert states(node, "x", "--symbols", "B,C", *days(0, 1), code=1) == ["complete", "not-watched"]
    assert states(node, "x", "--symbol", "B", "--from", "2024-03-05", "--to", "2024-03-06", "--calendar", "us_equities",
                  "--session", "regular", code=0) == ["complete"]


def test_producer(node: Node) -> None:
    """a client watches its source without a setting, and the time between two of them is unknown"""
    edges = []
    for _ in range(2):
        with sluice.Client(f"127.0.0.1:{node.port}") as client:
            for price in 1, 2, 3:
                edges.append(datetime.now(timezone.utc).isoformat())
                client.send({"type": "trade", "symbol": "L", "timestamp": edges[-1], "price": price, "size": 1},
                            source="live")
    words = "--group-by", "source", "--from", edges[1], "--to"
    assert states(node, "live", *words, edges[2]) == ["complete"]
    assert states(node, "live", *words, edges[5], code=1) == ["not-watched"]


def test_python(node: Node) -> None:
    with sluice.Client(f"127.0.0.1:{node.port}", f"http://{node.keys['http.listen']}") as client:
        client.send(trades("P Q", [0]), source="python", history=True)
    load(node, "python", trades("R", [0]), name="-")
    assert states(node, "python", *days(0, 1), code=1) == ["loaded", "loaded", "not-watched"]


def test_retention() -> None:
    """the spans also outlast a restart, and are in a backup"""
    node = started("pruned", log__segment_bytes="1MiB", dedupe__memory_bytes_max="16MiB")
    old = trades("OLD", [0])
    load(node, "kept", old)
    prune_all(node)
    load(node, "kept", trades("NEW", [0]))
    node.stop()
    node.start()
    node.cli("backup", backup := os.path.join(WORK, "backup"))
    for where in (), ("--dir", backup):
        assert states(node, "kept", "--symbols", "NEW,OLD", "--type", "trade", *days(0, 1), *where, code=1) == [
            "loaded", "retention"]
    node.stop()


def test_archived() -> None:
    """the summaries are enough"""
    bucket = Path(WORK, "bucket")
    bucket.mkdir()
    node = started("archived", archive__url=f"file://{bucket}", **EAGER)
    load(node, "cold", trades("A B", range(3)))
    freed(node, stored(node.port, [trade("later", b"1")]).index)
    node.stop()
    shutil.rmtree(bucket / "packs")
    shutil.rmtree(Path(node.data, "cache"), ignore_errors=True)
    node.start()
    assert node.cli("query", "--source", "cold", "--timeout", "5", code=None).returncode != 0
    assert [(row["events"], row["state"]) for row in rows(node, "--source", "cold", *days(0, 3))] == [(2, "loaded")] * 6
    node.kill()
