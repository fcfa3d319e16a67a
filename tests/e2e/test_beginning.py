#!/usr/bin/python3
"""test_beginning.py - real daemons remove the oldest segments of their log: new nodes, nodes that were away, restarts,
backups and restored directories begin with what is left.
"""
import json
import os
import sys

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from sluice_cluster import Cluster, Member  # noqa: E402
from sluice_node import WORK, Node, expect, free_port, main, wait_until  # noqa: E402

EVENTS = 12000


def send(at, source, events=EVENTS):
    at.cli("send", "--generate", str(events), "--source", source, "--address", "127.0.0.1:%d" % at.port)


def first_file(member):
    """The first record that is still on the disk."""
    names = [f for f in os.listdir(os.path.join(member.data, "log")) if f.endswith(".seg")]
    return min(int(name[17:33], 16) for name in names)


def count(member, *options):
    return int(json.loads(member.cli("query", "--count", "--json", "--barrier", *options).stdout)["events"])


def prune(leader, members, source="old", kept="new"):
    """Forgets all events of that source, and waits until the files are gone everywhere."""
    place = leader.status().last_index + 1
    send(leader, kept)
    leader.cli("log", "prune", "--before", str(place), "--yes")
    expect(count(leader, "--source", source) == 0, "forgotten events are found")
    expect(count(leader, "--source", kept) == EVENTS, "events are missing")
    for m in members:
        # A checkpoint behind the beginning lets the old segments go.
        wait_until(lambda m=m: first_file(m) > 1 or send(leader, "more", 2000), "%s has freed its disk" % m.home)
    return place


def test_members_begin_together():
    """a new node, and one that was away, begin where the others do"""
    cluster = Cluster("begins", 3)
    cluster.start()
    cluster.init()
    cluster.healthy()
    leader = cluster.leader()
    away = next(m for m in cluster if m is not leader)
    away.stop()  # it lacks entries that the others remove, so it needs their base
    send(cluster.leader(), "old")
    place = prune(cluster.leader(), cluster.running())
    away.start()
    new = cluster.member(4)
    new.launch()
    wait_until(new.serves, "node 4 serves")
    cluster.leader().cli("cluster", "add", cluster[4].place)
    cluster.healthy()
    cluster.together()
    for m in cluster:
        expect(1 < first_file(m) <= place, "node %d begins at" % m.number, first_file(m))
        expect(count(m, "--source", "new") == EVENTS, "node %d lacks events" % m.number)
    for m in cluster:
        m.stop()
        done = m.cli("log", "verify", m.data, "--json")
        expect(json.loads(done.stdout)["firstIndex"] > 1, done.stdout)
        m.start()
    cluster.healthy()
    expect(count(cluster[4], "--source", "new") == EVENTS, "events are lost by a restart")
    cluster.stop()


def test_copies():
    """a backup and a restored directory begin there, too, and a cluster begins with them"""
    node = Node("copies", log__segment_bytes="1MiB")
    node.start()
    send(node, "old")
    prune(node, [node])
    copy = Node("begins-anew")
    backup, restored = os.path.join(WORK, "begins-backup"), copy.data
    node.cli("backup", backup)
    node.cli("restore", "--from", backup, "--to", restored, "--verify")
    done = node.cli("query", "--dir", restored, "--source", "new", "--count", "--json")
    expect(json.loads(done.stdout)["events"] == EVENTS, done.stdout)
    done = node.cli("restore", "--from", backup, "--to", restored + "-early", "--at", "2", code=4)
    expect(b"begins with record" in done.stderr, done.stderr)
    node.stop()
    copy.start()
    expect(count(copy, "--source", "new") == EVENTS, "the copy lacks events")
    send(copy, "later")
    copy.stop()
    copy.start()
    expect(count(copy, "--source", "later") == EVENTS, "the copy lacks new events")
    copy.stop()


def test_growth():
    """a single node that has removed its first segments becomes one of three"""
    node = Node("grows", log__segment_bytes="1MiB")
    node.start()
    send(node, "old")
    prune(node, [node])
    node.stop()
    node.configure({**node.keys, "peer.listen": "127.0.0.1:%d" % free_port()})
    node.start()
    others = [Member(n, "grows-%d" % n, None) for n in (2, 3)]
    for m in others:
        m.launch()
        wait_until(m.serves, "node %d serves" % m.number)
    node.cli("cluster", "add", *(m.place for m in others))
    for m in others:
        expect(count(m, "--source", "new") == EVENTS, "node %d lacks events" % m.number)
        expect(first_file(m) > 1, "node %d has removed segments" % m.number)
        m.stop()
    node.stop()


def test_failover():
    """a region takes over with a pruned log; the other one comes back, and offers what it had alone"""
    cluster = Cluster("regions", 6, tls=False, second_region=4)
    cluster.start()
    cluster.init()
    cluster.healthy()
    one, two = list(cluster)[:3], list(cluster)[3:]
    send(cluster.leader(), "old")
    prune(cluster.leader(), cluster)
    cluster.together()
    for m in two:
        m.kill()
    send(cluster.leader(), "alone", 30)
    for m in one:
        m.kill()
    for m in two:
        m.launch()
    for m in two:
        wait_until(m.answers, "node %d can be asked" % m.number)
    wait_until(lambda: cluster[4].cli("cluster", "failover", "--to", "2", "--yes", code=None).returncode == 0,
               "region 2 takes over")
    cluster.leader()
    send(cluster.leader(), "gone")
    prune(cluster.leader(), [], source="gone", kept="newest")
    backup = os.path.join(WORK, "regions-backup")
    cluster.leader().cli("backup", backup)
    cluster.stop()
    for m in one:
        m.launch()
    done = cluster.leader().cli("backup", backup, code=4)  # it would replace what the cluster has now
    expect(b"has not heard of that failover" in done.stderr, done.stderr)
    for m in two:
        m.launch()
    wait_until(lambda: cluster[4].cli("cluster", "rejoin", code=None).returncode == 0, "region 1 is back")
    cluster.healthy()
    cluster[4].cli("cluster", "reconcile")
    for m in cluster:
        found = [count(m, "--source", source) for source in ("new", "alone", "newest")]
        expect(found == [0, 30, EVENTS], "node %d has" % m.number, found)
    cluster.stop()
    for m in cluster:
        m.verify()


if __name__ == "__main__":
    main([test_members_begin_together, test_copies, test_growth, test_failover])
