"""sluice_node.py - what the end-to-end tests in Python share: a node in a temporary directory, and
clients of it that have no line in common with ours.

Everything is spoken with protobuf's own library, from classes that protoc makes of the .proto files when
a test starts. Only one thing is changed in them: EventResponse.event is read as bytes, so that what the
log holds can be compared byte by byte with what was sent.

SLUICE_BIN names the build directory (default build/release), SLUICE_MODE is quick or full. SLUICE_SEED repeats
the choices of a run, not its timing. pytest runs the tests: see tests/conftest.py.
"""
import atexit
import contextlib
import ctypes
import json
import os
import random
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
import traceback
import zlib

if os.path.basename(sys.argv[0]).startswith("test_"):  # it would run no case, and exit with 0
    sys.exit("pytest runs this file: /usr/bin/python3 -m pytest " + sys.argv[0])

ROOT = os.path.abspath(os.path.join(os.path.dirname(__file__), "../../.."))
BIN = os.path.join(ROOT, os.environ.get("SLUICE_BIN", "build/release"))
FULL = os.environ.get("SLUICE_MODE", "quick") == "full"
SEED = int(os.environ.get("SLUICE_SEED", time.time_ns() % 100000))
WORK = tempfile.mkdtemp(prefix="sluice-e2e.", dir=os.environ.get("TMPDIR", "/tmp"))
# Sanitizers and busy machines are slow; nothing that works comes near these.
WAIT_S = 60.0
SETTLES_S = 10.0  # for so long after a node's start, the others may not have heard from it yet
MESSAGES = ("event", "wire", "rule", "entry", "node", "admin")
SANITIZER = re.compile(r"(ERROR|WARNING): \w+Sanitizer|: runtime error: ")
# How a command fails that may succeed when it is given again.
PASSING = (" in time", "no answer", "does not answer", "another node leads now", "does not have the log yet")
# tests/run.sh gives each of the tests that run at once a range of its own.
PORT_FIRST, PORT_LAST = map(int, os.environ.get("SLUICE_PORTS", "10000-31999").split("-"))
CLONE_NEWNS = 0x20000
nodes: list = []
retries: list[str] = []  # the reason of each
unawaited: dict = {}  # the processes of nodes, unless a test has waited for their end
endings = contextlib.ExitStack()
at_end = endings.callback  # at_end(function, *arguments): when the file's last case is over, and its nodes are gone


def end_all():
    """Leaves no process, and nothing in WORK."""
    for node in nodes:
        if node.process:
            node.kill()
    nodes.clear()
    unawaited.clear()
    endings.close()
    for entry in os.scandir(WORK):
        if entry.is_dir(follow_symlinks=False):
            shutil.rmtree(entry.path, ignore_errors=True)
        else:
            os.remove(entry.path)


atexit.register(shutil.rmtree, WORK, ignore_errors=True)
atexit.register(end_all)


def last_words(of):
    """The last lines of those nodes that have been started."""
    text = ""
    for node in [n for n in of if n.process and os.path.exists(n.log)]:
        code = node.process.poll()
        text += "--- %s %s; its last words:\n%s" % (node.home, "runs" if code is None else "ended with %d" % code,
                                                    node.stderr(20 if code else 8))
    return text


def where_it_hangs(frame):
    return "ended from outside, at:\n" + "".join(traceback.format_stack(frame)[-6:]) + last_words(nodes)


def give_up(_, frame):
    sys.exit(where_it_hangs(frame))


signal.signal(signal.SIGTERM, give_up)


def make_messages():
    """The generated modules event_pb2, wire_pb2, admin_pb2. Not in the package sluice, which is
    the client's."""
    source, target = os.path.join(WORK, "in"), os.path.join(WORK, "py")
    os.makedirs(os.path.join(source, "sluice_pb"))
    os.makedirs(target)
    for name in MESSAGES:
        with open(os.path.join(ROOT, "proto/sluice/v1", name + ".proto"), encoding="utf-8") as f:
            text = f.read().replace('import "sluice/v1/', 'import "sluice_pb/')
        if name == "admin":
            text, event = text.replace('import "sluice_pb/event.proto";', ""), text
            text = text.replace("  Event event = 1; ", "  bytes event = 1; ")
            text = text.replace("  repeated Event events = 5; ", "  repeated bytes events = 5; ")
            assert event.count("  Event event = 1; ") == 1, "EventResponse has changed"
        with open(os.path.join(source, "sluice_pb", name + ".proto"), "w", encoding="utf-8") as f:
            f.write(text)
    subprocess.run(["protoc", "-I", source, "--python_out", target]
                   + ["sluice_pb/%s.proto" % n for n in MESSAGES], check=True)
    sys.path.insert(0, target)
    from sluice_pb import admin_pb2, event_pb2, wire_pb2
    return event_pb2, wire_pb2, admin_pb2


