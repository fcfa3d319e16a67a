"""test_signed.py - nodes sign checkpoints, and `sluice audit verify` finds what root has changed in a log."""
import concurrent.futures
import contextlib
import fcntl
import functools
import glob
import hashlib
import itertools
import os
import pathlib
import shutil
import signal
import struct
import subprocess

import pytest
import requests

from archive_rig import EAGER, archived, freed, well
from sluice_cluster import Cluster
from sluice_node import BIN, WAIT_S, WORK, Node, ev, expect, expect_equal, free_port, stored, trade, wait_until

EVENTS = 5  # in each record
SIGNING = {"audit__sign_interval_s": 1, "log__segment_bytes": "2MiB", "dedupe__memory_bytes_max": "16MiB"}


def send(node, source):
    return stored(node.port, [trade(source, b"id-%d" % i, i) for i in range(EVENTS)]).index


def signed(node, index, signatures=1):
    """Waits for a checkpoint that covers the record, and returns it."""
    def there():
        status = node.status().signed_status
        return status.index >= index and status.signatures >= signatures
    wait_until(there, "node %d has a checkpoint of record %d with %d signatures" % (node.number, index, signatures))
    return node.json("audit", "checkpoint")


def written(name, text):
    path = os.path.join(WORK, name)
    with open(path, "w", encoding="utf-8") as f:
        f.write(text)
    return path


def keys_of(node):
    return written("keys-%s" % os.path.basename(node.home), node.cli("audit", "keys").stdout.decode())


def verify(node, where, notes, keys, *more, code=1):
    kept = written("kept", "".join(n["note"] for n in notes))
    return node.json("audit", "verify", where, "--checkpoint", kept, "--key", keys, *more, code=code)


# --- what root can do ---


@functools.cache
def crc_of_byte(crc):
    for _ in range(8):
        crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
    return crc


def crc32c(data, crc=0):
    crc ^= 0xFFFFFFFF
    for byte in data:
        crc = crc_of_byte((crc ^ byte) & 0xFF) ^ crc >> 8
    return crc ^ 0xFFFFFFFF


def changed_block(block, change):
    count, descriptors = struct.unpack_from("<II", block, 8)
    events = []
    for at in range(descriptors, descriptors + 40 * count, 40):
        offset, size = struct.unpack_from("<IH", block, at + 28)
        events.append((block[at:at + 40], block[offset:offset + size]))
    body, table = bytearray(block[:64]), b""
    events = change(events)
    for descriptor, event in events:
        table += descriptor[:28] + struct.pack("<IH", len(body), len(event)) + descriptor[34:]
        body += event
    body += bytes(-len(body) % 8)
    struct.pack_into("<II", body, 8, len(events), len(body))
    return bytes(body) + table


def forge(data, index, change):
    """Changes the events of one record, makes all checksums and the chain fit, and removes what was derived."""
    for derived in ("tree", "dedupe", "checkpoint"):
        shutil.rmtree(os.path.join(data, derived), ignore_errors=True)
    (path,) = glob.glob(os.path.join(data, "log", "0*.seg"))
    with open(path, "r+b") as f:
        segment = bytearray(f.read())
        before, at = bytes(segment[48:80]), 4096
        seed = crc32c(before)
        while segment[at:at + 4] == b"SLRD":
            head = segment[at:at + 160]
            (number,), (size,) = struct.unpack_from("<Q", head, 96), struct.unpack_from("<I", head, 124)
            payload, room = bytes(segment[at + 160:at + 160 + size]), (160 + size + 4095) // 4096 * 4096
            if number == index:
                payload = changed_block(payload, change)
                struct.pack_into("<I", head, 12, crc32c(payload))
                head[124:160] = struct.pack("<I", len(payload)) + hashlib.sha256(payload).digest()
            head[64:96] = before
            struct.pack_into("<I", head, 4, crc32c(head[8:], crc32c(struct.pack("<Q", at), seed)))
            before = hashlib.sha256(head[64:]).digest()
            segment[at:at + room] = (head + payload).ljust(room, b"\0")
            at += room
        f.seek(0)
        f.write(segment)


def with_other_venue(raw):
    event = ev.Event.FromString(raw)
    event.trade.venue = "XNYS"
    return event.SerializeToString()


