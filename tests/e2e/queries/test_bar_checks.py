"""test_bar_checks.py - bars count no trade twice, mix no currencies, ask for sale conditions, and use stored bars.

Each case is a symbol, with the events that the log has and the trades that really happened. The expected bars are
computed from those trades alone, and a query for the trades must have just those. All cases are asked of the log's open
end, of indexes, of packs and of the archive.
"""
import dataclasses
import datetime
import glob
import itertools
import json
import os
import time
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

import pytest

from archive_rig import EAGER, state
from sluice_node import WORK, Node, free_port, stored, trade as filler, wait_until

S = 10**9
NOON = 1_709_640_000 * S  # on 5 March 2024, in UTC
LENGTHS = {"1s": S, "1m": 60 * S, "1d": 86400 * S}
Event = dict[str, Any]
Row = tuple[Any, ...]


def sale(source: str, n: int, at_s: float | None = None, **more: object) -> Event:
    """The market's trade number n, as this source reports it."""
    ns = NOON + (n * 7 * S if at_s is None else round(at_s * S))
    return {"type": "trade", "source": source, "timestamp": ns, "price": 100 + n * 37 % 11, "size": n + 1,
            "venue": "XNAS", "tradeId": str(n), **more}


def sales(source: str, numbers: Iterable[int], late_s: float = 0, **more: object) -> list[Event]:
    return [sale(source, n, n * 7 + late_s, **more) for n in numbers]


def minute(source: str, n: int, price: int = 5, **more: object) -> Event:
    return {"type": "bar", "source": source, "timestamp": NOON + n * 60 * S, "length": "1m", "volume": 1000,
            **dict.fromkeys(("open", "high", "low", "close"), price), **more}


@dataclasses.dataclass
class Case:
    counted: list[Event]  # the trades that happened, and the stored bars that stand for others
    others: list[Event] = dataclasses.field(default_factory=list)
    refusal: str = ""
    query: str = ""
    lengths: tuple[str, ...] = ("1m", "1d")


