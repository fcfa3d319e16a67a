"""test_problems.py - a follower's list of problems, in `sluice status`, `sluice top` and over HTTP, and the routes that
show the state behind it. tests/unit/serve/test_problems.c has the limits that take minutes to reach.
"""
import glob
import json
import pathlib
import re
import shutil
import subprocess
import time
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import pytest

from archive_rig import LARGE, send_large
from flow_rig import flow, machine
from kept_node import acknowledge
from openapi import check_response
from rule_rig import ingestion_id, lines, put, reaches, send
from sluice_cluster import Cluster
from sluice_node import BIN, WAIT_S, WORK, Node, Stream, ev, expect, expect_equal, free_port, stored, trade, wait_until
from target_servers import Webhook

SECRETS = ("in-the-path", "in-the-query", "in-a-header")
MACHINE = machine(First={"Type": "Pass", "Result": "<b>", "Next": "Last"}, Last={"Type": "Succeed"})


@pytest.fixture(scope="module", autouse=True)
def shared():
    global cluster, node, hook
    cluster, hook = Cluster("problems", 3, tls=False), Webhook()
    for m in cluster:
        m.http = free_port()
        m.configure({**m.keys, "http.listen": "127.0.0.1:%d" % m.http})
    cluster.start()
    expect_equal(get("/problems", at=cluster[1])["problems"][0]["code"], "refusing", "a node without a cluster")
    get("/events/k/1", 503, at=cluster[1])
    expect(b"of no cluster yet" in cluster[1].cli("tail", "--no-follow").stderr, "its empty tail has a warning")
    cluster[1].cli("gaps", code=4)
    cluster.init()
    leader = cluster.leader()
    node = next(m for m in cluster if m is not leader)


def get(path, status=200, at=None):
    try:
        answer = urllib.request.urlopen("http://127.0.0.1:%d%s" % ((at or node).http, path), timeout=WAIT_S)
    except urllib.error.HTTPError as e:
        answer = e
    with answer:
        text = answer.read().decode()
    expect_equal(answer.status, status or answer.status, "the status of %s: %s" % (path, text))
    expect(not any(secret in text for secret in SECRETS), path, "shows a secret:", text)
    check_response("GET", path, answer.status, answer.headers["Content-Type"], text)
    return json.loads(text)


def worries(problems):
    """Without those that depend on the machine."""
    return [p for p in problems if p["severity"] != "info" and p["code"] != "disk_low"]


def has(*wanted):
    def there():
        found = worries(get("/problems")["problems"])
        return [found] if [(p["code"], p["subject"]) for p in found] == list(wanted) else None
    return wait_until(there, "the problems are %s" % (wanted,))[0]


def test_a_flow_is_shown():
    """a healthy cluster has no problem, and a follower shows a flow's machine, executions and steps"""
    put(node, "steps", "flow", flow(MACHINE), trace=1)
    send(node, "flow", range(5))
    shown = reaches(node, "steps", delivered=5)
    has()
    one = get("/rules/steps")
    expect_equal((one["flow"], one["pattern"], one["condition"]), (MACHINE, {"source": ["flow"]}, None), "its parts")
    expect_equal([r["executions"] for r in get("/rules")["rules"]], [shown["executions"]], "the list")
    places = [ingestion_id(node, "flow", n) for n in range(5)]
    latest = get("/rules/steps/executions")["executions"]
    expect_equal(sorted((x["ingestionId"], x["outcome"]) for x in latest), sorted((p, "succeeded") for p in places),
                 "executions")
    expect_equal(get("/rules/steps/executions?limit=2")["executions"], latest[:2], "the latest two")
    trace = get("/trace/" + places[3])["trace"]
    expect_equal(trace, lines(node, "rule", "trace", places[3]), "the trace")
    expect_equal(trace[0]["steps"][-1]["output"], "<b>", "the last output")


