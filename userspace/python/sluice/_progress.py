"""One line on stderr that says how far long work has come."""
import sys
import time

DELAY_S, PERIOD_S = 1.0, 0.2


class Progress:
    """Without a choice by the user, it shows in a terminal and in a notebook, and is silent elsewhere."""

    def __init__(self, verb: str, wanted: bool | None, total: int | None = None) -> None:
        if wanted is None:
            wanted = sys.stderr is not None and (sys.stderr.isatty() or "ipykernel" in sys.modules)
        self.verb, self.wanted, self.total = verb, wanted, total
        self.rows = self.width = 0
        self.begun = time.monotonic()
        self.due = self.begun + DELAY_S

    def update(self, rows: int, note: str = "") -> None:
        self.rows = rows
        if self.wanted and time.monotonic() >= self.due:
            self.show(note, "")

    def show(self, note: str, end: str) -> None:
        now = time.monotonic()
        of = f" of {self.total:,}" if self.total else ""
        line = f"{self.verb} {self.rows:,}{of} rows in {now - self.begun:.0f} s, "
        line = (line + (note or f"{self.rows / (now - self.begun):,.0f} a second"))[:79]
        print("\r" + line.ljust(self.width), end=end, file=sys.stderr, flush=True)
        self.width, self.due = len(line), now + PERIOD_S

    def __enter__(self) -> "Progress":
        return self

    def __exit__(self, kind: object, *_: object) -> None:
        if self.width:
            self.show("then stopped" if kind else "", "\n")
