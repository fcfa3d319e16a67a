"""test_caps.py - tables of a fixed size announce that they fill up, and gaps of removed events give way."""

import requests

from report_rig import lose_batches, prune_all
from sluice_node import WAIT_S, Node, expect, expect_equal, free_port, wait_until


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
        expect_equal(metrics.count("sluice_cap_limit{"), 20, "caps with a known use")
        prune_all(node)
        wait_until(lambda: node.status().gaps.gaps == 0, "the gaps are dropped")
        expect_equal(near(node), ["producer_runs"], "the caps that are near, while the producers count as active")
        lose_batches(node, 1, "today")
    listed = node.json("gaps", "--dir", node.data, code=1)["gaps"]
    expect_equal([g["producer"] for g in listed], ["today0"], "the gaps of the directory")
