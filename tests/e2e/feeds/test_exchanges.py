"""test_exchanges.py - each ready exchange, with made-up messages: every event once, right books, and gaps.

Apart from these tests, the mappings of derivatives, Gate and Hyperliquid were given tardis-node's recorded messages of
2026-08-22. For Binance, Coinbase, Deribit, Kraken and OKX, cryptofeed's recordings of 2021 and 2022 were compared with
a separate decoder. Those recordings use partly different channels or older APIs.
"""
import contextlib
import json
import os
import pathlib
import re
import subprocess
import tempfile
import time
import zlib
from collections.abc import Callable, Iterator
from decimal import Decimal
from typing import Any

import pytest

from exchange_rig import ANSWERS, CHANNELS, LONG_SILENCE_MS, REFUSALS, STALE_QUIET_MS, SYMBOLS, Exchange, Levels, iso
from sluice_node import BIN, WAIT_S, WORK, Failed, Node, ev, wait_until

READY = pathlib.Path(__file__).parents[3] / "userspace/programs/collect/exchanges"
TOPICS = {"binance": "btcusdt@trade btcusdt@bookTicker btcusdt@depth@100ms", "coinbase": "matches ticker level2_batch",
          "bybit": "publicTrade.BTCUSDT orderbook.1.BTCUSDT orderbook.50.BTCUSDT", "kraken": "trade ticker book",
          "deribit": "trades.BTC-PERPETUAL.100ms quote.BTC-PERPETUAL book.BTC-PERPETUAL.100ms",
          "okx": "trades-all bbo-tbt books", "gate": "spot.trades spot.book_ticker ob.BTC_USDT.400",
          "hyperliquid": "trades bbo l2Book"}


@pytest.fixture(scope="module")
def node() -> Node:
    one = Node()
    one.start()
    one.set("gaps.wait_ms", "50")
    return one


def variant(x: Exchange, **keys: int | str) -> str:
    """A user's copy of the ready file, without its pauses. An empty value removes a key."""
    hold_ms = 1 if x.name == "hyperliquid" else 600000  # no change follows its snapshots
    keys = dict(send_ms=1, connect_ms=1, rest_ms=1, overlap_ms=1, hold_ms=hold_ms) | keys
    path = pathlib.Path(tempfile.mkdtemp(dir=WORK), x.name + ".yaml")
    lines = [line for line in (READY / path.name).read_text().replace("fill_max: 1000", "fill_max: 2").splitlines()
             if line.split(":")[0].strip() not in keys]
    path.write_text("\n".join(lines + [f"{key}: {value}" for key, value in keys.items() if value != ""]))
    return str(path)


@contextlib.contextmanager
def collector(node: Node, x: Exchange, source: str, channels: str, *more: str,
              **keys: int | str) -> Iterator[Callable[[str], None]]:
    """Gives a function that waits until it has said some words."""
    file, before = variant(x, **keys), dict(x.subscriptions)
    log = pathlib.Path(file + ".log")
    with log.open("w") as stderr, subprocess.Popen(
            [os.path.join(BIN, "sluice"), "collect", file, *x.words(channels)[1:], *more, "--source", source,
             "--address", f"127.0.0.1:{node.port}", "--state", log.parent, "--collector", log.parent.name],
            stderr=stderr) as process:
        try:
            for channel in channels.split(","):
                x.wait_subscribed(channel, before[channel] + 1)
            yield lambda words: wait_until(lambda: words in log.read_text(), "the collector says " + words)
            process.terminate()
            assert process.wait(WAIT_S) == 0
        finally:
            process.kill()
            print(log.read_text())
    assert node.json("ledger", code=None)["events"]["total"]["conflict"] == 0


def stored(node: Node, source: str, detail: str) -> list[Any]:
    events = (ev.Event.FromString(raw) for _, _, raw in node.tail())
    return [e for e in events if e.source == source and e.HasField(detail)]


def symbol_of(x: Exchange) -> str:
    return x.symbol + ("_PERP" if x.name in ("binance-futures", "bybit") else "")


def book(node: Node, x: Exchange, source: str, *more: str) -> Any:
    """Its levels, or why it is doubtful."""
    text = node.cli("book", symbol_of(x), "--source", source, "--depth", "1000", "--json", *more, code=None).stdout
    b = json.loads(text or "{}", parse_float=Decimal)
    return b.get("attributes", {}).get("doubtful") or [[(Decimal(one["price"]), Decimal(one["size"]))
                                                       for one in b.get(side, [])] for side in ("bids", "asks")]


