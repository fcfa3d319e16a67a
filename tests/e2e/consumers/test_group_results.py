"""test_group_results.py - a consumer group's results through restores, retention and a change of its filter."""
import contextlib
import shutil
import threading
import time
from datetime import datetime, timezone
from pathlib import Path
from typing import Any

import pytest

import sluice
from sluice_node import WAIT_S, Node, wait_until
from test_group_operations import consumer, settled
from wrong_clock import wrong_clock

DAY_S = 86400
pytestmark = pytest.mark.filterwarnings("ignore::sluice.GapWarning")


def client(node: Node) -> sluice.Client:
    return sluice.Client("127.0.0.1:%d" % node.port)


def send(node: Node, numbers: range, days_ago: int = 0, quotes: bool = False) -> None:
    """Stores one record. With `quotes`, the even numbers are quotes."""
    def event(n: int) -> dict[str, Any]:
        is_quote = quotes and n % 2 == 0
        detail = {"type": "quote", "bid_price": "1", "ask_price": "2"} if is_quote else {"price": "1", "size": "1"}
        return {"id": n, "time": time.time_ns() - days_ago * DAY_S * 10 ** 9, "symbol": "S%d" % (n % 7), **detail}
    client(node).send([event(n) for n in numbers], source="feed")


def wait_until_free(node: Node) -> None:
    wait_until(lambda: not any(s["held"] for s in node.json("subscription", "list")), "no share is held")


def expire(node: Node, key: str, left: int) -> None:
    node.cli("config", "set", key, "1", "--yes")
    node.cli("log", "prune", "--confirm-clock", "--yes")
    wait_until(lambda: int(node.cli("query", "--count").stdout) == left, "the old events have expired")


def restore(node: Node, backup: Path) -> None:
    node.stop()
    shutil.rmtree(node.data)
    node.cli("restore", "--from", str(backup), "--to", node.data)
    node.start()


def place(position: object) -> tuple[int, ...]:
    return tuple(map(int, str(position).split("-")[1:]))


class Program:
    """Follows the recipe for exactly-once results of release 0.7, with its database in memory."""

    def __init__(self) -> None:
        self.rows: list[tuple[int, tuple[int, ...], int]] = []  # share, position and id
        self.positions: dict[int, tuple[int, ...]] = {}
        self.generation = ""
        self.rollbacks = self.errors = 0

    def ids(self) -> list[int]:
        return sorted(row[2] for row in self.rows)

    def on_assign(self, given: sluice.Assignment) -> None:
        self.generation = max(self.generation, given.generation)
        for share, after, rollback in given.granted:
            if rollback:
                self.rows = [row for row in self.rows if row[0] != share or row[1] <= place(after)]
                self.positions[share] = place(after)
                self.rollbacks += 1

    def run(self, node: Node, until: int, name: str = "store", commits: bool = True, **options: Any) -> None:
        """Reads up to the event with this id. Starts again after each retention error, as under a supervisor."""
        errors_max = self.errors + 5
        options.setdefault("start", "first")
        while not self.run_once(client(node).subscribe(name, group=True, on_assign=self.on_assign,
                                                       last_generation=self.generation, **options), until, commits):
            self.errors += 1
            assert self.errors < errors_max
            wait_until_free(node)
        wait_until_free(node)

    def run_once(self, subscription: Any, until: int, commits: bool) -> bool:
        timeout = threading.Timer(WAIT_S, subscription.close)
        timeout.start()
        try:
            for batch in subscription.batches(wait=0.01):
                for event in batch:
                    if place(event.ingestion_id) > self.positions.get(event.share, ()):
                        self.positions[event.share] = place(event.ingestion_id)
                        self.rows.append((event.share, place(event.ingestion_id), int(event.id)))
                if commits:
                    batch.commit()
                if any(int(event.id) == until for event in batch):
                    subscription.close()
        except sluice.RetentionError:
            return False
        finally:
            timeout.cancel()
        return True


def old_node(name: str) -> Node:
    node = Node(name, dedupe__memory_bytes_max="16MiB")
    node.start(wrong_clock(-3 * DAY_S))
    return node


def test_a_new_group_undoes_nothing_after_an_earlier_restore(tmp_path: Path) -> None:
    node, program = old_node("earlier"), Program()
    send(node, range(10), days_ago=3)
    node.cli("backup", str(tmp_path / "backup"), "--config", node.config)
    restore(node, tmp_path / "backup")
    send(node, range(10, 20))
    program.run(node, until=19)
    expire(node, "retention.days.trade", left=10)
    node.cli("subscription", "delete", "store")
    send(node, range(20, 21))
    program.run(node, until=20)
    send(node, range(21, 22))
    node.cli("subscription", "create", "renamed", "--from", "store")
    program.run(node, until=21, name="renamed", where={"symbol": ["S0"]})
    assert program.ids() == list(range(22)) and program.rollbacks == 0
    node.stop()


