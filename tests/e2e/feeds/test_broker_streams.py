"""test_broker_streams.py - each partition and each set of subjects is complete, or says that it is not.

The cases mostly wait for reports, so they run side by side on one node. Most have one true gap that is found last:
when that is open, any false gap would be open, too.
"""
import contextlib
import re
import shutil
import socket
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

import pytest

from kafka_rig import NOT_AUTHORIZED, NOT_LEADER, Broker, Log
from link_rig import Reader, events_of
from sluice_node import WAIT_S, Node, expect, expect_equal, sanitizer, wait_until
from stalls import StallMeter, excused_by_stall, repeat_after_stall
from target_servers import Nats, Scripted, background
from test_brokers import NOW_MS, consumer, drained, expect_gaps, expect_prices, from_nats, publish, tick

Case = Callable[[Node], None]


def logged(reader: Reader, *words: str) -> None:
    wait_until(lambda: any(all(w in line for w in words) for line in reader.log.read_text().splitlines()),
               f"a line has {words}")


def copy(source: socket.socket, sink: socket.socket) -> None:
    with contextlib.suppress(OSError):
        while data := source.recv(65536):
            sink.sendall(data)
        sink.shutdown(socket.SHUT_WR)


# --- NATS ---


def consumers(nats: Nats) -> Any:
    return nats.ask([("CONSUMER.NAMES.events", {})])[0]["consumers"]


def consumer_create(nats: Nats, **config: Any) -> None:
    answer = nats.ask([("CONSUMER.DURABLE.CREATE.events.sluice", {"stream_name": "events", "config": {
        "durable_name": "sluice", "ack_policy": "explicit", **config}})])[0]
    expect("error" not in answer, answer)


def nats_subjects(node: Node) -> None:
    """Other subjects get another consumer, also in a later run, and do not cover a feed's gap."""
    with Nats() as nats:
        for n, name in enumerate("abcd", 1):
            publish(nats, tick(n), subject="events." + name)
        publish(nats, b"nonsense")
        words = (node.port, nats, "split", "--subjects")
        with from_nats(*words, "events.a,events.d"), from_nats(*words, "events.b"):
            expect_prices(node, "split", [1, 2, 4])
        publish(nats, tick(5))
        with from_nats(*words, "events.d,events.a"), from_nats(*words, "events.c"):
            expect_prices(node, "split", [1, 2, 3, 4, 5])
        expect_equal(len(consumers(nats)), 3, "the consumers")
    expect_gaps(node, "split", [(5, 5)])


def nats_unclaimed(node: Node) -> None:
    """A consumer without a claim, as 0.4 leaves it, is taken up at its position."""
    with Nats() as nats:
        publish(nats, tick(1), b"nonsense")
        with from_nats(node.port, nats, "kept"):
            drained(nats)
        consumer_create(nats, description="ours")
        publish(nats, tick(3), b"nonsense")
        with from_nats(node.port, nats, "kept", "--subjects", "events.a"):
            drained(nats)
        expect_equal(consumers(nats), ["sluice"], "the consumers")
        expect(consumer(nats)["config"]["description"].startswith("ours "), "the description is replaced")
    expect_prices(node, "kept", [1, 3])
    expect_gaps(node, "kept", [(2, 2), (4, 4)])


def nats_busy(node: Node) -> None:
    """A consumer that has a reader but no claim is left to that reader, and only its position is taken up."""
    with Nats() as nats, socket.create_connection(("127.0.0.1", nats.port), WAIT_S) as s:
        publish(nats, tick(1))
        with from_nats(node.port, nats, "earlier"):
            drained(nats)
        consumer_create(nats)
        s.sendall(b"CONNECT {}\r\nSUB old 1\r\nPUB $JS.API.CONSUMER.MSG.NEXT.events.sluice old 1\r\n9\r\n")
        wait_until(lambda: consumer(nats)["num_waiting"], "the other reader waits")
        publish(nats, tick(2))
        with from_nats(node.port, nats, "beside", "--subjects", "events.a"):
            expect_prices(node, "beside", [2])
        expect("description" not in consumer(nats)["config"], "the consumer is claimed")


