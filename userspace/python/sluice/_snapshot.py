"""The log at one position, as tables that DuckDB and Polars scan (docs/design/sql.md)."""
import functools
import re
from collections.abc import Iterator, Mapping
from typing import Any, Protocol

import numpy as np
import pyarrow as pa

from . import _pushdown as pushdown, _tables, _values as values
from ._answer import Answer, settings_of
from ._client import AFTER_ALL_EVENTS, JSON_NAMES, Client, dated, log_position
from ._errors import IncompleteError, RequestError
from ._pushdown import Narrowing

BUILT_IN = {"trades": "trade", "quotes": "quote", "bars": "bar", "books": "orderbook"}
ADJUSTED = {"adjusted_bars": "bars", "adjusted_trades": "trades"}
OPTIONS = "source as_of time_zone decimals actions_until barrier max_lag_s allow_stale timeout scan_max".split()
LEFT_OUT = {"type", "cancels", "corrects", "raw"}  # the same in all rows, or only needed to send an event again
# A pattern sees the same values of these fields as their columns have.
PLAIN = ("id price size bid_price bid_size ask_price ask_size open high low close volume trades length_ns venue "
         "bid_venue ask_venue currency conditions aggressor trade_id sequence is_snapshot session").split()
DAY_NS, HOUR_NS, MINUTE_NS = 86400 * 10 ** 9, 3600 * 10 ** 9, 60 * 10 ** 9
# Besides the full hours, in minutes of UTC: docs/reference/market-data.md#dates-of-stored-bars
EASTERN_MIDNIGHTS = [615, 675, 810, 870, 915, 1050, 1095, 1110, 1170, 1230]


class Table(Protocol):
    schema: Any

    def read(self, columns: list[str], narrowing: Narrowing) -> Iterator[Any]:
        """Batches with these columns, and at least the rows that the narrowing allows."""


class Snapshot:
    """Reads the cluster's settings and its position at once, and events only when a table is scanned."""

    def __init__(self, client: Client, options: Mapping[str, Any]) -> None:
        self.client = client
        self.options = {name: value for name, value in options.items() if value is not None}
        if unknown := self.options.keys() - set(OPTIONS):
            raise RequestError(f"{min(unknown)} is no option of the tables, which take {', '.join(OPTIONS)}")
        as_of = self.options.get("as_of") or log_position(client, self.options)
        self.settings = settings_of(client._cluster)
        chosen = self.options.get("time_zone") or self.settings["time.zone"]
        self.has_zone, self.zone_name = bool(chosen), zone_name(str(chosen or "UTC"))
        self.zone = values.zone(self.zone_name)
        self.options["as_of"] = dated(str(as_of), self.zone) if re.search("^now$| ago$", str(as_of)) else as_of
        own = [key.removeprefix("type.") for key, number in self.settings.items() if key.startswith("type.") and number]
        self.types = {name: "_" * (kind in own) + kind for name, kind in BUILT_IN.items()}
        self.types |= {"own_" * (kind in (*BUILT_IN, "coverage")) + kind: kind for kind in own}

    def table_names(self) -> list[str]:
        return [*self.types, "coverage", *(ADJUSTED if "corporate_action" in self.types else ())]

    def table(self, name: str) -> Table:
        from ._actions import AdjustedEvents
        if name in self.types:
            return Events(self, self.types[name])
        if name == "coverage":
            return Coverage(self)
        return AdjustedEvents(Events(self, self.types[ADJUSTED[name]]))

    def for_queries(self) -> dict[str, Any]:
        return {name: value for name, value in self.options.items() if name != "actions_until"}

    def pinned(self, answer: Answer) -> Answer:
        """A query of this cluster sees the log at the snapshot's position, unless it has its own."""
        is_ours = answer._cluster.http.addresses == self.client._cluster.http.addresses
        return answer._as_of(self.options["as_of"], "time_zone" in self.options) if is_ours else answer

    def dates(self, times: Any, lengths_ns: Any = None) -> Any:
        """The days of times in the snapshot's zone. A stored bar of a day or more has the date that queries give it."""
        zoned = times.cast(pa.timestamp("ns", self.zone_name))
        dates = zoned.cast(pa.date32())
        if lengths_ns is None:
            return dates
        days, clock = np.divmod(times.cast(pa.int64()).to_numpy(), DAY_NS)
        is_foreign = ((lengths_ns.fill_null(0).to_numpy() >= DAY_NS)
                      & (zoned.cast(pa.time64("ns")).cast(pa.int64()).to_numpy() != 0))
        is_eastern = (clock >= 10 * HOUR_NS) & ((clock % HOUR_NS == 0)
                                                | np.isin(clock, np.array(EASTERN_MIDNIGHTS) * MINUTE_NS))
        out = np.where(is_foreign & (clock < 10 * HOUR_NS) & (clock % (15 * MINUTE_NS) == 0), days,
                       dates.cast(pa.int32()).to_numpy())
        if (doubtful := is_foreign & is_eastern).any() and self.settings["bars.date"] != "timestamp":
            if self.settings["bars.date"] != "midnight":
                raise RequestError(f"the daily bar of {times[int(doubtful.argmax())]} has two possible dates: give its "
                                   "market's time_zone, or choose with `sluice config set bars.date`")
            out = np.where(doubtful, days + (clock > 10 * HOUR_NS), out)
        return pa.array(out.astype(np.int32)).cast(pa.date32())


