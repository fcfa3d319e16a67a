"""The addresses of a cluster, the credentials for it, and a connection to a node's port for events.

A failure that another attempt may mend is an OSError. All others are errors of this package.
"""
import codecs
import contextlib
import ipaddress
import itertools
import os
import random
import select
import selectors
import socket
import ssl
import time
import weakref
from collections.abc import Callable, Collection, Iterable, Iterator
from typing import Any, NamedTuple, TypeVar
from urllib.parse import urlsplit

from . import _protobuf as pb
from ._credentials import Path, PemFiles
from ._errors import (AccessError, Error, InUseError, RequestError, RetentionError, RollbackError, TLSError,
                      UnavailableError)
from ._log import log

T = TypeVar("T")
EVENTS_PORT, HTTP_PORT = 7400, 7480
CONNECT_S = 5.0
RETRY_S = 120.0
# A dead machine does not answer a connect. If there are other servers, each timeout selects the next of these limits.
CONNECT_LIMITS_S = (0.25, 1.0, CONNECT_S)
TIMEOUTS_KEPT_S = 300.0  # a later outage begins with the shortest limit again
LEFT_MAX = 64
WARN_AFTER_S, WARN_EVERY_S = 3.0, 60.0  # of retries, which would otherwise look like a hang
FRAME_BYTES_MAX = 1 << 24
# By the ErrorCode of wire.proto. After any other code, the client connects again.
ERRORS: dict[int, type[Error]] = {
    1: RequestError, 2: RequestError, 4: RequestError, 5: AccessError, 10: AccessError, 11: TLSError, 12: AccessError,
    13: RequestError, 14: RequestError, 15: RollbackError, 16: RetentionError, 18: AccessError, 20: InUseError}
UNAUTHENTICATED = 5
TOKEN_EXPIRED = 21  # a new connection may have a new token, so this is final only as the answer to a hello
REFUSALS = (AccessError, TLSError)  # of credentials
TYPES_FRESH_S = 1.0  # an unknown type makes the client ask a node at most so often
REUSE_S = 10.0  # a connection is kept no longer, so that it learns of new types and tokens
KEPT_MAX = 16  # idle HTTP connections


class EarlyTimeout(TimeoutError):
    """A connect was abandoned before its full time, so the server may only be distant."""


class EndOfInput(ConnectionError):
    """The node has closed its side of the connection."""


class Address(NamedTuple):
    host: str
    port: int
    tls: bool
    ip: str = ""  # one of the host's addresses, once it is chosen
    has_others: bool = False  # set with `ip`: another server can be tried instead

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"

    def is_loopback(self) -> bool:
        try:
            return ipaddress.ip_address(self.host).is_loopback
        except ValueError:
            return self.host == "localhost"


class HttpConnection:
    def __init__(self, server: Address, connected: socket.socket) -> None:
        self.server, self.socket, self.opened = server, connected, time.monotonic()

    def close(self) -> None:
        self.socket.close()


class KeptConnections:
    """The idle HTTP connections of a client. Any thread may use it, and a fork or a pickle takes none along."""

    def __init__(self) -> None:
        self.idle: list[HttpConnection] = []  # pop() and append() are atomic, and a fork could inherit a held lock

    def __reduce__(self) -> tuple[object, ...]:
        return KeptConnections, ()

    def server(self) -> Address | None:
        """That of the latest connection, if it is young enough for another request."""
        return next((c.server for c in self.idle[-1:] if time.monotonic() - c.opened <= REUSE_S), None)

    def get(self, server: Address | None) -> HttpConnection | None:
        """Closes the connections that it passes over."""
        with contextlib.suppress(IndexError):
            while True:
                kept = self.idle.pop()
                connections.discard(kept)
                if kept.server == server and time.monotonic() - kept.opened <= REUSE_S:
                    return kept
                kept.close()
        return None

    def put(self, used: HttpConnection) -> None:
        if len(self.idle) < KEPT_MAX:
            connections.add(used)
            self.idle.append(used)
        else:
            used.close()

    def close(self) -> None:
        self.get(None)

    __del__ = close


