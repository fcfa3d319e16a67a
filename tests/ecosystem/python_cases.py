"""python_cases.py - what test_wheel.py runs in the analysts' Python, where the wheel is installed.

`python_cases.py OPTIONS` makes a client with these options, as JSON. It then runs the cases whose names come on stdin,
and answers each with a line.
"""
import asyncio
import contextlib
import functools
import io
import itertools
import json
import random
import re
import socket
import subprocess
import sys
import threading
import time
import traceback
import warnings
from decimal import Decimal, getcontext
from unittest import mock

import numpy as np
import pandas as pd
import polars as pl
import pyarrow as pa
import pyarrow.parquet as pq

import sluice
import varied_events
from sluice import _columns, _doubts, _frames, _protobuf as pb, _rows

NOW = (time.time_ns() // 10 ** 9 // 3600 - 1) * 3600 * 10 ** 9
warnings.simplefilter("error")
getcontext().prec = 76
ENGINES = [pa.table]
if not pl.__version__.startswith("1.2."):  # the oldest Polars reads no streams, and has no DuckDB beside it
    import duckdb
    ENGINES += [pl.DataFrame, lambda answer: duckdb.sql("select * from answer").to_arrow_table()]


@contextlib.contextmanager
def raises(kind, words):
    try:
        yield
    except kind as e:
        assert re.search(words, str(e)), e
    else:
        raise AssertionError("no " + kind.__name__)


def ask(what):
    """Has the test do something."""
    print(what, flush=True)
    sys.stdin.readline()


def trades(n, first=0):
    i = np.arange(first, first + n)
    return pd.DataFrame({"time": pd.to_datetime(NOW + i * 1001, utc=True), "symbol": "AAPL",
                         "price": (18700 + i % 100) / 100, "size": 1 + i % 7})


def stored(source):
    return list(client.subscribe(where={"source": [source]}, start="first", end="now"))


def newest_first():
    """Tables that list their newest row first are stored oldest first, also among rows of one time."""
    frame = trades(600_000).assign(price=lambda f: f.index + 1, time=lambda f: f.time.dt.floor("ms"))
    pq.write_table(pa.table(frame[::-1].reset_index(drop=True)), "newest.parquet")
    for source, rows in ("newest", frame), ("newest-few", frame[:5000]), ("newest-async", frame[:5000]):
        if source == "newest-async":
            asyncio.run(client.send_async(rows[::-1], source=source))
        else:
            client.send("newest.parquet" if rows is frame else rows[::-1], source=source)
        assert client.query(source=source).to_pandas().price.tolist() == rows.price.tolist()
    assert client.send(frame[:5000], source="newest-few").duplicates == 5000
    with raises(sluice.DataError, "cannot be reversed"):
        client.send(pa.table(frame[:5000][::-1].reset_index(drop=True)).to_reader(), source="newest-stream")
    assert stored("newest-stream") == []


def kinds_of_tables():
    """The same rows in every form are the same events."""
    frame = trades(3000)
    assert client.send(frame, source="kinds") == sluice.SendResult(accepted=3000)
    assert [(e.time_ns, e.price, e.size) for e in stored("kinds")] == [
        (NOW + i * 1001, Decimal(18700 + i % 100) / 100, 1 + i % 7) for i in range(3000)]
    table, indexed = pa.table(frame), frame.set_index("time").rename_axis(None)
    pq.write_table(table, "plain.parquet", row_group_size=700)
    indexed.to_parquet("indexed.parquet")
    for same in (indexed, frame.set_index(["symbol", "time"]), frame.sample(frac=1), frame.convert_dtypes(),
                 frame.astype({"symbol": "category", "price": "float32", "size": "uint8"}),
                 frame.astype({"time": str, "price": str, "size": float}), frame.to_dict("records"),
                 frame.astype(object), pa.Table.from_batches(table.to_batches(7)),
                 frame.assign(price=[Decimal(str(p)) for p in frame.price], time=frame.time.astype("int64")),
                 frame.assign(time=frame.time.dt.tz_convert("Asia/Tokyo")), [frame[:1], frame[1:1], frame[1:]],
                 pl.from_pandas(frame).cast({"symbol": pl.Categorical, "price": pl.Decimal(38, 18)}),
                 pl.from_pandas(frame).lazy(), table, table.to_reader(999), "plain.parquet", "indexed.parquet"):
        assert client.send(same, source="kinds") == sluice.SendResult(duplicates=3000), same
    local = frame.assign(time=frame.time.dt.tz_convert("Asia/Tokyo").dt.tz_localize(None)).rename(columns={"size": "q"})
    assert client.send(local, source="kinds", time_zone="Asia/Tokyo", rename={"q": "size"}).duplicates == 3000


def columns_agree_with_rows():
    """Random columns, good and bad, give the same events and refusals as their rows do."""
    nan, reasons = float("nan"), set()
    numbers = [[0.1 + 0.2, 187.49, 1 / 3, -2.5, 0.0, 1e-30, 1e15, 5e18, 1e19, float("inf"), nan, 999.999999999999],
               [0, 1, -1, -7, 2 ** 62, 2 ** 63 - 1, -2 ** 63], ["187.50", "1e-18", "1e-19", "x", "", "9" * 20],
               [Decimal("187.50"), Decimal("-1e-9")], [Decimal("12345678901.5"), Decimal("1e-18"), Decimal("1e19")]]
    kinds = {"time": [[NOW, NOW + 1, 5], ["2013-10-08T13:30:00.000000001Z", "2013-10-08", "2013-10-08 13:30"]],
             "venue_timestamp": [[NOW, -1]], "symbol": [["A", "Ä", "", "'07", "7.0"], [7, 8], [b"A", b"\xff"]],
             "sequence": [[0, 2 ** 63 - 1, -1], [1.0, 1.5, 2.0 ** 60]], "aggressor": [["buy", "S", "x"], [1, 2]],
             "attributes.a": [["x", ""], [1.5, nan], [True]], "attributes": [[{"b": "1"}]], "venue": [["XNAS", ""]],
             "trade_id": [["1"], [1.0, 1.5]], "length_ns": [[60 * 10 ** 9, 0]]}
    needed = [["price", "size"], ["bid_price", "bid_size", "ask_price", "ask_size"],
              ["open", "high", "low", "close", "volume", "length_ns"], ["type", "price", "size", "bid_price"]]
    for turn in range(60):
        names = {"time", *needed[turn % 4], *random.sample(sorted(kinds), 2)}
        pools = {name: random.choice(kinds.get(name, numbers)) for name in names} | (
            {"type": ["trade", "quote", "QUOTE", "x"]} if "type" in names else {})
        table = pa.table({name: pa.array(random.choices(pool + [None], [4 * len(pool)] + [1] * len(pool), k=201))
                          for name, pool in pools.items()}).slice(1)
        options = dict(source="random-%d" % turn, symbol=None if "symbol" in names else "A" * (turn % 3),
                       history=True, check=False, ids="content")
        # As iterators, because random rows raise the doubts that stop a table or a list.
        first, second = client.send(iter([table]), **options), client.send(iter(table.to_pylist()), **options)
        assert first.skipped == second.skipped, pools
        assert (first.refusals, first.accepted) == (second.refusals, second.duplicates), (
            pools, first, second, [(a, b) for a, b in zip(first.refusals, second.refusals) if a != b][:1])
        reasons |= {refusal.message for refusal in first.refusals} | {first.accepted > 0}
    assert True in reasons and len(reasons) > 20


def awkward_table(luck):
    """Few different rows, so that many are equal. Some have ids, need the general path, or are invalid."""
    def cells(*pool):
        return luck.choices(pool[:luck.randint(1, len(pool))], k=n)
    n, ticks = luck.choice([1, 2, 49, 51, 400, 400]), luck.choice([1, 5, 100, 10 ** 6])
    times = sorted(NOW + luck.randrange(ticks) for _ in range(n))
    is_quote = cells(*luck.sample([False, True], 2))
    columns = {"time": luck.choice([times, times, times[::-1], luck.sample(times, n)]),
               "symbol": cells("A", "Ö" * 70, "7203.0", None), "type": [("trade", "quote")[q] for q in is_quote]}
    prices = cells(*luck.choice([(1.5, 187.49, 0.0, 1e19), (Decimal("1.50"), Decimal("70000.01"))]))
    for name, column in ("price", prices), ("size", cells(1, 0, 2 ** 40)):
        columns[name] = [None if q else cell for q, cell in zip(is_quote, column)]
        columns["bid_" + name] = [cell if q else None for q, cell in zip(is_quote, column)]
    more = {"id": cells(None, None, "7", "hex:00", "?" * 20, "1.2E+11"), "source": cells(None, "other"),
            "conditions": cells("", "@ F", "x" * 20000), "sequence": cells(None, 300), "region": cells("EU", None),
            "attributes.a": cells("E+11", None), "venue_timestamp": cells(None, NOW), "extra": cells(None, "{}")}
    return pa.table(columns | {name: more[name] for name in luck.sample(sorted(more), 2)})


def ids_agree_with_rows():
    """Tables get the bytes, ids, refusals, doubts and direction that their rows get one by one."""
    def outcome(calls, parts, salt, suffix):
        rows = []
        for items in calls:
            rules = _rows.Rules({"source": "s"}, {}, "keep", None, False, id_suffix=suffix, parts=parts)
            rules.salt = salt
            try:
                checked = _doubts.checked_chunks(items, rules, lambda chunk: None)
            except sluice.DataError as e:
                return str(e)
            chunks = list(checked.chunks)
            rows += [checked.is_newest_first, [row for chunk in chunks for row in zip(chunk.rows, chunk.events)],
                     [row for chunk in chunks for row in chunk.invalid], len(rules.recent)]
            if parts:
                parts.add(rules.older, rules.recent)
        return rows

    seen = set()
    for luck in map(random.Random, range(250)):
        table, distance, has_parts = awkward_table(luck), luck.choice([1, 7, 60, 1 << 18]), luck.random() < 0.2
        halves = [table[:len(table) // 3], table[len(table) // 3:]]
        calls = [[half] for half in halves] if has_parts else [luck.choice([[table], [pl.from_arrow(table)]])]
        given = luck.choice([b"", b"salt"]), luck.choice([b"", b"~2"])
        with (mock.patch.multiple(_frames, ID_DISTANCE=distance, SLICE_ROWS=50),
              mock.patch.object(_rows, "ID_DISTANCE", distance), mock.patch.object(sluice._input, "CHUNK_EVENTS", 50),
              mock.patch.object(_doubts, "HELD_BYTES_MAX", luck.choice([0, 1 << 30]))):
            fast = outcome(calls, sluice.Parts() if has_parts else None, *given)
            slow = outcome([each.to_pylist() for each in (halves if has_parts else [table])],
                           sluice.Parts() if has_parts else None, *given)
        assert fast == slow, table
        seen |= {"doubt"} if isinstance(fast, str) else {fast[0], *(refusal.reason for refusal in fast[2])} | {
            "numbered" for _, event in fast[1] if re.search(b"[0-9a-f]{20}-1[0-9]", event)}
    assert seen == {"doubt", False, True, "INVALID", "PLACEHOLDER", "numbered"}, seen
    assert _rows.Rules({}, {}, "keep", None, False).id_of(b"abc") == b"508c5e8c327c14e2e1a7"  # RFC 7693, appendix B


def frames_at_an_edge():
    """A long frame gets the doubt about an equal row of another call, and so does its retry."""
    frame = trades(40000)
    client.send(frame[:1], source="edge")
    with raises(sluice.DataError, r"rows \[0\] have no id"):
        client.send(frame, source="edge")
    with raises(sluice.RepeatWarning, r"rows \[0\] have no id"):
        client.send(frame, source="edge")
    assert client.send(frame[1:], source="edge").duplicates == 39999


def replaced_frames():
    """A frame gets its generation, its ranges and the doubt about hidden bars as its rows would."""
    frame = trades(4).assign(source=["gen-a", "gen-b"] * 2, id=["x", None, None, None])
    assert [each.source for each in client.send(frame, generation=2).withdraw] == ["gen-a", "gen-b"]
    assert client.send(frame.to_dict("records"), generation=2) == sluice.SendResult(duplicates=4)
    assert client.send(frame) == sluice.SendResult(accepted=4)
    bars = pd.DataFrame(dict(time=NOW, symbol=list("ABA"), open=1, high=3, low=1, close=[1, 2, 3], length_ns=10 ** 9))
    with raises(sluice.DataError, "rows 0 and 2 .* 'A'"):
        client.send(bars, source="hidden")


def doubtful_frames():
    """A doubt stops a table before its first row is stored, also if it shows late, and its advice works."""
    n = 40000
    frame, last = trades(n), np.arange(n) == n - 1
    bars = frame.drop(columns=["price", "size"]).assign(open=1, high=3, low=1, close=2, length_ns=10 ** 9)
    days = frame.assign(time=pd.to_datetime(np.where(last, "2024-07-08 09:30", "2024-01-08 09:30")))
    for i, (table, first, words, second) in enumerate([
            (days, {"time_zone": "EST"}, "2024-07-08 09:30:00 is in summer", {"time_zone": "America/New_York"}),
            (bars.assign(Vol=5), {}, "'Vol' seems to be the volume", {"rename": {"Vol": "volume"}}),
            (frame.assign(time=NOW), {"time_zone": "Asia/Tokyo"}, "time_zone would be ignored", {}),
            (frame, {"symbol": "B"}, "every row has its own symbol, such as 'AAPL'", {}),
            (frame.assign(Status=np.where(last, "Cancelled", "Filled")), {}, "Status is 'Cancelled'",
             {"rename": {"Status": "attributes.Status"}}),
            (frame.drop(columns="symbol").assign(Code=np.where(last, 7203, 6758)), {"symbol": "A"},
             "Code has the values '6758' and '7203'", {"rename": {"Code": "symbol"}})]):
        common = dict(source="doubtful-%d" % i, other_columns="skip", history=True)
        for data in table, pl.from_pandas(table):
            with raises(sluice.DataError, words):
                client.send(data, **common, **first)
        with raises(sluice.DataError, words):
            asyncio.run(client.send_async(table, **common, **first))
        assert client.send(table[-9:], **common, **second).accepted == len(stored(common["source"])) == 9
    # Bars are all read first. More than fit into memory are encoded again, with the same ids.
    with mock.patch.object(_doubts, "HELD_BYTES_MAX", 1 << 20):
        assert client.send(bars, source="twice").accepted == n
    assert client.send(bars, source="twice").duplicates == n
    holes = trades(3).assign(symbol=['="001"', "'002", "B"], price=[1, 2, 0], size=[1, 1, 0])
    assert client.send(holes, source="placeholders") == sluice.SendResult(accepted=2, skipped=1)
    assert [e.symbol for e in stored("placeholders")] == ["001", "002"]


def ticks(n):
    """Trades with texts of several lengths, and with empty cells."""
    def texts(*pool):
        return random.choices(pool, k=n)
    return pa.table({"id": [str(i) for i in range(n)], "time": NOW + np.arange(n), "symbol": texts("A", "ÖMV", "BRK.B"),
                     "price": texts(*map(Decimal, ("187.49", "-0.05", "3"))), "size": texts(1, 200),
                     "conditions": texts("", None, "F", "I", "@ FT"), "venue": texts("", "XNAS", "Q", None),
                     "trade_id": texts("", "7", "4711"), "aggressor": texts("buy", "", "sell"),
                     "sequence": texts(None, 5, 2 ** 40), "attributes.desk": texts("", "zürich", "b")})


def layouts():
    """However Arrow holds a table, its rows are the same events. It is longer than one piece of the sender."""
    table = ticks(17003).slice(3)
    assert client.send(table, source="layouts").accepted == 17000
    back = client.query(source="layouts").to_arrow()
    for name in "symbol", "price", "size", "conditions", "venue", "trade_id", "aggressor", "sequence":
        assert back[name].to_pylist() == [cell or None for cell in table[name].to_pylist()], name

    def in_pieces(column):
        return pa.chunked_array([column[:5], column[5:5], column[5:9001], column[9001:]])

    def categories(column, kind=pa.string()):
        """Each piece has a dictionary of its own, which is a slice, and has the nulls."""
        pieces = [piece.dictionary_encode(null_encoding="encode") for piece in in_pieces(column).chunks]
        return pa.chunked_array([pa.DictionaryArray.from_arrays(
            piece.indices, pa.array(["unused"] + piece.dictionary.to_pylist(), kind)[1:]) for piece in pieces])
    texts, binaries = [pa.large_string()], [pa.large_binary()]
    if hasattr(pa, "string_view"):
        texts, binaries = texts + [pa.string_view()], binaries + [pa.binary_view()]
    changes = [in_pieces, categories, lambda column: categories(column, texts[-1])]
    changes += [lambda column, kind=kind: pa.array(["x"] + column.to_pylist(), kind)[1:] for kind in texts]
    changes += [lambda column, kind=kind: pa.array(["x"] + [text or None for text in column.to_pylist()], kind)[1:]
                for kind in binaries]
    others = [pa.table({name: change(column.chunk(0)) if column.type == pa.string() and name != "id" else column
                        for name, column in zip(table.column_names, table.columns)}) for change in changes]
    frame = table.to_pandas(types_mapper=pd.ArrowDtype)
    for i, same in enumerate(others + [frame, frame.astype({"conditions": "string[pyarrow]", "venue": "category"}),
                                       pl.from_arrow(table), table.to_reader(999), [table[:7], table[7:]]]):
        assert client.send(same, source="layouts") == sluice.SendResult(duplicates=17000), i


def by_command(frame, *more):
    frame.to_csv("table.csv", index=False)
    return subprocess.run([command, "send", "table.csv", "--keep-both", "--address", addresses[0].split(",")[0], "--ca",
                           options["ca"], "--cert", options["cert"], "--key", options["key"], "--token-file",
                           options["token_file"], *more], capture_output=True, text=True, check=False)


def like_the_command():
    """`sluice send` and the package store the same events for the same table, and refuse the same tables."""
    common = trades(999).drop(columns=["price", "size"]).assign(id=lambda f: f.index)
    cents = 100 + np.arange(999) / 100
    ask = pd.Series(cents).round(2).where(common.index % 5 > 0)
    day = ticks(17000).to_pandas(types_mapper=pd.ArrowDtype).assign(region="EU", session="day")
    tables = {"trades": day.assign(trade_id=day["id"].where(day["trade_id"] != "", "")),  # no trade is there twice
              "quotes": common.assign(bid_price=99.5, bid_size=3, ask_price=ask, ask_size=ask * 0 + 7),
              "bars": common[:99].assign(open=2, high=2.5, low=1.25, close=2, volume=0.5, length_ns=10 ** 9)}
    for name, frame in tables.items():
        ran = by_command(frame, "--source", "command-" + name)
        assert ran.returncode == 0, ran.stderr
        assert client.send(frame, source="package-" + name, other_columns="keep").accepted == len(frame)
        one, other = (client.query(source=by + name).to_arrow().drop_columns(
            ["source", "ingestion_id", "receive_time", "record_time", "risk"]) for by in ("command-", "package-"))
        for column in one.column_names:
            assert column == "attributes" or one[column].equals(other[column]), column
        assert [dict(cell or ()) for cell in one["attributes"].to_pylist()] == [
            dict(cell or ()) for cell in other["attributes"].to_pylist()]
        assert "--symbol" in by_command(frame[:9].drop(columns="symbol"), "--source", "unsent").stderr
        with raises(sluice.DataError, "no column 'symbol': give symbol="):
            client.send(frame.drop(columns="symbol"), source="unsent", other_columns="skip")
    assert stored("unsent") == []


def own_columns():
    """Columns with the names of what Sluice adds are the user's, except in an answer. A trade needs its symbol."""
    frame = trades(3).assign(region=["EU", None, "US"], session="day", risk=5)
    with raises(sluice.DataError, "unknown columns: region, session, risk.*0.3 skipped region, session, risk"):
        client.send(frame, source="own-columns")
    assert client.send(frame, source="own-columns", other_columns="keep").accepted == 3
    assert client.send(frame.to_dict("records"), source="own-columns", other_columns="keep").duplicates == 3
    assert [e.attributes.get("region") for e in stored("own-columns")] == ["EU", None, "US"]
    answer = client.query(source="own-columns").to_pandas()
    assert client.send(answer.drop(columns="ingestion_id"), other_columns="keep").duplicates == 3
    holes = trades(3).assign(symbol=["A", "", None])
    with raises(sluice.RefusedError, "2 of 3 .*\n.*row 1: symbol is missing"):
        client.send(holes, source="holes")
    assert client.send(holes, source="holes", symbol="") == sluice.SendResult(accepted=3)
    assert client.send(client.query(source="holes").to_pandas()).duplicates == 3


def quiet_streams():
    """The small batches of an Arrow stream are stored while it waits for more."""
    batch = pa.RecordBatch.from_pandas(trades(6))

    def batches():
        arrived = iter(client.subscribe(where={"source": ["quiet"]}, start="first"))
        for at in 0, 3:
            yield batch[at:at + 3]
            reader = threading.Thread(target=lambda: list(itertools.islice(arrived, 3)), daemon=True)
            reader.start()
            reader.join(60)
            assert not reader.is_alive(), "the batch is held"
    assert client.send(pa.RecordBatchReader.from_batches(batch.schema, batches()), source="quiet").accepted == 6
    # A stream that fails ends the call, whatever follows it.
    bad = pa.RecordBatch.from_pandas(trades(20000).assign(unknown=1))
    with raises(sluice.DataError, "unknown"):
        client.send(iter([pa.RecordBatchReader.from_batches(bad.schema, [bad]), batch, batch]), source="quiet")


def async_tables():
    """send_async gives the rows of tables and streams the same ids and numbers as send does."""
    table = pa.Table.from_pandas(trades(30))

    async def feed():
        for item in table[:10].to_pandas(), table[10:20].to_reader(3), pl.from_arrow(table[20:]), {}:
            yield item
    result = asyncio.run(client.send_async(feed(), source="async", check=False))
    assert result.accepted == 30 and [refusal.row for refusal in result.refusals] == [30]
    assert client.send(table, source="async").duplicates == 30
    with raises(sluice.DataError, "unknown"):
        asyncio.run(client.send_async(trades(1).assign(unknown=1), source="async"))


def exact_arithmetic():
    """Exact frames compute exactly, also with 18 decimals, large sizes and empty sides, and keep their type."""
    for name, bid in ("nine", Decimal("10.25")), ("eighteen", Decimal("4e-18")):
        ask, size = bid + 2, Decimal(9 * 10 ** 18)
        client.send([dict(time=NOW, bid_price=bid, bid_size=size, ask_price=ask, ask_size=2),
                     dict(time=NOW + 1, ask_price=ask, ask_size=1)], source=name, symbol="A")
        answer = client.query(source=name, type="quote")
        whole = answer.to_pandas(exact=True)
        assert whole.ask_price.dtype == pd.ArrowDtype(pa.decimal128(38, 9 if name == "nine" else 18))
        for q in (whole, next(answer.iter_pandas(exact=True)), pd.concat([whole[:1], whole[1:]]).sort_values("time"),
                  whole.groupby("time").last()):
            mid = (q.ask_price + q.bid_price) / 2
            for got, wanted in ((q.ask_price - q.bid_price, 2), (mid, bid + 1), (q.bid_price * q.bid_size, bid * size),
                                (mid * q.bid_size * 10 - 1, (bid + 1) * size * 10 - 1), (1 - q.bid_price, 1 - bid),
                                (q.bid_price * Decimal("0.5"), bid / 2), (q.bid_price * q.bid_price, bid * bid),
                                ((q.ask_price - q.bid_price) / mid, round(2 / (bid + 1), 18))):
                assert got.tolist() == [wanted, pd.NA], (got, wanted)
            assert (q.ask_size * 0.5).tolist() == [1, 0.5] and q.ask_size.diff().iloc[1] == -1
            assert (q.ask_price * q.ask_size).sum() == 3 * ask and (q.ask_price - q.bid_price)[:0].empty
        q = answer.to_polars()
        assert (q["ask_price"] - q["bid_price"]).to_list() == [2, None]


def bad_frames():
    frame = trades(40000)
    frame.loc[[1, 39999], "price"] = float("nan"), float("inf")
    frame.loc[20000, "time"] = pd.NaT
    with raises(sluice.RefusedError, "3 of 40,000 .*\n.*row 1: price is missing or NaN.*\n.*row 20000: time is missing"
                                     ".*\n.*row 39999: price: inf"):
        client.send(frame, source="bad")
    assert stored("bad") == []
    frame = trades(2)
    for bad, words in ((frame.assign(time=frame.time.dt.tz_localize(None)), "no time zone: give time_zone="),
                       (frame.assign(desk=1, book=2), "unknown columns: desk, book"), (frame.price, "Series"),
                       (frame.drop(columns="time"), "no column 'time'"), (frame.assign(Price=1), "mean the same"),
                       (__file__, "no Parquet file")):
        with raises(sluice.DataError, words):
            client.send(bad, source="unsent")
    clocks = frame.assign(time=pd.to_datetime(["2013-11-03 00:30:00.000000001", "2013-11-03 01:30:00.0"]))
    refusal, = client.send(clocks, source="clocks", time_zone="America/New_York", history=True, check=False).refusals
    assert refusal.row == 1 and "ambiguous" in refusal.message
    assert [e.time_ns for e in stored("clocks")] == [pd.Timestamp("2013-11-03T04:30Z").value + 1]
    for bad, words in ((frame.assign(price=[[1], [2]]), "price: "), (frame.assign(price=True), "no number"),
                       (frame.assign(time=pd.Timedelta(NOW)), "no time"), (frame.assign(size=pd.Timedelta(1)), "size"),
                       (frame.assign(time=["x", pd.Timestamp(NOW)]), "row 1: .*no time zone"),
                       (frame.assign(size=np.uint64(2 ** 64 - 1)), "out of range")):
        with raises(sluice.RefusedError, words):
            client.send(bad, source="unsent")
    assert stored("unsent") == []
    client.send(frame.assign(desk=["a", None]), source="kept", other_columns="keep")
    client.send(frame.assign(desk=1), source="kept", other_columns="skip", ids="content")
    assert [e.attributes for e in stored("kept")] == [{"desk": "a"}, None, None]


def large_file():
    """Of a Parquet file, only a small part is in memory at a time."""
    table = pa.table(trades(600_000).assign(id=lambda f: f.index, trade_id=lambda f: f.index.astype(str) + "x" * 24))
    pq.write_table(table, "large.parquet", row_group_size=len(table))
    size, before, peak = table.nbytes, pa.total_allocated_bytes(), []

    class Watch(io.StringIO):
        def write(self, text):
            peak.append(pa.total_allocated_bytes() - before)
            return super().write(text)
    sluice._progress.DELAY_S = sluice._progress.PERIOD_S = 0
    with (contextlib.redirect_stderr(Watch()) as shown, sluice.Client(addresses, **options, progress=True) as watched,
          mock.patch.object(_doubts, "HELD_BYTES_MAX", size // 8)):
        assert watched.send("large.parquet", source="large").accepted == 600_000
    assert "sent 600,000 of 600,000 rows" in shown.getvalue() and max(peak) < size / 2, (max(peak), size)


def round_trip():
    """Each form of an answer goes back in as the same events, and into another source as equal ones."""
    level = sluice.Level(Decimal("187.4"), Decimal("0.000000000001"), 4)
    events = [dict(price="0.123456789012345", size=5, venue="XNAS", conditions="@ FT", sequence=2 ** 64 - 1, id="a",
                   aggressor="buy", venue_timestamp=NOW - 1, attributes={"desk": "zürich"}, trade_id="1",
                   traceparent="00-" + "ab" * 16 + "-" + "cd" * 8 + "-01", extra={"fee": Decimal("1e-30")}),
              dict(price=187.49, size=2 ** 40, sequence=2 ** 62 + 1, id=b"\0\xff", corrects="1"), dict(cancels="1"),
              dict(bid_price=1.5, bid_size=2, bid_venue="ARCX"), dict(bid_price=0, ask_price=0), dict(price=0, size=1),
              dict(bids=[level, (1, 2)], asks=[], is_snapshot=True), dict(type="orderbook"), dict(type="news"),
              dict(open=1, high=2.5, low=1, close=2, volume=5, length_ns=pd.Timedelta("1min"), vwap=1.75, trades=3),
              dict(type="news", body=b"\xff", schema="v1"), dict(type="news", body="text"),
              dict(type="ping", extra={"n": 1}, extra_is_whole=True, timestamp_assigned=True, envelope={"source": "a"}),
              dict(type="trade", extra={"n": 2}, extra_is_whole=True)]
    client.send([event | {"time": NOW + i} for i, event in enumerate(events)], source="trip", symbol="TRIP")
    answer = client.query(source="trip", as_sent=True)
    assert len(client.query(source="trip").to_arrow()) == len(events) - 3  # a trade, its correction and its cancel
    answer.to_pandas().to_parquet("trip.parquet")
    rounded = client.query(source="trip", as_sent=True, decimals=9).to_arrow()

    def contents(source):
        return [e.to_dict() | dict.fromkeys(("source", "ingestion_id", "receive_time_ns", "record_time_ns"))
                for e in stored(source)]
    for i, frame in enumerate((answer.to_pandas(), answer.to_pandas(exact=True), answer.to_polars(), answer.to_arrow(),
                               answer.to_polars(exact=False), answer.iter_pandas(), "trip.parquet", rounded)):
        assert client.send(frame) == sluice.SendResult(duplicates=len(events)), i
    client.send(answer.to_pandas().assign(source="copy"))
    assert contents("copy") == contents("trip")
    client.send(answer.to_pandas().head(1).assign(source="repaired", price=12.5))  # `raw` has the old price
    assert [(e.price, e.sequence) for e in stored("repaired")] == [(Decimal("12.5"), 2 ** 64 - 1)]


def long_frames():
    """A long answer reaches Polars in chunks, and without the conversion of its columns that have only nulls."""
    client.send(trades(70_000).assign(currency=[None] * 69_999 + ["USD"]), source="chunks")
    for columns in None, ["conditions", "attributes"]:
        answer = client.query(source="chunks", columns=columns)
        frame, expected = answer.to_polars(), pl.from_arrow(answer.to_arrow())
        assert frame.schema == expected.schema and frame.equals(expected) and len(frame) == 70_000
        assert pl.concat(answer.iter_polars()).equals(expected)
    last = client.query(source="chunks").to_polars().filter(pl.col("currency") == "USD")
    assert last["conditions"].to_list() == [None]


def numbers():
    """Floats are the nearest ones, and decimals are exact."""
    prices = [Decimal(random.randrange(-10 ** n, 10 ** n)).scaleb(-random.randint(0, 18))
              for n in random.choices(range(1, 16), k=3000)]
    client.send(trades(3000).assign(price=prices), source="numbers")
    answer = client.query(source="numbers", columns=["time", "price", "size", "sequence"])
    frame = answer.to_pandas()
    assert frame.dtypes.astype(str).tolist() == ["datetime64[ns, UTC]", "float64", "float64", "Int64"]
    assert frame.price.tolist() == [float(p) for p in prices] and frame.time.equals(trades(3000).time)
    assert answer.to_pandas(exact=True).price.tolist() == answer.to_polars()["price"].to_list() == prices
    assert answer.to_polars().schema["size"] == pl.Decimal(38, 9)
    short = [Decimal(random.randrange(-10 ** 14, 10 ** 14)).scaleb(-9) for _ in range(3000)]
    client.send(trades(3000).assign(price=short), source="short")
    narrow = client.query(source="short").to_arrow()["price"]
    assert narrow.type.scale == 9 and narrow.to_pylist() == short
    # With 18 decimals, the last one is 25 * 2^64, whose low word is that of 0.
    for n, (price, scale) in enumerate([("18014398.509481984", 9), ("-18014398.509481985", 9), ("9000000000", 9),
                                        ("0.000000000000000512", 18), ("461.1686018427387904", 18)]):
        edges = [Decimal(1), Decimal(price)] * 500
        client.send(trades(1000).assign(price=edges), source=f"edge{n}")
        for rows in 2, 1000:  # few rows are narrowed by Arrow
            edge = client.query(source=f"edge{n}", limit=rows).to_arrow()["price"]
            assert edge.type.scale == scale and edge.to_pylist() == edges[:rows]
    client.send(trades(3000), source="cents")
    cents = client.query(source="cents", type="trade").to_pandas()
    assert cents.price.equals(trades(3000).price) and client.send(cents).duplicates == 3000
    client.send(trades(1).assign(size="1234567890.1234567"), source="long")
    with raises(sluice.PrecisionWarning, "size has numbers of more than 15 digits"):
        client.query(source="long").to_pandas()
    assert client.query(source="none", columns=["time", "price"]).to_pandas().dtypes.equals(frame.dtypes[:2])


def quote_ties():
    """Both readings of equal timestamps are those of DuckDB's ASOF JOIN, or of pandas without DuckDB."""
    luck = random.Random(5)
    moments = [(symbol, NOW + ms * 10 ** 6) for ms in range(400) for symbol in ("TIE1", "TIE2")]
    quotes = [dict(symbol=symbol, time=ns, bid_price=n + 1, bid_size=1, ask_price=n + 2, ask_size=1)
              for n, (symbol, ns) in enumerate(moments) if luck.random() < 0.5]
    trades = [dict(symbol=symbol, time=ns, price=n + 1, size=1)
              for n, (symbol, ns) in enumerate(luck.choices(moments, k=1000))]
    for rows in quotes[::2], trades, quotes[1::2]:
        client.send(rows, source="ties")
    t, q = pd.DataFrame(trades), pd.DataFrame(quotes)
    for options, sign in ({}, ">"), ({"quote_ties": "none"}, ">"), ({"quote_ties": "all"}, ">="):
        theirs = (duckdb.sql(f"select price, bid_price from t asof left join q on t.symbol = q.symbol "
                             f"and t.time {sign} q.time").df() if len(ENGINES) > 1
                  else pd.merge_asof(t.sort_values("time"), q, on="time", by="symbol", allow_exact_matches=sign != ">"))
        ours = client.query(source="ties", with_quote=True, **options).to_pandas()
        got, wanted = (frame.sort_values("price").bid_price.astype(float).fillna(0).tolist()
                       for frame in (ours, theirs))
        assert got == wanted and len(got) == len(trades)


def markouts():
    """Each kind of table gets the mids that pandas finds, in the order of its rows."""
    luck = random.Random(6)
    quotes = pd.DataFrame([dict(symbol=luck.choice(["MARK", 'MARK,"']), time=pd.Timestamp(NOW + n * 10 ** 7, tz="UTC"),
                                bid_price=n + 1, bid_size=1, ask_price=n + 2, ask_size=1) for n in range(1000)])
    client.send(quotes, source="marks")
    fills = quotes.sample(200, random_state=1)[["symbol", "time"]].assign(note=object())
    offsets = {"mid_minus_1500ms": pd.Timedelta(seconds=-1.5), "mid_0": pd.Timedelta(0), "mid_2s": pd.Timedelta("2s")}
    wanted = {}
    for name, offset in offsets.items():
        at = fills.assign(time=fills.time + offset, row=range(len(fills))).sort_values("time")
        found = pd.merge_asof(at, quotes, on="time", by="symbol", allow_exact_matches=False).sort_values("row")
        wanted[name] = (found.bid_price + 0.5).where(found.time <= quotes.time.max()).fillna(0).tolist()
    plain = fills[["symbol", "time"]]
    local = plain.assign(time=plain.time.dt.tz_convert("Asia/Tokyo").dt.tz_localize(None))
    for table, options in [(fills, {}), (fills.set_index("time"), {}), (pl.from_pandas(plain).lazy(), {}),
                           (pa.table(plain.astype({"symbol": "category"})), {}), (local, {"time_zone": "Asia/Tokyo"}),
                           (plain.set_axis(["s", "t"], axis=1), {"on": ("s", "t")})]:
        mids = client.markouts(table, offsets.values(), columns=["mid"], **options).to_pandas()
        assert mids.fillna(0).to_dict("list") == wanted
    assert client.markouts(plain).to_pandas().mid.fillna(0).tolist() == wanted["mid_0"]
    assert client.markouts(plain[:0], "1s", columns=["mid"]).to_arrow().shape == (0, 1)
    with raises(sluice.DataError, "no column 'time'"):
        client.markouts(plain[["symbol"]])
    with raises(sluice.DataError, "time has no time zone: give time_zone="):
        client.markouts(local)
    with raises(sluice.DataError, "row 0 has no time"):
        client.markouts(plain.assign(time=plain.time.shift()))
    with raises(sluice.RequestError, "different offsets"):
        client.markouts(plain, [5]).to_arrow()


def questions():
    """Arguments reach the node, and its answers have the expected rows."""
    at = [pd.Timestamp(NOW + i * 10 ** 9 + 1, tz="UTC") for i in range(4)]
    client.send([dict(time=at[0], bid_price=9, bid_size=1, ask_price=11, ask_size=1),
                 dict(time=at[1], price=10, size=2), dict(time=at[2], price=12, size=3),
                 dict(time=at[0], bids=[(9, 1), (8, 2)], asks=[(11, 3, 1)], is_snapshot=True, sequence=1),
                 dict(time=at[2], bids=[(9, 0)], sequence=3)], source="asked", symbol="A&B")

    def prices(**options):
        return client.query(["A&B"], type="trade", **options).to_pandas().price.tolist()
    assert prices(start=at[1], end=at[2]) == prices(limit=1) == prices(where={"size": [Decimal(2)]}) == [10]
    assert prices(start=at[1].value + 1) == prices(order="newest", limit=1) == [12]
    assert prices(start=at[2].tz_convert("Asia/Tokyo").tz_localize(None), time_zone="Asia/Tokyo") == [12]
    assert client.query("A&B", group_by="type").to_polars()["events"].sum() == 5
    quoted = client.query("A&B", with_quote=True).to_pandas()
    assert quoted[["price", "ask_price"]].values.tolist() == [[10, 11], [12, 11]]
    recent = client.query("A&B", with_quote=True, quote_age_max=pd.Timedelta("1ms")).to_pandas()
    assert recent.ask_price.isna().tolist() == [True, True]
    assert prices(start=at[2].value // 10 ** 6) == [12]
    assert client.bars("A&B", "1h", times="ms").to_arrow()["time"].to_pylist() == [NOW // 10 ** 6]
    assert client.bars("A&B", "1mo", times="rfc3339", time_zone="UTC").to_polars()["time"][0].endswith(
        "-01T00:00:00.000000000Z")
    with raises(sluice.CutWarning, "first bar"):
        client.bars("A&B", "1h", start=at[2]).to_arrow()
    daily = dict(type="bar", time="2024-01-10T21:00:00Z", length_ns=86400 * 10 ** 9, open=1, high=1, low=1, close=1)
    client.send([daily], source="closes", symbol="CLOSE", history=True)
    with raises(sluice.Error, "two possible dates"):
        client.bars("CLOSE", "1d", end="2024-01-11").to_arrow()
    with raises(sluice.Error, "no venue"):
        client.bars("A&B", "1h", session="regular").to_arrow()
    with raises(sluice.BarWarning, "no sale conditions"):
        client.bars("A&B", "1h", conditions="cta").to_arrow()
    client.send([dict(type="trade", time="2024-02-01T10:00:00Z", price=2, size=1),
                 {**daily, "time": "2024-01-31T00:00:00Z"}], source="closes", symbol="MIXED", history=True)
    with raises(sluice.BarWarning, "left out"):
        client.bars("MIXED", "1h").to_arrow()
    assert client.bars("MIXED", "1d", conditions="none", time_zone="UTC").to_pandas().close.tolist() == [1, 2]
    assert client.send(quoted).duplicates == 2
    bars = client.bars("A&B", pd.Timedelta("1h")).to_pandas()
    assert bars[["open", "close", "volume", "trades"]].values.tolist() == [[10, 12, 5, 2]]
    bars = client.bars("A&B", pd.Timedelta("1s"), vwap=True, fill=True, start=at[1].floor("s"), end=at[3].ceil("s"))
    assert bars.to_pandas()[["close", "volume"]].values.tolist() == [[10, 2], [12, 3], [12, 0]]
    assert bars.to_polars()["vwap"].to_list()[:2] == [10, 12]
    assert client.bars("A&B", "1h", price="spread").to_pandas().close.tolist() == [2]
    assert client.latest("A&B", end=at[2]).to_pandas().price.dropna().tolist() == [10]
    watched = ["A&B"] + ["UNKNOWN%d" % n for n in range(10_000)]
    with raises(sluice.SymbolWarning, "'UNKNOWN0', .* and 9968 more"):
        client.latest(watched).to_arrow()
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", sluice.SymbolWarning)
        assert client.latest(watched, end=at[2]).to_arrow() == client.latest("A&B", end=at[2]).to_arrow()
    book = client.book("A&B", at=at[1]).to_pandas()
    assert book[["side", "level", "price", "size"]].values.tolist() == [
        ["bid", 1, 9, 1], ["bid", 2, 8, 2], ["ask", 1, 11, 3]]
    with raises(sluice.IncompleteError, "doubtful.*allow_doubtful=True"):
        client.book("A&B").to_polars()
    with raises(sluice.GapWarning, "doubtful"):
        client.book("A&B", allow_doubtful=True).to_polars()
    for wrong, words in (dict(start="soon"), "soon"), (dict(colums="x"), "colums"), (dict(symbol=[]), "empty list"), (
            dict(end=at[0].tz_localize(None)), "end: .* no time zone"), (dict(columns=["prize"]), "prize"):
        with raises(sluice.RequestError, words):
            client.query(**wrong).to_arrow()
    with raises(sluice.AccessError, "token"):
        sluice.Client(addresses, ca=options["ca"], token="wrong").query().to_arrow()


def several_books() -> None:
    """Each row names its book, and a query that has not chosen one is told so."""
    books = [("a", "XA"), ("a", "XB"), ("b", "XB"), ("b", None)]
    for n, (source, venue) in enumerate(books):
        client.send([dict(time=NOW + n, venue=venue, is_snapshot=n < 3, bids=[(n + 1, 1)], asks=[(9, 1)])],
                    source=source, symbol="BOOKS")
    for n, (source, venue) in enumerate(books):
        for read in ENGINES + [sluice.Answer.to_arrow]:
            with warnings.catch_warnings(record=True) as heard:
                warnings.simplefilter("always")
                rows = pl.DataFrame(read(client.book("BOOKS", at=NOW + n, allow_doubtful=True)))
            assert rows.select("source", "venue", "doubtful").rows() == [(source, venue, n == 3)] * 2
            assert any(w.category is sluice.BookWarning for w in heard) == (n > 0)
    assert client.book("BOOKS", source="a", venue="XA").to_pandas().price.tolist() == [1, 9]


def books_over_time() -> None:
    """Each row names its book and its doubt, and the best levels are quotes only on request."""
    start, second = NOW - NOW % 10**9 - 10**10, 10**9
    client.send([dict(time=start, venue="XA", is_snapshot=True, sequence=1, bids=[(2, 1, 7), (1, 3)], asks=[(9, 1)]),
                 dict(time=start + 1000, venue="XB", is_snapshot=True, bids=[(Decimal("0.5"), 1)]),
                 dict(time=start + second + 1000, venue="XA", sequence=3, bids=[(2, 0)])], source="a", symbol="SERIES")
    wanted = [(0, "XA", 1, 2, 1, 7, 9, False), (0, "XA", 2, 1, 3, None, None, False),
              (1000, "XB", 1, 0.5, 1, None, None, False), (second + 1000, "XA", 1, 1, 3, None, 9, True)]
    for read in ENGINES + [sluice.Answer.to_arrow]:
        with warnings.catch_warnings(record=True) as heard:
            warnings.simplefilter("always")
            rows = pl.DataFrame(read(client.books("SERIES", "change")))
        assert rows.select(pl.col("time").dt.epoch("ns") - start, "venue", "level", "bid_price", "bid_size",
                           "bid_orders", "ask_price", "doubtful").rows() == wanted
        assert any(w.category is sluice.GapWarning for w in heard)
    frame = client.books("SERIES", pd.Timedelta(seconds=1), start=start, end=start + 2 * second, depth=1).to_pandas()
    assert frame[["venue", "bid_price"]].values.tolist() == [["XA", 2], ["XA", 2], ["XB", 0.5]]
    with warnings.catch_warnings(record=True) as heard:
        warnings.simplefilter("always")
        assert len(client.latest("SERIES").to_arrow()) == 0
    assert [w.category for w in heard] == [sluice.BookWarning] and "book_quotes=True" in str(heard[0].message)
    assert client.latest("SERIES", end=start + 1, book_quotes=True).to_pandas().ask_price.tolist() == [9]


def cut_answers():
    """An answer never looks complete, wherever it is cut."""
    client.send(trades(100_000), source="cut")
    for early in 10, 90_000:
        with raises(sluice.IncompleteError, "scan.max"):
            client.query(source="cut", scan_max=early, order="log").to_pandas()
    stream = pa.BufferOutputStream()
    with pa.ipc.new_stream(stream, pa.schema([("n", pa.int64())])) as writer:
        writer.write(pa.record_batch([[1, 2]], ["n"]))
    whole = stream.getvalue().to_pybytes()
    with socket.create_server(("127.0.0.1", 0)) as server:
        def serve():
            for size in [*range(len(whole) + 1), None]:
                with server.accept()[0] as connection:
                    connection.recv(9999)
                    connection.sendall(b"HTTP/1.0 200 OK\r\n%s\r\n" % (b"Sluice-Gaps: 3\r\n" * (size is None))
                                       + whole[:size])
        threading.Thread(target=serve, daemon=True).start()
        answer = sluice.Client("http://127.0.0.1:%d" % server.getsockname()[1]).query()
        for _ in whole:
            with raises(sluice.IncompleteError, "broke off"):
                list(answer.iter_arrow())
        assert len(answer.to_arrow()) == 2
        with raises(sluice.GapWarning, "3 gaps"):
            answer.to_arrow()


def awkward_frames():
    """An edited time, a lone surrogate, a misspelt column and short floats in books are not misread."""
    frame = trades(3)
    frame = frame.assign(time_ns=[t.value for t in frame.time], time=frame.time.dt.floor("us"))
    frame.loc[1, "time"] += pd.Timedelta("1h")
    frame["venue"] = pd.Series(["ok", "ok", "\udc80"], dtype=object)
    for given in frame, frame.drop(columns="venue"):
        refusals = client.send(given, source="awkward%d" % len(given.columns), check=False).refusals
        assert [r.row for r in refusals] == ([1, 2] if given is frame else [1]) and "differ" in refusals[0].message
    with raises(sluice.DataError, "no column 'qtty'"):
        client.send(trades(1), source="awkward", rename={"qtty": "size"})
    naive = trades(2).assign(time=lambda f: f.time.dt.tz_convert("Etc/GMT-3").dt.tz_localize(None))
    for zone in "+03:00", "+0300":
        client.send(naive, source="offset", time_zone=zone)
    assert [e.time_ns for e in stored("offset")] == [NOW, NOW + 1001]
    level = pa.struct([("price", pa.float32()), ("size", pa.float32())])
    client.send(pa.table({"time": [NOW], "bids": pa.array([[(187.49, 0.1)]], pa.list_(level)),
                          "asks": pa.array([[(187.51, 1)]], pa.list_(pa.list_(pa.float32(), 2)))}), source="levels",
                symbol="A")
    book, = stored("levels")
    assert (book.bids[0][:2], book.asks[0].price) == ((Decimal("187.49"), Decimal("0.1")), Decimal("187.51"))
    with raises(sluice.RefusedError, "2262"):
        client.send(dict(time=np.datetime64("2600-01-01"), price=1, size=1), source="far", symbol="A", time_zone="UTC")
    client.send(dict(time=NOW, price=1, size=1), source="many", symbol="S7")
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", sluice.SymbolWarning)
        assert len(client.latest(["S%d" % i for i in range(500)], source="many").to_arrow()) == 1


def other_nodes():
    """A node that is too old, or stops in its answer, is passed over, and one that lags gives a warning."""
    stream = pa.BufferOutputStream()
    with pa.ipc.new_stream(stream, pa.schema([("n", pa.int64())])) as writer:
        writer.write(pa.record_batch([[1, 2]], ["n"]))
    good = b"HTTP/1.0 200 OK\r\nSluice-Lag-Ms: 5000\r\n\r\n" + stream.getvalue().to_pybytes()

    def node(answer):
        def serve():
            while True:
                with server.accept()[0] as connection:
                    connection.recv(9999)
                    connection.sendall(answer)
        server = socket.create_server(("127.0.0.1", 0))
        threading.Thread(target=serve, daemon=True).start()
        return "http://127.0.0.1:%d" % server.getsockname()[1]
    assert len(sluice.Client(node(good[:-9]), node(good)).query().to_arrow()) == 2
    limit = b'HTTP/1.0 503 Service Unavailable\r\nSluice-Fault: limit\r\n\r\n{"error":"less"}'
    with raises(sluice.IncompleteError, "less"):
        sluice.Client(node(limit)).query().to_arrow()
    with raises(sluice.StaleWarning, "5.0 s behind"):
        sluice.Client(node(good)).query(barrier=False).to_arrow()


def engines():
    """Engines read an Answer itself, and compute the right value or fail."""
    n = 100_000
    client.send(trades(n), source="engines")
    answer = client.query(source="engines", type="trade")
    whole, wanted = answer.to_arrow(), sum(Decimal(18700 + i % 100) / 100 * (1 + i % 7) for i in range(n))
    assert pa.table(answer).drop_columns("risk").equals(whole.drop_columns("risk"))
    assert pa.RecordBatchReader.from_stream(answer).read_next_batch().num_rows < n
    assert pa.table(client.query(source="none", type="trade")).schema == whole.schema
    assert pa.table(client.bars("AAPL", "1h", source="engines", vwap=True))["vwap"].to_pylist() == [
        round(wanted / sum(1 + i % 7 for i in range(n)), 18)]
    client.send(trades(n // 4).assign(price=["187.5"] * (n // 4 - 1) + ["0.0000000015"]), source="fine")
    fine, with_decimals = client.query(source="fine", type="trade"), {}
    for decimals, last in (18, "0.0000000015"), (9, "0.000000002"):
        with_decimals[decimals] = client.query(source="fine", type="trade", decimals=decimals)
        assert pa.table(with_decimals[decimals])["price"][-1].as_py() == Decimal(last)
    for read in ENGINES:
        assert len(read(answer)) == n
        with raises(Exception, "price has a number with more than 9 decimals.*decimals=18"):
            read(fine)
        with raises(Exception, "scan.max"):
            read(client.query(source="engines", scan_max=90_000, order="log"))
    with raises(sluice.RequestError, "prize"):
        pa.table(client.query(columns=["prize"]))
    if len(ENGINES) > 1:
        assert pl.DataFrame(answer).select((pl.col("price") * pl.col("size")).sum()).item() == wanted
        assert duckdb.sql("select sum(price * size) from answer").fetchall() == [(wanted,)]
        assert duckdb.sql("select count(*) from answer a join answer b on a.id = b.id and a.size = 1").fetchall() == [
            (len(range(0, n, 7)),)]
        with raises(duckdb.Error, "Overflow"):
            duckdb.from_arrow(with_decimals[18]).sum("price * size").fetchall()


def engines_and_bad_nodes():
    """An engine fails on an answer that breaks off, shows its warnings, and hangs up when it has read enough."""
    batch, stream = pa.record_batch([np.arange(10_000)], ["n"]), pa.BufferOutputStream()
    with pa.ipc.new_stream(stream, batch.schema) as writer:
        writer.write(batch)
    whole, asked, ended = stream.getvalue().to_pybytes(), [], threading.Semaphore(0)

    def answer_of(headers, body, endless=b""):
        def serve():
            while True:
                with contextlib.suppress(ConnectionError), server.accept()[0] as connection:
                    asked.append(connection.recv(9999))
                    connection.sendall(b"HTTP/1.0 200 OK\r\n%s\r\n" % headers + body)
                    while endless:
                        connection.sendall(endless)
                if endless:
                    ended.release()
        server = socket.create_server(("127.0.0.1", 0))
        threading.Thread(target=serve, daemon=True).start()
        return sluice.Client("http://127.0.0.1:%d" % server.getsockname()[1]).query()
    cut = answer_of(b"", whole[:-8])  # lacks only the mark of its end
    for read in ENGINES:
        with raises(Exception, "broke off after 10,000 rows"):
            read(cut)
        doubtful = answer_of(b"Sluice-Gaps: 3\r\nSluice-Warnings: withdrawn\r\n", whole)
        for _ in range(2):
            with warnings.catch_warnings(record=True) as caught:
                warnings.simplefilter("always")
                assert len(read(doubtful)) == 10_000
            assert all(any(words in str(w.message) for w in caught) for words in ("3 gaps", "withdrawn"))
    reader = pa.RecordBatchReader.from_stream(cut)
    for _ in range(2):
        with raises(pa.ArrowException, "the answer"):
            reader.read_all()
    endless = answer_of(b"", whole[:-8], batch.serialize().to_pybytes())
    with pa.RecordBatchReader.from_stream(endless) as reader:
        assert reader.read_next_batch().equals(batch)
    assert ended.acquire(timeout=60)
    if len(ENGINES) > 1:
        asked.clear()
        with duckdb.connect() as db:
            assert db.sql("select n from endless limit 2").fetchall() == [(0,), (1,)]
        assert ended.acquire(timeout=60) and len(asked) == 1


def tables_like_queries():
    """A subscription's tables equal the answer to a query, in batches of any size."""
    for source, decimals in ("tables", 9), ("tables-fine", 18):
        n = client.send(itertools.chain(varied_events.as_dicts(900, source, decimals), varied_events.as_bytes(source)))
        answer = client.query(source=source, as_sent=True, order="log")

        def tables(size):
            return list(client.subscribe(where={"source": [source]}, start="first", end="now").tables(size, 60))
        batch, = tables(10_000)
        got, wanted = batch.to_arrow(), answer.to_arrow()
        got.validate(full=True)
        assert got.schema == wanted.schema and len(batch) == n.accepted and batch.shares is None
        names = [name for name in wanted.column_names if name != "risk"]  # only queries score every event
        for name in names:
            assert got[name].equals(wanted[name]), (name, next(
                pair for pair in zip(got[name].to_pylist(), wanted[name].to_pylist()) if pair[0] != pair[1]))
            assert wanted[name].null_count < len(wanted), name
        assert pa.table(batch).equals(got) and batch.to_arrow(["raw", "time"]).equals(got.select(["raw", "time"]))
        for size in 13, 301:
            assert [row for part in tables(size) for row in part.to_arrow(names).to_pylist()] == wanted.select(
                names).to_pylist()
        assert batch.to_polars(names).equals(answer.to_polars().drop("risk"))
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", sluice.PrecisionWarning)
            assert batch.to_arrow(names, exact=False).equals(answer.to_arrow(exact=False).select(names))
            flat = [name for name in names if name not in ("bids", "asks")]
            pd.testing.assert_frame_equal(batch.to_pandas(flat), answer.to_pandas()[flat])
    with raises(sluice.RequestError, "columns must be some of these"):
        batch.to_arrow(["prize"])


def damaged_events():
    """Damaged events raise ValueError, or give the same valid rows alone as they do in a large batch."""
    outcomes = set()

    def rows(events):
        batch = _columns.to_batch([pb.repeated(pb.fields_with_repeated(b"".join(
            pb.message(1, event) for event in events)))], {}, None)
        batch.validate(full=True)
        return batch
    client.send(varied_events.as_dicts(150, "damaged", 18))
    for event in stored("damaged"):
        data = bytearray(event.raw)
        data[random.randrange(len(data))] ^= 1 << random.randrange(8)
        try:
            alone = rows([bytes(data)])
        except ValueError as e:
            assert type(e) is ValueError, e
            with raises(ValueError, "an event"):
                rows([bytes(data)] * 60)
            outcomes.add("refused")
        else:
            assert rows([bytes(data)] * 60)[59:].equals(alone), data
            outcomes.add("read")
    assert outcomes == {"refused", "read"}
    pairs = [pb.message(10, pb.text(1, key) + pb.text(2, value)) for key, value in zip("aba", ("1", b"\xff", ""))]
    assert rows([b"\x08\x40" + b"".join(pairs)])["attributes"].to_pylist() == [[("b", "\ufffd"), ("a", "")]]


def tables_like_batches():
    """Tables have the positions, commits and shares of lists, and decode no more than a few events of each frame."""
    client.send(trades(5000).assign(symbol=list("ABCDE") * 1000), source="commits")
    events = stored("commits")
    ids = [event.ingestion_id for event in events]

    def subscribe(name=None, **more):
        return client.subscribe(name, {"source": ["commits"]}, **{"start": "first"} | more)

    def ids_of(batches):
        return [cell for batch in batches for cell in batch.to_arrow("ingestion_id")[0].to_pylist()]
    with mock.patch.object(sluice._decode, "read_usual", wraps=sluice._decode.read_usual) as decoded:
        tables = list(subscribe(end="now").tables(700, 60))
    assert 0 < decoded.call_count < 100 and ids_of(tables) == ids
    assert [(len(t), t.position) for t in tables] == [
        (len(b), b.position) for b in subscribe(end="now").batches(700, 60)]
    with contextlib.closing(iter(subscribe("commits").tables(700, 60))) as loop:
        next(loop).commit()
        next(loop)
    assert ids_of(subscribe("commits", end="now", after=tables[1].position, start=None).tables()) == ids[1400:]

    async def in_group(rows, commits):
        got, subscription = [], subscribe("table-group", group=True)
        async for batch in subscription.tables(1000):
            assert batch.generation
            got += zip(ids_of([batch]), batch.shares, strict=True)
            if len(got) == rows:
                subscription.close()
            if commits:
                batch.commit()
        return got
    shares = [(e.ingestion_id, e.share) for e in itertools.islice(subscribe("list-group", group=True), 5000)]
    assert asyncio.run(in_group(5000, False)) == asyncio.run(in_group(5000, True)) == shares
    client.send(trades(1, 5000), source="commits")
    assert asyncio.run(in_group(1, True))[0][0] == stored("commits")[-1].ingestion_id


def own_writes():
    """The first address is a follower's."""
    for i in range(20):
        client.send(trades(1, i), source="own")
        assert len(client.query(source="own").to_arrow()) == i + 1


def through_failures():
    """The test kills the leader, and then the active region, whose last events the other one lacks."""
    class Frames:
        steps = ["kill the leader", "stop the other region", "fail over"]

        def __iter__(self):
            for i in range(4):
                yield trades(900, 900 * i)
                if self.steps:
                    if i > 0:  # the frames so far are stored
                        seen.extend(next(events) for _ in range(900 * (i + 1) - len(seen)))
                    ask(self.steps.pop(0))

    def once():
        yield trades(1)
        result = client.send(Frames(), source="feed", durability="quorum")
        assert (result.accepted + result.duplicates, result.refused) == (3600, 0)
        yield trades(1, 1)
    subscription, seen = client.subscribe("reader", {"source": ["feed"]}, start="first"), []
    events = iter(subscription)
    assert client.send(trades(5), source="both", durability="region") == sluice.SendResult(accepted=5)
    with raises(sluice.RollbackError, "send all rows again"):
        client.send(once(), source="iterator", durability="quorum")
    with raises(sluice.RollbackError, "failover"):
        next(events)
    seen[1800:] = itertools.islice(subscription, 1800)
    assert sorted(e.time_ns for e in seen) == sorted(e.time_ns for e in stored("feed")) == [
        NOW + i * 1001 for i in range(3600)]
    assert client.query(source="feed").to_pandas().price.equals(trades(3600).price)


options = json.loads(sys.argv[1])
addresses, command = options.pop("addresses"), options.pop("command")
for call in "send", "send_async":  # the cases share a node, and send the same trades to sources of their own
    setattr(sluice.Client, call, functools.partialmethod(getattr(sluice.Client, call), keep_both=True))
with sluice.Client(addresses, **options) as client:
    assert "site-packages" in sluice.__file__
    for line in sys.stdin:
        try:
            globals()[line.strip()]()
            print("passed", flush=True)
        except Exception:
            print(json.dumps(traceback.format_exc()), flush=True)
