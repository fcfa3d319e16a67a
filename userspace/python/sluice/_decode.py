"""The fast path for received trades, quotes and order books in the layouts that the clients write.

It gives the same Event as _event.read_event(). For any other layout it raises ValueError or LookupError, and the event
takes that general path.
"""
import re
import struct
from collections.abc import Iterable, Mapping, Sequence
from decimal import Context, Decimal
from typing import Any

from . import _protobuf as pb
from ._event import DETAILS, KINDS, READABLE_ID, SESSIONS, SIDES, Event, Level, read_event

Members = dict[str, Any]
TIME_AND_SYMBOL = struct.Struct("<BQBB")  # a tag and the time, and a tag and the symbol's length
TWO_TIMES = struct.Struct("<QQ")
# The fields 2 to 7 of Enrichment.
ENRICHMENT = re.compile(rb"\x11(.{8})(?:\x18([\1-\x7f])|)(?:\x20([\1-\x7f])|)(?:\x28([\1-\x7f])|)\x31(.{8})(\x38\x01|)",
                        re.DOTALL)
UNITS = [Decimal(f"1e-{scale}") for scale in range(19)]
multiply = Context(prec=40, Emin=-99, Emax=99, clamp=0).multiply  # exact, whatever the program's own context is


def read_fields(data: bytes, at: int, end: int, plain: Mapping[int, str], out: Members) -> dict[int, int]:
    """Puts the fields whose tags are in `plain` into `out`. Returns all others by their tags: they must be varints.

    An empty text or a time of 0 counts as absent.
    """
    numbers = {}
    while at < end:
        tag, value = data[at], data[at + 1]
        at += 2
        if not tag & 0x87:
            if value > 127:
                if data[at] < 128:
                    value += data[at] * 128 - 128
                    at += 1
                elif data[at + 1] < 128:
                    value += data[at] * 128 + data[at + 1] * 16384 - (128 + 16384)
                    at += 2
                else:
                    value, at = pb.read_varint(data, at - 1)
            numbers[tag] = value
        elif tag & 1:
            out[plain[tag]] = int.from_bytes(data[at - 1:at + 7], "little") or None
            at += 7
        elif value < 128:
            out[plain[tag]] = data[at:at + value].decode() or None
            at += value
        else:
            raise ValueError
    if at != end:
        raise ValueError
    return numbers


def plain_fields(kind: str) -> dict[int, str]:
    """The names of a type's texts and times, by their tags."""
    return {field << 3 | (1 if name in KINDS else 2): name for field, name in enumerate(DETAILS[kind].names, 1)
            if KINDS.get(name, "time") == "time" and name not in ("cancels", "corrects")}


TRADE, QUOTE, BOOK = map(plain_fields, ("trade", "quote", "orderbook"))


def read_trade(data: bytes, at: int, end: int, out: Members) -> dict[int, int]:
    """Returns the varints that it does not know, as the readers of the other types do."""
    numbers = read_fields(data, at, end, TRADE, out)
    price = numbers.pop(0x08, 0)
    out["price"] = multiply(price >> 1 ^ -(price & 1), UNITS[numbers.pop(0x10, 0)])
    out["size"] = multiply(numbers.pop(0x18, 0), UNITS[numbers.pop(0x20, 0)])
    if numbers:
        out["sequence"], out["aggressor"] = numbers.pop(0x38, 0) or None, SIDES.get(numbers.pop(0x48, 0))
    return numbers


def read_quote(data: bytes, at: int, end: int, out: Members) -> dict[int, int]:
    numbers = read_fields(data, at, end, QUOTE, out)
    price_unit, size_unit = UNITS[numbers.pop(0x28, 0)], UNITS[numbers.pop(0x30, 0)]
    for price_tag, size_tag, price_name, size_name in ((0x08, 0x10, "bid_price", "bid_size"),
                                                       (0x18, 0x20, "ask_price", "ask_size")):
        price, size = numbers.pop(price_tag, 0), numbers.pop(size_tag, 0)
        if price or size:
            out[price_name] = multiply(price >> 1 ^ -(price & 1), price_unit)
            out[size_name] = multiply(size, size_unit)
    out["sequence"] = numbers.pop(0x50, 0) or None
    return numbers


