"""test_exchange_watch.py - streams of an exchange that are rare, paused, mistyped, or wait for a snapshot."""
import http.server
import json
import pathlib
import threading
from typing import Any

import pytest
from websockets.legacy.protocol import broadcast

from exchange_rig import Exchange
from sluice_node import Node, wait_until
from test_exchange_rest import Venue, collector, feed, stored
from test_exchange_streams import connections, crowd, play_until
from test_exchanges import run, uncovered


@pytest.fixture(scope="module")
def node() -> Node:
    one = Node()
    one.start()
    return one


def edited(keys: dict[str, Any], old: str, new: str) -> dict[str, Any]:
    """Changes the description of a feed."""
    path = pathlib.Path(keys["from"])
    assert old in path.read_text()
    path.write_text(path.read_text().replace(old, new))
    return keys


def pings_pass(x: Exchange, count: int) -> None:
    """Lets time pass by the collector's own clock."""
    pings = x.pings + count
    wait_until(lambda: x.pings >= pings, "pings")


@pytest.mark.parametrize("source", ["sparse", "whole"])
def test_rare_events_in_a_renewal(node: Node, source: str) -> None:
    """pongs do not cover the time of a dead subscription; any event of the whole market shows that one lives"""
    with Exchange("bybit-spot") as x:
        stranger, = crowd(x, 1)
        more = f"  sparse: true\n  renew_on: goodbye\n  whole_market: {json.dumps(source == 'whole')}\n"
        keys = feed(x, source, "trades", x.symbol, overlap_ms=1, ping_ms=50)
        with collector(node, edited(keys, "\ntrades:\n", "\ntrades:\n" + more)):
            x.wait_subscribed("trades")
            old, = x.subscribers["trades"]
            x.trade()
            x.ms += 10000
            if source == "sparse":
                x._call(x.subscribers["trades"].clear)
            x.send_to(old, {"op": "goodbye"})
            x.wait_subscribed("trades", 2)
            if source == "sparse":
                pings_pass(x, 20)
            else:
                stranger.subscribers = x.subscribers
                play_until([stranger.trade], lambda: not old.open, "the end of the renewal")
            x.trade()
            wait_until(lambda: len(stored(node, source)) == 2, "both trades")
    assert (uncovered(node, f"{source}/{x.symbol}/trades") > 0) == (source == "sparse")


def test_constant_funding_rate(node: Node) -> None:
    """tickers without a rate show that the old connection of a renewal has missed none"""
    class Tickers(Exchange):
        def _subscription(self, ws: Any, channel: str, text: str) -> None:
            super()._subscription(ws, channel, text)
            rate = dict(symbol=self.symbol, fundingRate="0.0001", nextFundingTime="1798761600000")
            broadcast([ws], json.dumps(self._wrap("tickers", rate)))

    def tick(**more: str) -> None:
        x.send("quotes", x._wrap("tickers", dict(more, symbol=x.symbol)))

    with Tickers("bybit") as x:
        x.ms -= 60000
        keys = feed(x, "constant", "funding", x.symbol, overlap_ms=1)
        with collector(node, edited(keys, "\nfunding:\n", "\nfunding:\n  renew_on: goodbye\n")):
            x.wait_subscribed("quotes")
            old, = x.subscribers["quotes"]
            x.ms += 10000
            x.send_to(old, {"op": "goodbye"})
            play_until([tick], lambda: not old.open, "the end of the renewal")
            x.ms += 10000
            tick(fundingRate="0.0002")
            wait_until(lambda: len(stored(node, "constant")) == 3, "all rates")
    assert uncovered(node, f"constant/{x.symbol}_PERP/funding") == 0


def test_many_refusals(node: Node) -> None:
    """repeated subscriptions move to a new connection, since OKX limits them for each"""
    with Exchange("okx") as x:
        with collector(node, feed(x, "spent", "trades", x.symbol, *(f"BAD{i}" for i in range(199)))):
            play_until([x.trade] * 100, lambda: connections(x) > 1, "a renewal")  # a busy line sends sooner
            assert len(x.received) >= 400


