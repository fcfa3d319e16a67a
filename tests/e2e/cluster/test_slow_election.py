"""test_slow_election.py - nodes elect a leader although a vote takes longer to save than the election timeout."""
import re
from pathlib import Path

import pytest

from preload import preload
from sluice_cluster import Cluster
from sluice_node import ROOT, Stream, trade, wait_until


@pytest.mark.parametrize("slow", [(2, 3), (2,)], ids=["both", "one"])
def test_slow_disks_replace_a_dead_leader(slow: tuple[int, ...], tmp_path: Path) -> None:
    """Saving a vote takes two writes of 500 ms, and the engine's timeout is at most 600 ms."""
    cluster, flag = Cluster("slow-%d" % len(slow), tls=False, io_engine="epoll", peer__election_ms=300), tmp_path / "on"
    source = Path(ROOT, "tests/bench/availability/slow_disk.c").read_text()
    source, replaced = re.subn(r"DELAY_US \d+", "DELAY_US 500000", source)
    assert replaced == 1
    shim = preload("slow_disk", source)
    for node in cluster:
        node.start((*shim, f"SLOW_DISK_FLAG={flag}") if node.number in slow else ())
    cluster.init()
    cluster.healthy()
    cluster.lead(cluster[1])
    cluster.together()
    flag.touch()
    cluster[1].kill()

    def stores() -> bool:
        with Stream(cluster[3].port) as stream:
            return stream.batch([trade("after", b"1")]).refused == 0
    wait_until(stores, "a new leader stores an event")
    flag.unlink()
    cluster.stop()
