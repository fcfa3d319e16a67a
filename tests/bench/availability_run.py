"""availability_run.py - the faults of availability.py, and the measurement of one fault on a new cluster.

Two groups of clients run throughout: one begins at the affected node, and the other at a healthy node. A fault lasts
until all clients are served again, within the limits below. Then the events are counted in the healthy node's log.
"""
import json
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from typing import Any, NamedTuple

import availability_lab as lab
from availability_clients import (
    Consumer, Datagrams, Http, Producer, Send, Subscription, Webhook, background, key_of, say)
from fd_store import Store, stop_for_restart
from sluice_node import Failed, Node, expect, expect_equal, wait_until

INTERVAL_S = 0.2  # between the events of a producer
FAULT_S_MIN, FAULT_S_MAX = 8, 60
DECISION_S = 20  # until the operator acts, or a cut ends
SLOW_S = 35  # the duration of a slow disk
LAG_S = 2  # between the cut and the loss of a region
SERVED_S = 3  # a client counts as served if its latest result is at most this old
NORMAL_S, NORMAL_RECEIPTS = 0.1, 10  # latency is normal when this many receipts in a row are this fast
DRAIN_S = 20  # an event that has not arrived this long after the fault's end counts as lost
DATAGRAMS = 600_000
LEADER, FOLLOWER, HEALTHY, STANDBY = 1, 2, 3, 4

Result = dict[str, Any]


class Clients:
    """One client of each kind. All begin at the same node."""

    def __init__(self, cluster: lab.RoutedCluster, node: Node, name: str) -> None:
        assert cluster.pki is not None
        self.machine = machine = cluster.machine_beside(node)
        hosts, files = cluster.hosts_from(node), cluster.pki.client("producer", name)
        tcp = ["--receipts-file", "-", *(word for key, path in files.items() for word in ("--" + key, path))]
        self.node = node
        self.producers: dict[str, Producer] = {
            "udp": Datagrams(name + "-udp", machine, node.host),
            "udp_receipts": Send(name + "-udp-receipts", machine, hosts, "--udp", "--receipts"),
            "tcp": Send(name + "-tcp", machine, hosts, *tcp),
            "tcp_region": Send(name + "-tcp-region", machine, hosts, *tcp, "--durability", "region"),
            "http": Http(name + "-http", machine, hosts, files)}
        self.subscription = Subscription(name, hosts, cluster.pki.client("reader", name))
        self.subscription.start(cluster.machine_beside(node))

    def by_kind(self) -> dict[str, Producer | Consumer]:
        """Omits the plain datagrams for a dead node, whose sender has no other address."""
        return {**{kind: p for kind, p in self.producers.items() if kind != "udp" or self.node.runs()},
                "subscription": self.subscription}


def is_served(client: Producer | Consumer) -> bool:
    recently = time.monotonic() - SERVED_S
    return any(begun > recently for begun, _ in client.waits(recently))


