"""test_released.py - what was released keeps working: data directories, the protocol, programs and scripts.

tests/released/ has a directory for each commit that counts as released, and for each that wrote a new format version,
with the data directories that make.py there writes. Only the last release's directory also has programs and scripts.
"""
import contextlib
import itertools
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tarfile
import time
from typing import Any

import pytest
import requests
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

import proof_rig
import archive_rig
import released_commands
import released_requests
import schema_rig
import sluice
import table_rig
from flow_rig import execution
from job_rig import reached
from kept_node import (KeptCluster, answers_of, dedupe_versions, events_of, feed_member, gaps_of, kept_node, market_of,
                       read_to_end, saved_answers_of, send_numbered, shares_of, subscribed, with_bucket)
from report_rig import collected, commit_streams, covered
from rule_rig import ids, in_file, lines, put, reaches
from sluice_node import (BIN, ROOT, WAIT_S, WORK, Stream, client_frame, ev, expect, expect_equal, frames, free_port,
                         nodes, places, stored, trade, varint, wait_until, wire)

RELEASED = os.path.join(ROOT, "tests", "released")
commits = sorted(e.name for e in os.scandir(RELEASED) if e.is_dir() and e.name != "__pycache__")


def released(kept):
    """Runs a case for each commit that has this file."""
    having = [commit for commit in commits if os.path.exists(os.path.join(RELEASED, commit, kept))]
    expect(having, "no commit has", kept)
    return pytest.mark.parametrize("commit", having)


@pytest.fixture(autouse=True)
def nodes_stop():
    """In good order, and before the next case takes their addresses."""
    yield
    with contextlib.ExitStack() as stack:
        for node in [n for n in nodes if n.runs()]:
            stack.callback(node.kill)
            stack.callback(node.stop)


def unpacked(commit, name):
    """The directory as it was, and what its log holds."""
    shutil.rmtree(os.path.join(WORK, name), ignore_errors=True)  # that of another release
    with tarfile.open(os.path.join(RELEASED, commit, name + ".tar.xz")) as archive:
        archive.extractall(WORK)
    with open(os.path.join(WORK, name, "expected.json"), encoding="utf-8") as f:
        return os.path.join(WORK, name), json.load(f)


def holds(node, expected):
    """Every event is at its place, byte by byte. Returns them."""
    events, total = events_of(node, expected["events"])
    expect_equal((len(events), total), (expected["events"], expected["sha256"]), "events of node %d" % node.number)
    return events


def known_again(node, events):
    """An event that is sent again gets its first place. It may be years old by now."""
    sent = [(index, slot, raw) for index, slot, raw, assigned in events if not assigned]
    with node.stream(hello=False) as s:
        s.send(client_frame(1, wire.Hello(protocol=1, history=True).SerializeToString()))
        expect(s.next().HasField("welcome"), "a welcome")
        for begin in range(0, len(sent), 100):
            batch = sent[begin:begin + 100]
            r = s.batch([raw for _, _, raw in batch])
            expect_equal(places(r, len(batch)), [(index, slot, "duplicate") for index, slot, _ in batch],
                         "first places")


@released("withdrawn.tar.xz")
def test_withdrawn(commit):
    """withdrawals in a checkpoint and after it hide their events, with a node and without one"""
    home, expected = unpacked(commit, "withdrawn")
    with kept_node(home, 1) as node:
        listed = node.json("withdraw", "list")
        expect_equal([{key: w[key] for key in expected["list"][0]} for w in listed], expected["list"], "the list")
        expect(all("by" in w and "time" in w for w in listed), listed)
        for where in (), ("--dir", node.data):
            rows = node.cli("query", "--as-sent", "--format", "json", *where).stdout.splitlines()
            expect_equal({json.loads(row)["source"] for row in rows}, {"b", "d", "filler"}, "the sources")


@released("narrow.tar.xz")
def test_narrow(commit: str) -> None:
    """narrow withdrawals in a checkpoint and after it hide only their events, with a node and without one"""
    home, expected = unpacked(commit, "narrow")
    with kept_node(home, 1) as node:
        expect_equal(node.json("withdraw", "list"), expected["list"], "the list")
        for where in (), ("--dir", node.data):
            rows = node.cli("query", "--source", "file", "--format", "json", *where).stdout.splitlines()
            expect_equal([json.loads(row)["id"] for row in rows], ["A0", "B0", "B1"], "the events")


@released("settled.tar.xz")
def test_settled(commit: str) -> None:
    """withdrawals that were settled before and after a checkpoint stay so, and queries report only the other one"""
    home, expected = unpacked(commit, "settled")
    with kept_node(home, 1) as node:
        assert node.json("withdraw", "list") == expected["list"]
        for where in (), ("--dir", node.data):
            assert b"1 that this answer needs is withdrawn, and not replaced yet (see withdrawal 2" in node.cli(
                "query", "--count", *("--source=" + source for source in "abcd"), *where).stderr


@released("dismissed.tar.xz")
def test_dismissed(commit: str) -> None:
    """dismissed gaps in a checkpoint and after it stay dismissed, with a node and without one"""
    home, expected = unpacked(commit, "dismissed")
    with kept_node(home, 1) as node:
        for where in (), ("--dir", node.data):
            assert [g["state"] for g in node.json("gaps", "--closed", *where)["gaps"]] == expected["states"]


@released("reopened_stream.tar.xz")
def test_reopened_stream(commit: str) -> None:
    """the log alone has a stream's gap that a withdrawal has reopened"""
    home, expected = unpacked(commit, "reopened_stream")
    node = kept_node(home, 1)
    shutil.rmtree(os.path.join(node.data, "checkpoint"), ignore_errors=True)
    with node:
        assert gaps_of(node) == expected["gaps"] == {"open": [[2, 2]], "closed": [[2, 2]]}


@released("long_list.tar.xz")
def test_long_list(commit: str) -> None:
    """more than 256 withdrawals, in a checkpoint and after it, hide their events, with a node and without one"""
    home, expected = unpacked(commit, "long_list")
    with kept_node(home, 1) as node:
        expect_equal(node.json("withdraw", "list"), expected["list"], "the list")
        for where in (), ("--dir", node.data):
            rows = node.cli("query", "--as-sent", "--format", "json", *where).stdout.splitlines()
            expect_equal({json.loads(row)["source"] for row in rows}, {"s260", "filler"}, "the sources")


