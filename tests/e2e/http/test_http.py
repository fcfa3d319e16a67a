"""test_http.py - a node takes events by POST /ingest from clients that are not ours: Python's http.client, requests
and curl. The examples in docs/send/http-send.md are run as they are written.
"""
import gzip
import http.client
import json
import os
import re
import socket
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from sluice_node import ROOT, WAIT_S, WORK, Node, batch_bytes, expect, expect_equal, free_port, trade, wait_until

port = free_port()
JSON, NDJSON, PROTOBUF = "application/json", "application/x-ndjson", "application/x-protobuf"


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node
    node = Node("http", http__listen="127.0.0.1:%d" % port)


def connect():
    return http.client.HTTPConnection("127.0.0.1", port, timeout=WAIT_S)


def post(connection, body, kind=JSON, status=200, path="/ingest", **headers):
    """Sends a request and returns the answer's JSON."""
    if not isinstance(body, (bytes, str)):
        body = json.dumps(body)
    headers = {"Content-Type": kind, **{k.replace("_", "-"): v for k, v in headers.items()}}

    def answered():
        connection.request("POST", path, body, headers)
        got = connection.getresponse()
        read = got.read()
        return None if got.status == 503 else (got, read)  # a slow disk pushes back
    answer, text = wait_until(answered, "the node takes the request")
    expect_equal(answer.status, status, "status for %s; the answer: %s" % (body[:200], text[:500]))
    return json.loads(text)


def event(ident=None, **more):
    e = {"type": "trade", "source": "web", "timestamp": time.time_ns(), "symbol": "AAPL", "price": 187.5, "size": 100}
    if ident is not None:
        e["id"] = ident
    return {**e, **more}


@pytest.mark.prepares
def test_start():
    """the node starts with an HTTP port, and says so"""
    node.start()
    expect("http" in node.cli("endpoints").stdout.decode(), "`sluice endpoints` does not name the port")


def test_stored_exactly():
    """an event is stored once, with every digit, and its answer names its place"""
    c = connect()
    # Written by hand, since Python's numbers have no such digits.
    body = json.dumps(event("exact")).replace("187.5", "90071992547409.9301")
    answer = post(c, body)
    expect_equal((answer["accepted"], answer["duplicates"], answer["refused"]), (1, 0, 0), "the first time")
    entry = answer["events"][0]
    expect_equal((entry["id"], entry["status"]), ("exact", "accepted"), "the event's entry")
    found = node.json("get", entry["ingestionId"])
    expect_equal((found["trade"]["price"], found["trade"]["priceScale"]), ("900719925474099301", 4), "the price")
    again = post(c, body)
    expect_equal((again["accepted"], again["duplicates"]), (0, 1), "the second time")
    expect_equal(again["events"][0]["firstIndex"], int(entry["ingestionId"].split("-")[1]), "its first place")
    conflict = post(c, event("exact", price=1), status=409)
    expect_equal(conflict["events"][0]["reason"], "id_conflict", "another event with that id")


def test_every_form():
    """lists, lines and protobuf come to the same, also compressed"""
    c = connect()
    events = [event("form-%d" % i) for i in range(500)]
    lines = "".join(json.dumps(e) + "\n" for e in events)
    expect_equal(post(c, events)["accepted"], 500, "a list")
    expect_equal(post(c, lines, NDJSON)["duplicates"], 500, "lines")
    expect_equal(post(c, gzip.compress(lines.encode()), NDJSON, Content_Encoding="gzip")["duplicates"], 500, "gzip")
    packed = subprocess.run(["zstd", "-c"], input=lines.encode(), capture_output=True, check=True).stdout
    expect_equal(post(c, packed, NDJSON, Content_Encoding="zstd")["duplicates"], 500, "zstd")
    raw = [trade("web", b"pb-%d" % i, i) for i in range(100)]
    expect_equal(post(c, batch_bytes(raw), PROTOBUF)["accepted"], 100, "an EventBatch")
    expect_equal(post(c, raw[0], PROTOBUF)["duplicates"], 1, "an Event")
    # What `sluice tail --json` prints can be sent again.
    printed = node.cli("tail", "--from", "first", "--no-follow", "--json", "--count", "100").stdout
    expect_equal(post(c, printed, NDJSON)["duplicates"], 100, "events as they are printed")


