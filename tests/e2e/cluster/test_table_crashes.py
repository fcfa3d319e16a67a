"""test_table_crashes.py - crashes of the table's writer stop the table, and never cost the quorum."""
import ctypes
import pathlib
import resource
import signal

from archive_rig import send
from job_rig import hold, holdable, reached, release
from sluice_cluster import Cluster
from sluice_node import WORK, Node, expect, expect_equal, wait_until
from table_rig import EAGER, expect_table

EVENTS = 200  # of send()


def crash(node: Node, thread: str = "sluice-table", number: int = signal.SIGABRT) -> None:
    pid = node.process.pid
    task, = (p.parent.name for p in pathlib.Path("/proc/%d/task" % pid).glob("*/comm")
             if p.read_text().strip() == thread)
    resource.prlimit(pid, resource.RLIMIT_CORE, (0, 0))
    node.find_relays()
    expect_equal(ctypes.CDLL(None).tgkill(pid, int(task), number), 0, "tgkill()")
    expect_equal(node.ended(), -number, "the node's end")


def with_table(name: str) -> Cluster:
    cluster = Cluster(name, tls=False, table__url=pathlib.Path(WORK, name + "-lake"), **EAGER)
    for node in cluster:
        holdable(node)
    cluster.start()
    cluster.init()
    cluster.lead(cluster[1])
    send(cluster[1], "first")
    reached(cluster[1], "table")
    wait_until(lambda: cluster[1].status().table.writer == 3, "node 3 writes")
    return cluster


def crashes(node: Node) -> int:
    return int(node.json("table", "status", code=None)["crashes"])


def problems(node: Node) -> dict[str, str]:
    return {p["code"]: p["severity"] for p in node.json("status", code=None)["problems"]}


def expect_stopped(node: Node, rows: int) -> None:
    wait_until(lambda: problems(node).get("table_stopped") == "critical", "the table has stopped")
    done = node.cli("wait", "--for", "table", "--timeout", "2", code=1)
    expect(b"sluice table resume" in done.stdout + done.stderr, done)
    table = node.json("table", "status", code=1)
    expect_equal((table["rows"], table["writer"]), (rows, 0), "the table's rows and its writer")


def test_two_crashes_stop_the_table_until_it_is_resumed() -> None:
    """nothing restarts the first node at once, and yet the lease does not reach a second one"""
    cluster = with_table("twice")
    leader = cluster[1]
    crash(cluster[3])
    wait_until(lambda: crashes(leader) == 1, "the dying node has reported its crash")
    for node in cluster.running():
        wait_until(lambda: "another crash could cost the quorum" in node.status().table.problem, "no node writes")
        expect_equal(node.status().table.writer, 0, "the writer")
    send(leader, "second")
    leader.cli("wait", "--for", "table", "--timeout", "2", code=1)
    cluster[3].start()
    expect_table(leader, 2 * EVENTS)
    expect(b"the writer has crashed once" in leader.cli("table", "status").stdout, "the status lacks its note")

    crash(leader, number=signal.SIGILL)
    leader = cluster.leader()
    send(leader, "third")
    expect_stopped(leader, 2 * EVENTS)
    cluster[1].start()
    wait_until(lambda: cluster[2].cli("cluster", "ok-to-stop", "1", code=None).returncode == 0, "an upgrade may begin")
    cluster.stop()
    cluster.start()
    for node in cluster:
        expect_stopped(node, 2 * EVENTS)

    follower = next(node for node in cluster if node is not cluster.leader())
    follower.insist("table", "resume")
    expect_table(follower, 3 * EVENTS)
    expect("table_stopped" not in problems(follower), "the problem stays")
    expect_equal(crashes(follower), 0, "the crashes")
    cluster.stop()


def test_kills_and_other_faults_do_not_count() -> None:
    cluster = with_table("kills")
    for sends, end in enumerate((Node.kill, Node.kill, lambda node: crash(node, "sluice-cluster")), 2):
        writer = cluster[cluster.leader().status().table.writer]
        send(cluster.leader(), "before-%d" % sends)
        end(writer)
        expect_table(cluster.leader(), sends * EVENTS)  # while that voter is down
        writer.start()
        cluster.healthy()
    expect_equal([crashes(node) for node in cluster], [0, 0, 0], "the crashes")
    cluster.stop()


def test_a_single_node_records_its_crashes_after_the_start() -> None:
    """the process dies without a report, and a mark that outlives its report counts once"""
    with holdable(Node("single", table__url=pathlib.Path(WORK, "single-lake"), **EAGER)) as node:
        mark = pathlib.Path(node.data, "table-crashed")
        send(node, "first")
        reached(node, "table")
        hold(node, "crashes")
        crash(node)
        node.start()
        send(node, "second")
        wait_until(lambda: "table-crashed" in node.status().table.problem, "the node names its mark")
        node.cli("wait", "--for", "table", "--timeout", "2", code=1)
        kept = mark.with_name("kept")
        kept.hardlink_to(mark)
        release(node, "crashes")
        expect_table(node, 2 * EVENTS)
        node.stop()
        kept.rename(mark)
        node.start()
        wait_until(lambda: not mark.exists(), "the mark is recorded again")
        send(node, "third")
        expect_table(node, 3 * EVENTS)
        expect_equal(crashes(node), 1, "the crashes")

        hold(node, "crashes")
        crash(node)
        release(node, "crashes")
        node.start()
        send(node, "fourth")
        expect_stopped(node, 3 * EVENTS)
        expect(b"sluice table resume" in node.cli("table", "rebuild", code=4).stderr, "the refusal of a rebuild")
        node.cli("table", "resume")
        expect_table(node, 4 * EVENTS)
