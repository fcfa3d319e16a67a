"""An event as Python has it, the layout of event.proto, and the reading of the one from the other."""
import dataclasses
import json
import re
from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta, timezone
from decimal import Decimal
from typing import Any, NamedTuple

from . import _protobuf as pb

EPOCH = datetime(1970, 1, 1, tzinfo=timezone.utc)


class Level(NamedTuple):
    """A price level of an order book. `orders` is 0 if their number is not known."""
    price: Decimal
    size: Decimal
    orders: int = 0


class Named(bytes):
    """An event of a user's type, or its head. The name counts, because each cluster numbers the types by itself."""
    type_name: str


def with_name(data: bytes, name: str) -> Named:
    out = Named(data)
    out.type_name = name
    return out


class Received:
    """Keeps an event's bytes and share in slots, so that vars() and dataclasses.asdict() show only its fields."""
    __slots__ = ("_raw", "_share")
    _raw: bytes
    _share: int

    @property
    def raw(self) -> bytes | None:
        """The serialized sluice.v1.Event as it was received. None if the program has built the event."""
        return getattr(self, "_raw", None)

    @property
    def share(self) -> int | None:
        """The event's share, if a member of a group has received the event."""
        return vars(self).get("share", getattr(self, "_share", None))

    @share.setter
    def share(self, value: Any) -> None:  # programs from before there were groups may set an attribute of this name
        vars(self)["share"] = value

    def __getstate__(self) -> object:  # the oldest protocols of pickle do not save slots without it
        return vars(self), {"_raw": self.raw} | ({"_share": self._share} if hasattr(self, "_share") else {})


