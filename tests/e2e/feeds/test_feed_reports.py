"""test_feed_reports.py - what collectors report becomes gaps and rows of the status, on every node."""
import os
import time

import pytest
import requests

from report_rig import ANSWER, collected, commit, covered, frame, gaps, part, report
from sluice_cluster import Cluster, Pki
from sluice_node import WAIT_S, WORK, Node, expect, expect_equal, free_port, trade, wait_until

NOON_MS = 1_704_110_400_000


def test_leader_change() -> None:
    """a new leader opens the holes that a follower has reported, and collectors and operators close them"""
    cluster = Cluster("reports", 3, tls=False)
    cluster.start()
    cluster.init()
    cluster.healthy()
    cluster.leader().insist("config", "set", "gaps.wait_ms", "60000")  # so the first leader opens none
    old = cluster.leader()
    a, b = (m for m in cluster if m is not old)
    commit(a, part("x/A/trades", 20, 29), part("x/A/books", NOON_MS - 9, NOON_MS - 1, is_time=True),
           state={"name": "x", "collector": "one", "is_connected": True})
    commit(b, part("x/A/trades", 1, 9), part("x/A/books", NOON_MS + 2500, NOON_MS + 3000, is_time=True))
    old.kill()
    commit(b, part("x/A/trades", 15, 99, only_closes=True))
    b.insist("config", "set", "gaps.wait_ms", "10")
    old.start()
    wanted = [("ms", NOON_MS, NOON_MS + 2499), ("numbers", 10, 14)]
    wait_until(lambda: all(gaps(m) == wanted for m in cluster), "all nodes have the gaps")
    expect_equal(gaps(a, "--dir", a.data), wanted, "the gaps of a directory")
    expect_equal([f["collector"] for f in old.json("status")["feeds"]], ["one"], "the feeds of another node")
    expect_equal([(g.stream, g.first, g.last) for g in report(old).gaps], [("x/A/trades", 10, 14)], "the answer")
    row = a.cli("gaps", "--producer", "x/A/books", code=1).stdout.decode().splitlines()[1].split()
    expect(row[2].startswith("2024-01-01T12:00:00") and row[4:6] == ["2.500", "s"], row)
    a.cli("gaps", "forget", "x/A/books", code=1)
    expect_equal(a.json("gaps", "accept", row[0], row[2]), {"accepted": 0, "streamGaps": 1}, "the answer")
    commit(a, part("x/A/trades", 10, 14))
    expect_equal([g["state"] for g in a.json("gaps")["gaps"]], ["accepted"], "the list")
    expect(b"the numbers 10 to 14 of" in a.cli("log", "audit", a.data).stdout, "the audit lacks the gap")
    cluster.stop()


def test_rows() -> None:
    """a feed is shown everywhere with its error as text, also after a restart, until it is forgotten"""
    address = "127.0.0.1:%d" % free_port()
    state = {"name": 'a"b', "collector": "one", "is_connected": True, "lag_ms": 1500, "silent_ms": 9000,
             "silent_ms_max": 5000, "error": "\x1b[2Jbanned\n", "error_ns": 1,
             "failing_streams": 2, "failure": "x/A/trades: \x1bdead", "notice": "\x1bmoved",
             "notice_ns": time.time_ns()}
    with Node("rows", http__listen=address) as node:
        commit(node, state=state)
    with node:
        status = node.json("status")
        codes = {p["code"] for p in status["problems"]}
        expect({"feed_silent", "stream_failing", "feed_notice"} <= codes, codes)
        expect_equal([status["feeds"][0][key] for key in ("failingStreams", "failure", "notice")],
                     [2, "x/A/trades: ?dead", "?moved"], "the troubles")
        text = node.cli("status").stdout
        for words in b" ?[2Jbanned?\n", b"of one has 2 failing streams: x/A/trades: ?dead\n", b": ?moved\n":
            expect(words in text, text)
        expect_equal(requests.get(f"http://{address}/feeds", timeout=WAIT_S).json()["feeds"], status["feeds"], "feeds")
        metrics = requests.get(f"http://{address}/metrics", timeout=WAIT_S).text
        expect('sluice_collector_lag_seconds{collector="one",feed="a\\"b",source="x"} 1.500\n' in metrics, metrics)
        node.cli("gaps", "forget", "one")
        expect("feeds" not in node.json("status"), "the row stays")


