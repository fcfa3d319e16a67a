"""test_extra.py - members that Sluice does not know, events of unknown types, and EventBridge's envelope: from every
way in, to every way out.
"""
import csv
import http.client
import io
import json
import os
import socket
import time
from decimal import Decimal
from urllib.parse import urlencode

import pytest

from kept_node import read_to_end, subscribed
from rule_rig import in_file, reaches
from sluice_node import WAIT_S, WORK, Node, batch_bytes, ev, expect, expect_equal, free_port, only_reason, wire

PATTERN = '{"source":["market.data"],"detail-type":["market.event"],"detail":{"type":["trade","quote","orderbook"]}}'
REST = r'{"account":{"id":4711,"tags":["a","b"]},"fee":0.100000000000000000000001,"legs":[{"n":1,"to":"x"},' \
       r'{"n":2,"to":"y"}],"n\u00e9e":"a\nb","none":null}'
WHOLE = {"priced": '{"type":"trade","ticker":"AAA","price":"10.50","timestamp":"own"}',
         "bare": '{"type":"trade","symbol":"AAA","note":"no price"}',
         "quote": '{"type":"quote"}',
         "book": '{"type":"orderbook"}',
         "beat": '{"type":"heartbeat","n":17}',
         "order": '{"type":"Order Placed","n":1e400}'}
ENVELOPE = '{"source":"shop","detail-type":"Order","resources":["r1","r2"],"time":"2020-01-01T00:00:00Z","bus":"b"}'
port, now_ns = free_port(), time.time_ns()


def exact(text):
    return json.loads(text, parse_float=Decimal)


def event(ident, text=None, kind=ev.TRADE, price=1050, source="feed", when=now_ns, **extra):
    e = ev.Event(type=kind, source=source, id=ident.encode(), timestamp_ns=when)
    if kind == ev.TRADE:
        e.symbol = "AAA"
    if price:
        e.trade.price, e.trade.price_scale, e.trade.size = price, 2, 3
    if text is not None:
        e.extra.CopyFrom(ev.Extra(json=text, **extra))
    return e.SerializeToString()


def whole(ident, **more):
    return event(ident, WHOLE[ident], is_whole=True, **{"price": 0, **more})


def send(*events):
    with node.stream() as s:
        return s.batch(list(events))


def ask(path, body=None, status=200):
    c = http.client.HTTPConnection("127.0.0.1", port, timeout=WAIT_S)
    c.request("POST" if body else "GET", path, body, {"Content-Type": "application/json"} if body else {})
    answer = c.getresponse()
    text = answer.read().decode()
    c.close()
    expect(answer.status == status, path, "gave", answer.status, text[:400])
    return text


def query(*args):
    return [exact(line) for line in node.cli("query", "--source", "feed", "--json", *args).stdout.splitlines()]


def found(*args):
    return [e["id"] for e in query("--order", "log", *args)]


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node
    os.makedirs(os.path.join(WORK, "out"))
    with Node("extra", http__listen="127.0.0.1:%d" % port, rules__files_dir=os.path.join(WORK, "out")) as node:
        yield


def test_an_unknown_type_is_a_mistake_until_the_log_has_one():
    node.cli("query", "--type", "heartbeat", code=2)
    ask("/events?type=heartbeat", status=400)


@pytest.mark.prepares
def test_events_are_stored():
    r = send(event("plain"), event("rest", REST.replace(",", " ,\n")),
             whole("priced", price=1050), whole("bare"), whole("quote", kind=ev.QUOTE),
             whole("book", kind=ev.ORDERBOOK), whole("beat", kind=ev.OTHER, type="heartbeat", timestamp_assigned=True),
             whole("order", kind=ev.OTHER, type="Order Placed", envelope=ENVELOPE))
    expect_equal(r.accepted, 8, "accepted")


