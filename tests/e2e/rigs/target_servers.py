"""target_servers.py - servers on loopback for rules to deliver to. Each one keeps what it gets, can be told to
misbehave, and ends with its `with` block.

    Certificates  a CA with a certificate for the servers, and one for a client
    Webhook       Python's HTTP server, with TLS if asked
    Smtp          aiosmtpd, with TLS from the start, with STARTTLS, or with neither
    Nats          nats-server with one stream; Nkey makes keys and credentials for it
    Kafka         librdkafka's mock cluster; KafkaGate puts TLS and SASL in front of it
    Scripted      any TCP server: a function for each connection
    Distance      a relay that delays TCP or UDP, and can cut connections
"""
import asyncio
import base64
import binascii
import collections
import contextlib
import ctypes
import email
import email.policy
import glob
import hashlib
import hmac
import http.server
import json
import logging
import os
import queue
import re
import shutil
import socket
import ssl
import struct
import subprocess
import tempfile
import threading
import time
import warnings

import pytest

from sluice_node import WAIT_S, WORK, at_end, expect, free_port, sanitizer, wait_until


class Server:
    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        raise NotImplementedError


def background(function, *args):
    thread = threading.Thread(target=function, args=args, daemon=True)
    thread.start()
    return thread


class Certificates:
    """Files ca.crt, server.crt, server.key, client.crt and client.key in a directory. The client's certificate is from
    an intermediate CA, which only its own file has."""

    def __init__(self, names="DNS:localhost,IP:127.0.0.1"):
        def signed(by, is_ca="FALSE"):
            return ["-CA", self.path(by + ".crt"), "-CAkey", self.path(by + ".key"), "-addext",
                    "basicConstraints=critical,CA:" + is_ca]

        self.directory = tempfile.mkdtemp(dir=WORK)
        self.ca = self.path("ca.crt")
        signs = ["-addext", "keyUsage=critical,keyCertSign"]  # Python 3.13 refuses an authority without it.
        for name, more in (("ca", signs), ("server", signed("ca") + ["-addext", "subjectAltName=" + names]),
                           ("middle", signed("ca", "TRUE") + signs), ("client", signed("middle"))):
            subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                            "-subj", "/CN=test " + name, "-days", "2", "-out", self.path(name + ".crt"),
                            "-keyout", self.path(name + ".key"), *more], check=True, capture_output=True)
        with open(self.path("client.crt"), "ab") as chain, open(self.path("middle.crt"), "rb") as middle:
            chain.write(middle.read())

    def path(self, name):
        return os.path.join(self.directory, name)

    def context(self, mutual=False):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.path("server.crt"), self.path("server.key"))
        if mutual:
            context.verify_mode = ssl.CERT_REQUIRED
            context.load_verify_locations(self.ca)
        return context


class Refusing(Server):
    """A port that refuses connections, and that nobody else can take."""

    def __init__(self):
        self.socket = socket.socket()
        self.socket.bind(("127.0.0.1", 0))
        self.port = self.socket.getsockname()[1]

    def close(self):
        self.socket.close()


def never(connection):
    """For Scripted: reads until the client leaves."""
    while connection.recv(65536):
        pass


class Scripted(Refusing):
    """Calls serve(connection) for each connection, and closes it then."""

    def __init__(self, serve):
        super().__init__()
        self.connections = []
        self.socket.listen(64)
        self.thread = background(self.accept, serve)

    def accept(self, serve):
        def one(connection):
            with connection:
                try:
                    serve(connection)
                except OSError:
                    pass
        while True:
            try:
                connection, _ = self.socket.accept()
            except OSError:
                return
            self.connections.append(connection)
            background(one, connection)

    def close(self):
        for s in [self.socket] + self.connections:
            try:
                s.shutdown(socket.SHUT_RDWR)
            except OSError:
                pass
        self.thread.join()
        super().close()


def carry(receive, send, seconds):
    """Passes on what receive() returns, so much later, up to and with its first b""."""
    line = queue.SimpleQueue()

    def deliver():
        with contextlib.suppress(OSError):
            while True:
                due, data = line.get()
                time.sleep(max(0, due - time.monotonic()))  # the delay is the subject
                send(data)
                if not data:
                    return

    thread, data = background(deliver), True
    while data:
        data = b""
        with contextlib.suppress(OSError):
            data = receive()
        line.put((time.monotonic() + seconds, data))
    thread.join()


