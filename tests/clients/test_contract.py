"""test_contract.py - sending, reading and values at one healthy node."""
import json
import socket
import time
from collections.abc import Iterator
from decimal import Decimal
from pathlib import Path

import pytest
import yaml

from adapters import Json, serialize
from programs_rig import Program, Programs, addresses, expect_next, fails, ids, place, place_of, read, single_node
from sluice_node import WAIT_S, Node, ev, field, fields_of, stored, trade, wait_until

PRICES_AND_SIZES = [("0.1", "0.3"), ("-37.63", "1"), ("0.000000000000000001", "0.000000000000000001"),
                    ("9007199254740993", "9007199254740993"), ("9.223372036854775805", "9223372036854775805"),
                    ("-9223372036854775805", "4294967296"), ("1000000", "2147483648")]


@pytest.fixture(scope="module")
def node() -> Iterator[Node]:
    with single_node() as started:
        yield started


def values(events: list[Json]) -> list[tuple]:
    return sorted((e["source"], e["id"], e["symbol"], int(e["time_ns"]), Decimal(e["price"]), Decimal(e["size"]))
                  for e in events)


def test_valid_profiles_agree_with_pyyaml() -> None:
    for case in json.loads(Path(__file__).with_name("profiles.json").read_text())["valid"]:
        profile = yaml.safe_load(case["text"].encode())
        assert case == {"name": case["name"], "text": case["text"], "forever": profile.get("retry") == "forever",
                        "addresses": [n["ingest"] for n in profile["nodes"] if "ingest" in n],
                        **{key: profile.get(key) for key in ("ca", "cert", "key")}}


def test_concurrent_sends_are_stored_once(programs: Programs, node: Node) -> None:
    def scenario(p: Program) -> None:
        p.open_producer(addresses=addresses(node))
        p.open_consumer(addresses=addresses(node))
        events = p.trades(3000)
        p.send(events, callers=8)
        assert p.producer.call("send", events=events[:100]) == {"accepted": 0, "duplicates": 100, "failed": []}
        p.check_log(node)
    programs.run(scenario)


def test_an_invalid_event_fails_alone(programs: Programs, node: Node) -> None:
    def scenario(p: Program) -> None:
        p.open_producer(addresses=addresses(node))
        p.send(p.trades(1))
        events = p.trades(9)
        events[1]["id"] = "0"
        events[3]["time_ns"] = str(time.time_ns() + 3600 * 10**9)
        events[5]["time_ns"] = str(10**18)
        events[7] = {"hex": (serialize(events[7]) + field(100, bytes(200_000))).hex()}
        result = p.producer.call("send", events=events)
        assert {f["index"]: f["reason"] if f["error"] == "Refused" else f["error"] for f in result["failed"]} == {
            1: "ID_CONFLICT", 3: "TIMESTAMP_FUTURE", 5: "TIMESTAMP_PAST", 7: "Data"}
        assert result["accepted"] + result["duplicates"] == 5
        assert sorted(ids(p.in_log(node))) == ["0", *ids(events[::2])]
        p.close(p.producer, has_failed_events=True)
    programs.run(scenario)


def test_an_inexact_value_is_never_rounded(programs: Programs, node: Node) -> None:
    def scenario(p: Program) -> None:
        p.open_producer(addresses=addresses(node))
        events = [p.trades(1, **{name: value})[0] for name, value in (
            ("price", "0.1234567890123456789"), ("price", str(2**63)), ("price", "92.233720368547758051"),
            ("size", "0.0000000000000000001"), ("size", str(2**64)), ("size", "-1"),
            ("time_ns", str(2**64 + time.time_ns())), ("price", "1.5"))]
        result = p.producer.call("send", events=events)
        assert {f["index"]: f["error"] for f in result["failed"]} == dict.fromkeys(range(7), "Data")
        assert values(p.in_log(node)) == values(events[7:])
        p.close(p.producer, has_failed_events=True)
    programs.run(scenario, without=("c",))


def test_values_are_exact_across_languages(programs: Programs, node: Node) -> None:
    sent: list[Json] = []

    def scenario(p: Program) -> None:
        events = [p.trades(1, price=price, size=size, symbol="Zürich €𝄞", time_ns=str(time.time_ns() | 1))[0]
                  for price, size in PRICES_AND_SIZES]
        p.open_producer(addresses=addresses(node))
        p.send(events)
        assert values(p.in_log(node)) == values(events)
        sent.extend(events)
        p.barrier.wait()
        p.open_consumer(addresses=addresses(node), pattern=json.dumps({"source": list({e["source"] for e in sent})}))
        assert values(read(p.consumer, len(sent))) == values(sent)
    programs.run(scenario)


def test_own_protobuf_fields_are_kept(programs: Programs, node: Node) -> None:
    def scenario(p: Program) -> None:
        raw = serialize(p.trades(1)[0]) + field(100, b"\0\xff own")
        p.open_producer(addresses=addresses(node))
        p.send([{"hex": raw.hex()}])
        for (event,) in p.in_log(node), read(p.open_consumer(addresses=addresses(node)), 1):
            assert set(fields_of(raw)) <= set(fields_of(serialize(event)))
    programs.run(scenario)


