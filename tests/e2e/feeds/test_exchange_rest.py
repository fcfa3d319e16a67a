"""test_exchange_rest.py - an exchange's REST API: fills, shared limits, polls, patterns, reloads and --probe."""
import asyncio
import contextlib
import gzip
import http
import json
import os
import pathlib
import re
import signal
import subprocess
import tempfile
import time
import urllib.parse
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from exchange_rig import Exchange
from sluice_node import BIN, WAIT_S, WORK, Node, ev, wait_until

READY = pathlib.Path(__file__).parents[3] / "userspace/programs/collect/exchanges"
HANGS = object()


class Venue(Exchange):
    """`answers` has a function of the query for the last part of a path. It returns a status, bytes, JSON, HANGS, or
    None for the usual answer. `greetings` has the messages that follow a subscription."""

    def __init__(self, name: str = "binance-futures") -> None:
        self.answers: dict[str, Callable[[dict[str, str]], Any]] = {}
        self.greetings: dict[str, list[Any]] = {}
        self.is_closing = asyncio.Event()
        super().__init__(name)

    def __enter__(self) -> "Venue":
        return self

    def __exit__(self, *_: object) -> None:
        self._call(self.is_closing.set)
        super().__exit__()

    def lists(self, *symbols: str) -> None:
        entries = [dict(symbol=s, status="TRADING") for s in symbols] + [dict(symbol="OLDUSDT", status="SETTLING")]
        self.answers["exchangeInfo"] = lambda _: dict(symbols=entries)

    def _subscription(self, ws: Any, channel: str, text: str) -> None:
        super()._subscription(ws, channel, text)
        for message in self.greetings.get(channel, []):
            self._send(channel, message, 1)

    async def _request(self, target: str, headers: Any) -> Any:
        path, _, query = target.partition("?")
        answer = self.answers.get(path.split("/")[-1], lambda _: None)(dict(urllib.parse.parse_qsl(query)))
        if answer is None:
            return await super()._request(target, headers)
        self.requests.append((time.monotonic(), target))
        if answer is HANGS:
            await self.is_closing.wait()
            answer = 500
        if isinstance(answer, int):
            return http.HTTPStatus(answer), {}, b"sorry"
        body = answer if isinstance(answer, bytes) else json.dumps(answer).encode()
        if "gzip" in headers.get("Accept-Encoding", ""):  # the server's short close_timeout would cut a long answer
            return http.HTTPStatus.OK, {"Content-Encoding": "gzip"}, gzip.compress(body, 1)
        return http.HTTPStatus.OK, {}, body


@pytest.fixture(scope="module")
def node() -> Node:
    one = Node()
    one.start()
    one.set("gaps.wait_ms", "50")
    return one


def description(x: Exchange, **keys: int) -> str:
    """A copy of the ready file with short pauses."""
    keys = dict(send_ms=1, rest_ms=1, connect_ms=1, hold_ms=1) | keys
    path = pathlib.Path(tempfile.mkdtemp(dir=WORK), x.name + ".yaml")
    text = (READY / path.name).read_text().replace("  poll:", "  poll_ms: 100\n  poll:")
    lines = [line for line in text.splitlines() if line.split(":")[0].strip() not in keys]
    path.write_text("\n".join(lines + [f"{key}: {value}" for key, value in keys.items()]))
    return str(path)


def feed(x: Exchange, source: str, channel: str, *symbols: str, **keys: int) -> dict[str, Any]:
    return {"from": description(x, **keys), "source": source, "channels": [channel], "symbols": list(symbols),
            "url": x.url, "rest_url": x.rest_url}


class Collector:
    def __init__(self, node: Node, *feeds: dict[str, Any], folder: pathlib.Path | None = None) -> None:
        folder = folder or pathlib.Path(tempfile.mkdtemp(dir=WORK))
        self.file, self.log = folder / "feeds.yaml", folder / "log"
        self.file.write_text(json.dumps(dict(feeds=feeds)))
        with self.log.open("w") as log:
            self.process = subprocess.Popen([os.path.join(BIN, "sluice"), "collect", "--config", self.file, "--state",
                                             folder, "--address", f"127.0.0.1:{node.port}"], stderr=log)

    def says(self, words: str, times: int = 1) -> None:
        wait_until(lambda: self.log.read_text().count(words) >= times, "the collector says " + words)

    def reload(self, *feeds: dict[str, Any], **options: str) -> None:
        self.file.write_text(json.dumps(dict(options, feeds=feeds)))
        self.process.send_signal(signal.SIGHUP)


@contextlib.contextmanager
def collector(node: Node, *feeds: dict[str, Any], folder: pathlib.Path | None = None) -> Iterator[Collector]:
    c = Collector(node, *feeds, folder=folder)
    with c.process:
        try:
            yield c
            c.process.terminate()
            assert c.process.wait(WAIT_S) == 0
        finally:
            c.process.kill()
            print(c.log.read_text())