class Port:
    """One port of all nodes. The first address is the one in use."""

    def __init__(self, addresses: list[Address], example: str) -> None:
        self.addresses, self.example = addresses, example
        self.has_answered = False
        self.has_warned = False  # of refused credentials, since the last success
        self.left: list[Address] = []  # the servers that have failed, the latest one last
        self.kept = KeptConnections()

    def leave(self, address: Address) -> None:
        self.kept.close()
        self.addresses = sorted(self.addresses, key=address._replace(ip="", has_others=False).__eq__)
        self.left = [a for a in self.left[-LEFT_MAX:] if a != address] + [address]

    def servers(self, address: Address) -> Iterator[Address]:
        """The IP addresses of a name, the best one first. The name is not resolved while a kept connection works."""
        kept = self.kept.server()
        if kept and kept._replace(ip="", has_others=False) == address:
            yield kept
        servers = [address._replace(ip=socket.getnameinfo(found[4], socket.NI_NUMERICHOST | socket.NI_NUMERICSERV)[0])
                   for found in socket.getaddrinfo(address.host, address.port, type=socket.SOCK_STREAM)]
        has_others = len(self.addresses) > 1 or len(set(servers)) > 1
        servers = [server._replace(has_others=has_others) for server in servers]
        turn = {server: n for n, server in enumerate(self.left)}
        yield from sorted((s for s in dict.fromkeys(servers) if s != kept), key=lambda s: turn.get(s, -1))

    def any_server(self, address: Address, attempt: Callable[[Address], T]) -> T:
        """Tries each IP address of a name, because one that takes connections may still be stuck."""
        failures: list[Exception] = []
        for server in self.servers(address):
            try:
                return attempt(server)
            except (OSError, AccessError, TLSError) as e:
                failures.append(e)
                self.leave(server)
        # A server that may answer later counts most. Then come a refusal, silence, and a closed port.
        raise max(failures, key=lambda e: (isinstance(e, UnavailableError), isinstance(e, EarlyTimeout),
                                           isinstance(e, (ssl.SSLError, Error)), getattr(e, "errno", None) is None))

    def first(self, attempt: Callable[[Address], T]) -> T:
        """Tries each address, and again after an EarlyTimeout. A refusal is final only if no other may still work."""
        if not self.addresses:
            raise RequestError(f"this needs another port of the node: give Client its address, too, as {self.example}")
        failures: dict[Address, Exception] = {}
        for address in self.addresses * len(CONNECT_LIMITS_S):
            if address in failures and not isinstance(failures[address], EarlyTimeout):
                continue
            try:
                result = self.any_server(address, attempt)
                self.has_answered, self.has_warned = True, False
                return result
            except ssl.SSLError as e:
                why = ("the node wants a certificate of the client: give cert= and key="
                       if "CERTIFICATE_REQUIRED" in str(e) else f"TLS failed: {e}")
                failures[address] = e if isinstance(e, ssl.SSLEOFError) else TLSError(why)
            except (OSError, AccessError, TLSError) as e:
                failures[address] = e
            self.leave(address)
        self.has_answered |= any(isinstance(e, UnavailableError) for e in failures.values())
        final = [type(e) for e in failures.values() if not isinstance(e, OSError)]
        kind = final[0] if len(final) == len(failures) or (final and not self.has_answered) else UnavailableError
        causes = "; ".join(f"{address}: {e}" for address, e in failures.items())
        if kind is UnavailableError and set(final) & set(REFUSALS) and not self.has_warned:
            self.has_warned = True
            log.warning("some nodes refuse the credentials, and the others are unavailable: %s", causes)
        raise kind(causes)


class Patience:
    """Pauses between attempts, and gives up after so many seconds without progress."""

    def __init__(self, port: Port, seconds: float) -> None:
        self.port, self.seconds = port, seconds
        self.reset()

    def reset(self) -> None:
        self.since: float | None = None  # of the first failure, from which `seconds` count
        self.began: float | None = None  # of the first attempt, if the caller notes it
        self.pause_s = 0.01
        self.warn_after_s = WARN_AFTER_S

    def note_attempt(self) -> None:
        """Makes messages include the first attempt, which takes long if a node is silent."""
        self.began = self.began or time.monotonic()

    def total_s(self, waited: float) -> float:
        return time.monotonic() - self.began if self.began else waited

    def note_failure(self, why: object) -> float:
        """Returns the seconds since the first failure."""
        if self.since is None:
            self.since = time.monotonic()
            log.info("trying again: %s", why)
        waited = time.monotonic() - self.since
        if self.warn_after_s <= waited < self.seconds:
            self.warn_after_s = waited + WARN_EVERY_S
            log.warning("still retrying after %.0f s: %s", self.total_s(waited), why)
        return waited

    def wait(self, why: object) -> float:
        """Returns for how long the attempts have failed."""
        if not self.port.has_answered:  # most likely the address is wrong, which the user wants to hear at once
            raise UnavailableError(f"no node answers: {why}") from None
        waited = self.note_failure(why)
        if waited >= self.seconds:
            kind = type(why) if isinstance(why, REFUSALS) else UnavailableError
            raise kind(f"gave up after {self.total_s(waited):.0f} s: {why}") from None
        time.sleep(self.pause_s * random.uniform(0.5, 1))
        self.pause_s = min(self.pause_s * 2, 0.5)
        return waited