@released("one.tar.xz")
def test_one(commit):
    """a node alone opens whole: events, duplicates, settings, risk scores, and the indexes that were on disk"""
    home, expected = unpacked(commit, "one")
    node = kept_node(home, 1)
    expect_equal(node.verify()["digest"], expected["digest"], "the chain's end")
    if "answers" in expected:  # its indexes are read as they are, and not only made again
        node.cli("index", "verify", node.data)
    node.start()
    events = holds(node, expected)
    if "answers" in expected:
        expect_equal(answers_of(node), expected["answers"], "the answers to queries")
    known_again(node, events)
    expect(1 not in dedupe_versions(home), "a dedupe run of format 1 is left")
    settings = node.cli("config", "get").stdout.decode()
    for name, value in (("type.imbalance", "64"), ("skew.past_ms", "86400000"), ("source.192.0.2.66/32", "deny")):
        expect(any(line.split()[:2] == [name, value] for line in settings.splitlines()), name, "in", settings)
    with node.stream() as s:
        expect_equal(s.batch([trade("new", b"1")]).accepted, 1, "a new event")
    node.ledger()
    node.stop()
    node.verify()


@released("pruned.tar.xz")
def test_pruned(commit):
    """a node whose first segments are gone opens, and so does its restored backup"""
    home, expected = unpacked(commit, "pruned")
    node = kept_node(home, 1)
    report = node.verify()
    expect_equal((report["digest"], report["firstIndex"] > 1), (expected["digest"], True), "the chain's end")
    for _ in range(2):
        node.start()
        expect_equal(node.status().first_index, 250, "the log's beginning")
        known_again(node, holds(node, expected))
        expect_equal(node.json("config", "get", "type.imbalance")[0]["value"], "64", "a setting of a removed entry")
        node.stop()
        node.verify()
        shutil.rmtree(node.data)
        done = node.json("restore", "--from", os.path.join(home, "backup"), "--to", node.data, "--verify")
        expect_equal(done["digest"], expected["digest"], "the backup's end")


@released("pruned.tar.xz")
def test_backup(commit):
    """a backup is continued with the new events of its node"""
    home, expected = unpacked(commit, "pruned")
    node = kept_node(home, 1)
    node.start()
    with node.stream() as s:
        expect_equal(s.batch([trade("new", b"1")]).accepted, 1, "a new event")
    with contextlib.chdir(home):
        node.cli("backup", "backup")
    node.stop()
    shutil.rmtree(node.data)
    node.cli("restore", "--from", os.path.join(home, "backup"), "--to", node.data, "--verify")
    node.start()
    holds(node, expected)
    node.cli("get", "1", "--source", "new")
    node.stop()


@released("restored.tar.xz")
def test_restored(commit):
    """restored directories open, used or not, and a reader continues after an event from before the restore"""
    home, expected = unpacked(commit, "restored")
    node = kept_node(home, 1)
    for wanted in (expected, expected["unused"]):
        if wanted is not expected:
            shutil.rmtree(node.data)
            os.rename(os.path.join(home, "unused"), node.data)
        node.start()
        known_again(node, holds(node, wanted))
        expect(wanted is not expected or node.status().epoch == expected["epoch"], "its epoch has changed")
        with node.stream() as s:
            expect_equal(s.batch([trade("new", b"1")]).accepted, 1, "a new event")
        every = [e["enrichment"]["ingestionId"] for e in lines(node, "tail", "--no-follow")]
        for n in (9, 19, len(every) - 2):  # the restore kept 20 events
            rest = lines(node, "tail", "--after", every[n], "--no-follow")
            expect_equal([e["enrichment"]["ingestionId"] for e in rest], every[n + 1:], "tail after " + every[n])
            with subscribed(node, after=every[n], to_now=True) as s:
                expect_equal([e.enrichment.ingestion_id for e in read_to_end(s)], every[n + 1:], "after " + every[n])
        lost = "%s-%s-0" % (every[0].split("-")[0], every[-1].split("-")[1])  # an event that the backup did not have
        with subscribed(node, after=lost) as s:
            error = s.next().error
        expect(error.code == wire.ERROR_TAKEN_BACK and "a restore from a backup" in error.message, error)
        node.stop()
        node.verify()


@released("subscriptions.tar.xz")
def test_subscriptions(commit):
    """named subscriptions continue after their positions, which come from a checkpoint, or from the log alone"""
    def subscription(**more):
        return opened.enter_context(subscribed(node, pattern='{"source": ["feed"]}', from_first=True, to_now=True,
                                               **more))

    def read(s):
        return [int(e.id) for e in read_to_end(s)]

    for has_checkpoint in (True, False):
        home, expected = unpacked(commit, "subscriptions")
        node = kept_node(home, 1)
        if not has_checkpoint:
            shutil.rmtree(os.path.join(node.data, "checkpoint"))
        node.start()
        expect(not has_checkpoint or node.status().checkpoint_index > 0, "it has not read its checkpoint")
        holds(node, expected)
        expect_equal({s["name"] for s in node.json("subscription", "list")}, {"early", "late", "shared", "unread"},
                     "the names")
        with contextlib.ExitStack() as opened:  # all at once, as each may wait a second for its name
            wanted = {subscription(name=name, session=2): list(range(acknowledged, 20))
                      for name, acknowledged in (("early", 4), ("late", 13), ("unread", 0))}
            for n, acknowledged in ((0, 3), (1, 1)):
                rest = read(subscription(share=n, shares=2))[acknowledged:]
                wanted[subscription(name="shared", session=2, share=n, shares=2)] = rest
            expect_equal([read(s) for s in wanted], list(wanted.values()), "the events of each")
        node.stop()
        node.verify()


@released("groups.tar.xz")
@pytest.mark.parametrize("has_checkpoint", (True, False))
def test_groups(commit: str, has_checkpoint: bool) -> None:
    """the shares of consumer groups have the same state as before, and a new member continues after their positions"""
    home, expected = unpacked(commit, "groups")
    node = kept_node(home, 1)
    if not has_checkpoint:
        shutil.rmtree(os.path.join(node.data, "checkpoint"))
    node.start()
    expect(not has_checkpoint or node.status().checkpoint_index > 0, "it has not read its checkpoint")
    holds(node, expected)
    expect_equal(shares_of(node), expected["shares"], "the shares")
    for name, committed in (("early", 4), ("late", 13)):
        node.cli("subscription", "release", name)
        with contextlib.closing(feed_member(node, name)) as member:
            expect_equal([int(str(e.id)) for e in itertools.islice(member, 20 - committed)],
                         list(range(committed, 20)), "the events of " + name)


@released("skips.tar.xz")
@pytest.mark.parametrize("has_checkpoint", (True, False))
def test_skips(commit: str, has_checkpoint: bool) -> None:
    """the shares keep their skips, failures and members' names, and a new member gets all other events"""
    home, expected = unpacked(commit, "skips")
    node = kept_node(home, 1)
    if not has_checkpoint:
        shutil.rmtree(os.path.join(node.data, "checkpoint"))
    node.start()
    expect(not has_checkpoint or node.status().checkpoint_index > 0, "it has not read its checkpoint")
    holds(node, expected)
    expect_equal(shares_of(node), expected["shares"], "the shares")
    for name in "early", "late":
        with contextlib.closing(feed_member(node, name)) as member:
            expect_equal([int(str(e.id)) for e in itertools.islice(member, 19)], [n for n in range(20) if n != 3],
                         "the events of " + name)


