"""Stores splits, dividends and renames as events, and adjusts rows by them (docs/design/sql.md#corporate-actions)."""
import collections
import copy
import io
import math
import os
import pathlib
import re
import time
import warnings
from collections.abc import Iterable, Iterator, Mapping
from datetime import date, datetime, timedelta
from typing import Any, NamedTuple

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from . import _pushdown as pushdown, _tables, _values as values
from ._answer import Answer
from ._client import Client
from ._errors import BarWarning, DataError, RequestError, SendResult
from ._messages import FLAGS, plain_name
from ._pushdown import Allowed, Narrowing
from ._records import read_records
from ._snapshot import DAY_NS, OPTIONS, Events, Snapshot, arrow_table

TYPE = "corporate_action"  # proto/corporate_action.proto
FIELDS = "split", "dividend", "reference_price", "old_symbol", "is_listing"
UNREGISTERED = f"the cluster has no corporate actions: an admin registers their type with `sluice schema set {TYPE}`"
PRICES = "price", "bid_price", "ask_price", "open", "high", "low", "close", "vwap"
SIZES = "size", "bid_size", "ask_size", "volume"
WAYS = {True: "all", "all": "all", "splits": "splits", "renames": "renames"}
UNADJUSTABLE = "limit", "after", "fill", "count", "group_by", "follow", "offsets", "times_file"
CLOSE_DAYS_MAX = 10  # so long before its ex-date, a dividend looks for a close
ENDED = re.compile(r".+ before \d{4}-\d\d-\d\d")  # the name of a security whose ticker another one has taken
DAY_0 = date(1970, 1, 1)

Actions = dict[tuple[str, int], dict[str, Any]]  # the fields by the symbol and the ex-date, in days since 1970


def day_of(given: Any) -> int:
    """Takes a date, a time at midnight, or their texts."""
    if not (parts := re.fullmatch(r"(\d{4})-?(\d\d)-?(\d\d)([T ]00:00(:00(\.0+)?)?(Z|[+-][\d:]+)?)?", str(given))):
        raise ValueError(f"{given!r} is no date like 2020-08-31")
    return (date(*map(int, parts.groups()[:3])) - DAY_0).days


def checked(action: Mapping[str, Any]) -> Mapping[str, Any]:
    for name in "split", "reference_price":
        if not 0 < action.get(name, 1) < math.inf:
            raise ValueError(f"{name} must be above 0")
    if not -math.inf < action.get("dividend", 0) < action.get("reference_price", math.inf):
        raise ValueError("the dividend must be below its reference price")
    return action


# --- sending ---------------------------------------------------------------------------------------------------------

def read_actions(data: Any) -> Actions:
    if isinstance(data, (str, os.PathLike)):
        data = [row for _, row in read_records(io.BytesIO(pathlib.Path(data).read_bytes())).rows]
    known = {plain_name(name): name for name in ("symbol", "ex_date", *FIELDS)}
    readers: dict[str, Any] = {"old_symbol": lambda cell: values.symbol(cell).decode(),
                               "is_listing": lambda cell: values.flag(FLAGS.get(str(cell).lower(), cell))}
    actions: Actions = {}
    for number, row in enumerate(data if isinstance(data, list) else arrow_table(data).to_pylist()):
        try:
            if unknown := [name for name in row if plain_name(name) not in known and name[:8] != "__index_"]:
                raise ValueError(f"the column {unknown[0]!r} is none of {', '.join(known.values())}")
            cells = {known.get(plain_name(name)): cell for name, cell in row.items() if not values.is_missing(cell)}
            action = {name: readers.get(name, float)(cells[name]) for name in FIELDS if name in cells}
            if not {"symbol", "ex_date"} <= cells.keys() or not action.keys() - {"reference_price"}:
                raise ValueError("it needs symbol, ex_date, and one of split, dividend, old_symbol and is_listing")
            before = actions.setdefault((values.symbol(cells["symbol"]).decode(), day_of(cells["ex_date"])), {})
            if twice := before.keys() & action.keys():
                raise ValueError(f"its symbol has a second {min(twice)} on that day: combine them in one row")
            before |= checked(before | action)
        except (ValueError, TypeError) as e:
            raise ValueError(f"row {number}: {e}") from None
    return actions


