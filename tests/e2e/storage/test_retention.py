"""test_retention.py - the log of a real node forgets: by age, by size and by hand, and not when a clock has jumped."""
import os
import time
import urllib.request

import pytest

from job_rig import reached
from sluice_cluster import Cluster
from sluice_node import (WAIT_S, Node, Stream, client_frame, ev, expect, expect_equal, free_port, trade,
                         wait_until, wire)
from wrong_clock import wrong_clock

DAY_S = 86400
shifts_s: dict[Node, int] = {}  # how wrong the clocks are


def start_at(node, shift_s):
    """With a clock that is wrong by so many seconds."""
    shifts_s[node] = shift_s
    node.start(wrong_clock(shift_s))


def send(node, name, n, kind=ev.TRADE):
    now = time.time_ns() + shifts_s.get(node, 0) * 10 ** 9
    with Stream(node.port) as s:
        expect_equal(s.batch([event(name, i, now, kind) for i in range(n)]).accepted, n, "accepted")


def count(node, *args):
    return int(node.cli("query", "--count", *args).stdout)


def seen(node):
    """The sources of all events that a tail and a subscription give, which agree."""
    tail = [ev.Event.FromString(raw).source for _, _, raw in node.tail(node.status().first_index)]
    expect_equal(subscribed(node.port), tail, "what a subscription and a tail give")
    expect_equal(count(node), len(tail), "counted")
    return sorted(set(tail))


def segments(node):
    return sorted(n for n in os.listdir(os.path.join(node.data, "log")) if n.startswith("0") and n.endswith(".seg"))


def indexed(node):
    """All segments but the last one are sealed, and have an index."""
    reached(node, "indexed", node.status().applied_index)


def event(source, i, when, kind):
    if kind == ev.TRADE:
        return trade(source, b"%d" % i, i, when=when)
    e = ev.Event(type=kind, source=source, id=b"%d" % i, symbol="AAPL", timestamp_ns=when)
    e.quote.bid_price, e.quote.ask_price, e.quote.bid_size, e.quote.ask_size = 10, 11, 1, 1
    return e.SerializeToString()


def subscribed(port, **place):
    """The sources of all events from a place on, or the error."""
    got = []
    with Stream(port, hello=False) as s:
        s.send(client_frame(1, wire.Hello(protocol=1, reads=True).SerializeToString()))
        s.next()
        place = place or {"from_first": True}
        s.send(client_frame(4, wire.Subscribe(to_now=True, **place).SerializeToString()))
        while True:
            frame = s.next()
            if frame.error.message:
                return frame.error
            got += [e.source for e in frame.events.events]
            if frame.events.end:
                return got


def seal(node, name):
    """Ends the segment: it is closed a second after its first event, with the next one."""
    before = len(segments(node))

    def sealed():
        send(node, "%s-%d" % (name, time.monotonic_ns()), 1)
        return len(segments(node)) > before
    wait_until(sealed, "the segment is closed")
    indexed(node)


