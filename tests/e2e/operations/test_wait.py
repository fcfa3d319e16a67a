"""test_wait.py - `sluice wait` ends on a quiet log, never ends early, and names the job that is late. A node finds
the events for which it has given receipts.

All intervals are an hour here, so only the wait itself can make a job end its work.
"""
import concurrent.futures
import contextlib
import json
import os
import pathlib
import resource
import struct
import subprocess

import pytest
import requests

from archive_rig import send, send_large, state
from job_rig import held, hold, holdable, reached, release
from proof_rig import keys, prove
from sluice_cluster import Cluster, Pki
from sluice_node import BIN, WAIT_S, WORK, Node, admin, expect, expect_equal, free_port, places, trade, wait_until
from table_rig import files

ALL = "applied,indexed,archived,signed,trail,table,consumed"
JOBS = "index", "archive", "tree", "signer", "audit", "table"
SMALL = {"log__segment_bytes": "1MiB", "dedupe__memory_bytes_max": "16MiB"}


def slow(name):
    return {"archive__url": os.path.join(WORK, name + "-bucket"), "archive__delay_s_max": 3600,
            "table__url": os.path.join(WORK, name + "-table"), "table__delay_s_max": 3600,
            "audit__sign_interval_s": 3600}


def waiter(node, *words):
    return subprocess.Popen([os.path.join(BIN, "sluice"), "wait", "--socket", node.socket, *words],
                            stdout=subprocess.PIPE, stderr=subprocess.PIPE)


def ends_with(process, code):
    said = process.communicate(timeout=2 * WAIT_S)[1].decode()
    expect_equal(process.returncode, code, "the exit code; " + said)
    return said


def has_looked(node):
    """Waits until a wait for `archived` has hurried the leader, which then seals its segment."""
    wait_until(lambda: node.status().checkpoint_index > 0, "the wait has begun")


def expect_everywhere(node, source, index, events):
    """Without any further waiting."""
    expect(state(node).safe_index >= index, "the record is not in the bucket")
    expect_equal(node.json("audit", "checkpoint")["size"], events, "signed events")
    node.cli("audit", "check", prove(node, source, 0), "--key", keys(node))
    expect_equal(sum(map(len, files(node.status().table.location).values())), events, "rows")


def position(node, job):
    return next(j.index for j in node.jobs() if j.name == job)


def checkpoints_in_log(node):
    """Counts the LOG_SIGNED records of the open segment that have a frontier; the others only announce a key."""
    segment, at, count = max(pathlib.Path(node.data).glob("log/0*.seg")).read_bytes(), 4096, 0
    while segment[at:at + 4] == b"SLRD":
        size, = struct.unpack_from("<I", segment, at + 124)
        count += segment[at + 120] == 12 and size > 344
        at += (160 + size + 4095) // 4096 * 4096
    return count


def test_ready():
    """it waits for a socket that does not exist yet, and says why a node is not ready"""
    node = Node("ready", **SMALL)
    expect(b"does not exist" in node.cli("wait", "--for", "applied", code=3).stderr, "only a start is waited for")
    early = waiter(node, "--ready")
    expect(b"does not exist" in node.cli("wait", "--ready", "--timeout", "1", code=3).stderr, "after the timeout")
    with node:
        expect_equal(ends_with(early, 0), "", "its words")
        node.cli("cluster", "pause")
        node.cli("wait", "--up")
        expect("PAUSED" in node.json("wait", "--ready", "--timeout", "1", code=1)["text"], "why it is not ready")


def test_refusals():
    """a goal that is switched off, and wrong words"""
    with Node("off", **SMALL, audit__sign_interval_s=0) as node:
        for goal, words in ("archived", b"archive.url"), ("table", b"table.url"), ("signed", b"sign_interval_s"):
            expect(words in node.cli("wait", "--for", "applied," + goal, "--timeout", "86400", code=4).stderr, goal)
        for words in (), ("--for", "applied,"), ("--for", "stored"), ("--ready", "--index", "1"):
            node.cli("wait", *words, code=2)
        answer = next(node.ask(admin.AdminRequest(wait=admin.WaitRequest(goals=1 << 31))))
        expect("does not know" in answer.error, answer)
        late, = node.json("wait", "--for", "trail", "--index", "1000000", "--timeout", "1", code=1)["late"]
        expect_equal((late["goal"], late.get("job")), ("applied", None), "a record that does not exist")


