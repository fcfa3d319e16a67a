"""test_copies.py - `sluice backup` and `sluice restore` when things go wrong: kills, rot, wrong clocks and two
commands at once. Also hard links, and clusters that begin with a backup itself.
"""
import fcntl
import json
import os
import shutil
import subprocess
import sys
import time

import pytest

from sluice_cluster import Cluster
from sluice_node import BIN, FULL, WORK, Node, Stream, expect, expect_equal, stored, trade, wait_until
from wrong_clock import wrong_clock

RIGS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../rigs")
SMALL = {"log.segment_bytes": "1MiB", "dedupe.memory_bytes_max": "16MiB"}
SLUICE = os.path.join(BIN, "sluice")
BACKUP = os.path.join(WORK, "backup")
known: dict = {}  # what `backup` has said of BACKUP


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node
    node = Node("original", **SMALL)


def path(name):
    return os.path.join(WORK, name)


def send(at, source, tenths):
    """So many tenths of a segment, each of 56 events."""
    with Stream(at.port) as s:
        for n in range(2 * tenths):
            s.batch([trade(source, b"%d-%d" % (n, i), padding=1200) for i in range(28)])


def restore(to, *args, source=BACKUP, code=0):
    return node.cli("restore", "--from", source, "--to", to, "--json", *args, code=code)


def digest(directory):
    return node.json("log", "verify", directory)["digest"]


def segments(directory):
    log = os.path.join(directory, "log")
    return sorted(os.path.join(log, f) for f in os.listdir(log) if f.endswith(".seg"))


def flip(name, at):
    with open(name, "r+b") as f:
        byte = os.pread(f.fileno(), 1, at)[0]
        os.pwrite(f.fileno(), bytes([byte ^ 1]), at)


def refused(done, words):
    text = done.stderr.decode()
    expect(words in text and text.count("\n") == 1, "one sentence with %r, not:" % words, text)