ev, wire, admin = make_messages()


class Failed(Exception):
    """An expectation that did not hold."""


def expect(condition, *what):
    __tracebackhide__ = True
    if not condition:
        raise Failed(" ".join(str(w) for w in what))


def expect_equal(got, wanted, what):
    __tracebackhide__ = True
    if got != wanted:
        raise Failed("%s: got %r, wanted %r" % (what, got, wanted))


def sanitizer() -> str:
    """The one that the programs under test are built with: "asan", "tsan" or ""."""
    libraries = subprocess.run(["ldd", os.path.join(BIN, "sluiced")], capture_output=True, text=True, check=True).stdout
    return next((name for name in ("asan", "tsan") if "lib" + name in libraries), "")


def wait_until(condition, what, seconds=WAIT_S):
    """Returns the first true value of condition()."""
    until = time.monotonic() + seconds
    while True:
        value = condition()
        if value:
            return value
        if time.monotonic() > until:
            raise Failed("not within %d s: %s" % (seconds, what))
        time.sleep(0.02)


def own_mounts():
    """From now on, whatever this process mounts ends with it. Raises OSError where that cannot be."""
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNS) != 0:
        raise OSError(ctypes.get_errno(), "no mount namespace: " + os.strerror(ctypes.get_errno()))
    if subprocess.run(["mount", "--make-rprivate", "/"], stderr=subprocess.DEVNULL, check=False).returncode != 0:
        raise OSError("the mounts cannot be made private")


def mount_tmpfs(place, size):
    """Mounts a small file system until the file's last case is over. Skips the case where this process may not."""
    done = subprocess.run(["mount", "-t", "tmpfs", "-o", "size=" + size, "tmpfs", place], capture_output=True,
                          check=False)
    if done.returncode != 0:
        import pytest  # benchmarks use this file, too, and need no pytest
        pytest.skip("this process may not mount a file system")
    at_end(subprocess.run, ["umount", "-l", place], check=False)


def has_ipv6():
    """A container may lack even ::1."""
    try:
        with socket.socket(socket.AF_INET6) as s:
            s.bind(("::1", 0))
        return True
    except OSError:
        return False


LOOPBACKS = [(socket.AF_INET, "127.0.0.1")] + ([(socket.AF_INET6, "::1")] if has_ipv6() else [])
given = set()


def free_port():
    """A port that TCP and UDP, IPv4 and IPv6 are free to use, and that nobody was given before: who was may be
    about to start, or dead and about to come back."""
    for _ in range(100):
        port = random.randint(PORT_FIRST, PORT_LAST)
        if port in given:
            continue
        sockets = []
        try:
            for family, host in LOOPBACKS:
                for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
                    s = socket.socket(family, kind)
                    sockets.append(s)
                    s.bind((host, port))
            given.add(port)
            return port
        except OSError:
            continue
        finally:
            for s in sockets:
                s.close()
    raise Failed("no free port")


# --- protobuf's wire format, by hand, for what the library would not write ------------------------


def varint(n):
    out = b""
    while n >= 0x80:
        out += bytes([n & 0x7F | 0x80])
        n >>= 7
    return out + bytes([n])


def field(number, data):
    """A length-delimited field."""
    return varint(number << 3 | 2) + varint(len(data)) + data


def number_field(number, value):
    return varint(number << 3) + varint(value)


def fields_of(data):
    """The top-level fields of a message, each as its bytes. In another order they are the same message."""
    at, out = 0, []

    def read():
        nonlocal at
        value = shift = 0
        while True:
            byte = data[at]
            value |= (byte & 0x7F) << shift
            at, shift = at + 1, shift + 7
            if byte < 0x80:
                return value

    while at < len(data):
        begin, kind = at, read() & 7
        if kind == 0:
            read()
        else:
            size = {1: 8, 5: 4}.get(kind) or read()  # which moves on, too
            at += size
        out.append(data[begin:at])
    return out


