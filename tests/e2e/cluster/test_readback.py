"""test_readback.py - the leader's cluster thread does not read the log for a node that has been away."""
from pathlib import Path

import pytest

from sluice_cluster import Cluster
from sluice_node import Node, expect

EVENTS, EVENT_BYTES = 40000, 200


def cluster_thread_reads(node: Node) -> int:
    """The bytes that this thread has read from the disk. libuv's pool has the same name, but is younger."""
    threads = []
    for task in Path("/proc/%d/task" % node.process.pid).iterdir():
        try:
            stat = (task / "stat").read_text().split()
        except (FileNotFoundError, ProcessLookupError):  # the thread has ended
            continue
        if stat[1] == "(sluice-cluster)":
            threads.append((int(stat[21]), int(task.name), task))
    try:
        counts = (min(threads)[2] / "io").read_text()
    except (FileNotFoundError, PermissionError):
        pytest.skip("the kernel does not count what a process reads and writes")
    return int(dict(line.split(": ") for line in counts.splitlines())["read_bytes"])


def test_a_follower_catches_up_without_reads_by_the_cluster_thread() -> None:
    cluster = Cluster("readback", tls=False)
    cluster.start()
    cluster.init()
    cluster.healthy()
    leader = cluster.leader()
    away = next(node for node in cluster if node is not leader)
    away.stop()
    leader.cli("send", "--generate", str(EVENTS), "--size", str(EVENT_BYTES), "--quiet", "--address",
               "127.0.0.1:%d" % leader.port)
    before = cluster_thread_reads(leader)
    away.start()
    cluster.together()
    read = cluster_thread_reads(leader) - before
    print("the cluster thread has read %d bytes" % read)
    # The nodes' periodic comparison of digests may read a few records.
    expect(read < EVENTS * EVENT_BYTES / 2, "the cluster thread has read %d bytes" % read)
    cluster.stop()
