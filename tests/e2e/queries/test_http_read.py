"""test_http_read.py - a client of the HTTP port reads events, figures and health. It has to get what `sluice query`
and `sluice ledger` say, and openapi.json has to describe all of it.
"""
import csv
import http.client
import io
import json
import os
import re
import socket
import ssl
import subprocess
import time
from urllib.parse import quote, urlencode

import pytest

from openapi import check_response, resolve
from sluice_node import ROOT, WAIT_S, Node, Stream, ev, expect, expect_equal, free_port, trade, wait_until

FEEDS = "source=feed-0&source=feed-1&source=feed-2"  # they report at the same time
EVENTS = 3000
HOUR_NS = 3600 * 10**9
port = free_port()
begun_ns = time.time_ns() // 60_000_000_000 * 60_000_000_000 - HOUR_NS


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node
    node = Node("http", http__listen="127.0.0.1:%d" % port, http__readers_max=12, audit__sign_interval_s=1)


def ask(path, status=200, method="GET", **headers):
    """Returns the body and the headers of an answer."""
    c = http.client.HTTPConnection("127.0.0.1", port, timeout=WAIT_S)
    c.request(method, path, headers={k.replace("_", "-"): v for k, v in headers.items()})
    answer = c.getresponse()
    body = answer.read()
    c.close()
    expect(answer.status == status, method, path, "gave", answer.status, body[:400])
    check_response(method, path, status, answer.headers["Content-Type"], body)
    return body, answer.headers


def get(path, status=200, **headers):
    return json.loads(ask(path, status, **headers)[0])


def lines(data):
    return [json.loads(line) for line in data.splitlines()]


def queried(*options):
    return lines(node.cli("query", "--format", "json", *options).stdout)


def without_lag(events):
    """The log's own members, in which all answers agree."""
    return [json.dumps(e, sort_keys=True) for e in events]


def ask_anyhow(path):
    """The body of an answer, whatever its status."""
    c = http.client.HTTPConnection("127.0.0.1", port, timeout=WAIT_S)
    c.request("GET", path)
    text = c.getresponse().read().decode()
    c.close()
    return text


def becomes_ready():
    wait_until(lambda: json.loads(ask_anyhow("/health/ready")) == {"ready": True}, "the node is ready")


@pytest.mark.prepares
def test_start():
    """a node takes events, and says that it is ready"""
    node.start()
    with Stream(node.port) as stream:
        for first in range(0, EVENTS, 500):
            stream.batch([trade("feed-%d" % (i % 3), b"t-%d" % i, i, when=begun_ns + i * 10**9)
                          for i in range(first, first + 500)])
        e = ev.Event(type=ev.TRADE, source="=cmd()", id=b"\xff\x00", symbol="@SUM", timestamp_ns=begun_ns + 1)
        e.trade.price, e.trade.size = 1, 1
        stream.batch([e.SerializeToString()])
    expect_equal(get("/health/live"), {"live": True}, "live")
    becomes_ready()


def test_same_events():
    """a query gives the events that `sluice query` gives, as JSON, NDJSON and CSV"""
    for parameters in ({"symbol": ["SYM1", "SYM2"], "limit": 50}, {"source": "feed-1", "order": "newest", "limit": 7},
                       {"where": '{"price": [{"numeric": [">", 187.6]}]}', "limit": 0, "order": "log"},
                       {"from": "90m ago", "to": "now", "type": "trade", "limit": 10, "time-zone": "UTC"}):
        options = [o for k, v in parameters.items() if v != 0 for x in (v if isinstance(v, list) else [v])
                   for o in ("--" + k, str(x))]
        wanted = queried(*options)
        expect(len(wanted) > 0, "there are events for", parameters)
        path = "/events?" + urlencode(parameters, doseq=True)
        expect_equal(without_lag(get(path)["events"]), without_lag(wanted), path)
        body, headers = ask(path, Accept="application/x-ndjson")
        expect_equal(headers["Content-Type"], "application/x-ndjson", "the type")
        expect_equal(without_lag(lines(body)), without_lag(wanted), path + " as NDJSON")
        body, headers = ask(path, Accept="text/csv;q=0.9")
        expect_equal(body, node.cli("query", "--format", "csv", *options).stdout, path + " as CSV")
    cells = list(csv.DictReader(io.StringIO(ask("/events?source=%3Dcmd()&format=csv")[0].decode())))
    expect_equal([(c["source"], c["symbol"]) for c in cells], [("'=cmd()", "'@SUM")], "text of a formula")


