"""test_book_series.py - books over time, and their best levels as quotes. Sound books are compared with a replay in
Python, and disturbed ones with the node's answer for a single time."""
import bisect
import csv
import functools
import io
import itertools
import json
import os
import random
import time
from collections.abc import Iterator
from decimal import Decimal
from typing import Any

import pytest
import requests

from report_rig import commit, part
from sluice_node import WAIT_S, WORK, Node, free_port, wait_until

MS, S = 10**6, 10**9
NOON = 1_709_640_000 * S
Row = dict[str, Any]
Side = list[tuple[Decimal, Decimal, int | None]]  # prices, sizes and orders, the best first
Book = tuple[Side, Side, bool]  # with its doubt


def iso(ns: int) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(ns // S)) + f".{ns % S:09}Z"


class Store(Node):
    def __init__(self) -> None:
        self.http = f"127.0.0.1:{free_port()}"
        self.ids = itertools.count()
        self.session = requests.Session()
        super().__init__("series", http__listen=self.http)

    def load(self, events: list[Row], **common: Any) -> None:
        with open(path := os.path.join(WORK, "events.json"), "w") as file:
            for e in events:
                row = {"type": "orderbook", "source": "feed", "id": str(next(self.ids)), **common, **e}
                print(json.dumps(row | {"timestamp": iso(e["timestamp"])}), file=file)
        self.cli("send", "--address", f"127.0.0.1:{self.port}", "--history", path)

    def get(self, path: str, **parameters: Any) -> requests.Response:
        return self.session.get(f"http://{self.http}/{path}", timeout=WAIT_S,
                                params={name.strip("_").replace("_", "-"): v for name, v in parameters.items()})

    def rows(self, path: str, **parameters: Any) -> list[Row]:
        answer = self.get(path, format="ndjson", allow_doubtful=None if path == "bars" else "true", **parameters)
        assert answer.status_code == 200, answer.text
        return [json.loads(line, parse_float=Decimal) for line in answer.text.splitlines()]

    def series(self, **parameters: Any) -> list[tuple[str, str, str, Book]]:
        books = []
        for key, group in itertools.groupby(self.rows("book", **parameters),
                                            lambda row: (row["time"], row["source"], row["venue"])):
            rows = list(group)
            assert [row["level"] for row in rows] == list(range(1, len(rows) + 1))
            bids, asks = ([(row[side + "Price"], row[side + "Size"], row[side + "Orders"]) for row in rows
                           if row[side + "Price"] is not None] for side in ("bid", "ask"))
            doubt, = {row["doubtful"] for row in rows}
            books.append((*key, (bids, asks, doubt)))
        return books

    def single(self, **parameters: Any) -> Row | None:
        return next(iter(self.rows("book", **parameters)), None)


def book_of(event: Row | None) -> Book:
    assert event
    bids, asks = ([(level["price"], level["size"], level.get("orders")) for level in event.get(side, [])]
                  for side in ("bids", "asks"))
    return bids, asks, "doubtful" in event["attributes"]


@pytest.fixture(scope="module")
def store() -> Iterator[Store]:
    with Store() as node:
        node.set("gaps.wait_ms", "10")
        yield node


# --- a sound book -----------------------------------------------------------------------------------------------------

class Model:
    """Its prices swing, so that all the best levels are used up many times. Sometimes a side is empty."""

    def __init__(self, seed: int, count: int) -> None:
        luck, ns = random.Random(seed), NOON
        sides: dict[str, dict[int, tuple[int, int]]] = {"bids": {}, "asks": {}}
        self.events: list[Row] = []
        self.after: dict[int, Book] = {}
        for n in range(count):
            ns += luck.choice([0, 0, 1, 7 * MS, 50 * MS - ns % (50 * MS), S * (luck.random() < 0.02)])
            event: Row = {"timestamp": ns, "sequence": n + 1, "isSnapshot": n % 1500 == 0}
            for side, sign in ("bids", -1), ("asks", 1):
                levels, mid = sides[side], abs(n % 600 - 300) - 100
                changed = {mid + sign * luck.randint(1, luck.choice([3, 150])): (luck.randrange(9), luck.randrange(3))
                           for _ in range(150 if event["isSnapshot"] else luck.randrange(3))}
                changed |= {p: (0, 0) for p in levels if sign * (p - mid) <= 0 or n % 1500 == 1400 + sign}
                if event["isSnapshot"]:
                    levels.clear()
                sides[side] = {p: level for p, level in (levels | changed).items() if level[0]}
                listed = sides[side] if event["isSnapshot"] else changed
                event[side] = [{"price": p / 4, "size": size / 2, "orders": k}
                               for p, (size, k) in sorted(listed.items(), reverse=side == "bids")]
            self.events.append(event)
            bids, asks = ([(Decimal(p) / 4, Decimal(sides[side][p][0]) / 2, sides[side][p][1] or None)
                           for p in sorted(sides[side], reverse=side == "bids")[:50]] for side in sides)
            self.after[ns] = bids, asks, False
        self.times = sorted(self.after)

    def last(self, ns: int) -> int | None:
        return self.times[at - 1] if (at := bisect.bisect_right(self.times, ns)) else None

    def at(self, ns: int, depth: int) -> Book:
        bids, asks, doubt = self.after[self.last(ns) or 0]
        return bids[:depth], asks[:depth], doubt

    def quote(self, ns: int) -> tuple[Any, ...]:
        sides = self.at(ns, 1)[:2] if self.last(ns) else ([], [])
        return tuple(side[0][i] if side else None for side in sides for i in (0, 1))


@pytest.fixture(scope="module")
def model(store: Store) -> Model:
    made = Model(1, 4000)
    store.load(made.events, symbol="A", venue="X")
    return made


@pytest.mark.parametrize("depth", [1, 10, 50])
def test_an_interval_gives_the_replayed_books(store: Store, model: Model, depth: int) -> None:
    first, end = model.times[700] + 1, model.times[-1] + S
    times = range(first + -first % (50 * MS), end, 50 * MS)
    assert store.series(symbol="A", every="50ms", depth=depth, from_=iso(first), to=iso(end)) == [
        (iso(ns), "feed", "X", model.at(ns, depth)) for ns in times]


def test_without_a_range_the_books_cover_all_events(store: Store, model: Model) -> None:
    times = range(model.times[0] + -model.times[0] % S, model.times[-1] + S, S)
    assert store.series(symbol="A", every="1s") == [(iso(ns), "feed", "X", model.at(ns, 10)) for ns in times]
    recent = store.series(symbol="A", every="1d", from_=iso(time.time_ns() - 3 * 86400 * S), to="2200-01-01T00:00Z")
    assert len(recent) == 3


@pytest.mark.parametrize("depth", [1, 5])
def test_each_change_of_the_best_levels_gives_one_book(store: Store, model: Model, depth: int) -> None:
    first, end = model.times[700] - 1, model.times[2000]
    books = [(ns, model.at(ns, depth)) for ns in [first, *model.times[700:2000]]]
    wanted = [next(equal) for _, equal in itertools.groupby(books, lambda pair: pair[1])]
    assert len(wanted) < len(books)
    assert store.series(symbol="A", every="change", depth=depth, from_=iso(first), to=iso(end)) == [
        (iso(ns), "feed", "X", book) for ns, book in wanted]


def test_all_interfaces_and_formats_have_the_same_rows(store: Store, model: Model) -> None:
    words = "book", "A", "--every", "change", "--depth", "3"
    for ours, theirs in ("json", "ndjson"), ("csv", "csv"), ("parquet", "parquet"), ("arrow", "arrow"):
        wanted = store.get("book", symbol="A", every="change", depth=3, format=theirs).content
        assert store.cli(*words, "--format", ours).stdout == wanted
        assert store.cli(*words, "--format", ours, "--dir", store.data).stdout == wanted
    rows = store.rows("book", symbol="A", every="change", depth=3)
    page = store.get("book", symbol="A", every="change", depth=3).json(parse_float=Decimal)
    assert page["levels"] == rows and page["complete"]
    cells = [list(rows[0]), *([str(v).lower() if v is False else "" if v is None else str(v) for v in row.values()]
                              for row in rows)]
    assert list(csv.reader(io.StringIO(store.cli(*words, "--format", "csv").stdout.decode()))) == cells
    table = store.cli(*words).stdout
    assert table == store.cli(*words, "--dir", store.data).stdout
    assert [line.split() for line in table.decode().splitlines()[1:]] == [[v or "-" for v in row] for row in cells[1:]]
    assert store.rows("book", symbol="A", every="change", depth=3, columns="time,ask_price", times="ms")[0] == {
        "time": model.times[0] // MS, "ask_price": rows[0]["askPrice"]}


def test_options_that_do_not_fit_are_refused(store: Store, model: Model) -> None:
    for wrong in ({"every": "0s"}, {"every": "5"}, {"every": "366d"}, {"every": "1s", "at": iso(NOON)},
                  {"from": iso(NOON)}, {"to": iso(NOON)}, {"every": "1s", "columns": "price"}):
        assert store.get("book", symbol="A", **wrong).status_code == 400, wrong
        store.cli("book", "A", "--json", *(word for name, v in wrong.items() for word in ("--" + name, v)), code=2)
    for words in "", "--bars 1m", "--count", "--latest --type trade":
        assert b"book-quotes is for" in store.cli("query", "--book-quotes", *words.split(), code=2).stderr
    assert b"no order book" in store.cli("book", "NONE", "--every", "1s", code=1).stderr
    assert store.get("book", symbol="A", every="1s", scan_max=100).status_code == 503


# --- disturbed books --------------------------------------------------------------------------------------------------

def disturbed(luck: random.Random, is_numbered: bool) -> Iterator[Row]:
    """One book with all that can make it doubtful, and with changes that a second collector has stamped later."""
    ns, sequence, previous = NOON, 100, NOON
    for _ in range(150):
        ns += luck.choice([0, 1, 1, 2, 5]) * MS
        kind = luck.choices(["change", "snapshot", "cut", "mark", "jump", "odd", "copy"], [30, 5, 1, 1, 1, 2, 2])[0]
        is_snapshot = kind in ("snapshot", "cut", "odd")
        sequence += 2 if kind == "jump" else kind in ("change", "copy")
        event: Row = {"timestamp": ns, "isSnapshot": is_snapshot, "attributes": {}}
        if is_numbered:
            event["sequence"] = sequence - (kind == "odd") * luck.randint(-1, 2)
        elif kind == "odd":
            event["attributes"] = {"provisional_snapshot": "1"}
        elif kind != "mark":
            event["attributes"] = {"previous_timestamp": str(previous - (kind == "jump"))}
            previous = previous if is_snapshot else ns
        if kind == "mark":
            yield event | {"bids": [], "attributes": {"interrupted": "1"}}
            continue
        event |= {side: [{"price": 50 + sign * away, "size": luck.randrange(is_snapshot, 3)}
                         for away in sorted(luck.sample(range(1, 7), 5 if is_snapshot else 1))]
                  for side, sign in (("bids", -1), ("asks", 1))}
        yield event
        if kind == "cut":
            yield event | {"isSnapshot": False, "bids": [], "asks": [], "attributes": {"lowest_known_bid": "46"}}
        if kind == "copy":
            yield event | {"timestamp": ns + 3 * MS}


@pytest.mark.parametrize("seed", range(4))
def test_each_row_equals_the_single_book_of_its_time(store: Store, seed: int) -> None:
    luck, symbol, source = random.Random(seed), f"D{seed}", f"feed{seed}"
    books = [(source, "X"), (source, "Y"), ("other", "X")]
    for n, (name, venue) in enumerate(books):
        store.load(list(disturbed(luck, (seed + n) % 2 == 0)), symbol=symbol, source=name, venue=venue)
    if seed % 4 >= 2:  # a collector's stream with a gap
        stream, ms = f"{source}/{symbol}/books", NOON // MS
        commit(store, part(stream, ms - 10, ms + 99, is_time=True),
               part(stream, ms + 100, ms + 109, is_missing=True, is_time=True, from_ns=NOON + 100 * MS,
                    to_ns=NOON + 110 * MS), part(stream, ms + 110, ms + 900, is_time=True), source=source)
        wait_until(lambda: stream in str(store.json("gaps", code=None)), "the gap opens")
    depth, first = luck.choice([1, 3]), NOON + luck.randrange(20, 50) * MS
    asked = {"symbol": symbol, "depth": depth, "from_": iso(first), "to": iso(NOON + 250 * MS)}
    rows = store.series(every="1ms", **asked)
    assert len(rows) == 3 * (NOON + 250 * MS - first) // MS and {row[3][2] for row in rows} == {False, True}
    for at, name, venue, book in rows:
        assert book == book_of(store.single(symbol=symbol, source=name, venue=venue, at=at, depth=depth)), (at, venue)
    changes = store.series(every="change", **asked)
    for name, venue in books:
        own = [row for row in rows if row[1:3] == (name, venue)]
        assert store.series(every="1ms", source=name, venue=venue, **asked) == own
        assert set(map(str, (row for row in changes if row[1:3] == (name, venue)))) <= set(map(str, own))
    together = {"source": [source, "other"], "venue": "X"}
    for at, _, _, book in store.series(every="5ms", **together, **asked):
        assert book == book_of(store.single(symbol=symbol, at=at, depth=depth, **together)), at


def test_a_quiet_source_is_there_from_the_beginning(store: Store) -> None:
    snapshot = {"isSnapshot": True, "bids": [{"price": 1, "size": 1}]}
    store.load([{"timestamp": NOON - 9 * 86400 * S, "source": "quiet"}, *({"timestamp": NOON + n} for n in range(300))],
               symbol="QUIET", **snapshot)
    assert [row[1] for row in store.series(symbol="QUIET", every="change", from_=iso(NOON + S))] == ["feed", "quiet"]


@pytest.mark.parametrize("seed", range(2))
def test_quotes_of_many_books_equal_the_single_books(store: Store, seed: int) -> None:
    """The books are enough for a lead-in, and the trades for several batches, whose offsets overlap."""
    luck, source = random.Random(seed), f"many{seed}"
    symbols = [f"N{seed}.{n}" for n in range(6)]
    store.load([event | {"symbol": symbol} for n, symbol in enumerate(symbols) for event in disturbed(luck, n % 3 > 0)],
               source=source)
    keys = sorted((NOON + luck.randrange(60, 200, 7) * MS + 1, luck.choice(symbols)) for _ in range(5000))
    store.load([{"timestamp": ns, "symbol": s} for ns, s in keys], type="trade", source=source, price=1, size=1)

    @functools.cache
    def wanted(symbol: str, ns: int) -> tuple[Any, ...]:
        *sides, doubt = book_of(store.single(symbol=symbol, at=iso(ns - 1), depth=1))
        return tuple(side[0][i] if side and not doubt else None for side in sides for i in (0, 1))

    asked = {"symbol": symbols, "book_quotes": 1}
    quotes = [wanted(symbol, ns) for ns, symbol in keys]
    assert [quote_of(row) for row in store.rows("events", with_quote=1, **asked)] == quotes
    assert [quote_of(row) for row in store.rows("events", with_quote=1, order="newest", **asked)] == quotes[::-1]
    rows = store.rows("events", with_quote=1, offsets="-21ms,7ms", **asked)
    for ending, offset in ("_minus_21ms", -21 * MS), ("_7ms", 7 * MS):
        assert [quote_of(row, ending) for row in rows] == [wanted(symbol, ns + offset) for ns, symbol in keys]
    for ns, _ in keys[::1000]:
        assert [quote_of(row) for row in store.rows("latest", type="quote", to=iso(ns), **asked)] == [
            wanted(symbol, ns) for symbol in symbols]
    bars = asked | {"length": "1s", "price": "bid", "from_": iso(NOON + 99 * MS)}
    assert store.rows("bars", **bars) == [bar for s in symbols for bar in store.rows("bars", **bars | {"symbol": s})]


def test_doubtful_books_are_told_and_give_empty_quotes(store: Store) -> None:
    levels = {"bids": [{"price": 9, "size": 1}], "asks": [{"price": 11, "size": 2}]}
    store.load([{"timestamp": NOON + n * S, "sequence": sequence, "isSnapshot": n != 1, **levels}
                for n, sequence in enumerate([1, 3, 4])], symbol="J")
    store.load([{"timestamp": NOON + n * S + 1, "price": 10, "size": 1} for n in range(3)], symbol="J", type="trade")
    assert [row[3][2] for row in store.series(symbol="J", every="change")] == [False, True, False]
    for place in [], ["--dir", store.data]:
        assert b"1 of 3 books are doubtful" in store.cli("book", "J", "--every", "1s", *place, code=1).stderr
    page = store.get("book", symbol="J", every="1s").json()
    assert not page["complete"] and page["warnings"] == ["doubtful-book"]
    trades = store.rows("events", symbol="J", with_quote="true", book_quotes="true")
    assert [(t.get("bidPrice"), t.get("askSize"), t["quoteTime"]) for t in trades] == [
        (9, 2, iso(NOON)), (None, None, iso(NOON + S)), (9, 2, iso(NOON + 2 * S))]
    quote, = store.rows("latest", symbol="J", type="quote", book_quotes="true", to=iso(NOON + 2 * S))
    assert quote["timestamp"] == iso(NOON + S) and not quote.keys() & {"bidPrice", "askPrice"}
    bars = store.rows("bars", symbol="J", length="1s", price="mid", book_quotes="true")
    assert [(bar["time"][17:19], bar["close"]) for bar in bars] == [("00", 10), ("02", 10)]


def test_a_withdrawal_before_the_range_is_told(store: Store) -> None:
    store.load([{"timestamp": NOON, "isSnapshot": True, "bids": [{"price": 1, "size": 1}]}], symbol="W", source="wrong")
    place = store.rows("events", symbol="W")[0]["ingestionId"].rpartition("-")[0]
    store.cli("withdraw", "add", "--yes", "wrong", place, place)
    for path, more in ("book", {"every": "1s"}), ("bars", {"price": "bid", "book_quotes": "1"}):
        assert store.get(path, symbol="W", from_=iso(NOON + 60 * S), **more).json()["warnings"] == ["withdrawn"]


# --- quotes -----------------------------------------------------------------------------------------------------------

def quote_of(row: Row, ending: str = "") -> tuple[Any, ...]:
    return tuple(row.get(name + ending) for name in ("bidPrice", "bidSize", "askPrice", "askSize"))


@pytest.fixture(scope="module")
def trades(store: Store, model: Model) -> list[int]:
    """They are more than one batch of the join, and their feed has no books."""
    luck = random.Random(2)
    times = sorted([NOON - S] + [luck.choice(model.times) + luck.choice([0, 0, 1, 3 * MS]) for _ in range(6000)])
    store.load([{"timestamp": ns, "price": 1, "size": 1} for ns in times], symbol="A", type="trade", source="tape")
    return times


def test_a_trade_gets_the_best_levels_before_its_time(store: Store, model: Model, trades: list[int]) -> None:
    def joined(**more: Any) -> list[tuple[Any, ...]]:
        return [quote_of(row) for row in store.rows("events", symbol="A", with_quote=1, book_quotes=1, **more)]

    wanted = [model.quote(ns - 1) for ns in trades]
    assert joined() == joined(columns="time,bidPrice,bidSize,askPrice,askSize") == wanted
    assert joined(order="newest") == wanted[::-1]
    assert joined(quote_ties="all") == [model.quote(ns) for ns in trades] != wanted
    assert joined(quote_age_max="5ms") == [quote if ns - (model.last(ns - 1) or 0) <= 5 * MS else (None,) * 4
                                           for ns, quote in zip(trades, wanted)]
    assert joined(source="tape") == [(None,) * 4] * len(trades)
    words = "query", "--symbol", "A", "--with-quote", "--book-quotes"
    for form in "--format=table", "--format=csv", "--format=arrow":
        assert store.cli(*words, form).stdout == store.cli(*words, form, "--dir", store.data).stdout


def test_markouts_take_the_best_levels_at_each_offset(store: Store, model: Model, trades: list[int]) -> None:
    def wanted(ns: int) -> tuple[Any, ...]:
        return model.quote(ns - 1) if ns <= model.times[-1] else (None,) * 4

    store.load(model.events, symbol="M", source="marks")  # no other book moves this source's end
    times = trades[::-7]
    table = "symbol,time\n" + "".join(f"M,{iso(ns)}\n" for ns in times)
    answer = store.session.post(f"http://{store.http}/events?times-file=body&offsets=-1s,5s&book-quotes&format=ndjson",
                                data=table, timeout=WAIT_S)
    rows = [json.loads(line, parse_float=Decimal) for line in answer.text.splitlines()]
    for ending, offset in ("_minus_1s", -S), ("_5s", 5 * S):
        assert [quote_of(row, ending) for row in rows] == [wanted(ns + offset) for ns in times]
    for symbol, code in ("M", "only-books"), ("NONE", "unknown-symbols"):
        answer = store.session.post(f"http://{store.http}/events?times-file=body", timeout=WAIT_S,
                                    data=f"symbol,time\n{symbol},{iso(times[0])}\n")
        assert answer.json().get("warning") == code
    rows = store.rows("events", symbol="A", with_quote=1, offsets="1s", book_quotes=1, to=iso(trades[5000]))
    assert [row.get("bidPrice_1s") for row in rows] == [wanted(ns + S)[0] for ns in trades if ns < trades[5000]]


def test_a_trade_prefers_the_book_of_its_source_and_currency(store: Store) -> None:
    store.load([{"timestamp": NOON + n, "source": source, "isSnapshot": True, "bids": [{"price": n + 1, "size": 1}],
                 "currency": "USD", "venue": source.upper()} for n, source in enumerate(["own", "newer"])], symbol="P")
    store.load([{"timestamp": NOON + S + n, "source": source, "currency": currency, "venue": "V" + source}
                for n, (source, currency) in enumerate([("own", "USD"), ("third", "USD"), ("own", "EUR")])],
               symbol="P", type="trade", price=1, size=1)
    rows = store.rows("events", symbol="P", with_quote=1, book_quotes=1)
    assert [(row.get("bidPrice"), row.get("bidVenue")) for row in rows] == [(1, "OWN"), (2, "NEWER"), (None, None)]


def test_the_latest_quote_is_the_top_of_the_book(store: Store, model: Model, trades: list[int]) -> None:
    for ns in model.times[::200]:
        trade, quote = store.rows("latest", symbol="A", book_quotes=1, to=iso(ns + 1))
        assert (trade["source"], quote["timestamp"], quote_of(quote)) == ("tape", iso(ns), model.quote(ns))
    assert store.rows("latest", symbol="A", type="quote", book_quotes=1, from_=iso(model.times[-1] + 1)) == []
    rows = [(row["symbol"], row["type"] == "quote") for row in store.rows("latest", book_quotes=1)]
    assert rows == sorted(set(rows)) and ("A", True) in rows
    assert store.cli("query", "--latest", "--book-quotes").stdout == store.cli(
        "query", "--latest", "--book-quotes", "--dir", store.data).stdout


@pytest.mark.parametrize("price", ["bid", "mid"])
def test_bars_count_each_change_of_the_best_levels(store: Store, model: Model, price: str) -> None:
    prices: dict[str, list[Decimal]] = {}
    for ns in model.times:
        bid, _, ask, _ = quote = model.quote(ns)
        if quote != model.quote(ns - 1) and bid is not None and (price == "bid" or ask is not None):
            prices.setdefault(iso(ns)[:19] + "Z", []).append(bid if price == "bid" else (bid + ask) / 2)
    wanted = [{"time": at, "symbol": "A", "open": p[0], "high": max(p), "low": min(p), "close": p[-1], "quotes": len(p)}
              for at, p in prices.items()]
    asked = {"length": "1s", "price": price, "book_quotes": 1}
    assert store.rows("bars", symbol="A", **asked) == wanted
    assert store.rows("bars", symbol="A", from_=wanted[20]["time"], **asked) == wanted[20:]
    assert store.rows("bars", symbol="A", where='{"bidVenue": ["Y"]}', **asked) == []
    later = (model.times[-1] // S + 60) * S
    filled = store.rows("bars", symbol="A", fill=1, from_=iso(later), to=iso(later + 2 * S), **asked)
    assert [(row["close"], row["quotes"]) for row in filled] == [(wanted[-1]["close"], 0)] * 2
    os.environ["SLUICE_BARS_PIECE"] = "8"
    try:
        pieces = store.cli("query", "--bars", "1s", "--price", price, "--book-quotes", "--json", "--dir", store.data)
    finally:
        del os.environ["SLUICE_BARS_PIECE"]
    rows = [json.loads(line, parse_float=Decimal) for line in pieces.stdout.splitlines()]
    assert [row for row in rows if row["symbol"] == "A"] == wanted


def test_a_symbol_with_the_other_kind_of_quotes_gets_a_warning(store: Store, model: Model) -> None:
    store.load([{"timestamp": NOON, "symbol": s, "bidPrice": 1, "bidSize": 1} for s in ("Q", "BOTH")], type="quote")
    store.load([{"timestamp": NOON, "symbol": "BOTH", "isSnapshot": True, "bids": [{"price": 1, "size": 1}]}])
    for path, parameters, words in (("events", {"with_quote": "1"}, ["--with-quote"]),
                                    ("latest", {"limit": "99"}, ["--latest"]),
                                    ("bars", {"price": "mid"}, ["--bars", "1m", "--price", "mid"])):
        for names, of_books, code in (("A", False, "only-books"), ("A Q", False, "only-books"),
                                      ("", False, "only-books"), ("Q BOTH", False, None),
                                      ("NONE", False, "unknown-symbols"),
                                      ("Q", True, "only-quotes"), ("A BOTH", True, None)):
            symbols = names.split()
            answer = store.get(path, symbol=symbols, book_quotes=of_books, format="csv", **parameters)
            assert (answer.status_code, answer.headers.get("Sluice-Warnings")) == (200, code), (path, symbols)
            chosen = [word for s in symbols for word in ("--symbol", s)] + ["--book-quotes"] * of_books
            for place in [], ["--dir", store.data]:
                assert (b"--book-quotes" in store.cli("query", *words, *chosen, *place).stderr) == (
                    code in ("only-books", "only-quotes"))
    assert "Sluice-Warnings" not in store.get("latest", type="trade").headers
    empty = store.session.post(f"http://{store.http}/events?times-file=body", data="symbol,time\n", timeout=WAIT_S)
    assert (empty.json()["events"], empty.headers.get("Sluice-Warnings")) == ([], None)


def load_databento(store: Store, rows: list[Row]) -> list[Row]:
    with open(path := os.path.join(WORK, "databento.csv"), "w") as file:
        writer = csv.DictWriter(file, list(rows[0]))
        writer.writeheader()
        writer.writerows(rows)
    store.cli("send", "--address", f"127.0.0.1:{store.port}", path)
    return store.rows("events", symbol=rows[0]["symbol"], with_quote=1, book_quotes=1)


def test_a_trade_of_mbp_10_keeps_the_book_of_its_record(store: Store) -> None:
    records = [(0, 1, "A"), (1, 2, "A"), (1, 3, "T"), (1, 3, "T"), (1, 3, "C"), (1, 4, "T"), (1, 4, "C"), (2, 5, "T")]
    rows = load_databento(store, [
        {"ts_recv": NOON + ns + 9, "ts_event": NOON + ns, "rtype": 10, "publisher_id": 2, "instrument_id": 7,
         "action": action, "side": "B", "depth": 0, "price": 101 * S, "size": n, "flags": 0, "sequence": sequence,
         "bid_px_00": 100 * S, "ask_px_00": 101 * S, "bid_sz_00": n, "ask_sz_00": 5, "bid_ct_00": 1, "ask_ct_00": 1,
         "symbol": "TEN"} for n, (ns, sequence, action) in enumerate(records, 1)])
    assert [(row["size"], row["bidSize"]) for row in rows] == [(3, 3), (4, 4), (6, 6), (8, 8)]
    strict = store.rows("events", symbol="TEN", with_quote=1, book_quotes=1, quote_ties="none")
    assert [row["bidSize"] for row in strict] == [1, 1, 1, 7]


def test_a_trade_of_mbo_gets_the_book_before_its_fill(store: Store) -> None:
    records = [(0, "R", "N", "", 0, 0), (0, "A", "B", 100, 5, 1), (0, "A", "A", 101, 3, 2), (0, "A", "A", 102, 4, 3),
               (1, "T", "B", 101, 3, 0), (1, "F", "A", 101, 3, 2), (1, "C", "A", 101, 3, 2), (2, "T", "B", 102, 1, 0)]
    rows = load_databento(store, [
        {"ts_recv": NOON + n * S, "ts_event": NOON + n * S, "rtype": 160, "publisher_id": 2, "instrument_id": 7,
         "action": action, "side": side, "price": price and f"{price}000000000", "size": size, "order_id": order,
         "flags": 128, "sequence": n + 1, "symbol": "ORDERS"} for n, action, side, price, size, order in records])
    assert [quote_of(row) for row in rows] == [(100, 5, 101, 3), (100, 5, 102, 4)]
