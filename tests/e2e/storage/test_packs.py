"""test_packs.py - real nodes turn their sealed segments into packs, and all readers, repairs and copies go on as
before."""
import glob
import hashlib
import json
import os
import re
import shutil
import signal
import struct
import time

from archive_rig import crc32c, freed, pack_versions, send, send_large, state
from kept_node import answers_of, events_of, read_to_end, subscribed
from rule_rig import put, reaches
from sluice_cluster import Cluster
from sluice_node import (WORK, Node, expect, expect_equal, fields_of, only_reason, places, stored, stored_again, trade,
                         venue_of, wait_until)
from wrong_clock import wrong_clock

DAY_S = 86400
SOON = {"log__segment_bytes": "1MiB", "log__pack_padded_after_s": 0, "dedupe__memory_bytes_max": "16MiB"}
BLOCK = 4096


def files(data, ending):
    return sorted(glob.glob(os.path.join(data, "log", "0*" + ending)))


def send_singly(node, source, n):
    """About 190 of them fill a segment."""
    events = [trade(source, b"%d" % i, i) for i in range(n)]
    with node.stream() as s:
        for event in events:
            if s.batch([event]).refused:
                stored(node.port, [event])
    return events


def packed(node):
    wait_until(lambda: len(files(node.data, ".seg")) == len(files(node.data, ".pack")) == 1,
               "node %d has one pack, and its last segment" % node.number)


def test_readers():
    """a new node packs by itself into a fraction of the space, and every reader gives what it gave before"""
    node = Node("readers", rules__files_dir=WORK, **{**SOON, "log__pack_padded_after_s": 3600})
    with node:
        events = send_singly(node, "one", 400)
        middle_ns = time.time_ns()
        events += send_singly(node, "two", 400)
        before = events_of(node), answers_of(node)
        expect_equal(files(node.data, ".pack"), [], "packs before their time")
    node.configure({**node.keys, "log.pack_padded_after_s": 0})
    with node:
        packed(node)
        expect(os.path.getsize(files(node.data, ".pack")[0]) < 800 * 64, "the pack is small")
        expect(node.status().log_bytes < (1 << 20) + 800 * 64, "the status counts its bytes")
    with node:
        expect_equal((events_of(node), answers_of(node)), before, "events and answers")
        with subscribed(node, from_time_ns=middle_ns, to_now=True) as s:
            expect_equal([(e.source, e.id) for e in read_to_end(s)], [("two", b"%d" % i) for i in range(400)],
                         "a subscription from a time")
        expect_equal(node.json("get", "--source", "one", "7")["symbol"], "SYM7", "an event by its id")
        with node.stream() as s:
            reordered = b"".join(reversed(fields_of(events[7])))
            expect_equal(places(s.batch([reordered]), 1)[0][2], "duplicate", "other bytes")
            other = events[7].replace(venue_of("one").encode(), b"XNYS")
            expect_equal(only_reason(s.batch([other])), {"ID_CONFLICT"}, "another event")
        put(node, "all", "one", {"file": "all.jsonl"}, "--from", "first")
        reaches(node, "all", delivered=400)
        backup, restored = os.path.join(WORK, "backup"), Node("restored", rules__files_dir=WORK, **SOON)
        node.cli("backup", backup)
        send_singly(node, "three", 200)
        packed(node)
        node.cli("backup", backup)
        after = events_of(node)
    node.verify()
    expect_equal(node.cli("query", "--dir", node.data, "--count").stdout, b"1000\n", "events in the directory")
    os.remove(files(node.data, ".pack")[0])
    expect(b"is damaged" in node.cli("query", "--dir", node.data, "--count", code=1).stderr, "no short answer")
    expect_equal(len(files(backup, ".seg")), 1, "segments of the backup that are not packed")
    node.cli("restore", "--from", backup, "--to", restored.data, "--verify")
    with restored:
        expect_equal(events_of(restored), after, "restored events")
        restored.cli("log", "prune", "--before", "500", "--yes")
        left = [e for e in after[0] if e[0] >= 500]
        send_singly(restored, "four", 200)  # the engine forgets with the next checkpoint
        wait_until(lambda: not glob.glob(os.path.join(restored.data, "log", "%016x-*.pack" % 1)), "the pack is cut")
        expect_equal(events_of(restored, len(left))[0], left, "events after a prune")