def zone_name(given: str) -> str:
    """DuckDB knows only the names of the tz database, whose fixed zones have the opposite sign."""
    if parts := re.fullmatch(r"([+-])(0\d|1[0-2]):?00", given):
        return f"Etc/GMT{-int(parts[1] + parts[2]):+}"
    if getattr(values.zone(given), "key", None) != given:
        raise RequestError(f"the tables need a named time zone, and not {given!r}: give one like "
                           'time_zone="Asia/Kolkata"')
    return given


class Events:
    """The events of one type that stand. The fields of a type's own message are columns, too."""

    def __init__(self, snapshot: Snapshot, kind: str) -> None:
        self.snapshot, self.kind = snapshot, kind
        self.built_in = next((name for name in BUILT_IN if snapshot.types[name] == kind), None)
        answer = snapshot.client.query(type=kind, start=AFTER_ALL_EVENTS, as_sent=True, allow_stale=True,
                                       decimals=snapshot.options.get("decimals"))
        fields = [field for field in answer._columns() if field.name not in LEFT_OUT]
        message = next((field for field in fields if field.name == kind and pa.types.is_struct(field.type)), None)
        fields = [fields[0], pa.field("date", pa.date32()), *(field for field in fields[1:] if field is not message)]
        self.asked = {field.name: field.name for field in fields}  # a column's name in a query
        self.plain = {field.name: (JSON_NAMES.get(field.name, field.name), field.type) for field in fields
                      if field.name in PLAIN}
        if snapshot.options.get("decimals", 18) != 18:  # the filter sees rounded numbers, and a pattern would not
            self.plain = {name: pair for name, pair in self.plain.items() if not pa.types.is_decimal(pair[1])}
        after_id = list(self.asked).index("id") + 1
        for at, field in enumerate(message.type if message else (), after_id):
            name = field.name
            while name.lower() in {*map(str.lower, self.asked), "time_ns"}:
                name = f"{kind}_{name}"
            self.asked[name] = f"{kind}.{field.name}"
            fields.insert(at, field.with_name(name))
            self.plain |= {path: (self.asked[name] + path.removeprefix(name), of)
                           for path, of in pushdown.leaves([fields[at]])}
        self.schema = pa.schema([(field.name, field.type) for field in fields])

    def read(self, columns: list[str], narrowing: Narrowing) -> Iterator[Any]:
        options, is_bars = self.snapshot.for_queries(), self.built_in == "bars"
        narrowed = pushdown.arguments(narrowing, self.plain, self.snapshot.zone, spare_days=2 * is_bars,
                                      may_name_sources=self.built_in != "trades" and "source" not in options)
        if narrowed is None:
            return
        for_date = ["time", "length_ns"][:1 + is_bars]
        asked = [name for column in columns for name in (for_date if column == "date" else [self.asked[column]])]
        ask = functools.partial(self.batches, {**options, **narrowed, "columns": list(dict.fromkeys(asked))})
        try:
            batches = ask()
        except RequestError:  # a pattern can be too long, or name a value that its field never has
            if not narrowed["where"]:
                raise
            batches = ask(where=None)
        for batch in batches:
            yield pa.record_batch([self.snapshot.dates(*map(batch.column, for_date)) if column == "date"
                                   else batch.column(self.asked[column]) for column in columns], columns)

    def batches(self, arguments: dict[str, Any], **changes: Any) -> Iterator[Any]:
        """Returns when the node has accepted the query."""
        answer = self.snapshot.client.query(type=self.kind, **arguments | changes)
        if "decimals" in arguments:
            batches = answer._batches(True, begins_empty=True)
        elif "vwap" in arguments["columns"]:
            batches = map(_tables.for_stream, answer._batches(True, begins_empty=True))
        else:
            batches = with_nine_decimals(answer)
        next(batches)
        return batches