def exact(levels: list[Levels]) -> Any:
    return [[(Decimal(price), Decimal(size)) for price, size in side[:1000]] for side in levels]


def book_agrees(node: Node, x: Exchange, source: str) -> None:
    got: Any = None

    def agrees() -> bool:
        nonlocal got
        got = book(node, x, source)
        return bool(got == exact(x.levels()))

    try:
        wait_until(agrees, f"the book of {source} is the exchange's")
    except Failed as e:
        raise Failed(f"{e}\nlast got: {got}\nexpected: {exact(x.levels())}") from None


def changes(node: Node, source: str) -> list[Any]:
    return [e for e in stored(node, source, "orderbook")
            if not e.orderbook.is_snapshot and "interrupted" not in e.attributes]


def has_read(x: Exchange, says: Callable[[str], None]) -> None:
    x.send("books", REFUSALS[x.family])
    says("no such symbol")


def gaps(node: Node, stream: str) -> list[tuple[int, int]]:
    return [(int(g["first"]), int(g["last"])) for g in node.json("gaps", "--producer", stream, code=None)["gaps"]]


def run(node: Node, stream: str) -> Any:
    return next((r for r in node.json("gaps", "--runs", code=None)["runs"] if r["producer"] == stream), None)


def uncovered(node: Node, stream: str) -> int:
    """Also what is not open yet."""
    r = run(node, stream)
    return int(r["last"]) - int(r["first"]) + 1 - int(r["received"])


def trades_agree(node: Node, x: Exchange, source: str) -> None:
    assert sorted((int(e.trade.trade_id), e.symbol, e.timestamp_ns, Decimal(e.trade.price).scaleb(-e.trade.price_scale),
                   Decimal(e.trade.size).scaleb(-e.trade.size_scale), ev.Side.Name(e.trade.aggressor).lower())
                  for e in stored(node, source, "trade")) == [
        (t.number, symbol_of(x), t.ms * 10**6, Decimal(t.price), Decimal(t.size), t.side) for t in x.trades]


@pytest.mark.parametrize("name", SYMBOLS)
def test_two_collectors(node: Node, name: str) -> None:
    """the second one begins later, messages are repeated, and some have the same time"""
    depth = ["--depth", "10"] if name == "kraken" else []

    def play() -> None:
        for i in range(12):
            x.step_ms = int(i % 4 == 0)
            x.change(times=1 + i % 2, level=(f"{95.5 + i * 3 % 10}", f"{len(x.trades) + 1}.000"))
            x.trade(times=1 + i % 2)
            x.quote(times=1 + i % 2, sizes=("1", str(1 + i % 2)))
        if x.family == "binance":  # a snapshot is held until a change follows it
            wait_until(lambda: x.snapshots() >= x.subscriptions["books"], "snapshots")
        x.change(level=("99.5", "0.000"))
        book_agrees(node, x, name)
        wait_until(lambda: min(len(stored(node, name, d)) for d in ("trade", "quote")) >= len(x.trades), "all events")

    with Exchange(name, depth=10 if depth else 1000) as x, collector(node, x, name, ",".join(CHANNELS), *depth):
        play()
        with collector(node, x, name, ",".join(CHANNELS), *depth):
            play()
        x.step_ms = 1
        x.change(level=("99.5", "0.500"))
        book_agrees(node, x, name)
    assert all(f'"{topic}"' in "".join(x.received) for topic in TOPICS[x.family].split())
    trades_agree(node, x, name)
    assert [e.quote.ask_size for e in stored(node, name, "quote")] == [1, 2] * 12
    assert "interrupted" in book(node, x, name)
    sizes = [one.size for e in stored(node, name, "orderbook") if not e.orderbook.is_snapshot
             for one in (*e.orderbook.bids, *e.orderbook.asks) if one.size % 1000 == 0 < one.size]
    assert len(sizes) == len(set(sizes))


@pytest.mark.parametrize("name", sorted(SYMBOLS.keys() - {"bybit-spot", "hyperliquid"}))
def test_missing_change(node: Node, name: str) -> None:
    """a book begins again after a change that is missing or unreadable, and is never stored wrong"""
    source = "missing-" + name
    with Exchange(name) as x, collector(node, x, source, "books") as says:
        def settle(snapshots: int) -> None:
            x.change()
            wait_until(lambda: snapshots <= (x.snapshots() if x.family == "binance" else x.subscriptions["books"]),
                       "a snapshot")
            x.change()
            x.ms += 2
            x.change(level=("99.5", f"{snapshots}.000"))
            book_agrees(node, x, source)
        settle(1)
        before = x.ms
        x.change(times=0, level=("99.7", "7.000"))
        if name == "coinbase":
            x.send("books", '{"type":"l2upd')
        x.change(level=("99.8", "77.000"))
        says("is unreadable" if name == "coinbase" else "begins again")
        settle(2)
        assert "interrupted" in book(node, x, source, "--at", iso(before + 1))
        assert all(one.size != 77000 for e in stored(node, source, "orderbook") if not e.orderbook.is_snapshot
                   for one in e.orderbook.bids)