def test_retention():
    """packed events expire by their age, and their pack goes"""
    node = Node("retention", **SOON)
    node.start(wrong_clock(-3 * DAY_S))
    with node.stream() as s:
        for i in range(400):
            s.batch([trade("old", b"%d" % i, when=time.time_ns() - 3 * DAY_S * 10 ** 9)])
    packed(node)
    old = files(node.data, ".pack")[0]
    node.stop()
    with node:
        node.set("log.packs", "off")
        send_singly(node, "new", 200)
        node.set("retention.days", "2")
        node.cli("log", "prune", "--confirm-clock", "--yes")
        expect_equal(node.cli("query", "--count").stdout, b"200\n", "events that are left")
        wait_until(lambda: node.status().first_index > 1, "the log begins later")
        send_singly(node, "next", 200)  # the engine forgets with the next checkpoint
        wait_until(lambda: not os.path.exists(old), "the pack is removed")


def flip(path, offset):
    with open(path, "r+b") as f:
        f.seek(offset, os.SEEK_END if offset < 0 else os.SEEK_SET)
        byte = f.read(1)[0]
        f.seek(-1, os.SEEK_CUR)
        f.write(bytes([byte ^ 1]))


def content(path):
    try:
        with open(path, "rb") as f:
            return f.read()
    except FileNotFoundError:
        return None


def test_cluster():
    """a node catches up from packs, and damaged packs are replaced from the others, running or at a start"""
    cluster = Cluster("mended", tls=False, log__scrub_pause_s=1, **SOON)
    cluster.start()
    cluster.init()
    cluster.healthy()
    late = next(m for m in cluster if m is not cluster.leader())
    late.stop()
    send_singly(cluster.leader(), "one", 600)
    for node in cluster.running():
        packed(node)
    late.start()
    cluster.together()
    wanted = events_of(cluster.leader())
    for offset, running in (100, True), (-1, True), (-1, False):  # a frame, and the end of the file
        packed(late)
        if not running:
            late.stop()
        path = files(late.data, ".pack")[0]
        said = late.said()
        damaged = bytearray(content(path))  # read first, since the node may replace it at once
        damaged[offset] ^= 1
        flip(path, offset)
        if not running:
            done = late.cli("log", "verify", late.data, code=1)
            expect(os.path.basename(path).encode() in done.stdout + done.stderr, "verify names it")
            late.launch()
        late.heard("whole again", said)
        wait_until(lambda: late.cli("query", "--source", "one", code=None).stdout.count(b"\n") == 600, "it is whole")
        wait_until(lambda: content(path) != damaged, "the pack is replaced")
    packed(late)
    expect_equal(events_of(late), wanted, "the events")
    cluster.stop()
    late.verify()


def toggle_damage(pack):
    """In the first frame. A second call mends it."""
    with open(pack, "r+b") as f:
        os.pwrite(f.fileno(), bytes([os.pread(f.fileno(), 1, 200)[0] ^ 0x10]), 200)


def pack_problems(node):
    problems = json.loads(node.cli("status", "--json", code=None).stdout).get("problems", [])
    return [p for p in problems if "cannot be packed" in p["text"]]


def test_damaged_neighbour():
    """a damaged pack is a problem until it is whole, and the packs on both sides of it are joined meanwhile"""
    node = Node("neighbour", audit__sign_interval_s=0, **SOON)
    with node:
        for n in range(1, 6):  # a damaged pack is not joined with the next one
            send_singly(node, "s%d" % n, 200)
            wait_until(lambda: len(files(node.data, ".pack")) == n, "there are %d packs" % n)
            toggle_damage(files(node.data, ".pack")[-1])
        whole = files(node.data, ".pack")
        damaged = whole.pop(2)
        for pack in whole:
            toggle_damage(pack)
        wait_until(lambda: len(files(node.data, ".pack")) == 3, "the others are joined")
        wait_until(lambda: pack_problems(node), "the status lists the failure")
        toggle_damage(damaged)
        wait_until(lambda: len(files(node.data, ".pack")) == 1 and not pack_problems(node), "all is well")
        expect_equal(node.cli("query", "--count").stdout, b"1000\n", "events")


