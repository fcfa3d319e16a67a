"""test_advice.py - whoever does what a message of `sluice send` says gets the file stored, with one more start."""
import decimal
import glob
import itertools
import json
import lzma
import os
import re
import shlex
import subprocess

import pytest

from multicast_rig import blocks, itch, mold, opening, pcap, stock
from sluice_cluster import Cluster
from sluice_node import BIN, WAIT_S, WORK, Node, at_end

ROOT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../..")
AT, MS = "2024-01-02T14:30:00Z", "1704205800000"
HEAD, OWN = "Time,Ticker,Last,Volume\n", "type,id,timestamp,symbol,price,size\n"
OHLC, BAR = "Open,High,Low,Close", "1,3,1,2"
MT5 = "<DATE>\t<TIME>\t<OPEN>\t<HIGH>\t<LOW>\t<CLOSE>\t<TICKVOL>\t<VOL>\t<SPREAD>\n"
TARDIS = "exchange,symbol,timestamp,local_timestamp,id,side,price,amount"
TICK = '{"time":%s,"symbol":"A","price":2}' % MS
EVENT = '{"type":"trade","timestamp":"%s","symbol":"A","price":2,"size":5%%s}' % AT
MAPPING = "input: csv\nids: content\nfields: {type: {value: trade}, symbol: s, price: p, timestamp: %s}"
ITCH = itch([*opening(), ("P", 1, 0, b"B", 5, stock(1), 20000, 1)])
UTC, DAY = "--time-zone UTC", "--date 2024-01-02"

