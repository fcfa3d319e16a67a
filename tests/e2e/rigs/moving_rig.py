"""moving_rig.py - a network with nothing but loopback, and a name server whose one name moves as a pod's does."""
import contextlib
import ctypes
import os
import select
import socket
import struct
import subprocess
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from sluice_node import WAIT_S, wait_until

NAME, PORT, OLD, NEW = "ingest.test", 7400, "127.0.0.2", "127.0.0.3"
ADDRESS = f"{NAME}:{PORT}"
SOON_S = 15  # far above the second that is promised, and far below the 30 s between regular lookups
CLONE_NEWNET = 0x40000000
COVER = 'for f in resolv.conf nsswitch.conf; do mount --bind "$0/$f" /etc/$f; done; exec "$@"'


def listen(ip: str, port: int = PORT) -> socket.socket:
    s = socket.socket(type=socket.SOCK_DGRAM)
    s.bind((ip, port))
    s.settimeout(WAIT_S)
    return s


def refusals() -> int:
    """Counts this network's datagrams that have met a closed port."""
    names, values = (line.split() for line in Path("/proc/thread-self/net/snmp").read_text().splitlines()
                     if line.startswith("Udp:"))
    return int(values[names.index("NoPorts")])


def arrives_soon(s: socket.socket) -> bool:
    return bool(select.select([s], [], [], SOON_S)[0])


class Network:
    """A program that begins with the words in `wrap` asks this name server alone."""

    def __init__(self, folder: Path) -> None:
        (folder / "resolv.conf").write_text("nameserver 127.0.0.1\nsearch .\n")
        (folder / "nsswitch.conf").write_text("hosts: dns\n")
        self.wrap = ("unshare", "-m", "sh", "-ec", COVER, str(folder))
        self.ip: str | None = OLD  # None: the name is unknown
        self.lookups = 0
        self.is_over = False

    def serve(self, s: socket.socket) -> None:
        question = b"".join(bytes([len(label)]) + label for label in NAME.encode().split(b".")) + b"\0\0\1\0\1"
        while not self.is_over:
            if not select.select([s], [], [], 0.05)[0]:
                continue
            query, peer = s.recvfrom(512)
            ip, is_for_ipv4 = self.ip, query[12:].lower() == question
            record = struct.pack("!HHHIH", 0xc00c, 1, 1, 0, 4) + socket.inet_aton(ip) if ip and is_for_ipv4 else b""
            self.lookups += is_for_ipv4
            head = struct.pack("!5H", 0x8180 if ip else 0x8183, 1, bool(record), 0, 0)
            s.sendto(query[:2] + head + query[12:] + record, peer)

    def await_lookups(self, n: int) -> None:
        wanted = self.lookups + n
        wait_until(lambda: self.lookups >= wanted, "the name is looked up again", SOON_S)

    @contextlib.contextmanager
    def running(self, *command: str, **options: Any) -> Iterator[subprocess.Popen[str]]:
        with subprocess.Popen([*self.wrap, *command], text=True, **options) as process:
            try:
                yield process
            finally:
                process.kill()

    def replace_pod(self, old: socket.socket) -> None:
        """Expects a steady sender to follow. The errors end long before the name has its new address."""
        old.recv(65536)
        began, lookups, refused = time.monotonic(), self.lookups, refusals()
        self.ip = None
        old.close()
        wait_until(lambda: refusals() > refused, "a datagram is refused")
        self.await_lookups(1)
        with listen(OLD) as silent, listen(NEW) as new:
            assert arrives_soon(silent), "a failed lookup has cost the old address"
            self.ip = OLD  # from a cache
            self.await_lookups(1)
            self.ip = NEW
            assert arrives_soon(new), "the sender stays with the old address"
        assert self.lookups - lookups <= 2 * (time.monotonic() - began) + 2, "too many lookups"


@contextlib.contextmanager
def own_network(folder: Path) -> Iterator[Network]:
    """Moves this thread into the network, along with the sockets and processes that it makes meanwhile."""
    if subprocess.run(["unshare", "-nm", "true"], capture_output=True, check=False).returncode != 0:
        pytest.skip("this process may not make hosts in namespaces")
    libc = ctypes.CDLL(None, use_errno=True)
    with open("/proc/thread-self/ns/net", "rb") as home:
        assert libc.unshare(CLONE_NEWNET) == 0, os.strerror(ctypes.get_errno())
        try:
            subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
            network = Network(folder)
            with listen("127.0.0.1", 53) as s:
                server = threading.Thread(target=network.serve, args=[s])
                server.start()
                try:
                    yield network
                finally:
                    network.is_over = True
                    server.join()
        finally:
            assert libc.setns(home.fileno(), CLONE_NEWNET) == 0, os.strerror(ctypes.get_errno())
