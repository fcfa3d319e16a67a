"""Takes single events without waiting for their receipts, for programs that get their feed through callbacks.

Callers encode their events, and append them to the queue of an Outbox. The outbox's thread takes the whole queue, and
sends it until each event has a result. Events that arrive meanwhile form the next round. A failure is logged when it
happens, and is kept until flush(), close() or the end of the process reports it.

A receipt for nothing but duplicates or refusals has no epoch, and a connection can outlast a failover. If the last
receipt is of this kind, a flush therefore waits until the thread has read the epoch from a new Welcome.
"""
import asyncio
import atexit
import contextlib
import functools
import math
import os
import sys
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from ._epochs import latest_epoch
from ._errors import (DataError, Error, RefusedError, RequestError, RollbackError, SendResult, UnavailableError,
                      WindowFullError)
from ._event import Event
from ._input import is_event
from ._log import SENDER, log, say, say_if_swallowed
from ._network import RETRY_S, WARN_EVERY_S, Cluster, Connection, Run
from ._progress import Progress
from ._repeats import Repeats
from ._rows import Rules, chunk_of, encode_at_once, encode_event, encode_in_loop
from ._send import Batch, Sender, span
from ._send_async import TURN_ROWS, WINDOW_BYTES
from ._shapes import Parts
from ._signals import Watches

Given = Event | Mapping[str, Any] | bytes
SIGNAL_S = 5.0  # below the 10 seconds after which Docker sends SIGKILL
HEARTBEAT_S = 5.0
ASK_AGAIN_S = 0.05  # about a type, after the answer of a node that is behind
EXIT_THREAD = "sluice-exit"
unclosed: set["Producer"] = set()
killer = 0  # the thread that waits for the receipts after a signal, and then kills the process
exit_watched_in = 0  # the process that has a thread in close_after_threads()


