"""test_table_faults.py - the table in a store like S3, through faults that take too long for `make test`."""
import random
import time

import pytest
from archive_rig import freed, in_store, send
from s3_server import KEY, REGION, SECRET, S3Server
from sluice_cluster import Cluster
from sluice_node import Node, expect, expect_equal, stored, trade, wait_until
from table_rig import DAY_NS, EAGER, expect_table


@pytest.fixture(name="s3")
def store():
    with S3Server() as s3:
        s3.page = 1000
        yield s3


def settings(s3, archive=""):
    return {**in_store(s3.endpoint, REGION, KEY, SECRET, archive or '""'), **EAGER, "table__url": "s3://ticks/lake"}


def reader(s3):
    return lambda url: s3.newest()[url.removeprefix("s3://ticks/")].data


def late(node, source, n=50):
    """Events of three past days."""
    stored(node.port, [trade(source, b"%d" % i, i, when=time.time_ns() - (1 + i % 3) * DAY_NS) for i in range(n)])


def test_store(s3):
    """lost answers, errors and an outage lose and repeat nothing, and a rebuild reads the archived events"""
    with Node("store", **settings(s3, "s3://ticks/lake")) as node:
        for n, (word, faults) in enumerate((("metadata.json", ["drop"]), ("metadata.json", ["drop"] + [503] * 4),
                                            (".parquet", ["drop", 500]), (".avro", [503] * 5),
                                            ("version-hint", [500] * 5))):
            s3.fail("PUT", word, *faults)
            last = send(node, "feed%d" % n, 50)
            wait_until(lambda: not s3.faults, "the faults have happened")
        expect_table(node, 250, reader(s3))
        keys, s3.keys = s3.keys, {}
        late(node, "outage")
        wait_until(lambda: "403" in node.status().table.problem, "the status has the store's refusal")
        s3.keys = keys
        freed(node, last)
        node.cli("table", "rebuild")
        expect_table(node, 300, reader(s3))


def test_leaders(s3):
    """leaders are killed and paused at any moment, and the files that they leave are removed"""
    cluster = Cluster("three", tls=False, **settings(s3))
    cluster.start()
    cluster.init()
    for n in range(8):
        leader, asked = cluster.leader(), len(s3.requests)
        late(leader, "feed%d" % n)
        steps = random.randrange(1, 8)
        wait_until(lambda: sum(r[0] == "PUT" for r in s3.requests[asked:]) >= steps, "the leader is writing")
        (leader.pause if n % 2 else leader.kill)()
        late(cluster.leader([m for m in cluster if m is not leader]), "meanwhile%d" % n)
        (leader.resume if n % 2 else leader.start)()
    cluster.together()
    expect_table(cluster.leader(), 800, reader(s3))
    cluster.stop()
    for node in cluster:
        node.configure({**node.keys, "table.snapshot_age_s_max": 1})
    cluster.start()
    wait_until(lambda: len(s3.newest(".parquet")) == 3, "only one file for each day is left")
    expect_table(cluster.leader(), 800, reader(s3))
    cluster.stop()


def test_dead_region(s3):
    """until the new region has a leader, the status does not call the table up to date"""
    cluster = Cluster("dead", 6, tls=False, second_region=4, **settings(s3))
    cluster.start()
    cluster.init()
    late(cluster.leader(), "kept")
    cluster.together()
    cluster[6].stop()
    late(cluster.leader(), "cut")
    expect_table(cluster.leader(), 100, reader(s3))
    for n in range(1, 6):
        cluster[n].kill()
    for node in cluster[6], cluster.member(7), cluster.member(8):
        node.launch()
        wait_until(node.answers, "it answers")
    cluster[6].insist("cluster", "failover", "--to", "2", "--dead", "4", "5", cluster[7].place, cluster[8].place,
                      "--yes")
    expect_equal(cluster[6].json("table", "status", "--wait")["rows"], 50, "the rows after the wait")
    cluster.stop()


def test_regions(s3):
    """the table goes on while a region is away, gives up what a failover cuts, and has it once after reconcile"""
    cluster = Cluster("six", 6, tls=False, second_region=4, **settings(s3))
    one, two = [cluster[n] for n in (1, 2, 3)], [cluster[n] for n in (4, 5, 6)]
    cluster.start()
    cluster.init()
    cluster.healthy()
    late(cluster.leader(), "kept")
    for region in "2", "1":
        cluster.leader().insist("cluster", "switchover", "--to", region)
        late(cluster.leader(), "region" + region)
    cluster.together()
    for node in two:
        node.kill()
    late(cluster.leader(), "cut")
    wait_until(lambda: len(expect_table(cluster.leader(), 200, reader(s3))) == 3, "each file has rows that will be cut")
    for node in one:
        node.pause()
    for node in two:
        node.launch()
        wait_until(node.answers, "it answers")
    two[0].insist("cluster", "failover", "--to", "2", "--yes")
    expect_table(cluster.leader(two), 150, reader(s3))
    late(cluster.leader(two), "new")
    for node in one:
        node.resume()
    two[0].insist("cluster", "rejoin")
    expect_table(cluster.leader(two), 200, reader(s3))
    two[0].insist("cluster", "reconcile")
    cluster.together()
    rows = [r for rows in expect_table(one[0], 250, reader(s3)).values() for r in rows]
    expect_equal(sum(r["source"] == "cut" for r in rows), 50, "reconciled rows")
    expect(any("table_taken_back" in node.stderr(1000) for node in two), "nobody has reported the cut")
    cluster.stop()
