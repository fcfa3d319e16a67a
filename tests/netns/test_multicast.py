"""test_multicast.py - feeds over real multicast: a sender and nodes in namespaces of their own, on one bridge."""
import contextlib
import json
import os
import random
import re
import resource
import socket
import subprocess
import time

import pytest

from lab import (BIN, PORT, Net, Node, batch_bytes, client_frame, drops, ev, expect, expect_equal, field, node_numbers,
                 nodes, quote, thread_halted, trade, wait_until, wire)

A4, B4, A6, B6 = "239.1.1.1", "232.1.1.2", "ff15::1", "ff35::2"
SENDER4, SENDER6, OTHER4, OTHER6 = "10.78.0.9", "fd78::9", "10.78.0.8", "fd78::8"


def line(group, port=5000, interface="e0", **more):
    form = "[%s]:%d" if ":" in group else "%s:%d"
    return json.dumps({"group": form % (group, port), "interface": interface, **more})


TWO_LINES = {"f": {"a": line(A4), "b": line(B4, sources=[SENDER4])}}


class Lan:
    """A bridge with a sender and a host. Each has the interface e0."""

    def __init__(self):
        self.switch, self.sender, self.host = Net(), Net(), Net()
        self.switch.run("ip link add br0 up type bridge mcast_snooping 0")
        self.plug(self.sender, 9)
        self.sender.run("ip addr add %s/24 dev e0" % OTHER4)
        self.sender.run("ip addr add %s/64 dev e0 nodad" % OTHER6)
        self.plug(self.host, 1)
        self.sockets = {}

    def plug(self, net, number, name="e0"):
        port = "p%d" % number
        queues = "numrxqueues 2 numtxqueues 2"
        self.switch.run("ip link add %s %s type veth peer name %s %s netns %s" % (port, queues, name, queues, net.path))
        self.switch.run("ip link set %s master br0 up" % port)
        net.run("ip link set %s addrgenmode none up" % name)
        net.run("ip addr add 10.78.0.%d/24 dev %s" % (number, name))
        net.run("ip addr add fd78::%d/64 dev %s nodad" % (number, name))
        self.await_port(number)

    def await_port(self, number):
        wait_until(lambda: "state forwarding" in self.switch.run("ip -d link show p%d" % number), "the bridge forwards")

    def socket(self, group, source=None):
        v6 = ":" in group
        source = source or (SENDER6 if v6 else SENDER4)
        if (group, source) not in self.sockets:
            s = self.sender.socket(socket.AF_INET6 if v6 else socket.AF_INET, socket.SOCK_DGRAM)
            s.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, b"e0")
            s.bind((source, 0))
            self.sockets[group, source] = s
        return self.sockets[group, source]

    def send(self, group, datagram, port=5000, source=None):
        self.socket(group, source).sendto(datagram, (group, port))

    def listener(self, group, port=5000):
        """Another program on the host that has joined an IPv4 group."""
        s = self.host.socket(socket.AF_INET, socket.SOCK_DGRAM)
        s.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
        s.bind((group, port))
        s.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP,
                     socket.inet_aton(group) + socket.inet_aton("10.78.0.1"))
        s.settimeout(30)
        return s

    def node(self, feeds, mode="socket", **settings):
        return Node("node-%d" % next(node_numbers), **{
            "port": PORT, "net": self.host, "ingest__feeds": feeds, "ingest__insecure": "true", "ingest__workers": 2,
            "ingest__udp__allow": "[10.78.0.0/24, 'fd78::/64']", "ingest__feed_wait_ms": 600000,
            "ingest__xdp__mode": mode, "ingest__xdp__interfaces": "[e0]", "ingest__xdp__ring": 1024,
            "dedupe__memory_bytes_max": "32MiB", "log__segment_bytes": "4MiB", **settings})


@pytest.fixture
def lan():
    it = Lan()
    yield it
    for node in nodes:
        if node.process:
            node.kill()
    for thing in (*it.sockets.values(), it.switch, it.sender, it.host):
        thing.close()


def batch(seq, producer="p", n=3, ids=True, base=None):
    """The events' prices tell them apart, also without ids."""
    first = (seq if base is None else base) * 10
    return batch_bytes([trade("feed", b"%d" % i if ids else b"", i) for i in range(first, first + n)], seq,
                       producer=producer)


def stored(node):
    return sorted(ev.Event.FromString(raw).trade.sequence for _, _, raw in node.tail())


def lines(node):
    return {one.line: one for one in node.status().lines}


