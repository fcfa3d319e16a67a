"""test_failover.py - three nodes in each of two regions, real daemons over mutual TLS: the active region is
lost, the other one goes on, and what was lost comes back.

What only the lost region had is made by taking events while the other one is down. (One that is only stopped has
what was sent to it in its sockets.)
"""
import base64
import filecmp
import json
import os
import shutil
import signal
import subprocess
import tempfile
import threading
import time

import pytest

from recorder import Recorder, all_have_receipts, check_receipts, more_receipts, seeded
from sluice_cluster import Cluster
from sluice_node import (BIN, WORK, Node, Stream, ev, expect, expect_equal, fields_of, mount_tmpfs, only_reason, trade,
                         wait_until, wire)
from stalls import StallMeter, excused_by_stall, repeat_after_stall

seed, _ = seeded()
LATER = {wire.NOT_LEADER, wire.OVERLOADED, wire.STOPPING, wire.REGION_UNREACHABLE}
ONE, TWO = (1, 2, 3), (4, 5, 6)
recorders: list = []


@pytest.fixture(scope="module", autouse=True)
def shared():
    global cluster
    cluster = Cluster("failover", 6, second_region=4, ledger__save_ms=50)


def said(done):
    return (done.stdout + done.stderr).decode()


def asked(node, *words, code=0):
    return said(cluster[node].cli("cluster", *words, code=code))


def as_json(node, *words, code=0):
    return json.loads(cluster[node].cli("cluster", *words, "--json", code=code).stdout)


def kill(numbers):
    for n in numbers:
        cluster[n].kill()


def start(numbers):
    for n in numbers:
        cluster[n].launch()
    for n in numbers:
        wait_until(lambda n=n: cluster[n].answers(), "node %d can be asked" % n)


def signalled(numbers, how):
    for n in numbers:
        cluster[n].process.send_signal(how)


def leader_of(region):
    wait_until(lambda: cluster.leader().number in (ONE if region == 1 else TWO), "a node of region %d leads" % region)
    return cluster.leader()


def taken_alone(source, node, events):
    """Events that the node's region takes while the other one hears nothing: orphans to be, on each of its nodes."""
    with Stream(cluster[node].port, durability=wire.QUORUM) as s:
        batch = [trade(source, b"%s-%d" % (source.encode(), i), i) for i in range(events)]
        r = s.batch(batch)
        expect_equal((r.accepted, r.durability), (events, wire.QUORUM), "taken by the region that is to be lost")

    def all_have_them():
        logs = [cluster[n].status() for n in (ONE if node in ONE else TWO)]
        return {s.persisted_index for s in logs} == {max(s.last_index for s in logs)}
    wait_until(all_have_them, "all nodes of the region have them")
    return batch


def log_of(node):
    """Every event of the log, by source and id: its place and bytes. None is there twice."""
    events = {}
    for index, slot, raw in node.tail():
        e = ev.Event.FromString(raw)
        expect((e.source, e.id) not in events, "twice in the log of node", node.number, e.source, e.id)
        events[e.source, e.id] = (index, slot, raw)
    return events


def load(on):
    if not recorders:
        for n, durability in ((2, wire.REGION), (5, wire.REGION), (6, 0)):
            recorders.append(Recorder("load-%d" % n, lambda n=n: cluster[n].port, seed, LATER, durability))
            recorders[-1].start()
    for r in recorders:
        (r.go.set if on else r.go.clear)()


def all_well():
    cluster.healthy()
    cluster.together()
    for m in cluster:
        m.ledger()


@pytest.mark.prepares
def test_init():
    """a cluster of two regions, under load"""
    cluster.start()
    cluster.init(1)
    cluster.healthy()
    cluster[1].cli("config", "set", "region.wait_ms", "5000")
    cluster.together()
    load(True)
    more_receipts(recorders, 50)


