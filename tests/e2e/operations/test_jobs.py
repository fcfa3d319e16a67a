"""test_jobs.py - a background job that fails is a problem and a metric, and an idle node's jobs write nothing."""
import pathlib

import requests

from archive_rig import send
from job_rig import delay, folder, held, hold, holdable, release
from sluice_node import WAIT_S, Node, expect, expect_equal, free_port, wait_until


def job(node, name):
    """A node answers before it has started all of its jobs."""
    return wait_until(lambda: [j for j in node.json("status")["jobs"] if j["name"] == name], "the job has started")[0]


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


def test_a_held_job_takes_no_step():
    """also from its start on; the others go on, and the node stops while it is held"""
    node = holdable(Node("held", ledger__save_ms=100))
    hold(node, "ledger")
    with node:
        wait_until(lambda: job(node, "ledger").get("text") == "a test holds it", "the job has come to its hold")
        expect_equal(job(node, "ledger")["steps"], 0, "steps while it is held")
        release(node, "ledger")
        after_steps(node, "ledger", 1)
        with held(node, "tree"):
            steps = job(node, "tree")["steps"]
            send(node, "a", 1)
            wait_until(lambda: job(node, "tree").get("text") == "a test holds it", "the event has woken the job")
            after_steps(node, "ledger", 2)
            expect_equal(job(node, "tree")["steps"], steps, "steps while it is held")
        wait_until(lambda: job(node, "tree")["steps"] > steps, "the job goes on")
        hold(node, "ledger", "tree")


def test_a_delayed_job_sleeps_before_its_step():
    """and the node stops meanwhile"""
    node = holdable(Node("delayed", ledger__save_ms=100))
    delay(node, "tree", 3600)
    with node:
        send(node, "a", 1)
        after_steps(node, "ledger", 3)
        expect_equal(job(node, "tree")["steps"], 0, "steps")


def test_only_the_environment_disturbs_jobs():
    """and the node's log says so"""
    node = Node("seeded")
    for seed in "", "7":
        node.start(("env", "SLUICE_JOB_DELAYS=" + seed))
        node.stop()
        expect_equal("SLUICE_JOB_" in pathlib.Path(node.log).read_text(), seed != "", "a line about it")
    node.launch(("env", "SLUICE_JOB_HOLDS=" + node.home + "/missing"))
    expect_equal(node.ended(), 2, "the exit code without the folder")
    node.heard("SLUICE_JOB_HOLDS: No such file")


def with_extra_jobs(name: str, **settings: str) -> Node:
    """A node with 40 more jobs, of which the last one fails."""
    node = holdable(Node(name, **settings))
    (folder(node) / "jobs.extra").touch()
    return node


def test_many_jobs_are_all_shown() -> None:
    """the status, the metrics and the problems cover more jobs than one page has room for"""
    address, extra = "127.0.0.1:%d" % free_port(), ["extra%d" % n for n in range(1, 41)]
    with with_extra_jobs("many", http__listen=address) as node:
        node.cli("wait", "--ready")
        wait_until(lambda: "extra40" in failing(node), "the failing job is a problem")
        expect_equal([j["name"] for j in node.json("status")["jobs"]][:40], extra, "the jobs")
        expect_equal([j.name for j in node.jobs()][:40], extra, "the jobs in the pages")
        metrics = requests.get("http://%s/metrics" % address, timeout=WAIT_S).text
        expect_equal(metrics.count('sluice_job_problem{name="extra'), 40, "the jobs in the metrics")
        problems = requests.get("http://%s/problems" % address, timeout=WAIT_S).text
        expect("extra40" in problems, "the console's problems:", problems)
