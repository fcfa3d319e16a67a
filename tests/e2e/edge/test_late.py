"""test_late.py - old events are loaded beside a live feed: they wait for the disk, and nobody else does.

The thread that looks old events up is held still, as a slow disk would hold it, until the live feed has all its
receipts. So nothing here depends on how fast anything is.
"""
import ctypes
import os
import time

import pytest

from sluice_cluster import Cluster
from sluice_node import Node, Stream, ev, event_key, expect, expect_equal, stored, trade, wait_until

SEIZE, INTERRUPT, DETACH, ANY_THREAD = 0x4206, 0x4207, 17, 0x40000000
DAY_NS = 86400 * 10**9
LIVE, OLD, EACH = 300, 5, 20


class Held:
    """The thread of a node that looks old events up stands still."""

    def __init__(self, node):
        tasks = "/proc/%d/task" % node.process.pid
        self.thread = 0
        for task in os.listdir(tasks):
            with open(os.path.join(tasks, task, "comm"), encoding="ascii") as f:
                if f.read().strip() == "sluice-lookup":
                    self.thread = int(task)
        expect(self.thread > 0, "the node has such a thread")
        self.libc = ctypes.CDLL(None, use_errno=True)
        self.libc.ptrace.argtypes = [ctypes.c_long, ctypes.c_long, ctypes.c_void_p, ctypes.c_void_p]
        self.libc.ptrace.restype = ctypes.c_long

    def __enter__(self):
        if self.libc.ptrace(SEIZE, self.thread, None, None) != 0:
            pytest.skip("this process may not hold a thread of a node: " + os.strerror(ctypes.get_errno()))
        self.libc.ptrace(INTERRUPT, self.thread, None, None)
        os.waitpid(self.thread, ANY_THREAD)
        return self

    def __exit__(self, *_):
        self.libc.ptrace(DETACH, self.thread, None, None)


def late_count(node):
    return node.json("ledger")["streams"].get("late_events", 0)


def forget(node, leader):
    """Sends events until those of yesterday are older than what is in memory."""
    probe = 0
    with Stream(node.port) as s:
        while late_count(node) == 0:
            expect(probe < 40, "the index still has all events in memory")
            leader.cli("send", "--address", "127.0.0.1:%d" % leader.port, "--generate", "100000")
            expect_equal(s.batch([trade("probe", b"%d" % probe, when=time.time_ns() - DAY_NS)]).accepted, 1, "accepted")
            probe += 1


def load_beside_a_feed(node, leader):
    """Both at `node`, while `leader` cannot look anything up. Then the log is in the order of each."""
    batches = [[trade("old", b"%d-%d" % (n, i), when=time.time_ns() - DAY_NS) for i in range(EACH)] for n in range(OLD)]
    with Stream(node.port) as backfill, Stream(node.port) as live:
        with Held(leader):
            before = late_count(node)
            for batch in batches:
                backfill.send_batch(batch)
            backfill.send_batch([trade("old", b"now")])  # it is behind the others, although it is not late
            wait_until(lambda: late_count(node) > before, "old events are with the cluster")
            for n in range(LIVE):
                expect_equal(live.batch([trade("live", b"%d" % n)]).accepted, 1, "accepted of the live feed")
            expect(any("too old" in note for note in node.status_notes()), "a note:", node.status_notes())
            expect_equal(node.json("ledger")["events"]["total"]["inFlight"], OLD * EACH + 1, "events that wait")
        for n in range(OLD):
            r = backfill.receipt()
            expect_equal((r.request, r.accepted), (n + 1, EACH), "the receipts of old events, in order")
        expect_equal(backfill.receipt().accepted, 1, "accepted of what was behind them")
        expect_equal(backfill.batch(batches[3]).duplicates, EACH, "duplicates, when old events come again")
        expect(any("too old" in note for note in node.status_notes()), "a note, also when none waits any more")
    node.ledger()
    keys = [event_key(raw) for _, _, raw in leader.tail()]
    sent = {"live": [b"%d" % n for n in range(LIVE)],
            "old": [b"%d-%d" % (n, i) for n in range(OLD) for i in range(EACH)] + [b"now"]}
    for source, idents in sent.items():
        expect_equal([ident for s, ident in keys if s == source], idents, "in the log, of " + source)


def test_one_node():
    """a live feed has its receipts while old events wait, and the log has both in order"""
    # The smallest memory that the dedupe index may have, so that it soon forgets.
    alone = Node("late", dedupe__memory_bytes_max="16MiB")
    alone.start()
    forget(alone, alone)
    load_beside_a_feed(alone, alone)
    alone.stop()


def test_follower():
    """the same at a node that does not lead"""
    cluster = Cluster("late", tls=False)
    cluster.start()
    cluster.init()
    leader = cluster.leader()
    cluster.healthy()
    node = next(m for m in cluster if m is not leader)
    forget(node, leader)
    load_beside_a_feed(node, leader)
    cluster.stop()


def quotes(n, ns):
    return [ev.Event(type=ev.QUOTE, source="feed", id=b"%d" % i, symbol="A", timestamp_ns=ns + i,
                     quote=ev.Quote(bid_price=1 + i, bid_size=1), extra=ev.Extra(timestamp_assigned=True))
            .SerializeToString() for i in range(n)]


def test_spooled_quotes():
    """a second collector's quotes, with other times of arrival, are duplicates when the node has forgotten the first"""
    arrival = time.time_ns() - 10**10
    with Node("spooled", dedupe__memory_bytes_max="16MiB") as node:
        stored(node.port, quotes(EACH, arrival))
        node.cli("send", "--address", "127.0.0.1:%d" % node.port, "--generate", "300000")
        for ns in arrival - 10**8, arrival + 10**8:
            stored(node.port, quotes(2 * EACH, ns))
        expect_equal(int(node.cli("query", "--source", "feed", "--count").stdout), 2 * EACH, "the quotes")


def attempts(n, ns):
    """Events with their time of arrival and without the mark of a retry, as of an SDK's first attempt."""
    return [ev.Event(type=ev.TRADE, source="feed", id=b"t%d" % i, symbol="A", timestamp_ns=ns,
                     trade=ev.Trade(price=1 + i, size=1), extra=ev.Extra(timestamp_assigned=True))
            .SerializeToString() for i in range(n)]


def test_reconciled_times_of_arrival():
    """so are all such events that a failover has cut, if the other region has got them with other times"""
    cluster = Cluster("quotes", 6, tls=False, second_region=4, dedupe__memory_bytes_max="16MiB")
    one, two = [cluster[n] for n in (1, 2, 3)], [cluster[n] for n in (4, 5, 6)]
    cluster.start()
    cluster.init()
    cluster.healthy()
    cluster.together()
    for m in two:
        m.kill()
    arrival = time.time_ns() + 10**9  # so that they do not count as spooled
    stored(one[0].port, quotes(2 * EACH, arrival) + attempts(2 * EACH, arrival))
    for m in one:
        m.kill()
    for m in two:
        m.start()
    two[0].insist("cluster", "failover", "--to", "2", "--yes")
    stored(two[0].port, quotes(EACH, arrival - 10**9) + attempts(EACH, arrival + 10**9))
    two[0].cli("send", "--address", "%s:%d" % (two[0].host, two[0].port), "--generate", "300000")
    for m in one:
        m.start()
    two[0].insist("cluster", "rejoin")
    cluster.together()
    two[0].insist("cluster", "reconcile")
    cluster.together()
    expect_equal(int(two[0].cli("query", "--source", "feed", "--count").stdout), 4 * EACH, "the events")
    cluster.stop()
