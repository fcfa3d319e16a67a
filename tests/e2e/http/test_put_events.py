"""test_put_events.py - boto3 and the AWS CLI call PutEvents at a node: entries, errors, signatures and retries."""
import datetime
import http.client
import json
import os
import signal
import socket
import subprocess
import time
import uuid

import boto3
import pytest
import requests
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.config import Config
from botocore.credentials import Credentials
from botocore.exceptions import ClientError

from put_events_rig import IDENTITIES, KEY, SECRET, LosingProxy, envelopes, http_node, identities
from sluice_cluster import Cluster, Pki
from sluice_node import WAIT_S, ev, expect, expect_equal, free_port, wait_until

TARGET = {"X-Amz-Target": "AWSEvents.PutEvents"}


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node
    node = http_node("node", auth__identities_file=identities(), dedupe__memory_bytes_max="16MiB")


def client(url=None, key=KEY, secret=SECRET, attempts=1, verify=None, token=None):
    config = Config(retries={"total_max_attempts": attempts}, parameter_validation=False, read_timeout=WAIT_S)
    return boto3.client("events", endpoint_url=url or node.url, aws_access_key_id=key, aws_secret_access_key=secret,
                        aws_session_token=token, region_name="eu-west-1", config=config, verify=verify)


def entry(kind="plain", **more):
    return {k: v for k, v in {"Source": "shop", "DetailType": kind, "Detail": "{}", **more}.items() if v is not None}


def refusal(call, **arguments):
    with pytest.raises(ClientError) as caught:
        call(**arguments)
    return caught.value.response["Error"]["Code"], caught.value.response["Error"]["Message"]


def code(c, *entries):
    return refusal(c.put_events, Entries=list(entries or [entry()]))[0]


def ids(answer):
    expect_equal(answer["FailedEntryCount"], 0, "failed entries of %s" % answer)
    return [e["EventId"] for e in answer["Entries"]]


def test_members():
    """all members of an entry come back, a trade is a trade, and a Detail needs no type"""
    detail = {"type": "trade", "symbol": "AAPL", "price": 187.25, "volume": 10, "timestamp": 1,
              "id": "own", "source": "x"}
    long_source = "long-" + "ä" * 251
    first, second = ids(client().put_events(Entries=[
        entry("all", Detail=json.dumps(detail), Resources=["a", 'b"\n'], Time=datetime.datetime(2001, 2, 3, 4, 5, 6),
              EventBusName="arn:aws:events:eu-west-1:123456789012:event-bus/market",
              TraceHeader="Root=1-0a0b0c0d-00112233445566778899aabb;Parent=0102030405060708;Sampled=1"),
        entry("all", Source=long_source, Detail='{"n": [1]}', EventBusName="default", Resources=[])]))
    expect_equal(uuid.UUID(first).version, 4, "the id's form")
    one, two = envelopes(node, "all")
    expect_equal([one[k] for k in ("id", "source", "resources", "time", "event-bus-name")],
                 [first, "shop", ["a", 'b"\n'], "2001-02-03T04:05:06Z", "market"], "the envelope")
    expect_equal([one["detail"], two["detail"]], [detail, {"n": [1]}], "the details, to which nothing is added")
    lacking = '{"detail-type": ["all"], ' \
              '"detail": {"timestamp": [{"exists": false}], "ingestionId": [{"exists": false}]}}'
    expect_equal(node.json("query", "--where", lacking)["id"], second, "the event without a timestamp")
    expect_equal((two["id"], two["source"], two["detail"]["n"], "event-bus-name" in two),
                 (second, long_source, [1], False), "the other")
    found = node.cli("query", "--format", "json", "--where", '{"event-bus-name": ["market"], "detail-type": ["all"]}')
    event = json.loads(found.stdout)
    expect_equal([event[k] for k in ("type", "source", "price", "size", "traceparent")],
                 ["trade", "shop", 187.25, 10, "00-0a0b0c0d00112233445566778899aabb-0102030405060708-01"], "the event")