class Outbox(Sender):
    """The state of a producer, and its thread. `lock` guards the queue, the counters and the tally."""

    def __init__(self, cluster: Cluster, rules: Rules, history: bool, durability: int, window: int) -> None:
        super().__init__(cluster, None, history, durability, Run(), Progress("", False))
        self.rules, self.sources, self.window = rules, rules.sources, window
        rules.repeats_rows, self.repeats = False, Repeats(rules)
        self.make_locks()
        self.queue: list[Parts | str] = []
        self.started = self.settled = 0  # the events that have left the queue, and those of the finished rounds
        self.flushed = self.checked = 0  # the events that flushes wait for, and the settled ones with a known epoch
        self.lacks_epoch = False  # the last receipt had none, and no Welcome has come since
        self.queue_bytes = self.round_bytes = 0
        self.has_types = self.is_closed = False
        self.wants_types = False  # a call with a timeout has met a new name, so the thread is to ask a node
        self.is_inherited = False  # this is a forked child's copy
        self.error: BaseException | None = None  # why the producer has stopped permanently
        self.logged_at: dict[str, float] = {}  # by the reason of a refusal
        self.logged_epoch = 0

    def make_locks(self) -> None:
        self.lock = threading.RLock()  # a signal handler may call close() in the middle of put()
        self.changed = threading.Condition(self.lock)
        self.wakers: dict[Callable[[], object], None] = {}  # of the waiting tasks, in their order

    def taken(self) -> int:
        with self.lock:
            return self.started + len(self.queue)

    def has_room(self, windows: int = 1) -> bool:
        return (self.started + len(self.queue) - self.settled < windows * self.window
                and self.queue_bytes + self.round_bytes < windows * WINDOW_BYTES)

    def add(self, event: Given, seconds: float | None, windows: int) -> int:
        if type(event) is not dict and not is_event(event):
            raise DataError(f"put takes a dict, an Event or bytes, and not {type(event).__name__}")
        encoded = encode_event(event, self.rules)
        with self.lock:
            if not self.has_room(windows):
                self.wait(lambda: self.has_room(windows) or self.is_closed, seconds)
                self.check_open()
                if not self.has_room(windows):
                    raise WindowFullError("too many events are waiting for receipts, so this event was not taken")
            if killer:
                self.wait_for_kill()
            if self.is_closed:
                self.check_open()
            if not self.queue:  # before the append, so that Ctrl-C cannot leave an event with a sleeping thread
                self.changed.notify_all()
            self.queue.append(encoded)
            self.queue_bytes += len(encoded if isinstance(encoded, str) else b"".join(encoded))
            if self.is_closed and self.queue:  # a signal handler has closed the producer just before the append
                self.queue.clear()
                self.check_open()
            return self.started + len(self.queue) - 1

    def add_before(self, event: Given, until: float) -> int:
        """A caller could not give up its own question about a type, so it leaves that to the thread."""
        while True:
            try:
                return encode_at_once(self.add, event, until - time.monotonic(), 1)
            except BlockingIOError:
                pass
            with self.lock:
                self.wants_types = True
                self.changed.notify_all()
                self.wait(lambda: not self.wants_types or self.is_closed, until - time.monotonic())
                self.check_open()
                if self.wants_types:
                    raise WindowFullError("no node has yet answered the question about a type, so this event was "
                                          "not taken")

    def wait_for_kill(self) -> None:
        with self.lock:
            while killer not in (0, threading.get_ident()):
                self.changed.wait(1)

    def check_open(self) -> None:
        if self.error:
            raise self.failure()
        if self.is_closed:
            raise RequestError("the producer is closed, so this event was not taken")

    def failure(self) -> Error:
        """Each caller gets an exception of its own."""
        text = f"the producer has stopped: {self.error}"
        if lacking := self.taken() - self.settled:
            text += f". {lacking:,} events from row {self.settled} on may not be stored"
        error = type(self.error)(text) if isinstance(self.error, Error) else Error(text)
        error.__cause__ = self.error
        return error

    def rollback(self) -> RollbackError:
        rows = span(*self.at_risk().values())
        error = self.rollback_error(f"rows {rows[0]} to {rows[-1]}, which had receipts", "send them again")
        error.rows = rows
        return error

    def wait(self, condition: Callable[[], bool], seconds: float | None) -> None:
        """Also returns when the producer has failed, or the time is over."""
        with self.lock:
            self.changed.wait_for(lambda: self.error or condition(), None if seconds == math.inf else seconds)

    async def wait_async(self, condition: Callable[[], bool], seconds: float | None = None) -> None:
        if seconds is not None:
            with contextlib.suppress(asyncio.TimeoutError):
                await asyncio.wait_for(self.wait_async(condition), seconds)
            return
        changed = asyncio.Event()
        waker = functools.partial(asyncio.get_running_loop().call_soon_threadsafe, changed.set)
        try:
            while True:
                with self.lock:
                    if self.error or condition():
                        return
                    self.wakers[waker] = None
                await changed.wait()
                changed.clear()
        finally:
            with self.lock:
                self.wakers.pop(waker, None)

    def wake(self) -> None:
        self.changed.notify_all()
        wakers, self.wakers = self.wakers, {}
        for waker in wakers:
            with contextlib.suppress(RuntimeError):  # the event loop is closed
                waker()

    def begin_flush(self, closes: bool) -> Callable[[], bool]:
        """Returns the condition that all events up to now have their results."""
        with self.lock:
            if closes and not self.is_closed and self.settled == self.taken():
                self.tell_end()
            self.is_closed |= closes
            self.changed.notify_all()
            taken = self.flushed = self.taken()
        return lambda: self.checked >= taken

    def tell_end(self) -> None:
        """With the lock, and before close() returns, because the process may end then."""
        if self.connection and self.tracked.stored and not self.error:
            self.connection.tell_presence(ends=True)

    def stop(self, error: BaseException) -> None:
        with self.lock:
            self.error = self.error or error
            self.is_closed = self.is_abandoned = True
            self.wake()

    def report(self, check: bool) -> SendResult:
        """Gives the results since the last report. Of several errors, the gravest has the others as its causes."""
        with self.lock:
            self.wait_for_kill()
            errors = [self.failure()] if self.error else []
            if at_risk := self.at_risk():
                errors.append(self.rollback())
                self.receipted = {key: rows for key, rows in self.receipted.items() if key not in at_risk}
            result = self.conclude(self.rules, False)
            if result.refused and (check or errors):
                errors.append(self.refused_error(self.rules))
            self.result = SendResult()
        for error, cause in zip(errors, errors[1:]):
            error.__cause__ = cause
        if errors:
            raise errors[0]
        return result

    # --- the sending thread ------------------------------------------------------------------------------------------

    def serve(self) -> None:
        try:
            connection = self.connect()
            self.rules.set_own_types(connection.type_numbers())
            while events := self.next_round():
                self.deliver([chunk_of(events, self.settled, self.rules)], connection)
                if self.connection and self.connection is not connection:
                    connection = self.connection
                    self.rules.set_own_types(connection.type_numbers())
        except BaseException as e:
            if not self.is_abandoned:
                self.stop(e)
                if self.has_types:  # otherwise no event was taken, and the first call raises the error
                    log.error("%s", self.failure())
        finally:
            if self.connection:
                self.connection.close()

    def next_round(self) -> list[Parts | str]:
        """Finishes the last round, and waits for events. Returns none when the producer is closed."""
        assert not self.waiting and not self.sent
        told_at = time.monotonic()
        while True:
            with self.lock:
                if self.is_closed and self.settled < self.started == self.taken():
                    self.tell_end()
                self.settled, self.round_bytes, self.has_types = self.started, 0, True
                if not self.lacks_epoch:
                    self.checked = self.settled
                self.wake()
                while not (self.queue or self.is_closed or self.needs_epoch() or self.wants_types):
                    self.changed.wait(1)  # a signal handler that flushes in the middle of add() uses up its wake-up
                    if self.connection and not self.queue and time.monotonic() - told_at >= HEARTBEAT_S:
                        told_at = time.monotonic()
                        self.connection.tell_presence(ends=False)
                needs_epoch = self.needs_epoch()
                if not needs_epoch and (self.is_closed or not self.wants_types):
                    events = self.queue.copy()
                    self.queue.clear()
                    self.started += len(events)
                    self.round_bytes, self.queue_bytes = self.queue_bytes, 0
                    return events
            if needs_epoch:
                self.ask_epoch()
            else:
                self.ask_types()

    def ask_types(self) -> None:
        if self.cluster.types_may_be_old:  # the caller asks again until its time is up
            time.sleep(ASK_AGAIN_S)
        if types := self.cluster.ask_types():
            self.rules.set_own_types(types)
        with self.lock:
            self.wants_types = False

    def needs_epoch(self) -> bool:
        return self.checked < min(self.flushed, self.settled)

    def ask_epoch(self) -> None:
        """Greets the node of the last receipt. If that node is gone, the producer knows as little as an idle one."""
        assert self.connection
        self.lacks_epoch = False
        with contextlib.suppress(OSError, Error):
            greeted = Connection(self.cluster, self.connection.address, self.history)
            greeted.close()
            with self.lock:
                self.epoch = latest_epoch(self.epoch, greeted.epoch)
        self.log_rollback()

    def count(self, batch: Batch, fields: list[tuple[int, Any]]) -> None:
        with self.lock:
            super().count(batch, fields)
        self.lacks_epoch = not dict(fields).get(2)
        self.log_rollback()

    def log_rollback(self) -> None:
        with self.lock:
            error = self.rollback() if self.logged_epoch != self.epoch and self.at_risk() else None
        if error:
            self.logged_epoch = self.epoch
            log.error("%s", error)

    def refuse(self, row: int, reason: str, message: str) -> None:
        with self.lock:
            super().refuse(row, reason, message)
            refused = self.result.refused
        if time.monotonic() - self.logged_at.get(reason, -math.inf) >= WARN_EVERY_S:
            self.logged_at[reason] = time.monotonic()
            log.error("row %d was refused: %s (%s). Refusals since the last flush: %d", row, message, reason, refused)


