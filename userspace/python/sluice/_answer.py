"""Asks a node over HTTP, and reads its answer as a stream of Arrow."""
import copy
import itertools
import json
import re
import warnings
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any
from urllib.parse import quote_plus, unquote

from ._errors import (AccessError, BarWarning, BookWarning, CutWarning, DateWarning, Error, GapWarning,
                      IncompleteError, MisfitWarning, RequestError, StaleWarning, SymbolWarning, UnavailableError,
                      require)
from ._http import Response, request
from ._network import Address, Cluster, Patience
from ._progress import Progress
from ._waiting import Overdue

if TYPE_CHECKING:
    import pandas
    import polars
    import pyarrow

QUERY_S, EXPORT_S = 60, 86_400  # the node's default timeouts; the second is for events in Arrow without a limit
DATE_DOUBTS = {
    # Only a node of 0.9 sends the first code, during an upgrade.
    "ambiguous-date": "a daily bar was chosen by its timestamp, which may be the next day's midnight further east",
    "unread-date": "archived bars of the hours before a date were not read, and may include daily bars",
}
OTHER_QUOTES = {
    "only-books": "a symbol has order books but no quotes: book_quotes=True takes the best levels of books as quotes",
    "only-quotes": "a symbol has quotes but no order book, so it gets no quotes with book_quotes=True",
}
BAR_WARNINGS = {
    "stored-bars-left-out": "stored bars were left out, because bars of this length cannot be made of them; ask for a "
                            "multiple of their length, or give type='trade'",
    "unchecked": "these bars are unchecked, because an earlier release has summed up some of their trades: they may "
                 "mix currencies or ignore sale conditions; vwap=True checks every trade",
    "no-conditions": "the trades of a source have no sale conditions that the table can read, so they have all counted "
                     "in full; if that is right, give conditions='none', and if not, load them into that field",
    "utc-days": "these bars have the days of UTC, because no time zone is chosen; give time_zone or session, or set "
                "the cluster's time.zone",
    "day-twice": "one source has two stored bars for the same day, as after two loads with different time zones, so a "
                 "volume may count twice; withdraw the wrong load",
}
MISFITS = ("some stored events do not fit the schema of their type, so some of their fields have no "
           "values; the column schema_error says why")
LAG_TOLD_MS = 1000
LONG_ROWS = 10_000
TARGET_BYTES_MAX = 15_000  # a node takes 16 KiB with all headers
URL_SYMBOLS_MAX = 32  # so many fit into the 8 KiB that a proxy may take
NEEDS_ESCAPE, FITS_NO_LINE = re.compile(r"[^A-Za-z0-9_.~-]"), re.compile(r'["\r\n]')


def escaped(text: str) -> str:
    return quote_plus(text) if NEEDS_ESCAPE.search(text) else text


def with_symbols_in_body(parameters: list[tuple[str, str]]) -> tuple[list[tuple[str, str]], bytes]:
    """Moves a watch list into the body of a POST. A line of it cannot have a quote or a line break."""
    def fits_line(name: str, value: str) -> bool:
        return name == "symbol" and not FITS_NO_LINE.search(value)

    lines = [f'"{value}"\n' for name, value in parameters if fits_line(name, value)]
    if len(lines) <= URL_SYMBOLS_MAX:
        return parameters, b""
    return [pair for pair in parameters if not fits_line(*pair)] + [("symbols-file", "body")], "".join(lines).encode()


def unknown_symbols(count: int, header: str) -> SymbolWarning:
    symbols = tuple(unquote(name) for name in header.split(",") if name)
    more = f" and {count - len(symbols)} more" if count > len(symbols) else ""
    warning = SymbolWarning(f"unknown symbol{'s' * (count > 1)}, of which the log has no event at any time: "
                            f"{', '.join(map(repr, symbols))}{more}")
    warning.symbols = symbols
    return warning


