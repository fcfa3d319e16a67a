"""test_type_numbers.py - a copied event keeps its type and its meaning, where numbers or schemas differ."""
import contextlib
import json
import os
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

import sluice
from rule_rig import lines, put, reaches
from schema_rig import Proto, event
from sluice_cluster import Cluster, Pki
from sluice_node import WORK, Node, ev, stored, trade, wait_until

FIRM = Proto("""syntax = "proto3";
message fill { string account = 1; }
message limit { string trader = 1; }
message order { string desk = 1; }
""")
BODY = b"\x0a\x01A"  # fits each of the messages
LOST, KEPT = (Proto('syntax = "proto3"; message news { string desk = 1; int32 rank = 2; %s }' % more)
              for more in ("bool seen = 3; int64 lots = 15;", "sint64 pnl = 15;"))
LOTS = BODY + b"\x78\x65"  # 101 in the field 15
NOW = time.time_ns()


def register(node: Node, name: str, number: int) -> None:
    node.insist("schema", "set", name, FIRM.descriptors, name, "--number", str(number))


def types(node: Node, *more: str) -> list[tuple[str, Any]]:
    return sorted((e["id"], e["type"]) for e in lines(node, "query", "--barrier", *more))


def test_replay() -> None:
    with Node("replayed") as here, Node("target") as there:
        replay = "replay", "--target", "tcp://127.0.0.1:%d" % there.port
        register(here, "fill", 64)
        here.set("type.news", "70")
        register(there, "limit", 64)
        stored(here.port, [event(64, BODY, "f"), event(70, b"", "n"), trade("oms", b"t")])
        assert b"no type fill, and its number 64 is limit there" in here.cli(*replay, code=4).stderr
        assert types(there, "--type", "limit") == []

        register(there, "fill", 65)
        assert b"1 TYPE_UNKNOWN" in here.cli(*replay, code=1).stderr
        assert types(there) == [("f", "fill"), ("t", "trade")]
        there.set("type.news", "71")
        assert b"accepted 1 events; 2 were there already" in here.cli(*replay).stderr
        assert types(there) == [("f", "fill"), ("n", "news"), ("t", "trade")]
        here.cli(*replay, "--dir", here.data, "--type", "fill", "--new-ids")
        assert [e["fill"] for e in lines(there, "query", "--type", "fill")] == 2 * [{"account": "A"}]


def fill_row(n: int) -> dict[str, Any]:
    return {"type": "fill", "source": "oms", "time": NOW + n, "body": BODY}


def test_a_second_pass_of_send_computes_the_same_ids() -> None:
    """a restore takes the type's name away in the middle of the call, which then sends all its rows again"""
    lost = Node("lost")
    restored = Node("restored", port=lost.port)
    backup = os.path.join(WORK, "backup")
    with contextlib.ExitStack() as nodes, sluice.Client("127.0.0.1:%d" % lost.port) as client:
        class Rows:
            passes = 0

            def __iter__(self) -> Iterator[dict[str, Any]]:
                self.passes += 1
                yield fill_row(1)
                if self.passes == 1:
                    wait_until(lambda: types(lost), "the first row is stored")
                    nodes.close()
                    lost.cli("restore", "--from", backup, "--to", restored.data)
                    register(nodes.enter_context(restored), "fill", 65)
                yield fill_row(2)

        nodes.enter_context(lost).cli("backup", backup)
        register(lost, "fill", 64)
        result = client.send(rows := Rows())
        assert (rows.passes, result.accepted, result.duplicates) == (2, 1, 1)
        assert [name for _, name in types(restored)] == ["fill", "fill"]


def test_a_queued_row_gets_the_id_of_the_new_number() -> None:
    with Node("queued") as node, sluice.Client("127.0.0.1:%d" % node.port) as client:
        node.set("type.fill", "64")
        with client.producer() as producer:
            node.set("type.fill", "")
            node.set("type.fill", "65")
            node.stop()
            producer.put(trade("oms", b"t"))
            wait_until(lambda: producer._outbox.started, "the producer is busy with the trade")
            producer.put(fill_row(1))
            node.start()
        assert client.send(fill_row(1)).duplicates == 1