class Producer:
    """Sends events in the background. Threads and tasks may share it.

    `with` and `async with` wait for the first connection, and close the producer at their end.
    """

    def __init__(self, outbox: Outbox, check: bool) -> None:
        self._outbox, self._check = outbox, check
        threading.Thread(target=outbox.serve, name=SENDER, daemon=True).start()
        remember(self)

    def put(self, event: Given, timeout: float | None = None) -> int:
        """Queues one event, and returns its row number. The caller may change the dict afterwards.

        The call waits while the window is full, and for a type that is new to the producer. It raises WindowFullError
        after `timeout` seconds.
        An invalid or refused event is logged, and makes the next `flush` or `close` raise RefusedError.
        """
        until = None if timeout is None else time.monotonic() + timeout
        try:
            if not self._outbox.has_types:
                self._outbox.wait(self._has_types, timeout)
                self._check_start()
            return self._outbox.add(event, None, 1) if until is None else self._outbox.add_before(event, until)
        except Error as e:
            say_if_swallowed(e)
            raise

    async def put_async(self, event: Given) -> int:
        """As `put`, for asyncio. It queues the event first, and then waits while the window is full."""
        outbox = self._outbox
        if not outbox.has_types:
            await self.__aenter__()
        row = await encode_in_loop(outbox.add, event, 0, 2)  # the second window is for waiting and cancelled calls
        if not outbox.has_room():
            await outbox.wait_async(outbox.has_room)
        elif row % TURN_ROWS == 0:
            await asyncio.sleep(0)
        return row

    def flush(self, timeout: float | None = None) -> SendResult:
        """Waits for the receipts of all earlier events, and returns the results since the last flush.

        After `timeout` seconds, the call raises UnavailableError, and the producer keeps sending.
        """
        is_done = self._outbox.begin_flush(closes=False)
        self._outbox.wait(is_done, timeout)
        with self._reporting():
            return self._end_flush(is_done())

    async def flush_async(self, timeout: float | None = None) -> SendResult:
        is_done = self._outbox.begin_flush(closes=False)
        await self._outbox.wait_async(is_done, timeout)
        return self._end_flush(is_done())

    def close(self, timeout: float | None = None) -> SendResult:
        """As `flush`, and ends the producer. After `timeout` seconds, it gives up the events without a receipt."""
        is_done = self._outbox.begin_flush(closes=True)
        self._outbox.wait(is_done, timeout)
        with self._reporting():
            return self._end_close(is_done())

    async def close_async(self, timeout: float | None = None) -> SendResult:
        is_done = self._outbox.begin_flush(closes=True)
        await self._outbox.wait_async(is_done, timeout)
        return self._end_close(is_done())

    def __enter__(self) -> "Producer":
        self._outbox.wait(self._has_types, None)
        self._check_start()
        return self

    async def __aenter__(self) -> "Producer":
        await self._outbox.wait_async(self._has_types)
        self._check_start()
        return self

    def __exit__(self, _: object, error: BaseException | None, __: object) -> None:
        with self._leaving(error) as seconds:
            self.close(seconds)

    async def __aexit__(self, _: object, error: BaseException | None, __: object) -> None:
        with self._leaving(error) as seconds:
            await self.close_async(seconds)

    @contextlib.contextmanager
    def _leaving(self, error: BaseException | None) -> Iterator[float | None]:
        """Gives the time for closing. A failure replaces the block's `error`, whose handler would not see it.

        Ctrl-C and a cancellation must go on, so a failure is then only logged.
        """
        try:
            yield None if error is None or isinstance(error, Exception) else self._outbox.cluster.timeout
        except Error as e:
            if not isinstance(error, (KeyboardInterrupt, asyncio.CancelledError)):
                if error:
                    show_beneath(e, error)
                raise
            log.error("%s", described(e))

    @contextlib.contextmanager
    def _reporting(self) -> Iterator[None]:
        try:
            yield
        except Error as e:
            if not self._outbox.is_inherited:
                say_if_swallowed(e)
            raise
        finally:
            log.wait()

    def _has_types(self) -> bool:
        return self._outbox.has_types or self._outbox.is_closed

    def _check_start(self) -> None:
        if self._outbox.error and not self._outbox.has_types:  # the error is raised here, and no event is lost
            forget(self)
        self._outbox.check_open()
        if not self._outbox.has_types:
            raise WindowFullError("the producer has no connection yet, so this event was not taken")

    def _overdue(self) -> UnavailableError:
        return UnavailableError(f"the time is over, and {self._outbox.trouble or 'receipts are missing'}")

    def _end_flush(self, is_done: bool) -> SendResult:
        if not (is_done or self._outbox.error):
            raise self._overdue()
        return self._outbox.report(self._check)

    def _end_close(self, is_done: bool) -> SendResult:
        if self._outbox.is_inherited:  # the child could not queue any event, so it has no failure
            return SendResult()
        if not is_done:
            self._outbox.stop(self._overdue())
        with self._outbox.lock:
            self._outbox.is_abandoned = True  # the thread may still be trying its first connection
            self._outbox.wake()
        try:
            return self._outbox.report(self._check)
        finally:
            forget(self)


