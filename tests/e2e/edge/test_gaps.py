"""test_gaps.py - batch numbers that no node has stored become gaps in the log, which later arrivals close."""
import glob
import itertools
import json
import os
import random
import socket
import time

import pytest
import requests

from archive_rig import EAGER, archived, freed, send
from report_rig import ANSWER, commit, covered, part, report
from sluice_cluster import Cluster
from sluice_node import (WAIT_S, WORK, Node, batch_bytes, client_frame, expect, expect_equal, field, free_port,
                         number_field, stored, trade, wait_until)

URL = "http://127.0.0.1:%d" % free_port()
UDP = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)


class Producer:
    """One run of a producer. Batch n has two events, whose times follow from n, and whose ids begin with n."""

    def __init__(self, name):
        self.name, self.began = name, time.time_ns()

    def batch(self, n, events=2):
        return batch_bytes([trade("feed", b"%d %d %d" % (n, i, self.began), when=self.began + n % 10**6 * 10 + i)
                            for i in range(events)], seq=n, producer=self.name)

    def udp(self, to, *numbers, events=2):
        for n in numbers:
            UDP.sendto(self.batch(n, events), ("127.0.0.1", to.port))

    def tcp(self, to, *numbers):
        with to.stream() as s:
            for n in numbers:
                s.send(client_frame(2, number_field(1, 1) + field(2, self.batch(n))))
                receipt = s.receipt()
        return receipt


def listed(at, *options):
    return json.loads(at.cli("gaps", "--json", *options, code=None).stdout)


def ranges(at, *options):
    return [(int(g["first"]), int(g["last"])) for g in listed(at, *options)["gaps"] if g["state"] == "open"]


def has(at, producer, *wanted):
    wait_until(lambda: ranges(at, "--producer", producer.name) == list(wanted), "the gaps %s" % (wanted,))


def track(at, producers):
    at.insist("config", "set", "gaps.wait_ms", "50")
    at.insist("config", "set", "gaps.producers", producers)


def threads(at):
    return [open(t, encoding="utf-8").read().strip() for t in glob.glob("/proc/%d/task/*/comm" % at.process.pid)]


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node
    node = Node(http__listen=URL[len("http://"):])
    node.start()


def test_untracked():
    """a producer that nobody has named may use seq as it likes, and no thread runs for gaps"""
    Producer("token").tcp(node, 5, 900, 17)
    expect("sluice-gaps" not in threads(node) and "gaps" not in node.json("status"), "nothing is tracked")
    track(node, "!feed-off,feed*")
    for name in ("token", "feed-off", "feed-on"):
        Producer(name).tcp(node, 1, 3)
    has(node, Producer("feed-on"), (2, 2))
    expect_equal([r["producer"] for r in listed(node, "--runs")["runs"]], ["feed-on"], "the tracked producers")
    node.heard("the batch 2 of")
    expect(b"with 1 batch; 1 producer," in node.cli("status").stdout, "status counts in the singular")
    node.cli("gaps", "accept", "--all")
    node.cli("gaps", "dismiss", "feed-on")
    expect_equal(node.cli("gaps").stdout, b"there are no open gaps\n", "an empty list")


def tapped(at: Node, *options: str) -> list[bytes]:
    """The datagrams of a `sluice send --udp` of five events."""
    with socket.socket(type=socket.SOCK_DGRAM) as tap:
        tap.bind(("127.0.0.1", 0))
        tap.settimeout(WAIT_S)
        at.cli("send", "--udp", "--generate", "5", "--address", "%s:%d" % tap.getsockname(), *options)
        return [tap.recv(1 << 16) for _ in range(5 + 1)]


