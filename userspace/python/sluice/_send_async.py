"""Sends the rows of many asyncio tasks over one connection.

Each Call encodes its rows, and queues them at the Courier of its event loop. The courier gives the queued rows to a
Round, whose thread sends them until each has a result. Rows that arrive meanwhile form the next round, so a lone row is
sent at once, and concurrent calls share batches. The thread posts its results to the event loop, which owns all calls.
"""
import asyncio
import collections
import contextlib
import itertools
import math
import operator
import threading
import time
from collections.abc import AsyncIterable, Callable, Iterable, Iterator
from typing import Any, NamedTuple

from . import _protobuf as pb
from ._doubts import Checked
from ._errors import Error, SendResult, WindowFullError, require
from ._guard import Guard
from ._input import Piece, chunks, is_at_hand, is_event, is_iterator, is_stream, is_table, items_of
from ._log import SENDER
from ._network import REUSE_S, Cluster, Pool
from ._order import Order, reversed_chunks
from ._repeats import DUPLICATE, Repeats
from ._rows import Chunk, Rules, chunk_of, encode_event, encode_in_loop, source_of
from ._send import WINDOW_ROWS, Batch, Pipeline, Tally, exceptions_of
from ._spans import Spans

WINDOW_BYTES = 16 << 20  # without a result; each call may exceed this and WINDOW_ROWS by one event or table slice
CALLS_MAX = 16384  # each takes about 10 KiB
TURN_ROWS = 256  # after so many items, a call lets other tasks run
CANCEL_S = 2.0  # a cancelled call waits so long for the receipts of rows that it cannot read again


class Row(NamedTuple):
    call: "Call"
    number: int
    event: bytes


class Round(Pipeline):
    """Batches and refusals name rows by their place in `rows`. A round without rows only fetches the types."""

    def __init__(self, courier: "Courier", calls: set["Call"], rows: list[Row]) -> None:
        super().__init__(courier.cluster, None, courier.history, courier.durability, courier.pool.run())
        self.pool, self.rows = courier.pool, rows
        self.calls = calls  # those that still wait; only the event loop uses the set
        self.call = next(iter(calls)).load if len(calls) == 1 else None
        self.loop = asyncio.get_running_loop()
        self.types: dict[str, int] = {}
        self.types_at = -math.inf
        self.error: BaseException | None = None

    def run(self, on_end: Callable[["Round"], None]) -> None:
        try:
            self.connection = self.pool.get(self.history)
            connection = self.connect()
            self.types, self.types_at = connection.type_numbers(), connection.opened
            self.deliver([Chunk(list(range(len(self.rows))), [row.event for row in self.rows], [])], connection)
            self.pool.put(self.history, self.connection)
        except BaseException as e:
            self.error = e
            self.tracked.begin()
            self.leave()
        with contextlib.suppress(RuntimeError):  # the event loop is closed
            self.loop.call_soon_threadsafe(on_end, self)

    def count(self, batch: Batch, fields: list[tuple[int, Any]]) -> None:
        assert self.connection
        self.loop.call_soon_threadsafe(self.tell_stored, batch, fields, self.connection.epoch)

    def refuse(self, row: int, reason: str, message: str) -> None:
        self.loop.call_soon_threadsafe(self.rows[row].call.refuse, self.rows[row].number, reason, message)

    def pause(self) -> None:
        self.loop.call_soon_threadsafe(self.wake_finished)
        super().pause()

    # --- in the event loop -------------------------------------------------------------------------------------------

    def wake_finished(self) -> None:
        """A call that has all its results need not wait for the retries of other calls."""
        for call in self.calls:
            if call.has_types and not call.is_pending():
                call.changed.set()

    def tell_stored(self, batch: Batch, fields: list[tuple[int, Any]], node_epoch: int) -> None:
        unconfirmed = dict(fields).get(13)  # the active region's receipt for events that will be sent again
        fields = pb.fields(unconfirmed) if unconfirmed else fields
        receipt = dict(fields)
        if not (receipt.get(7) or receipt.get(8)):
            return
        exceptions = exceptions_of(fields)
        epoch = receipt.get(2) or node_epoch
        if not exceptions and not unconfirmed:  # all rows were accepted, so each call is told only once
            for call, group in itertools.groupby(map(self.rows.__getitem__, batch.rows), operator.attrgetter("call")):
                rows, sources = list(group), call.rules.sources.copy()  # a table's thread may add to the set
                for source in sources if len(sources) == 1 else {source_of(row.event) for row in rows}:
                    call.load.add(source, (epoch, receipt.get(4, 0)))
                for row in rows if call.repeats.bars else ():
                    call.repeats.add(row.number, row.event, None, False)
                call.count_stored(len(rows), 0, receipt, [rows[0].number, rows[-1].number], node_epoch)
            return
        if self.call and receipt.get(8) == len(batch.rows):
            self.rows[0].call.repeats.add_retried((self.rows[at][1:] for at in batch.rows), fields)
        for at, row in enumerate(self.rows[number] for number in batch.rows):
            exception = exceptions.get(at)
            if exception is None:
                row.call.load.add(source_of(row.event), (epoch, receipt.get(4, 0)))
            elif exception[2] != DUPLICATE:
                continue
            elif batch.is_repeated:
                row.call.load.add_original(row.event, epoch, exception)
            if not unconfirmed:
                row.call.repeats.add(row.number, row.event, exception, batch.is_repeated)
                row.call.count_stored(int(exception is None), int(exception is not None), receipt, [row.number],
                                      node_epoch)


