"""test_schema_set.py - `sluice schema` on one node: which files, messages, names and changes it takes."""
import itertools
import json
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from google.protobuf import descriptor_pb2

from rule_rig import in_file, lines
from schema_rig import FIRM, Proto, event, execution
from sluice_node import BIN, WORK, Node, stored, wait_until

HEAD = 'syntax = "proto3"; package p; import "google/protobuf/timestamp.proto";\n'
GOOGLE = 'import "google/protobuf/wrappers.proto"; import "google/protobuf/duration.proto"; '
node = Node("schemas", rules__files_dir=WORK)
counter = itertools.count()


@pytest.fixture(scope="module", autouse=True)
def running() -> Iterator[None]:
    with node:
        yield


def file_with(text: str | bytes, name: str = "m.proto") -> str:
    path = Path(WORK, "files%d" % next(counter), name)
    path.parent.mkdir(parents=True)
    path.write_bytes(text.encode() if isinstance(text, str) else text)
    return str(path)


def message(fields: str) -> str:
    return file_with(HEAD + GOOGLE * ("Value" in fields or "Duration" in fields) + "message M { %s }" % fields)


def refusal(*args: str, code: int) -> str:
    return node.cli("schema", *args, code=code).stderr.decode()


def fields_of(name: str) -> dict[str, Any]:
    return {f["name"].partition(".")[2]: f for f in node.json("schema", "show", name)["fields"]}


def begin(fields: str) -> None:
    """Gives the type t a first schema."""
    node.cli("schema", "delete", "t", "--yes", code=None)
    node.cli("schema", "set", "t", message(fields))


def test_every_kind_of_field_is_read() -> None:
    scalars = ("double float int32 int64 uint32 uint64 sint32 sint64 fixed32 fixed64 sfixed32 sfixed64 bool string "
               "bytes").split()
    begin("".join("%s %s_ = %d;" % (kind, kind, n + 20) for n, kind in enumerate(scalars)) + """
        enum E { option allow_alias = true; ZERO = 0; FIRST = 1; ALIAS = 1; LOW = -3; }
        message In { E e = 1; }
        optional int32 maybe = 1; oneof one { In a = 2; string b = 3; } map<int64, In> m = 4;
        repeated google.protobuf.Timestamp times = 536870911;""")
    fields = fields_of("t")
    assert {name: f["type"] for name, f in fields.items()} == {
        **{kind + "_": kind for kind in scalars}, "maybe": "optional int32", "a": "message", "a.e": "enum",
        "b": "string", "m": "map<int64, message>", "m.key": "int64", "m.value": "message", "m.value.e": "enum",
        "times": "repeated Timestamp"}
    assert [name for name, f in fields.items() if "oneof" in f] == ["a", "b"]
    assert fields["m.value.e"]["values"] == {"LOW": -3, "ZERO": 0, "FIRST": 1}


def test_proto2_has_only_optional_fields() -> None:
    node.cli("schema", "set", "old", file_with(
        'syntax = "proto2"; message M { required int32 a = 1; optional string b = 2; map<string, int32> c = 3; }'))
    assert [f["type"] for f in fields_of("old").values()] == [
        "optional int32", "optional string", "map<string, int32>", "string", "int32"]


def test_declared_defaults_are_shown_and_can_change() -> None:
    def declare(a: str, b: str) -> list[str]:
        return node.json("schema", "set", "declared", file_with(
            'syntax = "proto2"; message M { optional sint32 a = 1 %s; optional string b = 2 %s; '
            "oneof o { bool c = 3 [default = true]; } }" % (a, b)))["changes"]

    said = "declared.%s declared default, also in stored events that lack the field"
    declare("[default = -5]", "")
    assert declare("[default = -5]", "") == []
    assert declare("[default = 6]", '[default = "x"]') == [said % "a gets another", said % "b gets a"]
    assert [f.get("default") for f in fields_of("declared").values()] == ["6", '"x"', None]
    assert b"optional sint32; default 6" in node.cli("schema", "show", "declared").stdout
    assert declare("", '[default = "x"]') == [said % "a loses its"]


def nested(levels: int, uses: int) -> str:
    return "".join("message N%d { %s }" % (n, "".join("N%d f%d = %d;" % (n + 1, k, k + 1) for k in range(uses)))
                   for n in range(1, levels - 1)) + "message N%d { bool b = 1; } N1 n = 1;" % (levels - 1)


