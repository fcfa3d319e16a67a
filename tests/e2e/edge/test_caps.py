"""test_caps.py - tables of a fixed size announce that they fill up, and gaps of removed events give way."""
import time

import requests

from releases import earlier, needs_releases
from report_rig import commit, commit_streams, lose_batches, part, prune_all
from sluice_cluster import Cluster
from sluice_node import BIN, WAIT_S, Node, ev, expect, expect_equal, free_port, stored, wait_until


def near(node: Node) -> list[str]:
    return [p["subject"] for p in node.json("status")["problems"] if p["code"] == "cap_near"]


def test_gaps_of_removed_events() -> None:
    """a table full of gaps is a problem, and has room again after a prune"""
    address = f"127.0.0.1:{free_port()}"
    with Node("expired", http__listen=address, log__segment_bytes="1MiB") as node:
        lose_batches(node, 1024)
        expect_equal(near(node), ["producer_runs"], "the caps that are near")
        metrics = requests.get(f"http://{address}/metrics", timeout=WAIT_S).text
        expect('sluice_cap_used{cap="producer_runs"} 1024\n' in metrics, metrics)
        expect_equal(metrics.count("sluice_cap_limit{"), 19, "caps with a known use")
        prune_all(node)
        wait_until(lambda: node.status().gaps.gaps == 0, "the gaps are dropped")
        expect_equal(near(node), ["producer_runs"], "the caps that are near, while the producers count as active")
        lose_batches(node, 1, "today")
    listed = node.json("gaps", "--dir", node.data, code=1)["gaps"]
    expect_equal([g["producer"] for g in listed], ["today0"], "the gaps of the directory")


def upgrade(node: Node) -> None:
    node.stop()
    node.binaries = BIN
    node.start()


@needs_releases
def test_beside_the_previous_release() -> None:
    """beside 0.5, the tables stay the same and an untracked book is doubtful; the finish makes room"""
    cluster = Cluster("mixed", 3, tls=False)
    for member in cluster:
        member.binaries = earlier("0.5")
    cluster.start()
    cluster.init(1)
    cluster.healthy()
    upgrade(cluster[1])
    upgrade(cluster[2])
    cluster.healthy()
    node, now = cluster[1], time.time_ns()
    commit_streams(node, 4096)
    stored(node.port, [ev.Event(type=ev.ORDERBOOK, source="x", id=b"1", symbol="A", timestamp_ns=now,
                                orderbook={"is_snapshot": True}).SerializeToString()], host=node.host)
    book = part("x/A/books", now // 10**6, now // 10**6, is_time=True)
    commit(node, book, state={"name": "x"})
    cluster.together()
    expect_equal(node.status().gaps.counts, cluster[3].status().gaps.counts, "the counts of both releases")
    expect(b"no room to track" in node.cli("book", "A", "--json", code=1).stdout, "the book is shown as sound")
    expect(b"may be missing" in node.cli("query", "--count").stderr, "the query does not warn")
    expect_equal(near(node), ["streams"], "the caps that are near")
    upgrade(cluster[3])
    node.insist("cluster", "upgrade", "finish")
    cluster.together()
    commit(cluster[3], book)
    cluster.together()
    expect_equal([m.status().gaps.counts.streams for m in cluster], [4098] * 3, "streams, with the marker")
    expect_equal(near(node), [], "the caps that are near")
    cluster.stop()
