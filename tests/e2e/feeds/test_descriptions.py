"""test_descriptions.py - the ready descriptions of exchanges: derivatives, batches, lists, addresses and notices."""
import contextlib
import http.server
import json
import re
import shlex
import subprocess
import tempfile
import threading
from collections.abc import Callable, Iterator
from decimal import Decimal
from pathlib import Path
from typing import Any

import pytest
from websockets.exceptions import ConnectionClosed

from exchange_rig import ANSWERS, SYMBOLS, Exchange
from sluice_node import BIN, WAIT_S, WORK, Node, wait_until
from test_exchanges import READY, book_agrees, collector, variant

PAGE = Path(__file__).parents[3] / "docs/collect/derivatives.md"
DERIVATIVES = "funding,open_interest,liquidations,mark_prices"
NEXT_MS, NEXT = 1798761600000, "2027-01-01T00:00:00.000000000Z"


@pytest.fixture(scope="module")
def node() -> Node:
    one = Node()
    one.start()
    return one


class Replay(Exchange):
    """Answers each subscription that has a text of `script` with that text's messages."""

    def __init__(self, name: str) -> None:
        self.script: dict[str, list[Any]] = {}
        super().__init__(name)

    def __enter__(self) -> "Replay":
        return self

    async def _request(self, target: str, _: Any) -> Any:
        self.requests.append((0, target))
        if target.startswith("/ws"):
            return None
        return http.HTTPStatus.OK, {}, json.dumps(self.script.get(target, [{}])[0]).encode()

    async def _serve(self, ws: Any) -> None:
        with contextlib.suppress(ConnectionClosed):
            async for text in ws:
                self.received.append(text)
                await ws.send(json.dumps(ANSWERS[self.family]))
                for message in (one for topic, many in self.script.items() if topic in text for one in many):
                    await ws.send(json.dumps(message))


@contextlib.contextmanager
def collecting(node: Node, *words: str) -> Iterator[Callable[[], str]]:
    """Gives a function that reads the collector's log."""
    log = Path(tempfile.mkdtemp(dir=WORK), "log")
    with log.open("w") as stderr, subprocess.Popen(
            [f"{BIN}/sluice", "collect", *words, "--address", f"127.0.0.1:{node.port}", "--state", log.parent,
             "--collector", log.parent.name], stderr=stderr) as process:
        try:
            yield log.read_text
            process.terminate()
            assert process.wait(WAIT_S) == 0
        finally:
            process.kill()
            print(log.read_text())


def query(node: Node, *words: str) -> list[Any]:
    return [json.loads(line, parse_float=Decimal) for line in node.cli(*words, code=None).stdout.splitlines()]


def events(node: Node, source: str) -> list[Any]:
    return query(node, "query", "--source", source, "--format", "json")


def script_of(x: Exchange) -> dict[str, list[Any]]:
    """One market in each exchange's words: 40 coins are open, and a long position of 2 is liquidated."""
    s, ms = x.symbol, x.ms
    if x.family == "binance":
        order = dict(s=s, S="SELL", q="3", z="2", p="49", ap="50", T=ms)
        mark = dict(e="markPriceUpdate", E=ms, s=s, p="50.50", r="-0.00002500", T=NEXT_MS)
        return {"btcusdt@markPrice": [{"data": mark}],
                "btcusdt@forceOrder": [{"data": dict(e="forceOrder", E=ms + 5, o=order)}],
                "/fapi/v1/openInterest?symbol=BTCUSDT": [dict(symbol=s, openInterest="40.000", time=ms)]}
    if x.family == "bybit":
        ticker = dict(symbol=s, markPrice="50.5", openInterest="80", fundingRate="-0.000025",
                      nextFundingTime=str(NEXT_MS))
        delta = dict(symbol=s, bid1Price="7", fundingRate="")
        return {"tickers." + s: [dict(topic="tickers." + s, ts=ms - 1, data=delta),
                                 dict(topic="tickers." + s, ts=ms, data=ticker)],
                "allLiquidation." + s: 2 * [dict(topic="allLiquidation." + s,
                                                 data=[dict(T=ms, s=s, S="Buy", v="2", p="50")])]}
    if x.family == "deribit":
        head = dict(instrument_name=s, timestamp=ms)
        trade = dict(head, trade_id="1", price=50.0, amount=100.0, direction="buy")
        state = dict(head, mark_price=50.5, open_interest=2020, current_funding=-2.5e-5)
        return {"ticker." + s: [x._wrap("ticker", state)],
                "trades." + s: [x._wrap("trades", [trade, dict(trade, trade_id="2", liquidation="M")])]}
    records: dict[str, dict[str, Any]] = {
        "funding-rate": dict(fundingRate="-0.000025", fundingTime=str(NEXT_MS), nextFundingTime=str(NEXT_MS + 1000)),
        "mark-price": dict(markPx="50.5"), "open-interest": dict(oi="4000", oiCcy="40"),
        "liquidation-orders": dict(details=[dict(side="sell", posSide="long", sz="200", bkPx="50", ts=str(ms))])}
    script = {topic: [x._wrap(topic, dict(record, instId=s, ts=str(ms)))] for topic, record in records.items()}
    script["liquidation-orders"][0]["data"].insert(0, dict(records["liquidation-orders"], instId="OTHER-USDT-SWAP"))
    return script