def test_held_jobs_are_named():
    """no goal is reached while its job is held, and all are after the release, although the log is quiet"""
    with holdable(Node("held", **SMALL, **slow("held"))) as node:
        reached(node, ALL)
        with held(node, *JOBS):
            send_large(node, "large", 18)
            index = send(node, "a")
            done = node.cli("wait", "--for", ALL, "--timeout", "1", "--json", code=1)
            result = json.loads(done.stdout)
            expect_equal({(x["goal"], x["job"]) for x in result["late"]} - {("consumed", "audit-up")},
                         {("indexed", "index"), ("archived", "archive"), ("signed", "tree"), ("signed", "signer"),
                          ("trail", "audit"), ("table", "table"), ("consumed", "tree"), ("consumed", "signer"),
                          ("consumed", "audit"), ("consumed", "table")}, "the late jobs")
            expect(not result["reached"] and all(x["index"] < index <= result["index"] for x in result["late"]), result)
            expect(b"the job tree of node 1 is at record" in done.stderr and b"a test holds it" in done.stderr, done)
        reached(node, ALL)
        expect_everywhere(node, "a", index, 18 * 400 + 200)
        node.cli("index", "verify", node.data)
        expect("overtakes" not in node.json("log", "prune", "--before", str(index + 1), "--dry-run"), "a consumer")
        at = {j["name"]: j["index"] for j in node.json("status")["jobs"] if "index" in j}
        expect(set(at) == set(JOBS) and all(at[name] >= index for name in ("archive", "tree", "signer", "audit")), at)
        reached(node, ALL)  # now for the records that the jobs have added


def test_one_wait_costs_one_checkpoint():
    """also while the tree does not come to the checkpoint's own record, so that the signer cannot list it"""
    with holdable(Node("once", **SMALL, audit__sign_interval_s=3600)) as node:
        index = send(node, "a")
        wait_until(lambda: position(node, "tree") >= index, "the tree has the events")
        with held(node, "tree"):
            words = "wait", "--for", "signed", "--index", str(index), "--timeout", "1"
            wait_until(lambda: node.cli(*words, code=1) and checkpoints_in_log(node) > 0, "the leader has signed")
        reached(node, "signed", index)
        expect_equal(checkpoints_in_log(node), 1, "checkpoints in the log")


def test_readers_do_not_hurry():
    """a reader may wait over TLS, but the jobs keep their intervals, as with --no-hurry"""
    pki, address = Pki("pki"), "127.0.0.1:%d" % free_port()
    with Node("tls", **SMALL, **slow("tls"), admin__listen=address,
              **{"tls__" + k: v for k, v in pki.node(1).items()}) as node:
        def wait(role, *words, code=0):
            tls = [word for k, v in roles[role].items() for word in ("--" + k, v)]
            return node.json("wait", *words, "--address", address, *tls, code=code)
        roles = {role: pki.client(role, role) for role in ("reader", "admin")}
        send(node, "a")
        wait("reader", "--ready", "--for", "applied")
        for role, *more in ("reader",), ("admin", "--no-hurry"):
            late = wait(role, "--for", "archived,signed,table", "--timeout", "1", *more, code=1)["late"]
            expect_equal({x["goal"] for x in late}, {"archived", "signed", "table"}, "the late goals of a " + role)
        expect_equal((node.status().checkpoint_index, node.status().signed_status.size), (0, 0), "sealed and signed")
        wait("admin", "--for", "archived,signed,table")