def test_reset_and_disconnect(node: Node) -> None:
    """numbers that begin again right after a snapshot are noticed, and a book without a connection is doubtful"""
    with Exchange("okx") as x, collector(node, x, "reset", "books", hold_ms=1) as says:
        book_agrees(node, x, "reset")
        previous, x.number, x.ms = x.number, 3, x.ms + 10
        x.book[0]["99.0"] = "7.000"
        x.send("books", x._book_message([("99.0", "7.000")], [], previous))
        says("its numbers have begun again")
        book_agrees(node, x, "reset")
        x.refusals = [(429, {})]
        x.drop()
        wait_until(lambda: "interrupted" in book(node, x, "reset"), "the book is doubtful")


def test_clock_ahead(node: Node) -> None:
    """a snapshot without a time waits for one from the exchange, also after a change without one"""
    with Exchange("coinbase") as x, collector(node, x, "ahead", "books", "A-B", hold_ms=1):
        x.ms -= 600000
        x.send("books", dict(type="l2update", product_id=x.symbol, changes=[["buy", "99.0", "1.500"]]))
        x.send("books", dict(type="snapshot", product_id="A-B", time=iso(x.ms), bids=[["1", "1"]], asks=[]))
        wait_until(lambda: stored(node, "ahead", "orderbook"), "a snapshot is released")
        for size in ("1.000", "2.000"):
            x.change(level=("99.5", size))
            book_agrees(node, x, "ahead")
        assert max(e.timestamp_ns for e in stored(node, "ahead", "orderbook")) == x.ms * 10**6


@pytest.mark.parametrize("name, leaves", [("coinbase", "first"), ("coinbase", "second"), ("kraken", "none")])
def test_start_within_a_moment(node: Node, name: str, leaves: str) -> None:
    """a second collector begins among changes of one time, and one of the two may stop among them"""
    source = "moment-" + leaves
    with Exchange(name, depth=2000) as x, contextlib.ExitStack() as first, contextlib.ExitStack() as second:
        x.book[1].update({f"{200 + i}.0": "1.000" for i in range(1100 * (name == "coinbase"))})
        first.enter_context(collector(node, x, source, "books"))
        for size, x.step_ms in enumerate((1, 5, 0, 0), 1):
            x.change(level=("99.5", f"{size}.000"))
        book_agrees(node, x, source)
        if leaves == "first":
            first.close()
        says = second.enter_context(collector(node, x, source, "books"))
        x.change(level=("99.5", "5.000"))
        if leaves == "second":
            has_read(x, says)
            second.close()
        x.change(level=("99.5", "6.000"))
        x.step_ms = 5
        x.change(level=("99.6", "7.000"))
        if leaves == "none":
            has_read(x, says)
        book_agrees(node, x, source)
    assert node.json("book", x.symbol, "--source", source)["attributes"]["ask_levels"] == str(len(x.book[1]))
    assert sorted(one.size // 1000 for e in changes(node, source) for one in e.orderbook.bids) == (
        [2, 3, 4, 7] if leaves == "first" else [2, 3, 4, 5, 6, 7])


@pytest.mark.parametrize("name", ["kraken", "okx"])
def test_late_first_change(node: Node, name: str) -> None:
    """a change is not moved behind a snapshot that was stored too soon"""
    with Exchange(name) as x, collector(node, x, "late-" + name, "books", hold_ms=1):
        book_agrees(node, x, "late-" + name)
        x.change(level=("99.5", "1.000"))
        book_agrees(node, x, "late-" + name)
        assert not changes(node, "late-" + name)


def test_stop_in_a_renewal(node: Node) -> None:
    """the mark follows the last change, also if only the old connection has had that"""
    with Exchange("okx") as x:
        with collector(node, x, "both", "books", hold_ms=1, overlap_ms=600000, renew_on="farewell"):
            old = set(x.subscribers["books"])
            x.ms += 10
            x.send("books", {"event": "farewell"})
            wait_until(lambda: len(stored(node, "both", "orderbook")) == 2, "both snapshots")
            x.subscribers["books"], x.step_ms = old, 10
            x.change(level=("99.5", "1.000"))
            book_agrees(node, x, "both")
        assert "interrupted" in book(node, x, "both")


