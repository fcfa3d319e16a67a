"""conftest.py - what pytest does around the cases of tests/e2e, tests/netns and tests/ecosystem.

The cases of a file run in their order. They may share nodes, which a fixture of the file makes, and a case may begin
with what an earlier one has left: the marks `prepares` and `needs` say so. If that one is not selected, it runs as a
part of the setup, so each case can be selected alone.

A case fails if a node has ended by itself. The report of a failure has the seed and the nodes' last lines.
"""
import glob
import os
import signal
import sys
import time
from collections.abc import Generator, Iterator
from types import FrameType
from typing import Any

import pytest

sys.dont_write_bytecode = True
sys.path += sorted(glob.glob(os.path.join(os.path.dirname(__file__), "e2e/*/")))  # files import each other's helpers

from sluice_node import FULL, SEED, end_all, last_words, nodes, none_has_failed, retries, wait_until, where_it_hangs

DAY_S, BEFORE_MIDNIGHT_S = 86400, 180

cases: dict[Any, list[Any]] = {}  # of each file, in their order, selected or not
unselected: set[Any] = set()  # cases that a selected one needs, and that have not run yet
unusable: dict[Any, str] = {}  # cases and files on which nothing can build, and why
made_before = pytest.StashKey[int]()  # the number of nodes when a case began


def needed_by(case: Any) -> list[Any]:
    earlier = cases[case.parent][:cases[case.parent].index(case)]
    names = {name for mark in case.iter_markers("needs") for name in mark.args}
    if unknown := names - {c.name for c in earlier}:
        raise pytest.UsageError("%s needs %s, which is no earlier case" % (case.nodeid, ", ".join(unknown)))
    return [c for c in earlier if c.name in names or c.get_closest_marker("prepares")]


@pytest.hookimpl(hookwrapper=True)
def pytest_make_collect_report(collector: pytest.Collector) -> Generator[None, Any, None]:
    report = (yield).get_result()
    if isinstance(collector, pytest.Module):
        cases[collector] = list(report.result)


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    items.sort(key=lambda case: (case.path, cases[case.parent].index(case)))
    for case in items:
        if case.get_closest_marker("full") and not FULL:
            case.add_marker(pytest.mark.skip("a long case, which runs with SLUICE_MODE=full"))
    waiting = [case for case in items if not case.get_closest_marker("skip")]
    while waiting:
        more = set(needed_by(waiting.pop())) - set(items) - unselected
        unselected.update(more)
        waiting += more


def pytest_report_header() -> str:
    return "SLUICE_SEED=%d" % SEED


def pytest_sessionstart(session: pytest.Session) -> None:
    def give_up(_: int, frame: FrameType | None) -> None:
        """tests/run.sh ends a file that takes too long. It is said at once, since the cleaning up may hang, too."""
        with session.config.pluginmanager.getplugin("capturemanager").global_and_fixture_disabled():
            print("\n" + where_it_hangs(frame), flush=True)
        session.shouldstop = "ended from outside"
        pytest.fail(session.shouldstop)
    signal.signal(signal.SIGTERM, give_up)


def skip_reason(report: Any) -> str:
    """The runner allows no expected failure, so pytest's xfail cannot hide a fault either."""
    return "an expected failure" if hasattr(report, "wasxfail") else report.longrepr[2].removeprefix("Skipped: ")


def pytest_terminal_summary(terminalreporter: Any) -> None:
    """Prints a line for each case and each retry, which tests/runner/outcome.py counts."""
    if "SLUICE_PORTS" not in os.environ:  # the runner has not started this
        return
    reports = terminalreporter.stats
    lines = ["ok   " + report.nodeid for report in reports.get("passed", [])]
    lines += ["FAIL " + report.nodeid for report in reports.get("failed", []) + reports.get("error", [])]
    lines += ["skipped: " + skip_reason(report) for report in reports.get("skipped", []) + reports.get("xfailed", [])]
    lines += ["retried: " + reason for reason in retries]
    terminalreporter.write_line("\n".join(lines))


@pytest.fixture(scope="module", autouse=True)
def day_has_room() -> None:
    """Cases count the files of the audit trail and of the table, and midnight in UTC would begin further ones."""
    wait_until(lambda: time.time() % DAY_S < DAY_S - BEFORE_MIDNIGHT_S, "the next day", 2 * BEFORE_MIDNIGHT_S)


@pytest.fixture(scope="module", autouse=True)
def nothing_is_left() -> Iterator[None]:
    yield
    end_all()


@pytest.fixture(autouse=True)
def earlier_cases(request: pytest.FixtureRequest) -> None:
    case = request.node
    for needed in [case.parent] + needed_by(case):
        if needed in unusable:
            unusable[case] = unusable[needed]
            pytest.skip(unusable[needed])
    for earlier in cases[case.parent][:cases[case.parent].index(case)]:
        if earlier in unselected:
            unselected.remove(earlier)
            unusable[case.parent] = earlier.name + " did not pass"
            try:
                earlier.function()
            except pytest.skip.Exception as skipped:
                unusable[case.parent] = str(skipped)
                raise
            del unusable[case.parent]
    case.stash[made_before] = len(nodes)


@pytest.hookimpl(trylast=True)
def pytest_runtest_call() -> None:
    none_has_failed()


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, Any, None]:
    report = (yield).get_result()
    if not report.passed:
        unusable.setdefault(item, skip_reason(report) if report.skipped else item.name + " did not pass")
    if not report.failed:
        return
    before = item.stash.get(made_before, 0)
    shared, own = nodes[:before], nodes[before:]
    report.sections.append(("SLUICE_SEED=%d, and the nodes" % SEED,
                            last_words([n for n in shared if n.process and n.process.poll() != 0] + own)))
    if any(n.process and n.process.poll() not in (None, 0) for n in shared):
        unusable[item.parent] = "a node is gone since %s has failed" % item.name
    for node in own:
        if node.process:
            node.kill()
            node.process = None