def test_a_failing_rule_is_the_same_everywhere():
    """a failing rule, its dead letters and an alarm are listed by a follower, without the secrets of the target"""
    hook.answer = 500
    target = {"webhook": hook.url + "/in-the-path?key=in-the-query", "headers": {"X-Key": "in-a-header"}}
    put(node, "store", "hook", target, retry={"attempts": 1}, breaker={"failures": 0})
    put(node, "quiet", None, target, alarm="nodes_down < 1 in 1s", enabled=False)
    send(node, "hook", range(5))
    reaches(node, "store", deadLetters=5)
    found = has(("rule_failing", "store"), ("dead_letters", "store"))
    expect_equal(found[1], {"severity": "warning", "code": "dead_letters", "view": "deadletters", "subject": "store",
                            "text": "the rule store has 5 dead letters",
                            "command": "sluice deadletter list --rule store"}, "an entry")
    for command in (("status",), ("top", "--once", "--interval", "10")):
        expect_equal(worries(node.json(*command)["problems"]), found, "the list of " + command[0])
        said = node.cli(*command).stdout.decode()
        expect(all("PROBLEM: %s\n         see: %s\n" % (p["text"], p["command"]) in said for p in found), said)
    node.cli("status", "--check", code=1)
    for p in found:
        node.cli(*p["command"].split()[1:])

    expect_equal(get("/rules/store")["target"], "webhook " + hook.url.removesuffix("/hook"), "the target")
    expect("500" in get("/rules")["rules"][-1]["error"], "the last error")
    expect_equal({x["outcome"] for x in get("/rules/store/executions")["executions"]}, {"dead letter"}, "deliveries")
    first = get("/deadletters?rule=store&limit=3")
    rest = get("/deadletters?cursor=" + first["next"])
    expect_equal((first["deadLetters"] + rest["deadLetters"], rest["next"]), (lines(node, "deadletter", "list"), None),
                 "two pages of dead letters")

    node.insist("rule", "delete", "store", "--force", "--yes")
    hook.answer = 200
    node.insist("rule", "enable", "quiet")
    has(("alarm_raised", "quiet"))
    expect_equal([(a["name"], a["state"]) for a in get("/alarms")["alarms"]], [("quiet", "alarm")], "alarms")
    expect_equal(get("/rules/quiet")["condition"], "nodes_down < 1 in 1s", "the condition")
    node.insist("rule", "delete", "quiet")
    has()


def test_subscriptions_archive_and_wrong_requests():
    """the other routes say what the commands say, and a wrong request gets a sentence"""
    acknowledge(node, "risk")
    expect_equal([(s["name"], s["position"], s["lagEvents"]) for s in get("/subscriptions")["subscriptions"]],
                 [(s["name"], s["position"], s["lagEvents"]) for s in node.json("subscription", "list")], "positions")
    tiers = get("/archive")
    expect_equal((set(tiers["archive"]), tiers["table"]), (set(node.json("archive", "status")), None), "the archive")
    node.insist("subscription", "delete", "risk")
    for path in ("/rules/none", "/rules/none/executions", "/rules/steps/", "/rules//executions", "/trace/1-999999-0",
                 "/deadletters?rule=none"):
        expect(get(path, 404)["error"], path)
    for path in ("/rules/%3Cb%3E", "/rules/%zz", "/rules/" + "x" * 200, "/trace/x", "/problems?limit=1",
                 "/deadletters?limit=0", "/deadletters?limit=501", "/deadletters?cursor=1", "/deadletters?rule=%00"):
        expect(get(path, 400)["error"], path)


def test_refusals_and_lost_nodes():
    """the history has what was stored and refused, many refusals are a problem, and lost nodes come before them"""
    with Stream(node.port) as s:
        s.batch([ev.Event(type=ev.TRADE, source="bad", id=b"%d" % n).SerializeToString() for n in range(200)])
    has(("many_refusals", ""))
    history = get("/history")
    expect_equal({len(v) for v in history.values() if isinstance(v, list)}, {len(history["timeS"])}, "the lengths")
    expect(max(history["refusedPerS"]) > 0 and max(history["eventsPerS"]) > 0 and any(history["latencyP99Ms"]), history)
    others = [m for m in cluster if m is not node]
    for m in others:
        m.kill()

    def codes():
        return [p["code"] for p in worries(get("/problems")["problems"])]
    wait_until(lambda: codes()[:4] == ["no_leader", "no_quorum", "node_down", "node_down"], "the worst come first")


