"""test_rules_distance.py - targets that are 12 and 100 ms away, or that take only a part of a batch, get every good
event once and in order. A batch takes longer than the time limit of an attempt.
"""
import contextlib
import json

import pytest

from rule_rig import QUICK, ids, in_file, lines, put, reaches
from sluice_node import WAIT_S, WORK, Node, Stream, ev, expect, expect_equal, trade, wait_until
from target_servers import Certificates, Distance, Kafka, KafkaGate, Nats, Smtp, UdpDistance, Webhook

ROUND_TRIPS = {12: 350, 100: 42}  # milliseconds, and the events for which they add up to more than the time limit
RETRY = {"timeout": "4s", **QUICK}


@pytest.fixture(scope="module", autouse=True)
def shared():
    global CERTIFICATES, node, other
    CERTIFICATES = Certificates()
    with open(CERTIFICATES.path("password"), "w", encoding="utf-8") as f:
        f.write("hunter2")
    node = Node(rules__secrets_dir=CERTIFICATES.directory, rules__ca=CERTIFICATES.ca, rules__files_dir=WORK)
    other = Node("other", ingest__tcp__frame_bytes_max="4KiB")
    node.start()
    other.start()


def send(source, n, symbol=lambda _: "ONE", poison=(), padding=0):
    events = [ev.Event.FromString(trade(source, b"%d" % i, i, padding)) for i in range(n)]
    for i, event in enumerate(events):
        event.symbol = symbol(i)
        if i in poison:
            event.attributes["why"] = "poison"
    with Stream(node.port) as s:
        for at in range(0, n, 20):
            expect_equal(s.batch([e.SerializeToString() for e in events[at:at + 20]]).refused, 0, "refused")


def ends(name, n, failed=0):
    """Waits until the rule has dealt with n events."""
    def shown():
        rule = reaches(node, name)
        return rule["delivered"] + rule["failed"] >= n and rule
    rule = wait_until(shown, "%s has dealt with its events" % name, 2 * WAIT_S)
    expect((rule["delivered"], rule["deadLetters"]) == (n - failed, failed), rule)
    return rule


def bodies(messages):
    return ids(json.loads(m.body) for m in messages)


def at_other(source):
    return [int(e.id) for e in (ev.Event.FromString(raw) for _, _, raw in other.tail()) if e.source == source]


def far_kafka(enter, ms):
    kafka = enter(Kafka())
    gate = enter(KafkaGate(kafka, CERTIFICATES.context(), ("me", "hunter2"), b"poison"))
    gate.announced = enter(Distance(gate.port, ms)).port
    return kafka, {"kafka": "127.0.0.1:%d" % gate.announced, "topic": "events", "tls": True, "user": "me",
                   "password": "password"}


def far_targets(enter, ms):
    """For each kind that uses the network: a target, and a function that returns the ids that it has got."""
    def far(port, relay=Distance):
        return "127.0.0.1:%d" % enter(relay(port, ms)).port

    def mailed():
        return ids(json.loads(line) for m in smtp.mails for line in m.message.get_content().splitlines() if line)

    hook, smtp = enter(Webhook(CERTIFICATES.context())), enter(Smtp(CERTIFICATES.context(), starttls=True))
    nats, (kafka, to_kafka) = enter(Nats()), far_kafka(enter, ms)
    return {"webhook": ({"webhook": "https://" + far(hook.port)}, lambda: ids(hook.events())),
            "mail": ({"mail": "smtp://" + far(smtp.port), "from": "a@example.org", "to": "b@example.org"}, mailed),
            "tcp": ({"tcp": far(other.port)}, lambda: at_other("tcp%d" % ms)),
            "udp": ({"udp": far(other.port, UdpDistance)}, lambda: at_other("udp%d" % ms)),
            "nats": ({"nats": "nats://" + far(nats.port), "subject": "events.all"}, lambda: bodies(nats.messages())),
            "kafka": (to_kafka, lambda: bodies(kafka.messages()))}


