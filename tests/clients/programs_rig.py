"""programs_rig.py - runs a case in all languages at once, and compares what the clients report with the nodes' log."""
import contextlib
import itertools
import json
import threading
import time
import traceback
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from adapters import Adapter, ClientError, Json, Pool, parse, serialize
from sluice_cluster import Cluster
from sluice_node import Node, ev, expect, stored, wait_until

serials = itertools.count()


@contextlib.contextmanager
def single_node(**settings: Any) -> Iterator[Node]:
    node = Node("node-%d" % next(serials), dedupe__memory_bytes_max="16MiB", log__segment_bytes="4MiB", **settings)
    node.start()
    yield node
    if node.runs():  # tests/conftest.py has killed the node of a failed case
        node.stop()


def addresses(*servers: Any) -> list[str]:
    return ["%s:%d" % (server.host, server.port) for server in servers]


def by_region(cluster: Cluster) -> tuple[list[Node], list[Node], str]:
    """The nodes of the active region, those of the standby region, and the standby region's number."""
    nodes = list(cluster)
    return (nodes[:3], nodes[3:], "2") if cluster.leader().number <= 3 else (nodes[3:], nodes[:3], "1")


def ids(events: Iterable[Json]) -> list[str]:
    return [event["id"] for event in events]


def place(position: str) -> tuple[int, ...]:
    """The epoch, index and slot of a position, for comparisons."""
    return tuple(map(int, position.partition("@")[0].split("-")))


def place_of(event: Json) -> tuple[int, ...]:
    return place(ev.Event.FromString(serialize(event)).enrichment.ingestion_id)


def read(consumer: Adapter, count: int) -> list[Json]:
    """Reads batches until they have at least so many events."""
    events: list[Json] = []
    while len(events) < count:
        events += consumer.call("read")["events"]
    return events


def expect_next(consumer: Adapter, events: list[Json]) -> list[Json]:
    received = read(consumer, len(events))
    assert ids(received) == ids(events)
    return received


def fails(kind: str) -> Any:
    return pytest.raises(ClientError, match="^%s: " % kind)