class Distance(Scripted):
    """Makes the server at the port `to` a round trip of `ms` away. With `cut`, a connection ends when the client has
    sent so many bytes."""

    def __init__(self, to, ms, cut=None):
        self.to, self.seconds, self.cut = to, ms / 2000, cut
        super().__init__(self.serve)

    def serve(self, client):
        def sender(s):
            s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            return lambda data: s.sendall(data) if data else s.shutdown(socket.SHUT_WR)

        def receive():
            nonlocal left
            data = client.recv(min(left, 65536)) if left else b""
            left -= len(data)
            return data

        left = self.cut or 1 << 62
        with socket.create_connection(("127.0.0.1", self.to)) as server:
            back = background(carry, lambda: server.recv(65536), sender(client), self.seconds)
            carry(receive, sender(server), self.seconds)
            back.join()


class UdpDistance(Server):
    """The same for the datagrams of one client at a time."""

    def __init__(self, to, ms):
        self.front, self.back = socket.socket(type=socket.SOCK_DGRAM), socket.socket(type=socket.SOCK_DGRAM)
        self.front.bind(("127.0.0.1", 0))
        self.back.connect(("127.0.0.1", to))
        self.port, self.client = self.front.getsockname()[1], None
        self.threads = [
            background(carry, self.receive, lambda data: data and self.back.send(data), ms / 2000),
            background(carry, lambda: self.back.recv(65536), lambda data: data and self.front.sendto(data, self.client),
                       ms / 2000)]

    def receive(self):
        data, self.client = self.front.recvfrom(65536)
        return data

    def close(self):
        for s, thread in zip((self.front, self.back), self.threads):
            with contextlib.suppress(OSError):
                s.shutdown(socket.SHUT_RD)  # wakes the reader, also of a socket that is not connected
            thread.join()
            s.close()


# --- HTTP -----------------------------------------------------------------------------------------

Request = collections.namedtuple("Request", "path headers body connection")


class Webhook(Server):
    """`requests` has what came. Each request takes the first of `script`, or else `answer`. An answer is a status;
    (status, headers); bytes to send as they are; "cut"; "never"; or a function of the request that returns one of
    these, and may wait."""

    def __init__(self, tls=None, port=0):
        self.requests, self.script, self.answer = [], collections.deque(), 200
        self.closed = threading.Event()
        hook = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"
            disable_nagle_algorithm = True

            def do_POST(self):
                length = int(self.headers["Content-Length"])
                request = Request(self.path, self.headers, self.rfile.read(length), self.client_address)
                if len(request.body) < length:
                    return
                answer = hook.script.popleft() if hook.script else hook.answer
                hook.requests.append(request)
                answer = answer(request) if callable(answer) else answer
                if answer == "never":
                    hook.closed.wait()
                if answer in ("never", "cut"):
                    self.close_connection = True
                elif isinstance(answer, bytes):
                    self.wfile.write(answer)
                else:
                    status, headers = answer if isinstance(answer, tuple) else (answer, {})
                    self.send_response(status)
                    for name, value in {"Content-Length": "0", **headers}.items():
                        self.send_header(name, value)
                    self.end_headers()

            def log_message(self, *_):
                pass

        class Quiet(http.server.ThreadingHTTPServer):
            request_queue_size = 256

            def handle_error(self, *_):
                pass

        self.server = Quiet(("127.0.0.1", port), Handler)
        if tls:
            self.server.socket = tls.wrap_socket(self.server.socket, server_side=True, do_handshake_on_connect=False)
        self.port = self.server.server_address[1]
        self.url = "%s://127.0.0.1:%d/hook" % ("https" if tls else "http", self.port)
        background(self.server.serve_forever, 0.02)

    def events(self):
        """The JSON objects of all requests, those of batches one by one."""
        bodies = [json.loads(request.body) for request in list(self.requests)]
        return [event for body in bodies for event in (body if isinstance(body, list) else [body])]

    def close(self):
        self.closed.set()
        self.server.shutdown()
        self.server.server_close()


# --- mail -----------------------------------------------------------------------------------------

Mail = collections.namedtuple("Mail", "sender recipients raw message tls")


