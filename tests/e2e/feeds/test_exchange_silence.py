"""test_exchange_silence.py - losses before a stream's first event, and in a silence that ends by itself."""
import pathlib
import time
from typing import Any

import pytest

from exchange_rig import STALE_QUIET_MS, Exchange, Trade
from sluice_node import Node, wait_until
from test_exchange_rest import Collector, Venue, collector, feed, stored
from test_exchange_streams import crowd, play_until
from test_exchange_watch import edited, pings_pass
from test_exchanges import book_agrees, run, uncovered


@pytest.fixture(scope="module")
def node() -> Node:
    one = Node()
    one.start()
    one.set("gaps.wait_ms", "50")
    return one


def trade(x: Exchange, times: int = 1, ahead_ms: int = 0) -> Trade:
    x.ms = time.time_ns() // 10**6 + ahead_ms
    return x.trade(times)


def owes(c: Collector) -> pathlib.Path:
    """Waits until the collector has noted a debt, and returns its folder."""
    wait_until(lambda: any(path.read_bytes() for path in c.log.parent.rglob("owed")), "a debt")
    return c.log.parent


def numbers(node: Node, source: str) -> list[int]:
    return sorted(e.trade.sequence for e in stored(node, source))


@pytest.mark.parametrize("name, fault", [("bybit-spot", "none"), ("bybit-spot", "outage"), ("gate", "outage"),
                                         ("bybit-spot", "dead"), ("bybit-spot", "renewal")])
def test_before_the_first_event(node: Node, name: str, fault: str) -> None:
    """an outage or a dead subscription leaves a gap; a quiet stream gets none, and takes no place in the cluster"""
    source = f"{name}-{fault}"
    with Venue(name) as x:
        quiet, = crowd(x, 1)
        keys = feed(x, source, "trades", x.symbol, quiet.symbol, overlap_ms=1)
        with collector(node, edited(keys, "\ntrades:\n", "\ntrades:\n  renew_on: goodbye\n")) as c:
            owes(c)
            x.wait_subscribed("trades")
            old, = x.subscribers["trades"]
            if fault == "dead":
                x._call(x.subscribers["trades"].clear)
                # The new subscription brings a trade at once, so the renewal cannot end without one.
                x.greetings["trades"] = [x.trade_message(trade(x, 0))]
            if fault == "outage":
                x.drop()
                x.wait_subscribed("trades", 2)
            elif fault != "none":
                x.send_to(old, {"op": "goodbye"})
                wait_until(lambda: not old.open, "the end of the renewal")
            trade(x)
            wait_until(lambda: stored(node, source) and run(node, f"{source}/{x.symbol}/trades"), "the trade")
            assert bool(run(node, f"{source}/{quiet.symbol}/trades")) == (source == "bybit-spot-outage")
    assert (uncovered(node, f"{source}/{x.symbol}/trades") > 0) == (fault in ("outage", "dead"))


@pytest.mark.parametrize("name", ["bybit-spot", "binance"])
def test_restart_before_the_first_trade(node: Node, name: str) -> None:
    """the trades since the first subscription are a gap or are fetched, and older ones are not owed"""
    source = "restart-" + name
    with Exchange(name) as x:
        keys = feed(x, source, "trades", x.symbol)
        if name == "binance":
            edited(keys, "fill_max: 1000", "fill_max: 2")
        trade(x, 0, -5000)
        with collector(node, keys) as c:
            folder = owes(c)
        lost = [trade(x, 0) for _ in range(5)]
        with collector(node, keys, folder=folder):
            x.wait_subscribed("trades", 2)
            trade(x)
            wait_until(lambda: len(stored(node, source)) >= (6 if name == "binance" else 1), "the trades")
    stream = f"{source}/{x.symbol}/trades"
    if name == "binance":
        assert (numbers(node, source), uncovered(node, stream)) == (list(range(1001, 1007)), 0)
    else:
        assert int(run(node, stream)["first"]) <= lost[0].ms and uncovered(node, stream) > 0


def test_unreadable_first_trade(node: Node) -> None:
    """it is fetched, although no number before it shows the hole"""
    with Exchange("binance") as x:
        trade(x, 0, -5000)
        with collector(node, feed(x, "garbled", "trades", x.symbol)) as c:
            owes(c)
            message = x.trade_message(trade(x, 0))
            message.get("data", message)["p"] = "nonsense"
            x.send("trades", message)
            trade(x)
            wait_until(lambda: numbers(node, "garbled") == [1001, 1002], "both trades")


def test_damaged_file_of_debts(node: Node) -> None:
    """a wrong time in it gives an error, and no gap of decades"""
    with Exchange("bybit-spot") as x:
        keys = feed(x, "rotten", "trades", x.symbol)
        with collector(node, keys) as c:
            folder = owes(c)
        path, = folder.rglob("owed")
        record = bytearray(path.read_bytes())
        record[-11] ^= 1  # bit 40 of the time
        path.write_bytes(record)
        with collector(node, keys, folder=folder) as c:
            c.says("the file owed is damaged")
            x.wait_subscribed("trades", 2)
            trade(x)
            wait_until(lambda: stored(node, "rotten"), "the trade")
    assert uncovered(node, f"rotten/{x.symbol}/trades") == 0