@pytest.mark.parametrize("can_unsubscribe", [True, False])
def test_odd_books(node: Node, can_unsubscribe: bool) -> None:
    """negative sizes and the year 1 are read; a book that always fails is reported, and leaves the other one alone"""
    source, keys = f"odd-{can_unsubscribe}", {} if can_unsubscribe else {"unsubscribe": ""}
    with Exchange("coinbase") as x:
        bad = x.beside("A-B")
        x.book[0]["98.5"] = "-1.000"
        with collector(node, x, source, "books", bad.symbol, **keys) as says:
            del x.book[0]["98.5"]
            for n in range(1, 5):
                bad.wait_subscribed("books", n)
                x.change(level=("99.5", f"{n}.000"))
                bad.send("books", dict(type="l2update", product_id=bad.symbol, changes=[["buy", "x", "1"]]))
            says("A-B/books: its book has failed")
            assert x.subscriptions["books"] == (1 if can_unsubscribe else 4)
            x.change(level=("99.5", "5.000"))
            x.book[0]["99.6"] = "6.000"
            x.send("books", dict(type="l2update", product_id=x.symbol, time="0001-01-01T00:00:00.000000Z",
                                 changes=[["buy", "99.6", "6.000"]]))
            book_agrees(node, x, source)
    # A connection that is being replaced may bring its last change after the first ones of the next.
    times = [e.timestamp_ns - x.ms * 10**6 for e in changes(node, source) if e.symbol == x.symbol]
    assert [ns for ns in times if ns >= 0][-2:] == [0, 1]


@pytest.mark.parametrize("name", ["okx", "bybit", "bybit-spot", "deribit"])
def test_empty_quote(node: Node, name: str) -> None:
    """it withdraws the last prices"""
    source = "empty-" + name
    with Exchange(name) as x, collector(node, x, source, "quotes"):
        x.quote()
        x.quote(times=0)
        x.send("quotes", re.sub(r"\[\[.*?]]", "[]", json.dumps(x._quote_message("0", "0"))))
        wait_until(lambda: len(stored(node, source, "quote")) == 2, "both quotes")
    latest = node.json("query", "--latest", "--source", source)
    assert not latest.get("bidPrice") and not latest.get("askPrice")


@pytest.mark.parametrize("sizes", [["123456789012.12345678"], ["123456789012", "0.12345678"]])
def test_too_many_digits(node: Node, sizes: list[str]) -> None:
    """the collector and the book say that they round"""
    source = f"digits{len(sizes)}"
    with Exchange("deribit") as x:
        x.book[0].update(zip(("99.0", "98.0"), sizes))
        with collector(node, x, source, "books") as says:
            x.change(level=("99.5", "0.00000001"))
            says("is rounded")
            wait_until(lambda: "rounded up to 7" in book(node, x, source), "the book is shown")
    assert node.json("book", x.symbol, "--source", source)["bids"][0]["size"] == 1e-7


def test_quote_of_1970(node: Node, capsys: pytest.CaptureFixture[str]) -> None:
    """it is neither stored nor a loss"""
    with Exchange("kraken") as x, collector(node, x, "epoch", "quotes"):
        message = x._quote_message("1", "1")
        message["data"][0].update(timestamp=iso(0))
        x.send("quotes", message)
        x.quote(sizes=("2", "2"))
        assert wait_until(lambda: stored(node, "epoch", "quote"), "a quote")[0].quote.bid_size == 2
    assert "unreadable" not in capsys.readouterr().out


def test_quiet_renewal(node: Node) -> None:
    """a book that does not change gets its snapshot on the new connection"""
    with Exchange("binance") as x, collector(node, x, "calm", "books", hold_ms=1, ping_ms=50):
        x.change()
        book_agrees(node, x, "calm")
        first, = x.subscribers["books"]
        x.send("books", {"e": "serverShutdown", "E": x.ms})
        wait_until(lambda: first.closed, "the first connection is closed")
        book_agrees(node, x, "calm")