# A file, the words of the first start (FILE is the file), the words that its message advises, and what the last event
# then has unless it is a trade of A for 2 at AT. A word ~X takes X away again.
CASES = [
    # Plain tables.
    (HEAD + "24/01/02 14:30,A,2,5", "FILE", f"--date-order ymd {UTC}"),
    (f"Date,Ticker,{OHLC}" + "".join(f"\n2024-01-{day:02},A,{BAR}" for day in (3, 8, 15, 22)), "FILE",
     "--bar-length 1w", {"lengthNs": 7 * 86400 * 10**9}),
    (f"Time,Ticker,Last,Px\n{MS},A,1,2", "FILE", "--map Px=price"),
    (f"Time,Ticker,Last,Last\n{MS},A,1,2", "FILE", "--columns time,symbol,,price"),
    (f"Time,Ticker,Last,Cancelled\n{MS},A,2,N\n{MS},A,3,Y", "FILE", "--only Cancelled=N"),
    (f"Time,Ticker,Last,Bid,Ask\n{MS},A,2,1,3", "FILE", "--type trade"),
    (f"Time,Ticker,Last,Bid,Ask\n{MS},A,,1,3\n{MS},A,2,,", "FILE", "--type trade --skip-bad", None, 4),
    (f"Time,Ticker,Last,Bid,Ask\n{MS},A,2,,\n{MS},A,,1,3", "FILE", "--type quote --skip-bad", {"askPrice": 3}, 4),
    (f"Time,Ticker,Last\n1,{MS},A,2", "FILE", "--columns ,Time,Ticker,Last"),
    (f"Time,Ticker,price,price\n{MS},A,1,2", "FILE --map price=price", "~--map --columns time,symbol,,price"),
    (f"Time,Ticker,Side,Price\n{MS},A,bid,2", "FILE", "--type trade --map Side=maker_side"),
    (f"Wann,Kurs\n{MS},2", "FILE", "--map Wann=timestamp --map Kurs=price --symbol A"),
    (f"Tag,Ticker,{OHLC}\n2024-01-02,A,{BAR}", "FILE", "--map Tag=timestamp --bar-length 1d",
     {"timestamp": "2024-01-02T00:00", "close": 2}),
    (f'Time,{OHLC},Volume\n01/02/2024 14:30,{BAR},"1,234"', "FILE",
     f"--symbol A --date-order mdy {UTC} --thousands , --bar-length 1m --bar-time start", {"volume": 1234}),
    (HEAD + f'{MS},A,"2,000",5', "FILE", "--decimal-comma"),
    (HEAD + f'{MS},A,"2,5",5\n{MS},A,2.5,5\n{MS},A,2,5', "FILE --skip-bad", "--decimal-comma", {"price": 2}, 4),
    (HEAD + "14:30:00,A,2,5", "FILE", f"{DAY} {UTC}"),
    (HEAD + "2024-01-02 08-PM,A,2,5", "FILE", UTC, {"timestamp": "2024-01-02T20:00:00"}),
    (f"Date,Symbol,{OHLC}\n2024-01-02 12-AM,A,{BAR}", "FILE", f"{UTC} --bar-length 1h --bar-time start",
     {"timestamp": "2024-01-02T00:00:00"}),
    (HEAD + "2024-01-02 09:30:00 EST,A,2,5", "FILE", "--time-zone -05:00"),
    (HEAD + "52200,A,2,5", "FILE", f"{DAY} --time-unit s {UTC}"),
    (HEAD + "45293.6041666667,A,2,5", "FILE", f"--date-order serial {UTC}"),
    (HEAD + f"{MS},A,1,5\n{MS[:-3]},A,2,5", "FILE --time-unit ms", "~--time-unit"),
    (f"A,2,{MS}", "FILE", "--columns symbol,price,time"),
    (HEAD + f"{MS},A,2.0000000000000000000001,5", "FILE", "--round 8"),
    (HEAD + f"{MS},A,0.001,5", "FILE --round 2", "~--round", {"price": decimal.Decimal("0.001")}),
    (HEAD + f"{MS},A,200,5\n{MS},A,2.0,5", "FILE --price-unit 0.01", "--numbers value"),
    (HEAD + f"{MS},A,2,5", "FILE --map Size=size --map Last=prize", "~--map"),
    (HEAD + f"{MS},A,x,5\n{MS},A,2,5", "FILE", "--skip-bad", {"price": 2}, 4),
    (HEAD + f"{MS},A,2,5", "FILE --add-to-symbol Series", "~--add-to-symbol"),
    (HEAD + f"{MS},,2,5", "FILE", "--symbol A"),
    (f"Date,Ticker,Open,High,Low,Settle\n2024-01-02,A,{BAR}", "FILE", "--map Settle=close", {"close": 2}),
    ("Date,Ticker,Last\n157852800,A,2", "FILE", "--time-unit s", {"timestamp": "1975-01-02T00:00"}),
    ("Date," + HEAD + "240102,14:30:00,A,2,5", "FILE", f"{DAY} {UTC}"),
    ("Date," + HEAD + "2024-01-02,52200,A,2,5", f"FILE {UTC}", "--time-unit s"),
    (f"Date,Time,Ticker,{OHLC}\n2024-01-02,900,A,{BAR}", f"FILE {UTC}",
     "--time-unit s --bar-length 1m --bar-time start", {"timestamp": "2024-01-02T00:15"}),
    (f"Time,Ticker,{OHLC}\n{MS},A,0,3,1,2", "FILE", "--type trade --map Close=price"),
    ("Date,Ticker,Last\n2018-11-04,A,2", "FILE --time-zone America/Sao_Paulo", UTC, {"timestamp": "2018-11-04T00:00"}),
    # Doubts and warnings.
    (f"Time,Ticker,{OHLC},Volume\n{MS},A,0,3,1,2,5", "FILE --bar-length 1s", "--type trade --map Close=price"),
    (HEAD + f"{MS},B,1,5\n{MS},,2,5", "FILE", "--symbol A --map Ticker=symbol"),
    (f"Date,Ticker,Series,{OHLC},Volume\n2024-01-02,A,EQ,{BAR},5\n2024-01-02,A,N1,{BAR},6", "FILE",
     "--add-to-symbol Series", {"symbol": "A_N1"}),
    (f"time,symbol,price,size\n{MS},OLD,2,5", "FILE --symbol A", "--map symbol=-"),
    (f"time,type,symbol,price,size\n{MS},trade,A,2,5", "FILE --type quote", "--map type=- ~--type"),
    (f"time,source,symbol,price,size\n{MS},other,A,2,5", "FILE", "--map source=-"),
    ("day,time,symbol,price,size\n2023-05-05,14:30:00,A,2,5", f"FILE {DAY} {UTC}", "--map day=-"),
    (f"Time,Ticker,Last,Stueck\n{MS},A,2,5", "FILE", "--map Stueck=size", {"size": 5}),
    (f"Time,Ticker,Bid,Ask,B,A\n{MS},A,1,2,3,4", "FILE", "--map B=bid_size --map A=ask_size", {"askSize": 4}),
    (f"Date,Ticker,{OHLC},Umsatz\n2024-01-02,A,{BAR},5", "FILE", "--map Umsatz=volume", {"volume": 5}),
    ('{"date":"2024-01-02","symbol":"A","open":1,"high":3,"low":1,"close":2,"n":5}', "FILE --bar-length 1d",
     "--map n=volume", {"volume": 5}),
    (f"Date,Ticker,{OHLC},tick_volume,real_volume\n2024-01-02,A,{BAR},5000,0", "FILE", "--map tick_volume=volume",
     {"volume": 5000}),
    ("Date," + HEAD + "2024-01-02 00:00:00,14:30:00,A,2,5", f"FILE {UTC}", DAY),
    ("On," + HEAD + "2024-01-02,14:30:00,A,2,5", f"FILE {UTC} --date 2024-01-01", "--map On=day ~--date"),
    ("Class," + HEAD + f"X,{MS},A,2,5\nY,{MS},A,2,5", "FILE", "--add-to-symbol Class", {"symbol": "A_Y"}),
    ((HEAD + f"{MS},A,1.234,5").replace(",", "\t"), "FILE", "--thousands .", {"price": 1234}),
    (HEAD + f"{MS},A,110'165,5", "FILE", "--thousands '", {"price": 110165}),
    (HEAD + "\n".join(f"{MS},A,{110 + i}.{i:02},5" for i in range(8, -1, -1)), "FILE", "--thousands ,", {"price": 110}),
    ("X,Ticker,Last,Volume\n052200,A,2,5", f"FILE {DAY} {UTC} --map X=timestamp", "--time-unit s"),
    ("Note," + HEAD + f"{'x' * 999},24-Jan-01 14:30,A,2,5\n" * 300 + "x,24-Jan-02 14:30,A,2,5", f"FILE {UTC}",
     "--date-order ymd"),
    ("TZ," + HEAD + "GMT,2024-01-02 14:30,A,2,5", f"FILE {UTC}", "--map TZ=attributes.TZ"),
    (HEAD + "23:58:00,A,2,5\n23:59:00,A,2,5\n00:01:00,A,2,5", f"FILE {DAY} {UTC}", "--map Time=timestamp",
     {"timestamp": "2024-01-02T00:01"}),
    ("Type," + HEAD + f"BID,{MS},A,2,5", "FILE", "--map Type=attributes.Type"),
    ('{"date":"2024-01-02","time":52200,"symbol":"A","price":2}', f"FILE {UTC}", "--time-unit s"),
    (f"Date,Time,{OHLC},Adj Close,Volume\n2024-01-02,14:30,{BAR},2,5",
     f"FILE --symbol A {UTC} --bar-length 1m --bar-time start --format yahoo",
     "~--format --map Time=timestamp", {"timestamp": AT[:-1]}),
    (f"Time,Ticker,Last,Count\n{MS},A,2,5", "FILE", "--map Count=size", {"size": 5}),
    (f"Time,Ticker,Bid,Ask,Count\n{MS},A,1,2,3", "FILE", "--map Count=ask_size", {"askSize": 3}),
    (f"Date,Ticker,{OHLC},Count\n2024-01-02,A,{BAR},5", "FILE", "--map Count=volume", {"volume": 5}),
    (HEAD + f"{MS},A,2,5", "FILE --time-zone Asia/Tokyo", "~--time-zone"),
    (HEAD + "\n".join(f"2024-01-0{day}T14:3{minute}:00Z,A,2,5" for day in (2, 3) for minute in (3, 2, 1, 0)), "FILE",
     "--row-order newest", {"timestamp": "2024-01-02T14:33"}),
    (HEAD + "\n".join(f"{int(MS) + i // 2},A,{i + 2},5" for page in (9, 19) for i in range(page, page - 10, -1)),
     "FILE", "--row-order newest", {"price": 11}),
    (f"Date,Ticker,{OHLC}" + "".join(f"\n2024-01-{day:02},A,{BAR}" for day in (7, 14, 21)), "FILE", "--bar-time start",
     {"timestamp": "2024-01-21T00:00"}),
    (f"Time,Ticker,{OHLC}" + "".join(f"\n{int(MS) + 60000 * i},A,1,9,1,{2 + i}" for i in range(7)), "FILE",
     "--type trade --map Close=price", {"price": 8}),
    (HEAD + "2024-07-02 10:30,A,2,5", "FILE --time-zone EST", "--time-zone America/New_York",
     {"timestamp": "2024-07-02T14:30"}),
    ("Expiry,Strike," + HEAD + f"H4,50,{MS},A,2,5", "FILE", "--add-to-symbol Expiry,Strike", {"symbol": "A_H4_50"}),
    (f"Date,Ticker,Lot,{OHLC},Volume\n2024-01-02,A,1,{BAR},5\n2024-01-02,A,2,2,3,1,2,6", "FILE", "--add-to-symbol Lot",
     {"symbol": "A_2"}),
    (f"time,symbol,price,price_scale,size\n{MS},A,200,2,5", "FILE", "--numbers scaled"),
    (HEAD + f"{MS},A,2,5", "FILE --only State=Done", "~--only"),
    (f"{TARDIS}\nx,A,{MS}000,1,7,buy,2,5", "FILE --only State=Done", "~--only"),
    (f"Date,{OHLC},Adj Close,Volume\n2024-01-05,{BAR},2,5\n2024-01-12,{BAR},2,5", "FILE --symbol A", "--bar-time end",
     {"timestamp": "2024-01-08T00:00"}),
    ("010000,4,7,3,2,1", f"FILE --format lobster --symbol A {DAY} {UTC}", "~--format --columns time,,,size,price,",
     {"price": 2}),
    # Formats.
    (MT5 + "2024.01.02\t14:30:00\t1\t3\t1\t2\t5\t0\t3", "FILE", f"--symbol A {UTC} --bar-length 1m",
     {"timestamp": AT[:-1], "symbol": "A", "lengthNs": 60 * 10**9}),
    ("52200.0,4,7,3,20000,1", "FILE --format lobster", f"--symbol A {DAY}", {"timestamp": "2024-01-02T19:30"}),
    ("52200.0,4,7,3,20000,1", "--csv FILE --format lobster", f"--symbol A {DAY}", {"timestamp": "2024-01-02T19:30"}),
    ("[[1704205800,1,3,1,2,5]]", "FILE --format coinbase", "--symbol A --bar-length 1m", {"symbol": "A", "close": 2}),
    ('{"symbol":"A","bars":[{"t":"%s","o":1,"h":3,"l":1,"c":2,"v":5,"vw":2}]}' % AT, "FILE --format alpaca",
     "--bar-length 5m", {"lengthNs": 300 * 10**9}),
    ('{"e":"depthUpdate","E":%s,"s":"A","u":6,"b":[],"a":[["3","1"]]}\n{"lastUpdateId":7,"bids":[["1","2"]],"asks":[]}'
     % MS, "FILE", "--symbol A", {"symbol": "A", "isSnapshot": True}),
    (f"{TARDIS},a,b\nx,A,{MS}000,1,7,buy,2,5,1,1", "FILE", "--format tardis-trades"),
    (f"{TARDIS},a,b\nx,A,{MS}000,1,7,buy,2,5,1,1", "FILE", "--type trade"),
    (f"{MS[:-3]},2,5", "FILE --symbol A", "--format kraken"),
    ("34200000,20000,5,Q,0,0", f"FILE --symbol A {DAY} --format quantconnect", "--format quantconnect-trades"),
    (f"{MS[:-3]},2,5", "--json FILE --symbol A --format kraken-trades", "~--json --csv FILE"),
    (f"Date,{OHLC},Adj Close,Volume\n01/02/2024,{BAR},2,5", "FILE --symbol A", "--date-order mdy",
     {"timestamp": "2024-01-02T00:00"}),
    (f'Date,{OHLC},Adj Close,Volume\n2024-01-02,{BAR},2,"1,234"', "FILE --symbol A", "--thousands ,", {"volume": 1234}),
    ("t,s,p\n14:30:00,A,2", "FILE --format MAPPING={from:t,date:$file.date,zone:UTC}", DAY),
    ("t,s,p\n14:30:00,A,2", "FILE --format MAPPING={from:t,date:[d,$file.date],zone:UTC}", DAY),
    # Captures.
    (blocks(ITCH), "FILE", DAY, {"timestamp": AT[:-1], "price": 2}),
    (pcap([mold(1, ITCH)], 0), "FILE", DAY, {"timestamp": AT[:-1], "price": 2}),
    (pcap([mold(1, ITCH)]), "FILE --symbol A", "~--symbol", {"price": 2}),
    (pcap([mold(1, ITCH)]), "FILE --group 239.1.1.2:5000", "~--group", {"price": 2}),
    (blocks(ITCH), f"FILE {DAY} --group 239.1.1.1:5000", "~--group", {"price": 2}),
    (HEAD + f"{MS},A,2,-5", "FILE", "--signed-sizes", {"size": 5, "aggressor": "sell"}),
    (HEAD + f"{MS},A,2,5", "FILE --market futures", "~--market"),
    # JSON.
    (TICK.replace(":2}", ":2.0000000000000000000001}"), "FILE", "--round 8"),
    (f'[[{MS},"A",2]]', "FILE", "--columns time,symbol,price"),
    (f'[[{MS},"A",2]]', "FILE --columns time,price", "--columns time,symbol,price"),
    ('{"x":[{"y":1}],"z":[%s]}' % TICK, "FILE", "--list z"),
    ('{"z":[%s],"y":[{"a":1}]}' % ",".join([TICK] * 7000), "FILE", "--list z"),
    ('{"type":"trade","symbol":"A","price":2}', "--json FILE ~--source", "--source NAME --now --allow-missing-ids",
     {"price": 2}),
    ('{"type":"TRADE","id":"a-1","timestampNs":"%s000000","symbol":"A","trade":{"price":2}}' % MS, "--json FILE",
     "--text-ids"),
    ('{"type":"TRADE","id":"0a1b2c3d-0000-4000-8000-000000000001","timestampNs":"%s000000","symbol":"A",'
     '"trade":{"price":2}}' % MS, "--json FILE", "--base64-ids"),
    (EVENT % ',"id":"1"', "--json FILE ~--history", "--history"),
    ('{"type":"TRADE","id":"AQ==","timestampNs":"%s000000","symbol":"A","trade":{"price":2.0,"priceScale":2}}' % MS,
     "--json FILE", "--numbers value"),
    # Tables with --csv.
    (f"time,ticker,price,Trade Volume\n{AT},A,2,x", "--csv FILE ~--source",
     "--map time=timestamp --map ticker=symbol --other-columns skip --type trade --source NAME --row-ids"),
    ("day,timestamp,symbol,price\n2024-01-02,14:30:00,A,2", "--csv FILE", f"{UTC} --type trade --row-ids"),
    (f"type,timestamp,symbol,price\ntrade,{AT},A,2", "--csv FILE", "--row-ids"),
    (f"trade,1,{AT},A,2", "--csv FILE", "--columns type,id,timestamp,symbol,price"),
    (EVENT % ',"id":"1"', "--csv FILE", "~--csv --json FILE"),
    ("price;a,symbol\n2;x,y", "--csv FILE --type trade --symbol A --row-ids --now --other-columns skip",
     "--separator ;", {"price": 2}),
    (OWN[:-1] + f",Price\ntrade,1,{AT},A,2,5,3", "--csv FILE", "--map Price=-"),
    (OWN[:-1] + f",{'n' * 40}\ntrade,1,{AT},A,2,5,3", "--csv FILE --other-columns keep",
     f"--map {'n' * 40}=attributes.n"),
    (OWN[:-1] + f",\ntrade,1,{AT},A,2,5,3", "--csv FILE", "--other-columns skip"),
    (OWN[:-1] + f",m\ntrade,1,{AT},A,2,5,true", "--csv FILE --map m=aggressor", "~--map --map m=buyer_is_maker",
     {"aggressor": "sell"}),
    (OWN + f"trade,1,{AT},A,2,-5", "--csv FILE", "--signed-sizes", {"size": 5, "aggressor": "sell"}),
    (OWN + f"trade,1,{AT},A,2,5", "--csv FILE --map Last=price", "~--map"),
    (OWN + f'trade,1,{AT},A,"2,0",5', "--csv FILE", "--decimal-comma"),
    (OWN + f'trade,1,{AT},A,"2,0",5\ntrade,2,{AT},A,1.000,5\ntrade,3,{AT},A,"2,0",5', "--csv FILE --skip-bad",
     "--decimal-comma", {"price": 2}, 4),
    (OWN + f"trade,1,{AT},A,2.0,5", "--csv FILE --decimal-comma", "~--decimal-comma"),
    (OWN + f"trade,1,{MS},A,2,5", "--csv FILE", "--time-unit ms"),
    (OWN + f"trade,1,{MS},A,2,5", f"--csv FILE {DAY} {UTC}", "--time-unit ms"),
    (OWN + "trade,1,52200000,A,2,5", f"--csv FILE {DAY} {UTC}", "--time-unit ms"),
    (OWN + "trade,1,143000,A,2,5", "--csv FILE", f"{DAY} {UTC}"),
    (OWN + "trade,1,083000000,A,2,5", f"--csv FILE {DAY} --time-zone -06:00 --time-unit ms", "~--time-unit"),
    (OWN + "trade,1,14:30:00,A,2,5", "--csv FILE", f"{DAY} {UTC}"),
    (OWN + "trade,1,14:30:00,A,2,5", f"--csv FILE {DAY}", UTC),
    (OWN + "trade,1,2024-01-02 14:30:00,A,2,5", "--csv FILE", UTC),
    (OWN + "trade,1,01/02/2024 14:30:00,A,2,5", "--csv FILE", f"--date-order mdy {UTC}"),
]
# The message about each of these has a command.
TABLE = (HEAD + f"{MS},A,2,5\n").encode()
COMMANDS = [
    ("Our report\n" + OWN + f"trade,1,{AT},A,2,5", "--csv FILE", r"(tail .*? --csv -)"),
    (lzma.compress(TABLE), "FILE", r"(xzcat .*? -)"),
    (subprocess.run(["zstd", "--long=31"], input=TABLE, capture_output=True, check=True).stdout, "FILE",
     r"(zstd .* send -)"),
]
# Messages that name an option and advise nothing, or whose advice the test in brackets follows.
NO_ADVICE = [
    "too many columns need", "--symbol is a text of", "--date is a day such", "--time-zone: ",
    "fits two formats",  # no file does
    "dbn --csv",  # a program of Databento
    "--format NAME reads it by a mapping",  # [test_files.py: ..._by_the_printed_mapping]
    "to send the rest, add", "--restart sends",  # [test_send.sh, test_files.py: a second start]
    "to go on, send the same input", "--skip-bad goes on",  # [test_files.py: a pipe stops at its bad row]
    "add --keep-both", "--keep-both skips", "own with --keep-both", "--fill",  # [test_fill.py, test_guard.py]
    "sent with --restart, mends",  # [test_trade_twins.py]
    "--replace", "--generation", " --from-line 1", " --count 0", "--profile ", "--if-needed",
    "query --order log",  # [test_replace.py]
    " --from %s --to %s ", "--socket", "--config", "in place of --symbol",  # [test_nightly.py]
    "--columns has no names for them", "or the records have too many keys",  # [test_json_keys.py]
    "a row that --only leaves out", "delete this case and give --bar-time",  # [test_readings.py]
    "by --only or the format", "which is only for events that have none", "overrides --source",
    "ends with an unknown zone",  # [test_doubts.py]
    "under two names for one field",  # [test_doubts.py]
    "seems to have another", "does for cents",  # [test_units.py]
    "is not in the first records",  # [test_json_keys.py]
    "--take-last-row s",  # [test_readings.py, test_files.py: an unfinished line]
    "needs an admin's access",  # [test_loads.py]
    "--date names only one",
    "%s--group ", "has several feeds", "If that is another market",  # [test_exchange_multicast.py: two markets]
    "may be the event's or its message's",  # [test_schema_ingest.py]
    "--market spot keeps",  # [test_downloads.py]
    "--custom-type: ", "--dry-run takes", "--format is for", "with --format, the mapping",
]
sources = ("s%d" % n for n in itertools.count())


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node
    with Node("advice") as node:
        yield


