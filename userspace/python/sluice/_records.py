"""Reads the records of a small CSV or JSON file, and gives `sluice send` those of a user's own type with bodies."""
import csv
import functools
import gzip
import io
import itertools
import json
import os
import re
import sys
import zlib
from collections.abc import Iterator
from decimal import Decimal
from typing import IO, Any, NamedTuple

from . import _messages as messages, _values as values

EXIT_UNCHANGED = 5  # cli/load/converted.h
UNREADABLE = ValueError, OSError, EOFError, zlib.error
NUMBERS = {*messages.FIXED, *messages.RANGES} - {messages.ENUM}


class Records(NamedTuple):
    separator: str  # "" for JSON
    rows: Iterator[tuple[int, dict[str, Any]]]  # each with its line, or its number in a JSON list


def read_records(file: IO[bytes]) -> Records:
    """Takes UTF-8 and UTF-16, any ends of lines, and empty lines. Anything wrong raises ValueError."""
    is_wide = file.read(2) in (b"\xff\xfe", b"\xfe\xff")
    file.seek(0)
    text = io.TextIOWrapper(file, "utf-16" if is_wide else "utf-8-sig", newline="")
    blank, first = next(((at, line) for at, line in enumerate(text) if line.strip()), (0, ""))
    lines = itertools.chain(["\n"] * blank, [first], text)
    if first.lstrip().startswith("["):
        return Records("", (json_record(at, each) for at, each in enumerate(json_value("".join(lines)), 1)))
    if first.lstrip().startswith("{"):
        return Records("", (json_record(at, line) for at, line in enumerate(lines, 1) if line.strip()))
    separator = max(",;\t|", key=first.count)
    return Records(separator, csv_records(csv.reader(lines, delimiter=separator, strict=True,
                                                     skipinitialspace=separator != "\t")))


def json_value(text: str) -> Any:
    def unique(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
        if len(found := dict(pairs)) < len(pairs):
            raise ValueError("an object has a name twice")
        return found

    try:
        return json.loads(text, parse_float=Decimal, object_pairs_hook=unique)
    except RecursionError:
        raise ValueError("the JSON is nested too deeply") from None


def json_record(at: int, given: Any) -> tuple[int, dict[str, Any]]:
    try:
        if isinstance(record := json_value(given) if isinstance(given, str) else given, dict):
            return at, record
        raise ValueError("a record is a JSON object")
    except ValueError as e:
        raise ValueError(f"record {at}: {e}") from None


def csv_records(reader: Any) -> Iterator[tuple[int, dict[str, Any]]]:
    try:
        rows = ([cell.strip() for cell in row] for row in reader if any(map(str.strip, row)))
        names: list[str] = next(rows, [])
        if len(set(names)) < len(names):
            raise csv.Error("the header has a name twice")
        for row in rows:
            if len(row) != len(names):
                raise csv.Error(f"it has {len(row)} cells, and the header has {len(names)}")
            yield reader.line_num, dict(zip(names, row))
    except csv.Error as e:
        raise ValueError(f"line {reader.line_num}: {e}") from None


def standard_input() -> Records:
    """Reads it from its beginning. The rows of Parquet are numbered as the records of JSON are."""
    os.lseek(0, 0, os.SEEK_SET)
    file: Any = open(0, "rb", closefd=False)
    if os.pread(0, 4, 0) != b"PAR1":
        return read_records(gzip.open(file) if os.pread(0, 2, 0) == b"\x1f\x8b" else file)
    from ._parquet import records
    return Records("", enumerate(records(file), 1))


def cell_text(cell: Any) -> str:
    return "" if cell is None else cell if isinstance(cell, str) else values.to_json(cell)


def respelled(field: Any, cell: Any, mark: str) -> Any:
    """A number as Python reads it, if the user has named the decimal mark."""
    if not (mark and isinstance(cell, str) and field.kind in NUMBERS and field.label < messages.REPEATED):
        return cell
    between = "[.' ]" if mark == "," else "[,' ]"
    if not re.fullmatch(rf"[+-]?([1-9]\d?\d?({between}\d{{3}})+|\d*)([{mark}]\d*)?([eE][+-]?\d+)?", cell):
        raise ValueError(f"{field.path}: {cell!r} is no number with the decimal mark {mark!r}")
    return re.sub(between, "", cell).replace(",", ".")


def absent_numbers(message: messages.Field, paths: set[str]) -> str:
    """Lists the fields that would be 0, because no column has them."""
    return ", ".join(dict.fromkeys(field.path for field in message.children.values() if field.kind in NUMBERS
                                   and field.label == messages.PLAIN and not paths & {field.path, message.path}))


def check_unused(row: dict[str, Any], unused: list[str], absent: str) -> None:
    """A column of numbers with another name than its field would leave that field 0."""
    for name in unused:
        if re.fullmatch(r"[+-]?\d[\d.,]*", cell_text(row.get(name))):
            raise ValueError(f"the column {name!r} is no field, and {absent} would be stored as 0: rename it in the "
                             f"file, or give --map '{name}=attributes.{name}' or '{name}=-'")


def main(schema: str, options: str) -> None:
    """Writes standard input as CSV, with a body in place of the columns that are fields of the schema."""
    message, given = messages.read_schema(schema), json.loads(options)
    columns_of = functools.lru_cache(256)(lambda names: messages.columns_of(message, list(names)))
    try:
        separator, rows = standard_input()
        _, first = next(rows)
    except (*UNREADABLE, StopIteration):  # such as a zip archive, which may have bodies
        sys.exit(EXIT_UNCHANGED)
    try:
        if {"body", "bodybase64", "custom"} & set(map(messages.plain_name, first)) or not columns_of(tuple(first))[0]:
            sys.exit(EXIT_UNCHANGED)
        if given["has_unit"]:
            raise ValueError("--price-unit does not apply to the fields of a message")
        shapes = {tuple(row): None for row in itertools.chain([first], () if separator else (row for _, row in rows))}
        header = list({name: None for shape in shapes for at, name in enumerate(shape)
                       if at not in columns_of(shape)[1]})
        absent = absent_numbers(message, {path for shape in shapes for path in columns_of(shape)[0]})
        known = {*messages.SHARED, "date", "type", *map(messages.plain_name, given["mapped"])}
        unused = [name for name in header if absent and messages.plain_name(name) not in known]
        zone = values.zone_of_rows(given["zone"]) if given["zone"] else None
        field_at = functools.cache(lambda path: message.find(path.partition(".")[2]) or message)
        out = io.TextIOWrapper(sys.stdout.buffer, "utf-8", newline="")
        writer = csv.writer(out, delimiter=separator or ",")
        writer.writerow([*header, "body"])
        for at, row in standard_input().rows:
            check_unused(row, unused, absent)
            cells, (fields, _) = list(row.values()), columns_of(tuple(row))
            try:
                body = messages.encode(message, {path: respelled(field_at(path), cells[place], given["mark"])
                                                 for path, place in fields.items()}, zone)
                writer.writerow([*(cell_text(row.get(name)) for name in header), "hex:" + body.hex()])
            except (ValueError, TypeError) as e:
                raise ValueError(f"{'line' if separator else 'record'} {at}: {e}") from None
        out.flush()
    except UNREADABLE as e:
        sys.exit(f"sluice send: {e}")
