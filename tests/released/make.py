#!/usr/bin/python3
"""make.py - writes what every later release has to open and run (tests/e2e/releases/test_released.py).

    SLUICE_BIN=DIRECTORY_OF_THE_RELEASE'S_BINARIES tests/released/make.py tests/released/FOLDER [PART...]

Without a PART it writes all but `upgraded`, `scores`, `summaries`, `regions`, `packed_regions` and `schema_regions`.
These parts are archives, each with what the log held at the end (`expected.json`: the chain's digest, and a hash over
the place and bytes of every event). No event in them expires, and they have no certificates, so they do not age.

    one            a node alone: every type of event, assigned ids, settings, a policy, indexes, risk scores
    upgraded       in place of `one`: that of 0.1, as the binaries have taken it over. Its dedupe index has files,
                   which a new node writes only after tens of thousands of events
    pruned         a node whose first segments are removed, so that its settings are in the log's base alone; its backup
    restored       two directories restored to the middle of a backup: a node has run on one, and none on the other
    rules          rules, an alarm and dead letters, of which some are in a checkpoint, and the others only in the log
    paused         rules that a restore has paused, and a dead letter that does not age
    subscriptions  named subscriptions, with positions in a checkpoint and after it
    groups         a consumer group in a checkpoint, whose member has left, and one after it with held shares
    skips          groups with a skip, failures and a member's name, one in a checkpoint and one after it
    rollbacks      groups that await a rollback and were told of expired events, in a checkpoint and after it
    fixed          fixed consumers that await a rollback, and groups that have gone back, in a checkpoint and after it
    returned       three nodes after a failover, with a name that awaits a repeated rollback, also in a checkpoint
    flows          a mapping, events with further members, and a flow with an output, a dead letter and their traces
    gaps           open, recovered and accepted gaps, some of them in a checkpoint and a pack, and others after both
    streams        gaps of streams and rows of feeds, before and after a checkpoint, and a collector's spool
    wide           4,224 streams in a base, and the entry that drops the gaps of removed events after it
    archived       a pruned node with encrypted packs and stubs, its bucket (a directory), its backup, and their key
    stripes        a node with encrypted packs and stubs of version 2, its bucket, its backup, and their key
    summaries      only for 0.8: summaries that hide currencies and sale conditions, and a guessed last trade
    lost           a node that has accepted the loss of a pack, and its bucket
    table          bars, cancels, a long symbol and a deep book, some of them in a pack, and their Iceberg table
    typed          a table with two schemas, of which one has a file with an unknown field
    audit          the tree, signed checkpoints and the trail after a prune, with an auditor's keys and proofs
    joining        three nodes with a replacement in their checkpoints, and the new node, which lacks the log
    editions       a node, and its bucket with two editions of an old day of the trail
    saved          a node with the saved table of last events, and saved states of a book
    claims         a node that has pruned the records of its bucket's head and of its table's position
    homes          a node that knows where its directory lay, with its bucket and its table
    grants         three nodes, of which the last has a token in its file that the first has removed
    unfinished     a flow with more unfinished executions than the offsets of its lanes can list
    scores         only for 0.8: the indexes and risk scores of live trades and a backfill, none of them packed
    defaults       a schema with a declared default, a wrapper and a Duration, in a checkpoint and after it
    bodies         a node with a schema, and a pack whose stripe has the fields of its bodies
    schemas        a schema and a deleted one in a checkpoint, and a change after it
    dismissed      a dismissed gap in a checkpoint, and another one after it
    withdrawn      withdrawals in a checkpoint, and another one and an undo after it
    settled        a settled withdrawal in a checkpoint, and another one after it; a group that is newer than both
    narrow         a withdrawal by symbol and time in a checkpoint, and one by type and time after it
    long_list      more than 256 withdrawals, in a checkpoint and after it
    three          three nodes; one of them was killed under load
    spilled        three nodes; one of them has stopped with a spill, whose events the log lacks
    reopened       three nodes, with a gap that was reopened after a spill's replay
    heartbeats     three nodes; one of them has stopped with the numbers of heartbeats in its spill
    regions        two regions of three nodes, after a failover: what the lost region had alone is in orphans/
    packed_regions in place of `regions`: the nodes have packs, so their orphans are packed, too
    secret_regions the same with keys, so their orphans are encrypted
    schema_regions in place of `regions`: the lost region has also set a schema

The other parts record the interfaces:

    commands, cluster_commands, requests
                   run commands.txt, cluster.txt and requests.txt of the folder, and keep the answers' forms as JSON
    protocol       protocol.binpb, from the commit's proto/
    configuration  sluiced.yaml, with every key
"""
import contextlib
import glob
import json
import lzma
import os
import pathlib
import re
import shutil
import socket
import subprocess
import sys
import tarfile
import time
from collections.abc import Callable
from typing import Any

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "e2e/rigs"))
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "userspace/python"))

import archive_rig
import flow_rig
import proof_rig
import released_commands
import released_requests
import releases
import report_rig
import rule_rig
import schema_rig
import sluice
from kept_node import (KeptCluster, acknowledge, answers_of, dedupe_versions, events_of, feed_member, gaps_of,
                       kept_node, market_of, restart_feed_in_outage, saved_answers_of, send_numbered, shares_of,
                       with_bucket)
from sluice_node import (BIN, ROOT, WORK, Node, batch_bytes, client_frame, ev, expect, expect_equal, stored, trade,
                         wait_until, wire)
from wrong_clock import wrong_clock

NOT_KEPT = {"admin.sock", "stderr", "LOCK"}


def event(n: int) -> bytes:
    """One of each kind in turn, with all that an event can have."""
    e = ev.Event(source="released", id=b"%d" % n, symbol="SYM%d" % (n % 7), timestamp_ns=time.time_ns())
    kind = n % 4
    if kind == 0:
        e.type = ev.TRADE
        e.trade.price, e.trade.price_scale, e.trade.size, e.trade.venue = 18750 + n, 2, n, "XNAS"
        e.trade.aggressor = ev.SELL
    elif kind == 1:
        e.type = ev.QUOTE
        e.quote.bid_price, e.quote.ask_price, e.quote.price_scale = 18749, 18751 + n, 2
        e.quote.bid_size, e.quote.ask_size = 100, 200
    elif kind == 2:
        e.type = ev.ORDERBOOK
        e.orderbook.price_scale = 1
        for level in range(n % 20 + 1):
            e.orderbook.bids.add(price=1000 - level, size=level + 1)
            e.orderbook.asks.add(price=1001 + level, size=level + 2)
    else:
        e.type = 64
        e.custom.schema, e.custom.body = "imbalance", b"%d" % n
    if n % 5 == 0:
        e.attributes["note"] = "caf\u00e9 %d" % n
    if n % 9 == 0:
        e.traceparent = bytes(range(25))
    if n % 50 == 3:
        e.id = b""
    return e.SerializeToString()


def contents(node: Node) -> dict[str, Any]:
    """What test_released.py compares: the chain's digest, and every event with its place."""
    events, total = events_of(node)
    return {"events": len(events), "sha256": total, "digest": node.status().digest.hex()}


def pack(name: str, directory: str, expected: dict[str, Any], target: str) -> None:
    with open(os.path.join(directory, "expected.json"), "w", encoding="utf-8") as f:
        json.dump(expected, f, indent=1, sort_keys=True)

    def kept(entry: tarfile.TarInfo) -> tarfile.TarInfo | None:
        entry.uid = entry.gid = 0
        entry.uname = entry.gname = "root"
        if entry.name.endswith("-home") and name != "homes":  # or the unpacked directory would count as a copy
            return None
        return None if os.path.basename(entry.name) in NOT_KEPT else entry

    path = os.path.join(target, name + ".tar.xz")
    with lzma.open(path, "wb", preset=9) as packed, tarfile.open(fileobj=packed, mode="w") as archive:
        archive.add(directory, arcname=name, filter=kept)
    print("%s: %d bytes, %s" % (path, os.path.getsize(path), expected))
    shutil.rmtree(directory)