def test_readers_give_the_members_back():
    line = node.cli("query", "--json", "--where", '{"id": ["rest"]}').stdout.decode()
    expect(line.endswith(',"extra":%s}\n' % REST), line)
    expect(REST in node.cli("get", "--source", "feed", "rest").stdout.decode(), "the line for people")
    expect_equal(exact(node.json("get", "--source", "feed", "rest")["extra"]["json"]), exact(REST), "get")
    expect_equal(exact(ask("/events/feed/rest"))["extra"], exact(REST), "over HTTP")
    rows = {r["id"]: r for r in csv.DictReader(io.StringIO(node.cli("query", "--format", "csv").stdout.decode()))}
    expect_equal((rows["rest"]["extra"], rows["beat"]["type"], rows["bare"]["price"]), (REST, "heartbeat", ""), "CSV")
    expect_equal(node.cli("query", "--source", "feed", "--order", "log", "--shape", "original").stdout.decode()
                 .splitlines()[2:], list(WHOLE.values()), "the producers' own objects")


def test_printers_do_not_depend_on_fresh_memory(monkeypatch):
    monkeypatch.setenv("MALLOC_PERTURB_", "85")
    for command in (("query",), ("tail", "--from", "first", "--no-follow"), ("get", "--source", "feed", "rest"),
                    ("get", "--json", "--source", "feed", "rest")):
        expect(b"4711" in node.cli(*command).stdout, command)


@pytest.mark.parametrize("printer, reader", [(("query", "--json"), "--json"), (("query", "--format", "csv"), "--csv"),
                                             (("tail", "--from", "first", "--no-follow", "--json"), "--json")])
def test_a_printed_event_is_a_duplicate(printer, reader):
    said = node.cli("send", "--address", "127.0.0.1:%d" % node.port, "--json-summary", reader, "-",
                    text=node.cli(*printer, "--source", "feed").stdout).stdout
    expect_equal(json.loads(said)["duplicates"], 8, "duplicates")


def test_duplicates_are_found_by_meaning():
    other = (r'{"none":null, "née":"a\u000ab", "legs":[{"to":"x","n":1.00},{"n":0.2e1,"to":"y"}],'
             r'"fee":1.00000000000000000000001e-1, "\u0061ccount":{"tags":["a","b"],"id":4711}}')
    later = whole("beat", kind=ev.OTHER, type="heartbeat", timestamp_assigned=True, when=now_ns + 1)
    expect_equal(send(event("rest", other), later).duplicates, 2, "duplicates")
    for a, b in ('"a","b"', '"b","a"'), ("001e", "002e"), ("4711", '"4711"'), ('"none":null, ', ""), ("null", "false"):
        expect_equal(only_reason(send(event("rest", other.replace(a, b)))), {"ID_CONFLICT"}, b)
    for changed in (event("rest"), event("rest", REST, is_whole=True), event("rest", REST, when=now_ns + 1),
                    whole("order", kind=ev.OTHER, type="Order", envelope=ENVELOPE),
                    whole("order", kind=ev.OTHER, type="Order Placed", envelope=ENVELOPE.replace("r2", "r3"))):
        expect_equal(only_reason(send(changed)), {"ID_CONFLICT"}, changed)


def test_incomplete_events_are_found_and_count_in_no_bar():
    expect_equal(found("--type", "trade"), ["plain", "rest", "priced", "bare"], "trades")
    expect_equal(found("--type", "heartbeat", "--type", "quote"), ["quote", "beat"], "by name")
    expect_equal(found("--type", "_other", "--type", "heartbeat"), ["beat", "order"], "all unknown types")
    expect_equal(found("--where", '{"type": ["Order Placed"]}'), ["order"], "by a pattern")
    expect_equal([e["id"] for e in exact(ask("/events?type=heartbeat"))["events"]], ["beat"], "over HTTP")
    tail = node.cli("tail", "--from", "first", "--no-follow", "--type", "heartbeat").stdout.decode().splitlines()
    expect(len(tail) == 1 and " heartbeat feed/beat " in tail[0], tail)
    expect({"type": "_other", "events": 2} in query("--group-by", "type"), "the count")
    for more in (), ("--where", '{"symbol": ["AAA"]}'):  # from the index, and from the events
        expect_equal([(b["low"], b["volume"], b["trades"]) for b in query("--bars", "1m", *more)],
                     [(Decimal("10.5"), 9, 3)], "bars")