@pytest.mark.parametrize("text, words", [
    (HEAD + "message M { message A { repeated M m = 1; } A a = 1; }", "t.a.m is a p.M within itself"),
    ('syntax = "proto2"; message M { optional group G = 1 { optional bool b = 1; } }', "t.g is a group"),
    (HEAD + 'import "google/protobuf/any.proto"; message M { google.protobuf.Any x = 1; }',
     "t.x is a google.protobuf.Any"),
    (HEAD + "message M { message E {} E e = 1; }", "t.e is a p.M.E, which has no fields"),
    (HEAD + "message M {}", "t is a p.M, which has no fields"),
    (HEAD + "message M { %s }" % nested(9, 1), "more than 8 deep"),
    (HEAD + "message M { %s }" % nested(8, 100), "at most 256 fields"),
    (HEAD + "message M { bool %s = 1; }" % ("x" * 65), "at most 64 letters"),
    (HEAD + "message M { enum E { %s } E e = 1; }" % "".join("VALUE_%d = %d;" % (n, n) for n in range(1500)),
     "at most 15000 bytes"),
    (HEAD + "message M { google.protobuf.Timestamp at = 1; int64 at_ns = 2; }", "t.at_ns has the name of the column"),
    ('syntax = "proto2"; message M { optional bool qty = 1; optional bool QTY = 2; }', "from QTY only in case"),
    (HEAD + "message M { bool a = 1 }", "m.proto:2:"),
], ids=lambda text: text[-30:])
def test_a_message_is_refused_by_name(text: str, words: str) -> None:
    node.cli("schema", "delete", "t", "--yes", code=None)
    done = node.cli("schema", "set", "t", file_with(text), "M", code=None)
    assert done.returncode in (2, 4) and words in done.stderr.decode()
    node.cli("schema", "show", "t", code=1)


def test_the_limits_can_be_reached() -> None:
    begin(nested(8, 1))
    begin("".join("int32 field_%d = %d;" % (n, n) for n in range(1, 257)))
    assert "with what was removed" in refusal("set", "t", message("bool other = 300;"), code=4)


def test_files_and_names_of_messages() -> None:
    main = file_with('\ufeffsyntax = "proto3";\r\npackage p;\r\nimport "lib/leg.proto";\r\n'
                     'import "google/protobuf/timestamp.proto";\r\n'
                     "message Order { q.Leg leg = 1; google.protobuf.Timestamp at = 2; }\r\n"
                     "message Leg { bool b = 1; }", "-my orders.proto")
    library = os.path.dirname(os.path.dirname(
        file_with('syntax = "proto3"; package q; message Leg { double price = 1; }', "lib/leg.proto")))
    assert "lib/leg.proto" in refusal("set", "orders", main, "Order", code=2)
    for name in "p.Order", ".p.Order", "Order":
        assert node.json("schema", "set", "orders", main, name, "-I", library)["revision"] == 1
    for names, words in (("Leg",), "messages: q.Leg, p.Leg"), ((), "q.Leg, p.Order, p.Leg"), (("Ordr",), "p.Order"):
        assert words in refusal("set", "orders", main, *names, "-I", library, code=2)

    alone = os.path.join(WORK, "alone.desc")
    subprocess.run(["protoc", "-I", library, "-I", os.path.dirname(main), "-o", alone, main], check=True)
    assert "orders.leg is a q.Leg, which the descriptor set lacks: give protoc --include_imports" in refusal(
        "set", "orders", alone, "Order", code=2)
    for content, words in ((FIRM.encode(), "nor a descriptor set"), (b"", "no message"),
                           (bytes(9 << 20), "at most 8 MiB")):
        assert words in refusal("set", "orders", file_with(content, "x.desc"), code=2)
    done = subprocess.run([BIN + "/sluice", "schema", "set", "orders", main], capture_output=True, text=True,
                          env={"PATH": WORK, "SLUICE_SOCKET": node.socket}, check=False)
    assert done.returncode == 2 and "needs protoc" in done.stderr


def test_images_and_editions() -> None:
    """an image of buf is a descriptor set whose files have the field 8042, and it may lack Timestamp's file"""
    file = descriptor_pb2.FileDescriptorSet.FromString(Path(Proto().descriptors).read_bytes()).file[-1]
    file.MergeFromString(b"\xd2\xf6\x03\x04\x08\x00\x18\x00")
    image = descriptor_pb2.FileDescriptorSet(file=[file])
    node.cli("schema", "set", "image", "-", "Execution", text=image.SerializeToString())
    assert fields_of("image")["sent"]["type"] == "Timestamp"
    image.file[0].syntax = "editions"
    assert "uses editions" in refusal("set", "image", file_with(image.SerializeToString(), "x"), "Execution", code=2)


