"""test_upgrade.py - until `sluice cluster upgrade finish`, a cluster writes nothing that keeps a node from going back.

releases.py builds the earlier releases, and says when these cases are skipped.
"""
import glob
import os
import re
import shutil
import subprocess
import time

import pytest

from releases import earlier, needs_releases
from sluice_cluster import Cluster
from sluice_node import BIN, ROOT, WORK, Node, ev, expect, expect_equal, stored, trade, wait_until, wire


def problems(node):
    return {p["code"] for p in node.json("status")["problems"]}


def restart(node, binaries):
    node.stop()
    node.binaries = binaries
    node.start()


def bar_reasons(node):
    """Bars came with release 0.3."""
    e = ev.Event(type=ev.BAR, source="bars", id=b"%d" % time.time_ns(), symbol="A", timestamp_ns=time.time_ns(),
                 bar={"length_ns": 1})
    with node.stream() as s:
        return [x.reason for x in s.batch([e.SerializeToString()]).exceptions]


def trail(node):
    return node.cli("audit", "list").stdout


def test_new_clusters_begin_finished():
    """a new node and a new cluster remind of no upgrade, and finishing it again does no harm"""
    cluster = Cluster("new", 3, tls=False)
    cluster.start()
    cluster.init(1)
    cluster.healthy()
    with Node("alone") as alone:
        for node in alone, *cluster:
            expect("upgrade_unfinished" not in problems(node), "a reminder")
            node.cli("cluster", "upgrade", "finish")
        expect(b"finish" not in alone.cli("log", "audit", alone.data).stdout, "an entry was written")
        alone.cli("cluster", "upgrade", "start", code=2)
    cluster.stop()


@needs_releases
def test_a_copy_inherits_a_rollback_only_after_the_finish() -> None:
    node, backup = Node("copy"), os.path.join(WORK, "copy-backup")
    node.binaries = earlier("0.8")
    with node:
        stored(node.port, [trade("old", b"1")])
        node.cli("tail", "--group", "old", "--from", "first", "--count", "1")
        wait_until(lambda: not any(s["held"] for s in node.json("subscription", "list")), "its commit is stored")
        node.cli("backup", backup)
    shutil.rmtree(node.data)
    subprocess.run([earlier("0.8", "sluice") + "/sluice", "restore", "--from", backup, "--to", node.data], check=True)
    with node:
        stored(node.port, [trade("old", b"2")])
        restart(node, BIN)
        assert b"upgrade finish" in node.cli("subscription", "create", "new", "--from", "old", code=4).stderr
        node.cli("cluster", "upgrade", "finish")
        node.cli("subscription", "create", "new", "--from", "old")
        assert b"starts again after" in node.cli("tail", "--group", "new", "--count", "1", code=1).stderr


@needs_releases
@pytest.mark.parametrize("chosen, later_changes, days", [(None, 0, "0"), ("90", 0, "90"), ("365", 0, "365"),
                                                         ("365", 40, "365")])
def test_the_finish_lifts_only_a_year_that_nobody_chose(chosen: str | None, later_changes: int, days: str) -> None:
    def limits() -> list[str]:
        return [node.json("config", "get", key)[0]["value"] for key in ("retention.days", "retention.days.quote")]
    node = Node(f"year-{chosen}-{later_changes}")
    node.binaries = earlier("0.8")
    with node:
        node.set("retention.days.quote", "365")
        if chosen:
            node.set("retention.days", chosen)
        for n in range(later_changes):  # the node's memory and its log lose the choice, so only the trail has it
            node.set("skew.future_ms", str(60001 + n))
        node.cli("log", "prune", "--before", str(stored(node.port, [trade("old", b"1")]).index), "--yes")
    node.binaries = BIN
    with node:
        assert limits() == [chosen or "365", "365"]
        assert (b"no longer expire" in node.cli("cluster", "upgrade", "finish").stdout) == (chosen is None)
        assert limits() == [days, "365"]
        node.set("retention.days", "365")
        assert b"no longer expire" not in node.cli("cluster", "upgrade", "finish").stdout
        assert limits() == ["365", "365"]


