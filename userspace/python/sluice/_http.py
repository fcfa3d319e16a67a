"""One HTTP/1.1 request to a node, on a connection that is kept for the next one.

http.client would need longer for the headers than a node needs for a small query. Every failure is an OSError.
Requests only read, so one that fails on a kept connection is sent again on a new one.
"""
import io
import re
import sys
from collections.abc import Callable

from ._network import CONNECT_LIMITS_S, Address, Cluster, HttpConnection, Port, limit_retransmission
from ._waiting import PatientSocket, keep_alive

LINE_BYTES_MAX, HEADERS_MAX, BUFFER_BYTES = 1 << 16, 100, 1 << 16
STATUS_LINE = re.compile(rb"HTTP/1\.([01]) ([1-9][0-9][0-9])(.*)\n", re.DOTALL)
CHUNK_LINE = re.compile(rb"([0-9a-fA-F]+)[ \t]*(;.*)?\r\n")
CLOSED = "the node has closed the connection"


class Response:
    """The head of a response, and its body as a file. Its `with` keeps the connection if all was read."""

    def __init__(self, port: Port, connection: HttpConnection, patient: PatientSocket) -> None:
        self.port, self.connection = port, connection
        self.file = io.BufferedReader(patient, BUFFER_BYTES)
        self.status, self.reason = 0, ""
        self.headers: dict[str, str] = {}  # by names in lower case
        self.left: int | None = None  # bytes of the body or of its present chunk; None: until the connection ends
        self.has_more_chunks = self.is_after_chunk = self.stays_open = False
        self.read_head()

    def line(self) -> bytes:
        line = self.file.readline(LINE_BYTES_MAX)
        if not line.endswith(b"\n"):
            raise ConnectionError(CLOSED if len(line) < LINE_BYTES_MAX else "a line of the response is too long")
        return line

    def read_headers(self) -> dict[str, str]:
        headers: dict[str, str] = {}
        for _ in range(HEADERS_MAX):
            name, colon, value = self.line().decode("latin-1").partition(":")
            if not colon:
                return headers
            headers[name.lower()] = value.strip()
        raise ConnectionError("the response has too many headers")

    def read_head(self) -> None:
        while self.status < 200:
            line = self.file.readline(LINE_BYTES_MAX)
            if not (status := STATUS_LINE.fullmatch(line)):
                raise ConnectionError(f"no answer in HTTP ({repr(line[:40]) if line else CLOSED}); "
                                      "is the port right, and http or https?")
            self.status, self.reason = int(status[2]), status[3].strip().decode("latin-1")
            self.headers = self.read_headers()
            self.stays_open = status[1] == b"1" and "close" not in self.getheader("Connection").lower()
        self.has_more_chunks = self.getheader("Transfer-Encoding").lower() == "chunked"
        if self.has_more_chunks or self.status in (204, 304):
            self.left = 0
        elif (length := self.getheader("Content-Length")).isdecimal():
            self.left = int(length)

    def getheader(self, name: str, default: str = "") -> str:
        return self.headers.get(name.lower(), default)

    def begin_chunk(self) -> None:
        has_ended_well = not self.is_after_chunk or self.line() == b"\r\n"
        if not (has_ended_well and (size := CHUNK_LINE.fullmatch(self.line()))):
            raise ConnectionError("the chunks of the response cannot be read")
        self.left, self.is_after_chunk = int(size[1], 16), True
        if self.left == 0:
            self.read_headers()
            self.has_more_chunks = False

    def readinto(self, buffer: memoryview) -> int:
        if self.left is None:
            return self.file.readinto(buffer)
        if self.left == 0 and self.has_more_chunks:
            self.begin_chunk()
        wanted = buffer[:self.left]
        if self.file.readinto(wanted) < len(wanted):
            raise ConnectionError(CLOSED)
        self.left -= len(wanted)
        return len(wanted)

    def read(self, size: int = sys.maxsize) -> bytes:
        body, piece = bytearray(), memoryview(bytearray(io.DEFAULT_BUFFER_SIZE))
        while len(body) < size and (n := self.readinto(piece[:size - len(body)])):
            body += piece[:n]
        return bytes(body)

    def __enter__(self) -> "Response":
        return self

    def __exit__(self, *_: object) -> None:
        if self.stays_open and self.left == 0 and not self.has_more_chunks:
            self.port.kept.put(self.connection)
        else:
            self.connection.close()


def request(cluster: Cluster, server: Address, target: str, body: bytes, query_s: float,
            on_tick: Callable[[], None]) -> Response:
    """A GET, or with a body a POST. The other arguments are those of PatientSocket."""
    token = cluster.token(server)
    host = str(server._replace(host=server.host.partition("%")[0].encode("idna").decode()))
    head = f"{'POST' if body else 'GET'} {target} HTTP/1.1\r\nHost: {host}\r\nAccept-Encoding: identity\r\n"
    head += f"Authorization: Bearer {token}\r\n" if token else ""
    head += f"Content-Length: {len(body)}\r\n\r\n" if body else "\r\n"

    def exchange(connection: HttpConnection) -> Response:
        try:
            connection.socket.settimeout(cluster.timeout)
            connection.socket.sendall(head.encode() + body)
            patient = PatientSocket(cluster, server, connection.socket, query_s, on_tick)
            return Response(cluster.http, connection, patient)
        except BaseException:
            connection.close()
            raise

    kept = cluster.http.kept.get(server)
    return (kept and on_kept(kept, exchange)) or exchange(connect(cluster, server))


def connect(cluster: Cluster, server: Address) -> HttpConnection:
    connected = cluster.connect(server, by_role=False)
    keep_alive(connected)
    return HttpConnection(server, connected)


def on_kept(kept: HttpConnection, exchange: Callable[[HttpConnection], Response]) -> Response | None:
    """Returns None if a new connection may do better. A dead machine is noticed about as soon as by a connect."""
    limit_retransmission(kept.socket, CONNECT_LIMITS_S[0])
    try:
        response = exchange(kept)
    except OSError as e:
        if isinstance(e, TimeoutError) and e.errno is None:  # the node hangs, which the connection is not to blame for
            raise
        return None
    limit_retransmission(kept.socket, 0)
    if response.status in (401, 403) and kept.server.tls:  # the certificate's files may have been renewed
        kept.close()
        return None
    return response
