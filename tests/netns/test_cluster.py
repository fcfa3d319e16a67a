"""test_cluster.py - three daemons in network namespaces, over mutual TLS, under load, while nodes die, stop, are
cut off, run out of disk, rot, are restarted, upgraded and replaced.

Producers send to each node all the time and record every receipt with its place. Each round shows that its
fault was really there, and that receipts go on, or do not, as they should; when it is over, every receipt ever
given is checked on every node: the event is there, at that place, once, and all have the same chain.
"""
import contextlib
import os
import re
import time

import pytest

from lab import BIN, FULL, Failed, expect, expect_equal, wait_until
from recorder import seeded
from cluster_lab import Balloon, Disks, Load, NetCluster

ELECTION_S = 1  # longer than by default: on a busy machine a leader may be silent for a moment, and has to remain one
STORM_S = 20
no_disks: list[str] = []  # why there are none
NEXT = BIN + "-NEXT_VERSION/build/" + os.path.basename(BIN)
ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))


def small_disks():
    try:
        return Disks() if FULL else None
    except OSError as e:
        no_disks.append(str(e))
        return None


def versions():
    """Of the protocol between nodes: the version that this build speaks, and that of the next one."""
    with open(os.path.join(ROOT, "tests/planted/NEXT_VERSION.bug"), encoding="utf-8") as f:
        return [int(v) for v in re.findall(r"define PEER_VERSION_MAX +(\d+)u", f.read())]


seed, chance = seeded()


@pytest.fixture(scope="module", autouse=True)
def shared():
    global cluster, load
    cluster = NetCluster("netns", disks=small_disks(), peer__election_ms=1000 * ELECTION_S,
                         ledger__save_ms=50, log__disk_free_bytes_min="0", log__scrub_bytes_per_s="100MiB",
                         log__scrub_pause_s=1)
    load = Load(cluster, chance, seed)


@pytest.mark.prepares
def test_init():
    """a cluster of three namespaces is made, and takes events at each node"""
    cluster.start()
    cluster.init()
    cluster.healthy()
    load.start()
    load.go()
    for m in cluster:
        load.more(5, [m])
    load.check()


def checked(what):
    """The end of a round."""
    print("     %s; %d receipts hold on nodes %s" % (
        what, load.check(), ", ".join(str(m.number) for m in cluster.running())), flush=True)


def begin():
    """Load on a healthy cluster; returns its leader, and the others."""
    load.go()
    cluster.healthy()
    leader = cluster.leader()
    load.more(20)
    return leader, cluster.others(leader)


# --- nodes die and stop ---------------------------------------------------------------------------


@pytest.mark.full
def test_leader_is_killed():
    """kill -9 of the leader: another leads, receipts go on without it, and with it when it is back"""
    leader, others = begin()
    term, begun = leader.status().term, time.monotonic()
    leader.kill()
    second = cluster.new_leader(leader)
    expect(second.status().term > term, "a later term than", term)
    load.more(20, others)
    gap = load.gap(begun)
    leader.start()
    load.more(5, [leader])
    checked("longest gap %.2f s" % gap)


@pytest.mark.full
def test_follower_is_killed():
    """kill -9 of a follower: the term stays, receipts go on, and the follower comes back to its place"""
    leader, others = begin()
    term, follower, begun = leader.status().term, chance.choice(others), time.monotonic()
    follower.kill()
    load.more(40, cluster.others(follower))
    expect_equal((leader.status().role, leader.status().term), ("leader", term), "role and term of the leader")
    gap = load.gap(begun)
    follower.start()
    load.more(5, [follower])
    checked("longest gap %.2f s" % gap)


def test_all_are_killed():
    """kill -9 of all three at once: no receipt without two of them, none is lost, and it goes on with all"""
    begin()
    for m in cluster:
        m.process.kill()
    for m in cluster:
        m.kill()
    last = chance.choice(list(cluster))
    first = chance.choice(cluster.others(last))
    first.start()
    load.none_of(first, 4 * ELECTION_S)
    expect_equal(first.status().role, "follower", "what one of three is")
    for m in cluster.others(first):
        m.start()
    for m in cluster:
        load.more(5, [m])
    checked("node %d was alone first" % first.number)