def test_nodes_that_differ():
    """another environment or bucket is listed for the odd node, and does not hold up a change node by node"""
    three = Cluster("differ", tls=False, environment="prod", archive__url=WORK + "/bucket")
    three[1].configure({**three[1].keys, "environment": "test", "archive.url": WORK + "/bucket/"})
    three[3].configure({**three[3].keys, "archive.url": WORK + "/other"})
    three.start()
    three.init()
    three.healthy()
    wanted = ["node 1 has the environment 'test'", "node 3 has the archive.url '%s/other'" % WORK]
    wait_until(lambda: wanted == [p["text"].split(",")[0] for p in three[1].json("status")["problems"]
                                  if p["code"] == "config_differs"], "both are listed")
    three.stop()


def test_a_member_that_repairs_its_log():
    """when it starts before the others, nothing says that it needs a new cluster"""
    three = Cluster("repairs", tls=False)
    three.start()
    three.init()
    for source in ("marker", "second", "third"):
        stored(three[1].port, [trade(source, b"1")])
        three.together()
    three.stop()
    m = three[2]
    segment = pathlib.Path(glob.glob(m.data + "/log/*.seg")[0])
    segment.write_bytes(segment.read_bytes().replace(b"marker", b"Marker"))
    m.http = free_port()
    m.configure({**m.keys, "http.listen": "127.0.0.1:%d" % m.http})
    m.launch()
    wait_until(lambda: m.answers() and m.status().role == "repairing", "it repairs")
    for words in (["status"], ["status", "--json"], ["members"], ["upgrade"]):
        said = m.cli("cluster", *words, code=1).stdout
        expect(b"is repairing its log" in said and b"cluster init" not in said, said)
    expect(b"waits for its log" in m.cli("cluster", "orphans", code=4).stderr, "orphans")
    expect("is repairing its log" in get("/cluster", at=m)["problems"][0], "the console's data")
    m.stop()


def with_http(name, *args, **settings):
    c = Cluster(name, *args, tls=False, **settings)
    for m in c:
        m.http = free_port()
        m.configure({**m.keys, "http.listen": "127.0.0.1:%d" % m.http})
    c.start()
    c.init()
    c.healthy()
    return c


def test_what_one_member_needs_is_known_to_all():
    """a failing job makes the cluster unhealthy at every node, and a pending restart is a note there"""
    three = with_http("needs", ledger__save_ms=100)
    one, other = three[1], three[2]
    obstacle = pathlib.Path(one.data, "ledger.new")
    wait_until(lambda: pathlib.Path(one.data, "ledger").exists(), "its first ledger is saved")
    obstacle.mkdir()
    stored(one.port, [trade("needs", b"1")])
    for m, code in ((one, "job_failing"), (other, "node_job")):
        wait_until(lambda: m.cluster_status()["codes"] == [code], code)
        m.cli("cluster", "status", code=1)
        with urllib.request.urlopen("http://127.0.0.1:%d/metrics" % m.http, timeout=WAIT_S) as answer:
            expect('sluice_problem{code="%s",severity="warning"} 1\n' % code in answer.read().decode(), "the metric")
    obstacle.rmdir()
    one.cli("wait", "--healthy")

    def pending(at):
        return [note.split("pending: ")[1] for note in at.cluster_status()["notes"] if "a restart is pending" in note]
    config = pathlib.Path(one.config)
    config.write_text("# no value changes\n" + config.read_text())
    expect_equal(pending(one), [], "after a comment")
    config.write_text("nonsense: 1\n")
    wait_until(lambda: any("would refuse it" in text for text in pending(other)), "a bad file is named")
    expect(b"node 1 would not start" in other.cli("cluster", "ok-to-stop", "1", code=1).stdout, "it has to stay up")
    wait_until(lambda: other.json("cluster", "ok-to-stop", code=None)["ok"], "another node may stop")
    config.unlink()
    expect(b"node 1 would not start" in one.cli("cluster", "ok-to-stop", code=1).stdout, "without its file")
    keys = one.keys
    for key in ("ingest.tcp.tokens_file", "auth.identities_file", "encryption.keys_file"):
        named = pathlib.Path(one.home, key)
        one.configure({**keys, key: str(named)})
        wait_until(lambda: pending(one) == ["it would fail, because the file of %s is missing" % key], key)
        expect(b"node 1 would not start" in one.cli("cluster", "ok-to-stop", code=1).stdout, key)
    one.configure({**keys, "ledger.save_ms": 200})
    for m in (one, other):
        wait_until(lambda: pending(m) == ["ledger.save_ms has changed in its configuration"], "the key is named")
    one.stop()
    program = pathlib.Path(shutil.copy(BIN + "/sluiced", one.home))
    one.binaries = one.home
    one.start()
    one.binaries = BIN
    expect_equal(pending(one), [], "after the restart")
    program.unlink()
    wait_until(lambda: pending(one) == ["its program was replaced"], "the program is named")
    three.stop()


