"""test_export.py - answers as Parquet and Arrow have the values of a model, an answer that is cut cannot be read, and
every format takes a choice of columns. tests/ecosystem/test_export_readers.py does the first with other readers.
"""
import base64
import csv
import http.client
import io
import json
import os
import pathlib
import pty
import re
import subprocess
import time
from decimal import Decimal

import pytest

import arrow_reader
import parquet_reader
from export_model import ARROW_NAMES, NAMES, TYPES, compare, nanoseconds, own_field, store
from sluice_node import BIN, FULL, ROOT, SEED, WAIT_S, Node, ev, expect, expect_equal, free_port, stored, trade

READ = {"parquet": parquet_reader.read, "arrow": arrow_reader.read}
MANY = 70000  # more than a row group
port = free_port()


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node
    node = Node("export", http__listen="127.0.0.1:%d" % port)


def ask(path, status=200, **headers):
    c = http.client.HTTPConnection("127.0.0.1", port, timeout=WAIT_S)
    c.request("GET", path, headers=headers)
    answer = c.getresponse()
    body = answer.read()
    c.close()
    expect(answer.status == status, path, "gave", answer.status, body[:400])
    return body


def query(form, *options):
    return READ[form](node.cli("query", "--format", form, *options).stdout)


def send_trades(symbol, numbers):
    """Each trade is (price, size, scale), in the same minute."""
    begin_ns = (time.time_ns() // 60_000_000_000 - 2) * 60_000_000_000
    stored(node.port, [ev.Event(type=ev.TRADE, source=symbol, id=b"%d" % i, symbol=symbol, timestamp_ns=begin_ns + i,
                                trade=ev.Trade(price=price, price_scale=scale, size=size)).SerializeToString()
                       for i, (price, size, scale) in enumerate(numbers)])


@pytest.mark.prepares
def test_start():
    """a node takes random events of every kind"""
    global events
    node.start()
    events = store(node, SEED, 5000 if FULL else 600)


def test_values():
    """each value is the model's, from the command and over HTTP"""
    for form, names in ("parquet", NAMES), ("arrow", ARROW_NAMES):
        data = node.cli("query", "--format", form, "--order", "log", "--decimals", "9").stdout
        table = READ[form](data)
        compare(table.rows(), events, names, form == "arrow", form)
        expect_equal(table.types, {n: TYPES[n].replace("decimal", "decimal(38,9)") for n in names}, "the types")
        expect(ask("/events?order=log&decimals=9&format=" + form) == data, "HTTP gives the same", form)
        accept = "application/vnd.apache." + form.replace("arrow", "arrow.stream")
        expect(ask("/events?order=log&decimals=9", Accept=accept) == data, "Accept asks for", form)
    expect(any(table.columns["raw"]) and not all(table.columns["raw"]), "some rows have `raw`")


def test_field_ids_and_manual():
    """the field ids never change, and the manual names each column"""
    nested = [side + ".list.element" + part for side in ("bids", "asks") for part in ("", ".price", ".size", ".orders")]
    nested += ["attributes.key_value.key", "attributes.key_value.value"]
    expect_equal(query("parquet", "--limit", "1", "--decimals", "9").ids,
                 {**{n: i + 1 for i, n in enumerate(NAMES)}, **{n: i + 201 for i, n in enumerate(nested)}}, "ids")
    with open(os.path.join(ROOT, "docs/reference/queries.md"), encoding="utf-8") as page:
        described = {name for line in page if line.startswith("| `") for name in re.findall(r"\w+", line.split("|")[1])}
    expect_equal(set(NAMES) - described, set(), "columns that the manual does not have")


def test_one_type():
    """a query for one type has only that type's columns, also from a directory"""
    quotes = [e for e in events if e["type"] == "quote"]
    for form in READ:
        table = query(form, "--type", "quote", "--order", "log", "--decimals", "9", "--dir", node.data)
        expect({"bid_price", "attributes"} <= set(table.types) and not {"price", "bids", "open"} & set(table.types))
        compare(table.rows(), quotes, list(table.types), form == "arrow", form)
        expect_equal(({n for e in quotes for n in e} & set(ARROW_NAMES)) - set(table.types), set(), "lost")
        empty = query(form, "--type", "quote", "--symbol", "none of them")
        expect_equal((empty.types, empty.rows()), (table.types, []), "an answer without rows")


def test_decimals():
    """18 decimals are exact, and nothing is rounded or dropped unless the query asks for it"""
    names = ["price", "bids", "volume"]
    for decimals in 0, 18:
        options = "--order", "log", "--columns", ",".join(names), "--decimals", str(decimals)
        compare(query("arrow", *options).rows(), events, names, True, "%d decimals" % decimals, decimals)
    expect(b"rounded" in node.cli("query", "--format", "parquet", "--decimals", "9").stderr, "no count of rounded rows")
    expect_equal(node.cli("query", "--format", "parquet", "--decimals", "18").stderr, b"", "its words with 18")
    for columns, words in ("", b"more than 9 decimals"), ("price,bids", b"more than 9"), ("sequence", b"add `raw`"):
        for place in [], ["--dir", node.data]:
            refused = node.cli("query", "--format", "parquet", *["--columns", columns] * bool(columns), *place, code=1)
            expect(words in refused.stderr and not refused.stdout, refused.stderr)
        expect(words in ask("/events?format=arrow" + ("&columns=" + columns) * bool(columns), 400))


def test_own_fields_as_text():
    """JSON and CSV have the bytes of exactly the events with fields of their own, and `sluice send` takes both back"""
    wanted = [base64.b64encode(e["raw"]).decode() if e.get("has_own_fields") else "" for e in events]
    lines = node.cli("query", "--order", "log", "--json").stdout
    expect_equal([json.loads(line).get("rawBase64", "") for line in lines.splitlines()], wanted, "JSON")
    expect_equal(ask("/events?order=log&format=ndjson"), lines, "JSON over HTTP")
    table = node.cli("query", "--order", "log", "--format", "csv").stdout
    expect_equal([row["rawBase64"] for row in csv.DictReader(io.StringIO(table.decode(), newline=""))], wanted, "CSV")
    largest = ev.Event(type=70, source="largest", id=b"1", timestamp_ns=time.time_ns(),
                       custom=ev.Custom(body=b"\1" * 16000)).SerializeToString() + own_field(bytes(43000))
    with Node("own") as other:
        other.set("type.news", "70")
        other.set("event.bytes_max", "60000")
        stored(other.port, [largest])
        expect(base64.b64decode(other.json("query")["rawBase64"]) == largest, "the largest event")
        stored(other.port, [trade("own", b"1") + own_field(b"account-4711")])
        for name, form in ("own.ndjson", "json"), ("own.csv", "csv"):
            pathlib.Path(other.home, name).write_bytes(other.cli("query", "--type", "trade", "--format", form).stdout)
            other.cli("send", os.path.join(other.home, name), "--dry-run")


def test_columns_as_text():
    """CSV and JSON have the chosen columns, in their order and spelling"""
    spelled = {"id": "id", "bid_price": "bidPrice", "time": "timestamp", "asks": "asks", "attributes": "attributes",
               "extraIsWhole": "extraIsWhole", "EXTRA": "extra", "cancels": "cancels"}

    def text(*options):
        return node.cli("query", "--as-sent", *options).stdout.decode()

    def objects(data):
        return [list(json.loads(line, parse_float=str).items()) for line in data.splitlines()]

    def cells(data):
        return list(csv.DictReader(io.StringIO(data, newline="")))

    chosen = text("--json", "--columns", ", ".join(spelled))
    expect_equal(objects(chosen), [[(name, e[member]) for name, member in spelled.items() if member in e]
                                   for e in map(dict, objects(text("--json")))], "JSON")
    expect_equal(ask("/events?as-sent&format=ndjson&columns=" + ",".join(spelled)).decode(), chosen,
                 "JSON over HTTP")
    whole = cells(text("--format", "csv"))
    for names in spelled, ["bid_price"], ["asks"]:
        chosen = text("--format", "csv", "--columns", ",".join(names))
        expect_equal(cells(chosen), [{name: e[spelled[name]] for name in names} for e in whole], "CSV")
        expect_equal(ask("/events?as-sent&format=csv&columns=" + ",".join(names)).decode(), chosen, "CSV over HTTP")
    expect_equal(text("--format", "csv", "--group-by", "source", "--limit", "1", "--columns", "events,source").split(),
                 ["events,source", ",".join(text("--group-by", "source", "--limit", "1").split())], "counts")


def test_counts_and_bars():
    """counts and bars have the values that they have as JSON"""
    send_trades("BARS", [(1875, 100, 1), (-25, 2**63 - 1, 2), (123456789012, 2**63 - 1, 9)])
    for options, path in (("--count", "events?count"), ("--group-by source", "events?group-by=source"),
                          ("--group-by minute", "events?group-by=minute"), ("--group-by type", "events?group-by=type"),
                          ("--bars 1m --symbol BARS", "bars?symbol=BARS"),
                          ("--bars 1m --symbol BARS --columns close,time", "bars?symbol=BARS&columns=close,time")):
        shown = [json.loads(line, parse_float=Decimal)
                 for line in node.cli("query", "--json", *options.split()).stdout.splitlines()]
        for form, unit in ("parquet", 1000), ("arrow", 1):
            wanted = [{name: nanoseconds(value[:16] + ":00.000000000Z") // unit if name in ("time", "minute") else value
                       for name, value in row.items()} for row in shown]
            expect(wanted, options, "has rows")
            expect_equal(query(form, *options.split()).rows(), wanted, options + " as " + form)
            expect_equal(READ[form](ask("/%s&format=%s" % (path, form))).rows(), wanted, path + " as " + form)
    send_trades("THIRD", [(1, 1, 0), (2, 2, 0)])
    expect_equal(query("arrow", "--bars", "1m", "--symbol", "THIRD", "--columns", "vwap").rows(),
                 [{"vwap": Decimal("1.666666667")}], "a column that has to be asked for, and may be rounded")
    send_trades("SMALL", [(15, 2**63 - 1, 10)] * 12)
    expect(b"more than 9 decimals" in ask("/bars?symbol=SMALL&format=arrow", 400))
    expect(b"more than 38 digits" in ask("/bars?symbol=SMALL&format=arrow&decimals=18", 400))
    bar, = READ["arrow"](ask("/bars?symbol=SMALL&format=arrow&decimals=9")).rows()
    expect_equal((bar["open"], bar["volume"]), (Decimal("2e-9"), 12 * (2**63 - 1)), "a bar that may be rounded")


def test_mistakes():
    """a wrong choice is refused with the nearest name, and a terminal gets no binary data"""
    for form, columns, words in (("csv", "time,prise", "did you mean 'price'"), ("arrow", "bid_prize", "'bid_price'"),
                                 ("parquet", "timestmap", "did you mean 'time'"), ("json", "raw", "only Parquet and"),
                                 ("arrow", "latencyMs", "only JSON and CSV"), ("arrow", "time,timestamp", "twice"),
                                 ("csv", "time,", "commas between"), ("json", 'a"b', "commas between")):
        done = node.cli("query", "--format", form, "--columns", columns, code=2)
        expect(words in done.stderr.decode() and not done.stdout, columns, done.stderr)
        expect(words in json.loads(ask("/events?format=%s&columns=%s" % (form, columns), 400))["error"], columns)
    for options in "--columns time", "--format csv --decimals 2", "--shape envelope --columns id", "--decimals 19":
        node.cli("query", *options.split(), code=2)
    for parameters in "format=arrow&decimals=19", "format=arrow&shape=envelope", "columns=id&columns=time":
        ask("/events?" + parameters, 400)
    ours, theirs = pty.openpty()
    done = subprocess.run([os.path.join(BIN, "sluice"), "query", "--dir", node.data, "--format", "arrow", "--count"],
                          stdout=theirs, stderr=subprocess.PIPE, timeout=WAIT_S, check=False)
    os.close(ours)
    os.close(theirs)
    expect(done.returncode == 2 and b"binary" in done.stderr, done)


def test_deep_books():
    """the levels of a row group are divided into pages of whole rows"""
    books = [[(i + n, n % 7) for n in range(1000 - i % 2)] for i in range(70)]
    for i, levels in enumerate(books):
        book = ev.OrderBook(bids=[ev.Level(price=price, size=size) for price, size in levels])
        stored(node.port, [ev.Event(type=ev.ORDERBOOK, source="deep", id=b"%d" % i, timestamp_ns=time.time_ns(),
                                    orderbook=book).SerializeToString()])
    got = query("parquet", "--source", "deep", "--order", "log", "--columns", "bids").columns["bids"]
    expect([[(level["price"], level["size"]) for level in levels] for levels in got] == books, "the levels")


def test_long_answers():
    """a long answer has each event once, in several row groups and record batches"""
    node.cli("send", "--generate", str(MANY), "--source", "many", "--types", "trade:1", "--batch", "500",
             "--address", "127.0.0.1:%d" % node.port)
    wanted = [line.split(",") for line in ask("/events?source=many&format=csv&columns=id,symbol").decode().split()[1:]]
    expect_equal(len(wanted), MANY, "events")
    for form in READ:
        table = READ[form](ask("/events?source=many&columns=id,symbol&format=" + form))
        expect(table.groups > 1 and list(map(list, zip(*table.columns.values()))) == wanted, form, table.groups)


@pytest.mark.needs("test_long_answers")
def test_cut_answers():
    """an answer that ends early is an error for the client and for the reader of its bytes"""
    for form in READ:
        parameters = "/events?source=many&format=%s&scan-max=" % form
        expect(b"scan-max" in ask(parameters + "10", 503))
        with pytest.raises((ConnectionResetError, http.client.IncompleteRead)):
            ask(parameters + str(MANY - 1))
        for place in [], ["--dir", node.data]:
            data = node.cli("query", "--format", form, "--source", "many", "--columns", "time", "--scan-max",
                            str(MANY - 1), *place, code=1).stdout
            expect(len(data) > 1000, "the answer has begun")
            with pytest.raises(AssertionError, match="no whole Parquet file|end too soon"):
                READ[form](data)
