#!/usr/bin/python3
"""Writes the corpora of fuzz_datagram, fuzz_event_meaning, fuzz_event_json, fuzz_packet, fuzz_frame, fuzz_risk,
fuzz_columns, fuzz_positions, fuzz_rule_entry, fuzz_member, fuzz_group, and requests of fuzz_admin,
with Google's protobuf for Python.

usage: tests/fuzz/make_corpus.py        (in the source tree's root)

The files are committed; run this again when the messages change. The same messages give the same
files.
"""
import os
import struct
import subprocess
import sys
import tempfile
from typing import Any

CORPUS = "tests/fuzz/corpus"
TIME_NS = 1772548200000000000  # SAMPLE_TIME_NS of tests/lib/sample.h

out = tempfile.TemporaryDirectory()
# The client's package is named sluice, so the generated files go without their folder.
for name in ("event", "wire", "rule", "entry", "node", "admin"):
    with open("proto/sluice/v1/%s.proto" % name, encoding="utf-8") as f:
        text = f.read().replace('import "sluice/v1/', 'import "')
    with open(os.path.join(out.name, name + ".proto"), "w", encoding="utf-8") as f:
        f.write(text)
subprocess.run(
    ["protoc", "-I" + out.name, "--python_out=" + out.name, "event.proto", "wire.proto",
     "rule.proto", "entry.proto", "node.proto", "admin.proto"],
    check=True, cwd=out.name,
)  # fmt: skip
sys.path.insert(0, out.name)
import admin_pb2 as admin
import entry_pb2 as entry
import event_pb2 as ev
import rule_pb2 as rule
import wire_pb2 as wire


def event(kind: int, n: int) -> ev.Event:
    e = ev.Event(type=kind, source="feed", timestamp_ns=TIME_NS + n, symbol="AAPL", id=b"id-%d" % n)
    if kind == ev.TRADE:
        e.trade.price = -3763 + n
        e.trade.price_scale = 2
        e.trade.size = 100
        e.trade.venue = "XNAS"
        e.trade.conditions = "@ FT"
        e.trade.sequence = 1 << 40
        e.trade.trade_id = "t%d" % n
        e.trade.aggressor = ev.SELL
        e.trade.currency = "USD"
        e.trade.venue_timestamp_ns = TIME_NS
    elif kind == ev.QUOTE:
        e.quote.bid_price = 100
        e.quote.bid_size = 1
        e.quote.ask_price = 101
        e.quote.ask_size = 2
        e.quote.bid_venue = "ARCX"
        e.quote.ask_venue = "BATS"
        e.quote.currency = "USD"
    elif kind == ev.ORDERBOOK:
        for i in range(n % 50 + 1):
            e.orderbook.bids.add(price=1000 - i, size=i + 1, orders=i)
            e.orderbook.asks.add(price=1001 + i, size=i + 1)
        e.orderbook.is_snapshot = True
        e.orderbook.venue = "XNYS"
    elif kind == ev.BAR:
        e.bar.MergeFrom(ev.Bar(open=101, high=104, low=-3, close=102, price_scale=1, volume=n, length_ns=10**9,
                               trades=2, vwap=100, venue="NYSE ARCA"))
    else:
        e.custom.schema = "acme.v1"
        e.custom.body = bytes(range(n % 64))
    return e


def varint(n: int) -> bytes:
    head = bytearray()
    while n >= 0x80:
        head.append(n & 0x7F | 0x80)
        n >>= 7
    head.append(n)
    return bytes(head)


def write(corpus: str, name: str, data: bytes) -> None:
    folder = os.path.join(CORPUS, corpus)
    os.makedirs(folder, exist_ok=True)
    with open(os.path.join(folder, name), "wb") as f:
        f.write(data)


def framed(message: Any) -> bytes:
    data = message.SerializeToString(deterministic=True)
    return varint(len(data)) + data


