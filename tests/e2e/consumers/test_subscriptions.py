"""test_subscriptions.py - the program of reference/subscription-protocol.md reads from a cluster in two regions, which
loses its leader and then its active region: it misses nothing, has nothing twice, and learns what a failover took back.
"""
import json
import os
import re
import ssl
import subprocess
import sys
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import pytest

import sluice
from job_rig import reached
from recorder import Recorder, all_have_receipts, more_receipts, seeded
from sluice_cluster import Cluster, Pki
from sluice_node import (ROOT, WAIT_S, WORK, Failed, Node, Stream, at_end, client_frame, ev, expect, expect_equal,
                         free_port, stored, trade, wait_until, wire)

seed, _ = seeded()
LATER = {wire.NOT_LEADER, wire.OVERLOADED, wire.STOPPING, wire.REGION_UNREACHABLE}
recorders: list[Recorder] = []
with open(os.path.join(ROOT, "docs/reference/subscription-protocol.md"), encoding="utf-8") as page:
    PROGRAM = re.findall(r"```python\n(.*?)```", page.read(), re.DOTALL)[0]


@pytest.fixture(scope="module", autouse=True)
def shared():
    global cluster
    cluster = Cluster("readers", 6, second_region=4)


class Reader:
    """The page's program with other nodes and another pattern, and what it has printed."""

    def __init__(self, name, ports, pattern):
        self.where = os.path.join(WORK, name)
        os.mkdir(self.where)
        subprocess.run(["protoc", "-I", os.path.join(ROOT, "proto"), "--python_out=" + self.where,
                        "sluice/v1/event.proto", "sluice/v1/wire.proto"], check=True)
        text = PROGRAM
        for old, new in (('[("127.0.0.1", 7400)]', repr([("127.0.0.1", p) for p in ports])),
                         ('name="prices"', 'name="%s"' % name),
                         ('{"type": ["trade"], "symbol": ["AAPL"]}', pattern)):
            expect_equal(text.count(old), 1, "in the page's program: " + old)
            text = text.replace(old, new)
        with open(os.path.join(self.where, "read.py"), "w", encoding="utf-8") as f:
            f.write(text)
        self.process = None
        at_end(self.kill)

    def start(self):
        out = os.path.join(self.where, "out")
        if os.path.exists(out):  # a program that was killed may have left a part of a line
            with open(out, "r+b") as f:
                f.truncate(f.read().rfind(b"\n") + 1)
        with open(os.path.join(self.where, "out"), "ab") as out, open(os.path.join(self.where, "err"), "ab") as err:
            self.process = subprocess.Popen([sys.executable, "read.py"], cwd=self.where, stdout=out, stderr=err)

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()

    def text(self, name):
        with open(os.path.join(self.where, name), encoding="utf-8") as f:
            return f.read()

    def ids(self):
        """Whole lines alone: it may be writing the next one."""
        return [line.split()[0] for line in self.text("out").split("\n")[:-1]]


readers: list[Reader] = []


def log_ids(node, source=None):
    """The ingestion ids of all events in the log, or of one source's."""
    events = (ev.Event.FromString(raw) for _, _, raw in node.tail())
    return [e.enrichment.ingestion_id for e in events if source in (None, e.source)]


def place(ident):
    return tuple(int(n) for n in ident.split("-"))


def has_all(reader, node, source=None):
    """Waits until the reader has the last event that the node has, and returns what the node has."""
    def log():
        ids = log_ids(node, source)
        return ids if reader.ids()[-1:] == ids[-1:] else None
    try:
        return wait_until(log, "the reader has the last event")
    except Failed as e:
        raise Failed("%s: it has %s; its last words:\n%s" % (
            e, reader.ids()[-1:], reader.text("err")[-1000:])) from None


def expect_same(got, wanted, what):
    """Lists of ingestion ids."""
    missing, more = sorted(set(wanted) - set(got), key=place), sorted(set(got) - set(wanted), key=place)
    expect(got == wanted, what, "lacks %d: %s; has %d more: %s; or another order" % (
        len(missing), missing[:5], len(more), more[:5]))


