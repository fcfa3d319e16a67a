"""test_book_doubts.py - a book is right or doubtful: after gaps, and where only times place its changes."""
import contextlib
import json
import subprocess
import time
from collections.abc import Iterator
from typing import Any

import pytest
import requests

from exchange_rig import Exchange, iso
from report_rig import commit, part
from sluice_node import BIN, WAIT_S, WORK, Node, free_port, wait_until
from test_exchanges import book, book_agrees, changes, collector, gaps, has_read, run, stored, variant
from wrong_clock import wrong_clock

HTTP = f"127.0.0.1:{free_port()}"
NOON_MS = 1_704_110_400_000


@pytest.fixture(scope="module")
def node() -> Node:
    one = Node("doubts", http__listen=HTTP)
    one.start()
    one.set("gaps.wait_ms", "10")
    return one


def send(node: Node, source: str, ms: int, **more: Any) -> None:
    row = dict(type="orderbook", id=str(ms), symbol="A", timestamp=iso(NOON_MS + ms), bids=[dict(price=1, size=ms)])
    subprocess.run([BIN + "/sluice", "send", "--address", f"127.0.0.1:{node.port}", "--source", source, "--history",
                    "-"], input=json.dumps(row | more).encode(), check=True, timeout=WAIT_S)


def stamp(ms: int) -> str:
    return iso(ms).replace("Z", "000Z")


def names(ms: int) -> dict[str, str]:
    return {"previous_timestamp": str((NOON_MS + ms) * 10**6)}


@contextlib.contextmanager
def killed_collector(node: Node, x: Exchange, source: str) -> Iterator[None]:
    with subprocess.Popen([BIN + "/sluice", "collect", variant(x), *x.words("books")[1:], "--source", source,
                           "--address", f"127.0.0.1:{node.port}", "--state", f"{WORK}/{source}"]) as process:
        try:
            x.wait_subscribed("books")
            yield
        finally:
            process.kill()


def is_doubtful(node: Node, source: str, *more: str) -> bool:
    done = node.cli("book", "A", "--source", source, "--json", *more, code=None)
    assert (b"doubtful" in done.stdout) == (b"doubtful" in done.stderr) == done.returncode, done
    return bool(done.returncode)


def doubts_over_time(source: str) -> list[int]:
    """The milliseconds from 10 to 44 at which the replay calls the book doubtful."""
    url = f"http://{HTTP}/book?symbol=A&source={source}&every=1ms&depth=1&times=ms&from={NOON_MS}&to={NOON_MS + 45}"
    return [row["time"] - NOON_MS for row in requests.get(url, timeout=WAIT_S).json()["levels"] if row["doubtful"]]


def test_which_gaps_count(node: Node) -> None:
    """those of the book's stream or session between its snapshot and the asked time"""
    streams = {"own/A/books": True, "itch/DAY1": True, "iex/deep/sessions": True, "tops/tops-1": False,
               "other/B/books": False, "other/A/trades": False}
    for stream in streams:
        source = stream.split("/")[0]
        for ms in (10, 40):
            send(node, source, ms, isSnapshot=True)
        commit(node, part(stream, NOON_MS + 20, NOON_MS + 29, is_missing=True, from_ns=(NOON_MS + 20) * 10**6,
                          to_ns=(NOON_MS + 30) * 10**6, is_time=stream.endswith(("books", "sessions"))), source=source)
    for stream in ("own/A/books", "iex/deep/sessions"):
        commit(node, part(stream, NOON_MS + 30, NOON_MS + 40, is_time=True), source=stream.split("/")[0])
    for stream, counts in streams.items():
        wait_until(lambda: gaps(node, stream), "the gap opens")
        assert [is_doubtful(node, stream.split("/")[0], "--at", iso(NOON_MS + ms))
                for ms in (19, 39, 40)] == [False, counts, False], stream
        assert doubts_over_time(stream.split("/")[0]) == list(range(20, 40)) * counts, stream
    at = iso(NOON_MS + 25)
    assert [is_doubtful(node, "own", "--at", iso(NOON_MS + ms), "--dir", node.data) for ms in (25, 40)] == [True, False]
    assert "doubtful" in requests.get(f"http://{HTTP}/book?symbol=A&source=own&at={at}", timeout=WAIT_S).text
    assert "Sluice-Gaps" not in requests.get(f"http://{HTTP}/book?symbol=A", timeout=WAIT_S).headers
    node.cli("gaps", "accept", "--all")
    assert is_doubtful(node, "own", "--at", at) and is_doubtful(node, "itch", "--at", at)
    node.cli("gaps", "dismiss", "itch/DAY1")
    assert is_doubtful(node, "own", "--at", at) and not is_doubtful(node, "itch", "--at", at)