def test_datagrams_are_small_and_numbered(programs: Programs, node: Node) -> None:
    def scenario(p: Program) -> None:
        events, batches = p.trades(100), []
        with socket.socket(type=socket.SOCK_DGRAM) as tap:
            tap.bind(("127.0.0.1", 0))
            tap.settimeout(WAIT_S)
            p.adapter().call("udp", address="%s:%d" % tap.getsockname(), events=events)
            missing = len(events)
            while missing > 0:
                datagram = tap.recv(1 << 16)
                assert len(datagram) <= 1472  # fits an Ethernet frame
                batches.append(ev.EventBatch.FromString(datagram))
                missing -= len(batches[-1].events)
                tap.sendto(datagram, (node.host, node.port))
        assert batches[0].producer and len(batches) < len(events)
        assert len({(batch.producer, batch.seq - i) for i, batch in enumerate(batches)}) == 1
        wait_until(lambda: values(p.in_log(node)) == values(events), "the log has the datagrams' events")
    programs.run(scenario, without=("c", "python"))


def test_a_lost_datagram_is_a_gap_without_a_setting(programs: Programs, node: Node) -> None:
    """The last datagram with events is lost, and so is the first heartbeat, which is no gap."""
    def scenario(p: Program) -> None:
        with socket.socket(type=socket.SOCK_DGRAM) as tap:
            tap.bind(("127.0.0.1", 0))
            tap.settimeout(WAIT_S)
            p.adapter().request("udp", address="%s:%d" % tap.getsockname(), events=p.trades(100), stay=True)
            batches: list[ev.EventBatch] = []
            while sum(len(batch.events) for batch in batches) < 100 or any(b.events for b in batches[-2:]):
                batches.append(ev.EventBatch.FromString(tap.recv(1 << 16)))
            p.kill()
            *received, lost, _, heartbeat = batches
            for batch in *received, heartbeat:
                tap.sendto(batch.SerializeToString(), (node.host, node.port))
        gaps = wait_until(lambda: node.json("gaps", "--producer", lost.producer, code=None)["gaps"], "a gap opens")
        assert [(int(gap["first"]), int(gap["last"])) for gap in gaps] == [(lost.seq, lost.seq)]
    programs.run(scenario, without=("c", "python"))


def test_a_producer_is_tracked_while_it_is_quiet_and_until_its_end(programs: Programs, node: Node) -> None:
    def scenario(p: Program) -> None:
        def runs() -> list[Json]:
            return [run for run in node.json("gaps", "--runs")["runs"] if run.get("sources") == [event["source"]]]

        p.open_producer(addresses=addresses(node))
        [event] = p.trades(1)
        p.send([event])
        [first], began = runs(), time.time()
        if p.language == "python":  # the adapter uses send_async, which has no heartbeats
            wait_until(lambda: p.send(p.trades(1)) and time.time() > began + 2, "the run is no longer brief")
        wait_until(lambda: runs()[0]["heard"] != first["heard"], "a heartbeat is in the log")
        assert "ended" not in runs()[0]
        p.close(p.producer)
        wait_until(lambda: runs()[0].get("ended"), "the end is in the log")
    programs.run(scenario)


def test_a_consumer_resumes_after_the_position_of_a_batch(programs: Programs, node: Node) -> None:
    """The batch ends within a frame, except in libsluice, which passes on whole frames."""
    def scenario(p: Program) -> None:
        events = p.store(node, 20)
        batch = p.open_consumer(addresses=addresses(node), name=None, batch_events=7).call("read")
        assert len(batch["events"]) <= 7 or p.language == "c"
        assert batch["position"].endswith("@1")
        p.close(p.consumer)
        events += p.store(node, 5)
        p.open_consumer(addresses=addresses(node), name=None, after=batch["position"])
        expect_next(p.consumer, events[len(batch["events"]):])
    programs.run(scenario)


def test_close_sends_the_last_commit_and_no_more(programs: Programs, node: Node) -> None:
    def scenario(p: Program) -> None:
        events = p.store(node, 20)
        committed = read(p.open_consumer(addresses=addresses(node), batch_events=7), 1)
        events += p.store(node, 5)
        p.consumer.request("commit")
        p.close(p.consumer)
        expect_next(p.open_consumer(addresses=addresses(node), wait=True), events[len(committed):])
    programs.run(scenario)


