"""test_followers_work.py - followers write the table, and follow the hash chain of packs before these are freed."""
import pathlib
from collections.abc import Callable

import archive_rig
from archive_rig import freed, send
from job_rig import held, hold, holdable, reached, release
from sluice_cluster import Cluster
from sluice_node import WORK, Node, expect, expect_equal, wait_until
from table_rig import EAGER, expect_table, metadata

EVENTS = 200  # of send()


def started(cluster: Cluster, leader: int = 1) -> Cluster:
    for node in cluster:
        holdable(node)
    cluster.start()
    cluster.init()
    cluster.lead(cluster[leader])
    return cluster


def expect_writer(cluster: Cluster, writer: int, sends: int) -> None:
    """Sends the events of one more source, and the table then has all."""
    leader = cluster.leader()
    wait_until(lambda: leader.status().table.writer == writer, "the leader names node %d" % writer)
    send(leader, "source-%d" % sends)
    expect_table(leader, sends * EVENTS)
    table = metadata(leader.status().table.location)
    newest = next(s for s in table["snapshots"] if s["snapshot-id"] == table["current-snapshot-id"])
    expect_equal(int(newest["summary"]["sluice.node"]), writer, "the node that has written the position")
    wait_until(lambda: leader.status().table.rows == sends * EVENTS, "the leader has the figures")


def with_table(name: str, **more: int) -> Cluster:
    cluster = started(Cluster(name, tls=False, table__url=pathlib.Path(WORK, name + "-lake"), **EAGER, **more))
    send(cluster[1], "source-1")
    reached(cluster[1], "table")  # until then, the status may name the writer that the first leader had chosen
    return cluster


def test_the_table_goes_to_the_highest_follower_that_runs() -> None:
    cluster = with_table("moves", n=5)
    expect_writer(cluster, 5, 2)
    expect(not cluster[5].status().table.is_loaded, "a sum over the nodes would count the rows twice")
    expect(b"node 5 writes the table" in cluster[2].cli("status").stdout, "the status does not name the writer")
    cluster[5].kill()
    expect_writer(cluster, 4, 3)
    cluster[4].pause()
    expect_writer(cluster, 3, 4)
    cluster[4].resume()
    expect_writer(cluster, 4, 5)
    cluster.lead(cluster[4])
    expect_writer(cluster, 3, 6)
    cluster[1].cli("table", "rebuild")
    expect_table(cluster[1], 6 * EVENTS)
    cluster[3].heard("the table is rebuilt")
    cluster.stop()


def test_a_new_node_writes_only_when_it_has_its_indexes() -> None:
    cluster = with_table("grows")
    expect_writer(cluster, 3, 2)
    last = archive_rig.send_large(cluster[1], "sealed", 20)
    node = holdable(cluster.member(4))
    hold(node, "index")
    node.start()
    cluster[1].insist("cluster", "add", node.place)
    wait_until(lambda: pathlib.Path(node.data, "table-location").exists(), "the new node has seen the table")
    send(cluster[1], "later")
    wait_until(lambda: any(j.name == "table" and j.index > last + 1 for j in node.jobs()), "it has made offers since")
    expect_equal(cluster[1].status().table.writer, 3, "the writer")
    release(node, "index")
    wait_until(lambda: cluster[1].status().table.writer == 4, "the new node writes")
    expect_table(node, 3 * EVENTS + 20 * archive_rig.LARGE)
    expect("table_failed" not in node.stderr(1000), "the handover has caused a warning")
    cluster.stop()


def test_no_standby_writes_the_table() -> None:
    cluster = with_table("regions", n=6, second_region=4)
    expect_writer(cluster, 3, 2)
    for number in 1, 2, 3:
        cluster[number].kill()
    cluster[4].insist("cluster", "failover", "--to", "2", "--yes")
    cluster.lead(cluster[4])
    expect_writer(cluster, 6, 3)
    cluster.stop()


def test_retention_waits_for_a_followers_table() -> None:
    cluster = with_table("holds")
    expect_writer(cluster, 3, 2)
    reached(cluster[1], "consumed")
    with held(cluster[3], "table"):
        send(cluster[1], "unwritten")
        done = cluster[1].cli("wait", "--for", "consumed", "--timeout", "2", code=None)
        expect(done.returncode != 0 and b"table" in done.stdout + done.stderr, "the leader's hold has moved", done)
    reached(cluster[1], "consumed")
    expect_table(cluster[1], 3 * EVENTS)
    cluster.stop()


def test_a_writer_that_hangs_loses_its_lease_and_the_status_shows_the_lag() -> None:
    """node 3 hangs, then the leader, which has taken over, and node 2 goes on"""
    cluster = with_table("hangs")
    leader = cluster[1]
    expect_writer(cluster, 3, 2)
    with held(cluster[3], "table"):
        send(leader, "source-3")
        table = leader.status().table
        expect(table.behind_entries > 0 or table.rows == 3 * EVENTS, "a stale table is up to date", table)
        wait_until(lambda: leader.status().table.rows == 3 * EVENTS, "another node has written the events")
        expect_writer(cluster, 1, 4)
        with held(leader, "table"):
            send(leader, "source-5")
            wait_until(lambda: leader.status().table.rows == 5 * EVENTS, "a third node has written the events")
            expect_equal(leader.status().table.writer, 2, "the writer")
    expect_table(leader, 5 * EVENTS)
    cluster.stop()


