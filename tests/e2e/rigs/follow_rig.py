"""follow_rig.py - readers of a query that follows, one for each interface, and a link that breaks."""
import http.client
import json
import os
import socket
import subprocess
import threading
import urllib.parse
from collections.abc import Callable
from typing import Any, Self

from sluice_node import BIN, WAIT_S, WORK, Node, Stream, batch_frame, client_frame, ev, free_port, wait_until, wire

Options = dict[str, str]
Row = dict[str, Any]


def with_http(name: str, **settings: Any) -> Node:
    return Node(name, http__listen="127.0.0.1:%d" % free_port(), **settings)


def http_address(node: Node) -> tuple[str, int]:
    host, port = node.keys["http.listen"].split(":")
    return host, int(port)


def trade(ident: object, symbol: str, ns: int, price: int = 10, source: str = "feed", **more: Any) -> Any:
    return ev.Event(type=ev.TRADE, source=source, id=str(ident).encode(), symbol=symbol, timestamp_ns=ns,
                    trade=ev.Trade(price=price, size=1, trade_id=str(ident), **more))


def cancel(of: Any, ns: int) -> Any:
    return ev.Event(type=ev.TRADE, source=of.source, id=b"cancel-" + of.id, symbol=of.symbol, timestamp_ns=ns,
                    trade=ev.Trade(cancels=of.trade.trade_id))


def store(node: Node, *events: Any) -> str:
    """Returns the last record, as EPOCH-INDEX in the first epoch."""
    with Stream(node.port, hello=False) as s:
        s.send(client_frame(1, wire.Hello(protocol=1, history=True).SerializeToString()))
        s.next()
        for at in range(0, len(events), 500):
            s.send(batch_frame([e.SerializeToString() for e in events[at:at + 500]], at + 1, wire.QUORUM))
            receipt = s.receipt()
            assert receipt.refused == 0, receipt
    return "1-%d" % receipt.index


def words(options: Options) -> list[str]:
    return [word for name, value in options.items() for word in ("--" + name, value) if word != "true"]


def target(options: Options) -> str:
    named = {"length" if name == "bars" else name: value for name, value in options.items()}
    return ("/bars?" if "bars" in options else "/events?") + urllib.parse.urlencode(named | {"follow": "true"})


def ask(node: Node, options: Options) -> list[Row]:
    return [json.loads(line) for line in node.cli("query", "--json", *words(options)).stdout.splitlines()]


class Link:
    """Passes connections on, and breaks each of the first ones after so many bytes from the node."""

    def __init__(self, to: str | tuple[str, int], limits: list[int]) -> None:
        self.to, self.limits = to, limits
        self.family = socket.AF_UNIX if isinstance(to, str) else socket.AF_INET
        self.address: Any = os.path.join(WORK, "link%d" % free_port()) if isinstance(to, str) else (to[0], free_port())
        self.listener = socket.create_server(self.address, family=self.family)
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        while True:
            client, node = self.listener.accept()[0], socket.socket(self.family)
            node.connect(self.to)
            threading.Thread(target=self.copy, args=(client, node, False), daemon=True).start()
            threading.Thread(target=self.copy, args=(node, client, True), daemon=True).start()

    def copy(self, source: socket.socket, sink: socket.socket, breaks: bool) -> None:
        passed = 0
        try:
            while data := source.recv(4096):
                passed += len(data)
                if breaks and self.limits and passed > self.limits[0]:
                    self.limits.pop(0)
                    break
                sink.sendall(data)
            sink.shutdown(socket.SHUT_RDWR)
        except OSError:
            pass  # the other direction has ended first


class Reader:
    """Collects the rows that count, and all that it is told. It continues after a lost connection."""

    def __init__(self, node: Node, options: Options, breaks: list[int] | None = None) -> None:
        self.options, self.rows, self.said, self.has_ended = options, list[Row](), "", False
        self.link = Link(self.address(node), breaks) if breaks else None
        self.start(self.link.address if self.link else self.address(node))

    def address(self, node: Node) -> Any:
        return http_address(node)

    def start(self, address: Any) -> None:
        raise NotImplementedError

    def stop(self) -> None:
        raise NotImplementedError

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def until(self, condition: Callable[[], object], what: str) -> None:
        wait_until(lambda: condition() or self.has_ended, what)
        assert condition(), (what, self.said, self.rows[-5:])

    def ids(self) -> list[str]:
        return [row["id"] for row in self.rows]

    def has(self, ident: object) -> None:
        self.until(lambda: str(ident) in self.ids(), "the reader has %s" % ident)

    def hears(self, text: str) -> None:
        self.until(lambda: text in self.said, "the reader is told: " + text)

    def bars(self) -> list[Row]:
        """The last version of each bar, in the order of a query."""
        last = {(row["symbol"], row["time"]): row for row in self.rows[:]}
        return [{name: value for name, value in last[key].items() if name != "state"}
                for key in sorted(last) if last[key]["state"] != "removed"]


class Program(Reader):
    """A process that prints rows as JSON, and the rest on stderr."""

    def run(self, command: list[str], env: dict[str, str]) -> None:
        self.process = subprocess.Popen(command, env=os.environ | env, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                                        text=True)
        self.listener = threading.Thread(target=self.listen, daemon=True)
        self.listener.start()
        threading.Thread(target=self.read, daemon=True).start()

    def listen(self) -> None:
        for line in self.process.stderr or ():
            self.said += line

    def read(self) -> None:
        for line in self.process.stdout or ():
            if line.endswith("\n"):
                self.rows.append(json.loads(line))
        self.listener.join()
        self.process.wait()
        self.has_ended = True

    def stop(self) -> None:
        self.process.kill()
        wait_until(lambda: self.has_ended, "the reader has ended")


class Command(Program):
    def address(self, node: Node) -> Any:
        return node.socket

    def start(self, address: Any) -> None:
        self.run([os.path.join(BIN, "sluice"), "query", "--follow", "--json", *words(self.options)],
                 {"SLUICE_SOCKET": address})


class Http(Reader):
    """Follows the rules of docs/reference/queries.md for a client of NDJSON."""

    def start(self, address: Any) -> None:
        self.marks, self.stops = list[Row](), False
        self.socket: socket.socket | None = None
        threading.Thread(target=self.read, args=(address,), daemon=True).start()

    def read(self, address: Any) -> None:
        wait_until(lambda: self.stops or self.has_finished(address), "the reader ends", 10 * WAIT_S)
        self.has_ended = True

    def has_finished(self, address: Any) -> bool:
        connection, held = http.client.HTTPConnection(address[0], address[1], timeout=WAIT_S), list[Row]()
        try:
            connection.request("GET", target(self.options))
            self.socket = connection.sock
            response = connection.getresponse()
            if response.status != 200:
                self.said += response.read().decode()
                return response.status != 503
            while (line := response.readline()).endswith(b"\n") and not self.stops:
                row = json.loads(line)
                if "mark" not in row:
                    held.append(row)
                    continue
                self.marks.append(row)
                self.said += row.get("warning", "")
                if "error" in row:
                    self.said += row["error"] + (" --after " + row["position"] if "position" in row else "")
                    return bool(row["mark"] != "retry")
                self.rows += held
                held, self.options = [], self.options | {"after": row["position"]}
        except (OSError, http.client.HTTPException):
            pass  # the connection is lost, so the next one continues
        finally:
            connection.close()
        return False

    def stop(self) -> None:
        self.stops = True
        try:
            if self.socket:
                self.socket.shutdown(socket.SHUT_RDWR)
        except OSError:
            pass  # it is closed already
        wait_until(lambda: self.has_ended, "the reader has ended")