@pytest.mark.parametrize("name, interest, liquidated", [
    ("binance-futures", (40, "base", 40), (2, "base", 2)), ("bybit", (80, "both_sides", 40), (2, "base", 2)),
    ("deribit", (2020, "quote", 40), (100, "quote", 2)), ("okx", (4000, "contracts", 40), (200, "contracts", None))])
def test_derivatives(node: Node, name: str, interest: Any, liquidated: Any) -> None:
    """all exchanges give the same members, two collectors store each event once, and the manual's query works"""
    def total(outcome: str) -> int:
        return int(node.json("ledger", code=None)["events"]["total"][outcome])

    duplicates, sizes = total("duplicate"), ("size", "unit", "base_size")
    copies = 6 if name == "bybit" else 4  # its liquidation is repeated
    with Replay(name) as x:
        x.script = script_of(x)
        words = variant(x), *x.words(DERIVATIVES)[1:]
        with collecting(node, *words) as log, collecting(node, *words):
            wait_until(lambda: total("duplicate") >= duplicates + copies and len(events(node, name)) >= 4, "copies")
    found, symbol = events(node, name), x.symbol + "_PERP" * (x.symbol == "BTCUSDT")
    assert [e["symbol"] for e in found] == [symbol] * 4 and total("conflict") == 0
    assert {e["type"]: e["extra"] for e in found} == {
        "funding": dict(rate=Decimal("-0.000025"), next_time=None if name == "deribit" else NEXT),
        "mark_price": dict(price=50.5), "open_interest": dict(zip(sizes, interest)),
        "liquidation": dict(zip(sizes, liquidated), price=50, side="sell")}
    assert "unreadable" not in log() and "OTHER" not in log()
    assert node.cli("query", "--bars", "1m", "--symbol", symbol, "--format", "json").stdout == b""
    command, = re.findall(r"^sluice (query .*)", PAGE.read_text(), re.M)
    assert len(query(node, *shlex.split(command), "--source", name)) == (liquidated[2] is not None)


def test_equal_liquidations(node: Node) -> None:
    """an equal liquidation counts if it comes in another message, but not if the message is repeated"""
    with Replay("bybit") as x:
        topic, one = "allLiquidation." + x.symbol, dict(T=x.ms, s=x.symbol, S="Buy", v="2", p="50")
        first, second = (dict(topic=topic, ts=x.ms + n, data=[one, one]) for n in (1, 2))
        x.script = {topic: [first, second, first, dict(first, data=[dict(one, v="7")])]}
        with collecting(node, *x.words("liquidations"), "--source", "equal"):
            wait_until(lambda: any(e["extra"]["size"] == 7 for e in events(node, "equal")), "the last liquidation")
    assert sorted(e["extra"]["size"] for e in events(node, "equal")) == [2, 2, 2, 2, 7]


def test_odd_liquidations(node: Node) -> None:
    """both sides of a trade and equal trades count, a repeated one does not, and a bad size is reported"""
    with Replay("deribit") as x:
        x.symbol = "SOL_USDC-PERPETUAL"
        trade = dict(instrument_name=x.symbol, timestamp=x.ms, price=50, amount=3, direction="buy", liquidation="T")
        odd: list[dict[str, Any]] = [dict(amount='1,"x":2'), {}, dict(trade_id="1"), {}, dict(liquidation="MT")]
        x.script = {"trades.": [x._wrap("trades", [trade | dict(trade_id=str(i)) | one]) for i, one in enumerate(odd)]}
        with collecting(node, *x.words("liquidations"), "--source", "odd") as log:
            wait_until(lambda: len(events(node, "odd")) >= 4 and "is no number" in log(), "the liquidations")
    assert sorted((e["extra"]["side"], e["extra"]["base_size"]) for e in events(node, "odd")) == [
        ("buy", 3), ("buy", 3), ("buy", 3), ("sell", 3)]


@pytest.mark.parametrize("name", SYMBOLS)
def test_200_symbols(node: Node, name: str) -> None:
    """the messages that they take, with the description's pause between them, fit into 10 s"""
    text = (READY / f"{name}.yaml").read_text()
    assert re.search(r"^documented: 20\d\d-\d\d-\d\d, ", text, re.M)
    pause_ms = int((re.findall(r"^send_ms: (\d+)", text, re.M) or [250])[0])
    with Exchange(name) as x:
        others = [x.beside(f"S{i:03}") for i in range(199)]
        with collector(node, x, "many-" + name, "quotes", *(one.symbol for one in others)):
            for one in others:
                one.wait_subscribed("quotes")
        assert len(x.received) * pause_ms <= 10000