def test_mistyped_trades(node: Node) -> None:
    """the list tells a mistyped symbol from a thin one, here through a POST"""
    class Info(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            bodies.append((self.path, json.loads(self.rfile.read(int(self.headers["Content-Length"])))))
            self.send_response(200)
            self.end_headers()
            self.wfile.write(b'{"universe":[{"name":"THIN"}]}')

    class Deaf(Exchange):
        def _subscription(self, ws: Any, channel: str, text: str) -> None:
            pass

    bodies: list[Any] = []
    with Deaf() as x, http.server.HTTPServer(("127.0.0.1", 0), Info) as server:
        threading.Thread(target=server.handle_request, daemon=True).start()
        x.name, x.rest_url = "hyperliquid", f"http://127.0.0.1:{server.server_port}"
        with collector(node, feed(x, "typo", "trades", "TIHN", "THIN") | {"silence": "100ms"}) as c:
            c.says("TIHN/trades: the exchange's list lacks the symbol")
    assert bodies == [("/info", {"type": "meta"})] and "THIN" not in c.log.read_text()


def test_snapshot_fails(node: Node) -> None:
    """a book that gets changes and no snapshot is a failing stream"""
    with Venue() as x, collector(node, feed(x, "bare", "books", x.symbol)) as c:
        x.answers["depth"] = lambda query: 500 if query["limit"] != "5" else None
        x.wait_subscribed("books")
        x.change()
        c.says("books: the request for its snapshot has failed")


def test_snapshot_before_subscription(node: Node) -> None:
    """a snapshot for a lost connection does not stand in for the subscription on the next one"""
    with Exchange("binance-futures") as x:
        late, = crowd(x, 1)
        with collector(node, feed(x, "early", "books", x.symbol, late.symbol, topics_max=1, send_ms=700)):
            late.wait_subscribed("books")
            x.rest_is_open.clear()
            late.change()
            wait_until(x.snapshots, "the request")
            x._call(next(iter(x.subscribers["books"])).transport.abort)  # drop() would end the request, too
            x.wait_subscribed("books", 2)
            x.rest_is_open.set()
            late.wait_subscribed("books", 2)
            assert connections(x) == 2


def test_urgent_snapshot(node: Node) -> None:
    """a book that leaves its range does not wait for the first snapshots of all others"""
    with Exchange("binance") as x:
        others = crowd(x, 30)
        keys = feed(x, "urgent", "books", x.symbol, *(one.symbol for one in others), rest_ms=100)
        with collector(node, edited(keys, "\nbooks:\n", "\nbooks:\n  snapshot_levels: 12\n")):
            others[-1].wait_subscribed("books")
            x.change(level=("99.0", "2.000"))
            wait_until(lambda: stored(node, "urgent"), "the first snapshot")
            x.rest_is_open.clear()
            for one in others:
                one.change()
            for price in range(92, 100):
                x.change(level=(f"{price}.0", "0.000"))
            wait_until(lambda: any(e.orderbook.sequence == x.number for e in stored(node, "urgent")), "the changes")
            x.rest_is_open.set()

            def turns() -> list[int]:
                paths = [path for _, path in x.requests if "limit=1000" in path]
                return [i for i, path in enumerate(paths) if x.symbol in path][1:]
            assert wait_until(turns, "the second snapshot")[0] < len(others)


def test_old_trades_repeated(node: Node) -> None:
    """Kraken begins each subscription with a pair's last trades, which are no loss if they are too old"""
    with Venue("kraken") as x:
        x.ms -= 20 * 86400000
        x.greetings["trades"] = [x.trade_message(x.trade(times=0)) for _ in range(3)]
        x.ms += 20 * 86400000
        with collector(node, feed(x, "dormant", "trades", x.symbol)) as c:
            c.says("the exchange repeats events")
            x.drop()
            x.wait_subscribed("trades", 2)
            x.trade()
            wait_until(lambda: stored(node, "dormant"), "the new trade")
    stream = f"dormant/{x.symbol}/trades"
    assert (int(run(node, stream)["last"]), uncovered(node, stream)) == (1003, 0)
    assert "refus" not in c.log.read_text()
