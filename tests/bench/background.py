#!/usr/bin/env python3
"""background.py - the cost of the work that follows the receipts. Each figure is the median of three pairs of runs.

Without an argument:
  backlog_*_two_threads_ratio     the time for a backlog of the index, the tree, the packs or the table, with
                                  jobs.threads 2 over that with 1

With `all_on`, from a single run:
  all_on_cpu_us                   three nodes with a bucket and a table: the busiest node's processor time for an
                                  event, until the events are freed

With the directory of another build's sluiced, which `make bench-release` passes; this build over that one:
  release_tree_cpu_ratio          a node's processor time to make its tree again
  disk_read_by_log_ratio          bytes that this build's single node has read from the disk, over its log's bytes
  release_all_on_busiest_ratio    all_on_cpu_us
  release_all_on_cpu_ratio        the same for the sum of all nodes

SLUICE_BENCH_RELEASE_ONLY: `tree` for the first two of these, or `all_on` for the last two.
SLUICE_BENCH_EVENTS: the events of a run (default 3 million).
"""
import glob
import os
import pathlib
import shutil
import statistics
import sys
import time
from collections.abc import Callable

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e/rigs"))
from archive import EVENTS, cpu_ns, generate  # noqa: E402
from sluice_cluster import Cluster  # noqa: E402
from sluice_node import BIN, WORK, Node, wait_until  # noqa: E402

PAIRS = int(os.environ.get("SLUICE_BENCH_PAIRS", 3))


def files(node: Node, pattern: str) -> list[str]:
    return glob.glob(os.path.join(node.data, pattern))


def has_indexes(node: Node) -> bool:
    return len(files(node, "log/*.idx")) == len(files(node, "log/[0-9]*.seg")) - 1


def has_tree(node: Node) -> bool:
    """By the rows of userspace/services/audit/tree/tiles.h."""
    tiles = EVENTS // 256
    return sum(map(os.path.getsize, files(node, "tree/tiles"))) >= 48 * (2 * tiles - tiles.bit_count())


def has_packs(node: Node) -> bool:
    return len(files(node, "log/[0-9]*.seg")) == 1


def has_table(node: Node) -> bool:
    return node.status().table.rows == EVENTS


def wait(node: Node, *conditions: Callable[[Node], bool]) -> None:
    wait_until(lambda: all(holds(node) for holds in conditions), "the work is done", 600)


def print_ratios(run: Callable[..., dict], base: object, other: object) -> None:
    pairs = [{side: run(side) for side in ((base, other) if i % 2 else (other, base))} for i in range(PAIRS)]
    for name in pairs[0][base]:
        print("bench %s_ratio %.2f ratio" % (name, statistics.median(p[other][name] / p[base][name] for p in pairs)))
        print("#", ", ".join("%.5g / %.5g" % (p[other][name], p[base][name]) for p in pairs), flush=True)


def backlogs() -> None:
    with Node("whole") as whole:
        generate(whole, EVENTS)
        wait(whole, has_indexes, has_tree)

    def seconds(done: Callable[[Node], bool], lacks: str = "", **settings: object) -> float:
        node = Node("copy", log__scrub_bytes_per_s=0, audit__sign_interval_s=0, **settings)
        shutil.copytree(whole.data, node.data, ignore=shutil.ignore_patterns(lacks))
        os.sync()
        with node:
            begun = time.monotonic()
            wait(node, done)
            took = time.monotonic() - begun
        shutil.rmtree(node.home)
        return took

    print_ratios(lambda n: {
        "backlog_index_two_threads": seconds(has_indexes, "*.idx", jobs__threads=n),
        "backlog_tree_two_threads": seconds(has_tree, "tiles", jobs__threads=n),
        "backlog_pack_two_threads": seconds(has_packs, jobs__threads=n, log__pack_after_s=0),
        "backlog_table_two_threads": seconds(has_table, jobs__threads=n, table__url=WORK + "/copy/lake",
                                             table__delay_s_max=4),
    }, 1, 2)


def one_node(binaries: str, reads: list[float]) -> dict:
    node = Node("one")
    node.binaries = binaries
    with node:
        generate(node, EVENTS)
        wait(node, has_indexes, has_tree)
        words = pathlib.Path("/proc/%d/io" % node.process.pid).read_text().split()
        reads.append(int(words[words.index("read_bytes:") + 1]) / node.status().archive.segment_bytes)
    os.remove(node.data + "/tree/tiles")
    with node:
        wait(node, has_tree)
        tree_ns = sum(int((task / "schedstat").read_text().split()[0])
                      for task in pathlib.Path("/proc/%d/task" % node.process.pid).iterdir()
                      if (task / "comm").read_text() in ("sluice-tree\n", "sluice-pool\n"))
    shutil.rmtree(node.home)
    return {"release_tree_cpu": tree_ns / EVENTS}


def all_on(binaries: str) -> list[float]:
    """Returns each node's nanoseconds for an event."""
    cluster = Cluster("all/node", tls=False, archive__url=WORK + "/all/bucket", archive__local_days=0,
                      archive__delay_s_max=10, table__url=WORK + "/all/lake", table__delay_s_max=10,
                      # These are the defaults of sluiced.
                      log__segment_bytes="64MiB", dedupe__memory_bytes_max="256MiB", peer__election_ms=300)
    for node in cluster:
        node.binaries = binaries
    cluster.start()
    cluster.init()
    generate(cluster.leader(), EVENTS)
    last = cluster.leader().status().commit_index
    for node in cluster:
        wait(node, has_tree, lambda n: n.status().archive.first_local_index > last)
    wait_until(lambda: any(map(has_table, cluster)), "a node has written the table", 600)
    spent = [cpu_ns(node) / EVENTS for node in cluster]
    cluster.stop()
    shutil.rmtree(WORK + "/all")
    return spent


def all_on_costs(binaries: str) -> dict[str, float]:
    spent = all_on(binaries)
    return {"release_all_on_busiest": max(spent), "release_all_on_cpu": sum(spent)}


def release(earlier: str) -> None:
    only = os.environ.get("SLUICE_BENCH_RELEASE_ONLY")
    if only in (None, "tree"):
        reads: dict[str, list[float]] = {earlier: [], BIN: []}
        print_ratios(lambda binaries: one_node(binaries, reads[binaries]), earlier, BIN)
        print("bench disk_read_by_log_ratio %.2f ratio" % statistics.median(reads[BIN]))
    if only in (None, "all_on"):
        print_ratios(all_on_costs, earlier, BIN)


if __name__ == "__main__":
    if sys.argv[1:] == ["all_on"]:
        print("bench all_on_cpu_us %.2f us" % (max(all_on(BIN)) / 1000))
    elif len(sys.argv) > 1:
        release(os.path.abspath(sys.argv[1]))
    else:
        backlogs()
