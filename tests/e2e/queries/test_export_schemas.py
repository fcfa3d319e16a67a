"""test_export_schemas.py - Parquet and Arrow have a schema's fields as typed columns, with the values that Google's
protobuf library reads. tests/ecosystem/test_export_readers.py does the same with other readers.
"""
import functools
import glob
import itertools
import random
from collections.abc import Iterator
from typing import Any

import pytest

import arrow_reader
import parquet_reader
from random_schema import comparable, in_columns, random_message
from schema_exports import check_chosen, check_whole, raw_body, store
from schema_rig import FIRM, Proto, event, execution
from sluice_node import FULL, SEED, Node, expect, expect_equal, stored, wait_until

READERS = {"parquet": parquet_reader, "arrow": arrow_reader}
HEAD = 'syntax = "proto3"; package firm; import "google/protobuf/timestamp.proto";\n'
node_numbers = itertools.count()
both_formats = pytest.mark.parametrize("form", READERS)


@pytest.fixture(name="node")
def new_node() -> Iterator[Node]:
    started = Node("schemas%d" % next(node_numbers))
    started.start()
    yield started
    if started.process is not None:  # a failure has ended it
        started.stop()


def export(node: Node, form: str, *options: str) -> bytes:
    return node.cli("query", "--order", "log", "--format", form, *options).stdout


def query(node: Node, form: str, *options: str) -> parquet_reader.Table:
    return READERS[form].read(export(node, form, *options))


def rows_of(node: Node, form: str, *options: str) -> list[dict[str, Any]]:
    return query(node, form, *options).rows()


def send(node: Node, number: int, bodies: list[Any], batch: int = 20) -> None:
    events = [event(number, body, "%d-%d" % (number, n)) for n, body in enumerate(bodies)]
    for at in range(0, len(events), batch):
        stored(node.port, events[at:at + batch])


@both_formats
def test_random(node: Node, form: str) -> None:
    """random messages of random schemas have Google's values, as structs and as single fields"""
    sent = store(node, SEED, *((24, 2000) if FULL else (8, 400)))
    check_whole(functools.partial(rows_of, node, form), sent, form == "arrow")
    check_chosen(functools.partial(rows_of, node, form), sent, form == "arrow", SEED)


def test_stripes() -> None:
    """single fields have the same values when they are read from the columns of a segment"""
    with Node("stripes", log__segment_bytes="1MiB") as striped:
        sent = store(striped, SEED, 3, 8000)
        wait_until(lambda: glob.glob(striped.data + "/log/*.idx"), "a segment has its index")
        for form, name in itertools.product(READERS, ("thing0", "thing1", "thing2")):
            read = functools.partial(rows_of, striped, form, "--type", name)
            check_chosen(read, [one for one in sent if one.type == name], form == "arrow", SEED, only_scalars=True)


@both_formats
def test_types(node: Node, form: str) -> None:
    """each kind of field has its type, and only an answer that can have the message has its columns"""
    kinds = {"int32": "int", "sint32": "int", "sfixed32": "int", "int64": "long", "sint64": "long", "sfixed64": "long",
             "uint32": "long", "fixed32": "long", "uint64": "unsigned", "fixed64": "unsigned", "float": "float",
             "double": "double", "bool": "boolean", "string": "string", "E": "string", "bytes": "binary",
             "google.protobuf.Timestamp": "timestamptz", "N": "struct", "repeated N": "list", "map<bool, N>": "map"}
    fields = "".join("%s f%d = %d;" % (kind, i, i + 1) for i, kind in enumerate(kinds))
    before = query(node, form).types
    Proto(HEAD + "enum E { A = 0; } message N { E e = 1; } message M { %s }" % fields).register(node, "m", "firm.M")
    chosen = query(node, form, "--columns", ",".join("m.f%d" % i for i in range(len(kinds))))
    expect_equal(list(chosen.types.values()), list(kinds.values()), "the types")
    expect_equal(query(node, form).types, {**before, "m": "struct", "schema_error": "string"}, "the usual columns")
    expect(not {"m", "schema_error"} & set(query(node, form, "--type", "trade").types), "trades have no message")


def test_ids_and_nanoseconds(node: Node) -> None:
    """each column has an id of its own, a single time has X_ns, and a list's nanoseconds need `raw`"""
    firm = Proto(HEAD + "message M { google.protobuf.Timestamp at = 1; repeated google.protobuf.Timestamp all = 3; }")
    number = firm.register(node, "m", "firm.M")
    send(node, number, [firm["firm.M"](at={"seconds": -1, "nanos": 1001}, all=[{"nanos": 1001}])])
    table = query(node, "parquet", "--type", "m")
    expect_equal(table.columns["m"], [{"at": -999999, "at_ns": -999998999, "all": [1]}], "the row")
    expect(table.columns["raw"][0] is not None, "the event is kept")
    ids = table.ids
    expect_equal((ids["m"] >> 20, ids["m.at_ns"], ids["m.all.list.element"], len(set(ids.values()))),
                 (number, ids["m.at"] + 1, ids["m.all"] + 1, len(ids)), "the ids")
    refused = node.cli("query", "--format", "parquet", "--columns", "m.all", code=1)
    expect(b"add `raw`" in refused.stderr, refused.stderr)