@released("rollbacks.tar.xz")
@pytest.mark.parametrize("has_checkpoint", (True, False))
def test_rollbacks(commit: str, has_checkpoint: bool) -> None:
    """a member is not told again of the expired quotes, and gets its rollback only after the surviving trades"""
    home, expected = unpacked(commit, "rollbacks")
    node = kept_node(home, 1)
    if not has_checkpoint:
        shutil.rmtree(os.path.join(node.data, "checkpoint"))
    node.start()
    expect(not has_checkpoint or node.status().checkpoint_index > 0, "it has not read its checkpoint")
    expect_equal(shares_of(node), expected["shares"], "the shares")
    for name in "early", "late":
        seen: list[str | int] = []
        with contextlib.closing(feed_member(node, name, on_assign=lambda given, seen=seen: seen.append(
                "rollback" if any(share.rollback for share in given.granted) else "assigned"))) as member:
            for batch in member.batches():
                seen += [int(str(e.id)) for e in batch]
                batch.commit()
                if seen[-1] == 20:
                    break
        unread = [n for n in range(0, 20, 2) if n not in expected["committed"][name]]
        expect_equal(seen, ["assigned", *unread, "rollback", 20], "what %s gets" % name)


@released("fixed.tar.xz")
@pytest.mark.parametrize("has_checkpoint", [True, False])
def test_fixed(commit: str, has_checkpoint: bool) -> None:
    """a fixed consumer gets its rollback after the surviving trades, and a group where it has gone back to"""
    home, expected = unpacked(commit, "fixed")
    node = kept_node(home, 1)
    if not has_checkpoint:
        shutil.rmtree(os.path.join(node.data, "checkpoint"))
    node.start()
    expect(not has_checkpoint or node.status().checkpoint_index > 0, "it has not read its checkpoint")
    shares = expected["shares"]
    if commit == "format-groups-fixed" and not has_checkpoint:  # its checkpoint lacks began_entry, which the log gives
        shares = [share + " 31=16" if share.startswith("1=ahead ") else share for share in shares]
    expect_equal(shares_of(node), shares, "the shares")
    for name in "early", "late":
        seen: list[int] = []
        client = sluice.Client("%s:%d" % (node.host, node.port))
        with pytest.raises(sluice.RollbackError):
            for event in client.subscribe(name, {"source": ["feed"]}, end="now"):
                seen.append(int(str(event.id)))
        expect_equal(seen, [2, 3], "what %s gets before its rollback" % name)
        given: list[sluice.Assignment] = []
        with contextlib.closing(feed_member(node, name + "-group", on_assign=given.append)) as member:
            expect_equal(int(str(next(iter(member)).id)), 4, "the first event of the group")
        expect(all(share.rollback for share in given[0].granted), "the group's rollback")


@released("returned.tar.xz")
@pytest.mark.parametrize("has_checkpoint", [True, False])
def test_returned(commit: str, has_checkpoint: bool) -> None:
    """a consumer that has returned to the lost region gets its second rollback"""
    home, expected = unpacked(commit, "returned")
    region = [kept_node(os.path.join(home, str(n)), n) for n in (4, 5, 6)]
    node = region[0]
    if not has_checkpoint:
        shutil.rmtree(os.path.join(node.data, "checkpoint"))
    for member in region:
        member.start()
    expect(not has_checkpoint or node.status().checkpoint_index > 0, "it has not read its checkpoint")
    node.insist("query", "--count", "--barrier")
    expect_equal(shares_of(node), expected["shares"], "the shares")
    with pytest.raises(sluice.RollbackError):
        next(iter(sluice.Client("%s:%d" % (node.host, node.port)).subscribe("fixed", end="now")))


@released("rules.tar.xz")
def test_rules(commit):
    """rules, an alarm and dead letters come from a checkpoint, or from the log alone, and the rules continue"""
    for has_checkpoint in (True, False):
        home, expected = unpacked(commit, "rules")
        node = kept_node(home, 1)
        node.keys = {"rules.files_dir": os.path.join(home, "out")}
        os.mkdir(node.keys["rules.files_dir"])
        expect_equal(node.verify()["digest"], expected["digest"], "the chain's end")
        if not has_checkpoint:
            shutil.rmtree(os.path.join(node.data, "checkpoint"))
        node.start()
        expect(not has_checkpoint or node.status().checkpoint_index > 0, "it has not read its checkpoint")
        holds(node, expected)
        for name, rule in expected["rules"].items():
            reaches(node, name, **rule)
        reaches(node, "errors", state="ok")
        letters = lines(node, "deadletter", "list")
        expect_equal([{key: x[key] for key in expected["letters"][0]} for x in letters], expected["letters"], "letters")
        node.cli("deadletter", "redrive", "--all")
        reaches(node, "lost", deadLetters=0, redriven=7)
        node.cli("rule", "enable", "paused")
        with node.stream() as s:
            expect_equal(s.batch([trade("feed", b"8", 8)]).accepted, 1, "a new event")
        for name, delivered, wanted in (("kept", 9, [8]), ("lost", 1, [0, 1, 3, 4, 5, 6, 7, 8]),
                                        ("paused", 4, [5, 6, 7, 8])):
            reaches(node, name, delivered=delivered)
            expect_equal(ids(in_file(node, name + ".jsonl")), wanted, "the events of " + name)
        node.stop()
        node.verify()


@released("paused.tar.xz")
@pytest.mark.parametrize("has_checkpoint", (True, False))
def test_paused(commit: str, has_checkpoint: bool) -> None:
    """a rule that a restore has paused stays paused, and keeps its dead letter"""
    home, expected = unpacked(commit, "paused")
    node = kept_node(home, 1)
    if not has_checkpoint:
        shutil.rmtree(os.path.join(node.data, "checkpoint"))
    node.start()
    holds(node, expected)
    reaches(node, "lost", state="paused", deadLetters=1)
    expect(reaches(node, "off", state="disabled")["definition"]["history"], "the key history")


