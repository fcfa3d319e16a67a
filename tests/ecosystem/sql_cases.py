"""sql_cases.py CASE INGEST URL - runs in the analysts' Python, with one case of test_sql.py on an empty node.

SLUICE_SQL_SEEDS has other seeds for like_parquet. SLUICE_LEAN names LEAN's Data/equity/usa, which lean_files then
also compares.
"""
import contextlib
import gzip
import io
import json
import math
import os
import pathlib
import pty
import random
import shlex
import subprocess
import sys
import warnings
import zipfile
from collections.abc import Iterator
from datetime import date, datetime, timezone
from decimal import Decimal
from typing import Any
from urllib.parse import parse_qs

import duckdb
import pandas as pd
import polars as pl
import pyarrow as pa
import pyarrow.parquet

import sluice._snapshot
import sql_random

CASE, INGEST, URL = sys.argv[1:]
client = sluice.Client(INGEST, URL)
OPEN_NS, DAY_NS = 1709649000 * 10 ** 9, 86400 * 10 ** 9  # 2024-03-05 9:30 in New York
warnings.simplefilter("error")


def command(*words: str, code: int = 0, given: str | None = None, **env: str) -> Any:
    done = subprocess.run(["sluice", *words], input=(given or "").encode(), capture_output=True, env=os.environ | env)
    assert done.returncode == code, (words, done)
    return done


def rows(statement: str, *parameters: Any, **options: Any) -> list[tuple[Any, ...]]:
    return list(pl.DataFrame(client.sql(statement, parameters or None, **options).to_arrow()).rows())


@contextlib.contextmanager
def raises(kind: type[BaseException], words: str) -> Iterator[None]:
    try:
        yield
    except kind as e:
        assert words in str(e), e
    else:
        raise AssertionError(f"no {kind.__name__} with {words!r}")


@contextlib.contextmanager
def scans(before: Any = lambda: None) -> Iterator[list[dict[str, list[str]]]]:
    """Collects the parameters of the queries that read a table's rows."""
    found, ask = [], sluice.Answer._ask

    def spy(answer: Any, progress: Any) -> Any:
        if "as-of=" in answer._target:
            before()
            found.append(parse_qs(answer._target.partition("?")[2]))
        return ask(answer, progress)

    setattr(sluice.Answer, "_ask", spy)
    try:
        yield found
    finally:
        setattr(sluice.Answer, "_ask", ask)


def send_trades(count: int, symbol: str = "A", first: int = 0, **more: Any) -> None:
    n = pd.Series(range(first, first + count))
    client.send(pd.DataFrame({"time": OPEN_NS + n * 1001, "symbol": symbol, "price": 10 + n % 7, "size": 1 + n % 3,
                              "source": "feed"} | more), history=True, keep_both=True)


# --- tables ----------------------------------------------------------------------------------------------------------

def like_parquet() -> None:
    """Random statements and LazyFrames give what they give on an export, which no filter has narrowed"""
    warnings.simplefilter("ignore", sluice.SymbolWarning)
    sql_random.send_events(client, random.Random(1))
    db = duckdb.connect()
    db.execute("set timezone = 'America/New_York'")
    frames, samples = {}, {}
    for table, kind in {"trades": "trade", "quotes": "quote", "bars": "bar", "books": "orderbook",
                        "execution": "execution"}.items():
        pathlib.Path("export.parquet").write_bytes(command("query", "--type", kind, "--format", "parquet").stdout)
        own = "symbol as execution_symbol, unnest(execution)" if table == "execution" else "1"
        db.execute(f"create table {table} as select *, time::date as date, {own} from 'export.parquet'")
        exported = db.table(table).to_arrow_table()
        samples[table] = exported.to_pylist()
        frames[table] = pl.DataFrame(exported).with_columns(**{
            name: pl.col(name + "_ns").cast(pl.Datetime("ns", "UTC")) for name in ("time", "sent")
            if name + "_ns" in exported.schema.names})
    assert rows("select count(*), count(distinct source) from trades where symbol = 'AA'")[0][1] == 2  # no copies
    narrowed = filled = asked = 0
    for seed in map(int, os.environ.get("SLUICE_SQL_SEEDS", "1").split()):
        rng = random.Random(seed)
        for table in ["trades"] * 140 + ["execution"] * 80 + ["quotes", "bars"] * 35 + ["books"] * 10:
            filters = sql_random.Filters(rng, table, samples[table])
            (where, predicate), shown = filters.make(), rng.choice(filters.columns)
            statement = rng.choice([
                f"select source, id, {shown} from {table} where {where}",
                f"select count(*), min({shown}), max(time_ns) from {table} where {where}",
                f"select source, id from {table} where {where} order by time_ns desc, id, source limit 5",
                f"select id, source from {table} where {shown} in (select {shown} from {table} where {where})"])
            with scans() as queries:
                got = client.sql(statement).to_arrow().to_pylist()
                lazy = client.scan(table).filter(predicate).select("source", "id", "time").collect()
            wanted = db.sql(statement).to_arrow_table().to_pylist()
            assert sorted(map(repr, got)) == sorted(map(repr, wanted)), (seed, statement, queries)
            kept = frames[table].lazy().filter(predicate).select(lazy.columns).collect()
            assert lazy.equals(kept), (seed, table, str(predicate))
            narrowed += any(query.keys() & {"symbol", "source", "from", "to", "where"} for query in queries)
            filled, asked = filled + bool(len(lazy)), asked + 1
    assert narrowed > asked / 2 and filled > asked / 2, (narrowed, filled, asked)


