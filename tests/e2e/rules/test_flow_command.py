"""test_flow_command.py - `sluice flow` runs the example's state machine without a node."""
import json
import os
import subprocess

import pytest

from handler_runner import runner
from sluice_node import BIN, ROOT, WAIT_S, WORK, expect, expect_equal

EXAMPLE = os.path.join(ROOT, "deploy/examples/aws")
TEST = ("test", "state-machine.json", "--event")


def flow(*arguments, code=0, text=None):
    done = subprocess.run([os.path.join(BIN, "sluice"), "flow", *arguments], cwd=EXAMPLE, input=text, text=True,
                          capture_output=True, timeout=WAIT_S)
    expect_equal(done.returncode, code, "the exit code after " + done.stdout + done.stderr)
    return json.loads(done.stdout) if "--json" in arguments else done.stdout + done.stderr


def mock_file(case, responses):
    return json.dumps({"StateMachines": {"m": {"TestCases": {"c": case}}}, "MockedResponses": responses})


def test_check_lists_the_functions_or_names_the_place():
    expect_equal(sorted(task["function"] for task in flow("check", "state-machine.json", "--json")["tasks"]),
                 ["compensation", "enrichment", "storage", "validation"], "the functions")
    said = flow("check", "-", code=2, text='{"StartAt": "A", "States": {\n "A": {"Type": "Succeed", "Output": 1}}}')
    expect(':2:27: state "A": Output is not supported: it belongs to JSONata' in said, said)


def machine(*states, **more):
    """States that follow each other, and are called S0, S1 and so on."""
    named = {f"S{n}": state | ({} if state["Type"] == "Choice" else {"Next": f"S{n + 1}"})
             for n, state in enumerate(states)}
    return {"StartAt": "S0", "States": named | {f"S{len(states)}": {"Type": "Succeed"}}, **more}


def wait(seconds):
    return {"Type": "Wait", "Seconds": seconds}


def beside(*seconds):
    return {"Type": "Parallel", "Branches": [{"StartAt": f"B{n}", "States": {f"B{n}": wait(n) | {"End": True}}}
                                             for n in seconds]}


@pytest.mark.parametrize("definition, verdict", [
    (machine(wait(299)), "good"), (machine(wait(300)), "S0"), (machine(wait(600), TimeoutSeconds=3600), "S0"),
    (machine(wait(20), TimeoutSeconds=10), "S0"), (machine(wait(200), wait(200)), "S1"),
    (machine(beside(200, 201)), "good"), (machine(beside(1, 200), wait(200)), "S1"), (machine(beside(1, 400)), "B400"),
    (machine({"Type": "Choice", "Choices": [{"Variable": "$.a", "IsPresent": True, "Next": "S2"}], "Default": "S1"},
             wait(600)), "warning"),
    (machine({"Type": "Wait", "Timestamp": "2080-01-01T00:00:00Z"}), "warning"),
    (machine({"Type": "Wait", "Timestamp": "2020-01-01T00:00:00Z"}), "good")])
def test_check_knows_which_waits_cannot_end_in_time(definition, verdict):
    text = json.dumps(definition)
    said = flow("check", "-", text=text, code=0 if verdict in ("good", "warning") else 2)
    expect(said.endswith(": good\n") if verdict == "good" else verdict in said and "States.Timeout" in said, said)
    run = flow("test", "-", "--event", "event.json", text=text, code=0 if verdict == "good" else 1)
    expect_equal("States.Timeout" in run, verdict != "good", "the end of an execution")


def test_a_mock_file_answers_and_waits_are_skipped():
    run = flow(*TEST, "event.json", "--mock", "mocks.json", "--case", "market#TableDown", "--json")
    expect_equal([(step["atMs"], step["attempt"]) for step in run["steps"]
                  if (step["state"], step["step"]) == ("Store", "called")], [(0, 1), (1000, 2), (3000, 3), (7000, 4)],
                 "the calls of Store")
    expect_equal(run["steps"][-2]["payload"]["error"], {"Error": "TableError", "Cause": "the table does not answer"},
                 "what the compensation gets")
    expect_equal((run["status"], run["durationMs"], run["output"]), ("succeeded", 7000, {"compensated": True}), "end")
    said = flow(*TEST, "event.json", "--mock", "mocks.json", "--case", "Good")
    expect("2.000    [0] Enrich called, attempt 2: " in said and "The execution has succeeded: [{" in said, said)


@pytest.mark.parametrize("case, response, code, words", [
    ({"Validate": "r"}, {"0-3": {"Throw": {"Error": "Bad\x1b"}}}, 1, "The execution has failed in Validate: Bad?"),
    ({"Validate": "r"}, {"0": {"Throw": {"Error": "Bad"}}}, 2, "has no answer for call 1 of the state Validate"),
    ({"Validate": "r"}, {"0": {"Return": {"Payload": 1}}}, 2, "nothing answers the state Enrich"),
    ({"Validate": "r"}, {"first": {"Return": 1}}, 2, '"first" is neither the number of a call'),
    ({"Validate": "r"}, {"0": {}}, 2, "either Return, or Throw"),
    ({"Validate": "other"}, {}, 2, "the name of an object in MockedResponses"),
    ({"Valdate": "r"}, {}, 2, '"Valdate" is no Task state')])
def test_a_failure_and_a_mistake_in_the_mock_file_differ(case, response, code, words):
    said = flow(*TEST, "event.json", "--mock", "-", code=code, text=mock_file(case, {"r": response}))
    expect(words in said, said)


def test_real_functions_answer_what_the_mock_file_leaves():
    names = ("validation", "enrichment", "storage", "compensation")
    with runner(*(f"{name}={EXAMPLE}/handlers/{name}.handler" for name in names)) as port:
        url = f"http://127.0.0.1:{port}"
        enriched, stored = flow(*TEST, "event.json", "--lambda", url, "--json")["output"]
        expect_equal((enriched["enrichment"]["marketSession"], stored["itemId"]), ("regular", enriched["id"]), "output")

        run = flow(*TEST, "-", "--lambda", url, "--skip-waits", "--json", code=1, text='{"detail": {}}')
        expect_equal((run["state"], run["error"], run["steps"][-1]["attempt"]), ("Validate", "TypeError", 4), "failure")

        config = os.path.join(WORK, "sluiced.yaml")
        with open(config, "w", encoding="utf-8") as f:
            json.dump({"rules": {"functions": {name: {"lambda": url} for name in names if name != "storage"}}}, f)
        expect("has no function storage" in flow(*TEST, "event.json", "--config", config, code=2), "the refusal")
        run = flow(*TEST, "event.json", "--config", config, "--mock", "-", "--skip-waits", "--json",
                   text=mock_file({"Store": "r"}, {"r": {"0-3": {"Throw": {"Error": "Full"}}}}))
        expect_equal(run["output"]["error"], "Full", "the error that the compensation has got")
