"""main.py - builds and runs the tests of a mode, and counts their cases.

Each test gets a line when it ends, and its output is shown if it fails. The summary has the processor time of each
part, every skip and retry by its reason, what has not run, what has failed, and as its last line
"N passed, N failed, N skipped".
"""
import argparse
import collections
import math
import os
import signal
import subprocess
import sys
import tempfile
import textwrap
import time

from journal import Journal
from kinds import PROCESSORS
from modes import ASAN_UNITS, MODES
from outcome import TIMED_OUT, Outcome, gist
from sample import advance_base
from tasks import Result, Task, run_all

SANITIZERS = {"ASAN_OPTIONS": "detect_leaks=1:abort_on_error=0",
              "UBSAN_OPTIONS": "print_stacktrace=1:halt_on_error=1",
              "TSAN_OPTIONS": "halt_on_error=1:second_deadlock_stack=1"}
# Tests wait for much of their time, so more of them run at once than there are processors.
SLOTS = min(2 * PROCESSORS + 2, 32)
UNFINISHED = 3  # the exit code of a slice of the mode `full` that has no failure, but leaves tests for the next
NAMES_MAX = 30  # the summary names so many of the tests that have not run


class Report:
    def __init__(self) -> None:
        self.begun = time.monotonic()
        self.passed = self.failed = 0
        self.processor_s: dict[str, float] = collections.defaultdict(float)
        self.skips: collections.Counter[str] = collections.Counter()
        self.deferred: collections.Counter[str] = collections.Counter()
        self.retries: collections.Counter[str] = collections.Counter()
        self.failures: dict[str, str] = {}
        self.parts_run: set[str] = set()  # in each of them, a case has passed or failed

    def on_start(self, task: Task) -> None:
        if task.compiles:
            print("      %s ..." % task.name, flush=True)

    def count(self, outcome: Outcome) -> None:
        self.passed += outcome.passed
        self.failed += outcome.failed
        self.skips.update(outcome.skips)
        self.deferred.update(outcome.deferred)
        self.retries.update(outcome.retries)

    def on_end(self, task: Task, result: Result) -> None:
        outcome = result.outcome
        self.count(outcome)
        self.processor_s[task.part] += result.processor_s
        if outcome.passed or outcome.failed:
            self.parts_run.add(task.part)
        word = "FAIL" if outcome.failed else "skip" if outcome.skips and not outcome.passed else "ok"
        print("%-5s %-52s %6.1f s %6.1f s of processor time" % (word, task.name, result.wall_s, result.processor_s))
        for reason, n in collections.Counter(outcome.skips).items():
            print("      %d skipped: %s" % (n, reason))
        if outcome.failed:
            fault = outcome.fault or ("it took too long" if result.code == TIMED_OUT else "exit %d" % result.code)
            print(textwrap.indent("\n".join([*result.output.splitlines()[-80:], fault]), "      "))
            self.failures[task.name] = "%s: %s\n%s" % (task.name, fault, gist(result.output))
        sys.stdout.flush()

    def fail(self, name: str, fault: str) -> None:
        """Counts a failure of the run itself."""
        self.failed += 1
        self.failures[name] = "%s: %s" % (name, fault)
        print("FAIL  " + self.failures[name], flush=True)

    def summary(self, not_run: dict[Task, str]) -> None:
        """The failures are shown again, because often only the end of a long output is kept."""
        print("== summary, after %d s" % (time.monotonic() - self.begun))
        seconds = collections.Counter({part: round(s) for part, s in self.processor_s.items()})
        for title, counts in (("processor time in seconds", seconds), ("skipped cases", self.skips),
                              ("cases left to other tasks", self.deferred), ("retries", self.retries)):
            if counts:
                print(title + ":\n" + "\n".join("%6d  %s" % (n, what) for what, n in counts.most_common()))
        for reason in sorted(set(not_run.values())):
            names = [task.name for task in not_run if not_run[task] == reason]
            print("not run: %d tests, because %s: %s%s" % (len(names), reason, "; ".join(names[:NAMES_MAX]),
                                                           "; ..." if len(names) > NAMES_MAX else ""))
        for text in self.failures.values():
            print("\n" + text)
        if self.failures:
            print("\nfailed: " + "; ".join(self.failures))
        print("%d passed, %d failed, %d skipped" % (self.passed, self.failed, self.skips.total()))


def install_packages(tasks: list[Task], report: Report) -> None:
    """Installs them all at once, because tasks that run side by side must not wait for each other's apt."""
    sets = sorted({name for task in tasks for name in task.packages})
    if sets and subprocess.run(["deploy/deps.sh", *sets], check=False).returncode != 0:
        report.fail("deploy/deps.sh", "cannot install " + " ".join(sets))


