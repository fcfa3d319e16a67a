"""test_tracing.py - a node sends spans to a collector. The collector here is Python's HTTP server with protobuf's own
library; it can also hang, refuse, or be gone.
"""
import http.client
import http.server
import importlib
import json
import os
import re
import socket
import ssl
import subprocess
import sys
import threading
import time

import pytest

from pages import blocks, section
from sluice_cluster import Cluster, Pki
from sluice_node import ROOT, WAIT_S, WORK, Node, Stream, ev, expect, expect_equal, free_port, trade, wait_until


def make_messages():
    target = os.path.join(WORK, "otlp")
    os.makedirs(target)
    subprocess.run(["protoc", "-I", os.path.join(ROOT, "proto/otlp"), "--python_out", target, "trace.proto"],
                   check=True)
    sys.path.insert(0, target)
    return importlib.import_module("trace_pb2")


otlp = make_messages()
STAGES = ["decode", "validate", "enrich", "batch"]


class Collector:
    """Takes spans on a port of its own; with files, over TLS."""

    def __init__(self, port, files=None):
        self.port, self.spans, self.resource, self.headers, self.status = port, [], {}, {}, 200
        self.troubles, self.answer = [], b""  # the statuses of the next requests; None closes the connection
        self.goes_on = threading.Event()
        self.goes_on.set()
        collector = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_POST(self):
                body = self.rfile.read(int(self.headers["Content-Length"]))
                status = collector.troubles.pop(0) if collector.troubles else collector.status
                self.close_connection = status is None
                if status == 200:
                    collector.take(self.path, self.headers, body)
                if status is not None:
                    self.send_response(status)
                    self.send_header("Content-Length", str(len(collector.answer)))
                    self.end_headers()
                    self.wfile.write(collector.answer)

            def log_message(self, *_):
                pass

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", port), Handler)
        self.server.daemon_threads = True
        if files:
            tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            tls.load_cert_chain(files["cert"], files["key"])
            self.server.socket = tls.wrap_socket(self.server.socket, server_side=True)
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def take(self, path, headers, body):
        self.goes_on.wait()
        expect_equal((path, headers["Content-Type"]), ("/v1/traces", "application/x-protobuf"), "path and type")
        for r in otlp.ExportTraceServiceRequest.FromString(body).resource_spans:
            self.resource, self.headers = attributes(r.resource), headers
            for scope in r.scope_spans:
                self.spans += list(scope.spans)  # at once, for the other thread

    def trace(self, trace_id, roots=1):
        """The spans of a trace, once there are so many that begin in the node."""
        def found():
            spans = [s for s in self.spans if s.trace_id == trace_id]
            return spans if sum(s.name.startswith("ingest ") for s in spans) == roots else None
        return wait_until(found, "the spans of trace " + trace_id.hex())

    def close(self):
        self.server.shutdown()
        self.server.server_close()


def attributes(of):
    return {a.key: getattr(a.value, a.value.WhichOneof("value")) for a in of.attributes}


def new_parent(sampled=1):
    return os.urandom(16) + os.urandom(8) + bytes([sampled])


def text_of(parent):
    return "00-%s-%s-%02x" % (parent[:16].hex(), parent[16:24].hex(), parent[24])


def check_tree(spans, parent, names):
    """The first one has this parent, and the others the first; each begins where the one before it ends."""
    root = spans[0]
    expect_equal([s.name for s in spans], names, "spans")
    expect_equal(root.parent_span_id, parent[16:24], "the parent of the first")
    at = root.start_time_unix_nano
    expect(abs(at - time.time_ns()) < WAIT_S * 1e9, "the trace begins at", at)
    for s in spans[1:]:
        expect_equal(s.parent_span_id, root.span_id, "the parent of " + s.name)
        expect_equal(s.start_time_unix_nano, at, "the begin of " + s.name)
        expect(s.end_time_unix_nano >= at, s.name, "ends before it begins")
        at = s.end_time_unix_nano
    expect_equal(root.end_time_unix_nano, at, "the end")
    expect_equal(len({s.span_id for s in spans}), len(spans), "ids")