def parse(addresses: Iterable[str], tls: bool) -> tuple[Port, Port]:
    """The ports for events and for HTTP. An address at a default port stands for the other default port, too."""
    events: list[Address] = []
    http: list[Address] = []
    for text in (part.strip() for address in addresses for part in address.split(",")):
        try:
            url = urlsplit(text if "://" in text else "//" + text)
            port = url.port
            if not url.hostname or url.scheme not in ("", "tcp", "http", "https") or url.path.strip("/") or "@" in text:
                raise ValueError
        except ValueError:
            raise RequestError("an address is HOST, HOST:PORT, tcp://HOST:PORT or http(s)://HOST:PORT") from None
        if url.scheme.startswith("http"):
            http.append(Address(url.hostname, port or HTTP_PORT, url.scheme == "https"))
        else:
            events.append(Address(url.hostname, port or EVENTS_PORT, tls and not url.scheme))
    return (Port(events or [a._replace(port=EVENTS_PORT) for a in http if a.port == HTTP_PORT], "HOST:PORT"),
            Port(http or [a._replace(port=HTTP_PORT) for a in events if a.port == EVENTS_PORT], "http://HOST:PORT"))


class Cluster:
    """All that a client needs to reach the nodes."""

    def __init__(self, addresses: Iterable[str], token: str | Callable[[], str] | None, ca: Path | None,
                 cert: Path | None, key: Path | None, insecure: bool, timeout: float, retry: float,
                 retries_credentials: bool = False) -> None:
        self.events, self.http = parse(addresses, bool(ca or cert))
        self.get_token, self.insecure, self.timeout, self.retry = token, insecure, timeout, retry
        self.pem_files, self.retries_credentials = PemFiles(ca, cert, key), retries_credentials
        self.accepted: set[tuple[bool, bool]] = set()  # `history` and `reads` of the hellos that were welcomed
        self.is_refusal_logged = False  # since the last welcome
        self.written = (0, 0)  # the epoch and index of the latest record with a receipt
        self.timeouts: dict[Address, tuple[int, float]] = {}  # of recent connects: their count, and the last one's time
        self.asked_types: tuple[float, dict[str, int]] = -TYPES_FRESH_S, {}  # when, and the answer
        self.types_may_be_old = False  # as that answer said
        self.asked_schemas: dict[str, tuple[float, str]] = {}  # by the type's name: when, and the answer

    def ask_types(self) -> dict[str, int]:
        """The users' types as a node has them now, because only a new connection is told. Empty in an outage."""
        types: dict[str, int] = {}
        self.types_may_be_old = False
        with contextlib.suppress(OSError, Error):
            with contextlib.closing(self.events.first(lambda at: Connection(self, at))) as greeted:
                types = greeted.type_numbers()
                if greeted.types_may_be_old:
                    self.events.leave(greeted.address)
        self.asked_types = time.monotonic(), types
        return types

    def fresh_types(self, may_wait: bool, needed: Collection[str]) -> dict[str, int]:
        """A recent result of ask_types(). It lacks a needed name only if a node that is not behind has said so."""
        patience = Patience(self.events, self.retry)
        while True:
            asked_at, types = self.asked_types
            is_recent = 0 <= time.monotonic() - asked_at < TYPES_FRESH_S
            lacking = [name for name in needed if name not in types and self.types_may_be_old]
            if is_recent and not lacking:
                return types
            if not may_wait:
                raise BlockingIOError
            if is_recent:
                patience.wait(f"the node is behind or has no leader, and does not know the type {lacking[0]!r}")
            self.ask_types()

    def fresh_schema(self, may_wait: bool, name: str) -> str:
        """A type's stored schema as a node has recently had it, or "" if it has none."""
        patience = Patience(self.events, self.retry)
        while True:
            asked_at, schema = self.asked_schemas.get(name, (-TYPES_FRESH_S, ""))
            if 0 <= time.monotonic() - asked_at < TYPES_FRESH_S:
                return schema
            if not may_wait:
                raise BlockingIOError
            try:
                with contextlib.closing(self.events.first(lambda at: Connection(self, at, schema_of=name))) as greeted:
                    self.asked_schemas[name] = time.monotonic(), greeted.schema
            except UnavailableError as e:
                patience.wait(e)

    def note_refusal(self, error: Error, history: bool = False, reads: bool = False) -> None:
        """Raises the error, unless it is to be retried. A right that the client has never had is not worth a wait."""
        if not (self.retries_credentials and (history, reads) in self.accepted):
            raise error
        if not self.is_refusal_logged:
            log.warning("the credentials are no longer accepted; reading them again for each attempt: %s", error)
        self.is_refusal_logged = True

    def token(self, address: Address) -> str:
        if self.get_token is None:
            return ""
        if not (address.tls or address.is_loopback() or self.insecure):
            raise AccessError("the token would travel in clear text: use TLS (ca=...), or allow it with insecure=True")
        try:
            token = self.get_token() if callable(self.get_token) else self.get_token
        except OSError as e:  # without the name of the file, which may be a token in the wrong place
            raise AccessError(f"cannot get the token: {e.strerror or e}") from None
        except UnicodeError:
            token = "\0"
        if not (isinstance(token, str) and token.isascii() and token.strip().isprintable()):
            raise AccessError("a token is one line of ASCII, as a str")
        return token.strip()

    def dial(self, address: Address) -> socket.socket:
        """Opens a TCP connection within the server's present limit."""
        since = time.monotonic() - TIMEOUTS_KEPT_S
        self.timeouts = {server: (n, at) for server, (n, at) in self.timeouts.copy().items() if at > since}
        count, _ = self.timeouts.get(address, (0, 0.0))
        full_s = min(self.timeout, CONNECT_S)
        limit_s = min(full_s, CONNECT_LIMITS_S[count % len(CONNECT_LIMITS_S)]) if address.has_others else full_s
        try:
            s = socket.create_connection((address.ip or address.host, address.port), limit_s)
        except TimeoutError as e:
            self.timeouts[address] = count + 1, time.monotonic()
            if limit_s < full_s:
                raise EarlyTimeout(e) from None
            raise
        s.settimeout(full_s)
        return s

    def connect(self, address: Address, by_role: bool) -> socket.socket:
        """With `by_role`, the cluster's own CA vouches for a node by its role, and not by its host name."""
        by_role = by_role and self.pem_files.ca is not None
        context = self.pem_files.context(by_role) if address.tls else None
        s = self.dial(address)
        s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if context:
            s = context.wrap_socket(s, server_hostname=address.host)
            names: Any = (s.getpeercert() or {}).get("subjectAltName", ())
            if by_role and not any(kind == "URI" and name.startswith("urn:sluice:node:") for kind, name in names):
                s.close()
                raise TLSError("the server's certificate is not that of a node")
        s.settimeout(self.timeout)
        return s


