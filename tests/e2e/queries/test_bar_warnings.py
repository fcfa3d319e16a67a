"""test_bar_warnings.py - bars say what they leave out, and trades continue stored bars."""
import json
import os
import urllib.parse
import urllib.request
from datetime import datetime
from unittest import mock
from zoneinfo import ZoneInfo

import pytest

from sluice_node import Node, free_port

SENTENCES = {"stored-bars-left-out": b"were left out", "utc-days": b"days of UTC", "day-twice": b"the same day",
             "no-conditions": b"no sale conditions"}


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node, http
    http = f"127.0.0.1:{free_port()}"
    with Node("warnings", http__listen=http, log__segment_bytes="4MiB", dedupe__memory_bytes_max="16MiB") as node:
        node.set("bars.date", "midnight")
        yield


def send(symbol, *events, zone="UTC", source="s"):
    lines = []
    for time, event in events:
        moment = datetime.fromisoformat("2024-" + time).replace(tzinfo=ZoneInfo(zone)).isoformat()
        lines.append(json.dumps({"source": source, "symbol": symbol, "id": symbol + event["type"] + time,
                                 "timestamp": moment, **event}))
    node.cli("send", "--keep-both", "--address", f"127.0.0.1:{node.port}", "--history", "--json", "-",
             text="\n".join(lines).encode())


def bar(time, price, length="1d"):
    return time, {"type": "bar", "length": length, "volume": 100,
                  **dict.fromkeys(("open", "high", "low", "close"), price)}


def trade(time, price):
    return time, {"type": "trade", "price": price, "size": 1}


def bars(query, *warnings):
    """Returns open, close and volume of each bar. HTTP, the command and --dir must have exactly these warnings,
    also in pieces of one bar."""
    with urllib.request.urlopen(f"http://{http}/bars?{query}") as response:
        answer = json.load(response)
    assert answer.get("warnings", []) == list(warnings)
    assert response.headers.get("Sluice-Warnings", "") == ", ".join(warnings)
    assert answer.get("warning") == response.headers["Sluice-Warning"] == next(iter(warnings), None)
    words = [word for name, value in urllib.parse.parse_qsl(query)
             for word in ("--bars" if name == "length" else "--" + name, value) if word != "true"]
    for where, piece in ([], "0"), (["--dir", node.data], "0"), (["--dir", node.data], "1"):
        with mock.patch.dict(os.environ, SLUICE_BARS_PIECE=piece):
            done = node.cli("query", "--json", *words, *where)
        assert [json.loads(line) for line in done.stdout.splitlines()] == answer["bars"]
        assert tuple(code for code, sentence in SENTENCES.items() if sentence in done.stderr) == warnings
    return [(row["open"], row["close"], row["volume"]) for row in answer["bars"]]


def test_stored_bars_are_left_out_only_if_they_do_not_fit():
    send("BOTH", bar("03-04", 4), trade("03-06 10:00", 6), zone="Asia/Tokyo")
    send("STORED", bar("03-04", 2), source="t")
    send("LIVE", trade("03-06 10:00", 3), source="t")
    assert bars("length=1d&symbol=BOTH", "utc-days") == [(4, 4, 100), (6, 6, 1)]
    days = "length=1d&time-zone=UTC&"
    assert bars(days + "symbol=BOTH&from=2024-03-04") == [(4, 4, 100), (6, 6, 1)]
    for choice in "type=trade", "from=2024-03-05":
        assert bars(days + "symbol=BOTH&" + choice) == [(6, 6, 1)]
    assert bars(days + "symbol=BOTH&to=2024-03-06") == [(4, 4, 100)]
    for both in "symbol=LIVE&symbol=STORED", "source=t":
        assert bars(days + both) == [(3, 3, 1), (2, 2, 100)]
    assert bars("length=1h&symbol=BOTH", "stored-bars-left-out") == bars("length=1h&symbol=BOTH&type=trade")
    assert bars("length=1h&source=t", "stored-bars-left-out") == [(3, 3, 1)]
    assert b"does not divide" in node.cli("query", "--bars", "1h", "--source", "t", "--with-stored", code=4).stderr


@pytest.mark.parametrize("stored_in", ["UTC", "Asia/Tokyo", "America/New_York"])
def test_trades_count_only_on_days_without_a_stored_bar(stored_in):
    send(stored_in, bar("03-05", 5), bar("03-07", 7), zone=stored_in)
    send(stored_in, *[trade(f"03-0{day} 23:00", 10 * day) for day in range(4, 9)], zone="America/New_York")
    query = f"symbol={stored_in}&time-zone=America/New_York&length="
    for more in "", "&vwap=true", "&fill=true":
        assert bars(query + "1d" + more) == [(40, 40, 1), (5, 5, 100), (60, 60, 1), (7, 7, 100), (80, 80, 1)]
    assert bars(query + "1w") == [(40, 80, 203)]
    for time in "", "T00:00:00":
        assert bars(query + f"1mo&from=2024-03-05{time}&to=2024-03-07{time}") == [(5, 60, 101)]
    assert bars(query + "1w&with-stored=true") == [(40, 80, 203)]
    bars(f"symbol={stored_in}&length=1d", "utc-days")


def test_trades_continue_a_stored_bar_within_a_minute_or_after_a_month():
    send("SHORT", bar("03-05 10:00", 1, "30s"), trade("03-05 10:00:29.999", 2), trade("03-05 10:00:30", 3))
    assert bars("symbol=SHORT&length=1m") == [(1, 3, 101)]
    send("LONG", bar("01-02", 1, "1mo"), trade("01-31 23:59", 2), trade("02-01 00:00", 3))
    assert bars("symbol=LONG&length=1mo&time-zone=UTC") == [(1, 1, 100), (3, 3, 1)]
    assert b"takes no type" in node.cli("query", "--bars", "1d", "--with-stored", "--type", "bar", code=2).stderr


