"""test_trade_leases.py - an exchange's stream and its daily file are sent at the same time."""
import concurrent.futures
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
from sluice_cluster import Cluster
from sluice_node import (BIN, WAIT_S, WORK, Node, batch_bytes, client_frame, field, free_port, number_field, trade,
                         wait_until, wire)

MS = 1741098601000


def now_ms() -> int:
    return time.time_ns() // 10**6


def stream(numbers: range, symbol: str = "A", ms: int = MS) -> str:
    return "".join(json.dumps({"e": "trade", "E": ms, "s": symbol, "t": i, "p": "1", "q": "2", "T": ms + i, "m": True})
                   + "\n" for i in numbers)


def day(numbers: range, ms: int = MS) -> str:
    return "".join(f"{i},1,2,2,{ms + i}417,True,True\n" for i in numbers)


def pipe(node: Node, text: str, *words: str) -> None:
    node.cli("send", "-", "--address", f"127.0.0.1:{node.port}", *words, text=text.encode())


@contextlib.contextmanager
def sending(node: Node, name: str, text: str, *words: str) -> Iterator[subprocess.Popen]:
    path = pathlib.Path(WORK, name)
    path.write_text(text)
    with subprocess.Popen([BIN + "/sluice", "send", path, "--address", f"127.0.0.1:{node.port}", "--json-summary",
                           "--retry", "600", "--give-up", "600", "--keep-both", *words], stdout=subprocess.PIPE,
                          env={**os.environ, "XDG_STATE_HOME": WORK}) as p:
        try:
            yield p
        finally:
            p.kill()


def answered(p: subprocess.Popen) -> int:
    summary = json.loads(p.communicate(timeout=WAIT_S)[0])
    assert p.returncode == 0
    return int(summary["accepted"] + summary["duplicates"])


def count(node: Node, *words: str) -> int:
    return len(node.insist("query", "--json", "--as-sent", "--barrier", *words).stdout.splitlines())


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
    cluster = Cluster("fence", tls=False)
    for node in cluster:
        node.configure(node.keys | {"ingest.workers": 1, "http.listen": f"127.0.0.1:{free_port()}"})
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


def post(node: Node, query: str, body: str, token: str = "") -> tuple[int, dict]:
    with contextlib.closing(http.client.HTTPConnection(node.keys["http.listen"], timeout=WAIT_S)) as c:
        c.request("POST", "/ingest?format=" + query, body, {"Authorization": "Bearer " + token} if token else {})
        r = c.getresponse()
        return r.status, json.load(r)


def counts(node: Node, query: str, body: str, token: str = "") -> tuple[int, int]:
    status, answer = post(node, query, body, token)
    assert status == 200 and answer["success"], answer
    return answer["accepted"], answer["duplicates"]


def test_http_counts_the_trades_of_a_stream_as_duplicates(follower: Node) -> None:
    ms = now_ms() - 70000
    commit(follower, part("binance/H/trades", 1, 1), source="binance")
    pipe(follower, stream(range(2, 1001, 2), "H", ms), "--source", "binance")
    status, answer = post(follower, "binance-trades&symbol=H", day(range(1, 1001), ms))
    assert (status, answer["accepted"], answer["duplicates"], answer["refused"]) == (200, 500, 500, 0)
    assert [e["status"] for e in answer["events"]] == ["accepted", "duplicate"] * 500
    assert [e["ingestionId"].split("-")[2] for e in answer["events"][::2]] == [str(i) for i in range(500)]
    assert len({(e["firstIndex"], e["firstSlot"]) for e in answer["events"][1::2]}) == 500
    assert counts(follower, "binance-trades&symbol=H", day(range(1, 1001), ms)) == (0, 1000)
    status, answer = post(follower, "binance-trades&symbol=H", day(range(2, 3), ms))
    assert (status, answer["accepted"], answer["duplicates"], answer["durability"]) == (200, 0, 1, "quorum")
    assert counts(follower, "binance-trades&symbol=H", f"2,7,2,2,{ms + 2}417,True,True\n") == (1, 0), "another price"
    assert count(follower, "--symbol", "H") == 1001
    assert counts(follower, "binance-trades&symbol=H&source=apart", day(range(2, 3), ms)) == (1, 0)


def askers(node: Node) -> int:
    found = 0
    for name in pathlib.Path(f"/proc/{node.process.pid}/task").glob("*/comm"):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # another thread may just end
            found += name.read_text() == "sluice-ask\n"
    return found