def test_age():
    """events expire by their type's age, not by a clock that has jumped"""
    node = Node("age", log__segment_age_s_max=1)
    start_at(node, -400 * DAY_S)
    node.set("log.packs", "off")  # it looks at the files; test_packs.py has the same with packs
    days = [s["value"] for s in node.json("config", "get", "retention.days")]
    expect_equal(days, ["0"], "a new cluster keeps everything")
    node.cli("config", "set", "retention.days", "365")
    send(node, "first", 10)
    seal(node, "filler")
    node.stop()
    start_at(node, -400 * DAY_S + 7200)  # the leader finds the time right
    wait_until(lambda: "heldTimeNs" in node.json("status")["retention"], "a plan")
    send(node, "second", 10)
    node.stop()

    start_at(node, -10 * DAY_S)  # a jump, or a node that was off for long
    send(node, "trades", 10)
    send(node, "quotes", 10, ev.QUOTE)
    seal(node, "filler")
    said = wait_until(lambda: node.json("status")["retention"]["clock"], "the status tells of the leap")
    expect("--confirm-clock" in said, said)
    expect({"first", "second", "trades", "quotes"} <= set(seen(node)), seen(node))
    node.cli("log", "prune", "--confirm-clock", code=2)
    node.cli("log", "prune", "--confirm-clock", "--yes")
    wait_until(lambda: node.status().first_index > 1, "retention has moved the beginning, which would end a tail")
    left = seen(node)
    expect("first" not in left and "second" not in left and {"trades", "quotes"} <= set(left), left)
    expect_equal(node.json("status")["retention"]["clock"], "", "the clock")
    node.cli("get", "--source", "first", "0", code=1)
    node.stop()

    start_at(node, 0)
    node.cli("config", "set", "retention.days.quote", "5", "--yes")
    node.cli("log", "prune", "--confirm-clock", "--yes")
    left = seen(node)
    expect("quotes" not in left and "trades" in left, left)
    expect_equal((count(node, "--type", "quote"), count(node, "--source", "trades")), (0, 10), "counts")
    node.cli("get", "--source", "quotes", "0", code=1)
    node.cli("get", "--source", "trades", "0")
    node.cli("config", "set", "retention.days.quote", "0")
    expect("quotes" in seen(node), "they are there again, as long as their segment is")
    node.stop()
    node.verify()


@pytest.mark.full  # it waits for a minute
def test_an_idle_node_lets_events_expire():
    node = Node("idle", audit__sign_interval_s=1)  # a later checkpoint would move the time, too
    start_at(node, 30 - DAY_S)
    node.cli("config", "set", "retention.days.trade", "1")
    send(node, "trades", 10)
    send(node, "quotes", 10, ev.QUOTE)
    node.stop()
    start_at(node, 0)
    wait_until(lambda: count(node, "--type", "trade") == 0, "the trades have expired", 60 + WAIT_S)
    expect_equal(count(node), 10, "the quotes")
    node.stop()


def test_leap_while_running():
    """the status tells of a jump of the clock at once, and not only with the next plan"""
    node = Node("leap")
    jump = node.data + ".jump"
    node.start(wrong_clock(2 * DAY_S, once=jump))
    node.set("retention.days", "365")
    send(node, "before", 1)
    node.cli("log", "prune", "--confirm-clock")
    open(jump, "wb").close()
    send(node, "after", 1)
    expect(b"--confirm-clock" in node.cli("status").stdout, "the status tells of the jump")
    node.stop()


def read_to_now(port, **subscribe):
    """The ids of the events that a subscription gives, which acknowledges if it has a name, and its error."""
    got = []
    with Stream(port, hello=False) as s:
        s.send(client_frame(1, wire.Hello(protocol=1, reads=True).SerializeToString()))
        s.next()
        s.send(client_frame(4, wire.Subscribe(to_now=True, **subscribe).SerializeToString()))
        while True:
            frame = s.next()
            got += [int(e.id) for e in frame.events.events]
            if "name" in subscribe and frame.events.position:
                s.send(client_frame(5, wire.Ack(position=frame.events.position).SerializeToString()))
            if frame.error.message or frame.events.end:
                return got, frame.error


