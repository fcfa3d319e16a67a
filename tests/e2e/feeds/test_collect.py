"""test_collect.py - whatever happens to collectors and nodes, the log has each event of a feed once, or a gap."""
import json
import os
import pathlib
import re
import shutil
import subprocess
import time
from collections.abc import Iterable, Iterator

import pytest
import requests

from exchange_rig import Exchange
from link_rig import Reader, events_of
from sluice_cluster import Cluster
from sluice_node import BIN, WAIT_S, WORK, Node, ev, free_port, stored, trade, wait_until
from target_servers import Nats
from test_brokers import drained, expect_gaps, expect_prices, from_nats, publish, restored, tick

processes: list[subprocess.Popen[bytes]] = []


class Collector:
    """Collects the trades of a made-up exchange. It cannot fill gaps, because nothing answers at its REST address."""

    def __init__(self, x: Exchange, nodes: Iterable[Node], source: str, *more: str, channel: str = "trades") -> None:
        self.x, self.port, self.channel = x, free_port(), channel
        self.words = ["collect", *x.words(channel), "--rest-url", f"http://127.0.0.1:{free_port()}",
                      "--address", ",".join(f"127.0.0.1:{n.port}" for n in nodes), "--metrics", str(self.port),
                      "--state", f"{WORK}/state/{self.port}", "--collector", str(self.port), "--source", source, *more]
        self.log = pathlib.Path(WORK, f"collector-{self.port}")
        self.start()

    def start(self) -> None:
        before = self.x.subscriptions[self.channel]
        with self.log.open("a") as log:
            self.process = subprocess.Popen([os.path.join(BIN, "sluice"), *self.words], stderr=log)
        processes.append(self.process)
        self.x.wait_subscribed(self.channel, before + 1)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def stop(self) -> None:
        self.process.terminate()
        assert self.process.wait(WAIT_S) == 0, self.log.read_text()

    def metric(self, *names: str) -> float:
        text = requests.get(f"http://127.0.0.1:{self.port}/metrics", timeout=WAIT_S).text
        return sum(map(float, re.findall(r"^sluice_collect_(?:%s)(?:_total)?{.*} (.*)" % "|".join(names), text, re.M)))

    def has(self, n: int, *names: str) -> None:
        wait_until(lambda: self.metric(*names) == n, f"{names} are {n}")

    def says(self, words: str) -> None:
        wait_until(lambda: words in self.log.read_text(), "the collector says " + words)


@pytest.fixture
def x() -> Iterator[Exchange]:
    with Exchange() as exchange:
        yield exchange
        for process in processes:
            process.kill()
            process.wait()


@pytest.fixture(scope="module")
def node() -> Node:
    identities = pathlib.Path(WORK, "identities.yaml")
    identities.write_text("owner: {sources: [owned, walled/BTCUSDT]}")
    identities.chmod(0o600)
    one = Node(ingest__tcp__frame_bytes_max="32KiB", auth__identities_file=str(identities),
               auth__anonymous_networks="[127.0.0.0/8]")
    one.start()
    one.set("gaps.wait_ms", "50")
    return one


def trades(x: Exchange, n: int) -> None:
    for _ in range(n):
        x.trade()


def numbers(at: Node, source: str) -> list[int]:
    events = (ev.Event.FromString(raw) for _, _, raw in at.tail())
    return [e.trade.sequence for e in events if e.source == source]


def gaps(at: Node, source: str) -> list[tuple[int, int]]:
    listed = json.loads(at.cli("gaps", "--json", "--producer", source + "/BTCUSDT/trades", code=None).stdout)
    return sorted((int(g["first"]), int(g["last"])) for g in listed["gaps"])


def all_are_accounted_for(x: Exchange, at: Node, source: str) -> None:
    wait_until(lambda: sorted(numbers(at, source) + [n for a, b in gaps(at, source) for n in range(a, b + 1)]) ==
               [t.number for t in x.trades], "each trade is stored or in a gap")


