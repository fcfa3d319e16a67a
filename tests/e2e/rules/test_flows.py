"""test_flows.py - one node runs state machines as the targets of rules, against functions that answer well, late, with
errors or with nonsense.
"""
import base64
import collections
import hashlib
import itertools
import json
import os
import re
import time
import urllib.request

import botocore.auth
import botocore.awsrequest
import botocore.credentials
import pytest

from flow_rig import Functions, catch, execution, flow, machine, reply, retry, saga, task, throw
from pages import blocks, shell
from rule_rig import in_file, ingestion_id, lines, put, reaches, send
from sluice_node import ROOT, WORK, Node, Stream, ev, expect, expect_equal, free_port, trade, wait_until
from target_servers import Certificates, Refusing, Webhook

OUT, SECRETS = os.path.join(WORK, "out"), os.path.join(WORK, "secrets")
KEY_ID, SECRET, TOKEN = "AKIDSLUICETEST", "a-secret-of-the-test", "the-token-of-the-test"
SESSION = "madeUpForThe/testOfSessions+withSigns=="
NO_BREAKER = {"failures": 0}


def write(path, text):
    with open(path, "w", encoding="utf-8") as f:
        f.write(text)
    return path


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node, server, secure, nobody, http_port
    os.mkdir(OUT)
    os.mkdir(SECRETS)
    pki = Certificates()
    server, secure, nobody, http_port = Functions(), Functions(pki.context()), Refusing(), free_port()
    write(os.path.join(SECRETS, "aws"),
          "[default]\naws_access_key_id = %s\naws_secret_access_key = %s\n" % (KEY_ID, SECRET))
    write(os.path.join(SECRETS, "session"), "[default]\naws_access_key_id = %s\naws_secret_access_key = %s\n"
                                            "aws_session_token = %s\n" % (KEY_ID, SECRET, SESSION))
    write(os.path.join(SECRETS, "token"), TOKEN + "\n")
    os.link(pki.ca, os.path.join(SECRETS, "ca"))
    functions = {name: {"lambda": server.base} for name in ("check", "score", "file", "undo", "odd", "slow", "flaky")}
    functions.update({
        "plain": {"http": server.base + "/plain", "token": "token"},
        "narrow": {"lambda": server.base, "concurrency": 2},
        "brief": {"lambda": server.base, "timeout_ms": 2000},  # a timeout while it connects is another error
        "arn:aws:lambda:eu-west-1:123456789012:function:signed": {"lambda": secure.base, "region": "eu-west-1",
                                                                  "credentials": "aws", "ca": "ca"},
        "only:prod": {"lambda": server.base},
        "session": {"lambda": secure.base, "region": "eu-west-1", "credentials": "session", "ca": "ca"},
        "untrusted": {"lambda": secure.base},
        "gone": {"lambda": "http://127.0.0.1:%d" % nobody.port},
        "foreign": {"http": "https://functions.invalid/"},
        "keyless": {"http": server.base, "token": "missing"}})
    node = Node(rules__files_dir=OUT, rules__secrets_dir=SECRETS, rules__functions=json.dumps(functions),
                http__listen="127.0.0.1:%d" % http_port)
    node.start()
    node.insist("config", "set", "type.result", "64")


@pytest.fixture(autouse=True)
def fresh():
    server.calls.clear()
    server.does.clear()
    server.gate.clear()
    yield
    server.gate.set()
    for rule in node.json("rule", "list"):
        node.insist("rule", "delete", rule["name"], "--force", "--yes")


def number_of(call):
    return int(call.payload["id"])


def steps_of(line):
    return [(s["state"], s["step"]) for s in line["steps"]]


def metrics():
    with urllib.request.urlopen("http://127.0.0.1:%d/metrics" % http_port) as answer:
        return dict(x.rsplit(" ", 1) for x in answer.read().decode().splitlines() if x.startswith("sluice_execution"))


