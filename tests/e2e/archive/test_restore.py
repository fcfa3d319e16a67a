"""test_restore.py - `sluice restore`, `backup` and a cluster from a copy, against a plain model of what was sent."""
import contextlib
import http.client
import itertools
import json
import os
import re
import shutil
import subprocess

import pytest

from kept_node import subscribed
from sluice_cluster import Cluster
from sluice_node import (BIN, WAIT_S, WORK, Node, Stream, expect, expect_equal, free_port, mount_tmpfs, stored, trade,
                         wire)

SMALL = {"log.segment_bytes": "1MiB", "dedupe.memory_bytes_max": "16MiB"}
TAIL = ("tail", "--no-follow", "--after")
model: dict = {}  # index: the chain's digest there, and the setting that was in force
sent: list = []  # what was sent, in the order of the log
events: list = []  # (index, slot, bytes with what the log adds)


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node
    node = Node("original", ingest__tcp__frame_bytes_max="128KiB", **SMALL)


def path(name):
    return os.path.join(WORK, name)


def touch(name):
    with open(name, "w", encoding="utf-8"):
        pass


def dump(directory):
    """All that a directory has, as a user sees it."""
    done = node.cli("query", "--dir", directory, "--json")
    return done.stdout.decode().splitlines()


def restore(to, *args, code=0, source=None):
    return node.cli("restore", "--from", source or node.data, "--to", path(to), *args, code=code)


def remember(setting):
    s = node.status()
    model[s.last_index] = s.digest.hex(), setting


@pytest.mark.prepares
def test_a_small_history():
    """events and settings, with the digest that the chain had behind each"""
    wait_ms = 2000
    node.start()
    with Stream(node.port) as s:
        for n in range(24):
            batch = [trade("model", b"%d-%d" % (n, i), n=i, padding=1200) for i in range(60)]
            s.batch(batch)
            sent.extend(batch)
            remember(wait_ms)
            if n % 6 == 5:
                wait_ms = 1000 + n
                node.cli("config", "set", "region.wait_ms", str(wait_ms))
                remember(wait_ms)
    events.extend(node.tail())
    expect_equal(len(events), 1440, "events")


@pytest.mark.prepares
def test_a_running_node_is_refused():
    """a copy of files that change is `sluice backup`'s"""
    done = restore("running", code=4)
    expect(b"sluice backup" in done.stderr, done.stderr)
    expect(not os.path.exists(path("running")), "something was left behind")
    node.stop()


def test_every_index():
    """the directory at each index has the events up to there, and the digest"""
    whole = dump(node.data)
    expect_equal(len(whole), len(events), "events in the directory")
    last, compared = max(model), 0
    for index in range(min(i for i, _, _ in events) - 1, last + 1):
        name = "at-%d" % index
        done = json.loads(restore(name, "--at", str(index), "--verify", "--json").stdout)
        expect_equal(done["lastIndex"], index, "the last record")
        if index in model:
            expect_equal(done["digest"], model[index][0], "the digest at %d" % index)
            compared += 1
        wanted = [line for line, (i, _, _) in zip(whole, events) if i <= index]
        expect_equal(dump(path(name)) if wanted else [], wanted, "events up to %d" % index)
    expect_equal(compared, len(model), "digests that were compared")


def test_an_event_names_its_record():
    """an id that no event has is refused, although its record is there"""
    index = events[-1][0]
    expect_equal(json.loads(restore("event", "--at", "1-%d-0" % index, "--json").stdout)["lastIndex"], index, "record")
    for no_event in "1-%d-900" % index, "2-%d-0" % index, "1-1-0":
        done = restore("no-event", "--at", no_event, code=4)
        expect(b"there is no event " + no_event.encode() in done.stderr, done.stderr)


