"""test_tables.py - no value of a table is misread, and Sluice's own CSV comes back as it was stored."""
import csv
import datetime
import decimal
import io
import json
import os
import random
import re
import socket
import time
import urllib.error
import urllib.request
import zoneinfo

import pytest

from sluice_node import WAIT_S, Node, Stream, ev, expect, expect_equal, free_port

chance = random.Random(16)
port = free_port()
DAY = 86400


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node
    node = Node("tables", http__listen="127.0.0.1:%d" % port)


def http(path, body=None):
    request = urllib.request.Request("http://127.0.0.1:%d%s" % (port, path), body, {"Content-Type": "application/json"})
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=WAIT_S) as answer:
            return answer.read()
    except urllib.error.HTTPError as refusal:
        return b"%d " % refusal.code + refusal.read()


def send(table, *options, code=0):
    return node.cli("send", "--keep-both", "--address", "127.0.0.1:%d" % node.port, "--history", "--json-summary",
                    "--csv", "-", *options, code=code,
                    text=table if isinstance(table, bytes) else table.encode())


def trades(table, source, *options, code=0):
    """Sends a table. Returns the source's events, and the messages."""
    said = send(table, "--type", "trade", "--source", source, "--row-ids", *options, code=code).stderr.decode()
    lines = node.cli("query", "--json", "--order", "log", "--source", source).stdout.splitlines()
    return [json.loads(line, parse_float=decimal.Decimal) for line in lines], said


def column(events, member):
    return [str(e[member]) for e in events]


@pytest.mark.prepares
def test_start():
    """a node starts"""
    node.start()
    node.cli("config", "set", "type.news", "64")


def test_offsets():
    """UTC+3 is refused everywhere with the offset to write, and that one is ahead of UTC"""
    table = "timestamp,price,size\n2024-07-01 09:30:00,10,1\n"
    events, said = trades(table, "offset", "--time-zone", "UTC+3", code=4)
    expect(not events and "+03:00" in said, said)
    expect(b"-05:00" in node.cli("query", "--time-zone", "GMT-5", code=2).stderr, "query offers an offset")
    answer = http("/events?time-zone=UTC+3")
    expect(answer.startswith(b"400") and b"+03:00" in answer, answer)
    events, _ = trades(table, "offset", "--time-zone", "+03:00")
    expect_equal(column(events, "timestamp"), ["2024-07-01T06:30:00.000000000Z"], "the time")
    answer = http("/events?source=offset&count&from=2024-07-01T09:30&to=2024-07-01T09:31&time-zone=+03:00&format=csv")
    expect_equal(answer, b"events\n1\n", "a plus that is not escaped")


def local_times(zone):
    """Times of the zone's clocks on both sides of each change from 1971 to 2045, and in its gap or fold."""
    def offset(s):
        return int(datetime.datetime.fromtimestamp(s, zone).utcoffset().total_seconds())

    found, step = [400 * DAY, 20000 * DAY, 100000 * DAY], 25 * DAY
    offsets = [(s, offset(s)) for s in range(400 * DAY, 27500 * DAY, step)]
    for (low, before), (high, after) in zip(offsets, offsets[1:]):
        if before == after:
            continue
        while high - low > 1:
            middle = (low + high) // 2
            low, high = (middle, high) if offset(middle) == before else (low, middle)
        found += [high + o + d for o in (before, offset(high)) for d in (-1, 0)]
    return [datetime.datetime(1970, 1, 1) + datetime.timedelta(seconds=s) for s in found]