@needs_releases
def test_back_to_the_second_release():
    """a node of 0.2 writes no trail, bar or pack before the upgrade is finished, and so can go back"""
    node = Node("second", log__segment_bytes="1MiB")
    node.binaries = earlier("0.2")
    keys = node.keys
    with node:
        for n in range(250):
            stored(node.port, [trade("old", b"%d" % n)])
    node.binaries = BIN
    os.mkdir(bucket := os.path.join(WORK, "second-bucket"))
    archiving = {**keys, "archive.url": bucket, "archive.local_days": 0, "archive.delay_s_max": 1}
    node.configure(archiving)
    for _ in range(2):  # the second start finds the folders that the first one has made
        with node:
            expect("upgrade_unfinished" in problems(node), "no reminder")
            expect_equal(bar_reasons(node), [wire.UPGRADE_UNFINISHED], "a bar")
            for key, value in ("log.packs", "on"), ("audit.tree", "on"), ("gaps.producers", "*"):
                said = node.cli("config", "set", key, value, code=4).stderr
                expect(b"sluice cluster upgrade finish" in said, said)
            node.cli("config", "set", "no.such", "1", code=4)  # for the trail
            wait_until(lambda: os.path.exists(os.path.join(node.data, "trail", "pending")), "the trail has tried")
            stored(node.port, [trade("new", b"%d" % time.time_ns())])
    node.configure(keys)
    node.binaries = earlier("0.2")
    with node:
        expect_equal(node.cli("query", "--count").stdout, b"252\n", "events")
    node.configure(archiving)
    node.binaries = BIN
    with node:
        node.cli("cluster", "upgrade", "finish")
        expect("upgrade_unfinished" not in problems(node), "a reminder")
        expect_equal(bar_reasons(node), [], "a bar")
        wait_until(lambda: b"no.such" in trail(node), "the trail has the entries that waited")
        expect(re.search(rb" ok +cluster upgrade finish", trail(node)), trail(node).decode())
        wait_until(lambda: any(name.endswith(".stub") for name in os.listdir(node.data + "/log")), "a pack is uploaded")


@needs_releases
def test_third_release_keeps_its_formats():
    """a node that began with 0.2 and has run 0.3 goes on with what that release wrote, and can go back to it"""
    node = Node("third")
    node.binaries = earlier("0.2")
    node.start()
    restart(node, earlier("0.3"))
    restart(node, BIN)
    expect("upgrade_unfinished" in problems(node), "no reminder")
    expect_equal(bar_reasons(node), [], "a bar")
    node.cli("config", "set", "no.such", "1", code=4)
    wait_until(lambda: b"no.such" in trail(node), "the trail goes on")
    with open(mapping := os.path.join(WORK, "in_id.yaml"), "w", encoding="ascii") as f:
        f.write("fields: {type: {value: bar}, volume: {from: v, in_id: false}}\n")
    expect(b"upgrade finish" in node.cli("format", "set", "new", mapping, code=4).stderr, "a new key of a mapping")
    bus = os.path.join(ROOT, "userspace/common/import/formats/eventbridge.yaml")
    expect(b"upgrade finish" in node.cli("format", "set", "bus", bus, code=4).stderr, "a new input of a mapping")
    restart(node, earlier("0.3"))
    expect_equal(node.cli("query", "--count").stdout, b"1\n", "events")
    restart(node, BIN)
    node.cli("cluster", "upgrade", "finish")
    node.cli("format", "set", "new", mapping)
    node.stop()


@needs_releases
@pytest.mark.parametrize("fault", ["unwritten", "foreign"])
def test_own_trail_folder(fault):
    """a node that lacks its note of the version does not take the folder that it has made for one of 0.3"""
    node = Node(fault)
    node.binaries = earlier("0.2")
    node.start()
    if fault == "unwritten":
        os.mkdir(node.data + "/finished.tmp")  # as on a full disk, the note cannot be written
    restart(node, BIN)
    wait_until(lambda: os.path.exists(node.data + "/trail"), "the folder is made")
    node.stop()
    if fault == "unwritten":
        os.rmdir(node.data + "/finished.tmp")
    else:
        with open(node.data + "/finished", "r+b") as note:
            note.write(b"another directory"[:16])
    with node:
        expect_equal(bar_reasons(node), [wire.UPGRADE_UNFINISHED], "a bar")


@needs_releases
def test_one_member_has_run_the_third_release():
    """a member that has run 0.3 beside nodes of 0.2 does not end their way back"""
    cluster = Cluster("mixed", 3, tls=False)
    one, two, three = cluster
    for m in cluster:
        m.binaries = earlier("0.2")
    cluster.start()
    cluster.init(1)
    for m, binaries in (three, earlier("0.3")), (three, BIN), (one, BIN), (two, BIN):
        cluster.healthy()
        restart(m, binaries)
    cluster.healthy()
    three.insist("cluster", "transfer", "3")
    said = three.cli("config", "set", "log.packs", "on", code=4).stderr
    expect(b"sluice cluster upgrade finish" in said, said)
    expect_equal(bar_reasons(three), [wire.UPGRADE_UNFINISHED], "a bar")
    stored(three.port, [trade("feed", b"1")])
    restart(one, earlier("0.2"))
    cluster.healthy()
    expect_equal(one.cli("query", "--count", "--barrier").stdout, b"1\n", "events")
    cluster.stop()


@needs_releases
def test_all_members_have_run_the_third_release():
    """a cluster that began with 0.2 goes on taking bars, if it took them with 0.3"""
    cluster = Cluster("all", 3, tls=False)
    for m in cluster:
        m.binaries = earlier("0.2")
    cluster.start()
    cluster.init(1)
    for binaries in earlier("0.3"), BIN:
        for m in cluster:
            cluster.healthy()
            restart(m, binaries)
        cluster.healthy()
        for m in cluster:
            wait_until(lambda: bar_reasons(m) == [], "node %d takes a bar" % m.number)
    cluster.stop()