KINDS = {"trade": ev.TRADE, "quote": ev.QUOTE, "orderbook": ev.ORDERBOOK, "custom": 64}

for label, kind in {**KINDS, "bar": ev.BAR}.items():
    e = event(kind, 7)
    write("datagram", "event-" + label, e.SerializeToString())
    e.ClearField("id")
    e.attributes["desk"] = "zürich"
    e.attributes["feed"] = ""
    e.traceparent = bytes(25)
    write("datagram", "event-%s-attributes" % label, e.SerializeToString(deterministic=True))
    # Which field comes first, and which byte is changed, and how.
    write("event_meaning", label, b"\3\x30\1" + e.SerializeToString(deterministic=True))
    write("event_meaning", label + "-unknown", b"\1\2\x40" + e.SerializeToString(deterministic=True) + b"\x98\6\7")
    for target in "event_json", "columns":
        write(target, label, e.SerializeToString(deterministic=True))
    e.enrichment.ingestion_id = "2-3-4"
    write("datagram", "event-%s-enriched" % label, e.SerializeToString(deterministic=True))

REST = r'{"a": [{"b": 1.50, "c": ["x", null]}, {"b": -2e3}], "a.d": {"\u00e9": "\ud83d\ude00\n"}, "type": true}'
for label, e in ("extra", event(ev.TRADE, 7)), ("other", event(ev.OTHER, 7)):
    e.extra.json = REST
    if label == "other":
        e.ClearField("custom")
        e.extra.MergeFrom(ev.Extra(is_whole=True, type="beat", timestamp_assigned=True,
                                   envelope='{"source": "shop", "resources": ["r"], "time": 1}'))
    write("datagram", "event-" + label, e.SerializeToString(deterministic=True))
    write("event_meaning", label, b"\3\x50\1" + e.SerializeToString(deterministic=True))
    for target in "event_json", "columns":
        write(target, label, e.SerializeToString(deterministic=True))

batch = ev.EventBatch(producer="maker", seq=9, receipt_wanted=True)
for number, kind in enumerate(KINDS.values()):
    batch.events.append(event(kind, number))
write("datagram", "batch-all", batch.SerializeToString())
write("datagram", "batch-empty", ev.EventBatch(events=[ev.Event()]).SerializeToString())
many = ev.EventBatch(events=[event(ev.TRADE, n) for n in range(40)])
write("datagram", "batch-many", many.SerializeToString())


# Frames for fuzz_packet: headers of every kind, without checksums, which are not looked at.
def udp(payload: bytes, length: int | None = None) -> bytes:
    return struct.pack(">HHHH", 5000, 7400, length or 8 + len(payload), 0) + payload


def ipv4(inner: bytes, protocol: int = 17, options: bytes = b"", fragment: int = 0) -> bytes:
    words = 5 + len(options) // 4
    return (
        struct.pack(">BBHHHBBH", 0x40 | words, 0, words * 4 + len(inner), 1, fragment, 64, protocol, 0)
        + bytes([192, 0, 2, 1, 198, 51, 100, 1]) + options + inner
    )  # fmt: skip


def ipv6(inner: bytes, first: int = 17) -> bytes:
    addresses = bytes.fromhex("20010db8" + "0" * 23 + "1" + "20010db80001" + "0" * 19 + "1")
    return struct.pack(">IHBB", 6 << 28, len(inner), first, 64) + addresses + inner


def ethernet(inner: bytes, kind: int = 0x0800, tags: tuple[int, ...] = ()) -> bytes:
    return bytes(12) + b"".join(struct.pack(">HH", t, 5) for t in tags) + struct.pack(">H", kind) + inner


