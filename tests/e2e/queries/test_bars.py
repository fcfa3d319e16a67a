"""test_bars.py - bars by the exchange's rules: examples of each rule, and random histories against bar_model.py."""
import datetime
import glob
import json
import os
import random
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Callable
from fractions import Fraction
from typing import Any

import pytest

from bar_model import DAY, NEW_YORK, S, TOKYO, TOKYO_CALENDAR, Question, Tick, amended, clock, in_order
from sluice_node import WORK, Node, Stream, client_frame, ev, expect, expect_equal, free_port, wait_until, wire

FULL = os.environ.get("SLUICE_MODE") == "full"


def market(name, **more):
    port = free_port()
    node = Node(name, http__listen="127.0.0.1:%d" % port, calendars=TOKYO_CALENDAR, log__segment_bytes="1MiB",
                dedupe__memory_bytes_max="16MiB", **more)
    node.http = port
    return node


def get(node, **options):
    """The status, and the body."""
    query = urllib.parse.urlencode({"format": "csv", **options}, doseq=True)
    try:
        with urllib.request.urlopen("http://127.0.0.1:%d/bars?%s" % (node.http, query)) as answer:
            return answer.status, answer.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


@pytest.fixture(scope="module")
def node():
    with market("bars") as n:
        yield n


def send(node, symbol, *events, kind="trade"):
    """Each event is a time in New York, and its other members."""
    lines = [json.dumps({"type": kind, "source": "s", "symbol": symbol, "id": os.urandom(8).hex(),
                         "timestamp": datetime.datetime.fromisoformat(time).replace(tzinfo=NEW_YORK).isoformat(),
                         **members}) for time, members in events]
    node.cli("send", "--keep-both", "--address", "127.0.0.1:%d" % node.port, "--history", "--quiet", "--json", "-",
             text="\n".join(lines).encode())


def sale(time, price, size=100, **more):
    return time, {"price": price, "size": size, **more}


def bars(node, symbol, words):
    """The rows without their symbol."""
    text = node.cli("query", "--symbol", symbol, "--format", "csv", "--bars", *words.split()).stdout.decode()
    return [line.replace(symbol + ",", "") for line in text.splitlines()[1:]]


def test_a_day_at_the_exchange(node):
    """the closing auction closes the regular session, also on a half day, and hours count from 9:30"""
    send(node, "DAY", sale("2024-11-29 08:00", 9, conditions="T"), sale("2024-11-29 09:30:01", 10, conditions="O"),
         sale("2024-11-29 09:30:02", 10.5, venue="XNYS", conditions="Q"),
         sale("2024-11-29 10:45", 50, 7, conditions="I"),
         sale("2024-11-29 12:59", 11), sale("2024-11-29 13:00:00.2", 11.5, venue="ARCX", conditions="M"),
         sale("2024-11-29 13:02", 12, 1000, conditions="6"), sale("2024-11-29 14:00", 13, conditions="T"))
    expect_equal(bars(node, "DAY", "1d --conditions none"), ["2024-11-29T00:00Z,9,50,9,13,1607,8"], "all trades")
    expect_equal(bars(node, "DAY", "1d --conditions cta"), ["2024-11-29T00:00Z,10,12,10,12,1407,6"], "the tape")
    expect_equal(bars(node, "DAY", "1h --session regular --conditions cta --fill --vwap"),
                 ["2024-11-29T14:30Z,10,10,10,10,100,1,10", "2024-11-29T15:30Z,10,10,10,10,7,1,50",
                  "2024-11-29T16:30Z,10,10,10,10,0,0,", "2024-11-29T17:30Z,11,12,11,12,1100,2,11.909090909090909091"],
                 "hours")
    expect_equal(bars(node, "DAY", "1w --session regular --conditions utp --listing-venue XNYS"),
                 ["2024-11-25T05:00Z,10.5,12,10,12,1207,4"], "the official open")
    expect_equal(bars(node, "DAY", "1d --session post --conditions cta"),
                 ["2024-11-29T05:00Z,13,13,13,13,100,1"], "post")
    odd_lot = json.loads(get(node, symbol="DAY", length="15s", conditions="cta", format="json")[1])["bars"][2]
    expect_equal(odd_lot, {"time": "2024-11-29T15:45:00Z", "symbol": "DAY", "open": None, "high": None, "low": None,
                           "close": None, "volume": 7, "trades": 1}, "a bar without a price")