def narrow_queries() -> None:
    """The node is asked only for the columns and rows that a filter can keep"""
    def asked(given: Any) -> dict[str, str]:
        with scans() as queries:
            client.sql(given).to_arrow() if isinstance(given, str) else given.collect()
        return {name: " ".join(found) for query in queries for name, found in query.items()
                if name not in ("decimals", "as-of", "type", "barrier", "format")}

    send_trades(10)
    send_trades(1, "B", 10)
    count, trades, c = "select count(size) from trades where ", client.scan("trade"), pl.col
    day = {"from": "2024-03-10T05:00:00.000000000Z", "to": "2024-03-11T04:00:00.000000000Z", "columns": "time,size"}
    assert asked(count + "symbol in ('B', 'A')") == {"symbol": "A B", "columns": "symbol,size"}
    assert asked(count + "date = '2024-03-10'") == day
    assert asked(count + "time >= '2024-03-10' and time < '2024-03-11'") == day
    assert asked(count + f"time_ns = {OPEN_NS + 5}")["to"] == "2024-03-05T14:30:00.000000006Z"
    assert json.loads(asked(count + "size > 2 and venue = 'Q' and source = 'feed' and symbol like 'A%'")["where"]) == {
        "size": [{"numeric": [">=", 2]}], "venue": ["Q"], "source": [{"prefix": "feed"}],
        "symbol": [{"prefix": "A"}, "B"]}
    assert asked("select bid_price from quotes where source = 'feed'")["source"] == "feed"
    assert json.loads(asked("from execution where leg.venue = 'X' and price > 1 and side = 'BUY'")["where"]) == {
        "execution.leg.venue": ["X"], "execution.price": [{"numeric": [">=", 0.999999999999]}, "NaN"],
        "execution.side": ["BUY"]}
    assert asked(count + "date = '2024-03-10' and time < '2024-03-01'") == {}
    with scans() as queries:
        client.sql("select size, mine.* from trades join mine using (symbol)",
                   tables={"mine": pd.DataFrame({"symbol": ["A"], "wider": "than", "the": "trades"})}).to_arrow()
    assert queries[0]["symbol"] == ["A"]
    assert asked(trades.filter(c.symbol.is_in(["B", "A"])).select("size"))["symbol"] == "A B"
    assert asked(trades.filter(c.date == date(2024, 3, 10)).select("size")) == day
    since = asked(trades.filter(c.time >= pl.datetime(2024, 3, 5, time_zone="UTC"), c.price > 1.5).select("size"))
    assert since["from"] == "2024-03-05T00:00:00.000000000Z" and '"price"' in since["where"]
    assert trades.head(4).filter(c.size == 1).collect()["price"].to_list() == [10, 13]
    assert trades.filter(c.size.cast(pl.Int8) % 3 == 0).select(pl.len()).collect().item() == 3


