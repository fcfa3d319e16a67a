"""test_rules.py - the rules of one node deliver to real servers, which answer late, with errors, with cut connections
or never; and operators set, change, try and trace them.
"""
import collections
import json
import os
import re
import shutil
import socket
import threading
import time

import pytest

from rule_rig import QUICK, check_order, ids, in_file, ingestion_id, lines, put, reaches, send
from sluice_node import ROOT, WAIT_S, WORK, Node, Stream, ev, expect, expect_equal, only_reason, trade, wait_until
from target_servers import Refusing, Smtp, Webhook
from wrong_clock import wrong_clock

OUT = os.path.join(WORK, "out")


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node
    os.mkdir(OUT)
    node = Node(rules__files_dir=OUT, log__segment_bytes="1MiB")
    node.start()


def test_delivery():
    """events arrive once, in order for each symbol, with as many requests at a time as the rule allows"""
    with Webhook() as hook:
        busy, most, lock, three = set(), [0], threading.Lock(), threading.Event()

        def answer(request):
            with lock:
                busy.add(request.connection)
                most[0] = max(most[0], len(busy))
                if len(busy) == 3:
                    three.set()
            three.wait()
            with lock:
                busy.remove(request.connection)
            return 200
        hook.answer = answer
        send(node, "plain", range(1000, 1010))
        put(node, "plain", "plain", {"webhook": hook.url}, concurrency=3, retry={"timeout": "1h"})
        send(node, "plain", range(300))
        send(node, "other", range(50))
        reaches(node, "plain", delivered=300, state="ok", failedAttempts=0, lagSeconds=0)
        expect_equal(sorted(ids(hook.events())), list(range(300)), "delivered")
        check_order(hook.events())
        expect_equal(most[0], 3, "requests at a time")
        expect_equal(len({r.headers["Idempotency-Key"] for r in hook.requests}), 300, "keys")
        node.cli("rule", "set", "plain", "--pattern", '{"source": ["plain"]}', "--target", hook.url, "--from", "first")
        reaches(node, "plain", delivered=610)
        keys = collections.defaultdict(set)
        for r in hook.requests:
            keys[json.loads(r.body)["id"]].add(r.headers["Idempotency-Key"])
        expect_equal([len(k) for k in keys.values()], [1] * 310, "keys of each event, when it comes again")
    node.cli("rule", "delete", "plain")


def test_retries():
    """errors, cut connections and silence are tried again, no sooner than the backoff and Retry-After say"""
    with Webhook() as hook:
        times = []

        def timed(answer):
            return lambda _: times.append(time.monotonic()) or answer
        hook.script.extend(timed(a) for a in (500, 503, (429, {"Retry-After": "1"}), 200))
        put(node, "again", "again", {"webhook": hook.url}, retry={"attempts": 4, "interval": "100ms", "backoff": 3,
                                                                  "delay_max": "400ms", "timeout": "1h"})
        send(node, "again", range(2))
        reaches(node, "again", delivered=2, failedAttempts=3, failed=0, state="ok")
        expect_equal(ids(hook.events()), [0, 0, 0, 0, 1], "requests")
        for pause, least in zip((b - a for a, b in zip(times, times[1:])), (0.1, 0.3, 1)):
            expect(pause >= least, "a pause of", pause, "is shorter than", least)
        step, = lines(node, "rule", "trace", ingestion_id(node, "again", 0))
        expect_equal((step["rule"], step["outcome"], step["attempts"]), ("again", "delivered", 4), "the trace")
        expect("429" in step["error"] and step["endedTimeNs"] - step["begunTimeNs"] >= 1.4e9, step)
        hook.script.extend(["never", "cut"])
        put(node, "again", "again", {"webhook": hook.url}, retry={"attempts": 1000, "timeout": "300ms", **QUICK},
            breaker={"failures": 0})
        send(node, "again", [2])
        expect(reaches(node, "again", delivered=3, failed=0)["failedAttempts"] >= 4, "the silence is no failure")
    node.cli("rule", "delete", "again")


