"""own_frames.py ADDRESSES - runs in the analysts' Python, and checks the DataFrames of test_own_messages.py."""
import sys
import time
import warnings

import pandas as pd
import pyarrow as pa

import sluice

warnings.simplefilter("error")
client = sluice.Client(sys.argv[1])

good = {"execution": {"qty": [{"numeric": [">=", 100]}]}}
with warnings.catch_warnings(record=True) as caught:
    warnings.simplefilter("always")
    whole = client.query(type="execution").to_pandas()
    assert len(client.query(type="execution", where=good).to_polars()) == 6
    assert len(client.query(type="execution", columns=["execution.qty"]).to_arrow()) == 7
assert [w.category for w in caught] == [sluice.MisfitWarning] * 3
assert whole.schema_error.notna().tolist() == [True] + [False] * 6 and whole["execution.qty"][0] is pd.NA

answer = client.query(type="execution", source="oms")
frame, polar = answer.to_pandas(), answer.to_polars()
assert pa.types.is_struct(answer.to_arrow().schema.field("execution").type) and list(frame) == polar.columns
assert list(next(answer.iter_pandas())) == list(next(answer.iter_polars()).columns) == list(frame)
assert [str(frame["execution." + name].dtype) for name in "qty trader big is_final leg.price sent".split()] == [
    "Int64", "Int64", "UInt64", "boolean", "float64", "datetime64[ns, UTC]"]
for name, wanted in {"side": ["BUY", "SELL"], "trader": [None, 1], "big": [None, 2 ** 64 - 1],
                     "leg.venue": ["XNAS"] * 2, "token": [b"\xff0", b"\xff1"]}.items():
    assert polar["execution." + name].to_list()[:2] == wanted
    assert [None if cell is pd.NA else cell for cell in frame["execution." + name][:2]] == wanted
assert list(frame["execution.fills"][1]) == [1, -1] and frame["execution.tags"][1] == {"desk": "d1"}
assert [part["n"] for part in frame["execution.parts"][1]] == [2 ** 53 + 1, None]

columns = ["execution.account", "execution.fills", "execution.parts", "execution.leg"]
chosen = client.query(type="execution", source="oms", where={"execution": {"side": ["SELL"]}}, columns=columns)
assert list(chosen.to_pandas()) == chosen.to_polars().columns == columns[:3] + [
    "execution.leg.venue", "execution.leg.price"]
assert len(pa.table(chosen)) == 3
timed = client.query(type="execution", source="oms", times="ms").to_polars()
assert timed["execution.sent"][1] == 1_790_000_001_123 and timed["execution.parts"][1][0]["at"] == -1
assert timed["execution.marks"].to_list()[1] == [{"key": "k", "value": 5000}]
counts = client.query(type="execution", source="oms", group_by="execution.account").to_polars()
assert dict(counts.rows()) == {"ACC0": 2, "ACC1": 1, "ACC2": 1, "ACC3": 1, "ACC4": 1}
assert client.latest(type="execution").to_pandas()["execution.qty"].tolist() == [105]

# Decoded fields are never dropped, and their empty columns do not keep other types from being sent again.
for data in frame, polar, answer.to_arrow(), frame.to_dict("records"):
    for result in client.send(data, check=False), client.send(data, other_columns="skip", check=False):
        assert result.refused == 6 and all("is a field of a message" in each.message for each in result.refusals)
assert client.send(frame[["time", "type", "execution.qty"]], source="few").accepted == 6
assert client.query(source="few").to_polars()["execution.qty"].to_list() == frame["execution.qty"].tolist()
client.send([{"time": time.time_ns(), "symbol": "AAPL", "price": 1, "size": n} for n in (1, 2, 3)], source="beside")
beside = client.query(source="beside")
assert "execution.qty" in beside.to_pandas()
for data in beside.to_pandas(), beside.to_polars(), beside.to_arrow():
    assert client.send(data) == sluice.SendResult(duplicates=3)
assert client.send(client.subscribe(where={"source": ["oms"]}, start="first", end="now")).duplicates == 6
