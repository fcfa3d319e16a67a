"""test_keep_alive.py - a connection to the HTTP port stays open after a read, in plain text and over TLS, and the
Python package uses it again.
"""
import contextlib
import http.client
import json
import os
import pickle
import socket
import ssl
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

import sluice
from sluice._progress import Progress
from sluice_node import WAIT_S, WORK, Node, Stream, expect, expect_equal, free_port, trade, wait_until

EVENTS, READERS = 3000, 8
READER, PRODUCER = "0123456789abcdef", "fedcba9876543210"
COUNT = "/events?source=feed&count"
PKI = os.path.join(WORK, "pki")


class Server(Node):
    def __init__(self, name, **settings):
        self.http_port = free_port()
        super().__init__(name, http__listen="127.0.0.1:%d" % self.http_port, http__readers_max=READERS,
                         ingest__workers=1, **settings)

    def load(self):
        with Stream(self.port) as stream:
            for first in range(0, EVENTS, 1000):
                stream.batch([trade("feed", b"t-%d" % i, i) for i in range(first, first + 1000)])

    def accepted(self):
        return self.ledger()["streams"]["connections_accepted"]

    def client(self, *others):
        return sluice.Client("http://127.0.0.1:%d" % self.http_port, *others)


class Link:
    """One connection, whose responses are read one after the other from the same buffer."""

    def __init__(self, node, source="127.0.0.1"):
        self.socket = socket.create_connection(("127.0.0.1", node.http_port), WAIT_S, (source, 0))
        if "http.tls" in node.keys:
            tls = ssl.create_default_context(cafile=os.path.join(PKI, "ca.crt"))
            self.socket = tls.wrap_socket(self.socket, server_hostname="127.0.0.1")
        self.file = self.socket.makefile("rb")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.file.close()
        self.socket.close()

    def receive(self, method="GET"):
        """Returns the status, the body and the header Connection."""
        status = int(self.file.readline().split()[1])
        headers = http.client.parse_headers(self.file)
        if method == "HEAD":
            body = b""
        elif headers["Transfer-Encoding"] == "chunked":
            body = b""
            while size := int(self.file.readline(), 16):
                body += self.file.read(size + 2)[:-2]
            expect_equal(self.file.readline(), b"\r\n", "the end of the chunks")
        else:
            body = self.file.read(int(headers["Content-Length"] or -1))
        return status, body, headers["Connection"]

    def ask(self, data):
        self.socket.sendall(data)
        return self.receive(data.split()[0].decode())

    def has_ended(self):
        return self.file.read(1) == b""


def request(target, method="GET", body=b"", token=None, version="1.1", **headers):
    headers = {"Host": "localhost", **({"Content-Length": len(body)} if body else {}),
               **({"Authorization": "Bearer " + token} if token else {}), **headers}
    lines = "".join("%s: %s\r\n" % (name.replace("_", "-"), value) for name, value in headers.items())
    return ("%s %s HTTP/%s\r\n%s\r\n" % (method, target, version, lines)).encode() + body


def post(ident, token=None):
    event = {"type": "trade", "source": "web", "id": ident, "symbol": "A", "price": 1, "size": 1,
             "timestamp": time.time_ns()}
    return request("/ingest", "POST", json.dumps(event).encode(), token, Content_Type="application/json")


def counted(response):
    expect_equal((response[0], response[2]), (200, None), "status and Connection of %r" % response[1])
    return json.loads(response[1])["counts"][0]["events"]


@pytest.fixture(scope="module")
def plain():
    with Server("plain") as node:
        node.load()
        yield node


@pytest.fixture(scope="module")
def secure():
    identities = os.path.join(WORK, "identities.yaml")
    with open(identities, "w", encoding="utf-8") as f:
        f.write("grafana:\n  token: %s\n  role: reader\nfloor:\n  token: %s\n  role: producer\n" % (READER, PRODUCER))
    os.chmod(identities, 0o600)
    with Server("secure", io_engine="epoll") as node:  # the others have io_uring, if the kernel allows it
        node.load()
        node.cli("cert", "create-ca", "--dir", PKI)
        node.cli("cert", "create-node", "--dir", PKI, "--id", "1", "--host", "127.0.0.1")
    node.configure({**node.keys, "http.tls": "true", "auth.identities_file": identities, "tls.ca": PKI + "/ca.crt",
                    "tls.cert": PKI + "/node-1.crt", "tls.key": PKI + "/node-1.key"})
    with node:
        yield node


