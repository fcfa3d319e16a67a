#!/usr/bin/python3
"""Pairs of events for test_event_meaning, made and judged by Google's protobuf for Python.

usage: event_meaning.py <directory for generated code> <source tree> <seed> <pairs>

Writes to stdout for each pair: `=` (one event) or `!` (two), then both, each behind its length as
4 little-endian bytes. The second one is the first written in another way: fields and map entries in
another order, defaults written out, longer varints, prices and sizes at another scale. Of a `!`, one
value has been changed before that.
"""
import os
import random
import struct
import subprocess
import sys
from decimal import Decimal

out, root = sys.argv[1], sys.argv[2]
random.seed(int(sys.argv[3]))
subprocess.run(
    ["protoc", "-I" + os.path.join(root, "proto/sluice/v1"), "--python_out=" + out, "event.proto"], check=True
)
sys.path.insert(0, out)
from google.protobuf.descriptor import FieldDescriptor as F
import event_pb2 as pb

PRICES = {"price", "bid_price", "ask_price"}
SIZES = {"size", "bid_size", "ask_size"}
VARINTS = {F.TYPE_SINT64, F.TYPE_UINT64, F.TYPE_UINT32, F.TYPE_ENUM, F.TYPE_BOOL}


def any_value(field):
    if field.type == F.TYPE_STRING:
        return random.choice(["", "XNAS", "a", "b", "@ F"])
    if field.type == F.TYPE_BYTES:
        return random.choice([b"", b"\0", b"body", b"\xff" * 25])
    if field.type == F.TYPE_ENUM:
        return random.randrange(3)
    if field.type == F.TYPE_BOOL:
        return random.random() < 0.5
    if field.name.endswith("_scale"):
        return random.randrange(5)
    if field.type == F.TYPE_SINT64:
        return random.choice([0, 1, -10, 18750, -400, 10**15, random.randrange(-(10**6), 10**6)])
    return random.choice([0, 1, 10, 100, 12300, random.randrange(10**6)])


def fill(message):
    for field in message.DESCRIPTOR.fields:
        if field.type == F.TYPE_MESSAGE:
            for _ in range(random.randrange(4)):
                fill(getattr(message, field.name).add())
        elif random.random() < 0.7:
            setattr(message, field.name, any_value(field))


def any_event():
    e = pb.Event(type=random.randrange(1, 5), source="feed", id=b"%d" % random.randrange(1000))
    e.timestamp_ns = random.randrange(1, 2**63)
    e.symbol = random.choice(["", "AAPL"])
    detail = getattr(e, ["trade", "quote", "orderbook", "custom"][e.type - 1])
    detail.SetInParent()
    fill(detail)
    for key in random.sample(["", "a", "b", "c", "d"], random.randrange(5)):
        e.attributes[key] = random.choice(["", "x", "y"])
    e.traceparent = random.choice([b"", bytes(25)])
    return e


def detail_of(e):
    return getattr(e, e.WhichOneof("detail"))


def scaled(e):
    """Every message of the event that has prices or sizes."""
    detail = detail_of(e)
    return [detail, *getattr(detail, "bids", []), *getattr(detail, "asks", [])]