def test_a_type_gets_a_number_that_was_never_used() -> None:
    path = message("bool b = 1;")
    with Node("numbers") as own:
        assert own.json("schema", "set", "fresh", path, "--dry-run")["number"] == 74  # by its name, in each release
        own.set("type.named", "74")
        own.set("type.gone", "75")
        stored(own.port, [event(75, b"", "1")])
        own.set("type.gone", "")
        own.set("admit.76", "drop")
        assert own.json("schema", "set", "fresh", path, "--dry-run")["number"] == 77
        assert own.json("schema", "list") == {"schemas": []} and b"fresh" not in own.cli("config", "get").stdout
        assert [own.json("schema", "set", name, path, *more)["number"] for name, *more in (
            ("fresh",), ("named",), ("chosen", "--number", "126"), ("chosen",))] == [77, 74, 126, 126]
        assert own.json("schema", "set", "t32", path)["number"] == 64  # its name gives 126, too
        assert b"alarms have the number 127" in own.cli("schema", "set", "more", path, "--number", "127", code=4).stderr
        assert own.json("config", "get", "type.fresh")[0]["value"] == "77"
        assert b"has the number 77" in own.cli("schema", "set", "fresh", path, "--number", "70", code=4).stderr
        assert b"named fresh already" in own.cli("schema", "set", "more", path, "--number", "77", code=4).stderr
        assert b"has a schema" in own.cli("config", "set", "type.fresh", "", code=4).stderr
        own.cli("schema", "delete", "fresh", "--yes")
        own.set("type.fresh", "")


@pytest.mark.parametrize("name", ["price", "bidprice", "ingestion_id", "time_ns", "detail", "account", "rule",
                                  "schema_error", "time_day", "extra", "trade", "Upper", "64", "x" * 60])
def test_a_name_that_means_something_else_is_refused(name: str) -> None:
    assert node.cli("schema", "set", name, message("bool b = 1;"), code=None).returncode in (2, 4)
    assert name not in [s["name"] for s in node.json("schema", "list")["schemas"]]


NO_DEFAULT = " loses its value in stored events that had the default, such as 0"
ENUM = "enum E { %s } E e = 1;"


@pytest.mark.parametrize("versions, changes", [
    (("int32 a = 1;", "bool b = 2; int32 a = 1;"), ["t.b is added, as bool"]),
    (("int32 a = 1;", "int64 b = 1;"), ["t.b changes from int32 to int64", "t.b is the new name of a"]),
    (("sint32 a = 1; uint32 b = 2; uint32 c = 3;", "sint64 a = 1; int64 b = 2; uint64 c = 3;"),
     ["t.a changes from sint32 to sint64", "t.b changes from uint32 to int64", "t.c changes from uint32 to uint64"]),
    (("bool a = 1; bool b = 2;", "repeated bool a = 1; optional bool b = 2;"),
     ["t.a changes from bool to repeated bool", "t.a" + NO_DEFAULT, "t.b changes from bool to optional bool",
      "t.b" + NO_DEFAULT]),
    (("google.protobuf.Int32Value a = 1;", "google.protobuf.Int64Value a = 1; google.protobuf.Duration b = 2;"),
     ["t.a changes from Int32Value to Int64Value", "t.b is added, as Duration"]),
    (("bool a = 1; int32 b = 2;", "bool a = 1;"), ["t.b is removed; stored events keep their values"]),
    (("bool a = 1; int32 b = 2;", "bool a = 1;", "bool a = 1; int64 b = 2;"), ["t.b is back, as int64"]),
    (("bool a = 1;", "bool b = 1;", "bool b = 1; bool a = 2;"),
     ["t.b loses its former name a", "t.a is added, as bool"]),
    (("bool a = 1;", "oneof o { bool a = 1; bool b = 2; }"),
     ["t.a" + NO_DEFAULT, "t.a joins a oneof", "t.b is added, as bool"]),
    (("oneof o { bool a = 1; bool b = 2; }", "oneof o { bool a = 1; }", "oneof o { bool a = 1; bool b = 2; }"),
     ["t.b is back, as bool"]),
    ((ENUM % "A = 0; B = 1;", ENUM % "A = 0; C = 2;"), ["t.e has the new value C"]),
    ((ENUM % "A = 0; B = 1;", ENUM % "option allow_alias = true; A = 0; NEW = 1; B = 1;"), []),
    (("message A { bool b = 1; } A a = 1;", "message Other { bool b = 1; } Other a = 1;"), []),
])
def test_a_change_is_made_and_printed(versions: tuple[str, ...], changes: list[str]) -> None:
    begin(versions[0])
    for fields in versions[1:-1]:
        node.cli("schema", "set", "t", message(fields))
    before, path = node.json("schema", "show", "t"), message(versions[-1])
    assert node.json("schema", "set", "t", path, "--dry-run")["changes"] == changes
    assert node.json("schema", "show", "t") == before
    done = node.json("schema", "set", "t", path)
    assert (done["changes"], done["revision"]) == (changes, before["revision"] + bool(changes))
    assert node.cli("schema", "set", "t", path).stdout.startswith(b"schema t is unchanged")


