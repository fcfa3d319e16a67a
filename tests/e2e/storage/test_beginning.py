"""test_beginning.py - real daemons remove the oldest segments of their log: new nodes, nodes that were away, restarts,
backups and restored directories begin with what is left.
"""
import json
import os
import pathlib
import re
import shutil
import signal
import urllib.request

import pytest

from archive_rig import send_large
from sluice_cluster import Cluster, new_member
from sluice_node import WAIT_S, WORK, Failed, Node, Stream, client_frame, expect, free_port, trade, wait_until, wire

EVENTS = 12000


def send(at, source, events=EVENTS):
    at.cli("send", "--generate", str(events), "--source", source, "--address", "127.0.0.1:%d" % at.port)


def first_file(member):
    """The first record that is still on the disk, in a segment or a pack. The markers of packs begin otherwise."""
    names = [f for f in os.listdir(os.path.join(member.data, "log")) if f.startswith("0")]
    return min(int(f[17:33] if f.endswith(".seg") else f[:16], 16) for f in names if f.endswith((".seg", ".pack")))


def count(member, *options):
    return int(json.loads(member.cli("query", "--count", "--json", "--barrier", *options).stdout)["events"])


def end_of(member):
    """An index behind all events that have receipts, even if this node has just lost the lead."""
    count(member)
    return member.status().commit_index + 1


def prune(leader, members, source="old", kept="new"):
    """Forgets all events of that source, and waits until the files are gone everywhere."""
    place = end_of(leader)
    send(leader, kept)
    leader.insist("log", "prune", "--before", str(place), "--yes")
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
    cluster.healthy()
    for m in cluster:
        cluster.init(at=m.number)  # again, although the entry that it has written is gone
    new = cluster.member(4)
    new.launch()
    wait_until(new.serves, "node 4 serves")
    expect(b"sluice cluster add" in cluster.init(at=4, code=4).stderr, "what a new node is told")
    cluster.leader().insist("cluster", "add", cluster[4].place)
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


def test_paused_node():
    """a node that has answered queries, and stands still while its segments are removed, finds the new events"""
    cluster = Cluster("paused", 3, tls=False, log__segment_bytes="8MiB")
    cluster.start()
    cluster.init()
    cluster.healthy()
    leader = cluster.leader()
    paused = next(m for m in cluster if m is not leader)
    send(leader, "first", 10)
    expect(count(paused) == 10, "the first events")
    paused.process.send_signal(signal.SIGSTOP)
    others = [m for m in cluster if m is not paused]
    send(cluster.leader(others), "old", 15 * EVENTS)  # the sockets hold less than a segment
    prune(cluster.leader(others), others)
    paused.process.send_signal(signal.SIGCONT)
    cluster.together()
    wait_until(lambda: '"event":"base"' in paused.stderr(1000), "it has taken the others' base")
    expect(count(paused, "--source", "new") == EVENTS, "events are missing:", count(paused, "--source", "new"))
    cluster.stop()


def removed_and_open(member):
    """The files of the log that are removed, and still take space because the node has them open."""
    names, directory = [], "/proc/%d/fd" % member.process.pid
    for fd in os.listdir(directory):
        try:
            names.append(os.readlink(os.path.join(directory, fd)))
        except FileNotFoundError:
            continue
    return [name for name in names if name.endswith((".seg (deleted)", ".idx (deleted)"))]


def test_scrub_lets_go():
    """the scrub closes a segment that is removed while it reads it, which would take two minutes"""
    with Node("scrub", log__segment_bytes="8MiB", log__scrub_bytes_per_s="64KiB") as node:
        send(node, "old", 100000)
    with node:  # the scrub begins with the first segment
        prune(node, [node])
        wait_until(lambda: not removed_and_open(node), "the node has closed it")
        expect('"event":"scrub"' not in node.stderr(1000), "the scrub complains")


