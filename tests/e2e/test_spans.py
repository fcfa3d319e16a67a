"""test_spans.py - the leader's regular check covers the spans of the tree that a drill reads."""
import pathlib

from archive_rig import EAGER, freed, send
from proof_rig import SIGNING
from sluice_node import WORK, Node, wait_until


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
