"""test_shippers.py - POST /ingest for clients that go by the status, what a receipt tells to withdraw, generations, and
the requests that the recipes of docs/send/recipes.md describe.
"""
import csv
import json
import re
import time
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import requests
import yaml

from pages import blocks, section
from sluice_node import WAIT_S, Node, batch_bytes, expect, expect_equal, free_port, trade, wait_until

ADDRESS = "127.0.0.1:%d" % free_port()
JSON, NDJSON, PROTOBUF = "application/json", "application/x-ndjson", "application/x-protobuf"
NOW_NS = time.time_ns()
PAGE = "docs/send/recipes.md"


@pytest.fixture(scope="module", name="node", autouse=True)
def shared() -> Iterator[Node]:
    with Node("shippers", http__listen=ADDRESS) as node:
        yield node


def post(body: str | bytes, query: str = "shipper=true", kind: str = NDJSON, status: int = 200, key: str = "") -> Any:
    headers = {"Content-Type": kind, **({"Idempotency-Key": key} if key else {})}
    answer = requests.post("http://%s/ingest?%s" % (ADDRESS, query), body, headers=headers, timeout=WAIT_S)
    expect_equal(answer.status_code, status, "the status of " + answer.text[:500])
    return answer.json()


def line(source: str, **more: Any) -> str:
    event = {"type": "trade", "source": source, "timestamp": NOW_NS, "symbol": "AAPL", "price": 187.5, "size": 100}
    return json.dumps(event | more) + "\n"


def counts(answer: Any) -> tuple[int, int, int]:
    return answer["accepted"], answer["duplicates"], answer["refused"]


def format_set(node: Node, path: Path, mapping: str) -> None:
    path.write_text(mapping)
    node.cli("format", "set", path.stem, str(path))


@pytest.mark.parametrize("query", ["shipper=true", "shipper=true&format=open"])
def test_bad_records(node: Node, query: str) -> None:
    """a bad line or element is counted, and takes no other with it, wherever it was cut off"""
    good = line("lines").encode()
    bad = [b"[INFO] begun", b"\0\xff\0", b"{}", b"}", b'{"a":' * 99] + [good[:n] for n in range(1, len(good) - 1)]
    before = node.ledger()["events"]["reasons"].get("decode_malformed", 0)
    answer = post(b"".join(b + b"\n" + good for b in bad), query)
    expect_equal([e["status"] for e in answer["events"]], ["refused", "accepted"] * len(bad), "the entries")
    expect_equal(node.ledger()["events"]["reasons"]["decode_malformed"] - before, len(bad), "the ledger's count")
    answer = post('[%s, "a\\",]", null, [1], {"type": x}, %s]' % (line("list"), line("list")), query, JSON)
    expect_equal(counts(answer), (2, 0, 4), "a list")
    expect_equal((answer["firstUnreadable"]["event"], answer["firstUnreadable"]["line"]), (2, 2), "the first bad one")
    expect_equal(counts(post(json.dumps(json.loads(line("wide")), indent=1), query, JSON)), (1, 0, 0), "one object")
    expect_equal(counts(post("x\ny\n", query, status=422)), (0, 0, 2), "only bad lines")
    expect_equal(counts(post("\n", query)), (0, 0, 0), "no line")
    expect_equal(counts(post("[,]", query, JSON, 422)), (0, 0, 2), "empty elements")
    post("[" + line("cut"), query, JSON, 400)
    post("x\n" * 1025, query, status=413)


def test_bad_rows(node: Node, tmp_path: Path) -> None:
    """so is a bad row of a table, and the operator sees what is wrong with the first one"""
    format_set(node, tmp_path / "rows.yaml", "input: csv\nfields: {type: {value: trade}, symbol: s, price: cost}\n")
    answer = post('s,cost\nA,1\nA,much\nA,2\n"A,3\nA,4\n', "shipper=true&format=rows", "text/csv")
    expect_equal((counts(answer), answer["firstUnreadable"]["line"]), ((3, 0, 2), 3), "the answer")
    expect("cost" in [r["member"] for r in node.ledger()["refusals"]], "the column is not named")


def repeat_warnings(node: Node) -> int:
    return sum(int(r["count"]) for r in node.ledger().get("refusals", []) if r["reason"] == "taken_for_repeat")


def test_repeats(node: Node) -> None:
    """equal records without ids stay apart, and are not doubled by a repeat, even by one that has grown"""
    before = repeat_warnings(node)
    expect_equal(counts(post(line("equal") * 3)), (3, 0, 0), "the first time")
    expect_equal(counts(post(line("equal") * 5)), (2, 3, 0), "the repeat")
    expect_equal(counts(post(line("equal", size=1) + line("equal"))), (2, 0, 0), "another body")
    expect_equal(counts(post(line("equal", id="own") * 2)), (1, 1, 0), "a duplicate that is certain")
    expect_equal(repeat_warnings(node) - before, 1, "warnings")


