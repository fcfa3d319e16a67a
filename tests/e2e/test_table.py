"""test_table.py - the Iceberg table of real nodes, in a directory. test_table.c has the writer's faults, and
tests/ecosystem/ has regions, S3 and the engines."""
import json
import os
import pathlib
import subprocess
import time

from sluice_cluster import Cluster
from sluice_node import BIN, WORK, Node, ev, expect, expect_equal, stored, trade, wait_until
from table_rig import DAY_NS, EAGER, expect_table, metadata
from wrong_clock import wrong_clock


def trades(source, n, ago_ns=0):
    """Their times are out of order."""
    now = time.time_ns() - ago_ns
    return [trade(source, b"%d" % i, i * 5, when=now - i * 7919 % 1000) for i in range(n)]


def quotes(source, n, ago_ns=0):
    return [ev.Event(type=ev.QUOTE, source=source, id=b"%d" % i, symbol="AAPL", timestamp_ns=time.time_ns() - ago_ns,
                     quote=ev.Quote(bid_price=10, ask_price=11, bid_size=1, ask_size=1)).SerializeToString()
            for i in range(n)]


def problem(node, words):
    wait_until(lambda: words in node.status().table.problem, "the status says %r" % words)


def test_leaders():
    """each event is there once through a change of leader, late events are merged, and any node rebuilds"""
    url = pathlib.Path(WORK, "lake")
    url.mkdir()
    url.chmod(0o750)
    cluster = Cluster("three", tls=False, table__url=url, **EAGER)
    cluster.start()
    cluster.init()
    noon_ns = time.time_ns() % DAY_NS + DAY_NS * 3 // 2
    first = trades("first", 150) + trades("late", 20, noon_ns)
    stored(cluster.leader().port, first)
    expect_table(cluster.leader(), 170)
    stored(cluster.leader().port, quotes("quotes", 10))
    cluster.leader().kill()
    stored(cluster.leader().port, first + trades("later", 5, noon_ns))
    follower = next(node for node in cluster.running() if node is not cluster.leader())
    cluster.together()
    wait_until(lambda: [len(rows) for rows in expect_table(follower, 185).values() if rows[0]["source"][0] == "l"]
               == [25], "the past day is one file")
    before = expect_table(follower, 185)
    expect(any(r["risk"] is not None for rows in before.values() for r in rows), "no row has a risk score")
    expect_equal({p.stat().st_mode & 0o777 for p in url.glob("events/data/*.parquet")}, {0o640}, "the files' modes")
    os.truncate(min(before).removeprefix("file://"), 10)
    expect(b"has 10 bytes in place of" in follower.cli("table", "verify", code=1).stdout, "the damage is not named")
    expect(b"has 10 bytes in place of" in follower.cli("table", "status", code=1).stdout, "the status forgets it")
    follower.cli("table", "rebuild")
    expect(not expect_table(follower, 185).keys() & before.keys(), "a file is still the old one")
    expect(b"185 rows" in cluster.leader().cli("status").stdout, "the status lacks the table")
    nodes = list(cluster.running())
    wait_until(lambda: all(pathlib.Path(node.data, "table-location").exists() for node in nodes), "all have seen it")
    cluster.stop()
    (url / "events").rename(url / "unmounted")
    cluster.start()
    problem(cluster.leader(), "had the table, and has none now")
    cluster.together()
    for node in nodes:
        wait_until(lambda: b"had the table" in node.cli("table", "status", code=None).stdout, "each node objects")
    expect(not (url / "events").exists(), "there is a second table")
    (url / "unmounted").rename(url / "events")
    expect_table(cluster.leader(), 185)
    cluster.stop()


