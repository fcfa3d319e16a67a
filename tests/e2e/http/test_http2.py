"""test_http2.py - HTTP/2 over TLS: curl and h2load send and read events as over HTTP/1.1, and clients that only make
work are sent away. Their frames are made here by hand, since no client would send them.
"""
import json
import os
import select
import socket
import ssl
import struct
import subprocess
import threading
import time

import pytest

from sluice_node import WAIT_S, WORK, Failed, Node, expect, expect_equal, free_port, wait_until

port = free_port()
URL = "https://localhost:%d" % port
certs = os.path.join(WORK, "certs")
CA = os.path.join(certs, "ca.crt")
PRODUCER, READER = (["--cert", os.path.join(certs, name + ".crt"), "--key", os.path.join(certs, name + ".key")]
                    for name in ("producer-web", "reader-web"))
JSON, NDJSON = ["-H", "Content-Type: application/json"], ["-H", "Content-Type: application/x-ndjson"]
DATA, HEADERS, PRIORITY, RST_STREAM, SETTINGS, PING, GOAWAY, CONTINUATION = 0, 1, 2, 3, 4, 6, 7, 9
END_STREAM, END_HEADERS = 1, 4
ENHANCE_YOUR_CALM = 11
KEEPALIVE = 2  # of timers()


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node
    # Tests compare two responses, which name the log's end, so no checkpoint may come between them.
    node = Node("http2", http__listen="127.0.0.1:%d" % port, http__tls="true", audit__sign_interval_s=3600)


def curl(path, *options, version="--http2", data=None):
    """Returns the version, the status and the body of an answer."""
    done = subprocess.run(["curl", "-sS", version, "--cacert", CA, "-w", "\n%{http_version} %{http_code}", *options,
                           URL + path], capture_output=True, input=data, timeout=WAIT_S, check=False)
    expect_equal(done.returncode, 0, "exit code of curl for %s %s: %s" % (path, options, done.stderr.decode()))
    body, _, last = done.stdout.rpartition(b"\n")
    spoken, status = last.split()
    return spoken.decode(), int(status), body


def event(ident, **more):
    return {"type": "trade", "source": "web", "id": ident, "timestamp": time.time_ns(), "symbol": "AAPL",
            "price": 187.5, "size": 100, **more}


def lines(events):
    return "".join(json.dumps(e) + "\n" for e in events).encode()


@pytest.mark.prepares
def test_start():
    """the node starts with HTTPS"""
    for command in (["create-ca"], ["create-node", "--id", "1", "--host", "localhost"],
                    ["create-client", "--role", "producer", "--name", "web"],
                    ["create-client", "--role", "reader", "--name", "web"]):
        node.cli("cert", *command, "--dir", certs)
    node.configure({**node.keys, "tls.ca": CA, "tls.cert": os.path.join(certs, "node-1.crt"),
                    "tls.key": os.path.join(certs, "node-1.key")})
    node.start()


def test_both_versions():
    """a client gets the version that it asks for, with the same answers"""
    for version, spoken in (("--http2", "2"), ("--http1.1", "1.1")):
        body = json.dumps(event("v" + spoken)).encode()
        got = curl("/ingest", *JSON, *PRODUCER, "--data-binary", "@-", version=version, data=body)
        expect_equal(got[:2], (spoken, 200), "the answer to a POST")
        expect_equal(json.loads(got[2])["accepted"], 1, "accepted")
    answers = [curl("/events?source=web", *READER, version=v) for v in ("--http2", "--http1.1")]
    expect_equal([a[:2] for a in answers], [("2", 200), ("1.1", 200)], "the answers to a GET")
    expect_equal(answers[0][2], answers[1][2], "the events")
    expect(b'"v2"' in answers[0][2] and b'"v1.1"' in answers[0][2], answers[0][2])
    expect_equal(curl("/health/live", "-I")[:2], ("2", 200), "the answer to a HEAD")