def keep_events(node: Node) -> None:
    """The events stay, however old the archive gets."""
    node.insist("config", "set", "retention.days", "0")


def fill_until_checkpoint(node: Node) -> None:
    index, n = node.status().commit_index, 0
    with node.stream() as s:
        while node.status().checkpoint_index <= index:
            s.batch([trade("filler", b"%d" % (n := n + 1))])


def one(target: str) -> None:
    home = os.path.join(WORK, "one")
    node = kept_node(home, 1, {"node.id": 1})
    node.start()
    keep_events(node)
    node.cli("config", "set", "type.imbalance", "64")
    node.cli("config", "set", "skew.past_ms", "86400000")
    node.cli("xdp", "policy", "set", "source", "192.0.2.66", "deny")
    with node.stream() as s:
        for n in range(600):
            expect_equal(s.batch([event(n)]).accepted, 1, "accepted")
        for begin in range(600, 1400, 100):
            expect_equal(s.batch([event(n) for n in range(begin, begin + 100)]).accepted, 100, "accepted")
    node.stop()  # the checkpoint and the dedupe index are on disk
    node.start()
    with node.stream() as s:
        expect_equal(s.batch([event(n) for n in range(1400, 1500)]).accepted, 100, "accepted")
    node.ledger()
    wait_until(lambda: node.cli("index", "verify", node.data, code=None).returncode == 0, "the indexes are written")
    expected = {**contents(node), "answers": answers_of(node)}
    node.kill()
    pack("one", home, expected, target)


def upgraded(target: str) -> None:
    with tarfile.open(os.path.join(os.path.dirname(os.path.abspath(__file__)), "release-0.1", "one.tar.xz")) as archive:
        archive.extractall(WORK)
    home = os.path.join(WORK, "one")
    node = kept_node(home, 1)
    node.start()
    wait_until(lambda: dedupe_versions(home) == {2}, "the dedupe index in the present format")
    expected = contents(node)
    node.stop()
    pack("one", home, expected, target)


def pruned(target: str) -> None:
    home = os.path.join(WORK, "pruned")
    node = kept_node(home, 1, {"node.id": 1})
    node.start()
    node.cli("config", "set", "type.imbalance", "64")
    keep_events(node)
    with node.stream() as s:
        for n in range(450):  # some 190 fill a segment
            expect_equal(s.batch([event(n)]).accepted, 1, "accepted")
    node.cli("log", "prune", "--before", "250", "--yes")
    wait_until(lambda: "0000000000000001-0000000000000001.seg" not in os.listdir(os.path.join(node.data, "log")),
               "the first segment is gone")
    with contextlib.chdir(home):  # the node names its data directory by a relative path
        node.cli("backup", "backup")
    expected = contents(node)
    node.kill()
    pack("pruned", home, expected, target)


def restored(target: str) -> None:
    home = os.path.join(WORK, "restored")
    node, backup = kept_node(home, 1, {"node.id": 1}), os.path.join(home, "backup")
    node.start()
    node.cli("config", "set", "type.imbalance", "64")
    with node.stream() as s:
        indexes = [s.batch([event(n)]).index for n in range(30)]
    with contextlib.chdir(home):
        node.cli("backup", "backup")
    node.stop()
    shutil.rmtree(node.data)
    for name in ("data", "unused"):
        node.cli("restore", "--from", backup, "--to", os.path.join(home, name), "--at", str(indexes[19]))
    shutil.rmtree(backup)
    node.start()  # a restored log keeps all events
    unused = contents(node)
    with node.stream() as s:
        expect_equal(s.batch([event(n) for n in range(100, 110)]).accepted, 10, "accepted")
    expected = {**contents(node), "unused": unused, "epoch": node.status().epoch}
    node.kill()
    pack("restored", home, expected, target)


def subscriptions(target: str) -> None:
    home = os.path.join(WORK, "subscriptions")
    node, feed = kept_node(home, 1, {"node.id": 1}), '{"source": ["feed"]}'
    node.start()
    keep_events(node)
    with node.stream() as s:
        for begin in (0, 10):
            s.batch([trade("feed", b"%d" % n, n) for n in range(begin, begin + 10)])
    acknowledge(node, "early", 4, pattern=feed)
    acknowledge(node, "unread", pattern=feed)
    acknowledge(node, "shared", 3, pattern=feed, share=0, shares=2)
    fill_until_checkpoint(node)
    acknowledge(node, "late", 13, pattern=feed)
    acknowledge(node, "shared", 1, pattern=feed, share=1, shares=2)
    acknowledge(node, "deleted", pattern=feed)
    node.cli("subscription", "delete", "deleted")
    expected = contents(node)
    node.kill()
    pack("subscriptions", home, expected, target)


def groups(target: str) -> None:
    home = os.path.join(WORK, "groups")
    node = kept_node(home, 1, {"node.id": 1})

    def commit(name: str, batch: Any) -> None:
        batch.commit()
        wait_until(lambda: node.json("subscription", "show", name)[0]["position"] != "first", "the commit is stored")

    node.start()
    keep_events(node)
    with node.stream() as s:
        s.batch([trade("feed", b"%d" % n, n) for n in range(20)])
    for batch in feed_member(node, "early").batches(size=4):
        commit("early", batch)
        break
    wait_until(lambda: not node.json("subscription", "show", "early")[0]["held"], "the member has left")
    fill_until_checkpoint(node)
    for batch in feed_member(node, "late").batches(size=13):
        commit("late", batch)
        node.kill()
        break
    node.start()
    expected = {**contents(node), "shares": shares_of(node)}
    node.kill()
    pack("groups", home, expected, target)


def skips(target: str) -> None:
    home = os.path.join(WORK, "skips")
    node = kept_node(home, 1, {"node.id": 1})

    def fail_and_skip(name: str) -> None:
        for _ in range(3):
            with contextlib.closing(feed_member(node, name)) as member:
                bad = next(iter(member.batches(size=4)))[3]
            wait_until(lambda: not node.json("subscription", "show", name)[0]["held"], "the member has left")
        node.cli("subscription", "skip", name, str(bad.ingestion_id))
        node.cli("tail", "--group", name + "-tail", "--member-name", "web-1", "--from", "first", "--count", "1")
        wait_until(lambda: not node.json("subscription", "show", name + "-tail")[0]["held"], "the tail has left")

    node.start()
    keep_events(node)
    with node.stream() as s:
        s.batch([trade("feed", b"%d" % n, n) for n in range(20)])
    fail_and_skip("early")
    fill_until_checkpoint(node)
    fail_and_skip("late")
    expected = {**contents(node), "shares": shares_of(node)}
    node.kill()
    pack("skips", home, expected, target)


