#!/usr/bin/python3
"""region_rates.py [SENDER...] - each sender's rate with default receipts, over its rate with `quorum` receipts.

Six nodes have a round trip of 60 ms between their regions, and the senders use their defaults at the leader. The two
durabilities take turns. The exit code is 1 if a median is below one half. It needs root, and `make clients` for
TypeScript and Java. `python_tables` runs by default only if pyarrow is installed.

    ratio default_over_quorum_SENDER N      once for each pair of runs
"""
import importlib.util
import itertools
import json
import os
import socket
import statistics
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timezone
from functools import cache, partial
from pathlib import Path
from typing import Any

sys.dont_write_bytecode = True
sys.path[:0] = [os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", folder)
                for folder in ("e2e/rigs", "clients", "netns", "../userspace/python")]
import sluice
from adapters import Adapter, Pool
from cluster_lab import INGEST
from lab import why_impossible
from link_rig import Reader, shake_hands, text_frame
from measure import BURST_S, PAIRS
from region_lab import RegionCluster
from regions import SETTINGS, begin, done
from sluice_node import WAIT_S, WORK, Node, at_end, expect, expect_equal, wait_until
from target_servers import Nats

TARGET = 0.5
FIRST_EVENTS, EVENTS_MAX = 20_000, 3_000_000
sources = ("run%d" % n for n in itertools.count())
six: Any = None  # the cluster
leader: Any = None

# Sends so many new events with this durability, or with the default for None. Returns the events per second.
Sender = Callable[[int, str | None], float]


def address() -> str:
    return "%s:%d" % (leader.host, INGEST)


def flag(durability: str | None) -> list[str]:
    return ["--durability", durability] if durability else []


def rate_of(count: int, send: Callable[[], object]) -> float:
    began = time.monotonic()
    send()
    return count / (time.monotonic() - began)


@cache
def adapter_of(language: str) -> Adapter:
    adapter = Pool(language, Path(tempfile.mkdtemp(dir=WORK))).get()
    at_end(adapter.kill)
    return adapter


def client(language: str, count: int, durability: str | None) -> float:
    adapter = adapter_of(language)
    adapter.call("producer", addresses=[address()], **{"durability": durability} if durability else {})
    adapter.call("bench", source=next(sources), count=1)
    rate = rate_of(count, lambda: adapter.call("bench", source=next(sources), count=count, batch=256))
    adapter.call("close")
    return rate


def python_put(count: int, durability: Any) -> float:
    def put_all() -> None:
        for n in range(count):
            producer.put({"id": str(n), "symbol": "A", "time_ns": time.time_ns(), "price": 100 + n % 9, "size": 1})
        producer.flush()
    with sluice.Client(address()) as opened, opened.producer(source=next(sources), durability=durability) as producer:
        return rate_of(count, put_all)


def python_tables(count: int, durability: Any) -> float:
    import pyarrow
    now = time.time_ns()
    table = pyarrow.table({"time_ns": range(now - count, now), "price": [100.5] * count, "size": [1] * count})
    tables = (table.slice(at, 10_000) for at in range(0, count, 10_000))
    with sluice.Client(address()) as opened:
        return rate_of(count, lambda: opened.send(tables, source=next(sources), symbol="A", durability=durability))


def send(options: list[str], count: int, durability: str | None) -> float:
    return rate_of(count, lambda: done(six.send(leader, "--generate", str(count), "--source", next(sources), *options,
                                                durability=durability)))