def one_position() -> None:
    """Events that arrive while a statement runs are in none of its tables"""
    send_trades(5)
    firsts = iter(range(100, 1000, 10))
    statement = """select (select count(*) from trades), (select count(*) from trades where size > 0),
                          (select sum(trades)::int from sluice.bars('A', '1m')), (select count(*) from mine)"""
    before = client.position()
    lazy, db = client.scan("trades"), duckdb.connect()
    client.register(db)
    with scans(lambda: send_trades(1, first=next(firsts))) as queries:
        assert rows(statement, tables={"mine": client.query("A")}) == [(5, 5, 5, 5)]
    assert len(queries) == 4 and rows("select count(*) from trades") == [(9,)]
    assert rows("select count(*) from trades", as_of=before) == [(5,)]
    assert len(lazy.collect()) == 5 and db.sql("select count(*) from trades").fetchall() == [(5,)]
    client.register(db)
    assert db.sql("select count(*) from trades").fetchall() == [(9,)]


def other_tables() -> None:
    """Frames, Answers and the node's own queries are tables, and a large result is a stream"""
    send_trades(300_000)
    client.send(pd.DataFrame({"time": [OPEN_NS + 1001 * n + 1 for n in range(3000)], "bid_price": range(1, 3001)}),
                symbol="A", source="feed", history=True)
    mine = pd.DataFrame({"time": pd.to_datetime([OPEN_NS + 2002, OPEN_NS + 2003], utc=True),
                         "symbol": pd.Categorical(["A", "A"]), "x": [1.0, 2.0]})
    for frame in mine, pl.from_pandas(mine), pl.from_pandas(mine).lazy(), pa.table(mine):
        assert rows("""select bid_price from mine m asof join quotes q on m.symbol = q.symbol and m.time_ns >= q.time_ns
                       where m.time = '2024-03-05 09:30:00.000002' and m.symbol = 'A' order by x""",
                    tables={"mine": frame}) == [(2,), (3,)]
        assert rows("select bid_price from sluice.markouts(mine, quote_ties := 'all')", tables={"mine": frame}) == [
            (2,), (3,)]
    plan, = client.sql("explain from trades asof join quotes using (symbol, time_ns)").to_polars()["explain_value"]
    assert "ASOF_JOIN" in plan
    inner = client.sql("select max(price) as top from trades")
    assert rows("select count(*) from trades, t where price = top", tables={"t": inner}) == [(42857,)]
    sluice._snapshot.Rows.KEPT_BYTES_MAX = 1000  # each scan then asks again
    assert rows("select count(*), (select sum(size) from t) from t", tables={"t": client.query(type="trade")}) == [
        (300_000, 600_000)]
    with raises(sluice.SymbolWarning, "A' or"):
        rows("from trades where symbol = ?", "A' or '1' = '1")
    assert rows("select 'sluice.bars(é', volume from SLUICE.bars(['A', left('A)', 1)], -- sluice.x(\n"
                "length := interval 1 day, end => '2024-03-06')") == [("sluice.bars(é", 600_000)]
    assert rows("select count(*) from sluice.query((select symbol from sluice.latest()), type := 'quote')") == [
        (3000,)]
    client.send({"time": OPEN_NS, "bids": [(9, 1)], "asks": [(11, 2)], "is_snapshot": True}, symbol="B", source="feed",
                history=True)
    assert rows("select ask_price - bid_price from sluice.books('B', 'change', start := '2024-03-05')") == [(2,)]
    assert rows("select side, price from sluice.book('B') where size = 2") == [("ask", 11)]
    with raises(sluice.RequestError, "there is no sluice.send(), but sluice.query()"):
        rows("from sluice.send('x')")
    assert rows("""with trades as (from sluice.bars($$A$$, '1d', "end" := '2024-03-06')) select volume from trades
                """) == [(600_000,)]
    assert rows("with m as (from sluice.markouts(m)) select count(*) from m", tables={"m": mine}) == [(2,)]
    for call in "markouts(trades)", "markouts((select time, symbol from trades))", "latest(?)", "latest($name)":
        with raises(sluice.RequestError, "runs before its statement"):
            rows("with trades as (from main.trades limit 1) from sluice." + call)
    batches = client.sql("select a.price from trades a, range(1000000)").iter_arrow()  # terabytes
    assert len(next(batches)) > 0
    del batches
    assert len(client.sql("from trades limit 3").to_pandas()) == 3
    assert pa.table(client.sql("select price from trades where false")).schema.types == [pa.decimal128(38, 9)]
    assert client.sql("select sum(price * size) as x from trades where price = 10").to_pandas().x[0] == 857_160
    send_trades(1, "TINY", 400_000, price=Decimal("1e-10"))
    with raises(sluice.IncompleteError, "decimals=18"):
        rows("select sum(price), sum(size) from trades")


