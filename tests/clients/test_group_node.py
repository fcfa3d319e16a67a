"""test_group_node.py - consumer groups at one node: stalls, the operator's commands, old data and bad input."""
import json
import shutil
import socket
from collections.abc import Iterator
from pathlib import Path

import pytest

import archive_rig
from adapters import ClientError
from example_rig import Example
from group_rig import SHARES, Feed, Fleet, Member, blocked
from programs_rig import Program, Programs, addresses, fails, ids, single_node
from sluice_node import Node, wait_until
from tcp_relay import Relay


@pytest.fixture(scope="module")
def node() -> Iterator[Node]:
    with single_node() as started:
        yield started


def expect_refusal(members: list[Member], cause: str) -> None:
    for member in members:
        error = member.next_error()
        assert error["error"] == "Request" and cause in error["message"], member.journal.name
        member.leave()
        assert not member.errors and not member.ids()


def wait_until_released(node: Node) -> None:
    wait_until(lambda: not any(s["held"] for s in node.json("subscription", "list")), "no share is held")


def test_a_blocked_member_gets_two_batches_and_loses_its_shares(programs: Programs, node: Node) -> None:
    feed = Feed([node])
    with Fleet(programs.pools, feed) as fleet:
        relays = [Relay(node).open() for _ in fleet.groups]
        slow = [group.join(addresses=addresses(relay), stall_s=2) for group, relay in zip(fleet.groups, relays)]
        fleet.balance()
        with blocked(slow):
            before = [relay.bytes_from_node for relay in relays]
            feed.store(1000)
            wait_until(lambda: all(member.ids() for member in slow), "the members are in their handlers")
            connections = [relay.connections for relay in relays]
            others = fleet.join()
            wait_until(lambda: all(len(member.ids()) == 1000 for member in others), "the other members take over")
            event_bytes = max(len(raw) for _, _, raw in node.tail(source=feed.source))
            assert all(r.bytes_from_node - n < 3 * 20 * event_bytes for r, n in zip(relays, before))
            assert [relay.connections for relay in relays] == connections, "a blocked member does not join again"
        with feed.flowing():
            fleet.balance()
        fleet.check(repeats_max=2 * 20)


def test_uncommitted_events_go_to_the_next_member(programs: Programs, node: Node) -> None:
    feed = Feed([node])
    with Fleet(programs.pools, feed) as fleet:
        fleet.join(commit="never")
        feed.store(50)
        Feed([node]).store(1)  # the position of a skipped event must not count as a commit
        fleet.check()
        fleet.leave()
        successors = fleet.join()
        wait_until(lambda: all(sorted(m.ids()) == sorted(feed.places) for m in successors), "all trades come again")


def test_list_release_and_seek(programs: Programs, node: Node) -> None:
    feed = Feed([node])
    with Fleet(programs.pools, feed) as fleet:
        members = fleet.join()
        feed.store(50)
        fleet.check()
        listed = node.json("subscription", "list")
        for group in fleet.groups:
            assert [s["held"] for s in listed if s["name"] == group.name] == SHARES * [True]
            node.cli("subscription", "release", group.name)
        wait_until(lambda: all(m.update().assignments[0].is_revoked for m in members), "the assignments end")
        fleet.balance()
        feed.store(50)
        fleet.check(repeats_max=50)

        fleet.leave()
        wait_until_released(node)
        for group in fleet.groups:
            node.cli("subscription", "seek", group.name, "--to", "first")
        members, log = fleet.join(), list(feed.log())
        wait_until(lambda: all(member.ids() == log for member in members), "all trades come again")


