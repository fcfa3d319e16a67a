"""test_outages.py - an outage of a target or a function delays events and gives none up, while a bad event still ends
as a dead letter, and a stated retry limit is kept.
"""
import json
import os
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from typing import Any

import pytest

from flow_rig import Functions, catch, flow, machine, reply, retry, task
from rule_rig import QUICK, ids, in_file, lines, put, reaches, send
from sluice_node import WORK, Node, expect, expect_equal, free_port, wait_until
from target_servers import Kafka, Nats, Request, Smtp, Webhook

OUT = os.path.join(WORK, "out")
HASTY: dict[str, Any] = {"retry": {"interval": "1ms", "backoff": 1}, "breaker": {"pause": "10ms"}}
LATE_PORT = free_port()
FAILURES = 8  # more than the attempts, and than the breaker needs
Outage = tuple[dict[str, Any], Callable[[], object]]


@pytest.fixture(scope="module")
def server() -> Functions:
    return Functions()


@pytest.fixture(scope="module")
def node(server: Functions) -> Node:
    os.mkdir(OUT)
    functions = {"late": {"http": "http://127.0.0.1:%d/late" % LATE_PORT}, "*": {"lambda": server.base}}
    one = Node(rules__files_dir=OUT, rules__functions=json.dumps(functions))
    one.start()
    return one


@pytest.fixture
def stack(node: Node, server: Functions) -> Iterator[ExitStack]:
    with ExitStack() as servers:
        yield servers
        for rule in node.json("rule", "list"):
            node.insist("rule", "delete", rule["name"], "--force", "--yes")
    server.calls.clear()
    server.does.clear()


def outlasts(node: Node, name: str, mend: Callable[[], object], failures: int = FAILURES, events: int = 3) -> None:
    send(node, name, range(events))
    wait_until(lambda: reaches(node, name)["failedAttempts"] >= failures, "many attempts have failed")
    shown = reaches(node, name)
    expect(shown["state"] != "ok" and shown["failed"] == 0, shown)
    mend()
    reaches(node, name, delivered=events, failed=0, deadLetters=0, state="ok")


def webhook(stack: ExitStack) -> Outage:
    port = free_port()
    return {"webhook": "http://127.0.0.1:%d/" % port}, lambda: stack.enter_context(Webhook(port=port))


def mail(stack: ExitStack) -> Outage:
    smtp = stack.enter_context(Smtp())
    smtp.script.extend(["451 later"] * 100000)
    target = {"mail": smtp.url, "tls": False, "wait": "0s", "from": "a@example.org", "to": "b@example.org"}
    return target, smtp.script.clear


def file(stack: ExitStack) -> Outage:
    os.mkdir(os.path.join(OUT, "blocked"))
    return {"file": "blocked"}, lambda: os.rmdir(os.path.join(OUT, "blocked"))


def sluice(kind: str, stack: ExitStack) -> Outage:
    other = Node(kind)
    stack.callback(other.stop)
    return {kind: "127.0.0.1:%d" % other.port}, other.start


def nats(stack: ExitStack) -> Outage:
    broker = stack.enter_context(Nats())
    broker.close()
    return {"nats": broker.url, "subject": "events.{{symbol}}"}, broker.start


def kafka(stack: ExitStack) -> Outage:
    broker = stack.enter_context(Kafka())
    broker.mock("broker_set_down", 1)
    return {"kafka": broker.address, "topic": "events"}, lambda: broker.mock("broker_set_up", 1)


KINDS: dict[str, Callable[[ExitStack], Outage]] = {
    "webhook": webhook, "mail": mail, "file": file, "nats": nats, "kafka": kafka,
    "tcp": lambda stack: sluice("tcp", stack), "udp": lambda stack: sluice("udp", stack)}


@pytest.mark.parametrize("kind", KINDS)
def test_a_target_of_any_kind_gets_all_events_after_its_outage(kind: str, node: Node, stack: ExitStack) -> None:
    target, mend = KINDS[kind](stack)
    put(node, kind, kind, target, **HASTY)
    outlasts(node, kind, mend)


@pytest.mark.parametrize("status", [401, 429, 502, 503, 504])
def test_a_status_of_an_outage_uses_no_attempts(status: int, node: Node, stack: ExitStack) -> None:
    hook, name = stack.enter_context(Webhook()), "status%d" % status
    hook.answer = status
    put(node, name, name, {"webhook": hook.url}, **HASTY)
    outlasts(node, name, lambda: setattr(hook, "answer", 200), failures=30)


@pytest.mark.parametrize("silence", ["never", "cut"])  # a frozen server; a TCP proxy without its backend
def test_a_silent_webhook_uses_no_attempts(silence: str, node: Node, stack: ExitStack) -> None:
    hook = stack.enter_context(Webhook())
    hook.answer = silence
    put(node, silence, silence, {"webhook": hook.url}, retry={**HASTY["retry"], "timeout": "300ms"},
        breaker=HASTY["breaker"])
    outlasts(node, silence, lambda: setattr(hook, "answer", 200))


def test_a_compensation_outlasts_an_outage(node: Node, stack: ExitStack) -> None:
    hook, undo = stack.enter_context(Webhook()), stack.enter_context(Webhook())
    hook.answer = 400
    undo.script.extend([503] * FAILURES)
    put(node, "undone", "undone", {"webhook": hook.url}, on_failure={"webhook": undo.url}, **HASTY)
    send(node, "undone", [1])
    reaches(node, "undone", compensated=1, deadLetters=1)


def test_stated_attempts_are_kept_in_an_outage(node: Node, stack: ExitStack) -> None:
    put(node, "stated", "stated", webhook(stack)[0], retry={"attempts": 2, **QUICK})
    send(node, "stated", [1])
    reaches(node, "stated", deadLetters=1, failedAttempts=2)