@pytest.mark.parametrize("group", ["moved-back", "lost", "deleted"])
def test_a_rollback_undoes_only_what_a_restore_has_lost(tmp_path: Path, group: str) -> None:
    """The log can deliver none of the older results again: the quotes expire, and the new filter omits the trades."""
    node, program = old_node(group), Program()
    send(node, range(10), days_ago=3, quotes=True)
    if group != "lost":
        program.run(node, until=9)
        node.cli("subscription", "seek", "store", "--to", "first")
    node.cli("backup", str(tmp_path / "backup"), "--config", node.config)
    send(node, range(10, 20), days_ago=3)
    program.run(node, until=19)
    assert program.ids() == list(range(20))
    restore(node, tmp_path / "backup")
    send(node, range(20, 22))
    expire(node, "retention.days.quote", left=7)
    if group == "deleted":
        node.cli("subscription", "delete", "store")
    program.run(node, until=21, where={"symbol": ["S0", "S6"]})
    assert program.ids() == [*range(10), 20, 21] and program.rollbacks == 16
    node.stop()


def lose_ten_results(node: Node, program: Program, backup: Path) -> None:
    """The program has the results 0 to 19, and the log has only 0 to 9."""
    send(node, range(10))
    program.run(node, until=9)
    node.cli("backup", str(backup), "--config", node.config)
    send(node, range(10, 20))
    program.run(node, until=19)
    restore(node, backup)


@pytest.mark.parametrize("start", ["first", "now"])
def test_a_new_name_is_undone_from_the_parting_however_late_it_starts(tmp_path: Path, start: str) -> None:
    with Node("late-" + start, dedupe__memory_bytes_max="16MiB") as node:
        program = Program()
        lose_ten_results(node, program, tmp_path / "backup")
        for n in range(30):  # the log grows past the lost results' indexes, without events
            node.cli("config", "set", "skew.past_ms", str(86400000 + n))
        first_kept = node.status().applied_index + 1
        send(node, range(20, 21))
        if start == "first":
            node.cli("log", "prune", "--before", str(first_kept), "--yes")
        program.run(node, until=20, name="renamed", start=start)
        assert program.ids() == [*range(10), 20]


def test_a_start_time_after_the_restore_gives_way_to_the_parting(tmp_path: Path) -> None:
    with Node("timed", dedupe__memory_bytes_max="16MiB") as node:
        program = Program()
        lose_ten_results(node, program, tmp_path / "backup")
        send(node, range(20, 21))
        start = datetime.now(timezone.utc)
        send(node, range(21, 22))
        program.run(node, until=21, name="renamed", start=start)
        assert program.ids() == [*range(10), 20, 21]


def test_an_old_name_does_not_undo_the_results_of_a_newer_one(tmp_path: Path) -> None:
    with Node("returned", dedupe__memory_bytes_max="16MiB") as node:
        program = Program()
        lose_ten_results(node, program, tmp_path / "backup")
        send(node, range(20, 30))
        program.run(node, until=29, name="newer")
        send(node, range(30, 31))
        for _ in range(2):  # a refusal must not make the next attempt look ordinary
            with pytest.raises(sluice.Error, match="under another name"):
                program.run(node, until=30)
        node.cli("subscription", "delete", "store")
        node.cli("subscription", "create", "store", "--from", "newer")
        program.run(node, until=30)
        assert program.ids() == [*range(10), *range(20, 31)] and program.rollbacks == 16


@pytest.mark.parametrize("second", ["lost", "kept", "deleted"])
def test_a_second_group_needs_its_own_generation(tmp_path: Path, second: str) -> None:
    with Node("second-" + second, dedupe__memory_bytes_max="16MiB") as node:
        one, two = Program(), Program()
        send(node, range(10))
        if second != "lost":
            two.run(node, until=9, name="two")
        node.cli("backup", str(tmp_path / "backup"), "--config", node.config)
        send(node, range(10, 20))
        two.run(node, until=19, name="two")
        restore(node, tmp_path / "backup")
        send(node, range(20, 21))
        one.run(node, until=20, name="one")
        if second == "deleted":
            node.cli("subscription", "delete", "two")
        own, two.generation = two.generation, one.generation
        with pytest.raises(sluice.Error, match="another group's"):
            two.run(node, until=20, name="two")
        two.generation = own
        two.run(node, until=20, name="two")
        assert two.ids() == [*range(10), 20]


