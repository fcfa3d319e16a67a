"""Encodes a user's own message from the values of its fields, by the stored schema (userspace/common/schema/schema.h).

The bytes are those of Google's libraries for proto3, with sorted maps. A wrong value raises ValueError.
"""
import base64
import dataclasses
import json
import re
import struct
from collections.abc import Iterable, Mapping
from datetime import timedelta, tzinfo
from decimal import Decimal
from typing import Any

from . import _protobuf as pb, _values as values

(DOUBLE, FLOAT, INT64, UINT64, INT32, FIXED64, FIXED32, BOOL, STRING, TIMESTAMP, MESSAGE, BYTES, UINT32, ENUM, SFIXED32,
 SFIXED64, SINT32, SINT64) = range(1, 19)
PLAIN, REPEATED, MAP = 0, 2, 3
WRAPPER, DURATION = 1, 2
FIXED = {DOUBLE: "<d", FLOAT: "<f", FIXED64: "<Q", FIXED32: "<I", SFIXED32: "<i", SFIXED64: "<q"}
RANGES = {kind: span for span, kinds in ((range(-2 ** 63, 2 ** 63), (INT64, SINT64, SFIXED64)),
                                         (range(-2 ** 31, 2 ** 31), (INT32, SINT32, SFIXED32, ENUM)),
                                         (range(2 ** 64), (UINT64, FIXED64)), (range(2 ** 32), (UINT32, FIXED32)))
          for kind in kinds}
FLAGS = {"true": True, "1": True, "false": False, "0": False}
# A column with such a name belongs to the event, and also to a field with that name.
SHARED = ("time", "timestamp", "timens", "timestampns", "symbol", "source", "id")


def plain_name(column: Any) -> str:
    return re.sub("[ _-]", "", str(column).lower())


@dataclasses.dataclass
class Field:
    path: str
    number: int = 0
    kind: int = MESSAGE
    form: int = 0
    label: int = PLAIN
    oneof: int = 0
    words: Mapping[str, int] = dataclasses.field(default_factory=dict)
    children: dict[str, "Field"] = dataclasses.field(default_factory=dict)  # also by their former names

    def child(self, name: str) -> "Field | None":
        """Case and underscores make no difference if only one field is so alike."""
        if name in self.children:
            return self.children[name]
        alike = {child.number: child for known, child in self.children.items() if plain_name(known) == plain_name(name)}
        return alike.popitem()[1] if len(alike) == 1 else None

    def find(self, path: str) -> "Field | None":
        """The field at a path like `fee.amount`, which does not lead into a list or a map."""
        name, _, rest = path.partition(".")
        child = self.child(name) if self.label not in (REPEATED, MAP) else None
        return child.find(rest) if child and rest else child


def read_schema(stored: str) -> Field:
    schema = json.loads(stored)
    fields = [Field(schema["name"])]
    for row in schema["fields"]:
        parent, number, name, kind, label, _, oneof, is_removed, enum, former = (row + [0] * 4)[:10]
        fields.append(Field(f"{fields[parent].path}.{name}", number, kind % 32, kind // 32, label, oneof,
                            schema["enums"][enum - 1] if enum else {}))
        if not is_removed:
            fields[parent].children |= dict.fromkeys([name, *(former or "").split()], fields[-1])
    return fields[0]


def columns_of(message: Field, names: list[str]) -> tuple[dict[str, int], set[int]]:
    """The place of each field's column by the field's path, and the places of the columns that the event lacks."""
    prefix = message.path + "."
    whole = {at: message if name == message.path else message.find(name.removeprefix(prefix))
             for at, name in enumerate(names) if (name + ".").startswith(prefix)}
    bare = {at: field for at, name in enumerate(names) if at not in whole and (field := message.find(name))
            and not (field in whole.values() and plain_name(name) in (*SHARED, "type"))}
    found: dict[str, int] = {}
    for at, field in (whole | bare).items():
        if field is None:
            raise ValueError(f"the schema of {message.path} has no field {names[at].removeprefix(prefix)!r}")
        for path, other in found.items():
            if (path + ".").startswith(field.path + ".") or field.path.startswith(path + "."):
                raise ValueError(f"the columns {names[other]!r} and {names[at]!r} mean the same")
        found[field.path] = at
    return found, {at for at in found.values() if plain_name(names[at]) not in SHARED}


def encode(message: Field, cells: Mapping[str, Any], zone: tzinfo | None) -> bytes:
    """`cells` has values by their fields' whole paths. A message within is left out if it has only missing values."""
    def nested(path: str) -> Any:
        names = {each[len(path) + 1:].partition(".")[0] for each in cells if each.startswith(path + ".")}
        inner = {name: nested(f"{path}.{name}") for name in names}
        is_absent = path != message.path and all(map(values.is_missing, inner.values()))
        return cells[path] if path in cells else None if is_absent else inner

    whole = nested(message.path)
    if values.is_missing(whole):
        raise ValueError(f"{message.path} is missing")
    return message_bytes(message, parsed(whole), zone)


def parsed(value: Any) -> Any:
    """CSV has lists, maps and messages as JSON."""
    return json.loads(value, parse_float=Decimal) if isinstance(value, str) else value


