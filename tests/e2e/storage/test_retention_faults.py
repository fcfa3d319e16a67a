"""test_retention_faults.py - real daemons remove their oldest segments again and again, while nodes are paused, killed
and stopped, and regions change. Whatever a node answers must be what a plain list says. The simulator does the same to
the log, but has neither the real transport nor the readers.
"""
import collections
import json
import os
import signal

from recorder import seeded
from rule_rig import in_file, put
from sluice_cluster import Cluster
from sluice_node import FULL, WORK, Stream, client_frame, expect, expect_equal, none_has_failed, wait_until, wire

STEPS = int(os.environ.get("SLUICE_STEPS", 60 if FULL else 10))
seed, chance = seeded()


class Run:
    """A cluster, the sources that its log has, and the node that is away."""

    def __init__(self, nodes):
        self.cluster = Cluster("faults-%d" % nodes, nodes, tls=False, second_region=4, rules__files_dir=WORK)
        self.kept = {}  # source: (its first index or less, events), oldest first
        self.sources, self.region = 0, 1
        self.away = None
        self.cluster.start()
        self.cluster.init()
        self.cluster.healthy()
        put(self.leader(), "copy", "last", {"file": "last-%d.jsonl" % nodes})

    def present(self):
        return [m for m in self.cluster if m is not self.away]

    def leader(self):
        return self.cluster.leader(self.present())

    def insist(self, *args):
        """A command may be refused while a leader is elected."""
        said = []

        def done():
            said[:] = [self.leader().cli(*args, code=None)]
            return said[0].returncode == 0 or b"nothing to remove" in said[0].stderr
        try:
            wait_until(done, " ".join(args))
        except Exception as e:
            e.add_note(said[0].stderr.decode() if said else "")
            raise

    # What happens.
    def send(self, source=None, events=None):
        self.sources += 1
        source, events = source or "s%d" % self.sources, events or chance.choice((10, 3000, 9000, 20000))
        leader = self.leader()
        wait_until(lambda: leader.cli("query", "--count", "--barrier", code=None).returncode == 0,
                   "the node has all events, even if it has just lost the lead")
        self.kept[source] = (leader.status().commit_index + 1, events)
        leader.cli("send", "--generate", str(events), "--source", source, "--address",
                   ",".join("127.0.0.1:%d" % m.port for m in self.present()))

    def prune(self):
        self.send()
        self.send()
        sources = list(self.kept)
        first = chance.randrange(1, len(sources))
        self.insist("log", "prune", "--before", str(self.kept[sources[first]][0]), "--yes")
        for source in sources[:first]:
            del self.kept[source]

    def go_or_come(self):
        if self.away is None:
            self.away = chance.choice(list(self.cluster) + [self.leader()])
            chance.choice((self.away.kill, self.away.stop, self.pause, self.pause))()
        else:
            self.come()

    def pause(self):
        self.away.process.send_signal(signal.SIGSTOP)

    def come(self):
        if self.away is not None and self.away.runs():
            self.away.process.send_signal(signal.SIGCONT)
        elif self.away is not None:
            self.away.start()
        self.away = None
        self.cluster.healthy()

    def change_region(self):
        """In good order, or by force after the active region has taken events that the other one lacks."""
        self.come()
        self.region = 3 - self.region
        new = [m for m in self.cluster if (m.number >= 4) == (self.region == 2)]
        old = [m for m in self.cluster if m not in new]
        if chance.random() < 0.5:
            self.insist("cluster", "switchover", "--to", str(self.region))
            return
        self.cluster.together()
        for m in new:
            m.kill()
        self.leader().cli("send", "--generate", "3000", "--source", "lost", "--address",
                          "127.0.0.1:%d" % self.leader().port)
        self.leader().cli("query", "--count")
        for m in old:
            m.process.send_signal(signal.SIGSTOP)
        for m in new:
            m.launch()
        for m in new:
            wait_until(m.answers, "node %d can be asked" % m.number)
        wait_until(lambda: new[0].cli("cluster", "failover", "--to", str(self.region), "--yes",
                                      code=None).returncode == 0, "region %d takes over" % self.region)
        for m in old:
            m.process.send_signal(signal.SIGCONT)
        wait_until(lambda: new[0].cli("cluster", "rejoin", code=None).returncode == 0, "the other region is back")
        self.cluster.healthy()

    # What the nodes say.
    def wanted(self):
        return {source: events for source, (_, events) in self.kept.items()}

    def check_query(self, node):
        def answer():
            done = node.cli("query", "--group-by", "source", "--json", "--barrier", code=None)
            return done if done.returncode == 0 else None
        rows = [json.loads(line) for line in wait_until(answer, "node %d answers" % node.number).stdout.splitlines()]
        expect_equal({r["source"]: r["events"] for r in rows}, self.wanted(), "counts at node %d" % node.number)

    def check_subscription(self, node):
        """After check_query(), so the node has everything."""
        got = collections.Counter()
        with Stream(node.port, hello=False) as s:
            s.send(client_frame(1, wire.Hello(protocol=1, reads=True).SerializeToString()))
            s.next()
            s.send(client_frame(4, wire.Subscribe(from_first=True, to_now=True).SerializeToString()))
            while True:
                frame = s.next()
                expect(not frame.error.message, "node", node.number, frame.error)
                got.update(e.source for e in frame.events.events)
                if frame.events.end:
                    break
        expect_equal(dict(got), self.wanted(), "a subscription at node %d" % node.number)

    def check(self):
        none_has_failed()
        for node in self.present():
            self.check_query(node)
        self.check_subscription(chance.choice(self.present()))

    def end(self):
        self.come()
        self.send("last", 100)
        self.check()
        name = "last-%d.jsonl" % len(self.present())
        wait_until(lambda: len({e["id"] for e in in_file(self.leader(), name)}) == 100, "the rule still delivers")
        self.cluster.stop()
        for m in self.cluster:
            m.verify()


def run(nodes):
    r = Run(nodes)
    r.prune()
    steps = [r.send, r.prune, r.prune, r.go_or_come, r.go_or_come] + [r.change_region] * (nodes > 3)
    for _ in range(STEPS):
        step = chance.choice(steps)
        try:
            step()
            r.check()
        except Exception as e:
            e.add_note("in %s, seed %d" % (step.__name__, seed))
            raise
    r.end()


def test_three():
    """three nodes answer alike while their oldest segments go, and one of them is away"""
    run(3)


def test_six():
    """so do two regions, through switchovers and failovers"""
    run(6)