def utc(ns):
    return time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(ns // 10**9)) + ".%09dZ" % (ns % 10**9)


@pytest.mark.prepares
def test_links():
    """with --link, full segments are the node's own files; without it, and at the log's end, they never are"""
    node.start()
    send(node, "first", 25)
    known.update(node.json("backup", BACKUP))
    expect_equal({os.stat(s).st_nlink for s in segments(BACKUP)}, {1}, "links without --link")
    linked = node.json("backup", path("linked"), "--link")
    expect(linked["sharedBytes"] > linked["copiedBytes"] > 0, linked)
    restore(path("linked-restored"), "--link", "--verify", source=path("linked"))
    *full, last = zip(segments(node.data), segments(path("linked")), segments(path("linked-restored")))
    expect_equal(len({os.stat(s).st_ino for s in last}), 3, "files of the last segment")
    # A file system with reflinks needs no hard links.
    expect({len({os.stat(s).st_ino for s in three}) for three in full} in ({1}, {3}), "files of full segments")
    send(node, "second", 12)
    expect_equal(digest(path("linked")), known["digest"], "the backup after the node has written more")
    expect_equal(node.json("backup", path("linked"), "--link")["digest"], digest(path("linked")), "the next backup")


def killed_at(stop, *args):
    """Returns the number of stops, before and after each system call, or None if it has ended before."""
    done = subprocess.run([sys.executable, os.path.join(RIGS, "kill_at.py"), str(stop), SLUICE, *args], check=False,
                          capture_output=True, env=dict(os.environ, SLUICE_SOCKET=node.socket))
    if done.returncode == 77:
        pytest.skip("ptrace is not allowed here")
    return int(done.stdout.split()[-1]) if done.returncode == 0 else None


def stops(*args):
    """Where to kill that command, which is run to its end once: not while the program is loaded."""
    first, last = killed_at(0, "--version"), killed_at(0, *args)
    return range(first, last, 2 if FULL else (last - first) // 8)


def test_killed():
    """a restore or a backup that is killed at any system call continues, and the backup keeps what it had"""
    to = path("killed")
    command = ("restore", "--from", BACKUP, "--to", to)
    for stop in stops(*command):
        shutil.rmtree(to)
        killed_at(stop, *command)
        done = restore(to, code=None)
        expect(done.returncode == 0 or b"is not empty" in done.stderr, stop, done.stderr)
        expect_equal(digest(to), known["digest"], "killed at stop %d" % stop)
    shutil.rmtree(to, ignore_errors=True)
    shutil.copytree(BACKUP, to)
    for stop in stops("backup", to):
        shutil.rmtree(to)
        shutil.copytree(BACKUP, to)
        killed_at(stop, "backup", to)
        done = json.loads(restore(path("of-killed"), "--at", str(known["lastIndex"]), source=to).stdout)
        expect_equal(done["digest"], known["digest"], "what it had, killed at stop %d" % stop)
        shutil.rmtree(path("of-killed"))
        expect_equal(node.json("backup", to)["digest"], digest(to), "killed at stop %d" % stop)


def test_two_at_once():
    """of several restores into one directory, exactly one is done, and the directory has its point"""
    to = path("contested")
    points = [known["lastIndex"] - n for n in range(4)]
    commands = [subprocess.Popen([SLUICE, "restore", "--from", BACKUP, "--to", to, "--at", str(at)],
                                 stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) for at in points]
    codes = [c.wait() for c in commands]
    expect_equal(sorted(codes), [0, 4, 4, 4], "exit codes")
    expect_equal(node.json("log", "verify", to)["lastIndex"], points[codes.index(0)], "the last record")
    expect_equal(sorted(os.listdir(to)), ["log", "restored.json"], "files")
    os.mkdir(path("held"))
    held = os.open(path("held"), os.O_RDONLY)
    fcntl.flock(held, fcntl.LOCK_EX)  # as a restore does that has only just begun
    refused(restore(path("held"), code=4), "in use by another")
    refused(node.cli("backup", path("held"), code=4), "in use by another")
    os.close(held)
    expect_equal(os.listdir(path("held")), [], "left behind")


def test_incomplete_source():
    """a first backup that never ended, and one whose records are not those of its note, are refused"""
    source = shutil.copytree(BACKUP, path("incomplete"))
    note = os.path.join(source, "backup.json")
    with open(note, encoding="utf-8") as f:
        wrong = dict(json.load(f), digest="00" * 32)
    with open(note, "w", encoding="utf-8") as f:
        json.dump(wrong, f)
    refused(restore(path("of-another"), source=source, code=1), "another digest")
    os.rename(note, os.path.join(source, "unfinished"))
    refused(restore(path("of-a-part"), source=source, code=1), "never completed")
    expect(not os.path.exists(path("of-a-part")), "something was left behind")
    restore(path("of-a-part"), "--at", "10", source=source)


def test_rot_at_the_node():
    """a backup keeps its good copy of a segment that has rotted at the node"""
    rotten = segments(node.data)[len(segments(BACKUP)) - 1]
    flip(rotten, 100)
    refused(node.cli("backup", BACKUP, code=1), os.path.basename(rotten))
    flip(rotten, 100)
    expect_equal(digest(BACKUP), known["digest"], "the backup")


def start_in(at, directory):
    at.start(wrap=("env", "-C", directory))


def backup_in(directory, at, to, code=0):
    done = subprocess.run([SLUICE, "backup", to, "--json", "--socket", at.socket], cwd=directory, capture_output=True,
                          check=False)
    expect_equal(done.returncode, code, "exit code of the backup, which says %r" % done.stderr)
    return done


def test_the_right_directory():
    """a directory with the name of the node's is not copied, whether it is another cluster's or a running clone"""
    prod, other, clone = (Node(name, data__dir="./data", **SMALL) for name in ("prod", "not-prod", "clone"))
    start_in(prod, prod.home)
    send(prod, "both", 1)
    prod.stop()
    shutil.copytree(prod.data, clone.data)
    for at, tenths in (prod, 1), (other, 3), (clone, 2):
        start_in(at, at.home)
        send(at, os.path.basename(at.home), tenths)
    for elsewhere in other.home, clone.home, WORK:
        made = json.loads(backup_in(elsewhere, prod, path("of-prod")).stdout)
        expect_equal((made["digest"], digest(path("of-prod"))), (prod.status().digest.hex(),) * 2, "in " + elsewhere)
    # As with a node in a container, the path that the node reports leads to another directory here.
    named = Node("named", **SMALL)
    named.start()
    send(named, "early", 1)
    shutil.copytree(named.data, path("stale"))
    send(named, "late", 1)
    os.rename(named.data, path("moved"))
    for impostor, words in (other.data, "another node or cluster"), (path("stale"), "lacks the node's record"):
        os.symlink(impostor, named.data)
        refused(named.cli("backup", path("of-named"), code=4), words)
        expect(not os.path.exists(path("of-named")), "something was left behind")
        os.remove(named.data)
    os.symlink(named.socket, path("moved/admin.sock"))  # where the socket is by default
    expect_equal(named.json("backup", path("of-named"), "--socket", path("moved/admin.sock"))["digest"],
                 named.status().digest.hex(), "the directory beside the socket")
    os.rename(path("moved"), named.data)
    for at in prod, other, clone, named:
        at.stop()


def test_other_records_without_a_failover():
    """a node that was put back to an older state replaces nothing in a backup, not even in an unfinished one"""
    back, to = Node("put-back", **SMALL), path("of-put-back")
    back.start()
    send(back, "both", 1)
    back.stop()
    shutil.copytree(back.data, path("snapshot"))
    back.start()
    send(back, "true", 1)
    made = back.json("backup", to)
    back.stop()
    shutil.rmtree(back.data)
    os.rename(path("snapshot"), back.data)
    back.start()
    send(back, "other", 3)
    refused(back.cli("backup", to, code=4), "no failover explains")
    os.rename(os.path.join(to, "backup.json"), os.path.join(to, "unfinished"))
    refused(back.cli("backup", to, code=4), "no failover explains")
    refused(node.cli("backup", to, code=4), "another cluster")
    expect_equal(digest(to), made["digest"], "the backup")
    back.stop()


def test_clocks():
    """a point in time is judged by the log's clock, not by that of the machine that copies"""
    cluster = Cluster("clocks", 3, tls=False)
    cluster.start()
    cluster.init()
    cluster.healthy()
    send(cluster.leader(), "clocks", 2)
    cluster.together()
    follower = cluster[3]
    cluster[1].stop()
    cluster[2].stop()
    wait_until(lambda: follower.status().role != "leader", "node 3 does not lead")

    def run(shift_s, *args):
        return subprocess.run([*wrong_clock(shift_s), SLUICE, *args, "--json"], capture_output=True, check=False,
                              env=dict(os.environ, SLUICE_SOCKET=follower.socket))
    made = json.loads(run(3600, "backup", path("ahead")).stdout)
    then = utc(time.time_ns())  # the others may have taken events until now
    cluster.stop()
    refused(restore(path("too-late"), "--at", then, source=path("ahead"), code=4), "ends before")
    done = run(-3600, "restore", "--from", path("ahead"), "--to", path("behind"), "--at", utc(made["timeNs"]))
    expect_equal((done.returncode, done.stderr), (0, b""), "a point that this machine's clock has not reached")
    expect_equal(json.loads(done.stdout)["digest"], made["digest"], "the digest")
    quiet = utc(time.time_ns())  # behind the last record, and before the backup
    made = node.json("backup", path("quiet"))
    expect_equal(json.loads(restore(path("of-quiet"), "--at", quiet, source=path("quiet")).stdout)["digest"],
                 made["digest"], "a leader knows that nothing came until the backup")


def test_a_cluster_on_a_backup():
    """three nodes begin with a backup itself, which then is a data directory like any other"""
    cluster = Cluster("on-backup", 3, tls=False)
    one = cluster[1]
    shutil.copytree(BACKUP, one.data)
    cluster.start()
    one.cli("cluster", "init", "--from", one.data, *(m.place for m in cluster))
    cluster.healthy()
    send(cluster.leader(), "new", 1)
    cluster.together()
    expect_equal({m.status().events for m in cluster}, {26 * 56}, "events")
    expect(one.status().cluster_id != node.status().cluster_id, "two clusters have one id")
    cluster.stop()
    expect_equal(["was_a_backup" in m.stderr(10000) for m in cluster], [True, False, False], "nodes that warn")
    refused(node.cli("backup", one.data, code=4), "a node has been started")
    done = json.loads(restore(path("of-on-backup"), source=one.data).stdout)
    expect_equal(done["digest"], digest(one.data), "a restore has the new events, too")


def test_base():
    """a point behind the removed segments can be restored; one rotten copy of the base is mended, two are refused"""
    place = stored(node.port, [trade("place", b"1")]).index  # the log's last record may be a checkpoint
    send(node, "third", 12)
    node.cli("log", "prune", "--before", str(place), "--yes")

    def freed():
        send(node, "more-%d" % time.monotonic_ns(), 1)  # a checkpoint behind the beginning lets the segments go
        return int(segments(node.data)[1][-20:-4], 16) > place
    wait_until(freed, "the old segments are gone")
    refused(node.cli("backup", BACKUP, code=4), "begin another one")
    overtaken = shutil.copytree(BACKUP, path("overtaken"))  # as a first backup that had come so far
    os.rename(os.path.join(overtaken, "backup.json"), os.path.join(overtaken, "unfinished"))
    refused(node.cli("backup", overtaken, code=4), "has records 1 to %d" % known["lastIndex"])
    expect_equal(digest(overtaken), known["digest"], "what a first backup had copied")
    late = node.cli("backup", path("late")).stdout.decode()
    expect("it begins with record %d" % int(segments(path("late"))[0][-20:-4], 16) in late, late)
    node.stop()
    early = Node("early", **SMALL)
    first = json.loads(restore(early.data, "--at", str(place), source=node.data).stdout)["firstIndex"]
    expect(1 < first <= place, "the restored log begins at", first)
    early.start()
    expect_equal(early.status().first_index, first, "where the log begins")
    held = [index for index, _, _ in early.tail(first)]
    expect_equal((held[-1], int(early.cli("query", "--count").stdout)), (place, len(held)), "events")
    expect_equal(len(early.cli("tail", "--from", "first", "--no-follow").stdout.splitlines()), len(held), "a tail")
    early.stop()

    node.cli("index", "rebuild", node.data)
    base = os.path.join(node.data, "log", "base")
    flip(base, 40)
    restore(path("one-copy"), "--verify", source=node.data)
    node.start()
    node.stop()
    node.verify()
    flip(base, 40)
    flip(base, os.path.getsize(base) // 2 + 40)
    refused(restore(path("no-copy"), source=node.data, code=1), "damaged")
    expect(b"base" in node.cli("log", "verify", node.data, code=1).stdout, "`log verify` names the base")
    node.launch()
    expect(node.ended() != 0 and "both copies are damaged" in node.stderr(), node.stderr())
