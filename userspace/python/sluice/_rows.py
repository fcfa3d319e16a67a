"""Turns one row into an event of event.proto, and makes ids for rows that have none.

All rules for rows are here. _frames.py and _shapes.py are faster ways for usual rows, which must give the same bytes.
"""
import asyncio
import base64
import binascii
import contextlib
import contextvars
import dataclasses
import functools
import hashlib
import json
import re
import secrets
import warnings
from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import tzinfo
from typing import Any, NamedTuple, TypeVar

from . import _messages as messages, _protobuf as pb, _values as values
from ._errors import DataError, Refusal
from ._event import CUSTOM, DETAILS, KINDS, OTHER, TYPE_NAMES, Detail, Event, Level, Named, with_name, read_event
from ._hidden import BAR_HEAD, HiddenBars
from ._messages import Field, plain_name
from ._parts import ID_DISTANCE, Parts as CallParts
from ._shapes import Encoder, Parts, compile_shape, decline
from ._spans import Spans

T = TypeVar("T")
MAY_WAIT = contextvars.ContextVar("may_wait", default=True)  # for a node, while a row is encoded
ATTRIBUTE = "attributes."
# Before the name of an attribute that does not count for an id. Release 0.3 dropped these columns, and a row that it
# has stored must not get a second id.
APART = "apart."
# Before the name of a column that a query has decoded from a body. Encoding it again could give other bytes.
DECODED = "decoded."
FIELD = "field."  # before the path of a field from which the body is made
# Sluice adds these to a stored event, so they are not sent with its copy. In other rows they are unknown columns.
ADDED = ("receive_time receive_time_ns record_time record_time_ns latency_ms session node region id_assigned risk "
         "quote_time quote_time_ns log_position").split()
MEMBERS = [field.name for field in dataclasses.fields(Event)] + ["body_base64", "other_type", "raw"] + ADDED
TIMES = {"time": "time_ns", "timestamp": "time_ns", "timestampns": "time_ns", "venuetimestamp": "venue_timestamp_ns"}
SPELLINGS = {name.replace("_", ""): name for name in MEMBERS} | TIMES
DETAIL_MEMBERS = {name for detail in (*DETAILS.values(), CUSTOM) for name in detail.names}
TELLTALES = {"price": "trade", "cancels": "trade", "bid_price": "quote", "ask_price": "quote", "bids": "orderbook",
             "asks": "orderbook", "open": "bar"}
NEEDED = {"trade": ("price", "size"), "bar": ("open", "high", "low", "close", "length_ns")}
SIDES = {"buy": 1, "b": 1, "1": 1, "sell": 2, "s": 2, "2": 2, "n": 0}
ROUGH = "rough_"  # before the name of a time: a second column for it, which may have only microseconds
TYPE_TAG, SOURCE_TAG, ID_TAG, ENRICHMENT_TAG = 0x08, 0x12, 0x1a, 0x7a
SHAPES_MAX = 256
ID_BYTES = 10  # of a digest, which a computed id has in hexadecimal
DEFERRED_ID = b"??" * ID_BYTES  # in place of a computed id, while rows are only checked
NO_SYMBOL = 'give symbol="NAME" or rename={"COLUMN": "symbol"}, or symbol="" for events that have none'
UNKNOWN_TYPE = "the type %r is not known; `sluice schema set` registers a type of your own"
COPY_ADVICE = "export the events with `sluice query --json` and give that to `sluice send`, or use `sluice replay`"
PLACEHOLDER = "PLACEHOLDER"  # in place of the reason of a Refusal: the row is skipped
# By a price: the size that an event with it may lack, and usual names of that size.
SIZE_NAMES = {"open": ("volume", "v|vol|(total|base|tick|real)?(volume|vol|qty|quantity)|shares(traded)?|contracts"),
              "bid_price": ("bid_size", "(best)?bid(qty|quantity|vol|volume|sz|siz|amount)|bestbidsize|bsize"),
              "ask_price": ("ask_size", "(best)?(ask|offer)(qty|quantity|vol|volume|sz|siz|size|amount)|asize")}
DROPPED_BEFORE = ('. Release 0.3 skipped %s by itself: if it has stored these rows, give "skip", because rename would '
                  "store rows without an id a second time")


class Encoded(NamedTuple):
    """The fields before the id, the id, the fields after it, and those that do not count for an id."""
    head: bytes
    ident: bytes
    rest: bytes
    apart: bytes


