#!/usr/bin/python3
"""clients.py - acknowledged events per second at one node, for each client and relative to libsluice.

`make bench-clients` runs it, and SLUICE_CLIENTS selects the languages. The adapters of tests/clients build each trade
within the measured time. libsluice gets trades from a handwritten serializer, at the best of several batch sizes. The
other clients use their ordinary API and their defaults. After a warm-up, the clients take turns, and each run has a new
node. Each figure is printed once for each round.
"""
import os
import shutil
import statistics
import sys
import tempfile
import time
from pathlib import Path
from typing import NamedTuple

sys.dont_write_bytecode = True
sys.path[:0] = [os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", f) for f in ("e2e", "clients")]
from adapters import LANGUAGES, Adapter, Pool
from measure import put
from sluice_node import WORK, Node, at_end, expect_equal, read_proc

ROUNDS = int(os.environ.get("SLUICE_BENCH_PAIRS", 5))
RUN_S = float(os.environ.get("SLUICE_BENCH_BURST_S", 1.5))
WARM_UP_EVENTS, WARM_UP_CPU_S = 2_000_000, 6  # either is enough for the JVM to compile the client
BATCH_SIZES = (64, 128, 256, 512, 1024)
TARGETS = {"java": 0.5, "typescript": 0.2}


class Run(NamedTuple):
    events_per_s: float
    cpu_ns_per_event: float  # of the client's process


def cpu_s(adapter: Adapter) -> float:
    fields = read_proc("%d/stat" % adapter.process.pid).rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def measure(adapter: Adapter, count: int, batch: int) -> Run:
    """Only libsluice uses `batch`."""
    with Node() as node:
        adapter.call("producer", addresses=["127.0.0.1:%d" % node.port])
        adapter.call("bench", source="connect", count=1)
        cpu_before, begun = cpu_s(adapter), time.monotonic()
        adapter.call("bench", source="bench", count=count, batch=batch)
        run = Run(count / (time.monotonic() - begun), (cpu_s(adapter) - cpu_before) * 1e9 / count)
        adapter.call("close")
        expect_equal(node.ledger()["events"]["total"]["committed"], count + 1, "committed events")
        node.kill()
    shutil.rmtree(node.home)
    return run


def warm_up(adapter: Adapter, batch: int) -> int:
    """Returns the number of events that take about RUN_S."""
    count, sent = 20_000, 0
    while sent < WARM_UP_EVENTS and cpu_s(adapter) < WARM_UP_CPU_S:
        sent += count // 2
        count = int(measure(adapter, count // 2, batch).events_per_s * RUN_S)
    return count


def main() -> None:
    os.environ["SLUICE_BENCH"] = "1"
    with Node("limits") as node, node.stream() as stream:
        sizes = [size for size in BATCH_SIZES if size <= stream.welcome.batch_events_max]
    adapters, counts = {}, {}
    for language in dict.fromkeys(["c", *LANGUAGES]):
        adapters[language] = adapter = Pool(language, Path(tempfile.mkdtemp(dir=WORK))).get()
        at_end(adapter.kill)
        counts[language] = warm_up(adapter, sizes[-1])
    batch = max(sizes, key=lambda size: measure(adapters["c"], counts["c"], size).events_per_s)
    print("note libsluice is fastest with batches of %d events, among %d to %d." % (batch, sizes[0], sizes[-1]))
    rounds = [{language: measure(adapter, counts[language], batch) for language, adapter in adapters.items()}
              for _ in range(ROUNDS)]
    for language in adapters:
        ratios = [r[language].events_per_s / r["c"].events_per_s for r in rounds]
        for runs, ratio in zip(rounds, ratios):
            put("client_" + language, runs[language].events_per_s, "events/s")
            put("client_%s_cpu" % language, runs[language].cpu_ns_per_event, "ns/event")
            if language != "c":
                put("client_%s_over_libsluice" % language, ratio, "ratio")
        if language in TARGETS:
            print("%s: the median ratio is %.3f, and the target is %.1f"
                  % (language, statistics.median(ratios), TARGETS[language]), file=sys.stderr)


if __name__ == "__main__":
    main()
