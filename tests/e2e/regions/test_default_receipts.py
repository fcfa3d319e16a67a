"""test_default_receipts.py - with two regions, receipts wait for both unless somebody has chosen otherwise, and go on
as DEGRADED without the other region.
"""
import contextlib
import itertools
import json
import os
import signal
import socket
import sys
import time
from collections.abc import Iterator

import pytest

from link_rig import Reader, events_of
from sluice_cluster import Cluster
from sluice_node import ROOT, WAIT_S, Node, Stream, expect_equal, trade, wait_until, wire
from target_servers import Nats

sys.path.insert(0, os.path.join(ROOT, "userspace/python"))
import sluice

STANDBYS = 4, 5, 6
numbers = itertools.count(1)


@pytest.fixture(scope="module")
def cluster() -> Cluster:
    six = Cluster("defaults", 6, tls=False, second_region=4)
    six.start()
    six.init(1)
    six.healthy()
    setting(six, "region.wait_ms", "30000")
    return six


def setting(cluster: Cluster, key: str, value: str) -> None:
    cluster.leader().cli("config", "set", key, value)
    for node in cluster.running():
        wait_until(lambda n=node: value.encode() in n.cli("config", "get", key).stdout, "each node has the setting")


@contextlib.contextmanager
def frozen_standbys(cluster: Cluster) -> Iterator[None]:
    for n in STANDBYS:
        cluster[n].process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        for n in STANDBYS:
            cluster[n].process.send_signal(signal.SIGCONT)


def durability(node: Node, asked: int = 0) -> int:
    """The stream's timeout is below 30 s, so a receipt that waits for such a region.wait_ms fails."""
    with Stream(node.port, timeout=20, durability=asked) as stream:
        return int(stream.batch([trade("defaults", b"%d" % next(numbers))]).durability)


def critical(node: Node) -> list[str]:
    return [p["code"] for p in node.json("status", code=None)["problems"] if p["severity"] == "critical"]


def test_a_collector_sends_further_books_but_keeps_its_messages_until_both_regions_have_them(cluster: Cluster) -> None:
    def unacknowledged() -> int:
        return int(nats.ask([("CONSUMER.INFO.events.sluice", {})])[0]["num_ack_pending"])

    leader, sizes = cluster.leader(), list(range(1, 3501))
    message = json.dumps([{"symbol": "A", "orderbook": {"bids": [{"price": 1, "size": n}]}} for n in sizes]).encode()
    with Nats() as nats, Reader(leader.port, "nats", "events", "--servers", nats.url, "--source", "books"), \
            socket.create_connection(("127.0.0.1", nats.port), WAIT_S) as publisher:
        with frozen_standbys(cluster):
            publisher.sendall(b'CONNECT {"verbose":false}\r\nPUB events.a %d\r\n%s\r\n' % (len(message), message))
            wait_until(lambda: len(events_of(leader, "books")) == len(sizes), "all four batches are in the log")
            expect_equal(unacknowledged(), 1, "the messages that NATS keeps")
        wait_until(lambda: unacknowledged() == 0, "the message is acknowledged")
    expect_equal(leader.ledger()["streams"]["region_degraded"], 0, "degraded receipts")
    expect_equal([e.orderbook.bids[0].size for e in events_of(leader, "books")], sizes, "the order")


def test_a_producer_or_an_operator_can_choose_quorum(cluster: Cluster) -> None:
    expect_equal(durability(cluster[1]), wire.REGION, "the default")
    setting(cluster, "durability.trade", "quorum")
    expect_equal([durability(cluster[1]), durability(cluster[1], wire.REGION)], [wire.QUORUM, wire.REGION], "as set")
    setting(cluster, "durability.trade", "auto")
    expect_equal([durability(cluster[1]), durability(cluster[1], wire.QUORUM)], [wire.REGION, wire.QUORUM], "as asked")


def test_receipts_degrade_without_waiting_while_the_other_region_is_unreachable(cluster: Cluster) -> None:
    leader = cluster.leader()
    setting(cluster, "region.wait_ms", "300")
    with frozen_standbys(cluster), sluice.Client("127.0.0.1:%d" % leader.port) as client:
        expect_equal([durability(cluster[n]) for n in (1, 2, 3)], [wire.DEGRADED] * 3, "the default")
        wait_until(lambda: critical(leader) == ["region_down"], "the status has a critical problem")
        event = {"symbol": "A", "time_ns": time.time_ns(), "price": 1, "size": 1}
        expect_equal(client.send(event, source="python", ids="random").degraded, 1, "Python's default")
        expect_equal(client.send(event, source="python", ids="random", durability="quorum").degraded, 0, "its choice")
    setting(cluster, "region.wait_ms", "30000")
    cluster.healthy()
    expect_equal(durability(leader), wire.REGION, "afterwards")


def test_receipts_degrade_at_once_after_a_failover(cluster: Cluster) -> None:
    expect_equal(durability(cluster[1]), wire.REGION, "before")
    before = len(events_of(cluster.leader(), "defaults"))
    for n in 1, 2, 3:
        cluster[n].kill()
    cluster[4].cli("cluster", "failover", "--to", "2", "--yes")
    expect_equal(len(events_of(cluster.leader(), "defaults")), before, "the events that had a receipt")
    expect_equal([durability(cluster[n]) for n in STANDBYS], [wire.DEGRADED] * 3, "after the failover")
    expect_equal(critical(cluster[4]), ["region_down"], "the critical problems")
    for n in 1, 2, 3:
        cluster[n].start()
    cluster[4].cli("cluster", "rejoin")
    cluster.healthy()
    expect_equal(durability(cluster[4]), wire.REGION, "after the rejoin")


@pytest.mark.needs("test_receipts_degrade_at_once_after_a_failover")
def test_with_a_region_of_one_node_the_default_is_quorum(cluster: Cluster) -> None:
    for n, expected in (1, wire.REGION), (2, wire.QUORUM):
        cluster[4].cli("cluster", "remove", str(n), "--yes")
        cluster.members.pop(n).kill()
        expect_equal(durability(cluster.leader()), expected, "without node %d" % n)
    expect_equal(critical(cluster.leader()), [], "the critical problems")
