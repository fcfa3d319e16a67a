"""test_dead_letters.py - events that a rule gives up are listed, redriven and dropped, and they outlive restarts,
restores and the removal of the log's beginning.
"""
import json
import os
import re
import threading
import time

import pytest

from rule_rig import QUICK, ids, in_file, ingestion_id, lines, put, reaches, send
from sluice_node import WORK, Node, expect, expect_equal, wait_until
from target_servers import Webhook
from terminal import at_terminal

OUT = os.path.join(WORK, "out")
N = 700  # more than one answer and one entry hold
KEYS = {"retry": {"attempts": 2, "timeout": "1h", **QUICK}, "breaker": {"failures": 0}}


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node, hook
    os.mkdir(OUT)
    node = Node(rules__files_dir=OUT, log__segment_bytes="1MiB")
    node.start()
    hook = Webhook()


def letters(*args, at=None):
    return lines(at or node, "deadletter", "list", "--limit", "0", *args)


@pytest.mark.prepares
def test_listed():
    """an event is compensated, and becomes a dead letter with its error and its attempts"""
    hook.answer = 500
    put(node, "store", "lost", {"webhook": hook.url, "batch": 50}, on_failure={"file": "undo.jsonl"}, **KEYS)
    put(node, "quiet", "lost", {"webhook": hook.url, "batch": 50}, dead_letters=False, **KEYS)
    send(node, "lost", range(10), padding=200)
    reaches(node, "store", deadLetters=10)
    send(node, "lost", range(10, N), padding=200)
    reaches(node, "store", deadLetters=N, failed=N, compensated=N, delivered=0)
    reaches(node, "quiet", deadLetters=0, failed=N)
    node.cli("rule", "delete", "quiet")
    all_of = letters()
    expect_equal(ids(x["event"] for x in all_of), list(range(N)), "dead letters")
    expect_equal({(x["rule"], x["attempts"], "500" in x["error"]) for x in all_of}, {("store", 2, True)}, "their fates")
    expect_equal([c["event"] for c in in_file(node, "undo.jsonl")], [x["event"] for x in all_of], "compensations")
    first = node.cli("deadletter", "list")
    expect(first.stdout.count(b"store gave it up") == 100 and b"there are more" in first.stderr, first.stderr)
    expect_equal(lines(node, "deadletter", "show", ingestion_id(node, "lost", 77)), [all_of[77]], "one letter")
    expect_equal(ids(x["event"] for x in letters("--where", '{"symbol": ["SYM7"]}')), list(range(7, N, 50)),
                 "by a pattern")
    expect(b"has dead letters" in node.cli("rule", "delete", "store", code=4).stderr, "a rule with letters was deleted")


def test_redrive():
    """a redrive keeps ids, times and keys, obeys its pattern, rate and dry run, and leaves what fails again"""
    before = {x["event"]["id"]: x["event"] for x in letters()}
    where = ("--where", '{"symbol": ["SYM7"]}')
    expect_equal(node.json("deadletter", "redrive", *where, "--dry-run")["letters"], 14, "a dry run")
    reaches(node, "store", redriving=0)
    node.cli("deadletter", "redrive", *where)
    reaches(node, "store", redriving=0, deadLetters=N, redriven=0, compensated=N)
    expect("redrive failed" in [s["outcome"] for s in lines(node, "rule", "trace", ingestion_id(node, "lost", 7))],
           "the trace")
    hook.answer = 200
    hook.requests.clear()
    begun = time.monotonic()
    node.cli("deadletter", "redrive", *where, "--rate", "10")
    reaches(node, "store", redriving=0, deadLetters=N - 14, redriven=14)
    expect(time.monotonic() - begun >= 1.2, "14 events at 10 a second took", time.monotonic() - begun)
    expect_equal(hook.events(), [before[str(n)] for n in range(7, N, 50)], "redriven events")
    node.cli("deadletter", "show", ingestion_id(node, "lost", 7), code=1)