@dataclasses.dataclass(kw_only=True, repr=False)
class Event(Received):
    """One event, with the members of docs/reference/events.md. Those that it does not have are None."""
    type: str
    time_ns: int
    symbol: str | None = None
    source: str | None = None
    id: str | None = None
    # Trades
    price: Decimal | None = None
    size: Decimal | None = None
    aggressor: str | None = None
    trade_id: str | None = None
    cancels: str | None = None
    corrects: str | None = None
    # Quotes
    bid_price: Decimal | None = None
    bid_size: Decimal | None = None
    ask_price: Decimal | None = None
    ask_size: Decimal | None = None
    bid_venue: str | None = None
    ask_venue: str | None = None
    # Order books
    bids: Sequence[Level] | None = None
    asks: Sequence[Level] | None = None
    is_snapshot: bool | None = None
    # Bars
    open: Decimal | None = None
    high: Decimal | None = None
    low: Decimal | None = None
    close: Decimal | None = None
    volume: Decimal | None = None
    vwap: Decimal | None = None
    trades: int | None = None
    length_ns: int | None = None
    # Several of these types
    venue: str | None = None
    currency: str | None = None
    conditions: str | None = None
    sequence: int | None = None
    venue_timestamp_ns: int | None = None
    # Types of your own
    schema: str | None = None
    body: bytes | None = None
    # Any event
    attributes: Mapping[str, str] | None = None
    traceparent: str | None = None
    extra: Mapping[str, Any] | None = None
    extra_is_whole: bool | None = None
    envelope: Mapping[str, Any] | None = None
    timestamp_assigned: bool | None = None
    # Added by Sluice
    ingestion_id: str | None = None
    receive_time_ns: int | None = None
    record_time_ns: int | None = None
    session: str | None = None
    node: int | None = None
    region: int | None = None
    id_assigned: bool | None = None
    risk: int | None = None

    @property
    def time(self) -> datetime:
        """In UTC. A datetime ends at microseconds; `time_ns` has all digits."""
        return EPOCH + timedelta(microseconds=self.time_ns // 1000)

    def to_dict(self) -> dict[str, Any]:
        return {name: value for name, value in vars(self).items() if value is not None}

    def __repr__(self) -> str:
        return f"Event({', '.join(f'{name}={value!r}' for name, value in self.to_dict().items())})"


class Detail(NamedTuple):
    """A type's number, the field of Event with its message, and the names of that message's fields from 1 on."""
    type: int
    field: int
    names: list[str]


DETAILS = {
    "trade": Detail(1, 6, "price price_scale size size_scale venue conditions sequence trade_id aggressor currency "
                          "venue_timestamp_ns cancels corrects".split()),
    "quote": Detail(2, 7, "bid_price bid_size ask_price ask_size price_scale size_scale bid_venue ask_venue conditions "
                          "sequence currency venue_timestamp_ns".split()),
    "orderbook": Detail(3, 8, "bids asks price_scale size_scale venue sequence is_snapshot currency "
                              "venue_timestamp_ns".split()),
    "bar": Detail(4, 13, "open high low close price_scale volume size_scale length_ns trades vwap venue "
                         "currency".split()),
}
CUSTOM = Detail(0, 9, ["schema", "body"])
OTHER = 63
TYPE_NAMES = {detail.type: name for name, detail in DETAILS.items()}
# The fields that are not listed are text.
KINDS = {name: kind for kind, names in {
    "price": "price bid_price ask_price open high low close vwap", "size": "size bid_size ask_size volume",
    "scale": "price_scale size_scale", "count": "sequence trades", "length": "length_ns",
    "time": "time_ns venue_timestamp_ns rough_time_ns rough_venue_timestamp_ns",
    "levels": "bids asks", "flag": "is_snapshot", "side": "aggressor", "bytes": "body",
}.items() for name in names.split()}
SIDES = {1: "buy", 2: "sell"}
SESSIONS = {1: "closed", 2: "pre_market", 3: "regular", 4: "post_market"}
READABLE_ID = re.compile(r"(?!hex:|text:|base64:)[^\x00-\x1f\x7f-\x9f\udc80-\udcff]*")


def decimal(digits: int, scale: int) -> Decimal:
    """Exact, whatever the precision of the decimal context is."""
    return Decimal(f"{digits}e-{scale}")


def unzigzag(n: int) -> int:
    return n >> 1 ^ -(n & 1)


def amends(values: list[Any]) -> bool:
    """Whether these values of `cancels` and `corrects` are one trade id. Earlier releases stored any data there."""
    texts = [value for value in values if value != b""]
    return (len(texts) == 1 and isinstance(texts[0], bytes) and len(texts[0]) <= 64 and b"\0" not in texts[0]
            and texts[0].decode(errors="ignore").encode() == texts[0])


def read_extra(data: Any) -> dict[str, Any]:
    """The members that field 12 of an event gives. It has none if it is a field of the producer's own."""
    try:
        extra = dict(pb.fields(data))
        out = {key: json.loads(extra[field], parse_float=Decimal)
               for field, key in ((1, "extra"), (4, "envelope")) if extra.get(field)}
        name = extra.get(3, b"").decode()
    except (ValueError, TypeError, AttributeError, RecursionError):
        return {}
    if "extra" not in out:
        is_only_flag = extra.get(5) == 1 and not any(extra.get(field) for field in range(1, 5))
        return {"timestamp_assigned": True} if is_only_flag else {}
    if not all(isinstance(value, dict) for value in out.values()) or (name and not extra.get(2)):
        return {}
    return out | ({"type": name} if name else {}) | {"extra_is_whole": bool(extra.get(2)) or None,
                                                     "timestamp_assigned": bool(extra.get(5)) or None}


def read_detail(data: bytes, detail: Detail, out: dict[str, Any], own_trade_fields: bool = False) -> None:
    fields = pb.fields(data)
    if detail.type == 1 and (own_trade_fields or not amends([value for field, value in fields if field in (12, 13)])):
        fields = [(field, value) for field, value in fields if field < 12]
    given = {detail.names[field - 1]: value for field, value in dict(fields).items()
             if field <= len(detail.names) and value}
    fields = [(field, value) for field, value in fields if value != 0]  # an empty level stays
    price_scale, size_scale = given.pop("price_scale", 0), given.pop("size_scale", 0)
    if detail.type == 1 and "cancels" not in given:
        given = {"price": 0, "size": 0} | given
    elif detail.type == 2:
        for price, size in ("bid_price", "bid_size"), ("ask_price", "ask_size"):
            if price in given or size in given:
                given = {price: 0, size: 0} | given
    elif detail.type == 3:
        given = {"bids": b"", "asks": b"", "is_snapshot": 0} | given
    elif detail.type == 4:
        given = dict.fromkeys(("open", "high", "low", "close", "volume"), 0) | given
    for name, value in given.items():
        kind = KINDS.get(name)
        if kind is None:
            value = value.decode(errors="replace") if isinstance(value, bytes) else None
        elif kind == "price":
            value = decimal(unzigzag(value), price_scale)
        elif kind == "size":
            value = decimal(value, size_scale)
        elif kind == "side":
            value = SIDES.get(value)
        elif kind == "flag":
            value = bool(value)
        elif kind == "levels":
            levels = (dict(pb.fields(level)) for field, level in fields if field == detail.names.index(name) + 1)
            value = [Level(decimal(unzigzag(level.get(1, 0)), price_scale), decimal(level.get(2, 0), size_scale),
                           level.get(3, 0)) for level in levels]
        out[name] = value


def type_name(number: int, own_types: Mapping[int, str]) -> str:
    """A built-in type gets an underscore if a type of the user's has its name."""
    if number in TYPE_NAMES:
        return "_" * (TYPE_NAMES[number] in own_types.values()) + TYPE_NAMES[number]
    return own_types.get(number) or str(number)


def read_event(data: bytes, own_types: Mapping[int, str]) -> Event:
    fields = pb.fields(data)
    top = dict(fields)
    number, ident = top[1], top.get(3, b"").decode(errors="surrogateescape")
    out = {"type": type_name(number, own_types), "source": top[2].decode(), "time_ns": top[4],
           "symbol": top.get(5, b"").decode() or None,
           "id": ident if READABLE_ID.fullmatch(ident) else "hex:" + top[3].hex()}
    detail = DETAILS[TYPE_NAMES[number]] if number in TYPE_NAMES else CUSTOM
    added = dict(pb.fields(top.get(15, b"")))
    if detail.field in top:
        read_detail(top[detail.field], detail, out, bool(added.get(9)))
    if 10 in top:
        pairs = (dict(pb.fields(pair)) for field, pair in fields if field == 10)
        out["attributes"] = {pair.get(1, b"").decode(): pair.get(2, b"").decode() for pair in pairs}
    if trace := top.get(11, b"").hex():
        out["traceparent"] = f"00-{trace[:32]}-{trace[32:48]}-{trace[48:]}"
    if 12 in top:
        out.update(read_extra(top[12]))
    event = Event(**out, ingestion_id=added.get(1, b"").decode(), receive_time_ns=added.get(2) or None,
                  node=added.get(3) or None, region=added.get(4) or None, session=SESSIONS.get(added.get(5, 0)),
                  record_time_ns=added.get(6) or None,
                  id_assigned=bool(added.get(7)), risk=dict(pb.fields(added[8])).get(1, 0) if 8 in added else None)
    event._raw = with_name(data, own_types[number].lower()) if number in own_types else data
    return event
