"""test_table_schema_engines.py - engines read the columns of schemas from the table, also from files that are older
than a change, and get the values that Google's protobuf library reads."""
import json
import os
import pickle
import random
import re
import subprocess
import time
from collections.abc import Iterator
from typing import Any

import pytest

import programs
import table_rig
from job_rig import reached
from random_schema import MESSAGE, comparable, in_columns, random_message, random_proto
from schema_rig import Proto, event
from sluice_node import SEED, WAIT_S, WORK, Node, ev, expect, expect_equal, free_port, stored
from trino_server import trino

SCRIPT = os.path.join(os.path.dirname(__file__), "schema_readers.py")
ENGINES = "pyiceberg", "polars", "duckdb"
FILE = """syntax = "proto3"; package firm; message Leg { %s }
message Execution { %s Leg leg = 3; repeated Leg legs = 4; map<string, Leg> by_venue = 5; }"""
# Each step changes the message itself, and the one in its struct, its list and its map.
STEPS = {"first": "string a = 1; int32 n = 2;",
         "add": "string a = 1; int32 n = 2; optional double more = 6;",
         "rename": "string b = 1; int32 n = 2; optional double more = 6;",
         "widen": "string b = 1; int64 n = 2; optional double more = 6;",
         "remove": "string b = 1; int64 n = 2;"}


def node_with_table(name: str) -> Node:
    return Node(name, table__url=os.path.join(WORK, name + "-lake"), table__delay_s_max=1,
                http__listen="127.0.0.1:%d" % free_port())


def catalog(node: Node) -> str:
    return "http://%s/iceberg" % node.keys["http.listen"]


def run(command: list[str], **env: str) -> bytes:
    done = subprocess.run(command, capture_output=True, cwd=WORK, timeout=2 * WAIT_S, check=False,
                          env={"HOME": WORK, "PATH": os.environ["PATH"], **env})
    expect(done.returncode == 0, done.stderr.decode()[-3000:])
    return done.stdout


def read(node: Node, *conditions: str) -> Any:
    reached(node, "table")
    return pickle.loads(run([programs.python(), "-B", SCRIPT, catalog(node), *conditions]))


def expect_column(answers: Any, column: str, wanted: dict[str, Any], when: str) -> None:
    """The column is null in all other rows."""
    for engine in ENGINES:
        expect(wanted.keys() <= answers[engine].keys(), engine, "lacks rows")
        for ident, row in answers[engine].items():
            expect_equal(comparable(row[column]), comparable(wanted.get(ident)), "%s, %s: %s" % (engine, when, ident))


def test_random_schemas() -> None:
    """half of the messages are stored before their schema"""
    dice = random.Random(SEED)
    with node_with_table("random") as node:
        wanted: dict[str, dict[str, Any]] = {}
        for n in range(8):
            firm, name = Proto(random_proto(dice)), "thing%d" % n
            sent = {"%s-%d" % (name, i): random_message(dice, firm[MESSAGE]) for i in range(40)}
            events = [event(64 + n, message, ident) for ident, message in sent.items()]
            node.set("type." + name, str(64 + n))
            stored(node.port, events[:20])
            reached(node, "table")
            firm.register(node, name, MESSAGE)
            stored(node.port, events[20:])
            wanted[name] = {ident: in_columns(message, is_arrow=False) for ident, message in sent.items()}
        answers = read(node)
        for name, rows in wanted.items():
            expect_column(answers, name, rows, name)


def execution(firm: Proto, n: int) -> Any:
    message = firm["firm.Execution"]()
    for m in message, message.leg, message.legs.add(), message.by_venue["X"]:
        setattr(m, m.DESCRIPTOR.fields_by_number[1].name, "t%d" % n)
        m.n = n << (40 if m.DESCRIPTOR.fields_by_number[2].type == m.DESCRIPTOR.fields[0].TYPE_INT64 else 0)
        if "more" in m.DESCRIPTOR.fields_by_name:
            m.more = n / 2
    return message


