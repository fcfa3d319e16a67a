"""test_faults.py - lost nodes, receipts and consumers, at one node and at three, also of release 0.4."""
import json
import re
import signal
import time
from collections.abc import Callable, Iterator

import pytest

from adapters import RETRY_FOREVER, Adapter
from group_rig import Member
from programs_rig import Program, Programs, addresses, expect_next, fails, ids, place_of, read, serials, single_node
from sluice_cluster import Cluster, Pki
from sluice_node import WAIT_S, Node, field, stored, trade, wait_until
from tcp_relay import Relay

WINDOW_EVENTS = 1000
PYTHON_EVENTS_MAX = 100_000  # Python's window is a fixed number of batches
BACKLOG_EVENTS, BACKLOG_EVENT_BYTES = 1000, 15_000  # more than the buffers of a connection hold


@pytest.fixture
def node() -> Iterator[Node]:
    with single_node() as started:
        yield started


@pytest.fixture
def three() -> Iterator[Cluster]:
    """Node 1 leads."""
    cluster = Cluster("three%d" % next(serials))
    cluster.start()
    cluster.init()
    cluster.healthy()
    cluster.lead(cluster[1])
    yield cluster
    for member in cluster.running():
        member.kill()
    for member in cluster:
        member.process = None  # or tests/conftest.py would skip all cases after a later failure


def connect_to_first(p: Program, cluster: Cluster, name: str | None) -> Relay:
    """Opens both clients with all addresses, while only node 1 is reachable. Returns the relay of that node."""
    first, *others = map(Relay, cluster)
    p.open_producer(addresses=addresses(first.open(), *others), deadline_ms=120_000)
    p.open_consumer(addresses=addresses(first, *others), name=name)
    p.round_trip()
    for relay in others:
        relay.open()
    return first


def test_clients_leave_a_vanished_node(programs: Programs, three: Cluster) -> None:
    def scenario(p: Program) -> None:
        connect_to_first(p, three, p.source).vanish()
        p.together(three[1].kill)
        p.consumer.request("read")
        p.send(p.trades(20))
        p.received += p.consumer.response()["events"]
        p.check_log(three.leader())
    programs.run(scenario)


def test_clients_leave_a_node_that_is_cut_off(programs: Programs, three: Cluster) -> None:
    def cut_off() -> None:
        """Nodes 2 and 3 change to another CA, so node 1 keeps its clients but reaches no peer."""
        pki = Pki("majority")
        for member in three[2], three[3]:
            member.kill()
            member.configure({**member.keys, **{"tls." + key: path for key, path in pki.node(member.number).items()}})
            member.launch()

    def scenario(p: Program) -> None:
        connect_to_first(p, three, p.source)
        p.together(cut_off)
        p.round_trip()
        p.check_log(three.leader([three[2], three[3]]))
        assert len(p.in_log(three[1])) < len(p.acknowledged)
    programs.run(scenario)


def test_a_new_client_passes_silent_addresses(programs: Programs, node: Node) -> None:
    silent = [Relay(node).open() for _ in range(3)]
    for relay in silent:
        relay.vanish()

    def scenario(p: Program) -> None:
        p.open_producer(addresses=addresses(*silent, node))
        p.open_consumer(addresses=addresses(*silent, node))
        p.round_trip()
        p.check_log(node)
    programs.run(scenario)


def test_lost_receipts_double_no_event_without_an_id(programs: Programs, node: Node) -> None:
    def scenario(p: Program) -> None:
        relay = Relay(node).open()
        p.open_producer(addresses=addresses(relay), deadline_ms=RETRY_FOREVER if p.language == "c" else 120_000)
        p.send(p.trades(1))
        relay.drop_responses()
        events = p.trades(50)
        for event in events:
            del event["id"]
        p.producer.request("send", events=events)
        wait_until(lambda: len(p.in_log(node)) > 1, "an event is stored without a receipt")
        relay.disconnect()
        p.expect_receipts(events)
        assert [float(e["price"]) for e in p.in_log(node)] == [float(e["price"]) for e in p.acknowledged]
    programs.run(scenario)