def test_refusals(x: Exchange, node: Node) -> None:
    """a pause keeps events in their order; a refusal for good loses only its event, and old history is no loss"""
    c = Collector(x, [node], "refusals")
    node.cli("cluster", "pause")
    for i in range(9):
        t = x.trade(times=0)
        x.send("trades", x.trade_message(t._replace(ms=t.ms - 10**10) if i % 4 == 0 else t))
    c.says("PAUSED")
    node.cli("cluster", "resume")
    c.has(2, "lost")
    assert c.metric("repeats") == 1
    c.says("TIMESTAMP_PAST")
    c.stop()
    assert numbers(node, "refusals") == [1001, 1002, 1003, 1005, 1006, 1007]


def test_conflict(x: Exchange, node: Node) -> None:
    """an id that the log has with other contents is no loss"""
    c = Collector(x, [node], "model")
    t = x.trade()
    c.has(1, "stored")
    c.stop()
    assert stored(node.port, [trade("conflict", ev.Event.FromString(list(node.tail())[-1][2]).id)]).accepted == 1
    c = Collector(x, [node], "conflict")
    x.send("trades", x.trade_message(t))
    c.has(1, "conflicts")
    assert c.metric("lost") == 0
    c.stop()


@pytest.mark.usefixtures("x")
def test_one_connection_misses_a_change() -> None:
    """the next change is stored once, although the two collectors name different ones before it"""
    with Exchange("coinbase") as x, Node("misses") as at:
        whole = Collector(x, [at], "misses", channel="books")
        first, = x.subscribers["books"]
        other = Collector(x, [at], "misses", channel="books")
        second, = x.subscribers["books"] - {first}
        for size in range(1, 4):  # the first one becomes part of the snapshot
            x.change(level=("99.5", f"{size}.000"))
        x.subscribers["books"].remove(second)
        x.change(level=("99.5", "4.000"))
        x.subscribers["books"].add(second)
        x.change(level=("99.5", "5.000"))
        wait_until(lambda: whole.metric("conflicts") + other.metric("conflicts") == 1, "a conflict")
        books = [ev.Event.FromString(raw).orderbook for _, _, raw in at.tail()]
        assert sorted(b.bids[0].size for b in books if not b.is_snapshot) == [2000, 3000, 4000, 5000]


@pytest.mark.usefixtures("x")
def test_refusal_in_one_book(node: Node) -> None:
    """only that book has a gap, and is subscribed again"""
    with Exchange("okx") as x:
        other = x.beside("ETH-USDT")
        c = Collector(x, [node], "onebook", other.symbol, channel="books")
        other.wait_subscribed("books")

        def streams_with_gaps() -> set[str]:
            x.change()
            other.change()
            listed = node.json("gaps", code=None)["gaps"]
            return {g["producer"] for g in listed if g["producer"].startswith("onebook/")}

        for one in x, other, x, other:
            one.change(level=("99.5", f"{one.number}.000"))
        wait_until(lambda: c.metric("read") == c.metric("stored") >= 4, "both books are stored")
        x.ms += 10**10
        x.change(level=("99.5", "7.000"))
        x.ms -= 10**10
        x.wait_subscribed("books", 2)
        assert wait_until(streams_with_gaps, "the gap opens") == {f"onebook/{x.symbol}/books"}
        assert other.subscriptions["books"] == 1
        c.stop()


def test_a_burst_beyond_the_spool_is_read_more_slowly(x: Exchange, node: Node) -> None:
    """nothing is dropped while the cluster takes events"""
    node.set("admit.trade", "rate 2000 burst 100")
    c = Collector(x, [node], "burst", "--spool-size", "64KiB")
    trades(x, 3000)
    c.has(3000, "stored", "lost")
    c.stop()
    node.set("admit.trade", "accept")
    assert sorted(numbers(node, "burst")) == [t.number for t in x.trades]


