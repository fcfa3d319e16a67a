"""test_restart_settings.py - a member that restarts without a leader admits datagrams by its latest settings."""
import socket
import time
from pathlib import Path

import pytest

from sluice_cluster import Cluster
from sluice_node import Node, ev, stored as receipt, trade, wait_until
from test_datagram_queue import started
from test_spill import isolate

DENIED = "127.0.0.9"


def probe(node: Node, source: str) -> None:
    """Sends an event of type 70, and a trade from DENIED. Returns when the node has read both."""
    def seen() -> int:
        return node.json("ledger", code=None)["datagrams"]["seen"]

    own = ev.Event(type=70, source=source, id=b"own", symbol="A", timestamp_ns=time.time_ns())
    own.custom.schema, own.custom.body = "news", b"text"
    before = seen()
    for address, datagram in ("127.0.0.1", own.SerializeToString()), (DENIED, trade(source, b"trade")):
        with socket.socket(type=socket.SOCK_DGRAM) as s:
            s.bind((address, 0))
            s.sendto(datagram, ("127.0.0.1", node.port))
    wait_until(lambda: seen() == before + 2, "the node reads the datagrams")


def admitted(cluster: Cluster, node: Node) -> list[tuple[str, bytes]]:
    node.ledger()
    cluster.together()
    events = (ev.Event.FromString(raw) for _, _, raw in node.tail())
    return sorted((e.source, e.id) for e in events if e.source != "filler")


def change(cluster: Cluster, number: str, verdict: str) -> None:
    cluster.leader().insist("config", "set", "type.news", number)
    cluster.leader().insist("config", "set", "source." + DENIED, verdict)
    cluster.together()


@pytest.mark.parametrize("start", ["genesis", "checkpoint"])
def test_a_recent_type_and_deny_rule_hold_until_they_are_changed(start: str) -> None:
    cluster = Cluster(start, tls=False)
    node = cluster[2]
    started(cluster)
    if start == "checkpoint":
        for batch in range(25):
            receipt(node.port, [trade("filler", b"%d-%d" % (batch, n), padding=900) for n in range(40)])
        wait_until(lambda: any(Path(node.data).glob("checkpoint/*")), "the node has a checkpoint")
    change(cluster, "70", "deny")
    isolate(node, [cluster[1], cluster[3]])
    node.kill()
    node.start()
    probe(node, "outage")
    assert b"type.news" not in node.cli("config", "get").stdout, "the store knows only what is committed"
    cluster[1].start()
    cluster[3].start()
    assert admitted(cluster, node) == [("outage", b"own")]
    change(cluster, "", "")
    probe(node, "recovered")
    assert admitted(cluster, node) == [("outage", b"own"), ("recovered", b"trade")]
    cluster.stop()


def test_settings_that_a_failover_has_lost_end_when_the_node_rejoins() -> None:
    cluster = Cluster("lost", 6, tls=False, second_region=4)
    node = cluster[1]
    started(cluster)
    cluster.together()
    for n in 4, 5, 6:
        cluster[n].kill()
    change(cluster, "70", "deny")
    for n in 1, 2, 3:
        cluster[n].kill()
    node.start()
    probe(node, "outage")
    node.pause()
    for n in 4, 5, 6:
        cluster[n].start()
    cluster[4].insist("cluster", "failover", "--to", "2", "--yes")
    node.resume()
    cluster.together()
    probe(node, "recovered")
    assert admitted(cluster, node) == [("outage", b"own"), ("recovered", b"trade")]
    cluster.stop()
