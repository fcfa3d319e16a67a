"""test_rolling.py - a rolling upgrade: nodes of each released commit beside nodes of this build, under load.

releases.py builds the earlier releases, and says when these cases are skipped.
"""
import contextlib
import glob
import json
import os
import pathlib
import re
import subprocess
import time

import pytest
import sluice
from archive_rig import freed
from kept_node import read_to_end, subscribed
from pages import command_words, expect_shown, section
from recorder import Pacer, Recorder, all_have_receipts, check_receipts, more_receipts, receipts, seeded
from releases import earlier, needs_releases
from rule_rig import ids, in_file, lines, put, reaches
from sluice_cluster import Cluster
from sluice_node import (BIN, WORK, Node, Stream, admin, client_frame, ev, expect, expect_equal, field, fields_of,
                         free_port, places, stored, trade, wait_until, wire)
from test_datagram_queue import send, spilled, stored as stored_sequences
from test_guides_runbook import run_loop
from test_spill import drained, isolate

LATER = {wire.NOT_LEADER, wire.OVERLOADED, wire.STOPPING, wire.REGION_UNREACHABLE}
seed, _ = seeded()
pytestmark = needs_releases


def begin(cluster, version):
    for m in cluster:
        m.binaries = earlier(version)
    cluster.start()
    cluster.init(1)
    cluster.healthy()


@contextlib.contextmanager
def load(cluster, durabilities, events_a_turn):
    """Recorders that send to these nodes. At the end all of their events have receipts, and all nodes have them."""
    recorders = [Recorder("load-%d" % n, lambda n=n: cluster[n].port, seed, LATER, durability)
                 for n, durability in durabilities.items()]
    pacer = Pacer(list(cluster), recorders, events_a_turn)
    pacer.start()
    for r in recorders:
        r.start()
        r.go.set()
    try:
        yield recorders
        for r in recorders:
            r.go.clear()
        all_have_receipts(recorders)
    finally:
        pacer.end.set()
        for r in recorders:
            r.end = True
    cluster.together()
    print("%d events have receipts" % sum(receipts(recorders)))


def guided(cluster, recorders, binaries, *way, old="0.3", has_new_formats=True):
    """Gives the nodes these binaries when and as `sluice cluster upgrade` says, and yields each one afterwards.
    `old` is what it calls the earlier release. Without new formats, there is no upgrade to finish."""
    def plan_when_safe():
        done = cluster[2].cli("cluster", "upgrade", "--json", *way, code=None)
        expect(done.returncode in (0, 1), done)
        return done.returncode == 0 and json.loads(done.stdout)

    while (plan := wait_until(plan_when_safe, "it is safe to go on"))["step"] == "node":
        expect_equal({m["node"]: m["release"] == old for m in plan["members"]},
                     {m.number: m.binaries != BIN for m in cluster}, "the releases")
        roles = [m["role"] for m in plan["members"] if not m["done"]]
        expect_equal(plan["next"]["role"], min(roles, key=["standby", "follower", "leader"].index), "the next node")
        member = cluster[plan["next"]["node"]]
        member.stop()
        meanwhile = cluster.running()[0].json("cluster", "upgrade", *way, code=1)
        expect(meanwhile["next"] is None and "node %d is silent" % member.number in str(meanwhile["waits"]), meanwhile)
        more_receipts([r for r in recorders if r.port() != member.port], 10)
        if way and old == "0.3":  # as docs/operate/upgrade.md says
            subprocess.run(["rm", "-rf", "log/latest", "log/books"], cwd=member.data, check=True)
        member.binaries = binaries
        member.start()
        more_receipts(recorders, 10)
        yield member
    last_step = "finish" if has_new_formats and not way else "done"
    expect_equal((plan["step"], {m.binaries for m in cluster}), (last_step, {binaries}), "the end")


def upgrade(cluster, recorders, member, binaries=BIN):
    member.stop()
    more_receipts([r for r in recorders if r.port() != member.port], 10)
    member.binaries = binaries
    member.start()
    cluster.healthy()
    more_receipts(recorders, 10)


def subscribe(member):
    """What a node says to a program that reads a subscription with a name."""
    with subscribed(member, name="first", session=1, from_first=True) as s:
        return s.next()


