"""test_stopping.py - a node is stopped while every one of its threads has work. It has to exit with 0, and to keep each
event that has a receipt. Under ASan and TSan this also shows that no thread outlives what it uses.
"""
import http.client
import itertools
import threading

from rule_rig import put
from sluice_cluster import Cluster
from sluice_node import (FULL, WAIT_S, WORK, Failed, Node, Stream, admin, client_frame, event_key, expect_equal,
                         free_port, trade, wait_until, wire)

ROUNDS = 24 if FULL else 6
numbers = itertools.count()


class Users:
    """Each kind of user of a node, on a thread of its own, until the node has ended."""

    def __init__(self, node, http_port):
        self.node, self.http_port = node, http_port
        self.received, self.served, self.failure = set(), set(), None
        self.kinds = (self.produce, self.change, self.subscribe, self.browse, self.operate)
        self.threads = [threading.Thread(target=self.repeat, args=(kind,), daemon=True) for kind in self.kinds]

    def repeat(self, kind):
        while self.node.process.poll() is None:
            try:
                if kind():
                    self.served.add(kind.__name__)
            except (OSError, EOFError, Failed, http.client.HTTPException) as e:
                self.failure = e  # expected once the node stops

    def produce(self):
        ids = [b"%d" % next(numbers) for _ in range(20)]
        with Stream(self.node.port) as s:
            accepted = s.batch([trade("feed", ident) for ident in ids]).accepted == len(ids)
        if accepted:
            self.received.update(("feed", ident) for ident in ids)
        return accepted

    def change(self):
        """Each change makes the keeper plan the retention again."""
        request = admin.SettingSetRequest(key="retention.days", value="%d" % (300 + next(numbers) % 1000))
        answer = next(self.node.ask(admin.AdminRequest(setting_set=request)), None)
        return answer is not None and not answer.error

    def subscribe(self):
        with Stream(self.node.port, hello=False) as s:
            s.send(client_frame(1, wire.Hello(protocol=1, reads=True).SerializeToString()))
            s.next()
            s.send(client_frame(4, wire.Subscribe(name="reader", session=next(numbers) + 1).SerializeToString()))
            frame = s.next()
            return frame is not None and not frame.error.message

    def browse(self):
        c = http.client.HTTPConnection("127.0.0.1", self.http_port, timeout=WAIT_S)
        try:
            for path in ("/events?limit=200", "/metrics"):
                c.request("GET", path)
                answer = c.getresponse()
                answer.read()
                if answer.status != 200:
                    return False
            return True
        finally:
            c.close()

    def operate(self):
        return self.node.cli("query", "--count", code=None).returncode == 0

    def stop_node(self):
        """Returns the keys of the events that have receipts."""
        for thread in self.threads:
            thread.start()
        try:
            wait_until(lambda: self.node.serves() and len(self.served) == len(self.kinds), "all users are served")
        except Failed as e:
            e.add_note("served: %s; the last failure: %r" % (self.served, self.failure))
            raise
        self.node.stop()
        for thread in self.threads:
            thread.join()
        return self.received


def has_all(node, received):
    expect_equal(received - {event_key(raw) for _, _, raw in node.tail()}, set(), "events with receipts that are gone")


def set_rules(node):
    node.insist("config", "set", "type.checked", "64")
    put(node, "copy", "feed", {"file": "feed.jsonl"})
    put(node, "step", "feed", {"log": "checked"}, pattern={"type": ["trade"]})


def test_alone():
    """a single node stops in the middle of everything"""
    port, received = free_port(), set()
    node = Node("alone", http__listen="127.0.0.1:%d" % port, rules__files_dir=WORK, log__segment_bytes="1MiB")
    node.start()
    set_rules(node)
    for _ in range(ROUNDS):
        received |= Users(node, port).stop_node()
        node.start()
    has_all(node, received)
    node.stop()


def test_in_a_cluster():
    """so do the leader and a follower of a cluster, in turn"""
    cluster, ports, received = Cluster("three", rules__files_dir=WORK), {}, set()
    for m in cluster:
        ports[m] = free_port()
        m.configure({**m.keys, "http.listen": "127.0.0.1:%d" % ports[m]})
    cluster.start()
    cluster.init()
    cluster.healthy()
    set_rules(cluster.leader())
    for turn in range(ROUNDS // 2):
        leader = cluster.leader()
        node = next(m for m in cluster if (m is leader) == (turn % 2 == 0))
        received |= Users(node, ports[node]).stop_node()
        node.start()
        cluster.healthy()
    has_all(cluster.leader(), received)
    cluster.stop()
