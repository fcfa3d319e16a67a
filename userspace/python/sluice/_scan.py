"""Finds the fields of many protobuf messages at once, with numpy. Each step reads one field of every message."""
from collections.abc import Mapping
from typing import Any, NamedTuple

import numpy as np
import pyarrow as pa

from . import _protobuf as pb

Array = Any  # of Arrow or of numpy
NUMBER, FIXED, BYTES, FIXED32 = 0, 1, 2, 5  # protobuf's wire types
FEW = 48  # for fewer messages, a step of numpy takes longer than a loop does
PADDING = bytes(32)  # a step reads a tag and a value before it looks for the message's end
TAG_OF_OTHERS = 128  # Sluice's own fields have lower tags


class Field(NamedTuple):
    """One field of each message: its number or the length of its bytes, and where these begin. Both are 0 if absent."""
    value: Array
    at: Array

    @property
    def given(self) -> Array:
        return self.at > 0

    def only(self, rows: Array) -> "Field":
        return Field(self.value * rows, self.at * rows)


def array_of(kind: Any, numbers: Array, valid: Array, children: list[Array] | None = None) -> Array:
    bits = None if valid.all() else pa.py_buffer(np.packbits(valid, bitorder="little"))
    return pa.Array.from_buffers(kind, len(valid), [bits, pa.py_buffer(numbers)], children=children)


class Source:
    """The bytes that the messages are in."""

    def __init__(self, parts: list[memoryview]) -> None:
        self.data = b"".join([*parts, PADDING])
        self.bytes: Array = np.frombuffer(self.data, np.uint8)
        self.words: Array = np.ndarray(len(self.data) - 7, "<u8", self.data, strides=(1,))  # one at every byte

    def varints(self, at: Array, unless: Array = False) -> tuple[Array, Array]:
        """The values, and the offsets after them."""
        first = self.bytes[at]
        values, at, longer = (first & 127).astype(np.uint64), at + 1, np.flatnonzero((first > 127) > unless)
        for shift in range(7, 70, 7):
            if len(longer) == 0:
                break
            more = self.bytes[at[longer]]
            values[longer] |= (more & 127).astype(np.uint64) << np.uint64(shift)
            at[longer] += 1
            longer = longer[more > 127]
        return values, at

    def step(self, at: Array) -> tuple[Array, Array, Array, Array]:
        """The tags of the fields at these offsets, their values, where their bytes begin, and where they end."""
        tags, at = self.varints(at)
        kinds = tags.astype(np.uint8) & 7
        values, after = self.varints(at, unless=kinds & 1)
        ends = after + np.minimum(values, np.uint64(len(self.data))).astype(np.int64) * (kinds == BYTES)
        if len(rest := np.flatnonzero(kinds & 5)):  # neither a number nor bytes
            values[rest] = self.words[at[rest]]
            ends[rest] = at[rest] + np.where(kinds[rest] == FIXED, 8,
                                             np.where(kinds[rest] == FIXED32, 4, len(self.data)))
        return tags, values, after, ends

    def walk(self, row: int, at: int, end: int, found: list[int]) -> bool:
        """Appends the row and what step() gives, for the rest of one message. Returns False if that is broken."""
        data = self.data
        try:
            while at < end:
                tag, at = (data[at], at + 1) if data[at] < 128 else pb.read_varint(data, at)
                if tag & 7 in (FIXED, FIXED32):
                    value, size = int.from_bytes(data[at:at + 8], "little"), 8 if tag & 7 == FIXED else 4
                else:
                    value, at = (data[at], at + 1) if data[at] < 128 else pb.read_varint(data, at)
                    size = value if tag & 7 == BYTES else 0 if tag & 7 == NUMBER else end
                if at + size > end:
                    return False
                found += row, min(tag, TAG_OF_OTHERS), value & 2 ** 64 - 1, at
                at += size
        except ValueError:
            return False
        return True

    def cells(self, field: Field, valid: Array) -> Array:
        """The bytes of a field as a column. Arrow takes them from an array that has the gaps between them, too."""
        offsets = np.zeros(2 * np.count_nonzero(valid) + 1, np.int64)
        offsets[1::2] = field.at[valid]
        offsets[2::2] = offsets[1::2] + field.value[valid].astype(np.int64)
        np.maximum.accumulate(offsets, out=offsets)  # an absent field is empty, at the end of the one before
        parts = pa.Array.from_buffers(pa.large_binary(), len(offsets) - 1,
                                      [None, pa.py_buffer(offsets), pa.py_buffer(self.data)])
        return parts.take(array_of(pa.int64(), 2 * np.cumsum(valid, dtype=np.int64) - 1, valid)).cast(pa.binary())

    def hex(self, field: Field, valid: Array) -> Array:
        """As cells(), with two digits for each byte."""
        bits, offsets, data = self.cells(field, valid).buffers()
        doubled = 2 * np.frombuffer(offsets, np.int32, len(valid) + 1)
        return pa.Array.from_buffers(pa.binary(), len(valid),
                                     [bits, pa.py_buffer(doubled), pa.py_buffer(memoryview(data).hex().encode())])