@pytest.mark.parametrize("at_once", [False, True])
@pytest.mark.parametrize("kind", ["plain", "secure"])
def test_mixed_requests(kind, at_once, request):
    """reads, errors, HEAD and ingest follow each other on one connection, also if they are sent at once"""
    check_mixed(request.getfixturevalue(kind), *((READER, PRODUCER) if kind == "secure" else (None, None)), at_once)


def check_mixed(node, reader, producer, at_once):
    def lines(n):
        return lambda body: body.count(b"\n") == n

    def has(text):
        return lambda body: text in body

    ident, listed = "web-%d" % at_once, COUNT + "&symbols-file=body"
    steps = [
        (request("/events?source=feed&format=ndjson", token=reader), 200, lines(EVENTS)),
        (request("/events?limit=x", token=reader), 400, has(b"limit takes")),
        (request("/nothing", token=reader), 404, has(b"there is nothing")),
        (request("/events", "DELETE", token=reader), 405, has(b"only for GET")),
        (request("/events", "HEAD", token=reader), 200, lines(0)),
        (request("/metrics", "HEAD", token=reader), 200, lines(0)),
        (post(ident, producer), 200, has(b'"accepted":1')),
        (request("/events/web/" + ident, token=reader), 200, has(ident.encode())),
        (request(listed, "POST", b"SYM1\n" + b"OTHER\n" * 9000 + b"SYM2\n", reader), 200, has(b'"events":120')),
        (request(listed, "POST", token=reader, Transfer_Encoding="chunked") + b"5\r\nSYM1\n\r\n0\r\n\r\n", 200,
         has(b'"events":60')),
        (request("/subscribe?from=first&to=now&format=ndjson", token=reader), 200, has(ident.encode())),
        (request("/events?source=feed&format=csv&barrier", token=reader), 200, lines(EVENTS + 1)),
        *[(request("/events?format=ndjson&limit=%d" % n, token=reader, X_Padding="x" * 2000), 200, lines(n))
          for n in range(1, 100)]]
    with Link(node) as link:
        if at_once:  # one thread, because TLS allows no other, so the requests have to fit into the socket
            link.socket.sendall(b"".join(data for data, _, _ in steps))
        for data, status, is_right in steps:
            got = link.receive(data.split()[0].decode()) if at_once else link.ask(data)
            expect((got[0], got[2]) == (status, None) and is_right(got[1]), data[:60], got[0], got[1][:300], got[2])
        expect_equal(link.ask(request("/health/live", Connection="close"))[::2], (200, "close"), "the last response")
        expect(link.has_ended(), "the node closes on request")


def test_each_request_is_authenticated(secure):
    """a request has only the rights of its own token"""
    with Link(secure) as link:
        for token, status in (READER, 200), (None, 401), (READER, 200), (PRODUCER, 403), (READER, 200):
            expect_equal(link.ask(request(COUNT, token=token))[::2], (status, None), token)
        expect_equal(link.ask(post("by-reader"))[0], 401, "ingest after a reader's request")


def test_endings(plain):
    """the node closes if it cannot tell where a request or a response ends, and HTTP/1.0 has to ask"""
    hidden = request("/health/live")
    for data, status in ((request("/events", "PUT", hidden), 405), (request(COUNT, body=hidden), 200),
                         (b"GET / HTTP/1.1\r\nHost : x\r\n\r\n", 400), (request("/health/live", version="1.0"), 200),
                         (request(COUNT, version="1.0", Connection="keep-alive"), 200)):
        with Link(plain) as link:
            expect_equal(counted(link.ask(request(COUNT))), EVENTS, "events")
            expect_equal(link.ask(data)[::2], (status, "close"), data)
            expect(link.has_ended(), "nothing follows the response to", data)
    with Link(plain) as link:
        for _ in range(2):
            expect_equal(link.ask(request("/health/live", version="1.0", Connection="keep-alive"))[::2],
                         (200, "keep-alive"), "a response with a length")


def test_cut_response(plain):
    """a response that breaks off resets its connection, and the next request gets none"""
    with Link(plain) as link, pytest.raises(ConnectionResetError):
        link.ask(request(COUNT))
        link.socket.sendall(request("/events?format=ndjson&where=%7B%22id%22:%5B%22none%22%5D%7D&scan-max=10")
                            + request("/health/live"))
        while data := link.file.read1():
            expect(b"live" not in data, "the second request is not answered")


