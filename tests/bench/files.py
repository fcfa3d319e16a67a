#!/usr/bin/env python3
"""files.py - `sluice send FILE` of last year's ticks, compressed by zstd, into a node on the same machine.

  send_csv_events_per_s       Sluice's own columns; from the command's start until all events are durable
  send_json_events_per_s      the same events as JSON lines
  send_plain_events_per_s     only the trades, with usual column names and without ids
  send_vendor_csv_events_per_s, send_vendor_json_events_per_s
                              these trades as Binance's files and its stream have them, by ready formats
  send_late_events_per_s      the CSV file into a node whose memory for duplicates is full of today's events
  send_*_sustained            each of these until the jobs have caught up (tests/lib/measure.h)
  send_*_cpu_ns               processor time for each event, of the command and of the node
  send_ten_times_memory_ratio the command's peak memory, by that for a tenth of the CSV file

With the argument `peers`, DuckDB and ClickHouse import the same two files into tables on the same disk. They neither
look for duplicates nor replicate. Other arguments choose among the names above, or `memory`.
With the argument `load`, it times only a plain, uncompressed CSV file of trades, with the check before sending:

  load_seconds, load_cpu_seconds, load_memory_mib
                              the command's time from its start to the last receipt, its CPU time and peak memory
  load_seconds_duckdb         that time by the time in which DuckDB's `read_csv` fills a table in memory
  load_seconds_earlier        and by that of the programs in the directory SLUICE_BENCH_EARLIER, if it is set
With the argument `day`, one command loads a day's trades, and then three times as many quotes of that day:

  day_seconds, day_cpu_ns, day_node_cpu_ns
                              the time to the last receipt; the CPU time for each row, of the command and of the node
  day_duckdb_ratio            the time in which DuckDB 2.0 loads both files into tables on disk, by day_seconds
  day_with_ids_*              the same for files with columns for the source and the id
With the argument `many`, one command loads files that each have one symbol's trades of the same day:

  many_files_ratio            the time for 500 files, by that for 100; the node has small segments and little memory
  many_files_node_cpu_ratio   the same for the node's CPU time

SLUICE_BENCH_EVENTS: how many (default 5 million, for `load` and `day` 8).
SLUICE_TICKS: a CSV file of real ticks, which is repeated.
"""
import csv
import io
import json
import os
import random
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