def test_reads_through_the_death_of_the_leader():
    """a reader changes nodes, a leader dies, and the program is killed: nothing is missing or twice"""
    cluster.start()
    cluster.init(1)
    cluster.healthy()
    for n in (0, -1):  # to the first or the last node that runs
        recorders.append(Recorder("load%d" % n, lambda n=n: cluster.running()[n].port, seed, LATER))
        recorders[-1].start()
        recorders[-1].go.set()
    more_receipts(recorders, 20)
    leader = cluster.leader()
    readers.append(Reader("all", [leader.port] + [m.port for m in cluster if m is not leader], ""))
    readers.append(Reader("one", [cluster[4].port, cluster[6].port], '{"source": ["load-1"]}'))
    for r in readers:
        r.start()
        wait_until(r.ids, "it reads")
    leader.kill()
    more_receipts(recorders, 20)
    leader.launch()
    readers[0].kill()
    more_receipts(recorders, 20)
    readers[0].start()
    for r in recorders:
        r.go.clear()
    all_have_receipts(recorders)
    cluster.together()
    for r, source in zip(readers, (None, "load-1")):
        wanted = has_all(r, cluster[1], source)
        got = r.ids()
        # A program that is killed may have printed events whose position it has not stored: they come again.
        expect_same(sorted(set(got), key=place), wanted, "what the reader has")
        if r is readers[1]:
            expect_same(got, wanted, "in order, once")


def taken(node, source, events):
    """Sends them to that node, and waits until it knows itself that they are committed."""
    with Stream(node.port) as s:
        r = s.batch([trade(source, b"%d" % i, i) for i in range(events)])
    expect_equal(r.accepted, events, "accepted")
    reached(node, "applied", r.index)


@pytest.mark.needs("test_reads_through_the_death_of_the_leader")
def test_reads_through_a_failover():
    """the active region is lost, and readers learn which of their events are gone"""
    for n in (4, 5, 6):
        cluster[n].kill()
    for n in range(10):  # more entries than the new epoch gets
        taken(cluster[1], "alone-%d" % n, 3)
    common = log_ids(cluster[1])[:-30]
    has_all(readers[0], cluster[1])
    for n in (1, 2, 3):
        cluster[n].kill()
    for n in (4, 5, 6):
        cluster[n].launch()
    for n in (4, 5, 6):
        wait_until(cluster[n].answers, "node %d can be asked" % n)
    cluster[4].cli("cluster", "failover", "--to", "2", "--yes")
    taken(cluster[6], "after", 10)
    wanted = has_all(readers[0], cluster[6])
    expect_same(wanted[:len(common)], common, "what both regions had")
    told = re.findall(r"removed events: subscribe again after (\S+?),", readers[0].text("err"))
    expect(told, "the reader was told nothing:", readers[0].text("err"), readers[0].ids()[-50:])
    got = readers[0].ids()
    kept = [i for i in got if place(i)[0] > 1 or place(i) <= place(told[-1])]
    expect_same(sorted(set(kept), key=place), wanted, "what the reader has, without what was taken back")
    expect_equal(len([i for i in got if i not in kept]), 30, "taken back")
    for r in readers:
        r.kill()

    for n in (4, 5, 6):
        cluster[n].kill()
    for n in (1, 2, 3):
        cluster[n].launch()
    wait_until(lambda: cluster[1].answers() and cluster[1].status().commit_index > place(wanted[-1])[1],
               "the old region has its log again, and has not heard of the failover")
    error = ask(cluster[1].port, {"reads": True}, {"after": wanted[-1]}).error
    expect_equal((error.code, error.position), (wire.ERROR_NOT_READY, ""), "it takes nothing of the new epoch back")
    said = cluster[1].cli("tail", "--no-follow", "--after", wanted[-1], code=1).stderr
    expect(b"has not heard of a failover" in said, said)
    for n in (1, 2, 3):
        cluster[n].kill()


