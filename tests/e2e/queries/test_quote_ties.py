"""test_quote_ties.py - a trade gets no quote of its own timestamp, unless a vendor's record has both. The expected
quotes come from the records as they were written. test_market_many.c has sealed and packed segments."""
import itertools
import json
import os
import random
import urllib.request
from collections.abc import Iterator
from typing import Any, NamedTuple

import pytest

from sluice_node import WORK, Node, free_port

S = 10**9
NOON = 1_709_640_000 * S
RTYPES = {"trades": 0, "mbp-1": 1, "tbbo": 1, "cmbp-1": 177, "tcbbo": 194}
Quoted = list[tuple[int, int | None]]  # the size of each trade, and its quote's bid size


class Record(NamedTuple):
    """Its number is its size, and the size of its bid."""
    number: int
    ns: int
    sequence: int
    is_trade: bool
    has_ask: bool = True


class Store(Node):
    def __init__(self) -> None:
        self.http = f"127.0.0.1:{free_port()}"
        self.symbols = (f"S{n}" for n in itertools.count())
        super().__init__("ties", http__listen=self.http)

    def load(self, lines: list[str], *words: str) -> None:
        with open(path := os.path.join(WORK, "ticks.csv"), "w") as file:
            file.write("\n".join(lines) + "\n")
        self.cli("send", "--address", f"127.0.0.1:{self.port}", path, *words)

    def rows(self, symbol: str, *words: str) -> list[dict[str, Any]]:
        answer = self.cli("query", "--with-quote", "--symbol", symbol, "--json", *words)
        return [json.loads(line) for line in answer.stdout.splitlines()]

    def quoted(self, symbol: str, *words: str) -> Quoted:
        return sizes(self.rows(symbol, *words))

    def paged(self, symbol: str, parameters: str) -> Quoted:
        rows, after = [], ""
        while True:
            url = f"http://{self.http}/events?with-quote=true&symbol={symbol}&{parameters}{after}"
            with urllib.request.urlopen(url) as answer:
                page = json.load(answer)
            rows += page["events"]
            if page["next"] is None:
                return sizes(rows)
            after = "&after=" + page["next"]


@pytest.fixture(scope="module")
def store() -> Iterator[Store]:
    with Store() as node:
        yield node


def sizes(rows: list[dict[str, Any]]) -> Quoted:
    return [(row["size"], row.get("bidSize")) for row in rows]


def databento(schema: str, symbol: str, records: list[Record]) -> list[str]:
    def cells(r: Record) -> dict[str, Any]:
        row = {"ts_recv": r.ns + 9, "ts_event": r.ns, "rtype": RTYPES[schema], "publisher_id": 2, "instrument_id": 7,
               "action": "T" if r.is_trade else "C", "side": "B", "depth": 0, "price": 101 * S, "size": r.number,
               "flags": 0, "sequence": r.sequence, "symbol": symbol}
        if schema != "trades":
            row |= {"bid_px_00": 100 * S, "ask_px_00": 101 * S if r.has_ask else "", "bid_sz_00": r.number,
                    "ask_sz_00": 5 * r.has_ask}
        if schema in ("cmbp-1", "tcbbo"):
            del row["sequence"], row["depth"]
            row |= {"bid_pb_00": 2, "ask_pb_00": 3}
        return row

    rows = [cells(r) for r in records if r.is_trade or "mbp" in schema]
    return [",".join(rows[0]), *(",".join(map(str, row.values())) for row in rows)]


def messages(count: int, trades_max: int) -> list[Record]:
    """Several messages share a time. One has up to so many trades, and then the book that they have left."""
    luck, ns = random.Random(count), NOON
    records: list[Record] = []
    for sequence in range(1, count + 1):
        ns += luck.choice([0, 0, 0, 1, 10**6])
        for is_trade in [True] * luck.randint(0, trades_max) + [False]:
            records.append(Record(len(records) + 1, ns, sequence, is_trade, luck.random() < 0.9))
    return records


def own_quotes(records: list[Record]) -> Quoted:
    return [(r.number, r.number) for r in records if r.is_trade]


