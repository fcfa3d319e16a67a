"""restart_lab.py - a steady feed and the ids of XDP links, for the tests of restarts here and in tests/systemd/."""
import contextlib
import os
import re
import socket
import threading
import time

from lab import PORT, Pair
from sluice_node import read_proc, trade, wait_until

SENDERS = 8  # source ports, so that several workers get datagrams


class Feed(threading.Thread):
    """Sends plain datagrams without ids over a veth pair for the duration of a `with`."""

    def __init__(self, pair: Pair, per_second: int) -> None:
        super().__init__(daemon=True)
        self.pair, self.per_second, self.sent = pair, per_second, 0
        self.stops = threading.Event()

    def __enter__(self) -> "Feed":
        self.start()
        self.wait_for_more()
        return self

    def __exit__(self, *_: object) -> None:
        self.stops.set()
        self.join()

    def wait_for_more(self) -> None:
        wanted = self.sent + self.per_second // 5
        wait_until(lambda: self.sent >= wanted, "the feed continues")

    def run(self) -> None:
        with contextlib.ExitStack() as stack:
            sockets = [stack.enter_context(self.pair.client.socket(socket.AF_INET, socket.SOCK_DGRAM))
                       for _ in range(SENDERS)]
            begun = time.monotonic()
            while not self.stops.wait(0.001):
                event = trade("feed", b"")  # with the current time
                for _ in range(int((time.monotonic() - begun) * self.per_second) - self.sent):
                    sockets[self.sent % SENDERS].sendto(event, (self.pair.s4, PORT))
                    self.sent += 1


def link_ids(pid: int) -> list[str]:
    """The kernel's ids of the BPF links that a process has open."""
    return sorted(link for fd in os.listdir(f"/proc/{pid}/fdinfo")
                  for link in re.findall(r"link_id:\s*(\d+)", read_proc(f"{pid}/fdinfo/{fd}")))
