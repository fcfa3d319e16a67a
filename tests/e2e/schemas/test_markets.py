"""test_markets.py - stored bars, cancels and corrections, and the largest values that an event may have: from every way
in, to every way out.
"""
import glob
import http.client
import json
import os
import time
from decimal import Decimal

import pytest

from kept_node import read_to_end, subscribed
from rule_rig import in_file, put, reaches
from sluice_node import (WAIT_S, WORK, Node, ev, expect, expect_equal, free_port, only_reason, places, stored, trade,
                         wait_until)

port, now_ns = free_port(), time.time_ns()
NOW = time.strftime("%Y-%m-%dT%H:%M:00Z", time.gmtime(now_ns // 10**9 - 60))
DAY_NS = 86400 * 10**9
BAR = {"type": "bar", "source": "vendor", "symbol": "KO", "timestamp": NOW, "open": 60.5, "high": 61.25, "low": 60,
       "close": 61, "volume": 1200.5, "length": "1m"}
# They differ only after their first 32 bytes, or where the index divides a long name.
SYMBOLS = ["X" * 28, "X" * 32, "X" * 32 + "A", "X" * 32 + "B", "X" * 30 + "Y" * 50, "X" * 79 + "A", "X" * 79 + "B"]


def ask(path, body=None, status=200):
    c = http.client.HTTPConnection("127.0.0.1", port, timeout=WAIT_S)
    c.request("POST" if body else "GET", path, body, {"Content-Type": "application/json"} if body else {})
    answer = c.getresponse()
    text = answer.read().decode()
    c.close()
    expect(answer.status == status, path, "gave", answer.status, text[:400])
    return json.loads(text, parse_float=Decimal)


def query(*args, of=None):
    lines = (of or node).cli("query", "--json", *args).stdout.splitlines()
    return [json.loads(line, parse_float=Decimal) for line in lines]


def send_text(text, *options, code=0):
    return node.cli("send", "--keep-both", "--address", "127.0.0.1:%d" % node.port, "--history", "--json-summary",
                    *options, text=text, code=code)


def send(*events, code=0):
    return send_text("\n".join(map(json.dumps, events)).encode(), "--json", "-", code=code)


def all_are_duplicates(source):
    """What each command prints of these events is the same events."""
    n = len(query("--source", source, "--as-sent"))
    for words, kind in ((("query", "--as-sent", "--json"), "--json"),
                        (("query", "--as-sent", "--format", "csv"), "--csv"),
                        (("tail", "--from", "first", "--no-follow", "--json"), "--json")):
        text = node.cli(*words, "--source", source).stdout
        summary = json.loads(send_text(text, kind, "-").stdout)
        expect_equal((summary["accepted"], summary["duplicates"]), (0, n), words)


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node
    with Node("markets", http__listen="127.0.0.1:%d" % port, rules__files_dir=WORK) as node:
        yield


@pytest.mark.prepares
def test_bars_go_in_and_out():
    ask("/ingest", json.dumps({**BAR, "id": "json", "trades": 7, "vwap": 60.875, "venue": "NYSE ARCA"}))
    table = "timestamp,open,high,low,close,volume,length\n" + "".join(
        "2024-%02d-01T00:00:00+09:00,%d,9,1,2,5,1mo\n" % (month, month) for month in (1, 2, 3))
    send_text(table.encode(), "--csv", "-", "--type", "bar", "--source", "vendor", "--symbol", "PEP", "--row-ids")
    bar, = query("--type", "bar", "--symbol", "KO")
    expect_equal({k: str(bar[k]) for k in ("open", "high", "low", "close", "volume", "lengthNs", "trades", "vwap")},
                 {"open": "60.5", "high": "61.25", "low": "60", "close": "61", "volume": "1200.5",
                  "lengthNs": "60000000000", "trades": "7", "vwap": "60.875"}, "the bar")
    expect_equal([e["lengthNs"] / DAY_NS for e in ask("/events?type=bar&symbol=PEP")["events"]], [31, 29, 31], "months")
    expect_equal([e["open"] for e in query("--where", '{"type": ["bar"], "open": [{"numeric": ["<", 3]}]}')], [1, 2],
                 "a pattern")
    expect_equal(query("--group-by", "type", "--source", "vendor"), [{"type": "bar", "events": 4}], "counts")
    all_are_duplicates("vendor")


def test_a_bar_is_compared_by_its_values():
    same = ev.Event.FromString(trade("compared", b"1"))
    same.MergeFrom(ev.Event(type=ev.BAR, bar={"high": 15, "price_scale": 1, "length_ns": 1}))
    stored(node.port, [same.SerializeToString()])
    with node.stream() as s:
        same.bar.high, same.bar.price_scale = 150, 2
        expect_equal(places(s.batch([same.SerializeToString()]), 1)[0][2], "duplicate", "another scale")
        same.bar.length_ns = 2
        expect_equal(only_reason(s.batch([same.SerializeToString()])), {"ID_CONFLICT"}, "another length")


@pytest.mark.parametrize("change, words", [
    ({"close": None}, "needs open, high, low and close"), ({"high": 59}, "high is below its low"),
    ({"length": None}, "without a length"), ({"length": 60}, "is not a length such as"),
    ({"lengthNs": 5}, "both length and length_ns"), ({"volume": -1}, "negative"), ({"price": 1}, "no member")])
def test_a_wrong_bar_is_named(change, words):
    said = ask("/ingest", json.dumps({**BAR, "id": "wrong", **change}), status=400)
    expect(words in json.dumps(said), said)


@pytest.mark.parametrize("parts, reason", [
    ({"type": ev.BAR, "bar": {"low": 1, "length_ns": 1}}, "VALUE_OUT_OF_RANGE"),
    ({"type": ev.BAR, "bar": {"high": 1}}, "VALUE_OUT_OF_RANGE"),
    ({"bar": {"length_ns": 1}}, "TYPE_DETAIL_MISMATCH"),
    ({"trade": {"cancels": "1", "corrects": "1"}}, "VALUE_OUT_OF_RANGE"),
    ({"trade": {"cancels": "1" * 65}}, "DECODE_BOUNDS"), ({"symbol": "S" * 81}, "DECODE_BOUNDS"),
    ({"type": ev.ORDERBOOK, "orderbook": {"bids": [{"price": 1}] * 1001}}, "DECODE_BOUNDS")])
def test_the_node_refuses(parts, reason):
    e = ev.Event.FromString(trade("wrong", b"1"))
    e.trade.price = e.trade.size = 0  # beside these, other data in the fields 12 and 13 is the producer's own
    e.MergeFrom(ev.Event(**parts))
    with node.stream() as s:
        expect_equal(only_reason(s.batch([e.SerializeToString()])), {reason}, "the reason")


def test_stored_bars_are_drawn():
    send({**BAR, "id": "day", "length": "1d", "high": 70})
    chart = node.cli("query", "--type", "bar", "--source", "vendor", "--format", "chart").stdout.decode()
    expect_equal([line.split()[0] for line in chart.splitlines() if "Z to " in line], ["KO", "KO", "PEP"], chart)
    expect("61.25" in chart and "70.0" in chart and "12-31" in chart, chart)
    node.cli("query", "--type", "trade", "--format", "chart", code=2)


def test_stored_bars_are_joined_for_the_page():
    send(*({**BAR, "symbol": "JOIN", "id": "join-%d" % n, "timestamp": "2024-01-02T14:3%d:00Z" % n} for n in range(7)))
    expect_equal([b["volume"] for b in ask("/bars?symbol=JOIN&type=_bar&length=5m")["bars"]], [6002.5, 2401], "volumes")


def test_cancels_and_corrections():
    of = {"type": "trade", "source": "tape", "symbol": "IBM", "timestamp": NOW}
    uuid = "0b8f7a52-5d2c-4a36-9d0e-6f1c2b3a4d5e"
    send({**of, "id": "1", "price": 180, "size": 5, "tradeId": uuid, "currency": "FDUSD"},
         {**of, "id": "2", "cancels": uuid}, {**of, "id": "3", "corrects": "other", "price": 181, "size": 1})
    sent = query("--source", "tape", "--as-sent")
    expect_equal([(e.get("price"), e.get("cancels"), e.get("corrects")) for e in sent],
                 [(180, None, None), (None, uuid, None), (181, None, "other")], "the events")
    expect(all(bar["low"] >= 180 for bar in query("--symbol", "IBM", "--bars", "1m")), "a cancel is no trade at 0")
    expect(b"no price" in send({**of, "id": "4", "corrects": uuid}, code=4).stderr, "a correction has a price")
    all_are_duplicates("tape")


def test_the_deepest_book():
    """with default settings, and with the longest numbers"""
    top = 2**63 - 2
    book = ev.Event(type=ev.ORDERBOOK, source="deep", id=b"tcp", symbol="S" * 80, timestamp_ns=now_ns, orderbook={
        "bids": [{"price": top - 1000 - n, "size": top, "orders": 2**32 - 1} for n in range(1000)],
        "asks": [{"price": top - 999 + n, "size": top, "orders": 2**32 - 1} for n in range(1000)],
        "price_scale": 18, "size_scale": 18, "is_snapshot": True, "venue": "V" * 32, "currency": "C" * 16})
    put(node, "deep", "deep", {"file": "deep.jsonl"})
    stored(node.port, [book.SerializeToString()])
    levels = [{"price": "%d.5" % (99999 - n), "size": "0.001"} for n in range(1000)]
    ask("/ingest", json.dumps({"type": "orderbook", "source": "deep", "id": "http", "timestamp": NOW, "bids": levels,
                               "asks": levels}))
    with subscribed(node, from_first=True, to_now=True, pattern='{"source": ["deep"]}') as s:
        expect_equal(read_to_end(s)[0].orderbook, book.orderbook, "a subscription")
    reaches(node, "deep", delivered=2)
    for way, events in (("query", query("--source", "deep")), ("HTTP", ask("/events?source=deep")["events"]),
                        ("a rule", in_file(node, "deep.jsonl"))):
        expect_equal([(len(e["bids"]), len(e["asks"])) for e in events], [(1000, 1000)] * 2, way)
    expect(b"bids[1000]" in node.cli("get", "--source", "deep", "tcp").stdout, "get")
    all_are_duplicates("deep")
    node.cli("config", "set", "event.bytes_max", "8000")
    book.id = b"limited"
    with node.stream() as s:
        expect_equal(only_reason(s.batch([book.SerializeToString()])), {"DECODE_BOUNDS"}, "a lowered limit")
    node.cli("config", "set", "event.bytes_max", "16384")


def test_other_things_may_be_called_bar():
    ask("/ingest?format=open", '{"type": "bar", "symbol": "OPEN", "close": 1, "drink": "tea"}')
    for events in query("--type", "bar", "--symbol", "OPEN"), ask("/events?type=bar&symbol=OPEN")["events"]:
        expect_equal([(e["type"], e["extra"]["drink"]) for e in events], [("bar", "tea")], "the format open")
    all_are_duplicates(events[0]["source"])
    node.cli("config", "set", "type.bar", "64")
    send({"type": "bar", "source": "own", "id": "1", "timestamp": NOW, "body": "tcp"},
         {**BAR, "type": "_bar", "source": "own", "id": "2"})
    ask("/ingest", json.dumps({"type": "bar", "source": "own", "id": "3", "timestamp": NOW, "body": "http"}))
    for name, ids in ("bar", ["1", "3"]), ("_bar", ["2"]):
        for events in query("--type", name, "--source", "own"), ask("/events?source=own&type=" + name)["events"]:
            expect_equal([e["id"] for e in events], ids, name)
    node.cli("config", "set", "type.bar", "")
    expect_equal([e["id"] for e in query("--type", "bar", "--source", "own")], ["2"], "the name is back")


def test_long_symbols_are_kept_apart():
    """in the open segment, in indexes and in packs"""
    def check(n):
        wanted = {symbol: 100 * (i + 1) for i, symbol in enumerate(SYMBOLS)}
        expect_equal({row["symbol"]: row["events"] for row in query("--group-by", "symbol", "--source", "long", of=n)},
                     dict.fromkeys(SYMBOLS, 40), "counts")
        for symbol, price in wanted.items():
            events = query("--symbol", symbol, of=n)
            expect_equal([(e["symbol"], e["price"]) for e in events], [(symbol, price)] * 40, "events")
            expect_equal((events[0].get("risk"), events[-1]["risk"]), (None, 0), "each symbol has its own usual price")
            expect_equal({(b["symbol"], b["low"], b["high"]) for b in query("--symbol", symbol, "--bars", "1h", of=n)},
                         {(symbol, price, price)}, "bars")
        said = n.cli("tail", "--from", "first", "--no-follow", "--symbol", SYMBOLS[-1]).stdout
        expect_equal(said.count(b"\n"), 40, "tail")

    def has(ending):
        return glob.glob(os.path.join(long.data, "log", "0*" + ending))

    long = Node("long", log__segment_bytes="1MiB", log__pack_padded_after_s=3600)
    with long:
        stored(long.port, [ev.Event(type=ev.TRADE, source="long", id=b"%d-%d" % (n, i), timestamp_ns=now_ns + n,
                                    symbol=symbol, trade={"price": 100 * (i + 1), "size": 1}).SerializeToString()
                           for n in range(40) for i, symbol in enumerate(SYMBOLS)])
        check(long)
        for n in range(300):
            stored(long.port, [trade("filler", b"%d" % n)])
        wait_until(lambda: has(".idx"), "the segment has its index")
        check(long)
    long.verify()
    long.configure({**long.keys, "log.pack_padded_after_s": 0})
    with long:
        wait_until(lambda: has(".pack") and len(has(".seg")) == 1, "the segment is packed")
        check(long)
    long.verify()