def test_refusals():
    """what cannot be is refused in a sentence, and a dry run changes nothing"""
    expect("ask a node of region 2" in asked(1, "failover", "--to", "2", "--yes", code=4), "of the other region")
    expect("region 1 is the active one" in asked(1, "failover", "--to", "1", "--yes", code=4), "of the active one")
    expect("--yes confirms it" in asked(4, "failover", "--to", "2", code=2), "nobody can be asked")
    expect("--to takes a region" in asked(4, "failover", "--to", "3", code=2), "region 3")

    def all_answer():  # a node of a busy machine may be silent for a moment
        r = as_json(5, "failover", "--to", "2", "--dry-run")
        return r if (r["report"]["nodesAnswering"], r["report"]["othersAnswering"]) == (3, 3) else None
    r = wait_until(all_answer, "all nodes answer")
    expect_equal((r["dryRun"], r["report"]["epoch"]), (True, 2), "of a dry run")
    text = asked(4, "failover", "--to", "2", "--dry-run")
    expect("THE OTHER REGION STILL HAS A LEADER" in text and "nodes answer" in text, text)
    expect("`switchover --to 2` loses nothing" in asked(4, "failover", "--to", "2", "--yes", code=4), "it is alive")
    expect(r["report"]["oldLeader"] in ONE and r["report"]["leader"] == 0, r)
    leader_of(1)
    expect_equal(asked(3, "orphans"), "none\n", "orphans")


def test_election_is_no_loss():
    """a region that elects a leader gets three seconds to show it, before it is taken for lost"""
    def attempt(_):
        silent = leader_of(1).number
        signalled([silent], signal.SIGSTOP)
        try:
            with StallMeter() as meter:
                begun = time.monotonic()
                report = as_json(4, "failover", "--to", "2", "--dry-run")["report"]
                has_waited = time.monotonic() - begun >= 3
        finally:
            signalled([silent], signal.SIGCONT)
        cluster.healthy()
        with excused_by_stall(meter.longest_s, 0.1):  # the region's other two nodes have 0.3 s to respond
            expect(report["othersAnswering"] >= 2 and (report["oldLeader"] in ONE or has_waited), report)
    repeat_after_stall(attempt)


