"""test_send_udp.py - `sluice send --udp --receipts` resends what has no receipt, and doubles nothing."""
import contextlib
import json
import socket
import subprocess
import time
from collections.abc import Iterator

import pytest

from sluice_node import BIN, WAIT_S, Node, ev, free_port, wire


@pytest.fixture(name="server")
def udp_socket() -> Iterator[socket.socket]:
    with socket.socket(type=socket.SOCK_DGRAM) as s:
        s.bind(("127.0.0.1", 0))
        s.settimeout(WAIT_S)
        yield s


@contextlib.contextmanager
def sending(options: str, *ports: int) -> Iterator[subprocess.Popen]:
    addresses = ",".join("127.0.0.1:%d" % port for port in ports)
    with subprocess.Popen([BIN + "/sluice", "send", "--udp", "--receipts", "--json-summary", "--address", addresses,
                           *options.split()], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as p:
        try:
            yield p
        finally:
            p.kill()


def summary(sender: subprocess.Popen, code: int = 0) -> dict:
    out = sender.communicate(timeout=WAIT_S)[0]
    assert sender.returncode == code, out
    return json.loads(out)


def refusal(reason: int) -> bytes:
    return wire.Receipt(request=1, refused=1, exceptions=[{"reason": reason}]).SerializeToString()


def test_lost_receipts_lead_to_the_next_address_and_double_nothing(server: socket.socket) -> None:
    """The first address passes the datagrams on to the node, but returns no receipts. The second one is closed."""
    with Node("resends") as node, socket.socket(type=socket.SOCK_DGRAM) as relay, \
            sending("--generate 20 --no-ids --retry forever", server.getsockname()[1], free_port(),
                    node.port) as sender:
        for _ in range(10):
            relay.sendto(server.recv(65536), ("127.0.0.1", node.port))
        result = summary(sender)
        assert (result["sent"], result["accepted"] + result["duplicates"]) == (20, 20)
        total = node.ledger()["events"]["total"]
        assert total["committed"] == 20 and total["duplicate"] >= 10


def test_a_refused_datagram_is_sent_again_while_the_input_pauses(server: socket.socket) -> None:
    with sending("--json - --wait 60", server.getsockname()[1]) as sender:
        print(json.dumps({"type": 64, "source": "s", "timestampNs": time.time_ns()}), file=sender.stdin, flush=True)
        first, peer = server.recvfrom(65536)
        server.sendto(refusal(wire.NOT_LEADER), peer)
        assert server.recv(65536) == first
        server.sendto(wire.Receipt(request=1, accepted=1, index=1).SerializeToString(), peer)
        assert summary(sender)["accepted"] == 1


@pytest.mark.parametrize("retry_s", [0, 0.5])
def test_the_last_refusal_counts_when_the_time_is_up(server: socket.socket, retry_s: float) -> None:
    with sending("--generate 1 --no-ids --wait 60 --retry %s" % retry_s, server.getsockname()[1]) as sender:
        datagram, peer = server.recvfrom(65536)
        assert bool(ev.EventBatch.FromString(datagram).events[0].id) == (retry_s > 0)
        server.sendto(refusal(wire.PAUSED), peer)
        result = summary(sender, 1)
        assert (result["refused"], result["unanswered"]) == (1, 0)


def test_more_datagrams_than_can_wait_are_all_counted(server: socket.socket) -> None:
    with sending("--generate 70000 --types trade:1 --wait 0.1", server.getsockname()[1]) as sender:
        assert summary(sender, 1)["unanswered"] == 70000