def refuses_names(member):
    """Nodes of the earlier release would refuse a log that has named subscriptions."""
    frame = subscribe(member)
    expect_equal(frame.error.code, wire.ERROR_NOT_READY, frame)
    expect("earlier release" in frame.error.message, frame.error.message)
    expect_equal(member.json("subscription", "list"), [], "named subscriptions")


def set_rule(member, code):
    return member.cli("rule", "set", "first", "--pattern", '{"source": ["none"]}', "--target",
                      "http://127.0.0.1:%d/" % member.port,
                      code=code)


def refuses_rules(member):
    """Nodes of the earlier release would refuse a log that has rules."""
    said = set_rule(member, 4).stderr
    expect(b"earlier release" in said, said)
    expect_equal(member.json("rule", "list"), [], "rules")


def set_greeting(member, code):
    """Sets a rule with a key that a leader of an earlier release could not read."""
    return member.cli("rule", "set", "greets", "--pattern", '{"source": ["none"]}', "--target",
                      "{mail: 'smtp://127.0.0.1:%d', from: a@example.org, to: a@example.org, ehlo: example.org}"
                      % member.port, code=code)


def refuses_earlier(cluster, version):
    """Such a node would refuse a log that has named subscriptions, and skip settings that it does not know."""
    late = cluster.member(7)
    late.binaries = earlier(version)
    late.start()
    done = cluster[1].cli("cluster", "add", late.place, code=4)
    expect(b"upgrade it first" in done.stderr, done.stderr)
    late.stop()
    del cluster.members[7]


def refuses_to_forget(member):
    """Nodes of the earlier release would refuse a log whose beginning has moved."""
    done = member.cli("log", "prune", "--before", "5", "--yes", code=4)
    expect(b"earlier release" in done.stderr, done.stderr)
    expect_equal(member.status().first_index, 1, "the log's beginning")


def kill_the_leader(cluster, recorders):
    leader = cluster.leader()
    leader.kill()
    cluster.leader()
    more_receipts([r for r in recorders if r.port() != leader.port], 10)
    leader.start()
    cluster.healthy()
    more_receipts(recorders, 10)


def upgrade_regions(cluster, recorders):
    # The standbys first, then the voters, the leader last: in between, each release leads the other.
    leader = cluster.leader()
    order = [m for m in reversed(list(cluster)) if m is not leader] + [leader]
    for member in order:
        if member is leader:  # a node of this build leads it
            if cluster.leader() is leader:
                leader.cli("cluster", "transfer")
            cluster.healthy()
            refuses_names(cluster[4])
            refuses_rules(cluster[4])
            expect(b"the key ehlo needs all nodes" in set_greeting(cluster[4], 4).stderr, "a new key of a rule")
            refuses_to_forget(cluster[4])
        upgrade(cluster, recorders, member)
        if member is order[3]:  # the voters are of both releases
            kill_the_leader(cluster, recorders)
        if member.number == 4:
            refuses_names(member)
            refuses_rules(member)
            cluster[1].cli("config", "set", "type.news", "65")
            refused = cluster[4].cli("config", "set", "risk.size", "0", code=4)  # the others would skip it for good
            expect(b"an earlier release" in refused.stderr, refused.stderr)
            again = trade("same", b"1", 7)
            with Stream(cluster[4].port) as s:
                first = places(s.batch([again]), 1)[0]
                # The leader is of the other release, and knows only that the bytes differ.
                other = b"".join(reversed(fields_of(again)))
                expect_equal(places(s.batch([other]), 1), [(*first[:2], "duplicate")], "the same in other bytes")
            with Stream(cluster[1].port) as s:
                expect_equal(places(s.batch([again]), 1), [(*first[:2], "duplicate")], "at a node of the other release")
    expect(subscribe(cluster[4]).events.events, "with all nodes of this build a subscription has a name")
    cluster[5].cli("config", "set", "risk.size", "0")
    set_rule(cluster[5], 0)
    expect(b"upgrade is not finished" in set_greeting(cluster[5], 4).stderr, "a new key of a rule")
    cluster[5].cli("cluster", "upgrade", "finish")
    set_greeting(cluster[5], 0)