def rollbacks(target: str) -> None:
    home = os.path.join(WORK, "rollbacks")
    node, backup = kept_node(home, 1, {"node.id": 1}), os.path.join(home, "backup")
    three_days_s = 3 * 86400

    def send(*numbers: int, age_s: int = 0) -> None:
        """Stores one record, in which the odd numbers are quotes."""
        quote, deal = {"type": "quote", "bid_price": "1", "ask_price": "2"}, {"price": "1", "size": "1"}
        sluice.Client("%s:%d" % (node.host, node.port)).send(
            [{"id": n, "time": time.time_ns() - age_s * 10 ** 9, "symbol": "S", **(quote if n % 2 else deal)}
             for n in numbers], source="feed")

    def leave_at_report(name: str) -> list[int]:
        """Returns the ids that the member has committed before the report."""
        committed = []
        with contextlib.suppress(sluice.RetentionError), contextlib.closing(feed_member(node, name)) as member:
            for batch in member.batches():
                batch.commit()
                committed += [int(str(event.id)) for event in batch]
        wait_until(lambda: not node.json("subscription", "show", name)[0]["held"], "the member has left")
        return committed

    generations: list[str] = []
    node.start(wrong_clock(-three_days_s))
    keep_events(node)
    for first in range(0, 20, 4):
        send(*range(first, first + 4), age_s=three_days_s)
    with contextlib.chdir(home):
        node.cli("backup", "backup")
    with contextlib.closing(feed_member(node, "lost", on_assign=lambda a: generations.append(a.generation))) as member:
        next(iter(member))
    node.stop()
    shutil.rmtree(node.data)
    node.cli("restore", "--from", backup, "--to", node.data)
    shutil.rmtree(backup)
    node.start()
    send(20)
    for name in "early", "late":  # new names, whose members have results from before the restore
        with contextlib.closing(feed_member(node, name, last_generation=generations[-1])) as member:
            next(iter(member.batches()))
    node.cli("config", "set", "retention.days.quote", "1", "--yes")
    node.cli("log", "prune", "--confirm-clock", "--yes")
    wait_until(lambda: int(node.cli("query", "--count").stdout) == 11, "the quotes have expired")
    early = leave_at_report("early")
    fill_until_checkpoint(node)
    expected = {"committed": {"early": early, "late": leave_at_report("late")}, "shares": shares_of(node)}
    node.kill()
    pack("rollbacks", home, expected, target)


def fixed(target: str) -> None:
    home = os.path.join(WORK, "fixed")
    node, backup = kept_node(home, 1, {"node.id": 1}), os.path.join(home, "backup")

    def send(*numbers: int) -> None:
        with node.stream() as s:
            s.batch([trade("feed", b"%d" % n, n) for n in numbers])

    def read_one(subscription: sluice.Subscription) -> None:
        with contextlib.closing(subscription), contextlib.closing(iter(subscription.batches(size=1))) as batches:
            next(batches).commit()
        wait_until(lambda: not any(s["held"] for s in node.json("subscription", "list")), "the reader has left")

    def go_on(name: str) -> None:
        """Leaves a fixed consumer before its rollback, and a copy of a group that has gone back."""
        read_one(sluice.Client("%s:%d" % (node.host, node.port)).subscribe(name, {"source": ["feed"]}))
        node.cli("subscription", "create", name + "-group", "--from", "ahead")
        with contextlib.closing(feed_member(node, name + "-group", last_generation=generations[-1])) as member:
            next(iter(member.batches()))
        wait_until(lambda: not any(s["held"] for s in node.json("subscription", "list")), "the member has left")

    generations: list[str] = []
    node.start()
    keep_events(node)
    send(0, 1, 2, 3)
    for name in "early", "late":
        read_one(sluice.Client("%s:%d" % (node.host, node.port)).subscribe(name, {"source": ["feed"]}, start="first"))
    with contextlib.chdir(home):
        node.cli("backup", "backup")
    read_one(feed_member(node, "lost", on_assign=lambda a: generations.append(a.generation)))
    node.stop()
    shutil.rmtree(node.data)
    node.cli("restore", "--from", backup, "--to", node.data)
    shutil.rmtree(backup)
    node.start()
    send(4)
    read_one(feed_member(node, "ahead"))
    node.cli("subscription", "seek", "ahead", "--to", "now")
    send(5)
    go_on("early")
    fill_until_checkpoint(node)
    go_on("late")
    expected = {"shares": shares_of(node)}
    node.kill()
    pack("fixed", home, expected, target)


def rules(target: str) -> None:
    home = os.path.join(WORK, "rules")
    node = kept_node(home, 1, {"node.id": 1, "rules.files_dir": "./out"})
    os.mkdir(os.path.join(home, "out"))
    os.mkdir(os.path.join(home, "out", "lost.jsonl"))  # no file can be written there
    node.start()
    keep_events(node)
    rule_rig.put(node, "kept", "feed", {"file": "kept.jsonl"})
    rule_rig.put(node, "lost", "feed", {"file": "lost.jsonl"}, retry={"attempts": 1}, breaker={"failures": 0})
    rule_rig.put(node, "errors", "", {"file": "alarms.jsonl"}, alarm="errors > 10 in 1s, 2 times")
    rule_rig.reaches(node, "errors", state="ok")
    with node.stream() as s:
        s.batch([trade("feed", b"%d" % n, n) for n in range(5)])
        rule_rig.reaches(node, "lost", deadLetters=5)
        fill_until_checkpoint(node)
        rule_rig.put(node, "paused", "feed", {"file": "paused.jsonl"})
        node.cli("rule", "disable", "paused")
        s.batch([trade("feed", b"%d" % n, n) for n in range(5, 8)])
    rule_rig.reaches(node, "lost", deadLetters=8)
    rule_rig.reaches(node, "kept", delivered=8)
    node.cli("deadletter", "drop", "--where", '{"symbol": ["SYM2"]}', "--yes")
    expected = contents(node)
    lasting = ("enabled", "definition", "delivered", "failedAttempts", "failed", "deadLetters")
    expected["rules"] = {name: {key: value for key, value in rule_rig.reaches(node, name).items() if key in lasting}
                         for name in ("kept", "lost", "paused", "errors")}
    expected["letters"] = [{key: x[key] for key in ("ingestionId", "rule", "attempts", "endedTimeNs", "error")}
                           for x in rule_rig.lines(node, "deadletter", "list")]
    node.kill()
    shutil.rmtree(os.path.join(home, "out"))
    pack("rules", home, expected, target)


def paused(target: str) -> None:
    home, origin = os.path.join(WORK, "paused"), Node("unpaused", rules__files_dir=WORK, log__segment_bytes="1MiB")
    origin.start()
    rule_rig.put(origin, "lost", "feed", {"udp": "127.0.0.1:1"}, retry={"attempts": 1})
    rule_rig.put(origin, "off", "feed", {"file": "off.jsonl"}, enabled=False, history=True)
    rule_rig.send(origin, "feed", [0])
    rule_rig.reaches(origin, "lost", deadLetters=1)
    origin.stop()
    node = kept_node(home, 1, {"node.id": 1})
    origin.cli("restore", "--from", origin.data, "--to", node.data)
    node.start()
    fill_until_checkpoint(node)
    expected = contents(node)
    node.kill()
    pack("paused", home, expected, target)


def flows(target: str) -> None:
    home = os.path.join(WORK, "flows")
    node = kept_node(home, 1, {"node.id": 1})
    node.start()
    keep_events(node)
    node.cli("config", "set", "type.checked", "64")
    node.cli("format", "set", "feed", "-",
             text=b"fields: {type: kind, source: {value: feed}, id: n, symbol: s, price: p}")
    rule_rig.put(node, "check", "feed", flow_rig.flow(flow_rig.machine(
        Desk={"Type": "Choice", "Default": "Known",
              "Choices": [{"Variable": "$.extra.desk", "IsNull": True, "Next": "Unknown"}]},
        Known={"Type": "Pass", "InputPath": "$.extra.desk", "End": True},
        Unknown={"Type": "Fail", "Error": "NoDesk"})),
        pattern={"source": ["feed"], "type": ["trade"]}, on_success={"log": "checked"})
    for form, text in (("feed", '{"kind": "trade", "n": 1, "s": "A", "p": 1.50, "desk": {"limit": [1e400, 0.10]}}'),
                       ("feed", '{"kind": "trade", "n": 2, "s": "A", "p": 2, "desk": null}'),
                       ("open", '{"type": "heartbeat", "n": 17}'), ("open", '{"type": "trade", "note": "no price"}')):
        node.cli("send", "--json", "-", "--format", form, "--address", "%s:%d" % (node.host, node.port),
                 text=text.encode())
    rule_rig.reaches(node, "check", delivered=1, deadLetters=1)
    steps = flow_rig.execution(node, "feed", 2, "failed")["steps"]
    fill_until_checkpoint(node)
    expected = {**contents(node), "steps": steps, "mapping": node.cli("format", "show", "feed").stdout.decode()}
    node.kill()
    pack("flows", home, expected, target)


