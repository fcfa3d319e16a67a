"""test_brokers.py - `sluice collect` from nats-server and from librdkafka's mock cluster."""
import json
import select
import socket
import struct
import subprocess
import time
from collections import Counter
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

from kafka_rig import crc32c
from link_rig import Reader, events_of
from sluice_node import WAIT_S, WORK, Node, expect, expect_equal, varint, wait_until
from target_servers import Certificates, Kafka, KafkaGate, Nats, Refusing

NOW_MS = int(time.time() * 1000)


@pytest.fixture(scope="module")
def node() -> Iterator[Node]:
    with Node() as one:
        one.set("gaps.wait_ms", "100")
        yield one


def tick(n: int, **more: Any) -> bytes:
    """It has no id and no time."""
    return json.dumps({"symbol": "A", "trade": {"price": n, "size": 1}, **more}).encode()


def expect_prices(node: Node, source: str, wanted: Iterable[int]) -> None:
    wanted = sorted(wanted)
    wait_until(lambda: Counter(e.trade.price for e in events_of(node, source)) >= Counter(wanted), "all is stored")
    expect_equal(sorted(e.trade.price for e in events_of(node, source)), wanted, "the prices")


def expect_gaps(node: Node, source: str, wanted: list[tuple[int, int]]) -> None:
    def gaps() -> list[tuple[int, int]]:
        return sorted((int(g["first"]), int(g["last"])) for g in node.json("gaps", code=None)["gaps"]
                      if g["producer"].startswith(source + "/"))
    wait_until(lambda: gaps() == wanted, f"the gaps are {wanted}")


def restored(node: Node, name: str) -> Node:
    """A node that has the log as it is now, and can take the place of this one."""
    copy, backup = Node(name, port=node.port), f"{WORK}/{name}-backup"
    node.cli("backup", backup)
    node.cli("restore", "--from", backup, "--to", copy.data)
    return copy


def login(files: Certificates, password: str = "hunter2") -> list[str]:
    Path(files.path(password)).write_text(password)
    return ["--secrets-dir", files.directory, "--server-ca", "ca.crt", "--client-cert", "client.crt",
            "--client-key", "client.key", "--user", "me", "--password", password]


# --- NATS ---


def publish(nats: Nats, *messages: bytes, subject: str = "events.a") -> None:
    wanted = nats.count() + len(messages)
    with socket.create_connection(("127.0.0.1", nats.port), WAIT_S) as s:
        s.sendall(b'CONNECT {"verbose":false}\r\n'
                  + b"".join(b"PUB %s %d\r\n%s\r\n" % (subject.encode(), len(m), m) for m in messages))
        wait_until(lambda: nats.count() == wanted, "the stream has the messages")


def consumer(nats: Nats, group: str = "sluice") -> Any:
    return nats.ask([("CONSUMER.INFO.events." + group, {})])[0]


def drained(nats: Nats, group: str = "sluice") -> None:
    wait_until(lambda: (c := consumer(nats, group)).get("num_pending") == 0 == c["num_ack_pending"], "all is acked")


def from_nats(port: int, nats: Nats, source: str, *more: str) -> Reader:
    return Reader(port, "nats", "events", "--servers", nats.url, "--source", source, "--timeout", "500ms", *more)


def test_nats_crash(node: Node) -> None:
    """nothing is acknowledged without a receipt, and all is stored once after kills and by another group"""
    with Nats() as nats, Refusing() as away:
        publish(nats, *map(tick, range(1, 601)), tick(1))
        with from_nats(away.port, nats, "crash") as reader:
            wait_until(lambda: consumer(nats).get("num_redelivered"), "the server repeats messages")
            reader.kill()
        expect_equal(consumer(nats)["ack_floor"]["stream_seq"], 0, "the acknowledged messages")
        with from_nats(node.port, nats, "crash") as reader, from_nats(node.port, nats, "crash"):
            wait_until(lambda: events_of(node, "crash"), "the first events")
            reader.kill()
            with from_nats(node.port, nats, "crash", "--consumer", "again") as again:
                drained(nats, "again")
            drained(nats)
        expect("refused" not in again.log.read_text(), again.log.read_text())
        expect_prices(node, "crash", [1, *range(1, 601)])