def test_sluice_send_is_tracked_without_a_setting() -> None:
    """The heartbeat reveals the loss of the last event. Processes with one name have no false gaps."""
    with Node("unasked") as at:
        at.set("gaps.wait_ms", "50")
        lossy, shared_name = tapped(at), zip(tapped(at, "--producer", "same"), tapped(at, "--producer", "same"))
        Producer("free").udp(at, 1, 2, 3, 10)
        for datagram in *itertools.chain(*shared_name), lossy[0], *lossy[2:4], lossy[5]:
            UDP.sendto(datagram, ("127.0.0.1", at.port))
        wait_until(lambda: ranges(at) == [(2, 2), (5, 5)], "exactly the lost datagrams are gaps")
        assert sorted(run["producer"][:11] for run in listed(at, "--runs")["runs"]) == ["same", "same", "sluice send"]

        at.set("gaps.producers", "!sluice*,free")
        for datagram in tapped(at)[::2]:
            UDP.sendto(datagram, ("127.0.0.1", at.port))
        Producer("free").udp(at, 1, 3)
        has(at, Producer("free"), (2, 2))
        assert len(listed(at, "--runs")["runs"]) == 4


def test_life_of_a_gap():
    """a gap is shown everywhere, its name stays text, and TCP, HTTP and an operator close it part by part"""
    p = Producer('feed "<b>\\\n\x1b')
    p.udp(node, 1, 2, 10)
    has(node, p, (3, 9))
    node.heard("`sluice gaps` lists all gaps")
    table = node.cli("gaps", code=1).stdout.decode()
    printed = table + node.stderr() + node.cli("log", "audit", node.data).stdout.decode()
    expect('feed "<b>\\??' in table and "\x1b" not in printed, printed)
    expect_equal(requests.get(URL + "/gaps", timeout=WAIT_S).json(), listed(node), "the answer over HTTP")
    expect_equal(requests.get(URL + "/gaps?limit=1001", timeout=WAIT_S).status_code, 400, "too high a limit")
    metrics = requests.get(URL + "/metrics", timeout=WAIT_S).text
    expect("sluice_gaps_open 1\n" in metrics and
           'sluice_producer_batches_missing{producer="feed \\"<b>\\\\\\n\x1b"} 7\n' in metrics, metrics)
    expect("1 open, with 7 batches" in node.cli("status").stdout.decode(), "status shows it")
    p.tcp(node, 5)
    requests.post(URL + "/ingest", data=p.batch(9), headers={"Content-Type": "application/x-protobuf"},
                  timeout=WAIT_S).raise_for_status()
    has(node, p, (3, 4), (6, 8))
    node.cli("gaps", "accept", p.name, "5", code=1)
    expect_equal(node.json("gaps", "accept", p.name, "7"), {"accepted": 3}, "the answer")
    expect_equal([(g["first"], g["state"]) for g in listed(node, "--closed", "--producer", p.name)["gaps"]],
                 [("5", "recovered"), ("9", "recovered"), ("6", "accepted")], "the closed gaps")
    batches = node.ledger()["batches"]
    expect_equal([batches[k] for k in ("received", "recovered", "missing", "accepted")], [7, 2, 2, 4], "the ledger")
    audit = node.cli("log", "audit", node.data).stdout.decode()
    expect("the batches 3 to 9 of" in audit and "gaps accept" in audit, audit)
    p.udp(node, 4, 3)
    has(node, p)
    node.cli("gaps", "dismiss", p.name)


def test_queries():
    """a query over the time of an open gap says so, and prints the same rows as before"""
    p = Producer("feed-q")
    p.udp(node, 1, 3)
    has(node, p, (2, 2))
    gap = listed(node)["gaps"][0]
    for times, count in (({}, 1), ({"from": gap["to"]}, 1), ({"to": gap["from"]}, 0),
                         ({"from": "2099-01-01T00:00Z"}, 0)):
        options = [word for key, value in times.items() for word in ("--" + key, value)]
        for where in ([], ["--dir", node.data]):
            done = node.cli("query", "--count", *options, *where)
            expect_equal((b"has 1 gap" in done.stderr, b"gap" in done.stdout), (count == 1, False), (times, where))
        answer = requests.get(URL + "/events", params=times, timeout=WAIT_S)
        expect_equal((answer.json().get("gaps", 0), answer.json()["complete"]), (count, True), times)
        answer = requests.get(URL + "/bars", params={**times, "format": "csv"}, timeout=WAIT_S)
        expect_equal(int(answer.headers.get("Sluice-Gaps", 0)), count, times)
    p.udp(node, 2)
    has(node, p)
    expect_equal(node.cli("query", "--count").stderr, b"", "a query after the gap has closed")


