"""test_indexes.py - three nodes make the same indexes, byte for byte, and give the same answers.

Environment: SLUICE_BIN (where sluiced and sluice are).
"""
import glob
import hashlib
import os

from job_rig import reached
from sluice_cluster import Cluster
from sluice_node import expect, expect_equal


def segments(member):
    """The names of the complete ones, without their ends."""
    return sorted(os.path.basename(p)[:-4] for p in glob.glob(member.data + "/log/*.seg"))[:-1]


def indexes(member):
    """Their checksums by name, once each complete segment has one."""
    reached(member, "indexed", member.status().applied_index)
    sums = {}
    for name in segments(member):
        with open("%s/log/%s.idx" % (member.data, name), "rb") as f:
            sums[name] = hashlib.sha256(f.read()).hexdigest()
    return sums


def test_same():
    """all nodes have the same indexes, and find the same events"""
    cluster = Cluster("indexes", tls=False)
    cluster.start()
    cluster.init()
    cluster.leader()
    for m in cluster:
        m.cli("send", "--address", "127.0.0.1:%d" % m.port, "--generate", "15000", "--quiet")
    cluster.together()
    first = indexes(cluster[1])
    expect(len(first) >= 4, "only %d segments" % len(first))
    for m in cluster:
        expect_equal(indexes(m), first, "the indexes of node %d" % m.number)
    questions = (["--count"], ["--group-by", "symbol", "--json"], ["--bars", "1m", "--json"],
                 ["--order", "newest", "--limit", "500", "--json"])
    for q in questions:
        answers = {m.cli("query", "--barrier", *q).stdout for m in cluster}
        expect_equal(len(answers), 1, "different answers to %s" % " ".join(q))
    expect_equal(cluster[2].cli("query", "--count").stdout.strip(), b"45000", "events")
    print("     %d indexes are the same on three nodes" % len(first))
    cluster.stop()
