"""test_book_ranges.py - books from cut, odd and dormant snapshots, and from collectors whose messages differ."""
import json
import pathlib
import random
import subprocess
import time
from typing import Any

import pytest

from exchange_rig import Exchange, iso
from report_rig import commit, part
from sluice_node import BIN, WAIT_S, WORK, Node, wait_until
from test_exchanges import book_agrees, changes, collector, has_read, stored, symbol_of, uncovered

NOON_MS = 1_704_110_400_000
Row = dict[str, Any]


@pytest.fixture(scope="module")
def node() -> Node:
    one = Node("ranges")
    one.start()
    return one


def bids(node: Node, source: str, *more: str, symbol: str = "A") -> Any:
    """The sizes by price, or why the book is doubtful."""
    b = json.loads(node.cli("book", symbol, "--source", source, "--json", *more, code=None).stdout or "{}")
    return b.get("attributes", {}).get("doubtful") or {one["price"]: one["size"] for one in b.get("bids", [])}


def at(ms: int) -> tuple[str, str]:
    return "--at", iso(NOON_MS + ms)


def row(ms: int, levels: dict[int, int], sequence: int = 0, is_snapshot: bool = False, **attributes: object) -> Row:
    return dict(type="orderbook", symbol="A", timestamp=iso(NOON_MS + ms), sequence=sequence, isSnapshot=is_snapshot,
                bids=[dict(price=p, size=q) for p, q in sorted(levels.items(), reverse=True) if q or not is_snapshot],
                attributes={key: str(value) for key, value in attributes.items()})


def linked(ms: int, levels: dict[int, int], previous_ms: int) -> Row:
    return row(ms, levels, is_snapshot=ms == previous_ms, previous_timestamp=(NOON_MS + previous_ms) * 10**6)


def send(node: Node, source: str, rows: list[Row], covered_ms: int = 10**6) -> None:
    lines = "\n".join(json.dumps(one | {"id": str(n)}) for n, one in enumerate(rows))
    subprocess.run([BIN + "/sluice", "send", "--address", f"127.0.0.1:{node.port}", "--source", source, "--history",
                    "-"], input=lines.encode(), check=True, timeout=WAIT_S)
    commit(node, part(source + "/A/books", NOON_MS, NOON_MS + covered_ms, is_time=True), source=source)


@pytest.mark.parametrize("name", ["binance", "binance-futures"])
def test_refresh(node: Node, name: str) -> None:
    """beyond its snapshot a book is doubtful, until a new one comes, which leaves out no change"""
    def best(*more: str) -> Any:
        return bids(node, source, *more, symbol=symbol_of(x))

    def cut(path: str, query: dict[str, str]) -> Any:
        answer = whole(path, query)
        return answer | {"bids": answer["bids"][:1000]}

    def remove(first: int, end: int) -> None:
        gone = [(f"{99 - n / 100:.2f}", "0.000") for n in range(first, end)]
        x.book[0].update(gone)
        x.ms, x.number = x.ms + 10, x.number + 3
        x.send("books", x._book_message(gone, [], x.number - 3))

    source, x = "cut-" + name, Exchange(name, depth=9999)
    x.book[0], whole = {f"{99 - n / 100:.2f}": "1.000" for n in range(2000)}, x._rest
    setattr(x, "_rest", cut)
    with x, collector(node, x, source, "books"):
        x.change(level=("10.0", "7.000"))
        wait_until(lambda: x.snapshots() == 1, "the first snapshot")
        x.change(level=("10.0", "8.000"))
        remove(0, 100)
        wait_until(lambda: len(best()) == 900, "the book ends with its range")
        assert len(best("--depth", "900")) == 900 and "only 900 bids" in best("--depth", "901")
        assert x.snapshots() == 1
        remove(100, 600)
        wait_until(lambda: len(best()) == 1000, "the second snapshot")
        x.rest_is_open.clear()
        remove(600, 1700)
        jump = iso(x.ms)
        wait_until(lambda: "only 0 bids" in best(), "the doubt")
        remove(1700, 1701)
        x.rest_is_open.set()
        book_agrees(node, x, source)
        assert "only 0 bids" in best("--at", jump)
    assert [len(e.orderbook.bids) for e in changes(node, source) if e.orderbook.bids] == [1, 100, 500, 1000, 100, 1]
    assert uncovered(node, f"{source}/{symbol_of(x)}/books") == 0