def test_a_stored_bar_after_the_session_does_not_hide_the_closing_auction():
    auction = "03-05 16:00:01", {"type": "trade", "price": 5, "size": 1, "conditions": "6"}
    send("CLOSE", bar("03-05 15:59", 4, "1m"), bar("03-05 16:00", 9, "1m"), auction, zone="America/New_York")
    assert bars("symbol=CLOSE&length=1d&session=regular&conditions=cta") == [(4, 5, 101)]


def test_a_table_that_has_no_conditions_to_read_says_so():
    def sale(minute, price, **more):
        return f"03-05 15:{minute:02}", {**trade("", price)[1], **more}

    send("A-TAPE", sale(0, 1), sale(1, 2, conditions="I", attributes={"tape": "A"}), source="tape")
    send("B-BLANK", sale(0, 1), sale(1, 2, attributes={"tape": "A"}), source="tape")
    send("Y-PLAIN", sale(0, 1), sale(1, 2), source="plain")
    send("Z-FLAGS", sale(0, 1), sale(1, 2, attributes={"flags": "I", "milliseconds": "5"}), source="flags")
    send("COIN", sale(0, 1), sale(1, 2, attributes={"maker": "1"}), source="kraken")
    tape, odd, full = "length=1h&symbol=A-TAPE&symbol=B-BLANK", [(1, 1, 2), (1, 2, 2)], [(1, 2, 2)]
    assert bars(tape + "&conditions=cta") == odd
    for symbol in "Y-PLAIN", "Z-FLAGS":
        assert bars(f"{tape}&symbol={symbol}&conditions=cta", "no-conditions") == odd + full
    assert bars("length=1h&symbol=Z-FLAGS") == full
    node.set("bars.conditions", "cta")
    try:
        assert bars(tape + "&symbol=COIN&symbol=Y-PLAIN") == odd + full + full
        assert bars("length=1h&symbol=Z-FLAGS", "no-conditions") == full
        assert bars("length=1h&symbol=Z-FLAGS&conditions=none") == full
    finally:
        node.set("bars.conditions", "")


def test_equal_days_of_two_sources_count_once():
    send("TWO", bar("03-04", 4), bar("03-05", 5), source="a")
    send("TWO", bar("03-05", 5), bar("03-06", 6), source="b", zone="Asia/Tokyo")
    assert bars("symbol=TWO&length=1d") == [(4, 4, 100), (5, 5, 100), (6, 6, 100)]
    assert bars("symbol=TWO&length=1w&source=a") == [(4, 5, 200)]


@pytest.mark.parametrize("zone, time", [("America/New_York", ""), ("Asia/Tokyo", ""), ("Australia/Sydney", ""),
                                        ("America/Chicago", " 08:45")])
def test_a_day_that_is_stored_in_two_zones_gets_a_warning(zone, time):
    symbol = "2" + zone
    send(symbol, bar("03-06" + time, 6))
    moment, event = bar("03-06" + time, 6)
    send(symbol, (moment, {**event, "id": symbol}), zone=zone)
    assert bars(f"symbol={symbol}&length=1d", "day-twice") == [(6, 6, 100)] * 2
    if zone == "America/Chicago":  # this time tells no date, so the week is not refused
        assert bars(f"symbol={symbol}&length=1w", "utc-days", "day-twice") == [(6, 6, 200)]


def test_short_days_revisions_venues_and_hours_are_not_a_day_twice():
    send("DST", bar("03-10", 1), bar("03-11", 2), zone="America/New_York")
    send("SOUTH", bar("10-06", 1), bar("10-07", 2), zone="Australia/Sydney")
    send("EARLY", bar("07-02 16:00", 1), bar("07-03 13:00", 2), zone="America/New_York")
    send("REVISED", bar("03-04", 9), bar("03-04 00:00", 1), bar("03-05", 2))
    send("VENUES", bar("03-04", 1), ("03-04 05:00", {**bar("", 2)[1], "venue": "XNYS"}))
    for symbol in "DST", "SOUTH", "EARLY", "REVISED", "VENUES":
        assert bars(f"symbol={symbol}&length=1d") == [(1, 1, 100), (2, 2, 100)]
    send("HALVES", bar("03-04", 1, "12h"), bar("03-04 12:00", 2, "12h"))
    assert bars("symbol=HALVES&length=1d&time-zone=UTC") == [(1, 2, 200)]


def test_without_a_zone_days_are_those_of_utc_with_a_warning():
    send("NY", trade("01-09 19:30", 9), trade("01-10 10:00", 10), zone="America/New_York")
    send("HOURS", bar("01-10 10:00", 1, "1h"))
    day = "&from=2024-01-10T00:00Z&to=2024-01-11T00:00Z&length="
    assert bars(f"symbol=NY{day}1d", "utc-days") == bars(f"symbol=NY{day}1d&time-zone=UTC") == [(9, 10, 2)]
    assert bars(f"symbol=NY{day}1h") == [(9, 9, 1), (10, 10, 1)]
    assert bars(f"symbol=NY{day}1d&session=regular&calendar=us_equities") == [(10, 10, 1)]
    assert bars(f"symbol=HOURS{day}1d", "utc-days") == [(1, 1, 100)]