class Smtp(Server):
    """`mails` has what came. Each one is answered with the first of `script`: a line, "cut" or "never". Recipients at
    unknown.example.org are refused. With `login`, a pair of user and password, nobody else may send. A greeting needs
    a full name or an address, as RFC 5321 says; `greetings` has them."""

    def __init__(self, tls=None, starttls=False, login=None):
        from aiosmtpd import smtp
        logging.getLogger("mail.log").disabled = True
        warnings.filterwarnings("ignore", module="aiosmtpd")
        self.mails, self.greetings, self.script = [], [], collections.deque()
        self.loop = asyncio.new_event_loop()
        self.loop.set_exception_handler(lambda *_: None)

        def authenticate(server, session, envelope, mechanism, data):
            return smtp.AuthResult(success=(data.login.decode(), data.password.decode()) == login, handled=False)

        def protocol():
            return smtp.SMTP(self, hostname="localhost", tls_context=tls if starttls else None, loop=self.loop,
                             authenticator=authenticate, auth_required=bool(login), auth_require_tls=starttls)

        self.server = self.loop.run_until_complete(
            self.loop.create_server(protocol, "127.0.0.1", 0, ssl=None if starttls else tls))
        self.port = self.server.sockets[0].getsockname()[1]
        self.url = "%s://127.0.0.1:%d" % ("smtps" if tls and not starttls else "smtp", self.port)
        self.thread = background(self.loop.run_forever)

    async def handle_EHLO(self, server, session, envelope, name, answers):
        self.greetings.append(name)
        if not re.fullmatch(r"[a-z0-9-]+(\.[a-z0-9-]+)+|\[([0-9.]+|IPv6:[0-9a-f:]+)\]", name, re.IGNORECASE):
            return ["504 5.5.2 a greeting needs a full name"]
        session.host_name = name
        return answers

    async def handle_HELO(self, server, session, envelope, name):
        return (await self.handle_EHLO(server, session, envelope, name, ["250 localhost"]))[0]

    async def handle_RCPT(self, server, session, envelope, address, options):
        if address.endswith("@unknown.example.org"):
            return "550 no such user"
        envelope.rcpt_tos.append(address)
        return "250 OK"

    async def handle_DATA(self, server, session, envelope):
        answer = self.script.popleft() if self.script else "250 OK"
        self.mails.append(Mail(envelope.mail_from, envelope.rcpt_tos, envelope.content,
                               email.message_from_bytes(envelope.content, policy=email.policy.default),
                               server.transport.get_extra_info("ssl_object") is not None))
        if answer == "cut":
            server.transport.abort()
        if answer == "never":
            await asyncio.Event().wait()
        return answer

    def close(self):
        async def end():
            self.server.close()
            for task in asyncio.all_tasks() - {asyncio.current_task()}:
                task.cancel()
            await asyncio.sleep(0)
        asyncio.run_coroutine_threadsafe(end(), self.loop).result()
        self.loop.call_soon_threadsafe(self.loop.stop)
        self.thread.join()


# --- NATS -----------------------------------------------------------------------------------------

Message = collections.namedtuple("Message", "subject headers body")  # Kafka's subject is the key


