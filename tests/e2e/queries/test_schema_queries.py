"""test_schema_queries.py - the fields of a schema in JSON, CSV, patterns, counts, the latest events and rules. Google's
protobuf library says what the values are."""
import base64
import collections
import csv
import glob
import http.client
import io
import json
import math
import random
import urllib.parse
import urllib.request
from collections.abc import Iterator
from decimal import Decimal
from typing import Any

import pytest
from google.protobuf import json_format
from google.protobuf.descriptor import FieldDescriptor as Field

import arrow_reader
from openapi import check_response
from random_schema import MESSAGE, Digits, Time, as_json, is_map, is_single, random_message, random_proto, values
from rule_rig import lines, reaches
from schema_rig import FIRM, Proto, event, execution
from sluice_node import (SEED, Node, Stream, ev, expect, expect_equal, field, free_port, number_field, stored, trade,
                         wait_until)
from target_servers import Webhook

NUMBER = 70
Row = dict[str, Any]


def store(node: Node, events: list[bytes]) -> None:
    with Stream(node.port) as s:
        for at in range(0, len(events), 20):
            wait_until(lambda: s.batch(events[at:at + 20]).refused == 0, "a batch is stored")


def query(node: Node, *words: str) -> list[Row]:
    """Numbers with a point keep their digits."""
    text = node.cli("query", "--json", *words).stdout
    return [json.loads(line, parse_float=Decimal) for line in text.splitlines()]


def ids(node: Node, pattern: Any, *words: str) -> list[str]:
    return [row["id"] for row in query(node, "--where", json.dumps(pattern), "--columns", "id", *words)]


# --- random schemas --------------------------------------------------------------------------------------------------


def leaves(message: Any, path: tuple[str, ...] = (), in_list: bool = False) -> Iterator[tuple[tuple[str, ...], bool]]:
    """The paths of the scalars outside of maps, and whether they are in a list."""
    for f in message.fields:
        is_list = in_list or f.label == Field.LABEL_REPEATED
        if is_single(f):
            yield (*path, f.name), is_list
        elif not is_map(f):
            yield from leaves(f.message_type, (*path, f.name), is_list)


def found_at(value: Any, path: tuple[str, ...]) -> list[Any]:
    if isinstance(value, list):
        return [inner for entry in value for inner in found_at(entry, path)]
    return [value] if not path else found_at(value[path[0]], path[1:]) if path[0] in value else []


def is_number(value: Any) -> bool:
    return isinstance(value, (int, Decimal)) and not isinstance(value, bool)


def cell_of(value: Any) -> Any:
    return value if isinstance(value, str) or is_number(value) else json.dumps(value)


def check_field(node: Node, rng: random.Random, wanted: dict[str, Row], path: tuple[str, ...], in_list: bool) -> None:
    name, have = ".".join(("thing", *path)), {ident: found_at(row, path) for ident, row in wanted.items()}
    seen = [value for found in have.values() for value in found]
    named = [value for value in seen if not isinstance(value, Digits)]  # a pattern cannot have an unknown enum value
    sample = rng.choice(named) if named else None
    written = str(sample) if is_number(sample) else json.dumps(sample)
    questions = [('{"exists": false}', lambda found: not found)]
    if named:
        questions.append((written, lambda found: sample in found))
    if is_number(sample):
        questions.append(('{"numeric": [">", %s]}' % written,
                          lambda found: any(x == "Infinity" or is_number(x) and x > sample for x in found)))
    for condition, holds in questions:
        rows = query(node, "--type", "thing", "--columns", "id", "--where", '{"%s": [%s]}' % (name, condition))
        expect_equal([row["id"] for row in rows], [i for i, found in have.items() if holds(found)], name + condition)
    if in_list:
        return
    expect_equal(query(node, "--type", "thing", "--columns", "id," + name),
                 [{"id": i, **{name: x for x in found}} for i, found in have.items()], name)
    text = node.cli("query", "--type", "thing", "--format", "csv", "--verbatim",
                    "--columns", "id," + name).stdout.decode()
    for (_, cell), found in zip(list(csv.reader(io.StringIO(text, newline="")))[1:], have.values(), strict=True):
        expect_equal(Decimal(cell) if found and is_number(found[0]) else cell, cell_of(found[0]) if found else "", name)
    if all(len(str(value).encode()) <= 80 for value in seen):
        groups: collections.Counter[Any] = collections.Counter()
        for row in query(node, "--group-by", name):
            groups[row[name]] += row["events"]  # the two zeros are equal here
        expect_equal(groups, collections.Counter(found[0] if found else None for found in have.values()), name)