def read_book(data: bytes, at: int, end: int, out: Members) -> dict[int, int]:
    sides: dict[int, list[dict[int, int]]] = {0x0a: [], 0x12: []}
    while at < end and data[at] in sides and data[at + 1] < 128:
        level_end = at + 2 + data[at + 1]
        sides[data[at]].append(read_fields(data, at + 2, level_end, {}, out))
        at = level_end
    numbers = read_fields(data, at, end, BOOK, out)
    price_unit, size_unit = UNITS[numbers.pop(0x18, 0)], UNITS[numbers.pop(0x20, 0)]
    for name, levels in zip(("bids", "asks"), sides.values()):
        out[name] = side = []
        for level in levels:
            price = level.get(0x08, 0)
            side.append(tuple.__new__(Level, (multiply(price >> 1 ^ -(price & 1), price_unit),
                                              multiply(level.get(0x10, 0), size_unit), level.get(0x18, 0))))
    out["sequence"], out["is_snapshot"] = numbers.pop(0x30, 0) or None, bool(numbers.pop(0x38, 0))
    return numbers


READERS = {"trade": read_trade, "quote": read_quote, "orderbook": read_book}
# By an event's first three bytes: the members of an empty event, the tag of the detail, and its reader.
STARTS = {pb.number(1, DETAILS[kind].type) + b"\x12":
          (dict(vars(Event(type=kind, time_ns=0)).items()), DETAILS[kind].field << 3 | 2, reader)
          for kind, reader in READERS.items()}


def read_usual(data: bytes) -> Event:
    blank, detail_tag, read_detail = STARTS[data[:3]]
    source_end = 4 + data[3]
    time_at = source_end + 2 + data[source_end + 1] if data[source_end] == 0x1a else source_end
    time_tag, time_ns, symbol_tag, symbol_bytes = TIME_AND_SYMBOL.unpack_from(data, time_at)
    symbol_end = time_at + 11 + symbol_bytes
    length, at = data[symbol_end + 1], symbol_end + 2
    if length > 127:
        length, at = pb.read_varint(data, at - 1)
    id_at, id_end, end = source_end, time_at, at + length
    if id_at == id_end:  # the TypeScript client, and a node that assigns the id, write it after the detail
        id_at = end
        id_end = end = id_at + 2 + data[id_at + 1]
    if (data[id_at] != 0x1a or time_tag != 0x21 or symbol_tag != 0x2a or data[symbol_end] != detail_tag
            or data[3] | data[id_at + 1] | symbol_bytes > 127):
        raise ValueError
    ident = data[id_at + 2:id_end].decode("utf-8", "surrogateescape")
    if (":" in ident or not ident.isprintable()) and not READABLE_ID.fullmatch(ident):
        ident = "hex:" + data[id_at + 2:id_end].hex()
    out = blank.copy()
    out["source"], out["id"], out["time_ns"] = data[4:source_end].decode(), ident, time_ns
    out["symbol"] = data[time_at + 11:symbol_end].decode() or None

    added_tag, added_bytes, position_tag, position_bytes = data[end:end + 4]
    added = ENRICHMENT.fullmatch(data, end + 4 + position_bytes)
    if not (added and added_tag == 0x7a and position_tag == 0x0a and len(data) - end - 2 == added_bytes < 128):
        raise ValueError
    unknown = read_detail(data, at, at + length, out)
    if unknown:
        raise ValueError

    received, node, region, session, recorded, assigned = added.groups()
    out["ingestion_id"], out["id_assigned"] = data[end + 4:end + 4 + position_bytes].decode(), assigned != b""
    out["receive_time_ns"], out["record_time_ns"] = TWO_TIMES.unpack(received + recorded)
    out["node"], out["region"] = node and node[0], region and region[0]
    out["session"] = session and SESSIONS.get(session[0])
    event = object.__new__(Event)
    event.__dict__, event._raw = out, data
    return event


def read_events(serialized: Iterable[bytes], own_types: Mapping[int, str]) -> list[Event]:
    if not READERS.keys().isdisjoint(own_types.values()):  # a built-in type then has another name
        return [read_event(data, own_types) for data in serialized]
    events = []
    for data in serialized:
        try:
            events.append(read_usual(data))
        except (ValueError, LookupError, struct.error):
            events.append(read_event(data, own_types))
    return events


class Undecoded(Sequence[Event]):
    """The events of a frame that are to become columns. Only an event that is asked for by its index is decoded."""

    def __init__(self, serialized: pb.Repeated, own_types: Mapping[int, str], shares: bytes) -> None:
        self.serialized, self.own_types, self.shares = serialized, own_types, shares

    def __len__(self) -> int:
        return len(self.serialized)

    def __getitem__(self, index: Any) -> Any:
        if isinstance(index, slice):
            return Undecoded(self.serialized[index], self.own_types, self.shares[index])
        return read_events([self.serialized[index]], self.own_types)[0]


def events_of_frame(serialized: Sequence[bytes], own_types: Mapping[int, str], shares: bytes = b"") -> Sequence[Event]:
    """Only the frames of a group have `shares`."""
    if isinstance(serialized, pb.Repeated):
        return Undecoded(serialized, own_types, shares)
    events = read_events(serialized, own_types)
    for event, share in zip(events, shares):
        event._share = share
    return events