def test_only_a_worker_that_gets_old_trades_has_askers() -> None:
    with Node("unused", http__listen=f"127.0.0.1:{free_port()}", ingest__workers=3) as node:
        pipe(node, stream(range(1, 2)), "--source", "binance")
        assert askers(node) == 0
        assert counts(node, "binance-trades&symbol=A", day(range(1, 2), now_ms() - 70000)) == (1, 0)
        assert askers(node) in (1, 2), "the first asker of one worker, and the next, once that has its name"


def test_http_looks_only_in_the_sources_that_the_sender_may_write() -> None:
    ms, owner, guest, path = now_ms() - 70000, "a" * 32, "b" * 32, pathlib.Path(WORK, "identities")
    path.write_text(f"owner: {{token: {owner}, role: producer, sources: [binance, own]}}\n"
                    f"guest: {{token: {guest}, role: producer, sources: [guest]}}\n")
    path.chmod(0o600)
    with Node("rights", http__listen=f"127.0.0.1:{free_port()}", auth__identities_file=str(path)) as node:
        assert counts(node, "binance-stream&source=binance", stream(range(1, 2), "A", ms), owner) == (1, 0)
        assert post(node, "binance-trades&symbol=A&source=binance", day(range(1, 2), ms), guest)[0] == 403
        assert counts(node, "binance-trades&symbol=A", day(range(1, 2), ms), guest) == (1, 0)
        assert counts(node, "binance-trades&symbol=A", day(range(1, 2), ms), owner) == (0, 1)


def test_bodies_that_come_at_once_store_each_trade_once(follower: Node) -> None:
    ms = now_ms() - 70000
    bodies = [body for i in range(1, 120, 10) for body in (
        ("binance-trades&symbol=P&source=p", day(range(i, i + 10), ms)),
        ("binance-stream&source=p", stream(range(i, i + 10), "P", ms)))]
    with concurrent.futures.ThreadPoolExecutor(len(bodies)) as pool:  # more than a worker asks at a time
        answers = list(pool.map(lambda body: counts(follower, *body), bodies))
    assert [sum(column) for column in zip(*answers)] == [120, 120] and count(follower, "--symbol", "P") == 120


def at_once(node: Node, bodies: list[tuple[str, str]]) -> list[dict]:
    """The node finds all requests waiting. Returns what became of the one event of each."""
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(contextlib.closing(
            http.client.HTTPConnection(node.keys["http.listen"], timeout=WAIT_S))) for _ in bodies]
        node.pause()
        try:
            for c, (query, body) in zip(clients, bodies):
                c.request("POST", "/ingest?format=" + query, body)
        finally:
            node.resume()
        events = [json.load(c.getresponse())["events"][0] for c in clients]
    return events


def entries(events: list[dict]) -> int:
    return len({e["ingestionId"].split("-")[1] for e in events if e["status"] == "accepted"})


def test_bodies_with_one_old_trade_each_share_a_lease_and_get_their_own_answers(follower: Node) -> None:
    ms = now_ms() - 70000
    assert counts(follower, "binance-trades&symbol=M0&source=m", day(range(3, 61, 3), ms)) == (20, 0)
    events = at_once(follower, [("binance-stream&source=m", stream(range(i, i + 1), f"M{i % 3}", ms))
                                for i in range(1, 61)])
    assert [e["status"] for e in events] == ["accepted", "accepted", "duplicate"] * 20
    assert [e["firstSlot"] for e in events[2::3]] == list(range(20))
    assert entries(events) < 30 and count(follower, "--source", "m") == 60


def test_old_trades_of_many_sources_share_a_lease_but_not_their_twins(follower: Node) -> None:
    ms = now_ms() - 70000
    for i in range(0, 60, 3):
        pipe(follower, day(range(1, 2), ms), "--format", "binance-trades", "--symbol", "W", "--source", f"w{i}")
    events = at_once(follower, [(f"binance-stream&source=w{i}", stream(range(1, 2), "W", ms)) for i in range(60)])
    assert [e["status"] for e in events] == ["duplicate", "accepted", "accepted"] * 20
    assert entries(events) < 30 and count(follower, "--symbol", "W") == 60


def test_many_sources_ask_apart_while_a_stranger_holds_a_lease() -> None:
    ms = now_ms() - 70000
    with Node("apart", http__listen=f"127.0.0.1:{free_port()}") as node:
        assert counts(node, "binance-trades&symbol=A&source=a19", day(range(1, 2), ms)) == (1, 0)
        with stalled(node, "stranger", stream(range(1, 3), "A", ms), "--source", "stranger"):
            events = at_once(node, [(f"binance-stream&source=a{i}", stream(range(1, 2), "A", ms)) for i in range(20)])
        assert [e["status"] for e in events] == ["accepted"] * 19 + ["duplicate"]