def test_a_member_has_a_name(programs: Programs, node: Node) -> None:
    def scenario(p: Program) -> None:
        adapter, longest = p.adapter(), "é" * 40
        options = {"addresses": addresses(node), "name": p.source, "shares": 2}
        with pytest.raises(ClientError, match=r"\b80\b"):  # libsluice refuses it before it has a journal
            raise ClientError(Member(adapter, **options, member_name=longest + "x").next_error())
        members = [Member(adapter, **options), Member(adapter, **options, member_name=longest)]
        names = {longest, "%s/%d" % (socket.gethostname(), adapter.process.pid)}
        wait_until(lambda: all(m.update().held() for m in members), "each member has a share")
        wait_until(lambda: {s.get("memberName") for s in node.json("subscription", "show", p.source)} == names,
                   "the shares show their members' names")
        for member in members:
            member.leave()
    programs.run(scenario)


def test_members_replace_fixed_consumers_one_by_one(programs: Programs, node: Node) -> None:
    def scenario(p: Program) -> None:
        options = {"addresses": addresses(node), "shares": 2, "name": p.source,
                   "pattern": json.dumps({"source": [p.source]})}
        sent, got, members = p.store(node, 40), [], []
        fixed = [p.open_consumer(**options, share=share) for share in range(2)]
        for consumer in fixed:
            got += ids(consumer.call("read")["events"])
            consumer.call("commit")
        for share, consumer in enumerate(fixed):
            sent += p.store(node, 40)
            p.close(consumer)
            members.append(Member(p.adapter(), **options))
            wait_until(lambda: [len(m.update().held()) for m in members] == [1] * len(members), "each has one share")
            assert set().union(*(m.held() for m in members)) == set(range(share + 1))
        wait_until(lambda: len(got) + sum(len(m.ids()) for m in members) >= len(sent), "all trades are read")
        for member in members:
            member.leave()
            got += member.ids()
        assert sorted(got) == sorted(ids(sent))
    programs.run(scenario)


def test_another_pattern_or_number_of_shares_is_refused(programs: Programs, node: Node) -> None:
    feed = Feed([node])
    with Fleet(programs.pools, feed) as fleet:
        fleet.join(pattern=json.dumps({"source": [feed.source], "type": ["trade"]}))
        fleet.balance()
        same = json.dumps({"type": ["trade"], "source": [feed.source]}, indent=1)
        expect_refusal(fleet.join(), "pattern")
        expect_refusal(fleet.join(pattern=same, shares=8), "shares")
        with feed.flowing():
            fleet.join(pattern=same, shares=SHARES)
            fleet.balance()
        fleet.check()


def test_a_stopped_group_refuses_a_pattern_that_would_skip_its_events(programs: Programs, node: Node) -> None:
    feed, other = Feed([node]), Feed([node])
    with Fleet(programs.pools, feed) as fleet:
        fleet.join()
        feed.store(50)
        fleet.check()
        fleet.leave()
        wait_until_released(node)
        feed.store(50)
        other.store(1)
        expect_refusal(fleet.join(pattern=json.dumps({"source": [other.source]})), "subscription seek NAME --to ")
        fleet.join()
        fleet.check()


def test_retention_names_the_shares_and_reading_continues(programs: Programs, node: Node) -> None:
    feed = Feed([node])
    with Fleet(programs.pools, feed) as fleet:
        fleet.join()
        feed.store(50)
        fleet.check()
        fleet.leave()
        wait_until_released(node)
        feed.store(50)
        feed.store(50)
        node.cli("log", "prune", "--before", str(feed.last_index), "--yes")
        for group, member in zip(fleet.groups, fleet.join()):
            error = member.next_error()
            assert error["error"] == "Retention" and set(error["shares"]) >= set(group.results()[0]), group.name
            wait_until(lambda: member.ids() == list(map(str, range(100, 150))), group.name + " reads the rest")


def test_a_restore_tells_running_members_what_to_undo(programs: Programs, tmp_path: Path) -> None:
    with single_node() as node, Fleet(programs.pools, feed := Feed([node])) as fleet:
        fleet.join()
        fleet.join()
        fleet.balance()
        feed.store(50)
        fleet.check()
        # Events whose commit the backup lacks would come again before the rollback.
        wait_until(lambda: all(s["ownLagEvents"] == 0 for s in node.json("subscription", "list")), "all is committed")
        node.cli("backup", str(tmp_path / "backup"), "--config", node.config)
        feed.store(50)
        fleet.check()
        node.stop()
        shutil.rmtree(node.data)
        node.cli("restore", "--from", str(tmp_path / "backup"), "--to", node.data)
        node.start()
        feed.store(50)
        assert len(feed.log()) == 100
        fleet.check()