def test_from_0_1():
    """two regions go from 0.1 to this build, node by node, while a leader is killed, and no receipt is lost"""
    cluster = Cluster("regions", 6, second_region=4)
    begin(cluster, "0.1")
    with load(cluster, {1: 0, 3: wire.REGION, 5: 0}, events_a_turn=300) as recorders:
        upgrade_regions(cluster, recorders)
        refuses_earlier(cluster, "0.1")
    for m in cluster:
        check_receipts(m, recorders)
        for setting in (b"type.news", b"risk.size"):
            expect(setting in m.cli("config", "get").stdout, setting, "is known at node", m.number)
        m.ledger()
    cluster[4].cli("log", "prune", "--before", "5", "--yes")
    cluster.together()
    expect_equal({m.status().first_index for m in cluster}, {5}, "the log's beginning")
    cluster.stop()
    for m in cluster:
        m.verify()


def test_upgrade_is_remembered():
    """nodes that have seen all members upgraded prune without one of them, unless they have seen it go back"""
    cluster = Cluster("remembered", 3, tls=False)
    begin(cluster, "0.1")

    def restart(member, binaries):
        member.stop()
        member.binaries = binaries
        member.start()

    def lose_the_third(upgraded):
        cluster.healthy()
        wait_until(lambda: all(os.path.exists(os.path.join(cluster[n].data, "upgraded")) == upgraded for n in (1, 2)),
                   "the others have seen its release")
        cluster[3].kill()
        for n in 1, 2:
            restart(cluster[n], BIN)
        return cluster.leader()

    for m in cluster:
        restart(m, BIN)
    lose_the_third(upgraded=True)
    cluster[3].binaries = earlier("0.1")
    cluster[3].start()
    refuses_to_forget(lose_the_third(upgraded=False))
    cluster[3].binaries = BIN
    cluster[3].start()
    leader = lose_the_third(upgraded=True)
    leader.insist("config", "set", "retention.days", "30")
    leader.insist("log", "prune", "--before", "5", "--yes")
    cluster.stop()


def test_earlier_node_is_not_added():
    """a cluster whose members all have this release takes no node of the last one, also while a member is dead"""
    cluster = Cluster("no-earlier", 3, tls=False)
    cluster.start()
    cluster.init(1)
    cluster.healthy()
    wait_until(lambda: all(os.path.exists(os.path.join(m.data, "upgraded")) for m in cluster), "all have met")
    cluster[3].kill()
    for n in 1, 2:
        cluster[n].stop()
        cluster[n].start()
    old = cluster.member(4)
    old.binaries = earlier("0.2")
    old.start()
    refusal = cluster.leader().cli("cluster", "add", old.place, code=4).stderr
    expect(b"upgrade it first" in refusal, "the refusal:", refusal)
    cluster.stop()


def read_and_acknowledge(member, session):
    """The ids of the events that the subscription `feed` has not acknowledged yet, and its position afterwards."""
    def feed():
        return member.json("subscription", "show", "feed")[0]

    def parts(position):
        return [] if position in ("", "first") else [int(n) for n in position.split("-")]

    with subscribed(member, name="feed", session=session, pattern='{"source": ["feed"]}', from_first=True,
                    to_now=True) as s:
        events = read_to_end(s)
        expect(events, "the subscription has no events")
        place = events[-1].enrichment.ingestion_id
        s.send(client_frame(5, wire.Ack(position=place).SerializeToString()))
        # The name moves on to the subscription's end, which may be a later record without its events.
        wait_until(lambda: parts(feed()["position"]) >= parts(place), "it has the position")
    wait_until(lambda: not feed()["held"], "the name is free")
    return [int(e.id) for e in events], feed()["position"]


def work(cluster, turn, leader, other):
    """Ten more events go through the rules and the subscription, and all before them is pruned. The commands and the
    reader use the node `other`. Each node, of whichever release, must then know the same."""
    leader.insist("cluster", "transfer", str(leader.number))
    numbers, first = list(range(10 * turn, 10 * turn + 10)), leader.status().commit_index
    stored(other.port, [trade("feed", b"%d" % n, n) for n in numbers])
    for m in cluster:
        reaches(m, "kept", delivered=numbers[-1] + 1)
        wait_until(lambda m=m: set(numbers) <= set(ids(x["event"] for x in lines(m, "deadletter", "list"))),
                   "node %d has the dead letters" % m.number)
    expect_equal(sorted(set(ids(in_file(leader, "kept.jsonl")))), list(range(numbers[-1] + 1)), "delivered events")
    read, place = read_and_acknowledge(other, turn + 1)
    expect_equal(read, numbers, "the subscription's events")
    other.insist("config", "set", "retention.days.quote", str(turn + 1))
    other.insist("log", "prune", "--before", str(first), "--yes")
    for m in cluster:
        wait_until(lambda m=m: m.status().first_index == first, "the log of node %d begins at %d" % (m.number, first))
        expect_equal(m.json("subscription", "show", "feed")[0]["position"], place, "the position")
        expect_equal(m.json("config", "get", "retention.days.quote")[0]["value"], str(turn + 1), "the setting")
    return first


