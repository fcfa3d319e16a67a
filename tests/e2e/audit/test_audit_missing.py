"""test_audit_missing.py - a node that lacks entries of the trail, or an event, says so or catches up."""
import contextlib
import json
import os
import pathlib

from archive_rig import EAGER, freed, send, state
from proof_rig import SIGNING, checkpoint, prove
from sluice_cluster import Cluster
from sluice_node import WORK, Node, expect, expect_equal, wait_until
from test_lost_pack import last_copy
from wrong_clock import wrong_clock


def page(node, *args):
    done = node.cli("audit", "list", *args, "--json", code=None)
    expect(done.stdout, "no page", done.stderr)
    answer = json.loads(done.stdout)
    expect_equal(done.returncode, 1 if "warning" in answer else 0, "the exit code")
    return answer


def block(path):
    """Puts a directory in the place of a temporary file, once the node is not writing that."""
    def is_made():
        with contextlib.suppress(FileExistsError):
            os.mkdir(path)
        return os.path.isdir(path)
    wait_until(is_made, "the name is free")


def test_late_node():
    """a node that joins after a prune fetches the trail; if it loses a part, it warns whatever is asked, and as leader
    leaves the day to a node that has it"""
    bucket, midnight = pathlib.Path(WORK, "bucket"), pathlib.Path(WORK, "midnight")
    c = Cluster("late", 3, tls=False, peer__insecure=True, archive__url=str(bucket), **EAGER)
    clock = wrong_clock(86400, str(midnight))
    for m in c:
        m.start(clock)
    c.init()
    c.healthy()
    wait_until((bucket / "cluster.json").exists, "there is a bucket to list")
    c.leader().set("gaps.wait_ms", "501")
    first = send(c.leader(), "a", 1)
    wait_until(lambda: all(page(m, "--action", "config")["entries"] for m in c), "the change at all nodes")
    c.leader().insist("log", "prune", "--before", str(first), "--yes")
    for m in c:  # a follower that the prune has overtaken needs the others
        wait_until(lambda: "log prune" in str(seen := page(m)) and "warning" not in seen, "the whole trail")
    new = c.member(4)
    new.start(clock)
    c.leader().insist("cluster", "replace", "3", new.place, "--yes")
    c[3].kill()
    wait_until(lambda: new.json("audit", "list", "--action", "config", code=None) == page(c[1], "--action", "config"),
               "the change at the new node")
    new.stop()
    copy, = pathlib.Path(new.data, "trail").glob("*.jsonl")
    copy.unlink()
    new.start(clock)
    wait_until(lambda: "incomplete" in page(new, "--action", "config").get("warning", ""), "the warning")
    expect(b"incomplete" in new.cli("audit", "list", "--csv", "--limit", "1", code=1).stderr, "beside a short page")
    wait_until(lambda: "warning" not in page(c[1]), "the first node has all")
    c.healthy()
    c.leader().insist("cluster", "transfer", "4")
    midnight.touch()
    day, = wait_until(lambda: list(bucket.glob("audit/*.jsonl")), "the day")
    expect(b"gaps.wait_ms 501" in day.read_bytes() and b"incomplete" not in day.read_bytes(), day.read_bytes())
    wait_until(lambda: "warning" not in page(new) and page(new) == page(c[1]), "the whole trail at the new node")
    c.stop()


def test_copy_fails():
    """a node that cannot write its copy of the trail warns until it can"""
    with Node("stuck", dedupe__memory_bytes_max="16MiB") as node:
        blocker = os.path.join(node.data, "trail", "position.new")
        node.set("gaps.wait_ms", "501")
        wait_until(lambda: page(node)["entries"], "the entry")
        block(blocker)
        node.set("gaps.wait_ms", "502")
        wait_until(lambda: "cannot write" in page(node).get("warning", ""), "the warning")
        wait_until(lambda: "cannot be copied" in str(node.json("status", code=None)["problems"]), "the problem")
        os.rmdir(blocker)
        wait_until(lambda: "warning" not in page(node) and len(page(node)["entries"]) == 2, "both entries")


def test_pack_lost_after_crash():
    """a crash does not make the trail need a pack that it had read; if it needs one, the warning names the archive"""
    bucket = pathlib.Path(WORK, "crash-bucket")
    node = Node("crash", archive__url=str(bucket), **EAGER)
    position = pathlib.Path(node.data, "trail", "position")

    def lists(value):
        wait_until(lambda: "gaps.wait_ms " + value in str(seen := page(node)) and "warning" not in seen, "the entry")
    node.start()
    node.set("gaps.wait_ms", "501")
    lists("501")
    wait_until(position.exists, "the first position")
    early = position.read_text()
    index = send(node, "lost", 1)
    freed(node, index)
    last = state(node).first_local_index - 1
    wait_until(lambda: int(position.read_text().split()[1]) > last, "the position is saved behind the pack")
    node.kill()
    pack = last_copy(bucket, index)
    content = pack.read_bytes()
    pack.unlink()
    with node:
        node.set("gaps.wait_ms", "502")
        lists("502")
    position.write_text(early)
    with node:
        wait_until(lambda: "part of the archive" in page(node).get("warning", ""), "the warning")
        pack.write_bytes(content)
        lists("502")


