"""availability_clients.py - the producers and consumers of availability.py, which record the time of each event.

An event is identified by its source and its trade's sequence number, so events without ids can be counted, too. All
times are those of time.monotonic().
"""
import http.client
import http.server
import json
import queue
import socket
import socketserver
import ssl
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from typing import IO, Any

from availability_lab import HTTP_PORT, Machine, compiled
from cluster_lab import INGEST
from sluice_node import BIN, ROOT, at_end, ev, expect, trade

Key = tuple[str, int]
Files = dict[str, str]  # ca, cert and key


def key_of(raw: bytes) -> Key:
    event = ev.Event.FromString(raw)
    return event.source, event.trade.sequence


def say(name: str, text: str) -> None:
    sys.stderr.write(f"{time.monotonic():.2f} {name}: {text.strip()}\n")


def background(function: Callable[..., object], *args: object) -> None:
    threading.Thread(target=function, args=args, daemon=True).start()


def spawn(name: str, machine: Machine, command: list[str], on_line: Callable[[str], None]) -> subprocess.Popen[str]:
    def read(lines: IO[str], take: Callable[[str], None]) -> None:
        for line in lines:
            if line.endswith("\n"):
                take(line)

    process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                               text=True, bufsize=1, preexec_fn=machine.join)
    at_end(process.kill)
    background(read, process.stdout, on_line)
    background(read, process.stderr, lambda line: say(name, line))
    return process


def addresses(hosts: list[str]) -> str:
    return ",".join(f"{host}:{INGEST}" for host in hosts)


class Producer:
    def __init__(self, source: str) -> None:
        self.source = source
        self.created: list[float] = []  # by sequence number
        self.confirmed: dict[Key, float] = {}

    def create(self) -> None:
        self.created.append(time.monotonic())
        self.send(len(self.created) - 1)

    def send(self, n: int) -> None:
        raise NotImplementedError

    def line(self, n: int) -> str:
        return json.dumps({"type": "trade", "source": self.source, "id": str(n), "timestamp": time.time_ns(),
                           "symbol": "ACME", "price": 12, "size": 3, "sequence": n}) + "\n"

    def waits(self, since: float) -> list[tuple[float, float]]:
        """(created, confirmed) of each event that was confirmed after `since`."""
        pairs = ((created, self.confirmed.get((self.source, n), 0)) for n, created in enumerate(self.created))
        return [(created, confirmed) for created, confirmed in pairs if confirmed > since]

    def is_done(self) -> bool:
        return (self.source, len(self.created) - 1) in self.confirmed


class Datagrams(Producer):
    """Sends events without ids to one node, and asks for no receipt."""

    def __init__(self, source: str, machine: Machine, host: str) -> None:
        super().__init__(source)
        self.socket, self.host = machine.socket(socket.AF_INET, socket.SOCK_DGRAM), host

    def send(self, n: int) -> None:
        self.socket.sendto(trade(self.source, b"", n), (self.host, INGEST))


class Send(Producer):
    """Feeds `sluice send` through a pipe."""

    def __init__(self, source: str, machine: Machine, hosts: list[str], *options: str) -> None:
        super().__init__(source)
        self.process = spawn(source, machine, [BIN + "/sluice", "send", "--json", "-", "--text-ids", "--retry",
                                               "forever", "--address", addresses(hosts), *options], self.on_line)

    def send(self, n: int) -> None:
        print(self.line(n), end="", file=self.process.stdin)

    def on_line(self, line: str) -> None:
        if line.endswith((" ACCEPTED\n", " DUPLICATE\n")):
            self.confirmed[self.source, int(line.split()[0])] = time.monotonic()
        else:
            say(self.source, line)


class Http(Producer):
    """Retries like the programs in deploy/examples/producers, which do not print the times of their receipts."""

    TIMEOUT_S, FIRST_PAUSE_S, LONGEST_PAUSE_S = 5, 0.125, 2

    def __init__(self, source: str, machine: Machine, hosts: list[str], files: Files) -> None:
        super().__init__(source)
        tls = ssl.create_default_context(cafile=files["ca"])
        tls.load_cert_chain(files["cert"], files["key"])
        self.nodes = [http.client.HTTPSConnection(h, HTTP_PORT, timeout=self.TIMEOUT_S, context=tls) for h in hosts]
        self.waiting: queue.Queue[int] = queue.Queue()
        background(self.run, machine)

    def send(self, n: int) -> None:
        self.waiting.put(n)

    def run(self, machine: Machine) -> None:
        machine.enter()
        while True:
            numbers = [self.waiting.get() for _ in range(max(1, self.waiting.qsize()))]
            body, pause_s = "".join(map(self.line, numbers)), self.FIRST_PAUSE_S
            while not self.post(self.nodes[0], body):
                self.nodes[0].close()
                self.nodes.append(self.nodes.pop(0))
                time.sleep(pause_s)
                pause_s = min(2 * pause_s, self.LONGEST_PAUSE_S)
            self.confirmed.update({(self.source, n): time.monotonic() for n in numbers})

    def post(self, node: http.client.HTTPSConnection, body: str) -> bool:
        try:
            node.request("POST", "/ingest?shipper=true", body, {"Content-Type": "application/x-ndjson"})
            response = node.getresponse()
            text = response.read().decode()
        except (OSError, http.client.HTTPException) as error:
            say(self.source, f"{node.host}: {error!r}")
            return False
        if response.status != 200:
            expect(response.status in (408, 429) or response.status >= 500, response.status, text)
            say(self.source, f"{node.host}: status {response.status}")
        return response.status == 200


class Consumer:
    def __init__(self) -> None:
        self.received: dict[Key, float] = {}  # the first delivery of each event
        self.repeats = 0

    def take(self, key: Key) -> None:
        self.repeats += key in self.received
        self.received.setdefault(key, time.monotonic())

    def waits(self, since: float) -> list[tuple[float, float]]:
        """The intervals between new events after `since`."""
        times = [t for t in list(self.received.values()) if t > since]
        return list(zip([since, *times], times))


class Subscription(Consumer):
    def __init__(self, name: str, hosts: list[str], files: Files) -> None:
        super().__init__()
        program = compiled("subscriber", "-I", ROOT + "/userspace/client", BIN + "/libsluice.a", "-lprotobuf-nanopb",
                           "-lssl", "-lcrypto", "-lpthread")
        self.name, self.command = name, [program, addresses(hosts), name, files["ca"], files["cert"], files["key"]]

    def start(self, machine: Machine) -> None:
        self.machine = machine
        self.process = spawn(self.name, machine, self.command, lambda line: self.take(key_of(bytes.fromhex(line))))


class Webhook(Consumer):
    """The HTTPS server that a rule delivers to."""

    def __init__(self, machine: Machine, files: Files) -> None:
        super().__init__()
        take = self.take

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_POST(self) -> None:
                for event in json.loads(self.rfile.read(int(self.headers["Content-Length"]))):
                    take((event["source"], int(event.get("sequence", 0))))
                self.send_response(204)
                self.end_headers()

            def log_message(self, *_: Any) -> None:
                pass

        with machine.inside():
            server = socketserver.ThreadingTCPServer((machine.host, 443), Handler)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(files["cert"], files["key"])
        server.socket = tls.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
        server.daemon_threads = True
        self.url = f"https://{machine.host}/"
        background(server.serve_forever)
