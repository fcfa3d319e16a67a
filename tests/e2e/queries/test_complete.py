"""test_complete.py - a result that may lack events never looks complete: at a stale node, over a gap, or by a limit."""
import csv
import io
import json
import os
import time
from typing import Any

import requests

import arrow_reader
import parquet_reader
from archive_rig import EAGER, freed, send
from kept_node import send_numbered
from sluice_cluster import Cluster
from sluice_node import WAIT_S, WORK, Node, free_port, stored, trade, wait_until

LEADER_WAIT_S = 5  # a restarted node may refuse only after it has waited so long for a leader
FORMATS = "csv", "parquet", "arrow"
NOTES = {"parquet": parquet_reader.notes, "arrow": arrow_reader.notes}


def get(node: Node, target: str) -> requests.Response:
    return requests.get(f"http://{node.keys['http.listen']}{target}", timeout=WAIT_S)


def count(node: Node, *options: str) -> int:
    return int(node.cli("query", "--count", *options).stdout)


def started(name: str) -> Cluster:
    """Three nodes with ten events."""
    cluster = Cluster(name, tls=False)
    for m in cluster:
        m.configure({**m.keys, "http.listen": f"127.0.0.1:{free_port()}"})
    cluster.start()
    cluster.init()
    send(cluster.leader(), "old", 10)
    cluster.together()
    return cluster


def check_stale(node: Node, history_ms: int, last_index: int) -> None:
    for command in ("query",), ("query", "--latest"), ("query", "--order", "log"), ("book", "SYM1"), (
            "query", "--bars", "1m"), ("replay", "--target", "stdout"):
        done = node.cli(*command, code=4)
        assert b"allow-stale" in done.stderr and not done.stdout, done
    for target in "/events", "/latest", "/events?format=parquet", "/bars?to=2099-01-01T00:00Z":
        answer = get(node, target)
        assert (answer.status_code, answer.headers["Sluice-Fault"]) == (503, "behind"), target
    node.cli("get", "x", "--source", "old", code=4)
    assert [get(node, "/events/old/" + name).status_code for name in ("3", "x")] == [200, 503]
    node.cli("gaps", code=4)
    node.cli("status", code=1)

    for history in ("--to", str(history_ms)), ("--as-of", str(history_ms)), ("--as-of", str(last_index)):
        assert count(node, *history) == 10
    assert get(node, f"/events?to={history_ms}").json()["complete"]

    for accepted in ("--allow-stale",), ("--max-lag-s", "3600"):
        done = node.cli("query", "--count", *accepted)
        assert done.stdout == b"10\n" and b"events may be missing" in done.stderr
    assert not node.cli("tail", "--no-follow", code=4).stdout
    for accepted in ("--to", str(history_ms)), ("--max-lag-s", "3600"):
        assert len(node.cli("tail", "--no-follow", *accepted).stdout.splitlines()) == 10
    page = get(node, "/events?allow-stale").json()
    assert (len(page["events"]), page["complete"], page["warnings"]) == (10, False, ["stale"])
    answer = get(node, "/events?allow-stale&format=parquet")
    assert answer.headers["Sluice-Warnings"] == "stale"
    assert parquet_reader.notes(answer.content) == {"sluice.stale": "1"}


