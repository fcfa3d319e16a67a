"""test_bar_series.py - stored bars of several lengths make one series, --fill follows calendars and carries a close,
and bars begin at local midnight. Every query is asked over HTTP, by the command, and with --dir in pieces."""
import json
import os
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from typing import Any
from unittest import mock
from zoneinfo import ZoneInfo

import pytest

from sluice_node import Node, free_port

NEW_YORK = "America/New_York"
IN_NEW_YORK, LEFT_OUT = "&time-zone=" + NEW_YORK, "stored-bars-left-out"
Event = tuple[str, dict[str, Any]]
node = Node("series", http__listen=f"127.0.0.1:{free_port()}", dedupe__memory_bytes_max="16MiB")


@pytest.fixture(scope="module", autouse=True)
def shared() -> Iterator[None]:
    with node:
        yield


def send(symbol: str, *events: Event, zone: str = NEW_YORK) -> None:
    """A time like "01-08 10:00" is one of 2024 in that zone."""
    lines = []
    for time, event in events:
        moment = datetime.fromisoformat(time if "T" in time else "2024-" + time)
        lines.append(json.dumps({"source": "s", "symbol": symbol, "id": os.urandom(8).hex(), **event,
                                 "timestamp": moment.replace(tzinfo=moment.tzinfo or ZoneInfo(zone)).isoformat()}))
    node.cli("send", "--keep-both", "--address", f"127.0.0.1:{node.port}", "--history", "--json", "-",
             text="\n".join(lines).encode())


def bar(time: str, price: int, length: str, volume: int, **more: str) -> Event:
    return time, {"type": "bar", "length": length, "volume": volume, **more,
                  **dict.fromkeys(("open", "high", "low", "close"), price)}


def day(time: str, price: int, **more: str) -> Event:
    return bar(time, price, "1d", 1000, **more)


def minute(time: str, price: int, **more: str) -> Event:
    return bar(time, price, "1m", 10, **more)


def trade(time: str, price: int, **more: str) -> Event:
    return time, {"type": "trade", "price": price, "size": 1, **more}


def ask(query: str) -> dict[str, Any]:
    try:
        with urllib.request.urlopen(f"http://{node.keys['http.listen']}/bars?{query}") as response:
            answer: dict[str, Any] = json.load(response)
    except urllib.error.HTTPError as error:
        assert error.code == 400
        answer = json.load(error)
    words = [word for name, value in urllib.parse.parse_qsl(query)
             for word in ("--bars" if name == "length" else "--" + name, value) if word != "true"]
    for where, piece in ([], "0"), (["--dir", node.data], "1"):
        with mock.patch.dict(os.environ, SLUICE_BARS_PIECE=piece):
            done = node.cli("query", "--json", *words, *where, code=None)
        if "error" in answer:
            assert done.returncode != 0 and answer["error"].encode() in done.stderr + done.stdout
        else:
            assert done.returncode == 0, done.stderr
            assert [json.loads(line) for line in done.stdout.splitlines()] == answer["bars"]
            assert (b"were left out" in done.stderr) == (LEFT_OUT in answer.get("warnings", []))
    return answer


def bars(query: str, *warnings: str, columns: str = "open close volume") -> list[Any]:
    answer = ask(query)
    assert "error" not in answer and answer.get("warnings", []) == list(warnings), answer
    rows = [tuple(row[name] for name in columns.split()) for row in answer["bars"]]
    return rows if " " in columns else [row[0] for row in rows]


def dates(query: str, *warnings: str) -> list[str]:
    return [time[5:10] for time in bars(query, *warnings, columns="time")]


# --- several lengths ------------------------------------------------------------------------------------------------