trade = event(ev.TRADE, 7).SerializeToString()
few = ev.EventBatch(events=[event(k, 3) for k in KINDS.values()], producer="maker", seq=1)
few = few.SerializeToString()
chain = b"\x3c\0\1\4\0\0\0\0" + b"\x2b\0\1\4\0\0\0\0" + b"\x2c\0\0\0\0\0\0\0"
chain += b"\x33\0\0\0\0\0\0\1" + b"\x11\2" + bytes(14)
packets = {
    "v4-event": ethernet(ipv4(udp(trade))),
    "v4-batch": ethernet(ipv4(udp(few))),
    "v4-options": ethernet(ipv4(udp(trade), options=b"\1" * 40)),
    "v4-fragment": ethernet(ipv4(udp(trade), fragment=0x2000)),
    "v4-length": ethernet(ipv4(udp(trade, length=4))),
    "v4-tcp": ethernet(ipv4(struct.pack(">HHIIBBHI", 5000, 7400, 1, 0, 0x50, 2, 0, 0), protocol=6)),
    "v4-two-vlans": ethernet(ipv4(udp(few)), tags=(0x88A8, 0x8100)),
    "v6-event": ethernet(ipv6(udp(trade)), kind=0x86DD),
    "v6-batch": ethernet(ipv6(udp(few)), kind=0x86DD, tags=(0x8100,)),
    "v6-chain": ethernet(ipv6(chain + udp(trade), first=0), kind=0x86DD),
    "bare-event": trade,
    "bare-batch": few,
    "bare-odd-batch": bytes.fromhex("0a0512017808020a000a0109120361626360010a03088001"),
}
for name, data in packets.items():
    write("packet", name, data)

# The first byte picks the reader in fuzz_frame: 0 client, 1 server, 2 a bare receipt.
hello = wire.ClientFrame(hello=wire.Hello(protocol=1, producer="maker", token=b"secret"))
ping = wire.ClientFrame(ping=wire.Ping(nonce=1 << 63))
body = wire.ClientFrame(batch=wire.Batch(request=5, batch=batch, durability=wire.QUORUM))
write("frame", "client-hello", b"\0" + framed(hello))
write("frame", "client-batch", b"\0" + framed(body))
write("frame", "client-stream", b"\0" + framed(hello) + framed(body) + framed(ping))
write("frame", "client-ack", b"\0" + framed(wire.ClientFrame(ack=wire.Ack(position="1-42-7"))) * 2)
span = wire.FeedRange(stream="x/A/trades", first=1, last=9, from_ns=5, to_ns=7)
covered = wire.FeedReport(request=1, source="x", state={"name": "x", "error": "\x1b"}, ranges=[span])
write("frame", "client-report", b"\0" + framed(wire.ClientFrame(feed_report=covered)))
write("frame", "server-answer", b"\1" + framed(wire.ServerFrame(feed_answer={"result": 1, "gaps": [span]})))
write("gaps", "report", struct.pack("<II72x", 1, 5) + framed(covered))

receipt = wire.Receipt(
    request=5, epoch=2, term=2 << 20 | 1, index=77, first_slot=3, durability=wire.QUORUM,
    accepted=2, duplicates=1, refused=1, truncated=True,
)  # fmt: skip
receipt.exceptions.add(position=1, reason=wire.DUPLICATE).first.index = 70
receipt.exceptions.add(position=2, reason=wire.UTF8_INVALID)
receipt.assigned.add(position=3, id=bytes(range(16)))
welcome = wire.Welcome(
    protocol=1, node=1, region=1, frame_bytes_max=65536, batch_events_max=2048,
    cluster_id=bytes(16),
)  # fmt: skip
error = wire.Error(code=wire.ERROR_STOPPING, message="stopping", closing=True)
stream = [
    wire.ServerFrame(welcome=welcome),
    wire.ServerFrame(receipt=receipt),
    wire.ServerFrame(pong=wire.Pong(nonce=3)),
    wire.ServerFrame(error=error),
]
for message in stream:
    write("frame", "server-" + message.WhichOneof("body"), b"\1" + framed(message))