class Answer:
    """The rows that a query finds. Each method asks the cluster anew.

    With `exact`, prices and sizes are decimals. Without it, they are the nearest floats. The node is asked for 18
    decimals, which hold every number, unless the query has `decimals=`.

    DuckDB, Polars, pyarrow and other engines read an Answer itself as a stream, whose numbers have 9 decimals.
    """
    _stream_schema: Any = None  # once an engine has asked for it

    def __init__(self, cluster: Cluster, path: str, parameters: list[tuple[str, str]], progress: bool | None,
                 times: str | None = None, body: bytes = b"") -> None:
        self._times = times
        self._cluster, self._progress = cluster, progress
        self._is_book = path == "/book" and "every" not in dict(parameters)
        self._has_books = path == "/book" and not self._is_book
        self._chooses_decimals = "decimals" not in dict(parameters)
        given = dict(parameters)
        self._warns_of_lag = not given.keys() & {"barrier", "max-lag-s"}
        self._is_limited = bool(given.keys() & {"timeout", "scan-max"})
        parameters = [("decimals", given.get("decimals", "18")), *parameters, ("format", "arrow")]
        parameters, self._body = (parameters, body) if body else with_symbols_in_body(parameters)
        self._target = path + "?" + "&".join([f"{escaped(name)}={escaped(value)}" for name, value in parameters])
        if len(self._target) > TARGET_BYTES_MAX:
            raise RequestError(f"the query is too long: its URL has {len(self._target)} bytes, and may have at most "
                               f"{TARGET_BYTES_MAX}. Give many symbols as `symbol`, and not in a pattern")
        is_export = not given.keys() & {"limit", "count", "group-by"}
        self._query_s = float(given.get("timeout", EXPORT_S if is_export else QUERY_S))

    def __repr__(self) -> str:
        return f"<sluice.Answer {self._target}: call to_pandas(), to_polars() or to_arrow()>"

    def to_arrow(self, *, exact: bool = True) -> "pyarrow.Table":
        require("to_arrow()", "pyarrow", "numpy")
        import pyarrow

        from . import _tables
        collect = _tables.with_nine_decimals if exact and self._chooses_decimals else pyarrow.Table.from_batches
        for others in reversed(range(len(self._cluster.http.addresses) or 1)):
            try:
                batches = self._batches(exact)
                table = collect(itertools.chain([next(batches)], batches))  # warnings come with the first one
                break
            except IncompleteError as e:  # if its node has stopped, another one has the whole answer
                if not (others and e._broke_off) or self._is_limited:
                    raise
        return table

    def to_pandas(self, *, exact: bool = False) -> "pandas.DataFrame":
        require("to_pandas()", "pyarrow", "pandas")
        return as_pandas(self.to_arrow(exact=exact))

    def to_polars(self, *, exact: bool = True) -> "polars.DataFrame":
        require("to_polars()", "pyarrow", "numpy", "polars")
        return as_polars(self.to_arrow(exact=exact))

    def iter_arrow(self, *, exact: bool = True) -> Iterator["pyarrow.RecordBatch"]:
        """Batch by batch, in bounded memory. A node drops a reader that pauses for 30 seconds."""
        require("iter_arrow()", "pyarrow", "numpy")
        return (batch for batch in self._batches(exact) if len(batch))

    def iter_pandas(self, *, exact: bool = False) -> Iterator["pandas.DataFrame"]:
        require("iter_pandas()", "pyarrow", "pandas")
        return map(as_pandas, self.iter_arrow(exact=exact))

    def iter_polars(self, *, exact: bool = True) -> Iterator["polars.DataFrame"]:
        require("iter_polars()", "pyarrow", "numpy", "polars")
        return map(as_polars, self.iter_arrow(exact=exact))

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        """Asks the cluster at once, so that errors and warnings of the request reach the caller as they are.

        Any thread may read the stream. Releasing it frees the generator of the batches, which closes the connection.
        """
        return self._stream().__arrow_c_stream__(requested_schema)

    def __arrow_c_schema__(self) -> object:
        """Without this, DuckDB begins the query twice for each statement only to see the columns."""
        schema: Any = self._stream().schema if self._stream_schema is None else self._stream_schema
        return schema.__arrow_c_schema__()

    def _as_of(self, moment: Any, has_zone: bool) -> "Answer":
        """The same query on the log as it was then, unless the query has its own moment."""
        from ._client import time_text
        pinned = copy.copy(self)
        if not re.search("[?&]as-of=", self._target):
            pinned._target += "&as-of=" + escaped(time_text("as_of", moment, has_zone))
        return pinned

    def _columns(self) -> Any:
        """The schema of the stream, without the warnings about its rows."""
        import pyarrow

        from . import _tables
        with Progress("read", False) as progress, self._ask(progress) as response:
            schema = pyarrow.ipc.open_stream(response.read()).schema
        empty = pyarrow.record_batch([pyarrow.array([], kind) for kind in schema.types], schema.names)
        return (_tables.for_stream(empty) if self._chooses_decimals else empty).schema

    def _stream(self) -> Any:
        require("reading an Answer as a stream", "pyarrow", "numpy")
        import pyarrow

        from . import _tables
        batches = self._batches(True, begins_empty=True)
        batches = map(_tables.for_stream, batches) if self._chooses_decimals else batches
        self._stream_schema = next(batches).schema
        return pyarrow.RecordBatchReader.from_batches(self._stream_schema, StaysFailed(batches))

    def _batches(self, exact: bool, begins_empty: bool = False) -> Iterator[Any]:
        """An answer without rows has one empty batch, for its columns."""
        import pyarrow

        from . import _tables
        rows, warns_of_doubt = 0, self._has_books
        with Progress("read", self._progress) as progress, self._ask(progress) as response:
            if gaps := response.getheader("Sluice-Gaps"):
                warnings.warn(f"feeds have {gaps} gaps in this time: `sluice gaps` lists them", GapWarning, 4)
            if cut := response.getheader("Sluice-Cut"):
                bars = {"from": "first", "to": "last"}.get(cut, "first and the last")
                warnings.warn(f"the range cuts the {bars} bar's period, so events may be left out", CutWarning, 4)
            if response.getheader("Sluice-Warning") == "failover":
                back = response.getheader("Sluice-Resume-After")
                advice = f"drop the events after {back}, and continue there" if back else "begin again"
                warnings.warn(f"a forced failover may have replaced events: if you began to read before it, {advice}; "
                              "if you began after it, nothing is missing", GapWarning, 4)
            codes = response.getheader("Sluice-Warnings", "")
            for code in codes.split(", "):
                if doubt := DATE_DOUBTS.get(code):
                    warnings.warn(f"{doubt}; give the daily bars' time_zone, or add 00:00 to the dates", DateWarning, 4)
                if code == "withdrawn":
                    warnings.warn("the answer needs withdrawn events that are not replaced: see `sluice withdraw list`",
                                  GapWarning, 4)
                if code == "other-books":
                    warnings.warn("other sources or venues have books of this symbol, too, and this is the one that "
                                  "changed last: choose with source= and venue=", BookWarning, 4)
                if code in OTHER_QUOTES:
                    warnings.warn(OTHER_QUOTES[code], BookWarning, 4)
                if code in BAR_WARNINGS:
                    warnings.warn(BAR_WARNINGS[code], BarWarning, 4)
            if count := response.getheader("Sluice-Unknown-Count"):
                warnings.warn(unknown_symbols(int(count), response.getheader("Sluice-Unknown-Symbols", "")), None, 4)
            lag = response.getheader("Sluice-Lag-Ms", "0")
            if self._warns_of_lag and ("stale" in codes or not lag.isdigit() or int(lag) > LAG_TOLD_MS):
                behind = f"may be {int(lag) / 1000:.1f} s behind" if lag.isdigit() else "has not heard from a leader"
                warnings.warn(f"the node {behind}, so the answer may lack events", StaleWarning, 4)
            try:
                reader = pyarrow.ipc.open_stream(Body(response))
                batches = self._read(reader)
                if begins_empty or not (first := next(batches, None)):
                    first = pyarrow.RecordBatch.from_pylist([], reader.schema), None
                for batch, notes in itertools.chain([first], batches):
                    if notes and b"sluice.misfits" in notes:  # only the last batch has notes
                        warnings.warn(MISFITS, MisfitWarning, 4)
                    if warns_of_doubt and _tables.has_doubt(batch):
                        warnings.warn("some books are doubtful: see the column doubtful", GapWarning, 4)
                        warns_of_doubt = False
                    rows += len(batch)
                    progress.update(rows)
                    batch = _tables.ladder(batch) if self._is_book else batch
                    batch = _tables.with_times(batch, self._times) if self._times else batch
                    yield batch if exact else _tables.with_floats(batch)
                response.read()  # the end of HTTP's own framing
            except (OSError, Overdue, pyarrow.ArrowInvalid) as e:
                self._cluster.http.leave(self._asked)
                error = IncompleteError(f"the answer broke off after {rows:,} rows ({e}). The node may have stopped, "
                                        "the query has reached its timeout or scan_max, or the program has read "
                                        "nothing for 30 seconds")
                error._broke_off = True
                raise error from None

    def _read(self, reader: Any) -> Iterator[Any]:
        """Each batch with its notes."""
        return iter(reader.iter_batches_with_custom_metadata())

    def _ask(self, progress: Progress) -> Response:
        patience = Patience(self._cluster.http, min(self._cluster.retry, self._cluster.timeout))
        while True:
            try:
                return self._cluster.http.first(lambda address: self._ask_at(address, progress))
            except Overdue as e:
                raise IncompleteError(str(e)) from None
            except UnavailableError as e:
                progress.update(0, f"waiting: {e}")
                patience.wait(e)

    def _ask_at(self, address: Address, progress: Progress) -> Response:
        response = request(self._cluster, address, self._target, self._body, self._query_s,
                           lambda: progress.update(progress.rows, "waiting for the node"))
        if response.status == 200:
            self._asked = address
            return response
        with response:
            message = response.read(1 << 16).decode(errors="replace")
        try:
            message = json.loads(message)["error"]
        except (ValueError, LookupError, TypeError):
            message = f"status {response.status} {response.reason}"
        fault = response.getheader("Sluice-Fault")
        if fault == "limit":  # also status 503, but another attempt would end in the same way
            raise IncompleteError(message)
        if fault == "doubtful":
            raise IncompleteError(message.replace("the option allow-doubtful", "allow_doubtful=True"))
        if fault == "behind" and "barrier=true" in self._target:
            message += " (allow_stale=True accepts an answer that may lack events)"
        elif fault == "behind":
            message = message.replace("the option allow-stale", "allow_stale=True")
        if response.status in (429, 502, 503):
            raise UnavailableError(message)
        raise (AccessError if response.status in (401, 403) else RequestError if response.status < 500 else Error)(
            message)