@pytest.mark.full
def test_restart_storm():
    """each node is killed at random times for a while, two of them at once now and then"""
    begin()
    kills, until = 0, time.monotonic() + STORM_S
    while time.monotonic() < until:
        victims = chance.sample(list(cluster), chance.choice((1, 1, 1, 2)))
        for m in victims:
            m.kill()
            kills += 1
        pause_at_most(chance.random() * 0.5)
        for m in victims:
            m.launch()
        pause_at_most(chance.random() * 1.5)
    for m in cluster:
        wait_until(m.serves, "node %d serves" % m.number)
    for m in cluster:
        load.more(5, [m])
    checked("%d kills" % kills)


def pause_at_most(seconds):
    """Any moment of this time; what the producers find meanwhile is looked at."""
    until = time.monotonic() + seconds
    while time.monotonic() < until:
        load.count()
        time.sleep(0.01)


def test_leader_is_stopped():
    """SIGSTOP of the leader for longer than elections take: another leads; what it has taken in its old term
    and nobody else has gets no receipt from it when it goes on"""
    leader, others = begin()
    term = leader.status().term
    leader.pause()
    second = cluster.new_leader(leader)
    committed = second.status().commit_index
    load.more(20, others)
    expect(next(p for p in load.prompt if p.where() is leader).pending, "something waits for the node that is stopped")
    pause_at_most(2 * ELECTION_S)
    resumed = time.monotonic()
    leader.resume()
    wait_until(lambda: leader.status().term > term, "node %d has heard of the new term" % leader.number)
    load.more(10, [leader])
    for p in load.producers:
        stale = [t for t in p.times if t[0] > resumed and t[1] == leader.number and t[2] == term and t[3] > committed]
        expect(not stale, "receipts of the old term behind index", committed, stale)
    checked("node %d led meanwhile" % second.number)


@pytest.mark.full
def test_follower_is_stopped():
    """SIGSTOP of a follower: the others' receipts go on in the same term, and it catches up"""
    leader, others = begin()
    term, follower = leader.status().term, chance.choice(others)
    begun = time.monotonic()
    follower.pause()
    load.more(20, [leader])
    load.more(20, cluster.others(follower))
    pause_at_most(4 * ELECTION_S)
    gap = load.gap(begun)
    follower.resume()
    load.more(5, [follower])
    expect_equal(leader.status().term, term, "the leader's term")
    checked("longest gap %.2f s" % gap)


# --- the network ----------------------------------------------------------------------------------


def healed(*sources):
    """The filters had something to lose; they go."""
    for s in sources:
        expect(cluster.switch.lost(s.number) > 0, "packets of node %d were lost" % s.number)
    cluster.switch.heal()
    cluster.healthy()


def leader_is_cut(**directions):
    leader, others = begin()
    term, begun = leader.status().term, time.monotonic()
    cluster.cut(leader, **directions)
    try:
        second = cluster.new_leader(leader)
        expect(second.status().term > term, "a later term than", term)
        wait_until(lambda: leader.status().role != "leader", "node %d leads no longer" % leader.number)
        load.more(30, others)
        load.none_of(leader, 4 * ELECTION_S)
        gap = load.gap(begun)
        expect(cluster.leader() is not leader, "node %d leads" % leader.number)
    finally:
        healed(*(others if directions.get("sends") else [leader]))
    load.more(5, [leader])
    checked("longest gap %.2f s" % gap)


def test_leader_hears_only():
    """what the leader sends is lost: it stands down, another leads, and it gives no receipt"""
    leader_is_cut(hears=True)


@pytest.mark.full
def test_leader_sends_only():
    """what is sent to the leader is lost: it stands down, another leads, and it gives no receipt"""
    leader_is_cut(sends=True)


@pytest.mark.full
def test_leader_is_cut_off():
    """the leader is cut off both ways: it stands down, another leads, and it gives no receipt"""
    leader_is_cut()


@pytest.mark.full
def test_follower_is_cut_off():
    """a follower is cut off both ways for some seconds: the leader stays, and the term does when it is back"""
    leader, others = begin()
    term, follower, begun = leader.status().term, chance.choice(others), time.monotonic()
    cluster.cut(follower)
    try:
        load.more(40, cluster.others(follower))
        load.none_of(follower, 10 * ELECTION_S)
        gap = load.gap(begun)
    finally:
        healed(follower, leader)
    load.more(5, [follower])
    expect_equal((leader.status().role, leader.status().term), ("leader", term), "role and term of the leader")
    checked("longest gap %.2f s" % gap)


