"""test_regions.py - three nodes in each of two regions, real daemons over mutual TLS: what a receipt for both
regions waits for, what becomes of it when the other region is out of reach, and a planned switchover.
"""
import contextlib
import glob
import json
import signal

import pytest

from recorder import Recorder, all_have_receipts, check_receipts, more_receipts, seeded
from sluice_cluster import Cluster
from sluice_node import Stream, expect, expect_equal, only_reason, trade, wait_until, wire

seed, _ = seeded()
LATER = {wire.NOT_LEADER, wire.OVERLOADED, wire.STOPPING, wire.REGION_UNREACHABLE}
recorders: list = []


@pytest.fixture(scope="module", autouse=True)
def shared():
    global cluster
    cluster = Cluster("regions", 6, second_region=4, ledger__save_ms=50)


def said(done):
    return (done.stdout + done.stderr).decode()


def region(number):
    """What the status says of it."""
    return cluster.running()[0].cluster_status()["regions"][number - 1]


def stop(numbers, how):
    for n in numbers:
        cluster[n].process.send_signal(how)


def setting(key, value):
    cluster[1].cli("config", "set", key, value)
    cluster.together()


def events_of(r, n=1):
    return [trade("regions", b"%s-%d" % (r, i), i) for i in range(n)]


@pytest.mark.prepares
def test_init():
    """the nodes in the region of the one that is asked vote, the others are standbys"""
    cluster.start()
    few = cluster[4].cli("cluster", "init", *[cluster[n].place for n in (1, 2, 3, 4)], code=4)
    expect("in region 2, which is the active one since this node is in it, there are 1" in said(few), said(few))
    cluster.init(2)
    cluster.healthy()
    cluster.together()
    s = cluster[5].cluster_status()
    expect_equal([x["voter"] for x in s["members"]], [True] * 3 + [False] * 3, "votes")
    expect(cluster.leader().number <= 3, "a node of region 1 leads")
    expect_equal([(r["active"], r["members"], r["answer"]) for r in s["regions"]], [(True, 3, 3), (False, 3, 3)],
                 "regions")
    wait_until(lambda: region(2).get("lossEntries") == 0, "region 2 has everything")
    text = said(cluster[6].cli("cluster", "status"))
    setting("region.wait_ms", "30000")
    expect("region 1: active, 3 of 3 nodes answer\n" in text and "would lose nothing\n" in text, text)


def test_both_regions():
    """a receipt for both regions, from a node of each"""
    for n in (cluster.leader().number, cluster.leader().number % 3 + 1, 4):
        with Stream(cluster[n].port, durability=wire.REGION) as s:
            events = events_of(b"both-%d" % n, 20)
            r = s.batch(events)
            expect_equal((r.accepted, r.durability), (20, wire.REGION), "accepted, durability")
            again = s.batch(events)
            expect_equal((again.duplicates, again.durability), (20, wire.REGION), "duplicates, durability")
        for asked, reached in (0, wire.REGION), (wire.QUORUM, wire.QUORUM):
            with Stream(cluster[n].port, durability=asked) as s:
                expect_equal(s.batch(events_of(b"asked-%d-%d" % (asked, n))).durability, reached, "durability")
    done = json.loads(cluster[1].cli("send", "--generate", "500", "--durability", "region", "--json-summary",
                                     "--address", "127.0.0.1:%d" % cluster[1].port).stdout)
    expect_equal((done["accepted"], done["degraded"]), (500, 0), "of sluice send")


def pool_sleeps(node):
    """How often the threads of libuv's pool have slept. They are younger than the cluster thread, and before libuv
    1.50 they have its name."""
    found = []
    for task in glob.glob("/proc/%d/task/*" % node.process.pid):
        with contextlib.suppress(OSError), open(task + "/status", encoding="ascii") as f, \
                open(task + "/stat", encoding="ascii") as stat:
            status = dict(line.split(":", 1) for line in f)
            if status["Name"].strip() in ("sluice-cluster", "libuv-worker"):
                found.append((int(stat.read().split()[21]), int(status["Pid"]), int(status["voluntary_ctxt_switches"])))
    return sum(sleeps for _, _, sleeps in sorted(found)[1:])


