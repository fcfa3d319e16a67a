"""The part of protobuf's wire format that event.proto and wire.proto use.

Writers leave out a field that has its default value. Readers raise ValueError for bytes that are no message.
"""
import array
from collections.abc import Iterator, Sequence
from typing import Any

_BYTES = [bytes([n]) for n in range(256)]
SHORT = _BYTES[:128] + [low + high for high in _BYTES[1:128] for low in _BYTES[128:]]  # the varints below 16384
_CONTINUED = [low + high for high in _BYTES[128:] for low in _BYTES[128:]]  # 14 bits of a longer varint


def varint(n: int) -> bytes:
    if n < 16384:
        return SHORT[n]
    return _CONTINUED[n & 16383] + (SHORT[n >> 14] if n < 1 << 28 else varint(n >> 14))


def number(field: int, value: int) -> bytes:
    return varint(field << 3) + varint(value) if value else b""


def signed(field: int, value: int) -> bytes:
    return number(field, value << 1 ^ value >> 63)


def fixed(field: int, value: int) -> bytes:
    return varint(field << 3 | 1) + value.to_bytes(8, "little") if value else b""


def message(field: int, data: bytes) -> bytes:
    return varint(field << 3 | 2) + varint(len(data)) + data


def text(field: int, value: str | bytes) -> bytes:
    return message(field, value.encode() if isinstance(value, str) else value) if value else b""


def read_varint(data: bytes | bytearray, at: int) -> tuple[int, int]:
    """The value, and the offset after it. Raises IndexError if the data ends before it does."""
    value = 0
    for shift in range(0, 70, 7):
        byte = data[at]
        at += 1
        value |= (byte & 127) << shift
        if byte < 128:
            return value, at
    raise ValueError("a varint is too long")


def split(data: bytes) -> list[tuple[int, bytes]]:
    """The tag of each field, and all bytes of that field."""
    out, at = [], 0
    for _ in fields(data):  # which has checked the message
        tag, end = read_varint(data, at)
        if tag & 7 in (1, 5):
            end += 8 if tag & 7 == 1 else 4
        else:
            value, end = read_varint(data, end)
            end += value if tag & 7 == 2 else 0
        out.append((tag, data[at:end]))
        at = end
    return out


def fields(data: bytes) -> list[tuple[int, Any]]:
    """The numbers and values of a message's fields. A value is an int or bytes."""
    out: list[tuple[int, Any]] = []
    at, end = 0, len(data)
    try:
        while at < end:
            tag, at = (data[at], at + 1) if data[at] < 128 else read_varint(data, at)
            kind = tag & 7
            if kind in (1, 5):
                size = 8 if kind == 1 else 4
                out.append((tag >> 3, int.from_bytes(data[at:at + size], "little")))
                at += size
                continue
            value, at = (data[at], at + 1) if data[at] < 128 else read_varint(data, at)
            if kind == 0:
                out.append((tag >> 3, value))
            elif kind == 2:
                out.append((tag >> 3, data[at:at + value]))
                at += value
            else:
                raise ValueError("a field has an unknown wire type")
    except IndexError:
        at = end + 1
    if at > end:
        raise ValueError("a message is cut off")
    return out


class Fields(Sequence[bytes]):
    """Fields with their tags, without an object for each. `bounds` has each tag's offset, and the end."""

    def __init__(self, data: bytes, bounds: "array.array[int]") -> None:
        self.data, self.bounds = data, bounds

    def __len__(self) -> int:
        return len(self.bounds) - 1

    def __getitem__(self, index: Any) -> Any:
        if isinstance(chosen := range(len(self))[index], int):
            return self.item(self.bounds[chosen], self.bounds[chosen + 1])
        if chosen.step != 1:
            return [self.item(self.bounds[at], self.bounds[at + 1]) for at in chosen]
        return type(self)(self.data, self.bounds[chosen.start:chosen.start + len(chosen) + 1])

    def __iter__(self) -> Iterator[bytes]:
        return map(self.item, self.bounds, self.bounds[1:])

    def item(self, begin: int, end: int) -> bytes:
        return self.data[begin:end]


class Repeated(Fields):
    """The values of a repeated field 1."""

    def item(self, begin: int, end: int) -> bytes:
        return self.data[read_varint(self.data, begin + 1)[1]:end]


def joined(given: Sequence[bytes]) -> bytes:
    return given.data[given.bounds[0]:given.bounds[-1]] if isinstance(given, Fields) else b"".join(given)


def fields_with_repeated(data: bytes) -> list[tuple[int, Any]]:
    """As fields(), but all values of field 1 come as one Repeated."""
    bounds, at, end = array.array("q", [0]), 0, len(data)
    try:
        while at < end and data[at] == 0x0a:
            if (size := data[at + 1]) < 128:
                at += size + 2
            elif data[at + 2] < 128:
                at += size + data[at + 2] * 128 - 125
            else:
                size, at = read_varint(data, at + 1)
                at = min(at + size, end + 1)
            bounds.append(at)
    except IndexError:
        at = end + 1
    if at > end:
        raise ValueError("a message is cut off")
    rest = fields(data[at:])
    if late := [message(1, value) for field, value in rest if field == 1]:  # protobuf allows any order
        return fields_with_repeated(b"".join([data[:at], *late])) + [each for each in rest if each[0] != 1]
    return [(1, Repeated(data, bounds)), *rest] if at else rest


def repeated(found: list[tuple[int, Any]]) -> Sequence[bytes]:
    """The values of field 1, among what fields() or fields_with_repeated() has found."""
    values = [value for field, value in found if field == 1]
    return values[0] if values and isinstance(values[0], Repeated) else values