@pytest.mark.full
def test_one_direction_of_a_pair():
    """a follower does not hear the leader, but the other follower, and is heard: the leader stays"""
    leader, others = begin()
    term, follower, begun = leader.status().term, chance.choice(others), time.monotonic()
    cluster.switch.lose(leader.number, follower.number)
    try:
        load.more(40, cluster.others(follower))
        pause_at_most(10 * ELECTION_S)
        gap = load.gap(begun)
        expect_equal((leader.status().role, leader.status().term), ("leader", term), "role and term of the leader")
    finally:
        healed(leader)
    load.more(5, [follower])
    expect_equal((leader.status().role, leader.status().term), ("leader", term), "role and term of the leader")
    checked("longest gap %.2f s" % gap)


# --- disks ----------------------------------------------------------------------------------------


def disk_is_full(node):
    if no_disks:
        pytest.skip("no small file systems here: " + no_disks[0])
    begun = time.monotonic()
    with Balloon(node):
        wait_until(lambda: node.status().disk_full, "node %d says that its disk is full" % node.number)
        others = cluster.others(node)
        expect(not any(m.status().disk_full for m in others), "the others' disks are not full")
        load.more(60, others)
        expect(node.process.poll() is None, "node %d goes on" % node.number)
        gap = load.gap(begun)
    wait_until(lambda: not node.status().disk_full, "node %d has room again" % node.number)
    load.more(5, [node])
    checked("longest gap %.2f s" % gap)


@pytest.mark.full
def test_disk_of_follower_is_full():
    """a follower's disk is full: receipts go on with the other two; with room it catches up"""
    _, others = begin()
    disk_is_full(chance.choice(others))


@pytest.mark.full
def test_disk_of_leader_is_full():
    """the leader's disk is full: receipts go on with the other two; with room it catches up"""
    leader, _ = begin()
    disk_is_full(leader)


@pytest.mark.full
def test_all_disks_are_full():
    """all disks are full to the last segment, and the leader dies: nothing gets a receipt, and no node ends; with
    room on the two it goes on, and with the third"""
    if no_disks:
        pytest.skip("no small file systems here: " + no_disks[0])
    leader, others = begin()
    begun = time.monotonic()
    with contextlib.ExitStack() as room:
        for m in cluster:
            room.enter_context(Balloon(m))
        load.silence()
        expect(any(m.status().disk_full for m in cluster), "somebody says that its disk is full")
        leader = cluster.leader()  # the lead has gone round
        others = cluster.others(leader)
        leader.kill()
        for m in others:
            load.none_of(m, 4 * ELECTION_S)
            expect(m.process.poll() is None, "node %d goes on: %s" % (m.number, m.stderr(3)))
    load.more(20, others)
    gap = load.gap(begun)
    leader.start()
    load.more(5, [leader])
    checked("longest gap %.2f s" % gap)


# --- restarts -------------------------------------------------------------------------------------


def restart(node, binaries=None):
    """As an operator does: SIGTERM, start, and on when all is well again."""
    node.stop()
    node.verify()
    node.binaries = binaries or node.binaries
    node.start()
    expect_equal(os.path.realpath("/proc/%d/exe" % node.process.pid), os.path.realpath(node.binaries + "/sluiced"),
                 "what node %d runs" % node.number)
    cluster.healthy()
    load.more(5, [node])


@pytest.mark.full
def test_rolling_restart():
    """one node after the other is restarted under load: receipts go on, and none is lost"""
    begin()
    begun = time.monotonic()
    for m in cluster:
        restart(m)
    checked("longest gap %.2f s" % load.gap(begun))


@pytest.mark.full
def test_rolling_upgrade():
    """one node after the other gets a build that speaks a newer version of the protocol, and then the old one
    again: every mixture works under load, and two nodes speak the newest version that both know"""
    expect(os.path.exists(NEXT + "/sluiced"), "first: tests/plant.sh BUILD NEXT_VERSION, for", NEXT)
    begin()
    old, begun = cluster[1].binaries, time.monotonic()
    older, newer = versions()
    for binaries in (NEXT, old):
        for m in cluster:
            heard_from = m.said()
            restart(m, binaries)
            for other in cluster.others(m):
                version = newer if {m.binaries, other.binaries} == {NEXT} else older
                m.heard("node %d at %s port %s, protocol version %d" % (
                    other.number, *other.peer.split(":"), version), heard_from)
        load.check()
        load.go()
    gap = load.gap(begun)
    checked("longest gap %.2f s, with pauses to check" % gap)


