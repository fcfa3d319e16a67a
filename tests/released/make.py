#!/usr/bin/python3
"""make.py - writes the data directories that every later release has to open whole (tests/e2e/test_released.py).

    SLUICE_BIN=DIRECTORY_OF_THE_RELEASE'S_BINARIES tests/released/make.py tests/released/COMMIT [PART...]

Run it with the binaries of the commit that wrote a new format version. It makes three archives, each with what the
log held at the end (`expected.json`: the chain's digest, and a hash over the place and bytes of every event):

    one.tar.xz      a node alone: every type of event, assigned ids, settings, a policy, several segments
    three.tar.xz    three nodes; one of them was killed under load
    regions.tar.xz  two regions of three nodes, after a failover: what the lost region had alone is in orphans/

With the part `upgraded`, one.tar.xz is that of dd0f6d2 as the binaries have taken it over. Its dedupe index has files,
which a new node writes only after tens of thousands of events.

The part `pruned` is for releases with retention: a node whose first segments are removed, so that its settings are in
the log's base alone, and a backup of it.

The part `rules` is for releases with rules: a node with rules, an alarm and dead letters, of which some are in a
checkpoint, and the others only in the log behind it.
"""
import contextlib
import json
import lzma
import os
import shutil
import subprocess
import sys
import tarfile
import time
from typing import Any

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "e2e"))

import released_commands
import rule_rig
from kept_node import KeptCluster, KeptNode, dedupe_versions, events_of
from sluice_node import Node, WORK, ev, expect, expect_equal, trade, wait_until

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


def contents(node: KeptNode) -> dict[str, Any]:
    """What test_released.py compares: the chain's digest, and every event with its place."""
    events, total = events_of(node)
    return {"events": len(events), "sha256": total, "digest": node.status().digest.hex()}


def pack(name: str, directory: str, expected: dict[str, Any], target: str) -> None:
    with open(os.path.join(directory, "expected.json"), "w", encoding="utf-8") as f:
        json.dump(expected, f, indent=1, sort_keys=True)

    def kept(entry: tarfile.TarInfo) -> tarfile.TarInfo | None:
        entry.uid = entry.gid = 0
        entry.uname = entry.gname = "root"
        return None if os.path.basename(entry.name) in NOT_KEPT else entry

    path = os.path.join(target, name + ".tar.xz")
    with lzma.open(path, "wb", preset=9) as packed, tarfile.open(fileobj=packed, mode="w") as archive:
        archive.add(directory, arcname=name, filter=kept)
    print("%s: %d bytes, %s" % (path, os.path.getsize(path), expected))
    shutil.rmtree(directory)


def one(target: str) -> None:
    home = os.path.join(WORK, "one")
    node = KeptNode(home, 1, {"node.id": 1})
    node.start()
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
    expected = contents(node)
    node.kill()
    pack("one", home, expected, target)


def upgraded(target: str) -> None:
    with tarfile.open(os.path.join(os.path.dirname(os.path.abspath(__file__)), "dd0f6d2", "one.tar.xz")) as archive:
        archive.extractall(WORK)
    home = os.path.join(WORK, "one")
    node = KeptNode(home, 1)
    node.start()
    wait_until(lambda: dedupe_versions(home) == {2}, "the dedupe index in the present format")
    expected = contents(node)
    node.stop()
    pack("one", home, expected, target)


def pruned(target: str) -> None:
    home = os.path.join(WORK, "pruned")
    node = KeptNode(home, 1, {"node.id": 1})
    node.start()
    node.cli("config", "set", "type.imbalance", "64")
    node.cli("config", "set", "retention.days", "0")  # the events stay, however old this archive gets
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