def test_bodies_of_many_sources_stop_waiting_for_a_place_without_a_leader() -> None:
    cluster, ms = Cluster("leaderless", tls=False), now_ms() - 70000
    for node in cluster:
        node.configure(node.keys | {"ingest.workers": 1, "http.listen": f"127.0.0.1:{free_port()}"})
    cluster.start()
    try:
        cluster.init()
        cluster.together()
        leader = cluster.leader()
        node, other = (member for member in cluster if member is not leader)
        other.kill()
        leader.kill()
        with concurrent.futures.ThreadPoolExecutor(64) as pool:  # eight times the places
            answers = list(pool.map(lambda i: post(node, f"binance-stream&source=n{i}", stream(range(1, 2), "A", ms)),
                                    range(64)))
        assert {status for status, _ in answers} == {503}
        assert any("too many bodies wait" in answer["error"] for _, answer in answers)
    finally:
        cluster.stop()


def test_a_trade_with_another_id_does_not_share_the_lease_of_its_twin(follower: Node) -> None:
    at = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(time.time() - 70))
    events = at_once(follower, [("kraken", json.dumps({"channel": "trade", "data": [
        {"symbol": "K", "side": "buy", "price": 1, "qty": 1, "trade_id": i, "timestamp": f"{at}.{fraction}Z"}]}))
        for i in range(1, 4) for fraction in ("123", "123456")])
    assert sorted(e["status"] for e in events) == ["accepted"] * 3 + ["duplicate"] * 3


def test_live_bodies_of_different_sources_share_a_block_and_keep_their_fences() -> None:
    with Node("shared", http__listen=f"127.0.0.1:{free_port()}", ingest__workers=1) as node:
        ms = now_ms() + 4000
        first, second = ([(f"binance-stream&source=s{i}", stream(range(n, n + 1), "A", ms)) for i in range(40)]
                         for n in (1, 2))
        assert entries(at_once(node, first)) < 30
        assert counts(node, "binance-trades&symbol=A&source=s20", day(range(2, 3), ms)) == (1, 0)
        assert [e["status"] for e in at_once(node, second)] == ["accepted"] * 20 + ["duplicate"] + ["accepted"] * 19


def test_http_answers_503_while_a_rival_holds_the_lease() -> None:
    ms = now_ms() - 70000
    with Node("rival", http__listen=f"127.0.0.1:{free_port()}") as node:
        node.cli("cluster", "pause")
        with sending(node, "held", stream(range(1, 3), "A", ms), "--source", "r") as p:
            wait_refused(node)
            status, answer = post(node, "binance-trades&symbol=A&source=r", day(range(1, 4), ms))
            assert status == 503 and "awaits receipts" in answer["error"]
            node.cli("cluster", "resume")
            assert answered(p) == 2
        node.cli("cluster", "pause")
        assert post(node, "binance-trades&symbol=A&source=r", day(range(1, 4), ms))[0] == 503, "the third is not stored"
        node.cli("cluster", "resume")
        assert counts(node, "binance-trades&symbol=A&source=r", day(range(1, 4), ms)) == (1, 2)


def test_a_live_trade_that_a_file_has_overtaken_is_a_duplicate() -> None:
    """All trades are a little ahead of the clock, so they stay live on a slow machine."""
    with Node("live", http__listen=f"127.0.0.1:{free_port()}") as node, collected(node, WORK + "/live") as x:
        x.ms = ms = now_ms() + 4000
        pipe(node, stream(range(1, 2), "L", ms), "--source", "l")
        assert counts(node, "binance-stream&source=l", stream(range(2, 3), "L", ms)) == (1, 0)
        assert b"trades_unchecked" not in node.cli("ledger").stdout
        assert counts(node, "binance-trades&symbol=L&source=l", day(range(1, 6), ms)) == (3, 2)
        pipe(node, stream(range(3, 4), "L", ms), "--source", "l")
        assert counts(node, "binance-stream&source=l", stream(range(4, 5), "L", ms)) == (0, 1)
        t = x.trade(times=0)
        with sending(node, x.symbol + "-trades-1.csv", f"{t.number},{t.price},{t.size},1,{t.ms}417,True,True\n") as p:
            assert answered(p) == 1
        x.send("trades", x.trade_message(t), 1)
        wait_until(lambda: covered(node), "the collector has dealt with its trade")
        assert (count(node, "--symbol", "L"), count(node, "--symbol", x.symbol)) == (5, 1)


def test_a_new_leader_takes_no_live_trade_from_before_its_time() -> None:
    with Node("anew") as node:
        ms = now_ms()
        with sending(node, "A-trades-3.csv", day(range(1, 3), ms)) as p:
            assert answered(p) == 2
        node.kill()
        node.start()
        pipe(node, stream(range(1, 4), "A", ms))
        assert count(node) == 3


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