class Run:
    """Lets the nodes track a sender over all its connections: see Hello.run in wire.proto."""

    def __init__(self) -> None:
        self.requests = itertools.count(1)
        self.begin()

    def begin(self) -> None:
        """Also after rows were given up, so that their time does not count as watched."""
        self.number, self.stored = int.from_bytes(os.urandom(8), "big") >> 2, 0
        self.call: object = None  # it alone has the stored requests after `before_call`
        self.before_call = 0
        self.reach: int | None = None  # for `stored` in the next hello

    def note_stored(self, request: int, call: object) -> None:
        """`call` is None for a batch that several calls share."""
        if call is None or call is not self.call:
            self.call, self.before_call = call, self.stored
        self.stored = max(self.stored, request)

    def repeat(self, call: object) -> None:
        """Lets the rows that a call sends again close their gap, but not that of another call's rows."""
        if call is self.call:
            self.reach = self.before_call


class Connection:
    """Frames to and from a node. It reads while it writes, so that neither side waits for the other for ever."""

    def __init__(self, cluster: Cluster, address: Address, history: bool = False, reads: bool = False,
                 schema_of: str = "", run: Run | None = None) -> None:
        token = cluster.token(address)
        self.address, self.opened = address, time.monotonic()
        self.input, self.output = bytearray(), bytearray()
        self.silent_s = 0.0  # the time spent waiting since the node's last bytes
        self.has_drained = True  # no input was waiting at some time since a reader's last heartbeat
        self.socket = cluster.connect(address, by_role=True)
        self.socket.setblocking(False)
        self.selector = selectors.DefaultSelector()
        self.selector.register(self.socket, selectors.EVENT_READ)
        connections.add(self)
        try:
            self.send(1, pb.number(1, 1) + pb.text(2, "python") + pb.text(3, token) + pb.number(4, history)
                      + pb.number(5, True) + pb.number(6, reads) + pb.text(7, schema_of and "schema:" + schema_of)
                      + (pb.number(10, run.number) + pb.number(11, run.stored) if run and not history else b""))
            welcome = self.receive(1, min(cluster.timeout, CONNECT_S))
            if welcome is None:
                hint = "; is this the port for events? An HTTP port is written http://HOST:PORT"
                raise TimeoutError("no answer" + ("" if cluster.accepted else hint))
        except BaseException:
            self.close()
            raise
        self.frame_bytes_max: int = dict(welcome)[4]
        self.batch_events_max: int = dict(welcome)[5]
        self.compares_rows = bool(dict(welcome).get(14))
        self.schema: str = dict(welcome).get(8, b"").decode()
        self.epoch: int = dict(welcome).get(10, 0)
        self.freshness: bytes = dict(welcome).get(13, b"")  # only for a connection that reads
        names = [dict(pb.fields(value)) for field, value in welcome if field == 7]
        self.types: dict[int, str] = {name[1]: name[2].decode() for name in names}
        cluster.types_may_be_old = self.types_may_be_old = bool(dict(welcome).get(16))
        cluster.asked_types = cluster.asked_types[0], self.type_numbers()  # an older answer no longer counts
        cluster.accepted.add((history, reads))
        cluster.is_refusal_logged = False

    def type_numbers(self) -> dict[str, int]:
        return {name.lower(): number for number, name in self.types.items()}

    def close(self) -> None:
        connections.discard(self)
        self.selector.close()
        self.socket.close()

    def finish(self, seconds: float) -> Exception | None:
        """Lets the node read all that was sent: a socket that is closed with unread input resets its connection.

        Returns the reason if the node may not have read everything.
        """
        until = time.monotonic() + seconds
        failure: Exception | None = EndOfInput("the node has closed the connection") if self.has_ended() else None
        try:
            self.socket.settimeout(seconds)
            if self.output:
                self.socket.sendall(self.output)
            socket.socket.shutdown(self.socket, socket.SHUT_WR)  # SSLSocket's own method would stop decrypting
        except OSError as e:
            failure = failure or e
        self.output.clear()
        try:
            self.socket.setblocking(False)
            while (left_s := until - time.monotonic()) > 0 and (frame := self.frame(left_s)) is not None:
                if error := dict(pb.fields(frame)).get(3):
                    return error_of(dict(pb.fields(error)), is_hello=False)
        except (EndOfInput, ssl.SSLError):  # TLS may object to the bare end of the stream
            return failure
        except (OSError, ValueError, TypeError) as e:
            return failure or e
        return failure or TimeoutError("the node does not answer")

    def has_ended(self) -> bool:
        """Has the node closed or reset the connection? While input is waiting, only Linux tells that."""
        try:
            if not hasattr(select, "POLLRDHUP"):
                return not socket.socket.recv(self.socket, 1, socket.MSG_PEEK)
            poll = select.poll()
            poll.register(self.socket, select.POLLRDHUP)
            return bool(poll.poll(0))
        except BlockingIOError:
            return False
        except (OSError, ValueError):
            return True

    def send(self, field: int, body: bytes) -> None:
        """Queues a ClientFrame, and never waits."""
        frame = pb.message(field, body)
        self.output += pb.varint(len(frame)) + frame
        self.flush()

    def tell_presence(self, ends: bool) -> None:
        """Says that all batches have their receipts. The next `receive` passes over the node's answer."""
        self.send(3, pb.number(2, 2 if ends else 1))

    def flush(self) -> None:
        with contextlib.suppress(OSError):  # if the connection has ended, reading will tell why
            while self.output:
                del self.output[:self.socket.send(self.output)]

    def limit_retransmission(self, seconds: float) -> None:
        limit_retransmission(self.socket, seconds)

    def is_broken(self) -> bool:
        """Has the connection been reset, or timed out? Reading would tell only after all buffered input."""
        try:
            self.socket.getpeername()
        except OSError:
            return True
        return False

    def final_error(self) -> Error | None:
        """The node's error at the end of a broken connection's input. All frames can still be received."""
        with contextlib.suppress(OSError):
            while data := self.socket.recv(1 << 18):
                self.input += data
        with contextlib.suppress(IndexError, ValueError, TypeError):
            size, at = pb.read_varint(self.input, 0)
            while at + size < len(self.input):
                size, at = pb.read_varint(self.input, at + size)
            body = dict(pb.fields(bytes(self.input[at:])))
            if 3 in body:
                return error_of(dict(pb.fields(body[3])), is_hello=False)
        return None

    def receive(self, field: int, seconds: float,
                read: Callable[[bytes], list[tuple[int, Any]]] = pb.fields) -> list[tuple[int, Any]] | None:
        """The fields of the next ServerFrame of this kind, or None if the node was silent for so long."""
        try:
            while (frame := self.frame(seconds)) is not None:
                body = dict(pb.fields(frame))
                if field in body:
                    return read(body[field])
                if 3 in body:
                    raise error_of(dict(pb.fields(body[3])), is_hello=field == 1)
        except (Error, OSError):
            raise
        except (ValueError, TypeError):
            raise ConnectionError("this is no port for events; an HTTP port is written http://HOST:PORT") from None
        return None

    def frame(self, seconds: float) -> bytes | None:
        while True:
            with contextlib.suppress(IndexError):
                size, at = pb.read_varint(self.input, 0)
                if size > FRAME_BYTES_MAX:
                    raise ValueError
                if at + size <= len(self.input):
                    frame = bytes(self.input[at:at + size])
                    del self.input[:at + size]
                    return frame
            self.flush()
            try:
                data = self.socket.recv(1 << 18)
            except (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError):
                self.has_drained = True
                self.selector.modify(self.socket, selectors.EVENT_READ | (selectors.EVENT_WRITE if self.output else 0))
                if not self.selector.select(seconds):
                    self.silent_s += seconds
                    return None
                continue
            if not data:
                raise EndOfInput("the node has closed the connection")
            self.input += data
            self.silent_s = 0.0


