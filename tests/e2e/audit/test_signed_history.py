"""test_signed_history.py - a new or restored node knows the keys and the checkpoints from before its time."""
import errno
import glob
import os
import pathlib
import shutil
import time

import pytest

from archive_rig import EAGER, archived, consumed, freed, in_one_pack
from job_rig import held, hold, holdable, reached
from sluice_cluster import Cluster
from sluice_node import WORK, Node, admin, expect, expect_equal, stored, trade, wait_until
from test_archive import keys_file
from test_signed import CHANGES, EVENTS, SIGNING, forge, keys_of, send, signed, written


def test_new_and_restored():
    """they list the keys from before a prune and the archived checkpoints, and give proofs without new events"""
    bucket = os.path.join(WORK, "bucket")
    c = Cluster("history", 3, tls=False, peer__insecure=True, **{**EAGER, **SIGNING}, archive__url=bucket)
    c.start()
    c.init(1)
    c.healthy()
    leader = c.leader()
    signed(leader, send(leader, "old"))
    proof = written("old.proof", leader.cli("audit", "prove", "id-0", "--source", "old").stdout.decode())
    os.remove(os.path.join(leader.data, "signing.key"))
    wait_until(lambda: len(leader.json("audit", "keys")["keys"]) == 4, "all keys are announced")
    keys = leader.json("audit", "keys")["keys"]
    archived(leader, send(leader, "removed"))
    first = send(leader, "kept")
    notes = [signed(leader, first), signed(leader, send(leader, "later"))]
    leader.insist("log", "prune", "--before", str(first), "--yes")
    signed(leader, send(leader, "next"))  # the keys are announced again by now
    last = send(leader, "last")
    for m in c:
        freed(m, last)

    def knows_all(node):
        wait_until(lambda: node.json("audit", "keys")["keys"][:4] == keys, "it has the old keys, with their times")
        signed(node, notes[-1]["index"])
        wait_until(lambda: [node.json("audit", "checkpoint", str(n["index"])) for n in notes] == notes,
                   "it has the old checkpoints")
        public = written("keys", node.cli("audit", "keys").stdout.decode())
        own = written("own.proof", node.cli("audit", "prove", "id-0", "--source", "later").stdout.decode())
        for path in (proof, own):
            node.cli("audit", "check", path, "--key", public)

    restored = Node("restored", **SIGNING)
    leader.cli("restore", "--from", bucket, "--to", restored.data)
    new = c.member(4)
    new.start()
    leader.insist("cluster", "replace", str(next(m.number for m in c if m is not leader)), new.place, "--yes")
    knows_all(new)
    c.stop()
    with restored:
        knows_all(restored)


def test_pack_missing():
    """a leader that cannot read the archived checkpoints says so, and goes on signing"""
    bucket = os.path.join(WORK, "away-bucket")
    node = Node("away", **{**EAGER, **SIGNING}, archive__url=bucket)
    with node:
        freed(node, send(node, "a"))
        freed(node, send(node, "b"))
    node = Node("away", **{**EAGER, **SIGNING, "archive__local_days": 9}, archive__url=bucket)
    with node:
        for source in "cde":  # so many that the tree needs only the first pack
            last = stored(node.port, [trade(source, b"%d" % i, i) for i in range(500)]).index
        signed(node, last)
    os.remove(sorted(glob.glob(bucket + "/packs/*"))[1])
    os.rename(os.path.join(node.data, "signed"), os.path.join(WORK, "signed.gone"))
    with node:
        wait_until(lambda: any("could not read the archive" in n for n in node.status_notes()), "the status says it")
        expect_equal(signed(node, send(node, "f"))["size"], 3 * EVENTS + 1500, "the size")


def send_tile(node, source, events=300):
    return stored(node.port, [trade(source, b"%d" % i, i) for i in range(events)]).index


def published(bucket, tiles):
    return wait_until(lambda: glob.glob(bucket + "/tree/%020d-*.tiles" % tiles), "the bucket has %d tiles" % tiles)