class Program:
    """One language's part of a case. Its `source` is also the name of its subscription."""

    producer: Adapter
    consumer: Adapter

    def __init__(self, pool: Pool, barrier: threading.Barrier) -> None:
        self.pool, self.language, self.barrier = pool, pool.language, barrier
        self.source = "client-%s-%d" % (self.language, next(serials))
        self.numbers = itertools.count()
        self.adapters: list[Adapter] = []
        self.acknowledged: list[Json] = []
        self.received: list[Json] = []

    def together(self, action: Callable[[], object]) -> None:
        """Waits for all languages, and runs the action once before they continue."""
        if self.barrier.wait() == 0:
            action()
        self.barrier.wait()

    def adapter(self) -> Adapter:
        self.adapters.append(self.pool.get())
        return self.adapters[-1]

    def open_producer(self, **options: Any) -> None:
        self.producer = self.adapter()
        self.producer.call("producer", **options)

    def open_consumer(self, **options: Any) -> Adapter:
        """Does not wait, so the next command reports any error. None removes one of the default options."""
        options = {"name": self.source, "pattern": json.dumps({"source": [self.source]}), "batch_ms": 20,
                   "from_first": None if "after" in options else True, **options}
        self.consumer = self.adapter()
        self.consumer.request("consumer", **{key: value for key, value in options.items() if value is not None})
        return self.consumer

    def close(self, adapter: Adapter, has_failed_events: bool = False) -> None:
        """A producer's `close` may report its failed events once more."""
        try:
            adapter.call("close")
        except ClientError:
            if not has_failed_events:
                raise
        self.adapters.remove(adapter)
        self.pool.put(adapter)

    def trades(self, count: int, **fields: str) -> list[Json]:
        return [{"source": self.source, "id": str(n), "symbol": "SYM%d" % (n % 20), "time_ns": str(time.time_ns()),
                 "price": "%d.25" % n, "size": "100", **fields} for n in itertools.islice(self.numbers, count)]

    def store(self, node: Node, count: int) -> list[Json]:
        """Stores new trades without the client."""
        events = self.trades(count)
        stored(node.port, list(map(serialize, events)))
        return events

    def send(self, events: list[Json], **fields: Any) -> Json:
        self.producer.request("send", events=events, **fields)
        return self.expect_receipts(events)

    def expect_receipts(self, events: list[Json]) -> Json:
        """Waits for the pending `send` of these events. Raises the error of the first one that has failed."""
        result = self.producer.response()
        if result["failed"]:
            raise ClientError(result["failed"][0])
        assert result["accepted"] + result["duplicates"] == len(events)
        self.acknowledged += events
        return result

    def catch_up(self) -> None:
        self.received += read(self.consumer, len(self.acknowledged) - len(self.received))

    def round_trip(self) -> None:
        self.send(self.trades(20), callers=2)
        self.catch_up()

    def in_log(self, node: Node) -> list[Json]:
        return [parse(raw) for _, _, raw in node.tail(source=self.source)]

    def check_log(self, node: Node) -> None:
        """Every acknowledged event is stored once, and the running consumer has got each once, in the log's order."""
        wait_until(lambda: len(self.in_log(node)) >= len(self.acknowledged), "the log has all acknowledged events")
        log = ids(self.in_log(node))
        assert sorted(log) == sorted(ids(self.acknowledged))
        self.catch_up()
        assert ids(self.received) == log

    def wait_for_position(self, node: Node, wanted: tuple[int, ...], name: str = "") -> None:
        """Waits until the cluster has stored at least this position for the subscription."""
        def is_stored() -> bool:
            time.sleep(0.2)  # each poll starts a process
            return any(s["name"] == (name or self.source) and place(s["position"]) >= wanted
                       for s in node.json("subscription", "list") if s["position"] != "first")
        wait_until(is_stored, "the cluster stores the committed position")

    def run(self, scenario: Callable[["Program"], None]) -> str:
        """Returns the report of a failure, or an empty text."""
        try:
            scenario(self)
            for adapter in [a for a in self.adapters if a.process.returncode is None]:
                self.close(adapter)
        except threading.BrokenBarrierError:
            pass  # another language has failed, and reports why
        except (Exception, pytest.fail.Exception):
            self.barrier.abort()
            return traceback.format_exc() + "".join("--- an adapter's log:\n" + "".join(a.log) for a in self.adapters)
        finally:
            self.kill()
        return ""

    def kill(self) -> None:
        for adapter in self.adapters:
            adapter.kill()


class Programs:
    def __init__(self, pools: list[Pool]) -> None:
        self.pools = pools

    def run(self, scenario: Callable[[Program], None], without: tuple[str, ...] = ()) -> None:
        """Runs the scenario in one thread for each language, except for those that lack the feature."""
        pools = [pool for pool in self.pools if pool.language not in without]
        barrier = threading.Barrier(len(pools) or 1)
        programs = [Program(pool, barrier) for pool in pools]
        with ThreadPoolExecutor(barrier.parties) as threads:
            try:
                reports = list(threads.map(lambda program: program.run(scenario), programs))
            finally:  # ends the threads after an interrupt
                for program in programs:
                    program.kill()
        failed = {program.language: report for program, report in zip(programs, reports) if report}
        expect(not failed, "failed in", ", ".join(failed), *("\n=== %s\n%s" % item for item in failed.items()))

    def run_through(self, fault: Callable[[], object], leader: Callable[[], Node], producer: Json,
                    consumer: Json) -> None:
        """All languages send, read and commit before, during and after the fault."""
        def scenario(p: Program) -> None:
            p.open_producer(**producer)
            p.open_consumer(**consumer)
            p.round_trip()
            with ThreadPoolExecutor(1) as thread:
                injection = thread.submit(p.together, fault)
                while not injection.done():
                    p.consumer.call("commit")
                    p.round_trip()
                    time.sleep(0.05)  # limits the load
                injection.result()
            p.round_trip()
            p.consumer.call("commit")
            p.check_log(leader())
            p.wait_for_position(leader(), place_of(p.received[-1]))
        self.run(scenario)
