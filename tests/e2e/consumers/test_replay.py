"""test_replay.py - `sluice replay`: exactly the events that were asked for, with the bytes that their producers sent,
in a file, at another node and as datagrams; after `kill -9`, too."""
import json
import os
import random
import re
import resource
import signal
import socket
import subprocess
import time

import pytest

from sluice_node import BIN, WORK, Node, Stream, at_end, ev, expect, expect_equal, free_port, trade, wait_until

EVENTS = 12000
SPAN_NS = 24 * 10**9  # of their times
START_NS = 0          # of the first one, a whole second
sent = []  # (time, symbol, bytes) in the order of the log
luck = random.Random(7)


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node, other
    node = Node("origin", log__segment_bytes="1MiB")
    other = Node("other")
    os.environ["XDG_STATE_HOME"] = os.path.join(WORK, "state")
    at_end(os.environ.pop, "XDG_STATE_HOME")


def path(name):
    return os.path.join(WORK, name)


def batches(name):
    """The messages of a file in protobuf: each behind its length."""
    with open(path(name), "rb") as f:
        data = f.read()
    at, found = 0, []
    while at < len(data):
        size = shift = 0
        while True:
            byte, at = data[at], at + 1
            size, shift = size | (byte & 127) << shift, shift + 7
            if byte < 128:
                break
        expect(at + size <= len(data), "the file ends within a message")
        found.append(ev.EventBatch.FromString(data[at:at + size]))
        at += size
    return found


def events(name):
    return [e.SerializeToString() for b in batches(name) for e in b.events]


def replay(*args, code=0):
    return node.cli("replay", *args, code=code)


def start(*args):
    """A replay that goes on beside the test."""
    return subprocess.Popen([os.path.join(BIN, "sluice"), "replay", *args], stderr=subprocess.PIPE,
                            env=dict(os.environ, SLUICE_SOCKET=node.socket))


def known(name):
    """What the list says of this replay, or None."""
    return next((r for r in json.loads(replay("list", "--json").stdout) if r["name"] == name), None)