def test_what_counts_as_received():
    """heartbeats, duplicates and invalid events count, and a batch that the node has refused for now does not"""
    p = Producer("feed-r")
    p.udp(node, 1)
    p.udp(node, 3, events=0)
    has(node, p, (2, 2))
    UDP.sendto(batch_bytes([b"\x08\x01"], seq=4, producer=p.name), ("127.0.0.1", node.port))
    with node.stream() as s:
        s.send(client_frame(2, number_field(1, 1) + field(2, p.batch(5).replace(b"feed-r", b"others"))))
        s.receipt()
    expect_equal(p.tcp(node, 5).duplicates, 2, "the events that were stored under another name")
    node.set("ingest.paused", "1")
    expect_equal(p.tcp(node, 6).refused, 2, "the events of a paused node")
    node.set("ingest.paused", "0")
    p.udp(node, 7, events=0)
    wait_until(lambda: listed(node, "--runs", "--producer", p.name)["runs"][0]["last"] == "7", "the heartbeat counts")
    expect_equal(listed(node, "--runs", "--producer", p.name)["runs"][0]["received"], 5, "received batches")
    has(node, p, (2, 2), (6, 6))
    node.cli("gaps", "accept", p.name)


def test_too_old():
    """a batch that is sent again when its events are too old to be stored does not close its gap"""
    p = Producer("feed-o")
    p.began -= 3600 * 10**9
    p.tcp(node, 1, 4)
    has(node, p, (2, 3))
    node.set("skew.past_ms", "60000")
    expect_equal(p.tcp(node, 2).refused, 2, "events that are too old")
    node.set("skew.past_ms", "604800000")
    p.udp(node, 5, events=0)  # it is reported after the batch before it
    wait_until(lambda: listed(node, "--runs", "--producer", p.name)["runs"][0]["last"] == "5", "the heartbeat counts")
    expect_equal(ranges(node, "--producer", p.name), [(2, 3)], "the gaps")
    p.tcp(node, 2, 3)
    has(node, p)


def test_name_of_another():
    """a name that the identities give to somebody else is not tracked for this sender, so it cannot touch the gaps"""
    identities = os.path.join(WORK, "identities.yaml")
    with open(os.open(identities, os.O_WRONLY | os.O_CREAT, 0o600), "w", encoding="utf-8") as f:
        f.write("127.0.0.2/32: { sources: [feed, owned] }\n")
    with Node("owned", auth__identities_file=identities, auth__anonymous_networks="[127.0.0.0/8]") as owned, \
            socket.socket(type=socket.SOCK_DGRAM) as owner:
        track(owned, "*")
        owner.bind(("127.0.0.2", 0))
        p, free = Producer("owned"), Producer("free")
        for n in (1, 5):
            owner.sendto(p.batch(n), ("127.0.0.1", owned.port))
        has(owned, p, (2, 4))
        p.udp(owned, 2, 1000, events=0)
        for n, event in ((3, b"\x08\x01"), (4, trade("other", b"1"))):
            UDP.sendto(batch_bytes([event], seq=n, producer=p.name), ("127.0.0.1", owned.port))
        free.udp(owned, 1, 3, events=0)
        has(owned, free, (2, 2))
        expect_equal(ranges(owned, "--producer", p.name), [(2, 4)], "the owner's gaps")
        expect_equal(listed(owned)["totals"]["unreported"], 4, "batches that were not tracked")
        expect(b"not tracked by this node: 4" in owned.cli("status").stdout, "status does not blame a lack of room")
        owned.heard("producer_not_permitted")
        owner.sendto(free.batch(2), ("127.0.0.1", owned.port))
        has(owned, free)


def test_restart_and_jump():
    """a restart, a jump by 2^60 and a wrap are no gaps, and a gap from before them can still be closed"""
    first = Producer("feed-s")
    first.tcp(node, 1, 2, 4)
    Producer("feed-s").tcp(node, 1, 2, 3, 4, 2**60, 2**60 + 1)
    Producer("feed-s").tcp(node, 2**64 - 1)
    Producer("feed-s").tcp(node, 0, 1)
    has(node, first, (3, 3))
    expect_equal([r["cause"] for r in listed(node, "--runs", "--producer", "feed-s")["runs"]],
                 ["start", "restart", "jump", "jump", "restart"], "the runs")
    node.heard("sequence_jump")
    first.tcp(node, 3)
    has(node, first)