def with_extra(member):
    """The reasons for which an event with unknown members is refused."""
    e = ev.Event.FromString(trade("extra", b"1"))
    e.extra.json = "{}"
    with member.stream() as s:
        return {x.reason for x in s.batch([e.SerializeToString()]).exceptions}


def refuses_extra(member):
    member.insist("config", "set", "type.x", "64")
    expect_equal(with_extra(member), {wire.UPGRADE_UNFINISHED}, "the reason")
    for words in (("config", "set", "envelope.region", "x"), ("config", "set", "admit._other", "drop"),
                  ("rule", "set", "x", "--pattern", '{"detail": {"a": [1]}}', "--target", "{file: x}"),
                  ("rule", "set", "x", "--pattern", "all", "--target",
                   "{flow: {StartAt: A, States: {A: {Type: Succeed}}}}"),
                  ("rule", "set", "x", "--pattern", "all", "--target", "{log: x, body: '{{extra.a}}'}")):
        expect(b"earlier release" in member.cli(*words, code=4).stderr, *words)
    said = member.cli("format", "set", "x", "-", text=b"fields: {type: t}", code=4).stderr
    expect(b"node 1 does not answer, or has an earlier release" in said, said)


def with_recent_parts(member, turn):
    """The reasons for which bars, cancels, corrections and longer values are refused. 0: the event is taken."""
    parts = [{"type": ev.BAR, "bar": {"length_ns": 1}}, {"symbol": "S" * 33}, {"trade": {"cancels": "1"}},
             {"trade": {"corrects": "1"}}, {"trade": {"trade_id": "7" * 33}}, {"trade": {"venue": "NYSE ARCA"}},
             {"trade": {"currency": "FDUSD"}}, {"type": ev.QUOTE, "quote": {"ask_venue": "NYSE ARCA"}},
             {"type": ev.ORDERBOOK, "orderbook": {"asks": [{"price": 1}] * 51}}]
    events = [ev.Event.FromString(trade("recent", b"%d-%d" % (turn, n))) for n in range(len(parts))]
    for e, part in zip(events, parts):
        e.trade.price = e.trade.size = 0  # a cancel with a price may be an earlier producer's trade
        e.MergeFrom(ev.Event(**part))
    with member.stream() as s:
        refused = [x.reason for x in s.batch([e.SerializeToString() for e in events]).exceptions]
    return set(refused + [0] * (len(parts) - len(refused)))


def refuses_recent_parts(member):
    expect_equal(with_recent_parts(member, 0), {wire.UPGRADE_UNFINISHED}, "the reason")
    said = [r["message"] for r in member.ledger()["refusals"] if r["source"] == "recent"]
    expect(said and all("node 1 does not answer, or has an earlier release" in m for m in said), said)
    said = member.cli("send", "--address", "127.0.0.1:%d" % member.port, "--generate", "1", "--types", "bar",
                      "--retry", "0", code=None).stdout
    expect(b"sluice ledger says why" in said, said)
    for key, value in ("admit.bar", "drop"), ("shadow.class._bar", "0"), ("retention.days.bar", "1"):
        expect(b"node 1" in member.cli("config", "set", key, value, code=4).stderr, key)
    for key, value in ("type.bar", "65"), ("class.bar", "0"):  # a user's type, which all nodes know
        member.insist("config", "set", key, value)


