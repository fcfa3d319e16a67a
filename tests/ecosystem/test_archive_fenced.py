"""test_archive_fenced.py - a forced failover cuts records that the lost region has archived and freed."""
import glob
import json
import os
import pathlib
import re
import shutil

from archive_rig import LARGE, freed, send, send_large
from sluice_cluster import Cluster
from sluice_node import WORK, expect, expect_equal, stored, trade, wait_until


def failed_over(name):
    """Node 6 leads. It has the 200 events of "kept", and lacks those of "cut" and "late"."""
    bucket = os.path.join(WORK, name + "-bucket")
    cluster = Cluster(name, 6, tls=False, second_region=4, archive__url=bucket, archive__pack_bytes="64KiB",
                      archive__delay_s_max=1, archive__local_days=0, table__url=bucket)
    cluster.start()
    cluster.init()
    freed(cluster[6], send(cluster.leader(), "kept"))
    cluster[6].stop()
    for _ in range(40):
        cut = stored(cluster.leader().port, [trade("cut", os.urandom(60), i) for i in range(40)]).index
    for n in 1, 2, 3:
        freed(cluster[n], cut)
    cluster[4].kill()
    cluster[5].kill()
    send(cluster.leader(), "late")
    for n in 1, 2, 3:
        cluster[n].kill()
    cluster[6].configure({**cluster[6].keys, "archive.delay_s_max": 3600})
    for node in cluster[6], cluster.member(7), cluster.member(8):
        node.launch()
        wait_until(node.answers, "it answers")
    cluster[6].insist("cluster", "failover", "--to", "2", "--dead", "4", "5", cluster[7].place, cluster[8].place,
                      "--yes")
    return cluster, bucket


def test_fenced():
    """`orphans` names the nodes that cannot rejoin, and the runbook brings them and their events back"""
    cluster, bucket = failed_over("fenced")
    packs = {path: os.path.join(WORK, os.path.basename(path)) for path in glob.glob(bucket + "/packs/*.pack")}
    for path, away in packs.items():
        os.rename(path, away)
    for n in 1, 2, 3:
        cluster[n].launch()
    wait_until(lambda: all("to set it aside" in cluster[n].stderr() for n in (1, 2, 3)), "they cannot rejoin")
    expect_equal(json.loads(cluster[6].cli("cluster", "orphans", "--json", code=1).stdout),
                 {"orphans": [], "silent": [], "fenced": [1, 2, 3]}, "orphans")
    expect_equal(cluster[6].cli("cluster", "orphans", code=1).stderr.count(b"has not rejoined"), 3, "nodes named")
    expect(b"this node is fenced" in cluster[1].cli("table", "status", "--wait", code=None).stderr, "no refusal")
    for n in 1, 2, 3:
        cluster[n].stop()
    for path, away in packs.items():
        os.rename(away, path)
    for n in 1, 2, 3:
        cluster[6].cli("replay", "--dir", cluster[n].data, "--target", "tcp://127.0.0.1:%d" % cluster[6].port,
                       "--same-cluster", "--history")
    for n in 1, 2, 3:
        cluster[6].insist("cluster", "remove", str(n), "--dead", "--yes")
    for n in 1, 2, 3:
        os.rename(cluster[n].data, cluster[n].data + ".old")
        cluster[n].start()
    cluster[6].insist("cluster", "add", *(cluster[n].place for n in (1, 2, 3)), "--standby")
    cluster[6].cli("cluster", "rejoin")
    expect_equal(cluster[6].cli("cluster", "orphans").stdout, b"none\n", "orphans")
    expect_equal(cluster[1].cli("query", "--count", "--barrier").stdout, b"2000\n", "events")
    cluster.stop()