@pytest.mark.parametrize("round_", range(4))
def test_random_messages_have_the_values_of_googles_library(round_: int) -> None:
    """in the open segment, in indexes and in packs; the schema comes after the events"""
    rng = random.Random(SEED * 10 + round_)
    firm = Proto(random_proto(rng, [12, 25, 40, 25][round_], is_proto2=round_ == 3))
    messages = {"e%d" % n: random_message(rng, firm[MESSAGE]) for n in range(6000)}
    wanted = {ident: as_json(values(m), m.DESCRIPTOR) for ident, m in messages.items()}
    fields = list(leaves(firm[MESSAGE].DESCRIPTOR))
    events = [raw for n, (ident, m) in enumerate(messages.items())
              for raw in [event(NUMBER, m, ident, symbol="S%d" % (n % 7)), trade("t", ident.encode(), n)][:1 + n % 2]]
    node = Node("random%d" % round_, log__segment_bytes="1MiB", log__pack_padded_after_s=3600)

    def check_all(some: int) -> None:
        expect_equal({row["id"]: row["thing"] for row in query(node, "--type", "thing")}, wanted, "whole events")
        for path, in_list in rng.sample(fields, min(some, len(fields))):
            check_field(node, rng, wanted, path, in_list)

    with node:
        node.set("type.thing", str(NUMBER))
        store(node, events)
        firm.register(node, "thing", MESSAGE)
        wait_until(lambda: glob.glob(node.data + "/log/*.idx"), "a segment has its index")
        check_all(12)
    node.configure({**node.keys, "log.pack_padded_after_s": 0, "log.pack_after_s": 0})
    with node:
        wait_until(lambda: len(glob.glob(node.data + "/log/0*.seg")) == 1, "the segments are packed")
        check_all(4)


# --- nested messages, which stripes take apart -----------------------------------------------------------------------

NESTED = """syntax = "proto3"; package firm; import "google/protobuf/timestamp.proto";
message Note { int32 level = 1; }
message Fee { sint32 cents = 1; Note note = 2; }
message Venue { Fee fee = 1; google.protobuf.Timestamp at = 2; }
message Leg {
  double price = 1; uint32 lots = 2; int32 offset = 3; optional int64 limit = 4;
  string id = 5; optional string desk = 6;
  oneof party { bool is_own = 7; float share = 8; }
  Venue venue = 9; Note note = 10; optional int32 late = 100;
}
message M0 { Leg leg = 1; google.protobuf.Timestamp sent = 2; string code = 3; Note note = 4; }
"""
NESTED_MISFITS = [  # each is in a chunk of its own
    field(1, number_field(2, 2**32)), field(1, number_field(3, 2**31)), field(1, field(5, b"\xff")),
    field(1, field(6, b"\xff")), field(1, number_field(7, 1) + b"\x45\0\0\0\0"), field(1, number_field(7, 2)),
    field(1, field(9, field(2, number_field(2, 10**9)))), field(2, number_field(3, 1)),
    field(1, field(10, number_field(1, 2**40))), field(1, field(9, field(1, field(2, number_field(1, 2**40))))),
]
APART = 1030


def nested_message(firm: Proto, rng: random.Random, n: int) -> Any:
    """Each code looks like a message with one field of 8 bytes. A few chunks have a value that parts cannot have."""
    m = firm[MESSAGE](code="A%08d" % n)
    leg = {"price": rng.randrange(-3, 400) / 4, "lots": rng.randrange(3), "offset": rng.randrange(-2, 3),
           "limit": rng.randrange(3), "id": "é%d" % n, "desk": rng.choice(["", "d1"]),
           rng.choice(["is_own", "share"]): rng.random() < 0.5}
    for name in rng.sample(list(leg), rng.randrange(len(leg) + 1)):
        setattr(m.leg, name, leg[name])
    for inner, name, values_max in ((m.note, "level", 3), (m.leg.note, "level", 3), (m.leg.venue.fee, "cents", 300),
                                    (m.leg.venue.fee.note, "level", 300), (m.leg.venue.at, "nanos", 10**9),
                                    (m.sent, "seconds", 2**31), (m.sent, "nanos", 2)):
        if rng.random() < 0.6:
            setattr(inner, name, rng.randrange(values_max))
    if n == 3:
        m.sent.seconds = -1
    if n == APART + 3:
        m.leg.late = 0
    return m