def stored(node: Node, source: str) -> list[Any]:
    return [e for e in (ev.Event.FromString(raw) for _, _, raw in node.tail()) if e.source == source]


def gaps(node: Node, source: str) -> list[tuple[str, int, int]]:
    return sorted((g["producer"].split("/")[1].removesuffix("_PERP"), int(g["first"]), int(g["last"]))
                  for g in node.json("gaps", code=None)["gaps"] if g["producer"].startswith(source + "/"))


def test_left_out_ids(node: Node) -> None:
    """ids that an answer leaves out close a gap only between two trades of a whole answer that is in order"""
    def trades(*numbers: int, price: str = "1") -> list[Any]:
        return [dict(id=n, price=price, qty="1", time=x.ms, isBuyerMaker=True) for n in numbers]

    with Venue() as x, Venue("binance") as spot:
        answers = dict(WHOLE=trades(1000, 1002, 1004), LATE=trades(1002, 1004), SHORT=trades(1000, 1002),
                       CUT=json.dumps(trades(1000, 1004)).encode()[:-1], MIXED=trades(1000, 1004, 1002),
                       ODD=trades(1000) + trades(1002, price="x") + trades(1004), EMPTY=[], BROKEN=500, SLOW=HANGS)
        x.answers["trades"] = lambda query: answers[query["symbol"]]
        spot.answers["historicalTrades"] = lambda _: trades(1001, price="0") + trades(1003)
        markets = [x.beside(symbol) for symbol in answers]
        with collector(node, feed(x, "ids", "trades", *answers), feed(spot, "spot", "trades", spot.symbol)) as c:
            for market in (spot, *markets):
                market.wait_subscribed("trades")
                for times in (1, 0, 0, 0, 1):
                    market.trade(times)
            wait_until(lambda: all(any(f"trades?symbol={symbol}" in path for _, path in x.requests)
                                   for symbol in answers), "each gap is asked for")
            assert "trades of SLOW" not in c.log.read_text(), "the others have waited for its timeout"
            expected = [(symbol, 1001, 1003) for symbol in ("CUT", "ODD", "EMPTY", "BROKEN", "SLOW")]
            expected += [(symbol, 1001, 1001) for symbol in ("LATE", "MIXED")]
            expected += [(symbol, 1003, 1003) for symbol in ("SHORT", "MIXED")]
            wait_until(lambda: gaps(node, "ids") == sorted(expected), "only the proven ids are closed")
            wait_until(lambda: gaps(node, "spot") == [("BTCUSDT", 1002, 1002)], "only the placeholder is closed")
            answers["BROKEN"] = answers["WHOLE"]
            wait_until(lambda: ("BROKEN", 1001, 1003) not in gaps(node, "ids"), "a failed request is repeated")