@pytest.mark.parametrize("zone", ["UTC", NEW_YORK])
def test_each_day_counts_once_by_its_longest_bars(zone: str) -> None:
    """Monday has only a daily bar, Tuesday both lengths, Wednesday only minutes, and Friday only a trade."""
    send(zone, day("01-08", 1), day("01-09", 2), day("01-11", 4), zone=zone)
    send(zone, minute("01-09 09:30", 20), minute("01-09 19:30", 21), minute("01-10 09:30", 30),
         minute("01-10 19:30", 31), minute("01-11 09:30", 40), trade("01-09 12:00", 22), trade("01-10 09:30:30", 32),
         trade("01-12 10:00", 50))
    query = f"symbol={zone}{IN_NEW_YORK}&length="
    days = [(1, 1, 1000), (2, 2, 1000), (30, 31, 20), (4, 4, 1000)]
    assert bars(query + "1d") == days + [(50, 50, 1)]
    assert bars(query + "1d&type=bar") == days
    assert bars(query + "1w") == [(1, 50, 3021)]
    for time in "", "T00:00:00":
        assert bars(query + f"1mo&type=bar&from=2024-01-10{time}") == [(30, 4, 1020)]
        assert bars(query + f"1mo&type=bar&from=2024-01-09{time}&to=2024-01-11{time}") == [(2, 31, 1020)]
    hours = [(20, 20, 10), (21, 21, 10), (30, 30, 10), (31, 31, 10), (40, 40, 10)]
    assert bars(query + "1h&type=bar", LEFT_OUT) == hours
    assert bars(query + "1h&type=bar&from=2024-01-09") == hours
    assert bars(query + "1h&type=bar&from=2024-01-09&to=2024-01-11T09:00:00") == hours[:4]
    assert "does not divide" in ask(query + "1h&with-stored=true")["error"]
    assert "does not divide" in ask(query + "1h&to=2024-01-08T12:00:00&type=bar&where=" + urllib.parse.quote(
        '{"lengthNs": [86400000000000]}'))["error"]
    assert bars(query + "1d&type=bar&session=regular&calendar=us_equities", LEFT_OUT) == hours[::2]


def test_minutes_change_no_daily_bar_of_their_days() -> None:
    send("SAME", day("07-01", 1), day("07-02", 2))
    queries = [f"symbol=SAME&length={length}{zone}" for length in ("1d", "1w", "1y") for zone in ("", IN_NEW_YORK)]
    before = [ask(query)["bars"] for query in queries]
    send("SAME", minute("07-01 04:00", 5), minute("07-02 19:59", 6), bar("07-02 10:00", 7, "7m", 70))
    assert [ask(query)["bars"] for query in queries] == before


def test_three_lengths_and_two_venues() -> None:
    send("THREE", day("01-08", 1), bar("01-08 10:00", 2, "1h", 100), bar("01-09 09:00", 3, "1h", 100),
         bar("01-09 10:00", 4, "1h", 100), minute("01-09 09:00", 5), minute("01-09 09:45", 6), minute("01-09 10:15", 7),
         minute("01-09 11:00", 8))
    assert bars("symbol=THREE&length=1d" + IN_NEW_YORK) == [(1, 1, 1000), (3, 8, 210)]
    assert bars("symbol=THREE&length=1d&session=regular&calendar=us_equities") == [(2, 2, 100), (6, 8, 120)]
    send("VENUES", day("01-08", 1, venue="XNYS"), minute("01-08 10:00", 2, venue="XNYS"),
         minute("01-08 10:00", 3, venue="XNAS"))
    assert bars("symbol=VENUES&length=1d" + IN_NEW_YORK) == [(1, 3, 1010)]


def test_what_may_count_twice_is_refused_or_left_out_aloud() -> None:
    send("EVENING", day("01-12", 1), minute("01-12 19:30", 2))  # which is Saturday in UTC
    assert bars("symbol=EVENING&length=1d" + IN_NEW_YORK) == [(1, 1, 1000)]
    assert "may be part of the daily bar" in ask("symbol=EVENING&length=1d")["error"]
    send("CLOSE", day("01-08 15:59:59", 1), minute("01-08 10:00", 2))
    assert "has no date" in ask("symbol=CLOSE&length=1w" + IN_NEW_YORK)["error"]
    send("ODD", bar("01-08 10:00", 1, "5m", 50), bar("01-08 10:04", 2, "2m", 20))
    assert bars("symbol=ODD&length=10m", LEFT_OUT) == [(1, 1, 50)]