def batch_bytes(events, seq=0, receipt=False, producer=""):
    out = b"".join(field(1, e) for e in events)
    if producer:
        out += field(2, producer.encode())
    if seq:
        out += number_field(3, seq)
    return out + (number_field(4, 1) if receipt else b"")


def client_frame(tag, body):
    inner = field(tag, body)
    return varint(len(inner)) + inner


def batch_frame(events, request, durability=0):
    return client_frame(2, number_field(1, request) + field(2, batch_bytes(events)) +
                        (number_field(3, durability) if durability else b""))


# --- events ---------------------------------------------------------------------------------------


venue_owners: dict[str, object] = {}


def venue_of(source):
    """Each source has its own venue, so that no query takes its trades for copies of another source's."""
    number = zlib.crc32(os.fsencode(source))
    short = "XNAS" if source == "feed" else "X%03X" % (number % 4096)
    return short if venue_owners.setdefault(short, source) == source else "X%08X" % number


def trade(source, ident, n=0, padding=0, when=None):
    """A serialized trade. n makes its bytes differ, padding makes it longer."""
    e = ev.Event(type=ev.TRADE, source=source, id=ident, symbol="SYM%d" % (n % 50),
                 timestamp_ns=when or time.time_ns())
    e.trade.price, e.trade.price_scale = 1875000 + n, 4
    e.trade.size, e.trade.venue, e.trade.sequence = 100 + n % 900, venue_of(source), n
    while padding > 0:
        e.attributes["pad%d" % padding] = "x" * min(padding, 120)
        padding -= 120
    return e.SerializeToString()


def event_key(raw):
    e = ev.Event.FromString(raw)
    return e.source, e.id


# --- a node ---------------------------------------------------------------------------------------


def yaml_of(tree, depth=0):
    lines = []
    for key, value in tree.items():
        if isinstance(value, dict):
            lines.append("%s%s:\n%s" % ("  " * depth, key, yaml_of(value, depth + 1)))
        else:
            lines.append("%s%s: %s\n" % ("  " * depth, key, value))
    return "".join(lines)


def read_proc(name):
    """It is empty if the process has ended."""
    try:
        with open("/proc/" + name, encoding="ascii", errors="replace") as f:
            return f.read()
    except (FileNotFoundError, ProcessLookupError):
        return ""


def relay_is_busy(pid):
    """One that has not run yet still has the daemon's name."""
    return re.match(r"\d+ \(sluice(d|-relay)\) [RD]", read_proc(pid + "/stat")) is not None