class Run:
    """A cluster under load."""

    def __init__(self, cluster: lab.RoutedCluster, affected: Node, healthy: Node) -> None:
        assert cluster.pki is not None
        self.cluster = cluster
        self.healthy, self.affected = Clients(cluster, healthy, "healthy"), Clients(cluster, affected, "affected")
        self.groups = {"healthy": self.healthy, "affected": self.affected}
        self.producers = [p for group in self.groups.values() for p in group.producers.values()]
        for group in self.groups.values():
            for kind in "udp", "udp_receipts":  # neither kind reports single receipts
                group.producers[kind].confirmed = self.healthy.subscription.received
        self.rule = Webhook(self.healthy.machine, cluster.pki.node(9, self.healthy.machine.host))
        healthy.insist("rule", "set", "all", "--pattern", "all", "--from", "first", "--target",
                       json.dumps({"webhook": self.rule.url, "batch": 1000}))
        self.commands: list[str] = []  # of the operator
        self.stopping, self.stopped = threading.Event(), threading.Event()
        background(self.produce)

    def produce(self) -> None:
        while not self.stopping.wait(INTERVAL_S):
            for producer in self.producers:
                producer.create()
        self.stopped.set()

    def clients(self) -> dict[str, Producer | Consumer]:
        return {"rule": self.rule, **{f"{name}_{kind}": client for name, group in self.groups.items()
                                      for kind, client in group.by_kind().items()}}

    def unserved(self) -> list[str]:
        return [name for name, client in self.clients().items() if not is_served(client)]

    def operate(self) -> None:
        """Takes those steps of the runbook without which clients at the healthy node still wait."""
        time.sleep(DECISION_S)
        unserved = self.unserved()
        if "healthy_tcp" in unserved:
            self.commands.append("failover")
            self.healthy.node.cli("cluster", "failover", "--to", "2", "--yes")
        if "healthy_tcp_region" in unserved:
            self.commands.append("degrade")
            self.healthy.node.insist("config", "set", "region.unreachable", "degrade")
        say("operator", f"has finished {self.commands}")

    def count(self) -> Result:
        """Ends the load. Compares what was sent with the log, and the log with what was delivered."""
        self.stopping.set()
        expect(self.stopped.wait(DRAIN_S), "a producer has ended, or takes no more input")
        producers = [c for c in self.clients().values() if isinstance(c, Producer)]
        consumers = {name: c for name, c in self.clients().items() if isinstance(c, Consumer)}
        with suppress(Failed):
            wait_until(lambda: all(p.is_done() for p in producers), "the last events are confirmed", DRAIN_S)
        for group in self.groups.values():
            if group.node.runs():
                group.node.ledger()
        self.cluster.together()
        log = Counter(key_of(raw) for _, _, raw in self.healthy.node.tail())
        with suppress(Failed):
            wait_until(lambda: all(log.keys() <= c.received.keys() for c in consumers.values()), "deliveries", DRAIN_S)
        lost = {name: len(set(log) - set(c.received)) for name, c in consumers.items()}
        doubled = {name: c.repeats for name, c in consumers.items()}
        for name, group in self.groups.items():
            for kind, producer in group.producers.items():
                copies = [log[producer.source, n] for n in range(len(producer.created))]
                lost[f"{name}_{kind}"] = copies.count(0)
                doubled[f"{name}_{kind}"] = sum(n - 1 for n in copies if n > 1)
        return {"sent": sum(len(p.created) for p in self.producers), "lost": +Counter(lost),
                "doubled": +Counter(doubled)}


@contextmanager
def no_fault(run: Run) -> Iterator[None]:
    yield


@contextmanager
def restarted(run: Run) -> Iterator[None]:
    stop_for_restart(run.affected.node)
    run.affected.node.start(run.affected.node.wrap)
    yield


@contextmanager
def killed(run: Run) -> Iterator[None]:
    run.affected.node.kill()
    yield


@contextmanager
def vanished(run: Run) -> Iterator[None]:
    lab.vanish([run.affected.node])
    yield


@contextmanager
def disk_hangs(run: Run) -> Iterator[None]:
    with lab.hung_disk(run.affected.node):
        yield


@contextmanager
def disk_is_slow(run: Run) -> Iterator[None]:
    with lab.slow_disk(run.affected.node):
        time.sleep(SLOW_S)
        yield


def cut_for(run: Run, seconds: float, then_lost: list[Node]) -> None:
    run.cluster.wan.cut(True, True)
    time.sleep(seconds)
    lab.vanish(then_lost)
    run.cluster.wan.cut()


@contextmanager
def regions_cut(run: Run) -> Iterator[None]:
    cut_for(run, DECISION_S, [])
    yield


@contextmanager
def region_lost(run: Run) -> Iterator[None]:
    lab.vanish(run.cluster.region_with(run.affected.node))
    run.operate()
    yield


@contextmanager
def region_cut_and_lost(run: Run) -> Iterator[None]:
    cut_for(run, LAG_S, run.cluster.region_with(run.affected.node))
    run.operate()
    yield


@contextmanager
def consumer_vanished(run: Run) -> Iterator[None]:
    subscription = run.affected.subscription
    subscription.machine.unplug()
    subscription.process.kill()
    subscription.start(run.affected.machine)
    yield


class Row(NamedTuple):
    words: str
    fault: Callable[[Run], AbstractContextManager[None]]
    affected: int
    healthy: int = HEALTHY
    prepare: Callable[[Node], object] | None = None  # gets the affected node before its start