def test_trades_dead_from_the_start(node: Node) -> None:
    """the last trade of the REST API tells a dead stream from a thin one, and the lost trade is fetched"""
    with Venue() as x:
        thin, = crowd(x, 1)
        for one in (x, thin):
            trade(one, 0, -5000)
        with collector(node, feed(x, "born", "trades", x.symbol, thin.symbol) | {"silence": "200ms"}) as c:
            owes(c)
            trade(x, 0, 2000)
            c.says("BTCUSDT_PERP/trades: it has been silent")
            x.wait_subscribed("trades", 2)
            play_until([x.trade], lambda: 1001 in numbers(node, "born"), "the lost trade")
    assert thin.symbol not in c.log.read_text() and 1000 not in numbers(node, "born")


@pytest.mark.parametrize("name, dead, count", [("okx", "quotes", 14), ("coinbase", "trades", 6)])
def test_one_channel_implies_another(node: Node, name: str, dead: str, count: int) -> None:
    """trades imply quotes, and Coinbase's quotes imply trades"""
    with Exchange(name) as x:
        keys = feed(x, name, dead, x.symbol, ping_ms=60) | {"channels": ["trades", "quotes"], "silence": "400ms"}
        del keys["rest_url"]
        event: Any = x.trade if dead == "quotes" else x.quote
        with collector(node, keys) as c:
            for channel in keys["channels"]:
                x.wait_subscribed(channel)
            for _ in range(count):
                pings_pass(x, 3)
                event()
            c.says(f"/{dead}: it has been silent")
    assert dead == "trades" or uncovered(node, f"{name}/{x.symbol}/quotes") > 0


def test_stale_during_a_renewal(node: Node) -> None:
    """a renewal that brings no snapshot does not excuse the book's silence"""
    with Venue("coinbase") as x:
        crowd(x, 0)
        x.answers["ws"] = lambda _: 500 if x.subscriptions["books"] else None  # every renewal is refused
        keys = feed(x, "excused", "books", x.symbol, quiet_ms=7500, ping_ms=100)
        with collector(node, edited(keys, "\nbooks:\n", "\nbooks:\n  renew_on: goodbye\n")) as c:
            x.wait_subscribed("books")
            for size in ("1.000", "2.000"):
                x.change(level=("99.5", size))
            pings_pass(x, 2)
            # The collector allows four times the longest pause, and none was longer than the connection's age.
            read, connected = time.monotonic(), x.requests[0][0]
            pings_pass(x, 8)
            x.send("books", {"type": "goodbye"})
            pings_pass(x, 9)
            wait_until(lambda: time.monotonic() > read + 4 * (read - connected), "the silence is too long")
            pings_pass(x, 3)
            x.change()
            c.says("it was silent for long")


@pytest.mark.full
def test_late_and_busy(node: Node) -> None:
    """trades without numbers that begin long after the quotes, and are busy then, were dead before"""
    with Exchange("bybit-spot") as x:
        keys = feed(x, "late", "trades", x.symbol, ping_ms=60) | {"channels": ["trades", "quotes"], "silence": "11s"}
        with collector(node, keys):
            for count, has_trades in ((400, False), (130, True)):
                for _ in range(count):
                    pings_pass(x, 2)
                    x.quote()
                    trade(x, int(has_trades))
    assert uncovered(node, f"late/{x.symbol}/trades") > 11000


@pytest.mark.parametrize("source", ["deaf", "thin"])
def test_unchecked_book(node: Node, source: str) -> None:
    """after a long silence, only a snapshot makes the book certain, and an equal one leaves no gap"""
    with Exchange("coinbase") as x:
        crowd(x, 0)
        keys = feed(x, source, "books", x.symbol, quiet_ms=STALE_QUIET_MS, overlap_ms=1, ping_ms=60)
        with collector(node, keys) as c:
            x.wait_subscribed("books")
            old, = x.subscribers["books"]
            for size in ("1.000", "2.000"):
                x.change(level=("99.5", size))
            if source == "deaf":
                x.refusals = [(500, {})] * 100
                x.change(times=0, level=("99.7", "7.000"))
                wait_until(lambda: len(x.refusals) < 100, "an attempt to renew")
                x.change(level=("99.5", "3.000"))
                c.says("it was silent for long")
                x.refusals = []
            x.wait_subscribed("books", 2)
            pings_pass(x, 4)
            play_until([x.change], lambda: not old.open, "the end of the renewal")
            for size in ("4.000", "5.000"):
                x.change(level=("99.5", size))
            book_agrees(node, x, source)
    assert (uncovered(node, f"{source}/{x.symbol}/books") > 0) == (source == "deaf")