@released("loads.tar.xz")
@pytest.mark.parametrize("has_checkpoint", (True, False))
def test_loads(commit: str, has_checkpoint: bool) -> None:
    """the record of a load still tells its reading from another one"""
    home, expected = unpacked(commit, "loads")
    node = kept_node(home, 1)
    if not has_checkpoint:
        shutil.rmtree(os.path.join(node.data, "checkpoint"))
    node.start()
    send = "send", os.path.join(home, "day.csv"), "--address", "%s:%d" % (node.host, node.port), "--time-zone"
    expect(b"another reading" in node.cli(*send, "Asia/Tokyo", code=4).stderr, "the refusal")
    holds(node, expected)
    day = node.json("coverage", "--symbol", "ACME", "--time-zone", "UTC")
    expect_equal(day["state"], "unknown" if commit in ("format-loads", "release-0.9") else "loaded", "the day")
    expect(b"duplicates  1" in node.cli(*send, "UTC", "--round", "8").stdout, "the same reading")


@released("crashes.tar.xz")
@pytest.mark.parametrize("has_checkpoint", (True, False))
def test_crashes(commit: str, has_checkpoint: bool) -> None:
    """a recorded crash of the table's writer and the mark of another one stop the table"""
    home, expected = unpacked(commit, "crashes")
    node = kept_node(home, 1, {"table.url": os.path.join(home, "lake")})
    if not has_checkpoint:
        shutil.rmtree(os.path.join(node.data, "checkpoint"))
    node.start()
    wait_until(lambda: "on node 3, and again on node 1" in node.status().table.problem, "the table has stopped")
    holds(node, expected)


@released("schemas.tar.xz")
@pytest.mark.parametrize("has_checkpoint", (True, False))
def test_schemas(commit: str, has_checkpoint: bool) -> None:
    """a changed schema still decodes its events, and a deleted one continues its revisions"""
    home, expected = unpacked(commit, "schemas")
    node = kept_node(home, 1)
    if not has_checkpoint:
        shutil.rmtree(os.path.join(node.data, "checkpoint"))
    node.start()
    holds(node, expected)
    assert node.json("schema", "show", "execution") == expected["schema"]
    assert [e["execution"] for e in lines(node, "query", "--type", "execution")] == expected["bodies"]
    assert node.json("schema", "set", "deleted", schema_rig.Proto().descriptors, "Leg")["revision"] == 3


@released("defaults.tar.xz")
def test_defaults(commit: str) -> None:
    """schemas in a checkpoint and after it keep their declared defaults, wrappers and Durations"""
    home, expected = unpacked(commit, "defaults")
    with kept_node(home, 1) as node:
        holds(node, expected)
        for name in "early", "late":
            assert [e[name] for e in lines(node, "query", "--type", name)] == [
                {"qty": -5, "desk": "main", "cap": 1.5, "took": 2 * 10**9}]


@released("scores.tar.xz")
@pytest.mark.parametrize("has_bucket", (False, True))
def test_scores(commit: str, has_bucket: bool) -> None:
    """indexed risk scores stay in packs, in the table, and in a node that is restored from the bucket or a backup"""
    home, expected = unpacked(commit, "scores")
    copy = os.path.join(home, "copy")
    os.mkdir(copy)
    more = {"archive.url": copy, "archive.delay_s_max": 1, "table.url": home + "/lake", "table.delay_s_max": 1}
    with kept_node(home, 1, {"node.id": 1, "log.pack_after_s": 0, **(more if has_bucket else {})}) as node:
        node.cli("cluster", "upgrade", "finish")
        wait_until(lambda: not list(pathlib.Path(node.data).glob("log/*.idx")), "all indexed segments are packed")
        assert answers_of(node) == expected["answers"] and max(expected["answers"]["risk"].values()) > 50
        if has_bucket:
            table_rig.expect_table(node, expected["events"])
            reached(node, "archived")
        else:
            node.cli("backup", copy)
    shutil.rmtree(node.data)
    node.cli("restore", "--from", copy, "--to", node.data, "--verify")
    with kept_node(home, 1, {"node.id": 1}) as node:
        assert answers_of(node) == expected["answers"]


@released("bodies.tar.xz")
def test_bodies(commit: str) -> None:
    """a stripe with the fields of bodies gives back its events, and a scan finds them by a field"""
    home, expected = unpacked(commit, "bodies")
    with kept_node(home, 1) as node:
        holds(node, expected)
        for pattern in ('{"execution.qty": [{"numeric": [">=", 300]}]}',
                        '{"execution.leg.price": [{"numeric": [">", 387]}]}'):
            assert lines(node, "query", "--count", "--where", pattern) == [{"events": 100}]


@released("flows.tar.xz")
def test_flows(commit):
    """a mapping, a flow and its traces come from a checkpoint, or from the log alone, and both go on working"""
    for has_checkpoint in (True, False):
        home, expected = unpacked(commit, "flows")
        node = kept_node(home, 1)
        if not has_checkpoint:
            shutil.rmtree(os.path.join(node.data, "checkpoint"))
        node.start()
        holds(node, expected)
        expect_equal(node.cli("format", "show", "feed").stdout.decode(), expected["mapping"], "the mapping")
        expect_equal(execution(node, "feed", 2, "failed")["steps"], expected["steps"], "the trace")
        expect_equal(lines(node, "query", "--type", "heartbeat", "--shape", "original"),
                     [{"type": "heartbeat", "n": 17}], "the producer's object")
        node.cli("send", "--json", "-", "--format", "feed", "--address", "%s:%d" % (node.host, node.port),
                 text=b'{"kind": "trade", "n": 3, "s": "A", "p": 3, "desk": "x"}')
        reaches(node, "check", delivered=2, deadLetters=1)
        node.stop()
        node.verify()


@released("gaps.tar.xz")
def test_gaps(commit):
    """gaps come from a checkpoint, or from a pack and the log alone, and their run goes on"""
    for has_checkpoint in (True, False):
        home, expected = unpacked(commit, "gaps")
        node = kept_node(home, 1)
        if not has_checkpoint:
            shutil.rmtree(os.path.join(node.data, "checkpoint"))
        node.start()
        holds(node, expected)
        expect_equal(gaps_of(node), expected["gaps"], "the gaps")
        send_numbered(node, 14)
        wait_until(lambda: gaps_of(node)["open"] == expected["gaps"]["open"] + [[13, 13]], "one more gap")
        assert node.json("gaps", code=1)["gaps"][0].get("sources") == expected.get("sources")
        node.stop()
        node.verify()


@released("wide.tar.xz")
def test_wide(commit: str) -> None:
    """the higher limit of streams and the dropped gaps come from the base and the log"""
    home, expected = unpacked(commit, "wide")
    shutil.rmtree(home + "/data/checkpoint")
    with kept_node(home, 1) as node:
        commit_streams(node, streams := expected["streams"] + 128)
        s = node.status().gaps
        expect_equal((s.counts.streams, s.counts.accepted, s.gaps), (streams, expected["accepted"], 0), "the tables")


