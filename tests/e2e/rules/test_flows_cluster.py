"""test_flows_cluster.py - a flow runs on three nodes with functions that are slow, throw, time out and answer nonsense,
while the leader is killed and the region fails over. Every event ends as succeeded, compensated or a dead letter.
"""
import collections
import json

import pytest

from flow_rig import Functions, execution, flow, reply, retry, saga, throw
from rule_rig import lines, put, reaches, send
from sluice_cluster import Cluster
from sluice_node import Failed, Stream, expect, expect_equal, trade, wait_until, wire

ROUND = 40
# By an event's number: the function that misbehaves, how, and the end that this leads to.
FATES = [(None, None, "succeeded"), ("score", "slow", "succeeded"), ("check", "once", "succeeded"),
         ("check", throw("Invalid"), "dead"), ("score", throw("Broken"), "compensated"),
         ("file", "never", "compensated"), ("score", reply(b"{nonsense"), "compensated"),
         ("file undo", reply(b"", 500), "dead")]
sent = 0


def misbehave(call):
    functions, how, _ = FATES[int(call.payload["id"]) % len(FATES)]
    if call.function not in (functions or ""):
        return None
    if how == "once":
        return "cut" if call.request.headers["Sluice-Attempt"] == "1" else None
    return server.held() if how == "slow" else how


@pytest.fixture(scope="module", autouse=True)
def shared():
    global cluster, server
    server = Functions()
    server.does.update({name: misbehave for name in ("check", "score", "file", "undo")})
    cluster = Cluster("flows", 6, tls=False, second_region=4,
                      rules__functions=json.dumps({"*": {"lambda": server.base}}))


def definition():
    """Only the events that make `file` hang get a short time limit, so a slow machine changes no outcome."""
    d = saga(Retry=retry("Lambda.SdkClientException", attempts=3))
    d["States"]["Both"]["Branches"][1]["States"]["File"]["TimeoutSecondsPath"] = "$.limit"
    hangs = [{"Variable": "$.id", "StringEquals": str(n)} for n in range(5, 3 * ROUND, len(FATES))]
    d["States"].update(Limit={"Type": "Choice", "Choices": [{"Or": hangs, "Next": "Short"}], "Default": "Long"},
                       **{name: {"Type": "Pass", "Result": s, "ResultPath": "$.limit", "Next": "Check"}
                          for name, s in (("Short", 1), ("Long", 250))})
    return {**d, "StartAt": "Limit"}


def through(fault):
    """Sends events, causes the fault while the slow ones are under way, and checks how all have ended."""
    global sent
    events, sent = [trade("feed", b"%d" % n, n) for n in range(sent, sent + ROUND)], sent + ROUND

    def taken():
        try:
            with Stream(cluster.leader().port, durability=wire.REGION) as s:
                r = s.batch(events)
                return r.accepted + r.duplicates == ROUND
        except (OSError, EOFError, Failed):
            return False
    server.gate.clear()
    wait_until(taken, "the events are stored")
    slow = {str(n) for n in range(sent - ROUND + 1, sent, len(FATES))}
    wait_until(lambda: slow <= {c.payload["id"] for c in server.of("score")}, "the slow functions are at work")
    fault()
    server.gate.set()
    node, wanted = cluster.leader(), {str(n): FATES[n % len(FATES)][2] for n in range(sent)}

    def ends():
        outputs = [x["extra"] for x in lines(node, "query", "--type", "result", code=None)]
        found = [(x["output"][0]["id"], "succeeded") if "output" in x else (x["id"], "compensated") for x in outputs]
        expect_equal(len(found), len(dict(found)), "an event has one output")
        found += {(x["event"]["id"], "dead") for x in lines(node, "deadletter", "list", "--limit", "0", code=None)}
        return found if len(found) >= sent else None
    expect_equal(sorted(wait_until(ends, "every event has ended")), sorted(wanted.items()), "the ends")
    keys = collections.defaultdict(set)
    for c in list(server.calls):
        keys[c.function, c.payload["id"]].add(c.key)
    expect(all(len(k) == 1 for k in keys.values()), "a call has changed its key")
    return [sum(c.payload["id"] == n for c in server.of("score")) for n in slow]


@pytest.mark.prepares
def test_without_a_fault():
    cluster.start()
    cluster.init()
    cluster.healthy()
    cluster[2].insist("config", "set", "type.result", "64")
    put(cluster[3], "saga", "feed", flow(definition()), on_success={"log": "result"}, breaker={"failures": 0},
        pattern={"type": ["trade"]})
    through(lambda: None)


def test_leader_killed():
    """unfinished executions begin again with the same keys, and the traces of failed ones stay"""
    leader = cluster.leader()
    expect(min(through(leader.kill)) >= 2, "the slow calls were not made again")
    for node in cluster.running():
        expect_equal(execution(node, "feed", 3, "failed")["steps"][-1]["error"], "Invalid", "a trace of the old leader")
    leader.launch()
    wait_until(leader.serves, "the node is back")
    cluster.healthy()


def test_failover():
    """the same when the region is lost; dead letters can be redriven in the other one"""
    def lose_region():
        for n in (1, 2, 3):
            cluster[n].kill()
        wait_until(lambda: cluster[4].cli("cluster", "failover", "--to", "2", "--yes", code=None).returncode == 0,
                   "region 2 takes over")
    expect(min(through(lose_region)) >= 2, "the slow calls were not made again")
    server.does.clear()
    cluster[4].insist("deadletter", "redrive", "--all")
    reaches(cluster[4], "saga", deadLetters=0)
    expect_equal(len(lines(cluster[4], "query", "--type", "result")), sent, "outputs")


@pytest.mark.needs("test_failover")
def test_reconcile():
    """events that only a lost region had come back with new ids, and each gets one output that points to it"""
    def start(numbers):
        for n in numbers:
            cluster[n].launch()
        for n in numbers:
            wait_until(cluster[n].answers, "node %d answers" % n)

    def lose(numbers):
        for n in numbers:
            cluster[n].kill()

    def outputs(node):
        found = lines(node, "query", "--type", "result", code=None)
        return len(found) == sent + 10 and {x["attributes"]["parent"] for x in found}
    start((1, 2, 3))
    cluster[4].insist("cluster", "rejoin")
    cluster.healthy()
    cluster.together()
    lose((1, 2, 3))
    send(cluster.leader(), "alone", range(1000, 1010))
    wait_until(lambda: outputs(cluster.leader()), "the lost region has their outputs")
    lose((4, 5, 6))
    start((1, 2, 3))
    wait_until(lambda: cluster[1].cli("cluster", "failover", "--to", "1", "--yes", code=None).returncode == 0,
               "region 1 takes over")
    start((4, 5, 6))
    cluster[1].insist("cluster", "rejoin")
    cluster.healthy()
    report = json.loads(cluster[1].insist("cluster", "reconcile", "--json").stdout)
    expect_equal((report["accepted"], report["conflicts"]), (10, 0), "reconciled")
    expect_equal(wait_until(lambda: outputs(cluster[1]), "they have outputs again"),
                 {x["ingestionId"] for x in lines(cluster[1], "query", "--type", "trade")}, "the parents")
    cluster.stop()