def test_any_bytes_in_the_field_extra():
    """0.2 stored `extra` and `bar` as unknown fields, so readers take what is no valid one for none"""
    fields = [b"\x60\x01", b"\x61" + bytes(8), b"\x65" + bytes(4), field(12, b""), field(12, b"\xff\xff"),
              field(12, field(1, b'{"a":')), field(12, field(1, b'{"\xff":1}') + b"\x10\x01"),
              field(12, b"\x10\x01"), b"\x68\x01", field(13, b"\xff"), field(13, b"\x08\x02")]
    node = Node("any-bytes")
    node.binaries = earlier("0.2")
    with node:
        stored(node.port, [trade("old", b"%d" % n) + f for n, f in enumerate(fields)])
    node.binaries = BIN
    with node:
        for words in (("query", "--json"), ("query",), ("query", "--shape", "envelope"),
                      ("query", "--shape", "original"), ("query", "--where", '{"extra": {"a": [{"exists": false}]}}'),
                      ("tail", "--from", "first", "--no-follow", "--json")):
            said = node.cli(*words).stdout
            expect(said.count(b"\n") == len(fields) and b"extra" not in said and b"open" not in said, words, said)
        expect_equal(node.cli("query", "--format", "csv").stdout.count(b"," * 14 + b"\n"), len(fields), "rows")


def test_bars():
    """0.2 refuses options of bars that it would ignore, and its indexes do not hide `sequence`"""
    node = Node("old-bars", log__segment_bytes="1MiB")
    node.binaries = earlier("0.2")
    now = time.time_ns()
    with node:
        for n in range(200, 0, -1):
            stored(node.port, [ev.Event(type=ev.TRADE, source="old", id=b"%d" % n, symbol="REV", timestamp_ns=now,
                                        trade=ev.Trade(price=n, size=1, sequence=n)).SerializeToString()])
        wait_until(lambda: glob.glob(node.data + "/log/*.idx"), "a segment has an index")
        for words in ("30s", "1w", "1m --vwap", "1m --session regular", "1m --conditions cta", "1m --type quote"):
            done = node.cli("query", "--bars", *words.split(), code=4)
            expect(done.stdout == b"" and b"does not know that kind of query" in done.stderr, words, done)
    said = node.cli("query", "--dir", node.data, "--bars", "1m", "--format", "csv").stdout
    expect(said.endswith(b",REV,1,200,1,200,200,200\n"), said)


def test_cancels():
    """no client hands a cancel or a correction to 0.2, which would store it as a trade"""
    node = Node("old-cancels")
    node.binaries = earlier("0.2")
    rows = [{"type": "trade", "source": "old", "id": str(n), "timestamp": time.time_ns(), "symbol": "U", "price": 1,
             "size": 1, **more} for n, more in enumerate(({"tradeId": "1"}, {"cancels": "1"}, {"corrects": "1"}))]
    with node, sluice.Client("127.0.0.1:%d" % node.port) as client:
        for row, retry in zip(rows, ("0", "0", "1")):
            done = subprocess.run([os.path.join(BIN, "sluice"), "send", "--json", "-", "--retry", retry, "--address",
                                   "127.0.0.1:%d" % node.port], input=json.dumps(row), capture_output=True, text=True,
                                  check=False)
            expect_equal(("upgrade_unfinished" in done.stdout.lower(), done.returncode != 0), (row != rows[0],) * 2,
                         done)
        result = client.send(rows, check=False)
        expect_equal((result.duplicates, [(r.row, r.reason) for r in result.refusals]),
                     (1, [(1, "UPGRADE_UNFINISHED"), (2, "UPGRADE_UNFINISHED")]), "Python's result")
        expect_equal(len(list(node.tail())), 1, "events")