def nats_subject_limit(node: Node) -> None:
    """The limit of a subject is a gap for the feeds that want it, even before their first message."""
    with Nats(max_msgs_per_subject=2, max_age=3600 * 10**9) as nats:
        feeds = [("every",), ("busy", "--subjects", "events.b"), ("calm", "--subjects", "events.a")]
        for feed in feeds:
            with from_nats(node.port, nats, *feed) as reader:
                reader.heard("is connected")
        publish(nats, *map(tick, range(1, 6)), subject="events.b")
        publish(nats, tick(6))
        for feed, prices in zip(feeds[::-1], ([6], [4, 5], [4, 5, 6])):
            with from_nats(node.port, nats, *feed) as reader:
                reader.heard("which is no gap" if feed[0] == "calm" else "NATS has removed 3 messages")
                expect_prices(node, feed[0], prices)
    expect_gaps(node, "every", [(1, 3)])
    expect_gaps(node, "busy", [(1, 3)])
    expect_gaps(node, "calm", [])


def nats_rolled_back(node: Node) -> None:
    """A number that a restored store uses again closes no gap."""
    with Nats() as nats, from_nats(node.port, nats, "back") as reader:
        store, copied = nats.home + "/jetstream", nats.home + "/copy"
        drained(nats)
        shutil.copytree(store, copied, ignore=shutil.ignore_patterns("obs"))  # the consumer's files may be changing
        publish(nats, b"nonsense", tick(2))
        drained(nats)
        nats.close()
        shutil.rmtree(store)
        shutil.move(copied, store)
        nats.start()
        publish(nats, tick(3), tick(4), tick(5), b"nonsense")
        logged(reader, "rolled back", "1 to 2")
        expect_prices(node, "back", [2, 3, 4, 5])
    expect_gaps(node, "back", [(1, 1), (4, 4)])


def edit_and_restart(nats: Nats) -> None:
    """Before 2.15, NATS then gives the time of the first restart as the stream's time of creation."""
    nats.close()
    nats.start()
    config = nats.ask([("STREAM.INFO.events", {})])[0]["config"]
    answer = nats.ask([("STREAM.UPDATE.events", {**config, "max_age": 86400 * 10**9})])[0]
    expect("error" not in answer, answer)
    nats.close()
    nats.start()


def nats_edited(node: Node) -> None:
    """An edited stream keeps its name, also for a new consumer, whose second reading closes a gap."""
    with Nats() as nats:
        publish(nats, tick(1), tick(2))
        with from_nats(node.port, nats, "edited", "--format", "binance-stream"):
            expect_gaps(node, "edited", [(1, 2)])
            drained(nats)
        edit_and_restart(nats)
        publish(nats, tick(3))
        with from_nats(node.port, nats, "edited"):
            expect_prices(node, "edited", [3])
            drained(nats)
        publish(nats, b"nonsense")
        with from_nats(node.port, nats, "edited", "--consumer", "again"):
            expect_gaps(node, "edited", [(4, 4)])


def nats_edited_without_identity(node: Node) -> None:
    """A consumer whose description has no identity, as 0.7 leaves it, goes on without a gap after an edit."""
    with Nats() as nats:
        publish(nats, tick(1), tick(2))
        with from_nats(node.port, nats, "upgraded"):
            drained(nats)
        config = consumer(nats)["config"]
        consumer_create(nats, **{**config, "description": config["description"].split(" sluice-stream=")[0]})
        edit_and_restart(nats)
        for message in tick(3), b"nonsense":
            publish(nats, message)
            with from_nats(node.port, nats, "upgraded"):
                drained(nats)
    expect_gaps(node, "upgraded", [(4, 4)])


def nats_consumer_copied(node: Node) -> None:
    """A recreated stream is a new one, even if its consumer is created with the old description."""
    with Nats() as nats:
        publish(nats, tick(1), tick(2))
        with from_nats(node.port, nats, "copied"):
            drained(nats)
        config = consumer(nats)["config"]
        nats.ask([("STREAM.DELETE.events", {}), ("STREAM.CREATE.events", {"name": "events", "subjects": ["events.>"]})])
        consumer_create(nats, **config)
        publish(nats, b"nonsense", tick(3))
        with from_nats(node.port, nats, "copied"):
            expect_gaps(node, "copied", [(1, 1)])


