"""test_cards.py - what real cards bring: jumbo frames, many queues, and a link reset that removes the address.
tests/kernel/ has real drivers."""
import socket

import pytest

from lab import PORT, Ids, committed, drops, field, lab, trade, wait_until, xdp_node
from sluice_node import sanitizer
from test_fallback import Holder

ids = Ids()


def send(p, n, padding=0, to=None, source=None):
    for _ in range(n):
        with p.udp(to, source) as s:
            s.send(trade("cards", ids()) + field(100, bytes(padding)))
    return n


def test_jumbo_frames_get_native_xdp_and_the_allow_list():
    with lab(mtu=9001) as (p,), xdp_node(p.server, [p], ingest__udp__allow=f"[{p.c4}/32, '{p.c6}/128']") as node:
        assert node.interface(p.s)["mode"] == "native"
        sent = sum(send(p, 5, padding, to) for padding in (0, 3000, 8800) for to in (p.s4, p.s6))
        account = node.seen(sent)
        assert (account["xdp"]["redirected"], account["xdp"]["passed"]) == (20, 10)
        # The driver's first buffer, and a frame of the rings, both end in this range.
        sent += sum(send(p, 1, padding) for padding in range(3300, 4100, 16))
        p.more_client_addresses(1)
        account = node.seen(sent + send(p, 3, 8800, source="10.77.0.3"))
        assert (committed(account), drops(account)) == (sent, {"source_denied": 3})


def resident_mib(node):
    with open(f"/proc/{node.process.pid}/status", encoding="ascii") as status:
        return next(int(line.split()[1]) for line in status if line.startswith("RssAnon")) >> 10


@pytest.mark.parametrize("mib, has_rings", [(1536, True), (512, False)])
def test_the_rings_of_64_queues_fit_into_the_memory_limit(mib, has_rings):
    with lab(queues=64, mtu=9001) as (p,), xdp_node(p.server, [p], ingest__xdp__ring=131072, ingest__workers=2,
                                                    memory__bytes_max=f"{mib}MiB") as node:
        account = node.seen(send(p, 50))
        assert (committed(account), account["xdp"]["redirected"]) == (50, 50 * has_rings)
        note = node.interface(p.s)["note"]
        assert "use fewer queues" in note and "RLIMIT_MEMLOCK" not in note
        assert sanitizer() or resident_mib(node) < mib


def test_a_node_starts_although_attaching_removes_its_addresses():
    with lab() as (p,):
        # The first worker waits for this queue, so the second one binds its sockets after the addresses are gone.
        holder = Holder(p)
        node = xdp_node(p.server, [p], ingest__workers=2, http__listen=f"{p.s4}:7480", http__insecure="true")
        node.launch()
        wait_until(lambda: p.server.program(p.s), "the program is attached")
        p.server.run("ip address flush dev " + p.s)
        holder.socket.close()
        wait_until(node.serves, "the node serves")
        p.server.run(f"ip address add {p.s4}/24 dev {p.s}")
        assert committed(node.seen(send(p, 5))) == 5
        for port in (PORT, 7480):
            with p.client.inside():
                socket.create_connection((p.s4, port), timeout=30).close()
        node.stop()


def test_a_node_waits_for_an_address_that_is_still_gone():
    with lab() as (p,):
        p.server.run(f"ip address del {p.s4}/24 dev {p.s}")
        node = xdp_node(p.server, [p])
        node.launch()
        node.heard("address_missing")
        assert p.server.program(p.s) is None
        p.server.run(f"ip address add {p.s4}/24 dev {p.s}")
        wait_until(node.serves, "the node serves")
        node.stop()


def test_a_mistyped_address_fails_the_start_with_its_name():
    with lab() as (p,):
        nodes = [xdp_node(p.server, [p], ingest__address="[10.77.0.99]"),
                 xdp_node(p.server, [p], http__listen="10.77.0.99:7480", http__insecure="true")]
        for node in nodes:
            node.launch()
        for node in nodes:
            assert node.ended() == 1
            node.heard("start_failed")
            assert "10.77.0.99" in node.stderr(1)
