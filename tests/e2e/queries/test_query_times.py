"""test_query_times.py - how queries read and write times and dates, by the command, with --dir and over HTTP."""
import contextlib
import csv
import json
import os
import urllib.error
import urllib.parse
import urllib.request
from datetime import date, datetime, timedelta
from zoneinfo import ZoneInfo

import pytest

from archive_rig import freed, in_store
from bar_model import TOKYO_CALENDAR
from s3_server import KEY, REGION, SECRET, S3Server
from sluice_node import Node, free_port

MOMENT, MOMENT_MS = "2024-03-05T14:30:00.123999999Z", 1709649000123
CALENDARS = TOKYO_CALENDAR[:-1] + (
    ', {name: eve, zone: UTC, sessions: {pre: ["19:30", "20:00"], regular: ["20:00", "18:00"]}}'
    ', {name: late, zone: UTC, sessions: {regular: ["09:00", "16:00"], post: ["17:00", "03:00"]}}]')


@pytest.fixture(scope="module")
def node():
    port = free_port()
    with Node("times", http__listen="127.0.0.1:%d" % port, calendars=CALENDARS, log__segment_bytes="4MiB",
              dedupe__memory_bytes_max="16MiB") as n:
        n.http = port
        n.set("time.zone", "America/New_York")
        yield n


@contextlib.contextmanager
def setting(node, key, value):
    node.set(key, value)
    try:
        yield
    finally:
        node.set(key, "")


@pytest.fixture
def midnights(node):
    with setting(node, "bars.date", "midnight"):
        yield


def send(node, symbol, *events):
    lines = [json.dumps({"source": "s", "symbol": symbol, "id": os.urandom(8).hex(), **event}) for event in events]
    node.cli("send", "--address", "127.0.0.1:%d" % node.port, "--history", "--quiet", "--json", "-",
             text="\n".join(lines).encode())


def trade(time, price=1, **more):
    return {"type": "trade", "timestamp": time, "price": price, "size": 1, **more}


def quote(time, **prices):
    return {"type": "quote", "timestamp": time, **prices}


def get(node, target):
    with urllib.request.urlopen("http://127.0.0.1:%d%s" % (node.http, target)) as answer:
        return answer.read().decode()


def refusal(node, target):
    with pytest.raises(urllib.error.HTTPError) as error:
        get(node, target)
    assert error.value.code == 400
    return json.load(error.value)["error"]


def words_of(query):
    return [word for name, value in urllib.parse.parse_qsl(query)
            for word in ("--bars" if name == "length" else "--" + name, value) if word != "true"]


def ask(node, query, cut=None):
    """The rows for the parameters of a URL. The command must give the same ones, from the node and with --dir."""
    answer = json.loads(get(node, ("/bars?" if "length=" in query else "/events?") + query))
    assert (answer.get("cut"), answer.get("warnings", [])) == (cut, [])
    rows = next(iter(answer.values()))
    for where in [], ["--dir", node.data, "--config", node.config]:
        done = node.cli("query", "--json", *words_of(query), *where)
        assert [json.loads(line) for line in done.stdout.splitlines()] == rows
        assert (b"--from cuts" in done.stderr) == (cut in ("from", "both"))
        assert (b"--to cuts" in done.stderr) == (cut in ("to", "both"))
    return rows


def expect_two_dates(node, query):
    """HTTP, the command and --dir must refuse the query, and say how to choose."""
    sentence = refusal(node, ("/bars?" if "length=" in query else "/events?") + query)
    assert all(words in sentence for words in ("two possible dates", "--time-zone", "bars.date timestamp"))
    for where in [], ["--dir", node.data, "--config", node.config]:
        done = node.cli("query", "--json", *words_of(query), *where, code=1 if where else 4)
        assert sentence in done.stderr.decode() and b'"close"' not in done.stdout


