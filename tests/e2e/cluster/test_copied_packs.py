"""test_copied_packs.py - a new node copies the leader's packs, or else fetches their records.

The log is pruned at its beginning, because a new node otherwise fetches only a log of more than 65,536 records.
"""
import contextlib
import os
import pathlib
import re
import subprocess

import pytest

from archive_rig import LARGE, send_large
from job_rig import reached
from releases import earlier, needs_releases
from sluice_cluster import Cluster
from sluice_node import BIN, WORK, Node, expect, expect_equal, stored, trade, wait_until

RECORDS = 70  # four sealed segments


def packs(node: Node) -> dict[str, bytes]:
    return {path.name: path.read_bytes() for path in pathlib.Path(node.data, "log").glob("*.pack")}


def key_file(name: str, *keys: str) -> str:
    path = os.path.join(WORK, name)
    with open(os.open(path, os.O_WRONLY | os.O_CREAT, 0o600), "w", encoding="ascii") as f:
        f.write("".join(keys))
    return path


def packed(name: str, binaries: str = BIN, **settings: object) -> tuple[Cluster, list[bytes]]:
    """Returns three nodes, of which the first leads, and some of the events in its packs."""
    cluster = Cluster(name, tls=False, log__pack_after_s=0, log__pack_padded_after_s=0, log__scrub_bytes_per_s=0,
                      **settings)
    for node in cluster:
        node.binaries = binaries
    cluster.start()
    cluster.init()
    leader = cluster.lead(cluster[1])
    leader.insist("log", "prune", "--before", str(send_large(leader, "pruned", 20)), "--yes")
    known = [trade("known", b"%d" % i, i) for i in range(10)]
    stored(leader.port, known)
    send_large(leader, "kept", RECORDS)
    log = pathlib.Path(leader.data, "log")
    wait_until(lambda: (log / "base").exists() and len(list(log.glob("0*.seg"))) == 1, "the leader has packed its log")
    return cluster, known


def newcomer(cluster: Cluster, **keys: object) -> Node:
    """It makes no packs itself."""
    node = cluster.member(4)
    node.configure(node.keys | {"log.pack_after_s": 86400, "log.pack_padded_after_s": 86400} | keys)
    node.start()
    return node


def expect_whole(cluster: Cluster, node: Node, known: list[bytes]) -> None:
    cluster.together()
    reached(node, "indexed")
    for source, events in ("kept", RECORDS * LARGE), ("known", len(known)):
        expect_equal(int(node.cli("query", "--source", source, "--count").stdout), events, "the events of " + source)
    cluster.lead(node)
    expect_equal(stored(node.port, known).accepted, 0, "events that are stored again")
    cluster.stop()
    node.cli("log", "verify", node.data, "--config", node.config)


def has_copies(cluster: Cluster, node: Node) -> bool:
    return bool(packs(node)) and set(packs(node).values()) <= set(packs(cluster[1]).values())


@pytest.mark.parametrize("encrypts", [False, True])
def test_a_new_node_gets_the_leaders_packs(encrypts: bool) -> None:
    keys = {"encryption__keys_file": key_file("keys", "one %s\n" % os.urandom(32).hex())} if encrypts else {}
    cluster, known = packed("copies%d" % encrypts, **keys)
    node = newcomer(cluster)
    cluster[1].insist("cluster", "add", node.place)
    expect(has_copies(cluster, node), "the packs are the leader's")
    wait_until(lambda: node.status().checkpoint_index >= int(max(packs(node)).split("-")[1], 16),
               "a checkpoint covers the packs")
    expect("pack_not_copied" not in node.stderr(1000), "a copy has failed")
    expect_whole(cluster, node, known)


@contextlib.contextmanager
def copying_slowly(cluster):
    """Adds a node, and yields it when it has begun to copy a pack."""
    node = newcomer(cluster, **{"peer.fetch_bytes_per_s": "200KiB"})
    with subprocess.Popen([os.path.join(BIN, "sluice"), "cluster", "add", node.place, "--config", cluster[1].config],
                          stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL):
        wait_until(pathlib.Path(node.data, "log/copy.tmp").exists, "a copy has begun")
        yield node


def test_a_node_that_is_killed_during_a_copy_goes_on() -> None:
    cluster, known = packed("killed")
    with copying_slowly(cluster) as node:
        node.kill()
        node.configure(node.keys | {"peer.fetch_bytes_per_s": 0})
        node.start()
    cluster[1].insist("cluster", "add", node.place)
    expect(has_copies(cluster, node), "the packs are the leader's")
    expect(not os.path.exists(node.data + "/log/copy.tmp"), "the partial copy stays")
    expect_whole(cluster, node, known)


def test_a_start_removes_the_temporary_files_of_a_crash() -> None:
    node = Node("leftovers")
    node.start()
    node.kill()
    left = [pathlib.Path(node.data, "log", name + ".tmp") for name in ("copy", "pack", "unpack", "stub")]
    for path in left:
        path.write_bytes(b"events")
    node.start()
    expect_equal([path.name for path in left if path.exists()], [], "the files that remain")
    node.stop()