def test_all_pages():
    """pages by cursor have each event once"""
    seen, after, as_of = [], "", ""
    while after is not None:
        page = get("/events?limit=700%s%s" % (after and "&after=" + after, as_of))
        seen += [e["ingestionId"] for e in page["events"]]
        after, as_of = page["next"], "&as-of=%d" % page["lastIndex"]
        expect(page["complete"] and page["lagMs"] == 0, "the page is complete:", {**page, "events": 0})
    expect_equal((len(seen), len(set(seen))), (EVENTS + 1, EVENTS + 1), "events, and different ones")
    expect_equal(len(ask("/events?limit=0&format=ndjson")[0].splitlines()), EVENTS + 1, "events in one answer")


def test_counts_and_bars():
    """counts and bars are those of `sluice query`"""
    expect_equal(get("/events?count")["counts"], [{"events": EVENTS + 1}], "count")
    expect_equal(len(get("/events?count=false&limit=2")["events"]), 2, "events without a count")
    get("/events?count=maybe", 400)
    expect_equal(get("/events?group-by=symbol&limit=5")["counts"], queried("--group-by", "symbol", "--limit", "5"),
                 "by symbol")
    expect_equal(get("/events?group-by=minute")["counts"], queried("--group-by", "minute"), "by minute")
    feeds = [word for n in range(3) for word in ("--source", "feed-%d" % n)]
    bars = get("/bars?length=5m&symbol=SYM7&" + FEEDS)["bars"]
    expect(len(bars) > 5, "there are bars")
    expect_equal(bars, queried("--bars", "5m", "--symbol", "SYM7", *feeds), "bars")
    bars = get("/bars?" + FEEDS)["bars"]
    expect(len(bars) > 1000, "more bars than a page has events")
    expect_equal(bars, queried("--bars", "1m", *feeds), "all bars")


def test_single_events():
    """an event is found by its place, and by its source and id"""
    one = get("/events?source=feed-2&limit=1&order=newest")["events"][0]
    one.pop("risk", None)  # which only a query knows
    expect_equal(get("/events/" + one["ingestionId"]), one, "by place")
    expect_equal(get("/events/feed-2/" + one["id"]), one, "by id")
    expect_equal(get("/events/%s/hex:ff00" % quote("=cmd()"))["symbol"], "@SUM", "by bytes")
    get("/events/1-9999999-0", 404)
    get("/events/feed-2/nobody", 404)


class Follower:
    """Server-sent events, by a client of 20 lines."""

    def __init__(self, path, last=""):
        self.c = http.client.HTTPConnection("127.0.0.1", port, timeout=WAIT_S)
        self.c.request("GET", path, headers={"Last-Event-ID": last} if last else {})
        self.answer = self.c.getresponse()
        expect_equal(self.answer.status, 200, path)

    def next(self):
        """The next message as its id and data."""
        message = {}
        while True:
            line = self.answer.readline().decode().rstrip("\n")
            if not line and "data" in message:
                return message["id"], json.loads(message["data"])
            name, _, value = line.partition(": ")
            message[name] = value

    def close(self):
        self.c.close()


def test_follow():
    """a subscription gives every event in the order of the log, and continues where it was left"""
    wanted = [e["ingestionId"] for e in queried("--order", "log")]
    f, got = Follower("/subscribe?from=first"), []
    while len(got) < 1000:
        place, event = f.next()
        expect_equal(place, event["ingestionId"], "the message's id")
        got.append(place)
    f.close()
    f = Follower("/subscribe?from=first", got[-1])
    while len(got) < len(wanted):
        got.append(f.next()[0])
    expect_equal(got, wanted, "places")
    with Stream(node.port) as stream:
        stream.batch([trade("feed-live", b"now", 1)])
    expect_equal(f.next()[1]["source"], "feed-live", "the event that has just come")
    f.close()
    body = ask("/subscribe?from=first&to=now&where=%s" % quote('{"source": ["feed-live"]}'),
               Accept="application/x-ndjson")[0]
    expect_equal([e["id"] for e in lines(body)], ["now"], "events that match")