def nats_removals(node: Node) -> None:
    """A roll-up, a deletion and the purge of a subject are gaps, also if no message follows."""
    with Nats(allow_rollup_hdrs=True) as nats:
        publish(nats, tick(1))
        publish(nats, tick(2), subject="events.r")
        head = b"NATS/1.0\r\nNats-Rollup: sub\r\n\r\n"
        with socket.create_connection(("127.0.0.1", nats.port), WAIT_S) as s:
            s.sendall(b'CONNECT {"headers":true}\r\nHPUB events.r %d %d\r\n%s\r\n'
                      % (len(head), len(head + tick(3)), head + tick(3)))
            wait_until(lambda: nats.count() == 3, "the roll-up is stored")
        publish(nats, tick(4), tick(5))
        publish(nats, tick(6), tick(7), subject="events.p")
        nats.ask([("STREAM.MSG.DELETE.events", {"seq": 4}), ("STREAM.PURGE.events", {"filter": "events.p"})])
        with from_nats(node.port, nats, "removed", "--subjects", "events.*"):
            expect_gaps(node, "removed", [(2, 2), (4, 4), (6, 7)])


def nats_limits(node: Node) -> None:
    """It keeps the limits of a server and of a consumer, and reads a message beyond max_bytes."""
    with Nats(limits={"max_ack_pending": 8, "max_request_batch": 5}) as nats:
        publish(nats, tick(1) + b" " * 999, *map(tick, range(2, 400)))
        consumer_create(nats, max_batch=3, max_bytes=300, max_expires=2 * 10**8, max_waiting=1, max_ack_pending=8)
        with from_nats(node.port, nats, "server", "--consumer", "new") as one, \
                from_nats(node.port, nats, "narrow") as two:
            drained(nats)
            drained(nats, "new")
            with from_nats(node.port, nats, "narrow") as three:
                three.heard("is connected")
                publish(nats, tick(400))
                for source in ("server", "narrow"):
                    expect_prices(node, source, range(1, 401))
        said = "".join(reader.log.read_text() for reader in (one, two, three))
        expect("feed_error" not in said, said)


def nats_mistyped(node: Node) -> None:
    """A subject that the stream cannot have, one that never comes, and an unknown stream are reported."""
    with Nats() as nats:
        publish(nats, tick(1))
        with from_nats(node.port, nats, "typo", "--subjects", "events.a,evens.>,events.x", "--silence", "1s") as r:
            logged(r, "stream_failing", "no subject that matches evens.>")
            logged(r, "stream_failing", "none has matched events.x")
            publish(nats, tick(2), subject="events.x")
            logged(r, "stream_recovered", "events.x")
        expect("events.a" not in r.log.read_text(), r.log.read_text())
        with Reader(node.port, "nats", "evens", "--servers", nats.url) as r:
            logged(r, "stream_failing", "nats/evens", "stream not found")


def nats_unchangeable(node: Node) -> None:
    """A login that cannot claim its consumer is warned, until the operator has added the claim."""
    with Nats(denied="$JS.API.CONSUMER.DURABLE.>") as nats:
        consumer_create(nats)
        with from_nats(node.port, nats, "guest", "--subjects", "events.a") as reader:
            logged(reader, "stream_failing", "guest/events/consumer")
            publish(nats, tick(1))
            drained(nats)
        claim = re.findall(r"(sluice-subjects=\w+ began=)N", reader.log.read_text())[0]
        consumer_create(nats, description=claim + str(consumer(nats)["delivered"]["stream_seq"] + 1))
        publish(nats, tick(2), b"nonsense")
        with from_nats(node.port, nats, "guest", "--subjects", "events.a") as reader:
            expect_gaps(node, "guest", [(3, 3)])
        expect("stream_failing" not in reader.log.read_text(), reader.log.read_text())


