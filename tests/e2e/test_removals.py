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