ALL, FIRST, SECOND = range(30), range(15), range(15, 30)
TWICE, MIXED, SPECIAL = "might count twice", "two currencies", "special sale conditions"
ODD_LOT = [sale("a", 30, price=999, conditions="@ I")]
CASES = {
    # Sources that add up.
    "VENUES": Case(sales("a", ALL) + sales("b", ALL, venue="XNYS")),
    "VENUE_SETS": Case([sale(source, n, venue=venues[n % 2]) for n in ALL
                        for source, venues in (("a", ("XNAS", "BATS")), ("b", ("XNYS", "ARCX")))]),
    "EXCHANGES": Case(sales("coinbase", ALL, venue="") + sales("kraken", ALL, venue="")),
    "TAKE_OVER": Case(sales("a", FIRST, tradeId="") + sales("b", SECOND, tradeId="")),
    "AND_BACK": Case(sales("a", [*range(10), *range(13, 30)], tradeId="") + sales("b", range(10, 13), tradeId="")),
    "STANDS_IN_ONCE": Case([sale("aaba"[n], n, n * 600, tradeId="") for n in range(4)]),
    "SOON_AFTER": Case(sales("a", FIRST) + sales("b", SECOND, -5.5)),
    "WITHIN_A_TIMESTAMP": Case([sale("ab"[n >= 15], n, n // 4) for n in ALL], lengths=("1d",)),
    "OWN_NUMBERS": Case(sales("a", FIRST) + sales("b", FIRST, 600, size=77)),
    "IDS_OF_A_DAY": Case(sales("a", FIRST) + sales("b", FIRST, 86400)),
    "LATER_VENUE": Case(sales("a", FIRST) + sales("b", FIRST, 600, venue="XNYS")),
    "DAY_BY_DAY": Case([sale("ab"[n % 2], n, n * 86400) for n in range(5)]),
    "MATCHED": Case(sales("binance", range(0, 30, 2), venue="") + sales("binance-trades", range(1, 30, 2), venue="")),
    "NAMED": Case(sales("a", ALL) + sales("b", ALL), query="source=a&source=b"),
    "CHOSEN": Case(sales("a", ALL), sales("b", ALL, price=1), query="source=a"),
    # Equal trades count once.
    "TWINS": Case(sales("a", ALL), sales("b", ALL) + sales("c", ALL, venue=""), lengths=("1s", "1m", "1d")),
    "FINER": Case(sales("a", ALL), sales("b", ALL, 0.0004)),
    "OVERLAP": Case(sales("a", range(20)) + sales("b", range(20, 30)), sales("b", range(10, 20))),
    "LOST_ONE": Case(sales("a", ALL), sales("b", set(ALL) - {7})),
    "MIDNIGHT": Case([sale("a", 0, 43199.9996), sale("a", 1, 43200.5)],
                     [sale("b", 0, 43200.0002), sale("b", 1, 43200.5)]),
    "MATCHED_TWINS": Case(sales("binance", range(0, 30, 2), venue="") +
                          sales("binance-trades", range(1, 30, 2), venue=""),
                          sales("binance-trades", range(0, 30, 4), venue="")),
    "BOTH_CORRECT": Case([sale("a", 0, size=5)], [sale("b", 0), sale("b", 1, corrects="0", price=100, size=5)]),
    "BOTH_CANCEL": Case(sales("a", range(29)), [sale("a", 29), *sales("b", ALL),
                                                *(sale(s, 31, cancels="29") for s in "ab")]),
    # Others are refused.
    "NO_IDS": Case([], sales("a", ALL, tradeId="") + sales("b", ALL, tradeId=""), TWICE),
    "OWN_IDS": Case([], sales("a", ALL) + [sale("b", n, n * 7 + 0.02, tradeId=f"b{n}") for n in ALL], TWICE,
                    lengths=("1s", "1m", "1d")),
    "LATER": Case([], sales("a", ALL) + sales("b", ALL, 3), TWICE),
    "ECHO": Case([], sales("a", ALL) + sales("b", ALL, 1.5), TWICE, lengths=("1s", "1m", "1d")),
    "ECHO_OF_BURST": Case([], [sale(s, n, at_s + n / 100) for s, at_s in (("a", 59), ("b", 60.5)) for n in ALL], TWICE,
                          lengths=("1s", "1m", "1d")),
    "ECHO_OF_RARE": Case([], [sale(s, n, at_s + n * 600) for s, at_s in (("a", 59), ("b", 60.5)) for n in ALL], TWICE),
    "ECHO_OF_LAST": Case([], sales("a", range(16)) + sales("b", SECOND, 1.5), TWICE),
    "OTHER_ZONE": Case([], sales("a", ALL) + sales("b", ALL, 5 * 3600), TWICE),
    "ECHO_NEXT_DAY": Case([], sales("a", ALL) + sales("b", ALL, 13 * 3600), TWICE),
    "ECHO_OF_LONG_END": Case([], [sale(s, n, at_s + n / 10) for s, at_s, first in (("a", 0, 0), ("b", 900, 300))
                                  for n in range(first, first + 600)], TWICE),
    "ECHO_AMID": Case([], [sale("a", 3, 180), *(sale("b", n, n * 60 - 5 * 3600) for n in range(6))], TWICE),
    "ECHO_BETWEEN": Case([], [*(sale(s, n, 3600 * (n + 5 * (s == "b" and n > 1))) for s in "ab" for n in (1, 2, 3)),
                              *(sale(s, 9, 9 * 3600, cancels="3") for s in "ab")], TWICE),
    "BURST_OF_OWN_IDS": Case([], [*sales("a", ALL), *sales("b", ALL), *(sale("a", n, 101) for n in (40, 41, 42)),
                                  *(sale("b", n, 101.02, tradeId=f"900{n}") for n in (40, 41, 42))], TWICE),
    "RARE_AND_DELAYED": Case([], [sale(s, n, at_s + n * 3600, tradeId="") for s, at_s in (("a", 0), ("b", 900))
                                  for n in range(2)], TWICE),
    "MATCHED_DIFFER": Case([], sales("okx", ALL, venue="") + [sale("okx-trades", 7, venue="", size=1)], TWICE),
    "ONE_EACH": Case([], [sale("a", 0, 59.99, tradeId=""), sale("b", 0, 60.01, tradeId="")], TWICE),
    "OTHER_PRICE": Case([], sales("a", ALL) + sales("b", range(29)) + [sale("b", 29, price=1)], TWICE),
    "ONE_CANCELS": Case([], sales("a", ALL) + sales("b", ALL) + [sale("a", 31, cancels="7")], TWICE),
    "SPELLINGS": Case([], sales("a", ALL, tradeId="") + sales("b", ALL, tradeId="", venue="Q"), TWICE),
    "AGGREGATES": Case([], sales("binance", ALL, venue="") + sales("binance-aggtrades", ALL, venue="", size=1), TWICE),
    # Currencies.
    "PENCE": Case([], sales("a", FIRST, currency="GBX") + sales("a", SECOND, currency="EUR"), MIXED),
    "PENCE_NAMED": Case([], sales("a", ALL, currency="GBX") + sales("b", ALL, currency="EUR"), MIXED,
                        "source=a&source=b"),
    "EUROS": Case(sales("a", ALL, currency="EUR"), sales("a", ALL, currency="GBX", venue="XLON"),
                  query='where={"currency":["EUR"]}'),
    "LONDON": Case(sales("europe", ALL, currency="GBX")),
    "PARIS": Case(sales("europe", ALL, currency="EUR")),
    "UNSTATED": Case(sales("a", FIRST, currency="USD") + sales("b", SECOND)),
    "NEW_MONEY": Case([sale("a", 0, currency="HRK"), sale("a", 1, 86400, currency="EUR")]),
    "QUOTES": Case([], [{"type": "quote", "source": "a", "timestamp": NOON, "bidPrice": 1, "askPrice": 2,
                         "currency": c} for c in ("GBX", "EUR")], MIXED, "price=mid"),
    # Sale conditions.
    "REGULAR": Case(sales("a", ALL, conditions="@F X")),
    "ODD": Case([], sales("a", ALL) + ODD_LOT, SPECIAL),
    "ODD_NONE": Case(sales("a", ALL) + ODD_LOT, query="conditions=none"),
    "ODD_LATER": Case(sales("a", ALL), ODD_LOT, query="to=2024-03-05T12:03:30Z"),
    "ODD_CORRECTED": Case([], sales("a", ALL) + [sale("a", 31, corrects="3", conditions="W")], SPECIAL),
    # Stored bars.
    "CONTINUED": Case([minute("v", n) for n in range(-3, 1)] + sales("a", range(9, 30)), sales("a", range(9))),
    "BARS_TWINS": Case([minute("v", n) for n in range(4)], [minute("w", n) for n in range(1, 3)]),
    "BARS_FOLLOW": Case([minute("v", 0), minute("w", 1, 6), minute("v", 2, 7)]),
    "BARS_VENUES": Case([minute("v", 0, venue="XNAS"), minute("w", 0, venue="XNYS")]),
    "BARS_NAMED": Case([minute("v", 0), minute("w", 0)], query="source=v&source=w"),
    "BARS_DIFFER": Case([], [minute(s, n, 5 + (s == "w" and n == 1)) for s in "vw" for n in range(3)], TWICE),
    "BARS_PENCE": Case([], [minute("v", 0, venue="XLON", currency="GBX"), minute("v", 0, venue="XAMS", currency="EUR")],
                       MIXED),
    "BAR_AND_EUROS": Case([], [minute("v", -1, currency="GBX"), sale("a", 1, currency="EUR")], MIXED, lengths=("1d",)),
    "OTHER_VENUE": Case([minute("v", 0, venue="XNYS"), *sales("a", range(1, 30))], [sale("b", 1, venue="XNYS")]),
}


def expected(events: list[Event], length_ns: int) -> list[Row]:
    """Returns the time, open, high, low, close and volume of each bar."""
    periods: dict[int, list[Event]] = {}
    for e in sorted(events, key=lambda e: e["timestamp"]):
        periods.setdefault(e["timestamp"] // length_ns * length_ns, []).append(e)
    rows: list[Row] = []
    for ns, some in periods.items():
        prices = [e.get("price", e.get("close")) for e in some]
        volume = sum(e.get("size", e.get("volume")) for e in some)
        rows.append((ns, prices[0], max(prices), min(prices), prices[-1], volume))
    return rows


class Market(Node):
    def __init__(self, name: str, **settings: Any) -> None:
        self.http = f"127.0.0.1:{free_port()}"
        settings.setdefault("dedupe__memory_bytes_max", "16MiB")
        super().__init__(name, http__listen=self.http, **settings)

    def load(self, events: list[Event]) -> None:
        lines = "\n".join(json.dumps({"id": os.urandom(8).hex(), **{k: v for k, v in e.items() if v != ""}})
                          for e in events)
        self.cli("send", "--keep-both", "--address", f"127.0.0.1:{self.port}", "--history", "--json", "-",
                 text=lines.encode())

    def bars(self, query: str, by: str = "http") -> Any:
        """Returns the rows, or the refusal."""
        options = urllib.parse.parse_qsl(query)
        if by == "http":
            try:
                with urllib.request.urlopen(f"http://{self.http}/bars?{urllib.parse.urlencode(options)}") as response:
                    answer = json.load(response)
            except urllib.error.HTTPError as error:
                assert error.code == 400
                return str(json.load(error))
            assert "unchecked" not in answer.get("warnings", [])
            rows = answer["bars"]
        else:
            words = [word for name, value in options for word in ("--bars" if name == "length" else "--" + name, value)]
            done = self.cli("query", "--json", *words, *(["--dir", self.data, "--config", self.config] * (by == "dir")),
                            code=None)
            if done.returncode != 0:
                return str(done.stderr.decode())
            assert b"unchecked" not in done.stderr
            rows = [json.loads(line) for line in done.stdout.splitlines()]
        return [(int(datetime.datetime.fromisoformat(row["time"]).timestamp()) * S,
                 *(row[name] for name in ("open", "high", "low", "close", "volume"))) for row in rows]

    def trades(self, query: str) -> Any:
        """Returns the symbols and sizes of the trades, or the refusal."""
        try:
            with urllib.request.urlopen(f"http://{self.http}/events?type=trade&format=ndjson&{query}") as response:
                return [(row["symbol"], row["size"]) for row in map(json.loads, response)]
        except urllib.error.HTTPError as error:
            assert error.code == 400
            return str(json.load(error))

    def check_cases(self, by: str = "http") -> None:
        wrong = []
        for symbol, case in CASES.items():
            for length in case.lengths if by == "http" else case.lengths[-1:]:
                got = self.bars(f"symbol={symbol}&length={length}&time-zone=UTC&{case.query}", by)
                if not (case.refusal in got if case.refusal else got == expected(case.counted, LENGTHS[length])):
                    wrong.append((symbol, length, got))
            if case.refusal in ("", TWICE) and all(e["type"] == "trade" for e in case.counted + case.others):
                got = self.trades(f"symbol={symbol}&{case.query.replace('conditions=none', '')}")
                wanted = sorted((symbol, e["size"]) for e in case.counted)
                if not (TWICE in got if case.refusal else sorted(got) == wanted):
                    wrong.append((symbol, "trades", got))
        assert wrong == []

    def archive(self, index: int) -> None:
        """A segment stays on the disk until later events have brought a checkpoint."""
        def has_left() -> bool:
            stored(self.port, [filler("filler", os.urandom(60))])
            return bool(state(self).first_local_index > index)
        wait_until(has_left, f"record {index} is only in the archive")

    def end_segment(self) -> None:
        def last_segment() -> str:
            return max(glob.glob(self.data + "/log/0*.seg"))
        before = last_segment()
        while last_segment() == before:
            stored(self.port, [filler("filler", os.urandom(60), n) for n in range(400)])


@pytest.mark.parametrize("apart", [False, True], ids=["together", "each source in its own segment"])
def test_all_cases_in_every_form_of_the_log(apart: bool) -> None:
    events = [{**e, "symbol": symbol} for symbol, case in CASES.items() for e in case.counted + case.others]
    with Market(f"cases-{apart}", log__segment_bytes="1MiB", log__pack_padded_after_s=3600) as node:
        node.set("log.packs", "off")
        node.load([e for e in events if e["source"] not in ("b", "w")])
        if apart:
            node.end_segment()
        node.load([e for e in events if e["source"] in ("b", "w")])
        node.check_cases()
        node.end_segment()
        last = node.status().last_index
        node.cli("wait", "--for", "indexed")
        node.check_cases("command" if apart else "dir")
        for symbol in "EXCHANGES", "LONDON", "PARIS", "ODD_NONE":  # bars by minute answer these
            query = f"symbol={symbol}&length=1m&scan-max=1&{CASES[symbol].query}"
            assert node.bars(query) == expected(CASES[symbol].counted, LENGTHS["1m"])
        node.set("log.packs", "on")
    archive: dict[str, Any] = {name.replace("__", "."): value for name, value in EAGER.items()}
    os.mkdir(bucket := os.path.join(WORK, f"bucket-{apart}"))
    node.configure({**node.keys, **archive, "archive.url": bucket})
    with node:
        node.archive(last)
        node.check_cases()


@pytest.fixture(scope="module")
def node() -> Iterator[Market]:
    with Market("choices") as market:
        yield market


def test_the_setting_chooses_sale_conditions_unless_the_query_does(node: Market) -> None:
    node.load([sale("a", n, symbol="TAPE", price=price, size=size, conditions=conditions)
               for n, (price, size, conditions) in enumerate([(100, 1, "@"), (101, 10, "@6"), (80, 100, "W"),
                                                              (101, 10, "M")])])
    tape, plain = [(NOON, 100, 101, 100, 101, 111)], [(NOON, 100, 101, 80, 101, 121)]
    for setting, default in ("utp", tape), ("none", plain), ("", None):
        node.set("bars.conditions", setting)
        for by in "http", "command", "dir":
            got = node.bars("symbol=TAPE&length=1m", by)
            assert got == default if default else "bars.conditions" in got and "--conditions" in got
            assert node.bars("symbol=TAPE&length=1m&conditions=none", by) == plain
            assert node.bars("symbol=TAPE&length=1m&conditions=utp", by) == tape
        official = node.bars("symbol=TAPE&length=1m&listing-venue=XNAS")
        assert official == tape if setting == "utp" else "needs conditions" in official
    assert b"cta, utp or none" in node.cli("config", "set", "bars.conditions", "tape", code=None).stderr


WAYS = "http", "command", "dir"


def test_conditions_in_an_attribute_are_refused_in_every_form_of_the_log(tmp_path: Path) -> None:
    """An index knows nothing of attributes, so its bars must not answer a query that has a table."""
    def check() -> None:
        for setting, option in ("", "&conditions=cta"), ("utp", ""):
            node.set("bars.conditions", setting)
            for by, (symbol, name) in itertools.product(WAYS, names.items()):
                refusal = node.bars(f"symbol={symbol}&length=1m{option}", by)
                assert name in refusal and "--conditions none" in refusal
        assert node.bars("symbol=COLUMN&length=1m&conditions=none") == expected(trades, LENGTHS["1m"])

    names, trades = {"LEAN": "condition", "COLUMN": "TR_SCOND"}, sales("a", ALL, symbol="COLUMN")
    trades[-1]["attributes"] = {"TR_SCOND": "I"}
    lean = tmp_path / "20240305_lean_Trade_Tick.csv"
    lean.write_text("34200500,1000000,5,N,40,0\n57630000,1015000,9,N,80,0\n")
    with Market("unread", log__segment_bytes="1MiB", log__pack_padded_after_s=3600) as node:
        node.set("log.packs", "off")
        node.cli("send", "--address", f"127.0.0.1:{node.port}", str(lean))
        node.load(trades + sales("kraken", ALL, symbol="COIN", venue=""))
        check()
        node.end_segment()
        node.cli("wait", "--for", "indexed")
        check()
        assert node.bars("symbol=COIN&length=1m&scan-max=1") == expected(trades, LENGTHS["1m"])
        node.cli("backup", str(tmp_path / "backup"))
        assert b"TR_SCOND" in node.cli("query", "--dir", str(tmp_path / "backup"), "--symbol", "COLUMN", "--bars", "1m",
                                       code=1).stderr
        node.set("bars.conditions", "")
        assert node.bars("symbol=COLUMN&length=1m&scan-max=1") == expected(trades, LENGTHS["1m"])


def test_a_session_needs_a_calendar_for_each_venue() -> None:
    """The first trade is before New York's opening, and within the session of CME."""
    venues = {"LISTED": "XNAS", "ABROAD": "XLON", "LETTER": "N", "BARE": "", "COIN": ""}
    events = [sale("kraken" if symbol == "COIN" else "a", n, 3600 + n * 7200, symbol=symbol, venue=venue,
                   conditions="@") for symbol, venue in venues.items() for n in range(2)]
    events += [minute("v", 180, symbol="STORED"), sale("a", 0, -10 * 3600, symbol="EAST", venue="XNZE"),
               {"type": "quote", "source": "a", "symbol": "QUOTED", "timestamp": NOON, "bidPrice": 1, "askPrice": 2}]
    node = Market("sessions", log__segment_bytes="1MiB")

    def volume(symbol: str, more: str = "") -> Any:
        """Returns None for a refusal."""
        answers = [node.bars(f"symbol={symbol}&length=1d&session=regular{more}", by) for by in WAYS]
        if all("--calendar" in answer and "bars.calendar" in answer for answer in answers):
            return None
        assert answers[0] == answers[1] == answers[2]
        return sum(row[-1] for row in answers[0])

    with node:
        node.load(events)
        for _ in "the open end", "an index":
            assert [volume(symbol) for symbol in venues] == [2, None, None, None, None]
            node.end_segment()
            node.cli("wait", "--for", "indexed")
        assert [volume(symbol, "&conditions=cta") for symbol in venues] == [2, None, 2, 2, None]
        assert volume("STORED") is volume("QUOTED", "&price=mid") is None
        assert volume("EAST", "&from=2024-03-05&to=2024-03-06&time-zone=UTC") is None
        assert volume("LISTED", "&from=2024-03-06&to=2024-03-07&time-zone=UTC") == 0
        assert (volume("ABROAD", "&calendar=us_equities"), volume("BARE", "&calendar=cme")) == (2, 3)
        for calendar, unlisted in ("cme", 3), ("us_equities", 2):
            node.set("bars.calendar", calendar)
            assert (volume("LISTED"), volume("BARE"), volume("BARE", "&calendar=cme")) == (2, unlisted, 3)
        assert volume("BARE", "&scan-max=1") == 2
        node.set("bars.calendar", "mars")
        assert "no calendar 'mars'" in node.bars("symbol=BARE&length=1d&session=regular")
        assert b"name of a calendar" in node.cli("config", "set", "bars.calendar", "New York", code=None).stderr


def test_generated_events_are_not_refused(node: Market) -> None:
    for seed, source in enumerate(("one", "two")):
        node.cli("send", "--generate", "500", "--symbols", "1", "--types", "trade:1", "--source", source, "--seed",
                 str(seed), "--history", "--time-from", "2020-01-02T12:00:00Z", "--address", f"127.0.0.1:{node.port}")
    sent = [json.loads(line) for line in node.cli("query", "--json", "--to", "2021-01-01T00:00Z").stdout.splitlines()]
    assert len(sent) == 1000
    assert sum(row[-1] for row in node.bars("length=1m&to=2021-01-01T00:00Z")) == sum(e["size"] for e in sent)


def test_a_trade_hides_no_stored_day(node: Market) -> None:
    days = [minute("v", -720 - 1440 * n, length="1d", symbol="HISTORY") for n in range(1, 29)]
    node.load([*days, sale("live", 0, symbol="ELSE")])
    assert node.bars("length=1d&source=v&source=live") == expected([sale("", 0)], LENGTHS["1d"]) + expected(days, 1)
    node.load([sale("live", 0, symbol="HISTORY")])
    assert node.bars("length=1d&symbol=HISTORY") == expected([*days, sale("", 0)], LENGTHS["1d"])
    assert node.bars("length=1m&symbol=HISTORY") == expected([sale("", 0)], 1)


def test_an_unfinished_bar_hides_no_later_trade(node: Market) -> None:
    """The first trade precedes the bar's arrival, and the second one follows it, usually in the same minute."""
    def trade_now(n: int) -> Event:
        return sale("live", n, symbol="UNFINISHED", timestamp=time.time_ns())

    def volume() -> int:
        return sum(row[-1] for row in node.bars("symbol=UNFINISHED&length=1d&time-zone=UTC"))
    day = minute("v", 0, length="1d", symbol="UNFINISHED", timestamp=time.time_ns() // LENGTHS["1d"] * LENGTHS["1d"])
    node.load([day, trade_now(0)])
    later = trade_now(9)
    node.load([later])
    assert volume() == day["volume"] + later["size"]


def test_days_of_utc_are_refused_if_they_divide_the_hours_of_trading(node: Market) -> None:
    evening = [sale("a", n, hours * 3600, symbol="EVENING") for n, hours in enumerate((3, 11.5, 12.5))]
    node.load(evening)
    for by in "http", "command", "dir":
        assert "time.zone" in node.bars("symbol=EVENING&length=1d", by)
        assert node.bars("symbol=EVENING&length=1d&time-zone=UTC", by) == expected(evening, LENGTHS["1d"])
    assert len(node.bars("symbol=EVENING&length=1d&time-zone=America/New_York")) == 1
