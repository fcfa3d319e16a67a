"""test_runs.py - seeds, skips, time limits and slices, with shell commands as tests in a temporary repository."""
import contextlib
import io
import math
import os
import shutil
import tempfile
import unittest
from pathlib import Path
from typing import Any
from unittest import mock

import main
from journal import Journal
from outcome import judge_build, judge_planted, judge_step
from sample import Sample, advance_base, changed_files, git
from skips import LONG_CASE
from tasks import Task

LISTED = "the kernel refuses io_uring"


def task(name: str, script: str = "true", **fields: Any) -> Task:
    """A test that also appends its name to build/ran."""
    return Task(name, "tests", ["sh", "-c", "echo %s >>build/ran; %s" % (name, script)], **fields)


def ran() -> str:
    return " ".join(Path("build/ran").read_text().split())


def commit(path: str, date: str = "2020-01-01T00:00:00Z") -> None:
    Path(path).write_text(date)
    git("add", ".")
    with mock.patch.dict(os.environ, GIT_COMMITTER_DATE=date):
        assert git("-c", "user.name=test", "-c", "user.email=test@example.org", "commit", "-m", path)


def run(*tasks: Task, seconds: float = math.inf, required_part: str = "") -> tuple[int, str]:
    with contextlib.redirect_stdout(io.StringIO()) as output:
        return main.run(list(tasks), seconds, "build", required_part), output.getvalue()


def run_slice(*tasks: Task) -> tuple[int, str]:
    """Runs the shortest slice. Returns its exit code and its last line."""
    with contextlib.redirect_stdout(io.StringIO()) as output:
        return main.run_slice(list(tasks), 0, "build", Journal()), output.getvalue().splitlines()[-1]


class Runs(unittest.TestCase):
    def setUp(self) -> None:
        root = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, root)
        for name in "tests", "build":
            (root / name).mkdir()
        for name in "tests/seed.txt", "tests/skips.txt", ".gitignore":
            shutil.copy(name, root / name)
        stack = contextlib.ExitStack()
        self.addCleanup(stack.close)
        stack.enter_context(contextlib.chdir(root))
        stack.enter_context(mock.patch.dict(os.environ, {"PATH": os.environ["PATH"]}, clear=True))
        stack.enter_context(mock.patch("main.SLOTS", 1))
        git("init")
        commit("old")

    def test_a_late_fix_changes_neither_the_seed_nor_the_other_changed_files(self) -> None:
        def numbers() -> list[int]:
            return [Sample().number(purpose) for purpose in "xyz"]  # two seeds can agree on one, as 5 and 6 do on x

        earlier = numbers()
        advance_base(next_seed=True)
        commit("work")
        drawn = numbers()
        self.assertNotEqual(drawn, earlier)
        commit("fix", "2021-01-01T00:00:00Z")
        self.assertEqual((numbers(), changed_files()), (drawn, ["fix", "tests/seed.txt", "work"]))

    def test_the_base_advances_without_new_samples(self) -> None:
        seed = Sample().seed
        advance_base(next_seed=False)
        self.assertEqual((Sample().seed, changed_files()), (seed, ["tests/seed.txt"]))

    def test_all_files_count_as_changed_without_the_base_commit(self) -> None:
        self.assertIn("old", changed_files())

    def test_only_a_listed_reason_excuses_a_skip(self) -> None:
        for reason, code in (LISTED, 0), ("the machine has stalled", 1), (LISTED + ", or not", 1), (LONG_CASE, 1):
            line = "echo 'skipped: %s'" % reason
            for skipping in (task("case", line), task("file", "echo '%s'; exit 77" % reason),
                             task("both", "%s; echo %s; exit 77" % (line, LISTED)),
                             task("step", line, judge=judge_step),
                             task("planted", line, judge=lambda code, output: judge_planted(code, output, True))):
                self.assertEqual(run(task("good"), skipping)[0], code, (skipping.name, reason))

    def test_a_deferred_case_is_no_skip(self) -> None:
        code, output = run(task("file", "echo 'ok   one'; echo 'skipped: %s'" % LONG_CASE, defers=[LONG_CASE]))
        self.assertEqual(code, 0)
        self.assertIn(LONG_CASE + "\n1 passed, 0 failed, 0 skipped", output)

    def test_a_slow_machine_names_the_dropped_samples_and_passes(self) -> None:
        code, output = run(task("sample", is_extra=True, needs=[task("build")]), task("essential"), seconds=0)
        self.assertEqual((code, ran()), (0, "essential"))
        self.assertIn("because the time limit was reached: sample\n1 passed, 0 failed, 0 skipped", output)

    def test_a_planned_test_that_does_not_run_is_a_failure(self) -> None:
        code, output = run(task("good"), task("a", needs=[task("build", "false", judge=judge_build)]))
        self.assertEqual(code, 1)
        self.assertIn("FAIL  planned tests: 1 did not run", output)

    def test_a_required_part_must_run_a_case(self) -> None:
        for script, code in ("true", 0), ("echo %s; exit 77" % LISTED, 1):
            required = Task("unit", "asan", ["sh", "-c", script])
            self.assertEqual(run(task("good"), required, required_part="asan")[0], code)

    def test_a_priority_goes_before_length_and_covers_the_build(self) -> None:
        run(task("short"), task("long", seconds=100), task("urgent", priority=1, needs=[task("build")]))
        self.assertEqual(ran(), "build urgent long short")

    def test_packages_are_installed_first_and_missing_ones_fail_the_run(self) -> None:
        script = Path("deploy/deps.sh")
        script.parent.mkdir()
        script.write_text('#!/bin/sh\necho "$@" >>build/ran; exit 1')
        script.chmod(0o755)
        code, _ = run(task("a", packages=["web"]), task("b", packages=["kernel", "web"]))
        self.assertEqual((code, ran()), (1, "kernel web a b"))

    def test_slices_run_each_test_once_and_only_the_last_one_succeeds(self) -> None:
        build = task("build", judge=judge_build)
        tasks = [task(name, is_extra=True, needs=[build]) for name in "ab"]
        self.assertEqual(run_slice(*tasks), (main.UNFINISHED, "1 passed, 0 failed, 0 skipped"))
        self.assertEqual(Journal().seed, Journal().seed)
        self.assertEqual(run_slice(*tasks), (0, "2 passed, 0 failed, 0 skipped"))
        self.assertEqual((ran(), Journal().done), ("build a build b", {}))

    def test_a_failed_test_runs_again_and_blocks_no_other(self) -> None:
        tasks = [task("bad", "false", is_extra=True), task("a", is_extra=True), task("b", is_extra=True)]
        self.assertEqual([run_slice(*tasks)[0] for _ in range(3)], [1, 1, 1])
        self.assertEqual(ran(), "bad a bad b bad")

    def test_a_test_without_its_build_is_not_done(self) -> None:
        self.assertEqual(run_slice(task("a", needs=[task("build", "false", judge=judge_build)]))[0], 1)
        self.assertEqual(Journal().done, {})

    def test_other_sources_or_another_seed_start_a_new_run(self) -> None:
        tasks = [task(name, is_extra=True) for name in "ab"]
        for path in "old", "untracked":
            run_slice(*tasks)
            Path(path).write_text("changed")
        run_slice(*tasks)
        os.environ["SLUICE_SEED"] = "0"
        run_slice(*tasks)
        self.assertEqual(ran(), "a a a a")