def test_nested_fields_agree_with_whole_events() -> None:
    """as columns, groups and patterns, also beside a message that does not fit"""
    rng, firm = random.Random(SEED), Proto(NESTED)
    messages = [nested_message(firm, rng, n) for n in range((3 + len(NESTED_MISFITS)) * APART)]
    bodies = [m.SerializeToString() for m in messages]
    wanted = {"e%d" % n: as_json(values(m), m.DESCRIPTOR) for n, m in enumerate(messages)}
    for k, body in enumerate(NESTED_MISFITS):
        bodies[(3 + k) * APART], wanted["e%d" % ((3 + k) * APART)] = body, {"code": ""}
    node = Node("nested")
    with node:
        node.set("type.thing", str(NUMBER))
        store(node, [event(NUMBER, body, "e%d" % n) for n, body in enumerate(bodies)])
        firm.register(node, "thing", MESSAGE)
    node.configure({**node.keys, "log.segment_age_s_max": 1, "audit.sign_interval_s": 1})
    with node:
        wait_until(lambda: glob.glob(node.data + "/log/*.idx"), "the segment has its stripes")
        rows = query(node)
        expect([body_of(row) for row in rows] == bodies, "the bodies")
        expect_equal({row["id"]: row["thing"] for row in rows}, wanted, "whole events")
        paths = [path for path, _ in leaves(firm[MESSAGE].DESCRIPTOR)]
        for path in rng.sample(paths, 3):
            check_field(node, rng, wanted, path, False)
        names = {".".join(("thing", *path)): path for path in paths}
        columns = "--type", "thing", "--columns", ",".join(names)
        rows = [{name: x for name, path in names.items() for x in found_at(row, path)} for row in wanted.values()]
        expect_equal(query(node, *columns), rows, "columns")
        arrow = arrow_reader.read(node.cli("query", "--format", "arrow", *columns).stdout)[1]
        for name in "thing.leg.limit", "thing.leg.desk", "thing.leg.lots", "thing.leg.venue.fee.cents":
            expect_equal(arrow[name], [row.get(name) for row in rows], name + " as Arrow")
        expect_equal([t if t is None else as_json(Time(t), None) for t in arrow["thing.sent"]],
                     [row.get("thing.sent") for row in rows], "times as Arrow")
        check_conditions(node, rng, list(wanted.values()), paths)


DECLARED = """syntax = "proto2"; package firm;
import "google/protobuf/wrappers.proto"; import "google/protobuf/duration.proto";
enum Side { BUY = 1; SELL = 2; }
message Fee { optional sint32 cents = 1 [default = -3]; optional int32 tier = 2; }
message Leg {
  optional int64 lots = 1 [default = 100]; optional string desk = 2 [default = "main"]; optional Fee fee = 3;
  optional int32 late = 100 [default = 9];
}
message Limit { optional google.protobuf.DoubleValue price = 1; optional google.protobuf.Duration valid = 2; }
message M0 {
  optional int64 qty = 1 [default = 5]; optional Side side = 2 [default = SELL]; optional Leg leg = 3;
  optional google.protobuf.Int64Value cap = 4; optional google.protobuf.StringValue note = 5;
  optional google.protobuf.Duration took = 6; optional Limit limit = 7; optional uint32 never = 8 [default = 1];
}
"""


def test_defaults_and_googles_types_agree_with_whole_events() -> None:
    """in stripes, whose columns have the parts of messages; a default is there only where its message is"""
    rng, firm = random.Random(SEED), Proto(DECLARED)
    messages = [firm[MESSAGE]() for _ in range(3 * APART)]
    for m in messages:
        for inner, name, choice in (
                (m, "qty", [0, 5, rng.randrange(9999)]), (m, "side", [1, 2]), (m.leg, "lots", range(300)),
                (m.leg, "desk", ["", "d"]), (m.leg.fee, "cents", range(300)), (m.leg.fee, "tier", range(300)),
                (m.cap, "value", [0, rng.randrange(9999)]), (m.note, "value", ["", "n%d" % rng.randrange(999)]),
                (m.took, "seconds", range(3)), (m.took, "nanos", range(10**9)),
                (m.limit.price, "value", [0, rng.randrange(999) / 4]), (m.limit.valid, "seconds", range(-300, 300))):
            if rng.random() < 0.5:
                setattr(inner, name, rng.choice(choice))
    wanted = {"e%d" % n: as_json(values(m), m.DESCRIPTOR) for n, m in enumerate(messages)}
    node = Node("declared")
    with node:
        number = firm.register(node, "thing", MESSAGE)
        store(node, [event(number, m, "e%d" % n) for n, m in enumerate(messages)])
    node.configure({**node.keys, "log.segment_age_s_max": 1, "audit.sign_interval_s": 1})
    with node:
        wait_until(lambda: glob.glob(node.data + "/log/*.idx"), "the segment has its stripes")
        expect_equal({row["id"]: row["thing"] for row in query(node)}, wanted, "whole events")
        paths = [path for path, _ in leaves(firm[MESSAGE].DESCRIPTOR)]
        for path in paths:
            check_field(node, rng, wanted, path, False)
        names = {".".join(("thing", *path)): path for path in paths}
        arrow = arrow_reader.read(node.cli("query", "--format", "arrow", "--type", "thing",
                                           "--columns", ",".join(names)).stdout)[1]
        for name, path in names.items():
            expect_equal(arrow[name], [(found_at(row, path) or [None])[0] for row in wanted.values()], name)
        check_conditions(node, rng, list(wanted.values()), paths)