# --- filling --------------------------------------------------------------------------------------------------------

@pytest.mark.parametrize("event", [day, trade])
def test_a_calendar_fills_no_weekend_or_holiday(event: Any) -> None:
    symbol = "FILL-" + event.__name__
    send(symbol, event("01-11", 1), event("01-17", 2), event("01-20", 3))  # the last one is a Saturday
    query = f"symbol={symbol}&fill=true{IN_NEW_YORK}&length="
    assert len(dates(query + "1d")) == 10
    for calendar in "us_equities", "cme":  # the 15th is a holiday, on which CME trades for the 16th
        assert dates(query + "1d&to=2024-01-23&calendar=" + calendar) == [
            "01-11", "01-12", "01-16", "01-17", "01-18", "01-19", "01-20", "01-22"]
    quiet = "&calendar=us_equities&from=2024-03-28&to=2024-04-02"  # with Good Friday
    assert bars(query + "1d" + quiet, columns="time close") == [(f"2024-{date}T04:00Z", 3)
                                                                for date in ("03-28", "04-01")]
    assert dates(query + "1w&calendar=us_equities&from=2024-01-08&to=2024-01-29") == ["01-08", "01-15", "01-22"]


def test_a_calendar_fills_only_its_hours() -> None:
    send("HOURS", trade("01-12 18:30", 1), trade("01-16 05:10", 2))
    assert [time[5:13] for time in bars("symbol=HOURS&length=1h&fill=true&calendar=us_equities", columns="time")] == [
        "01-12T23", "01-13T00", "01-16T09", "01-16T10"]
    assert "needs a session, fill or" in ask("symbol=HOURS&length=1h&calendar=us_equities")["error"]


def test_the_close_before_the_range_is_carried_into_it() -> None:
    send("A-OLD", trade("2019-05-06T10:00:00Z", 1), trade("02-01 12:00", 99))
    send("B-LATE", trade("02-01 09:59:59", 2), trade("02-01 10:01", 3))
    send("C-NEW", trade("02-01 10:01", 4))
    send("D-NEXT", trade("02-02 10:00", 5))
    send("E-BUST", trade("01-31 10:00", 6), trade("01-31 11:00", 7, tradeId="7"), trade("02-02 10:00", 7, cancels="7"))
    send("F-BARS", day("01-30", 8), minute("01-30 15:59", 9))
    query = "length=1m&fill=true&from=2024-02-01T15:00Z&to=2024-02-01T15:02Z"
    named = query + "&symbols=F-BARS,E-BUST,D-NEXT,C-NEW,B-LATE,A-OLD"
    wanted = [("A-OLD", 1, 0), ("A-OLD", 1, 0), ("B-LATE", 2, 0), ("B-LATE", 3, 1), ("C-NEW", None, 0), ("C-NEW", 4, 1),
              ("E-BUST", 6, 0), ("E-BUST", 6, 0), ("F-BARS", 9, 0), ("F-BARS", 9, 0)]
    assert bars(named, columns="symbol close volume") == wanted
    assert bars(named + "&limit=3", columns="symbol close volume") == wanted[:3]
    assert bars(query, columns="symbol close volume") == wanted[2:6]
    send("F-BARS", day("01-31", 10))  # so the minutes have no longer the last close
    assert bars(named, LEFT_OUT, columns="symbol close volume") == wanted
    assert bars("symbol=F-BARS&length=1d&fill=true&from=2024-01-31&to=2024-02-02" + IN_NEW_YORK) == [
        (10, 10, 1000), (10, 10, 0)]


