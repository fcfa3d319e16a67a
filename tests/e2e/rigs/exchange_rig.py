"""A made-up exchange on loopback, with WebSocket and REST on one port. It speaks like the exchange that it is named
after, and sends only when the test says so:

    with Exchange("binance") as x:                # sluice collect *x.words("trades")
        x.wait_subscribed("trades")
        x.trade(); x.trade(times=0); x.trade(times=2); x.drop()

`times=0` skips a message, and `times=2` repeats it. x.trades, x.quotes and x.book are the truth.
"""
import asyncio
import copy
import http
import json
import random
import re
import ssl
import threading
import time
import urllib.parse
import zlib
from collections.abc import Callable, Coroutine
from datetime import datetime, timezone
from decimal import Decimal
from typing import Any, NamedTuple

from websockets.exceptions import ConnectionClosed
from websockets.legacy.protocol import broadcast
from websockets.legacy.server import serve

Levels = list[tuple[str, str]]
# A stall of the test is a true silence of its exchange. So a limit that must not be reached is at least this long.
LONG_SILENCE_MS = 5000
STALE_QUIET_MS = 5 * LONG_SILENCE_MS  # with this `quiet_ms`, a book that nothing checks goes stale after that silence
SYMBOLS = {"binance": "BTCUSDT", "binance-futures": "BTCUSDT", "bybit": "BTCUSDT", "bybit-spot": "BTCUSDT",
           "coinbase": "BTC-USD", "deribit": "BTC-PERPETUAL", "kraken": "BTC/USD", "okx": "BTC-USDT",
           "gate": "BTC_USDT", "hyperliquid": "kPEPE"}
CHANNELS = {"quotes": r"bookTicker|ticker|bbo|orderbook\.1\.|quote\.", "trades": r"[tT]rade|matches",
            "books": r"depth|level2|book|l2Book|obu"}
REFUSALS: dict[str, dict[str, Any]] = {
    "gate": {"event": "subscribe", "error": {"code": 2, "message": "no such symbol"}},
    "hyperliquid": {"channel": "error", "data": "no such symbol"},
    "coinbase": {"type": "error", "message": "no such symbol"},
    "kraken": {"method": "subscribe", "success": False, "error": "no such symbol"},
    "okx": {"event": "error", "code": "60018", "msg": "no such symbol"},
    "bybit": {"op": "subscribe", "success": False, "ret_msg": "no such symbol"}}
ANSWERS: dict[str, dict[str, Any]] = {
    "gate": {"channel": "spot.trades", "event": "subscribe", "error": None, "result": {"status": "success"}},
    "hyperliquid": {"channel": "subscriptionResponse", "data": {"method": "subscribe"}},
    "binance": {"result": None, "id": 1}, "coinbase": {"type": "subscriptions"},
    "kraken": {"method": "subscribe", "success": True}, "okx": {"event": "subscribe"},
    "bybit": {"op": "subscribe", "success": True}, "deribit": {"jsonrpc": "2.0", "id": 1, "result": []}}


class Trade(NamedTuple):
    number: int
    ms: int
    price: str
    size: str
    side: str  # the taker's


