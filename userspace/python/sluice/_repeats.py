"""Finds the duplicates of a call that may be none: rows that equal those of another call, and bars that a later
revision hides. docs/design/coverage.md has the rules, which call_rows.c and cli/load/repeats.c follow, too.
"""
import itertools
import re
import struct
import warnings
from collections.abc import Callable, Iterable
from typing import Any

from . import _protobuf as pb
from ._errors import DataError, RepeatWarning
from ._event import DETAILS
from ._hidden import BAR, SERIES_FIELDS
from ._log import log
from ._parts import ID_DISTANCE
from ._rows import Rules

TRADE = DETAILS["trade"]
TRADE_ID_FIELDS = [TRADE.names.index(name) + 1 for name in ("trade_id", "cancels")]
# In an Exception of wire.proto: the reason DUPLICATE, and the index of the original's record.
ORIGINAL = re.compile(rb"(?s)\x10\x64\x1a.\x08([\x80-\xff]*.)")
DUPLICATE, ROWS_SHOWN, BARS_WAITING = 100, 20, 16000
# In net/trades/known_rows.h:
ROWS_FIND_REVISED, ROW_DIFFERS, ROWS_MAX, SYMBOLS_MAX, SYMBOL_BYTES = 5, 1, 500, 32, 81
QUESTION, ROW, ANSWER, VERDICT = map(struct.Struct, ("<BBH12x2592s", "<QQQ", "<32x256s112x", "<14xBx"))

BarKey = tuple[bytes, bytes, int, tuple[Any, ...]]  # source, symbol, time, and length and venue


def type_of(event: bytes) -> int:
    """For a field of an EventBatch, whose type comes first."""
    return event[pb.read_varint(event, 1)[1] + 1]


def is_bar(event: bytes) -> bool:
    return type_of(event) == BAR.type