def test_a_file_runs_as_it_is():
    """the envelope goes in, answers are passed on and joined, and the output becomes an event that can be queried"""
    write(os.path.join(WORK, "saga.json"), json.dumps(saga(), indent=1))
    rule = {"name": "saga", "target": {"flow": "saga.json"}, "on_success": {"log": "result"},
            "pattern": {"detail-type": ["market.event"], "detail": {"type": ["trade"], "source": ["saga"]}}}
    node.insist("rule", "set", "--file", write(os.path.join(WORK, "saga.yaml"), json.dumps(rule)))
    server.does.update(check=lambda c: reply({**c.payload, "checked": True}), file=lambda c: reply(b"1.10"),
                       score=lambda c: reply({"score": int(c.payload["detail"]["id"]), "saw": c.payload["checked"]}))
    send(node, "saga", range(20))
    shown = reaches(node, "saga", delivered=20)
    expect_equal([shown["executions"][k] for k in ("started", "succeeded", "failed")], [20, 20, 0], "executions")
    expect_equal((len(server.calls), len({c.key for c in server.calls})), (60, 60), "calls, and their keys")
    expect_equal(server.of("check")[0].payload["source"], "market.data", "the envelope")
    found = node.cli("query", "--type", "result", "--where", '{"extra": {"output": {"score": [7]}}}', "--json").stdout
    expect(b'{"output":[{"score":7,"saw":true},1.10]}' in found, found)
    expect_equal(json.loads(found)["attributes"]["parent"], ingestion_id(node, "saga", 7), "the original")

    line = execution(node, "saga", 7, "succeeded")
    expect_equal(steps_of(line)[:4] + steps_of(line)[-1:],
                 [("Check", "entered"), ("Check", "called"), ("Check", "exited"), ("Both", "entered"),
                  ("Both", "exited")], "the states")
    expect(line["steps"][3]["input"]["checked"] and line["steps"][-1]["output"][0]["score"] == 7, line)
    said = node.cli("rule", "trace", ingestion_id(node, "saga", 7)).stdout.decode()
    expect(all(x in said for x in ("saga: succeeded after", "[1] File: exited; output 1.10", "sluice.rule.saga")), said)
    m = metrics()
    expect_equal([m["sluice_" + k] for k in ("executions_started_total", "executions_succeeded_total",
                                             "executions_failed_total",
                                             'execution_duration_seconds_bucket{le="+Inf"}')],
                 ["20", "20", "0", "20"], "metrics")
    expect(float(m["sluice_execution_duration_seconds_sum"]) > 0, m)
    expect(b"unchanged" in node.cli("rule", "set", "--file", os.path.join(WORK, "saga.yaml")).stdout, "the same file")


def test_the_page():
    """the commands and configurations of docs/rules/flows.md work as written"""
    with open(os.path.join(ROOT, "docs/rules/flows.md"), encoding="utf-8") as f:
        page = f.read().replace("http://localhost:9001", server.base)
    first, second, _ = blocks(page, "yaml")
    own = Node("page")
    with open(own.config, "a", encoding="utf-8") as f:
        f.write(first)
    with own:
        commands, _, query = blocks(page.replace("sluice send", "sluice send --address 127.0.0.1:%d" % own.port), "sh")
        export = "export SLUICE_SOCKET=%s\n" % own.socket
        shell(export + commands, ROOT, ["market is set"])
        reaches(own, "market", delivered=len(lines(own, "query", "--type", "trade")), deadLetters=0)
        shell(export + query, ROOT, ["sluice.rule.market"])
        own.cli("config", "check", write(os.path.join(WORK, "second.yaml"), second))


def test_refusals():
    """a rule is refused with the place of its mistake, or with the name of what the configuration lacks"""
    def refused(code, words, target, **keys):
        said = put(node, "bad", "bad", target, code=code, **keys).stderr.decode()
        expect(words in said, said)
    path = write(os.path.join(WORK, "bad.json"), json.dumps(machine(A=task("check"), Lost=task("check")), indent=1))
    said = node.cli("rule", "set", "bad", "--pattern", "all", "--target", "flow:" + path, code=2).stderr.decode()
    expect(re.search(r"bad.json:\d\d:\d+: .*Lost", said), said)
    refused(4, "the state B: rules.functions of the configuration has no function nowhere",
            flow(machine(A=task("check", Next="B"), B=task("nowhere"))))
    refused(4, "rules.hosts does not allow the host functions.invalid", flow(machine(A=task("foreign"))))
    refused(4, 'the secret "missing"', flow(machine(A=task("keyless"))))
    for function, more in (("only:dev", {}), ("only", {}), ("only:prod", {"Qualifier": "dev"})):
        state = task(function)
        state["Parameters"].update(more)
        refused(4, "has no function only", flow(machine(A=state)))
    for more in ({"Qualifier": "prod"}, {"Qualifier.$": "$.id"}):
        put(node, "good", "good", flow(machine(A=task("", Parameters={"FunctionName": "only", **more}))))
    refused(2, "its webhook needs batch: 1", flow(saga(), tasks={"file": {"webhook": server.url, "batch": 2}}))
    refused(2, "no task of the flow calls chek", flow(saga(), tasks={"chek": {"file": "x"}}))
    refused(2, "only the key target can have a flow", {"file": "x"}, on_success=flow(saga()))
    refused(4, "this would be a loop", flow(saga()), on_success={"log": "result"})
    refused(4, "this would be a loop", flow(saga(), tasks={"undo": {"log": "result"}}))


