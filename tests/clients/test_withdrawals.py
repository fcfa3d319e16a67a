"""test_withdrawals.py - consumers learn when events that they have read are withdrawn, and the examples undo them."""
import json
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest

from adapters import serialize
from example_rig import Example
from group_rig import Feed, Fleet
from programs_rig import Program, Programs, addresses, expect_next, fails, ids, place_of, single_node
from sluice_cluster import Cluster
from sluice_node import WORK, Node, stored, trade, wait_until

Place = tuple[int, ...]


@pytest.fixture(scope="module")
def node() -> Iterator[Node]:
    with single_node() as started:
        yield started


def withdraw(node: Node, source: str, first: int, last: int, *scope: str) -> None:
    node.insist("withdraw", "add", source, f"1-{first}", f"1-{last}", "--yes", "--while-running", *scope)


def undone(journal: Path, places: Sequence[Place]) -> list[Place]:
    """Those of these indexes and slots that the journal's spans contain."""
    lines = [json.loads(line) for line in journal.read_text().split("\n")[:-1]] if journal.exists() else []
    spans = [(tuple(span[:2]), tuple(span[2:])) for line in lines for span in line.get("spans", [])]
    return [at for at in places if any(first <= at <= last for first, last in spans)]


def is_released(node: Node, name: str) -> bool:
    return not any(s["held"] for s in node.json("subscription", "list") if s["name"] == name)


@pytest.mark.parametrize("kind", ["plain", "named", "stopped plain", "stopped named"])
def test_a_consumer_without_a_handler_gets_one_error(programs: Programs, node: Node, kind: str) -> None:
    def scenario(p: Program) -> None:
        options = {"addresses": addresses(node), "name": p.source if "named" in kind else None}
        p.open_consumer(**options)
        foreign = stored(node.port, [trade(p.source + "-other", b"1", 1)]).index
        bad = p.store(node, 3)
        batch = p.consumer.call("read")
        assert ids(batch["events"]) == ids(bad)
        if options["name"]:
            p.consumer.call("commit")
        index = place_of(batch["events"][0])[1]
        if "stopped" in kind:
            p.close(p.consumer)
            wait_until(lambda: is_released(node, p.source), "the name is free")
        withdraw(node, p.source + "-other", foreign, foreign)  # outside the pattern
        before = p.store(node, 2)
        withdraw(node, p.source, index, index)
        withdraw(node, p.source, foreign, index)  # hides nothing new
        after = p.store(node, 2)
        if "stopped" in kind:
            p.open_consumer(**options, **({} if options["name"] else {"after": batch["position"]}))
        expect_next(p.consumer, before)
        with fails("Withdrawal"):
            p.consumer.call("read")
        expect_next(p.consumer, after)
    programs.run(scenario)


def test_events_that_were_never_read_cause_no_error(programs: Programs, node: Node) -> None:
    """for a new consumer, one that was stopped before the events, and one that ignores withdrawals"""
    def scenario(p: Program) -> None:
        stopped = p.open_consumer(addresses=addresses(node))
        ignoring = p.open_consumer(addresses=addresses(node), name=None, withdrawals="ignore")
        first = p.store(node, 2)
        expect_next(stopped, first)
        stopped.call("commit")
        p.close(stopped)
        expect_next(ignoring, first)
        index = place_of(expect_next(ignoring, p.store(node, 3))[0])[1]
        withdraw(node, p.source, index, index)
        last = p.store(node, 2)
        expect_next(ignoring, last)
        expect_next(p.open_consumer(addresses=addresses(node), wait=True), last)
        expect_next(p.open_consumer(addresses=addresses(node), name=None), first + last)
    programs.run(scenario)


def test_a_handler_gets_exactly_the_withdrawn_events(programs: Programs, node: Node) -> None:
    """Every other event is withdrawn, so the spans need several frames."""
    def scenario(p: Program) -> None:
        journal = Path(WORK, p.source + ".journal")
        p.open_consumer(addresses=addresses(node), withdrawals="undo", journal=journal)
        events = [{**event, "symbol": "AB"[n % 2]} for n, event in enumerate(p.trades(1200))]
        for begin in 0, 600:
            stored(node.port, list(map(serialize, events[begin:begin + 600])))
        places = [place_of(event)[1:] for event in expect_next(p.consumer, events)]
        withdraw(node, p.source, places[0][0], places[-1][0], "--symbol", "A")
        expect_next(p.consumer, p.store(node, 1))
        assert undone(journal, places) == places[::2]
    programs.run(scenario)


