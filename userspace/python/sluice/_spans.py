"""The times and series of a call's rows, with which the cluster calls them loaded (docs/design/coverage.md)."""
import hashlib
import struct

from . import _protobuf as pb

TYPE_BITS, FILTER_BITS = 128, 1024  # these and the keys are as in store/gaps/loaded.c
TIME_TAG, SYMBOL_TAG = 0x21, 0x2a


def time_and_symbol(rest: bytes) -> tuple[int, bytes]:
    if len(rest) > 10 and rest[0] == TIME_TAG and rest[9] == SYMBOL_TAG:
        return int.from_bytes(rest[1:9], "little"), rest[11:11 + rest[10]]
    fields = dict(pb.fields(rest))
    return fields.get(4, 0), fields.get(5, b"")


class Spans:
    def __init__(self) -> None:
        self.times: dict[bytes, tuple[int, int]] = {}  # these two are by Encoded.head
        self.symbols: dict[bytes, set[bytes]] = {}

    def add(self, head: bytes, symbols: list[bytes], first_ns: int, last_ns: int) -> None:
        first, last = self.times.get(head, (first_ns, last_ns))
        self.times[head] = min(first, first_ns), max(last, last_ns)
        self.symbols.setdefault(head, set()).update(symbols)

    def add_row(self, head: bytes, rest: bytes) -> None:
        ns, symbol = time_and_symbol(rest)
        self.add(head, [symbol], ns, ns)

    def encode(self, before_ns: int, is_finished: bool, first_record: int) -> dict[bytes, bytes]:
        """A LoadSpan for each source that has a row before that time."""
        spans, heads = {}, {head: dict(pb.fields(head)) for head in self.times}
        for source in {fields.get(2, b"") for fields in heads.values()}:
            own = [head for head, fields in heads.items() if fields.get(2, b"") == source]
            first_ns, last_ns = min(self.times[head][0] for head in own), max(self.times[head][1] for head in own)
            bits = total = 0
            series = {(heads[head].get(1, 0) % TYPE_BITS, one) for head in own for one in self.symbols[head]}
            for kind, symbol in series:
                digest = hashlib.sha256(bytes([kind]) + symbol).digest()
                total += int.from_bytes(digest[:8], "little")
                for bit in kind, *(TYPE_BITS + n % (FILTER_BITS - TYPE_BITS) for n in struct.unpack("<4H24x", digest)):
                    bits |= 1 << bit
            if first_ns < before_ns:
                spans[source] = (pb.text(1, source) + pb.fixed(2, first_ns) + pb.fixed(3, last_ns)
                                 + pb.text(4, bits.to_bytes(FILTER_BITS // 8, "little")) + pb.fixed(5, total % 2 ** 64)
                                 + pb.number(6, is_finished) + pb.number(8, first_record))
        return spans
