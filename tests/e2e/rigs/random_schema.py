"""Seeded random .proto texts and messages, and the values that Google's protobuf library reads from them.

    rng = random.Random(SEED)
    firm = Proto(random_proto(rng))                  # schema_rig.py
    number = firm.register(node, "thing", MESSAGE)
    message = random_message(rng, firm[MESSAGE])
    expect_equal(comparable(row["thing"]), comparable(in_columns(message, is_arrow=False)), "the row")
"""
import base64
import datetime
import functools
import json
import math
import random
import struct
from collections.abc import Callable
from decimal import Decimal
from typing import Any

from google.protobuf.descriptor import FieldDescriptor as Field
from google.protobuf.descriptor_pb2 import FileDescriptorProto

MESSAGE = "firm.M0"
TIMESTAMP = "google.protobuf.Timestamp"
KEYS = ["int32", "int64", "uint32", "uint64", "sint32", "sint64", "fixed32", "fixed64", "sfixed32", "sfixed64", "bool",
        "string"]
DURATION = "google.protobuf.Duration"
WRAPPERS = ["google.protobuf.%sValue" % kind
            for kind in ("Double", "Float", "Int64", "UInt64", "Int32", "UInt32", "Bool", "String", "Bytes")]
SCALARS = [*KEYS, "double", "float", "bytes", "Color", TIMESTAMP]
TEXT_DEFAULTS = ['""', '"ACC1"', r'"größe \"a\"\n\\"', '"%s"' % ("long " * 15)]
REAL_DEFAULTS = ["0.1", "-0.0", "187.25", "-1e-30", "inf", "-inf", "nan"]
DEFAULTS = {"string": TEXT_DEFAULTS, "bytes": [*TEXT_DEFAULTS, r'"\0001\377\t\'?"'], "double": REAL_DEFAULTS,
            "float": REAL_DEFAULTS, "bool": ["true", "false"], "Color": ["NONE", "GREEN", "BELOW"]}
DEPTH_MAX, BODY_BYTES_MAX = 8, 16384
SECONDS_MIN, SECONDS_MAX = -62135596800, 253402300799
RANGES = {Field.CPPTYPE_INT32: (-2**31, 2**31 - 1), Field.CPPTYPE_INT64: (-2**63, 2**63 - 1),
          Field.CPPTYPE_UINT32: (0, 2**32 - 1), Field.CPPTYPE_UINT64: (0, 2**64 - 1)}
REALS = [0.0, -0.0, 0.1, 187.25, -1e-30, 3e38, 1e-45, math.inf, -math.inf, math.nan]
TEXTS = ["", "a", "ACC1", "desk.7", 'a "b", c\n\\', "=1+1", "größe €😀", "sixteen bytes ok", "long " * 30]


def random_default(rng: random.Random, kind: str) -> str:
    if kind in DEFAULTS:
        return rng.choice(DEFAULTS[kind])
    bits = int(kind[-2:])
    return str(rng.choice([0, 7, 2**bits - 1] if kind[0] in "uf" else [0, -7, -2**(bits - 1), 2**(bits - 1) - 1]))


def random_proto(rng: random.Random, fields: int = 40, is_proto2: bool = False) -> str:
    """A file whose MESSAGE has about so many fields, counting those within its messages."""
    messages: list[str] = []

    def add_message(depth: int, room: int) -> str:
        place = len(messages)
        lines: list[str] = []
        messages.append("")
        numbers = rng.sample([*range(1, max(room, 20) + 1), 2047, 2048, 2**29 - 1], room)
        members: list[str] = []
        while room > 0:
            number = numbers.pop()
            label = rng.choice(["", "", "", "optional", "oneof", "repeated", "repeated", "map"])
            label = "" if label == "map" and depth + 1 > DEPTH_MAX else label
            label = "optional" if label == "" and is_proto2 else label
            inner_depth = depth + 1 + (label == "map")
            inner = rng.randint(1, room) if inner_depth <= DEPTH_MAX and rng.random() < 0.25 else 0
            kind = add_message(inner_depth, inner) if inner else rng.choice(
                SCALARS if rng.random() < 0.75 else [DURATION, DURATION, *WRAPPERS])
            room -= 1 + inner + 2 * (label == "map")
            kind = "map<%s, %s>" % (rng.choice(KEYS), kind) if label == "map" else kind
            option = " [packed = false]" if label == "repeated" and rng.random() < 0.3 else ""
            if is_proto2 and label in ("optional", "oneof") and not inner and "." not in kind and rng.random() < 0.7:
                option = " [default = %s]" % random_default(rng, kind)
            line = "%s %s f%d = %d%s;" % (label * (label in ("optional", "repeated")), kind, number, number, option)
            (members if label == "oneof" else lines).append(line)
        lines += ["oneof choice { %s }" % " ".join(members)] if members else []
        messages[place] = "message M%d {\n  %s\n}\n" % (place, "\n  ".join(line.strip() for line in lines))
        return "M%d" % place

    add_message(1, fields)
    return ('syntax = "proto%d";\npackage firm;\n' % (3 - is_proto2) +
            "".join('import "google/protobuf/%s.proto";\n' % name for name in ("timestamp", "duration", "wrappers")) +
            "enum Color { NONE = 0; RED = 1; GREEN = 2; FAR = 1000; BELOW = -1; }\n" + "".join(messages))


