"""test_flows_limits.py - flows on a node that runs out of log, disk, descriptors or memory."""
import json
import os
import shutil

import pytest

from flow_rig import Functions, flow, machine, task, throw
from rule_rig import ingestion_id, lines, put, reaches, send
from sluice_node import WORK, Node, expect, expect_equal, wait_until

OUTPUTS = {"on_success": {"log": "result"}, "pattern": {"type": ["trade"], "source": ["feed"]}}


@pytest.fixture(autouse=True)
def functions():
    global server
    with Functions() as server:
        yield


def node_of(name, **keys):
    return Node(name, rules__functions=json.dumps({"*": {"lambda": server.base}}), **keys)


def index_of(node, source, number):
    return int(ingestion_id(node, source, number).split("-")[1])


def test_retention_passes_an_execution():
    """the offset stays at an execution, which ends as usual; if a stop cuts it off, the rule counts the loss"""
    def prune_under(number):
        server.gate.clear()
        send(node, "feed", [number])
        send(node, "other", range(number * 2000, number * 2000 + 2000), padding=700)
        send(node, "feed", [number + 1])
        held, later = index_of(node, "feed", number), index_of(node, "feed", number + 1)
        expect_equal(reaches(node, "kept", delivered=number + 1)["nextIndex"], held, "the rule's offset")
        node.insist("log", "prune", "--before", str(later), "--yes")
        wait_until(lambda: node.status().first_index > held, "the event is removed")

    server.does["work"] = lambda c: server.held() if int(c.payload["id"]) % 2 == 0 else None
    with node_of("pruned", log__segment_bytes="1MiB") as node:
        node.set("type.result", "64")
        put(node, "kept", "feed", flow(machine(A=task("work"))), **OUTPUTS)
        prune_under(0)
        server.gate.set()
        reaches(node, "kept", delivered=2, skips=0, state="ok")
        expect_equal([x["extra"]["id"] for x in lines(node, "query", "--type", "result", "--symbol",
                                                      server.calls[0].payload["symbol"])], ["0"], "the output")
        prune_under(2)
        node.stop()
        node.start()
        expect("forgot" in reaches(node, "kept", skips=1)["error"], "the loss")
        send(node, "feed", [5])
        reaches(node, "kept", delivered=4, deadLetters=0)
        expect_equal([c.payload["id"] for c in server.calls], list("01235"), "calls")


def test_a_dead_letter_whose_event_is_removed():
    """it cannot be redriven, and the rule goes on"""
    server.does["work"] = lambda c: server.held() or throw("Bad") if c.payload["id"] == "0" else None
    with node_of("letter", log__segment_bytes="1MiB") as node:
        put(node, "fails", "feed", flow(machine(A=task("work"))))
        send(node, "feed", [0])
        wait_until(lambda: server.calls, "the call")
        held = index_of(node, "feed", 0)
        send(node, "other", range(2000), padding=700)
        node.insist("log", "prune", "--before", str(index_of(node, "other", 1999)), "--yes")
        wait_until(lambda: node.status().first_index > held, "the event is removed")
        server.gate.set()
        reaches(node, "fails", failed=1, deadLetters=0)
        send(node, "feed", [1])
        reaches(node, "fails", delivered=1, state="ok")


def test_outputs_wait_on_a_full_disk():
    """they use up no attempts, as those of a rule with its own `retry` do; all are stored once there is room"""
    if shutil.disk_usage(WORK).free >= 1 << 40:
        pytest.skip("log.disk_free_bytes_min cannot make so large a disk full")
    with node_of("full") as node:
        node.set("type.result", "64")
        send(node, "feed", range(10))
        node.stop()
        keys = node.keys
        node.configure({**keys, "log.disk_free_bytes_min": "1024GiB"})
        node.start()
        output = {"log": "result", "retry": {"interval": "1ms", "backoff": 1}, "breaker": {"failures": 0}}
        rule = {**OUTPUTS, "on_success": output, "target": flow(machine(A=task("work")))}
        for name, more in (("waits", {}), ("impatient", {"retry": {"attempts": 2}})):
            node.insist("rule", "set", name, "--file", "-", "--from", "first", text=json.dumps(rule | more).encode())
        reaches(node, "impatient", deadLetters=10)
        shown = wait_until(lambda: (s := reaches(node, "waits"))["failedAttempts"] > 50 and s, "many attempts")
        expect("disk_full" in shown["error"], shown)
        expect_equal([shown["executions"]["succeeded"], shown["delivered"], shown["failed"]], [10, 0, 0], "counts")
        node.stop()
        node.configure(keys)
        node.start()
        reaches(node, "waits", delivered=10, deadLetters=0)
        expect_equal(len(lines(node, "query", "--source", "sluice.rule.waits")), 10, "outputs")


def test_names_from_events_take_few_descriptors():
    """each name is another function of "*", and all of them get their turn"""
    server.answer = lambda request: server.held() or server.serve(request)
    node = node_of("names")
    node.start(["prlimit", "--nofile=1024"])
    put(node, "names", "feed", flow(machine(A=task("", Parameters={"FunctionName.$": "$.id"}))))
    send(node, "feed", range(400))
    started = wait_until(lambda: (n := reaches(node, "names")["executions"]["started"]) >= 256 and n, "calls wait")
    expect(started <= 256 + 1024 // 16 + 32 and len(os.listdir("/proc/%d/fd" % node.process.pid)) < 300, started)
    server.gate.set()
    reaches(node, "names", delivered=400, failedAttempts=0)
    node.stop()


def large(**first):
    """Its Map holds 40 copies of 100 KB, for minutes."""
    items = {"Type": "Map", "ItemsPath": "$.items", "ItemSelector": {"text.$": "$.text", "n.$": "$$.Map.Item.Index"},
             "ItemProcessor": machine(Hold={"Type": "Wait", "Seconds": 200, "End": True}), "End": True}
    grow = {"Type": "Pass", "Result": {"text": "x" * 100000, "items": [0] * 40}, "Next": "Items"}
    path = os.path.join(WORK, "large.json")
    with open(path, "w", encoding="utf-8") as f:
        json.dump(machine(**first, Grow=grow, Items=items), f)
    return "--pattern", "all", "--target", "flow:" + path


def test_memory():
    """large executions keep others from starting; if they grow only later, some fail"""
    with node_of("memory") as node:
        send(node, "feed", range(150))
        node.insist("rule", "set", "early", *large(), "--from", "first")
        wait_until(lambda: any(x["outcome"] == "running" for x in lines(
            node, "rule", "trace", ingestion_id(node, "feed", 20), code=None)), "they have waited for a second")
        shown = reaches(node, "early", failed=0)["executions"]
        expect(shown["started"] < 64, shown)
        node.insist("rule", "delete", "early", "--force", "--yes")

        server.does["work"] = server.held
        node.insist("rule", "set", "late", *large(First=task("work", Next="Grow")), "--from", "first")
        wait_until(lambda: reaches(node, "late")["executions"]["started"] == 150, "all have begun")
        server.gate.set()
        error = wait_until(lambda: reaches(node, "late").get("error"), "one has failed")
        expect("States.DataLimitExceeded: the rule's executions hold more than 512 MiB" in error, error)
