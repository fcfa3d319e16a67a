"""product_answers.py - asks the product a question of product_model.py, and compares the answer with the model's.

A *form* is json, csv, arrow, parquet, or the Iceberg table. read() turns an answer into rows with the model's names,
and in_form() gives a row of the model what that form changes in it.
"""
import calendar
import csv
import io
import json
import re
import shlex
import time
import urllib.error
import urllib.parse
import urllib.request
from decimal import Decimal
from typing import Any, NamedTuple

import arrow_reader
import parquet_reader
from bar_model import S
from export_model import TYPES
from product_model import Model, Question, Row, has_unknowns, place_of, without_nulls
from random_schema import Map, Time, as_json, comparable, in_columns, values
from sluice_node import Failed, Node, expect

TIMES = "time", "quote_time", "receive_time", "record_time", "minute"
NUMBERS = {name for name, kind in TYPES.items() if kind in ("long", "decimal", "int")} | {
    "events", "quotes", "execution.qty"}
# The model cannot know what a node adds to an event. All answers must agree on the first ones.
ADDED = "receive_time", "record_time", "risk", "session", "node", "region"
NOT_COMPARED = "latency_ms", "id_assigned", "receive_time_ns"


class Way(NamedTuple):
    """How a question is asked."""
    form: str = "json"
    columns: tuple[str, ...] = ()  # none: the usual ones
    pages: int = 0                 # into how many the answer is divided
    is_http: bool = False


