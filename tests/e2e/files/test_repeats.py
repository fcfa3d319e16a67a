"""test_repeats.py - rows without ids: a retry is stored once, and no equal row is dropped in silence."""
import asyncio
import contextlib
import http.client
import itertools
import json
import pathlib
import subprocess
import time
from collections.abc import Iterator
from typing import Any

import pytest

import sluice
from sluice_node import BIN, WAIT_S, WORK, Node, ev, field, free_port

pytestmark = pytest.mark.filterwarnings("error::sluice.RepeatWarning")
Row = dict[str, Any]
NOW_MS = time.time_ns() // 10**6 - 5000
COLUMNS = {"type": {"value": "trade"}, "timestamp": {"from": "time", "unit": "ns"}, "symbol": "symbol",
           "price": "price", "size": "size", "trade_id": {"from": "trade_id", "optional": True}}
names = (f"r{n}" for n in itertools.count())


def trades(*ms: int, **more: Any) -> list[Row]:
    return [{"time": (NOW_MS + each) * 10**6, "symbol": "A", "price": "12.5", "size": 100, **more} for each in ms]


def bars(*closes: Any, **more: Any) -> list[Row]:
    """One for each day, except for None."""
    return [{"time": (19724 + day) * 86400 * 10**9, "symbol": "A", "open": 5, "high": 9, "low": 1, "close": close,
             "volume": 10, "length_ns": 86400 * 10**9, **more} for day, close in enumerate(closes) if close]


def table(rows: list[Row]) -> str:
    return "".join(",".join(map(str, row)) + "\n" for row in (rows[0], *(row.values() for row in rows)))


DAY = trades(0, 1, 2, 2, 2, 3, 4, 4, 5)


@pytest.fixture(scope="module")
def node() -> Iterator[Node]:
    with Node("repeats", http__listen=f"127.0.0.1:{free_port()}") as started:
        for name, mapping in ("plain", {"fields": COLUMNS}), ("hashed", {"fields": COLUMNS, "ids": "content"}):
            path = pathlib.Path(WORK, name + ".yaml")
            path.write_text(json.dumps(mapping))
            started.insist("format", "set", name, str(path))
        yield started


class Feed:
    """A new source, and all ways into it."""

    def __init__(self, node: Node, client: sluice.Client) -> None:
        self.node, self.client, self.name = node, client, next(names)

    def post(self, rows: list[Row], form: str, query: str = "") -> Row:
        flat = [{"type": "trade", "source": self.name, "timestamp": row["time"],
                 **{key: value for key, value in row.items() if key != "time"}} for row in rows]
        body: str | bytes
        if form == "protobuf":
            body, kind = b"".join(field(1, ev.Event(
                type=ev.TRADE, source=self.name, timestamp_ns=row["time"], symbol=row["symbol"],
                trade=ev.Trade(price=125, price_scale=1, size=row["size"], trade_id=row.get("trade_id", ""))
            ).SerializeToString()) for row in rows), "application/x-protobuf"
        elif form in ("plain", "hashed"):
            body, kind, query = table(rows), "text/csv", f"format={form}&source={self.name}&{query}"
        elif form == "json":
            body, kind = json.dumps(flat), "application/json"
        else:
            lines = ({key: value for key, value in row.items() if value is not None} for row in flat)
            body, kind = "\n".join(map(json.dumps, lines)), "application/x-ndjson"
            query = f"format=open&source={self.name}&{query}" if form == "open" else query
        with contextlib.closing(http.client.HTTPConnection(self.node.keys["http.listen"], timeout=WAIT_S)) as to:
            to.request("POST", "/ingest?" + query.strip("&"), body, {"Content-Type": kind})
            response = to.getresponse()
            answer: Row = json.load(response)
        assert response.status == 200, answer
        return answer

    def load(self, *parts: list[Row], words: tuple[str, ...] = (), pipe: bool = False, code: int = 0) -> str:
        paths = [pathlib.Path(WORK, next(names) + ".csv") for _ in parts]
        for path, part in zip(paths, parts):
            path.write_text(table(part))
        done = subprocess.run(
            [f"{BIN}/sluice", "send", *(["-"] if pipe else [str(path) for path in paths]), "--source", self.name,
             "--keep-both", "--address", f"127.0.0.1:{self.node.port}", *words],
            input="".join(map(table, parts)), text=True, capture_output=True,
            env={"XDG_STATE_HOME": WORK, "SLUICE_SOCKET": self.node.socket}, timeout=WAIT_S)
        assert done.returncode == code, done.stderr
        return done.stderr

    def send(self, rows: list[Row], way: str = "list", **options: Any) -> sluice.SendResult:
        options = {"source": self.name, "history": "open" in rows[0], "keep_both": True, **options}
        if way == "async":
            return asyncio.run(self.client.send_async(rows, **options))
        return self.client.send(iter(rows) if way == "iterator" else rows, **options)

    def shown(self, member: str = "size") -> list[Any]:
        lines = self.node.insist("query", "--source", self.name, "--json", "--barrier").stdout.splitlines()
        return [json.loads(line)[member] for line in lines]