class Serialized(Encoded):
    """An event that the program has serialized, so the layout of `rest` is not known."""


class Skipped(str):
    """In place of the text that says why a row is invalid: the row has only placeholders."""


class Chunk(NamedTuple):
    """Events as fields of an EventBatch, with the numbers of their rows, and the rows that are no events."""
    rows: Sequence[int]
    events: Sequence[bytes]
    invalid: list[Refusal]
    with_ids: Callable[[], "Chunk"] | None = None  # if events have DEFERRED_ID; called once, in the order of chunks


def is_copy(members: Iterable[str | None]) -> bool:
    """Are these the members of a stored event? Users have a `session` or a `region` of their own, but none of these."""
    names = {member.removesuffix("_ns") for member in members if member}
    return "ingestion_id" in names or "id_assigned" in names or {"receive_time", "record_time"} <= names


@dataclasses.dataclass(eq=False)
class Rules:
    """The options of one call of `send`."""
    defaults: dict[str, str]
    rename: Mapping[str, str]
    other_columns: str
    zone: tzinfo | None
    random_ids: bool
    is_one_table: bool = False
    needs_symbol: bool = True
    own_types: Mapping[str, int] = dataclasses.field(default_factory=dict)
    id_suffix: bytes = b""  # of the generation
    parts: CallParts | None = None
    overlaps: bool = False  # the user has said that rows which equal stored ones are duplicates
    hidden: HiddenBars | None = None
    spans: Spans | None = None  # of a table, or of history
    skips_placeholders: bool = True
    keeps_both: bool = False  # copies, if another source has the trades
    repeats_rows: bool = True  # after a rollback, as `send` does
    has_only_tables: bool = False
    defers_ids: bool = False
    fresh_types: Callable[[bool, list[str]], Mapping[str, int]] = lambda may_wait, needed: {}  # Cluster.fresh_types()
    fresh_schema: Callable[[bool, str], str] = lambda may_wait, name: ""  # Cluster.fresh_schema()

    def __post_init__(self) -> None:
        self.salt = secrets.token_bytes(16) if self.random_ids else b""
        self.members = functools.lru_cache(SHAPES_MAX)(self.find_members)
        self.encoders: dict[tuple[Any, ...], Encoder] = {}  # by the keys of a dict
        self.heads: set[bytes] = set()  # Encoded.head of the rows so far, until these have several sources
        self.sources: set[bytes] = set()
        self.used: set[str] = set()  # the members that have a column
        self.unused: set[Any] = set()  # the unknown columns
        self.messages: dict[str, Field] = {}  # by the names of their types
        self.rewind()

    def set_own_types(self, types: Mapping[str, int]) -> None:
        """A computed id includes the type's number. So a call that may repeat its rows keeps the first numbers."""
        self.own_types, self.encoders = {**types, **self.own_types} if self.repeats_rows else types, {}

    def current_head(self, head: Named) -> Named:
        """A row may have waited in a producer's queue while its type got another number, which has one byte."""
        number = self.own_types.get(head.type_name, head[1])
        return head if number == head[1] else with_name(pb.number(1, number) + head[2:], head.type_name)

    def is_own_type(self, name: str, is_needed: bool = True) -> bool:
        """Asks a node about a name that is new, because the type may have been named after the connect."""
        if name not in self.own_types and name in (types := self.fresh_types(MAY_WAIT.get(), [name] * is_needed)):
            self.set_own_types(types)
        return name in self.own_types

    def add_encoder(self, shape: tuple[Any, ...]) -> Encoder:
        encoder: Encoder = decline
        with contextlib.suppress(ValueError):  # the general path reports wrong columns
            members = self.members(shape)
            kind = self.default_type(members)
            if type(kind) is str and kind not in self.own_types:
                encoder = compile_shape(kind, members, self.defaults, self.zone)
        if len(self.encoders) >= SHAPES_MAX:
            self.encoders.clear()
        self.encoders[shape] = encoder
        return encoder

    def note_head(self, head: bytes) -> None:
        """Finds out whether all rows have one source, so that a receipt need not look at each of its events."""
        if head not in self.heads and len(self.sources) < 2:
            self.heads.add(head)
            self.sources.add(dict(pb.fields(head)).get(2, b""))

    def rewind(self) -> None:
        self.recent: Any = {}  # the counts of rows by their hashes: dicts, or _frames.Counts
        self.older: Any = self.parts.counts if self.parts else {}
        self.hidden = self.hidden and HiddenBars()

    def confirmed_members(self) -> set[str | None]:
        return {SPELLINGS.get(plain_name(name)) for column, name in self.rename.items() if column == name}

    def with_names(self, more: Mapping[str, str]) -> "Rules":
        return dataclasses.replace(self, rename={**self.rename, **more}, is_one_table=False)

    def find_fields(self, names: list[str], members: list[str | None]) -> tuple[dict[str, int], set[int]]:
        """As messages.columns_of(), for the call's type, and for those that begin a name like `execution.qty`."""
        found: dict[str, int] = {}
        taken: set[int] = set()
        if {"body", "body_base64"} & set(members) or is_copy(members):
            return found, taken
        default = str(self.defaults.get("type", "")).lower()
        if {"time_ns", "symbol", "source", "id", "type"}.issuperset(members):
            return found, taken
        kinds = {name.split(".")[0] for name, member in zip(names, members) if member is None and "." in name}
        for kind in [default] if default else sorted(kinds) if "type" in members else []:
            is_own = kind.lstrip("_") not in DETAILS and self.is_own_type(kind, is_needed=False)
            if is_own and (stored := self.fresh_schema(MAY_WAIT.get(), kind)):
                self.messages[kind] = messages.read_schema(stored)
                try:
                    paths, places = messages.columns_of(self.messages[kind], [
                        name if default or name.startswith(kind + ".") else "" for name in names])
                except ValueError as e:
                    raise DataError(str(e)) from None
                found |= {FIELD + path: at for path, at in paths.items()}
                taken |= places
        return found, taken

    def find_members(self, columns: tuple[Any, ...]) -> dict[str, int]:
        """For each member, the place of its column."""
        if self.is_one_table and (absent := [name for name in self.rename if name not in columns]):
            raise DataError(f"rename: there is no column {absent[0]!r}")
        unknown, unused = [], []
        names = [self.rename.get(column, str(column)) for column in columns]
        members = [name if name.startswith(ATTRIBUTE) else SPELLINGS.get(plain_name(name)) for name in names]
        are_copies = is_copy(members)
        found, only_fields = self.find_fields(names, members)
        for at, (column, name, member) in enumerate(zip(columns, names, members)):
            if at in only_fields or (member is None and are_copies and name == "schema_error"):
                continue
            if member is None and (are_copies or self.other_columns != "keep"):
                if name in self.own_types or ((are_copies or "." in name)
                                              and self.is_own_type(name.split(".")[0], is_needed=False)):
                    member = DECODED + name
            if member is None or (member in ADDED and not are_copies):
                if member is None and column not in self.rename:
                    unused.append(column)
                prefix = ATTRIBUTE if member in (None, "log_position") else APART
                member = prefix + name if self.other_columns == "keep" else None
            if member is None:
                unknown.append(name)
            elif member in found:
                exact = [i for i in (found[member], at) if str(columns[i]).lower().endswith("ns")]
                if KINDS.get(member) == "time" and len(exact) == 1:
                    found[member], found[ROUGH + member] = exact[0], found[member] + at - exact[0]
                else:
                    raise DataError(f"the columns {columns[found[member]]!r} and {column!r} mean the same")
            elif member not in ADDED:
                found[member] = at
        if unknown and self.other_columns != "skip":
            dropped = [name for name, member in zip(names, members) if name in unknown and member in ADDED]
            raise DataError(f"unknown columns: {', '.join(unknown)}. Say what they are with rename={{...}}, or give "
                            'other_columns="skip", or "keep" to store them as attributes'
                            + (DROPPED_BEFORE % ", ".join(dropped) if dropped else ""))
        for price, (size, usual) in SIZE_NAMES.items():
            for column in unused if price in found and size not in found else ():
                if re.fullmatch(usual, plain_name(column)):
                    raise DataError(f'the column {column!r} seems to be the {size}, which would be stored as 0: give '
                                    f'rename={{"{column}": "{size}"}}, or drop the column')
        self.used |= found.keys()
        self.unused.update(unused[:SHAPES_MAX - len(self.unused)])
        return found

    def default_type(self, members: Iterable[str]) -> str | None:
        types = {TELLTALES[member] for member in members if member in TELLTALES}
        return self.defaults.get("type") or (types.pop() if len(types) == 1 else None)

    def id_of(self, content: bytes) -> bytes:
        """A hash of the contents. Equal rows are numbered, so that each is an event of its own."""
        key = binascii.hexlify(hashlib.blake2s(self.salt + content).digest()[:ID_BYTES])
        n = self.recent.get(key) or self.older.get(key, 0)
        self.recent[key] = n + 1
        if len(self.recent) == ID_DISTANCE:
            self.recent, self.older = {}, self.recent
        return b"%s-%d" % (key, n) if n else key


