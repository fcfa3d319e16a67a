"""test_readings.py - `sluice send` reads a file rightly where its values settle a doubt. Otherwise it refuses the file,
and the option that it names gives the right events."""
import datetime
import itertools
import json
import re
import shlex
import subprocess
from decimal import Decimal
from pathlib import Path
from typing import Any, Iterable, NamedTuple

import pytest

from sluice_node import BIN, WAIT_S, Node, wait_until

DAY, OHLC, BAR = "2024-03-05", "Open,High,Low,Close", "10,12,9,11"
T = [f"{DAY}T14:{m:02}:00Z" for m in range(30, 60)]
SIZES = [i * 37 % 11 + 1 for i in range(12)]
TOTALS = [sum(SIZES[:i + 1]) for i in range(12)]
UTC, NEW_YORK = "--time-zone UTC", "--time-zone America/New_York"


class Case(NamedTuple):
    """With `refusal`, the file is refused with these words, and loads with the further options `mend`, if there are
    any. The first events then have `values` in `field`; of a timestamp, these are parts."""
    text: str
    options: str
    field: str = ""
    values: list[Any] = []
    refusal: str = ""
    mend: str | None = None


def table(names: str, rows: Iterable[str]) -> str:
    return "\n".join([names, *rows])


def trades(names: str, *rows: str) -> str:
    return table(f"{names},Symbol,Price,Size", (f"{row},A,10.5,{SIZES[i % 12]}" for i, row in enumerate(rows)))


def sized(names: str, row: str, count: int = 12) -> str:
    return table(f"Time,Symbol,{names}", (f"{T[i]},A," + row.format(n=n, total=TOTALS[i], money=200 * n, i=i + 1)
                                          for i, n in enumerate(SIZES[:count])))


def bars(names: str, rows: Iterable[str]) -> str:
    return table(f"{names},Symbol,{OHLC},Volume", (f"{row},A,{BAR},{SIZES[i % 12]}" for i, row in enumerate(rows)))


def sides(*rows: str) -> str:
    return table("Time,Symbol,Price,Side,Quantity", (f"{T[i]},A,10.5,{row}" for i, row in enumerate(rows)))


def priced(*prices: float) -> str:
    return table("Time,Symbol,Price,Size", (f"{T[i]},A,{price},{SIZES[i]}" for i, price in enumerate(prices)))


def sessions(minutes: int, is_end: bool, days: int = 3) -> str:
    """Bars from 09:30 to 16:00."""
    stamps = [m + minutes * is_end for m in range(570, 960, minutes)]
    return bars("Date,Time", (f"2024-03-0{4 + d},{m // 60:02}:{m % 60:02}" for d in range(days) for m in stamps))


def days(first: str, step: int, count: int, clock: str = "") -> list[str]:
    return [f"{datetime.date.fromisoformat(first) + datetime.timedelta(days=step * i)}{clock}" for i in range(count)]


def yahoo(dates: list[str]) -> str:
    return table(f"Date,{OHLC},Adj Close,Volume", (f"{date},{BAR},11,5" for date in dates))


def as_json(text: str) -> str:
    names, *rows = (line.split(",") for line in text.splitlines())
    return json.dumps([dict(zip(names, row)) for row in rows])


def timed(clocks: Iterable[str], form: str = "{day} {clock}:00", names: str = "Time", count: int = 3) -> str:
    """Trades at these times of several days."""
    return trades(names, *(form.format(day=day, clock=clock) for day, clock in
                           itertools.product(days(DAY, 1, count), clocks)))


def polled(rows: Iterable[tuple[float, ...]], symbols: Iterable[str] = "A") -> str:
    """Each minute has these open, high, low and last prices for all symbols."""
    return table(f"Time,Symbol,{OHLC}", (f"{1709649000 + 60 * i},{symbol}," + ",".join(map(str, row))
                                         for i, row in enumerate(rows) for symbol in symbols))


def minutes(count: int, late_s: dict[int, int], length_s: int = 60, symbols: str = "A") -> str:
    """Bars from 14:30, of which some of the first symbol are stamped late."""
    return table(f"Time,Symbol,{OHLC},Volume", (
        f"{1709649000 + length_s * i + late_s.get(i, 0) * (symbol == 'A')},{symbol},{BAR},{SIZES[i % 12]}"
        for i in range(count) for symbol in symbols))


def upended(text: str) -> str:
    names, *rows = text.splitlines()
    return table(names, rows[::-1])


