"""test_doubts.py - a doubtful guess about a file stops the load, the option that the refusal names settles it, and
clean files load."""
import datetime
import http.client
import itertools
import json
import re
import shlex
import subprocess
from pathlib import Path
from typing import Iterable, Iterator

import pytest

from sluice_node import BIN, ROOT, WAIT_S, Node, free_port

A, B, C = (f"2024-03-05T14:30:0{i}Z" for i in range(3))
DAY, BAR = "2024-03-05", "10,12,9,11"
BOND = "110.27 110.28 110.295 110.3 110.31 111 111.01 111.025 111.04"


@pytest.fixture(scope="module", name="node")
def shared_node() -> Iterator[Node]:
    with Node("doubts", http__listen=f"127.0.0.1:{free_port()}") as node:
        yield node


@pytest.fixture(autouse=True)
def own_state_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))


def send(path: Path, text: str, *options: str) -> subprocess.CompletedProcess[str]:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text + "\n")
    return subprocess.run([f"{BIN}/sluice", "send", str(path), "--keep-both", *options], capture_output=True,
                          text=True, timeout=WAIT_S)


def trades(names: str, *rows: str) -> str:
    """A table with these columns, and with a price and a size."""
    return f"{names},Price,Size" + "".join(f"\n{row},10.{i + 1},{i + 3}" for i, row in enumerate(rows))


def prices(values: str, *symbols: str) -> str:
    """A table with these prices, whose rows take turns with the symbols."""
    turns = itertools.cycle(symbols or ["ZN"])
    return "Time,Symbol,Price,Size" + "".join(f"\n{A},{next(turns)},{price},1" for price in values.split())


def volumes(values: Iterable[int], symbols: str = "A") -> str:
    """A table with these volumes, whose rows take turns with the symbols."""
    rows = zip(itertools.cycle(symbols), values)
    return "Time,Symbol,Last,Volume" + "".join(f"\n{A},{symbol},10.5,{volume}" for symbol, volume in rows)


def in_seconds(*values: str) -> str:
    """Trades of three seconds, with these values in an unknown column."""
    return trades("Time,X", *(f"{time},{x}" for time, of_time in zip((A, B, C), values) for x in of_time.split()))


def bars(names: str, rows: Iterable[str]) -> str:
    """A table with these columns, and with those of bars."""
    return f"{names},Open,High,Low,Close,Volume" + "".join(f"\n{row},{BAR},5" for row in rows)


def as_json(table: str) -> str:
    """The rows of a table without quotes, as a list of objects. Numbers keep their spelling."""
    names, *rows = (line.split(",") for line in table.splitlines())
    return re.sub(r'"([1-9][0-9]*(\.[0-9]+)?|0)"', r"\1", json.dumps([dict(zip(names, row)) for row in rows]))


def usual(folder: Path) -> list[str]:
    return ["--symbol", folder.name[-16:], "--time-zone", "UTC", "--bar-length", "1m", "--bar-time", "start"]


