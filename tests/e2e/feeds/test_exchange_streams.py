"""test_exchange_streams.py - the trouble of one stream of an exchange is reported and mended, and stays with it."""
import json
import re
import time
from collections import Counter
from collections.abc import Callable
from typing import Any

import pytest
from websockets.legacy.protocol import broadcast

from exchange_rig import LONG_SILENCE_MS, REFUSALS, Exchange, iso
from sluice_node import Node, wait_until
from stalls import excused_by_stall, repeat_after_stall
from test_exchanges import READY, book, book_agrees, changes, collector, exact, run, stored, uncovered


@pytest.fixture(scope="module")
def node() -> Node:
    one = Node()
    one.start()
    return one


def crowd(x: Exchange, count: int) -> list[Exchange]:
    """Further symbols, whose times lie in the past, so that they can advance freely."""
    x.ms, x.step_ms = x.ms - 600000, 10
    return [x.beside(x.symbol.replace("BTC", f"S{i:03}")) for i in range(count)]


def connections(x: Exchange) -> int:
    return sum(path == "/ws" for _, path in x.requests)


def play_until(actions: list[Callable[[], Any]], condition: Callable[[], Any], what: str) -> None:
    def step() -> Any:
        for action in actions:
            action()
        return condition()
    wait_until(step, what)


def pace(x: Exchange, actions: list[Callable[[], Any]], count: int) -> None:
    """Plays before each of so many pings. The collector thus sees as many separate events, whoever stalls."""
    for _ in range(count):
        pings = x.pings
        play_until(actions, lambda: x.pings > pings, "a ping")


def longest_pause(times: list[float]) -> float:
    """A stall of the test is a true silence of its exchange, so a check for false alarms holds only without one."""
    return max(later - earlier for earlier, later in zip(times, times[1:]))


def failing(log: str) -> set[str]:
    return set(re.findall(r"([\w/-]+): (?:it has been silent|the exchange refuses|its book has failed)", log))


def test_one_checksum_of_200(node: Node) -> None:
    """the other 199 books lose no change and get no gap, and changes in flight do not fail the book again"""
    x = Exchange("kraken")
    others = crowd(x, 199)

    def change_all(size: int) -> None:
        for one in others:
            one.change(level=("99.5", f"{size}.000"))
            if one is others[100] and size == 3:
                x.change(times=0, level=("99.7", "7.000"))
            x.change(level=("99.5", f"{x.number}.000"))

    with x, collector(node, x, "crowd", "books", *(one.symbol for one in others)) as says:
        wait_until(lambda: all(one.subscriptions["books"] for one in others), "all subscriptions")
        assert sum("subscribe" in text for text in x.received) == 4
        for size in (1, 2, 3):  # the first change becomes part of the snapshot
            change_all(size)
        says("its checksum is wrong")
        x.wait_subscribed("books", 2)
        change_all(4)
        book_agrees(node, x, "crowd")
    counts = Counter(e.symbol for e in changes(node, "crowd"))
    assert {counts[one.symbol] for one in others} == {3}
    runs = [r for r in node.json("gaps", "--runs", code=None)["runs"] if r["producer"].startswith("crowd/")]
    assert len(runs) == 200
    assert [r["producer"] for r in runs if int(r["received"]) <= int(r["last"]) - int(r["first"])] == [
        "crowd/BTC/USD/books"]
    assert (connections(x), x.subscriptions["books"]) == (1, 2)
    assert {one.subscriptions["books"] for one in others} == {1}


@pytest.mark.parametrize("name, channel", [("bybit-spot", "trades"), ("okx", "books")])
def test_dead_beside_thin(node: Node, name: str, channel: str, capsys: pytest.CaptureFixture[str]) -> None:
    """a busy stream that dies is reported and subscribed again alone; a thin one is left in peace"""
    repeat_after_stall(lambda number: dead_beside_thin(node, name, channel, f"dead{number}-{name}", capsys))


def dead_beside_thin(node: Node, name: str, channel: str, source: str, capsys: pytest.CaptureFixture[str]) -> None:
    capsys.readouterr()  # discards the log of an earlier attempt
    x = Exchange(name)
    busy, thin = crowd(x, 2)
    sends: list[Any] = [one.trade if channel == "trades" else one.change for one in (x, busy, thin)]
    event, busy_send, thin_event = sends
    stream = f"{source}/{x.symbol}/{channel}"
    times: list[float] = []

    def busy_event() -> None:
        busy_send()
        times.append(time.monotonic())

    with x, collector(node, x, source, channel, busy.symbol, thin.symbol, "--silence", "1s", ping_ms=60):
        busy_event()
        thin_event()
        pace(x, [event, busy_event], 14)
        x._call(x.subscribers[channel].clear)
        x.ms += 10000
        play_until([event, busy_event], lambda: x.subscriptions[channel] >= 2 or longest_pause(times) > 3,
                   "a new subscription")
        with excused_by_stall(longest_pause(times), 3):  # the collector has then learnt to expect long pauses
            assert x.subscriptions[channel] >= 2
        thin_event()
        renewed_ns = x.ms * 10**6
        play_until([event, busy_event], lambda: any(
            e.symbol == x.symbol and e.timestamp_ns > renewed_ns
            for e in stored(node, source, "trade") or changes(node, source)), "a further event")
    assert uncovered(node, stream) >= 10000
    with excused_by_stall(longest_pause(times), 0.8):  # an alarm for another stream is then correct
        assert failing(capsys.readouterr().out) == {stream}
        assert [uncovered(node, f"{source}/{one.symbol}/{channel}") for one in (busy, thin)] == [0, 0]
        assert connections(x) == busy.subscriptions[channel] == thin.subscriptions[channel] == 1