def test_nats_gaps(node: Node) -> None:
    """removed and unreadable messages are gaps, also in a recreated stream; other subjects are not"""
    words = ("gaps", "--subjects", "*.a,events.b.>")
    with Nats(max_msgs=7) as nats:
        publish(nats, b"[%s,%s]" % (tick(1), tick(1, timestamp=NOW_MS * 10**6)))
        with from_nats(node.port, nats, *words):
            expect_prices(node, "gaps", [1, 1])
        publish(nats, *map(tick, range(2, 6)))
        publish(nats, tick(6), subject="events.b")
        publish(nats, b"", tick(8), b'{"cut', tick(10), subject="events.b.c")
        nats.ask([("STREAM.MSG.DELETE.events", {"seq": 5})])
        with from_nats(node.port, nats, *words) as reader:
            reader.heard("message 9 of gaps/events@")
            nats.ask([("STREAM.DELETE.events", {}),
                      ("STREAM.CREATE.events", {"name": "events", "subjects": ["events.>"]})])
            publish(nats, tick(1), tick(12), tick(13), b"\xff\0", tick(15))
            expect_prices(node, "gaps", [1, 1, 4, 8, 10, 1, 12, 13, 15])
        expect_gaps(node, "gaps", [(2, 3), (4, 4), (5, 5), (9, 9)])


def test_nats_work_queue(node: Node) -> None:
    """a message that cannot be read stays in a work queue, holds up no other, and is stored with the right format"""
    mapping = Path(WORK, "queue.yaml")
    mapping.write_text("fields: {type: {value: trade}, symbol: {value: A}, price: p, size: p}\n")
    with Nats(retention="workqueue") as nats:
        publish(nats, tick(1), b'{"p":2}', tick(3))
        with from_nats(node.port, nats, "queue"):
            expect_prices(node, "queue", [1, 3])
            expect_gaps(node, "queue", [(2, 2)])
            wait_until(lambda: (c := consumer(nats))["num_redelivered"] == 1 == c["num_ack_pending"], "one comes again")
        with from_nats(node.port, nats, "queue", "--format", str(mapping)):
            expect_prices(node, "queue", [1, 2, 3])
            expect_gaps(node, "queue", [])
            drained(nats)


@pytest.mark.parametrize("retention", ["workqueue", "interest"])
def test_nats_keeps_a_refused_message(retention: str) -> None:
    """only the messages with a refused event stay in the stream, and they are stored once the cluster takes them"""
    old = {"timestamp": (NOW_MS - 7200000) * 10**6}
    with Node(retention) as strict, Nats(retention=retention) as nats:
        strict.set("gaps.wait_ms", "100")
        strict.set("skew.past_ms", "3600000")
        with from_nats(strict.port, nats, "kept"):
            wait_until(lambda: "num_pending" in consumer(nats), "the consumer exists")
            publish(nats, tick(1), tick(2, **old), tick(3), b"", tick(5) + tick(6, **old), tick(7))
            expect_prices(strict, "kept", [1, 3, 5, 7])
            expect_gaps(strict, "kept", [(2, 2), (5, 5)])
            wait_until(lambda: (c := consumer(nats))["num_redelivered"] == 2 == c["num_ack_pending"], "two come again")
            wait_until(lambda: nats.ask([("STREAM.INFO.events", {})])[0]["state"]["messages"] == 2, "only they stay")
            strict.set("skew.past_ms", "86400000")
            expect_prices(strict, "kept", [1, 2, 3, 5, 6, 7])
            expect_gaps(strict, "kept", [])
            drained(nats)


@pytest.mark.parametrize("kind, message", [("json", b'{"p":7} {"p":7}'), ("csv", b"p\n7\n7")])
def test_mappings(node: Node, kind: str, message: bytes) -> None:
    """equal records stay apart, and a message gives the same events wherever reading begins"""
    mapping = Path(WORK, kind + ".yaml")
    mapping.write_text("input: %s\nfields: {type: {value: trade}, symbol: {value: A}, price: p, size: p}\n" % kind)
    with Nats(max_msgs=2) as nats:
        publish(nats, message)
        for group, last, prices in (("one", b"8", [7, 7, 8, 8]), ("two", b"9", [7, 7, 8, 8, 9, 9])):
            publish(nats, message.replace(b"7", last))
            with from_nats(node.port, nats, kind, "--format", str(mapping), "--consumer", group) as reader:
                expect_prices(node, kind, prices)
            expect("refused" not in reader.log.read_text(), reader.log.read_text())