def test_a_load_whose_rows_were_copied_under_another_number_is_refused(tmp_path: Path) -> None:
    old_ns = NOW - 3600 * 10**9
    rows = [{"type": "fill", "source": "python", "time": old_ns + n, "body": b"%d" % n} for n in range(3)]
    table = tmp_path / "fills.csv"
    table.write_text("type,source,timestamp,body\n" + "".join(f"fill,file,{old_ns + n},x{n}\n" for n in range(3)))
    with Node("loaded") as here, Node("copy") as there:
        def load(node: Node, *more: str, code: int = 0) -> bytes:
            return node.cli("send", str(table), "--address", "127.0.0.1:%d" % node.port, *more, code=code).stderr

        here.set("type.fill", "64")
        there.set("type.fill", "65")
        there.set("skew.past_ms", "7200000")
        load(here)
        with sluice.Client("127.0.0.1:%d" % here.port) as client:
            client.send(rows, history=True)
        here.cli("replay", "--target", "tcp://127.0.0.1:%d" % there.port)
        assert b"would count twice" in load(there, code=4)
        with sluice.Client("127.0.0.1:%d" % there.port) as client, pytest.raises(sluice.DataError, match="twice"):
            client.send(rows, history=True)
        load(there, "--replace")
        assert len(types(there)) == 6


def test_replay_of_a_folder() -> None:
    """its settings name a type without a schema"""
    with Node("copied") as here, Node("numbered") as there:
        backup = here.data + "-backup"
        here.set("type.news", "70")
        here.set("type.gone", "72")
        stored(here.port, [event(70, BODY, "n"), event(72, BODY, "g")])
        here.insist("config", "set", "type.gone", "")
        here.insist("backup", backup)
        register(there, "limit", 70)
        register(there, "order", 72)
        there.set("type.news", "71")
        there.set("type.back", "73")
        for folder in here.data, backup:
            replay = "replay", "--dir", folder, "--target", "tcp://127.0.0.1:%d" % there.port
            assert [e["id"] for e in lines(here, "query", "--dir", folder, "--type", "news")] == ["n"]
            assert b"news" in here.cli("query", "--dir", folder, "--group-by", "type").stdout
            assert b"--divert 72=NAME" in here.cli(*replay, code=4).stderr
            here.cli(*replay, "--divert", "72=back")
            assert types(there) == [("g", "back"), ("n", "news")]


def test_a_folder_names_a_type_as_its_node_does() -> None:
    """in every format, in a pattern and in a replay, also if the type has no schema"""
    where = "--where", '{"type": ["news"]}'
    commands = [("query",), ("query", "--json"), ("query", "--json", *where), ("query", "--shape", "envelope"),
                ("query", "--format", "csv", "--columns", "type,id"), ("query", "--format", "arrow"),
                ("query", "--format", "parquet"), ("replay", "--from", "1h ago", "--target", "stdout")]
    with Node("named") as node:
        node.set("type.news", "70")
        node.set("envelope.region", "moon-1")
        stored(node.port, [event(70, BODY, "n")])
        at_node = [node.cli(*words).stdout for words in commands]
    assert all(b"news" in text.lower() for text in at_node) and b"moon-1" in at_node[3]
    assert [node.cli(*words, "--dir", node.data).stdout for words in commands] == at_node


def variant(fields: str, message: str = "m") -> Proto:
    return Proto('syntax = "proto%d"; message %s { %s }' % (2 if "default" in fields else 3, message, fields))


