"""test_lost_tree.py - signing and proofs go on after the loss of a pack was accepted."""
import base64
import hashlib
import os
import pathlib
import shutil
import struct

import pytest
from cryptography.hazmat.primitives.serialization import load_pem_private_key

from archive_rig import EAGER, consumed, freed, in_one_pack, problem
from job_rig import hold, holdable, reached, release
from sluice_cluster import Cluster
from sluice_node import WORK, Node, expect, expect_equal, stored, trade, wait_until
from test_lost_pack import accept, files_of, last_copy, lose
from test_signed import crc32c, keys_of, signed, written

N = 100  # so that the events stay in the open tile, whose leaves a restart forgets


def send(node, source, n=N):
    return stored(node.port, [trade(source, b"%d" % i, i) for i in range(n)]).index


def settings(name, interval_s=1, delay_s=1):
    return {**EAGER, "archive__url": os.path.join(WORK, name + "-bucket"), "audit__sign_interval_s": interval_s,
            "archive__delay_s_max": delay_s}


def bucket_of(node):
    return pathlib.Path(node.keys["archive.url"])


def change(node, **keys):
    node.configure({**node.keys, **{k.replace("__", "."): v for k, v in keys.items()}})


def give_up(node, index):
    problem(node, "no good pack")
    accept(node, index, "--yes")


def tree_job(node):
    return next(j for j in node.json("status", code=None)["jobs"] if j["name"] == "tree")


def proves(node, source):
    proof = written("event.proof", node.cli("audit", "prove", "0", "--source", source).stdout.decode())
    node.cli("audit", "check", proof, "--key", keys_of(node))
    wait_until(lambda: tree_job(node)["state"] == "resting", "the tree rests")
    expect_equal(node.status().signed_status.differs_at, 0, "the alarm")


def consistent(node, old, new, code):
    return node.json("audit", "consistent", written("old", old["note"]), written("new", new["note"]), "--key",
                     keys_of(node), code=code)


def pack_up(index, *nodes):
    """Ends a pack after this record, and waits until only the bucket has it."""
    reached(nodes[0], "archived", index)
    for node in nodes:
        freed(node, index)


def stop_signing(leader, *nodes):
    """Archives a checkpoint and returns it. The signers are then held, so none covers the next pack. The nodes must be
    holdable, and have been started with a long delay, as in in_one_pack(). Their next start has a short one."""
    note = signed(leader, send(leader, "before", 20))
    for node in nodes:
        signed(node, note["index"])
        hold(node, "signer")
        change(node, archive__delay_s_max=1)
    pack_up(leader.status().last_index, *nodes)
    return note


@pytest.mark.parametrize("n", [N, 300])
def test_last_checkpoint_is_lost(n):
    """the node's own files have the tree of a checkpoint whose record is lost, so that tree goes on"""
    node = Node("own%d" % n, **settings("own%d" % n))
    with in_one_pack(node):
        index = send(node, "lost", n)
        old = signed(node, index)
    lose(bucket_of(node), index)
    with node:
        give_up(node, index)
        new = signed(node, send(node, "after"))
        expect_equal(new["size"], n + N, "the size")
        proves(node, "after")
        consistent(node, old, new, 0)


@pytest.mark.parametrize("n", [N, 300])
def test_newest_pack_is_only_missing(n):
    """if all its events are signed, signing and the other proofs do not wait for the operator"""
    node = Node("missing%d" % n, **settings("missing%d" % n))
    with in_one_pack(node):
        signed(node, send(node, "before"))
    with in_one_pack(node):
        index = send(node, "lost", n)
        old = signed(node, index)
    last_copy(bucket_of(node), index).unlink()
    with node:
        new = signed(node, send(node, "after"))
        expect_equal(new["size"], n + 2 * N, "the size")
        for source in "before", "after":
            proves(node, source)
        consistent(node, old, new, 0)


def test_two_holes():
    """a tree that has passed an accepted loss waits at a pack that is only missing, and does not go in circles"""
    node = holdable(Node("circle", **settings("circle", delay_s=3600)))
    with in_one_pack(node):
        signed(node, first := send(node, "first", 10))
    node.start()
    stop_signing(node, node)
    second = send(node, "second")
    pack_up(second, node)
    node.stop()
    lose(bucket_of(node), first)
    with node:
        give_up(node, first)
    pack = last_copy(bucket_of(node), second)
    content = pack.read_bytes()
    pack.unlink()
    release(node, "signer")
    since = os.path.getsize(node.log)
    with node:
        wait_until(lambda: int(tree_job(node)["failures"]) >= 4, "the tree has tried again")
        expect_equal(tree_job(node)["state"], "failing", "the job")
        said = pathlib.Path(node.log).read_text()[since:]
        expect_equal((said.count("tree_skipped"), said.count("tree_begins_anew")), (1, 0), "passes and new trees")
        pack.write_bytes(content)
        expect_equal(signed(node, second)["size"], 30 + N, "the size")
        proves(node, "second")


