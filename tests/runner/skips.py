"""skips.py - fails a test that is skipped for anything but a missing capability, as listed in tests/skips.txt."""
import fnmatch
import pathlib

from outcome import Outcome

LIST = pathlib.Path("tests/skips.txt")
# The reasons that tests/conftest.py and tests/e2e/rigs/releases.py give for cases that belong to another task.
LONG_CASE = "a long case, which runs with SLUICE_MODE=full"
EARLIER_RELEASE = "needs the programs of an earlier release, which SLUICE_RELEASES=1 builds"


def allowed_reasons() -> list[str]:
    return [line for line in LIST.read_text(encoding="utf-8").splitlines() if line and not line.startswith("#")]


def is_allowed(reason: str) -> bool:
    return any(fnmatch.fnmatchcase(reason, pattern) for pattern in allowed_reasons())


def check_skips(outcome: Outcome, defers: list[str]) -> None:
    """Counts the skips with a reason in `defers` as deferred, and those with an unlisted reason as failed."""
    outcome.deferred = [reason for reason in outcome.skips if reason in defers]
    outcome.skips = [reason for reason in outcome.skips if reason not in defers]
    unlisted = [reason for reason in outcome.skips if not is_allowed(reason)]
    # After a failure, the cases that build on the failed one are skipped. They must not distract from its cause.
    if unlisted and not outcome.failed:
        outcome.skips = [reason for reason in outcome.skips if reason not in unlisted]
        outcome.failed = len(unlisted)
        outcome.fault = "%s does not allow this reason for a skip: %s" % (LIST, "; ".join(sorted(set(unlisted))))