class Node:
    """sluiced with a directory and a port of its own. Settings have two underscores for a dot: ingest__workers=2.

    name  of its directory in WORK, or a whole path
    peer  its address for the other nodes, if it is made to be a member of a cluster
    net   the network namespace that it runs in
    kept  it runs in its directory, with the configuration that is there, whose paths are relative
    """

    binaries = BIN  # of the daemon; another release's, if a test says so
    wrap: tuple = ()  # the words before the daemon's command when a `with` starts it

    def __init__(self, name="node", number=1, peer=None, host="127.0.0.1", port=None, net=None, kept=False, **settings):
        self.number, self.peer, self.host, self.net, self.kept = number, peer, host, net, kept
        self.home = os.path.join(WORK, name)
        self.data = os.path.join(self.home, "data")
        self.port = port or free_port()
        self.process = None
        self.socket = os.path.join(self.home, "admin.sock")
        self.relays = []
        self.config = os.path.join(self.home, "sluiced.yaml")
        os.makedirs(self.home, exist_ok=True)
        if not kept:
            keys = {"data.dir": self.data, "admin.socket": self.socket, "ingest.port": self.port}
            keys.update({k.replace("__", "."): v for k, v in settings.items()})
            self.configure(keys)
        nodes.append(self)

    def __enter__(self):
        self.start(self.wrap)
        return self

    def __exit__(self, kind, *_):
        if self.process.poll() is None:
            (self.kill if kind else self.stop)()

    @property
    def place(self):
        return "%d=%s" % (self.number, self.peer)

    @property
    def log(self):
        """The path of its stderr, once the relay process has written all that the node has said."""
        self.find_relays()
        wait_until(lambda: not any(map(relay_is_busy, self.relays)), "the relay has written its lines")
        return os.path.join(self.home, "stderr")

    def find_relays(self):
        if self.process:
            self.relays = read_proc("{0}/task/{0}/children".format(self.process.pid)).split() or self.relays

    @property
    def process(self):
        return self.current

    @process.setter
    def process(self, process):
        self.current, self.paused, self.disturbed = process, False, time.monotonic()
        if process:
            unawaited[process] = self

    def configure(self, keys):
        tree = {}
        for key, value in keys.items():
            at = tree
            for part in key.split(".")[:-1]:
                at = at.setdefault(part, {})
            at[key.split(".")[-1]] = value
        self.keys = keys
        with open(self.config, "w", encoding="utf-8") as f:
            f.write(yaml_of(tree))

    def launch(self, wrap=()):
        """Starts the process without waiting for it to serve."""
        command = [*wrap, os.path.join(self.binaries, "sluiced"), "--config",
                   os.path.basename(self.config) if self.kept else self.config]
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(command, stderr=log, stdout=log, stdin=subprocess.DEVNULL,
                                            cwd=self.home if self.kept else None, preexec_fn=self.net and self.net.join)

    def start(self, wrap=()):
        self.launch(wrap)
        wait_until(self.serves, "the node serves")

    def serves(self):
        """A node alone has to lead; a member of a cluster may have any of the usual roles."""
        code = self.process.poll()
        if code is not None:
            raise Failed("sluiced ended with %s when it should start:\n%s" % (code, self.stderr()))
        try:
            return self.status().role in (("leader", "follower", "waiting") if self.peer else ("leader",))
        except (OSError, EOFError):
            return False

    def answers(self):
        """Can it be asked, whatever it says of itself?"""
        try:
            return self.status().role != ""
        except (OSError, EOFError):
            return False

    def runs(self):
        """Is it there and not paused?"""
        return self.process is not None and self.process.poll() is None and not self.paused

    def pause(self):
        """Until it has really stopped."""
        def stopped():
            with open("/proc/%d/stat" % self.process.pid, encoding="ascii") as f:
                return f.read().rsplit(")", 1)[1].split()[0] == "T"
        self.paused = True
        self.process.send_signal(signal.SIGSTOP)
        wait_until(stopped, "node %d is stopped" % self.number)

    def resume(self):
        self.process.send_signal(signal.SIGCONT)
        self.paused, self.disturbed = False, time.monotonic()

    def said(self):
        """How much it has said so far: for heard()."""
        return os.path.getsize(self.log) if os.path.exists(self.log) else 0

    def heard(self, words, since=0):
        """Waits for a line with these words after what it had said then."""
        def there():
            with open(self.log, encoding="utf-8", errors="replace") as f:
                f.seek(since)
                return words in f.read()
        wait_until(there, "node %d says %r" % (self.number, words))

    def stderr(self, last=20):
        """Its last lines. A sanitizer's report is longer than that, and its beginning says what is wrong."""
        with open(self.log, encoding="utf-8", errors="replace") as f:
            lines = f.readlines()
        report = next((i for i, line in enumerate(lines[:-last]) if SANITIZER.search(line)), None)
        return "".join(lines[-last:] if report is None else lines[report:report + max(last, 40)])

    def ended(self, seconds=WAIT_S):
        unawaited.pop(self.process, None)
        try:
            return self.process.wait(seconds)
        except subprocess.TimeoutExpired:
            raise Failed("sluiced goes on; its last words:\n" + self.stderr()) from None

    def stop(self):
        self.process.send_signal(signal.SIGTERM)
        expect_equal(self.ended(), 0, "exit code after SIGTERM; last words:\n" + self.stderr())

    def kill(self):
        self.find_relays()
        self.process.kill()
        self.process.wait()

    # What a user has.
    def cli(self, *args, code=0, text=None):
        done = subprocess.run([os.path.join(BIN, "sluice"), *args], capture_output=True, timeout=300,
                              env=dict(os.environ, SLUICE_SOCKET=self.socket), input=text or b"")
        if code is not None and done.returncode != code:
            raise Failed("sluice %s: exit %d, wanted %d\n%s%s" % (
                " ".join(args), done.returncode, code, done.stdout[-2000:].decode(errors="replace"),
                done.stderr[-2000:].decode(errors="replace")))
        return done

    def insist(self, *args, text=None, also=(), despite=None):
        """Gives a command again, as an operator would, while it fails with the words of PASSING or `also`, and
        Attempt knows a reason for that."""
        def done():
            attempt = Attempt(self, despite)
            answer = self.cli(*args, code=None, text=text)
            if answer.returncode == 0:
                return answer
            said = answer.stderr.decode(errors="replace").strip()
            failure = "sluice %s: exit %d: %s" % (" ".join(args), answer.returncode, said[-2000:])
            expect(any(words in said.rpartition("\n")[2] for words in PASSING + tuple(also)), failure)
            attempt.has_failed(failure)
            return None
        return wait_until(done, "sluice " + " ".join(args))

    def json(self, *args, code=0):
        """The exit codes of `status` and `book` have to agree with what they print."""
        if code == 0 and (args == ("status",) or args[0] == "book"):
            done = self.cli(*args, "--json", code=None)
            expect(done.stdout, "sluice", *args, "prints nothing:", done.stderr)
            answer = json.loads(done.stdout)
            is_bad = "doubtful" in answer.get("attributes", {}) or any(
                p["severity"] == "critical" for p in answer.get("problems", []))
            expect_equal(done.returncode, int(is_bad), "the exit code beside %s" % done.stdout[-2000:])
            return answer
        return json.loads(self.cli(*args, "--json", code=code).stdout)

    def stream(self, **more):
        return Stream(self.port, host=self.host, **more)

    def cluster_status(self):
        """As JSON, healthy or not."""
        return json.loads(self.cli("cluster", "status", "--json", code=None).stdout)

    def ledger(self):
        """The account, once nothing is in flight; fails when it does not balance."""
        def quiet():
            done = self.cli("ledger", "--json", code=None)
            account = json.loads(done.stdout)
            if account["events"]["total"]["inFlight"] != 0:
                return None
            return done.returncode, account
        code, account = wait_until(quiet, "nothing is in flight")
        expect(code == 0 and account["balances"], "the ledger does not balance:",
               json.dumps(account, indent=1))
        return account

    def verify(self):
        done = self.cli("log", "verify", self.data, "--json", code=None)
        expect(done.returncode == 0, "sluice log verify finds problems: exit", done.returncode,
               done.stdout[-3000:].decode(), done.stderr[-1000:].decode())
        return json.loads(done.stdout)

    # The admin socket, directly.
    def ask(self, request, timeout=WAIT_S):
        """Yields the AdminResponses to a request."""
        with socket.socket(socket.AF_UNIX) as s:
            s.settimeout(timeout)
            s.connect(self.socket)
            data = request.SerializeToString()
            s.sendall(varint(len(data)) + data)
            yield from (admin.AdminResponse.FromString(f) for f in frames(s))

    def status(self, timeout=WAIT_S):
        for response in self.ask(admin.AdminRequest(status=admin.StatusRequest()), timeout):
            expect(not response.error, response.error)
            return response.status
        raise EOFError

    def jobs(self) -> list:
        return [item.job for item in self.status_items() if item.HasField("job")]

    def status_notes(self) -> list[str]:
        return [item.note.text for item in self.status_items() if item.HasField("note")]

    def status_items(self) -> list:
        request, items = admin.AdminRequest(status_page=admin.StatusPageRequest()), []
        with socket.socket(socket.AF_UNIX) as s:
            s.settimeout(WAIT_S)
            s.connect(self.socket)
            responses = frames(s)
            while True:
                s.sendall(varint(request.ByteSize()) + request.SerializeToString())
                response = admin.AdminResponse.FromString(next(responses))
                expect(not response.error, response.error)
                items += response.status_page.items
                if response.status_page.next == 0:
                    return items
                request.status_page.first = response.status_page.next

    def tail(self, first=1, **more):
        """Yields (index, slot, stored bytes) of what is committed now."""
        request = admin.AdminRequest(tail=admin.TailRequest(from_index=first, **more))
        for response in self.ask(request):
            expect(not response.error, "tail:", response.error)
            if response.HasField("event"):
                yield response.event.index, response.event.slot, response.event.event
            if response.done:
                return
        raise Failed("tail ended early")

    # Datagrams, and the program in the driver.
    def xdp(self):
        """sluice xdp status"""
        return self.json("xdp", "status")

    def interface(self, name):
        return next(i for i in self.xdp()["interfaces"] if i["name"] == name)

    def set(self, key, value):
        """A setting, by the admin socket: quicker than the CLI. Returns the log's index."""
        for response in self.ask(admin.AdminRequest(setting_set=admin.SettingSetRequest(key=key, value=value))):
            expect(not response.error, key, value, response.error)
            return response.setting.index
        raise EOFError

    def policy_test(self, datagram, source, shadow=False):
        request = admin.PolicyTestRequest(datagram=datagram, shadow=shadow, **{"from": source})
        for response in self.ask(admin.AdminRequest(policy_test=request)):
            expect(not response.error, response.error)
            return response.policy_test
        raise EOFError

    def look(self):
        """(datagrams seen, drops by reason, events committed) now, or None while something is under way."""
        for r in self.ask(admin.AdminRequest(ledger=admin.LedgerRequest())):
            expect(not r.error, r.error)
            a = r.ledger
            if a.total.in_flight or a.xdp.ring_waiting:
                return None
            return a.datagrams_seen, {d.reason: d.count for d in a.drops if d.count}, a.total.committed
        raise EOFError

    def settled(self, n):
        """look(), once n datagrams are decided. Exact: more is wrong too."""
        def there():
            now = self.look()
            return now if now and now[0] >= n else None
        try:
            now = wait_until(there, "%d datagrams are accounted for" % n, 30)
        except Failed as e:
            raise Failed("%s\nledger: %s\nxdp: %s" % (e, json.dumps(self.json("ledger", code=None)),
                                                      json.dumps(self.json("xdp", "status", code=None)))) from None
        expect_equal(now[0], n, "datagrams seen; drops %s, committed %d" % now[1:])
        return now

    def seen(self, n):
        """The ledger, once n datagrams are decided and nothing is in flight."""
        self.settled(n)
        account = self.ledger()
        expect_equal(account["datagrams"]["seen"], n, "datagrams seen; " + json.dumps(account))
        self.consistent(account)
        return account

    def consistent(self, account):
        """Every sum that can be made of what is at rest."""
        d = account["datagrams"]
        expect_equal(d["seen"], d["delivered"] + sum(d["drops"].values()), "datagrams seen")
        if "xdp" not in account:
            return
        x, status = account["xdp"], self.xdp()
        expect(status["balances"], "xdp status balances")
        expect_equal(x["arrived"], x["dropped"] + x["redirected"] + x["passed"], "arrived in the driver")
        expect_equal(x["dropped"], sum(x["drops"].values()), "dropped in the driver")
        rings = x["rings"]
        expect_equal(x["redirected"], rings["taken"] + rings["full"] + rings["waiting"], "redirected")
        expect(rings["agree"], "rings agree", x)
        expect_equal(d["drops"]["fill_empty"], 0, "datagrams for which the driver had no frame")


