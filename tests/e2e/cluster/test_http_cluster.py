"""test_http_cluster.py - readers and probes over HTTP at a cluster in two regions: a node says whether it can take
events, its figures show the others, and a subscription continues at another node when its own one dies.
"""
import http.client
import json
import re
import socket
import ssl

import pytest

from sluice_cluster import Cluster, new_member
from sluice_node import WAIT_S, Stream, expect, expect_equal, free_port, trade, wait_until


@pytest.fixture(scope="module", autouse=True)
def shared():
    global cluster
    cluster = Cluster("web", 6, second_region=4)
    for m in cluster:
        m.http = free_port()
        m.configure({**m.keys, "http.listen": "127.0.0.1:%d" % m.http})


def connect(node, path, **headers):
    c = http.client.HTTPConnection("127.0.0.1", node.http, timeout=WAIT_S)
    c.request("GET", path, headers={k.replace("_", "-"): v for k, v in headers.items()})
    return c, c.getresponse()


def ask(node, path):
    c, answer = connect(node, path)
    body = answer.read().decode()
    c.close()
    return answer.status, body


def figures(node):
    return dict(re.findall(r"^(sluice_\S+) (\S+)$", ask(node, "/metrics")[1], re.M))


def ready(node):
    return ask(node, "/health/ready")[0] == 200


def send(node, events):
    """Again while the leader changes, as it may on a busy machine."""
    def stored():
        with Stream(node.port) as stream:
            return stream.batch(events).refused == 0
    wait_until(stored, "the events are stored")


def test_probed_over_tls():
    """a node without a cluster answers probes that have no certificate, and drops a client that never shakes hands"""
    port = free_port()
    node = new_member(1, "web-tls", cluster.pki.files("node-1"), http__listen="127.0.0.1:%d" % port, http__tls="true")
    node.start()
    with socket.create_connection(("127.0.0.1", port), WAIT_S) as silent:
        for path, status in (("/health/live", 200), ("/health/ready", 503), ("/metrics", 401)):
            c = http.client.HTTPSConnection("localhost", port, timeout=WAIT_S,
                                            context=ssl.create_default_context(cafile=node.keys["tls.ca"]))
            c.request("GET", path)
            expect_equal(c.getresponse().status, status, path)
            c.close()
        expect_equal(silent.recv(100), b"", "what a silent client gets")
    node.stop()


@pytest.mark.prepares
def test_begin():
    """a node without a cluster lives, and is not ready; with one it is, in both regions"""
    cluster.start()
    status, body = ask(cluster[2], "/health/ready")
    expect_equal((status, json.loads(body)), (503, {"error": "the node is of no cluster yet"}), "ready")
    expect_equal(ask(cluster[2], "/health/live")[0], 200, "live")
    cluster.init()
    for node in cluster:
        wait_until(lambda n=node: ready(n), "node %d is ready" % node.number)


def test_regions():
    """the leader's figures show the other members, and what the other region lacks"""
    send(cluster.leader(), [trade("feed", b"0", 0)])

    def all_is_well():
        seen = figures(cluster.leader())
        return (seen.get("sluice_region_unconfirmed_entries"), seen["sluice_region_unreachable_seconds"],
                [v for k, v in seen.items() if k.startswith("sluice_peer_connected")]) == \
            ("0", "0.000000000", ["1"] * 5)
    wait_until(all_is_well, "both regions have the log, and all members are connected")
    expect(int(figures(cluster[1])["sluice_certificate_expiry_timestamp_seconds"]) > 1.7e9, "the certificate's end")
    wait_until(lambda: float(figures(cluster[4])["sluice_cluster_lag_seconds"]) < 60, "a follower knows its lag")


def test_barrier():
    """with a barrier, each node has what the leader has just confirmed, and any answer says how far it may lag"""
    leader = cluster.leader()
    for node in cluster:
        name = "own-%d" % node.number
        for path in "/events?format=csv&source=%s-0&", "/events/%s-1/new?":
            source = re.search(r"own-\d-\d", path % name)[0]
            send(leader, [trade(source, b"new", 0)])
            status, body = ask(node, path % name + "barrier=true")
            expect(status == 200 and source in body, path, body)
    for path in ("/events?format=arrow", "/bars?format=parquet&source=feed", "/latest?format=csv",
                 "/events?max-lag-s=600", "/events/own-1-1/new?other=1", "/events/no/such",
                 "/events/no/such?barrier=true"):
        c, answer = connect(cluster[5], path)
        expect_equal((answer.status, answer.headers["Sluice-Lag-Ms"].isdigit()), (404 if "no/" in path else 200, True),
                     path)
        c.close()


def test_follow():
    """a subscription continues at another node when its own one dies, and misses nothing"""
    leader = cluster.leader()
    own, other = [m for m in cluster if m is not leader and m.number <= 3][0], cluster[5]
    got, last = [], ""

    def read(node, until):
        nonlocal last
        c, answer = connect(node, "/subscribe?from=first&where=%7B%22source%22%3A%5B%22live%22%5D%7D",
                            **({"Last_Event_ID": last} if last else {}))
        while len(got) < until:
            line = answer.readline().decode()
            expect(line, "the subscription has ended after", len(got), "events")
            if line.startswith("id: "):
                last = line[4:].strip()
            if line.startswith("data: "):
                got.append(json.loads(line[6:])["id"])
        c.close()

    for i in range(40):
        send(leader, [trade("live", b"%d-%d" % (i, k), k) for k in range(5)])
        if i == 20:
            read(own, 63)
            own.kill()
    read(other, 200)
    expect_equal(got, ["%d-%d" % (i, k) for i in range(40) for k in range(5)], "events")
    own.start()


def test_majority_lost():
    """without a majority, no node is ready"""
    leader = cluster.leader()
    voters = [m for m in cluster if m.number <= 3]
    for m in voters:
        if m is not leader:
            m.kill()
    for node in (leader, cluster[4]):
        wait_until(lambda n=node: not ready(n), "node %d says that it is not ready" % node.number)
        expect_equal(ask(node, "/health/live")[0], 200, "live")


def test_stale():
    """a node that hears no leader refuses a query that limits the lag, and tells the lag to others"""
    for m in cluster.running():
        if m is not cluster[5]:
            m.kill()
    for path in "/events?format=csv&max-lag-s=1", "/events/own-1-1/new?max-lag-s=1":
        wait_until(lambda: ask(cluster[5], path)[0] == 503, "the lag is too long")
        expect("behind" in ask(cluster[5], path)[1], "the reason")
        c, answer = connect(cluster[5], path)
        expect_equal(answer.headers["Sluice-Fault"], "behind", "the kind")
        c.close()
    c, answer = connect(cluster[5], "/events?format=csv")
    lag = answer.headers["Sluice-Lag-Ms"]
    expect(answer.status == 200 and (lag == "unknown" or int(lag) >= 1000), lag)
    c.close()
