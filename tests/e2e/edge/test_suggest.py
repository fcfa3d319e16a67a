"""test_suggest.py - `sluice xdp policy suggest` on a whole node: its figures, who counts as wanting a type, and its
commands, which are run by a shell as they are printed.
"""
import json
import socket
import time

import pytest

from pages import shell
from sluice_node import (WORK, Node, Stream, batch_bytes, client_frame, ev, expect, expect_equal, only_reason,
                         wait_until, wire)

TYPES = {"trade": ev.TRADE, "quote": ev.QUOTE, "orderbook": ev.ORDERBOOK, "signal": 64, "alert": 65, "source": 66}
serial = iter(range(10 ** 5, 10 ** 6))
sent_bytes: dict[str, int] = {}


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node
    node = Node("it's a node")  # a path that the commands have to quote


def event(kind, age_s=0):
    e = ev.Event(type=TYPES[kind], source="feed", id=b"%d" % next(serial), symbol="AAPL",
                 timestamp_ns=time.time_ns() - age_s * 10 ** 9)
    if kind == "trade":
        e.trade.price, e.trade.size = 187, 100
    elif kind == "quote":
        e.quote.bid_price, e.quote.bid_size, e.quote.ask_price, e.quote.ask_size = 186, 100, 188, 100
    elif kind == "orderbook":
        e.orderbook.bids.add(price=186, size=100)
    sent_bytes[kind] = e.ByteSize()
    return e.SerializeToString()


def send(kind, n, age_s=0):
    with Stream(node.port) as s:
        return s.batch([event(kind, age_s) for _ in range(n)])


def rule(name, pattern, *more):
    node.cli("rule", "set", name, "--pattern", json.dumps(pattern), "--target", "log:alert", *more)


def subscribe(name, pattern, **more):
    with Stream(node.port, hello=False) as s:
        s.send(client_frame(1, wire.Hello(protocol=1, reads=True).SerializeToString()))
        s.next()
        s.send(client_frame(4, wire.Subscribe(name=name, session=1, pattern=pattern, **more).SerializeToString()))
        frame = s.next()
        expect(not frame.HasField("error"), frame)


def unsubscribe(name):
    wait_until(lambda: node.cli("subscription", "delete", name, code=None).returncode == 0, name + " is free")


def suggest(*more):
    return node.json("xdp", "policy", "suggest", *more)


def column(answer, key):
    return {t["type"]: t[key] for t in answer["types"]}


def to_drop():
    return [kind for kind, advice in column(suggest(), "advice").items() if advice == "drop"]


@pytest.mark.prepares
def test_without_rules():
    """without rules, or with rules that want nothing of what came, the events are counted and nothing is suggested"""
    node.start()
    for kind in ("signal", "alert", "source"):
        node.cli("config", "set", "type." + kind, str(TYPES[kind]))
    for kind, n in (("trade", 30), *[("quote", 400)] * 3, ("orderbook", 20), ("source", 3)):
        expect_equal(send(kind, n).accepted, n, kind)
    expect_equal(send("quote", 7, age_s=2 * 86400).accepted, 7, "old quotes")
    node.cli("rule", "set", "errors", "--alarm", "errors > 1000 in 1h", "--target", "log:alert")
    for words in ("There are no rules", "Check their patterns"):
        answer = suggest()
        expect(words in answer["doubt"] and words in node.cli("xdp", "policy", "suggest").stdout.decode(), answer)
        expect_equal((to_drop(), answer["saved"]["events"]), ([], 0), "suggested")
        expect_equal(answer["commands"], {"try": [], "switchOn": [], "undo": []}, "commands")
        rule("signals", {"type": ["signal"]})
    counts = {"trade": 30, "quote": 1200, "orderbook": 20, "signal": 0, "alert": 0, "source": 3}
    expect_equal(column(answer, "events"), counts, "events of the last day")
    expect_equal(column(answer, "bytes"), {k: n * sent_bytes.get(k, 0) for k, n in counts.items()}, "their bytes")
    for since in ("3d", "3 days ago"):
        expect_equal(column(suggest("--from", since), "events")["quote"], 1207, "quotes since " + since)
    for wrong in ("soon", "2200-01-01", ""):
        expect(b"--from" in node.cli("xdp", "policy", "suggest", "--from", wrong, code=2).stderr, wrong)