def entries(name: str, state: str, trading: Any, ended: Any) -> list[Any]:
    return [{name: "GONE", state: ended}, {name: "LIVE", state: trading}]


LISTS = {"binance": {"symbols": entries("symbol", "status", "TRADING", "BREAK")},
         "bybit": {"result": {"list": entries("symbol", "status", "Trading", "Closed"), "nextPageCursor": ""}},
         "coinbase": entries("id", "status", "online", "delisted"),
         "deribit": {"result": entries("instrument_name", "is_active", True, False)},
         "gate": entries("id", "trade_status", "tradable", "untradable"),
         "hyperliquid": {"universe": [{"name": "GONE", "isDelisted": True}, {"name": "LIVE"}]},
         "kraken": {"result": dict(zip("XY", entries("wsname", "status", "online", "delisted")))},
         "okx": {"data": entries("instId", "state", "live", "suspend")}}


@pytest.mark.parametrize("name", SYMBOLS)
def test_list(node: Node, name: str) -> None:
    """a pattern finds the symbols that trade"""
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.rfile.read(int(self.headers.get("Content-Length", 0)))
            self.send_response(200 if (self.command == "POST") == (name == "hyperliquid") else 405)
            self.end_headers()
            self.wfile.write(json.dumps(LISTS[x.family]).encode())
        do_POST = do_GET

    with Exchange(name) as x, http.server.HTTPServer(("127.0.0.1", 0), Handler) as rest:
        threading.Thread(target=rest.serve_forever, args=(0.02,), daemon=True).start()
        live = x.beside("LIVE")
        x.symbol, x.rest_url = "*E", f"http://127.0.0.1:{rest.server_port}"
        with collecting(node, variant(x), *x.words("quotes")[1:], "--source", "list-" + name):
            live.wait_subscribed("quotes")
        rest.shutdown()
        assert "GONE" not in "".join(x.received).upper()


def test_address_of_one_channel(node: Node) -> None:
    """it wins over the feed's address, and a feed without `channels` has the usual three"""
    with Exchange("bybit") as x, Exchange("bybit") as moved:
        with collecting(node, *x.words()[:-2], "--channel-url", "trades=" + moved.url, "--source", "moved"):
            moved.wait_subscribed("trades")
            x.wait_subscribed("quotes")
            x.wait_subscribed("books")
        assert not re.search("publicTrade|tickers|Liquidation", "".join(x.received))


@pytest.mark.parametrize("words, refusal", [
    ("okx A --channel-url trade=ws://127.0.0.1:1", "takes a channel and its address"),
    ("okx A --channel-url trades=ws://example.invalid", "has no TLS"),
    ("binance-futures A --channels open_interest --url ws://127.0.0.1:1", "give rest_url"),
    ("kraken A --channels funding", "has no funding")])
def test_refusals(words: str, refusal: str) -> None:
    """a feed that cannot work is refused before it connects"""
    result = subprocess.run([f"{BIN}/sluice", "collect", *words.split(), "--check"], capture_output=True, text=True)
    assert result.returncode == 2 and refusal in result.stderr


def test_symbol_in_address(node: Node) -> None:
    """a symbol is encoded in a query"""
    with Replay("binance-futures") as x:
        x.symbol = "币/A=B"
        with collecting(node, *x.words("open_interest"), "--source", "encoded"):
            wait_until(lambda: (0, "/fapi/v1/openInterest?symbol=%E5%B8%81%2FA%3DB") in x.requests, "the request")


@pytest.mark.parametrize("name, notice", [
    ("binance", {"stream": "!serverShutdown", "data": {"e": "serverShutdown", "E": 4711}}),
    ("gate", {"channel": "spot.system", "event": "update", "result": {"type": "upgrade", "msg": "4711"}}),
    ("kraken", {"channel": "status", "type": "update", "data": [{"system": "maintenance", "connection_id": 4711}]}),
    ("okx", {"event": "notice", "code": "64010", "msg": "4711"})])
def test_notice(node: Node, name: str, notice: Any) -> None:
    """an exchange's notice is logged"""
    with Exchange(name) as x, collector(node, x, "notice-" + name, "quotes") as says:
        x.send("quotes", notice)
        says("feed_notice")
        says("4711")


def test_change_without_levels(node: Node) -> None:
    """Gate's change that only moves the number on keeps the book in order"""
    with Exchange("gate") as x, collector(node, x, "bare", "books"):
        x.ms += 5
        for size in "2.000", "2.000", "3.000":
            x.change(level=("99.5", size))
        book_agrees(node, x, "bare")
        assert x.subscriptions["books"] == 1