def test_tiles_from_bucket():
    """a restored node proves and signs without the old packs, and reads them when they are back"""
    bucket, away = os.path.join(WORK, "tiles-bucket"), os.path.join(WORK, "tiles-away")
    settings = {**EAGER, **SIGNING, "encryption__keys_file": keys_file("tiles-key")}
    old = Node("tiles", **settings, archive__url=bucket)
    notes, records = [], []
    for source in "abcd":
        with in_one_pack(old):
            records.append(send_tile(old, source))
            notes.append(signed(old, records[-1]))
            published(bucket, len(records))
    first_hash = pathlib.Path(old.data, "tree", "tiles").read_bytes()[:32]
    expect(not any(first_hash in p.read_bytes() for p in pathlib.Path(bucket, "tree").iterdir()), "a clear hash")
    new = Node("tiles-restored", **settings, archive__url=bucket + "-new")
    old.cli("restore", "--from", bucket, "--to", new.data, "--config", old.config)
    os.mkdir(away)
    for path in glob.glob(bucket + "/packs/*"):
        if int(os.path.basename(path).split("-")[0]) <= records[0]:
            shutil.move(path, away)
    with new:
        last = signed(new, send(new, "new"))
        expect_equal(last["size"], 1200 + EVENTS, "the size")
        for number, source in (("0", "b"), ("0", "d"), ("id-0", "new")):
            proof = written("tiles.proof", new.cli("audit", "prove", number, "--source", source).stdout.decode())
            new.cli("audit", "check", proof, "--key", keys_of(new))
        new.cli("audit", "consistent", written("early", notes[0]["note"]), written("late", last["note"]), "--key",
                keys_of(new))
        wait_until(lambda: any("could not read the archive" in n for n in new.status_notes()), "the status says it")
        for path in glob.glob(away + "/*"):
            shutil.move(path, bucket + "/packs")
        new.heard("archive_rechecked")
        expect_equal([new.json("audit", "checkpoint", str(n["index"])) for n in notes], notes, "the checkpoints")
        expect_equal([n for n in new.status_notes() if "checkpoint" in n], [], "notes")
        expect(not os.path.exists(new.data + "/signed/unchecked"), "nothing is left to check")
        published(bucket + "-new", 4)


@pytest.mark.parametrize("encrypts", [False, True])
def test_damaged_span(encrypts):
    """`archive verify` and the leader's regular check write a damaged span again, and a new tree can use it"""
    name = "span%d" % encrypts
    bucket = os.path.join(WORK, name + "-bucket")
    node = Node(name, **{**EAGER, **SIGNING}, archive__url=bucket,
                **({"encryption__keys_file": keys_file("span-key")} if encrypts else {}))
    spans = []
    for source in "abc":
        with in_one_pack(node):
            signed(node, last := send_tile(node, source))
            spans += map(pathlib.Path, published(bucket, len(spans) + 1))
    with node:
        consumed(node, last)
        good = spans[0].read_bytes()
        for bad in good[:-1] + bytes([good[-1] ^ 1]), good[:-1], b"":
            for span in spans:
                span.write_bytes(bad)
            node.cli("archive", "verify")
            expect(all(span.read_bytes() != bad for span in spans), "they are written again")
    node.configure({**node.keys, "log.scrub_pause_s": 1})
    with node:
        spans[2].write_bytes(good)  # whole, but of another tree
        wait_until(lambda: spans[2].read_bytes() != good, "the regular check mends it")
    shutil.rmtree(os.path.join(node.data, "tree"))
    with node:
        expect_equal(signed(node, send(node, "d"))["size"], 900 + EVENTS, "the size")
        node.cli("archive", "drill", "--config", node.config)
    expect("tiles_not_fetched" not in pathlib.Path(node.log).read_text(), "the spans cannot be used")


def test_damaged_checkpoint():
    """the leader writes a missing checkpoint again at its start, and a damaged one or key in its regular check"""
    bucket = pathlib.Path(WORK, "notes-bucket")
    node = Node("notes", **{**EAGER, **SIGNING}, archive__url=str(bucket))
    with node:
        for source in "abcd":
            index = signed(node, send(node, source))["index"]
        wait_until(lambda: list(bucket.glob("checkpoints/%020d-*" % index)), "the last one is published")
    paths = sorted(bucket.glob("checkpoints/*.note")) + list(bucket.glob("signers/*.pub"))
    good = [path.read_bytes() for path in paths]

    def is_mended():
        return [path.exists() and path.read_bytes() for path in paths] == good

    for path in paths[0], paths[2]:
        path.unlink()
    with node:
        wait_until(is_mended, "the gaps are filled")
    node.configure({**node.keys, "log.scrub_pause_s": 1})
    paths[0].write_bytes(b"")
    paths[1].write_bytes(good[1].replace(b"\n%d\n" % (2 * EVENTS), b"\n1\n"))
    paths[-1].write_bytes(good[-1][:-9])
    with node:
        wait_until(is_mended, "the damage is mended")
        paths[-1].unlink()
        wait_until(is_mended, "the key is back")
        # A checkpoint of another text with a good signature may show a fork.
        for path, text in (paths[2], good[3]), (paths[1], b"damaged"):
            pathlib.Path(WORK, "new.note").write_bytes(text)
            os.replace(os.path.join(WORK, "new.note"), path)
        wait_until(lambda: paths[1].read_bytes() == good[1], "the check has come by")
        wait_until(lambda: paths[2].name + " is not what" in pathlib.Path(node.log).read_text(), "it is reported")
        wait_until(lambda: paths[2].name in str(node.json("status")["problems"]), "it is a problem")
        expect_equal(paths[2].read_bytes(), good[3], "the evidence")
        paths[2].unlink()
        wait_until(lambda: is_mended() and paths[2].name not in str(node.json("status")["problems"]), "all is well")


