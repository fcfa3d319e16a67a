"""test_rolling.py - a rolling upgrade: nodes of the previous release beside nodes of this build, under load.

releases.py builds that release, and says when these cases are skipped.
"""
import contextlib
import json
import pathlib
import re

from archive_rig import LARGE, send_large
from job_rig import reached
from pages import command_words, expect_shown, section
from recorder import Pacer, Recorder, all_have_receipts, check_receipts, more_receipts, receipts, seeded
from releases import earlier, needs_releases
from rule_rig import lines
from sluice_cluster import Cluster
from sluice_node import BIN, expect, expect_equal, stored, trade, wait_until, wire
from test_datagram_queue import send, spilled, stored as stored_sequences
from test_guides_runbook import run_loop
from test_spill import drained, isolate

LATER = {wire.NOT_LEADER, wire.OVERLOADED, wire.STOPPING, wire.REGION_UNREACHABLE}
seed, _ = seeded()
pytestmark = needs_releases


def begin(cluster):
    for m in cluster:
        m.binaries = earlier("0.9")
    cluster.start()
    cluster.init(1)
    cluster.healthy()


@contextlib.contextmanager
def load(cluster, durabilities, events_a_turn):
    """Recorders that send to these nodes. At the end all of their events have receipts, and all nodes have them."""
    recorders = [Recorder("load-%d" % n, lambda n=n: cluster[n].port, seed, LATER, durability)
                 for n, durability in durabilities.items()]
    pacer = Pacer(list(cluster), recorders, events_a_turn)
    pacer.start()
    for r in recorders:
        r.start()
        r.go.set()
    try:
        yield recorders
        for r in recorders:
            r.go.clear()
        all_have_receipts(recorders)
    finally:
        pacer.end.set()
        for r in recorders:
            r.end = True
    cluster.together()
    print("%d events have receipts" % sum(receipts(recorders)))


def guided(cluster, recorders, binaries, *way):
    """Gives the nodes these binaries when and as `sluice cluster upgrade` says, and yields each one afterwards."""
    def plan_when_safe():
        done = cluster[2].cli("cluster", "upgrade", "--json", *way, code=None)
        expect(done.returncode in (0, 1), done)
        return done.returncode == 0 and json.loads(done.stdout)

    while (plan := wait_until(plan_when_safe, "it is safe to go on"))["step"] == "node":
        expect_equal({m["node"]: m["release"] == "0.9.0" for m in plan["members"]},
                     {m.number: m.binaries != BIN for m in cluster}, "the releases")
        roles = [m["role"] for m in plan["members"] if not m["done"]]
        expect_equal(plan["next"]["role"], min(roles, key=["standby", "follower", "leader"].index), "the next node")
        member = cluster[plan["next"]["node"]]
        member.stop()
        meanwhile = cluster.running()[0].json("cluster", "upgrade", *way, code=1)
        expect(meanwhile["next"] is None and "node %d is silent" % member.number in str(meanwhile["waits"]), meanwhile)
        more_receipts([r for r in recorders if r.port() != member.port], 10)
        member.binaries = binaries
        member.start()
        more_receipts(recorders, 10)
        yield member
    last_step = "done" if way else "finish"
    expect_equal((plan["step"], {m.binaries for m in cluster}), (last_step, {binaries}), "the end")


def upgrade(cluster, recorders, member, binaries=BIN):
    member.stop()
    more_receipts([r for r in recorders if r.port() != member.port], 10)
    member.binaries = binaries
    member.start()
    cluster.healthy()
    more_receipts(recorders, 10)


def kill_the_leader(cluster, recorders):
    leader = cluster.leader()
    leader.kill()
    cluster.leader()
    more_receipts([r for r in recorders if r.port() != leader.port], 10)
    leader.start()
    cluster.healthy()
    more_receipts(recorders, 10)


def test_there_and_back():
    """two regions go to this build while a leader is killed, and back; no node finishes while another one is old"""
    cluster = Cluster("regions", 6, second_region=4)
    begin(cluster)

    def nobody_finishes():
        cluster.healthy()
        old = [b"node %d " % m.number for m in cluster if m.binaries != BIN]
        for m in cluster:
            said = m.cli("cluster", "upgrade", "finish", code=4).stderr
            expect(any(name in said for name in old), said)

    nobody_finishes()
    with load(cluster, {1: 0, 3: wire.REGION, 5: 0}, events_a_turn=30) as recorders:
        for step, _ in enumerate(guided(cluster, recorders, BIN)):
            if step < 5:
                nobody_finishes()
            if step == 3:  # the voters are of both releases
                kill_the_leader(cluster, recorders)
        expect_equal(len(list(guided(cluster, recorders, earlier("0.9"), "--back"))), 6, "restarts")
    for m in cluster:
        check_receipts(m, recorders)
        m.ledger()
    cluster.stop()
    for m in cluster:
        m.verify()


