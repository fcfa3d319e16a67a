"""Runs a statement in DuckDB on the tables of a snapshot (docs/design/sql.md).

DuckDB takes a table for a dataset of pyarrow, and calls it from its own threads. It leaves the filters that it passes
to the dataset, so they are applied here, with DuckDB's meaning.
"""
import copy
import functools
import inspect
import itertools
import os
import re
import tempfile
import uuid
from collections.abc import Iterator, Mapping
from datetime import timedelta
from typing import Any, NamedTuple

import duckdb
import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.dataset

from . import _pushdown as pushdown, _tables
from ._answer import Answer, StaysFailed
from ._client import Client
from ._errors import Error, RequestError
from ._pushdown import Narrowing
from ._snapshot import Rows, Snapshot, Table

RESULT_ROWS = 1 << 17
OPERATORS = {"equal": "==", "less": "<", "less_equal": "<=", "greater": ">", "greater_equal": ">="}
PLAIN_CALLS = {*OPERATORS, "not_equal", "and_kleene", "or_kleene", "invert", "is_null", "is_valid", "is_nan"}
WORD = re.compile(rb'(?s)"\w+"|\$\w*\$|\w+|:=|=>|.?')
OPENING, CLOSING = (b"(", b"[", b"{"), (b")", b"]", b"}")
# DuckDB expects one row of a dataset, and would compare each row of a join with every other one.
JOIN_SETTINGS = "".join(f"set session {name}_join_threshold = 0;" for name in ("asof_loop", "nested_loop", "merge"))


# --- filters ---------------------------------------------------------------------------------------------------------

class Call(NamedTuple):
    """An argument is a Call, a scalar, or a column's path as a list of names."""
    name: str
    arguments: list[Any]


def parsed(expression: Any) -> Call:
    """Reads the form in which Arrow pickles an expression: a row of literals, with the tree as its metadata."""
    file = pa.ipc.open_file(expression.__reduce__()[1][0])
    literals, stack = file.get_batch(0), [Call("", [])]
    words = iter(metadata_pairs(file.schema))
    for key, value in words:
        if key == "call":
            stack.append(Call(value, []))
        elif key == "end":
            stack[-2].arguments.append(stack.pop())
        elif key in ("literal", "options"):
            stack[-1].arguments.append(literals.column(int(value))[0])
        elif key == "nested_field_ref":
            stack[-1].arguments.append([name for _, name in itertools.islice(words, int(value))])
        else:
            stack[-1].arguments.append([value])
    root, = stack[0].arguments
    return root if isinstance(root, Call) else Call("literal", [root])


def metadata_pairs(schema: Any) -> list[tuple[str, str]]:
    """Reads the flatbuffer of Arrow's Message.fbs, because `schema.metadata` is a dict, and drops repeated keys."""
    data = schema.serialize().to_pybytes()

    def number(at: int, size: int = 4) -> int:
        return int.from_bytes(data[at:at + size], "little", signed=True)

    def member(table: int, place: int) -> int:
        at = table + number(table - number(table) + 4 + 2 * place, 2)
        return at + number(at)

    def text(at: int) -> str:
        return str(data[at + 4:at + 4 + number(at)].decode())

    vector = member(member(8 + number(8), 2), 2)  # Message.header, and Schema.custom_metadata
    pairs = [at + number(at) for at in range(vector + 4, vector + 4 + 4 * number(vector), 4)]
    return [(text(member(pair, 0)), text(member(pair, 1))) for pair in pairs]


def narrowing_of(call: Any, exact_times: Mapping[str, str]) -> Narrowing:
    """`exact_times` has the time that each column of nanoseconds stands for."""
    if not isinstance(call, Call):
        return {}
    if call.name in ("and_kleene", "or_kleene"):
        parts = [narrowing_of(part, exact_times) for part in call.arguments]
        return pushdown.both(*parts) if call.name == "and_kleene" else pushdown.either(parts)
    if len(call.arguments) != 2 or not isinstance(call.arguments[0], list):
        return {}
    column, literal = ".".join(call.arguments[0]), call.arguments[1]
    column = exact_times.get(column, column)
    if call.name == "is_in":
        return pushdown.listed(column, literal["value_set"].values)
    is_comparison = call.name in OPERATORS and isinstance(literal, pa.Scalar)
    return pushdown.compared(column, OPERATORS[call.name], literal) if is_comparison else {}


def evaluated(call: Any, batch: Any) -> Any:
    """Unlike Arrow's own filter, this takes NaN for the greatest number, as DuckDB does."""
    if not isinstance(call, Call):
        is_path = isinstance(call, list)
        return functools.reduce(lambda of, name: pc.struct_field(of, [name]), call[1:],
                                batch.column(call[0])) if is_path else call
    first, *others = [evaluated(argument, batch) for argument in call.arguments]
    if call.name == "literal":
        return pa.repeat(first, len(batch))
    if call.name == "is_in":
        return pc.is_in(first, value_set=others[0]["value_set"].values)
    if call.name not in PLAIN_CALLS:
        raise RequestError(f"this version of DuckDB passes a filter that Sluice does not know: {call.name}")
    result = pc.call_function(call.name, [first] if call.name == "is_null" else [first, *others])
    is_above = call.name in ("greater", "greater_equal") and pa.types.is_floating(first.type)
    return pc.or_kleene(result, pc.is_nan(first)) if is_above else result


