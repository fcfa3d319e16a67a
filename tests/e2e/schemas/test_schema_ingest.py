"""test_schema_ingest.py - a body that does not fit is refused with its field's name, and JSON and CSV make bodies.

Google's library says which bytes a body has. test_body_encode.c has the single values.
"""
import json
import os
import socket
import time
from typing import Any

import requests
from google.protobuf import json_format

from rule_rig import put, reaches
from schema_rig import FIRM, Proto, event, execution
from sluice_cluster import Cluster
from sluice_node import (WAIT_S, WORK, Node, batch_bytes, ev, expect, expect_equal, fields_of, free_port, stored, trade,
                         wait_until, wire)

NOT_UTF8, SENTENCE = b"\x0a\x01\xff", "execution.account is not UTF-8"
NOW = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
ORDER = """syntax = "proto3";
package firm;
message Order { string id = 1; string symbol = 2; optional string note = 3; string region = 4; int32 qty = 5; }
"""


def bodies(node: Node, source: str) -> list[bytes]:
    events = [ev.Event.FromString(raw) for _, _, raw in node.tail()]
    expect(not any(e.HasField("extra") or e.attributes for e in events if e.source == source), "nothing is left over")
    return [e.custom.body for e in events if e.source == source]


def send(node: Node, text: str, *options: str, code: int = 0) -> Any:
    """Returns the summary, or the errors if it is to fail."""
    with open(path := os.path.join(WORK, "rows-%d" % time.time_ns()), "w", encoding="utf-8", newline="") as f:
        f.write(text)
    words = [w.replace("FILE", path) for w in options] if "FILE" in options else [path, *options]
    done = node.cli("send", *words, "--address", "127.0.0.1:%d" % node.port, "--json-summary", code=code)
    return done.stderr.decode() if code else json.loads(done.stdout)


def post(url: str, body: str | bytes, kind: str, query: str = "") -> requests.Response:
    return requests.post("http://%s/ingest%s" % (url, query), data=body, headers={"Content-Type": kind}, timeout=WAIT_S)


def test_refusals() -> None:
    """each transport names the field, within the size of its receipt, and stores the other events"""
    firm, url = Proto(), "127.0.0.1:%d" % free_port()
    with Node("refusals", http__listen=url) as node:
        node.set("type.execution", "64")
        stored(node.port, [event(64, NOT_UTF8, "early")])
        number = firm.register(node)
        bare = ev.Event(type=number, source="oms", id=b"bare", timestamp_ns=time.time_ns()).SerializeToString()
        good, bad = event(number, execution(firm, 1), "good"), event(number, NOT_UTF8, "bad")
        with node.stream() as s:
            r = s.batch([good, bad, bare, trade("oms", b"t"), event(number, b"\x30\x02", "range")])
            expect_equal((r.accepted, [(x.position, x.reason, x.detail) for x in r.exceptions]),
                         (3, [(1, wire.BODY_INVALID, SENTENCE),
                              (4, wire.BODY_INVALID, "execution.is_final is outside the range of bool")]), "receipt")
            expect_equal(s.batch([bad]).exceptions[0].detail, SENTENCE, "a batch of one")
            reordered = b"".join([fields_of(good)[0], *reversed(fields_of(good)[1:])])
            r = s.batch([reordered, bad])
            expect_equal((r.duplicates, r.exceptions[1].detail), (1, SENTENCE), "a receipt that waits for a comparison")
            details = [x.detail for x in s.batch([bad] * 1024).exceptions]
            expect(details[:500] == [SENTENCE] * 500 and details[-1] == "", "as many as fit")
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as udp:
            udp.settimeout(WAIT_S)
            for n in (1, 2, 30):
                udp.sendto(asked := batch_bytes([event(number, NOT_UTF8, "u%030d" % n)] * n, n, True),
                           ("127.0.0.1", node.port))
                r = wire.Receipt.FromString(answer := udp.recv(2000))
                expect(len(answer) <= len(asked) and len(r.exceptions) == n and r.exceptions[0].detail == SENTENCE, r)
        for n in (1, 1000):
            answer = post(url, batch_bytes([bad] * n), "application/x-protobuf")
            first = answer.json()["events"][0]
            expect_equal((answer.status_code, first["reason"], first["detail"]), (400, "body_invalid", SENTENCE), "HTTP")
        row = {"type": "execution", "source": "oms", "id": "raw", "timestamp": NOW, "bodyBase64": "CgH/"}
        rejects = os.path.join(WORK, "rejects")
        expect(SENTENCE in send(node, json.dumps(row), "--rejects", rejects, code=1), "send names the field")
        with open(rejects, encoding="utf-8") as f:
            expect_equal(json.load(f)["detail"], SENTENCE, "its rejects")
        expect(SENTENCE in node.cli("refused").stdout.decode(), "the sample names the field")
        node.stop()
        node.start()
        expect('"body_invalid"' in json.dumps(node.ledger()), "the ledger keeps the reason, and balances")


