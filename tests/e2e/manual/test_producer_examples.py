"""test_producer_examples.py - the programs in deploy/examples/producers store every event once, although the leader is
killed and a node falls silent. They run side by side, by the commands of docs/send/producers.md.

`deploy/deps.sh test producers` installs their languages.
"""
import contextlib
import csv
import json
import os
import re
import shutil
import signal
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from pages import section
from sluice_cluster import Cluster
from sluice_node import ROOT, WAIT_S, WORK, Node, expect, expect_equal, free_port, wait_until

BATCH_EVENTS = 100  # a pipe has room for two such batches
COMPILE_S = 4 * WAIT_S


class Producer:
    """A running example. Its events have the name of its language as their source, and their number as their size."""

    def __init__(self, command: list[str]) -> None:
        self.name, self.given = command[0], 0
        self.log = Path(WORK, self.name + ".log")
        env = dict(os.environ, GOCACHE=os.path.join(ROOT, "build/go-cache"), SLUICE_TOKEN="", SLUICE_RETRY="forever",
                   JDK_JAVA_OPTIONS="-XX:TieredStopAtLevel=1 -XX:+UseSerialGC")  # these make Java start faster
        with self.log.open("w") as log:
            self.process = subprocess.Popen(command, cwd=os.path.join(ROOT, "deploy/examples/producers"), env=env,
                                            stdin=subprocess.PIPE, stderr=log, text=True, start_new_session=True)

    def write(self, text: str) -> None:
        assert self.process.stdin is not None
        self.process.stdin.write(text)
        self.process.stdin.flush()

    def give(self, events: int, blanks: int = 0) -> None:
        lines = []
        for n in range(self.given + 1, self.given + events + 1):
            event = {"type": "trade", "source": self.name, "timestamp": time.time_ns(), "symbol": "A", "price": 1,
                     "size": n, **({"id": str(n)} if n % 2 else {})}
            lines.append(json.dumps(event) + " " * blanks + "\n")
        self.write("".join(lines))
        self.given += events

    def has_failed_at(self, node: Node) -> bool:
        expect(self.process.poll() is None, self.name, "has ended:", self.log.read_text())
        return re.search(r"%s: (?!status)" % node.keys["http.listen"], self.log.read_text()) is not None


@pytest.fixture(name="cluster")
def three_nodes() -> Iterator[Cluster]:
    for missing in [p for p in ("go", "javac", "node") if not shutil.which(p)]:
        pytest.skip("there is no " + missing)
    cluster = Cluster("examples")
    for node in cluster:
        node.configure({**node.keys, "http.listen": "127.0.0.1:%d" % free_port()})
    cluster.start()
    cluster.init()
    yield cluster
    cluster.stop()


@pytest.fixture(name="producers")
def examples(cluster: Cluster) -> Iterator[list[Producer]]:
    commands = re.findall(r"\| `(.*) \$NODES` \|", section("docs/send/producers.md", "Go, Java and Node"))
    expect_equal(len(commands), 3, "commands on the page")
    producers = [Producer(c.split() + ["http://" + node.keys["http.listen"] for node in cluster]) for c in commands]
    yield producers
    for p in producers:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(p.process.pid, signal.SIGKILL)  # `go run` has a child
        p.process.wait()


def test_faults(cluster: Cluster, producers: list[Producer]) -> None:
    """each example gets past a silent node and a killed leader, takes slow and long input, and reports a bad line"""
    def give_batches() -> None:
        for p in producers:
            p.give(BATCH_EVENTS)

    def all_are_stored() -> bool:
        return cluster[3].status().events >= sum(p.given for p in producers)

    # The silent node has the first batches in its sockets, and offers them again when it wakes up.
    cluster.lead(cluster[2])
    cluster[1].pause()
    give_batches()
    wait_until(lambda: all(p.has_failed_at(cluster[1]) for p in producers), "all leave the silent node", COMPILE_S)
    wait_until(all_are_stored, "the first batches are stored")
    cluster[1].resume()
    cluster.together()

    # A single line is sent although the next one is unfinished. Equal lines without ids are separate events.
    equal = json.dumps({"type": "trade", "source": "equal", "timestamp": time.time_ns(), "symbol": "A", "price": 1,
                        "size": 1})
    expected = cluster[3].status().events + 2 * len(producers)
    for missing in len(producers), 0:
        for p in producers:
            p.write(equal + "\n ")
        wait_until(lambda: cluster[3].status().events + missing == expected, "the single lines are stored")

    leader = cluster.leader()
    give_batches()
    leader.kill()
    give_batches()
    for p in producers:
        p.give(BATCH_EVENTS, blanks=12_000)  # more than a body may have
        p.process.communicate("a bad line without an end", timeout=3 * WAIT_S)
        said = p.log.read_text()
        expect(p.process.returncode == 1 and "decode_malformed" in said and "refused events: 1\n" in said, said)
    cluster.together()
    for p in producers:
        table = cluster.leader().cli("query", "--source", p.name, "--format", "csv").stdout.decode()
        sizes = sorted(int(row["size"]) for row in csv.DictReader(table.splitlines()))
        expect_equal(sizes, list(range(1, p.given + 1)), "the events of " + p.name)
