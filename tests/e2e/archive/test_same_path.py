"""test_same_path.py - copied files at the original's path pass as a move only if nothing else continues them.

The directories take turns at the path. Renaming keeps a directory's identity, as a mount does.
"""
import os
import pathlib
import shutil

import pytest
from kept_node import take_log
from archive_rig import EAGER, expect_events, in_store, problem, send
from job_rig import reached
from s3_server import KEY, REGION, SECRET, S3Server
from sluice_cluster import Cluster
from sluice_node import WORK, Node, wait_until

COPIED = "this data directory was copied"
PENDING = "until its bucket confirms"
MACHINE = pathlib.Path("/etc/machine-id")
pytestmark = pytest.mark.skipif(not MACHINE.exists() or len(MACHINE.read_bytes()) < 32, reason="needs /etc/machine-id")


def keys(name):
    bucket = os.path.join(WORK, name + "-bucket")
    return {**EAGER, "archive__url": bucket, "table__url": bucket, "table__delay_s_max": 1}


def files(node):
    return {path: path.stat().st_mtime_ns for path in pathlib.Path(node.keys["archive.url"]).rglob("*")}


def run_ids(node):
    """The ids in the directory (struct home_run). A node saves an id after the bucket has it."""
    return {path.name: path.read_bytes()[312:320] for path in pathlib.Path(node.data).glob("*-home")}


def start_noted(node):
    before = run_ids(node)
    node.start()
    wait_until(lambda: len(ids := run_ids(node)) == len({"archive.url", "table.url"} & set(node.keys)) and
               all(any(ids[name]) and ids[name] != before.get(name) for name in ids), "the run is noted")


def copy(node, name="copy"):
    shutil.copytree(node.data, node.data + "-" + name, ignore=shutil.ignore_patterns("admin.sock"))


def swap(node, away="original", here="copy"):
    os.rename(node.data, node.data + "-" + away)
    os.rename(node.data + "-" + here, node.data)


def writes(node, source):
    reached(node, "archived,table", send(node, source))


def used(name, **more):
    with (node := Node(name, **{**keys(name), **more})):
        writes(node, "one")
    return node


def expect_copied(node):
    wait_until(lambda: any(COPIED in p["text"] for p in node.json("status")["problems"]), "it is a copy")


def expect_kept_out(node):
    before = files(node)
    with node:
        expect_copied(node)
        node.insist("log", "prune", "--before", str(send(node, "staging")), "--yes")
    assert files(node) == before


def test_restarts_crashes_and_moves_need_no_operator():
    node = used("ordinary")
    start_noted(node)
    node.kill()
    with node:
        writes(node, "crashed")
    assert "data_moved" not in node.stderr()
    for disk in "small", "large":
        start_noted(node)
        node.stop()
        copy(node)
        swap(node, away=disk)
        start_noted(node)
        writes(node, disk)
        node.heard("data_moved")
        node.kill()
    assert COPIED not in node.stderr()


@pytest.mark.parametrize("successor", ["original", "sibling", "taken-over"])
def test_a_copy_is_refused_once_another_directory_has_started(successor):
    node = used("after-" + successor)
    copy(node)
    if successor != "original":
        copy(node, successor)
        swap(node, here=successor)
    if successor == "taken-over":
        for path in pathlib.Path(node.data).glob("*-home"):
            path.unlink()
    start_noted(node)
    node.stop()
    swap(node, away=successor)
    expect_kept_out(node)
    swap(node, away="copy", here=successor)
    with node:
        expect_events(node, "one")
        writes(node, "two")


def test_a_copy_without_a_clean_stop_needs_an_operator():
    """the files of a killed node are those of a running one, and the copy's own clean stop changes nothing"""
    node = used("killed")
    start_noted(node)
    node.kill()
    copy(node)
    swap(node)
    expect_kept_out(node)
    with node:
        problem(node, COPIED)
        node.cli("archive", "take-over", "--yes")
        writes(node, "two")


def test_the_original_stops_a_copy_that_came_first():
    """although the copy has fenced it, and before the copy's prune deletes a pack"""
    node = used("overtaken", archive__remove_after_s=3600)
    copy(node)
    swap(node)
    original = Node("overtaken-original")
    original.configure({**node.keys, **original.keys})
    os.rename(node.data + "-original", original.data)
    with node:
        writes(node, "staging")
        node.insist("log", "prune", "--before", str(send(node, "more")), "--yes")
        with original:
            problem(original, "has another history")
            problem(node, COPIED)
            expect_events(original, "one")


def test_a_move_waits_for_the_bucket():
    """neither a run without the bucket nor a restart of the waiting directory spoils the move"""
    with S3Server() as s3:
        node = Node("unreachable", **in_store(s3.endpoint, REGION, KEY, SECRET, "s3://ticks/moved"))
        start_noted(node)
        node.stop()
        s3.fault_for = lambda method, path: 503 if "/_runs/" in path else None
        with node:
            reached(node, "archived", send(node, "one"))
        copy(node)
        swap(node)
        with node:
            problem(node, PENDING)
        with node:
            problem(node, PENDING)
            del s3.fault_for
            reached(node, "archived", send(node, "two"))


def test_a_whole_cluster_moves_once():
    cluster = Cluster("whole", tls=False, **{**keys("whole"), "archive__local_days": 30})
    cluster.start()
    cluster.init()
    writes(cluster.leader(), "one")
    wait_until(lambda: sum(any(run) for node in cluster for run in run_ids(node).values()) == 6, "all runs are noted")
    cluster.stop()
    for node in cluster:
        copy(node)
        copy(node, "moved")
        swap(node, here="moved")
        start_noted(node)
    writes(cluster.leader(), "two")
    cluster.stop()
    before = files(cluster[1])
    for node in cluster:
        swap(node, away="moved")
    cluster.start()
    for node in cluster:
        node.heard("data_copied")
        expect_copied(node)
    cluster.stop()
    assert files(cluster[1]) == before


def test_no_copy_passes_while_the_node_can_go_back():
    """release 0.6 notes no start"""
    node = Node("back", **keys("back"))
    take_log(node, "0.6")
    with node:
        writes(node, "unfinished")
    copy(node)
    swap(node)
    expect_kept_out(node)
    swap(node, away="copy-0", here="original")
    with node:
        writes(node, "upgraded")
        node.cli("cluster", "upgrade", "finish")
    copy(node)
    swap(node)
    with node:
        writes(node, "moved")