def test_what_a_schema_would_misread() -> None:
    text = "string a = 1; "
    nested = text + "message L { %s } repeated L legs = 2;"
    declares = "optional string a = 1; optional int64 lots = 15 [default = %d];"
    sides = text + "enum S { %s } %s S s = 2;"
    cases = [  # the two messages, a body, and the error
        (text + "int64 lots = 15;", text + "sint64 pnl = 15;", BODY, None),
        (text + "int64 lots = 15;", text + "int64 pnl = 15;", LOTS, "(int64, number 15) would be read as int64 pnl"),
        (text + "int64 lots = 15;", text + "sint64 lots = 15;", LOTS, "would be read as sint64 lots"),
        (text + "int64 lots = 15;", text + "int64 lots = 14;", LOTS, "lots would be read from the number 14"),
        (text + "int64 lots = 15;", text + "int32 lots = 15; bool b = 2;", LOTS, None),
        (text + "int32 lots = 15;", text + "optional int64 lots = 15;", LOTS, None),
        (text + "int64 lots = 15;", text, LOTS, None),
        (nested % "int32 x = 1;", nested % "int32 y = 1;", b"\x12\x00\x12\x02\x08\x01", "legs.x (int32, number 1)"),
        (sides % ("N = 0; B = 1; C = 2;", "repeated"), sides % ("N = 0; B = 1; D = 2;", "repeated"),
         b"\x12\x02\x01\x02", "would be read as D"),
        (sides % ("N = 0; B = 1;", ""), sides % ("N = 0; B = 2;", ""), b"\x10\x01", "would have the number 2, not 1"),
        (sides % ("N = 0; B = 1;", ""), sides % ("N = 0;", ""), b"\x10\x01", None),
        (sides % ("B = 0;", ""), sides % ("C = 0;", ""), BODY, "would be read as C"),
        (text + "int64 lots = 15;", text + "int64 pnl = 15;", b"\x4b\x4c" + LOTS, "would be read as int64 pnl"),
        (declares % 1, declares % 2, BODY, "lots would be read with another default"),
        (declares % 1, declares % 2, LOTS, None),
    ]
    with Node("written") as here, Node("reading") as there:
        replay = "replay", "--target", "tcp://127.0.0.1:%d" % there.port

        def check(name: str, body: bytes, own: Proto, error: str | None) -> None:
            stored(here.port, [event(own.register(here, name, "m"), body, name)])
            said = here.cli(*replay, "--type", name, code=4 if error else 0).stderr.decode()
            assert not error or (error in said and "(id %s)" % name in said), said
            assert len(types(there, "--type", name)) == (error is None), name

        for n, (own, other, body, error) in enumerate(cases):
            variant(other).register(there, "t%d" % n, "m")
            check("t%d" % n, body, variant(own), error)
        for name, fields, error in ("moved", text, None), ("alien", "bool b = 2;", "message m would be read as other"):
            variant(fields, "other").register(there, name, "other")
            check(name, BODY, variant(text), error)

        # The two ways out: another type, and a former name.
        variant(cases[2][0]).register(there, "kept", "m")
        here.cli(*replay, "--dir", here.data, "--type", "t2", "--divert", "t2=kept")
        assert [e["kept"] for e in lines(there, "query", "--type", "kept")] == [{"a": "A", "lots": 101}]
        for fields in cases[1][:2]:
            variant(fields).register(there, "t1", "m")
        here.cli(*replay, "--type", "t1")
        assert [e["t1"] for e in lines(there, "query", "--type", "t1")] == [{"a": "A", "pnl": 101}]


def test_a_replay_drops_no_body_that_does_not_fit() -> None:
    """one is older than its schema, one needs a wider field than the target has, and one has no body"""
    pki, narrow, wide = Pki("copies-pki"), variant("string a = 1; int32 n = 2;"), variant("string a = 1; int64 n = 2;")
    secured = {"tls." + k: v for k, v in pki.node(1).items()}
    with Node("wide") as here, Node("narrow") as there, Node("secured", ingest__tcp__tls="true", **secured) as far:
        here.set("type.fill", "64")
        bare = ev.Event(type=64, source="oms", id=b"bare", timestamp_ns=NOW).SerializeToString()
        stored(here.port, [event(64, BODY, "good"), event(64, b"\x0a\x01\xff", "old"), bare])
        wide.register(here, "fill", "m")
        stored(here.port, [event(64, wide["m"](n=1 << 40), "wide"), event(64, BODY, "last")])
        everything = types(here)
        for node in there, far:
            narrow.register(node, "fill", "m")

        address = "127.0.0.1:%d" % there.port
        export = here.cli("query", "--json").stdout
        said = here.cli("send", "--history", "--address", address, "-", text=export, code=1).stderr
        assert b"has not stored them" in said and [i for i, _ in types(there)] == ["good", "last"]
        said = here.cli("replay", "--target", "tcp://" + address).stderr
        assert b"3 events do not fit" in said and b"(id old): fill.a is not UTF-8" in said
        assert types(there) == everything
        wide.register(there, "fill", "m")
        assert [e["fill"]["n"] for e in lines(there, "query") if e["id"] == "wide"] == [1 << 40]

        def target(files: dict[str, str]) -> str:
            profile = Path(WORK, "far.yaml")
            nodes = [{"id": 1, "name": "n", "ingest": "127.0.0.1:%d" % far.port}]
            profile.write_text(json.dumps({**files, "nodes": nodes}))
            return "profile://%s" % profile

        said = here.cli("replay", "--target", target(pki.client("producer", "feed")), code=4).stderr
        assert b"(id old)" in said and b"fill.a is not UTF-8" in said and b"admin" in said
        assert types(far) == [("good", "fill")]
        here.cli("replay", "--target", target(pki.client("admin", "ann")))
        assert types(far) == everything


def test_a_rule() -> None:
    """also if the other cluster names its types while the rule is connected"""
    with Node("other") as there, Node("ruled", rules__hosts="[127.0.0.1]") as here:
        register(here, "fill", 64)
        register(here, "order", 65)
        put(here, "on", "oms", {"tcp": "127.0.0.1:%d" % there.port})
        stored(here.port, [trade("oms", b"t1")])
        reaches(here, "on", delivered=1)
        register(there, "limit", 64)
        register(there, "order", 66)
        stored(here.port, [event(64, BODY, "f"), event(65, BODY, "o"), trade("oms", b"t2")])
        shown = reaches(here, "on", delivered=3, deadLetters=1)
        assert "no type fill, and its number 64 is limit there" in json.dumps(shown)
        assert types(there) == [("o", "order"), ("t1", "trade"), ("t2", "trade")]