def ask(port, hello, subscribe, tls=None):
    """The first frame after the welcome, or the error in its place."""
    with Stream(port, hello=False, tls=tls) as s:
        s.send(client_frame(1, wire.Hello(protocol=1, **hello).SerializeToString()))
        frame = s.next()
        if frame.HasField("error"):
            return frame
        s.send(client_frame(4, wire.Subscribe(**subscribe).SerializeToString()))
        return s.next()


def test_tls():
    """over TLS a reader's certificate reads and does not send, a producer's sends and does not read"""
    pki = Pki("readers-tls")
    files = pki.node(1)
    node = Node("tls", ingest__tcp__tls="true", **{"tls__" + k: v for k, v in files.items()})
    node.start()

    for role in ("reader", "producer"):
        pki.client(role, "one")

    def context(role):
        have = pki.files(role + "-one")
        x = ssl.create_default_context(cafile=have["ca"])
        x.check_hostname = False
        x.load_cert_chain(have["cert"], have["key"])
        return x

    with Stream(node.port, tls=context("producer")) as s:
        expect_equal(s.batch([trade("tls", b"%d" % i, i) for i in range(500)]).accepted, 500, "sent")
    got, frames = 0, 0
    with Stream(node.port, hello=False, tls=context("reader")) as s:
        s.send(client_frame(1, wire.Hello(protocol=1, reads=True).SerializeToString()))
        expect(s.next().HasField("welcome"), "a welcome")
        s.send(client_frame(4, wire.Subscribe(name="tls", session=1, from_first=True, to_now=True).SerializeToString()))
        while True:
            frame = s.next()
            acknowledge(s, frame.events.position)
            got, frames = got + len(frame.events.events), frames + 1
            if frame.events.end:
                break
        expect(s.next() is None, "the connection ends")
    expect_equal(got, 500, "events read over TLS")
    for role, reads, code in (("producer", True, wire.ERROR_READING_NOT_PERMITTED),
                              ("reader", False, wire.ERROR_NOT_PERMITTED)):
        frame = ask(node.port, {"reads": reads}, {}, context(role))
        expect_equal(frame.error.code, code, role)
    node.stop()


def test_refusals():
    """what cannot be asked for is refused in a sentence"""
    node = Node("one", ingest__tcp__readers_max=1)
    node.start()
    with Stream(node.port) as s:
        s.batch([trade("one", b"1", 1)])
    reads = {"reads": True}
    for hello, subscribe, code, words in (
            (reads, {"pattern": '{"symbol": "AAPL"}'}, wire.ERROR_SUBSCRIPTION, "the pattern, line 1"),
            (reads, {"after": "x"}, wire.ERROR_SUBSCRIPTION, "<epoch>-<index>-<slot>"),
            (reads, {"after": "1-999-0"}, wire.ERROR_NOT_READY, "not in the log of this node"),
            ({}, {"from_first": True}, wire.ERROR_SUBSCRIPTION, "its Hello says which")):
        frame = wait_until(lambda h=hello, s=subscribe: no_other(ask(node.port, h, s)), "the reader before has gone")
        expect_equal(frame.error.code, code, subscribe)
        expect(words in frame.error.message, frame.error.message)
    with wait_until(lambda: reading(node.port), "it reads"):
        expect_equal(ask(node.port, reads, {}).error.code, wire.ERROR_TOO_MANY_READERS, "a second reader")
    node.stop()
    node.verify()


def read_named(port, **subscribe):
    """A connection that reads a subscription with a name, and its first frame."""
    s = Stream(port, hello=False)
    s.send(client_frame(1, wire.Hello(protocol=1, reads=True).SerializeToString()))
    s.next()
    s.send(client_frame(4, wire.Subscribe(**subscribe).SerializeToString()))
    return s, s.next()


def acknowledge(s, position):
    s.send(client_frame(5, wire.Ack(position=position).SerializeToString()))


def position(node):
    return node.json("subscription", "show", "prices")[0]


def sends(node, first, events):
    with Stream(node.port) as s:
        expect_equal(s.batch([trade("named", b"%d" % i, i) for i in range(first, first + events)]).accepted, events, "")


