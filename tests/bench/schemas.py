#!/usr/bin/python3
"""schemas.py - executions with a schema of 12 fields, beside trades of the same size.

  ingest               a node's processor time until the last receipt, over TCP
  count, filter        the number, and four columns as Arrow, of the 1 % with the highest size or qty
  nested               the same number for a filter on a price in a nested message, and on the trades' sequence
  time                 time, symbol, a number and a Timestamp as Arrow
  arrow, parquet, csv, json
                       time, symbol and two numbers of all events, in that format
  four                 Arrow again, but four fields of the detail: two texts and two numbers
  whole, whole_json    the usual columns as Arrow, and whole events as JSON

Each figure is the executions' time over the trades', from the best of several runs. `sluice query` writes into a file
in memory.
"""
import os
import random
import subprocess
import sys
import threading
import time
from collections.abc import Iterator

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e/rigs"))
from measure import PAIRS, put  # noqa: E402
from questions_nodes import CALM, wait_for_rest  # noqa: E402
from schema_rig import Proto, execution  # noqa: E402
from sluice_node import BIN, Node, Stream, batch_frame, ev, expect_equal, field, wait_until  # noqa: E402

BATCH = 400
EVENTS = int(os.environ.get("SLUICE_BENCH_EVENTS", 2_000_000)) // BATCH * BATCH
NUMBER, DETAILS = 64, 50_000
COLUMNS = {"trade": ("size", "price", "venue", "tradeId"),
           "execution": ("execution.qty", "execution.price", "execution.account", "execution.order_id")}
NESTED = {"trade": "sequence", "execution": "execution.leg.price"}
TIME = {"trade": "venueTimestamp", "execution": "execution.sent"}


def details(firm: Proto) -> Iterator[tuple[bytes, bytes]]:
    """Pairs of a trade and an execution, as fields of Event. The trade's id fills it up to the same size."""
    rng = random.Random(1)
    for n in range(DETAILS):
        m, size, cents = execution(firm, n), rng.randrange(1, 100_000), rng.randrange(10_000, 50_000)
        m.qty, m.price, m.order_id = size, cents / 100, "%016x" % rng.getrandbits(64)
        own = ev.Event(custom=ev.Custom(body=m.SerializeToString()))
        t = ev.Event(trade=ev.Trade(price=cents, price_scale=2, size=size, venue=m.account, conditions="@ FT",
                                    sequence=n, aggressor=m.side, currency="USD",
                                    venue_timestamp_ns=m.sent.ToNanoseconds()))
        t.trade.trade_id = m.order_id.ljust(min(64, own.ByteSize() - t.ByteSize() - 2), "0")
        yield t.SerializeToString(), own.SerializeToString()


def frames_of(number: int, detail: list[bytes]) -> list[bytes]:
    rng, begin_ns = random.Random(2), time.time_ns() - 3600 * 10**9
    head = ev.Event(type=number, source="oms").SerializeToString()
    symbols = [field(5, b"S%d" % n) for n in range(200)]
    return [batch_frame([b"".join((head, field(3, b"%d" % n), b"\x21", (begin_ns + n * 1000).to_bytes(8, "little"),
                                   rng.choice(symbols), rng.choice(detail))) for n in range(at, at + BATCH)], 1 + at)
            for at in range(0, EVENTS, BATCH)]


def load(node: Node, frames: list[bytes]) -> float:
    """Returns the node's processor time. The window keeps the node from refusing anything."""
    clock, window = ~node.process.pid << 3 | 2, threading.Semaphore(8)

    def send_all() -> None:
        for frame in frames:
            window.acquire()
            s.send(frame)

    with Stream(node.port) as s:
        before = time.clock_gettime(clock)
        threading.Thread(target=send_all, daemon=True).start()
        for _ in frames:
            expect_equal(s.receipt().accepted, BATCH, "accepted")
            window.release()
        return time.clock_gettime(clock) - before


def questions(kind: str) -> dict[str, list[str]]:
    names = COLUMNS[kind]
    where = ["--where", '{"%s": [{"numeric": [">", 99000]}]}' % names[0]]
    columns = ["--columns", "time,symbol,%s,%s" % names[:2]]
    return {"count": [*where, "--count"], "filter": [*where, *columns, "--format", "arrow"],
            **{name: [*columns, "--format", name] for name in ("arrow", "parquet", "csv", "json")},
            "nested": ["--where", '{"%s": [{"numeric": [">", 49900]}]}' % NESTED[kind], "--count"],
            "time": ["--columns", "time,symbol,%s,%s" % (names[0], TIME[kind]), "--format", "arrow"],
            "four": ["--columns", ",".join(names), "--format", "arrow"],
            "whole": ["--format", "arrow"], "whole_json": ["--json"]}


def seconds_of(node: Node, kind: str, words: list[str]) -> float:
    with open(os.memfd_create("answer"), "wb") as out:
        begin = time.monotonic()
        subprocess.run([BIN + "/sluice", "query", "--socket", node.socket, "--type", kind, *words],
                       stdout=out, check=True)
        return time.monotonic() - begin


def main() -> None:
    firm = Proto()
    pairs = list(details(firm))
    frames = {"trade": frames_of(ev.TRADE, [t for t, _ in pairs]),
              "execution": frames_of(NUMBER, [e for _, e in pairs])}
    best: dict[tuple[str, str], float] = {}
    for run in range(PAIRS):
        for kind in COLUMNS:
            with Node("%s%d" % (kind, run), **{key.replace(".", "__"): value for key, value in CALM.items()}) as node:
                expect_equal(firm.register(node), NUMBER, "the type's number")
                best["ingest", kind] = min(best.get(("ingest", kind), 1e9), load(node, frames[kind]))
                sealed = node.status().segments
            if run + 1 == PAIRS:
                node.configure({**node.keys, "log.segment_age_s_max": 1, "audit.sign_interval_s": 1})
                with node:
                    wait_until(lambda: node.status().segments > sealed, "the last segment is sealed")
                    wait_for_rest(node, 1.1)
                    for name, words in questions(kind).items():
                        best[name, kind] = min(seconds_of(node, kind, words) for _ in range(2 * PAIRS))
            subprocess.run(["rm", "-r", node.data], check=True)
    for name in "ingest", *questions("trade"):
        put("schemas_%s_ms" % name, 1000 * best[name, "execution"], "ms")
        put("schemas_%s_ratio" % name, best[name, "execution"] / best[name, "trade"], "ratio")


if __name__ == "__main__":
    main()