def trade_lines(count: int) -> list[bytes]:
    """Binance's stream. Each run has its own symbol, because Sluice would recognise equal trades."""
    ms, symbol = int(time.time() * 1000) - count // 1000, next(sources).upper().encode()
    return [b'{"stream":"btcusdt@trade","data":{"e":"trade","E":%d,"s":"%s","t":%d,"p":"%d.25","q":"0.5","T":%d,'
            b'"m":true}}' % (ms + n // 1000, symbol, n + 1, 60000 + n % 97, ms + n // 1000) for n in range(count)]


def send_file(count: int, durability: str | None) -> float:
    path = Path(WORK, "trades.json")
    path.write_bytes(b"\n".join(trade_lines(count)) + b"\n")
    return rate_of(count, lambda: done(six.send(leader, str(path), "--format", "binance-stream", "--source",
                                                next(sources), durability=durability)))


def by_setting(count: int, durability: str | None, send_trades: Callable[[], object]) -> float:
    """For senders that have no flag for the durability."""
    leader.cli("config", "set", "durability.trade", durability or "auto")
    rate = rate_of(count, send_trades)
    leader.cli("config", "set", "durability.trade", "auto")
    return rate


def send_udp(count: int, durability: str | None) -> float:
    return by_setting(count, durability, lambda: done(six.send(
        leader, "--generate", str(count), "--types", "trade:1", "--source", next(sources), "--udp", "--receipts",
        "--retry", "30")))


def replay(count: int, durability: str | None) -> float:
    with Node(next(sources)) as origin:
        origin.cli("send", "--generate", str(count), "--types", "trade:1", "--source", next(sources),
                   "--address", "127.0.0.1:%d" % origin.port)
        rate = by_setting(count, durability, lambda: origin.cli("replay", "--target", "tcp://" + address()))
        origin.kill()
    return rate


def rate_of_collector(count: int, before: int) -> float:
    """From the first events in the log to the last one. Its receipt, which takes one round trip, is left out."""
    first = wait_until(lambda: leader.status().events - before, "the first events")
    began = time.monotonic()
    while leader.status().events - before < count:
        expect(time.monotonic() < began + 4 * WAIT_S, "events are missing")
        time.sleep(0.01)
    return max(count - first, count / 2) / (time.monotonic() - began)


def collect(exchange: list[str], frames: bytes, count: int, durability: str | None) -> float:
    with socket.create_server(("127.0.0.1", 0)) as server, ThreadPoolExecutor(1) as pool:
        at, before = "://127.0.0.1:%d" % server.getsockname()[1], leader.status().events
        with Reader(INGEST, *exchange, "--source", next(sources), "--url", "ws" + at, "--rest-url", "http" + at,
                    *flag(durability), host=leader.host) as reader, server.accept()[0] as connection:
            shake_hands(connection)
            pool.submit(connection.sendall, frames)
            rate = rate_of_collector(count, before)
            reader.kill()
    return rate


def collect_books(count: int, durability: str | None) -> float:
    """The collector holds the changes of the newest millisecond back, so some more follow those that count."""
    def head(n: int) -> bytes:
        at = datetime.fromtimestamp(began + n / 100_000, timezone.utc)
        return b'{"product_id":"BTC-USD","time":"%sZ",' % at.isoformat(timespec="microseconds")[:-6].encode()
    began = time.time() - count / 100_000
    texts = [head(0) + b'"type":"snapshot","bids":[["99","1"]],"asks":[["101","1"]]}']
    texts += [head(n) + b'"type":"l2update","changes":[["buy","%d","%d"]]}' % (90 + n % 9, n)
              for n in range(1, count + 1000)]
    return collect(["coinbase", "BTC-USD", "--channels", "books"], b"".join(map(text_frame, texts)), count, durability)


def collect_trades(count: int, durability: str | None) -> float:
    lines = trade_lines(count)
    symbol = json.loads(lines[0])["data"]["s"]
    frames = b"".join(map(text_frame, [b'{"result":null,"id":1}', *lines]))
    return collect(["binance", symbol, "--channels", "trades"], frames, count, durability)


def collect_nats(count: int, durability: str | None) -> float:
    messages = (b'{"symbol":"A","trade":{"price":%d,"size":1}}' % (n + 1) for n in range(count))
    with Nats() as nats, socket.create_connection(("127.0.0.1", nats.port), WAIT_S) as publisher:
        publisher.sendall(b'CONNECT {"verbose":false}\r\n')
        for sent in range(0, count, 5000):  # the server drops what its stream cannot take at once
            publisher.sendall(b"".join(b"PUB events.a %d\r\n%s\r\n" % (len(m), m)
                                       for m in itertools.islice(messages, 5000)))
            wait_until(lambda n=min(sent + 5000, count): nats.count() == n, "the stream has the messages")
        before = leader.status().events
        with Reader(INGEST, "nats", "events", "--servers", nats.url, "--source", next(sources), *flag(durability),
                    host=leader.host) as reader:
            rate = rate_of_collector(count, before)
            reader.kill()
    return rate


SENDERS: dict[str, Sender] = {
    "collect_books": collect_books, "collect_trades": collect_trades, "collect_nats": collect_nats,
    "send": partial(send, []), "send_singles": partial(send, ["--batch", "1"]), "send_file": send_file,
    "send_udp": send_udp, "replay": replay,
    **{language: partial(client, language) for language in ("c", "python", "typescript", "java")},
    "python_put": python_put, "python_tables": python_tables}


def run(sender: Sender, count: int, durability: str | None) -> float:
    six.together()
    before = leader.ledger()["streams"]
    rate = sender(count, durability)
    after = leader.ledger()["streams"]
    expect_equal(after["region_receipts"] > before["region_receipts"], not durability, "receipts for both regions")
    if degraded := after["region_degraded"] - before["region_degraded"]:
        print("note %d receipts of the next pair were degraded, so the machine is too busy." % degraded, flush=True)
    return rate


def median_ratio(name: str) -> float:
    count = FIRST_EVENTS
    for _ in range(2):  # warms up, and finds the number of events that take BURST_S
        count = min(max(int(run(SENDERS[name], count, "quorum") * BURST_S), FIRST_EVENTS), EVENTS_MAX)
    pairs = [(run(SENDERS[name], count, None), run(SENDERS[name], count, "quorum")) for _ in range(PAIRS)]
    for default, quorum in pairs:
        print("ratio default_over_quorum_%s %.3f" % (name, default / quorum), flush=True)
    median = statistics.median(default / quorum for default, quorum in pairs)
    rates = " over ".join("%.0f" % statistics.median(side) for side in zip(*pairs))
    print("# %s: the median ratio is %.2f (%s events/s)" % (name, median, rates), flush=True)
    return median


def main() -> None:
    global six, leader
    if why := why_impossible():
        print(why)
        sys.exit(77)
    names = sys.argv[1:] or [name for name in SENDERS if name != "python_tables" or importlib.util.find_spec("pyarrow")]
    if not set(names) <= set(SENDERS):
        sys.exit("region_rates.py: the senders are " + " ".join(SENDERS))
    os.environ["SLUICE_BENCH"] = "1"
    keys = {**SETTINGS, "peer__election_ms": 3000,
            "ingest__udp__enabled": "true", "ingest__udp__allow": "[10.77.0.0/16]"}
    six = begin(RegionCluster("six", tls=False, **keys))
    leader = six.leader()
    leader.net.enter()
    slow = [name for name in names if median_ratio(name) < TARGET]
    six.stop()
    if slow:
        sys.exit("below half of the rate with `quorum`: " + " ".join(slow))


if __name__ == "__main__":
    main()