def test_groups_and_spills_beside_0_9():
    """a group continues under a leader of either release, and each release replays the other one's spill"""
    cluster = Cluster("edge", tls=False)
    begin(cluster)
    old, new, spilling = cluster
    upgrade(cluster, [], new)

    def has_left(member):
        return not any(share["held"] for share in member.json("subscription", "show", "export"))

    for turn, (leader, other) in enumerate(((old, new), (new, old), (old, new))):
        cluster.lead(leader)
        numbers = list(range(10 * turn, 10 * turn + 10))
        stored(other.port, [trade("feed", b"%d" % n, n) for n in numbers])
        read = lines(other, "tail", "--group", "export", "--from", "first", "--count", "10")
        expect_equal([int(e["trade"].get("sequence", 0)) for e in read], numbers, "the group's events")
        wait_until(lambda: all(map(has_left, cluster)), "the member has left")

    for turn, (writer, reader) in enumerate(((earlier("0.9"), BIN), (BIN, earlier("0.9")))):
        expect_equal(spilling.binaries, writer, "the release that spills")
        cluster.lead(old)
        cluster.together()
        isolate(spilling, [new, old])
        send(spilling, range(100 * turn, 100 * turn + 100))
        wait_until(lambda: spilled(spilling) == 100, "the events are in the spill")
        spilling.stop()
        spilling.binaries = reader
        cluster.start()
        drained(spilling)
        cluster.together()
        expect_equal(stored_sequences(spilling, "udp"), list(range(100 * turn + 100)), "the datagrams' events")
    cluster.stop()


def test_indexes_beside_0_9():
    """0.9 gets no index of this build, and replaces those that it finds after a rollback; the scores stay"""
    cluster = Cluster("indexes", tls=False, log__segment_bytes="1MiB", log__pack_padded_after_s=86400)
    begin(cluster)
    maker, old, leader = cluster
    upgrade(cluster, [], maker)
    cluster.lead(leader)
    last = send_large(leader, "feed", 35)

    def indexes(member):
        reached(member, "indexed", last, hurry=False)
        return {path.name: path.read_bytes() for path in pathlib.Path(member.data, "log").glob("*.idx")}

    def answers(member):
        return [lines(member, "query", "--json", "--source", "feed", *more) for more in ((), ("--order", "log"))]

    built = indexes(old)
    expect_equal([{image[8] for image in indexes(m).values()} for m in cluster], [{6}, {5}, {5}], "the versions")
    old.heard("it runs another release")
    wanted = answers(old)
    expect(len(wanted[0]) == 35 * LARGE and any("risk" in e for e in wanted[0]), "all events, and some scores")
    expect(answers(maker) == wanted, "the same answers")
    upgrade(cluster, [], maker, earlier("0.9"))
    expect(answers(maker) == wanted, "the same answers after the rollback")
    expect(indexes(maker) == built, "the same indexes after the rollback")
    upgrade(cluster, [], maker)
    expect(answers(maker) == wanted and indexes(maker) == built, "this build uses the indexes of 0.9")
    for m in cluster:
        expect("damaged" not in m.stderr(1000), m.stderr(1000))
        m.cli("index", "verify", m.data)
    cluster.stop()


def test_guide() -> None:
    """a partly upgraded cluster prints the page's plan, and the page's commands complete the upgrade"""
    page = "docs/operate/upgrade.md"
    cluster, text = Cluster("guide"), section(page, "Install the release")
    cluster[1].binaries = cluster[3].binaries = earlier("0.9")
    cluster.start()
    cluster.init()
    cluster.healthy()

    def plan_of_leader_1() -> str:
        cluster.lead(cluster[1])
        plan = run_loop(cluster[2], text)
        return plan if re.search(r"1 +leader", plan) else ""
    expect_shown(re.sub(r"node\d:", "127.0.0.1:", text), wait_until(plan_of_leader_1, "node 1 leads"))
    for node in cluster[3], cluster[1]:
        node.stop()
        node.binaries = BIN
        node.start()
        run_loop(node, text)
    [finish] = command_words(section(page, "Finish the upgrade"))
    cluster[2].insist(*finish)
    wait_until(lambda: cluster[2].json("cluster", "upgrade", code=None)["step"] == "done", "the upgrade is finished")
    cluster.stop()
