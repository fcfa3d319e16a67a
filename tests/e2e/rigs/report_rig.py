"""report_rig.py - sends a node the reports of a collector."""
import contextlib
import json
import subprocess
from collections.abc import Iterator
from typing import Any

from exchange_rig import Exchange
from sluice_node import (BIN, Node, batch_bytes, client_frame, expect, expect_equal, field, number_field, trade,
                         wait_until, wire)

ANSWER = wire.FeedAnswer


def part(stream: str, first: int, last: int, **more: Any) -> dict[str, Any]:
    return {"stream": stream, "first": first, "last": last, **more}


def frame(*ranges: dict[str, Any], source: str = "x", **more: Any) -> bytes:
    return client_frame(6, wire.FeedReport(source=source, ranges=ranges, **more).SerializeToString())


def report(node: Node, *ranges: dict[str, Any], **more: Any) -> Any:
    """The first answer that is not AGAIN."""
    answer = ANSWER()

    def is_decided() -> bool:
        with node.stream() as s:
            expect(s.welcome.knows_feeds, "the welcome does not announce reports")
            s.send(frame(*ranges, **more))
            answer.CopyFrom(s.next().feed_answer)
        return bool(answer.result != ANSWER.AGAIN)
    wait_until(is_decided, "the node decides about the report")
    return answer


def commit(node: Node, *ranges: dict[str, Any], **more: Any) -> None:
    expect_equal(report(node, *ranges, **more).result, ANSWER.COMMITTED, "the answer to a report")


@contextlib.contextmanager
def collected(node: Node, state: str, *more: str) -> Iterator[Exchange]:
    """A made-up exchange, whose trades a collector sends to the node until it is killed."""
    with Exchange() as x, subprocess.Popen([BIN + "/sluice", "collect", *x.words("trades"), "--state", state,
                                            "--address", f"{node.host}:{node.port}", *more]) as p:
        try:
            x.wait_subscribed("trades")
            yield x
        finally:
            p.kill()


def covered(node: Node) -> dict[str, int]:
    return {r["producer"]: r["received"] for r in node.json("gaps", "--runs", code=None)["runs"]}


def gaps(node: Node, *options: str) -> list[tuple[str, int, int]]:
    listed = json.loads(node.cli("gaps", "--json", *options, code=None).stdout)
    return [(g["unit"], int(g["first"]), int(g["last"])) for g in listed["gaps"]]


def commit_streams(node: Node, count: int) -> None:
    """Reports so many streams, which is a multiple of 128."""
    for first in range(0, count, 128):
        commit(node, *(part(f"x/{n:05}/trades", 1, 1) for n in range(first, first + 128)))


def lose_batches(node: Node, producers: int, name: str = "feed") -> None:
    """Each producer loses its batch 2. The node must have no other gaps."""
    node.cli("config", "set", "gaps.wait_ms", "10")
    node.cli("config", "set", "gaps.producers", name + "*")
    with node.stream() as s:
        for first in range(0, producers, 32):
            batches = [batch_bytes([trade(name, b"%d %d" % (n, seq))], seq=seq, producer=f"{name}{n}")
                       for n in range(first, min(first + 32, producers)) for seq in (1, 3)]
            s.send(b"".join(client_frame(2, number_field(1, 1) + field(2, b)) for b in batches))
            expect_equal(sum(s.receipt().accepted for _ in batches), len(batches), "accepted events")
    wait_until(lambda: node.status().gaps.gaps == producers, "the gaps are open")


def prune_all(node: Node) -> None:
    """Removes all present records from a log with segments of 1 MiB."""
    with node.stream() as s:
        last = max(s.batch([trade("filler", b"%d" % n)]).index for n in range(300))
    node.insist("log", "prune", "--before", str(last), "--yes")
