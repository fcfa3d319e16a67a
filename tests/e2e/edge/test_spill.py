"""test_spill.py - datagrams wait on disk through an outage, and the operator sees what waits and what is lost."""
import os
import shutil
import socket
import tarfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from kept_node import gaps_of, restart_feed_in_outage
from sluice_cluster import Cluster
from sluice_node import ROOT, WORK, Node, batch_bytes, ev, free_port, mount_tmpfs, stored as receipt, trade, wait_until
from test_datagram_queue import delivered, lists, send, spilled, started, stored
from test_gaps import threads
from test_hung_disk import metrics

OUTCOMES = ("invalid", "refused", "duplicate", "conflict", "inFlight", "committed", "unaccounted")
CODES = {"datagrams_spilled", "datagrams_queued", "datagram_queue_full", "spill_full", "spill_failing", "spill_damaged"}
# The trades 0 to 299 of send(), in at least three records.
KEPT = Path(ROOT, "tests/released/format-spill/spill.tar.xz")
SLOW = {"ingest.udp.replay_events_per_s": "100"}
SMALL_RECORDS = {"pipeline.block_bytes_max": "16KiB", "ingest.tcp.frame_bytes_max": "8KiB",
                 "ingest.udp.datagram_bytes_max": "8KiB"}  # each has fewer than 100 events


def spill(node: Node) -> dict:
    return node.json("status", code=None)["spill"]


def problems(node: Node) -> set[str]:
    return {problem["code"] for problem in node.json("status", code=None)["problems"]}


def total(node: Node) -> dict:
    """The ledger's events, which must satisfy the released equation at any time."""
    events = node.json("ledger")["events"]["total"]
    assert events["decoded"] == sum(events[term] for term in OUTCOMES)
    return events


def confirmed(node: Node) -> int:
    """The events that the node knows to be stored. If the answer to an attempt is lost, as can happen during an
    election, the next attempt counts the events as duplicates."""
    events = total(node)
    return events["committed"] + events["duplicate"]


def drained(node: Node) -> None:
    node.ledger()
    wait_until(lambda: not Path(node.data, "spill").exists(), "the spill is removed")


def isolate(node: Node, others: list[Node]) -> None:
    for other in others:
        other.kill()
    wait_until(lambda: sum(peer.connected_ns == 0 for peer in node.status().peers) == len(others), "they are gone")


def outage(name: str, keys: dict) -> tuple[Cluster, Node]:
    """Node 2 has these keys, and is the only one of three that still runs."""
    cluster = Cluster(name, tls=False)
    node = cluster[2]
    node.configure({**node.keys, **keys})
    started(cluster)
    cluster.together()
    isolate(node, [cluster[1], cluster[3]])
    wait_until(lambda: node.status().role != "leader", "it appends no datagram to its log")
    return cluster, node


def recover(cluster: Cluster) -> list[int]:
    cluster[1].start()
    cluster[3].start()
    drained(cluster[2])
    cluster.together()
    wait_until(lambda: not CODES & problems(cluster[2]), "the problems clear")
    return stored(cluster[2], "udp")


def receivers(node: Node) -> set[int]:
    """The nodes that the stored events name."""
    return {ev.Event.FromString(raw).enrichment.node for _, _, raw in node.tail()}


def give_kept_spill(node: Node) -> None:
    with tarfile.open(KEPT) as tar:
        Path(node.data, "spill").mkdir()
        for member in tar:
            content = tar.extractfile(member)
            assert content
            Path(node.data, member.name).write_bytes(content.read())


def test_the_status_has_true_figures_during_an_outage_and_after_a_restart() -> None:
    _, node = outage("figures", {})
    send(node, range(1))
    wait_until(lambda: spilled(node) == 1, "the first record has one event, unlike the others")
    for first in range(1, 3001, 500):
        send(node, range(first, first + 500))
        text = node.cli("status", code=None).stdout + node.cli("cluster", "status", code=None).stdout
        assert b"node 0" not in text and b"4294967295" not in text
    node.stop()
    node.start()
    assert wait_until(lambda: spill(node)["events"], "the node has read its spill") == 3001
    node.stop()


def test_a_spilled_event_names_its_node_and_counts_as_its_own_only_in_that_run() -> None:
    cluster, node = outage("named", {})
    send(node, range(100))
    node.stop()
    node.start()
    wait_until(lambda: spill(node)["ageS"] >= 5, "a replayed block cannot join the events of both runs")
    send(node, range(100, 130))
    wait_until(lambda: spilled(node) == 130, "the events are spilled")
    assert recover(cluster) == list(range(130)) and receivers(node) == {2}
    log = node.json("ledger")["log"]
    assert (log["own"], log["agrees"]) == (30, True)
    cluster.stop()