def sluice(net, *args):
    return subprocess.run([os.path.join(BIN, "sluice"), *args], preexec_fn=net.join, capture_output=True, text=True,
                          timeout=60, check=False)


def impaired(numbers, rng, delay):
    """One line's (time, number): it loses a fifth, and delays each of the others so much that they overtake."""
    return [(n + delay + rng.uniform(0, 8), n) for n in numbers if n in (numbers[0], numbers[-1]) or rng.random() > 0.2]


@pytest.mark.parametrize("mode, a, b",
                         [("socket", A4, B4), ("socket", A6, B6), ("native", A4, B6), ("generic", A6, B4)])
def test_two_bad_lines(lan, mode, a, b):
    """the log has every event that either line carried, once, and the gaps are those that both lost"""
    rng, numbers = random.Random(a + b), range(1, 301)
    datagrams = {n: batch(n, ids=n % 2 == 0) for n in numbers}
    times = {a: impaired(numbers, rng, 0), b: impaired(numbers, rng, 3)}
    on_a, on_b = ({n for _, n in times[group]} for group in (a, b))
    feed = {"a": line(a), "b": line(b, sources=[SENDER6 if ":" in b else SENDER4])}
    with lan.node({"f": feed}, mode) as node:
        node.set("gaps.wait_ms", "50")
        lan.send(b, batch(999), source=OTHER6 if ":" in b else OTHER4)
        for i, (_, n, group) in enumerate(sorted((at, n, group) for group in times for at, n in times[group])):
            lan.send(group, datagrams[n])
            if i % 100 == 99:
                node.settled(i + 1)  # a veth pair has room for 256 frames
        account = node.seen(len(on_a) + len(on_b))
        expect_equal(stored(node), sorted(n * 10 + i for n in on_a | on_b for i in range(3)), "the log")
        expect_equal(drops(account), {"second_copy": len(on_a & on_b)}, "drops")
        expect_equal(account["events"]["total"]["decoded"], 3 * len(on_a | on_b), "events that were decoded")
        if mode != "socket":
            expect_equal(account["xdp"]["redirected"], len(on_a) + len(on_b), "datagrams through AF_XDP")
        now = lines(node)
        expect_equal((now["a"].datagrams, now["b"].datagrams), (len(on_a), len(on_b)), "datagrams by line")
        expect_equal(now["a"].first + now["b"].first, len(on_a | on_b), "first copies")
        expect(now["a"].first >= len(on_a - on_b) and now["b"].first >= len(on_b - on_a), "first copies", now)

        def gaps():
            listed = node.json("gaps", code=None)["gaps"]
            return {n for gap in listed for n in range(int(gap["first"]), int(gap["last"]) + 1)}
        lost = set(numbers) - on_a - on_b
        expect(len(lost) > 1, "both lines lose some")
        wait_until(lambda: gaps() == lost, "the gaps are %s" % sorted(lost))
        lan.send(b, datagrams[min(lost)])
        wait_until(lambda: gaps() == lost - {min(lost)}, "a later arrival closes its gap")
        with lan.host.socket(socket.AF_INET, socket.SOCK_STREAM) as s:
            s.connect(("127.0.0.1", PORT))
            s.sendall(client_frame(1, wire.Hello(protocol=1).SerializeToString()) +
                      b"".join(client_frame(2, field(2, datagrams[n])) for n in lost - {min(lost)}))
            wait_until(lambda: not gaps(), "a retransmission over TCP closes the others")