def test_a_moved_file_does_not_bar_a_start(tmp_path):
    old, new = tmp_path / "old", tmp_path / "new"
    old.write_text("a" * 32 + "\n")
    with Node("moved", ingest__tcp__tokens_file=str(old)) as one:
        def codes():
            return [p["code"] for p in one.json("status")["problems"]]
        old.rename(new)
        wait_until(lambda: "tokens_refused" in one.stderr() and "cannot_start" in codes(), "the file is missed")
        one.configure({**one.keys, "ingest.tcp.tokens_file": str(new)})
        wait_until(lambda: "cannot_start" not in codes(), "only the new file counts")


def test_a_voter_that_gets_nothing_keeps_the_others_from_stopping():
    """it listens at another port than the others dial, so it can ask them, but hears no leader"""
    three = with_http("deaf")
    deaf, keys = three[3], three[3].keys

    def may_stop(number):
        return deaf.json("cluster", "ok-to-stop", str(number), code=None)["ok"]
    deaf.stop()
    deaf.configure({**keys, "peer.listen": "127.0.0.1:%d" % free_port(), "peer.advertise": keys["peer.listen"]})
    deaf.launch()
    wait_until(deaf.answers, "it answers")
    wait_until(lambda: deaf.cluster_status().get("codes") == ["refusing", "quorum_at_risk", "node_behind"],
               "it says that it is behind")
    expect(not may_stop(1) and not may_stop(2), "the others are needed")
    wait_until(lambda: may_stop(3), "it may stop itself")
    deaf.stop()
    deaf.configure(keys)
    deaf.start()
    wait_until(lambda: may_stop(1), "it has caught up")
    deaf.insist("cluster", "pause")
    wait_until(lambda: "PAUSED" in get("/health/ready", None, at=deaf).get("error", ""), "it is paused")
    wait_until(lambda: may_stop(1) and get("/health/caught-up", None, at=deaf).get("ready"), "a pause bars no stop")
    three.stop()


def begin_tail(at, *words):
    """The limit ends a tail that waits for an event which it has skipped."""
    return subprocess.Popen(["timeout", str(2 * WAIT_S), BIN + "/sluice", "tail", "--socket", at.socket, "--json",
                             *words], stdout=subprocess.PIPE)


