"""test_refusals.py - an operator sees who was refused, why, and which member was at fault: in the ledger, in `top`,
at /refusals and in the node's log.
"""
import json
import os
import socket
import time

import pytest
import requests

from sluice_node import WAIT_S, WORK, Node, Stream, expect, expect_equal, free_port, trade, wait_until

URL = "http://127.0.0.1:%d" % free_port()
TOKEN = "the-token-of-feed-a"


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node
    identities = os.path.join(WORK, "identities.yaml")
    with open(os.open(identities, os.O_WRONLY | os.O_CREAT, 0o600), "w", encoding="utf-8") as f:
        f.write("feed-a: { token: %s }\n" % TOKEN)
    node = Node(http__listen=URL[len("http://"):], auth__identities_file=identities, ingest__workers=2,
                auth__anonymous_networks="[127.0.0.0/8]")
    node.start()


def post(body, token=None, path="/ingest", client=requests):
    headers = {"Authorization": "Bearer " + token} if token else {}
    return client.post(URL + path, json=body, headers=headers, timeout=WAIT_S).status_code


def event(**more):
    return {"type": "trade", "source": "web", "timestamp": time.time_ns(), "price": 1, "size": 1, **more}


def rows(**wanted):
    return [r for r in node.json("ledger")["refusals"] if wanted.items() <= r.items()]


def row(**wanted):
    found = wait_until(lambda: rows(**wanted), "a refusal with %s" % wanted)
    expect_equal(len(found), 1, "rows with %s" % wanted)
    return found[0]


def everywhere():
    return {"ledger": node.cli("ledger").stdout.decode(), "log": node.stderr(1000),
            "top": node.cli("top", "--once", "--interval", "10").stdout.decode(),
            "/refusals": requests.get(URL + "/refusals", timeout=WAIT_S).text}


def test_unknown_member():
    """a producer that was not migrated is seen everywhere, counted over all workers, and logged once by each"""
    expect_equal((post(event()), rows()), (200, []), "an accepted event")
    expect_equal({post(event(volume=5), TOKEN) for _ in range(20)}, {400}, "the answers")
    row(reason="bad_request", member="volume", identity="feed-a", address="127.0.0.1", transport="http", count=20)
    node.heard("request_refused")
    for place, text in everywhere().items():
        expect(all(word in text for word in ("bad_request", "volume", "feed-a", "127.0.0.1")), place, "has", text)
    expect(node.stderr(1000).count("request_refused") <= 2, node.stderr(1000))
    expect_equal(node.json("top", "--once", "--interval", "10")["refusals"], rows(), "top's JSON")


def test_http():
    """wrong events, conflicts, tokens and paths each get one row, and a connection's last client is not blamed"""
    with requests.Session() as proxy:
        expect_equal(post(event(timestamp="2001-01-01T00:00:00Z"), TOKEN, client=proxy), 400, "an old event")
        expect_equal(proxy.get(URL + "/ingest", timeout=WAIT_S).status_code, 405, "a wrong method")
    row(reason="timestamp_past", member="timestamp", source="web", identity="feed-a", count=1)
    row(reason="method_not_allowed", identity="")
    expect_equal([post(event(id="one", price=p)) for p in (1, 2)], [200, 409], "an id twice")
    row(reason="id_conflict", member="id", count=1)
    before = len(rows())
    expect_equal((post(event(), "hunter2-token"), post(event(), path="/hunter2/ingest")), (401, 404), "the answers")
    row(reason="token_unknown", count=1)
    row(reason="not_found", count=1)
    expect_equal(len(rows()), before + 2, "rows")


def test_text():
    """values and tokens are shown nowhere, and names cannot drive a terminal"""
    expect_equal((post(event(price='a"hunter2"b')), post(event(**{"\x1b[2J\u009bä\n": 1}))), (400, 400), "the answers")
    expect('price: "..." is not a number' in row(member="price")["message"], rows())
    row(member="?[2J??ä?")
    for place, text in everywhere().items():
        expect(not any(word in text for word in ("hunter2", TOKEN, "\x1b", "\u009b")), place, "has", text)


def test_missing_member_and_parameter():
    """a member that is missing and a wrong parameter are named, too"""
    expect_equal((post({"source": "web"}), post(event(), path="/ingest?round=x")), (400, 400), "the answers")
    row(member="type")
    row(member="round")


def test_tcp_and_udp():
    """each datagram of a run is put down to its own sender"""
    with Stream(node.port) as s:
        s.batch([trade("good", b"1"), trade("early", b"2", when=time.time_ns() * 2)])
        s.send(b"\x02\xff\xff")
        row(transport="tcp", reason="malformed_frame")
    row(transport="tcp", reason="timestamp_future", source="early", count=1)
    node.pause()  # so that the worker finds all of them at once
    for n, datagram in enumerate([trade("s%d" % n, b"1", when=n + 1) for n in range(6)] + [b"{}"]):
        with socket.socket(type=socket.SOCK_DGRAM) as s:
            s.bind(("127.0.0.%d" % (n + 2), 0))
            s.sendto(datagram, ("127.0.0.1", node.port))
    node.resume()
    for n in range(6):
        row(transport="udp", address="127.0.0.%d" % (n + 2), source="s%d" % n, reason="timestamp_past")
    row(transport="udp", address="127.0.0.8", reason="not_protobuf")


def test_flood():
    """a sender with ever new mistakes neither displaces the others nor fills the log"""
    with requests.Session() as one:
        for n in range(200):
            post(event(**{"m%d" % n: 1}), client=one)
    found = rows()
    expect_equal(found[0]["member"], "m199", "the newest row")
    expect(len([r for r in found if r["member"].startswith("m")]) == 16, json.dumps(found))
    row(member="volume", count=20)
    expect(node.stderr(1000).count("request_refused") < 60, node.stderr(1000))