def test_unreadable(node: Node) -> None:
    """the first and the last message can be gaps, and a refusal in one does not spoil the next"""
    with Nats() as nats:
        publish(nats, tick(1, id="a") + tick(9, id="a") + b"nonsense", tick(2), b"nonsense")
        with from_nats(node.port, nats, "edges"):
            drained(nats)
        expect_gaps(node, "edges", [(1, 1), (3, 3)])


@pytest.mark.parametrize("ids", ["content", "rows"])
def test_equal_messages(node: Node, ids: str) -> None:
    """equal events of two messages are one only with a trade id or a sequence, however often they are read"""
    mapping = Path(WORK, ids + ".yaml")
    mapping.write_text("ids: %s\nfields: {type: {value: trade}, symbol: {value: A}, price: p, size: p,"
                       " timestamp: {from: t, unit: ms},"
                       " trade_id: {from: i, optional: true}, sequence: {from: s, optional: true}}\n" % ids)
    keys: list[dict[str, Any]] = [{}, {"i": "0"}, {"i": "a"}, {"s": 7}]
    with Nats() as nats:
        publish(nats, *2 * [json.dumps({"p": p, "t": NOW_MS, **more}).encode()
                            for p, more in enumerate(keys, 1)])
        words = (node.port, nats, ids, "--format", str(mapping))
        with from_nats(*words), from_nats(*words, "--consumer", "again"):
            drained(nats)
            drained(nats, "again")
        expect_equal(sorted(e.trade.price for e in events_of(node, ids)), [1, 1, 2, 2, 3, 4], "the prices")


def test_nats_order(node: Node) -> None:
    """a message that a dead collector had is stored before the newer ones"""
    with Nats() as nats:
        publish(nats, tick(1), tick(2))
        nats.ask([("CONSUMER.DURABLE.CREATE.events.sluice", {"stream_name": "events", "config": {
            "durable_name": "sluice", "ack_policy": "explicit", "ack_wait": 1500 * 10**6}})])
        nats.ask([("CONSUMER.MSG.NEXT.events.sluice", {"batch": 1})])
        with from_nats(node.port, nats, "order"):
            expect_prices(node, "order", [1, 2])
        expect_equal([e.trade.price for e in events_of(node, "order")], [1, 2], "the order")


def test_nats_login(node: Node) -> None:
    """it logs in over TLS, and shows a refusal"""
    files = Certificates()
    with Nats(files, ("me", "hunter2")) as nats:
        for password, words in (("wrong", "Authorization Violation"), ("hunter2", "is connected")):
            with from_nats(node.port, nats, "login", *login(files, password)) as reader:
                reader.heard(words)


@pytest.mark.parametrize("words, sentence", [
    ("kafka a", "needs servers"), ("nats a.b --servers nats://127.0.0.1:1", "one stream"),
    ("kafka a --servers 127.0.0.1:1 --user me --password missing", 'the secret "missing" in secrets_dir'),
    ("nats a --servers nats://127.0.0.1:1 --format missing", "no ready format")])
def test_mistakes(node: Node, words: str, sentence: str) -> None:
    """a wrong key is named"""
    said = node.cli("collect", *words.split(), "--check", code=2).stderr.decode()
    expect(sentence in said, said)


@pytest.mark.parametrize("kind, scheme", [("kafka", ""), ("nats", "nats://")])
def test_remote_needs_tls(node: Node, kind: str, scheme: str) -> None:
    """--check refuses another machine without TLS; 0.0.0.0 counts as one, but leads to the test's own socket"""
    with socket.create_server(("127.0.0.1", 0)) as own:
        near, far = (f"{scheme}{host}:{own.getsockname()[1]}" for host in ("127.0.0.1", "0.0.0.0"))
        words = ("collect", kind, "a", "--check", *([] if scheme else ["--tls=false"]), "--servers")
        for servers in (far, f"{near},{far}"):
            said = node.cli(*words, servers, code=2).stderr.decode()
            expect("no TLS: that needs insecure" in said, said)
        node.cli(*words, far, "--insecure")
        node.cli("collect", kind, "a", "--check", "--servers", far.replace("nats", "tls"))  # Kafka's default is TLS
        expect(not select.select([own], [], [], 0)[0], "--check has connected")