def write(name, text):
    path = os.path.join(WORK, name)
    with open(path, "wb") as f:
        f.write(text if isinstance(text, bytes) else text.encode() + b"\n")
    return path


def options_of(words):
    """Groups the words as options with their values, and carries out each ~."""
    groups = []
    for word in words:
        if word.startswith("~"):
            groups = [g for g in groups if g[0] != word[1:]]
        elif word.startswith("--") or not groups or (word == "FILE" and groups[-1][0] not in ("--csv", "--json")):
            groups.append([word])
        else:
            groups[-1].append(word)
    return [word for group in groups for word in group]


def start(text, words, command=None):
    """Returns the exit code, all that was printed, and the source of the events."""
    source = next(sources)
    path = write("file-" + source, text)  # under one name, a second reading would be refused
    given = ["--address", "127.0.0.1:%d" % node.port, "--history", "--keep-both", "--source", source]
    words = [{"FILE": path, "NAME": source}.get(w, w) for w in options_of(given + words.split())]
    words = [write("m.yaml", MAPPING % re.sub("([:,])", r"\1 ", w[8:])) if w[:8] == "MAPPING=" else w for w in words]
    line = command.replace("FILE", path) + " " + shlex.join(given) if command else "sluice send " + shlex.join(words)
    done = subprocess.run(line, shell=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=WAIT_S,
                          env=dict(os.environ, XDG_STATE_HOME=WORK,
                                   PATH=os.path.abspath(BIN) + ":" + os.environ["PATH"]))
    return done.returncode, done.stdout, source


