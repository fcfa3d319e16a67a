"""test_proxy.py - the HTTP port behind a real nginx, and what proxies expect of it in HTTP/1.0, HTTP/1.1 and HTTP/2.

nginx runs as one process, on loopback, with a configuration that is written here.
"""
import contextlib
import email.utils
import http.client
import json
import os
import re
import select
import shutil
import socket
import subprocess
import time
from urllib.parse import quote

import pytest

from sluice_node import ROOT, WAIT_S, WORK, Node, at_end, expect, expect_equal, free_port, stored, trade, wait_until

NGINX = shutil.which("nginx", path=os.environ["PATH"] + ":/usr/sbin")
pytestmark = pytest.mark.skipif(not NGINX, reason="nginx is not installed: deploy/deps.sh installs it")

EVENTS = 5000
PKI = os.path.join(WORK, "pki")
TLS = {"tls." + k: os.path.join(PKI, v) for k, v in (("ca", "ca.crt"), ("cert", "node-1.crt"), ("key", "node-1.key"))}
READER, PRODUCER, LISTED = "0123456789abcdef", "fedcba9876543210", "token-of-the-list"
# The node, and nginx: with a plain proxy_pass, with a forwarding header, as in the manual, and without TLS 1.3.
port, plain, forwarding, manual, old_tls = (free_port() for _ in range(5))
DIRECT, PLAIN, FORWARDING, OLD_TLS = ("http://127.0.0.1:%d" % p for p in (port, plain, forwarding, old_tls))
DIRECT_TLS, MANUAL = ("https://localhost:%d" % p for p in (port, manual))
VERSIONS = ("--http1.0", "--http1.1", "--http2")


def write(name, text):
    path = os.path.join(WORK, name)
    with open(path, "w", encoding="utf-8") as f:
        f.write(text)
    os.chmod(path, 0o600)
    return path


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node, OPEN, IDENTITIES, TOKENS
    node = Node("proxied", http__listen="127.0.0.1:%d" % port, http__cors__origins='["https://charts.test"]')
    OPEN = dict(node.keys)
    IDENTITIES = {"auth.identities_file": write("identities.yaml", (
        "grafana: {token: %s, role: reader}\nfeed: {token: %s}\n" % (READER, PRODUCER) +
        "127.0.0.0/8: {sources: [local, live-*]}\n"))}
    TOKENS = {"ingest.tcp.tokens_file": write("tokens", LISTED + "\n")}


def restart(*keys):
    if node.process.poll() is None:
        node.stop()
    node.configure({k: v for more in (OPEN, *keys) for k, v in more.items()})
    node.start()


