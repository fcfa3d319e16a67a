#!/usr/bin/python3
"""regions.py - the second half of the demo, as root: six nodes in two regions, each with a network, a veth and
an XDP program of its own. A planned switchover under load; then the active region is cut off, goes on alone, and
vanishes without closing its connections; the other one goes on by one command; the lost one comes back and gives what
it had. A consumer and a UDP feed run through the outage, and neither is restarted.

    regions.py BIN_DIR WORK_DIR        started by demo.sh, in namespaces that end with it

Each step prints what it took, and which receipts hold. Exit 0 only if every receipt for both regions holds at its
place all the while, and in the end every receipt there ever was; if what a failover took away is exactly what the
orphans have; if the consumer has every event of its sources, and the log every datagram of the feed, exactly once;
and if all ledgers balance. DEMO_KEEP=1 leaves it up, and ends with its pages' addresses.
"""
import json
import os
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterable
from typing import Any, NamedTuple, TypeVar

BIN, WORK = sys.argv[1], os.path.join(sys.argv[2], "regions")
HERE = os.path.dirname(os.path.abspath(__file__))
NODES, PORT, PEER = range(1, 7), 7400, 7401
ONE, TWO = (1, 2, 3), (4, 5, 6)
begun = time.monotonic()
wrong: list[str] = []
children: list[subprocess.Popen[bytes]] = []
T = TypeVar("T")
Place = tuple[bytes, ...]  # index and slot


class Position(NamedTuple):
    epoch: int
    record: int
    slot: int

    @staticmethod
    def parse(text: str) -> "Position":
        return Position(*map(int, text.split("-")))


def section(text: str) -> None:
    print("\n== " + text, flush=True)


def say(text: str) -> None:
    print("  " + text, flush=True)


def oops(text: str) -> None:
    wrong.append(text)
    say("WRONG: " + text)


def expect(is_so: bool, text: str) -> None:
    if not is_so:
        oops(text)


