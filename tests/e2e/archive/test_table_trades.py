"""test_table_trades.py - the table's type `trade` has the trades that stand, and its other types have all rows as they
were sent. The table's files are compared with bar_model.amended(), which knows nothing of the writer."""
import os
import pathlib
import random
from fractions import Fraction
from typing import Any

import table_rig
from bar_model import DAY, S, Tick, amended
from job_rig import reached
from releases import earlier, needs_releases
from sluice_cluster import Cluster
from sluice_node import (BIN, SEED, WORK, Node, Stream, client_frame, ev, expect, expect_equal, field, wait_until,
                         wire)

BEGIN_NS = 19800 * DAY
COLUMNS = "id", "time_ns", "source", "symbol", "venue", "price", "size", "conditions", "cancels", "corrects"
Files = dict[str, list[dict[str, Any]]]
numbers = iter(range(10 ** 6))


def tick(seconds: int, size: int = 0, source: str = "feed", symbol: str = "A", **more: Any) -> Tick:
    return Tick(BEGIN_NS + seconds * S, symbol, source, Fraction(size), Fraction(size), place=(next(numbers),), **more)


def send(node: Node, *ticks: Tick, own: bytes = b"") -> int:
    """Returns the index of their record."""
    events = [ev.Event(type=ev.TRADE, source=t.source, id=b"%d" % t.place[0], symbol=t.symbol, timestamp_ns=t.ns,
                       trade=ev.Trade(price=int(t.price), size=int(t.size), venue=t.venue, conditions=t.conditions,
                                      sequence=t.sequence, trade_id=t.trade_id, cancels=t.cancels,
                                      corrects=t.corrects)).SerializeToString() + own for t in ticks]
    return store(node, events)


def store(node: Node, events: list[bytes]) -> int:
    def index() -> int:
        with Stream(node.port, hello=False) as s:
            s.send(client_frame(1, wire.Hello(protocol=1, history=True).SerializeToString()))
            receipt = s.next().HasField("welcome") and s.batch(events)
            return receipt.index if receipt and receipt.refused == 0 else 0
    return int(wait_until(index, "the events are stored"))


def cells(t: Tick) -> tuple[Any, ...]:
    return str(t.place[0]), t.ns, t.source, t.symbol, t.venue, t.price, t.size, t.conditions, t.cancels, t.corrects


def expect_trades(node: Node, ticks: list[Tick]) -> Files:
    """Looks once, as soon as `sluice wait` returns."""
    def of(rows: list[dict[str, Any]]) -> list[tuple[Any, ...]]:
        return sorted(tuple(r[c] or (0 if c in ("price", "size") else "") for c in COLUMNS) for r in rows)

    reached(node, "table")
    files: Files = table_rig.files(node.status().table.location)
    rows = [r for of_file in files.values() for r in of_file]
    expect_equal(of([r for r in rows if r["type"] == "trade"]), sorted(map(cells, amended(ticks))), "the trades")
    changed = {r["log_position"] for r in rows if r["type"] == "_amended"}
    expect_equal(of([r for r in rows if r["type"] != "trade" or r["log_position"] not in changed]),
                 sorted(map(cells, ticks)), "the rows as they were sent")
    expect(all((r["type"] == "_amendment") == bool(r["cancels"] or r["corrects"]) for r in rows), "the types")
    node.insist("table", "verify")
    return files


def node_with_table(name: str, **keys: Any) -> Node:
    keys = {**table_rig.EAGER, **keys}
    return Node(name, table__url=os.path.join(WORK, name + "-lake"), **keys)