def test_entry_by_entry():
    """bad entries fail in their places, and the good ones among them are stored"""
    cases = [(entry(Detail=None), "InvalidArgument"), (entry("mixed"), None), (entry(Detail="[1]"), "MalformedDetail"),
             (entry(Source="theirs"), "NotAuthorizedForSourceException"), (entry(DetailType=""), "InvalidArgument"),
             (entry(Detail='{"a": 1, "a": 2}'), "MalformedDetail"), (entry("mixed"), None),
             (entry(Detail=json.dumps({"a": "x" * 16370})), "InvalidArgument"),
             (entry(Detail='{"a":' * 99 + "1" + "}" * 99), "MalformedDetail"),
             (entry(Source="aws.s3"), "NotAuthorizedForSourceException")]
    answer = client().put_events(Entries=[e for e, _ in cases])
    expect_equal(([e.get("ErrorCode") for e in answer["Entries"]], answer["FailedEntryCount"]),
                 ([c for _, c in cases], 8), "the codes")
    expect_equal([e["id"] for e in envelopes(node, "mixed")], [answer["Entries"][i]["EventId"] for i in (1, 6)], "ids")
    expect_equal(client().put_events(Entries=[entry(Source=None)])["FailedEntryCount"], 1, "no good entry")
    seen = {(r["identity"], r["reason"], r["member"]) for r in node.json("ledger")["refusals"]}
    expect({("orders", "MalformedDetail", "Detail"), ("orders", "source_not_permitted", "source")} <= seen, seen)


def test_whole_call():
    """a call past a limit stores nothing, and another operation is refused by name"""
    c, good = client(), entry("whole")
    for entries in ([good] * 11, [good, entry("x" * 129)], [good, entry(Detail="x" * 262144)],
                    [entry(Detail="x" * 2 ** 20)]):
        expect_equal(code(c, *entries), "ValidationException", "the code")
    expect_equal(refusal(c.put_events, Entries=[])[0], "ValidationException", "no entries")
    expect_equal(code(c, good, entry(Detail={})), "SerializationException", "a Detail that is no text")
    error, message = refusal(c.list_rules)
    expect(error == "UnknownOperationException" and "AWSEvents.ListRules" in message, error, message)
    expect_equal(envelopes(node, "whole"), [], "stored")


def signed_at(when, kind="plain"):
    """The answer to a request that has nothing but botocore's signature with this time."""
    class Signer(SigV4Auth):
        def _modify_request_before_signing(self, request):
            request.context["timestamp"] = when.strftime("%Y%m%dT%H%M%SZ")
            super()._modify_request_before_signing(request)
    request = AWSRequest("POST", node.url, TARGET, json.dumps({"Entries": [entry(kind)]}))
    Signer(Credentials(KEY, SECRET), "events", "us-east-1").add_auth(request)
    return requests.post(node.url, request.body, headers=dict(request.headers), timeout=WAIT_S).json()


def test_signatures():
    """only a good signature of a known key with the right role counts, and not for long"""
    expect_equal([code(client(secret="wrong")), code(client(key="AKIAUNKNOWN")),
                  code(client(key="AKIAVIEWER", secret="the-secret-of-viewer"))],
                 ["InvalidSignatureException", "UnrecognizedClientException", "AccessDeniedException"], "the codes")
    for more, wanted in (({}, "MissingAuthenticationTokenException"),
                         ({"Authorization": "AWS4-HMAC-SHA256 Credential=" + KEY}, "IncompleteSignatureException")):
        answer = requests.post(node.url, json={"Entries": [entry()]}, timeout=WAIT_S, headers={**TARGET, **more})
        expect_equal((answer.status_code, answer.json()["__type"]), (400, wanted), "the answer")
    changed = client()
    changed.meta.events.register("before-send",
                                 lambda request, **_: setattr(request, "body", request.body.replace(b"pl", b"xy")))
    expect_equal(code(changed), "InvalidSignatureException", "a changed body")
    ids(client(token="a-session").put_events(Entries=[entry()]))
    for minutes, wanted in ((-7, "Signature expired"), (7, "Signature not yet current"), (-3, None), (3, None)):
        answer = signed_at(datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(minutes=minutes))
        expect(answer["__type"] == "InvalidSignatureException" and answer["message"].startswith(wanted) if wanted
               else ids(answer), minutes, answer)
    expect(SECRET not in node.stderr(1000) + node.cli("ledger").stdout.decode(), "the secret is shown")


