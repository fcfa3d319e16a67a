"""test_schema_fields.py - Python makes the bodies that Google's library makes, from the values of their fields."""
import asyncio
import io
import random
import time
from typing import Any

import sluice
from schema_rig import Proto
from sluice._messages import encode, read_schema
from sluice._records import read_records
from sluice_node import Node, expect_equal

WHOLE = {"int32": 31, "int64": 63, "sint32": 31, "sint64": 63, "sfixed32": 31, "sfixed64": 63, "uint32": -32,
         "uint64": -64, "fixed32": -32, "fixed64": -64}  # the bits beside the sign, or less all bits
SCALARS = [*WHOLE, "double", "float", "bool", "string", "bytes", "Side"]
ALL = """syntax = "proto3";
package firm;
import "google/protobuf/duration.proto";
import "google/protobuf/timestamp.proto";
import "google/protobuf/wrappers.proto";
enum Side { NONE = 0; BUY = 1; SELL = -2; }
message Leg { string venue = 1; }
message All {
  google.protobuf.Timestamp at = 1; google.protobuf.Duration held = 2; google.protobuf.Int64Value wrapped = 3;
  Leg leg = 4; repeated Leg legs = 5; map<string, sint32> tags = 6; oneof one { int32 a = 7; string b = 8; }
  %s
}""" % "\n".join(f"{label} {kind} {label[:1]}x{kind.lower()} = {10 + 100 * n + at};"
                 for n, label in enumerate(("", "optional", "repeated")) for at, kind in enumerate(SCALARS))


def scalar(rng: random.Random, kind: str) -> Any:
    if bits := WHOLE.get(kind):
        low, high = (-2 ** bits, 2 ** bits - 1) if bits > 0 else (0, 2 ** -bits - 1)
        return rng.choice([0, low, high, rng.randint(low, high)])
    choices: dict[str, list[Any]] = {"bool": [False, True], "string": ["é", "a\0b"], "bytes": [b"\0", b"\xff"],
                                     "Side": ["NONE", "BUY", "SELL"]}
    return rng.choice(choices.get(kind, [0.0, 0.1, -2.5, float("inf")]))


def make(rng: random.Random, firm: Proto) -> tuple[dict[str, Any], bytes]:
    row = {"x" + kind.lower(): scalar(rng, kind) for kind in SCALARS}
    row |= {"ox" + kind.lower(): scalar(rng, kind) for kind in rng.sample(SCALARS, 8)}
    row |= {"rx" + kind.lower(): [scalar(rng, kind) for _ in range(rng.randrange(3))] for kind in SCALARS}
    row |= {"leg": {"venue": "X"}, "legs": [{}, {"venue": "Y"}], "tags": {"z": 0, "k": -1}}
    row.update([rng.choice([("a", 0), ("b", "x")])])
    at, held, wrapped = rng.randrange(10 ** 17, 10 ** 18), rng.randint(-10 ** 10, 10 ** 10), rng.choice([0, -1])
    message = firm["firm.All"](**row, wrapped={"value": wrapped}, at={"seconds": at // 10 ** 9, "nanos": at % 10 ** 9},
                               held={"seconds": int(held / 10 ** 9), "nanos": held - int(held / 10 ** 9) * 10 ** 9})
    return row | {"at": at, "held": held, "wrapped": wrapped}, message.SerializeToString(deterministic=True)


def test_bodies() -> None:
    """every kind of field gets the bytes of Google's library, by send, send_async and a producer"""
    rng, firm = random.Random(1), Proto(ALL)
    made = [make(rng, firm) for _ in range(300)]
    rows = [row | {"id": str(n), "time": time.time_ns()} for n, (row, _) in enumerate(made)]
    with Node("fields") as node:
        firm.register(node, "every", "firm.All")
        clients = [sluice.Client("127.0.0.1:%d" % node.port) for _ in range(3)]
        clients[0].send(rows[:100], type="every", source="oms")
        asyncio.run(clients[1].send_async(rows[100:200], type="every", source="oms"))
        with clients[2].producer(type="every", source="oms") as producer:
            for row in rows[200:]:
                producer.put(row)
        expect_equal([event.body for event in clients[0].subscribe(start="first", end="now")],
                     [body for _, body in made], "the bodies")
        message = read_schema(clients[0]._cluster.fresh_schema(True, "every"))
    texts = [b'xint32;tags;legs;at\r\n1;"{""k"": 1}";[{}];2024-03-05T10:00Z\r\n',
             b'[{"rxfloat": [1.5], "leg": {"venue": "X"}, "held": -1, "xbytes": "AA==", "xside": "buy"}]']
    outcomes = set()
    for _ in range(5000):  # a damaged file gives a message or a ValueError
        text = bytearray(rng.choice(texts))
        for _ in range(rng.randrange(3)):
            at = rng.randrange(len(text))
            text[at:at + rng.randrange(4)] = rng.choice([b"", b"[", b'"', b"1e999", b"null", b"\n", rng.randbytes(1)])
        try:
            for _, row in read_records(io.BytesIO(text)).rows:
                firm["firm.All"].FromString(encode(message, {"every." + k: v for k, v in row.items()}, None))
                outcomes.add("encoded")
        except ValueError:
            outcomes.add("refused")
    expect_equal(outcomes, {"encoded", "refused"}, "the outcomes")