http_port = free_port()
secret = os.path.join(WORK, "headers")


@pytest.fixture(scope="module", autouse=True)
def shared():
    global collector, node
    collector = Collector(free_port())
    node = Node("tracing", environment="test", http__listen="127.0.0.1:%d" % http_port, trace__sample=0,
                trace__endpoint="http://127.0.0.1:%d/v1/traces" % collector.port, trace__headers_file=secret)


def post(events, **headers):
    c = http.client.HTTPConnection("127.0.0.1", http_port, timeout=WAIT_S)
    c.request("POST", "/ingest", json.dumps(events), {"Content-Type": "application/json", **headers})
    answer = c.getresponse()
    text = answer.read()
    c.close()
    return answer.status, json.loads(text)


def event(ident, **more):
    return {"type": "trade", "source": "traced", "id": ident, "timestamp": time.time_ns(), "symbol": "AAPL",
            "price": 187.5, "size": 100, **more}


def traced(ident, parent, **more):
    e = ev.Event.FromString(trade("traced", ident))
    e.traceparent = parent
    for key, value in more.items():
        setattr(e, key, value)
    return e.SerializeToString()


def metric(name):
    c = http.client.HTTPConnection("127.0.0.1", http_port, timeout=WAIT_S)
    c.request("GET", "/metrics")
    lines = c.getresponse().read().decode().splitlines()
    c.close()
    return int(next(x for x in lines if x.startswith(name + " ")).split()[1])


@pytest.mark.prepares
def test_http_requests():
    """a request's header "traceparent" is the parent of its spans"""
    with open(secret, "w", encoding="utf-8") as f:
        f.write("Authorization: Bearer one\nX-Tenant: market\n")
    node.start()
    parent, first = new_parent(), event("a")
    status, answer = post([first, event("b"), first], traceparent=text_of(parent))
    expect_equal((status, answer["accepted"], answer["duplicates"]), (200, 2, 1), "the answer")
    spans = collector.trace(parent[:16])
    check_tree(spans, parent, ["ingest request", *STAGES, "commit"])
    expect_equal(attributes(spans[0]), {
        "sluice.events": 3, "sluice.accepted": 2, "sluice.duplicates": 1, "sluice.refused": 0,
        "sluice.log_index": int(answer["events"][0]["ingestionId"].split("-")[1])}, "attributes")
    expect_equal(spans[0].kind, otlp.SPAN_KIND_SERVER, "kind")
    resource = collector.resource
    expect(resource.pop("service.version") != "", "the version")
    expect_equal(resource, {"service.name": "sluice", "service.instance.id": "node1", "sluice.node": 1,
                            "sluice.region": 1, "sluice.region_name": "local", "deployment.environment.name": "test"},
                 "the resource")
    expect_equal((collector.headers["Authorization"], collector.headers["X-Tenant"]), ("Bearer one", "market"),
                 "headers of trace.headers_file")
    expect_equal(collector.headers.get("User-Agent"), "sluice", "the User-Agent")


def test_single_events():
    """an event with a traceparent of its own has spans, over TCP and UDP, also when it is refused"""
    tcp, udp, wrong, not_sampled = new_parent(), new_parent(), new_parent(), new_parent(0)
    with Stream(node.port) as s:
        r = s.batch([traced(b"unsampled", not_sampled), traced(b"tcp", tcp), trade("traced", b"none"),
                     traced(b"wrong", wrong, timestamp_ns=0)])
        expect_equal((r.accepted, r.refused), (3, 1), "the receipt")
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as s:
        s.sendto(traced(b"udp", udp), ("127.0.0.1", node.port))
    for parent in (tcp, udp):
        spans = collector.trace(parent[:16])
        check_tree(spans, parent, ["ingest event", *STAGES, "commit"])
        expect_equal((attributes(spans[0])["sluice.accepted"], spans[0].status.code), (1, 0), "the result")
    spans = collector.trace(wrong[:16])
    check_tree(spans, wrong, ["ingest event", *STAGES])
    expect_equal((spans[0].status.code, spans[0].status.message), (otlp.STATUS_CODE_ERROR, "timestamp_missing"),
                 "the status")
    expect(all(s.trace_id != not_sampled[:16] for s in collector.spans), "a trace that is not sampled has spans")