def nats_forbidden_requests(node: Node) -> None:
    """A login that may not ask for messages is reported."""
    with Nats(denied="$JS.API.CONSUMER.MSG.NEXT.>") as nats:
        publish(nats, tick(1))
        with from_nats(node.port, nats, "barred") as reader:
            logged(reader, "stream_failing", "barred/events/requests", "MSG.NEXT")


def nats_silent_expiry(node: Node) -> None:
    """Requests that expire without a status are no failure, and a removed last message is still found."""
    def serve(client: socket.socket) -> None:
        with socket.create_connection(("127.0.0.1", nats.port)) as server, server.makefile("rb") as f:
            background(copy, client, server)
            for line in f:
                body = f.read(int(line.split()[-1]) + 2) if line.startswith((b"MSG", b"HMSG")) else b""
                if not body.startswith(b"NATS/1.0 408"):
                    client.sendall(line + body)

    with Nats() as nats, Scripted(serve) as relay:
        publish(nats, tick(1), tick(2))
        nats.ask([("STREAM.MSG.DELETE.events", {"seq": 2})])
        with Reader(node.port, "nats", "events", "--servers", f"nats://127.0.0.1:{relay.port}", "--source", "mute"):
            expect_gaps(node, "mute", [(2, 2)])
            publish(nats, tick(3))
            expect_prices(node, "mute", [1, 3])
        expect_equal(len(relay.connections), 1, "the connections")


# --- Kafka ---


@contextlib.contextmanager
def reading(node: Node, broker: Broker, source: str, *more: str) -> Iterator[Reader]:
    """A collector that stops when it has committed all."""
    with Reader(node.port, "kafka", "ticks", *more, "--servers", broker.address, "--source", source) as reader:
        yield reader
        wait_until(broker.is_read, "all is committed")


def kafka_stop(node: Node) -> None:
    """A stop commits the offsets of all that is stored."""
    logs = [Log(), Log()]
    for log in logs:
        log.add(tick(1), tick(2))
    with Broker(ticks=logs) as broker:
        with Reader(node.port, "kafka", "ticks", "--servers", broker.address, "--source", "stopped"):
            expect_prices(node, "stopped", [1, 1, 2, 2])
        expect_equal([log.committed for log in logs], [2, 2], "the offsets after a stop")


def kafka_markers(node: Node) -> None:
    """A change of leader, and retention behind the reader, make no gaps of markers. A damaged batch waits."""
    moved, expiring, damaged = logs = [Log(), Log(), Log()]
    moved.transact(*map(tick, range(1, 51)))
    moved.errors = [0, NOT_LEADER]
    expiring.transact(*map(tick, range(51, 101)))
    expiring.expires_when_fetched = True
    with Broker(ticks=logs) as broker, reading(node, broker, "markers") as reader:
        wait_until(broker.is_read, "all is committed")
        with broker.lock:
            damaged.add(tick(101), b"nonsense", tick(102))
            damaged.batches[1] = damaged.batches[1].replace(b"nonsense", b"nonsence")
        logged(reader, "stream_failing", "markers/ticks/2")
        damaged.batches[1] = damaged.batches[1].replace(b"nonsence", b"nonsense")
    expect_prices(node, "markers", range(1, 103))
    expect_gaps(node, "markers", [(1, 1)])


def kafka_quiet(node: Node) -> None:
    """Retention is a gap in partitions that were empty, not there or made anew, but not before the group began."""
    logs = [Log(), Log(), Log(), Log()]
    logs[3].add(tick(3), tick(4))
    logs[1].add(tick(99))
    logs[1].start = 1
    logs[2].transact(tick(1))
    with Broker(ticks=logs) as broker:
        with reading(node, broker, "quiet"):
            pass
        logs[3].batches.clear()
        logs.append(Log())
        for log, lost in zip(logs, (2, 3, 0, 1, 5)):
            log.add(*lost * [tick(99)])
            log.start = len(log.batches)
        logs[0].add(tick(2))
        logs[3].add(tick(5), tick(6))
        with reading(node, broker, "quiet"):
            pass
    expect_prices(node, "quiet", range(1, 7))
    expect_gaps(node, "quiet", [(0, 0), (0, 1), (0, 4), (1, 3)])


