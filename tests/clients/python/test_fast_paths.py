"""test_fast_paths.py - the fast paths give the bytes, values, errors and warnings of the general paths.

SLUICE_SEED selects other random rows, and SLUICE_ROWS sets their number.
"""
import collections
import decimal
import enum
import math
import os
import pickle
import random
import uuid
import warnings
from collections.abc import Callable
from datetime import date, datetime, timezone
from decimal import Decimal
from fractions import Fraction
from typing import Any
from unittest import mock

import sluice
from sluice import _decode, _event, _protobuf as pb, _rows
from sluice_node import ev, varint

SEED, ROWS = int(os.environ.get("SLUICE_SEED", 1)), int(os.environ.get("SLUICE_ROWS", 6000))
NOW = 1798761600123456789
KINDS = "trade", "quote", "orderbook"


class Word(str, enum.Enum):
    BUY = "buy"


ODD: list[Any] = [
    None, "", True, False, 0, 1, -1, 0.0, -0.0, 1.0, -2.5, 0.1 + 0.2, 1e-3, 9.999999999999999e-4, 1e-19, 1e14, 1e15,
    1e19, 1e308, math.nan, math.inf, -math.inf, 127, 128, 16383, 16384, 2 ** 28, 10 ** 19, 2 - 2 ** 63, 1 - 2 ** 63,
    *range(2 ** 63 - 2, 2 ** 63 + 1), 2 ** 64 - 1, 2 ** 64, 365 * 86400 * 10 ** 9 - 1, 365 * 86400 * 10 ** 9,
    *". 1. .5 1.2.3 +1 -0 -1.50 1_0 1e3 007 ² ١٢.٥ nan 0.0000000000000000001 1.0000000000000000000".split(),
    *"9.223372036854775806 9.223372036854775807 hex:00ff hex:z text:a base64:YQ== a:b B SELL n 2 é".split(),
    *"trade Quote ORDERBOO\u212a _trade bar 2026-12-21T14:30:00.5Z 2026-12-21 1970-01-01T00:00Z".split(),
    " 1", "\0", "\x85", "\ud800", "x" * 127, "x" * 128, "x" * 16384, b"", b"1", b"\xff", bytearray(b"a"),
    *map(Decimal, "NaN sNaN Infinity -0 0E-30 1E+3 1E-7 1E-19 1E+999999 -1.5".split()), Fraction(1, 2), Word.BUY,
    collections.UserString("buy"), uuid.UUID(int=1), date(2026, 1, 2), datetime(2026, 1, 2), [], {}, (1,), (1, 2),
    datetime(2026, 1, 2, tzinfo=timezone.utc), (1, 2, None), (1, 2, 3, 4), {"price": 1}, [(1, 2, 3, 4)], ["12"], [()]]
ODD_KEYS: list[Any] = [*_rows.MEMBERS, "time", "Bid Price", "px", "attributes.a", "'); raise SystemExit #", 7, None]