@released("streams.tar.xz")
@pytest.mark.parametrize("has_checkpoint", [True, False])
def test_streams(commit: str, has_checkpoint: bool) -> None:
    """streams and feeds come from a checkpoint or from the log alone, and a collector sends what its spool has"""
    home, expected = unpacked(commit, "streams")
    if not has_checkpoint:
        shutil.rmtree(home + "/data/checkpoint")
    with kept_node(home, 1) as node:
        expect_equal((gaps_of(node), covered(node)), (expected["gaps"], expected["covered"]), "the streams")
        expect_equal([f.state.name for f in node.status().feeds], ["early", "late"], "the feeds")
        with collected(node, home + "/state", "--history"):
            wait_until(lambda: covered(node).get("binance/BTCUSDT/trades"), "the spool is sent and reported")
        events = (ev.Event.FromString(raw) for _, _, raw in node.tail())
        expect_equal([e.trade.sequence for e in events if e.source == "binance"], expected["spooled"], "its trades")


@released("table.tar.xz")
def test_table(commit):
    """bars, cancels and long symbols give the same answers, and the table goes on, and applies its cancels"""
    home, expected = unpacked(commit, "table")
    data = os.path.join(home, "warehouse", "events", "data")
    files = set(os.listdir(data))
    node = kept_node(home, 1)
    node.start()
    holds(node, expected)
    expect_equal(market_of(node), expected["market"], "the answers")
    stored(node.port, [trade("later", b"1")], host=node.host)
    node.cli("table", "status", "--wait")
    node.cli("table", "verify")
    with contextlib.chdir(home):
        table_rig.expect_null_counts(os.path.dirname(data))
    now = set(os.listdir(data))
    expect(now - files, "a file is added")
    # The files of the day on which the table was made are merged once that day is over.
    # Up to release 0.8, a file of trades also had their cancels, so the writer replaces it.
    is_split = any("amend" in name for name in files)
    before, after = ({name for name in names if name.startswith("2024-") and
                      (is_split or not re.search("-trade-|amend", name))} for names in (files, now))
    expect(before and before == after, "the files of earlier days are not written again:", before, after)
    with contextlib.chdir(home):
        rows = [r for of_file in table_rig.files(os.path.dirname(data)).values() for r in of_file]
    expect_equal(sorted((r["type"], r["size"] or 0) for r in rows if r["trade_id"] in ("a", "c") or r["cancels"]),
                 sorted([("trade", 1), ("_amended", 4), ("_amendment", 0)] * 2), "the trades")
    firm = schema_rig.Proto()
    stored(node.port, [schema_rig.event(firm.register(node), schema_rig.execution(firm, 1), "typed")], host=node.host)
    reached(node, "table")
    with contextlib.chdir(home):
        table_rig.expect_null_counts(os.path.dirname(data))
        columns = table_rig.schema(table_rig.metadata(os.path.dirname(data)))["fields"]
    expect_equal([c["name"] for c in columns[-2:]], ["schema_error", "execution"], "the columns of a first schema")


@released("typed.tar.xz")
def test_typed_table(commit: str) -> None:
    """the writer knows the table's schemas, and which file has an unknown field"""
    def files() -> dict[str, tuple[str, int | None]]:
        reached(node, "table")
        with contextlib.chdir(home):
            found = table_rig.files(os.path.join(home, "warehouse", "events"))
        return {row["type"]: (path, row[row["type"]].get("trader")) for path, (row,) in found.items()}

    home, expected = unpacked(commit, "typed")
    written = set(os.listdir(os.path.join(home, "warehouse", "events", "data")))
    with kept_node(home, 1) as node:
        holds(node, expected)
        before = files()
        expect_equal({os.path.basename(path) for path, _ in before.values()}, written, "the files")
        for name in before:
            schema_rig.Proto(expected["proto"].replace("= 12;", "= 12; optional bool more = 13;")).register(node, name)
        after = files()
        expect_equal((after["known"], before["unknown"][1], after["unknown"][1]), (before["known"], None, 1), "rows")


@released("audit.tar.xz")
def test_audit(commit):
    """an auditor's proof holds, the tree goes on from it with the same key, and the trail is whole"""
    home, expected = unpacked(commit, "audit")
    old, key = os.path.join(home, "event.proof"), ("--key", os.path.join(home, "cluster.keys"))
    node = kept_node(home, 1)
    node.start()
    holds(node, expected)
    node.cli("audit", "check", old, *key)
    node.cli("audit", "check", proof_rig.prove(node, "feed", 300), *key)
    stored(node.port, [trade("feed", b"450")], host=node.host)
    node.cli("audit", "consistent", old, proof_rig.prove(node, "feed", 450), *key)
    wait_until(lambda: node.cli("audit", "list", "--json").stdout.decode() == expected["trail"], "the same trail")


@released("archived.tar.xz")
@pytest.mark.parametrize("source", ["data", "backup", "bucket"])
def test_archived(commit, source):
    """encrypted packs and stubs open, and their backup and their bucket can be restored"""
    opens_and_is_restored(*unpacked(commit, "archived"), source)


@released("stripes.tar.xz")
@pytest.mark.parametrize("source", ["data", "backup", "bucket"])
def test_stripes(commit: str, source: str) -> None:
    """the same for packs with stripes"""
    home, expected = unpacked(commit, "stripes")
    opens_and_is_restored(home, expected, source)


def opens_and_is_restored(home: str, expected: dict[str, Any], source: str) -> None:
    node = with_bucket(home)
    if source != "data":
        shutil.rmtree(node.data)
        node.cli("restore", "--from", os.path.join(home, source), "--to", node.data, "--config", node.config,
                 "--verify")
        os.mkdir(os.path.join(home, "new"))
        node = with_bucket(home, {"archive.url": os.path.join(home, "new")})
    node.start()
    events = holds(node, expected)
    expect_equal(answers_of(node), expected["answers"], "the answers to queries")
    known_again(node, events)
    if source == "data":
        wait_until(lambda: node.status().archive.is_listed, "it has listed the bucket")
        node.cli("archive", "verify")


@released("summaries.tar.xz")
def test_summaries(commit: str) -> None:
    """bars of summaries without traits are checked or say that they are not, and a guessed last trade is not used"""
    def bars(symbol: str, *more: str, code: int = 0) -> bytes:
        return bytes(node.cli("query", "--symbol", symbol, "--bars", "1m", *more, code=code).stderr)

    with with_bucket(unpacked(commit, "summaries")[0]) as node:
        assert node.json("query", "--latest", "--symbol", "GUESS", "--type", "trade")["price"] == 10
        assert b"unchecked" in bars("ARCHIVED")
        assert b"special sale conditions" in bars("LOCAL", "--where", '{"currency": ["EUR"]}', code=4)
        node.set("bars.conditions", "none")
        assert b"two currencies" in bars("ARCHIVED", "--vwap", code=4) and b"two currencies" in bars("LOCAL", code=4)


