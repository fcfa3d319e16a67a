"""test_consumers.py - the tree, the signer, the trail and the table follow the log, and retention waits for them."""
import os
import pathlib

from archive_rig import EAGER, archived, send, state
from proof_rig import SIGNING, checkpoint, keys, prove
from sluice_cluster import Cluster
from sluice_node import WORK, Node, expect, expect_equal, wait_until
from table_rig import EAGER as EAGER_TABLE, expect_table
from wrong_clock import wrong_clock

EVENTS = 300  # more than a tile of the tree


def changes(node, limit=1000):
    """The values that were set, or None while the node warns of its trail."""
    page = node.json("audit", "list", "--action", "config", "--result", "ok", "--limit", str(limit), code=None)
    return None if "warning" in page else sorted({int(e["detail"].split()[1]) for e in page["entries"]})


def work(node, number):
    """A change and some events, both of that number. Returns the index of the events."""
    node.insist("config", "set", "gaps.wait_ms", str(number))
    return send(node, "s%d" % number, EVENTS)


def change_until(node, number, condition, what):
    def changed():
        node.set("gaps.wait_ms", str(number))
        return condition()
    wait_until(changed, what)


def expect_all(nodes, numbers, kept=None, leader=None, signatures=1, listed=1000):
    """Each consumer has the work of these numbers, and of no other. The log has kept that of the last few."""
    kept = numbers[-kept:] if kept else numbers
    for node in nodes:
        wait_until(lambda: changes(node, listed) == numbers[-listed:], "the trail of node %d" % node.number)
        checkpoint(node, len(numbers) * EVENTS, signatures)
        for number in {kept[0], kept[-1]}:
            node.cli("audit", "check", prove(node, "s%d" % number, 0), "--key", keys(node),
                     "--regions", str(signatures))
    if leader:
        wait_until(lambda: leader.json("table", "status", code=None).get("rows") == len(kept) * EVENTS, "the rows")
        expect_table(leader, len(kept) * EVENTS)


def test_every_consumer():
    """after a restart, a failover, a prune behind it, a bucket that was away and a restore, all fit the log"""
    bucket, backup = os.path.join(WORK, "bucket"), os.path.join(WORK, "backup")
    os.mkdir(bucket + ".disk")
    os.symlink(bucket + ".disk", bucket)  # so that no node makes it anew while it is away
    common = {**EAGER, **SIGNING, "archive__local_days": 1, "ingest__workers": 1, **EAGER_TABLE,
              "table__url": os.path.join(WORK, "table")}
    c = Cluster("all", 6, tls=False, second_region=4, archive__url=bucket, **common)
    one, two = list(c)[:3], list(c)[3:]
    c.start()
    c.init()
    c.healthy()
    work(c.leader(), 501)
    expect_all([c[3], c[6]], [501], signatures=2)

    for m in c.running():
        m.kill()
    c.start()
    work(c.leader(), 502)
    expect_all([c[3], c[6]], [501, 502], leader=c.leader(), signatures=2)
    c.together()

    for m in two:
        m.kill()
    work(c.leader(), 666)  # the failover takes it back
    expect_all(one[1:], [501, 502, 666], leader=c.leader())
    for m in one:
        m.kill()
    for m in two:
        m.launch()
    wait_until(lambda: c[4].cli("cluster", "failover", "--to", "2", "--yes", code=None).returncode == 0, "the failover")
    work(c.leader(), 503)
    for m in one[:2]:
        m.launch()
    wait_until(lambda: c[2].answers() and c[2].status().role == "follower" and c[2].status().epoch > 1, "node 2")
    expect_all([c[2], c[6]], [501, 502, 503], leader=c.leader())

    first = work(c.leader(), 504)  # node 3 misses the failover, and the prune
    expect_all([], [501, 502, 503, 504], leader=c.leader())
    c.leader().insist("log", "prune", "--before", str(first), "--yes")
    c[3].launch()
    wait_until(lambda: c[4].cli("cluster", "rejoin", code=None).returncode == 0, "node 3 is back")
    archived(c.leader(), work(c.leader(), 505))
    expect_all([c[3], c[6]], [501, 502, 503, 504, 505], 2, c.leader())

    os.rename(bucket + ".disk", bucket + ".away")
    c[3].kill()
    c[3].start()
    work(c.leader(), 506)
    wait_until(lambda: state(c.leader()).problem, "the bucket is missed")
    expect_all([c[3], c.leader()], [501, 502, 503, 504, 505, 506], 3, c.leader(), listed=1)  # the rest may be away
    os.rename(bucket + ".away", bucket + ".disk")

    c.leader().insist("backup", backup)
    c.stop()
    for m in c[2], c[3]:
        m.verify()
        expect("audit_edited" not in m.stderr(1000), m.stderr(1000))
    new = Node("restored", **{**common, "table__url": os.path.join(WORK, "table-2")})
    new.cli("restore", "--from", backup, "--to", new.data)
    with new:
        work(new, 507)
        checkpoint(new, 7 * EVENTS)
        new.cli("audit", "check", prove(new, "s504", 0), "--key", keys(new))
        expect_table(new, 4 * EVENTS)
        page = new.json("audit", "list", "--action", "config", code=1)
        expect_equal([e["detail"][-3:] for e in page["entries"]], ["507", "506", "505"], "what the backup's log has")
        expect("incomplete" in page["warning"], page)