def last_event(source):
    events = node.cli("query", "--json", "--order", "log", "--source", source).stdout.splitlines()
    return json.loads(events[-1], parse_float=decimal.Decimal) if events else {}


def has(event, wanted):
    return all(event.get(k, "").startswith(v) if k == "timestamp" else event.get(k) == v
               for k, v in (wanted or {"timestamp": AT[:-1], "symbol": "A", "price": 2}).items())


def advice_in_the_source():
    """The pieces of messages that name an option. The files that are left out only check the command line."""
    paths = glob.glob(ROOT + "/userspace/common/import/**/*.[ch]", recursive=True)
    for path in paths + glob.glob(ROOT + "/userspace/programs/cli/send/*.c"):
        if os.path.basename(path) in ("send.c", "send_table.c", "send_to.c", "send_rejects.c",
                                      "send_udp.c"):
            continue
        with open(path, encoding="utf-8") as f:
            code = re.sub(r"/\*.*?\*/|'\\?.'|\\\n", "", f.read().replace("PRIu64", '"u"'), flags=re.S)
        for literal in re.findall(r'(?:"(?:[^"\\\n]|\\.)*"\s*)+', code):
            text = "".join(re.findall(r'"((?:[^"\\\n]|\\.)*)"', literal)).replace('\\"', '"')
            if not any(words in text for words in NO_ADVICE):
                yield from (piece for piece in re.split(r"%[-+.*\d]*(?:ll|z|j)?[a-z]|\\n", text)
                            if re.search("--[a-z]", piece))


