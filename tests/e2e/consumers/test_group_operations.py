"""test_group_operations.py - operators see a consumer group's members and unread shares, and can manage the group."""
import contextlib
import json
import re
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, Iterator

import pytest

import sluice
from sluice_cluster import Cluster
from sluice_node import WAIT_S, WORK, Node, free_port, stored, trade, wait_until
from test_hung_disk import get, metrics
from wrong_clock import wrong_clock

CODES = ("group_unread", "subscription_stalled")


@contextlib.contextmanager
def consumer(nodes: list[Node], name: str, group: bool = True, **options: Any) -> Iterator[list[sluice.Event]]:
    """Runs a consumer that commits everything, and yields the list of its events."""
    client = sluice.Client(["127.0.0.1:%d" % node.port for node in nodes])
    subscription = client.subscribe(name, group=group, start="first", **options)
    events: list[sluice.Event] = []

    def read() -> None:
        for batch in subscription.batches(wait=0.01):
            events.extend(batch)
            batch.commit()

    with ThreadPoolExecutor() as pool:
        reading = pool.submit(read)
        try:
            yield events
        finally:
            subscription.close()
            reading.result(WAIT_S)


def send(node: Node, numbers: range) -> None:
    stored(node.port, [trade("feed", b"%d" % n, n) for n in numbers])


def shares(node: Node, name: str) -> list[dict]:
    return [share for share in node.json("subscription", "list") if share["name"] == name]


def settled(node: Node, name: str, members: set[int | None]) -> list[dict]:
    """Waits until exactly these members hold the shares, without lag. None stands for no member."""
    def look() -> list[dict]:
        found = shares(node, name)
        return found if {(s.get("member"), s["lagEvents"]) for s in found} == {(m, 0) for m in members} else []
    return wait_until(look, "the shares of %s have the members %s" % (name, members))


def problems(node: Node) -> list[tuple[str, str]]:
    return [(p["code"], p["subject"]) for p in node.json("status", code=None)["problems"] if p["code"] in CODES]


def test_the_list_and_the_metrics_show_each_share_with_its_member() -> None:
    port = free_port()
    with Node("listed", http__listen="127.0.0.1:%d" % port) as node:
        send(node, range(50))
        with consumer([node], "alone", shares=64) as events, consumer([node], "pair", shares=64), \
                consumer([node], "pair", shares=64):
            settled(node, "alone", {1})
            members = [share["member"] for share in settled(node, "pair", {1, 2})]
            assert sorted(members) == [1] * 32 + [2] * 32

            rows = node.cli("subscription", "list").stdout.decode().splitlines()[1:]
            assert re.fullmatch(r"alone .* member 1 \(127.0.0.1:\d+\): shares 0-63.*", rows[0])
            cells = re.findall(r"member (\d) \S+ shares? (\S+)", " ".join(rows[1:]))
            listed = {share: int(member) for member, ranges in cells
                      for first, last in re.findall(r"(\d+)-?(\d*)", ranges)
                      for share in range(int(first), int(last or first) + 1)}
            assert listed == dict(enumerate(members))

            shown = metrics(port)  # 128 shares are more than one page of the list
            assert shown['group_members{subscription="pair"}'] == 2
            assert [shown['group_share_member{subscription="pair",share="%d"}' % k] for k in range(64)] == members
            assert shown['subscription_lag_entries{subscription="pair",share="63"}'] == 0
            assert [s["member"] for s in json.loads(get(port, "/subscriptions")[1])["subscriptions"][64:]] == members
            assert node.json("why", "feed", "7")["subscriptions"] == [
                {"name": name, "share": events[7].share, "passed": True} for name in ("alone", "pair")]


def test_release_seek_and_delete_apply_to_all_shares() -> None:
    name = "n" * 64  # with 64 shares, this makes the largest entry
    with Node("managed") as node:
        send(node, range(50))
        with consumer([node], name, shares=64) as events:
            before = settled(node, name, {1})
            for command in (("seek", name, "--to", "first"), ("delete", name)):
                assert b"stop all members of the group" in node.cli("subscription", *command, code=4).stderr
            released = node.json("subscription", "release", name)
            assert before[0]["generation"] not in {share.get("generation") for share in released}
            assert node.cli("log", "audit", node.data).stdout.count(b"subscription release") == 1
            send(node, range(50, 100))
            settled(node, name, {1})
            assert [int(str(e.id)) for e in events] == list(range(100))
        settled(node, name, {None})
        moved = node.cli("subscription", "seek", name, "--to", "first").stdout
        assert re.search(rb" first .* nobody: share", moved) and {s["lagEvents"] for s in shares(node, name)} == {100}
        with consumer([node], name, shares=64) as events:
            settled(node, name, {1})
            assert [int(str(e.id)) for e in events] == list(range(100))
        settled(node, name, {None})
        node.cli("subscription", "delete", name)
        assert node.json("subscription", "list") == []


