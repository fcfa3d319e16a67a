"""target_checks.py - each kind of target against a real server that answers well, late, with errors, twice or never.

test_targets.c runs it with pytest, and makes the attempts. An attempt that should end by itself has an hour,
so only the checks of deadlines depend on one.
"""
import base64
import email.utils
import fcntl
import hashlib
import hmac
import itertools
import json
import os
import resource
import select
import shutil
import signal
import socket
import subprocess
import tempfile
import threading
import time
import urllib.parse

import pytest

from sluice_cluster import Pki
from sluice_node import (BIN, ROOT, WAIT_S, WORK, Node, Stream, at_end, ev, expect, expect_equal, field, varint,
                         wait_until, wire)
from target_servers import (Certificates, Distance, Kafka, KafkaGate, Nats, Nkey, Refusing, Scripted, Smtp, UdpDistance,
                            Webhook, background, base64url, never)

PROGRAM = os.path.join(BIN, "unit", "test_targets")
pytestmark = pytest.mark.skipif(not os.path.exists(PROGRAM), reason="first: make " + os.path.relpath(PROGRAM, ROOT))
CLIENT = {"cert": "client.crt", "key": "client.key"}
ON_FAILURE = 2
LEFT_BEHIND_MAX = 64
FAILURE = {"error": 'status 500, "no" é', "attempts": 3}
NASTY = 'a"\\\r\nBcc: x@example.org\r\n.\r\n=?x?= é,.*> {{rule}}%'
numbers = itertools.count(1)