@pytest.fixture
def feed(node: Node) -> Iterator[Feed]:
    with sluice.Client(f"127.0.0.1:{node.port}") as client:
        yield Feed(node, client)


@pytest.mark.parametrize("form", ["json", "ndjson", "protobuf", "plain", "open"])
def test_a_repeated_request_is_a_duplicate_unless_it_could_be_chance(feed: Feed, form: str) -> None:
    def accepted(*bodies: list[Row]) -> list[int]:
        return [feed.post(body, form)["accepted"] for body in bodies]

    assert accepted(DAY[:3], DAY[3:], DAY[:3], DAY[3:]) == [3, 6, 0, 0]
    assert accepted(trades(7), trades(7), trades(*[8] * 20), trades(*[8] * 20)) == [1, 1, 20, 20]
    sweep = [trades(9, size=size)[0] for size in range(1, 9)]
    assert accepted(sweep, sweep) == [8, 0]
    one, other_size, next_one = trades(10, trade_id="1"), trades(10, trade_id="1", size=5), trades(11, trade_id="2")
    assert accepted(one, one, one * 2 + other_size + next_one, next_one + one) == [1, 0, 3, 0]
    assert accepted(trades(12, trade_id="0"), trades(12, trade_id="0")) == [1, 1]
    assert [feed.post(DAY[:3], form, "generation=2")["accepted"] for _ in range(2)] == [3, 0]


def test_a_cancel_is_no_duplicate_of_its_trade(feed: Feed) -> None:
    trade, cancel = trades(0, trade_id="7"), trades(0, cancels="7")
    assert [feed.post(body, "json")["accepted"] for body in (trade, cancel, cancel + trade)] == [1, 1, 0]


def test_rows_without_a_time_need_a_trade_id(feed: Feed) -> None:
    snapshot = [trades(0, time=None, symbol=f"S{n}")[0] for n in range(50)]
    assert [feed.post(snapshot, "open")["accepted"] for _ in range(2)] == [50, 50]
    answers = [feed.post(trades(0, time=None, trade_id="1"), "open") for _ in range(3)]
    assert 0 in [answer["accepted"] for answer in answers[1:]]  # midnight may lie between two of them


def test_a_mapping_with_computed_ids_warns_of_an_edge(feed: Feed) -> None:
    assert "warnings" not in feed.post(DAY[:3], "hashed")
    answer = feed.post(DAY[3:], "hashed")
    assert (answer["duplicates"], answer["warnings"]) == (1, ["rows-repeated"]) and "generation" in answer["message"]
    assert feed.post(DAY[3:4], "hashed", "generation=2")["accepted"] == 1 and len(feed.shown()) == len(DAY)
    assert "warnings" not in feed.post(DAY[3:], "hashed")
    assert feed.post(DAY[5:] + trades(5), "hashed", "shipper=true")["refused"] == 0


@pytest.mark.parametrize("way", ["list", "iterator", "async"])
def test_python_doubts_an_edge_and_parts_mend_it(feed: Feed, way: str) -> None:
    feed.send(DAY[:3], way)
    with pytest.raises(sluice.DataError, match=r'rows \[0\] .*ids=sluice.Parts\(\).*ids="content"'):
        feed.send(DAY[3:], way)
    for size, accepted in (3, 1), (2, 0), (4, 0):
        parts = sluice.Parts()
        assert accepted == sum(feed.send(DAY[at:at + size], way, ids=parts).accepted for at in range(0, len(DAY), size))
    assert feed.send(DAY, way).accepted == 0 and len(feed.shown()) == len(DAY)
    assert feed.send(trades(5, 6), way, ids="content").duplicates == 1
    with pytest.warns(sluice.RepeatWarning):
        feed.send(trades(6, 7), way, check=False)
    with pytest.warns(sluice.RepeatWarning):
        feed.send(trades(7), way)


@pytest.mark.parametrize("way", ["list", "async"])
@pytest.mark.parametrize("first, second, row", [(DAY[:3], DAY[3:], 0), (DAY[4:], DAY[:3], 2), (DAY[2:], DAY[1:3], 1)])
def test_the_retry_of_a_doubt_warns(feed: Feed, way: str, first: list[Row], second: list[Row], row: int) -> None:
    feed.send(first, way)
    with pytest.raises(sluice.DataError, match=rf"rows \[{row}\] "):
        feed.send(second, way)
    with sluice.Client(f"127.0.0.1:{feed.node.port}") as feed.client:
        with pytest.warns(sluice.RepeatWarning, match=rf"rows \[{row}\] .*ids=sluice.Parts"):
            feed.send(second, way)
        assert feed.send(first, way).accepted == feed.send(second, way, ids="content").accepted == 0


def test_other_retries_do_not_warn(feed: Feed) -> None:
    snapshots = [trades(ms, symbol=f"S{n}")[0] for ms in (0, 1) for n in range(3000)]  # each takes several batches
    assert [feed.send(snapshots).accepted for _ in range(2)] == [6000, 0]
    for row in trades(2, 3, 4):
        feed.send([row])
    assert feed.send(trades(2, 3, 4)).duplicates == 3