def failures() -> None:
    """Errors and warnings are those of a query"""
    send_trades(50)
    with raises(sluice.RequestError, "prise"):
        rows("select prise from trades")
    with raises(sluice.RequestError, "the statement is empty"):
        rows("-- nothing")
    with raises(sluice.RequestError, "start is no option"):
        rows("from trades", start="9:30")
    with raises(sluice.RequestError, "neither a type"):
        client.scan("trad")
    with raises(sluice.IncompleteError, "scan"):
        rows("select sum(size) from trades", scan_max=10)
    with raises(pl.exceptions.ComputeError, "IncompleteError"):
        client.scan("trade", scan_max=10).collect()
    assert rows("select date from trades limit 1", time_zone="+10:00") == [(date(2024, 3, 6),)]
    with raises(sluice.RequestError, "named time zone"):
        rows("from trades", time_zone="+05:30")
    send_trades(1, "TINY", price=Decimal("1.0000000004"))
    with raises(sluice.RequestError, "more than 9 decimals"):
        rows("select sum(price) from trades")
    assert rows("select price from trades where price < 2", decimals=18) == [(Decimal("1.0000000004"),)]
    assert rows("select symbol from trades where price = 1", decimals=9) == [("TINY",)]
    send_trades(50, source="vendor")
    for where in "true", "source = 'feed'", "source in ('feed', 'vendor')":
        with raises(sluice.RequestError, "vendor"):
            rows("select count(*) from trades where " + where)
    assert rows("select count(*) from trades where symbol = 'A'", source="feed") == [(50,)]
    command("withdraw", "add", "vendor", "1-1", "1-%d" % client.position(), "--yes")
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        assert rows("select count(*) from trades") == [(51,)]
        assert len(client.scan("trade").select("time").collect()) == 51
    assert [warning.category for warning in caught] == [sluice.GapWarning] * 2


