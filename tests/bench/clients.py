#!/usr/bin/python3
"""clients.py [producers | consumers | release TREE] - the clients' events per second at one node.

`make bench-clients` runs the first two parts, and SLUICE_CLIENTS selects the languages. After a warm-up, the clients
take turns. Each figure is printed once for each round, and the medians of ratios go to stderr.

producers   Acknowledged events, also relative to libsluice. The adapters of tests/clients build each trade within the
            measured time. libsluice gets trades from a handwritten serializer, at the best of several batch sizes. The
            other clients use their ordinary API and their defaults. Each run has a new node.
consumers   A named subscription, and the only member of a group, read a backlog of trades and commit each batch. The
            time begins after the first batch. All clients but libsluice decode the trades.
release     Python and TypeScript, relative to the clients in the source tree of an earlier release.
"""
import itertools
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import NamedTuple

sys.dont_write_bytecode = True
sys.path[:0] = [os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", f) for f in ("e2e/rigs", "clients")]
from adapters import LANGUAGES, Adapter, Pool
from measure import put
from sluice_node import ROOT, WORK, Failed, Node, at_end, expect_equal, read_proc, wait_until

ROUNDS = int(os.environ.get("SLUICE_BENCH_PAIRS", 5))
RUN_S = float(os.environ.get("SLUICE_BENCH_BURST_S", 1.5))
WARM_UP_EVENTS, WARM_UP_CPU_S = 2_000_000, 6  # either is enough for the JVM to compile the client
BATCH_SIZES = (64, 128, 256, 512, 1024)
TARGETS = {"java": 0.5, "typescript": 0.2}
BACKLOG_EVENTS, RELEASE_BACKLOG_EVENTS = 100_000 * max(round(14 * RUN_S), 1), 250_000
CONSUMER_WARM_UP_CPU_S = 2
UNCOUNTED_EVENTS = 20_000  # of a backlog, for the first and the last batch
RELEASE_RUN_S = 0.4 * RUN_S
# The way of sending, the kind of events, and the target.
RELEASE_FEEDS = [("generator", "trades", 5), ("generator", "quotes", 5), ("generator", "books", 3),
                 ("put", "trades", 5), ("put", "quotes", 5), ("put", "books", 3), ("put_async", "trades", 5)]
RELEASE_CONSUMERS = {"python": 2.5, "typescript": 1.4}
MEMBER_TARGET = 0.9
names = ("run%d" % n for n in itertools.count())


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


def producers() -> None:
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


def program(language: str, tree: str = ROOT) -> Adapter:
    if language == "typescript":
        subprocess.run([os.path.join(tree, "userspace/typescript/build.sh")], check=True, stdout=sys.stderr)
    started = Adapter([os.path.join(ROOT, "tests/bench/client_programs/run.sh"), language, os.path.abspath(tree),
                       tempfile.mkdtemp(dir=WORK)])
    at_end(started.kill)
    return started


class Job:
    """A command for one of client_programs/. Each run has a new source or subscription."""

    def __init__(self, runner: Adapter, node: Node, op: str, **fields: str) -> None:
        self.runner, self.op, self.fields = runner, op, {"address": "127.0.0.1:%d" % node.port, **fields}

    def run(self, count: int) -> Run:
        cpu_before = cpu_s(self.runner)
        try:
            response = self.runner.call(self.op, name=next(names), count=count, **self.fields)
        except Failed:
            sys.stderr.writelines(self.runner.log)
            raise
        return Run(response["events_per_s"], max(cpu_s(self.runner) - cpu_before, 0.01) * 1e9 / count)

    def warm_up(self, seconds: float, backlog: int | None) -> int:
        """Returns the number of events that take about so long. A consumer's runtime may have to compile it first."""
        count, used_s = 500, 0.0
        for _ in range(5):
            run = self.run(count)
            used_s += count * run.cpu_ns_per_event / 1e9
            count = int(max(run.events_per_s, 1e9 / run.cpu_ns_per_event) * seconds)
            count = min(count, backlog - UNCOUNTED_EVENTS) if backlog else count
            if used_s >= (CONSUMER_WARM_UP_CPU_S if backlog else seconds / 4):
                break
        return count


def compare(name: str, jobs: tuple[Job, Job], target: float, seconds: float, backlog: int | None = None) -> list[Run]:
    """Prints the ratios of the first job to the second, and returns the second job's runs."""
    # Jobs of one process warm up twice, because the second job makes the JVM discard code that both use.
    warm_ups = jobs * 2 if jobs[0].runner is jobs[1].runner else jobs
    counts, pairs = {job: job.warm_up(seconds, backlog) for job in warm_ups}, []
    for turn in range(ROUNDS):
        runs = {job: job.run(counts[job]) for job in (jobs[::-1] if turn % 2 else jobs)}
        pairs.append((runs[jobs[0]], runs[jobs[1]]))
    ratios = [first.events_per_s / second.events_per_s for first, second in pairs]
    for ratio in ratios:
        put(name, ratio, "ratio")
    by_cpu = statistics.median(second.cpu_ns_per_event / first.cpu_ns_per_event for first, second in pairs)
    rates = " over ".join("%.0f" % statistics.median(run.events_per_s for run in side) for side in zip(*pairs))
    print("%s: the median ratio is %.2f (%s events/s; %.2f by the client's CPU time), and the target is %g"
          % (name, statistics.median(ratios), rates, by_cpu, target), file=sys.stderr)
    return [second for _, second in pairs]


def consumers() -> None:
    filler = Pool("c", Path(tempfile.mkdtemp(dir=WORK))).get()
    at_end(filler.kill)
    with Node("consumers") as node:
        filler.call("producer", addresses=["127.0.0.1:%d" % node.port])
        for _ in range(BACKLOG_EVENTS // 100_000):
            filler.call("bench", source=next(names), count=100_000, batch=256)
        filler.call("close")
        for language in LANGUAGES:
            runner = program(language)
            jobs = Job(runner, node, "member"), Job(runner, node, "consumer")
            for run in compare("client_%s_member_over_consumer" % language, jobs, MEMBER_TARGET, RUN_S, BACKLOG_EVENTS):
                put("client_%s_consumer" % language, run.events_per_s, "events/s")
                put("client_%s_consumer_cpu" % language, run.cpu_ns_per_event, "ns/event")
            runner.kill()
            wait_until(lambda: not any(share["held"] for share in node.json("subscription", "list")), "all are free")
            for name in {share["name"] for share in node.json("subscription", "list")}:  # their number is limited
                node.cli("subscription", "delete", name)
        node.kill()


def release(tree: str) -> None:
    with Node("release") as node:
        Job(program("python"), node, "generator", kind="trades").run(RELEASE_BACKLOG_EVENTS)
        for language in sorted(RELEASE_CONSUMERS.keys() & LANGUAGES, reverse=True):
            new, old = program(language), program(language, tree)
            jobs = Job(new, node, "consumer"), Job(old, node, "consumer")
            compare("client_%s_consumer_over_release" % language, jobs, RELEASE_CONSUMERS[language], RELEASE_RUN_S,
                    RELEASE_BACKLOG_EVENTS)
            for way, kind, target in RELEASE_FEEDS if language == "python" else ():
                jobs = Job(new, node, way, kind=kind), Job(old, node, way, kind=kind)
                compare("client_python_%s_%s_over_release" % (way, kind), jobs, target, RELEASE_RUN_S)
        node.kill()


def main() -> None:
    os.environ["SLUICE_BENCH"] = "1"
    words = sys.argv[1:]
    if len(words) == 2 and words[0] == "release":
        release(words[1])
    elif words not in ([], ["producers"], ["consumers"]):
        sys.exit(__doc__)
    if words in ([], ["producers"]):
        producers()
    if words in ([], ["consumers"]):
        consumers()


if __name__ == "__main__":
    main()
