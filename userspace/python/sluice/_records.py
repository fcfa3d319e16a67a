"""Reads the records of a small CSV or JSON file, and gives `sluice send` those of a user's own type with bodies."""
import csv
import functools
import io
import itertools
import json
import os
import sys
from collections.abc import Iterator
from decimal import Decimal
from typing import IO, Any, NamedTuple

from . import _messages as messages, _values as values

EXIT_UNCHANGED = 5  # cli/load/converted.h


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
    file = open(0, "rb", closefd=False)
    if os.pread(0, 4, 0) != b"PAR1":
        return read_records(file)
    from ._parquet import records
    return Records("", enumerate(records(file), 1))


def cell_text(cell: Any) -> str:
    return "" if cell is None else cell if isinstance(cell, str) else values.to_json(cell)


def main(schema: str, zone_name: str) -> None:
    """Writes standard input as CSV, with a body in place of the columns that are fields of the schema."""
    message = messages.read_schema(schema)
    columns_of = functools.lru_cache(256)(lambda names: messages.columns_of(message, list(names)))
    try:
        separator, rows = standard_input()
        _, first = next(rows)
    except (ValueError, StopIteration):  # such as a compressed file, which may have bodies
        sys.exit(EXIT_UNCHANGED)
    try:
        if {"body", "bodybase64", "custom"} & set(map(messages.plain_name, first)) or not columns_of(tuple(first))[0]:
            sys.exit(EXIT_UNCHANGED)
        header = list({name: None for row in itertools.chain([first], () if separator else (row for _, row in rows))
                       for at, name in enumerate(row) if at not in columns_of(tuple(row))[1]})
        zone = values.zone_of_rows(zone_name) if zone_name else None
        out = io.TextIOWrapper(sys.stdout.buffer, "utf-8", newline="")
        writer = csv.writer(out, delimiter=separator or ",")
        writer.writerow([*header, "body"])
        for at, row in standard_input().rows:
            cells, (fields, _) = list(row.values()), columns_of(tuple(row))
            try:
                body = messages.encode(message, {path: cells[place] for path, place in fields.items()}, zone)
                writer.writerow([*(cell_text(row.get(name)) for name in header), "hex:" + body.hex()])
            except (ValueError, TypeError) as e:
                raise ValueError(f"{'line' if separator else 'record'} {at}: {e}") from None
        out.flush()
    except (ValueError, OSError) as e:
        sys.exit(f"sluice send: {e}")