def test_no_close_is_carried_into_the_future() -> None:
    send("NOW", trade("01-08 10:00", 1))
    today = datetime.now(UTC).date()
    query = f"symbol=NOW&length=1y&time-zone=UTC&fill=true&to={today.year + 9}-01-01&from="
    assert bars(query + "2025-01-01", columns="close") == [1] * (today.year - 2024)
    assert bars(query + f"{today.year + 2}-01-01") == []


def test_a_carried_close_follows_the_sale_conditions() -> None:
    send("TAPE", trade("01-08 15:00", 1), trade("01-08 15:01", 2, conditions="I"), trade("01-09 10:00", 3))
    query = f"symbol=TAPE&length=1d&fill=true{IN_NEW_YORK}&from=2024-01-09&to=2024-01-11"
    assert bars(query, columns="close") == [3, 3]  # it needs no earlier close
    send("TAPE", trade("01-10 10:00", 4, conditions="I"))
    query = query.replace("01-11", "01-12").replace("01-09", "01-11")
    assert "--fill needs the close before --from" in ask(query)["error"]
    assert [bars(query + "&conditions=" + table, columns="close") for table in ("cta", "none")] == [[3], [4]]


# --- local midnight -------------------------------------------------------------------------------------------------

@pytest.mark.parametrize("zone, date", [
    (NEW_YORK, "2024-03-10"), (NEW_YORK, "2024-11-03"), ("Asia/Kolkata", "2024-03-10"),
    ("America/Havana", "2024-11-03"), ("Australia/Lord_Howe", "2024-04-07"),
    ("America/Santiago", "2024-09-08"), ("America/Santiago", "2024-04-07")])
def test_bars_begin_when_the_clocks_show_or_skip_a_multiple_of_their_length(zone: str, date: str) -> None:
    first = datetime.fromisoformat(date).replace(tzinfo=UTC) - timedelta(days=1)
    moments = [first + timedelta(minutes=30 * i) for i in range(3 * 48)]
    send(zone + date, *[trade(moment.isoformat(), i) for i, moment in enumerate(moments)])
    clocks = [(moment.astimezone(ZoneInfo(zone)).replace(tzinfo=UTC) - first) // timedelta(minutes=1)
              for moment in moments]
    for minutes in 60, 90, 120, 240, 720:
        begins = [i for i in range(1, len(clocks))
                  if clocks[i] % minutes == 0 or clocks[i] // minutes > clocks[i - 1] // minutes]
        wanted = [(f"{moments[i]:%FT%R}Z", i, end - i) for i, end in zip(begins, begins[1:] + [len(clocks)])]
        query = f"symbol={zone}{date}&length={minutes}m&time-zone={zone}&local-midnight=true&fill=true"
        assert bars(query, columns="time open volume")[1:] == wanted


def test_local_midnight_is_an_option_that_needs_a_zone() -> None:
    send("FOUR", bar("03-10 00:00", 1, "4h", 3), bar("03-10 04:00", 2, "4h", 4), minute("03-11 07:59", 3))
    query = "symbol=FOUR&length=4h&local-midnight=true"
    local = [f"2024-03-{time}:00Z" for time in ("10T05", "10T08", "11T08")]
    assert bars(query + IN_NEW_YORK, columns="time") == local
    assert bars("symbol=FOUR&length=6h&from=2024-03-11" + IN_NEW_YORK, columns="time")[0][11:13] == "06"
    for wrong, why in (("", "needs a zone"), ("&time-zone=Asia/Kolkata&to=2024-03-10T10:00Z", "two periods"),
                       ("&session=regular", "begin when it opens")):
        assert why in ask(query + wrong)["error"]
    assert "divides a day" in ask(query.replace("4h", "5h") + IN_NEW_YORK)["error"]
    node.set("time.zone", NEW_YORK)
    try:
        assert bars(query, columns="time") == local
    finally:
        node.set("time.zone", "")
