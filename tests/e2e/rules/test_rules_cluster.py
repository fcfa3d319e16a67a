"""test_rules_cluster.py - rules and alarms in a cluster of two regions, which loses its leader and then its active
region: every event is delivered, in order, and few come twice.
"""
import json
import os
import re
import time

import pytest

from rule_rig import QUICK, check_order, lines, put, reaches
from sluice_cluster import Cluster
from sluice_node import ROOT, Failed, Stream, ev, expect, expect_equal, trade, wait_until, wire
from target_servers import Webhook

sent: list[bytes] = []


@pytest.fixture(scope="module", autouse=True)
def shared():
    global cluster, hook, second, refusing, alarms
    cluster = Cluster("rules", 6, second_region=4)
    hook, second, refusing, alarms = Webhook(), Webhook(), Webhook(), Webhook()


def stored(node, events, refused=0):
    """Sends until the events have receipts for both regions, or for the one that is left."""
    durability = wire.REGION if len(cluster.running()) > 3 else wire.QUORUM

    def taken():
        try:
            with Stream(node.port, durability=durability) as s:
                r = s.batch(events)
                return r.accepted + r.duplicates == len(events) - refused
        except (OSError, EOFError, Failed):
            return False
    wait_until(taken, "the events are stored")


def send(node, batches):
    for _ in range(batches):
        sent.extend(trade("feed", b"%d" % n, n) for n in range(len(sent), len(sent) + 20))
        stored(node, sent[-20:])


def settle(node):
    """Waits until the targets have everything, and the log says so."""
    def origin(event):
        return json.loads(event["body"]) if "body" in event else event
    wanted = {str(n) for n in range(len(sent))}
    for target in (hook, second):
        wait_until(lambda t=target: {origin(e)["id"] for e in t.events()} == wanted, "every event is delivered")
        check_order(target.events())
    last = max(int(e["ingestionId"].split("-")[1]) for e in second.events())
    for name in ("first", "second", "picky"):
        wait_until(lambda n=name: reaches(node, n)["nextIndex"] > last, "%s has passed all events" % name)
    expect_equal(len({e["id"] for e in second.events()}), len(sent), "events that the first step has made")
    expect_equal({x["event"]["id"] for x in lines(node, "deadletter", "list", "--limit", "0")},
                 {str(n) for n in range(3, len(sent), 50)}, "dead letters")


def through(fault, after):
    """Only events that were under way at the fault may come twice."""
    settled, seen = len(sent), len(hook.events())
    send(cluster.leader(), 10)
    fault()
    send(after(), 10)
    settle(after())
    got = [int(e["id"]) for e in hook.events()[seen:]]
    expect(min(got) == settled, "an event came again whose delivery was in the log:", min(got))
    print("     %d of %d events came twice" % (len(got) - len(set(got)), len(set(got))))


@pytest.mark.prepares
def test_any_node():
    """rules are set at any node, the leader alone delivers, and every node shows them"""
    cluster.start()
    cluster.init()
    cluster.healthy()
    refusing.answer = 400
    patient = {"attempts": 1000, **QUICK}
    cluster[5].insist("config", "set", "type.checked", "64")
    put(cluster[5], "first", "feed", {"webhook": hook.url, "batch": 7}, on_success={"log": "checked"}, concurrency=4,
        retry=patient, pattern={"type": ["trade"], "source": ["feed"]})
    put(cluster[2], "second", "sluice.rule.first", {"webhook": second.url, "batch": 100}, retry=patient)
    cluster[3].insist("rule", "set", "picky", "--pattern", '{"source": ["feed"], "symbol": ["SYM3"]}', "--target",
                      refusing.url)
    send(cluster[6], 10)
    settle(cluster[4])
    for node in cluster:
        reaches(node, "picky", deadLetters=len(lines(cluster[4], "deadletter", "list")))


def test_leader_killed():
    """the leader is killed in the middle of deliveries"""
    leader = cluster.leader()
    through(leader.kill, cluster.leader)
    leader.launch()
    wait_until(leader.serves, "the node is back")
    cluster.healthy()


def test_switchover():
    """the other region takes over in good order, and gives back"""
    for region, at in (("2", 4), ("1", 1)):
        through(lambda r=region, n=at: cluster[n].insist("cluster", "switchover", "--to", r), cluster.leader)


def errors_until(node, state):
    """Sends invalid events until the alarm's target is told this state, and returns that message. The next one may have
    come already."""
    known = max(len(messages()) - 1, 0)

    def told():
        if state == "alarm":
            time.sleep(0.05)  # the pace of the errors
            stored(node, [ev.Event(type=ev.TRADE, source="bad", id=b"%d" % n).SerializeToString() for n in range(20)],
                   20)
        return [e for e in messages()[known:] if e["attributes"]["state"] == state]
    return wait_until(told, "the alarm says " + state)[0]


def messages():
    return [e for e in alarms.events() if e["symbol"] == "errors"]


def test_alarms():
    """the example alarms count the errors of all nodes, have no data without events, and tell each change"""
    with open(os.path.join(ROOT, "deploy/rules/alarms.yaml"), encoding="utf-8") as f:
        text = f.read().replace("http://localhost:8080/alarms", alarms.url)
    cluster[1].insist("rule", "set", "--file", "-", text=text.encode())
    expect_equal(reaches(cluster[1], "slow")["definition"]["alarm"], "latency > 5s in 5m, 3 times", "the example")
    cluster[1].insist("rule", "set", "--file", "-", text=text.replace("5m", "1s").encode())
    reaches(cluster[2], "errors", state="ok")
    expect("no value" in wait_until(lambda: reaches(cluster[2], "slow", state="no data")["alarm"]["summary"],
                                    "a period ends"), "slow")
    expect_equal(alarms.events(), [], "messages while all is well")
    event = errors_until(cluster[5], "alarm")
    expect(event["type"] == "alarm" and "> 10 for 2 of 2 periods" in event["body"], event)
    errors_until(cluster[5], "ok")
    wait_until(lambda: cluster[3].status().applied_index >= int(event["ingestionId"].split("-")[1]),
               "the node has the alarm")
    expect_equal(lines(cluster[3], "rule", "trace", event["ingestionId"])[0]["event"], event, "the alarm in its trace")


@pytest.mark.needs("test_alarms")
def test_failover():
    """the active region is lost; rules, dead letters and alarms go on in the other one"""
    put(cluster[4], "down", None, {"webhook": alarms.url}, alarm="nodes_down >= 3 in 1s")

    def lose_region():
        for n in (1, 2, 3):
            cluster[n].kill()
        wait_until(lambda: cluster[4].cli("cluster", "failover", "--to", "2", "--yes", code=None).returncode == 0,
                   "region 2 takes over")
    through(lose_region, cluster.leader)
    reaches(cluster[6], "down", state="alarm")
    # A node that answers late counts as down, too.
    expect(re.search("down: alarm: nodes_down was [3-6]", cluster[6].cli("status", code=None).stdout.decode()),
           "the status")
    wait_until(lambda: any(e["symbol"] == "down" for e in alarms.events()), "the target is told")
    errors_until(cluster[6], "alarm")
    refusing.answer = 200
    cluster[5].insist("deadletter", "redrive", "--all")
    reaches(cluster[5], "picky", deadLetters=0)
    for node in cluster.running():
        node.ledger()
    cluster.stop()
