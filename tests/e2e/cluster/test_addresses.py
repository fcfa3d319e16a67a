"""test_addresses.py - members get new addresses, and a new node takes that of a dead one."""
import shutil

from sluice_cluster import Cluster, new_member
from sluice_node import expect, expect_equal, free_port, stored, trade


def start_at(node, peer=None):
    node.peer = peer or "127.0.0.1:%d" % free_port()
    node.configure({**node.keys, "peer.listen": node.peer})
    node.start()


def refused(at, place, words):
    text = at.cli("cluster", "add", place, code=None).stderr.decode()
    expect(words in text, text)


def replace_in_place(cluster, old, new):
    dead = cluster.members.pop(old)
    dead.kill()
    start_at(cluster.member(new), dead.peer)
    cluster[1].insist("cluster", "replace", str(old), cluster[new].place, "--yes")
    expect_equal({m["node"] for m in cluster.healthy()["members"]}, set(cluster.members), "the members")
    cluster.together()


def test_all_voters_move():
    """a standby that was down meanwhile finds them, and so does a new node, whose log begins with the old addresses"""
    cluster = Cluster("moving", 4, second_region=4)
    cluster.start()
    cluster.init()
    cluster.together()
    cluster[4].stop()
    for n in (1, 2, 3):
        cluster[n].stop()
        start_at(cluster[n])
        cluster[n % 3 + 1].insist("cluster", "add", cluster[n].place)
        stored(cluster[n].port, [trade("moving", b"%d" % n)])
    cluster[4].start()
    cluster.together()
    cluster.second_region = 6
    replace_in_place(cluster, 3, 5)
    expect_equal(len(list(cluster[5].tail())), 3, "events")
    cluster.stop()


def test_copy_and_second_name():
    cluster = Cluster("named", tls=False)
    cluster.start()
    cluster.init()
    leader = cluster.lead(cluster[1])
    refused(leader, "1=127.0.0.1:%d" % free_port(), "transfer` first")
    cluster[3].stop()
    copy = new_member(3, "named-copy", None)
    shutil.copytree(cluster[3].data, copy.data)
    cluster[3].start()
    cluster.healthy()
    copy.start()
    refused(leader, copy.place, "this is a copy")
    copy.kill()
    name = cluster[2].peer.replace("127.0.0.1", "localhost")
    refused(leader, "2=" + name, "advertises another address")
    cluster[2].stop()
    cluster[2].configure({**cluster[2].keys, "peer.advertise": name})
    cluster[2].start()
    cluster.healthy()
    leader.insist("cluster", "add", "2=" + name)
    expect(b"localhost" in leader.cli("cluster", "members").stdout, "node 2 has its name")
    cluster.healthy()
    cluster.stop()


def test_refused_replacement_changes_nothing():
    cluster = Cluster("eight", 8, tls=False, second_region=4)
    cluster.start()
    cluster.init(numbers=range(1, 7))
    cluster[1].insist("cluster", "add", cluster[7].place, cluster[8].place)
    leader = cluster.leader()
    cluster[8].kill()
    start_at(cluster.member(9), cluster[8].peer)
    text = leader.cli("cluster", "replace", "8", cluster[9].place, "--yes", code=4).stderr.decode()
    expect("at most 8 members" in text, text)
    expect(cluster[8].peer in leader.cli("cluster", "members").stdout.decode(), "node 8 keeps its address")
    cluster.stop()
