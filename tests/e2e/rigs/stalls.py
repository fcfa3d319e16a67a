"""stalls.py - repeats a case whose check has failed during a stall that the test has measured itself.

Some cases depend on a real timeout of the product. For example, a mock exchange stalls together with its test, and the
collector then correctly reports a silence. Prefer a virtual clock or a held job, and use this only where neither works.
"""
import contextlib
import os
import tempfile
import threading
import time
from collections.abc import Callable, Iterator

from sluice_node import WORK, Failed, retries

ATTEMPTS = 3
TICK_S = 0.02


class Stalled(Failed):
    """A check has failed during a stall."""


@contextlib.contextmanager
def excused_by_stall(measured_s: float, limit_s: float) -> Iterator[None]:
    """Turns a failed check into Stalled if the test has measured a pause above the limit."""
    try:
        yield
    except (AssertionError, Failed) as failure:
        if measured_s > limit_s:
            raise Stalled("%s (after a stall of %.2f s)" % (failure, measured_s)) from failure
        raise


def repeat_after_stall(attempt: Callable[[int], None]) -> None:
    """Calls attempt(1), and after each Stalled the next number. Stalled in the last attempt fails the case."""
    for number in range(1, ATTEMPTS):
        try:
            return attempt(number)
        except Stalled as stall:
            print("attempt %d: %s" % (number, stall))
            retries.append("the test has measured a stall")
    attempt(ATTEMPTS)


class StallMeter:
    """Measures the longest time for which the CPUs or the disk hold up a thread that writes and syncs one byte."""

    def __init__(self) -> None:
        self.longest_s = 0.0
        self.ended = threading.Event()
        self.thread = threading.Thread(target=self.measure, args=[time.monotonic()])

    def __enter__(self) -> "StallMeter":
        self.thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.ended.set()
        self.thread.join()

    def measure(self, before: float) -> None:
        with tempfile.TemporaryFile(dir=WORK) as file:
            is_last = False
            while not is_last:
                is_last = self.ended.wait(TICK_S)
                os.pwrite(file.fileno(), b"x", 0)
                os.fdatasync(file.fileno())
                now = time.monotonic()
                self.longest_s, before = max(self.longest_s, now - before - TICK_S), now