def is_map(field: Any) -> bool:
    return field.message_type is not None and field.message_type.GetOptions().map_entry


@functools.cache
def is_of_proto2(field: Any) -> bool:
    return FileDescriptorProto.FromString(field.file.serialized_pb).syntax != "proto3"


def is_single(field: Any) -> bool:
    """Is one value of the field a scalar, or one of Google's messages that Sluice reads as a scalar?"""
    return field.message_type is None or field.message_type.full_name in (TIMESTAMP, DURATION, *WRAPPERS)


def random_scalar(rng: random.Random, field: Any, is_plain: bool) -> Any:
    if field.cpp_type in RANGES:
        low, high = RANGES[field.cpp_type]
        return rng.choice([0, 1, low, high, high // 2 + 1, rng.randint(max(low, -300), 300), rng.randint(low, high)])
    if field.enum_type is not None:
        known = [value.number for value in field.enum_type.values]
        is_open = not is_plain and not is_of_proto2(field)
        return rng.choice([7, -5]) if is_open and rng.random() < 0.03 else rng.choice(known)
    if field.type in (Field.TYPE_DOUBLE, Field.TYPE_FLOAT):
        return rng.choice(REALS) if rng.random() < 0.3 else round(rng.uniform(-1000, 1000), rng.choice([2, 15]))
    if field.type == Field.TYPE_BYTES:
        return rng.randbytes(rng.choice([0, 1, 3, 20]))
    return rng.random() < 0.5 if field.type == Field.TYPE_BOOL else rng.choice([*TEXTS, "t%d" % rng.randrange(1000)])


def fill(rng: random.Random, message: Any, is_plain: bool, entries_max: int) -> None:
    message.SetInParent()
    if message.DESCRIPTOR.full_name == TIMESTAMP:
        near = [0, -1, rng.randint(-2**31, 2**32), rng.randint(1_700_000_000, 1_800_000_000)]
        far = [SECONDS_MIN, SECONDS_MAX, 2**63 // 10**9, -2**63 // 10**9]
        message.seconds = rng.choice(far if not is_plain and rng.random() < 0.05 else near)
        message.nanos = rng.choice([0, 1000, 999_999_999, rng.randrange(10**9)])
        return
    if message.DESCRIPTOR.full_name == DURATION:
        ns = rng.choice([0, 1, -1, 10**9, 2**63 - 1, -2**63, rng.randint(-10**10, 10**10)])
        message.seconds, message.nanos = (part if ns >= 0 else -part for part in divmod(abs(ns), 10**9))
        return
    for field in message.DESCRIPTOR.fields:
        if rng.random() < 0.25:
            continue
        to = getattr(message, field.name)
        if is_map(field):
            key, value = field.message_type.fields
            for _ in range(rng.randint(0, entries_max)):
                if value.message_type is not None:
                    fill(rng, to[random_scalar(rng, key, is_plain)], is_plain, entries_max)
                else:
                    to[random_scalar(rng, key, is_plain)] = random_scalar(rng, value, is_plain)
        elif field.label == Field.LABEL_REPEATED:
            for _ in range(rng.randint(0, entries_max)):
                if field.message_type is not None:
                    fill(rng, to.add(), is_plain, entries_max)
                else:
                    to.append(random_scalar(rng, field, is_plain))
        elif field.message_type is not None:
            fill(rng, to, is_plain, entries_max)
        else:
            setattr(message, field.name, random_scalar(rng, field, is_plain))


def random_message(rng: random.Random, kind: Any, is_plain: bool = False) -> Any:
    """A message of any class that fits into a body, as Google's library reads it back. A plain one has no unknown enum
    value, and no time that 64 bits of nanoseconds cannot hold."""
    for entries_max in (3, 2, 1, 0):
        message = kind()
        fill(rng, message, is_plain, entries_max)
        if message.ByteSize() <= BODY_BYTES_MAX:
            return kind.FromString(message.SerializeToString(deterministic=True))
    raise ValueError("the message is too large even without lists")


class Time(int):
    """Nanoseconds since 1970."""


class Digits(str):
    """The value of an enum that has no name."""


def values(message: Any) -> dict[str, Any]:
    """Each field by its name, in the order of the numbers. One without a value is None, a map is a dict, a Timestamp is
    a Time, a Duration its nanoseconds, a wrapper its value, and an enum is its name, or else its digits."""
    def single(field: Any, value: Any) -> Any:
        if field.enum_type is not None:
            known = field.enum_type.values_by_number.get(value)
            return known.name if known else Digits(value)
        if field.message_type is None:
            return value
        if field.message_type.full_name in WRAPPERS:
            return value.value
        if field.message_type.full_name == DURATION:
            return value.seconds * 10**9 + value.nanos
        return Time(value.seconds * 10**9 + value.nanos) if field.message_type.full_name == TIMESTAMP else values(value)

    def whole(field: Any) -> Any:
        value = getattr(message, field.name)
        if is_map(field):
            return Map((key, single(field.message_type.fields[1], value[key])) for key in value)
        if field.label == Field.LABEL_REPEATED:
            return [single(field, entry) for entry in value]
        has_presence = field.message_type is not None or field.containing_oneof is not None or (
            is_of_proto2(field) and not field.has_default_value)
        return None if has_presence and not message.HasField(field.name) else single(field, value)

    return {field.name: whole(field) for field in sorted(message.DESCRIPTOR.fields, key=lambda f: f.number)}


class Map(dict[Any, Any]):
    """The value of a map, unlike that of a message."""


def scalars(value: Any) -> list[Any]:
    """All single values within one of values(), without the keys of maps."""
    inner = value.values() if isinstance(value, dict) else value
    return [one for entry in inner for one in scalars(entry)] if isinstance(value, (dict, list)) else [value]


def with_times(value: Any, convert: Callable[[int], Any]) -> Any:
    """One of values(), with each time converted."""
    if isinstance(value, dict):
        return type(value)((key, with_times(inner, convert)) for key, inner in value.items())
    if isinstance(value, list):
        return [with_times(entry, convert) for entry in value]
    return convert(value) if isinstance(value, Time) else value


def in_64_bits(ns: int) -> int | None:
    return int(ns) if -2**63 <= ns < 2**63 else None


def in_columns(message: Any, is_arrow: bool) -> Any:
    """The struct of a message. Its times are numbers: nanoseconds in Arrow, and in Parquet microseconds with X_ns."""
    def with_ns(descriptor: Any, value: dict[str, Any]) -> None:
        for field in descriptor.fields:
            inner, kind = value[field.name], field.message_type.fields[1] if is_map(field) else field
            entries = inner.values() if is_map(field) else inner if isinstance(inner, list) else [inner]
            if not is_single(kind):
                for entry in (entry for entry in entries if entry):
                    with_ns(kind.message_type, entry)
            elif kind.message_type and kind.message_type.full_name == TIMESTAMP and field.label != Field.LABEL_REPEATED:
                value[field.name + "_ns"] = None if inner is None else in_64_bits(inner)

    whole = values(message)
    if is_arrow:
        return with_times(whole, in_64_bits)
    with_ns(message.DESCRIPTOR, whole)
    return with_times(whole, lambda ns: ns // 1000)


def shortest(x: float, is_float: bool) -> Any:
    if not math.isfinite(x):
        return "NaN" if math.isnan(x) else "Infinity" if x > 0 else "-Infinity"
    texts = ("%.*g" % (digits, x) for digits in range(6 if is_float else 15, 18))
    return Decimal(next(t for t in texts if (struct.unpack("f", struct.pack("f", float(t)))[0] if is_float
                                             else float(t)) == x))


def as_json(value: Any, of: Any, is_entry: bool = False) -> Any:
    """One of values() as the JSON of Sluice has it. `of` is its field, or its message."""
    if getattr(of, "label", 0) == Field.LABEL_REPEATED and not is_entry:
        if is_map(of):
            return {key if isinstance(key, str) else json.dumps(key): as_json(inner, of.message_type.fields[1])
                    for key, inner in value.items()}
        return [as_json(entry, of, True) for entry in value]
    if isinstance(value, dict):
        fields = getattr(of, "message_type", of).fields_by_name
        return {name: as_json(inner, fields[name]) for name, inner in value.items() if inner is not None}
    if isinstance(value, Time):
        second = datetime.datetime(1970, 1, 1) + datetime.timedelta(seconds=value // 10**9)
        return "%s.%09dZ" % (second.isoformat(), value % 10**9)
    if isinstance(value, float):
        return shortest(value, (of.message_type.fields[0] if of.message_type else of).type == Field.TYPE_FLOAT)
    return base64.b64encode(value).decode() if isinstance(value, bytes) else value


def comparable(value: Any) -> Any:
    """A form in which NaN equals NaN, the two zeros differ, and a map may be a dict or a list of pairs in any order."""
    if isinstance(value, list) and value and isinstance(value[0], tuple):
        assert len(dict(value)) == len(value), "a key is there twice"
        value = dict(value)
    if isinstance(value, dict):
        return {key: comparable(inner) for key, inner in value.items()} or []
    if isinstance(value, list):
        return [comparable(entry) for entry in value]
    return value.hex() if isinstance(value, float) else int(value) if isinstance(value, Decimal) else value
