"""test_moved_nodes.py - members that move one by one keep their archive and table, and staging copies stay out."""
import pathlib
import shutil

from archive_rig import EAGER, problem, send
from job_rig import hold, holdable, reached, release
from sluice_cluster import Cluster
from sluice_node import WORK, Node, free_port, wait_until

COPIED = "this data directory was copied"


def production(name: str) -> tuple[Cluster, pathlib.Path]:
    """Three running voters, and the bucket of their archive and table."""
    bucket = pathlib.Path(WORK, name + "-bucket")
    settings: dict[str, object] = {**EAGER, "archive__local_days": 30}
    cluster = Cluster(name, tls=False, **settings, archive__url=str(bucket), table__url=str(bucket),
                      table__delay_s_max=1)
    for node in cluster:
        holdable(node)
    cluster.start()
    cluster.init()
    expect_writes(cluster.leader(), "first")
    wait_until(lambda: not waits(cluster[1]) and not waits(cluster[2]), "all have checked their directories")
    return cluster, bucket


def expect_writes(node: Node, source: str) -> None:
    reached(node, "archived,table", send(node, source))


def waits(node: Node) -> list[str]:
    return node.json("cluster", "ok-to-stop", code=None)["waits"]


def move(node: Node) -> None:
    """Restarts the node on a copy of its data at another path, which is as doubtful as another machine."""
    node.stop()
    node.data = shutil.copytree(node.data, node.data + "-moved")
    node.configure({**node.keys, "data.dir": node.data})
    node.start()


def homes(node: Node) -> list[bytes]:
    """The parts of the files that say where the directory lies. Starts and stops change only the rest."""
    return [pathlib.Path(node.data, kind + "-home").read_bytes()[:312] for kind in ("archive", "table")]


def home_steps(node: Node) -> int:
    return sum(job["steps"] for job in node.json("status", code=None)["jobs"] if job["name"] == "home")


def expect_unconfirmed(node: Node, before: list[bytes], answering: int) -> None:
    """The node stays doubtful after asking so many members, itself included."""
    wait_until(lambda: sum(m["role"] != "silent" for m in node.cluster_status()["members"]) >= answering, "answers")
    steps = home_steps(node)
    wait_until(lambda: homes(node) != before or home_steps(node) > steps + 3, "it has asked for witnesses")
    assert homes(node) == before


def test_members_move_one_by_one() -> None:
    """a moved voter needs both others but no bucket, and ok-to-stop waits until it has saved their confirmation"""
    cluster, bucket = production("rolled")
    away, before = bucket.rename(str(bucket) + "-away"), homes(cluster[1])
    bucket.touch()
    cluster[3].stop()
    move(cluster[1])
    expect_unconfirmed(cluster[1], before, 2)
    hold(cluster[1], "home")
    cluster[3].start()
    wait_until(lambda: "node 1 has moved" in str(waits(cluster[2])), "ok-to-stop waits for node 1")
    release(cluster[1], "home")
    cluster[1].heard("it uses the table again")
    bucket.unlink()
    away.rename(bucket)
    for node in cluster[2], cluster[3], cluster[1]:
        wait_until(lambda: not waits(node), "the next node may stop")
        move(node)
    expect_writes(cluster.leader(), "moved")
    cluster.leader().cli("archive", "take-over", "--yes")
    expect_writes(cluster.leader(), "after-a-needless-take-over")
    cluster.stop()


def test_staging_copy_has_no_witness() -> None:
    """neither production nor an empty node confirms a copy of all nodes, and production continues to archive"""
    cluster, bucket = production("original")
    cluster.stop()
    staging = Cluster("staging", tls=False, **cluster.settings)
    before = {node.number: homes(node) for node in cluster}

    def start_staging(has_same_addresses: bool) -> None:
        for copy in staging:
            shutil.rmtree(copy.data, ignore_errors=True)
            shutil.copytree(copy.home + "/snapshot", copy.data)
            peer = cluster[copy.number].peer if has_same_addresses else "127.0.0.1:%d" % free_port()
            copy.configure({**copy.keys, "peer.listen": peer})
        staging.start()

    for node in cluster:
        shutil.copytree(node.data, staging[node.number].home + "/snapshot")
    files = sorted(bucket.rglob("*"))
    start_staging(has_same_addresses=True)
    send(staging.leader(), "staging")
    empty = holdable(staging.member(4))
    hold(empty, "archive", "table")  # an empty node is not recognised, and would write if it came to lead
    empty.start()
    staging.leader().insist("cluster", "add", empty.place)
    wait_until(pathlib.Path(empty.data, "table-home").exists, "the empty node has passed")
    for number in before:
        expect_unconfirmed(staging[number], before[number], 4)
        problem(staging[number], COPIED)
    staging.stop()
    del staging.members[4]
    assert sorted(bucket.rglob("*")) == files

    cluster.start()
    cluster.healthy()
    start_staging(has_same_addresses=False)
    for copy in staging:
        expect_unconfirmed(copy, before[copy.number], 3)
    cluster[3].kill()  # its copy now has the connections to the other two for itself
    expect_unconfirmed(staging[3], before[3], 3)
    for copy in staging:
        copy.kill()
    cluster[3].start()
    cluster.healthy()
    expect_writes(cluster.leader(), "later")
    assert cluster[1].cli("query", "--dir", str(bucket), "--count").stdout == b"400\n"
    cluster.stop()


def test_snapshot_at_the_same_path_stays_fenced() -> None:
    """a directory that was set back has the original's path and machine, but not the bucket's history"""
    node = Node("set-back", **EAGER, archive__url=WORK + "/set-back-bucket")
    with node:
        reached(node, "archived", send(node, "one"))
    snapshot = shutil.copytree(node.data, node.data + "-snapshot")
    with node:
        reached(node, "archived", send(node, "two"))
    shutil.rmtree(node.data)
    shutil.move(snapshot, node.data)
    with node:
        problem(node, "has another history of this cluster")
