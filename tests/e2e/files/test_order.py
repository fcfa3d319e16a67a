"""test_order.py - rows that are listed newest first are stored in the order in which they happened, by `sluice send`
and by Python, and other rows as they are listed."""
import asyncio
import csv
import gzip
import hashlib
import io
import itertools
import json
import re
import resource
import signal
import subprocess
import zipfile
from pathlib import Path
from typing import Any, Iterable, Iterator

import pytest

import sluice
from sluice_node import BIN, WAIT_S, Node, wait_until

START = 1709649000
SOURCES = (f"s{i}" for i in itertools.count())
Row = dict[str, Any]


@pytest.fixture(scope="module", name="node")
def shared_node() -> Iterator[Node]:
    with Node("order") as node:
        yield node


@pytest.fixture(autouse=True)
def own_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.chdir(tmp_path)


def trades(n: int = 40, symbol: str = "A", **ids: Iterable[Any]) -> list[Row]:
    """Oldest first, with two in each second. The price counts them from 100."""
    rows = [{"time": START + i // 2, "symbol": symbol, "price": 100 + i, "size": 5} for i in range(n)]
    for name, values in ids.items():
        for row, value in zip(rows, values):
            row[name] = value
    return rows


def by_time(rows: list[Row], reverse: bool = False) -> list[Row]:
    return sorted(rows, key=lambda row: row["time"], reverse=reverse)


def table(rows: list[Row]) -> str:
    return "".join(",".join(map(str, cells)) + "\n" for cells in [rows[0], *(row.values() for row in rows)])


def command(node: Node, source: str, *words: str) -> list[str]:
    return [f"{BIN}/sluice", "send", *words, "--source", source, "--keep-both", "--address", f"127.0.0.1:{node.port}"]


def send(node: Node, source: str, text: str | bytes, *options: str, **how: Any) -> subprocess.CompletedProcess[str]:
    Path(source).write_bytes(text.encode() if isinstance(text, str) else text)
    return subprocess.run(command(node, source, source, *options), capture_output=True, text=True, timeout=WAIT_S,
                          **how)


def pipe(node: Node, source: str, text: str, *options: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(command(node, source, "-", *options), input=text, capture_output=True, text=True,
                          timeout=WAIT_S)


def query(node: Node, source: str, *options: str) -> list[Row]:
    return list(csv.DictReader(io.StringIO(
        node.cli("query", "--format", "csv", "--source", source, *options).stdout.decode())))


def stored(node: Node, source: str, symbol: str = "A") -> list[int]:
    return [int(row["price"]) for row in query(node, source, "--symbol", symbol)]


def counted(n: int = 40) -> list[int]:
    return list(range(100, 100 + n))


def zipped(*texts: str) -> bytes:
    with zipfile.ZipFile(data := io.BytesIO(), "w") as archive:
        for i, text in enumerate(texts):
            archive.writestr(f"{i}.csv", text)
    return data.getvalue()


def random_ids(seed: int = 0) -> Iterator[str]:
    return (hashlib.sha256(f"{seed} {i}".encode()).hexdigest()[:16] for i in itertools.count())


A, B = trades(), trades(symbol="B")
# Each day has two trades of one time, and every fifth day a third one, an hour later.
DAYS = [[row | {"time": START + 86400 * day + 3600 * (i // 2)} for i, row in enumerate(A[first:first + n])]
        for day, (first, n) in enumerate((11 * (d // 5) + 2 * (d % 5), 2 + (d % 5 == 4)) for d in range(19))]
LATE_B = [row | {"time": row["time"] - 7} for row in B]
LISTINGS: dict[str, list[Row]] = {
    "oldest first": A,
    "newest first": A[::-1],
    "with trade ids": trades(trade_id=range(900, 940))[::-1],
    "with ids that number the rows": trades(trade_id=range(40, 0, -1))[::-1],
    "with sequence numbers": trades(sequence=range(1, 41))[::-1],
    "with random ids": trades(trade_id=(f"{i * 7919 % 997}-{i:x}f" for i in range(40)))[::-1],
    "by a stable sort": by_time(trades(trade_id=(f"T{i}" for i in range(990, 1030))), reverse=True),
    "with hashes for ids": trades(trade_id=random_ids())[::-1],
    **{f"by a stable sort, with ids like {form}": by_time(trades(trade_id=(
        form.format(n) for n in range(0xfe0, 0x2000, step))), reverse=True)
       for form, step in (("0001f4e8.{:08x}.01.01", 1), ("{:X}-B", 1), ("7-{}", 97))},
    "the newest day first": [row for day in DAYS[::-1] for row in day],
    "days, all newest first": [row for day in DAYS for row in day][::-1],
    "of one time, with falling ids": [row | {"time": START} for row in trades(trade_id=range(900, 940))[::-1]],
    "of one time": [row | {"time": START} for row in A],
    "two symbols by time": by_time(A + B)[::-1],
    "two symbols in turn": A[::-1] + B[::-1],
    "two symbols by arrival": [row for pair in zip(A, LATE_B) for row in pair][::-1],
    "oldest first, by symbol": A + LATE_B,
    "oldest first, with late trades": A[:8] + A[10:20] + A[8:10] + A[20:],
    "newest first, with late trades": (A[:9] + A[10:20] + A[9:10] + A[20:])[::-1],
    "the newest page first": A[30:] + A[20:30] + A[10:20] + A[:10]}


@pytest.mark.parametrize("form", [table, json.dumps])
@pytest.mark.parametrize("rows", LISTINGS.values(), ids=LISTINGS)
def test_a_file_is_stored_in_the_order_of_its_trades(node: Node, form, rows: list[Row]) -> None:
    done = send(node, source := next(SOURCES), form(rows))
    assert done.returncode == 0 and stored(node, source) == counted(), done.stderr


def test_send_says_that_it_reverses_a_file(node: Node) -> None:
    assert [send(node, next(SOURCES), table(rows)).stderr.count("is sent from its end") for rows in (A, A[::-1])
            ] == [0, 1]


def busy(late_s: int = 5, **ids: Iterable[Any]) -> list[Row]:
    """Oldest first, with 30 trades in each second, of which one is reported late."""
    return [row | {"time": START + i // 30 - late_s * (i % 30 == 17)} for i, row in enumerate(trades(900, "A", **ids))]


BUSY_PRICES = [row["price"] for row in by_time(busy())]
LATE = {"oldest first": busy(), "oldest first, with ids": busy(trade_id=range(1, 901)),
        "newest first, with ids": busy(trade_id=range(1, 901))[::-1]}


@pytest.mark.parametrize("rows", LATE.values(), ids=LATE)
def test_many_late_reports_do_not_hide_the_order(node: Node, rows: list[Row]) -> None:
    assert send(node, source := next(SOURCES), table(rows)).returncode == 0 and stored(node, source) == BUSY_PRICES
    assert python_send(node, False, in_ns(rows), source := next(SOURCES)).accepted == 900
    assert stored(node, source) == BUSY_PRICES


FEW_FAR = by_time(trades(8, trade_id=range(1_000_000, 9_000_000, 123_457)), reverse=True)
UNKNOWN: dict[str, tuple[list[Row], str, list[int]]]
UNKNOWN = {"late reports": (busy()[::-1], "newest", BUSY_PRICES),
           "very late reports": (busy(3600)[::-1], "newest", [row["price"] for row in by_time(busy(3600))]),
           "late reports with random ids": (busy(trade_id=random_ids())[::-1], "newest", BUSY_PRICES),
           "ids against the times": (by_time(trades(trade_id=range(900, 940))[::-1]), "newest", counted()),
           "one day that rises": (sum(DAYS[5::-1], []), "oldest", counted(13)),
           "few ids that rise": (FEW_FAR, "oldest", counted(8))}


@pytest.mark.parametrize("rows, order, prices", UNKNOWN.values(), ids=UNKNOWN)
def test_conflicting_evidence_is_a_doubt(node: Node, rows: list[Row], order: str, prices: list[int]) -> None:
    done = send(node, source := next(SOURCES), table(rows))
    assert done.returncode == 4 and f"--row-order {order}" in done.stderr
    with pytest.raises(sluice.DataError, match="order of rows with one time is unknown"):
        python_send(node, False, in_ns(rows), source)
    assert query(node, source) == []
    assert send(node, source, table(rows), "--row-order", order).returncode == 0 and stored(node, source) == prices


def test_late_reports_do_not_hide_the_order_of_a_stream(node: Node) -> None:
    done = pipe(node, source := next(SOURCES), table(busy()[::-1]))
    assert done.returncode == 4 and "--row-order newest" in done.stderr
    with pytest.raises(sluice.DataError, match="cannot be reversed"):
        python_send(node, False, iter(in_ns(busy()[::-1])), source)


def test_random_ids_show_no_order(node: Node) -> None:
    for seed in range(20):
        python_send(node, False, in_ns(rows := trades(4, trade_id=random_ids(seed))[::-1]), source := next(SOURCES))
        assert send(node, other := next(SOURCES), table(rows)).returncode == 0
        assert stored(node, source) == stored(node, other) == counted(4)


def test_a_vendors_answer_gives_the_right_open_and_close(node: Node) -> None:
    answer = [{"time": f"2024-03-05T14:30:{i // 2:02}Z", "trade_id": 900 + i, "price": str(100 + i), "size": "5",
               "side": "buy"} for i in reversed(range(40))]
    assert send(node, source := next(SOURCES), json.dumps(answer), "--format", "coinbase", "--symbol", "A-USD"
                ).returncode == 0
    assert [(bar["open"], bar["close"]) for bar in query(node, source, "--bars", "1m")] == [("100", "139")]


def test_the_last_quote_is_the_first_row(node: Node) -> None:
    quotes = [{"time": row["time"], "symbol": "A", "bid": row["price"], "ask": 200} for row in A[::-1]]
    assert send(node, source := next(SOURCES), table(quotes)).returncode == 0
    assert re.findall(r"\b13[89]\b", str(query(node, source, "--latest", "--symbol", "A"))) == ["139"]


def test_each_member_of_an_archive_has_its_own_order(node: Node) -> None:
    assert send(node, source := next(SOURCES), zipped(table(A[::-1]), table(B))).returncode == 0
    assert stored(node, source) == stored(node, source, "B") == counted()


def test_ids_do_not_depend_on_the_order_of_sending(node: Node) -> None:
    text = table((A + A[-1:] * 2)[::-1])
    first = send(node, source := next(SOURCES), text, "--row-order", "oldest")
    assert first.returncode == 0 and stored(node, source)[:4] == [101, 100, 103, 102]
    assert json.loads(send(node, source, text, "--json-summary").stdout)["duplicates"] == 42

    # A load in the listed order is mended by withdrawing it, and replacing it.
    replace = ["--replace", "--socket", node.socket]
    assert "stored in another order" in send(node, source, text, *replace).stderr
    node.cli(*re.findall("to undo +sluice (.*)", first.stdout)[0].split(), "--yes")
    again = send(node, source, text, *replace)
    assert again.returncode == 0 and "warning" not in again.stderr and stored(node, source) == counted() + [139] * 2


LONG = 120_000  # more than the 4 MiB that are reversed in memory


def test_a_long_compressed_file_is_reversed_on_the_disk(node: Node) -> None:
    data = gzip.compress(table(trades(LONG)[::-1]).encode(), 1)
    cramped = send(node, source := next(SOURCES), data, preexec_fn=lambda: resource.setrlimit(
        resource.RLIMIT_FSIZE, (1 << 20, 1 << 20)))
    assert cramped.returncode == 4 and "needs temporary space" in cramped.stderr and stored(node, source) == []
    assert send(node, source, data).returncode == 0 and stored(node, source) == counted(LONG)


def test_an_interrupted_load_goes_on_towards_the_first_line(node: Node) -> None:
    Path(source := next(SOURCES)).write_text(table(trades(3000)[::-1]))
    with subprocess.Popen(command(node, source, source, "--rate", "10", "--batch", "3", "--json-summary"),
                          stdout=subprocess.PIPE, text=True) as slow:
        wait_until(lambda: stored(node, source), "the first batch")
        slow.send_signal(signal.SIGINT)
        first = json.loads(slow.communicate()[0])
    assert first["next_line"] == 1 and 0 < first["accepted"] < 3000
    rest = json.loads(subprocess.check_output(command(node, source, source, "--json-summary"), timeout=WAIT_S))
    assert (rest["sent_before"], rest["duplicates"]) == (first["accepted"], 0)
    assert stored(node, source) == counted(3000)


def test_rejects_keep_their_lines(node: Node) -> None:
    lines = table([A[0] | {"time": 4000000000}] + A[::-1]).splitlines()
    lines.insert(5, f"{START},A,x,5")
    done = send(node, source := next(SOURCES), "\n".join(lines) + "\n", "--rejects", "rejects", "--time-unit", "s")
    assert stored(node, source) == counted(), done.stderr
    assert sorted((each["line"], each["row"]) for each in map(json.loads, Path("rejects").read_text().splitlines())
                  ) == [(2, lines[1]), (6, lines[5])]


def test_a_count_takes_the_first_rows(node: Node) -> None:
    assert send(node, source := next(SOURCES), table(A[::-1]), "--count", "10").returncode == 0
    assert stored(node, source) == counted()[30:]


def test_the_rows_before_a_break_are_reversed_too(node: Node) -> None:
    done = send(node, source := next(SOURCES), gzip.compress(table(trades(40_000)[::-1]).encode(), 1)[:-2000],
                "--skip-bad")
    prices = stored(node, source)
    assert done.returncode == 4 and len(prices) > 30_000 and prices == counted(40_000)[-len(prices):]


MIXED = {"a symbol in each direction": A[::-1] + trades(20, "B"), "mostly oldest first": A[::-1] + trades(99, "B"),
         "ascending pages": A[19::-1] + A[:19:-1]}


@pytest.mark.parametrize("rows", MIXED.values(), ids=MIXED)
def test_rows_in_both_directions_are_a_doubt(node: Node, rows: list[Row]) -> None:
    done = send(node, source := next(SOURCES), table(rows))
    assert done.returncode == 4 and "--row-order newest" in done.stderr and query(node, source) == []
    assert send(node, source, table(rows), "--row-order", "newest").returncode == 0
    assert stored(node, source) == counted()


def test_a_mappings_books_are_not_reversed_unasked(node: Node) -> None:
    books = [{"e": "depthUpdate", "E": row["time"] * 1000, "s": "A", "b": [[str(row["price"]), "1"]], "a": []}
             for row in A[::-1]]
    Path("books.yaml").write_text("ids: content\nfields:\n  type: { value: orderbook }\n  symbol: s\n"
                                  "  timestamp: { from: E, unit: ms }\n  bids: b\n  asks: a\n")
    done = send(node, source := next(SOURCES), json.dumps(books), "--format", "./books.yaml")
    assert done.returncode == 4 and "order books are listed newest first" in done.stderr, done.stderr
    assert query(node, source) == []


@pytest.mark.parametrize("n", [4, 5000])
def test_a_pipe_is_refused_until_it_may_be_held_back(node: Node, n: int) -> None:
    done = pipe(node, source := next(SOURCES), table(trades(n)[::-1]))
    assert done.returncode == 4 and "--row-order newest" in done.stderr and query(node, source) == []
    assert pipe(node, source, table(trades(n)[::-1]), "--row-order", "newest").returncode == 0
    assert stored(node, source) == counted(n)


@pytest.mark.parametrize("n", [10, 200])
def test_a_pipe_of_snapshots_stores_none(node: Node, n: int) -> None:
    rows = [{"time": START + 60 * i, "symbol": "A", "open": 5, "high": 9, "low": 1, "close": 2 + i % 5}
            for i in range(n)]
    done = pipe(node, source := next(SOURCES), table(rows), "--bar-time", "start")
    assert done.returncode == 4 and "snapshots" in done.stderr and query(node, source) == []


@pytest.mark.parametrize("rows", [A, A[::-2], trades(sequence=range(1, 41))[::-1]])
def test_a_pipe_passes_if_its_order_changes_no_result(node: Node, rows: list[Row]) -> None:
    assert pipe(node, source := next(SOURCES), table(rows)).returncode == 0
    [bar], prices = query(node, source, "--bars", "1m"), sorted(row["price"] for row in rows)
    assert [int(bar["open"]), int(bar["close"])] == [prices[0], prices[-1]]


# --- Python; tests/ecosystem/python_cases.py has its tables ----------------------------------------------------------

def python_send(node: Node, is_async: bool, rows: Iterable[Row], source: str, **options: Any) -> sluice.SendResult:
    with sluice.Client([f"127.0.0.1:{node.port}"]) as client:
        options |= {"source": source, "history": True, "keep_both": True}
        return asyncio.run(client.send_async(rows, **options)) if is_async else client.send(rows, **options)


def in_ns(rows: list[Row]) -> list[Row]:
    return [row | {"time": row["time"] * 10 ** 9} for row in rows]


@pytest.mark.parametrize("is_async", [False, True])
@pytest.mark.parametrize("rows", LISTINGS.values(), ids=LISTINGS)
def test_a_list_is_stored_in_the_order_of_its_trades(node: Node, is_async: bool, rows: list[Row]) -> None:
    assert python_send(node, is_async, in_ns(rows), source := next(SOURCES)).accepted == len(rows)
    assert stored(node, source) == counted()


@pytest.mark.parametrize("is_async", [False, True])
def test_reversed_rows_keep_their_numbers_and_ids(node: Node, is_async: bool) -> None:
    rows = in_ns([A[0] | {"time": 4000000000}] + trades(9000)[::-1] + [A[0] | {"price": "x"}])
    result = python_send(node, is_async, rows, source := next(SOURCES), check=False)
    assert [refusal.row for refusal in result.refusals] == [0, 9001] and stored(node, source) == counted(9000)
    assert python_send(node, is_async, in_ns(trades(9000)), source).duplicates == 9000


@pytest.mark.parametrize("rows", MIXED.values(), ids=MIXED)
def test_a_list_in_both_directions_is_a_doubt(node: Node, rows: list[Row]) -> None:
    with pytest.raises(sluice.DataError, match="some rows are newest first"):
        python_send(node, False, in_ns(rows), source := next(SOURCES))
    assert query(node, source) == []


@pytest.mark.parametrize("is_async", [False, True])
def test_an_iterator_of_the_past_cannot_be_reversed(node: Node, is_async: bool) -> None:
    with pytest.raises(sluice.DataError, match="cannot be reversed"):
        python_send(node, is_async, iter(in_ns(A[::-1])), next(SOURCES))
    assert python_send(node, is_async, iter(in_ns(A[::-2])), next(SOURCES)).accepted == 20


def priced(*prices: float) -> list[Row]:
    return in_ns([row | {"price": price} for row, price in zip(A, prices)])


def bars(prices: Iterable[tuple[float, ...]]) -> list[Row]:
    return [{"time": (START + 60 * i) * 10 ** 9, "symbol": "A", "length_ns": 60 * 10 ** 9, "volume": 0,
             **dict(zip(["open", "high", "low", "close"], bar))} for i, bar in enumerate(prices)]


@pytest.mark.parametrize("rows, words, member", [
    (priced(54200, 54100, 54000, -53900, -53800), "without passing zero", "price"),
    (bars((200, 201 + i // 2, 199, 200 + i % 3 / 4) for i in range(9)), "snapshots", "open"),
    (bars((11, 11, 10, 10 + i % 2) for i in range(30)), "", ""),
    (priced(3.5, 2.1, 0.2, -0.2, -1.8, 0.25, -0.25), "", ""),
    (bars([(10, 10, 10, 10)] * 30 + [(10 + i, 12 + i, 9 + i, 11 + i) for i in range(5)]), "", "")])
def test_python_doubts_signs_and_snapshots(node: Node, rows: list[Row], words: str, member: str) -> None:
    source = next(SOURCES)
    if words:
        with pytest.raises(sluice.DataError, match=f'{words}.*rename={{"{member}": "{member}"}}'):
            python_send(node, False, rows, source)
    assert python_send(node, False, rows, source, rename={member: member} if member else {}).accepted == len(rows)