def test_cancels(node):
    """an amendment changes the last trade with that id, whenever it arrives"""
    send(node, "BUST", ("2024-11-05 11:00", {"cancels": "2"}), ("2024-11-05 11:01", {"cancels": "2"}),
         ("2024-11-05 11:02", {"cancels": "unknown"}), sale("2024-11-05 11:03", 77, corrects="unknown"))
    send(node, "BUST", sale("2024-11-04 10:00", 19, tradeId="2"), sale("2024-11-05 10:00", 20, tradeId="1"),
         sale("2024-11-05 10:01", 99, tradeId="2"), sale("2024-11-05 10:02", 21, tradeId="3"))
    before = json.loads(get(node, symbol="BUST", format="json")[1])["lastIndex"]
    send(node, "BUST", sale("2024-11-07 09:00", 22, 5, corrects="3", tradeId="4"),
         ("2024-11-13 09:00", {"cancels": "1"}))
    days = ["2024-11-04T00:00Z,19,19,19,19,100,1", "2024-11-05T00:00Z,20,22,20,22,105,2"]
    expect_equal(bars(node, "BUST", "1d"), days, "both days")
    expect_equal(bars(node, "BUST", "1d --time-zone UTC --to 2024-11-05"), days[:1],
                 "the id is used again after the range")
    expect_equal(bars(node, "BUST", "1d --time-zone UTC --to 2024-11-06"), days, "the correction is after the range")
    expect_equal(bars(node, "BUST", "1d --as-of %d" % before)[1], "2024-11-05T00:00Z,20,21,20,21,200,2", "before it")
    send(node, "BUST", ("2024-11-07 09:01", {"cancels": "4"}))
    expect_equal(bars(node, "BUST", "1d")[1], "2024-11-05T00:00Z,20,20,20,20,100,1", "the correction is cancelled")


def last_price(node, symbol):
    """The close of the bars, if --latest has it, too."""
    last = json.loads(node.cli("query", "--latest", "--symbol", symbol, "--json").stdout)["price"]
    expect_equal(bars(node, symbol, "1w")[-1].split(",")[4], str(last), "the close, and the last trade")
    return last


def test_bars_and_latest_agree(node):
    """on venues, on chains of corrections, and at equal timestamps"""
    def at(minute):
        return "2024-11-05 10:%02d" % minute
    first = sale(at(0), 1), sale(at(1), 2, tradeId="a", venue="XNYS")
    for number, (events, price) in enumerate([
            ([sale(at(2), 3, tradeId="a", venue="ARCX"), (at(3), {"cancels": "a", "venue": "XNYS"})], 3),
            ([sale(at(2), 3, tradeId="a", venue="ARCX"), (at(3), {"cancels": "a"})], 2),
            ([sale(at(2), 3, tradeId="a"), (at(3), {"cancels": "a", "venue": "XNYS"})], 2),
            ([(at(2), {"cancels": "a"}), sale(at(3), 4, corrects="a")], 1),
            ([sale(at(2), 3, corrects="a", tradeId="b"), sale(at(3), 4, corrects="a"),
              sale(at(4), 5, corrects="b")], 5),
            ([sale(at(2), 3, corrects="a", sequence=9), sale(at(2), 4, corrects="a", sequence=8)], 3),
            ([sale(at(2), 3, corrects="a"), ("2024-11-13 10:00", {"cancels": "a"})], 3),
            ([sale(at(2), 3, sequence=5), sale(at(2), 4)], 3)]):
        send(node, "AGREE%d" % number, *first, *events)
        expect_equal(last_price(node, "AGREE%d" % number), price, events)


def test_the_largest_vwap(node):
    """nothing overflows, and halves go to the even digit"""
    top = 10**18 - 1
    send(node, "HUGE", *[sale("2024-11-05 10:00", price, top) for price in (top, top, top - 1)],
         *[sale("2024-11-05 10:0%d" % minute, "%s0.00000000000000000%d" % (sign, digit), 1)
           for minute, sign, digits in ((1, "", (1, 2)), (2, "", (2, 3)), (3, "-", (3, 4))) for digit in digits])
    expect_equal([row.rpartition(",")[2] for row in bars(node, "HUGE", "1m --vwap")],
                 ["999999999999999998.666666666666666667", "0.000000000000000002", "0.000000000000000002",
                  "-0.000000000000000004"], "the averages")