def test_a_transient_refusal_is_retried_until_the_deadline(programs: Programs, node: Node) -> None:
    def scenario(p: Program) -> None:
        p.open_producer(addresses=addresses(node), deadline_ms=120_000)
        patient, events = p.producer, p.trades(20)
        patient.request("send", events=events)
        with fails("Unavailable"):
            p.open_producer(addresses=addresses(node), deadline_ms=1500)
            p.send(p.trades(1, source="impatient"))
        p.close(p.producer, has_failed_events=True)
        p.together(lambda: node.cli("cluster", "resume"))
        p.producer = patient
        p.expect_receipts(events)
        assert sorted(ids(p.in_log(node))) == sorted(ids(events))
    node.cli("cluster", "pause")
    programs.run(scenario)


def test_memory_is_bounded_during_an_outage(programs: Programs, node: Node) -> None:
    def scenario(p: Program) -> None:
        p.open_producer(addresses=addresses(node), window_events=WINDOW_EVENTS, deadline_ms=120_000)
        p.send(p.trades(1, source=p.source + "-before"))
        p.together(node.kill)
        resident, samples = p.producer.resident_bytes(), [0]
        p.producer.call("flood", source=p.source)

        def is_blocked() -> bool:
            samples.append(p.producer.call("taken")["taken"])
            assert samples[-1] <= (PYTHON_EVENTS_MAX if p.language == "python" else 2 * WINDOW_EVENTS)
            assert p.producer.resident_bytes() - resident < 100 << 20
            return samples[-1] > 0 and samples.count(samples[-1]) == 50
        wait_until(is_blocked, "the client takes no more events")
        p.producer.request("drain")
        p.together(node.start)
        taken = p.producer.response()["taken"]
        assert sorted(map(int, ids(p.in_log(node)))) == list(range(taken))
    programs.run(scenario)


def test_a_producer_outlasts_a_node_that_stops_during_the_last_batch(programs: Programs, node: Node) -> None:
    def scenario(p: Program) -> None:
        relay = Relay(node).open()
        p.open_producer(addresses=addresses(relay), deadline_ms=120_000)
        p.send(p.trades(1))
        relay.drop_responses()
        events = p.trades(50)
        p.producer.request("send", events=events)
        wait_until(lambda: len(p.in_log(node)) > 1, "an event is stored without a receipt")
        p.together(node.stop)
        p.together(node.start)
        p.expect_receipts(events)
        p.close(p.producer)
        assert sorted(ids(p.in_log(node))) == sorted(ids(p.acknowledged))
    programs.run(scenario)


def test_an_exit_reports_the_events_without_a_receipt(programs: Programs, node: Node) -> None:
    def scenario(p: Program) -> None:
        p.open_producer(addresses=addresses(node), deadline_ms=120_000)
        p.send(p.trades(1))
        p.together(lambda: node.cli("cluster", "pause"))
        p.producer.call("flood", source=p.source)
        wait_until(lambda: p.producer.call("taken")["taken"], "the client has taken events")
        p.producer.process.stdin.close()
        p.producer.process.wait(WAIT_S)
        wait_until(lambda: re.search("(no|without a) receipt", "".join(p.producer.log)), "the client reports the loss")
    programs.run(scenario)


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGHUP], ids=lambda number: number.name)
def test_a_producer_sends_its_queue_before_a_signal_ends_it(programs: Programs, node: Node, number: int) -> None:
    def scenario(p: Program) -> None:
        p.open_producer(addresses=addresses(node))
        events = p.trades(1)
        p.send(events)
        p.together(lambda: node.cli("cluster", "pause"))
        p.producer.call("queue", events=(queued := p.trades(50)))
        p.together(lambda: None)
        p.producer.process.send_signal(number)
        p.together(lambda: node.cli("cluster", "resume"))
        assert p.producer.process.wait(WAIT_S) == (128 + number if p.language == "java" else -number)
        assert sorted(ids(p.in_log(node))) == sorted(ids(events + queued))
    programs.run(scenario)


def test_a_signal_reports_the_events_without_a_receipt(programs: Programs, node: Node) -> None:
    def scenario(p: Program) -> None:
        p.open_producer(addresses=addresses(node))
        p.send(p.trades(1))
        p.together(lambda: node.cli("cluster", "pause"))
        p.producer.call("queue", events=p.trades(50))
        p.producer.process.terminate()
        assert p.producer.process.wait(WAIT_S) != 0
        wait_until(lambda: re.search("50 events|without a receipt: 50$", "".join(p.producer.log), re.MULTILINE),
                   "the client reports the loss")
    programs.run(scenario)