class Rows(random.Random):
    def number(self, scale: int) -> Any:
        exact = Decimal(self.randrange(10 ** self.randint(0, 9))).scaleb(-scale)
        return self.choice([exact, str(exact), float(exact), float(exact) * 1.1, int(exact)])

    def value(self, name: str, scale: int, width: int) -> Any:
        kind = _event.KINDS.get(name)
        if kind == "levels":
            levels = [[self.number(scale), self.number(0), self.randrange(300)][:width]
                      for _ in range(self.choice([0, 1, 2, 3, 10]))]
            forms: list[Any] = [list, tuple, lambda level: sluice.Level(*level),
                                lambda level: dict(zip(sluice.Level._fields, level))]
            if levels and self.random() < 0.15:
                self.choice(levels)[self.randrange(width)] = self.choice(ODD)
            return [*map(forms[scale % 4], levels), *self.sample(ODD, self.random() < 0.03)]
        if kind in ("price", "size"):
            return self.number(scale)
        usual: dict[str | None, list[Any]] = {
            "time": [NOW + self.getrandbits(40)], "count": [self.getrandbits(self.randrange(64))],
            "flag": [True, False], "side": ["buy", "sell"], None: ["AAPL", "Zürich", str(self.getrandbits(30))]}
        return self.choice(usual[kind])

    def row(self, kind: str) -> dict[Any, Any]:
        scale, width = self.randrange(13), self.randint(2, 3)
        row: dict[Any, Any] = {"type": kind} if self.random() < 0.3 else {}
        for name in "source", "symbol", "time_ns", "id", *_event.DETAILS[kind].names:
            is_usual = name in ("source", "symbol", "time_ns") or _event.KINDS.get(name) in ("price", "size", "levels")
            if not name.endswith(("_scale", "cancels", "corrects")) and self.random() < (0.98 if is_usual else 0.5):
                row[name] = self.value(name, scale, width)
        for side in "bid", "ask":
            if self.random() < 0.1:
                row |= {name: None for name in row if name.startswith(side)}
        while self.random() < 0.3:
            row[self.choice([*row] if row and self.random() < 0.8 else ODD_KEYS)] = self.choice(ODD)
        return dict(self.sample([*row.items()], len(row))) if self.random() < 0.2 else row

    def rules(self) -> _rows.Rules:
        chances = ("source", "feed", 0.5), ("symbol", "IBM", 0.5), ("type", self.choice(KINDS), 0.1)
        defaults = {name: value for name, value, chance in chances if self.random() < chance}
        return _rows.Rules(defaults, self.choice([{}, {}, {"px": "price"}, {"price": "size", "size": "price"}]),
                           self.choice(["refuse", "skip", "keep"]), self.choice([None, timezone.utc]), False,
                           needs_symbol=self.random() < 0.8, own_types={self.choice([*KINDS, *"abcdefghijk"]): 64})

    def stored(self, row: dict[Any, Any]) -> bytes:
        """The row as a node delivers it, or nothing if it is invalid."""
        rules = plain_rules()
        encoded, _ = outcome(lambda: _rows.chunk_of([_rows.encode_event(row, rules)], 0, rules).events)
        added = ev.Enrichment(ingestion_id="1-%d-0" % self.getrandbits(20), receive_time_ns=self.getrandbits(63),
                              record_time_ns=self.getrandbits(63), node=self.randrange(135), region=self.randrange(3),
                              session=self.randrange(6), id_assigned=self.random() < 0.2)
        if not encoded or isinstance(encoded, str):
            return b""
        fields = [field for _, field in pb.split(pb.fields(encoded[0])[0][1])]
        ident = self.choice([fields.pop(2)] * 4 + [pb.message(3, self.randbytes(3)), pb.message(3, b"hex:1")])
        fields.insert(self.choice([2, len(fields)]), ident)
        return b"".join(fields) + pb.message(15, added.SerializeToString())

    def rearranged(self, message: bytes) -> bytes:
        """A valid message in which one field, at any depth, is added, repeated, moved or removed."""
        fields = [field for _, field in pb.split(message)] or [b"\x08\0"]
        at, number = self.randrange(len(fields)), self.choice([*range(17), 100])
        inner = [i for i, field in enumerate(fields) if field[0] in b"\x0a\x32\x3a\x42\x7a"]
        if inner and self.random() < 0.7:
            at = self.choice(inner)
            (number, value), = pb.fields(fields[at])
            if isinstance(outcome(lambda: pb.fields(value))[0], list):
                fields[at] = pb.message(number, self.rearranged(value))
        else:
            fields.insert(self.randint(0, len(fields)), self.choice([
                fields[at], b"", varint(number << 3) + b"\0", varint(number << 3) + b"\x81\0", pb.fixed(number, 5),
                pb.number(number, self.getrandbits(self.randint(1, 70))), varint(number << 3 | 5) + bytes(4),
                pb.message(number, self.choice([b"", b"a", b"\xff", b"\x08\x01" * 70]))]))
            del fields[at:at + self.randrange(2)]
        return b"".join(fields)


def plain_rules() -> _rows.Rules:
    return _rows.Rules({}, {}, "skip", None, False)


def outcome(call: Callable[[], Any]) -> tuple[Any, list[str]]:
    with warnings.catch_warnings(record=True) as warned:
        warnings.simplefilter("always")
        try:
            result = call()
        except Exception as e:
            result = repr(e)
    return result, [str(warning.message) for warning in warned]


def compare_encoding(row: dict[Any, Any], rules: _rows.Rules) -> str:
    """Returns the path that the row has taken."""
    fast, general = outcome(lambda: _rows.encode_event(row, rules)), outcome(lambda: _rows.encode_mapping(row, rules))
    assert fast == general, (row, rules)
    return {tuple: "fast", _rows.Encoded: "general", _rows.Skipped: "general", str: "invalid"}[type(fast[0])]