def test_a_long_definition():
    """a state machine that is longer than a rule may be is kept compressed"""
    states = {"S%d" % n: {"Type": "Pass", "Result": n, "ResultPath": "$.n", "Next": "S%d" % (n + 1)}
              for n in range(600)}
    path = write(os.path.join(WORK, "long.json"), json.dumps(machine(**states, S600=task("check"))))
    node.insist("rule", "set", "long", "--pattern", '{"source": ["long"]}', "--target", "flow:" + path)
    node.insist("rule", "set", "long", "--rate", "1000")
    send(node, "long", [0])
    line = execution(node, "long", 0, "succeeded")
    expect_equal(server.of("check")[0].payload["n"], 599, "the last state's input")
    expect_equal(len(line["steps"]) + line["stepsLeftOut"], 1203, "steps")
    expect(line["stepsLeftOut"] > 0 and "cutFromBytes" in line["steps"][-1], "the trace is bounded")
    shown = node.cli("rule", "show", "long").stdout.decode()
    expect_equal(json.loads(shown.partition("\nflow  ")[2]), machine(**states, S600=task("check")), "the flow")
    expect(max(map(len, shown.splitlines())) < 160, shown[:2000])


ANSWERS = [
    ("odd", throw("TypeError"), "TypeError"),
    ("odd", reply(b"boom", X_Amz_Function_Error="Unhandled"), "Lambda.Unknown"),
    ("odd", reply(b"", 429), "Lambda.TooManyRequestsException"),
    ("odd", reply(b"{}", 500), "Lambda.ServiceException"),
    ("odd", reply(b"{}", 404, X_Amzn_ErrorType="ResourceNotFoundException:http://x"),
     "Lambda.ResourceNotFoundException"),
    ("odd", reply(b"{}", 403, X_Amzn_ErrorType="AccessDeniedException"), "Lambda.AWSLambdaException"),
    ("odd", reply(b"<html>\xff\x00"), "Sluice.InvalidResult"),
    ("odd", reply("x" * (256 << 10)), "States.DataLimitExceeded"),
    ("odd", b"no HTTP at all\r\n\r\n", "Lambda.SdkClientException"),
    ("odd", "cut", "Lambda.SdkClientException"),
    ("brief", "never", "States.Timeout"),
    ("gone", None, "Lambda.SdkClientException"),
    ("untrusted", None, "Lambda.SdkClientException"),
    ("nowhere", None, "Lambda.ResourceNotFoundException"),
    ("plain", reply({"errorType": "OutOfStock"}, 500), "OutOfStock"),
    ("plain", reply(b"\x1b[2J bad token " + TOKEN.encode(), 401), "States.Http.StatusCode.401"),
    ("plain", reply(b"", 503), "Lambda.ServiceException"),
    ("plain", reply(b"", 302, Location="/check"), "States.Http.StatusCode.302"),
]


def test_errors_have_lambdas_names():
    """each way in which a call can fail gives its own error, which a Catch passes on"""
    named = {"Parameters": {"FunctionName.$": "$.name", "Payload.$": "$"}, "Catch": catch("Undo")}
    definition = machine(Name=task("check", Next="Try"), Try=task("", **named), Undo=task("undo"))
    put(node, "errors", "errors", flow(definition), breaker=NO_BREAKER)
    server.does.update({name: lambda c: ANSWERS[number_of(c)][1] for name in ("odd", "brief", "plain")},
                       check=lambda c: reply({"id": c.payload["id"], "name": ANSWERS[number_of(c)][0]}))
    send(node, "errors", range(len(ANSWERS)))
    reaches(node, "errors", delivered=len(ANSWERS), deadLetters=0, failedAttempts=len(ANSWERS))
    errors = {number_of(c): c.payload["error"] for c in server.of("undo")}
    expect_equal([errors[n]["Error"] for n in range(len(ANSWERS))], [a[2] for a in ANSWERS], "errors")
    expect_equal(json.loads(errors[0]["Cause"])["errorMessage"], "no", "the cause")
    expect_equal(server.of("plain")[0].request.headers["Authorization"], "Bearer " + TOKEN, "the token")
    for n in (6, 15):
        execution(node, "errors", n, "succeeded")
        said = node.cli("rule", "trace", ingestion_id(node, "errors", n)).stdout.decode()
        expect(ANSWERS[n][2] in said and TOKEN not in said and "\x1b" not in said, said)


