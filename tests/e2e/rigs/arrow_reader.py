"""arrow_reader.py - reads an Arrow IPC stream as parquet_reader.py reads Parquet. Times have nanoseconds.

Like Arrow's own readers, it accepts a stream that ends between two messages.
"""
import struct
from decimal import Decimal

from parquet_reader import Cursor, Table

NUMBERS = {"int": "i", "long": "q", "timestamptz": "q", "unsigned": "Q", "float": "f", "double": "d"}


class Flat:
    """A table in a FlatBuffer."""

    def __init__(self, data, reference):
        self.data = data
        self.at = reference + self.read("I", reference)
        vtable = self.at - self.read("i", self.at)
        self.fields = [self.read("H", at) for at in range(vtable + 4, vtable + self.read("H", vtable), 2)]

    def read(self, form, at):
        assert at % struct.calcsize(form) == 0, "a number is not aligned"
        return struct.unpack_from("<" + form, self.data, at)[0]

    def number(self, field, form):
        return self.read(form, self.at + self.fields[field])

    def table(self, field):
        return Flat(self.data, self.at + self.fields[field])

    def vector(self, field, width):
        """The places of its entries."""
        at = self.at + self.fields[field] + self.number(field, "I")
        return range(at + 4, at + 4 + width * self.read("I", at), width)

    def tables(self, field):
        return [Flat(self.data, at) for at in self.vector(field, 4)]

    def pairs(self, field):
        return iter([(self.read("q", at), self.read("q", at + 8)) for at in self.vector(field, 16)])

    def text(self, field):
        places = self.vector(field, 1)
        assert self.data[places.stop] == 0
        return self.data[places.start:places.stop].decode()


def type_of(field):
    kind, detail = field.number(2, "B"), field.table(3)
    if kind == 2:
        return {(32, 1): "int", (64, 1): "long", (64, 0): "unsigned"}[detail.number(0, "i"), detail.number(1, "B")]
    if kind == 3:
        return {1: "float", 2: "double"}[detail.number(0, "h")]
    if kind == 7:
        assert detail.number(2, "i") == 128
        return "decimal(%d,%d)" % (detail.number(0, "i"), detail.number(1, "i"))
    if kind == 10:
        assert (detail.number(0, "h"), detail.text(1)) == (3, "UTC")
    return {4: "binary", 5: "string", 6: "boolean", 10: "timestamptz", 12: "list", 13: "struct", 17: "map"}[kind]


def bits_of(data, n):
    return [bool(data[i // 8] >> i % 8 & 1) for i in range(n)]


def read_array(field, nodes, buffers):
    kind, (n, nulls), valid = type_of(field), next(nodes), next(buffers)
    valid = bits_of(valid, n) if valid else [True] * n
    assert valid.count(False) == nulls and (field.number(1, "B") or not nulls)
    if kind == "struct":
        children = {child.text(0): read_array(child, nodes, buffers) for child in field.tables(5)}
        values = [dict(zip(children, row)) for row in zip(*children.values(), strict=True)]
    elif kind == "boolean":
        values = bits_of(next(buffers), n)
    elif kind.startswith("decimal"):
        data, scale = next(buffers), field.table(3).number(1, "i")
        values = [Decimal("%de-%d" % (int.from_bytes(data[at:at + 16], "little", signed=True), scale))
                  for at in range(0, len(data), 16)]
    elif kind in NUMBERS:
        values = struct.unpack("<%d%s" % (n, NUMBERS[kind]), next(buffers))
    else:
        offsets = struct.unpack("<%di" % (n + 1), next(buffers))
        whole = next(buffers) if kind in ("string", "binary") else read_array(field.tables(5)[0], nodes, buffers)
        assert list(offsets) == sorted(offsets) and (offsets[0], offsets[-1]) == (0, len(whole))
        values = [whole[a:b] for a, b in zip(offsets, offsets[1:])]
        if kind in ("string", "map"):
            values = [v.decode() if kind == "string" else [(e["key"], e["value"]) for e in v] for v in values]
    return [v if there else None for v, there in zip(values, valid, strict=True)]


def messages(data):
    stream = Cursor(data)
    while stream.at < len(data):
        marker, length = struct.unpack("<iI", stream.take(8))
        assert marker == -1 and length % 8 == 0
        if length == 0:
            assert stream.at == len(data), "bytes follow the end"
            return
        message = Flat(stream.take(length), 0)
        assert message.number(0, "h") == 4
        yield message.number(1, "B"), message.table(2), stream.take(message.number(3, "q")), message


def notes(data: bytes) -> dict[str, str]:
    """The custom metadata of the last message."""
    last = list(messages(data))[-1][3]
    return {pair.text(0): pair.text(1) for pair in last.tables(4)} if len(last.fields) > 4 else {}


def read(data):
    (kind, schema, *_), *batches = messages(data)
    assert kind == 1
    fields = schema.tables(1)
    columns = {field.text(0): [] for field in fields}
    for kind, batch, body, _ in batches:
        places = list(batch.pairs(2))
        assert kind == 3 and all(at % 8 == 0 and at + n <= len(body) for at, n in places)
        nodes, buffers = batch.pairs(1), (body[at:at + n] for at, n in places)
        for field, values in zip(fields, columns.values()):
            more = read_array(field, nodes, buffers)
            assert len(more) == batch.number(0, "q")
            values += more
        assert next(nodes, None) is None and next(buffers, None) is None
    return Table({field.text(0): type_of(field) for field in fields}, columns, {}, len(batches))
