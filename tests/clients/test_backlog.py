"""test_backlog.py - a consumer that has read far ahead still notices a request to stop, and the loss of its name."""
import signal
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from programs_rig import Program, Programs, addresses, ids, read, single_node
from sluice_node import Node, field, stored, trade, wait_until
from tcp_relay import Relay

PATTERN = '{"source": ["backlog"]}'
HANDLER_MS = 100
SMALL_EVENTS = 200
PROBED_BATCHES = 30  # they take so long that every client probes its connection
LARGE_EVENTS, LARGE_EVENT_BYTES = 1200, 15_000  # more than a client and the buffers of its connection hold


@pytest.fixture
def node() -> Iterator[Node]:
    with single_node() as started:
        yield started


def store_small(node: Node) -> None:
    """A subscriber gets a frame for each of these events, and so libsluice makes a batch of each."""
    for n in range(SMALL_EVENTS):
        stored(node.port, [trade("backlog", b"small-%d" % n)])


def store_large(node: Node) -> None:
    for first in range(0, LARGE_EVENTS, 4):
        stored(node.port, [trade("backlog", b"large-%d" % n) + field(100, bytes(LARGE_EVENT_BYTES))
                           for n in range(first, first + 4)])


def has_unsent_events(node: Node) -> bool:
    """Does an established connection of the node wait for its client?"""
    rows = (line.split() for line in Path("/proc/net/tcp").read_text().splitlines())
    return any(row[1].endswith(":%04X" % node.port) and row[3] == "01" and int(row[4][:8], 16) for row in rows)


def test_a_blocking_handler_can_be_stopped(programs: Programs, node: Node) -> None:
    def scenario(p: Program) -> None:
        source = "backlog" if p.language == "c" else "one-frame"  # libsluice does not divide a frame into batches
        options = {"addresses": addresses(node), "name": p.source, "pattern": '{"source": ["%s"]}' % source}
        log = ["large-%d" % n for n in range(LARGE_EVENTS)] if p.language == "c" else [*map(str, range(SMALL_EVENTS))]
        handled = p.adapter().call("work", **options, from_first=True, batch_events=1, busy_ms=HANDLER_MS)["handled"]
        assert 0 < handled < len(log) / 4
        assert ids(read(p.open_consumer(**options, wait=True), 1))[0] == log[handled]
    stored(node.port, [trade("one-frame", b"%d" % n) for n in range(SMALL_EVENTS)])
    store_large(node)
    programs.run(scenario)


@pytest.mark.parametrize("fault, commits", [("restart", "always"), ("restart", "once"), ("release", "always"),
                                            ("kill", "never"), ("release", "never")])
def test_a_replaced_consumer_drops_its_backlog(programs: Programs, node: Node, fault: str, commits: str) -> None:
    """The consumer is suspended while a standby takes over, so that it cannot win its name back first."""
    def scenario(p: Program) -> None:
        options = {"addresses": addresses(node), "pattern": PATTERN, "batch_events": 1, "wait": True}
        first = p.open_consumer(**options, unread_max=1)
        assert ids(read(first, 1)) == ["first"]
        if commits != "never":
            first.call("commit")
        p.together(lambda: store_small(node))
        p.together(lambda: store_large(node))
        read(first, 1)
        if commits == "never":
            for _ in range(PROBED_BATCHES):
                time.sleep(HANDLER_MS / 1000)  # the program's work
                read(first, 1)
        first.process.send_signal(signal.SIGSTOP)
        if fault == "release":
            node.cli("subscription", "release", p.source)
        else:
            p.together(node.kill if fault == "kill" else node.stop)
            p.together(node.start)

        standby = p.open_consumer(**options)
        resumed_at = ids(read(standby, 1))[0]
        if commits == "never":
            assert resumed_at == "first", "a probe has moved the name's position"
        p.close(standby)
        wait_until(lambda: not node.json("subscription", "show", p.source)[0]["held"], "the name is free")
        node.cli("subscription", "seek", p.source, "--to", "now")  # as if the standby had processed the backlog
        p.together(lambda: wait_until(lambda: not has_unsent_events(node), "the node ends the old connections"))
        p.together(lambda: stored(node.port, [trade("backlog", b"last")]))

        first.process.send_signal(signal.SIGCONT)
        batches = 0
        while ids(read(first, 1)) != ["last"]:
            batches += 1
            assert batches < SMALL_EVENTS / 2, "the consumer goes on without its name"
            time.sleep(HANDLER_MS / 1000)  # the program's work
            if commits == "always":
                first.call("commit")
    stored(node.port, [trade("backlog", b"first")])
    programs.run(scenario)


def test_a_consumer_leaves_a_vanished_node_before_its_backlog_ends(programs: Programs, node: Node) -> None:
    """Node.js and Java cannot limit how long TCP retransmits an Ack."""
    def scenario(p: Program) -> None:
        vanishing, other = Relay(node).open(), Relay(node)
        consumer = p.open_consumer(addresses=addresses(vanishing, other), pattern=PATTERN, batch_events=1, unread_max=1)
        received = read(consumer, 1)
        p.together(lambda: store_small(node))
        vanishing.vanish()
        other.open()
        while not other.connections:
            assert len(received) < SMALL_EVENTS / 2, "the consumer stays with the vanished node"
            consumer.call("commit")
            received += read(consumer, 1)
            time.sleep(5 * HANDLER_MS / 1000)  # the program's work
        received += read(consumer, 1 + SMALL_EVENTS - len(received))
        assert ids(received[1:]) == ["small-%d" % n for n in range(SMALL_EVENTS)]
    stored(node.port, [trade("backlog", b"first")])
    programs.run(scenario, without=("typescript", "java"))
