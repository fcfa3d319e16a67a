"""Turns what `send` is given into chunks of events.

An iterator may wait for its feed as long as it likes. So the caller's thread only takes its items, and a second thread
sends them. Ctrl-C reaches only the first one, and cannot leave a batch half sent.
"""
import contextlib
import itertools
import operator
import os
import queue
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any

from ._errors import DataError, require
from ._event import Event
from ._log import SENDER
from ._rows import Chunk, Rules, chunk_of, encode_event

LINGER_S = 0.1  # of a slow iterator, a batch takes the events of so long
PAUSE_EVERY_S = 1.0  # a fast iterator's receipts are awaited so often; each time may cost a round trip between regions
CHUNK_EVENTS = 4096
AHEAD_ROWS = 16384  # that the caller's thread takes before it waits for the other one

# A kind and a value: an encoded "event", a "table", or a batch of an Arrow stream. The batches of one stream have the
# same kind. A named tuple would take a tenth of an event's time.
Piece = tuple[object, Any]


def is_event(data: Any) -> bool:
    return isinstance(data, (dict, Event, Mapping, bytes))


def is_table(data: Any) -> bool:
    return isinstance(data, (str, os.PathLike)) or any(
        hasattr(type(data), mark) for mark in ("__arrow_c_stream__", "iloc", "collect_schema"))


def is_stream(data: Any) -> bool:
    return hasattr(type(data), "__arrow_c_stream__") and not any(
        hasattr(type(data), mark) for mark in ("num_rows", "iloc", "collect_schema"))


def is_iterator(data: Any) -> bool:
    """Can the data be read only once?"""
    return hasattr(data, "__next__") or hasattr(data, "read_next_batch")


def items_of(data: Any) -> Iterable[Any]:
    if is_event(data) or is_table(data):
        return [data]
    if not isinstance(data, Iterable):
        if hasattr(data, "__aiter__"):
            raise DataError("an async iterable needs `await client.send_async(...)`")
        raise DataError(f"{type(data).__name__} is neither an event, nor a table, nor an iterable of these")
    return data


def is_at_hand(items: Iterable[Any]) -> bool:
    return type(items) in (list, tuple) and not any(is_stream(item) for item in items if not is_event(item))


def length(data: Any) -> int | None:
    if isinstance(data, (str, os.PathLike)):
        require("sending a Parquet file", "pyarrow", "numpy")
        from . import _frames
        return int(_frames.parquet(data).metadata.num_rows)
    is_flat = is_table(data) or (isinstance(data, (list, tuple)) and all(map(is_event, data[:1])))
    return len(data) if is_flat and hasattr(data, "__len__") else None


def piece_of(item: Any, rules: Rules) -> Piece:
    """An event is encoded at once, since an iterator may change it for the next one."""
    return ("event", encode_event(item, rules)) if is_event(item) else ("table", item)


def chunks(pieces: Iterable[Piece], rules: Rules, row: int = 0) -> Iterator[Chunk]:
    """A "pause" gives an empty chunk, and a "wait" only ends the last one. `row` is the number of the first row."""
    for kind, group in itertools.groupby(pieces, operator.itemgetter(0)):
        values = map(operator.itemgetter(1), group)
        if kind == "pause":
            yield Chunk([], [], [])
        elif kind == "wait":
            continue
        elif kind == "event":
            while some := list(itertools.islice(values, CHUNK_EVENTS)):
                yield chunk_of(some, row, rules)
                row += len(some)
        else:
            for table in values if kind == "table" else [values]:
                if kind == "table" and not is_table(table):
                    raise DataError(f"row {row} is neither a dict, an Event nor a table, but {type(table).__name__}")
                require("sending a table", "pyarrow", "numpy")
                from . import _frames
                for columns in (_frames.slices if kind == "table" else _frames.from_arrow)(table, rules):
                    yield _frames.encode_slice(columns, row, rules)
                    row += len(columns["time_ns"])


class Handover:
    """Gives the items of an iterator to a thread that calls `send` with their chunks."""

    def __init__(self, rules: Rules, send: Callable[[Iterator[Chunk]], None]) -> None:
        self.rules, self.send = rules, send
        self.numbers, self.ahead = itertools.count(1), 0
        self.queue: queue.SimpleQueue[tuple[int, Piece]] = queue.SimpleQueue()
        self.caught_up: queue.SimpleQueue[None] = queue.SimpleQueue()
        self.has_ended = threading.Event()
        self.error: BaseException | None = None
        threading.Thread(target=self.run, name=SENDER, daemon=True).start()

    # --- the caller's thread -----------------------------------------------------------------------------------------

    def take(self, items: Iterable[Any], stream: object = None) -> None:
        for item, number in zip(items, self.numbers):
            try:
                if type(item) is dict and self.ahead < AHEAD_ROWS - 1 and not self.error:  # saves five calls
                    self.queue.put((number, ("event", encode_event(item, self.rules))))
                    self.ahead += 1
                    continue
                piece = self.put(number, item, stream)
            except (KeyboardInterrupt, SystemExit):  # the item has left its iterator, so it must not stay here
                self.put(number, item, stream)
                raise
            if piece is None:
                require("sending a table", "pyarrow", "numpy")
                import pyarrow
                self.take(pyarrow.RecordBatchReader.from_stream(item), object())
            else:
                self.pace(len(item) if stream else 1, piece)
            if self.error:  # the other thread has ended, and would not answer another wait
                return

    def pace(self, rows: int, piece: Piece) -> None:
        self.ahead += rows
        if self.ahead >= AHEAD_ROWS or piece[0] == "table":  # the iterator may change a table afterwards
            self.ahead = 0
            self.queue.put((next(self.numbers), ("wait", None)))
            self.caught_up.get()

    def put(self, number: int, item: Any, stream: object) -> Piece | None:
        """None: the item is a stream, whose batches are to be taken."""
        if not is_event(item) and is_stream(item):
            return None
        piece = (stream, item) if stream else piece_of(item, self.rules)
        self.queue.put((number, piece))
        return piece

    def finish(self, seconds: float | None) -> bool:
        """Has the thread ended within this time?"""
        self.queue.put((next(self.numbers), ("end", None)))
        return self.has_ended.wait(seconds)

    # --- the sending thread ------------------------------------------------------------------------------------------

    def run(self) -> None:
        try:
            self.send(chunks(self.pieces(), self.rules))
        except BaseException as e:
            self.error = e
        self.caught_up.put(None)
        self.has_ended.set()

    def pieces(self) -> Iterator[Piece]:
        """With a pause before each long wait, so that nothing is held during it."""
        last = 0
        while True:
            number, piece = self.queue.get()
            until, pause_at = time.monotonic() + LINGER_S, time.monotonic() + PAUSE_EVERY_S
            with contextlib.suppress(queue.Empty):
                while piece[0] != "end":
                    if piece[0] == "wait":
                        yield piece
                        self.caught_up.put(None)
                        until = min(time.monotonic() + LINGER_S, pause_at)
                    elif number > last:  # after Ctrl-C, one may come twice
                        yield piece
                        last = number
                    number, piece = self.queue.get(True, max(until - time.monotonic(), 0) if self.queue.empty() else 0)
            if piece[0] == "end":
                return
            yield "pause", None
