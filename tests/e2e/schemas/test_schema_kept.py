"""test_schema_kept.py - schemas outlive crashes, prunes, failovers, backups and restores, and reach every node."""
import json
import os
import socket
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from archive_rig import EAGER, archived
from recovery_rig import add_voter
from rule_rig import lines
from schema_rig import FIRM, Proto, event, execution
from sluice_cluster import Cluster
from sluice_node import WORK, Node, batch_bytes, free_port, stored, trade, wait_until

FIRST, SECOND = Proto(), Proto(FIRM.replace("qty", "quantity"))
WHERE = "--type", "execution", "--where", json.dumps({"execution.qty": [101]})


def register(node: Node, firm: Proto) -> None:
    node.insist("schema", "set", "execution", firm.descriptors, "Execution", "--number", "64")


def send(node: Node) -> int:
    return stored(node.port, [event(64, execution(FIRST, n), "e%d" % n) for n in range(3)]).index


def decodes(node: Node, *place: str) -> bool:
    """Does the answer have the second revision, with the former name?"""
    return [e["execution"]["quantity"] for e in lines(node, "query", *WHERE, *place)] == [101]


def make_checkpoint(node: Node) -> None:
    index = node.status().commit_index
    while node.status().checkpoint_index <= index:
        stored(node.port, [trade("filler", os.urandom(8), padding=900) for _ in range(40)])


def started(cluster: Cluster) -> Cluster:
    cluster.start()
    cluster.init()
    cluster.healthy()
    return cluster


def test_a_crash_a_prune_a_backup_and_a_bucket() -> None:
    bucket, backup = Path(WORK, "bucket"), os.path.join(WORK, "backup")
    bucket.mkdir()
    keys: dict[str, Any] = {**EAGER, "archive__local_days": 1}
    with Node("kept", archive__url=bucket, **keys) as node:
        node.cli("backup", backup)  # its note says that there are no schemas, until it is continued
        register(node, FIRST)
        make_checkpoint(node)
        register(node, SECOND)
        send(node)
        node.kill()
        assert decodes(node, "--dir", node.data)
        node.start()
        assert decodes(node)
        node.cli("backup", backup)
        assert decodes(node, "--dir", backup)

        make_checkpoint(node)
        node.cli("log", "prune", "--before", str(node.status().commit_index), "--yes")
        wait_until(Path(node.data, "log", "base").exists, "the log has a base")
        archived(node, stored(node.port, [event(64, execution(FIRST, 1), "later")]).index)
        node.cli("backup", backup + "-pruned")
        node.stop()
        for path in Path(node.data, "checkpoint").iterdir():
            path.unlink()
        node.start()
        assert decodes(node)
    for n, source in enumerate((backup, backup + "-pruned", str(bucket))):
        copy = Node("copy%d" % n)
        node.cli("restore", "--from", source, "--to", copy.data)
        assert decodes(node, "--dir", source) and decodes(node, "--dir", copy.data)
        with copy:
            assert decodes(copy)
            assert copy.json("schema", "set", "execution", FIRST.descriptors, "Execution")["revision"] == 3


def test_a_new_leader_a_new_node_and_a_reader() -> None:
    cluster = Cluster("three")
    for m in cluster:
        m.configure({**m.keys, "admin.listen": "127.0.0.1:%d" % free_port()})
    started(cluster)
    register(next(m for m in cluster if m is not cluster.leader()), FIRST)
    register(cluster.leader(), SECOND)
    make_checkpoint(cluster.leader())
    cluster.leader().insist("log", "prune", "--before", str(cluster.leader().status().commit_index), "--yes")
    send(cluster.leader())
    add_voter(cluster, 4)
    cluster.lead(cluster[1]).kill()
    cluster.leader()
    cluster.together()
    assert all(decodes(m) for m in cluster.running())

    node, files = cluster.running()[0], cluster.pki.client("reader", "analyst")
    reader = ["--address", node.keys["admin.listen"]]
    reader += [word for key, path in files.items() for word in ("--" + key, path)]
    assert decodes(node, *reader)
    assert [s["revision"] for s in node.json("schema", "list", *reader)["schemas"]] == [2]
    node.cli("schema", "set", "execution", FIRST.descriptors, "Execution", *reader, code=4)
    cluster.stop()


def test_operators_at_the_same_time() -> None:
    """new types get different numbers, and each change of one schema is merged with those before it"""
    cluster = started(Cluster("race", tls=False))
    files = [Proto('syntax = "proto3"; message M { bool f%d = %d; }' % (n, n)).descriptors for n in range(1, 7)]
    with ThreadPoolExecutor(6) as pool:
        for name in "own{}", "shared":
            list(pool.map(lambda n, name=name: cluster[1 + n % 3].insist("schema", "set", name.format(n), files[n]),
                          range(6)))
    cluster.together()
    for m in cluster:
        listed = {s["name"]: s["number"] for s in m.json("schema", "list")["schemas"]}
        assert len(set(listed.values())) == 7
        assert all(m.json("config", "get", "type." + name)[0]["value"] == str(n) for name, n in listed.items())
        shared = m.json("schema", "show", "shared")
        assert shared["revision"] == 6 and sorted(f["removed"] for f in shared["fields"]) == [False] + 5 * [True]
    cluster.stop()


def test_a_member_without_a_leader_and_a_forced_failover() -> None:
    """a restarted member checks bodies by the end of its log, until a failover takes that back"""
    cluster = started(Cluster("regions", 6, tls=False, second_region=4))
    node = cluster[1]
    register(node, FIRST)
    register(node, SECOND)
    send(node)
    cluster.together()
    for n in 4, 5, 6:
        cluster[n].kill()
    register(node, Proto(FIRM.replace("qty", "lost").replace("bytes token = 12;", "bytes token = 12; bool b = 13;")))
    for n in 1, 2, 3:
        cluster[n].kill()
    node.start()
    with socket.socket(type=socket.SOCK_DGRAM) as s:
        s.sendto(event(64, b"\x68\x02", "kept"), ("127.0.0.1", node.port))
        s.sendto(batch_bytes([event(64, b"\x68\x02", "no bool")], 1, True), ("127.0.0.1", node.port))
    wait_until(lambda: b"may lack a new type" in node.cli("ledger", "--json", code=None).stdout, "it has to be retried")
    node.pause()
    for n in 4, 5, 6:
        cluster[n].start()
    cluster[4].insist("cluster", "failover", "--to", "2", "--yes")
    node.resume()
    cluster.together()
    for m in cluster.running():
        assert decodes(m) and m.json("schema", "show", "execution")["revision"] == 2
    assert stored(node.port, [event(64, b"\x68\x02", "unknown again")]).accepted == 1
    wait_until(lambda: node.cli("get", "kept", "--source", "oms", code=None).returncode == 0, "the datagram is stored")
    cluster.stop()