def first_events(node, session, **subscribe):
    """What a program gets first, when the one before it has gone."""
    def read():
        s, frame = read_named(node.port, name="prices", session=session, **subscribe)
        if frame.error.code in (wire.ERROR_SUBSCRIPTION_IN_USE, wire.ERROR_NOT_READY):
            s.close()
            return None
        expect(frame.HasField("events"), frame)
        return s, frame
    s, frame = wait_until(read, "the program before has gone, and the node is ready")
    return s, [int(e.id) for e in frame.events.events]


def test_names():
    """a name is read by one program, keeps its position over restarts, and is moved by operators"""
    node = Node("names")
    node.start()
    sends(node, 0, 10)
    one, frame = read_named(node.port, name="prices", session=1, from_first=True)
    events = frame.events.events
    expect_equal(len(events), 10, "events")
    acknowledge(one, events[6].enrichment.ingestion_id)
    wait_until(lambda: position(node)["position"] == events[6].enrichment.ingestion_id, "the cluster knows it")
    expect_equal(position(node)["lagEvents"], 3, "behind the position")

    other, frame = read_named(node.port, name="prices", session=2)
    expect_equal(frame.error.code, wire.ERROR_SUBSCRIPTION_IN_USE, frame)
    expect("prices is in use: 127.0.0.1:" in frame.error.message, frame.error.message)
    other.close()
    for command in (["seek", "prices", "--to", "first"], ["delete", "prices"]):
        said = node.cli("subscription", *command, code=4).stderr.decode()
        expect("prices is in use: 127.0.0.1:" in said and "end that program first" in said, said)
    expect(b"there is no subscription 'news'" in node.cli("subscription", "show", "news", code=1).stderr, "none")
    one.close()

    node.stop()
    node.start()
    two, got = first_events(node, 2, from_first=True)
    expect_equal(got, [7, 8, 9], "behind the position, in another program")
    two.close()
    wait_until(lambda: not position(node)["held"], "it has gone")
    expect_equal(node.json("subscription", "seek", "prices", "--to", events[1].enrichment.ingestion_id)[0]["lagEvents"],
                 8, "behind the place")
    said = node.cli("subscription", "seek", "prices", "--to", "2099-01-01T00:00Z", code=2).stderr
    expect(b"2099-01-01T00:00:00.000Z is in the future" in said, said)
    three, got = first_events(node, 3)
    expect_equal(got, list(range(2, 10)), "from there on")
    sends(node, 10, 1)
    frame = three.next()
    acknowledge(three, frame.events.position)
    wait_until(lambda: position(node)["lagEvents"] == 0, "all is done")
    three.close()
    again, got = first_events(node, 3, after=events[8].enrichment.ingestion_id)
    expect_equal(got, [9, 10], "the same run has undone events that it had acknowledged")
    before = position(node)["position"]
    released = node.json("subscription", "release", "prices")[0]
    expect_equal((released["held"], released["position"]), (False, before), "a released name")
    sends(node, 11, 1)
    while (frame := again.next()).HasField("events"):
        acknowledge(again, frame.events.position)
    expect("released" in frame.error.message, "the former holder is told", frame)
    again.close()
    four, got = first_events(node, 4)
    expect_equal(got, [11], "the former holder's ack does not count")
    four.close()
    node.cli("subscription", "release", "news", code=1)
    wait_until(lambda: not position(node)["held"], "it has gone")
    node.cli("subscription", "delete", "prices")
    expect_equal(node.json("subscription", "list"), [], "subscriptions")
    audit = node.cli("log", "audit", node.data).stdout.decode()
    expect("subscription seek prices --to " in audit and "subscription delete prices" in audit, audit)
    expect("subscription release prices" in audit, audit)
    for subscribe, words in (({"name": "a b", "session": 1}, "1 to 64 letters"), ({"name": "a"}, "needs a session"),
                             ({"name": "a", "session": 1, "shares": 65}, "64 programs at most")):
        s, frame = read_named(node.port, **subscribe)
        expect(frame.error.code == wire.ERROR_SUBSCRIPTION and words in frame.error.message, frame)
        s.close()
    s, frame = read_named(node.port, name="a", session=1, from_first=True)
    acknowledge(s, "nonsense")
    expect("no Ack" in s.next().error.message, "an Ack without a position")
    s.close()
    node.stop()
    node.verify()