def text_of(ns: int) -> str:
    return time.strftime("%FT%T", time.gmtime(ns // S)) + ".%09dZ" % (ns % S)


def ns_of(text: str) -> int:
    """The text may end after its minutes or its seconds."""
    numbers = [int(digits) for digits in re.findall(r"\d+", text)] + [0, 0]
    return calendar.timegm(tuple(numbers[:6])) * S + numbers[6]


def parameters(q: Question) -> list[tuple[str, str]]:
    """An option without a value has the text "true"."""
    def written(name: str, value: Any) -> str:
        if name in ("from", "to", "at"):
            return text_of(value)
        if name == "quote-age-max":
            return "%ds" % (value // S)
        return value if isinstance(value, str) else json.dumps(value)

    return [(name, written(name, one)) for name, value in q.items()
            for one in (value if isinstance(value, list) else [value])]


def words_of(q: Question) -> list[str]:
    return [word for name, value in parameters(q) for word in ("--" + name, value) if word != "true"]


def read(data: bytes, form: str) -> list[Row]:
    if form in ("arrow", "parquet"):
        return list(map(from_columns, (arrow_reader if form == "arrow" else parquet_reader).read(data).rows()))
    if form == "json":
        return [from_text(json.loads(line, parse_float=Decimal)) for line in data.splitlines()]
    return [from_text({name: Decimal(cell) if name in NUMBERS else cell for name, cell in row.items() if cell})
            for row in csv.DictReader(io.StringIO(data.decode(), newline=""))]


def from_text(row: Row) -> Row:
    row = {"time" if name == "timestamp" else re.sub("[A-Z]", r"_\g<0>", name).lower(): value
           for name, value in without_nulls(row).items() if name != "verbatim" and (name, value) != ("body", "")}
    return row | {name: ns_of(row[name]) for name in TIMES if name in row}


def from_columns(row: Row) -> Row:
    row = without_nulls(row)
    if "attributes" in row:
        row["attributes"] = dict(row["attributes"])
    return row | {side: list(map(without_nulls, row[side])) for side in ("bids", "asks") if side in row}


def loses_nanoseconds(value: Any) -> bool:
    """In Parquet, a time that is an entry of a list or a map has no field for them. `value` is one of values()."""
    inner = list(value.values()) if isinstance(value, dict) else value if isinstance(value, list) else []
    return any(entry % 1000 if isinstance(entry, Time) and isinstance(value, (list, Map)) else loses_nanoseconds(entry)
               for entry in inner)


def in_form(model: Model, row: Row, way: Way) -> Row:
    has_ns = not way.columns and "ingestion_id" in row  # Parquet has both kinds of an event's times
    row = without_nulls({name: model.field(row, name) for name in way.columns}) if way.columns else dict(row)
    raw = row.pop("raw", None)
    if way.form == "csv":
        return {name: value for name, value in row.items() if value != ""}
    for kind in row.keys() & model.schemas.keys():
        message = row[kind]
        if way.form == "json":
            row[kind] = as_json(values(message), message.DESCRIPTOR)
            continue
        row[kind] = in_columns(message, is_arrow=way.form == "arrow")
        if way.form != "arrow" and loses_nanoseconds(values(message)):
            row["raw"] = raw
        if not has_unknowns(message):
            row = without_nulls({**row, "body": None, "body_base64": None})
    if way.form == "table":
        index, slot = place_of(row)
        row["log_position"] = 65536 * index + slot
    if way.form in ("parquet", "table"):
        for name in row.keys() & set(TIMES):
            row |= {name: row[name] // 1000} | ({name + "_ns": row[name]} if has_ns else {})
    return row


def difference(got: list[Row], wanted: list[Row]) -> str:
    """Names the rows that only one side has, or else the first one that is misplaced or has other values."""
    def name(row: Row) -> str:
        names = [n for n in ("id", "ingestion_id") if n in row]
        if names:
            return " ".join(row[n] for n in ["type", *names] if n in row)
        return " ".join(str(row[n]) for n in row if n in ("time", "symbol", "type", "source", "minute") or "." in n)

    names = [[name(row) for row in rows] for rows in (got, wanted)]
    for rows, own, other, what in (wanted, names[1], set(names[0]), "lacks"), (got, names[0], set(names[1]), "adds"):
        if alone := [row for row, n in zip(rows, own) if n not in other]:
            return "of %d rows, the answer %s %d, first %s" % (len(wanted), what, len(alone), alone[0])
    for n, (one, other_row) in enumerate(zip(got, wanted)):
        if names[0][n] != names[1][n]:
            return "row %d is\n  %s, and not\n  %s" % (n, one, other_row)
        if one != other_row:
            return "row %d (%s) has %s\nin the model: %s" % (n, names[0][n], "; ".join(
                "%s %r, and not %r" % (column, one.get(column), other_row.get(column))
                for column in sorted(one | other_row) if one.get(column) != other_row.get(column)), other_row)
    return "the answer has %d rows, and not %d" % (len(got), len(wanted))


class Judge:
    """Compares rows, and remembers what the node has added to each event."""

    def __init__(self) -> None:
        self.added: dict[tuple[str, str], Any] = {}

    def expect_rows(self, model: Model, got: list[Row], rows: list[Row], way: Way, what: str) -> None:
        __tracebackhide__ = True

        def prepared(row: Row) -> Row:
            return {name: comparable(without_nulls(value)) if name in model.schemas and way.form != "json" else value
                    for name, value in row.items() if name not in ADDED + NOT_COMPARED}

        for row in got:
            for name in row.keys() & set(ADDED):
                value = row[name] // 1000 if name in TIMES and way.form not in ("parquet", "table") else row[name]
                first = self.added.setdefault((row["ingestion_id"], name), value)
                expect(value == first, what + ":\nthe", name, "of", row["id"], "is", value, "and was", first)
        got, wanted = [prepared(row) for row in got], [prepared(in_form(model, row, way)) for row in rows]
        if got != wanted:
            raise Failed("%s:\n%s" % (what, difference(got, wanted)))


def fetch(node: Node, q: Question, way: Way, place: list[str]) -> tuple[list[Row], str]:
    """Returns the rows, and the command or address that has given them. `place` has the words for --dir."""
    q = {**q, "format": "ndjson" if way.is_http and way.form == "json" else way.form}
    q |= {"columns": ",".join(way.columns)} if way.columns else {}
    q |= {"verbatim": True} if way.form == "csv" else {}
    q |= {"decimals": 18} if "bars" in q and way.form in ("arrow", "parquet") else {}  # all digits of a vwap
    if not way.is_http:
        words = ["query", *words_of(q), *place]
        return read(node.cli(*words).stdout, way.form), shlex.join(["sluice", *words])
    route = "bars" if "bars" in q else "latest" if "latest" in q else "events"
    url = "http://%s/%s?%s" % (node.keys["http.listen"], route, urllib.parse.urlencode(
        [("length" if name == "bars" else name, value) for name, value in parameters(q) if name != "latest"]))
    try:
        with urllib.request.urlopen(url) as response:
            return read(response.read(), way.form), url
    except urllib.error.HTTPError as error:
        raise Failed("%s: status %d: %s" % (url, error.code, error.read().decode())) from None


def fetch_event(node: Node, path: str) -> list[Row]:
    try:
        with urllib.request.urlopen("http://%s/events/%s" % (node.keys["http.listen"], path)) as response:
            return read(response.read(), "json")
    except urllib.error.HTTPError as error:
        expect(error.code == 404, error.url, "has the status", error.code, error.read().decode())
        return []


def fetch_book(node: Node, q: Question, place: list[str]) -> tuple[list[Row], str]:
    words = ["book", q["book"], *words_of(without_nulls({**q, "book": None})), "--json", *place]
    done = node.cli(*words, code=None)
    books = [{"doubtful": True} if "doubtful" in book["attributes"]
             else {name: book.get(name, []) for name in ("time", "ingestion_id", "bids", "asks")}
             for book in read(done.stdout, "json")]
    expect(done.returncode == ("doubtful" in books[0] if books else b"there is no order book" in done.stderr),
           "sluice", *words, "exits with", done.returncode, done.stderr.decode())
    return books, shlex.join(["sluice", *words])


def ask(node: Node, model: Model, judge: Judge, q: Question, way: Way, place: list[str]) -> int:
    """Returns the number of rows."""
    __tracebackhide__ = True
    wanted = model.answer(q)
    if "book" in q:
        got, what = fetch_book(node, q, place)
    elif way.pages:
        limit = len(wanted) // way.pages + 1
        got, what = fetch(node, {**q, "limit": limit}, way, place)
        for page in range(1, 2 * way.pages):  # a wrong answer may have more pages
            if len(got) == page * limit:
                got += fetch(node, {**q, "limit": limit, "after": got[-1]["ingestion_id"]}, way, place)[0]
        what += ", and its next pages"
    else:
        got, what = fetch(node, q, way, place)
    if "group-by" in q:
        got, wanted = (sorted(rows, key=lambda row: str(row.get(q["group-by"]))) for rows in (got, wanted))
    judge.expect_rows(model, got, wanted, way, what)
    return len(wanted)