def test_a_lost_copy_of_a_group_reads_on_from_its_members_commit(tmp_path: Path) -> None:
    with Node("copy-lost", dedupe__memory_bytes_max="16MiB") as node:
        send(node, range(10))
        Program().run(node, until=9, name="old")
        send(node, range(10, 40))
        node.cli("backup", str(tmp_path / "backup"), "--config", node.config)
        node.cli("subscription", "create", "new", "--from", "old")
        got: list[int] = []
        with contextlib.closing(client(node).subscribe("new", group=True)) as member:
            for batch in member.batches(size=5):
                got += [int(str(event.id)) for event in batch]
                batch.commit()
                if len(got) == 5:
                    restore(node, tmp_path / "backup")
                    send(node, range(40, 41))
                if got[-1] == 40:
                    break
        assert sorted(set(got)) == list(range(10, 41))


@pytest.mark.parametrize("shares", [16, 4])
def test_a_lost_copy_is_made_again_and_inherits_the_rollback(tmp_path: Path, shares: int) -> None:
    with Node("copy-again-%d" % shares, dedupe__memory_bytes_max="16MiB") as node:
        program = Program()
        send(node, range(10))
        Program().run(node, until=9, name="old")
        send(node, range(10, 20))
        node.cli("backup", str(tmp_path / "backup"), "--config", node.config)
        send(node, range(20, 30))
        node.cli("subscription", "create", "new", "--from", "old")
        program.run(node, until=29, name="new", shares=shares)
        restore(node, tmp_path / "backup")
        send(node, range(30, 32))
        node.cli("subscription", "create", "new", "--from", "old")
        node.cli("subscription", "create", "unread", "--from", "new")
        node.cli("subscription", "delete", "old")
        assert b"may still have results" in node.cli("subscription", "seek", "new", "--to", "now", code=4).stderr
        program.generation = ""  # only the copy knows of the rollback
        for name, reader in ("new", program), ("unread", Program()):
            reader.run(node, until=31, name=name, shares=shares, start="now")
            assert reader.ids() == [*range(10, 20), 30, 31] and reader.rollbacks == shares


def test_a_copy_that_inherits_a_rollback_goes_back_to_its_members_commit(tmp_path: Path) -> None:
    with Node("copy-ahead", dedupe__memory_bytes_max="16MiB") as node:
        send(node, range(20))
        Program().run(node, until=19, name="old")
        node.cli("backup", str(tmp_path / "backup"), "--config", node.config)
        got: list[int] = []
        with contextlib.closing(client(node).subscribe("new", group=True, start="first")) as member:
            for batch in member.batches(size=5):
                got += [int(str(event.id)) for event in batch]
                batch.commit()
                if len(got) == 5:
                    restore(node, tmp_path / "backup")
                    node.cli("subscription", "create", "new", "--from", "old")
                    send(node, range(20, 21))
                if got[-1] == 20:
                    break
        assert sorted(set(got)) == list(range(21))


def test_a_group_that_began_too_late_goes_back_to_the_parting(tmp_path: Path) -> None:
    with Node("late", dedupe__memory_bytes_max="16MiB") as node:
        program = Program()
        lose_ten_results(node, program, tmp_path / "backup")
        send(node, range(20, 25))
        Program().run(node, until=24, name="other")
        node.cli("subscription", "create", "copy", "--from", "other")
        send(node, range(25, 26))
        program.run(node, until=25, name="copy")
        assert program.ids() == [*range(10), *range(20, 26)]


def read_by_name(node: Node, name: str = "fixed", **options: Any) -> list[int | str]:
    """One run of a fixed consumer that exits at a rollback, whose position it returns after the ids."""
    got: list[int | str] = []
    try:
        for batch in client(node).subscribe(name, start="first", end="now", **options).batches(wait=0):
            got += [int(str(event.id)) for event in batch]
            batch.commit()
    except sluice.RollbackError as error:
        got.append("rollback after record %d" % place(error.position)[0])
    wait_until_free(node)
    return got


def test_a_fixed_consumer_that_exits_at_its_rollback_gets_past_it(tmp_path: Path) -> None:
    with Node("fixed", dedupe__memory_bytes_max="16MiB") as node:
        send(node, range(3))
        assert read_by_name(node) == read_by_name(node, "moved") == [0, 1, 2]
        send(node, range(3, 6))
        rollback = "rollback after record %d" % node.status().applied_index
        node.cli("backup", str(tmp_path / "backup"), "--config", node.config)
        send(node, range(6, 9))
        assert read_by_name(node) == [*range(3, 9)]
        restore(node, tmp_path / "backup")
        send(node, range(9, 12))
        node.cli("subscription", "create", "copy", "--from", "fixed")
        for name in "fixed", "copy":
            assert [read_by_name(node, name) for _ in range(4)] == [[3, 4, 5, rollback], [rollback], [9, 10, 11], []]
        node.cli("subscription", "seek", "moved", "--to", "now")
        assert [read_by_name(node, "moved") for _ in range(2)] == [[rollback], []]
        with pytest.warns(sluice.GapWarning, match="this name is new"):
            assert read_by_name(node, "new") == [*range(6), 9, 10, 11]


