"""Turns serialized events into the Arrow columns that a query gives for them, a whole column at a time.

The node's rules are in userspace/services/table/columns/event_batch.c, and tests/ecosystem compares the two. The
numbers and kinds of the fields come from _event.py. Bytes that are no event raise ValueError.
"""
import base64
import re
from collections.abc import Callable, Mapping
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from . import _protobuf as pb
from ._errors import RequestError
from ._event import CUSTOM, DETAILS, KINDS, OTHER, SESSIONS, SIDES, TYPE_NAMES, amends, type_name
from ._scan import BYTES, FIXED, NUMBER, Array, Field, Messages, Source, array_of
from ._values import SCALE_MAX

DECIMAL, TIME = pa.decimal128(38, SCALE_MAX), pa.timestamp("ns", "UTC")
LEVEL = pa.struct([pa.field("price", DECIMAL, False), pa.field("size", DECIMAL, False), ("orders", pa.int64())])
LEVELS = pa.list_(pa.field("element", LEVEL, False))
# In the order of a query's answer.
TYPES = {name: kind for names, kind in (
    ("time", TIME), ("type symbol source id", pa.string()),
    ("price size bid_price bid_size ask_price ask_size", DECIMAL), ("bids asks", LEVELS), ("is_snapshot", pa.bool_()),
    ("open high low close volume vwap", DECIMAL), ("trades length_ns", pa.int64()),
    ("currency venue bid_venue ask_venue conditions aggressor trade_id cancels corrects", pa.string()),
    ("sequence", pa.int64()), ("venue_timestamp", TIME), ("schema body body_base64 other_type", pa.string()),
    ("attributes", pa.map_(pa.string(), pa.string())), ("traceparent extra", pa.string()),
    ("extra_is_whole", pa.bool_()), ("envelope", pa.string()), ("timestamp_assigned", pa.bool_()),
    ("ingestion_id", pa.string()), ("receive_time record_time", TIME), ("session", pa.string()),
    ("node region", pa.int32()), ("id_assigned", pa.bool_()), ("risk", pa.int32()), ("raw", pa.binary()),
) for name in names.split()}

# The wire types of each message's fields, from field 1 on. Those of the details follow from their kinds.
EVENT = {"type": NUMBER, "source": BYTES, "id": BYTES, "time": FIXED} | dict.fromkeys(
    "symbol trade quote orderbook custom attributes traceparent extra bar unused enrichment".split(), BYTES)
ENRICHMENT = {"ingestion_id": BYTES, "receive_time": FIXED, "node": NUMBER, "region": NUMBER, "session": NUMBER,
              "record_time": FIXED, "id_assigned": NUMBER, "risk": BYTES, "own_trade_fields": NUMBER}
EXTRA = {"extra": BYTES, "extra_is_whole": NUMBER, "other_type": BYTES, "envelope": BYTES,
         "timestamp_assigned": NUMBER}
WIRE_TYPES = {None: BYTES, "bytes": BYTES, "levels": BYTES, "time": FIXED}
# A price or size of 0 is null if this field is 0, too.
PAIRS = {"bid_price": "bid_size", "bid_size": "bid_price", "ask_price": "ask_size", "ask_size": "ask_price",
         "vwap": "vwap"}

# Patterns for bytes: a character in UTF-8 from U+00C0 on, any text, and the texts of _event.READABLE_ID.
WIDE = (r"[\xc3-\xdf][\x80-\xbf]|(?:\xe0[\xa0-\xbf]|[\xe1-\xec\xee\xef][\x80-\xbf]|\xed[\x80-\x9f]"
        r"|(?:\xf0[\x90-\xbf]|[\xf1-\xf3][\x80-\xbf]|\xf4[\x80-\x8f])[\x80-\xbf])[\x80-\xbf]")
TEXT = rf"^(?:[\x00-\x7f]|\xc2[\x80-\xbf]|{WIDE})*$"
PRINTABLE, ID_PREFIX = rf"^(?:[ -~]|\xc2[\xa0-\xbf]|{WIDE})*$", "^(?:hex|text|base64):"
TRACEPARENT_BYTES = 25
TENS = 10 ** np.arange(SCALE_MAX + 1, dtype=np.uint64)
ONE, HALF, LOW_HALF = np.uint64(1), np.uint64(32), np.uint64(2 ** 32 - 1)


