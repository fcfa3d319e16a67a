#!/usr/bin/env python3
"""market.py - the state of the market, from a node over HTTP, as the client sees it.

  latest_first_ms, latest_ms_p50     /latest of 10,000 symbols among 2 million events, as Arrow; new events come between
  latest_json_ms_p50                 the same as JSON
  latest_as_of_ms_p50                the same as Arrow, at random moments
  latest_first_ten_times_ratio       processor time of the first /latest after a start with ten times the history, over
  latest_as_of_ten_times_ratio       that with one; the same as of the history's middle. Both of 1,000 symbols, in packs
  book_first_ten_times_ratio         the same for /book, with ten times the changes since its snapshot
  book_first_ms, book_ms_p50, _max   /book at the end of a day of 864,000 changes of ten levels, then at random moments
  book_hour_by_replay_ratio          ten levels for each second of an hour of 36,000 such changes, as Arrow, over /book
                                     at the hour's end; neither finds a cached state
  book_busy_hour_by_replay_ratio     the same for an hour of 1,000,000 changes of one level near the top
  snapshots_*_ten_times_ratio        CPU time of quotes from the books of 1,000 symbols, for 1,000,000 events over
  updates_*_ten_times_ratio          100,000: join, markouts, latest, and bars of the second half. One snapshot or many
  with_quote_ms_p50                  a symbol's day of 200,000 trades and 2 million quotes, as Arrow
  with_quote_duckdb_by_sluice        DuckDB's ASOF JOIN of the same events in Parquet, by that time

Each other figure comes twice: of segments with indexes, and with _packed of local packs. DuckDB is the one that
`make test-ecosystem` has installed. The arguments choose among the parts latest, book, book_hour, book_busy_hour,
with_quote, latest_history, book_history, snapshots and updates. SLUICE_BENCH_PACK=0 skips the figures with _packed.
"""
import glob
import os
import random
import statistics
import struct
import subprocess
import sys
import time
import urllib.request
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from itertools import islice

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e/rigs"))
from sluice_node import ROOT, WORK, Node, Stream, expect, field, free_port, number_field, wait_until  # noqa: E402

DAY_NS = 86400 * 10**9
START_NS = time.time_ns() // DAY_NS * DAY_NS - DAY_NS
COLUMNS = "time,price,size,bid_price,bid_size,ask_price,ask_size"
DUCKDB = """import duckdb, sys, time
db = duckdb.connect(config={"autoinstall_known_extensions": False})
db.execute("set enable_progress_bar = false")
for _ in range(5):
    begun = time.monotonic()
    rows = db.execute("select t.time, t.price, t.size, q.bid_price, q.bid_size, q.ask_price, q.ask_size from "
                      "read_parquet(?) t asof left join read_parquet(?) q on t.symbol = q.symbol and "
                      "t.time > q.time", sys.argv[1:]).to_arrow_table().num_rows
    print(rows, 1000 * (time.monotonic() - begun))
"""
random.seed(1)


def event(kind: int, number: int, ns: int, symbol: bytes, detail: bytes) -> bytes:
    return b"\x08%c\x12\x04feed\x1a\x08%s\x21%s%s%s" % (
        kind, struct.pack(">Q", number), struct.pack("<Q", ns), field(5, symbol), field(5 + kind, detail))


def numbers(*values: int) -> bytes:
    return b"".join(number_field(i + 1, value) for i, value in enumerate(values))


def ticks(n: int, symbols: int, first: int = 0) -> Iterator[bytes]:
    trades = [numbers(2 * random.randrange(18000, 19000), 2, random.randrange(1, 900)) for _ in range(997)]
    quotes = [numbers(2 * p, random.randrange(1, 900), 2 * p + 2, random.randrange(1, 900), 2)
              for p in random.choices(range(18000, 19000), k=997)]
    for i in range(first, first + n):
        is_trade = i % 11 == 10
        yield event(1 if is_trade else 2, i, START_NS + i * 30_000_000 + random.randrange(10**6),
                    b"S%d" % random.randrange(symbols), (trades if is_trade else quotes)[i % 997])