def test_breaker():
    """a breaker opens, shows in the status, lets one probe pass, and the events that waited are not lost"""
    with Webhook() as hook:
        probing, go = threading.Event(), threading.Event()
        hook.script.extend([500, 500, lambda _: probing.set() or go.wait() and 200])
        keys = {"retry": {"attempts": 9, "timeout": "1h", **QUICK}, "concurrency": 8}
        put(node, "fuse", "fuse", {"webhook": hook.url}, breaker={"failures": 2, "pause": "10ms"}, **keys)
        send(node, "fuse", [0])
        wait_until(probing.is_set, "the probe comes")
        send(node, "fuse", range(1, 40))
        wait_until(lambda: reaches(node, "fuse", state="breaker half open")["lagSeconds"] > 0, "the rule is behind")
        expect_equal(len(hook.requests), 3, "requests while the probe is under way")
        go.set()
        reaches(node, "fuse", delivered=40, failed=0, breaker="closed")
        hook.answer = 503
        put(node, "fuse", "fuse", {"webhook": hook.url}, breaker={"failures": 2, "pause": "1h"}, **keys)
        send(node, "fuse", [50])
        shown = reaches(node, "fuse", state="breaker open", failedAttempts=4, failed=0)
        expect(0 <= shown["resumesTimeNs"] - shown["errorTimeNs"] - 3500 * 10**9 <= 200 * 10**9, shown)
        status = node.json("status")["rules"]
        expect_equal((status["failing"], status["breakersOpen"]), (1, 1), "in the status")
        expect(b"fuse: breaker open" in node.cli("status").stdout and "503" in status["troubles"][0], status)
    node.cli("rule", "delete", "fuse")


def test_bad_event():
    """an event that the target refuses becomes a dead letter at once, and the others of its batch are delivered"""
    with Webhook() as hook:
        taken = []
        hook.answer = lambda r: 422 if 13 in ids(json.loads(r.body)) else taken.extend(ids(json.loads(r.body))) or 200
        put(node, "picky", "picky", {"webhook": hook.url, "batch": 50}, breaker={"failures": 1, "pause": "1h"})
        send(node, "picky", range(50))
        reaches(node, "picky", delivered=49, deadLetters=1, state="ok")
        reaches(node, "picky", failedAttempts=sum(13 in ids(json.loads(r.body)) for r in hook.requests))
        hook.answer = b"HTTP/1.1 400 No\r\nContent-Length: 16\r\n\r\nno such\x1b account"
        send(node, "picky", [50])
        expect("400: no such" in reaches(node, "picky", deadLetters=2, state="failing")["error"], "the server's words")
        expect(b"\x1b" not in node.cli("deadletter", "list").stdout, "no control characters")
        expect("rule_gives_up" in node.stderr(), node.stderr())
        expect_equal(taken, [n for n in range(50) if n != 13], "delivered")
    node.cli("rule", "delete", "picky", "--force", "--yes")


def test_conflict():
    """409 is tried again if it has Retry-After or the receiver may still be at work, and is final otherwise"""
    busy = (409, {"Retry-After": "0"})
    keys = {"retry": {"attempts": 4, **QUICK}, "breaker": {"failures": 0}, "on_failure": {"file": "undone.jsonl"}}
    with Webhook() as hook:
        put(node, "twice", "twice", {"webhook": hook.url}, **keys)
        # The first cut is that of a new connection, and after the second one libcurl repeats the request by itself.
        scripts = (["cut", 409, 409, 200], ["cut", 409, 200], [busy, 409, 200], [504, 409, 200], [409], [500, 409])
        hook.script.extend([answer for script in scripts for answer in script] + ["never", 409, 200])
        send(node, "twice", range(7))
        wait_until(lambda: 6 in ids(hook.events()), "the last request is under way")
        node.stop()
        node.start()
        reaches(node, "twice", lagSeconds=0, delivered=5, failed=2)
        expect_equal(ids(hook.events()), [n for n, script in enumerate(scripts) for _ in script] + [6] * 3, "requests")
        expect_equal(ids(c["event"] for c in in_file(node, "undone.jsonl")), [4, 5], "compensated")
    node.cli("rule", "delete", "twice", "--force", "--yes")


