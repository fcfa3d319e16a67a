"""Refuses a table that the cluster has in another reading or source, and records the loads of Parquet files.

docs/design/loads.md#the-guard has the rules. A table is judged by its first slice, because it is encoded only once.
"""
import functools
import hashlib
import operator
import os
import shlex
import struct
import time
from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime, timezone
from typing import Any

from . import _protobuf as pb
from ._epochs import Record
from ._errors import AccessError, DataError, Error, LoadRange, RequestError
from ._log import log
from ._network import Cluster, Connection, Patience
from ._rows import Chunk, Rules, source_of

LIVE_NS = 60 * 10 ** 9  # a table of younger rows is part of a live feed
FIRST_SAMPLES, SPREAD_SAMPLES, SAMPLE_BYTES_MAX, SAMPLES_MIN = 8, 14, 500, 3
TRADE_HEAD, CANDIDATES = b"\x08\x01", 512  # how a trade begins; the rows among which its samples are chosen
ROWS_COUNT = 3  # in net/trades/known_rows.h, with the two structs below
COUNT_QUESTION, COUNT_ANSWER = struct.Struct("<BxH12xQQ24xQQ88x"), struct.Struct("<32x256s112xQ")
# The fields of Load in wire.proto.
FILE, BYTES, NAME, OPTIONS, LABEL, RUN, PART, SOURCE, FIRST_EPOCH, FIRST, LAST_EPOCH, LAST, EVENTS, IS_OPEN = (
    1, 2, 4, 5, 6, 15, 16, 18, 19, 20, 21, 22, 23, 24)
LABEL_GIVEN = 0xffffffff00000000  # as in cli/load/reading.h
DIFFERENCES = ("values or ids", "symbols", "times")  # by EarlierReading.Kind


def digest(*parts: bytes) -> int:
    return int.from_bytes(hashlib.sha256(b"".join(parts)).digest()[:8], "little")


def file_digest(path: Any) -> int:
    """As parquet_digest() of `sluice send`."""
    sha = hashlib.sha256()
    with open(path, "rb") as file:
        while piece := file.read(1 << 20):
            sha.update(piece)
    return int.from_bytes(sha.digest()[:8], "little")


def shown(ns: int) -> str:
    return datetime.fromtimestamp(ns / 1e9, timezone.utc).isoformat()


@functools.cache
def warn_unsearched(source: bytes, cause: bytes) -> None:
    log.warning("cannot check whether another source has the trades of %r: %s. keep_both=True skips the check",
                source.decode(), cause.decode())


