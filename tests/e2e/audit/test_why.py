"""test_why.py - `sluice why` tells what has happened to an event, and `sluice refused` lists single refusals."""
import json
import os
import socket
import time

import pytest
import requests

from archive_rig import EAGER, freed
from kept_node import subscribed
from openapi import check_response
from rule_rig import QUICK, put, reaches, send
from sluice_cluster import Cluster, Pki
from sluice_node import WAIT_S, WORK, Node, Stream, expect, expect_equal, free_port, trade, wait_until
from target_servers import Webhook

URL = "http://127.0.0.1:%d" % free_port()
READER, FEED, ADMIN = "the-token-of-a-reader", "the-token-of-feed-a", "the-token-of-an-admin"


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node
    identities = os.path.join(WORK, "identities.yaml")
    with open(os.open(identities, os.O_WRONLY | os.O_CREAT, 0o600), "w", encoding="utf-8") as f:
        f.write("feed-a: { token: %s }\nanalyst: { token: %s, role: reader }\n" % (FEED, READER))
        f.write("ops: { token: %s, role: admin }\n" % ADMIN)
    node = Node(http__listen=URL[len("http://"):], auth__identities_file=identities, audit__sign_interval_s=1,
                auth__anonymous_networks="[127.0.0.0/8]")
    node.start()


def get(path, token=None, status=200):
    answer = requests.get(URL + path, headers={"Authorization": "Bearer " + token} if token else {}, timeout=WAIT_S)
    expect_equal(answer.status_code, status, path + ": " + answer.text)
    check_response("GET", path, status, answer.headers["Content-Type"], answer.content)
    return answer.json()


def post(body, query="", token=FEED, client=requests):
    return client.post(URL + "/ingest" + query, json=body, headers={"Authorization": "Bearer " + token},
                       timeout=WAIT_S).status_code


def event(ident, **more):
    return {"type": "trade", "source": "web", "id": ident, "timestamp": time.time_ns(), "price": 1, "size": 1,
            **more}


def story(answer, topic):
    return "\n".join(line["text"] for line in answer["story"] if line["topic"] == topic)


def refused(*options, at=None):
    return (at or node).json("refused", "--limit", "2000", *options)["refused"]


def test_stored():
    """by place and by id, at the command line and over HTTP, it is one story"""
    send(node, "feed", range(3))
    expect_equal((post(event("own")), post(event("foreign"), "?format=open")), (200, 200), "the answers")
    node.set("retention.days.trade", "3")
    stored = node.json("get", "1", "--source", "feed")["enrichment"]
    why = node.json("why", "feed", "1")
    expect_equal((why["verdict"], why["ingestionId"], why["tier"]), ("stored", stored["ingestionId"], "segment"), why)
    expect_equal(why["durable"], {"nodes": [{"node": 1, "region": 1, "state": "durable"}], "bothRegions": None}, why)
    expect("kept for 3 days" in story(why, "expires") and why["expires"] > why["recordTime"], why)
    for other in node.json("why", why["ingestionId"]), get("/why/feed/1"), get("/why/" + why["ingestionId"], READER):
        expect_equal([other[k] for k in ("summary", "received")], [why[k] for k in ("summary", "received")], "the same")
    expect(story(why, "received") in node.cli("why", "1", "--source", "feed").stdout.decode(), "the text")
    mapped = get("/events?source=feed-a")["events"][0]["ingestionId"]
    came = [get("/why/" + name)["received"] for name in ("feed/1", "web/own", mapped)]
    expect_equal([(c["transport"], c["mapped"]) for c in came], [("native", False), ("http", False), ("http", True)],
                 "how they came")