# --- tables ----------------------------------------------------------------------------------------------------------

def with_microseconds(kind: Any) -> Any:
    """DuckDB's times with a zone have microseconds. Its filters would be applied to nanoseconds that it never sees."""
    if pa.types.is_struct(kind):
        return pa.struct([field.with_type(with_microseconds(field.type)) for field in kind])
    return pa.timestamp("us", kind.tz) if pa.types.is_timestamp(kind) and kind.tz and kind.unit == "ns" else kind


class Scanner(NamedTuple):
    reader: Any

    def to_reader(self) -> Any:
        return self.reader


class Dataset(pyarrow.dataset.Dataset):  # type: ignore[misc]
    """A table for DuckDB. A time with nanoseconds gets a second column, such as `time_ns`, which has them all."""

    def __init__(self, table: Table, failures: list[BaseException]) -> None:
        self.table, self.failures = table, failures
        fields = [field.with_type(with_microseconds(field.type)) for field in table.schema]
        self.exact_times = {new.name + "_ns": new.name for old, new in zip(table.schema, fields)
                            if pa.types.is_timestamp(old.type) and old != new
                            and new.name + "_ns" not in table.schema.names}
        self.columns = pa.schema(fields + [pa.field(name, pa.int64()) for name in self.exact_times])

    @property
    def schema(self) -> Any:
        return self.columns

    def scanner(self, columns: list[str] | None = None, filter: Any = None) -> Scanner:
        """The query begins with the first batch that DuckDB wants, so that it does not wait for other scans."""
        schema = pa.schema(map(self.columns.field, columns or self.columns.names))
        return Scanner(pa.RecordBatchReader.from_batches(schema, StaysFailed(self.batches(schema, filter))))

    def batches(self, schema: Any, expression: Any) -> Iterator[Any]:
        try:
            call = None if expression is None else parsed(expression)
            sources = [self.exact_times.get(name, name) for name in schema.names]
            for batch in self.table.read(list(dict.fromkeys(sources)), narrowing_of(call, self.exact_times)):
                columns = [column if column.type == kind else column.cast(kind, safe=False)
                           for column, kind in zip(map(batch.column, sources), schema.types)]
                batch = pa.record_batch(columns, schema=schema)
                passes = None if call is None else evaluated(call, batch)
                yield batch if passes is None or passes.true_count == len(batch) else batch.filter(passes)
        except (Exception, KeyboardInterrupt) as e:  # DuckDB keeps only its text
            self.failures.append(e)
            raise