def test_accepted_gap(node: Node) -> None:
    """it counts until the book's numbers show that it lacks nothing, also after many other gaps have closed"""
    send(node, "quiet", 10, isSnapshot=True, sequence=1)
    commit(node, part("quiet/DAY1", 20, 29, is_missing=True, from_ns=(NOON_MS + 20) * 10**6,
                      to_ns=(NOON_MS + 30) * 10**6), part("quiet/A/trades", 1, 1200, is_missing=True), source="quiet")
    wait_until(lambda: gaps(node, "quiet/DAY1") and gaps(node, "quiet/A/trades"), "the gaps open")
    node.cli("gaps", "accept", "quiet/DAY1", "20")
    for first in range(1, 1200, 60):
        commit(node, *(part("quiet/A/trades", n, n) for n in range(first, first + 60, 2)), source="quiet")
    assert is_doubtful(node, "quiet")
    send(node, "quiet", 25, sequence=2)
    assert is_doubtful(node, "quiet") and not is_doubtful(node, "quiet", "--at", iso(NOON_MS + 24))
    assert doubts_over_time("quiet") == list(range(25, 45))
    send(node, "quiet", 40, sequence=3)
    assert doubts_over_time("quiet") == []
    assert not is_doubtful(node, "quiet")
    commit(node, part("quiet/A/trades", 1, 1200), source="quiet")


def test_shared_numbers(node: Node) -> None:
    """a broker's lost message may have had the number of a stored one, so the next number proves nothing"""
    streams = {"kafka/ticks/0": True, "topic/tops/0": True, "nats/TICKS@0123abcd": True, "some/DAY1/0123abcd": False}
    for stream in streams:
        source = stream.split("/")[0]
        send(node, source, 10, isSnapshot=True, sequence=1)
        send(node, source, 40, sequence=2)
        commit(node, part(stream, 20, 29, is_missing=True, from_ns=(NOON_MS + 20) * 10**6,
                          to_ns=(NOON_MS + 30) * 10**6), source=source)
    for stream in streams:
        wait_until(lambda: gaps(node, stream), "the gap opens")
    send(node, "named", 10, isSnapshot=True)
    assert requests.get(f"http://{HTTP}/book?symbol=A&source=named", timeout=WAIT_S).headers["Sluice-Gaps"] == "3"
    for stream in streams:
        node.cli("gaps", "accept", stream, "20")
    for stream, counts in streams.items():
        assert is_doubtful(node, stream.split("/")[0]) == counts, stream


def test_kill(node: Node) -> None:
    """the doubt lasts until the next snapshot, although the collector's clock is ahead of the exchange's"""
    with Exchange("kraken") as x:
        x.ms, x.step_ms = x.ms - 600000, 10
        with killed_collector(node, x, "killed"):
            x.change(level=("99.5", "1.000"))
            x.change(level=("99.6", "1.000"))
            wait_until(lambda: "killed/" in str(node.json("gaps", "--runs", code=None)), "a report")
        x.change(level=("99.5", "2.000"))
        with collector(node, x, "killed", "books", hold_ms=1):
            x.change(level=("99.5", "3.000"))
            wait_until(lambda: gaps(node, "killed/BTC/USD/books"), "the gap opens")
            assert "gap" in book(node, x, "killed", "--at", iso(x.ms - 10))
            book_agrees(node, x, "killed")


def test_hidden_change(node: Node) -> None:
    """the snapshot of a collector that has left hides no change of the one that goes on"""
    with Exchange("kraken") as x, collector(node, x, "hidden", "books"):
        x.step_ms = 10
        x.change(level=("99.5", "1.000"))
        x.change(level=("99.5", "2.000"))
        with collector(node, x, "hidden", "books", hold_ms=1):
            wait_until(lambda: len(stored(node, "hidden", "orderbook")) == 3, "the second snapshot")
        for price, x.step_ms in (("99.6", 1), ("99.7", 10)):
            x.change(level=(price, "1.000"))
        book_agrees(node, x, "hidden")