def changes(node: Node) -> Iterator[tuple[str, dict[str, Any]]]:
    """Takes a step, sends one more event, and gives the structs of all events so far. No file is rewritten."""
    stored(node.port, [ev.Event(type=ev.BAR, source="s", id=b"bar", symbol="A", timestamp_ns=time.time_ns(),
                                bar=ev.Bar(open=1, high=1, low=1, close=1, length_ns=10**9)).SerializeToString()])
    reached(node, "table")
    bodies: dict[str, bytes] = {}
    files: set[bytes] = set()
    for n, (step, fields) in enumerate(STEPS.items(), 1):
        firm = Proto(FILE % (fields, fields))
        if step != "remove":  # a removed field keeps its column
            reader = firm
        bodies[step] = execution(firm, n).SerializeToString()
        stored(node.port, [event(firm.register(node), bodies[step], step)])
        reached(node, "table")
        now = {f["file_path"] for f in table_rig.entries(table_rig.metadata(node.status().table.location))}
        expect(files < now, "a file was rewritten for the step", step)
        files = now
        yield step, {ident: in_columns(reader["firm.Execution"].FromString(body), is_arrow=False)
                     for ident, body in bodies.items()}


def test_changes() -> None:
    """adding, renaming, widening and removing; and then the schema is deleted, and set again with other types"""
    with node_with_table("changes") as node:
        for step, wanted in changes(node):
            conditions = {"execution.n > 1": sorted(wanted.keys() - {"first"}), "execution.leg.n = 1": ["first"],
                          "execution.%s = 't1'" % next(iter(wanted["first"])): ["first"],
                          "schema_error is null": sorted([*wanted, "bar"])}
            if step != "first":
                conditions["execution.more is null"] = ["bar", *sorted(i for i in wanted if wanted[i]["more"] is None)]
                conditions["execution.leg.more = 1"] = ["add"]
            answers = read(node, *conditions)
            expect_column(answers, "execution", wanted, step)
            for condition, ids in conditions.items():
                expect_equal([answers[engine, condition] for engine in ENGINES[:2]], [ids, ids], f"{step}: {condition}")
        node.cli("schema", "delete", "execution", "--yes")
        for engine, rows in read(node).items():
            expect(all("execution" not in rows[step] and (rows[step]["body"] or rows[step]["body_base64"])
                       for step in STEPS), engine, "after the deletion")
        Proto('syntax = "proto3"; package firm; message Execution { bytes b = 1; }').register(node)
        as_bytes = {step: {"b": b"t%d" % n} for n, step in enumerate(STEPS, 1)}
        expect_column(read(node), "execution", as_bytes, "set again")


@pytest.fixture(scope="module", name="changed")
def table_after_changes() -> Iterator[tuple[Node, list[list[Any]]]]:
    with node_with_table("changed") as node:
        *_, (_, wanted) = changes(node)
        yield node, [[ident, s["b"], s["n"], s["more"], s["leg"]["b"], s["legs"][0]["n"], s["by_venue"]["X"]["b"]]
                     for ident, s in sorted(wanted.items())]


QUERY = """select id, execution.b, execution.n, execution.more, execution.leg.b, execution.legs[1].n,
           execution.by_venue['X'].b from %s where type = 'execution' order by id"""


def test_trino(changed: tuple[Node, list[list[Any]]]) -> None:
    """Trino reads the files of all steps"""
    node, wanted = changed
    lake = "connector.name=iceberg\niceberg.catalog.type=rest\niceberg.rest-catalog.uri=%s\n" % catalog(node)
    with trino(lake, {"HOME": WORK}, "select max(id) from lake.sluice.events") as ask:
        expect_equal(ask(QUERY % "lake.sluice.events"), wanted, "the rows")
        expect_equal(ask("select id from lake.sluice.events where execution is null"), [["bar"]], "the other rows")


def test_clickhouse(changed: tuple[Node, list[list[Any]]]) -> None:
    """ClickHouse reads the files of all steps"""
    node, wanted = changed
    query = QUERY % ("icebergLocal('%s')" % re.sub("^file://", "", node.status().table.location))
    lines = run(["node", "-e", "console.log(require('chdb').query(process.argv[1], 'JSONCompactEachRow'))", query],
                NODE_PATH=programs.chdb())
    expect_equal([json.loads(line) for line in lines.splitlines() if line], wanted, "the rows")