def test_fields_beside_an_unknown_group_are_read() -> None:
    """the group has their numbers, and is in the outer message, in an inner one and between a list's entries"""
    firm = Proto('syntax = "proto3"; message In { int32 a = 1; } message M { int32 a = 1; In in = 2; '
                 "repeated int32 all = 3; }")
    group = b"\x4b" + number_field(1, 9) + number_field(3, 9) + b"\x0b\x0c\x4c"
    bodies = [group + number_field(1, n) + field(2, group + number_field(1, n)) + number_field(3, 1) + group +
              number_field(3, n) for n in range(2, 20000)]
    with Node("grouped", log__segment_bytes="1MiB") as node:
        number = firm.register(node, "m", "M")
        store(node, [event(number, body, "e%d" % n) for n, body in enumerate(bodies, 2)])
        wait_until(lambda: glob.glob(node.data + "/log/*.idx"), "a segment has its index")
        expect_equal(query(node, "--type", "m", "--columns", "m.a,m.in.a"),
                     [{"m.a": n, "m.in.a": n} for n in range(2, 20000)], "the fields")
        row, = query(node, "--where", '{"m.all": [9]}')
        expect_equal((row["m"], body_of(row)), ({"a": 9, "in": {"a": 9}, "all": [1, 9]}, bodies[7]), "a whole event")


def check_conditions(node: Node, rng: random.Random, wanted: list[Row], paths: list[tuple[str, ...]]) -> None:
    """Counts by each field alone, and by pairs of them."""
    conditions = []
    for path in paths:
        have = [found_at(row, path) for row in wanted]
        sample = rng.choice([x for found in have for x in found])
        written = str(sample) if is_number(sample) else json.dumps(sample)
        conditions += [(path, written, [sample in found for found in have]),
                       (path, '{"exists": false}', [not found for found in have])]
        if is_number(sample):
            conditions.append((path, '{"numeric": ["<=", %s]}' % written, [any(x <= sample for x in f) for f in have]))
    pairs = [pair for pair in (rng.sample(conditions, 2) for _ in range(60)) if pair[0][0] != pair[1][0]]
    for chosen in [[one] for one in conditions] + pairs:
        pattern = "{%s}" % ", ".join('"thing.%s": [%s]' % (".".join(path), text) for path, text, _ in chosen)
        count = int(node.cli("query", "--count", "--type", "thing", "--where", pattern).stdout)
        expect_equal(count, sum(map(all, zip(*(holds for _, _, holds in chosen)))), pattern)


# --- executions ------------------------------------------------------------------------------------------------------

EVENTS = 9000
MISFITS = {  # by the number of the event
    100: (b"{}", "execution is not valid protobuf"),
    2000: (field(1, b"\xff") + number_field(4, 5), "execution.account is not UTF-8"),
    2001: (field(4, b"5"), "execution.qty is encoded as another type than int64"),
    2002: (number_field(4, 5) + number_field(4, 6), "execution.qty is there twice"),
    2003: (number_field(4, 7) + number_field(11, 2**32), "execution.trader is outside the range of uint32"),
    2004: (number_field(4, 8) + field(8, field(2, b"x")), "execution.leg.price is encoded as another type than double"),
}
WITH_UNKNOWN = 3000


