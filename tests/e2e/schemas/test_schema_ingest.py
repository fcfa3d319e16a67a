"""test_schema_ingest.py - a body that does not fit is refused with its field's name, and exports can be sent again."""
import json
import os
import socket
import time
from typing import Any

import requests

from rule_rig import put, reaches
from schema_rig import FIRM, Proto, event, execution
from sluice_cluster import Cluster
from sluice_node import (WAIT_S, WORK, Node, batch_bytes, ev, expect, expect_equal, field, fields_of, free_port,
                         number_field, stored, trade,
                         wire)

NOT_UTF8, SENTENCE = b"\x0a\x01\xff", "execution.account is not UTF-8"
NO_BODY = "execution needs its protobuf message as the body; other members or columns do not make one"
NOW = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
ORDER = """syntax = "proto3";
package firm;
message Order { string id = 1; string symbol = 2; optional string note = 3; string region = 4; int32 qty = 5; }
"""


def send(node: Node, text: str, *options: str, code: int | None = 0) -> Any:
    """Returns the summary, or the errors if it is to fail."""
    with open(path := os.path.join(WORK, "rows-%d" % time.time_ns()), "w", encoding="utf-8", newline="") as f:
        f.write(text)
    words = [w.replace("FILE", path) for w in options] if "FILE" in options else [path, *options]
    done = node.cli("send", *words, "--address", "127.0.0.1:%d" % node.port, "--json-summary", code=code)
    return done.stderr.decode() if code != 0 else json.loads(done.stdout)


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
                         (2, [(1, wire.BODY_INVALID, SENTENCE), (2, wire.BODY_INVALID, NO_BODY),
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
            reply = post(url, batch_bytes([bad] * n), "application/x-protobuf")
            first = reply.json()["events"][0]
            expect_equal((reply.status_code, first["reason"], first["detail"]), (400, "body_invalid", SENTENCE), "HTTP")
        row = {"type": "execution", "source": "oms", "id": "raw", "timestamp": NOW, "bodyBase64": "CgH/"}
        rejects = os.path.join(WORK, "rejects")
        expect(SENTENCE in send(node, json.dumps(row), "--rejects", rejects, code=1), "send names the field")
        with open(rejects, encoding="utf-8") as f:
            expect_equal(json.load(f)["detail"], SENTENCE, "its rejects")
        expect(SENTENCE in node.cli("refused").stdout.decode(), "the sample names the field")
        node.stop()
        node.start()
        expect('"body_invalid"' in json.dumps(node.ledger()), "the ledger keeps the reason, and balances")


def test_too_long() -> None:
    """the receipt names the limit of the body, or else that of the event"""
    with Node("long") as node:
        number = Proto().register(node)
        with node.stream() as s:
            r = s.batch([event(number, field(12, b"x" * n), "e") for n in (17000, 16370)])
        expect_equal([(x.reason, x.detail, x.HasField("first")) for x in r.exceptions],
                     [(wire.DECODE_BOUNDS, "the body has more than the limit of 16384 bytes", False),
                      (wire.DECODE_BOUNDS, "the event has more than 16384 bytes (event.bytes_max)", False)], "receipt")


def test_each_fault() -> None:
    """and the bodies that only look like one, such as those of a newer producer"""
    firm = Proto("""syntax = "proto3"; import "google/protobuf/timestamp.proto";
        import "google/protobuf/duration.proto"; import "google/protobuf/wrappers.proto";
        message Wide { %s }
        message M { int32 i = 1; oneof o { int64 a = 2; string b = 3; } map<string, int32> m = 4;
                    google.protobuf.Timestamp t = 5; repeated fixed32 r = 6; repeated Wide w = 7;
                    google.protobuf.Duration d = 8; google.protobuf.Int32Value v = 9;
                    repeated google.protobuf.StringValue s = 10; }"""
                 % "".join("int32 f%d = %d;" % (n, n) for n in range(1, 101)))
    key = field(4, field(1, b"k"))
    cases = [(number_field(1, 2**31), "t.i is outside the range of int32"), (number_field(1, 2**64 - 2**31), ""),
             (number_field(1, 1) * 2, "t.i is there twice"), (number_field(2, 1) + number_field(1, 1), ""),
             (number_field(2, 0) + field(3, b""), "t.b is there beside another member of its oneof"),
             (key + number_field(1, 1) + key, "t.m has a key twice"), (key + field(4, b""), ""),
             (field(4, b"") + field(4, field(1, b"")), "t.m has a key twice"),
             (field(5, number_field(2, 10**9)), "t.t is outside the range of Timestamp"), (field(5, b""), ""),
             (field(6, b"abc"), "t.r is encoded as another type than fixed32"), (field(6, b"abcd") + b"\x35abcd", ""),
             (number_field(6, 1), "t.r is encoded as another type than fixed32"), (number_field(99, 1) * 2, ""),
             (field(7, b"") * 328, "t.w has too many values"), (field(7, b"") * 320, ""),
             (b"\x08", "t is not valid protobuf"), (field(3, "größe\0".encode()), ""),
             (b"\x5b" * 100 + b"\x5c" * 100, ""), (b"\x5b" * 101 + b"\x5c" * 101, "t is not valid protobuf"),
             (b"\x5b\x64", "t is not valid protobuf"), (b"\x5b", "t is not valid protobuf"),
             (b"\x5c", "t is not valid protobuf"), (b"\x0b\x0c", "t.i is encoded as another type than int32"),
             (b"\x33\x34", "t.r is encoded as another type than fixed32"),
             (field(8, number_field(1, 2**63 // 10**9)), ""), (field(8, b""), ""),
             *((field(8, value), "t.d is outside the range of Duration") for value in (
                 number_field(1, 2**63 // 10**9 + 1), number_field(2, 10**9),
                 number_field(1, 1) + number_field(2, 2**64 - 1))),
             *((field(9, value), "t.v is outside the range of Int32Value") for value in (
                 number_field(1, 2**31), field(1, b"a"), number_field(2, 1), number_field(1, 1) * 2, b"\x08")),
             (number_field(9, 1), "t.v is encoded as another type than Int32Value"), (field(9, b""), ""),
             (field(10, b"") + field(10, field(1, b"\xff")), "t.s is not UTF-8")]
    with Node("faults") as node:
        number = firm.register(node, "t", "M")
        with node.stream() as s:
            r = s.batch([event(number, body, "e%d" % n) for n, (body, _) in enumerate(cases)])
        expect_equal({x.position: x.detail for x in r.exceptions},
                     {n: said for n, (_, said) in enumerate(cases) if said}, "the sentences")


def test_follower() -> None:
    """a follower names the field, too, and a long path loses its beginning"""
    long = "a" * 60
    firm = Proto('syntax = "proto3"; package firm; message In { bool %s = 1; } message Execution { In %s = 1; }'
                 % (long, long))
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


def test_fields_in_place_of_a_body() -> None:
    """they are refused, and never kept in `extra` or in attributes, where no query for them would look"""
    url = "127.0.0.1:%d" % free_port()
    with Node("rows", http__listen=url) as node:
        Proto().register(node)
        row = json.dumps({"type": "execution", "source": "oms", "id": "e", "timestamp": NOW, "execution": {"qty": 1}})
        table = "type,source,id,timestamp,account\nexecution,oms,e,%s,A\n" % NOW
        for text, options in ((row, ""), (row, "--json FILE"), (row, "--format open"), (table, "--other-columns keep")):
            said = send(node, text, *options.split(), code=None)
            expect("protobuf message" in said, options, said)
        for query in "", "?format=open":
            answer = post(url, row, "application/json", query)
            expect(answer.status_code >= 400 and "protobuf message" in answer.text, answer.text)
        expect_equal(list(node.tail()), [], "what is stored")


def test_exports() -> None:
    """an export of several types gives the same events again, also with fields that the schema lacks"""
    firm, order, url = Proto(), Proto(ORDER), "127.0.0.1:%d" % free_port()
    later = Proto(FIRM.replace("bytes token = 12;", "bytes token = 12; string new = 13;"))["firm.Execution"]
    with Node("exports", http__listen=url) as node:
        number, orders = firm.register(node), order.register(node, "order", "firm.Order")
        make = firm["firm.Execution"]
        messages = [execution(firm, 1), make(),
                    make(account="=1+2", order_id="'=x", price=float("-inf"), side=-7, trader=0),
                    make(account=' a,"b"\r\n\0 ', leg={}, sent={"seconds": -62135596800}, qty=-2**63),
                    later(qty=1, new="n"), make(fills=[1] * 16000)]
        events = [event(number, m, "e%d" % n) for n, m in enumerate(messages)] + [trade("oms", b"t")] + [
            event(orders, order["firm.Order"](**fields), "o%d" % n)
            for n, fields in enumerate([{"note": ""}, {"qty": 1}])]
        stored(node.port, events)
        for options in ["csv"], ["csv", "--verbatim"], ["json"]:
            text = node.cli("query", "--format", *options).stdout.decode()
            expect_equal(send(node, text)["duplicates"], len(events), options)
        answer = post(url, text.encode(), "application/x-ndjson")
        expect_equal(answer.json().get("duplicates"), len(events), answer.text[:300])


def test_rule() -> None:
    """a rule stores nothing in a type with a schema"""
    with Node("rule") as node:
        Proto().register(node)
        put(node, "made", "feed", {"log": "execution", "body": '{"qty": 5}'}, pattern={"type": ["trade"]})
        stored(node.port, [trade("feed", b"1")])
        reaches(node, "made", failed=1)
        expect_equal(len(list(node.tail())), 1, "events")