def test_warnings() -> None:
    """a stream's gap warns only the queries for its events, on a node, in a directory and over HTTP"""
    address = "127.0.0.1:%d" % free_port()
    with Node("warnings", http__listen=address) as node:
        node.set("gaps.wait_ms", "10")
        commit(node, part("x/A/B/quotes", NOON_MS, NOON_MS + 9, is_time=True, is_missing=True))
        wait_until(lambda: gaps(node), "the gap opens")
        for key, own, other in ("symbol", "A/B", "A"), ("source", "x", "y"), ("type", "quote", "trade"):
            for value in own, other:
                warned = [b"missing" in node.cli("query", "--" + key, value, *place, code=None).stderr
                          for place in ([], ["--dir", node.data])]
                answer = requests.get(f"http://{address}/events", {key: value}, timeout=WAIT_S)
                expect_equal(warned + ["Sluice-Gaps" in answer.headers], [value == own] * 3, value)
                url = f"http://{address}/gaps"
                if value == "y":
                    expect_equal(requests.get(url, {key: value}, timeout=WAIT_S).status_code, 400, "an unknown source")
                    continue
                listed = [len(requests.get(url, {key: value, "show": show}, timeout=WAIT_S).json()[name])
                          for show, name in (("open", "gaps"), ("runs", "runs"))]
                expect_equal(listed, [int(value == own)] * 2, "/gaps for " + value)


@pytest.mark.full
def test_permanent_gaps() -> None:
    """gaps of quotes stop being a problem, and stay listed"""
    with Node("permanent") as node:
        commit(node, *(part("x/A/quotes", NOON_MS + n, NOON_MS + n + 499, is_time=True) for n in (0, 1000, 2000)))
        wait_until(lambda: node.json("status")["gaps"]["permanentGaps"] == 2, "the gaps are permanent", 30 + WAIT_S)
        expect("gaps_open" not in [p["code"] for p in node.json("status")["problems"]], "the problem stays")
        expect_equal(node.cli("gaps").stdout.splitlines()[1].split()[:3], [b"x/A/quotes", b"2", b"1.000"], "the sum")
        expect_equal([g["permanent"] for g in node.json("gaps")["gaps"]], [True, True], "the JSON")
        expect_equal(len(node.cli("gaps", "--producer", "x/A/quotes", code=1).stdout.splitlines()), 3, "the rows")
        expect(b"2 gaps" in node.cli("query", code=None).stderr, "a query does not warn")


def test_many_reports() -> None:
    """waiting reports share entries, and each has its own answer; one of a higher epoch is stale"""
    with Node("many") as node, node.stream() as s:
        before = node.status().last_index
        s.send(b"".join(frame(*(part("x/%060d" % n, i, i) for i in range(20)), request=n,
                              epoch=s.welcome.epoch + (n == 1)) for n in range(300)))
        answers = {a.request: a.result for a in (s.next().feed_answer for _ in range(300))}
        expect_equal((len(answers), answers[1]), (300, ANSWER.STALE), "answers to more reports than a worker holds")
        committed = {n for n in answers if answers[n] == ANSWER.COMMITTED}
        expect(node.status().last_index - before < max(len(committed), 30), "each report has an entry")
        expect_equal(s.batch([trade("x", b"1")]).accepted, 1, "events after reports")
        streams = {int(name[2:]) for name, n in covered(node).items() if n == 20}
        expect(streams >= committed | {0} and 1 not in streams, streams)


def test_tls() -> None:
    """a collector's events and reports share a connection with TLS"""
    pki = Pki("pki")
    files = [word for key, path in pki.client("producer", "feed").items() for word in ("--" + key, path)]
    node = Node("tls", ingest__tcp__tls="true", **{"tls__" + key: path for key, path in pki.node(1).items()})
    with node, collected(node, WORK + "/state", *files) as x:
        for _ in range(100):
            x.trade()
        wait_until(lambda: covered(node) == {"binance/BTCUSDT/trades": 100}, "all trades are covered")
        expect_equal(len(node.json("status")["feeds"]), 1, "rows")


def test_sources_of_others() -> None:
    """a sender reports only the streams of sources that it may send as"""
    identities = os.path.join(WORK, "identities.yaml")
    with open(os.open(identities, os.O_WRONLY | os.O_CREAT, 0o600), "w", encoding="utf-8") as f:
        f.write("127.0.0.2/32: { sources: [owned, x/owned] }\n")
    with Node("owned", auth__identities_file=identities, auth__anonymous_networks="[127.0.0.0/8]") as node:
        for source, stream in ("owned", "owned/A"), ("own", "owned/A"), ("owned/A", "owned/A/b"), ("x", "x/owned/A"):
            expect_equal(report(node, part(stream, 1, 1), source=source).result, ANSWER.FORBIDDEN, stream)
        expect_equal(report(node, source="owned", state={"name": "a"}).result, ANSWER.FORBIDDEN, "a row")
        commit(node, part("x/A", 1, 1))
    with open(identities, "a", encoding="utf-8") as f:
        f.write("127.0.0.1/32: { sources: [owned/A] }\n")
    with node:
        commit(node, part("owned/A/b", 1, 1), source="owned/A")