def test_changed():
    """a trade's cancel or newest correction is told, and counted in the trade's range, although it came hours later"""
    then = time.time_ns() - 6 * 3600 * 10**9
    later = {"symbol": "CHG", "timestamp": then + 5 * 3600 * 10**9}
    trades = [event("c%d" % i, symbol="CHG", tradeId=str(i), timestamp=then, price=10 + i) for i in range(3)]
    expect_equal(post([*trades, event("bust", cancels="0", **later), event("fix", corrects="1", **later)]), 200, "all")
    expect_equal(post(event("fix-2", corrects="1", price="2.5", size=7, **later)), 200, "a second correction")
    told = [get("/why/web/" + name) for name in ("c0", "c1", "c2", "bust")]
    expect_equal([(why["verdict"], why.get("change", {}).get("kind")) for why in told],
                 [("stored", "cancelled"), ("stored", "corrected"), ("stored", None), ("stored", None)], "the changes")
    expect_equal(told[0]["change"]["by"], told[3]["ingestionId"], "the cancel")
    text = node.cli("why", "web", "c1").stdout.decode()
    expect("but it is corrected." in text and "have it as 2.5 x 7" in text, text)

    def changes(query):
        found = get("/events?symbol=CHG&to=%d&%s" % (then // 10**6 + 1, query))["changes"]
        return found["cancelled"], found["corrected"], [(t["sent"]["id"], t["by"]["id"]) for t in found["trades"]]

    expect_equal(changes("changes=9"), (1, 1, [("c1", "fix-2"), ("c0", "bust")]), "all")
    expect_equal(changes("changes=1&count"), (1, 1, [("c1", "fix-2")]), "the newest")
    expect_equal(changes('changes=9&where={"price":[10,11]}'), (1, 0, [("c0", "bust")]), "by the new price")
    expect_equal(changes("changes=9&type=quote"), (0, 0, []), "no trades")
    for query in "changes=0", "changes=201", "changes=1&format=csv", "changes=1&follow=true":
        get("/events?" + query, status=400)


def test_rules_and_subscriptions():
    """attempts, dead letters, the reason for a wait, and the subscriptions that have passed it"""
    with Webhook() as flaky, Webhook() as picky:
        flaky.answer = lambda _: 503 if len(flaky.requests) < 3 else 200
        picky.answer = lambda _: 422
        put(node, "flaky", "ruled", {"webhook": flaky.url}, retry=QUICK)
        put(node, "picky", "ruled", {"webhook": picky.url})
        put(node, "off", "ruled", {"webhook": picky.url})
        node.cli("rule", "disable", "off")
        send(node, "ruled", range(2, 3))
        reaches(node, "flaky", delivered=1)
        reaches(node, "picky", deadLetters=1)
    why = node.json("why", "ruled", "2")
    steps = {(s["rule"], s["outcome"]): s for s in why["rules"]}
    expect_equal(steps["flaky", "delivered"]["attempts"], 3, why)
    expect_equal((steps["off", "waits"]["error"], why["deadLetters"]), ("the rule is disabled", ["picky"]), why)
    node.cli("deadletter", "drop", "--all", "--yes")
    expect_equal(node.json("why", "ruled", "2")["deadLetters"], [], "after the drop")
    for name, place in ("early", {"from_first": True}), ("exact", {"after": why["ingestionId"]}):
        with subscribed(node, name=name, session=1, **place) as s:
            expect(s.next().HasField("events"), name, "has begun")
    expect_equal({s["name"]: s["passed"] for s in node.json("why", "ruled", "2")["subscriptions"]},
                 {"early": False, "exact": True}, "subscriptions")


def test_checkpoint():
    """it names a checkpoint that the node serves"""
    send(node, "signed", [1])
    told = wait_until(lambda: get("/why/signed/1")["checkpoint"], "a checkpoint covers it")
    served = get("/checkpoints?limit=1&from=" + get("/why/signed/1")["ingestionId"].split("-")[1])["checkpoints"][0]
    expect_equal(told, {name: served[name] for name in told}, "the checkpoint")


def test_not_there():
    """places without an event are no error, but names that cannot be are"""
    index = get("/why/feed/1")["ingestionId"].split("-")[1]
    for place in "1-1-0", "1-99999999999-0", "1-%s-2000" % index, "7-%s-0" % index, "0-%s-0" % index:
        expect_equal(node.json("why", place, code=1)["verdict"], "unknown", place)
    expect_equal(get("/why/feed/hex:00ff")["id"], "hex:00ff", "an id that is no text")
    for path in "/why/1-2", "/why/feed/", "/why/%ff/1", "/refused?limit=0", "/refused?x=1", "/refused?id=hex:0":
        get(path, status=400)
    get("/why/feed/1", FEED, status=403)


def test_refused():
    """a refused event is found by its id; only admins see its bytes, and nobody a token or a control character"""
    expect_equal(post([event("good"), event("typo", volume="<b>\x9b")]), 400, "an unknown member")
    expect_equal(post(event("secret"), token="hunter2-token"), 401, "a wrong token")
    with Stream(node.port) as s:
        s.batch([trade("tcp", b"\x1b[2J", when=1)])
    with socket.socket(type=socket.SOCK_DGRAM) as s:
        s.sendto(b"{\x1b\xff\\" + b"x" * 200, ("127.0.0.1", node.port))
    why = node.json("why", "web", "typo", code=1)
    row, = why["refused"]
    expect_equal((why["verdict"], row["identity"], row["member"]), ("refused", "feed-a", "volume"), why)
    expect(row["bytes"].startswith('{"type": "trade", "source": "web", "id": "typo"') and "<b>" in row["bytes"], row)
    expect_equal(node.json("why", "tcp", "hex:1b5b324a", code=1)["refused"][0]["reason"], "timestamp_past", "over TCP")
    row, = wait_until(lambda: refused("--transport", "udp"), "the datagram")
    expect_equal((row["bytes"], row["size"]), ("{\\x1b\\xff\\\\" + "x" * 124, 204), "its bytes")
    expect_equal(get("/refused?source=web&id=typo", ADMIN)["refused"], why["refused"], "over HTTP")
    for answer in get("/refused", READER), get("/why/web/typo", READER), get("/refused"):
        expect(answer["bytesHidden"] and {r["bytes"] for r in answer["refused"]} == {None}, answer)
        expect("<b>" not in json.dumps(answer), answer)
    text = node.cli("refused").stdout.decode()
    expect("token_unknown" in text and not any(word in text for word in ("hunter2", FEED, "\x1b", "\x9b")), text)


@pytest.mark.needs("test_refused")
def test_flood():
    """one sender fills a quarter of the sample, and displaces no other"""
    with Stream(node.port) as s:
        for n in range(20):
            s.batch([trade("flood", b"%d" % (100 * n + k), when=1) for k in range(100)])
    rows = refused()
    expect_equal((len(refused("--source", "flood")), len(refused("--id", "typo"))), (256, 1), "rows")
    expect_equal([r["time"] for r in rows], sorted((r["time"] for r in rows), reverse=True), "the order")
    first = get("/refused?limit=13", ADMIN)
    expect_equal((first["refused"], first["more"]), (rows[:13], True), "the newest ones")


def test_pruned():
    """the place of an event that the log has forgotten"""
    place = get("/why/feed/1")["ingestionId"]
    node.cli("log", "prune", "--before", get("/why/web/own")["ingestionId"].split("-")[1], "--yes")
    expect_equal(node.json("why", place, code=1)["verdict"], "expired", place)


def test_tiers():
    """an event that only the bucket has is found by its id, with its flow and its row in the table"""
    flow = os.path.join(WORK, "flow.json")
    with open(flow, "w", encoding="utf-8") as f:
        json.dump({"StartAt": "No", "States": {"No": {"Type": "Fail", "Error": "Rejected"}}}, f)
    with Node("tiers", **EAGER, archive__url=os.path.join(WORK, "bucket"), table__url=os.path.join(WORK, "lake"),
              table__delay_s_max=1) as kept:
        kept.insist("rule", "set", "check", "--pattern", '{"source": ["feed"]}', "--target", "flow:" + flow)
        send(kept, "feed", [1])
        reaches(kept, "check", deadLetters=1)
        freed(kept, int(kept.json("why", "feed", "1")["ingestionId"].split("-")[1]))
        why = wait_until(lambda: (told := kept.json("why", "feed", "1"))["inTable"] and told, "the table has it")
    expect_equal((why["tier"], why["durable"]["nodes"][0]["state"], why["received"]["transport"]),
                 ("bucket", "archived", "native"), why)
    expect("check (flow): failed" in story(why, "rule") and "Rejected" in story(why, "rule"), why)


def test_roles_over_tls():
    """a reader's certificate gets the refusal without its bytes"""
    pki, address = Pki("roles-pki"), "127.0.0.1:%d" % free_port()
    ca, cert, key = pki.node(1).values()
    with Node("roles", tls__ca=ca, tls__cert=cert, tls__key=key, admin__listen=address) as secure:
        with Stream(secure.port) as s:
            s.batch([trade("feed", b"old", when=1)])
        for role in "reader", "admin":
            ca, cert, key = pki.client(role, role).values()
            row, = refused("--address", address, "--ca", ca, "--cert", cert, "--key", key, at=secure)
            expect_equal((row["id"], row["bytes"] is None), ("old", role == "reader"), row)


def test_cluster():
    """any node tells the refusals of all, names those that are silent, and knows what a failover has cut"""
    def states(at, ident):
        return [n["state"] for n in at.json("why", "feed", ident, code=None).get("durable", {}).get("nodes", [])]

    def start(numbers):
        for n in numbers:
            cluster[n].launch()
        for n in numbers:
            wait_until(cluster[n].answers, "node %d answers" % n)
    cluster = Cluster("why", n=6, tls=False, second_region=4, ingest__refused_bytes_max=0)
    cluster.start()
    cluster.init()
    cluster.healthy()
    send(cluster[2], "feed", [1])
    with Stream(cluster[2].port) as s:
        s.batch([trade("feed", b"old%d" % n, when=1) for n in range(30)])
    wait_until(lambda: states(cluster[5], "1") == ["durable"] * 6, "all nodes have it")
    wait_until(lambda: cluster[5].json("why", "feed", "1")["durable"]["bothRegions"], "both regions have it")
    rows = wait_until(lambda: (found := refused(at=cluster[5])) and len(found) == 30 and found, "those of node 2")
    expect_equal({(r["node"], r["bytes"]) for r in rows}, {(2, None)}, "no bytes are kept")
    wait_until(lambda: cluster[5].json("why", "feed", "old7", code=1)["verdict"] == "refused", "the refusal is told")
    for n in 4, 5, 6:
        cluster[n].kill()
    send(cluster.leader(), "feed", [2])
    leader = cluster.leader()
    wait_until(lambda: states(leader, "2") == ["durable"] * 3 + ["unknown"] * 3, "one region has it")
    alone = leader.json("why", "feed", "2")
    expect_equal(alone["durable"]["bothRegions"], False, alone)
    wait_until(lambda: leader.json("refused")["silent"] == [4, 5, 6], "the silent nodes are named")
    for n in 1, 2, 3:
        cluster[n].kill()
    start((4, 5, 6))
    wait_until(lambda: cluster[4].cli("cluster", "failover", "--to", "2", "--yes", code=None).returncode == 0,
               "region 2 takes over")
    start((1, 2, 3))
    cluster[4].insist("cluster", "rejoin")
    wait_until(lambda: cluster[4].json("why", alone["ingestionId"], code=1)["verdict"] == "cut", "the cut is told")
    wait_until(lambda: story(cluster[4].json("why", "feed", "2", code=1), "orphans"), "orphans are named")
    cluster.stop()
