"""test_datagram_queue.py - datagrams that reach a node without a leader are stored once, or their loss is reported."""
import socket
from concurrent.futures import ThreadPoolExecutor

import pytest

from recorder import Recorder, all_have_receipts, check_receipts, more_receipts
from sluice_cluster import Cluster
from sluice_node import FULL, SEED, Node, admin, batch_bytes, ev, expect_equal, free_port, trade, wait_until, wire

DATAGRAMS = 600_000 if FULL else 5_000
GROUPS = ("239.1.1.1", "239.1.1.2")


def delivered(node: Node) -> int:
    return next(node.ask(admin.AdminRequest(ledger=admin.LedgerRequest()))).ledger.datagrams_delivered


def in_flight(node: Node) -> int:
    return next(node.ask(admin.AdminRequest(ledger=admin.LedgerRequest()))).ledger.total.in_flight


def spilled(node: Node) -> int:
    return next(node.ask(admin.AdminRequest(ledger=admin.LedgerRequest()))).ledger.total.spilled


def send(node: Node, numbers: range) -> None:
    """Sends trades of about 128 bytes without ids, as fast as the node reads them."""
    before = delivered(node)
    burst = 200 if "rmem_max" in str(node.status_notes()) else 20_000  # what its socket holds
    with socket.socket(type=socket.SOCK_DGRAM) as s:
        for sent, n in enumerate(numbers, 1):
            s.sendto(trade("udp", b"", n, padding=70), ("127.0.0.1", node.port))
            if sent % burst == 0 or sent == len(numbers):
                wait_until(lambda: delivered(node) >= before + sent, "the node reads the datagrams")


def stored(node: Node, source: str) -> list[int]:
    events = (ev.Event.FromString(raw) for _, _, raw in node.tail())
    return sorted(e.trade.sequence for e in events if e.source == source)


def lists(node: Node, code: str) -> bool:
    return code in node.cluster_status()["codes"]


def started(cluster: Cluster) -> None:
    cluster.start()
    cluster.init()
    cluster.healthy()


def send_feed(port: int, numbers: list[int]) -> None:
    with socket.socket(type=socket.SOCK_DGRAM) as s:
        s.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_IF, socket.inet_aton("127.0.0.1"))
        for n in numbers:
            datagram = batch_bytes([trade("feed", b"", n)], seq=n, producer="feed")
            for group in GROUPS:
                s.sendto(datagram, (group, port))


def test_a_standby_stores_its_datagrams_after_a_failover() -> None:
    cluster, port = Cluster("queue", 6, second_region=4), free_port()
    standby = cluster[4]
    lines = ("%s: {group: '%s:%d', interface: lo}" % (line, group, port) for line, group in zip("ab", GROUPS))
    standby.configure({**standby.keys, "ingest.feeds.f": "{%s}" % ", ".join(lines)})
    started(cluster)
    standby.insist("config", "set", "gaps.wait_ms", "50")
    tcp = Recorder("tcp", lambda: standby.port, SEED, {wire.NOT_LEADER, wire.OVERLOADED})
    cluster.together()
    for n in 1, 2, 3:
        cluster[n].kill()
    tcp.start()
    tcp.go.set()
    senders = ThreadPoolExecutor()
    without_ids = ("send", "--generate", "10", "--no-ids", "--address", "127.0.0.1:%d" % standby.port, "--source")
    patient = senders.submit(standby.cli, *without_ids, "patient", "--retry", "forever")
    hasty = senders.submit(standby.cli, *without_ids, "hasty", code=1)
    send(standby, range(DATAGRAMS))
    send_feed(port, [1, 2, 3, 5, 6])
    wait_until(lambda: spilled(standby) == DATAGRAMS + 5, "all datagrams are spilled, and only one copy of the feed's")
    assert standby.json("ledger")["events"]["total"]["inFlight"] >= DATAGRAMS + 5
    assert b"--retry forever, which assigns" in hasty.result().stderr
    standby.cli("cluster", "failover", "--to", "2", "--yes")
    patient.result()
    more_receipts([tcp], 1)
    tcp.go.clear()
    all_have_receipts([tcp])
    for left in range(DATAGRAMS, 0, -50_000):
        wait_until(lambda: in_flight(standby) < left, "the queue shrinks")
    standby.ledger()
    cluster.together()
    wait_until(lambda: not lists(standby, "datagrams_spilled"), "the problem clears")
    assert stored(standby, "udp") == list(range(DATAGRAMS))
    assert stored(standby, "feed") == [1, 2, 3, 5, 6]
    assert len(stored(standby, "patient")) == 10
    check_receipts(standby, [tcp])
    gaps = wait_until(lambda: standby.json("gaps", code=None)["gaps"], "the gap is open")
    expect_equal([(int(g["first"]), int(g["last"])) for g in gaps], [(4, 4)], "the gaps")
    cluster.stop()


