"""test_load_rollbacks.py - `sluice send` reports a restore or forced failover that may have removed its events."""
import json
import pathlib
import signal
import subprocess
import time
from typing import Any, Iterable

import pytest

from sluice_cluster import Cluster
from sluice_node import BIN, WAIT_S, WORK, Node, at_end, free_port, stored, trade, wait_until
from test_loads import Row, Source

NOW_NS = time.time_ns()


class Pipe:
    """A running `sluice send` that reads its events from the test."""

    def __init__(self, source: str, nodes: Iterable[Node], *words: str) -> None:
        self.source, self.receipts, self.lines = source, pathlib.Path(WORK, source + ".receipts"), 0
        self.process = subprocess.Popen(
            [f"{BIN}/sluice", "send", "--json", "-", "--json-summary", "--retry", "forever", "--receipts-file",
             self.receipts, "--address", ",".join(f"127.0.0.1:{node.port}" for node in nodes), *words],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        at_end(self.process.kill)

    def write(self, *ids: int) -> None:
        for n in ids:
            print(json.dumps({"type": "trade", "source": self.source, "id": str(n), "symbol": "A", "price": 1,
                              "size": 1, "timestamp": NOW_NS}), file=self.process.stdin, flush=True)
        self.lines += len(ids)

    def store(self, *ids: int) -> None:
        self.write(*ids)
        wait_until(lambda: self.receipts.exists() and self.receipts.read_text().count("\n") == self.lines, "receipts")

    def end(self, code: int = 0) -> dict[str, Any]:
        out, said = self.process.communicate(timeout=WAIT_S)
        assert self.process.returncode == code, said
        return {**json.loads(out), "said": said}


@pytest.fixture(scope="module", name="restored")
def two_restores() -> list[Node]:
    """Two stopped nodes with one port, restored from one backup. The first has the higher epoch."""
    port, epochs, backup = free_port(), {}, f"{WORK}/backup"
    with Node("original") as original:
        original.cli("backup", backup)
    for name in "restored-a", "restored-b":
        copy = Node(name, port=port)
        original.cli("restore", "--from", backup, "--to", copy.data)
        with copy:
            copy.insist("config", "set", "region.unreachable", "degrade")
            epochs[copy] = stored(port, [trade("probe", b"1", 1)]).epoch
    return sorted(epochs, key=epochs.__getitem__, reverse=True)


@pytest.mark.parametrize("order", [1, -1], ids=["lower", "higher"])
def test_a_restore_is_reported_and_a_restart_is_not(restored: list[Node], order: int) -> None:
    before, after = restored[::order]
    with before:
        pipe = Pipe(f"restore{order}", [before])
        pipe.store(1, 2)
    with before:
        pipe.store(3)
    with after:
        pipe.store(4)
        summary = pipe.end()
        assert (summary["accepted"], summary["at_risk"], summary["said"].count("warning")) == (4, 3, 1)
        assert "restored from a backup, and may lack up to 3 events" in summary["said"]
        if order == 1:  # no range can span the two logs, and the last one is usable
            assert [each["events"] for each in summary["withdraw"]] == [3, 1]
            last = summary["withdraw"][-1]
            after.insist("withdraw", "add", pipe.source, last["first"], last["last"], "--yes", "--while-running")
            assert after.cli("query", "--source", pipe.source, "--count", "--barrier").stdout == b"0\n"


def test_an_idle_pipe_learns_of_a_restore_when_it_ends(restored: list[Node]) -> None:
    before, after = restored
    with before:
        pipe = Pipe("idle", [before])
        pipe.store(1, 2)
    with after:
        assert pipe.process.stderr is not None
        assert any(line.startswith("sluice: connected to") for line in pipe.process.stderr)
        assert pipe.end()["at_risk"] == 2


def test_a_run_that_stops_early_names_no_line_behind_events_at_risk(restored: list[Node]) -> None:
    before, after = restored
    with before:
        pipe = Pipe("early", [before])
        pipe.store(1, 2)
    with after:
        pipe.store(3)
        print("a bad line", file=pipe.process.stdin)
        summary = pipe.end(code=4)
    assert summary["next_line"] == 1 and "--from-line" not in summary["said"]
    assert "start again from the first line" in summary["said"]


def test_a_run_that_gives_up_says_when_its_line_does_not_hold(restored: list[Node]) -> None:
    with restored[0]:
        pipe = Pipe("outage", restored[:1], "--retry", "5", "--give-up", "5", "--connect-timeout", str(WAIT_S))
        pipe.store(1, 2)
    pipe.write(3)
    said = pipe.end(code=3)["said"]
    assert "--from-line 3" in said and "after either, send all of the input again" in said


def test_rows_that_a_resumed_run_skips_are_at_risk_too(restored: list[Node]) -> None:
    before, after = restored
    source = Source(before)
    path = source.file([Row(n % 60, price=n + 1) for n in range(2000)])
    with before:
        first = source.start(pathlib.Path(path), "--rate", "20", "--batch", "1")
        wait_until(source.shown, "a row is stored")
        first.send_signal(signal.SIGINT)
        skipped = json.loads(first.communicate(timeout=WAIT_S)[0])["accepted"]
        before.cli("cluster", "pause")  # so the second run gets no receipt from this log
        second = source.start(pathlib.Path(path), "--retry", "forever")
        assert second.stderr is not None and any("stored by an earlier run" in line for line in second.stderr)
    with after:
        summary = json.loads(second.communicate(timeout=WAIT_S)[0])
        assert summary["at_risk"] == summary["sent_before"] == skipped > 0
    with before:
        before.insist("cluster", "resume")


def test_only_a_forced_failover_threatens_events_that_one_region_had() -> None:
    cluster = Cluster("regions", 6, second_region=4, tls=False)
    cluster.start()
    cluster.init(1)
    cluster.healthy()
    moving, both = Pipe("moving", cluster, "--durability", "quorum"), Pipe("both", cluster)
    staying = Pipe("staying", [cluster[6]], "--durability", "quorum")  # its connection may outlive the failover
    pipes = moving, staying, both
    for n, region in enumerate([None, "2", "1"]):
        if region:
            cluster.leader().insist("cluster", "switchover", "--to", region)
        for pipe in pipes:
            pipe.store(n)
    cluster.together()
    for n in 1, 2, 3:
        cluster[n].kill()
    cluster[4].insist("cluster", "failover", "--to", "2", "--yes")
    for pipe in pipes:
        pipe.store(3)
        pipe.store(3)  # a receipt for a duplicate alone has no epoch
        pipe.store(4)
    summaries = [pipe.end() for pipe in pipes]
    assert [each.get("at_risk") for each in summaries] == [3, 3, None]
    assert [each["said"].count("the other region has taken over") for each in summaries] == [1, 1, 0]
