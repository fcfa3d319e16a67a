#!/usr/bin/env python3
"""age.py [DAYS] - what an old node costs beside a young one. The cluster ages by so many days, by default 400.

  age_cpu_ratio               CPU time of three nodes for the same segments, queries, statuses and scrapes, on the last
                              day over a tenth of that age
  age_opened_ratio            the same for the different files that they open in their logs
  age_memory_ratio            the same for their resident memory
  age_replace_ms              from the death of an old node until its replacement counts all events
  age_drill_ms                `sluice archive drill` of the old cluster
  age_opened_ten_times_ratio  different files that a node opens for one new segment, with DAYS / 4 old ones over a tenth
  age_names_cpu_ratio         CPU time of a light load with 68,000 more names in the log's directory, over without. The
                              names are those of no stubs, so this shows only the cost of reading the directory
"""
import contextlib
import http.client
import os
import sys
import time
from collections.abc import Callable
from typing import NamedTuple

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e/rigs"))
from age_rig import AgingCluster, add_segments, cpu_s, log_of, opened_in, unpacked_node  # noqa: E402
from job_rig import reached  # noqa: E402
from measure import put  # noqa: E402
from sluice_node import WORK, Node, expect, read_proc, stored, trade  # noqa: E402

NAMES = 68000


class Costs(NamedTuple):
    cpu: float
    opened: int
    memory: int


def paced(rounds: int, pause_s: float, work: Callable[[], None]) -> None:
    """Takes the same time however fast the work is, so that periodic jobs take equally many steps."""
    begun = time.monotonic()
    for n in range(1, rounds + 1):
        work()
        time.sleep(max(0, begun + n * pause_s - time.monotonic()))


def costs_on(day: int, aging: AgingCluster) -> Costs:
    def work() -> None:
        aging.add_segment()
        for node in aging.cluster:
            node.status()
            node.cli("query", "--count", "--from", time.strftime("%FT%TZ", time.gmtime(aging.now_ns() / 1e9 - 60)))
            with contextlib.closing(http.client.HTTPConnection(node.keys["http.listen"])) as scrape:
                scrape.request("GET", "/metrics")
                scrape.getresponse().read()

    aging.age_to(day)
    aging.catch_up()
    paced(2, 2, work)  # the first query, and jobs that are still behind, read the days that have just passed
    with contextlib.ExitStack() as stack:
        opened = [stack.enter_context(opened_in(log_of(node))) for node in aging.cluster]
        before_s = sum(map(cpu_s, aging.cluster))
        paced(6, 1.5, work)
        used_s = sum(map(cpu_s, aging.cluster)) - before_s
    pages = sum(int(read_proc("%d/statm" % node.process.pid).split()[1]) for node in aging.cluster)
    costs = Costs(used_s, sum(len(set(names)) for names in opened), pages * os.sysconf("SC_PAGE_SIZE"))
    print("day %d: %.2f s of CPU time, %d files, %d bytes of memory" % (day, *costs), file=sys.stderr)
    return costs


def old_cluster(days: int) -> None:
    aging = AgingCluster("old")
    aging.first.set("retention.days", str(days * 365 // 400))
    young, old = costs_on(days // 10, aging), costs_on(days, aging)
    expect(aging.first.status().first_index > 1, "retention has removed the oldest days")
    for name, before, after in zip(Costs._fields, young, old):
        put("age_%s_ratio" % name, after / before, "ratio")
    for name, work in ("replace", aging.replace_node), ("drill", aging.drill):
        begun = time.monotonic()
        work()
        put("age_%s_ms" % name, 1000 * (time.monotonic() - begun), "ms")
    aging.cluster.stop()


def opened_ratio(n: int) -> float:
    node, counts = unpacked_node("opened"), []
    for more in n, 9 * n - 1:
        add_segments(node, more)
        with opened_in(log_of(node)) as names:
            add_segments(node, 1)
        counts.append(len(set(names)))
    node.stop()
    return counts[1] / counts[0]


def names_ratio() -> float:
    def work() -> None:
        stored(node.port, [trade("feed", os.urandom(8))])
        node.cli("query", "--from", "1m ago", "--limit", "1")

    def used_s() -> float:
        work()
        reached(node, "archived,indexed")
        before_s = cpu_s(node)
        paced(24, 0.5, work)
        return cpu_s(node) - before_s

    with Node("names", log__segment_bytes="1MiB", log__segment_age_s_max=4, log__scrub_bytes_per_s=0,
              dedupe__memory_bytes_max="16MiB", archive__url=os.path.join(WORK, "names-bucket")) as node:
        young_s = used_s()
        for n in range(NAMES):
            empty = log_of(node).parent / ("empty-%d" % (n // 1000))  # a file has a limited number of links
            empty.touch()
            os.link(empty, log_of(node) / ("%016x-%016x-%016x.aged" % (n, n, n)))
        return used_s() / young_s


if __name__ == "__main__":
    age = int(sys.argv[1]) if len(sys.argv) > 1 else 400
    old_cluster(age)
    put("age_opened_ten_times_ratio", opened_ratio(max(age // 40, 3)), "ratio")
    put("age_names_cpu_ratio", names_ratio(), "ratio")