def test_full_spool(x: Exchange, node: Node) -> None:
    """a spool survives kill -9, and what it had no room for is a gap, also at the end of the feed"""
    node.stop()
    c = Collector(x, [node], "full", "--spool-size", "64KiB")
    assert b"another collector uses this spool" in node.cli(*c.words, code=4).stderr
    assert b"cannot listen" in node.cli(*c.words, "--name", "other", code=4).stderr
    while c.metric("lost") == 0:
        trades(x, 50)
    c.kill()
    c.start()
    trades(x, 400)
    c.has(400, "read")
    c.stop()
    node.start()
    c.start()
    c.has(0, "spool_bytes")
    c.stop()
    got = numbers(node, "full")
    assert got == sorted(set(got)) and got[:100] == list(range(1000, 1100)) and got[-1] < x.trades[-1].number
    all_are_accounted_for(x, node, "full")


@pytest.mark.needs("test_refusals")
def test_refused_events_are_gaps(node: Node) -> None:
    """also the last one of a stream"""
    wait_until(lambda: gaps(node, "refusals") == [(1004, 1004), (1008, 1008)], "two gaps")


def test_events_that_age_in_the_spool(x: Exchange, node: Node) -> None:
    """they wait until they may be sent as history"""
    c = Collector(x, [node], "aged")
    node.cli("cluster", "pause")
    node.set("skew.past_ms", "1000")
    x.ms = int(time.time() * 1000)
    x.trade()
    c.says("PAUSED")
    old_ms = 2 * time.time() * 1000 - x.ms + 1000
    wait_until(lambda: time.time() * 1000 > old_ms, "the trade is too old, and was in the spool for most of its life")
    node.cli("cluster", "resume")
    c.says("raise skew.past_ms")
    c.has(1, "stream_failing")
    wait_until(lambda: "stream_failing" in [p["code"] for p in node.json("status")["problems"]], "the problem")
    c.kill()
    c.words.append("--history")
    c.start()
    c.has(0, "spool_bytes")
    c.stop()
    node.set("skew.past_ms", "604800000")
    assert numbers(node, "aged") == [1000]


@pytest.mark.full
def test_refused_reports(x: Exchange, node: Node) -> None:
    """stored events make room although their stream's name belongs to somebody else"""
    c = Collector(x, [node], "walled", "--spool-size", "64KiB")
    while len(x.trades) < 600:
        trades(x, 50)
        c.has(len(x.trades), "stored")
        wait_until(lambda: c.metric("spool_bytes") <= 32 << 10, "half of the spool is free")
    c.says("refuses reports")


def test_summary_comes_before_the_report(x: Exchange, node: Node) -> None:
    """a report that is refused releases nothing, and yet the summary has its stream"""
    c = Collector(x, [node], "walled")
    x.trade()
    c.says("refuses reports")
    copies = pathlib.Path(WORK, f"state/{c.port}/walled").glob("released*")
    assert any(b"walled/BTCUSDT/trades" in copy.read_bytes() for copy in copies)


