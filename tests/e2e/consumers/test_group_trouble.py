"""test_group_trouble.py - operators find a group's stuck shares, its members and their lags, and skip a bad event."""
import collections
import contextlib
import json
import os
import re
import socket
import sqlite3
import subprocess
import sys
import time
from pathlib import Path
from typing import Any, Iterator

import pytest

import sluice
from job_rig import held, holdable
from pages import blocks, section
from releases import earlier
from sluice_cluster import Cluster
from sluice_node import BIN, ROOT, WAIT_S, WORK, Node, Stream, ev, free_port, stored, trade, varint, wait_until, wire
from test_group_operations import consumer, send, settled, shares
from test_hung_disk import get, metrics
from wrong_clock import wrong_clock

STUCK_S = 11  # after the third failure


def store(node: Node, numbers: range) -> dict[int, str]:
    """Stores the trades in one record, and returns their ingestion ids."""
    r = stored(node.port, [trade("feed", b"%d" % n, n) for n in numbers])
    return {n: "%d-%d-%d" % (r.epoch, r.index, r.first_slot + i) for i, n in enumerate(numbers)}


def problems(node: Node, code: str) -> list[dict]:
    return [p for p in node.json("status", code=None)["problems"] if p["code"] == code]


def wait_until_free(node: Node, name: str) -> list[dict]:
    wait_until(lambda: not any(s["held"] for s in shares(node, name)), "no share of %s is held" % name)
    return shares(node, name)


def tell(member: Stream, **body: Any) -> None:
    frame = wire.ClientFrame(**body)
    member.send(varint(frame.ByteSize()) + frame.SerializeToString())


@contextlib.contextmanager
def bare_member(node: Node, name: str, count: int = 16, **group: Any) -> Iterator[Stream]:
    """A member that acknowledges nothing by itself, and ends like a crashed one."""
    with node.stream(hello=False) as member:
        tell(member, hello=wire.Hello(protocol=1, reads=True))
        member.next()
        tell(member, subscribe=wire.Subscribe(name=name, session=int.from_bytes(os.urandom(7), "big") + 1, shares=count,
                                              from_first=True, group=wire.Membership(**group)))
        yield member


def make_group(node: Node, name: str, count: int = 16) -> None:
    with bare_member(node, name, count) as member:
        assert member.next().events.assignment.granted
    wait_until_free(node, name)


def crash(node: Node, name: str) -> None:
    """One member gets events, and goes without a commit."""
    with bare_member(node, name) as member:
        while not member.next().events.events:
            pass
    wait_until_free(node, name)


@pytest.mark.parametrize("release", ["today", "0.9"])
def test_a_crash_loop_is_named_and_one_skip_ends_it(release: str) -> None:
    tree = Path(ROOT) if release == "today" else Path(earlier(release)).parents[1]
    database, later, port = Path(WORK, release + ".db"), Path(WORK, release + ".later"), free_port()
    node = Node("loop-" + release, http__listen="127.0.0.1:%d" % port)
    node.start(wrong_clock(STUCK_S, str(later)))
    db = sqlite3.connect(database, timeout=WAIT_S, isolation_level=None)
    db.executescript("""CREATE TABLE trades (share INTEGER, log_index INTEGER, slot INTEGER, id TEXT, symbol TEXT);
        CREATE TRIGGER bad BEFORE INSERT ON trades WHEN new.id = '170' BEGIN SELECT raise(ABORT, 'bad trade'); END""")

    @contextlib.contextmanager
    def example() -> Iterator[subprocess.Popen]:
        with subprocess.Popen([sys.executable, "-B", tree / "deploy/examples/python/exactly_once.py",
                               "127.0.0.1:%d" % node.port, "risk", database], stderr=subprocess.PIPE,
                              env={**os.environ, "PYTHONPATH": str(tree / "userspace/python")}) as process:
            try:
                yield process
            finally:
                process.kill()

    store(node, range(100))
    with example() as member:
        wait_until(lambda: db.execute("SELECT count(*) FROM trades").fetchone() == (100,), "the first trades")
        position = settled(node, "risk", {1})[0]["position"]
        ids = store(node, range(100, 300))  # 120 and 220 have the symbol of 170
        assert b"bad trade" in member.communicate(timeout=WAIT_S)[1]
    while max(s["failures"] for s in wait_until_free(node, "risk")) < 3:
        with example() as member:
            assert b"bad trade" in member.communicate(timeout=WAIT_S)[1]
    later.touch()
    [stuck] = wait_until(lambda: problems(node, "group_stuck"), "the status names the group")
    assert stuck["subject"] == "risk" and re.search(r"shares 0\S+ after %s$" % position, stuck["text"])
    shown = node.cli("subscription", "show", "risk").stdout.decode()
    assert re.search(r"risk is stuck in shares \S+ after %s: 3 members" % position, shown)
    assert metrics(port)['group_share_stuck{subscription="risk",share="0"}'] == 1

    said = node.cli("subscription", "skip", "risk", ids[170]).stdout.decode()
    assert "risk will skip the event " + ids[170] in said
    with example():
        after = settled(node, "risk", {1})
    assert sorted(int(n) for n, in db.execute("SELECT id FROM trades")) == [n for n in range(300) if n != 170]
    assert not any(s["stuck"] or s["failures"] or s["skips"] for s in after) and not problems(node, "group_stuck")
    assert node.cli("log", "audit", node.data).stdout.decode().count("subscription skip risk " + ids[170]) == 1
    wait_until(lambda: re.search(rb"subscription skip.*risk " + ids[170].encode(), node.cli("audit", "list").stdout),
               "the trail has the skip")
    node.stop()