def test_big_bodies():
    """bodies of nearly 1 MiB arrive whole, with a length and without, and so do long answers"""
    for name, options in (("length", ["--data-binary", "@-"]), ("stream", ["-X", "POST", "-T", "-"])):
        # JSON may have spaces, and a block takes no such number of long events.
        body = lines(event("%s-%d" % (name, i)) for i in range(1000)).replace(b", ", b"," + b" " * 130)
        expect(900000 < len(body) < 1 << 20, "the body has", len(body), "bytes")
        spoken, status, answer = curl("/ingest", *NDJSON, *PRODUCER, *options, data=body)
        expect_equal((spoken, status, json.loads(answer)["accepted"]), ("2", 200, 1000), name)
    answers = [curl("/events?source=web&limit=1000", *READER, version=v)[2] for v in ("--http2", "--http1.1")]
    expect(len(answers[0]) > 200000, "the answer has only", len(answers[0]), "bytes")
    expect(answers[0] == answers[1], "the long answers differ")
    for form, end in ("parquet", b"PAR1"), ("arrow", b"\xff\xff\xff\xff\0\0\0\0"):
        answers = [curl("/events?source=web&format=" + form, *READER, version=v)[2] for v in ("--http2", "--http1.1")]
        expect(answers[0] == answers[1] and answers[0].endswith(end), "the answers differ as", form)


@pytest.mark.needs("test_both_versions")
def test_watch_list():
    """a query's body arrives whole in both versions, with a length and without, and only from a reader"""
    path, body = "/events?symbols-file=body&count=true", b"".join(b"%070d\n" % n for n in range(19999)) + b"AAPL"
    wanted = json.loads(curl("/events?symbol=AAPL&count=true", *READER)[2])["counts"]
    expect(wanted[0]["events"] > 0, wanted)
    for version in "--http2", "--http1.1":
        for options in ["--data-binary", "@-"], ["-X", "POST", "-T", "-"]:
            _, status, answer = curl(path, *READER, *options, version=version, data=body)
            expect_equal((status, json.loads(answer).get("counts")), (200, wanted), (version, options))
        expect_equal(curl(path, *PRODUCER, "-d", "AAPL", version=version)[1], 403, "a producer")


def test_refusals():
    """what is refused over HTTP/1.1 is refused over HTTP/2, with the same sentences"""
    for status, path, options, data in (
            (401, "/ingest", [*JSON, "-d", "{}"], None), (403, "/ingest", [*JSON, *READER, "-d", "{}"], None),
            (401, "/events", [], None), (403, "/events", PRODUCER, None), (404, "/nowhere", READER, None),
            (415, "/ingest", [*PRODUCER, "-d", "{}"], None), (405, "/ingest", PRODUCER, None),
            (400, "/ingest", [*JSON, *PRODUCER, "-d", "{"], None),
            (413, "/ingest", [*JSON, *PRODUCER, "--data-binary", "@-"], b"x" * (3 << 20)),
            (413, "/ingest", [*JSON, *PRODUCER, "-X", "POST", "-T", "-"], b" " * (3 << 20)),
            (431, "/events", [*READER, "-H", "X-Long: " + "x" * 17000], None)):
        spoken, got, answer = curl(path, *options, data=data)
        expect_equal((spoken, got), ("2", status), "%s %s gave %s" % (path, options[:4], answer[:200]))
        expect(json.loads(answer)["error"], answer)


def test_many_streams():
    """thousands of requests on one connection, many at a time, are all answered"""
    done = subprocess.run(["h2load", "-n", "2000", "-c", "1", "-m", "32", URL + "/health/live"], capture_output=True,
                          text=True, timeout=WAIT_S, check=True)
    expect("2000 succeeded, 0 failed, 0 errored" in done.stdout, done.stdout)


def test_parallel_posts():
    """many requests at once on one connection, and each event is stored once"""
    folder = os.path.join(WORK, "bodies")
    os.mkdir(folder)
    config = os.path.join(folder, "curl")
    with open(config, "w", encoding="utf-8") as out:
        for i in range(200):
            path = os.path.join(folder, str(i))
            with open(path, "wb") as f:
                f.write(lines(event("p-%d-%d" % (i, k)) for k in range(50)))
            out.write("%surl = %s/ingest\ndata-binary = @%s\nheader = \"Content-Type: application/x-ndjson\"\n"
                      "cacert = %s\ncert = %s\nkey = %s\nhttp2\noutput = %s.answer\n"
                      % ("next\n" if i else "", URL, path, CA, PRODUCER[1], PRODUCER[3], path))
    subprocess.run(["curl", "-sS", "--no-progress-meter", "--parallel", "--parallel-max", "60", "-K", config],
                   timeout=WAIT_S, check=True)
    answers = []
    for i in range(200):
        with open(os.path.join(folder, "%d.answer" % i), encoding="utf-8") as f:
            answers.append(json.load(f))
    wrong = [a for a in answers if a.get("accepted") != 50]
    expect(not wrong, len(wrong), "requests were refused:", wrong[:3])
    node.ledger()