@pytest.mark.parametrize("order", ["snapshot-first", "change-first"])
def test_hidden_change_without_a_mark(node: Node, order: str) -> None:
    """a provisional snapshot yields to a book that goes on, which must have the change that the snapshot names"""
    def size() -> Any:
        assert not is_doubtful(node, order)
        return node.json("book", "A", "--source", order)["bids"][0]["size"]

    def provisional(ms: int, **more: str) -> None:
        send(node, order, ms, isSnapshot=True, attributes=dict(more, provisional_snapshot="1"))

    send(node, order, 1, isSnapshot=True)
    for ms in (4, 3) if order == "snapshot-first" else (3, 4):
        provisional(4) if ms == 4 else send(node, order, 3, attributes=names(1))
    assert size() == 3
    provisional(5, **names(2))
    assert is_doubtful(node, order)
    provisional(7, **names(6))
    assert size() == 7


def test_times_go_back_and_a_kill(node: Node) -> None:
    """the last change of a killed collector has a later time than newer ones of another, and is left out"""
    with Exchange("coinbase") as x:
        x.step_ms = 10
        with killed_collector(node, x, "older"):
            for size in ("1.000", "2.000"):
                x.change(level=("99.5", size))
            book_agrees(node, x, "older")
        with collector(node, x, "older", "books"):
            for level, x.step_ms in ((("99.5", "3.000"), -5), (("99.5", "4.000"), 2), (("99.6", "5.000"), 10)):
                x.change(level=level)
            wait_until(lambda: len(changes(node, "older")) == 3, "all changes")
            book_agrees(node, x, "older")


def test_unheard(node: Node) -> None:
    """soon after its stream has stopped, a book is doubtful beyond it, and it always says where that is"""
    def attributes(source: str, shift_s: int, *more: str) -> Any:
        return json.loads(subprocess.run(
            [*wrong_clock(shift_s), BIN + "/sluice", "book", "A", "--source", source, "--json", "--dir", node.data,
             *more], stdout=subprocess.PIPE, check=False, timeout=WAIT_S).stdout)["attributes"]

    streams = {"dead/A/books": True, "deaf/itch/sessions": True, "former/itch/sessions": False, "else/B/books": False}
    for stream, counts in streams.items():
        source = stream.split("/")[0]
        send(node, source, 100000 if source == "former" else 10, isSnapshot=True)
        commit(node, part(stream, NOON_MS, NOON_MS + 20, is_time=True, to_ns=(NOON_MS + 10) * 10**6), source=source)
        early, late = attributes(source, -600), attributes(source, 6 if source == "dead" else 61)
        assert "doubtful" not in early and ("no longer heard" in late.get("doubtful", "")) == counts, stream
        assert late.get("complete_until") == (stamp(NOON_MS + 20) if counts else None)
        if source == "deaf":  # by that clock, the report has come after the events were read
            assert early["complete_until"] == stamp(NOON_MS + 10)
    earlier = attributes("dead", 61, "--at", iso(NOON_MS + 15))
    assert "doubtful" not in earlier and earlier["complete_until"] == stamp(NOON_MS + 15)
    assert "complete until " + stamp(NOON_MS + 20) in node.cli("book", "A", "--source", "dead").stdout.decode()