def frames(s):
    """Yields the delimited frames that arrive on a socket, until its end."""
    data, start = b"", 0
    while True:
        size = shift = 0
        at, whole = start, False
        while at < len(data) and not whole:
            size |= (data[at] & 0x7F) << shift
            shift += 7
            whole = data[at] < 0x80
            at += 1
        if whole and len(data) >= at + size:
            start = at + size
            yield data[at:start]
            continue
        more = s.recv(1 << 18)
        if not more:
            if start < len(data):
                raise Failed("the stream ends inside a frame")
            return
        data, start = data[start:] + more, 0


class Attempt:
    """One try of a request to a node. Only a reason allows another one, so that a retry hides no fault.

    despite  the fault that the test has planted, in a few words; None: there is none
    """

    def __init__(self, node, despite):
        self.node, self.despite = node, despite
        self.before = self.look()

    def look(self):
        """The node's status; None for a node that is alone, where there are no elections."""
        if self.node is None or self.node.peer is None or self.despite:
            return None
        try:
            return self.node.status()
        except (OSError, EOFError):
            return None

    def reason(self):
        if self.despite:
            return "the test has planted a fault: " + self.despite
        now = self.look()
        if self.before is None or now is None:
            return None
        if now.term != self.before.term:
            return "a new term has begun"
        if any(s.leader == 0 or s.role not in ("leader", "follower") for s in (self.before, now)):
            return "the node had no leader"
        members = [n for n in nodes if n.peer and n.process]
        if any(not n.runs() for n in members):
            return "the test has ended or paused a node"
        if any(time.monotonic() - n.disturbed < SETTLES_S for n in members):
            return "the test has just started or resumed a node"
        return None

    def has_failed(self, failure):
        """Fails the test, unless there is a reason to try again."""
        reason = self.reason()
        expect(reason, failure, "\nNothing explains this, so it is not tried again.")
        retries.append(reason)