def test_refusals_of_a_broker(node: Node) -> None:
    """a foreign source, a used id and a wrong time are gaps; a new type is known; an event that has aged waits"""
    with Nats() as nats:
        with from_nats(node.port, nats, "broker") as reader:
            publish(nats, tick(1, id="text:a"), tick(2, source="owned"), tick(3), tick(4, id="text:a"), tick(5),
                    tick(6, timestamp="1970-01-02T00:00:00Z"), tick(7))
            expect_prices(node, "broker", [1, 3, 5, 7])
            node.set("type.news", "70")
            publish(nats, b'{"type":"news","source":"news","custom":{"schema":"a"}}')
            assert wait_until(lambda: events_of(node, "news"), "the news")[0].type == 70
            drained(nats)
            publish(nats, tick(9, timestamp="2000-01-01T00:00:00Z"), tick(10, timestamp="2200-01-01T00:00:00Z"),
                    tick(11))
            expect_prices(node, "broker", [1, 3, 5, 7, 11])
            node.cli("cluster", "pause")
            time_ns = time.time_ns() - 86400 * 10**9
            publish(nats, tick(12, timestamp=time_ns))
            past_ms = (time.time_ns() - time_ns) // 10**6 + 1  # its age at the broker was within this limit
            node.set("skew.past_ms", str(past_ms))
            wait_until(lambda: time.time_ns() > time_ns + past_ms * 10**6, "the event has become too old")
            node.cli("cluster", "resume")
            reader.heard("raise skew.past_ms, or give --history")
            node.set("skew.past_ms", "604800000")
            reader.heard("all streams: the failure is over")
            expect_prices(node, "broker", [1, 3, 5, 7, 11, 12])
    expect_gaps(node, "broker", [(2, 2), (4, 4), (6, 6), (9, 10)])


def test_rate_limit_of_books(node: Node) -> None:
    """changes with the same time keep their order, although the limit has room again within their batch"""
    sizes = list(range(1, 61))
    node.set("admit.orderbook", "rate 200000 burst 1")
    with Nats() as nats, from_nats(node.port, nats, "limit"):
        publish(nats, json.dumps([{"symbol": "A", "orderbook": {"bids": [dict(price=1, size=n)]}}
                                  for n in sizes]).encode())
        drained(nats)
    assert [e.orderbook.bids[0].size for e in events_of(node, "limit")] == sizes


def test_books_that_an_earlier_process_has_reordered(node: Node) -> None:
    """they are a gap, unless they have numbers or are only repeated"""
    now_ns = time.time_ns()

    def message(symbol: str, *sizes: int) -> bytes:
        return json.dumps([{"symbol": symbol, "id": f"text:{symbol}{n}", "timestamp": now_ns, "orderbook": {
            "bids": [dict(price=1, size=n)], "sequence": n * (symbol == "NUMBERED")}} for n in sizes]).encode()

    with Nats() as nats:
        for messages in ([message("NUMBERED", 2), message("SWAPPED", 2)],
                         [message("NUMBERED", 1, 2), message("REPEATED", 1, 2, 1), message("SWAPPED", 1, 2)]):
            publish(nats, *messages)
            with from_nats(node.port, nats, "swapped", "--timeout", "60s"):
                drained(nats)
    expect_gaps(node, "swapped", [(5, 5)])


def test_new_cluster() -> None:
    """it gets a snapshot of each book, as after a failover"""
    with Exchange("coinbase") as x, Node("old") as old, Reader(old.port, *x.words("books"), "--source", "anew"):
        x.wait_subscribed("books")
        x.change()
        wait_until(lambda: b"\nanew " in old.cli("status", code=None).stdout, "a report")
        old.stop()
        with Node("new", port=old.port):
            x.wait_subscribed("books", 2)


@pytest.mark.usefixtures("x")
@pytest.mark.parametrize("kind", ["restored", pytest.param("empty", marks=pytest.mark.full)])
def test_backlog_for_another_log(kind: str) -> None:
    """after a restart, the changes in the spool are a gap, because the log lacks earlier ones"""
    with Exchange("coinbase") as x, Node("before-" + kind) as old:
        new = restored(old, kind) if kind == "restored" else Node(kind, port=old.port)
        c = Collector(x, [old], kind, channel="books")
        x.change()  # it becomes part of the snapshot
        x.change()
        c.has(2, "stored")
        c.has(0, "spool_bytes")
        old.stop()
        for read in range(3, 11):
            x.change()
            c.has(read, "read")
        c.stop()
        with new:
            c.start()
            wait_until(lambda: any(int(g["first"]) <= x.ms - 4 <= int(g["last"])
                                   for g in new.json("gaps", code=None)["gaps"]), "a gap has the spooled changes")
            c.stop()