def kafka_truncated(node: Node) -> None:
    """Offsets that are used again are read: after a stop, a change of leader, a lost connection, or a refusal."""
    log, compacted = logs = [Log(), Log()]
    log.add(tick(1), tick(2))
    compacted.add(tick(3), key=b"k")
    with Broker(ticks=logs) as broker:
        with reading(node, broker, "cut"):
            pass
        del log.batches[1:]
        log.add(tick(4), tick(5))
        compacted.batches[0] = b""
        compacted.add(tick(6), key=b"k")
        with reading(node, broker, "cut") as reader:
            expect_prices(node, "cut", range(1, 7))
            with broker.lock:
                del log.batches[2:]
                log.add(tick(7), tick(8))
                log.errors = [NOT_LEADER] * 2
            expect_prices(node, "cut", range(1, 9))
            with broker.lock:
                log.batches.clear()
                log.add(*map(tick, range(9, 14)))
                for connection in list(broker.connections):
                    with contextlib.suppress(OSError):
                        connection.shutdown(socket.SHUT_RDWR)
            expect_prices(node, "cut", range(1, 14))
            with broker.lock:
                del log.batches[1:]
                log.add(b"nonsense")
            expect_gaps(node, "cut", [(1, 1)])
        expect(b"." not in compacted.note and b"began=0" in compacted.note, compacted.note)
        reader.heard("was truncated or made anew")


def kafka_held_up(node: Node) -> None:
    """A truncation is found although the reader has waited for the cluster during the change of leader."""
    def serve(client: socket.socket) -> None:
        is_open.wait(WAIT_S)
        with socket.create_connection(("127.0.0.1", node.port)) as server:
            background(copy, client, server)
            copy(server, client)

    log, is_open = Log(), threading.Event()
    log.add(tick(99, type="unheard"), tick(1), tick(1))  # the reader asks the cluster about this type
    with Broker(ticks=[log]) as broker, Scripted(serve) as gate, \
            Reader(gate.port, "kafka", "ticks", "--servers", broker.address, "--source", "held"):
        wait_until(lambda: log.asked == 3, "the library has the messages")
        with broker.lock:
            del log.batches[2:]
            log.add(tick(2), tick(3))
            log.errors = [NOT_LEADER]
        wait_until(lambda: log.asked == 4, "the library has gone on")
        is_open.set()
        wait_until(lambda: {e.trade.price for e in events_of(node, "held")} == {1, 2, 3}, "all is stored")


def kafka_expired(node: Node) -> None:
    """A partition is made anew after its last message has expired, and an empty one loses its offset."""
    remade, empty, unchanged = logs = [Log(), Log(), Log()]
    remade.add(tick(1))
    unchanged.add(tick(2))
    with Broker(ticks=logs) as broker:
        with reading(node, broker, "aged"):
            pass
        remade.start = unchanged.start = 1
        with reading(node, broker, "aged") as reader:
            logged(reader, "feed_notice", "read last has expired")
            wait_until(lambda: b"low=1" in remade.note, "the start of the log is committed")
        logs[0] = Log()
        logs[0].committed, logs[0].note = remade.committed, remade.note
        logs[0].add(tick(3), tick(4))
        empty.add(*3 * [tick(99)])
        empty.start, empty.committed, empty.note = 3, -1, b""
        with reading(node, broker, "aged") as reader:
            logged(reader, "feed_notice", "aged/ticks/1 begins at offset 3")
    expect(b"began=0" in unchanged.note, unchanged.note)
    expect_prices(node, "aged", range(1, 5))
    expect_gaps(node, "aged", [(1, 2)])


def kafka_trouble(node: Node) -> None:
    """A forbidden partition, one without a leader and an unknown topic are reported, and stop no other."""
    good, forbidden, leaderless = logs = [Log(), Log(), Log()]
    forbidden.error, leaderless.error = NOT_AUTHORIZED, NOT_LEADER
    good.add(tick(1))
    leaderless.transact(tick(2))
    names = ("trouble/ticks/1", "trouble/ticks/2", "trouble/tikcs")
    with Broker(ticks=logs) as broker, reading(node, broker, "trouble", "tikcs", "--timeout", "3s") as reader:
        for name in names:
            logged(reader, "stream_failing", name)
        expect_prices(node, "trouble", [1])
        forbidden.error = leaderless.error = 0
        logged(reader, "stream_recovered", names[1])
        with broker.lock:
            broker.topics["tikcs"] = [Log()]
        for name in names:
            logged(reader, "stream_recovered", name)