def message_bytes(message: Field, given: Any, zone: tzinfo | None) -> bytes:
    if not isinstance(given, Mapping):
        raise ValueError(f"{message.path}: {given!r} is no dict or struct")
    parts: dict[int, bytes] = {}
    chosen: dict[int, Field] = {}  # of each oneof
    for name, value in given.items():
        if (field := message.child(str(name))) is None or field.number in parts:
            raise ValueError(f"{message.path} has {'the field twice:' if field else 'no field'} {name!r}")
        try:
            parts[field.number] = field_bytes(field, value, zone)
        except (ValueError, TypeError, ArithmeticError, LookupError, RecursionError) as e:
            raise ValueError(str(e) if str(e).startswith(field.path) else f"{field.path}: {e}") from None
        if field.oneof and parts[field.number] and chosen.setdefault(field.oneof, field) is not field:
            raise ValueError(f"{chosen[field.oneof].path} and {field.path} are in one oneof, and both have a value")
    return b"".join(parts[number] for number in sorted(parts))


def field_bytes(field: Field, value: Any, zone: tzinfo | None) -> bytes:
    if values.is_missing(value):
        if field.label == PLAIN and field.kind not in (STRING, BYTES, ENUM):
            raise ValueError("the value is missing, and would be read as 0: fill it in, or declare the field optional")
        return b""
    if field.label == MAP:
        key, item = sorted(field.children.values(), key=lambda child: child.number)
        given = parsed(value)
        pairs = given.items() if isinstance(given, Mapping) else (
            (pair["key"], pair["value"]) if isinstance(pair, Mapping) else pair for pair in given)
        entries = {scalar(key, name): each for name, each in pairs}
        return b"".join(pb.message(field.number, tagged(1, *wire(key, name, zone)) + tagged(2, *wire(item, each, zone)))
                        for name, each in sorted(entries.items()))
    if field.label == REPEATED:
        if isinstance(given := parsed(value), (str, bytes, Mapping)) or not isinstance(given, Iterable):
            raise ValueError(f"{value!r} is no list")
        items = [wire(field, each, zone) for each in given]
        if items and items[0][0] != 2:
            return pb.message(field.number, b"".join(data for _, data in items))
        return b"".join(tagged(field.number, *each) for each in items)
    return tagged(field.number, *wire(field, value, zone), omits_default=field.label == PLAIN)


def tagged(number: int, wire_type: int, data: bytes, omits_default: bool = False) -> bytes:
    if omits_default and not (data if wire_type == 2 else any(data)):
        return b""
    return pb.message(number, data) if wire_type == 2 else pb.varint(number << 3 | wire_type) + data


def wire(field: Field, value: Any, zone: tzinfo | None) -> tuple[int, bytes]:
    """The wire type and the bytes of one value."""
    if field.kind == MESSAGE:
        return 2, message_bytes(field, parsed(value), zone)
    if field.kind == TIMESTAMP or field.form == DURATION:
        if field.kind == TIMESTAMP:
            seconds, nanos = divmod(values.nanoseconds(value.strip() if isinstance(value, str) else value, zone), 10**9)
        else:
            seconds, nanos = map(int, divmod(Decimal(scalar(field, value)), 10 ** 9))  # both have its sign
        return 2, pb.number(1, seconds % 2 ** 64) + pb.number(2, nanos % 2 ** 64)
    value = scalar(field, value)
    if field.kind in FIXED:
        data = struct.pack(FIXED[field.kind], value)
        bare = 1 if len(data) == 8 else 5, data
    elif field.kind in (STRING, BYTES):
        bare = 2, value
    else:
        bare = 0, pb.varint(value << 1 ^ value >> 63 if field.kind in (SINT32, SINT64) else value % 2 ** 64)
    return (2, tagged(1, *bare, omits_default=True)) if field.form == WRAPPER else bare


def scalar(field: Field, value: Any) -> Any:
    """A number, or the bytes of a text. Each may also be given as the text that CSV has."""
    if field.kind == STRING:
        return values.text(value)
    if field.kind == BYTES:
        return base64.b64decode(value, validate=True) if isinstance(value, str) else bytes(memoryview(value))
    value = value.strip() if isinstance(value, str) else value
    if field.kind == BOOL:
        return values.flag(FLAGS.get(str(value).lower(), "" if value is None else value))
    if field.kind == ENUM and isinstance(value, str) and not re.fullmatch("-?[0-9]+", value):
        alike = {number for word, number in field.words.items() if word.lower() == value.lower()}
        if value not in field.words and len(alike) != 1:
            raise ValueError(f"{value!r} is none of {', '.join(field.words)}")
        return field.words[value] if value in field.words else alike.pop()
    if field.form == DURATION and isinstance(value, timedelta):
        value = value // timedelta(microseconds=1) * 1000 + getattr(value, "nanoseconds", 0)
    if isinstance(value, bool) or (isinstance(value, str) and "_" in value):
        raise ValueError(f"{value!r} is no number")
    if field.kind in (DOUBLE, FLOAT):
        return float(value)
    if isinstance(value, float) and abs(value) >= 2 ** 53:
        raise ValueError(f"the float {value} has lost digits")
    digits, scale = (int(value), 0) if re.fullmatch("-?[0-9]{1,20}", str(value)) else values.scaled(value)
    if field.kind == ENUM and digits < 0 and digits not in field.words.values():  # others may be newer than the schema
        raise ValueError(f"{value!r} is the number of none of {', '.join(field.words)}")
    if scale or digits not in (span := RANGES[field.kind]):
        raise ValueError(f"{value!r} is no whole number" + ("" if scale else f" from {span[0]} to {span[-1]}"))
    return digits