def test_a_node_stops_during_a_consumers_last_batch(programs: Programs, node: Node) -> None:
    """Each client has two consumers and two members. One of each closes while the node is down, and warns. The others
    close when the node is back, and bring it their commits."""
    def join(p: Program, name: str) -> Member:
        return Member(p.adapter(), addresses=addresses(node), name=p.source + name, from_first=True,
                      pattern=json.dumps({"source": [p.source]}))

    def close(consumer: Adapter, member: Member) -> None:
        member.adapter.request("leave", journal=member.journal)
        consumer.call("commit")
        member.block.unlink()
        consumer.call("close")
        member.adapter.response()

    def scenario(p: Program) -> None:
        members = [join(p, name) for name in ("-early-group", "-late-group")]
        consumers = [p.open_consumer(addresses=addresses(node), name=p.source + name) for name in ("-early", "-late")]
        for member in members:
            member.block.touch()
        events = p.store(node, 1)
        for consumer in consumers:
            expect_next(consumer, events)
        wait_until(lambda: all(member.ids() for member in members), "the members are in their handlers")
        p.together(node.stop)
        close(consumers[0], members[0])
        for adapter in consumers[0], members[0].adapter:
            wait_until(lambda: "last commit may" in "".join(adapter.log), "the client warns")
        p.together(node.start)
        close(consumers[1], members[1])
        if p.language == "c":  # it does not connect again within sluice_close()
            return
        assert "last commit may" not in "".join([*consumers[1].log, *members[1].adapter.log])
        for adapter in *consumers, *(member.adapter for member in members):
            p.close(adapter)
        later, successor = p.store(node, 1), join(p, "-late-group")
        expect_next(p.open_consumer(addresses=addresses(node), name=p.source + "-late", wait=True), later)
        assert wait_until(successor.ids, "the next member reads") == ids(later)
        successor.leave()
    programs.run(scenario)


def pause_during(p: Program, node: Node, wait: Callable[[], None]) -> None:
    """Two consumers pause: one stops reading before a large backlog, and the other gets SIGSTOP. Both keep
    their names and continue without a loss or a repeat."""
    def store_backlog() -> None:
        for first in range(0, BACKLOG_EVENTS, 4):
            stored(node.port, [trade("backlog", b"%d" % n) + field(100, bytes(BACKLOG_EVENT_BYTES))
                               for n in range(first, first + 4)])

    def open_as(role: str, source: str) -> Adapter:
        return p.open_consumer(addresses=addresses(node), name=p.source + role, pattern='{"source": ["%s"]}' % source)

    p.together(lambda: stored(node.port, [trade("backlog", b"first"), trade("quiet", b"first")]))
    slow, stopped = open_as("-slow", "backlog"), open_as("-stopped", "quiet")
    assert ids(read(slow, 1) + read(stopped, 1)) == ["first", "first"]
    stopped.request("read")
    stopped.process.send_signal(signal.SIGSTOP)
    p.together(store_backlog)
    rival = open_as("-slow", "backlog")
    rival.request("read")  # Python waits for the name for its timeout
    wait()
    with fails("InUse"):
        rival.response()
    assert all(node.json("subscription", "show", p.source + role)[0]["held"] for role in ("-slow", "-stopped"))
    stopped.process.send_signal(signal.SIGCONT)
    p.together(lambda: stored(node.port, [trade("backlog", b"last"), trade("quiet", b"last")]))
    assert ids(stopped.response()["events"]) == ["last"]
    assert ids(read(slow, BACKLOG_EVENTS + 1)) == [*map(str, range(BACKLOG_EVENTS)), "last"]


def test_a_vanished_consumer_loses_its_name_but_a_paused_one_does_not(programs: Programs, node: Node) -> None:
    def spare_takes_over(p: Program) -> None:
        relay = Relay(node).open()
        committed = expect_next(p.open_consumer(addresses=addresses(relay)), p.store(node, 10))
        p.consumer.call("commit")
        p.wait_for_position(node, place_of(committed[-1]))
        uncommitted = expect_next(p.consumer, p.store(node, 10))
        relay.vanish()
        p.consumer.kill()
        expect_next(p.open_consumer(addresses=addresses(node), wait=True), uncommitted)
        p.close(p.consumer)
    programs.run(lambda p: pause_during(p, node, lambda: spare_takes_over(p)))


@pytest.mark.full
def test_a_consumer_pauses_for_minutes(programs: Programs, node: Node) -> None:
    """The pause exceeds the clients' default deadline."""
    programs.run(lambda p: pause_during(p, node, lambda: time.sleep(150)))