def test_idle_connections_hold_no_slot(plain):
    """more connections than http.readers_max stay open, also after a refusal for want of a slot"""
    with contextlib.ExitStack() as stack:
        links = [stack.enter_context(Link(plain)) for _ in range(100)]
        for link in links * 2:
            expect_equal(counted(link.ask(request(COUNT))), EVENTS, "events")
        for link in links[:READERS]:
            link.socket.sendall(request("/subscribe") + request("/health/live", X_Padding="x" * 9000) * 3)
            expect_equal(link.file.readline(), b"HTTP/1.1 200 OK\r\n", "a subscription")
        expect_equal(links[-1].ask(request(COUNT))[::2], (503, None), "a reader too many")
        links[0].socket.shutdown(socket.SHUT_WR)
        wait_until(lambda: links[-1].ask(request(COUNT))[0] == 200, "the slot of a client that has left is free")


def test_denied_source(plain):
    """a source that is denied reads no more on its open connection"""
    with Link(plain, "127.0.0.9") as link:
        link.ask(request(COUNT))
        plain.cli("config", "set", "source.127.0.0.9/32", "deny")

        def is_refused():
            link.socket.sendall(request("/health/live"))
            return not link.file.peek(1) or link.receive()[0] != 200
        wait_until(is_refused, "the connection ends")
        expect(link.has_ended(), "without a response")


def test_limit():
    """idle readers get a quarter of a worker's connections, and leave when producers need the room"""
    with Server("small", ingest__tcp__connections_max=16) as node, contextlib.ExitStack() as stack:
        links, said = [], []
        for i in range(5):
            links.append(stack.enter_context(Link(node)))
            said.append(links[-1].ask(request("/health/live"))[2])
            if said[-1] is None:  # only the worker answers this, so it has the connection back
                expect_equal(links[-1].ask(post("small-%d" % i))[0], 200, "ingest")
        expect_equal(said, [None] * 4 + ["close"], "Connection")
        for _ in range(12):
            stack.enter_context(Stream(node.port))
        expect(all(link.has_ended() for link in links), "the idle readers are closed")


def test_timeout():
    """an idle connection is closed after ingest.tcp.idle_s_max"""
    with Server("brief", ingest__tcp__idle_s_max=1, ingest__tcp__frame_s_max=1) as node, Link(node) as link:
        expect_equal(link.ask(request("/health/live"))[2], None, "Connection")
        expect(link.has_ended(), "the node closes")


def response_to(answer):
    return answer._ask(Progress("read", False))


def read(client, symbol="SYM1"):
    """Reads a query's Arrow as bytes, because this Python has no pyarrow."""
    with response_to(client.query(symbol, source="feed", columns="symbol")) as response:
        return response.read()


def test_python_reuses(plain):
    """Python needs one connection for many queries and refusals, and a new one after it has left a response"""
    before = plain.accepted()
    with plain.client() as client:
        first = read(client)
        with pytest.raises(sluice.RequestError):
            response_to(client.query(order="wrong"))
        expect_equal(read(client, ["SYM1"] + ["X%d" % i for i in range(40)]), first, "the response to a POST")
        wait_until(lambda: plain.accepted() == before + 1, "one connection is counted")
        with response_to(client.query(source="feed")) as response:
            response.read(10)
        expect_equal([read(client), read(client)], [first] * 2, "the responses after an unread one")
        wait_until(lambda: plain.accepted() == before + 2, "two connections are counted")


def test_python_threads_and_forks(plain):
    """threads, forks and copies of a client never share a connection"""
    with plain.client() as client:
        wanted = {symbol: read(client, symbol) for symbol in ("SYM%d" % i for i in range(4))}

        def reads_rightly(symbol):
            return all(read(client, symbol) == wanted[symbol] for _ in range(20))
        kept = client._cluster.http.kept.idle[0].socket
        child = os.fork()
        if child == 0:
            try:
                os._exit(0 if kept.fileno() == -1 and reads_rightly("SYM0") else 1)
            finally:
                os._exit(2)
        with ThreadPoolExecutor(4) as threads:
            expect(all(threads.map(reads_rightly, wanted)), "each thread gets its own responses")
        expect_equal(os.waitpid(child, 0)[1], 0, "the child's status")
        expect_equal(read(pickle.loads(pickle.dumps(client))), wanted["SYM1"], "the response to a copy")


def test_python_stale_connections(plain):
    """without any retry, Python outlives a restart of its node, and goes to another node when it is dead"""
    with Server("mortal") as node:
        node.load()
        client = sluice.Client("http://127.0.0.1:%d" % node.http_port, retry=0)
        both = node.client("http://127.0.0.1:%d" % plain.http_port)
        first = read(client)
        node.stop()
        node.start()
        expect_equal([read(client), read(both)], [first] * 2, "the responses after a restart")
        node.kill()
        expect_equal(read(both), read(plain.client()), "the response of the other node")