def test_expired_in_front_of_a_reader():
    """every reader is told of wanted events that expired before it came to them, and gets all others"""
    node = Node("expired", http__listen="127.0.0.1:%d" % free_port())
    start_at(node, -3 * DAY_S)
    node.cli("config", "set", "retention.days.quote", "2")
    send(node, "read", 1)
    place = ev.Event.FromString(list(node.tail())[-1][2]).enrichment.ingestion_id
    expect_equal(read_to_now(node.port, name="slow", session=1, from_first=True)[0], [0], "the name has begun")
    wait_until(lambda: node.json("subscription", "show", "slow")[0]["position"] == place, "the cluster knows it")
    with Stream(node.port) as s:
        for first in 0, 4, 8:  # the even ones are quotes
            s.batch([event("mixed", i, time.time_ns() - 3 * DAY_S * 10 ** 9, ev.TRADE if i % 2 else ev.QUOTE)
                     for i in range(first, first + 4)])
    node.stop()
    start_at(node, 0)
    send(node, "new", 1)
    node.cli("log", "prune", "--confirm-clock", "--yes")
    trades = list(range(1, 12, 2))
    only = '{"source": ["mixed"]}'

    got, error = read_to_now(node.port, after=place, pattern=only)
    expect_equal((got, error.code), ([1, 3], wire.ERROR_LOG_BEGINS_LATER), "up to the end of that record")
    expect("expired" in error.message, error)
    got, again = read_to_now(node.port, after=error.position, pattern=only)
    expect_equal((got, again.code), (trades[2:], error.code), "one more error, at the last record that has lost events")
    got, after = read_to_now(node.port, after=again.position, pattern=only)
    expect_equal((got, after.message), ([], ""), "after that error's position")
    for subscribe in ({"from_first": True, "pattern": only},
                      {"after": place, "pattern": '{"source": ["mixed"], "type": ["trade"]}'}):
        got, none = read_to_now(node.port, **subscribe)
        expect_equal((got, none.message), (trades, ""), "it did not expect or want them: %s" % subscribe)

    for session, wanted in (2, ([1, 3], error.code)), (3, (trades[2:], error.code)), (4, ([], 0)):
        wait_until(lambda: not node.json("subscription", "show", "slow")[0]["held"], "the name is free")
        got, named = read_to_now(node.port, name="slow", session=session, pattern=only)
        expect_equal((got, named.code), wanted, "a name, in a new run of its program")

    with urllib.request.urlopen("http://%s/subscribe?to=now&after=%s" % (node.keys["http.listen"], place),
                                timeout=WAIT_S) as answer:
        text = answer.read().decode()
    expect("id: %s\nevent: error\n" % error.position in text and "expired" in text, text)
    told = node.cli("tail", "--no-follow", "--after", place, code=1)
    expect(len(told.stdout.splitlines()) == 2 and error.position.encode() in told.stderr, told)
    rest = node.cli("tail", "--no-follow", "--source", "mixed", "--after", error.position, code=1)
    expect(len(rest.stdout.splitlines()) == 4 and again.position.encode() in rest.stderr, rest)
    replay = node.cli("replay", "--target", "stdout", "--source", "mixed", "--after", place)
    expect(len(replay.stdout.splitlines()) == 6 and b"expired were left out: 6" in replay.stderr, replay)
    node.stop()


def test_prune():
    """an operator removes the oldest events, and readers that want them are told"""
    node = Node("prune", log__segment_age_s_max=1)
    node.start()
    wait_until(lambda: "heldTimeNs" in node.json("status")["retention"], "the status says since when events are held")
    send(node, "first", 100)
    seal(node, "filler")
    before_ns = time.time_ns()
    send(node, "second", 100)
    place = next(i for i, _, raw in node.tail() if ev.Event.FromString(raw).source == "second")
    would = node.json("log", "prune", "--before", str(place), "--dry-run")
    expect_equal((would["removed"], would["firstIndex"]), (False, place), "a dry run")
    expect(would["events"] >= 100 and would["bytes"] > 0, would)
    expect("first" in seen(node), "a dry run removes nothing")
    node.cli("log", "prune", "--before", str(place), code=2)
    done = node.json("log", "prune", "--before", str(place), "--yes")
    expect_equal((done["removed"], done["events"]), (True, would["events"]), "removed")
    expect_equal(seen(node), ["second"], "what is left")
    expect_equal(node.status().first_index, place, "the log's beginning")
    expect(b"including those that were removed" in node.cli("status").stdout, "status says what it counts")
    wait_until(lambda: node.json("status")["retention"]["heldTimeNs"] > before_ns, "and does so after a prune")
    error = subscribed(node.port, after="1-3-0")
    expect_equal(error.code, wire.ERROR_LOG_BEGINS_LATER, "an old position")
    expect_equal(subscribed(node.port, after=error.position), ["second"] * 100, "from there on")
    send(node, "first", 100)  # they are new again
    expect_equal(seen(node), ["first", "second"], "after a late resend")
    for point, code in ((str(place), 1), ("1", 1), ("1971-01-01T00:00:00Z", 1), ("1971-01-01", 2), ("1000000", 4),
                        ("1-4-0", 2), ("soon", 2)):
        node.cli("log", "prune", "--before", point, "--yes", code=code)
    node.cli("log", "prune", "--yes", code=2)
    node.stop()
    node.start()
    expect_equal(seen(node), ["first", "second"], "after a restart")
    node.cli("log", "prune", "--before", "2200-01-01T00:00Z", "--yes", code=4)
    expect_equal(seen(node), ["first", "second"], "after a prune up to a time in the future")
    node.cli("log", "prune", "--before", "now", "--yes")
    expect_equal(seen(node), [], "after a prune up to a time that is later than the last record")
    node.stop()
    node.verify()


