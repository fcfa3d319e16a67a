"""test_risk.py - the risk score of each event is that of read/risk.md, as another implementation computes it, and the
same however it is asked for: from indexes, from memory, after a restart, and in patterns.

Environment: SLUICE_BIN (where sluiced and sluice are).
"""
import contextlib
import csv
import glob
import json
import os
import pathlib
import re
import struct
import subprocess
import tarfile
import time
from decimal import Decimal
from typing import Any, Optional

import pytest

from job_rig import reached
from kept_node import kept_node
from risk_model import Model
from rule_rig import in_file, reaches
from sluice_node import BIN, ROOT, WORK, Node, Stream, client_frame, expect, expect_equal, wait_until, wire

scores: dict[str, Optional[int]] = {}
model = Model()
node: Any = None  # these two come from shared()
to: tuple[str, ...] = ()


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node, to
    os.mkdir(os.path.join(WORK, "out"))
    node = Node("risk", log__segment_bytes="1MiB", rules__files_dir=os.path.join(WORK, "out"))
    to = ("--address", "127.0.0.1:%d" % node.port)


def place(event: dict[str, Any]) -> tuple[int, int]:
    index, slot = event["ingestionId"].split("-")[1:]
    return int(index), int(slot)


def lines(done: Any) -> list[dict[str, Any]]:
    return [json.loads(line, parse_float=Decimal) for line in done.stdout.splitlines()]


def events(*options: str, directory: Optional[str] = None) -> list[dict[str, Any]]:
    """In the order of the log."""
    where = ("--dir", directory) if directory else ("--barrier",)
    return sorted(lines(node.cli("query", "--json", *where, *options)), key=place)


def send(*sent: dict[str, Any]) -> None:
    text = "".join(json.dumps(e) + "\n" for e in sent).encode()
    node.cli("send", *to, "--json", "-", "--now", "--quiet", text=text)


def trade(ident: str, price: float, size: int, symbol: str = "CALM") -> dict[str, Any]:
    return {"type": "TRADE", "source": "desk", "id": "text:" + ident, "symbol": symbol,
            "trade": {"price": price, "size": size}}


def compared() -> list[dict[str, Any]]:
    """The events that are new, each with the score that the model gives it."""
    last = list(scores)[-1:]
    new = lines(node.cli("query", "--json", "--barrier", "--order", "log", *(["--after"] + last if last else [])))
    for event in new:
        expect_equal(event.get("risk"), model.score(event), "the score of %s" % event)
        scores[event["ingestionId"]] = event.get("risk")
    return new


@pytest.mark.prepares
def test_model():
    """every score is what the page's formula gives"""
    node.start()
    node.cli("send", *to, "--generate", "20000", "--symbols", "20", "--quiet")
    send(*(trade("t%d" % i, 100 + i % 5 / 100, 100 * (1 + i % 7)) for i in range(500)))
    send(trade("far", 250, 300), trade("large", 100, 10**7), trade("calm", 100.01, 200))
    seen = compared()
    generated = sorted(e["risk"] for e in seen if e["source"] == "generate" and "risk" in e)
    by_id = {e["id"]: e.get("risk") for e in seen if e["source"] == "desk"}
    expect(by_id["far"] == 100 and by_id["large"] >= 60 and by_id["calm"] < 5,
           by_id["far"], by_id["large"], by_id["calm"])
    part = {"p%s" % p: generated[int(len(generated) * p / 100)] for p in (50, 90, 99, 99.9)}
    expect(part["p90"] < 10 and part["p99"] < 80, "the generated market is calm, and has", part)
    print("     %d scores are the same; generated events: %s" % (len(seen), part))


def test_example():
    """the page's example is what the node says"""
    with open(os.path.join(ROOT, "docs/read/risk.md"), encoding="utf-8") as page:
        rows = re.findall(r"^\| ([\d.]+) \| (\d+) \| (\d+) \|", page.read().split("## Example")[1], re.MULTILINE)
    expect_equal(len(rows), 6, "rows")
    send(*(trade("e%d" % i, 100, 100, "ACME") for i in range(128)))
    send(*(trade("r%d" % i, float(price), int(size), "ACME") for i, (price, size, _) in enumerate(rows)))
    got = [e.get("risk") for e in compared()]
    expect_equal(got, [None] * 2 + [0] * 126 + [int(score) for _, _, score in rows], "the scores")