def test_a_node_without_the_history_of_the_scores_does_not_write() -> None:
    """neither as the highest follower, nor as the leader when the writer fails"""
    cluster = with_table("history")
    leader = cluster[1]
    last = archive_rig.send_large(leader, "pruned", 20)
    for member in cluster:
        reached(member, "consumed,indexed")
    leader.insist("log", "prune", "--before", str(last), "--yes")
    wait_until(pathlib.Path(leader.data, "log/base").exists, "the segments are removed")
    node = cluster.member(4)
    node.start()
    leader.insist("cluster", "add", node.place)
    wait_until(pathlib.Path(node.data, "table-location").exists, "the new node has seen the table")
    send(leader, "later")
    reached(node, "table")
    expect_equal(leader.status().table.writer, 3, "the writer")
    cluster.lead(node)
    wait_until(lambda: node.status().table.writer == 3, "node 3 writes")
    send(node, "led")
    reached(node, "table")
    with held(cluster[3], "table"):
        wait_until(lambda: node.status().table.writer == 2, "the other follower with the history writes")
    expect_equal(node.status().table.commits, 0, "the new node's commits")
    cluster.stop()


def run_at_home(node: Node) -> None:
    launch = node.launch
    node.launch = lambda wrap=(): launch(("env", "-C", node.home, *wrap))  # type: ignore[assignment]


def test_a_follower_with_a_table_of_its_own_does_not_write() -> None:
    """node 3 leads first, and creates a table where the others have a mount"""
    lake = pathlib.Path(WORK, "real-lake")
    lake.mkdir()
    cluster = Cluster("stray", tls=False, table__url="/proc/self/cwd/lake", **EAGER)
    for node in cluster:
        run_at_home(node)
    for number in 1, 2:
        pathlib.Path(cluster[number].home, "lake").symlink_to(lake)
        hold(holdable(cluster[number]), "table")
    started(cluster, leader=3)
    wait_until(pathlib.Path(cluster[3].data, "table-location").exists, "node 3 has made a table")
    cluster.lead(cluster[1])
    for number in 1, 2:
        release(cluster[number], "table")
    send(cluster[1], "first")
    wait_until(lambda: cluster[1].status().table.writer == 2, "the other follower writes")
    send(cluster[1], "second")
    wait_until(lambda: cluster[1].json("table", "status", "--wait")["rows"] == 2 * EVENTS, "the table has the events")
    rows = max(int(s["summary"]["total-records"]) for s in metadata(str(lake / "events"))["snapshots"])
    expect_equal(rows, 2 * EVENTS, "the rows of the mounted table")
    cluster.stop()


def test_the_leader_takes_over_from_a_follower_without_the_mount() -> None:
    """each node reaches the table by a link of its own, and node 2 never has one"""
    lake = pathlib.Path(WORK, "mounted")
    lake.mkdir()
    cluster = Cluster("mounts", tls=False, table__url="/proc/self/cwd/lake", **EAGER)
    for node in cluster:
        run_at_home(node)
    for number in 1, 3:
        pathlib.Path(cluster[number].home, "lake").symlink_to(lake)
    hold(holdable(cluster[2]), "table")  # if it won the first election, it would create the directory
    leader = started(cluster)[1]
    release(cluster[2], "table")

    def has_rows(rows: int) -> None:
        send(leader, "up-to-%d" % rows)
        wait_until(lambda: leader.json("table", "status", "--wait")["rows"] == rows, "the table has the events")

    has_rows(EVENTS)
    wait_until(lambda: leader.status().table.writer == 3, "node 3 writes")
    pathlib.Path(cluster[3].home, "lake").unlink()
    has_rows(2 * EVENTS)
    leader.heard("node 3 cannot write the table")
    expect_equal(leader.status().table.writer, 1, "the writer")
    for node in cluster:
        wait_until(lambda node=node: not node.status().table.problem, "the problem is over")
    expect(not any(pathlib.Path(cluster[n].home, "lake/events").exists() for n in (2, 3)), "there is a second table")
    cluster.stop()


def test_one_follower_follows_the_chain_or_else_each_node() -> None:
    """node 2 keeps its own packs, so it follows a chain only because node 3 asks"""
    cluster = Cluster("chains", tls=False, archive__url=pathlib.Path(WORK, "chains-bucket"), **archive_rig.EAGER)
    checker, node = cluster[2], cluster[3]

    def restart(member: Node, days: int) -> None:
        member.stop()
        member.configure(member.keys | {"archive.local_days": days})
        member.start()

    def checker_of(source: str, disturb: Callable[[], None]) -> int:
        """The restarts make both nodes forget that the pack has just been verified."""
        restart(node, 30)
        last = send(leader, source)
        freed(leader, last)
        log = pathlib.Path(node.data, "log")
        wait_until(lambda: any(int(p.name.split("-")[1], 16) >= last for p in log.glob("*.stub")), "it has the stub")
        restart(checker, 30)
        cluster.together()
        disturb()
        restart(node, 0)
        freed(node, last)
        return node.json("status", code=None)["chainChecker"]

    leader = started(cluster)[1]
    restart(checker, 30)
    expect_equal(checker_of("shared", lambda: None), 2, "the checker")
    expect_equal(checker.json("status", code=None)["chainChecker"], 2, "the checker's own view")
    expect_equal(checker_of("alone", lambda: hold(checker, "archive")), 3, "the checker, while node 2 is stuck")
    cluster.stop()
