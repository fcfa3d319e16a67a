"""test_claims.py - a cluster is told from a copy of its disks, also when both have pruned what the bucket names."""
import os
import pathlib
import shutil

import pytest

import archive_rig
import table_rig
from archive_rig import send, state
from sluice_cluster import Cluster
from sluice_node import WORK, expect_equal, trade, wait_until

SILENT = "no member that answers"
REFUSED = {"archive": "has another history of this cluster", "table": "another copy of this log"}


class Writers(Cluster):
    """Three nodes, which write an archive or a table to a directory."""

    def __init__(self, name, kind):
        self.kind, self.home, self.bucket = kind, pathlib.Path(WORK, name), pathlib.Path(WORK, name + "-bucket")
        keys = archive_rig.EAGER | table_rig.EAGER | {"archive__local_days": 30}
        super().__init__(name + "/node", tls=False, **keys, **{kind + "__url": str(self.bucket)})
        self.start()
        self.init()

    def write(self, source):
        last = send(self.leader(), source, 5)
        if self.kind == "table":
            self.leader().insist("table", "status", "--wait")
        else:
            wait_until(lambda: all(state(node).safe_index >= last for node in self), "the bucket has the events")
        return last

    def says(self, words):
        def said(node):
            return (node.status().table if self.kind == "table" else state(node)).problem
        wait_until(lambda: words in said(self.leader()), "the leader says %r" % words)

    def launch(self, nodes):
        for node in nodes:
            node.launch()
            wait_until(node.serves, "it serves")

    def prune_blindly(self, index):
        """Prunes far past that record, while a file stands in the place of the directory."""
        away = self.bucket.rename(str(self.bucket) + "-away")
        self.bucket.touch()
        self.start()
        with self.leader().stream() as s:
            for n in range(index + 300):  # each takes 4 KiB, so they fill a segment
                last = s.batch([trade("blind", b"%d" % n)]).index
        self.leader().insist("log", "prune", "--before", str(last), "--yes")
        wait_until(lambda: all(os.path.exists(node.data + "/log/base") for node in self), "the segment is removed")
        self.stop()
        self.bucket.unlink()
        away.rename(self.bucket)

    def objects(self):
        """Leaves out what is no part of a history: the probe, and the id that each start notes."""
        return {p: p.stat().st_mtime_ns for p in self.bucket.rglob("*")
                if p.is_file() and p.name != "probe" and p.parent.name != "_runs"}


@pytest.mark.parametrize("kind", ["archive", "table"])
def test_copy_prunes_before_its_first_look(kind):
    """the copy waits for a silent member and is then refused, and the original goes on"""
    cluster = Writers(kind, kind)
    cluster.write("both")
    cluster.stop()
    copy = archive_rig.clone(cluster.home, str(cluster.home) + "-copy")
    cluster.start()
    last = cluster.write("original")
    cluster.stop()
    original = cluster.home.rename(str(cluster.home) + "-original")
    os.rename(copy, cluster.home)
    cluster.prune_blindly(last)
    before = cluster.objects()
    cluster.launch([cluster[1], cluster[2]])
    cluster.says(SILENT)
    cluster.launch([cluster[3]])
    cluster.says(REFUSED[kind])
    cluster.stop()
    expect_equal(cluster.objects(), before, "the bucket")
    shutil.rmtree(cluster.home)
    original.rename(cluster.home)
    cluster.prune_blindly(last)
    cluster.start()
    cluster.write("later")
    cluster.stop()


def test_claim_of_another_member():
    """a new leader goes on once the node that has written the position answers"""
    cluster = Writers("other", "table")
    last = cluster.write("first")
    cluster.stop()
    snapshot = table_rig.metadata(str(cluster.bucket / "events"))["snapshots"][-1]
    writer = cluster[int(snapshot["summary"]["sluice.node"])]
    others = [node for node in cluster if node is not writer]
    cluster.prune_blindly(last)
    for node in others:  # one may have led while the cluster stopped
        pathlib.Path(node.data, "table-claims").unlink(missing_ok=True)
    cluster.launch(others)
    cluster.says("start node %d" % writer.number)
    cluster.launch([writer])
    cluster.write("later")
    cluster.stop()