@released("editions.tar.xz")
def test_editions(commit):
    """the last edition of a day is listed, and its loss is noticed"""
    home, expected = unpacked(commit, "editions")
    with kept_node(home, 1, {"node.id": 1, "archive.url": home + "/bucket"}) as node:
        listed = node.cli("audit", "list", "--action", "config", code=None)
        expect(b"wait_ms 1234" in listed.stdout and b"wait_ms 4321" not in listed.stdout, listed.stdout)
        expect(b"this is edition 2" in listed.stderr, listed.stderr)
        os.unlink(home + "/bucket/audit/" + expected["day"].replace(".", "_2."))
        expect(b"is missing" in node.cli("audit", "list", code=None).stderr, "the loss")


@released("saved.tar.xz")
def test_saved(commit):
    """the saved state of the market gives the same answers, and the job replaces only files that it cannot read"""
    home, expected = unpacked(commit, "saved")
    node = kept_node(home, 1)
    files = [open(node.data + "/log/" + name, "rb") for name in ("latest", "books")]

    def steps():
        return sum(int(j.get("steps", 0)) for j in node.json("status")["jobs"]
                   if j["name"] == "latest" and j["state"] == "resting")

    with node, files[0], files[1]:
        before = wait_until(steps, "the job has begun")
        node.set("region.wait_ms", "1000")
        wait_until(lambda: steps() > before, "it has seen the committed log")
        expect_equal(saved_answers_of(node), expected["answers"], "the answers")
        keeps_books = commit not in ("format-books", "release-0.4")  # version 1 has no ranges
        expect_equal([os.fstat(f.fileno()).st_nlink for f in files], [1, int(keeps_books)], "the files that were kept")
        wait_until(lambda: os.path.exists(files[1].name), "the node has saved states")


@released("claims.tar.xz")
def test_claims(commit):
    """only its claims tell the node that the bucket and the table are its own"""
    home, expected = unpacked(commit, "claims")
    with kept_node(home, 1) as node:
        last = stored(node.port, [trade("later", b"1")], host=node.host).index
        wait_until(lambda: archive_rig.state(node).safe_index >= last, "the bucket has the event")
        wait_until(lambda: node.status().table.rows == expected["events"] + 1, "the table has it")
        node.cli("table", "verify")


@released("homes.tar.xz")
def test_homes(commit):
    """the unpacked directory knows that it is a copy, and goes on with the bucket and the table when it is told to"""
    home, expected = unpacked(commit, "homes")
    with kept_node(home, 1) as node:
        archive_rig.problem(node, "this data directory was copied")
        node.heard("leaves the table alone")
        node.cli("archive", "take-over", "--yes")
        stored(node.port, [trade("later", b"1")], host=node.host)
        reached(node, "archived,table")
        wait_until(lambda: node.status().table.rows == expected["events"] + 1, "the status has the table's rows")


@released("grants.tar.xz")
def test_grants(commit):
    """a member that starts alone still refuses the token that another one has removed"""
    home, expected = unpacked(commit, "grants")
    node, http = kept_node(os.path.join(home, "3"), 3), "127.0.0.1:%d" % free_port()
    with open(os.path.join(node.home, node.config), "a", encoding="utf-8") as f:
        f.write('http: {listen: "%s"}\n' % http)
    with node:
        node.heard('"started"')
        for token, is_valid in expected.items():
            answer = requests.get("http://%s/settings" % http, headers={"Authorization": "Bearer " + token},
                                  timeout=WAIT_S)
            is_ignored = len(token) < 16  # as all tokens of the older samples are
            wanted = 403 if is_valid and not is_ignored else 401  # a shared token that is accepted may not read
            expect_equal(answer.status_code, wanted, "the answer to " + token)
        expect("grants_lost" not in node.stderr(1000), "the file of grants is not read")


@released("unfinished.tar.xz")
def test_unfinished(commit):
    """a flow's next target gets exactly the events of the unfinished executions"""
    home, expected = unpacked(commit, "unfinished")
    with kept_node(home, 1) as node:
        node.keys = {"rules.files_dir": os.path.join(home, "out")}
        put(node, "half", "half", {"file": "rest"})
        reaches(node, "half", delivered=200)
        expect_equal(ids(in_file(node, "rest")), expected["ids"], "the events")


@released("lost.tar.xz")
@pytest.mark.parametrize("source", ["data", "bucket"])
def test_lost(commit, source):
    """an accepted loss is still known, and only its events are new when they come again"""
    home, sent = unpacked(commit, "lost")
    node = with_bucket(home)
    if source != "data":
        shutil.rmtree(node.data)
        node.cli("restore", "--from", os.path.join(home, source), "--to", node.data, "--config", node.config, code=1)
        os.mkdir(os.path.join(home, "new"))
        node = with_bucket(home, {"archive.url": os.path.join(home, "new")})
    node.start()
    left = node.cli("query", "--json", code=4)
    expect_equal([json.loads(line).get("source") for line in left.stdout.splitlines()], ["before", "after"], "events")
    expect(b"are lost, with 1 events" in left.stderr, left.stderr)
    with node.stream(hello=False) as s:
        s.send(client_frame(1, wire.Hello(protocol=1, history=True).SerializeToString()))
        expect(s.next().HasField("welcome"), "a welcome")
        expect_equal({name: places(s.batch([bytes.fromhex(raw)]), 1)[0][2] for name, raw in sent.items()},
                     {"before": "duplicate", "lost": "new", "after": "duplicate"}, "sent again")


@released("three.tar.xz")
def test_three(commit):
    """the stopped upgrade of three nodes, one of which was behind: two write the formats of 0.9 at once, the third
    gets the same log, and the finish brings the newest formats"""
    _, expected = unpacked(commit, "three")
    cluster = KeptCluster("three", 3)
    cluster[1].launch()
    cluster[2].start()
    cluster.leader()
    bar = ev.Event(type=ev.BAR, source="new", id=b"2", symbol="S" * 80, timestamp_ns=time.time_ns(),
                   bar={"length_ns": 1}).SerializeToString()
    cluster[1].insist("config", "set", "audit.tree", "on")
    record = "1-%d" % stored(cluster[2].port, [trade("wrong", b"1")], host=cluster[2].host).index
    stored(cluster[2].port, [bar], host=cluster[2].host)
    cluster[1].insist("withdraw", "add", "wrong", record, record, "--yes", "--type", "trade")
    cluster[3].start()
    cluster.healthy()
    cluster[3].insist("cluster", "upgrade", "finish")
    cluster.together()
    cluster[3].insist("config", "set", "time.zone", "UTC")
    with cluster[3].stream() as s:
        expect_equal(s.batch([trade("new", b"1")]).accepted, 1, "a new event")
    cluster.together()
    for m in cluster:
        events = holds(m, expected)
        expect_equal([m.cli("query", "--source", source, "--count").stdout for source in ("new", "wrong")],
                     [b"2\n", b"0\n"], "the new events")
    known_again(cluster[2], events)
    cluster.stop()
    for m in cluster:
        m.verify()