def test_random_histories() -> None:
    """ids repeat, corrections are corrected, and events come in any order; also after compactions and a rebuild"""
    dice, ticks = random.Random(SEED), []
    with node_with_table("random") as node:
        for _ in range(6):
            more = []
            for _ in range(60):
                kind = dice.choice(("", "", "", "cancels", "corrects", "corrects"))
                more.append(tick(dice.choice((0, 1, 7, 8, 9, 30)) * 86400 + dice.randrange(3), dice.randrange(1, 999),
                                 dice.choice("fg"), dice.choice("AAB"), venue=dice.choice(("", "XNAS", "XNYS")),
                                 conditions=dice.choice(("", "F")), sequence=dice.randrange(3),
                                 trade_id=dice.choice(("", *"abcdefgh")),
                                 **{kind: dice.choice("abcdefghx")} if kind else {}))
            send(node, *more)
            ticks += more
            expect_trades(node, ticks)
        expect({(t.place, t.size) for t in amended(ticks)} - {(t.place, t.size) for t in ticks}, "nothing is corrected")
        wait_until(lambda: node.status().table.files <= 6 * 3, "each day is compacted")
        expect_trades(node, ticks)
        node.cli("table", "rebuild")
        expect_trades(node, ticks)


def test_one_commit_rewrites_only_the_files_that_change() -> None:
    """a cancel may also come before its trade, and a later trade may take it from an earlier one"""
    ticks = [tick(n, 10 + n, trade_id="t%d" % n) for n in range(4)]
    with node_with_table("files", table__compact_after_s=3600) as node:
        for t in ticks:
            send(node, t)
            before = expect_trades(node, ticks[:ticks.index(t) + 1])
        version = node.status().table.version
        more = [tick(86400, cancels="t0"), tick(86400, 7, corrects="t2"), tick(86401, cancels="late")]
        send(node, *more)
        after = expect_trades(node, ticks + more)
        expect_equal(sorted(before[name][0]["trade_id"] for name in before.keys() & after.keys()), ["t1", "t3"], "kept")
        expect(node.json("table", "status")["version"] <= version + 3, "the rewrites were not made in one commit")
        for t in tick(5, 500, trade_id="late"), tick(86400, 600, trade_id="late"), tick(86402, 8, corrects="t2"):
            more.append(t)
            send(node, t)
            expect_trades(node, ticks + more)


def test_withdrawals_and_retention() -> None:
    """a trade stands again once its cancel has left the log, and is cancelled again when the cancel is back"""
    early, cancel = tick(86400, cancels="b"), tick(2 * 86400, cancels="a")
    trades = [tick(0, 100, trade_id="a"), tick(1, 200, trade_id="b")]
    with node_with_table("leaving") as node:
        send(node, early)
        kept = send(node, *trades)
        place = "1-%d" % send(node, cancel)
        expect_trades(node, [early, *trades, cancel])
        node.insist("withdraw", "add", "feed", place, place, "--yes", "--while-running")
        expect_trades(node, [early, *trades])
        node.cli("withdraw", "undo", "1", "--yes")
        expect_trades(node, [early, *trades, cancel])
        node.cli("log", "prune", "--before", str(kept), "--yes")
        wait_until(lambda: node.status().table.rows == 3, "the pruned cancel has left the table")
        expect_trades(node, [*trades, cancel])


def send_bars(node: Node, volume: int, *places: tuple[int, str]) -> str:
    """Sends a bar of each day and symbol in one record, and returns its position."""
    events = [ev.Event(type=ev.BAR, source="vendor", id=b"%d" % next(numbers), symbol=symbol,
                       timestamp_ns=BEGIN_NS + day * DAY,
                       bar=ev.Bar(open=1, high=1, low=1, close=1, volume=volume + n, length_ns=DAY)).SerializeToString()
              for n, (day, symbol) in enumerate(places)]
    return "1-%d" % store(node, events)


def expect_bars(node: Node, standing: list[int], amended: list[int]) -> set[str]:
    """Compares the volumes, and returns the names of the files."""
    reached(node, "table")
    files: Files = table_rig.files(node.status().table.location)
    expect_equal(sorted((r["type"], r["volume"]) for rows in files.values() for r in rows),
                 [*(("_amended", v) for v in amended), *(("bar", v) for v in standing)], "the bars")
    node.insist("table", "verify")
    return set(files)