def stamp(when):
    return "%d-%02d-%02dT%02d:%02d:%02dZ" % time.gmtime(when // 10**9)[:6]


@pytest.mark.prepares
def test_prepare():
    """events of 24 seconds, some of them late, are sent"""
    global START_NS
    node.start()
    START_NS = (time.time_ns() - 10 * SPAN_NS) // 10**9 * 10**9
    with Stream(node.port) as s:
        for first in range(0, EVENTS, 400):
            batch = []
            for n in range(first, first + 400):
                when = START_NS + SPAN_NS * n // EVENTS
                if n % 97 == 5:
                    when = max(START_NS, when - luck.randrange(SPAN_NS // 4))
                raw = trade("feed", b"r%d" % n, n, when=when, padding=100 if n % 50 == 0 else 0)
                sent.append((when, "SYM%d" % (n % 50), raw))
                batch.append(raw)
            expect_equal(s.batch(batch).accepted, 400, "accepted")


def test_exact():
    """a file has exactly the events of a time, symbol and pattern, in the order of the log, as they were sent"""
    for n in range(12):
        begin = START_NS + luck.randrange(24) * 10**9
        end = begin + luck.randrange(1, 12) * 10**9
        symbols = ["SYM%d" % luck.randrange(50) for _ in range(luck.randrange(3))]
        wanted = [raw for when, symbol, raw in sent if begin <= when < end and symbol in (symbols or [symbol])]
        args = ["--from", stamp(begin), "--to", stamp(end), "--format", "protobuf", "--quiet"]
        for symbol in symbols:
            args += ["--symbol", symbol]
        replay(*args, "--target", path("exact%d" % n))
        expect(events("exact%d" % n) == wanted, "events of", args, "wanted", len(wanted))
        replay(*args, "--dir", node.data, "--target", "file:" + path("dir%d" % n))
        expect(events("dir%d" % n) == wanted, "events of the directory of", args)
    replay("--where", '{"sequence": [{"numeric": [">=", 11990]}]}', "--target", path("pattern"), "--format",
           "protobuf", "--name", "marked")
    expect_equal(events("pattern"), [raw for _, _, raw in sent[11990:]], "events of a pattern")
    expect_equal({b.producer for b in batches("pattern")}, {"replay/marked"}, "the mark of a replay")


def test_json():
    """JSON lines are those of a query in the order of the log"""
    lines = replay("--target", "stdout", "--limit", "5000").stdout
    expect_equal(lines.count(b"\n"), 5000, "lines")
    expect(lines == node.cli("query", "--order", "log", "--json", "--limit", "5000").stdout, "as a query has them")


def test_killed():
    """after `kill -9` at any moment a named replay goes on, and its file has each event once"""
    p = start("--name", "k", "--target", path("k"), "--format", "protobuf", "--speed", "8x")
    events_before, kills = 0, 0
    while kills < 5:
        wait_until(lambda: (known("k") or {}).get("state") in ("running", "done"), "it runs")
        if replay("pause", "k", code=None).returncode != 0:
            break  # it has reached its end meanwhile
        state = known("k")
        expect_equal(state["state"], "paused", "state")
        expect(state["events"] >= events_before, "it goes back:", state)
        events_before = state["events"]
        expect(b"'k' is running" in replay("--name", "k", "--target", path("k2"), code=4).stderr, "it is in use")
        replay("resume", "k")
        size = os.path.getsize(path("k"))
        wait_until(lambda: p.poll() is not None or os.path.getsize(path("k")) > size + luck.randrange(9999), "more")
        p.kill()
        p.wait()
        if known("k")["state"] == "done":
            break
        kills += 1
        expect_equal(known("k")["state"], "crashed", "state after kill -9")
        with open(path("k"), "ab") as f:
            f.write(b"torn")  # what the last write may have left
        p = start("resume", "k")
    p.wait()
    expect(kills > 0, "it was never killed")
    if known("k")["state"] != "done":
        replay("resume", "k")
    expect(events("k") == [raw for _, _, raw in sorted(sent, key=lambda s: s[0])], "each event once, by its time")
    expect(b"reached its end" in replay("resume", "k", code=1).stderr, "nothing is left to do")
    replay("--name", "k", "--target", path("k2"), "--limit", "1")  # the name is free again
    replay("cancel", "k")
    expect_equal(known("k"), None, "forgotten")


def test_interrupted():
    """Ctrl-C says how to go on, with a name and without, and the shell sees the signal"""
    p = start("--target", path("i"), "--speed", "2x")
    wait_until(lambda: os.path.exists(path("i")) and os.path.getsize(path("i")) > 10000, "the first events")
    p.send_signal(signal.SIGINT)
    said = p.communicate()[1].decode()
    expect_equal(p.returncode, -signal.SIGINT, "ended by the signal")
    after = re.search(r"stopped after \d+ events; to go on, add --after (\S+)", said)
    expect(after, said)
    replay("--target", path("i"), "--after", after[1], "--speed", "1000x")
    replay("--target", path("whole"), "--order", "oldest")
    with open(path("i"), "rb") as one, open(path("whole"), "rb") as both:
        expect(one.read() == both.read(), "both runs together have each event once")
    p = start("--target", path("c"), "--speed", "1x", "--name", "c")
    wait_until(lambda: (known("c") or {}).get("events", 0) > 0, "it runs")
    replay("cancel", "c")
    expect(b"cancelled after" in p.communicate()[1], "it says so")
    expect_equal((p.returncode, known("c")), (1, None), "exit code, and what is remembered")


def test_paced_order():
    """a paced replay sends a late event at its own time, unless the order of the log is chosen"""
    by_time = sorted(sent, key=lambda s: s[0])
    expect(by_time != sent, "no event is late")
    for name, wanted, more in (("paced", by_time, ()), ("paced-dir", by_time, ("--dir", node.data)),
                               ("paced-log", sent, ("--order", "log"))):
        replay("--target", path(name), "--format", "protobuf", "--speed", "1000x", *more)
        expect(events(name) == [raw for _, _, raw in wanted], name)


def test_new_ids():
    """each run stores the same events again, and a resumed run keeps its ids"""
    with Node("again") as target:
        to = "--target", "tcp://127.0.0.1:%d" % target.port, "--limit", "300"
        replay(*to)
        expect(b"--new-ids" in replay(*to).stderr, "a replay of only duplicates names the option")
        for _ in range(2):
            expect(b"accepted 300 events" in replay(*to, "--new-ids").stderr, "accepted")
        copies = [ev.Event.FromString(raw) for _, _, raw in target.tail()]
    for e in copies:
        e.id = e.id.split(b"~")[0]
        e.ClearField("enrichment")
    expect(copies == [ev.Event.FromString(raw) for _, _, raw in sent[:300]] * 3, "only the ids differ")
    p = start("--name", "ids", "--target", path("ids"), "--format", "protobuf", "--speed", "8x", "--new-ids")
    wait_until(lambda: (known("ids") or {}).get("events", 0) > 0, "it runs")
    p.kill()
    p.communicate()
    if known("ids")["state"] != "done":
        replay("resume", "ids")
    ids = [e.id for b in batches("ids") for e in b.events]
    expect_equal((len(set(ids)), len({i.split(b"~")[1] for i in ids})), (EVENTS, 1), "ids, and their endings")
    replay("cancel", "ids")


def test_second_node():
    """another node gets the same bytes; what comes again is a duplicate; the same cluster is refused"""
    other.start()
    to = "tcp://127.0.0.1:%d" % other.port
    said = replay("--target", to, "--name", "copy").stderr
    expect(b"accepted %d events" % EVENTS in said, said)
    with_what_we_add = [raw for _, _, raw in other.tail()]
    expect_equal(len(with_what_we_add), EVENTS, "events")
    expect(all(raw.startswith(s[2]) for raw, s in zip(with_what_we_add, sent)), "their bytes")
    said = replay("--target", to, "--limit", "500").stderr
    expect(b"500 were there already" in said, said)
    here = "tcp://127.0.0.1:%d" % node.port
    expect(b"is of the cluster whose log is replayed" in replay("--target", here, code=4).stderr, "refused")
    said = replay("--target", here, "--dir", node.data, code=4).stderr
    expect(b"is of the cluster" in said, said)
    replay("--target", here, "--same-cluster", "--limit", "10")
    other.stop()
    other.verify()


def test_datagrams():
    """datagrams are batches with the mark of the replay"""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as s:
        s.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 22)
        s.bind(("127.0.0.1", 0))
        s.settimeout(60)
        replay("--target", "udp://127.0.0.1:%d" % s.getsockname()[1], "--limit", "300")
        got = []
        while len(got) < 300:
            batch = ev.EventBatch.FromString(s.recv(65536))
            expect_equal(batch.producer, "replay", "the mark")
            got += [e.SerializeToString() for e in batch.events]
    expect(got == [raw for _, _, raw in sent[:300]], "events")


def limited():
    signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
    resource.setrlimit(resource.RLIMIT_FSIZE, (1500000, 1500000))


def test_full():
    """a target that takes no more ends the replay; a file then ends with a whole event"""
    expect(b"/dev/full: No space left" in replay("--target", "/dev/full", code=4).stderr, "a full disk")
    done = subprocess.run([os.path.join(BIN, "sluice"), "replay", "--target", path("full")], stderr=subprocess.PIPE,
                          env=dict(os.environ, SLUICE_SOCKET=node.socket), preexec_fn=limited, check=False)
    expect_equal((done.returncode, b"File too large" in done.stderr), (4, True), done.stderr)
    with open(path("full"), encoding="utf-8") as f:
        ids = [json.loads(line)["id"] for line in f]
    expect_equal(ids, ["r%d" % n for n in range(len(ids))], "whole events")
    expect(ids, "and some of them")


def test_tail():
    """a tail has the events of a time, too, in the order of the log, and then new ones; or it ends with the time"""
    begin, end = START_NS + 5 * 10**9, START_NS + 9 * 10**9
    wanted = ["r%d" % n for n, (when, symbol, _) in enumerate(sent) if begin <= when < end and symbol != "SYM7"]
    pattern = ("--where", '{"symbol": [{"anything-but": "SYM7"}]}')

    def ids(*args):
        lines = node.cli("tail", "--from", stamp(begin), *pattern, *args).stdout.decode().splitlines()
        return [line.split()[3].split("/")[1] for line in lines]

    got = ids("--to", stamp(end))
    expect(got == wanted, "events of a time:", len(got), "wanted", len(wanted), got[:3], wanted[:3])
    expect(ids("--to", stamp(end), "--count", "100") == wanted[:100], "the first of them")
    done = node.cli("tail", "--to", stamp(begin), "--symbol", "SYM7").stdout.count(b"\n")
    expect_equal(done, sum(when < begin and symbol == "SYM7" for when, symbol, _ in sent), "from the beginning")
    p = subprocess.Popen([os.path.join(BIN, "sluice"), "tail", "--from", stamp(end), "--source", "feed", "--source",
                          "fresh", "--count", str(sum(when >= end for when, _, _ in sent) + 2)],
                         stdout=subprocess.PIPE, env=dict(os.environ, SLUICE_SOCKET=node.socket))
    first = p.stdout.readline()  # what is there already
    with Stream(node.port) as s:
        old = trade("fresh", b"old", when=begin)  # of another time: the tail passes over it
        s.batch([old, trade("fresh", b"a"), trade("fresh", b"b")])
        lines = [first, *p.stdout]
    expect_equal(p.wait(), 0, "exit code")
    expect(b" fresh/a " in lines[-2] and b" fresh/b " in lines[-1], "then new ones", lines[-3:])
    now = time.time()
    soon = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(now + 2))
    expect_equal(node.cli("tail", "--to", soon).stdout, b"", "no new event")
    expect(time.time() >= int(now + 2), "it ended before its time")


def test_a_tail_that_is_behind_at_its_end():
    """nobody reads its output until the time of --to has passed, and it still has every event"""
    end = int(time.time()) + 8
    words = ("tail", "--from", stamp(START_NS), "--to", time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(end)))
    with subprocess.Popen([BIN + "/sluice", *words, "--socket", node.socket], stdout=subprocess.PIPE) as p:
        p.stdout.readline()  # the query for the stored events has its end now
        with Stream(node.port) as s:
            s.batch([trade("behind", b"%d" % i, when=(end - 8) * 10**9) for i in range(100)])
            wait_until(lambda: node.cli("query", "--count", "--source", "behind").stdout == b"100\n", "they are stored")
        wait_until(lambda: time.time() > end, "its time is up")
        expect_equal(sum(b" behind/" in line for line in p.stdout), 100, "the later events")
    expect_equal(p.returncode, 0, "exit code")