def test_tiles_of_other_events():
    """tiles that fit the checkpoint do not hide that the archived events were altered"""
    bucket = os.path.join(WORK, "altered-bucket")
    with Node("altered", **{**EAGER, **SIGNING, "archive__delay_s_max": 3600}, archive__url=bucket) as node:
        record = send_tile(node, "a", 256)
        signed(node, send(node, "b"))
        published(bucket, 1)
    forge(node.data, record, CHANGES["altered"])
    with Node("altered", **{**EAGER, **SIGNING}, archive__url=bucket) as node:
        freed(node, send(node, "c"))
    for derived in ("tree", "signed"):
        shutil.rmtree(os.path.join(node.data, derived))
    with node:
        signed(node, record)
        wait_until(lambda: node.status().signed_status.differs_at, "the node raises the alarm")
        expect(os.path.exists(node.data + "/signed/unchecked"), "the records are still to be checked")


def test_overtaken_follower():
    """a follower that was away during a prune proves the oldest event, and compares the checkpoints before it"""
    bucket = os.path.join(WORK, "overtaken-bucket")
    c = Cluster("overtaken", 3, tls=False, peer__insecure=True, **{**EAGER, **SIGNING}, archive__url=bucket)
    c.start()
    c.init(1)
    c.healthy()
    leader = c.leader()
    away = next(m for m in c if m is not leader)
    signed(away, send_tile(leader, "a"))
    away.stop()
    early = signed(leader, send_tile(leader, "b"))
    send_tile(leader, "removed")
    first = send_tile(leader, "kept")
    freed(leader, first)
    leader.insist("log", "prune", "--before", str(first), "--yes")
    late = signed(leader, last := send(leader, "later"))
    freed(leader, last)
    published(bucket, 4)
    away.start()
    signed(away, late["index"])
    away.cli("audit", "prove", "0", "--source", "kept")
    away.cli("audit", "consistent", written("early", early["note"]), written("late", late["note"]), "--key",
             keys_of(away))
    c.stop()


def test_cut_checkpoint_behind_the_archive():
    """a node that returns after the archive has passed a failover withdraws its cut checkpoint, without an alarm"""
    c = Cluster("late-cut", 6, tls=False, second_region=4, peer__insecure=True, **{**EAGER, **SIGNING},
                archive__url=os.path.join(WORK, "late-cut-bucket"))
    c.start()
    c.init(1)
    c.healthy()
    signed(c[3], send_tile(c.leader(), "both"), 2)
    for n in 4, 5, 6:
        c[n].stop()
    signed(c[3], send(c.leader(), "alone"))
    for n in 3, 2, 1:
        c[n].stop()
    for n in 4, 5, 6:
        c[n].start()
    c[4].insist("cluster", "failover", "--to", "2", "--yes", also=("answer",))
    signing = c[3].keys
    c[3].configure({**signing, "audit.sign_interval_s": 0})  # the region rejoins only with all its nodes
    for n in 1, 2, 3:
        c[n].start()
    c[4].insist("cluster", "rejoin")
    c.healthy()
    c[3].stop()
    c[3].configure(signing)
    for source in "abc":
        signed(c[4], send_tile(c.leader(), source), 2)
    freed(c[4], send(c.leader(), "d"))
    c[3].start()
    signed(c[3], send(c.leader(), "after"), 2)
    expect_equal(c[3].status().signed_status.differs_at, 0, "the alarm")
    c.stop()