def test_heartbeats_of_an_outage_leave_no_gap_after_restarts_and_a_kill() -> None:
    started(cluster := Cluster("idle", tls=False))
    node = cluster[2]
    node.insist("config", "set", "gaps.wait_ms", "10")
    node.insist("config", "set", "gaps.producers", "feed")
    cluster.together()

    def send_batches(numbers: list[int], events: int) -> None:
        with socket.socket(type=socket.SOCK_DGRAM) as s:
            for n in numbers:
                before = delivered(node)
                batch = batch_bytes([trade("udp", b"", n)] * events, seq=n, producer="feed")
                s.sendto(batch, (node.host, node.port))
                wait_until(lambda: delivered(node) > before, "the node reads the batch")

    send_batches([1], 1)
    wait_until(lambda: confirmed(node) == 1, "the run begins")
    isolate(node, [cluster[1], cluster[3]])
    send_batches([2, 3, 4, 6, 7], 0)
    node.stop()
    keys = node.keys
    node.configure({**keys, "admin.socket": WORK + "/none/admin.sock"})
    node.launch()  # reads the spill, and fails before the job `gaps` has started
    assert node.ended() == 1 and "admin.sock" in node.stderr()
    node.configure(keys)
    node.start()
    node.stop()
    node.start()
    wait_until(lambda: "sluice-gaps" in threads(node), "the job `gaps` has the saved numbers")
    node.kill()
    node.start()
    send_batches([8], 1)
    send_batches([9, 10], 0)
    node.stop()
    node.start()
    assert recover(cluster) == [1, 8]
    send_batches([11], 1)
    wait_until(lambda: confirmed(node) == 3, "the last batch is stored")
    send_batches([13], 1)
    wait_until(lambda: gaps_of(node)["open"] == [[5, 5], [12, 12]], "only the lost batches are missing")
    assert spill(node)["damagedBytes"] == 0
    cluster.stop()


def test_a_stop_and_kills_while_writing_and_replaying_lose_no_spilled_event() -> None:
    cluster, port = Cluster("kills", 6, tls=False, second_region=4), free_port()
    node = cluster[4]
    keys = {**node.keys, "http.listen": "127.0.0.1:%d" % port}
    node.configure({**keys, **SLOW})
    started(cluster)
    cluster.together()
    isolate(node, [cluster[1], cluster[2], cluster[3]])
    for first in range(0, 20_000, 200):
        send(node, range(first, first + 200))
    node.stop()
    node.start()
    assert (total(node)["spilled"], total(node)["inFlight"]) == (20_000, 20_000)
    wait_until(lambda: "the spill is full in" in str(cluster[5].cluster_status()["problems"]), "other nodes list it")
    shown = metrics(port)
    assert shown["spill_bytes"] == spill(node)["bytes"] > 20_000 * 128
    assert shown["spill_age_seconds"] > 0 and 0 < shown["spill_time_to_full_seconds"] < float("inf")
    assert shown["spill_events"] == 20_000 and shown["spill_replay_seconds"] > 100
    send(node, range(20_000, 21_000))
    wait_until(lambda: spilled(node) == 21_000, "the new process spills, too")
    send(node, range(21_000, 22_000))  # the kill may lose these
    node.kill()
    node.start()
    last_ns = time.time_ns()
    node.insist("cluster", "failover", "--to", "2", "--yes")
    wait_until(lambda: spill(node)["accepted"], "the replay begins")
    receipt(node.port, [trade("live", b"1")])
    assert spill(node)["bytes"] > 0, "a live event has waited for the replay"
    node.kill()
    node.configure(keys)
    node.start()
    drained(node)
    cluster.together()
    numbers = stored(node, "udp")
    assert numbers[:21_000] == list(range(21_000)) and len(set(numbers)) == len(numbers)
    events = (ev.Event.FromString(raw) for _, _, raw in node.tail())
    assert all(0 < e.enrichment.receive_time_ns < last_ns for e in events if e.source == "udp")
    assert total(node)["refused"] == 0
    cluster.stop()