def test_random_rows_are_encoded_alike() -> None:
    rows, paths = Rows(SEED), []
    for _ in range(ROWS // 30):
        rules = rows.rules()
        paths += [(kind, compare_encoding(rows.row(kind), rules)) for kind in KINDS * 10]
    counts = collections.Counter(paths)
    assert len(counts) == 9 and all(counts[kind, "fast"] > ROWS / 10 for kind in KINDS), counts


def test_each_odd_value_is_encoded_alike_in_each_member() -> None:
    rules, common = plain_rules(), {"type": None, "source": "s", "symbol": "A", "id": 1, "time_ns": NOW}
    details: list[dict[str, Any]] = [{"price": 1, "size": 1}, {"bid_price": 1, "bid_size": 1, "ask_price": 2,
                                                               "ask_size": 1}, {"bids": [(1, 1)]}]
    for odd in ODD:
        for kind, detail in zip(KINDS, details):
            assert compare_encoding(common | detail, rules) == "fast"
            for name in *common, *_event.DETAILS[kind].names:
                compare_encoding(common | detail | {name: odd}, rules)
        named = [{"price": 1, "size": 1, key: odd} for key in ("orders", "count")]
        for level in odd, (odd, 1), (1, odd), (1, 1, odd), *named:
            compare_encoding(common | {"asks": [level]}, rules)


def test_levels_from_an_iterator_are_left_for_the_general_path() -> None:
    row, levels = {"source": "s", "symbol": "A", "time": NOW, "sequence": "7"}, [(1, 2), (3, 4)]
    assert (_rows.encode_event(row | {"bids": iter(levels)}, plain_rules())
            == _rows.encode_mapping(row | {"bids": levels}, plain_rules()))


def test_no_part_of_a_level_is_misread_or_dropped_silently() -> None:
    def encoded(bids: Any) -> tuple[Any, list[str]]:
        row = {"source": "s", "symbol": "A", "time": NOW, "bids": bids}
        return outcome(lambda: _rows.encode_event(row, plain_rules()))

    for bids in ["12"], [b"12"], [bytearray(b"12")], [memoryview(b"12")], {b"101": b"5"}:
        assert encoded(bids) == ("bids: a level is (price, size) or (price, size, orders)", [])
    event, _ = encoded([(1, 2)])
    assert encoded([{"price": 1, "size": 2, "orders": 0}]) == (event, [])
    assert encoded([{"price": 1, "size": 2, "count": 3}]) == (
        event, ["a level has only price, size and orders, so its key 'count' is not stored"])


def test_the_shapes_that_are_kept_are_limited() -> None:
    rules, row = plain_rules(), {"source": "s", "symbol": "A", "time": NOW, "price": 1, "size": 1}
    for n in range(2 * _rows.SHAPES_MAX):
        assert compare_encoding(row | {f"key{n}": 1}, rules) == "fast" and len(rules.encoders) <= _rows.SHAPES_MAX


def test_the_tables_of_varints_are_right() -> None:
    for n in *range(33000), *(2 ** bits + step for bits in range(65) for step in (-1, 0, 1)):
        assert pb.varint(n) == varint(n)


def test_a_default_replaces_an_earlier_value_of_its_field() -> None:
    level = b"\x08\x0a\x08\x00\x10\x01"  # the price 5, then the price 0, and the size 1
    book = b"\x0a\x06" + level + b"\x30\x07\x30\x00"  # the sequence 7, then 0
    fast: dict[str, Any] = {}
    general: dict[str, Any] = {}
    _decode.read_book(book, 0, len(book), fast)
    _event.read_detail(book, _event.DETAILS["orderbook"], general, False)
    for read in fast, general:
        assert read["bids"] == [(0, 1, 0)] and read.get("sequence") is None


def test_valid_and_damaged_events_are_decoded_alike() -> None:
    def shown(event: sluice.Event) -> object:  # repr() tells 1.0 from 1.00, and 1 from True
        return repr(vars(event)), event.raw

    rows, fast = Rows(SEED), []
    with mock.patch.object(_decode, "read_event", wraps=_event.read_event) as general:
        for kind in KINDS * (ROWS // 6):
            if not (valid := rows.stored(rows.row(kind))):
                continue
            at, types = rows.randrange(len(valid)), {64: kind if rows.random() < 0.03 else "news"}
            for data in (valid, rows.rearranged(valid), rows.rearranged(valid), valid[:at],
                         valid[:at] + bytes([valid[at] ^ 1 << rows.randrange(8)]) + valid[at + 1:]):
                calls = general.call_count
                with decimal.localcontext(decimal.Context(prec=2)):
                    assert (outcome(lambda: shown(_decode.read_events([data], types)[0]))
                            == outcome(lambda: shown(_event.read_event(data, types)))), data.hex()
                if data is valid and general.call_count == calls:
                    fast.append((kind, data))
    assert all(collections.Counter(kind for kind, _ in fast)[kind] > ROWS / 20 for kind in KINDS)
    for data in dict(fast).values():
        assert shown(pickle.loads(pickle.dumps(_decode.read_usual(data)))) == shown(_event.read_event(data, {}))
