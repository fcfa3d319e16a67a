"""python_cases.py - what test_wheel.py runs in the analysts' Python, where the wheel is installed.

`python_cases.py OPTIONS` makes a client with these options, as JSON. It then runs the cases whose names come on stdin,
and answers each with a line.
"""
import contextlib
import io
import json
import random
import re
import sys
import time
import traceback
import warnings
from decimal import Decimal

import numpy as np
import pandas as pd
import polars as pl
import pyarrow as pa
import pyarrow.parquet as pq

import sluice

NOW = (time.time_ns() // 10 ** 9 // 3600 - 1) * 3600 * 10 ** 9
warnings.simplefilter("error")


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
               [0, 1, -7, 2 ** 62, 2 ** 63 - 1, -2 ** 63], ["187.50", "1e-18", "1e-19", "x", "", "9" * 20],
               [Decimal("187.50"), Decimal("-1e-9")], [Decimal("12345678901.5"), Decimal("1e-18"), Decimal("1e19")]]
    kinds = {"time": [[NOW, NOW + 1, 5], ["2013-10-08T13:30:00.000000001Z", "2013-10-08", "2013-10-08 13:30"]],
             "venue_timestamp": [[NOW, -1]], "symbol": [["A", "Ä", ""], [7, 8], [b"A", b"\xff"]],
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
        options = dict(source="random-%d" % turn, history=True, check=False)
        first, second = client.send(table, **options), client.send(table.to_pylist(), **options)
        assert (first.refusals, first.accepted) == (second.refusals, second.duplicates), (pools, first, second, [
            (a, b) for a, b in zip(first.refusals, second.refusals) if a != b][:1])
        reasons |= {refusal.message for refusal in first.refusals} | {first.accepted > 0}
    assert True in reasons and len(reasons) > 20


def bad_frames():
    frame = trades(40000)
    frame.loc[[1, 39999], "price"] = float("nan"), float("inf")
    frame.loc[20000, "time"] = pd.NaT
    with raises(sluice.RefusedError, "3 of 40,000 .*\n.*row 1: price is missing or NaN.*\n.*row 20000: time is missing"
                                     ".*\n.*row 39999: price: inf"):
        client.send(frame, source="bad")
    frame = trades(2)
    for bad, words in ((frame.assign(time=frame.time.dt.tz_localize(None)), "no time zone: give time_zone="),
                       (frame.assign(desk=1, book=2), "unknown columns: desk, book"), (frame.price, "Series"),
                       (frame.drop(columns="time"), "no column 'time'"), (frame.assign(Price=1), "mean the same"),
                       (frame.assign(symbol=["A", 1]), "'symbol' cannot be read"), (__file__, "no Parquet file"),
                       (frame.assign(price=[[1], [2]]), "'price' cannot be of the type")):
        with raises(sluice.DataError, words):
            client.send(bad, source="unsent")
    with raises(sluice.DataError, "ambiguous"):
        client.send(frame.assign(time=pd.Timestamp("2013-11-03 01:30")), source="unsent", time_zone="America/New_York")
    assert stored("unsent") == []
    client.send(frame.assign(desk=["a", None]), source="kept", other_columns="keep")
    client.send(frame.assign(desk=1), source="kept", other_columns="skip")
    assert [e.attributes for e in stored("kept")] == [{"desk": "a"}, None, None]


def large_file():
    """Of a Parquet file, only a small part is in memory at a time."""
    table = pa.table(trades(400_000).assign(id=lambda f: f.index, trade_id=lambda f: f.index.astype(str) + "x" * 24))
    pq.write_table(table, "large.parquet", row_group_size=len(table))
    size, before, peak = table.nbytes, pa.total_allocated_bytes(), []

    class Watch(io.StringIO):
        def write(self, text):
            peak.append(pa.total_allocated_bytes() - before)
            return super().write(text)
    sluice._progress.DELAY_S = sluice._progress.PERIOD_S = 0
    with contextlib.redirect_stderr(Watch()) as shown, sluice.Client(addresses, **options, progress=True) as watched:
        assert watched.send("large.parquet", source="large").accepted == 400_000
    assert "sent 400,000 of 400,000 rows" in shown.getvalue() and max(peak) < size / 2, (max(peak), size)


def through_failures():
    """The test kills the leader, and then the active region, whose last events the other one lacks."""
    class Frames:
        steps = ["kill the leader", "stop the other region", "fail over"]

        def __iter__(self):
            for i in range(4):
                yield trades(900, 900 * i)
                if self.steps:
                    if len(self.steps) == 1:
                        seen.extend(next(events) for _ in range(2700))
                    ask(self.steps.pop(0))
    subscription, seen = client.subscribe("reader", start="first"), []
    events = iter(subscription)
    result = client.send(Frames(), source="feed")
    assert (result.accepted + result.duplicates, result.refused) == (3600, 0)
    with raises(sluice.RollbackError, "failover"):
        next(events)
    for event in subscription:
        seen[1800:] = seen[1800:] * (event.time_ns != NOW + 2700 * 1001) + [event]
        if event.time_ns == NOW + 2699 * 1001:
            break
    assert sorted(e.time_ns for e in seen) == sorted(e.time_ns for e in stored("feed")) == [
        NOW + i * 1001 for i in range(3600)]


options = json.loads(sys.argv[1])
addresses = options.pop("addresses")
with sluice.Client(addresses, **options) as client:
    assert "site-packages" in sluice.__file__
    for line in sys.stdin:
        try:
            globals()[line.strip()]()
            print("passed", flush=True)
        except Exception:
            print(json.dumps(traceback.format_exc()), flush=True)