def has_pack(node: Node) -> bool:
    return any(name.endswith(".pack") for name in os.listdir(os.path.join(node.data, "log")))


def gaps(target: str) -> None:
    home = os.path.join(WORK, "gaps")
    node = kept_node(home, 1, {"node.id": 1, "log.pack_padded_after_s": 0})
    node.start()
    keep_events(node)
    node.cli("config", "set", "gaps.wait_ms", "10")
    node.cli("config", "set", "gaps.producers", "feed")
    send_numbered(node, 1, 5, 9, when=(when := time.time_ns()))
    wait_until(lambda: gaps_of(node)["open"] == [[2, 4], [6, 8]], "two gaps")
    send_numbered(node, 3, when=when)
    node.cli("gaps", "accept", "feed", "7")
    fill_until_checkpoint(node)
    wait_until(lambda: has_pack(node), "a pack")
    send_numbered(node, 12)
    wait_until(lambda: gaps_of(node)["open"] == [[2, 2], [4, 4], [10, 11]], "a third gap")
    expected = {**contents(node), "gaps": gaps_of(node), "sources": node.json("gaps", "--runs")["runs"][0]["sources"]}
    node.kill()
    pack("gaps", home, expected, target)


def streams(target: str) -> None:
    home, part = os.path.join(WORK, "streams"), report_rig.part
    with kept_node(home, 1, {"node.id": 1}) as node:
        keep_events(node)
        report_rig.commit(node, part("x/n", 1, 2), part("x/n", 9, 9), part("x/forgotten", 1, 1),
                          part("x/t", 1000, 1999, is_time=True, is_missing=True), state={"name": "early"})
        fill_until_checkpoint(node)
        with node.stream() as s:  # they share entries
            s.send(b"".join(report_rig.frame(part("x/n", n, n, only_closes=True), state={"name": "late"})
                            for n in (3, 4, 5, 6)))
            wait_until(lambda: gaps_of(node)["open"] == [[7, 8], [1000, 1999]], "two gaps")
        node.cli("gaps", "forget", "x/forgotten")
        expected = {"gaps": gaps_of(node), "covered": report_rig.covered(node)}
    with report_rig.collected(node, home + "/state") as x:
        expected["spooled"] = [x.trade().number]
        wait_until(lambda: any(b"/trades" in p.read_bytes() for p in pathlib.Path(home).glob("**/*.v1")), "a spool")
    pack("streams", home, expected, target)


def wide(target: str) -> None:
    home = os.path.join(WORK, "wide")
    with kept_node(home, 1, {"node.id": 1}) as node:
        keep_events(node)
        report_rig.commit_streams(node, 4224)
        report_rig.lose_batches(node, 512)
        report_rig.prune_all(node)
        wait_until(lambda: node.status().gaps.gaps == 0, "the gaps are dropped")
        wait_until(lambda: os.path.exists(node.data + "/log/base"), "the log has a base")
    pack("wide", home, {"streams": 4224, "accepted": 512}, target)


def write_keys(*homes: str) -> None:
    key = os.urandom(32).hex()
    for home in homes:
        with open(os.open(os.path.join(home, "keys"), os.O_WRONLY | os.O_CREAT, 0o600), "w", encoding="ascii") as f:
            f.write("test %s\n" % key)


def archived(target: str) -> None:
    home = os.path.join(WORK, "archived")
    os.makedirs(os.path.join(home, "bucket"))
    write_keys(home)
    for days, numbers in ((0, range(300)), (36500, range(300, 600))):  # the later events stay on the node
        node = with_bucket(home, {"archive.local_days": days, "archive.delay_s_max": 1, "log.pack_padded_after_s": 0,
                                  "audit.sign_interval_s": 1})
        node.start()
        keep_events(node)
        node.cli("config", "set", "type.imbalance", "64")
        if days:
            node.cli("log", "prune", "--before", "250", "--yes")
        with node.stream() as s:
            index = [s.batch([event(n)]).index for n in numbers][-1]
        (archive_rig.archived if days else archive_rig.freed)(node, index)
        if not days:
            node.stop()
    wait_until(lambda: {".pack", ".stub"} <= {os.path.splitext(n)[1] for n in os.listdir(node.data + "/log")}, "a pack")
    wait_until(lambda: os.path.exists(home + "/bucket/first.json"), "the bucket knows the log's beginning")
    wait_until(lambda: glob.glob(home + "/bucket/catalog/*.gone"), "a pack is marked for removal")
    wait_until(lambda: glob.glob(home + "/bucket/tree/%020d-*.tiles" % 2), "the bucket has the tiles")
    with contextlib.chdir(home):
        node.cli("backup", "backup", "--config", node.config)
    expected = {**contents(node), "answers": answers_of(node)}
    node.stop()
    pack("archived", home, expected, target)


def stripes(target: str) -> None:
    home = os.path.join(WORK, "stripes")
    os.makedirs(os.path.join(home, "bucket"))
    write_keys(home)
    for days, first in ((0, 0), (36500, 600)):  # the later events stay on the node
        with with_bucket(home, {"archive.local_days": days, "archive.delay_s_max": 1, "log.pack_after_s": 0}) as node:
            keep_events(node)
            node.cli("config", "set", "type.imbalance", "64")
            index = stored(node.port, [event(n) for n in range(first, first + 600)], host=node.host).index
            (archive_rig.archived if days else archive_rig.freed)(node, index)
            if days:
                wait_until(lambda: 2 in archive_rig.pack_versions(node.data), "a local pack has a stripe")
                with contextlib.chdir(home):
                    node.cli("backup", "backup", "--config", node.config)
                expected = {**contents(node), "answers": answers_of(node)}
    pack("stripes", home, expected, target)


def summaries(target: str) -> None:
    def store(symbol: str, *trades: Any) -> int:
        events = [ev.Event(type=ev.TRADE, source=symbol, id=b"%d" % n, symbol=symbol, timestamp_ns=minute_ns + n,
                           trade=t).SerializeToString() for n, t in enumerate(trades)]
        return int(stored(node.port, events, host=node.host).index)

    home, minute_ns = os.path.join(WORK, "summaries"), time.time_ns() // 60_000_000_000 * 60_000_000_000
    odd_lots = [ev.Trade(price=1, size=1, currency=currency, conditions="I") for currency in ("GBX", "EUR")]
    os.makedirs(os.path.join(home, "bucket"))
    write_keys(home)
    with with_bucket(home, {"archive.local_days": 0, "archive.delay_s_max": 1}) as node:
        keep_events(node)
        archive_rig.freed(node, store("ARCHIVED", *odd_lots))
    with with_bucket(home, {"archive.local_days": 36500, "archive.delay_s_max": 3600}) as node:
        store("LOCAL", *odd_lots)
        store("GUESS", ev.Trade(price=10, size=1), ev.Trade(price=999, size=500, corrects="5001"))
        expect_equal(node.json("query", "--latest", "--symbol", "GUESS", "--type", "trade")["price"], 999, "the guess")
        with contextlib.suppress(FileNotFoundError):
            os.unlink(node.data + "/log/latest")
        while not os.path.exists(node.data + "/log/latest"):
            stored(node.port, [trade("filler", os.urandom(4).hex().encode()) for _ in range(20)], host=node.host)
        fill_until_checkpoint(node)
    pack("summaries", home, {}, target)


