"""group_rig.py - runs one consumer group for each language and a mixed one, and compares their results with the log."""
import collections
import contextlib
import itertools
import json
import threading
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from adapters import Adapter, Json, Pool
from programs_rig import addresses, place, serials
from sluice_node import WORK, Failed, Node, ev, places, trade, wait_until, wire

SHARES = 16


class Feed:
    """Stores numbered trades of 50 symbols, and remembers where each receipt has placed them."""

    def __init__(self, nodes: Iterable[Node]) -> None:
        self.nodes, self.source, self.numbers = list(nodes), "feed-%d" % next(serials), itertools.count()
        self.places: dict[str, tuple[int, int]] = {}
        self.last_index = 0

    def store(self, count: int) -> None:
        """Tries all nodes until one takes the trades, because the cases stop nodes meanwhile."""
        numbers = list(itertools.islice(self.numbers, count))
        events = [trade(self.source, b"%d" % n, n) for n in numbers]

        def is_stored_by(node: Node) -> bool:
            try:
                with node.stream(durability=wire.QUORUM) as stream:
                    receipt = stream.batch(events)
            except (OSError, Failed):
                return False
            if receipt.refused == 0:
                self.places.update({str(n): at[:2] for n, at in zip(numbers, places(receipt, count))})
                self.last_index = self.places[str(numbers[-1])][0]
            return receipt.refused == 0
        wait_until(lambda: any(is_stored_by(node) for node in self.nodes if node.runs()), "a node stores the trades")

    @contextlib.contextmanager
    def flowing(self) -> Iterator[None]:
        """Stores trades during the block, and trades of all symbols after it."""
        def flow() -> None:
            while not stop.wait(0.2):
                self.store(10)
        stop = threading.Event()
        with ThreadPoolExecutor(1) as thread:
            flows = thread.submit(flow)
            try:
                yield
            finally:
                stop.set()
            flows.result()
        self.store(50)

    def log(self) -> dict[str, str]:
        """The symbol of each id, in the order of the log."""
        node = next(node for node in self.nodes if node.runs())
        wait_until(lambda: node.status().applied_index >= self.last_index, "the node has all trades")
        events = (ev.Event.FromString(raw) for _, _, raw in node.tail(node.status().first_index, source=self.source))
        return {e.id.decode(): e.symbol for e in events}


@dataclass
class Assignment:
    generation: str
    granted: dict[int, Json]
    events: list[Json] = field(default_factory=list)
    is_revoked: bool = False


class Member:
    """A member in an adapter's process, as its journal describes it."""

    def __init__(self, adapter: Adapter, **options: Any) -> None:
        self.adapter, self.journal = adapter, Path(WORK, "%s-member-%d" % (options["name"], next(serials)))
        self.block = self.journal.with_suffix(".block")
        self.assignments: list[Assignment] = []
        self.errors: list[Json] = []
        self.bytes_read, self.has_left = 0, False
        self.journal.touch()
        adapter.call("join", journal=self.journal, **{k: v for k, v in options.items() if v is not None})

    def update(self) -> "Member":
        with self.journal.open("rb") as file:
            file.seek(self.bytes_read)
            lines = file.read().split(b"\n")[:-1]
        for line in lines:
            self.bytes_read += len(line) + 1
            self.take(json.loads(line))
        return self

    def take(self, line: Json) -> None:
        if "assign" in line:
            assert not self.held(), "%s: on_assign without on_revoke" % self.journal.name
            self.assignments.append(Assignment(line["assign"], {g["share"]: g for g in line["granted"]}))
        elif "events" in line:
            assert {e["share"] for e in line["events"]} <= self.held(), self.journal.name
            self.assignments[-1].events += line["events"]
        elif line.get("revoke"):
            assert line["revoke"] == self.assignments[-1].generation, self.journal.name
            self.assignments[-1].is_revoked = True
        elif "error" in line:
            self.errors.append(line)

    def held(self) -> set[int]:
        return {share for a in self.assignments[-1:] if not a.is_revoked for share in a.granted}

    def ids(self) -> list[str]:
        return [e["id"] for a in self.update().assignments for e in a.events]

    def next_error(self) -> Json:
        return wait_until(lambda: self.update().errors, self.journal.name + " reports an error").pop(0)

    def leave(self) -> None:
        self.has_left = True
        self.adapter.call("leave", journal=self.journal)
        assert not self.update().held(), "%s has left without on_revoke" % self.journal.name