def test_keys_make_ids():
    """a request with an Idempotency-Key is stored once"""
    c = connect()
    body = json.dumps([event(), event(), event("own")])
    first = post(c, body, Idempotency_Key='"key-1"')
    expect_equal([e["id"] for e in first["events"]], ["key-1/0", "key-1/1", "own"], "ids")
    expect_equal(post(c, body, Idempotency_Key="key-1")["duplicates"], 3, "the second time")
    raw = batch_bytes([trade("web", b"", 1), trade("web", b"", 2)])
    expect_equal(post(c, raw, PROTOBUF, Idempotency_Key="key-2")["accepted"], 2, "protobuf")
    expect_equal(post(c, raw, PROTOBUF, Idempotency_Key="key-2")["duplicates"], 2, "protobuf, the second time")


def test_wrong_requests():
    """what is wrong is refused with its place, and costs neither the connection nor other events"""
    c = connect()
    answer = post(c, [event("w-1"), event("w-2", price="much")], status=400)
    expect_equal((answer["event"], answer["line"], answer["field"]), (2, 1, "price"), "the place")
    expect("field" not in post(c, "[1]", status=400), "the next refusal has no field")
    answer = post(c, json.dumps(event("w-1")) + "\n\n" + '{"type": "trade", "prise": 1}', NDJSON, status=400)
    expect_equal((answer["event"], answer["line"]), (2, 3), "the place")
    expect("prise" in answer["error"], answer)
    post(c, "[" * 100000, status=400)
    post(c, '{"attributes":' * 10000, status=400)
    post(c, [event(str(i)) for i in range(1025)], status=413)
    mixed = post(c, [event("w-1"), event("w-old", timestamp="2001-01-01T00:00:00Z")], status=422)
    expect_equal([(e["status"], e.get("reason")) for e in mixed["events"]],
                 [("accepted", None), ("refused", "timestamp_past")], "one good, one bad")
    expect_equal(post(c, event("a", timestamp=17), status=400)["field"], "timestamp_ns", "the field")
    post(connect(), "{}", "text/plain", status=415)
    post(connect(), "{}", status=403, Host="www.example.com")
    post(connect(), "", status=413, Content_Length=str(2 << 20))


def counted(name):
    return node.ledger()["streams"][name]


def test_bad_bodies():
    """bombs, nesting, names that are there twice and numbers beyond 64 bits are refused with a reason, and counted"""
    c, good, zeros = connect(), json.dumps(event("bad")), bytes(64 << 20)
    squeezed = subprocess.run(["zstd", "-c", "-1"], input=zeros, capture_output=True, check=True).stdout
    cases = [
        (gzip.compress(zeros, 6), "gzip", 413, "after decompression"),
        (squeezed, "zstd", 413, "after decompression"),
        (gzip.compress(good.encode())[:-9], "gzip", 400, "not gzip"),
        ('{"attributes":' + "[" * 100000 + "]" * 100000 + "}", "identity", 400, "nested"),
        (good.replace('"AAPL"', '"%s"' % ("A" * 900000)), "identity", 400, "longer than 256 KiB"),
        (good.replace("{", '{"size": 1, '), "identity", 400, "size"),
        (good.replace('"size": 100', '"size": %d' % 2**64), "identity", 400, "size"),
        (good.replace("{", '{"attributes": {1: "a"}, '), "identity", 400, "a name in double quotes is missing"),
        (good.replace("187.5", "1e400"), "identity", 400, "price"),
        (re.sub(r'"timestamp": \d+', '"timestamp": %d' % 2**64, good), "identity", 400, "timestamp")]
    before = counted("frames_malformed")
    for body, coding, status, word in cases:
        error = post(c, body, status=status, Content_Encoding=coding)["error"]
        expect(word in error, "no word of", word, "in:", error)
    expect_equal(counted("frames_malformed") - before, len(cases), "refused requests")
    expect_equal(post(c, good)["accepted"], 1, "the good event, on the same connection")


def test_tricks():
    """framing that two servers could read in two ways is refused, and the connection ends"""
    for head in ("Content-Length: 2\r\nContent-Length: 3\r\n", "Content-Length: 2\r\nTransfer-Encoding: chunked\r\n",
                 "Transfer-Encoding: chunked\r\nTransfer-Encoding: identity\r\n", "A: b\rContent-Length: 2\r\n",
                 "A: b\nContent-Length: 2\r\n", "A: b\r\n c: d\r\n", "Content-Length : 2\r\n"):
        with socket.create_connection(("127.0.0.1", port), WAIT_S) as s:
            s.sendall(("POST /ingest HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n%s\r\n{}"
                       % head).encode())
            answer = b""
            while data := s.recv(65536):
                answer += data
        expect(answer.startswith(b"HTTP/1.1 400 ") and answer.count(b"HTTP/1.1") == 1, repr(head), "gave", answer)


