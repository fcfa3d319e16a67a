"""test_own_fields.py - producers' own protobuf fields, under numbers that release 0.2 left free and 0.3 has taken."""
import base64
import glob
import json
import time

from google.protobuf import descriptor_pb2

from sluice_node import Node, ev, expect, expect_equal, field, number_field, stored, wait_until, wire

BEGIN_NS = time.time_ns() // (86400 * 10**9) * 86400 * 10**9 - 86400 * 10**9
IN_TRADE = [field(12, b"book-7"), field(13, b"desk"), field(12, b"a") + field(13, b"b"), field(12, b"a") * 2,
            field(12, b"x" * 65), field(13, b"\xff\x00"), number_field(12, 7) + field(13, b"desk"), field(100, b"own")]
IN_EVENT = [field(12, b"book-7"), field(12, b"hi"), field(12, b"(1"), number_field(12, 7), field(12, b"a") * 2,
            field(12, field(1, b"book") + number_field(2, 7)), field(12, number_field(2, 1)), b"\x61" + bytes(8),
            field(12, b'{"a": 1}'), field(13, b"book-7"), field(14, b"x"), field(100, b"own")]
sent = 0


def trade(symbol, in_trade=b"", in_event=b"", **values):
    global sent
    sent += 1
    head = ev.Event(type=ev.TRADE, source="desk", id=b"%d" % sent, symbol=symbol, timestamp_ns=BEGIN_NS + sent * 10**8)
    return head.SerializeToString() + field(6, ev.Trade(**values).SerializeToString() + in_trade) + in_event


def totals(node, symbol):
    """The volume and the trades of its bars, which must be the same from the index and from single events."""
    found = [node.json("query", "--symbol", symbol, "--bars", "1d", *more) for more in ((), ("--vwap",))]
    expect_equal(*[(bar["volume"], bar["trades"]) for bar in found], "both ways to a bar")
    return found[0]["volume"], found[0]["trades"]


def events(node, *words):
    return [json.loads(line) for line in node.cli("query", "--json", *words).stdout.splitlines()]


def seal(node):
    def has_index():
        stored(node.port, [trade("FILL", in_event=field(100, bytes(15000)), price=1) for _ in range(4)])
        return glob.glob(node.data + "/log/*.idx")
    wait_until(has_index, "the segment has an index")


def test_producers_of_0_2_and_of_0_3_go_on():
    """but a new trade with one valid text in the field 12 or 13 is a cancel or a correction"""
    node = Node("producers", log__segment_bytes="1MiB")

    def check():
        expect_equal([totals(node, symbol) for symbol in ("ANY", "REAL")], [(90, 18), (9, 2)], "bars")
        expect_equal([len(events(node, "--symbol", "ALL", *more)) for more in ((), ("--as-sent",))], [0, 5], "rows")
        expect_equal({e["symbol"]: e["price"] for e in events(node, "--latest", "--symbol", "ALL", "--symbol", "REAL")},
                     {"REAL": 30}, "the last trades")

    with node, node.stream() as s:
        any_kind = [trade("ANY", *own, price=1, size=5)
                    for own in [(f,) for f in IN_TRADE] + [(b"", f) for f in IN_EVENT]]
        own = [trade("ALL", field(12 + n % 2, b"book-7"), price=n, size=5, trade_id=str(n)) for n in (1, 2, 3, 4)]
        real = [trade("REAL", price=n, size=n, trade_id=str(n)) for n in (1, 2, 3, 4)] + [
            trade("REAL", cancels="1"), trade("REAL", cancels="4", price=4, size=4),
            trade("REAL", corrects="3", price=30, size=7), trade("REAL", corrects="unknown", price=77, size=77)]
        expect_equal(s.batch(any_kind + own + real + [trade("ALL", cancels="4")]).refused, 0, "refused events")
        for raw, e in zip(any_kind, events(node, "--order", "log")):
            has_value = not e.keys() & {"cancels", "corrects"} and not raw.endswith(bytes(8))
            expect_equal(base64.b64decode(e.get("rawBase64", "")), raw if has_value else b"", "own fields in JSON")
        for raw, reason in ((trade("BAD", cancels="1", corrects="2"), wire.VALUE_OUT_OF_RANGE),
                            (trade("BAD", cancels="x" * 65), wire.DECODE_BOUNDS),
                            (trade("BAD", b"", field(12, field(1, b'{"a":')), price=1), wire.EXTRA_INVALID),
                            (trade("BAD", b"", field(12, b"a") + field(12, field(1, b"{}")), price=1),
                             wire.FIELD_REPEATED)):
            expect_equal([e.reason for e in s.batch([raw]).exceptions], [reason], raw)
        both = dict(type="trade", source="a", timestamp=BEGIN_NS, price=1, size=1, cancels="1", corrects="2")
        node.cli("send", "--json", "-", "--address", "127.0.0.1:%d" % node.port, text=json.dumps(both).encode(), code=4)
        check()
        seal(node)
        check()


def test_every_message_leaves_the_numbers_from_100_on_to_users():
    for message in descriptor_pb2.FileDescriptorProto.FromString(ev.DESCRIPTOR.serialized_pb).message_type:
        expect_equal([(r.start, r.end) for r in message.reserved_range], [(100, 2**29)], message.name)

    own = field(100, b"own") + number_field(2**29 - 1, 1)
    details = [(ev.TRADE, 6, b"\x08\x02"), (ev.QUOTE, 7, b"\x08\x02"), (ev.ORDERBOOK, 8, field(1, b"\x08\x02" + own)),
               (ev.BAR, 13, b"\x40\x01"), (64, 9, field(1, b"s"))]
    raw = [ev.Event(type=kind, source="s", id=b"%d" % kind, timestamp_ns=BEGIN_NS).SerializeToString() +
           field(number, detail + own) + field(12, field(1, b"{}") + own) + own for kind, number, detail in details]
    with Node("reserved") as node:
        node.cli("config", "set", "type.own", "64")
        stored(node.port, raw)
        expect_equal([e["extra"] for e in events(node)], [{}] * len(raw), "the events")
        given = b"".join(event for _, _, event in node.tail())
        expect(all(event in given for event in raw), "their bytes")