def described(error: BaseException) -> str:
    """The error of a report, with the rollback or the refusals among its causes."""
    cause = error.__cause__
    return f"{error}\n{described(cause)}" if isinstance(cause, (RollbackError, RefusedError)) else str(error)


def show_beneath(report: BaseException, replaced: BaseException) -> None:
    """Makes the traceback of a report's error show the exception that it replaces. A cause would hide that."""
    while isinstance(report.__cause__, (RollbackError, RefusedError)):
        report = report.__cause__
    report.__cause__, report.__context__ = None, replaced
    report.__suppress_context__ = False


# --- the end of the process ------------------------------------------------------------------------------------------

def remember(producer: Producer) -> None:
    with signals.lock:
        signals.start()
        unclosed.add(producer)
    watch_child_exit()


def forget(producer: Producer) -> None:
    with signals.lock:
        unclosed.discard(producer)
        if not unclosed and not killer:
            signals.stop()


def settle_all(seconds: float, closes: bool, occasion: str = "a producer was not closed, and has failed") -> None:
    """Waits for the receipts of the open producers. It prints failures, because logging may be off by now."""
    until = time.monotonic() + seconds
    for producer in list(unclosed):
        outbox = producer._outbox
        is_done = outbox.begin_flush(closes)
        try:
            outbox.wait(is_done, max(until - time.monotonic(), 0))
        except KeyboardInterrupt:
            until = 0
        if not is_done():
            outbox.stop(producer._overdue())
        try:
            outbox.report(check=True)
        except Error as e:
            say(f"{occasion}: {described(e)}")
        if closes or outbox.error:
            forget(producer)
    log.wait()