def test_records_without_times(node: Node, tmp_path: Path) -> None:
    """a log line that recurs is a duplicate only if its whole body is, and then the operator is warned"""
    query, record = "shipper=true&format=open", '{"type":"log","message":"connection lost"}\n'
    before = repeat_warnings(node)
    expect_equal(counts(post(record, query)), (1, 0, 0), "the first body")
    expect_equal(counts(post(record * 2, query)), (2, 0, 0), "one that begins alike")
    expect_equal(counts(post(record + "bad", query)), (1, 0, 1), "one that differs outside its events")
    expect_equal(counts(post(record * 2, query)), (0, 2, 0), "a repeat")
    expect_equal(repeat_warnings(node) - before, 1, "warnings")
    format_set(node, tmp_path / "named.yaml", "fields: {type: {value: trade}, id: n, symbol: s, price: p}\n")
    post('{"n":"1","s":"A","p":1}', "shipper=true&format=named")
    answer = post('{"n":"1","s":"A","p":2}', "shipper=true&format=named", status=422)
    expect_equal(answer["events"][0]["reason"], "id_conflict", "another record with the same id")


def test_ids_never_change() -> None:
    """a repeat may reach a node of a later release, so that one must make the same ids"""
    answer = post(line("old", timestamp="2001-01-01T00:00:00Z") * 2, status=422)
    expect_equal([e["id"] for e in answer["events"]], ["1fe9feafe290ba1b8c87da1e", "810daff12acf70977d354b39"], "ids")
    answer = post('{"type":"log"}', "shipper=true&format=open&source=old")
    expect_equal(answer["eventId"], "c38a4410a335ab1f0f67d8c6", "the id of a record without a time")


def test_rate(node: Node) -> None:
    """a body that is larger than the burst is stored whole, and then nobody gets past the rate"""
    quote = json.dumps({"type": "quote", "source": "rate", "timestamp": NOW_NS, "symbol": "A", "bidPrice": 1,
                        "bidSize": 1}) + "\n"
    second = quote + line("rate", size=2) * 499
    raw = trade("rate", b"type-last")
    node.set("admit.trade", "rate 1 burst 100")
    expect_equal(counts(post(line("rate") * 1000)), (1000, 0, 0), "the first body")
    expect_equal(counts(post(second, status=429)), (0, 0, 500), "the second one")
    post("bad\n" + line("rate"), status=429)
    post(line("rate"), "", status=429)
    post(batch_bytes([raw[2:] + raw[:2]]), kind=PROTOBUF, status=429)
    node.set("admit.trade", "rate 10000 burst 100")
    wait_until(lambda: requests.post("http://%s/ingest?shipper=true" % ADDRESS, second, timeout=WAIT_S,
                                     headers={"Content-Type": NDJSON}).ok, "a repeat is taken")
    node.set("admit.trade", "accept")
    expect_equal(counts(post(second)), (0, 500, 0), "what the repeat has stored")


def test_paused(node: Node) -> None:
    """a bad record does not hide that the others have to come again"""
    node.cli("cluster", "pause")
    post("bad\n" + line("paused"), status=503)
    node.cli("cluster", "resume")
    expect_equal(counts(post("bad\n" + line("paused"))), (1, 0, 1), "the repeat")


def test_what_to_withdraw() -> None:
    """a receipt names the record and the sources of the events that it has stored, and of no others"""
    post(line("known", id="1"), "")
    answer = post(line("known", id="1") + line('a"b') + line("old", timestamp="2001-01-01T00:00:00Z") + line("c"), "",
                  status=422)
    record = answer["events"][1]["ingestionId"].rpartition("-")[0]
    expect_equal(answer["withdraw"], {"first": record, "last": record, "sources": ['a"b', "c"]}, "what to withdraw")
    expect("withdraw" not in post(line("known", id="1"), ""), "a duplicate is not this request's")
    expect_equal(list(post("".join(map(line, "123456789")), "")["withdraw"]), ["first", "last"], "of nine sources")