def test_a_cut_call_is_repeated_once_at_most():
    """also if many other connections are open"""
    put(node, "cut", "cut", flow(machine(A=task("odd", Retry=retry(attempts=0)))))
    server.does["odd"] = lambda c: "cut" if number_of(c) == 10 else server.held()
    send(node, "cut", range(10))
    wait_until(lambda: len(server.calls) == 10, "ten connections are open")
    server.gate.set()
    reaches(node, "cut", delivered=10)
    send(node, "cut", [10])
    expect("Lambda.SdkClientException" in reaches(node, "cut", failed=1)["error"], "the error")
    expect_equal(len(server.calls), 12, "calls")


def test_a_signed_call():
    """Lambda's Invoke is signed as botocore would sign it, and carries the key and the event's trace"""
    put(node, "signed", "signed", flow(machine(A=task("signed:live"))))
    event = ev.Event.FromString(trade("signed", b"0"))
    event.traceparent = bytes(range(1, 25)) + b"\1"
    with Stream(node.port) as s:
        s.batch([event.SerializeToString()])
    reaches(node, "signed", delivered=1)
    request = secure.calls[0].request
    expect_equal(request.path, "/2015-03-31/functions/arn%3Aaws%3Alambda%3Aeu-west-1%3A123456789012%3Afunction%3Asigned"
                               "/invocations?Qualifier=live", "the path")
    names, signature = re.fullmatch("AWS4-HMAC-SHA256 Credential=%s/[0-9]{8}/eu-west-1/lambda/aws4_request, ?"
                                    "SignedHeaders=(.*), ?Signature=(.*)" % KEY_ID,
                                    request.headers["Authorization"]).groups()
    again = botocore.awsrequest.AWSRequest("POST", secure.base + request.path, data=request.body,
                                           headers={n: request.headers[n] for n in names.split(";")})
    again.context["timestamp"] = request.headers["X-Amz-Date"]
    signer = botocore.auth.SigV4Auth(botocore.credentials.Credentials(KEY_ID, SECRET), "lambda", "eu-west-1")
    expect_equal(signature, signer.signature(signer.string_to_sign(again, signer.canonical_request(again)), again),
                 "the signature")
    parent = "00-%s-%s-01" % (bytes(range(1, 17)).hex(), bytes(range(17, 25)).hex())
    expect_equal(request.headers["traceparent"], parent, "the trace")
    expect_equal(json.loads(base64.b64decode(request.headers["X-Amz-Client-Context"])),
                 {"custom": {"idempotencyKey": secure.calls[0].key, "traceparent": parent}}, "the client context")


def test_a_session_token_is_hidden():
    """also if the server's error repeats it with escapes"""
    put(node, "session", "session", flow(machine(A=task("session"))))
    secure.does["session"] = lambda c: reply(b'{"message": "%s or %s"}' % (
        (token := c.request.headers["X-Amz-Security-Token"].encode()), token.replace(b"/", b"\\/")), 403)
    send(node, "session", [0])
    reaches(node, "session", deadLetters=1)
    said = json.dumps([lines(node, "deadletter", "list"), execution(node, "session", 0, "failed"), node.stderr(100)])
    expect("**** or ****" in said and "madeUp" not in said and "OfSessions" not in said, said)