def test_all_times_of_an_answer_have_the_asked_form(node):
    send(node, "FORM", trade(MOMENT, id="form", venueTimestamp=MOMENT), quote(MOMENT, bidPrice=1, askPrice=2))
    for form, minute in ("", "2024-03-05T14:30Z"), ("&times=rfc3339", "2024-03-05T14:30:00Z"), \
            ("&times=ms", MOMENT_MS - 123):
        assert ask(node, "symbol=FORM&length=1m" + form)[0]["time"] == minute
        assert ask(node, "symbol=FORM&group-by=minute" + form)[0]["minute"] == minute
    assert ask(node, "symbol=FORM&times=ms&columns=timestamp")[0] == {"timestamp": MOMENT_MS}
    for target in ("/events?symbol=FORM", "/events?symbol=FORM&with-quote=true", "/latest?symbol=FORM",
                   "/events/s/form?", "/events/s/form?barrier=true", "/subscribe?from=first&to=now"):
        text = get(node, target + "&times=ms")
        assert ":%d" % MOMENT_MS in text and 'Z"' not in text, target
    row = next(csv.DictReader(get(node, "/events?symbol=FORM&format=csv&times=ms").splitlines()))
    assert row["venueTimestamp"] == str(MOMENT_MS) and row["recordTime"].isdigit()
    assert "Parquet" in refusal(node, "/events?times=ms&format=parquet")
    assert "envelope" in refusal(node, "/events?times=ms&shape=envelope")
    assert b"--format json" in node.cli("query", "--times", "ms", code=2).stderr


def test_a_time_may_be_milliseconds(node):
    send(node, "MS", trade(MOMENT), trade("2024-03-05T14:30:01Z", 2))
    assert ask(node, "symbol=MS&columns=price&from=%d&to=%d" % (MOMENT_MS, MOMENT_MS + 1)) == [{"price": 1}]
    assert json.loads(get(node, "/latest?symbol=MS&as-of=%d" % (MOMENT_MS + 1)))["events"][0]["price"] == 1
    assert ask(node, "symbol=MS&count=true&as-of=%d" % MOMENT_MS) == [{"events": 0}]
    assert ask(node, "symbol=MS&count=true&as-of=999999999999") == [{"events": 2}]
    for other_unit in MOMENT_MS // 1000, MOMENT_MS * 1000:
        assert "milliseconds" in refusal(node, "/events?from=%d" % other_unit)


def test_only_a_list_of_symbols_is_split(node):
    send(node, "", *[trade(MOMENT, symbol=symbol) for symbol in ("A", "B", "A,B")])
    for query, symbols in (("symbols=A,B", ["A", "B"]), ("symbols={A,+B}", ["A", "B"]), ("symbol=A,B", ["A,B"]),
                           ("symbols=A&symbol=A,B", ["A", "A,B"])):
        assert [row["symbol"] for row in ask(node, query + "&columns=symbol")] == symbols
    for wrong in "", "{}", "A,", "A" * 81:
        assert "1 to 20000 symbols" in refusal(node, "/events?symbols=" + wrong)


def local(text, zone):
    return datetime.fromisoformat(text).replace(tzinfo=ZoneInfo(zone)).isoformat()


def bar(time, price, length="1d"):
    return {"type": "bar", "timestamp": time, "length": length, "volume": 1,
            **dict.fromkeys(("open", "high", "low", "close"), price)}


def brief(rows):
    return [(row["open"], row["close"], row["volume"]) for row in rows]


@pytest.mark.parametrize("zone", ["UTC", "Pacific/Auckland", "Asia/Kolkata", "America/New_York", "Pacific/Honolulu"])
def test_a_date_gives_the_stored_bars_of_that_date(node, midnights, zone):
    """The price of 5 March is 305. New York changes its clocks on the 10th."""
    days = [date(2024, 2, 28) + timedelta(n) for n in range(35)]
    send(node, zone, *[bar(local(str(day), zone), day.month * 100 + day.day) for day in days])
    for of in "symbol=" + zone, "time-zone=Asia/Tokyo&symbol=" + zone:
        for what in "", "&length=1d&fill=true":
            assert brief(ask(node, of + "&from=2024-03-10&to=2024-03-11" + what)) == [(310, 310, 1)]
        assert ask(node, of + "&to=2024-03-01&count=true") == [{"events": 2}]
        assert brief(ask(node, of + "&length=1w&from=2024-03-04&to=2024-03-13", "to")) == [(304, 310, 7), (311, 312, 2)]
        assert brief(ask(node, of + "&length=1mo&from=2024-03-01")) == [(301, 331, 31), (401, 402, 2)]


@pytest.mark.parametrize("moment, zone, is_ambiguous", [
    ("2024-01-10 16:00", "America/New_York", True), ("2024-06-12 09:30", "America/New_York", True),
    ("2024-01-10 17:00", "America/New_York", True), ("2024-06-12 17:00", "Africa/Johannesburg", True),
    ("2024-01-10 23:59:59", "America/New_York", False), ("2024-06-12 15:00", "Asia/Tokyo", False),
    ("2024-01-10 16:30", "Europe/London", False), ("2024-06-12 17:30", "Europe/Berlin", False)])