def test_wrong_headers():
    """a wrong, repeated or unsampled traceparent is no reason to refuse a request"""
    before = len(collector.spans)
    for n, value in enumerate(("", "00-0-0-01", "x" * 500, text_of(new_parent(0)), text_of(bytes(24) + b"\1"))):
        expect_equal(post(event("header-%d" % n), traceparent=value)[0], 200, "status with " + value[:60])
    twice = post(event("twice"), traceparent=text_of(new_parent()), Traceparent=text_of(new_parent()))
    expect_equal(twice[0], 200, "status with two headers")
    parent = new_parent()
    post(event("header"), traceparent=text_of(parent))
    collector.trace(parent[:16])
    expect_equal(len(collector.spans) - before, 6, "new spans")


def test_hanging():
    """while the collector hangs, events are taken as ever, and what finds no room is counted"""
    sent = sum(s.name.startswith("ingest ") for s in collector.spans)
    wait_until(lambda: metric("sluice_traces_sent_total") == sent, "all traces are counted as sent")
    expect_equal(metric("sluice_traces_dropped_total"), 0, "dropped so far")
    collector.goes_on.clear()
    with Stream(node.port) as s:
        for n in range(10):
            r = s.batch([traced(b"hang-%d-%d" % (n, i), new_parent()) for i in range(500)])
            expect_equal(r.accepted, 500, "accepted")
    wait_until(lambda: metric("sluice_traces_dropped_total") > 0, "dropped traces are counted")
    collector.goes_on.set()
    wait_until(lambda: metric("sluice_traces_sent_total") + metric("sluice_traces_dropped_total") == sent + 5000,
               "each trace is sent or dropped")
    parent = new_parent()
    post(event("after"), traceparent=text_of(parent))
    collector.trace(parent[:16])


def test_retries():
    """a trace arrives once after each failure that OTLP calls retryable, and rejected spans are counted"""
    dropped = metric("sluice_traces_dropped_total")
    for n, troubles in enumerate(([429], [502], [503], [504], [None, None])):  # libcurl itself repeats one cut request
        collector.troubles, parent = troubles, new_parent()
        post(event(f"retried-{n}"), traceparent=text_of(parent))
        collector.trace(parent[:16])
    wait_until(lambda: metric("sluice_traces_sent_total") == sum(s.name.startswith("ingest ") for s in collector.spans),
               "all are answered")
    collector.answer = otlp.ExportTraceServiceResponse(partial_success={"rejected_spans": 2}).SerializeToString()
    post(event("rejected"), traceparent=text_of(new_parent()))
    wait_until(lambda: metric("sluice_spans_rejected_total") == 2, "the rejected spans are counted")
    collector.answer = b""
    expect_equal(metric("sluice_traces_dropped_total"), dropped, "dropped traces")


def test_refusing_and_gone():
    """a collector that refuses or is gone costs traces only, and the node ends without it"""
    dropped = metric("sluice_traces_dropped_total")
    collector.status = 400
    post(event("refused"), traceparent=text_of(new_parent()))
    wait_until(lambda: metric("sluice_traces_dropped_total") == dropped + 1, "the refused trace is counted")
    wait_until(lambda: "traces_dropped" in node.stderr(1000), "the log says it")
    expect("Bearer" not in node.stderr(1000), "the log has a secret")
    collector.close()
    expect_equal(post(event("gone"), traceparent=text_of(new_parent()))[0], 200, "status")
    wait_until(lambda: metric("sluice_traces_dropped_total") == dropped + 2, "the lost trace is counted")
    collector.troubles = [None] * 99
    post(event("waits"), traceparent=text_of(new_parent()))
    wait_until(lambda: len(collector.troubles) < 99, "the node has a trace to repeat")
    node.ledger()
    node.stop()


