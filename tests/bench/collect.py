#!/usr/bin/python3
"""collect.py [p99] [rate] - `sluice collect` from a WebSocket, beside `sluice send` and a producer.

The rate: the server writes frames that it has made beforehand, and the time ends when the node has committed all.
The latency, at 1,000 trades a second: this program is the exchange or the producer, and reads the node's receipts.
To see those of the collector it relays its connection, and that hop counts against the collector.
The cases run in pairs. The latency comes first, because for some seconds after the rates the disk may
stall every flush for 100 ms. One such stall decides the p99 of whichever case is running.
SLUICE_BENCH_EVENTS: the trades of a rate (default a million). tests/lib/measure.h has the other settings.
"""
import os
import select
import shutil
import socket
import statistics
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e/rigs"))
from link_rig import Reader, shake_hands, text_frame  # noqa: E402
from measure import LATENCY_S, PAIRS, put, put_bare_rate, put_rate  # noqa: E402
from sluice_node import WAIT_S, WORK, Node, batch_frame, expect, expect_equal, trade, wire  # noqa: E402

TRADES = int(os.environ.get("SLUICE_BENCH_EVENTS", 1000000))
PACED = 1000 * LATENCY_S // PAIRS
WARM = 300


def lines(count: int) -> list[bytes]:
    ms = int(time.time() * 1000) - count // 1000
    return [b'{"stream":"btcusdt@trade","data":{"e":"trade","E":%d,"s":"BTCUSDT","t":%d,"p":"%d.25000000",'
            b'"q":"0.%05d000","T":%d,"m":true,"M":true}}' % (ms + n // 1000, n + 1, 60000 + n % 97, n % 9973 + 1,
                                                             ms + n // 1000) for n in range(count)]


def hurried(s: socket.socket) -> socket.socket:
    s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return s


@contextmanager
def exchange(port: int) -> Iterator[socket.socket]:
    """The connection of a collector that sends to this port."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        at = "://127.0.0.1:%d" % server.getsockname()[1]
        with Reader(port, "binance", "BTCUSDT", "--channels", "trades", "--url", "ws" + at,
                    "--rest-url", "http" + at) as reader, hurried(server.accept()[0]) as connection:
            shake_hands(connection)
            connection.sendall(text_frame(b'{"result":null,"id":1}'))
            yield connection
            reader.kill()


def committed(node: Node) -> int:
    return node.status().events


def rate_of_send(node: Node) -> float:
    path = Path(WORK, "trades.json")
    path.write_bytes(b"\n".join(lines(TRADES)) + b"\n")
    began = time.monotonic()
    node.cli("send", str(path), "--format", "binance-stream", "--address", f"127.0.0.1:{node.port}")
    seconds = time.monotonic() - began
    expect_equal(committed(node), TRADES, "the events")
    return TRADES / seconds


def rate_of_collect(node: Node) -> float:
    data = b"".join(map(text_frame, lines(TRADES)))
    with exchange(node.port) as connection:
        began, used = time.monotonic(), time.process_time()
        connection.sendall(data)
        used = time.process_time() - used
        while committed(node) < TRADES:
            expect(time.monotonic() < began + WAIT_S, "trades are missing")
            time.sleep(0.005)
        seconds = time.monotonic() - began
        put_rate("websocket_rate", [node], TRADES, seconds)
    print(f"the server was busy for {used / seconds:.0%} of the time")
    return TRADES / seconds


def p99_us(messages: list[bytes], to: socket.socket, node: socket.socket, relayed: socket.socket | None) -> float:
    sent: list[float] = []
    answered: list[float] = []
    began, rest = time.monotonic(), b""
    while len(answered) < len(messages):
        wait = began + len(sent) / 1000 - time.monotonic() if len(sent) < len(messages) else 1
        expect(time.monotonic() < began + len(messages) / 1000 + WAIT_S, "receipts are missing")
        if wait <= 0:
            sent.append(began + len(sent) / 1000)
            to.sendall(messages[len(sent) - 1])
        for ready in select.select([node, relayed] if relayed else [node], [], [], max(wait, 0))[0]:
            data, now = ready.recv(65536), time.monotonic()
            if relayed:
                (relayed if ready is node else node).sendall(data)
            rest += data if ready is node else b""
            while len(rest) > 1:
                start, size = (1, rest[0]) if rest[0] < 128 else (2, rest[0] - 128 + 128 * rest[1])
                if len(rest) < start + size:
                    break
                answered += [now] * wire.ServerFrame.FromString(rest[start:start + size]).receipt.accepted
                rest = rest[start + size:]
    return statistics.quantiles([b - a for a, b in zip(sent, answered)][WARM:], n=100)[98] * 1e6


def latency_of_producer(node: Node) -> float:
    with node.stream() as s:
        return p99_us([batch_frame([trade("bench", b"%d" % n)], n + 1) for n in range(WARM + PACED)],
                      hurried(s.s), s.s, None)


def latency_of_collect(node: Node) -> float:
    with socket.create_server(("127.0.0.1", 0)) as relay, exchange(relay.getsockname()[1]) as connection, \
            hurried(relay.accept()[0]) as relayed, socket.create_connection(("127.0.0.1", node.port)) as behind:
        return p99_us(list(map(text_frame, lines(WARM + PACED))), connection, hurried(behind), relayed)


def on_new_node(case: Callable[[Node], float]) -> float:
    with Node(f"node-{time.monotonic_ns()}") as node:
        value = case(node)
    shutil.rmtree(node.home)
    return value


def main() -> None:
    socket.setdefaulttimeout(WAIT_S)
    parts = sys.argv[1:] or ["p99", "rate"]
    if "p99" in parts:
        print(f"note A run for the latency lasts {PACED / 1000:g} s.")
        for _ in range(PAIRS):
            ours, other = on_new_node(latency_of_collect), on_new_node(latency_of_producer)
            put("websocket_p99", ours, "us")
            put("websocket_p99_ratio", ours / other, "ratio")
    if "rate" in parts:
        print(f"note A burst has {TRADES:,} trades.")
        for _ in range(PAIRS):
            put("websocket_rate_ratio", on_new_node(rate_of_collect) / on_new_node(rate_of_send), "ratio")
            put_bare_rate(1)


main()