write("frame", "server-stream", b"\1" + b"".join(framed(m) for m in stream))
write("frame", "receipt", b"\2" + receipt.SerializeToString())
write("frame", "question",
      b"\2" + wire.TradesQuestion(sources=["a"], symbols=["A"], trades=bytes(64)).SerializeToString())
late = wire.Receipt(request=receipt.request, refused=3, stored=receipt)
late.exceptions.add(reason=wire.REGION_UNREACHABLE)
write("frame", "receipt-stored", b"\2" + late.SerializeToString())

# The first byte of fuzz_admin says in which pieces the rest arrives; 0: in one.
state = admin.AdminRequest(xdp_status=admin.XdpStatusRequest(sources=True))
test = admin.AdminRequest(
    policy_test=admin.PolicyTestRequest(datagram=many.SerializeToString(), **{"from": "192.0.2.9"})
)
denied = admin.AdminRequest(
    policy_test=admin.PolicyTestRequest(shadow=True, **{"from": "2001:db8::1"})
)
nowhere = admin.AdminRequest(policy_test=admin.PolicyTestRequest(datagram=b"x"))
tap = admin.AdminRequest(tap=admin.TapRequest(reasons=["type_rate", "empty"], count_max=2))
endless = admin.AdminRequest(tap=admin.TapRequest(follow=True, count_max=1))
unknown = admin.AdminRequest(tap=admin.TapRequest(reasons=["nonsense"]))
crowded = admin.AdminRequest(tap=admin.TapRequest(reasons=["empty"] * 17))
write("admin", "xdp_status", b"\0" + framed(admin.AdminRequest(xdp_status={})))
write("admin", "xdp_sources", b"\0" + framed(state))
point = admin.AdminRequest(read_point=admin.ReadPointRequest(barrier=True, lag_ms_max=5))
write("admin", "cluster_status", b"\0" + framed(admin.AdminRequest(cluster_status={})))
write("admin", "cluster_twice", b"\5" + framed(point) + framed(point))
found = admin.AdminRequest()
for number in range(1, 4):
    found.cluster_init.members.add(node=number, voter=True, address="host%d:7401" % number)
write("admin", "cluster_init", b"\0" + framed(found))
for number in range(4, 8):
    found.cluster_init.members.add(node=number)
write("admin", "cluster_crowded", b"\0" + framed(found))
change = admin.AdminRequest()
change.cluster_change.kind, change.cluster_change.node, change.cluster_change.old = 3, 4, 1
write("admin", "cluster_change", b"\0" + framed(change))
write("admin", "policy_test", b"\0" + framed(test))
write("admin", "policy_test_denied", b"\0" + framed(denied))
write("admin", "policy_test_nowhere", b"\0" + framed(nowhere))
write("admin", "tap", b"\0" + framed(tap))
write("admin", "tap_follow", b"\0" + framed(endless))
write("admin", "tap_unknown", b"\0" + framed(unknown))
write("admin", "tap_crowded", b"\0" + framed(crowded))
write("admin", "xdp_pieces", b"\5" + b"".join(framed(m) for m in (state, denied, unknown, test, tap, state)))


# Each entry of fuzz_positions: its length, the seconds since the last one, and the message.
def changed(kind: str, **more: Any) -> bytes:
    of = {"name": "prices", "share": 1, "shares": 2, "session": 7, "epoch": 1, **more}
    change = entry.PositionChange(kind=entry.PositionChange.Kind.Value(kind), **of)
    return bytes(entry.PositionChanges(epoch=1, changes=[change]).SerializeToString())


stored = [
    changed("HOLD", index=5, holder="::1", pattern="{}"),
    changed("MOVE", index=9, slot=3),
    changed("HOLD", session=8, holder="::2", shares=3),
    changed("RELEASE", holder="::1"),
    changed("SEEK", index=2, actor="uid 0"),
    changed("REMOVE"),
]
write("positions", "life", b"".join(bytes([len(m), 16]) + m for m in stored))
write("positions", "at_once", b"".join(bytes([len(m), 0]) + m for m in stored))
grouped = [changed("JOIN", holder="::1", wanted=3, pattern_digest=5),
           changed("WANT", holder="::2", session=8, wanted=2, pattern_digest=5),
           changed("LEAVE", holder="::1", generation=1001, index=9, pattern_digest=5), *stored]