def test_size():
    """a log that is larger than allowed loses its oldest segments"""
    node = Node("size", log__segment_bytes="4MiB")
    node.start()
    node.set("log.packs", "off")  # packed, all events would fit
    node.cli("send", "--address", "127.0.0.1:%d" % node.port, "--generate", "800000")
    full = segments(node)
    while segments(node) == full:  # leaves the last segment nearly empty
        node.cli("send", "--address", "127.0.0.1:%d" % node.port, "--generate", "3000")
    indexed(node)
    before = count(node)
    # The log grows by a few records after the dry run, so the limit lies in the middle of a segment.
    limit_mib = sum(os.path.getsize(os.path.join(node.data, "log", name)) for name in full[-16:]) // 2**20 + 3
    would = node.json("config", "set", "retention.bytes", "%dMiB" % limit_mib, "--dry-run")
    change = node.json("config", "set", "retention.bytes", "%dMiB" % limit_mib, "--yes")  # the leader looks at once
    expect_equal(change["value"], str(limit_mib * 2**20), "what is stored")
    wait_until(lambda: node.json("status")["firstIndex"] > 1, "the oldest events go")
    left = count(node)
    expect(before / 3 < left < before, left, "events are left of", before)
    expect_equal(would["events"], before - left, "what the dry run has said")
    node.ledger()
    node.stop()
    node.verify()


def test_three():
    """any node takes the command, and all of them forget alike"""
    cluster = Cluster("three", 3)
    cluster.start()
    cluster.init(1)
    cluster.healthy()
    with Stream(cluster[1].port) as s:
        for i in range(20):
            expect_equal(s.batch([trade("first", b"%d" % i)]).accepted, 1, "accepted")
    cluster.together()
    follower = next(m for m in cluster if m.status().role == "follower")
    before = [i for i, _, _ in follower.tail()][10]
    follower.cli("log", "prune", "--before", str(before), "--yes")
    cluster.together()
    for m in cluster:
        expect_equal((m.status().first_index, m.cli("query", "--count").stdout), (before, b"10\n"), "what is left")
    cluster.stop()


def test_restored():
    """a restored log keeps everything, whatever limits it had"""
    node = Node("original")
    node.start()
    limits = {"days": "7", "days.trade": "3", "bytes": "100000000", "disk_percent": "90", "days.quote": "0"}
    for key, value in limits.items():
        node.cli("config", "set", "retention." + key, value)
    send(node, "first", 10)
    node.stop()
    copy = Node("copy")
    node.cli("restore", "--from", node.data, "--to", copy.data)
    copy.start()
    kept = [(s["key"], s["value"]) for s in copy.json("config", "get") if s["key"].startswith("retention.")]
    expect_equal(kept, [("retention.days", "0"), ("retention.bytes", "0"), ("retention.disk_percent", "0")], "limits")
    expect_equal(seen(copy), ["first"], "events")

    def is_reported() -> bool:
        return "retention_lifted" in [p["code"] for p in copy.json("status")["problems"]]
    wait_until(is_reported, "the status tells of the lifted limits")
    for key in limits:
        copy.cli("config", "set", "retention." + key, "0")
    wait_until(lambda: not is_reported(), "somebody has chosen to keep everything")
    copy.stop()