class Group:
    def __init__(self, label: str, adapters: list[Adapter], feed: Feed) -> None:
        self.name, self.adapters, self.feed = "%s-%d" % (label, next(serials)), itertools.cycle(adapters), feed
        self.members: list[Member] = []
        self.repeats = 0  # at the last check

    def join(self, **options: Any) -> Member:
        """Each member starts at another node. None removes one of the default options."""
        nodes = collections.deque(self.feed.nodes)
        nodes.rotate(-len(self.members))
        defaults = {"name": self.name, "addresses": addresses(*nodes), "from_first": True, "batch_events": 20,
                    "batch_ms": 20, "pattern": json.dumps({"source": [self.feed.source]})}
        self.members.append(Member(next(self.adapters), **{**defaults, **options}))
        return self.members[-1]

    def running(self) -> list[Member]:
        return [m.update() for m in self.members if not m.has_left]

    def is_balanced(self) -> bool:
        members = self.running()
        assert not [error for m in members for error in m.errors], self.name
        counts = [len(m.held()) for m in members]
        return (all(m.assignments for m in members) and max(counts) - min(counts) <= 1
                and sorted(share for m in members for share in m.held()) == list(range(SHARES)))

    def results(self) -> tuple[dict[int, list[str]], int]:
        """Applies the recipe for exactly-once results. Returns the ids of each share, and the number of repeats."""
        results: dict[int, list[str]] = collections.defaultdict(list)
        repeats, at = 0, self.feed.places
        for a in sorted((a for m in self.members for a in m.update().assignments), key=lambda a: a.generation):
            starts = {share: place(granted["after"])[1:] for share, granted in a.granted.items()}
            for share in [share for share, granted in a.granted.items() if granted["rollback"]]:
                results[share] = [i for i in results[share] if at[i] <= starts[share]]
            order = [at[e["id"]] for e in a.events]
            assert order == sorted(set(order)), self.name
            for e, position in zip(a.events, order):
                assert position > starts[e["share"]], self.name
                stored = results[e["share"]]
                if stored and position <= at[stored[-1]]:
                    repeats += 1
                else:
                    stored.append(e["id"])
        return results, repeats

    def check(self, log: dict[str, str]) -> int:
        """Waits until the results equal the log. Returns the number of repeats since the last check."""
        wait_until(lambda: sorted(itertools.chain(*self.results()[0].values())) == sorted(log),
                   "the results of %s equal the log" % self.name)
        before, (results, self.repeats) = self.repeats, self.results()
        pairs = {(log[i], share) for share, stored in results.items() for i in stored}
        assert len(pairs) == len(dict(pairs)), "%s has a symbol in two shares" % self.name
        return self.repeats - before


class Fleet:
    """All groups read the same feed, so that each operation on the nodes happens only once."""

    def __init__(self, pools: list[Pool], feed: Feed) -> None:
        self.feed, self.adapters = feed, {pool: pool.get() for pool in pools}
        self.groups = [Group(pool.language, [adapter], feed) for pool, adapter in self.adapters.items()]
        if len(pools) > 1:
            self.groups.append(Group("mixed", list(self.adapters.values()), feed))

    def __enter__(self) -> "Fleet":
        return self

    def __exit__(self, failure: object, *_: object) -> None:
        try:
            if not failure:
                self.leave()
                while self.adapters:
                    Pool.put(*self.adapters.popitem())
        finally:
            for pool, adapter in self.adapters.items():
                adapter.kill()
                print("--- the log of the adapter for %s:\n%s" % (pool.language, "".join(adapter.log)))

    def join(self, **options: Any) -> list[Member]:
        """Adds one member to each group."""
        return [group.join(**options) for group in self.groups]

    def running(self) -> list[Member]:
        return [member for group in self.groups for member in group.running()]

    def leave(self, keep: int = 0) -> None:
        """The oldest members leave first."""
        for group in self.groups:
            while len(group.running()) > keep:
                group.running()[0].leave()

    def balance(self) -> None:
        for group in self.groups:
            wait_until(group.is_balanced, group.name + " is balanced")

    def check(self, repeats_max: float = 0) -> None:
        log = self.feed.log()
        repeats = {group.name: group.check(log) for group in self.groups}
        assert max(repeats.values()) <= repeats_max, repeats


@contextlib.contextmanager
def blocked(members: list[Member]) -> Iterator[None]:
    """Each member stays in the handler of its next batch."""
    for member in members:
        member.block.touch()
    yield
    for member in members:
        member.block.unlink()