def test_dead_letters():
    """a failed execution is compensated and becomes a dead letter, whose redrive has the same keys"""
    put(node, "dead", "dead", flow(saga(Retry=retry("Again"))), on_failure={"file": "failed"},
        on_success={"file": "done"})
    server.does["check"] = lambda c: throw("Again" if number_of(c) == 0 else "Invalid") if number_of(c) < 3 else None
    send(node, "dead", range(5))
    expect_equal(reaches(node, "dead", delivered=2, deadLetters=3, compensated=3)["executions"]["failed"], 3, "failed")
    expect(all(x["error"].startswith("Check: ") and "id" in x["event"] for x in in_file(node, "failed")), "on_failure")
    expect_equal({x["event"]["id"]: x["attempts"] for x in lines(node, "deadletter", "list")}, {"0": 2, "1": 1, "2": 1},
                 "the attempts of the task that has failed")
    line = execution(node, "dead", 0, "failed")
    expect_equal([(s["step"], s.get("attempt"), s.get("error")) for s in line["steps"][1:]],
                 [("called", 1, None), ("failed", 1, "Again"), ("waiting", None, None), ("called", 2, None),
                  ("failed", 2, "Again")], "the attempts")
    server.does["check"] = lambda c: throw("Invalid") if number_of(c) == 2 else None
    node.insist("deadletter", "redrive", "--all")
    reaches(node, "dead", redriven=2, deadLetters=1, redriving=0, compensated=3)
    execution(node, "dead", 1, "redriven")
    execution(node, "dead", 2, "redrive failed")
    expect_equal(sorted(x[0]["id"] for x in in_file(node, "done")), ["0", "1", "3", "4"], "outputs")
    expect_equal(len({(number_of(c), c.key) for c in server.of("check")}), 5, "keys")


def test_waiting_executions():
    """those that wait take no thread and hold up no others; after a restart only they begin again, with their keys"""
    choice = {"Type": "Choice", "Choices": [{"Variable": "$.id", "StringMatches": "*7", "Next": "Slow"}],
              "Default": "End"}
    put(node, "waits", "waits", flow(machine(A=task("check", Next="B"), B=choice, End={"Type": "Succeed"},
                                             Slow=task("slow", Retry=retry(seconds=200)))))
    server.does["slow"] = lambda c: throw("Later")
    threads = len(os.listdir("/proc/%d/task" % node.process.pid))
    send(node, "waits", range(300))
    first = ingestion_id(node, "waits", 7)
    expect_equal(reaches(node, "waits", delivered=270)["nextIndex"], int(first.split("-")[1]), "the rule's offset")
    expect(len(os.listdir("/proc/%d/task" % node.process.pid)) < threads + 10, "threads")
    wait_until(lambda: steps_of(execution(node, "waits", 7, "running"))[-1] == ("Slow", "waiting"), "the trace so far")
    node.stop()
    before = {(c.function, number_of(c)): c.key for c in server.calls if number_of(c) % 10 == 7}
    server.calls.clear()
    server.does.clear()
    node.start()
    reaches(node, "waits", delivered=300)
    expect_equal(len(server.calls), 60, "calls after the restart")
    expect_equal({(c.function, number_of(c)): c.key for c in server.calls}, before, "their keys")
    expect_equal([x["outcome"] for x in lines(node, "rule", "trace", first)], ["succeeded"], "the trace")


def test_many_unfinished_executions():
    """a rule that is disabled, or gets another kind of target, repeats exactly the unfinished executions"""
    put(node, "many", "many", flow(machine(A=task("slow", Retry=retry(seconds=200)))))
    server.does["slow"] = lambda c: throw("Later") if number_of(c) % 2 else None
    send(node, "many", range(200))
    reaches(node, "many", delivered=100, failedAttempts=100)
    node.insist("rule", "disable", "many")
    node.insist("rule", "enable", "many")
    reaches(node, "many", delivered=100, failedAttempts=200)
    put(node, "many", "many", {"file": "rest"})
    reaches(node, "many", delivered=200)
    expect_equal([int(e["id"]) for e in in_file(node, "rest")], [*range(1, 200, 2)], "events")


def test_too_many_unfinished_executions():
    """only --force replaces a flow whose finished events would come again with new keys"""
    put(node, "over", "over", flow(machine(A=task("slow", Retry=retry(seconds=200))), breaker=NO_BREAKER))
    server.does["slow"] = lambda c: throw("Later") if number_of(c) < 1100 else None
    send(node, "over", range(1101))
    reaches(node, "over", delivered=1, failedAttempts=1100)
    expect(b"will begin again" in node.insist("rule", "disable", "over").stderr, "a note")
    expect(b"--force" in put(node, "over", "over", {"file": "over"}, code=4).stderr, "the way forward")
    put(node, "over", "over", {"file": "over"}, "--force")
    put(node, "over", "over", {"file": "other"})