class Desk:
    """A node with executions from before their schema, most of them in stripes."""

    def __init__(self) -> None:
        self.firm, self.port = Proto(), free_port()
        self.node = Node("desk", http__listen="127.0.0.1:%d" % self.port, log__segment_bytes="1MiB")
        self.bodies = [execution(self.firm, n).SerializeToString() for n in range(EVENTS)]
        for n, (body, _) in MISFITS.items():
            self.bodies[n] = body
        self.bodies[WITH_UNKNOWN] += number_field(40, 1)

    @staticmethod
    def symbol(n: int) -> str:
        return "QUIET" if n == 5 else "" if n == 6 else "S%d" % (n % 40)

    def get(self, path: str, **options: str) -> Any:
        target = path + "?" + urllib.parse.urlencode({name.replace("_", "-"): v for name, v in options.items()})
        with urllib.request.urlopen("http://127.0.0.1:%d%s" % (self.port, target)) as response:
            content = response.read()
            check_response("GET", target, 200, response.headers["Content-Type"], content)
        return json.loads(content)


@pytest.fixture(scope="module")
def desk() -> Iterator[Desk]:
    d = Desk()
    with d.node:
        d.node.set("type.execution", str(NUMBER))
        store(d.node, [event(NUMBER, body, "e%d" % n, symbol=d.symbol(n)) for n, body in enumerate(d.bodies)])
        stored(d.node.port, [trade("t", b"t1")])
        d.firm.register(d.node)
        wait_until(lambda: glob.glob(d.node.data + "/log/*.idx"), "a segment has its index")
        yield d


def body_of(row: Row) -> bytes:
    return base64.b64decode(row["bodyBase64"]) if row.get("bodyBase64") else row["body"].encode()


def test_a_whole_event_has_its_message_beside_the_body(desk: Desk) -> None:
    row = desk.get("/events", type="execution", limit="2")["events"][1]
    expect_equal(row["execution"], {
        "account": "ACC1", "order_id": "o1", "side": "SELL", "qty": 101, "price": 187.75, "is_final": False,
        "sent": "2026-09-21T14:13:21.123456789Z", "leg": {"venue": "XNAS", "price": 188.25}, "fills": [1, -1],
        "tags": {"desk": "d1"}, "trader": 1, "token": "/zE="}, "the message")
    expect(body_of(row) == desk.bodies[1] and "schemaError" not in row, "the raw body:", row)
    expect(b' {"account":"ACC1",' in desk.node.cli("get", row["ingestionId"]).stdout, "the line of an event")
    expect_equal(query(desk.node, "--dir", desk.node.data, "--where", '{"execution.qty": [101]}')[0]["type"],
                 "execution", "a directory has the schema")


def test_googles_library_reads_the_json_of_tail_and_get(desk: Desk) -> None:
    """It refuses unknown members, so these commands cannot print the message beside the body."""
    line = desk.node.cli("tail", "--from", "first", "--count", "1", "--json").stdout
    first = json_format.Parse(line, ev.Event())
    expect_equal(first.custom.body, desk.bodies[0], "tail")
    expect_equal(json_format.Parse(desk.node.cli("get", first.enrichment.ingestion_id, "--json").stdout, ev.Event()),
                 first, "get")
    with pytest.raises(json_format.ParseError):
        json_format.ParseDict({**json.loads(line), "execution": {"qty": 100}}, ev.Event())
    url = "http://127.0.0.1:%d/subscribe?format=ndjson&from=first" % desk.port
    with urllib.request.urlopen(url) as response:
        expect_equal(json.loads(response.readline())["execution"]["qty"], 100, "a subscription over HTTP has it")


def test_no_byte_of_an_older_body_is_lost(desk: Desk) -> None:
    table = desk.node.cli("query", "--format", "csv", "--verbatim").stdout.decode()
    cells = list(csv.DictReader(io.StringIO(table, newline="")))
    for rows, qty in ((query(desk.node), lambda row: str(row.get("execution", {}).get("qty", ""))),
                      (cells, lambda row: row["execution.qty"])):
        expect_equal(len(rows), EVENTS + 1, "all events")
        expect_equal({n: (body_of(row), row["schemaError"]) for n, row in enumerate(rows) if row.get("schemaError")},
                     MISFITS, "the bodies that do not fit")
        expect_equal([qty(rows[n]) for n in (*MISFITS, EVENTS)], ["", "5", "", "", "7", "8", ""], "fields that fit")
        expect([body_of(row) for row in rows[:EVENTS]] == desk.bodies, "all bodies, also that with an unknown field")
    expect_equal([cells[1]["execution." + name] for name in ("leg.price", "fills", "tags", "trader")],
                 ["188.25", "[1,-1]", '{"desk":"d1"}', "1"], "flat columns")
    whole, = query(desk.node, "--where", '{"id": ["e2000"]}')
    expect("account" not in whole["execution"], "a field that does not fit:", whole)
    expect_equal(ids(desk.node, {"schemaError": [{"exists": True}]}), ["e%d" % n for n in MISFITS], "the pattern")


