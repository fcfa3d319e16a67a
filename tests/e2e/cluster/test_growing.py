"""test_growing.py - a single node becomes three, and three become 3 + 3 in two regions: with the commands of
docs/reference/clusters.md, and under load while nodes are killed. No receipt is lost, and no event is stored twice.
"""
import os
import subprocess
import time

import pytest

from pages import commands_of
from recorder import Recorder, all_have_receipts, check_receipts, more_receipts, seeded
from sluice_cluster import Cluster
from sluice_node import BIN, Stream, expect, expect_equal, trade, wait_until, wire

seed, chance = seeded()
LATER = {wire.NOT_LEADER, wire.OVERLOADED, wire.STOPPING, wire.REGION_UNREACHABLE}


@pytest.fixture(scope="module", autouse=True)
def shared():
    global cluster, first, recorders
    cluster = Cluster("growing", 7, second_region=4)
    first = cluster[1]
    recorders = [Recorder("load-%d" % n, lambda: first.port, seed, LATER) for n in range(2)]


def add(*numbers, code=0):
    """On a busy machine a node may answer too late. Then an operator gives the command again."""
    args = ("cluster", "add", *[cluster[n].place for n in numbers])
    return first.insist(*args) if code == 0 else first.cli(*args, code=code)


def refused(done, *words):
    """One sentence on stderr, with these words."""
    text = done.stderr.decode()
    expect(text.startswith("sluice: ") and text.count("\n") == 1, "one sentence, not:", text)
    for word in words:
        expect(word in text, "%r in:" % word, text)


def start_alone(node):
    """As after the installation: without peer.listen."""
    with_peers = node.keys
    node.configure({k: v for k, v in with_peers.items() if not k.startswith("peer.")})
    node.start()
    with Stream(node.port) as s:
        s.batch([trade("alone", b"%d" % node.number, 1)])
    return with_peers


def test_page():
    """the commands of docs/reference/clusters.md, with their configuration"""
    commands_of("docs/reference/clusters.md", r"\b74(?=[56][1-6$])", "grow", "grow6.yaml",
                ("node 2 is a voter, node 3 is a voter\n", "node 6 is a standby\n", " generate/"),
                title="Growth from one node")


@pytest.mark.prepares
def test_alone():
    """a single node with events gets an address, and works alone as before"""
    with_peers = start_alone(first)
    for r in recorders:
        r.start()
        r.go.set()
    more_receipts(recorders, 100)
    cluster[2].start()
    refused(add(2, 3, code=4), "peer.listen")
    first.stop()
    first.configure(with_peers)
    first.start()
    more_receipts(recorders, 100)
    expect_equal([m["address"] for m in first.cluster_status()["members"]], [first.peer], "its address")


@pytest.mark.prepares
def test_refused():
    """what cannot grow is refused in a sentence, and the node works alone as before"""
    stranger = cluster[7]
    with_peers = start_alone(stranger)
    stranger.stop()
    stranger.configure(with_peers)
    stranger.start()
    refused(add(2, code=4), "two voters or more at once")
    refused(add(2, 7, code=4), "node 7", "another cluster")
    refused(add(2, 3, code=4), "node 3", "does not answer")  # it does not run
    first.cli("cluster", "add", cluster[2].place, "2=127.0.0.1:1", code=2)
    first.cli("cluster", "add", cluster[2].place, "3=" + cluster[2].peer, code=2)
    refused(first.cli("cluster", "init", *[cluster[n].place for n in (1, 2, 3)], code=4), "sluice cluster add")
    stranger.stop()
    del cluster.members[7]
    expect_equal(len(first.cluster_status()["members"]), 1, "members")
    more_receipts(recorders, 10)


@pytest.mark.prepares
def test_three():
    """one node becomes three under load, although a new node and the first one are killed meanwhile"""
    cluster[3].launch()
    wait_until(cluster[3].serves, "node 3 waits")
    for victim in (cluster[3], first):
        with open(os.devnull, "wb") as null:
            command = subprocess.Popen([os.path.join(BIN, "sluice"), "cluster", "add", cluster[2].place,
                                        cluster[3].place], stdout=null, stderr=null,
                                       env=dict(os.environ, SLUICE_SOCKET=first.socket))
        time.sleep(chance.random() * 2)  # any moment
        victim.kill()
        command.kill()
        command.wait()
        victim.start()
        more_receipts(recorders, 10)
        voters = sum(m["voter"] for m in first.cluster_status()["members"])
        expect(voters in (1, 3), "voters:", voters)
    wait_until(lambda: add(2, 3, code=None).returncode == 0, "the cluster has three nodes")
    cluster.healthy()
    cluster.leader().kill()
    cluster.leader()
    for m in cluster:
        if m.process and not m.runs():
            m.start()
    cluster.healthy()
    more_receipts(recorders, 10)


@pytest.mark.prepares
def test_six():
    """three nodes become 3 + 3, and the second region takes over"""
    for n in (4, 5, 6):
        cluster[n].launch()
        wait_until(cluster[n].serves, "node %d waits" % n)
    add(4, 5, 6)
    cluster.healthy()
    expect_equal([m["voter"] for m in first.cluster_status()["members"]], [True] * 3 + [False] * 3, "voters")
    with Stream(first.port, durability=wire.REGION) as s:
        expect_equal(s.batch([trade("both", b"1", 1)]).durability, wire.REGION, "durability")
    first.cli("cluster", "switchover", "--to", "2")
    more_receipts(recorders, 10)


def test_everything_is_there():
    """all six nodes have every event with a receipt, once"""
    for r in recorders:
        r.go.clear()
    all_have_receipts(recorders)
    print("     the longest time without a receipt: %.2f s" % max(r.longest for r in recorders))
    cluster.together()
    for m in (first, cluster[4]):  # and with the same chain the others have the same
        check_receipts(m, recorders)
    cluster.stop()
    for m in cluster:
        m.verify()