def run(tasks: list[Task], seconds: float, folder: str, required_part: str = "") -> int:
    """Extra tasks are left out after `seconds`. The run fails if any other task does not run, or if no case of
    `required_part` does."""
    report = Report()
    install_packages(tasks, report)
    not_run = run_all(tasks, SLOTS, lambda: time.monotonic() >= report.begun + seconds, folder, report.on_start,
                      report.on_end)
    if missed := sum(not task.is_extra for task in not_run):
        report.fail("planned tests", "%d did not run" % missed)
    if required_part and required_part not in report.parts_run:
        report.fail(required_part, "no case has run")
    report.summary(not_run)
    return 0 if report.failed == 0 and report.passed > 0 else 1


def run_slice(tasks: list[Task], seconds: float, folder: str, journal: Journal) -> int:
    """Runs the tasks that are not done yet. The summary also counts the cases of the earlier slices."""
    report = Report()
    for task in tasks:
        report.count(journal.done.get(task.name, Outcome()))
    left = [task for task in tasks if task.name not in journal.done]
    print("%d of %d tests were done by earlier calls with the same sources" % (len(tasks) - len(left), len(tasks)))
    done_before = len(journal.done)
    install_packages(left, report)

    def on_end(task: Task, result: Result) -> None:
        report.on_end(task, result)
        if task in left:  # builds are left to make, since their files may be gone by the next slice
            journal.record(task.name, result.outcome)

    def is_late() -> bool:
        """Even a slice that is shorter than its builds has to finish a test, or the run would never end."""
        return time.monotonic() >= report.begun + seconds and len(journal.done) > done_before

    not_run = run_all(left, SLOTS, is_late, folder, report.on_start, on_end)
    if not_run:
        print("The run is unfinished. Repeat the command to continue it.")
    elif not report.failed:
        journal.remove()
    report.summary(not_run)
    return 1 if report.failed else UNFINISHED if not_run else 0


def main() -> int:
    modes = "".join("  %-8s %s\n" % (name, mode.__doc__) for name, mode in MODES.items())
    parser = argparse.ArgumentParser("tests/run.sh", formatter_class=argparse.RawDescriptionHelpFormatter,
                                     description="Builds and runs the tests.\n\nmodes:\n" + modes)
    parser.add_argument("mode", nargs="?", default="quick", choices=MODES, metavar="MODE")
    parser.add_argument("names", nargs="*", metavar="NAME", help="run only the tests whose names have one of these")
    parser.add_argument("--list", action="store_true", help="print the names of the tests, and run nothing")
    parser.add_argument("--seconds", type=float, default=math.inf, metavar="S",
                        help="after so many seconds, start no further planted bug (ci), or "
                        "end this slice with exit code %d (full)" % UNFINISHED)
    parser.add_argument("--advance-base", action="store_true",
                        help="make HEAD the base in tests/seed.txt, and run nothing")
    parser.add_argument("--next-seed", action="store_true", help="like --advance-base, and also add 1 to the seed")
    arguments = parser.parse_args()
    if arguments.advance_base or arguments.next_seed:
        if arguments.mode != parser.get_default("mode"):
            parser.error("--advance-base and --next-seed run no tests, so they take no mode")
        advance_base(arguments.next_seed)
        return 0
    journal = Journal() if arguments.mode == "full" else None
    if journal:
        os.environ["SLUICE_SEED"] = str(journal.seed)
    os.environ.update(SANITIZERS)
    os.environ["PYTEST_DISABLE_PLUGIN_AUTOLOAD"] = "1"  # plugins that this machine happens to have
    # A make that has started this program shares no job slots with it, but its variables hold for all builds.
    variables = os.environ.pop("MAKEFLAGS", "").partition("-- ")[2]
    if variables:
        os.environ["MAKEFLAGS"] = "-- " + variables
    tasks = [task for task in MODES[arguments.mode]()
             if not arguments.names or any(name in task.name for name in arguments.names)]
    if not tasks:
        parser.error("no test has such a name")
    if arguments.list:
        print("\n".join(task.name for task in tasks))
        return 0
    for number in (signal.SIGTERM, signal.SIGHUP, signal.SIGINT):  # so that the running tasks are ended, too
        signal.signal(number, lambda received, _: sys.exit(128 + received))
    with tempfile.TemporaryDirectory(prefix="sluice-run.") as folder:
        if journal and not arguments.names:
            return run_slice(tasks, arguments.seconds, folder, journal)
        is_whole_ci = arguments.mode == "ci" and not arguments.names
        return run(tasks, arguments.seconds, folder, ASAN_UNITS if is_whole_ci else "")


if __name__ == "__main__":
    sys.exit(main())