def test_python_takes_ordinary_overlaps(feed: Feed) -> None:
    for first, second in ((trades(0, 1), trades(0, 1, 2)), (trades(3, trade_id="1"), trades(3, 4, trade_id="1")),
                          (trades(5, id="a" * 20), trades(5, id="a" * 20) + trades(6))):
        feed.send(first)
        assert feed.send(second).accepted == 1


def test_new_quotes_do_not_part_repeated_trades(feed: Feed) -> None:
    quote = {"type": "quote", "time": NOW_MS * 10**6, "symbol": "A", "bid_price": 1, "ask_price": 2}
    first, last = trades(0, 2, type="trade")
    feed.send([first, last])
    assert feed.send([first, quote, last]).duplicates == 2
    with pytest.raises(sluice.DataError):  # a new trade does, because each end may be an edge
        feed.send([first, *trades(1, type="trade"), last])


def test_a_call_that_raises_is_no_part(feed: Feed) -> None:
    parts = sluice.Parts()
    feed.send(DAY[:3], ids=parts)
    with pytest.raises(sluice.RefusedError):
        feed.send(DAY[3:] + trades(10**8), ids=parts)
    assert feed.send(DAY[3:], ids=parts).accepted == 0 and len(feed.shown()) == len(DAY)


def test_a_restarted_producer_warns(feed: Feed) -> None:
    feed.send(DAY[:3])
    with pytest.warns(sluice.RepeatWarning), feed.client.producer(source=feed.name) as producer:
        for row in DAY[3:]:
            producer.put(row)


@pytest.mark.parametrize("way", ["files", "backwards", "pipes", "mapping"])
def test_send_doubts_a_split_day_and_the_joined_parts_mend_it(feed: Feed, way: str) -> None:
    first, second = (DAY[3:], DAY[:3]) if way == "backwards" else (DAY[:3], DAY[3:])
    words = ("--format", "hashed") * (way == "mapping")
    if way == "pipes":
        feed.load(first, pipe=True)
    said = feed.load(*[first] * (way != "pipes"), second, words=words, pipe=way == "pipes", code=4)
    assert "1 of its rows was not stored" in said and "join all parts" in said and "--overlap" in said
    assert "warning: 1 of its rows" in feed.load(second, words=words, pipe=way == "pipes")
    assert "not stored" not in feed.load(first, words=words, pipe=way == "pipes")
    feed.load(*[DAY] if words else [DAY[:3], DAY[3:]], words=words, pipe=True)
    assert len(feed.shown()) == len(DAY)
    assert "not stored" not in feed.load(DAY, trades(4, 5, 6), words=words)
    assert "not stored" not in feed.load(trades(6, 7), words=(*words, "--overlap"))
    assert "warning: 1 of its rows" in feed.load(trades(7), words=words)


@pytest.mark.parametrize("way", ["list", "iterator", "async", "file", "pipe"])
def test_a_bar_that_is_restated_back_stops_the_load(feed: Feed, way: str) -> None:
    def load(rows: list[Row], stops: bool = False, generation: int | None = None) -> None:
        if way in ("file", "pipe"):
            words = ("--generation", str(generation)) * bool(generation)
            said = feed.load(rows, words=words, pipe=way == "pipe", code=4 * stops)
            assert ("1 of these bars did not take effect" in said and "--generation 2" in said) == stops, said
        else:
            with contextlib.ExitStack() as expected:
                if stops:
                    expected.enter_context(pytest.raises(sluice.DataError, match="1 of .*generation=2"))
                feed.send(rows, way, generation=generation)

    other_venue = bars(4, 4, 4, venue="XNAS")
    for rows in bars(2, 3, 4), bars(2, 3, 4), bars(2, 7, 4), other_venue, bars(2, 7, 4), bars("2.0", 7, 4, 5):
        load(rows)
    load(bars(2, 3, 4, 5, 6), stops=True)
    load(bars(None, 3, None, 5), stops=True)
    load(bars(2, 3, 4, 5, 6), generation=2)
    load(bars(2, 3, 4, 5, 6))
    assert feed.shown("close") == [4, 2, 4, 3, 4, 4, 5, 6]


def test_the_last_file_of_a_run_decides_and_replace_also_restores_a_bar(feed: Feed) -> None:
    first, second = bars(2, 3, 4), bars(2, 7, 4)
    for _ in range(2):
        feed.load(first, second)
    assert "--replace" in feed.load(first, second, first, code=4)
    feed.load(first, words=("--replace",))
    feed.load(first)
    assert feed.shown("close") == [2, 3, 4]


def test_a_posted_bar_is_always_a_revision(feed: Feed) -> None:
    for close in 2, 3, 2:
        feed.post([{**bar, "type": "bar", "time": trades(at)[0]["time"], "length_ns": 10**6}
                   for at, bar in enumerate(bars(close, close))], "json")
    assert feed.shown("close") == [2, 2]