def test_figures():
    """the figures are those of `sluice ledger` and `sluice status`, and docs/reference/metrics.md lists them all"""
    account, status = node.ledger(), node.json("status")
    text = ask("/metrics")[0].decode()
    values = dict(re.findall(r"^(sluice_\S+) (\S+)$", text, re.M))
    total = account["events"]["total"]
    for what in ("decoded", "invalid", "refused", "duplicate", "committed"):
        got = sum(int(v) for k, v in values.items() if k.startswith("sluice_events_%s_total{" % what))
        expect_equal(got, total[what], what)
    expect_equal(int(values["sluice_log_events"]), status["events"], "events in the log")
    expect_equal(values['sluice_node_role{role="leader"}'], "1", "the role")
    expect_equal(int(values["sluice_event_latency_seconds_count"]), total["decoded"], "events with a latency")
    families = re.findall(r"^# HELP (\S+) (.*)\n# TYPE \1 (\w+)$", text, re.M)
    with open(os.path.join(ROOT, "docs/reference/metrics.md"), encoding="utf-8") as page:
        rows = [(name, kind or ("counter" if name.endswith("_total") else "gauge"), text) for name, kind, text
                in re.findall(r"^\| `(sluice_\w+)\S*`(?: \((histogram)\))? \| (.*) \|$", page.read(), re.M)]
    expect_equal(sorted(rows), sorted((name, kind, text) for name, text, kind in families), "the page's rows")


def test_settings():
    """the settings come with their last changes, as `sluice config history` has them"""
    for value in range(70, 104):
        node.cli("config", "set", "region.wait_ms", str(value * 100))
    answer = get("/settings")
    expect_equal([(c["key"], c["value"], c["index"]) for c in answer["changes"]],
                 [(c["key"], c["value"], c["index"]) for c in node.json("config", "history")[-32:]], "changes")
    expect_equal([s["value"] for s in answer["settings"] if s["key"] == "region.wait_ms"], ["10300"], "in force")


