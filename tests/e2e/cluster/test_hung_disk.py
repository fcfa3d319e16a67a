"""test_hung_disk.py - real nodes, of which the leader has a frozen file system."""
import http.client
import os
import socket
import subprocess
from collections.abc import Iterator

import pytest

from sluice_cluster import Cluster
from sluice_node import WAIT_S, WORK, Stream, expect, expect_equal, free_port, own_mounts, trade, wait_until


@pytest.fixture
def disk() -> Iterator[str]:
    """A directory that is a file system of its own."""
    try:
        own_mounts()
    except OSError as e:
        pytest.skip(str(e))
    directory, image = os.path.join(WORK, "disk"), os.path.join(WORK, "image")
    os.makedirs(directory)
    with open(image, "wb") as f:
        f.truncate(400 << 20)
    subprocess.run(["mkfs.ext4", "-q", "-F", image], check=True, stderr=subprocess.DEVNULL)
    if subprocess.run(["mount", "-o", "loop", image, directory], stderr=subprocess.DEVNULL, check=False).returncode:
        pytest.skip("there is no loop mount here")
    yield directory
    subprocess.run(["umount", "-l", directory], check=False)


def get(port: int, path: str) -> tuple[int, str]:
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=WAIT_S)
    try:
        connection.request("GET", path)
        response = connection.getresponse()
        return response.status, response.read().decode()
    finally:
        connection.close()


def metrics(port: int) -> dict[str, float]:
    samples = (line.rsplit(" ", 1) for line in get(port, "/metrics")[1].splitlines() if line[0] != "#")
    return {name.removeprefix("sluice_"): float(value) for name, value in samples}


def stores(port: int, number: int) -> bool:
    with Stream(port) as stream:
        return stream.batch([trade("feed", b"id-%d" % number)]).refused == 0


def lists_a_queue(ingest_port: int, http_port: int) -> bool:
    """Sends more datagrams each time, because the node's free blocks take the first ones."""
    with socket.socket(type=socket.SOCK_DGRAM) as s:
        for n in range(200):
            s.sendto(trade("udp", b"", n, padding=1000), ("127.0.0.1", ingest_port))
    return "datagrams_queued" in get(http_port, "/problems")[1]


def test_the_others_go_on_and_the_blocked_node_says_why_it_is_not_ready(disk: str) -> None:
    cluster, port = Cluster("hung", tls=False, log__segment_bytes="8MiB"), free_port()
    sick = cluster[1]
    sick.configure({**sick.keys, "data.dir": os.path.join(disk, "data"), "http.listen": "127.0.0.1:%d" % port})
    cluster.start()
    cluster.init()
    cluster.healthy()
    cluster.lead(sick)
    subprocess.run(["fsfreeze", "--freeze", disk], check=True)
    try:
        wait_until(lambda: stores(cluster[2].port, 1), "a healthy node gives a receipt")
        wait_until(lambda: "blocked" in get(port, "/health/ready")[1], "the former leader is not ready")
        expect_equal([get(port, path)[0] for path in ("/metrics", "/health/live", "/health/ready")], [200, 200, 503],
                     "the statuses of the metrics and the probes")
        before = metrics(port)
        expect_equal({"rules_enabled", "gaps_open", 'tier_bytes{tier="segments"}'} & set(before), set(), "false zeros")
        expect(metrics(port)["cluster_stalled_seconds"] > before["cluster_stalled_seconds"], "the stall grows")
        waits = sick.cli("cluster", "ok-to-stop", code=1).stdout
        expect(b"probably by the disk" in waits and b"no node leads" not in waits, waits)
        expect_equal(get(port, "/feeds")[0], 503, "the status of a list that the node cannot read")
        expect(b"probably by the disk" in sick.cli("status", "--check", code=1).stdout, "the status names the disk")
        expect_equal([get(port, path)[0] for path in ("/events/feed/id-1", "/gaps", "/rules")], [503] * 3, "reads")
        expect(b"probably by the disk" in sick.cli("rule", "list", code=4).stderr, "a command names the disk")
        expect(b"unknown" in sick.cli("archive", "status", code=1).stdout, "the tiers do not look empty")
        wait_until(lambda: "may lack the newest" in get(port, "/subscribe?from=first&to=now")[1],
                   "a subscription with an end is warned")
        wait_until(lambda: lists_a_queue(sick.port, port), "the node says what a kill would lose")
    finally:
        subprocess.run(["fsfreeze", "--unfreeze", disk], check=True)
    wait_until(lambda: get(port, "/health/ready")[0] == 200, "the node is ready again without traffic")
    wait_until(lambda: stores(sick.port, 2), "the node gives receipts again")
    cluster.stop()