def stored(port, events, despite=None, **more):
    """Sends a batch, and returns its receipt. A refused one is sent again only if Attempt knows a reason."""
    node = next((n for n in reversed(nodes) if n.port == port), None)

    def receipt():
        attempt = Attempt(node, despite)
        with Stream(port, **more) as s:
            r = s.batch(events)
        if r.refused == 0:
            return r
        attempt.has_failed("%d events are refused: %s" % (
            r.refused, ", ".join(sorted({wire.Reason.Name(x.reason) for x in r.exceptions}))))
        return None
    return wait_until(receipt, "the events are stored")


def stored_again(port, events):
    """stored(), for events whose first copies are archived. A node refuses them while it waits for the bucket."""
    return stored(port, events, despite="the first copies of the events are only in the bucket")


class Stream:
    """A TCP client; over TLS with a context of Python's."""

    durability = 0  # of its batches: the types' floors

    def __init__(self, port, host="127.0.0.1", hello=True, producer="e2e", timeout=WAIT_S, tls=None,
                 durability=0):
        self.durability = durability
        self.s = socket.create_connection((host, port), timeout)
        self.s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls:
            try:
                self.s = tls.wrap_socket(self.s, server_hostname=host)
            except OSError:
                self.s.close()
                raise
        self.frames = frames(self.s)
        self.requests = 0
        self.welcome = None
        if hello:
            self.send(client_frame(1, wire.Hello(protocol=1, producer=producer).SerializeToString()))
            frame = self.next()
            expect(frame is not None and frame.HasField("welcome"), "a welcome after hello, got", frame)
            self.welcome = frame.welcome

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        self.s.close()

    def send(self, data):
        self.s.sendall(data)

    def next(self):
        """The next ServerFrame, None at the end of the stream."""
        for data in self.frames:
            return wire.ServerFrame.FromString(data)
        return None

    def send_batch(self, events):
        self.requests += 1
        self.send(batch_frame(events, self.requests, self.durability))
        return self.requests

    def receipt(self):
        frame = self.next()
        expect(frame is not None and frame.HasField("receipt"), "a receipt, got", frame)
        return frame.receipt

    def batch(self, events):
        request = self.send_batch(events)
        r = self.receipt()
        expect_equal(r.request, request, "the receipt's request")
        check_receipt(r, len(events))
        return r