@pytest.mark.full
def test_fill_goes_on(node: Node) -> None:
    """a refused snapshot, trades that REST lacks, and a higher gap do not keep a gap from being filled"""
    def has(number: int) -> bool:
        return any(e.trade.sequence == number for e in stored(node, "on", "trade"))

    with Exchange() as x, collector(node, x, "on", "trades,books", "nosuch", rest_ms=50):
        x.oldest = 1004
        x.send("books", dict(e="depthUpdate", E=x.ms, s="NOSUCH", U=1, u=1, b=[["1", "1"]], a=[]))
        for times in [0] * 8 + [1, 0, 1]:
            x.trade(times)
        wait_until(lambda: has(1009), "the higher gap is filled")
        x.send("trades", x.trade_message(x.trades[0]))
        wait_until(lambda: has(1007), "the end of the lower gap is filled")


def test_checksum_of_pairs(node: Node) -> None:
    """without numbers, a signed checksum of bids and asks in turn decides"""
    with Exchange("okx") as x, collector(node, x, "pairs", "books") as says:
        for action, size, text in (("snapshot", "1", b"9.5:1:11:2"), ("update", "3", b"9.5:3:11:2"),
                                   ("update", "4", b"x")):
            x.send("books", {"arg": {"channel": "books", "instId": x.symbol}, "action": action, "data": [dict(
                bids=[["9.5", size, "0", "1"]], asks=[["11", "2", "0", "1"]], ts=x.ms + int(size),
                checksum=(zlib.crc32(text) ^ 2**31) - 2**31)]})
        says("its checksum is wrong")
    assert [one.size for e in stored(node, "pairs", "orderbook") for one in e.orderbook.bids if one.orders] == [1, 3]


def test_deep_snapshots(node: Node) -> None:
    """two snapshots of one time, whose second parts are equal, are both stored whole"""
    with Exchange("deribit", depth=2000) as x:
        x.book[1].update({f"{200 + i}.0": "1.000" for i in range(1100)})
        for n in (1, 2):
            x.book[0]["99.0"] = f"{n}.000"
            with collector(node, x, "deep", "books") as says:
                x.send("books", {"error": "that was all"})
                says("that was all")
        deep = node.json("book", x.symbol, "--source", "deep")
        assert deep["attributes"]["ask_levels"] == "1112" and Decimal(deep["bids"][0]["size"]) == 2


def test_gaps(node: Node) -> None:
    """REST fills gaps with the stream's own events; placeholders and a renewal leave none, and a stall leaves one"""
    with contextlib.ExitStack() as stack:
        def start(name: str, source: str, channels: str = "trades", **keys: int) -> Exchange:
            x = stack.enter_context(Exchange(name))
            stack.enter_context(collector(node, x, source, channels, **keys))
            return x

        renewed = start("okx", "renewed", "quotes", ping_ms=50)
        renewed.quote()
        first, = renewed.subscribers["quotes"]
        renewed.send("quotes", {"event": "notice", "code": "64008"})
        renewed.wait_subscribed("quotes", 2)
        renewed.step_ms = 100
        renewed.quote()
        wait_until(lambda: first.closed, "the first connection is closed")
        renewed.quote()

        futures = start("binance-futures", "placeholder")
        futures.oldest = 1003
        futures.trade()
        futures.send("trades", futures.trade_message(futures.trade(times=0)._replace(price="0")))
        futures.trade(times=0)
        futures.trade()

        stalled = start("bybit-spot", "stalled", ping_ms=50, stall_ms=700)
        # A slow machine may stall by itself, and miss a trade. No trade follows the stall.
        wait_until(lambda: stalled.trade() and stored(node, "stalled", "trade"), "a trade")
        stalled.stall()

        filled = [start(name, "fill-" + name)
                  for name in ("binance", "binance-futures", "coinbase", "deribit", "okx")]
        for x in filled:
            for times in (1, 0, 0, 0, 1, 0, 1):
                x.trade(times)
        for x in filled:
            wait_until(lambda: len(stored(node, "fill-" + x.name, "trade")) == 7, "the gaps are filled")
            x.send("trades", x.trade_message(x.trades[2]))
            x.trade()
        for x in filled:
            wait_until(lambda: stored(node, "fill-" + x.name, "trade")[-1].trade.sequence == 1007, "the last trade")
            wait_until(lambda: not gaps(node, f"fill-{x.name}/{symbol_of(x)}/trades"), "the gaps are closed")
            trades_agree(node, x, "fill-" + x.name)
        wait_until(lambda: gaps(node, "stalled/BTCUSDT/trades"), "the stall is a gap")
        assert '{"op":"ping"}' in stalled.received
        assert wait_until(lambda: gaps(node, "placeholder/BTCUSDT_PERP/trades"), "a gap") == [(1002, 1002)]
        assert not gaps(node, "renewed/BTC-USDT/quotes") and len(stored(node, "renewed", "quote")) == 3