@pytest.mark.needs("test_redrive")
def test_drop():
    """letters are dropped by id or by pattern, and all of them only with --all"""
    node.cli("deadletter", "drop", code=2)
    node.cli("deadletter", "drop", "--all", "--rule", "store", code=2)
    node.cli("deadletter", "drop", "--rule", "nobody", code=1)
    for command in ("deadletter", "drop", "--all"), ("rule", "delete", "store", "--force"):
        told = b"%d dead letters, given up from" % (N - 14)
        expect(told in node.cli(*command, "--dry-run").stderr, "a dry run of", command)
        expect(told in node.cli(*command, code=2).stderr, "a script without --yes")
        no = at_terminal(node, b"n", *command)
        expect(no.returncode == 4 and told in no.stderr, no)
    expect_equal(node.json("deadletter", "drop", "--all", "--dry-run")["letters"], N - 14, "a dry run")
    expect_equal(node.json("deadletter", "drop", ingestion_id(node, "lost", 0), "--yes")["letters"], 1, "by id")
    expect_equal(node.json("deadletter", "drop", "--where", '{"symbol": ["SYM0", "SYM7"]}', "--yes")["letters"], 13,
                 "by a pattern")
    expect_equal(ids(x["event"] for x in letters()), [n for n in range(N) if n % 50 not in (0, 7)], "the others")
    expect(b"deadletter drop: 13 letters" in node.cli("log", "audit", node.data).stdout, "the audit lacks the drop")


def test_risk() -> None:
    """a letter is listed and redriven with the risk score that its rule has delivered"""
    with Node("risky") as node, Webhook() as risky:
        send(node, "earlier", range(1, 50 * 200, 50))  # a symbol's first trades have no score
        risky.script.append(400)
        put(node, "risky", None, {"webhook": risky.url}, pattern={"source": ["risky"], "risk": [{"exists": True}]})
        send(node, "risky", [1])
        reaches(node, "risky", deadLetters=1)
        listed, = letters("--rule", "risky", "--where", '{"risk": [{"exists": true}]}', at=node)
        node.cli("deadletter", "redrive", "--rule", "risky")
        reaches(node, "risky", redriven=1)
        expect_equal(risky.events(), [listed["event"]] * 2, "deliveries")


def test_drop_in_redrive():
    """letters that are dropped while their redrive waits for the target are not delivered"""
    with Webhook() as late:
        late.script.extend([400] * 10 + ["never"])
        put(node, "undone", "undone", {"webhook": late.url}, **KEYS)
        send(node, "undone", range(10))
        reaches(node, "undone", deadLetters=10)
        node.cli("deadletter", "redrive", "--rule", "undone")
        wait_until(lambda: len(late.requests) == 11, "the redrive begins")
        node.cli("deadletter", "drop", "--rule", "undone", "--yes",
                 "--where", '{"symbol": [{"anything-but": ["SYM9"]}]}')
        reaches(node, "undone", deadLetters=0, redriven=1)
        expect_equal(ids(late.events()[10:]), [0, 9], "redriven events")
    node.cli("rule", "delete", "undone")


