"""kept_node.py - nodes that live in a directory which can be packed, moved and started again elsewhere.

Everything that such a node needs stands in its directory, its configuration too, with relative paths and
addresses of its own in 127.77.0.0/16: so the same directory starts again under another release.
tests/released/make.py writes such directories, and test_released.py opens them.
"""
import contextlib
import hashlib
import json
import os
import shutil
import socket
import tarfile
import time
from collections.abc import Iterator

import sluice
from sluice_cluster import Cluster
from sluice_node import (ROOT, WORK, Node, admin, batch_bytes, client_frame, ev, expect, field, number_field, trade,
                         wait_until, wire)


def take_log(node: Node, release: str, sample: str = "one") -> None:
    """Gives a new node the data directory of a release's sample."""
    with tarfile.open(os.path.join(ROOT, "tests/released/release-%s/%s.tar.xz" % (release, sample))) as archive:
        archive.extractall(node.data + "-sample")
    shutil.copytree(os.path.join(node.data + "-sample", sample, "data"), node.data, dirs_exist_ok=True)


def events_of(node, count=None):
    """The log's events as (index, slot, what its producer sent, was its id assigned), and a hash over them.
    The fields that Sluice adds to an event are left out, since a later release may add more."""
    events, total = [], hashlib.sha256()
    for index, slot, raw in node.tail(node.status().first_index):
        if len(events) == count:
            break
        e = ev.Event.FromString(raw)
        assigned = e.enrichment.id_assigned
        e.ClearField("enrichment")
        sent = e.SerializeToString()
        events.append((index, slot, sent, assigned))
        total.update(b"%d %d %d " % (index, slot, len(sent)) + sent)
    return events, total.hexdigest()


def answers_of(node):
    """What queries say, which use the indexes: counts, bars, and the risk scores above 0."""
    def rows(*args):
        return [json.loads(line) for line in node.cli("query", *args, "--json").stdout.splitlines()]
    return {"symbols": {row["symbol"]: row["events"] for row in rows("--group-by", "symbol")},
            "bars": [[row[k] for k in ("open", "high", "low", "close", "volume")]
                     for row in rows("--symbol", "SYM3", "--bars", "1d")],
            "risk": {row["ingestionId"]: row["risk"]
                     for row in rows("--where", '{"risk": [{"numeric": [">", 0]}]}')}}


def market_of(node):
    """Answers that need the index's long symbols and its kinds of cancels."""
    return [node.cli(*args, "--json").stdout.decode() for args in (
        ["query", "--symbol", "S" * 80, "--bars", "1d", "--type", "trade"],
        ["query", "--symbol", "S" * 80, "--bars", "1h", "--type", "bar"],
        ["query", "--source", "released", "--latest", "--columns", "symbol,time,price"])]


def saved_answers_of(node):
    return [node.cli(*args, "--json").stdout.decode()
            for args in (["query", "--latest", "--columns", "symbol,time,price"], ["book", "BOOK"])]


def gaps_of(node):
    """The first and last numbers of the open and of the closed gaps."""
    def ranges(*options):
        listed = json.loads(node.cli("gaps", "--json", *options, code=None).stdout)["gaps"]
        return [[int(g["first"]), int(g["last"])] for g in listed if options or g["state"] == "open"]
    return {"open": ranges(), "closed": ranges("--closed")}


def send_numbered(node, *numbers, when=None):
    """Batches of the producer `feed`, with one event each."""
    with node.stream() as s:
        for n in numbers:
            batch = batch_bytes([trade("feed", b"%d" % n, when=when)], seq=n, producer="feed")
            s.send(client_frame(2, number_field(1, 1) + field(2, batch)))
            expect(s.receipt().accepted == 1, "the batch", n, "is stored")


def restart_feed_in_outage(cluster: Cluster) -> None:
    """During an outage, the producer `feed` loses batch 6, and then restarts. Its second run has passed that number
    before node 2 replays its spill, so only node 2 can know of the loss."""
    node, first_ns = cluster[2], time.time_ns() - 10 ** 10
    cluster[1].insist("config", "set", "gaps.wait_ms", "10")
    cluster[1].insist("config", "set", "gaps.producers", "feed")
    cluster.lead(cluster[1])
    cluster.together()

    def send(to: Node, run: int, numbers: list[int], term: str) -> None:
        before = to.json("ledger")["events"]["total"][term]
        with socket.socket(type=socket.SOCK_DGRAM) as s:
            for n in numbers:
                event = trade("feed", b"%d.%d" % (run, n), when=first_ns + run * 10 ** 9 + n)
                s.sendto(batch_bytes([event], seq=n, producer="feed"), (to.host, to.port))
        wait_until(lambda: to.json("ledger")["events"]["total"][term] == before + len(numbers), "they are " + term)

    send(node, 1, [1, 2, 3], "committed")
    for n in (3, 1):
        cluster[n].kill()
    send(node, 1, [4, 5, 7, 8], "spilled")
    send(node, 2, [1, 2, 3], "spilled")
    node.stop()
    for n in (1, 3):
        cluster[n].start()
    send(cluster.leader(), 2, [4, 5, 6, 7, 8, 9], "committed")
    node.start()
    wait_until(lambda: not os.path.exists(node.data + "/spill"), "the spill is replayed")