def test_from_0_2():
    """three nodes go from 0.2 to this build with rules, a named subscription and pruning: each release leads"""
    out = os.path.join(WORK, "out")
    os.makedirs(os.path.join(out, "lost.jsonl"))  # no file can be written there
    cluster = Cluster("three", 3, rules__files_dir=out)
    begin(cluster, "0.2")
    one, two, three = cluster
    put(one, "kept", "feed", {"file": "kept.jsonl"})
    put(one, "lost", "feed", {"file": "lost.jsonl"}, retry={"attempts": 1}, breaker={"failures": 0})
    with load(cluster, {1: 0, 3: 0}, events_a_turn=1) as recorders:
        upgrade(cluster, recorders, three)
        work(cluster, 0, leader=one, other=three)
        work(cluster, 1, leader=three, other=one)
        upgrade(cluster, recorders, two)
        work(cluster, 2, leader=one, other=two)
        expect(b"the key ehlo needs all nodes" in set_greeting(two, 4).stderr, "a new key of a rule")
        refuses_extra(two)
        refuses_recent_parts(two)
        expect(b"node 1" in two.cli("config", "set", "log.packs", "on", code=4).stderr, "packs need all nodes")
        expect(b"node 1" in two.cli("config", "set", "gaps.producers", "*", code=4).stderr, "gaps need all nodes")
        upgrade(cluster, recorders, one)
        first = work(cluster, 3, leader=two, other=one)
        one.cli("cluster", "upgrade", "finish")
        set_greeting(one, 0)
        wait_until(lambda: not with_extra(two), "an event with unknown members is taken")
        wait_until(lambda: with_recent_parts(two, time.time_ns()) == {0}, "bars and longer values are taken")
    for m in cluster:
        check_receipts(m, recorders, first=first)
        m.ledger()
    wait_until(lambda: len({reaches(m, "lost")["deadLetters"] for m in cluster}) == 1, "all count the same letters")
    cluster.stop()
    for m in cluster:
        m.verify()


def test_from_0_3():
    """two regions go from 0.3 to this build, back, and up again while a leader is killed, and keep their trail"""
    cluster = Cluster("third", 6, second_region=4, audit__sign_interval_s=1)
    begin(cluster, "0.3")
    with load(cluster, {1: 0, 3: wire.REGION, 5: 0}, events_a_turn=30) as recorders:
        expect_equal(len(list(guided(cluster, recorders, BIN))), 6, "restarts")
        expect_equal(len(list(guided(cluster, recorders, earlier("0.3"), "--back"))), 6, "restarts")
        for step, member in enumerate(guided(cluster, recorders, BIN)):
            cluster.healthy()
            expect_equal(with_recent_parts(member, member.number), {0}, "bars and longer values")
            member.cli("config", "set", "no.such%d" % member.number, "1", code=4)
            if step == 3:  # the voters are of both releases
                kill_the_leader(cluster, recorders)
        cluster[5].cli("cluster", "upgrade", "finish")
    wait_until(lambda: cluster[4].json("cluster", "upgrade", code=None)["step"] == "done", "nothing is left to do")
    cluster[4].cli("cluster", "upgrade", "--back", code=4)
    for m in cluster:
        check_receipts(m, recorders)
        wait_until(lambda m=m: m.cli("audit", "list").stdout.count(b"no.such") == 6, "the trail is whole")
        expect(not {p["code"] for p in m.json("status")["problems"]} & {"proofs", "mixed_versions"}, "a problem")
    cluster.stop()
    for m in cluster:
        m.verify()


def test_from_0_4():
    """three nodes go from 0.4 to this build while a leader is killed; withdrawals wait, and all can go back"""
    cluster = Cluster("fourth", 3)
    begin(cluster, "0.4")
    with load(cluster, {1: 0, 3: 0}, events_a_turn=30) as recorders:
        for step, _ in enumerate(guided(cluster, recorders, BIN, old="0.4.0")):
            cluster.healthy()
            if step == 1:
                kill_the_leader(cluster, recorders)
        cluster[1].cli("withdraw", "undo", "1", code=4)
        expect_equal(len(list(guided(cluster, recorders, earlier("0.4"), "--back", old="0.4.0"))), 3, "restarts")
    for m in cluster:
        check_receipts(m, recorders)
        m.ledger()
    cluster.stop()
    for m in cluster:
        m.verify()


def peer_version(node):
    answer = next(node.ask(admin.AdminRequest(cluster_status=admin.ClusterStatusRequest())))
    return answer.cluster_status.self.peer_version


