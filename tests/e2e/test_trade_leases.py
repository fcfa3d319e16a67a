"""test_trade_leases.py - an exchange's stream and its daily file are sent at the same time."""
import contextlib
import http.client
import json
import os
import pathlib
import re
import select
import signal
import socket
import socketserver
import subprocess
import threading
import time
from collections.abc import Iterator

import pytest

from report_rig import collected, commit, covered, part
from sluice_cluster import PATIENT, Cluster
from sluice_node import (BIN, WAIT_S, WORK, Node, batch_bytes, client_frame, field, free_port, number_field, trade,
                         wait_until, wire)

MS = 1741098601000


def stream(numbers: range) -> str:
    return "".join(json.dumps({"e": "trade", "E": MS, "s": "A", "t": i, "p": "1", "q": "2", "T": MS + i, "m": True})
                   + "\n" for i in numbers)


def day(numbers: range) -> str:
    return "".join(f"{i},1,2,2,{MS + i}417,True,True\n" for i in numbers)


@contextlib.contextmanager
def sending(node: Node, name: str, text: str, *words: str) -> Iterator[subprocess.Popen]:
    path = pathlib.Path(WORK, name)
    path.write_text(text)
    with subprocess.Popen([BIN + "/sluice", "send", path, "--address", f"127.0.0.1:{node.port}", "--json-summary",
                           "--retry", "600", "--give-up", "600", *words], stdout=subprocess.PIPE,
                          env={**os.environ, "XDG_STATE_HOME": WORK}) as p:
        try:
            yield p
        finally:
            p.kill()


def answered(p: subprocess.Popen) -> int:
    summary = json.loads(p.communicate(timeout=WAIT_S)[0])
    assert p.returncode == 0
    return int(summary["accepted"] + summary["duplicates"])


def count(node: Node) -> int:
    return len(node.insist("query", "--json", "--barrier").stdout.splitlines())


def wait_refused(node: Node) -> None:
    wait_until(lambda: re.search(rb'"paused": *"?[1-9]', node.cli("ledger", "--json", code=None).stdout),
               "the sender has asked, and sent")


@contextlib.contextmanager
def stalled(node: Node, name: str, text: str, *words: str) -> Iterator[None]:
    """A sender has asked and stands still, and the network delivers its batch only afterwards."""
    holds, delivers = threading.Event(), threading.Event()

    class Relay(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            with socket.create_connection(("127.0.0.1", node.port)) as to, contextlib.suppress(ConnectionError):
                while data := (s := select.select([self.request, to], [], [])[0][0]).recv(65536):
                    if s is not to and re.search(rb"\x1a\x18[0-9a-f]{24}", data):  # an event's id
                        holds.set()
                        delivers.wait()
                    (self.request if s is to else to).sendall(data)

    def decided() -> int:
        total = json.loads(node.cli("ledger", "--json", code=None).stdout)["events"]["total"]
        return int(total["committed"] + total["refused"])

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Relay) as relay:
        threading.Thread(target=relay.serve_forever, daemon=True).start()
        try:
            with sending(node, name, text, "--address", f"127.0.0.1:{relay.server_address[1]}", *words) as p:
                assert holds.wait(WAIT_S)
                p.send_signal(signal.SIGSTOP)
                yield
                before = decided()
                delivers.set()
                wait_until(lambda: decided() > before, "the node has decided about the batch")
                p.send_signal(signal.SIGCONT)
                assert answered(p) == text.count("\n")
        finally:
            delivers.set()
            relay.shutdown()


@pytest.fixture(scope="module")
def follower() -> Iterator[Node]:
    cluster = Cluster("fence", tls=False, **PATIENT)
    for node in cluster:
        node.configure(node.keys | {"http.listen": f"127.0.0.1:{free_port()}"})
    cluster.start()
    cluster.init()
    cluster.together()
    yield next(node for node in cluster if node is not cluster.leader())
    cluster.stop()


def test_a_batch_that_comes_after_its_lease_is_checked_again(follower: Node) -> None:
    with stalled(follower, "late", stream(range(1, 21))), sending(follower, "A-trades-0.csv", day(range(1, 11))) as p:
        assert answered(p) == 10
    assert count(follower) == 20


@pytest.mark.parametrize("age_s", [0, 20 * 3600])  # late events have other blocks
def test_a_fence_stops_only_its_own_batch(follower: Node, age_s: int) -> None:
    def frame(n: int, fence: int) -> bytes:
        event = trade("fenced", b"%d-%d" % (age_s, n), when=time.time_ns() - age_s * 10**9)
        return client_frame(2, number_field(1, n) + field(2, batch_bytes([event])) + number_field(4, fence))

    fences = [0, 2**63 + 1, 0, 0, 2**63 + 1, 0]
    with follower.stream() as s:
        s.send(b"".join(frame(n, fence) for n, fence in enumerate(fences, 1)))
        assert [[e.reason for e in s.receipt().exceptions] for _ in fences] == [
            [wire.TRADES_UNCHECKED] if fence else [] for fence in fences]