class Courier:
    """Serves the calls of one event loop that have the same `history` and `durability`."""

    def __init__(self, cluster: Cluster, pool: Pool, history: bool, durability: int) -> None:
        self.cluster, self.pool, self.history, self.durability = cluster, pool, history, durability
        self.calls: dict[Call, None] = {}  # in the order in which they began
        self.queue: collections.OrderedDict[Call, list[Row]] = collections.OrderedDict()
        self.rows = self.bytes = 0  # in the queue and in the round
        self.round: Round | None = None
        self.is_busy = False  # a round is scheduled or runs
        self.types: dict[str, int] = {}
        self.types_at = -math.inf

    def is_full(self) -> bool:
        return self.rows >= WINDOW_ROWS or self.bytes >= WINDOW_BYTES

    def add(self, call: "Call", rows: list[Row]) -> None:
        self.queue.setdefault(call, []).extend(rows)
        self.account(rows, 1)
        self.schedule()

    def append(self, row: Row) -> None:
        """As add(), but faster, for a call that is in the queue already."""
        self.queue[row.call].append(row)
        self.rows += 1
        self.bytes += len(row.event)

    def account(self, rows: list[Row], sign: int) -> None:
        self.rows += sign * len(rows)
        self.bytes += sign * sum(len(row.event) for row in rows)
        assert self.rows >= 0 and self.bytes >= 0

    def remove(self, call: "Call") -> None:
        """Drops the call's queued rows, and stops a round for which no other call waits."""
        del self.calls[call]
        self.account(self.queue.pop(call, []), -1)
        if self.round:
            self.round.calls.discard(call)
            self.round.is_abandoned = not self.round.calls

    def schedule(self) -> None:
        if self.queue and not self.is_busy:
            self.is_busy = True
            asyncio.get_running_loop().call_soon(self.start_round)  # after the other tasks that are ready

    def start_round(self) -> None:
        calls: set[Call] = set()
        rows: list[Row] = []
        while self.queue and len(rows) < WINDOW_ROWS:
            call, queued = self.queue.popitem(last=False)
            calls.add(call)
            rows += queued
        self.is_busy = bool(calls)
        if not calls:
            return
        self.round = Round(self, calls, rows)
        try:
            threading.Thread(target=self.round.run, args=[self.on_round_end], name=SENDER, daemon=True).start()
        except RuntimeError as e:  # the system has no further thread
            self.round.error = e
            self.on_round_end(self.round)

    def on_round_end(self, ended: Round) -> None:
        self.round, self.is_busy = None, False
        self.account(ended.rows, -1)
        has_types = ended.types_at > -math.inf
        if has_types:
            self.types, self.types_at = ended.types, ended.types_at
        for call in self.calls:
            if call in ended.calls or (has_types and not call.has_types):
                call.changed.set()
        if ended.error and not ended.is_abandoned:
            self.fail(ended.error)
        self.schedule()

    def fail(self, error: BaseException) -> None:
        """Fails all waiting calls. Otherwise, each further round would wait for the whole deadline again."""
        for call in self.calls:
            if call.is_pending() or not call.has_types:
                self.account(self.queue.pop(call, []), -1)
                call.error = error
                call.changed.set()