def test_prove_at_follower():
    """a follower proves an event right after its receipt, records that, and a node of no cluster denies nothing"""
    c = Cluster("fresh", 3, tls=False, peer__insecure=True, **SIGNING)
    c.start()
    c.init()
    c.healthy()
    leader = c.leader()
    follower = next(m for m in c if m is not leader)
    leader.set("audit.reads", "on")
    for source in "abc":
        send(follower, source, 1)
        prove(follower, source, 0)
    wait_until(lambda: "audit prove c 0" in [e["detail"] for e in page(follower)["entries"]], "the read")
    follower.cli("audit", "prove", "0", "--source", "none", code=1)
    stranger = c.member(4)
    stranger.start()
    expect(b"may lag" in stranger.cli("audit", "prove", "0", "--source", "none", code=4).stderr, "no denial")
    c.stop()


def test_tree_off():
    """switching the tree off warns, and `why` then promises no checkpoint"""
    with Node("off", **SIGNING, dedupe__memory_bytes_max="16MiB") as node:
        send(node, "a", 1)
        checkpoint(node, 1)
        expect(b"warning" in node.cli("config", "set", "audit.tree", "off").stderr, "the warning")
        expect(b"audit.tree is off" in node.cli("why", "1-%d-0" % send(node, "b", 1)).stdout, "the reason")
        expect_equal(node.cli("config", "set", "audit.tree", "on").stderr, b"", "no warning")


def test_new_node_needs_no_packs():
    """a new node lists the trail without reading the archive, also if the archived records of the day have no entry"""
    bucket = pathlib.Path(WORK, "quiet-bucket")
    c = Cluster("quiet", 3, tls=False, peer__insecure=True, archive__url=str(bucket), **EAGER)
    keys = c[1].keys
    c[1].configure({k: v for k, v in keys.items() if k != "peer.listen"})
    c[1].start()
    freed(c[1], send(c[1], "a", 1))
    oldest = min(bucket.glob("packs/*.pack"))
    freed(c[1], send(c[1], "b", 1))
    expect_equal(page(c[1])["entries"], [], "entries so far")
    c[1].stop()
    oldest.unlink()
    c[1].configure(keys)
    c.start()
    c[1].insist("cluster", "add", c[2].place, c[3].place)
    wait_until(lambda: c[2].cli("audit", "list", code=None).stdout.count(b"cluster add"), "the trail")
    expect("warning" not in page(c[2]), page(c[2]))
    c.stop()


def test_lost_pack_of_absent_node():
    """a node that was away takes the entries of a lost pack from the others, and goes on"""
    bucket = pathlib.Path(WORK, "absent-bucket")
    c = Cluster("absent", 3, tls=False, peer__insecure=True, archive__url=str(bucket), **EAGER)
    c.start()
    c.init()
    c.healthy()
    leader = c.leader()
    away = next(m for m in c if m is not leader)
    wait_until(lambda: page(away)["entries"], "the first entry")
    away.kill()
    leader.set("gaps.wait_ms", "501")
    wait_until(lambda: page(leader, "--action", "config")["entries"], "the change")
    freed(leader, send(leader, "a", 1))
    lost = list(bucket.glob("packs/*.pack"))
    last = send(leader, "b", 1)
    for m in c.running():
        freed(m, last)
        m.stop()
    for pack in lost:
        pack.unlink(missing_ok=".recent" in pack.name)
    c.start()
    c.leader().set("gaps.wait_ms", "502")
    for m in c:
        wait_until(lambda: "gaps.wait_ms 502" in str(page(m)), "the new entry")
    expect_equal([e["detail"] for e in page(away, "--action", "config")["entries"]],
                 ["gaps.wait_ms 502", "gaps.wait_ms 501"], "the changes")
    c.stop()


def test_failure_after_a_prune():
    """a copy that has passed records without entries does not go back to them after a failure, and so misses none"""
    with Node("passed", **EAGER, archive__url=os.path.join(WORK, "passed-bucket")) as node:
        trail = pathlib.Path(node.data, "trail")
        wait_until((trail / "position").exists, "the first position")
        for source in "ab":
            freed(node, send(node, source, 1))
        last = send(node, "c", 1)
        expect_equal(page(node)["entries"], [], "the entries")
        block(trail / "position.new")
        node.insist("log", "prune", "--before", str(last), "--yes")
        node.heard("audit_behind")
        (trail / "position.new").rmdir()
        wait_until(lambda: "log prune" in str(node.json("audit", "list", code=None)), "the entry")
        expect("incomplete" not in str(page(node)), page(node))


def test_first_step_was_cut_short():
    """a copy that has a part of an archived day, and no position yet, makes the rest of that day"""
    bucket = pathlib.Path(WORK, "short-bucket")
    node = Node("short", **EAGER, archive__url=str(bucket))
    node.wrap = wrong_clock(-2 * 86400)
    with node:
        for value in "501", "502":
            node.set("gaps.wait_ms", value)
        wait_until(lambda: len(page(node)["entries"]) == 2, "both entries")
    trail = pathlib.Path(node.data, "trail")
    day = min(trail.glob("*.jsonl"))
    node.wrap = []
    with node:
        freed(node, send(node, "a", 1))
        entries = page(node)["entries"]
    first = day.read_bytes().splitlines(True)[0]
    for path in trail.iterdir():
        path.unlink()
    day.write_bytes(first)
    with node:
        wait_until(lambda: page(node)["entries"] == entries, "all entries")