def test_a_rule_sends_no_event_that_would_be_misread() -> None:
    """a redrive then finds the other cluster's new schema at once"""
    with Node("misreading") as there, Node("forwarding", rules__hosts="[127.0.0.1]") as here:
        number = LOST.register(here, "news", "news")
        KEPT.register(there, "news", "news")
        put(here, "on", "oms", {"tcp": "127.0.0.1:%d" % there.port})
        stored(here.port, [event(number, BODY, "a"), event(number, LOTS, "b"), event(number, BODY, "c")])
        assert "would be read as sint64 pnl" in json.dumps(reaches(here, "on", delivered=2, deadLetters=1))
        assert types(there) == [("a", "news"), ("c", "news")]
        there.insist("schema", "delete", "news", "--yes")
        LOST.register(there, "news", "news")
        here.insist("deadletter", "redrive", "--rule", "on")
        wait_until(lambda: len(types(there)) == 3, "the dead letter is delivered")
        assert [e["news"]["lots"] for e in lines(there, "query")] == [0, 101, 0]


def test_reconcile() -> None:
    """the lost history has named one type itself, has another one from before the failover, and has changed schemas"""
    cluster = Cluster("regions", 6, tls=False, second_region=4)
    cluster.start()
    cluster.init()
    cluster.healthy()
    old, new = cluster[1], cluster[4]
    old.insist("config", "set", "region.unreachable", "degrade")
    old.insist("config", "set", "type.news", "70")
    cluster.together()
    for n in 4, 5, 6:
        cluster[n].kill()
    register(old, "fill", 64)
    stored(cluster.leader().port, [event(64, BODY, "f1"), event(70, b"", "n"), event(64, BODY, "f2", when=NOW)])
    stored(cluster.leader().port, [event(70, BODY + b"\x10\x07\x18\x01", "r1")])
    stored(cluster.leader().port, [event(70, LOTS, "r2")])  # its producer was updated before the schema
    LOST.register(old, "news", "news")
    for n in 1, 2, 3:
        cluster[n].kill()
    for n in 4, 5, 6:
        cluster[n].start()
    assert b"schemas" in new.insist("cluster", "failover", "--to", "2", "--yes").stderr
    register(new, "limit", 64)
    for key, value in ("type.news", ""), ("type.other", "70"), ("type.news", "71"):
        new.insist("config", "set", key, value)
    KEPT.register(new, "news", "news")
    for n in 1, 2, 3:
        cluster[n].start()
    new.insist("cluster", "rejoin")
    cluster.together()
    assert {(o["schemas"], o["schemasText"]) for o in new.json("cluster", "orphans")["orphans"]} == {
        (2, "set fill\nset news\n")}
    assert b"set news" in new.cli("cluster", "orphans").stdout
    assert b"the type fill, which the cluster lacks" in new.cli("cluster", "reconcile", code=4).stderr
    assert types(new) == []

    register(new, "fill", 65)
    stored(cluster.leader().port, [event(65, BODY, "f2", when=NOW)])  # its producer has sent it again
    cluster.together()
    said = new.cli("cluster", "reconcile", code=4).stderr
    assert b"news.lots (int64, number 15) would be read as sint64 pnl" in said and b"--divert news=NEW" in said
    assert said.count(b"set news") == 1
    assert [i for i, _ in types(new)] == ["f1", "f2", "n", "r1"]
    new.cli("cluster", "reconcile", "--divert", "news", code=2)
    assert b"the type lots, which" in new.cli("cluster", "reconcile", "--divert", "news=lots", code=4).stderr
    assert b"by the schema limit" in new.cli("cluster", "reconcile", "--divert", "news=limit", code=4).stderr

    LOST.register(new, "lots", "news")
    done = new.json("cluster", "reconcile", "--divert", "fill=limit,news=lots")
    assert (done["accepted"], done["conflicts"], done["others"]) == (1, 0, 3 * 3)  # with the name of fill
    cluster.together()
    for m in old, new:
        assert types(m) == [("f1", "fill"), ("f2", "fill"), ("n", "news"), ("r1", "news"), ("r2", "lots")]
        assert [e["lots"]["lots"] for e in lines(m, "query", "--type", "lots")] == [101]
        assert [e["fill"] for e in lines(m, "query", "--type", "fill")] == 2 * [{"account": "A"}]
    cluster.stop()