def rules(target: str) -> None:
    home = os.path.join(WORK, "rules")
    node = KeptNode(home, 1, {"node.id": 1, "rules.files_dir": "./out"})
    os.mkdir(os.path.join(home, "out"))
    os.mkdir(os.path.join(home, "out", "lost.jsonl"))  # no file can be written there
    node.start()
    node.cli("config", "set", "retention.days", "0")
    rule_rig.put(node, "kept", "feed", {"file": "kept.jsonl"})
    rule_rig.put(node, "lost", "feed", {"file": "lost.jsonl"}, retry={"attempts": 1}, breaker={"failures": 0})
    rule_rig.put(node, "errors", "", {"file": "alarms.jsonl"}, alarm="errors > 10 in 1s, 2 times")
    rule_rig.reaches(node, "errors", state="ok")
    with node.stream() as s:
        s.batch([trade("feed", b"%d" % n, n) for n in range(5)])
        rule_rig.reaches(node, "lost", deadLetters=5)
        index, n = node.status().commit_index, 0
        while node.status().checkpoint_index <= index:
            s.batch([trade("filler", b"%d" % (n := n + 1))])
        rule_rig.put(node, "paused", "feed", {"file": "paused.jsonl"})
        node.cli("rule", "disable", "paused")
        s.batch([trade("feed", b"%d" % n, n) for n in range(5, 8)])
    rule_rig.reaches(node, "lost", deadLetters=8)
    rule_rig.reaches(node, "kept", delivered=8)
    node.cli("deadletter", "drop", "--where", '{"symbol": ["SYM2"]}')
    expected = contents(node)
    lasting = ("enabled", "definition", "delivered", "failedAttempts", "failed", "deadLetters")
    expected["rules"] = {name: {key: value for key, value in rule_rig.reaches(node, name).items() if key in lasting}
                         for name in ("kept", "lost", "paused", "errors")}
    expected["letters"] = [{key: x[key] for key in ("ingestionId", "rule", "attempts", "endedTimeNs", "error")}
                           for x in rule_rig.lines(node, "deadletter", "list")]
    node.kill()
    shutil.rmtree(os.path.join(home, "out"))
    pack("rules", home, expected, target)


def three(target: str) -> None:
    cluster = KeptCluster("three", 3, write=True)
    cluster.start()
    cluster.init()
    cluster.healthy()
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


def regions(target: str) -> None:
    cluster = KeptCluster("regions", 6, second_region=4, write=True)
    cluster.start()
    cluster.init()
    cluster.healthy()
    with cluster[1].stream() as s:
        expect_equal(s.batch([trade("both", b"%d" % n, n) for n in range(40)]).accepted, 40, "accepted")
    cluster.together()
    for n in (4, 5, 6):
        cluster[n].kill()
    with cluster[2].stream() as s:
        expect_equal(s.batch([trade("alone", b"%d" % n, n) for n in range(30)]).accepted, 30, "accepted")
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
    expected = contents(cluster[6])
    cluster.stop()
    pack("regions", os.path.join(WORK, "regions"), expected, target)


def commands(target: str) -> None:
    """Runs the commands of a user's script, and keeps the members of what they print as JSON."""
    node = Node("scripted")
    node.start()
    node.cli("config", "set", "type.imbalance", "64")
    done = released_commands.run(node, os.path.join(target, "commands.txt"))
    wrong = ["%s ended with %d: %s" % (line, code, words) for line, wanted, code, _, words in done if wanted != code]
    expect(not wrong, "\n".join(wrong))
    with open(os.path.join(target, "commands.json"), "w", encoding="utf-8") as f:
        json.dump({line: form for line, _, _, form, _ in done if form is not None}, f, indent=1, sort_keys=True)
    node.stop()


def make(target: str, *parts: str) -> None:
    version = subprocess.run([os.path.join(KeptNode.binaries, "sluiced"), "--version"], capture_output=True, text=True,
                             check=True).stdout.strip()
    print("written by", version)
    os.makedirs(target, exist_ok=True)
    for write in (commands, one, upgraded, pruned, rules, three, regions):
        if write.__name__ in parts or (not parts and write is not upgraded):
            write(target)


if len(sys.argv) < 2:
    sys.exit(__doc__)
make(*sys.argv[1:])