def test_lines_of_many_pages_and_days():
    """a follower that a prune has passed gets the same files of the trail as the others"""
    c = Cluster("passed", 3, tls=False, dedupe__memory_bytes_max="16MiB", log__segment_bytes="1MiB")
    midnight = pathlib.Path(WORK, "midnight")
    for m in c:
        m.start(wrong_clock(86400, str(midnight)))
    c.init()
    c.healthy()
    work(c.leader(), 500)
    away = next(m for m in c if m is not c.leader())
    wait_until(lambda: changes(away) == [500], "the first change")
    away.stop()
    for number in range(501, 520):
        c.leader().set("gaps.wait_ms", str(number))
    midnight.touch()

    def days(node):
        return {f.name: f.read_bytes() for f in pathlib.Path(node.data, "trail").glob("*.jsonl")}
    change_until(c.leader(), 520, lambda: len(days(c.leader())) > 1, "the next day")
    c.leader().insist("log", "prune", "--before", str(work(c.leader(), 521)), "--yes")
    away.start(wrong_clock(86400))
    wait_until(lambda: changes(away) == list(range(500, 522)) and days(away) == days(c.leader()), "the same files")
    c.stop()
    away.verify()


def test_retention_waits():
    """age passes no hold, the status says who holds, and a prune by hand names those that it overtakes"""
    table = pathlib.Path(WORK, "held-table")
    node = Node("held", dedupe__memory_bytes_max="16MiB", log__segment_age_s_max=1)
    node.wrap = wrong_clock(-3 * 86400)
    blocker = pathlib.Path(node.data, "trail", "position.new")
    with node:
        node.set("log.packs", "off")
        wait_until(lambda: node.json("audit", "list")["entries"], "the trail's position")
        blocker.mkdir()
        node.set("gaps.wait_ms", "501")
        change_until(node, 502, lambda: len(list(pathlib.Path(node.data, "log").glob("*.idx"))) > 1, "two segments")
    table.touch()  # no table can be made there
    node.configure({**node.keys, "table.url": str(table / "t"), "table.delay_s_max": 1})
    node.wrap = ()
    with node:
        node.cli("log", "prune", "--confirm-clock", "--yes")
        node.cli("config", "set", "retention.days", "1", "--yes")

        def waits_for():
            return node.json("status", code=None)["retention"].get("waitsFor")
        wait_until(lambda: waits_for() == "trail, table", "both are named")
        since = node.json("status", code=None)["retention"]["waitsSinceTimeNs"]
        expect(b"for: trail, table" in node.cli("status", code=None).stdout, "the text")
        blocker.rmdir()
        wait_until(lambda: waits_for() == "table", "the trail has caught up")
        status = node.json("status", code=None)
        expect_equal((status["firstIndex"], status["retention"]["waitsSinceTimeNs"]), (1, since), "it still waits")
        expect_equal(node.json("log", "prune", "--before", "2", "--yes")["overtakes"], "table", "overtaken")
        table.unlink()
        (table / "t").mkdir(parents=True)
        wait_until(lambda: node.status().first_index > 2 and not waits_for(), "retention goes on")
