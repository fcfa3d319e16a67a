"""parquet_reader.py - reads the Parquet files that Sluice writes, from the format's specification and without any code
of Sluice or Arrow. It checks the sizes, checksums, counts and bounds that a file states against its values.

A decimal becomes a Decimal, a time its microseconds, a struct a dict, and a map a list of pairs.
"""
import ctypes
import math
import struct
import zlib
from decimal import Decimal
from typing import NamedTuple

zstd = ctypes.CDLL("libzstd.so.1")
zstd.ZSTD_decompress.argtypes = (ctypes.c_char_p, ctypes.c_size_t, ctypes.c_char_p, ctypes.c_size_t)
zstd.ZSTD_decompress.restype = ctypes.c_size_t
BOOLEAN, INT32, INT64, FLOAT, DOUBLE, BYTE_ARRAY, FIXED = 0, 1, 2, 4, 5, 6, 7
UINT_64 = 14
REQUIRED, OPTIONAL, REPEATED = range(3)


class Table(NamedTuple):
    types: dict[str, str]  # in the order of the columns, with Iceberg's names
    columns: dict[str, list]
    ids: dict[str, int]  # of each field that has one, by its path
    groups: int

    def rows(self):
        return [dict(zip(self.columns, row)) for row in zip(*self.columns.values())]


