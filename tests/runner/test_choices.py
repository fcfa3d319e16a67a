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
from listing import LIST, end_to_end_tests, read_list, unit_tests
from tasks import Task, in_order

# Tests give these reasons only when they are started wrongly by hand. Under the runner, each one is a failure.
MISUSES = ["* only in full mode", "first: make *", "*, so it has to run at the root of the repository"]
# The budget of `make test`, as the sum of its end-to-end rows in tests/list.txt. Six tests run at once on two cores.
MAKE_TEST_SECONDS_MAX = 550


def plan(mode: str, seed: int, *changed: str) -> list[Task]:
    with mock.patch.dict(os.environ, SLUICE_SAMPLE=str(seed)), mock.patch("modes.changed_files", lambda: changed):
        return modes.MODES[mode]()


def ci_names(seed: int, *changed: str) -> set[str]:
    return {task.name for task in plan("ci", seed, *changed)}


class Choices(unittest.TestCase):
    def test_make_test_keeps_its_budget(self) -> None:
        seconds = sum(entry.seconds for entry in modes.entries(end_to_end_tests()) if entry.in_make_test)
        self.assertLessEqual(seconds, MAKE_TEST_SECONDS_MAX, "mark a test of %s with `ci`" % LIST)

    def test_a_repeated_row_is_refused(self) -> None:
        rows = kinds.source_of(LIST) + "ci 1 e2e/manual/test_readme.py\n"
        with mock.patch("listing.open", mock.mock_open(read_data=rows)):
            self.assertRaisesRegex(SystemExit, "test_readme.py has 2 rows", read_list)

    def test_ci_runs_all_that_make_test_leaves_out(self) -> None:
        files = {"release" + path.removeprefix("tests") for path in unit_tests() + end_to_end_tests()}
        for seed in range(6):
            names = {task.name for task in plan("quick", seed) + plan("ci", seed) if not task.is_extra}
            self.assertEqual(files - {name.split(",")[0] for name in names if "long cases" not in name}, set())
            self.assertTrue(names & {"release/e2e/releases/test_released.py",
                                     "release/e2e/releases/test_released.py, other commits"})
            self.assertIn(modes.simulator_range(1).name, names)

    def test_asan_comes_first_and_only_planted_bugs_are_optional(self) -> None:
        tasks = plan("ci", 1, "bpf/packet.h")
        builds = in_order([task for task in tasks if not task.is_extra])[:3]
        self.assertEqual([task.name for task in builds],
                         ["building release", "building asan", "building asan, unit tests"])
        self.assertIn(builds[-1], next(task.needs for task in tasks if task.name == "tests/kernel/run.sh"))
        self.assertEqual({task.part for task in tasks if task.is_extra}, {"planted bugs"})

    def test_the_whole_product_runs_under_asan_with_every_seed(self) -> None:
        for seed in range(6):
            self.assertIn("asan/e2e/product/test_product.py", ci_names(seed))

    def test_tsan_has_its_turn(self) -> None:
        counts = [sum(name.startswith("tsan/") for name in ci_names(seed)) for seed in range(3)]
        self.assertEqual(sorted(counts), [0, 0, 24])

    def test_the_mode_due_has_all_that_a_change_adds_to_ci(self) -> None:
        for path, check in (("userspace/core/ingest/xdp/attach.c", "tests/kernel/run.sh"),
                            ("deploy/systemd/sluiced.service", "tests/systemd/run.sh"),
                            ("tests/sim/sick.c", "tests/sim/mutants.sh HUNG_LEADER_SPEAKS")):
            added = ci_names(3, path) - ci_names(3)
            self.assertIn(check, added)
            self.assertEqual({task.name for task in plan("due", 3, path)}, added | {"tests/lint/lint.sh"})

    def test_a_changed_file_adds_only_its_own_checks(self) -> None:
        for seed in range(6):
            before = ci_names(seed)
            self.assertEqual(ci_names(seed, "README.md"), before)
            self.assertEqual(ci_names(seed, "tests/web/nodes.js", "userspace/common/base/hash.h"),
                             before | {"make -s test-web", "make -s cross CFLAGS_release=-O0"})

    def test_a_change_near_a_bug_or_of_its_file_plants_it(self) -> None:
        for path in "userspace/common/net/auth/jwt.c", "tests/planted/TOKEN_ALGORITHM.bug":
            self.assertIn("planted TOKEN_ALGORITHM", ci_names(1, path))

    def test_the_image_is_tested_when_its_files_change(self) -> None:
        for path in "deploy/container/seccomp.json", "tests/container/run.sh":
            self.assertEqual(ci_names(1, path) - ci_names(1), {"tests/container/shipped.sh"})

    def test_kubernetes_is_started_only_when_its_files_change(self) -> None:
        for path in "userspace/programs/cli/deploy/templates/kubernetes_pod.in", "tests/kubernetes/guide.py":
            self.assertIn("tests/kubernetes/run.sh", ci_names(1, path))
        for seed in range(6):
            self.assertNotIn("tests/kubernetes/run.sh",
                             ci_names(seed, "userspace/programs/cli/deploy/templates/compose.in"))

    def test_the_corpora_run_with_every_seed(self) -> None:
        for seed in range(6):
            self.assertTrue(any(name.startswith(("make -s fuzz", "asan/corpus/")) for name in ci_names(seed)))

    def test_every_long_case_has_its_turn(self) -> None:
        names = "\n".join(name for seed in range(modes.LONG_CASES_PERIOD) for name in ci_names(seed))
        paths = list(filter(kinds.has_long_cases, end_to_end_tests()))
        self.assertIn("tests/e2e/storage/test_retention.py", paths)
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