@pytest.mark.parametrize("order", ["oldest", "log"])
def test_a_field_that_does_not_fit_is_reported(desk: Desk, order: str) -> None:
    """Scans and single events agree. Only the fields that a query reads have to fit."""
    def ask(*words: str) -> tuple[list[str], bool]:
        done = desk.node.cli("query", "--json", "--order", order, *words)
        return [json.loads(line)["id"] for line in done.stdout.splitlines()], b"do not fit their schema" in done.stderr

    late = ["--after", query(desk.node, "--where", '{"id": ["e2002"]}')[0]["ingestionId"]]
    expect_equal(ask("--where", '{"execution.qty": [{"numeric": ["<", 101]}]}'),
                 (["e0", "e2000", "e2003", "e2004"], True), "a filter")
    expect_equal(ask("--where", '{"execution.qty": [7]}', *late), (["e2003"], False), "other fields do not count")
    expect_equal(ask("--where", '{"execution.trader": [{"numeric": [">", 8998]}]}', *late), (["e8999"], True), "range")
    for column, is_warned in ("execution.qty", False), ("execution.leg.venue", True), ("execution", True):
        expect_equal(ask("--type", "execution", "--columns", "id," + column, *late)[1], is_warned, column)
    expect_equal(desk.get("/events", where='{"execution.qty": [0]}', order=order)["warnings"], ["misfits"], "HTTP")


@pytest.mark.parametrize("form", ["csv", "ndjson"])
@pytest.mark.parametrize("asked", [{"columns": "id,execution"}, {"where": '{"execution.qty": [{"exists": true}]}'}])
def test_a_stream_breaks_off_if_it_is_too_late_to_warn(desk: Desk, form: str, asked: dict[str, str]) -> None:
    """The bodies that do not fit are among the oldest events, and the headers go with the first rows."""
    def read(**more: str) -> tuple[str | None, int]:
        options = urllib.parse.urlencode({"format": form, "limit": 0, **asked, **more})
        with urllib.request.urlopen("http://127.0.0.1:%d/events?%s" % (desk.port, options)) as response:
            return response.headers["Sluice-Warnings"], len(response.read().splitlines())

    warning, rows = read(order="oldest")
    expect(warning == "misfits" and rows > EVENTS - len(MISFITS), "an early one:", warning, rows)
    with pytest.raises((ConnectionResetError, http.client.IncompleteRead)):
        read(order="newest")
    expect_equal(read(order="newest", **{"allow-doubtful": "true"}), (None, rows), "a reader that accepts them")
    expect_equal(read(order="newest", limit="3000"), (None, 3000 + (form == "csv")), "rows that all fit")


def test_patterns_reach_into_messages_lists_and_maps(desk: Desk) -> None:
    good = [n for n in range(EVENTS) if n not in MISFITS]
    for pattern, holds in [
        ({"execution": {"side": ["BUY"], "tags": {"desk": ["d2"]}}}, lambda n: n % 6 == 2),
        ({"execution.fills": [-77, 78]}, lambda n: n in (77, 78)),
        ({"execution.leg.price": [{"numeric": [">=", 190.25, "<", 192]}]}, lambda n: n in (3, 4)),
        ({"execution": {"trader": [{"exists": False}], "is_final": [True]}}, lambda n: n % 12 == 0),
        ({"execution.sent": [{"prefix": "2026-09-21T14:13:2"}], "type": ["execution"]}, lambda n: n < 10),
        ({"$or": [{"execution.price": [188]}, {"execution.order_id": ["o8000"]}]}, lambda n: n in (2, 8000)),
        ({"detail": {"execution": {"account": ["ACC3"]}}}, lambda n: n % 5 == 3),
        ({"execution": {"leg": {"price": [{"anything-but": 187.25}], "venue": ["XNAS"]}}}, lambda n: n > 0),
    ]:
        expect_equal(ids(desk.node, pattern), ["e%d" % n for n in good if holds(n)], json.dumps(pattern))
    expect_equal(ids(desk.node, {"$or": [{"execution.qty": [101]}, {"price": [{"exists": True}]}]}), ["e1", "t1"],
                 "two types")
    expect_equal(ids(desk.node, {"detail": {"qty": [1], "executions": {"n": [1]}}}), [], "a producer's own names")