def limit_retransmission(connected: socket.socket, seconds: float) -> None:
    """On Linux, breaks the connection if the node's machine does not confirm output for so long. 0: the default."""
    with contextlib.suppress(AttributeError, OSError):
        connected.setsockopt(socket.IPPROTO_TCP, getattr(socket, "TCP_USER_TIMEOUT"), int(seconds * 1000))


def close_inherited() -> None:
    """Closes a forked child's copies. They would keep a crashed parent's connections open, and its shares held."""
    for connection in list(connections):
        with contextlib.suppress(OSError):  # a fork does not copy a kqueue
            connection.socket.close()
            connection.close()


# A sending thread would import this codec at its first connect. A child that is forked meanwhile could never import it.
codecs.lookup("idna")
connections: weakref.WeakSet[Connection | HttpConnection] = weakref.WeakSet()
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=close_inherited)


class Pool:
    """Keeps a connection between two calls that send. Any thread may use it."""

    def __init__(self) -> None:
        self.idle: dict[tuple[int, bool], Connection] = {}  # by process, since a fork must not share them
        self.runs: dict[int, Run] = {}

    def run(self) -> Run:
        return self.runs.get(os.getpid()) or self.runs.setdefault(os.getpid(), Run())

    def get(self, history: bool) -> Connection | None:
        kept = self.idle.pop((os.getpid(), history), None)
        if kept and time.monotonic() - kept.opened > REUSE_S:
            kept.close()
            return None
        return kept

    def put(self, history: bool, used: Connection | None) -> None:
        if used and used is not self.idle.setdefault((os.getpid(), history), used):
            used.close()

    def close(self) -> None:
        for key in list(self.idle):
            if kept := self.idle.pop(key, None):
                if key == (os.getpid(), False) and self.run().stored:
                    kept.tell_presence(ends=True)
                kept.close()


def error_of(fields: dict[int, Any], is_hello: bool) -> Error:
    code = fields.get(1, 0)
    kind = ERRORS.get(UNAUTHENTICATED if is_hello and code == TOKEN_EXPIRED else code, UnavailableError)
    error = kind(fields.get(2, b"").decode(errors="replace"))
    if isinstance(error, (RollbackError, RetentionError)):
        error.position = fields.get(4, b"").decode()
    return error