def test_snapshot_within_the_silence(node: Node) -> None:
    """a dead book becomes certain again, although its new snapshot is dated before the end of the reported silence"""
    x = Exchange("okx")
    busy, = crowd(x, 1)
    with x, collector(node, x, "revived", "books", busy.symbol, "--silence", "1s", ping_ms=60):
        pace(x, [x.change, busy.change], 20)
        x._call(x.subscribers["books"].clear)
        x.change()
        play_until([busy.change], lambda: x.subscribers["books"], "a new subscription")
        x.ms += 100000
        x.change()
        play_until([x.change], lambda: int((run(node, "revived/BTC-USDT/books") or {}).get("received", 0)) > 50000,
                   "the report")
        book_agrees(node, x, "revived")


def test_renewal_of_a_dead_book(node: Node) -> None:
    """its gap ends at the new snapshot, also if that comes before the new connection's first change"""
    x = Exchange("binance-futures")
    crowd(x, 0)
    with x, collector(node, x, "mended", "books", renew_on="farewell", hold_ms=1, overlap_ms=600000):
        x.change()
        book_agrees(node, x, "mended")
        old = x.subscribers["books"].pop()
        x.change(level=("99.5", "7.000"))
        x.send_to(old, {"result": "farewell", "id": 1})
        x.wait_subscribed("books", 2)
        wait_until(lambda: sum(e.orderbook.is_snapshot for e in stored(node, "mended", "orderbook")) == 2, "a snapshot")
        for _ in range(3):
            x.change()
        book_agrees(node, x, "mended")
    assert uncovered(node, "mended/BTCUSDT_PERP/books") > 0
    assert not isinstance(book(node, x, "mended", "--at", iso(x.ms - 5)), str)


def test_snapshot_ahead_of_the_stream(node: Node) -> None:
    """a snapshot without a time does not pass for the book of the time at which a lagging stream is"""
    x = Exchange("binance")
    crowd(x, 0)
    with x, collector(node, x, "lagging", "books", hold_ms=1, ping_ms=60):
        late = []
        for size in ("1.000", "2.000"):
            x.change(times=0, level=("99.5", size))
            late.append(x._book_message([("99.5", size)], [], x.number - 3))
        x.send("books", late[0])
        wait_until(x.snapshots, "the snapshot")
        pace(x, [], 4)
        x.send("books", late[1])
        book_agrees(node, x, "lagging")
    assert {e.timestamp_ns for e in stored(node, "lagging", "orderbook")} == {x.ms * 10**6}


def test_snapshot_of_a_lagging_successor(node: Node) -> None:
    """it is not stamped before a change that it has and that only the old connection has brought"""
    def snapshots() -> list[int]:
        return [e.timestamp_ns for e in stored(node, "successor", "orderbook")
                if e.orderbook.is_snapshot and e.symbol == x.symbol and e.orderbook.sequence == x.number]

    x = Exchange("binance")
    other, = crowd(x, 1)
    with x, collector(node, x, "successor", "books", other.symbol, hold_ms=1, ping_ms=60, overlap_ms=600000):
        x.change()
        book_agrees(node, x, "successor")
        old, = x.subscribers["books"]
        x.ms += 50000
        x.change(times=0, level=("99.5", "7.000"))
        x.send_to(old, {"e": "serverShutdown", "E": x.ms})
        other.wait_subscribed("books", 2)
        other.change()
        wait_until(lambda: x.snapshots() >= 3, "the new snapshots")
        pace(x, [other.change], 8)
        x.send_to(old, x._book_message([("99.5", "7.000")], [], x.number - 3))
        wait_until(snapshots, "the snapshot is stored")
    assert snapshots() == [x.ms * 10**6]


def test_renewal_during_a_renewal(node: Node) -> None:
    """it waits until the old connection has passed its coverage on"""
    with Exchange("binance") as x, collector(node, x, "hurried", "quotes", ping_ms=60, overlap_ms=2000):
        x.quote()
        old, = x.subscribers["quotes"]
        for count in (2, 3):
            x.send("quotes", {"e": "serverShutdown", "E": x.ms})
            x.wait_subscribed("quotes", count)
            pace(x, [], 6)
            if count == 2:
                x.quote()
                wait_until(lambda: len(stored(node, "hurried", "quote")) == 2, "the second quote")
        wait_until(lambda: old.closed, "the first connection is closed")
    assert uncovered(node, "hurried/BTCUSDT/quotes") == 0