def lost(target: str) -> None:
    home = os.path.join(WORK, "lost")
    os.makedirs(os.path.join(home, "bucket"))
    write_keys(home)
    node = with_bucket(home, {"archive.local_days": 0, "archive.delay_s_max": 1})
    sent, index = {}, {}
    node.start()
    keep_events(node)
    for source in "before", "lost", "after":
        sent[source] = trade(source, b"1")
        with node.stream() as s:
            index[source] = s.batch([sent[source]]).index
        archive_rig.freed(node, index[source])
    node.stop()
    for path in glob.glob(home + "/bucket/*/0*-0*"):
        first, last = map(int, os.path.basename(path).split("-")[:2])
        if first <= index["lost"] <= last:
            os.unlink(path)
    node.start()
    archive_rig.problem(node, "no good pack")
    node.cli("archive", "accept-loss", str(index["lost"]), "--yes")
    node.stop()
    pack("lost", home, {source: raw.hex() for source, raw in sent.items()}, target)


def table(target: str) -> None:
    home = os.path.join(WORK, "table")
    os.makedirs(os.path.join(home, "warehouse"))
    # A table names its files by absolute paths, and this one holds wherever the node runs.
    node = kept_node(home, 1, {"node.id": 1, "log.pack_padded_after_s": 0, "table.url": "/proc/self/cwd/warehouse",
                               "table.delay_s_max": 1})
    node.start()
    keep_events(node)
    levels = [{"price": 5000 - i, "size": 1} for i in range(1000)]
    for day in ("2024-01-02", "2024-01-03"):
        events: list[dict[str, Any]] = [
            {"type": "trade", "price": 10, "size": 1, "tradeId": "a", "sequence": 2, "currency": "FDUSD"},
            {"type": "trade", "price": 11, "size": 2, "tradeId": "b", "sequence": 1, "venue": "NYSE ARCA"},
            {"type": "trade", "price": 99, "size": 4, "tradeId": "c", "sequence": 3},
            {"type": "trade", "cancels": "c"},
            {"type": "bar", "open": 1, "high": 3, "low": 1, "close": 2, "volume": 6, "length": "1m"},
            {"type": "bar", "open": 1, "high": 3, "low": 1, "close": 2, "volume": 7, "length": "1m"},
            {"type": "orderbook", "bids": levels, "isSnapshot": True}]
        lines = [json.dumps({**e, "source": "released", "id": f"{day}/{i}", "symbol": "S" * 80,
                             "timestamp": day + "T15:00:00Z"}) for i, e in enumerate(events)]
        node.cli("send", "--history", "--json", "-", "--address", f"{node.host}:{node.port}",
                 text="\n".join(lines).encode())
        if not has_pack(node):
            fill_until_checkpoint(node)
            wait_until(lambda: has_pack(node), "a pack")
        node.cli("table", "status", "--wait")
    expected = {**contents(node), "market": market_of(node)}
    node.stop()
    pack("table", home, expected, target)


def typed(target: str) -> None:
    home = os.path.join(WORK, "typed")
    os.makedirs(os.path.join(home, "warehouse"))
    with kept_node(home, 1, {"node.id": 1, "table.url": "/proc/self/cwd/warehouse", "table.delay_s_max": 1}) as node:
        keep_events(node)
        whole = schema_rig.execution(firm := schema_rig.Proto(), 1)
        firm.register(node, "known")
        schema_rig.Proto(schema_rig.FIRM.replace("optional uint32 trader = 11;", "")).register(node, "unknown")
        with node.stream() as s:
            s.batch([schema_rig.event(number, whole, str(number)) for number in (64, 65)])
        node.cli("table", "status", "--wait")
        expected = {**contents(node), "proto": schema_rig.FIRM}
    pack("typed", home, expected, target)


def audit(target: str) -> None:
    home = os.path.join(WORK, "audit")
    node = kept_node(home, 1, {"node.id": 1, "audit.sign_interval_s": 1})
    node.start()
    keep_events(node)
    with node.stream() as s:
        for n in range(450):
            s.batch([trade("feed", b"%d" % n), trade("other", b"%d" % n)])
    shutil.copy(proof_rig.prove(node, "feed", 449), os.path.join(home, "event.proof"))
    shutil.copy(proof_rig.keys(node), os.path.join(home, "cluster.keys"))
    node.cli("log", "prune", "--before", "250", "--yes")
    wait_until(lambda: b"log prune" in node.cli("audit", "list").stdout, "the prune is in the trail")
    expected = {**contents(node), "trail": node.cli("audit", "list", "--json").stdout.decode()}
    node.stop()
    pack("audit", home, expected, target)


def editions(target: str) -> None:
    home = os.path.join(WORK, "editions")
    node = kept_node(home, 1, {"node.id": 1, "archive.url": home + "/bucket"})
    other = kept_node(os.path.join(WORK, "other"), 1, {"node.id": 1})
    for each, value in (other, "4321"), (node, "1234"):
        each.wrap = wrong_clock(-40 * 86400)
        with each:
            keep_events(each)
            each.cli("config", "set", "region.wait_ms", value)
            each.cli("audit", "list")
    os.makedirs(home + "/bucket/audit", exist_ok=True)
    day = os.path.basename(shutil.copy(glob.glob(other.data + "/trail/*.jsonl")[0], home + "/bucket/audit"))
    node.wrap = []
    with node:
        node.cli("config", "set", "region.wait_ms", "1000")
        wait_until(lambda: glob.glob(home + "/bucket/audit/*_2.mark"), "the second edition")
    with node:
        wait_until(lambda: not os.path.exists(node.data + "/trail/" + day), "the node removes the old day")
    pack("editions", home, {"day": day}, target)


def saved(target: str) -> None:
    home = os.path.join(WORK, "saved")
    with kept_node(home, 1, {"node.id": 1}) as node:
        node.set("audit.tree", "off")
        with node.stream() as s:
            s.batch([event(n) for n in range(28)])
            for begin in range(0, 14000, 200):
                s.batch([book_change(n) for n in range(begin, begin + 200)])
        wait_until(lambda: all(os.path.exists(node.data + "/log/" + name) for name in ("latest", "books")), "the files")
    with node:
        expected = saved_answers_of(node)
    shutil.rmtree(node.data + "/dedupe")  # it is large, and is made again
    pack("saved", home, {"answers": expected}, target)


def withdrawn(target: str) -> None:
    home = os.path.join(WORK, "withdrawn")
    with kept_node(home, 1, {"node.id": 1}) as node:
        keep_events(node)
        record = "1-%d" % stored(node.port, [trade(source, b"1") for source in "abcd"], host=node.host).index
        for source in "ab":
            node.cli("withdraw", "add", source, record, record, "--yes")
        fill_until_checkpoint(node)
        node.cli("withdraw", "add", "c", record, record, "--yes")
        node.cli("withdraw", "undo", "2", "--yes")
        expected = node.json("withdraw", "list")
    pack("withdrawn", home, {"list": expected}, target)


def settled(target: str) -> None:
    home = os.path.join(WORK, "settled")
    with kept_node(home, 1, {"node.id": 1}) as node:
        keep_events(node)
        record = "1-%d" % stored(node.port, [trade(source, b"1") for source in "abcd"], host=node.host).index
        for source in "abc":
            node.cli("withdraw", "add", source, record, record, "--yes")
        node.cli("withdraw", "settle", "1")
        node.cli("tail", "--group", "newer", "--from", "first", "--count", "1")
        fill_until_checkpoint(node)
        node.cli("withdraw", "settle", "3")
        expected = node.json("withdraw", "list")
    pack("settled", home, {"list": expected}, target)


def narrow(target: str) -> None:
    home = os.path.join(WORK, "narrow")
    with kept_node(home, 1, {"node.id": 1}) as node:
        keep_events(node)
        begun_ms = time.time_ns() // 10**6
        events = [ev.Event(type=ev.TRADE, source="file", id=b"%s%d" % (symbol.encode(), n), symbol=symbol,
                           timestamp_ns=(begun_ms + n) * 10**6, trade={"price": 1, "size": 1}).SerializeToString()
                  for symbol in "AB" for n in range(3)]
        record = "1-%d" % stored(node.port, events, host=node.host).index
        add = "withdraw", "add", "file", record, record, "--yes"
        node.cli(*add, "--symbol", "A", "--from", str(begun_ms + 1), "--to", str(begun_ms + 2))
        fill_until_checkpoint(node)
        node.cli(*add, "--type", "trade,bar", "--from", str(begun_ms + 2))
        expected = node.json("withdraw", "list")
    pack("narrow", home, {"list": expected}, target)


