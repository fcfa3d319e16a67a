"""test_rules_idle.py - the threads of the rules sleep while nothing happens, and wake for the next event."""
import contextlib
import os
import pathlib

from rule_rig import put, reaches, send
from sluice_node import WORK, Node, wait_until

THREADS = {"sluice-rules", "sluice-match", "sluice-news"}


def sleeps(node: Node) -> dict[str, int]:
    """How often each of these threads has gone to sleep."""
    counts = {}
    for task in pathlib.Path("/proc/%d/task" % node.process.pid).iterdir():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # another thread has ended
            status = dict(line.split(":", 1) for line in (task / "status").read_text().splitlines())
            counts[status["Name"].strip()] = int(status["voluntary_ctxt_switches"])
    return {name: counts[name] for name in THREADS}


def ledger_steps(node: Node) -> int:
    return int(next(j.steps for j in node.jobs() if j.name == "ledger"))


def sleep_through_other_work(node: Node) -> bool:
    """Do the threads sleep on while another job takes 15 steps, with a tenth of a second between them?"""
    before, steps = sleeps(node), ledger_steps(node)
    wait_until(lambda: ledger_steps(node) >= steps + 15, "the ledger's job has taken its steps")
    return sleeps(node) == before


def test_idle_rules_do_not_wake() -> None:
    out = os.path.join(WORK, "idle-out")
    os.mkdir(out)
    with Node("idle-rules", rules__files_dir=out, ledger__save_ms=100, audit__sign_interval_s=3600) as node:
        put(node, "idle", "idle", {"file": "idle.jsonl"})
        send(node, "idle", [1])
        reaches(node, "idle", delivered=1)
        wait_until(lambda: sleep_through_other_work(node), "the threads of the rules sleep")
        send(node, "idle", [2])
        reaches(node, "idle", delivered=2)