def changes(n: int, span_ns: int = DAY_NS, levels: int = 10, away_max: int = 1500) -> Iterator[bytes]:
    def level(side: int, away: int, size: int) -> bytes:
        return field(side, numbers(2 * (600000 + (away if side == 2 else -away)), size))

    some = [b"".join(level(1 + (i + k) % 2, random.randrange(1, away_max), random.choice([0, random.randrange(10**5)]))
                     for i in range(levels)) for k in range(5003)]
    snapshot = b"".join(level(side, away, 1) for side in (1, 2) for away in range(1, 1001))
    for i in range(n):
        yield event(3, i, START_NS + i * span_ns // n, b"BTC",
                    (some[i % 5003] if i else snapshot + number_field(7, 1)) + number_field(6, i + 1))


def books(n: int, symbols: int, are_snapshots: bool) -> Iterator[bytes]:
    """A thousand events a second. Each book begins with a snapshot, and a trade follows every second event."""
    snapshot = b"".join(field(side, numbers(2 * (600 + (away if side == 2 else -away)), away))
                        for side in (1, 2) for away in range(1, 11)) + number_field(7, 1)
    sequence = [0] * symbols
    for i in range(n):
        s = i if i < symbols else random.randrange(symbols)
        sequence[s] += 1
        levels = snapshot if are_snapshots or i < symbols else field(1, numbers(2 * (599 - i % 5), 1 + i % 97))
        yield event(3, 2 * i, START_NS + i * 10**6, b"S%d" % s, levels + number_field(6, sequence[s]))
        if i % 2:
            yield event(1, 2 * i + 1, START_NS + i * 10**6 + 1, b"S%d" % random.randrange(symbols), numbers(1200, 0, 1))


def send(node: Node, events: Iterable[bytes]) -> None:
    events = iter(events)
    with Stream(node.port) as stream:
        while batch := list(islice(events, 300)):
            expect(stream.batch(batch).refused == 0, "all events are taken")


def get(node: Node, path: str) -> tuple[float, bytes]:
    begun = time.monotonic()
    with urllib.request.urlopen("http://%s/%s" % (node.keys["http.listen"], path)) as answer:
        body = answer.read()
    return 1000 * (time.monotonic() - begun), body