@pytest.mark.parametrize("name, stuck", [("fw", 5), ("fwf", 1200)])
def test_edits_between_webhook_and_flow(name, stuck):
    """while one symbol is stuck, edits and a restart repeat no event of the others"""
    targets = {"f": flow(machine(A=task("slow", Retry=retry(seconds=200))), breaker=NO_BREAKER),
               "w": {"webhook": server.base + "/slow"}}
    numbers, taken = sorted({*range(0, stuck * 50, 50), *range(stuck * 50 - 200, stuck * 50)}), []

    def answer(call):
        if call.request.headers["Sluice-Rule"] != name or (number_of(call) % 50 == 0 and not server.gate.is_set()):
            return reply(b"{}", 503)
        return taken.append(number_of(call))
    server.does["slow"] = answer
    for i, kind in enumerate(name):
        failed = reaches(node, name)["failedAttempts"] if i else 0
        put(node, name, name, targets[kind], concurrency=8, breaker=NO_BREAKER, retry={"interval": "200s"})
        if i == 0:
            send(node, name, numbers)
        reaches(node, name, failedAttempts=failed + (stuck if kind == "f" else 1), delivered=len(numbers) - stuck)
    node.stop()
    server.gate.set()
    node.start()
    wait_until(lambda: reaches(node, name)["delivered"] >= len(numbers), "all are delivered")
    expect_equal(sorted(taken), numbers, "events")