def test_a_member_inherits_the_rollback_of_a_fixed_consumer(tmp_path: Path) -> None:
    with Node("inherited", dedupe__memory_bytes_max="16MiB") as node:
        send(node, range(3))
        read_by_name(node)
        node.cli("backup", str(tmp_path / "backup"), "--config", node.config)
        restore(node, tmp_path / "backup")
        send(node, range(3, 6))
        program = Program()
        program.run(node, until=5, name="fixed", shares=1)
        assert program.ids() == [3, 4, 5] and program.rollbacks == 1


@pytest.mark.parametrize("commits", [True, False])
def test_a_group_gets_its_backlog_and_then_its_rollback(tmp_path: Path, commits: bool) -> None:
    with Node("backlog-%s" % commits, dedupe__memory_bytes_max="16MiB") as node:
        program = Program()
        send(node, range(10))
        program.run(node, until=9)
        send(node, range(10, 20))
        node.cli("backup", str(tmp_path / "backup"), "--config", node.config)
        restore(node, tmp_path / "backup")
        send(node, range(20, 30))
        program.run(node, until=29, commits=commits)
        assert program.ids() == list(range(30)) and program.rollbacks == 16


@pytest.mark.parametrize("prunes", [False, True])
def test_a_group_that_retention_has_passed_gets_one_error(prunes: bool) -> None:
    node, program, stopped = old_node("passed-%s" % prunes), Program(), Program()
    send(node, range(1, 2), days_ago=3)
    program.run(node, until=1)
    stopped.run(node, until=1, name="stopped")
    send(node, range(2, 3), days_ago=3, quotes=True)
    first_kept = node.status().applied_index + 1
    for first in range(4, 84, 4):
        send(node, range(first, first + 4), days_ago=3, quotes=True)
    node.stop()
    node.start()
    send(node, range(101, 102))
    expire(node, "retention.days.quote", left=42)
    if prunes:
        node.cli("log", "prune", "--before", str(first_kept), "--yes")
    program.run(node, until=101)
    assert program.errors == 1 and program.ids() == [1, *range(5, 84, 2), 101]

    # A report of quotes does not cover trades that expire later.
    assert not stopped.run_once(client(node).subscribe("stopped", group=True), until=101, commits=True)
    wait_until_free(node)
    expire(node, "retention.days.trade", left=1)
    stopped.run(node, until=101, name="stopped")
    assert stopped.errors == 1 and stopped.ids() == [1, 101]
    node.stop()


def test_a_new_group_starts_at_the_positions_of_another() -> None:
    def positions(name: str) -> list[str]:
        return [share["position"] for share in node.json("subscription", "show", name)]

    with Node("copied", dedupe__memory_bytes_max="16MiB") as node:
        old = "o" * 64  # with 64 shares, long names make the largest entry
        send(node, range(10))
        Program().run(node, until=9, name=old, shares=64)
        send(node, range(10, 20))
        with consumer([node], old, group=False, share=5, shares=64):  # moves only this share
            wait_until(lambda: len(set(positions(old))) == 2, "one share is ahead")
        wait_until_free(node)
        for name in "n" * 64, "fewer":
            node.cli("subscription", "create", name, "--from", old)
            assert positions(name) == positions(old)
        assert b"subscription create fewer" in node.cli("log", "audit", node.data).stdout

        with consumer([node], old, shares=64):
            settled(node, old, {1})
            node.cli("subscription", "create", "beside", "--from", old)
            send(node, range(20, 29))
            beside, fewer = Program(), Program()
            filtered = client(node).subscribe("beside", {"symbol": ["S0"]}, group=True, shares=64)
            assert beside.run_once(filtered, 28, True)
            assert fewer.run_once(client(node).subscribe("fewer", group=True, shares=4), 28, True)
        assert beside.ids() == [21, 28] and fewer.ids() == list(range(10, 29))

        assert b"exists already" in node.cli("subscription", "create", "beside", "--from", old, code=4).stderr
        assert b"no subscription 'none'" in node.cli("subscription", "create", "x", "--from", "none", code=1).stderr
        node.cli("subscription", "create", "x", code=2)