def iso(ms: int) -> str:
    return datetime.fromtimestamp(ms // 1000, timezone.utc).strftime(f"%Y-%m-%dT%H:%M:%S.{ms % 1000:03}000Z")


class Exchange:
    def __init__(self, name: str = "binance", tls: ssl.SSLContext | None = None, depth: int = 1000) -> None:
        self.name, self.family, self.symbol, self.depth = name, name.split("-")[0], SYMBOLS[name], depth
        self.trades: list[Trade] = []
        self.quotes: list[tuple[str, str]] = []  # the sizes of bid and ask
        self.book = [{f"{100 + sign * i}.0": "1.500" for i in range(1, 13)} for sign in (-1, 1)]
        self.ms, self.number = int(time.time() * 1000), 5000
        self.step_ms = 1
        self.pings = 0  # frames and texts
        self.oldest = 0  # the first trade that REST still has
        self.refusals: list[tuple[int, dict[str, str]]] = []  # status and headers for the next requests
        self.requests: list[tuple[float, str]] = []  # also handshakes
        self.received: list[str] = []
        self.subscribers: dict[str, set[Any]] = {channel: set() for channel in CHANNELS}
        self.subscriptions = dict.fromkeys(CHANNELS, 0)
        self.unsubscriptions = dict.fromkeys(CHANNELS, 0)
        self.refuses_whole = False  # one unknown symbol fails all symbols of its message
        self.others: list[Exchange] = []
        self.rest_is_open = threading.Event()  # until it is set, requests wait
        self.rest_is_open.set()
        self.random = random.Random(1)
        self.loop = asyncio.new_event_loop()
        self.thread = threading.Thread(target=self.loop.run_forever, daemon=True)
        self.thread.start()

        async def start() -> Any:
            return await serve(self._serve, "127.0.0.1", 0, process_request=self._request, ssl=tls,
                               ping_interval=None, close_timeout=0.1)
        self.server = self._await(start())
        self.port = self.server.sockets[0].getsockname()[1]
        self.url = f"ws{'s' if tls else ''}://127.0.0.1:{self.port}/ws"
        self.rest_url = f"http{'s' if tls else ''}://127.0.0.1:{self.port}"

    def __enter__(self) -> "Exchange":
        return self

    def __exit__(self, *_: object) -> None:
        self.drop()
        self._call(self.server.close)
        self._await(self.server.wait_closed())
        self.loop.call_soon_threadsafe(self.loop.stop)
        self.thread.join()
        self.loop.close()

    def words(self, channels: str = "trades,quotes,books") -> list[str]:
        return [self.name, self.symbol, "--url", self.url, "--rest-url", self.rest_url, "--channels", channels]

    def beside(self, symbol: str) -> "Exchange":
        """A further symbol of the same server."""
        other = copy.copy(self)
        other.symbol, other.trades, other.quotes, other.book = symbol, [], [], copy.deepcopy(self.book)
        other.subscribers, other.subscriptions = {channel: set() for channel in CHANNELS}, dict.fromkeys(CHANNELS, 0)
        other.unsubscriptions = dict.fromkeys(CHANNELS, 0)
        self.others.append(other)
        return other

    def wait_subscribed(self, channel: str, count: int = 1) -> None:
        """Waits until there have been so many subscriptions in all."""
        deadline = time.monotonic() + 60
        while self.subscriptions[channel] < count:
            assert time.monotonic() < deadline, (channel, self.subscriptions, self.received)
            time.sleep(0.01)

    def snapshots(self) -> int:
        """How many REST has given. The probe for an unknown symbol has the same path."""
        return sum("/depth" in path and "limit=1000" in path for _, path in self.requests)

    def send(self, channel: str, message: Any, times: int = 1) -> None:
        self._call(lambda: self._send(channel, message, times))

    def send_to(self, ws: Any, message: Any) -> None:
        self._call(lambda: broadcast([ws], json.dumps(message)))

    def drop(self) -> None:
        self._call(lambda: [ws.transport.abort() for ws in self.server.websockets])

    def stall(self) -> None:
        """The present connections stay open, and neither send nor answer."""
        def stall() -> None:
            for subscribers in self.subscribers.values():
                while subscribers:
                    subscribers.pop().transport.pause_reading()
        self._call(stall)

    def trade(self, times: int = 1) -> Trade:
        self.ms += self.step_ms
        t = Trade(1000 + len(self.trades), self.ms, f"{self.random.randrange(90, 110)}.5", self._size(),
                  self.random.choice(["buy", "sell"]))
        self.trades.append(t)
        self.send("trades", self.trade_message(t), times)
        return t

    def quote(self, times: int = 1, sizes: tuple[str, str] | None = None) -> None:
        self.ms += self.step_ms
        self.quotes.append(sizes or (self._size(), self._size()))
        self.send("quotes", self._quote_message(*self.quotes[-1]), times)

    def change(self, times: int = 1, level: tuple[str, str] | None = None) -> None:
        """Sets a level, or removes it with the size 0.000. Prices below 100 are bids."""
        def change() -> None:
            price, size = level or (f"{100 + self.random.choice([-1, 1]) * self.random.randrange(1, 20) / 2}",
                                    self.random.choice([self._size(), self._size(), "0.000"]))
            side, before, previous = int(float(price) > 100), self.levels(), self.number
            self.book[side][price] = size
            changes = [[one for one in now if one not in old] for now, old in zip(self.levels(), before)]
            if size == "0.000":
                changes[side].insert(0, (price, size))
            self.ms += self.step_ms or self.family == "hyperliquid"  # each of its books has another time
            self.number += 1 if self.family == "bybit" else 3
            self._send("books", self._book_message(changes[0], changes[1], previous), times)
        self._call(change)

    def levels(self) -> list[Levels]:
        """Bids and asks, the best first."""
        return [sorted((one for one in side.items() if float(one[1])), key=lambda one: sign * Decimal(one[0]))
                [:self.depth] for side, sign in zip(self.book, (-1, 1))]

    # --- messages ---

    def _wrap(self, topic: str, data: Any, kind: str = "update") -> Any:
        return {"binance": {"stream": f"{self.symbol.lower()}@{topic}", "data": data},
                "coinbase": data,
                "gate": {"channel": "spot." + topic, "event": "update", "result": data},
                "hyperliquid": {"channel": topic, "data": data},
                "kraken": {"channel": topic, "type": kind, "data": [data]},
                "okx": {"arg": {"channel": topic, "instId": self.symbol}, "action": kind, "data": [data]},
                "bybit": {"topic": f"{topic}.{self.symbol}", "type": kind.replace("update", "delta"), "ts": self.ms,
                          "data": data},
                "deribit": {"method": "subscription", "params": {"channel": f"{topic}.{self.symbol}", "data": data}},
                }[self.family]

    def _trade(self, t: Trade) -> tuple[str, Any]:
        s, (n, ms, price, size, side) = self.symbol, t
        return {"binance": ("trade", dict(e="trade", E=ms, s=s, t=n, p=price, q=size, T=ms, m=side == "sell")),
                "coinbase": ("", dict(type="match", trade_id=n, sequence=7 * n, product_id=s, price=price, size=size,
                                      time=iso(ms), side="buy" if side == "sell" else "sell")),
                "gate": ("trades", dict(id=n, id_market=n, create_time_ms=f"{ms}.000000", side=side, currency_pair=s,
                                        amount=size, price=price)),
                "hyperliquid": ("trades", [dict(coin=s, side="AB"[side == "buy"], px=price, sz=size, time=ms, tid=n)]),
                "kraken": ("trade", dict(symbol=s, side=side, price=price, qty=size, trade_id=n, timestamp=iso(ms))),
                "okx": ("trades-all", dict(instId=s, tradeId=str(n), px=price, sz=size, side=side, ts=str(ms))),
                "bybit": ("publicTrade", [dict(T=ms, s=s, S=side.title(), v=size, p=price, i=str(n))]),
                "deribit": ("trades", [dict(trade_seq=n, trade_id=str(n), timestamp=ms, price=price, amount=size,
                                            instrument_name=s, direction=side)])}[self.family]

    def trade_message(self, t: Trade) -> Any:
        return self._wrap(*self._trade(t))

    def _quote_message(self, bid: str, ask: str) -> Any:
        s, n, ms = self.symbol, len(self.quotes), self.ms
        more = dict(e="bookTicker", T=ms, E=ms) if self.name == "binance-futures" else {}
        topic, data = {
            "binance": ("bookTicker", dict(more, u=n, s=s, b="99", B=bid, a="101", A=ask)),
            "coinbase": ("", dict(type="ticker", sequence=n, product_id=s, time=iso(ms), best_bid="99",
                                  best_bid_size=bid, best_ask="101", best_ask_size=ask)),
            "gate": ("book_ticker", dict(t=ms, u=n, s=s, b="99", B=bid, a="101", A=ask)),
            "hyperliquid": ("bbo", dict(coin=s, time=ms, bbo=[dict(px="99", sz=bid), dict(px="101", sz=ask)])),
            "kraken": ("ticker", dict(symbol=s, bid=99, bid_qty=bid, ask=101, ask_qty=ask, timestamp=iso(ms))),
            "okx": ("bbo-tbt", dict(bids=[["99", bid, "0", "1"]], asks=[["101", ask, "0", "1"]], ts=str(ms), seqId=n)),
            "bybit": ("orderbook.1", dict(s=s, b=[["99", bid]], a=[["101", ask]], u=n)),
            "deribit": ("quote", dict(timestamp=ms, instrument_name=s, best_bid_price=99, best_bid_amount=bid,
                                      best_ask_price=101, best_ask_amount=ask))}[self.family]
        return self._wrap(topic, data, "snapshot")

    def _book_message(self, bids: Levels, asks: Levels, previous: int = 0) -> Any:
        """Without `previous` it is a snapshot, whose time is later than that of the next changes."""
        s, n, ms = self.symbol, self.number, self.ms + (0 if previous else 2)

        def sides(level: Callable[[str, str], Any]) -> dict[str, Any]:
            return {"bids": [level(*one) for one in bids], "asks": [level(*one) for one in asks]}
        digits = "".join(v.replace(".", "").lstrip("0")
                         for side in self.levels()[::-1] for one in side[:10] for v in one)
        more = dict(U=n - 1, pu=previous) if self.name == "binance-futures" else dict(U=previous + 1)
        topic, data = {
            "binance": ("depth@100ms", dict(more, e="depthUpdate", E=ms, s=s, u=n, b=bids, a=asks)),
            "coinbase": ("", dict(type="l2update", product_id=s, time=iso(ms),
                                  changes=[["buy", *one] for one in bids] + [["sell", *one] for one in asks])
                         if previous else dict(type="snapshot", product_id=s, bids=bids, asks=asks)),
            "gate": ("obu", dict(more if previous else dict(full=True), t=ms, s=f"ob.{s}.400", u=n,
                                 **{key: side for key, side in zip("ba", (bids, asks)) if side})),
            "hyperliquid": ("l2Book", dict(coin=s, time=self.ms, levels=[[dict(px=p, sz=q, n=1) for p, q in side]
                                                                         for side in self.levels()])),
            "kraken": ("book", dict(sides(lambda p, q: dict(price=p, qty=q)), symbol=s, timestamp=iso(ms),
                                    checksum=zlib.crc32(digits.encode()))),
            "okx": ("books", dict(sides(lambda p, q: [p, q, "0", "0"]), ts=str(ms), checksum=0, seqId=n,
                                  prevSeqId=previous or -1)),
            "bybit": ("orderbook.50", dict(s=s, b=bids, a=asks, u=n)),
            "deribit": ("book", dict(sides(lambda p, q: ["new", p, q]), type="change" if previous else "snapshot",
                                     timestamp=ms, instrument_name=s, change_id=n, prev_change_id=previous or None)),
        }[self.family]
        return self._wrap(topic, data, "update" if previous else "snapshot")

    def _rest(self, path: str, query: dict[str, str]) -> Any:
        if path.endswith("/depth"):
            more = dict(E=self.ms + 2) if self.name == "binance-futures" else {}
            return dict(more, lastUpdateId=self.number, bids=self.levels()[0], asks=self.levels()[1])
        if self.family == "binance":
            first = max(self.oldest, int(query.get("fromId", self.trades[-1].number + 1 - int(query["limit"]))))
            return [dict(id=t.number, price=t.price, qty=t.size, time=t.ms, isBuyerMaker=t.side == "sell")
                    for t in self.trades if t.number >= first][:int(query["limit"])]
        if self.family == "deribit":
            wanted = range(int(query.get("start_seq", 0)), int(query.get("end_seq", 0)) + 1)
            return {"result": {"trades": [self._trade(t)[1][0] for t in self.trades[::-1] if t.number in wanted]}}
        older = [self._trade(t)[1] for t in self.trades[::-1] if t.number < int(query["after"])][:int(query["limit"])]
        if self.family == "okx":
            return {"code": "0", "data": older}
        return [{key: t[key] for key in ("time", "trade_id", "price", "size", "side")} for t in older]

    # --- the server ---

    def _size(self) -> str:
        return f"{self.random.randrange(1, 9000) / 1000:.3f}"

    def _await(self, work: Coroutine[Any, Any, Any]) -> Any:
        return asyncio.run_coroutine_threadsafe(work, self.loop).result(60)

    def _call(self, function: Callable[[], Any]) -> None:
        async def call() -> None:
            function()
        self._await(call())

    def _send(self, channel: str, message: Any, times: int) -> None:
        for _ in range(times):
            broadcast(self.subscribers[channel], message if isinstance(message, str) else json.dumps(message))

    async def _request(self, target: str, _: Any) -> Any:
        self.requests.append((time.monotonic(), target))
        path, _, query = target.partition("?")
        if self.refusals:
            status, headers = self.refusals.pop(0)
            return http.HTTPStatus(status), headers, b"go away"
        if path == "/ws":
            return None
        if not self.rest_is_open.is_set():  # otherwise no change comes between a counted request and its answer
            await self.loop.run_in_executor(None, self.rest_is_open.wait, 60)
        x = next((x for x in (self, *self.others) if x.symbol in urllib.parse.unquote(target)), None)
        if x is None:
            return http.HTTPStatus.BAD_REQUEST, {}, b'{"msg":"no such symbol"}'
        return http.HTTPStatus.OK, {}, json.dumps(x._rest(path, dict(urllib.parse.parse_qsl(query)))).encode()

    def _symbols_in(self, request: Any) -> list[str]:
        """The symbols that a subscription or its end names, in the form that the exchange takes."""
        if self.family == "binance":
            return [topic.split("@")[0].swapcase() for topic in request["params"]]
        if self.family == "bybit":
            return [topic.split(".")[-1] for topic in request["args"]]
        if self.family == "deribit":
            return [topic.split(".")[1] for topic in request["params"]["channels"]]
        if self.family == "gate":
            return [topic.removeprefix("ob.").split(".")[0] for topic in request["payload"]]
        if self.family == "hyperliquid":
            return [request["subscription"]["coin"]]
        if self.family == "okx":
            return [topic["instId"] for topic in request["args"]]
        return list(request["product_ids"] if self.family == "coinbase" else request["params"]["symbol"])

    def _confirm(self, ws: Any, symbols: list[str], verb: str = "subscribe") -> None:
        """Accepts a message for these symbols, and names them if the exchange does that."""
        names: dict[str, list[dict[str, Any]]] = {
            "coinbase": [{"channels": [{"product_ids": symbols if verb == "subscribe" else []}]}],
            "deribit": [{"result": [f"channel.{symbol}.100ms" for symbol in symbols]}],
            "hyperliquid": [{"data": {"method": "subscribe", "subscription": {"coin": one}}} for one in symbols],
            "kraken": [{"result": {"symbol": symbol}} for symbol in symbols],
            "okx": [{"arg": {"instId": symbol}} for symbol in symbols]}
        for more in names.get(self.family, [{}]):
            broadcast([ws], json.dumps(ANSWERS[self.family] | more).replace('"subscribe"', f'"{verb}"'))

    def _subscription(self, ws: Any, channel: str, text: str) -> None:
        symbols = self._symbols_in(json.loads(text))
        named = [x for x in (self, *self.others) if x.symbol in symbols]
        if self.name == "bybit-spot" and len(symbols) > 10:
            named = []
        if len(named) < len(symbols) and self.family in REFUSALS:
            broadcast([ws], json.dumps(REFUSALS[self.family]))
            if self.refuses_whole or not named:
                return
        if "unsubscribe" in text.lower():
            self._confirm(ws, [x.symbol for x in named], "unsubscribe")
            for x in named:
                x.subscribers[channel].discard(ws)
                x.unsubscriptions[channel] += 1
            return
        self._confirm(ws, [x.symbol for x in named])
        for x in named:
            if channel == "books" and self.family != "binance":
                broadcast([ws], json.dumps(x._book_message(x.levels()[0], x.levels()[1])))
            x.subscribers[channel].add(ws)
            x.subscriptions[channel] += 1

    async def _serve(self, ws: Any) -> None:
        async def counted_pong(data: bytes) -> None:
            self.pings += 1
            await pong(data)
        pong, ws.pong = ws.pong, counted_pong
        try:
            async for text in ws:
                self.received.append(text)
                channel = next((name for name, words in CHANNELS.items() if re.search(words, text)), None)
                if channel is None:
                    self.pings += 1
                    await ws.send("pong")
                    continue
                self._subscription(ws, channel, text)
        except ConnectionClosed:
            pass
        finally:
            for subscribers in (one for x in (self, *self.others) for one in x.subscribers.values()):
                subscribers.discard(ws)