def test_lost_by_kill():
    """the active region is killed, with entries that the other one does not have"""
    load(False)
    all_have_receipts(recorders)
    cluster.together()
    kill(TWO)
    alone = taken_alone("alone", 1, 30)
    cluster[1].cli("config", "set", "skew.past_ms", "86400000")
    record = cluster[1].json("get", "--source", "alone", "alone-0")["enrichment"]["ingestionId"].rsplit("-", 1)[0]
    done = cluster[1].insist("withdraw", "add", "alone", record, record, "--yes")
    expect(b"a failover may lose it" in done.stderr, done)
    backup = os.path.join(cluster[1].home, "backup")
    cluster[1].insist("query", "--count", "--barrier")
    for i in range(20):  # the backup is longer than the log after the failover
        cluster[1].insist("config", "set", "skew.future_ms", str(60001 + i))
    lost = cluster[1].json("backup", backup)["lastIndex"]
    kill(ONE)
    start(TWO)
    text = asked(4, "failover", "--to", "2", "--dry-run")
    expect("No node of the other region answers" in text and "sluice withdraw list" in text, text)
    begun = time.monotonic()
    done = cluster[4].cli("cluster", "failover", "--to", "2", "--yes", "--json")
    expect(b"sluice withdraw list" in done.stderr, done)
    r = json.loads(done.stdout)
    expect_equal((r["report"]["epoch"], r["dryRun"]), (2, False), "epoch")
    expect(r["report"]["leader"] in TWO, r)
    with Stream(cluster[6].port) as s:
        expect_equal(s.batch([trade("after", b"1", 1)]).epoch, 2, "the receipt's epoch")
    print("     writing again %.2f s after the command" % (time.monotonic() - begun))
    expect("region 2 is the active one" in asked(5, "failover", "--to", "2", "--yes", code=4), "once more")
    start(ONE)
    text = asked(6, "rejoin")
    expect("all 6 members are of epoch 2" in text, text)
    all_well()
    log = log_of(cluster[1])
    expect(not any(source == "alone" for source, _ in log), "what region 1 had alone is in the log")
    expect(cluster[4].status().applied_index < lost, "the log has grown past the backup")
    expect_equal(cluster[4].json("backup", backup, "--dry-run")["events"], 30, "what the backup would set aside")
    aside = os.path.join(backup, f"cut-1-{lost}")
    open(blocker := os.path.join(backup, "cut.tmp"), "wb").close()
    expect(b"cannot be kept aside" in cluster[4].cli("backup", backup, code=4).stderr, "a run that cannot keep them")
    expect_equal(cluster[4].json("backup", backup, "--dry-run")["events"], 30, "what that run has left")
    os.remove(blocker)
    done = cluster[4].cli("backup", backup, "--json")
    expect(b"with 30 events, taken from" in done.stderr and json.loads(done.stdout)["setAside"] in aside, done)
    expect("setAside" not in cluster[2].json("backup", backup), "the next run has set something aside")
    restored = cluster[4].json("restore", "--from", aside, "--to", aside + "-restored", "--verify")
    expect_equal(restored["lastIndex"], lost, "what is set aside is a whole backup")
    (orphan,) = os.listdir(os.path.join(backup, "orphans"))
    expect(filecmp.cmp(*(os.path.join(d, "orphans", orphan) for d in (backup, cluster[2].data)), shallow=False), orphan)
    copy = Node("with-orphans")
    cluster[2].cli("restore", "--from", backup, "--to", copy.data)
    shutil.copytree(os.path.join(backup, "orphans"), os.path.join(copy.data, "orphans"))
    with copy:
        expect_equal(copy.json("cluster", "reconcile")["accepted"], 30, "what a restored cluster recovers")
    expect(b"alone" not in cluster[4].cli("query", "--dir", backup, "--group-by", "source").stdout, "in the backup")
    files = as_json(2, "orphans")["orphans"]
    expect_equal(sorted(f["node"] for f in files), [1, 2, 3], "who has set something aside")
    expect_equal({(f["events"], f["epoch"], f["into"], f["reconciled"]) for f in files}, {(30, 1, 2, False)}, "what")
    expect_equal([f["eventsCommitted"] for f in files], [30] * 3, "committed events, although the nodes have restarted")
    text = asked(4, "orphans")
    expect("30 events" in text and "of epoch 1" in text, text)
    expect_equal((text.count("all committed there"), text.count("may have receipts")), (3, 3), "warnings in " + text)
    expect_equal(text.count("withdrawn.1 %s %s alone\n" % (record, record)), 3, "files that name the lost withdrawal")
    expect_equal(cluster[1].json("withdraw", "list"), [], "withdrawals")
    text = asked(4, "remove", "2", "--force", "--dry-run")
    expect("set aside 30 events, taken from" in text, text)
    text = asked(4, "remove", "2", "--yes", code=4)
    expect("node 2 has set aside 30 events" in text, text)
    expect("node 2 has set aside 30 events" in str(cluster[4].json("status")["problems"]), "they are a problem")
    # Two of them are sent again by their producer, before the operator has it done; one in other bytes.
    with Stream(cluster[2].port) as s:
        other = b"".join(reversed(fields_of(alone[1])))
        expect_equal(s.batch([alone[0], other]).accepted, 2, "sent again")
    done = cluster[4].cli("cluster", "reconcile", "--json")
    expect(b"withdraw them again" in done.stderr, done)
    r = json.loads(done.stdout)
    expect_equal((r["files"], r["accepted"], r["duplicates"], r["conflicts"], r["others"]),
                 (3, 28, 62, 0, 3 * 22), "reconciled")
    done = cluster[4].cli("cluster", "reconcile", "--json")
    expect_equal((json.loads(done.stdout)["files"], b"withdraw" in done.stderr), (0, False), "a second time")
    wait_until(lambda: "set aside" not in str(cluster[4].json("status")["problems"]), "they are no problem any more")

    def audited():  # a standby's files get the entries after the command has ended
        text = cluster[3].cli("log", "audit", cluster[3].data, "--json").stdout
        return b"0 files: 0 events" in text and text
    audit = [json.loads(line) for line in wait_until(audited, "the last result is on its disk").splitlines()]
    # If a checkpoint fell due while region 1 was alone, its nodes have recorded that the failover cut it.
    results = [a for a in audit if "result" in a and not a["what"].startswith("withdraw the signed checkpoint")]
    expect_equal([a["what"] for a in results[-3:]], ["fail over to region 2"] + 2 * ["offer again what was set aside"],
                 "the last commands")
    expect("28 events were missing and are in the log now" in results[-2]["result"], results[-2])
    expect_equal({f["reconciled"] for f in as_json(2, "orphans")["orphans"]}, {True}, "reconciled")
    cluster[2].cli("backup", backup)
    expect_equal(os.listdir(os.path.join(backup, "orphans")), [orphan.replace("orphan", "reconciled")], "in the backup")
    all_well()
    log = log_of(cluster[3])
    expect_equal(sorted(ident for source, ident in log if source == "alone"),
                 sorted(b"alone-%d" % i for i in range(30)), "nothing is missing, nothing twice")
    check_receipts(cluster[1], recorders, moved=True)