def test_rate():
    """a rate spaces the deliveries"""
    put(node, "paced", "paced", {"file": "paced.jsonl"}, rate=20)
    begun = time.monotonic()
    send(node, "paced", range(41))
    wait_until(lambda: len(in_file(node, "paced.jsonl")) == 41, "all are delivered")
    expect(time.monotonic() - begun >= 1, "41 events at 20 a second took", time.monotonic() - begun)
    node.cli("rule", "delete", "paced")


def test_slow_target():
    """a target that does not answer delays only its own rule, which gets everything from the log afterwards"""
    with Webhook() as hook:
        go, n = threading.Event(), 8000  # several times what a queue holds
        hook.answer = lambda _: go.wait() and 200
        put(node, "slow", "much", {"webhook": hook.url, "batch": 1000, "body": '{"id": {{id}}}'},
            retry={"timeout": "1h"})
        put(node, "fast", "much", {"file": "fast.jsonl"})
        send(node, "much", range(n), padding=600)
        reaches(node, "fast", delivered=n)
        expect_equal(ids(in_file(node, "fast.jsonl")), list(range(n)), "in the file")
        reaches(node, "slow", delivered=0)
        go.set()
        reaches(node, "slow", delivered=n, lagSeconds=0)
        expect_equal(ids(hook.events()), list(range(n)), "at the slow target")
    for name in ("slow", "fast"):
        node.cli("rule", "delete", name)


def test_changes():
    """a rule is changed, disabled and enabled while it runs, survives a stop and a crash, and has a history"""
    def has(name, numbers):
        wait_until(lambda: set(numbers) <= set(ids(in_file(node, name))), "%s has %s" % (name, numbers))
        return ids(in_file(node, name))
    put(node, "live", "live", {"file": "a.jsonl"}, enabled=False)
    send(node, "live", [0])
    node.cli("rule", "enable", "live")
    send(node, "live", [1])
    expect_equal(has("a.jsonl", [1]), [1], "a rule begins when it is first enabled")
    reaches(node, "live", delivered=1)
    expect_equal(json.loads(put(node, "live", "live", {"file": "a.jsonl"}, "--json").stdout)[0]["result"], "unchanged",
                 "again")
    node.cli("rule", "disable", "live")
    put(node, "live", "live", {"file": "b.jsonl"})
    reaches(node, "live", state="disabled")
    node.stop()
    node.start()
    send(node, "live", [2, 3])
    node.cli("rule", "enable", "live")
    expect_equal(has("b.jsonl", [2, 3]), [2, 3], "the events that came meanwhile")
    node.stop()
    node.start()
    send(node, "live", [4])
    expect_equal(has("b.jsonl", [4]), [2, 3, 4], "a stop repeats nothing")
    send(node, "live", range(5, 500))
    node.kill()
    node.start()
    has("b.jsonl", range(2, 500))
    changes = lines(node, "rule", "history", "live")
    expect_equal([c["change"] for c in changes], ["enable", "set", "disable", "enable", "set"], "the history")
    expect_equal(changes[1]["definition"]["target"], {"file": "b.jsonl"}, "a definition in the history")
    node.cli("rule", "delete", "live")
    node.cli("rule", "show", "live", code=1)
    expect(b"rule disable live" in node.cli("log", "audit", node.data).stdout, "the audit lacks the change")