def test_stripes() -> None:
    """a new node gets encrypted stripes, and a damaged one is repaired from the other nodes"""
    keys = os.path.join(WORK, "stripes-keys")
    with open(os.open(keys, os.O_WRONLY | os.O_CREAT, 0o600), "w", encoding="ascii") as f:
        f.write("test %064d\n" % 1)
    cluster = Cluster("stripes", 3, tls=False, encryption__keys_file=keys, log__pack_after_s=0,
                      log__scrub_pause_s=1, **SOON)
    cluster.start()
    cluster.init(1)
    cluster.healthy()
    send_large(cluster.leader(), "many", 40)
    cluster.together()
    for node in cluster:
        packed(node)
        assert pack_versions(node.data) == {2}
    expected, late = events_of(cluster[1]), cluster.member(4)
    late.start()
    cluster.leader().insist("cluster", "add", late.place)
    cluster.together()
    assert events_of(late) == expected
    damaged = next(node for node in cluster if node is not cluster.leader())
    packed(damaged)
    said = damaged.said()
    toggle_damage(files(damaged.data, ".pack")[0])
    damaged.heard("whole again", said)
    cluster.healthy()
    assert events_of(damaged) == expected
    cluster.stop()


def test_cut_packs():
    """a region packs while the other one is away, a failover cuts its packs, and their events come back as orphans"""
    cluster = Cluster("away", 6, tls=False, second_region=4, **SOON)
    one, two = ([cluster[n] for n in numbers] for numbers in ((1, 2, 3), (4, 5, 6)))
    cluster.start()
    cluster.init()
    cluster.healthy()
    send_singly(cluster.leader(), "both", 100)
    cluster.together()
    for node in two:
        node.kill()
    send_singly(cluster.leader(), "alone", 1100)
    cluster.together()
    for node in one:
        packed(node)
        expect_equal(node.cli("query", "--count").stdout, b"1200\n", "events before the failover")
    for node in one:
        node.process.send_signal(signal.SIGSTOP)  # they keep what they have cached of their packs
    for node in two:
        node.start()
    cluster[4].insist("cluster", "failover", "--to", "2", "--yes")
    send_singly(cluster.leader(two), "after", 400)
    for node in two:
        packed(node)
    for node in one:
        node.process.send_signal(signal.SIGCONT)
    cluster[4].cli("cluster", "rejoin")
    cluster.together()
    for node in one:
        expect_equal((events_of(node), answers_of(node)), (events_of(cluster[4]), answers_of(cluster[4])), "events")
        expect_equal(node.cli("query", "--count").stdout, b"500\n", "events after the failover")
    orphan, = glob.glob(os.path.join(cluster[1].data, "orphans", "orphan-*"))
    expect(os.path.getsize(orphan) < 1100 * 100, "the orphans are packed, too")
    expect_equal(cluster[1].cli("log", "show", orphan).stdout.count(b"alone"), 1100, "events in the file")
    report = cluster[4].json("cluster", "reconcile")
    expect_equal((report["accepted"], report["duplicates"]), (1100, 2200), "reconciled")
    cluster.stop()
    cluster[1].verify()
    flip(copy := shutil.copy(glob.glob(os.path.join(cluster[1].data, "orphans", "*"))[0], WORK), BLOCK + 100)
    expect(b"damaged" in cluster[1].cli("log", "show", copy, code=1).stderr, "a damaged file is noticed")


