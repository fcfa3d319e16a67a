"""job_rig.py - waits for, holds, releases and delays the background jobs of a node (base/job/disturb.h).

    node = holdable(Node())
    with node, held(node, "archive"):
        ...  # the job is between two steps, and stays there
"""
import contextlib
import fcntl
import os
import pathlib

from sluice_node import WAIT_S, expect, wait_until


def reached(node, goals, index=0, hurry=True):
    """`sluice wait --for`, up to that record or for all that is committed now. A failure names the late jobs."""
    node.cli("wait", "--for", goals, "--timeout", "%d" % WAIT_S, *(("--index", str(index)) if index else ()),
             *(() if hurry else ("--no-hurry",)))


def folder(node):
    return pathlib.Path(node.home, "jobs")


def holdable(node):
    """From its next start on, the node obeys the other functions. Returns it."""
    if not folder(node).exists():
        folder(node).mkdir()
        folder(node).chmod(0o777)  # the daemon may run as another user
    launch = node.launch
    node.launch = lambda wrap=(): launch(("env", "SLUICE_JOB_HOLDS=%s" % folder(node), *wrap))
    return node


def file_of(node, job, ending):
    expect(folder(node).exists(), "node %d is not holdable()" % node.number)
    return folder(node) / ("%s.%s" % (job, ending))


def is_between_steps(node, job):
    fd = os.open(file_of(node, job, "step"), os.O_RDONLY | os.O_CREAT, 0o644)
    try:
        fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        return True
    except BlockingIOError:
        return False
    finally:
        os.close(fd)


def hold(node, *jobs):
    """Returns when each job is between two steps. It takes no more until release(), also after a restart. The jobs
    of a node that does not run are held before their first step."""
    if node.runs():
        expect("SLUICE_JOB_HOLDS" in pathlib.Path(node.log).read_text(errors="replace"),
               "node %d was started before holdable()" % node.number)
        names = {j.name for j in node.jobs()}
        expect(names >= set(jobs), "node %d has only the jobs" % node.number, *sorted(names))
    for job in jobs:
        file_of(node, job, "hold").touch()
    wait_until(lambda: all(is_between_steps(node, job) for job in jobs), "a step of %s has ended" % ", ".join(jobs))


def release(node, *jobs):
    for job in jobs:
        file_of(node, job, "hold").unlink()


@contextlib.contextmanager
def held(node, *jobs):
    hold(node, *jobs)
    try:
        yield
    finally:
        release(node, *jobs)


def delay(node, job, seconds):
    """The job sleeps for so long before each of its next steps; 0 ends that."""
    draft = file_of(node, job, "draft")
    draft.write_text("%d" % (seconds * 1000))
    draft.replace(file_of(node, job, "delay"))
