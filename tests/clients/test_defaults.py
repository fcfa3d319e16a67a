"""test_defaults.py - a field that is written with its default value means the same as an absent field (proto3)."""
import json
import socket
import time
from collections.abc import Iterator
from typing import Any

import pytest

from adapters import Json
from group_rig import Feed, Fleet
from programs_rig import Program, Programs, addresses, expect_next, read, single_node
from sluice_node import Node, ev, field, stored, varint, wire
from tcp_relay import Relay

EVENTS = [
    {"type": ev.TRADE, "trade": {"size": 1}},
    {"type": ev.TRADE, "trade": {"price": 5, "size": 1, "corrects": "7"}},
    {"type": ev.TRADE, "trade": {"cancels": "7"}},
    {"type": ev.QUOTE, "quote": {"bid_price": 5, "bid_size": 1}, "symbol": "A"},
    {"type": ev.QUOTE, "quote": {"ask_price": 5, "ask_size": 1}, "symbol": "A", "attributes": {"empty": ""}},
    {"type": ev.ORDERBOOK, "orderbook": {"bids": [{"price": 5}]}, "symbol": "A"},
    {"type": ev.BAR, "bar": {"length_ns": 60 * 10**9}, "symbol": "A"},
    {"type": ev.OTHER, "extra": {"json": "{}", "is_whole": True, "type": "news"}},
    {"type": 64, "custom": {}},
]


@pytest.fixture(scope="module")
def node() -> Iterator[Node]:
    with single_node() as started:
        started.set("type.note", "64")
        yield started


def with_defaults(message: Any) -> bytes:
    """Serializes all scalar fields of a message and of its nested messages, in the order of their numbers."""
    parts = []
    for f in sorted(message.DESCRIPTOR.fields, key=lambda f: f.number):
        value, is_repeated = getattr(message, f.name), f.label == f.LABEL_REPEATED
        if f.message_type and f.message_type.GetOptions().map_entry:
            parts += [field(f.number, field(1, k.encode()) + field(2, v.encode())) for k, v in sorted(value.items())]
        elif f.message_type:
            nested = value if is_repeated else [value] * message.HasField(f.name)
            parts += [field(f.number, with_defaults(each)) for each in nested]
        elif value or is_repeated:
            parts.append(type(message)(**{f.name: value}).SerializeToString())
        elif f.type in (f.TYPE_STRING, f.TYPE_BYTES):
            parts.append(field(f.number, b""))
        else:
            parts.append(varint(f.number << 3 | 1) + bytes(8) if f.type == f.TYPE_FIXED64
                         else varint(f.number << 3) + b"\0")
    return b"".join(parts)


class VerboseRelay(Relay):
    """Writes out the defaults of the node's frames."""

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self.partial: dict[socket.socket, bytes] = {}

    def rewrite(self, source: socket.socket, data: bytes) -> bytes:
        data, out = self.partial.get(source, b"") + data, b""
        while head := next((i + 1 for i, byte in enumerate(data) if byte < 128), 0):
            end = head + sum((byte & 127) << 7 * i for i, byte in enumerate(data[:head]))
            if end > len(data):
                break
            frame, data = with_defaults(wire.ServerFrame.FromString(data[head:end])), data[end:]
            out += varint(len(frame)) + frame
        self.partial[source] = data
        return out


def test_events_with_written_defaults_have_the_same_fields(programs: Programs, node: Node) -> None:
    """libsluice passes events on without decoding them."""
    def scenario(p: Program) -> None:
        now_ns = time.time_ns()
        for name, serialize in ("plain", ev.Event.SerializeToString), ("verbose", with_defaults):
            stored(node.port, [serialize(ev.Event(source=p.source, id=b"%s-%d" % (name.encode(), i),
                                                  timestamp_ns=now_ns, **fields)) for i, fields in enumerate(EVENTS)])
        consumer = p.open_consumer(addresses=addresses(node))
        events: list[Json] = []
        while len(events) < 2 * len(EVENTS):
            events += consumer.call("inspect")["events"]
        assert events[:len(EVENTS)] == events[len(EVENTS):]
        assert len({json.dumps(event) for event in events}) == len(EVENTS)
    programs.run(scenario, without=("c",))


def test_a_serialized_event_with_an_empty_id_gets_one(programs: Programs, node: Node) -> None:
    def scenario(p: Program) -> None:
        event = ev.Event(type=ev.TRADE, source=p.source, timestamp_ns=time.time_ns(), symbol="A", trade={"size": 1})
        p.open_producer(addresses=addresses(node))
        p.send([{"hex": with_defaults(event).hex()}])
        (_, _, raw), = node.tail(source=p.source)
        assert ev.Event.FromString(raw).id and not ev.Event.FromString(raw).enrichment.id_assigned
    programs.run(scenario, without=("c",))


def test_producers_and_consumers_take_frames_with_written_defaults(programs: Programs, node: Node) -> None:
    def scenario(p: Program) -> None:
        relay = VerboseRelay(node).open()
        p.open_producer(addresses=addresses(relay))
        consumer = p.open_consumer(addresses=addresses(relay))
        events = p.trades(3)
        assert p.send(events[:2])["accepted"] == 2
        assert p.send(events)["duplicates"] == 2
        result = p.producer.call("send", events=[{**events[0], "price": "1"}])
        assert [error["reason"] for error in result["failed"]] == ["ID_CONFLICT"]
        assert len(read(consumer, 3)) == 3
        expect_next(consumer, p.store(node, 2))
        assert relay.connections == 2 and "warning" not in "".join(consumer.log).lower()
        p.close(p.producer, has_failed_events=True)
    programs.run(scenario)


def test_members_take_frames_with_written_defaults(programs: Programs, node: Node) -> None:
    feed = Feed([node])
    with Fleet(programs.pools, feed) as fleet:
        relay = VerboseRelay(node).open()
        for _ in range(2):  # the second member causes a rebalance
            fleet.join(addresses=addresses(relay))
            fleet.balance()
            feed.store(50)
        fleet.check()
        assert relay.connections == 2 * len(fleet.groups)
