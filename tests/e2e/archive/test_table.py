"""test_table.py - the Iceberg table of real nodes, in a directory. test_table.c has the writer's faults, and
tests/ecosystem/ has regions, S3 and the engines."""
import json
import os
import pathlib
import subprocess
import time
from decimal import Decimal

import pytest

import archive_rig
import parquet_reader
from sluice_cluster import Cluster
from sluice_node import BIN, WORK, Node, ev, expect, expect_equal, stored, trade, wait_until
from table_rig import DAY_NS, EAGER, expect_null_counts, expect_table, files, metadata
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


def test_every_column_has_a_null_count() -> None:
    """an empty side of a book is not null, although Parquet counts it so"""
    node = Node("nulls", table__url=pathlib.Path(WORK, "nulls-lake"), **EAGER)
    node.start()
    books = [ev.Event(type=ev.ORDERBOOK, source="books", id=b"%d" % i, symbol="AAPL", timestamp_ns=time.time_ns(),
                      orderbook=ev.OrderBook(bids=[ev.Level(price=10, size=1)] * i), attributes={"a": "b"} if i else {})
             for i in range(3)]
    stored(node.port, trades("trades", 5) + quotes("quotes", 2) + [book.SerializeToString() for book in books])
    expect_table(node, 10)
    expect_null_counts(node.status().table.location)
    node.stop()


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
    rows = sorted((r for rows in before.values() for r in rows), key=lambda r: r["log_position"])
    in_log = parquet_reader.read(follower.cli("query", "--order", "log", "--format", "parquet", "--columns",
                                              "ingestion_id,log_position").stdout).rows()
    expect_equal([{name: r[name] for name in in_log[0]} for r in rows], in_log, "the rows by log_position")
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
        node.cli("config", "set", "retention.days.quote", "2", "--yes")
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


def tiny(ident, price, scale):
    return ev.Event(type=ev.TRADE, source="tiny", id=ident, symbol="PEPE", timestamp_ns=time.time_ns(),
                    trade=ev.Trade(price=price, price_scale=scale, size=1)).SerializeToString()


def prices_in(node):
    location = json.loads(node.insist("table", "status", "--wait", "--json").stdout)["location"]
    return sorted(r["price"] for rows in files(location).values() for r in rows)


def rounding(node):
    return "".join(p["text"] for p in node.json("status")["problems"] if p["code"] == "table_rounded")


def test_decimals():
    """rounding is a problem, also after a restart, until its advice is followed; zeros at the end are no rounding"""
    node = Node("decimals", table__url=os.path.join(WORK, "tiny"), **EAGER)
    with node:
        stored(node.port, [tiny(b"zeros", 5000, 12)])
        expect_equal((prices_in(node), node.json("table", "status")["rounding"]), ([Decimal("5e-9")], ""), "exact")
        stored(node.port, [tiny(b"small", 400, 12)])
        expect_equal(prices_in(node), [0, Decimal("5e-9")], "the rounded prices")
    with node:
        wait_until(lambda: "set table.decimals to 10 on all nodes, restart them, and run `sluice table rebuild`"
                   in rounding(node), "the problem is listed")
        expect(b"has rounded prices" in node.cli("table", "status").stdout, "the status does not warn")
    node.configure(node.keys | {"table.decimals": 10})
    with node:
        stored(node.port, [tiny(b"later", 6, 10)])
        expect_equal(prices_in(node), [0, Decimal("1e-9"), Decimal("5e-9")], "the table keeps its decimals")
        expect(b"has 9 decimals, and gets the 10" in node.cli("table", "status").stdout, "the status has no note")
        node.cli("table", "rebuild")
        stored(node.port, [tiny(b"last", 7, 10)])
        expect_equal(prices_in(node), [Decimal(n) / 10 ** 10 for n in (4, 6, 7, 50)], "the exact prices")
        expect_table(node, 4)
        expect_equal([node.json("table", "status")[key] for key in ("decimals", "rounding", "outdated")], [10, "", ""],
                     "the status")
        wait_until(lambda: not rounding(node), "the problem is over")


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


@pytest.mark.parametrize("case", ["refused", "unseen"])
def test_copy_that_prunes(case):
    """a copy of a data directory does not get the table by pruning the record at its position"""
    url, bucket = os.path.join(WORK, case + "-lake"), os.path.join(WORK, case + "-bucket")
    node = Node(case, table__url=url, **EAGER)
    copy = Node(case + "-copy", **archive_rig.EAGER | EAGER, archive__url=bucket)
    with_table = copy.keys | {"table.url": url}
    with node:
        stored(node.port, trades("both", 10))
        expect_table(node, 10)
    archive_rig.clone(node.data, copy.data)
    with node:
        stored(node.port, trades("original", 10))
        expect_table(node, 20)
        position = node.status().last_index
    if case == "refused":
        copy.configure(with_table)
    with copy:
        for n in range(position):
            last = stored(copy.port, trades("copy-%d" % n, 1)).index
        if case == "refused":
            problem(copy, "another copy of this log")
        archive_rig.freed(copy, last)
        copy.insist("log", "prune", "--before", str(stored(copy.port, trades("kept", 1)).index), "--yes")
        wait_until(lambda: not list(pathlib.Path(copy.data).glob("log/%016x-*.stub" % 1)), "the records are gone")
    copy.configure(with_table)
    with copy:
        problem(copy, "another copy of this log")
    with node:
        expect_table(node, 20)


@pytest.mark.parametrize("harm", ["missing", "garbled", "lacked"])
def test_bad_pack_at_the_position(harm):
    """the table passes bad packs whose events it has, and waits for one whose events it lacks"""
    url, bucket = os.path.join(WORK, harm + "-lake"), pathlib.Path(WORK, harm + "-bucket")
    node = Node(harm, **archive_rig.EAGER | EAGER)
    with_archive = node.keys | {"archive.url": str(bucket)}
    node.configure(node.keys | {"table.url": url})
    with node:
        last = stored(node.port, trades("old", 10)).index
        expect_table(node, 10)
        node.set("skew.past_ms", "3600000")  # a record after the table's position
    node.configure(with_archive)
    with node:
        if harm == "lacked":
            last = stored(node.port, trades("lacked", 1)).index
        archive_rig.freed(node, last)
    packs = {path: path.read_bytes() for path in bucket.glob("packs/0*")}
    for path, data in packs.items():
        path.unlink()
        if harm == "garbled":
            path.write_bytes(bytes(len(data)))
    if harm == "missing":  # as on a node with a new disk
        os.remove(node.data + "/table-claims")
    node.configure(with_archive | {"table.url": url})
    with node:
        if harm != "lacked":
            node.insist("table", "status", "--wait")
        stored(node.port, trades("new", 5))
        if harm == "lacked":
            problem(node, "cannot be read")
        else:
            expect_equal(node.json("table", "status", "--wait")["rows"], 15, "rows")
    for path, data in packs.items():
        path.unlink(missing_ok=True)
        path.write_bytes(data)
    with node:
        expect_table(node, 15 + (harm == "lacked"))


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
