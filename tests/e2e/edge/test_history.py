"""test_history.py - events of past years: refused from a live feed, taken from an operator who says so."""
import json
import time

import pytest

from sluice_cluster import Cluster
from sluice_node import Node, Stream, client_frame, expect, expect_equal, only_reason, trade, wire

YEAR_1971_NS = 365 * 86400 * 10**9


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node
    node = Node("history")


def historian(port, tls=None):
    """A connection that says it loads the past, and what the server answers."""
    s = Stream(port, hello=False, tls=tls)
    s.send(client_frame(1, wire.Hello(protocol=1, history=True).SerializeToString()))
    return s, s.next()


def line(ident, when):
    return json.dumps({"type": "TRADE", "source": "past", "id": ident, "timestamp": when, "symbol": "IBM",
                       "trade": {"price": 101.5, "size": 10}}) + "\n"


def test_one_node():
    """any year from 1971 on is taken from one who loads history, at the same time as a live feed is guarded"""
    node.start()
    s, answer = historian(node.port)
    expect(answer.HasField("welcome"), answer)
    with s, Stream(node.port) as live:
        for n, when in enumerate((YEAR_1971_NS, 10**18, time.time_ns() - 3 * YEAR_1971_NS, time.time_ns())):
            event = trade("past", b"%d" % n, when=when)
            if n < 3:
                expect_equal(only_reason(live.batch([event])), {"TIMESTAMP_PAST"}, "from a live feed")
            expect_equal(s.batch([event]).accepted, 1, "from one who loads history")
            expect_equal(s.batch([event]).duplicates, 1, "the second time")
        now = time.time()
        for unit in (1, 10**3, 10**6):
            expect_equal(only_reason(s.batch([trade("past", b"u%d" % unit, when=int(now * unit))])), {"TIMESTAMP_PAST"},
                         "a time in another unit")
        expect_equal(only_reason(s.batch([trade("past", b"f", when=time.time_ns() + YEAR_1971_NS)])),
                     {"TIMESTAMP_FUTURE"}, "of next year")
    expect_equal(len(list(node.tail())), 4, "events in the log")
    node.ledger()


@pytest.mark.needs("test_one_node")
def test_send():
    """`sluice send` names the option, and loads with it"""
    text = line("text:first", "2009-03-06T15:00:00Z").encode()
    to = ("--address", "127.0.0.1:%d" % node.port, "--json", "-")
    done = node.cli("send", *to, text=text, code=1)
    expect(b"TIMESTAMP_PAST" in done.stdout and b"--history" in done.stdout, done.stdout)
    expect(b"accepted    1\n" in node.cli("send", "--history", *to, text=text).stdout, "accepted")
    node.cli("send", "--history", "--udp", *to, text=text, code=2)
    node.stop()
    node.verify()


def test_over_tls():
    """with an admin's certificate, at any node of a cluster; a producer's is refused with the reason"""
    cluster = Cluster("past", 3, ingest__tcp__tls="true", ingest__udp__enabled="false")
    cluster.start()
    cluster.init()
    cluster.healthy()
    follower = next(m for m in cluster if m is not cluster.leader())
    text = line("text:1", "1987-10-19T14:30:00Z").encode()

    def send(files, code, how=("--history", "--json")):
        return follower.cli("send", *how, "-", "--address", "127.0.0.1:%d" % follower.port, "--ca",
                            files["ca"], "--cert", files["cert"], "--key", files["key"], text=text, code=code)

    producer = cluster.pki.client("producer", "feed")
    done = send(producer, 1, ())  # a file without --history asks for it, and goes on without
    expect(b"TIMESTAMP_PAST" in done.stdout and b"an operator may load them" in done.stdout, done.stdout)
    done = send(producer, 3)
    expect(b"only an operator may load history" in done.stderr, done.stderr)
    expect(b"accepted    1\n" in send(cluster.pki.client("admin", "alice"), 0).stdout, "accepted")
    cluster.together()
    for m in cluster:
        expect_equal(len(list(m.tail())), 1, "events in the log of node %d" % m.number)
        m.ledger()
    cluster.stop()