class Cursor:
    def __init__(self, data, at=0):
        self.data, self.at = data, at

    def take(self, n):
        self.at += n
        assert self.at <= len(self.data), "the data end too soon"
        return self.data[self.at - n:self.at]

    def varint(self):
        value = shift = 0
        while (byte := self.take(1)[0]) & 0x80:
            value, shift = value | (byte & 0x7f) << shift, shift + 7
        return value | byte << shift

    def thrift(self, kind=12):
        """A value of Thrift's compact protocol. A struct is a dict by field number."""
        if kind in (1, 2):
            return kind == 1
        if kind == 3:
            return self.take(1)[0]
        if kind in (5, 6):
            n = self.varint()
            return n >> 1 ^ -(n & 1)
        if kind == 8:
            return self.take(self.varint())
        if kind == 9:
            head = self.take(1)[0]
            return [self.thrift(head & 15) for _ in range(head >> 4 if head >> 4 < 15 else self.varint())]
        assert kind == 12, kind
        fields, number = {}, 0
        while head := self.take(1)[0]:
            number = number + (head >> 4) if head >> 4 else self.thrift(5)
            fields[number] = self.thrift(head & 15)
        return fields

    def hybrid(self, bits, n):
        numbers = []
        while len(numbers) < n:
            head = self.varint()
            if head & 1:
                for _ in range(head >> 1):
                    group = int.from_bytes(self.take(bits), "little")
                    numbers += [group >> i * bits & (1 << bits) - 1 for i in range(8)]
            else:
                numbers += [int.from_bytes(self.take((bits + 7) // 8), "little")] * (head >> 1)
        assert len(numbers) - n < 8 and self.at == len(self.data), "there are more numbers than values"
        return numbers[:n]

    def levels(self, highest, n):
        if highest == 0:
            return [0] * n
        return Cursor(self.take(int.from_bytes(self.take(4), "little"))).hybrid(highest.bit_length(), n)

    def plain(self, element, n):
        if element[1] == BOOLEAN:
            bits = self.take((n + 7) // 8)
            values = [bool(bits[i // 8] >> i % 8 & 1) for i in range(n)]
        elif element[1] == BYTE_ARRAY:
            values = [self.take(int.from_bytes(self.take(4), "little")) for _ in range(n)]
        elif element[1] == FIXED:
            values = [int.from_bytes(self.take(element[2]), "big", signed=True) for _ in range(n)]
        else:
            code = "Q" if element.get(6) == UINT_64 else {INT32: "i", INT64: "q", FLOAT: "f", DOUBLE: "d"}[element[1]]
            layout = struct.Struct("<%d%s" % (n, code))
            values = list(layout.unpack(self.take(layout.size)))
        assert self.at == len(self.data), "the page has more than its values"
        return values


def type_of(element):
    """The logical type and the converted one must agree."""
    said = element.get(1), element.get(6), element.get(10)
    if said == (FIXED, 5, {5: {1: element.get(7), 2: element.get(8)}}) and element[2] == {20: 9, 38: 16}[element[8]]:
        return "decimal(%d,%d)" % (element[8], element[7])
    known = {"boolean": (BOOLEAN, None, None), "int": (INT32, None, None), "long": (INT64, None, None),
             "timestamptz": (INT64, 10, {8: {1: True, 2: {2: {}}}}), "string": (BYTE_ARRAY, 0, {1: {}}),
             "binary": (BYTE_ARRAY, None, None), "list": (None, 3, {3: {}}), "map": (None, 1, {2: {}}),
             "float": (FLOAT, None, None), "double": (DOUBLE, None, None), "struct": (None, None, None),
             "unsigned": (INT64, UINT_64, {10: {1: 64, 2: False}})}
    return next(name for name, wanted in known.items() if said == wanted)


def check_statistics(element, statistics, values, nulls, may_be_old):
    assert statistics[3] == nulls, "the number of nulls"
    nans = sum(map(math.isnan, values)) if element[1] in (FLOAT, DOUBLE) else None
    assert statistics.get(9, nans if may_be_old else None) == nans, "the number of NaNs"
    if not values or nans or element[1] == BYTE_ARRAY and max(len(min(values)), len(max(values))) > 128:
        assert 5 not in statistics and 6 not in statistics
        return
    bounds = [statistics[6], statistics[5]]
    if element[1] != BYTE_ARRAY:
        bounds = [Cursor(bound).plain(element, 1)[0] for bound in bounds]
    assert bounds == [min(values), max(values)], "the bounds of " + element[4].decode()
    if element[1] in (FLOAT, DOUBLE):
        assert all(bound != 0 or math.copysign(1, bound) == sign
                   for bound, sign in zip(bounds, (-1, 1))), "a zero's sign"


def read_chunk(file, meta, path, may_be_old):
    """The repetition levels, the definition levels, and a value or None for each of them."""
    element, begin = path[-1], file.at
    repeats, defines = sum(e[3] == REPEATED for e in path), sum(e[3] != REQUIRED for e in path)
    assert (meta[1], meta[3], meta[4]) == (element[1], [e[4] for e in path], 6) and begin == meta.get(11, meta[9])
    repetition, definition, values, dictionary, plain_bytes = [], [], [], [], 0
    while file.at < begin + meta[7]:
        at, header = file.at, file.thrift()
        plain_bytes += file.at - at + header[2]
        packed, room = file.take(header[3]), ctypes.create_string_buffer(header[2])
        assert zlib.crc32(packed) == header[4] & 0xffffffff
        assert zstd.ZSTD_decompress(room, header[2], packed, len(packed)) == header[2]
        page = Cursor(room.raw)
        if header[1] == 2:
            dictionary = page.plain(element, header[7][1])
            assert file.at == meta[9]
            continue
        n, encoding = header[5][1], header[5][2]
        repetition += page.levels(repeats, n)
        definition += page.levels(defines, n)
        assert repetition[-n] == 0 and encoding in meta[2] and encoding == (8 if dictionary else 0)
        present = definition[-n:].count(defines)
        values += ([dictionary[i] for i in page.hybrid(page.take(1)[0], present)] if dictionary
                   else page.plain(element, present))
    assert (file.at - begin, plain_bytes, len(definition)) == (meta[7], meta[6], meta[5])
    check_statistics(element, meta[12], values, len(definition) - len(values), may_be_old)
    if element[1] == FIXED:
        values = [Decimal("%de-%d" % (v, element[7])) for v in values]
    elif type_of(element) == "string":
        values = [v.decode() for v in values]
    rest = iter(values)
    return repetition, definition, [next(rest) if d == defines else None for d in definition]


def cut(chunks, repeats):
    """Cuts the chunks before each value whose repetition level is at most `repeats`."""
    def pieces(chunk):
        starts = [i for i, (repeated, _, _) in enumerate(chunk) if repeated <= repeats]
        return [chunk[a:b] for a, b in zip(starts, [*starts[1:], None])]
    return zip(*map(pieces, chunks), strict=True)


def join(paths, chunks, depth=0):
    """One value of the element at this depth, from what each of its leaves has of it."""
    above, element = paths[0][:depth + 1], paths[0][depth]

    def reaches(level):
        [answer] = {chunk[0][1] >= level for chunk in chunks}
        assert answer or all(len(chunk) == 1 for chunk in chunks)
        return answer

    defines = sum(e[3] != REQUIRED for e in above)
    if not reaches(defines):
        return None
    if 5 not in element:
        [[(_, _, value)]] = chunks
        return value
    if element.get(6) is not None:
        repeats = sum(e[3] == REPEATED for e in above) + 1
        entries = [join(paths, entry, depth + 1) for entry in cut(chunks, repeats)] if reaches(defines + 1) else []
        return [e["element"] if type_of(element) == "list" else (e["key"], e["value"]) for e in entries]
    fields = {}
    for path, chunk in zip(paths, chunks):
        fields.setdefault(path[depth + 1][4].decode(), []).append((path, chunk))
    return {name: join(*zip(*leaves), depth + 1) for name, leaves in fields.items()}


def paths_of(elements, above=()):
    """The paths to the leaves below the next element of the schema."""
    path = (*above, next(elements))
    return [p for _ in range(path[-1][5]) for p in paths_of(elements, path)] if 5 in path[-1] else [path]


def notes(data: bytes) -> dict[str, str]:
    """The key-value metadata of the footer."""
    footer = Cursor(data, len(data) - 8 - int.from_bytes(data[-8:-4], "little")).thrift()
    return {pair[1].decode(): pair[2].decode() for pair in footer.get(5, [])}


def read(data, may_be_old=False):
    """A file that release 0.9 may have written need not count its NaNs."""
    assert len(data) >= 12 and data[:4] == data[-4:] == b"PAR1", "it is no whole Parquet file"
    end = len(data) - 8 - int.from_bytes(data[-8:-4], "little")
    footer = Cursor(data, end).thrift()
    elements = iter(footer[2][1:])
    fields = [paths_of(elements) for _ in range(footer[2][0][5])]
    leaves = [path for paths in fields for path in paths]
    assert next(elements, None) is None and footer[7] == [{1: {}}] * len(leaves)
    types = {paths[0][0][4].decode(): type_of(paths[0][0]) for paths in fields}
    ids = {".".join(e[4].decode() for e in path[:i + 1]): path[i][9]
           for path in leaves for i in range(len(path)) if 9 in path[i]}
    columns = {name: [] for name in types}
    file = Cursor(data, 4)
    for group in footer[4]:
        metas, begin = (chunk[3] for chunk in group[1]), file.at
        for name, paths in zip(types, fields):
            chunks = [read_chunk(file, next(metas), path, may_be_old) for path in paths]
            is_flat = len(paths[0]) == 1
            rows = chunks[0][2] if is_flat else [join(paths, row) for row in cut([list(zip(*c)) for c in chunks], 0)]
            assert len(rows) == group[3]
            columns[name] += rows
        assert (group[5], group[6]) == (begin, file.at - begin)
    assert file.at == end and footer[3] == sum(group[3] for group in footer[4])
    return Table(types, columns, ids, len(footer[4]))