def test_a_skip_reaches_a_running_member_without_a_new_assignment() -> None:
    with Node("running") as node:
        ids, got, frames = store(node, range(60)), [], 0
        with bare_member(node, "risk", frame_events=5) as member:
            generation = member.next().events.assignment.generation
            for n in 30, 31, 59, 30:  # its credit ends at the tenth event
                node.cli("subscription", "skip", "risk", ids[n])
            # The round that stores a commit has also seen the skips.
            first = member.next().events
            tell(member, ack=wire.Ack(generation=generation, position=first.position))
            wait_until(lambda: shares(node, "risk")[0]["position"] == first.position, "the commit is stored")
            frame = first
            while True:
                assert not frame.revoke and not frame.HasField("assignment")
                got += [int(e.id) for e in frame.events]
                frames += len(frame.events) > 0
                tell(member, ack=wire.Ack(generation=generation, position=frame.position, finished=frames))
                if frame.position == ids[59]:
                    break
                frame = member.next().events
            assert got == [n for n in range(60) if n not in (30, 31, 59)]
            assert not any(s["skips"] for s in settled(node, "risk", {1}))
        with consumer([node], "other") as events:
            wait_until(lambda: len(events) == 60, "another group gets all events")


def test_skips_are_checked_kept_and_cancelled() -> None:
    def refused(name: str, event: str, code: int) -> str:
        return node.cli("subscription", "skip", name, event, code=code).stderr.decode()

    def pending() -> list[str]:
        return shares(node, "risk")[0]["skips"]

    with Node("checked") as node:
        ids = store(node, range(12))
        make_group(node, "risk", 1)
        epoch, index, _ = map(int, ids[0].split("-"))
        for event in (epoch, index, 12), (epoch + 1, index, 0), (epoch, 1, 0), (epoch, index + 1000, 0):
            assert "has no event" in refused("risk", "%d-%d-%d" % event, 1)
        assert "no subscription" in refused("absent", ids[0], 1) and "ingestion id" in refused("risk", "7", 2)
        with consumer([node], "plain", group=False):
            settled(node, "plain", {None})
            assert "no consumer group" in refused("plain", ids[0], 4)
        for n in range(8, 0, -1):
            node.cli("subscription", "skip", "risk", ids[n])
        assert "8 skips" in refused("risk", ids[9], 4)
    with node:
        assert wait_until(lambda: shares(node, "risk") and pending(), "the skips") == [ids[n] for n in range(1, 9)]
        node.insist("subscription", "seek", "risk", "--to", ids[1])
        assert pending() == [] and "already passed" in refused("risk", ids[1], 4)
        node.cli("subscription", "skip", "risk", ids[2])
        with consumer([node], "risk", shares=1) as events:
            settled(node, "risk", {1})
        assert [int(str(e.id)) for e in events] == list(range(3, 12))


def test_a_stall_is_a_failure_but_a_release_or_an_exit_after_progress_is_none() -> None:
    def failures_after_end() -> int:
        return wait_until_free(node, "risk")[0]["failures"]

    with Node("failures") as node:
        store(node, range(20))
        with bare_member(node, "risk", 1, frame_events=5) as member:
            generation, first = member.next().events.assignment.generation, member.next().events
            assert member.next().events.events
            tell(member, ack=wire.Ack(generation=generation, position=first.position))
        assert failures_after_end() == 0
        for stall_s, code, failures in (0, wire.ERROR_NOT_READY, 0), (1, wire.ERROR_MEMBER_STALLED, 1):
            with bare_member(node, "risk", 1, stall_s=stall_s) as member:
                assert member.next().events.assignment.granted and member.next().events.events
                if stall_s == 0:
                    node.cli("subscription", "release", "risk")
                assert member.next().error.code == code
            assert failures_after_end() == failures