def test_late_connection(node: Node) -> None:
    """what it has not delivered is a gap, although it still had messages after a second collector began"""
    lost = {}
    for name, channel, skew_ms in (("bybit", "trades", -60000), ("okx", "books", -60000), ("okx", "quotes", 3000),
                                   ("binance", "quotes", 0)):
        source, detail = f"lag-{name}-{channel}", channel[:-1].replace("book", "orderbook")

        def deliver(ms: int) -> None:
            x.ms, x.step_ms = ms, 0
            getattr(x, detail.replace("orderbook", "change"))()
            wait_until(lambda: len(changes(node, source) if channel == "books" else stored(node, source, detail))
                       == len(sent) + 1, "the event")
            sent.append(ms)

        with Exchange(name) as x, collector(node, x, source, channel):
            late, start, sent = set(x.subscribers[channel]), x.ms + skew_ms, list[int]()
            x.stall()
            x.subscribers[channel] = late
            deliver(start)
            x.subscribers[channel], x.ms, number = set(), start + 30, x.number
            x.number += 30
            lost[f"{source}/{symbol_of(x)}/{channel}"] = start + 20 if skew_ms else time.time_ns() // 10**6 + 1
            with collector(node, x, source, channel):
                deliver(start + 40)
                x.subscribers[channel], x.number = late, number
                deliver(start + 10)
    for stream, ms in lost.items():
        wait_until(lambda: any(first <= ms <= last for first, last in gaps(node, stream)), "the gap of " + stream)


def test_wrong_clock(node: Node) -> None:
    """times that cover nothing are the feed's error"""
    with Exchange("okx") as x, collector(node, x, "clock", "quotes") as says:
        x.ms -= 31 * 86400000
        x.quote()
        says("check this machine's clock")


def test_mute_trades(node: Node) -> None:
    """a connection that answers pings, but has missed the next one's only trade, does not cover the time between"""
    with Exchange("bybit-spot") as x, collector(node, x, "muted", "trades", renew_on="farewell"):
        x.ms, x.step_ms = x.ms - 60000, 100
        x.trade()
        old, = x.subscribers["trades"]
        x._call(old.transport.pause_reading)
        wait_until(lambda: stored(node, "muted", "trade"), "the first trade")
        x.send("trades", {"op": "farewell", "success": True})
        x.wait_subscribed("trades", 2)
        x.subscribers["trades"].discard(old)
        lost = x.trade(times=0)
        x.trade()
        wait_until(lambda: len(stored(node, "muted", "trade")) == 2, "the last trade")
        x._call(old.transport.resume_reading)
        wait_until(lambda: old.closed, "the first connection is closed")
    wait_until(lambda: any(first <= lost.ms <= last for first, last in gaps(node, "muted/BTCUSDT/trades")), "the gap")


@pytest.mark.parametrize("name, channel", [("bybit-spot", "trades"), ("binance", "quotes")])
@pytest.mark.parametrize("is_mute", [True, False])
def test_quiet_or_mute(node: Node, name: str, channel: str, is_mute: bool) -> None:
    """the time in which a connection answers pings is covered only by its next event, for which a renewal waits"""
    source = f"{name}-{is_mute}"
    x = Exchange(name)
    x.ms, x.step_ms = x.ms - 60000, 100
    with x, collector(node, x, source, channel, renew_on="farewell", ping_ms=20, hold_ms=1):
        def has_pongs() -> None:
            """The collector has had many turns."""
            n = x.pings
            wait_until(lambda: x.pings > n + 6, "pings")

        stream, event = f"{source}/{x.symbol}/{channel}", getattr(x, channel[:-1])
        event()
        event()
        wait_until(lambda: run(node, stream), "a report")
        old, = x.subscribers[channel]
        if is_mute:
            x.subscribers[channel].clear()
        has_pongs()
        if is_mute:
            event()
        lost_ms = time.time_ns() // 10**6 if name == "binance" else x.ms + 1 - is_mute
        has_pongs()
        x.ms += 100
        for n in (2, 3):  # the first successor is replaced in its turn
            for ws in x.subscribers[channel] - {old} or {old}:
                x.send_to(ws, ANSWERS[x.family] | {"op": "farewell"})
            x.wait_subscribed(channel, n)
            has_pongs()
        assert not old.closed
        for _ in range(3):
            event()
        wait_until(lambda: old.closed, "the first connection is closed")
        event()
    assert int(run(node, stream)["last"]) > lost_ms
    if is_mute:
        wait_until(lambda: any(first <= lost_ms <= last for first, last in gaps(node, stream)), "the gap")
    else:
        assert uncovered(node, stream) == 0