class Messages:
    """The messages in a field, a row each. `layout` has the names and wire types of their fields from 1 on.

    `fields` has those that occur in some row, and the last one of a row counts. `has_others` marks the rows with
    fields that the layout lacks, and `is_broken` those that are no message.
    """

    def __init__(self, source: Source, field: Field, layout: Mapping[str, int]) -> None:
        n = len(field.at)
        self.absent, self.is_broken = Field(np.zeros(n, np.uint64), np.zeros(n, np.int64)), np.zeros(n, bool)
        self.numbers = {name: number for number, name in enumerate(layout, 1)}
        self.rows, tags, self.values, self.at = self.scan(source, field)
        number_of_tag = np.zeros(TAG_OF_OTHERS + 1, np.intp)  # 0 for the others
        for name, number in self.numbers.items():
            number_of_tag[number << 3 | layout[name]] = number
        self.found = number_of_tag[np.minimum(tags, np.uint64(TAG_OF_OTHERS)).astype(np.intp)]
        values, at = np.zeros((len(layout) + 1, n), np.uint64), np.zeros((len(layout) + 1, n), np.int64)
        places = self.found * n + self.rows
        values.ravel()[places], at.ravel()[places] = self.values, self.at
        self.has_others = at[0] > 0
        self.fields = {name: Field(values[number], at[number]) for name, number in self.numbers.items()
                       if at[number].any()}

    def scan(self, source: Source, field: Field) -> list[Array]:
        """The row, tag, value and offset of every field. Those of one row are in their order."""
        rows = np.flatnonzero(field.value)
        at, steps = field.at[rows], []
        end = at + field.value[rows].astype(np.int64)
        while len(rows) >= FEW:
            tags, values, begins, at = source.step(at)
            step = rows, tags, values, begins
            if (is_broken := at > end).any():
                self.is_broken[rows[is_broken]] = True
            steps.append([part[~is_broken] for part in step] if is_broken.any() else list(step))
            if not (goes_on := at < end).all():
                rows, at, end = rows[goes_on], at[goes_on], end[goes_on]
        found: list[int] = []
        for row, begin, last in zip(rows.tolist(), at.tolist(), end.tolist()):
            self.is_broken[row] = not source.walk(row, begin, last, found)
        rows, tags, values, at = np.array(found, np.uint64).reshape(-1, 4).T
        steps.append([rows.astype(np.int64), tags, values, at.astype(np.int64)])
        return [np.concatenate(parts) for parts in zip(*steps)]

    def __getitem__(self, name: str) -> Field:
        return self.fields.get(name, self.absent)

    def repeated(self, name: str) -> tuple[Array, Field]:
        """Every occurrence of a field, in order, and the row of each."""
        chosen = np.flatnonzero(self.found == self.numbers[name])
        chosen = chosen[np.argsort(self.rows[chosen], kind="stable")]
        return self.rows[chosen], Field(self.values[chosen], self.at[chosen])