# --- rot ------------------------------------------------------------------------------------------


def sealed(node):
    """Its segments that end."""
    directory = os.path.join(node.data, "log")
    names = sorted(f for f in os.listdir(directory) if f.endswith(".seg"))
    return [os.path.join(directory, f) for f in names[:-1]]


def flip(path):
    """A bit in the first half, which is full of records."""
    with open(path, "r+b") as f:
        at = chance.randrange(4096, os.path.getsize(path) // 2)
        f.seek(at)
        byte = f.read(1)[0]
        f.seek(at)
        f.write(bytes([byte ^ 1 << chance.randrange(8)]))


def whole(node):
    """Can all of its log be read?"""
    try:
        return sum(1 for _ in node.tail()) > 0
    except Failed as e:
        expect("damaged" in str(e), e)
        return False


@pytest.mark.full
def test_rot():
    """bits flip in sealed segments of a node that is down: it mends them from the others, at its start or behind it"""
    _, others = begin()
    node = chance.choice(others)
    wait_until(lambda: load.count() and len(sealed(node)) >= 3, "segments of node %d end" % node.number)
    node.stop()
    rotten = chance.sample(sealed(node), 2)
    for path in rotten:
        for _ in range(3):
            flip(path)
    done = node.cli("log", "verify", node.data, code=None)
    expect(done.returncode not in (0, 2), "verify finds rot: exit", done.returncode, done.stdout.decode())
    said = node.said()
    node.start()
    # A pass of the scrub mends one place. That job has the lowest priority, so it would be starved by a loop that reads
    # the log all the time.
    while True:
        node.heard("repaired", said)
        said = node.said()
        if whole(node):
            break
    cluster.healthy()
    load.more(5, [node])
    load.read.pop(node.number)
    checked("rot in %s" % ", ".join(map(os.path.basename, rotten)))
    node.stop()
    node.verify()
    node.start()


# --- members --------------------------------------------------------------------------------------


@pytest.mark.full
def test_four():
    """a fourth node joins under load; with two of four nothing gets a receipt, with three it goes on"""
    begin()
    four = cluster.member(4)
    four.start()
    cluster[1].cli("cluster", "add", four.place)
    load.at(four)
    load.more(5, [four])
    victims = chance.sample(list(cluster), 2)
    left = [m for m in cluster if m not in victims]
    for m in victims:
        m.kill()
    pause_at_most(4 * ELECTION_S)
    for m in left:
        load.none_of(m, ELECTION_S)
    victims[0].start()
    load.more(20, left)
    victims[1].start()
    load.more(5, victims)
    checked("nodes %d and %d were dead" % tuple(m.number for m in victims))


@pytest.mark.full
def test_replace():
    """a node that is dead for good is replaced by a fresh one under a new id; its old directory is refused"""
    leader, others = begin()
    dead, fresh = chance.choice(others), cluster.member(5)
    dead.kill()
    del cluster.members[dead.number]
    fresh.start()
    leader.cli("cluster", "replace", str(dead.number), fresh.place, "--yes")
    load.at(fresh, instead_of=dead)
    load.more(5, [fresh])
    term, said, index = cluster.leader().status().term, dead.said(), cluster.leader().status().last_index
    dead.start()
    dead.heard("is not a node of this cluster", said)
    load.more(40)
    expect(dead.status().role != "leader" and dead.status().commit_index <= index, "what it gets:", dead.status())
    expect_equal(cluster.leader().status().term, term, "the term, in spite of it")
    dead.stop()
    checked("node %d in place of %d" % (fresh.number, dead.number))


def test_end():
    """all stop: each log verifies, and has the same events; read from its beginning, every receipt holds"""
    load.settle()
    load.stop()
    load.read.clear()
    cluster.healthy()
    cluster.together()
    for m in cluster:
        load.check_node(m)
    cluster.stop()
    found = {m.verify()["events"] for m in cluster}
    expect_equal(len(found), 1, "numbers of events: %s" % found)
