"""test_reader_moves.py - `sluice tail`, `sluice query --follow` and the Python package leave a silent or cut-off node,
and get each event once."""
import base64
import json
import os
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

import sluice
from sluice_cluster import Cluster
from sluice_node import (BIN, ROOT, WAIT_S, WORK, Node, Stream, at_end, client_frame, free_port, stored, trade,
                         wait_until, wire)

PROFILE = Path(WORK, "moves.yaml")
TAIL = [os.path.join(BIN, "sluice"), "tail", "--json", "--from", "first"]
PROGRAM = """
import base64, itertools, json, sys, sluice
events = sluice.Client(sys.argv[1]).subscribe(start="first", where={"source": [sys.argv[2]]})
for event in itertools.islice(events, 4):
    print(json.dumps({"id": base64.b64encode(event.id.encode()).decode()}), flush=True)
"""


class Reader:
    """A process that prints events as JSON."""

    def __init__(self, name: str, *command: str) -> None:
        self.out, self.err = Path(WORK, name + ".out"), Path(WORK, name + ".err")
        with self.out.open("w") as out, self.err.open("w") as err:
            self.process = subprocess.Popen(command, stdout=out, stderr=err,
                                            env={**os.environ, "PYTHONPATH": os.path.join(ROOT, "userspace/python")})
        at_end(self.process.kill)

    def ids(self) -> str:
        lines = self.out.read_text().split("\n")[:-1]
        return b"".join(base64.b64decode(json.loads(line)["id"]) for line in lines).decode()

    def ends(self, code: int, ids: str) -> None:
        assert (self.process.wait(WAIT_S), self.ids()) == (code, ids), self.err.read_text()


@pytest.fixture(scope="module", name="four")
def cluster_with_a_profile() -> Iterator[Cluster]:
    four = Cluster("moves", 4)
    for m in four:
        m.configure({**m.keys, "admin.listen": "127.0.0.1:%d" % free_port()})
    nodes = [{"id": m.number, "name": "n%d" % m.number, "admin": m.keys["admin.listen"]} for m in four]
    PROFILE.write_text(json.dumps({**four.pki.client("admin", "ann"), "nodes": nodes}))
    four.start()
    four.init()
    four.healthy()
    yield four
    for m in four:
        m.kill()


def send(node: Node, source: str, ids: str) -> None:
    stored(node.port, [trade(source, ident.encode()) for ident in ids], despite="a node is paused or cut off")


def start_readers(four: Cluster, source: str) -> list[Reader]:
    """Both read four events. The tail begins at the best node, and the program at node 3."""
    addresses = ",".join("127.0.0.1:%d" % four[n].port for n in (3, 1, 2))
    return [Reader(source + "-tail", *TAIL, "--profile", str(PROFILE), "--source", source, "--count", "4"),
            Reader(source + "-python", sys.executable, "-B", "-c", PROGRAM, addresses, source)]


class Follower(Reader):
    """A query prints ids as text, and has no end."""

    def __init__(self, source: str) -> None:
        super().__init__(source + "-query", TAIL[0], "query", "--follow", "--json", "--profile", str(PROFILE),
                         "--source", source)

    def ids(self) -> str:
        return "".join(json.loads(line)["id"] for line in self.out.read_text().split("\n")[:-1])

    def has_moved(self, why: str) -> None:
        wait_until(lambda: self.ids() == "abcde", "the query has all events")
        assert why in self.err.read_text()
        self.process.kill()


def wait_for_a_name_until_stale(node: Node) -> None:
    """Without a leader, a named reader gets only heartbeats, and keeps its connection."""
    with Stream(node.port, hello=False) as s:
        s.send(client_frame(1, wire.Hello(protocol=1, reads=True).SerializeToString()))
        s.next()
        s.send(client_frame(4, wire.Subscribe(name="waits", session=1, heartbeat_ms=1000).SerializeToString()))
        while (frame := s.next()).events.heartbeat.lag_ms < 15000:
            assert frame.events.HasField("heartbeat") and not (frame.events.position or frame.events.epoch), frame


@pytest.mark.parametrize("dead, needs_s, expected", [
    (2, 0.1, [0.25] * 3), (1, 2, [0.25, 0.25, 1, 1, 5, 5]), (0, 2, [5])])
def test_python_leaves_dead_addresses_early(monkeypatch: pytest.MonkeyPatch, dead: int, needs_s: float,
                                            expected: list[float]) -> None:
    """The last address answers after `needs_s`, and is reached even if that is long."""
    limits = []

    def create_connection(address: tuple[str, int], limit_s: float) -> socket.socket:
        limits.append(limit_s)
        if address[1] <= dead or limit_s < needs_s:
            raise TimeoutError("timed out")
        return socket.socket()

    monkeypatch.setattr(socket, "create_connection", create_connection)
    nodes = sluice.Client(*("127.0.0.1:%d" % (n + 1) for n in range(dead + 1)))._cluster
    nodes.events.first(lambda address: nodes.connect(address, by_role=True)).close()
    assert limits == expected


def test_readers_leave_a_silent_node(four: Cluster) -> None:
    send(four.lead(four[3]), "silent", "ab")
    readers = start_readers(four, "silent")
    follower = Follower("silent")
    local = Reader("local", *TAIL, "--socket", four[3].socket, "--source", "silent")
    wait_until(lambda: all(r.ids() == "ab" for r in [*readers, local, follower]), "all have the first events")
    four[3].pause()
    send(four[1], "silent", "cde")
    for reader in readers:
        reader.ends(0, "abcd")
    local.ends(3, "ab")
    after = local.err.read_text().split("--after ")[1].strip()
    Reader("rest", *TAIL[:3], "--socket", four[1].socket, "--after", after, "--count", "3").ends(0, "cde")
    follower.has_moved("keeps trying")
    four[3].resume()


def test_readers_leave_a_cut_off_node(four: Cluster) -> None:
    """Node 3 is removed from the cluster, so it hears no leader."""
    four.together()
    send(four.lead(four[3]), "stale", "ab")
    readers, follower = start_readers(four, "stale"), Follower("stale")
    wait_until(lambda: all(r.ids() == "ab" for r in [*readers, follower]), "all have the first events")
    four.lead(four[1]).insist("cluster", "remove", "3", "--yes")
    send(four[1], "stale", "cde")
    wait_for_a_name_until_stale(four[3])
    with pytest.raises(sluice.UnavailableError, match="reaches no leader"):
        list(sluice.Client("127.0.0.1:%d" % four[3].port, retry=0).subscribe("impatient"))
    follower.has_moved("this node is behind its cluster")
    for reader in readers:
        reader.ends(0, "abcd")