def test_shared_ban(node: Node) -> None:
    """the ban of one feed stops the requests of another, whose polls then fail"""
    with Venue() as x:
        x.answers["openInterest"] = lambda q: dict(q, openInterest="7.5", time=time.time_ns() // 10**6)
        x.answers["depth"] = lambda query: 429 if query["limit"] != "5" else None
        with collector(node, feed(x, "held", "open_interest", "AUSDT", quiet_ms=3000),
                       feed(x, "banned", "books", x.symbol)) as c:
            x.wait_subscribed("books")
            wait_until(lambda: stored(node, "held"), "a value")
            x.change()
            c.says("all requests pause for 120 s")
            c.says("rate limit has left no turn")


def test_polls(node: Node) -> None:
    """a polled channel stores values, and one symbol's failure is reported and is a gap of that symbol alone"""
    with Venue() as x:
        faults: dict[str, int] = {}
        x.answers["openInterest"] = lambda q: faults.get(q["symbol"]) or dict(q, openInterest="7.5",
                                                                              time=time.time_ns() // 10**6)
        with collector(node, feed(x, "polled", "open_interest", "AUSDT", "BUSDT")) as c:
            wait_until(lambda: len(stored(node, "polled")) >= 4, "values")
            faults["AUSDT"] = 500
            c.says("AUSDT has the status 500")
            faults.clear()
            assert {gap[0] for gap in wait_until(lambda: gaps(node, "polled"), "a gap")} == {"AUSDT"}


def test_patterns(node: Node) -> None:
    """a pattern follows the list, and a list that fails, is cut or is empty removes nothing"""
    with Venue() as x:
        new = x.beside("NEWUSDT")
        x.lists(x.symbol, "BTCUSDC")
        with collector(node, feed(x, "listed", "trades", "*usdt", "*EUR", list_ms=20)) as c:
            c.says("1 symbol is added: BTCUSDT\n")
            c.says("*EUR: the pattern matches none")
            x.wait_subscribed("trades")
            good = x.answers["exchangeInfo"]({})
            bad = [500, good, b'{"symbols":[{"symbol":"A","status":"TRADING"}', good, dict(symbols=[]), good,
                   dict(symbols=[dict(symbol="A", status="TRADING"), dict(status="TRADING")]), good]
            x.answers["exchangeInfo"] = lambda _: bad.pop(0) if bad else good
            wait_until(lambda: not bad, "the bad lists are read")
            assert "removed:" not in c.log.read_text()
            x.lists(new.symbol)
            new.wait_subscribed("trades")
            wait_until(lambda: x.unsubscriptions["trades"], "the delisted symbol is left")
            new.trade()
            wait_until(lambda: stored(node, "listed"), "a trade of the new symbol")


def test_newly_listed(node: Node) -> None:
    """a symbol's trades between its listing and the next list are fetched, and its quotes are a gap"""
    with Venue() as x:
        new = x.beside("NEWUSDT")
        x.lists(x.symbol)
        both = dict(feed(x, "fresh", "trades", "*USDT", list_ms=20), channels=["trades", "quotes"])
        with collector(node, both):
            x.wait_subscribed("trades")
            x.wait_subscribed("quotes")
            new.ms = time.time_ns() // 10**6 + 1000
            new.trade()
            new.trade()
            x.lists(x.symbol, new.symbol)
            new.wait_subscribed("trades")
            new.trade()
            wait_until(lambda: sum(e.type == ev.TRADE for e in stored(node, "fresh")) == 3, "all trades")
            wait_until(lambda: "fresh/NEWUSDT_PERP/quotes" in node.cli("gaps", code=None).stdout.decode(), "a gap")
            assert {gap[0] for gap in gaps(node, "fresh")} == {"NEWUSDT"}


def test_reload(node: Node) -> None:
    """SIGHUP changes symbols and leaves the others alone; it names other changes, and a bad file changes nothing"""
    with Venue() as x:
        old, new, matched = (x.beside(symbol) for symbol in ("OLD", "NEW", "MATCHED"))
        x.lists("MATCHED")
        first = feed(x, "reloaded", "quotes", x.symbol, "OLD")
        with collector(node, first) as c:
            old.wait_subscribed("quotes")
            x.quote()
            c.reload(dict(first, symbols=["NEW"]), dict(first, name="bad", colour="red"))
            c.says("the reload has changed nothing")
            c.reload(dict(first, symbols=[x.symbol, "new", "M*"], silence="5s"), dict(first, name="more"), metrics="1")
            for words in ("`silence` needs a restart", "`metrics` needs a restart", "more: a new feed needs a restart"):
                c.says(words)
            x.step_ms = 100
            for market in (new, matched, x):
                market.wait_subscribed("quotes")
                market.quote()
            wait_until(lambda: old.unsubscriptions["quotes"] and len(stored(node, "reloaded")) == 4, "the change")
        assert (x.subscriptions["quotes"], x.unsubscriptions["quotes"], gaps(node, "reloaded")) == (1, 0, [])


def probe(x: Exchange, *words: str, code: int, **keys: int) -> str:
    home = tempfile.mkdtemp(dir=WORK)
    done = subprocess.run([os.path.join(BIN, "sluice"), "collect", description(x, **keys), "--probe", *words,
                           "--url", x.url, "--rest-url", x.rest_url, "--state", home],
                          capture_output=True, text=True, timeout=WAIT_S)
    print(done.stdout, done.stderr)
    assert done.returncode == code and not os.listdir(home)
    return re.sub(" +", " ", done.stdout)


def test_probe() -> None:
    """--probe tells decoded events from silence and from failures, and needs no cluster"""
    with Venue("binance") as x:
        x.answers["exchangeInfo"] = lambda _: dict(more="x" * (17 << 20), symbols=[dict(symbol=x.symbol,
                                                                                        status="TRADING")])
        trade = x.trade(times=0)
        x.greetings["trades"] = [{"e": "serverShutdown"}, x.trade_message(trade)]
        said = probe(x, "--channels", "trades", code=0)
        for words in ("as of 20", "list works 1 symbol", "trades works 1 event of BTCUSDT", "trades notice",
                      "fill works", "symbol works"):
            assert words in said
        x.lists(x.symbol)
        said = probe(x, "*USDT", "--channels", "quotes,books", code=5, quiet_ms=500)
        for words in ("*USDT matches 1", "quotes quiet", "books quiet", "snapshot works"):
            assert words in said
        x.greetings["trades"] = [x.trade_message(trade._replace(price="x"))]
        x.answers["historicalTrades"] = lambda _: b"<html>\x1b[2J"
        said = probe(x, x.symbol, "NOSUCH", "*EUR", "--channels", "trades", code=1)
        for words in ("trades FAILED a message is unreadable", "fill FAILED", "NOSUCH has the status 400",
                      "pattern FAILED", "books skipped"):
            assert words in said and "\x1b" not in said