def to_batch(parts: list[pb.Repeated], own_types: Mapping[int, str], names: list[str] | None) -> Any:
    """Prices and sizes have 18 decimals, which hold every number."""
    names = list(TYPES if names is None else names)
    if not names or len(set(names)) < len(names) or not TYPES.keys() >= set(names):
        raise RequestError(f"columns must be some of these, each at most once: {', '.join(TYPES)}")
    reader = Columns(parts, own_types)
    # `raw` comes last, because it is filled wherever another column cannot hold the event's value.
    columns = {name: reader.column(name) for name in (TYPES if "raw" in names else names)}
    return pa.record_batch([columns[name] for name in names], names)


def decimals(numbers: Array, is_price: bool, scales: Array, valid: Array) -> Array:
    """Multiplies the digits up to 18 decimals, in halves of 32 bits, because the product needs 128 bits."""
    if scales.max(initial=0) > SCALE_MAX:
        raise ValueError("an event has an invalid scale")
    sign = numbers & ONE if is_price else np.zeros_like(numbers)
    digits, factor = (numbers >> ONE) + sign if is_price else numbers, TENS[SCALE_MAX - scales.astype(np.intp)]
    carried = (digits >> HALF) * (factor & LOW_HALF) + ((digits & LOW_HALF) * (factor & LOW_HALF) >> HALF)
    middle = (digits & LOW_HALF) * (factor >> HALF) + (carried & LOW_HALF)
    low, high = digits * factor, (digits >> HALF) * (factor >> HALF) + (carried >> HALF) + (middle >> HALF)
    if sign.any():
        low, high = np.where(sign, -low, low), np.where(sign, ~high + (low == 0), high)
    return array_of(DECIMAL, np.stack([low, high], 1), valid)


def words(numbers: Array, word: Callable[[int], str | None]) -> Array:
    encoded = pa.array(numbers).dictionary_encode()
    return pa.array([word(n) for n in encoded.dictionary.to_pylist()], pa.string()).take(encoded.indices)


def matches(cells: Array, pattern: str) -> Array:
    return pc.match_substring_regex(cells, pattern).fill_null(False).to_numpy(zero_copy_only=False)


def in_base64(cells: Array) -> Array:
    """Fills each cell up to whole groups of three bytes, so that one call encodes them all."""
    lacking = -pc.binary_length(cells).fill_null(0).to_numpy() % 3
    filled = pc.binary_join_element_wise(cells, pa.array([b"", b"\0", b"\0\0"]).take(lacking), b"")
    offsets = np.frombuffer(filled.buffers()[1], np.int32, len(cells) + 1)
    text = np.frombuffer(bytearray(base64.b64encode(filled.buffers()[2][:offsets[-1]])), np.uint8)
    offsets = offsets // 3 * 4
    for last in 1, 2:
        text[offsets[1:][lacking >= last] - last] = ord("=")
    return pa.Array.from_buffers(pa.string(), len(cells), [filled.buffers()[0], *map(pa.py_buffer, (offsets, text))])


def compact(documents: Array) -> Array:
    """JSON without blanks between its tokens, and with escapes for control characters."""
    if matches(documents, r"[\x00- ]").any():
        documents = pc.replace_substring_regex(documents, r'((?:"(?:[^"\\]|\\.)*"|[^"\x00- ])*)[\x00- ]*', r"\1")
    if matches(documents, r"[\x7f-\x9f]").any():
        for code in range(0x7f, 0xa0):
            documents = pc.replace_substring(documents, chr(code), f"\\u{code:04x}")
    return documents


