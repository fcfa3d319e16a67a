"""report_rig.py - sends a node the reports of a collector."""
import contextlib
import json
import subprocess
from collections.abc import Iterator
from typing import Any

from exchange_rig import Exchange
from sluice_node import BIN, Node, client_frame, expect, expect_equal, wait_until, wire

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