@pytest.mark.parametrize("name, channel, is_dead", [
    *((*case, is_dead) for is_dead in (True, False)
      for case in (("bybit-spot", "trades"), ("coinbase", "books"), ("binance", "books"))),
    ("okx", "trades", True), ("kraken", "books", True), ("okx", "books", False)])
def test_one_silent_symbol(node: Node, name: str, channel: str, is_dead: bool) -> None:
    """it is subscribed again while another one goes on, and its silence is a gap only if it has missed something"""
    source, x = f"one-{name}-{channel}-{is_dead}", Exchange(name)
    x.ms, x.step_ms = x.ms - 600000, 100
    other, stream = x.beside(x.symbol.replace("BTC", "ETH")), f"{source}/{x.symbol}/{channel}"

    def event(of: Exchange, times: int = 1) -> None:
        of.ms = max(x.ms, other.ms)
        if channel == "books":
            of.change(times, ("99.5", f"{of.ms % 10**6 + 1}.000"))
        else:
            of.trade(times)

    def go_on(symbols: list[Exchange], condition: Callable[[], Any], what: str) -> None:
        def step() -> Any:
            for one in symbols:
                event(one)
            return condition()
        wait_until(step, what)

    def both_have_begun() -> bool:
        events = changes(node, source) if channel == "books" else stored(node, source, "trade")
        return {e.symbol for e in events} == {x.symbol, other.symbol}

    quiet_ms = STALE_QUIET_MS if name == "coinbase" else LONG_SILENCE_MS
    with x, collector(node, x, source, channel, other.symbol, quiet_ms=quiet_ms, hold_ms=1):
        go_on([x, other], both_have_begun, "the first events")
        event(x)
        old, n = set(x.subscribers[channel]), x.subscriptions[channel]
        if is_dead:
            x._call(x.subscribers[channel].clear)
            event(x, times=0)
        elif name == "okx":
            x.number += 1  # the levels are the same
        x.ms = lost_ms = x.ms + 10000
        go_on([other], lambda: x.subscriptions[channel] > n, "a new subscription")
        if channel == "trades":
            event(x)
            wait_until(lambda: any(e.timestamp_ns == x.ms * 10**6 and e.symbol == x.symbol
                                   for e in stored(node, source, "trade")), "the last trade")
        go_on([other], lambda: all(ws.closed for ws in old), "the old connection is closed")
        if channel == "books":  # the snapshot is enough
            go_on([other], lambda: book(node, x, source) == exact(x.levels()), "the book is right")
            event(x)
            book_agrees(node, x, source)
    if (name, channel) == ("okx", "trades"):
        assert int(run(node, stream)["last"]) == x.trades[-1].number  # so the numbers show what is missing
        return
    assert int(run(node, stream)["last"]) >= lost_ms
    assert uncovered(node, stream) >= 10000 if is_dead else uncovered(node, stream) == 0
    if channel == "books":
        assert isinstance(book(node, x, source, "--at", iso(lost_ms - 1)), str) == is_dead


def test_quiet_beside_dead(node: Node) -> None:
    """the old connection stays for a quiet symbol, although it has missed an event of another one"""
    x = Exchange("bybit-spot")
    x.ms, x.step_ms = x.ms - 60000, 100
    quiet = x.beside("ETHUSDT")
    with x, collector(node, x, "beside", "trades", quiet.symbol, renew_on="farewell"):
        quiet.wait_subscribed("trades")
        quiet.trade()
        x.trade()
        old = x.subscribers["trades"].pop()
        x.send_to(old, {"op": "farewell", "success": True})
        quiet.wait_subscribed("trades", 2)
        x.trade()
        wait_until(lambda: run(node, "beside/BTCUSDT/trades") and uncovered(node, "beside/BTCUSDT/trades"), "a hole")
        quiet.trade()
        wait_until(lambda: old.closed, "the first connection is closed")
    assert uncovered(node, "beside/ETHUSDT/trades") == 0