def test_an_interrupted_restore():
    """no node starts on it, and the same command continues"""
    half = Node("half", **SMALL)
    to = os.path.relpath(half.data, WORK)
    done = json.loads(restore(to, "--json").stdout)
    log = os.path.join(half.data, "log")
    segments = sorted(f for f in os.listdir(log) if f.endswith(".seg"))
    expect(len(segments) > 1, "segments:", segments)
    os.remove(os.path.join(log, segments[-1]))  # as it was before that one was there
    os.remove(os.path.join(log, "state"))
    unfinished = os.path.join(half.data, "unfinished")
    touch(unfinished)
    half.launch()
    expect(half.ended() != 0 and "repeat the command" in half.stderr(), "a node starts on half a copy:", half.stderr())
    expect_equal(json.loads(restore(to, "--verify", "--json").stdout)["digest"], done["digest"], "the digest")
    half.start()
    with Stream(half.port) as s:
        expect_equal(s.batch([trade("half", b"1")]).accepted, 1, "accepted")
    half.stop()
    has = dump(half.data)
    touch(unfinished)  # as when the restore was ended just before its end
    expect(b"has been started" in restore(to, code=4).stderr, "it goes on over the log of a node")
    expect_equal(dump(half.data), has, "events")


def test_a_restore_that_has_copied_nothing():
    """no node begins anew where old events are expected"""
    none = Node("none", **SMALL)
    os.makedirs(os.path.join(none.data, "log"))
    touch(os.path.join(none.data, "unfinished"))
    none.launch()
    expect(none.ended() != 0 and "repeat the command" in none.stderr(), "a node starts there:", none.stderr())
    restore(os.path.relpath(none.data, WORK))


@pytest.mark.needs("test_every_index")
def test_bad_input():
    """one sentence, an exit code, and nothing left behind"""
    first = json.loads(dump(node.data)[0])
    for args, words, code in (
            (("--at", "1"), b"had not begun", 4),
            (("--at", str(10**9)), b"no record 1000000000", 4),
            (("--at", "1971-01-01T00:00Z"), b"the log begins at", 4),
            (("--at", "2200-01-01T00:00Z"), b"in the future", 2),
            (("--at", "yesterdy"), b"--at", 2),
            (("--at", "0"), b"the first record", 2),
            (("--at", "now"), b"Without --at", 4)):
        done = restore("bad", *args, code=code)
        expect(words in done.stderr and done.stderr.count(b"\n") <= 2, args, done.stderr)
        expect(not os.path.exists(path("bad")), args, "left something behind")
    expect(b"not empty" in restore("at-%d" % max(model), code=4).stderr, "a target with a log")
    expect(b"No such file" in restore("bad", source=path("nowhere"), code=4).stderr, "no source")
    done = json.loads(restore("by-id", "--at", first["ingestionId"], "--json").stdout)
    expect_equal(done["lastIndex"], events[0][0], "the record of an event's id")


