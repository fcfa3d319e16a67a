"""test_standing.py - queries, counts and exports give the trades that stand, and a trade gets the right quote. Random
histories are compared with bar_model.amended(), which knows nothing of the engine."""
import collections
import csv
import dataclasses
import datetime
import glob
import json
import random
import urllib.parse
import urllib.request
from collections.abc import Iterator
from fractions import Fraction
from typing import Any

import pytest

from bar_model import DAY, S, Tick, amended
from sluice_node import Node, Stream, client_frame, ev, expect, expect_equal, free_port, wait_until, wire

BEGIN_NS = 19800 * DAY
Options = dict[str, Any]
Row = dict[str, Any]


def text(ns: int) -> str:
    return datetime.datetime.fromtimestamp(ns // S, datetime.UTC).strftime("%FT%T") + ".%09dZ" % (ns % S)


class Market:
    """A node, and the ways to ask it."""

    def __init__(self, name: str) -> None:
        self.http = "127.0.0.1:%d" % free_port()
        self.node = Node(name, http__listen=self.http, log__segment_bytes="1MiB", log__pack_padded_after_s=3600,
                         dedupe__memory_bytes_max="16MiB")

    def store(self, events: list[Any], batch: int = 500) -> None:
        with Stream(self.node.port, hello=False) as s:
            s.send(client_frame(1, wire.Hello(protocol=1, history=True).SerializeToString()))
            s.next()
            for at in range(0, len(events), batch):
                raw = [e.SerializeToString() for e in events[at:at + batch]]
                wait_until(lambda: s.batch(raw).refused == 0, "a batch is stored")

    def send(self, *events: Row) -> None:
        lines = [json.dumps({"type": "trade", "source": "s", **e, "timestamp": BEGIN_NS + e["timestamp"] * S})
                 for e in events]
        self.node.cli("send", "--keep-both", "--address", "127.0.0.1:%d" % self.node.port, "--history", "--quiet",
                      "--json", "-",
                      text="\n".join(lines).encode())

    def command(self, options: Options, *more: str) -> list[Row]:
        words = [word for name, value in options.items() for one in (value if isinstance(value, list) else [value])
                 for word in ("--" + name, str(one)) if word != "true"]
        return [json.loads(line) for line in self.node.cli("query", "--json", *words, *more).stdout.splitlines()]

    def get(self, options: Options) -> Row:
        query = urllib.parse.urlencode(options, doseq=True)
        with urllib.request.urlopen("http://%s/events?%s" % (self.http, query)) as answer:
            page: Row = json.load(answer)
        expect(page["complete"], page)
        return page

    def pages(self, options: Options, limit: int) -> list[Row]:
        page = self.get({**options, "limit": limit})
        rows: list[Row] = page["events"]
        while page["next"]:
            expect_equal(len(page["events"]), limit, "the rows of a page that is not the last")
            page = self.get({**options, "limit": limit, "after": page["next"]})
            rows += page["events"]
        return rows


@pytest.fixture(scope="module")
def market() -> Iterator[Market]:
    m = Market("examples")
    with m.node:
        yield m


def test_a_plain_sum_is_right(market: Market) -> None:
    """in every way to ask, while the option and the log's readers give every row as it was sent"""
    of = {"symbol": "SUM", "price": 12.5}
    market.send({**of, "id": "a", "timestamp": 1, "size": 100, "tradeId": "1"},
                {**of, "id": "b", "timestamp": 2, "size": 5000, "tradeId": "2"},
                {**of, "id": "c", "timestamp": 3, "size": 900, "tradeId": "3", "venue": "XNAS", "conditions": "F",
                 "currency": "USD", "sequence": 7, "attributes": {"desk": "x"}},
                {"symbol": "SUM", "id": "d", "timestamp": 4, "cancels": "2"},
                {**of, "id": "e", "timestamp": 86400, "price": 13.25, "size": 90, "corrects": "3"},
                {**of, "id": "f", "timestamp": 86401, "size": 77, "cancels": "unknown"})
    sent = market.command({"symbol": "SUM", "as-sent": "true"})
    expect_equal([e["id"] for e in sent], list("abcdef"), "as sent")
    expect_equal(market.command({"symbol": "SUM", "order": "log"}), sent, "in the order of the log")
    expect_equal(market.pages({"symbol": "SUM", "as-sent": "true"}, 2), sent, "as sent, over HTTP")
    for speed in "max", "1000000x":
        lines = market.node.cli("replay", "--symbol", "SUM", "--target", "stdout", "--speed", speed).stdout
        expect_equal([json.loads(line) for line in lines.splitlines()], sent, "a replay")
    corrected = {name: value for name, value in sent[2].items() if name != "conditions"} | {"price": 13.25, "size": 90}
    expect_equal(market.command({"symbol": "SUM"}), [sent[0], corrected], "the trades that stand")
    for words in (), ("--with-quote",), ("--to", text(BEGIN_NS + 4 * S)), ("--dir", market.node.data):
        lines = market.node.cli("query", "--symbol", "SUM", "--format", "csv", *words).stdout.decode().splitlines()
        expect_equal([row["size"] for row in csv.DictReader(lines)], ["100", "90"], words)
    on_venue = {"symbol": "SUM", "where": '{"venue": ["XNAS"]}'}
    expect_equal([market.command(on_venue)[0]["size"], market.command({**on_venue, "bars": "1h"})[0]["volume"]],
                 [90, 90], "a pattern sees the corrected trade, which has kept its venue")
    for words in ("--bars", "1m"), ("--latest",):
        expect(b"as-sent is for" in market.node.cli("query", "--as-sent", *words, code=2).stderr, words)


def test_an_unmatched_cancel_is_no_trade(market: Market) -> None:
    """even with a price, and if no trade of its source has an id"""
    of = {"symbol": "LONE", "source": "no-ids"}
    market.send({**of, "id": "a", "timestamp": 1, "price": 10, "size": 1},
                {**of, "id": "b", "timestamp": 2, "price": 999, "size": 500, "cancels": "5001"},
                {**of, "id": "c", "timestamp": 3, "price": 999, "size": 500, "corrects": "5002"})
    for options in {"type": "trade"}, {"latest": "true"}, {"with-quote": "true"}:
        expect_equal([e["id"] for e in market.command({**of, **options})], ["a"], options)
    expect_equal([(b["high"], b["volume"]) for b in market.command({**of, "bars": "1m"})], [(10, 1)], "the bar")


def test_an_original_object_has_no_old_values(market: Market) -> None:
    of = {"symbol": "WHOLE", "size": 1, "extraIsWhole": True}
    market.send({**of, "id": "w1", "timestamp": 1, "price": 5, "tradeId": "1", "extra": {"px": 5}},
                {**of, "id": "w2", "timestamp": 2, "price": 6, "corrects": "1", "extra": {"px": 6}})
    expect_equal(market.command({"symbol": "WHOLE", "shape": "original"}), [{"px": 6}], "the object")


def test_latest_as_of_a_time_does_not_look_ahead(market: Market) -> None:
    """a cancel that was stored after that time changes the answer, so the user has to choose"""
    of = {"symbol": "AHEAD", "size": 1}
    market.send({**of, "id": "h1", "timestamp": 1, "price": 1},
                {**of, "id": "h2", "timestamp": 2, "price": 2, "tradeId": "2"})
    then = market.command({"symbol": "AHEAD"})[-1]["recordTime"]
    asked = {"symbol": "AHEAD", "latest": "true", "as-of": then}
    market.send({"symbol": "OTHER", "id": "h3", "timestamp": 3, "price": 1, "size": 1})
    expect_equal([e["price"] for e in market.command(asked)], [2], "before the cancel")
    market.send({"symbol": "AHEAD", "id": "h4", "timestamp": 3, "cancels": "2"})
    said = market.node.cli("query", "--symbol", "AHEAD", "--latest", "--as-of", then, code=4).stderr
    expect(b"--to TIME" in said, said)
    expect_equal([e["price"] for e in market.command({**asked, "to": then})], [2], "what was known")


def test_many_cancels_after_the_range_are_not_read_for_each_trade(market: Market) -> None:
    def event(n: int, time_ns: int, **trade: Any) -> Any:
        return ev.Event(type=ev.TRADE, source="many", id=b"%d" % n, symbol="MANY", timestamp_ns=BEGIN_NS + time_ns,
                        trade=ev.Trade(**trade))
    market.store([event(n, n * 2 * S, price=1, size=1, trade_id=str(n)) for n in range(100)] +
                 [event(100 + n, DAY + n, cancels=str(2 * n)) for n in range(35000)])
    rows = market.command({"symbol": "MANY", "to": text(BEGIN_NS + DAY), "scan-max": 20 * 35000})
    expect_equal([int(e["id"]) for e in rows], list(range(1, 100, 2)), "the trades")


def make_history(r: random.Random) -> list[Tick]:
    """Ids repeat, and amendments come up to nine days after their trades, in any order. Of the 40 symbols, most are
    rare, so that a step of the search has now few and now too many of them."""
    ticks: list[Tick] = []
    for _ in range(1100):
        symbol = r.choice(["A", "B", "S%d" % r.randrange(38)])
        t = Tick(BEGIN_NS + r.randrange(20) * DAY + r.choice([0, 1, S, 61 * S, r.randrange(DAY)]), symbol,
                 r.choice("aab"), Fraction(r.randrange(1, 20)), Fraction(r.randrange(1, 999)),
                 venue=r.choice(["", "XNYS", "ARCX"]), conditions=r.choice(["", "F"]), sequence=r.randrange(3),
                 trade_id=r.choice(["", *map(str, range(30))]))
        named = r.choice(ticks) if ticks and r.random() < 0.35 else None
        if named and named.trade_id:
            t = dataclasses.replace(t, symbol=named.symbol, source=named.source, venue=r.choice(["", named.venue]),
                                    ns=named.ns + r.choice([0, 1, 90 * S, 7 * DAY, r.randrange(9 * DAY)]))
            setattr(t, r.choice(["cancels", "corrects"]), named.trade_id)
        ticks.append(t)
    return sorted(ticks, key=lambda t: t.ns + r.choice([0] * 5 + [r.randrange(-3 * DAY, 9 * DAY)]))


def any_question(r: random.Random, ticks: list[Tick]) -> Options:
    begin = r.choice(ticks).ns
    choices = {"symbol": r.choice("AB"), "source": r.choice("ab"), "type": "trade", "from": begin,
               "to": begin + r.choice([1, 70 * S, DAY, 10 * DAY]), "as-of": r.choice(ticks).place[0],
               "where": r.choice(['{"price": [{"numeric": [">=", 10]}]}', '{"venue": ["XNYS"]}'])}
    return {name: value for name, value in choices.items() if r.random() < 0.4}


def standing(ticks: list[Tick], q: Options) -> list[Tick]:
    def is_wanted(t: Tick) -> bool:
        return (q.get("from", 0) <= t.ns < q.get("to", 2**64) and t.symbol == q.get("symbol", t.symbol) and
                t.source == q.get("source", t.source) and
                ("where" not in q or (t.price >= 10 if "price" in q["where"] else t.venue == "XNYS")))
    known = [t for t in ticks if t.place[0] <= q.get("as-of", 2**64)]
    return sorted(filter(is_wanted, amended(known)), key=lambda t: (t.ns, t.place))


def place_of(row: Row) -> tuple[int, ...]:
    return tuple(map(int, row["ingestionId"].split("-")[1:]))


def test_random_histories() -> None:
    """rows, pages and counts of live, sealed and packed segments are the model's"""
    r = random.Random(1)
    ticks, m = make_history(r), Market("random")

    def compare(q: Options, local: bool) -> None:
        trades = standing(ticks, q)
        options = {name: text(value) if name in ("from", "to") else value for name, value in q.items()}
        options.setdefault("source", ["a", "b"])  # so that their trades add up
        newest, group = r.random() < 0.4, r.choice(["symbol", "source", "type", "minute"])
        of_rows = {**options, **({"order": "newest"} if newest else {}), **r.choice([{}, {"with-quote": "true"}])}
        rows = m.command(of_rows, "--dir", m.node.data) if local else m.pages(of_rows, 1 + len(trades) // 4)
        expect_equal([(place_of(e), e["timestamp"], e["price"], e["size"], e.get("conditions", "")) for e in rows],
                     [(t.place, text(t.ns), t.price, t.size, t.conditions) for t in trades[::-1 if newest else 1]],
                     of_rows)
        of_counts = {**options, "group-by": group}
        counts = m.command(of_counts, "--dir", m.node.data) if local else m.get(of_counts)["counts"]
        names = ["trade" if group == "type" else text(t.ns)[:16] if group == "minute" else getattr(t, group)
                 for t in trades]
        expect_equal({c[group][:16]: c["events"] for c in counts}, dict(collections.Counter(names)), of_counts)
        expect_equal(m.get({**options, "count": "true"})["counts"], [{"events": len(trades)}], options)

    def compare_some() -> None:
        for number in range(30):
            compare(any_question(r, ticks) if number > 1 else {}, number % 5 == 0)

    with m.node:
        m.store([ev.Event(type=ev.TRADE, source=t.source, id=b"%d" % n, symbol=t.symbol, timestamp_ns=t.ns,
                          trade=ev.Trade(price=int(t.price), size=int(t.size), venue=t.venue, conditions=t.conditions,
                                         sequence=t.sequence, trade_id=t.trade_id, cancels=t.cancels,
                                         corrects=t.corrects)) for n, t in enumerate(ticks)], 2)
        for row in m.command({"as-sent": "true"}):
            ticks[int(row["id"])].place = place_of(row)
        wait_until(lambda: len(glob.glob(m.node.data + "/log/*.idx")) >= 2, "segments have indexes")
        compare_some()
    m.node.configure({**m.node.keys, "log.pack_padded_after_s": 0})
    with m.node:
        wait_until(lambda: len(glob.glob(m.node.data + "/log/0*.seg")) == 1, "the segments are packed")
        compare_some()


def bar(n: int, time_ns: int, symbol: str, source: str = "v", volume: int = 1, length_s: int = 60, **more: Any) -> Any:
    return ev.Event(type=ev.BAR, source=source, id=b"%d" % n, symbol=symbol, timestamp_ns=time_ns,
                    bar=ev.Bar(open=1, high=2, low=1, close=2, volume=volume, length_ns=length_s * S, **more))


def test_only_the_last_revision_of_a_stored_bar_stands() -> None:
    """in rows, pages, counts and longer bars of live, sealed and packed segments"""
    r, m = random.Random(3), Market("revisions")
    events = [bar(n, BEGIN_NS + r.choice([0, 1, 40]) * DAY + r.randrange(6) * 60 * S, r.choice("ABC"), r.choice("vw"),
                  r.randrange(1, 20), r.choice([60, 60, 300]), venue=r.choice(["", "XNYS"])) if r.random() < 0.8 else
              ev.Event(type=ev.TRADE, source="v", id=b"%d" % n, symbol="A", timestamp_ns=BEGIN_NS + r.randrange(DAY),
                       trade=ev.Trade(price=1, size=1)) for n in range(900)]
    indexes: list[int] = []

    def stand(q: Options) -> list[Any]:
        last = {(e.source, e.symbol, e.bar.venue, e.timestamp_ns, e.bar.length_ns) if e.type == ev.BAR else n: n
                for n, e in enumerate(events) if indexes[n] <= q.get("as-of", 2**64)}
        return sorted((e for e in map(events.__getitem__, sorted(last.values()))
                       if e.symbol == q.get("symbol", e.symbol) and e.source == q.get("source", e.source) and
                       e.timestamp_ns >= q.get("from", 0) and (e.type == ev.BAR or not {"type", "where"} & q.keys()) and
                       ("where" not in q or e.bar.volume >= 10)), key=lambda e: e.timestamp_ns)

    def compare(local: bool) -> None:
        choices = {"symbol": r.choice("AB"), "source": "v", "type": "bar", "from": r.choice(events).timestamp_ns,
                   "as-of": r.choice(indexes), "where": '{"volume": [{"numeric": [">=", 10]}]}'}
        q = {name: value for name, value in choices.items() if r.random() < 0.4}
        wanted, options = stand(q), {name: text(value) if name == "from" else value for name, value in q.items()}
        newest, group = r.random() < 0.4, r.choice(["symbol", "source", "type", "minute"])
        of_rows = {**options, **({"order": "newest"} if newest else {})}
        rows = m.command(of_rows, "--dir", m.node.data) if local else m.pages(of_rows, 1 + len(wanted) // 7)
        expect_equal([e["id"] for e in rows], [e.id.decode() for e in wanted[::-1 if newest else 1]], of_rows)
        names = [ev.EventType.Name(e.type).lower() if group == "type" else
                 text(e.timestamp_ns)[:16] if group == "minute" else getattr(e, group) for e in wanted]
        expect_equal({c[group][:16]: c["events"] for c in m.get({**options, "group-by": group})["counts"]},
                     dict(collections.Counter(names)), (options, group))

    def compare_some() -> None:
        for number in range(25):
            compare(number % 5 == 0)
        large = '{"lengthNs": [60000000000], "volume": [{"numeric": [">=", 10]}]}'
        expect_equal(sum(b["volume"] for b in m.command({"bars": "1h", "type": "bar", "source": "v", "where": large})),
                     sum(e.bar.volume for e in stand({"source": "v", "where": 1}) if e.bar.length_ns == 60 * S),
                     "a pattern does not bring an earlier revision back")

    with m.node:
        m.store(events, 2)
        sent = sorted(m.command({"as-sent": "true"}), key=place_of)
        indexes += [place_of(row)[0] for row in sent]
        expect_equal(len(m.command({"order": "log"})), len(events), "the rows in the order of the log")
        wait_until(lambda: len(glob.glob(m.node.data + "/log/*.idx")) >= 1, "a segment has an index")
        compare_some()
    m.node.configure({**m.node.keys, "log.pack_padded_after_s": 0})
    with m.node:
        wait_until(lambda: len(glob.glob(m.node.data + "/log/0*.seg")) == 1, "the segments are packed")
        compare_some()


def test_revisions_with_a_range_a_pattern_and_two_sources(market: Market) -> None:
    """the pattern sees only the last revision, in both orders and at each size of a page"""
    volumes = [(20, 5), (5, 20), (20, 30), (5, 6), (20, 40)]  # of each minute: the first and the last revision
    market.store([bar(10 * revision + n, BEGIN_NS + n * 60 * S, "TWICE", source, both[revision])
                  for revision in range(2) for n, both in enumerate(volumes) for source in ("one", "two", "other")])
    of: Options = {"symbol": "TWICE", "source": ["one", "two"], "where": '{"volume": [{"numeric": [">=", 10]}]}'}
    wanted = [(source, volume) for volume in (20, 30, 40) for source in ("one", "two")]
    for from_ns, rows in (0, wanted), (60 * S, wanted), (60 * S + 1, wanted[2:]):
        for order, step in (dict[str, str](), 1), ({"order": "newest"}, -1):
            options: Options = {**of, **order, "from": text(BEGIN_NS + from_ns)}
            for got in market.command(options), market.pages(options, 1), market.pages(options, 4):
                expect_equal([(e["source"], e["volume"]) for e in got], rows[::step], options)


def test_a_bar_stands_again_once_its_revision_is_withdrawn(market: Market) -> None:
    """also a bar of Tokyo, which its date moves into the range"""
    def expect_volumes(wanted: list[int]) -> None:
        of = {"symbol": "TOKYO", "from": text(BEGIN_NS)[:10], "time-zone": "UTC"}
        expect_equal([e["volume"] for e in market.command(of)], wanted, "the rows")
        expect_equal(market.get({**of, "count": "true"})["counts"], [{"events": 2}], "the count")

    market.node.cli("config", "set", "bars.date", "midnight")
    for volume in 1, 2:
        market.store([bar(2 * volume + n, BEGIN_NS + n * DAY - 9 * 3600 * S, "TOKYO", "restated", volume, 86400)
                      for n in range(2)])
    expect_volumes([2, 2])
    place = "%d-%d" % tuple(map(int, market.command({"symbol": "TOKYO"})[0]["ingestionId"].split("-")[:2]))
    market.node.insist("withdraw", "add", "restated", place, place, "--yes", "--while-running")
    expect_volumes([1, 1])


def test_bars_that_were_loaded_once_are_counted_without_reading_them(market: Market) -> None:
    market.store([bar(n, BEGIN_NS + n * 60 * S, "ONCE", "once") for n in range(3000)])
    expect_equal(market.get({"source": "once", "count": "true", "scan-max": 10})["counts"], [{"events": 3000}], "all")


def test_the_work_grows_with_the_cancels() -> None:
    """no window collects the cancels of the following week again without having as many of its own"""
    def event(n: int, **trade: Any) -> Any:
        return ev.Event(type=ev.TRADE, source="s", id=b"%d" % n, symbol="S%d" % (n // 3 % 3000),
                        timestamp_ns=BEGIN_NS + n * S // 10, trade=ev.Trade(**trade))

    m, n = Market("growth"), 90000
    with m.node:
        m.store([event(i, cancels=str(i - 2)) if i % 3 == 2 else event(i, price=1, size=1, trade_id=str(i))
                 for i in range(n)])
        for words in (), ("--with-quote",), ("--order", "newest"):
            lines = m.node.cli("query", "--format", "csv", "--columns", "id", "--scan-max", str(4 * n), *words).stdout
            expect_equal(sorted(map(int, lines.split()[1:])), list(range(1, n, 3)), words)
        expect_equal(m.get({"count": "true", "scan-max": 2 * n})["counts"], [{"events": n // 3}], "the count")


def test_pages_get_on_with_any_scan_max() -> None:
    """past rows that do not match or stand, and past searches that read more events than it allows"""
    def trade(n: int, source: str = "s", **more: Any) -> Any:
        return ev.Event(type=ev.TRADE, source=source, id=b"%d" % n, symbol="A", timestamp_ns=BEGIN_NS + n * S,
                        trade=ev.Trade(**more))

    def read(options: Options, scan_max: int) -> list[Row]:
        after: Options = {}
        rows, seen = [], set()
        while True:
            query = urllib.parse.urlencode({**options, **after, "limit": 7, "scan-max": scan_max})
            with urllib.request.urlopen("http://%s/events?%s" % (m.http, query)) as answer:
                page = json.load(answer)
            rows += page["events"]
            if page["next"] is None:
                expect(page["complete"], "the last page", query)
                return rows
            expect(page["next"] not in seen, "a new position", query)
            seen.add(page["next"])
            after = {"after": page["next"]}

    m = Market("progress")
    with m.node:
        m.store([trade(n, source, price=1 + n % 20, size=1, trade_id=str(n)) for source in "st" for n in range(60)] +
                [trade(100 + n, source, cancels=str(n)) for source in "st" for n in range(20, 39)] +
                [bar(n, BEGIN_NS + n % 5 * 60 * S, "A", volume=n) for n in range(30)] +
                [ev.Event(type=ev.QUOTE, source="q", id=b"%d" % n, symbol="A", timestamp_ns=BEGIN_NS + n * S - 1,
                          quote=ev.Quote(bid_price=1 + n, bid_size=1)) for n in range(60)])
        rare = {"where": '{"price": [20]}'}
        cases: list[tuple[Options, int]] = [
            ({}, 41 + 5 + 60), ({"type": "bar"}, 5), (rare, 3), ({**rare, "as-sent": "true"}, 6),
            ({"with-quote": "true"}, 41), ({**rare, "with-quote": "true"}, 3)]
        for options, n in cases:
            for asked in options, {**options, "order": "newest"}:
                wanted = m.pages(asked, 1000)
                expect_equal(len(wanted), n, asked)
                for scan_max in 1, 10, 150:
                    expect_equal(read(asked, scan_max), wanted, (asked, scan_max))


def test_scan_max_counts_each_event_once(market: Market) -> None:
    """also in an answer of many slices"""
    market.store([ev.Event(type=ev.TRADE, source="long", id=b"%d" % n, symbol="LONG", timestamp_ns=BEGIN_NS + n,
                           trade=ev.Trade(price=1, size=1)) for n in range(5000)])
    for scan_max, code in (4000, 1), (5000, 0):
        lines = market.node.cli("query", "--json", "--source", "long", "--scan-max", str(scan_max), code=code).stdout
        expect_equal(lines.count(b"\n"), scan_max, "the rows")


def test_quotes_of_the_own_source_and_currency() -> None:
    """over several batches of trades, and in both orders"""
    r = random.Random(2)
    events, wanted, m = [], [], Market("quotes")
    quotes: dict[str, list[tuple[str, str, int]]] = collections.defaultdict(list)
    for n in range(1, 9001):
        symbol, currency = "Q%d" % r.randrange(1 + n // 500), r.choice(["", "GBX", "GBX", "EUR", "CHF"])
        head = {"id": b"%d" % n, "symbol": symbol, "timestamp_ns": BEGIN_NS + n * S}
        if r.random() < 0.3:
            source, currency = r.choice("aaaaaab"), currency.replace("CHF", "EUR")
            quotes[symbol].append((source, currency, n))
            events.append(ev.Event(type=ev.QUOTE, source=source, quote=ev.Quote(
                bid_price=n, bid_size=1, ask_price=n + 1, ask_size=1, currency=currency), **head))
            continue
        source = r.choice("abc")
        offered = [q for q in quotes[symbol] if q[0] == source] or quotes[symbol]
        fitting = [bid for _, own, bid in offered if own == currency or "" in (own, currency)]
        wanted.append((n, fitting[-1] if fitting else None))
        events.append(ev.Event(type=ev.TRADE, source=source, **head,
                               trade=ev.Trade(price=n, size=1, currency=currency, venue=source)))

    def joined(options: Options) -> list[tuple[int, int | None]]:
        return [(e["price"], e.get("bidPrice")) for e in m.command({"with-quote": "true", **options})]

    with m.node:
        m.store(events)
        expect(joined({}) == wanted, "the oldest first")
        expect(joined({"order": "newest"}) == wanted[::-1], "the newest first")
        expect(joined({"from": text(BEGIN_NS + 8000 * S)}) == [w for w in wanted if w[0] >= 8000], "a range")
        expect(joined({"quote-age-max": "30s"}) == [(n, bid if bid and n - bid <= 30 else None) for n, bid in wanted],
               "an old quote of the own source is not replaced by another source's")
        of = {"symbol": "SIDES", "type": "quote"}
        m.send({**of, "id": "s1", "timestamp": 1, "askPrice": 2700, "askSize": 1, "currency": "GBX"},
               {**of, "id": "s2", "timestamp": 2, "bidPrice": 31, "bidSize": 1, "currency": "EUR"},
               {"symbol": "SIDES", "id": "s3", "timestamp": 3, "price": 31, "size": 1, "currency": "EUR"})
        expect_equal([(e["bidPrice"], e.get("askPrice")) for e in m.command({"with-quote": "true", "symbol": "SIDES"})],
                     [(31, None)], "the sides of two currencies")


def test_segments_of_other_types_are_not_read() -> None:
    """as after loading a day's trades, and then its quotes"""
    def event(n: int, **detail: Any) -> Any:
        return ev.Event(source="s", id=b"%d" % n, symbol="A", timestamp_ns=BEGIN_NS + n % 10 * S, **detail)

    m = Market("types")
    with m.node:
        m.store([event(n, type=ev.TRADE, trade=ev.Trade(price=1, size=1)) for n in range(10)])
        m.store([event(n, type=ev.QUOTE, quote=ev.Quote(bid_price=1, bid_size=1)) for n in range(10, 60000)])
        wait_until(lambda: len(glob.glob(m.node.data + "/log/*.idx")) >= 3, "segments have indexes")
        expect_equal(len(m.command({"type": "trade", "scan-max": 25000})), 10, "the trades")
