"""test_meaning.py - an event that comes again in other bytes is the same event, at every node of a cluster.

Senders write a message in their own way: fields and attributes in another order, a price at another scale,
defaults written out, an id that Sluice has assigned where their library puts it. Another value is a conflict.
"""
import pathlib
import random
import socket
import time

import pytest

from archive_rig import pack_versions
from sluice_cluster import Cluster
from sluice_node import Node, Stream, batch_bytes, ev, expect, expect_equal, field, fields_of, places, wait_until, wire

chance = random.Random(5)


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node, cluster
    node = Node("alone", ledger__save_ms=50)
    cluster = Cluster("three", ledger__save_ms=50)
    node.start()


def event(source, number, price=18750, scale=2, ident=None):
    e = ev.Event(type=ev.TRADE, source=source, id=ident if ident is not None else b"%d" % number, symbol="AAPL",
                 timestamp_ns=time.time_ns())
    e.trade.price, e.trade.price_scale, e.trade.size, e.trade.venue = price, scale, 100, "XNAS"
    for key in "desk", "lot", "note":
        e.attributes[key] = "%s %d" % (key, number)
    return e


def otherwise(e):
    """The same event, in other bytes."""
    again = ev.Event()
    again.CopyFrom(e)
    again.trade.price *= 100
    again.trade.price_scale += 2
    out = fields_of(again.SerializeToString())
    before = list(out)
    while out == before:
        chance.shuffle(out)
    if not again.traceparent:
        out.append(field(11, b""))
    return b"".join(out)


def check_same(port, first, place, message):
    """What came first has this place; it comes again, and then with another price and another time."""
    price, later = ev.Event(), ev.Event()
    price.CopyFrom(first)
    price.trade.price += 1
    later.CopyFrom(first)
    later.timestamp_ns += 1
    with Stream(port) as s:
        r = s.batch([otherwise(first), otherwise(price), otherwise(later), first.SerializeToString()])
        got = places(r, 4)
        expect_equal(got, [place, (0, 0, wire.ID_CONFLICT), (0, 0, wire.ID_CONFLICT), place], message)
        expect_equal((r.accepted, r.duplicates, r.refused), (0, 2, 2), message)


def duplicate_of(place):
    return (place[0], place[1], "duplicate")


# --- one node -------------------------------------------------------------------------------------


def test_alone():
    """other bytes of the same event get the place of the first one; another value is a conflict"""
    first = [event("alone", n) for n in range(20)]
    with Stream(node.port) as s:
        got = places(s.batch([e.SerializeToString() for e in first]), 20)
        r = s.batch([otherwise(e) for e in first])
        expect_equal(places(r, 20), [duplicate_of(p) for p in got], "places")
        # Between new ones, whose slots are counted without them.
        new = [event("alone", n) for n in range(100, 103)]
        mixed = [new[0].SerializeToString(), otherwise(first[7]), new[1].SerializeToString(), otherwise(first[8]),
                 new[2].SerializeToString()]
        r = s.batch(mixed)
        expect_equal((r.accepted, r.duplicates), (3, 2), "new ones and old ones")
        expect_equal(places(r, 5)[1::2], [duplicate_of(got[7]), duplicate_of(got[8])], "places among new ones")
        stored = {(i, slot): data for i, slot, data in node.tail(r.index)}
        for n, place in zip(new, places(r, 5)[::2]):
            expect(stored[place[:2]].startswith(n.SerializeToString()), "what is stored beside them:", stored)
    check_same(node.port, first[3], duplicate_of(got[3]), "alone")


def test_at_once():
    """the first one may be in the same batch, or still on its way to the disk"""
    both = event("once", 1)
    with Stream(node.port) as s:
        r = s.batch([both.SerializeToString(), otherwise(both), otherwise(both)])
        expect_equal((r.accepted, r.duplicates), (1, 2), "in one batch")
        expect_equal({p[:2] for p in places(r, 3)}, {(r.index, r.first_slot)}, "the place of the first")
        sent = [event("once", n) for n in range(10, 60)]
        for e in sent:
            s.send_batch([e.SerializeToString()])
            s.send_batch([otherwise(e)])
        for _ in sent:
            first, again = s.receipt(), s.receipt()
            expect_equal((first.accepted, again.duplicates), (1, 1), "one after the other")
            expect_equal(places(again, 1), [(first.index, first.first_slot, "duplicate")], "the place")


def test_assigned_id():
    """an event that was given an id comes again with it, wherever the sender writes it"""
    e = event("assigned", 1, ident=b"")
    with Stream(node.port) as s:
        r = s.batch([e.SerializeToString()])
        e.id = r.assigned[0].id
        again = s.batch([e.SerializeToString(), otherwise(e)])
        expect_equal(again.duplicates, 2, "duplicates")
        expect_equal({p[:2] for p in places(again, 2)}, {(r.index, r.first_slot)}, "its place")


def test_order():
    """receipts leave in the order of the requests, whichever have to be compared"""
    old = [event("order", n) for n in range(300)]
    with Stream(node.port) as s, Stream(node.port) as other:
        s.batch([e.SerializeToString() for e in old])
        for n, e in enumerate(old):
            s.send_batch([otherwise(e)] if n % 3 == 0 else [event("order", 1000 + n).SerializeToString()])
        # Somebody else is not held up by what is compared there.
        expect_equal(other.batch([event("other", 1).SerializeToString()]).accepted, 1, "another connection")
        got = [s.receipt() for _ in old]
        expect_equal([r.request for r in got], list(range(2, 302)), "requests")
        expect_equal([r.duplicates for r in got], [int(n % 3 == 0) for n in range(300)], "duplicates")