@contextlib.contextmanager
def subscribed(node, **more):
    """A connection that has sent a Subscribe."""
    with node.stream(hello=False) as s:
        s.send(client_frame(1, wire.Hello(protocol=1, reads=True).SerializeToString()))
        s.next()
        s.send(client_frame(4, wire.Subscribe(**more).SerializeToString()))
        yield s


def read_to_end(s):
    """The events of a subscription that has an end."""
    events = []
    while True:
        frame = s.next()
        expect(frame is not None and frame.HasField("events"), "events, got", frame)
        events += frame.events.events
        if frame.events.end:
            return events


def acknowledge(node, name, count=0, **more):
    """Makes a named subscription, and acknowledges its first events."""
    with subscribed(node, name=name, session=1, from_first=True, **more) as s:
        wait_until(lambda: node.cli("subscription", "show", name, code=None).returncode == 0, "it has its name")
        events = []
        while len(events) < count:
            events += s.next().events.events
        if count:
            place = events[count - 1].enrichment.ingestion_id
            s.send(client_frame(5, wire.Ack(position=place).SerializeToString()))
            wait_until(lambda: b'"%s"' % place.encode() in node.cli("subscription", "show", name, "--json").stdout,
                       "the position is stored")
    wait_until(lambda: b"127." not in node.cli("subscription", "show", name, "--json").stdout, "nobody reads it")


@contextlib.contextmanager
def joined(node: Node, name: str) -> Iterator[None]:
    """Keeps a member in a consumer group, which holds all shares and commits nothing."""
    def holds_shares() -> bool:
        shown = node.cli("subscription", "show", name, "--json", code=None)
        return shown.returncode == 0 and all("member" in share for share in json.loads(shown.stdout))

    with subscribed(node, name=name, session=1, shares=2, from_first=True, group=wire.Membership()):
        wait_until(holds_shares, "the member holds the shares")
        yield


def feed_member(node: Node, name: str, **options) -> sluice.Subscription:
    """A member of a consumer group that reads the source `feed`."""
    client = sluice.Client("%s:%d" % (node.host, node.port))
    return client.subscribe(name, {"source": ["feed"]}, group=True, shares=4, start="first", **options)


def shares_of(node: Node) -> list[str]:
    """All stored fields of each share of the named subscriptions."""
    answer = next(node.ask(admin.AdminRequest(subscriptions=admin.SubscriptionsRequest(positions_only=True))))
    return [" ".join("%d=%s" % (key.number, value) for key, value in entry.position.ListFields())
            for entry in answer.subscriptions.subscriptions]


def kept_node(home, number, settings=None):
    """A node that runs in its directory. With `settings` it writes its configuration first."""
    host = "127.77.0.%d" % number
    node = Node(home, number, host + ":7401", host, 7400, kept=True)
    if settings is not None:
        node.configure({"data.dir": "./data", "admin.socket": "./admin.sock", "ingest.address": "[%s]" % host,
                        "ingest.port": node.port, "log.segment_bytes": "1MiB", "dedupe.memory_bytes_max": "16MiB",
                        "ledger.save_ms": 50, **settings})
    return node


def with_bucket(home, settings=()):
    """A node with `bucket` and `keys` in its directory. A bucket's path is absolute, so it is configured anew."""
    return kept_node(home, 1, {"node.id": 1, "archive.url": os.path.join(home, "bucket"),
                               "encryption.keys_file": os.path.join(home, "keys"), **dict(settings)})


class KeptCluster(Cluster):
    """Nodes 1 to n in directories below one; the ones from second_region on are of region 2."""

    def __init__(self, name, n, second_region=99, write=False, more=()):
        self.name, self.second_region = name, second_region
        self.members = {}
        for number in range(1, n + 1):
            settings = None
            if write:
                settings = {"node.id": number, "node.zone": "rack%d" % number,
                            "peer.listen": "127.77.0.%d:7401" % number,
                            "node.region": 2 if number >= second_region else 1, **dict(more)}
            self.members[number] = kept_node(os.path.join(WORK, name, str(number)), number, settings)


def dedupe_versions(home):
    """Of the dedupe index's files, which say their format behind eight bytes; empty while a merge removes one."""
    versions = set()
    for run in os.scandir(os.path.join(home, "data", "dedupe")):
        if not run.name.endswith(".run"):
            continue
        try:
            with open(run.path, "rb") as f:
                versions.add(f.read(12)[8])
        except FileNotFoundError:
            return set()
    return versions
