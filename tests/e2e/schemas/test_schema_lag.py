"""test_schema_lag.py - a follower that lacks a new schema or type refuses nothing for good because of that."""
import json
import socket
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
import requests

from lag_rig import LaggingCluster
from schema_rig import Proto, event
from sluice_node import WAIT_S, Node, batch_bytes, client_frame, stored, trade, wait_until, wire

TEXT = 'syntax = "proto3"; package firm; enum Side { BUY = 0; %s } message Execution { %s qty = 1; Side side = 2; %s }'
OLD, NEW = TEXT % ("", "int32", ""), TEXT % ("SHORT = 1;", "int64", "string desk = 3;")
EXECUTION, FILL, GARBAGE = 64, 65, b"\x08"


@pytest.fixture
def cluster(request: pytest.FixtureRequest) -> Iterator[LaggingCluster]:
    cluster = LaggingCluster(request.node.name[5:15])
    Proto(OLD).register(cluster[1])
    yield cluster
    cluster.stop()


def change(cluster: LaggingCluster) -> Any:
    """Widens `execution` and adds `fill`. Returns a body that only the new schema takes."""
    new = Proto(NEW)
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda t: new.register(cluster[1], t[0], "firm.Execution", "--number", str(t[1])),
                      [("execution", EXECUTION), ("fill", FILL)]))
    return new["firm.Execution"](qty=2**40, side=1, desk="D1")


def reasons(node: Node, events: list[bytes]) -> list[int]:
    with node.stream() as s:
        refused = {x.position: x.reason for x in s.batch(events).exceptions}
    return [refused.get(n, 0) for n in range(len(events))]


def welcome(node: Node) -> Any:
    with node.stream(hello=False) as s:
        s.send(client_frame(1, wire.Hello(protocol=1, types_wanted=True).SerializeToString()))
        return s.next().welcome


def row(kind: str, ident: str) -> dict[str, str]:
    return {"type": kind, "source": "oms", "id": ident, "timestamp": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()),
            "bodyBase64": "CAE="}


def test_ingest_retries_until_the_node_is_current(cluster: LaggingCluster, tmp_path: Path) -> None:
    slow, url = cluster[3], "http://%s/ingest" % cluster.http
    with cluster.hanging(), socket.socket(type=socket.SOCK_DGRAM) as udp:
        wide = change(cluster)
        events = [event(EXECUTION, wide, "wide"), event(FILL, wide, "fill"), event(EXECUTION, GARBAGE, "bad"),
                  event(66, b"", "unknown")]
        assert reasons(slow, [*events, event(EXECUTION, b"", "fits"), trade("oms", b"t")]) == [
            *[wire.NOT_LEADER] * 4, 0, 0]
        assert reasons(cluster[2], events[2:]) == [wire.BODY_INVALID, wire.TYPE_UNKNOWN]
        assert welcome(slow).types_may_be_old and not welcome(cluster[2]).types_may_be_old
        with slow.stream(hello=False) as s:  # a replay would compare its events with an old schema
            s.send(client_frame(1, wire.Hello(protocol=1, format="schema:execution").SerializeToString()))
            assert s.next().error.code == wire.ERROR_NOT_READY

        assert requests.post(url, json=row("fill", "http"), timeout=WAIT_S).status_code == 503
        assert requests.post(url, json=row("execution", "x") | {"source": 1.5}, timeout=WAIT_S).status_code == 400
        assert requests.post(url, batch_bytes(events[:1]), headers={"Content-Type": "application/x-protobuf"},
                             timeout=WAIT_S).status_code == 503

        udp.settimeout(WAIT_S)
        udp.sendto(batch_bytes(events[:1], 1, True), ("127.0.0.1", slow.port))
        assert [x.reason for x in wire.Receipt.FromString(udp.recv(2000)).exceptions] == [wire.NOT_LEADER]
        udp.sendto(event(EXECUTION, wide, "plain"), ("127.0.0.1", slow.port))
        wait_until(lambda: cluster[1].cli("get", "plain", "--source", "oms", code=None).returncode == 0,
                   "the datagram is stored")

        (tmp_path / "rows").write_text(json.dumps(row("fill", "sent")))
        sent = cluster[1].cli("send", str(tmp_path / "rows"), "--json-summary",
                              "--address", "127.0.0.1:%d,127.0.0.1:%d" % (slow.port, cluster[1].port))
        assert json.loads(sent.stdout)["accepted"] == 1
    wait_until(lambda: not welcome(slow).types_may_be_old, "the node is current")
    assert reasons(slow, events) == [0, 0, wire.BODY_INVALID, wire.TYPE_UNKNOWN]
    assert requests.post(url, json=row("nothing", "http"), timeout=WAIT_S).status_code == 400
    slow.ledger()

    # Steady load, for longer than a lease lasts.
    with slow.stream() as s:
        until, n = time.monotonic() + 5, 0
        while time.monotonic() < until:
            n += 1
            r = s.batch([event(FILL, wide, "load%d" % n), events[2]])
            assert [x.reason for x in r.exceptions if x.position == 1] == [wire.BODY_INVALID]


def test_reads_find_names_after_the_barrier(cluster: LaggingCluster) -> None:
    slow, short = cluster[3], '{"execution": {"side": ["SHORT"]}}'

    def ask(*words: str) -> str:
        return slow.cli(*words, "--barrier").stdout.decode()

    def get(path: str, **query: str) -> requests.Response:
        return requests.get("http://%s/%s" % (cluster.http, path), query, timeout=WAIT_S)

    def last_index() -> int:
        return cluster[1].status().last_index

    with ThreadPoolExecutor(8) as pool:
        with cluster.hanging():
            wide = change(cluster)
            stored(cluster[1].port, [event(EXECUTION, wide, "wide"), event(FILL, wide, "fill")])
            assert get("subscribe", where=short).status_code == 503
            with slow.stream(hello=False) as s:
                s.send(client_frame(1, wire.Hello(protocol=1, reads=True).SerializeToString()) +
                       client_frame(4, wire.Subscribe(pattern=short).SerializeToString()))
                assert s.next().HasField("welcome") and s.next().error.code == wire.ERROR_NOT_READY
            answers = []
            for question in (lambda: ask("query", "--type", "fill", "--count"),
                             lambda: ask("query", "--where", short, "--count"),
                             lambda: ask("tail", "--where", short, "--no-follow", "--json"),
                             lambda: get("events", type="fill", barrier="true").text,
                             lambda: get("events", where=short, columns="execution.desk", barrier="true").text,
                             lambda: get("events", type="execution", format="csv", barrier="true").text):
                before = last_index()
                answers.append(pool.submit(question))
                wait_until(lambda before=before: answers[-1].done() or last_index() > before, "it waits at its barrier")
        texts = [answer.result() for answer in answers]
    assert texts[:2] == ["1\n", "1\n"] and json.loads(texts[2])["type"] == EXECUTION
    assert all("D1" in text for text in texts[3:]), texts
    assert get("events", type="nothing", barrier="true").status_code == 400
    wait_until(lambda: get("subscribe", where='{"execution": {"no": [1]}}').status_code == 400, "the refusal is final")