@released("spilled.tar.xz")
def test_spilled(commit: str) -> None:
    """a node replays the spill with which it has stopped, and its ledger then counts the events as stored"""
    _, expected = unpacked(commit, "spilled")
    cluster = KeptCluster("spilled", 3)
    cluster.start()
    node, count = cluster[2], len(expected["sequences"])
    wait_until(lambda: not os.path.exists(node.data + "/spill"), "the spill is replayed")
    cluster.together()
    events = [ev.Event.FromString(raw) for _, _, raw in node.tail()]
    expect_equal(sorted(e.trade.sequence for e in events), expected["sequences"], "the events")
    total = node.ledger()["events"]["total"]
    # If the answer to an attempt is lost in an election, the next attempt counts duplicates.
    expect_equal((total["decoded"], total["committed"] + total["duplicate"]), (count, count), "the ledger")
    cluster.stop()


@released("joining.tar.xz")
def test_joining(commit: str) -> None:
    """a replacement that only the checkpoints remember is finished"""
    _, expected = unpacked(commit, "joining")
    cluster = KeptCluster("joining", 4)
    config = pathlib.Path(cluster[4].config)
    config.write_text(config.read_text(encoding="utf-8").replace("4KiB", "0"), encoding="utf-8")
    cluster.start()
    wait_until(lambda: [(p.node, p.voter) for p in cluster[1].status().peers] == [(2, True), (4, True)],
               "node 4 votes in the place of node 3")
    cluster[3].stop()
    cluster.together()
    holds(cluster[4], expected)
    cluster.stop()


@released("reopened.tar.xz")
def test_reopened(commit: str) -> None:
    """a reopened gap comes from a checkpoint, or from the log alone"""
    _, expected = unpacked(commit, "reopened")
    cluster = KeptCluster("reopened", 3)
    shutil.rmtree(os.path.join(cluster[3].data, "checkpoint"))
    cluster.start()
    cluster.healthy()
    cluster.together()
    for node in cluster:
        holds(node, expected)
        expect_equal(gaps_of(node), expected["gaps"], "the gaps")
    cluster.stop()


@released("heartbeats.tar.xz")
def test_heartbeats(commit: str) -> None:
    """the heartbeats in a spill are no gap"""
    _, expected = unpacked(commit, "heartbeats")
    cluster = KeptCluster("heartbeats", 3)
    cluster.start()
    cluster.healthy()
    send_numbered(cluster.leader(), expected["next"])
    wait_until(lambda: gaps_of(cluster[2])["open"] == expected["gaps"], "only the lost batch is missing")
    cluster.stop()


@released("regions.tar.xz")
def test_regions(commit):
    """two regions after a failover: what was set aside then is offered again now"""
    _, expected = unpacked(commit, "regions")
    cluster = KeptCluster("regions", 6, second_region=4)
    cluster.start()
    cluster.healthy()
    cluster.together()
    for m in cluster:
        holds(m, expected)
    files = json.loads(cluster[4].cli("cluster", "orphans", "--json").stdout)["orphans"]
    expect_equal([(f["events"], f["reconciled"]) for f in files], 3 * [(30, False)], "what is set aside")
    expect_equal([f["eventsCommitted"] for f in files], [30] * 3, "committed events, which the nodes had forgotten")
    expect_equal([f["schemasText"] for f in files], 3 * [expected.get("lost_schemas", "")], "lost changes of schemas")
    r = json.loads(cluster[4].cli("cluster", "reconcile", "--json").stdout)
    expect_equal((r["accepted"], r["duplicates"], r["conflicts"]), (30, 60, 0), "reconciled")
    cluster.together()
    sources = [ev.Event.FromString(raw).source for _, _, raw in cluster[1].tail()]
    expect_equal(sources.count("alone"), 30, "events that only the lost region had")
    cluster.stop()


def fields(descriptors):
    """Every field and enum value by its full name: what decides how it is read."""
    found = {}

    def message(prefix, m):
        for f in m.field:
            found[prefix + "." + m.name + "." + f.name] = (f.number, f.type, f.label, f.type_name)
        for nested in m.nested_type:
            message(prefix + "." + m.name, nested)
        for e in m.enum_type:
            enum(prefix + "." + m.name, e)

    def enum(prefix, e):
        for v in e.value:
            found[prefix + "." + e.name + "." + v.name] = v.number

    for file in descriptors.file:
        for m in file.message_type:
            message(file.package, m)
        for e in file.enum_type:
            enum(file.package, e)
    return found


def descriptors_of(path):
    with open(path, "rb") as f:
        return descriptor_pb2.FileDescriptorSet.FromString(f.read())


@released("protocol.binpb")
def test_protocol(commit):
    """no field or number of the protocol has changed, and a client with the old definitions is served"""
    now = os.path.join(WORK, "protocol.binpb")
    subprocess.run(["protoc", "-Iproto", "--include_imports", "--descriptor_set_out", now]
                   + ["sluice/v1/%s.proto" % n for n in ("event", "wire", "admin")], cwd=ROOT, check=True)
    released, present = descriptors_of(os.path.join(RELEASED, commit, "protocol.binpb")), fields(descriptors_of(now))
    changed = ["%s: %s is %s" % (k, v, present.get(k)) for k, v in fields(released).items() if present.get(k) != v]
    expect(not changed, "\n".join(changed))

    pool = descriptor_pool.DescriptorPool()
    for file in released.file:
        pool.Add(file)
    factory = message_factory.MessageFactory(pool)
    old = {name: factory.GetPrototype(pool.FindMessageTypeByName("sluice.v1." + name))
           for name in ("ClientFrame", "ServerFrame", "Event")}
    event = old["Event"].FromString(trade("old client", b"1"))
    with Stream(released_commands.scripted_node("protocol-" + commit).port, hello=False) as s:
        answers = frames(s.s)
        for n, frame in enumerate((old["ClientFrame"](hello={"protocol": 1, "producer": "old"}),
                                   old["ClientFrame"](batch={"request": 7, "batch": {"events": [event]}}),
                                   old["ClientFrame"](batch={"request": 8, "batch": {"events": [event]}}),
                                   old["ClientFrame"](ping={"nonce": 5}))):
            data = frame.SerializeToString()
            s.send(varint(len(data)) + data)
            answer = old["ServerFrame"].FromString(next(answers))
            body = answer.WhichOneof("body")
            expect_equal((body, getattr(answer, body).ByteSize() > 0),
                         (("welcome", "receipt", "receipt", "pong")[n], True), "the answer")
            if body == "receipt":
                expect_equal((answer.receipt.request, answer.receipt.accepted, answer.receipt.duplicates),
                             (n + 6, 2 - n, n - 1), "the receipt")