def test_members(programs: Programs, node: Node) -> None:
    """a stopped group gets one error; a handler is also told of events that an earlier member has not committed"""
    feed = Feed([node])
    with Fleet(programs.pools, feed) as fleet:
        feed.store(50)
        fleet.join()
        fleet.check()
        fleet.leave()
        withdraw(node, feed.source, feed.last_index, feed.last_index)
        for member in fleet.join():
            assert member.next_error()["error"] == "Withdrawal", member.journal.name
            member.leave()

        members = fleet.join(commit="never")
        for _ in range(2):
            feed.store(600)
        wait_until(lambda: all(len(m.ids()) == 1200 for m in members), "the members have read on")
        assert not [error for m in members for error in m.errors]
        fleet.leave()
        places = [feed.places[str(n)] for n in range(50, 1250)]
        symbols = feed.log()
        for symbol in sorted(set(symbols.values()))[:3]:
            withdraw(node, feed.source, places[0][0], places[-1][0], "--symbol", symbol)
        kept = feed.log()
        hidden = [feed.places[i] for i in symbols if i not in kept]
        members = fleet.join(withdrawals="undo", batch_events=1000)
        feed.store(1)
        wait_until(lambda: all("1250" in m.ids() for m in members), "the members have passed the withdrawals")
        for member in members:
            assert hidden and undone(member.journal, places) == hidden and not member.errors, member.journal.name


def test_a_new_group_is_not_told_of_earlier_withdrawals(programs: Programs, node: Node) -> None:
    """also if its shares change hands between the withdrawn events and the withdrawal"""
    feed = Feed([node])
    feed.store(50)
    bad = feed.last_index
    feed.store(200)
    withdraw(node, feed.source, bad, bad)
    feed.store(1)
    with Fleet(programs.pools, feed) as fleet:
        for group in fleet.groups:
            node.cli("tail", "--group", group.name, "--from", "first", "--count", "60", "--where",
                     json.dumps({"source": [feed.source]}))
        members = fleet.join()
        wait_until(lambda: all("250" in m.ids() or m.errors for m in members), "the members reach the end")
        assert not [error for m in members for error in m.errors]


def test_the_examples_undo_withdrawn_trades(programs: Programs) -> None:
    """while they run, and after a stop; the corrected trades count once"""
    def check() -> None:
        for e in examples:
            e.check(feed.log())

    with single_node() as node:
        feed, examples = Feed([node]), [Example(pool, [node]) for pool in programs.pools]
        for e in examples:
            e.start()
        feed.store(50)
        first = feed.last_index
        for _ in range(2):
            feed.store(50)
        last = feed.last_index
        check()
        withdraw(node, feed.source, first, last, "--symbol", feed.log()["7"])
        check()
        for e in examples:
            e.stop()
        withdraw(node, feed.source, last, last)
        feed.store(50)
        assert len(feed.log()) == 148
        for e in examples:
            e.start()
        check()
        for e in examples:
            e.stop()


def test_the_examples_await_the_other_region(programs: Programs) -> None:
    """so a failover that loses a withdrawal costs them no trade that they have undone, or would have skipped"""
    def kill(nodes: list[Node]) -> None:
        for node in nodes:
            node.kill()

    def launch(nodes: list[Node]) -> None:
        for node in nodes:
            node.launch()
        wait_until(lambda: all(node.answers() for node in nodes), "the region responds")

    def check() -> None:
        for e in early + late:
            e.check(feed.log())

    six = Cluster("withdrawn", 6, tls=False, second_region=4)
    six.start()
    six.init()
    six.healthy()
    active, standby = list(six)[:3], list(six)[3:]
    feed = Feed(six)
    early, late = ([Example(pool, list(six)) for pool in programs.pools] for _ in range(2))
    for e in early + late:
        e.start()
    feed.store(50)
    check()
    for e in late:
        e.stop()
    feed.store(50)
    bad, whole = feed.last_index, feed.log()
    feed.store(1)
    for e in early:
        e.check(feed.log())
    six.together()
    kill(standby)
    withdraw(active[0], feed.source, bad, bad)
    active[0].insist("withdraw", "undo", "1", "--yes")  # which ends the wait
    feed.store(1)
    for e in early:
        e.check(feed.log())
    withdraw(active[0], feed.source, bad, bad)
    for e in late:
        e.start()
        wait_until(lambda: e.holders() == 1, "the example reads")
    feed.store(1)
    active[0].cli("tail", "--group", "witness", "--from", "first", "--count", str(len(feed.log())))
    kill(active)
    launch(standby)
    standby[0].insist("cluster", "failover", "--to", "2", "--yes")
    feed.last_index = bad
    assert whole.keys() <= feed.log().keys()
    check()

    withdraw(standby[0], feed.source, bad, bad, "--symbol", whole["50"])  # nobody waits for the lost region
    assert "50" not in feed.log()
    check()
    launch(active)
    six.healthy()
    withdraw(standby[0], feed.source, bad, bad)
    wait_until(lambda: "99" not in feed.log(), "the first node hides the trades")
    check()
    for e in early + late:
        e.stop()
    six.stop()