def test_kept():
    """a restart, packs, a backup and a log whose beginning is removed all give the same gaps"""
    with Node("kept", log__segment_bytes="1MiB", log__pack_padded_after_s=0) as kept:
        track(kept, "*")
        p = Producer("feed")
        p.tcp(kept, *range(1, 900, 3))
        wait_until(lambda: len(ranges(kept)) == 299, "the gaps are open")
        wait_until(lambda: glob.glob(kept.data + "/log/*.pack"), "a segment is packed")
        wanted, backup = listed(kept), os.path.join(WORK, "backup")
        kept.cli("backup", backup)
        expect_equal(listed(kept, "--dir", backup), wanted, "the gaps of a backup")
        expect(b"299 gaps" in kept.cli("query", "--count", "--dir", backup).stderr, "a query of the backup")
        kept.cli("log", "prune", "--before", str(kept.status().last_index), "--yes")
        wait_until(lambda: os.path.exists(kept.data + "/log/base"), "the log has a base")
    expect_equal(listed(kept, "--dir", kept.data), wanted, "the gaps of the directory")
    kept.verify()
    for without_checkpoints in (False, True):
        for name in glob.glob(kept.data + "/checkpoint/*") if without_checkpoints else ():
            os.unlink(name)
        with kept:
            expect_equal(listed(kept), wanted, "the gaps after a start")
    restored = Node("restored")
    kept.cli("restore", "--from", backup, "--to", restored.data)
    with restored:
        expect_equal(listed(restored), wanted, "the gaps of a restored directory")
        p.tcp(restored, 2, 3, 900)
        has(restored, p, *[(n, n + 1) for n in range(5, 898, 3)], (899, 899))


def test_bucket():
    """a bucket has the gaps, also when the log's beginning is removed, and a node that is restored from it too"""
    bucket = os.path.join(WORK, "bucket")
    with Node("archived", **EAGER, archive__url=bucket, archive__pack_bytes="64KiB") as source:
        track(source, "feed")
        p = Producer("feed")
        p.tcp(source, 1, 3)
        has(source, p, (2, 2))
        wanted = listed(source)
        for _ in range(3):
            last = max(stored(source.port, [trade("noise", os.urandom(60)) for _ in range(200)]).index
                       for _ in range(8))
            freed(source, last)
        expect_equal(listed(source, "--dir", bucket), wanted, "the gaps of the bucket")
        source.cli("log", "prune", "--before", str(last), "--yes")
        archived(source, send(source, "later"))
        wait_until(lambda: not glob.glob(bucket + "/packs/%020d-*" % 1), "the first pack is removed")
        expect_equal(listed(source, "--dir", bucket), wanted, "the gaps of the bucket without its beginning")
    restored = Node("from-bucket")
    source.cli("restore", "--from", bucket, "--to", restored.data)
    with restored:
        expect_equal(listed(restored), wanted, "the gaps of the restored directory")


def test_late_events():
    """batches whose events are so old that they go into blocks of their own count like all others"""
    with Node("late", dedupe__memory_bytes_max="16MiB") as late:
        track(late, "feed")
        p, probe = Producer("feed"), Producer("probe")
        probe.began -= 7200 * 10**9

        def late_events():
            return late.ledger()["streams"]["late_events"]

        def is_forgetting():
            late.cli("send", "--address", "127.0.0.1:%d" % late.port, "--generate", "100000")
            probe.tcp(late, 1)
            probe.began += 1
            return late_events() > 0
        wait_until(is_forgetting, "the dedupe index no longer has old events in memory")
        p.began = probe.began - 10**9
        before = late_events()
        p.udp(late, 1, 2, 4)
        p.tcp(late, 5, 6, 8)
        has(late, p, (3, 3), (7, 7))
        expect_equal(late_events() - before, 12, "late events")


