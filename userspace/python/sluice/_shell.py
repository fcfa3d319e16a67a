"""`sluice sql`: runs statements, and prints their rows. cli/query/sql.c has the options."""
import contextlib
import csv
import itertools
import json
import os
import re
import signal
import sys
import warnings
from collections.abc import Iterator
from typing import Any

import duckdb
import numpy  # noqa: F401 (so that the command can say that it is missing)
import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.parquet

from ._client import Client
from ._errors import Error, IncompleteError, RequestError, UnavailableError
from ._sql import Statement, database

EXIT_CODES = {IncompleteError: 1, RequestError: 2, UnavailableError: 3}  # and 4 for any other error
TEXT_ROWS = 8192
FORMULA, CONTROL = re.compile(r"'*[=+\-@\t\r]"), re.compile(r"[\x00-\x1f\x7f-\x9f]")


def is_number(kind: Any) -> bool:
    return bool(pa.types.is_integer(kind) or pa.types.is_decimal(kind) or pa.types.is_floating(kind))


def texts(column: Any) -> list[str | None]:
    """As `sluice query` writes values: decimals without padding, times in UTC, and lists and the like as JSON."""
    kind = column.type
    if pa.types.is_timestamp(kind):
        column = pc.strftime(column.cast(pa.timestamp(kind.unit)), "%Y-%m-%dT%H:%M:%S" + "Z" * bool(kind.tz))
    elif pa.types.is_decimal(kind):
        return [None if n is None else re.sub(r"(\.\d*[1-9])0+$|\.0+$", r"\1", f"{n:f}") for n in column.to_pylist()]
    elif pa.types.is_nested(kind) or kind == pa.month_day_nano_interval() or pa.types.is_binary(kind):
        with database(os.getpid()).cursor() as cursor:
            cursor.execute("set session timezone = 'UTC'")
            column = cursor.from_arrow(pa.table({"c": column})).select(
                "to_json(c)::varchar" if pa.types.is_nested(kind) else "c::varchar").to_arrow_table()[0]
    return list(column.cast(pa.string()).to_pylist())


def print_table(schema: Any, rows: Iterator[Any]) -> None:
    """The first rows decide the widths."""
    lines = ([CONTROL.sub(lambda c: repr(c[0])[1:-1], cell or "") for cell in row]
             for row in itertools.chain([schema.names], rows))
    first = list(itertools.islice(lines, 1000))
    forms = [f"{'>' if is_number(kind) else '<'}{max(map(len, cells))}"
             for kind, cells in zip(schema.types, zip(*first))]
    for line in itertools.chain(first, lines):
        print("  ".join(map(format, line, forms)).rstrip())


def print_json(schema: Any, rows: Iterator[Any]) -> None:
    keys = [json.dumps(name, ensure_ascii=False) + ":" for name in schema.names]
    are_bare = [is_number(kind) or pa.types.is_nested(kind) or pa.types.is_boolean(kind) for kind in schema.types]
    for row in rows:
        print("{" + ",".join(key + (cell if is_bare and cell not in ("nan", "-nan", "inf", "-inf")
                                    else json.dumps(cell, ensure_ascii=False))
                             for key, is_bare, cell in zip(keys, are_bare, row) if cell is not None) + "}")


def print_csv(schema: Any, rows: Iterator[Any], is_verbatim: bool) -> None:
    are_safe = [is_verbatim or is_number(kind) for kind in schema.types]
    writer = csv.writer(sys.stdout, lineterminator="\n")
    writer.writerow(name if is_verbatim or not FORMULA.match(name) else "'" + name for name in schema.names)
    writer.writerows([cell if is_safe or not (cell and FORMULA.match(cell)) else "'" + cell
                      for is_safe, cell in zip(are_safe, row)] for row in rows)


def write(batches: Iterator[Any], form: str, is_verbatim: bool) -> None:
    first = next(batches)
    schema, batches = first.schema, itertools.chain([first], batches)
    if len(first) == 0 and schema.names in (["Count"], ["Success"]):  # of a statement such as `create view`
        return
    parts = (batch.slice(at, TEXT_ROWS) for batch in batches for at in range(0, len(batch), TEXT_ROWS))
    rows = (row for part in parts for row in zip(*map(texts, part.columns)))
    if form == "table":
        print_table(schema, rows)
    elif form == "json":
        print_json(schema, rows)
    elif form == "csv":
        print_csv(schema, rows, is_verbatim)
    else:
        write_file(schema, batches, form)
    sys.stdout.flush()


