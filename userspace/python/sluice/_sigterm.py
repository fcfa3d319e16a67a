"""Lets a thread finish some work before SIGTERM kills the process. A program's own handler is never replaced.

A handler from signal.signal() would not do. Only the main thread can install and run one, so a main thread that waits
in a C library would make the process ignore SIGTERM. The module faulthandler has a handler in C, which writes to a
file. Here that file is a pipe, and its reader does the work, restores the default action, and sends the signal again.
"""
import contextlib
import faulthandler
import functools
import os
import signal
import threading
from collections.abc import Callable

Work = Callable[[], contextlib.AbstractContextManager[None]]  # the process is killed within this context


@functools.cache
def handler_getter() -> Callable[[int], int | None] | None:
    """The function returns a handler's address, or None for the default. signal.getsignal() misses handlers in C."""
    try:
        import ctypes
        return ctypes.PYFUNCTYPE(ctypes.c_void_p, ctypes.c_int)(("PyOS_getsig", ctypes.pythonapi))
    except (ImportError, AttributeError):
        return None


def handler() -> int | None:
    getter = handler_getter()
    return getter(signal.SIGTERM) if getter else None


class Watch:
    """Any thread may call start() and stop()."""

    def __init__(self, work: Work) -> None:
        self.work = work
        self.lock = threading.RLock()
        self.pipe: tuple[int, int] | None = None
        self.own_handler: int | None = None
        self.has_blocked = False  # the signal, during a fork
        if hasattr(os, "register_at_fork"):
            os.register_at_fork(before=self.before_fork, after_in_parent=self.after_fork, after_in_child=self.in_child)

    def start(self) -> None:
        """Does nothing unless SIGTERM would kill the process. The kernel spares a container's first process."""
        if not (hasattr(faulthandler, "register") and handler_getter()) or os.getpid() == 1:
            return
        with self.lock:
            if handler() is not None:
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
            faulthandler.unregister(signal.SIGTERM)  # it may not know that the program has removed its handler
            faulthandler.register(signal.SIGTERM, self.pipe[1], all_threads=False)
            self.own_handler = handler()

    def stop(self) -> None:
        with self.lock:
            pipe, self.pipe = self.pipe, None
            if pipe:
                if handler() == self.own_handler:
                    faulthandler.unregister(signal.SIGTERM)
                os.close(pipe[1])

    def serve(self, reader: int) -> None:
        """Ends when the pipe is closed. A later handler that passes the signal on to this one decides by itself."""
        while os.read(reader, 1 << 16):
            if handler() in (None, self.own_handler):
                with self.work(), self.lock:
                    self.stop()
                    os.kill(os.getpid(), signal.SIGTERM)
        os.close(reader)

    def before_fork(self) -> None:
        """Blocks the signal, because a child that gets it too early would write to its parent's pipe."""
        self.lock.acquire()
        if self.pipe:
            self.has_blocked = signal.SIGTERM not in signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])

    def after_fork(self) -> None:
        has_blocked, self.has_blocked = self.has_blocked, False
        self.lock.release()
        if has_blocked:
            signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGTERM])

    def in_child(self) -> None:
        if self.pipe:
            os.close(self.pipe[0])
        self.stop()
        self.after_fork()
