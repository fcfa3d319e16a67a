"""test_follower.py - what a node that follows may meet: connections to its leader that break again and again, and a
disk that has not kept what it had reported as written.

Environment: SLUICE_BIN (where sluiced and sluice are), SLUICE_SEED.
"""
import os
import re
import select
import socket
import struct
import threading

import pytest

from recorder import Recorder, all_have_receipts, check_receipts, more_receipts, receipts, seeded
from sluice_cluster import Cluster
from sluice_node import expect, expect_equal, wait_until, wire

seed, chance = seeded()
LATER = {wire.NOT_LEADER, wire.OVERLOADED, wire.STOPPING}


class Relay(threading.Thread):
    """In front of a node's port for the others. It cuts what node `victim` sends, once so many bytes have come."""

    HELLO = 408 + 32  # cluster/wire/handshake.h: who dials is said at this place of it
    NODE_AT = 32 + 56

    def __init__(self, to):
        super().__init__(daemon=True)
        self.to = to
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.address = "127.0.0.1:%d" % self.listener.getsockname()[1]
        self.victim, self.bytes, self.cuts = 0, 0, 0

    def run(self):
        while True:
            threading.Thread(target=self.carry, args=(self.listener.accept()[0],), daemon=True).start()

    def carry(self, come):
        host, port = self.to.rsplit(":", 1)
        with come:
            try:
                go = socket.create_connection((host, int(port)))
            except OSError:
                return
            with go:
                hello = come.recv(self.HELLO, socket.MSG_WAITALL)
                if len(hello) < self.HELLO:
                    return
                go.sendall(hello)
                self.pass_on(come, go, struct.unpack_from("<H", hello, self.NODE_AT)[0])

    def pass_on(self, come, go, node):
        passed = 0
        try:
            while True:
                for s in select.select([come, go], [], [])[0]:
                    data = s.recv(65536)
                    if not data:
                        return
                    passed += len(data) if s is come else 0
                    if node == self.victim and passed > self.bytes:
                        self.cuts += 1
                        return  # with what has come just now
                    (go if s is come else come).sendall(data)
        except OSError:
            return


def make_cluster(name):
    """Three nodes that reach each other by relays. Their patience is long: on a busy machine a leader may be silent for
    a moment, and that is not what may make another one lead here."""
    cluster = Cluster(name, tls=False, ledger__save_ms=50, log__mark_idle_ms=10000, peer__election_ms=5000)
    relays = {}
    for m in cluster:
        relays[m.number] = Relay(m.peer)
        m.peer = relays[m.number].address
        relays[m.number].start()
    cluster.start()
    cluster.init()
    cluster.healthy()
    return cluster, relays


@pytest.fixture(scope="module", autouse=True)
def shared():
    global cluster, relays
    cluster, relays = make_cluster("follower")


def follower():
    leader = cluster.leader()
    return leader, chance.choice([m for m in cluster if m is not leader])


def test_order():
    """the connection to the leader breaks again and again: events of one producer are in the log as it sent them"""
    leader, node = follower()
    relay, term = relays[leader.number], leader.status().term
    r = Recorder("ordered", lambda: node.port, seed)
    r.start()
    r.go.set()
    more_receipts([r], 100)
    relay.bytes = chance.randrange(300000, 900000)  # a block has to come through
    relay.victim = node.number
    wait_until(lambda: receipts([r]) and relay.cuts >= 12, "twelve connections are cut", 120)
    relay.victim = 0
    more_receipts([r], 100)
    r.go.clear()
    all_have_receipts([r])
    r.end = True
    r.join()
    expect_equal(r.connects, 1, "connections of the producer")
    expect_equal(leader.status().term, term, "the term")
    places = [r.receipts[b"%d" % i] for i in range(len(r.sent))]
    late = [i for i in range(1, len(places)) if places[i] <= places[i - 1]]
    expect(not late, "events that came behind later ones:", len(late), "of", len(places), "the first:", late[:1])
    cluster.together()
    check_receipts(leader, [r])
    print("     %d events, %d connections cut, %d events known again" % (len(places), relay.cuts, r.duplicates))


def last_records(path, n):
    """Where the last n records of a segment begin; its first one stays."""
    with open(path, "rb") as f:
        data = f.read()
    at, found = 4096, []
    while at < len(data) and data[at:at + 4] == b"SLRD":
        found.append(at)
        at = next((i for i in range(at + 4096, len(data), 4096) if data[i:i + 4] == b"SLRD"), len(data))
    return found[max(1, len(found) - n)] if len(found) > 1 else None


def lose_end(node, records=8):
    """Zeros, where the last records were: more than were on their way. None are lost if the segment has just begun."""
    directory = os.path.join(node.data, "log")
    path = os.path.join(directory, max(f for f in os.listdir(directory) if f.endswith(".seg")))
    begin = last_records(path, records)
    if begin is not None:
        with open(path, "r+b") as f:
            f.seek(begin)
            f.write(bytes(os.path.getsize(path) - begin))


def follows(node, index):
    try:
        return node.status().applied_index >= index
    except (OSError, EOFError):
        return False


def losses(node):
    with open(node.log, encoding="utf-8", errors="replace") as f:
        return len(re.findall('"event":"log_lost"', f.read()))


def test_lost_end():
    """a follower is killed under load, and its disk has lost the last records: it gets them back from the others,
    and nobody else has to lead"""
    r = Recorder("steady", lambda: cluster.leader().port, seed, LATER)
    r.start()
    r.go.set()
    leader, node = follower()
    term = leader.status().term
    for _ in range(4):
        more_receipts([r], 300)
        node.kill()
        lose_end(node)
        node.launch()
        more_receipts([r], 300)
        last = leader.status().commit_index
        wait_until(lambda last=last: follows(node, last), "node %d follows" % node.number)
    expect(losses(node) > 0, "node %d has lost nothing that it had confirmed" % node.number)
    r.go.clear()
    all_have_receipts([r])
    cluster.together()
    expect_equal(leader.status().term, term, "the term")
    for m in cluster:
        check_receipts(m, [r])
    node.cli("status")
    r.end = True
    print("     %d receipts; the end was lost %d times" % (receipts([r])[0], losses(node)))


def test_end():
    """all nodes stop, and each log verifies"""
    cluster.stop()
    for m in cluster:
        expect_equal(m.verify()["problems"], [], "problems of node %d" % m.number)