def encode_at_once(encoder: Callable[..., T], *arguments: Any) -> T:
    """Calls a function that encodes rows. Raises BlockingIOError if that would have to ask a node for a type."""
    token = MAY_WAIT.set(False)
    try:
        return encoder(*arguments)
    finally:
        MAY_WAIT.reset(token)


async def encode_in_loop(encoder: Callable[..., T], *arguments: Any) -> T:
    """As encode_at_once(), but a function that has to ask is called again in a thread."""
    try:
        return encode_at_once(encoder, *arguments)
    except BlockingIOError:
        pass
    return await asyncio.to_thread(encoder, *arguments)


def read(row: Mapping[str, Any], name: str, reader: Callable[..., Any], *more: Any) -> Any:
    """The value of a member, or None. An error gets the member's name."""
    try:
        return reader(row[name], *more) if name in row else None
    except (ValueError, TypeError, ArithmeticError, LookupError, AttributeError) as e:
        raise ValueError(f"{name.removeprefix(ROUGH).removesuffix('_ns')}: {e}") from None


def id_bytes(value: Any) -> bytes:
    if isinstance(value, bytes):
        return value
    ident = values.text(str(value) if type(value).__name__ == "UUID" else value)
    if ident.startswith(b"hex:"):
        return bytes.fromhex(ident[4:].decode())
    return base64.b64decode(ident[7:], validate=True) if ident.startswith(b"base64:") else ident.removeprefix(b"text:")