def test_reload():
    """a key that is taken out of the file stops working, also on an open connection"""
    c = client(key="AKIANEW", secret="a-new-secret-of-ours")

    def works():
        try:
            return c.put_events(Entries=[entry(Source="free")])["FailedEntryCount"] == 0
        except ClientError:
            return False
    for more in ("new: { access_key_id: AKIANEW, secret_access_key: a-new-secret-of-ours }\n", ""):
        identities(IDENTITIES + more)
        node.process.send_signal(signal.SIGHUP)
        wait_until(lambda more=more: works() == bool(more), "the file is read again")


def test_worth_a_retry():
    """the SDK itself retries a pause and a rate limit"""
    c = client(attempts=2)
    node.set("ingest.paused", "1")
    expect_equal(code(client()), "ServiceUnavailable", "during a pause")
    c.meta.events.register("response-received", lambda **_: node.set("ingest.paused", "0") and None)
    expect_equal(c.put_events(Entries=[entry("paused")])["ResponseMetadata"]["RetryAttempts"], 1, "retries")
    expect_equal(len(envelopes(node, "paused")), 1, "stored")
    slow, ten = client(key="AKIASLOW", secret="the-secret-of-slow", attempts=2), [entry(Source="free")] * 10
    ids(slow.put_events(Entries=ten))
    with pytest.raises(ClientError, match="ThrottlingException.*reached max retries"):
        slow.put_events(Entries=ten)


def stored_once(proxy, answer, kind, at):
    expect_equal([ids(a) for a in proxy.answers], [ids(answer)] * 2, "the ids of both attempts")
    wait_until(lambda: envelopes(at, kind), "the node has applied them")
    expect_equal([e["id"] for e in envelopes(at, kind)], ids(answer), "stored")


def test_retry():
    """a retry stores nothing twice, even after the dedupe table has dropped the events, but another call does"""
    def flood():
        node.cli("send", "--address", "127.0.0.1:%d" % node.port, "--generate", "600000")
    for kind, meanwhile in (("soon", lambda: None), ("late", flood)):
        proxy = LosingProxy(node.http, meanwhile)
        c = client(proxy.url, attempts=5)
        stored_once(proxy, c.put_events(Entries=[entry(kind)] * 3), kind, node)
        c.put_events(Entries=[entry(kind)] * 3)
        expect_equal(len(envelopes(node, kind)), 6, "after a second call")
    total = node.ledger()["events"]["total"]
    expect_equal((total["duplicate"], total["conflict"]), (6, 0), "the ledger")


def test_retry_at_another_leader():
    """the leader dies with its answer, and the retry goes to a follower of the next one"""
    cluster = Cluster("three", tls=False, auth__identities_file=identities())
    for m in cluster:
        m.http = free_port()
        m.configure({**m.keys, "http.listen": "127.0.0.1:%d" % m.http})
    cluster.start()
    expect_equal(code(client("http://127.0.0.1:%d" % cluster[1].http)), "ServiceUnavailable", "without a cluster")
    cluster.init()
    old = cluster.leader()

    def fail_over():
        old.kill()
        new = cluster.leader(cluster.running())
        return next(m.http for m in cluster.running() if m is not new)
    proxy = LosingProxy(old.http, fail_over)
    answer = client(proxy.url, attempts=8).put_events(Entries=[entry("moved")] * 2)
    stored_once(proxy, answer, "moved", cluster.leader(cluster.running()))