def test_encrypted_orphans():
    """a node with keys that starts after a failover encrypts what it sets aside, and the commands read it with them"""
    keys = os.path.join(WORK, "orphan-keys")
    with open(os.open(keys, os.O_WRONLY | os.O_CREAT, 0o600), "w", encoding="ascii") as f:
        f.write("one %s\n" % os.urandom(32).hex())
    cluster = Cluster("secret", 6, tls=False, second_region=4, encryption__keys_file=keys)
    one, two = ([cluster[n] for n in numbers] for numbers in ((1, 2, 3), (4, 5, 6)))
    cluster.start()
    cluster.init()
    cluster.healthy()
    cluster.together()
    for node in two:
        node.kill()
    send_singly(cluster.leader(), "secret", 1100)  # more than one pack of the file has
    cluster.together()
    for node in one:
        node.kill()
    for node in two:
        node.start()
    cluster[4].insist("cluster", "failover", "--to", "2", "--yes")
    for node in one:
        node.launch()
    cluster[4].cli("cluster", "rejoin")
    orphan, = glob.glob(os.path.join(cluster[1].data, "orphans", "orphan-*"))
    refused = cluster[1].cli("log", "show", orphan, code=4)
    expect(not refused.stdout and b"the key 'one'" in refused.stderr and b"--config" in refused.stderr, refused)
    shown = cluster[1].cli("log", "show", orphan, "--config", cluster[1].config).stdout
    expect_equal(shown.count(b"secret"), 1100, "events in the file")
    expect_equal(cluster[4].json("cluster", "reconcile")["accepted"], 1100, "reconciled")
    cluster.stop()
    alone = os.path.join(WORK, "only-orphans")
    shutil.copytree(os.path.join(cluster[1].data, "orphans"), os.path.join(alone, "orphans"))
    os.mkdir(os.path.join(alone, "log"))
    expect_equal([(k["id"], k["files"], k["given"]) for k in cluster[1].json("log", "keys", alone)["keys"]],
                 [("one", 1, False)], "the keys that the orphans need")


def test_cut_stubs():
    """a failover that gives up nodes cuts archived records, and neither a node nor the bucket answers with them"""
    bucket = os.path.join(WORK, "given-up-bucket")
    cluster = Cluster("given-up", 6, tls=False, second_region=4, archive__url=bucket, archive__pack_bytes="64KiB",
                      archive__delay_s_max=1)
    cluster.start()
    cluster.init()
    cluster.healthy()
    cluster.together()
    cluster[6].kill()
    with cluster.leader().stream() as s:
        for _ in range(40):
            s.batch([trade("cut", os.urandom(60), i) for i in range(40)])
    wait_until(lambda: files(cluster[1].data, ".stub"), "node 1 has a stub")
    for n in 1, 2, 3, 4, 5:
        cluster[n].kill()
    new = [cluster.member(7), cluster.member(8)]
    for node in cluster[6], *new:
        node.start()
    cluster[6].insist("cluster", "failover", "--to", "2", "--yes", "--dead", "4", "5", *(node.place for node in new))
    for _ in range(6):
        last = stored(cluster[6].port, [trade("kept", os.urandom(60), i) for i in range(200)]).index
    cluster[1].configure({**cluster[1].keys, "archive.local_days": 0})
    for n in 1, 2, 3:
        cluster[n].launch()
    wait_until(cluster[1].answers, "node 1 can be asked")
    freed(cluster[1], last)
    expect_equal(cluster[1].cli("query", "--count").stdout, b"1200\n", "events")
    expect_equal((events_of(cluster[1]), answers_of(cluster[1])), (events_of(new[0]), answers_of(new[0])), "answers")
    wait_until(lambda: "cut" in [o["state"] for o in cluster[6].json("archive", "list")], "the old pack is marked")
    expect_equal(cluster[6].cli("query", "--dir", bucket, "--count").stdout, b"1200\n", "events in the bucket")
    cluster.stop()


