"""test_returned_readers.py - a named reader that has had its rollback starts in the lost region, which has not heard
of the failover. Its results are right once that region has rejoined."""
import os
import threading
import time
from collections.abc import Iterator
from typing import Any

import pytest

import sluice
from sluice_cluster import Cluster
from sluice_node import Node, wait_until
from test_given_up import kill, launch, two_regions

pytestmark = pytest.mark.filterwarnings("ignore::sluice.GapWarning")


def send(node: Node, *numbers: int) -> None:
    sluice.Client("127.0.0.1:%d" % node.port).send(
        [{"id": n, "time": time.time_ns(), "symbol": "S%d" % n, "price": "1", "size": "1"} for n in numbers],
        source="feed", durability="quorum")


def place(position: object) -> tuple[int, ...]:
    return tuple(map(int, str(position).split("-")[1:]))


class Program:
    """Keeps its results from run to run, but no position and no generation. It undoes what it is told to."""

    def __init__(self, name: str, group: bool) -> None:
        self.name, self.group = name, group
        self.results: dict[int, tuple[int, ...]] = {}  # the position of each id
        self.rollbacks = 0

    def undo(self, after: object) -> None:
        self.results = {n: at for n, at in self.results.items() if at <= place(after)}
        self.rollbacks += 1

    def on_assign(self, given: sluice.Assignment) -> None:
        for _, after, rollback in given.granted:
            if rollback:
                self.undo(after)

    def start(self, node: Node) -> None:
        options: dict[str, Any] = {"group": True, "shares": 1, "on_assign": self.on_assign} if self.group else {}
        self.subscription = sluice.Client("127.0.0.1:%d" % node.port).subscribe(self.name, start="first", **options)
        self.thread = threading.Thread(target=self.read, daemon=True)
        self.thread.start()

    def read(self) -> None:
        while True:
            try:
                for batch in self.subscription.batches(wait=0.01):
                    arrived = {int(str(event.id)): place(event.ingestion_id) for event in batch}
                    batch.commit()
                    self.results = self.results | arrived
                return
            except sluice.RollbackError as error:
                self.undo(error.position)

    def stop(self) -> None:
        self.subscription.close()
        self.thread.join()

    def has(self, *numbers: int) -> None:
        wait_until(lambda: sorted(self.results) == list(numbers), "%s has the results %s" % (self.name, numbers))


def run(node: Node, programs: list[Program], *numbers: int) -> None:
    for program in programs:
        program.start(node)
    for program in programs:
        program.has(*numbers)
        program.stop()
    wait_until(lambda: not any(s["held"] for s in node.json("subscription", "list")), "no share is held")


@pytest.fixture
def cluster() -> Iterator[Cluster]:
    c = two_regions("returned")
    c.healthy()
    yield c
    kill(c)


def test_a_reader_that_has_returned_to_the_lost_region_is_rolled_back_again(cluster: Cluster) -> None:
    one, two = [cluster[n] for n in (1, 2, 3)], [cluster[n] for n in (4, 5, 6)]
    running, stopped, others = ([Program(name + "-fixed", False), Program(name + "-group", True)]
                                for name in ("running", "stopped", "others"))
    everybody = running + stopped + others
    send(one[0], 1, 2)
    run(one[0], everybody, 1, 2)
    cluster.together()
    for node in two:
        node.kill()
    send(one[0], 3)
    run(one[0], everybody, 1, 2, 3)  # these grants are lost too, but come before the failover

    kill(cluster)
    launch(*two)
    two[0].insist("cluster", "failover", "--to", "2", "--yes")
    send(two[0], 10)
    run(two[0], everybody, 1, 2, 10)

    kill(cluster)
    launch(*one)
    send(one[0], 4)
    run(one[0], running + stopped, 1, 2, 4, 10)

    kill(cluster)
    launch(*two)
    send(two[0], 11)
    for program in running:
        program.start(two[0])
        program.has(1, 2, 4, 10, 11)
    assert [program.rollbacks for program in everybody] == [1] * 6

    launch(*one)
    for node in one:
        node.heard("a reader of running-fixed has started in the lost region")
        wait_until(lambda node=node: not os.listdir(node.data + "/orphans.unchecked"), "the file is checked")
    for program in running:
        program.has(1, 2, 10, 11)
    send(two[0], 12)
    for program in running:
        program.has(1, 2, 10, 11, 12)
        program.stop()
    run(two[0], stopped + others, 1, 2, 10, 11, 12)
    assert [program.rollbacks for program in everybody] == [2, 2, 2, 2, 1, 1]