def test_without_authentication():
    """a node that asks for nothing takes any key, except over HTTPS, as /ingest does"""
    ids(client(http_node("open").url, key="any", secret="any").put_events(Entries=[entry()]))
    files = Pki("pki").node(1)
    tls = {"http__tls": "true", **{"tls__" + k: v for k, v in files.items()}}
    expect_equal(code(client("https://localhost:%d" % http_node("tls", **tls).http, verify=files["ca"])),
                 "UnrecognizedClientException", "over HTTPS")
    keyed = http_node("keyed", auth__identities_file=identities(), **tls)
    ids(client("https://localhost:%d/prod" % keyed.http, verify=files["ca"]).put_events(Entries=[entry()]))


@pytest.mark.skipif(not os.path.exists("/usr/bin/aws"), reason="the package awscli is not installed")
def test_cli():
    """the AWS CLI sends, and two calls without an invocation id are two events"""
    command = ["/usr/bin/aws", "events", "put-events", "--endpoint-url", node.url, "--entries"]
    out = subprocess.run(command + [json.dumps([entry("cli")])], capture_output=True, timeout=WAIT_S, check=True)
    now = datetime.datetime.now(datetime.timezone.utc)
    sent = ids(json.loads(out.stdout)) + ids(signed_at(now, "cli")) + ids(signed_at(now, "cli"))
    expect_equal([e["id"] for e in envelopes(node, "cli")], sent, "stored")


def test_an_envelope_cannot_name_a_forbidden_source():
    """rules trust the envelope's source, so a sender with a token may not write another's into it"""
    limited = http_node("limited", auth__identities_file=identities(
        IDENTITIES + "feed: { token: the-token-of-the-feed, sources: [feed, also] }\n"))
    for source, status in (("shop", 403), ("sh\\u006fp", 403), ("other", 403), ("also", 200), (None, 200)):
        e = ev.Event(type=ev.TRADE, source="feed", timestamp_ns=time.time_ns(), trade=ev.Trade(price=1, size=1),
                     extra=ev.Extra(json="{}", envelope='{"source":"%s"}' % source if source else "{}"))
        answer = requests.post(limited.url + "/ingest", e.SerializeToString(), timeout=WAIT_S, headers={
            "Content-Type": "application/x-protobuf", "Authorization": "Bearer the-token-of-the-feed"})
        expect_equal(answer.status_code, status, "for %s: %s" % (source, answer.text))


def test_http2():
    files = Pki("pki2").node(1)
    secure = http_node("h2", auth__identities_file=identities(), http__tls="true",
                       **{"tls__" + k: v for k, v in files.items()})
    url, body = "https://localhost:%d/" % secure.http, json.dumps({"Entries": [entry("h2")]})
    request = AWSRequest("POST", url, TARGET, body)
    SigV4Auth(Credentials(KEY, SECRET), "events", "eu-west-1").add_auth(request)
    command = ["curl", "-s", "--http2", "--cacert", files["ca"], "-w", "\n%{http_version}", url,
               *["-H%s: %s" % header for header in request.headers.items()], "-d"]
    for sent, word in ((body, '"FailedEntryCount":0'), (body + " ", "InvalidSignatureException")):
        out = subprocess.run(command + [sent], capture_output=True, text=True, timeout=WAIT_S, check=True).stdout
        expect(word in out and out.endswith("\n2"), out)
    expect_equal(len(envelopes(secure, "h2")), 1, "stored")


def test_no_room_for_a_connection():
    full = http_node("full", ingest__tcp__connections_max="1")
    keeps_one = client(full.url)
    ids(keeps_one.put_events(Entries=[entry()]))
    with socket.create_connection(("127.0.0.1", full.http), WAIT_S) as s:
        s.sendall(b"POST / HTTP/1.1\r\nHost: localhost\r\n"
                  b"X-Amz-Target: AWSEvents.PutEvents\r\nContent-Length: 0\r\n\r\n")
        answer = http.client.HTTPResponse(s)
        answer.begin()
        expect_equal((answer.status, json.load(answer)["__type"]), (503, "ServiceUnavailable"), "the answer")
