"""test_function_addresses.py - a function has several addresses, some of which fail; and its calls are counted."""
import json
import socket
import urllib.request

import pytest

from flow_rig import Functions, catch, flow, machine, reply, retry, task, throw
from rule_rig import put, reaches, send
from sluice_node import Node, expect, expect_equal, free_port, wait_until
from target_servers import Refusing

GO_ON = {"cut": "cut", "missing": 404, "full": 429, "proxy": 502, "closed": 503}
STAY = {"thrown": throw("Bad"), "refused": 400, "broken": 500, "gateway": 504, "late": "never",
        "half": reply(b"{}", Connection="close").replace(b"Content-Length: 2", b"Transfer-Encoding: chunked")}


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node, first, second, http_port
    with Functions() as first, Functions() as second, Refusing() as nobody, Refusing() as silent:
        silent.socket.listen(0)
        with socket.create_connection(("127.0.0.1", silent.port)):  # fills its backlog
            http_port, gone = free_port(), "http://127.0.0.1:%d" % nobody.port
            functions = {"*": {"lambda": [first.base, second.base + "/"]},
                         "stopped": {"http": [gone, "http://127.0.0.1:%d" % silent.port, second.base + "/stopped"]},
                         "nowhere": {"lambda": [gone, gone + "/too"]},
                         "foreign": {"lambda": [first.base, "http://127.0.0.9:%d" % nobody.port]}}
            node = Node(rules__functions=json.dumps(functions), rules__hosts="[127.0.0.1]",
                        http__listen="127.0.0.1:%d" % http_port)
            node.start()
            yield
            node.stop()


def metrics():
    with urllib.request.urlopen("http://127.0.0.1:%d/metrics" % http_port) as answer:
        return dict(x.rsplit(" ", 1) for x in answer.read().decode().splitlines())


def counts(function, *more):
    m = metrics()
    return [float(m['sluice_function_%s{function="%s"}' % (name, function)])
            for name in more or ("calls_total", "errors_total", "failovers_total")]


def start(function, n=1, **more):
    put(node, function, function, flow(machine(Call=task(function, Retry=retry(attempts=0), **more))))
    send(node, function, range(n))


def test_stopped():
    """a stopped server and a silent host cost no attempt"""
    start("stopped", 50)
    reaches(node, "stopped", delivered=50, failedAttempts=0, state="ok")
    expect_equal([len(second.of("stopped")), *counts("stopped")[:2]], [50, 50, 0], "calls")


def test_which_calls_go_on():
    """a failure of the server sends the call on with its key, and one of the function does not"""
    for name, answer in {**GO_ON, **STAY}.items():
        first.does[name] = lambda _, a=answer: a
        start(name, **({"TimeoutSeconds": 1} if name == "late" else {}))
    start("nowhere")
    for name in GO_ON:
        reaches(node, name, delivered=1, failedAttempts=0)
        expect_equal([c.key for c in second.of(name)], [c.key for c in first.of(name)], name)
        expect_equal(counts(name), [1, 0, 1], name)
    for name in (*STAY, "nowhere"):
        reaches(node, name, deadLetters=1)
        expect_equal((second.of(name), counts(name)), ([], [1, 1, name == "nowhere"]), name)
    expect(counts("late", "duration_seconds_sum")[0] > 0.9, "the duration")
    send(node, "late", [1])
    wait_until(lambda: second.of("late"), "the address that hangs is avoided")


def test_shared_and_caught():
    """addresses share the calls, and a failure that a Catch handles is counted"""
    first.does["busy"] = second.does["busy"] = lambda c: first.held() or int(c.payload["id"]) < 3 and throw("Bad")
    put(node, "busy", "busy", flow(machine(Call=task("busy", Catch=catch("Undo")), Undo=task("undo"))))
    send(node, "busy", range(10))
    wait_until(lambda: len(first.of("busy")) == len(second.of("busy")) == 5, "each has half of the calls")
    first.gate.set()
    expect_equal(reaches(node, "busy", delivered=10)["executions"]["caught"], 3, "caught")
    expect_equal([counts("busy"), counts("undo")], [[10, 3, 0], [3, 0, 0]], "calls")
    m = metrics()
    expect_equal([m["sluice_execution_failures_caught_total"],
                  m['sluice_function_duration_seconds_bucket{function="busy",le="+Inf"}']], ["3", "10"], "metrics")


def test_every_host_is_checked():
    """rules.hosts has to allow the later addresses, too"""
    done = put(node, "foreign", "foreign", flow(machine(Call=task("foreign"))), code=None)
    expect(b"rules.hosts" in done.stderr, done)
