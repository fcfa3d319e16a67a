"""test_group_disks.py - consumer groups scale while the disks of three nodes are slow or frozen."""
import contextlib
import math
import os
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from cluster_lab import Disks
from group_rig import Feed, Fleet
from preload import preload
from programs_rig import Programs, serials
from sluice_cluster import Cluster
from sluice_node import ROOT, Node, wait_until

pytestmark = pytest.mark.full
LEADER, FOLLOWER, ALL = (1,), (2,), (1, 2, 3)


def three_nodes(**settings: str) -> Cluster:
    return Cluster("disks-%d" % next(serials), tls=False, log__segment_bytes="8MiB", **settings)


@contextlib.contextmanager
def members_at_each_node(programs: Programs, three: Cluster) -> Iterator[Fleet]:
    """Node 1 leads."""
    for node in three:
        node.start(node.wrap)
    three.init()
    three.healthy()
    three.lead(three[1])
    with Fleet(programs.pools, Feed([three[3], three[2], three[1]])) as fleet:
        with fleet.feed.flowing():
            for commit in "batch", "revoke", "batch":
                fleet.join(commit=commit)
            fleet.balance()
        fleet.check()
        yield fleet
    three.stop()


@contextlib.contextmanager
def frozen(nodes: list[Node]) -> Iterator[None]:
    with contextlib.ExitStack() as thaw:
        for node in nodes:
            Disks.command("fsfreeze", "--freeze", os.path.dirname(node.data))
            thaw.callback(Disks.command, "fsfreeze", "--unfreeze", os.path.dirname(node.data))
        yield


@pytest.mark.parametrize("sick, delay_ms", [(LEADER, 200), (FOLLOWER, 200), (ALL, 200), (ALL, 2100)], ids=str)
def test_scaling_on_slow_disks_repeats_nothing(programs: Programs, sick: tuple[int, ...], delay_ms: int,
                                               tmp_path: Path) -> None:
    three, flag = three_nodes(io_engine="epoll"), tmp_path / "slow"
    source = Path(ROOT, "tests/bench/availability/slow_disk.c").read_text()
    source, replaced = re.subn(r"DELAY_US \d+", "DELAY_US %d" % (1000 * delay_ms), source)
    assert replaced == 1
    for number in sick:
        three[number].wrap = (*preload("slow_disk_%d" % delay_ms, source), "SLOW_DISK_FLAG=%s" % flag)
    with members_at_each_node(programs, three) as fleet:
        flag.touch()
        with fleet.feed.flowing():
            for commit in "revoke", "batch", "revoke":
                fleet.join(commit=commit)
            fleet.balance()
            fleet.leave(keep=2)
            fleet.balance()
        fleet.check()
        flag.unlink()


@pytest.mark.parametrize("sick", [LEADER, FOLLOWER, ALL], ids=str)
def test_scaling_on_frozen_disks_loses_nothing(programs: Programs, sick: tuple[int, ...]) -> None:
    three = three_nodes()
    nodes = [three[number] for number in sick]
    try:
        disks = Disks()
        for node in nodes:
            node.data = disks.make("disk-%d" % next(serials))
            node.configure({**node.keys, "data.dir": node.data})
    except OSError:
        pytest.skip("there is no loop mount here")
    with members_at_each_node(programs, three) as fleet:
        with frozen(nodes):
            for _ in three:
                fleet.join()
            fleet.leave(keep=5)
            if len(nodes) == 1:
                with fleet.feed.flowing():
                    fleet.balance()
                fleet.check(repeats_max=math.inf)
            else:
                wait_until(lambda: not any(m.held() for m in fleet.running()), "all assignments have ended")
        with fleet.feed.flowing():
            fleet.balance()
            fleet.leave(keep=2)
            fleet.balance()
        fleet.check(repeats_max=math.inf)
