"""test_websocket.py - the collector's WebSocket client: TLS, proxies, fragments, and servers that misbehave."""
import json
import select
import socket
import struct
from collections.abc import Iterator
from contextlib import ExitStack
from functools import partial
from typing import Any

import pytest

from exchange_rig import Exchange
from link_rig import Reader, events_of, feeds_file, shake_hands
from sluice_node import Node, expect, expect_equal, wait_until
from target_servers import Certificates, Scripted


@pytest.fixture(scope="module")
def node() -> Iterator[Node]:
    with Node() as one:
        yield one


def feed(source: str, url: str, **more: str) -> dict[str, Any]:
    return {"from": "binance", "source": source, "symbols": ["BTCUSDT"], "channels": ["trades"], "url": url,
            "rest_url": "http" + url[2:], **more}


def proxy(port: int, client: socket.socket) -> None:
    """Speaks HTTP with a login, and SOCKS 5. It leads only to this port."""
    if (request := client.recv(4096)).startswith(b"\5"):
        client.sendall(b"\5\0")
        expect(client.recv(4096).endswith(struct.pack(">H", port)), "another port")
        client.sendall(b"\5\0\0\1" + bytes(6))
    elif request.startswith(b"CONNECT 127.0.0.1:%d " % port) and b"Basic bWU6cHc=" in request:
        client.sendall(b"HTTP/1.1 200 OK\r\n\r\n")
    else:
        client.sendall(b"HTTP/1.1 407 Who\r\nContent-Length: 0\r\n\r\n")
        return
    with socket.create_connection(("127.0.0.1", port)) as server:
        while data := (ready := select.select([client, server], [], [])[0][0]).recv(65536):
            (server if ready is client else client).sendall(data)


def test_tls_and_proxies(node: Node) -> None:
    """fragments, pings and the reason of a close pass through proxies, and a wrong certificate is refused"""
    files = Certificates("IP:127.0.0.1")
    with Exchange(tls=files.context()) as x, Scripted(partial(proxy, x.port)) as between:
        at = f"127.0.0.1:{between.port}"
        good = [feed("direct", x.url, server_ca=files.ca),
                feed("http", x.url, server_ca=files.ca, proxy="http://me:pw@" + at),
                feed("socks", x.url, server_ca=files.ca, proxy="socks5h://" + at)]
        bad = {"SSL certificate problem": feed("untrusted", x.url),
               "name 'localhost'": feed("name", x.url.replace("127.0.0.1", "localhost"), server_ca=files.ca),
               "response 407": feed("login", x.url, server_ca=files.ca, proxy="http://" + at)}
        text = json.dumps(x.trade_message(x.trade(times=0)))

        async def talk(ws: Any) -> None:
            async def parts() -> Any:
                yield text[:1]
                await (await ws.ping())
                yield " " * 200000 + text[1:]
            await ws.send(parts())
            await ws.close(1012, "maintenance")
        with Reader(node.port, "--config", feeds_file(good + list(bad.values()))) as reader:
            x.wait_subscribed("trades", 3)
            for words in bad:
                reader.heard(words)
            expect_equal(x.subscriptions["trades"], 3, "the subscriptions")
            for ws in list(x.subscribers["trades"]):
                x._await(talk(ws))
            reader.heard("code 1012: maintenance")
            wait_until(lambda: all(len(events_of(node, f["source"])) == 1 for f in good), "each feed has the trade")


def test_bad_servers(node: Node) -> None:
    """each fault has its sentence, and a message of 100 MB is refused at its first byte"""
    faults = [(False, b"SSH-2.0\r\n", "does not speak WebSocket"),
              (False, b"HTTP/1.1 101 \r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: a\r\n\r\n",
               "does not speak WebSocket"),
              (False, b"HTTP/1.1 418 Teapot\r\nContent-Length: 6\r\n\r\nbanned", "418 Teapot banned"),
              (True, b"\x81\x7f" + struct.pack(">Q", 10**8) + b"{", "a message has 100000000 bytes"),
              (True, b"\1\1{\x80\x7f" + struct.pack(">Q", 2**63 - 1) + b"}", f"a message has {2**63} bytes"),
              *((True, head + bytes(200), "WebSocket forbids")
                for head in (b"\x89\x7e\0\x7e", b"\x88\x7e\xff\xff", b"\x81\x7f\x80",
                             b"\1\1{\x80\x7f" + b"\xff" * 8)),
              *((True, frame, "WebSocket forbids")
                for frame in (b"\x80\0", b"\1\0\x81\0", b"\xc1\0", b"\x83\0", b"\x81\x80mask", b"\x09\0"))]

    def serve(opens: bool, data: bytes, connection: socket.socket) -> None:
        if opens:
            shake_hands(connection)
        connection.sendall(data)
        while connection.recv(4096):
            pass
    with ExitStack() as stack:
        ports = [stack.enter_context(Scripted(partial(serve, opens, data))).port for opens, data, _ in faults]
        with Reader(node.port, "--config", feeds_file([feed(f"f{p}", f"ws://127.0.0.1:{p}") for p in ports])) as reader:
            for port, (_, _, words) in zip(ports, faults):
                wait_until(lambda: any(f"f{port}" in line and words in line
                                       for line in reader.log.read_text().splitlines()), words)