def read_json(cluster: Cluster, target: str) -> Any:
    answer = Answer(cluster, target, [], False)
    answer._target = target
    with Progress("read", False) as progress, answer._ask(progress) as response:
        return json.load(response)


def settings_of(cluster: Cluster) -> dict[str, str]:
    return {line["key"]: line["value"] for line in read_json(cluster, "/settings")["settings"]}


def cluster_zone(cluster: Cluster, time: str) -> str:
    """Returns the zone for a time without one."""
    refusal = f"{time!r} has no time zone: give time_zone="
    try:
        settings = settings_of(cluster)
    except (Error, OSError) as e:
        raise RequestError(f"{refusal}, because the cluster's time.zone cannot be read over HTTP: {e}") from None
    if not settings["time.zone"]:
        raise RequestError(f"{refusal}, or choose the cluster's zone with `sluice config set time.zone ZONE`")
    return str(settings["time.zone"])


class StaysFailed(Iterator[Any]):
    """Keeps failing after an error. A generator would end normally for the next thread that asks."""

    def __init__(self, batches: Iterator[Any]) -> None:
        self.batches: Iterator[Any] | None = batches

    def __next__(self) -> Any:
        if self.batches is None:
            raise IncompleteError("the answer has ended with an error")
        try:
            return next(self.batches)
        except StopIteration:
            raise
        except BaseException:
            self.batches = None
            raise