@pytest.mark.needs("test_refusing_and_gone")
def test_samples():
    """one of so many requests gets spans that begin a trace; over TLS, the last ones when the node ends"""
    files = Pki("collector").node(1)
    again = Collector(free_port(), files)
    keys = dict(node.keys)
    keys.update({"trace.sample": 4, "trace.endpoint": "https://localhost:%d/v1/traces" % again.port,
                 "trace.ca": files["ca"]})
    node.configure(keys)
    node.start()
    with Stream(node.port) as s:
        for n in range(12):
            s.batch([trade("traced", b"sample-%d" % n)])
    wait_until(lambda: metric("sluice_traces_sent_total") == 3, "the samples are sent")
    node.stop()
    roots = [s for s in again.spans if s.name == "ingest request"]
    expect_equal(len(roots), 3, "requests with spans")
    for root in roots:
        spans = [s for s in again.spans if s.trace_id == root.trace_id]
        check_tree(spans, bytes(16), ["ingest request", *STAGES, "commit"])

    def sent_at_the_end():
        """The node gives that a second, which may not suffice on a busy machine."""
        parent = new_parent()
        node.start()
        with Stream(node.port) as stream:
            stream.batch([traced(parent[:16].hex().encode(), parent)])
        node.stop()
        return any(s.trace_id == parent[:16] for s in again.spans)
    wait_until(sent_at_the_end, "a node that ends sends its last spans")
    again.close()


def test_other_machines():
    """without TLS, only this machine gets spans, unless the configuration allows it"""
    keys = dict(node.keys)
    keys["trace.endpoint"] = "http://collector.test:4318/v1/traces"
    node.configure(keys)
    done = node.cli("config", "check", node.config, code=None)
    expect(done.returncode != 0 and b"trace.insecure" in done.stdout + done.stderr, done)
    keys["trace.insecure"] = "true"
    node.configure(keys)
    node.cli("config", "check", node.config)


def test_two_regions():
    """with two regions, a trace ends when both have the event, whichever node took it"""
    regions = Collector(free_port())
    cluster = Cluster("regions", 6, second_region=4, trace__sample=0,
                      trace__endpoint="http://127.0.0.1:%d/v1/traces" % regions.port)
    cluster.start()
    cluster.init(2)
    cluster.healthy()
    cluster.together()
    leader = cluster.leader().number
    for number in (leader, leader % 3 + 1, 4):
        parent = new_parent()
        with Stream(cluster[number].port) as s:
            expect_equal(s.batch([traced(b"region-%d" % number, parent)]).accepted, 1, "accepted")
        spans = regions.trace(parent[:16])
        check_tree(spans, parent, ["ingest event", *STAGES, "commit", "commit in both regions"])
        expect_equal(spans[-1].status.code, 0, "the status")
        expect_equal((regions.resource["sluice.node"], regions.resource["sluice.region"]),
                     (number, 2 if number > 3 else 1), "node and region")


def test_guide() -> None:
    """the configuration of docs/operate/tracing.md exports spans and attributes that the page lists"""
    page, backend, own = "docs/operate/tracing.md", Collector(free_port()), Node("guide")
    with open(own.config, "a", encoding="utf-8") as config:
        config.write(blocks(section(page, "Enable tracing"), "yaml")[0].replace("4318", str(backend.port)))
    traced = ev.Event.FromString(trade("guide", b"1"))
    traced.traceparent = new_parent()
    with own, own.stream() as producer:
        producer.batch([traced.SerializeToString()])
        spans = backend.trace(traced.traceparent[:16])
    backend.close()
    listed = set(re.findall(r"`(.*?)`", section(page, "The spans")))
    assert {*(s.name for s in spans), *attributes(spans[0]), *backend.resource} <= listed
