"""listing.py - reads tests/list.txt, which says what `make test` runs, and how long each test takes."""
import collections
import glob
import os
import sys
from dataclasses import dataclass

LIST = "tests/list.txt"


@dataclass
class Entry:
    path: str
    seconds: float
    in_make_test: bool


def unit_tests() -> list[str]:
    return sorted(glob.glob("tests/unit/*/test_*.c") + glob.glob("tests/unit/*/test_*.cc"))


def end_to_end_tests() -> list[str]:
    return sorted(glob.glob("tests/e2e/**/test_*.[ps][yh]", recursive=True) + glob.glob("tests/netns/test_*.py"))


def read_list() -> dict[str, Entry]:
    """Every test by its path. Ends the program if a test has no row or two, or `make test` lacks a feature."""
    listed = []
    with open(LIST, encoding="utf-8") as f:
        for line in f:
            if line.strip() and not line.startswith("#"):
                where, seconds, name = line.split()
                if where not in ("test", "ci"):
                    sys.exit("%s: %s is for neither test nor ci" % (LIST, name))
                listed.append(Entry("tests/" + name, float(seconds), where == "test"))
    entries = {entry.path: entry for entry in listed}
    covered = {os.path.dirname(entry.path) for entry in listed if entry.in_make_test}
    faults = ["%s has no test in make test" % feature
              for feature in sorted({os.path.dirname(path) for path in end_to_end_tests()} - covered)]
    faults += ["%s is missing" % path for path in end_to_end_tests() if path not in entries]
    faults += ["%s is no test" % path for path in sorted(set(entries) - set(unit_tests() + end_to_end_tests()))]
    rows = collections.Counter(entry.path for entry in listed)
    faults += ["%s has %d rows" % (path, n) for path, n in rows.items() if n > 1]
    if faults:
        sys.exit("\n".join("%s: %s" % (LIST, fault) for fault in faults))
    return {path: Entry(path, 1, True) for path in unit_tests()} | entries