@pytest.mark.parametrize("torn", ["released", "released.2"])
def test_restore_loses_a_stream_that_is_no_longer_read(x: Exchange, torn: str) -> None:
    """also if a copy of the spool's summary is torn; the loss of both is told"""
    with Node("fewer-" + torn) as old:
        old.set("gaps.wait_ms", "50")
        new = restored(old, "fewer-restored-" + torn)
        c = Collector(x, [old], "fewer")
        trades(x, 3)
        c.has(3, "stored")
        c.stop()
    spool = pathlib.Path(WORK, f"state/{c.port}/fewer")
    (spool / torn).write_bytes(b"")
    with new:
        c.words[c.words.index("trades")] = c.channel = "quotes"
        c.start()
        c.says("log_changed")
        all_are_accounted_for(x, new, "fewer")
        c.stop()
        assert "summary are damaged" not in c.log.read_text()
        for copy in spool.glob("released*"):
            copy.write_bytes(b"")
        c.start()
        c.says("summary are damaged")
        c.stop()


def test_stop_with_events_in_memory(x: Exchange) -> None:
    """it says that they are lost, and fails"""
    c = Collector(x, [Node("absent")], "memory")
    shutil.rmtree(f"{WORK}/state/{c.port}")  # so no segment can be made
    x.trade()
    c.has(1, "read")
    c.process.terminate()
    assert c.process.wait(WAIT_S) == 1
    c.says("bytes of events are lost")


def test_a_file_overtakes_a_young_spool(x: Exchange, node: Node, tmp_path: pathlib.Path) -> None:
    """the trade counts once"""
    c = Collector(x, [Node("away")], "binance")
    t = x.trade()
    c.has(1, "read")
    c.stop()
    path = tmp_path / "BTCUSDT-trades-1.csv"
    path.write_text(f"{t.number},{t.price},{t.size},1,{t.ms}417,True,True\n")
    node.cli("send", "--address", f"127.0.0.1:{node.port}", str(path))
    c.words[c.words.index("--address") + 1] = f"127.0.0.1:{node.port}"
    c.start()
    c.has(1, "stored", "duplicates")
    assert c.metric("stored") == 0


@pytest.mark.parametrize("kind", ["pause", pytest.param("outage", marks=pytest.mark.full)])
def test_a_file_overtakes_a_trade_in_flight(x: Exchange, tmp_path: pathlib.Path, kind: str) -> None:
    """the collector asks again; the file is loaded at a port that it does not know"""
    with Node(kind) as node:
        c = Collector(x, [node], "binance")
        c.says("connected to")
        if kind == "pause":
            node.cli("cluster", "pause")
        else:
            node.pause()
        t = x.trade()
        c.has(1, "read")
        if kind == "pause":
            c.says("PAUSED")
        node.kill()
    late_s = time.time() + 3
    other = Node(kind + "-other", data__dir=node.data)
    path = tmp_path / "BTCUSDT-trades-1.csv"
    path.write_text(f"{t.number},{t.price},{t.size},1,{t.ms}417,True,True\n")
    with other:
        other.cli("cluster", "resume")
        other.cli("send", "--address", f"127.0.0.1:{other.port}", str(path))
    wait_until(lambda: time.time() > late_s, "the trade is late")
    with node:
        c.has(1, "stored", "duplicates")
        assert c.metric("stored") == 0