@pytest.mark.needs("test_exact", "test_interrupted", "test_second_node")
def test_refused():
    """what cannot be is refused in one sentence"""
    free = free_port()
    os.mkdir(path("folder"))
    for code, sentence, args in (
            (2, "--target is missing", []),
            (2, "knows no ftp://", ["--target", "ftp://example.invalid/"]),
            (2, "write tcp://127.0.0.1:1 for a node", ["--target", "127.0.0.1:1"]),
            (2, "range ends .* before it begins", ["--target", "-", "--from", "1h ago", "--to", "2h ago"]),
            (2, "is no time", ["--target", "-", "--from", "25:61"]),
            (2, "--speed takes", ["--target", "-", "--speed", "fast"]),
            (2, "--speed takes", ["--target", "-", "--speed", "-1x"]),
            (2, "--gap-max takes", ["--target", "-", "--speed", "1x", "--gap-max", "long"]),
            (2, "--gap-max is for a --speed", ["--target", "-", "--gap-max", "1"]),
            (2, "--format takes", ["--target", "-", "--format", "xml"]),
            (2, "a name has", ["--target", "-", "--name", "../../x"]),
            (2, "a name has", ["cancel", "."]),
            (2, "takes the name of one", ["pause"]),
            (2, "'now' has no option before it", ["--target", "-", "now"]),
            (2, "nearest one is \"price\"", ["--target", "-", "--where", '{"prise": [1]}']),
            (1, "there is no replay 'nobody'", ["resume", "nobody"]),
            (1, "not in the log", ["--target", "-", "--after", "1-999999-0"]),
            (4, "No such file", ["--target", path("no/such/folder")]),
            (4, "Is a directory", ["--target", path("folder")]),
            (4, "is there already", ["--target", path("whole")]),
            (4, "No such file", ["--target", "-", "--dir", path("nowhere")]),
            (3, "cannot connect", ["--target", "tcp://127.0.0.1:%d" % free])):
        done = replay(*args, code=code)
        expect(re.search(sentence, done.stderr.decode()), args, "say", done.stderr)
        expect_equal(done.stdout, b"", "output of %s" % args)
    left = sorted(os.listdir(os.path.join(WORK, "state/sluice/replays")))
    expect_equal(left, ["copy", "marked"], "names that are left")
    node.stop()