DOUBTFUL = {
    "time": [
        *(trades(f"Date,{name}", f"{DAY},{first}", f"{DAY},{second}") for name, first, second in [
            ("X", "34200", "34207"), ("X", "093000250", "093001000"), ("X", "09.30.15", "09.30.16"),
            ("Hour", "9", "10"), ("SipTime", "1709649000000", "1709649000001")]),
        trades("Date,X", f"{DAY} 00:00:00,09:30:00"),
        in_seconds("12 340 610 955", "88 120 700 701", "5 250 490 830"),
        in_seconds("0.9 0.6 0.3 0.1", "0.8 0.7 0.2 0.1", "0.8 0.4 0.2 0.05"),
        trades("Time,Timezone", f"{DAY} 09:30:00,America/New_York"),
        trades("Date,Time,Time Zone", f"{DAY},09:30:00,UTC", f"{DAY},09:30:01,CET"),
        trades("Time,UTC Offset", f"{DAY} 09:30:00,-5"),
        trades("Date,Time,TIME_M_NANO", f"{DAY},09:30:00.123456,789"),
        f'{{"time": "{A}", "millis": 250, "price": 1.5, "size": 2}}'],
    "column": [
        trades("Time,Action", f"{A},Buy", f"{B},Dividend"),
        trades("Time,Transaction Type", f"{A},Sell", f"{B},Stock Split"),
        trades("Time,flag", f"{A},T", f"{B},B", f"{C},A"),
        trades("Time,X", f"{A},T", f"{B},Q"),
        *(trades(f"Time,{name}", f"{A},77", f"{B},55") for name in
          ["Last", "Exec Price", "Price.1", "Volume", "Qty", "FilledQty"]),
        f"Time,Price,X,Volume\n{A},20,5,705\n{B},21,3,708",
        f"Time,Bid,X,Bid Size\n{A},1.5,1.6,1",
        f"Time,Bid,Ask,X,Bid Size,Ask Size\n{A},1.5,,1.6,1,",
        f"Time,Price,X,Size\n{A},0,1.6,1",
        f"Time,Price,X,Volume\n{A},20.5,300,0",
        f"Time,Open,High,Low,Close,Volume,X\n{A},{BAR},0,700",
        f'{{"time": "{A}", "price": 1.5, "x": 200}}',
        trades("Time,Type", f"{A},BID", f"{B},ASK"),
        trades("Time,X", f"{A},TRADE", f"{B},BEST_ASK"),
        trades("Time,Filled", f"{A},2"),
        trades("Time,X", f"{A},Trade", f"{B},Trade Busted"),
        trades("Time,TR_CORR", f"{A},00", f"{B},12"),
        trades("Time,ExchangeTime", f"{B},{A}"),
        trades("Timestamp,Time", f"{A},2024-03-05T14:30:00.25Z"),
        trades("Date,Time", f"{DAY},1430001234"),
        trades("Date,Time,Exec Date", f"{DAY},09:30:00,2024-03-04"),
        trades("Time,Symbol,Ticker", f"{A},AAA,BBB"),
        trades("Time,Symbol,Contract", f"{A},ES,ESH4", f"{B},ES,ESM4"),
        trades("Time,TradeId,ExecId", f"{A},1,2"),
        trades("Time,Taker Side,Aggressor", f"{A},buy,sell"),
        trades("Time,Venue,Exchange", f"{A},N,Q"),
        f"Time,Bid Price,Best Bid,Ask,Bid Size,Ask Size\n{A},1.5,1.6,1.7,1,1",
        f"Time,Open,High,Low,Close,Volume,Real Volume\n{A},{BAR},5,700",
        f'{{"time": "{A}", "price": 1.5, "size": 2, "qty": 9}}'],
    "symbol": [
        trades("Time,Symbol,Suffix", f"{A},AA,", f"{B},BB,", f"{C},AA,W"),
        trades("Time,Symbol,contract_month", f"{A},ES,202403", f"{B},ES,202406"),
        trades("Time,Symbol,OptionType", f"{A},SPY,C", f"{B},SPY,P")],
    "value": [
        volumes(7000 + i // 2 * 100 for i in range(30)),
        volumes(range(9000, 7000, -100)),
        volumes((i + i % 2 * 5000 for i in range(1, 30)), "AB"),
        f"Time,Price,Size\n{A},110'165,1",
        f'{{"time": "{A}", "price": "110\'165", "size": 2}}',
        f"Time\tPrice\tSize\n{A}\t1.234\t5",
        f"Time,Price,Size\n{A},110 165,1",
        prices(BOND),
        prices(BOND).replace(",", ";").replace(".", ","),
        prices("110.16 111.05 111.22 112.09 111.27 110.12 110.03 109.25"),
        prices("99.16 101.05 97.22 112.09 88.27 100.12 93.03 104.25", *"ABCDEFGH"),
        trades("Date,Time", f"{DAY},034200", f"{DAY},034215"),
        f"Time,Price,Size\n{A},99.5,25M",
        f"Time,Price,Amount (USD)\n{A},99.5,25",
        trades("Time", "1701130930", "1701130931"),
        trades("Date,Time", f"{DAY},12:59:58", f"{DAY},01:00:03"),
        trades("Time,TradeId", f"{A},1.23457E+11"),
        trades("Time,Type,Side", f"{A},trade,bid")]}


@pytest.mark.parametrize("text", [pytest.param(text, id=f"{kind}-{i}")
                                  for kind, texts in DOUBTFUL.items() for i, text in enumerate(texts)])
def test_doubt(node: Node, tmp_path: Path, text: str) -> None:
    """a doubt stops the load in spite of --skip-bad, and its last option confirms the reading"""
    options = ["--address", f"127.0.0.1:{node.port}", "--json-summary", "--skip-bad", "--source", tmp_path.name,
               *usual(tmp_path)[2 * ("Symbol" in text):]]
    first = send(tmp_path / "file", text, *options)
    refusal, end = first.stderr.rsplit("; ", 1)
    assert (first.returncode, end) == (4, "nothing was sent\n") and "; and " not in refusal, first.stderr
    again = send(tmp_path / "file", text, *options, *shlex.split(refusal[refusal.rindex(" --"):])[:2])
    assert again.returncode == 0, again.stderr
    summary = json.loads(again.stdout)
    assert summary["duplicates"] == 0 and summary["accepted"] + summary["filtered"] > 0


def test_the_first_option_reads_the_other_column(tmp_path: Path) -> None:
    text = trades("Time,Last", f"{A},77")
    assert "--map Last=price reads" in send(tmp_path / "file", text, "--dry-run", *usual(tmp_path)).stderr
    done = send(tmp_path / "file", text, "--dry-run", "--map", "Last=price", *usual(tmp_path))
    assert '"price":77' in done.stdout and not done.stderr


@pytest.mark.parametrize("text", [
    trades("Time,Amount,Volume", f"{A},30.3,103", f"{B},40.8,107", f"{C},51.5,112"),  # money paid, and a running total
    trades("Time,Last,Limit Price,Order Qty,Latency ms,Note", f"{A},10.1,11,500,12,NYSE:A"),
    trades("Time,Received,Settle Date,Trade Date,Order", f"{A},{B},2024-03-07,2024-03-06,1609649000"),
    trades("Time,Status,Corr,Filled,Strike,Days to Expiry", f"{A},Filled,00,3.0,50,9", f"{B},Done,00,4.0,50,8"),
    trades("Time,Timezone,Zone", f"{DAY} 09:30:00,utc,North"),
    trades("Time,GMT Offset", f"{A},-5"),
    volumes([100] * 30 + [200] * 30),
    volumes([*range(1, 20), 3]),
    volumes([100, 200, 300, 500]),
    trades("Time,Action,Strategy,Fund Type", f"{A},Buy,Dividend,Dividend", f"{B},Sell,Growth,Bond"),
    trades("Time,flag,Market Center,X", f"{A},A,T,T", f"{B},B,B,B", f"{C},C,A,A", f"{C},C,A,N"),
    trades("Time,Symbol,contract_month,Month", f"{A},ES,202403,2", f"{B},CL,202404,2", f"{C},ES,202403,3"),
    *(trades(f"Date,{name}", f"{DAY},3680", f"{DAY},3692") for name in ["TR_SEQNUM", "MsgSeq", "ORDERID", "RECNUM"]),
    trades("Time,tz", "1709649000,America/New_York"),
    prices(BOND + " 111.32"),
    prices(" ".join(f"110.{i:02}" for i in range(32))),  # a narrow range
    prices("110.02 110.11 110.19 110.28 111.05 111.09 111.17 111.25"),  # and a gap overnight
    prices("110.00 95.11 110.02 95.12 110.30 95.14 110.31 95.15", "A", "B"),
    prices("110 110.25 111 111.25 112 112.25 113 113.125 114"),
    trades("Date,Time", f"{DAY},040000", f"{DAY},080001"),
    trades("Date,Time", f"{DAY},034200", f"{DAY},093000"),
    trades("Date,Time", "13-Mar-24,09:30:00"),
    trades("Time", f"{DAY} 03:45", f"{DAY} 06:10", f"{DAY} 09:59", "2024-03-06 03:45"),  # India in UTC
    trades("Date,X", f"{DAY},700", f"{DAY},300", "2024-03-06,400", "2024-03-06,500"),
    in_seconds("1 2 3 4", "1 2 3 4", "1 2 3 4"),
    in_seconds("10 20 30 40", "150 260 370 480", "590 610 720 830"),
    in_seconds("12 610 340 955", "88 120 700 701", "5 250 490 830"),
    trades("Time,Tape,Hit", f"{A},A,Bid", f"{B},B,Mid"),
    trades("Time,TradeId,Type", f"{A},1,bid", f"{B},2,ask"),
    f"Time,Price,Volume,Mid,Spread,Change\n{A},20.5,0,20.4,2,0.3",
    f"Time,Open,High,Low,Close,Volume,RSI,Signal,OpenInt\n{A},{BAR},0,55.2,1,7000",
    f"Time,Price,Size,Cost\n{A},1.001,100,100.1",
    f"Time,Price,Size\n{A},110 165,1\n{B},110 900,1",
    f"Time,Bid,Ask,Bid Size,Ask Size\n{A},1.5,1.6,2M,750K",
    trades("Unix,Date", "1709649000250,2024-03-05 09:30:00"),
    trades("Date,Order Id,Fee", f"{DAY},1001,0.25", f"{DAY},1002,0.35"),
    trades("Date,Time", f"{DAY},12:59:58 PM", f"{DAY},01:00:03 PM"),
    f"Date,Open,High,Low,Close,Last,Prev Close,Volume,High Time\n{DAY},{BAR},10,9,2M,10:15",
    f"Time,Bid,Ask,Bid Size,Ask Size,Bid 2,Bid Size 2\n{A},1.234,1.235,1,1,1.233,7",
    f"Time,Price,Size\n{A},1'234.5,1'000\n{B},1'235,2",
    f'{{"time": "{A}", "price": 1.5, "size": 2}}\n{{"time": "{B}", "price": 1.5, "qty": 9}}'])
def test_ordinary_files_that_resemble_a_doubt_load(tmp_path: Path, text: str) -> None:
    done = send(tmp_path / "file", text, "--dry-run", *usual(tmp_path)[2 * ("Symbol" in text):])
    assert (done.returncode, done.stderr) == (0, "")


def test_padded_counts_are_read_with_their_unit(tmp_path: Path) -> None:
    text = trades("Date,X", f"{DAY},034200")
    options = ["--dry-run", "--map", "X=timestamp", *usual(tmp_path)]
    first = send(tmp_path / "file", text, *options)
    assert first.returncode == 4 and "--time-unit, or confirm the reading with --format" in first.stderr
    (tmp_path / "saved.yaml").write_text(first.stdout)
    assert not send(tmp_path / "file", text, "--dry-run", "--format", str(tmp_path / "saved.yaml")).stderr
    for table in text, trades("Date,X", f"{DAY},034110", f"{DAY},034175", f"{DAY},034200"):
        done = send(tmp_path / "file", table, *options, "--time-unit", "s")
        assert "T09:30:00" in done.stdout and not done.stderr


@pytest.mark.parametrize("time, options, source", [
    (f"{DAY}D09:30:00.5", ["--source", "own"], "own"),
    (f"{DAY}D09:30:00.5", ["--format", "bybit-trades"], "bybit-trades"),
    ("1709649000.5", [], "bybit-trades"), (A, [], "bybit-trades")])
def test_only_bitmex_is_taken_for_bitmex(tmp_path: Path, time: str, options: list[str], source: str) -> None:
    text = ("timestamp,symbol,side,size,price,tickDirection,trdMatchID,grossValue\n"
            f"{time},ETHUSD,Buy,1,3,PlusTick,7,3")
    assert f'"source":"{source}"' in events_of(send(tmp_path / "file", text, "--dry-run", *options))[0]


@pytest.mark.parametrize("is_json", [False, True])
@pytest.mark.parametrize("name, late, said", [
    ("Size", "25M", "sizes with M"), ("Size", "25M 500K", ""), ("Time", "01:00:03", "24-hour clock"),
    ("Time", "13:00:03", ""), ("Status", "Cancelled", "may mark rows"), ("Status", "Confirmed", ""),
    ("Correction", "8", "may mark rows"), ("Side", "bid", "maker_side"), ("TradeId", "1.23457E+11", "last digits"),
    ("Date", "24-Mar-14", "--date-order ymd"), ("Date", "25-Mar-13", ""), ("Millis", "250", "further part"),
    ("Price", "111.01", "32nds"), ("Price", "110.55 111.01", "")])
def test_a_single_late_value_is_judged_too(tmp_path: Path, is_json: bool, name: str, late: str, said: str) -> None:
    rows = [{"Date": "24-Mar-13", "Time": "12:59:58", "Price": f"110.{i % 32:02}", "Size": "250", "Side": "buy",
             "Status": "Completed", "Correction": "0", "TradeId": str(10**10 + i), "Millis": "", "Note": "x" * 400}
            for i in range(700)]
    rows += [rows[-1] | {"TradeId": str(2 * 10**10 + i), name: value} for i, value in enumerate(late.split())]
    table = [",".join(rows[0]), *(",".join(row.values()) for row in rows)]
    lines = [json.dumps(row) for row in rows] if is_json else table
    assert len("".join(lines[:650])) > 256 * 1024
    done = send(tmp_path / "file", "\n".join(lines), "--dry-run", *usual(tmp_path))
    assert done.returncode == 4 * bool(said) and said in done.stderr, done.stderr
    assert done.stderr.count("\n") == bool(said) and "; and " not in done.stderr


def test_an_open_pipe_stops_at_a_late_value(node: Node) -> None:
    command = ["timeout", str(WAIT_S), f"{BIN}/sluice", "send", "-", "--symbol", "PIPE", "--history", "--json-summary",
               "--address", f"127.0.0.1:{node.port}"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                          text=True) as p:
        assert p.stdin and p.stderr
        print(trades("Time", A), file=p.stdin, flush=True)
        assert "CSV with commas" in p.stderr.readline()
        print(f"{B},10.5,25M", file=p.stdin, flush=True)
        assert p.wait() == 4 and "sizes with M" in p.stderr.read()
        assert json.loads(p.communicate()[0])["accepted"] == 1


@pytest.mark.parametrize("row", [
    *(f"{A},{price},1" for price in ["110-16", "110-16+", "110'16", "110:16", "99 1/2", "1.5K", "12.5p", '"1,234"']),
    *(f"{A},1.5,{size}" for size in ["5m", "5MM"]),
    *(f"{time},1.5,1" for time in ["03/04/2024 09:30", "13/03/24 09:30", f"{DAY} 09:30 CST", f"{DAY} 09:30 IST",
                                   "93000", "20231105 01:30:00 US/Eastern", "20230905 09:30:00 No/Where"])])
def test_other_ambiguous_spellings_are_refused(tmp_path: Path, row: str) -> None:
    assert send(tmp_path / "file", "Time,Price,Size\n" + row, "--dry-run", *usual(tmp_path)).returncode == 4


@pytest.mark.parametrize("text, zone, times", [
    (trades("Date", "20220905  00:00:00"), "+02:00", ["2022-09-04T22:00:00.000"]),
    (trades("Date", "20230905 09:30:00 US/Eastern", "20231205 09:30:00 US/Eastern", "20231205 09:30:00 Asia/Tokyo"), "",
     ["2023-09-05T13:30:00.000", "2023-12-05T14:30:00.000", "2023-12-05T00:30:00.000"]),
    (trades("Date", "20230905 09:30:00 US/Eastern"), "+02:00", ["2023-09-05T13:30:00.000"]),
    (trades("Time", '"01/13/2017, 18:31:44"'), "UTC", ["2017-01-13T18:31:44.000"]),
    (trades("Date", "20230905 15:30:00 America/Chicago"), "", ["2023-09-05T20:30:00.000"]),
    (trades("Time", "20240305;093100", "2024-03-05 2:31:00\u202fPM", '"2024-03-05,15:00:00"'), "UTC",
     ["2024-03-05T09:31:00.000", "2024-03-05T14:31:00.000", "2024-03-05T15:00:00.000"]),
    (trades("date,time", "2024.03.05,0D08:00:00.009"), "UTC", ["2024-03-05T08:00:00.009"])])
def test_brokers_times_are_read_with_and_without_a_mapping(tmp_path: Path, text: str, zone: str,
                                                           times: list[str]) -> None:
    plain = send(tmp_path / "file", text, "--dry-run", "--symbol", "A", *(["--time-zone", zone] if zone else []))
    (tmp_path / "saved.yaml").write_text(plain.stdout)
    for done in plain, send(tmp_path / "file", text, "--dry-run", "--format", str(tmp_path / "saved.yaml")):
        assert re.findall('"timestamp":"(.{23})', done.stdout)[:len(times)] == times and not done.stderr, done.stderr


@pytest.mark.parametrize("day", [DAY, "2024-03-06"])
def test_a_date_option_that_hides_other_days_is_refused(tmp_path: Path, day: str) -> None:
    text = trades("Date,Time", f"{DAY} 00:00:00,09:30:00", f"{day} 00:00:00,09:31:00")
    done = send(tmp_path / "file", text, "--dry-run", "--date", DAY, *usual(tmp_path))
    assert done.returncode == 4 * (day != DAY) and ("has other days" in done.stderr) == (day != DAY)


NIGHT = [f"{m // 60 % 24:02}:{m % 60:02}:00" for m in range(22 * 60, 26 * 60, 20)]
WHOLE_DAY = [f"{m // 60:02}:{m % 60:02}:00" for m in range(140, 24 * 60)]


@pytest.mark.parametrize("rows, is_doubt", [
    ([f"{t},A" for t in NIGHT], True),
    ([f"{t},A" for t in reversed(NIGHT)], True),
    ([f"{t},{s}" for t in NIGHT for s in "AB"], True),
    ([f"{t},{s}" for s in "AB" for t in NIGHT], True),
    ([f"{t},A" for t in NIGHT for _ in range(5000)], True),  # beyond the first 256 KiB
    (["11:58:00 PM,A", "11:59:00 PM,A", "12:01:00 AM,A"], True),
    (["11:58:00 AM,A", "12:59:00 PM,A", "01:01:00 PM,A"], False),
    ([f"{t},A" for t in reversed(WHOLE_DAY)], False),
    ([f"{t},S{s}" for s in range(100) for t in WHOLE_DAY], False),
    ([f"{t},{s}" for s in "AB" for t in reversed(WHOLE_DAY)], False),
    ([f"{t},A" for t in NIGHT[:6]] + [f"{t},B" for t in NIGHT[6:]], False),
    ([f"{WHOLE_DAY[i * i * 31 % len(WHOLE_DAY)]},A" for i in range(200)], False),  # in no order
    ([f"{h:02}:{m}:00,A" for h in (21, 22, 9, 10, 14) for m in (10, 30, 50)], True),  # a night and a day session
    ([f"{h:02}:{m}:00,{s}" for s in "AB" for h in range(4, 20) for m in (10, 50)], False),
    (["00:10:00,A", "00:20:00,A", "23:00:00,A"], False)])
def test_times_of_one_date_that_pass_midnight_are_refused(tmp_path: Path, rows: list[str], is_doubt: bool) -> None:
    text = "Time,Symbol,Price,Size" + "".join(f"\n{row},10.5,1" for row in rows)
    options = ["--dry-run", "--date", DAY, "--time-zone", "UTC"]
    done = send(tmp_path / "file", text, *options)
    assert done.returncode == 4 * is_doubt and done.stderr.count("\n") == is_doubt, done.stderr
    if is_doubt:
        assert "past midnight" in done.stderr and "--map Time=timestamp" in done.stderr
        assert not send(tmp_path / "file", text, *options, "--map", "Time=timestamp").stderr


def test_a_day_that_starts_again_for_each_venue_loads(tmp_path: Path) -> None:
    text = "Time,Symbol,Venue,Price,Size" + "".join(f"\n{t},A,{venue},10.5,1" for venue in "XY" for t in WHOLE_DAY)
    done = send(tmp_path / "file", text, "--dry-run", "--date", DAY, "--time-zone", "UTC")
    assert (done.returncode, done.stderr) == (0, "")


@pytest.mark.parametrize("ms, clock", [(14400000, "04:00:00"), (15110884, "04:11:50.884"), (29990101, "08:19:50.101")])
def test_a_count_of_eight_digits_is_no_date(tmp_path: Path, ms: int, clock: str) -> None:
    done = send(tmp_path / "file", f"Time,Symbol,Price,Size\n{ms},A,10.5,1", "--dry-run", "--date", DAY,
                "--time-zone", "UTC", "--time-unit", "ms")
    assert (done.returncode, done.stderr) == (0, "") and f"{DAY}T{clock}" in done.stdout


def digits_of(s: int) -> str:
    return f"{s // 3600:02}{s // 60 % 60:02}{s % 60:02}"


CSV_ROW, JSON_ROW = "%s,A,10.5,1", '{"time": "%s", "symbol": "A", "price": 10.5, "size": 1}'
NUMBER_CLOCKS = [(digits_of, None), (lambda s: digits_of(s) + ".25", None), (lambda s: digits_of(s) + "250", None),
                 (lambda s: digits_of(s) + "250000000", None), (str, "s"), (lambda s: f"{s}.25", "s"),
                 (lambda s: f"{s}250", "ms"), (lambda s: f"{s}250000", "us"), (lambda s: f"{s}250000000", "ns")]


@pytest.mark.parametrize("form, spell, unit", [
    *((form, *clock) for form in (CSV_ROW, JSON_ROW) for clock in NUMBER_CLOCKS),
    (CSV_ROW, digits_of, "s")])  # a table's first number is too high for a count, so the unit does not apply
def test_numbers_that_pass_midnight_are_refused_too(tmp_path: Path, form: str, spell, unit: str | None) -> None:
    def doubts(seconds: Iterable[int]) -> list[str]:
        head = "" if form == JSON_ROW else "Time,Symbol,Price,Size\n"
        done = send(tmp_path / "file", head + "\n".join(form % spell(s) for s in seconds), "--dry-run", "--date", DAY,
                    "--time-zone", "UTC", *(["--time-unit", unit] if unit else []))
        assert done.returncode == 4 * bool(done.stderr), done.stderr
        return done.stderr.splitlines()

    evening = range(17 * 3600 + 77, 24 * 3600)
    assert not doubts(evening)
    for seconds in [*evening[::1000], 77, 1077], [*evening, 77]:  # the second has it far beyond the surveyed beginning
        assert ["past midnight" in line for line in doubts(seconds)] == [True]


@pytest.mark.parametrize("form", ["Time,Price,Size\n%s,1.5,2", '{"time": "%s", "price": 1.5, "size": 2}'])
@pytest.mark.parametrize("name, advice, mended, zone, utc", [
    ("EST", "--time-zone -05:00 if that is meant, or remove the name and give the clock's zone", "EST", "-05:00",
     "T14:30"),
    ("MET", "like Europe/Paris or +01:00 there, or remove the name and give --time-zone", "Europe/Paris", "UTC",
     "T07:30")])
def test_the_advice_for_a_zones_name_works(tmp_path: Path, form: str, name: str, advice: str, mended: str, zone: str,
                                           utc: str) -> None:
    options = ["--dry-run", "--symbol", "A"]
    for given in "", "--time-zone America/New_York":
        done = send(tmp_path / "file", form % f"20230905 09:30:00 {name}", *options, *given.split())
        assert done.returncode == 4 and advice in done.stderr, done.stderr
    done = send(tmp_path / "file", form % f"20230905 09:30:00 {mended}", *options, "--time-zone", zone)
    assert utc in done.stdout and not done.stderr, done.stderr


def dry_run(path: Path, text: str, *options: str) -> subprocess.CompletedProcess[str]:
    return send(path, text, "--dry-run", "--symbol", "A", "--time-zone", "UTC", *options)


def events_of(done: subprocess.CompletedProcess[str]) -> list[str]:
    assert (done.returncode, done.stderr) == (0, "") and "# line" in done.stdout
    return re.findall("# line [0-9]+: (.*)", done.stdout)


@pytest.mark.parametrize("form", [str, as_json])
@pytest.mark.parametrize("names, spelt, plain", [
    ("Date", "1999111%d.0", "1999-11-1%d"),
    ("Date,Adj Close", "1999111%d.0,3", "1999-11-1%d,3"),
    ("Datetime", "19991110093%d.0", "1999-11-10 09:3%d"),
    ("Date,Time", "19991110.0,93%d00.0", "1999-11-10,09:3%d:00"),
    ("Date,Time", "19991110,93%d00", "1999-11-10,09:3%d:00"),
    ("Date,Time", "19991110,93%d00250", "1999-11-10,09:3%d:00.250")])
def test_dates_as_floats_and_clocks_without_a_zero_load(tmp_path: Path, form, names: str, spelt: str,
                                                        plain: str) -> None:
    got, wanted = (events_of(dry_run(tmp_path / "file", form(bars(names, (row % i for i in range(8)))),
                                     "--bar-time", "start"))
                   for row in (spelt, plain))
    assert got == wanted


@pytest.mark.parametrize("text, options", [
    (trades("Date,Time,TradeDate", f"{DAY},09:30:00,20240305.0"), []),
    (trades("Time,TradeDate", "09:30:00,20240305.0"), ["--date", DAY])])
def test_a_float_date_stays_an_attribute_if_the_rows_have_a_day(tmp_path: Path, text: str, options: list[str]) -> None:
    assert '"TradeDate":"20240305.0"' in events_of(dry_run(tmp_path / "file", text, *options))[0]


@pytest.mark.parametrize("names, rows, length", [
    ("time", [f"{DAY}T{h:02}:00:00Z" for h in range(9)], "1h"),
    ("t", [str(1709649000000 - 300000 * i) for i in range(9)], "5m"),
    ("date,time", [f"{DAY},09:3{i}" for i in range(9)], "1m"),
    ("date", [f"2024-03-{d:02}" for d in (7, 8, 11)], "1d"),
    ("date", [f"2024-03-{d:02}" for d in (4, 11, 18)], "7d")])
def test_json_bars_show_their_length(tmp_path: Path, names: str, rows: list[str], length: str) -> None:
    text = as_json(bars(names, rows))
    for shape in text, f'{{"bars": {text}}}', text[1:-1].replace("}, ", "}\n"):
        assert events_of(dry_run(tmp_path / "file", shape, "--bar-time", "start")) == events_of(
            dry_run(tmp_path / "file", shape, "--bar-time", "start", "--bar-length", length))


def test_json_bars_whose_length_is_a_guess_are_refused(tmp_path: Path) -> None:
    text = as_json(bars("date", (f"2024-{day}" for day in ("01-31", "02-29", "03-31", "04-02"))))
    assert "lie further apart" in dry_run(tmp_path / "file", text).stderr


SIERRA = "Date, Time, Open, High, Low, Last, Volume, NumberOfTrades, BidVolume, AskVolume"


def ticks(first_price: str) -> str:
    return SIERRA + "".join(f"\n2024/3/5, 09:30:0{i}.{i * i:03}, {first_price}, 11, 10.75, 11, 2, 1, 0, 2"
                            for i in range(9))


@pytest.mark.parametrize("text, cause, mend", [
    (ticks("0.00"), "seem to be ticks", "--type trade --map Last=price"),
    (ticks("11"), "seem to be ticks", "--type trade --map Last=price"),
    (bars("Time", [A, B]), "rows are too few", "--bar-length 1s"),
    (bars("Begin", (f"{DAY} 09:3{i}" for i in range(9))), "usual name for a time", "--map Begin=timestamp"),
    (bars("Date", (str(157852800 + 86400 * i) for i in range(9))), "--time-unit if it counts from 1970",
     "--time-unit s"),
    (bars("Date,Time", [f"{DAY},"]), '"Time" is empty', "--map Time=-"),
    (bars("Date", [DAY]).replace("Close", "Settle"), "name for the close", "--map Settle=close"),
    (f"Date,a,b,c,d,Volume\n{DAY},{BAR},5", "each of open, high, low and close",
     "--map a=open --map b=high --map c=low --map d=close"),
    (bars("Date", ["240305"] * 6), "cannot be read as a date: write it like 2026-12-21", ("240305", DAY)),
    (trades("Date,Time", "240305,09:30:00"), '"240305" in the column "Date"', ("240305", DAY)),
    (bars("Date,Time", (f"{DAY},093{i}" for i in range(9))), "write it like 09:30:00", (",093(.)", r",09:3\1:00")),
    (trades("Date,Time", f"{DAY},80000"), "if it is 08:00:00, write it as 080000", ("80000", "080000")),
    (trades("Date,Time", f"{DAY},80000"), "--time-unit s reads it as 22:13:20", "--time-unit s"),
    (trades("Date,Time", f"{DAY},0"), "without its first zeros, write it as HH:MM:SS", (",0,", ",00:00:00,")),
    (trades("Date,Time", f"{DAY},54:14.0", f"{DAY},04:15.2"), "whose hour a spreadsheet", (r",(..:..\.)", r",09:\1")),
    (trades("Date,Time", f"{DAY},54:14"), "is no time of day", ("54:14", "09:54:14")),
    (f"Time,Price,Bid,Ask\n{A},,1,3\n{B},2,,", 'add a column "type"',
     (r"(?s).+", f"type,Time,Price,Size,Bid,Ask,Bid Size,Ask Size\nquote,{A},,,1,3,1,1\ntrade,{B},2,1,,,,")),
    (trades("Time", "30:07.5"), "a spreadsheet has dropped", ("30:07.5", A)),
    (bars("Date", ["1969-03-05"]), ": 1969-03-05 is before 1970", ("1969", "1979"))])
def test_a_refusal_names_one_cause_and_its_advice_works(tmp_path: Path, text: str, cause: str,
                                                        mend: str | tuple[str, str]) -> None:
    done = dry_run(tmp_path / "file", text)
    assert done.returncode == 4 and cause in done.stderr and "; and " not in done.stderr, done.stderr
    assert events_of(dry_run(tmp_path / "file", text, *mend.split()) if isinstance(mend, str) else
                     dry_run(tmp_path / "file", re.sub(*mend, text)))


def test_two_columns_of_one_name_get_options_that_work(tmp_path: Path) -> None:
    text = f"time,price,size,price\n{A},10.5,2,21"
    first = dry_run(tmp_path / "file", text)
    instead, confirm = map(shlex.split, re.findall("--columns '.*?'", first.stderr))
    assert '"price":10.5,' in events_of(dry_run(tmp_path / "file", text, *confirm))[0]
    assert '"price":21,' in events_of(dry_run(tmp_path / "file", text, *instead))[0]


@pytest.mark.parametrize("text", [f'"time","price","size"\n"1","{A}",10.5,2', f"price,size\n{A},10.5,2"])
def test_the_advice_for_row_names_works(tmp_path: Path, text: str) -> None:
    [option] = re.findall("as R writes it, (--columns '.*?')", dry_run(tmp_path / "file", text).stderr)
    plain = events_of(dry_run(tmp_path / "file", f"time,price,size\n{A},10.5,2"))
    assert events_of(dry_run(tmp_path / "file", text, *shlex.split(option))) == plain
    assert events_of(dry_run(tmp_path / "file", f"time,price,size\n{A},10.5,2,")) == plain


@pytest.mark.parametrize("text, cause", [
    (trades("Time,Ticker", f"{A},"), '"Ticker" is empty'),
    (trades("Time,Name", f"{A},ACME"), "--map COLUMN=symbol"),
    (f'{{"time": "{A}", "volume": 5, "mid": {{"o": 1}}}}', "within objects or lists"),
    (f'{{"time": "{A}", "price": {{"usd": 1}}}}', "within objects or lists"),
    (f'{{"symbol": "A", "time": ["{A}", "{B}"], "price": [1, 2], "size": [3, 4]}}', "JSON by columns"),
    ('{"price": {"1709649000000": 1.5}, "size": {"1709649000000": 2}}', "JSON by columns"),
    pytest.param(json.dumps({"time": [A] * 20000, "price": [1] * 20000}), "JSON by columns", id="long")])
def test_a_refusal_says_where_a_missing_value_is(tmp_path: Path, text: str, cause: str) -> None:
    done = send(tmp_path / "file", text, "--dry-run")
    assert done.returncode == 4 and cause in done.stderr, done.stderr


DAYS = [f"2024-03-{d:02}" for d in range(4, 16)]  # from a Monday
WEEKDAYS, EVES = DAYS[:5] + DAYS[7:], DAYS[:4] + DAYS[6:-1]
UNIX = range(1709649000, 1709649600, 60)


def sessions(first: str, count: int) -> list[str]:
    """The dates and times of three days' bars of five minutes."""
    start = datetime.datetime.fromisoformat(f"{DAY} {first}")
    return [f"{start + datetime.timedelta(days=d, minutes=5 * i):%F,%R}" for d in range(3) for i in range(count)]


def with_volumes(names: str, *values: str) -> str:
    """Daily bars between 9 and 12, which take turns with these volumes."""
    rows = zip(DAYS, itertools.cycle(values))
    return f"date,open,high,low,close,{names}" + "".join(f"\n{day},{BAR},{value}" for day, value in rows)


MENDED_BARS = [
    (bars("timeOpen,timeHigh,timestamp", (f"{d}T00:00:00Z,{d}T03:11:00Z,{d}T23:59:59.999Z" for d in DAYS[::-1])),
     "T00:00:00.000"),
    (bars("timestamp,start", (f"{s + 60},{s}" for s in UNIX)), "T14:30:00"),
    (bars("timestamp,date", (f"{b}T00:00:00Z,{a}" for a, b in zip(DAYS, DAYS[1:]))), "03-04T00:00"),
    (bars("date,timestamp", (f"{d},{d}T21:00:00Z" for d in WEEKDAYS)), "03-04T00:00"),
    (bars("Date,Week Start", ["2024-03-08,2024-03-04", "2024-03-15,2024-03-11"]), "03-04T"),
    (bars("Date,Uhrzeit", (f"{DAY},09:3{m}" for m in range(9))), "T09:30"),
    (with_volumes("vol,amount", "950,100", "70.5,7"), '"volume":100')]


@pytest.mark.parametrize("form", [str, as_json])
@pytest.mark.parametrize("text, shown", MENDED_BARS, ids=range(len(MENDED_BARS)))
def test_the_values_of_bars_choose_between_two_columns(tmp_path: Path, form, text: str, shown: str) -> None:
    assert shown in events_of(dry_run(tmp_path / "file", form(text)))[0]


DOUBTFUL_BARS = [
    (bars("Date", (f"{d} 23:59:59" for d in DAYS)), "seems to be the end", "03-04T00:00"),
    (bars("Date", (f"{d} 17:00:00" for d in EVES)), "or its end", "03-04T00:00"),
    (bars("time", (f"{s + 59}999" for s in UNIX)), "seems to be the end", "T14:30:00.000"),
    (bars("Date,Time", sessions("09:34", 78)), "seems to be the end", "T09:30"),
    (bars("Date,Time", sessions("09:35", 78)[::-1]), "seems to be the end", "T15:55"),
    (bars("Date,Time", sessions("09:30", 79)), "or its end", "T09:25"),  # with an auction at either end
    (with_volumes("Volume,Market Cap", "400000,1100000"), "seem to be money", None),
    (with_volumes("Volume", "$400"), "seem to be money", None),
    (SIERRA + "".join(f"\n2024/3/5, 09:30:0{i}, 0.00, 11, 10.75, 11, 2, 1, 0, 2" for i in range(9)), "may be ticks",
     '"type":"trade"'),
    ("time,open,high,low,close,volume" + "".join(f"\n{UNIX[0] + i},{0 if i == 9999 else 10.5},12,9,11,5"
                                                 for i in range(10001)), "may be ticks", '"type":"trade"'),
    (trades("Time", "638452458000000000"), ".NET's ticks", None)]


@pytest.mark.parametrize("form", [str, as_json])
@pytest.mark.parametrize("text, said, other", DOUBTFUL_BARS, ids=range(len(DOUBTFUL_BARS)))
def test_a_second_reading_of_bars_is_named_and_both_options_work(tmp_path: Path, form, text: str, said: str,
                                                                 other: str | None) -> None:
    text = form(text.replace(", ", ",") if form is as_json else text)
    first = dry_run(tmp_path / "file", text)
    [refusal] = first.stderr.splitlines()
    assert first.returncode == 4 and said in refusal
    options = re.findall(r"(?:--(?:map|type|bar-time) (?:'.*?'|\S+) ?)+", refusal)
    readings = ["".join(events_of(dry_run(tmp_path / "file", text, *shlex.split(option)))) for option in options]
    assert readings and (other is None or any(other in reading for reading in readings))


@pytest.mark.parametrize("row", ['10,12,9,11,"42,021.85","4,007"', "10,5;12;9;11;42.021,85;4.007"])
def test_a_volume_of_money_shows_with_thousands_separators(tmp_path: Path, row: str) -> None:
    separator = ";" if ";" in row else ","
    text = f"date,open,high,low,close,volume,x\n{DAY},".replace(",", separator) + row
    assert 'may have it, too: --map x=volume' in dry_run(tmp_path / "file", text).stderr


@pytest.mark.parametrize("text", [
    bars("X,Date,Time", (f"1,  {DAY},  09:3{m}:00 " for m in range(9))),
    bars("Open time,Close time", (f"{d},{d} 23:59:59.999" for d in DAYS)),
    bars("datetime,unix", (f"{DAY} {h:02}:00,{1709593200 + 3600 * h}" for h in range(9))),
    bars("datetime,date", (f"{DAY} 00:0{m},{DAY} 00:00:00" for m in range(9))),
    bars("Time,Close time", (f"{DAY} 1{h}:00,{DAY} 1{h}:59:59" for h in range(9))),
    bars("Date,Prev Date,Start Date", (f"{b},{a},{DAYS[0]}" for a, b in zip(DAYS, DAYS[1:]))),
    bars("Date,Time", sessions("09:30", 78)),
    bars("Date,Time", sessions("09:15", 75)),
    with_volumes("volume,quoteVolume", "0,0", "100,950", "7,70.5"),
    with_volumes("volume,x", "950,100", "500,3", "700,400"),
    with_volumes("Volume,Market Cap", "4000,1100000"),
    with_volumes("Volume,Market Cap", "400000,1100"),  # in millions
    "time,open,high,low,close,volume" + "".join(f"\n{s},{s % 7},7,-0.5,1,5" for s in UNIX),  # a spread
    "time,open,high,low,close,volume" + "".join(f"\n{s},{BAR if s % 7 else '0,0,0,11'},0" for s in UNIX)],
                         ids=itertools.count())
def test_ordinary_bars_load(tmp_path: Path, text: str) -> None:
    assert events_of(dry_run(tmp_path / "file", text))


OWN_ROW = f'{{"type": "trade", "timestamp": "{A}", "symbol": "%s", "price": 1.5, "size": 2}}'


@pytest.mark.parametrize("head, row, empty", [
    ("Time,Ticker,Price,Size\n", f"{A},%s,1.5,2", ""),
    ("Time,Ticker,Price,Size\n", f"{A},%s,1.5,2", " "),
    ("", f'{{"time": "{A}", "symbol": "%s", "price": 1.5, "size": 2}}', ""),
    ("", f'{{"time": "{A}", "symbol": "%s", "price": 1.5, "size": 2}}', " ")])
@pytest.mark.parametrize("before", [0, 1, 9000])
def test_a_row_without_a_symbol_is_a_bad_line(node: Node, tmp_path: Path, head: str, row: str, empty: str,
                                              before: int) -> None:
    text = head + "\n".join(row % symbol for symbol in ["AAA"] * before + [empty, "BBB", empty])
    done = send(tmp_path / "file", text, "--address", f"127.0.0.1:{node.port}", "--json-summary", "--skip-bad",
                "--source", tmp_path.name)
    assert done.returncode == 4 and json.loads(done.stdout)["accepted"] == before + 1, done.stderr
    assert re.findall("line (.*): this row has no symbol", done.stderr)[0] == str(before + 1 + bool(head))


def test_own_json_without_a_symbol_gets_a_warning(tmp_path: Path) -> None:
    done = send(tmp_path / "file", "\n".join(OWN_ROW % symbol for symbol in ("", "AAA")), "--dry-run")
    assert done.returncode == 0 and "line 1: warning: this row has no symbol" in done.stderr


@pytest.mark.parametrize("text", [
    OWN_ROW.replace('"symbol": "%s", ', ""),
    f'{OWN_ROW % "AAA"}\n{{"type": 64, "timestamp": "{A}"}}'])
def test_events_that_need_no_symbol_get_no_warning(tmp_path: Path, text: str) -> None:
    assert events_of(send(tmp_path / "file", text, "--dry-run"))


def is_refused(node: Node, query: str, body: str, words: str) -> bool:
    c = http.client.HTTPConnection(node.keys["http.listen"], timeout=WAIT_S)
    c.request("POST", "/ingest?format=" + query, body.encode())
    answer = json.load(c.getresponse())
    c.close()
    assert answer["success"] or (words and words in answer["error"]), answer
    return not answer["success"]


def test_a_doubt_of_a_format_refuses_a_body(node: Node, tmp_path: Path) -> None:
    day = str(datetime.date.today() - datetime.timedelta(days=2))  # HTTP takes no history
    for time, more, value, words in [("from: d", "", "09:30:00", "time of day"),
                                     ("from: d", "ignore: [t]", "09:30:00", ""),
                                     ("from: t, date: d", "", "34200", "counts from midnight"),
                                     ("from: t, date: d", "", "034200", ""),
                                     ("from: t, date: d, unit: s", "", "34200", "")]:
        path = tmp_path / "own.yaml"
        path.write_text(f"fields: {{type: {{value: trade}}, price: p, timestamp: {{{time}, zone: UTC}}}}\n{more}")
        node.cli("format", "set", "own", str(path))
        assert is_refused(node, "own", json.dumps({"d": day, "t": value, "p": 1}), words) == bool(words)
    bars = f"Date,Time,Open,High,Low,Close,Adj Close,Volume\n{day},09:30,{BAR},11,5\n"
    assert is_refused(node, "yahoo&symbol=A", bars, "time of day")
    assert "also has a time of day" in send(tmp_path / "A.csv", bars, "--dry-run", "--format", "yahoo").stderr
    for qty in 2, 3:
        body = json.dumps({"type": "trade", "price": 1, "size": 2, "qty": qty})
        assert is_refused(node, "open", body, "qty is 3") == (qty == 3)
    for last in "1.50", None, True, 1.6:
        body = json.dumps({"type": "trade", "price": 1.5, "last": last})
        assert is_refused(node, "open", body, "last is 1.6") == (last == 1.6)
    assert not is_refused(node, "open", json.dumps({"type": "quote", "bid": 1, "ask": 2, "price": 1, "last": 2}), "")
    path.write_text("fields: {type: {value: trade}, price: price, size: qty, timestamp: t}")
    node.cli("format", "set", "own", str(path))
    assert not is_refused(node, "own", json.dumps({"t": day + "T10:00:00Z", "price": 1, "size": 2, "qty": 3}), "")


@pytest.mark.parametrize("text, options, is_doubt", [
    (trades("Date,Placed,Done", f"{DAY},9:30:00.1,9:31:00"), [], True),
    (f'{{"date": "{DAY}", "at": "09:30:00", "to": "09:31:00", "price": 1.5, "size": 2}}', [], True),
    (trades("Date,TIME_M", f"{DAY},9:30:00.1"), ["--map", "TIME_M=attributes.TIME_M"], False),
    (trades("Date,TIME_M", f"{DAY},9:30:00.1"), ["--map", "TIME_M=-"], False),
    (f"Date,Open,High,Low,Close,Volume,High Time,Low Time\n{DAY},{BAR},5,10:15,11:20", [], False)])
def test_a_dry_run_does_not_confirm_a_time_of_day(node: Node, tmp_path: Path, text: str, options: list[str],
                                                  is_doubt: bool) -> None:
    text = text.replace(DAY, str(datetime.date.today() - datetime.timedelta(days=2)))
    saved = tmp_path / "saved.yaml"
    direct = send(tmp_path / "file", text, "--dry-run", "--symbol", "A", *options)
    saved.write_text(direct.stdout)
    mapped = send(tmp_path / "file", text, "--dry-run", "--format", str(saved))
    assert (direct.returncode, mapped.returncode) == (4 * is_doubt,) * 2, mapped.stderr
    assert re.findall("# line .*", mapped.stdout) == re.findall("# line .*", direct.stdout)
    node.cli("format", "set", "saved", str(saved))
    assert is_refused(node, "saved", text + "\n", "time of day") == is_doubt


def samples() -> Iterator[tuple[str, str, list[str]]]:
    """The file's name, the text and the options of each sample of the formats, the manual and the examples."""
    root = Path(ROOT)
    flags = {"symbol": "--symbol", "date": "--date", "zone": "--time-zone", "length": "--bar-length"}
    for head, text in re.findall(r"^=== (.*)\n((?:[^>\n].*\n)+)", (root / "tests/unit/data/formats.txt").read_text(),
                                 re.M):
        keys = dict(re.findall(r"(\w+)=(\S+)", head))
        yield keys.get("file", "file"), text, ["--format", head.split()[0],
                                               *(f"{flags[k]}={v}" for k, v in keys.items() if k in flags)]
    for page in root / "README.md", *root.glob("docs/**/*.md"):
        for _, text in re.findall(r"\.(?:csv|jsonl?) <<'?(\w+)'?\n(.*?)\n\1\n", page.read_text(), re.S):
            yield "file", text, ["--time-zone", "UTC"]
    for name, form in ("producers", "open"), ("export", "dynamodb"), ("replay", "eventbridge"):
        for line in (root / f"deploy/examples/aws/{name}.jsonl").read_text().splitlines():
            yield "file", line, ["--format", form]


def test_the_projects_samples_get_no_warning(tmp_path: Path) -> None:
    read, warnings = 0, []
    for i, (name, text, options) in enumerate(samples()):
        done = send(tmp_path / str(i) / name.lstrip("/"), text, "--dry-run", *options)
        read += done.returncode == 0
        warnings += [(options[1], said) for said in re.findall("warning: (.*)", done.stderr)]
    # These samples really lack a size.
    lacks = {"mt5-bars": "with volume 0", "histdata-bars": "with volume 0", "eventbridge": "with size 0"}
    assert [said for form, said in warnings if form not in lacks or lacks[form] not in said] == []
    assert read >= 75  # the others show refusals
