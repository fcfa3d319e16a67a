"""test_markouts.py - quotes at offsets from trades, from a firm's own events and from the rows of a user's table. A
plain search in the quotes as they were written gives the expected values."""
import bisect
import csv
import io
import itertools
import json
import os
import random
import urllib.error
import urllib.request
from collections.abc import Iterator
from decimal import Decimal
from typing import Any, NamedTuple

import pytest

import arrow_reader
from schema_rig import FIRM, Proto, event, execution
from sluice_node import SEED, WORK, Node, Stream, client_frame, free_port, wire

MS, S = 10**6, 10**9
NOON = 1_709_640_000 * S
OFFSETS = {"-1s": -S, "0": 0, "1ms": MS, "10s": 10 * S, "20m": 1200 * S}
LISTED = ",".join(OFFSETS)
Mark = tuple[int, Decimal, int, Decimal] | None  # the quote's time in ms, bid, ask size and mid


class Quote(NamedTuple):
    ns: int
    bid: Decimal
    ask: Decimal
    ask_size: int


class Store(Node):
    def __init__(self) -> None:
        self.http = f"127.0.0.1:{free_port()}"
        super().__init__("markouts", http__listen=self.http)

    def load(self, source: str, lines: list[str]) -> None:
        self.cli("send", "--address", f"127.0.0.1:{self.port}", "--history", "--row-ids", "--source", source, "--csv",
                 written("\n".join(["type,symbol,timestamp,price,size,bid_price,bid_size,ask_price,ask_size", *lines,
                                    ""]).encode()))

    def get(self, parameters: str, body: bytes | None = None) -> bytes:
        with urllib.request.urlopen(f"http://{self.http}/events?{parameters}", body) as answer:
            return bytes(answer.read())

    def text(self, *words: str) -> str:
        return str(self.cli("query", *words).stdout.decode())

    def csv(self, *words: str) -> list[dict[str, str]]:
        return list(csv.DictReader(io.StringIO(self.text(*words))))


def written(data: bytes) -> str:
    with open(path := os.path.join(WORK, "table.csv"), "wb") as file:
        file.write(data)
    return path


class Market:
    """Bursts of ticks with pauses of hours, so that a join has several pieces. Times repeat often."""

    def __init__(self) -> None:
        luck, ns = random.Random(SEED), NOON
        self.quotes: dict[str, list[Quote]] = {f"S{n}": [] for n in range(40)}
        self.trades: list[tuple[str, int]] = []
        self.lines: list[str] = []
        for n in range(300_000):
            ns += 3 * 3600 * S if n % 100_000 == 70_000 else luck.choice((0, MS, MS, 2 * MS))
            symbol = f"S{int(40 ** luck.random()) - 1}"
            if n % 16 == 5:
                self.trades.append((symbol, ns))
                self.lines.append(f"trade,{symbol},{ns},100,{n},,,,")
            else:
                bid = Decimal(luck.randrange(9900, 10100)) / 100
                self.quotes[symbol].append(Quote(ns, bid, bid + Decimal("0.01"), n + 1))
                self.lines.append(f"quote,{symbol},{ns},,,{bid},5,{bid + Decimal('0.01')},{n + 1}")
        self.times = {symbol: [quote.ns for quote in quotes] for symbol, quotes in self.quotes.items()}
        self.end_ns = max(times[-1] for times in self.times.values() if times)

    def marks(self, symbol: str, ns: int, is_stored: bool = True) -> list[Mark]:
        def mark(offset: int) -> Mark:
            before = bisect.bisect_left(self.times.get(symbol, []), ns + offset)
            if before == 0 or (ns + offset > self.end_ns and (offset > 0 or not is_stored)):
                return None
            quote = self.quotes[symbol][before - 1]
            return quote.ns // MS, quote.bid, quote.ask_size, (quote.bid + quote.ask) / 2
        return [mark(offset) for offset in OFFSETS.values()]


def marks_of(row: dict[str, Any]) -> list[Mark]:
    """Of a row in any format, whose times are milliseconds or nanoseconds."""
    cells = {name.replace("_", "").lower(): value for name, value in row.items() if value not in ("", None)}

    def mark(suffix: str) -> Mark:
        time, bid, size, mid = (cells.get(name + suffix) for name in ("quotetime", "bidprice", "asksize", "mid"))
        if time is None or bid is None or size is None or mid is None:
            assert time is bid is size is mid
            return None
        return int(time) // (MS if int(time) > NOON // 2 else 1), Decimal(bid), int(size), Decimal(mid)
    return [mark(name.replace("-", "minus")) for name in OFFSETS]


def json_lines(text: str | bytes) -> list[dict[str, Any]]:
    return [json.loads(line, parse_float=Decimal) for line in text.splitlines()]


def arrow_rows(data: bytes) -> list[dict[str, Any]]:
    return list(arrow_reader.read(data).rows())


@pytest.fixture(scope="module")
def market() -> Market:
    return Market()


