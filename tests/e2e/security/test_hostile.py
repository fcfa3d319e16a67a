"""test_hostile.py - attacks that want a node to themselves: its descriptors, its end, its port.

test_client.py has the hostile bytes; here the node's surroundings or its life are what is attacked.
"""
import os
import socket

import pytest

from sluice_node import Node, Stream, expect, expect_equal, trade, wait_until


def events(prefix, n, padding=0):
    return [trade("hostile", b"%s-%d" % (prefix.encode(), i), i, padding) for i in range(n)]


def test_descriptors():
    """whoever takes all descriptors that clients can get does not keep the log from its files"""
    node = Node("descriptors", log__segment_bytes="1MiB")
    node.start(wrap=["prlimit", "--nofile=128:128"])
    with Stream(node.port) as good:
        crowd = []
        for _ in range(300):
            try:
                crowd.append(socket.create_connection(("127.0.0.1", node.port), 1))
            except OSError:
                break
        # Every new segment and every checkpoint opens a file.
        for i in range(8):
            for j in range(4):
                good.batch(events("d%d-%d" % (i, j), 16, padding=2000))
        expect(len(os.listdir("/proc/%d/fd" % node.process.pid)) < 128, "no descriptor is left")
        for s in crowd:
            s.close()
    expect(any("RLIMIT_NOFILE" in note for note in node.status_notes()), "status says nothing of it")
    node.ledger()
    node.stop()
    node.verify()


@pytest.mark.parametrize("kind", [socket.SOCK_DGRAM, socket.SOCK_STREAM], ids=["udp", "tcp"])
def test_port_of_a_killed_node(kind):
    """a node waits for a port that is still taken, as it is for a moment after a kill"""
    node = Node("waits-%d" % kind)
    with socket.socket(socket.AF_INET, kind) as taken:
        taken.bind((node.host, node.port))
        if kind == socket.SOCK_STREAM:
            taken.listen()
        node.launch()
        node.heard("port_busy")
    wait_until(node.serves, "the node serves")
    node.stop()


def test_port():
    """a second daemon does not share the port of the first, and the workers of one do"""
    first = Node("first", ingest__workers=4)
    first.start()
    for udp, tcp in ((True, False), (False, True)):
        second = Node("second", ingest__udp__enabled=str(udp).lower(), ingest__tcp__enabled=str(tcp).lower())
        second.configure(dict(second.keys, **{"ingest.port": first.port}))
        second.launch()
        expect_equal(second.ended(), 1, "exit code of the second")
        expect("Address already in use" in second.stderr(), "its last words:", second.stderr())
    used = set()
    for i in range(64):
        with Stream(first.port, "::1" if i % 2 else "127.0.0.1") as s:
            s.batch(events("p%d" % i, 1))
            used |= {w.worker for w in first.status().workers if w.connections > 0}
    expect_equal(used, {0, 1, 2, 3}, "workers that got connections")
    first.ledger()
    first.stop()