class Body:
    """A response as a file for Arrow, which would take the end of the file for the end of the stream."""
    closed = False

    def __init__(self, response: Response) -> None:
        self.response = response

    def read(self, size: int) -> Any:
        import pyarrow
        buffer = pyarrow.allocate_buffer(size)
        rest = memoryview(buffer).cast("B") if size else memoryview(b"")
        while rest:
            if not (n := self.response.readinto(rest)):
                raise ConnectionError("the node has closed the connection")
            rest = rest[n:]
        return buffer


def flat(table: Any) -> Any:
    """Gives each field of a struct its own column, such as `execution.leg.price`."""
    import pyarrow

    def leaves(name: str, column: Any) -> list[tuple[str, Any]]:
        if not pyarrow.types.is_struct(column.type) or column.type.num_fields == 0:
            return [(name, column)]
        return [leaf for field, part in zip(column.type, column.flatten())
                for leaf in leaves(f"{name}.{field.name}", part)]

    if not any(map(pyarrow.types.is_struct, table.schema.types)):
        return table
    return pyarrow.table(dict(leaf for pair in zip(table.schema.names, table.columns) for leaf in leaves(*pair)))


def as_pandas(table: Any) -> Any:
    """Integers with gaps would become floats, and decimals slow objects."""
    import pandas
    import pyarrow

    from ._decimals import DecimalsDtype
    nullable = {pyarrow.int64(): pandas.Int64Dtype(), pyarrow.int32(): pandas.Int32Dtype(),
                pyarrow.uint64(): pandas.UInt64Dtype(), pyarrow.bool_(): pandas.BooleanDtype()}
    return flat(table).to_pandas(maps_as_pydicts="lossy", integer_object_nulls=True, types_mapper=lambda kind: (
        DecimalsDtype(kind) if pyarrow.types.is_decimal(kind) else nullable.get(kind)))


def as_polars(table: Any) -> Any:
    """Polars takes the batches as its chunks, and copies only texts: 16 bytes for each row, also for a null.

    Most of the default columns have only nulls, so a long table gets those from Polars itself.
    """
    import polars

    from . import _tables
    table = flat(table)
    if len(table) < LONG_ROWS:
        return polars.from_arrow(table, rechunk=False)
    filled = [name for name, column in zip(table.schema.names, table.columns) if column.null_count < len(table)]
    empty: Any = polars.from_arrow(table.slice(0, 0))
    values: Any = polars.from_arrow(_tables.with_views(table.select(filled)), rechunk=False) if filled else None
    return polars.DataFrame([values[column.name] if column.name in filled else column.clear(len(table))
                             for column in empty.get_columns()])