def sql_command() -> None:
    send_trades(3, "=A")
    statement = "select time, symbol, price / 4 as x, size, [size::int] as l, null as n from trades where size < 3"
    assert command("sql", "select symbol, sum(price) as total from trades group by 1").stdout == (
        b"symbol  total\n=A         33\n")
    assert command("sql", statement, "--format", "csv").stdout.splitlines()[:2] == [
        b"time,symbol,x,size,l,n", b"2024-03-05T14:30:00.000000Z,'=A,2.5,1,[1],"]
    assert b",=A," in command("sql", statement, "--format", "csv", "--verbatim", "--url", URL).stdout
    assert json.loads(command("sql", statement, "--json").stdout.splitlines()[1]) == {
        "time": "2024-03-05T14:30:00.000001Z", "symbol": "=A", "x": 2.75, "size": 2, "l": [2]}
    script = "\ufeffcreate view v as\r\nfrom trades; select ';' as a;\r\nselect size from v -- a; b\r\n;\r\n-- x"
    assert command("sql", given=script).stdout == b"a\n;\nsize\n   1\n   2\n   3\n"
    readers = {"parquet": pyarrow.parquet.read_table, "arrow": lambda file: pa.ipc.open_stream(file).read_all()}
    for form, read in readers.items():
        assert read(io.BytesIO(command("sql", "--format", form, given=script).stdout))["size"].to_pylist() == [1, 2, 3]
        cut = command("sql", "select if(i < 900000, i, error('late')) from range(999999) r(i)", "--format", form,
                      code=2).stdout
        with raises(pa.ArrowInvalid, ""):
            assert len(cut) > 1000 and read(io.BytesIO(cut))
    examples = [line for line in command("sql", "--help").stdout.decode().splitlines() if line.startswith("  sluice")]
    assert [b"symbol" in command(*shlex.split(line)[1:]).stdout for line in examples] == [True, True]
    assert b"prise" in command("sql", "select prise from trades", code=2).stderr
    for env in {"PYTHONPATH": ""}, {"SLUICE_PYTHON": "./none"}:
        assert b"pip install duckdb pyarrow" in command("sql", "select 1", code=4, **env).stderr
    pathlib.Path("slow").mkdir()
    pathlib.Path("slow/sluice.py").write_text("raise KeyboardInterrupt")
    assert command("sql", "select 1", code=130, PYTHONPATH="slow").stderr == b""
    terminal, its_side = pty.openpty()
    with subprocess.Popen(["sluice", "sql"], stdin=its_side, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as prompt:
        os.write(terminal, b"select oops;\nselect count(*) + 39\nas n from trades;\n\x04")
        out, errors = prompt.communicate()
    assert prompt.returncode == 0 and b"oops" in errors and b" n\n42\n" in out, (out, errors)


# --- own types -------------------------------------------------------------------------------------------------------

FILLS = {"time": ["2024-03-05 09:30:00", "2024-03-05 09:30:01"], "symbol": ["A", "B"], "account": ["A-1", None],
         "side": ["buy", "SELL"], "qty": [100, -2 ** 53 - 1], "price": [187.49, 0.0], "trader": [None, 0],
         "leg.venue": ["XNAS", None], "leg.price": [0.1, None], "fills": [[1, -1], []],
         "sent": ["2024-03-05 09:30:00.000000001", None]}
STORED = [("A", "A", "A-1", "BUY", 100, 187.49, None, {"venue": "XNAS", "price": 0.1}, [1, -1], OPEN_NS + 1),
          ("B", "B", "", "SELL", -2 ** 53 - 1, 0.0, 0, None, [], None)]


def stored_fills(source: str) -> list[tuple[Any, ...]]:
    return rows("""select symbol, execution_symbol, account, side, qty, price, trader, leg, fills, sent_ns
                   from execution where source = ?""", source)


def own_frames() -> None:
    options: dict[str, Any] = {"type": "execution", "source": "oms", "time_zone": "America/New_York", "history": True}
    frame = pd.DataFrame(FILLS).assign(sent=lambda f: pd.to_datetime(f.sent))
    assert client.send(frame, **options).accepted == 2 and stored_fills("oms") == STORED
    nested = pl.DataFrame(FILLS).drop("leg.venue", "leg.price").with_columns(leg=pl.Series([STORED[0][7], None]))
    for same in (pa.table(FILLS), pl.DataFrame(FILLS), nested, pa.table(FILLS).to_pylist(),
                 frame.rename(columns={"qty": "execution.qty", "account": "Account"})):
        assert client.send(same, **options).duplicates == 2
    assert client.send(frame.rename(columns={"qty": "n"}), rename={"n": "qty"}, **options).duplicates == 2
    for change, words in (({"qty": [1, None]}, "execution.qty: the value is missing"), ({"qty": 1.5}, "whole number"),
                          ({"side": "HOLD"}, "none of SIDE_UNKNOWN, BUY, SELL"), ({"trader": -1}, "from 0 to"),
                          ({"side": [1, -1]}, "-1 is the number of none of")):
        with raises(sluice.RefusedError, words):
            client.send(frame.assign(**change), **options)
    for column, words in ("qtty", "unknown columns: qtty"), ("execution.x", "no field 'x'"), ("leg", "mean the same"):
        with raises(sluice.DataError, words):
            client.send(frame.assign(**{column: 1}), **options)
    assert rows("select count(*) from execution") == [(2,)]


def own_files() -> None:
    def send(name: str, data: bytes, code: int = 0, *more: str, **env: str) -> bytes:
        pathlib.Path(name).write_bytes(data)
        return bytes(command("send", name, "--type", "execution", "--source", name, "--time-zone", "America/New_York",
                             "--address", INGEST, *more, code=code, **env).stderr)

    records = pa.table(FILLS).to_pylist()
    text = pd.DataFrame(FILLS).to_csv(index=False)
    pyarrow.parquet.write_table(pa.table(FILLS), parquet := io.BytesIO())
    files = {"a.csv": text.encode(), "b.csv": ("\ufeff\n" + text + "\n").replace("\n", "\r\n").encode(),
             "c.csv": pd.DataFrame(FILLS).to_csv(index=False, sep=";").encode("utf-16"),
             "d.jsonl": "\n".join(map(json.dumps, records)).encode(), "e.json": json.dumps(records, indent=1).encode(),
             "f.parquet": parquet.getvalue(), "f.csv.gz": gzip.compress(text.encode())}
    for name, data in files.items():
        send(name, data)
        send(name, data)
        assert stored_fills(name) == STORED, name
    assert b"line 3: execution.side: 'HOLD'" in send("g.csv", text.replace("SELL", "HOLD").encode(), 4)
    assert b"line 3: it has 3 cells" in send("g.csv", text.partition(",SELL")[0].encode(), 4)
    assert b"only with Python" in send("g.csv", text.encode(), 4, PYTHONPATH="")
    assert b"--price-unit does not apply" in send("g.csv", text.encode(), 4, "--price-unit", "0.01")
    assert b"cannot be converted" in send("g.csv", gzip.compress(text.encode())[:-4], 4)
    assert b"first line" in send("g.csv", b"Report\n\n" + b"time,symbol,qty\n2024-03-05 09:30:00,A,1\n", 1)
    misnamed = text.replace("qty", "Quantity").encode()
    assert b"'Quantity' is no field, and execution.qty, execution.rate" in send("g.csv", misnamed, 4)
    later = b"time,symbol,account,Quantity\n2024-03-05 09:30:00,A,x,\n2024-03-05 09:31:00,A,x,5\n"
    assert b"'Quantity' is no field" in send("g.csv", later, 4)
    german = b"time;symbol;qty;price;account\n2024-03-05 09:30:00;A;1.400;1.041,5;1.400\n"
    assert b"'1.5' is no number" in send("g.csv", german.replace(b"1.041,", b"1."), 4, "--decimal-comma")
    assert stored_fills("g.csv") == []
    send("i.csv", misnamed, 0, "--map", "Quantity=attributes.lots")
    send("j.csv", b"time,symbol,price,note\n2024-03-05 09:30:00,7203,2.5,x\n")
    assert rows("select qty, attributes['lots'] from execution where source in ('i.csv', 'j.csv') order by price") == [
        (0, str(-2 ** 53 - 1)), (0, None), (0, "100")]
    for name, data, style in (("k.csv", german, "--decimal-comma"), ("l.csv", german, "--thousands=."),
                              ("m.csv", german.replace(b"1.400;1.041,5", b"1,400;1,041.5"), "--thousands=,")):
        send(name, data, 0, style)
        assert rows("select qty, price, account from execution where source = ?", name) == [(1400, 1041.5, "1.400")]
    for path in os.environ["PYTHONPATH"], "":  # a file with bodies is sent as it is
        assert b"Python" not in send("h.csv", b"time,symbol,body\n2024-03-05 09:30:00,A,hex:2007\n", PYTHONPATH=path)
    assert rows("select qty from execution where source = 'h.csv'") == [(7,)]


# --- corporate actions -----------------------------------------------------------------------------------------------

def send_closes(symbol: str, closes: dict[int, float], **more: Any) -> None:
    """Daily bars of March 2024, at midnight of UTC, which is the evening before in the cluster's zone."""
    client.send([{"time": datetime(2024, 3, day, tzinfo=timezone.utc), "open": close, "high": close, "low": close,
                  "close": close, "volume": 100, "length_ns": DAY_NS} | more for day, close in closes.items()],
                symbol=symbol, source="vendor", history=True)


def closes(symbol: str, **options: Any) -> list[tuple[Any, ...]]:
    """Checks that Python, SQL and Polars agree."""
    found = client.bars(symbol, "1d", type="bar", adjust=True, columns="traded_as,close,volume",
                        **options).to_polars().rows()
    assert found == rows("select traded_as, close, volume from adjusted_bars where symbol = ?", symbol, **options)
    assert found == rows("select traded_as, close, volume from adjusted_bars where symbol || '' = ?", symbol, **options)
    lazy = client.scan("adjusted_bars", **options).filter(pl.col("symbol") == symbol)
    assert found == lazy.select("traded_as", "close", "volume").collect().rows()
    return [(ticker, round(close, 9), volume) for ticker, close, volume in found]


def actions() -> None:
    """OLD splits, pays, and becomes NEW, and another security then takes the symbol OLD"""
    assert b"is set" in command("schema", "set", "corporate_action").stdout
    proto = pathlib.Path(__file__).parents[2] / "proto/corporate_action.proto"
    assert b"is unchanged" in command("schema", "set", "corporate_action", str(proto)).stdout
    send_closes("OLD", {4: 200, 5: 100, 6: 90, 7: 5, 8: 6})
    send_closes("NEW", {7: 91, 8: 92})
    send_closes("TMP", {6: 4})
    client.send([{"time": f"2024-03-0{day}", "price": price, "size": 1} for day, price in (("4 23:59", 8), ("5", 4))],
                symbol="OLD", source="feed", time_zone="America/New_York", history=True)
    pathlib.Path("a.csv").write_bytes("\ufeffsymbol;Ex Date;split;dividend;old_symbol\r\nOLD;2024-03-05;2;;\r\n"
                                      "OLD;2024-03-06;;10;\r\nNEW;2024-03-07;;;OLD\r\nOLD;2024-03-07;;;TMP\r\n"
                                      "NEW;2200-01-01;10;;\r\n\r\n".encode())
    assert client.send_actions("a.csv", source="vendor").accepted == 5
    whole = [("OLD", 90, 200), ("OLD", 90, 100), ("OLD", 90, 100), ("NEW", 91, 100), ("NEW", 92, 100)]
    assert closes("NEW") == whole
    assert closes("OLD") == [("TMP", 4, 100), ("OLD", 5, 100), ("OLD", 6, 100)]
    with raises(sluice.BarWarning, "TMP before 2024-03-07 are left out, because it was renamed: ask for 'OLD'"):
        closes("TMP")
    assert closes("TMP", actions_until="2024-03-06") == [("TMP", 4, 100)]
    assert closes("OLD", actions_until="2024-03-05")[:3] == [("OLD", 100, 200), ("OLD", 100, 100), ("OLD", 90, 100)]
    assert client.bars("NEW", "1d", type="bar", adjust="splits").to_pandas().close.tolist() == [100, 100, 90, 91, 92]
    assert client.bars("NEW", "1d", adjust="renames").to_arrow()["close"][0].as_py() == Decimal(200)
    assert client.query("NEW", type="trade", adjust="splits").to_pandas().price.tolist() == [4, 4]
    assert rows("select round(price, 9), size from adjusted_trades where symbol = 'NEW' and price < 4") == [
        (3.6, 2), (3.6, 1)]
    assert rows("select count(*) from sluice.bars('NEW', '1d', type := 'bar', adjust := true) where close < 91") == [
        (3,)]
    assert rows("select close from bars where symbol = 'OLD' and date = '2024-03-04'") == [(200,)]
    before, split = client.position(), {"symbol": "OLD", "ex_date": date(2024, 3, 5), "split": 2}
    client.send_actions(pd.DataFrame([split]), source="second")
    assert closes("NEW") == whole
    client.send_actions([split | {"split": 4}], source="second")
    assert closes("NEW")[0] == ("OLD", 45, 400) and closes("NEW", as_of=before) == whole
    with raises(sluice.DataError, "generation"):
        client.send_actions([split], source="second")
    client.send_actions([split], source="second", generation=2)
    assert closes("NEW") == whole


def wrong_actions() -> None:
    split: Any = {"symbol": "A", "ex_date": "2024-03-05", "split": 2}
    send_closes("A", {4: 10, 5: 5})
    with raises(sluice.RequestError, "sluice schema set corporate_action"):
        client.send_actions([split], source="v")
    with raises(sluice.RequestError, "sluice schema set corporate_action"):
        client.bars("A", "1d", adjust=True).to_arrow()
    command("schema", "set", "corporate_action")
    for change, words in (({"split": 0}, "above 0"), ({"split": "2:1"}, "row 0"), ({"ratio": 2}, "'ratio' is none of"),
                          ({"ex_date": "03/05/2024"}, "no date"), ({"split": None}, "one of split"),
                          ({"dividend": 5, "reference_price": 5}, "below its reference")):
        with raises(sluice.DataError, words):
            client.send_actions([split | change], source="v")
    with raises(sluice.DataError, "second split"):
        client.send_actions([split, split], source="v")
    client.send_actions([split], source="v")
    for length, fills, words in ("1w", False, "more than a day"), ("1d", True, "fill"):
        with raises(sluice.RequestError, words):
            client.bars("A", length, adjust=True, fill=fills).to_arrow()
    client.send_actions([{"symbol": "A", "ex_date": "2024-06-03", "dividend": 1}], source="v")
    with raises(sluice.RequestError, "A on 2024-06-03 cannot be applied"):
        closes("A")
    assert closes("A", actions_until=date(2024, 6, 2)) == [("A", 5, 200), ("A", 5, 100)]
    send_closes("B", {4: 1, 5: 2})
    send_closes("C", {4: 3})
    client.send_actions([{"symbol": "B", "ex_date": "2024-03-05", "old_symbol": "C"}], source="v")
    with raises(sluice.BarWarning, "B before 2024-03-05 are left out"):
        closes("B")
    assert rows("select close from adjusted_bars where symbol = 'B before 2024-03-05'") == [(1,)]
    send_closes("TOKYO", {4: 1}, time="2024-03-03T15:00Z")
    with raises(sluice.RequestError, "two possible dates"):
        rows("select date from bars where symbol = 'TOKYO'")
    command("config", "set", "bars.date", "midnight")
    assert rows("select close from bars where symbol = 'TOKYO' and date = '2024-03-04'") == [(1,)]


def lean_files() -> None:
    """The adjusted closes are the stored ones times LEAN's own factors"""
    command("schema", "set", "corporate_action")
    folder = pathlib.Path(os.environ.get("SLUICE_LEAN", "usa"))
    files = {"map_files/new.csv": "20240301,old,Q\r\n20240305,old,Q\r\n20501231,new,Q\r\n",
             "factor_files/new.csv": "\ufeff20240301,0.9,0.25,1\n20240301,0.9,0.25,50\n20240306,0.95,0.5,40\n"
                                     "20501231,1,1,0\n\n",
             "map_files/x.1.csv": "20240301,x\n20240304,x", "map_files/x.csv": "20240306,x\n20501231,x",
             "factor_files/x.csv": "20240306,1,3,1\n20240306,1,3,9\n20501231,1,1,0"}
    if not folder.exists():
        for name, text in files.items():
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            (folder / name).write_bytes(text.encode())
        send_closes("OLD", {1: 50, 4: 24, 5: 25})
        send_closes("NEW", {6: 40, 7: 19})
        send_closes("X", {4: 100, 6: 9, 7: 27})
    for path in folder.glob("daily/*.zip"):
        with zipfile.ZipFile(path) as archive:
            bars = pd.read_csv(archive.open(archive.namelist()[0]), names="time open high low close volume".split())
        bars[["open", "high", "low", "close"]] /= 10000
        client.send(bars.assign(time=pd.to_datetime(bars.time), length_ns=DAY_NS), symbol=path.stem.upper(),
                    source="lean", time_zone="America/New_York", history=True)
    client.send_actions(sluice.lean_actions(folder), source="lean")
    both = client.sql("""select a.symbol, a.traded_as, date, a.close / b.close as factor
                         from adjusted_bars a join bars b using (date) where a.traded_as = b.symbol""").to_polars()
    compared = 0
    for path in folder.glob("factor_files/*.csv"):
        factors = sorted(line.split(",") for line in path.read_text("utf-8-sig").split())
        for day, factor in both.filter(pl.col("symbol") == path.stem.upper()).select("date", "factor").rows():
            row = next(row for row in factors if row[0] >= f"{day:%Y%m%d}")
            assert math.isclose(factor, float(row[1]) * float(row[2]), rel_tol=1e-12), (path, day, factor, row)
            compared += 1
    print(compared, "closes have LEAN's factors")
    assert compared == 7 or "SLUICE_LEAN" in os.environ


def coverage() -> None:
    """A frame is a load of its symbols, and the table has the rows of the client's method"""
    client.send(pd.DataFrame({"time": [OPEN_NS, OPEN_NS + 1, OPEN_NS + DAY_NS], "symbol": ["A", "B", "A"],
                              "price": [1, 2, 3], "size": 1}), source="frame", history=True)
    assert rows("select symbol, day, events, state from coverage where day > '2024-03-05' or symbol = 'B'") == [
        ("A", date(2024, 3, 6), 1, "loaded"), ("B", date(2024, 3, 5), 1, "loaded")]
    assert rows("select min(first), count(begins) from coverage") == [
        (datetime.fromtimestamp(OPEN_NS / 1e9, timezone.utc), 0)]
    missing = client.coverage(["A", "B"], start="2024-03-05", end="2024-03-07", group_by=["symbol", "day"],
                              incomplete=True)
    got = missing.to_polars().select("symbol", "day", "state").rows()
    assert got == [("B", "2024-03-06", "unknown")]
    assert rows("select symbol from sluice.coverage('B', start := '2024-03-06', \"end\" := '2024-03-07')") == [("B",)]


globals()[CASE]()