write("positions", "group", b"".join(bytes([len(m), 4]) + m for m in grouped))
skipping = [changed("JOIN", holder="::1", wanted=3, pattern_digest=5, member_name="web-1/7"),
            changed("JOIN", holder="::1", wanted=3, pattern_digest=5),
            *(changed("SKIP", index=index, slot=3, actor="uid 0") for index in range(14, 4, -1)),
            changed("LEAVE", holder="::1", generation=1002, index=9, pattern_digest=5, failed=1), *stored]
write("positions", "skips", b"".join(bytes([len(m), 1]) + m for m in skipping))

# Two members of fuzz_group join, and the first one commits, hands over, and reconnects.
GENERATION = "00000000000001-0000000000000012-00000000"
spoken = [(0, wire.Subscribe(name="g", session=1, from_first=True, pattern='{"type": ["trade"]}',
                             group={"frame_events": 3, "stall_s": 9})),
          (21, wire.Subscribe(name="g", session=2, pattern='{"type":["trade"]}', heartbeat_ms=1, group={"stall_s": 1})),
          (20, wire.Ack(position="1-1-2", generation=GENERATION, finished=2, revoked=True)),
          (20, wire.Ack(finished=99)),
          (20, wire.Subscribe(name="g", session=1, group={"generation": GENERATION, "committed": "1-2-0"}))]
write("group", "rebalance", b"".join(bytes([m.ByteSize(), head]) + m.SerializeToString() for head, m in spoken))
named = [wire.Subscribe(name="g", session=1, from_first=True, group={"member_name": name})
         for name in ("x" * 81, "é\n")]
write("group", "names", b"".join(bytes([m.ByteSize(), 20]) + m.SerializeToString() for m in named))


# Each entry of fuzz_rule_entry: its length, the hours since the last one, and the message. The first has index 1.
def change_of(previous: int, kind: str, **more: Any) -> rule.RuleEntry:
    return rule.RuleEntry(head={"epoch": 1, "previous": previous}, change={"kind": kind, **more})


def progress_of(previous: int, **parts: Any) -> rule.RuleEntry:
    return rule.RuleEntry(head={"epoch": 1, "previous": previous, "token": 7}, **parts)


DEAD = {"rule": 1, "outcome": "DEAD", "number": 62, "places": [1 << 16, 1 << 16 | 1, 2 << 16], "error": "no"}
redrive, drop = change_of(0, "REDRIVE", rate=5), change_of(0, "DROP")
redrive.letters.add(rule=1, first=0, bits=3 << 62)
drop.letters.add(rule=1, first=64, bits=1)
ruled = [
    change_of(0, "SET", name="a", definition="{}"),
    change_of(1, "SET", name="b", definition="other", disabled=True, alarm=True),
    progress_of(0, link={"in_group": 1, "low": 1, "high": 9}, steps=[DEAD],
                progress=[{"rule": 1, "placed": 1, "place": 3 << 16, "counts": {"failed": 3},
                           "health": {"failing": True}}]),
    redrive,
    progress_of(3, letters=[{"rule": 1, "bits": 1 << 62, "failed": 1 << 63}],
                alarms=[{"rule": 2, "changed": 2, "streak": 1}]),
    drop,
    change_of(2, "ENABLE", name="b", place=1 << 16),
    change_of(7, "DISABLE", name="a"),
    change_of(8, "DELETE", name="a"),
]
aging = ruled[:3] + [progress_of(n) for n in range(3, 18)]
for name, entries, hours in (("life", ruled, 1), ("aging", aging, 30)):
    write("rule_entry", name, b"".join(bytes([m.ByteSize(), hours]) + m.SerializeToString() for m in entries))