def test_forgotten():
    """a program that was away while the log forgot its next events is told so once, and continues behind them"""
    node = Node("forgotten")
    node.start()
    for first in range(0, 100, 10):
        sends(node, first, 10)
    s, frame = read_named(node.port, name="prices", session=1, from_first=True)
    ids = [e.enrichment.ingestion_id for e in frame.events.events]
    expect_equal(len(ids), 100, "events")
    acknowledge(s, ids[24])
    wait_until(lambda: position(node)["position"] == ids[24], "the cluster knows it")
    s.close()
    wait_until(lambda: not position(node)["held"], "it has gone")
    begins = place(ids[60])[1]
    node.cli("log", "prune", "--before", str(begins), "--yes")
    expect_equal(position(node)["lagEvents"], 40, "events that are left")
    s, frame = read_named(node.port, name="prices", session=2)
    expect_equal((frame.error.code, frame.error.position), (wire.ERROR_LOG_BEGINS_LATER, f"1-{begins - 1}-2047"),
                 frame)
    expect(ids[24] in frame.error.message, frame.error.message)
    s.close()
    s, got = first_events(node, 3)
    expect_equal(got, list(range(60, 100)), "from the beginning on")
    s.close()
    with Stream(node.port) as s:
        batch = [trade("named", b"%d" % i, i) for i in range(100)]
        for accepted in (60, 0):
            expect_equal(s.batch(batch).accepted, accepted, "new events among those that come again")
    node.stop()
    node.verify()


def lag_entries(node):
    with urllib.request.urlopen("http://%s/metrics" % node.keys["http.listen"], timeout=WAIT_S) as answer:
        return int(re.search(rb"^sluice_subscription_lag_entries\S+ (\d+)$", answer.read(), re.MULTILINE)[1])


def test_nothing_missed():
    """a program that has all events has no lag, and is told of no loss when the log forgets them"""
    node = Node("idle", http__listen="127.0.0.1:%d" % free_port())
    node.start()
    with Stream(node.port, hello=False) as s:
        s.send(client_frame(1, wire.Hello(protocol=1, reads=True).SerializeToString()))
        s.send(client_frame(4, wire.Subscribe(name="prices", session=1, from_first=True).SerializeToString()))
        wait_until(lambda: node.json("subscription", "list"), "the name is made")
    node.cli("log", "prune", "--before", str(node.status().commit_index), "--yes")  # there was no event yet
    sends(node, 0, 10)
    s, frame = read_named(node.port, name="prices", session=1)
    expect(not frame.error.message, frame.error)
    last, before = frame.events.position, frame.events.events[8].enrichment.ingestion_id
    expect(lag_entries(node) > 0, "the lag before the Ack")
    acknowledge(s, last)
    s.close()
    wait_until(lambda: position(node)["position"] == last and not position(node)["held"], "it has gone")
    expect_equal(lag_entries(node), 0, "the lag, with entries of its own after the last event")
    node.cli("log", "prune", "--before", str(node.status().commit_index), "--yes")
    sends(node, 10, 2)
    node.stop()
    node.start()
    expect(lag_entries(node) > 0, "the lag with new events")
    s, got = first_events(node, 2, after=before)  # which counts only the first time
    expect_equal(got, [10, 11], "by its name")
    s.close()
    frame = ask(node.port, {"reads": True}, {"after": last})
    expect_equal([int(e.id) for e in frame.events.events], [10, 11], "by its position")
    expect_equal(len(node.cli("tail", "--no-follow", "--after", last).stdout.splitlines()), 2, "in a tail")
    expect_equal(ask(node.port, {"reads": True}, {"after": before}).error.code, wire.ERROR_LOG_BEGINS_LATER,
                 "one that lacks an event")
    node.stop()
    node.verify()