CHANGES = {
    "altered": lambda e: e[:2] + [(e[2][0], with_other_venue(e[2][1]))] + e[3:],
    "removed": lambda e: e[:2] + e[3:],
    "reordered": lambda e: e[:2] + [e[3], e[2]] + e[4:],
    "inserted": lambda e: e[:2] + [(e[2][0], e[2][1].replace(b"id-2", b"id-9"))] + e[2:],
}


def copy_of(node, name):
    return shutil.copytree(node.data, os.path.join(WORK, name, "data"))


# --- one node ---


@pytest.fixture(scope="module")
def one():
    """A stopped node with three records of events, a checkpoint after each, and a backup after the first."""
    node = Node("one", http__listen="127.0.0.1:%d" % free_port(), **SIGNING)
    node.start()
    node.set("log.packs", "off")
    node.cli("audit", "checkpoint", code=1)
    node.records, node.notes, node.backup = [], [], os.path.join(WORK, "backup")
    for source in "abc":
        node.records.append(send(node, source))
        node.notes.append(signed(node, node.records[-1]))
        if source == "a":
            node.cli("backup", node.backup)
            os.remove(os.path.join(node.data, "signing.key"))
            wait_until(lambda: len(node.json("audit", "keys")["keys"]) == 2, "a new key is announced")
    node.public = keys_of(node)
    node.stop()
    return node


def test_served(one):
    """checkpoints and keys outlast a restart, and are served over HTTP"""
    def get(path):
        return requests.get("http://" + one.keys["http.listen"] + path, timeout=WAIT_S)
    copy_of(one, "again")
    with Node("again", **SIGNING, http__listen=one.keys["http.listen"]) as node:
        expect_equal(get("/checkpoint").text, one.notes[-1]["note"], "the newest")
        expect_equal([n["size"] for n in one.notes], [EVENTS, 2 * EVENTS, 3 * EVENTS], "sizes")
        expect_equal(get("/checkpoints").json(), {"checkpoints": one.notes, "next": None}, "all")
        expect_equal(get("/checkpoints?from=%d&limit=1" % one.records[1]).json(),
                     {"checkpoints": one.notes[1:2], "next": one.notes[2]["index"]}, "a page")
        expect_equal(node.json("audit", "checkpoint", str(one.records[1])), one.notes[1], "the one that covers")
        expect_equal([get("/checkpoints?" + q).status_code for q in ("limit=0", "from=x", "to=1")], [400] * 3, "bad")
        expect_equal(get("/keys").text, node.cli("audit", "keys").stdout.decode(), "the keys")
        expect_equal(len(node.json("audit", "keys")["keys"]), 2, "keys, after one was changed")
    expect_equal(os.stat(os.path.join(one.data, "signing.key")).st_mode & 0o777, 0o600, "the mode of the key")
    expect_equal(glob.glob(one.backup + "/**/*.key", recursive=True), [], "keys in the backup")


def test_untouched(one):
    """an untouched log fits all checkpoints, across a change of the key"""
    r = verify(one, one.data, one.notes, one.public, code=0)
    expect_equal((r["result"], r["checkpoints"], r["events"]), ("ok", 3, 3 * EVENTS), "the result")


@pytest.mark.parametrize("change", CHANGES)
def test_located(one, change):
    """a change with a valid chain is found between two checkpoints, and named with a second copy"""
    forged = copy_of(one, change)
    forge(forged, one.records[1], CHANGES[change])
    one.cli("log", "verify", forged)
    r = verify(one, forged, one.notes, one.public)
    expect_equal(r["suspect"], {"firstIndex": one.notes[0]["index"] + 1, "lastIndex": one.notes[1]["index"]}, "where")
    expect_equal(verify(one, forged, one.notes, one.public, "--compare", one.data)["differences"],
                 [{"ingestionId": "1-%d-2" % one.records[1], "change": change}], "the event")
    expect_equal(verify(one, forged, one.notes, one.public, "--compare", forged)["differences"], [], "by a bad copy")


@pytest.mark.parametrize("at", (16, 34, 36), ids=("time", "type", "symbol"))
def test_hidden(one, at):
    """an event that keeps its bytes, but is hidden from queries by its descriptor, is found"""
    def hide(events):
        descriptor = bytearray(events[2][0])
        descriptor[at] ^= 2
        return events[:2] + [(bytes(descriptor), events[2][1])] + events[3:]
    forged = copy_of(one, "hidden-%d" % at)
    forge(forged, one.records[1], hide)
    r = verify(one, forged, one.notes, one.public)
    expect(r["result"] == "altered" and any("In record %d," % one.records[1] in s for s in r["sentences"]), r)


