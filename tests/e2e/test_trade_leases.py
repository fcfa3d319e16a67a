"""test_trade_leases.py - an exchange's stream and its daily file are sent at the same time."""
import contextlib
import json
import os
import pathlib
import re
import signal
import subprocess
from collections.abc import Iterator

from report_rig import collected, covered
from sluice_cluster import Cluster
from sluice_node import BIN, WAIT_S, WORK, Node, client_frame, wait_until, wire

MS = 1741098601000


def stream(numbers: range) -> str:
    return "".join(json.dumps({"e": "trade", "E": MS, "s": "A", "t": i, "p": "1", "q": "2", "T": MS + i, "m": True})
                   + "\n" for i in numbers)


def day(numbers: range) -> str:
    return "".join(f"{i},1,2,2,{MS + i}417,True,True\n" for i in numbers)


@contextlib.contextmanager
def sending(node: Node, name: str, text: str, *words: str) -> Iterator[subprocess.Popen]:
    path = pathlib.Path(WORK, name)
    path.write_text(text)
    with subprocess.Popen([BIN + "/sluice", "send", path, "--address", f"127.0.0.1:{node.port}", "--json-summary",
                           "--retry", "600", "--give-up", "600", *words], stdout=subprocess.PIPE,
                          env={**os.environ, "XDG_STATE_HOME": WORK}) as p:
        try:
            yield p
        finally:
            p.kill()


def answered(p: subprocess.Popen) -> int:
    summary = json.loads(p.communicate(timeout=WAIT_S)[0])
    assert p.returncode == 0
    return int(summary["accepted"] + summary["duplicates"])


def count(node: Node) -> int:
    return len(node.insist("query", "--json", "--barrier").stdout.splitlines())


def wait_refused(node: Node) -> None:
    wait_until(lambda: re.search(rb'"paused": *"?[1-9]', node.cli("ledger", "--json", code=None).stdout),
               "the sender has asked, and sent")


def test_a_sender_that_has_lost_its_lease_asks_again() -> None:
    with Node("lost") as node:
        node.cli("cluster", "pause")
        with sending(node, "stream", stream(range(1, 1500))) as first:
            wait_refused(node)
            first.send_signal(signal.SIGSTOP)
            node.kill()
            node.start()
            node.cli("cluster", "resume")
            with sending(node, "A-trades-1.csv", day(range(1, 1000, 2))) as second:
                assert answered(second) == 500
            first.send_signal(signal.SIGCONT)
            assert answered(first) == count(node) == 1499


def test_a_collector_takes_the_lease_of_a_stopped_sender() -> None:
    with Node("both") as node, collected(node, WORK + "/state") as x:
        x.ms -= 70000
        t = x.trade(times=0)
        node.cli("cluster", "pause")
        with sending(node, x.symbol + "-trades-1.csv", f"{t.number},{t.price},{t.size},1,{t.ms}417,True,True\n") as p:
            wait_refused(node)
            p.send_signal(signal.SIGSTOP)
            x.send("trades", x.trade_message(t), 1)
            node.cli("cluster", "resume")
            wait_until(lambda: covered(node), "the collector has dealt with its trade")
            p.send_signal(signal.SIGCONT)
            assert answered(p) == count(node) == 1


def test_senders_at_two_nodes_outlast_the_leader_and_a_lone_node_does_not_answer() -> None:
    cluster = Cluster("leases", tls=False)
    cluster.start()
    cluster.init()
    leader = cluster.leader()
    a, b = (node for node in cluster if node is not leader)
    leader.insist("cluster", "pause")
    cluster.together()
    with sending(a, "stream", stream(range(1, 2000))) as first:
        wait_refused(a)
        with sending(b, "A-trades-1.csv", day(range(1, 3000))) as second:
            leader.kill()
            cluster.leader().insist("cluster", "resume")
            assert (answered(first), answered(second), count(a)) == (1999, 2999, 2999)
    b.kill()
    with a.stream() as s:
        s.send(client_frame(4, wire.Subscribe(known={"sources": ["a"], "trades": bytes(32)}).SerializeToString()))
        assert "may lack committed trades" in s.next().error.message
    with sending(a, "A-trades-2.csv", day(range(3000, 3001)), "--give-up", "0", "--retry", "1") as p:
        assert p.wait(WAIT_S) == 1
    cluster.stop()
