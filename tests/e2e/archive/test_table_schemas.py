"""test_table_schemas.py - the table has a struct for each schema, follows its changes, and rewrites only the files
whose rows change. Columns are found by their ids, as engines do."""
import os
import pathlib
import time
from typing import Any

import parquet_reader
import table_rig
from job_rig import hold, holdable, reached, release
from schema_rig import Proto, event
from sluice_cluster import Cluster
from sluice_node import WORK, Node, ev, expect, expect_equal, stored

CALM: dict[str, Any] = {**table_rig.EAGER, "table__compact_after_s": 3600}
FIRST = "string account = 1; int32 qty = 2; Side side = 3;"


def proto(fields: str, sides: str = "") -> Proto:
    return Proto('syntax = "proto3"; package firm; enum Side { NONE = 0; BUY = 1; %s } message Execution { %s }'
                 % (sides, fields))


def send(node: Node, number: int, ident: str, firm: Proto, **values: Any) -> None:
    """The event gets a file of its own."""
    stored(node.port, [event(number, firm["firm.Execution"](**values), ident)])
    reached(node, "table")


class Look:
    """The table as it is as soon as `sluice wait` returns."""

    def __init__(self, node: Node) -> None:
        reached(node, "table")
        location = node.status().table.location
        self.metadata = table_rig.metadata(location)
        self.columns = {c["name"]: c for c in table_rig.schema(self.metadata)["fields"]}
        self.types = {f["name"]: f["type"] for f in self.columns.get("execution", {}).get("type", {}).get("fields", [])}
        self.file_of: dict[str, bytes] = {}
        self.values: dict[str, Any] = {}
        self.errors: dict[str, str] = {}
        for f in table_rig.entries(self.metadata):
            self.read(f["file_path"])
        table_rig.expect_null_counts(location)
        node.insist("table", "verify")

    def read(self, path: bytes) -> None:
        file = parquet_reader.read(table_rig.from_directory(path.decode()))
        struct, names = self.columns.get("execution"), {number: name for name, number in file.ids.items()}
        for row in file.rows():
            expect(row["id"] not in self.file_of, row["id"], "is there twice")
            self.file_of[row["id"]] = path
            if struct and (found := row.get(names.get(struct["id"]))):
                self.values[row["id"]] = tuple(found.get(names.get(f["id"], "").rpartition(".")[2])
                                               for f in struct["type"]["fields"])
            if row.get("schema_error"):
                self.errors[row["id"]] = row["schema_error"]

    def rewritten(self, before: "Look") -> list[str]:
        return sorted(ident for ident, path in before.file_of.items() if self.file_of[ident] != path)


def node_with_table(name: str) -> Node:
    return Node(name, table__url=os.path.join(WORK, name + "-lake"), **CALM)


def test_earlier_events() -> None:
    """a first schema gives values to the rows of its type, or says why they have none; its deletion takes them away"""
    firm = proto(FIRST)
    with node_with_table("earlier") as node:
        node.set("type.execution", "64")
        node.set("type.order", "65")
        stored(node.port, [event(64, firm["firm.Execution"](account="A", qty=5), "fits"),
                           event(64, b"\x0a\x01\xff", "bad"), event(65, b"{}", "order"),
                           ev.Event(type=ev.TRADE, source="s", id=b"trade", symbol="A", timestamp_ns=time.time_ns(),
                                    trade=ev.Trade(price=1, size=1)).SerializeToString()])
        plain = Look(node)
        expect("schema_error" not in plain.columns and len(plain.metadata["schemas"]) == 1, "columns without a schema")
        expect("sluice.schemas" not in plain.metadata["snapshots"][-1]["summary"], "a property without a schema")
        firm.register(node)
        typed = Look(node)
        expect_equal(list(typed.columns), [*plain.columns, "schema_error", "execution"], "the columns")
        expect_equal((typed.values, typed.errors, typed.rewritten(plain)),
                     ({"fits": ("A", 5, "NONE"), "bad": (None, 0, "NONE")}, {"bad": "execution.account is not UTF-8"},
                      ["bad", "fits"]), "the rows")
        node.cli("schema", "delete", "execution", "--yes")
        deleted = Look(node)
        expect_equal((list(deleted.columns), deleted.errors), ([*plain.columns, "schema_error"], {}), "the deletion")
        proto("bytes token = 1;").register(node)
        again = Look(node)
        expect_equal((again.values, again.errors), ({"fits": (b"A",), "bad": (b"\xff",)}, {}), "the new values")
        expect(typed.metadata["last-column-id"] < again.columns["execution"]["id"] < again.metadata["last-column-id"],
               "an id is used again")
        expect_equal([s["schema-id"] for s in again.metadata["schemas"]], [0, 1, 2, 3], "the table's schemas")
        expect_equal(again.metadata["table-uuid"], plain.metadata["table-uuid"], "the table's UUID")


