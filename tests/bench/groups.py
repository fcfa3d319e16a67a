#!/usr/bin/python3
"""groups.py - how long a consumer group's shares stay unread after a member joins, exits, crashes or vanishes.

Three nodes and each member have their own network namespace, so this needs root. The members are `sluice tail --group`,
at two followers. A producer sends trades of 50 symbols every 50 ms. Each time runs from the change until the members
have the expected shares, and have printed trades of all symbols that were sent after that.
"""
import contextlib
import itertools
import json
import os
import re
import ssl
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path

sys.dont_write_bytecode = True
sys.path[:0] = [os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", f) for f in ("e2e/rigs", "netns")]
from cluster_lab import NetCluster
from lab import Net
from measure import PAIRS, put
from sluice_node import BIN, WORK, Node, Stream, expect_equal, trade, wait_until

SYMBOLS, SHARES, PACE_S = 50, 16, 0.05
serials = itertools.count()


class Member:
    def __init__(self, net: Net, node: Node, files: dict[str, str]) -> None:
        self.output = Path(WORK, "member-%d" % next(serials))
        self.log = self.output.with_suffix(".log")
        command = [os.path.join(BIN, "sluice"), "tail", "--group", "bench", "--json", "--socket", node.socket,
                   *("--%s=%s" % item for item in files.items())]
        with self.output.open("wb") as out, self.log.open("wb") as err:
            self.process = subprocess.Popen(command, stdout=out, stderr=err, preexec_fn=net.join)

    def shares(self) -> int:
        expect_equal(self.process.poll(), None, self.log.read_text())
        return int(["0", *re.findall(r"reads (\d+) of", self.log.read_text())][-1])

    def symbols_of(self, source: str) -> set[str]:
        lines = self.output.read_text().split("\n")[:-1]
        return {json.loads(line)["symbol"] for line in lines if json.dumps(source) in line}


def send(stream: Stream) -> str:
    """Sends a trade of each symbol, and returns their source."""
    source = "round-%d" % next(serials)
    expect_equal(stream.batch([trade(source, b"%d" % n, n) for n in range(SYMBOLS)]).refused, 0, "refused trades")
    return source


def settle(stream: Stream, *members: Member) -> None:
    def is_balanced() -> bool:
        send(stream)
        time.sleep(PACE_S)
        return all(m.shares() == SHARES // len(members) for m in members)
    wait_until(is_balanced, "the members have equal parts", 120)
    source = send(stream)
    wait_until(lambda: sum(len(m.symbols_of(source)) for m in members) == SYMBOLS, "all symbols are read")


@contextlib.contextmanager
def timed(name: str) -> Iterator[None]:
    start = time.monotonic()
    yield
    put("group_%s_s" % name, time.monotonic() - start, "s")


def main() -> None:
    cluster = NetCluster("groups")
    cluster.start()
    cluster.init()
    cluster.healthy()
    leader, reader = cluster.leader(), cluster.pki.client("reader", "bench")
    producer = cluster.pki.client("producer", "bench")
    tls = ssl.create_default_context(cafile=producer["ca"])
    tls.load_cert_chain(producer["cert"], producer["key"])
    with cluster.switch.inside():
        stream = leader.stream(tls=tls)
    near, far = cluster.others(leader)
    stays, machine = Member(cluster.switch.cable(10), near, reader), cluster.switch.cable(11)
    settle(stream, stays)
    endings: dict[str, Callable[[Member], object]] = {
        "exit": lambda m: m.process.terminate(), "crash": lambda m: m.process.kill(),
        "vanish": lambda _: cluster.switch.lose(11, far.number)}
    for name in PAIRS * ["exit", "crash"] + ["vanish"]:
        with timed("join"):
            other = Member(machine, far, reader)
            settle(stream, stays, other)
        with timed(name):
            endings[name](other)
            settle(stream, stays)
        other.process.kill()
        other.process.wait()
    stays.process.kill()
    cluster.stop()


if __name__ == "__main__":
    main()