def test_stored_bars(node):
    """stored bars are joined, and never divided or added twice"""
    def bar(time, price, length, **more):
        return time, {"open": price, "high": price + 2, "low": price - 1, "close": price + 1, "volume": 10,
                      "length": length, **more}
    send(node, "KLINE", bar("2024-11-05 09:25", 5, "5m"), bar("2024-11-05 09:35", 99, "5m"),
         bar("2024-11-05 09:30", 10, "5m", trades=2, vwap=11), bar("2024-11-05 09:35", 20, "5m", trades=3, vwap=20),
         kind="bar")
    expect_equal(bars(node, "KLINE", "30m --vwap"),
                 ["2024-11-05T14:00Z,5,7,4,6,10,0,", "2024-11-05T14:30Z,10,22,9,21,20,5,15.5"], "half hours")
    expect_equal(bars(node, "KLINE", "1d --session regular --calendar us_equities"),
                 ["2024-11-05T05:00Z,10,22,9,21,20,5"], "a session")
    send(node, "DAILY", *[bar("2024-03-%02d 00:00" % day, day, "1d") for day in (8, 10, 11)], kind="bar")
    expect_equal(bars(node, "DAILY", "1w --time-zone America/New_York"),
                 ["2024-03-04T05:00Z,8,12,7,11,20,0", "2024-03-11T04:00Z,11,13,10,12,10,0"], "a day of 23 hours")
    expect_equal(bars(node, "DAILY", "2w --time-zone America/New_York"),
                 ["2024-02-26T05:00Z,8,12,7,11,20,0", "2024-03-11T04:00Z,11,13,10,12,10,0"], "two weeks")
    expect_equal(bars(node, "DAILY", "1y --time-zone America/New_York"), ["2024-01-01T05:00Z,8,13,7,12,30,0"], "a year")
    expect_equal(bars(node, "DAILY", "1d")[0], "2024-03-08T05:00Z,8,10,7,9,10,0", "as they are stored")
    send(node, "KLINE", bar("2024-11-06 00:00", 1, "1h"), kind="bar")
    send(node, "ACROSS", bar("2024-11-05 09:58", 1, "5m"), kind="bar")
    for symbol, length, why in ("DAILY", "1h", "does not divide"), ("ACROSS", "1h", "lies in two periods"):
        status, body = get(node, symbol=symbol, length=length)
        expect(status == 400 and why in body, status, body)
    expect_equal(bars(node, "KLINE", '1d --where {"lengthNs":[3600000000000]}'),
                 ["2024-11-06T00:00Z,1,3,0,2,10,0"], "one")
    send(node, "DAILY", sale("2024-03-08 10:00", 3))
    expect_equal(bars(node, "DAILY", "1d"), ["2024-03-08T00:00Z,8,10,7,9,10,0", "2024-03-10T00:00Z,10,12,9,11,10,0",
                                             "2024-03-11T00:00Z,11,13,10,12,10,0"], "stored bars come first")
    expect_equal(bars(node, "DAILY", "1d --type trade"), ["2024-03-08T00:00Z,3,3,3,3,100,1"], "unless a type is named")
    expect_equal(bars(node, "KLINE", "1d --type trade"), [], "a symbol without trades")
    status, body = get(node, length="1m", conditions="none")
    expect(status == 200 and "KLINE" not in body, "stored bars do not disturb the bars of all trades:", body)