@pytest.mark.needs("test_lost_by_kill")
def test_a_conflict_is_told():
    """an id that has another event by now: the old one stays in its file"""
    cluster.together()
    kill(ONE)
    taken_alone("conflict", 4, 3)
    kill(TWO)
    start(ONE)
    asked(1, "failover", "--to", "1", "--yes")
    with Stream(cluster[1].port) as s:
        expect_equal(s.batch([trade("conflict", b"conflict-0", 77)]).accepted, 1, "another event of that id")
    start(TWO)
    asked(1, "rejoin")
    r = as_json(1, "reconcile")
    expect_equal((r["files"], r["accepted"], r["duplicates"], r["conflicts"]), (3, 2, 4, 3), "reconciled")
    open_files = [f for f in as_json(1, "orphans")["orphans"] if not f["reconciled"]]
    expect_equal(sorted(f["node"] for f in open_files), [4, 5, 6], "they are kept as they were")
    path = os.path.join(cluster[4].data, "orphans", [f["name"] for f in open_files if f["node"] == 4][0])
    shown = cluster[4].cli("log", "show", path, "--json").stdout.splitlines()
    expect_equal(sorted(json.loads(e)["id"] for e in shown),
                 sorted(base64.b64encode(b"conflict-%d" % i).decode() for i in range(3)), "what is in one")
    all_well()


@pytest.mark.needs("test_a_conflict_is_told")
def test_alive_behind_a_partition():
    """the old region was only stopped: it hears of the new epoch, and gives way by itself"""
    cluster.together()
    load(True)
    more_receipts(recorders, 20)
    load(False)
    all_have_receipts(recorders)
    signalled(ONE, signal.SIGSTOP)
    r = as_json(6, "failover", "--to", "2", "--yes")
    expect_equal((r["report"]["epoch"], r["report"]["leader"] in TWO), (4, True), "epoch, leader")
    load(True)
    more_receipts([r for r in recorders if r.durability == 0], 20)
    signalled(ONE, signal.SIGCONT)
    asked(5, "rejoin")
    more_receipts(recorders, 20)
    load(False)
    all_have_receipts(recorders)
    all_well()
    check_receipts(cluster[1], recorders, moved=True)


@pytest.mark.needs("test_alive_behind_a_partition")
def test_pause():
    """nothing is taken while an operator says so, at any node; who sends again has it when that ends"""
    expect("no node takes events" in asked(2, "pause"), "pause")
    cluster.together()
    s = cluster[1].cluster_status()
    expect(not s["healthy"] and any("sluice cluster resume" in p for p in s["problems"]), s["problems"])
    for n in (1, 5):
        with Stream(cluster[n].port) as s:
            expect_equal(only_reason(s.batch([trade("pause", b"%d" % n, n)])), {"PAUSED"}, "refused for")
    send = subprocess.Popen([os.path.join(BIN, "sluice"), "send", "--generate", "100", "--source", "paused",
                             "--address", "127.0.0.1:%d" % cluster[3].port, "--json-summary", "--quiet"],
                            stdout=subprocess.PIPE, text=True)
    wait_until(lambda: cluster[3].ledger()["events"]["total"]["refused"] > 0, "sluice send is refused")
    asked(4, "pause")  # again: it is done
    expect("taken again" in asked(6, "resume"), "resume")
    out, _ = send.communicate(timeout=60)
    expect_equal(json.loads(out)["accepted"], 100, "of sluice send")
    with Stream(cluster[5].port) as s:
        expect_equal(s.batch([trade("pause", b"5", 5)]).accepted, 1, "accepted")


