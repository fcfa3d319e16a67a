"""kafka_rig.py - one Kafka broker with one group of one member, whose logs a test can change at will.

Unlike librdkafka's mock, it answers a failed fetch as Kafka's ReplicaManager does: with -1 for the high watermark,
the last stable offset and the start of the log.
"""
import io
import select
import socket
import struct
import threading
import time
from collections.abc import Callable
from typing import Any

from sluice_node import varint
from target_servers import Scripted

OUT_OF_RANGE, UNKNOWN_TOPIC, NOT_LEADER, REBALANCING, NOT_AUTHORIZED = 1, 3, 6, 27, 29
PRODUCE, FETCH, OFFSETS, METADATA, COMMIT, COMMITTED, COORDINATOR, JOIN, BEAT, LEAVE, SYNC, VERSIONS = (
    0, 1, 2, 3, 8, 9, 10, 11, 12, 13, 14, 18)
SPOKEN = {PRODUCE: 3, FETCH: 11, OFFSETS: 1, METADATA: 1, COMMIT: 2, COMMITTED: 1, COORDINATOR: 0, JOIN: 0, BEAT: 0,
          LEAVE: 0, SYNC: 0, VERSIONS: 3}


def crc32c(data: bytes) -> int:
    crc = 0xffffffff
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82f63b78 * (crc & 1)
    return crc ^ 0xffffffff


def string(text: bytes) -> bytes:
    return struct.pack(">h", len(text)) + text


def array(items: list[bytes]) -> bytes:
    return struct.pack(">i", len(items)) + b"".join(items)


class Request(io.BytesIO):
    def number(self, layout: str) -> Any:
        return struct.unpack(">" + layout, self.read(struct.calcsize(">" + layout)))[0]

    def string(self) -> bytes:
        return self.read(max(self.number("h"), 0))


class Log:
    """A partition, with one batch for each offset. Each fetch takes the first of `errors`, or else `error`."""

    def __init__(self) -> None:
        self.batches: list[bytes] = []
        self.errors: list[int] = []
        self.start, self.error, self.committed, self.note = 0, 0, -1, b""
        self.expires_when_fetched = False
        self.asked = -1  # the offset of the last fetch

    def add(self, *values: bytes, key: bytes = b"", flags: int = 0, ms: int = 0) -> None:
        ms = ms or int(time.time() * 1000)
        for value in values:
            record = bytes(3) + varint(2 * len(key) or 1) + key + varint(2 * len(value)) + value + b"\0"
            body = struct.pack(">hiqqqhii", flags, 0, ms, ms, 1, 0, 0, 1) + varint(2 * len(record)) + record
            self.batches.append(struct.pack(">qiibI", len(self.batches), len(body) + 9, 0, 2, crc32c(body)) + body)

    def transact(self, *values: bytes) -> None:
        """Each value gets a transaction, which ends with its marker."""
        for value in values:
            self.add(value, flags=0x10)
            self.add(bytes(6), key=b"\0\0\0\1", flags=0x30)

    def fetch(self, request: Request) -> bytes:
        offset, end = request.number("4xq12x"), len(self.batches)
        self.asked = offset
        error = self.errors.pop(0) if self.errors else self.error
        if error or not self.start <= offset <= end:
            return struct.pack(">hqqqiii", error or OUT_OF_RANGE, -1, -1, -1, -1, -1, 0)
        data = b"".join(self.batches[offset:])
        self.start = end if self.expires_when_fetched else self.start
        return struct.pack(">hqqqiii", 0, end, end, self.start, 0, -1, len(data)) + data

    def offsets(self, request: Request) -> bytes:
        return struct.pack(">hqq", 0, -1, self.start if request.number("q") == -2 else len(self.batches))

    def commit(self, request: Request) -> bytes:
        self.committed, self.note = request.number("q"), request.string()
        return bytes(2)

    def position(self, _: Request) -> bytes:
        return struct.pack(">q", self.committed) + string(self.note) + bytes(2)


class Broker(Scripted):
    """The member gets all partitions of `topics`. Nothing is answered while a test holds `lock`."""

    def __init__(self, **topics: list[Log]) -> None:
        self.topics, self.lock, self.assignment = topics, threading.Lock(), b""
        super().__init__(self.serve)
        self.address = f"127.0.0.1:{self.port}"

    def is_read(self) -> bool:
        return all(log.committed == len(log.batches) for logs in self.topics.values() for log in logs)

    def serve(self, connection: socket.socket) -> None:
        with connection.makefile("rb") as f:
            while head := f.read(4):
                request = Request(f.read(int.from_bytes(head, "big")))
                kind, correlation, _ = request.number("h2x"), request.read(4), request.string()
                if kind == FETCH:
                    select.select([connection], [], [], 0.02)  # a broker holds a fetch for a while
                with self.lock:
                    answer = correlation + self.answer(kind, request)
                connection.sendall(struct.pack(">i", len(answer)) + answer)

    def each(self, request: Request, answer: Callable[[Log, Request], bytes]) -> bytes:
        topics = []
        for _ in range(request.number("i")):
            name, parts = request.string(), []
            for _ in range(request.number("i")):
                n = request.number("i")
                parts.append(struct.pack(">i", n) + answer(self.topics[name.decode()][n], request))
            topics.append(string(name) + array(parts))
        return array(topics)

    def describe(self, name: bytes) -> bytes:
        logs = self.topics.get(name.decode(), [])
        return (struct.pack(">h", 0 if logs else UNKNOWN_TOPIC) + string(name) + b"\0"
                + array([struct.pack(">h6i", 0, n, 1, 1, 1, 1, 1) for n in range(len(logs))]))

    def answer(self, kind: int, request: Request) -> bytes:
        itself = struct.pack(">i", 1) + string(b"127.0.0.1") + struct.pack(">i", self.port)
        whole = bytes(2) + array([string(name.encode()) + array([struct.pack(">i", n) for n in range(len(logs))])
                                  for name, logs in self.topics.items()]) + bytes(4)
        if kind == VERSIONS:
            spoken = b"".join(struct.pack(">h2xhx", *pair) for pair in SPOKEN.items())
            return bytes(2) + varint(len(SPOKEN) + 1) + spoken + bytes(5)
        if kind == METADATA:
            n = request.number("i")
            names = [request.string() for _ in range(n)] if n >= 0 else [name.encode() for name in self.topics]
            return array([itself + b"\xff\xff"]) + struct.pack(">i", 1) + array(list(map(self.describe, names)))
        if kind == FETCH:
            request.read(25)
            return bytes(10) + self.each(request, Log.fetch)
        if kind == OFFSETS:
            request.read(4)
            return self.each(request, Log.offsets)
        if kind == COMMIT:
            _ = request.string(), request.read(4), request.string(), request.read(8)
            return self.each(request, Log.commit)
        if kind == COMMITTED:
            request.string()
            return self.each(request, Log.position)
        if kind == SYNC:
            self.assignment = whole
        return {COORDINATOR: bytes(2) + itself,
                JOIN: struct.pack(">hi", 0, 1) + string(b"range") + string(b"leader") + string(b"member") + array([]),
                SYNC: struct.pack(">hi", 0, len(whole)) + whole,
                BEAT: struct.pack(">h", 0 if whole == self.assignment else REBALANCING),
                LEAVE: bytes(2)}[kind]
