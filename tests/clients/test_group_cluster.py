"""test_group_cluster.py - consumer groups and the exactly-once examples, at six nodes in two regions."""
import contextlib
import math
import signal
from collections.abc import Iterator

import pytest

from example_rig import Example
from group_rig import Feed, Fleet, blocked
from postgresql_rig import PostgresExample, start_server
from programs_rig import Programs, by_region
from sluice_cluster import Cluster
from sluice_node import wait_until


@pytest.fixture(scope="module")
def six() -> Cluster:
    cluster = Cluster("groups", 6, tls=False, second_region=4)
    cluster.start()
    cluster.init()
    cluster.healthy()
    return cluster


@pytest.fixture(scope="module")
def feed(six: Cluster) -> Feed:
    return Feed(six)


@contextlib.contextmanager
def four_members(programs: Programs, feed: Feed) -> Iterator[Fleet]:
    """Two members of each group commit only in on_revoke, so a lost last commit would repeat many events."""
    with Fleet(programs.pools, feed) as fleet:
        with feed.flowing():
            for commit in "batch", "revoke", "batch", "revoke":
                fleet.join(commit=commit)
            fleet.balance()
        fleet.check()
        yield fleet


def test_scaling_to_20_members_and_back_repeats_nothing(programs: Programs, feed: Feed) -> None:
    with Fleet(programs.pools, feed) as fleet:
        fleet.join()
        fleet.balance()
        with feed.flowing():
            with blocked(fleet.running()):
                feed.store(1000)
                for n in range(19):
                    fleet.join(commit="batch" if n % 3 else "revoke", batch_events=5)
            fleet.balance()
            with blocked(fleet.running()):
                feed.store(1000)
            fleet.leave(keep=1)
            fleet.balance()
        fleet.check()


def test_rolling_restarts_and_a_switchover_repeat_nothing(programs: Programs, six: Cluster, feed: Feed) -> None:
    active, standby, region = by_region(six)
    with four_members(programs, feed) as fleet:
        with feed.flowing():
            for commit in "revoke", "batch", "revoke", "batch":
                fleet.leave(keep=3)
                fleet.join(commit=commit)
                fleet.balance()
        fleet.check()
        with feed.flowing():
            for node in active:
                node.stop()
                node.start()
                fleet.balance()
            six.healthy()
        fleet.check()
        with feed.flowing():
            six.leader().insist("cluster", "switchover", "--to", region)
            six.leader(standby)
        fleet.check()
        assert not any(g["rollback"] for m in fleet.running() for a in m.assignments for g in a.granted.values())


def test_a_killed_leader(programs: Programs, six: Cluster, feed: Feed) -> None:
    leader = six.lead(by_region(six)[0][0])  # each group has a member there
    with four_members(programs, feed) as fleet:
        with feed.flowing():
            leader.kill()
            six.leader()
            fleet.balance()
        fleet.check(repeats_max=math.inf)
    leader.start()
    six.healthy()


def check_examples(examples: list[Example], feed: Feed) -> None:
    feed.store(50)
    log = feed.log()
    for e in examples:
        e.check(log)


def kill_and_freeze_replicas(examples: list[Example], feed: Feed) -> None:
    """Leaves one replica of each example."""
    for e in examples:
        e.start()
    check_examples(examples, feed)
    wait_until(lambda: all([e.supervise_second() for e in examples]), "two replicas of each example have shares")
    check_examples(examples, feed)
    with contextlib.ExitStack() as locks:
        for e in examples:
            locks.enter_context(e.locked())
        feed.store(100)
        feed.log()  # meanwhile, the replicas begin the batch that they will finish too late
        for e in examples:
            e.freeze()
    check_examples(examples, feed)
    for e in examples:
        e.replicas[-1].send_signal(signal.SIGCONT)
    for e in examples:
        wait_until(lambda: e.holders() == 2 or e.replicas[-1].poll() is not None, e.name + " joins again, or gives up")
    repeat_after = "%d-%d-0" % (feed.nodes[0].status().epoch, feed.last_index)
    check_examples(examples, feed)
    feed.store(500)
    for e in examples:
        while e.replicas:
            e.replicas.pop().kill()
    for e in examples:  # a kill rarely falls between a transaction and its commit, so a seek causes the repeats
        wait_until(lambda: e.holders() == 0, e.name + " has no members")
        e.node.insist("subscription", "seek", e.name, "--to", repeat_after)
        e.start()
    check_examples(examples, feed)


def test_results_are_exact_after_a_freeze_kills_and_a_failover(programs: Programs, six: Cluster, feed: Feed) -> None:
    active, standby, region = by_region(six)
    examples = [Example(pool, active + standby) for pool in programs.pools]
    examples += [PostgresExample(pool, active + standby, start_server())
                 for pool in programs.pools if pool.language == "python"]
    kill_and_freeze_replicas(examples, feed)
    with four_members(programs, feed) as fleet:
        for node in standby:
            node.kill()
        check_examples(examples, feed)
        fleet.check(repeats_max=math.inf)
        before = feed.log()

        for node in active:
            node.kill()
        for node in standby:
            node.launch()
        wait_until(lambda: all(node.answers() for node in standby), "the standby region responds")
        standby[0].insist("cluster", "failover", "--to", region, "--yes")
        six.leader().insist("config", "set", "region.unreachable", "degrade")
        check_examples(examples, feed)
        assert len(before.keys() - feed.log().keys()) >= 50, "the failover has lost trades that all groups had read"
        fleet.balance()
        fleet.check(repeats_max=math.inf)
    for e in examples:
        e.stop()