def test_idle_shares_rebalances_deployments_and_elections_are_not_stuck() -> None:
    def failures(name: str) -> list[int]:
        return [s["failures"] for s in shares(nodes[0], name)]

    cluster, later = Cluster("ordinary", tls=False), Path(WORK, "ordinary.later")
    nodes, clock = list(cluster), wrong_clock(STUCK_S, str(later))
    for node in nodes:
        node.start(clock)
    cluster.init()
    cluster.healthy()
    for _ in range(3):  # members crash, although the log has no event
        make_group(nodes[0], "idle")
    store(nodes[0], range(1))
    for _ in range(3):
        crash(nodes[0], "broken")
    assert sorted(failures("broken")) == [0] * 15 + [3]

    # This program commits nothing, so only the way in which its assignments end tells it from a failing one.
    addresses = ["127.0.0.1:%d" % node.port for node in nodes]
    slow = sluice.Client(addresses).subscribe("slow", group=True, start="first", shares=2)
    with contextlib.closing(slow):
        batches = iter(slow.batches(wait=0))
        next(batches)
        for node in nodes:  # one of them leads, and one has the member
            node.stop()
            node.start(clock)
            cluster.healthy()
            send(nodes[0], range(50 * node.number, 50 * node.number + 50))
            next(batches)
        assert failures("slow") == [0, 0]

    with bare_member(nodes[0], "moving") as old:  # it confirms each revocation without a commit
        for _ in range(3):
            generation = old.next().events.assignment.generation
            assert old.next().events.events
            with bare_member(nodes[1], "moving"):
                while not old.next().events.revoke:
                    pass
            tell(old, ack=wire.Ack(generation=generation, revoked=True))
        assert failures("moving") == [0] * 16

    with contextlib.ExitStack() as old_version:
        for version in range(4):
            with contextlib.ExitStack() as new_version:
                new_version.enter_context(consumer(nodes, "deployed"))
                send(nodes[0], range(1000 + 50 * version, 1050 + 50 * version))
                settled(nodes[0], "deployed", {1, 2} if version > 0 else {1})
                send(nodes[0], range(2000 + 50 * version, 2050 + 50 * version))
                old_version.close()
                old_version.push(new_version.pop_all())
                assert max(failures("deployed")) <= 1
        later.touch()
        for node in nodes:
            stuck = wait_until(lambda: problems(node, "group_stuck"), "it is listed")
            assert [p["subject"] for p in stuck] == ["broken"]
    assert failures("idle") == [0] * 16
    cluster.stop()


def test_each_share_shows_its_own_lag() -> None:
    port = free_port()
    with Node("lags", http__listen="127.0.0.1:%d" % port) as node:
        store(node, range(40))
        stored(node.port, [ev.Event(type=ev.TRADE, source="feed", id=b"no symbol", timestamp_ns=time.time_ns(),
                                    trade=ev.Trade(price=1, size=1)).SerializeToString()])
        stored(node.port, [trade("feed", b"more-%d" % n, 7) for n in range(25)])
        with consumer([node], "risk", shares=12) as events:
            settled(node, "risk", {1})
        wait_until_free(node, "risk")
        for passed in 20, 50:  # each is in the midst of a record
            node.cli("subscription", "seek", "risk", "--to", str(events[passed - 1].ingestion_id))
            counted = collections.Counter(e.share for e in events[passed:])
            own, listed = [counted[k] for k in range(12)], shares(node, "risk")
            assert [s["ownLagEvents"] for s in listed] == own
            assert [s["ownLagSeconds"] > 0 for s in listed] == [n > 0 for n in own]
            assert {s["lagEvents"] for s in listed} == {66 - passed}
            lag = 'group_share_lag_events{subscription="risk",share="%d"}'
            assert [metrics(port)[lag % k] for k in range(12)] == own
            assert [s["ownLagEvents"] for s in json.loads(get(port, "/subscriptions")[1])["subscriptions"]] == own
        rows = node.cli("subscription", "show", "risk").stdout.decode().splitlines()[1:]
        assert sorted(int(row.split()[2]) for row in rows) == [0, 16]