@pytest.mark.needs("test_alive_behind_a_partition")
def test_with_a_survivor_missing():
    """two of three are enough; the third comes back as the old region does"""
    kill((3,))
    kill(TWO)
    r = as_json(1, "failover", "--to", "1", "--yes")
    expect_equal((r["report"]["epoch"], r["report"]["nodesAnswering"]), (5, 2), "epoch, nodes")
    kill((2,))
    text = asked(1, "failover", "--to", "1", "--yes", code=4)
    expect("of the 3 nodes of region 1 only 1 can be asked; it takes 2 of them" in text, text)
    start((2, 3) + TWO)
    asked(2, "rejoin")
    all_well()
    check_receipts(cluster[3], recorders, moved=True)


@pytest.mark.needs("test_with_a_survivor_missing")
def test_two_at_once():
    """of two that are started at once one wins, and the other says so"""
    kill(ONE)
    results = {}

    def ask(node):
        done = cluster[node].cli("cluster", "failover", "--to", "2", "--yes", code=None)
        results[node] = (done.returncode, said(done))

    both = [threading.Thread(target=ask, args=(n,)) for n in (4, 5)]
    for t in both:
        t.start()
    for t in both:
        t.join()
    print("     " + "; ".join("%d: %s" % (n, results[n][1].strip()[:90]) for n in (4, 5)))
    expect(any(code == 0 for code, _ in results.values()), "one of them wins:", results)
    expect(all("region 2 is the active one" in text for _, text in results.values()), "and the other says so:", results)
    leader_of(2)
    start(ONE)
    asked(4, "rejoin")
    all_well()
    check_receipts(cluster[1], recorders, moved=True)


@pytest.mark.needs("test_two_at_once")
def test_killed_in_the_middle():
    """the node that leads the failover is killed at once: what has promised stands still until it is asked again"""
    kill(TWO)
    for n in ONE:
        wait_until(lambda n=n: cluster[n].status().role == "follower", "node %d stands by" % n)
    ended = threading.Event()

    def ask():
        cluster[1].cli("cluster", "failover", "--to", "1", "--yes", code=None)
        ended.set()

    threading.Thread(target=ask, daemon=True).start()
    wait_until(lambda: ended.is_set() or b"promised" in open(cluster[2].log, "rb").read().split(b"ledger")[-1] or
               cluster[2].status().role == "fenced", "node 2 has promised")
    cluster[1].kill()
    wait_until(ended.is_set, "the command ends")
    done = cluster[2].cli("cluster", "failover", "--to", "1", "--yes", code=None)
    if "is the active one" not in said(done):
        asked(2, "failover", "--to", "1", "--yes")
    leader_of(1)
    start((1,) + TWO)
    asked(3, "rejoin")
    all_well()
    check_receipts(cluster[5], recorders, moved=True)


@pytest.mark.needs("test_killed_in_the_middle")
def test_no_room_for_what_is_set_aside():
    """a node that has no room for what it had alone waits with all of it, and is not taken out of the cluster"""
    mount_tmpfs(tempfile.mkdtemp(dir=WORK), "4k")  # to skip the case before it has changed the cluster
    place = os.path.join(cluster[3].data, "orphans")
    load(False)
    all_have_receipts(recorders)
    cluster.together()
    kill(TWO)
    taken_alone("room", 1, 5)
    kill(ONE)
    start(TWO)
    asked(4, "failover", "--to", "2", "--yes")
    mount_tmpfs(place, "4k")
    start(ONE)
    wait_until(lambda: "no room to set aside" in said(cluster[3].cli("status", code=None)), "node 3 says so")
    text = asked(5, "remove", "3", "--yes", code=4)
    expect("node 3 is not of this epoch yet" in text, text)
    for command in (("pause",), ("switchover", "--to", "1")):
        text = asked(3, *command, code=4)
        expect("node 3 is fenced" in text and "ask a node of the active region" in text, text)
    subprocess.run(["mount", "-o", "remount,size=64m", place], check=True)
    asked(5, "rejoin")
    expect_equal(as_json(5, "reconcile")["accepted"], 5, "reconciled")
    all_well()
    cluster[1].cli("cluster", "switchover", "--to", "1")