def test_new_tree():
    """nobody has the hashes: a new tree begins, but only once the loss is accepted, and the auditor learns why"""
    node = holdable(Node("anew", **settings("anew", delay_s=3600)))
    node.start()
    old = stop_signing(node, node)
    index = send(node, "lost")
    pack_up(index, node)
    node.stop()
    lose(bucket_of(node), index)
    release(node, "signer")
    with node:
        node.heard("tree_failed")
        after = send(node, "after", 10)
        wait_until(lambda: tree_job(node)["state"] == "failing", "the tree waits for the pack")
        expect_equal(node.json("audit", "checkpoint"), old, "the checkpoint")
        give_up(node, index)
        small = signed(node, after)
        expect_equal(small["size"], 10, "the size")
        proves(node, "after")
        said = node.cli("audit", "prove", "0", "--source", "before", code=None).stderr
        expect(b"a new tree has begun" in said, said)
    with in_one_pack(node):
        large = signed(node, send(node, "more"))
        consistent(node, small, large, 0)
    restored = Node("anew-restored", **settings("anew-restored"))
    node.cli("restore", "--from", str(bucket_of(node)), "--to", restored.data, code=1)
    with restored:
        expect_equal(signed(restored, send(restored, "restored"))["size"], 10 + 2 * N, "the restored size")
        proves(restored, "after")
    with node:
        node.cli("log", "prune", "--before", str(after), "--yes")
    with node:
        expect_equal(signed(node, send(node, "last"))["size"], 10 + 2 * N, "the size after a prune")
        proves(node, "more")
        for new in small, large:
            said = consistent(node, old, new, 1)
            expect(said["finding"] == "lost" and "record %d" % index in str(said), said)


@pytest.mark.parametrize("follower_remembers", [True, False])
def test_cluster(follower_remembers):
    """the tree goes on if only a follower has it, and else all nodes begin the same new one"""
    name = "kept" if follower_remembers else "forgotten"
    c = Cluster(name, tls=False, **settings(name, delay_s=3600))
    for node in c:
        holdable(node)
    c.start()
    c.init()
    old = stop_signing(c.leader(), *c)
    index = send(c.leader(), "lost")
    pack_up(index, *c)
    keeper = next(node for node in c if node is not c.leader())
    others = [node for node in c if node is not keeper or not follower_remembers]
    wait_until(lambda: tree_job(keeper)["index"] >= index, "its tree has the events")
    if follower_remembers:  # if it became the leader, it might replace the pack from its cache
        keeper.pause()
    for node in others:
        node.stop()
    lose(bucket_of(keeper), index)
    for node in c:
        release(node, "signer")
    for node in others:
        node.start()
    c.lead(others[0])
    keeper.resume()
    others[0].insist("archive", "accept-loss", str(index), "--yes")
    after = send(others[0], "after")
    for node in c:
        new = signed(node, after)
        expect_equal(new["size"], 20 + 2 * N if follower_remembers else N, "the size")
    last = send(others[0], "last")
    for node in c:
        signed(node, last)
        proves(node, "last")
    expect_equal(consistent(keeper, old, new, None)["finding"], "valid" if follower_remembers else "lost", "finding")
    c.stop()


def test_away_for_new_tree_and_prune():
    """a node that has missed the beginning of the new tree, and finds the hole pruned, raises no alarm"""
    c = Cluster("missed", tls=False, **settings("missed", delay_s=3600))
    for node in c:
        holdable(node)
    c.start()
    c.init()
    stop_signing(c.leader(), *c)
    index = send(c.leader(), "lost")
    pack_up(index, *c)
    for node in c:
        node.stop()
    lose(bucket_of(c[1]), index)
    for node in c:
        release(node, "signer")
    change(c[3], audit__sign_interval_s=0)  # so it lists no checkpoint before it stops
    for node in c:
        node.start()
    c[1].insist("cluster", "transfer", "1")
    c[1].insist("archive", "accept-loss", str(index), "--yes")
    c[3].stop()
    signed(c[1], send(c[1], "after", 2))
    gone = send(c[1], "gone", 1)
    for node in c[1], c[2]:
        freed(node, gone)
    first = send(c[1], "kept", 3)
    expect_equal(signed(c[1], first)["size"], 6, "the new tree, which is smaller than the old one")
    c[1].insist("log", "prune", "--before", str(first), "--yes")
    wait_until(lambda: not files_of(bucket_of(c[1]), index), "the hole is pruned")
    c[3].start()  # its process still knows the hole
    wait_until(lambda: c[3].status().first_index == first and all(
        int(p.name.split("-")[1], 16) >= first for p in pathlib.Path(c[3].data).glob("log/*.stub")), "its stub goes")
    c[3].stop()
    change(c[3], audit__sign_interval_s=1)
    c[3].start()
    expect_equal(signed(c[3], send(c[1], "later", 3))["size"], 9, "the size")
    c[3].insist("cluster", "transfer", "3")
    expect_equal(signed(c[3], send(c[3], "last", 3))["size"], 12, "the size that it signs")
    proves(c[3], "last")
    expect("checkpoint_differs" not in pathlib.Path(c[3].log).read_text(), "the alarm")
    c.stop()