def test_every_zone():
    """send, query and HTTP read every zone of tzdata as Python's zoneinfo does"""
    misleading = re.compile(r"[EM]ST|Etc/GMT[-+][1-9].*")  # test_readings.py has these
    names = sorted(name for name in zoneinfo.available_timezones() if not misleading.fullmatch(name))
    expect(len(names) > 400, "the package tzdata is installed")
    trades("timestamp,price,size\n1999-07-15T12:00:00Z,1,1\n", "noon")
    known = {}
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sink:
        sink.bind(("127.0.0.1", 0))
        sink.settimeout(WAIT_S)
        for name in names:
            zone = zoneinfo.ZoneInfo(name)
            with open(os.path.join("/usr/share/zoneinfo", name), "rb") as f:
                rules = f.read()
            times = known[rules] = known.get(rules) or local_times(zone)
            both = [[int(t.replace(tzinfo=zone, fold=fold).timestamp()) for fold in (0, 1)] for t in times]
            wanted = [(i, first) for i, (first, second) in enumerate(both) if first == second]
            table = "id,timestamp\n" + "".join("%d,%s\n" % row for row in enumerate(times))
            node.cli("send", "--udp", "--address", "127.0.0.1:%d" % sink.getsockname()[1], "--csv", "-", "--type", "64",
                     "--source", "z", "--time-zone", name, "--skip-bad", "--batch", "1000", "--datagram-bytes", "60000",
                     text=table.encode(), code=0 if len(wanted) == len(times) else 4)
            got = []
            while len(got) < len(wanted):
                data = sink.recv(65536)
                events = [ev.Event.FromString(data)] if data[0] == 8 else ev.EventBatch.FromString(data).events
                got += [(int(e.id), e.timestamp_ns // 10**9) for e in events]
            expect_equal(got, wanted, name)
            noon = datetime.datetime.fromtimestamp(932040000, zone).strftime("%Y-%m-%dT%H:%M:%S")
            expect_equal(node.cli("query", "--source", "noon", "--count", "--time-zone", name, "--from", noon,
                                  "--to", noon + ".1").stdout, b"1\n", name)
            expect_equal(http("/events?source=noon&count&format=csv&time-zone=%s&from=%s&to=%s.1" % (name, noon, noon)),
                         b"events\n1\n", name)


def test_daily_bars():
    """with a time zone, daily bars are its days, also the one of 25 hours"""
    zone = ("--time-zone", "America/New_York")
    trades("timestamp,symbol,price,size\n2024-11-02 09:30,D,10,1\n2024-11-02 23:59,D,11,1\n2024-11-03 00:00,D,20,1\n"
           "2024-11-03 23:59,D,21,1\n2024-11-04 00:00,D,30,1\n", "days", *zone)
    question = ("query", "--source", "days", "--bars", "1d", "--format", "csv")
    table = node.cli(*question, *zone).stdout
    expect_equal(table.split()[1:], [b"2024-11-02T04:00Z,D,10,11,10,11,2,2", b"2024-11-03T04:00Z,D,20,21,20,21,2,2",
                                     b"2024-11-04T05:00Z,D,30,30,30,30,1,1"], "the days of New York")
    expect_equal(http("/bars?source=days&length=1d&format=csv&time-zone=America/New_York"), table, "over HTTP")
    expect_equal(node.cli(*question).stdout.split()[1], b"2024-11-02T00:00Z,D,10,10,10,10,1,1", "a day of UTC")


def test_since_midnight():
    """beside a date, a number with a unit counts from midnight, and no time is of another day"""
    day = ("--date", "2013-10-07", "--time-zone", "America/New_York")
    table = "timestamp,price,size\n125738,1,1\n34200000,1,1\n1381152600001,1,1\n"
    events, _ = trades(table, "ms", *day, "--time-unit", "ms")
    expect_equal([t[:23] for t in column(events, "timestamp")],
                 ["2013-10-07T04:02:05.738", "2013-10-07T13:30:00.000", "2013-10-07T13:30:00.001"], "the times")
    for options, words in ((day + ("--time-unit", "s"), "no time of 2013-10-07"),
                           (day, "--time-unit ms"), ((), "--date")):
        events, said = trades("timestamp,price,size\n34200000,1,1\n", "wrong-unit", *options, code=4)
        expect(not events and words in said and "--time-unit s" not in said, said)


def test_warnings():
    """a column that contradicts an option stops the load, and a missing size is reported once"""
    row = "2024-01-02T14:30:00Z,10,500"
    for option in "--source", "--symbol":
        said = node.cli("send", "--address", "127.0.0.1:%d" % node.port, "--csv", "-", "--type", "trade", "--row-ids",
                        option, "B", text=b"timestamp,price,size,source,symbol\n%s,A,A\n" % row.encode(), code=4).stderr
        expect(b"contradicts " + option.encode() in said, said)
    _, said = trades("timestamp,price,volume\n%s\n%s\n" % (row, row), "volume", "--other-columns", "skip")
    expect_equal(said.count("no column gives the size"), 1, said)
    _, said = trades("timestamp,price,size,source\n%s,calm\n%s,\n" % (row, row), "calm")
    expect("warning" not in said, said)
    line = b'{"type":"trade","source":"own","id":"1","timestamp":%d,"price":1,"size":1}\n' % time.time_ns()
    said = node.cli("send", "--address", "127.0.0.1:%d" % node.port, "--json", "-", "--source", "x", text=line).stderr
    expect(b"overrides --source x" in said, said)


def test_price_unit():
    """prices with and without a point beside --price-unit are read only as the user says"""
    rows = ["2024-01-02T14:30:00Z,%s,1\n" % price for price in ("1815200", "1815250.5", "1.8152e6", "5000.5")]
    head, unit = "timestamp,price,size\n", ("--price-unit", "1e-4", "--skip-bad")
    events, said = trades(head + rows[1] + "".join(rows), "mixed", *unit, code=4)
    expect(column(events, "price") == ["181.52"] and "--numbers scaled" in said, events, said)
    events, _ = trades(head + "".join(rows), "scaled", *unit, "--numbers", "scaled")
    expect_equal(column(events, "price"), ["181.52", "181.52505", "181.52", "0.50005"], "the prices")


def test_numbers():
    """zeros after the point take no room, and --round rounds as Python's decimal does"""
    head = "timestamp,price,size\n"
    whole = ["310000000000.00000000", "100000000000.00000000", "1.5" + "0" * 40]
    events, _ = trades(head + "".join("2024-01-02T14:30:00Z,%s,%s\n" % (n, n) for n in whole), "zeros")
    for member in "price", "size":
        expect_equal(column(events, member), ["310000000000", "100000000000", "1.5"], member)
    sizes = ["0.00041299999999999996", "9.99999999999", "0.000000025", "0.000000035", "0.0000000250001", "5e-324",
             "5e-9", "6e-9", "%.60f" % 0.1]
    sizes += [repr(chance.random() * 10**chance.randint(-12, 9)) for _ in range(2000)]
    table = head + "".join("2024-01-02T14:30:00Z,1,%s\n" % n for n in sizes)
    expect("--round" in trades(table, "doubles", code=4)[1], "the refusal names the option")
    events, _ = trades(table, "doubles", "--round", "8")
    expect_equal([e["size"] for e in events],
                 [decimal.Decimal(n).quantize(decimal.Decimal("1e-8")) for n in sizes], "sizes")
    _, said = trades(head + "2024-01-02T14:30:00Z,1e-9,1\n", "tiny", "--round", "8", code=4)
    expect("would become 0" in said, said)
    http("/ingest?round=2",
         b'{"type":"trade","source":"post","id":"1","timestamp":%d,"price":1.239,"size":1}' % time.time_ns())
    expect(b'"price":1.24,' in http("/events?source=post"), "a price that was rounded over HTTP")


PIECES = ["'", "'", "=", "+", "-", "@", "\t", "\r", "\n", "\r\n", " ", " ", '"', ",", ";", "|", "\\",
          "\u00a0", "\ufeff", "\x1b", "é", "F", "0", "hex:", "NaN", "null"]


def text(bytes_max):
    made = "".join(chance.choices(PIECES, k=chance.randint(0, 5)))
    return made.encode()[:bytes_max].decode(errors="ignore")


def price():
    return chance.choice([0, -1, 18750, 2**31 - 1, 2**63 - 1, -2**63 + 1, chance.getrandbits(40)])


def any_event(n, row):
    e = ev.Event(type=(1, 2, 3, 4, 64)[n % 5], source=text(8) + "s", symbol=text(80), timestamp_ns=time.time_ns(),
                 id=chance.choice([text(16).encode(), chance.randbytes(3)]) + b"%d" % n + text(4).encode(),
                 traceparent=chance.randbytes(chance.choice([0, 25])))
    for _ in range(chance.choice([0, 0, 1, 16])):
        e.attributes[text(32)] = text(128)
    if e.type == 64:
        bodies = [text(99).encode(), chance.randbytes(9), b"\xfb\xff", b"a\0b", b"hex:00",
                  b"first\n" + row + b"last", b"", None]
        body = bodies[n // 5 % len(bodies)]
        if body is not None:
            e.custom.body, e.custom.schema = body, chance.choice(["", text(64)])
        return e
    detail = {1: e.trade, 2: e.quote, 3: e.orderbook, 4: e.bar}[e.type]
    detail.price_scale, detail.size_scale = chance.randint(0, 18), chance.randint(0, 18)
    for f in detail.DESCRIPTOR.fields:
        if f.type == f.TYPE_STRING:
            setattr(detail, f.name, text(4 if f.name == "currency" else 8))
        elif f.name.endswith(("price", "size", "sequence", "_ns")) and chance.random() < 0.6:
            setattr(detail, f.name, price() if f.name.endswith("price") else abs(price()))
        elif f.type == f.TYPE_MESSAGE:
            for _ in range(chance.choice([0, 2, 50])):
                getattr(detail, f.name).add(price=price(), size=abs(price()), orders=chance.choice([0, 7]))
        elif f.name == "aggressor":
            detail.aggressor = chance.randint(0, 2)
    if e.type == ev.TRADE:
        for name in chance.sample(["cancels", "corrects"], chance.randint(1, 2)):
            e.trade.ClearField(name)
    if e.type == ev.BAR:
        e.bar.low, e.bar.high = sorted([price(), price()])
        e.bar.open, e.bar.close, e.bar.vwap = price(), price(), price()
        e.bar.volume, e.bar.trades, e.bar.length_ns = abs(price()), abs(price()), abs(price()) or 1
    return e


@pytest.mark.needs("test_offsets")
def test_own_csv():
    """events of every type and text come back from CSV as duplicates, with the guard and without"""
    row = node.cli("query", "--format", "csv", "--limit", "1").stdout.splitlines(True)[-1]
    events = [any_event(n, row) for n in range(2000)]
    events.append(ev.Event(type=ev.ORDERBOOK, source="s", timestamp_ns=time.time_ns(), orderbook={"is_snapshot": True}))
    with Stream(node.port) as stream:
        for first in range(0, len(events), 20):
            expect_equal(stream.batch([e.SerializeToString() for e in events[first:first + 20]]).refused, 0, "refused")
    stored = [json.loads(line) for line in node.cli("query", "--as-sent", "--json").stdout.split(b"\n")[:-1]]
    for options, parameter in ((), ""), (("--verbatim",), "&verbatim"):
        table = node.cli("query", "--as-sent", "--format", "csv", *options).stdout
        expect(table == http("/events?as-sent&format=csv" + parameter), "HTTP gives the same table")
        summary = json.loads(send(table).stdout)
        expect_equal((summary["accepted"], summary["duplicates"]), (0, len(stored)), options)
        rows = list(csv.DictReader(io.StringIO(table.decode(), newline="")))
        expect_equal(len(rows), len(stored), "rows")
        for cells, e in zip(rows, stored):
            expect_equal(json.loads(cells["attributes"] or "{}"), e.get("attributes", {}), "attributes")
            for name in "source", "id", "symbol", "conditions", "body", "bodyBase64", "bids":
                if not options:
                    expect(not cells[name].startswith(tuple("=+-@\t\r")), "a formula:", cells[name])
                elif name != "bids":
                    expect_equal(cells[name], e.get(name, ""), name)


def test_foreign_apostrophe():
    """a table of others keeps its apostrophes, with a warning"""
    events, said = trades("timestamp,price,size,conditions\n2024-01-02T14:30:00Z,1,1,'@F\n", "foreign")
    expect(column(events, "conditions") == ["'@F"] and "apostrophe" in said, events, said)
    node.stop()