def timers():
    """The kind of the timer that runs for each of the node's open connections."""
    rows = []
    for table in ("/proc/net/tcp", "/proc/net/tcp6"):
        with open(table, encoding="ascii") as f:
            rows += [line.split() for line in f][1:]
    return [int(r[5][:2]) for r in rows if r[1].endswith(":%04X" % port) and r[3] == "01"]


def test_live_events():
    """a subscription delivers events as they come"""
    with subprocess.Popen(["curl", "-sSN", "--http2", "--cacert", CA, *READER, "-H", "Accept: application/x-ndjson",
                           URL + "/subscribe"], stdout=subprocess.PIPE) as reader:
        seen = []
        thread = threading.Thread(target=lambda: seen.append(reader.stdout.readline()))
        thread.start()
        sent = 0
        while thread.is_alive():  # the first ones may be stored before the subscription begins
            sent += 1
            curl("/ingest", *JSON, *PRODUCER, "-d", json.dumps(event("live-%d" % sent)))
            thread.join(0.1)
        try:
            wait_until(lambda: timers() == [KEEPALIVE], "the kernel looks whether the reader's machine is still there")
        finally:
            reader.kill()
    expect(b'"live-' in seen[0], seen)


# --- frames by hand -------------------------------------------------------------------------------


def frame(kind, flags=0, stream=0, payload=b""):
    return struct.pack(">I", len(payload))[1:] + struct.pack(">BBI", kind, flags, stream) + payload


def literal(name, value):
    """A header without compression (RFC 7541, 6.2.2); both are shorter than 127 bytes."""
    return bytes([0, len(name)]) + name + bytes([len(value)]) + value


def request(path=b"/health/live", method=b"GET", **more):
    head = [(b":method", method), (b":scheme", b"https"), (b":path", path), (b":authority", b"localhost")]
    return b"".join(literal(*h) for h in head + [(k.replace("_", "-").encode(), v) for k, v in more.items()])


class Client:
    def __init__(self):
        tls = ssl.create_default_context(cafile=CA)
        tls.set_alpn_protocols(["h2"])
        tls.load_cert_chain(PRODUCER[1], PRODUCER[3])
        self.s = tls.wrap_socket(socket.create_connection(("127.0.0.1", port), WAIT_S), server_hostname="localhost")
        expect_equal(self.s.selected_alpn_protocol(), "h2", "the protocol")
        self.data = b""
        # In one piece with the first frames, as a client may do it.
        self.begin = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS)

    def send(self, data):
        self.s.sendall(self.begin + data)
        self.begin = b""

    def receive(self):
        more = self.s.recv(65536)
        if not more:
            raise EOFError
        self.data += more

    def read(self, n):
        while len(self.data) < n:
            self.receive()
        out, self.data = self.data[:n], self.data[n:]
        return out

    def frames(self):
        """Yields the frames (kind, flags, stream, payload) until the end."""
        try:
            while True:
                head = self.read(9)
                kind, flags, stream = struct.unpack(">BBI", head[3:])
                yield kind, flags, stream, self.read(int.from_bytes(head[:3], "big"))
        except (EOFError, ConnectionError, ssl.SSLError):
            return

    def find(self, wanted, stream=0):
        for kind, _, at, payload in self.frames():
            if (kind, at) == (wanted, stream):
                return payload
        raise Failed("the connection ended without frame %d" % wanted)


def flood(name, piece):
    """Sends piece(i) again and again until the node ends the connection."""
    client = Client()
    client.s.setblocking(False)  # two threads may not use one TLS connection
    pieces = (b"".join(piece(100 * i + k) for k in range(100)) for i in range(1000))
    out = client.begin + next(pieces)
    try:
        while True:
            readable, writable, _ = select.select([client.s], [client.s] if out else [], [], WAIT_S)
            expect(readable or writable, name, "were all taken")
            try:
                if readable:
                    client.receive()
                else:
                    out = out[client.s.send(out):] or next(pieces, b"")
            except (ssl.SSLWantReadError, ssl.SSLWantWriteError):
                pass
    except (EOFError, OSError):
        ended = [f for f in client.frames() if f[0] == GOAWAY]
    client.s.close()
    # A reset may overtake the reason.
    expect(not ended or ended[0][3][4:8] == struct.pack(">I", ENHANCE_YOUR_CALM), name, "ended with", ended)