@pytest.mark.parametrize("release", ["0.5", "0.6", "0.7", "0.8"])
def test_from_a_recent_release(release):
    """three nodes go to this build and back; no node finishes the upgrade while another one is old"""
    cluster, version = Cluster("from-" + release, 3), release + ".0"
    begin(cluster, release)
    with Node("new-" + release) as new:
        has_new_formats = peer_version(new) > peer_version(cluster[1])

    def nobody_finishes():
        cluster.healthy()
        old = [b"node %d " % m.number for m in cluster if m.binaries != BIN]
        for m in cluster:
            said = m.cli("cluster", "upgrade", "finish", code=4).stderr
            expect(any(name in said for name in old), said)

    if has_new_formats:
        nobody_finishes()
    with load(cluster, {1: 0, 3: 0}, events_a_turn=30) as recorders:
        for step, _ in enumerate(guided(cluster, recorders, BIN, old=version, has_new_formats=has_new_formats)):
            if step < 2 and has_new_formats:
                nobody_finishes()
        if has_new_formats:
            expect_equal(len(list(guided(cluster, recorders, earlier(release), "--back", old=version))), 3, "restarts")
        else:  # `--back` takes the upgrade for finished
            for member in cluster:
                upgrade(cluster, recorders, member, earlier(release))
    for m in cluster:
        check_receipts(m, recorders)
        m.ledger()
    cluster.stop()
    for m in cluster:
        m.verify()


def test_default_receipts_beside_0_8():
    """each node waits for both regions from its own upgrade on, and keeps a `quorum` that 0.8 was told"""
    def durabilities():
        found = []
        for m in cluster:
            with Stream(m.port) as s:
                found.append(s.batch([trade("defaults", b"%d" % time.time_ns())]).durability)
        return found

    def has_setting(value):
        cluster[4].insist("config", "set", "durability.trade", value)
        wait_until(lambda: value.encode() in cluster[4].cli("config", "get", "durability.trade").stdout, "the setting")

    cluster = Cluster("defaults", 5, tls=False, second_region=4)
    begin(cluster, "0.8")
    cluster[4].insist("config", "set", "region.wait_ms", "30000")
    has_setting("quorum")
    cluster[4].stop()
    cluster[4].binaries = BIN
    cluster[4].start()
    cluster.healthy()
    cluster.together()
    expect_equal(durabilities(), [wire.QUORUM] * 5, "as chosen")
    has_setting("auto")
    expect_equal(durabilities(), [wire.REGION if m.number == 4 else wire.QUORUM for m in cluster], "the defaults")
    cluster.stop()


def test_groups_and_spills_beside_0_7():
    """a group continues under a leader of either release, and each release replays the other one's spill"""
    cluster = Cluster("edge", tls=False)
    begin(cluster, "0.7")
    old, new, spilling = cluster
    upgrade(cluster, [], new)

    def has_left(member):
        return not any(share["held"] for share in member.json("subscription", "show", "export"))

    for turn, (leader, other) in enumerate(((old, new), (new, old), (old, new))):
        cluster.lead(leader)
        numbers = list(range(10 * turn, 10 * turn + 10))
        stored(other.port, [trade("feed", b"%d" % n, n) for n in numbers])
        read = lines(other, "tail", "--group", "export", "--from", "first", "--count", "10")
        expect_equal([int(e["trade"].get("sequence", 0)) for e in read], numbers, "the group's events")
        wait_until(lambda: all(map(has_left, cluster)), "the member has left")

    for turn, (writer, reader) in enumerate(((earlier("0.7"), BIN), (BIN, earlier("0.7")))):
        expect_equal(spilling.binaries, writer, "the release that spills")
        cluster.lead(old)
        cluster.together()
        isolate(spilling, [new, old])
        send(spilling, range(100 * turn, 100 * turn + 100))
        wait_until(lambda: spilled(spilling) == 100, "the events are in the spill")
        spilling.stop()
        spilling.binaries = reader
        cluster.start()
        drained(spilling)
        cluster.together()
        expect_equal(stored_sequences(spilling, "udp"), list(range(100 * turn + 100)), "the datagrams' events")
    cluster.stop()


def test_a_newer_command_finishes_an_earlier_upgrade():
    node = Node("earlier-upgrade")
    node.binaries = earlier("0.6")
    node.start()
    node.stop()
    node.binaries = earlier("0.7")
    with node:
        expect(b"the upgrade to 0.7.0 is finished" in node.cli("cluster", "upgrade", "finish").stdout, "its release")
        expect(b"still runs release 0.7.0" in node.cli("cluster", "upgrade", "finish", code=4).stderr, "the next one")