def test_order():
    """with `ordered`, a symbol's execution waits for the one before it, and other symbols go on"""
    put(node, "ordered", "ordered", flow(machine(A=task("check", Next="B"), B=task("slow")), ordered=True))
    server.does["slow"] = lambda c: server.held() if number_of(c) == 3 else None
    send(node, "ordered", range(150))
    expect_equal(reaches(node, "ordered", delivered=147)["executions"]["started"], 148, "executions")
    server.gate.set()
    reaches(node, "ordered", delivered=150)
    by_symbol = collections.defaultdict(list)
    for c in server.calls:
        by_symbol[number_of(c) % 50].append(number_of(c) // 50)
    expect_equal(set(map(tuple, by_symbol.values())), {(0, 0, 1, 1, 2, 2)}, "the order")


def test_order_after_a_restart():
    """an event that waits for on_failure begins again, and so do the later ones of its symbol"""
    put(node, "again", "again", flow(machine(A=task("check")), ordered=True), trace="failures",
        on_failure={"webhook": server.base + "/undo"})
    server.does.update(check=lambda c: throw("Bad") if number_of(c) == 0 else None, undo=server.held)
    send(node, "again", [0, 50, 100])
    wait_until(lambda: reaches(node, "again")["executions"]["succeeded"] == 2, "the later ones have ended")
    node.stop()
    server.calls.clear()
    server.does.clear()
    node.start()
    wait_until(lambda: reaches(node, "again")["delivered"] == 3, "all have ended")
    expect_equal([number_of(c) for c in server.of("check")], [0, 50, 100], "the calls")


def test_order_of_a_redrive():
    put(node, "redo", "redo", flow(machine(A=task("check", Next="B"), B=task("slow")), ordered=True))
    server.does["check"] = lambda c: throw("Bad")
    send(node, "redo", range(0, 250, 50))
    reaches(node, "redo", deadLetters=5)
    server.calls.clear()
    server.does.clear()
    node.insist("deadletter", "redrive", "--all")
    reaches(node, "redo", redriven=5)
    expect_equal([number_of(c) for c in server.calls], sorted(2 * [*range(0, 250, 50)]), "the calls")


def test_versions_share_the_concurrency():
    """and a rule whose calls hang says so"""
    put(node, "versions", "versions",
        flow(machine(A=task("", Parameters={"FunctionName": "narrow", "Qualifier.$": "$.id"}))))
    server.does["narrow"] = server.held
    send(node, "versions", range(20))
    wait_until(lambda: len(server.calls) > 2 or reaches(node, "versions")["state"] == "failing", "the calls hang")
    expect_equal(len(server.calls), 2, "calls at a time")
    expect("its calls hang" in reaches(node, "versions")["error"], "the reason")
    server.gate.set()
    reaches(node, "versions", delivered=20, failedAttempts=0, state="ok")


def test_a_call_ends_with_its_execution():
    """calls that hang do not keep their connections for the task's longer time limit"""
    put(node, "ends", "ends", flow({**machine(A=task("narrow", TimeoutSeconds=86400)), "TimeoutSeconds": 1}))
    server.does["narrow"] = lambda c: "never"
    send(node, "ends", range(2))
    reaches(node, "ends", deadLetters=2)
    more = itertools.count(2)
    wait_until(lambda: send(node, "ends", [next(more)]) or len(server.calls) > 2, "another call is made")


def test_limits():
    """a busy function keeps the backlog in the log; so do `executions` and `rate`"""
    put(node, "narrow", "narrow", flow(machine(A=task("narrow"))))
    put(node, "few", "narrow", flow(machine(A=task("slow")), executions=3))
    server.does.update(narrow=server.held, slow=server.held)
    send(node, "narrow", range(400))
    wait_until(lambda: [reaches(node, n)["executions"]["started"] for n in ("narrow", "few")] == [258, 3],
               "both are full")
    expect_equal(len(server.of("narrow")), 2, "calls at a time")
    server.gate.set()
    reaches(node, "narrow", delivered=400, failedAttempts=0)
    reaches(node, "few", delivered=400)
    begun = time.monotonic()
    put(node, "paced", "paced", flow(machine(A=task("check"))), rate=50)
    send(node, "paced", range(26))
    wait_until(lambda: len(server.of("check")) == 26, "all have begun")
    expect(time.monotonic() - begun >= 0.48, "faster than the rate")


def test_loops_without_end():
    """executions that only compute fail one after the other, and do not all run at once"""
    again = {"Type": "Choice", "Choices": [{"Variable": "$.id", "IsPresent": True, "Next": "A"}], "Default": "B"}
    send(node, "loops", range(2000))
    put(node, "loops", "loops", flow(machine(A=again, B={"Type": "Succeed"})), "--from", "first")
    shown = wait_until(lambda: (s := reaches(node, "loops"))["failed"] and s, "the first one has failed")
    expect("25000" in shown["error"].replace(",", ""), shown["error"])
    expect(shown["executions"]["started"] - shown["executions"]["failed"] < 1000, shown["executions"])


def test_breaker():
    """a function that is down opens its breaker, which holds calls and uses no attempts; one that throws does not"""
    put(node, "throws", "throws", flow(machine(A=task("odd"))), breaker={"failures": 1, "pause": "1h"})
    put(node, "down", "down", flow(machine(A=task("flaky", Retry=retry(attempts=0)))),
        breaker={"failures": 1, "pause": "2s"})
    put(node, "stays", "down", flow(machine(A=task("gone", TimeoutSeconds=1, Catch=catch("B")), B=task("undo"))),
        breaker={"failures": 1, "pause": "1h"})
    server.does.update(odd=lambda c: throw("Bad"), flaky=lambda c: reply(b"", 503) if number_of(c) == 0 else None)
    send(node, "throws", range(5))
    send(node, "down", [0])
    expect("Lambda.ServiceException" in reaches(node, "down", deadLetters=1)["error"], "the last error")
    reaches(node, "stays", state="breaker open")
    send(node, "down", range(1, 10))
    reaches(node, "down", delivered=9, failedAttempts=1, state="ok")
    reaches(node, "stays", delivered=10)
    expect_equal([c.payload["error"]["Error"] for c in server.of("undo")],
                 ["Lambda.SdkClientException"] + 9 * ["States.Timeout"], "a call is held until its time is over")
    reaches(node, "throws", deadLetters=5, breaker="closed")


def test_a_few_bad_events_open_no_breaker():
    """their retries fail in a row, although the function serves all others"""
    put(node, "few", "bad", flow(machine(A=task("plain", Retry=retry(attempts=2)))),
        breaker={"failures": 3, "pause": "1h"})
    server.does["plain"] = lambda c: reply(b"<h1>Error</h1>", 500) if number_of(c) > 0 else None
    send(node, "bad", [0])
    reaches(node, "few", delivered=1)
    send(node, "bad", [1, 2])
    reaches(node, "few", deadLetters=2, failedAttempts=6, breaker="closed")


def test_targets_as_tasks():
    """a task can be a webhook, a file or the log, which gets the task's input"""
    publish = {"Type": "Task", "Resource": "arn:aws:states:::sns:publish", "Parameters": {"Message.$": "$.id"},
               "ResultPath": None, "Next": "B", "Catch": catch("Undo")}
    definition = machine(A=publish, B=task("keep", Next="C", ResultPath=None, OutputPath="$"), C=task("note"),
                         Undo=task("undo"))
    with Webhook() as hook:
        hook.answer = lambda request: 422 if request.body == b'"3"' else 200
        tasks = {"arn:aws:states:::sns:publish": {"webhook": hook.url, "body": "{{extra.Message}}"},
                 "keep": {"file": "kept"}, "note": {"log": "result"}}
        put(node, "tasks", "tasks", flow(definition, tasks=tasks), concurrency=2,
            pattern={"type": ["trade"], "source": ["tasks"]})
        send(node, "tasks", range(30))
        reaches(node, "tasks", delivered=30, failedAttempts=1)
        expect_equal(len({r.headers["Idempotency-Key"] for r in hook.requests}), 30, "keys")
    wanted = set(map(str, range(30))) - {"3"}
    expect_equal({x["id"] for x in in_file(node, "kept")}, wanted, "the file")
    expect_equal({x["extra"]["id"] for x in lines(node, "query", "--source", "sluice.rule.tasks")}, wanted, "the log")
    expect_equal([c.payload["error"]["Error"] for c in server.of("undo")], ["Sluice.TargetRefused"], "a refusal")


def test_large_outputs():
    """an output that is too large for an event is a dead letter, and its trace keeps only its beginning"""
    def noise(n):
        return hashlib.shake_128(b"%d" % n).hexdigest(n // 2)
    put(node, "large", "large", flow(machine(A=task("check"))), on_success={"log": "result"},
        pattern={"type": ["trade"], "source": ["large"]})
    server.does["check"] = lambda c: reply({"noise": noise(number_of(c))})
    send(node, "large", [50000, 62000, 200000])
    reaches(node, "large", delivered=1, deadLetters=2)
    expect_equal(lines(node, "query", "--source", "sluice.rule.large")[0]["extra"], {"noise": noise(50000)}, "extra")
    expect(all("60 KiB" in x["error"] for x in lines(node, "deadletter", "list")), "the reason")
    last = execution(node, "large", 200000, "succeeded")["steps"][-1]
    expect_equal((last["cutFromBytes"], len(last["beginning"])), (200012, 2048), "the trace")


def test_templates_read_large_outputs():
    """also those that are too long or too deep for an event"""
    text = 'a "line"\n' * 20000
    outputs = [{"m": text}, {"m": "deep", "pad": json.loads("[" * 60 + "]" * 60)}]
    put(node, "mails", "mails", flow(machine(A=task("check"))),
        on_success={"webhook": server.base + "/hook", "body": '{"m": "{{extra.m}}", "d": "{{detail.extra.m}}"}'})
    server.does["check"] = lambda c: reply(outputs[number_of(c)])
    send(node, "mails", range(2))
    reaches(node, "mails", delivered=2)
    expect(sorted((c.payload["m"], c.payload["d"]) for c in server.of("hook")) == [(text, text), ("deep", "deep")],
           "the bodies differ")


def test_a_leader_that_lacks_a_function():
    """its rule waits, and makes no dead letters; doctor names a function that cannot be used"""
    put(node, "lacks", "lacks", flow(saga()))
    keys = node.keys
    said = node.cli("doctor", "--config", node.config, code=None).stdout.decode()
    expect("the function foreign: rules.hosts does not allow" in said, said)
    node.stop()
    node.configure({**keys, "rules.functions": json.dumps({"check": {"lambda": server.base}})})
    node.start()
    send(node, "lacks", range(3))
    expect("has no function" in reaches(node, "lacks", state="failing")["error"], "the reason")
    node.stop()
    node.configure(keys)
    node.start()
    reaches(node, "lacks", delivered=3, failedAttempts=0, state="ok")


def test_stop():
    """a node stops with calls under way"""
    put(node, "stop", "stop", flow(saga(), tasks={"file": {"webhook": server.base + "/file"}}))
    server.does.update(score=server.held, file=server.held)
    send(node, "stop", range(5))
    wait_until(lambda: len(server.of("score")) == 5 and server.of("file"), "calls are under way")
    node.stop()
    server.gate.set()
    node.start()
    reaches(node, "stop", delivered=5, failedAttempts=0)