@both_formats
def test_misfits(node: Node, form: str) -> None:
    """a body that does not fit is raw beside its reason, and one with unknown fields is raw beside its struct"""
    firm = Proto()
    number = Proto(HEAD + "message Execution { int64 qty = 4; }").register(node)
    good = execution(firm, 1).SerializeToString()
    bodies = [good, b"\x0a\x01\xff\x20\x05", good + b"\xa0\x06\x01", b""]
    send(node, number, bodies)
    firm.register(node)
    rows = query(node, form).rows()
    wanted = [in_columns(firm["firm.Execution"].FromString(body), form == "arrow") for body in (good, b"")]
    partial = {**wanted[1], "account": None, "qty": 5}
    expect_equal(comparable([row["execution"] for row in rows]), comparable([wanted[0], partial, *wanted]), "structs")
    expect_equal([raw_body(row) for row in rows], [None, bodies[1], bodies[2], None], "the raw bodies")
    errors = [None, "execution.account is not UTF-8", None, None]
    expect_equal([row["schema_error"] for row in rows], errors, "the reasons")
    expect_equal(query(node, form, "--columns", "schema_error").columns, {"schema_error": errors}, "the reasons alone")
    named = query(node, form, "--columns", "execution,body,body_base64").rows()
    expect_equal([raw_body(row) for row in named[:3]], bodies[:3], "a named body")
    expect_equal(query(node, form, "--columns", "execution.account,execution.qty").columns,
                 {"execution.account": ["ACC1", None, "ACC1", ""], "execution.qty": [101, 5, 101, 0]}, "single fields")
    for source in (), ("--dir", node.data):
        notes = [READERS[form].notes(export(node, form, *source, "--columns", "execution." + name))
                 for name in ("account", "qty")]
        expect_equal(notes, [{"sluice.misfits": "1"}, {}], "the notes")


@both_formats
def test_removed(node: Node, form: str) -> None:
    """a removed field is read as before, also if it had its default"""
    firm = Proto()
    send(node, firm.register(node), [execution(firm, 1), b""])
    Proto(FIRM.replace("int64 qty = 4;", "").replace("repeated sint32 fills = 9;", "")).register(node)
    expect_equal([(m["qty"], m["fills"], m["tags"]) for m in query(node, form).columns["execution"]],
                 [(101, [1, -1], [("desk", "d1")]), (0, [], [])], "the fields")


@both_formats
def test_deepest(node: Node, form: str) -> None:
    """lists can be nested as deep as a schema"""
    firm = Proto(HEAD + "message M7 { repeated float x = 1; }" +
                 "".join("message M%d { repeated M%d in = 1; bool b = 2; }" % (i, i + 1) for i in range(7)))
    rng = random.Random(SEED)
    messages = [random_message(rng, firm["firm.M0"]) for _ in range(100)]
    send(node, firm.register(node, "deep", "firm.M0"), messages)
    expect_equal(comparable(query(node, form).columns["deep"]),
                 comparable([in_columns(m, True) for m in messages]), form)


@both_formats
def test_expanding(node: Node, form: str) -> None:
    """bodies that become far larger as columns end their batch early, and a list may fill several pages"""
    word = "W" * 64
    firm = Proto(HEAD + "enum E { %s = 0; } message M { repeated E e = 1; }" % word)
    lengths = [16000 - n for n in range(24)]
    send(node, firm.register(node, "m", "firm.M"), [firm["firm.M"](e=[0] * n) for n in lengths], 2)
    table = query(node, form, "--columns", "m.e")
    expect(table.columns["m.e"] == [[word] * n for n in lengths], "the values")
    expect(table.groups >= (5 if form == "arrow" else 2), "24 MiB are in", table.groups, "batches")


def test_widest(node: Node) -> None:
    """an answer can have the most schemas, with nearly as many fields as they may have together"""
    firm = Proto(HEAD + "message M { %s }" %
                 "".join("google.protobuf.Timestamp t%d = %d;" % (i, i) for i in range(1, 161)))
    message = firm["firm.M"](t1={"nanos": 1}, t160={"seconds": 5})
    for i in range(63):
        send(node, firm.register(node, "wide%d" % i, "firm.M"), [message])
    for form in READERS:
        rows = query(node, form).rows()
        expect_equal([[name for name in row if name.startswith("wide") and row[name]] for row in rows],
                     [["wide%d" % i] for i in range(63)], "the structs")
        expect(all(row["wide%d" % i] == in_columns(message, form == "arrow") for i, row in enumerate(rows)),
               "the values")