def test_own_tables_and_mistakes(node):
    """a table comes from a file or a parameter, and a mistake is named with its place"""
    send(node, "OWN", sale("2023-11-06 10:00", 1, conditions="x"), sale("2023-11-06 10:01", 2, conditions="I"),
         sale("2023-11-06 10:02", 3, conditions="?"), sale("2023-11-06 10:03", 4, conditions="B"))
    table = "extends: cta\nunlisted: {open-close: false}\nconditions:\n  x: {volume: false}\n  I: {}\n"
    path = os.path.join(WORK, "own.yaml")
    with open(path, "w", encoding="utf-8") as f:
        f.write(table)
    expect_equal(bars(node, "OWN", "1d --conditions " + path), ["2023-11-06T00:00Z,1,3,1,2,300,3"], "a file")
    expect(get(node, symbol="OWN", length="1d", conditions=table)[1].endswith("OWN,1,3,1,2,300,3\n"), "over HTTP")
    with open(path, "a", encoding="utf-8") as f:
        f.write("  y: {high-low: first}\n")
    said = node.cli("query", "--bars", "1d", "--conditions", path, code=2).stderr
    expect(b"own.yaml:6:17: high-low takes true, false or extended" in said, said)
    expect(b"are for --bars" in node.cli("query", "--vwap", code=2).stderr, "an option without bars")
    for options, why in (({"conditions": "conditions: {XY: {}}"}, "conditions:1:14: a condition is one"),
                         ({"conditions": "/etc/passwd"}, "a table is cta, utp"), ({"length": "8d"}, "length takes"),
                         ({"session": "regular", "calendar": "mars"}, "no calendar 'mars'"),
                         ({"price": "mid", "vwap": "true"}, "no vwap"), ({"type": "orderbook"}, "one type")):
        status, body = get(node, symbol="OWN", **options)
        expect(status == 400 and why in body, status, body)


# --- random histories ---------------------------------------------------------------------------------------------

# The clocks change on the 3rd, the 28th is a holiday, and the 29th a half day.
DATES = [datetime.date(2024, 11, day) for day in (1, 3, 4, 5, 21, 27, 28, 29)]
HOURS = [0, 3.99, 4, 9, 9.5, 9.5, 10, 11.5, 12.5, 13, 15, 16, 16, 16.03, 19.5, 20]


def make_history(r):
    """Bursts of trades and quotes. Ids repeat, and some bursts arrive long after their time."""
    ticks = []
    for number in range(420):
        symbol = r.choice(["A", "B", "JP"])
        ns = clock(TOKYO if symbol == "JP" else NEW_YORK, r.choice(DATES), r.choice(HOURS))
        ns += r.choice([-1, 0, 0, 1]) * r.choice([1, S, 20 * S, 61 * S])
        conditional = r.random() < 0.25
        ns += (number + 1) * 1000 * conditional  # no other source has this time
        for _ in range(r.choice([1, 1, 2, 5])):
            t = Tick(ns, symbol, "a" if conditional else r.choice("aab"), Fraction(r.randrange(-5, 2000), 100),
                     Fraction(r.randrange(0, 500), 10), venue="XTKS" if symbol == "JP" else r.choice(["XNYS", "ARCX"]),
                     conditions=r.choice(["Z", "F4", "L", "L", "M", "Q", "9"] if conditional else
                                         ["", "", "@ F", "I", "T", "6", "O", "?"]),
                     sequence=r.randrange(6), trade_id=str(r.randrange(40)))
            kind = r.random()
            if kind < 0.15:
                t.price, t.ask = r.choice([0, t.price, t.price]), r.choice([0, t.size, t.size])
            elif kind < 0.3 and symbol != "B":
                t.conditions = r.choice(["", "I"])
                setattr(t, r.choice(["cancels", "corrects"]), str(r.randrange(40)))
                t.venue = r.choice(["", t.venue])
            ticks.append(t)
    ticks.sort(key=lambda t: t.ns + r.choice([0] * 5 + [r.randrange(9 * DAY)]))
    for number in range(60):  # three timestamps, each with trades in all segments
        ticks.insert(r.randrange(len(ticks)), Tick(clock(NEW_YORK, DATES[0], 12 + number % 3), "TIE", r.choice("aab"),
                                                   Fraction(number), sequence=r.randrange(1, 99)))
    return ticks


def event_of(t, number):
    e = ev.Event(type=ev.TRADE if t.ask is None else ev.QUOTE, source=t.source, id=b"%d" % number, symbol=t.symbol,
                 timestamp_ns=t.ns)
    if t.ask is None:
        e.trade.MergeFrom(ev.Trade(price=int(t.price * 100), price_scale=2, size=int(t.size * 10), size_scale=1,
                                   venue=t.venue, conditions=t.conditions, sequence=t.sequence, trade_id=t.trade_id,
                                   cancels=t.cancels, corrects=t.corrects))
    else:
        t.conditions = ""
        scale = 2 + number % 2
        e.quote.MergeFrom(ev.Quote(bid_price=int(t.price * 10**scale), ask_price=int(t.ask * 10**scale),
                                   price_scale=scale, bid_venue=t.venue, ask_venue=t.ask_venue, sequence=t.sequence,
                                   currency=t.currency))
    return e.SerializeToString()


