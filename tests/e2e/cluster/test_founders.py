"""test_founders.py - nodes with peer.founders form their cluster by themselves, and never a second one."""
import json
import os
import select
import shutil
import socket
from concurrent.futures import ThreadPoolExecutor

import pytest

from sluice_cluster import Cluster, new_member
from sluice_node import WAIT_S, WORK, expect, expect_equal, stored, trade, wait_until


def list_all(cluster, **more):
    """Each node lists itself first: the order does not matter."""
    for m in cluster:
        places = [m.place] + [other.place for other in cluster if other is not m]
        m.configure({**m.keys, **more, "peer.founders": json.dumps(places)})


def waits(node, words):
    wait_until(lambda: words in " ".join(node.status_notes()), "node %d says %r" % (node.number, words))
    expect_equal(node.status().role, "waiting", "its role")
    text = node.cli("cluster", "status", code=1).stdout.decode()
    expect(words in text and "cluster init" not in text, text)


def wipe(*nodes):
    for node in nodes:
        node.kill()
        shutil.rmtree(node.data)


def test_two_regions():
    """six nodes wait for the last one; a new host waits to be added, and a wiped region begins nothing"""
    cluster = Cluster("founders", 6, second_region=4)
    list_all(cluster)
    for n in range(5, 0, -1):
        cluster[n].start()
    waits(cluster[1], "peer.founders: node 6 at")
    cluster[6].start()
    expect_equal(len(cluster.healthy()["members"]), 6, "members")
    expect(cluster.leader().number <= 3, "the region of node 1 is the active one")
    stored(cluster[2].port, [trade("founders", b"1")])

    cluster.member(7)
    list_all(cluster)
    cluster[7].start()
    waits(cluster[7], "has a cluster already")
    cluster[1].insist("cluster", "add", cluster[7].place)
    cluster.together()
    expect("has a cluster" not in " ".join(cluster[7].status_notes()), "a member waits no more")

    for node in cluster:
        node.kill()
    wipe(cluster[1], cluster[2], cluster[3])
    for n in (3, 2, 1):
        cluster[n].start()
    waits(cluster[1], "waits for all of peer.founders")
    cluster[4].start()
    for n in (1, 2, 3):
        waits(cluster[n], "sluice cluster replace %d NEW" % n)
    cluster.stop()


def test_crash_and_bucket():
    """a cluster that only node 1 had begun is completed; after the loss of all disks, the bucket prevents another"""
    bucket = os.path.join(WORK, "founders-bucket")
    cluster = Cluster("half", archive__url=bucket)
    list_all(cluster, **{"peer.election_ms": 10000})
    for n in (2, 3):
        cluster[n].start()
        cluster[n].stop()
        shutil.copytree(cluster[n].data, cluster[n].data + ".untold")
    cluster.start()
    wait_until(lambda: cluster[1].status().last_index > 0, "node 1 begins")
    first = cluster[1].status().cluster_id
    cluster[1].kill()
    wipe(cluster[2], cluster[3])
    for n in (2, 3):
        os.rename(cluster[n].data + ".untold", cluster[n].data)
    list_all(cluster, **{"peer.election_ms": 300})
    cluster.start()
    cluster.healthy()
    expect_equal({m.status().cluster_id for m in cluster}, {first}, "the cluster")

    wait_until(lambda: os.path.exists(os.path.join(bucket, "cluster.json")), "the bucket is claimed")
    wipe(*cluster)
    cluster.start()
    waits(cluster[1], "archive.url already holds a cluster")
    cluster.init()  # an operator still can
    cluster.stop()


def relay(caller, node):
    """Connects the caller with the node, until one of them closes."""
    with caller, socket.create_connection(node.peer.split(":")) as called:
        while (ready := select.select([caller, called], [], [], WAIT_S)[0]) and (data := ready[0].recv(65536)):
            (called if ready[0] is caller else caller).sendall(data)


def test_two_beginnings_at_once():
    """node 1 begins a cluster after it has told node 4 that it is empty, so nobody gets the beginning of node 4"""
    cluster = Cluster("race", 5, tls=False)
    cluster.start()
    with socket.create_server(("127.0.0.1", 0)) as door, ThreadPoolExecutor() as pool:
        door.settimeout(WAIT_S)
        late = pool.submit(cluster[4].cli, "cluster", "init", "1=127.0.0.1:%d" % door.getsockname()[1],
                           cluster[4].place, cluster[5].place, code=4)
        relay(door.accept()[0], cluster[1])
        first = pool.submit(cluster.init, numbers=(1, 2, 3))
        wait_until(lambda: cluster[1].status().role != "waiting", "node 1 begins")
        while not late.done():  # node 4 dials again if it has waited for long
            if select.select([door], [], [], 0.05)[0]:
                pool.submit(relay, door.accept()[0], cluster[1])
        first.result()
        expect(b"another cluster" in late.result().stderr, late.result().stderr)
    expect_equal([cluster[n].status().role for n in (4, 5)], ["waiting"] * 2, "their roles")
    cluster.stop()


def test_members_that_cannot_be_asked():
    """they advertise the address of node 3: wiped, it takes no offer, and learns why from peer.founders"""
    cluster = Cluster("unasked", tls=False)
    for n in (1, 2):
        cluster[n].configure({**cluster[n].keys, "peer.advertise": cluster[3].peer})
    cluster.start()
    cluster.init()
    cluster.together()
    cluster.stop()
    wipe(cluster[3])
    list_all(cluster)
    cluster[3].start()
    waits(cluster[3], "waits for all of peer.founders")
    cluster[1].start()
    cluster[3].heard("is offered a place")
    cluster[2].start()
    waits(cluster[3], "has lost its data")
    cluster.stop()


@pytest.mark.parametrize("listen", ["0.0.0.0:7401", '"[::]:7401"'])
def test_wildcard_needs_advertise(listen):
    node = new_member(1, "wild", None, listen, peer__insecure="true", peer__founders='["1=a:1", "2=b:1", "3=c:1"]')
    text = node.cli("config", "check", node.config, code=None).stderr.decode()
    expect("needs peer.advertise" in text, text)


def test_longest_list():
    places = ["%d=%s.%s:65535" % (65528 + n, ".".join(["a" * 63] * 3), str(n) * 61) for n in range(7)] + ["2=[::1]:1"]
    with new_member(1, "unlisted", None, peer__founders=json.dumps(places)) as node:
        waits(node, "does not list node 1")
        expect_equal(node.json("config", "show")["keys"]["peer.founders"]["value"], places, "the list")


@pytest.mark.parametrize("more, words", [
    ([], "at least three"), (["2=c:1"], "node 2 is given twice"), (["3=a:1"], "a:1 is given twice"),
    (["%d=c:%d" % (n, n) for n in range(3, 10)], "more than 8"),
    *(([bad], "is not NODE=HOST:PORT") for bad in ("c:1", "0=c:1", "3=c", "3=:1", "3=c:65536", "3=[c]:1", "3=c/d:1"))])
def test_bad_list(more, words):
    node = new_member(9, "bad", None, peer__founders=json.dumps(["1=a:1", "2=b:1", *more]))
    node.launch()
    expect(node.ended() != 0 and words in node.stderr(1), node.stderr(1))