@pytest.fixture(scope="module", autouse=True)
def shared():
    global SECRETS, FILES, CERTIFICATES, STRANGERS, MISNAMED, proxy, noise, driver
    SECRETS, FILES = tempfile.mkdtemp(dir=WORK), tempfile.mkdtemp(dir=WORK)
    CERTIFICATES, STRANGERS = Certificates(), Certificates()
    MISNAMED = Certificates("DNS:localhost")  # not for 127.0.0.1
    for name in CLIENT.values():
        shutil.copy(CERTIFICATES.path(name), SECRETS)
    # A proxy in the environment must not be used.
    proxy, noise = Refusing(), open(os.path.join(WORK, "stderr"), "w+", encoding="utf-8")
    proxies = {name + "_proxy": "http://127.0.0.1:%d" % proxy.port for name in ("http", "https", "all")}
    driver = subprocess.Popen([PROGRAM, "--drive"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=noise,
                              env=dict(os.environ, no_proxy="", NO_PROXY="", **proxies))
    at_end(driver.kill)


def ask(command):
    assert driver.stdin and driver.stdout
    driver.stdin.write(json.dumps(command).encode() + b"\n")
    driver.stdin.flush()
    if not select.select([driver.stdout], [], [], WAIT_S)[0]:
        driver.kill()
    line = driver.stdout.readline()
    noise.seek(0)
    expect(line, "the driver has hung or ended:", noise.read()[-6000:])
    return json.loads(line)


def target(definition, role=0, allowed=True, **config):
    answer = ask({"open": json.dumps(definition, ensure_ascii=False), "role": role, "hosts": ["127.0.0.1", "localhost"],
                  "ca": CERTIFICATES.ca, "secrets_dir": SECRETS, "files_dir": FILES, **config})
    expect("fault" not in answer and allowed == (answer["check"] == ""), answer)


def secret(name, text):
    with open(os.path.join(SECRETS, name), "w", encoding="utf-8") as f:
        f.write(text + "\n")
    return name


class Event:
    """A trade, or with a body an event of the type `alarm`."""

    def __init__(self, symbol="AAPL", body=None, message=None, **attributes):
        self.n = next(numbers)
        self.key, self.id = "%032x" % self.n, "e%d" % self.n
        self.message = message or ev.Event(type=ev.TRADE, source="feed", id=self.id.encode(), symbol=symbol,
                                           timestamp_ns=time.time_ns(), attributes=attributes,
                                           trade=ev.Trade(price=18750, price_scale=2, size=self.n))
        if body is not None:
            self.message.type, self.message.custom.body = 65, body
        self.own = self.message.SerializeToString()
        self.enrichment = field(15, ev.Enrichment(ingestion_id="1-7-%d" % self.n).SerializeToString())

    def whole(self):
        return self.own + self.enrichment


def many(n, symbols=7, **attributes):
    return [Event("S%d" % (i % symbols), **attributes) for i in range(n)]


def send(events, result="done", words="", refused=None, ms=3600000, **more):
    """One attempt, which must end so. `refused` has words of the reason by position."""
    answer = ask({"send": [{"data": e.whole().hex(), "enrichment": len(e.enrichment), "key": e.n} for e in events],
                  "ms": ms, **more})
    expect(answer["result"] == result and words in answer["error"], "wanted", result, repr(words), "got",
           answer["result"], repr(answer["error"]))
    got = {i: why for i, why in enumerate(answer["refused"]) if why}
    expect(got.keys() == (refused or {}).keys() and all(refused[i] in got[i] for i in got), "refused:", got)
    return answer


def ends_when_told(has_begun):
    """Against a server that never answers: by `stop`, once has_begun() is true, and by the deadline."""
    background(lambda: wait_until(has_begun, "the attempt begins") and driver.send_signal(signal.SIGUSR1))
    send([Event()], "failed", "stopped")
    send([Event()], "failed", "in time", ms=150)


def ids(objects):
    return [o["id"] for o in objects]


def expect_in_order(messages, events):
    """Each event is there once, and those of a symbol are in their order."""
    got = [json.loads(m.body) for m in messages]
    expect_equal(ids(sorted(got, key=lambda o: o["symbol"])),
                 [e.id for e in sorted(events, key=lambda e: e.message.symbol)], "ids by symbol")


# --- webhook --------------------------------------------------------------------------------------


def test_webhook_forms():
    """a webhook gets an event, an array, protobuf or a compensation, with keys, on one connection"""
    with Webhook() as hook:
        events = many(3)
        target({"webhook": hook.url + "?a=1"})
        send(events[:1])
        send(events[1:2])
        first, second = hook.requests
        expect_equal((first.path, first.headers["Content-Type"], first.headers["Idempotency-Key"], first.connection),
                     ("/hook?a=1", "application/json", events[0].key, second.connection), "the request")
        body = json.loads(first.body)
        expect_equal((body["price"], body["ingestionId"]), (187.5, "1-7-%d" % events[0].n), "its body")

        target({"webhook": hook.url, "batch": 10})
        for batch in (events, events, events[:2], events[:1]):
            send(batch)
            expect_equal(ids(json.loads(hook.requests[-1].body)), [e.id for e in batch], "the array")
        keys = [r.headers["Idempotency-Key"] for r in hook.requests[-4:]]
        expect(keys[0] == keys[1] and len(set(keys)) == 3, keys)
        broken = Event()
        broken.own = b"\x0a\x7f"
        send([broken, events[0], broken], refused={0: "cannot be read", 2: "cannot be read"})
        expect_equal(ids(json.loads(hook.requests[-1].body)), [events[0].id], "the others")

        target({"webhook": hook.url, "batch": 10, "format": "protobuf"})
        send(events)
        expect_equal(hook.requests[-1].body, b"".join(field(1, e.whole()) for e in events), "an EventBatch")
        target({"webhook": hook.url, "format": "protobuf"}, ON_FAILURE)
        send(events[:1], **FAILURE)
        last = hook.requests[-1]
        expect_equal((last.body, urllib.parse.unquote(last.headers["Sluice-Error"]), last.headers["Sluice-Attempts"]),
                     (events[0].whole(), FAILURE["error"], "3"), "a compensation in protobuf")
        target({"webhook": hook.url}, ON_FAILURE)
        send(events[:1], **FAILURE)
        expect_equal(json.loads(hook.requests[-1].body), {"rule": "the-rule", "event": body, **FAILURE}, "and in JSON")


def test_webhook_templates():
    """an event's text stays a value in a header, in JSON and in a form"""
    with Webhook() as hook:
        event = Event(desk=NASTY)
        target({"webhook": hook.url, "headers": {"X-Desk": "{{attributes.desk}}", "X-None": "{{venue}}"},
                "body": '{"text": "{{symbol}}: {{attributes.desk}}", "p": {{price}}, "v": {{venue}},\n'
                        ' "a": {{attributes}}, "e": {{event}}, "s": "{{event}}"}'})
        send([event])
        request, body = hook.requests[-1], json.loads(hook.requests[-1].body)
        expect_equal(json.loads(body.pop("s")), body.pop("e"), "the event as a text")
        expect_equal(body, {"text": "AAPL: " + NASTY, "p": 187.5, "v": None, "a": {"desk": NASTY}}, "the body")
        expect_equal((urllib.parse.unquote(request.headers["X-Desk"]), request.headers["X-None"],
                      request.headers["Bcc"]), (NASTY, "", None), "headers")
        target({"webhook": hook.url, "content_type": "application/x-www-form-urlencoded",
                "body": "d={{attributes.desk}}&r={{rule}}"})
        send([Event(desk="a&r=b+c")])
        expect_equal(urllib.parse.parse_qs(hook.requests[-1].body.decode()), {"d": ["a&r=b+c"], "r": ["the-rule"]},
                     "the form")


def test_webhook_secrets():
    """a webhook is signed as Standard Webhooks say, and its secrets are read again"""
    def signature(key, request):
        signed = ("%s.%s." % (request.headers["webhook-id"], request.headers["webhook-timestamp"])).encode()
        return "v1," + base64.b64encode(hmac.digest(key, signed + request.body, hashlib.sha256)).decode()

    with Webhook() as hook:
        key, begun = os.urandom(32), int(time.time())
        target({"webhook": hook.url + "/", "secret": secret("sign", "whsec_" + base64.b64encode(key).decode()),
                "token": secret("token", "one"), "secret_headers": {"X-Key": secret("api", "k1")},
                "secret_path": secret("path", "T0/B1?x=2")})
        send([Event()])
        r = hook.requests[-1]
        expect_equal((r.headers["webhook-signature"], r.headers["Authorization"], r.headers["X-Key"], r.path),
                     (signature(key, r), "Bearer one", "k1", "/hook/T0/B1?x=2"), "the request")
        expect(begun <= int(r.headers["webhook-timestamp"]) <= time.time(), r.headers)
        secret("sign", "old words\nnew words")
        secret("token", "two")
        send([Event()])
        r = hook.requests[-1]
        expect_equal((r.headers["webhook-signature"].split(" "), r.headers["Authorization"]),
                     ([signature(b"old words", r), signature(b"new words", r)], "Bearer two"), "after the change")
        secret("token", "two\r\nX-More: 1")
        send([Event()], "failed", "one line")
        os.remove(os.path.join(SECRETS, "token"))
        send([Event()], "failed", "rules.secrets_dir")
        expect_equal(len(hook.requests), 2, "requests")


def test_webhook_answers():
    """a webhook's status decides, whether it is late, long, cut, repeated or missing"""
    with Webhook() as hook, Webhook() as elsewhere, Refusing() as nobody:
        def answered(answer, *args):
            hook.answer = answer
            return send([Event()], *args)

        target({"webhook": hook.url})
        for result, statuses in (("done", (200, 202, 204)), ("refused", (400, 409, 413, 415, 422)),
                                 ("failed", (401, 404, 408, 429, 500, 503))):
            for status in statuses:
                expect_equal(answered(status, result, "" if status < 300 else str(status))["retry_after_ms"], 0, status)
        expect_equal(answered((429, {"Retry-After": "7"}), "failed")["retry_after_ms"], 7000, "seconds")
        for ahead, low, high in ((3600, 3400000, 3600000), (-3600, 0, 0)):
            date = email.utils.formatdate(time.time() + ahead, usegmt=True)
            expect(low <= answered((503, {"Retry-After": date}), "failed")["retry_after_ms"] <= high, date)
        expect_equal(answered(500, "failed")["retry_after_ms"], 0, "no header")
        answered((307, {"Location": elsewhere.url}), "failed", "redirects")
        expect_equal(elsewhere.requests, [], "redirected requests")
        answered(lambda _: time.sleep(0.2) or 200)
        answered("cut", "failed")
        answered(b"no HTTP at all\r\n\r\n", "failed")
        answered(b"HTTP/1.1 200 OK\r\nContent-Length: 9999999999\r\n\r\n" + bytes(200000))
        answered(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n" * 2)
        answered(500, "failed", "500")
        answered(200)
        hook.answer, seen = "never", len(hook.requests)
        ends_when_told(lambda: len(hook.requests) > seen)
        answered(200)
        target({"webhook": "http://127.0.0.1:%d" % nobody.port})
        send([Event()], "failed", "connect")


def test_webhook_access():
    """a webhook needs a host of rules.hosts, and a certificate of the CA with its name"""
    with Webhook(CERTIFICATES.context(mutual=True)) as hook, Webhook(MISNAMED.context()) as misnamed:
        target({"webhook": hook.url, **CLIENT}, allowed=False, hosts=["127.0.0.1:1", "localhost"])
        send([Event()], "failed", "rules.hosts")
        target({"webhook": hook.url})
        send([Event()], "failed")
        target({"webhook": hook.url, **CLIENT}, ca=STRANGERS.ca)
        send([Event()], "failed", "certificate")
        target({"webhook": misnamed.url}, ca=MISNAMED.ca)
        send([Event()], "failed", "name")
        expect_equal(hook.requests + misnamed.requests, [], "requests")
        shutil.copy(CERTIFICATES.ca, SECRETS)
        target({"webhook": hook.url.replace("127.0.0.1", "LocalHost"), "ca": "ca.crt", **CLIENT}, ca=STRANGERS.ca)
        send([Event()])
        expect_equal(len(hook.requests), 1, "requests")


# --- mail -----------------------------------------------------------------------------------------

PEOPLE = {"from": "sluice@example.org", "to": ["a@example.org", "b@example.org"]}


def test_mail_digest():
    """a mail lists its events and counts the others, and their text adds no header or recipient"""
    with Smtp(CERTIFICATES.context(), login=("me", "hunter2")) as smtp:
        target({"mail": smtp.url, "user": "me", "password": secret("smtp", "hunter2"), **PEOPLE})
        events = many(3)
        send(events, more=997)
        send(events)
        send([Event("errors", b"x", summary=NASTY * 2)])
        digest, again, alarm = smtp.mails
        text = digest.message.get_content().splitlines()
        expect_equal(ids(json.loads(line) for line in text if line.startswith("{")), [e.id for e in events], "listed")
        expect_equal((digest.tls, digest.sender, digest.recipients, digest.message["Subject"], text[-1]),
                     (True, PEOPLE["from"], PEOPLE["to"], "[sluice] the-rule: 1000 events",
                      "997 more events matched the rule the-rule."), "the digest")
        expect(digest.message["Message-ID"] == again.message["Message-ID"] != alarm.message["Message-ID"], "ids")
        expect_equal(alarm.message["Subject"], "[sluice] the-rule: " + NASTY.replace("\r\n", "  ") * 2, "the subject")
        expect_equal((alarm.message.keys(), alarm.recipients, alarm.message.get_content_type(), alarm.message.defects),
                     (digest.message.keys(), PEOPLE["to"], "text/plain", []), "the headers")
        expect(alarm.raw.isascii() and max(map(len, alarm.raw.splitlines())) <= 78, alarm.raw)

        target({"mail": smtp.url, "user": "me", "password": "smtp", "subject": "{{count}} of {{symbol}}",
                "body": "{{symbol}} at {{price}}", **PEOPLE}, ON_FAILURE)
        send(events[:2], **FAILURE)
        expect_equal((smtp.mails[-1].message["Subject"], smtp.mails[-1].message.get_content().splitlines()),
                     ("2 of S0", ["The rule the-rule gave up after 3 attempts: " + FAILURE["error"], "",
                                  "S0 at 187.5", "S1 at 187.5"]), "a compensation")
        secret("smtp", "wrong")
        send(events, "failed", "535: 5.7.8")


def test_mail_answers():
    """mail needs STARTTLS, and tells a refused message from a server that fails"""
    with Smtp(CERTIFICATES.context(), starttls=True) as smtp, Smtp() as plain, Scripted(never) as silent:
        target({"mail": plain.url, **PEOPLE})
        send([Event()], "failed", "STARTTLS")
        target({"mail": smtp.url, **PEOPLE}, ca=STRANGERS.ca)
        send([Event()], "failed", "certificate")
        target({"mail": smtp.url, **PEOPLE, "to": "x@unknown.example.org"})
        send([Event()], "failed", "550: no such user")
        expect_equal(plain.mails + smtp.mails, [], "mails")
        target({"mail": plain.url, "tls": False, "ehlo": "out.example.org", **PEOPLE})
        send([Event()])
        expect_equal(plain.greetings[-1], "out.example.org", "the greeting")
        target({"mail": smtp.url, **PEOPLE})
        smtp.script.extend(["451 later", "554-never,\r\n554 it is\x1bspam", "cut", "250 OK", "never", "never"])
        send([Event()], "failed", "451: later")
        send([Event()], "refused", "554: never, it is spam")
        send([Event()], "failed")
        send([Event()])
        expect(smtp.mails[-1].tls and not plain.mails[-1].tls, "TLS")
        ends_when_told(lambda: len(smtp.mails) > 4)
        target({"mail": "smtps://127.0.0.1:%d" % silent.port, **PEOPLE})
        ends_when_told(lambda: silent.connections)


# --- file -----------------------------------------------------------------------------------------


def read(name):
    with open(os.path.join(FILES, name), "rb") as f:
        return f.read()


def add(name, data):
    with open(os.path.join(FILES, name), "ab") as f:
        f.write(data)


def lines(name):
    return ids(json.loads(line) for line in read(name).splitlines())


def delimited(events):
    return b"".join(varint(len(e.whole())) + e.whole() for e in events)


def test_file_torn():
    """a torn end and a full disk leave a file with whole records"""
    for name, torn, holds in (("t.jsonl", b'{"type":"tr', lambda events: lines("t.jsonl") == [e.id for e in events]),
                              ("t.pb", b"\x50\x08\x01", lambda events: read("t.pb") == delimited(events))):
        events = many(50)
        target({"file": name})
        send(events[:10])
        add(name, torn)
        send(events[10:20])
        add(name, bytes(4096))
        target({"file": name})
        send(events[20:30])
        limits = resource.prlimit(driver.pid, resource.RLIMIT_FSIZE)
        resource.prlimit(driver.pid, resource.RLIMIT_FSIZE, (len(read(name)) + 100, limits[1]))
        try:
            send(events[30:], "failed", "too large")
        finally:
            resource.prlimit(driver.pid, resource.RLIMIT_FSIZE, limits)
        expect(holds(events[:30]), name, "after the failure")
        send(events[30:])
        expect(holds(events), name, "at the end")
    add("foreign", b"x" * 300000)
    target({"file": "foreign"})
    send(events[:1])
    expect_equal((read("foreign.1"), lines("foreign")), (b"x" * 300000, [events[0].id]), "a file of somebody else")
    target({"file": "failed.pb"}, ON_FAILURE)
    send([Event(desk="d", error="own")], **FAILURE)
    marked = ev.EventBatch.FromString(b"\x0a" + read("failed.pb")).events[0]
    expect_equal(dict(marked.attributes), {"rule": "the-rule", "error": FAILURE["error"], "attempts": "3", "desk": "d"},
                 "a compensation")


def test_file_rotation():
    """a file is rotated by size and by age, is shared under a lock, and is no link"""
    events = many(30)
    target({"file": "r", "rotate_size": "1KiB", "keep": 3})
    for event in events:
        send([event])
    expect_equal(sorted(n for n in os.listdir(FILES) if n[0] == "r"), ["r", "r.1", "r.2", "r.3"], "files")
    kept = sum((lines(name) for name in ("r.3", "r.2", "r.1", "r")), [])
    expect(kept == [e.id for e in events[-len(kept):]] and 800 < len(read("r.1")) <= 1024, kept)
    target({"file": "all", "rotate_size": "1KiB"})
    large = [Event(desk="d" * 600) for _ in range(15)]
    for event in large:
        send([event])
    expect_equal([lines(name) for name in (*("all.%d" % n for n in range(14, 0, -1)), "all")],
                 [[e.id] for e in large], "the files of a target without `keep`")
    target({"file": "aged", "rotate_age": "1ms"})
    wait_until(lambda: send([Event()]) and os.path.exists(os.path.join(FILES, "aged.1")), "a rotation by age")

    target({"file": "shared"})
    send(events[:1])
    with open(os.path.join(FILES, "shared"), "ab", buffering=0) as other:
        fcntl.flock(other, fcntl.LOCK_EX)
        other.write(b'{"id":')
        send(events[1:2], "failed", "in time", ms=100)
        other.write(b'"other"}\n')
    send(events[1:2])
    os.rename(os.path.join(FILES, "shared"), os.path.join(FILES, "moved"))
    send(events[2:3])
    expect_equal((lines("moved"), lines("shared")), ([events[0].id, "other", events[1].id], [events[2].id]), "shared")
    os.symlink("moved", os.path.join(FILES, "link"))
    os.mkfifo(os.path.join(FILES, "pipe"))
    for name in ("link", "pipe"):
        target({"file": name})
        send(events[:1], "failed", "no regular file")
    target({"file": "any"}, allowed=False, files_dir="")
    send(events[:1], "failed", "rules.files_dir")


# --- another Sluice, and the log ------------------------------------------------------------------


def stored(node):
    return [ev.Event.FromString(raw) for _, _, raw in node.tail()]


def cluster_takes(node, definition):
    target(definition)
    events, before = many(100, pad="x" * 100), len(stored(node))
    events[3], events[90] = Event(body=b"no such type"), Event(message=ev.Event(type=ev.TRADE, source="s", id=b"1"))
    for _ in range(2):
        send(events, refused={3: "TYPE_UNKNOWN", 90: "TYPE_DETAIL_MISMATCH"})
    expect_equal([e.id.decode() for e in stored(node)[before:]],
                 [e.id for e in events[:3] + events[4:90] + events[91:]], "the other cluster's log")
    node.cli("cluster", "pause")
    wait_until(lambda: ask({"send": [{"data": Event().own.hex()}], "ms": 3600000})["result"] == "failed", "the pause")
    send([Event()], "failed", "PAUSED")
    node.cli("cluster", "resume")
    wait_until(lambda: ask({"send": [{"data": Event().own.hex()}], "ms": 3600000})["result"] == "done", "its end")
    target(definition, ON_FAILURE)
    event = Event()
    send([event], **FAILURE)
    send([event], error="another", attempts=4)
    expect_equal(dict(stored(node)[-1].attributes), {"rule": "the-rule", "error": FAILURE["error"], "attempts": "3"},
                 "a compensation")


def test_other_sluice():
    """another Sluice gets each event once over TCP and UDP, and its reasons come back"""
    node = Node("plain", ingest__tcp__frame_bytes_max="4KiB")
    node.start()
    address = "127.0.0.1:%d" % node.port
    with Refusing() as nobody, Scripted(never) as silent:
        cluster_takes(node, {"tcp": "127.0.0.1:%d, %s" % (nobody.port, address)})
        large = Event(message=ev.Event(type=66, source="feed", id=b"large", custom={"body": bytes(5000)}))
        send([large, Event()], refused={0: "too large"}, **FAILURE)
        cluster_takes(node, {"udp": address})
        target({"tcp": "127.0.0.1:%d" % nobody.port})
        send([Event()], "failed", "refused")
        target({"tcp": "127.0.0.1:%d" % silent.port})
        ends_when_told(lambda: silent.connections)
    old = Event(message=ev.Event(type=ev.TRADE, source="feed", id=b"old", symbol="AAPL", timestamp_ns=10**18,
                                 trade=ev.Trade(price=18750, price_scale=2, size=1)))
    target({"tcp": address})
    send([old], refused={0: "TIMESTAMP_PAST"})
    target({"tcp": address, "history": True})
    send([old])
    node.stop()


def test_other_sluice_tls():
    """TCP to another Sluice takes its certificates from secrets"""
    pki = Pki("pki")
    node = Node("tls", ingest__tcp__tls="true", **{"tls__" + key: path for key, path in pki.node(1).items()})
    node.start()
    files = {key: os.path.basename(shutil.copy(path, os.path.join(SECRETS, "feed." + key)))
             for key, path in pki.client("producer", "feed").items()}
    target({"tcp": "127.0.0.1:%d" % node.port})
    send([Event()], "failed", "TLS")
    target({"tcp": "127.0.0.1:%d" % node.port, **files})
    send(many(1000))
    expect_equal(len(stored(node)), 1000, "events")
    secret("feed.key", "no key")
    send([Event()], "failed", "feed.key")
    secret("feed.key", "-----BEGIN ENCRYPTED PRIVATE KEY-----")
    send([Event()], "failed", "passphrase")
    node.stop()


def test_other_sluice_token():
    """TCP to another Sluice shows the token of a secret"""
    tokens = os.path.join(SECRETS, secret("their-tokens", "a-token-that-is-long-enough"))
    node = Node("token", ingest__tcp__tokens_file=tokens)
    node.start()
    target({"tcp": "127.0.0.1:%d" % node.port, "token": secret("ours", "another-token-that-is-long")})
    send([Event()], "failed", "token")
    secret("ours", "a-token-that-is-long-enough")
    send(many(10))
    expect_equal(len(stored(node)), 10, "events")
    node.stop()


def test_udp_losses():
    """a datagram is sent until its own receipt comes, and one by one if that gives no reasons"""
    with socket.socket(type=socket.SOCK_DGRAM) as s:
        s.bind(("127.0.0.1", 0))
        s.settimeout(WAIT_S)
        events, seen = many(2), []

        def serve():
            while len(seen) < 4:
                data, peer = s.recvfrom(65536)
                batch = ev.EventBatch.FromString(data)
                names = [e.id.decode() for e in batch.events]
                if not seen:  # it is lost, and others' receipts come
                    answers = [wire.Receipt(request=batch.seq - 1, accepted=2), wire.Receipt(request=batch.seq)]
                elif len(names) == 2:
                    answers = [wire.Receipt(request=batch.seq, accepted=1, refused=1, truncated=True)] * 2
                elif names == [events[0].id]:
                    answers = [wire.Receipt(request=batch.seq, duplicates=1, truncated=True)] * 2
                else:
                    answers = [wire.Receipt(request=batch.seq, refused=1, exceptions=[{"reason": wire.ID_CONFLICT}])]
                seen.extend([names] if len(seen) < 2 or names not in seen else [])
                for answer in answers:
                    s.sendto(answer.SerializeToString(), peer)

        server = background(serve)
        target({"udp": "127.0.0.1:%d" % s.getsockname()[1]})
        send(events, refused={1: "ID_CONFLICT"})
        server.join()
        expect_equal([len(names) for names in seen], [2, 2, 1, 1], "events in each datagram")
    with socket.socket(type=socket.SOCK_DGRAM) as s:
        s.bind(("127.0.0.1", 0))
        target({"udp": "127.0.0.1:%d" % s.getsockname()[1]})
        ends_when_told(lambda: select.select([s], [], [], 0)[0])


def test_log_steps():
    """the log gets events that a node accepts, with the first event inside, up to 16 in a row"""
    def step(event, **more):
        raw = bytes.fromhex(send([event], **more)["appended"][0])
        made.append(raw)
        return ev.Event.FromString(raw)

    made = []
    first = Event(message=ev.Event(type=ev.QUOTE, source="feed", id=b"q", symbol="AAPL", timestamp_ns=time.time_ns(),
                                   traceparent=bytes(range(25)), attributes={"k%d" % i: "v" for i in range(16)}))
    target({"log": "checked", "attributes": {"k3": "{{symbol}} {{rule}}", "all": "é{{event}}"}}, ON_FAILURE)
    e = step(first, error="x" + "é" * 90, attempts=3)
    expect_equal((e.type, e.source, e.id.decode(), e.symbol, e.timestamp_ns, e.traceparent, len(e.attributes)),
                 (64, "sluice.rule.the-rule", first.key + ".1", "AAPL", first.message.timestamp_ns, bytes(range(25)),
                  16), "the new event")
    expect_equal([e.attributes[name] for name in ("parent", "error", "attempts", "k3")],
                 ["1-7-%d" % first.n, "x" + "é" * 63, "3", "AAPL the-rule"], "its attributes")
    target({"log": "checked"})
    for steps in range(2, 17):
        before = Event(message=e)
        e = step(before)
        expect_equal((e.id.decode(), e.attributes["parent"], json.loads(e.custom.body)["id"]),
                     ("%s.%d" % (before.key, steps), "1-7-%d" % before.n, "q"), "a later step")
    answer = send([Event(message=e), Event(body=b"\x01" * 4000), Event()], refused={0: "loop", 1: "16 KiB"})
    made.extend(bytes.fromhex(raw) for raw in answer["appended"])
    target({"log": "checked", "schema": "mine", "body": '{"at": {{price}}}'})
    expect_equal(step(Event()).custom, ev.Custom(schema="mine", body=b'{"at": 187.5}'), "a body of its own")
    target({"log": "unnamed"})
    send([Event()], "failed", "type.unnamed")

    node = Node("log")
    node.start()
    node.cli("config", "set", "type.checked", "64")
    with Stream(node.port) as s:
        wait_until(lambda: s.batch(made[:1]).accepted, "the type is known")
        expect_equal(s.batch(made[1:]).accepted, 17, "accepted")
    node.stop()


# --- NATS -----------------------------------------------------------------------------------------


def test_nats_stream():
    """a stream gets each event once and in order, also across a restart, and subjects keep their tokens"""
    with Nats(token="t0ken", max_msg_size=2000) as nats, Refusing() as nobody:
        definition = {"nats": "nats://127.0.0.1:%d,%s" % (nobody.port, nats.url), "subject": "events.{{symbol}}",
                      "token": secret("nats", "t0ken")}
        target(definition)
        events = many(200) + [Event("B.* >\r\n"), Event("")]
        send(events[:100])
        send(events[:150] + [Event(body=b"x" * 3000)], refused={150: "too large"})
        messages = nats.messages()
        expect_equal([m.headers["Nats-Msg-Id"] for m in messages], [e.key for e in events[:150]], "the stream")
        nats.close()
        send(events[150:], "failed")
        nats.start()
        send(events[150:])
        messages = nats.messages()
        expect_equal(ids(json.loads(m.body) for m in messages), [e.id for e in events], "after the restart")
        expect_equal([m.subject for m in messages[-3:]], ["events.S3", "events.B%2E%2A%20%3E%0D%0A", "events._"],
                     "subjects")
        target({**definition, "format": "protobuf", "in_order": False}, ON_FAILURE)
        send([event := Event()], **FAILURE)
        last = nats.messages()[-1]
        expect_equal((last.body, urllib.parse.unquote(last.headers["Sluice-Error"])), (event.whole(), FAILURE["error"]),
                     "a compensation")
        target({**definition, "subject": "elsewhere"})
        send([event], "failed", "no stream")
        secret("nats", "wrong")
        send([event], "failed", "NATS")


def test_nats_tls():
    """NATS over TLS checks the server, and shows a certificate and a password"""
    with Nats(CERTIFICATES, ("me", "hunter2"), max_msgs=2, discard="new") as nats, Nats(MISNAMED) as other:
        definition = {"nats": nats.url, "subject": "events.all", "user": "me", "password": secret("p", "hunter2")}
        target({**definition, **CLIENT}, ca=STRANGERS.ca)
        send([Event()], "failed", "SSL")
        target({"nats": other.url, "subject": "events.all", **CLIENT}, ca=MISNAMED.ca)
        send([Event()], "failed", "mismatch")
        target({**definition, **CLIENT})
        send(many(3), "failed", "maximum messages")
        expect_equal(nats.count(), 2, "messages")


def test_nats_keys():
    """NATS lets a user in by the seed of an nkey, or by the credentials of an account, and no other one"""
    user, account = Nkey(), Nkey("A")
    with Nats(nkey=user) as by_key, Nats(account=account) as by_creds:
        for nats, key, right, wrong, useless in (
                (by_key, "nkey", user.seed, Nkey().seed, (account.seed, user.public, "SUAAAAAAAAA" + user.seed[11:])),
                (by_creds, "creds", account.creds(user), Nkey("A").creds(user), (user.seed,))):
            target({"nats": nats.url, "subject": "events.all", key: secret("login", right)})
            send(many(3))
            secret("login", wrong)
            send([Event()], "failed", "Authorization Violation")
            for text in useless:
                secret("login", text)
                send([Event()], "failed", "NATS user")
            expect_equal(nats.count(), 3, "messages")


def test_nats_signature_with_a_zero():
    """a login by key succeeds although the signature of the server's first nonce begins with a zero byte"""
    user, account = Nkey(), Nkey("A")
    nonces = {user.key.sign(b"%d" % n)[0] == 0: b"%d" % n for n in range(20000)}

    def stream(connection):
        nonce = nonces[len(server.connections) == 1]
        connection.sendall(b'INFO {"headers":true,"max_payload":99999,"proto":1,"nonce":"%s"}\r\n' % nonce)
        for line in connection.makefile("rb"):
            if line.startswith(b"CONNECT") and json.loads(line[8:]).get("sig") != base64url(user.key.sign(nonce)):
                connection.sendall(b"-ERR 'Authorization Violation'\r\n")
            if line.startswith(b"PING"):
                connection.sendall(b"PONG\r\n")
            if line.startswith(b"HPUB"):
                connection.sendall(b'MSG %s 1 14\r\n{"stream":"s"}\r\n' % line.split()[2])

    for key, login in (("nkey", user.seed), ("creds", account.creds(user))):
        with Scripted(stream) as server:
            target({"nats": "nats://127.0.0.1:%d" % server.port, "subject": "a", key: secret("login", login)})
            send([Event()])


def test_nats_faults():
    """a message waits for the answer to its symbol's last one, and no silent server holds an attempt"""
    got, hanging, failing = [], [], threading.Event()

    def stream(connection):
        """Names a server that nobody may reach. Fails the second message, and answers the others twice."""
        connection.sendall(b'INFO {"headers":true,"max_payload":99999,"proto":1,"connect_urls":["127.0.0.1:%d"]}\r\n'
                           % unlisted.port)
        f = connection.makefile("rb")
        for line in f:
            if line.startswith(b"PING"):
                connection.sendall(b"PONG\r\n")
            if line.startswith(b"HPUB"):
                _, subject, reply, _, size = line.split()
                f.read(int(size) + 2)
                got.append(subject.decode())
                body = b'{"error":{"description":"no leader"}}' if len(got) == 2 else b'{"stream":"s","seq":1}'
                if failing.is_set():
                    return
                connection.sendall(b"MSG stray 1 2\r\n{}\r\n")
                if subject != b"a.AAPL":
                    connection.sendall(b"MSG %s 1 %d\r\n%s\r\n" % (reply, len(body), body) * 2)

    def no_handshake(connection):
        connection.sendall(b'INFO {"tls_required":true}\r\n')
        if connection.recv(1):
            hanging.append(connection)
        never(connection)

    def is_refused():
        """Each attempt has a target of its own, as after a pause."""
        target({"nats": "tls://127.0.0.1:%d" % stuck.port, "subject": "a"})
        return "too many earlier attempts" in send([Event()], "failed", ms=20)["error"]

    with Scripted(never) as unlisted, Scripted(stream) as server, Scripted(no_handshake) as stuck:
        target({"nats": "nats://127.0.0.1:%d" % server.port, "subject": "a.{{symbol}}"})
        expect_equal(send(many(4, symbols=1), "failed", "no leader")["delivered"], [True] + [False] * 3, "confirmed")
        expect_equal(got, ["a.S0"] * 2, "messages that left")
        send(many(4, symbols=1))
        failing.set()
        send(many(1), "failed", "NATS")
        failing.clear()
        ends_when_told(lambda: "a.AAPL" in got)
        expect_equal(unlisted.connections, [], "connections to a server that the rule does not name")
        target({"nats": "tls://127.0.0.1:%d" % stuck.port, "subject": "a"})
        ends_when_told(lambda: stuck.connections)
        wait_until(is_refused, "no further attempt is left behind", 3 * WAIT_S)
        expect(2 < len(hanging) <= LEFT_BEHIND_MAX, "handshakes that hang:", len(hanging))
    wait_until(lambda: "too many" not in send([Event()], "failed", ms=1000)["error"], "they end with the server")


# --- Kafka ----------------------------------------------------------------------------------------


def test_kafka_topic():
    """a topic gets each event once and in order for its symbol, whatever the brokers answer first"""
    with Kafka(3) as kafka:
        target({"kafka": kafka.address, "topic": "events"})
        events = many(300)
        send(events[:100])
        kafka.fail_next(Kafka.NOT_LEADER, Kafka.NOT_ENOUGH_REPLICAS)
        send(events[100:200])
        kafka.mock("broker_set_rtt", 1, 100)
        send(events[200:])
        kafka.mock("broker_set_rtt", 1, 0)
        messages = kafka.messages()
        expect_in_order(messages, events)
        expect_equal({(m.subject, m.headers["Idempotency-Key"]) for m in messages},
                     {(e.message.symbol, e.key) for e in events}, "keys")

        # One broker is allowed, and it names the others.
        target({"kafka": "127.0.0.1:%d" % kafka.ports[0], "topic": "events"}, hosts=["127.0.0.1:%d" % kafka.ports[0]])
        send(many(30), "failed", "rules.hosts")
        expect(len(kafka.messages()) < 330, "a broker that is not allowed has got events")


def test_kafka_faults():
    """a refused message is told from the others, and no dead or silent broker holds an attempt"""
    with Kafka() as kafka, KafkaGate(kafka, CERTIFICATES.context(), ("me", "hunter2"), b"poison") as gate, \
            Refusing() as nobody, Scripted(never) as silent:
        target({"kafka": "127.0.0.1:%d" % gate.port, "topic": "events", "tls": True, "user": "me",
                "password": secret("kafka", "hunter2")})
        events = [Event(), Event(why="poison"), Event()]
        send(events, refused={1: "too large"})
        kafka.fail_next(Kafka.NOT_AUTHORIZED)
        send(events[:1], "failed", "authorization")
        expect_equal(list(dict.fromkeys(ids(json.loads(m.body) for m in kafka.messages()))),
                     [events[0].id, events[2].id], "the others")
        target({"kafka": "127.0.0.1:%d" % nobody.port, "topic": "events"})
        send([Event()], "failed", "refused")
        target({"kafka": "127.0.0.1:%d" % silent.port, "topic": "events"})
        ends_when_told(lambda: silent.connections)


def test_kafka_gap():
    """no event counts as stored only because a later request has succeeded"""
    with Kafka() as kafka:
        target({"kafka": kafka.address, "topic": "events", "body": "[{{body}}%s]" % (",{{body}}" * 5)})
        send([Event()])
        events = [Event(body=bytes(16000)) for _ in range(2)]  # each needs a request of its own
        kafka.mock("broker_set_rtt", 1, 200)
        kafka.fail_next(Kafka.NOT_ENOUGH_REPLICAS)
        answer = ask({"send": [{"data": e.own.hex()} for e in events], "ms": 3600000})
        kafka.mock("broker_set_rtt", 1, 0)
        expect(answer["result"] == "failed" or len(kafka.messages()) >= 3, "events are lost")


def test_kafka_tls():
    """Kafka over TLS checks the broker, and shows a certificate and a password, which no error has"""
    with Kafka() as kafka, KafkaGate(kafka, CERTIFICATES.context(mutual=True), ("me", "hunter2")) as gate, \
            KafkaGate(kafka, MISNAMED.context(), ("me", "hunter2")) as misnamed:
        definition = {"kafka": "127.0.0.1:%d" % gate.port, "topic": "events", "user": "me", "format": "protobuf",
                      "password": secret("kafka", "hunter2"), **CLIENT}
        target(definition, ca=STRANGERS.ca)
        send([Event()], "failed", "SSL")
        target({**definition, "kafka": "127.0.0.1:%d" % misnamed.port}, ca=MISNAMED.ca)
        send([Event()], "failed", "SSL")
        target(definition, ON_FAILURE)
        event = Event()
        send([event], **FAILURE)
        expect_equal([(m.body, m.headers["Sluice-Attempts"]) for m in kafka.messages()], [(event.whole(), "3")],
                     "the topic")
        secret("kafka", "wrong-one")
        send([event], "failed", "no login with *********")


def test_kafka_scram():
    """Kafka logs in by SCRAM with either hash and the right password, or the error names a library that is too old"""
    for mechanism, lenient in itertools.product(("SCRAM-SHA-256", "SCRAM-SHA-512"), (True, False)):
        with Kafka() as kafka, KafkaGate(kafka, CERTIFICATES.context(mutual=True), ("me", "hunter2"),
                                         mechanism=mechanism, lenient=lenient) as gate:
            target({"kafka": "127.0.0.1:%d" % gate.port, "topic": "events", "user": "me", "sasl": mechanism,
                    "password": secret("kafka", "hunter2"), **CLIENT})
            works = lenient or kafka.call("version") >= 0x02060100
            send([Event()], *(() if works else ("failed", "needs librdkafka 2.6.1")))
            secret("kafka", "wrong-one")
            send([Event()], "failed", "no login")
            expect_equal(len(kafka.messages()), works, "records")


def test_several_addresses():
    """one attempt reaches a server whose name also has addresses that refuse or are silent"""
    name, node = os.environ.get("SLUICE_TEST_NAME", "localhost"), Node("named")
    node.start()
    with Webhook() as hook, Smtp() as smtp, Nats() as nats, Kafka() as kafka, \
            Distance(node.port, 0) as tcp, UdpDistance(node.port, 0) as udp, \
            socket.create_server(("127.0.0.2", kafka.ports[0]), backlog=0) as full, \
            socket.create_connection(full.getsockname()):
        for definition in [{"webhook": hook.url}, {"mail": smtp.url, "tls": False, **PEOPLE},
                           {"tcp": "127.0.0.1:%d" % tcp.port}, {"udp": "127.0.0.1:%d" % udp.port},
                           {"nats": nats.url, "subject": "events.all"},
                           *[{"kafka": kafka.address, "topic": "events", "tls": False}] * 4]:
            target(json.loads(json.dumps(definition).replace("127.0.0.1", name)), hosts=[name, "127.0.0.1"], insecure=1)
            send([Event()])
    node.stop()


def test_quiet_end():
    """no library has written to stderr, and nothing is left at the end"""
    driver.communicate(timeout=WAIT_S)
    noise.seek(0)
    expect_equal((driver.returncode, noise.read()), (0, ""), "exit status and stderr")