@pytest.mark.parametrize("pattern, wanted", [
    ({"extra": {"account": {"tags": ["b"]}}}, ["rest"]),
    ({"extra.fee": [{"numeric": [">", 0.1]}], "extra.née": ["a\nb"], "extra.none": [None]}, ["rest"]),
    ({"extra": {"legs": {"n": [1], "to": ["y"]}}}, []),
    ({"extra": {"legs": {"n": [2], "to": ["y"]}}}, ["rest"]),
    ({"type": ["trade"], "extraIsWhole": [{"exists": False}]}, ["plain", "rest"]),
    (json.loads(PATTERN), ["plain", "rest", "priced", "bare", "quote", "book"]),
    ({"detail": {"ticker": ["AAA"], "timestamp": ["own"], "ingestionId": [{"exists": True}]}}, ["priced"]),
    ({"detail": {"price": [10.5], "extra": {"account": {"id": [4711]}}}}, ["rest"]),
    ({"source": ["shop"], "resources": ["r2"], "time": [{"prefix": "2020"}]}, ["order"]),
], ids=range(9))
def test_patterns_reach_into_them(pattern, wanted):
    text = json.dumps(pattern)
    expect_equal(found("--where", text), wanted, "a query")
    with subscribed(node, pattern=text, from_first=True, to_now=True) as s:
        expect_equal([e.id.decode() for e in read_to_end(s)], wanted, "a subscription")


def test_the_envelope_follows_the_settings():
    node.cli("config", "set", "envelope.account", "111111111111")
    flat, wrapped = query("--order", "log"), query("--order", "log", "--shape", "envelope")
    expect_equal(wrapped[0]["detail"], flat[0], "the detail of an event without the producer's object")
    expect_equal(wrapped[6], {
        "version": "0", "id": "beat", "detail-type": "market.event", "source": "market.data", "account": "111111111111",
        "time": flat[6]["receiveTime"][:19] + "Z", "region": "local", "resources": [],
        "detail": {"type": "heartbeat", "n": 17, "timestamp": flat[6]["receiveTime"][:23] + "Z",
                   "ingestionId": "beat"}}, "the envelope")
    expect_equal(exact(ask("/events?shape=envelope&order=log&source=feed"))["events"], wrapped, "over HTTP")
    lines = ask("/subscribe?" + urlencode({"shape": "envelope", "from": "first", "to": "now", "format": "ndjson",
                                           "where": '{"account": ["111111111111"], "source": ["shop"]}'}))
    expect_equal([exact(line) for line in lines.splitlines()], wrapped[7:], "a subscription")


def set_rule(name, events, **keys):
    node.cli("rule", "set", name, "--file", "-", "--from", "first", text=json.dumps(keys).encode())
    reaches(node, name, delivered=events)


def test_rules_see_and_deliver_the_envelope():
    rules = {"design": ({"pattern": json.loads(PATTERN)}, 6),
             "shop": ({"pattern": {"source": ["shop"]}, "shape": "envelope"}, 1),
             "own": ({"pattern": {"type": ["heartbeat"]}, "shape": "original"}, 1)}
    for name, (keys, n) in rules.items():
        set_rule(name, n, target={"file": name}, **keys)
        tried = node.json("rule", "test", name)
        expect_equal(tried["events"], n, "events in the trial of " + name)
        expect_equal(tried["samples"][0].keys(), in_file(node, name)[0].keys(), "the shape of its samples")
    expect_equal([e["detail"]["type"] for e in in_file(node, "design")], ["trade"] * 4 + ["quote", "orderbook"], "all")
    expect_equal(in_file(node, "shop")[0]["resources"], ["r1", "r2"], "resources")
    expect_equal(in_file(node, "own"), [json.loads(WHOLE["beat"])], "the original")