def test_a_replacement_finishes_without_its_command_and_its_leader() -> None:
    """the nodes start again from snapshots that are newer than the command"""
    cluster, known = packed("unattended")
    node = newcomer(cluster, **{"peer.fetch_bytes_per_s": "16KiB"})
    with subprocess.Popen([os.path.join(BIN, "sluice"), "cluster", "replace", "3", node.place, "--yes", "--config",
                           cluster[1].config], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as command:
        wait_until(pathlib.Path(node.data, "log/copy.tmp").exists, "a copy has begun")
        command.kill()
    asked = cluster[1].status().last_index
    send_large(cluster[1], "meanwhile", 20)
    for number in 1, 2, 3:
        wait_until(lambda: cluster[number].status().checkpoint_index > asked, "a snapshot covers the command")
        cluster[number].kill()
        cluster[number].start()
    wait_until(lambda: re.search(rb"node 4 is replacing node 3, and has \d+ of \d+ records",
                                 cluster[2].cli("cluster", "status", code=1).stdout), "the status has the progress")
    node.kill()
    node.configure(node.keys | {"peer.fetch_bytes_per_s": 0})
    node.start()
    wait_until(lambda: [(p.node, p.voter) for p in cluster[2].status().peers] == [(1, True), (4, True)],
               "node 4 votes in the place of node 3")
    cluster[3].stop()
    cluster[2].cli("wait", "--healthy")
    expect_whole(cluster, node, known)


def test_a_log_has_not_stalled_while_its_next_pack_arrives() -> None:
    """each piece restarts the time after which the status lists log_stalled"""
    cluster, _ = packed("moving")
    with copying_slowly(cluster) as node:
        seen = [node.status()]

        def has_restarted() -> bool:
            seen.append(node.status())
            return seen[-1].last_index == seen[-2].last_index and 0 < seen[-1].still_ns < seen[-2].still_ns
        wait_until(has_restarted, "the time restarts, although the log ends where it did")
    cluster.stop()


@pytest.mark.parametrize("rate, copies_pack", [("1KiB", False), ("16KiB", True)])
def test_a_very_slow_copy_has_not_stalled_and_a_removal_ends_it(rate: str, copies_pack: bool) -> None:
    """the node waits for its limit: before its first request for records, or after the first piece of a pack"""
    cluster, _ = packed("cancelled%d" % copies_pack)
    node = newcomer(cluster, **{"peer.fetch_bytes_per_s": rate})
    with subprocess.Popen([os.path.join(BIN, "sluice"), "cluster", "add", node.place, "--config", cluster[1].config],
                          stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as command:
        try:
            if copies_pack:
                wait_until(pathlib.Path(node.data, "log/copy.tmp").exists, "a copy has begun")
            still = []

            def restarts() -> int:
                still.append(node.status().still_ns)
                return sum(0 < after < before for before, after in zip(still, still[1:]))
            wait_until(lambda: restarts() >= 3, "the time until log_stalled restarts without a new piece")
            if copies_pack:
                cluster[1].cli("cluster", "transfer", "2")
            cluster[1].cli("cluster", "remove", "4", "--yes")
            said = command.communicate(timeout=60)[1]
        finally:
            command.kill()
    expect(command.returncode == 4 and b"removed" in said, "the add has ended with %r" % said)
    wait_until(lambda: [p.node for p in cluster[1].status().peers] == [2, 3], "node 4 is no member")
    cluster.stop()


def test_the_leader_does_not_replace_a_pack_while_it_is_copied() -> None:
    cluster, known = packed("busy")
    with copying_slowly(cluster) as node:
        before = packs(cluster[1])
        send_large(cluster[1], "meanwhile", 20)
        wait_until(lambda: packs(cluster[1]).keys() > before.keys(), "the leader has made a pack beside the others")
        wait_until(lambda: has_copies(cluster, node), "the copy is complete")
    expect_whole(cluster, node, known)


def test_a_damaged_pack_is_refused() -> None:
    """the damage is in a section, so the leader can still send the records"""
    cluster, known = packed("damaged")
    for path in pathlib.Path(cluster[1].data, "log").glob("*.pack"):
        data = bytearray(path.read_bytes())
        data[int.from_bytes(data[-40:-32], "little") - 6000] ^= 1
        with open(path, "r+b") as f:
            f.write(data)
    node = newcomer(cluster)
    cluster[1].insist("cluster", "add", node.place)
    node.heard("its pack is damaged")
    expect_equal(packs(node), {}, "the copies")
    expect_whole(cluster, node, known)


def test_a_node_with_a_newer_key_does_not_need_the_old_one() -> None:
    old, new = ("%s %s\n" % (name, os.urandom(32).hex()) for name in ("old", "new"))
    cluster, known = packed("rekeyed", encryption__keys_file=key_file("old-keys", old))
    node = newcomer(cluster, **{"encryption.keys_file": key_file("new-keys", new)})
    cluster[1].insist("cluster", "add", node.place)
    node.heard("would encrypt the pack with another key")
    expect_equal(packs(node), {}, "the copies")
    expect_whole(cluster, node, known)


@needs_releases
def test_a_leader_of_the_previous_release_lends_its_packs() -> None:
    cluster, known = packed("previous", earlier("0.9"))
    node = newcomer(cluster)
    cluster[1].insist("cluster", "add", node.place)
    expect(has_copies(cluster, node), "the packs are the leader's")
    expect("pack_not_copied" not in node.stderr(1000), "a copy has failed")
    expect_whole(cluster, node, known)
