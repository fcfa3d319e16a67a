"""test_log_cache.py - readers that keep up get recent records from memory, and checks still read the disk."""
import pathlib
import re

import pytest
import requests

from archive_rig import LARGE, send, send_large
from job_rig import reached
from sluice_cluster import Cluster
from sluice_node import WAIT_S, Node, expect, expect_equal, free_port, sanitizer, wait_until

SMALL = {"log__segment_bytes": "1MiB", "log__pack_padded_after_s": 86400}
RECORDS = 20  # more than a segment


def with_metrics(node: Node) -> Node:
    node.configure({**node.keys, "http.listen": "127.0.0.1:%d" % free_port()})
    return node


def cache(node: Node) -> dict[str, int]:
    text = requests.get("http://%s/metrics" % node.keys["http.listen"], timeout=WAIT_S).text
    return {name: int(value) for name, value in re.findall(r"^sluice_log_cache_(\w+) (\d+)$", text, re.M)}


def expect_events(node: Node, events: int) -> None:
    expect_equal(sum(1 for _ in node.tail()), events, "the events of `tail`")
    expect_equal(len(node.cli("query", "--order", "log", "--format", "csv").stdout.splitlines()), 1 + events,
                 "the lines of a query")  # by time, it would scan stripes


def test_leader_and_followers_read_from_memory() -> None:
    cluster = Cluster("cached", tls=False, **SMALL)
    for node in cluster:
        with_metrics(node)
    cluster.start()
    cluster.init()
    leader = cluster.leader()
    for i in range(RECORDS):
        send(leader, "single-%d" % i, 1)
    last = send_large(leader, "batches", RECORDS)
    for node in cluster:
        reached(node, "indexed", last)
        expect_events(node, RECORDS * (1 + LARGE))
        counts = cache(node)
        expect(counts["hits_total"] >= 3 * 2 * RECORDS, "index, tail and query hit on node", node.number, counts)
    for node in cluster:
        node.stop()


def test_the_scrub_finds_damage_in_records_that_are_cached() -> None:
    with Node("damaged", log__scrub_pause_s=1, **SMALL) as node:
        send_large(node, "batches", RECORDS)
        with min(pathlib.Path(node.data).glob("log/0*.seg")).open("r+b") as segment:
            segment.seek(1 << 19)
            segment.write(b"damage")
        expect_events(node, RECORDS * LARGE)
        wait_until(lambda: any(p["code"] == "log_damaged" for p in node.json("status")["problems"]),
                   "the damage is a problem")


def test_the_cache_can_be_switched_off() -> None:
    with with_metrics(Node("uncached", log__cache_bytes_max=0)) as node:
        send(node, "few", 3)
        expect_events(node, 3)
        expect_equal(set(cache(node).values()), {0}, "the metrics")


def test_a_node_under_ulimit_v_takes_no_address_space_for_the_cache_or_wide_outputs() -> None:
    def size_and_cache(*wrap: str) -> tuple[int, int]:
        node.start(("env", "MALLOC_ARENA_MAX=1", *wrap))
        status = pathlib.Path("/proc/%d/status" % node.process.pid).read_text(encoding="utf-8")
        result = int(re.findall(r"VmSize:\s+(\d+)", status)[0]) << 10, cache(node)["limit_bytes"]
        node.stop()
        return result

    if sanitizer():
        pytest.skip("a sanitizer takes more memory than the node")
    node = with_metrics(Node("limited", ingest__workers=1, ingest__tcp__connections_max=512))
    free_size, free_cache = size_and_cache()
    size, cached = size_and_cache("prlimit", "--as=%d" % (1 << 60))
    expect(cached == 0 < free_cache, "the caches:", cached, free_cache)
    expect(size < free_size - free_cache - (256 << 20), "the address spaces:", size, free_size)
