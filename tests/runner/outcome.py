"""outcome.py - counts the cases of a test from its exit code and its output.

A test exits with 0 if nothing has failed, and with 77 if it cannot run here; its last line then says why. Its cases
are lines of its output:

    [       OK ] NAME, [  FAILED  ] NAME    from cmocka
    ok   WORDS, FAIL WORDS                  from tests/e2e/rigs/lib.sh and tests/conftest.py
    skipped: REASON                         a case that cannot run here; skips.py checks the reason
    retried: REASON                         a command, a batch or a case was repeated

A program without such lines is one case. A case that cmocka skips without a reason counts as failed.
"""
import re
from dataclasses import dataclass, field

SKIPPED = 77
TIMED_OUT = 124  # the exit code of a task that has met its limit, as timeout(1) has it


@dataclass
class Outcome:
    passed: int = 0
    failed: int = 0
    skips: list[str] = field(default_factory=list)  # the reason of each skipped case
    deferred: list[str] = field(default_factory=list)  # the reason of each case that another task runs
    retries: list[str] = field(default_factory=list)
    fault: str = ""  # why it has failed, if the output does not say so


def lines(pattern: str, output: str) -> list[str]:
    return re.findall("^" + pattern, output, re.MULTILINE)


def judge_program(code: int, output: str) -> Outcome:
    if code == SKIPPED:
        earlier, _, last = output.strip().rpartition("\n")
        if not last:
            return Outcome(failed=1, fault="it is skipped without a reason")
        return Outcome(skips=[*lines(r"skipped: (.+)", earlier), last.removeprefix("skipped: ")])
    outcome = Outcome(passed=len(lines(r"(?:\[       OK \]|ok  ) ", output)),
                      skips=lines(r"skipped: (.+)", output), retries=lines(r"retried: (.+)", output))
    # cmocka names each failed or skipped case a second time, at its end.
    skipped_by_cmocka = set(lines(r"\[  SKIPPED \] (\w+)$", output))
    if code != 0:
        outcome.failed = max(1, len(set(lines(r"(?:\[  FAILED  \] \w+$|FAIL .+)", output))))
    elif len(skipped_by_cmocka) > len(outcome.skips):
        outcome.failed, outcome.fault = 1, "a case is skipped without a reason: use SKIP() of tests/lib/skip.h"
    elif outcome.passed == 0 and not outcome.skips:
        outcome.passed = 1
    return outcome


def judge_build(code: int, output: str) -> Outcome:
    """A build that succeeds is no case."""
    return Outcome(failed=int(code != 0))


def judge_step(code: int, output: str) -> Outcome:
    """One case, whatever it prints, and the cases that it skips."""
    if code == SKIPPED:
        return judge_program(code, output)
    return Outcome(passed=int(code == 0), failed=int(code != 0), skips=lines(r"skipped: (.+)", output))


def judge_planted(code: int, output: str, by_pytest: bool) -> Outcome:
    """The test of a planted bug has to fail. One that could run none of its cases here has missed nothing."""
    test = judge_program(code, output)
    if test.passed == 0 and test.failed == 0:
        return Outcome(skips=sorted(set(test.skips)))
    # pytest exits with 1 if a case has failed, and with more if it could not run them. A shell exits with 126 or 127
    # if it cannot start the test. A test that hangs has not shown why.
    found = code == 1 if by_pytest else code not in (0, SKIPPED, TIMED_OUT, 126, 127)
    return Outcome(passed=1) if found else Outcome(failed=1, fault="the test does not find the planted bug")


def gist(output: str) -> str:
    """Why a test failed, in few lines: the beginning of a sanitizer's report, the first failed case, or the end."""
    for pattern in (r"^.*(?:(?:ERROR|WARNING): \w+Sanitizer|: runtime error: )",
                    r"^(?:ERROR: |\[  ERROR|_+ (?:test_|ERROR ))", r"^FAIL ", r"^.*: error: "):
        if match := re.search(pattern, output, re.MULTILINE):
            return "\n".join(line[:400] for line in output[match.start():].splitlines()[:25])
    return "\n".join(line[:400] for line in output.splitlines()[-12:])