@needs_releases
def test_the_log_keeps_the_finished_upgrade():
    """the upgrade stays finished in a checkpoint, in a base and in a restored log"""
    node = Node("kept", log__segment_bytes="1MiB")
    node.binaries = earlier("0.2")
    node.start()
    restart(node, BIN)
    node.cli("cluster", "upgrade", "finish")
    for n in range(450):
        stored(node.port, [trade("new", b"%d" % n)])
    node.cli("log", "prune", "--before", "400", "--yes")
    wait_until(lambda: os.path.exists(node.data + "/log/base"), "the entry is removed")
    node.cli("backup", backup := os.path.join(WORK, "kept-backup"))
    for lost in "finished", "checkpoint", ".":
        node.stop()
        os.remove(node.data + "/finished")
        if lost != "finished":
            shutil.rmtree(os.path.normpath(os.path.join(node.data, lost)))
        if lost == ".":
            node.cli("restore", "--from", backup, "--to", node.data)
        node.start()
        expect("upgrade_unfinished" not in problems(node), "a reminder without", lost)
    node.stop()


@needs_releases
def test_cluster():
    """three nodes of 0.3 are upgraded, one goes back, and after the end none can"""
    cluster = Cluster("three", 3, tls=False)
    one, two, three = cluster
    for m in cluster:
        m.binaries = earlier("0.3")
    cluster.start()
    cluster.init(1)
    cluster.healthy()

    def refuses_finish(lacking):
        for m in cluster:
            if m.binaries == BIN and m is not lacking:
                said = m.cli("cluster", "upgrade", "finish", code=4).stderr
                expect(b"node %d does not answer, or has an earlier release" % lacking.number in said, said)

    for m in one, two:
        restart(m, BIN)
    for turn, (leader, binaries) in enumerate(((three, BIN), (one, three.binaries), (one, BIN))):
        cluster.healthy()
        leader.insist("cluster", "transfer", str(leader.number))
        stored(two.port, [trade("feed", b"%d" % turn)])
        expect_equal(bar_reasons(two), [], "a bar")
        expect_equal(problems(two) & {"mixed_versions", "upgrade_unfinished"},
                     {"upgrade_unfinished"} | ({"mixed_versions"} if three.binaries != BIN else set()), "the status")
        if three.binaries != BIN:
            refuses_finish(three)
        restart(three, binaries)
    cluster.healthy()
    three.kill()
    wait_until(lambda: "node_down" in problems(one), "the leader misses the node")
    refuses_finish(three)
    three.start()
    cluster.healthy()
    two.cli("cluster", "upgrade", "finish")
    cluster.together()
    expect(not any("upgrade_unfinished" in problems(m) for m in cluster), "a reminder")

    late = cluster.member(4)
    late.binaries = earlier("0.3")
    late.start()
    said = one.cli("cluster", "add", late.place, code=4).stderr
    expect(b"upgrade it first" in said, said)
    late.stop()
    del cluster.members[4]
    restart(three, earlier("0.3"))
    wait_until(lambda: b"speaks" in one.cli("cluster", "status", code=None).stdout, "the others refuse the node")
    restart(three, BIN)
    cluster.healthy()
    expect_equal(three.cli("query", "--count", "--barrier").stdout, b"6\n", "events")
    cluster.stop()


@needs_releases
def test_orphans_wait():
    """a node with keys does not encrypt its orphans before the upgrade is finished, so 0.3 can reconcile them"""
    keys = os.path.join(WORK, "orphan-keys")
    with open(os.open(keys, os.O_WRONLY | os.O_CREAT, 0o600), "w", encoding="ascii") as f:
        f.write("one %s\n" % os.urandom(32).hex())
    cluster = Cluster("orphans", 6, tls=False, second_region=4, encryption__keys_file=keys)
    first, second = ([cluster[n] for n in numbers] for numbers in ((1, 2, 3), (4, 5, 6)))
    for m in cluster:
        m.binaries = earlier("0.3")
    cluster.start()
    cluster.init()
    cluster.healthy()
    cluster.together()
    for m in second:
        m.kill()
    stored(cluster.leader().port, [trade("set-aside", b"1")])
    cluster.together()
    for m in cluster:
        m.binaries = BIN
    for m in first:
        m.kill()
    for m in second:
        m.start()
    cluster[4].insist("cluster", "failover", "--to", "2", "--yes")
    for m in first:
        m.launch()
    cluster[4].cli("cluster", "rejoin")
    for m in first:
        orphan, = glob.glob(os.path.join(m.data, "orphans", "orphan-*"))
        expect(b"set-aside" in m.cli("log", "show", orphan).stdout, "the file needs no key")
        restart(m, earlier("0.3"))
    cluster[4].cli("cluster", "rejoin")
    expect_equal(cluster[4].json("cluster", "reconcile")["accepted"], 1, "reconciled")
    cluster.stop()
