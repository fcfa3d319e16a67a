"""test_arrival.py - a datagram's time and order of arrival, and what the node says of datagrams that go astray."""
import contextlib
import json
import os
import select
import socket
import struct
import subprocess
import time

import pytest

from lab import (BIN, PORT, SOL_UDP, UDP_SEGMENT, Ids, batch_bytes, book, ev, expect, expect_equal, frame, lab,
                 ones_sum, quote, trade, wait_until, xdp_node)

SO_TIMESTAMPNS = 35
GROUP = "239.1.1.1"
STAMP_UNIT_NS = 256
ids = Ids()


def await_arrival(p):
    """Returns a time by which all earlier frames have arrived, and from which on the kernel stamps packets."""
    def is_stamped():
        s.send(b"")
        select.select([witness], [], [], 30)
        arrived = time.time_ns()
        seconds, ns = struct.unpack("qq", witness.recvmsg(1, 64)[1][0][2])
        return seconds * 10**9 + ns <= arrived and arrived

    with p.server.socket(socket.AF_INET, socket.SOCK_DGRAM) as witness, p.udp(port=PORT + 9) as s:
        witness.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMPNS, 1)
        witness.settimeout(30)
        witness.bind((p.s4, PORT + 9))
        return wait_until(is_stamped, "the kernel stamps packets")


@contextlib.contextmanager
def stalled(node, p):
    await_arrival(p)
    node.pause()
    yield
    node.resume()


def send_mixed(p, s, n):
    """Sends events and batches of three classes. Returns each id with times before and after its arrival."""
    sent = []
    for i in range(n):
        ident = ids()
        event = (book, quote, trade)[i % 3]("arrival", ident)
        before = time.time_ns()
        s.send(batch_bytes([event]) if i % 2 else event)
        sent.append((ident, before, await_arrival(p)))
    return sent


def stored(node):
    return [ev.Event.FromString(raw) for _, _, raw in node.tail()]


def expect_as_sent(node, sent):
    events = stored(node)
    expect_equal([e.id for e in events], [ident for ident, _, _ in sent], "the order")
    for e, (_, before, after) in zip(events, sent):
        expect(before - STAMP_UNIT_NS <= e.enrichment.receive_time_ns <= after, before, after, e)


@pytest.mark.parametrize("mode, engine",
                         [("socket", "auto"), ("socket", "epoll"), ("native", "auto"), ("generic", "auto")])
def test_time_and_order(mode, engine):
    """datagrams that wait through a stall keep their order and their times, by unicast and by multicast"""
    feeds = {"f": {"a": json.dumps({"group": GROUP + ":5000", "interface": "s0"})}}
    with lab() as (p,), xdp_node(p.server, [p], mode, io_engine=engine, ingest__feeds=feeds) as node:
        sent = []
        for to, port in ((p.s4, PORT), (GROUP, 5000)):
            with p.udp(to, port=port) as s, stalled(node, p):
                sent += send_mixed(p, s, 30)
            account = node.seen(len(sent))
        expect_equal(account.get("xdp", {}).get("redirected", 0), 0 if mode == "socket" else 60, "by AF_XDP")
        expect_as_sent(node, sent)


def test_long_stall():
    """times stay exact when they are further apart than one block can express, and beside a damaged frame"""
    with lab() as (p,), xdp_node(p.server, [p], "native") as node, p.udp() as s, p.raw() as raw:
        with stalled(node, p):
            sent = send_mixed(p, s, 5)
            raw.send(frame(p, trade("arrival", ids()), checksum=1))
            wait_until(lambda: time.time_ns() > sent[-1][2] + 2**32, "a block's span has passed")
            sent += send_mixed(p, s, 5)
        node.seen(11)
        expect_as_sent(node, sent)


def test_order_after_a_full_ring():
    """frames that the kernel has dropped leave gaps in the numbers, which hold up nothing"""
    with lab() as (p,), xdp_node(p.server, [p], "native", ingest__xdp__ring=64) as node, p.udp() as s:
        with stalled(node, p):
            sent = send_mixed(p, s, 3 * 70)[:3 * 64]
        node.seen(3 * 70)
        sent += send_mixed(p, s, 6)
        node.seen(3 * 70 + 6)
        expect_as_sent(node, sent)


def test_joined_datagrams():
    """datagrams that share a buffer, and so a time, keep their order"""
    with lab() as (p,), xdp_node(p.server, [p], "socket") as node, p.udp() as s:
        names = [b"%02d" % i for i in range(12)]
        events = [(book, quote, trade)[i % 3]("arrival", name) for i, name in enumerate(names)]
        size = max(map(len, events)) + 8
        s.setsockopt(SOL_UDP, UDP_SEGMENT, size)
        s.send(b"".join(batch_bytes([e], producer="p" * (size - len(e) - 4)) for e in events))
        node.seen(12)
        expect_equal([e.id for e in stored(node)], names, "the order")