def test_templates_reach_into_them():
    body = '{"tag": {{extra.account.tags.1}}, "fee": "{{extra.fee}}", "legs": {{extra.legs}}, "no": {{extra.a.b}},' \
           ' "kind": {{detail-type}}, "price": {{detail.price}}}'
    node.cli("config", "set", "type.filled", "64")
    set_rule("filled", 1, pattern={"type": ["trade"], "extra.account.id": [4711]},
             target={"log": "filled", "body": body})
    expect_equal(json.loads(node.json("query", "--type", "filled")["body"]),
                 {"tag": "b", "fee": "0.100000000000000000000001", "no": None, "price": 10.5,
                  "legs": json.loads(REST)["legs"], "kind": "market.event"}, "the body")


def test_a_replay_takes_the_envelopes_pattern():
    path = os.path.join(WORK, "replayed.jsonl")
    node.cli("replay", "--from", "1h ago", "--where", PATTERN, "--target", path)
    with open(path, encoding="utf-8") as f:
        expect_equal([exact(line).get("extra") for line in f][:3], [None, exact(REST), exact(WHOLE["priced"])], "extra")


def strict(ident, extra):
    return b'{"type":"trade","source":"big","id":"%s","timestamp":%d,"price":1,"size":0,"extra":%s}' % (
        ident, now_ns, extra)


@pytest.mark.parametrize("text, words", [
    (b'{"a":1,"\\u0061":2}', "twice"), (b'{"a":' * 49 + b"1" + b"}" * 49, "48 deep"), (b'{"a":"\xff"}', "UTF-8"),
    (b'[1]', "JSON object"), (b'{"a":NaN}', "a value must come here"), (b'{"a":"\\ud800"}', "half")], ids=range(6))
def test_bad_json_is_refused_on_every_way(text, words):
    raw = event("bad", "x" * len(text)).replace(b"x" * len(text), text)
    expect_equal(only_reason(send(raw)), {"EXTRA_INVALID"}, "over TCP")
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as s:
        s.settimeout(WAIT_S)
        s.sendto(batch_bytes([raw], seq=1, receipt=True), ("127.0.0.1", node.port))
        expect_equal(only_reason(wire.Receipt.FromString(s.recv(2000))), {"EXTRA_INVALID"}, "over UDP")
    answer = ask("/ingest", strict(b"bad", text), status=400)
    expect(words in answer, answer)


def test_only_the_whole_object_excuses_an_incomplete_event():
    for raw, reason in ((event("x", "{}", price=0), "TYPE_DETAIL_MISMATCH"),
                        (event("x", kind=ev.OTHER, price=0), "TYPE_UNKNOWN"),
                        (event("x", "{}", kind=ev.OTHER, price=0, type="a"), "EXTRA_INVALID"),
                        (event("x", "{}", kind=ev.OTHER, price=0, type="Trade", is_whole=True), "EXTRA_INVALID"),
                        (event("x", "{}", kind=ev.OTHER, is_whole=True), "TYPE_DETAIL_MISMATCH"),
                        (event("x", "{}", type="a", is_whole=True), "EXTRA_INVALID")):
        expect_equal(only_reason(send(raw)), {reason}, raw)
    expect("has no price" in ask("/ingest", strict(b"x", b"{}").replace(b'"price":1,', b""), status=400), "a trade")
    ask("/ingest", strict(b"x", b"{}").replace(b'"trade"', b'"heartbeat"').replace(b'"price":1,"size":0,', b""),
        status=400)


def test_they_may_fill_an_event():
    node.cli("config", "set", "event.bytes_max", "60000")
    many = json.dumps({"%x" % i: 0 for i in range(6600)}, separators=(",", ":")).encode()
    controls = b'{"a":"' + b"\x7f" * 59900 + b'"}'
    ask("/ingest", strict(b"many", many))
    ask("/ingest", strict(b"controls", controls))
    back = exact(ask("/events?source=big&order=log&shape=envelope"))["events"]
    expect_equal([e["detail"]["extra"] for e in back], [exact(many), exact(controls)], "what comes back")
    backwards = json.dumps(dict(reversed(exact(many).items())), separators=(",", ":")).encode()
    expect("duplicate" in ask("/ingest", strict(b"many", backwards)), "in another order")