def test_a_restarted_fixed_consumer_is_told_of_a_restore(programs: Programs, tmp_path: Path) -> None:
    def back_up(node: Node) -> None:
        wait_until_released(node)
        node.cli("backup", str(tmp_path / "backup"), "--config", node.config)

    def restore(node: Node) -> None:
        node.stop()
        shutil.rmtree(node.data)
        node.cli("restore", "--from", str(tmp_path / "backup"), "--to", node.data)
        node.start()

    def send(p: Program, node: Node) -> list[dict]:
        trades = p.trades(5)
        p.open_producer(addresses=addresses(node))
        assert p.producer.call("send", events=trades)["failed"] == []
        p.close(p.producer)
        return trades

    def consume(p: Program, node: Node, *sent: list[dict] | None) -> None:
        """Starts with only the name. None stands for a rollback."""
        consumer = p.open_consumer(addresses=addresses(node), wait=True)
        for trades in sent:
            if trades is None:
                with fails("Rollback"):
                    consumer.call("read")
                continue
            got: list[dict] = []
            while len(got) < len(trades):
                got += consumer.call("read")["events"]
            assert ids(got) == ids(trades)
            consumer.call("commit")
        p.close(consumer)

    with single_node() as started:
        def scenario(p: Program) -> None:
            consume(p, started, send(p, started))
            kept = send(p, started)
            p.together(lambda: back_up(started))
            consume(p, started, kept + send(p, started))
            p.together(lambda: restore(started))
            consume(p, started, kept, None, send(p, started))
            consume(p, started, send(p, started))
        programs.run(scenario)


def test_stopped_examples_follow_one_restore_but_refuse_its_replacement(programs: Programs, tmp_path: Path) -> None:
    def run_examples() -> None:
        feed.store(50)
        for e in examples:
            e.start()
        for e in examples:
            e.check(feed.log())
            e.stop()
        wait_until_released(node)

    def restore(backup: str) -> None:
        node.stop()
        shutil.rmtree(node.data)
        node.cli("restore", "--from", str(tmp_path / backup), "--to", node.data)
        node.start()

    with single_node() as node:
        feed, examples = Feed([node]), [Example(pool, [node]) for pool in programs.pools]
        for backup in "early", "late":
            run_examples()
            node.cli("backup", str(tmp_path / backup), "--config", node.config)
        restore("early")
        run_examples()
        restore("late")  # its positions are past trades that the examples have undone
        for e in examples:
            e.expect_refusal("another history")
            e.clear_generations()
        restore("early")
        run_examples()


def test_the_examples_refuse_the_results_of_another_cluster(programs: Programs) -> None:
    with single_node() as node:
        feed, examples = Feed([node]), [Example(pool, [node]) for pool in programs.pools]
        feed.store(50)
        for e in examples:
            e.start()
            e.check(feed.log())
            e.stop()
        node.stop()
        shutil.rmtree(node.data)
        node.start()
        Feed([node]).store(50)  # at the positions that the examples have already passed
        for e in examples:
            e.expect_refusal("another cluster")


def test_an_archived_backlog(programs: Programs, tmp_path: Path) -> None:
    with Node("archived", **archive_rig.EAGER, archive__url="file://%s" % tmp_path) as node:
        feed = Feed([node])
        feed.store(1000)
        archive_rig.archived(node, feed.last_index)
        archive_rig.freed(node, feed.last_index)
        with Fleet(programs.pools, feed) as fleet:
            with feed.flowing():
                fleet.join()
                fleet.join()
                fleet.balance()
            fleet.check()