def test_change_under_load():
    """the events behind a change meet the new pattern, however soon they come"""
    names, done = ["turned%d" % n for n in range(8)], threading.Event()

    def produce():
        with Stream(node.port) as s:
            while not done.is_set():
                s.batch([trade("turning", b"%d" % s.requests)])
    for name in names:
        put(node, name, "nothing", {"file": name + ".jsonl"})
    producer = threading.Thread(target=produce, daemon=True)
    producer.start()
    try:
        for name in names:
            put(node, name, "turning", {"file": name + ".jsonl"})
    finally:
        done.set()
    producer.join()
    first = node.status().commit_index
    send(node, "turning", [10 ** 9])
    records = [index for index, _, _ in node.tail(lines(node, "rule", "history", names[0])[0]["index"])]
    expect(records[-1] > first, "the last event is missing")
    for name in names:
        changed = lines(node, "rule", "history", name)[0]["index"]
        wait_until(lambda n=name: 10 ** 9 in ids(in_file(node, n + ".jsonl")), "the last event is delivered")
        got = [int(e["ingestionId"].split("-")[1]) for e in in_file(node, name + ".jsonl")]
        expect_equal([i for i in records if i > changed and i not in got], [], "records that %s has missed" % name)
        node.cli("rule", "delete", name)


def test_descriptors():
    """rules that want more connections than the node may open take turns, and leave it the descriptors for its log"""
    small = Node("small", rules__files_dir=OUT, log__segment_bytes="1MiB", ingest__workers=1)
    small.start(["prlimit", "--nofile=256"])  # 16 seats
    with Webhook() as hook:
        go, names = threading.Event(), ["wide%d" % n for n in range(18)]
        hook.answer = lambda _: go.wait() and 200
        rules = [{"name": name, "pattern": {"source": ["wide"]}, "target": {"webhook": hook.url + name, "batch": 50},
                  "concurrency": 64, "retry": {"timeout": "1h"}} for name in names]
        small.cli("rule", "set", "--file", "-", text=json.dumps({"rules": rules}).encode())
        send(small, "wide", range(20))
        wait_until(lambda: len(hook.requests) >= 16, "all seats are taken")
        wait_until(lambda: any("other rules use all connections" in t
                               for t in small.json("status")["rules"].get("troubles", [])),
                   "a rule says why it waits")
        send(small, "filler", range(4000), padding=600)  # the log opens new segments
        expect_equal(len(hook.requests), 16, "requests at a time")
        go.set()
        for name in names:
            reaches(small, name, delivered=20, failedAttempts=0, state="ok")
    small.stop()