def output_of(commit, name):
    """Builds a program as it was written, with the present library, and runs it."""
    program = os.path.join(BIN, "released", commit, name)
    subprocess.run(["make", "-s", "-C", ROOT, "BUILD=" + os.path.basename(BIN), os.path.relpath(program, ROOT)],
                   check=True)
    node = released_commands.scripted_node(name + "-" + commit)
    done = subprocess.run([program, "127.0.0.1:%d" % node.port, "program"], capture_output=True, text=True,
                          timeout=120, check=False)
    expect_equal(done.returncode, 0, done.stdout + done.stderr)
    return done.stdout


def structs_of(*path: str) -> dict[str, list[str]]:
    text = re.sub(r"/\*.*?\*/", "", pathlib.Path(*path).read_text(encoding="utf-8"), flags=re.S)
    return {name: body.split() for name, body in re.findall(r"struct sluice_(\w+) \{(.*?)\};", text, flags=re.S)}


@released("sluice.h")
def test_header(commit: str) -> None:
    """the structs of libsluice have only grown at their ends"""
    then, now = structs_of(RELEASED, commit, "sluice.h"), structs_of(ROOT, "userspace/client/sluice.h")
    expect("options" in then, "no struct is found")
    expect_equal({name: now[name][:len(members)] for name, members in then.items()}, then, "the members")


@released("producer.c")
def test_producer(commit):
    """a program that sends with libsluice builds as it was written, and runs"""
    expect_equal(output_of(commit, "producer"),
                 "request 1 user both status 0 durability 1\n  accepted in the log\n  accepted in the log\n"
                 "request 2 user again status 0 durability 1\n  DUPLICATE in the log\n"
                 "accepted 2, duplicate 1, refused 0\n", "its output")


@released("reader.c")
def test_reader(commit):
    """a program that also reads with libsluice builds as it was written, and runs"""
    expect_equal(output_of(commit, "reader"),
                 "imbalance is type 64\nfrom the first: [ab] end\nwith a name: [ab] end\nafter a position: [c] end\n"
                 "the name again: [c] end\nall is acknowledged: [] end\nno pattern: [] refused\n", "its output")


@released("member.c")
def test_member(commit: str) -> None:
    """a program that joins a consumer group with libsluice builds as it was written, and runs"""
    expect_equal(output_of(commit, "member"),
                 "share 0 of 2 after 0-0-0, rollback 0\nshare 1 of 2 after 0-0-0, rollback 0\n"
                 "trade a\ntrade b\ntrade c\n2 shares are revoked\n", "its output")


@released("custom.c")
def test_custom(commit: str) -> None:
    """a program that sends and reads a type of its own with libsluice builds as it was written, and runs"""
    expect_equal(output_of(commit, "custom"), "accepted\nunknown type\n1 event with its body\n", "its output")


@released("program.py")
def test_python_program(commit):
    """a program that uses the Python package runs as it was written"""
    node = released_commands.scripted_node("python-" + commit)
    done = subprocess.run([sys.executable, "-B", os.path.join(RELEASED, commit, "program.py"),
                           "127.0.0.1:%d" % node.port, "program"], capture_output=True, text=True, timeout=120,
                          env={**os.environ, "PYTHONPATH": os.path.join(ROOT, "userspace", "python")}, check=False)
    expect_equal(done.stdout, pathlib.Path(RELEASED, commit, "program.out").read_text(encoding="utf-8"), done.stderr)


# The changelog's upgrade steps that apply to a script: the text in its lines, and what replaces it.
STEPS: dict[str, dict[str, str]] = {
    "commands": {"--with-quote": "--with-quote --quote-ties all", "--runs --producer feed-a": "--runs"}, "cluster": {},
    "requests": {"with-quote=true": "with-quote=true&quote-ties=all", "show=open&producer=feed-a": "show=open"}}
# What an answer may lack, because by those steps a script no longer reads it, such as "[].earlier is gone".
UNREAD: set[str] = set()


def follows(commit, name, run):
    """Runs NAME.txt after the upgrade steps, and finds in the answers all that NAME.json has."""
    with open(os.path.join(RELEASED, commit, name + ".json"), encoding="utf-8") as f:
        forms = json.load(f)
    script = upgraded = released_commands.lines_of(os.path.join(RELEASED, commit, name + ".txt"))
    for old, new in STEPS[name].items():
        expect(any(old in line for line in script), "no line has", old)
        upgraded = [line.replace(old, new) for line in upgraded]
    known = {new: forms[old] for old, new in zip(script, upgraded) if old in forms}
    expect_equal(len(known), len(forms), "recorded answers that have a line")
    wrong = []
    for line, right, code, form, words in run(upgraded):
        if not right:
            wrong.append("%s: ended with %d: %s" % (line, code, words))
        elif line in known:
            wrong += ["%s: %s" % (line, miss) for miss in released_commands.lacks(known[line], form)
                      if miss not in UNREAD]
    expect(not wrong, "\n".join(wrong))


@released("commands.txt")
def test_script(commit):
    """a script finds every command, option, exit code and member of JSON output that it knows"""
    node = released_commands.scripted_node("script-" + commit, os.path.join(RELEASED, commit))
    released_commands.with_readers(node)
    released_commands.with_trades_in_session(node)
    follows(commit, "commands", lambda lines: released_commands.run(node, lines))


@released("cluster.txt")
def test_cluster_script(commit):
    """so does a script that makes a cluster, changes its members and its active region, and fails over"""
    cluster = released_commands.scripted_cluster("cluster-" + commit)
    follows(commit, "cluster", lambda lines: released_commands.run(cluster[1], lines, cluster))


@released("requests.txt")
def test_requests(commit):
    """HTTP clients find every route, parameter, status, member, column and metric that they know"""
    node = released_commands.scripted_node("requests-" + commit, os.path.join(RELEASED, commit))
    released_commands.with_readers(node)
    released_commands.with_trades_in_session(node)
    follows(commit, "requests", lambda lines: released_requests.run(node, lines))


@released("sluiced.yaml")
def test_configuration(commit):
    """the configuration with every key of then is good"""
    path = os.path.join(RELEASED, commit, "sluiced.yaml")
    subprocess.run([os.path.join(BIN, "sluice"), "config", "check", path], stdout=subprocess.DEVNULL, check=True)
