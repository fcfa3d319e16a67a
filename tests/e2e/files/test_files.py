"""test_files.py - `sluice send FILE...` reads a file in any usual form, refuses what is ambiguous or broken with one
sentence, and goes on where an earlier start has stopped."""
import bz2
import datetime
import decimal
import gzip
import io
import json
import lzma
import os
import pty
import random
import re
import signal
import subprocess
import tarfile
import zipfile
import zoneinfo

import pytest

from sluice_node import BIN, FULL, SEED, WAIT_S, WORK, Node, expect, expect_equal, wait_until

chance = random.Random(SEED)
D = decimal.Decimal
NOTES = os.path.join(WORK, "state", "sluice", "send")
HEADER = "Time,Ticker,Last,Volume\n"


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node
    with Node("files") as node:
        yield


def write(name, data):
    path = os.path.join(WORK, name)
    with open(path, "wb") as f:
        f.write(data if isinstance(data, bytes) else data.encode())
    return path


def start(*args, to=None, **pipes):
    command = [os.path.join(BIN, "sluice"), "send", "--keep-both", "--address", "127.0.0.1:%d" % (to or node).port,
               *args]
    return subprocess.Popen(command, env=dict(os.environ, XDG_STATE_HOME=os.path.join(WORK, "state")),
                            **{"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "stdin": subprocess.PIPE, **pipes})


def run(*args, code=0, text=None, to=None):
    with start(*args, to=to) as p:
        out, said = p.communicate(text, WAIT_S)
    expect_equal(p.returncode, code, "%s: %s" % (args, said.decode()))
    return out.decode(), said.decode()


def send(*args, **more):
    """Returns the summary, if there is one, and the messages."""
    out, said = run("--json-summary", *args, **more)
    return json.loads(out or "null"), said


def stored(source):
    lines = node.cli("query", "--json", "--order", "log", "--source", source).stdout.splitlines()
    return [json.loads(line, parse_float=D) for line in lines]


def rows(symbol, n, first=0):
    return "".join("%d,%s,%d.25,%d\n" % (1704205800000 + i, symbol, 10 + i % 997, 1 + i * i % 1009)
                   for i in range(first, first + n))


def zstd(data):
    return subprocess.run(["zstd", "-q"], input=data, capture_output=True, check=True).stdout


class Pipe(io.RawIOBase):
    """A zip archive that is written here has its sizes after the data."""
    data = b""

    def write(self, data):
        self.data += bytes(data)
        return len(data)


def zipped(members, method=zipfile.ZIP_DEFLATED, streamed=False, zip64=False):
    to = Pipe() if streamed else io.BytesIO()
    with zipfile.ZipFile(to, "w", method) as archive:
        for name, data in members.items():
            with archive.open(name, "w", force_zip64=zip64) as member:
                member.write(data if isinstance(data, bytes) else data.encode())
    return to.data if streamed else to.getvalue()


# --- random events in random forms ----------------------------------------------------------------

NAMES = {"symbol": ["symbol", "Ticker", "<TICKER>"], "price": ["price", "Last", "Trade Price", "Price (USD)"],
         "size": ["size", "Volume", "QTY"], "bidPrice": ["Bid", "bid_price"], "askPrice": ["Ask", "Offer"],
         "bidSize": ["Bid Size", "BidVolume"], "askSize": ["ask_qty", "AskSize"], "aggressor": ["Side"],
         "open": ["Open"], "high": ["High"], "low": ["Low"], "close": ["Close", "Close/Last"], "volume": ["Volume"]}
FIELDS = {"trade": ["price", "size", "aggressor"], "quote": ["bidPrice", "askPrice", "bidSize", "askSize"],
          "bar": ["open", "high", "low", "close", "volume"]}


def random_events(kind):
    """The first has a day above 12, and prices have 2 or 4 decimals, so no form is ambiguous."""
    at = datetime.datetime(chance.randrange(2001, 2025), chance.choice((1, 7)), chance.randrange(13, 28), 15,
                           tzinfo=datetime.timezone.utc)
    events = []
    for _ in range(chance.randrange(8, 30)):
        at += datetime.timedelta(milliseconds=300000 if kind == "bar" else chance.randrange(9999))
        prices = sorted(D(chance.randrange(1, 10 ** chance.randrange(3, 9))).scaleb(-chance.choice((2, 4)))
                        for _ in "ab")
        values = {"aggressor": chance.choice(("buy", "sell")), "high": prices[1], "askPrice": prices[1]}
        events.append({"type": kind, "at": at, "symbol": chance.choice(("AAA", "BRK B", "SUM", "MÜN")), **{
            f: values.get(f, chance.randrange(1, 10 ** 7) if f.lower().endswith(("size", "volume")) else prices[0])
            for f in FIELDS[kind]}})
    return events


def random_clock():
    """Returns the columns' names, a function that writes a time into them, and the options that it needs."""
    zone = chance.choice(("UTC", "America/New_York", "Asia/Kolkata"))

    def local(*forms):
        return lambda at: [at.astimezone(zoneinfo.ZoneInfo(zone)).strftime(form) for form in forms]

    per_ms = chance.choice((1, 1000, 1000000))
    day = chance.choice(("%Y-%m-%d", "%d.%m.%Y", "%m/%d/%Y", "%b %d, %Y", "%d-%b-%Y"))
    return chance.choice([(["timestamp"], lambda at: [round(at.timestamp() * 1000) * per_ms], []),
                          (["Time"], lambda at: [at.astimezone(zoneinfo.ZoneInfo(zone)).isoformat()], []),
                          (["DateTime"], local(day + " %H:%M:%S.%f"), ["--time-zone", zone]),
                          (["Date", "Time"], local(day, "%H:%M:%S.%f"), ["--time-zone", zone])])


def as_table(names, records):
    separator = chance.choice(",;\t|")
    group, mark = chance.choice((("", "."), (",", "."), (".", ","), ("\u00a0", ",")))
    quotes, options = chance.random() < 0.2, []

    def cell(value, name):
        is_amount = isinstance(value, (D, int)) and name != "timestamp"
        text = format(D(value), ",f").translate({44: group, 46: mark}) if is_amount else str(value)
        return '"%s"' % text if quotes or separator in text else text

    lines = [separator.join(cell(value, name) for value, name in zip(record, names)) for record in [names, *records]]
    if chance.random() < 0.15:
        lines, options = lines[1:], ["--columns", ",".join(names)]
    above = chance.choice(([], ["sep=" + separator], ["Report of our desk", ""],
                           ["Ticks" + separator * (len(names) - 1), "Exported" + separator + "2024-01-02"]))
    below = chance.choice(([], [""], ["Total" + separator * (len(names) - 1) + "12345"], ["Data is delayed"]))
    end = chance.choice(("\n", "\r\n"))
    return end.join(above + lines + below) + end, options


def as_json(names, records):
    objects = ["{%s}" % ", ".join("%s: %s" % (json.dumps(name), json.dumps(value) if isinstance(value, str) else value)
                                  for name, value in zip(names, record)) for record in records]
    return chance.choice(("\n".join(objects), "[%s]" % ",".join(objects), "[\n%s\n]\n" % ",\n".join(objects),
                          '{"ok": [], "result": {"ticks": [%s]}, "next": null}' % ",".join(objects))), []


def packed(data):
    cut = chance.randrange(len(data))
    return chance.choice((
        lambda: data, lambda: gzip.compress(data[:cut]) + gzip.compress(data[cut:]),
        lambda: zstd(data[:cut]) + zstd(data[cut:]),
        lambda: zipped({"d/": b"", "__MACOSX/._a": b"\0\5\26\7", "README.txt": b"Hello", "d/a": data},
                       chance.choice((zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED)),
                       *chance.choices((True, False), k=2))))()


def test_random_events_come_back_equal_from_every_form_and_by_the_printed_mapping():
    for n in range(600 if FULL else 40):
        kind, write_as = chance.choice(list(FIELDS)), chance.choice((as_table, as_table, as_json))
        events, (time_names, time_cells, options) = random_events(kind), random_clock()
        fields = chance.sample(["symbol", *FIELDS[kind]], len(FIELDS[kind]) + 1)
        text, more = write_as(time_names + [chance.choice(NAMES[f]) for f in fields],
                              [time_cells(e["at"]) + [e[f] for f in fields] for e in events])
        data = packed(text.encode(chance.choice(("utf-8", "utf-8", "utf-8-sig", "utf-16"))))
        options += more + (["--bar-length", "5m"] if kind == "bar" and write_as is as_json else [])
        options += ["--bar-time", "start"] * (kind == "bar")
        path = write("random", data)
        print(options, text[:600])
        if chance.random() < 0.2:
            send("-", "--source", "r%d" % n, *options, text=data)
        elif chance.random() < 0.3:
            send(path, "--format", write("random.yaml", run(path, "--dry-run", "--source", "r%d" % n, *options)[0]))
            expect_equal(send(path, "--source", "r%d" % n, *options)[0]["duplicates"], len(events), "sent directly")
        else:
            send(path, "--source", "r%d" % n, *options)
        got = [{**e, "at": datetime.datetime.fromisoformat(e["timestamp"][:26] + "+00:00")} for e in stored("r%d" % n)]
        expect_equal([{f: e[f] for f in events[0]} for e in got], events, "form %d" % n)
        expect(kind != "bar" or got[0]["lengthNs"] == 300 * 10 ** 9, got[0])


# --- recognition ----------------------------------------------------------------------------------

def test_a_file_of_an_earlier_year_needs_no_option_and_can_be_sent_twice():
    path = write("old.csv.gz", gzip.compress((HEADER + rows("OLD", 3) + rows("OLD", 1)).encode()))
    summary, said = send(path)
    expect_equal((summary["accepted"], send(path)[0]["duplicates"]), (4, 4), said)
    expect("old.csv.gz: CSV with commas, gzip: trades, times in ms, source file, ids from the rows\n" in said, said)


def test_the_printed_mapping_gives_the_ids_of_a_direct_send():
    path = write("same", "Time,Ticker,Last,Volume,Note\n" + "1704205800000,SAME,1.50,5,x\n" * 2)
    mapping = write("same.yaml", run(path, "--dry-run")[0])
    expect_equal((send(path)[0]["accepted"], send(path, "--format", mapping)[0]["duplicates"]), (2, 2), "both ways")


def test_a_ready_format_is_named_and_takes_its_symbol_from_the_members_name():
    row = b"7001,0.20150000,50.00000000,10.075,1704205800010,False,True\n"
    path = write("day.zip", zipped({"AAAUSDT-trades-2024-01-02.csv": row, "BBBUSDT-trades-2024-01-02.csv": row}))
    expect("no header, zip: the format binance-trades" in send(path, "--source", "ready")[1])
    expect(re.search(r"# +qty +50.00000000 +size\n", run(path, "--dry-run")[0]), "a dry run names the columns")
    send(write("CCCUSDT-trades-1.csv", row.replace(b",", b";").replace(b".", b",")), "--source", "ready")
    expect_equal([(e["symbol"], e["price"]) for e in stored("ready")],
                 [(s + "USDT", D("0.2015")) for s in ("AAA", "BBB", "CCC")], "the events")


def test_a_vendors_table_is_still_known_after_a_spreadsheet_has_saved_it():
    names = "Exchange,Symbol,Timestamp,Local Timestamp,ID,Side,Price,Amount"
    row = "x,A,1704205800000000,1704205800000001,7,buy,1.5,2"
    summary, said = send(write("saved", "\n".join((names, row, ",,,,,,,", "Total,,1704205800000000,,,,1.5,2"))))
    expect("tardis-trades" in said and (summary["accepted"], summary["footers"]) == (1, 1), said, summary)
    expect("tardis-trades" in send(write("saved", names + ",Remark\n" + row + ",good"))[1])
    expect("--format tardis-trades" in send(write("saved", names + ",a,b\n" + row + ",1,2"), code=4)[1])
    expect("binance-trades" in send(write("A-trades-1", "7001,0.2,50,10,1704205800010,False,True,\n"))[1])


@pytest.mark.parametrize("text, option, price, time", [
    (HEADER + '1704205800,A,"1,234",5', ("--thousands", ","), "1234", "2024-01-02T14:30"),
    (HEADER + '1704205800,A,"1,234",5', ("--decimal-comma",), "1.234", "2024-01-02T14:30"),
    ("Time;Ticker;Last;Volume\n1704205800;A;1.234;5", ("--decimal-comma",), "1234", "2024-01-02T14:30"),
    (HEADER + "01/02/2024 14:30:00Z,A,1,5", ("--date-order", "dmy"), "1", "2024-02-01T14:30"),
    (HEADER + "45293.6041666667,A,1,5", ("--date-order", "serial", "--time-zone", "UTC"), "1", "2024-01-02T14:30"),
    (HEADER + "2024-01-02 09:30:00,A,1,5", ("--time-zone", "America/New_York"), "1", "2024-01-02T14:30"),
    ("Time,Last,Volume\n1704205800,1,5", ("--symbol", "A"), "1", "2024-01-02T14:30"),
    ("Time,Ticker,Last,Bid,Ask\n1704205800,A,2,1,3", ("--type", "trade"), "2", "2024-01-02T14:30"),
    ("Time,Ticker,Side,Price,Qty\n1704205800,A,bid,2,3", ("--type", "trade", "--map", "Side=maker_side"),
     "2", "2024-01-02T14:30"),
    ("Time,Ticker,Price,Cancelled\n1704205800,A,2,Y", ("--map", "Cancelled=attributes.Cancelled"),
     "2", "2024-01-02T14:30"),
    ("A,1,5,x,1704205800", ("--columns", "symbol,price,size,note,time"), "1", "2024-01-02T14:30"),
    ('{"x":[{"y":1}],"z":[{"time":1704205800,"symbol":"A","price":1}]}', ("--list", "z"), "1", "2024-01-02T14:30"),
])
def test_an_ambiguous_file_is_refused_with_the_option_that_settles_it(text, option, price, time):
    path = write("ambiguous", text)
    said = send(path, "--skip-bad", code=4)[1]
    expect(option[0] in said and said.endswith("; nothing was sent\n") and said.count("\n") == 1, said)
    event = json.loads(re.search(r"^# line \d+: (.*)", run(path, "--dry-run", *option)[0], re.M)[1], parse_float=D)
    expect_equal((event["price"], event["timestamp"][:16]), (D(price), time), "with the option")


@pytest.mark.parametrize("first, later", [
    ("1704205800000,A,1.5,5", '1704205800000,A,"1,5",5'), ("1704205800000,A,1,5", '1704205800000,A,"1,234",5'),
    ('1704205800000,A,"1,5",5', "1704205800000,A,1.5,5"), ("1704205800000,A,1,5", "170420580,A,1,5"),
    ("1704205800,A,1,5", "170420580000,A,1,5"), ("13/01/2024 10:00:00Z,A,1,5", "01/13/2024 10:00:00Z,A,1,5"),
    ("2024-01-02T10:00:00Z,A,1,5", "2024-01-02 10:00:00,A,1,5"), ("1704205800,A,1,5", "1704205800,SUM,,5"),
])
def test_a_row_that_contradicts_the_first_ones_is_refused(first, later):
    n = 300000 // len(first)
    summary, said = send(write("contradicts", HEADER + (first + "\n") * n + later + "\n"), code=4)
    expect(summary["sent"] == 0 and "line %d" % (n + 2) in said and "nothing was sent" in said, said)


def shown(path, *options):
    return [json.loads(line) for line in re.findall(r"^# line \d+: (.*)", run(path, "--dry-run", *options)[0], re.M)]


TICK = '{"time":1704205800,"symbol":"A","price":1}'


@pytest.mark.parametrize("text, time", [
    (HEADER + "[ms],,USD,shares\n1704205800000,A,1,5\n", "14:30:00.000"),
    ("# exported\n\n// by us\n" + TICK, "14:30:00.000"), ("# exported\n[%s]" % TICK, "14:30:00.000"),
    ('# exported\r\n{"ticks":[%s]}' % TICK, "14:30:00.000"),
    ("Date,Ticker,Last\n45293,A,1\n", "00:00:00.000"), ("Date,Time,Ticker,Last\n45293,14:30,A,1\n", "14:30:00.000"),
    ("Date,Ticker,Last\n45293.6041695602,A,1\n", "14:30:00.250"), ("Date,Ticker,Last\n45293.60417,A,1", "14:30:00.000"),
    ("DateTime;Ticker;Last\n45293,5;A;1\n", "12:00:00.000"),
    ("Date,Time,Ticker,Last\n45293,0.5,A,1\n", "12:00:00.000"),
    ("Ticker,Time,Last,Volume\nTOTAL-USD,1704205800,1,\n", "14:30:00.000"),
])
def test_an_ordinary_form_gives_its_one_event_also_by_the_printed_mapping(text, time):
    path = write("ordinary", text)
    mapping = write("ordinary.yaml", re.sub("(?m)^#.*", "", run(path, "--dry-run", "--time-zone", "UTC")[0]))
    for events in shown(path, "--time-zone", "UTC"), shown(path, "--format", mapping):
        expect_equal([(e["timestamp"][:23], e["price"]) for e in events], [("2024-01-02T" + time, 1)], "the events")


def test_no_row_of_data_passes_for_a_title_or_a_header():
    said = send(write("narrow", "Time,Ticker,Last\n1704205800000,A,1\n\nTime,Ticker,Last,Volume,Side,Venue\n" +
                      "1704205800000,A,1,2,buy,X\n" * 2), code=4)[1]
    expect("line 4: another header" in said, said)
    for first in "T,1704205800,,", "T,1704205800,,C":
        path = write("headless", first + "\nT,1704205801,2,5\n")
        expect("line 1" in send(path, "--columns", "symbol,time,price,size", code=4)[1], first)


def test_a_row_of_units_that_change_the_values_is_a_bad_line():
    expect("line 2" in send(write("cents", HEADER + "ms,,cents,\n" + rows("CENT", 1)), code=4)[1])


def test_a_thousands_separator_without_quotes_does_not_make_two_cells():
    text = "time,symbol,price,size\n1704205800,SPLIT,999.5,10\n1704205801,SPLIT,1,234.5,\n"
    expect("line 3: 5 cells" in send(write("split", text), code=4)[1])


def test_an_id_that_pandas_has_written_as_a_float_is_the_same_id():
    for name, text in (("A-trades-2", "%s,0.2,50,10,1704205800010,False,True\n"),
                       ("ids", "Time,Ticker,Last,Trade ID\n1704205800,A,1,%s\n")):
        expect_equal(shown(write(name, text % "7002.0")), shown(write(name, text % "7002")), name)


def test_a_second_table_with_other_columns_ends_the_run_also_with_skip_bad():
    table = HEADER + rows("TWO", 2) + HEADER + rows("TWO", 1, 2) + "Time,Ticker,Volume,Last\n" + rows("TWO", 2, 3)
    summary, said = send(write("two", table), "--skip-bad", code=4)
    expect(summary["sent"] == 0 and "line 6: another header" in said, said)


def tarred(data):
    to, member = io.BytesIO(), tarfile.TarInfo("a.csv")
    member.size = len(data)
    with tarfile.open(fileobj=to, mode="w") as archive:
        archive.addfile(member, io.BytesIO(data))
    return to.getvalue()


def test_other_kinds_of_files_are_named_with_the_way_to_load_them():
    table = (HEADER + rows("A", 2)).encode()
    for data, words in [
            (b"PAR1\x15\x04", "is a Parquet file, "), (b"ARROW1\0\0", "Arrow.*client.send"),
            (b"20240102-14:30:00 : 8=FIX.4.4\x019=61\x0135=8\x01\n", "FIX"),
            (gzip.compress(b"\0\x0cS\0\0\0\0\x0a\x11\xea\x0e\x8cCO"), "ITCH"), (lzma.compress(table), "xzcat FILE"),
            (bz2.compress(table), "bzcat FILE"), (gzip.compress(tarred(table)), "tar xf"),
            (zipped({"[Content_Types].xml": b"<Types/>"}), "workbook.*as CSV"), (b"<!DOCTYPE html>\n", "web page"),
            (zipped({"a.gz": gzip.compress(table)}), r"a.gz: is a nested archive \(gzip within zip\)"),
            (zstd(zipped({"a": table})), "nested archive"), (bytes(range(256)), "binary data"),
            (b'{"type":"x","ts":1704205800,"in":{"p":1}}', "within objects.*--format"),
            (b"a," * 1000000 + b"\n1,2\n", "more than 256 columns"),
            (b"a," * 300 + b"\n1,2\n", "more than 256 columns")]:
        said = send(write("foreign", data), code=4)[1]
        expect(re.fullmatch("sluice send: .*foreign.*%s.*; nothing was sent\n" % words, said), said)


# --- bad input ------------------------------------------------------------------------------------

def failure(*args):
    """The one sentence of a run that the check has stopped."""
    summary, said = send(*args, "--quiet", code=4)
    expect(said.count("\n") == 1 and "; nothing was sent" in said and summary["sent"] == 0, said)
    return said


LATE_BAD = HEADER + rows("LATE", 12000) + "1704205900000,LATE,x,1\n" + rows("LATE", 5, 12000)


def count(source):
    return int(node.cli("query", "--source", source, "--count").stdout)


def test_a_bad_row_in_the_last_file_stops_the_load_of_all_files():
    args = [write("good", HEADER + rows("GOOD", 3)), write("late", zipped({"a": HEADER + rows("A", 2), "b": LATE_BAD})),
            "--source", "late"]
    expect(re.search("late/b: line 12002, .*--skip-bad", failure(*args)))
    expect_equal(count("late"), 0, "after the refusal")
    expect_equal(send(*args, "--count", "12005")[0]["accepted"], 12005, "the rows before it, by their count")
    summary = send(*args, "--skip-bad", code=4)[0]
    expect_equal((summary["bad_lines"], count("late")), (1, 12010), "with --skip-bad")


def test_a_load_is_the_same_whether_or_not_the_check_can_keep_its_events():
    stream = '{"e":"trade","E":1704205800000,"s":"KEPT","t":%d,"p":"1.5","q":"2","T":1704205800000,"m":true}\n'
    messages = "".join(stream % i + '{"result":null,"id":1}\n' * (i % 1000 == 0) for i in range(1, 5001))
    members = {"a": HEADER + rows("A", 5000) + "Total,,,15\n", "b": HEADER + rows("B", 3), "c": LATE_BAD}
    paths = [write("kept.zip", zipped(members)), write("kept.json", messages), write("kept", HEADER + rows("C", 9000))]
    results = []
    for i, before in enumerate(["", "export TMPDIR=/nowhere;", "ulimit -f 600;"]):
        done = subprocess.run(["bash", "-c", before + ' exec "$@"', "bash", os.path.join(BIN, "sluice"), "send",
                               "--address", "127.0.0.1:%d" % node.port, "--json-summary", "--skip-bad", "--source",
                               "kept", "--keep-both", *paths],
                              env=dict(os.environ, XDG_STATE_HOME=os.path.join(WORK, "kept%d" % i)),
                              capture_output=True, timeout=WAIT_S)
        summary = json.loads(done.stdout)
        results.append([summary[key] for key in ("accepted", "duplicates", "filtered", "footers", "bad_lines")])
    expect_equal(results, [[31008, 0, 5, 1, 1], [0, 31008, 5, 1, 1], [0, 31008, 5, 1, 1]], "the counts")


def test_equal_rows_get_the_same_ids_in_any_order():
    lines = ["%d,TIE,1.5,%d\n" % (1704205800000 + i // ties, 1 + i % 3) for ties in (2, 7, 200) for i in range(600)]
    for name, order, accepted in ("sorted", sorted(lines), 1800), ("mixed", chance.sample(lines, len(lines)), 0):
        summary = send(write("ties-" + name, HEADER + "".join(order)), "--source", "ties")[0]
        expect_equal((summary["accepted"], summary["duplicates"]), (accepted, 1800 - accepted), name)


def test_a_file_as_standard_input_is_checked_and_sent_from_its_offset():
    for text, code, events in (LATE_BAD, 4, 0), (HEADER + rows("A", 3), 0, 3):
        with open(write("redirected", "PAR1" + text), "rb", buffering=0) as f:
            f.read(4)
            with start("-", "--source", "redirected", stdin=f) as p:
                p.communicate(timeout=WAIT_S)
        expect_equal((p.returncode, count("redirected")), (code, events), "the exit code and the events")


def test_a_pipe_stops_at_its_bad_row_and_says_how_to_go_on():
    out, said = run("-", "--source", "piped", text=LATE_BAD.encode(), code=4)
    expect("12000 events were sent and stored" in said and "--from-line 12002," in said and "--skip-bad" in out, said)
    summary = send("-", "--source", "piped", "--from-line", "12002", text=LATE_BAD.replace(",x,", ",1,").encode())[0]
    expect_equal((summary["sent"], count("piped")), (6, 12006), "the rest")


def test_files_beside_a_pipe_are_checked_before_it_is_read():
    text = (HEADER + rows("PIPE", 2)).encode()
    send("-", write("beside", LATE_BAD), "--source", "beside", text=text, code=4)
    expect_equal(count("beside"), 0, "beside a bad file")
    send("-", write("beside", HEADER + rows("A", 3)), "--source", "beside", text=text)
    expect_equal(count("beside"), 5, "beside a good file")


@pytest.mark.parametrize("source, later, code, events", [("changing", LATE_BAD, 4, 1),
                                                         ("longer", HEADER + rows("A", 5) + "17", 0, 4)],
                         ids=["changed", "grown"])
def test_only_what_was_checked_of_a_file_is_sent(source, later, code, events):
    path = write(source, HEADER + rows("A", 3))
    with start("-", path, "--source", source) as p:
        p.stdin.write((HEADER + rows("PIPE", 1)).encode())
        p.stdin.flush()
        wait_until(lambda: count(source) == 1, "the check is over, and the pipe's row is stored")
        write(source, later)
        said = p.communicate(timeout=WAIT_S)[1].decode()
    expect_equal((p.returncode, "has changed since" in said, count(source)), (code, code != 0, events), said)


def test_the_unfinished_line_of_a_file_that_is_being_written_waits_for_the_next_load():
    with open(write("written", ""), "wb", buffering=0) as f:
        f.write((HEADER + rows("A", 3) + "1704205900000,A,10.25,1").encode())
        expect("is still being written" in send(f.name, "--source", "written")[1])
        f.write(b"500")
        expect_equal(send(f.name, "--source", "written", "--take-last-row")[0]["accepted"], 1, "with the option")
    expect_equal(send(f.name, "--source", "written")[0]["duplicates"], 4, "without a writer")
    expect_equal([event["size"] for event in stored("written")], [1, 2, 5, 1500], "sizes")


def test_two_rows_with_one_id_stop_the_load_of_all_files():
    paths = [write("id" + price, f"id,{HEADER}{price},{rows('A', 1)}7,1704205800001,A,{price},1\n") for price in "89"]
    expect("id9: line 3: has the id of an earlier row" in failure(*paths, "--source", "one-id"))
    expect_equal(count("one-id"), 0, "events")


@pytest.mark.parametrize("name, header, row, options", [
    ("own", "id," + HEADER, "7,1704205800000,A,{},5", []),
    ("vendor", "exchange,symbol,timestamp,local_timestamp,id,side,price,amount\n",
     "x,A,1704205800000000,1,7,buy,{},5", []),
    ("bar", "id,Date,Ticker,Open,High,Low,Close,Volume\n", "7,2024-01-02,A,{0},32,31,{0},5", ["--bar-length", "1d"])])
def test_a_row_that_is_repeated_with_other_zeros_is_a_duplicate(name, header, row, options):
    short, padded = (row.format(price) + "\n" for price in ("31.55", "31.550"))
    options = [*options, "--source", "zeros-" + name]
    paths = [write(f"zeros-{name}{i}", header + text) for i, text in enumerate([short + padded, padded])]
    for args, accepted, duplicates in (paths, 1, 2), (paths[1:], 0, 1), ([*paths, "--replace"], 0, 3):
        summary, said = send(*args, *options)
        assert (summary["accepted"], summary["duplicates"], "warning" in said) == (accepted, duplicates, False), said
    assert count("zeros-" + name) == 1


def test_bars_that_differ_only_in_their_zeros_do_not_hide_each_other():
    path = write("same-bars", "Date,Ticker,Open,High,Low,Close,Volume,Note\n2024-01-02,A,31.55,32,31,32,5,a\n"
                              "2024-01-02,A,31.550,32,31,32,5.0,a\n")
    assert "warnings" not in send(path, "--source", "same-bars", "--bar-length", "1d")[0]


def test_a_header_that_is_not_utf8_is_named_with_csv():
    path = write("gbk", "timestamp,symbol,价格\n2024-01-02T14:30:00Z,A,2\n".encode("gbk"))
    assert "header is not UTF-8" in run("--csv", path, "--map", "价格=price", "--type", "trade", code=4)[1]


@pytest.mark.parametrize("pack", [gzip.compress, zstd, lambda data: zipped({"a": data}),
                                  lambda data: zipped({"a": data}, zipfile.ZIP_STORED, True)])
def test_a_truncated_archive_ends_with_a_sentence_and_no_cut_row_is_stored(pack):
    data, source = pack((HEADER + rows("CUT", 9000)).encode()), "cut%d" % chance.randrange(10 ** 9)
    path = write("cut", data[:len(data) * chance.randrange(75, 90) // 100])
    expect("is truncated" in failure(path, "--source", source))
    said = send(path, "--source", source, "--skip-bad", code=4)[1]
    expect("is truncated" in said and said.endswith("; %d events were sent and stored before that\n" % count(source)))
    last = json.loads(node.cli("query", "--json", "--source", source, "--order", "newest", "--limit", "1").stdout)
    expect(",CUT,%s,%d\n" % (last["price"], last["size"]) in rows("CUT", 9000), last)


def test_a_zip_archive_is_read_to_its_end():
    data = zipped({"a": HEADER + rows("END", 2)})
    for cut in 1, 22, 30, 60:
        expect("is truncated" in failure(write("end", data[:-cut])))
    expect_equal(send(write("end", data + data + bytes(9)))[0]["sent"], 4, "of two archives in one file")


def changed_in_place(keeps_directory, new):
    """A zip archive whose last directory lists only the new members, and not the old member "a"."""
    file = io.BytesIO()
    with zipfile.ZipFile(file, "w", zipfile.ZIP_DEFLATED) as archive:
        archive.writestr("a", HEADER + rows("DELETED", 2))
        archive.writestr("kept", HEADER + rows("KEPT", 2))
    with zipfile.ZipFile(file, "a", zipfile.ZIP_DEFLATED) as archive:
        del archive.filelist[0], archive.NameToInfo["a"]
        archive.comment = b"changed"
        if keeps_directory:
            archive.start_dir = len(file.getvalue())
        for name in new:
            archive.writestr(name, HEADER + rows("NEW", 2))
    assert zipfile.ZipFile(file).namelist() == ["kept", *new] and zipfile.ZipFile(file).testzip() is None
    return file.getvalue()


@pytest.mark.parametrize("keeps_directory", [False, True])
@pytest.mark.parametrize("new", ["", "a"])
def test_the_deleted_member_of_a_zip_archive_is_not_loaded(keeps_directory, new):
    data = changed_in_place(keeps_directory, new)
    path = write("changed", data)
    for args in [path], [path, "--skip-bad"], [path, "--count", "1"], ["-"]:
        said = send(*args, "--source", "deleted", text=data if args == ["-"] else None, code=4)[1]
        assert "a deleted or replaced member; unpack it with unzip" in said and count("deleted") == 0, said


def test_a_count_ends_within_a_sound_zip_archive():
    path = write("counted", zipped({name: HEADER + rows(name, 9000) for name in "AB"}))
    assert send(path, "--source", "counted-zip", "--count", "5")[0]["sent"] == count("counted-zip") == 5


def test_a_zip_archive_from_a_pipe_is_sent_whole_or_up_to_its_break():
    data = zipped({name: HEADER + rows(name, 9000) for name in "AB"}, zipfile.ZIP_STORED)
    assert "is truncated" in send("-", "--source", "piped-zip", text=data[:-9999], code=4)[1]
    assert 9000 < count("piped-zip") < 18000
    send("-", "--source", "piped-zip", text=data)
    assert count("piped-zip") == 18000


@pytest.mark.parametrize("method", [zipfile.ZIP_BZIP2, zipfile.ZIP_LZMA])
def test_a_sound_zip_archive_is_never_called_damaged(method):
    """Whether libarchive reads these methods without their sizes depends on its version."""
    members = {"a": HEADER + rows("METHOD", 3)}
    assert send(write("method", zipped(members, method)))[0]["sent"] == 3
    with start(write("streamed", zipped(members, method, streamed=True)), "--json-summary") as p:
        out, said = p.communicate(None, WAIT_S)
    if p.returncode == 0:
        assert json.loads(out)["sent"] == 3
    else:
        assert b"cannot be unpacked as a stream" in said and b"fetch it again" not in said, said


def test_a_zip_member_may_begin_with_a_dot_and_only_metadata_is_skipped_in_silence() -> None:
    data = {name: HEADER + rows(symbol, 1) for name, symbol in
            {".SPX.csv": ".SPX", "d/.dji.CSV": ".DJI", ".N225": ".N225", ".cache/a": "A"}.items()}
    metadata = "._a.csv", "__MACOSX/a.csv", "d/.DS_Store", "Thumbs.db", "desktop.ini"
    hidden = ".gitignore", "d/.a.csv.crc"
    said = send(write("dots", zipped(dict.fromkeys(metadata + hidden, "\0\5") | data)), "--source", "dots")[1]
    assert [e["symbol"] for e in stored("dots")] == [".SPX", ".DJI", ".N225", "A"]
    assert re.findall("dots/(.*): is (.*), and left out", said) == [(name, "a hidden file") for name in hidden]


@pytest.mark.parametrize("member", [None, "d/", "README.txt", "__MACOSX/._a.csv", "a.csv"])
def test_a_zip_archive_without_data_is_left_out_like_an_empty_file(member: str | None) -> None:
    data = zipped({member: b""} if member else {})
    path, what = write("bare", data), "an archive with no data files" if member else "empty"
    good = write("beside", HEADER + rows("BESIDE", 2))
    for args in [path], ["-"], [path, "--dry-run"], [path, good], [good, path]:
        said = run(*args, text=data if args == ["-"] else None)[1]
        assert said.count(f"{'-' if args == ['-'] else path}: is {what}, and left out\n") == 1, (args, said)


@pytest.mark.parametrize("text", [
    "Time,Ticker,Last,Note\n" + "1704205800,A,1,x\n" * n + f"1704205801,A,2,{quote}\U0001f600"
    for n, quote in ((0, ""), (2, ""), (2, '"x\n'))
] + [start + '{"time": 1704205800, "symbol": "A", "price": 1}' + between + '{"time": 1704205801,\n"note": "\U0001f600'
     for start, between in (("", "\n"), ("[", ","), ('{"ticks": [', ","))])
def test_utf16_that_ends_within_a_character_is_called_cut(text: str) -> None:
    for cut in 1, 2, 3:
        assert "is cut off within a character" in send(write("half", text.encode("utf-16")[:-cut]), code=4)[1]


def test_a_wrong_checksum_is_reported():
    data = zipped({"a": HEADER + rows("SUM", 3)}, zipfile.ZIP_STORED).replace(b"11.25", b"91.25")
    expect("is damaged (zip: ZIP bad CRC" in failure(write("damaged", data)))


@pytest.mark.parametrize("method", [zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED])
@pytest.mark.parametrize("streamed", [False, True])
def test_a_zip_member_with_a_damaged_header_is_not_left_out(method, streamed):
    data = zipped({name: HEADER + rows(name, 2) for name in "ABC"}, method, streamed)
    for header in list(re.finditer(b"PK\3\4", data))[1:]:
        damaged = data[:header.start()] + b"XX" + data[header.start() + 2:]
        expect("is damaged (zip: " in failure(write("headless", damaged)))
        if streamed:  # without the flag for its later sizes, it seems to be empty
            damaged = data[:header.start() + 6] + b"\0" + data[header.start() + 7:]
            expect("is damaged (zip: " in send(write("sizeless", damaged), code=4)[1])


@pytest.mark.parametrize("method", [zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED])
def test_a_zip_member_may_end_with_long_sizes_that_its_header_does_not_announce(method):
    """Java and Go write a member of 4 GiB or more in this way."""
    data = zipped({name: HEADER + rows(name, 9000) for name in "AB"}, method, streamed=True, zip64=True)
    data, headers = re.subn(b"(?s)(PK\3\4.{14}).{8}(\1\0\x14\0[AB])\1\0",  # the zip64 field gets an unknown id
                            lambda m: m[1] + bytes(8) + m[2] + b"??", data)
    expect_equal(headers, 2, "headers")
    expect_equal(send(write("wide", data), "--source", "wide%d" % method)[0]["sent"], 18000, "events")
    for field in 4, 16:  # the CRC and the size
        damaged = bytearray(data)
        damaged[data.rindex(b"PK\7\x08") + field] ^= 1
        expect(re.search("is damaged|is truncated", failure(write("wide", bytes(damaged)))))


def test_a_dry_run_ends_at_the_damage_of_a_zip_archive():
    data = zipped({"a": HEADER + rows("DRY", 3)}, zipfile.ZIP_STORED)
    for damaged in data[:-1], data.replace(b"11.25", b"91.25"):
        said = run(write("dry", damaged), "--dry-run", code=4)[1]
        expect_equal(said.count("fetch it again"), 1, said)


def test_a_zip_member_keeps_its_name_and_an_unknown_method_is_named():
    data = zipped({"Z\u00fcrich.csv": HEADER + rows("NAME", 2)})
    expect("named/Z\u00fcrich.csv: CSV" in send(write("named", data), "--source", "named")[1])
    expect("unpack it with 7z" in send(write("deflate64", data[:8] + b"\x09" + data[9:]), code=4)[1])
    expect("is encrypted" in send(write("encrypted", data[:6] + b"\x01" + data[7:]), code=4)[1])


def test_a_bomb_and_a_line_of_100_mb_end_the_run():
    beginning, megabyte = (HEADER + rows("BIG", 3)).encode(), gzip.compress(b"7" * 1000000)
    bomb = write("bomb", gzip.compress(beginning) + megabyte * 1000)
    expect("as a zip bomb does" in send(bomb, "--skip-bad", code=4)[1])
    with open(write("long", beginning + b"7" * 300000), "ab") as f:
        f.truncate(100_000_000)
    expect("line 5: longer than 262144 bytes" in failure(f.name))


def test_a_file_that_grows_during_its_check_is_read_to_the_end_of_its_line():
    path = write("grows", HEADER + rows("GROW", 20000) + "1704205900000,GROW,10.25,1")
    node.pause()
    with start(path, "--source", "grows", "--connect-timeout", "60") as p:
        p.stderr.readline()  # it has seen the beginning, and waits for the node
        with open(path, "a", encoding="ascii") as f:
            f.write("00\n1704205900001,GR")
        node.resume()
        said = p.communicate(timeout=WAIT_S)[1].decode()
    expect_equal((p.returncode, count("grows"), stored("grows")[-1]["size"]), (0, 20001, 100), said)


def test_a_list_on_one_line_is_streamed_and_must_have_its_end():
    event = '{"type":"trade","source":"list","id":"%d","timestamp":"2024-01-02T14:30:00Z","symbol":"A","price":1}'
    events = ",".join(event % i for i in range(6000))
    expect_equal(send("--json", write("list", "[%s]" % events), "--history")[0]["accepted"], 6000, "by --json")
    expect_equal(send(write("list", '{"a":1,"ticks":[%s],"b":[]}' % events))[0]["duplicates"], 6000, "within an object")
    expect("has no end" in failure(write("list", '{"ticks":[%s' % events)))
    expect("another list" in failure(write("list", '{"ticks":[%s],"more":[%s]}' % (events, event % 1))))


def test_a_pipe_that_stays_open_is_recognised_and_sent():
    with start("-", "--source", "open") as p:
        p.stdin.write(b'{"time": 1704205800, "ticker": "A", "price": 1.5}\n')
        p.stdin.flush()
        wait_until(lambda: stored("open"), "the first line is stored")
        expect("no member for the size" in p.communicate(timeout=WAIT_S)[1].decode())


def test_rejects_have_the_bad_and_the_refused_rows_with_their_reasons():
    lines = ["id,time,ticker,last,volume", "1,1704205800,A,1.5,5", "2,1704205800,A,x\xff,5", "1,1704205800,A,2.5,5",
             "1,1704205800,A,1.5,5", "Total,,,,15"]
    path, rejects = write("mixed", "\n".join(lines).encode("latin-1")), os.path.join(WORK, "rejects")
    out = run(path, "--source", "mixed", "--rejects", rejects, code=4)[0]
    expect(re.search(r"accepted +1 .*\nduplicates +1 .*\nleft out +3, see .*\n +totals and notes +1\n +bad lines +1\n"
                     r" +ID_CONFLICT +1\n", out), out)
    with open(rejects, encoding="utf-8") as f:
        got = [json.loads(line) for line in f]
    expect_equal([(r["file"], r["line"], r["row"]) for r in got], [(path, 3, lines[2]), (path, 4, lines[3])], "rows")
    expect("UTF-8" in got[0]["reason"] and got[1]["reason"] == "ID_CONFLICT", got)
    expect("overwrite" in run(path, "--rejects", path, code=2)[1])
    other = write("unnamed", HEADER + rows("A", 1))
    expect("overwrite" in run("--rejects", other, path, code=2)[1] and os.path.getsize(other) > len(HEADER))
    run(path, "--source", "mixed", "--rejects", rejects, code=4)


def test_rejects_have_no_cell_that_a_spreadsheet_would_run():
    row, rejects = "1704205800000,=1+1,@A1; -2+A1,+3", os.path.join(WORK, "rejects.csv")
    run(write("formula", HEADER + rows("A", 2) + row), "--rejects", rejects, code=4)
    with open(rejects, encoding="utf-8") as f:
        line = f.read()
    expect(json.loads(line)["row"] == row and not re.search("[,;] *[-=+@]", line), line)


# --- a second start -------------------------------------------------------------------------------

def notes():
    def read(name):
        with open(os.path.join(NOTES, name), encoding="ascii") as f:
            return f.read().split()[-1]
    return sorted(read(name) for name in os.listdir(NOTES) if "." not in name) if os.path.isdir(NOTES) else []


def stopped_run(name, stop):
    """Sends two files without ids, so that a row that is sent twice or never shows. Ends within the second file."""
    subprocess.run(["rm", "-rf", NOTES], check=True)
    args = [write(name + "1.gz", gzip.compress((HEADER + rows("A", 50)).encode())),
            write(name + "2", HEADER + rows("B", 20000)), "--source", name, "--allow-missing-ids"]
    ours, terminal = pty.openpty()
    with start(*args, "--rate", "200", "--batch", "10", stderr=terminal) as p:
        shown = b""
        while b" left" not in shown:
            shown += os.read(ours, 4096)
        wait_until(lambda: notes() == ["part", "whole"], "both files have a note")
        stop(p)
    os.close(ours)
    os.close(terminal)
    expect(re.search(rb"\d+ sent, .*, \d+/s, \d+%, \d:\d\d:\d\d left", shown), shown)
    return args


def test_a_second_start_goes_on_after_ctrl_c_but_not_in_another_cluster():
    args = stopped_run("again", lambda p: p.send_signal(signal.SIGINT))
    before = len(stored("again"))
    with Node("other") as other:
        expect_equal(send(*args, to=other)[0]["accepted"], 20050, "in another cluster")
    summary = send(*args)[0]
    expect_equal((summary["sent_before"], summary["accepted"], notes()), (before, 20050 - before, []), "again")
    expect_equal(int(node.cli("query", "--source", "again", "--count").stdout), 20050, "events")


def test_a_second_start_sends_a_row_whose_type_has_got_its_name_since():
    table = "type,source,id,timestamp\n" + "".join("%s,named,%d,2024-01-02T14:30:00Z\n" % (kind, i)
                                                   for i, kind in enumerate((64, "halt", 64, 64)))
    node.cli("config", "set", "type.first", "64")
    paths = [write("named", table), "-"]
    expect_equal(send(*paths, "--skip-bad", text=b"PAR1", code=4)[0]["accepted"], 3, "before the second file")
    node.cli("config", "set", "type.halt", "65")
    summary = send(paths[0])[0]
    expect_equal((summary["sent_before"], summary["accepted"], summary["duplicates"]), (1, 1, 2), "the second start")


def test_a_note_counts_no_event_without_a_receipt_and_no_changed_file():
    def stop_while_no_receipts_come(p):
        node.pause()
        wait_until(sent_more, "batches are sent in vain")
        p.send_signal(signal.SIGINT)
        p.wait(WAIT_S)
        node.kill()
        node.start()

    def sent_more():
        queued = subprocess.run(["ss", "-tnH", "sport = :%d" % node.port], capture_output=True, text=True, check=True)
        return any(int(line.split()[1]) > 5000 for line in queued.stdout.splitlines())

    args = stopped_run("lost", stop_while_no_receipts_come)
    write("lost1.gz", gzip.compress((HEADER + rows("A", 50, 1)).encode()))
    summary = send(*args)[0]
    events = stored("lost")
    expect(summary["sent_before"] > 0, summary)
    expect_equal([len({e["timestamp"] for e in events if e["symbol"] == s}) for s in "AB"], [51, 20000], "all times")


# --- files that could be misread ------------------------------------------------------------------

def events(name, text, *options, code=0):
    out, said = run("--dry-run", write(name, text), *options, code=code)
    return [json.loads(line.split(": ", 1)[1]) for line in out.splitlines() if line.startswith("# line")], said


OHLC = "Date,Open,High,Low,Close,Adj Close,Volume\n"
MT5 = "<DATE>\t<TIME>\t<OPEN>\t<HIGH>\t<LOW>\t<CLOSE>\t<TICKVOL>\t<VOL>\t<SPREAD>\n"
HOURS = OHLC + "".join("2024-01-02 %02d:00:00Z,1,3,1,2,2,5\n" % hour for hour in range(8))
BERLIN, AT = "--time-zone Europe/Berlin", "2024-01-02T14:30:00.000000000Z"


@pytest.mark.parametrize("name, text, options, field, value", [
    ("A_Ticks_1.csv", "Gmt time,Ask,Bid,AskVolume,BidVolume\n02.01.2024 14:30:00.000,2,1,1,1\n", BERLIN,
     "timestamp", AT),
    ("truefx", "AAA/USD,20240102 14:30:00.000,1.1,1.2\n", BERLIN, "timestamp", AT),
    ("utc", "Time (UTC),symbol,price\n2024-01-02 14:30:00,A,1\n", BERLIN, "timestamp", AT),
    ("packed", HEADER + "20240102153000,A,1,1\n", BERLIN, "timestamp", AT),
    ("named", HEADER + "2024-01-02 15:30:00 CET,A,1,1\n", BERLIN, "timestamp", AT),
    ("minutes", HEADER + "202401021530,A,1,1\n", BERLIN, "timestamp", AT),
    ("AAA.csv", HOURS, "--symbol A", "lengthNs", 3600 * 10**9),
    ("yfinance", "Date,Open,High,Low,Close,Volume\n,A,A,A,A,A\n2024-01-02,1,3,1,2,5\n", "--symbol A", "volume", 5),
    ("types", "Time,Ticker,Type,Price,Volume,Bid,Ask\n1704205800,A,Trade,10,5,,\n", "", "size", 5),
    ("qty", TICK[:-1] + ',"size":2}\n' + TICK[:-1] + ',"qty":3}\n', "", "size", 3),
    ("US_500_M15_202401020000_202401030000.csv", MT5 + "2024.01.02\t00:15:00\t1\t3\t1\t2\t5\t0\t3\n", BERLIN,
     "symbol", "US_500"),
    ("A_Candlestick_1_D_ASK_1.csv", "Gmt time,Open,High,Low,Close,Volume\n02.01.2024 00:00:00.000,1,3,1,2,5\n", "",
     "symbol", "A.ASK")])
def test_a_value_that_could_be_misread_is_read_right(name, text, options, field, value):
    expect_equal(events(name, text, *options.split())[0][-1][field], value, name)


def test_a_name_or_a_length_is_asked_for_and_not_guessed():
    expect("--bar-length" in events("AAA.csv", HOURS, "--format", "yahoo", code=4)[1])
    expect("--symbol" in events("Copy of A-trades-2024.csv", "5,1,2,2,1741046400000,True,True\n", code=4)[1])


def test_the_name_of_a_zone_has_to_agree_with_the_option():
    events("summer", HEADER + "2024-07-02 15:30:00 CET,A,1,1\n", *BERLIN.split(), code=4)


def test_a_snapshot_that_waits_for_a_time_is_sent_before_a_broken_end():
    snapshot = '{"type":"snapshot","product_id":"CUT","bids":[["10","1"]],"asks":[["11","1"]]}\n'
    expect_equal(send(write("cut", snapshot + snapshot[:40]), "--skip-bad", code=4)[0]["accepted"], 1, "events")


def test_the_printed_mapping_scales_only_the_prices_that_the_options_scale():
    table = HEADER + "1704205800,A,1815200,1\n1704205800,A,181.5,1\n"
    options = "--price-unit", "1e-4", "--numbers", "value"
    mapping = write("unit.yaml", run("--dry-run", write("unit", table), *options)[0])
    expect_equal([e["price"] for e in events("unit", table, "--format", mapping)[0]], [181.52, 181.5], "prices")


def test_a_file_with_only_a_header_is_left_out():
    expect_equal(send(write("holiday", HEADER), write("workday", HEADER + rows("DAY", 2)))[0]["accepted"], 2, "events")


def book(symbol):
    answer = node.json("book", symbol)
    return [level["price"] for level in answer["bids"]], "doubtful" in answer["attributes"]


def test_a_recording_has_its_snapshot_before_its_changes_and_each_trade_once():
    trade = {"type": "match", "trade_id": 7, "time": AT, "price": "9", "size": "1", "side": "buy"}
    messages = [{"type": "snapshot", "bids": [["10", "1"], ["9", "1"]], "asks": [["11", "1"]]}, trade,
                {"type": "l2update", "changes": [["buy", "10", "0"]], "time": "2024-01-02T14:29:59Z"}, trade]
    path = write("recording", "".join(json.dumps({"product_id": "REC", **m}) + "\n" for m in messages))
    expect_equal([send(path)[0]["accepted"] for _ in range(2)], [3, 0], "events")
    expect_equal(book("REC"), ([9], False), "the book")


def test_changes_of_one_time_keep_their_numbers():
    change = '{"feed":"book","product_id":"A","side":"buy","seq":%d,"price":1,"qty":3,"timestamp":1704189603000}\n'
    expect_equal([e["sequence"] for e in events("numbers", change % 7 + change % 8)[0]], [7, 8], "numbers")


def test_rows_of_a_book_count_in_their_order_and_a_snapshot_only_as_a_whole():
    def table(symbol, *levels):
        return write(symbol, "exchange,symbol,timestamp,local_timestamp,is_snapshot,side,price,amount\n" + "".join(
            "x,%s,170415360000000%s,170415360000000%s\n" % (symbol, level[0], level[2:]) for level in levels))

    send(table("BACK", "0,0,true,bid,10,1", "7,7,false,bid,8,1", "6,8,false,bid,8,0"))
    expect_equal(book("BACK"), ([10], False), "the book")
    for bad in "0,0,true,bid,9,zz", "0,0,true,bid,9", '0,0,true,bid,"9"x,1':
        path = table("LOST", "0,0,true,bid,10,1", bad, "0,0,true,bid,8,1", "5,5,false,bid,7,1", "6,6,true,bid,6,1")
        summary = send(path, "--skip-bad", code=4)[0]
        expect_equal(summary["accepted"] + summary["duplicates"], 1, "only the second snapshot")