def test_a_crash_before_the_commit_loses_nothing(programs: Programs, node: Node) -> None:
    """A second subscription commits everything. Once its position has followed the skipped events, a wrong
    acknowledgement from the first one has had time to arrive, too."""
    def scenario(p: Program) -> None:
        crashing = p.open_consumer(addresses=addresses(node))
        committed = expect_next(crashing, p.store(node, 10))
        crashing.call("commit")
        p.wait_for_position(node, place_of(committed[-1]))
        uncommitted = expect_next(crashing, p.store(node, 25)) + expect_next(crashing, p.store(node, 25))
        crashing.request("read")

        witness = p.open_consumer(addresses=addresses(node), name=p.source + "-witness")
        expect_next(witness, committed + uncommitted)
        witness.call("commit")
        witness.request("read")
        skipped = stored(node.port, [trade("skipped", p.source.encode())])
        # With ack_by_hand, libsluice leaves the skipped events to the program.
        reached = place_of(uncommitted[-1]) if p.language == "c" else (skipped.epoch, skipped.index)
        p.wait_for_position(node, reached, p.source + "-witness")

        crashing.kill()
        later = p.store(node, 1)
        p.close(witness)
        p.open_consumer(addresses=addresses(node), wait=True)
        expect_next(p.consumer, uncommitted + later)
    programs.run(scenario)


def test_a_consumer_ahead_of_its_name_warns_that_it_skips_events(programs: Programs, node: Node) -> None:
    """A seek backwards also puts the name behind the consumer, and must not be undone silently."""
    def scenario(p: Program) -> None:
        p.store(node, 1)
        position = p.open_consumer(addresses=addresses(node)).call("read")["position"]
        p.close(p.consumer)
        expect_next(p.open_consumer(addresses=addresses(node), wait=True, after=position), p.store(node, 1))
        wait_until(lambda: "skips the events up to" in "".join(p.consumer.log), "the consumer warns")
    programs.run(scenario, without=("c",))


def test_a_handler_commits_only_when_it_returns(programs: Programs, node: Node) -> None:
    def scenario(p: Program) -> None:
        events = p.store(node, 30)
        handled = p.open_consumer(addresses=addresses(node), batch_events=7).call("handle", fail_at="17")["ids"]
        assert 10 < len(handled) <= 17 and handled == ids(events[:len(handled)])
        p.close(p.consumer)
        expect_next(p.open_consumer(addresses=addresses(node), wait=True), events[len(handled):])
    programs.run(scenario, without=("c", "python"))


def test_a_bad_pattern_is_a_typed_error(programs: Programs, node: Node) -> None:
    def scenario(p: Program) -> None:
        with fails("Request") as error:
            p.open_consumer(addresses=addresses(node), name=None, pattern='{"symbol": [{"resembles": 1}]}').call("read")
        error.match("resembles")
    programs.run(scenario)


def test_a_long_name_or_pattern_is_refused_with_its_limit(programs: Programs, node: Node) -> None:
    """The limit counts bytes. A NUL must not cut a text, which would select another name or all events."""
    def scenario(p: Program) -> None:
        def pattern(size: int) -> str:
            text = '{"source": ["%s", "é"]}' % p.source
            return text + " " * (size - len(text.encode()))

        expected = p.store(node, 1)
        expect_next(p.open_consumer(addresses=addresses(node), name=p.source.ljust(64, "x"), pattern=pattern(16384)),
                    expected)
        p.close(p.consumer)
        cases: list[tuple[Json, str]] = [({"name": "n" * 65}, "64"), ({"pattern": pattern(16385)}, "16384|16 KiB")]
        if p.language != "c":  # its texts end at a NUL
            cases += [({"name": p.source + "\0x"}, "NUL|letters"), ({"pattern": "\0" + pattern(0)}, "NUL")]
        for options, cause in cases:
            with fails("(Request|Config)") as error:
                p.open_consumer(addresses=addresses(node), **options).call("read")
            error.match(cause)
            p.close(p.consumer)
    programs.run(scenario)


def test_replicas_take_any_free_share(programs: Programs, node: Node) -> None:
    def scenario(p: Program) -> None:
        events = p.store(node, 40)  # one record, so each share gets its part as one batch
        options = {"addresses": addresses(node), "shares": 2, "share": "any", "wait": True, "batch_ms": 500}
        first, second = p.open_consumer(**options), p.open_consumer(**options)
        of_first, of_second = read(first, 1), read(second, 1)
        assert sorted(ids(of_first + of_second)) == sorted(ids(events))
        spare = p.open_consumer(**options)
        spare.request("read")
        p.close(second)
        assert ids(spare.response()["events"]) == ids(of_second)
    programs.run(scenario, without=("c",))


def test_retention_is_a_typed_error_with_a_position(programs: Programs, node: Node) -> None:
    def prune() -> None:
        node.cli("log", "prune", "--before", str(stored(node.port, [trade("first", b"kept")]).index), "--yes")

    def scenario(p: Program) -> None:
        committed = expect_next(p.open_consumer(addresses=addresses(node)), p.store(node, 5))
        p.consumer.call("commit")
        p.wait_for_position(node, place_of(committed[-1]))
        removed = expect_next(p.consumer, p.store(node, 5))
        p.close(p.consumer)
        p.together(prune)
        kept = p.store(node, 5)
        with fails("Retention") as error:
            p.open_consumer(addresses=addresses(node), wait=True).call("read")
        kept = expect_next(p.consumer, kept)
        assert place_of(removed[-1]) <= place(error.value.response["position"]) < place_of(kept[0])
    programs.run(scenario)