def test_a_daily_bar_keeps_its_date_at_an_opening_or_a_close(node, moment, zone, is_ambiguous):
    symbol, times = os.urandom(4).hex(), [datetime.fromisoformat(moment) + timedelta(n) for n in (-1, 0, 1)]
    send(node, symbol, *[bar(local(str(time), zone), n) for n, time in enumerate(times, 1)])
    for what in "", "&length=1d":
        query = f"symbol={symbol}{what}&from={times[1].date()}%s&to={times[2].date()}%s"
        if is_ambiguous:
            expect_two_dates(node, query % ("", ""))
            assert brief(ask(node, query % ("+00:00", "+00:00"))) == [(2, 2, 1)]
        with setting(node, "bars.date", "timestamp") if is_ambiguous else contextlib.nullcontext():
            assert brief(ask(node, query % ("", ""))) == [(2, 2, 1)]


@pytest.mark.parametrize("zone", ["Europe/Moscow", "Australia/Sydney", "Australia/Adelaide", "Pacific/Auckland",
                                  "Asia/Tokyo", "Asia/Tehran", "Pacific/Pago_Pago"])
def test_the_time_zone_decides_about_an_ambiguous_midnight(node, zone):
    symbol = "symbol=at-" + zone
    send(node, "at-" + zone, *[bar(local("2024-01-%02d" % day, zone), day) for day in (7, 8, 9)])
    for more in "&from=2024-01-08", "&to=2024-01-08&count=true", "&from=2024-01-08&length=1d", "&length=1w":
        expect_two_dates(node, symbol + more)
    for what in "", "&length=1d":
        assert brief(ask(node, f"{symbol}{what}&from=2024-01-08&to=2024-01-09&time-zone={zone}")) == [(8, 8, 1)]
    assert brief(ask(node, f"{symbol}&length=1w&time-zone={zone}")) == [(7, 7, 1), (8, 9, 2)]


def test_an_ambiguous_date_refuses_only_the_queries_that_need_it(node):
    send(node, "CLOSES", *[bar(local("2024-01-%d 16:00" % day, "America/New_York"), day) for day in (29, 30, 31)])
    send(node, "CLOSES", trade("2024-01-31T15:00:00Z", 7))
    stored = "symbol=CLOSES&type=bar"
    assert len(ask(node, stored + "&length=1d")) == len(ask(node, stored + "&from=2024-01-29&to=2024-02-03")) == 3
    assert brief(ask(node, stored + "&length=1w")) == [(29, 31, 3)]
    for only_trades in "&type=trade", '&where={"price":[7]}':
        assert [row["price"] for row in ask(node, "symbol=CLOSES&from=2024-01-31" + only_trades)] == [7]
    for query in stored + "&length=1mo", stored + "&length=1d&fill=true", "symbol=CLOSES&length=1d":
        expect_two_dates(node, query)
    with setting(node, "bars.date", "timestamp"):
        assert brief(ask(node, "symbol=CLOSES&length=1mo")) == [(29, 31, 3)]
    send(node, "LONDON", bar("2024-01-30T16:30:00Z", 30))  # in Tokyo, that close has the next date
    for bound in "&from=2024-01-31", "&to=2024-01-31":
        expect_two_dates(node, "symbol=LONDON&time-zone=Asia/Tokyo" + bound)
    send(node, "TWICE", bar("2024-01-30T15:00:00Z", 1), bar("2024-01-31T00:00:00Z", 1))
    assert "two loads" in refusal(node, "/bars?symbol=TWICE&length=1w")