def test_round_trips():
    """every target gets the events of one symbol once and in order, at a round trip of 12 and of 100 ms"""
    for ms, n in ROUND_TRIPS.items():
        with contextlib.ExitStack() as stack:
            targets = far_targets(stack.enter_context, ms)
            for kind, (target, _) in targets.items():
                name = "%s%d" % (kind, ms)
                put(node, name, name, {**target, "batch": n, "wait": "1s" if kind == "mail" else "1h"},
                    retry=RETRY if kind in ("tcp", "udp", "nats") else {}, enabled=False)
                send(name, n, padding=1900 if kind in ("tcp", "udp") else 0)  # one in each frame or datagram
                node.cli("rule", "enable", name, "--from", "first")
            for kind, (_, got) in targets.items():
                ends("%s%d" % (kind, ms), n)
                expect_equal(got(), list(range(n)), "%s at %d ms" % (kind, ms))
                node.cli("rule", "delete", "%s%d" % (kind, ms))


def test_refused_record():
    """a record that Kafka refuses is the only dead letter of its batch, and no other record is stored twice"""
    with contextlib.ExitStack() as stack:
        brokers = {}
        for ms in ROUND_TRIPS:
            brokers[ms], target = far_kafka(stack.enter_context, ms)
            put(node, "picky%d" % ms, "picky", {**target, "wait": "1h"}, retry={"timeout": "10s", **QUICK})
        send("picky", 1000, poison=[500])
        for ms, kafka in brokers.items():
            ends("picky%d" % ms, 1000, failed=1)
            expect_equal(bodies(kafka.messages()), [n for n in range(1000) if n != 500], "the topic")
            letters = lines(node, "deadletter", "list", "--rule", "picky%d" % ms)
            expect_equal(ids(x["event"] for x in letters), [500], "dead letters")
            node.cli("rule", "delete", "picky%d" % ms, "--force", "--yes")


def test_cut_connections():
    """an attempt that delivers a part of its batch is not counted, and opens no breaker"""
    keys = {"retry": {"attempts": 2, **QUICK}, "breaker": {"failures": 2, "pause": "1h"}}
    with Nats() as nats, Distance(nats.port, 12, cut=8000) as relay:
        put(node, "cut", "cut", {"nats": "nats://127.0.0.1:%d" % relay.port, "subject": "events.all", "batch": 60,
                                 "wait": "1h"}, on_success={"file": "cut.jsonl"}, **keys)
        send("cut", 60)
        expect(ends("cut", 60)["failedAttempts"] > 2, "too few connections were cut")
        expect_equal(bodies(nats.messages()), list(range(60)), "the stream")
        expect_equal(ids(in_file(node, "cut.jsonl")), list(range(60)), "on_success")
    node.cli("rule", "delete", "cut")


def test_rate_limit():
    """another Sluice that takes only a few events of each attempt gets all of them"""
    other.cli("config", "set", "admit.trade", "rate 100 burst 10")
    for kind in ("tcp", "udp"):
        put(node, kind, kind, {kind: "127.0.0.1:%d" % other.port, "batch": 100, "wait": "1h"},
            retry={"interval": "100ms"})
        send(kind, 100)
        expect("RATE_LIMITED" in ends(kind, 100).get("error", ""), "the limit has not held", kind, "up")
        expect_equal(sorted(at_other(kind)), list(range(100)), "events by " + kind)


def test_failing_symbol():
    """a symbol that no stream takes is given up, and the other symbols of its batch are delivered"""
    with Nats(subjects=["events.GOOD"]) as nats, Distance(nats.port, 12) as relay:
        put(node, "some", "some", {"nats": "nats://127.0.0.1:%d" % relay.port, "subject": "events.{{symbol}}",
                                   "batch": 30, "wait": "1h"}, retry=QUICK)
        send("some", 30, symbol=lambda i: "GOOD" if i % 10 else "BAD")
        expect("no stream" in ends("some", 30, failed=3)["error"], "the error")
        expect_equal(bodies(nats.messages()), [n for n in range(30) if n % 10], "the stream")
    node.stop()
    other.stop()