@pytest.mark.parametrize("is_signed", [True, False])
def test_restore_before_a_prune(is_signed):
    """the bucket's hashes give proofs from the log's beginning or from the next tile, and the status names the rest"""
    name = "unpruned-%s" % is_signed
    bucket = pathlib.Path(WORK, name + "-bucket")
    old = Node(name, **EAGER, audit__sign_interval_s=3600, archive__url=str(bucket))
    with in_one_pack(old):
        send_tile(old, "removed")
        if is_signed:
            reached(old, "signed")
    with in_one_pack(old):
        first, second = send_tile(old, "first"), send_tile(old, "second")
        reached(old, "signed")
        published(str(bucket), 3)
        point = old.status().last_index
    with old:
        old.insist("log", "prune", "--before", str(second), "--yes")
        wait_until(lambda: not list(bucket.glob("packs/%020d-*" % 1)), "the first pack is removed")
    new = Node(name + "-restored", **{**EAGER, **SIGNING}, archive__url=str(bucket) + "-new")
    old.cli("restore", "--from", str(bucket), "--to", new.data, "--at", str(point))

    def unproved():
        return [p["text"] for p in new.json("status")["problems"] if p["code"] == "proofs" and "prove" in p["text"]]
    with new:
        expect_equal(signed(new, send(new, "new"))["size"], 900 + EVENTS, "the size")
        path, source = os.path.join(WORK, name + ".proof"), "first" if is_signed else "second"
        wait_until(lambda: new.cli("audit", "prove", "0", "--source", source, "-o", path, code=None).returncode == 0,
                   "the tree has gone back")
        new.cli("audit", "check", path, "--key", keys_of(new))
        if not is_signed:
            wait_until(lambda: "up to record %d " % first in "".join(unproved()), "the status names the rest")
            request = admin.AdminRequest(cluster_status=admin.ClusterStatusRequest())
            wait_until(lambda: next(new.ask(request)).cluster_status.self.needs.failing_job == "tree",
                       "other members would be told")
            new.insist("log", "prune", "--before", str(first + 1), "--yes")
        wait_until(lambda: not unproved(), "all events have proofs")


def test_restore_before_a_prune_without_a_checkpoint():
    """the restored node cannot continue the old tree, and says so"""
    bucket = pathlib.Path(WORK, "unstated-bucket")
    old = Node("unstated", **EAGER, audit__sign_interval_s=3600, archive__url=str(bucket))
    with in_one_pack(old):
        send_tile(old, "removed")
        reached(old, "signed")
    with in_one_pack(old):
        point = send_tile(old, "kept")
    with old:
        old.insist("log", "prune", "--before", str(point), "--yes")
        wait_until(lambda: not list(bucket.glob("packs/%020d-*" % 1)), "the first pack is removed")
    new = Node("unstated-restored", **{**EAGER, **SIGNING}, archive__url=str(bucket) + "-new")
    old.cli("restore", "--from", str(bucket), "--to", new.data, "--at", str(point))
    with new:
        expect_equal(signed(new, send(new, "new"))["size"], 300 + EVENTS, "the size")
        new.heard("extends no earlier checkpoint")


def writer_of(fifo):
    """Opens a FIFO for writing, or returns None while it has no reader."""
    try:
        return os.fdopen(os.open(fifo, os.O_WRONLY | os.O_NONBLOCK), "w")
    except OSError as e:
        if e.errno != errno.ENXIO:
            raise
        return None


def test_drill_after_a_late_checkpoint():
    """a checkpoint that reaches the log a pack after a later one is not published, and the drill does not miss it"""
    bucket = os.path.join(WORK, "late-bucket")
    c = Cluster("late", 3, tls=False, **{**EAGER, **SIGNING}, archive__url=bucket)
    holdable(c[1])
    holdable(c[2])
    c.start()
    c.init(1)
    c[1].insist("cluster", "transfer", "1")
    signed(c[1], send(c[1], "early"))
    key = pathlib.Path(c[1].data, "signing.key")
    with held(c[1], "signer"):
        last = send(c[1], "late")
        due = time.monotonic() + SIGNING["audit__sign_interval_s"]
        wait_until(lambda: time.monotonic() > due and any(j.name == "tree" and j.index >= last
                                                          for j in c[1].jobs()), "its next step would sign")
        aside = key.rename(key.with_name("key-aside"))
        os.mkfifo(key, 0o600)
    with wait_until(lambda: writer_of(key), "the signer has its tree, and waits for its key") as slow:
        aside.rename(key)
        c[2].insist("cluster", "transfer", "2")
        signed(c[2], send(c[2], "overtaking"))
        hold(c[2], "signer")  # so that the late one is the only checkpoint of its pack
        freed(c[2], send(c[2], "filler"))
        slow.write(key.read_text())
    with held(c[1], "signer"):  # its step has ended
        for source in "ab":
            freed(c[2], send(c[2], source))
    c.stop()
    c[2].cli("archive", "drill", bucket)