def test_a_frozen_pack_of_the_day_before_fails_no_query():
    with S3Server() as s3, Node("eve", **in_store(s3.endpoint, REGION, KEY, SECRET, "s3://ticks/log")) as n:
        def archive(*events):
            send(n, "", *events)
            freed(n, max(int(row["ingestionId"].split("-")[1]) for row in query("--from", events[-1]["timestamp"])[0]))

        def query(*words):
            done = n.cli("query", "--json", *words)
            return [json.loads(line) for line in done.stdout.splitlines()], b"were not read" in done.stderr

        n.set("time.zone", "America/New_York")
        archive({**bar("2024-03-05T00:00:00Z", 1), "symbol": "DAY"},
                *[{**bar("2024-03-04T15:0%d:00Z" % i, 1, "1m"), "symbol": "MINUTES"} for i in range(9)],
                trade("2024-03-05T01:00:00Z", symbol="TICKS"))
        n.stop()
        packs = list(s3.newest("log/packs/").values())
        for pack in packs:
            pack.thaw = "frozen"
        n.configure({**n.keys, "archive.delay_s_max": 3600})
        n.start()
        send(n, "TICKS", bar("2024-03-05T00:00:00Z", 2),
             *[trade("2024-03-05T15:00:00Z", symbol=symbol) for symbol in ("DAY", "MINUTES", "TICKS")])

        def found(symbol, *more):
            rows, warns = query("--symbol", symbol, "--from", "2024-03-05", *more)
            return len(rows), warns

        for order in "oldest", "log":
            assert [found(symbol, "--order", order) for symbol in ("DAY", "MINUTES", "TICKS")] == [
                (1, True), (1, True), (2, False)]
        assert found("MINUTES", "--bars", "1d", "--type", "bar", "--time-zone", "-05:00") == (0, True)
        n.stop()  # it remembers the frozen packs
        for pack in packs:
            pack.thaw = ""
        n.start()
        assert found("MINUTES") == (1, True), "shorter bars are not fetched"
        assert found("DAY") == (2, False)


def test_other_events_keep_their_times_beside_daily_bars(node):
    for day in 4, 5, 6:
        midnight = "2024-03-0%dT00:00:00Z" % day
        send(node, "MIXED", bar(midnight, day), bar(midnight, 10 * day, "1h"), trade(midnight, 100 * day),
             bar("2024-03-0%dT14:45:00Z" % day, -day))
    of = "symbol=MIXED&from=2024-03-05&to=2024-03-06"
    for more, prices in (("", [5, -5, 60, 600]), ("&order=log", [5, -5, 60, 600]), ("&order=newest", [600, 60, -5, 5]),
                         ('&where={"close":[5,6]}', [5]), ("&from=2024-03-05+00:00", [-5, 60, 600]),
                         ("&after=" + ask(node, of)[0]["ingestionId"], [-5, 60, 600])):
        assert [row.get("close") or row["price"] for row in ask(node, of + more)] == prices
    assert [row["events"] for row in ask(node, of + "&group-by=minute")] == [1, 1, 2]


def test_a_long_answer_follows_the_dates_in_all_its_slices(node):
    send(node, "MANY", *[{**bar("2024-03-0%dT00:00:00Z" % day, day), "venue": "V%d" % n}
                         for day in (5, 6) for n in range(2000)])
    rows = ask(node, "symbol=MANY&from=2024-03-05&to=2024-03-06&limit=9999")
    assert [row["close"] for row in rows] == [5] * 2000


def test_a_date_gives_one_whole_bar_of_trades_and_a_time_may_cut_it(node):
    send(node, "DAYS", *[trade("2024-03-0%dT%s:00:00Z" % (day, hour), day, venue="XNYS")
                         for day in (5, 6) for hour in ("01", "15")])
    send(node, "JP", *[trade("2024-03-0%dT%s:00Z" % (day, time), day, venue="XTKS")
                       for day in (5, 6) for time in ("00:30", "05:30")])
    day = "&length=1d&from=2024-03-05&to=2024-03-06"
    assert brief(ask(node, "symbol=DAYS" + day)) == [(5, 6, 2)]
    assert brief(ask(node, "symbol=DAYS&time-zone=UTC" + day)) == [(5, 5, 2)]
    assert brief(ask(node, "symbols=DAYS,JP&session=regular&fill=true" + day)) == [(5, 5, 1), (5, 5, 2)]
    assert len(ask(node, "symbol=DAYS&length=1d&from=2024-03-05+01:00&to=2024-03-06+12:00", "both")) == 2
    assert len(ask(node, "symbol=DAYS&length=1d&session=regular&from=2024-03-05+09:30&to=2024-03-05+17:00")) == 1
    assert len(ask(node, "symbol=DAYS&length=1w&session=regular&from=2024-03-05&to=2024-03-09", "from")) == 1
    assert len(ask(node, "symbol=JP&length=1d&session=regular&to=2024-03-05T03:00Z", "to")) == 1  # in the break


def test_daily_bars_are_not_silently_left_out_or_doubled(node, midnights):
    send(node, "EAST", *[bar(local("2024-03-0%d" % day, "Asia/Tokyo"), day) for day in (4, 5)])
    assert brief(ask(node, "symbol=EAST&length=1w&from=2024-03-04T00:00Z", "from")) == [(5, 5, 1)]
    assert brief(ask(node, "symbol=EAST&length=1w&from=2024-03-03T15:00Z&to=2024-03-10T15:00Z")) == [(4, 5, 2)]
    send(node, "EAST", bar("2024-03-05T00:00:00Z", 5))
    assert "two loads" in refusal(node, "/bars?symbol=EAST&length=1w")