@pytest.mark.parametrize("versions, words", [
    (("int32 a = 1;", "string a = 1;"), "t.a cannot change from int32 to string"),
    (("int64 a = 1;", "int32 a = 1;"), "t.a cannot change from int64 to int32"),
    (("int32 a = 1;", "sint64 a = 1;"), "t.a cannot change"),
    (("int64 a = 1;", "google.protobuf.Int64Value a = 1;"), "t.a cannot change from int64 to Int64Value"),
    (("google.protobuf.Int64Value a = 1;", "google.protobuf.Duration a = 1;"), "from Int64Value to Duration"),
    (("int32 a = 1;", "uint64 a = 1;"), "t.a cannot change"),
    (("repeated bool a = 1;", "bool a = 1;"), "t.a cannot change from repeated bool to bool"),
    (("map<int32, bool> a = 1;", "map<int64, bool> a = 1;"), "t.a.key cannot change"),
    (("message A { float x = 1; } A a = 1;", "message A { double x = 1; } A a = 1;"), "t.a.x cannot change"),
    (("bool a = 1;", "bool a = 2;"), "t.a cannot move from the number 1 to 2"),
    (("bool a = 1; bool b = 2;", "bool b = 1; bool a = 2;"), "t.b cannot move"),
    (("bool a = 1; bool b = 2;", "bool a = 1;", "bool a = 1; string c = 2;"), "t.c cannot be string"),
    (("bool a = 1; bool b = 2;", "oneof o { bool a = 1; bool b = 2; }"), "t.b cannot be in one oneof with a"),
    ((ENUM % "A = 0; B = 1;", ENUM % "A = 0; B = 2;"), "t.e cannot move the value B from 1 to 2"),
    ((ENUM % "A = 0; B = 1;", ENUM % "A = 0;", ENUM % "A = 0; C = 1;"), "t.e cannot rename the value B to C"),
])
def test_a_change_that_would_misread_events_is_refused(versions: tuple[str, ...], words: str) -> None:
    begin(versions[0])
    for fields in versions[1:-1]:
        node.cli("schema", "set", "t", message(fields))
    before = node.json("schema", "show", "t")
    assert words in refusal("set", "t", message(versions[-1]), code=4)
    assert node.json("schema", "show", "t") == before


def test_a_rule_follows_changes_and_keeps_its_meaning() -> None:
    def version(fields: str) -> Proto:
        return Proto('syntax = "proto3"; message L { bool b = 1; } message M { %s }' % fields)

    def send(firm: Proto, **values: int) -> None:
        before = len(in_file(node, "large"))
        stored(node.port, [event(number, firm["M"](**values), "large%d" % before)])
        wait_until(lambda: len(in_file(node, "large")) > before, "the rule delivers")

    first, second = version("int32 a = 1; L leg = 2;"), version("int64 b = 1; L leg = 2;")
    number = first.register(node, "order", "M")
    rule = {"pattern": {"order.a": [{"numeric": [">", 5]}], "order.leg.b": [{"exists": False}]},
            "target": {"file": "large"}}
    node.cli("rule", "set", "large", "--file", "-", text=json.dumps(rule).encode())
    send(first, a=6)
    second.register(node, "order", "M")
    send(second, b=1 << 40)
    node.stop()
    node.start()
    send(second, b=7)
    assert [e["order"] for e in in_file(node, "large")] == [{"a": 6}, {"b": 1 << 40}, {"b": 7}]
    again = version("int64 b = 1; L leg = 2; int64 a = 3;").descriptors
    assert "order.a: this name would mean another field" in refusal("set", "order", again, "M", code=4)