def test_what_a_line_missed_and_its_lag(lan):
    """status, top and the metrics agree"""
    with lan.node(TWO_LINES, ingest__feed_wait_ms=50, http__listen='"127.0.0.1:7401"') as node:
        datagrams = [batch(n) for n in range(1, 6)]
        for d in datagrams:
            lan.send(A4, d)
        wait_until(lambda: lines(node)["b"].missed == 5, "the line b has missed them")
        lan.send(B4, datagrams[0])
        expect_equal(drops(node.seen(6)), {"second_copy": 1}, "a copy that is too late is still recognised")
        a, b = node.json("status")["lines"]
        expect_equal([(x["datagrams"], x["first"], x["missed"]) for x in (a, b)], [(5, 5, 0), (1, 0, 5)], "counts")
        expect(a["lagNs"] == 0 and b["lagNs"] >= 50e6, "lags", a, b)
        for command in (["status"], ["top", "--once", "--interval", "10"]):
            row = next(r for r in node.cli(*command).stdout.decode().splitlines() if r.startswith("f/b"))
            expect_equal(row.split()[1:7], [B4 + ":5000", "on", "e0", "1", "0", "5"], command[0])
        with lan.host.inside(), socket.create_connection(("127.0.0.1", 7401)) as s:
            s.sendall(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
            metrics = s.makefile().read()
        for name, label, value in (("missed_total", "b", 5), ("first_total", "a", 5), ("up", "b", 1)):
            expect('sluice_line_%s{feed="f",line="%s"} %d\n' % (name, label, value) in metrics, name, metrics)


def test_only_its_own_groups(lan):
    """two feeds on the port of a wildcard address, beside another program's groups; and no receipts"""
    feeds = {"one": {"a": line(A4, PORT)}, "two": {"b": line("239.1.1.7", PORT, xdp=False)},
             "six": {"c": line(A6, PORT)}}
    for mode in ("socket", "native"):
        with lan.node(feeds, mode, ingest__address="[0.0.0.0, '::']") as node, contextlib.ExitStack() as stack:
            others = [stack.enter_context(lan.listener(*at))
                      for at in (("239.1.1.9", PORT), (A4, 5001), ("239.1.1.7", PORT))]
            for n, s in enumerate(others, 1):
                group, port = s.getsockname()
                lan.send(group, d := batch(n), port)
                expect_equal(s.recv(2000), d, "the other program's datagram")
            lan.send(A6, batch(4), PORT)
            lan.send(A4, batch_bytes([trade("feed", b"50", 50)], 5, True), PORT)
            node.settled(3)
            s = lan.socket(A4)
            s.settimeout(30)
            s.sendto(batch_bytes([trade("feed", b"60", 60)], 6, True), ("10.78.0.1", PORT))
            expect_equal(wire.Receipt.FromString(s.recv(2000)).request, 6, "the first receipt")
            expect_equal(drops(node.seen(4)), {}, "drops")
            expect_equal(stored(node), [30, 31, 32, 40, 41, 42, 50, 60], "the log")


def test_numbers_of_any_kind(lan):
    """numbers that jump, run backwards, wrap or are used again lose nothing, and a small window only costs time"""
    numbers = [1, 2**60, 2**64 - 1, 0, 1, 5, 4, 3, 3]
    datagrams = [batch(seq, n=1, ids=False, base=i) for i, seq in enumerate(numbers)]
    datagrams += [batch(1, "name-%d" % i, n=1, ids=False, base=i) for i in range(len(numbers), 1500)]
    with lan.node(TWO_LINES, ingest__feed_window=1024) as node:
        for i, (group, d) in enumerate((group, d) for group in (A4, B4) for d in datagrams):
            lan.send(group, d)
            if i % 250 == 249:
                node.settled(i + 1)
        expect(node.seen(3000)["events"]["total"]["duplicate"] > 0, "the window has forgotten some")
        bare = trade("feed", b"", 20000)
        for i, (group, d) in enumerate(((A4, datagrams[1]), (A4, datagrams[1]), (A4, bare), (B4, bare), (A4, bare))):
            lan.send(group, d)
            node.settled(3001 + i)
        expect_equal(stored(node), [i * 10 for i in range(1500)] + [20000] * 2, "the log")


@pytest.mark.parametrize("order", ["aabb", "abbbbaa"])
def test_equal_events_without_ids(lan, order):
    """datagrams without a number that have the same bytes are stored as often as the better line has carried them"""
    equal = (trade("feed", b"", 7), batch(0, n=1, ids=False, base=1))
    with lan.node(TWO_LINES) as node:
        for i, (name, d) in enumerate((name, d) for name in order for d in equal):
            lan.send({"a": A4, "b": B4}[name], d)
            node.settled(i + 1)
        times = max(order.count("a"), order.count("b"))
        expect_equal(stored(node), [7] * times + [10] * times, "the log")


def test_sent_again_without_ids(lan):
    """a batch that is sent again by unicast is stored once, before or after its original, if it is tracked"""
    def again(seq, producer="p", base=None):
        d = batch(seq, producer, n=2, ids=False, base=base)
        lan.send("10.78.0.1", d, PORT)
        with lan.host.inside(), node.stream() as s:
            s.send(client_frame(2, field(2, d)))
            s.receipt()
        with lan.host.socket(socket.AF_INET, socket.SOCK_STREAM) as s:
            s.settimeout(30)
            s.connect(("127.0.0.1", 7480))
            s.sendall(b"POST /ingest HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/x-protobuf\r\n"
                      b"Content-Length: %d\r\n\r\n%s" % (len(d), d))
            expect(s.recv(4096).startswith(b"HTTP/1.1 200"), "the answer over HTTP")
        return d
    with lan.node(TWO_LINES, ingest__address="[127.0.0.1, 10.78.0.1]", http__listen='"127.0.0.1:7480"') as node:
        node.set("gaps.wait_ms", "50")
        lan.send(A4, batch(1, n=2, ids=False))
        lan.send(A4, batch(3, n=2, ids=False))
        wait_until(lambda: node.json("gaps", code=None)["gaps"], "a gap")
        lan.send(B4, again(2))
        again(0, base=4)
        again(5, "untracked")
        node.seen(6)
        expect_equal(stored(node), sorted([10, 11, 20, 21, 30, 31] + [40, 41, 50, 51] * 3), "the log")


def test_first_copy_is_refused_by_a_stage(lan):
    with lan.node(TWO_LINES) as node:
        node.set("admit.quote", "drop")
        mixed = batch_bytes([quote("feed", b""), trade("feed", b"", 2)], 1, producer="p")
        lan.send(A4, mixed)
        node.settled(1)
        expect_equal(stored(node), [2], "the log after the first copy")
        node.set("admit.quote", "accept")
        lan.send(B4, mixed)
        node.seen(2)
        expect_equal(stored(node), [0, 2], "the log")


def test_no_free_block(lan):
    """while the log stands still, datagrams wait, and copies that find no room are served"""
    with lan.node(TWO_LINES, pipeline__blocks=2, pipeline__block_bytes_max="128KiB", ingest__workers=1,
                  ingest__udp__receive_buffer_bytes="128KiB") as node:
        def in_socket():
            with lan.host.inside(), open("/proc/thread-self/net/udp", encoding="ascii") as f:
                return any(not row.split()[4].endswith(":00000000") for row in list(f)[1:])
        with thread_halted(node, "sluice-cluster"):
            for n in range(1, 301):
                d = batch(n, n=10)
                lan.send(A4, d)
                lan.send(B4, d)
                while n % 20 == 0 and in_socket():
                    os.sched_yield()
        node.seen(600)
        expect_equal(stored(node), list(range(10, 3010)), "the log")
        now = lines(node)
        expect_equal((now["a"].datagrams, now["b"].datagrams, now["a"].first + now["b"].first), (300,) * 3, "counts")


def test_interfaces_come_and_go(lan):
    """a group that cannot be joined is reported, counted and tried again"""
    feed = {"a": line(A4, interface="e1"), "b": line(B6, interface="e1", sources=[SENDER6]),
            "c": line(B4, sources=[SENDER4, OTHER4])}
    lan.host.sysctl("ipv4/igmp_max_msf", 1)
    with lan.node({"f": feed}) as node:
        def problems():
            return [one.problem for one in lines(node).values()]

        def receives(n):
            wait_until(lambda: problems() == [""] * 3, "all lines are up")
            lan.await_port(2)
            lan.send(A4, batch(2 * n))
            lan.send(B6, batch(2 * n + 1))
            node.settled(2 * n)
        node.heard("the line a of the feed f cannot join 239.1.1.1:5000 on e1: there is no interface e1")
        expect("igmp_max_msf" in problems()[2] and lines(node)["c"].join_failures > 0, lines(node))
        lan.host.sysctl("ipv4/igmp_max_msf", 10)
        lan.plug(lan.host, 2, "e1")
        receives(1)
        lan.host.run("ip link set e1 down")
        wait_until(lambda: problems()[0] == "the interface e1 is down", "the line is down")
        lan.host.run("ip link set e1 up")
        receives(2)
        lan.host.run("ip link del e1")
        wait_until(lambda: problems()[1] == "there is no interface e1", "the interface is gone")
        lan.plug(lan.host, 2, "e1")
        receives(3)


def replace_interface_in_a_stall(lan: Lan, node: Node, datagrams: list[tuple[str, bytes]]) -> None:
    """The node finds a new e0 before it has read the datagrams from the old one."""
    node.pause()
    check_is_due = time.monotonic() + 1
    with lan.listener(A4, 5001) as witness:
        for group, datagram in datagrams:
            lan.send(group, datagram)
            lan.send(A4, b"", 5001)
            witness.recv(1)
    wait_until(lambda: time.monotonic() > check_is_due, "the next check of the lines is due")
    lan.host.run("ip link del e0")
    lan.plug(lan.host, 1)
    node.resume()


@pytest.mark.parametrize("engine", ["auto", "epoll"])
def test_full_socket_of_a_replaced_interface(lan: Lan, engine: str) -> None:
    """its datagrams are stored, and those that did not fit are counted once"""
    with lan.node(TWO_LINES, io_engine=engine, ingest__udp__buffers=16,
                  ingest__udp__receive_buffer_bytes="64KiB") as node:
        replace_interface_in_a_stall(lan, node, [(A4, trade("feed", b"", n)) for n in range(400)])
        kept = 400 - drops(node.seen(400))["kernel"]
        expect(kept > 2 * 16, "more than the worker's buffers have held:", kept)
        wait_until(lambda: lines(node)["a"].problem == "", "the line is up")
        lan.send(A4, trade("feed", b"", 400))
        node.seen(401)
        expect_equal(stored(node), [*range(kept), 400], "the log")


def test_ring_of_a_replaced_interface(lan: Lan) -> None:
    """its frames still belong to their lines, so events without ids are stored once"""
    events = [trade("feed", b"", n) for n in range(20)]
    with lan.node(TWO_LINES, "native") as node:
        replace_interface_in_a_stall(lan, node, [(group, e) for e in events for group in (A4, B4)])
        expect_equal(node.seen(40)["xdp"]["redirected"], 40, "datagrams through AF_XDP")
        expect_equal(stored(node), list(range(20)), "the log")


def test_xdp_interface_comes_late(lan):
    """the status stops saying that it is missing"""
    with lan.node({"f": {"a": line(A4, interface="e1")}}, "native", ingest__xdp__interfaces="[e0, e1]") as node:
        expect("xdp on e1: there is no interface e1" in node.status_notes(), node.status_notes())
        lan.plug(lan.host, 2, "e1")
        notes = [note for note in node.status_notes() if note.startswith("xdp on e1")]
        expect(len(notes) == 1 and "until a restart" in notes[0], notes)


def test_line_above_the_card(lan):
    """the status names a line that misses XDP, unless it is meant to"""
    lan.host.run("ip link add upper up type bridge")
    lan.host.run("ip link set e0 master upper")
    feed = {"a": line(A4), "b": line(B4, interface="upper"), "c": line(A6, interface="upper", xdp=False)}
    with lan.node({"f": feed}, "native") as node:
        for words in ("status",), ("xdp", "status"):
            said = node.cli(*words, code=None).stdout
            expect(b"line b of the feed f uses the sockets: it is joined on upper" in said, said)


def test_second_copies_are_no_refusals(lan):
    """the problem counts only the datagrams that were bad"""
    with lan.node(TWO_LINES) as node:
        for n in range(1, 401):
            datagram = batch(n)
            lan.send(A4, datagram)
            lan.send(B4, datagram)
            if n % 50 == 0:
                node.seen(2 * n)
        for _ in range(120):
            lan.send(A4, b"\xff")
        said = wait_until(lambda: re.search(rb"has refused about (\d+)", node.cli("status").stdout), "the problem")
        expect(int(said[1]) < 200, said[0])


def test_no_free_descriptor(lan):
    """a node that cannot open a socket for a while stays in its groups"""
    lan.plug(lan.host, 2, "e1")
    with lan.node({"f": {"a": line(A4), "b": line(B4, interface="e1")}}, ledger__save_ms=60000) as node:
        wait_until(lambda: not any(one.problem for one in lines(node).values()), "both lines are up")
        since = os.path.getsize(node.log)
        before = resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE)
        resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE, (3, before[1]))
        lan.host.run("ip link set e1 down")
        node.heard("the line b of the feed f cannot", since)
        lan.send(A4, batch(1))
        resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE, before)
        expect_equal(lines(node)["a"].join_failures, 0, "failures of the line whose interface is up")
        expect_equal(node.settled(1), (1, {}, 3), "the ledger")