def test_a_node_on_a_copy():
    """it is a cluster of its own, with the settings of then; what came later is new again"""
    index = sorted(model)[len(model) // 2]
    copy = Node("copy", **SMALL)
    restore(os.path.relpath(copy.data, WORK), "--at", str(index))
    copy.start()
    s = copy.status()
    expect_equal(s.events, sum(i <= index for i, _, _ in events), "events")
    expect_equal([e for e in copy.tail()], [e for e in events if e[0] <= index], "events, byte by byte")
    expect_equal(int(copy.json("config", "get", "region.wait_ms")[0]["value"]), model[index][1], "the setting")
    old, new = sent[s.events - 5:s.events], sent[s.events:s.events + 5]
    with Stream(copy.port) as stream:
        r = stream.batch(old + new)
    expect_equal((r.duplicates, r.accepted), (len(old), len(new)), "duplicates, and new ones")
    copy.stop()
    copy.verify()
    copy.start()
    expect_equal(copy.status().cluster_id, s.cluster_id, "the id after another start")
    node.start()
    expect(node.status().cluster_id != s.cluster_id, "two clusters have one id")
    copy.stop()


@pytest.mark.needs("test_a_node_on_a_copy")
def test_backup():
    """of a running node, again and again; restorable to any point in it"""
    to = path("backup")
    first = json.loads(node.cli("backup", to, "--json").stdout)
    with Stream(node.port) as s:
        for n in range(20):
            s.batch([trade("backup", b"%d-%d" % (n, i), padding=1200) for i in range(60)])
    again = json.loads(node.cli("backup", to, "--json").stdout)
    expect(again["lastIndex"] > first["lastIndex"] and again["copiedFrom"] > 1, "only what is new:", again)
    expect_equal(again["digest"], node.status().digest.hex(), "the digest")
    expect_equal(len(dump(to)), node.status().events, "events in the backup")
    node.cli("log", "verify", to)
    third = json.loads(node.cli("backup", to, "--json").stdout)
    expect_equal(third["lastIndex"], again["lastIndex"], "nothing new")
    done = json.loads(restore("from-backup", "--at", str(first["lastIndex"]), "--json", source=to).stdout)
    expect_equal(done["digest"], first["digest"], "a point in the backup")
    other = Node("other", **SMALL)
    other.start()
    done = other.cli("backup", to, code=4)
    expect(b"of cluster" in done.stderr, done.stderr)
    expect(b"no backup" in other.cli("backup", WORK, code=4).stderr, "a directory with other things")
    other.stop()
    node.stop()


@pytest.mark.needs("test_backup")
def test_every_restore_has_an_epoch_of_its_own():
    """two restores of a backup, a copy of one before its start, and a restore of a restore give no id twice"""
    first, second, twin, grandchild = (Node(name, **SMALL) for name in ("first", "second", "twin", "grandchild"))
    restore(first.data, source=path("backup"))
    restore(second.data, source=path("backup"))
    shutil.copytree(second.data, twin.data)
    epochs = []
    for at in first, second, twin, grandchild:
        if at is grandchild:
            restore(at.data, source=first.data)
        at.start()
        epochs.append(stored(at.port, [trade("restored", b"%d" % len(epochs))]).epoch)
        at.stop()
    expect_equal(len(set(epochs)), len(epochs), "different epochs among %s" % epochs)
    expect(min(epochs) > 1 << 20 and epochs[3] > epochs[0] + (1 << 20), "no room for the old failovers:", epochs)
    first.start()
    expect_equal(first.status().epoch, epochs[0], "the epoch after another start")
    first.stop()


def last_id(at):
    return at.cli("tail", "--from", "first", "--no-follow").stdout.splitlines()[-1].split()[0].decode()


def names_a_restore(said, *what):
    expect("restore from a backup" in said and "failover" not in said, *what, said)


def test_a_position_of_another_history():
    """between a cluster and two of its restores, every reader refuses the others' positions, and names the restore"""
    old, first, second = (Node("history-%d" % n, http__listen="127.0.0.1:%d" % free_port(), **SMALL) for n in range(3))
    old.start()
    stored(old.port, [trade("shared", b"%d" % n) for n in range(3)])
    shared = last_id(old)
    old.cli("backup", path("history"))
    for at in first, second:
        restore(at.data, source=path("history"))
        at.start()
    for at, records in (old, 12), (first, 2), (second, 20):  # so that positions lie within and beyond the others' logs
        for n in range(records):
            stored(at.port, [trade("own", b"%d" % n)])
    for at, other in itertools.permutations((old, first, second), 2):
        position = last_id(other)
        for command in ("query", "--after"), ("query", "--order", "log", "--after"), ("query", "--as-of"), TAIL:
            code = 4 if command is TAIL and other is old else 1
            names_a_restore(at.cli(*command, position, code=code).stderr.decode(), command, position)
        with subscribed(at, after=position, to_now=True) as s:
            error = s.next().error
        names_a_restore(error.message, "a subscription", position)
        # Only a log that has the position's epoch knows which events a reader may keep.
        expect_equal(error.code, wire.ERROR_TAKEN_BACK if other is old else wire.ERROR_SUBSCRIPTION, "the code")
        with contextlib.closing(http.client.HTTPConnection(at.keys["http.listen"], timeout=WAIT_S)) as c:
            c.request("GET", "/subscribe?to=now", headers={"Accept": "text/event-stream", "Last-Event-ID": position})
            said = c.getresponse().read().decode()
        names_a_restore(said.partition("\nevent: error\n")[2], "/subscribe", position, said)
    expect_equal(len(first.cli("query", "--order", "log", "--after", shared, "--json").stdout.splitlines()), 2,
                 "events after a position that all of them have")
    for at in old, first, second:
        at.stop()


@pytest.mark.needs("test_backup")
def test_a_copy_on_a_full_disk():
    """a copy without room for another segment waits for it, and then begins its cluster"""
    new = Cluster("no-room", 3, tls=False, log__disk_free_bytes_min="1MiB")
    one, filler = new[1], os.path.join(new[1].data, "filler")
    os.mkdir(one.data)
    mount_tmpfs(one.data, "64m")
    restore(os.path.relpath(one.data, WORK))
    with open(filler, "wb") as f:
        os.posix_fallocate(f.fileno(), 0, shutil.disk_usage(one.data).free - (512 << 10))
    new.start()
    with subprocess.Popen([os.path.join(BIN, "sluice"), "cluster", "init", "--from", one.data, *[m.place for m in new]],
                          stdout=subprocess.DEVNULL, stderr=subprocess.PIPE,
                          env=dict(os.environ, SLUICE_SOCKET=one.socket)) as command:
        try:
            expect(any(b"the disk of node 1 is full" in line for line in command.stderr), "it says why it waits")
        finally:
            os.remove(filler)
        expect_equal(command.wait(WAIT_S), 0, "exit code of the command")
        expect(b"no node leads" not in command.stderr.read(), "a cluster that begins is not expected to have a leader")
    new.healthy()
    new.stop()


def test_two_regions_from_a_cluster():
    """six nodes begin with the log of a cluster that still runs: neither speaks to the other"""
    old, new = Cluster("old", 3, tls=False), Cluster("new", 6, tls=False, second_region=4)
    old.start()
    old.init()
    old.healthy()
    for n in range(60):
        stored(old[3].port, [trade("old", b"%d-%d" % (n, i), padding=1200) for i in range(20)])
    old.together()
    done = json.loads(old[2].cli("backup", path("of-a-cluster"), "--json").stdout)
    one, places = new[1], [m.place for m in new]
    restore(os.path.relpath(one.data, WORK), source=path("of-a-cluster"))
    new.start()
    expect_equal(one.status().role, "waiting", "a copy waits for its members")
    expect(b"--from" in new.init(at=2, code=4).stderr, "where the command is to be given")
    expect(b"no restored" in new[2].cli("cluster", "init", "--from", new[2].data, *places, code=4).stderr,
           "--from a directory that is empty")
    os.symlink(one.socket, os.path.join(one.data, "admin.sock"))  # the default place, which these nodes do not use
    subprocess.run([os.path.join(BIN, "sluice"), "cluster", "init", "--from", one.data, *places], check=True,
                   capture_output=True, timeout=300, env=dict(os.environ, SLUICE_SOCKET=""))  # --from names the node
    one.cli("cluster", "init", "--from", one.data, *places)  # it has begun already
    new.healthy()
    stored(new.leader().port, [trade("new", b"1")])
    new.leader().kill()
    new.leader()
    next(m for m in new if not m.runs()).start()
    new.together()
    s, t = new.leader().status(), old.leader().status()
    expect_equal((s.events, t.events), (1201, 1200), "events")
    expect(s.cluster_id != t.cluster_id, "two clusters have one id")
    expect(t.last_index >= done["lastIndex"], "the old cluster goes on")
    for m in new:
        with open(m.log, encoding="utf-8") as f:
            said = f.read()
        called = set(re.findall(r"node \d+ at \S+ port (\d+)", said))
        expect(called, "node %d names nobody whom it has called" % m.number, said)
        expect(not called & {o.peer.split(":")[1] for o in old}, "node %d has called the old cluster" % m.number, said)
    old.healthy()
    old.stop()
    new.stop()
    for m in new:
        m.verify()