@pytest.mark.needs("test_drop")
def test_kept():
    """rules and letters come back from a checkpoint, from a restore, and from the base of a pruned log"""
    wanted, index = letters(), node.status().commit_index
    send(node, "filler", range(4000), padding=600)
    wait_until(lambda: node.status().checkpoint_index > index, "there is a checkpoint")
    node.kill()
    node.start()
    expect_equal(letters(), wanted, "after a crash")
    node.cli("deadletter", "redrive", "--all")
    reaches(node, "store", deadLetters=0, redriven=N - 14)
    node.stop()
    copy = Node("copy", rules__files_dir=OUT)
    node.cli("restore", "--at", str(index), "--from", node.data, "--to", copy.data)
    copy.launch()
    wait_until(lambda: copy.cli("status", code=None).returncode != 3, "the copy answers")
    if copy.status().role != "leader":
        copy.cli("cluster", "init", "--from", copy.data)
    expect_equal(letters(at=copy), wanted, "in a restored copy")
    copy.stop()
    node.start()
    send(node, "filler", range(4000, 8000), padding=600)
    hook.answer = 400
    first = node.status().commit_index
    send(node, "lost", [N])
    reaches(node, "store", deadLetters=1)
    node.cli("log", "prune", "--before", str(first), "--yes")
    wait_until(lambda: os.path.exists(os.path.join(node.data, "log", "base")), "the log has a base")
    node.stop()
    for name in os.listdir(os.path.join(node.data, "checkpoint")):
        os.remove(os.path.join(node.data, "checkpoint", name))
    node.start()
    reaches(node, "store", deadLetters=1, redriven=N - 14)
    expect_equal(ids(x["event"] for x in letters()), [N], "after the log's beginning was removed")
    expect(b"forgotten the earlier changes" in node.cli("rule", "history").stderr, "the history says nothing")


def test_pruned_events():
    """letters that are younger than the log's beginning are closed and reported if their events are older"""
    def reported():
        said = [line for line in node.stderr(200).splitlines() if "dead_letters_forgotten" in line]
        return sorted((name, int(n)) for line in said for name, n in re.findall(r"(\w+) has lost (\d+)", line))

    send(node, "behind", range(100))
    middle = node.status().commit_index + 1
    send(node, "behind", range(100, 150))
    with Webhook() as refusing, Webhook() as late:
        go = threading.Event()
        refusing.answer, late.answer = 500, lambda _: go.wait() and 500
        for name, url in (("behind", refusing.url), ("resting", refusing.url), ("late", late.url)):
            put(node, name, "behind", {"webhook": url, "batch": 150, "wait": "1h"}, "--from", "first", **KEYS)
        for name in ("behind", "resting"):
            reaches(node, name, deadLetters=150)
        node.cli("rule", "disable", "resting")
        wait_until(lambda: late.requests, "the third rule has its events")
        node.cli("log", "prune", "--before", str(middle), "--yes")
        expect_equal(node.json("deadletter", "redrive", "--rule", "behind", "--dry-run")["letters"], 50, "to redrive")
        expect_equal(ids(x["event"] for x in letters("--rule", "behind")), list(range(100, 150)), "listed")
        for name in ("behind", "resting"):
            reaches(node, name, deadLetters=50, skips=1)
        go.set()  # these letters are written when their events are gone already
        reaches(node, "late", failed=150, deadLetters=50, skips=1)
    wait_until(lambda: ("late", 100) in reported(), "the node's log has the losses")
    expect_equal([loss for loss in reported() if loss[0] != "store"],
                 [("behind", 100), ("late", 100), ("resting", 100)], "losses")
    put(node, "behind", "behind", {"file": "behind.jsonl"})
    node.cli("deadletter", "redrive", "--rule", "behind")
    reaches(node, "behind", deadLetters=0, redriven=50)
    expect_equal(ids(in_file(node, "behind.jsonl")), list(range(100, 150)), "redriven")
    for name in ("behind", "resting", "late"):
        node.cli("rule", "delete", name, "--force", "--yes")


@pytest.mark.needs("test_kept")
def test_forgotten():
    """a rule says so when the log forgets events before it has delivered them, and forgotten letters are closed"""
    send(node, "lost", [N + 1])
    wait_until(lambda: N + 1 in ids(x["event"] for x in letters()), "there is a letter")
    node.cli("rule", "disable", "store")
    send(node, "filler", range(8000, 8100))
    node.cli("log", "prune", "--before", str(node.status().commit_index), "--yes")
    node.cli("rule", "enable", "store")
    wait_until(lambda: "the log forgot records" in reaches(node, "store", deadLetters=0)["error"],
               "the rule tells of the gap")
    said = [json.loads(line)["event"] for line in node.stderr(50).splitlines()]
    expect("rule_skips" in said and "dead_letters_forgotten" in said, said)
    node.stop()
    node.verify()