def test_doctor(lan):
    def findings():
        out = json.loads(sluice(lan.host, "doctor", "--config", node.config, "--json").stdout)
        return "\n".join(f["what"] for f in out["findings"] if f["subject"] == "multicast")
    node = lan.node({"f": {"a": line(B4, sources=["10.79.0.1", SENDER4])}}, ingest__udp__allow="[10.0.0.0/8]")
    lan.host.sysctl("ipv4/conf/all/rp_filter", 0)
    lan.host.sysctl("ipv4/conf/e0/rp_filter", 1)
    lan.host.sysctl("ipv4/igmp_max_msf", 1)
    lan.host.sysctl("ipv4/igmp_max_memberships", 0)
    expect_equal(findings(), "f/a: net.ipv4.igmp_max_memberships is 0, and the line needs 1\n"
                 "f/a: net.ipv4.igmp_max_msf is 1, and the line needs 2\n"
                 "f/a: rp_filter is 1 on e0, and the route to 10.79.0.1/32 is missing", "findings")
    lan.host.sysctl("ipv4/igmp_max_msf", 2)
    lan.host.sysctl("ipv4/igmp_max_memberships", 1)
    lan.host.run("ip route add 10.79.0.0/24 dev lo")
    expect("goes by lo" in findings(), findings())
    lan.host.run("ip route replace 10.79.0.0/24 dev e0")
    expect("suit all lines" in findings(), findings())