def start_nginx():
    with open(os.path.join(ROOT, "docs/operate/proxy.md"), encoding="utf-8") as page:
        location = re.search(r"```nginx\n(.*?)```", page.read(), re.S).group(1)
    for old, new in ((":7480", ":%d" % port), ("/etc/sluice", PKI), ("node1.example.org", "localhost")):
        location = location.replace(old, new)
    temporary = "".join("%s_temp_path %s;" % (k, k) for k in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    config = write("nginx.conf", f"""
        daemon off; master_process off; pid nginx.pid; error_log nginx.log; events {{}}
        http {{
            access_log off; {temporary}
            server {{ listen 127.0.0.1:{plain}; location / {{ proxy_pass {DIRECT}; }} }}
            server {{ listen 127.0.0.1:{forwarding};
                      location / {{ proxy_pass {DIRECT}; proxy_set_header X-Forwarded-For $remote_addr; }} }}
            server {{ listen 127.0.0.1:{manual} ssl http2;
                      ssl_certificate {TLS["tls.cert"]}; ssl_certificate_key {TLS["tls.key"]};
                      {location} }}
            server {{ listen 127.0.0.1:{old_tls};
                      location / {{ proxy_pass https://127.0.0.1:{port}; proxy_ssl_protocols TLSv1.2; }} }}
        }}""")
    nginx = subprocess.Popen([NGINX, "-p", WORK, "-c", config, "-e", "stderr"])
    at_end(nginx.wait)
    at_end(nginx.kill)

    def listens():
        expect(nginx.poll() is None, "nginx has ended")
        with socket.socket() as s:
            return s.connect_ex(("127.0.0.1", old_tls)) == 0
    wait_until(listens, "nginx listens")


def curl_command(url, *options, token=None):
    bearer = ["-H", "Authorization: Bearer " + token] if token else []
    # Some releases of curl offer "http/1.0" in its handshake, which few servers know.
    alpn = ["--no-alpn"] if "--http1.0" in options else []
    return ["curl", "-sS", "--noproxy", "*", "-m", str(WAIT_S), "--cacert", TLS["tls.ca"], *bearer, *alpn, *options,
            url]


def curl(url, *options, token=None):
    """Returns curl's exit code, and the status, headers and body of the answer."""
    done = subprocess.run(curl_command(url, "-i", *options, token=token), capture_output=True, check=False)
    head, _, body = done.stdout.partition(b"\r\n\r\n")
    first, *lines = head.decode().split("\r\n")
    headers = {name.lower(): value for name, _, value in (line.partition(": ") for line in lines)}
    return done.returncode, int(first.split()[1]) if first else 0, headers, body


def ask(url, status, *options, token=None):
    code, got, headers, body = curl(url, *options, token=token)
    expect_equal((code, got), (0, status), "exit code and status of %s %s, %s" % (url, options, body[:200]))
    return headers, body


def event(source="web"):
    return json.dumps({"type": "trade", "source": source, "timestamp": time.time_ns(), "symbol": source, "price": 1,
                       "size": 1})


def post(base, status, *options, token=None, source="web"):
    return ask(base + "/ingest", status, "-H", "Content-Type: application/json", "-d", event(source), *options,
               token=token)


@pytest.mark.prepares
def test_start():
    """a node with events, and nginx before it"""
    node.cli("cert", "create-ca", "--dir", PKI)
    node.cli("cert", "create-node", "--dir", PKI, "--id", "1", "--host", "localhost")
    node.start()
    for first in range(0, EVENTS, 500):
        stored(node.port, [trade("feed", b"t-%d" % i, i) for i in range(first, first + 500)])
    start_nginx()


def check_exports(base, version, token=None):
    for options, rows in ((["-d", "format=csv"], EVENTS + 1), (["-H", "Accept: text/csv"], EVENTS + 1),
                          (["-d", "format=ndjson"], EVENTS), (["-H", "Accept: application/x-ndjson"], EVENTS),
                          (["-d", "format=ndjson&limit=1500"], 1500)):
        body = ask(base + "/events?source=feed", 200, version, "-G", *options, token=token)[1]
        expect_equal(body.count(b"\n"), rows, "lines from %s %s %s" % (base, version, options))
    page = json.loads(ask(base + "/events?source=feed", 200, version, token=token)[1])
    expect(len(page["events"]) == 1000 and page["next"], "JSON has pages")


def check_cuts(base, version, token=None):
    for form in ("csv", "ndjson"):
        for scanned in (10, 4000):  # within the first piece of the answer, and after some
            path = "/events?limit=0&format=%s&scan-max=%d" % (form, scanned)
            code = curl(base + path, version, token=token)[0]
            # A partial file, an empty reply, a failure to receive, a reset of HTTP/2.
            expect(code in (18, 52, 56, 92), "curl has exit code", code, "for", base + path, version)


def test_exports():
    """CSV and NDJSON without a limit have all events"""
    for base in (DIRECT, PLAIN):
        for version in VERSIONS[:2]:
            check_exports(base, version)


def test_cuts():
    """an answer that was cut is an error for the client, also behind a plain proxy_pass"""
    for base, version in ((PLAIN, "--http1.1"), (DIRECT, "--http1.0"), (DIRECT, "--http1.1")):
        check_cuts(base, version)
    for version in VERSIONS[:2]:
        code, _, _, body = curl(DIRECT + "/events?format=ndjson&scan-max=4000", version)
        expect(code == 56 and body.count(b"\n") > 3900 and body.endswith(b"}\n"), "all that was found, and a reset")


def test_endings():
    """a node that is stopped or killed in the middle of an answer resets the connection"""
    for end in (node.stop, node.kill):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", plain, timeout=WAIT_S)) as c, \
                socket.create_connection(("127.0.0.1", port), WAIT_S) as s:
            s.sendall(b"GET /subscribe?format=ndjson HTTP/1.0\r\n\r\n")
            expect(s.recv(4096).startswith(b"HTTP/1.1 200"), "the answer begins")
            c.request("GET", "/subscribe?format=ndjson")
            answer = c.getresponse()
            end()
            for read, error in ((s.makefile("rb").read, ConnectionResetError),
                                (answer.read, http.client.IncompleteRead)):
                with contextlib.suppress(error):
                    expect(False, "an orderly end, after", read())
        node.start()


def send_datagram(data):
    """A datagram needs no token."""
    had = node.status().events
    with socket.socket(type=socket.SOCK_DGRAM) as s:
        s.sendto(data, ("127.0.0.1", node.port))
    wait_until(lambda: node.status().events > had, "the datagram is stored")


def check_delivery(base, version, token=None):
    for form, prefix in (("sse", b"data: "), ("ndjson", b"")):
        name = "live-%d" % time.time_ns()
        send_datagram(trade(name, b"1"))
        path = "/subscribe?from=first&format=%s&where=%s" % (form, quote('{"source": ["%s"]}' % name))
        with subprocess.Popen(curl_command(base + path, "-N", version, token=token), stdout=subprocess.PIPE) as client:
            try:
                events = (json.loads(line[len(prefix):])["id"] for line in client.stdout if line.startswith(prefix))
                expect_equal(next(events, None), "1", "the stored event, as " + form)
                send_datagram(trade(name, b"2"))
                expect_equal(next(events, None), "2", "the new event, as " + form)
            finally:
                client.kill()


def test_delivery():
    """nginx passes on a single event of a subscription, and waits for no more"""
    for version in VERSIONS[:2]:
        check_delivery(PLAIN, version)


def test_heartbeat():
    """NDJSON has a heartbeat, also while other events are passed over, and each line is still one event"""
    with socket.create_connection(("127.0.0.1", plain), WAIT_S) as s, s.makefile("rb", 0) as answer:
        s.sendall(b"GET /subscribe?format=ndjson&where=%s HTTP/1.0\r\n\r\n" % quote('{"source": ["rare"]}').encode())
        expect(b"\r\n" in iter(answer.readline, b""), "the head is complete")

        def beats():
            stored(node.port, [trade("other", b"%d" % time.time_ns())])
            return select.select([s], [], [], 0.5)[0]
        wait_until(beats, "a heartbeat")
        stored(node.port, [trade("rare", b"1")])
        line = answer.readline()
        expect(line.startswith(b" ") and json.loads(line)["source"] == "rare", line)


def check_heads(base, version, token=None):
    for path, status, kind in (("/events", 200, "application/json"), ("/events?format=csv", 200, "text/csv"),
                               ("/events?format=csv&scan-max=10", 200, "text/csv"),
                               ("/bars?source=feed", 200, "application/json"),
                               ("/subscribe", 200, "text/event-stream"), ("/cluster", 200, "application/json"),
                               ("/events?limit=x", 400, "application/json")):
        headers = ask(base + path, status, version, "-I", token=token)[0]
        expect_equal(headers["content-type"].split(";")[0], kind, "the type of HEAD " + path)


def raw(request):
    with socket.create_connection(("127.0.0.1", port), WAIT_S) as s:
        s.sendall(request.encode())
        return s.makefile("rb").read().decode()


def test_heads():
    """HEAD has the status and the type of GET, and no body"""
    for base in (DIRECT, PLAIN):
        for version in VERSIONS[:2]:
            check_heads(base, version)
    for path in ("/events", "/events?format=csv", "/subscribe?from=first", "/subscribe?after=99-1-0"):
        answer = raw("HEAD %s HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n" % path)
        expect_equal(answer.partition("\r\n\r\n")[2], "", path)


def test_whole_urls():
    """a target may be a whole URL, whose host counts"""
    for version in VERSIONS[:2]:
        body = ask(DIRECT, 200, version, "--request-target", DIRECT + "/events?limit=1", "-H", "Host: other.test")[1]
        expect_equal(len(json.loads(body)["events"]), 1, "events")
        post(DIRECT, 200, version, "--request-target", DIRECT + "/ingest")
        ask(DIRECT, 403, version, "--request-target", "http://other.test/events")
        post(DIRECT, 403, version, "--request-target", "http://other.test/ingest")


def check_headers(base, version, reader=None, producer=None):
    parent = "traceparent: 00-0af7651916cd43dd8448eb211c80319c-b7ad6b716920333%d-01"
    twice = [version, "-H", parent % 1, "-H", parent % 2]
    before = int(time.time()) - 1  # the node's clock for seconds may be a tick late
    preflight = ask(base + "/ingest", 204, version, "-X", "OPTIONS", "-H", "Origin: https://charts.test", "-H",
                    "Access-Control-Request-Method: POST", "-H", "Access-Control-Request-Headers: baggage,tracestate")
    allowed = preflight[0]["access-control-allow-headers"].lower().split(", ")
    expect({"traceparent", "tracestate", "baggage"} <= set(allowed), allowed)
    for headers, _ in (preflight, post(base, 200, *twice, token=producer), ask(base + "/ingest", 405, version),
                       ask(base + "/events?limit=1", 200, *twice, token=reader), ask(base + "/none", 404, version),
                       ask(base + "/events", 431, version, "-H", "X-Long: " + "x" * 17000)):
        date = email.utils.parsedate_to_datetime(headers["date"]).timestamp()
        expect(before <= date <= time.time() and headers["date"] == email.utils.formatdate(date, usegmt=True), headers)


def test_headers_of_all():
    """every answer has a Date, a request may have two traceparents, and a page may send tracestate and baggage"""
    for version in VERSIONS[:2]:
        check_headers(DIRECT, version)
    body = event()
    request = "POST /ingest HTTP/1.0\r\nContent-Type: application/json\r\nContent-Length: %d\r\n%%s\r\n%s" % (
        len(body), body)
    answers = raw(request % "Connection: keep-alive\r\n" + request % "")
    expect_equal(re.findall(r"Connection: (\S+)", answers), ["keep-alive", "close"], "what HTTP/1.0 is told")


def test_open_node():
    """a node without tokens, identities and TLS leaves it to the proxy who may use it"""
    post(FORWARDING, 200)
    ask(FORWARDING + "/events?limit=1", 200)


def test_forwarded():
    """once a node has identities or TLS, a forwarded request has no rights of a local one"""
    for keys in (TLS, {**IDENTITIES, "auth.anonymous_networks": "[127.0.0.0/8]"}):
        restart(keys)
        for path in ("/events?limit=1", "/metrics", "/settings", "/subscribe?to=now"):
            ask(DIRECT + path, 200)
            ask(FORWARDING + path, 401)
        post(FORWARDING, 401)
        post(FORWARDING, 401, token="x" * 16)
        ask(FORWARDING + "/health/live", 200)
    for header in ("Forwarded: for=127.0.0.1", "X-Real-IP: 127.0.0.1", "Via: 1.1 a", "X-Forwarded-Host: localhost"):
        ask(DIRECT + "/events", 401, "-H", header)
        post(DIRECT, 401, "-H", header, source="local")
    ask(FORWARDING + "/events?limit=1", 200, token=READER)
    ask(FORWARDING + "/events?limit=1", 403, token=PRODUCER)
    post(FORWARDING, 200, token=PRODUCER)
    restart(IDENTITIES, {"http.insecure": "true"})
    for base in (PLAIN, FORWARDING):
        post(base, 401)
        ask(base + "/events?limit=1", 401)
    restart(IDENTITIES, {"auth.anonymous_networks": "[0.0.0.0/0]"})
    post(FORWARDING, 200)
    post(FORWARDING, 403, source="local")
    ask(FORWARDING + "/events?limit=1", 403)


def test_listed_tokens():
    """a token of the list only sends, through a proxy as from another machine, and each request counts for itself"""
    restart(IDENTITIES, TOKENS)
    for base in (DIRECT, PLAIN):
        ask(base + "/events?limit=1", 403, token=LISTED)
    expect(b"proxy" in ask(FORWARDING + "/events?limit=1", 403, token=LISTED)[1], "the reason is said")
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=WAIT_S)) as c:
        via = {"Via": "1.1 a"}
        for more, source, status in (({}, "local", 200), (via, "local", 403), (via, "web", 200), ({}, "local", 200)):
            c.request("POST", "/ingest", event(source),
                      {"Content-Type": "application/json", "Authorization": "Bearer " + LISTED, **more})
            answer = c.getresponse()
            expect_equal(answer.status, status, "%s with %s: %s" % (source, more, answer.read()))
    restart(TLS, TOKENS, {"http.tls": "true"})
    for version in VERSIONS:
        ask(DIRECT_TLS + "/events?limit=1", 403, version, token=LISTED)
        ask(DIRECT_TLS + "/events?limit=1", 403, version, "-H", "Forwarded: for=::1", token=LISTED)
        ask(MANUAL + "/events?limit=1", 403, version, token=LISTED)
        post(MANUAL, 200, version, token=LISTED)


def test_over_tls():
    """all of it holds over TLS in each version of HTTP, and with the manual's lines for nginx"""
    restart(TLS, IDENTITIES, {"http.tls": "true"})
    ask(OLD_TLS + "/health/live", 502)
    for version in VERSIONS:
        check_headers(DIRECT_TLS, version, READER, PRODUCER)
        for base in (DIRECT_TLS, MANUAL):
            ask(base + "/events", 401, version)
            post(base, 200, version, token=PRODUCER)
            check_exports(base, version, READER)
            check_heads(base, version, READER)
            check_delivery(base, version, READER)
            if (base, version) != (MANUAL, "--http1.0"):  # nginx cannot tell such a client
                check_cuts(base, version, READER)
    node.stop()