class Call(Tally):
    """One call of `send_async`."""

    def __init__(self, courier: Courier, rules: Rules) -> None:
        super().__init__()
        self.courier, self.rules, self.repeats = courier, rules, Repeats(rules, True)
        self.taken = 0  # rows of this pass over the data
        self.has_types = False
        self.is_in_table = False  # some rows of an item may not be taken yet
        self.order: Order | None = None  # follows rows that can be read only once
        self.changed = asyncio.Event()
        self.error: BaseException | None = None

    def is_pending(self) -> bool:
        return self.done() < self.taken

    async def send(self, data: Any, check: bool) -> SendResult:
        if len(self.courier.calls) >= CALLS_MAX:
            raise WindowFullError(f"{CALLS_MAX:,} calls are waiting for receipts, so this call has sent nothing")
        self.courier.calls[self] = None
        self.guard = Guard(self.courier.cluster, data, self.rules)
        self.rules.spans = Spans() if is_table(data) or (self.courier.history and not is_event(data)) else None
        is_read_once = is_iterator(data) or isinstance(data, AsyncIterable)
        try:
            await self.fetch_types()
            for _ in self.passes(data, self.rules, is_read_once, self.courier.pool.run()):
                self.taken = 0
                await self.run(data, is_read_once, check)
            if self.repeats.bars:
                await asyncio.to_thread(self.repeats.ask, self.guard.ask)
        except BaseException as e:
            self.annotate(e, self.is_pending())
            raise
        finally:
            self.courier.remove(self)
            if self.guard.load:
                await asyncio.to_thread(self.guard.finish, self.load.ranges, self.load.events, self.load.is_complete)
        result = self.conclude(self.rules, check)
        if self.rules.spans and self.load.first:
            await asyncio.to_thread(self.guard.vouch, not result.refused, self.load.first)
        return result

    async def fetch_types(self) -> None:
        if time.monotonic() - self.courier.types_at > REUSE_S:
            self.courier.add(self, [])
            await self.changed.wait()
        else:
            await asyncio.sleep(0)  # earlier calls that have just got the types queue their rows first
        self.raise_error()
        self.rules.set_own_types(self.courier.types)
        self.has_types = True

    def raise_error(self) -> None:
        if isinstance(self.error, Error):  # each call gets an exception of its own
            doubt = f". {self.done():,} rows are done, and later ones may be stored" if self.taken else ""
            raise type(self.error)(f"{self.error}{doubt}")
        if self.error:
            raise self.error

    async def wait_while(self, condition: Callable[[], bool]) -> None:
        while self.is_pending() and condition() and not self.error:
            self.changed.clear()
            await self.changed.wait()

    async def run(self, data: Any, is_read_once: bool, check: bool) -> None:
        checked, self.order = None, None
        if not is_event(data) and not is_read_once and is_at_hand(items := items_of(data)):
            checked = await self.check(list(items), check)
        elif self.courier.history or is_table(data):  # as in Sender.run()
            self.order = Order()
        try:
            if checked:
                given = checked.chunks if all(map(is_event, items)) else self.guard.watch(checked.chunks)
                await self.take_chunks(reversed_chunks(given) if checked.is_newest_first else iter(given))
            else:
                await self.take_all(data)
            await self.wait_while(self.is_pending)
        except (Exception, asyncio.CancelledError) as e:
            if isinstance(e, Exception) or is_read_once:
                await self.settle(None if isinstance(e, Exception) else CANCEL_S)
            raise
        self.raise_error()

    async def check(self, items: list[Any], check: bool) -> Checked | None:
        """A short list of events needs no thread, so that the rows of concurrent calls keep their order."""
        if len(items) <= TURN_ROWS and all(map(is_event, items)):
            checked = await encode_in_loop(self.judged, items, self.rules, check)
        else:
            checked = await asyncio.to_thread(self.judged, items, self.rules, check)
        if checked.is_newest_first or self.rules.has_only_tables:
            return checked
        self.rules.rewind()  # the rows will be encoded again
        return None

    async def settle(self, seconds: float | None) -> None:
        """Waits for the rows that an iterator has already given. Logs what the exception under way does not tell."""
        try:
            with contextlib.suppress(asyncio.TimeoutError):
                await asyncio.wait_for(self.wait_while(self.is_pending), seconds)
        finally:
            is_unfinished = self.is_pending() or (self.is_in_table and seconds is not None)
            self.log_stop((self.error or "they have no receipt yet") if is_unfinished else None)

    async def take_all(self, data: Any) -> None:
        if isinstance(data, AsyncIterable):
            async for item in data:
                await self.take(item)
                if self.error:
                    return
        else:
            for item in items_of(data):
                await self.take(item)
                if self.error:
                    return

    async def take(self, item: Any) -> None:
        if is_event(item):
            chunk = chunk_of([await encode_in_loop(encode_event, item, self.rules)], self.taken, self.rules)
            if self.order:
                self.order.check_stream(chunk)
            if chunk.rows and self in self.courier.queue:
                self.courier.append(Row(self, self.taken, chunk.events[0]))
                self.taken += 1
                if self.courier.is_full():
                    await self.wait_while(self.courier.is_full)
            else:
                await self.queue(chunk)
            if self.taken % TURN_ROWS == 0:
                await asyncio.sleep(0)
            return
        slices = table_chunks(item, self.rules, self.taken)
        await self.take_chunks(self.guard.watch(map(self.order.check_stream, slices) if self.order else slices))

    async def take_chunks(self, slices: Iterator[Chunk]) -> None:
        self.is_in_table = True
        while not self.error and (rows := await asyncio.to_thread(lambda: next(slices, None))):
            await self.queue(rows)
        self.is_in_table = False

    async def queue(self, chunk: Chunk) -> None:
        self.taken += len(chunk.rows) + len(chunk.invalid)
        for refusal in chunk.invalid:
            self.refuse(*refusal)
        if chunk.rows and not self.error:
            self.courier.add(self, [Row(self, *row) for row in zip(chunk.rows, chunk.events)])
            await self.wait_while(self.courier.is_full)


def table_chunks(table: Any, rules: Rules, first_row: int) -> Iterator[Chunk]:
    """Each batch of an Arrow stream is followed by a pause, so that no rows are held while the stream waits."""
    pieces: Iterable[Piece] = [("table", table)]
    if is_stream(table):
        require("sending a table", "pyarrow", "numpy")
        import pyarrow
        pieces = itertools.chain.from_iterable((("stream", batch), ("pause", None))
                                               for batch in pyarrow.RecordBatchReader.from_stream(table))
    yield from chunks(pieces, rules, first_row)