def test_unreadable_quote(node: Node) -> None:
    """only its own symbol gets a gap, although the description names no member with the symbol"""
    x = Exchange("okx")
    other, = crowd(x, 1)
    with x, collector(node, x, "garbled", "quotes", other.symbol):
        for size in ("1", "x", "3"):
            other.quote()
            x.quote(sizes=(size, size))
        wait_until(lambda: len(stored(node, "garbled", "quote")) == 5, "the other quotes")
    assert uncovered(node, f"garbled/{x.symbol}/quotes") > 0 == uncovered(node, f"garbled/{other.symbol}/quotes")


class Mute(Exchange):
    """It forgets the first subscription of its last symbol."""

    def _subscription(self, ws: Any, channel: str, text: str) -> None:
        request = json.loads(text)
        request["args"] = [one for one in request["args"] if self.subscriptions[channel] or self.symbol in str(one)]
        super()._subscription(ws, channel, json.dumps(request))


def test_never_began(node: Node) -> None:
    """a book whose subscription is acknowledged, and brings no snapshot, is reported and subscribed again"""
    x = Mute("okx")
    mute, = crowd(x, 1)
    with x, collector(node, x, "never", "books", mute.symbol, "--silence", "1s", hold_ms=1) as says:
        play_until([x.change], lambda: book(node, mute, "never") == exact(mute.levels()), "the book")
        says(f"never/{mute.symbol}/books: it has been silent")
    assert connections(x) == 1


class Strict(Exchange):
    """It refuses a whole message for the symbol BAD-USD, in the ways that `manner` lists."""
    manner = ""

    def _subscription(self, ws: Any, channel: str, text: str) -> None:
        if "BAD-USD" not in text:
            super()._subscription(ws, channel, text)
            return
        if "says" in self.manner:
            reason = {"reason": "BAD-USD is not a valid product"} if "names" in self.manner else {}
            broadcast([ws], json.dumps(REFUSALS[self.family] | reason))
        if "closes" in self.manner:
            ws.transport.close()


@pytest.mark.parametrize("manner", ["says", "says-names", "says-names-closes", "closes"])
def test_bad_symbol_in_a_batch(node: Node, manner: str, capsys: pytest.CaptureFixture[str]) -> None:
    """it alone is reported, and the others are subscribed, although they have no events that would show it"""
    x = Strict("coinbase")
    x.manner = manner
    good = [x, *crowd(x, 5)]
    with x, collector(node, x, manner, "trades", "BAD-USD", *(one.symbol for one in good[1:])) as says:
        says("BAD-USD/trades: the exchange refuses")
        wait_until(lambda: all(any(ws.open for ws in set(one.subscribers["trades"])) for one in good), "subscriptions")
        for one in good:
            one.trade()
        wait_until(lambda: len(stored(node, manner, "trade")) == len(good), "all trades")
    assert failing(capsys.readouterr().out) == {f"{manner}/BAD-USD/trades"}
    assert "closes" in manner or connections(x) == 1


class Omitting(Exchange):
    """It has the symbol `omitted`, but neither confirms nor refuses its subscription."""
    omitted = ""

    def _symbols_in(self, request: Any) -> list[str]:
        return [symbol for symbol in super()._symbols_in(request) if symbol != self.omitted]


@pytest.mark.parametrize("name", ["coinbase", "deribit", "hyperliquid", "kraken", "okx"])
def test_left_out_of_the_confirmation(node: Node, name: str, capsys: pytest.CaptureFixture[str]) -> None:
    """it alone fails, although the confirmed symbol has no event either, and it is subscribed again"""
    assert "\nconfirm_ms: " in (READY / f"{name}.yaml").read_text()
    x, source = Omitting(name), "omits-" + name
    routed = x.beside("ROUTED")
    x.omitted = routed.symbol
    with x, collector(node, x, source, "trades", routed.symbol, confirm_ms=LONG_SILENCE_MS) as says:
        says(f"{source}/ROUTED/trades: the exchange refuses the subscription: it has not confirmed")
        x.omitted = ""
        routed.wait_subscribed("trades")
        x.trade()
        routed.trade()
        wait_until(lambda: len(stored(node, source, "trade")) == 2, "both trades")
    assert failing(capsys.readouterr().out) == {f"{source}/ROUTED/trades"}
    assert (connections(x), x.subscriptions["trades"]) == (1, 1)


def test_several_connections(node: Node, capsys: pytest.CaptureFixture[str]) -> None:
    """more symbols than one connection takes; a notice is shown; a dormant pair's first ticker is no wrong clock"""
    x = Exchange("okx")
    dormant, *others = crowd(x, 4)
    dormant.ms -= 40 * 86400000
    with x, collector(node, x, "spread", "quotes", *(one.symbol for one in (dormant, *others)), symbols_max=2) as says:
        for one in (x, dormant, *others):
            one.wait_subscribed("quotes")
            one.quote()
        x.send("quotes", {"event": "notice", "code": "64010", "msg": "this port will close"})
        says("this port will close")
        wait_until(lambda: all(run(node, f"spread/{one.symbol}/quotes") for one in (x, *others)), "all quotes")
    assert connections(x) == 3
    assert "this machine's clock" not in capsys.readouterr().out
