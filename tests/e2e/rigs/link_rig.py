"""link_rig.py - a collector and a bare WebSocket server, for the tests and benchmarks of its connections."""
import base64
import hashlib
import json
import os
import re
import socket
import struct
import subprocess
import tempfile
from pathlib import Path
from typing import Any

from sluice_node import BIN, WAIT_S, WORK, Node, ev, expect, wait_until


class Reader:
    """`sluice collect` without the environment's proxies. It has to stop well, unless it was killed."""

    def __init__(self, port: int, *words: str, host: str = "127.0.0.1") -> None:
        home = tempfile.mkdtemp(dir=WORK)
        self.log = Path(home, "log")
        with self.log.open("wb") as log:
            self.process = subprocess.Popen(
                [os.path.join(BIN, "sluice"), "collect", *words, "--address", f"{host}:{port}", "--state", home],
                stdout=log, stderr=log, env={k: v for k, v in os.environ.items() if "proxy" not in k.lower()})

    def __enter__(self) -> "Reader":
        return self

    def __exit__(self, kind: object, *_: object) -> None:
        try:
            if kind is None and self.process.returncode is None:
                self.process.terminate()
                expect(self.process.wait(WAIT_S) == 0, self.log.read_text())
        finally:
            self.kill()
            if kind is not None:
                print(self.log.read_text())

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def heard(self, words: str) -> None:
        wait_until(lambda: words in self.log.read_text(), "the collector says: " + words)


def events_of(node: Node, source: str) -> list[Any]:
    return [e for e in (ev.Event.FromString(raw) for _, _, raw in node.tail()) if e.source == source]


def feeds_file(feeds: list[dict[str, Any]]) -> str:
    path = Path(tempfile.mkdtemp(dir=WORK), "feeds.yaml")
    path.write_text(json.dumps({"feeds": feeds}))
    return str(path)


def shake_hands(connection: socket.socket) -> None:
    """Also waits for the subscription."""
    key = b"".join(re.findall(rb"Key: (\S+)", connection.recv(4096))) + b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
    connection.sendall(b"HTTP/1.1 101 OK\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nsec-websocket-accept: "
                       + base64.b64encode(hashlib.sha1(key).digest()) + b"\r\n\r\n")
    connection.recv(4096)


def text_frame(text: bytes) -> bytes:
    return b"\x81" + (bytes([len(text)]) if len(text) < 126 else struct.pack(">BH", 126, len(text))) + text