@pytest.mark.parametrize("words, said", [
    (["--where", '{"execution.acount": ["A"]}'], 'the nearest one is "account"'),
    (["--where", '{"account": ["A"], "qty": [1]}'], "has no such field"),
    (["--where", '{"qty": [1]}'], "write this field as execution.qty"),
    (["--where", '{"execution.qty": ["1"]}'], "write numbers without quotes"),
    (["--where", '{"execution.side": ["BYU"]}'], 'the nearest one is "BUY"'),
    (["--where", '{"execution.side": ["1"]}'], 'the nearest one is "BUY"'),
    (["--where", '{"execution.side": ["7"]}'], "add this value to the schema"),
    (["--where", '{"execution.price": ["nan"]}'], "write numbers without quotes"),
    (["--where", '{"execution.leg": ["a"]}'], "as in execution.leg.venue"),
    (["--where", '{"execution.qty.a": [1]}'], "is a value, and has no fields"),
    (["--where", '{"detail": {"execution": {"acount": ["A"]}}}'], 'the nearest one is "account"'),
    (["--where", '{"detail.executon.qty": [1]}'], 'the nearest one is "execution"'),
    (["--where", '{"detail.execution.qty": ["1"]}'], "write numbers without quotes"),
    (["--where", '{"detail.execution.side": ["7"]}'], "add this value to the schema"),
    (["--where", '{"detail.execution": [{"exists": true}]}'], "as in detail.execution.account"),
    (["--json", "--columns", "qty"], "did you mean 'execution.qty'"),
    (["--json", "--columns", "execution.tags.desk"], "execution.tags is a map"),
    (["--json", "--columns", "execution.order_id,execution.orderId"], "named twice"),
    (["--group-by", "execution.fills"], "has several values"),
    (["--group-by", "order.qty"], "whose type has a schema"),
    (["--group-by", "execution.side", "--type", "trade"], "of that field's type"),
    (["--latest", "--type", "execution", "--type", "trade"], "or one of your own types"),
])
def test_a_mistake_is_refused(desk: Desk, words: list[str], said: str) -> None:
    done = desk.node.cli("query", *words, code=None)
    expect(done.returncode != 0 and said in done.stderr.decode(), done.stderr)