class AfterAtexit:
    """Flushes in its turn among the functions of atexit, and closes when atexit has run and dropped them all.

    The functions in between may still put events. logging.shutdown() is one of them, and empties buffering handlers.
    """

    def __call__(self) -> None:
        settle_all(RETRY_S, closes=False)

    def __del__(self) -> None:
        settle_all(RETRY_S, closes=True)


@contextlib.contextmanager
def settled_for_signal(name: str) -> Iterator[None]:
    """The program runs on meanwhile, but its calls of producers wait, so they take no event and hide no failure."""
    global killer
    killer = threading.get_ident()
    try:
        with contextlib.suppress(Exception):  # nothing may keep the process alive
            settle_all(SIGNAL_S, closes=False, occasion=f"{name} ends the process, and a producer has failed")
        yield
    finally:
        killer = 0


def skips_atexit() -> bool:
    """Is this a child that multiprocessing has forked, by itself or through its server? Those end with os._exit()."""
    module = sys.modules.get("multiprocessing")
    if not module:
        return False
    if getattr(module.current_process(), "_inheriting", False):  # it imports the main module, and has no parent yet
        return "multiprocessing.forkserver" in sys.modules
    is_spawned = "--multiprocessing-fork" in sys.orig_argv and module.get_start_method(allow_none=True) == "spawn"
    return module.parent_process() is not None and not is_spawned


def watch_child_exit() -> None:
    """A child that skips atexit still waits for its threads, unless one of threading's own exit functions fails.

    That of ThreadPoolExecutor does fail in a child that one of its threads has forked, so a flush runs before it.
    """
    global exit_watched_in
    with signals.lock:
        if exit_watched_in != os.getpid() and skips_atexit():
            threading.Thread(target=close_after_threads, name=EXIT_THREAD, daemon=False).start()
            exit_watched_in = os.getpid()
            with contextlib.suppress(AttributeError, RuntimeError):  # RuntimeError: those functions have already run
                getattr(threading, "_register_atexit")(flush_if_alone)


def other_threads() -> list[threading.Thread]:
    """The program's threads that Python waits for, except the main thread."""
    return [thread for thread in threading.enumerate() if thread.is_alive() and not thread.daemon
            and thread is not threading.main_thread() and thread.name != EXIT_THREAD]


def flush_if_alone() -> None:
    if not other_threads():  # those may still ask for the results
        settle_all(RETRY_S, closes=False)


def close_after_threads() -> None:
    threading.main_thread().join()  # it counts as a daemon if a daemon has forked, as for a pool's later workers
    while others := other_threads():
        others[0].join()
    settle_all(RETRY_S, closes=True)


def disown_all() -> None:
    """After a fork, the child has no sending threads. The parent sends the queued events, and reports their results."""
    global killer
    killer = 0
    while unclosed:
        outbox = unclosed.pop()._outbox
        outbox.make_locks()
        outbox.is_inherited = True
        outbox.settled, outbox.result = outbox.taken(), SendResult()
        outbox.stop(RequestError("it belongs to the parent process, so open another one after a fork"))


atexit.register(AfterAtexit())
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=disown_all)
signals = Watches(settled_for_signal)