def test_earlier_revisions_of_bars_are_amended() -> None:
    """in the same commit or a later one, and no longer once the revision is withdrawn"""
    with node_with_table("bars", table__compact_after_s=3600) as node:
        send_bars(node, 10, (0, "A"), (0, "A"), (1, "A"), (1, "B"), (2, "A"))
        before = expect_bars(node, [11, 12, 13, 14], [10])
        place = send_bars(node, 20, (1, "A"), (2, "B"))
        after = expect_bars(node, [11, 13, 14, 20, 21], [10, 12])
        expect_equal(len(before - after), 1, "the files that were written again")
        node.insist("withdraw", "add", "vendor", place, place, "--yes", "--while-running")
        expect_bars(node, [11, 12, 13, 14], [10])
        node.cli("withdraw", "undo", "1", "--yes")
        expect_bars(node, [11, 13, 14, 20, 21], [10, 12])


@needs_releases
def test_revised_bars_of_the_previous_release() -> None:
    """they stay until the upgrade is finished, and then only the files with earlier revisions are written again"""
    node = node_with_table("old-bars", table__compact_after_s=3600)
    for n, binaries in enumerate([earlier("0.9"), BIN, earlier("0.9")], 1):
        node.binaries = binaries
        with node:
            send_bars(node, 10 * n, (n, "A"), (n, "A"), (10 + n, "A"))
            before = expect_bars(node, [10 * k + i for k in range(1, n + 1) for i in range(3)], [])
    node.binaries = BIN
    with node:
        node.insist("cluster", "upgrade", "finish")
        send_bars(node, 40, (20, "A"))
        after = expect_bars(node, [11, 12, 21, 22, 31, 32, 40], [10, 20, 30])
        expect_equal(len(before & after), 3, "the files that have stayed")


def test_failover() -> None:
    """the new region takes back a cancel, and replaces a correction by another one"""
    cluster = Cluster("regions", 6, tls=False, second_region=4, table__url=pathlib.Path(WORK, "both"),
                      **table_rig.EAGER)
    cluster.start()
    cluster.init()
    one, two = [cluster[n] for n in (1, 2, 3)], [cluster[n] for n in (4, 5, 6)]
    trades = [tick(0, 100, trade_id="a"), tick(1, 200, trade_id="b")]
    lost, new = [tick(86400, cancels="a"), tick(86400, 5, corrects="b")], tick(86400, 6, corrects="b")
    send(cluster.leader(), *trades)
    cluster.together()
    for node in two:
        node.kill()
    send(cluster.leader(), *lost)
    expect_trades(cluster.leader(), trades + lost)
    table_rig.fail_over(one, two)
    send(cluster.leader(), new)
    expect_trades(cluster.leader(), [*trades, new])
    cluster.stop()


def test_own_fields() -> None:
    """the table has them in `raw`, also in a corrected trade"""
    ticks = [tick(0, 100, trade_id="a"), tick(1, 200), tick(2, 90, corrects="a")]
    with node_with_table("own") as node:
        send(node, ticks[0], own=field(100, b"account-4711"))
        send(node, *ticks[1:])
        rows = [r for of_file in expect_trades(node, ticks).values() for r in of_file]
        expect_equal(sorted((r["type"], ev.Event.FromString(r["raw"]).trade.size, b"account-4711" in r["raw"])
                            for r in rows if r["raw"]), [("_amended", 100, True), ("trade", 90, True)], "raw")


@needs_releases
def test_upgrade() -> None:
    """this build and the previous release continue each other's table until the upgrade is finished"""
    node = node_with_table("upgrade")
    ticks: list[Tick] = []
    for n, binaries in enumerate([earlier("0.9"), BIN] * 2):
        node.binaries = binaries
        with node:
            ticks += [tick(n * 86400, 100, trade_id=str(n)), tick(n * 86400 + 1, 7, corrects=str(n - 1))]
            send(node, *ticks[-2:])
            expect_trades(node, ticks)