def dismissed(target: str) -> None:
    home = os.path.join(WORK, "dismissed")
    node = kept_node(home, 1, {"node.id": 1})
    node.start()
    keep_events(node)
    node.cli("config", "set", "gaps.wait_ms", "10")
    node.cli("config", "set", "gaps.producers", "feed")
    send_numbered(node, 1, 3, 5, 7)
    wait_until(lambda: len(gaps_of(node)["open"]) == 3, "three gaps")
    node.cli("gaps", "dismiss", "feed", "2")
    node.cli("gaps", "accept", "feed")
    fill_until_checkpoint(node)
    node.cli("gaps", "dismiss", "feed", "4")
    node.kill()
    pack("dismissed", home, {"states": ["dismissed", "dismissed", "accepted"]}, target)


def reopened_stream(target: str) -> None:
    home, stream = os.path.join(WORK, "reopened_stream"), "file/A/trades"
    with kept_node(home, 1, {"node.id": 1}) as node:
        keep_events(node)
        now_ns = time.time_ns()
        report_rig.commit(node, *[report_rig.part(stream, n, n, from_ns=now_ns + n, to_ns=now_ns + n) for n in (1, 3)],
                          source="file")
        wait_until(lambda: gaps_of(node)["open"] == [[2, 2]], "the gap")
        first = stored(node.port, [trade("file", b"2", when=now_ns + 2)], host=node.host).index
        report_rig.commit(node, report_rig.part(stream, 2, 2, only_closes=True), source="file")
        node.cli("withdraw", "add", "file", f"1-{first}", f"1-{first}", "--yes")
        expected = {"gaps": gaps_of(node)}
    pack("reopened_stream", home, expected, target)


def long_list(target: str) -> None:
    home = os.path.join(WORK, "long_list")
    with kept_node(home, 1, {"node.id": 1}) as node:
        keep_events(node)
        record = "1-%d" % stored(node.port, [trade("s%d" % n, b"1") for n in range(261)], host=node.host).index
        for n in range(260):
            node.cli("withdraw", "add", "s%d" % n, record, record, "--yes", *["--type", "trade"] * (n % 2))
            if n == 257:
                fill_until_checkpoint(node)
        expected = node.json("withdraw", "list")
    pack("long_list", home, {"list": expected}, target)


def claims(target: str) -> None:
    home = os.path.join(WORK, "claims")
    os.makedirs(home + "/warehouse")
    keys = {"node.id": 1, "archive.url": "/proc/self/cwd/bucket", "archive.delay_s_max": 1,
            "table.url": "/proc/self/cwd/warehouse", "table.delay_s_max": 1}
    with kept_node(home, 1, keys) as node:
        keep_events(node)
        last = stored(node.port, [trade("old", b"1")], host=node.host).index
        node.cli("table", "status", "--wait")
        wait_until(lambda: archive_rig.state(node).safe_index >= last, "the bucket has the event")
    with kept_node(home, 1, {"node.id": 1}) as node:
        with node.stream() as s:
            for n in range(600):  # more than a segment
                last = s.batch([trade("new", b"%d" % n)]).index
        node.insist("log", "prune", "--before", str(last), "--yes")
        wait_until(lambda: os.path.exists(node.data + "/log/base"), "the first segment is removed")
    kept_node(home, 1, keys)
    pack("claims", home, {"events": 1}, target)


def homes(target: str) -> None:
    home = os.path.join(WORK, "homes")
    os.makedirs(home + "/warehouse")
    with kept_node(home, 1, {"node.id": 1, "archive.url": "/proc/self/cwd/bucket",
                             "table.url": "/proc/self/cwd/warehouse"}) as node:
        keep_events(node)
        stored(node.port, [trade("old", b"1")], host=node.host)
        node.cli("wait", "--for", "archived,table")
    pack("homes", home, {"events": 1}, target)


def grants(target: str) -> None:
    cluster = KeptCluster("grants", 3, write=True, more={"ingest.tcp.tokens_file": "./tokens"})
    kept, removed = "the-token-that-is-kept", "the-token-that-is-removed"
    for node in cluster:
        pathlib.Path(node.home, "tokens").write_text(f"{kept}\n{removed}\n")
    cluster.start()
    cluster.init()
    saved = pathlib.Path(cluster[3].data, "grants")
    before = wait_until(lambda: saved.exists() and saved.read_bytes(), "node 3 has saved its grants")
    pathlib.Path(cluster[1].home, "tokens").write_text(kept + "\n")
    wait_until(lambda: saved.read_bytes() != before, "node 3 has saved the removal")
    cluster.stop()
    pack("grants", os.path.join(WORK, "grants"), {kept: True, removed: False}, target)


def unfinished(target: str) -> None:
    home = os.path.join(WORK, "unfinished")
    os.makedirs(home + "/out")
    with kept_node(home, 1, {"node.id": 1, "rules.files_dir": "./out"}) as node:
        keep_events(node)
        rule_rig.put(node, "half", "half", flow_rig.flow(flow_rig.machine(
            Which={"Type": "Choice", "Default": "Quick",
                   "Choices": [{"Variable": "$.symbol", "StringEquals": "SYM1", "Next": "Slow"}]},
            Quick={"Type": "Succeed"}, Slow={"Type": "Wait", "Seconds": 280, "End": True})))
        stored(node.port, [trade("half", b"%d" % n, n % 2) for n in range(200)], host=node.host)
        rule_rig.reaches(node, "half", delivered=100)
    pack("unfinished", home, {"ids": list(range(1, 200, 2))}, target)


def book_change(n: int) -> bytes:
    e = ev.Event(type=ev.ORDERBOOK, source="released", id=b"b%d" % n, symbol="BOOK", timestamp_ns=time.time_ns())
    e.orderbook.is_snapshot = n == 0
    e.orderbook.bids.add(price=1000 - n % 9, size=n % 7 + 1)
    e.attributes["note"] = "-" * 60
    return e.SerializeToString()


def three(target: str) -> None:
    cluster = KeptCluster("three", 3, write=True)
    cluster.start()
    cluster.init()
    cluster.healthy()
    keep_events(cluster[1])
    cluster[1].cli("config", "set", "type.imbalance", "64")
    wait_until(lambda: all(b"imbalance" in m.cli("config", "get").stdout for m in cluster), "all know the type")
    for n in range(300):
        if n == 200:
            cluster[3].kill()
        with cluster[n % 2 + 1].stream() as s:
            expect_equal(s.batch([event(n)]).accepted, 1, "accepted")
    expected = contents(cluster.leader())
    for member in cluster.running():
        member.kill()
    pack("three", os.path.join(WORK, "three"), expected, target)


def joining(target: str) -> None:
    """Node 4 is to replace node 3, and has only begun to copy the log."""
    cluster = KeptCluster("joining", 4, write=True, more={"peer.fetch_bytes_per_s": "4KiB"})
    founders = [cluster[number] for number in (1, 2, 3)]
    cluster.start()
    cluster[1].insist("cluster", "init", *(node.place for node in founders))
    wait_until(lambda: cluster[1].status().leader != 0, "a node leads")
    cluster[1].insist("cluster", "transfer", "1")
    keep_events(cluster[1])
    fill_until_checkpoint(cluster[1])
    cluster[1].cli("log", "prune", "--before", str(cluster[1].status().last_index), "--yes")
    wait_until(lambda: os.path.exists(cluster[1].data + "/log/base"), "the first segment is gone")
    fill_until_checkpoint(cluster[1])
    with subprocess.Popen([os.path.join(BIN, "sluice"), "cluster", "replace", "3", cluster[4].place, "--yes"],
                          env={"SLUICE_SOCKET": os.path.join(cluster[1].home, "admin.sock")}) as command:
        wait_until(lambda: os.path.exists(cluster[4].data + "/log/base"), "the copy has begun")
        cluster[4].kill()
        command.kill()
    fill_until_checkpoint(cluster[1])
    expected = contents(cluster[1])
    for node in founders:
        node.kill()
    pack("joining", os.path.join(WORK, "joining"), expected, target)