def test_stored_ranges(node: Node) -> None:
    """Binance's snapshots need no range, and a second collector's range does not narrow the first one's"""
    send(node, "binance", [row(1, dict.fromkeys(range(1000, 2000), 1), 1, True), row(2, {1999: 0, 5: 1}, 2)])
    assert "only 999 bids" in bids(node, "binance", *at(2), "--depth", "1000")
    send(node, "narrow", [row(1, {5: 1, 4: 1}, 1, True), row(1, {}, 1, lowest_known_bid=4), row(2, {7: 1, 6: 1}, 2),
                          row(3, {7: 1, 6: 1}, 2, True), row(3, {}, 2, lowest_known_bid=6), row(4, {7: 0, 6: 0}, 3)])
    assert bids(node, "narrow", *at(4)) == {5: 1, 4: 1}


@pytest.mark.parametrize("name, level", [("deribit", ("95.5", "0")), ("deribit", ("95.5", "x")), ("okx", ("96.0", "9")),
                                         ("coinbase", ("95.5", "9" * 17))])
def test_odd_level(node: Node, name: str, level: tuple[str, str]) -> None:
    """the levels before it are right, and the others are right or doubtful"""
    def odd(bid_levels: Any, ask_levels: Any, previous: int = 0) -> Any:
        return plain(bid_levels if previous else [*bid_levels[:4], level, *bid_levels[4:]], ask_levels, previous)

    source, x = "odd" + level[1], Exchange(name)
    plain, x.step_ms = x._book_message, 10
    setattr(x, "_book_message", odd)
    with x, collector(node, x, source, "books"):
        for size in ("1.001", "2.000"):
            x.change(level=("98.0", size))
        wait_until(lambda: bids(node, source, "--depth", "2", symbol=x.symbol) == {99: 1.5, 98: 2}, "the best bids")
        if level[1] in ("x", "9"):
            assert "odd level" in bids(node, source, symbol=x.symbol)
        else:
            x.book[0].update([level])
            book_agrees(node, x, source)


def test_renewed_snapshot() -> None:
    """a renewal stores a new snapshot, so a book outlives the removal of its first one"""
    def has_new_snapshot() -> bool:
        x.change(level=("99.5", "%d.000" % next(sizes)))
        return node.cli("query", "--where", '{"isSnapshot": [true]}', "--json", code=None).stdout != b""

    sizes, pace = iter(range(1, 10**6)), dict(hold_ms=1, renew_ms=1500, overlap_ms=100)
    with Node("lasting") as node, Exchange("kraken") as x, collector(node, x, "lasting", "books", **pace):
        book_agrees(node, x, "lasting")
        node.set("gaps.wait_ms", "999")  # the last record always stays
        node.cli("log", "prune", "--before", str(node.status().commit_index), "--yes")
        wait_until(has_new_snapshot, "a new snapshot")
        book_agrees(node, x, "lasting")


def test_dormant_pair(node: Node) -> None:
    """its old snapshot gives a book, which a second collector does not spoil, and which can wake up"""
    with Exchange("kraken") as x:
        now_ms, x.ms = x.ms, x.ms - 8 * 86400000
        with collector(node, x, "dormant", "books", hold_ms=1):
            book_agrees(node, x, "dormant")
            with collector(node, x, "dormant", "books", hold_ms=1) as says:
                x.ms = now_ms
                for size in ("1.000", "2.000"):
                    x.change(level=("99.5", size))
                has_read(x, says)  # the book may be right by the first collector alone
                book_agrees(node, x, "dormant")
            assert any("interrupted" in e.attributes for e in stored(node, "dormant", "orderbook"))
            book_agrees(node, x, "dormant")
        assert x.subscriptions["books"] == 2


def test_stop_of_a_lagging_collector(node: Node) -> None:
    """it leaves no doubt, although its provisional snapshot is stored after the final one and the last change"""
    def has_folded_snapshot() -> bool:
        return any({"provisional_snapshot", "previous_timestamp"} <= set(e.attributes)
                   for e in stored(node, "lagging", "orderbook"))

    with Exchange("kraken") as x, collector(node, x, "lagging", "books"):
        x.step_ms, leading, delayed = 10, set(x.subscribers["books"]), []
        with collector(node, x, "lagging", "books", hold_ms=1) as says:
            lagging, = x.subscribers["books"] - leading
            x.subscribers["books"].remove(lagging)
            for level in (("99.5", "1.000"), ("99.5", "2.000")):
                x.change(level=level)
                delayed.append(x._book_message([level], [], x.number - 3))
            book_agrees(node, x, "lagging")
            x.send_to(lagging, delayed[0])
            wait_until(has_folded_snapshot, "the provisional snapshot with the first change")
            x.send_to(lagging, delayed[1])
            x.subscribers["books"].add(lagging)
            has_read(x, says)
        assert "interrupted" in stored(node, "lagging", "orderbook")[-1].attributes
        book_agrees(node, x, "lagging")