def side(value: Any) -> int:
    if (number := SIDES.get(values.text(value).decode().lower())) is None:
        raise ValueError(f"{value!r} is neither buy nor sell")
    return number


NUMBERS: dict[str | None, Callable[[Any], int]] = {"count": values.count, "length": values.length_ns,
                                                   "flag": values.flag, "side": side}


def levels(given: Iterable[Any]) -> list[tuple[tuple[int, int], tuple[int, int], int]]:
    out = []
    for level in given:
        if isinstance(level, Mapping):
            unknown = sorted(map(repr, level.keys() - Level._fields))
            level = level["price"], level["size"], level.get("orders")
            if unknown:
                warnings.warn(f"a level has only price, size and orders, so its key {unknown[0]} is not stored")
        if isinstance(level, (str, bytes, bytearray, memoryview)) or len(level) not in (2, 3):
            raise ValueError("a level is (price, size) or (price, size, orders)")
        orders = 0 if len(level) == 2 or values.is_missing(level[2]) else values.count(level[2])
        out.append((values.scaled(level[0]), values.scaled(level[1]), orders))
    return out


def is_inexact_copy(kind: str, given: Any, stored: Any) -> bool:
    """May an export have made this value of the stored one? If not, the user has changed it, and that counts."""
    try:
        if kind == "levels":
            pairs = [pair for a, b in zip(levels(given), levels(stored), strict=True) for pair in zip(a[:2], b[:2])]
        elif kind in ("price", "size", "count", "length"):
            pairs = [(values.scaled(given), values.scaled(stored))]
        else:
            return False
    except ValueError:  # a float of a very large or small number, or another number of levels
        return kind != "levels" or len(given) == len(stored)
    return all(values.is_rounded_from(*pair) for pair in pairs)


def attribute(key: Any, value: Any) -> bytes:
    if values.is_missing(value) and not isinstance(value, str):
        return b""
    written = values.text(value if isinstance(value, (str, bytes)) else str(value))
    return pb.message(10, pb.text(1, values.text(key)) + pb.text(2, written))


def attribute_pairs(given: Any) -> dict[str, Any]:
    """Arrow has a map as a list of pairs, and Polars as a list of keys and values."""
    given = json.loads(given) if isinstance(given, str) else given
    if isinstance(given, Mapping):
        return {str(key): value for key, value in given.items()}
    return dict((pair["key"], pair["value"]) if isinstance(pair, Mapping) else pair for pair in given)