def varints(*numbers: int) -> bytes:
    return b"".join(
        bytes((n >> 7 * i & 0x7F) | 0x80 for i in range((max(n.bit_length(), 1) - 1) // 7))
        + bytes([n >> 7 * ((max(n.bit_length(), 1) - 1) // 7)])
        for n in numbers
    )


# The body of the saved table of last events (query/market/latest_file.h): a quote and its rival.
quote_entry = varints(1, 5, 0, 9 << 16, 7, 1, 9, 8, 0, 0) + b"\4AAPL" + b"\5\x08\2\x12\1a" + b"\2\x7a\0"
write("latest", "rivals", varints(0, 3, 2, 1, 10) + 2 * quote_entry)
write("latest", "book", bytes(24) + varints(1, 1) + 2 * varints(7, 0, 3, 1, 2))  # query/market/book_memo.h

# The saved state of the risk score (query/index/risk/risk.c): settings, events so far, and two symbols.
saved = varints(0, 128, 100, 60, 80, 50, 900, 2)
saved += b"\4AAPL" + varints(3, 2 * 187 * 10**18, 10**16, 300 * 10**18, 2 * 10**16, 128, 128, 128, 128, 700)
saved += b"\1V" + varints(1, 2 * 10**18 - 1, 0, 0, 0, 1, 1, 0, 0, 0)
write("risk", "two_symbols", saved)
write("risk", "with_origin", varints(2, 1, 8192) + saved)
write("risk", "none", varints(0, 16, 0, 0, 0, 0, 0, 0))
write("risk", "unknown", varints(1, 65536, 100, 100, 100, 100, 0, 0))

# What a node sends to a member of a group.
member_frames = [
    {"assignment": {"shares": 16}},
    {"assignment": {"generation": "a", "shares": 16, "warning": "undo",
                    "granted": [{"share": 3, "after": "0-0-0"}, {"share": 5, "after": "1-2-3", "rollback": True}]}},
    {"events": [{"enrichment": {"ingestion_id": "1-4-0"}}], "event_shares": b"\3", "position": "1-5-9"},
    {"heartbeat": {"lag_ms": 1}},
    {"position": "1-6-0"},
    {"missed": {"message": "gone", "shares": b"\3\5"}, "position": "1-9-0"},
    {"revoke": True},
]
write("member", "life", b"".join(varints(f.ByteSize()) + f.SerializeToString()
                                 for f in (wire.ServerFrame(events=body) for body in member_frames)))


# Bodies of the message in fuzz_body.c.
def part(number: int, *parts: bytes) -> bytes:
    return varints(number << 3 | 2, sum(map(len, parts))) + b"".join(parts)


write("body", "scalars", b"\x09" + struct.pack("<d", 187.5) + varints(3 << 3, 2**64 - 1, 4 << 3, 7, 7 << 3, 1)
      + part(5, b"abc") + part(6, varints(8, 86400, 16, 5)) + varints(300 << 3 | 5) + bytes(4))
write("body", "lists", b"\x15" + struct.pack("<f", 0.1) + part(8, b"\0") + part(9, varints(1, 7)) + part(10, bytes(8))
      + part(11, varints(8, 2), part(2, part(1), part(1, b"x"))) + part(11))
write("body", "forms", part(14, varints(8, 1, 16, 5)) + part(15) + part(16, part(1, b"x")) + part(16) + part(11))
write("body", "groups", varints(20 << 3 | 3, 3 << 3, 1, 11, 12, 20 << 3 | 4) + part(11, varints(75, 76, 8, 2)))
write("body", "maps", part(12, part(1, b"a.b"), varints(16, 3)) + part(12, part(1, b"a"))
      + part(13, varints(8, 1), part(2, part(1, struct.pack("<2d", 1, float("nan"))))) + part(13))
