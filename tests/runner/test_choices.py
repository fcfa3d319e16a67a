"""test_choices.py - which tests CI and `make check-full` choose, and that the tests' reasons for skips are listed."""
import fnmatch
import glob
import os
import re
import unittest
from unittest import mock

import kinds
import modes
import skips
from listing import end_to_end_tests

# Tests give these reasons only when they are started wrongly by hand. Under the runner, each one is a failure.
MISUSES = ["* only in full mode", "first: make *", "*, so it has to run at the root of the repository"]


def ci_names(seed: int, *changed: str) -> set[str]:
    with mock.patch.dict(os.environ, SLUICE_SAMPLE=str(seed)), mock.patch("modes.changed_files", lambda: changed):
        return {task.name for task in modes.ci()}


class Choices(unittest.TestCase):
    def test_a_changed_file_adds_only_its_own_checks(self) -> None:
        for seed in range(6):
            before = ci_names(seed)
            self.assertEqual(ci_names(seed, "README.md"), before)
            self.assertEqual(ci_names(seed, "tests/web/nodes.js", "userspace/base/hash.h"),
                             before | {"make -s test-web", "make -s cross CFLAGS_release=-O0"})

    def test_the_image_is_tested_when_its_files_change(self) -> None:
        for path in "deploy/container/seccomp.json", "tests/container/run.sh":
            self.assertEqual(ci_names(1, path) - ci_names(1), {"tests/container/shipped.sh"})

    def test_the_corpora_run_with_every_seed(self) -> None:
        for seed in range(6):
            self.assertTrue(any(name.startswith(("make -s fuzz", "asan/corpus/")) for name in ci_names(seed)))

    def test_every_long_case_has_its_turn(self) -> None:
        names = "\n".join(name for seed in range(modes.LONG_CASES_PERIOD) for name in ci_names(seed))
        paths = list(filter(kinds.has_long_cases, end_to_end_tests()))
        self.assertIn("tests/e2e/test_retention.py", paths)
        for path in paths:
            self.assertRegex(names, "release%s, (long cases|full)" % path.removeprefix("tests"))

    def test_the_journal_can_tell_all_tests_of_a_full_run_apart(self) -> None:
        with mock.patch.dict(os.environ, SLUICE_SEED="7"):
            names = [task.name for task in modes.full()]
            self.assertEqual(names, [task.name for task in modes.full()])
        self.assertEqual(len(names), len(set(names)))
        self.assertIn("tests/container/shipped.sh", names)

    def test_the_reasons_in_the_sources_are_listed(self) -> None:
        """A machine that has every capability would otherwise never show an unlisted reason."""
        call = r"""(?:\b(?:SKIP|skip)\(|\b(?:skip|leave_out) |skipif\(.*\s+reason=)f?(["'])(.+?)\1( \+)?"""
        known = [*skips.allowed_reasons(), skips.LONG_CASE, *MISUSES]
        unlisted = []
        for path in glob.glob("tests/*/*.*") + glob.glob("tests/unit/*/*.*"):
            if not path.endswith((".c", ".h", ".py", ".sh", ".js")) or path.startswith("tests/runner/"):
                continue
            for _, text, suffix in re.findall(call, kinds.source_of(path)):
                reason = re.sub(r"%\w+|\$\w+|\$\(.*|\$?\{.*?\}", "*", text) + ("*" if suffix else "")
                if not any(fnmatch.fnmatchcase(reason, one) or fnmatch.fnmatchcase(one, reason) for one in known):
                    unlisted.append("%s: %s" % (path, text))
        self.assertFalse(unlisted, "tests/skips.txt lacks these reasons")