def trace_bytes(value: str) -> bytes:
    return bytes.fromhex(value.removeprefix("00-").replace("-", ""))


def json_bytes(value: Any) -> bytes:
    return values.text(value if isinstance(value, (str, bytes)) else values.to_json(value))


def check_prices(row: Mapping[str, Any], kind: str) -> None:
    """A missing price never becomes 0."""
    if row.get("cancels") and row.get("corrects"):
        raise ValueError("a trade either cancels or corrects another one")
    for name in "cancels", "corrects":  # with an invalid id, a node would count the event as an ordinary trade
        if name in row and not re.fullmatch(rb"[^\0]{1,64}", read(row, name, values.text)):
            raise ValueError(f"{name} must be a trade id of 1 to 64 bytes without NUL")
    needed = () if "cancels" in row else NEEDED.get(kind, ())
    if kind == "quote":
        needed = tuple(f"{of}_price" for of in ("bid", "ask") if (read(row, f"{of}_size", values.scaled) or [0])[0])
        if not {"bid_price", "ask_price", "ingestion_id"} & row.keys():
            raise ValueError("a quote needs bid_price or ask_price")
    if missing := [name for name in needed if name not in row]:
        raise ValueError(f"{missing[0]} is missing or NaN")


def drop_placeholders(row: dict[str, Any], kind: str) -> bool:
    """Removes the prices that stand for "none". Returns True if the row has no others."""
    def are(**numbers: int) -> bool:
        return all(read(row, name, values.scaled) == (number, 0) for name, number in numbers.items())

    if kind == "quote":
        empty = [f"{of}_price" for of in ("bid", "ask") if are(**{f"{of}_price": -1, f"{of}_size": 0})]
        for name in empty:
            del row[name]
        return bool(empty) and not row.keys() & {"bid_price", "ask_price"}
    if kind == "trade":
        return are(price=0, size=0) and not row.keys() & {"cancels", "corrects"}
    return kind == "bar" and are(open=0, high=0, low=0, volume=0)


def detail_bytes(row: Mapping[str, Any], detail: Detail, zone: tzinfo | None) -> bytes:
    numbers = {name: read(row, name, levels if KINDS[name] == "levels" else values.scaled)
               for name in detail.names if name in row and KINDS.get(name) in ("price", "size", "levels")}
    book = numbers.get("bids", []) + numbers.get("asks", [])
    scale = {kind: max([n[1] for name, n in numbers.items() if KINDS[name] == kind] + [level[i][1] for level in book],
                       default=0) for i, kind in enumerate(("price", "size"))}

    def levels_bytes(given: list[Any], field: int) -> bytes:
        return b"".join(pb.message(field, pb.signed(1, values.rescaled(price, scale["price"], True))
                                   + pb.number(2, values.rescaled(size, scale["size"], False)) + pb.number(3, orders))
                        for price, size, orders in given)

    out = b""
    for field, name in enumerate(detail.names, 1):
        kind = KINDS.get(name)
        if kind == "scale":
            out += pb.number(field, scale[name.removesuffix("_scale")])
        elif name not in row:
            continue
        elif kind == "price":
            out += pb.signed(field, read(numbers, name, values.rescaled, scale[kind], True))
        elif kind == "size":
            out += pb.number(field, read(numbers, name, values.rescaled, scale[kind], False))
        elif kind == "levels":
            out += read(numbers, name, levels_bytes, field)
        else:
            out += read(row, name, plain_field, field, kind, zone)
    return pb.message(detail.field, out)


def plain_field(value: Any, field: int, kind: str | None, zone: tzinfo | None) -> bytes:
    if kind == "time":
        return pb.fixed(field, values.nanoseconds(value, zone))
    if kind in NUMBERS:
        return pb.number(field, NUMBERS[kind](value))
    return pb.text(field, values.body(value) if kind == "bytes" else values.text(value))


def type_number(name: str, own_types: Mapping[str, int]) -> int:
    """A type of the user's may be called "bar". The built-in one is then "_bar"."""
    built_in = DETAILS.get(name.lower().removeprefix("_"))
    return int(name) if name.isdigit() else own_types.get(name.lower(), built_in.type if built_in else OTHER)