class Columns:
    """The fields of some events by the names of their columns. `needs_raw` marks the rows that lose something."""

    def __init__(self, parts: list[pb.Repeated], own_types: Mapping[int, str]) -> None:
        self.own_types = own_types
        self.source = Source([memoryview(part.data)[part.bounds[0]:part.bounds[-1]] for part in parts])
        sizes = np.concatenate([np.diff(np.frombuffer(part.bounds, np.int64)) for part in parts])
        self.n = len(sizes)
        self.events = Field(*self.source.varints(np.cumsum(sizes) - sizes + 1))  # each has a tag and its length
        self.top = Messages(self.source, self.events, EVENT)
        self.needs_raw = self.top.has_others | self.top["unused"].given
        self.fields = {name: self.top[name] for name in "type source id time symbol attributes traceparent".split()}
        self.fields |= self.read(self.top["enrichment"], ENRICHMENT).fields
        self.has: dict[str, Array] = {}  # the rows whose detail has such a field
        self.details = {kind: self.add_detail(kind) for kind in (*DETAILS, "custom")}
        self.check_amendments()
        self.add_extra()

    def read(self, field: Field, layout: Mapping[str, int]) -> Messages:
        messages = Messages(self.source, field, layout)
        if messages.is_broken.any() or self.top.is_broken.any():
            raise ValueError("an event is no valid protobuf message")
        return messages

    def add_detail(self, kind: str) -> Messages | None:
        """A row has at most one detail, so the fields of one name in several details add up to one column."""
        detail, types, field = DETAILS.get(kind, CUSTOM), self.top["type"].value, self.top[kind]
        if not field.given.any():
            return None
        is_own = ~np.isin(types, list(TYPE_NAMES)) if detail is CUSTOM else types == detail.type
        layout = {name.replace("timestamp_ns", "timestamp"): WIRE_TYPES.get(KINDS.get(name), NUMBER)
                  for name in detail.names}
        messages = self.read(field.only(is_own), layout)
        self.needs_raw |= messages.has_others | field.given & ~is_own
        for name in layout:
            self.has[name] = self.has.get(name, False) | field.given & is_own
        for name, part in messages.fields.items():
            other = self.fields.get(name)
            self.fields[name] = part if other is None else Field(part.value + other.value, part.at + other.at)
        return messages

    def field(self, name: str) -> Field:
        return self.fields.get(name, self.top.absent)

    def check_amendments(self) -> None:
        """Earlier releases stored any data under the numbers of `cancels` and `corrects`."""
        both = self.field("cancels"), self.field("corrects")
        is_other = np.zeros(self.n, bool)
        for row in np.flatnonzero(both[0].value | both[1].value):
            is_other[row] = self.field("own_trade_fields").value[row] or not amends(
                [self.source.data[at[row]:at[row] + int(length[row])] for length, at in both])
        self.needs_raw |= is_other
        self.fields["cancels"], self.fields["corrects"] = (field.only(~is_other) for field in both)

    def add_extra(self) -> None:
        """Earlier releases stored any data under the number of `extra`, too."""
        if not self.top["extra"].given.any():
            return
        extra = Messages(self.source, self.top["extra"], EXTRA)
        has = {name: extra[name].value > 0 for name in EXTRA}
        is_other = (extra.is_broken | has["other_type"] & ~has["extra_is_whole"]
                    | ~has["extra"] & (has["extra_is_whole"] | has["envelope"]))
        for name in "extra", "envelope":
            is_other |= has[name] & ~matches(self.source.cells(extra[name], has[name]), r"(?s)^\s*\{.*\}\s*$")
        self.needs_raw |= is_other | extra.has_others
        self.fields |= {name: field.only(~is_other) for name, field in extra.fields.items()}

    def column(self, name: str) -> Array:
        kind, field = TYPES[name], self.field({"body_base64": "body"}.get(name, name))
        if name == "raw":
            return self.raw()
        if not (name in self.has or name == "id_assigned" or field.given.any()):
            return pa.nulls(self.n, kind)
        if name in SPECIAL:
            return SPECIAL[name](self, field)
        if kind == DECIMAL:
            return self.amounts(name)
        if kind == LEVELS:
            return self.levels(name)
        if kind == pa.string():
            return self.texts(field, field.value > 0)
        if kind == pa.bool_():
            valid = self.top["enrichment"].given if name == "id_assigned" else self.has.get(name, field.value > 0)
            return pa.array(field.value > 0, mask=~valid)
        return self.integers(kind, field.value)

    def note_loss(self, where: Array, rows: Array | None) -> None:
        """`rows` has the row of each cell, if the cells are levels or attributes."""
        self.needs_raw[where if rows is None else rows[where]] = True

    def integers(self, kind: Any, numbers: Array, rows: Array | None = None) -> Array:
        """0 is null, and so is a number that the column cannot hold."""
        fits = numbers < np.uint64(2 ** (kind.bit_width - 1))
        self.note_loss(~fits, rows)
        return array_of(kind, numbers.astype(f"i{kind.bit_width // 8}"), fits & (numbers > 0))

    def texts(self, field: Field, valid: Array, rows: Array | None = None) -> Array:
        """U+FFFD takes the place of each byte that is not UTF-8."""
        cells = self.source.cells(field, valid)
        try:
            return cells.cast(pa.string())
        except pa.ArrowInvalid:
            self.note_loss(valid & ~matches(cells, TEXT), rows)
            return pa.array([cell and re.sub("[\udc80-\udcff]", "\ufffd", cell.decode(errors="surrogateescape"))
                             for cell in cells.to_pylist()], pa.string())

    def amounts(self, name: str) -> Array:
        numbers, valid = self.field(name).value, self.has[name]
        if name in PAIRS:
            valid = valid & ((numbers | self.field(PAIRS[name]).value) > 0)
        valid = valid & ((numbers > 0) | (self.field("cancels").value == 0))
        return decimals(numbers, KINDS[name] == "price", self.field(KINDS[name] + "_scale").value, valid)

    def levels(self, side: str) -> Array:
        books = self.details["orderbook"]
        assert books
        rows, field = books.repeated(side)
        levels = self.read(field, dict.fromkeys(("price", "size", "orders"), NUMBER))
        self.note_loss(levels.has_others, rows)
        parts = [decimals(levels[name].value, name == "price", books[name + "_scale"].value[rows], field.given)
                 for name in ("price", "size")] + [self.integers(pa.int64(), levels["orders"].value, rows)]
        return self.lists(LEVELS, rows, parts, self.has[side])

    def attributes(self, last: Field) -> Array:
        """If an event has a key twice, the later value counts."""
        rows, field = self.top.repeated("attributes")
        pairs = self.read(field, {"key": BYTES, "value": BYTES})
        keys, values = (self.texts(pairs[name], field.given, rows) for name in ("key", "value"))
        codes = rows * len(rows) + keys.dictionary_encode().indices.to_numpy()
        kept = np.sort(len(rows) - 1 - np.unique(codes[::-1], return_index=True)[1])
        return self.lists(TYPES["attributes"], rows[kept], [keys.take(kept), values.take(kept)], last.given)

    def lists(self, kind: Any, rows: Array, parts: list[Array], valid: Array) -> Array:
        offsets = np.searchsorted(rows, np.arange(self.n + 1)).astype(np.int32)
        return array_of(kind, offsets, valid, [pa.StructArray.from_arrays(parts, fields=list(kind.field(0).type))])

    def types(self, field: Field) -> Array:
        names = words(field.value, lambda number: type_name(number, self.own_types))
        return pc.coalesce(self.column("other_type"), names) if (field.value == OTHER).any() else names

    def ids(self, field: Field) -> Array:
        cells = self.source.cells(field, field.value > 0)
        is_binary = (field.value > 0) & (~matches(cells, PRINTABLE) | matches(cells, ID_PREFIX))
        if is_binary.any():
            cells = pc.coalesce(pc.binary_join_element_wise(b"hex:", self.source.hex(field, is_binary), b""), cells)
        return cells.cast(pa.string())

    def bodies(self, field: Field, as_text: bool) -> Array:
        is_text = matches(self.source.cells(field, field.given), TEXT)
        cells = self.source.cells(field, (field.value > 0) & (is_text == as_text))
        return cells.cast(pa.string()) if as_text else in_base64(cells)

    def traceparents(self, field: Field) -> Array:
        digits = self.source.hex(field, field.value == TRACEPARENT_BYTES).cast(pa.string())
        return pc.replace_substring_regex(digits, "^(.{32})(.{16})", r"00-\1-\2-")

    def risks(self, field: Field) -> Array:
        return array_of(pa.int32(), self.read(field, {"score": NUMBER})["score"].value.astype(np.int32), field.given)

    def raw(self) -> Array:
        """The events as they were sent. A node appends the enrichment, whose tag and length have a byte each."""
        added = self.top["enrichment"]
        lengths = np.where(added.given, added.at - 2 - self.events.at, self.events.value.astype(np.int64))
        return self.source.cells(Field(lengths, self.events.at), self.needs_raw)


SPECIAL: dict[str, Callable[[Columns, Field], Array]] = {
    "type": Columns.types, "id": Columns.ids, "attributes": Columns.attributes, "traceparent": Columns.traceparents,
    "risk": Columns.risks,
    "aggressor": lambda _, field: words(field.value, SIDES.get),
    "session": lambda _, field: words(field.value, SESSIONS.get),
    "body": lambda columns, field: columns.bodies(field, as_text=True),
    "body_base64": lambda columns, field: columns.bodies(field, as_text=False),
    **dict.fromkeys(("extra", "envelope"), lambda columns, field: compact(columns.texts(field, field.value > 0))),
}