def run(*words: str) -> str:
    done = subprocess.run(words, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise SystemExit("demo: %s: %s" % (" ".join(words), done.stderr.strip() or done.stdout.strip()))
    return done.stdout


def wait_for(what: str, is_so: Callable[[], T | None], seconds: float = 60) -> T:
    until = time.monotonic() + seconds
    while time.monotonic() < until:
        found = is_so()
        if found:
            return found
        time.sleep(0.02)
    raise SystemExit("demo: not within %d s: %s" % (seconds, what))


def child(*words: str, **how: Any) -> subprocess.Popen[bytes]:
    """Ends with us."""
    process = subprocess.Popen(("setpriv", "--pdeathsig", "KILL", "--") + words, stdin=subprocess.DEVNULL, **how)
    children.append(process)
    return process


# --- networks and nodes -------------------------------------------------------------------------------------


class Node:
    def __init__(self, number: int) -> None:
        self.number, self.address = number, "10.79.0.%d" % number
        self.region = 1 if number in ONE else 2
        self.dir = os.path.join(WORK, "node%d" % number)
        self.process: subprocess.Popen[bytes] | None = None
        self.net = child("unshare", "--net", "sleep", "infinity")
        self.inside = ("nsenter", "--target", str(self.net.pid), "--net")
        ours = os.readlink("/proc/self/ns/net")
        wait_for("a network", lambda: os.readlink("/proc/%d/ns/net" % self.net.pid) != ours)
        run("ip", "link", "add", "n%d" % number, "type", "veth", "peer", "name", "eth0", "netns", str(self.net.pid))
        run("ip", "link", "set", "n%d" % number, "master", "br0", "up")
        run(*self.inside, "ip", "link", "set", "lo", "up")
        run(*self.inside, "ip", "addr", "add", self.address + "/24", "dev", "eth0")
        run(*self.inside, "ip", "link", "set", "eth0", "up")
        os.mkdir(self.dir)
        run(os.path.join(BIN, "sluice"), "cert", "create-node", "--id", str(number), "--host", self.address, "--dir",
            WORK)
        with open(self.dir + "/sluiced.yaml", "w", encoding="utf-8") as f:
            f.write("""node: {id: %d, region: %d, zone: rack%d}
data: {dir: %s/data}
ledger: {save_ms: 100}
log: {segment_bytes: 16MiB}
dedupe: {memory_bytes_max: 64MiB}
peer: {listen: "%s:%d"}
tls: {ca: %s/ca.crt, cert: %s/node-%d.crt, key: %s/node-%d.key}
http: {listen: "127.0.0.1:7480"}
ingest:
  address: [%s]
  port: %d
  insecure: true
  udp: {allow: [10.79.0.0/24]}
  tcp: {tls: true}
  xdp: {mode: native, interfaces: [eth0]}
""" % (number, self.region, number, self.dir, self.address, PEER, WORK, WORK, number, WORK, number, self.address, PORT))

    def start(self) -> None:
        with open(self.dir + "/log", "ab") as log:
            self.process = child(*self.inside, os.path.join(BIN, "sluiced"), "--config", self.dir + "/sluiced.yaml",
                                 stdout=log, stderr=log)

    def answers(self) -> bool:
        assert self.process
        if self.process.poll() is not None:
            with open(self.dir + "/log", encoding="utf-8") as f:
                raise SystemExit("demo: node %d has ended: %s" % (self.number, f.readlines()[-1]))
        return self.ask("status", wanted=None).returncode == 0

    def kill(self) -> None:
        assert self.process
        self.process.kill()
        self.process.wait()

    def ask(self, *words: str, wanted: int | None = 0) -> subprocess.CompletedProcess[str]:
        done = subprocess.run([os.path.join(BIN, "sluice"), *words], capture_output=True, text=True, check=False,
                              env=dict(os.environ, SLUICE_SOCKET=self.dir + "/data/admin.sock"))
        if wanted is not None and done.returncode != wanted:
            raise SystemExit("demo: sluice %s at node %d: %s" % (" ".join(words), self.number, done.stderr.strip()))
        return done

    def json(self, *words: str) -> Any:
        return json.loads(self.ask(*words, "--json", wanted=None).stdout)

    def lists(self, problem: str) -> bool:
        return problem in self.json("cluster", "status")["codes"]

    def cut(self, off: bool = True) -> None:
        """From everybody: its port at the switch."""
        run("ip", "link", "set", "n%d" % self.number, "down" if off else "up")


def region(number: int) -> list[Node]:
    return [n for n in nodes if n.region == number]


def partition(on: bool) -> None:
    """Drops all packets between the regions. Producers and consumers still reach both."""
    for n in nodes:
        for other in region(3 - n.region):
            run(*n.inside, "ip", "route", "add" if on else "del", "blackhole", other.address)


def all_answer(some: Iterable[Node]) -> None:
    for n in some:
        wait_for("node %d answers" % n.number, n.answers)


def together() -> None:
    """All nodes have the same log, and nothing is under way."""
    def same() -> bool:
        s = [n.json("status") for n in nodes]
        return len({(x["lastIndex"], x["appliedIndex"], x["digest"]) for x in s}) == 1 and \
            s[0]["lastIndex"] == s[0]["appliedIndex"]
    wait_for("all nodes have the same log", same)


# --- producers and consumers --------------------------------------------------------------------------------


def over_tls(to: list[Node]) -> list[str]:
    """The options with which `sluice send` reaches these nodes."""
    return ["--address", ",".join("%s:%d" % (n.address, PORT) for n in to), "--ca", WORK + "/ca.crt",
            "--cert", WORK + "/producer-demo.crt", "--key", WORK + "/producer-demo.key"]


def receipts_in(file: str) -> dict[bytes, Place]:
    """{id: place}"""
    with open(file, "rb") as f:
        lines = f.read().split(b"\n")[:-1]
    return {ident: (index, slot) for ident, index, slot, reason in (x.split() for x in lines)
            if reason in (b"ACCEPTED", b"DUPLICATE")}


class Sender:
    """`sluice send` over TLS, to one node or to several by their order; its receipts are in a file."""

    def __init__(self, name: str, to: list[Node], durability: str = "quorum", rate: int = 2000) -> None:
        self.name, self.file = name, os.path.join(WORK, name + ".receipts")
        self.durability = durability
        self.gap = 0.0
        self.process = child(
            os.path.join(BIN, "sluice"), "send", "--generate", "0", "--rate", str(rate), "--batch", "20", "--source",
            name, "--durability", durability, "--give-up", "0", "--retry", "600", "--quiet", "--receipts-file",
            self.file, *over_tls(to), stdout=subprocess.DEVNULL, stderr=open(os.path.join(WORK, name + ".err"), "wb"))
        threading.Thread(target=self.watch, daemon=True).start()

    def size(self) -> int:
        return os.path.getsize(self.file) if os.path.exists(self.file) else 0

    def watch(self) -> None:
        """The longest time without a receipt."""
        last, since = 0, time.monotonic()
        while True:
            size, now = self.size(), time.monotonic()
            self.gap = max(self.gap, now - since)
            if size != last:
                last, since = size, now
            time.sleep(0.002)

    def more(self, n: int = 2000) -> None:
        before = self.size()
        wait_for("receipts for %s" % self.name, lambda: self.size() > before + n * 20)

    def receipts(self) -> dict[bytes, Place]:
        return receipts_in(self.file)

    def stop(self) -> None:
        self.process.send_signal(signal.SIGINT)
        self.process.wait()


class Feed:
    """Plain datagrams to one node, with one event each. They have no ids, get no receipts, and are never resent."""
    name = "udp-feed"

    def __init__(self, to: Node) -> None:
        self.sent = 0
        # With --time-from, each event has a different time, which identifies it in the log.
        self.process = child(
            os.path.join(BIN, "sluice"), "send", "--udp", "--generate", "0", "--no-ids", "--rate", "50", "--source",
            self.name, "--time-from", str(time.time_ns()), "--address", "%s:%d" % (to.address, PORT), "--quiet",
            "--json-summary", stdout=subprocess.PIPE)

    def stop(self) -> None:
        self.process.send_signal(signal.SIGINT)
        self.sent = json.loads(self.process.communicate()[0])["batches"]
        expect(self.process.returncode == 0, "the UDP feed has failed")

    def check(self, node: Node) -> None:
        times = [event_time for _, event_time in events_of(node, [self.name])]
        distinct = len(set(times))
        say("the UDP feed: %d datagrams were sent, %d are stored, %d are missing, %d are repeated" %
            (self.sent, len(times), self.sent - distinct, len(times) - distinct))
        expect(self.sent == len(times) == distinct, "the feed's datagrams are not stored exactly once")


class Consumer:
    """consumer.py, which begins at the first of the nodes. `held` has the positions of the events that it keeps."""

    def __init__(self, sources: list[str], at: list[Node]) -> None:
        self.sources = sources
        self.held: list[Position] = []
        self.undone = 0
        file = os.path.join(WORK, "consumer.out")
        with open(file, "wb") as out:
            self.process = child(sys.executable, "-B", os.path.join(HERE, "consumer.py"), WORK, ",".join(sources),
                                 *["%s:%d" % (n.address, PORT) for n in at], stdout=out,
                                 env=dict(os.environ, PYTHONPATH=os.path.join(HERE, "../../userspace/python")))
        self.output, self.partial_line = open(file, encoding="utf-8"), ""

    def last(self) -> Position:
        """Applies the consumer's new output to `held`, and returns the position of its last event."""
        if self.process.poll() is not None:
            raise SystemExit("demo: the consumer has ended")
        *lines, self.partial_line = (self.partial_line + self.output.read()).split("\n")
        for kind, text in map(str.split, lines):
            position = Position.parse(text)
            if kind == "event":
                self.held.append(position)
            while kind == "rollback" and self.held and self.held[-1] > position:
                self.held.pop()
                self.undone += 1
        return self.held[-1] if self.held else Position(0, 0, 0)

    def check(self, node: Node) -> None:
        stored = [position for position, _ in events_of(node, self.sources)]
        wait_for("the consumer catches up with node %d" % node.number, lambda: self.last() >= stored[-1])
        distinct = set(self.held)
        say("the consumer: the log has %d events of its sources, it holds %d, %d are missing, %d are repeated" %
            (len(stored), len(self.held), len(set(stored) - distinct), len(self.held) - len(distinct)))
        expect(self.held == stored, "the consumer does not hold exactly the log's events, in their order")


def events_of(node: Node, sources: list[str]) -> list[tuple[Position, str]]:
    """The position and the time of each event of these sources, in the order of the log."""
    lines = node.ask("tail", "--no-follow", *[word for s in sources for word in ("--source", s)]).stdout.splitlines()
    return [(Position.parse(words[0]), words[1]) for words in map(str.split, lines)]


def log_of(node: Node) -> dict[str, dict[bytes, Place]]:
    """{source: {id: place}}, of all events; one that is there twice is wrong."""
    tail = subprocess.Popen([os.path.join(BIN, "sluice"), "tail", "--from", "first", "--no-follow"],
                            stdout=subprocess.PIPE, stderr=subprocess.DEVNULL,
                            env=dict(os.environ, SLUICE_SOCKET=node.dir + "/data/admin.sock"))
    log: dict[str, dict[bytes, Place]] = {}
    twice = 0
    assert tail.stdout
    for line in tail.stdout:
        place, _, _, name = line.split(None, 4)[:4]
        source, ident = name.split(b"/", 1)
        ids = log.setdefault(source.decode(), {})
        twice += ident in ids
        ids[ident] = tuple(place.split(b"-")[1:])
    tail.wait()
    expect(twice == 0, "%d events are twice in the log of node %d" % (twice, node.number))
    return log


def check(node: Node, senders: list[Sender], what: str) -> dict[str, int]:
    """How many receipts hold. Of those for both regions all, at their places."""
    all_given, missing = {s.name: s.receipts() for s in senders}, {}
    log = log_of(node)
    for s in senders:
        there, given = log.get(s.name, {}), all_given[s.name]
        gone = [i for i in given if i not in there]
        moved = sum(1 for i, place in given.items() if i in there and there[i] != place)
        missing[s.name] = len(gone)
        say("%s: %-9s %8d receipts for %-6s  %8d hold at their place, %d elsewhere, %d are missing" %
            (what, s.name, len(given), s.durability, len(given) - len(gone) - moved, moved, len(gone)))
        if s.durability == "region":
            expect(not gone and not moved, "receipts for both regions do not hold")
    return missing


def ledgers(some: Iterable[Node]) -> None:
    for n in some:
        expect(n.ask("ledger", wanted=None).returncode == 0, "the ledger of node %d does not balance" % n.number)
    say("the ledgers of nodes %s balance" % ", ".join(str(n.number) for n in some))


# --- the story ----------------------------------------------------------------------------------------------

os.mkdir(WORK)
run("ip", "link", "set", "lo", "up")
run("ip", "link", "add", "br0", "type", "bridge", "mcast_snooping", "0", "stp_state", "0")
run("ip", "addr", "add", "10.79.0.254/24", "dev", "br0")
run("ip", "link", "set", "br0", "up")
run(os.path.join(BIN, "sluice"), "cert", "create-ca", "--dir", WORK)
for role in ("producer", "reader"):
    run(os.path.join(BIN, "sluice"), "cert", "create-client", "--role", role, "--name", "demo", "--dir", WORK)

section("Six nodes in two regions, each with a network and an XDP program of its own")
nodes = [Node(number) for number in NODES]
for node in nodes:
    node.start()
all_answer(nodes)
nodes[0].ask("cluster", "init", *["%d=%s:%d" % (n.number, n.address, PEER) for n in nodes])
wait_for("the cluster is healthy", lambda: nodes[0].ask("cluster", "status", wanted=None).returncode == 0)
nodes[0].ask("config", "set", "region.wait_ms", "30000")
for line in nodes[0].ask("cluster", "status").stdout.splitlines():
    say(line)
xdp = sum(1 for n in nodes if "native" in n.ask("status").stdout)
say("XDP in native mode at %d of 6 nodes" % xdp)
expect(xdp == 6, "XDP is not in native mode everywhere")

section("Events over TCP with receipts into both regions, over UDP into two nodes")
everywhere = [nodes[0], nodes[3], nodes[1], nodes[4], nodes[2], nodes[5]]
senders = [Sender("quorum-1", region(1)), Sender("quorum-2", region(2)),
           Sender("both-1", everywhere, "region"), Sender("both-2", everywhere[::-1], "region")]
udp = [child(os.path.join(BIN, "sluice"), "send", "--udp", "--generate", "100000", "--rate", "20000", "--batch", "10",
             "--source", "udp-%d" % n.number, "--run", "1", "--quiet", "--address", "%s:%d" % (n.address, PORT),
             stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) for n in (nodes[0], nodes[3])]
for s in senders:
    s.more()
for u in udp:
    expect(u.wait() == 0, "sluice send --udp failed")

section("A planned switchover under load: region 2 becomes the active one")
for s in senders:
    s.gap = 0.0
say(nodes[0].ask("cluster", "switchover", "--to", "2").stdout.strip())
for s in senders:
    s.more()
say("the longest wait for a receipt: " +
    ", ".join("%s %.0f ms" % (s.name, s.gap * 1000) for s in senders))

section("A UDP feed without ids or receipts goes to node 1; a consumer subscribes at node 4")
feed = Feed(nodes[0])
# The consumer leaves out the fast producers, because Python could not keep up with them on a busy machine.
consumer = Consumer([feed.name, "isolated"], everywhere[1:] + everywhere[:1])
wait_for("the consumer reads the feed", lambda: consumer.last().record)

section("Region 1 is cut off: region 2, the active one, goes on alone at a quorum")
partition(True)
senders[1].more(4000)
run(os.path.join(BIN, "sluice"), "send", "--generate", "100", "--source", "isolated", "--quiet",
    "--retry", "60", "--connect-timeout", "60", "--receipts-file", WORK + "/isolated.receipts",
    *over_tls(region(2)))
isolated_end = max(int(index) for index, _ in receipts_in(WORK + "/isolated.receipts").values())
wait_for("the consumer reads events that only region 2 has", lambda: consumer.last().record >= isolated_end)
say("the consumer reads 100 events that only region 2 has")
say("what is to be durable in both regions waits, and is not refused")

section("Region 2 vanishes without closing its connections: nobody commits events")
# The links go down first, so that no FIN or RST of the killed processes reaches anybody.
for n in region(2):
    n.cut()
for n in region(2):
    n.kill()
partition(False)
wait_for("node 1 queues datagrams", lambda: nodes[0].lists("datagrams_queued"))
say("the UDP feed continues, and node 1 queues its datagrams")
text = wait_for("region 1 can be asked",
                lambda: (lambda d: d.stdout if d.returncode == 0 else None)(
                    nodes[0].ask("cluster", "failover", "--to", "1", "--dry-run", wanted=None)))
for line in text.splitlines():
    say(line)

given = {s.name: s.receipts() for s in senders}  # nobody takes events now

section("sluice cluster failover --to 1 --yes")
asked = time.monotonic()
report = nodes[0].json("cluster", "failover", "--to", "1", "--yes", "--manifest", WORK + "/failover.pem")
say(report["result"])
senders[0].more(1)
say("writing again %.2f s after the command" % (time.monotonic() - asked))
senders[0].more(1000)
missing = check(nodes[0], senders, "before the lost region is back")
lost = sum(missing.values())
say("receipts at a quorum that the failover has taken away: %d; for both regions: 0" % lost)

section("sluice restore: the moment before the failover, from what is left of region 2")
# A receipt is on two of its three disks, so the longest log has them all.
longest = max(region(2), key=lambda n: int(n.json("log", "verify", n.dir + "/data")["lastIndex"]))
before = os.path.join(WORK, "before")
for line in nodes[0].ask("restore", "--from", longest.dir + "/data", "--to", before, "--verify").stdout.splitlines():
    say(line)
restored: set[tuple[str, bytes, Place]] = set()
for line in nodes[0].ask("query", "--dir", before, "--json").stdout.splitlines():
    event = json.loads(line)
    restored.add((event["source"], event["id"].encode(), tuple(event["ingestionId"].encode().split(b"-")[1:])))
for name, receipts in given.items():
    absent = sum((name, ident, place) not in restored for ident, place in receipts.items())
    say("%-9s %8d receipts from before the failover, %d are missing" % (name, len(receipts), absent))
    expect(absent == 0, "events are missing in the restored directory")

section("The consumer notices that node 4 is silent, and continues in region 1")
wait_for("the consumer reads in the new epoch", lambda: consumer.last().epoch == report["report"]["epoch"])
say("it was told to undo %d events that only region 2 had" % consumer.undone)
expect(consumer.undone > 0, "the consumer was not told of the events that the failover removed")

section("Region 2 is started again: it hears of the new epoch, sets aside what it had alone, and comes back")
back = time.monotonic()
for n in region(2):
    n.cut(False)
    n.start()
all_answer(region(2))
say(nodes[0].ask("cluster", "rejoin").stdout.strip() + ", %.1f s after the start" % (time.monotonic() - back))
files = nodes[0].json("cluster", "orphans")["orphans"]
for line in nodes[0].ask("cluster", "orphans").stdout.splitlines():
    say(line)
expect(lost <= max((f["events"] for f in files), default=0), "the orphans are fewer than what was lost")
nodes[0].json("cluster", "orphans", "--manifest", WORK + "/losses.pem")
manifest = nodes[0].json("cluster", "manifest", WORK + "/losses.pem", "--ca", WORK + "/ca.crt")
told = [end for end in manifest["manifest"]["losses"] if end["into"] == report["report"]["epoch"]]
gone = sum(end["events"] for end in told)
say("the loss manifest, signed by node %d: %d events were committed there, and are not in the log" %
    (manifest["signedBy"], gone))
expect(manifest["manifest"]["complete"], "the manifest is not of all members")
expect(lost <= gone, "more receipts were lost than the manifest says")
nodes[0].json("cluster", "manifest", WORK + "/failover.pem", "--ca", WORK + "/ca.crt")

section("sluice cluster reconcile")
put = nodes[0].json("cluster", "reconcile")
say(put["result"])
expect(put["accepted"] >= lost, "fewer events were put in again than were lost")
expect(put["conflicts"] == 0 and not put["silent"], "a conflict, or a silent node")
for s in senders:
    s.more()
for s in senders:
    s.stop()
feed.stop()
wait_for("node 1 has no events in flight", lambda: nodes[0].json("ledger")["events"]["total"]["inFlight"] == 0)
wait_for("the cluster is healthy", lambda: nodes[0].ask("cluster", "status", wanted=None).returncode == 0)
together()
for n in (nodes[0], nodes[4]):
    gone = check(n, senders, "node %d" % n.number)
    expect(sum(gone.values()) == 0, "receipts do not hold")
log = log_of(nodes[5])
for name in ("udp-1", "udp-4"):
    say("%s: %d of 100000 datagrams' events are in the log; UDP without receipts promises nothing" %
        (name, len(log.get(name, {}))))
feed.check(nodes[5])
consumer.check(nodes[5])
consumer.process.kill()
ledgers(nodes)

print("\n%.0f s. %s" % (time.monotonic() - begun, "Something is WRONG: see above." if wrong else
                        "Every receipt holds, and all accounts balance."), flush=True)
if os.environ.get("DEMO_KEEP") == "1" and not wrong:
    section("It stays up (DEMO_KEEP=1) until Ctrl-C. From another terminal, as root:")
    for n in nodes:
        say("export SLUICE_SOCKET=%s/data/admin.sock   # node %d, region %d" % (n.dir, n.number, n.region))
    say("%s/sluice cluster status; ... cluster failover --to 2 --dry-run" % BIN)
    say("pkill -9 -f '%s/node[123]/'          # region 1" % WORK)
    for n, fd in zip((nodes[0], nodes[3]), os.environ["DEMO_PAGE_FDS"].split()):
        child(*n.inside, os.path.join(HERE, "page_relay.py"), "relay", fd, "7480",
              pass_fds=[int(fd)])
        with socket.socket(fileno=int(fd)) as listener:
            say("The page of node %d, in region %d: http://127.0.0.1:%d/" %
                (n.number, n.region, listener.getsockname()[1]))
    try:
        signal.pause()
    except KeyboardInterrupt:
        pass
for process in children:
    process.kill()
sys.exit(1 if wrong else 0)