def test_a_node_does_not_answer_under_the_lease_of_a_later_epoch(follower: Node) -> None:
    for later, said in (0, ""), (1, "the node may lack committed trades: it has missed a failover"):
        with follower.stream() as s:
            known = {"sources": ["a"], "trades": bytes(32), "index": (s.welcome.epoch + later << 48) + 1}
            s.send(client_frame(4, wire.Subscribe(known=known).SerializeToString()))
            assert s.next().error.message == said


def post(node: Node, query: str, age_s: int) -> tuple[int, str]:
    ms = time.time_ns() // 10**6 - age_s * 1000
    with contextlib.closing(http.client.HTTPConnection(node.keys["http.listen"], timeout=WAIT_S)) as c:
        c.request("POST", "/ingest?format=binance-trades&symbol=H" + query, f"1,1,2,2,{ms}417,True,True\n")
        r = c.getresponse()
        return r.status, json.load(r).get("message", "")


def test_http_refuses_a_daily_file_that_a_collector_may_have_stored(follower: Node) -> None:
    def statuses() -> list[int]:
        return [post(follower, query, 70)[0] for query in ("", "&source=binance-trades", "&source=a/b", "&source=c")]

    commit(follower, part("okx/H/trades", 1, 1), source="okx")
    commit(follower, part("c/H/book", 1, 1), source="c")
    assert statuses() == [200] * 4
    commit(follower, part("a/b/H/trades", 1, 1), source="a/b")
    assert statuses() == [200, 200, 409, 200]
    commit(follower, part("binance-futures/H/trades", 1, 1), source="binance-futures")
    assert statuses() == [409, 409, 409, 200]
    assert "sluice send FILE" in post(follower, "", 70)[1]
    assert post(follower, "", 0)[0] == 200, "a live trade"


def test_http_takes_the_symbols_and_days_that_no_collector_has(follower: Node) -> None:
    for source, symbol, days, status in ("other", "G", 0, 200), ("same", "H_PERP", 0, 409), ("later", "H", 2, 200):
        ns = time.time_ns() + days * 86400 * 10**9
        commit(follower, part(f"{source}/{symbol}/trades", 1, 1, from_ns=ns, to_ns=ns), source=source)
        assert post(follower, "&source=" + source, 70)[0] == status, source


def test_a_sender_that_has_lost_its_lease_asks_again() -> None:
    with Node("lost") as node:
        node.cli("cluster", "pause")
        with sending(node, "stream", stream(range(1, 1500))) as first:
            wait_refused(node)
            first.send_signal(signal.SIGSTOP)
            node.kill()
            node.start()
            node.cli("cluster", "resume")
            with sending(node, "A-trades-1.csv", day(range(1, 1000, 2))) as second:
                assert answered(second) == 500
            first.send_signal(signal.SIGCONT)
            assert answered(first) == count(node) == 1499


def test_a_collector_takes_the_lease_of_a_stopped_sender() -> None:
    with Node("both") as node, collected(node, WORK + "/state") as x:
        x.ms -= 70000
        t = x.trade(times=0)
        node.cli("cluster", "pause")
        with sending(node, x.symbol + "-trades-1.csv", f"{t.number},{t.price},{t.size},1,{t.ms}417,True,True\n") as p:
            wait_refused(node)
            p.send_signal(signal.SIGSTOP)
            x.send("trades", x.trade_message(t), 1)
            node.cli("cluster", "resume")
            wait_until(lambda: covered(node), "the collector has dealt with its trade")
            p.send_signal(signal.SIGCONT)
            assert answered(p) == count(node) == 1


def test_senders_at_two_nodes_outlast_the_leader_and_a_lone_node_does_not_answer() -> None:
    cluster = Cluster("leases", tls=False)
    cluster.start()
    cluster.init()
    leader = cluster.leader()
    a, b = (node for node in cluster if node is not leader)
    leader.insist("cluster", "pause")
    cluster.together()
    with sending(a, "stream", stream(range(1, 2000))) as first:
        wait_refused(a)
        with sending(b, "A-trades-1.csv", day(range(1, 3000))) as second:
            leader.kill()
            cluster.leader().insist("cluster", "resume")
            assert (answered(first), answered(second), count(a)) == (1999, 2999, 2999)
    b.kill()
    with a.stream() as s:
        s.send(client_frame(4, wire.Subscribe(known={"sources": ["a"], "trades": bytes(32)}).SerializeToString()))
        assert "may lack committed trades" in s.next().error.message
    with sending(a, "A-trades-2.csv", day(range(3000, 3001)), "--give-up", "0", "--retry", "1") as p:
        assert p.wait(WAIT_S) == 1
    cluster.stop()
