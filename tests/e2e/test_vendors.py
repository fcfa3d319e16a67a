"""test_vendors.py - Databento's binary files, and a vendor's plain name as the format. tests/unit/data/formats.txt has
a sample of each format."""
import gzip
import json
import os
import struct
import subprocess

import pytest

from sluice_node import BIN, WAIT_S, WORK, Node

NS = 1704205800 * 10**9  # 2024-01-02T14:30:00Z
DAY = 86400 * 10**9
NO_PRICE = 2**63 - 1
SYMBOLS = [("AAA", 20240102, 20240103, "7"), ("BBB", 20240103, 20240104, "7")]
TRADES, MBP_1, MBP_10, OHLCV_1M, MBO = 4, 1, 2, 6, 0


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node
    with Node("vendors") as node:
        yield


def sluice(*args, is_refused=False):
    done = subprocess.run([os.path.join(BIN, "sluice"), *args], capture_output=True, text=True, timeout=WAIT_S,
                          env=dict(os.environ, XDG_STATE_HOME=os.path.join(WORK, "state")))
    assert (done.returncode != 0) == is_refused, done.stderr
    return done


def send(name, data, *args, is_refused=False):
    """Returns the messages, and the events that were stored."""
    send.calls = source = getattr(send, "calls", 0) + 1
    path = os.path.join(WORK, name)
    with open(path, "wb") as f:
        f.write(data)
    said = sluice("send", "--address", "127.0.0.1:%d" % node.port, "--source", "v%d" % source, path, *args,
                  is_refused=is_refused)
    rows = sluice("query", "--socket", node.socket, "--source", "v%d" % source, "--json", "--order", "log")
    return said.stderr, [json.loads(row) for row in rows.stdout.splitlines()]


def dbn(version, schema, records, symbols=SYMBOLS, stype=1):
    size = 22 if version == 1 else 71
    fixed = struct.pack("<16sH24x", b"TEST", schema)
    fixed += struct.pack("<8xBBB", stype, 0, 0) if version == 1 else struct.pack("<BBBH", stype, 0, 0, size)
    metadata = fixed.ljust(100, b"\0") + struct.pack("<II%dsIII" % size, 0, 1, b"AAA", 0, 0, len(symbols))
    for asked, first, end, found in symbols:
        metadata += struct.pack("<%dsIII%ds" % (size, size), asked.encode(), 1, first, end, found.encode())
    return b"DBN" + struct.pack("<BI", version, len(metadata)) + metadata + b"".join(records)


def tick(ns, price, action=b"T", side=b"B", levels=()):
    return struct.pack("<BBHIQqIccBBQiI", 12 + 8 * len(levels), len(levels), 2, 7, ns, price, 3, action, side, 0, 0,
                       ns + 5, 0, 9) + b"".join(struct.pack("<qqIIII", *level) for level in levels)


def pick(events, *names):
    return [tuple(e.get(name) for name in names) for e in events]


@pytest.mark.parametrize("version", [1, 2, 3])
def test_a_dbn_trade_has_the_symbol_of_its_day(version):
    records = [tick(NS, 10_250_000_000), tick(NS + DAY, -500_000_000, side=b"A"), tick(NS + 2 * DAY, 1, side=b"N")]
    said, events = send("t.dbn", dbn(version, TRADES, records))
    assert "DBN: the format databento" in said, said
    assert pick(events, "symbol", "price", "size", "aggressor") == [
        ("AAA", 10.25, 3, "buy"), ("BBB", -0.5, 3, "sell"), ("7", 1e-9, 3, None)]


def test_dbn_gives_quotes_books_and_bars():
    level, empty = (10**10, NO_PRICE, 5, 0, 2, 0), (NO_PRICE, NO_PRICE, 0, 0, 0, 0)
    _, events = send("q.dbn", dbn(3, MBP_1, [tick(NS, NO_PRICE, b"A", levels=[level])]))
    assert pick(events, "type", "bidPrice", "bidSize", "askPrice") == [("quote", 10, 5, None)]
    _, events = send("b.dbn", dbn(3, MBP_10, [tick(NS, 10**10, levels=[level] + 9 * [empty])]))
    assert pick(events, "bids", "price") == [([{"price": 10, "size": 5, "orders": 2}], None), (None, 10)]
    bar = struct.pack("<BBHIQqqqqQ", 14, 33, 2, 7, NS, 2 * 10**9, 4 * 10**9, 10**9, 3 * 10**9, 70)
    _, events = send("o.dbn", dbn(2, OHLCV_1M, [bar], [("7", 20240101, 20240109, "C,\"C")], stype=0))
    assert pick(events, "symbol", "open", "high", "low", "close", "volume") == [("C,\"C", 2, 4, 1, 3, 70)]


def test_a_long_packed_dbn_file_is_read_whole_and_a_broken_one_is_refused():
    data = dbn(3, TRADES, [tick(NS + i, 10**9 + i) for i in range(7000)])
    assert len(send("long.dbn.gz", gzip.compress(data, 1))[1]) == 7000
    for broken, sentence in ((data[:-1], "ends within record 7000"), (data[:150], "ends within its metadata"),
                             (dbn(3, MBO, []), "another schema"), (dbn(4, TRADES, []), "version 4"),
                             (dbn(3, MBP_1, [tick(NS, 1)]), "record 1 is not of the file's schema")):
        said, _ = send("broken.dbn", broken, is_refused=True)
        assert sentence in said, said


def test_a_vendors_name_chooses_among_its_formats():
    row = b"71,0.2015,50,901,903,1704205800010,False,True\n"
    said, events = send("a.csv", row, "--format", "binance", "--symbol", "A")
    assert "binance-aggtrades" in said and pick(events, "price") == [(0.2015,)], said
    said, _ = send("b.csv", b"time,price\n1704205800,1\n", "--format", "binance", is_refused=True)
    assert "binance-klines, binance-rest" in said, said
    # Without the vendor's name, these could be a bid and an ask.
    send("AAAUSD.csv", b"1704205800,12.1,12.2\n", is_refused=True)
    _, events = send("AAAUSD.csv", b"1704205800,12.1,12.2\n", "--format", "kraken")
    assert pick(events, "symbol", "price", "size") == [("AAAUSD", 12.1, 12.2)]


def test_weekly_bars_are_not_taken_for_daily_ones():
    for second, days in ((b"2024-01-02", 1), (b"2024-01-08", 7), (b"2024-02-01", 31)):
        rows = b"".join(day + b",1,3,1,2,2,5\n" for day in (b"2024-01-01", second))
        _, events = send("AAA.csv", b"Date,Open,High,Low,Close,Adj Close,Volume\n" + rows)
        assert int(events[0]["lengthNs"]) == days * DAY


def test_a_stream_of_lists_may_begin_with_objects():
    _, events = send("k.jsonl", b'{"event":"systemStatus","connectionID":1}\r\n'
                                b'[9,[["10.1","0.5","1704189600.5","s","l",""]],"trade","A/B"]\r\n{"event":"x"}\r\n')
    assert pick(events, "symbol", "price") == [("A/B", 10.1)]