def test_a_full_spill_leaves_the_queue_which_then_drops_and_counts() -> None:
    cluster, node = outage("limit", {"ingest.udp.spill_bytes_max": "1MiB", "ingest.udp.queue_bytes_max": "1MiB"})
    send(node, range(1000))
    wait_until(lambda: spilled(node) == 1000, "the first events are spilled")
    send(node, range(1000, 20_000))
    wait_until(lambda: CODES - {"spill_failing", "spill_damaged"} <= problems(node), "all is full")
    assert spill(node)["bytes"] <= 1 << 20
    numbers = recover(cluster)
    assert confirmed(node) + total(node)["refused"] == 20_000
    # An event whose answer is lost while the queue is full counts as refused, but may be stored.
    assert confirmed(node) <= len(set(numbers)) == len(numbers) < 20_000
    cluster.stop()


def test_the_spill_leaves_the_disk_space_that_the_log_needs() -> None:
    disk = os.path.join(WORK, "small-2", "data")
    os.makedirs(disk)
    mount_tmpfs(disk, "64m")
    cluster, node = outage("small", {"log.disk_free_bytes_min": "8MiB"})
    filler = Path(disk, "filler")
    filler.write_bytes(bytes(shutil.disk_usage(disk).free - (12 << 20)))
    send(node, range(25_000))
    wait_until(lambda: lists(node, "spill_full"), "the spill is full")
    assert spill(node)["bytes"] <= 1 << 20, "half of the space above the reserve and two segments"
    assert not node.status().disk_full
    filler.unlink()
    assert recover(cluster) == list(range(25_000))
    cluster.stop()


def test_a_spill_that_cannot_be_written_is_listed_until_it_is_repaired() -> None:
    cluster, node = outage("failing", {})
    obstacle = Path(node.data, "spill")
    obstacle.touch()
    send(node, range(500))
    wait_until(lambda: lists(node, "spill_failing") and lists(node, "datagrams_queued"), "the failure is listed")
    assert b"only in its memory" in node.cli("cluster", "ok-to-stop", "2", code=1).stdout
    obstacle.unlink()
    wait_until(lambda: spilled(node) == 500 and not lists(node, "spill_failing"), "the events are spilled")
    assert recover(cluster) == list(range(500))
    cluster.stop()


