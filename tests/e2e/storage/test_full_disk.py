"""test_full_disk.py - a full disk has a way out: settings, retention and `log prune` work, and nodes start. Each node
has a small tmpfs, so the cases are skipped where nothing can be mounted."""
import errno
import itertools
import os
import shutil
import subprocess
from pathlib import Path

import requests

from job_rig import reached
from rule_rig import in_file, put, reaches
from sluice_cluster import Cluster
from sluice_node import (BIN, WAIT_S, WORK, Failed, Node, Stream, expect, expect_equal, free_port, mount_tmpfs,
                         places, trade, wait_until, wire)
from target_servers import Webhook

MIB = 1 << 20
SMALL = {"log__segment_bytes": "2MiB", "log__disk_free_bytes_min": "2MiB", "dedupe__memory_bytes_max": "16MiB"}
numbers = itertools.count()


def mount(node, mib):
    os.mkdir(node.data)
    mount_tmpfs(node.data, "%dm" % mib)
    return node


def start_without_packs(node):
    """Packs would free the disk."""
    node.start()
    node.set("log.packs", "off")


def take_space(node, leave=0):
    """Another program fills the disk."""
    with open(os.path.join(node.data, "other"), "ab", buffering=0) as f:
        try:
            while not leave or shutil.disk_usage(node.data).free > leave:
                f.write(bytes(65536))
        except OSError as e:
            expect_equal(e.errno, errno.ENOSPC, "the error")


def segments(node):
    return sorted(n for n in os.listdir(os.path.join(node.data, "log")) if n.startswith("0") and n.endswith(".seg"))