class Coverage:
    """The days that have events or lack some. No filter is pushed down, because a range would add empty days."""
    TIME = pa.timestamp("us", "UTC")
    schema = pa.schema({**dict.fromkeys(("source", "type", "symbol"), pa.string()), "day": pa.date32(),
                        "events": pa.int64(), "first": TIME, "last": TIME, "state": pa.string(),
                        "reason": pa.string(), "begins": TIME, "ends": TIME})

    def __init__(self, snapshot: Snapshot) -> None:
        self.snapshot = snapshot

    def read(self, columns: list[str], narrowing: Narrowing) -> Iterator[Any]:
        for batch in self.snapshot.client.coverage(columns=columns, **self.snapshot.for_queries())._batches(True):
            yield pa.record_batch([batch[name].cast(self.schema.field(name).type, safe=False) for name in columns],
                                  columns)


def with_nine_decimals(answer: Answer) -> Iterator[Any]:
    """As for_stream(), but faster: by default, the node writes 9 decimals, and fails rather than round."""
    answer._target = answer._target.replace("decimals=18&", "", 1)
    try:
        yield from answer._batches(True, begins_empty=True)
    except IncompleteError as e:
        if e._broke_off:
            e.args = (f"{e}. Or a number has more than 9 decimals, which needs decimals=18, or decimals=9 to round",)
        raise


class Rows:
    """A user's table or an Answer, which no filter narrows. A small Answer is read once, a large one for each scan."""
    KEPT_BYTES_MAX = 256 << 20

    def __init__(self, given: Any) -> None:
        self.answer = given if isinstance(given, Answer) else None
        self.kept: list[Any] | None = []
        reader = given._stream() if self.answer else arrow_table(given).to_reader(1 << 17)
        self.schema = reader.schema
        size = 0
        for batch in reader:
            size += batch.nbytes
            if self.answer and size > self.KEPT_BYTES_MAX:
                self.kept = None
                break
            self.kept.append(batch)

    def read(self, columns: list[str], narrowing: Narrowing) -> Iterator[Any]:
        batches = self.answer._stream() if self.answer and self.kept is None else self.kept or []
        return (batch.select(columns) for batch in batches)


def arrow_table(given: Any) -> Any:
    """Categories and views become plain texts, which all of Arrow's comparisons take."""
    if hasattr(type(given), "collect_schema"):
        given = given.lazy().collect().to_arrow()
    try:
        table = pa.table(given)
    except (TypeError, ValueError) as e:
        raise RequestError(f"a {type(given).__name__} cannot be a table of a statement: {e}") from None
    kinds = [kind.value_type if pa.types.is_dictionary(kind) else kind for kind in table.schema.types]
    return table.cast(pa.schema(zip(table.schema.names, [pa.large_string() if str(kind) == "string_view" else kind
                                                         for kind in kinds])))