@pytest.fixture(scope="module")
def store(market: Market) -> Iterator[Store]:
    with Store() as node:
        node.load("feed", market.lines)
        yield node


def test_trades_get_the_quote_at_each_offset(store: Store, market: Market) -> None:
    expected = [market.marks(*trade) for trade in market.trades]
    assert any(row[-1] is None for row in expected) and any(row[-1] for row in expected)
    narrow = "--offsets", LISTED, "--source", "feed", "--times", "ms", "--columns", "mid,quoteTime,bid_price,ask_size"
    assert [marks_of(row) for row in store.csv(*narrow)] == expected
    assert [marks_of(row) for row in store.csv(*narrow, "--order", "newest")] == expected[::-1]
    assert [marks_of(row) for row in json_lines(store.text(*narrow, "--json", "--dir", store.data))] == expected


def test_all_formats_and_pages_agree(store: Store, market: Market) -> None:
    expected = [market.marks(*trade) for trade in market.trades if trade[0] == "S7"]
    asked = f"symbol=S7&offsets={LISTED}"
    assert [marks_of(row) for row in arrow_rows(store.get(asked + "&format=arrow"))] == expected
    assert [marks_of(row) for row in json_lines(store.get(asked + "&format=ndjson&times=ms"))] == expected
    assert [marks_of(row) for row in store.csv("--symbol", "S7", "--offsets", LISTED, "--times", "ms")] == expected
    rows, after = [], ""
    while after is not None:
        page = json.loads(store.get(f"{asked}&times=ms&limit=150{after}"), parse_float=Decimal)
        rows += page["events"]
        after = page["next"] and "&after=" + page["next"]
    assert [marks_of(row) for row in rows] == expected