def test_space_comes_back():
    """nobody who has read old segments once keeps them open"""
    http = free_port()
    node = Node("frees", log__segment_bytes="1MiB", http__listen="127.0.0.1:%d" % http,
                peer__listen="127.0.0.1:%d" % free_port())
    with_peers = node.keys
    node.configure({k: v for k, v in with_peers.items() if not k.startswith("peer.")})
    node.start()
    with Stream(node.port) as s:
        s.batch([trade("first", b"1")])
    send(node, "old")
    node.kill()  # the start reads the log
    node.configure(with_peers)
    node.start()
    with Stream(node.port) as s:
        s.batch([trade("first", b"1", 7)])  # the comparer reads the first one
    others = [new_member(n, "frees-%d" % n, None) for n in (2, 3)]
    for m in others:
        m.launch()
        wait_until(m.serves, "node %d serves" % m.number)
    node.insist("cluster", "add", *(m.place for m in others))  # they fetch it
    expect(count(node) == EVENTS + 1 and len(list(node.tail())) == EVENTS + 1, "a query, and a tail")
    with urllib.request.urlopen("http://127.0.0.1:%d/subscribe?from=first&format=ndjson" % http, timeout=WAIT_S) as f:
        f.readline()
    with Stream(node.port, hello=False) as s:
        s.send(client_frame(1, wire.Hello(protocol=1, reads=True).SerializeToString()))
        s.send(client_frame(4, wire.Subscribe(from_first=True).SerializeToString()))
        wait_until(lambda: s.next().events.events, "a subscription has events")
    send(node, "between")
    place = end_of(node)
    send(node, "new")
    node.insist("log", "prune", "--before", str(place), "--yes")
    for m in [node] + others:
        wait_until(lambda m=m: first_file(m) > 1 or send(node, "more", 2000), "%s removes segments" % m.home)
        try:
            wait_until(lambda m=m: not removed_and_open(m), "%s has closed them" % m.home)
        except Failed as e:
            e.add_note("open: %s" % removed_and_open(m))
            raise
    for m in [node] + others:
        m.stop()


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


def test_backup_goes_on():
    """a backup continues although the node has removed every segment that both had"""
    node = Node("quiet", log__segment_age_s_max=1, audit__sign_interval_s=3600)  # the test counts the records
    node.start()
    send(node, "old", 100)
    backup = os.path.join(WORK, "quiet-backup")
    last = max(index for index, _, _ in node.tail()) + 1
    wait_until(lambda: node.status().commit_index == last, "the segment is sealed")
    node.cli("backup", backup)
    send(node, "new", 100)
    wait_until(lambda: node.status().commit_index > last, "the log goes on")
    node.cli("log", "prune", "--before", str(last + 1), "--yes")
    wait_until(lambda: first_file(node) == last + 1, "the old segments are removed")
    expect(node.json("backup", backup)["copiedFrom"] == last + 1, "the backup goes on behind its end")
    node.cli("backup", backup)
    node.stop()
    restored = backup + "-restored"
    node.cli("restore", "--from", backup, "--to", restored, "--at", str(last), "--verify")
    node.cli("log", "verify", backup)
    for where, source in ((backup,), "new"), ((backup, "--as-of", str(last)), "old"), ((restored,), "old"):
        counts = node.cli("query", "--dir", *where, "--group-by", "source").stdout.decode().split()
        expect(counts == ["100", source], "events in", where, counts)


def test_growth():
    """a single node that has removed its first segments becomes one of three"""
    node = Node("grows", log__segment_bytes="1MiB")
    node.start()
    node.stop()
    node.configure({**node.keys, "peer.listen": "127.0.0.1:%d" % free_port()})  # the base keeps this old address
    node.start()
    send(node, "old")
    prune(node, [node])
    node.stop()
    node.configure({**node.keys, "peer.listen": "127.0.0.1:%d" % free_port()})
    node.start()
    others = [new_member(n, "grows-%d" % n, None) for n in (2, 3)]
    for m in others:
        m.launch()
        wait_until(m.serves, "node %d serves" % m.number)
    node.insist("cluster", "add", *(m.place for m in others))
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
    lost = json.loads(cluster.leader().cli("query", "--source", "alone", "--limit", "1", "--barrier", "--format",
                                           "json").stdout)["ingestionId"]
    lost_backup = os.path.join(WORK, "lost-backup")
    lost_end = cluster.leader().json("backup", lost_backup)["lastIndex"]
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
    prune(cluster.leader(), [], source="newest", kept="last")
    wait_until(lambda: first_file(cluster[4]) > lost_end or send(cluster.leader(), "more", 2000), "the files are gone")
    told = cluster[4].cli("tail", "--no-follow", "--after", lost, code=4).stderr.decode()
    kept = re.search(r"failover has removed events: continue after (1-(\d+)-2047)", told)
    expect(kept, "a prune hides the failover:", told)
    told = cluster[4].cli("tail", "--no-follow", "--after", kept[1], code=1).stderr.decode()
    expect("retention has removed the next events, and the log begins" in told, told)
    told = cluster[4].cli("backup", lost_backup, code=4).stderr.decode()
    expect("has taken back the last events" in told and "--at %s`" % kept[2] in told, told)
    cluster.stop()
    for m in cluster:
        m.verify()