def test_the_pool_compresses():
    """each block for the other region is handed to another thread than the cluster's"""
    leader, blocks = cluster.leader(), 60
    before = pool_sleeps(leader)
    with Stream(leader.port, durability=wire.REGION) as s:
        for i in range(blocks):
            r = s.batch(events_of(b"pool-%d" % i, 80))
            expect_equal((r.accepted, r.durability), (80, wire.REGION), "accepted, durability")
    cluster.together()
    expect(pool_sleeps(leader) - before > blocks * 3 // 4, "the pool has worked for most blocks")


def test_one_standby_is_enough_to_lose():
    """with one of the three standbys gone there still are receipts for both; with two there are none"""
    setting("region.wait_ms", "30000")
    cluster[6].kill()
    with Stream(cluster[1].port, durability=wire.REGION) as s:
        expect_equal(s.batch(events_of(b"two")).durability, wire.REGION, "durability")
        cluster[5].kill()
        cluster[1].cli("config", "set", "region.wait_ms", "300")
        events = events_of(b"alone", 3)
        r = s.batch(events)
        expect_equal(only_reason(r), {"REGION_UNREACHABLE"}, "refused for")
        expect_equal((r.stored.accepted, r.stored.durability), (3, wire.QUORUM), "stored all the same")
        out = said(cluster[1].cli("send", "--generate", "2", "--durability", "region", "--retry", "0",
                                  "--receipts-file", "-", "--address", "127.0.0.1:%d" % cluster[1].port, code=5))
        expect("accepted    0\n" in out and "refused     0\nunconfirmed 2 (stored" in out, out)
        ident, index, slot, reason = out.splitlines()[0].split()
        expect_equal(reason, "UNCONFIRMED", "in the receipts file")
        expect_equal(cluster[1].json("get", ident, "--source", "generate")["enrichment"]["ingestionId"].split("-")[1:],
                     [index, slot], "the place of an event that is not confirmed")
        feed = "send", "-", "--source", "x", "--address", "127.0.0.1:%d" % cluster[1].port
        line = b'{"e":"trade","E":1,"s":"A","t":1,"p":"1","q":"1","T":174109860100%d,"m":true}\n'
        cluster[1].cli(*feed, text=line % 0)
        cluster[1].cli(*feed, "--durability", "region", "--give-up", "1", text=line % 1, code=3)
        with Stream(cluster[1].port) as other:
            expect_equal(other.batch(events_of(b"default")).durability, wire.DEGRADED, "durability")
        cluster[5].start()

        def durable():
            r = s.batch(events)
            return r if r.durability == wire.REGION else None
        r = wait_until(durable, "it is durable in both regions")
        cluster[1].cli(*feed, "--durability", "region", text=line % 1)
        expect_equal(r.duplicates, 3, "it was committed the first time")
    cluster[6].start()
    cluster.healthy()
    cluster.together()


def test_region_is_stopped():
    """while the other region is stopped, what wants both fails or is degraded at once, and nothing else minds"""
    stop((4, 5, 6), signal.SIGSTOP)
    wait_until(lambda: region(2)["answer"] == 0, "region 2 is silent")
    s = cluster[1].cluster_status()
    expect(not s["healthy"] and any("0 of 3 nodes of region 2 answer" in p for p in s["problems"]), s["problems"])
    cluster[1].cli("config", "set", "region.wait_ms", "30000")
    with Stream(cluster[1].port, durability=wire.REGION) as both, \
            Stream(cluster[2].port, durability=wire.QUORUM) as one:
        for policy in ("fail", "degrade"):
            cluster[1].cli("config", "set", "region.unreachable", policy)
            for m in (cluster[1], cluster[2], cluster[3]):
                wait_until(lambda m=m, p=policy: p in said(m.cli("config", "get", "region.unreachable")), "the policy")
            r = both.batch(events_of(b"stopped-" + policy.encode(), 5))
            if policy == "fail":
                expect_equal((r.refused, only_reason(r)), (5, {"REGION_UNREACHABLE"}), "refused")
            else:
                expect_equal((r.accepted, r.durability), (5, wire.DEGRADED), "accepted, durability")
            expect_equal(one.batch(events_of(b"meanwhile-" + policy.encode())).durability, wire.QUORUM, "durability")
    cluster[1].cli("config", "set", "region.stop_after_s", "1")
    with Stream(cluster[3].port, durability=wire.QUORUM) as one:
        def stopped():
            r = one.batch(events_of(b"alone-%d" % one.requests))
            return r.refused and only_reason(r) == {"REGION_UNREACHABLE"}
        wait_until(stopped, "the active region takes nothing more")
    stop((4, 5, 6), signal.SIGCONT)
    with Stream(cluster[3].port) as one:
        wait_until(lambda: one.batch(events_of(b"again-%d" % one.requests)).accepted, "it takes events again")
    cluster[1].cli("config", "set", "region.stop_after_s", "")
    cluster.healthy()
    cluster[1].cli("config", "set", "region.unreachable", "wait")
    cluster[1].cli("config", "set", "region.wait_ms", "30000")
    cluster.together()
    for m in cluster:
        m.ledger()


# --- a switchover ---------------------------------------------------------------------------------


def load(on):
    if not recorders:
        for n, durability in ((2, wire.REGION), (6, 0)):
            recorders.append(Recorder("load-%d" % n, lambda n=n: cluster[n].port, seed, LATER, durability))
            recorders[-1].start()
    for r in recorders:
        (r.go.set if on else r.go.clear)()


def test_switchover():
    """the other region becomes the active one under load, there and back, and no receipt was for nothing"""
    for to, asked in ((2, 1), (1, 2), (2, 6)):
        load(True)
        more_receipts(recorders, 50)
        for r in recorders:
            r.longest = 0
        done = cluster[asked].cli("cluster", "switchover", "--to", str(to))
        expect("region %d is the active one" % to in said(done), said(done))
        expect_equal([r["active"] for r in cluster[3].cluster_status()["regions"]], [to == 1, to == 2], "active")
        expect_equal(cluster.leader().number > 3, to == 2, "the leader's region")
        more_receipts(recorders, 50)
        load(False)  # so that there is not too much to look through in the end
        print("     longest wait for a receipt: %s ms" %
              ", ".join("%.0f" % (r.longest * 1000) for r in recorders))
    cluster[1].cli("cluster", "switchover", "--to", "2")  # again: it is done
    load(False)
    all_have_receipts(recorders)
    cluster.healthy()
    cluster.together()
    check_receipts(cluster[5], recorders)  # and the others have the same chain
    for m in cluster:
        m.ledger()


@pytest.mark.needs("test_switchover")
def test_switchover_with_the_dead():
    """nothing is switched over to a region that is not whole; from one that has lost a node it is"""
    cluster[1].kill()
    three = cluster[2].cli("cluster", "switchover", "--to", "3", code=2)
    expect("--to takes a region" in said(three), said(three))
    silent = cluster[2].cli("cluster", "switchover", "--to", "1", code=4)
    expect("node 1 of region 1 does not answer" in said(silent), said(silent))
    cluster[4].kill()  # a voter of the active region, 2: region 1 has two nodes left
    cluster.leader()
    cluster[1].start()
    done = cluster[2].cli("cluster", "switchover", "--to", "1")
    expect("region 1 is the active one" in said(done), said(done))
    cluster[4].start()
    cluster.healthy()
    cluster.together()
    expect_equal([x["voter"] for x in cluster[5].cluster_status()["members"]], [True] * 3 + [False] * 3, "votes")


@pytest.mark.needs("test_switchover_with_the_dead")
def test_replace_a_standby():
    """a dead standby is replaced; what answers is not dead, and the last of a region does not just go"""
    seven = cluster.member(7)
    seven.start()
    alive = cluster[1].cli("cluster", "remove", "6", "--dead", "--yes", code=4)
    expect("node 6 answers: it is not dead" in said(alive), said(alive))
    cluster[5].kill()
    other = cluster[1].cli("cluster", "replace", "1", seven.place, "--yes", code=4)
    expect("node.region is not that of the node that it replaces" in said(other), said(other))
    done = cluster[1].cli("cluster", "replace", "5", seven.place, "--yes")
    expect("node 7 is in the place of node 5" in said(done), said(done))
    with open(seven.log, encoding="utf-8") as log:
        expect("may not come here" not in log.read(), "what node 7 is sent before it has begun")
    del cluster.members[5]
    cluster.healthy()
    cluster.together()
    expect_equal([(x["node"], x["voter"]) for x in cluster[7].cluster_status()["members"]],
                 [(1, True), (2, True), (3, True), (4, False), (6, False), (7, False)], "members")
    with Stream(cluster[2].port, durability=wire.REGION) as s:
        expect_equal(s.batch(events_of(b"replaced")).durability, wire.REGION, "durability")
    cluster[6].kill()
    cluster[7].kill()
    done = cluster[1].cli("cluster", "remove", "6", "--dead", "--yes")
    expect("node 6 is no member" in said(done), said(done))
    del cluster.members[6]
    cluster[7].start()
    cluster.healthy()
    cluster.together()
    check_receipts(cluster[7], recorders)