def test_unusable_stub():
    """nodes rejoin although their packs were replaced, they lack stubs, or they have no more than a base"""
    cluster, bucket = failed_over("stubs")
    logs = {n: pathlib.Path(cluster[n].data, "log") for n in (1, 2, 3)}
    wait_until(lambda: glob.glob(bucket + "/catalog/*.cut"), "the cut packs are marked")
    cluster[6].stop()
    for path in glob.glob(bucket + "/packs/*") + glob.glob(bucket + "/catalog/*"):
        os.rename(path, re.sub(r"-c\d+\.", "-c9.", path))
    cluster[6].start()
    for path in *logs[2].glob("*.stub"), *logs[3].glob("*.seg"), *logs[3].glob("*.pack"), logs[3] / "mark":
        path.unlink()
    shutil.rmtree(cluster[3].data + "/checkpoint")
    for n in 1, 2, 3:
        cluster[n].launch()
    for n in 1, 2, 3:
        cluster[n].heard("are back from the archive")
        cluster[n].heard("is in epoch 2 now")
    cluster.stop()


def test_damaged_stub():
    """a node that cannot get its records back blames its stub, and rejoins when that is removed"""
    cluster, _ = failed_over("damaged")
    stubs = sorted(pathlib.Path(cluster[1].data).glob("log/*.stub"))
    for stub in stubs:
        stub.write_bytes(bytes(stub.stat().st_size))
    cluster[1].launch()
    cluster[1].heard("its stub is missing or damaged")
    expect("has removed the place" not in cluster[1].stderr(1000), "it blames retention")
    cluster[1].stop()
    for stub in stubs:
        stub.unlink(missing_ok=True)
    cluster[1].launch()
    cluster[1].heard("are back from the archive")
    cluster.stop()


def test_other_segments():
    """nodes rejoin although their segments end elsewhere than those in the bucket"""
    cluster = Cluster("sizes", 6, tls=False, second_region=4, archive__url=os.path.join(WORK, "sizes-bucket"),
                      archive__pack_bytes="64KiB", archive__delay_s_max=3600, archive__local_days=0)
    for n, size in (1, "1MiB"), (2, "1300KiB"), (3, "1900KiB"):
        cluster[n].configure({**cluster[n].keys, "log.segment_bytes": size})
    cluster.start()
    cluster.init()
    kept = send_large(cluster.leader(), "kept", 56)
    wait_until(lambda: cluster[6].cli("query", "--count").stdout == b"%d\n" % (56 * LARGE), "node 6 has them")
    cluster[6].stop()
    send_large(cluster.leader(), "cut", 80)
    for n in 1, 2, 3:
        freed(cluster[n], kept + 15)
    for n in 1, 2, 3, 4, 5:
        cluster[n].kill()
    for node in cluster[6], cluster.member(7), cluster.member(8):
        node.launch()
        wait_until(node.answers, "it answers")
    cluster[6].insist("cluster", "failover", "--to", "2", "--dead", "4", "5", cluster[7].place, cluster[8].place,
                      "--yes")
    send(cluster[6], "new")
    for n in 1, 2, 3:
        cluster[n].launch()
    for n in 1, 2, 3:
        cluster[n].heard("with %d events" % (80 * LARGE))
        wait_until(lambda: cluster[n].cli("query", "--count", "--barrier", code=None).stdout
                   == b"%d\n" % (56 * LARGE + 200), "node %d has the new history" % n)
        expect_equal(cluster[n].cli("query", "--count", "--source", "kept", "--symbol", "SYM7").stdout,
                     cluster[6].cli("query", "--count", "--source", "kept", "--symbol", "SYM7").stdout, "one symbol")
    cluster.stop()
    for n in 1, 2, 3:
        cluster[n].cli("log", "verify", cluster[n].data)


def test_marked_at_once():
    """the packs of the abandoned history are marked while the other region is away"""
    cluster, bucket = failed_over("away")
    wait_until(lambda: cluster[6].json("archive", "list")[-1]["state"] == "cut", "the last pack is marked")
    warning = cluster[6].cli("query", "--dir", bucket, "--count", code=1).stderr.decode()
    last = re.search(r"has abandoned .*`sluice restore --at (\d+)`", warning)[1]
    restored = os.path.join(WORK, "restored")
    expect_equal(cluster[6].cli("restore", "--from", bucket, "--to", restored, "--at", last).stderr, b"", "warnings")
    expect_equal(cluster[6].cli("query", "--dir", restored, "--count").stdout, b"200\n", "events")
    cluster.stop()