@pytest.mark.needs("test_killed_in_the_middle")
def test_most_of_a_region_is_lost_for_good():
    """one is left of both: it goes on with new nodes in the place of those that are declared dead, and with nobody
    else; the other region comes back to it"""
    load(False)
    all_have_receipts(recorders)
    cluster.together()
    kept = len(log_of(cluster[6]))
    kill(ONE + (4, 5))
    text = asked(6, "failover", "--to", "2", "--yes", code=4)
    expect("only 1 can be asked; it takes 2 of them" in text and "--dead" in text, text)
    seven, eight = cluster.member(7), cluster.member(8)
    text = asked(6, "failover", "--to", "2", "--yes", "--dead", "4", "5", seven.place, eight.place, code=4)
    expect("node 7 at 127.0.0.1" in text and "does not answer" in text, text)
    for m in (seven, eight):
        m.start()
    for words, why in ((("4", "5"), "fewer than three nodes"), (("4", "5", seven.place), "fewer than three nodes"),
                       (("4", "6", seven.place, eight.place), "the node that you ask cannot be declared dead"),
                       (("1", "5", seven.place, eight.place), "of the region that is to go on"),
                       (("4", "5", "9=" + seven.place.split("=")[1], eight.place),
                        "its certificate is that of another node")):
        text = asked(6, "failover", "--to", "2", "--yes", "--dead", *words, code=4)
        expect(why in text, words, text)
    start((4,))
    text = asked(6, "failover", "--to", "2", "--yes", "--dead", "4", "5", seven.place, eight.place, code=4)
    expect("node 4 answers, so it is not dead" in text, text)
    kill((4,))
    text = asked(6, "failover", "--to", "2", "--dry-run", "--dead", "4", "5", seven.place, eight.place)
    expect("1 node answers" in text and "ONLY THE NODES DECLARED DEAD HAVE ARE LOST" in text, text)
    r = as_json(6, "failover", "--to", "2", "--yes", "--dead", "4", "5", seven.place, eight.place)
    expect_equal(r["report"]["leader"], 6, "who leads: the only one with a log")
    with Stream(seven.port) as s:
        # If the leader falters, the node sends the event on once more, and hears that it is known.
        wait_until(lambda: s.batch([trade("dead", b"1", 1)]).refused == 0, "an event is taken")
    again = as_json(6, "failover", "--to", "2", "--yes", "--dead", "4", "5", seven.place, eight.place)
    expect("goes on with the new nodes already" in again["result"], again)
    for n in (4, 5):
        del cluster.members[n]
    start(ONE)
    asked(7, "rejoin")
    expect_equal(sorted((m["node"], m["voter"]) for m in seven.cluster_status()["members"]),
                 [(1, False), (2, False), (3, False), (6, True), (7, True), (8, True)], "members")
    all_well()
    expect(len(log_of(eight)) > kept, "a new node has the whole log")
    here = [r for r in recorders if not r.source.endswith("-5")]
    for r in here:
        r.go.set()
    more_receipts(here, 20)  # for both regions, too
    load(False)
    all_have_receipts(here)
    all_well()
    check_receipts(eight, recorders, moved=True)


def test_a_second_start_of_send_brings_what_a_failover_has_lost():
    other = Cluster("resent", 6, tls=False, second_region=4)
    files = {"whole.csv": "time,symbol,price,size\n1704205800,A,1,1\n"}
    for name, text in files.items():
        with open(os.path.join(WORK, name), "w", encoding="ascii") as f:
            f.write(text)

    def send(*names):
        command = [os.path.join(BIN, "sluice"), "send", "--json-summary", "--durability", "quorum", "--address",
                   "127.0.0.1:%d" % other.leader().port, *(os.path.join(WORK, name) for name in names), "-"]
        summary = json.loads(subprocess.run(command, env=dict(os.environ, XDG_STATE_HOME=WORK), capture_output=True,
                                            input=b"PAR1", check=False).stdout)
        return summary["accepted"], summary.get("sent_before", 0)

    other.start()
    other.init(1)
    other.healthy()
    other.together()
    for n in TWO:
        other[n].kill()
    expect_equal([send(*files), send(*files)], [(1, 0), (0, 1)], "the broken pipe keeps the note of the file")
    for n in ONE:
        other[n].kill()
    for n in TWO:
        other[n].launch()
    wait_until(lambda: all(other[n].answers() for n in TWO), "the second region can be asked")
    other[4].cli("cluster", "failover", "--to", "2", "--yes")
    expect_equal(send("whole.csv"), (1, 0), "after the failover")
    other.stop()