def advice_for_a_pipe():
    """Returns the message for a pipe that is newest first, after following it."""
    text, command = HEAD + "\n".join(f"{int(MS) - i // 2},A,{i + 2},5" for i in range(4)), "cat FILE | sluice send -"
    code, _, source = start(text, "", command + " --row-order newest")
    assert code == 0 and has(last_event(source), None)
    return start(text, "", command)[1]


def advice_without_a_leader():
    """Returns the message for events without ids, after following it."""
    cluster = Cluster("leaderless", tls=False)
    cluster.start()
    cluster.init()
    cluster.healthy()
    cluster[2].kill()
    cluster[3].kill()
    words = ["send", "--generate", "3", "--no-ids", "--address", "127.0.0.1:%d" % cluster[1].port]
    message = cluster[1].cli(*words, code=1).stderr.decode()
    patient = subprocess.Popen([os.path.join(BIN, "sluice"), *words, "--retry", "forever", "--source", "patient"])
    at_end(patient.kill)
    cluster[2].start()
    cluster[3].start()
    assert patient.wait(WAIT_S) == 0 and int(cluster[1].cli("query", "--count", "--source", "patient").stdout) == 3
    cluster.stop()
    return message


def test_each_piece_of_advice_is_complete_and_works():
    said, faults = advice_without_a_leader() + advice_for_a_pipe(), []
    for text, first, advice, *more in CASES:
        wanted, code = more + [None, 0][len(more):]
        first_code, message, _ = start(text, first)
        unnamed = [w for w in re.findall("--[a-z0-9-]+", advice) if w not in message and w not in first.split()]
        got, second, source = start(text, first + " " + advice)
        is_late = first_code == 0 and not re.search("a second time|with (volume|size) 0|stored as 0", message)
        if unnamed or is_late or got != code or not has(last_event(source), wanted):
            faults.append(f"{text[:200]}\n{first}\n{message}{advice}\n{second}{last_event(source)}\n")
        said += message
    assert not faults, "\n".join(faults)
    for text, first, pattern in COMMANDS:
        message = start(text, first)[1]
        got, second, source = start(text, "", re.search(pattern, message, re.M)[1])
        assert got == 0 and has(last_event(source), None), second
        said += message
    assert [piece for piece in advice_in_the_source() if piece not in said] == [], "no case follows this advice"


@pytest.mark.parametrize("column", ["time", "symbol", "price", "size", "type", "id"])
@pytest.mark.parametrize("field", ["-", "sise", "attributes.", "attributes.x", "day", "bids"])
def test_any_column_may_be_mapped_to_anything(column, field):
    record = {"time": MS, "symbol": "A", "price": 2, "size": 5, "type": "trade", "id": 1}
    for text in ",".join(record) + "\n" + ",".join(map(str, record.values())), json.dumps(record):
        done = subprocess.run([os.path.join(BIN, "sluice"), "send", "--dry-run", write("any", text), "--map",
                               f"{column}={field}"], capture_output=True, text=True, timeout=WAIT_S)
        assert done.returncode in (0, 4), done
        assert field != "sise" or '"sise", which --map names, is no field' in done.stderr, done


def test_no_zone_is_advised_for_what_is_no_time_with_one_either():
    code, message, _ = start(OWN + "trade,1,2024-01-02 noon,A,2,5", "--csv FILE")
    assert code == 4 and "noon" in message and "--time-zone" not in message, message