def load(node, ticks):
    """In small batches, so that they fill several segments."""
    with Stream(node.port, hello=False) as s:
        s.send(client_frame(1, wire.Hello(protocol=1, history=True).SerializeToString()))
        s.next()
        for at in range(0, len(ticks), 2):
            batch = [event_of(t, at + i) for i, t in enumerate(ticks[at:at + 2])]
            wait_until(lambda: s.batch(batch).refused == 0, "a batch is stored")
            if at == 200:
                send(node, "DATED", ("2020-01-02 19:00", {"open": 1, "high": 1, "low": 1, "close": 1, "length": "1d"}),
                     kind="bar")
                send(node, "STORED", ("2020-01-02 10:00", {"open": 1, "high": 1, "low": 1, "close": 1, "length": "1s"}),
                     kind="bar")
    for line in node.cli("query", "--json", "--as-sent", "--type", "trade", "--type", "quote").stdout.splitlines():
        event = json.loads(line)
        ticks[int(event["id"])].place = tuple(map(int, event["ingestionId"].split("-")[1:]))


def any_question(r, ticks):
    options = {"length": r.choice(["1s", "45s", "1m", "1m", "7m", "11m", "1h", "5h", "1d", "1d", "3d", "6d", "1w"])}
    choices = {"symbol": ["A", "B", "JP"], "source": "ab", "time-zone": ["America/New_York", "Asia/Kolkata"],
               "as-of": [r.choice(ticks).place[0]], "from": [r.choice(ticks[:400]).ns],
               "to": [r.choice(ticks[400:]).ns + 1]}
    if r.random() < 0.7:
        choices["session"] = ["regular", "regular", "pre", "post", "extended"]
        choices.update(r.choice([{"price": ["bid", "ask", "mid", "spread"]}, {"vwap": ["true"]}, {}, {}]))
    options.update({name: r.choice(values) for name, values in choices.items()
                    if r.random() < (0.6 if name in ("session", "price", "vwap") else 0.25)})
    if "session" in choices and "price" not in options and r.random() < 0.6:
        options.update(r.choice([{}, {"listing-venue": "XNYS"}]), conditions="cta")
    if "session" in options and r.random() < 0.3:
        options["calendar"] = r.choice(["tokyo", "us_equities"])
    if options["length"][-1] != "s" and r.random() < 0.2:
        begin = clock(datetime.UTC, r.choice(DATES), r.randrange(24))
        end = begin + (DAY // 2 if options["length"][-1] == "m" else 9 * DAY)
        options.update({"fill": "true", "from": begin, "to": end})
    if options.get("from", 0) >= options.get("to", 2**64):
        del options["to"]
    return Question(options, 8 if "price" not in options and r.random() < 0.15 else None)


def parameters(q):
    def text(ns):
        return datetime.datetime.fromtimestamp(ns // S, datetime.UTC).strftime("%FT%T") + ".%09dZ" % (ns % S)
    where = {} if q.least is None else {"where": json.dumps({"price": [{"numeric": [">=", q.least]}]})}
    return {name: text(v) if name in ("from", "to") else str(v) for name, v in {**q.options, **where}.items()}


def bar_parameters(q):
    """Makes the choices without which these trades are refused, as the model does."""
    choices = {"source": ["a", "b"], **({} if "price" in q.options else {"conditions": "none"}),
               **({} if q.session else {"time-zone": "UTC"})}
    return {**choices, **parameters(q)}


def rows_of(csv):
    rows = [line.split(",") for line in csv.splitlines()[1:]]
    return [(int(datetime.datetime.fromisoformat(row[0]).timestamp()) * S, row[1],
             *(Fraction(cell) if cell else None for cell in row[2:])) for row in rows]


def expect_rows(csv, wanted, what):
    got = rows_of(csv)
    expect(got == wanted, what, "\nonly here:", sorted(set(got) - set(wanted), key=str)[:3],
           "\nonly in the model:", sorted(set(wanted) - set(got), key=str)[:3])


@pytest.mark.parametrize("seed, piece", enumerate([0, 5] + [0, 0, 0, 1, 3, 12, 40, 150] * FULL))
def test_random_histories(seed, piece, monkeypatch):
    """live, sealed and packed segments give the model's bars, over HTTP, by the command and with --dir,
    also in pieces of a few bars"""
    monkeypatch.setenv("SLUICE_BARS_PIECE", str(piece))
    r = random.Random(seed)
    ticks = make_history(r)
    node = market("random-%d" % seed, log__pack_padded_after_s=3600)

    def compare():
        for q, wanted in cases:
            expect_rows(get(node, **bar_parameters(q))[1], wanted, parameters(q))
        expect_equal(bars(node, "STORED", "1h"), ["2020-01-02T15:00Z,1,1,1,1,0,0"], "a stored bar")
        dated = "query", "--symbol", "DATED", "--count", "--time-zone", "America/New_York"
        expect_equal([int(node.cli(*dated, bound, "2020-01-03").stdout) for bound in ("--from", "--to")], [1, 0],
                     "a daily bar of UTC, by its date")
        for q in moments:
            trades = amended([t for t in ticks if t.ask is None and t.ns < q.options["to"]])
            words = [word for name, value in parameters(q).items() if name != "length" for word in ("--" + name, value)]
            rows = node.cli("query", "--latest", "--type", "trade", "--json", *words).stdout.splitlines()
            last = {t.symbol: t.price for t in in_order([t for t in trades if t.price >= (q.least or -1)])}
            expect_equal({e["symbol"]: e["price"] for e in (json.loads(row, parse_float=Fraction) for row in rows)},
                         last, words)

    moments = [Question({"length": "1d", "to": t.ns + 1}, r.choice([None, 15]))
               for t in r.sample([t for t in ticks if t.cancels or t.corrects], 12)]
    with node:
        node.set("bars.calendar", "us_equities")  # the symbol TIE has no venue
        load(node, ticks)
        questions = [Question({"length": length}) for length in ("1m", "1d")]
        questions += [any_question(r, ticks) for _ in range(150 if FULL else 70)]
        cases = [(q, q.answer([t for t in ticks if t.place[0] <= q.options.get("as-of", 2**64)])) for q in questions]
        wait_until(lambda: len(glob.glob(node.data + "/log/*.idx")) >= 2, "segments have indexes")
        compare()
    node.configure({**node.keys, "log.pack_padded_after_s": 0})
    with node:
        wait_until(lambda: len(glob.glob(node.data + "/log/0*.seg")) == 1, "the segments are packed")
        compare()
        for number, (q, wanted) in enumerate(cases[:16]):
            words = [word for name, values in bar_parameters(q).items()
                     for value in (values if isinstance(values, list) else [values])
                     for word in ("--bars" if name == "length" else "--" + name, value) if word != "true"]
            words += ["--dir", node.data, "--config", node.config] * (number % 2)
            expect_rows(node.cli("query", "--format", "csv", *words).stdout.decode(), wanted, words)


def test_sequence_numbers_order_ties_across_segments() -> None:
    """The first and the last number lie in the middle of the log. One busy minute makes the query use the indexes."""
    numbers = [*range(10, 310), 1, 999, *range(310, 610)]
    with market("ties", log__pack_padded_after_s=3600) as node:
        with Stream(node.port, hello=False) as s:
            s.send(client_frame(1, wire.Hello(protocol=1, history=True).SerializeToString()))
            s.next()
            for number in numbers:  # each takes a page of the log
                tick = Tick(clock(NEW_YORK, DATES[0], 12), "TIE", "a", Fraction(number), sequence=number)
                wait_until(lambda: s.batch([event_of(tick, number)]).refused == 0, "a trade is stored")
        wait_until(lambda: len(glob.glob(node.data + "/log/*.idx")) >= 2, "segments have indexes")
        node.stop()
        node.start()  # drops the indexes in memory
        assert [row[2:6] for row in rows_of(get(node, length="1m", symbol="TIE")[1])] == [(1, 999, 1, 999)]


def make_quotes(r: random.Random) -> list[Tick]:
    """Bursts of quotes, of which some arrive days late. The symbols differ in how often a side is missing."""
    mixes = {"SIDES": "bbbaaawe", "WHOLE": "w" * 12 + "bae", "APART": "ba", "MONEY": "bbaaw", "ABROAD": "bbaaw"}
    ticks = []
    for _ in range(540):
        symbol = r.choice([*mixes, "SIDES"])
        ns = clock(NEW_YORK, r.choice(DATES), r.choice([10, 10, 15.99, 19.5])) + r.choice([0, 1, S, 20 * S, 61 * S])
        for _ in range(r.choice([1, 1, 2, 6]) if symbol != "APART" else r.random() < 0.5):
            kind = r.choice(mixes[symbol])
            bid, ask = (Fraction(r.randrange(1, 2000), 100) * (kind in kinds) for kinds in ("bw", "aw"))
            ticks.append(Tick(ns, symbol, r.choice("aab"), bid, ask=ask, sequence=r.randrange(3),
                              venue=r.choice(["XNYS", "ARCX"]) * bool(bid),
                              ask_venue=("XTKS" if symbol == "ABROAD" else "XNAS") * bool(ask),
                              currency=r.choice(["", "USD", "USD"]) if symbol == "MONEY" else ""))
    ticks.sort(key=lambda t: t.ns + r.choice([0] * 3 + [r.randrange(9 * DAY)]))
    first_ns = clock(NEW_YORK, DATES[0], 10)
    for symbol, apart_ns in ("WEEK", 7 * DAY), ("LONGER", 7 * DAY + 1):
        ticks.insert(0, Tick(first_ns + apart_ns, symbol, "a", ask=Fraction(3), ask_venue="XNAS"))
        ticks.append(Tick(first_ns, symbol, "a", Fraction(1), ask=Fraction(0), venue="XNYS"))
    return ticks


@pytest.mark.parametrize("seed, piece", enumerate([0, 12] + [0, 0, 1, 3, 40] * FULL))
def test_one_sided_quotes(seed: int, piece: int, monkeypatch: pytest.MonkeyPatch) -> None:
    """bars combine bids and asks in open, sealed and packed segments, also in pieces and after a withdrawal"""
    monkeypatch.setenv("SLUICE_BARS_PIECE", str(piece))
    r = random.Random(seed)
    ticks = make_quotes(r)
    node = market("sides-%d" % seed, log__pack_padded_after_s=3600)
    patterns: dict[str, Callable[[Tick], bool]] = {
        '{"currency": ["USD"]}': lambda t: t.currency == "USD",
        '{"bidVenue": ["XNYS", {"exists": false}]}': lambda t: t.venue != "ARCX"}

    def compare(*more: str) -> None:
        for number in range(8 if more else 50):
            choices: dict[str, list[Any]] = {
                "symbol": [t.symbol for t in ticks], "source": ["a", "b"], "session": ["regular"],
                "from": [t.ns for t in ticks], "to": [t.ns + 1 for t in ticks]}
            options = {name: r.choice(values) for name, values in choices.items() if number > 3 and r.random() < 0.3}
            if options.get("from", 0) >= options.get("to", 2**64):
                del options["to"]
            q = Question({"length": r.choice(["1s", "1m", "1h", "1d"]), **options,
                          "price": ["bid", "ask", "mid", "spread"][number % 4]})
            pattern = r.choice(list(patterns)) if number % 5 == 4 else None
            asked = {**({} if q.session else {"time-zone": "UTC"}), **parameters(q),
                     **({"where": pattern} if pattern else {})}
            words = [word for name, value in asked.items()
                     for word in ("--bars" if name == "length" else "--" + name, value)]
            csv = node.cli("query", "--format", "csv", *words, *more).stdout.decode() if more else get(node, **asked)[1]
            expect_rows(csv, q.answer([t for t in ticks if not pattern or patterns[pattern](t)]), asked)

    with node:
        load(node, ticks)
        wait_until(lambda: len(glob.glob(node.data + "/log/*.idx")) >= 2, "segments have indexes")
        compare()
        expect_equal([len(bars(node, symbol, "1m --price mid")) for symbol in ("WEEK", "LONGER")], [1, 0], "a week")
    node.configure({**node.keys, "log.pack_padded_after_s": 0})
    with node:
        wait_until(lambda: len(glob.glob(node.data + "/log/0*.seg")) == 1, "the segments are packed")
        compare()
        compare("--dir", node.data, "--config", node.config)
        first, last = ticks[300].place[0], ticks[700].place[0]
        node.insist("withdraw", "add", "a", "1-%d" % first, "1-%d" % last, "--yes", "--while-running")
        ticks = [t for t in ticks if t.source != "a" or not first <= t.place[0] <= last]
        compare()


def test_too_many_sides_at_one_timestamp(node: Node) -> None:
    """the refusal names its cause, and bars that need no other side are still given"""
    node.cli("send", "--address", "127.0.0.1:%d" % node.port, "--history", "--quiet", "--csv", "-", "--type", "quote",
             "--source", "s", text=b"id,symbol,timestamp,bid_price\n" + b"".join(
                 b"burst%d,BURST,2024-11-05T15:00:00Z,7\n" % n for n in range(2**18 + 1)))
    status, text = get(node, symbol="BURST", length="1m", price="mid")
    expect(status >= 400 and "have one timestamp" in text, status, text)
    expect_equal(bars(node, "BURST", "1m --price bid"), ["2024-11-05T15:00Z,7,7,7,7,262145"], "the bids")


def pump(node, events, step):
    with Stream(node.port, hello=False) as s:
        s.send(client_frame(1, wire.Hello(protocol=1, history=True).SerializeToString()))
        s.next()
        for at in range(0, len(events), step):
            batch = events[at:at + step]
            wait_until(lambda: s.batch(batch).refused == 0, "a batch is stored")


@pytest.mark.parametrize("top, scales", [(2**53, [3]), (2**59 - 1, [0]), (2**63 - 1, [0, 18]), (10**9, range(19))])
def test_sums_are_exact_near_64_bits_and_with_mixed_scales(top, scales):
    r, ticks, events = random.Random(top), [], []
    for number in range(2400):
        bid, ask, size = (r.choice([top, r.randrange(1, top)]) for _ in range(3))
        bid, scale, size_scale = r.choice([bid, -bid, 0]), r.choice(scales), r.choice(scales)
        t = Tick(clock(NEW_YORK, DATES[0], 10) + r.randrange(100) * S, "AAAB"[number // 2 % 4], "a",
                 Fraction(bid, 10**scale), Fraction(size, 10**size_scale),
                 Fraction(ask, 10**scale) if number % 2 else None, sequence=r.randrange(3), place=(number,))
        detail = ({"type": ev.QUOTE, "quote": ev.Quote(bid_price=bid, ask_price=ask, price_scale=scale,
                                                       sequence=t.sequence)} if number % 2 else
                  {"type": ev.TRADE, "trade": ev.Trade(price=bid, price_scale=scale, size=size, size_scale=size_scale,
                                                       sequence=t.sequence)})
        ticks.append(t)
        events.append(ev.Event(source="a", id=b"%d" % number, symbol=t.symbol, timestamp_ns=t.ns,
                               **detail).SerializeToString())
    with market("limits-%d" % top) as node:
        pump(node, events, 200)
        for more in [{"vwap": "true"}] + [{"price": price} for price in ("bid", "ask", "mid", "spread")]:
            q = Question({"length": "1m", **more})
            expect_rows(get(node, **parameters(q))[1],
                        [(*row[:2], *(round(cell, 18) for cell in row[2:])) for row in q.answer(ticks)], more)


def test_many_symbols_in_several_surveys_and_pieces(monkeypatch):
    """each segment has only some of the symbols, and a watch list leaves out its symbols' neighbours"""
    monkeypatch.setenv("SLUICE_BARS_PIECE", "300")
    r = random.Random(1)
    ticks = [Tick(clock(NEW_YORK, DATES[0], 10) + number * S // 10, "S%d" % r.randrange(number // 3 + 1), "a",
                  Fraction(1 + number), Fraction(1), ask=r.choice([None, None, Fraction(9000)]), place=(number,))
             for number in range(3000)]
    symbols = sorted({t.symbol for t in ticks})
    watched = set(symbols[::2])
    with market("symbols", log__pack_padded_after_s=3600) as node:
        pump(node, [event_of(t, t.place[0]) for t in ticks], 4)
        wait_until(lambda: len(glob.glob(node.data + "/log/*.idx")) >= 2, "segments have indexes")
        for options in {"length": "1m"}, {"length": "10s"}, {"length": "1m", "price": "bid"}:
            wanted = Question(options).answer(ticks)
            expect_rows(get(node, **options)[1], wanted, options)
            expect_rows(get(node, **options, symbols=",".join(watched))[1],
                        [row for row in wanted if row[1] in watched], options)