def test_follower() -> None:
    """a follower names the field, too, and a long path loses its beginning"""
    long = "a" * 60
    firm = Proto('syntax = "proto3"; package firm; message In { bool %s = 1; } message Execution { In %s = 1; }' % (long, long))
    cluster = Cluster("follower", 3, tls=False)
    cluster.start()
    cluster.init(1)
    cluster.healthy()
    number = firm.register(cluster.leader())
    cluster.together()
    with next(m for m in cluster if m is not cluster.leader()).stream() as s:
        bad = event(number, b"\x0a\x02\x08\x02", "bad")
        r = s.batch([event(number, b"", "good"), bad])
        for detail in (r.exceptions[0].detail, s.batch([bad]).exceptions[0].detail):
            expect(detail.startswith("...") and detail.endswith("aaa is outside the range of bool"), detail)
        expect_equal(r.accepted, 1, "the other event")
    cluster.stop()


def test_json_and_csv() -> None:
    """every spelling gives the bytes that Google's serializer writes"""
    firm, url = Proto(), "127.0.0.1:%d" % free_port()
    with Node("rows", http__listen=url) as node:
        firm.register(node)
        messages = [execution(firm, n) for n in range(4)]
        objects, wanted = [json_format.MessageToDict(m) for m in messages], [m.SerializeToString() for m in messages]

        def lines(source: str) -> str:
            return "".join(json.dumps({"type": "execution", "source": source, "id": "e%d" % n, "timestamp": NOW,
                                       "execution": o}) + "\n" for n, o in enumerate(objects))
        expect_equal(post(url, lines("http"), "application/x-ndjson").status_code, 200, "status")
        send(node, lines("file"))
        send(node, lines("strict"), "--json", "FILE")
        node.cli("send", "-", "--address", "127.0.0.1:%d" % node.port, text=lines("pipe").encode())
        bare = "".join(json.dumps({"timestamp": NOW, **o}) + "\n" for o in objects)
        send(node, bare, "--type", "execution", "--source", "bare")
        expect_equal(send(node, bare, "--type", "execution", "--source", "bare", "--restart")["duplicates"], 4, "again")
        for source in ("http", "file", "strict", "pipe", "bare"):
            expect_equal(bodies(node, source), wanted, source)

        make = firm["firm.Execution"]
        wanted = [m.SerializeToString() for m in (make(account=" A", qty=5, side=1, leg={"price": 1.5}, fills=[1, -2]),
                                                  make(account="B", qty=6), make(account="B", qty=7))]
        rows = '%s," A",5,buy,1.5,"[1,-2]"\n%s,B,6.0,,,\n%s,B,7,,,\n' % (NOW, NOW, NOW)
        paths = "timestamp," + ",".join("execution." + c for c in "account qty side leg.price fills".split()) + "\n"
        send(node, "timestamp,Account,qty,side,leg.price,fills\n" + rows, "--type", "execution", "--source", "csv")
        send(node, paths + rows, "--csv", "FILE", "--type", "execution", "--source", "paths", "--row-ids")
        table = "type,source," + paths + "".join("execution,table,%s\n" % row for row in rows.splitlines())
        expect_equal(post(url, table, "text/csv").status_code, 200, "status")
        for source in ("csv", "paths", "table"):
            expect_equal(bodies(node, source), wanted, source)
        send(node, "timestamp;qty;price\n%s;1.500;1.187,25\n" % NOW, "--type", "execution", "--source", "comma", "--decimal-comma")
        expect_equal(bodies(node, "comma"), [make(qty=1500, price=1187.25).SerializeToString()], "a decimal comma")
        expect_equal(post(url, "type,price\ntrade,1\n", "text/csv").status_code, 415, "a table of trades")

        expect_equal(post(url, lines("x"), "application/x-ndjson", "?format=open").status_code, 200, "a mapping")
        expect_equal([ev.Event.FromString(raw).custom.body for _, _, raw in node.tail()][-4:],
                     [m.SerializeToString() for m in messages], "a mapping's bodies")