def send(client: Client, data: Any, source: str, **options: Any) -> SendResult:
    try:
        actions = read_actions(data)
    except ValueError as e:
        raise DataError(str(e)) from None
    client._cluster.asked_schemas.pop(TYPE, None)  # it may have been registered just now
    if not client._cluster.fresh_schema(True, TYPE):
        raise RequestError(UNREGISTERED)
    options = {"history": True, "ids": "content", **options}
    now_ns = time.time_ns()  # a node takes no time of the future
    result = client.send([{"time": min(day * DAY_NS + DAY_NS // 2, now_ns), "symbol": symbol,
                           "ex_date": str(DAY_0 + timedelta(day)), **action}
                          for (symbol, day), action in actions.items()],
                         type=TYPE, source=source, **options)
    if result.duplicates:
        stored = stored_actions(Snapshot(client, {"time_zone": "UTC"}))
        for (symbol, day), action in actions.items():
            if not action.items() <= stored.get((symbol, day), {}).items():
                raise DataError(f"the action of {symbol} on {DAY_0 + timedelta(day)} was sent before, and has been "
                                "changed or withdrawn since: send it with a higher `generation`, such as 2")
    return result


# --- histories -------------------------------------------------------------------------------------------------------

def stored_actions(snapshot: Snapshot, until: float = math.inf, **narrowed: Any) -> Actions:
    """Of several values for one field, symbol and day, the one that was stored last counts, whatever its source."""
    if TYPE not in snapshot.types:
        raise RequestError(UNREGISTERED)
    options: dict[str, Any] = {**snapshot.for_queries(), "source": None, "scan_max": None, **narrowed}
    table = snapshot.client.query(type=TYPE, columns=["symbol", "log_position", TYPE], **options).to_arrow()
    actions: Actions = {}
    for row in table.sort_by("log_position").select(["symbol", TYPE]).to_pylist():
        try:
            action = {name: value for name, value in (row[TYPE] or {}).items() if name in FIELDS and value is not None}
            if (day := day_of((row[TYPE] or {}).get("ex_date"))) <= until:
                actions.setdefault((row["symbol"], day), {}).update(action)
        except ValueError as e:
            raise DataError(f"a corporate action of {row['symbol']} is wrong, so withdraw it: {e}") from None
    return actions


class Period(NamedTuple):
    """What holds for a ticker's rows from one of its actions to the next."""
    name: str
    price: float = 1.0
    size: float = 1.0
    doubt: str = ""  # why the rows cannot be adjusted


class History:
    """The periods of all tickers that renames connect with the wanted symbols. None stands for all symbols."""

    def __init__(self, snapshot: Snapshot, wanted: Iterable[str] | None, way: str) -> None:
        self.snapshot, self.way, self.wanted = snapshot, way, None if wanted is None else set(wanted)
        try:
            until = day_of(snapshot.options.get("actions_until") or datetime.now(snapshot.zone).date())
        except ValueError as e:
            raise RequestError(f"actions_until: {e}") from None
        related = None if self.wanted is None else self.related(self.wanted, until)
        self.actions = stored_actions(snapshot, until, symbol=self.listed(related))
        self.closes = self.find_closes() if way == "all" else {}
        self.periods: dict[str, list[tuple[int, Period]]] = collections.defaultdict(list)  # by their first days
        self.ended: set[str] = set()
        self.told: set[str] = set()
        self.go_back()
        self.tickers = None if self.wanted is None else self.wanted - self.ended | {
            ticker for ticker, periods in self.periods.items() if any(p.name in self.wanted for _, p in periods)}
        self.known = pa.array(list(self.periods), pa.string())
        self.flat = [period for periods in self.periods.values() for _, period in periods]
        self.keys = np.array([at << 32 | day for at, periods in enumerate(self.periods.values()) for day, _ in periods],
                             np.int64)
        self.names = pa.array([period.name for period in self.flat], pa.string())
        self.factors = np.array([period[1:3] for period in self.flat] + [(1.0, 1.0)])  # the last: without actions

    @staticmethod
    def listed(symbols: Iterable[str] | None) -> list[str] | None:
        return pushdown.names(Allowed(among=frozenset(symbols or ())), pushdown.SYMBOLS_MAX, pushdown.SYMBOL_BYTES_MAX)

    def related(self, wanted: set[str], until: int) -> set[str]:
        renames = stored_actions(self.snapshot, until, where={TYPE: {"old_symbol": [{"exists": True}]}})
        pairs = [{new, action["old_symbol"]} for (new, _), action in renames.items()]
        found = {name if not ENDED.fullmatch(name) else name.rpartition(" before ")[0] for name in wanted}
        while more := {symbol for pair in pairs if pair & found for symbol in pair} - found:
            found |= more
        return found

    def find_closes(self) -> dict[tuple[str, int], float]:
        """The daily closes that dividends without a reference price may need, by the ticker and the day."""
        needs = [(action.get("old_symbol") or symbol, day) for (symbol, day), action in self.actions.items()
                 if action.get("dividend") and "reference_price" not in action]
        if not needs:
            return {}
        days, snapshot = [day for _, day in needs], self.snapshot
        options = snapshot.for_queries() | {"time_zone": snapshot.zone_name, "decimals": None}
        table = snapshot.client.bars(self.listed(ticker for ticker, _ in needs), "1d", columns="time,symbol,close",
                                     start=DAY_0 + timedelta(min(days) - CLOSE_DAYS_MAX),
                                     end=DAY_0 + timedelta(max(days)), **options).to_arrow(exact=False)
        dates = snapshot.dates(table["time"].combine_chunks(), pa.repeat(DAY_NS, len(table))).cast(pa.int32())
        return dict(zip(zip(table["symbol"].to_pylist(), dates.to_pylist()), table["close"].to_pylist()))

    def before(self, after: Period, symbol: str, day: int) -> Period:
        """The period that ends with this day's split and dividend."""
        action = self.actions[symbol, day]
        ticker, dividend = action.get("old_symbol") or symbol, action.get("dividend", 0) * (self.way == "all")
        closes = (self.closes.get((ticker, day - back)) for back in range(1, CLOSE_DAYS_MAX + 1))
        close = action.get("reference_price") or next(filter(None, closes), None)
        try:
            if dividend and close is None:
                raise ValueError("its dividend has no reference_price, and the days before have no close. Send that "
                                 "price, or leave the action out with actions_until")
            split = checked({**action, "dividend": dividend, "reference_price": close or 1}).get("split", 1)
        except ValueError as e:
            return after._replace(doubt=f"the action of {symbol} on {DAY_0 + timedelta(day)} cannot be applied: {e}")
        return after._replace(price=after.price * (1 - dividend / (close or 1)) / split, size=after.size * split)

    def go_back(self) -> None:
        """Goes from the last ex-date to the first. All renames of a day happen at once, so two tickers can swap."""
        by_day = collections.defaultdict(list)
        for symbol, day in self.actions:
            by_day[day].append(symbol)
        now: dict[str, Period] = {}
        taken = set()  # the tickers that a security has taken on this day or later
        for day in sorted(by_day, reverse=True):
            earlier, renamed = {}, {}
            for symbol in by_day[day]:
                action = self.actions[symbol, day]
                earlier[symbol] = period = self.before(now.get(symbol, Period(symbol)), symbol, day)
                if (old := action.get("old_symbol") or symbol) != symbol:
                    doubt = f"{old} has two new symbols on {DAY_0 + timedelta(day)}" if old in renamed else period.doubt
                    renamed[old] = period._replace(doubt=doubt)
                if old != symbol or action.get("is_listing"):
                    earlier[symbol] = Period(f"{symbol} before {DAY_0 + timedelta(day)}")
                    self.ended.add(earlier[symbol].name)
                    taken.add(symbol)
            for old in (renamed.keys() - taken) & (self.wanted or set()):
                warnings.warn(f"the rows of {old} before {DAY_0 + timedelta(day)} are left out, because it was "
                              f"renamed: ask for {renamed[old].name!r}, or give actions_until", BarWarning)
            for ticker, period in (earlier | renamed).items():
                self.periods[ticker].append((day, now.get(ticker, Period(ticker))))
                now[ticker] = period
        for ticker, period in now.items():
            self.periods[ticker] = [(0, period), *reversed(self.periods[ticker])]

    def adjusted(self, batch: Any, dates: Any) -> Any:
        """Gives rows their securities' last symbols, and leaves out those of other securities."""
        tickers = batch.column("symbol")
        places = pc.index_in(tickers, self.known).fill_null(-1).to_numpy().astype(np.int64)
        at = np.searchsorted(self.keys, places << 32 | dates.cast(pa.int32()).to_numpy(), "right") - 1
        names = pc.coalesce(self.names.take(pa.array(at, mask=at < 0)), tickers)
        for period in (self.flat[each] for each in np.unique(at[at >= 0])):
            if period.doubt and (self.wanted is None or period.name in self.wanted):
                raise RequestError(period.doubt)
            if self.wanted is not None and period.name in self.ended - self.wanted - self.told:
                self.told.add(period.name)
                warnings.warn(f"the rows of {period.name} are left out, because another security then took that "
                              "symbol; if they are its own, store them under the symbol of their time", BarWarning)
        columns = dict(zip(batch.schema.names, batch.columns)) | {"symbol": names}
        for name in columns if self.way != "renames" else ():
            if name in PRICES + SIZES:
                numbers = _tables.floats(columns[name], "vwap")  # that name has no warning about digits
                columns[name] = pc.multiply(numbers, pa.array(self.factors[at, int(name in SIZES)]))
            elif "decimal" in str(columns[name].type) and columns[name].null_count < len(batch):
                raise RequestError(f"{name} cannot be adjusted: leave it out of the columns")
        batch = pa.record_batch([*columns.values(), tickers], [*columns, "traded_as"])
        return batch if self.wanted is None else batch.filter(pc.is_in(names, pa.array(self.wanted, pa.string())))


def dates_of(snapshot: Snapshot, times: Any, lengths_ns: Any) -> Any:
    """Refuses rows that may lie on both sides of an ex-date."""
    shortest, longest = pc.min_max(lengths_ns.fill_null(0)).as_py().values()
    if len(times) and longest > DAY_NS:
        raise RequestError("a bar of more than a day cannot be adjusted, because an action may fall within it: sum up "
                           "adjusted daily bars")
    if len(times) and shortest < DAY_NS and not snapshot.has_zone:
        raise RequestError("an ex-date begins at the market's midnight: give time_zone, or set the cluster's time.zone")
    return snapshot.dates(times, lengths_ns)


# --- adjusted rows ---------------------------------------------------------------------------------------------------

class AdjustedEvents:
    """The tables adjusted_bars and adjusted_trades."""

    def __init__(self, events: Events) -> None:
        self.events = events
        self.schema = pa.schema([field.with_type(pa.float64()) if field.name in PRICES + SIZES else field
                                 for field in events.schema] + [pa.field("traded_as", pa.string())])

    def read(self, columns: list[str], narrowing: Narrowing) -> Iterator[Any]:
        snapshot, wanted = self.events.snapshot, narrowing.get("symbol", Allowed()).among
        history = History(snapshot, wanted, "all")
        stored = {name: allowed for name, allowed in narrowing.items() if name not in ("symbol", *PRICES, *SIZES)}
        stored |= {"symbol": Allowed(among=frozenset(history.tickers))} if history.tickers else {}
        needed = ["symbol", "time", *["length_ns"] * (self.events.built_in == "bars")]
        read = [name for name in dict.fromkeys(needed + columns) if name != "traded_as"]
        for batch in self.events.read(read, stored):
            lengths_ns = batch.column("length_ns") if "length_ns" in needed else pa.repeat(0, len(batch))
            yield history.adjusted(batch, dates_of(snapshot, batch.column("time"), lengths_ns)).select(columns)


class AdjustedAnswer(Answer):
    """A query for bars or events with `adjust`. Its actions are those of the position at which it reads its rows."""

    def __init__(self, client: Client, path: str, way: Any, given: dict[str, Any]) -> None:
        if way not in WAYS or path not in ("/bars", "/events"):
            raise RequestError('adjust is for query() and bars(), and takes True, "splits" or "renames"')
        if refused := [name for name in UNADJUSTABLE if given.get(name)]:
            raise RequestError(f"adjust cannot be combined with {refused[0]}")
        super().__init__(client._cluster, path, [("decimals", "")], client._progress, given.pop("times", None))
        self._chooses_decimals = given.get("decimals") is None
        if (symbols := given.get("symbol")) is not None:
            given["symbol"] = [symbols] if isinstance(symbols, str) else list(symbols)
        if (columns := given.get("columns")) is not None:
            given["columns"] = columns.split(",") if isinstance(columns, str) else list(columns)
        client._ask(path, {name: value for name, value in given.items() if name != "actions_until"})  # checks them
        self._client, self._path, self._way, self._given = client, path, WAYS[way], given

    def _as_of(self, moment: Any, has_zone: bool) -> Answer:
        pinned = copy.copy(self)
        pinned._given = {**self._given, "as_of": self._given.get("as_of") or moment}
        return pinned

    def _batches(self, exact: bool, begins_empty: bool = False) -> Iterator[Any]:
        snapshot = Snapshot(self._client, {name: self._given.get(name) for name in OPTIONS})
        history, shown = History(snapshot, self._given.get("symbol"), self._way), self._given.get("columns")
        is_bars = self._path == "/bars"
        needed = ["time", "symbol"] + ["length_ns"] * (not is_bars)
        columns = shown and [name for name in dict.fromkeys(needed + shown) if name != "traded_as"]
        answer = self._client._ask(self._path, self._given | snapshot.for_queries(), actions_until=None,
                                   symbol=history.tickers and sorted(history.tickers), columns=columns)

        def adjusted(batch: Any) -> Any:
            lengths_ns = (batch.column("length_ns") if "length_ns" in batch.schema.names
                          else pa.repeat(length_ns(self._given["length"]) if is_bars else 0, len(batch)))
            return history.adjusted(batch, dates_of(snapshot, batch.column("time"), lengths_ns))

        batches = map(adjusted, answer._batches(True, begins_empty))
        for batch in by_symbol(batches) if is_bars and history.ended else batches:
            batch = batch.select(shown) if shown else batch
            batch = _tables.with_times(batch, self._times) if self._times else batch
            yield batch if exact else _tables.with_floats(batch)


def by_symbol(batches: Iterator[Any]) -> Iterator[Any]:
    """Bars come ticker by ticker, so those of a renamed security have to be sorted, in memory."""
    table = pa.Table.from_batches([first := next(batches), *batches])
    yield first.slice(0, 0)
    for batch in table.sort_by([("symbol", "ascending"), ("time", "ascending")]).to_batches():
        yield batch.take(np.arange(len(batch)))  # _tables.py takes no slices


def length_ns(length: str | timedelta) -> int:
    """Any length beyond a day counts as two."""
    if isinstance(length, timedelta):
        return values.length_ns(length)
    parts = re.fullmatch(r"(\d+) ?(s|sec|m|min|h|d)", length)
    return int(parts[1]) * {"s": 1, "m": 60, "h": 3600, "d": 86400}[parts[2][0]] * 10 ** 9 if parts else 2 * DAY_NS