def test_described():
    """openapi.json describes each path, parameter and answer"""
    api = get("/openapi.json")
    node.set("bars.calendar", "us_equities")  # no calendar lists the venues of its sources
    examples = {"symbols": "SYM1,SYM2", "quote-age-max": "5s",
                "calendar": "us_equities", "conditions": "cta", "listing-venue": "XNYS", "vwap": "true",
                "with-stored": "false", "local-midnight": "true", "offsets": "-1s,0", "follow": "false",
                "group-by": "source", "incomplete": "true",
                "fill": "false", "skip": 1, "reason": "bad_request", "address": "127.0.0.1",
                "identity": "feed-1", "id": "t-1", "transport": "http",
                "from": "2020-01-01T00:00Z", "to": "now", "time-zone": "UTC", "where": '{"symbol": ["SYM1"]}',
                "as-of": "9999999", "as-sent": "true", "changes": 5,
                "type": "trade", "timeout": "10", "scan-max": "1000000", "limit": "3", "source": "feed-1",
                "symbol": "SYM1", "length": "1h", "count": "", "verbatim": "true",
                "barrier": "true", "allow-stale": "true", "allow-doubtful": "true", "max-lag-s": 60, "heartbeat-s": 3,
                "columns": "time", "decimals": 18, "with-quote": "true", "at": "now", "venue": "XNAS", "depth": 5,
                "book-quotes": "true", "every": "change",
                "after": get("/events?limit=1")["next"]}
    wait_until(lambda: node.status().signed_status.size == node.status().events, "all events are signed")
    size = node.status().signed_status.size
    special = {"/checkpoints": {"from": 1}, "/coverage": {"columns": "day"},
               "/audit": {"actor": "root", "action": "config set", "result": "ok", "from": "2020-01-01T00:00:00Z",
                          "to": "2100-01-01T00:00:00Z", "cursor": get("/audit?limit=1")["next"]}}
    for path, methods in api["paths"].items():
        if "get" not in methods or path.startswith("/iceberg/"):  # see test_catalog.py
            continue
        if path.startswith(("/rules/", "/trace/", "/deadletters")):  # see test_problems.py
            continue
        operation = methods["get"]
        parameters = [resolve(p) for p in operation["parameters"]]
        target = path.replace("{place}", examples["after"]).replace("{source}/{id}", "feed-1/t-1")
        target = target.replace("{old}/{new}", "1/%d" % size)
        values = {**examples, **special.get(path, {})}
        queries = [""] + [urlencode({p["name"]: p["schema"].get("enum", [values.get(p["name"])])[0]})
                          for p in parameters if p["in"] == "query" and p["name"] != "withdrawal"  # this log has none
                          and (path, p["name"]) != ("/gaps", "producer")  # nor a tracked producer
                          and (path, p["name"]) != ("/bars", "after")]  # see test_follow.py
        for query in queries:
            if path == "/subscribe" and not query.startswith("to="):
                query += "&to=now"  # or the answer has no end
            if path == "/book" and not query.startswith("symbol="):
                query += "&symbol=SYM1"
            if path == "/book" and query.startswith(("from=", "to=")):
                query += "&every=change"
            if query.startswith("book-quotes="):
                query += {"/events": "&with-quote=true&columns=price", "/bars": "&price=mid"}.get(path, "")
            if path == "/bars":
                query += "&" * bool(query) + FEEDS
            if path == "/bars" and query.startswith(("calendar=", "listing-venue=")):
                query += "&conditions=utp"
            if query.startswith("local-midnight="):
                query += "&time-zone=UTC"
            if query.startswith(("quote-age-max=", "quote-ties=")):
                query += "&with-quote=true&columns=price"
            url = target + ("?" + query if query else "")
            for kind in resolve(operation["responses"]["200"])["content"]:
                if ("format=" in query or "changes=" in query) and kind != "application/json":
                    continue
                if "decimals=" in query and "apache" not in kind:
                    continue
                if query.startswith(("shape=", "times=")) and "apache" in kind:
                    continue
                headers = ask(url, Accept=kind)[1]
                if "format=" not in query:
                    expect_equal(headers["Content-Type"].split(";")[0], kind, "the type of " + url)
        if parameters and "{" not in path:
            get(target + "?nonsense=1", 400)
    table = []
    for name in ("query_flags.h", "http/parameters.c"):
        with open(os.path.join(ROOT, "userspace/services/serve", name), encoding="utf-8") as source:
            text = source.read().replace("ANY_QUERY", "NOT_BOOK | BOOK | COVERAGE")
        text = text.replace("NOT_BOOK", "EVENTS | BARS | LATEST")
        text = text.replace("WATCH_LIST_PARAMETER", '"symbols-file"').replace("TIMES_PARAMETER", '"times-file"')
        table += re.findall(r'ROW\(([A-Z |]+), "([\w-]+)"', text)
    for path, group in (("/events", "EVENTS"), ("/bars", "BARS"), ("/subscribe", "SUBSCRIBE"), ("/latest", "LATEST"),
                        ("/book", "BOOK"), ("/coverage", "COVERAGE")):
        parameters = [resolve(p) for operation in api["paths"][path].values() for p in operation["parameters"]]
        expect_equal(sorted(p["name"] for p in parameters if p["in"] == "query"),
                     sorted(name for groups, name in table if group in groups.split(" | ")), "parameters of " + path)


def test_page_commands():
    """the commands of docs/read/http-read.md work as they stand there"""
    with Stream(node.port) as stream:
        stream.batch([trade("feed-1", b"T-1001", 1)])
    with open(os.path.join(ROOT, "docs/read/http-read.md"), encoding="utf-8") as page:
        commands = re.findall(r"^curl .*?(?=  +#|$)", page.read(), re.M)
    expect(len(commands) >= 6, "there are commands")
    for command in commands:
        endless = "-N" in command
        command = command.replace("localhost:7480", "localhost:%d" % port).replace(">events.csv", "")
        command = command.replace("curl", "exec curl -sS --fail -m %d" % WAIT_S)
        with subprocess.Popen(command, shell=True, stdout=subprocess.PIPE, cwd=node.home) as curl:
            printed = curl.stdout.read(1000 if endless else -1)
            if endless:
                curl.kill()
            expect_equal(curl.wait(), -9 if endless else 0, command)
        expect(len(printed) > 10, command, "prints something")


def has_connections(n):
    wait_until(lambda: "sluice_http_connections %d\n" % (n + 1) in ask_anyhow("/metrics"), "%d connections" % n)


def never_reads(path):
    s = socket.socket()
    s.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    s.settimeout(WAIT_S)
    s.connect(("127.0.0.1", port))
    s.sendall(b"GET %s HTTP/1.1\r\nHost: localhost\r\n\r\n" % path)
    expect_equal(s.recv(12, socket.MSG_WAITALL), b"HTTP/1.1 200", "the beginning of the answer")
    return s