class Session:
    """Gives a connection the tables of a snapshot."""
    calls = itertools.count(1)

    def __init__(self, connection: Any, snapshot: Snapshot) -> None:
        self.connection, self.snapshot = connection, snapshot
        self.failures: list[BaseException] = []
        connection.execute(JOIN_SETTINGS)

    def add(self, name: str, table: Table) -> None:
        self.connection.register(name, Dataset(table, self.failures))

    def add_own(self, name: str, given: Any) -> None:
        self.add(name, Rows(self.snapshot.pinned(given) if isinstance(given, Answer) else given))

    def add_events(self, names: list[str]) -> None:
        for name in names:
            self.add(name, self.snapshot.table(name))

    def without_calls(self, text: str) -> str:
        """Replaces each `sluice.bars(...)` and the like by a table with its answer, the last and innermost first."""
        data = text.encode()
        starts = [at for at, _ in duckdb.tokenize(text)] if "sluice" in text.lower() else []
        words = [WORD.findall(data[at:at + 64].lower())[0].strip(b'"') for at in starts]
        found = [at for at in range(len(words) - 3) if words[at:at + 2] == [b"sluice", b"."] and words[at + 3] == b"("]
        if not found:
            return text
        positional, named, begin = [], {}, found[-1] + 4
        depths = [0, *itertools.accumulate((word in OPENING) - (word in CLOSING) for word in words)]
        clauses = {words[at] for at in range(begin - 6) if words[at + 1] == b"as"
                   and words[at + 2] in (b"(", b"materialized") and min(depths[at + 4:begin]) <= depths[at]}
        for at in range(begin, len(words)):
            is_table = words[at - 1] in (b"from", b"join") or at == begin and words[at + 1:][:1] in ([b","], [b")"])
            if words[at] in (b"?", b"$") or (is_table and words[at] in clauses):
                raise RequestError(f"sluice.{words[found[-1] + 2].decode()}() runs before its statement, so it sees "
                                   "no parameters and no `with` clauses: write a subquery, or give an Answer in tables")
            if depths[at] == depths[begin] and words[at] in (b",", b")"):
                if words[begin + 1:at][:1] in ([b":="], [b"=>"]):
                    named[words[begin].decode()] = self.argument(data[starts[begin + 2]:starts[at]].decode())
                elif begin < at:
                    positional.append(self.argument(data[starts[begin]:starts[at]].decode()))
                if words[at] == b")":
                    name = f"sluice_{next(self.calls)}"
                    self.add_own(name, self.answer(words[found[-1] + 2].decode(), positional, named))
                    return self.without_calls(f"{data[:starts[found[-1]]].decode()}{name} "
                                              f"{data[starts[at] + 1:].decode()}")
                begin = at + 1
        return text  # DuckDB reports the missing bracket

    def argument(self, text: str) -> Any:
        """A table's name or a subquery gives a table, or a list if that has one column."""
        is_table = re.match(r"(?i)\(\s*(select|from|with)\b|(?!(true|false|null|current_\w+)\b)[a-z_]\w*\s*$", text)
        table = self.connection.execute(f"{'from' if is_table else 'select'} {text}").to_arrow_table()
        for at, field in enumerate(table.schema):  # times get their nanoseconds back
            if pa.types.is_timestamp(field.type) and field.name + "_ns" in table.schema.names:
                table = table.set_column(at, field.name, table[field.name + "_ns"].cast(pa.timestamp("ns", "UTC")))
        if table.num_columns > 1:
            return table
        cells = [timedelta(cell.days, microseconds=cell.nanoseconds // 1000)
                 if isinstance(cell, pa.MonthDayNano) and not cell.months else cell for cell in table[0].to_pylist()]
        return cells if is_table else cells[0]

    def answer(self, name: str, positional: list[Any], named: dict[str, Any]) -> Any:
        known = [each for each, method in vars(Client).items() if inspect.isfunction(method) and each[0] != "_"
                 and each != "sql" and inspect.signature(method).return_annotation is Answer]
        if name not in known:
            raise RequestError(f"there is no sluice.{name}(), but {', '.join(f'sluice.{each}()' for each in known)}")
        defaults = self.snapshot.options if named.get("adjust") else self.snapshot.for_queries()
        try:
            return getattr(self.snapshot.client, name)(*positional, **defaults | named)
        except TypeError as e:
            raise RequestError(f"sluice.{name}(): {e}") from None


# --- statements ------------------------------------------------------------------------------------------------------

@functools.cache
def database(process: int) -> Any:
    """One for each process, because opening it takes longer than a small statement."""
    spill = os.path.join(tempfile.gettempdir(), f"sluice-sql-{uuid.uuid4().hex}")
    return duckdb.connect(config={"autoinstall_known_extensions": False, "python_enable_replacements": False,
                                  "temp_directory": spill, "disabled_optimizers": "build_side_probe_side"})


class Statement(Answer):
    """The rows of a statement. Each method runs it anew, on the log as it is then."""

    def __init__(self, client: Client, text: str, parameters: Any, tables: Mapping[str, Any],
                 options: Mapping[str, Any], connection: Any = None) -> None:
        """With a connection, the statement can use the views and tables that earlier ones have made."""
        super().__init__(client._cluster, "/sql", [("decimals", "")], client._progress)
        self._is_limited = bool(options.keys() & {"timeout", "scan_max"})
        self._client, self._text, self._parameters, self._connection = client, text, parameters, connection
        self._tables, self._options = dict(tables), dict(options)

    def __repr__(self) -> str:
        return f"<sluice.Answer {self._text!r}: call to_pandas(), to_polars() or to_arrow()>"

    def _as_of(self, moment: Any, has_zone: bool) -> Answer:
        pinned = copy.copy(self)
        pinned._options = {**self._options, "as_of": self._options.get("as_of") or moment}
        return pinned

    def _execute(self, session: Session) -> Any:
        session.connection.execute("set session timezone = ?", [session.snapshot.zone_name])
        names = [name for name in session.snapshot.table_names() if name not in map(str.lower, self._tables)]
        named = [name for name in names if name in self._text.lower()]
        session.add_events(named if named and self._connection is None else names)
        for name, given in self._tables.items():
            session.add_own(name, given)
        if (result := session.connection.execute(session.without_calls(self._text), self._parameters)) is None:
            raise RequestError("the statement is empty")
        return result

    def _batches(self, exact: bool, begins_empty: bool = False) -> Iterator[Any]:
        connection = self._connection or database(os.getpid()).cursor()
        session = Session(connection, Snapshot(self._client, self._options))
        try:
            reader = self._execute(session).to_arrow_reader(RESULT_ROWS)
            if begins_empty or (first := next(reader, None)) is None:
                first = pa.RecordBatch.from_pylist([], reader.schema)
            for batch in itertools.chain([first], reader):
                yield batch if exact else _tables.with_floats(batch)
        except Error:
            raise
        except (duckdb.Error, OSError, pa.ArrowException, RuntimeError) as e:
            if isinstance(e.__cause__, KeyboardInterrupt) or str(e).endswith("\nKeyboardInterrupt\n"):  # in a scan
                raise KeyboardInterrupt from None
            raise (session.failures[0] if session.failures else RequestError(str(e))) from None
        finally:
            if self._connection is None:
                connection.close()
