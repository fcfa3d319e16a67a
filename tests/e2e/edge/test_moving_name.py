"""test_moving_name.py - `sluice send`, `sluice replay` and a rule's target follow a name with their datagrams."""
import json
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from moving_rig import ADDRESS, NAME, NEW, OLD, Network, arrives_soon, listen, own_network
from rule_rig import put, send
from sluice_node import BIN, WAIT_S, Node, Stream, trade

SEND = (BIN + "/sluice", "send", "--udp", "--quiet", "--address", ADDRESS)
STEADY = (*SEND, "--generate", "0", "--rate", "20")


@pytest.fixture(name="network")
def private_network(tmp_path: Path) -> Iterator[Network]:
    with own_network(tmp_path) as network:
        yield network


def test_send_follows_a_replaced_pod(network: Network) -> None:
    with listen(OLD) as old, network.running(*STEADY):
        network.replace_pod(old)


def test_send_follows_a_host_whose_route_is_gone(network: Network) -> None:
    route = "local 10.9.0.2 dev lo src 127.0.0.1".split()
    subprocess.run(["ip", "route", "add", *route], check=True)
    network.ip = "10.9.0.2"
    with listen(network.ip) as old, listen(NEW) as new, network.running(*STEADY):
        old.recv(65536)
        subprocess.run(["ip", "route", "del", *route], check=True)
        network.ip = NEW
        assert arrives_soon(new)


def test_send_follows_while_its_input_pauses(network: Network) -> None:
    line = json.dumps({"type": 64, "source": "s", "timestampNs": time.time_ns()})
    with listen(NEW) as new, network.running(*SEND, "--json", "-", stdin=subprocess.PIPE) as sender:
        print(line, file=sender.stdin, flush=True)  # nobody listens at the old address
        network.await_lookups(2 - network.lookups)
        network.ip = NEW
        network.await_lookups(2)  # the second one begins when the first one's result is in use
        sender.communicate(line + "\n", timeout=WAIT_S)
        assert arrives_soon(new)
        assert sender.returncode == 3  # for the first datagram


def test_replay_looks_up_while_it_waits_for_the_next_event(network: Network) -> None:
    now_ns = time.time_ns()
    with Node("replayed") as node:
        with Stream(node.port) as stream:
            batch = [trade("s", b"1", when=now_ns - 100 * 10**9), trade("s", b"2", when=now_ns)]
            assert stream.batch(batch).accepted == 2
        with network.running(BIN + "/sluice", "replay", "--socket", node.socket, "--from", "2020-01-01T00:00Z",
                             "--to", "2200-01-01T00:00Z", "--speed", "1x", "--quiet",
                             "--target", "udp://" + ADDRESS) as replay:
            network.await_lookups(3 - network.lookups)
            assert replay.poll() is None


def test_a_rule_follows_a_replaced_pod_within_an_attempt(network: Network) -> None:
    node = Node("ruled", rules__hosts=f"[{NAME}]", rules__insecure="true")
    node.wrap = network.wrap
    with listen(OLD) as old, node:
        put(node, "on", "feed", {"udp": ADDRESS}, retry={"timeout": "1h", "interval": "1s", "backoff": 1,
                                                         "attempts": 100}, breaker={"failures": 0})
        send(node, "feed", range(1))
        network.replace_pod(old)