sys.path[:0] = [os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", f) for f in ("e2e/rigs", "ecosystem")]
from measure import PAIRS, put, put_bare_rate, rest  # noqa: E402
from sluice_node import BIN, WORK, Node, expect_equal  # noqa: E402

EVENTS = int(os.environ.get("SLUICE_BENCH_EVENTS", 8_000_000 if {"load", "day"} & {*sys.argv} else 5_000_000))
ROUND = "\0"  # stands for the number of the repetition, in ids and times
NUMBERS = {"price", "size", "bid_price", "bid_size", "ask_price", "ask_size", "sequence"}
COLUMNS = ("type,source,id,timestamp,symbol,price,size,venue,bid_price,bid_size,ask_price,ask_size,bid_venue,ask_venue,"
           "sequence,currency,trade_id,aggressor,venue_timestamp").split(",")
TRADES = {  # a header, and a row
    "plain": ("Time,Ticker,Last,Volume,Side\n", "%(timestamp)s,%(symbol)s,%(price)s,%(size)s,%(aggressor)s\n"),
    "vendor_csv": ("", "%(number)s,%(price)s,%(size)s,%(price)s,%(ms)s,%(maker)s,true\n"),
    "vendor_json": ("", '{"e":"trade","E":%(ms)s,"s":"%(symbol)s","t":%(number)s,"p":"%(price)s","q":"%(size)s",'
                        '"T":%(ms)s,"m":%(maker)s,"M":true}\n')}
DUCKDB = """import duckdb, sys, time
db, began = duckdb.connect(sys.argv[1]), time.monotonic()
db.execute("CREATE TABLE ticks AS SELECT * FROM read_%s(?)" % sys.argv[3], [sys.argv[2]])
db.execute("CHECKPOINT")
print(time.monotonic() - began, db.execute("SELECT count(*) FROM ticks").fetchone()[0])"""
READ_CSV = """import duckdb, sys, time
db, began = duckdb.connect(), time.monotonic()
db.execute("CREATE TABLE ticks AS SELECT * FROM read_csv(?)", [sys.argv[1]])
print(time.monotonic() - began, db.execute("SELECT count(*) FROM ticks").fetchone()[0])"""
DUCKDB_2 = """const [store, ...files] = process.argv.slice(1);
const db = await (await require("@duckdb/node-api").DuckDBInstance.create(store)).connect(), began = Date.now();
for (const [i, file] of files.entries()) await db.run(`CREATE TABLE t${i} AS FROM read_csv('${file}')`);
await db.run("CHECKPOINT");
const seconds = (Date.now() - began) / 1000;
const rows = await db.runAndReadAll("SELECT (SELECT count(*) FROM t0) + (SELECT count(*) FROM t1)");
console.log(seconds, String(rows.getRows()[0][0]));"""
CLICKHOUSE = """const [dir, file, kind] = process.argv.slice(1);
const db = new (require("chdb").Session)(dir), began = Date.now();
db.query(`CREATE TABLE ticks ENGINE = MergeTree ORDER BY (symbol, timestamp)
          SETTINGS allow_nullable_key = 1, fsync_after_insert = 1
          AS SELECT * FROM file('${file}', '${kind === "csv" ? "CSVWithNames" : "JSONEachRow"}')`);
console.log((Date.now() - began) / 1000, db.query("SELECT count() FROM ticks", "CSV"));"""


def made_up_ticks() -> list[dict[str, str]]:
    rng, rows, at, price = random.Random(1), [], 0, 6183763
    for n in range(100_000):
        at, price = at + rng.randrange(1, 2_000_000), price + rng.randrange(-3, 4)
        row = {"source": "exchange-spot", "id": str(35346513501 + n), "timestamp": str(at), "currency": "USDT",
               "symbol": rng.choice(("BTCUSDT", "ETHUSDT", "BTCFDUSD")), "sequence": str(35346513501 + n)}
        prices = ["%d.%02d000000" % divmod(p, 100) for p in (price, price + 1)]
        sizes = ["%.5f000" % rng.expovariate(1) for _ in range(2)]
        if n % 4 == 0:
            row.update(type="trade", price=prices[0], size=sizes[0], venue="BINA", trade_id=str(3735683259 + n),
                       aggressor=rng.choice(("buy", "sell")), venue_timestamp=str(1723161255343000000 + at))
        else:
            row.update(type="quote", bid_price=prices[0], ask_price=prices[1], bid_size=sizes[0], ask_size=sizes[1],
                       bid_venue="BINA", ask_venue="BINA")
        rows.append(row)
    return rows


def ticks() -> list[dict[str, str]]:
    """Each repetition lasts 1,000 seconds."""
    rows = made_up_ticks() if "SLUICE_TICKS" not in os.environ else list(csv.DictReader(io.StringIO(subprocess.run(
        ["zstd", "-dcf", os.environ["SLUICE_TICKS"]], capture_output=True, text=True, check=True).stdout)))
    return [{**row, "id": ROUND + row["id"], "timestamp": "172%s%012d" % (ROUND, int(row["timestamp"]) % 10**12)}
            for row in rows[:EVENTS // 10]]


def lines_of(kind: str, rows: list[dict[str, str]]) -> tuple[str, list[str]]:
    if kind == "json":
        return "", ["{%s}\n" % ",".join('"%s":%s' % (c.replace("venue_t", "venueT"),
                                                     row[c] if c in NUMBERS else '"%s"' % row[c])
                                        for c in COLUMNS if row.get(c)) for row in rows]
    if kind in TRADES:
        return TRADES[kind][0], [
            TRADES[kind][1] % {**row, "ms": row["timestamp"][:-6], "maker": str(row["aggressor"] == "sell").lower(),
                               "number": "1" + ROUND + row["trade_id"]} for row in rows if row["type"] == "trade"]
    return ",".join(COLUMNS) + "\n", [",".join(row.get(c, "") for c in COLUMNS) + "\n" for row in rows]


def write(kind: str, rows: list[dict[str, str]], events: int) -> str:
    path = os.path.join(WORK, "BTCUSDT-trades-%d.%s.zst" % (events, "json" if "json" in kind else "csv"))
    header, lines = lines_of(kind, rows)
    with subprocess.Popen(["zstd", "-qf", "-o", path], stdin=subprocess.PIPE) as zstd:
        assert zstd.stdin
        zstd.stdin.write(header.encode())
        for n, done in enumerate(range(0, events, len(lines))):
            zstd.stdin.write("".join(lines[:events - done]).replace(ROUND, "%04d" % n).encode())
    return path


def cpu_ns(node: Node) -> float:
    return time.clock_gettime_ns(~node.process.pid << 3 | 2)  # the id that clock_getcpuclockid() makes


def send(paths: list[str], events: int, late: bool = False, binaries: str = BIN, **settings: Any) -> dict[str, float]:
    node = Node("node-%d" % time.monotonic_ns(), **settings)
    node.binaries = binaries
    with node:
        command = [os.path.join(binaries, "sluice"), "send", "--address", "127.0.0.1:%d" % node.port, "--quiet",
                   "--json-summary"]
        if late:
            subprocess.run([*command, "--generate", "4000000", "--batch", "300"], check=True, stdout=subprocess.DEVNULL)
            rest([node])
        before, began = cpu_ns(node), time.monotonic()
        ran = subprocess.run(["/usr/bin/time", "-f", "%U %S %M", *command, *paths], capture_output=True, text=True,
                             env={**os.environ, "XDG_STATE_HOME": node.home}, check=False)
        seconds, node_ns = time.monotonic() - began, cpu_ns(node) - before
        expect_equal(ran.returncode, 0, ran.stderr)
        expect_equal(json.loads(ran.stdout)["accepted"], events, "accepted")
        rest_s = rest([node])
    subprocess.run(["rm", "-r", node.home], check=True)
    user, system, kib = map(float, ran.stderr.split()[-3:])
    return {"per_s": events / seconds, "sustained": events / (seconds + rest_s),
            "send": (user + system) * 1e9 / events, "node": node_ns / events, "kib": kib}


def peers(kind: str, path: str, ours: float) -> None:
    import programs
    for name, command in (("duckdb", [programs.python(), "-c", DUCKDB]), ("clickhouse", ["node", "-e", CLICKHOUSE])):
        store = os.path.join(WORK, name + "-" + kind)
        seconds, rows = subprocess.run([*command, store, path, kind], env={**os.environ, "NODE_PATH": programs.chdb()},
                                       stdout=subprocess.PIPE, text=True, check=True).stdout.split()[-2:]
        expect_equal(int(rows), EVENTS, name + "'s rows")
        print("peer %s send_%s_events_per_s %.0f events/s" % (name, kind, EVENTS / float(seconds)))
        print("ratio send_%s_events_per_s_%s %.2f" % (kind, name, ours * float(seconds) / EVENTS))


def day_file(name: str, rows: int, symbols: int, has_ids: bool = False) -> str:
    """Writes trades or quotes, as the name says, that are spread evenly over a session of 23,400 seconds."""
    rng, path, is_quotes = random.Random(1), os.path.join(WORK, name + ".csv"), "quotes" in name
    values = []
    for _ in range(min(rows, 100_003)):
        symbol, size = rng.randrange(symbols), rng.randrange(1, 1000)
        price = 10 + symbol % 490 + rng.random()
        values.append(",S%04d,%.2f," % (symbol, price) +
                      ("%.2f,%d,%d\n" % (price + 0.02, size, rng.randrange(1, 1000)) if is_quotes else
                       "%d,%s\n" % (size, rng.choice(("buy", "sell")))))
    with open(path, "w", encoding="ascii") as f:
        f.write("Source,Id," * has_ids + "Time,Symbol,")  # without a source, an id would be only the trade's
        f.write("Bid,Ask,BidSize,AskSize\n" if is_quotes else "Price,Size,Side\n")
        for s in range(23_400):
            second = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(1704205800 + s))
            numbers = range(rows * s // 23_400, rows * (s + 1) // 23_400)
            f.writelines("%s%s.%06dZ%s" % ("feed,%s%d," % (name[0], n) if has_ids else "", second,
                                           i * 10**6 // len(numbers), values[n % len(values)])
                         for i, n in enumerate(numbers))
        f.flush()
        os.fsync(f.fileno())
    return path


def day() -> None:
    import programs
    print("note A day has %g million trades and %g million quotes of 2,000 symbols." % (EVENTS / 4e6, EVENTS * 3 / 4e6))
    for name in "day", "day_with_ids":
        paths = [day_file(kind, rows, 2000, name != "day")
                 for kind, rows in (("trades", EVENTS // 4), ("quotes", EVENTS - EVENTS // 4))]
        for _ in range(PAIRS):
            got, store = send(paths, EVENTS), os.path.join(WORK, "day.duckdb")
            put(name + "_seconds", EVENTS / got["per_s"], "s")
            put(name + "_cpu_ns", got["send"], "ns")
            put(name + "_node_cpu_ns", got["node"], "ns")
            took, rows = subprocess.run(["node", "-e", "(async () => {%s})()" % DUCKDB_2, store, *paths],
                                        env={**os.environ, "NODE_PATH": programs.duckdb()},
                                        stdout=subprocess.PIPE, text=True, check=True).stdout.split()[-2:]
            os.remove(store)
            expect_equal(int(rows), EVENTS, "DuckDB's rows")
            print("peer duckdb %s_seconds %s s" % (name, took))
            put(name + "_duckdb_ratio", float(took) * got["per_s"] / EVENTS, "ratio")


def many() -> None:
    rows, paths = EVENTS // 500, [os.path.join(WORK, "S%04d.csv" % n) for n in range(500)]
    text = Path(day_file("trades", rows, 1)).read_text(encoding="ascii")
    for n, path in enumerate(paths):
        Path(path).write_text(text.replace("S0000", "S%04d" % n), encoding="ascii")
    print("note Each of the many files has {:,} trades.".format(rows))
    for _ in range(PAIRS):
        few, full = (send(paths[:n], n * rows, log__segment_bytes="4MiB", dedupe__memory_bytes_max="16MiB")
                     for n in (100, 500))
        put("many_files_ratio", 5 * few["per_s"] / full["per_s"], "ratio")
        put("many_files_node_cpu_ratio", 5 * full["node"] / few["node"], "ratio")


def load() -> None:
    import programs
    path, earlier = day_file("trades", EVENTS, 200), os.environ.get("SLUICE_BENCH_EARLIER")
    print("note The file has %g million trades." % (EVENTS / 1e6))
    for _ in range(PAIRS):
        got = send([path], EVENTS)
        seconds = EVENTS / got["per_s"]
        put("load_seconds", seconds, "s")
        put("load_cpu_seconds", got["send"] * EVENTS / 1e9, "s")
        put("load_memory_mib", got["kib"] / 1024, "MiB")
        took, rows = subprocess.run([programs.python(), "-c", READ_CSV, path], stdout=subprocess.PIPE, text=True,
                                    check=True).stdout.split()[-2:]
        expect_equal(int(rows), EVENTS, "DuckDB's rows")
        others = {"duckdb": float(took)}
        if earlier:
            others["earlier"] = EVENTS / send([path], EVENTS, binaries=earlier)["per_s"]
        for name, theirs in others.items():
            print("peer %s load_seconds %.3f s" % (name, theirs))
            print("ratio load_seconds_%s %.2f" % (name, seconds / theirs), flush=True)


def main() -> None:
    rows, with_peers = ticks(), "peers" in sys.argv
    usual = ["csv", "json"] + ([] if with_peers else [*TRADES, "late", "memory"])
    print("note A file has %g million ticks." % (EVENTS / 1e6))
    for kind in [a for a in sys.argv[1:] if a != "peers"] or usual:
        path = write(kind, rows, EVENTS)
        if kind == "memory":
            tenth = send([write(kind, rows, EVENTS // 10)], EVENTS // 10)
            put("send_ten_times_memory_ratio", send([path], EVENTS)["kib"] / tenth["kib"], "ratio")
            continue
        for _ in range(PAIRS):
            got = send([path], EVENTS, kind == "late")
            put("send_%s_events_per_s" % kind, got["per_s"], "events/s")
            put("send_%s_events_per_s_sustained" % kind, got["sustained"], "events/s")
            put("send_%s_cpu_ns" % kind, got["send"], "ns")
            put("send_%s_node_cpu_ns" % kind, got["node"], "ns")
        put_bare_rate(1)
        if with_peers:
            peers(kind, path, got["per_s"])


next((mode for mode in (load, day, many) if mode.__name__ in sys.argv), main)()