def template(text: str) -> dict[str, Any]:
    return {"target": {"webhook": "http://127.0.0.1:9/", "body": '{"n": "%s"}' % text}}


def set_rule(rule: dict[str, Any]) -> None:
    text = json.dumps({"pattern": {"symbol": ["NONE"]}, "target": {"file": "out"}, **rule})
    node.cli("rule", "set", "r", "--file", "-", text=text.encode())


@pytest.mark.parametrize("rule, fields, is_refused", [
    ({"pattern": {"$or": [{"price": [1]}, {"t.b": [1]}]}}, None, True),
    ({"pattern": {"detail": {"t": {"b": [1]}}}}, None, True),
    (template("{{ t.b }}"), None, True),
    (template("{{detail.t.b}}"), None, True),
    ({"on_failure": {"webhook": "http://127.0.0.1:9/", "batch": 1, "headers": {"X-N": "{{t.b}}"}}}, None, True),
    ({"pattern": {"type": ["t"], "source": ["t.eu"], "attributes": {"t": ["x"]}, "extra.t.b": [1]}}, None, False),
    ({"description": "no longer has {{t.b}}", **template("{{extra.t.b}}")}, None, False),
    ({"pattern": {"detail.t.a": [1]}}, "int32 b = 1; L leg = 2; int32 a = 3;", True),
    (template("{{detail.t.a}}"), "int32 b = 1; L leg = 2; int32 a = 3;", True),
    ({"pattern": {"t.leg.a": [1]}}, "int32 b = 1; L leg = 2; int32 a = 3;", False),
    (template("{{t.leg.a}}"), "int32 b = 1; repeated L leg = 2;", True),
    ({"pattern": {"t.leg.a": [1]}}, "int32 b = 1; repeated L leg = 2;", False),
])
def test_only_a_change_that_breaks_a_rule_is_refused(rule: dict[str, Any], fields: str | None,
                                                     is_refused: bool) -> None:
    """The field b was called a. Without fields, the change deletes the schema."""
    leg = "message L { int32 a = 1; }"
    begin(leg + "int32 a = 1; L leg = 2;")
    node.cli("schema", "set", "t", message(leg + "int32 b = 1; L leg = 2;"), "M")
    set_rule(rule)
    words = ("set", "t", message(leg + fields), "M") if fields else ("delete", "t", "--yes")
    done = node.cli("schema", *words, code=None)
    node.cli("rule", "delete", "r", "--yes")
    assert (done.returncode, b"the rule r would break" in done.stderr) == (4 * is_refused, is_refused)


def test_a_first_schema_must_suit_the_rules_for_a_producers_object() -> None:
    for rule in {"pattern": {"detail.basket.total": [1]}}, template("{{detail.basket.total}}"):
        set_rule(rule)
        assert "basket has no such field" in refusal("set", "basket", message("int32 a = 1;"), code=4)
    node.cli("schema", "set", "basket", message("int32 total = 1;"))
    assert "the rule r would break" in refusal("delete", "basket", "--yes", code=4)
    node.cli("rule", "delete", "r", "--yes")


def test_commands_know_the_fields_until_the_schema_is_deleted() -> None:
    firm = Proto()
    number = firm.register(node)
    stored(node.port, [event(number, execution(firm, n), "e%d" % n) for n in range(3)])
    Proto(FIRM.replace("qty", "quantity")).register(node)
    pattern = json.dumps({"execution": {"qty": [101]}})
    for place in (), ("--dir", node.data):
        found = lines(node, "query", "--type", "execution", "--where", pattern, *place)
        assert [e["execution"]["quantity"] for e in found] == [101]
    assert len(lines(node, "tail", "--no-follow", "--where", pattern)) == 1
    node.cli("pattern", "check", "--pattern", "-", text=pattern.encode())
    node.cli("deadletter", "list", "--where", pattern)

    assert "--yes" in refusal("delete", "execution", code=2)
    node.cli("schema", "delete", "execution", "--yes")
    for path in "execution.qty", "detail.execution.qty":
        done = node.cli("pattern", "check", "--pattern", "-", text=json.dumps({path: [1]}).encode(), code=2)
        assert b"the type execution has no schema any more" in done.stderr
    assert all("execution" not in e for e in lines(node, "query", "--type", "execution"))
    audit = node.cli("log", "audit", node.data).stdout
    assert b"schema set execution" in audit and b"schema delete execution" in audit