def encode(given: Mapping[str, Any], rules: Rules) -> Encoded | Skipped:
    """`given` has the names of members."""
    row: dict[str, Any] = rules.defaults | {name: v for name, v in given.items() if not values.is_missing(v)}
    if "raw" in row:  # a copy with fields of its own, or with numbers that its columns could not hold
        stored = read(row, "raw", read_event, {}).to_dict()
        row |= {name: stored[name] for name, kind in KINDS.items() if name in stored
                and (name not in row or is_inexact_copy(kind, row[name], stored[name]))}
    for name in "time_ns", "venue_timestamp_ns":
        if (rough := read(row, ROUGH + name, values.nanoseconds, rules.zone)) is not None:
            row.setdefault(name, rough)
            if abs(read(row, name, values.nanoseconds, rules.zone) - rough) >= 1000:
                raise ValueError(f"{name.removesuffix('_ns')} and {name} differ: drop the one that is not meant")
    if "body_base64" in row:
        row["body"] = read(row, "body_base64", base64.b64decode)
    row["type"] = row.get("other_type", row.get("type")) or rules.default_type(given) or rules.default_type(row)
    for name in "type", "source", "time_ns":
        if row.get(name) is None:
            raise ValueError(f"{name.removesuffix('_ns')} is missing")
    type_name, is_whole = read(row, "type", values.text).decode(), read(row, "extra_is_whole", values.flag)
    number = type_number(type_name, rules.own_types)
    if number == OTHER and not is_whole:
        if not rules.is_own_type(type_name.lower()):
            raise ValueError(UNKNOWN_TYPE % type_name)
        number = rules.own_types[type_name.lower()]
    kind = TYPE_NAMES.get(number, "")
    detail = DETAILS.get(kind, CUSTOM)
    if rules.messages:
        cells = {name.removeprefix(FIELD): value for name, value in given.items() if name.startswith(FIELD)}
        own = {path: value for path, value in cells.items() if path.partition(".")[0] == type_name.lower()}
        if stray := [path for path in cells if path not in own and FIELD + path in row]:
            raise ValueError(f"a {type_name} has no {stray[0]}")
        if own:
            row["body"] = messages.encode(rules.messages[type_name.lower()], own, rules.zone)
    decoded = [name.removeprefix(DECODED) for name in row if name.startswith(DECODED)]
    if decoded and not (rules.other_columns == "skip" and (kind or "body" in row)):
        advice = (COPY_ADVICE if "ingestion_id" in row and "body" not in row
                  else "put the whole message into the column body, and drop the columns of its fields")
        raise ValueError(f"{decoded[0]} is a field of a message, and cannot be sent as a column: {advice}")
    foreign = row.keys() & DETAIL_MEMBERS - set(detail.names)
    if foreign and "ingestion_id" not in row:  # a copy of a trade may come with its quote
        raise ValueError(f"a {type_name} has no {min(foreign)}")
    is_stored = "ingestion_id" in row
    rest = (read(row, "time_ns", plain_field, 4, "time", rules.zone)
            + pb.text(5, read(row, "symbol", values.text if is_stored else values.symbol)))
    if rules.skips_placeholders and not is_stored and drop_placeholders(row, kind):
        return Skipped()
    if row.keys() & set(detail.names) or (kind and not is_whole):
        check_prices(row, kind)
        rest += detail_bytes(row, detail, rules.zone)
        if kind and "symbol" not in row and "ingestion_id" not in row and rules.needs_symbol:
            raise ValueError(f"symbol is missing: {NO_SYMBOL}")
    pairs = read(row, "attributes", attribute_pairs) or {}
    pairs |= {name.removeprefix(ATTRIBUTE): value for name, value in row.items() if name.startswith(ATTRIBUTE)}
    rest += b"".join(attribute(key, pairs[key]) for key in sorted(pairs))
    apart = {name.removeprefix(APART): value for name, value in row.items() if name.startswith(APART)}
    if twice := apart.keys() & pairs:
        raise ValueError(f"{min(twice)} is both a column and an attribute")
    rest += pb.text(11, read(row, "traceparent", trace_bytes))
    extra, envelope = read(row, "extra", json_bytes), read(row, "envelope", json_bytes)
    if (extra or envelope) and not any(re.match(rb"[ \t\r\n]*[{\[]", text or b"") for text in (extra, envelope)):
        raise ValueError(f"{'extra' if extra else 'envelope'} must be a JSON object")  # or a node would hide it
    rest += pb.text(12, pb.text(1, extra) + pb.number(2, is_whole)
                    + pb.text(3, type_name if number == OTHER else "") + pb.text(4, envelope)
                    + pb.number(5, read(row, "timestamp_assigned", values.flag)))
    head = pb.number(1, number) + pb.text(2, read(row, "source", values.text))
    if type_name.lower() in rules.own_types:
        head = with_name(head, type_name.lower())
    return Encoded(head, read(row, "id", id_bytes) or b"", rest,
                   b"".join(attribute(key, apart[key]) for key in sorted(apart)))


