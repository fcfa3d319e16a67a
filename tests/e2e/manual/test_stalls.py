"""test_stalls.py - only a measured stall repeats a case, and no stall makes a failing case pass."""
import contextlib

import pytest

import stalls
from sluice_node import Failed, expect


@pytest.mark.parametrize("stall_s, failures, attempts", [(0, 0, 1), (2, 0, 1), (0, 1, 1), (2, 2, 3), (2, 3, 3)])
def test_attempts(monkeypatch: pytest.MonkeyPatch, stall_s: float, failures: int, attempts: int) -> None:
    monkeypatch.setattr(stalls, "retries", [])
    numbers = []

    def attempt(number: int) -> None:
        numbers.append(number)
        with stalls.excused_by_stall(stall_s, 1):
            expect(number > failures, "a fault")

    with contextlib.ExitStack() as stack:
        if failures == attempts:
            stack.enter_context(pytest.raises(Failed, match="a fault"))
        stalls.repeat_after_stall(attempt)
    assert (len(numbers), len(stalls.retries)) == (attempts, attempts - 1)