def test_late_provisional_snapshot(node: Node, capsys: pytest.CaptureFixture[str]) -> None:
    """it is no loss if another collector has stored the final snapshot before it"""
    def spooled(word: bytes) -> int:
        return sum(f.read_bytes().count(word) for f in set(work.rglob("*")) - earlier if f.is_file())

    with Exchange("coinbase") as x:
        began_ms, x.step_ms, work = x.ms, 10, pathlib.Path(WORK)
        with collector(node, x, "late", "books"):
            for size in ("1.000", "2.000"):
                x.change(level=("99.5", size))
            book_agrees(node, x, "late")
        node.pause()  # so that both snapshots are sent together
        x.ms, earlier = began_ms, set(work.rglob("*"))
        with collector(node, x, "late", "books", "A-B", hold_ms=1):
            try:
                x.send("books", dict(type="snapshot", product_id="A-B", time=iso(x.ms), bids=[["1", "1"]], asks=[]))
                wait_until(lambda: spooled(b"provisional_snapshot") == 1, "another book, which holds up the sender")
                x.change(level=("99.5", "1.000"))
                wait_until(lambda: spooled(b"provisional_snapshot") == 2, "the provisional snapshot")
                for size in ("2.000", "3.000"):
                    x.change(level=("99.5", size))
                wait_until(lambda: spooled(b"previous_timestamp") >= 4, "the final snapshot and its changes")
            finally:
                node.resume()
            book_agrees(node, x, "late")
    assert "another order" not in capsys.readouterr().out


@pytest.mark.parametrize("is_numbered", [False, True])
@pytest.mark.parametrize("batch, late_ms", [(2, 550), (3, 0), (5, 1)])
def test_unlike_collectors(node: Node, is_numbered: bool, batch: int, late_ms: int) -> None:
    """a second one with other times or batches starts, stops, starts and is killed, and the book stays right"""
    def collect(first: int, last: int, step: int, shift_ms: int) -> list[Row]:
        rows = []
        for n in range(first, last + 1, step):
            before, ms = max(first, n - step), 100 * n + shift_ms
            levels = {p: q for one in made[before:n] for p, q in one.items()} or truth[n]
            rows.append(row(ms, levels, n, n == first, previous_sequence=before) if is_numbered
                        else linked(ms, levels, 100 * before + shift_ms))
        return rows

    source, dice = f"unlike{is_numbered}{batch}", random.Random(batch)
    width, end = (850, 260) if batch == 2 else (3, 120)  # wide changes leave remembered states
    made = [{p: dice.randrange(3) for p in dice.sample(range(1, 900), width)} for _ in range(end)]
    truth: list[dict[int, int]] = [{}]
    for one in made:
        truth.append(truth[-1] | one)
    mark = row(4000 + late_ms, {}, 40 * is_numbered, interrupted=1)
    send(node, source, [*collect(2, end, 2, 0), *collect(10, 40, batch, late_ms), mark,
                        *collect(60, end - 4, batch, late_ms)])
    for n in (end + 9, end + 9, end - 2, 20, 40, 46, 50, 72, 100):
        assert bids(node, source, *at(100 * n + 2)) == {p: q for p, q in truth[min(n, end)].items() if q}, n


def test_mark_of_another_chain(node: Node) -> None:
    """a collector with later times that stops leaves no doubt, even before the first one has reported again"""
    first, second = ([linked(ms + late_ms, {1: ms}, max(10, ms - 10) + late_ms) for ms in range(10, 60, 10)]
                     for late_ms in (0, 15))
    send(node, "marked", [*first, *second[:-1], row(55, {}, interrupted=1)], 55)
    assert bids(node, "marked", *at(55)) == {1: 50}


def test_chain_that_may_have_ended(node: Node) -> None:
    """the chain with the latest stamp counts if it goes on, or the other one has the same book or a mark"""
    first = [linked(ms, {1: ms}, max(10, ms - 10)) for ms in range(10, 70, 10)]
    second = [linked(35, {1: 10}, 35), linked(55, {1: 30}, 35), linked(75, {1: 50}, 55)]
    send(node, "killed", first + second)
    assert "uncertain" in bids(node, "killed", *at(9000))
    send(node, "alive", [*first, *second, linked(85, {1: 60}, 75)])
    assert [bids(node, "alive", *at(ms)) for ms in (80, 9000)] == [{1: 50}, {1: 60}]
    send(node, "stopped", [*first[:4], row(40, {}, interrupted=1), *second])
    assert bids(node, "stopped", *at(9000)) == {1: 50}


