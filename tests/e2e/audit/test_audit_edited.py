"""test_audit_edited.py - no command believes a file of the audit trail that somebody has edited."""
import os
import pathlib
import shutil

import pytest
import requests

from archive_rig import send
from proof_rig import SIGNING, checkpoint, keys
from sluice_node import WAIT_S, WORK, Node, expect, expect_equal, free_port, wait_until

SMALL = SIGNING | {"dedupe__memory_bytes_max": "16MiB", "log__segment_bytes": "2MiB"}
FORGED = b'{"id":"1-%d-9","time":"2026-01-01T00:00:00Z","actor":"bob","action":"config set","result":"ok"}\n'
EDITS = {
    "changed": lambda text: text.replace(b"wait_ms 501", b"wait_ms 901"),
    "shortened": lambda text: b"".join(line for line in text.splitlines(True) if b"wait_ms 501" not in line),
    "longer": lambda text: text + FORGED % 2,
    "later": lambda text: text + FORGED % 9999,
    "removed": None,
}


def edit(data, how):
    for path in pathlib.Path(data, "trail").glob("*.jsonl"):
        if EDITS[how] is None:
            path.unlink()
        else:
            path.write_bytes(EDITS[how](path.read_bytes()))


def changes(page):
    return [e for e in page["entries"] if e["action"] == "config set"]


@pytest.fixture(scope="module")
def original():
    with Node("original", **SMALL) as node:
        node.set("gaps.wait_ms", "501")
        node.set("gaps.wait_ms", "502")
        send(node, "a", 1)
        node.signed = ["--checkpoint", checkpoint(node, 1), "--key", keys(node)]
        node.changes = changes(node.json("audit", "list"))
    expect_equal(len(node.changes), 2, "changes")
    return node


def copy_of(original, name, **more):
    shutil.copytree(original.data, os.path.join(WORK, name, "data"))
    return Node(name, **SMALL, **more)


@pytest.mark.parametrize("digests", ("kept", "removed"))
@pytest.mark.parametrize("how", EDITS)
def test_stopped(original, how, digests):
    """both verify commands find the edit, and every list has the entries of the log"""
    node = copy_of(original, how + digests)
    if digests == "removed":
        pathlib.Path(node.data, "trail", "digests").unlink(missing_ok=True)
    commands = (("log", "verify", node.data), ("audit", "verify", node.data, *original.signed))
    for command in commands:
        node.cli(*command)
    edit(node.data, how)
    for command in commands:
        expect(b"trail/" in node.cli(*command, code=1).stdout, command)
    expect_equal(changes(node.json("audit", "list", "--dir", node.data, code=1)), original.changes, "without a node")
    with node:
        wait_until(lambda: "warning" not in node.json("audit", "list", code=None), "the files are compared")
        expect_equal(changes(node.json("audit", "list")), original.changes, "the node's list")
    for command in commands:
        node.cli(*command)


def test_running(original):
    """a running node notices each edit, records it, and answers GET /audit from the log"""
    with copy_of(original, "running", http__listen="127.0.0.1:%d" % free_port()) as node:
        expect_equal(node.json("audit", "list", "--action", "trail")["entries"], [], "edits of an untouched copy")
        for count, how in enumerate(EDITS, 1):
            edit(node.data, how)
            page = requests.get("http://%s/audit" % node.keys["http.listen"], timeout=WAIT_S).json()
            expect_equal(changes(page), original.changes, "the changes, after the file was " + how)
            wait_until(lambda: len(node.json("audit", "list", "--action", "trail edited")["entries"]) == count, how)
        node.heard("audit_edited")


@pytest.mark.parametrize("how", ("changed", "longer"))
def test_after_retention(original, how):
    """an edit of entries that the log has lost is found by their digest"""
    with copy_of(original, "pruned-" + how) as node:
        for n in range(600):  # more than a segment
            last = send(node, "b%d" % n, 1)
        node.insist("log", "prune", "--before", str(last), "--yes")
        wait_until(lambda: not list(pathlib.Path(node.data, "log").glob("*-%016x.seg" % 1)), "a segment is removed")
        expect_equal(changes(node.json("audit", "list")), original.changes, "after the prune")
    node.cli("log", "verify", node.data)
    edit(node.data, how)
    node.cli("log", "verify", node.data, code=1)
    with node:
        page = node.json("audit", "list", code=1 if how == "changed" else 0)
        expect_equal(changes(page), [] if how == "changed" else original.changes, "what is believed")
    node.cli("log", "verify", node.data)


def test_position_that_was_not_saved(original):
    """a copy that has told of a loss, and then could not save its position, is not called edited"""
    node = copy_of(original, "unsaved")
    trail = pathlib.Path(node.data, "trail")
    (trail / "position.new").mkdir()
    with node:
        node.set("gaps.wait_ms", "503")
        node.heard("audit_behind")
        last = [send(node, "c%d" % n, 1) for n in range(3)][-1]
        node.insist("log", "prune", "--before", str(last), "--yes")
        wait_until(lambda: any(b"trail incomplete" in f.read_bytes() for f in trail.glob("*.jsonl")), "the loss")
    node.cli("log", "verify", node.data)
    (trail / "position.new").rmdir()
    with node:
        wait_until(lambda: "cannot write" not in node.json("audit", "list", code=None).get("warning", ""), "it goes on")
    node.cli("log", "verify", node.data)
    expect(not list(trail.glob("*.edited")), "the node has believed its copy")