def test_sluice_send(lan):
    """on loopback, which needs no ingest.insecure, and over the bridge"""
    for net, interface, groups in ((lan.host, "lo", (A4, B4)), (lan.sender, "e0", (A4, A6))):
        feed = {name: line(group, interface=interface) for name, group in zip("ab", groups)}
        more = {"ingest__insecure": "false", "ingest__udp__allow": "[127.0.0.0/8]"} if interface == "lo" else {}
        with lan.node({"f": feed}, **more) as node:
            done = sluice(net, "send", "--generate", "50", "--no-ids", "--interface", interface, "--address",
                          ",".join(json.loads(one)["group"] for one in feed.values()))
            expect_equal(done.returncode, 0, done.stderr)
            expect_equal(node.settled(100), (100, {"second_copy": 50}, 50), "the ledger")


def test_names_of_sluice_send(lan):
    """each run is a producer of its own, unless --producer names it"""
    with lan.node(TWO_LINES) as node:
        for more in ([], [], ["--producer", "sluice send"]):
            done = sluice(lan.sender, "send", "--generate", "5", "--run", "1", "--interface", "e0", "--address",
                          A4 + ":5000", *more)
            expect_equal(done.returncode, 0, done.stderr)
        wait_until(lambda: len(node.json("gaps", "--runs")["runs"]) == 3, "three runs")
        names = {run["producer"] for run in node.json("gaps", "--runs")["runs"]}
        expect(len(names) == 3 and "sluice send" in names, names)