def test_floods():
    """clients that flood the node with resets, pings, settings or empty frames are sent away"""
    flood("resets", lambda i: frame(HEADERS, END_STREAM | END_HEADERS, 2 * i + 1, request()) +
          frame(RST_STREAM, 0, 2 * i + 1, struct.pack(">I", 8)))
    flood("resets of requests to send", lambda i: frame(HEADERS, END_HEADERS, 2 * i + 1, request(b"/ingest", b"POST")) +
          frame(DATA, 0, 2 * i + 1, b"{") + frame(RST_STREAM, 0, 2 * i + 1, struct.pack(">I", 8)))
    flood("pings", lambda i: frame(PING, 0, 0, struct.pack(">Q", i)))
    flood("settings", lambda i: frame(SETTINGS))
    flood("priorities", lambda i: frame(PRIORITY, 0, 2 * i + 1, struct.pack(">IB", 0, 1)))
    flood("windows that overflow", lambda i: frame(HEADERS, END_HEADERS, 2 * i + 1, request(b"/ingest", b"POST")) +
          frame(8, 0, 2 * i + 1, struct.pack(">I", 0x7fffffff)))
    body = request(b"/ingest", b"POST", content_type=b"application/json")
    flood("empty data", lambda i: frame(HEADERS, END_HEADERS, 1, body) if i == 0 else frame(DATA, 0, 1))
    expect_equal(curl("/health/live")[:2], ("2", 200), "another client's answer")


def test_endless_heads():
    """a request's head that never ends is cut off"""
    client = Client()
    try:
        client.send(frame(HEADERS, 0, 1, request()))
        for _ in range(100000):
            client.send(frame(CONTINUATION, 0, 1, literal(b"a", b"b") * 100))
        raise Failed("100000 frames were taken")
    except OSError:
        pass
    expect_equal(curl("/health/live")[:2], ("2", 200), "another client's answer")


def test_many_clients():
    """when many clients speak HTTP/2, further ones get HTTP/1.1"""
    tls = ssl.create_default_context(cafile=CA)
    tls.set_alpn_protocols(["h2", "http/1.1"])
    clients = []

    def is_full():
        while len(clients) < 600:
            s = socket.create_connection(("127.0.0.1", port), WAIT_S)
            clients.append(tls.wrap_socket(s, server_hostname="localhost"))
            if clients[-1].selected_alpn_protocol() != "h2":
                break
        return curl("/health/live")[:2] == ("1.1", 200)  # unless a client of an earlier test has just left
    wait_until(is_full, "curl gets HTTP/1.1")
    for c in clients:
        c.close()
    wait_until(lambda: curl("/health/live")[:2] == ("2", 200), "there is room again")


def test_broken_records():
    """a request with broken TLS right behind it ends its own connection, and no other"""
    for _ in range(20):
        client = Client()
        with socket.socket(fileno=os.dup(client.s.fileno())) as raw:
            raw.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)
            client.send(frame(HEADERS, END_STREAM | END_HEADERS, 1, request()))
            raw.sendall(b"\x17\x03\x03\x00\x20" + b"x" * 32)
            raw.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 0)
            list(client.frames())
        client.s.close()
    expect_equal(curl("/health/live")[:2], ("2", 200), "another client's answer")


def test_no_second_request():
    """no header or body of a request can become a request of its own"""
    inner = b"GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n"
    for name, head in (("a line end in a value", request(x=b"y\r\n\r\n" + inner)),
                       ("a line end in the path", request(b"/ HTTP/1.1\r\nHost: a\r\n\r\n" + inner)),
                       ("a space in the path", request(b"/health/live HTTP/1.1")),
                       ("a framing header", request(transfer_encoding=b"chunked")),
                       ("two lengths", request(content_length=b"0") + literal(b"content-length", b"9"))):
        client = Client()
        client.send(frame(HEADERS, END_STREAM | END_HEADERS, 1, head))
        expect_equal(client.find(RST_STREAM, 1), struct.pack(">I", 1), name)
        client.s.close()
    client = Client()
    client.send(frame(HEADERS, END_HEADERS, 1, request()) + frame(DATA, END_STREAM, 1, inner))
    answers = [f for f in (next(client.frames()) for _ in range(5)) if f[0] in (HEADERS, DATA)]
    expect(sum(f[0] == HEADERS for f in answers) == 1 and b"sluice_" not in b"".join(f[3] for f in answers), answers)
    client.s.close()


def test_stop():
    """a node with open connections stops, and the account balances"""
    client = Client()
    client.send(frame(HEADERS, END_HEADERS, 1, request(b"/ingest", b"POST")))
    client.find(SETTINGS)
    wait_until(lambda: node.ledger()["balances"], "the account balances")
    node.stop()
    node.verify()