def test_who_wants():
    """disabled rules and named subscriptions want types, too; events that rules make do not count"""
    rule("dear", {"price": [{"numeric": [">", 100]}]})
    expect_equal(send("trade", 5).accepted, 5, "trades")
    wait_until(lambda: column(suggest(), "eventsByRules")["alert"] == 5, "the rule has made its events")
    answer = suggest()
    expect_equal(column(answer, "advice"), {"trade": "keep", "quote": "drop", "orderbook": "drop", "signal": "keep",
                                            "alert": "made_by_rules", "source": "drop"}, "advice")
    expect_equal(column(answer, "rules")["trade"], ["dear"], "rules for trades")
    saved_bytes = 1200 * sent_bytes["quote"] + 20 * sent_bytes["orderbook"] + 3 * sent_bytes["source"]
    expect_equal(answer["saved"], {"events": 1223, "bytes": saved_bytes}, "saved")

    rule("books", {"bids": {"size": [1]}}, "--disabled")
    expect_equal(to_drop(), ["quote", "source"], "with a disabled rule")
    rule("unusual", {"type": ["trade"], "risk": [{"numeric": [">", 80]}]}, "--disabled")
    expect_equal(to_drop(), ["source"], "with a rule that needs the scores")
    node.cli("rule", "delete", "unusual")

    for share in (0, 1):
        subscribe("spreads", '{"type": ["quote"]}', share=share, shares=2)
    expect_equal(column(suggest(), "subscriptions")["quote"], ["spreads"], "subscriptions for quotes")
    expect_equal(to_drop(), ["source"], "with a subscription")
    subscribe("long", json.dumps({"type": ["trade"], "symbol": ["S%d" % i for i in range(40)]}))
    expect_equal(to_drop(), [], "with a pattern that the cluster does not keep")
    unsubscribe("spreads")
    unsubscribe("long")


@pytest.mark.needs("test_who_wants")
def test_commands():
    """it changes nothing; its commands count first, then drop the unwanted types alone, and take that back"""
    node.cli("xdp", "policy", "set", "quote", "rate", "900000", "burst", "5000")
    before = node.json("config", "history")
    commands = suggest("--socket", node.socket)["commands"]
    text = node.cli("xdp", "policy", "suggest", "--socket", node.socket).stdout.decode()
    expect_equal([line[2:] for line in text.split("\n") if line.startswith("  sluice")],
                 commands["try"] + commands["switchOn"] + commands["undo"], "commands in the text")
    expect("Saved: 1203 events" in text and "no longer be stored" in text and "shadow policy already" not in text, text)
    expect_equal(node.json("config", "history"), before, "the settings")
    policy = node.json("xdp", "policy", "get")

    shell("\n".join(commands["try"]), WORK, [])
    expect_equal(send("quote", 4).accepted, 4, "quotes beside the shadow policy")
    wait_until(lambda: sum(node.json("xdp", "status", code=None)["shadow"]["events"].values()) == 4,
               "the shadow policy has counted them")
    expect(suggest()["shadow"] and b"shadow policy already" in node.cli("xdp", "policy", "suggest").stdout, "a shadow")

    shell("\n".join(commands["switchOn"]), WORK, [])
    for kind in ("quote", "source"):
        expect_equal(only_reason(send(kind, 2)), {"TYPE_NOT_ADMITTED"}, kind)
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as s:
        s.sendto(event("quote"), ("127.0.0.1", node.port))
    wait_until(lambda: node.json("ledger", code=None)["datagrams"]["drops"].get("type_dropped") == 1,
               "the datagram is dropped")
    for kind in ("trade", "orderbook"):
        expect_equal(send(kind, 2).accepted, 2, kind)
    answer = suggest()
    expect_equal((column(answer, "advice")["quote"], answer["commands"]["try"]), ("dropped", []), "afterwards")

    shell("\n".join(commands["undo"]), WORK, [])
    expect_equal(node.json("xdp", "policy", "get"), policy, "the policy")
    expect_equal(send("quote", 2).accepted, 2, "quotes")
    node.stop()


def test_no_drop_that_makes_gaps():
    """with a tracked producer nothing is suggested, and a drop gets a warning"""
    with Node("tracked") as other, socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as s:
        drop = ("xdp", "policy", "set", "--shadow", "quote", "drop")
        expect_equal(other.cli(*drop).stderr, b"", "without such a producer")
        other.set("gaps.producers", "feed")
        other.cli("rule", "set", "trades", "--pattern", '{"type": ["trade"], "symbol": ["NONE"]}', "--target",
                  "http://127.0.0.1:%d/" % other.port)

        def is_tracked():
            s.sendto(batch_bytes([event("trade"), event("quote")], 1, producer="feed"), ("127.0.0.1", other.port))
            return other.status().gaps.producers
        wait_until(is_tracked, "the tracking has begun")
        other.cli("query", "--count", "--barrier")
        answer = other.json("xdp", "policy", "suggest")
        expect_equal((column(answer, "advice")["quote"], answer["commands"]["try"]), ("undecided", []), "the advice")
        expect("gap" in answer["doubt"] and b"gap" in other.cli(*drop).stderr, answer)
