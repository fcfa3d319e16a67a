"""test_shared_indexes.py - one node of a region builds each index, and the others copy it, or else build their own.

The nodes that copy are held until the maker has its indexes, so no case depends on how quick the maker is. No wait
hurries a job, because a hurried job does not wait for the maker.
"""
import contextlib
import pathlib
import re
import shutil
from collections.abc import Iterator

import pytest
import requests

from archive_rig import LARGE, send_large
from job_rig import held, hold, holdable, reached, release
from sluice_cluster import Cluster
from sluice_node import WAIT_S, WORK, Node, expect, expect_equal, free_port, wait_until

RECORDS = 35  # two sealed segments
PAGE_BYTES = 4096
SETTINGS = {"log__segment_bytes": "1MiB", "log__pack_padded_after_s": 86400}


def indexes(node: Node) -> dict[str, bytes]:
    return {path.name: path.read_bytes() for path in pathlib.Path(node.data, "log").glob("*.idx")}


def first_index(node: Node) -> pathlib.Path:
    return min(pathlib.Path(node.data, "log").glob("*.idx"))


def started(name: str, n: int = 3, leader: int = 3, **more: int) -> Cluster:
    cluster = Cluster(name, n=n, tls=False, **SETTINGS, **more)
    for node in cluster:
        holdable(node)
    cluster.start()
    cluster.init()
    cluster.lead(cluster[leader])
    cluster.healthy()
    return cluster


@contextlib.contextmanager
def made(cluster: Cluster, makers: list[Node]) -> Iterator[None]:
    """Inside, only the makers have indexed the new events. Afterwards all running nodes have."""
    others = [node for node in cluster if node not in makers]
    for node in others:
        hold(node, "index")
    last = send_large(cluster.leader(), "shared", RECORDS)
    cluster.together()
    for node in makers:
        reached(node, "indexed", last, hurry=False)
    yield
    for node in others:
        release(node, "index")
        reached(node, "indexed", last, hurry=False)


def expect_own_and_right(node: Node) -> None:
    status = node.json("status", code=None)
    expect_equal((status["indexesCopied"], status["indexMaker"]), (0, node.number), "the copies and the maker")
    expect(len(indexes(node)) >= 2, "the node has indexes")
    node.cli("index", "verify", node.data)


def test_each_region_builds_an_index_once() -> None:
    """node 1 leads, so node 2 builds for the active region, and node 4 for the standbys"""
    cluster = started("regions", n=6, leader=1, second_region=4)
    with made(cluster, [cluster[2], cluster[4]]):
        built = indexes(cluster[2])
    for number, maker in (1, 2), (2, 2), (3, 2), (4, 4), (5, 4), (6, 4):
        node = cluster[number]
        wait_until(lambda node=node, maker=maker: node.json("status", code=None)["indexMaker"] == maker,
                   "the status names the maker")
        expect_equal(node.json("status", code=None)["indexesCopied"], 0 if number == maker else len(built),
                     "the copies")
        expect(indexes(node) == built, "node %d has the same files" % number)
        node.cli("index", "verify", node.data)
        expect_equal(int(node.cli("query", "--source", "shared", "--count").stdout), RECORDS * LARGE, "events")
    cluster.stop()


def test_a_damaged_copy_is_refused() -> None:
    cluster = started("damaged")
    with made(cluster, [cluster[1]]):
        image = bytearray(first_index(cluster[1]).read_bytes())
        image[len(image) - PAGE_BYTES + 100] ^= 1
        first_index(cluster[1]).write_bytes(image)
    for node in cluster[2], cluster[3]:
        node.heard("its index is damaged")
        expect_own_and_right(node)
    cluster.stop()


def test_an_index_of_another_log_is_refused() -> None:
    """the other cluster has segments with the same names"""
    other = started("other")
    with made(other, [other[1]]):
        pass
    other.stop()
    cluster = started("foreign")
    with made(cluster, [cluster[1]]):
        hold(cluster[1], "index")
        shutil.copy(pathlib.Path(other[1].data, "log", first_index(cluster[1]).name), first_index(cluster[1]))
    for node in cluster[2], cluster[3]:
        node.heard("its index is of other records")
        expect_own_and_right(node)
    cluster.stop()


def test_the_others_build_if_the_maker_makes_nothing() -> None:
    cluster = started("slow")
    with held(cluster[1], "index"):
        last = send_large(cluster[3], "shared", RECORDS)
        for node in cluster[2], cluster[3]:
            reached(node, "indexed", last, hurry=False)
            node.heard("it is too slow")
            expect_own_and_right(node)
    cluster.stop()


def test_the_next_follower_takes_the_place_of_a_dead_maker() -> None:
    cluster = started("dead")
    cluster[1].kill()
    with held(cluster[3], "index"):
        last = send_large(cluster[3], "shared", RECORDS)
        reached(cluster[2], "indexed", last, hurry=False)
    reached(cluster[3], "indexed", last, hurry=False)
    expect_own_and_right(cluster[2])
    wait_until(lambda: cluster[3].json("status", code=None)["indexesCopied"] == len(indexes(cluster[2])),
               "the leader has copied them")
    cluster.stop()


@pytest.mark.parametrize("is_held", [False, True], ids=["working", "held"])
def test_packs_use_the_index_of_the_job(is_held: bool) -> None:
    """each event is indexed once; the archive does without a job that takes no steps"""
    port = free_port()
    with holdable(Node("packs-%s" % is_held, **SETTINGS, archive__url="%s/bucket-%s" % (WORK, is_held),
                       http__listen="127.0.0.1:%d" % port)) as node:
        with held(node, "index") if is_held else contextlib.nullcontext():
            reached(node, "archived", send_large(node, "packed", RECORDS))
        reached(node, "indexed")
        metrics = requests.get("http://127.0.0.1:%d/metrics" % port, timeout=WAIT_S).text
        read = int(re.findall(r"^sluice_index_events_total (\d+)$", metrics, re.MULTILINE)[0])
        expect_equal(read, RECORDS * LARGE, "events that were read for an index")