def test_freed_and_cut():
    """nodes that have freed what a failover cuts get it back from the bucket, rejoin, and offer its events again"""
    bucket = os.path.join(WORK, "freed-bucket")
    cluster = Cluster("freed", 6, tls=False, second_region=4, archive__url=bucket, archive__delay_s_max=1,
                      archive__local_days=0)
    cluster.start()
    cluster.init()
    freed(cluster[6], send(cluster.leader(), "kept"))
    cluster[6].stop()
    for source in "cut", "cut-later":
        last = send(cluster.leader(), source)
        for n in 1, 2, 3:
            freed(cluster[n], last)
    for n in 1, 2, 3, 4, 5:
        cluster[n].kill()
    new = [cluster.member(7), cluster.member(8)]
    for node in cluster[6], *new:
        node.launch()
        wait_until(node.answers, "it answers")
    cluster[6].insist("cluster", "failover", "--to", "2", "--yes", "--dead", "4", "5", *(node.place for node in new))

    def rejoin(n):
        cluster[n].launch()
        wait_until(lambda: "is in epoch 2 now" in cluster[n].stderr(), "node %d rejoins" % n)
    rejoin(1)
    rejoin(2)
    for n in range(4):  # the others free the place where the logs part, and more than node 3 has
        last = send(cluster[6], "new-%d" % n)
        freed(cluster[6], last)
    for node in cluster[1], cluster[2], *new:
        freed(node, last)
    rejoin(3)
    expect_equal([o["events"] for o in cluster[6].json("cluster", "orphans")["orphans"]], [400] * 3, "set aside")
    cluster[6].insist("cluster", "reconcile")
    wait_until(lambda: cluster[3].cli("query", "--count", "--barrier", code=None).stdout == b"1400\n", "all events")
    cluster.stop()


def test_start_from_the_archive():
    """a single node whose pack is truncated starts with the bucket's copy"""
    node = Node("truncated", **SOON, archive__url=os.path.join(WORK, "truncated-bucket"), archive__pack_bytes="64KiB")
    with node:
        with node.stream() as s:
            for i in range(400):
                s.batch([trade("one", os.urandom(60), i) for _ in range(4)])
        packed(node)
        last = int(os.path.basename(files(node.data, ".pack")[0]).split("-")[1], 16)
        wait_until(lambda: glob.glob(os.path.join(node.data, "log", "*-%016x-*.stub" % last)), "the bucket has it")
        before = events_of(node)
    path = files(node.data, ".pack")[0]
    os.truncate(path, os.path.getsize(path) - BLOCK)
    damaged = content(path)
    node.configure({**node.keys, "log.pack_padded_after_s": 3600})
    with node:
        expect_equal(events_of(node), before, "the events")
        expect_equal(len(files(node.data, ".seg")), 1, "segments that are not packed")
        wait_until(lambda: content(path) != damaged, "the pack is replaced, or removed if the bucket has it in parts")
    node.verify()


def test_size_limit():
    """a limit for the disk frees archived events, and removes none until an operator gives up the archive"""
    node = Node("limit", log__segment_bytes="4MiB", archive__url=os.path.join(WORK, "limit-bucket"),
                archive__pack_bytes="1MiB")
    with node:
        cold = send(node, "cold")
        node.cli("send", "--address", "127.0.0.1:%d" % node.port, "--generate", "600000")
        node.set("retention.bytes", "67108864")
        freed(node, cold)
        wait_until(lambda: node.status().log_bytes <= 67108864, "the node keeps the limit")
        expect(node.status().log_bytes > 67108864 / 2, "it frees no more than needed")
        expect_equal(node.cli("query", "--count").stdout, b"600200\n", "events")
    node.configure({key: value for key, value in node.keys.items() if not key.startswith("archive.")})
    with node:
        node.set("log.packs", "off")
        node.cli("send", "--address", "127.0.0.1:%d" % node.port, "--generate", "600000")
        node.set("retention.bytes", "67108865")  # the leader looks at once
        wait_until(lambda: "removes nothing while the log has archived" in node.stderr(), "the node warns")
        expect_equal(node.status().first_index, 1, "the log's beginning")
        before = re.search(r"prune --before (\d+)", node.stderr())[1]
        node.cli("log", "prune", "--before", before, "--yes")
        node.set("retention.bytes", "67108866")
        wait_until(lambda: node.status().first_index > int(before), "the oldest events go")


def test_packs_before_a_limit():
    """a size limit has the segments packed before their time, and removes no event that fits then"""
    node = Node("fits", log__segment_bytes="4MiB")
    with node:
        node.cli("send", "--address", "127.0.0.1:%d" % node.port, "--generate", "500000")
        expect(node.status().log_bytes > 67108864, "the segments exceed the limit")
        node.set("retention.bytes", "67108864")
        wait_until(lambda: node.status().first_index > 1 or node.status().log_bytes <= 67108864, "it keeps the limit")
        expect_equal(node.cli("query", "--count").stdout, b"500000\n", "events")