def test_the_range_chooses_trades_and_not_quotes(store: Store, market: Market) -> None:
    begin, end = NOON + 20 * S, NOON + 21 * S
    rows = store.csv("--from", str(begin // MS), "--to", str(end // MS), "--offsets", LISTED, "--times", "ms")
    assert [marks_of(row) for row in rows] == [market.marks(*t) for t in market.trades if begin <= t[1] < end] != []


def test_a_table_keeps_its_order(store: Store, market: Market) -> None:
    luck = random.Random(SEED)
    table = [(luck.choice([*market.quotes, "NONE"]), ns + luck.choice((0, 1, -S)))
             for _, ns in luck.choices(market.trades, k=15_000)] + [("S0", market.end_ns), ("S0", market.end_ns + 1)]
    body = "".join(["qty,symbol,time\n", *(f"1,{symbol},{ns}\n" for symbol, ns in table)]).encode()
    expected = [market.marks(symbol, ns, is_stored=False) for symbol, ns in table]
    rows = arrow_rows(store.get(f"times-file=body&offsets={LISTED}&format=arrow", body))
    assert [(row["symbol"], row["time"]) for row in rows] == table
    assert [marks_of(row) for row in rows] == expected
    page = json.loads(store.get(f"times-file=body&offsets={LISTED}&times=ms", body), parse_float=Decimal)
    assert page["complete"] and [marks_of(row) for row in page["events"]] == expected
    for where in (), ("--dir", store.data):
        rows = store.csv("--times-file", written(body), "--offsets", LISTED, "--times", "ms", "--limit", "900", *where)
        assert [marks_of(row) for row in rows] == expected[:900]


def test_a_few_rows_read_few_quotes(store: Store, market: Market) -> None:
    table = [("S30", NOON + 50 * S), ("S30", market.end_ns - S)]
    body = "".join(["symbol,time\n", *(f"{symbol},{ns}\n" for symbol, ns in table)]).encode()
    rows = store.csv("--times-file", written(body), "--offsets", LISTED, "--times", "ms", "--scan-max", "100000")
    assert [marks_of(row) for row in rows] == [market.marks(*row, is_stored=False) for row in table]


@pytest.mark.parametrize("data", [
    b"symbol,time\nS0,2024-03-05T12:00:30Z", b"\xef\xbb\xbfTime;Ticker\r\n2024-03-05 07:00:30; S0 \r\n\r\n",
    '"timestamp"\t"symbol"\n1709640030000\t"S0"\n'.encode("utf-16"), b"symbol,time\rS0,2024-03-05 13:00:30+01:00\r",
    b"symbol,note,time\nS0,\"a,\nb\",1709640030.0\n,,\n"], ids=itertools.count())
def test_a_table_may_be_saved_in_any_usual_way(store: Store, market: Market, data: bytes) -> None:
    words = "--offsets", LISTED, "--times", "ms", "--time-zone", "America/New_York"
    row, = store.csv("--times-file", written(data), *words)
    assert row["symbol"] == "S0" and marks_of(row) == market.marks("S0", NOON + 30 * S)


@pytest.mark.parametrize("data, words, cause", [
    (b"symbol,time\nS0,2024-03-05 07:00:30\n", (), "line 2: the time has to be like"),
    (b"symbol,time\nS0,1.70964E+12\n", (), "line 2: the time has to be like"),
    (b"symbol,time\nS0,2024-11-03 01:30:00\n", ("--time-zone", "America/New_York"), "twice, or never"),
    (b"symbol,time\n,1709640030\n", (), "line 2: a symbol has"),
    (b"symbol,time\nS0,1709640030,5\n", (), "3 cells, the header has 2"),
    (b"S0,1709640030\n", (), "has to name one column"),
    (b"symbol,time,timestamp\n", (), "has to name one column"),
    (b"", (), "has to name one column"),
    (b"symbol,time\n" + b"S0,1709640030\n" * 500_001, (), "may have 500000 rows"),
    (b"symbol,time\n", ("--symbol", "S0"), "takes no others"),
    (b"symbol,time\n", ("--type", "trade"), "takes no type"),
    (b"symbol,time\n", ("--columns", "price"), "there is no column 'price'"),
    (b"symbol,time\n", ("--offsets", "1s,1000ms"), "different offsets"),
    (b"symbol,time\n", ("--offsets", "5"), "different offsets"),
    (b"symbol,time\n", ("--offsets", ",".join(f"{n}s" for n in range(20))), "choose some with `columns`"),
    (b"symbol,time\n", ("--latest",), "are for with-quote")], ids=itertools.count())
def test_a_doubtful_table_is_refused_with_the_cause(store: Store, data: bytes, words: tuple[str, ...],
                                                    cause: str) -> None:
    assert cause in store.cli("query", "--times-file", written(data), *words, code=2).stderr.decode()


def test_http_refuses_a_table_without_a_body(store: Store) -> None:
    with pytest.raises(urllib.error.HTTPError) as refusal:
        store.get("times-file=body")
    assert refusal.value.code == 400 and b"in a POST" in refusal.value.read()


def test_a_firms_own_events_get_quotes(store: Store, market: Market) -> None:
    firm = Proto(FIRM)
    number = firm.register(store, "execution", "firm.Execution")
    fills = market.trades[::40]
    with Stream(store.port, hello=False) as stream:
        stream.send(client_frame(1, wire.Hello(protocol=1, history=True).SerializeToString()))
        assert stream.next().HasField("welcome")
        for at in range(0, len(fills), 100):
            assert stream.batch([event(number, execution(firm, n), f"e{n}", symbol=symbol, when=ns)
                                 for n, (symbol, ns) in enumerate(fills[at:at + 100], at)]).refused == 0
    expected = [market.marks(*fill) for fill in fills]
    words = "--type", "execution", "--offsets", LISTED, "--times", "ms"
    rows = store.csv(*words)
    assert [marks_of(row) for row in rows] == expected
    assert [int(row["execution.qty"]) for row in rows] == list(range(100, 100 + len(fills)))
    lines = json_lines(store.text(*words, "--json"))
    assert [marks_of(row) for row in lines] == expected and lines[1]["execution"]["qty"] == 101
    for columns in "", "&columns=execution.qty,mid,quote_time,bid_price,ask_size":
        rows = arrow_rows(store.get(f"type=execution&offsets={LISTED}&format=arrow{columns}"))
        assert [marks_of(row) for row in rows] == expected
    assert [marks_of(row) for row in store.csv(*words, "--source", "oms", "--source", "feed")] == expected
    assert b"source chooses the quotes too" in store.cli("query", *words, "--source", "oms", code=4).stderr
    rows = store.csv("--type", "execution", "--with-quote", "--columns", "mid,execution.qty", "--where",
                     '{"execution": {"qty": [103]}}')
    assert [(Decimal(row["mid"]), row["execution.qty"]) for row in rows] == [((expected[3][1] or [0])[-1], "103")]


def test_each_feed_has_its_own_end(store: Store) -> None:
    """The other feed goes on for hours, and says nothing about this one."""
    store.load("short", [f"quote,X,{NOON},,,1,5,2,5", f"quote,Y,{NOON},,,7,5,,", f"trade,X,{NOON + S},2,1,,,,",
                         f"trade,Y,{NOON + S},7,1,,,,", f"quote,Z,{NOON + 3 * S},,,1,5,2,5",
                         f"trade,X,{NOON + 9 * S},2,1,,,,"])
    words = "--symbols", "X,Y", "--offsets", "0,2s,2001ms", "--columns", "mid,bid_price_2s"
    assert store.text(*words).split() == ["mid_0,mid_2s,mid_2001ms,bid_price_2s", "1.5,1.5,,1", ",,,7", "1.5,,,"]
    assert store.text(*words, "--quote-age-max", "2s").split()[1:] == ["1.5,,,", ",,,", ",,,"]
    store.load("short", [f"quote,Z,{NOON + 4 * S},,,1,5,2,5"])
    assert store.text(*words).split()[1] == "1.5,1.5,1.5,1"