def write_file(schema: Any, batches: Iterator[Any], form: str) -> None:
    """After an error, a writer must not end the file as if it were whole, which it does even when it is freed."""
    sink = sys.stdout.buffer
    writer = pyarrow.parquet.ParquetWriter(sink, schema) if form == "parquet" else pa.ipc.new_stream(sink, schema)
    try:
        for batch in batches:
            writer.write_batch(batch)
    except BaseException:
        sink.write(b"\xff\xff\xff\xff\x08\0\0\0")  # Arrow would take a stream that just stops for a whole one
        sink.flush()
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        raise
    finally:
        writer.close()
        sink.flush()


def split(text: str) -> list[str]:
    """The statements of a text. The last one is unfinished, and is empty if it has only comments."""
    def is_blank(part: str) -> bool:
        return [at for at, _ in duckdb.tokenize(part + "\n;")] == [len(part.encode()) + 1]

    data = text.encode()
    ends = [at for at, _ in duckdb.tokenize(text) if data[at:at + 1] == b";"]
    *whole, rest = [data[begin + 1:end].decode() for begin, end in zip([-1, *ends], [*ends, len(data)])]
    return [part for part in whole if not is_blank(part)] + ["" if is_blank(rest) else rest]


class Shell:
    def __init__(self, given: dict[str, Any]) -> None:
        self.form, self.is_verbatim, self.options = given["format"], given["verbatim"], given["tables"]
        shares_terminal = sys.stdout.isatty() and self.form != "table"
        self.client = Client(*given["urls"], progress=False if shares_terminal else None, **given["client"])
        self.connection = database(os.getpid()).cursor()

    def run(self, text: str, prints: bool = True) -> None:
        batches = Statement(self.client, text, None, {}, self.options, self.connection)._batches(True)
        if prints:
            write(batches, self.form, self.is_verbatim)
        for _ in batches:
            pass

    def run_all(self, text: str) -> None:
        """A file can hold only one result, which is the last one."""
        statements = list(filter(None, split(text)))
        for left, statement in zip(reversed(range(len(statements))), statements):
            self.run(statement, prints=left == 0 or self.form not in ("parquet", "arrow"))

    def prompt(self) -> None:
        with contextlib.suppress(ImportError):
            import readline  # noqa: F401 (input() then has a history)
        print("End a statement with a semicolon, as in `show tables;` or `describe trades;`. Ctrl-D quits.",
              file=sys.stderr)
        text = ""
        while True:
            try:
                *statements, text = split(text + input("   ...> " if text else "sluice> ") + "\n")
                for statement in statements:
                    self.run(statement)
            except EOFError:
                return print(file=sys.stderr)
            except (Error, KeyboardInterrupt) as e:
                text = ""
                print(complaint(e) if isinstance(e, Error) else "\ninterrupted", file=sys.stderr)


def complaint(error: object) -> str:
    """Names the options as the command has them."""
    text = str(error)
    for name in "decimals", "time_zone":
        text = text.replace(name + "=", f"--{name.replace('_', '-')} ")
    return "sluice sql: " + text


def main(options: str) -> None:
    given = json.loads(options)
    warnings.formatwarning = lambda message, *_, **__: complaint(f"warning: {message}") + "\n"
    warnings.simplefilter("always", UserWarning)
    try:
        shell = Shell(given)
        if "statement" not in given and sys.stdin.isatty():
            return shell.prompt()
        shell.run_all(given["statement"] if "statement" in given else sys.stdin.buffer.read().decode("utf-8-sig"))
    except (KeyboardInterrupt, BrokenPipeError) as e:
        number = signal.SIGINT if isinstance(e, KeyboardInterrupt) else signal.SIGPIPE
        signal.signal(number, signal.SIG_DFL)
        signal.raise_signal(number)
    except (Error, OSError, UnicodeError) as e:
        print(complaint(e), file=sys.stderr)
        sys.exit(next((code for kind, code in EXIT_CODES.items() if isinstance(e, kind)), 4))