def moment(span_ns: int) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime((START_NS + random.randrange(span_ns)) // 10**9 + 1))


def figure(name: str, tier: str, value: float) -> None:
    print("bench %s%s %.1f ms" % (name, tier, value), flush=True)


def in_both_tiers(name: str, events: Iterable[bytes], measure: Callable[[Node, str], None]) -> None:
    node = Node(name, http__listen="127.0.0.1:%d" % free_port(), log__segment_bytes="64MiB",
                dedupe__memory_bytes_max="256MiB")

    def files(ending: str) -> int:
        return len(glob.glob("%s/log/*.%s" % (node.data, ending)))

    with node:
        node.set("log.packs", "off")
        send(node, events)
        wait_until(lambda: files("idx") >= files("seg") - 2, "the segments have their indexes")
        measure(node, "")
    if os.environ.get("SLUICE_BENCH_PACK") == "0":
        return
    node.configure({**node.keys, "log.pack_after_s": 0, "log.pack_padded_after_s": 0})
    with node:
        node.set("log.packs", "on")
        wait_until(lambda: files("idx") == 0, "the segments are packed", 300)
        measure(node, "_packed")


def latest(node: Node, tier: str) -> None:
    def after_new_events(i: int) -> float:
        send(node, ticks(1000, 10000, 2_000_000 + 1000 * i + 20000 * len(tier)))
        return get(node, "latest?format=arrow")[0]

    figure("latest_first_ms", tier, get(node, "latest?format=arrow")[0])
    figure("latest_ms_p50", tier, statistics.median(after_new_events(i) for i in range(11)))
    answers = [get(node, "latest?format=ndjson") for _ in range(5)]
    expect(answers[0][1].count(b"\n") == 20000, "each symbol has a trade and a quote")
    figure("latest_json_ms_p50", tier, statistics.median(ms for ms, _ in answers))
    figure("latest_as_of_ms_p50", tier, statistics.median(
        get(node, "latest?format=arrow&as-of=" + moment(60000 * 10**9))[0] for _ in range(7)))


def book(node: Node, tier: str) -> None:
    ms, body = get(node, "book?symbol=BTC")
    expect(b'"changes":"863999"' in body and b"doubtful" not in body, "the book has all changes")
    figure("book_first_ms", tier, ms)
    times = [get(node, "book?symbol=BTC&at=" + moment(DAY_NS))[0] for _ in range(30)]
    figure("book_ms_p50", tier, statistics.median(times))
    figure("book_ms_max", tier, max(times))


def book_hour(name: str, node: Node, tier: str) -> None:
    """A further source that has no events gives each query its own key in the cache of states."""
    start, end = (time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(START_NS // 10**9 + s)) for s in (0, 3600))
    path = "book?symbol=BTC&depth=10&format=arrow&source=feed&source=none%d&"
    times = [(get(node, path % (2 * i) + "at=" + end)[0],
              get(node, path % (2 * i + 1) + "every=1s&from=%s&to=%s" % (start, end))[0]) for i in range(11)]
    rows = get(node, "book?symbol=BTC&format=ndjson&every=1s&from=%s&to=%s" % (start, end))[1]
    expect(rows.count(b'"doubtful":false') == 36000, "each second has ten levels")
    replay, series = (statistics.median(pair[i] for pair in times) for i in (0, 1))
    print("# %s%s: %.1f ms over %.1f ms" % (name, tier, series, replay), file=sys.stderr)
    print("bench %s_by_replay_ratio%s %.2f ratio" % (name, tier, series / replay), flush=True)


def with_quote(node: Node, tier: str) -> None:
    ms = statistics.median(get(node, "events?symbol=S0&with-quote=true&format=arrow&columns=" + COLUMNS)[0]
                           for _ in range(5))
    python = os.path.join(ROOT, "build/ecosystem/python/bin/python")
    figure("with_quote_ms_p50", tier, ms)
    if not os.path.exists(python):
        print("# DuckDB is left out: `make test-ecosystem` installs it", file=sys.stderr)
        return
    paths = [os.path.join(WORK, kind + ".parquet") for kind in ("trade", "quote")]
    for kind, path in zip(("trade", "quote"), paths):
        with open(path, "wb") as file:
            file.write(get(node, "events?symbol=S0&format=parquet&type=" + kind)[1])
    lines = subprocess.run([python, "-c", DUCKDB, *paths], capture_output=True, check=True).stdout.splitlines()
    expect(all(line.split()[0] == b"200000" for line in lines), "DuckDB joins all trades")
    theirs = statistics.median(float(line.split()[1]) for line in lines)
    print("bench with_quote_duckdb_by_sluice%s %.2f ratio" % (tier, theirs / ms))


def first_costs(name: str, saved: str, events: Iterable[bytes], paths: list[str]) -> list[float]:
    node = Node(name, http__listen="127.0.0.1:%d" % free_port(), log__segment_bytes="1MiB",
                log__pack_after_s=0, log__pack_padded_after_s=0, log__scrub_bytes_per_s=0)

    def is_saved() -> bool:
        names = sorted(glob.glob(node.data + "/log/0*.seg"))
        if len(names) != 1 or not all(os.path.exists(node.data + "/log/" + file) for file in ("latest", saved)):
            return False
        with open(node.data + "/log/latest", "rb") as file:
            return bool(struct.unpack_from("<Q", file.read(24), 16)[0] + 1 == int(names[0][-20:-4], 16))

    def cost(path: str) -> float:
        with node:
            wait_until(lambda: all(j["state"] == "resting" and int(j.get("steps", 0)) > 0
                                   for j in node.json("status")["jobs"]), "the jobs rest")
            clock = ~node.process.pid << 3 | 2
            before = time.clock_gettime(clock)
            get(node, path)
            return time.clock_gettime(clock) - before

    with node:
        node.set("audit.tree", "off")
        send(node, events)
        wait_until(lambda: len(glob.glob(node.data + "/log/0*.seg")) == 1, "the segments are packed", 300)
    with node:  # a start saves the table however little it lacks
        wait_until(is_saved, "the table is saved", 300)
    return [statistics.median(cost(path) for _ in range(3)) for path in paths]


def latest_costs(n: int) -> list[float]:
    middle = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime((START_NS + n * 15_000_000) // 10**9))
    return first_costs("latest%d" % n, "latest", ticks(n, 1000),
                       ["latest?format=arrow", "latest?format=arrow&as-of=" + middle])


def book_costs(n: int) -> list[float]:
    return first_costs("book%d" % n, "books", changes(n), ["book?symbol=BTC"])


BOOK_QUOTES = {"join": "events?with-quote=true", "markouts": "events?with-quote=true&offsets=-1s,5s",
               "latest": "latest?type=quote", "bars": "bars?length=1m&price=mid&from={}"}


def book_quote_costs(are_snapshots: bool, n: int) -> list[float]:
    middle = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(START_NS // 10**9 + n // 2000))
    costs = []
    with Node("quotes%d_%d" % (are_snapshots, n), http__listen="127.0.0.1:%d" % free_port(),
              log__segment_bytes="16MiB", log__pack_after_s=0, log__pack_padded_after_s=0) as node:
        send(node, books(n, 1000, are_snapshots))
        wait_until(lambda: len(glob.glob(node.data + "/log/0*.seg")) == 1, "the segments are packed", 300)
        get(node, "events?limit=1&order=newest")  # this transcodes the open segment
        for path in BOOK_QUOTES.values():
            before = time.clock_gettime(~node.process.pid << 3 | 2)
            get(node, path.format(middle) + "&book-quotes=true&format=arrow")
            costs.append(time.clock_gettime(~node.process.pid << 3 | 2) - before)
    return costs


def history(names: list[str], costs: Callable[[int], list[float]], n: int) -> None:
    for name, short, long in zip(names, costs(n), costs(10 * n)):
        print("# %s: %.1f and %.1f ms" % (name, 1000 * short, 1000 * long), file=sys.stderr)
        print("bench %s_ten_times_ratio %.2f ratio" % (name, long / short), flush=True)


PARTS: dict[str, tuple[Callable[[], Iterator[bytes]], Callable[[Node, str], None]]] = {
    "latest": (lambda: ticks(2_000_000, 10000), latest), "book": (lambda: changes(864_000), book),
    "book_hour": (lambda: changes(36_000, DAY_NS // 24), partial(book_hour, "book_hour")),
    "book_busy_hour": (lambda: changes(1_000_000, DAY_NS // 24, 1, 30), partial(book_hour, "book_busy_hour")),
    "with_quote": (lambda: ticks(2_200_000, 1), with_quote)}

for part in sys.argv[1:] or [*PARTS, "latest_history", "book_history", "snapshots", "updates"]:
    if part == "latest_history":
        history(["latest_first", "latest_as_of"], latest_costs, 200_000)
    elif part == "book_history":
        history(["book_first"], book_costs, 30_000)
    elif part in ("snapshots", "updates"):
        history([part + "_" + name for name in BOOK_QUOTES], partial(book_quote_costs, part == "snapshots"), 100_000)
    else:
        in_both_tiers(part, PARTS[part][0](), PARTS[part][1])