def test_months(node, midnights):
    send(node, "MONTH", trade("2023-12-31T23:59:59Z", 1), trade("2024-03-01T01:00:00Z", 2))
    assert [(row["time"], row["volume"]) for row in ask(node, "symbol=MONTH&length=1mo&fill=true&time-zone=-05:00")] \
        == [("2023-12-01T05:00Z", 1), ("2024-01-01T05:00Z", 0), ("2024-02-01T05:00Z", 1)]
    send(node, "MONTHLY", *[bar(local("2024-" + day, "Europe/Berlin"), int(day[:2]), "1mo")
                            for day in ("01-02", "02-01", "03-04", "04-02")])
    assert brief(ask(node, "symbol=MONTHLY&length=1M&from=2024-02-01&to=2024-03-01")) == [(2, 2, 1)]
    assert brief(ask(node, "symbol=MONTHLY&length=3mo")) == [(1, 3, 3), (4, 4, 1)]
    send(node, "WEEKLY", bar("2024-03-04T00:00:00Z", 1, "1w"))
    assert "does not divide" in refusal(node, "/bars?symbol=WEEKLY&length=1mo")
    assert "length takes" in refusal(node, "/bars?length=5mo")


def test_cme_has_its_trade_dates(node):
    dates = {"2023-04-07 07:30": "2023-04-07", "2024-03-29 07:30": None,  # Good Fridays
             "2024-01-01 12:00": None, "2024-01-01 17:00": "2024-01-02", "2024-01-12 15:59": "2024-01-12",
             "2024-01-12 17:00": None, "2024-01-14 17:00": "2024-01-16", "2024-01-15 11:00": "2024-01-16",
             "2024-01-16 15:59": "2024-01-16", "2024-01-16 16:30": None, "2024-01-31 17:00": "2024-02-01",
             "2024-03-10 17:00": "2024-03-11", "2025-07-04 10:00": "2025-07-07"}
    send(node, "ES", *[trade(local(time, "America/Chicago")) for time in dates])
    of = "symbol=ES&session=regular&calendar=cme&length="
    assert [row["time"][:10] for row in ask(node, of + "1d") for _ in range(row["trades"])] == \
        sorted(filter(None, dates.values()))
    assert brief(ask(node, of + "1d&from=2024-01-16&to=2024-01-17&fill=true")) == [(1, 1, 3)]
    assert ask(node, of + "1d&from=2024-01-15&to=2024-01-16") == []
    assert brief(ask(node, of + "1mo&from=2024-02-01&to=2024-03-01")) == [(1, 1, 1)]
    hours = ask(node, of + "4h&fill=true&from=2024-01-31T23:00Z&to=2024-02-01T23:00Z")
    assert [row["time"][11:13] for row in hours] == ["23", "03", "07", "11", "15", "19"]


def test_a_configured_session_may_run_over_midnight(node):
    send(node, "NIGHT", trade("2024-03-07T19:45:00Z", 1), trade("2024-03-08T02:00:00Z", 2),
         trade("2024-03-08T10:00:00Z", 3), trade("2024-03-09T02:00:00Z", 4))
    friday = "symbol=NIGHT&length=1d&session=extended&from=2024-03-08&calendar="
    assert brief(ask(node, friday + "eve")) == [(1, 3, 3)]
    assert brief(ask(node, friday + "late")) == [(3, 4, 2)]


def test_a_quote_and_each_of_its_sides_have_a_highest_age(node):
    at = "2024-03-05T15:00:%sZ"
    send(node, "AGE", quote(at % "00", bidPrice=1), quote(at % "02", askPrice=2),
         *[trade(at % second) for second in ("05", "06", "07", "07.000000001")])
    of = "symbol=AGE&with-quote=true&columns=bidPrice,askPrice"
    both, one = {"bidPrice": 1, "askPrice": 2}, {"askPrice": 2}
    assert ask(node, of) == [both] * 4
    assert ask(node, of + "&quote-age-max=5s") == [both, one, one, {}]
    assert ask(node, of + "&quote-age-max=5000ms&order=newest") == [{}, one, one, both]
    assert "with its unit" in refusal(node, "/events?with-quote=true&quote-age-max=5")
    assert "is for with-quote" in refusal(node, "/events?quote-age-max=5s")