def test_complete_only_with_its_changes(node: Node) -> None:
    """a report says nothing about a book that was read without the changes that it covers"""
    def complete_until(*more: str) -> Any:
        return node.json("book", "A", "--source", "ahead", *more)["attributes"]["complete_until"]

    send(node, "ahead", 10, isSnapshot=True)
    before = iso(time.time_ns() // 10**6 + 1)
    commit(node, part("ahead/A/books", NOON_MS, NOON_MS + 20, is_time=True, to_ns=(NOON_MS + 15) * 10**6),
           source="ahead")
    assert complete_until() == stamp(NOON_MS + 10)
    send(node, "ahead", 15)
    assert complete_until() == stamp(NOON_MS + 20)
    assert complete_until("--as-of", before) == stamp(NOON_MS + 10)


def test_quiet_book(node: Node) -> None:
    """its collector goes on to report it, and covers no time without evidence, while another book changes"""
    def is_heard_thrice() -> bool:
        other.change()
        if stream := run(node, "rare/BTC-USDT/books"):
            times.add(stream["heard"])
        return len(times) >= 3

    x, times = Exchange("okx"), set[str]()
    x.ms, x.step_ms = x.ms - 600000, 100
    other = x.beside("ETH-USDT")
    with x, collector(node, x, "rare", "books", other.symbol):
        x.change()
        wait_until(is_heard_thrice, "three reports")
        assert node.json("book", x.symbol, "--source", "rare")["attributes"]["complete_until"] == stamp(x.ms)


@pytest.mark.parametrize("step_ms, apart_ms", [(0, 5), (3600000, 5), (0, 3600000)])
def test_slow_moment(node: Node, step_ms: int, apart_ms: int) -> None:
    """a change is stored once if it comes after a snapshot with a borrowed time was stored, however wrong that is"""
    source = f"slow{step_ms}-{apart_ms}"
    with Exchange("coinbase") as x, collector(node, x, source, "books"):
        x.ms, x.step_ms = x.ms - step_ms, 10
        for size in ("1.000", "2.000"):
            x.change(level=("99.5", size))
        with collector(node, x, source, "books", "A-B", hold_ms=1):
            def snapshots() -> int:
                return sum(e.orderbook.is_snapshot and e.symbol == x.symbol for e in stored(node, source, "orderbook"))
            x.send("books", dict(type="snapshot", product_id="A-B", bids=[["1", "1"]], asks=[]))
            x.send("books", dict(type="l2update", product_id="A-B", time=iso(x.ms - apart_ms),
                                 changes=[["buy", "1", "2"]]))
            wait_until(lambda: snapshots() == 2, "the second snapshot")
            for size, x.step_ms in (("3.000", step_ms), ("4.000", 10)):
                x.change(level=("99.5", size))
            wait_until(lambda: snapshots() > 2 and len(changes(node, source)) >= 3, "both have stored all")
            book_agrees(node, x, source)
    assert sorted(e.orderbook.bids[0].size for e in changes(node, source)) == [2000, 3000, 4000]


def test_times_go_back(node: Node) -> None:
    """a collector that began after they went back doubles no change, and its changes give the book"""
    with Exchange("coinbase") as x, collector(node, x, "back", "books") as says:
        x.step_ms = 10
        for size in ("1.000", "2.000"):
            x.change(level=("99.5", size))
        with collector(node, x, "back", "books"):
            x.refusals = [(429, {})]
            for size, x.step_ms in (("3.000", -5), ("4.000", 2), ("5.000", 10)):
                x.change(level=("99.5", size))
            says("its times have gone back")
            wait_until(lambda: len(changes(node, "back")) == 4, "all changes")
            book_agrees(node, x, "back")
    assert sorted(e.orderbook.bids[0].size for e in changes(node, "back")) == [2000, 3000, 4000, 5000]


def test_full_spool(node: Node) -> None:
    """the book is doubtful where changes were dropped, until the next snapshot"""
    with Exchange("coinbase") as x, collector(node, x, "full", "books", "--spool-size=192KiB") as says:
        x.ms -= 600000
        for size in ("1.000", "2.000"):
            x.change(level=("99.5", size))
        book_agrees(node, x, "full")
        node.pause()
        try:
            for x.ms in range(x.ms + 1, x.ms + 100):
                x.send("books", dict(type="l2update", product_id=x.symbol, time=iso(x.ms),
                                     changes=[["sell", str(200 + n), "1"] for n in range(500)]))
            says("the spool is full")
            has_read(x, says)  # or the mark of the interruption may come before the asked time
        finally:
            node.resume()
        dropped = iso(x.ms - 1)

        def is_sound() -> bool:
            x.change()  # a snapshot waits for changes
            return isinstance(book(node, x, "full"), list)
        wait_until(lambda: "gap" in book(node, x, "full", "--at", dropped), "the doubt")
        wait_until(is_sound, "the doubt ends")