def test_a_bad_event_does_not_block_its_symbol(node: Node, stack: ExitStack) -> None:
    hook, name = stack.enter_context(Webhook()), "bad"
    hook.answer = lambda request: 500 if json.loads(request.body)["id"] == "0" else 200
    put(node, name, name, {"webhook": hook.url}, **HASTY)
    send(node, name, [0, 50])
    reaches(node, name, delivered=1, deadLetters=1)


def gives_up_only_the_first(node: Node, name: str) -> None:
    """Sends event 0, and then others until there is a dead letter."""
    def has_given_up() -> bool:
        send(node, name, [next(others)])
        return bool(reaches(node, name)["deadLetters"])

    others = iter(range(1, 1000000))
    send(node, name, [0])
    wait_until(has_given_up, "the bad event is a dead letter")
    expect_equal(ids(x["event"] for x in lines(node, "deadletter", "list")), [0], "dead letters")


@pytest.mark.parametrize("silence, timeout", [(502, "1h"), ("cut", "1h"), ("never", "1s")])
def test_silence_counts_while_other_events_get_through(
        silence: int | str, timeout: str, node: Node, stack: ExitStack) -> None:
    def answer(request: Request) -> int | str:
        return silence if json.loads(request.body)["id"] == "0" else 200

    hook, name = stack.enter_context(Webhook()), "silent-%s" % silence
    hook.answer = answer
    put(node, name, name, {"webhook": hook.url}, retry={"interval": "600ms", "backoff": 1, "timeout": timeout})
    gives_up_only_the_first(node, name)


def test_a_subject_that_no_stream_covers_is_a_bad_event(node: Node, stack: ExitStack) -> None:
    broker = stack.enter_context(Nats(subjects=["events.SYM1"]))
    put(node, "uncovered", "uncovered", {"nats": broker.url, "subject": "events.{{symbol}}", "batch": 1}, **HASTY)
    send(node, "uncovered", [0, 1])
    reaches(node, "uncovered", delivered=1, deadLetters=1)


def test_a_flow_waits_for_its_function_beyond_its_time_limit(node: Node, server: Functions, stack: ExitStack) -> None:
    def mend() -> None:
        wait_until(lambda: reaches(node, "late")["executions"]["started"] > 3, "an execution has begun again")
        stack.enter_context(Webhook(port=LATE_PORT))

    definition = {**machine(First=task("first", Next="Late"), Late=task("late", TimeoutSeconds=1)), "TimeoutSeconds": 3}
    put(node, "late", "late", flow(definition), breaker={"pause": "2s"})
    outlasts(node, "late", mend, failures=4)
    expect_equal(len({call.key for call in server.of("first")}), 3, "keys of the calls before the outage")


def test_a_flow_waits_for_a_busy_function_and_for_the_target_of_a_task(
        node: Node, server: Functions, stack: ExitStack) -> None:
    def mend() -> None:
        server.does.clear()
        mend_task()

    target, mend_task = webhook(stack)
    server.does["busy"] = lambda _: reply(b"", 503)
    branches = [machine(Busy=task("busy")), machine(Post=task("post"))]
    definition = machine(Both={"Type": "Parallel", "Branches": branches, "End": True})
    put(node, "busy", "busy", flow(definition, tasks={"post": target}), breaker={"pause": "10ms"})
    outlasts(node, "busy", mend)


@pytest.mark.parametrize("silence", ["never", "cut"])
def test_a_flow_waits_for_a_silent_function(silence: str, node: Node, server: Functions, stack: ExitStack) -> None:
    name = "thawed-" + silence
    server.does["frozen"] = lambda _: silence
    put(node, name, name, flow(machine(Frozen=task("frozen", TimeoutSeconds=1))), breaker={"pause": "10ms"})
    outlasts(node, name, server.does.clear, failures=12)


@pytest.mark.parametrize("limit_s", [300, 4])  # 4: the execution's time ends before the third timeout
def test_a_call_that_hangs_while_others_get_through_fails_its_execution(
        limit_s: int, node: Node, server: Functions, stack: ExitStack) -> None:
    name = "hangs-%d" % limit_s
    server.does["hangs"] = lambda call: "never" if call.payload["id"] == "0" else None
    put(node, name, name, flow({**machine(Hangs=task("hangs", TimeoutSeconds=1)), "TimeoutSeconds": limit_s}))
    gives_up_only_the_first(node, name)


def test_a_flow_keeps_its_own_retry_and_catch(node: Node, server: Functions, stack: ExitStack) -> None:
    server.does["busy"] = lambda _: reply(b"", 503)
    put(node, "retried", "handled", flow(machine(Busy=task("busy", Retry=retry()))))
    inner = {"Type": "Parallel", "Branches": [machine(Busy=task("busy"))], "Catch": catch("Other"), "End": True}
    put(node, "caught", "handled", flow(machine(Inner=inner, Other={"Type": "Pass", "End": True})),
        on_success={"file": "caught"})
    send(node, "handled", [1])
    reaches(node, "retried", deadLetters=1, failedAttempts=2)
    reaches(node, "caught", delivered=1, failedAttempts=1)
    expect_equal(in_file(node, "caught")[0]["error"]["Error"], "Lambda.ServiceException", "the caught error")


def test_a_call_that_is_cut_while_others_get_through_fails_its_execution(
        node: Node, server: Functions, stack: ExitStack) -> None:
    server.does["fragile"] = lambda call: "cut" if call.payload["id"] == "0" else None
    put(node, "fragile", "fragile", flow(machine(Fragile=task("fragile"))))
    gives_up_only_the_first(node, "fragile")
