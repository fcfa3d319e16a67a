"""test_follow_python.py - the cases of tests/e2e/queries/test_follow.py for the Python package, which needs pyarrow."""
import inspect
import json
import os
import subprocess
from typing import Any

import pytest

import programs
import test_follow  # type: ignore[import]  # only conftest.py knows the folders of tests/e2e
from follow_rig import Program, http_address, store, trade
from sluice_cluster import Cluster
from sluice_node import ROOT, Node, free_port

ENV = {"PYTHONPATH": os.path.join(ROOT, "userspace/python"), "PYTHONDONTWRITEBYTECODE": "1"}
node = test_follow.node
globals().update({name: case for name, case in vars(test_follow).items()
                  if name.startswith("test_") and "reader" in inspect.signature(case).parameters})


class Python(Program):
    def start(self, address: Any) -> None:
        self.run([programs.python(), os.path.join(os.path.dirname(__file__), "follow_reader.py"),
                  "http://%s:%d" % address, json.dumps(self.options)], ENV)


@pytest.fixture
def reader() -> Any:
    return Python


def test_python_moves_to_another_node() -> None:
    cluster = Cluster("moves", 3, tls=False)
    for member in cluster:
        member.configure(member.keys | {"http.listen": "127.0.0.1:%d" % free_port()})
    cluster.start()
    cluster.init()

    class Mover(Python):
        def address(self, node: Node) -> Any:
            return "127.0.0.1:%d,http://127.0.0.1" % http_address(node)[1], http_address(cluster[2])[1]

    store(cluster.lead(cluster[3]), trade(1, "A", test_follow.T))
    with Mover(cluster[1], {}) as events, Mover(cluster[1], {"bars": "1m"}) as bars:
        events.has(1)
        test_follow.catch_up(bars, cluster[3])
        cluster[1].kill()
        store(cluster[3], trade(2, "A", test_follow.T))
        events.has(2)
        test_follow.catch_up(bars, cluster[3])
    assert events.ids() == ["1", "2"] and [row["state"] for row in bars.rows] == ["closed", "revised"]
    for member in cluster.running():
        member.kill()


SESSION = """
import sys, sluice
client = sluice.Client(sys.argv[1])
def refused(call, why):
    try:
        call()
    except sluice.RequestError as e:
        return why in str(e)
empty = client.bars("NONE", follow=True)
first = next(empty.iter_pandas())
assert len(first) == 0 and "state" in first and empty.is_live and empty.position
assert refused(empty.to_pandas, "has no end") and refused(empty.__arrow_c_stream__, "has no end")
assert refused(lambda: next(client.query(with_quote=True, follow=True).iter_arrow()), "only plain events")
assert refused(lambda: next(client.latest(follow=True).iter_arrow()), "no parameter 'follow'")
events = client.query(follow=True)
assert next(events.iter_arrow())["id"].to_pylist() == ["1"]
sluice.Client(sys.argv[2]).send({"id": "2", "time": "2024-03-18T14:00Z", "symbol": "A", "price": 1, "size": 1},
                                source="feed", history=True)
for answer in (client.query(follow=True, after=events.position), events):
    assert next(batch for batch in answer.iter_arrow() if len(batch))["id"].to_pylist() == ["2"]
"""


@pytest.mark.parametrize("python", [programs.python, programs.oldest_python])
def test_a_new_loop_continues_at_the_position(node: Node, python: Any) -> None:
    store(node, trade(1, "A", test_follow.T))
    subprocess.run([python(), "-c", SESSION, "http://%s:%d" % http_address(node), "127.0.0.1:%d" % node.port],
                   env=os.environ | ENV, check=True, timeout=120)