def source_of(event: bytes) -> bytes:
    """The source of this field of an EventBatch. It follows the type, and each of the three has a tag of one byte."""
    at = 0
    for _ in range(3):
        length, at = pb.read_varint(event, at + 1)
    return event[at:at + length]


def renumbered(event: Named, number: int) -> Named:
    """This field of an EventBatch with another type. The type comes first, and its number has one byte."""
    at = pb.read_varint(event, 1)[1] + 1
    return event if event[at] == number else with_name(event[:at] + bytes([number]) + event[at + 1:], event.type_name)


def split_serialized(data: bytes, rules: Rules) -> Encoded | str:
    """Drops the enrichment of a received event. Other fields keep their bytes, and the node checks them."""
    first: dict[int, Any] = {}
    rest = []
    try:
        for tag, field in pb.split(data):
            if tag in (TYPE_TAG, SOURCE_TAG, ID_TAG) and tag not in first:
                first[tag] = pb.fields(field)[0][1]
            elif tag != ENRICHMENT_TAG:
                rest.append(field)
    except ValueError as e:
        return f"the bytes are not a serialized event: {e}"
    source = first.get(SOURCE_TAG) or rules.defaults.get("source")
    if not (source and first.get(TYPE_TAG)):
        return "type is missing" if source else "source is missing"
    head = pb.number(1, first[TYPE_TAG]) + pb.text(2, source)
    if isinstance(data, Named):
        if rules.is_own_type(data.type_name):
            head = with_name(pb.number(1, rules.own_types[data.type_name]) + pb.text(2, source), data.type_name)
        elif first[TYPE_TAG] in rules.own_types.values():
            return UNKNOWN_TYPE % data.type_name
    return Serialized(head, first.get(ID_TAG, b""), b"".join(rest), b"")


def encode_mapping(given: Mapping[str, Any], rules: Rules) -> Encoded | str:
    cells = list(given.values())
    try:
        return encode({name: cells[at] for name, at in rules.members(tuple(given)).items()}, rules)
    except ValueError as e:
        return str(e)


def encode_event(event: Event | Mapping[str, Any] | bytes, rules: Rules) -> Parts | str:
    """A text says why it is invalid."""
    if type(event) is dict:
        shape = tuple(event)
        return (rules.encoders.get(shape) or rules.add_encoder(shape))(event) or encode_mapping(event, rules)
    if isinstance(event, bytes):
        return split_serialized(event, rules)
    if isinstance(event, Event):
        return encode_event({name: v for name, v in event.to_dict().items() if name not in ADDED}, rules)
    return encode_mapping(event, rules)


def refusal_of(row: int, why: str) -> Refusal:
    return Refusal(row, PLACEHOLDER if isinstance(why, Skipped) else "INVALID", why)


def chunk_of(events: Iterable[Parts | str], first_row: int, rules: Rules) -> Chunk:
    rows, fields, invalid = [], [], []
    for number, event in enumerate(events, first_row):
        if isinstance(event, str):
            invalid.append(refusal_of(number, event))
            continue
        head, ident, rest, apart = event
        if type(head) is Named:
            head = rules.current_head(head)
        ident = (ident or rules.id_of(head + rest)) + rules.id_suffix
        data = b"".join((head, b"\x1a", pb.varint(len(ident)), ident, rest, apart))
        rows.append(number)
        field = b"\x0a" + pb.varint(len(data)) + data
        fields.append(with_name(field, head.type_name) if type(head) is Named else field)
        if head not in rules.heads:
            rules.note_head(head)
        if rules.spans:
            rules.spans.add_row(head, rest)
        if rules.hidden and head.startswith(BAR_HEAD) and not isinstance(event, Serialized):
            rules.hidden.check([(number, head, rest)])
    return Chunk(rows, fields, invalid)