def test_many_at_once():
    """many clients at once, and each event is stored once"""
    clients, requests = 8, 40

    def run(number):
        c = connect()
        return sum(post(c, [event("m-%d-%d-%d" % (number, i, k)) for k in range(50)])["accepted"]
                   for i in range(requests))
    with ThreadPoolExecutor(clients) as pool:
        expect_equal(list(pool.map(run, range(clients))), [requests * 50] * clients, "accepted events")
    ids = node.cli("query", "--source", "web", "--format", "json").stdout.splitlines()
    ids = [json.loads(e)["id"] for e in ids]
    expect_equal(len(set(ids)), len(ids), "ids that are stored once")
    expect_equal(sum(i.startswith("m-") for i in ids), clients * requests * 50, "events of this test")


def test_the_page():
    """the commands in docs/send/http-send.md work as they are written"""
    with open(os.path.join(ROOT, "docs/send/http-send.md"), encoding="utf-8") as f:
        page = f.read()
    home = os.path.join(WORK, "page")
    os.mkdir(home)
    with open(os.path.join(home, "trades.ndjson"), "w", encoding="utf-8") as f:
        f.writelines(json.dumps(event("page-%d" % i)) + "\n" for i in range(100))
    commands = re.findall(r"^```sh\n(.*?)^```$", page, re.MULTILINE | re.DOTALL)
    expect_equal(len(commands), 3, "blocks of commands")
    for command in commands:
        done = subprocess.run(command.replace("localhost:7480", "localhost:%d" % port), shell=True, cwd=home,
                              capture_output=True, text=True, timeout=WAIT_S, check=False)
        expect_equal(done.returncode, 0, "exit code of %s\n%s" % (command, done.stderr))
        answers = [json.loads(a) for a in re.findall(r"^\{.*?\]\}$", done.stdout, re.MULTILINE | re.DOTALL)]
        expect(answers and all(a["accepted"] + a["duplicates"] > 0 and a["refused"] == 0 for a in answers),
               command, "gave", done.stdout, done.stderr)
    program = re.search(r"^```python\n(.*?)^```$", page, re.MULTILINE | re.DOTALL).group(1)
    done = subprocess.run([sys.executable, "-c", program.replace("localhost:7480", "localhost:%d" % port)],
                          capture_output=True, text=True, timeout=WAIT_S, check=False)
    expect(re.fullmatch(r"T-1002 accepted 1-\d+-0\n", done.stdout), "the program gave", done.stdout, done.stderr)
    example = json.loads(re.findall(r"^```json\n(.*?)^```$", page, re.MULTILINE | re.DOTALL)[0])
    expect_equal(example.keys(), post(connect(), event()).keys(), "members of an answer")


def test_over_https():
    """over HTTPS, curl sends with a certificate or a token, and not without"""
    certs = os.path.join(WORK, "certs")
    for command in (["create-ca"], ["create-node", "--id", "1", "--host", "localhost"],
                    ["create-client", "--role", "producer", "--name", "web"]):
        node.cli("cert", *command, "--dir", certs)
    tokens = os.path.join(WORK, "tokens")
    with open(tokens, "w", encoding="utf-8") as f:
        f.write("a-token-of-this-test\n")
    files = {"tls__" + k: os.path.join(certs, v) for k, v in
             (("ca", "ca.crt"), ("cert", "node-1.crt"), ("key", "node-1.key"))}

    def curl(port_there, *options):
        done = subprocess.run(["curl", "-s", "--cacert", os.path.join(certs, "ca.crt"), "-H", "Content-Type: " + JSON,
                               "-d", json.dumps(event()), "-o", os.devnull, "-w", "%{http_code}", *options,
                               "https://localhost:%d/ingest" % port_there], capture_output=True, text=True,
                              timeout=WAIT_S, check=True)
        return int(done.stdout)
    own = ("--cert", os.path.join(certs, "producer-web.crt"), "--key", os.path.join(certs, "producer-web.key"))
    token = ("-H", "Authorization: Bearer a-token-of-this-test")
    for name, more, wanted in (("by-certificate", {}, (200, 401, 401)),
                               ("by-token", {"ingest__tcp__tokens_file": tokens}, (401, 200, 401))):
        there = free_port()
        other = Node(name, http__listen="127.0.0.1:%d" % there, http__tls="true", **files, **more)
        other.start()
        expect_equal((curl(there, *own), curl(there, *token), curl(there)), wanted, "certificate, token, nothing")
        other.stop()


def test_stop():
    """a stop answers the request under way, and the account balances"""
    c = connect()
    post(c, event("last"))
    node.ledger()
    node.stop()
    wait_until(lambda: node.process.poll() is not None, "the node has stopped")
    node.verify()