def test_damage_costs_only_its_record_and_is_counted() -> None:
    cluster, node = outage("damage", {})
    for end in 100, 200, 300:
        send(node, range(end - 100, end))
        wait_until(lambda: spilled(node) == end, "the events are spilled")
    node.stop()
    segment, = Path(node.data, "spill").glob("*.v1")
    data = bytearray(segment.read_bytes())
    data[len(data) // 2] ^= 1
    segment.write_bytes(data)
    cluster.start()
    drained(node)
    cluster.together()
    lost = set(range(300)) - set(stored(node, "udp"))
    assert lost and lost <= set(range(100, 200))
    assert (total(node)["unaccounted"], confirmed(node)) == (len(lost), 300 - len(lost))
    assert spill(node)["damagedBytes"] > 128 * len(lost)
    wait_until(lambda: "spill_damaged" in problems(cluster[1]), "another node lists the damage")
    cluster.stop()


def test_the_ledger_is_true_during_a_replay_and_across_a_stop_and_a_kill() -> None:
    cluster, node = outage("truth", {"ingest.udp.replay_events_per_s": "400", **SMALL_RECORDS})
    send(node, range(1200))
    wait_until(lambda: spilled(node) == 1200, "the events are spilled")
    cluster[1].start()

    def has_replayed(events: int) -> bool:
        before, ledger, after = spill(node)["events"], total(node), spill(node)["events"]
        assert after - 300 <= ledger["inFlight"] <= before and ledger["unaccounted"] == 0
        return ledger["inFlight"] <= 1200 - events

    wait_until(lambda: has_replayed(200), "the replay runs")
    node.stop()
    node.start()
    wait_until(lambda: spill(node)["events"] or total(node)["inFlight"] == 0, "the node has read its spill")
    wait_until(lambda: has_replayed(700), "the replay goes on")
    node.kill()
    node.start()
    drained(node)
    assert confirmed(node) == 1200 and total(node)["committed"] >= 200 and not CODES & problems(node)
    cluster.stop()


@pytest.mark.parametrize("missing", [slice(-1, None), slice(1, 2), None], ids=["newest", "middle", "all"])
def test_a_missing_file_is_reported_and_a_backup_names_the_spill(missing: slice | None) -> None:
    name = "missing%s" % (missing and missing.start)
    cluster, node = outage(name, {"ingest.udp.spill_bytes_max": "1MiB", **SMALL_RECORDS})
    send(node, range(1200))  # which take three files of 64 KiB, or more
    wait_until(lambda: spilled(node) == 1200, "the events are spilled")
    assert b"backup lacks the datagrams" in node.cli("backup", os.path.join(WORK, name + ".backup"), code=None).stderr
    node.stop()
    if missing:
        sorted(Path(node.data, "spill").glob("*.v1"))[missing][0].unlink()
    else:
        shutil.rmtree(Path(node.data, "spill"))
    cluster.start()
    drained(node)
    cluster.together()
    lost = 1200 - len(stored(node, "udp"))
    assert lost > 0 and total(node)["unaccounted"] == lost and "spill_damaged" in problems(node)
    node.heard("%d spilled events are lost" % lost)
    cluster.stop()


def test_a_restored_node_replays_the_kept_spill_and_a_second_copy_doubles_nothing() -> None:
    backup, node = os.path.join(WORK, "backup"), Node("restored")
    with Node("original") as original:
        receipt(original.port, [trade("live", b"1")])
        original.cli("backup", backup)
        assert b"spill" not in original.cli("restore", "--from", backup, "--to", node.data).stderr
    give_kept_spill(original)
    assert b"#move-a-spill" in original.cli("restore", "--from", original.data, "--to", node.data + "-2").stderr
    for result in "accepted", "duplicates":
        give_kept_spill(node)
        node.start()
        drained(node)
        assert spill(node)[result] == 300 and stored(node, "udp") == list(range(300))
        assert total(node)["decoded"] == 0 and receivers(node) == {1}
        assert node.json("ledger")["log"]["own"] == 0
        node.stop()


def test_no_node_with_a_spill_is_removed_without_a_warning() -> None:
    cluster = Cluster("remove", 5, tls=False)
    started(cluster)
    asked = cluster.lead(cluster[1])
    asked.insist("cluster", "pause")
    cluster.together()
    for node in cluster[4], cluster[5]:
        node.stop()
        give_kept_spill(node)
        node.start()
        wait_until(lambda: spill(node)["waitsFor"] == "resume", "the replay obeys the pause")
    wait_until(lambda: asked.cli("cluster", "ok-to-stop", "4", code=None).returncode == 0, "a spill allows a stop")
    for change in ("remove", "4"), ("replace", "4", cluster.member(7).place):
        assert b"node 4 has about" in asked.cli("cluster", *change, "--dry-run").stdout
        assert b"wait for the replay, or add --force" in asked.cli("cluster", *change, "--yes", code=4).stderr
    assert b"spill" not in asked.cli("cluster", "remove", "3", "--dry-run").stdout
    assert b"spilled events of node 4" in asked.cli("backup", os.path.join(WORK, "remove.backup")).stderr
    cluster[5].kill()
    assert b"look for spill/" in asked.cli("cluster", "remove", "5", "--dry-run").stdout
    assert b"look for spill/" in asked.insist("cluster", "remove", "5", "--dead", "--yes").stdout
    assert b"node 4 has about" in asked.insist("cluster", "remove", "4", "--force", "--yes").stdout
    wait_until(lambda: "can never replay its spill" in str(cluster[4].json("status", code=None)), "node 4 says so")
    assert stored(asked, "udp") == []
    cluster.stop()


def test_an_election_a_switchover_and_a_rolling_restart_leave_no_file_and_no_problem() -> None:
    cluster, sent = Cluster("ordinary", 6, tls=False, second_region=4), 0

    def feed() -> None:
        nonlocal sent
        for node in cluster.running():
            send(node, range(sent, sent + 20))
            sent += 20

    started(cluster)
    leader = cluster.leader()
    leader.kill()
    feed()
    leader.start()
    cluster.healthy()
    with ThreadPoolExecutor() as operator:
        switchover = operator.submit(cluster[4].insist, "cluster", "switchover", "--to", "2")

        def feed_until_done() -> bool:
            feed()
            return switchover.done()

        wait_until(feed_until_done, "the switchover ends")
        switchover.result()
    for node in cluster:
        feed()
        node.stop()
        feed()
        node.start()
    for node in cluster:
        drained(node)
    cluster.healthy()
    assert not CODES & problems(leader)
    cluster.together()
    assert stored(leader, "udp") == list(range(sent))
    cluster.stop()


def test_a_producer_that_restarts_during_an_outage_hides_no_gap() -> None:
    started(cluster := Cluster("reopened", tls=False))
    restart_feed_in_outage(cluster)
    for node in cluster:
        wait_until(lambda node=node: gaps_of(node)["open"] == [[6, 6]], "every node lists the gap")
    cluster.stop()