def loads(target: str) -> None:
    """The checkpoint has the record of a file with one row, which samples alone could not recognise."""
    home = os.path.join(WORK, "loads")
    node = kept_node(home, 1, {"node.id": 1})
    node.start()
    keep_events(node)
    with open(os.path.join(home, "day.csv"), "w", encoding="ascii") as f:
        f.write("time,symbol,price,size\n2024-07-05 10:31:00,ACME,10.5,5\n")
    node.cli("send", f.name, "--time-zone", "UTC", "--address", "%s:%d" % (node.host, node.port))
    fill_until_checkpoint(node)
    expected = contents(node)
    node.kill()
    pack("loads", home, expected, target)


def crashes(target: str) -> None:
    """The checkpoint has one crash of the table's writer, and the mark of a second one waits for the next start."""
    home = os.path.join(WORK, "crashes")
    node = kept_node(home, 1, {"node.id": 1})
    node.start()
    keep_events(node)
    node.cli("config", "set", "table.crashes", "3@1767225600000000000")
    fill_until_checkpoint(node)
    expected = contents(node)
    node.kill()
    with open(os.path.join(node.data, "table-crashed"), "xb") as mark:
        os.utime(mark.fileno(), (1767225700, 1767225700))
    pack("crashes", home, expected, target)


def schemas(target: str) -> None:
    home = os.path.join(WORK, "schemas")
    node = kept_node(home, 1, {"node.id": 1})
    node.start()
    keep_events(node)
    firm = schema_rig.Proto()
    number = firm.register(node)
    firm.register(node, "deleted")
    node.cli("schema", "delete", "deleted", "--yes")
    with node.stream() as s:
        s.batch([schema_rig.event(number, schema_rig.execution(firm, n), "e%d" % n) for n in range(3)])
    fill_until_checkpoint(node)
    schema_rig.Proto(schema_rig.FIRM.replace("qty", "quantity").replace("bytes token = 12;", "")).register(node)
    expected = {**contents(node), "schema": node.json("schema", "show", "execution"),
                "bodies": [e["execution"] for e in rule_rig.lines(node, "query", "--type", "execution")]}
    node.kill()
    pack("schemas", home, expected, target)


def scores(target: str) -> None:
    home = os.path.join(WORK, "scores")
    with kept_node(home, 1, {"node.id": 1, "log.pack_after_s": 86400, "log.pack_padded_after_s": 86400}) as node:
        keep_events(node)
        with node.stream(hello=False) as s:
            s.send(client_frame(1, wire.Hello(protocol=1, history=True).SerializeToString()))
            s.next()
            for n in range(500):
                is_old = n % 100 >= 90
                e = ev.Event(type=ev.TRADE, source="scored", id=b"%d" % n, symbol="ZZT",
                             timestamp_ns=1709650800 * 10**9 + n if is_old else time.time_ns(),
                             trade=ev.Trade(price=(5000 if is_old else 10000) + n * 7 % 11, price_scale=2, size=100))
                expect_equal(s.batch([e.SerializeToString()]).accepted, 1, "accepted")
        fill_until_checkpoint(node)
        node.cli("wait", "--for", "indexed")
        expected = {**contents(node), "answers": answers_of(node)}
    pack("scores", home, expected, target)


def defaults(target: str) -> None:
    home = os.path.join(WORK, "defaults")
    node = kept_node(home, 1, {"node.id": 1})
    node.start()
    keep_events(node)
    firm = schema_rig.Proto("""syntax = "proto2";
        import "google/protobuf/wrappers.proto"; import "google/protobuf/duration.proto";
        message M { optional sint32 qty = 1 [default = -5]; optional string desk = 2 [default = "main"];
                    optional google.protobuf.DoubleValue cap = 3; optional google.protobuf.Duration took = 4; }""")
    for name in "early", "late":
        body = firm["M"](cap={"value": 1.5}, took={"seconds": 2})
        stored(node.port, [schema_rig.event(firm.register(node, name, "M"), body, name)], host=node.host)
        if name == "early":
            fill_until_checkpoint(node)
    expected = contents(node)
    node.kill()
    pack("defaults", home, expected, target)


def bodies(target: str) -> None:
    home = os.path.join(WORK, "bodies")
    with kept_node(home, 1, {"node.id": 1, "log.pack_after_s": 0, "log.segment_age_s_max": 1}) as node:
        keep_events(node)
        firm = schema_rig.Proto()
        number = firm.register(node)
        stored(node.port, [schema_rig.event(number, schema_rig.execution(firm, n), "e%d" % n) for n in range(300)],
               host=node.host)
        wait_until(lambda: 2 in archive_rig.pack_versions(node.data), "a pack has a stripe")
        expected = contents(node)
    pack("bodies", home, expected, target)


def spilled(target: str) -> None:
    cluster = KeptCluster("spilled", 3, write=True)
    cluster.start()
    cluster.init()
    cluster.healthy()
    keep_events(cluster[1])
    cluster.lead(cluster[1])
    cluster.together()
    for n in (3, 1):
        cluster[n].kill()
    node = cluster[2]
    with socket.socket(type=socket.SOCK_DGRAM) as s:
        for n in range(20):  # each gets a record of its own, and every second one has no id
            s.sendto(trade("udp", b"%d" % n if n % 2 else b"", n), (node.host, node.port))
            wait_until(lambda: node.json("ledger")["events"]["total"]["spilled"] > n, "the event is in the spill")
    node.stop()
    pack("spilled", os.path.join(WORK, "spilled"), {"sequences": list(range(20))}, target)


def reopened(target: str) -> None:
    cluster = KeptCluster("reopened", 3, write=True)
    cluster.start()
    cluster.init()
    cluster.healthy()
    keep_events(cluster[1])
    restart_feed_in_outage(cluster)
    wait_until(lambda: gaps_of(cluster[1])["open"] == [[6, 6]], "the gap")
    fill_until_checkpoint(cluster[1])
    cluster.together()
    expected = {**contents(cluster[1]), "gaps": gaps_of(cluster[1])}
    cluster.stop()
    pack("reopened", os.path.join(WORK, "reopened"), expected, target)


def heartbeats(target: str) -> None:
    cluster = KeptCluster("heartbeats", 3, write=True)
    cluster.start()
    cluster.init()
    cluster.healthy()
    keep_events(cluster[1])
    cluster[1].insist("config", "set", "gaps.wait_ms", "10")
    cluster[1].insist("config", "set", "gaps.producers", "feed")
    cluster.lead(cluster[1])
    send_numbered(cluster[1], 1)
    cluster.together()
    for n in (3, 1):
        cluster[n].kill()
    node = cluster[2]
    wait_until(lambda: node.status().lag_ns > 2 * 10 ** 9, "the node is cut off")
    with socket.socket(type=socket.SOCK_DGRAM) as s:
        for n in (2, 3, 5):
            s.sendto(batch_bytes([], seq=n, producer="feed"), (node.host, node.port))
    node.stop()
    expect(os.path.exists(node.data + "/spill"), "the stop has saved no heartbeats")
    pack("heartbeats", os.path.join(WORK, "heartbeats"), {"next": 6, "gaps": [[4, 4]]}, target)