def test_rollback(one):
    """an older copy is a rollback"""
    r = verify(one, one.backup, one.notes, one.public)
    expect_equal((r["result"], r["checkpoints"]), ("rolled back", 1), "the result")


def test_restored(one):
    """a restored cluster has a new origin, and continues the tree"""
    node = Node("restored", **SIGNING)
    one.cli("restore", "--from", one.backup, "--to", node.data)
    with node:
        note = signed(node, send(node, "new"))
        keys = keys_of(node)
    expect(note["note"].split()[0] != one.notes[0]["note"].split()[0], "the origin", note)
    expect_equal(verify(one, node.data, [one.notes[0], note], keys, code=0)["events"], 2 * EVENTS, "events")


def test_bad_notes(one):
    """a checkpoint that is cut, altered, of another cluster or by an unknown key is refused"""
    note, keys = one.notes[2]["note"], [line for line in open(one.public, encoding="ascii") if line[0] != "#"]
    origin = note.split("\n")[0]
    for text, key, words in ((note[:-20], keys[1], "cut off"), (note.replace("\n15\n", "\n14\n"), keys[1], "altered"),
                             (note.replace("\n15\n", "\n015\n"), keys[1], "not a signed checkpoint"),
                             (note.replace(origin, "sluice/" + "0" * 32), keys[1], "another cluster"),
                             (note, keys[0], "unknown key"), ("", keys[1], "cut off")):
        said = one.cli("audit", "verify", one.data, "--checkpoint", written("bad", text), "--key", key.strip(), code=1)
        expect(words in said.stderr.decode(), words, said.stderr)


def test_forged_node_and_bucket(one):
    """a node whose log was rewritten raises the alarm, and its bucket does not fit the checkpoints"""
    forged, bucket = copy_of(one, "forged"), os.path.join(WORK, "forged-bucket")
    forge(forged, one.records[1], CHANGES["altered"])
    with Node("forged", **{**EAGER, **SIGNING}, archive__url=bucket) as node:
        node.heard("checkpoint_differs")
        wait_until(lambda: any(n.startswith("checkpoint differs") for n in node.status_notes()), "the status says it")
        node.set("log.packs", "on")
        archived(node, send(node, "d"))
        expect_equal(node.json("audit", "checkpoint"), one.notes[-1], "the newest checkpoint")
    expect_equal(verify(one, bucket, one.notes, one.public, "--compare", one.data)["differences"],
                 [{"ingestionId": "1-%d-2" % one.records[1], "change": "altered"}], "the event")


def test_bucket_and_retention():
    """the bucket gets checkpoints and keys, and a log without its beginning can be verified"""
    bucket, key = os.path.join(WORK, "bucket"), os.path.join(WORK, "named.key")
    written("named.key", "no key")
    with Node("pruned", **{**EAGER, **SIGNING}, archive__url=bucket, audit__key_file=key) as node:
        first = send(node, "a")
        wait_until(lambda: any("not an Ed25519 key" in n for n in node.status_notes()), "the status names the key")
        subprocess.run(["openssl", "genpkey", "-algorithm", "ed25519", "-out", key], check=True)
        notes = [signed(node, first)]
        archived(node, first)
        second = send(node, "b")
        notes.append(signed(node, second))
        third = last = send(node, "c")
        notes.append(signed(node, last))
        archived(node, last)
        wait_until(lambda: len(glob.glob(bucket + "/checkpoints/*.note")) == 3, "the bucket has the checkpoints")
        (public,) = glob.glob(bucket + "/signers/*.pub")
        r = node.json("audit", "verify", bucket, "--checkpoint", bucket + "/checkpoints", "--key", public)
        expect_equal((r["checkpoints"], r["events"]), (3, 3 * EVENTS), "verified in the bucket")
        node.insist("log", "prune", "--before", str(second), "--yes")
        last = send(node, "d")
        notes.append(signed(node, last))
        archived(node, last)
        wait_until(lambda: not glob.glob(bucket + "/packs/%020d-*" % 1), "the first pack is removed")
    r = verify(node, bucket, notes, public, code=0)
    expect(r["firstIndex"] > first and r["lastIndex"] >= last and r["events"] >= EVENTS, r)
    expect(r["firstIndex"] in (second, third, last), "what is checked begins with an event", r)