def test_counts_by_a_field(desk: Desk) -> None:
    answer = desk.get("/events", group_by="execution.side", where='{"execution.is_final": [false]}', symbol="S1")
    expect_equal(answer["counts"], [{"execution.side": "SELL", "events": EVENTS // 40 - 1}], "with a pattern")
    rows = query(desk.node, "--group-by", "execution.trader", "--limit", "2")
    expect_equal(rows, [{"execution.trader": None, "events": 3004}, {"execution.trader": 1, "events": 1}], "numbers")
    for name in "trader", "price", "is_final", "side", "sent":
        words = "--group-by", "execution." + name, "--limit", "3"
        columns = arrow_reader.read(desk.node.cli("query", "--format", "arrow", *words).stdout)[1]
        expect_equal([dict(zip(columns, row)) for row in zip(*columns.values())], query(desk.node, *words), "Arrow")


def test_the_latest_event_of_each_symbol(desk: Desk) -> None:
    def latest(numbers: Any) -> list[str]:
        return ["e%d" % n for _, n in sorted({desk.symbol(n): n for n in numbers}.items())]

    expect_equal([row["id"] for row in query(desk.node, "--latest", "--type", "execution")],
                 latest(range(EVENTS)), "all")
    expect_equal(ids(desk.node, {"execution.qty": [{"numeric": [">", 99, "<", 160]}]},
                     "--latest", "--type", "execution"), latest(range(60)), "with a pattern")
    rows = desk.get("/latest", type="execution", symbols="QUIET,S3,NONE", columns="symbol,execution.qty")["events"]
    expect_equal(rows, [{"symbol": "QUIET", "execution.qty": 105}, {"symbol": "S3", "execution.qty": 9063}], "HTTP")


@pytest.mark.parametrize("form", ["", "detail."])
def test_a_rule_and_a_replay_outlive_a_renaming(form: str) -> None:
    """The template escapes the event's text, and a field that does not fit makes a dead letter, not a null."""
    firm = Proto()
    renamed = Proto(FIRM.replace("int64 qty", "int64 quantity").replace("uint32 trader", "int64 trader"))
    body = ('{"a": "<{{execution.account}}>", "q": {{execution.qty}}, "leg": {{execution.leg}}, '
            '"desk": {{execution.tags.a.b}}, "t": {{execution.trader}}}').replace("{{", "{{" + form)
    pattern = '{"%sexecution": {"qty": [{"numeric": [">", 100]}]}}' % form
    message = firm["firm.Execution"](account='"\n', qty=200, leg={"venue": "X"}, tags={"a.b": "c"})
    wide = renamed["firm.Execution"](quantity=300, trader=2**40)
    with Webhook() as hook, Node("rule%d" % len(form)) as node:
        node.set("type.execution", str(NUMBER))
        stored(node.port, [event(NUMBER, field(1, b"\xff") + number_field(4, 101), "bad"), event(NUMBER, message, "a"),
                           event(NUMBER, execution(firm, 0), "small")])
        firm.register(node)
        target = json.dumps({"webhook": hook.url, "body": body})
        done = node.cli("rule", "set", "r", "--pattern", pattern, "--target", target.replace(".qty", ".qt"), code=None)
        expect(done.returncode != 0 and b'the nearest one is "qty"' in done.stderr, done.stderr)
        node.cli("rule", "set", "r", "--pattern", pattern, "--target", target, "--from", "first")
        wait_until(lambda: hook.requests, "the rule delivers")
        renamed.register(node)
        stored(node.port, [event(NUMBER, wide, "b")])
        reaches(node, "r", delivered=2)
        node.stop()
        node.start()
        stored(node.port, [event(NUMBER, wide, "c")])
        reaches(node, "r", delivered=3)
        later = {"a": "<>", "q": 300, "leg": None, "desk": None, "t": 2**40}
        first = {"a": '<"\n>', "q": 200, "leg": {"venue": "X", "price": 0}, "desk": "c", "t": None}
        expect_equal(hook.events(), [first, later, later], "the bodies")
        expect_equal(len(lines(node, "deadletter", "list")), 1, "dead letters")
        replayed = node.cli("replay", "--from", "1h ago", "--to", "now", "--where", pattern, "--target", "stdout")
        expect_equal([json.loads(line)["id"] for line in replayed.stdout.splitlines()], ["bad", "a", "b", "c"], "ids")


def test_nan_and_the_infinities_can_be_chosen() -> None:
    firm = Proto('syntax = "proto3"; message M { double x = 1; float y = 2; }')
    numbers = [math.nan, math.inf, -math.inf, 1.0, 3e38]
    with Node("reals", log__segment_bytes="1MiB") as node:
        number = firm.register(node, "m", "M")
        store(node, [event(number, firm["M"](x=x, y=x), "e%d" % n) for n, x in enumerate(numbers * 3000)])
        wait_until(lambda: glob.glob(node.data + "/log/*.idx"), "a segment has its index")
        for conditions, places in [(["NaN"], {0}), (["Infinity", 1], {1, 3}), (["-Infinity"], {2}),
                                   ([{"numeric": [">", 2]}], {1, 4}), ([{"numeric": ["<", 2]}], {2, 3}),
                                   ([{"anything-but": ["NaN", "Infinity"]}], {2, 3, 4})]:
            for name in "m.x", "m.y", "detail.m.x":
                expect_equal(ids(node, {name: conditions}), ["e%d" % n for n in range(15000) if n % 5 in places], name)
        stored(node.port, [event(firm.register(node, "m", "M"), b"", "zeros")])
        Proto('syntax = "proto3"; message M { double x = 1; }').register(node, "m", "M")
        expect_equal(ids(node, {"m.y": [0]}), ["zeros"], "a removed field's default")


def test_a_body_that_expands_beyond_an_events_json_is_shown_raw() -> None:
    name = "n" * 60
    firm = Proto('syntax = "proto3"; message E { int32 %s = 1; } message M { repeated E e = 1; }' % name)
    body = field(1, b"") * 8000
    with Node("wide") as node:
        raw = ev.Event.FromString(event(firm.register(node, "thing", "M"), body, "e"))
        stored(node.port, [raw.SerializeToString()])
        row, = query(node)
        expect_equal((body_of(row), row["schemaError"]), (body, "thing has too many values"), "the whole event")
        expect_equal(query(node, "--columns", "thing.e"), [{"thing.e": [{name: 0}] * 8000}], "the field alone")


def test_the_table_of_groups_tells_no_value_from_an_empty_text() -> None:
    firm = Proto('syntax = "proto3"; message M { optional string desk = 1; }')
    with Node("groups") as node:
        number = firm.register(node, "m", "M")
        stored(node.port, [event(number, body, "e%d" % n) for n, body in enumerate([b"", b"", field(1, b"")])])
        lines = node.cli("query", "--group-by", "m.desk").stdout.decode().splitlines()
        expect_equal(sorted(line.split() for line in lines), [["1", '""'], ["2", "-"]], "the groups")