def test_descriptors_kept():
    """producers may not have the descriptors that are kept for rules"""
    def connections(enabled):
        crowded = Node("crowded-" + enabled, rules__enabled=enabled, ingest__workers=1, ingest__tcp__backlog=16)
        crowded.start(["prlimit", "--nofile=4096"])
        note, = [n for n in crowded.status_notes() if "RLIMIT_NOFILE" in n]
        crowded.stop()
        return int(re.search(r"(\d+) of 4096 TCP", note).group(1))
    expect_equal(connections("false") - connections("true"), 4096 // 16, "connections that producers give up")


def test_full_disk():
    """on a full disk, rules deliver their backlog, and save their progress while the last segment has room"""
    if shutil.disk_usage(WORK).free >= 1 << 40:
        pytest.skip("log.disk_free_bytes_min cannot make so large a disk full")
    full = Node("full", rules__files_dir=OUT)
    full.start()
    send(full, "backlog", range(30))
    full.stop()
    full.configure({**full.keys, "log.disk_free_bytes_min": "1024GiB"})
    full.start()
    with Stream(full.port) as s:
        expect_equal(only_reason(s.batch([trade("backlog", b"late")])), {"DISK_FULL"}, "an event")
    put(full, "backlog", "backlog", {"file": "backlog.jsonl", "batch": 1}, "--from", "first", rate=12)
    wait_until(lambda: len(in_file(full, "backlog.jsonl")) == 30, "the backlog is delivered")
    reaches(full, "backlog", delivered=30, state="ok")
    full.kill()
    full.start()
    reaches(full, "backlog", delivered=30)
    full.stop()


def test_expired():
    """a rule says so when events expire before it comes to them"""
    old = Node("old", rules__files_dir=OUT)
    old.start(wrong_clock(-10 * 86400))
    with Stream(old.port) as s:
        expect_equal(s.batch([trade("aging", b"0", when=time.time_ns() - 10 * 86400 * 10 ** 9)]).accepted, 1,
                     "accepted")
    old.stop()
    old.start()
    send(old, "aging", [1])
    old.cli("config", "set", "retention.days.trade", "5", "--yes")
    old.cli("log", "prune", "--confirm-clock", "--yes")
    put(old, "aging", "aging", {"file": "aging.jsonl"}, "--from", "first")
    expect("expired before the rule came" in (reaches(old, "aging", delivered=1).get("error") or ""),
           "the rule says nothing")
    expect_equal(ids(in_file(old, "aging.jsonl")), [1], "delivered")
    old.stop()
    old.start()
    reaches(old, "aging", skips=1)
    expect(b"lost events" in old.cli("rule", "show", "aging").stdout, "the loss is still shown")
    old.stop()


def test_stuck_lane():
    """while one symbol waits for its target, a restart repeats none of the deliveries of the other lanes"""
    with Webhook() as hook:
        hook.answer = lambda r: 500 if json.loads(r.body)["id"] == "0" else 200
        put(node, "lanes", "lanes", {"webhook": hook.url}, concurrency=8, retry={"interval": "1h", "timeout": "1h"})
        send(node, "lanes", [0])
        reaches(node, "lanes", failedAttempts=1)
        send(node, "lanes", range(1, 200))
        wait_until(lambda: reaches(node, "lanes")["delivered"] > 0, "other lanes go on")
        node.cli("rule", "disable", "lanes")
        node.stop()
        node.start()
        hook.answer = 200
        node.cli("rule", "enable", "lanes")
        reaches(node, "lanes", delivered=200, lagSeconds=0)
        expect_equal(set(ids(hook.events())), set(range(200)), "delivered")
        expect(len(hook.requests) <= 200 + 8, "more than one request of each lane came again:", len(hook.requests))
        check_order(hook.events())
    node.cli("rule", "delete", "lanes")


def test_rule_test():
    """`rule test` counts what a rule would have delivered, and numbers keep their digits"""
    send(node, "past", range(200))
    pattern = '{"source": ["past"], "price": [{"numeric": [">=", 187.5150000000000000001]}]}'
    tried = node.json("rule", "test", "--pattern", pattern, "--from", "2h", "--samples", "2")
    expect_equal((tried["events"], ids(tried["samples"]), tried["bytesEstimated"]), (49, [151, 152], False), "tried")
    node.cli("rule", "set", "past", "--pattern", pattern, "--target", "file:past.jsonl", "--from", "2h")
    reaches(node, "past", delivered=49)
    expect(b"187.5150000000000000001" in node.cli("rule", "show", "past", "--json").stdout, "digits are lost")
    expect(b"would have delivered 49 of" in node.cli("rule", "test", "past").stdout, "a stored rule")
    written = os.path.getsize(os.path.join(OUT, "past.jsonl"))
    expect(abs(written - tried["jsonBytes"]) < 49 * 12, tried)  # but for "risk"
    node.cli("rule", "delete", "past")


def test_risk():
    """a rule selects by the risk score as a query does, also from the past, and other rules get no score"""
    with Stream(node.port) as s:
        for i in range(30):
            batch = [ev.Event.FromString(trade("risky", b"%d" % (i * 100 + k), k * 50 % 200, 300)) for k in range(100)]
            batch[70].trade.price *= 2
            s.batch([e.SerializeToString() for e in batch])
    pattern = '{"source": ["risky"], "risk": [{"numeric": [">=", 50]}]}'
    wanted = [json.loads(line)
              for line in node.cli("query", "--where", pattern, "--format", "json").stdout.splitlines()]
    expect(0 < len(wanted) < 3000, "the query finds", len(wanted))
    put(node, "beside", "risky", {"file": "beside.jsonl"}, "--from", "first")
    node.cli("rule", "set", "risky", "--pattern", pattern, "--target", "file:risky.jsonl", "--from", "first")
    reaches(node, "risky", delivered=len(wanted))
    expect_equal(sorted((e["id"], e["risk"]) for e in in_file(node, "risky.jsonl")),
                 sorted((e["id"], e["risk"]) for e in wanted), "scores")
    reaches(node, "beside", delivered=3000)
    expect(not any("risk" in e for e in in_file(node, "beside.jsonl")), "another rule has got scores")
    for name in ("risky", "beside"):
        node.cli("rule", "delete", name)


def test_digest():
    """a storm is one mail; if a mail fails for good, the events that it only counted come in the next one"""
    send(node, "storm", range(3000))
    with Smtp() as smtp:
        smtp.script.append("554 no")
        mail = {"mail": smtp.url, "tls": False, "from": "a@example.org", "to": ["b@example.org"], "wait": "1s",
                "batch": 5}
        put(node, "storm", "storm", mail, "--from", ingestion_id(node, "storm", 0))
        reaches(node, "storm", delivered=2995, deadLetters=5)
        expect(2 <= len(smtp.mails) < 30, "mails:", len(smtp.mails))
        expect('"id":"5"' in smtp.mails[1].message.get_content(), smtp.mails[1].message.get_content())
    node.cli("rule", "delete", "storm", "--force", "--yes")


def test_digest_of_failures():
    """the first failure is mailed at once, and a storm of them is one more mail for each wait"""
    def told(smtp):
        return [int(m.message["Subject"].split()[-2]) for m in smtp.mails]

    with Webhook() as hook, Smtp() as smtp:
        hook.answer = lambda _: 422
        mail = {"mail": smtp.url, "tls": False, "from": "a@example.org", "to": ["b@example.org"], "batch": 5}
        put(node, "patient", "patient", {"webhook": hook.url}, on_failure=dict(mail, wait="1h"), concurrency=4)
        send(node, "patient", range(300))
        reaches(node, "patient", deadLetters=300, compensated=1, lagSeconds=0)
        expect_equal(told(smtp), [1], "mails while the digest waits")
        node.cli("rule", "delete", "patient", "--force", "--yes")
        smtp.mails.clear()
        begun = time.monotonic()
        put(node, "grave", "grave", {"webhook": hook.url}, on_failure=dict(mail, wait="1s"), concurrency=4)
        send(node, "grave", range(300))
        reaches(node, "grave", deadLetters=300, compensated=300)
        expect(sum(told(smtp)) == 300 and 2 <= len(smtp.mails) <= 1 + time.monotonic() - begun, "mails:", told(smtp))
        text = max(smtp.mails, key=lambda m: len(m.message.get_content())).message.get_content()
        expect("422" in text and "more events failed in the rule grave" in text, text)
    node.cli("rule", "delete", "grave", "--force", "--yes")


def test_flow():
    """the example flow validates, then enriches and stores side by side, compensates, and can be traced"""
    def number(request):
        event = json.loads(request.body)
        event = event.get("event", event)
        return int(json.loads(event["body"])["id"] if event["type"] == "validated" else event["id"])

    with Webhook() as hook, open(os.path.join(ROOT, "deploy/rules/flow.yaml"), encoding="utf-8") as f:
        failing = {("/validate", 1): 422, ("/enrich", 2): 500, ("/store", 3): 500}
        hook.answer = lambda r: failing.get((r.path, number(r)), 200)
        text = f.read().replace("localhost:8080", "127.0.0.1:%d" % hook.port)
        text = text.replace("retry: {", "retry: {timeout: 1h, ").encode()
        expect(b"sluice config set type.validated" in node.cli("rule", "set", "--file", "-", text=text, code=4).stderr,
               "the type")
        expect_equal(node.json("rule", "list"), [], "the rules after a file was refused")
        node.cli("config", "set", "type.validated", "64")
        node.cli("rule", "set", "--file", "-", text=text)
        send(node, "flow", range(5))
        reaches(node, "validate", delivered=4, compensated=1, deadLetters=1)
        for name in ("enrich", "store"):
            reaches(node, name, delivered=3, compensated=1, deadLetters=1)
        got = collections.defaultdict(list)
        for r in hook.requests:
            got[r.path].append(number(r))
        expect_equal({path: sorted(n) for path, n in got.items()},
                     {"/validate": [0, 1, 2, 3, 4], "/enrich": [0, 2, 2, 3, 4], "/store": [0, 2, 3, 3, 3, 4],
                      "/compensate": [1, 2, 3]}, "requests")
        told = sorted((c["rule"], c["attempts"], "500" in c["error"]) for c in hook.events() if "rule" in c)
        expect_equal(told, [("enrich", 2, True), ("store", 3, True), ("validate", 1, False)], "compensations")
    steps = lines(node, "rule", "trace", ingestion_id(node, "flow", 3))
    expect_equal([(s["depth"], s["rule"], s["role"], s["outcome"], s["attempts"])
                  for s in steps if s["rule"] == "store"],
                 [(1, "store", "target", "failed", 3), (1, "store", "on_failure", "delivered", 1),
                  (1, "store", "target", "dead letter", 3)], "the steps of store")
    expect_equal({(s["depth"], s["rule"]) for s in steps}, {(0, "validate"), (1, "enrich"), (1, "store")},
                 "rules in the trace")
    expect(b"store, on_failure: delivered after 1 attempt" in node.cli("rule", "trace",
                                                                       ingestion_id(node, "flow", 3)).stdout, "text")
    node.ledger()
    for name in ("validate", "enrich", "store"):
        node.cli("rule", "delete", name, "--force", "--yes")


@pytest.mark.needs("test_flow")
def test_samples():
    """successes are traced always, by a sample, or never; a step that is repeated adds no second event"""
    for name, trace in (("always", "all"), ("some", 4), ("never", "failures")):
        put(node, name, "sampled", {"log": "validated"}, trace=trace,
            pattern={"type": ["trade"], "source": ["sampled"]})
    send(node, "sampled", range(40))
    for name in ("always", "some", "never"):
        reaches(node, name, delivered=40)
    recorded = collections.Counter(s["rule"] for n in range(40)
                                   for s in lines(node, "rule", "trace", ingestion_id(node, "sampled", n))
                                   if s["outcome"] == "delivered")
    expect(recorded["always"] == 40 and recorded["some"] < 40 and recorded["never"] == 0, recorded)
    events = node.status().events
    node.cli("rule", "enable", "always", "--from", "first")
    reaches(node, "always", delivered=80)
    expect_equal(node.status().events, events, "events after the steps were repeated")
    for name in ("always", "some", "never"):
        node.cli("rule", "delete", name)


@pytest.mark.needs("test_flow")
def test_corrected_step():
    """a rule that is corrected and moved back adds its new events once, and the trace has them"""
    def run(target, delivered):
        put(node, "step", None, target, "--from", "first", pattern={"type": ["trade"], "source": ["corrected"]})
        reaches(node, "step", delivered=delivered, failed=0)
        found = node.cli("query", "--where", '{"source": ["sluice.rule.step"]}', "--format", "json", "--barrier")
        return collections.Counter((e["type"], e["attributes"].get("by"))
                                   for e in map(json.loads, found.stdout.splitlines()))

    node.cli("config", "set", "type.right", "66")
    send(node, "corrected", range(20))
    wanted = {("validated", None): 20}
    expect_equal(run({"log": "validated"}, 20), wanted, "the first version")
    node.cli("rule", "delete", "step")
    wanted["right", None] = 20
    expect_equal(run({"log": "right"}, 20), wanted, "with another type")
    expect_equal(run({"log": "right", "batch": 7}, 40), wanted, "the same once more")
    wanted["right", "me"] = 20
    expect_equal(run({"log": "right", "attributes": {"by": "me"}}, 60), wanted, "with another attribute")
    traced = node.cli("rule", "trace", ingestion_id(node, "corrected", 3)).stdout
    expect(b" validated sluice.rule.step/" in traced and b" right sluice.rule.step/" in traced, traced)
    node.cli("rule", "delete", "step")


def test_malformed_frames():
    """frames that cannot be read are errors for an alarm, though they have no events"""
    def alarmed():
        with socket.create_connection(("127.0.0.1", node.port), timeout=WAIT_S) as s:
            s.sendall(b"\xff" * 16)
            s.recv(4096)
        return any(e["attributes"]["state"] == "alarm" for e in hook.events())

    with Webhook() as hook:
        put(node, "garbage", None, {"webhook": hook.url}, alarm="errors > 0 in 1s")
        wait_until(alarmed, "the alarm is told")
        node.cli("rule", "delete", "garbage", "--force", "--yes")


@pytest.mark.needs("test_flow")
def test_refusals():
    """a rule that is wrong is refused with its place and the reason, and an unreachable one is shown as failing"""
    good = "rules:\n  - name: a\n    pattern: {type: [trade]}\n    target: {file: a.jsonl}\n"
    loop = good + "".join("  - {name: %s, pattern: {type: [%s]}, target: {log: %s}}\n" % t
                          for t in (("b", "x", "validated"), ("c", "validated", "x")))
    node.cli("config", "set", "type.x", "65")
    for text, code, words in (
            (good + "   oops: [", 2, ":5:4: not valid YAML"),
            (good.replace("type:", "prize:"), 2, ":3:15: prize: events have no such field"),
            (good.replace("[trade]", "[trade, quotes]"), 4, 'no type "quotes"; the nearest one is "quote"'),
            (good + "    retry: {interval: 2}\n", 2, ":5:23: interval must be a time with a unit"),
            (good + "    concurency: 2\n", 2, ':5:5: a rule has no key "concurency"'),
            (good + "    concurrency: 2\n", 2, ":4:13: this target takes one delivery at a time"),
            (good + good[7:], 2, ":5:5: the rule on line 2 is called a, too"),
            (good.replace("pattern: {type: [trade]}", "alarm: errors > 10"), 2, ":3:12: an alarm needs a period"),
            (good.replace("{file: a.jsonl}", "{webhook: 'https://example.org/'}"), 4, "rules.hosts does not allow"),
            (good.replace("{type: [trade]}", "{symbol: [A]}").replace("file: a.jsonl", "log: x"), 4,
             "a makes events of type x, which match a"),
            (loop, 4, "b makes events of type validated, which match c, which makes events of type x, which match b"),
            (good.replace("[trade]", "[trade], id: [%s]" % ", ".join("id%06d" % n for n in range(1300))), 4,
             "15 KiB at most"),
            ("", 2, "has no rules")):
        said = node.cli("rule", "set", "--file", "-", text=text.encode(), code=code).stderr.decode()
        expect(words in said, "wanted", words, "in", said)
    expect_equal(node.json("rule", "list"), [], "rules after refusals")
    for args in (["set"], ["set", "a"], ["set", "a b", "--pattern", "all"], ["list", "a"], ["trace", "7"],
                 ["list", "--force"],
                 ["set", "a", "--pattern", "all", "--target", "ftp://x"], ["enable", "a", "--from", "tomorrow 25:00"]):
        node.cli("rule", *args, code=2)
    for args in (["enable", "a"], ["delete", "a"], ["test", "a"], ["history", "nobody"], ["trace", "1-999999-0"]):
        node.cli("rule", *args, code=1)
    with Refusing() as nobody:
        put(node, "nobody", "nobody", {"webhook": "http://127.0.0.1:%d/" % nobody.port}, retry={"interval": "1h"})
        send(node, "nobody", [0])
        expect(reaches(node, "nobody", state="failing")["error"], "no error is shown")
        expect_equal(lines(node, "rule", "trace", ingestion_id(node, "nobody", 0))[0]["outcome"], "waits", "the trace")
        node.stop()
        node.configure({**node.keys, "rules.enabled": "false"})
        node.start()
        wait_until(lambda: "rules.enabled" in reaches(node, "nobody", state="failing")["error"],
                   "the rule says why it rests")
    node.stop()
    node.verify()