def test_restored_node_with_the_same_key():
    """the bucket gets that key once for each cluster, so the checkpoints of both can be verified"""
    key = os.path.join(WORK, "kept.key")
    subprocess.run(["openssl", "genpkey", "-algorithm", "ed25519", "-out", key], check=True)
    buckets = [os.path.join(WORK, "same-key-bucket-%d" % n) for n in (0, 1)]
    for n, bucket in enumerate(buckets):
        node = Node("same-key-%d" % n, **{**EAGER, **SIGNING}, archive__url=bucket, audit__key_file=key)
        if n > 0:
            subprocess.run([BIN + "/sluice", "restore", "--from", buckets[0], "--to", node.data], check=True)
        with node:
            index = signed(node, send(node, "source-%d" % n))["index"]
            archived(node, send(node, "after-%d" % n))  # a checkpoint alone does not end a segment
            wait_until(lambda: glob.glob(bucket + "/checkpoints/%020d-*" % index), "the checkpoint is published")
            wait_until(lambda: len(glob.glob(bucket + "/checkpoints/*.note")) > n, "the earlier one is copied")
            well(node)
            node.cli("archive", "drill", bucket)


@pytest.mark.parametrize("lost", ("oldest", "unsigned"))
def test_missing_packs(lost):
    """packs that retention has not removed are missed, also if the checkpoints that are given do not need them"""
    bucket = os.path.join(WORK, "bucket-" + lost)
    with Node("lost-" + lost, **{**EAGER, **SIGNING}, archive__url=bucket) as node:
        records, notes = [], []
        for source in "abcd":
            records.append(send(node, source))
            notes.append(signed(node, records[-1]))
            freed(node, records[-1])
        keys = keys_of(node)
    where, kept, record = (bucket, notes, 1) if lost == "oldest" else (node.data, notes[:1], records[2])
    verify(node, where, kept, keys, "--config", node.config, code=0)
    for path in glob.glob(bucket + "/packs/*") + glob.glob(bucket + "/catalog/*"):
        first, last = map(int, os.path.basename(path).split("-")[:2])
        if first <= record <= last:
            os.remove(path)
    shutil.rmtree(os.path.join(node.data, "cache"), ignore_errors=True)
    done = node.cli("audit", "verify", where, "--checkpoint", os.path.join(WORK, "kept"), "--key", keys, "--config",
                    node.config, code=1)
    expect(b"retention" in done.stdout + done.stderr if lost == "oldest" else b"cannot be read" in done.stdout, done)


def test_pruned_log_is_checked_whole():
    """the events between the beginning that retention has left and the next checkpoint are checked, too, and
    a prune that overtakes the check is no rollback"""
    with Node("whole", **{**SIGNING, "audit__sign_interval_s": 3}) as node:
        node.set("log.packs", "off")
        for n in range(600):  # more than a segment
            first = send(node, "old-%d" % n)
        last = send(node, "kept")
        note, keys = signed(node, last), keys_of(node)
        node.cli("backup", copy := os.path.join(WORK, "whole-backup"))
        # The command opens the copy after the log, and a lease makes it wait there.
        with concurrent.futures.ThreadPoolExecutor() as pool, contextlib.ExitStack() as stack:
            leased = [stack.enter_context(p.open("rb")) for p in pathlib.Path(copy).rglob("*") if p.is_file()]
            for f in leased:
                fcntl.fcntl(f, fcntl.F_SETSIG, signal.SIGURG)
                fcntl.fcntl(f, fcntl.F_SETLEASE, fcntl.F_WRLCK)
            overtaken = pool.submit(verify, node, node.data, [note], keys, "--compare", copy, code=0)
            wait_until(lambda: any(fcntl.fcntl(f, fcntl.F_GETLEASE) != fcntl.F_WRLCK for f in leased), "it waits")
            node.insist("log", "prune", "--before", str(first), "--yes")
            wait_until(lambda: not glob.glob(node.data + "/log/*-%016x.seg" % 1), "the first segment is removed")
    r = verify(node, node.data, [note], keys, code=0)
    expect_equal(overtaken.result(), r, "the result of the check that was overtaken")
    expect(r["firstIndex"] <= first and r["events"] >= 2 * EVENTS, r)


# --- clusters ---


