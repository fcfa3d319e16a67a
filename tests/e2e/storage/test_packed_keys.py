"""test_packed_keys.py - nodes without a bucket give up the dedupe runs of their packs, and still know every event."""
import glob
import json
import os
import time
import urllib.request

from releases import earlier, needs_releases
from sluice_cluster import Cluster
from sluice_node import BIN, WORK, Node, expect_equal, free_port, only_reason, places, stored, trade, wait_until

SOON = {"log__segment_bytes": "4MiB", "log__pack_after_s": 0, "log__pack_padded_after_s": 0,
        "dedupe__memory_bytes_max": "16MiB"}
BATCH, BATCHES = 1000, 240  # about twice the events that the table of the index holds
BEGUN_NS = time.time_ns() - 600 * 10**9


def event(i: int, source: str = "packed", n: int | None = None) -> bytes:
    return trade(source, b"%d" % i, i if n is None else n, when=BEGUN_NS + i * 1000)


def batch(number: int) -> list[bytes]:
    return [event(i) for i in range(number * BATCH, (number + 1) * BATCH)]


def fill(node: Node) -> dict[int, list]:
    """Returns the answers that some of the batches get when they come again."""
    node.set("skew.past_ms", "3600000")
    receipts = [stored(node.port, batch(number)) for number in range(BATCHES)]
    return {number: [(index, slot, "duplicate") for index, slot, _ in places(receipts[number], BATCH)]
            for number in range(0, BATCHES, 17)}


def gives_up_runs(node: Node) -> None:
    wait_until(lambda: 0 < node.status().dedupe_keys < (BATCHES - 40) * BATCH, "the oldest keys leave the index")


def knows_all(node: Node, answers: dict[int, list], new_source: str) -> None:
    for number, answer in answers.items():
        expect_equal(places(stored(node.port, batch(number)), BATCH), answer, "batch %d again" % number)
    with node.stream() as s:
        expect_equal(only_reason(s.batch([event(7, n=57)])), {"ID_CONFLICT"}, "other contents")
    late = [event(i, new_source) for i in range(0, BATCHES * BATCH, BATCH)]
    expect_equal(stored(node.port, late).accepted, len(late), "new events of those times")
    expect_equal(node.json("get", "--source", "packed", "1007")["symbol"], "SYM7", "an event by its id")
    node.cli("get", "--source", "packed", "none", code=1)


def first_pack(node: Node) -> str:
    return min(glob.glob(os.path.join(node.data, "log", "0*.pack")))


def test_one_node() -> None:
    """events stay known after a crash, without the index's files and in a restored log, until they are pruned"""
    node, restored = Node("one", **SOON), Node("restored", **SOON)
    with node:
        answers = fill(node)
        gives_up_runs(node)
        knows_all(node, answers, "first")
        node.kill()
        node.start()
        knows_all(node, answers, "second")
        node.cli("backup", backup := os.path.join(WORK, "backup"))
    node.cli("restore", "--from", backup, "--to", restored.data)
    with restored:
        gives_up_runs(restored)
        knows_all(restored, answers, "third")
        restored.cli("log", "prune", "--before", str(answers[17][0][0]), "--yes")
        expect_equal(stored(restored.port, batch(0)).accepted, BATCH, "pruned events")
        expect_equal(places(stored(restored.port, batch(17)), BATCH), answers[17], "the first events that are left")


def test_a_repeated_id() -> None:
    """get gives the event with the earliest timestamp, whether the other one is in memory, in a run or in a pack"""
    port = free_port()
    with Node("repeated", http__listen="127.0.0.1:%d" % port, **SOON) as node:
        def expect_earliest() -> None:
            for ident, symbol in ("5", "SYM5"), ("6", "SYM46"):
                expect_equal(node.json("get", "--source", "packed", ident)["symbol"], symbol, "sluice get " + ident)
                with urllib.request.urlopen("http://127.0.0.1:%d/events/packed/%s" % (port, ident)) as answer:
                    expect_equal(json.load(answer)["symbol"], symbol, "GET of " + ident)

        fill(node)
        gives_up_runs(node)
        node.stop()
        node.start()  # the table now has only the keys of the runs
        again = [trade("packed", b"5", 45, when=BEGUN_NS + 10**9), trade("packed", b"6", 46, when=BEGUN_NS - 10**9)]
        expect_equal(stored(node.port, again).accepted, 2, "the ids with other timestamps")
        expect_earliest()
        for number in range(BATCHES, 2 * BATCHES):
            stored(node.port, batch(number))
        gives_up_runs(node)
        expect_earliest()


def test_cluster() -> None:
    """a new node that has copied the packs knows their events, and so does a node that has repaired a pack. A look-up
    that meets damage has it repaired"""
    cluster = Cluster("keys", 3, tls=False, **SOON)
    cluster.start()
    cluster.init(1)
    cluster.healthy()
    answers = fill(cluster.leader())
    for node in cluster:
        gives_up_runs(node)
    late = cluster.member(4)
    late.start()
    cluster.leader().insist("cluster", "add", late.place)
    cluster.together()
    gives_up_runs(late)
    cluster.healthy()
    cluster.lead(late)
    knows_all(late, answers, "first")

    rotten = cluster.lead(cluster[3])
    said = rotten.said()
    with open(first_pack(rotten), "r+b") as f:
        os.pwrite(f.fileno(), bytes(1000), 200)
    with rotten.stream() as s:
        assert s.batch(batch(0)).accepted == 0
    rotten.heard("whole again", said)  # the scrub's next pass is an hour away
    cluster.healthy()

    damaged = cluster[2]
    damaged.stop()
    os.truncate(first_pack(damaged), 100)
    damaged.configure({**damaged.keys, "log.pack_after_s": 86400, "log.pack_padded_after_s": 86400})
    said = damaged.said()
    damaged.launch()
    damaged.heard("whole again", said)
    cluster.together()
    gives_up_runs(damaged)
    cluster.lead(damaged)
    knows_all(damaged, answers, "second")
    cluster.stop()


@needs_releases
def test_upgrade() -> None:
    """this build and the previous release find the keys in each other's packs"""
    node, old = Node("upgraded", **SOON), earlier("0.9")
    node.binaries = old
    with node:
        answers = fill(node)
        gives_up_runs(node)
    for binaries, source in (BIN, "first"), (old, "second"):
        node.binaries = binaries
        with node:
            knows_all(node, answers, source)