class Guard:
    """Of one call that sends a table, or rows of the past."""

    def __init__(self, cluster: Cluster, data: Any, rules: Rules) -> None:
        self.cluster, self.rules = cluster, rules
        self.path = os.fspath(data) if isinstance(data, (str, os.PathLike)) else None
        self.rows = 0 if self.path else operator.length_hint(data)  # 0: unknown
        self.load: dict[int, int] = {}  # the digests of a file whose load the cluster records
        self.source = b""
        self.is_checked = False

    def ask(self, source: bytes, question: bytes, is_of_loads: bool = True) -> bytes | None:
        """Returns None if the node takes no such question, or if this sender may not write the source."""
        patience = Patience(self.cluster.events, self.cluster.retry)
        frame = pb.message(12, pb.text(1, source) + pb.text(6, question) + pb.number(7, is_of_loads))
        while True:
            patience.note_attempt()
            connection = None
            try:
                connection = self.cluster.events.first(lambda at: Connection(self.cluster, at))
                try:
                    if not connection.compares_rows:
                        return None
                    connection.send(4, frame)
                    answer = connection.receive(5, self.cluster.timeout)
                finally:
                    connection.close()
                if answer is None:
                    raise TimeoutError(f"no answer within {self.cluster.timeout:g} s")
                return bytes(dict(answer).get(5, b""))
            except (RequestError, AccessError):
                return None
            except OSError as e:
                if connection:
                    self.cluster.events.leave(connection.address)
                patience.wait(e)

    def watch(self, chunks: Iterable[Chunk]) -> Iterator[Chunk]:
        for chunk in chunks:
            if chunk.events and not self.is_checked:
                self.check(chunk.events)
                self.is_checked = True
            yield chunk

    def check(self, events: Sequence[bytes]) -> None:
        self.source, step = source_of(events[0]), max(len(events) // SPREAD_SAMPLES, 1)
        places = sorted({*range(min(FIRST_SAMPLES, len(events))), *range(0, len(events), step)[:SPREAD_SAMPLES],
                         len(events) - 1})
        samples = [pb.fields(events[at])[0][1] for at in places if source_of(events[at]) == self.source]
        is_live = dict(pb.fields(samples[0])).get(4, 0) > time.time_ns() - LIVE_NS
        if self.rules.random_ids or not self.path and (is_live or self.rules.id_suffix or len(samples) < SAMPLES_MIN):
            return
        load = self.describe(samples) if self.path else {}
        question = pb.message(2, pb.fixed(FILE, load.get(FILE, 0))) + b"".join(
            pb.message(3, sample) for sample in samples if len(sample) <= SAMPLE_BYTES_MAX and not self.rules.id_suffix)
        answer = pb.fields(self.ask(self.source, question) or b"")
        loads = [dict(pb.fields(value)) for field, value in answer if field == 1]
        self.refuse_other_reading(load, [each for each in loads if load and each.get(FILE) == load[FILE]], samples)
        if 2 in dict(answer):
            self.refuse_unrecorded(dict(pb.fields(dict(answer)[2])), len(events))
        if not self.rules.keeps_both:
            self.refuse_copy(events)
        if load and dict(answer).get(3):
            self.load = load
            self.save(self.source, {IS_OPEN: True})

    def options(self, samples: list[bytes], source: bytes) -> int:
        """The samples show how this release reads the file. The zone also counts, since it may change later rows."""
        rows = [pb.text(2, source) if tag >> 3 == 2 else value
                for sample in samples for tag, value in pb.split(sample) if tag >> 3 != 3]
        return digest(str(self.rules.zone).encode(), *rows)

    def describe(self, samples: list[bytes]) -> dict[int, int]:
        assert self.path
        given = [self.rules.defaults.get(name, "") for name in ("symbol", "type")]
        return {FILE: file_digest(self.path), NAME: digest(os.fsencode(os.path.basename(self.path))),
                OPTIONS: self.options(samples, self.source),
                LABEL: digest(repr(given).encode()) & LABEL_GIVEN if any(given) else 0, RUN: time.time_ns()}

    def refuse_other_reading(self, own: dict[int, int], loads: list[dict[int, Any]], samples: list[bytes]) -> None:
        """A load with another given symbol or type, or with another source and file name, is one of other data."""
        loads = [each for each in loads
                 if (each[SOURCE] == self.source or each.get(NAME) == own[NAME] and not self.rules.keeps_both)
                 and not (own[LABEL] and each.get(LABEL, 0) & LABEL_GIVEN not in (0, own[LABEL]))]
        repeated = max((each[FIRST] for each in loads if each.get(OPTIONS) == own[OPTIONS] and PART in each), default=0)
        others = []
        for each in loads:
            if each.get(OPTIONS) == own[OPTIONS] or each[LAST] < repeated or self.count(
                    each[SOURCE], each[FIRST], 2 ** 64 - 1 if each.get(IS_OPEN) else each[LAST]) == 0:
                continue
            if each.get(OPTIONS) == self.options(samples, each[SOURCE]):
                log.warning("%s is also in the source %r, and queries without a source count both", self.path,
                            each[SOURCE].decode())
            else:
                others.append([each[field] for field in (SOURCE, FIRST_EPOCH, FIRST, LAST_EPOCH, LAST)])
        if others:
            self.refuse(f"{self.path} was loaded before with another reading: with other arguments, by `sluice send` "
                        "or by an earlier release", others)

    def refuse_copy(self, events: Sequence[bytes]) -> None:
        rows = [pb.fields(each)[0][1] for each in events[::len(events) // CANDIDATES + 1]
                if source_of(each) == self.source]
        trades = [row for row in rows if row.startswith(TRADE_HEAD) and len(row) <= SAMPLE_BYTES_MAX]
        if len(trades) < SAMPLES_MIN:
            return
        samples = b"".join(pb.message(3, each) for each in trades[::len(trades) // SPREAD_SAMPLES + 1])
        answer = dict(pb.fields(self.ask(self.source, samples + pb.number(5, True)) or b""))
        if 5 in answer:
            warn_unsearched(self.source, bytes(answer[5]))
        if 4 in answer:
            other = answer[4].decode()
            raise DataError(f"the source {other!r} has these trades already, so nothing was sent. To keep both, pass "
                            "keep_both=True. To store only the rows that this source lacks, load them from a CSV or "
                            f"Parquet file:\n  {shlex.join(['sluice', 'send', self.path or 'FILE', '--fill', other])}")

    def count(self, source: bytes, first: int, last: int) -> int | None:
        """The visible events in these records, or None in a doubt. A source that this sender may not write has none."""
        answer = self.ask(source, COUNT_QUESTION.pack(ROWS_COUNT, 1, 0, 2 ** 63 - 1, first, last), False)
        error, events = COUNT_ANSWER.unpack(answer) if answer else (b"\0", 0)
        return None if error[0] else events

    def refuse_unrecorded(self, twins: dict[int, Any], rows: int) -> None:
        """The twins' records are named only if they have all rows, since a new generation would double the rest."""
        is_whole = rows == self.rows == self.count(self.source, twins[3], twins[5])
        self.refuse(f"the cluster has these rows in another reading, with other {DIFFERENCES[twins.get(1, 0)]}. For "
                    f"example, the row of {shown(twins[6])} is stored as {twins.get(8, b'').decode()!r} at "
                    f"{shown(twins[7])}", [[self.source, *(twins[field] for field in (2, 3, 4, 5))]] * is_whole)

    def refuse(self, cause: str, ranges: list[list[Any]]) -> None:
        commands = "".join("\n  " + LoadRange(source.decode(), f"{a}-{b}", f"{c}-{d}").command
                           for source, a, b, c, d in ranges)
        generation = int(self.rules.id_suffix[1:] or 1) + 1
        ways = [f"run:{commands}\nThen send all rows with generation={generation}."] * bool(ranges)
        if self.path or not ranges:
            ways.append(f"load {'the file' if self.path else 'all rows from a CSV or Parquet file'}, with the options "
                        f"that they need:\n  sluice send {shlex.quote(self.path or 'FILE')} --source "
                        f"{shlex.quote(self.source.decode())} --replace")
        raise DataError(f"{cause}. Its rows would count twice, so nothing was sent. To keep only this reading, "
                        + "\nOr ".join(ways))

    def save(self, source: bytes, numbers: dict[int, int]) -> None:
        assert self.path
        record = b"".join(pb.fixed(*field) for field in self.load.items()) + pb.text(SOURCE, source) + b"".join(
            pb.number(*field) for field in {BYTES: os.path.getsize(self.path), **numbers}.items())
        self.ask(source, pb.message(1, record))

    def vouch(self, is_finished: bool, first_record: int) -> None:
        """Tells the cluster the times and series of the rows. Those of a live feed are no load."""
        spans = self.rules.spans.encode(time.time_ns() - LIVE_NS, is_finished, first_record) if self.rules.spans else {}
        try:
            for source, span in spans.items():
                self.ask(source, pb.message(10, span))
        except (Error, OSError) as e:
            log.warning("the cluster has not recorded this load, so coverage does not know it: %s", e)

    def finish(self, ranges: dict[bytes, tuple[Record, Record]], events: int, is_complete: bool) -> None:
        """Records where the file is stored. The rows have their receipts, so a failure here is only logged."""
        try:
            for source, (first, last) in ranges.items() if self.load else ():
                self.save(source, {PART: 1, FIRST_EPOCH: first[0], FIRST: first[1], LAST_EPOCH: last[0], LAST: last[1],
                                   EVENTS: events if len(ranges) == 1 else 0, IS_OPEN: not is_complete})
            if self.load and is_complete and self.source not in ranges:
                self.save(self.source, {})
        except (Error, OSError) as e:
            log.warning("the cluster has not recorded the end of the load of %s: %s", self.path, e)
