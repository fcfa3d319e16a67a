"""test_spans.py - the leader's regular check covers the spans and checkpoints that a drill reads."""
import pathlib
import shutil

from archive_rig import EAGER, freed, in_one_pack, send
from proof_rig import SIGNING
from sluice_node import WORK, Node, wait_until
from test_signed import signed


def test_superseded_span():
    """a garbled span is written again, although a later one has all its tiles"""
    bucket = pathlib.Path(WORK, "spans-bucket")
    with Node("spans", **EAGER, **SIGNING, archive__url=str(bucket)) as node:
        send(node, "one", 300)
        first = wait_until(lambda: list(bucket.glob("tree/*.tiles")), "a span")[0]
        freed(node, send(node, "two", 300))
        wait_until(lambda: set(bucket.glob("tree/*.tiles")) - {first}, "the next span")
    for span in bucket.glob("tree/*.tiles"):  # the second is written again from the first tile on
        span.write_bytes(b"garbled")
    node.configure({**node.keys, "log.scrub_pause_s": 1})
    with node:
        node.heard(first.name + " was damaged")
        node.cli("archive", "drill")


def test_checkpoint_from_the_archive():
    """a checkpoint that neither the bucket nor the node's list has is found in the packs, and published again"""
    bucket = pathlib.Path(WORK, "found-bucket")
    node = Node("found", **EAGER, **SIGNING, archive__url=str(bucket), log__scrub_pause_s=1)
    for source in "one", "two":
        with in_one_pack(node):
            index = signed(node, send(node, source))["index"]
            wait_until(lambda: list(bucket.glob("checkpoints/%020d-*" % index)), "it is published")
    note = min(bucket.glob("checkpoints/0*.note"))
    note.unlink()
    shutil.rmtree(node.data + "/signed")
    with node:
        wait_until(note.exists, "it is published again")
