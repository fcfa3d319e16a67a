#!/usr/bin/python3
"""The reference reader of test_differential: Google's protobuf for Python.

usage: differential.py <directory for generated code> <source tree>

Reads varint-delimited messages from stdin until it ends. For each one writes a line, `-` when
Event.ParseFromString() refuses it, else its fields as the C side prints them: type, timestamp, then
source, id and symbol in hex, the detail's name, one number of each field of it, attributes.
"""
import os
import subprocess
import sys

out, root = sys.argv[1], sys.argv[2]
subprocess.run(
    ["protoc", "-I" + os.path.join(root, "proto/sluice/v1"), "--python_out=" + out, "event.proto"], check=True
)
sys.path.insert(0, out)
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory
from google.protobuf.message import DecodeError
import event_pb2


def without_bar():
    """Event as it was before bars: unless the type is BAR, field 13 is an unknown field. So is field 12."""
    file = descriptor_pb2.FileDescriptorProto.FromString(event_pb2.DESCRIPTOR.serialized_pb)
    fields = next(m for m in file.message_type if m.name == "Event").field
    for name in "bar", "extra":
        fields.remove(next(f for f in fields if f.name == name))
    pool = descriptor_pool.DescriptorPool()
    pool.Add(file)
    make = getattr(message_factory, "GetMessageClass", None) or message_factory.MessageFactory(pool).GetPrototype
    return make(pool.FindMessageTypeByName("sluice.v1.Event"))


EventWithoutBar = without_bar()


def messages(data):
    at = 0
    while at < len(data):
        size = shift = 0
        while True:
            byte = data[at]
            at += 1
            size |= (byte & 0x7F) << shift
            shift += 7
            if byte < 0x80:
                break
        yield data[at:at + size]
        at += size


def text(s):
    return s.encode().hex()


def levels(side):
    return " ".join("%d:%d:%d" % (v.price, v.size, v.orders) for v in side)


def trade(t):
    return "%d %d %d %d %s %s %d %s %d %s %s %s %d" % (
        t.price, t.price_scale, t.size, t.size_scale, text(t.venue), text(t.conditions),
        t.sequence, text(t.trade_id), t.aggressor, text(t.currency), text(t.cancels),
        text(t.corrects), t.venue_timestamp_ns,
    )  # fmt: skip


def quote(q):
    return "%d %d %d %d %d %d %s %s %s %d %s %d" % (
        q.bid_price, q.bid_size, q.ask_price, q.ask_size, q.price_scale, q.size_scale,
        text(q.bid_venue), text(q.ask_venue), text(q.conditions), q.sequence, text(q.currency),
        q.venue_timestamp_ns,
    )  # fmt: skip


def orderbook(b):
    return "[%s] [%s] %d %d %s %d %d %s %d" % (
        levels(b.bids), levels(b.asks), b.price_scale, b.size_scale, text(b.venue), b.sequence,
        b.is_snapshot, text(b.currency), b.venue_timestamp_ns,
    )  # fmt: skip


def bar(b):
    return "%d %d %d %d %d %d %d %s %s %d %d %d" % (
        b.open, b.high, b.low, b.close, b.price_scale, b.volume, b.size_scale, text(b.venue),
        text(b.currency), b.length_ns, b.trades, b.vwap,
    )  # fmt: skip


DETAIL = {
    None: lambda e: "none",
    "trade": lambda e: "trade " + trade(e.trade),
    "quote": lambda e: "quote " + quote(e.quote),
    "orderbook": lambda e: "orderbook " + orderbook(e.orderbook),
    "bar": lambda e: "bar " + bar(e.bar),
    "custom": lambda e: "custom " + text(e.custom.schema),
}


def line(data):
    try:
        event = EventWithoutBar.FromString(data)
        if event.type == event_pb2.BAR:
            event = event_pb2.Event.FromString(data)
    except DecodeError:
        return "-"
    attributes = sorted("%s=%s" % (text(k), text(v)) for k, v in event.attributes.items())
    return "|".join(
        [
            str(event.type),
            str(event.timestamp_ns),
            text(event.source),
            event.id.hex(),
            text(event.symbol),
            DETAIL[event.WhichOneof("detail")](event),
            " ".join(attributes),
            event.traceparent.hex(),
        ]
    )


# The library writes a line to stderr for every string that is not UTF-8.
stderr = os.dup(2)
os.dup2(os.open(os.devnull, os.O_WRONLY), 2)
try:
    sys.stdout.write("".join(line(m) + "\n" for m in messages(sys.stdin.buffer.read())))
finally:
    os.dup2(stderr, 2)