def with_larger_segments(name):
    """Returns a cluster with several segments, and its node whose segments are twice as large as the others'."""
    cluster = Cluster(name, tls=False, log__pack_padded_after_s=86400, log__scrub_pause_s=1)
    node = cluster[2]
    node.configure({**node.keys, "log.segment_bytes": "2MiB"})
    cluster.start()
    cluster.init()
    send_large(cluster.lead(cluster[1]), "large", 45)
    cluster.together()
    return cluster, node


def prune_small_segments(cluster, pruned):
    """Returns the first record that is left."""
    first = int(sorted(pathlib.Path(cluster[1].data).glob("log/0*.seg"))[pruned].name[17:33], 16)
    cluster.leader().insist("log", "prune", "--before", str(first), "--yes")
    wait_until(lambda: first_file(cluster[1]) == first_file(cluster[3]) == first, "the others remove their segments")
    return first


def rot(segment):
    with segment.open("r+b") as f:
        f.seek(200000)
        f.write(b"rot" * 2000)


def damage_of(node):
    return "".join(p["text"] for p in node.json("status")["problems"] if p["code"] == "log_damaged")


def test_damage_of_a_single_node_is_critical():
    with Node("rotten", log__segment_bytes="1MiB", log__pack_padded_after_s=86400, log__scrub_pause_s=1) as node:
        send_large(node, "large", 25)
        segment = min(pathlib.Path(node.data).glob("log/0*.seg"))
        good = pathlib.Path(shutil.copy(segment, node.home))
        rot(segment)
        wait_until(lambda: "there is no other node" in damage_of(node), "the damage is a problem")
        node.cli("status", "--check", code=1)
        good.replace(segment)
        wait_until(lambda: not damage_of(node), "a good file ends it")


@pytest.mark.parametrize("pruned", [1, 2])
def test_repair_with_larger_segments(pruned):
    """a node that has lost its oldest segment mends its log although the others have pruned a part of that segment"""
    cluster, node = with_larger_segments("larger-%d" % pruned)
    node.stop()
    first = prune_small_segments(cluster, pruned)
    min(pathlib.Path(node.data).glob("log/0*.seg")).unlink()
    node.launch()
    node.heard("the log begins after index %d now" % (first - 1))
    cluster.together()
    expect(count(node) == count(cluster[1]) > 0, "it has the events of the others")
    cluster.stop()
    node.cli("log", "verify", node.data)


def test_rot_that_the_others_have_pruned():
    """all nodes list damage that nobody can repair, and the runbook's steps end it"""
    cluster, node = with_larger_segments("hopeless")
    prune_small_segments(cluster, 1)
    cluster.together()
    rot(segment := min(pathlib.Path(node.data).glob("log/0*.seg")))
    wait_until(lambda: "the other nodes have removed these entries" in damage_of(cluster[1]), "another node lists it")
    cluster[1].cli("cluster", "status", code=1)
    cluster[1].cli("cluster", "ok-to-stop", "3", code=1)
    node.stop()
    verified = node.cli("log", "verify", node.data, code=1)
    expect(segment.name.encode() in verified.stdout + verified.stderr, "the file is named", verified)
    segment.unlink()
    node.launch()
    node.heard("whole again")
    cluster.together()
    expect(count(node) == count(cluster[1]) > 0, "it has the events of the others")
    wait_until(lambda: not damage_of(cluster[1]), "the problem ends")
    cluster.stop()