def test_warnings(node: Node, tmp_path: Path) -> None:
    """a doubt of the format refuses the body, and a response has the warnings of no earlier request"""
    lean = Path("userspace/common/import/formats/quantconnect-bars.yaml").read_text()
    format_set(node, tmp_path / "lean.yaml", lean.replace("volume: volume", "volume: { from: volume, default: 0 }"))
    query = time.strftime("format=lean&file=%Y%m%d_a_minute_trade.csv", time.gmtime(NOW_NS // 10**9 - 2 * 86400))
    body = "34200000,250000,300000,200000,250000,1\n34260000,250000,300000,200000,250000%s\n"
    answer = post(body % ".5,1", query + "&shipper=true", "text/csv", status=400)
    expect("has decimals" in answer["error"] and answer["line"] == 2, answer)
    for ending, warnings in [(",", ["volume-missing"]), (",1", None)]:
        answer = post(body % ending, query, "text/csv")
        expect_equal((answer["refused"], answer.get("warnings")), (0, warnings), "with " + ending)


def test_open_stores_no_trade_with_doubtful_numbers(node):
    """`open` reads what a record settles, and otherwise keeps it under another type"""
    for i, (members, stored, warnings) in enumerate([
            ({"price": "1,234.50", "shares": 3}, ("trade", 1234.5, 3), None),
            ({"price": 2, "volume": 900, "lastSize": 3}, ("trade", 2, 3), None),
            ({"price": 2, "size": "3.0", "qty": 3, "venue": "XNAS", "exchange": "Nasdaq"}, ("trade", 2, 3), None),
            ({"price": 2}, ("trade", 2, 0), ["size-missing"]), ({"note": 1}, ("trade", None, None), ["prices-missing"]),
            ({"price": "1,234", "size": 3}, ("unread-trade", None, None), ["prices-missing"]),
            ({"price": 2, "quantity": -3}, ("unread-trade", None, None), ["prices-missing"]),
            ({"price": 0, "size": 0}, ("unread-trade", None, None), ["prices-missing"]),
            ({"price": 0, "size": 1}, ("trade", 0, 1), None),
            ({"type": "quote", "bid": -1, "bidSize": 0, "ask": 2}, ("unread-quote", None, None), ["prices-missing"]),
            ({"last": 2, "size": 3}, ("unread-trade", None, None), ["prices-missing"]),
            ({"price": 2, "size": 3, "qty": 4}, ("unread-trade", None, None), ["column-ambiguous", "prices-missing"])]):
        record = json.dumps({"type": "trade", "symbol": "OPEN%d" % i, **members})
        expect_equal(post(record, "format=open&shipper=true").get("warnings"), warnings, record)
        event = json.loads(node.cli("query", "--json", "--symbol", "OPEN%d" % i).stdout)
        expect_equal((event["type"], event.get("price"), event.get("size")), stored, record)
    answer = post('{"type":"trade","symbol":"RIVAL","price":1,"size":1}\n' + record, "format=open", status=400)
    expect("size: is 3, but qty is 4" in answer["error"] and answer["line"] == 2, answer)
    expect_equal(node.cli("query", "--json", "--symbol", "RIVAL").stdout, b"", "of a refused body")
    for zone, status in ("EST", 400), ("Etc/GMT-3", 400), ("America/New_York", 200):
        answer = post('{"type":"note"}', "format=open&time-zone=" + zone, status=status)
        expect_equal("time-zone is ambiguous" in answer.get("error", ""), status == 400, zone)


def test_generation() -> None:
    """a generation is appended to each id, or refused"""
    answer = post(line("gen", id="own") + line("gen") + line("gen", id="x" * 63), "generation=2", status=422,
                  key="k")
    expect_equal([e.get("reason", e["id"]) for e in answer["events"]], ["own~2", "k/1~2", "decode_bounds"], "the ids")
    expect_equal(post(trade("gen", b"pb"), "generation=12", PROTOBUF)["events"][0]["id"], "pb~12", "in protobuf")
    for query in "generation=0", "generation=", "generation=2x", "generation=4294967298", "shipper=yes":
        expect(post(line("gen"), query, status=400)["error"].startswith(query.split("=")[0] + ":"), query)


def test_corrected_body(node: Node) -> None:
    """after a withdrawal, the same body is refused and counted, and a generation stores it whole"""
    body = line("wrong") * 2
    load = post(body)["withdraw"]
    node.cli("withdraw", "add", *load["sources"], load["first"], load["last"], "--yes")
    expect("generation" in post(body, status=422)["message"], "no advice")
    expect_equal(counts(post(body + line("other"))), (1, 0, 2), "beside a good record")
    expect_equal(node.ledger()["events"]["reasons"]["withdrawn"], 4, "the ledger's count")
    expect_equal(counts(post(body, "shipper=true&generation=2")), (2, 0, 0), "with a generation")
    shown = requests.get("http://%s/events?source=wrong" % ADDRESS, timeout=WAIT_S).json()["events"]
    expect_equal([e["id"][-2:] for e in shown], ["~2", "~2"], "what a query shows")


def test_generation_of_cancels() -> None:
    """a cancel and a correction find their trades, whatever the generations"""
    def fix(name: str, **more: Any) -> str:
        return line("fixes", id=name, symbol="FIX", **more)
    post(fix("a", tradeId="a", size=1), "")
    post(fix("b", tradeId="b", size=20) + fix("c", cancels="a") + fix("d", corrects="b", size=300), "generation=2")
    bars = requests.get("http://%s/bars?format=csv&length=1m&symbol=FIX" % ADDRESS, timeout=WAIT_S).text
    expect_equal([row["volume"] for row in csv.DictReader(bars.splitlines())], ["300"], "the volume in " + bars)


def test_generation_of_matched_trades(node: Node) -> None:
    """a corrected file is matched with the stream, but not with the withdrawn file"""
    ms = NOW_NS // 1_000_000
    post(json.dumps({"e": "trade", "E": ms, "s": "TWIN", "t": 1, "p": "5", "q": "1", "T": ms, "m": True, "M": True}),
         "format=binance-stream&source=binance")
    rows = "".join("%d,5,1,5,%d,True,True\n" % (n, ms * 1000 + 7) for n in (1, 2))
    query = "format=binance-trades&symbol=TWIN&source=binance-trades"
    load = post(rows, query, "text/csv")["withdraw"]
    node.cli("withdraw", "add", *load["sources"], load["first"], load["last"], "--yes")
    answer = post(rows, query + "&generation=2", "text/csv")
    expect_equal([e["status"] for e in answer["events"]], ["duplicate", "accepted"], "the entries")


@pytest.mark.parametrize("mapping", ["", "&format=open"])
def test_vector(mapping: str) -> None:
    """a batch of Vector's recipe is stored, with the most events and the most bytes"""
    sink = yaml.safe_load(blocks(section(PAGE, "Vector"), "yaml")[0])["sinks"]["sluice"]
    n = sink["batch"]["max_events"]
    padding = sink["batch"]["max_bytes"] // n - len(line("vector", attributes={"a": "", "b": ""}))
    record = line("vector", attributes=dict.fromkeys("ab", "x" * (padding // 2)))
    answer = post(record * (n - 1) + "bad", sink["uri"].removeprefix("http://localhost:7480/ingest?") + mapping,
                  sink["request"]["headers"]["Content-Type"])
    expect_equal(counts(answer), (n - 1, 0, 1), "the answer")


def test_telegraf(node: Node, tmp_path: Path) -> None:
    """the recipe's mapping reads Telegraf's batches, and one that could block it is dropped"""
    recipe = section(PAGE, "Telegraf")
    [output] = tomllib.loads(blocks(recipe, "toml")[0])["outputs"]["http"]
    format_set(node, tmp_path / "telegraf.yaml", blocks(recipe, "yaml")[0])

    def flush(*prices: float | str, status: int = 200) -> Any:
        metrics = [{"fields": {"price": p, "size": 3}, "name": "trade", "tags": {"host": "h", "symbol": "TG"},
                    "timestamp": NOW_NS} for p in prices]
        return post(json.dumps({"metrics": metrics}), output["url"].removeprefix("http://localhost:7480/ingest?"),
                    output["headers"]["Content-Type"], status)
    e = node.json("get", flush(1.5, "bad", 2)["events"][0]["ingestionId"])
    expect_equal((e["source"], e["symbol"], int(e["timestampNs"]), e["trade"]),
                 ("telegraf", "TG", NOW_NS, {"price": "15", "priceScale": 1, "size": "3"}), "the event")
    expect_equal(counts(flush(1.5, "bad", 2, 3)), (1, 2, 1), "a repeat that has grown")
    flush("bad", status=output["non_retryable_statuscodes"][0])


def test_grafana() -> None:
    """the recipe's URL gives the recipe's columns, for the chosen symbols"""
    recipe = section(PAGE, "Grafana")
    minute_ms = NOW_NS // 60_000_000_000 * 60_000
    post("".join(line("grafana", symbol=s) for s in ("GA", "GB", "GC")))
    url = blocks(recipe, "text")[0].strip().replace("localhost:7480", ADDRESS)
    for name, value in {"symbols:csv": "GA,GC", "__from": minute_ms - 1234, "__to": minute_ms + 61234}.items():
        url = url.replace("${%s}" % name, str(value))
    columns = re.findall(r"`(\w+)`", "".join(re.findall(r"^\|.*", recipe, re.MULTILINE)))
    text = requests.get(url, timeout=WAIT_S).text
    expect_equal([[row.get(c) for c in columns] for row in csv.DictReader(text.splitlines())],
                 [[str(minute_ms), s, *["187.5"] * 4, "100"] for s in ("GA", "GC")], "the rows of " + text)