def kafka_old_message(node: Node) -> None:
    """A message from a clock that is years behind is a gap, also as the first one."""
    log = Log()
    for n, ms in enumerate((946684807000, 0, 1500000000000, 0), 1):
        log.add(tick(n), ms=ms)
    with Broker(ticks=[log]) as broker, reading(node, broker, "old"):
        expect_prices(node, "old", [2, 4])
    expect_gaps(node, "old", [(0, 0), (2, 2)])


def read_copy(node: Node, source: str, log: Log, gaps: list[tuple[int, int]]) -> Reader:
    """Reads a log with a new collector, which has to learn the cluster's gaps within the 3 s that it waits for them."""
    with Broker(ticks=[log]) as broker, contextlib.ExitStack() as stack:
        with StallMeter() as meter:
            reader = stack.enter_context(reading(node, broker, source))
            reader.heard("feed_connected")
        with excused_by_stall(meter.longest_s, 0.25):  # the response takes several turns of the CPUs and the disk
            expect("gaps_unknown" not in reader.log.read_text(), "the collector has begun without the cluster's gaps")
        expect_gaps(node, source, gaps)
    return reader


def kafka_rolled_back(node: Node) -> None:
    """A new collector sees from a gap's time that its offset is used again."""
    def attempt(number: int) -> None:
        old, new, source = Log(), Log(), f"copied{number}"
        old.add(tick(1), b"nonsense", ms=NOW_MS - 100000)
        new.batches = old.batches[:1]
        new.add(tick(2), tick(3), b"nonsense")
        with Broker(ticks=[old]) as broker, reading(node, broker, source):
            expect_gaps(node, source, [(1, 1)])
        logged(read_copy(node, source, new, [(1, 1), (3, 3)]), "rolled back", "1 to 1")
        expect_prices(node, source, [1, 2, 3])
    repeat_after_stall(attempt)


def kafka_marker_in_a_gap(node: Node) -> None:
    """After a rollback, a transaction's marker at a gap's offset does not close the gap."""
    def attempt(number: int) -> None:
        old, new, source = Log(), Log(), f"marked{number}"
        old.add(tick(1), tick(2), b"nonsense", ms=NOW_MS - 100000)
        new.batches = old.batches[:1]
        new.transact(tick(3))
        new.add(tick(4), b"nonsense")
        with Broker(ticks=[old]) as broker, reading(node, broker, source):
            expect_gaps(node, source, [(2, 2)])
        logged(read_copy(node, source, new, [(2, 2), (4, 4)]), "rolled back", "1 to 2")
    repeat_after_stall(attempt)


CASES = [nats_subjects, nats_unclaimed, nats_busy, nats_subject_limit, nats_removals, nats_limits, nats_mistyped,
         nats_unchangeable, nats_forbidden_requests, nats_silent_expiry, nats_rolled_back, nats_edited,
         nats_edited_without_identity, nats_consumer_copied]
if sanitizer() != "tsan":  # librdkafka's threads crash there
    CASES = [kafka_truncated, kafka_trouble, kafka_markers, kafka_quiet, kafka_old_message, kafka_held_up,
             kafka_expired, kafka_rolled_back, kafka_marker_in_a_gap, kafka_stop, *CASES]


@pytest.fixture(scope="module")
def running(request: Any) -> Iterator[dict[Case, Future[None]]]:
    chosen = [item.callspec.params["case"] for item in request.session.items if item.module is request.module]
    with Node() as node, ThreadPoolExecutor(len(CASES)) as pool:
        node.set("gaps.wait_ms", "100")
        yield {case: pool.submit(case, node) for case in chosen}


@pytest.mark.parametrize("case", CASES)
def test_stream(running: dict[Case, Future[None]], case: Case) -> None:
    """each message is stored or in a gap, and nothing else is a gap"""
    running[case].result()
