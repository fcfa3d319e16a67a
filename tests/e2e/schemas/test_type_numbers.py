"""test_type_numbers.py - an event keeps its type's name where that type has another number."""
import json
import time
from typing import Any

from rule_rig import lines, put, reaches
from schema_rig import Proto, event
from sluice_cluster import Cluster
from sluice_node import Node, stored, trade

FIRM = Proto("""syntax = "proto3";
message fill { string account = 1; }
message limit { string trader = 1; }
message order { string desk = 1; }
""")
BODY = b"\x0a\x01A"  # fits each of the messages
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


def test_reconcile() -> None:
    """the lost history has named one type itself, and has another one from before the failover"""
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
    for n in 1, 2, 3:
        cluster[n].kill()
    for n in 4, 5, 6:
        cluster[n].start()
    assert b"schemas" in new.insist("cluster", "failover", "--to", "2", "--yes").stderr
    register(new, "limit", 64)
    for key, value in ("type.news", ""), ("type.other", "70"), ("type.news", "71"):
        new.insist("config", "set", key, value)
    for n in 1, 2, 3:
        cluster[n].start()
    new.insist("cluster", "rejoin")
    cluster.together()
    assert b"the type fill, which the cluster lacks" in new.cli("cluster", "reconcile", code=4).stderr
    assert types(new) == []

    register(new, "fill", 65)
    stored(cluster.leader().port, [event(65, BODY, "f2", when=NOW)])  # its producer has sent it again
    cluster.together()
    done = new.json("cluster", "reconcile")
    assert (done["accepted"], done["conflicts"]) == (2, 0) and "schemas" in done["result"]
    cluster.together()
    for m in old, new:
        assert types(m) == [("f1", "fill"), ("f2", "fill"), ("n", "news")]
        assert [e["fill"] for e in lines(m, "query", "--type", "fill")] == 2 * [{"account": "A"}]
    cluster.stop()
