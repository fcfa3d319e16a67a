"""test_archive_owner.py - one history owns a bucket, removals can be undone, and a bad object stops no other."""
import json
import os
import pathlib
import shutil
import threading

from archive_rig import (EAGER, archived, clone, expect_events, freed, in_one_pack, in_store, of_first_pack, problem,
                         send, state, well)
from s3_server import KEY, REGION, SECRET, S3Server
from sluice_cluster import Cluster
from sluice_node import WORK, Node, expect, expect_equal, trade, wait_until
from test_signed import SIGNING, signed

FENCED = "has another history of this cluster"
COPIED = "this data directory was copied"
WATCHFUL: dict[str, object] = {**EAGER, "archive__remove_after_s": 3600, "log__scrub_pause_s": 1}


def in_directory(name, **more):
    bucket = pathlib.Path(WORK, name + "-bucket")
    return Node(name, **{**WATCHFUL, "archive__url": str(bucket), **more}), bucket


def change(node, **keys):
    node.configure({**node.keys, **{key.replace("__", "."): value for key, value in keys.items()}})


def copy_of(node, how=clone):
    copy = Node(os.path.basename(node.home) + "-copy")
    copy.configure({**node.keys, **copy.keys})
    how(node.data, copy.data)
    return copy


def files(bucket):
    return {path: path.stat().st_mtime_ns for path in bucket.rglob("*")}


def in_bucket(node, bucket):
    return int(node.cli("query", "--dir", str(bucket), "--count").stdout)


def is_contested(node):
    return ("archive_contested", "critical") in [(p["code"], p["severity"]) for p in node.json("status")["problems"]]


def test_copy_of_a_quiet_node():
    """a copy whose log continues the bucket's changes nothing, also after a stay elsewhere, until it takes over"""
    node, bucket = in_directory("resting", archive__remove_after_s=0)
    with node:
        freed(node, send(node, "one"))
    copy, before = copy_of(node, shutil.copytree), files(bucket)
    visitor = copy_of(copy, shutil.copytree)
    change(visitor, archive__url=str(bucket) + "-own", archive__local_days=30)
    with visitor:
        archived(visitor, send(visitor, "own"))
    change(visitor, archive__url=str(bucket))
    with visitor:
        problem(visitor, COPIED)
    descendant = copy_of(visitor, shutil.copytree)
    for url in str(bucket), str(bucket) + "-own":
        change(descendant, archive__url=url)
        with descendant:
            problem(descendant, COPIED)
    with copy:
        problem(copy, COPIED)
        expect_events(copy, "one")
        copy.insist("log", "prune", "--before", str(send(copy, "staging")), "--yes")
    with copy:
        problem(copy, COPIED)
        expect(copy.cli("archive", "take-over", code=None).returncode != 0, "it takes over without a yes")
        expect_equal(files(bucket), before, "the bucket")
        copy.cli("archive", "take-over", "--yes")
        wait_until(lambda: not list(bucket.glob("packs/%020d-*" % 1)), "the pruned pack is removed")
    with copy:
        archived(copy, send(copy, "later"))


def test_table_of_a_quiet_node():
    """without an archive, a copy leaves the table alone until it takes over, and a renamed directory is no copy"""
    lake = pathlib.Path(WORK, "resting-lake")
    node = Node("lake", table__url=str(lake), table__delay_s_max=1)
    with node:
        send(node, "one")
        node.cli("table", "status", "--wait")
    with copy_of(node, os.rename) as renamed:
        send(renamed, "two")
        renamed.cli("table", "status", "--wait")
    before = files(lake)
    with copy_of(renamed, shutil.copytree) as copy:
        send(copy, "staging")
        wait_until(lambda: any(COPIED in p["text"] for p in copy.json("status")["problems"]), "it lists the problem")
        expect_equal(files(lake), before, "the table")
        copy.cli("archive", "take-over", "--yes")
        wait_until(lambda: copy.status().table.rows == 600, "the table has its events")


def test_copy_is_fenced():
    """a copy that is behind changes nothing, also after it has pruned past the head, and goes on with a new prefix"""
    node, bucket = in_directory("ahead", archive__remove_after_s=0)
    with node:
        freed(node, send(node, "one"))
    copy = copy_of(node)
    with node:
        freed(node, send(node, "two"))
    before = files(bucket)
    with copy:
        problem(copy, FENCED)
        wait_until(lambda: state(copy).is_listed, "it lists the bucket")
        expect_equal(state(copy).unsafe_events, 200, "events at risk")
        expect(not is_contested(copy), "the original has removed none of its packs")
        expect_events(copy, "one")
        expect(b"another history than" in copy.cli("archive", "drill", code=1).stderr, "the drill")
        for n in range(40):
            last = send(copy, "own-%d" % n, 1)
        copy.insist("log", "prune", "--before", str(last), "--yes")
    with copy:
        problem(copy, FENCED)
    expect_equal(files(bucket), before, "the bucket")
    change(copy, archive__url=str(bucket) + "-own")
    with copy:
        archived(copy, send(copy, "more"))
        well(copy)