def test_recheck_ends():
    """a node that reads the archive for older checkpoints gives up the lost pack with the operator"""
    node = Node("recheck", **settings("recheck"))
    records = []
    for source in "abc":
        with in_one_pack(node):
            records.append(send(node, source, 300))
            signed(node, records[-1])
    lose(bucket_of(node), records[1])
    shutil.rmtree(os.path.join(node.data, "signed"))
    with node:
        wait_until(lambda: any("could not read the archive" in n for n in node.status_notes()), "the status says it")
        give_up(node, records[1])
        node.heard("archive_rechecked")
        expect_equal([n for n in node.status_notes() if "checkpoint" in n], [], "notes")
        expect(not os.path.exists(node.data + "/signed/unchecked"), "nothing is left to check")


def rewrite_checkpoints(node, change):
    """Gives change() the entries of the checkpoints in the last segment, and writes back those that it returns."""
    path = max(pathlib.Path(node.data).glob("log/0*.seg"))
    segment = bytearray(path.read_bytes())
    before, at, payloads = bytes(segment[48:80]), 4096, {}
    while segment[at:at + 4] == b"SLRD":
        size, = struct.unpack_from("<I", segment, at + 124)
        payloads[at] = bytes(segment[at + 160:at + 160 + size])
        at += (160 + size + 4095) // 4096 * 4096
    places = [at for at, p in payloads.items() if segment[at + 120] == 12 and len(p) > 344]  # LOG_SIGNED, frontier
    payloads.update(zip(places, change([payloads[at] for at in places])))
    seed = crc32c(before)
    for at, payload in payloads.items():
        head = segment[at:at + 160]
        head[64:96] = before
        if at in places:
            struct.pack_into("<I", head, 12, crc32c(payload))
            head[124:160] = struct.pack("<I", len(payload)) + hashlib.sha256(payload).digest()
            segment[at + 160:at + 4096] = payload.ljust(4096 - 160, b"\0")
        struct.pack_into("<I", head, 4, crc32c(head[8:], crc32c(struct.pack("<Q", at), seed)))
        before = hashlib.sha256(head[64:]).digest()
        segment[at:at + 160] = head
    path.write_bytes(segment)


def of_new_tree(node, entry, note, first):
    """What a node would have signed in place of that entry if it had begun a tree with `first`, without events."""
    root = hashlib.sha256().digest()
    origin, _, _, record = note["note"].split("\n")[:4]
    key = load_pem_private_key(pathlib.Path(node.data, "signing.key").read_bytes(), None)
    signature = key.sign("\n".join([origin, "0", base64.b64encode(root).decode(), record, ""]).encode())
    return (entry[:4] + struct.pack("<I", 24) + entry[8:24] + bytes(8) + root + entry[64:96] + signature +
            entry[160:344] + struct.pack(">3Q", first, note["index"], 0))


def test_signed_at_once():
    """a checkpoint that is overtaken, and a void one at the archive's end, disturb neither a drill nor a restore"""
    node = Node("once", **settings("once", delay_s=3600))
    with in_one_pack(node):
        signed(node, index := send(node, "lost"))
    lose(bucket_of(node), index)
    node.start()
    give_up(node, index)
    first = node.status().lost_index + 1
    winner = signed(node, first)
    lower, higher, _, last = (signed(node, send(node, source, 3)) for source in "abcd")
    published = bucket_of(node) / "checkpoints"
    wait_until(lambda: any(published.glob("%020d-*" % last["index"])), "all are published")
    node.kill()

    def reorder(entries):
        """The leader repeats a checkpoint until its tree has reached it, so a size may have several entries."""
        stated = [struct.unpack_from("<24xQ40xQ", entry) for entry in entries]
        won, low, high = (entries[stated.index((note["size"], note["index"]))] for note in (winner, lower, higher))
        by_size = {N: won, N + 3: won, N + 6: high, N + 9: low, N + 12: of_new_tree(node, won, winner, first)}
        return [by_size[size] for size, _ in stated]
    rewrite_checkpoints(node, reorder)
    shutil.rmtree(os.path.join(node.data, "signed"))
    for path in published.iterdir():
        if int(path.name[:20]) > winner["index"]:
            path.unlink()
    change(node, archive__delay_s_max=1, audit__sign_interval_s=3600)
    with in_one_pack(node):
        wait_until(lambda: any(published.glob("%020d-*" % higher["index"])), "the higher one is published")
        consumed(node, node.status().applied_index - 1)
    with node:
        expect(not any(published.glob("%020d-*" % lower["index"])), "the lower one is not")
        node.cli("archive", "drill")
    restored = Node("once-restored", **settings("once-restored"))
    node.cli("restore", "--from", str(bucket_of(node)), "--to", restored.data, code=1)
    with restored:
        restored.heard("archive_rechecked")
        expect_equal(signed(restored, send(restored, "restored"))["size"], 2 * N + 12, "the restored size")
    for each in node, restored:
        expect("checkpoint_differs" not in pathlib.Path(each.log).read_text(), "the alarm")