# --- Kafka ---


def request(kafka: Kafka, key: int, version: int, body: bytes) -> bytes:
    with socket.create_connection(("127.0.0.1", kafka.ports[0]), WAIT_S) as s, s.makefile("rb") as f:
        s.sendall(struct.pack(">ihhih", len(body) + 10, key, version, 1, 0) + body)
        return f.read(struct.unpack(">i", f.read(4))[0])


def partition(n: int) -> bytes:
    return struct.pack(">ih5sii", 1, 5, b"ticks", 1, n)


def test_the_group_protocol_is_set(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A library in front of librdkafka prints the settings, because the installed one may not have this one."""
    real = next(line.split()[-1] for line in subprocess.check_output(["/sbin/ldconfig", "-p"], text=True).splitlines()
                if "librdkafka.so.1 " in line)
    source = """#include <dlfcn.h>
        #include <stdio.h>
        int rd_kafka_conf_set(void *conf, const char *name, const char *value, char *why, size_t bytes)
        {
            FILE *to = fopen("%s", "a");
            fprintf(to, "%%s=%%s\\n", name, value);
            fclose(to);
            return ((typeof(rd_kafka_conf_set) *)dlsym(dlopen("real.so", RTLD_NOW), __func__))(
                conf, name, value, why, bytes);
        }""" % (tmp_path / "settings")
    build = "gcc", "-shared", "-fPIC", "-xc", "-", "-L.", "-Wl,--no-as-needed", "-o"
    subprocess.run([*build, "real.so"], input=b"", cwd=tmp_path, check=True)
    subprocess.run([*build, "librdkafka.so.1", "-l:real.so"], input=source.encode(), cwd=tmp_path, check=True)
    (tmp_path / "real.so").unlink()
    (tmp_path / "real.so").symlink_to(real)
    with Kafka() as kafka, Refusing() as away:
        kafka.mock("topic_create", b"ticks", 2, 1)
        monkeypatch.setenv("LD_LIBRARY_PATH", str(tmp_path))
        (tmp_path / "settings").touch()
        with from_kafka(away.port, kafka.address, "protocol"):
            wait_until(lambda: "group.id=" in (tmp_path / "settings").read_text(), "the reader has made its settings")
    expect("group.protocol=classic\n" in (tmp_path / "settings").read_text(), "the protocol is not set")


def committed(kafka: Kafka, n: int, group: bytes = b"sluice") -> int:
    return struct.unpack_from(">q", request(kafka, 9, 1, b"\0\6" + group + partition(n)), 4 + len(partition(n)))[0]


def produce(kafka: Kafka, n: int, *values: bytes | None, marker: bool = False, padding: int = 0) -> None:
    """One batch. None is a record that compaction has removed."""
    key = b"\x08\0\0\0\1" if marker else b"\1"
    records = [b"\0\0" + varint(2 * i) + key + varint(2 * len(v)) + v + b"\0" for i, v in enumerate(values) if v]
    body = (struct.pack(">hiqqqhii", 0x30 * marker, len(values) - 1, NOW_MS, NOW_MS, -1, -1, -1, len(values))
            + b"".join(varint(2 * len(r)) + r for r in records))
    batch = struct.pack(">qiibI", 0, len(body) + padding + 9, 0, 2, crc32c(body)) + body + bytes(padding)
    request(kafka, 0, 3, struct.pack(">hhi", -1, 1, 1000) + partition(n) + struct.pack(">i", len(batch)) + batch)


def from_kafka(port: int, servers: str, source: str, *more: str) -> Reader:
    return Reader(port, "kafka", "ticks", "--servers", servers, "--source", source, "--timeout", "3500ms", *more)


def take_over(node: Node) -> None:
    """Two members have a partition each. One reaches no node, and is killed."""
    with Kafka() as kafka, Refusing() as away:
        kafka.mock("topic_create", b"ticks", 2, 1)
        for n in range(2):
            produce(kafka, n, tick(1), b"nonsense", tick(2))
        with from_kafka(away.port, kafka.address, "pair") as lonely:
            lonely.heard("message 1 of pair/ticks/")  # it joins first, or the other one might leave it nothing to read
            with from_kafka(node.port, kafka.address, "pair"):
                wait_until(lambda: 3 in (committed(kafka, 0), committed(kafka, 1)), "an offset is committed")
                lonely.kill()
                wait_until(lambda: committed(kafka, 0) == committed(kafka, 1) == 3, "both offsets are committed")
        expect_prices(node, "pair", [1, 1, 2, 2])
        expect_gaps(node, "pair", [(1, 1), (1, 1)])
        expect_equal({e.timestamp_ns for e in events_of(node, "pair")}, {NOW_MS * 10**6}, "the times")


def skipped_offsets(node: Node) -> None:
    """Over TLS and SASL. Partition 1 is shorter than the group's offset, as in a recreated topic."""
    files = Certificates()
    with Kafka() as kafka, KafkaGate(kafka, files.context(mutual=True), ("me", "hunter2")) as gate:
        kafka.mock("topic_create", b"ticks", 2, 1)
        request(kafka, 8, 0, b"\0\6sluice" + partition(1) + struct.pack(">qh2s", 50, 2, b"@1"))
        expect_equal(committed(kafka, 1), 50, "the old topic's offset")
        produce(kafka, 0, tick(1))
        produce(kafka, 1, tick(2), None, tick(3), None)
        produce(kafka, 1, bytes(6), marker=True)
        produce(kafka, 1, tick(4), b"nonsense", tick(5))
        words = (node.port, f"127.0.0.1:{gate.port}", "skips", *login(files))
        with from_kafka(*words) as reader, from_kafka(*words, "--consumer", "again") as again:
            for one in (reader, again):
                one.heard(f"message 6 of skips/ticks/1@{NOW_MS}")
            wait_until(lambda: committed(kafka, 0) == 1, "the offset is committed")
        expect("refused" not in reader.log.read_text() + again.log.read_text(), "two groups make different events")
        produce(kafka, 0, tick(98), padding=6 << 20)  # beyond 5 MiB, the mock forgets this batch and the next
        produce(kafka, 0, tick(99))
        produce(kafka, 0, tick(6))
        with from_kafka(*words):
            expect_prices(node, "skips", range(1, 7))
        expect_gaps(node, "skips", [(1, 2), (6, 6)])


def lost_offsets(node: Node) -> None:
    """The second group stands for the first one after its offsets have expired, or a tool has set them."""
    with Kafka() as kafka:
        kafka.mock("topic_create", b"ticks", 2, 1)
        produce(kafka, 0, tick(1))
        with from_kafka(node.port, kafka.address, "expired", "--consumer", "before"):
            wait_until(lambda: committed(kafka, 0, b"before") == 1, "the offset is committed")
        request(kafka, 8, 0, b"\0\6sluice" + partition(1) + struct.pack(">qh", 0, 0))
        for n in range(2):
            produce(kafka, n, tick(98), padding=6 << 20)
            produce(kafka, n, tick(99))
            produce(kafka, n, tick(2))
        with from_kafka(node.port, kafka.address, "expired"):
            expect_prices(node, "expired", [1, 2, 2])
            expect_gaps(node, "expired", [(0, 1), (1, 2)])


@pytest.mark.full
def test_restore() -> None:
    """what the brokers are done with and the log lacks is a gap without a further message"""
    with Nats() as nats, Kafka() as kafka, Node("original") as old:
        kafka.mock("topic_create", b"ticks", 1, 1)
        copies = []
        with from_nats(old.port, nats, "n"), from_kafka(old.port, kafka.address, "k"):
            for n in (2, 4):
                copies.append(restored(old, f"before-{n}"))
                publish(nats, tick(1), tick(2))
                produce(kafka, 0, tick(1), tick(2))
                drained(nats)
                wait_until(lambda n=n: committed(kafka, 0) == n, "the offset is committed")
        old.stop()
        with from_nats(old.port, nats, "n"), from_kafka(old.port, kafka.address, "k"):
            for first in (2, 0):  # they have restarted before the first restore, and are idle in the second
                with copies.pop() as new:
                    expect_gaps(new, "n", [(first + 1, 4)])
                    expect_gaps(new, "k", [(first, 3)])


def test_kafka(node: Node) -> None:
    """offsets wait for receipts; retention and bad messages are gaps, and compaction and markers are not"""
    with ThreadPoolExecutor() as pool:  # the mock takes three seconds for each rebalance
        list(pool.map(lambda case: case(node), (take_over, skipped_offsets, lost_offsets)))