def test_only_a_stale_node_refuses() -> None:
    """A second cluster is idle for as long as the first needs to become stale, and then elects and restarts."""
    idle, cut = started("idle"), started("cut")
    history_ms, last_index = time.time_ns() // 10**6 + 1, cut[1].status().applied_index

    def is_known(at: Node) -> bool:
        lag_ms = get(at, "/events?count").headers["Sluice-Lag-Ms"]
        return lag_ms.isdigit() and time.time_ns() // 10**6 - int(lag_ms) > history_ms + 1000
    wait_until(lambda: all(map(is_known, cut)), "the nodes have heard a leader well after the events")
    leader = cut.leader()
    node, other = (m for m in cut if m is not leader)
    other.kill()
    leader.kill()
    wait_until(lambda: get(node, "/events?count").status_code == 503, "the node is stale", 15 + WAIT_S)
    check_stale(node, history_ms, last_index)

    node.stop()
    node.launch()
    wait_until(node.serves, "the node is back")
    node.cli("query", "--count", code=4)
    assert b"events may be missing" in node.cli("query", "--count", "--allow-stale").stderr
    leader.launch()
    wait_until(lambda: node.cli("query", "--count", code=None).returncode == 0, "the node has a leader again")
    cut.stop()

    assert [count(m) for m in idle] == [10] * 3
    leader = idle.leader()
    leader.kill()
    assert [count(m) for m in idle.running()] == [10] * 2
    idle.leader()
    launched_s = time.monotonic()
    leader.start()
    done = leader.cli("query", "--count", code=None)
    assert done.stdout == b"10\n" or time.monotonic() - launched_s >= LEADER_WAIT_S, done
    idle.stop()


def test_a_paused_node_trusts_no_old_message() -> None:
    """A follower and a leader wake up when the others are gone, and so find only what has waited in their sockets.

    A third cluster is paused as a whole, and recovers."""
    clusters = behind, deposed, whole = started("behind"), started("deposed"), started("whole")
    sleepers = [next(m for m in behind if m is not behind.leader()), deposed.leader()]
    for m in *sleepers, *whole:
        m.pause()
    paused_s = time.monotonic()
    for cluster in behind, deposed:
        send(cluster.leader(), "new", 10)
        for m in cluster.running():
            m.kill()
    wait_until(lambda: time.monotonic() > paused_s + 16, "the pause makes a node stale", 16 + WAIT_S)
    for m in sleepers:
        m.resume()
        answer = get(m, "/events?count")
        assert (answer.status_code, answer.headers.get("Sluice-Fault")) == (503, "behind"), answer.text
        m.cli("query", "--count", code=4)
    for m in whole:
        m.resume()
    wait_until(lambda: all(get(m, "/events?count&max-lag-s=2").ok for m in whole), "all nodes are current again")
    for cluster in clusters:
        cluster.stop()


def reported(node: Node, *options: str) -> set[int]:
    """The numbers of gaps that the formats of the command report, each with a whole result."""
    found = set()
    for form in FORMATS:
        done = node.cli("query", "--source", "feed", "--format", form, *options)
        found.add(int(done.stderr.split(b"this time has ")[1].split()[0]) if b"gap" in done.stderr else 0)
        if form == "csv":
            assert len(done.stdout.splitlines()) == 1 + 3
        else:
            reader: Any = parquet_reader if form == "parquet" else arrow_reader
            assert len(reader.read(done.stdout).columns["id"]) == 3
            found.add(int(NOTES[form](done.stdout).get("sluice.gaps", 0)))
    return found


def reported_everywhere(node: Node, name: str) -> set[int]:
    backup = os.path.join(WORK, name)
    node.cli("backup", backup)
    found = reported(node) | reported(node, "--dir", node.data) | reported(node, "--dir", backup)
    for form in "ndjson", *FORMATS:
        answer = get(node, "/events?format=" + form)
        found.add(int(answer.headers.get("Sluice-Gaps", 0)))
        if form in NOTES:
            found.add(int(NOTES[form](answer.content).get("sluice.gaps", 0)))
    return found | {get(node, "/events").json().get("gaps", 0)}


def states(node: Node, *options: str) -> list[str]:
    return [gap["state"] for gap in node.json("gaps", *options, code=None)["gaps"]]


def open_two_gaps(node: Node) -> None:
    node.set("gaps.wait_ms", "10")
    node.set("gaps.producers", "feed")
    send_numbered(node, 1, 3, 5)
    wait_until(lambda: states(node) == ["open"] * 2, "the gaps open")