def test_changes() -> None:
    """only files with something unknown are rewritten for a new field, and none for a new name"""
    first = proto(FIRST)
    second = proto(FIRST + "optional string desk = 4;", "SELL = 2;")
    renamed = proto("string client = 1; int32 qty = 2; Side side = 3; optional string desk = 4;", "SELL = 2;")
    wider = proto("string client = 1; int64 qty = 2; Side side = 3; optional string desk = 4;", "SELL = 2;")
    with node_with_table("changes") as node:
        number = first.register(node)
        send(node, number, "never", proto("bool secret = 99;"), secret=True)
        send(node, number, "known", first, account="A", qty=1, side=1)
        send(node, number, "field", second, desk="D")
        send(node, number, "word", second, side=2)
        looks = [Look(node)]
        for firm, rewritten in (second, ["field", "never", "word"]), (renamed, []), (wider, ["never"]):
            firm.register(node)
            looks.append(Look(node))
            expect_equal(looks[-1].rewritten(looks[-2]), rewritten, "the rewritten rows")
        expect_equal([look.types["qty"] for look in looks], ["int", "int", "int", "long"], "the types")
        expect_equal(list(looks[-1].types), ["client", "qty", "side", "desk"], "the names")
        expect_equal(looks[-1].values, {"known": ("A", 1, "BUY", None), "field": ("", 0, "NONE", "D"),
                                        "word": ("", 0, "SELL", None), "never": ("", 0, "NONE", None)}, "the values")
    with node:
        expect_equal(Look(node).rewritten(looks[-1]), [], "the rows that a restart has rewritten")
        node.cli("table", "rebuild")
        expect_equal(Look(node).values, looks[-1].values, "the values after a rebuild")
        expect("table_rebuilds" not in node.stderr(), "a change has caused a rebuild")


def test_declared_defaults() -> None:
    """rows get a default that is declared later, and Google's types are single columns"""
    def of_proto2(option: str) -> Proto:
        return Proto('syntax = "proto2"; package firm; import "google/protobuf/wrappers.proto"; '
                     'import "google/protobuf/duration.proto"; message Execution { optional int32 qty = 1 %s; '
                     "optional google.protobuf.StringValue desk = 2; optional google.protobuf.Duration took = 3; }"
                     % option)

    firm = of_proto2("")
    with node_with_table("declared") as node:
        number = firm.register(node)
        send(node, number, "empty", firm)
        send(node, number, "full", firm, qty=0, desk={}, took={"seconds": 1, "nanos": 5})
        expect_equal(Look(node).values, {"empty": (None, None, None), "full": (0, "", 10**9 + 5)}, "the values")
        of_proto2("[default = 100]").register(node)
        look = Look(node)
        expect_equal((look.types, look.values), ({"qty": "int", "desk": "string", "took": "long"},
                                                 {"empty": (100, None, None), "full": (0, "", 10**9 + 5)}), "the rows")


def test_status() -> None:
    """the table is behind until its rows have their values"""
    firm = proto(FIRST)
    with holdable(node_with_table("status")) as node:
        node.set("type.execution", "64")
        send(node, 64, "early", firm, qty=7)
        hold(node, "table")
        firm.register(node)
        shown = node.cli("table", "status").stdout
        expect(b"behind" in shown and b"has not followed the last `sluice schema`" in shown, shown)
        node.cli("wait", "--for", "table", "--timeout", "1", code=1)
        release(node, "table")
        expect_equal(Look(node).values, {"early": ("", 7, "NONE")}, "the values")
        expect(b"up to date" in node.cli("table", "status").stdout, "the table is still behind")


def test_narrow_files_before_wide_ones() -> None:
    """one commit has files of trades, and then files with a schema's columns, whose row groups use the same buffers"""
    firm = proto("".join("int64 f%d = %d;" % (n, n) for n in range(1, 41)))
    values = {"f%d" % n: n for n in range(1, 41)}
    days = [time.time_ns() - n * table_rig.DAY_NS for n in range(6, -1, -1)]
    with node_with_table("widths") as node:
        node.set("skew.past_ms", "31622400000")
        number = firm.register(node)
        events = [ev.Event(type=ev.TRADE, source="s", id=b"trade-%d" % n, symbol="A", timestamp_ns=day,
                           trade=ev.Trade(price=1, size=1)) for n, day in enumerate(days)]
        for n, day in enumerate(days[-2:]):
            events.append(ev.Event.FromString(event(number, firm["firm.Execution"](**values), "wide-%d" % n)))
            events[-1].timestamp_ns = day
        stored(node.port, [e.SerializeToString() for e in events])
        look = Look(node)
        expect_equal(len(set(look.file_of.values())), len(events), "the files")
        expect_equal(look.values, dict.fromkeys(("wide-0", "wide-1"), tuple(values.values())), "the values")


def test_failover() -> None:
    """the failover cuts a revision, and the new region gives its column's id to another field"""
    cluster = Cluster("regions", 6, tls=False, second_region=4, table__url=pathlib.Path(WORK, "both"), **CALM)
    cluster.start()
    cluster.init()
    one, two = [cluster[n] for n in (1, 2, 3)], [cluster[n] for n in (4, 5, 6)]
    lost, new = proto(FIRST + "optional string desk = 4;"), proto(FIRST + "optional int64 lot = 5;")
    send(cluster.leader(), proto(FIRST).register(cluster.leader()), "early", lost, desk="D")
    cluster.together()
    for node in two:
        node.kill()
    lost.register(cluster.leader())
    expect_equal(Look(cluster.leader()).values, {"early": ("", 0, "NONE", "D")}, "the values in the first region")
    table_rig.fail_over(one, two)
    send(cluster.leader(), new.register(cluster.leader()), "late", new, lot=3)
    expect_equal(Look(cluster.leader()).values, {"early": ("", 0, "NONE", None), "late": ("", 0, "NONE", 3)},
                 "the values")
    cluster.stop()