def test_a_commit_after_the_refusal_doubles_nothing() -> None:
    """The leader appends the first attempts, but they are committed only after the standby has queued them."""
    cluster = Cluster("late", 4, second_region=4)
    *voters, standby = cluster
    started(cluster)
    leader = cluster.leader()
    followers = [voter for voter in voters if voter is not leader]
    for follower in followers:
        follower.pause()
    send(standby, range(500))
    wait_until(lambda: lists(standby, "datagrams_spilled"), "datagrams wait")
    assert standby.json("ledger")["events"]["total"]["inFlight"] == 500
    for follower in followers:
        follower.resume()
    standby.ledger()
    cluster.together()
    assert stored(leader, "udp") == list(range(500))
    cluster.stop()


@pytest.mark.parametrize("spill, code", [("0", "datagrams_queued"), ("1GiB", "datagrams_spilled")])
def test_a_rejoining_node_obeys_a_pause_and_its_queue_closes_the_gap(spill: str, code: str) -> None:
    cluster = Cluster("rejoin-" + spill, 4, tls=False, second_region=4, ingest__udp__spill_bytes_max=spill)
    *voters, standby = cluster
    started(cluster)
    standby.insist("config", "set", "gaps.producers", "feed")
    cluster.together()

    def send_batch(node: Node, n: int) -> None:
        with socket.socket(type=socket.SOCK_DGRAM) as s:
            s.sendto(batch_bytes([trade("feed", b"", n)], seq=n, producer="feed"), ("127.0.0.1", node.port))

    send_batch(voters[0], 1)
    wait_until(lambda: stored(standby, "feed"), "the first batch is stored")
    for voter in voters:
        voter.kill()
    wait_until(lambda: not any(peer.connected_ns for peer in standby.status().peers), "the standby is alone")
    send_batch(standby, 2)
    wait_until(lambda: lists(standby, code), "the second batch is queued")
    standby.pause()
    for voter in voters:
        voter.start()
    leader = cluster.leader(voters)
    send_batch(leader, 3)
    wait_until(lambda: leader.json("gaps", code=None)["gaps"], "the queued batch is a gap")
    leader.insist("cluster", "pause")
    standby.resume()
    cluster.together()
    assert (stored(leader, "feed"), in_flight(standby)) == ([1, 3], 1)
    leader.insist("cluster", "resume")
    wait_until(lambda: not leader.json("gaps", code=None)["gaps"], "the gap closes")
    assert stored(leader, "feed") == [1, 2, 3]
    cluster.stop()


def test_without_a_spill_a_full_queue_and_a_stop_report_their_losses() -> None:
    cluster = Cluster("full", ingest__udp__queue_bytes_max="1MiB", ingest__udp__spill_bytes_max=0)
    node = cluster[2]
    started(cluster)
    cluster[1].kill()
    cluster[3].kill()
    send(node, range(8000))
    wait_until(lambda: lists(node, "datagram_queue_full"), "the queue is full")
    node.stop()
    cluster.start()
    reasons = node.ledger()["events"]["reasons"]
    expect_equal(reasons["not_leader"] + reasons["stopping"], 8000, "refused events")
    node.heard("stops with %d queued events" % reasons["stopping"])
    cluster.stop()
