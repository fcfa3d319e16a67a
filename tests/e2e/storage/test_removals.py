"""test_removals.py - a prune leaves no index behind and ends no tree, and no wrong clock hurries a removal."""
import json
import os
import pathlib
import time

from archive_rig import EAGER, freed, send, send_large
from proof_rig import SIGNING, checkpoint, keys
from sluice_node import WORK, Node, expect, trade, wait_until
from wrong_clock import wrong_clock

DAY_S = 86400


def with_archive(name, **more):
    bucket = pathlib.Path(WORK, name + "-bucket")
    return Node(name, **{**EAGER, **more}, archive__url=str(bucket)), bucket


def prune(node, before):
    node.insist("log", "prune", "--before", str(before), "--yes")


def test_index_without_segment():
    """a start removes an index that a crash has left of a pruned segment"""
    with Node("indexed", log__segment_bytes="1MiB", log__segment_age_s_max=1) as node:
        last = send_large(node, "old", 20)
        index = wait_until(lambda: list(pathlib.Path(node.data).glob("log/*-%016x.idx" % 1)), "an index")[0]
        data = index.read_bytes()
        prune(node, last)
        wait_until(lambda: not index.with_suffix(".seg").exists(), "its segment is removed")
    index.write_bytes(data)
    with node:
        expect(not index.exists(), "the index outlives its segment")


def tree_waits(name):
    """Returns a running node whose tree needs events from a bucket that is away, and its last checkpoint."""
    node, bucket = with_archive(name, **SIGNING)
    with node:
        send(node, "signed", 20)
        old = checkpoint(node, 20)
    node.configure({**node.keys, "audit.sign_interval_s": 0})
    with node:
        freed(node, send(node, "unsigned", 20))
    bucket.rename(bucket.with_suffix(".away"))
    node.configure({**node.keys, "audit.sign_interval_s": 1})
    node.start()
    return node, bucket, old


def test_tree_waits():
    """a prune that would end the signed tree is refused until the bucket is back"""
    node, bucket, old = tree_waits("waiting")
    first = send(node, "kept", 20)
    said = node.cli("log", "prune", "--before", str(first), "--yes", code=4).stderr
    expect(b"would end signing" in said, said)
    bucket.with_suffix(".away").rename(bucket)
    checkpoint(node, 60)
    prune(node, first)
    send(node, "new", 20)
    node.cli("audit", "consistent", old, checkpoint(node, 80), "--key", keys(node))
    node.stop()


def test_tree_is_given_up():
    """that prune is carried out if the tree is switched off"""
    node, _, _ = tree_waits("unwanted")
    node.set("audit.tree", "off")
    prune(node, send(node, "kept", 20))
    node.stop()


def test_tree_and_full_disk():
    """on a full disk, it is carried out with a warning"""
    node, _, _ = tree_waits("full")
    first = send(node, "kept", 20)
    node.stop()
    node.configure({**node.keys, "log.disk_free_bytes_min": "1024GiB"})
    with node, node.stream() as s:
        wait_until(lambda: s.batch([trade("more", os.urandom(60)) for _ in range(400)]).refused, "the disk is full")
        prune(node, first)
        node.heard("tree_overtaken")


def two_packs(name):
    """Returns a stopped node, its bucket, and a record of the second pack."""
    node, bucket = with_archive(name, archive__remove_after_s=DAY_S)
    with node:
        freed(node, send(node, "one"))
        freed(node, second := send(node, "two"))
    return node, bucket, second


def mark_of(bucket):
    return wait_until(lambda: list(bucket.glob("catalog/%020d-*-c0.gone" % 1)), "the first pack is marked")[0]


def test_slow_clock():
    """a mark is not older than the log's last record"""
    begun_s = int(time.time())
    node, bucket, second = two_packs("slow")
    node.start(wrong_clock(-2 * DAY_S))
    prune(node, second)
    expect(int(json.loads(mark_of(bucket).read_text())["since"]) >= begun_s, "the mark has the slow clock's date")
    node.stop()


def test_fast_clock():
    """a node that starts with a fast clock removes nothing at once"""
    node, bucket, second = two_packs("fast")
    with node:
        prune(node, second)
        mark = mark_of(bucket)
    node.start(wrong_clock(2 * DAY_S))
    for source in "three", "four":
        freed(node, send(node, source))
    expect(mark.exists(), "the pack is removed")
    node.stop()
