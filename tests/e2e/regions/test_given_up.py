"""test_given_up.py - `failover --dead` cuts what both regions had, and some of it comes back later."""
import pathlib

import pytest

from archive_rig import EAGER, LARGE, expect_events, freed, packs_of, send, send_large, state, well
from proof_rig import SIGNING, checkpoint, keys
from sluice_cluster import Cluster
from sluice_node import WORK, expect, expect_equal, stored, trade, wait_until
from test_audit_missing import block


def two_regions(name, **settings):
    c = Cluster(name, 6, tls=False, second_region=4, **settings)
    c.start()
    c.init()
    return c


def with_archive(name):
    bucket = pathlib.Path(WORK, name + "-bucket")
    return two_regions(name, **{**EAGER, "archive__remove_after_s": 3600}, archive__url=str(bucket)), bucket


def kill(c):
    for node in c.running():
        node.kill()


def launch(*nodes):
    for node in nodes:
        node.launch()
    for node in nodes:
        wait_until(node.answers, "it answers")


def fail_over(c):
    """To node 6. Region 1 then rejoins."""
    launch(c[6], c.member(7), c.member(8))
    c[6].insist("cluster", "failover", "--to", "2", "--yes", "--dead", "4", "5", c[7].place, c[8].place)
    launch(c[1], c[2], c[3])


def count(node):
    return node.cli("query", "--count", "--barrier", code=None).stdout


def files(node, pattern):
    return list(pathlib.Path(node.data, "log").glob(pattern))


@pytest.mark.parametrize("frees_more", [False, True])
def test_prune_of_archived_events(frees_more):
    """a node has the archived events again whose prune was cut, also if its base has noted that prune"""
    c, _ = with_archive("unpruned-%d" % frees_more)
    old = [trade("old", b"%d" % i) for i in range(200)]
    freed(c[6], stored(c.leader().port, old).index)
    freed(c[6], first := send(c.leader(), "kept"))
    freed(c[6], send(c.leader(), "last"))
    c[6].stop()
    c.leader().insist("log", "prune", "--before", str(first), "--yes")
    wait_until(lambda: files(c[1], "%016x.archived" % first), "node 1 has noted the prune")
    if frees_more:
        freed(c[1], send(c.leader(), "cut"))
    kill(c)
    fail_over(c)
    for node in c[6], c[1]:
        wait_until(lambda: count(node) == b"600\n", "node %d has all events" % node.number)
    expect_events(c[1], "old")
    c[6].insist("cluster", "switchover", "--to", "1")
    c[1].insist("cluster", "transfer", "1")
    expect_equal(stored(c[1].port, old).duplicates, 200, "duplicates")
    c.stop()


@pytest.mark.parametrize("leader", [6, 1])
def test_prune_without_archive(leader):
    """a node that has removed the events of a prune that was cut has the cluster repeat it"""
    c = two_regions("removed-%d" % leader, log__segment_age_s_max=1, **SIGNING)
    first = send_large(c.leader(), "old", 20)
    signed = checkpoint(c[6], 20 * LARGE)
    c.together()
    c[6].stop()
    c.leader().insist("log", "prune", "--before", str(first), "--yes")
    wait_until(lambda: files(c[1], "base"), "node 1 has removed a segment")
    kill(c)
    fail_over(c)
    c[1].heard("taken back a prune")
    if leader == 1:
        c[6].insist("cluster", "switchover", "--to", "1")
        c.lead(c[1])
    c[leader].set("gaps.wait_ms", "501")  # retention makes a plan after each change of the settings
    wait_until(lambda: count(c[1]) == count(c[6]) != b"", "both nodes have the same events")
    expect(LARGE <= int(count(c[6])) < 20 * LARGE, "the cluster has pruned, and no further than before")
    wait_until(lambda: "taken back a prune" not in str(c[1].status_notes()), "node 1 lacks nothing")
    if leader == 6:
        c[6].cli("audit", "verify", c[6].data, "--checkpoint", signed, "--key", keys(c[6]))
    c.stop()


@pytest.mark.parametrize("size", ["1400KiB", "2MiB"])
def test_segment_began_in_a_pruned_pack(size):
    """a node with larger segments gets cut records back from the bucket, also if they are too few for a segment"""
    bucket = pathlib.Path(WORK, size + "-bucket")
    c = Cluster("larger-" + size, 6, tls=False, second_region=4, archive__url=str(bucket), archive__pack_bytes="64KiB",
                **{**EAGER, "archive__delay_s_max": 3600})
    c[2].configure({**c[2].keys, "log.segment_bytes": size})
    c.start()
    c.init()
    c.lead(c[1])
    while len(files(c[1], "0*.seg")) < 2 and not packs_of(bucket):
        send_large(c[1], "old", 1)
    first = send_large(c[1], "kept", 1)
    freed(c[1], 1)
    c[1].insist("log", "prune", "--before", str(first), "--yes")
    c.together()
    c[6].stop()
    kept = c[1].status().last_index
    expect(state(c[2]).first_local_index <= first, "node 2 has not ended its first segment")
    send_large(c[1], "cut", 70)
    freed(c[2], kept + 1)
    wait_until(lambda: not files(c[2], "%016x-*.stub" % 1), "the stub of the pruned pack is gone")
    kill(c)
    fail_over(c)
    c[2].heard("are back from the archive")
    c[2].heard("set aside, with %d events" % (70 * LARGE))
    wait_until(lambda: count(c[2]) == b"%d\n" % LARGE, "node 2 has the events that the failover has kept")
    c.stop()
    c[2].cli("log", "verify", c[2].data)


def test_cut_pack_returns():
    """a verified pack of cut records that was away during the failover gets a mark, and no stub"""
    c, bucket = with_archive("returned")
    freed(c[6], send(c.leader(), "kept"))
    c[6].stop()
    for n in 1, 2, 3:  # they keep their records, so that they rejoin without the pack
        block(pathlib.Path(c[n].data, "log/stub.tmp"))
    freed(c[4], send_large(c.leader(), "cut", 12))
    freed(c[4], cut := send(c.leader(), "cut-too"))  # a later pack covers this one's range
    kill(c)
    for n in 1, 2, 3:
        pathlib.Path(c[n].data, "log/stub.tmp").rmdir()
    away = {p: p.read_bytes() for p in [*bucket.glob("packs/0*"), *bucket.glob("catalog/0*")]
            if int(p.name.split("-")[4][1:]) > 200}  # the events since record 1
    for p in away:
        p.unlink()
    fail_over(c)
    freed(c[6], send(c[6], "new"))
    last = max(cut, *(int(p.name.split("-")[1]) for p in away))
    for n in range(last):
        index = send(c[6], "later-%d" % n, 1)
    for node in c.running():
        freed(node, index)
    kill(c)
    for p, data in away.items():
        p.write_bytes(data)
    launch(c[6], c[7], c[8], c[1], c[2], c[3])
    freed(c[6], send(c.leader(), "last"))
    wait_until(lambda: count(c[6]), "node 6 answers")
    expect_equal(c[6].cli("query", "--source", "cut", "--count").stdout, b"0\n", "cut events")
    marks = [p.with_suffix(".cut") for p in away if p.suffix == ".json" and p.with_suffix(".gone") not in away]
    expect(len(marks) >= 2, "several packs have returned")
    wait_until(lambda: all(p.exists() for p in marks), "the packs are marked")
    well(c[6])
    expect_events(c[6], "new")
    for where in [], ["--dir", str(bucket)]:
        expect_equal(int(c[6].cli("query", *where, "--count").stdout), 600 + last, "the events")
    c.stop()
