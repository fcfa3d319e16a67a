"""The batches of a subscription, and the record of which ones the program has committed."""
import collections
import functools
import itertools
import threading
from collections.abc import Callable, Iterable, Sequence
from typing import TYPE_CHECKING, NamedTuple

from ._answer import as_pandas, as_polars
from ._decode import Undecoded
from ._errors import RequestError, RetentionError, RollbackError, require, with_epoch
from ._event import Event

if TYPE_CHECKING:
    import pandas
    import polars
    import pyarrow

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


class Run(NamedTuple):
    """Events of one frame, the epoch in which they were read, and when they stop waiting for further ones."""
    events: Sequence[Event]
    epoch: int = 0
    due: float = 0.0


class Buffer:
    """The events that a loop has received and not delivered. They stay in runs, so that none has to be decoded."""

    def __init__(self) -> None:
        self.runs: collections.deque[Run] = collections.deque()  # none is empty
        self.taken = 0  # of the first run's events
        self.events = 0

    def __len__(self) -> int:
        return self.events

    def append(self, run: Run) -> None:
        if run.events:
            self.runs.append(run)
            self.events += len(run.events)

    def clear(self) -> None:
        self.runs.clear()
        self.taken = self.events = 0

    def first(self) -> Event:
        return self.runs[0].events[self.taken]

    def drop(self, n: int) -> None:
        """Removes events of the first run."""
        self.taken += n
        self.events -= n
        if self.taken == len(self.runs[0].events):
            self.runs.popleft()
            self.taken = 0

    def take(self, most: int) -> list[Run]:
        runs = []
        while self.runs and most:
            events = self.runs[0].events[self.taken:self.taken + most]
            runs.append(self.runs[0]._replace(events=events))
            self.drop(len(events))
            most -= len(events)
        return runs


class Committable:
    """What both kinds of batches have."""
    generation = ""  # in a group: that of the batch's assignment
    position: str
    _commit: Callable[[], None]

    def commit(self) -> None:
        """Marks this batch and all earlier ones as processed. Any thread may call it while the loop runs.

        The call does not wait for the cluster, which stores positions about once a second.
        """
        self._commit()


class Batch(list[Event], Committable):
    """A list of events in the order of the log. `position` follows the last event, and includes the epoch."""

    def __init__(self, events: Iterable[Event], position: str, commit: Callable[[], None]) -> None:
        super().__init__(events)
        self.position, self._commit = position, commit

    def __reduce__(self) -> tuple[object, ...]:
        return list, (list(self),)  # another process gets the events, but cannot commit


class TableBatch(Committable):
    """Events in the order of the log, as a table. `position`, `generation` and commit() are those of a Batch.

    The methods give the columns and types of a query's Answer, or only the named `columns`.
    """

    def __init__(self, parts: list[Undecoded], position: str, commit: Callable[[], None]) -> None:
        self._parts, self.position, self._commit = parts, position, commit

    def __len__(self) -> int:
        return sum(map(len, self._parts))

    def __repr__(self) -> str:
        return f"<sluice.TableBatch of {len(self)} events: call to_pandas(), to_polars() or to_arrow()>"

    @property
    def shares(self) -> list[int] | None:
        """The share of each row, if a member of a group has received the batch."""
        return list(b"".join(part.shares for part in self._parts)) or None

    def to_arrow(self, columns: Iterable[str] | None = None, *, exact: bool = True) -> "pyarrow.Table":
        import pyarrow

        from . import _columns, _tables
        names = columns.split(",") if isinstance(columns, str) else None if columns is None else list(columns)
        batch = _columns.to_batch([part.serialized for part in self._parts], self._parts[-1].own_types, names)
        if exact:
            return _tables.with_nine_decimals([batch])
        return pyarrow.Table.from_batches([_tables.with_floats(batch)])

    def to_pandas(self, columns: Iterable[str] | None = None, *, exact: bool = False) -> "pandas.DataFrame":
        require("to_pandas()", "pandas")
        return as_pandas(self.to_arrow(columns, exact=exact))

    def to_polars(self, columns: Iterable[str] | None = None, *, exact: bool = True) -> "polars.DataFrame":
        require("to_polars()", "polars")
        return as_polars(self.to_arrow(columns, exact=exact))

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        return self.to_arrow().__arrow_c_stream__(requested_schema)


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

    def deliver(self, runs: list[Run], position: Position) -> Batch | TableBatch:
        with self.lock:
            number = self.batches = self.batches + 1
            self.delivered, self.has_uncommitted = position, True
        commit = functools.partial(self.commit, number, position)
        if undecoded := [run.events for run in runs if isinstance(run.events, Undecoded)]:
            return TableBatch(undecoded, str(position), commit)
        return Batch(itertools.chain.from_iterable(run.events for run in runs), str(position), commit)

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