def prune_without_bucket(node, bucket):
    """The node gets further than the newest head, and prunes past it, while its directory is not mounted."""
    away = bucket.rename(str(bucket) + "-away")
    bucket.mkdir()
    with node:
        problem(node, "had this cluster's archive")
        head = json.loads(max(away.glob("heads/*")).read_text())
        last = wait_until(lambda: (at := send(node, os.urandom(8).hex(), 1)) > head["index"] + 5 and at, "it is ahead")
        node.insist("log", "prune", "--before", str(last), "--yes")
    bucket.rmdir()  # fails if the node has filled it
    away.rename(bucket)


def test_prune_before_the_first_look():
    """a copy is fenced even if it can no longer compare the head, and the original is not"""
    node, bucket = in_directory("blind", archive__local_days=30)
    with node:
        last = send(node, "one")
        wait_until(lambda: state(node).safe_index >= last, "a recent pack has the events")
    copy = copy_of(node)
    with node:
        for source in ("two", "three"):
            last = send(node, source)
            wait_until(lambda: state(node).safe_index >= last, "a recent pack has the events")
    prune_without_bucket(copy, bucket)
    before = files(bucket)
    with copy:
        problem(copy, FENCED)
    expect_equal(files(bucket), before, "the bucket")
    prune_without_bucket(node, bucket)
    with node:
        last = send(node, "four")
        wait_until(lambda: state(node).safe_index >= last, "the original uploads")


def test_drill_after_the_prune_of_a_copy():
    """the drill fails if the bucket begins later than the node's log"""
    node, bucket = in_directory("shortened", archive__remove_after_s=0)
    with node:
        freed(node, send(node, "one"))
        freed(node, second := send(node, "two"))
    with copy_of(node) as copy:
        copy.insist("log", "prune", "--before", str(second), "--yes")
        wait_until(lambda: not list(bucket.glob("packs/%020d-*" % 1)), "the first pack is removed")
    with node:
        wait_until(lambda: node.status().first_index == 1, "the log is open")
        wait_until(lambda: is_contested(node), "the removed pack is a critical problem")
        expect(b"but the node's log with record 1" in node.cli("archive", "drill", code=1).stderr, "the drill")


def test_table_of_a_copy():
    """a fenced copy leaves the table alone"""
    node, bucket = in_directory("tabled", table__url=os.path.join(WORK, "tabled-bucket"))
    with node:
        freed(node, send(node, "one"))
    copy = copy_of(node)
    with node:
        freed(node, send(node, "two"))
    before = files(bucket)
    with copy:
        send(copy, "own")
        copy.heard("the table is not written, since the archive " + FENCED)
        refusal = copy.cli("table", "rebuild", code=None)
        expect(refusal.returncode != 0 and b"another history" in refusal.stderr, repr(refusal))
    expect_equal(files(bucket), before, "the bucket")


def test_move_of_a_copy():
    """a copy takes the checkpoints of its own history to its new prefix, and no others"""
    node, bucket = in_directory("forked", **SIGNING)
    with in_one_pack(node):
        common = signed(node, send(node, "one"))["index"]
    copy = copy_of(node)
    with node:
        for source in ("two", "three", "four"):
            last = signed(node, send(node, source))["index"]
        wait_until(lambda: list(bucket.glob("checkpoints/%020d-*" % last)), "the original has published")
    change(copy, archive__url=str(bucket) + "-own")
    with copy:
        copy.heard("archive_moved")
    moved = [int(path.name[:20]) for path in pathlib.Path(str(bucket) + "-own").glob("checkpoints/*")]
    expect_equal(max(moved), common, "the newest checkpoint")


def test_set_back_without_heads():
    """in a bucket of an earlier release, the packs show that a node was set back"""
    node, bucket = in_directory("headless")
    with node:
        freed(node, send(node, "one"))
    snapshot = copy_of(node)
    with node:
        freed(node, send(node, "two"))
    shutil.rmtree(bucket / "heads")
    with snapshot:
        problem(snapshot, FENCED)
        expect_equal(state(snapshot).unsafe_events, 200, "events at risk")
    expect(not (bucket / "heads").exists(), "it has written a head")
    with node:
        freed(node, send(node, "three"))
        well(node)