def test_failed_feed(x: Exchange, node: Node, tmp_path: pathlib.Path) -> None:
    """it stays in the status while another goes on, and ends the command if it is alone"""
    good = {"from": "binance", "source": "good", "symbols": [x.symbol], "channels": ["trades"], "url": x.url}
    bad = {"from": "kafka", "name": "bad", "topics": ["a"], "servers": f"127.0.0.1:{free_port()}", "tls": True,
           "secrets_dir": str(tmp_path), "server_ca": "ca"}
    (tmp_path / "ca").write_text("no certificate")
    path = tmp_path / "feeds.yaml"
    words = ["collect", "--config", str(path), "--state", str(tmp_path)]
    file = {"address": f"127.0.0.1:{node.port}", "feeds": [bad, good]}
    path.write_text(json.dumps(file))
    processes.append(subprocess.Popen([os.path.join(BIN, "sluice"), *words]))
    wait_until(lambda: re.search(rb"\nbad .*ssl", node.cli("status", code=None).stdout), "the failure shows")
    x.wait_subscribed("trades")
    x.trade()
    wait_until(lambda: numbers(node, "good") == [1000], "the other feed goes on")
    processes[-1].terminate()
    assert processes[-1].wait(WAIT_S) == 0
    path.write_text(json.dumps(dict(file, feeds=[bad])))
    assert b"bad has failed" in node.cli(*words, code=1).stderr


def test_two_collectors_and_three_nodes(x: Exchange) -> None:
    """each is killed in turn, and every trade is stored once"""
    cluster = Cluster("three")
    cluster.start()
    cluster.init()
    both = [Collector(x, cluster, "two") for _ in range(2)]
    for victim in [*both, *cluster]:
        trades(x, 20)
        victim.kill()
        trades(x, 20)
        wait_until(lambda: len(numbers(cluster.leader(), "two")) >= len(x.trades), "the others go on")
        victim.start()
    for c in both:
        wait_until(lambda: c.metric("stored", "duplicates") >= 120, "both have sent the later trades")
        c.has(0, "spool_bytes", "lost", "conflicts")
        c.stop()
    assert sorted(numbers(cluster.leader(), "two")) == [t.number for t in x.trades]
    cluster.stop()


@pytest.mark.full
def test_failover(x: Exchange) -> None:
    """the other region has never heard of the stream, and gets each trade again or as a gap"""
    cluster = Cluster("six", 6, tls=False, second_region=4)
    cluster.start()
    cluster.init()
    cluster.healthy()
    for n in (4, 5, 6):
        cluster[n].kill()
    c = Collector(x, cluster, "cut")
    for wanted in (5, 10):
        c.has(0, "spool_bytes")
        trades(x, 5)
        c.has(wanted, "stored")
    for n in (1, 2, 3):
        cluster[n].kill()
    for n in (4, 5, 6):
        cluster[n].start()
    cluster[4].insist("cluster", "failover", "--to", "2", "--yes")
    all_are_accounted_for(x, cluster[4], "cut")
    c.stop()
    cluster.stop()


@pytest.mark.parametrize("text, words", [
    ("", ":1:1: it needs a list `feeds`"),
    ("feeds:\n- binance", ":2:3: a feed needs `from`"),
    ("feeds:\n- from: binance\n  colour: red", ":3:3: a feed from binance takes no `colour`"),
    ("feeds:\n- from: binance\n  silence: 30", ":3:12: silence takes"),
    ("feeds:\n- from: binance\n  spool_size: 1", ":3:15: spool_size takes"),
    ("feeds:\n- {from: binance, name: ../x}", ":2:3: the feed needs a `name`"),
    ("feeds:\n- FEED\n- FEED", ":3:3: two feeds are named binance"),
    ("feeds: [FEED]\ndurability: much", ":2:13: durability takes quorum|region"),
    ("feeds: [FEED]\nsource: x", ":2:1: a collector takes no `source`"),
    ("feeds: [FEED]\nhistory: true\ntoken_file: t", "1 feed is valid")])
def test_check(node: Node, tmp_path: pathlib.Path, text: str, words: str) -> None:
    path = tmp_path / "feeds.yaml"
    feed = "{from: binance, symbols: [A], url: 'ws://127.0.0.1:1', rest_url: 'http://127.0.0.1:1'}"
    path.write_text(text.replace("FEED", feed))
    done = node.cli("collect", "--config", str(path), "--check", code=2 if words[0] == ":" else 0)
    assert words.encode() in done.stdout + done.stderr