def test_retention():
    """the table loses a type's events when they expire or are pruned, and has them again with a longer retention"""
    node = Node("retention", table__url=os.path.join(WORK, "expiring"), **EAGER)
    node.start(wrong_clock(-3 * 86400))
    stored(node.port, trades("old", 10, 3 * DAY_NS) + quotes("old-quotes", 20, 3 * DAY_NS))
    expect_table(node, 30)
    node.stop()
    with node:
        node.cli("log", "prune", "--confirm-clock")
        node.cli("config", "set", "retention.days.quote", "2")
        wait_until(lambda: node.status().table.rows == 10, "the quotes have left the table")
    with node:
        new = stored(node.port, trades("new", 1)).index
        expect_table(node, 11)
        expect("table_rebuilds" not in node.stderr(), "a restart has caused a rebuild")
        node.cli("config", "set", "retention.days.quote", "5")
        wait_until(lambda: node.status().table.rows == 31, "the quotes are back")
        expect_table(node, 31)
        node.cli("log", "prune", "--before", str(new), "--yes")
        wait_until(lambda: node.status().table.rows == 1, "the pruned events have left the table")
        expect_table(node, 1)


def test_types():
    """users' own types, events without a symbol, and the longest names get their partitions"""
    name = "t" * 31
    with Node("types", table__url=os.path.join(WORK, "own"), table__name="n" * 32, **EAGER) as node:
        node.set("type." + name, "64")
        own = [ev.Event(type=64, source="own", id=b"%d" % i, symbol="É" * (i % 3 * 20), timestamp_ns=time.time_ns(),
                        custom=ev.Custom(schema="s", body=b"{}")).SerializeToString() for i in range(6)]
        expect_equal(stored(node.port, own).accepted, 6, "accepted")
        expect_equal({r["type"] for rows in expect_table(node, 6).values() for r in rows}, {name}, "types")


def test_others():
    """a table that another program has changed, or another cluster has made, is left alone until a rebuild"""
    url, backup = os.path.join(WORK, "shared"), os.path.join(WORK, "backup")
    with Node("original", table__url=url, **EAGER) as node:
        stored(node.port, trades("kept", 10))
        node.cli("backup", backup)
        stored(node.port, trades("dropped", 5))
        expect_table(node, 15)
        changed = metadata(url + "/events")
        changed["properties"]["comment"] = "ours now"
        pathlib.Path(url, "events/metadata/v%d.metadata.json" % (node.status().table.version + 1)).write_text(
            json.dumps(changed))
        problem(node, "`sluice table rebuild` replaces the table")
        node.cli("table", "status", code=1)
        node.cli("table", "rebuild")
        expect_table(node, 15)
        restored = Node("restored", table__url=url, **EAGER)
        node.cli("restore", "--from", backup, "--to", restored.data)
        with restored:
            problem(restored, "give this cluster another table.name")
            expect(b"another table.name" in restored.cli("table", "verify", code=1).stdout, "verify's advice")
            expect_table(node, 15)
            restored.cli("table", "rebuild")
            problem(node, "give this cluster another table.name")
            expect_table(restored, 10)


def test_refusals():
    """an encrypted archive gets no table unless the operator says so, and a node without one says what it needs"""
    keys = {"encryption__keys_command": "cat /etc/sluice/keys", "table__url": "/srv/lake"}
    for settings, words in ((keys, "set table.clear_text"), ({**keys, "table__clear_text": "true"}, None),
                            ({"archive__url": "s3://a/b", "archive__sse__mode": "kms", "table__url": "/srv/lake"},
                             "set table.clear_text"),
                            ({"table__name": "Events"}, "small letter"), ({"table__name": "packs"}, "an archive uses"),
                            ({"table__url": "/srv/l#5"}, "read it as a URL"),
                            ({"table__url": "gs://lake"}, "s3://BUCKET/PREFIX")):
        done = subprocess.run([os.path.join(BIN, "sluice"), "config", "check",
                               Node("checked", **settings).config], capture_output=True, text=True)
        expect(words in done.stdout + done.stderr if words else done.returncode == 0, settings, done)
    with Node("plain", dedupe__memory_bytes_max="16MiB") as node:
        expect(b"set table.url" in node.cli("table", "status", code=4).stderr, "no hint")