def test_dead_before_the_snapshot(node: Node) -> None:
    """the old subscription dies while the new one waits for its snapshot, which swallows a change"""
    x = Exchange("binance")
    x.ms, x.step_ms = x.ms - 600000, 100
    with x, collector(node, x, "swallowed", "books", renew_on="farewell", hold_ms=1):
        x.change()
        book_agrees(node, x, "swallowed")
        old, = x.subscribers["books"]
        x.rest_is_open.clear()
        x.send_to(old, {"result": "farewell", "id": 1})
        x.wait_subscribed("books", 2)
        x.change(level=("99.5", "1.000"))
        book_agrees(node, x, "swallowed")
        x.subscribers["books"].remove(old)
        x.change(level=("99.5", "2.000"))
        lost_ms = x.ms
        x.change(level=("99.5", "3.000"))
        x.rest_is_open.set()
        wait_until(lambda: old.closed, "the first connection is closed")
        x.change()
        book_agrees(node, x, "swallowed")
    assert isinstance(book(node, x, "swallowed", "--at", iso(lost_ms)), str)
    assert uncovered(node, "swallowed/BTCUSDT/books") >= 100


def test_two_renewals_of_a_quiet_book(node: Node) -> None:
    """the same snapshot covers its silence, although the next renewal comes before the old connection is closed"""
    x = Exchange("okx")
    x.ms, x.step_ms = x.ms - 600000, 100
    with x, collector(node, x, "twice", "books", renew_on="farewell", hold_ms=1, overlap_ms=600000):
        x.change()
        book_agrees(node, x, "twice")
        for _ in range(2):
            x.ms += 10000
            x.send("books", {"event": "farewell"})
            wait_until(lambda: stored(node, "twice", "orderbook")[-1].timestamp_ns > x.ms * 10**6, "the next snapshot")
    assert uncovered(node, "twice/BTC-USDT/books") == 0


def test_quiet_book_in_a_renewal(node: Node) -> None:
    """its first change on the new connection is stored as a change, although the old one has gone"""
    with Exchange("coinbase") as x, collector(node, x, "still", "books", "A-B", renew_on="farewell", hold_ms=1):
        x.step_ms = 10
        for size in ("1.000", "2.000"):
            x.change(level=("99.5", size))
        old, = x.subscribers["books"]
        x.send("books", {"type": "farewell"})
        x.wait_subscribed("books", 2)
        x.ms += 10
        x.send("books", dict(type="snapshot", product_id="A-B", bids=[["1", "1"]], asks=[]))
        x.send("books", dict(type="l2update", product_id="A-B", time=iso(x.ms), changes=[["buy", "1", "2"]]))
        wait_until(lambda: old.closed, "the first connection is closed")
        x.change(level=("99.5", "3.000"))
        book_agrees(node, x, "still")
    assert [e.orderbook.bids[0].size for e in changes(node, "still") if e.symbol == x.symbol] == [2000, 3000]


def test_bans(node: Node) -> None:
    """Retry-After is obeyed, by the stream and by REST; an unknown symbol is named, and the others go on"""
    with Exchange() as x:
        x.refusals = [(429, {"Retry-After": "1"})]
        with collector(node, x, "bans", "books", "nosuch", hold_ms=1) as says:
            says("429")
            says('the symbol NOSUCH has the status 400: {"msg":"no such symbol"}')
            n, x.refusals = len(x.requests), [(418, {"Retry-After": "1"})]
            x.change()
            wait_until(lambda: len(x.requests) == n + 2, "the second request")
            x.change()
            book_agrees(node, x, "bans")
        assert all(x.requests[i + 1][0] - x.requests[i][0] >= 1 for i in (0, n))
    with Exchange("okx") as x, collector(node, x, "refused", "trades", "A-B") as says:
        says("no such symbol")


@pytest.mark.parametrize("words, error", [
    ("nosuch A", "no ready exchange (binance"),
    ("okx", "needs a list of symbols"),
    ('okx A"', "is no symbol"),
    ("okx a A", "named twice"),
    ("okx A --channels trade", "channels takes"),
    ("okx A --depth 5", "no choice of depth"),
    ("okx A --url ws://exchange.invalid/", "has no TLS"),
    ("okx A --url ws://127.0.0.1:1@exchange.invalid/", "has no TLS"),
    ("okx A --rest-url http://exchange.invalid/", "has no TLS"),
    ("okx A --url ws://exchange.invalid/ --insecure", ""),
    ("binance A --url ws://127.0.0.1:1/", "give rest_url"),
])
def test_check(node: Node, words: str, error: str) -> None:
    """--check connects nowhere"""
    done = node.cli("collect", "--check", "--url", "ws://127.0.0.1:1/", *words.split(), code=2 if error else 0)
    assert error in done.stderr.decode()