class Repeats:
    """Follows the receipts of one call."""

    def __init__(self, rules: Rules, may_be_retry: bool = False) -> None:
        self.rules = rules
        self.part = rules.parts.calls if rules.parts else 0
        self.rows: list[int] = []  # the duplicates that may be new events
        self.has_trades = False
        self.is_repeat = rules.overlaps  # the call is known to overlap an earlier one
        self.last = -2, 0  # the number and the time of the last of `rows`
        self.seen = -2  # the number of the last row; batches without duplicates are left out
        self.trade_ns = 0  # of the last trade, if that is among `rows`
        self.bars: dict[BarKey, tuple[int, int]] = {}  # duplicates, with the places of their originals
        self.revised: set[BarKey] = set()
        self.first_try = Repeats(rules) if may_be_retry else None  # follows the receipts that a first try had

    def add_retried(self, rows: Iterable[tuple[int, bytes]], receipt: list[tuple[int, Any]]) -> None:
        """Takes a batch of duplicates. A first try has stored its new rows in one record, after all other originals."""
        if self.first_try and not self.first_try.is_repeat:
            found = ORIGINAL.findall(b"".join([value for field, value in receipt if field == 11]))
            records = [pb.read_varint(each, 0)[0] for each in found] if len(set(found)) > 1 else []
            own = max(records, default=0)
            for (row, event), record in zip(rows, records):
                self.first_try.add(row, event, {2: DUPLICATE} if record < own and not is_bar(event) else None, False)

    def add(self, row: int, event: bytes, exception: dict[int, Any] | None, is_resent: bool) -> None:
        """Takes a stored row, and the exception of its receipt if it is a duplicate."""
        if abs(row - self.seen) != 1:  # the rows between may have had new trades
            self.trade_ns = 0
        self.seen = row
        if is_bar(event):
            if exception or self.bars or self.revised:
                self.add_bar(dict(pb.fields(pb.fields(event)[0][1])), exception)
        elif exception and not (self.is_repeat or is_resent):
            fields = dict(pb.fields(pb.fields(event)[0][1]))
            key, ns = fields[3][:20], fields.get(4, 0)
            trade = dict(pb.fields(fields.get(TRADE.field, b"")))
            self.is_repeat = (not self.is_computed(key)
                              or any(trade.get(field) not in (None, b"", b"0") for field in TRADE_ID_FIELDS)
                              or (abs(row - self.last[0]) == 1 and ns != self.last[1])
                              or (fields[1] == TRADE.type and self.trade_ns not in (0, ns)))
            self.rows.append(row)
            self.has_trades |= fields[1] == TRADE.type
            self.last = row, ns
            self.trade_ns = ns if fields[1] == TRADE.type else self.trade_ns
        elif self.trade_ns and type_of(event) == TRADE.type:  # new quotes do not part repeated trades
            self.trade_ns = 0

    def is_computed(self, key: bytes) -> bool:
        """Takes the beginning of an id. A long call may have forgotten its first ones, which leaves their form."""
        recent, older = self.rules.recent, self.rules.older
        return bool(re.match(b"[0-9a-f]{20}", key)) and (len(older) >= ID_DISTANCE or key in recent or key in older)

    def add_bar(self, fields: dict[int, Any], exception: dict[int, Any] | None) -> None:
        """A later row of the call decides in place of an earlier one of the same bar."""
        bar = dict(pb.fields(fields.get(BAR.field, b"")))
        key = fields[2], fields.get(5, b""), fields.get(4, 0), tuple(map(bar.get, SERIES_FIELDS))
        self.revised.discard(key)
        self.bars.pop(key, None)
        if exception:
            first = dict(pb.fields(exception.get(3, b"")))
            self.bars[key] = first.get(1, 0), first.get(2, 0)

    def ask(self, ask: Callable[[bytes, bytes, bool], bytes | None]) -> None:
        """Asks the node about the waiting bars. Takes Guard.ask()."""
        bars, self.bars = self.bars, {}
        for source, group in itertools.groupby(sorted(bars, key=lambda key: key[:3]), lambda key: key[0]):
            while keys := sorted(itertools.islice(group, ROWS_MAX), key=lambda key: (key[2], bars[key])):
                symbols = {key[1] for key in keys}
                named = [] if len(symbols) > SYMBOLS_MAX or b"" in symbols else list(symbols)
                answer = ask(source, QUESTION.pack(ROWS_FIND_REVISED, len(named), len(keys), b"".join(
                    symbol.ljust(SYMBOL_BYTES, b"\0") for symbol in named)) + b"".join(
                        ROW.pack(key[2], *bars[key]) for key in keys), False)
                if not answer or ANSWER.unpack_from(answer)[0][0]:
                    return log.warning("the node cannot say whether later revisions hide the repeated bars")
                self.revised.update(key for key, (state,) in zip(keys, VERDICT.iter_unpack(answer[ANSWER.size:]))
                                    if state == ROW_DIFFERS)

    def judge(self, has_new: bool, may_raise: bool) -> None:
        """Ends the call. Without new rows, it is most likely a retry, which must not fail."""
        seen = self.first_try if self.first_try and self.is_repeat and not has_new else self
        parts, rows, seen.rows = self.rules.parts, sorted(seen.rows), []
        doubts, is_grave = [], bool(self.revised)
        if self.revised:
            doubts.append(f"{len(self.revised):,} of these bars did not take effect: they were stored before, and "
                          "queries show later revisions with other values. To restore the values of this call, send "
                          f"its bars with generation={int(self.rules.id_suffix[1:] or 1) + 1}")
        if rows and not seen.is_repeat and not (parts and parts.calls == self.part > 0):
            is_grave |= has_new and self.has_trades
            doubts.append(f"the rows {rows[:ROWS_SHOWN]}{' and more' * (len(rows) > ROWS_SHOWN)} have no id and equal "
                          "stored ones, so they were not stored. If they are events of their own, send all calls again "
                          "from the first, with one new ids=sluice.Parts() for all, or send only these rows with "
                          'ids="random". ids="content" says that they are duplicates')
        if is_grave and may_raise:
            raise DataError("\n".join(doubts) + ". The other rows are stored" * has_new)
        for doubt in doubts:
            warnings.warn(doubt, RepeatWarning, 5)