def test_many_names():
    """more names than there is room for are counted and reported, and a steady producer is still tracked"""
    steady = Producer("feed-steady")
    steady.tcp(node, *range(1, 100))
    with node.stream() as s:
        s.send(b"".join(client_frame(2, number_field(1, 1) + field(2, Producer("feed-%d" % i).batch(1, events=0)))
                        for i in range(1500)))
        for _ in range(1500):
            s.receipt()
    wait_until(lambda: listed(node)["totals"]["evicted"] >= 1500 - 1024, "runs are evicted")
    node.heard("too_many_producers")
    steady.tcp(node, 101)
    has(node, steady, (100, 100))
    expect_equal(len(listed(node, "--runs")["runs"]), 1024, "runs")


def test_three_nodes():
    """with loss, reordering, a paused follower and a killed leader, the gaps are the numbers that the log lacks"""
    cluster = Cluster("three", 3, tls=False)
    cluster.start()
    cluster.init()
    cluster.healthy()
    leader = cluster.leader()
    track(leader, "feed")
    cluster.together()
    follower = next(m for m in cluster if m is not leader)
    luck, p, last = random.Random(7), Producer("feed"), 1500
    p.tcp(leader, 1)
    sent = sorted((n + luck.randrange(30), m.number, n) for n in range(2, last) for m in cluster if luck.random() < 0.5)
    for i, (_, number, n) in enumerate(sent):
        p.udp(cluster[number], n)
        if i == len(sent) // 4:
            follower.pause()
        elif i == len(sent) // 2:
            follower.resume()
        elif i == len(sent) * 3 // 4:
            leader.kill()
        elif i % 100 == 0 and leader.runs():
            leader.status()  # so that the leader has taken a part of them when it is killed
    cluster.leader()
    leader.start()
    wait_until(lambda: p.tcp(follower, last).refused == 0, "the last batch is stored")
    for m in cluster:
        m.ledger()
    cluster.together()
    ids = [json.loads(line)["id"] for line in follower.cli("query", "--json").stdout.splitlines()]
    lacking = set(range(1, last)) - {int(i.split()[0]) for i in ids}
    expect(lacking >= set(range(2, last)) - {n for _, _, n in sent} and len(lacking) < last / 2, len(lacking))
    for m in cluster:
        wait_until(lambda: {n for a, b in ranges(m) for n in range(a, b + 1)} == lacking, "a node has the gaps")
    expect_equal(listed(leader)["totals"]["restarts"], 0, "restarts")
    p.tcp(follower, *sorted(lacking))
    for m in cluster:
        has(m, p)
    cluster.stop()


def test_failover():
    """batches and reports that a failover has cut from the log are a gap, until their events are offered again"""
    cluster = Cluster("six", 6, tls=False, second_region=4)
    one, two = [cluster[n] for n in (1, 2, 3)], [cluster[n] for n in (4, 5, 6)]
    cluster.start()
    cluster.init()
    cluster.healthy()
    track(cluster[1], "feed")
    p = Producer("feed")
    before = p.tcp(cluster[1], 1, 3).epoch
    has(cluster[4], p, (2, 2))
    cluster.together()
    for m in two:
        m.kill()
    expect_equal(p.tcp(cluster[1], 2, 4, 5).accepted, 2, "events that only one region has")
    stream = "x/" + "a" * 60
    for first in range(0, 300, 100):  # more than one entry holds
        commit(cluster[1], *(part(stream, n, n) for n in range(first, first + 100)), state={"name": "cut"})
    for m in one:
        m.kill()
    for m in two:
        m.start()
    cluster[4].insist("cluster", "failover", "--to", "2", "--yes")
    wait_until(lambda: p.tcp(cluster[5], 6).refused == 0, "the other region takes events")
    has(cluster[6], p, (2, 2), (4, 5))
    for m in one:
        m.start()
    cluster[4].insist("cluster", "rejoin")
    cluster.together()
    expect_equal(report(cluster[1], epoch=before).result, ANSWER.STALE, "a standby's answer to a collector")
    commit(cluster[1], part(stream, 0, 309, is_missing=True), state={"name": "x"})
    expect(any(m.status().events_set_aside for m in one), "no status counts the events that were set aside")
    cluster[4].insist("cluster", "reconcile")
    wait_until(lambda: covered(cluster[4]).get(stream) == 300, "the old reports count")
    expect_equal(len(cluster[4].json("status")["feeds"]), 1, "rows, without those of the old reports")
    for m in cluster:
        has(m, p)
    cluster.stop()
