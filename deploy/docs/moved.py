#!/usr/bin/python3
"""moved.py DIRECTORY - adds pointers from the manual's old pages and headings to their new places.

The alerts, messages and help of earlier releases name pages that have moved since. TABLE lists them. `make install` and
the site add the pointers to their copy of docs/, which is in DIRECTORY, so the source tree needs none.
"""
import os
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
TABLE = "tests/released/pages.txt"


def places() -> dict[str, str]:
    """Maps each released page or heading to its present place, which may be the same."""
    rows = [line.split() for line in (ROOT / TABLE).read_text(encoding="utf-8").splitlines()]
    return {row[0]: row[-1] for row in rows if row and not row[0].startswith("#")}


def write_pointers(to: Path) -> None:
    """A page that is gone becomes a stub. A heading that has left its page is added at the end of that page."""
    pointers: dict[str, str] = {}
    for old, new in sorted(places().items()):
        if old != new:
            page, _, anchor = old.partition("#")
            heading = f"\n## {anchor.replace('-', ' ').capitalize()}\n" if anchor else ""
            link = os.path.relpath(new, os.path.dirname(page))
            pointers[page] = pointers.get(page, "") + f"{heading}\nSee [{new}]({link}).\n"
    for page, text in pointers.items():
        path = to / page
        start = path.read_text(encoding="utf-8") if (ROOT / page).exists() else "# This page has moved\n"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(start + text, encoding="utf-8")


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    os.umask(0o022)  # installed pages are readable by everybody
    write_pointers(Path(sys.argv[1]))