def test_one_of_two_wins():
    """of two histories that write their head at the same time, only one uploads"""
    with S3Server() as s3:
        node = Node("racing", **in_store(s3.endpoint, REGION, KEY, SECRET, "s3://ticks/race"))
        with node:
            freed(node, send(node, "one"))
        copy, held, released = copy_of(node), threading.Event(), threading.Event()

        def hold(method, path):
            if method == "PUT" and "/heads/" in path and not held.is_set():
                held.set()
                released.wait(120)

        s3.fault_for = hold
        with copy:
            send(copy, "loser", 7)
            wait_until(held.is_set, "the copy writes its head")
            with node:
                freed(node, send(node, "winner"))
            packs = set(s3.newest("/packs/"))
            released.set()
            problem(copy, FENCED)
        expect_equal(set(s3.newest("/packs/")), packs, "packs")


def test_prune_of_a_copy_is_undone():
    """a copy that comes first only marks the packs; the original says so, and brings them back without its heads"""
    node, bucket = in_directory("second")
    with node:
        freed(node, send(node, "one"))
        freed(node, last := send(node, "two"))
    change(node, archive__delay_s_max=3600)
    copy, own = copy_of(node), files(bucket)
    with copy:
        copy.insist("log", "prune", "--before", str(last), "--yes")
        wait_until(lambda: list(bucket.glob("catalog/%020d-*.gone" % 1)), "the first pack is marked")
    with node:
        problem(node, FENCED)
        wait_until(lambda: is_contested(node), "the mark is a critical problem")
        expect_events(node, "one")
        for path in set(bucket.glob("*/*-*")) - set(own):
            if path.suffix != ".gone":
                path.unlink()
        shutil.rmtree(bucket / "heads")
        node.heard("archive_brought_back")
        well(node)
        wait_until(lambda: not list(bucket.glob("catalog/%020d-*.gone" % 1)), "the marks are gone")
        expect_equal(in_bucket(node, bucket), 400, "events in the bucket")


def test_removal_waits():
    """pruned packs stay, are no part of the log, come back in a copy without their marks, and leave after the delay"""
    node, bucket = in_directory("patient")
    with node:
        freed(node, send(node, "one"))
        freed(node, second := send(node, "two"))
        packs = set(bucket.glob("packs/*"))
        node.insist("log", "prune", "--before", str(second), "--yes")
        freed(node, send(node, "three"))
        wait_until(lambda: all(p["lastIndex"] >= second for p in node.json("archive", "list")), "the list omits them")
        wait_until(lambda: list(bucket.glob("catalog/%020d-*.gone" % 1)), "the first pack is marked")
        well(node)
    expect(packs <= set(bucket.glob("packs/*")), "a pack is removed")
    expect_equal(in_bucket(node, bucket), 400, "events in the bucket")
    back, restored = pathlib.Path(WORK, "patient-back"), os.path.join(WORK, "patient-restored")
    shutil.copytree(bucket, back, ignore=shutil.ignore_patterns("*.gone", "first.json"))
    node.cli("restore", "--from", str(back), "--to", restored, "--at", str(second))
    expect_equal(node.cli("query", "--dir", restored, "--source", "one", "--count").stdout, b"200\n", "brought back")
    change(node, archive__remove_after_s=1)
    with node:
        wait_until(lambda: not of_first_pack(bucket.glob("*/*")), "the first pack and its files are removed")


def test_crash_between_deletes():
    """a pack that has left without its entry breaks no restore, and the next start ends its removal"""
    with S3Server(versions=False) as s3:
        node = Node("halfway", **in_store(s3.endpoint, REGION, KEY, SECRET, "s3://ticks/half"))
        s3.fault_for = lambda method, path: 503 if method == "DELETE" and "/catalog/" in path else None
        with node:
            freed(node, send(node, "one"))
            freed(node, second := send(node, "two"))
            node.insist("log", "prune", "--before", str(second), "--yes")
            wait_until(lambda: not s3.newest("/packs/%020d-" % 1), "the first pack is removed")
            node.kill()
        expect(s3.newest("/catalog/%020d-" % 1), "its entry is left")
        node.cli("restore", "--from", "s3://ticks/half", "--to", os.path.join(WORK, "half"), "--config", node.config)
        del s3.fault_for
        with node:
            wait_until(lambda: not of_first_pack(s3.newest()), "nothing of it is left")


def test_owner_is_written_again():
    """cluster.json comes back by a head or by a pack, but not in a directory that is not mounted"""
    node, bucket = in_directory("ownerless")
    with node:
        freed(node, send(node, "one"))
        owner = (bucket / "cluster.json").read_bytes()
        (bucket / "cluster.json").unlink()
        wait_until((bucket / "cluster.json").exists, "it is back")
    (bucket / "cluster.json").unlink()
    with Node("stranger", **EAGER, archive__url=str(bucket)) as stranger:
        problem(stranger, "is the archive of another cluster")
    shutil.rmtree(bucket / "heads")
    away = bucket.rename(str(bucket) + ".away")
    bucket.mkdir()
    with node:
        problem(node, "had this cluster's archive, and has none now")
        expect_equal(files(bucket), {}, "the mount point")
        away.rename(bucket)
        well(node)
    expect_equal((bucket / "cluster.json").read_bytes(), owner, "cluster.json")