def test_new_node():
    """a node that has never had the first events continues the tree, and signs it"""
    c = Cluster("grown", 3, tls=False, peer__insecure=True, **SIGNING)
    c.start()
    c.init(1)
    c.healthy()
    c.leader().set("log.packs", "off")
    signed(c[1], send(c.leader(), "old"))
    sources = map(str, itertools.count())

    def removed():
        stored(c.leader().port, [trade(next(sources), b"%d" % i, i, padding=500) for i in range(80)])
        return not any(glob.glob(m.data + "/log/*-%016x.seg" % 1) for m in c)
    for _ in range(50):
        removed()
    c.leader().insist("log", "prune", "--before", str(send(c.leader(), "kept")), "--yes")
    wait_until(removed, "the first segment is removed")
    new = c.member(4)
    new.start()
    c.leader().insist("cluster", "replace", "3", new.place, "--yes")
    c[3].kill()
    signed(new, send(c.leader(), "seen"))
    c.leader().insist("cluster", "transfer", "4")
    record = send(new, "new")
    note = signed(c[1], record)
    expect_equal((note["signers"][0]["node"], note["size"]), (4, c[1].status().events), "the signer, and the size")
    expect_equal([m.status().signed_status.differs_at for m in c.running()], [0] * 3, "alarms")
    c.stop()


def test_shared_key():
    """a node does not give the second signature with the key of the first"""
    key = os.path.join(WORK, "shared.key")
    subprocess.run(["openssl", "genpkey", "-algorithm", "ed25519", "-out", key], check=True)
    c = Cluster("shared", 6, tls=False, second_region=4, peer__insecure=True, audit__key_file=key, **SIGNING)
    c.start()
    c.init(1)
    c.healthy()
    record = send(c.leader(), "a")
    wait_until(lambda: any("the same key as node" in n for n in c[4].status_notes()), "the status names the key")
    expect_equal(len(signed(c[4], record)["signers"]), 1, "signatures")
    c.stop()


def test_two_regions():
    """the other region signs, a failover cuts only what it has not signed, and a rewritten region is found"""
    c = Cluster("regions", 6, tls=False, second_region=4, peer__insecure=True, **SIGNING)
    first, second = [c[n] for n in (1, 2, 3)], [c[n] for n in (4, 5, 6)]
    c.start()
    c.init(1)
    c.healthy()
    c.leader().set("log.packs", "off")
    record = send(c.leader(), "both")
    both = [signed(m, record, 2) for m in c][0]
    expect_equal([s["region"] for s in both["signers"]], [1, 2], "the regions that have signed")
    wait_until(lambda: all(len(m.json("audit", "keys")["keys"]) == 6 for m in (c[1], c[4])), "all keys are announced")
    keys = keys_of(c[4])

    for m in second:
        m.stop()
    alone = signed(c[1], send(c.leader(), "alone"))
    expect(len(alone["signers"]) == 1 and c[1].status().signed_status.single_ns > 0, alone)
    signed(c[1], send(c.leader(), "still-alone"))
    c[1].cli("audit", "prove", "id-0", "--source", "both", "--regions", "2", "--wait-s", "0")
    for source, code in ("both", 0), ("alone", 1):
        proved = c[1].cli("audit", "prove", "id-0", "--source", source, "--wait-s", "0")
        proof = written(source + ".proof", proved.stdout.decode())
        expect_equal(b"only one region" in proved.stderr, code == 1, "the warning of prove")
        c[1].cli("audit", "check", proof, "--key", keys, code=code)
        c[1].cli("audit", "check", proof, "--key", keys, "--regions", "1")
    for m in first:
        m.stop()
    for m in second:
        m.start()
    c[4].insist("cluster", "failover", "--to", "2", "--yes", also=("answer",))
    for m in first:
        m.start()
    c[4].insist("cluster", "rejoin")
    after = signed(c[1], send(c.leader(), "after"), 2)
    wait_until(lambda: signed(c[1], after["index"], 2)["epoch"] == 2, "node 1 has a checkpoint of the new epoch")
    after = signed(c[1], after["index"], 2)
    expect_equal([s["region"] for s in after["signers"]], [2, 1], "the regions that have signed")
    expect(b"withdraw the signed checkpoint of 10 events" in c[1].cli("log", "audit", c[1].data).stdout, "the log")
    expect_equal([m.status().signed_status.differs_at for m in c], [0] * 6, "alarms")
    c.stop()
    verify(c[1], c[1].data, [both, after], keys, code=0)
    verify(c[1], c[1].data, [both, alone], keys)

    for m in first:
        forge(m.data, record, CHANGES["removed"])
        expect_equal(verify(m, m.data, [both, after], keys, "--compare", c[4].data)["differences"],
                     [{"ingestionId": "1-%d-2" % record, "change": "removed"}], "the event")
    c.start()
    last = signed(c[4], send(c.leader(), "last"))
    wait_until(lambda: all(m.status().signed_status.differs_at for m in first), "the rewritten nodes raise the alarm")
    expect_equal(signed(c[4], last["index"])["signers"], last["signers"][:1], "the nodes that sign")
    c.stop()