def reading(port):
    """A connection that reads, or None while the reader before has not gone."""
    s = Stream(port, hello=False)
    s.send(client_frame(1, wire.Hello(protocol=1, reads=True).SerializeToString()))
    s.next()
    s.send(client_frame(4, wire.Subscribe().SerializeToString()))
    if s.next().HasField("events"):
        return s
    s.close()
    return None


def no_other(frame):
    return None if frame.error.code == wire.ERROR_TOO_MANY_READERS else frame


def test_a_position_in_doubt(tmp_path, monkeypatch):
    """a node that was killed cannot know which entries were committed, so after its failover each reader is told"""
    three = Cluster("doubt", tls=False)
    node, http = three[1], "127.0.0.1:%d" % free_port()
    node.configure({**node.keys, "http.listen": http})
    three.start()
    three.init()
    stored(three.leader().port, [trade("doubt", b"%d" % i, i) for i in range(3)])
    ids = [json.loads(x)["ingestionId"]
           for x in node.insist("query", "--order", "log", "--json", "--barrier").stdout.splitlines()]
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    origins = {"node": (), "dir": ("--dir", node.data)}

    def stopped_replays(when):
        """Each has been stopped after its last event."""
        for origin, words in origins.items():
            node.cli("replay", "--name", when + origin, "--target", "stdout", *words)
            state = tmp_path / "sluice/replays" / (when + origin) / "state.json"
            state.write_text(state.read_text().replace('"done"', '"stopped"'))

    stopped_replays("before")
    for m in three:
        m.kill()
    for m in node, three.member(4), three.member(5):
        m.start()

    def get(path, last=None):
        request = urllib.request.Request("http://" + http + path, headers={"Last-Event-ID": last} if last else {})
        with urllib.request.urlopen(request, timeout=WAIT_S) as answer:
            text = answer.read().decode()
            warning = answer.headers["Sluice-Warning"], answer.headers["Sluice-Resume-After"]
            return warning if any(warning) else None, re.findall("^id: (.*)\ndata: ", text, re.M), text

    def after_barrier():
        try:
            return get("/events?order=log&barrier=true&after=" + ids[1])
        except urllib.error.HTTPError as refusal:
            with refusal:
                expect_equal(refusal.code, 503, "the barrier fails while no node leads")
            return None

    with ThreadPoolExecutor() as pool:
        early = pool.submit(wait_until, after_barrier, "a query passes its barrier")
        node.cli("cluster", "failover", "--to", "1", "--dead", "2", "3", three[4].place, three[5].place, "--yes")
    node.insist("query", "--count", "--barrier")
    dated = ["%s@%d" % (i, node.status().epoch) for i in ids]
    back, = re.findall("^id: (.*)\nevent: error", get("/subscribe?to=now", ids[1])[2], re.M)
    expect_equal(early.result()[0], ("failover", back), "a query that has waited for the failover")
    expect_equal(get("/events?order=log&after=" + back)[0], None, "a query that only ends among the entries in doubt")
    for rest in "after=" + ids[1], "after=%s@1" % ids[1], "as-of=" + ids[1], "as-of=" + ids[1].split("-")[1]:
        warning, _, text = get("/events?" + rest)
        expect_equal((warning, json.loads(text).get("warning")), (("failover", None), "failover"), rest)
    for path in "/events?limit=1", "/events?limit=1&order=newest", "/events?limit=1&order=log":
        page = json.loads(get(path)[2])
        expect(page["next"] in ids, "the cursor is a plain id")
        expect_equal(get(path + "&after=%(next)s@%(nextEpoch)d&as-of=%(lastIndex)d" % page)[0], None, "a later reader")
    for where in origins.values():
        for words, advice in (["--after"], "again"), (["--as-of"], "again"), (["--order", "log", "--after"], back):
            expect(advice in node.cli("query", *where, *words, ids[1]).stderr.decode(), where, words)
    expect_equal(get("/subscribe?to=now", back)[:2], (None, dated), "a browser that was sent back")
    expect_equal(get("/subscribe?to=now", dated[1])[:2], (None, dated[2:]), "and that connects again")
    expect_equal(get("/subscribe?to=now&after=" + dated[1])[:2], (None, dated[2:]), "after, with the epoch")
    expect("event: warning\n" in get("/subscribe?to=now&after=" + ids[1])[2], "a warning as an event")
    ndjson = "/subscribe?to=now&format=ndjson&heartbeat-s=3&after=" + ids[1]
    expect(back in json.loads(get(ndjson)[2].splitlines()[0])["warning"], "a warning as a line")
    with pytest.raises(urllib.error.HTTPError) as refused:
        get(ndjson + "@1")
    with refused.value as response:
        expect_equal((response.code, response.headers["Sluice-Resume-After"]), (400, back), "NDJSON is sent back")
    expect("id: %s\nevent: error" % back in get("/subscribe?to=now&after=%s@1" % ids[1])[2], "and so is a script")
    for path in "/subscribe?to=now&format=ndjson&after=", "/events?order=log&after=":
        warning, _, text = get(path + ids[1])
        expect_equal((warning, ids[2] in text), (("failover", back), True), path)
    for words, code in (("tail", "--no-follow"), 1), (("query", "--order", "log"), 0):
        done = node.cli(*words, "--json", "--after", ids[1], code=code)
        expect(back in done.stderr.decode() and len(done.stdout.splitlines()) == 1, words, done)
        expect_equal("--after " + dated[1] in done.stderr.decode(), words[0] == "tail", "the advice to add the epoch")
    cut = "1-%d-0" % node.status().last_index  # the log has that record in the new epoch
    for words, code in (("tail", "--no-follow"), 4), (("query", "--order", "log"), 1):
        expect(back in node.cli(*words, "--after", cut, code=code).stderr.decode(), words, "after a cut position")
    for after, code, events in (back, 0, 3), (dated[1], 0, 1), (ids[1] + "@1", 4, 0), (ids[1] + "@x", 2, 0):
        done = node.cli("tail", "--no-follow", "--after", after, code=code)
        expect_equal(len(done.stdout.splitlines()), events, after)
    with pytest.warns(sluice.GapWarning, match=back):
        rest = list(sluice.Client("127.0.0.1:%d" % node.port).subscribe(after=ids[1], end="now"))
    expect_equal(len(rest), 1, "Python")
    stopped_replays("after")
    for origin in origins:
        said = node.cli("replay", "resume", "before" + origin, code=1).stderr.decode()
        expect(back in said and "replayed 0 events" in said, "it warns, and goes on to its end", said)
        state = tmp_path / "sluice/replays" / ("before" + origin) / "state.json"
        state.write_text(state.read_text().replace('"done"', '"stopped"'))
        expect(b"in doubt" in node.cli("replay", "resume", "before" + origin, code=1).stderr, "that is remembered")
        expect(b"failover" not in node.cli("replay", "resume", "after" + origin).stderr, origin)
    list(sluice.Client("127.0.0.1:%d" % node.port).subscribe("moved", end="now"))
    seek = "subscription", "seek", "moved", "--to"
    wait_until(lambda: node.cli(*seek, "first", code=None).returncode == 0, "the name is free")
    expect(back in node.insist(*seek, ids[1]).stderr.decode(), "a seek warns")
    expect(b"failover" not in node.insist(*seek, dated[1]).stderr, "but not with the present epoch")
    expect(back in node.cli(*seek, ids[1] + "@1", code=4).stderr.decode(), "and refuses an earlier one")
    node.insist("subscription", "delete", "moved")

    stored(three.leader().port, [trade("doubt", b"later")])
    later = json.loads(node.insist("query", "--order", "log", "--json", "--barrier").stdout.splitlines()[-1])
    three.leader().insist("log", "prune", "--before", later["ingestionId"].split("-")[1], "--yes")
    node.insist("query", "--count", "--barrier")
    done = node.cli("tail", "--no-follow", "--after", ids[2], code=0)
    expect(b"the end of their epoch" in done.stderr and len(done.stdout.splitlines()) == 1, "only a warning", done)
    expect_equal(get("/subscribe?to=now&after=" + ids[2])[0], ("failover", None), "no position to go back to")
    for m in three.running():
        m.kill()