DAYTIME = ["09:30", "10:15", "11:00", "12:30", "14:00", "15:59"]
SNAPSHOTS = [(200, 201 + i // 3, 199, 200 + i * 7 % 5 / 4) for i in range(12)]
MINUTE_NS = 60 * 10**9
NIGHT = ["21:00", "22:00", "23:00", "00:10", "09:00", "10:00", "14:00"]
MONTH_ENDS = ["2024-01-31", "2024-02-29", "2024-03-28", "2024-04-30"]
HOLIDAY_WEEKS = ["2024-01-02", "2024-01-08", "2024-01-16", "2024-01-22", "2024-01-29"]
QUOTES = "Time,Symbol,Bid,Bid Size,Ask,Ask Size"

# These are read alike from a table and from JSON.
CASES: dict[str, Case] = {
    "size: negative sales": Case(sides("BUY,5", "SELL,-3", "Sell,-0.5", "SELL,(2)"), "", "size", [5, 3, 0.5, 2]),
    "size: sales in brackets": Case(sides("BUY,5", "SELL,(3)"), "", "size", [5, 3]),
    "size: sales with a typographic minus": Case(sides("BUY,5", "SELL,\u22123"), "", "size", [5, 3]),
    "size: a negative sale among others": Case(sides("SELL,-3", "BUY,5", "SELL,3"), "", "size", [3, 5, 3],
                                               "negative; --signed-sizes", "--signed-sizes"),
    "size: signs in place of sides": Case(sides("BOT,5", "SLD,-3").replace("Side", "Way"), "", "aggressor",
                                          ["buy", "sell"], "negative; --signed-sizes", "--signed-sizes"),
    "size: a negative purchase": Case(sides("BUY,5", "SELL,-3", "BUY,-5"), "--signed-sizes", refusal="is negative"),
    "time: under an unknown name": Case(
        trades("Date,TIME_M", f"{DAY},9:30:00.25"), NEW_YORK, "timestamp", ["14:30:00.25"]),
    "time: with its date, beside a date": Case(trades("trade_date,order_execution_time", f"{DAY},{DAY}T10:30:00"), UTC,
                                               "timestamp", ["T10:30"]),
    "time: two unknown names": Case(
        trades("Date,Placed,Done", f"{DAY},09:30:00,09:31:00"), UTC, "timestamp", ["T09:31"],
        '"Done" (as in "09:31:00")', "--map Done=timestamp"),
    "time: a fee called SEC": Case(
        trades("Time,SEC", f"{T[0]},0.02", f"{T[1]},1.35"), "", "timestamp", ["T14:30:00.0"]),
    "time: other days than --date": Case(trades("On,Time", "2024-03-06,09:30:00"), f"{UTC} --date {DAY}",
                                         refusal="--map On=day"),
    "time: a zone in a name": Case(
        trades("Time (EST)", f"{DAY} 09:30:00"), UTC, "timestamp", ["T14:30"], NEW_YORK, NEW_YORK),
    "time: EST in summer": Case(
        trades("Time", f"{DAY} 09:30:00", "2024-07-08 09:30:00"), "--time-zone EST", "timestamp", ["T14:30", "T13:30"],
        "ambiguous on 2024-07-08", NEW_YORK),
    "time: EST in winter": Case(trades("Time", f"{DAY} 09:30:00"), "--time-zone EST", "timestamp", ["T14:30"]),
    "time: Etc/GMT+3": Case(trades("Time", f"{DAY} 09:30:00"), "--time-zone Etc/GMT+3", refusal="reverse their sign"),
    "time: a zone beside Unix times": Case(trades("Time", "1709649000"), "--time-zone Europe/Athens", "timestamp",
                                           ["T14:30"], "has Unix times", UTC),
    "time: past midnight under one date": Case(
        trades("TradeDate,Time", *(f"2024-03-0{d},{t}:00" for d in (5, 6) for t in NIGHT)), UTC, "timestamp",
        ["05T21:00"], "passes midnight", "--map Time=timestamp"),
    "time: past midnight with its date": Case(
        trades("Date,Time", *(f"2024-03-0{d + (t < '21')},{t}:00" for d in (5, 6) for t in NIGHT)), UTC, "timestamp",
        ["05T21:00"]),
    "time: the newest day first": Case(
        trades("Date,Time", *(f"2024-03-0{d},{t}:00" for d in (7, 6) for t in sorted(NIGHT))), UTC, "timestamp",
        ["07T00:10"]),
    **{f"time: backwards each day, {name}": Case(text, zone, "timestamp", [], "runs backwards by hours",
                                                 "--map Time=timestamp") for name, text, zone in [
        ("in one column", timed(NIGHT), UTC),
        ("on one day", timed(NIGHT, count=1), UTC),
        ("newest first", upended(timed(NIGHT)), UTC),
        ("with an offset", timed(["17:00", "20:00", "23:59", "00:01", "09:00", "15:00"], "{day}T{clock}:00-06:00"), ""),
        ("by a short clock", timed(["09:30", "11:00", "12:59", "01:00", "02:30", "03:59"], "{day}T{clock}:00Z"), ""),
        ("beside the session", timed((f"{t}:00,{'Night' if t > '15' else 'Day'}" for t in NIGHT), "{day} {clock}",
                                     "Time,Part"), UTC),
        ("as Unix times", trades("Time", *(str(1709596800 + 86400 * d + 3600 * h) for d in range(3)
                                           for h in (21, 22, 23, 1, 9, 10, 14))), "")]},
    "time: days ascend, each newest first": Case(timed(DAYTIME[::-1]), UTC, "timestamp", ["05T15:59"],
                                                 "while the days ascend", "--row-order newest"),
    **{f"time: {name}": Case(text, UTC, "size", SIZES) for name, text in [
        ("each day by venue", timed((f"{t}:00,{v}" for v in "NQ" for t in DAYTIME), "{day} {clock}", "Time,Venue")),
        ("each day by account", timed((f"{t}:00,{v}" for v in "12" for t in DAYTIME), "{day} {clock}", "Time,Account")),
        ("a late report each day", timed(["09:30", "11:00", "12:30", "14:00", "09:45", "14:01", "15:59"])),
        ("late reports each day", timed(["09:30", "11:00", "12:30", "14:00", "09:45", "09:50", "14:01", "15:59"])),
        ("each night after its day, with its dates", trades("Time", *(
            f"2024-03-0{d - (t > '15')} {t}:00" for d in (5, 6, 7) for t in NIGHT[4:] + NIGHT[:4]))),
        ("the hour that comes twice", timed(["00:30", "01:10", "01:50", "01:05", "01:40", "02:30", "03:00"])),
        ("the newest page first", trades("Time", *(f"2024-03-0{5 + h // 24} {h % 24:02}:00:00"
                                                   for page in (24, 16, 8, 0) for h in range(page, page + 8)))),
        ("each symbol in turn", table("Time,Symbol,Price,Size", (
            f"{day} {t}:00,{s},10.5,{SIZES[i]}" for day in days(DAY, 1, 3) for s in "AB"
            for i, t in enumerate(DAYTIME))))]},
    "time: all newest first": Case(upended(timed(DAYTIME)), UTC, "timestamp", ["07T15:59"]),
    "time: years ascend, each newest first": Case(
        trades("Date", *days("2023-12-29", -1, 9), *days("2024-01-12", -1, 9)), "", "timestamp", ["12-29"]),
    "time: day and month swapped in some rows": Case(
        trades("Date", "2024-10-03", "2024-11-03", "2024-12-03", *days("2024-03-13", 1, 6)), "",
        refusal="jump back and forth"),
    "time: months, twice": Case(
        trades("Date", *(f"2024-{m:02}-01" for m in [*range(1, 7)] * 2)), "", "timestamp", ["01-01"]),
    "time: fractions without zeros": Case(
        trades("Time", *(f"{DAY} 09:30:0{s}" for s in ("0.7", "0.45", "0.120", "1.3"))), UTC, refusal="leading zeros"),
    "time: fractions without trailing zeros": Case(
        trades("Time", *(f"{DAY} 09:30:0{s}" for s in ("0.12", "0.451", "0.7"))), UTC, "timestamp",
        ["00.120", "00.451", "00.700"]),

    **{f"bars: starts of {m} minutes, {d} days": Case(sessions(m, False, d), UTC, "timestamp", ["04T09:30"])
       for m, d in ((1, 1), (5, 3), (15, 1), (15, 3))},
    **{f"bars: ends of {m} minutes, {d} days": Case(sessions(m, True, d), UTC, "timestamp", ["04T09:30"],
                                                    "seems to be the end", "--bar-time end")
       for m, d in ((1, 1), (5, 3), (15, 1), (15, 3))},
    **{f"bars: {word}s of 30 minutes": Case(sessions(30, word == "end"), UTC, "timestamp", ["04T09:30"],
                                            "the start of each bar or its end", f"--bar-time {word}")
       for word in ("start", "end")},
    "bars: hours that fill a day": Case(
        bars("Time", (f"{DAY}T{h:02}:00:00Z" for h in range(24))), "", "timestamp", ["T00:00"]),
    "bars: Open Time": Case(
        bars("Open Time", (f"{DAY}T{h}:00:00Z" for h in range(10, 17))), "", "timestamp", ["T10:00"]),
    "bars: Close Time": Case(bars("Close Time", T[:8]), "--map 'Close Time=timestamp'", "timestamp", ["T14:29"],
                             "seems to be the end", "--bar-time end"),
    "bars: the last second": Case(
        bars("Time", (t.replace(":00Z", ":59Z") for t in T[:8])), "", "timestamp", ["T14:30:00"], "seems to be the end",
        "--bar-time end"),
    "bars: days at 16:00": Case(bars("Date", days("2024-03-04", 1, 8, " 16:00:00")), NEW_YORK, "timestamp",
                                ["04T05:00", "05T05:00"], "--bar-time", "--bar-time end"),
    "bars: a date is its own day": Case(bars("Date", days(DAY, 1, 3)), "--bar-time end", "timestamp", ["05T00:00"]),
    "bars: timeOpen beside timestamp": Case(
        bars("timeOpen,timestamp", (f"{d}T00:00:00Z,{d}T23:59:59.999Z" for d in days(DAY, 1, 8))), "", "timestamp",
        ["05T00:00:00.000"]),
    "bars: weeks on Monday": Case(bars("Date", days("2024-03-04", 7, 4)), "", "timestamp", ["03-04T00"]),
    "bars: weeks on Friday": Case(bars("Date", days("2024-03-08", 7, 4)), "", "timestamp", ["03-04T00", "03-11T00"],
                                  "seems to be the end", "--bar-time end"),
    "bars: weeks with a holiday": Case(bars("Date", HOLIDAY_WEEKS), "", "lengthNs", [7 * 86400 * 10**9] * 5),
    "bars: weeks before Good Friday": Case(
        bars("Date", ["2024-03-15", "2024-03-22", "2024-03-28", "2024-04-05"]), "", "timestamp",
        ["03-11T00", "03-18T00", "03-25T00", "04-01T00"], "seems to be the end", "--bar-time end"),
    "bars: weeks in which the clocks change": Case(
        bars("Date", days("2024-02-12", 7, 4, " 00:00:00-05:00") + days("2024-03-11", 7, 4, " 00:00:00-04:00")), "",
        "lengthNs", [7 * 86400 * 10**9]),
    "bars: days with a pause of a week": Case(bars("Date", [*days(DAY, 1, 3), "2024-03-14"]), "", "lengthNs",
                                              [86400 * 10**9]),
    "bars: months on their last day": Case(
        bars("Date", MONTH_ENDS), "--bar-length 1mo", "lengthNs", [d * 86400 * 10**9 for d in (31, 29, 31, 30)],
        "--bar-time", "--bar-time end"),
    "bars: quarters on their last day": Case(
        bars("Date", ["2024-03-29", "2024-06-28"]), "--bar-length 3mo", "timestamp", ["01-01T00", "04-01T00"],
        "--bar-time", "--bar-time end"),
    "bars: snapshots of a day": Case(sized("Open,High,Low,Last,Volume", "10,22,9,1{i}.5,{total}", 6), "--bar-length 1m",
                                     refusal="snapshots"),
    **{f"bars: snapshots {name}": Case(text, "--bar-time start", "type", ["bar"], "seem to be snapshots",
                                       "--map Open=open") for name, text in [
        ("without a volume", polled(SNAPSHOTS)),
        ("newest first", upended(polled(SNAPSHOTS))),
        ("after a quiet night", polled([SNAPSHOTS[0]] * 100 + SNAPSHOTS)),
        ("of the last 24 hours", polled((190 + i / 8, 210, 180, 200 + i % 3 / 4) for i in range(12)))]},
    "bars: snapshots of many symbols, as trades": Case(
        polled(SNAPSHOTS, [f"S{i}" for i in range(100)]), "--bar-length 1m --bar-time start", "price", [200],
        "--type trade --map Close=price", "--type trade --map Close=price"),
    **{f"bars: {name}": Case(text, "", "type", ["bar"]) for name, text in [
        ("flat stretches", polled([(10,) * 4] * 70 + [(10, 11, 10, 11), (11, 11, 10, 10)] * 5 + [(10,) * 4] * 9)),
        ("two prices and one open", polled((11, 11, 10, 10 + i % 2) for i in range(60))),
        ("a peg", polled((1000 + i // 3 % 2, 1001, 999, 999 + i * 7 % 3) for i in range(60))),
        ("a few with one open", polled(SNAPSHOTS[:6] + [(200 + i, 202 + i, 199 + i, 201 + i) for i in range(1, 9)]))]},
    **{f"bars: {name}": Case(text, "", "lengthNs", [length * MINUTE_NS] * 5) for name, length, text in [
        ("one late", 1, minutes(390, {90: 3})), ("the first one late", 1, minutes(390, {0: 3})),
        ("one early, newest first", 1, upended(minutes(390, {90: -1}))),
        ("a few late among symbols", 5, minutes(78, {7: 3, 8: 40, 50: 200}, 300, "ABC"))]},
    "bars: one late day": Case(bars("Time", [f"{d}T00:00:0{3 * (d[-2:] == '20')}Z" for d in days(DAY, 1, 40)]), "",
                               "lengthNs", [1440 * MINUTE_NS]),
    "bars: many late": Case(minutes(60, {i: i % 7 for i in range(0, 60, 3)}), "", refusal="too uneven"),
    "bars: shorter ones at the end": Case(minutes(200, {197: -240, 198: -480, 199: -720}, 300), "",
                                          refusal="too uneven"),
    **{f"bars: weeks on Sunday, as {word}s": Case(
        bars("Date", days("2024-03-03", 7, 4)), "", "timestamp", [first], "on the Sunday before it or on its last day",
        f"--bar-time {word}") for word, first in (("start", "03-03T00"), ("end", "02-26T00"))},

    **{f"size: {name}": Case(sized(f"Price,{name}", "10.5,{n}"), "", "size", SIZES)
       for name in ("Trade Qty", "No. of shares", "q")},
    "size: BIDSIZ": Case(sized("BID,BIDSIZ,ASK,ASKSIZ", "10.4,{n},10.6,200"), "", "bidSize", SIZES),
    "size: Shares Traded": Case(sized(f"{OHLC},Shares Traded", BAR + ",{n}"), "", "volume", SIZES),
    "size: an unknown name": Case(
        sized("Price,Stueck", "10.5,{n}"), "", "size", SIZES, "--map Stueck=size", "--map Stueck=size"),
    "size: two plain names": Case(sized("Price,Trade Qty,Contracts", "10.5,{n},{i}"), "", "size", SIZES,
                                  "--map 'Trade Qty=size'", "--map 'Trade Qty=size'"),
    "size: none in the file": Case(sized("Price,Fee", "10.5,{n}"), "", "size", [0]),
    "size: beside a running total": Case(sized("Last,last_quantity,Volume", "200,{n},{total}"), "", "size", SIZES),
    "size: beside money": Case(sized("Price,Units,Amount", "200,{n},{money}"), "", "size", SIZES),
    "size: Amount beside Quantity": Case(sized("Price,Quantity,Amount", "2,{n},-{money}.65"), "", "size", SIZES),
    "size: of bars, beside a running total": Case(sized(f"{OHLC},TotalVolume,PeriodVolume", BAR + ",{total},{n}"), "",
                                                  "volume", SIZES),
    "size: of bars, beside money": Case(
        sized(f"{OHLC},volume,quoteVolume", "200,210,190,205,{money},{n}"), "", "volume", SIZES),
    "size: only a running total": Case(sized("Last,Volume", "200,{total}", 6), "", refusal="running total"),
    "size: of bars, only a running total": Case(sized(f"{OHLC},Volume", BAR + ",{total}"), "", refusal="running total"),
    "size: with a currency sign": Case(sized("Price,Amount", "200,${money}"), "", refusal='(as in "$200")'),
    "size: Vol beside Contracts": Case(sized("Price,Vol,Contracts", "2.5,0.3{n},{n}"), "", "size", SIZES,
                                       "--map Contracts=size", "--map Contracts=size"),
    "size: empty among filled ones": Case(sized("Price,Size", "10.5,{n}", 2) + f"\n{T[2]},A,10.5,", "", refusal="Size"),

    "price: a trade of 0": Case(
        table("Time,Symbol,Price,Size", [f"{T[0]},A,0.00,0", f"{T[2]},A,2,1"]), "", "size", [1]),
    **{f"price: a trade of {none} with a size": Case(
        priced(187.5, none, 187.25), "", "price", [187.5, none], "seems to stand for none", "--map Price=price")
       for none in (0, -1)},
    "price: a spread": Case(priced(-1, 0, -0.25, 0.25), "", "price", [-1, 0]),
    "price: power": Case(priced(42, 18, 0, -1, 35), "", "price", [42, 18, 0, -1]),
    "price: oil that falls below 0 late": Case(table("Time,Symbol,Price,Size", (
        f"{1709649000 + i},A,{(1800 - i) / 100},1" for i in range(2000))), "", "price", [18]),
    **{f"price: signs of {name}": Case(text, "", refusal="without passing zero", mend=f"--map {column}")
       for name, column, text in [
        ("the day's direction", "Price=price", priced(54200, 54100, 54000, -53900, -53800, -53900, 54000)),
        ("bars", "Open=open", polled((p, p, p, p) for p in (541, 540, 542, -539, -538, -537, 543))),
        ("a single late flip", "Price=price", table("Time,Symbol,Price,Size", (
            f"{1709649000 + i},A,{(5400 + i % 7) * (1 if i < 15000 else -1)},1" for i in range(15010))))]},
    "price: a spread that bounces around zero": Case(priced(0.25, -0.25, 0.25, 0.5, 0.25, -0.25, -0.5, 0.25), "",
                                                     "price", [0.25, -0.25]),
    "price: power that jumps across zero": Case(priced(42, 41.5, -40, 12, -3.5, 30, 31), "", "price", [42, 41.5, -40]),
    "price: oil on one day": Case(priced(20.11, 19.87, 18.27, -37.63, 10.01), "", "size", SIZES),
    "price: a spread and its reverse": Case(table("Time,Symbol,Price,Size", (
        f"{T[i]},{'AB'[i % 2]},{(-1) ** i * (50 + i)},1" for i in range(9))), "", "price", [50, -51]),
    "price: a bar of 0": Case(table(f"Date,Symbol,{OHLC},Volume", [f"{DAY},A,0,0,0,11,0", f"2024-03-06,A,{BAR},0"]), "",
                              "open", [10]),
    "price: quotes of -1": Case(
        table(QUOTES, [f"{T[0]},A,-1,0,-1,0", f"{T[1]},A,-1,0,2.5,1", f"{T[2]},A,-1,3,2.5,1"]), "", "bidPrice",
        [0, -1]),

    "row: cancelled": Case(
        trades("Time,Status", f"{T[0]},Filled", f"{T[1]},Cancelled", f"{T[2]},filled"), "", "timestamp", [":30", ":32"],
        "--only Status=Filled ", "--only Status=Filled"),
    "row: open": Case(
        trades("Time,Status", f"{T[0]},Open", f"{T[1]},Done"), "", "timestamp", [":31"], "--only Status=Done ",
        "--only Status=Done"),
    "row: a flag": Case(trades("Time,Cancelled", f"{T[0]},Y", f"{T[1]},N", f"{T[2]},"), "", "timestamp", [":31", ":32"],
                        "--only Cancelled=N, ", "--only Cancelled=N,"),
    "row: a broker's Type": Case(
        trades("Time,Type", f"{T[0]},Trade", f"{T[1]},Dividend", f"{T[2]},Trade"), "", "timestamp", [":30", ":32"],
        '(as in "Dividend")', "--only Type=Trade"),
    "row: a deposit without a price": Case(
        trades("Time,Action", f"{T[0]},Buy", f"{T[1]},Sell") + f"\n{T[2]},Deposit,,,", "", "size", SIZES[:2],
        "--only Action=Buy,Sell ", "--only Action=Buy,Sell"),
    "row: a broker's own word": Case(
        trades("Time,Trans Code", f"{T[0]},Buy", f"{T[1]},CDIV", f"{T[2]},Sell Short"), "", "timestamp", [":30", ":32"],
        "--only 'Trans Code=Buy,Sell Short'", "--only 'Trans Code=Buy,Sell Short'"),
    "row: words that are no trades": Case(
        trades("Time,Status", f"{T[0]},Filled", f"{T[1]},Cancelled", f"{T[2]},Inactive", f"{T[3]},Not Filled"), "",
        "timestamp", [":30"], "its other values are Cancelled,Inactive,Not Filled", "--only Status=Filled"),
    "row: sides that are no trades": Case(
        trades("Time,Action", f"{T[0]},Buy", f"{T[1]},Buy Cancelled", f"{T[2]},Short Term Gain", f"{T[3]},Buy to Open"),
        "", "timestamp", [":30", ":33"], "--only 'Action=Buy,Buy to Open' ", "--only 'Action=Buy,Buy to Open'"),
    "row: a late bad one": Case(sized("Price,Size", "10.5,{n}") + f"\n{T[12]},A,x,1", "", refusal='"x"'),
    "row: a trade for each party": Case(
        table("Time,Symbol,TradeId,Party,Price,Size", (f"{T[i]},A,7{i},{party},10.5,{SIZES[i]}" for i in range(6)
                                                       for party in ("Mine", "Theirs"))), "", "size", SIZES,
        'id "70" is also in line', "--only Party=Mine"),
    **{f"row: a trade twice, {name}": Case(table("Time,Symbol,TradeId,No,Flag,Price,Size", [
        *(f"{1709649000 + i // 9},A,{ident % (1000 + i)},{i},N,10.5,1" for i in range(count)),
        f"{1709659000},A,{ident % 1000},{count},X,10.5,1"]), options, "size", [1], 'differ in "Flag"',
        "--map Flag=attributes.Flag") for name, count, ident, options in [
        ("far apart", 20000, "%d", ""),
        ("in a skipped column", 20, "%x-e", "--other-columns skip")]},
    **{f"row: a trade again, {name}": Case(table("Time,Symbol,TradeId,Flag,Price,Size", [
        *(f"{1709649000 + i},A,{i + 1},N,{10 + i},1" for i in range(9)), f"{1709649008 + later_s},A,9,X,{rest}"]), "",
        "price", [10, 11], 'id "9" is also in line', "--only Flag=N") for name, later_s, rest in [
        ("a second later", 1, "18,1"), ("soon, at another price", 30, "18.5,1"), ("with another size", 900, "18,2")]},
    **{f"row: {name}": Case(table("Time,Symbol,Venue,TradeId,Party,Price,Size", rows), "", "size", [1, 1])
       for name, rows in [
        ("ids for each symbol", [f"{T[0]},A,N,7,x,10.5,1", f"{T[0]},B,N,7,y,10.5,1"]),
        ("ids for each venue", [f"{T[0]},A,N,7,x,10.5,1", f"{T[0]},A,Q,7,y,10.5,1"]),
        ("ids for each day", [f"{T[0]},A,N,7,x,10.5,1", "2024-03-06T14:30:00Z,A,N,7,y,10.5,1"]),
        ("ids for each day, hours apart", [f"{DAY}T22:00:00Z,A,N,1,x,10.5,1", "2024-03-06T03:00:00Z,A,N,1,y,10.6,1"]),
        *((f"ids for each {name}", [f"{1709649000 + 300 * i + start},A,N,{i + 1},{party},{10 + i * step % 7},1"
                                    for party, start, step in (("x", 0, 1), ("y", later_s, 2)) for i in range(12)])
          for name, later_s in (("session", 20000), ("market in an unread column", 100))),
        ("ids of 0", [f"{T[0]},A,N,0,x,10.5,1", f"{T[0]},A,N,0,y,10.5,1"]),
        ("one id for a sweep", [f"{T[0]},A,N,7,x,10.5,1", f"{T[0]},A,N,7,x,10.75,1"])]},
    "row: only sides": Case(trades("Time,Action", f"{T[0]},Buy", f"{T[1]},Sell Short"), "", "size", SIZES[:2]),
    "row: --only names no column": Case(trades("Time", T[0]), "--only State=Done", refusal='no column "State"'),
    "row: ids like 1.0 and 1.1": Case(
        trades("Time,TradeId", f"{T[0]},1.0", f"{T[1]},1.1"), "", "tradeId", ["1.0", "1.1"]),
    "row: ids like 1.0, and a cancel": Case(
        trades("Time,TradeId,cancels", f"{T[0]},1.0,", f"{T[1]},2.0,1.0"), "", "cancels", [None, "1"]),

    "symbol: Market beside an unknown name": Case(table("Time,Market,Wert,Price,Size", [f"{T[0]},NASDAQ,ACME,1,2"]), "",
                                                  "symbol", ["ACME"], "--map Wert=symbol", "--map Wert=symbol"),
    "symbol: Market with pairs": Case(
        table("Time,Market,Note,Taker,Price,Size", [f"{T[0]},BTC-USD,x,desk,1,2"]), "", "symbol", ["BTC-USD"]),
    "symbol: a column against --symbol": Case(
        trades("Time", T[0]), "--symbol B", "symbol", ["B"], "contradicts --symbol", "--map Symbol=-"),
    "symbol: --symbol for empty cells": Case(trades("Time", T[0]) + f"\n{T[1]},,1,2", "", "symbol", ["A", "B"],
                                             "no symbol", "--symbol B --map Symbol=symbol"),
    "symbol: one option": Case(trades("Time,Expiry,Strike", f"{T[0]},2024-03-28,50"), "", "symbol", ["A_2024-03-28_50"],
                               "--add-to-symbol", "--add-to-symbol Expiry,Strike"),
    "symbol: a Code under --symbol": Case(
        table("Time,Code,Price,Size", [f"{T[0]},7203,1,2", f"{T[1]},6758,1,2"]), "--symbol A",
        refusal="--map Code=symbol"),
    "symbol: as spreadsheets write it": Case(table("Time,Symbol,Price,Size", (f"{T[0]},{s},1,2" for s in (
        '="000001"', "'600000", "7203.0", " A "))), "", "symbol", ["000001", "600000", "7203", "A"]),
}

TABLE_CASES: dict[str, Case] = {
    "time: milliseconds": Case(
        trades("Time,Millis", f"{T[0]},7", f"{T[0]},250"), "", "timestamp", ["00.007", "00.250"]),
    "time: AM and PM": Case(trades("Date,Time,Half", f"{DAY},11:30:00,AM", f"{DAY},02:30:00,PM"), UTC, "timestamp",
                            ["T11:30", "T14:30"]),
    "bars: weeks on Friday in a format": Case(yahoo(days("2024-03-08", 7, 4)), "--symbol A", "timestamp", ["03-04T00"],
                                              "seem to be the end", "--bar-time end"),
    "bars: weeks with a holiday in a format": Case(yahoo(HOLIDAY_WEEKS), "--symbol A", "lengthNs", [7 * 86400 * 10**9]),
    "bars: quarters in a format": Case(yahoo(["2024-01-01", "2024-04-01", "2024-07-01"]), "--symbol A", "lengthNs",
                                       [91 * 86400 * 10**9], "--bar-length", "--bar-length 3mo"),
    "size: Up and Down": Case(sized(f"{OHLC},Up,Down", BAR + ",{n},100"), "", "volume", [n + 100 for n in SIZES]),
    "price: whole beside a scale": Case(table("time,symbol,price,price_scale,size", [f"{T[0]},A,187,2,5"]), "", "price",
                                        [Decimal("1.87")], "--numbers scaled", "--numbers scaled"),
    "price: plain in a format of small units": Case("34200,4,7,3,187,1", f"--format lobster --symbol A --date {DAY}",
                                                    refusal="nearly 0"),
    "row: a subtotal": Case(
        table("Time,Symbol,Price,Size", [f"{T[0]},A,1,2", f"{T[0]},A Total,1,2", f"{T[1]},B,1,3"]), "", "symbol",
        ["A", "B"]),
    "row: the maker's side": Case(
        trades("Time,Side,Liquidity", f"{T[0]},buy,Maker", f"{T[1]},buy,Taker"), "", "aggressor", ["sell", "buy"]),
    "row: --only in a format": Case(table("exchange,symbol,timestamp,local_timestamp,id,side,price,amount", (
        f"x,{s},1709649000000000,1,7,buy,2,5" for s in "ABC")), "--only symbol=b,C", "symbol", ["B", "C"]),
    "row: an id twice": Case(trades("Time,id", *(f"{T[i]},{i % 7}" for i in range(8))), "--source s",
                             refusal="line 9: has the id of an earlier row"),
    "row: a row twice, with other zeros": Case(
        table("Time,id,Symbol,Price,Size", [f"{T[0]},1,A,31.55,3", f"{T[0]},1,A,31.550,3.00"]), "--source s", "size",
        [3, 3]),
    "row: an id twice, with another scale": Case(
        table("Time,id,Symbol,Price,Size", [f"{T[0]},1,A,31.55,3", f"{T[0]},1,A,315.5,3"]), "--source s",
        refusal="line 3: has the id of an earlier row"),
    "row: a purchase with a negative size": Case(sides("BUY,5", "SELL,-3", "BUY,-5"), "", refusal="4: the size is"),
    "row: a row twice": Case(table("Time,id,Symbol,Price,Size", [f"{T[0]},1,A,2,3"] * 2), "--source s", "size", [3, 3]),
    "source: BitMEX": Case("timestamp,symbol,side,size,price,tickDirection,trdMatchID,grossValue\n"
                           f"{DAY}D09:30:00.5,ETHUSD,Buy,1,3,PlusTick,7,3", "", "source", ["bitmex"]),
}


def dry_run(folder: Path, options: str) -> tuple[subprocess.CompletedProcess[str], list[dict[str, Any]]]:
    done = subprocess.run([f"{BIN}/sluice", "send", "file", "--dry-run", *shlex.split(options)], cwd=folder,
                          capture_output=True, text=True, timeout=WAIT_S)
    return done, [json.loads(line, parse_float=Decimal) for line in re.findall(r"^# line \d+: (.*)", done.stdout, re.M)]


@pytest.mark.parametrize("case", [
    *(pytest.param(case, id=name) for name, case in (CASES | TABLE_CASES).items()),
    *(pytest.param(case._replace(text=as_json(case.text)), id=f"{name}, JSON") for name, case in CASES.items())])
def test_a_file_is_read_rightly_or_refused(tmp_path: Path, case: Case) -> None:
    (tmp_path / "file").write_text(case.text + "\n")
    done, events = dry_run(tmp_path, case.options)
    if case.refusal:
        assert done.returncode != 0 and case.refusal in done.stderr, done.stderr
        if case.mend is None:
            return
        done, events = dry_run(tmp_path, f"{case.options} {case.mend}")
    assert done.returncode == 0, done.stderr
    found = [event.get(case.field, None if case.field == "cancels" else 0) for event in events]
    wanted = case.values[:5]
    if case.field == "timestamp":
        found = [part if part in time else time for part, time in zip(wanted, found)]
    assert found[:len(wanted)] == wanted

    # The mapping that the dry run prints gives the same events, or says that it cannot.
    if "# based on" not in done.stdout and case.field != "price":
        (tmp_path / "saved.yaml").write_text(done.stdout)
        saved, again = dry_run(tmp_path, "--format ./saved.yaml" + " --symbol B" * ("--symbol B" in str(case)))
        if "refuse:" in done.stdout:
            assert saved.returncode == 4 and not again
        else:
            assert again[:3] == events[:3], saved.stderr


@pytest.mark.parametrize("earlier, last, is_cut", [
    (["1500,XNAS"] * 12, "1500,X", True), (["1500", "2000"], "1", True),
    (["100", "1500"] * 6, "1", True), (["100", "250"], "5", False), (["1500", "7"] * 6, "1", False),
    (["15000000"] * 200, "1500000", False), (["1500"] * 12, "0", False), (["1,Chicago"], "1,ARCA", False),
    (["104100.2171", "4418.2183"] * 6, "5531.22", False), (["104100.2170"] * 12, "31.2225", False),
    (["104100.2171", "4418.2183"] * 6, "5531.2", True), (["104100.2171", "4418.2183"] * 6, "5531.", True),
    (["104100.2171", "4418.2183"] * 6, "5531.20", True), (["104100.2170", "4418.2183"] * 6, "5531.22", True),
    (["104100.25"] * 12, "104", True), (["0.12345678"] * 12, "0.123", True)])
def test_a_last_row_without_a_line_end_is_cut_if_it_is_unlike_all_others(
        tmp_path: Path, earlier: list[str], last: str, is_cut: bool) -> None:
    (tmp_path / "file").write_text(table("Time,Symbol,Price,Size" + ",Venue" * ("," in earlier[0]), (
        f"{1709649000 + i},A,10.5,{end}" for i, end in enumerate([*earlier, last]))))
    done = dry_run(tmp_path, "")[0]
    assert (done.returncode, "seems to be cut off" in done.stderr) == (4 * is_cut, is_cut), done.stderr
    assert dry_run(tmp_path, "--take-last-row")[0].returncode == 0


NOTES = ["数据来源:示例公司", '"この表の無断転載はご遠慮ください。"', "Quelle:Beispielbörse,,,", "2024年3月5日現在のデータです",
         "Endofthereport", "Source: Example, Inc., all rights reserved", "Источник\n\n更新日:2024/03/05"]


@pytest.mark.parametrize("end", ["\n", "\r\n\r\n", ""])
@pytest.mark.parametrize("note", [*(note.encode() for note in NOTES), NOTES[0].encode("gbk")])
def test_a_note_below_the_table_is_skipped_in_any_language(tmp_path: Path, note: bytes, end: str) -> None:
    for text, options in (trades("Time", *T[:3]), ""), (yahoo(days(DAY, 1, 3)), "--symbol A"):
        (tmp_path / "file").write_text(text + "\n")
        wanted = dry_run(tmp_path, options)[1]
        (tmp_path / "file").write_bytes(text.encode() + b"\n" + note + end.encode())
        done, events = dry_run(tmp_path, options)
        assert (done.returncode, len(events), events) == (0, 3, wanted), done.stderr


@pytest.mark.parametrize("rest, is_good", [
    ("数据来源:示例数据有限公司", True), ("平安\n", True), ("平安", False), ("ABCDE", False), ("AAA,N/A,N/A,N/A\n", False),
    (f"AAA, {T[1]}, x, 5\n", False), (f"AAA;{T[1]};2;5\n", False), ("17096\n", False),
    (f"平安\nAAA,{T[1]},2,5\n", False)])
def test_a_heading_or_a_broken_row_is_no_note(tmp_path: Path, rest: str, is_good: bool) -> None:
    (tmp_path / "file").write_text(f"Symbol,Time,Price,Size\n平安银行,{T[0]},2,5\n{rest}")
    done = dry_run(tmp_path, "")[0]
    assert (done.returncode, "line 3" in done.stderr) == (0 if is_good else 4, not is_good), done.stderr


@pytest.mark.parametrize("encoding, name", [("gbk", "价格"), ("shift_jis", "価格"), ("cp1252", "Kurs €")])
def test_a_header_that_is_not_utf8_is_named_as_the_cause(tmp_path: Path, encoding: str, name: str) -> None:
    (tmp_path / "m.yaml").write_text("input: csv\nids: content\nfields: {type: {value: trade}, timestamp: timestamp, "
                                     f"""symbol: symbol, size: size, price: "['{name}']"}}""")
    for options in f"--map '{name}=price'", "--format ./m.yaml":
        for saved_as, is_good in ("utf-8", True), (encoding, False):
            (tmp_path / "file").write_text(f"timestamp,symbol,{name},size\n{T[0]},A,2,5\n", saved_as)
            done = dry_run(tmp_path, options)[0]
            assert (done.returncode == 0, "header is not UTF-8" in done.stderr) == (is_good, not is_good), done.stderr
    (tmp_path / "file").write_text(f"timestamp,symbol,price,size,{name}\n{T[0]},A,2,5,x\n", encoding)
    assert dry_run(tmp_path, "")[0].returncode == 0


def test_rows_that_are_left_out_are_counted_and_a_pipe_does_not_wait_until_them(tmp_path: Path) -> None:
    rows = [f"{T[0]},A,Filled,1,2", f"{T[0]},A Total,Filled,1,2", f"{T[1]},A,Filled,0,0", f"{T[2]},A,Filled,1,3",
            f"{T[3]},A,Cancelled,1,4"]
    with Node("readings") as node, subprocess.Popen(
            ["timeout", str(WAIT_S), f"{BIN}/sluice", "send", "-", "--only", "Status=Filled", "--history",
             "--json-summary", "--address", f"127.0.0.1:{node.port}"],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as pipe:
        print(table("Time,Symbol,Status,Price,Size", rows), file=pipe.stdin, flush=True)
        wait_until(lambda: int(node.cli("query", "--count", "--source", "file").stdout) == 2, "the rows before a pause")
        summary = json.loads(pipe.communicate()[0])
    assert (pipe.returncode, summary["accepted"], summary["filtered"], summary["footers"]) == (0, 2, 2, 1)


def test_weeks_that_begin_on_sunday_answer_a_query_for_weeks(tmp_path: Path) -> None:
    (tmp_path / "file").write_text(yahoo(days("2024-03-03", 7, 4)) + "\n")
    assert "on the Sunday before it" in dry_run(tmp_path, "--symbol A")[0].stderr
    with Node("weeks") as node:
        node.cli("send", str(tmp_path / "file"), "--symbol", "A", "--bar-time", "start", "--address",
                 f"127.0.0.1:{node.port}")
        answer = node.cli("query", "--bars", "1w", "--time-zone", "UTC", "--format", "csv").stdout.decode()
    assert re.findall(r"(2024-\d\d-\d\d)T", answer) == days("2024-03-04", 7, 4)