def test_a_scrape_counts_the_lags_of_many_groups_and_indexes_nothing() -> None:
    """the positions lie in indexed segments, in one that waits for its index, and in the open one"""
    port = free_port()
    node = holdable(Node("scraped", http__listen="127.0.0.1:%d" % port, log__segment_bytes="1MiB",
                         log__pack_padded_after_s=86400))
    with node:
        def fill(records: range) -> None:
            with node.stream() as s:
                for r in records:
                    s.batch([trade("feed", b"%d" % n, n) for n in range(3 * r, 3 * r + 3)])

        fill(range(300))
        node.cli("wait", "--for", "indexed")
        with held(node, "index"):
            fill(range(300, 700))
            with consumer([node], "first", shares=5) as events:
                wait_until(lambda: len(events) == 2100, "the group has read all events")
            wait_until_free(node, "first")
            passed = {"g%02d" % n: 1 + n * (17 if n < 35 else 50) for n in range(42)}
            with contextlib.ExitStack() as stack:
                for member in [stack.enter_context(bare_member(node, name, 5)) for name in passed]:
                    assert member.next().events.assignment.granted
            for name, count in passed.items():
                wait_until_free(node, name)
                node.cli("subscription", "seek", name, "--to", str(events[count - 1].ingestion_id))
            indexed = metrics(port)["index_events_total"]
            fill(range(700, 701))
            with consumer([node], "first", shares=5) as last:
                wait_until(lambda: len(last) == 3, "the group has read the last record")
            later = [e.share for e in last]
            for _ in range(2):
                scraped = metrics(port)
                for name, count in passed.items():
                    counted = collections.Counter([e.share for e in events[count:]] + later)
                    lag = 'group_share_lag_events{subscription="%s",share="%%d"}' % name
                    assert [scraped[lag % k] for k in range(5)] == [counted[k] for k in range(5)], name
            assert metrics(port)["index_events_total"] == indexed


def test_a_members_name_is_limited_and_stays_text() -> None:
    port = free_port()
    with Node("names", http__listen="127.0.0.1:%d" % port) as node:
        with bare_member(node, "risk", member_name="é" * 40 + "x") as member:
            assert "at most 80 bytes" in member.next().error.message
        with bare_member(node, "risk", member_name='é"\\\n\x1b[2J\x9b'.ljust(78, "x")) as member:
            member.next()
            plain = 'é"\\??[2J??'.ljust(79, "x")
            assert {s["memberName"] for s in shares(node, "risk")} == {plain}
            assert node.cli("subscription", "show", "risk").stdout.decode().endswith("shares 0-15  %s\n" % plain)
            assert 'sluice_group_member_shares{subscription="risk",member="1",name=%s} 16\n' % json.dumps(
                plain, ensure_ascii=False) in get(port, "/metrics")[1]
        wait_until_free(node, "risk")
        with bare_member(node, "risk") as member:  # as the clients of 0.7
            member.next()
            assert not any("memberName" in s for s in shares(node, "risk"))


def test_the_tail_has_a_name() -> None:
    with Node("tail") as node:
        assert b"80 bytes" in node.cli("tail", "--group", "risk", "--member-name", "x" * 81, code=2).stderr
        for name, options in {"default": "", "given": "--member-name " + "x" * 80}.items():
            with subprocess.Popen([Path(BIN, "sluice"), "tail", "--socket", node.socket, "--group", name,
                                   *options.split()], stderr=subprocess.DEVNULL) as tail:
                try:
                    shown = wait_until(lambda: [s["memberName"] for s in shares(node, name) if s["held"]], "it reads")
                finally:
                    tail.terminate()
            assert shown[0] == ("x" * 80 if options else "%s/%d" % (socket.gethostname()[:64], tail.pid))


def test_the_warning_before_the_limit_names_the_longest_unused() -> None:
    with Node("full") as node, contextlib.ExitStack() as running:
        running.enter_context(bare_member(node, "oldest-but-running", 64)).next()
        for name in "c", "a", "d", "b":
            make_group(node, name, 64)
        for member in [running.enter_context(bare_member(node, "new-%d" % n, 64)) for n in range(7)]:
            member.next()
        assert problems(node, "cap_near") == []
        make_group(node, "last", 32)
        [warning] = problems(node, "cap_near")
        assert re.search(r"800 named .*unused the longest: c \(\d min\), a \(\d min\), d \(\d min\)$", warning["text"])
        assert len(node.json("subscription", "list")) == 800


def test_the_guides_handler_keeps_a_bad_event_and_goes_on(tmp_path: Path) -> None:
    program = blocks(section("docs/read/subscriptions.md", "Keep a bad event for later"), "python")[0]
    handler = "def process(event):\n    print(event.id, 1 / (event.id != '3'), flush=True)\n"
    with Node("guide") as node:
        make_group(node, "prices")
        ids = store(node, range(6))
        with subprocess.Popen([sys.executable, "-Bc", handler + program.replace("7400", str(node.port))], cwd=tmp_path,
                              env={**os.environ, "PYTHONPATH": os.path.join(ROOT, "userspace/python")},
                              stdout=subprocess.PIPE) as member:
            try:
                settled(node, "prices", {1})
            finally:
                member.kill()
            assert member.communicate()[0].split()[::2] == [b"0", b"1", b"2", b"4", b"5"]
        [(kept,)] = sqlite3.connect(tmp_path / "bad-events.db").execute("SELECT ingestion_id FROM bad")
        assert kept == ids[3] and b"feed/3" in node.cli("get", kept).stdout
