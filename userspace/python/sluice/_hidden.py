"""Finds bars that hide each other: a query takes only the last one with a source, symbol, venue and time."""
from collections.abc import Iterable

from . import _protobuf as pb
from ._event import DETAILS, read_event

BAR = DETAILS["bar"]
BAR_HEAD = pb.number(1, BAR.type)
SERIES_FIELDS = [BAR.names.index(name) + 1 for name in ("length_ns", "venue")]
SYMBOL_FIELD, SYMBOL_AT = 5, 11  # its text follows the nine bytes of the time, its own tag and its length
KEPT = 1 << 16


def bar_of(rest: bytes) -> tuple[bytes, bytes]:
    """A key for a bar's length and venue, and all its values."""
    bar = dict(pb.fields(rest)).get(BAR.field, b"")
    return repr([field for field in pb.fields(bar) if field[0] in SERIES_FIELDS]).encode(), bar


def is_revision(head: bytes, earlier: bytes, later: bytes) -> bool:
    """Is the later bar the earlier one after further trades, as a feed repeats it while its period lasts?"""
    a, b = (read_event(head + rest, {}).to_dict() for rest in (earlier, later))
    return bool(a["open"] == b["open"] and a["high"] <= b["high"] and a["low"] >= b["low"]
                and a["volume"] < b["volume"])


class HiddenBars:
    """Compares each bar with the first KEPT ones of the call, and with at least the last KEPT ones."""

    def __init__(self) -> None:
        self.first: dict[bytes, tuple[int, bytes]] = {}
        self.older: dict[bytes, tuple[int, bytes]] = {}
        self.recent = self.first
        self.doubt = self.warning = ""

    def find_or_add(self, key: bytes, row: int, rest: bytes) -> tuple[int, bytes] | None:
        found = self.recent.get(key) or self.older.get(key) or self.first.get(key)
        if not found:
            self.recent[key] = row, rest
            if len(self.recent) == KEPT:
                self.recent, self.older = {}, self.recent
        return found

    def check(self, events: Iterable[tuple[int, bytes, bytes]]) -> None:
        """Takes the number, `head` and `rest` of rows. Only a bar that repeats a symbol and time is decoded."""
        for row, head, rest in events:
            if self.doubt:
                return
            if not head.startswith(BAR_HEAD) or len(rest) < SYMBOL_AT:
                continue
            has_symbol = rest[SYMBOL_AT - 2] >> 3 == SYMBOL_FIELD
            time_and_symbol = rest[:SYMBOL_AT + rest[SYMBOL_AT - 1] if has_symbol else SYMBOL_AT - 2]
            earlier = self.find_or_add(head + time_and_symbol, row, rest)
            if not earlier:
                continue
            series, bar = bar_of(rest)
            if bar_of(earlier[1])[0] != series:
                earlier = self.find_or_add(head + time_and_symbol + series, row, rest)
            if earlier and bar_of(earlier[1])[1] != bar:
                symbol = time_and_symbol[SYMBOL_AT:].decode(errors="replace")
                fact = (f"rows {earlier[0]} and {row} have the same time and the symbol {symbol!r}, but they differ, "
                        "and queries take only the last one")
                self.warning = self.warning or fact
                if not is_revision(head, earlier[1], rest):
                    self.doubt = (f'{fact}. If they are different instruments, give each its own symbol, as with '
                                  'frame["symbol"] += "_" + frame["series"]. Otherwise drop the earlier row')