def test_mistyped_key():
    """a pack that nobody can verify is replaced, so that later ones are recorded"""
    keys = pathlib.Path(WORK, "mistyped-keys")
    keys.touch(0o600)
    keys.write_text("only %s\n" % ("ba" * 32))
    node, bucket = in_directory("mistyped", encryption__keys_file=str(keys), archive__local_days=30)
    with node:
        archived(node, send(node, "one"))
    shutil.rmtree(bucket / "catalog")
    keys.write_text("only %s\n" % ("ab" * 32))
    with node:
        archived(node, send(node, "two"))
        node.heard("archive_damaged")
    expect_equal(node.cli("query", "--dir", str(bucket), "--config", node.config, "--count").stdout, b"400\n", "events")


def test_garbled_read():
    """a leader with larger segments does not take a pack for a cut one because the store garbles it"""
    with S3Server() as s3:
        store = {**in_store(s3.endpoint, REGION, KEY, SECRET, "s3://ticks/new"), "archive__delay_s_max": 3600}
        old, bucket = in_directory("before")
        with old:
            freed(old, send(old, "old"))
        cluster = Cluster("garbled", tls=False, **{**store, "archive__local_days": 30})
        old.cli("restore", "--from", str(bucket), "--to", cluster[1].data)
        change(cluster[2], log__segment_bytes="4MiB")
        cluster.start()
        cluster[1].insist("cluster", "init", "--from", cluster[1].data, *(node.place for node in cluster))
        cluster[1].insist("cluster", "transfer", "1")
        with cluster[1].stream() as s:
            for n in range(260):  # each takes 4 KiB
                s.batch([trade("new", b"%d" % n)])
        wait_until(lambda: state(cluster[1]).unsafe_events < 100 and state(cluster[1]).safe_index, "it is uploaded")
        s3.fail("GET", "/packs/", *["garble"] * 2)
        cluster[2].insist("cluster", "transfer", "2")
        with cluster[2].stream() as s:
            for n in range(260, 1060):
                last = s.batch([trade("new", b"%d" % n)]).index
        wait_until(lambda: state(cluster[2]).safe_index > last - 200, "the new leader uploads")
        expect_equal(s3.newest(".cut"), {}, "packs that are marked as cut")
        cluster.stop()


def test_restart_without_traffic():
    """events of the last run reach the bucket although nothing follows them"""
    cluster = Cluster("quiet", tls=False, **{**EAGER, "archive__delay_s_max": 3600},
                      archive__url=os.path.join(WORK, "quiet-bucket"))
    cluster.start()
    cluster.init()
    last = send(cluster.leader(), "one")
    cluster.stop()
    for node in cluster:
        change(node, archive__delay_s_max=1)
    cluster.start()
    archived(cluster.leader(), last)
    cluster.stop()


def test_rehearsal():
    """without a reader or a sample, the leader finds a cold pack at which a restore would stop"""
    node, bucket = in_directory("rehearsed", log__scrub_bytes_per_s=0, archive__remove_after_s=0, **SIGNING)
    for source in "one", "two":
        with in_one_pack(node):
            signed(node, send(node, source))  # or the signer reads the pack at the next start
    with node:
        wait_until(lambda: not list(bucket.glob("packs/%020d-*.recent*" % 1)), "no other pack could replace it")
    [path] = bucket.glob("packs/%020d-*" % 1)
    good = path.read_bytes()
    path.write_bytes(bytes(len(good)))
    with node:  # nor has it a copy in its cache now
        wait_until(lambda: state(node).missing_index == 1, "the pack is found")
        path.write_bytes(good)
        node.cli("archive", "verify")
        well(node)


def test_a_cut_copy_of_a_lost_pack():
    """accept-loss names a copy that only has the mark of an abandoned failover, and without the mark it counts"""
    node, bucket = in_directory("uncut")
    with in_one_pack(node):
        last = send(node, "one")
    pack = min(bucket.glob("packs/*-c0.pack"))
    other = pack.stem.removesuffix("c0") + "c1"
    pack.rename(pack.with_stem(other))
    shutil.copy(bucket / "catalog" / (pack.stem + ".json"), bucket / "catalog" / (other + ".json"))
    (mark := bucket / "catalog" / (other + ".cut")).write_text("cut")
    with node:
        problem(node, "no good pack")
        expect(mark.name.encode() in node.cli("archive", "accept-loss", str(last), "--yes", code=4).stderr, "the mark")
        mark.unlink()
        well(node)
        wait_until(lambda: node.cli("query", "--source", "one", code=None).returncode == 0, "the stub names the copy")
        expect_events(node, "one")