def two_regions(target: str, packed: bool, secret: bool = False, loses_schema: bool = False) -> None:
    more: dict[str, Any] = {"log.pack_padded_after_s": 0} if packed else {}
    if secret:
        more["encryption.keys_file"] = "./keys"
    cluster = KeptCluster("regions", 6, second_region=4, write=True, more=more)
    if secret:
        write_keys(*(os.path.join(WORK, "regions", str(n)) for n in range(1, 7)))
    cluster.start()
    cluster.init()
    cluster.healthy()
    keep_events(cluster[1])
    with cluster[1].stream() as s:
        expect_equal(s.batch([trade("both", b"%d" % n, n) for n in range(40)]).accepted, 40, "accepted")
    if packed:
        fill_until_checkpoint(cluster.leader())
        wait_until(lambda: all(has_pack(m) for m in cluster), "every node has a pack")
    cluster.together()
    for n in (4, 5, 6):
        cluster[n].kill()
    with cluster[2].stream() as s:
        expect_equal(s.batch([trade("alone", b"%d" % n, n) for n in range(30)]).accepted, 30, "accepted")
    if loses_schema:
        schema_rig.Proto().register(cluster[2])
        wait_until(lambda: all(cluster[n].cli("schema", "show", "execution", code=None).returncode == 0
                               for n in (1, 2, 3)), "the region has the schema")
    for n in (1, 2, 3):
        cluster[n].kill()
    for n in (4, 5, 6):
        cluster[n].launch()
    for n in (4, 5, 6):
        wait_until(cluster[n].answers, "node %d can be asked" % n)
    cluster[4].cli("cluster", "failover", "--to", "2", "--yes")
    for n in (1, 2, 3):
        cluster[n].launch()
    cluster[4].cli("cluster", "rejoin")
    cluster.healthy()
    with cluster[5].stream() as s:
        expect_equal(s.batch([trade("after", b"%d" % n, n) for n in range(20)]).accepted, 20, "accepted")
    cluster.together()
    expected = {**contents(cluster[6]), "lost_schemas": "set execution\n" if loses_schema else ""}
    cluster.stop()
    pack("regions", os.path.join(WORK, "regions"), expected, target)


def returned(target: str) -> None:
    cluster = KeptCluster("returned", 6, second_region=4, write=True)

    def run_only(*numbers: int) -> None:
        for node in cluster.running():
            node.kill()
        for n in numbers:
            cluster[n].launch()
        for n in numbers:
            wait_until(cluster[n].answers, "node %d can be asked" % n)

    def send_and_read(node: Node, number: int) -> None:
        client = sluice.Client("%s:%d" % (node.host, node.port))
        client.send([{"id": number, "time": time.time_ns(), "symbol": "S", "price": "1", "size": "1"}], source="feed",
                    durability="quorum")
        seen: list[int] = []
        while number not in seen:
            with contextlib.suppress(sluice.RollbackError):
                for batch in client.subscribe("fixed", start="first", end="now").batches(wait=0):
                    seen += [int(str(e.id)) for e in batch]
                    batch.commit()
            wait_until(lambda: not any(s["held"] for s in node.json("subscription", "list")), "the reader has left")

    cluster.start()
    cluster.init()
    cluster.healthy()
    keep_events(cluster[1])
    send_and_read(cluster[1], 1)
    cluster.together()
    run_only(4, 5, 6)
    cluster[4].cli("cluster", "failover", "--to", "2", "--yes")
    send_and_read(cluster[4], 2)
    run_only(1, 2, 3)
    send_and_read(cluster[1], 3)
    run_only(1, 2, 3, 4, 5, 6)
    for n in 1, 2, 3:
        cluster[n].heard("rollback_repeated")
    fill_until_checkpoint(cluster.leader())
    cluster.together()
    wait_until(lambda: cluster[4].status().checkpoint_index > 0, "node 4 has a checkpoint")
    expected = {"shares": shares_of(cluster[4])}
    run_only()
    for n in 1, 2, 3:
        shutil.rmtree(cluster[n].home)
    pack("returned", os.path.join(WORK, "returned"), expected, target)


def regions(target: str) -> None:
    two_regions(target, False)


def packed_regions(target: str) -> None:
    two_regions(target, True)


def secret_regions(target: str) -> None:
    two_regions(target, True, True)


def schema_regions(target: str) -> None:
    two_regions(target, False, loses_schema=True)


def record(run: Callable[[list[str]], list[tuple[str, bool, int, Any, str]]], target: str, name: str) -> None:
    done = run(released_commands.lines_of(os.path.join(target, name + ".txt")))
    wrong = ["%s ended with %d: %s" % (line, code, words) for line, right, code, _, words in done if not right]
    expect(not wrong, "\n".join(wrong))
    rows = [" %s: %s" % (json.dumps(line), json.dumps(form, sort_keys=True))
            for line, _, _, form, _ in done if form is not None]
    with open(os.path.join(target, name + ".json"), "w", encoding="utf-8") as f:
        f.write("{\n%s\n}\n" % ",\n".join(rows))


def commands(target: str) -> None:
    node = released_commands.with_readers(released_commands.scripted_node("commands", target))
    record(lambda lines: released_commands.run(node, lines), target, "commands")
    node.stop()


def cluster_commands(target: str) -> None:
    nodes = released_commands.scripted_cluster("cluster")
    record(lambda lines: released_commands.run(nodes[1], lines, nodes), target, "cluster")
    nodes.stop()


def requests(target: str) -> None:
    node = released_commands.with_readers(released_commands.scripted_node("requests", target))
    record(lambda lines: released_requests.run(node, lines), target, "requests")
    node.stop()


def protocol(target: str) -> None:
    commit = releases.COMMITS[os.path.basename(target).removeprefix("release-")]
    archive = subprocess.check_output(["git", "-C", ROOT, "archive", commit, "proto"])
    subprocess.run(["tar", "-x", "-C", WORK], input=archive, check=True)
    subprocess.run(["protoc", "-Iproto", "--include_imports", "-o", os.path.join(target, "protocol.binpb")]
                   + ["sluice/v1/%s.proto" % n for n in ("event", "wire", "admin")], cwd=WORK, check=True)


def configuration(target: str) -> None:
    """The sample without its comments. The keys of a calendar are only in its example, which is kept."""
    sample = subprocess.check_output([os.path.join(BIN, "sluice"), "config", "show", "--sample"], text=True)
    keys = [line for line in sample.splitlines() if line.strip() and not line.lstrip().startswith(("#", "calendars:"))]
    calendar = re.findall(r"^#( {3}.*)", sample[sample.index("- name:") - 4:], re.M)
    with open(os.path.join(target, "sluiced.yaml"), "w", encoding="utf-8") as f:
        f.write("\n".join(keys + ["calendars:"] + calendar) + "\n")


def make(target: str, *parts: str) -> None:
    version = subprocess.run([os.path.join(BIN, "sluiced"), "--version"], capture_output=True, text=True,
                             check=True).stdout.strip()
    print("written by", version)
    target = os.path.abspath(target)
    os.makedirs(target, exist_ok=True)
    for write in (one, upgraded, pruned, restored, rules, subscriptions, flows, gaps, archived, lost, table, typed,
                  audit, editions, saved, claims, three, regions, packed_regions, secret_regions, commands,
                  schema_regions, cluster_commands, requests, streams, wide, homes, grants, unfinished, withdrawn,
                  narrow, groups, skips, rollbacks, fixed, long_list, spilled, reopened, reopened_stream, heartbeats,
                  joining, paused, protocol, dismissed, settled, loads, crashes, schemas, bodies, stripes,
                  configuration, scores, defaults, summaries, returned):
        is_special = write in (upgraded, scores, summaries, regions, packed_regions, schema_regions)
        if write.__name__ in parts or (not parts and not is_special):
            write(target)


if len(sys.argv) < 2:
    sys.exit(__doc__)
make(*sys.argv[1:])