@pytest.mark.parametrize("history_s", [3600, 900, 120])
def test_backfill(history_s: int) -> None:
    """a load of old prices has averages of its own, so live events score as if it had not happened"""
    long = "L" * 32
    with Node(f"backfill-{history_s}", log__segment_bytes="1MiB") as own:
        def store(source: str, age_s: int, prices: list[int]) -> None:
            rows = [trade(f"{symbol}{i}-{price}", price, 100, symbol) | {
                "source": source, "timestamp": time.time_ns() - age_s * 10**9}
                for i, price in enumerate(prices) for symbol in ("CALM", long)]
            own.cli("send", "--address", "127.0.0.1:%d" % own.port, "--json", "-", "--history", "--quiet",
                    text="".join(json.dumps(row) + "\n" for row in rows).encode())
        store("live", 0, [400] * 200)
        store("vendor", history_s, [100] * 300 + [400])
        store("live", 0, [401, 100])
        for where in (), ("--dir", own.data):
            models = {"live": Model(), "vendor": Model()}
            found = lines(own.cli("query", "--json", "--order", "log", *where))
            alone = found if history_s == 3600 else [e for e in found if e["source"] == "live"]
            assert [e.get("risk") for e in alone] == [models[e["source"]].score(e) for e in alone]
            assert [e["risk"] // 50 for e in found[-4:]] == [0, 0, 2, 2]


def test_delayed_feeds() -> None:
    """a delayed feed has scores, alone and beside others, and so has a live feed that is held up"""
    with Node("delayed") as own:
        def store(source: str, age_s: int, prices: list[int]) -> list[int]:
            rows = [trade(os.urandom(8).hex(), price, 100) | {
                "source": source, "timestamp": time.time_ns() - age_s * 10**9} for price in prices]
            own.cli("send", "--address", "127.0.0.1:%d" % own.port, "--json", "-", "--quiet",
                    text="".join(json.dumps(row) + "\n" for row in rows).encode())
            return [e["risk"] for e in lines(own.cli("query", "--json", "--order", "log"))[-2:]]
        assert store("delayed", 900, [300] * 200 + [75]) == [0, 100]
        store("vendor", 900, [100] * 300)
        assert store("live", 0, [400] * 200 + [100]) == [0, 100]
        assert store("delayed", 900, [300, 75]) == [0, 100]
        assert store("live", 120, [400, 100]) == [0, 100]
        store("live", 120, [400] * 200)
        store("live", 0, [500] * 2000)
        assert store("live", 120, [500, 100]) == [0, 100]


def test_settings():
    """a setting counts from its place in the log on, and an earlier score stays"""
    before = dict(scores)
    for key, value in (("size", 0), ("memory_events", 300), ("price", 50), ("book", 0), ("spread", 33),
                       ("memory_events", 128), ("price", 100)):
        node.cli("config", "set", "risk." + key, str(value))
        model.settings[key] = value
        node.cli("send", *to, "--generate", "2000", "--symbols", "20", "--source", "%s-%d" % (key, value), "--quiet")
        send(trade("large%s%d" % (key, value), 100, 10**8), trade("cheap%s%d" % (key, value), 1, 100))
        got = {e["id"]: e.get("risk") for e in compared()}
        expect_equal(got["large%s%d" % (key, value)], 0, "a large trade")
        expect(20 <= got["cheap%s%d" % (key, value)] <= model.settings["price"], got)
    node.cli("config", "set", "risk.size", "101", code=4)
    now = {e["ingestionId"]: e.get("risk") for e in events()}
    expect_equal({i: now[i] for i in before}, before, "earlier ones")


PATTERN = '{"risk": [{"numeric": [">=", 40]}]}'


def chosen() -> dict[str, int]:
    return {i: r for i, r in scores.items() if r is not None and r >= 40}


def reader(pattern: str = PATTERN, **request: Any) -> Any:
    """A connection with a subscription to the pattern."""
    s = Stream(node.port, hello=False)
    s.send(client_frame(1, wire.Hello(protocol=1, reads=True).SerializeToString()))
    s.send(client_frame(4, wire.Subscribe(pattern=pattern, **request).SerializeToString()))
    expect(s.next().HasField("welcome"), "a welcome")
    return s


def subscribe(**request: Any) -> dict[str, Optional[int]]:
    """What a subscription gives up to now, with the scores that it says."""
    got: dict[str, Optional[int]] = {}
    with reader(to_now=True, **request) as s:
        while True:
            frame = s.next()
            expect(frame is not None and frame.HasField("events"), frame)
            for added in (e.enrichment for e in frame.events.events):
                got[added.ingestion_id] = added.risk.score if added.HasField("risk") else None
            if frame.events.end:
                return got


def tail(*options: str, pattern: str = PATTERN) -> dict[str, Optional[int]]:
    done = node.cli("tail", "--json", "--where", pattern, *options)
    return {e["enrichment"]["ingestionId"]: e["enrichment"].get("risk", {}).get("score") for e in lines(done)}


@pytest.mark.needs("test_settings")
def test_patterns():
    """a pattern for the score chooses the same events in queries, tails and subscriptions, from any place on"""
    wanted = chosen()
    expect(len(wanted) > 5, wanted)
    expect_equal({e["ingestionId"]: e.get("risk") for e in events("--where", PATTERN)}, wanted, "of a query")
    expect_equal(tail("--no-follow"), wanted, "of a tail")
    expect_equal(subscribe(from_first=True), wanted, "of a subscription")
    middle = list(scores)[len(scores) * 2 // 3]
    later = {i: r for i, r in wanted.items() if place({"ingestionId": i}) > place({"ingestionId": middle})}
    expect_equal(tail("--no-follow", "--after", middle), later, "of a tail from the middle on")
    expect_equal(subscribe(after=middle), later, "of a subscription from the middle on")
    own = {"type": "TRADE", "source": "desk", "id": "text:own", "symbol": "CALM", "attributes": {"risk": "99"},
           "trade": {"price": 100, "size": 100}}
    send(own)
    expect_equal(subscribe(from_first=True), wanted, "with an attribute of the same name")
    expect_equal([e["id"] for e in events("--where", '{"attributes": {"risk": ["99"]}}')], ["own"], "the attribute")


EVERY_EVENT = '{"risk": [{"exists": true}, {"exists": false}]}'


def test_unknown():
    """an unknown score is left out in every format, and matches no number"""
    compared()
    after = list(scores)[-1]
    send(*(trade("n%d" % i, 100, 100, "NEW") for i in range(3)))
    new = {e["ingestionId"]: e.get("risk") for e in compared()}
    expect_equal(list(new.values()), [None, None, 0], "in JSON")
    asked = ("query", "--symbol", "NEW", "--format")
    rows = csv.DictReader(node.cli(*asked, "csv").stdout.decode().splitlines())
    expect_equal([row["risk"] for row in rows], ["", "", "0"], "in CSV")
    text = node.cli(*asked, "table").stdout.splitlines()
    expect_equal([b"risk" in line for line in text], [False, False, True], "as text")
    for pattern, wanted in ((EVERY_EVENT, (None, 0)), ('{"risk": [{"exists": false}]}', (None,)),
                            ('{"risk": [{"exists": true}]}', (0,)), ('{"risk": [{"numeric": ["<", 10]}]}', (0,))):
        some = {i: r for i, r in new.items() if r in wanted}
        found = events("--symbol", "NEW", "--where", pattern)
        expect_equal({e["ingestionId"]: e.get("risk") for e in found}, some, "a query for " + pattern)
        expect_equal(tail("--no-follow", "--after", after, pattern=pattern), some, "a tail for " + pattern)
        expect_equal(subscribe(pattern=pattern, after=after), some, "a subscription to " + pattern)
    node.cli("rule", "set", "new", "--pattern", json.dumps({"symbol": ["NEW"], **json.loads(EVERY_EVENT)}),
             "--target", "file:new.jsonl", "--from", "first")
    reaches(node, "new", delivered=3)
    expect_equal({e["ingestionId"]: e.get("risk") for e in in_file(node, "new.jsonl")}, new, "of a rule")
    node.cli("rule", "delete", "new")


def test_live():
    """an outlier reaches a live tail and a live subscription that wait for it"""
    with reader() as s:
        expect(s.next().HasField("events"), "the subscription has begun")
        with subprocess.Popen([os.path.join(BIN, "sluice"), "tail", "--where", PATTERN, "--count", "1"],
                              env=dict(os.environ, SLUICE_SOCKET=node.socket), stdout=subprocess.PIPE) as follower:
            sent = 0

            def tail_ends() -> bool:  # it may begin behind any of them
                nonlocal sent
                sent += 1
                send(trade("live%d" % sent, 300 * sent, 100))
                return follower.poll() is not None
            try:
                wait_until(tail_ends, "the tail has an outlier")
                expect(b" risk " in follower.stdout.read(), "the tail shows the score")
            finally:
                follower.kill()
        frame = s.next()
        while not frame.events.events:
            frame = s.next()
        expect_equal(frame.events.events[0].id, b"live1", "of the subscription")


@pytest.mark.needs("test_settings")
def test_anywhere():
    """a restart, the directory alone and indexes made in any order change no score"""
    def all_scores(directory: Optional[str] = None) -> dict[str, Optional[int]]:
        return {e["ingestionId"]: e.get("risk") for e in events(directory=directory)}
    wanted = all_scores()
    expect_equal({i: wanted[i] for i in scores}, scores, "later")
    node.stop()
    expect_equal(all_scores(node.data), wanted, "of the directory")
    log = os.path.join(node.data, "log")
    indexes = sorted(n for n in os.listdir(log) if n.endswith(".idx"))
    expect(len(indexes) > 2, indexes)
    made = {}
    for name in indexes:
        with open(os.path.join(log, name), "rb") as f:
            made[name] = f.read()
    for gone in (indexes[1:], indexes[1:2], indexes):
        for name in gone:
            os.remove(os.path.join(log, name))
        expect_equal(all_scores(node.data), wanted, "without %d indexes" % len(gone))
        node.cli("index", "rebuild", "--missing", node.data)
        for name, was in made.items():
            with open(os.path.join(log, name), "rb") as f:
                expect(f.read() == was, name, "has other bytes")
    node.start()
    expect_equal(all_scores(), wanted, "after the restart")


def rotate(symbols: range, name: str) -> None:
    """Sends a trade for each of these options."""
    send(*(trade("%s-%d" % (name, i), 12 + i % 7, 1, "O%08d" % i) for i in symbols))


def files(ending: str) -> list[str]:
    return sorted(glob.glob(node.data + "/log/*" + ending))


def seal() -> None:
    """Has the last segment closed, and waits for its index."""
    before = len(files(".seg"))

    def closed() -> bool:
        send(trade("quiet%d" % time.monotonic_ns(), 100, 100))
        return len(files(".seg")) > before
    wait_until(closed, "the segment is closed")
    reached(node, "indexed")


def resident_bytes() -> int:
    with open("/proc/%d/statm" % node.process.pid, encoding="ascii") as f:
        return int(f.read().split()[1]) * os.sysconf("SC_PAGE_SIZE")


OPTIONS = range(20000)


def test_many_symbols():
    """20,000 symbols in rotation have scores, a quiet segment has a small index, and readers share one state"""
    node.stop()
    node.configure({**node.keys, "log.segment_age_s_max": 1})
    node.start()
    compared()
    for turn in range(3):
        rotate(OPTIONS, "turn%d" % turn)
    send(trade("outlier", 5000, 1, "O%08d" % 0))
    expect_equal([e.get("risk") for e in compared()], [None] * 40000 + [0] * 20000 + [2], "the scores")
    seal()
    seal()
    quiet = os.path.getsize(files(".idx")[-1])
    expect(quiet <= 64 << 10, "the index of a quiet segment has", quiet)

    def reading(name: str, n: int) -> None:
        readers = [stack.enter_context(reader('{"risk": [0], "id": ["%s"]}' % name)) for _ in range(n)]
        for s in readers:
            expect(s.next().HasField("events"), "the subscription has begun")
        send(trade(name, 13, 1, "O%08d" % 1))
        for s in readers:
            wait_until(lambda s=s: s.next().events.events, "the event arrives")
    with contextlib.ExitStack() as stack:
        reading("one", 1)
        before = resident_bytes()
        reading("many", 40)
        expect(resident_bytes() - before < 40 << 20, "40 readers take", resident_bytes() - before)


@pytest.mark.needs("test_many_symbols")
def test_pruned():
    """what is usual for a symbol outlives the segments that had its events, and a restart"""
    seal()
    compared()
    last = int(files(".seg")[-1][-20:-4], 16)

    def journaled() -> bool:
        with open(node.data + "/log/risk", "rb") as f:
            return struct.pack("<QQ", last, 1) in f.read()
    wait_until(journaled, "the state is saved")
    node.cli("log", "prune", "--before", str(last), "--yes")
    wait_until(lambda: len(files(".seg")) <= 2, "the segments are removed")
    node.stop()
    node.start()
    send(*(trade("after%d" % i, 5000, 1, "O%08d" % i) for i in range(100, 200)))
    got = {e["ingestionId"]: e.get("risk") for e in events("--where", '{"id": [{"prefix": "after"}]}')}
    expect_equal(list(got.values()), [2] * 100, "the scores")
    expect_equal(subscribe(pattern='{"risk": [2], "id": [{"prefix": "after"}]}', from_first=True), got, "subscribed")


def test_upgrade():
    """indexes of version 2 answer until they are replaced, and then the scores follow from the log alone"""
    with tarfile.open(os.path.join(ROOT, "tests/released/release-0.2/one.tar.xz")) as archive:
        archive.extractall(WORK)
    old = kept_node(os.path.join(WORK, "one"), 1)

    def answer(*where: str) -> list[dict[str, Any]]:
        return lines(old.cli("query", "--json", "--order", "log", *where))

    def versions() -> set[int]:
        return {pathlib.Path(p).read_bytes()[8] for p in glob.glob(old.data + "/log/*.idx")}
    expect_equal(versions(), {2}, "the released versions")
    before = answer("--dir", old.data)
    old.cli("index", "verify", old.data)
    old.start()
    expect_equal(len(answer("--barrier")), len(before), "events at the start")
    wait_until(lambda: versions() == {6}, "the indexes are replaced")
    after, again = answer(), Model()
    expect_equal([e.get("risk") for e in after], [again.score(e) for e in after], "the scores")
    expect_equal([e.get("risk", 0) for e in after], [e.get("risk", 0) for e in before], "the known scores")
    expect(any("risk" not in e for e in after), "every score is known")
    old.stop()