def test_several_nodes(lan):
    """each node has the events once, and a node without a leader queues one copy"""
    def member(n, feed):
        return lan.node({"f": feed}, number=n, port=PORT + n, peer="127.0.0.1:%d" % (7500 + n), node__id=n,
                        peer__listen='"127.0.0.1:%d"' % (7500 + n), ingest__workers=1)
    members = [member(1, TWO_LINES["f"]), member(2, {"a": line(A4)}), member(3, {"b": line(B4)})]
    for node in members:
        node.start()
    one, two, three = members
    one.cli("cluster", "init", *(node.place for node in members))
    wait_until(lambda: all(not node.status().refuses for node in members), "the cluster takes events")
    for n in range(1, 21):
        lan.send(A4, d := batch(n, ids=False))
        lan.send(B4, d)
    for node, n in zip(members, (40, 20, 20)):
        node.settled(n)
    wanted = [n * 10 + i for n in range(1, 21) for i in range(3)]
    wait_until(lambda: all(stored(node) == wanted for node in members), "each node has each event once")

    # The other line comes late to a node that has applied its events, and that node needs no leader for them.
    lan.send(A4, d := batch(0, ids=False))
    wanted = [0, 1, 2] + wanted
    wait_until(lambda: stored(three) == wanted, "node 3 has the events")
    before = three.ledger()["events"]["total"]["duplicate"]
    two.kill()
    one.pause()
    wait_until(lambda: three.status().role != "leader", "no node leads")
    lan.send(B4, d)
    three.settled(21)
    expect_equal(three.ledger()["events"]["total"]["duplicate"], before + 3, "duplicates")
    three.kill()
    one.resume()
    one.settled(42)
    wait_until(lambda: one.status().role != "leader", "no node leads")
    lan.send(A4, d := batch(21, ids=False))
    lan.send(B4, d)
    wait_until(lambda: "about 3 events from datagrams" in str(one.cluster_status()), "the first copy is spilled")
    two.start()
    wait_until(lambda: stored(one) == wanted + [210, 211, 212], "the queued copy is stored")
    expect_equal(one.ledger()["events"]["total"]["refused"], 0, "refused events")