ROLES = {"leader": LEADER, "follower": FOLLOWER, "standby": STANDBY}
ROWS = {
    "none": Row("no fault", no_fault, STANDBY),
    "restarted": Row("leader is restarted", restarted, LEADER, prepare=Store),
    **{f"killed-{role}": Row(f"{role} is killed", killed, n) for role, n in ROLES.items()},
    **{f"vanished-{role}": Row(f"{role} vanishes", vanished, n) for role, n in ROLES.items()},
    **{f"hung-{role}": Row(f"{role}'s disk hangs", disk_hangs, n, prepare=lab.prepare_hung_disk)
       for role, n in ROLES.items()},
    **{f"slow-{role}": Row(f"{role}'s disk takes 200 ms", disk_is_slow, n, prepare=lab.prepare_slow_disk)
       for role, n in ROLES.items()},
    "consumer": Row("consumer's machine vanishes", consumer_vanished, FOLLOWER),
    "cut": Row(f"standby region is cut off for {DECISION_S} s", regions_cut, STANDBY),
    "lost-standby": Row("standby region is lost", region_lost, STANDBY),
    "lost-active": Row("active region is lost", region_lost, LEADER, STANDBY),
    "lost-after-cut": Row(f"active region is cut off, and lost {LAG_S} s later", region_cut_and_lost, LEADER, STANDBY),
}


def normal_after_s(producer: Producer, begun: float, ended: float) -> float | None:
    fast = 0
    waits = [wait for wait in producer.waits(begun) if wait[1] < ended]
    for i, (created, confirmed) in enumerate(waits):
        fast = fast + 1 if confirmed - created < NORMAL_S else 0
        if fast == NORMAL_RECEIPTS:
            return round(waits[i + 1 - fast][1] - begun, 2)
    return None


def measure(row: Row, barrier: Callable[[], None]) -> Result:
    """barrier() returns when the other clusters on this machine have started, too."""
    cluster = lab.RoutedCluster()
    if row.prepare:
        row.prepare(cluster[row.affected])
    cluster.begin()
    barrier()
    run = Run(cluster, cluster[row.affected], cluster[row.healthy])
    cluster.lead(cluster[LEADER])
    time.sleep(SERVED_S)  # a warm-up, so that the transfer is not measured
    wait_until(lambda: not run.unserved(), "all clients are served")
    for group in run.groups.values():
        expect_equal(group.machine.connected_to() | group.subscription.machine.connected_to(), {group.node.host},
                     "the node of the clients before the fault")
    before = run.healthy.node.status()
    expect_equal(before.leader, LEADER, "the leader before the fault")
    begun = time.monotonic()
    say("fault", "begins")
    with row.fault(run):
        while True:
            ended, unserved = time.monotonic(), run.unserved()
            # Plain datagrams cannot leave the affected node, so the fault does not wait for them.
            if ended - begun > (FAULT_S_MAX if set(unserved) - {"affected_udp"} else FAULT_S_MIN):
                break
            time.sleep(0.5)
        after = run.healthy.node.status()
    say("fault", f"ends; the term was {before.term} and is {after.term}; node {after.leader} leads")
    counts = run.count()
    pauses = {name: None if name in unserved else round(max(b - a for a, b in client.waits(begun) if a < ended), 2)
              for name, client in run.clients().items()}
    return {**counts, "pause_s": pauses, "commands": run.commands, "election": after.term != before.term,
            "normal_after_s": normal_after_s(run.healthy.producers["tcp"], begun, ended)}


def measure_datagrams(barrier: Callable[[], None]) -> Result:
    """Sends datagrams without ids to a standby between the loss of the active region and the failover."""
    from test_datagram_queue import send, stored  # only this row needs pytest

    cluster = lab.RoutedCluster()
    cluster.begin()
    barrier()
    standby = cluster[STANDBY]
    lab.vanish(cluster.region_with(cluster[LEADER]))
    with standby.net.inside():
        send(standby, range(DATAGRAMS))
    standby.cli("cluster", "failover", "--to", "2", "--yes")
    standby.ledger()
    cluster.together()
    numbers = stored(standby, "udp")
    return {"sent": DATAGRAMS, "lost": DATAGRAMS - len(set(numbers)), "doubled": len(numbers) - len(set(numbers))}
