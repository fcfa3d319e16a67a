"""The batches of a subscription, and the record of which ones the program has committed."""
import threading
from collections.abc import Callable, Iterable
from typing import NamedTuple

from ._errors import RequestError, RetentionError, RollbackError, with_epoch
from ._event import Event

RECORD_END = 2047  # the slot of a position after all events of its record


class Position(NamedTuple):
    """A place in the log, and the epoch in which it was read. Without `text`, it is the subscription's start."""
    text: str = ""
    epoch: int = 0

    def __str__(self) -> str:
        return with_epoch(self.text, self.epoch)

    def order(self) -> tuple[int, ...]:
        return tuple(map(int, self.text.split("-"))) if self.text else ()

    def previous(self) -> "Position":
        """For an event's position. An epoch never begins with a record of events."""
        epoch, index, slot = self.order()
        return self._replace(text=f"{epoch}-{index}-{slot - 1}" if slot else f"{epoch}-{index - 1}-{RECORD_END}")


class Batch(list[Event]):
    """A list of events in the order of the log. `position` follows the last event, and includes the epoch."""
    generation = ""  # in a group: that of the batch's assignment

    def __init__(self, events: Iterable[Event], position: str, commit: Callable[[], None]) -> None:
        super().__init__(events)
        self.position, self._commit = position, commit

    def __reduce__(self) -> tuple[object, ...]:
        return list, (list(self),)  # another process gets the events, but cannot commit

    def commit(self) -> None:
        """Marks this batch and all earlier ones as processed. Any thread may call it while the loop runs.

        The call does not wait for the cluster, which stores positions about once a second.
        """
        self._commit()


class Commits:
    """`committed` never passes an event that the program has not committed. Any thread may call commit()."""

    def __init__(self, start: Position, on_move: Callable[[Position], None]) -> None:
        self.lock = threading.Lock()
        self.on_move = on_move  # gets each new value of `committed`, under the lock, and must not wait
        self.committed = start
        self.delivered = start  # the program has received all wanted events up to here
        self.batches = 0  # the number of the last delivered batch
        self.settled = 0  # batches up to this number are committed or void
        self.has_uncommitted = False
        self.has_ended = False

    def move(self, position: Position) -> None:
        assert self.lock.locked()
        self.committed = position
        self.on_move(position)

    def deliver(self, events: list[Event], position: Position) -> Batch:
        with self.lock:
            number = self.batches = self.batches + 1
            self.delivered, self.has_uncommitted = position, True
        return Batch(events, str(position), lambda: self.commit(number, position))

    def commit(self, number: int, position: Position) -> None:
        with self.lock:
            if number <= self.settled:
                return
            if self.has_ended:
                self.refuse_late_commit()
                return
            self.settled, self.has_uncommitted = number, number < self.batches
            self.move(position if self.has_uncommitted else self.delivered)

    def refuse_late_commit(self) -> None:
        raise RequestError("the loop has ended, so this batch will be delivered again: commit inside the loop")

    def skip_to(self, position: Position) -> None:
        """Notes that there are no wanted events between `delivered` and this position."""
        with self.lock:
            self.delivered = position
            if not self.has_uncommitted:
                self.move(position)

    def continue_after(self, error: RollbackError | RetentionError) -> None:
        position = Position(error.position, error.epoch)
        if isinstance(error, RollbackError):
            self.go_back(position)
        else:
            self.skip_to(position)

    def go_back(self, position: Position) -> None:
        """Voids all batches. Uncommitted events before the position keep holding `committed` back."""
        with self.lock:
            self.settled, self.delivered = self.batches, position
            self.has_uncommitted &= self.committed.order() < position.order()
            if not self.has_uncommitted:
                self.move(position)

    def end(self) -> None:
        with self.lock:
            self.has_ended = True