# --- before the node ------------------------------------------------------------------------------


def metrics(p):
    with p.server.socket(socket.AF_INET, socket.SOCK_STREAM) as s:
        s.connect(("127.0.0.1", 7480))
        s.sendall(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
        return s.makefile().read().splitlines()


def test_drops_of_the_host():
    """the ledger and the metrics show what the interface and IP reassembly drop, and the ledger still balances"""
    def host_drops():
        return {(d["interface"], d["reason"]): d["count"] for d in node.ledger()["hostDrops"] if d["count"]}

    with lab() as (p,), xdp_node(p.server, [p], "socket", http__listen="127.0.0.1:7480") as node:
        expect_equal(host_drops(), {}, "drops at the start")
        p.server.sysctl("ipv4/ipfrag_time", 1)
        p.server.sysctl("ipv6/ip6frag_time", 1)
        p.client.run("ip link set %s mtu 3000" % p.c)
        for to, n in ((p.s4, 3), (p.s6, 2)):
            with p.udp(to) as s:
                for _ in range(n):
                    with contextlib.suppress(OSError):  # a veth may tell the sender of the drop
                        s.send(bytes(2000))
        p.client.run("ip link set %s mtu 1500" % p.c)
        with p.raw() as raw:  # first fragments, whose rest never comes
            v4 = bytearray(frame(p, bytes(64), ip_checksum=0))
            v4[20] = 0x20
            v4[24:26] = struct.pack("!H", 0xFFFF - ones_sum(v4[14:34]))
            raw.send(v4)
            raw.send(frame(p, bytes(1400), to=p.s6, extensions=[(44, b"\0\0\1\0\0\0\1")]))
        wanted = {(p.s, "dropped"): 5, ("", "reassembly_ipv4"): 1, ("", "reassembly_ipv6"): 1}
        wait_until(lambda: len(host_drops()) == 3, "the fragments expire")
        expect_equal(host_drops(), wanted, "drops")
        expect('sluice_host_packets_dropped_total{interface="s0",reason="dropped"} 5' in metrics(p), "the metric")
        expect(b"s0: dropped 5" in b" ".join(node.cli("ledger").stdout.split()), "the text")


def doctor_on_xdp(node):
    done = subprocess.run([os.path.join(BIN, "sluice"), "doctor", "--config", node.config, "--json"],
                          preexec_fn=node.net.join, capture_output=True, timeout=120, check=False)
    return [(f["level"], f["what"]) for f in json.loads(done.stdout)["findings"] if f["what"].startswith("s0")]


def test_bypass():
    """datagrams on another interface are reported, but not those of this host, fragments, or denied ones"""
    def send_ordinary():
        direct.send(trade("arrival", ids()))
        local.sendto(trade("arrival", ids()), (p.s4, PORT))
        denied.send(trade("arrival", ids()))
        return time.monotonic() > until

    def send_fragments():
        direct.send(trade("arrival", ids(), padding=2000))
        return time.monotonic() > until

    def send_past_the_program():
        other.send(trade("arrival", ids()))
        return node.xdp()["bypassed"]

    with lab(2) as (p, q), xdp_node(p.server, [p, q], "native", ingest__xdp__interfaces="[s0]",
                                    http__listen="127.0.0.1:7480") as node, \
            p.udp() as direct, q.udp() as other, q.udp(q.s6) as denied, \
            p.server.socket(socket.AF_INET, socket.SOCK_DGRAM) as local:
        node.set("source.%s/128" % q.c6, "deny")
        for send in (send_ordinary, send_fragments):
            until = time.monotonic() + 2
            wait_until(send, "the node, which compares once a second, has seen this traffic")
        expect_equal([level for level, _ in doctor_on_xdp(node)], ["good"], "the doctor")
        expect(not node.xdp()["bypassed"] and "bypassed" not in node.status().xdp, "a false alarm")
        wait_until(send_past_the_program, "xdp status says so")
        xdp, notes = node.status().xdp, node.status_notes()
        expect("bypassed" in xdp and any("bypassed" in note for note in notes), xdp, notes)
        expect("sluice_xdp_bypassed 1" in metrics(p), "the metric")
        expect_equal([(level, "bypass" in what) for level, what in doctor_on_xdp(node)], [("note", True)], "the doctor")


def test_doctor_without_xdp():
    """the doctor does not call an interface good if the running node has fallen back to the sockets there"""
    with lab() as (p,):
        p.server.run("ip link set s0 down")
        p.server.run("ip link set s0 name later")
        with xdp_node(p.server, [p], "native", ingest__address="[0.0.0.0]") as node:
            p.server.run("ip link set later name s0 up")
            expect_equal([(level, "sockets" in what) for level, what in doctor_on_xdp(node)], [("note", True)],
                         "the doctor")
