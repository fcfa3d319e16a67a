"""test_jobs.py - a background job that fails is a problem and a metric, and an idle node's jobs write nothing."""
import pathlib

import requests

from archive_rig import send
from sluice_node import WAIT_S, Node, expect, expect_equal, free_port, wait_until


def job(node, name):
    return next(j for j in node.json("status")["jobs"] if j["name"] == name)


def failing(node):
    return {p["subject"]: p["text"] for p in node.json("status")["problems"] if p["code"] == "job_failing"}


def after_steps(node, name, n):
    steps = job(node, name)["steps"]
    wait_until(lambda: job(node, name)["steps"] >= steps + n, "the job has taken more steps")


def test_failure_is_listed_until_it_ends():
    """the ledger cannot be saved, and then it can"""
    port = free_port()

    def metrics():
        return requests.get("http://127.0.0.1:%d/metrics" % port, timeout=WAIT_S).text

    with Node("failing", ledger__save_ms=100, http__listen="127.0.0.1:%d" % port) as node:
        after_steps(node, "ledger", 2)
        expect_equal(failing(node), {}, "at first")
        obstacle = pathlib.Path(node.data, "ledger.new")
        obstacle.mkdir()
        send(node, "a", 1)
        expect("the ledger cannot be saved" in wait_until(lambda: failing(node), "a problem")["ledger"], "its text")
        expect('sluice_job_problem{name="ledger"} 1\n' in metrics(), "the metric")
        node.heard("ledger_not_saved")
        obstacle.rmdir()
        wait_until(lambda: not failing(node), "the problem is over")
        expect('sluice_job_problem{name="ledger"} 0\n' in metrics(), "the metric afterwards")
        node.heard("job_recovered")


def test_ledger_is_saved_only_when_it_has_changed():
    """an idle node does not replace the file, and an event makes it do so"""
    with Node("idle", ledger__save_ms=100) as node:
        def saved():
            after_steps(node, "ledger", 3)
            return pathlib.Path(node.data, "ledger").stat().st_mtime_ns

        first = saved()
        expect_equal(saved(), first, "the time of the file")
        send(node, "a", 1)
        expect(saved() != first, "the event is saved")
