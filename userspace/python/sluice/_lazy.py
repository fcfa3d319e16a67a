"""Gives Polars a table of a snapshot as a LazyFrame (docs/design/sql.md)."""
import io
import json
from collections.abc import Iterator
from typing import Any

import polars
import pyarrow as pa
from polars.io.plugins import register_io_source

from . import _pushdown as pushdown
from ._errors import RequestError
from ._pushdown import Narrowing
from ._snapshot import Snapshot

OPERATORS = {"Eq": "==", "Lt": "<", "LtEq": "<=", "Gt": ">", "GtEq": ">="}
STEPS_NS = {"Nanoseconds": 1, "Microseconds": 1000, "Milliseconds": 10 ** 6}


def column_of(node: Any) -> tuple[str, int] | None:
    """The column that an expression shows, and the step to which it rounds times down."""
    match node:
        case {"Column": str(name)}:
            return name, 1
        case {"Function": {"input": [inner], "function": {"StructExpr": {"FieldByName": str(name)}}}}:
            return (outer := column_of(inner)) and (f"{outer[0]}.{name}", 1)
        case {"Cast": {"expr": {"Column": "time"}, "dtype": {"Literal": {"Datetime": [unit, _]}}}}:
            return "time", STEPS_NS[unit]
    return None


def literal_of(node: Any) -> Any:
    """The value of an expression without columns as an array of Arrow, or None. Polars itself computes it."""
    try:
        return polars.select(polars.Expr.deserialize(io.StringIO(json.dumps(node)), format="json")).to_arrow()[0]
    except polars.exceptions.PolarsError:
        return None


def compared(left: Any, operator: str, right: Any, types: dict[str, Any]) -> Narrowing:
    """The operator may also be "in"."""
    match left:
        case {"Cast": {"expr": inner, "dtype": {"Literal": "Float64"}}}:
            column, wanted = column_of(inner), "number"
        case _:
            column, wanted = column_of(left), ""
    if column is None or column[0] not in types or (literals := literal_of(right)) is None or len(literals) != 1:
        return {}
    literals = literals[0].values if operator == "in" else literals
    if literals is None or not family(types[column[0]]) == family(literals.type) == (wanted or family(literals.type)):
        return {}
    if operator == "in":
        return pushdown.listed(column[0], literals, column[1])
    return pushdown.compared(column[0], operator, literals[0], column[1])


def family(kind: Any) -> str:
    """Types of one family compare by their values."""
    if pa.types.is_integer(kind) or pa.types.is_decimal(kind) or pa.types.is_floating(kind):
        return "number"
    return "time" if pa.types.is_timestamp(kind) else "text" if pushdown.is_text(kind) else str(kind)


def narrowing_of(node: Any, types: dict[str, Any]) -> Narrowing:
    """Reads Polars' JSON of a predicate. Another version of Polars may have other forms, which narrow nothing."""
    match node:
        case {"BinaryExpr": {"left": left, "op": "And" | "LogicalAnd", "right": right}}:
            return pushdown.both(narrowing_of(left, types), narrowing_of(right, types))
        case {"BinaryExpr": {"left": left, "op": "Or" | "LogicalOr", "right": right}}:
            return pushdown.either([narrowing_of(left, types), narrowing_of(right, types)])
        case {"BinaryExpr": {"left": left, "op": str(name), "right": right}} if name in OPERATORS:
            return (compared(left, OPERATORS[name], right, types)
                    or compared(right, pushdown.MIRRORED[OPERATORS[name]], left, types))
        case {"Function": {"input": [left, low, high], "function": {"Boolean": {"IsBetween": _}}}}:
            return pushdown.both(compared(left, ">=", low, types), compared(left, "<=", high, types))
        case {"Function": {"input": [left, right], "function": {"Boolean": {"IsIn": _}}}}:
            return compared(left, "in", right, types)
    return {}


def scan(snapshot: Snapshot, name: str) -> Any:
    name = next((table for table, kind in snapshot.types.items() if kind == name), name)
    if name not in snapshot.table_names():
        raise RequestError(f"{name!r} is neither a type nor one of the tables {', '.join(snapshot.table_names())}")
    table = snapshot.table(name)
    empty: Any = polars.from_arrow(table.schema.empty_table())

    def frames(columns: list[str] | None, predicate: Any, rows: int | None, _: int | None) -> Iterator[Any]:
        """Polars counts `rows` before the predicate."""
        columns = empty.columns if columns is None else columns
        read = list(dict.fromkeys(columns + ([] if predicate is None else predicate.meta.root_names()))) or ["time"]
        narrowing: Narrowing = {}
        if predicate is not None and rows is None:
            try:
                tree = json.loads(predicate.meta.serialize(format="json"))
            except (polars.exceptions.PolarsError, ImportError):  # it has a function of Python
                tree = None
            narrowing = narrowing_of(tree, dict(pushdown.leaves(table.schema)))
        yield empty.select(columns)
        for batch in table.read(read, narrowing):
            frame: Any = polars.from_arrow(batch if rows is None else batch.slice(0, rows))
            yield (frame if predicate is None else frame.filter(predicate)).select(columns or read)
            if rows is not None and (rows := rows - len(batch)) <= 0:
                return

    return register_io_source(frames, schema=empty.schema)
