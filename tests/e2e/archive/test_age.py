"""test_age.py - a node's recurring work depends on what is new, not on what is stored. tests/bench/age.py has times."""
import subprocess

import pytest

from age_rig import AgingCluster, add_segments, log_of, opened_in, unpacked_node
from sluice_node import WORK, expect, expect_equal, retries

ATTEMPTS = 3


def test_a_new_segment_opens_no_old_index() -> None:
    node = unpacked_node("indexes")
    add_segments(node, 8)
    old = sorted(path.name for path in log_of(node).glob("*.idx"))[1:-3]  # retention reads the first one
    with opened_in(log_of(node)) as opened:
        add_segments(node, 1)
    expect(old and opened, "there are old indexes, and opens are counted")
    expect_equal(set(opened) & set(old), set(), "old indexes that were opened")
    node.stop()


def aged_cluster() -> tuple[AgingCluster, int]:
    """Returns a cluster, and how many names of stubs its nodes have read while it aged. A node rightly reads its
    directory when a new leader truncates its log, so an election that may explain such reads repeats the aging."""
    for attempt in range(ATTEMPTS):
        aging = AgingCluster("aging%d" % attempt)
        term = aging.first.status().term
        aging.age_to(12)
        aging.catch_up()
        listed = aging.stubs_listed.value
        if listed == 0 or aging.first.status().term == term:
            return aging, listed
        retries.append("a new term has begun")
        aging.cluster.stop()
    pytest.fail("each of %d clusters had an election, and listed its stubs" % ATTEMPTS)


def test_an_aging_cluster_never_lists_its_stubs_and_can_be_recovered() -> None:
    kind = subprocess.check_output(["stat", "--file-system", "--format=%T", WORK], text=True).strip()
    if kind not in ("ext2/ext3", "xfs", "btrfs", "overlayfs", "tmpfs"):
        pytest.skip("inotify may miss changes on this file system")
    aging, stubs_listed = aged_cluster()
    expect(any(log_of(aging.first).glob("*.stub")), "there are stubs")
    expect_equal(stubs_listed, 0, "names of stubs that were read from a directory")
    aging.replace_node()
    aging.drill()
    aging.cluster.stop()