def test_priority_is_lifted():
    """where RLIMIT_NICE allows it; it goes back when nobody waits any more"""
    def priority():
        task, = (p.parent.name for p in pathlib.Path("/proc/%d/task" % node.process.pid).glob("*/comm")
                 if p.read_text() == "sluice-index\n")
        return os.getpriority(os.PRIO_PROCESS, int(task))
    with holdable(Node("nice", **SMALL)) as node:
        may_lift = resource.prlimit(node.process.pid, resource.RLIMIT_NICE)[0] >= 20 - os.nice(0)
        wait_until(lambda: priority() == 10, "the job has its own priority")
        with held(node, "index"):
            send_large(node, "large", 18)
            process = waiter(node, "--for", "indexed")
            wait_until(lambda: priority() == (os.nice(0) if may_lift else 10), "the priority is lifted")
        ends_with(process, 0)
        wait_until(lambda: priority() == 10, "the priority is low again")


def test_stop_makes_missing_indexes():
    """so `sluice index verify` is content after a clean stop, however late the job was"""
    node = holdable(Node("stop", **SMALL))
    hold(node, "index")
    with node:
        send_large(node, "large", 35)
        node.cli("index", "verify", node.data, code=1)
    expect(node.json("index", "verify", node.data)["segments"] >= 2, "too few segments")


def test_restart():
    """the wait outlasts it"""
    with holdable(Node("restart", **SMALL, **slow("restart"))) as node:
        hold(node, "archive")
        index = send(node, "a")
        process = waiter(node, "--up", "--for", "archived")
        has_looked(node)
        node.kill()
        release(node, "archive")
        node.start()
        ends_with(process, 0)
        expect(state(node).safe_index >= index, "the record is not in the bucket")


@pytest.fixture(scope="module")
def cluster():
    c = Cluster("three", tls=False, **slow("three"))
    for node in c:
        holdable(node).configure({**node.keys, "http.listen": "127.0.0.1:%d" % free_port()})
        node.launch()
    for node in c:
        node.cli("wait", "--up")
    expect("no cluster" in c[1].json("wait", "--ready", "--timeout", "1", code=1)["text"], "before its beginning")
    c.init()
    for node in c:
        node.cli("wait", "--ready", "--healthy")
    return c


def followers(c):
    leader = c.leader()
    return [node for node in c if node is not leader]


def test_at_a_follower(cluster):
    """it learns from the leader what is committed, and hurries it; a new leader takes the work over"""
    old, (follower, new) = cluster.leader(), followers(cluster)
    index = send(old, "a")
    with held(old, "archive", "signer", "table"):
        process = waiter(follower, "--for", "archived,signed,table")
        has_looked(old)
        expect(process.poll() is None, "it has ended early")
        cluster.lead(new)
        ends_with(process, 0)
    expect_everywhere(follower, "a", index, 200)


def test_follower_finds_its_receipts(cluster):
    """200 reads over HTTP, each right after its receipt, and some by each other way"""
    follower, other = followers(cluster)
    url = "http://" + follower.keys["http.listen"]
    with follower.stream() as stream, other.stream() as elsewhere, requests.Session() as http:
        def by_http(path):
            answer = http.get(url + path, timeout=WAIT_S)
            expect_equal(answer.status_code, 200, path + answer.text)
            return answer.json()

        def by_socket(**get):
            answer = next(follower.ask(admin.AdminRequest(get=admin.GetRequest(**get))))
            return answer.HasField("event")

        def why(**get):
            answer = next(follower.ask(admin.AdminRequest(why=admin.WhyRequest(event=admin.GetRequest(**get)))))
            return json.loads(answer.why.json)["found"]
        over_http = [lambda n, at: by_http("/events/own/%d" % n)["id"] == str(n),
                     lambda n, at: by_http("/events/" + at)["id"] == str(n)]
        others = [lambda n, at: by_socket(source="own", id=b"%d" % n), lambda n, at: by_socket(ingestion_id=at),
                  lambda n, at: why(source="own", id=b"%d" % n), lambda n, at: why(ingestion_id=at),
                  lambda n, at: by_http("/why/own/%d" % n)["found"],
                  lambda n, at: len(by_http("/events?source=own")["events"]) == n + 1]
        for n, finds in enumerate(over_http * 100 + others * 4):
            event = trade("own", b"%d" % n, n)
            if n % 3 == 0:  # the follower's receipt is then that of a duplicate
                elsewhere.batch([event])
            (index, slot, _), = places(stream.batch([event]), 1)
            expect(finds(n, "1-%d-%d" % (index, slot)), "read", n, "has not found its event")
        expect_equal(http.get(url + "/events/own/none", timeout=WAIT_S).status_code, 404, "an unknown event")