def test_an_early_node_is_asked_for_the_next_step():
    """a node of 0.2 passes on only a part of each status, which still shows who is done"""
    cluster = Cluster("asked", tls=False)
    begin(cluster, "0.2")
    upgrade(cluster, [], cluster[3])
    wait_until(lambda: [m["done"] for m in cluster[1].json("cluster", "upgrade", code=None)["members"]]
               == [False, False, True], "node 3 is done")
    cluster.stop()


def test_gaps_are_off():
    """beside a member of 0.2, a node with a feed says why it tracks no gaps"""
    cluster = Cluster("feed", 3, tls=False)
    old, new = cluster[1], cluster[2]
    old.binaries = earlier("0.2")
    new.configure({**new.keys, "ingest.feeds.f.a.group": "239.1.1.1:%d" % free_port(),
                   "ingest.feeds.f.a.interface": "lo"})
    cluster.start()
    cluster.init(1)

    def blames_old(command):
        return b"gaps are not tracked, because node 1 " in new.cli(command, code=None).stdout
    wait_until(lambda: blames_old("status") and blames_old("gaps"), "status and gaps name the member")
    old.stop()
    old.binaries = BIN
    old.start()
    cluster.healthy()
    new.cli("cluster", "upgrade", "finish")
    wait_until(lambda: all(b"not tracked" not in new.cli(c, code=None).stdout for c in ("status", "gaps")),
               "the note is gone")
    cluster.stop()


def test_packs():
    """a log of 0.2 is packed only when an operator says so, and that release refuses it from then on"""
    node = Node("packs", log__segment_bytes="1MiB")
    node.binaries = earlier("0.2")
    with node, node.stream() as s:
        for i in range(400):
            s.batch([trade("old", b"%d" % i)])
    keys, node.binaries = node.keys, BIN
    node.configure({**keys, "log.pack_padded_after_s": 0})
    with node:
        threads = pathlib.Path("/proc/%d/task" % node.process.pid).glob("*/comm")
        expect("sluice-pack\n" not in [t.read_text() for t in threads], "the node does not pack")
        node.cli("cluster", "upgrade", "finish")
        node.cli("config", "set", "log.packs", "on")
        wait_until(lambda: len(list(pathlib.Path(node.data, "log").glob("0*.seg"))) == 1, "the segments are packed")
    node.configure(keys)
    node.binaries = earlier("0.2")
    node.launch()
    expect(node.ended() != 0 and "packs-need-a-later-release" in node.stderr(), node.stderr())

    def refused(*args):
        program = os.path.join(earlier("0.2", "sluice"), "sluice")
        done = subprocess.run([program, *args], capture_output=True, check=False)
        expect(done.stdout == b"" and done.returncode > 0 and b"damaged" in done.stderr, done)

    refused("query", "--dir", node.data, "--count")
    node.binaries = BIN
    node.configure({**keys, "archive.url": os.path.join(WORK, "packs-bucket"), "archive.local_days": 0,
                    "archive.delay_s_max": 1})
    with node:
        freed(node, 400)
        expect_equal(node.cli("query", "--count").stdout, b"400\n", "events")
        wait_until(lambda: not list(pathlib.Path(node.data, "log").glob("*.pack")), "the packs are removed")
        refused("backup", os.path.join(WORK, "packs-backup"), "--socket", node.socket)


def test_guide() -> None:
    """a partly upgraded cluster prints the page's plan, and the page's commands complete the upgrade"""
    page = "docs/operate/upgrade.md"
    cluster, text = Cluster("guide"), section(page, "Install the release")
    cluster[1].binaries = cluster[3].binaries = earlier("0.8")
    cluster.start()
    cluster.init()
    cluster.healthy()

    def plan_of_leader_1() -> str:
        cluster.lead(cluster[1])
        plan = run_loop(cluster[2], text)
        return plan if re.search(r"1 +leader", plan) else ""
    expect_shown(re.sub(r"node\d:", "127.0.0.1:", text), wait_until(plan_of_leader_1, "node 1 leads"))
    for node in cluster[3], cluster[1]:
        node.stop()
        node.binaries = BIN
        node.start()
        run_loop(node, text)
    [finish] = command_words(section(page, "Finish the upgrade"))
    cluster[2].insist(*finish)
    wait_until(lambda: cluster[2].json("cluster", "upgrade", code=None)["step"] == "done", "the upgrade is finished")
    cluster.stop()
