#!/usr/bin/python3
"""feeds.py - the processor time that the second copy of a feed's datagram, and the tracking of gaps, cost a node.

`sluice send` sends batches to groups on the loopback of a new network namespace, so this needs root. The time is that
of the worker and the cluster thread, with the kernel's part of receiving. Each case runs three times, in turn.
"""
import glob
import os
import statistics
import sys

sys.path[:0] = [os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", folder)
                for folder in ("e2e/rigs", "netns")]
from lab import BIN, Net, Node, node_numbers  # noqa: E402

DATAGRAMS, EVENTS = 30000, 10
A, B = ('{group: "239.1.1.%d:5000", interface: lo}' % n for n in (1, 2))
CASES = {"one line": {"f": {"a": A}}, "two lines": {"f": {"a": A, "b": B}}, "two feeds": {"f": {"a": A}, "g": {"b": B}}}


def used_ns(node: Node) -> int:
    total = 0
    for task in glob.glob("/proc/%d/task/*" % node.process.pid):
        with open(task + "/comm", encoding="ascii") as name, open(task + "/schedstat", encoding="ascii") as times:
            if name.read().startswith(("worker", "sluice-cluster")):
                total += int(times.read().split()[0])
    return total


def measure(net: Net, feeds: dict[str, dict[str, str]], producers: str = "*") -> float:
    """Nanoseconds for each datagram of one line."""
    with Node("node-%d" % next(node_numbers), net=net, ingest__feeds=feeds, ingest__workers=1) as node:
        node.set("gaps.producers", producers)
        before = used_ns(node)
        net.run("%s/sluice send --generate %d --batch %d --size 120 --types trade:1 --rate 500000 --interface lo "
                "--address 239.1.1.1:5000,239.1.1.2:5000" % (BIN, DATAGRAMS * EVENTS, EVENTS))
        node.settled(DATAGRAMS * sum(len(lines) for lines in feeds.values()))
        return (used_ns(node) - before) / DATAGRAMS


def main() -> None:
    net = Net()
    runs = [[measure(net, feeds) for feeds in CASES.values()] + [measure(net, CASES["one line"], "!*")]
            for _ in range(3)]
    first, lines, feeds, untracked = (statistics.median(case) for case in zip(*runs))
    print("the first copy of %d events: %.0f ns" % (EVENTS, first))
    print("the second copy, on another line: %.0f ns, %.2f of the first" % (lines - first, lines / first - 1))
    print("the second copy, through the dedupe index: %.0f ns, %.2f of the first" % (feeds - first, feeds / first - 1))
    print("the first copy without the tracking of gaps: %.0f ns, %.2f of that with it" % (untracked, untracked / first))


main()