def test_a_gap_is_reported_until_it_is_dismissed() -> None:
    with Node("gaps", http__listen=f"127.0.0.1:{free_port()}") as node:
        open_two_gaps(node)
        assert reported_everywhere(node, "open") == {2}
        empty = node.cli("query", "--symbol", "NONE", "--format", "arrow").stdout
        assert arrow_reader.notes(empty) == {"sluice.gaps": "2"} and not arrow_reader.read(empty).columns["id"]

        node.cli("gaps", "accept", "feed", "2")
        assert states(node) == ["open", "accepted"]
        assert [len(get(node, target).json()["gaps"]) for target in ("/gaps", "/gaps?show=open")] == [2, 1]
        assert node.json("gaps", "dismiss", "feed", "4") == {"dismissed": 1}
        assert "gaps_open" not in str(node.json("status")["problems"])
        assert b"accepted as lost" in node.cli("gaps").stdout
        node.cli("gaps", "--from", "1h ago", code=1)
        assert reported_everywhere(node, "accepted") == {1}

        node.cli("gaps", "dismiss", "feed", "3", code=1)
        node.cli("gaps", "dismiss", "other", code=1)
        node.cli("gaps", "dismiss", "feed")
        node.cli("gaps", "--from", "1h ago")
        assert reported_everywhere(node, "dismissed") == {0}
        assert b'gaps dismiss "feed" 4' in node.cli("log", "audit", node.data).stdout
    with node:
        assert states(node, "--closed") == ["dismissed"] * 2 and reported(node) == {0}


def test_a_bucket_and_a_long_backup_report_an_old_gap() -> None:
    bucket, backup = os.path.join(WORK, "bucket"), os.path.join(WORK, "long")
    with Node("archived", **EAGER, archive__url=bucket, archive__pack_bytes="64KiB") as node:
        open_two_gaps(node)
        node.cli("gaps", "accept", "feed", "2")
        for _ in range(2):
            freed(node, max(stored(node.port, [trade("noise", os.urandom(60))]).index for _ in range(70)))
        node.cli("backup", backup)
        assert reported(node, "--dir", bucket) == reported(node, "--dir", backup) == {2}


def test_a_directory_leaves_out_pruned_events() -> None:
    backup, restored = os.path.join(WORK, "of-pruned"), os.path.join(WORK, "restored")
    with Node("pruned") as node:
        send(node, "old", 7)
        node.cli("log", "prune", "--before", str(send(node, "new", 5)), "--yes")
        node.cli("backup", backup)
        node.cli("restore", "--from", backup, "--to", restored)
        for where in (), ("--dir", node.data), ("--dir", backup), ("--dir", restored):
            assert count(node, *where) == len(node.cli("query", "--json", *where).stdout.splitlines()) == 5, where
    assert count(node, "--dir", node.data) == 5


def test_the_audit_trail_is_exported_whole() -> None:
    """It has more entries than one page of the node."""
    tokens, token = os.path.join(WORK, "identities"), "the-token-of-the-admin"
    with open(os.open(tokens, os.O_WRONLY | os.O_CREAT, 0o600), "w", encoding="ascii") as f:
        f.write(f"admin: {{ token: {token}, role: admin }}\n")
    with Node("audit", http__listen=f"127.0.0.1:{free_port()}", auth__identities_file=tokens) as node:
        for n in range(1100):
            node.set("gaps.wait_ms", str(100 + n))

        def changes(text: str) -> int:
            return len({row["detail"] for row in csv.DictReader(io.StringIO(text)) if "gaps.wait_ms" in row["detail"]})

        def ask(**query: str) -> requests.Response:
            return requests.get(f"http://{node.keys['http.listen']}/audit", params={"format": "csv", **query},
                                headers={"Authorization": "Bearer " + token}, timeout=WAIT_S)
        wait_until(lambda: changes(node.cli("audit", "list", "--csv").stdout.decode()) == 1100, "all are listed")
        whole = json.loads(node.cli("audit", "list", "--json").stdout)
        assert len(whole["entries"]) >= 1100 and whole["next"] is None
        assert changes(ask().text) == 1100 and ask().text.count("time,") == 1 and "Sluice-Next" not in ask().headers
        assert len(ask(limit="5").text.splitlines()) == 6 and ask(limit="5").headers["Sluice-Next"]