@contextlib.contextmanager
def cut_off(c, node):
    others = sorted((member for member in c if member is not node), key=lambda m: m.number != node.status().leader)
    for member in others:
        member.pause()
    try:
        yield
    finally:
        for member in others:
            member.resume()


def test_follower_that_is_cut_off(cluster):
    """unless a heartbeat has just brought it the record, it says that it is behind, and never that there is no event"""
    node = followers(cluster)[0]
    index = send(node, "cut", 1)
    with cut_off(cluster, node):
        node.cli("query", "--count")
        answers = [node.cli(*words, "0", "--source", "cut", code=None) for words in (("get",), ("why",))]
        status = requests.get("http://%s/events/cut/0" % node.keys["http.listen"], timeout=WAIT_S).status_code
        is_behind = node.status().applied_index < index
        print("     the follower is", "behind" if is_behind else "not behind")
        expect_equal([a.returncode for a in answers] + [status], [4, 4, 503] if is_behind else [0, 0, 200], "answers")
        expect(not is_behind or b"has given a receipt" in answers[0].stderr, answers[0].stderr)
    reached(node, "applied", index)
    node.cli("get", "0", "--source", "cut")


def test_waits_leave_threads_to_others(cluster):
    """without a leader each look takes a second, and more looks than the node has threads do not stop a request"""
    def look(_):
        answer = next(node.ask(admin.AdminRequest(wait=admin.WaitRequest(goals=1))))
        return answer.error or answer.wait.late[0].job.text
    node = followers(cluster)[0]
    with cut_off(cluster, node), concurrent.futures.ThreadPoolExecutor(26) as pool:
        looks = pool.map(look, range(26))
        expect_equal(next(node.ask(admin.AdminRequest(read_point=admin.ReadPointRequest()))).error, "", "another one")
        expect_equal({text.split(",")[0] for text in looks},
                     {"4 requests of this kind are under way already", "only the leader knows what is committed"},
                     "the answers")
        done = node.cli("wait", "--for", "applied", "--timeout", "1", "--json", code=1)
        expect(b"the leader" in done.stderr, "cut off")
        result = json.loads(done.stdout)
        expect_equal((result.get("epoch"), result.get("index")), (1, None), "what it keeps to notice a failover")


def test_failover_ends_the_wait():
    """since the record may be another one afterwards; where records were cut, a job's old hold does not count"""
    c = Cluster("regions", 6, tls=False, second_region=4, archive__url=os.path.join(WORK, "regions-bucket"),
                archive__delay_s_max=3600)
    hold(holdable(c[5]), "archive")
    holdable(c[1])
    c.start()
    c.init()
    c[5].cli("wait", "--healthy")
    index = send(c[5], "a")
    process = waiter(c[5], "--for", "archived", "--index", str(index))
    has_looked(c[5])
    for n in 4, 5, 6:
        c[n].kill()
    cut = send(c[1], "cut")
    reached(c[1], "consumed", cut)
    hold(c[1], "tree")
    c[1].pause()
    for n in 2, 3:
        c[n].kill()
    for n in 4, 5, 6:
        c[n].start()
    c[4].cli("cluster", "failover", "--to", "2", "--yes", "--force")
    expect("a failover" in ends_with(process, 1), "its words")
    reached(c[5], "applied,signed,trail")
    c[1].resume()
    wait_until(lambda: c[1].status().epoch == 2, "the old region's node has joined")
    reached(c[1], "applied")
    late = c[1].json("wait", "--for", "consumed", "--index", str(index), "--timeout", "1", code=1)["late"]
    expect("tree" in {x.get("job") for x in late}, late)
    release(c[1], "tree")
    reached(c[1], "consumed")