def test_dead_member():
    """a new node packs while a member is dead that it has never met"""
    cluster = Cluster("unmet", tls=False, **SOON)
    cluster.start()
    cluster.init()
    leader = cluster.leader()
    send_singly(leader, "one", 400)
    dead, new = cluster.member(4), cluster.member(5)  # no node can be added while a voter is silent
    dead.start()
    leader.insist("cluster", "add", dead.place, "--standby")
    dead.kill()
    new.start()
    leader.insist("cluster", "add", new.place, "--standby")
    packed(new)
    dead.start()
    cluster.stop()


def test_new_node():
    """a new node with another size of segments frees its disk, answers alike, and knows archived events again"""
    cluster = Cluster("sizes", tls=False, archive__url=os.path.join(WORK, "sizes-bucket"), archive__pack_bytes="64KiB")
    cluster.start()
    cluster.init()
    batches = [[trade("one", os.urandom(30).hex().encode(), i) for i in range(150)] for _ in range(130)]
    for batch in batches:
        stored(cluster.leader().port, batch)
    before = events_of(cluster.leader()), answers_of(cluster.leader())
    cluster.settings.update(log__segment_bytes="1536KiB", archive__local_days=0)
    new = cluster.member(4)
    new.start()
    cluster.leader().insist("cluster", "add", new.place)
    freed(new, 30)
    expect(not files(cluster[1].data, "%016x.seg" % state(new).first_local_index), "the segments begin elsewhere")
    expect_equal((events_of(new), answers_of(new)), before, "events and answers")
    new.stop()
    for name in "checkpoint", "dedupe":  # as on a node that has got only a base
        shutil.rmtree(os.path.join(new.data, name))
    new.start()
    new.insist("cluster", "transfer", "4")
    expect_equal(stored_again(new.port, batches[3]).duplicates, 150, "duplicates")
    cluster.stop()


def forge(data, old, new):
    """Changes the events of a log that is not packed, and makes all checksums and the chain fit."""
    digest = None
    for path in files(data, ".seg"):
        with open(path, "rb") as f:
            segment = bytearray(f.read())
        digest = digest or bytes(segment[48:80])
        segment[48:80], segment[8:12] = digest, bytes(4)
        segment[8:12] = struct.pack("<I", crc32c(segment[:BLOCK]))
        seed, at = crc32c(digest), BLOCK
        while segment[at:at + 4] == b"SLRD":
            end = at + 160 + struct.unpack_from("<I", segment, at + 124)[0]
            payload = segment[at + 160:end] = segment[at + 160:end].replace(old, new)
            segment[at + 12:at + 16] = struct.pack("<I", crc32c(payload))
            segment[at + 64:at + 96], segment[at + 128:at + 160] = digest, hashlib.sha256(payload).digest()
            segment[at + 4:at + 8] = struct.pack("<I", crc32c(struct.pack("<Q", at) + segment[at + 8:at + 160], seed))
            digest, at = hashlib.sha256(segment[at + 64:at + 160]).digest(), -(-end // BLOCK) * BLOCK
        with open(path, "wb") as f:
            f.write(segment)
    for path in glob.glob(os.path.join(data, "checkpoint", "*")):
        os.remove(path)


def test_digests():
    """a node whose log is whole in itself, but has another event than the others, is a problem on all nodes"""
    cluster = Cluster("forged", tls=False, log__scrub_pause_s=1)
    cluster.start()
    cluster.init()
    send_singly(cluster.leader(), "one", 200)
    cluster.together()
    cluster[3].stop()
    forge(cluster[3].data, venue_of("one").encode(), b"XNYS")
    cluster[3].verify()
    expect_equal({m.status().differs_from for m in cluster.running()}, {0}, "differences before")
    cluster[3].start()
    for node in cluster:
        wait_until(lambda: node.status().differs_from, "node %d finds the difference" % node.number)
    expect("node 3" in cluster[1].json("status", code=1)["problem"], "the status names the node")
    expect(any("are not the same" in p for p in cluster[2].cluster_status()["problems"]), "the cluster's status")
    cluster.stop()