def base64url(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


class Nkey:
    """The key of an operator, an account or a user of NATS: `kind` is O, A or U."""

    def __init__(self, kind="U"):
        from cryptography.hazmat.primitives import serialization
        from cryptography.hazmat.primitives.asymmetric import ed25519

        def text(data):
            return base64.b32encode(data + struct.pack("<H", binascii.crc_hqx(data, 0))).decode().rstrip("=")

        seed, letter = os.urandom(32), ord(kind) - ord("A")
        self.key = ed25519.Ed25519PrivateKey.from_private_bytes(seed)
        self.seed = text(struct.pack(">H", (ord("S") - ord("A")) << 11 | letter << 6) + seed)
        self.public = text(bytes([letter << 3]) + self.key.public_key().public_bytes(serialization.Encoding.Raw,
                                                                                     serialization.PublicFormat.Raw))

    def jwt(self, subject, **nats):
        parts = ({"typ": "JWT", "alg": "ed25519-nkey"},
                 {"iss": self.public, "sub": subject.public, "iat": int(time.time()), "nats": {"version": 2, **nats}})
        signed = ".".join(base64url(json.dumps(part).encode()) for part in parts)
        return signed + "." + base64url(self.key.sign(signed.encode()))

    def user_jwt(self, user):
        return self.jwt(user, type="user", subs=-1, data=-1, payload=-1)

    def creds(self, user):
        """The file with which a user of this account logs in."""
        return "\n".join("-----BEGIN %s-----\n%s\n------END %s------\n" % (name, text, name) for name, text in
                         (("NATS USER JWT", self.user_jwt(user)), ("USER NKEY SEED", user.seed)))


def operator_config(account):
    operator, system = Nkey("O"), Nkey("A")
    limits = dict.fromkeys(("subs", "data", "payload", "conn", "mem_storage", "disk_storage", "streams"), -1)
    return {"operator": operator.jwt(operator, type="operator"), "system_account": system.public, "resolver": "MEMORY",
            "resolver_preload": {system.public: operator.jwt(system, type="account"),
                                 account.public: operator.jwt(account, type="account", limits=limits)}}


class Nats(Server):
    """Its stream takes the subjects events.>; `stream` has more of the stream's configuration. It lets in the user
    `nkey`, or all users of `account`. `limits` are the server's for JetStream. A client without a login may not
    publish to the subject `denied`."""

    def __init__(self, certificates=None, login=None, token=None, nkey=None, account=None, limits=None, denied=None,
                 **stream):
        self.home = tempfile.mkdtemp(dir=WORK)
        self.certificates, self.port = certificates, free_port()
        self.hello = {"verbose": False, "headers": True, "no_responders": True}
        config = {"listen": "127.0.0.1:%d" % self.port, "jetstream": {"store_dir": self.home, "limits": limits or {}},
                  "ports_file_dir": self.home, "authorization": {"timeout": int(WAIT_S)}}
        if certificates:
            config["tls"] = {"cert_file": certificates.path("server.crt"), "key_file": certificates.path("server.key"),
                             "ca_file": certificates.ca, "verify": True, "timeout": int(WAIT_S)}
        if login:
            config["authorization"].update(user=login[0], password=login[1])
            self.hello.update({"user": login[0], "pass": login[1]})
        if token:
            config["authorization"]["token"] = self.hello["auth_token"] = token
        if denied:
            config["authorization"]["users"] = [{"user": "owner", "password": "owner"},
                                                {"user": "guest", "permissions": {"publish": {"deny": [denied]}}}]
            config["no_auth_user"] = "guest"
            self.hello.update({"user": "owner", "pass": "owner"})
        self.nkey = Nkey() if account else nkey
        if nkey:
            config["authorization"]["users"] = [{"nkey": nkey.public}]
            self.hello["nkey"] = nkey.public
        if account:
            config.update(operator_config(account))
            self.hello["jwt"] = account.user_jwt(self.nkey)
        with open(os.path.join(self.home, "config"), "w", encoding="utf-8") as f:
            json.dump(config, f, indent=1)
        self.start()
        self.url = "%s://127.0.0.1:%d" % ("tls" if certificates else "nats", self.port)
        answer = self.ask([("STREAM.CREATE.events", {"name": "events", "subjects": ["events.>"],
                                                     "duplicate_window": 3600 * 10**9, **stream})])[0]
        expect("error" not in answer, answer)

    def start(self):
        """Again on the same port, with the same stream."""
        program = shutil.which("nats-server", path=os.environ["PATH"] + ":/usr/sbin") or "nats-server"
        self.process = subprocess.Popen([program, "-c", os.path.join(self.home, "config")], stderr=subprocess.DEVNULL)
        at_end(self.close)

        def listens():
            expect(self.process.poll() is None, "nats-server has ended")
            return glob.glob("%s/*_%d.ports" % (self.home, self.process.pid))
        wait_until(listens, "nats-server listens")

    def ask(self, requests):
        """The answers of JetStream's API to pairs of subject and JSON."""
        s = socket.create_connection(("127.0.0.1", self.port), WAIT_S)
        info = json.loads(s.makefile("rb").readline().removeprefix(b"INFO"))
        if self.nkey:
            self.hello["sig"] = base64url(self.nkey.key.sign(info["nonce"].encode()))
        if self.certificates:
            context = ssl.create_default_context(cafile=self.certificates.ca)
            context.load_cert_chain(self.certificates.path("client.crt"), self.certificates.path("client.key"))
            s = context.wrap_socket(s, server_hostname="localhost")
        answers = []
        with s, s.makefile("rb") as f:
            s.sendall(b"CONNECT %s\r\nSUB answer 1\r\n" % json.dumps(self.hello).encode())
            for subject, body in requests:
                data = json.dumps(body).encode()
                s.sendall(b"PUB $JS.API.%s answer %d\r\n%s\r\n" % (subject.encode(), len(data), data))
                while not (line := f.readline()).startswith(b"MSG"):
                    expect(line.startswith((b"PING", b"INFO")), "nats-server says", line)
                    s.sendall(b"PONG\r\n" if line.startswith(b"PING") else b"")
                answers.append(json.loads(f.read(int(line.split()[-1]) + 2)))
        return answers

    def count(self):
        return self.ask([("STREAM.INFO.events", {})])[0]["state"]["last_seq"]

    def messages(self):
        out = []
        for answer in self.ask([("STREAM.MSG.GET.events", {"seq": n + 1}) for n in range(self.count())]):
            m = answer["message"]
            lines = base64.b64decode(m["hdrs"]).decode().split("\r\n")[1:]
            out.append(Message(m["subject"], dict(line.split(": ", 1) for line in lines if line),
                               base64.b64decode(m.get("data", ""))))
        return out

    def close(self):
        self.process.kill()
        self.process.wait()


# --- Kafka ----------------------------------------------------------------------------------------


class KafkaMessage(ctypes.Structure):
    _fields_ = [("err", ctypes.c_int), ("rkt", ctypes.c_void_p), ("partition", ctypes.c_int32),
                ("payload", ctypes.c_void_p), ("len", ctypes.c_size_t), ("key", ctypes.c_void_p),
                ("key_len", ctypes.c_size_t)]


class Kafka(Server):
    """Has the topic `events`. Broker i + 1 leads partition i."""

    PRODUCE = 0
    TOO_LARGE, NOT_LEADER, NOT_ENOUGH_REPLICAS, NOT_AUTHORIZED, CUT = 10, 6, 19, 29, -195

    def __init__(self, brokers=1):
        if sanitizer() == "tsan":
            pytest.skip("librdkafka starts its threads with thrd_create(), and such a thread crashes under TSan")
        self.library, self.partitions = ctypes.CDLL("librdkafka.so.1"), brokers
        self.handle = self.client(0, {})
        self.cluster = self.pointer("mock_cluster_new", self.handle, brokers)
        self.address = ctypes.string_at(self.pointer("mock_cluster_bootstraps", self.cluster)).decode()
        self.ports = [int(address.rsplit(":", 1)[1]) for address in self.address.split(",")]
        self.mock("topic_create", b"events", brokers, 1)
        for i in range(brokers):
            self.mock("partition_set_leader", b"events", i, i + 1)

    def call(self, name, *args, result=ctypes.c_int):
        function = getattr(self.library, "rd_kafka_" + name)
        function.restype = result
        return function(*args)

    def pointer(self, name, *args):
        return ctypes.c_void_p(self.call(name, *args, result=ctypes.c_void_p))

    def mock(self, name, *args):
        """Calls rd_kafka_mock_NAME(), like broker_set_down or broker_set_rtt."""
        self.call("mock_" + name, self.cluster, *args)

    def client(self, kind, settings):
        conf = self.pointer("conf_new")
        for name, value in {"log_level": "0", **settings}.items():
            expect(self.call("conf_set", conf, name.encode(), value.encode(), None, ctypes.c_size_t(0)) == 0, name)
        return self.pointer("new", kind, conf, None, ctypes.c_size_t(0))

    def fail_next(self, *errors):
        """The next requests to produce get these errors, one each; 0 is none."""
        self.mock("push_request_errors_array", self.PRODUCE, ctypes.c_size_t(len(errors)),
                  (ctypes.c_int * len(errors))(*errors))

    def message(self, pointer):
        m = KafkaMessage.from_address(pointer.value)
        headers, found = ctypes.c_void_p(), {}
        name, value, size = ctypes.c_char_p(), ctypes.c_void_p(), ctypes.c_size_t()
        self.call("message_headers", pointer, ctypes.byref(headers))
        while headers and self.call("header_get_all", headers, ctypes.c_size_t(len(found)), ctypes.byref(name),
                                    ctypes.byref(value), ctypes.byref(size)) == 0:
            found[(name.value or b"").decode()] = ctypes.string_at(value, size.value).decode()
        return Message(ctypes.string_at(m.key, m.key_len).decode(), found, ctypes.string_at(m.payload, m.len))

    def messages(self):
        """Those of the topic, partition by partition."""
        consumer = self.client(1, {"bootstrap.servers": self.address, "enable.partition.eof": "true",
                                   "fetch.wait.max.ms": "5"})
        topic, out = self.pointer("topic_new", consumer, b"events", None), []
        for partition in range(self.partitions):
            self.call("consume_start", topic, partition, ctypes.c_int64(0))
            error = 0
            while error != -191:  # the end of the partition
                pointer = self.pointer("consume", topic, partition, int(WAIT_S * 1000))
                expect(pointer.value, "the mock cluster does not answer")
                error = KafkaMessage.from_address(pointer.value).err
                out += [] if error else [self.message(pointer)]
                self.call("message_destroy", pointer)
            self.call("consume_stop", topic, partition)
        self.call("topic_destroy", topic)
        self.call("destroy", consumer)
        return out

    def close(self):
        self.call("mock_cluster_destroy", self.cluster)
        self.call("destroy", self.handle)


def plain_login(user, password):
    """A login is a generator: it gets each message of the client, and yields (error, answer, has logged in)."""
    message = yield
    known = message == ("\0%s\0%s" % (user, password)).encode()
    yield b"" if known else b"no login with " + message.rsplit(b"\0", 1)[1], b"", known


def scram_login(user, password, digest, lenient):
    """The server's side of RFC 5802. A lenient one, like Kafka 3.9, only checks how the client's last nonce ends."""
    salt, first = b"pepper", (yield).removeprefix(b"n,,")
    name, nonce = (field[2:] for field in first.split(b","))
    challenge = b"r=%sours,s=%s,i=4096" % (nonce, base64.b64encode(salt))
    last, proof = (yield b"", challenge, False).rsplit(b",p=", 1)
    salted, said = hashlib.pbkdf2_hmac(digest, password.encode(), salt, 4096), b",".join((first, challenge, last))
    key = hmac.digest(salted, b"Client Key", digest)
    signature = hmac.digest(hashlib.new(digest, key).digest(), said, digest)
    echo = last.removeprefix(b"c=biws,r=")
    if (name != user.encode() or base64.b64decode(proof) != bytes(a ^ b for a, b in zip(key, signature)) or
            not (echo.endswith(nonce + b"ours") if lenient else echo == nonce + b"ours")):
        yield b"no login", b"", False
    yield b"", b"v=" + base64.b64encode(hmac.digest(hmac.digest(salted, b"Server Key", digest), said, digest)), True


class KafkaGate(Scripted):
    """The mock cluster has neither TLS nor SASL. This has both, with one mechanism, for a cluster of one broker,
    and puts `announced`, at first its own port, into the broker's answers. The broker refuses each request
    that has `poison` in it."""

    VERSIONS, HANDSHAKE, AUTHENTICATE = 18, 17, 36

    def __init__(self, kafka, tls, login, poison=None, mechanism="PLAIN", lenient=False):
        self.mechanism, self.lenient = mechanism, lenient
        self.kafka, self.behind, self.tls, self.login, self.poison = kafka, kafka.ports[0], tls, login, poison
        super().__init__(self.serve)
        self.announced = self.port

    def serve(self, connection):
        def frame(f):
            head = f.read(4)
            if len(head) < 4:
                raise ConnectionError
            return f.read(struct.unpack(">i", head)[0])

        with self.tls.wrap_socket(connection.dup(), server_side=True) as client, \
                socket.create_connection(("127.0.0.1", self.behind)) as broker:
            requests, answers, known = client.makefile("rb"), broker.makefile("rb"), False
            login = (plain_login(*self.login) if self.mechanism == "PLAIN" else
                     scram_login(*self.login, "sha" + self.mechanism[-3:], self.lenient))
            next(login)
            while True:
                request = frame(requests)
                kind, answer = struct.unpack(">h", request[:2])[0], request[4:8]
                if kind == self.HANDSHAKE:
                    answer += struct.pack(">hih", 0, 1, len(self.mechanism)) + self.mechanism.encode()
                elif kind == self.AUTHENTICATE:
                    behind_client_id = 10 + struct.unpack(">h", request[8:10])[0]
                    words, said, known = login.send(request[behind_client_id + 4:])
                    answer += struct.pack(">hh", 58 if words else 0, len(words)) + words
                    answer += struct.pack(">i", len(said)) + said
                elif known or kind == self.VERSIONS:
                    if self.poison and self.poison in request:
                        self.kafka.fail_next(Kafka.TOO_LARGE)
                    broker.sendall(struct.pack(">i", len(request)) + request)
                    answer = frame(answers).replace(b"127.0.0.1" + struct.pack(">i", self.behind),
                                                    b"127.0.0.1" + struct.pack(">i", self.announced))
                else:
                    return
                if kind == self.VERSIONS and answer[4:6] == bytes(2):
                    more = struct.pack(">i6h", struct.unpack(">i", answer[6:10])[0] + 2, self.HANDSHAKE, 0, 1,
                                       self.AUTHENTICATE, 0, 0)
                    answer = answer[:6] + more + answer[10:]
                client.sendall(struct.pack(">i", len(answer)) + answer)
