"""test_tracking.py - clients are tracked over TCP, gaps have sources, and `sluice gaps` knows what was not tracked."""
import itertools
import json
import random
import time
from collections.abc import Iterator
from datetime import datetime, timezone
from typing import Any

import pytest
import requests

from sluice_node import WAIT_S, Node, batch_frame, client_frame, free_port, stored, trade, wait_until, wire

URL = "http://127.0.0.1:%d" % free_port()
IDS = (b"%d" % n for n in itertools.count())


@pytest.fixture(scope="module")
def node() -> Iterator[Node]:
    with Node(http__listen=URL.removeprefix("http://")) as started:
        started.set("gaps.wait_ms", "50")
        yield started


class Client:
    """One connection of a tracked client."""

    def __init__(self, node: Node, name: str, run: int = 0, stored: int = 0) -> None:
        self.run, self.stream = run or random.getrandbits(62), node.stream(hello=False)
        self.stream.send(client_frame(1, wire.Hello(protocol=1, producer=name, run=self.run,
                                                    stored=stored).SerializeToString()))
        self.stream.next()

    def send(self, request: int, *events: bytes) -> Any:
        self.stream.send(batch_frame(list(events), request))
        return self.stream.receipt()

    def end(self) -> None:
        with self.stream:
            self.stream.send(client_frame(3, wire.Ping(presence=wire.Ping.ENDS).SerializeToString()))


def new(source: str) -> bytes:
    return trade(source, next(IDS))


def now() -> str:
    return datetime.now(timezone.utc).isoformat().replace("+00:00", "Z")


def get(**parameters: str) -> requests.Response:
    return requests.get(URL + "/gaps", params=parameters, timeout=WAIT_S)


def runs(name: str) -> list[dict[str, Any]]:
    return get(show="runs", producer=name).json().get("runs", [])


def test_refusals_and_resends_open_no_gap_and_change_no_id(node: Node) -> None:
    first = Client(node, "careful")
    assert len(first.send(1, trade("careful", b"")).assigned) == 1
    node.set("ingest.paused", "1")
    assert first.send(2, new("careful")).refused == 1
    node.set("ingest.paused", "0")
    assert first.send(3, b"\x08\x01").refused == 1
    assert first.send(4, unanswered := new("careful")).accepted == 1
    second = Client(node, "careful", first.run, stored=1)
    assert second.send(4, unanswered).duplicates == 1
    assert second.send(6, new("careful")).accepted == second.send(5, new("careful")).accepted == 1
    assert [(run["received"], run["sources"]) for run in runs("careful")] == [(6, ["careful"])]
    totals = get().json()["totals"]
    assert (totals["awaited"], totals["opened"]) == (0, 0)


def test_a_gap_concerns_the_sources_of_its_run(node: Node) -> None:
    """The lost batch may be the first of a source that only appears after the gap."""
    stored(node.port, [new("bystander")])
    first = Client(node, "lossy")
    first.send(1, new("early"))
    second = Client(node, "lossy", first.run, stored=2)  # as after a failover that has cut the request 2
    second.send(3, new("early"))
    second.send(4, new("early"), new("late"), new("early"))
    [gap] = wait_until(lambda: get(producer="lossy").json()["gaps"], "the gap opens")
    assert (int(gap["first"]), gap["batches"], gap["sources"]) == (first.run + 2, 1, ["early", "late"])
    for _ in "open", "accepted":
        for source, gaps in ("early", 1), ("late", 1), ("bystander", 0):
            assert len(get(source=source).json()["gaps"]) == gaps
            for where in [], ["--dir", node.data]:
                assert node.cli("query", "--count", "--source", source, *where).stderr.count(b"1 gap") == gaps
        node.cli("gaps", "accept", "lossy", code=None)
    node.cli("gaps", "dismiss", "lossy")


def test_unknown_is_not_free_of_gaps(node: Node) -> None:
    before = now()
    stored(node.port, [new("unwatched")])
    Client(node, "watcher").send(1, new("watched"))
    node.cli("gaps", "--source", "watched", "--from", before)
    done = node.cli("gaps", "--source", "watched", "--from", now(), code=1)
    assert b"nothing was tracked" in done.stdout
    node.cli("gaps", "--from", "2020-01-01T00:00Z", "--to", "2020-01-02T00:00Z", code=1)
    node.cli("gaps", "--source", "unwatched", code=2)
    assert [get(source=source).json()["tracked"] for source in ("watched", "unwatched")] == [True, False]
    for option, name, nearest in ("producer", "wacher", "watcher"), ("source", "wached", "watched"):
        assert f"did you mean '{nearest}'?" in node.cli("gaps", "--" + option, name, code=2).stderr.decode()
        refusal = get(**{option: name})
        assert refusal.status_code == 400 and f"'{nearest}'" in refusal.text
    assert "did you mean 'unwatched'?" in get(source="unwatchd").text


def test_a_pipe_is_tracked_and_a_load_is_not(node: Node) -> None:
    def line() -> bytes:
        return json.dumps({"type": "TRADE", "source": "piped", "id": next(IDS).decode(), "symbol": "A",
                           "timestampNs": str(time.time_ns()), "trade": {"price": "1", "size": "1"}}).encode() + b"\n"

    send = ["send", "--json", "-", "--text-ids", "--address", f"127.0.0.1:{node.port}", "--producer"]
    node.cli(*send, "load", "--history", text=line())
    node.cli(*send, "pipe", text=line())
    assert [run["sources"] for run in runs("pipe")] == [["piped"]] and not runs("load")


def test_short_lived_clients_displace_only_each_other(node: Node) -> None:
    steady = Client(node, "steady")
    steady.send(1, new("steady"))
    for n in range(1100):
        brief = Client(node, f"brief-{n % 700}")
        brief.send(1, new("brief"))
        brief.end()
    totals = get().json()["totals"]
    assert len(runs("steady")) == 1 and totals["producers"] < 300
    assert (totals["evicted"], totals["untracked"], totals["jumps"], totals["unreported"]) == (0, 0, 0, 0)