def rescale(e):
    """The same prices and sizes, at the next scale that holds them."""
    for names, scale in ((PRICES, "price_scale"), (SIZES, "size_scale")):
        at = [(m, f.name) for m in scaled(e) for f in m.DESCRIPTOR.fields if f.name in names]
        detail = detail_of(e)
        if not at:
            continue
        if random.random() < 0.5 and getattr(detail, scale) < 18:
            if all(abs(getattr(m, n)) < 10**17 for m, n in at):
                for m, n in at:
                    setattr(m, n, getattr(m, n) * 10)
                setattr(detail, scale, getattr(detail, scale) + 1)
        elif getattr(detail, scale) > 0 and all(getattr(m, n) % 10 == 0 for m, n in at):
            for m, n in at:
                setattr(m, n, getattr(m, n) // 10)
            setattr(detail, scale, getattr(detail, scale) - 1)


def meaning(message, scales=None):
    """What it says, with numbers in place of scaled integers."""
    said = {}
    scales = scales or (getattr(message, "price_scale", 0), getattr(message, "size_scale", 0))
    for field in message.DESCRIPTOR.fields:
        value = getattr(message, field.name)
        if field.name in PRICES or field.name in SIZES:
            value = Decimal(value) / 10 ** scales[field.name in SIZES]
        elif field.name.endswith("_scale"):
            continue
        elif field.name == "attributes":
            value = dict(value)
        elif field.type == F.TYPE_MESSAGE and field.label == F.LABEL_REPEATED:
            value = [meaning(m, scales) for m in value]
        elif field.type == F.TYPE_MESSAGE:
            value = meaning(value) if message.HasField(field.name) else None
        said[field.name] = value
    return said


def change(e):
    """One value, somewhere in it; source and id stay, since others are another key."""
    while True:
        before = meaning(e)
        message = random.choice([e, detail_of(e), *scaled(e)])
        field = random.choice(message.DESCRIPTOR.fields)
        if field.name == "attributes":
            e.attributes[random.choice("abcde")] = random.choice(["", "x", "y", "z"])
        elif field.type == F.TYPE_MESSAGE and field.label == F.LABEL_REPEATED:
            levels = getattr(message, field.name)
            random.choice([levels.add, levels.reverse])()
        elif field.type != F.TYPE_MESSAGE and field.name not in ("source", "id", "type"):
            setattr(message, field.name, any_value(field))
        if meaning(e) != before:
            return


def varint(n, longer=False):
    n &= 2**64 - 1
    got = bytearray()
    while n >= 0x80:
        got.append(n & 0x7F | 0x80)
        n >>= 7
    got.append(n)
    if longer and len(got) < 9:
        got[-1] |= 0x80
        got.append(0)
    return bytes(got)


def tagged(field, wire, value):
    return varint(field.number << 3 | wire) + value


def odd(message):
    """Its bytes as no serializer writes them, and every parser reads them."""
    parts = []
    for field in message.DESCRIPTOR.fields:
        value = getattr(message, field.name)
        if field.name == "attributes":
            for k, v in value.items():
                pair = [b"\x0a" + varint(len(k)) + k.encode(), b"\x12" + varint(len(v)) + v.encode()]
                random.shuffle(pair)
                parts.append(tagged(field, 2, varint(len(b"".join(pair))) + b"".join(pair)))
        elif field.type == F.TYPE_MESSAGE and field.label == F.LABEL_REPEATED:
            levels = [odd(m) for m in value]
            parts.append(b"".join(tagged(field, 2, varint(len(m)) + m) for m in levels))
        elif field.type == F.TYPE_MESSAGE:
            if message.HasField(field.name):
                body = odd(value)
                parts.append(tagged(field, 2, varint(len(body), True) + body))
        elif not value and random.random() < 0.5:
            continue  # else the default is written out
        elif field.type in VARINTS:
            n = value << 1 ^ value >> 63 if field.type == F.TYPE_SINT64 else int(value)
            parts.append(tagged(field, 0, varint(n, random.random() < 0.3)))
        elif field.type == F.TYPE_FIXED64:
            parts.append(tagged(field, 1, struct.pack("<Q", value)))
        else:
            raw = value.encode() if field.type == F.TYPE_STRING else value
            parts.append(tagged(field, 2, varint(len(raw)) + raw))
    random.shuffle(parts)
    return b"".join(parts)


for i in range(int(sys.argv[4])):
    first = any_event()
    second = pb.Event()
    second.CopyFrom(first)
    if i % 2:
        change(second)
    said = meaning(second)
    rescale(second)
    written = odd(second)
    read = pb.Event.FromString(written)
    assert meaning(read) == said, "it is written otherwise, and says the same"
    same = meaning(first) == meaning(read)
    assert same == (i % 2 == 0)
    sys.stdout.buffer.write(b"=" if same else b"!")
    for data in (first.SerializeToString(), written):
        sys.stdout.buffer.write(struct.pack("<I", len(data)) + data)
