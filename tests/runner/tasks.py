"""tasks.py - runs builds and tests from one queue, several at a time and the longest first.

Each task is a session of its own. The kernel then shares the processors between tasks, so one test cannot starve the
background jobs of another, and all that a task has left running can be killed with it.
"""
import contextlib
import os
import select
import signal
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass, field

from outcome import TIMED_OUT, Outcome, judge_program
from skips import check_skips

GRACE_S = 10  # between SIGTERM, at which a test says where it hangs, and SIGKILL
PORTS = range(10000, 32000)  # below those that the kernel gives to clients


@dataclass(eq=False)
class Task:
    name: str
    part: str  # the line of the summary that has its processor time
    command: list[str]
    env: dict[str, str] = field(default_factory=dict)
    needs: list["Task"] = field(default_factory=list)  # these have to succeed first
    seconds: float = 1  # how long it usually takes; only the order depends on it
    limit_s: float = 1200  # only for a task that hangs: one that works stays far below, even on a slow machine
    compiles: bool = False  # it uses all processors, so only one such task runs at a time
    weight: int = 1  # it counts as so many tasks, so fewer others share the processors with it
    priority: int = 0  # it and all that it needs come before the tasks with a lower priority
    is_extra: bool = False  # it comes after all others, and does not start once the run's time is over
    defers: list[str] = field(default_factory=list)  # the reasons for which it may leave cases to another task
    packages: list[str] = field(default_factory=list)  # the sets of deploy/deps.sh that it needs besides `test`
    judge: Callable[[int, str], Outcome] = judge_program  # from the exit code and the output


@dataclass
class Result:
    outcome: Outcome
    output: str = ""
    code: int = 0
    wall_s: float = 0
    processor_s: float = 0


class Running:
    """A task that has been started. Tasks in different slots get different ports, in case they share a network."""

    def __init__(self, task: Task, slot: int, slots: int, folder: str) -> None:
        self.task, self.slot = task, slot
        self.log = os.path.join(folder, "slot-%d" % slot)
        self.begun = time.monotonic()
        self.deadline = self.begun + task.limit_s
        self.timed_out = False
        share = len(PORTS) // slots // 100 * 100
        first = PORTS.start + slot * share
        env = {**os.environ, "SLUICE_PORTS": "%d-%d" % (first, first + share - 1), **task.env}
        with open(self.log, "wb") as log:
            self.process = subprocess.Popen(task.command, env=env, stdin=subprocess.DEVNULL, stdout=log,
                                            stderr=subprocess.STDOUT, start_new_session=True)

    def signal(self, number: int) -> None:
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.killpg(self.process.pid, number)

    def result(self) -> Result | None:
        """None while it runs. Ends it when its time is over."""
        pid, status, usage = os.wait4(self.process.pid, os.WNOHANG)
        if pid == 0:
            if time.monotonic() >= self.deadline:
                self.signal(signal.SIGKILL if self.timed_out else signal.SIGTERM)
                self.timed_out = True
                self.deadline = time.monotonic() + GRACE_S
            return None
        self.process.returncode = os.waitstatus_to_exitcode(status)
        self.signal(signal.SIGKILL)
        code = TIMED_OUT if self.timed_out else self.process.returncode
        with open(self.log, encoding="utf-8", errors="replace") as f:
            output = f.read()
        os.remove(self.log)  # a process that has left the session may still write to it
        outcome = self.task.judge(code, output)
        check_skips(outcome, self.task.defers)
        return Result(outcome, output, code, time.monotonic() - self.begun, usage.ru_utime + usage.ru_stime)


def in_order(wanted: list[Task]) -> list[Task]:
    """These tasks and all that they need, by priority, and then by the longest chain of work that waits for each."""
    rank: dict[Task, tuple[int, float]] = {}

    def visit(task: Task, priority: int, after: float) -> None:
        found = max(priority, task.priority), task.seconds + after
        if task not in rank or rank[task] < found:
            rank[task] = found
            for needed in task.needs:
                visit(needed, *found)

    for task in wanted:
        visit(task, 0, 0)
    return sorted(rank, key=lambda task: rank[task], reverse=True)


def end_all(running: list[Running]) -> None:
    """SIGTERM comes first, because make then removes a half-written file, which a later run would take for good."""
    deadline = time.monotonic() + GRACE_S
    for one in running:
        one.signal(signal.SIGTERM)
    for one in running:
        with contextlib.suppress(subprocess.TimeoutExpired):
            one.process.wait(max(0, deadline - time.monotonic()))
        one.signal(signal.SIGKILL)


def run_all(wanted: list[Task], slots: int, is_late: Callable[[], bool], folder: str, on_start: Callable[[Task], None],
            on_end: Callable[[Task, Result], None]) -> dict[Task, str]:
    """Returns the wanted tasks that have not run, each with the reason. A task does not run if it needs a failed one.
    Extra tasks and their builds do not start once is_late() is true."""
    essential = in_order([task for task in wanted if not task.is_extra])
    waiting = essential + [task for task in in_order(wanted) if task not in essential]
    not_run: dict[Task, str] = {}
    running: list[Running] = []
    succeeded: dict[Task, bool] = {}

    def may_start(task: Task) -> bool:
        if task.compiles and any(other.task.compiles for other in running):
            return False
        if running and task.weight + sum(other.task.weight for other in running) > slots:
            return False
        return all(needed in succeeded for needed in task.needs)

    def why_not_run(task: Task) -> str:
        if task not in essential and is_late():
            return "the time limit was reached"
        return "" if all(succeeded[needed] for needed in task.needs) else "a build has failed"

    # Python writes a byte into this pipe for each signal that has a handler, so the end of a task ends the wait.
    woken, wake = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
    signal.set_wakeup_fd(wake)
    signal.signal(signal.SIGCHLD, lambda *_: None)
    try:
        while waiting or running:
            task = next(filter(may_start, waiting), None)
            if task is not None:
                waiting.remove(task)
                if reason := why_not_run(task):
                    succeeded[task] = False
                    not_run[task] = reason
                else:
                    on_start(task)
                    slot = min(set(range(slots)) - {other.slot for other in running})
                    running.append(Running(task, slot, slots, folder))
                continue
            assert running, "tasks wait for each other"
            if select.select([woken], [], [], max(0, min(r.deadline for r in running) - time.monotonic()))[0]:
                os.read(woken, 4096)
            for one in list(running):
                result = one.result()
                if result is not None:
                    running.remove(one)
                    succeeded[one.task] = result.outcome.failed == 0
                    on_end(one.task, result)
    finally:
        end_all(running)
    return {task: not_run[task] for task in wanted if task in not_run}
