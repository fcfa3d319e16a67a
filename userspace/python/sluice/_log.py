"""The package's messages, which go to the logger "sluice".

A handler may use a client, and logging holds its locks while it calls a handler. If a sending thread waited for these
locks, a handler that waits for receipts would hang. The messages of sending threads are therefore queued, and a thread
of their own gives them to logging.
"""
import collections
import contextlib
import logging
import os
import sys
import threading
import time
import traceback

from ._signals import start_shielded

SENDER = "sluice-send"  # the name of all sending threads
QUEUE_MAX = 1000  # while a handler hangs; a failure also reaches the program as an error
WAIT_S = 1.0

Message = tuple[int, str, tuple[object, ...]]


def say(text: str) -> None:
    """Prints to stderr, for the times when logging cannot be trusted with a message."""
    with contextlib.suppress(OSError, ValueError):
        print(f"sluice: {text}", file=sys.stderr, flush=True)


def say_if_swallowed(error: BaseException) -> None:
    """Prints an error on its way to logging.shutdown(), which ignores those of a handler's flush() and close()."""
    if any(frame.f_code is logging.shutdown.__code__ for frame, _ in traceback.walk_stack(sys._getframe())):
        say(f"a logging handler has failed while it was closed: {error}")


class Log:
    def __init__(self) -> None:
        self.logger = logging.getLogger("sluice")
        self.local = threading.local()  # `is_logging`: this thread is in a handler, with one of these messages
        self.reset()

    def reset(self) -> None:
        self.changed = threading.Condition()
        self.queue: collections.deque[Message] = collections.deque()  # a thread runs while it has messages
        self.queued_at = 0.0

    def info(self, text: str, *values: object) -> None:
        self.add((logging.INFO, text, values))

    def warning(self, text: str, *values: object) -> None:
        self.add((logging.WARNING, text, values))

    def error(self, text: str, *values: object) -> None:
        self.add((logging.ERROR, text, values))

    def add(self, message: Message) -> None:
        if getattr(self.local, "is_logging", False):  # a handler that sends would get its own messages without end
            self.bypass(message)
        elif threading.current_thread().name == SENDER:
            self.defer(message)
        else:
            self.emit(message)

    def emit(self, message: Message) -> None:
        level, text, values = message
        self.local.is_logging = True
        try:
            self.logger.log(level, text, *values, stacklevel=4)
        finally:
            self.local.is_logging = False

    def bypass(self, message: Message) -> None:
        level, text, values = message
        if level >= logging.WARNING:
            say(text % values)

    def defer(self, message: Message) -> None:
        with self.changed:
            if not self.queue:
                try:
                    start_shielded(self.serve, "sluice-log")
                except RuntimeError:  # the system has no further thread, or Python is exiting
                    self.bypass(message)
                    return
            if len(self.queue) < QUEUE_MAX:
                self.queue.append(message)
                self.queued_at = time.monotonic()

    def serve(self) -> None:
        while True:
            with self.changed:
                message = self.queue[0]
            try:
                self.emit(message)
            except BaseException:  # such as the error of a handler whose producer has stopped
                self.bypass(message)
            with self.changed:
                self.queue.popleft()
                if not self.queue:
                    self.changed.notify_all()
                    return

    def wait(self) -> None:
        """Lets the queued messages reach their handlers. The wait is short, as the caller may hold logging's locks."""
        with self.changed:
            self.changed.wait_for(lambda: not self.queue, self.queued_at + WAIT_S - time.monotonic())


log = Log()
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=log.reset)