def test_all_pruned():
    """a node goes on signing after retention has removed its newest checkpoint, also for a new key"""
    with Node("idle", **SIGNING) as node:
        def prune():
            node.set("gaps.wait_ms", str(node.status().commit_index + 100))  # a record after the checkpoint's
            first = node.status().commit_index
            node.insist("log", "prune", "--before", str(first), "--yes")
            return first
        signed(node, send(node, "a"))
        prune()
        expect_equal(signed(node, send(node, "b"))["size"], 2 * EVENTS, "the size")
        first = prune()
        os.remove(os.path.join(node.data, "signing.key"))
        expect_equal(signed(node, first)["size"], 2 * EVENTS, "the size, without new events")


def threads(node):
    for task in pathlib.Path("/proc/%d/task" % node.process.pid).iterdir():
        with contextlib.suppress(OSError):
            yield (task / "comm").read_text("ascii")


def test_nothing_enters_the_next_epoch():
    """a checkpoint and a setting that wait for a leader while their node rejoins are not sent to the new one"""
    c = Cluster("stale", 6, tls=False, second_region=4, peer__insecure=True, **SIGNING)
    first, second = [c[n] for n in (1, 2, 3)], [c[n] for n in (4, 5, 6)]
    c.start()
    c.init(1)
    c.healthy()
    signed(c[4], send(c.leader(), "both"), 2)
    for m in first:
        m.pause()
    c[4].insist("cluster", "failover", "--to", "2", "--yes", also=("answer",))
    for source in range(300):  # the new log is the longer one
        last = send(c.leader(second), "new-%d" % source)
    signed(c[4], last)
    for m in second:
        m.pause()
    for m in first:
        m.resume()
    old = c.leader(first)
    others, key = [m for m in first if m is not old], os.path.join(old.data, "signing.key")
    with open(key, encoding="ascii") as f:
        secret = f.read()
    feed = subprocess.Popen([os.path.join(BIN, "sluice"), "send", "--generate", "9999", "--rate", "50", "--batch", "1",
                             "--address", "127.0.0.1:%d" % old.port], stdout=subprocess.DEVNULL)
    signed(old, send(old, "cut"))
    # The signer reads its key between looking at the tree and signing it, so a FIFO holds it there.
    os.mkfifo(key + ".fifo", 0o600)
    os.rename(key + ".fifo", key)
    with open(key, "w", encoding="ascii") as slow:
        os.rename(written("secret", secret), key)
        feed.kill()
        feed.wait()
        for m in others:
            m.pause()
        wait_until(lambda: old.json("status", code=None)["role"] != "leader", "it gives up the lead")
        setting = subprocess.Popen([os.path.join(BIN, "sluice"), "config", "set", "gaps.wait_ms", "777", "--socket",
                                    old.socket], stderr=subprocess.PIPE)
        wait_until(lambda: "sluice-operator\n" in threads(old), "the request has arrived")
        slow.write(secret)
    for m in second:
        m.resume()
    setting.communicate(timeout=WAIT_S)
    for m in others:
        m.resume()
    c[4].insist("cluster", "rejoin")
    send(c.leader(), "after")

    def alarmed():
        return [m.number for m in c if "checkpoint_differs" in m.stderr(100000)]
    wait_until(lambda: alarmed() or all(m.status().signed_status.size == 302 * EVENTS for m in c), "all is signed")
    expect_equal(alarmed(), [], "nodes with the alarm")
    expect(setting.returncode != 0, "the setting was made in another epoch")
    expect(b"gaps.wait_ms 777" not in c[4].cli("log", "audit", c[4].data).stdout, "the setting is in the log")
    c.stop()
