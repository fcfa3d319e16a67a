"""Lets a thread finish some work before a signal kills the process. A program's own handler is never replaced.

A handler from signal.signal() would not do. Only the main thread can install and run one, so a main thread that waits
in a C library would make the process ignore the signal. The module faulthandler has a handler in C, which writes to
a file. Here that file is a pipe, and its reader does the work, restores the default action, and sends the signal again.
"""
import contextlib
import faulthandler
import functools
import os
import signal
import threading
from collections.abc import Callable

Work = Callable[[str], contextlib.AbstractContextManager[None]]  # gets the signal's name; the process dies inside
SIGNALS = [getattr(signal, name) for name in ("SIGTERM", "SIGINT", "SIGHUP") if hasattr(signal, name)]


@functools.cache
def handler_getter() -> Callable[[int], int | None] | None:
    """The function returns a handler's address, or None for the default. signal.getsignal() misses handlers in C."""
    try:
        import ctypes
        return ctypes.PYFUNCTYPE(ctypes.c_void_p, ctypes.c_int)(("PyOS_getsig", ctypes.pythonapi))
    except (ImportError, AttributeError):
        return None


def handler(number: int) -> int | None:
    getter = handler_getter()
    return getter(number) if getter else None


def start_shielded(target: Callable[[], None], name: str) -> None:
    """Starts a daemon thread from one that is not the main thread.

    A new thread takes a pending signal before Python knows that thread, and faulthandler then writes nothing. So the
    signals stay blocked until it runs Python code.
    """
    set_mask = getattr(signal, "pthread_sigmask", lambda _how, _signals: ())
    before = set_mask(getattr(signal, "SIG_BLOCK", 0), SIGNALS)

    def restore() -> None:
        set_mask(getattr(signal, "SIG_SETMASK", 0), before)

    def run() -> None:
        restore()
        target()

    try:
        threading.Thread(target=run, name=name, daemon=True).start()
    finally:
        restore()


class Watch:
    """Watches one signal."""

    def __init__(self, number: signal.Signals, watches: "Watches") -> None:
        self.number, self.watches, self.lock = number, watches, watches.lock
        self.pipe: tuple[int, int] | None = None
        self.own_handler: int | None = None
        self.has_blocked = False  # the signal, during a fork
        if hasattr(os, "register_at_fork"):
            os.register_at_fork(before=self.before_fork, after_in_parent=self.after_fork, after_in_child=self.in_child)

    def start(self) -> None:
        """Does nothing unless the signal would kill the process. The kernel spares a container's first process."""
        if not (hasattr(faulthandler, "register") and handler_getter()) or os.getpid() == 1:
            return
        with self.lock:
            if handler(self.number) is not None:
                return
            if not self.pipe:
                self.pipe = os.pipe()
                os.set_blocking(self.pipe[1], False)
                try:
                    threading.Thread(target=self.serve, args=[self.pipe[0]], name="sluice-term", daemon=True).start()
                except RuntimeError:
                    os.close(self.pipe[0])
                    self.stop()
                    raise
            faulthandler.unregister(self.number)  # it may not know that the program has removed its handler
            faulthandler.register(self.number, self.pipe[1], all_threads=False)
            self.own_handler = handler(self.number)

    def stop(self) -> None:
        with self.lock:
            pipe, self.pipe = self.pipe, None
            if pipe:
                if handler(self.number) == self.own_handler:
                    faulthandler.unregister(self.number)
                os.close(pipe[1])

    def serve(self, reader: int) -> None:
        """Ends when the pipe is closed. A later handler that passes the signal on to this one decides by itself."""
        while os.read(reader, 1 << 16):
            if handler(self.number) in (None, self.own_handler):
                with self.watches.turn, self.watches.work(self.number.name), self.lock:
                    self.stop()
                    os.kill(os.getpid(), self.number)
        os.close(reader)

    def before_fork(self) -> None:
        """Blocks the signal, because a child that gets it too early would write to its parent's pipe."""
        self.lock.acquire()
        if self.pipe:
            self.has_blocked = self.number not in signal.pthread_sigmask(signal.SIG_BLOCK, [self.number])

    def after_fork(self) -> None:
        has_blocked, self.has_blocked = self.has_blocked, False
        self.lock.release()
        if has_blocked:
            signal.pthread_sigmask(signal.SIG_UNBLOCK, [self.number])

    def in_child(self) -> None:
        if self.pipe:
            os.close(self.pipe[0])
        self.stop()
        self.after_fork()


class Watches:
    """Watches all SIGNALS. Any thread may call start() and stop()."""

    def __init__(self, work: Work) -> None:
        self.work = work
        self.lock = threading.RLock()
        self.new_turn()
        self.all = [Watch(number, self) for number in SIGNALS]
        if hasattr(os, "register_at_fork"):
            os.register_at_fork(after_in_child=self.new_turn)

    def new_turn(self) -> None:
        self.turn = threading.Lock()  # a second signal waits for the work of the first

    def start(self) -> None:
        for watch in self.all:
            watch.start()

    def stop(self) -> None:
        for watch in self.all:
            watch.stop()