def test_datagrams():
    """over UDP the ledger counts them as duplicates; a receipt that was asked for says so"""
    old = [event("udp", n) for n in range(50)]
    before = node.ledger()["events"]["total"]
    with Stream(node.port) as s, socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as u:
        place = places(s.batch([e.SerializeToString() for e in old]), 50)
        u.connect(("127.0.0.1", node.port))
        u.settimeout(60)
        for e in old:
            u.send(b"".join(sorted(fields_of(otherwise(e)))))
        changed = event("udp", 3, price=1)
        changed.timestamp_ns = old[3].timestamp_ns
        u.send(changed.SerializeToString())
        u.send(batch_bytes([otherwise(old[5])], seq=9, receipt=True))
        r = wire.Receipt.FromString(u.recv(2048))
        expect_equal((r.request, places(r, 1)), (9, [duplicate_of(place[5])]), "the receipt")

    def counted():
        now = node.ledger()["events"]["total"]
        return (now["duplicate"] - before["duplicate"], now["conflict"] - before["conflict"]) == (51, 1)
    wait_until(counted, "51 duplicates and a conflict in the ledger")


def test_storm():
    """a storm of them is answered, all of it, or refused for now; the account balances"""
    old = [event("storm", n) for n in range(500)]
    streams = [Stream(node.port) for _ in range(4)]
    streams[0].batch([e.SerializeToString() for e in old])
    again = [otherwise(e) for e in old]
    for s in streams:
        for _ in range(10):
            s.send_batch(again)
    for s in streams:
        for _ in range(10):
            r = s.receipt()
            later = sum(x.reason == wire.OVERLOADED for x in r.exceptions)
            expect_equal((r.accepted, r.duplicates + later), (0, 500), "duplicates, and what is to come again")
        s.close()
    node.ledger()


def test_stop():
    """a node that is stopped meanwhile answers what it has taken, and its account is closed"""
    old = [event("stop", n) for n in range(500)]
    with Stream(node.port) as s:
        place = places(s.batch([e.SerializeToString() for e in old]), 500)
        for _ in range(5):
            s.send_batch([otherwise(e) for e in old])
        expect_equal(s.receipt().duplicates, 500, "duplicates before the stop")
        node.stop()
        while (frame := s.next()) is not None and frame.HasField("receipt"):
            expect_equal(frame.receipt.accepted, 0, "new ones")
    node.verify()
    node.start()
    node.ledger()
    check_same(node.port, old[1], duplicate_of(place[1]), "after a start")


def first_plain_index(of: Node) -> int:
    return min(int(path.stem[-16:], 16) for path in pathlib.Path(of.data, "log").glob("0*.seg"))


def test_packed() -> None:
    """the first one may be in a stripe of a pack, and may have another symbol"""
    old = [event("packed", n) for n in range(400)]
    for n, e in enumerate(old):
        e.symbol = "S%d" % (n % 7)
    with Node("packed", log__segment_age_s_max=1, log__pack_after_s=0, log__pack_padded_after_s=0) as packing:
        with Stream(packing.port) as s:
            place = places(s.batch([e.SerializeToString() for e in old]), len(old))

            def is_packed() -> bool:
                s.batch([event("later", time.time_ns()).SerializeToString()])  # an old segment ends at a write
                return bool(first_plain_index(packing) > place[-1][0])
            wait_until(is_packed, "the events are packed")
            expect(2 in pack_versions(packing.data), "a pack with stripes")
            order = chance.sample(range(len(old)), 300)
            expect_equal(places(s.batch([otherwise(old[n]) for n in order]), len(order)),
                         [duplicate_of(place[n]) for n in order], "places")
            old[5].symbol = "OTHER"
            expect_equal(places(s.batch([otherwise(old[5])]), 1), [(0, 0, wire.ID_CONFLICT)], "another symbol")
        check_same(packing.port, old[3], duplicate_of(place[3]), "packed")


# --- three ----------------------------------------------------------------------------------------


@pytest.mark.prepares
def test_followers():
    """whichever node it came to, and whichever it comes to again"""
    cluster.start()
    cluster.init()
    leader = cluster.leader()
    members = sorted(cluster, key=lambda m: m is not leader)
    for n, to in enumerate(members):
        e = event("three", n)
        with Stream(to.port) as s:
            first = s.batch([e.SerializeToString()])
            place = (first.index, first.first_slot, "duplicate")
            # At once: this node may not have the entry yet, that it is about.
            expect_equal(places(s.batch([otherwise(e)]), 1), [place], "at the same node")
        for m in members:
            check_same(m.port, e, place, "at node %d, from node %d" % (m.number, to.number))
    for m in members:
        m.ledger()


def test_follower_behind():
    """a follower that has not got the first one's entry waits for it, or says that it is to come again"""
    follower = next(m for m in cluster if m is not cluster.leader())
    with Stream(follower.port) as s:
        sent = [event("behind", n) for n in range(200)]
        for e in sent:
            s.send_batch([e.SerializeToString(), otherwise(e)])
        got = [s.receipt() for _ in sent]
        expect_equal([r.request for r in got], list(range(1, 201)), "requests")
        for r in got:
            expect_equal((r.accepted, r.duplicates), (1, 1), "the first, and the same again")
            expect_equal(len({p[:2] for p in places(r, 2)}), 1, "places")


def test_leader_lost():
    """the next leader knows the first one, too"""
    e = event("lost", 1)
    leader = cluster.leader()
    with Stream(leader.port) as s:
        first = s.batch([e.SerializeToString()])
    leader.kill()
    for m in cluster.running():
        def known(m=m):
            with Stream(m.port) as s:
                r = s.batch([otherwise(e)])
                return places(r, 1) if r.duplicates else None
        expect_equal(wait_until(known, "an answer"), [(first.index, first.first_slot, "duplicate")], "the place")
    leader.start()
    cluster.healthy()
    cluster.stop()