def test_slow_clients():
    """clients that do not read cost only their places, and probes and Prometheus need none"""
    has_connections(0)
    sockets = [never_reads(b"/subscribe?from=first") for _ in range(10)]
    with never_reads(b"/events?limit=0&format=csv"):
        expect_equal(len(get("/events?limit=5")["events"]), 5, "another client's events")
    has_connections(10)
    sockets += [never_reads(b"/subscribe") for _ in range(2)]
    expect("http.readers_max" in get("/events", 503)["error"], "the reason is said")
    expect_equal(get("/health/live"), {"live": True}, "live")
    has_connections(12)
    for s in sockets:
        s.close()
    has_connections(0)
    get("/events?limit=1")


def test_not_ready():
    """a node that refuses events says why it is not ready"""
    node.cli("cluster", "pause")
    wait_until(lambda: "PAUSED" in ask_anyhow("/health/ready"), "the reason is said")
    get("/health/ready", 503)
    expect_equal(get("/health/live"), {"live": True}, "live")
    node.cli("cluster", "resume")
    becomes_ready()


def test_pages_of_others():
    """a web page that sends requests by a name of its own reads nothing"""
    expect("localhost" in get("/events", 403, Host="evil.example:%d" % port)["error"], "the reason is said")
    get("/metrics", 403, Host="evil.example", Authorization="Bearer anything")
    get("/events?limit=1", Host="[::1]:80")


def test_tokens():
    """with tokens, a request needs one, but a probe does not"""
    node.stop()
    path = os.path.join(node.home, "tokens")
    with open(path, "w", encoding="utf-8") as f:
        f.write("secret-of-the-test\n")
    os.chmod(path, 0o600)
    node.configure({**node.keys, "ingest.tcp.tokens_file": path})
    node.start()
    get("/events", 401)
    get("/events", 401, Authorization="Bearer secret-of-the-tes")
    get("/events?limit=1", 403, Authorization="Bearer secret-of-the-test")
    becomes_ready()
    node.stop()


@pytest.mark.needs("test_tokens")
def test_certificates():
    """over TLS, the certificate or token has to be a reader's"""
    pki = os.path.join(node.home, "pki")
    for args in (["create-ca"], ["create-node", "--id", "1", "--host", "127.0.0.1"],
                 ["create-client", "--role", "reader", "--name", "bob"],
                 ["create-client", "--role", "producer", "--name", "feed"]):
        node.cli("cert", args[0], "--dir", pki, *args[1:])
    identities = os.path.join(node.home, "identities.yaml")
    with open(identities, "w", encoding="utf-8") as f:
        f.write("grafana:\n  token: 0123456789abcdef\n  role: reader\n"
                "floor:\n  token: fedcba9876543210\n  role: producer\n")
    os.chmod(identities, 0o600)
    keys = {k: v for k, v in node.keys.items() if k != "ingest.tcp.tokens_file"}
    node.configure({**keys, "auth.identities_file": identities})
    node.start()
    get("/events?limit=1", Authorization="Bearer 0123456789abcdef")
    get("/events?limit=1", 403, Authorization="Bearer fedcba9876543210")
    get("/events?limit=1", 401, Authorization="Bearer fedcba9876543211")
    node.stop()
    node.configure({**node.keys, "http.tls": "true",
                    **{"tls." + k: os.path.join(pki, v) for k, v in
                       (("ca", "ca.crt"), ("cert", "node-1.crt"), ("key", "node-1.key"))}})
    node.start()
    everything = "/events?limit=0&format=ndjson"
    for name, path, status in (("reader-bob", everything, 200), ("producer-feed", everything, 403),
                               ("", "/health/live", 200), ("", everything, 401)):
        tls = ssl.create_default_context(cafile=os.path.join(pki, "ca.crt"))
        if name:
            tls.load_cert_chain(os.path.join(pki, name + ".crt"), os.path.join(pki, name + ".key"))
        c = http.client.HTTPSConnection("127.0.0.1", port, timeout=WAIT_S, context=tls)
        c.request("GET", path)
        answer = c.getresponse()
        expect_equal(answer.status, status, "%s for '%s'" % (path, name))
        expect(len(answer.read().splitlines()) > (EVENTS if name == "reader-bob" else 0), "all of it comes over TLS")
        c.close()
    node.stop()