def test_a_seek_is_refused_only_while_a_rollback_is_pending() -> None:
    def catch_up(node: Node, name: str) -> None:
        with consumer([node], name, group=name != "plain"):
            settled(node, name, {None if name == "plain" else 1})
        wait_until_free(node)

    def wait_until_free(node: Node) -> None:
        wait_until(lambda: not any(s["held"] for s in node.json("subscription", "list")), "no share is held")

    def expect_refusals() -> None:
        for to in "now", "first":
            assert b"failover or restore" in restored.cli("subscription", "seek", "risk", "--to", to, code=4).stderr
        assert {share["lagEvents"] for share in shares(restored, "risk")} == {5}

    backup, restored = str(Path(WORK, "backup")), Node("restored")
    with Node("original") as node:
        send(node, range(5))
        for name in "risk", "unwanted", "plain":
            catch_up(node, name)
    with node:  # a restart begins a term, but no epoch
        node.insist("subscription", "seek", "risk", "--to", "now")
        node.cli("backup", backup)
    node.cli("restore", "--from", backup, "--to", restored.data)
    with restored:
        send(restored, range(5, 10))
        expect_refusals()
        with pytest.raises(ZeroDivisionError):  # the member fails before it has undone anything
            list(sluice.Client("127.0.0.1:%d" % restored.port).subscribe(
                "risk", group=True, on_assign=lambda given: given.granted and 1 / 0))
        wait_until_free(restored)
        expect_refusals()
        restored.cli("subscription", "delete", "unwanted")
        for name in "risk", "new":
            catch_up(restored, name)
        for name in "risk", "new", "plain":
            assert restored.cli("subscription", "seek", name, "--to", "first").stderr == b""


def test_the_list_warns_of_a_pruned_backlog() -> None:
    def warned(*command: str) -> list[bytes]:
        return re.findall(rb"removed records that (.*) has not read", node.cli("subscription", *command).stderr)

    with Node("pruned") as node, consumer([node], "running"):
        send(node, range(5))
        with consumer([node], "stopped"):
            settled(node, "stopped", {1})
        settled(node, "stopped", {None})
        send(node, range(5, 10))
        settled(node, "running", {1})
        assert warned("list") == []
        for policy in "degrade", "wait":  # records without events, after the position of the running group
            node.cli("config", "set", "region.unreachable", policy)
        node.cli("log", "prune", "--before", str(node.status().applied_index), "--yes")
        assert warned("list") == warned("show", "stopped") == [b"stopped (shares 0-15)"]
        node.cli("subscription", "seek", "stopped", "--to", "first")
        assert warned("list") == []


def test_only_a_group_without_members_is_a_problem() -> None:
    cluster, later = Cluster("unread", tls=False), Path(WORK, "later")
    nodes, clock = list(cluster), wrong_clock(120, str(later))
    for node in nodes:
        node.start(clock)
    cluster.init()
    cluster.healthy()
    send(nodes[0], range(50))
    with contextlib.ExitStack() as fixed:
        fixed.enter_context(consumer(nodes, "risk", group=False, share=0, shares=16))
        wait_until(lambda: shares(nodes[0], "risk"), "the fixed consumer has its share")
        with consumer(nodes, "risk"):
            settled(nodes[0], "risk", {None, 1})
            assert re.search(rb"fixed consumer \S+ share 0\n", nodes[0].cli("subscription", "list").stdout)
            fixed.close()
            assert problems(nodes[0]) == []
            settled(nodes[0], "risk", {1})
    settled(nodes[0], "risk", {None})
    send(nodes[0], range(50, 60))

    later.touch()
    for node in nodes:
        assert wait_until(lambda: problems(node), "each node lists the problem") == [("group_unread", "risk")]
    cluster.healthy()
    wait_until(lambda: nodes[0].cli("cluster", "ok-to-stop", code=None).returncode == 0, "a node may be stopped")

    with consumer(nodes, "risk"):
        settled(nodes[0], "risk", {1})
        for node in nodes:
            node.stop()
            node.start(clock)
            assert [problems(each) for each in nodes] == [[]] * 3
            cluster.healthy()
    cluster.stop()
