"""releases.py - builds the previous release from the repository's history, into build/earlier.

That takes minutes, so the cases that need it run only with SLUICE_RELEASES=1, and have the mark `needs_releases`.
As a program it only builds, so that no test spends its time on that.
"""
import fcntl
import os
import subprocess

import pytest

ROOT = os.path.abspath(os.path.join(os.path.dirname(__file__), "../../.."))
with open(os.path.join(ROOT, "tests/released/releases.txt"), encoding="ascii") as listing:
    COMMITS = dict(line.split() for line in listing if not line.startswith("#"))
PREVIOUS = list(COMMITS)[-1]


def why_not_built():
    """Why the releases cannot be built here, or an empty text."""
    if subprocess.run(["git", "-C", ROOT, "cat-file", "-e", COMMITS[PREVIOUS]], capture_output=True,
                      check=False).returncode:
        return "earlier releases are built from the repository's history, which is not here"
    return ""


NOT_ASKED_FOR = "needs the programs of an earlier release, which SLUICE_RELEASES=1 builds"
WHY_SKIPPED = why_not_built() if os.environ.get("SLUICE_RELEASES") == "1" else NOT_ASKED_FOR
needs_releases = pytest.mark.skipif(bool(WHY_SKIPPED), reason=WHY_SKIPPED)


def earlier(version, program="sluiced"):
    """The binaries of the previous release. A case names it, so that the next release finds the cases to renew."""
    assert version == PREVIOUS, "only the previous release is built"
    if WHY_SKIPPED:
        pytest.skip(WHY_SKIPPED)
    return build(COMMITS[version], program)


def build(commit, program="sluiced"):
    place = os.path.join(ROOT, "build", "earlier", commit)
    binaries = os.path.join(place, "build", "release")
    os.makedirs(place, exist_ok=True)
    with open(os.path.join(place, "lock"), "w", encoding="ascii") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not os.path.exists(os.path.join(binaries, program)):
            archive = subprocess.run(["git", "-C", ROOT, "archive", commit], stdout=subprocess.PIPE, check=True)
            subprocess.run(["tar", "-x", "-C", place], input=archive.stdout, check=True)
            # Without optimisation it says the same, and compiles in less than half of the time.
            subprocess.run(["make", "-s", "-j%d" % os.cpu_count(), "-C", place, "BUILD=release",
                            "CFLAGS_release=-O0", "WERROR=", "build/release/" + program],
                           check=True, stdout=subprocess.DEVNULL)
    return binaries


if __name__ == "__main__" and not why_not_built():
    build(COMMITS[PREVIOUS])