def test_change_in_a_snapshot(node: Node) -> None:
    """a collector whose snapshot has the last change of a killed one is not behind it"""
    send(node, "within", [linked(35, {1: 1, 2: 1}, 35), linked(55, {2: 2}, 35), linked(75, {1: 2}, 55),
                          linked(60, {1: 2, 2: 2}, 60), linked(70, {2: 3}, 60)])
    assert "uncertain" in bids(node, "within", *at(9000))


@pytest.mark.parametrize("ends", [(4, 4, 6), (4, 5, 6)])
def test_three_chains(node: Node, ends: tuple[int, ...]) -> None:
    """the one that has come furthest counts, although it has the earliest stamps"""
    send(node, f"three{ends[1]}", [linked(10 * n + late_ms, {1: n}, max(10, 10 * n - 10) + late_ms)
                                   for end, late_ms in zip(ends, (27, 63 - 10 * ends[1], 0))
                                   for n in range(1, end + 1)])
    assert bids(node, f"three{ends[1]}", *at(9000)) == {1: 6}


@pytest.mark.full
def test_late_report(node: Node) -> None:
    """a lone collector's report that comes long after its mark does not pass for another collector's"""
    send(node, "lone", [linked(1, {1: 1}, 1), row(1, {}, interrupted=1)], 1)
    marked = time.time()
    wait_until(lambda: time.time() > marked + 5, "the mark is old")
    commit(node, part("lone/A/books", NOON_MS, NOON_MS + 1, is_time=True), source="lone",
           state=dict(name="lone", collector="one"))
    assert "interrupted" in bids(node, "lone")


def test_likeness_by_chance(node: Node) -> None:
    """changes that repeat themselves, a shared stamp and the numbers of an earlier count give no wrong book"""
    killed = [linked(10 * n, {1: size}, max(10, 10 * n - 10)) for n, size in enumerate((9, 8, 1, 2, 3), 1)]
    send(node, "repeats", [*killed, linked(11, {1: 9}, 11), linked(51, {1: 3}, 11), linked(61, {1: 1}, 51),
                           linked(71, {1: 2}, 61)])
    assert "uncertain" in bids(node, "repeats", *at(80))
    send(node, "stamp", [linked(1, {1: 1}, 1), linked(21, {1: 1}, 21), linked(30, {2: 1}, 21), linked(10, {2: 1}, 1),
                         linked(15, {3: 1}, 10), linked(30, {3: 2, 4: 1}, 15), linked(35, {3: 1}, 30)])
    assert "uncertain" in bids(node, "stamp", *at(35))
    send(node, "count", [row(1, {1: 1}, 50, True), row(2, {2: 1}, 1, True), row(3, {3: 1}, 3)])
    assert "jumps" in bids(node, "count", *at(3))


def test_chains_that_lack_a_change(node: Node) -> None:
    """a change that one collector has missed is applied, and any other hole or a new count stays a doubt"""
    begin = [linked(1, {1: 1}, 1), linked(2, {2: 1}, 1)]
    send(node, "missed", [*begin, linked(3, {3: 1}, 1), linked(5, {5: 1}, 4)])
    assert bids(node, "missed", *at(3)) == {1: 1, 2: 1, 3: 1} and "uncertain" in bids(node, "missed", *at(5))
    send(node, "clash", [*begin, linked(2, {2: 2}, 1)])
    assert "uncertain" in bids(node, "clash", *at(3))
    for source, number in (("jump", 9), ("anew", 1)):
        send(node, source, [row(1, {1: 1}, 5, True), row(2, {2: 1}, 6), row(9000, {3: 1}, number)])
        assert "jumps" in bids(node, source, *at(9000))


@pytest.mark.parametrize("size", [1, 2])
def test_start_on_a_quiet_book(node: Node, size: int) -> None:
    """the gap before a second collector's snapshot does not count if that equals the book"""
    source = f"start{size}"
    send(node, source, [linked(1, {1: 1}, 1), row(50, {1: size}, is_snapshot=True, provisional_snapshot=1)], 1)
    commit(node, part(source + "/A/books", NOON_MS + 50, NOON_MS + 70, is_time=True, from_ns=(NOON_MS + 50) * 10**6),
           source=source)
    assert bids(node, source, *at(60)) == ({1: 1} if size == 1 else "its feed has a gap after the snapshot")