class Load:
    """Sends events, and remembers the index of each one that has a receipt."""

    def __init__(self):
        self.indexes = []

    def batch(self, node, stream=None):
        """Returns whether the disk is full."""
        if stream is None:
            with Stream(node.port) as s:
                return self.batch(node, s)
        receipt = stream.batch([trade("disk", b"%d" % next(numbers), padding=1200) for _ in range(40)])
        self.indexes += [index for index, _, how in places(receipt, 40) if how == "new"]
        return any(x.reason == wire.DISK_FULL for x in receipt.exceptions)

    def until(self, node, done):
        with Stream(node.port) as s:
            for _ in range(5000):
                if done(self.batch(node, s)):
                    return
        expect(False, "the disk does not get full")

    def fill(self, node):
        self.until(node, lambda full: full)

    def goes_on(self, node):
        def accepted():
            before = len(self.indexes)
            self.batch(node)
            return len(self.indexes) > before
        wait_until(accepted, "events are accepted again")

    def prune(self, node):
        """All but the last tenth."""
        node.insist("log", "prune", "--before", str(self.indexes[len(self.indexes) * 9 // 10]), "--yes")

    def check(self, node):
        """The node has every event with a receipt that was not removed on purpose."""
        reached(node, "applied", self.indexes[-1])
        while True:
            first = node.status().first_index
            try:
                held = [i for i, _, _ in node.tail(first)]
                break
            except Failed as why:  # retention may overtake a reader, and then says so
                if "retention has removed the next events" not in str(why):
                    raise
                wait_until(lambda: node.status().first_index > first, "the log begins later")
        expect_equal(held, [i for i in self.indexes if i >= first], "indexes of events")


def test_defaults():
    """with the default configuration, a full node starts, takes settings, and is freed by a prune and by retention"""
    node, load = mount(Node("defaults"), 280), Load()
    start_without_packs(node)
    load.fill(node)
    node.kill()
    node.start()
    expect(load.batch(node) and node.status().disk_full, "it is still full")
    node.cli("config", "set", "retention.days", "30")
    load.prune(node)
    wait_until(lambda: shutil.disk_usage(node.data).free > 140 * MIB, "the prune frees half of the disk")
    load.goes_on(node)
    load.fill(node)
    first = node.status().first_index
    node.cli("config", "set", "retention.disk_percent", "50", "--yes")
    wait_until(lambda: node.status().first_index > first, "retention moves the beginning")
    load.goes_on(node)
    load.check(node)
    node.stop()
    node.verify()


def test_a_removal_is_kept():
    """the removal of a token is written down although the disk is full to the last byte"""
    tokens = os.path.join(WORK, "tokens")

    def grant(*names):
        with open(os.open(tokens, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w", encoding="ascii") as f:
            f.writelines("%s: {role: reader, token: %s}\n" % (name, name * 12) for name in names)

    def saved():
        with open(os.path.join(node.data, "grants"), "rb") as f:
            return f.read()

    grant("ann", "bob")
    cluster = Cluster("removal", tls=False, auth__identities_file=tokens, **SMALL)
    node = mount(cluster[1], 16)
    node.start()
    wait_until(lambda: {"grants", "grants.new"} <= set(os.listdir(node.data)), "the grants are saved")
    before = saved()
    take_space(node)
    grant("ann")
    wait_until(lambda: saved() != before, "the removal is saved")
    node.kill()


def test_readers_leave_room():
    """barriers of readers do not use up the room that a prune needs"""
    node, load = mount(Node("readers", **{**SMALL, "log__segment_bytes": "1MiB"}), 8), Load()
    start_without_packs(node)
    load.fill(node)
    refused = (node.cli("query", "--count", "--barrier", code=None) for _ in range(256))
    expect(any(b"disk full" in answer.stderr for answer in refused), "barriers are refused in the end")
    node.stop()
    node.start()
    load.prune(node)
    load.goes_on(node)
    load.check(node)
    node.stop()


def test_rules_without_room():
    """a rule shows that its progress is not saved, stops when it is disabled, and goes on after a prune"""
    node, load = mount(Node("rules", **{**SMALL, "log__segment_bytes": "1MiB"}, rules__files_dir=WORK), 8), Load()
    start_without_packs(node)
    with Webhook() as hook:
        put(node, "slow", "disk", {"webhook": hook.url}, rate=10)
        put(node, "other", "disk", {"file": "other.jsonl"}, rate=10)
        load.fill(node)
        refused = (node.cli("query", "--count", "--barrier", code=None) for _ in range(256))
        expect(any(b"disk full" in answer.stderr for answer in refused), "barriers are refused in the end")
        reaches(node, "slow", state="not saving")
        expect(b"not saved" in node.cli("status", code=None).stdout, "the status says so")
        node.heard("the progress of the rules cannot be written now")

        def other_delivers():
            wanted = len(in_file(node, "other.jsonl")) + 10
            wait_until(lambda: len(in_file(node, "other.jsonl")) >= wanted, "the other rule delivers")
        node.cli("rule", "disable", "slow")
        other_delivers()
        before = len(hook.requests)
        other_delivers()
        expect_equal(len(hook.requests), before, "requests of the disabled rule")
        load.prune(node)
        reaches(node, "slow", state="disabled", delivered=before)
    node.stop()


def test_another_program():
    """a node starts and frees a disk that another program has filled to the last byte"""
    node, load = mount(Node("other", **SMALL), 20), Load()
    start_without_packs(node)
    load.fill(node)
    take_space(node)
    node.kill()
    node.start()
    take_space(node)
    node.cli("config", "set", "retention.days", "30")
    load.prune(node)
    load.goes_on(node)
    load.check(node)
    node.stop()
    node.verify()


def test_no_room_was_kept():
    """a node starts in a directory whose last segment has ended, without room for a whole new one"""
    node, load = mount(Node("ended", **{**SMALL, "log__segment_bytes": "4MiB"}, log__segment_age_s_max=1), 40), Load()
    start_without_packs(node)
    load.until(node, lambda _: len(segments(node)) > 3)
    wait_until(lambda: node.status().checkpoint_index == node.status().last_index, "the last segment is sealed")
    node.stop()
    for name in ("next.tmp", "spare"):  # as earlier releases leave a full disk
        subprocess.run(["rm", "-f", os.path.join(node.data, "log", name)], check=True)
    take_space(node, leave=2 * MIB)
    for _ in range(2):
        node.start()
        node.cli("config", "set", "retention.days", "30")
        node.kill()
    node.start()
    load.prune(node)
    before = len(segments(node))
    load.goes_on(node)
    last = segments(node)[-1]
    expect(len(segments(node)) <= before, "segments are removed")
    load.until(node, lambda _: segments(node)[-1] != last)
    load.check(node)
    node.stop()
    node.verify()


def three(name):
    cluster = Cluster(name, 3, tls=False, **SMALL)
    for m in cluster:
        mount(m, 32)
        m.configure({**m.keys, "http.listen": "127.0.0.1:%d" % free_port()})
    cluster.start()
    cluster.init()
    cluster.leader().insist("config", "set", "log.packs", "off", also=("does not answer",))
    cluster.healthy()
    leader = cluster.leader()
    return cluster, leader, [m for m in cluster if m is not leader], Load()


def recovers(cluster, load):
    wait_until(lambda: not any(m.status().disk_full for m in cluster), "all disks have room")
    load.goes_on(cluster.leader())
    cluster.together()
    for m in cluster:
        load.check(m)
    cluster.stop()
    for m in cluster:
        m.verify()


def test_all_are_full():
    """three full nodes elect leaders, also after a restart of all, and a prune frees them"""
    cluster, leader, _, load = three("all")
    load.fill(leader)
    for m in cluster:
        take_space(m)
    leader = cluster.leader()
    leader.kill()
    cluster.leader().insist("config", "set", "retention.days", "30")
    for m in cluster.running():
        m.kill()
    cluster.start()
    cluster.leader()
    cluster.together()
    load.prune(leader)
    recovers(cluster, load)


def test_volumes_grow() -> None:
    """full nodes stay ready for readers, may restart one at a time, and take events when their disks have grown"""
    cluster, leader, others, load = three("grown")
    load.fill(leader)
    for m in cluster:
        take_space(m)
    for m in *others, leader:
        wait_until(lambda: not load.batch(m) or m.status().disk_full, "it has noticed")
    wait_until(lambda: sum(probe(m, "caught-up") == 200 for m in cluster) >= 2, "readers find a node")
    assert [probe(m, "ready") for m in cluster] == [503] * 3
    for m in sorted(cluster, key=lambda one: one.status().last_index):
        wait_until(lambda: m.cli("cluster", "ok-to-stop", code=None).returncode == 0, f"node {m.number} may stop")
        m.stop()
        subprocess.run(["mount", "-o", "remount,size=64m", m.data], check=True)
        m.start()
        wait_until(lambda: probe(m, "caught-up") == 200, f"node {m.number} is back")
    recovers(cluster, load)


def test_a_member_is_told_why_it_waits() -> None:
    """a group's member that starts on full disks hears the reason, and reads after a prune"""
    cluster, leader, others, load = three("member")
    load.fill(leader)
    for m in cluster:
        take_space(m)
    wait_until(lambda: b"disk full" in leader.cli("query", "--count", "--barrier", code=None).stderr,
               "barriers are refused")
    log = Path(WORK, "member.log")
    with log.open("wb") as errors:
        member = subprocess.Popen([os.path.join(BIN, "sluice"), "tail", "--socket", others[0].socket, "--group", "g",
                                   "--from", "first", "--count", "1"], stdout=subprocess.PIPE, stderr=errors)
    try:
        wait_until(lambda: "g cannot be held now: disk full" in log.read_text(), "the member is told")
        load.prune(cluster.leader())
        recovers(cluster, load)
        assert member.communicate(timeout=WAIT_S)[0].count(b"\n") == 1
    finally:
        member.kill()
        member.wait()


def probe(node: Node, name: str) -> int:
    return requests.get(f"http://{node.keys['http.listen']}/health/{name}", timeout=WAIT_S).status_code


def test_one_is_dead():
    """two full nodes that have not seen the third since their start take a first rule, a setting and a prune"""
    cluster, leader, (dead, _), load = three("dead")
    dead.kill()
    for m in cluster.running():
        m.stop()
        m.start()
    leader = cluster.leader()
    put(leader, "first", "none", {"webhook": "http://127.0.0.1:%d/" % dead.port})
    load.fill(leader)
    leader.insist("config", "set", "retention.days", "30")
    load.prune(leader)
    load.goes_on(leader)
    cluster.stop()


def test_region_is_away():
    """a prune and the status say that segments wait for a lost region, and they go when its nodes are removed"""
    cluster, load = Cluster("away", 5, tls=False, second_region=4, **SMALL), Load()
    cluster.start()
    cluster.init()
    cluster.leader().insist("config", "set", "log.packs", "off", also=("does not answer",))
    cluster.healthy()
    for number in 4, 5:
        cluster[number].kill()
    leader = cluster.leader()
    load.until(leader, lambda _: len(segments(leader)) > 2)
    done = leader.insist("log", "prune", "--before", str(load.indexes[-1]), "--yes")
    expect(b"cluster remove N --dead" in done.stdout, done.stdout)
    for m in cluster.running():
        wait_until(lambda: any("cluster remove N --dead" in n for n in m.status_notes()), "the status says so")
    oldest = segments(leader)[0]
    for number in 4, 5:
        leader.insist("cluster", "remove", str(number), "--dead", "--yes")
    wait_until(lambda: oldest not in segments(leader), "the segments are removed")
    expect(not any("other region" in n for n in leader.status_notes()), "the note is gone")
    cluster.stop()


def test_followers_are_full():
    """a leader with room refuses events before its followers have no room for a prune"""
    cluster, leader, others, load = three("followers")
    for m in others:
        take_space(m, leave=12 * MIB)
    load.fill(leader)
    expect(not leader.status().disk_full, "the leader has room")
    wait_until(lambda: load.batch(leader) and "followers" in leader.status().refuses, "the leader is not ready")
    load.prune(leader)
    recovers(cluster, load)


def test_one_falls_behind():
    """a full leader falls behind the others, and retention.disk_percent frees its disk all the same"""
    cluster, leader, others, load = three("one")
    take_space(leader, leave=16 * MIB)
    load.until(others[0], lambda _: others[0].status().last_index > leader.status().last_index + 20)
    expect(leader.status().disk_full and leader.status().role == "follower", "it has handed over the lead")
    wait_until(lambda: probe(leader, "caught-up") == 503, "it counts as down")
    others[0].cli("cluster", "ok-to-stop", code=1)
    others[0].insist("config", "set", "retention.disk_percent", "70", "--yes")
    recovers(cluster, load)


def test_one_is_left_behind():
    """a follower that is full to the last byte takes the base of the others, who have restarted at that base"""
    cluster, leader, (full, _), load = three("left")
    take_space(full, leave=10 * MIB)
    load.fill(leader)
    take_space(full)
    leader = cluster.leader()
    leader.insist("log", "prune", "--before", str(load.indexes[-1]), "--yes")
    full.kill()
    for m in cluster.running():
        wait_until(lambda: len(segments(m)) == 1, "node %d removes its segments" % m.number)
    for m in cluster.running():
        m.kill()
    cluster.start()
    recovers(cluster, load)


def remove_from_log(node, *endings):
    for name in os.listdir(os.path.join(node.data, "log")):
        if name.endswith(endings):
            os.remove(os.path.join(node.data, "log", name))


def test_indexes_leave_room_for_a_pack():
    """the indexes of segments do not take the last room on a disk"""
    node, load = mount(Node("indexes", **SMALL), 24), Load()
    with node:
        node.set("log.packs", "off")
        load.fill(node)
    remove_from_log(node, ".idx")
    take_space(node, leave=MIB // 4)
    since = node.said()
    with node:
        node.heard("has no index yet", since)
        expect_equal([n for n in os.listdir(os.path.join(node.data, "log")) if n.endswith(".idx")], [], "indexes")
        node.set("log.packs", "on")
        load.goes_on(node)


def test_packs_free_the_disk():
    """a node whose disk fills packs its segments before their time, also when nearly no room is left"""
    node = mount(Node("packs", **SMALL), 24)
    load = Load()
    with node:
        node.set("log.packs", "off")
        load.fill(node)
        take_space(node, leave=MIB // 4)
        node.set("log.packs", "on")
        load.goes_on(node)
        load.until(node, lambda _: len(load.indexes) > 20000)  # more than the disk has room for
        expect_equal(int(node.cli("query", "--count").stdout), len(load.indexes), "events")
    node.verify()


def small_cluster(name, n, small, **more):
    """The log of fill_with_packs() fits on the disk of the node `small` only if it is packed."""
    cluster = Cluster(name, n, tls=False, log__pack_padded_after_s=0, log__disk_free_bytes_min="1MiB", **more)
    mount(cluster[small], 10)
    cluster.start()
    cluster.init()
    cluster.healthy()
    return cluster


def fill_with_packs(node):
    with node.stream() as s:
        for i in range(3000):
            wait_until(lambda i=i: s.batch([trade("single", b"%d" % i, i)]).accepted, "the event is taken")


def packs(node):
    return sorted(os.path.join(node.data, "log", n) for n in os.listdir(os.path.join(node.data, "log"))
                  if n.endswith(".pack"))


def test_repair_of_a_pack():
    """a node replaces a damaged pack whose segments do not fit on its disk"""
    cluster = small_cluster("repairs", 3, 3)
    node = cluster[3]
    cluster[1].insist("cluster", "transfer", "1")
    fill_with_packs(cluster[1])
    cluster.together()
    wait_until(lambda: len(packs(node)) == 1 and len(segments(node)) == 1, "all is in one pack")
    node.stop()
    damaged, = packs(node)
    os.truncate(damaged, 4096)
    node.start()
    cluster.together()
    expect_equal(node.cli("query", "--source", "single").stdout.count(b"\n"), 3000, "events")
    wait_until(lambda: not os.path.exists(damaged) or os.path.getsize(damaged) > 4096, "the damaged pack is replaced")
    cluster.stop()
    node.verify()


def test_restart_during_the_repair_of_a_pack():
    """a node packs the segments that it fetched before a restart, although it has no room for another one"""
    cluster = small_cluster("resumes", 3, 3)
    plain, node = cluster[2], cluster[3]
    cluster[1].insist("cluster", "transfer", "1")
    plain.stop()
    plain.configure({**plain.keys, "log.pack_padded_after_s": 3600})
    plain.start()
    fill_with_packs(cluster[1])
    cluster.together()
    wait_until(lambda: len(packs(node)) == 1 and len(segments(node)) == 1, "all is in one pack")
    node.kill()
    remove_from_log(node, ".pack", ".idx", ".tmp")  # the node would get the room of the others
    for name in segments(plain)[:5]:  # as an interrupted repair leaves them
        shutil.copy(os.path.join(plain.data, "log", name), os.path.join(node.data, "log"))
    take_space(node, leave=MIB // 4)
    node.start()
    cluster.together()
    expect_equal(node.cli("query", "--source", "single").stdout.count(b"\n"), 3000, "events")
    cluster.stop()
    node.verify()


def test_fenced_node_packs():
    """a node of the lost region copies a log whose segments do not fit on its disk"""
    cluster = small_cluster("copies", 6, 1, second_region=4)
    for n in 1, 2, 3:
        cluster[n].kill()
    cluster[4].insist("cluster", "failover", "--to", "2", "--yes")
    fill_with_packs(cluster.leader())
    cluster[1].start()
    cluster.together()
    expect_equal(cluster[1].cli("query", "--source", "single").stdout.count(b"\n"), 3000, "events")
    cluster.stop()
    cluster[1].verify()