@pytest.mark.parametrize("schema", ["mbp-1", "tbbo", "cmbp-1", "tcbbo"])
def test_each_trade_of_databento_keeps_the_quote_of_its_record(store: Store, schema: str) -> None:
    symbol, records = next(store.symbols), messages(4000, 3)
    wanted = own_quotes(records)
    for _ in range(2):
        store.load(databento(schema, symbol, records), "--source", "mine")
    rows = store.rows(symbol)
    assert sizes(rows) == wanted
    assert ["askPrice" in row for row in rows] == [r.has_ask for r in records if r.is_trade]
    assert all(row["quoteTime"] == row["timestamp"] for row in rows)
    assert store.quoted(symbol, "--dir", store.data) == store.paged(symbol, "limit=997") == wanted
    assert store.quoted(symbol, "--order", "newest") == store.paged(symbol, "limit=997&order=newest") == wanted[::-1]
    assert store.quoted(symbol, "--where", '{"size": [{"numeric": [">", 5000]}]}') == [w for w in wanted if w[0] > 5000]
    table = store.cli("query", "--with-quote", "--symbol", symbol, "--format", "csv", "--columns", "size,bid_size")
    assert table.stdout.decode().split()[1:] == ["%d,%s" % pair for pair in wanted]
    marks = store.cli("query", "--offsets", "-1ns,0,1ms", "--symbol", symbol, "--columns", "size,bid_size_0")
    assert marks.stdout.split()[1:] == table.stdout.split()[1:]


@pytest.mark.parametrize("schemas", list(itertools.permutations(["trades", "tbbo", "mbp-1"], 2)))
def test_the_order_of_databentos_files_does_not_matter(store: Store, schemas: tuple[str, str]) -> None:
    symbol, records = next(store.symbols), messages(300, 1)
    for schema in schemas:
        store.load(databento(schema, symbol, records))
    assert store.quoted(symbol) == own_quotes(records)


def test_the_option_counts_all_ties_or_none(store: Store) -> None:
    symbol = next(store.symbols)
    store.load(databento("mbp-1", symbol, [Record(1, NOON - 1, 1, False), Record(2, NOON, 2, True),
                                           Record(3, NOON, 2, False)]))
    for ties, bid_size in ("none", 1), ("own", 2), ("all", 3):
        assert (store.quoted(symbol, "--quote-ties", ties) == store.paged(symbol, "quote-ties=" + ties)
                == store.quoted(symbol, "--quote-ties", ties, "--quote-age-max", "1s", "--dir", store.data)
                == [(2, bid_size)])
    assert b"is for with-quote" in store.cli("query", "--quote-ties", "all", code=2).stderr
    store.cli("query", "--with-quote", "--quote-ties", "some", code=2)


@pytest.mark.parametrize("step", [1, -1])
@pytest.mark.parametrize("of_databento", [True, False])
def test_quotes_from_another_file_never_count_at_the_trades_time(store: Store, step: int, of_databento: bool) -> None:
    """They have the trades' source and sequence numbers, as if a user had derived them from the orders."""
    symbol = next(store.symbols)
    records = [Record(n, NOON + n // 3 * S, n, True) for n in range(3, 30)]
    trades = databento("trades", symbol, records) if of_databento else [
        "time,symbol,price,size,venue,sequence", *(f"{r.ns},{symbol},101,{r.number},2,{r.sequence}" for r in records)]
    quotes = ["time,symbol,bid_price,bid_size,ask_price,ask_size,sequence",
              *(f"{r.ns},{symbol},100,{r.number},101,5,{r.sequence}" for r in records)]
    for lines in [trades, quotes][::step]:
        store.load(lines, "--source", "derived")
    assert store.quoted(symbol) == [(n, n // 3 * 3 - 1 if n >= 6 else None) for n in range(3, 30)]
    assert store.quoted(symbol, "--quote-ties", "all") == [(n, n // 3 * 3 + 2) for n in range(3, 30)]


def test_other_vendors_quotes_of_the_trades_time_do_not_count(store: Store) -> None:
    """Coinbase's ticker has its trade's sequence, Polygon's venues are numbers, and MetaTrader's row has both."""
    def coinbase(kind: str, second: int, **more: Any) -> str:
        return json.dumps({"type": kind, "product_id": "COIN", "time": f"2024-03-05T12:00:0{second}Z",
                           "sequence": second, **more})

    store.load([*(coinbase("ticker", n, best_bid="9", best_bid_size=str(n), best_ask="11") for n in (1, 2)),
                coinbase("match", 2, trade_id=1, price="10", size="7", side="buy")], "--format", "coinbase")
    store.load([*(json.dumps({"ev": "Q", "sym": "POLY", "t": NOON // 10**6 + n, "bp": 9, "bs": n, "ap": 11, "as": 1})
                  for n in (1, 2)),
                json.dumps({"ev": "T", "sym": "POLY", "t": NOON // 10**6 + 2, "x": 4, "i": "1", "p": 10, "s": 7})],
               "--format", "polygon")
    store.load(["<DATE>\t<TIME>\t<BID>\t<ASK>\t<LAST>\t<VOLUME>", "2024.03.05\t12:00:01.000\t9\t10\t\t",
                "2024.03.05\t12:00:02.000\t9\t11\t10\t7"], "--symbol", "META", "--time-zone", "UTC")
    assert store.quoted("COIN") == store.quoted("POLY") == [(7, 1)]
    assert [row["askPrice"] for row in store.rows("META")] == [10]