def test_wrong_rows() -> None:
    """a wrong or ambiguous name is refused, and never kept beside the body"""
    firm, order = Proto(), Proto(ORDER)
    with Node("wrong") as node:
        firm.register(node)
        order.register(node, "order", "firm.Order")
        head = '{"type":"execution","timestamp":"%s",' % NOW
        for text, options, said in [
                (head + '"execution":{"qyt":1}}', [], 'execution has no field "qyt"; the nearest one is qty'),
                (head + '"qty":1,"acount":"A"}', [], 'execution has no field "acount"'),
                (head + '"execution":{"qty":1.5}}', [], "execution.qty is not a whole number"),
                (head + '"execution":{"qty":1},"bodyBase64":"IAI="}', [], "does not have the values of execution"),
                (head + '"qty":1}', ["--only", "qty=1"], "--only does not apply"),
                ('{"id":"1","qty":1}', ["--type", "order", "--now"], "may be the event's or its message's"),
                ("timestamp,qty,acount\n%s,1,A\n" % NOW, ["--type", "execution"], '"acount" is no field'),
                ('timestamp,price\n%s,"1,412"\n' % NOW, ["--type", "execution"], "--thousands"),
                ("type,timestamp,execution.qyt\nexecution,%s,1\n" % NOW, [], 'has no field "qyt"'),
                ("type,timestamp,execution.qty\norder,%s,1\n" % NOW, [], "is not of that type"),
                ("timestamp,id,qty\n%s,1,1\n" % NOW, ["--type", "order"], "--map id=order.id")]:
            error = send(node, text, *options, code=4)
            expect(said in error, said, error)
        expect_equal(list(node.tail()), [], "what is stored")
        send(node, "timestamp,id,symbol,n\n%s,7,AAPL,3\n" % NOW, "--type", "order", "--source", "both", "--map", "id=id",
             "--map", "n=qty")
        e = ev.Event.FromString(next(node.tail())[2])
        expect_equal((e.id, e.symbol, e.custom.body),
                     (b"7", "AAPL", order["firm.Order"](id="7", symbol="AAPL", qty=3).SerializeToString()), "both")
        send(node, "timestamp,id,qty\n%s,8,3\n" % NOW, "--type", "order", "--source", "one", "--map", "id=order.id")
        expect_equal(bodies(node, "one"), [order["firm.Order"](id="8", qty=3).SerializeToString()], "the message's")
        send(node, '{"type":"order","source":"added","id":"1","timestamp":"%s","order":{"region":"EU"}}' % NOW)
        node.cli("schema", "delete", "order", "--yes")
        Proto(ORDER.replace("string id = 1; ", "")).register(node, "other", "firm.Order")
        send(node, '{"type":"other","source":"added","id":"2","timestamp":"%s","region":"EU"}' % NOW, "--json", "FILE")
        expect_equal(bodies(node, "added"), [b"\x22\x02EU"] * 2, "a field that is named like a member of exports")


def test_exports() -> None:
    """an export of several types gives the same events again, also with fields that the schema lacks"""
    firm, order, url = Proto(), Proto(ORDER), "127.0.0.1:%d" % free_port()
    later = Proto(FIRM.replace("bytes token = 12;", "bytes token = 12; string new = 13;"))["firm.Execution"]
    with Node("exports", http__listen=url) as node:
        number, orders = firm.register(node), order.register(node, "order", "firm.Order")
        make = firm["firm.Execution"]
        messages = [execution(firm, 1), make(), make(account="=1+2", order_id="'=x", price=float("-inf"), side=-7, trader=0),
                    make(account=' a,"b"\r\n\0 ', leg={}, sent={"seconds": -62135596800}, qty=-2**63), later(qty=1, new="n"),
                    make(fills=[1] * 16000)]
        events = [event(number, m, "e%d" % n) for n, m in enumerate(messages)] + [trade("oms", b"t")] + [
            event(orders, order["firm.Order"](**fields), "o%d" % n) for n, fields in enumerate([{"note": ""}, {"qty": 1}])]
        stored(node.port, events)
        for options, kind in ((["json"], "application/x-ndjson"), (["csv"], "text/csv"), (["csv", "--verbatim"], "text/csv")):
            text = node.cli("query", "--format", *options).stdout.decode()
            expect_equal(send(node, text)["duplicates"], len(events), options)
            expect_equal(post(url, text.encode(), kind).json().get("duplicates"), len(events), options)


def test_rule() -> None:
    """a rule's JSON becomes a body of its target's type, and a rule without one stores nothing"""
    firm, trades = Proto(), {"type": ["trade"]}
    with Node("rule") as node:
        firm.register(node)
        put(node, "made", "feed", {"log": "execution", "body": '{"account": "{{symbol}}", "qty": 5}'}, pattern=trades)
        put(node, "copied", "feed", {"log": "execution"}, pattern=trades)
        stored(node.port, [sent := trade("feed", b"1")])
        wait_until(lambda: len(list(node.tail())) == 2, "the rule's event")
        expect_equal(ev.Event.FromString(list(node.tail())[1][2]).custom.body,
                     firm["firm.Execution"](account=ev.Event.FromString(sent).symbol, qty=5).SerializeToString(), "body")
        reaches(node, "copied", failed=1)
        expect_equal(len(list(node.tail())), 2, "events")