def check_receipt(r, n):
    """What must hold in every receipt that is not truncated."""
    expect_equal(r.accepted + r.duplicates + r.refused, n, "events that the receipt accounts for")
    positions = [x.position for x in r.exceptions]
    expect(positions == sorted(set(positions)) and all(p < n for p in positions),
           "positions of exceptions:", positions)
    if [x.reason for x in r.exceptions] == [wire.REGION_UNREACHABLE] and r.refused == n:
        return  # one stands for all
    expect_equal(len(positions), r.duplicates + r.refused, "exceptions")
    expect_equal(sum(x.reason == wire.DUPLICATE for x in r.exceptions), r.duplicates, "duplicates")
    expect((r.index > 0) == (r.accepted > 0), "an index if and only if something was accepted:", r)
    if r.accepted:
        expect(r.durability in (wire.QUORUM, wire.REGION, wire.DEGRADED) and r.epoch > 0 and r.term >> 20 == r.epoch,
               "durability, epoch and term:", r)


def places(r, n):
    """Per position: (index, slot, how), how being 'new', 'duplicate' or the reason's number."""
    out, slot = [None] * n, r.first_slot
    for x in r.exceptions:
        if x.reason == wire.DUPLICATE:
            out[x.position] = (x.first.index, x.first.slot, "duplicate")
        else:
            out[x.position] = (0, 0, x.reason)
    for i in range(n):
        if out[i] is None:
            out[i] = (r.index, slot, "new")
            slot += 1
    return out


def only_reason(r):
    """The reasons of a receipt in which nothing was accepted."""
    expect_equal(r.accepted, 0, "accepted")
    return {wire.Reason.Name(x.reason) for x in r.exceptions}


def none_has_failed():
    """The others of a cluster go on without a node that has failed, so a test may not notice it."""
    for process in [p for p in unawaited if p.poll() is not None]:
        node = unawaited.pop(process)
        expect(process.returncode in (0, -signal.SIGKILL),
               "%s has ended with %d by itself:\n%s" % (node.home, process.returncode, node.stderr()))