def test_restarted_standbys_know_what_they_have(monkeypatch):
    """without a leader, they date their log by its end, and call no answer complete that lacks this end"""
    six = with_http("standbys", 6, second_region=4)
    stored(six[1].port, [trade("kept", b"1")])
    six.together()
    m = six[4]
    newest = wait_until(lambda: m.cluster_status()["members"][3].get("lastTime"), "the time of its last record")
    for each in six:
        each.kill()
    for n in (4, 5, 6):
        six[n].launch()
    wait_until(m.answers, "it answers")
    dated = wait_until(lambda: re.search(r"3 of 3 nodes answer; it has the log to index \d+, of (\S+Z)",
                                         m.cli("cluster", "status", code=1).stdout.decode()), "the region answers")
    expect(dated[1] >= newest, dated[1], "is before", newest)
    monkeypatch.setenv("XDG_STATE_HOME", WORK + "/state")
    backup, replay = ("backup", WORK + "/backup"), ("replay", "--name", "early", "--target", WORK + "/replayed")
    soon = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 4))
    commands = (("query", "--count"), ("query", "--order", "log"), ("tail", "--no-follow"), backup, replay, ("gaps",),
                ("tail", "--from", "first", "--to", soon), ("replay", "--target", "stdout"))
    recorders = [begin_tail(m, "--from", begin, "--to", "2100-01-01T00:00Z", "--count", "1")
                 for begin in ("first", "2001-01-01T00:00Z")]
    with ThreadPoolExecutor(len(commands)) as pool:  # each waits for a leader
        for done in pool.map(lambda command: m.cli(*command, code=4), commands):
            expect(b"may lack" in done.stderr, done)
    m.cli("log", "verify", backup[1])
    expect(b"early" not in m.cli("replay", "list").stdout, "the replay is not saved")
    for command in ("subscription", "withdraw"):
        expect(b"may be behind" in m.cli(command, "list").stderr, command)
    for path in ("/gaps", "/subscriptions", "/settings"):
        expect("may be behind" in get(path, at=m)["note"], path)
    m.cli("get", "1", "--source", "kept", code=4)
    page = get("/events", at=m)
    expect_equal((page["complete"], page["unconfirmed"]), (False, True), "a page")
    for path in ("/events?count=true", "/events?format=csv", "/events/kept/1", "/subscribe",
                 "/subscribe?from=first&to=now"):
        get(path, 503, at=m)
    m.cli("restore", "--from", six[1].data, "--to", WORK + "/last")
    expect_equal(m.cli("query", "--count", "--dir", WORK + "/last").stdout, b"1\n", "the copy that needs no leader")
    m.insist("cluster", "failover", "--to", "2", "--yes")
    expect_equal(m.insist("query", "--count", "--barrier").stdout, b"1\n", "the count after the failover")
    for recorder in recorders:
        lines_out = recorder.communicate(timeout=WAIT_S)[0].splitlines()
        expect_equal((recorder.returncode, [json.loads(x)["source"] for x in lines_out]), (0, ["kept"]), "a tail waits")
    for command in (backup, replay, ("gaps",)):
        m.cli(*command)
    expect_equal(len(pathlib.Path(replay[-1]).read_text().splitlines()), 1, "replayed events")
    six.stop()


def test_the_past_is_read_without_a_leader():
    """a restarted member gives the events of its checkpoint at once, and a tail gets each later one once"""
    three = with_http("past", log__segment_bytes="1MiB")
    m, total = three[1], 40 * LARGE
    send_large(three.leader(), "past", total // LARGE)
    three.together()
    three.stop()
    m.launch()
    wait_until(lambda: m.answers() and m.status().unconfirmed, "it waits for a leader")
    with begin_tail(m, "--from", "2001-01-01T00:00Z", "--count", str(total)) as tail:
        known = m.cli("replay", "--target", "stdout", code=4).stdout.splitlines()
        expect(0 < len(known) < total, "the checkpoint has a part of the events", len(known))
        url = "http://127.0.0.1:%d/subscribe?format=ndjson&from=2001-01-01T00:00:00Z" % m.http
        with urllib.request.urlopen(url, timeout=WAIT_S) as answer:
            expect_equal(json.loads(answer.readline())["id"], json.loads(known[0])["id"], "a subscription")
        get("/subscribe?from=2100-01-01T00:00:00Z", 503, at=m)
        printed = [tail.stdout.readline() for _ in known]
        three[2].start()
        three[3].start()
        printed += tail.stdout.readlines()
    expect_equal(tail.returncode, 0, "the tail's exit code")
    ids = {json.loads(line)["id"] for line in printed}
    expect_equal((len(printed), len(ids)), (total, total), "all events, once")
    three.stop()
