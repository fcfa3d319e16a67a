"""test_bar_pieces.py - a long answer of bars is made in pieces and slices, and never looks complete if it is not."""
import contextlib
import http.client
import json
import os
import urllib.error
import urllib.request
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from typing import Any
from unittest import mock

import pytest

from sluice_node import Node, free_port, wait_until

ADDRESS = f"127.0.0.1:{free_port()}"
FOREVER = "--bars", "1s", "--fill", "--from", "1971-01-01T00:00Z", "--to", "2024-01-01T00:00Z", "--symbol", "LONE"


@pytest.fixture(scope="module")
def node() -> Iterator[Node]:
    """Its pieces have 8 bars."""
    with contextlib.ExitStack() as stack:
        with mock.patch.dict(os.environ, SLUICE_BARS_PIECE="8"):
            n = stack.enter_context(Node("pieces", http__listen=ADDRESS, dedupe__memory_bytes_max="16MiB"))
        send(n, trade("LONE", "2023-01-02", 0),
             *(trade(symbol, "2024-02-01", 97 * i) for symbol in ("B", "A", "C") for i in range(30)))
        yield n


def trade(symbol: str, day: str, second: float, **more: Any) -> dict[str, Any]:
    time = datetime.fromisoformat(day).replace(tzinfo=UTC) + timedelta(hours=10, seconds=second)
    return {"type": "trade", "source": "s", "symbol": symbol, "id": os.urandom(8).hex(), "timestamp": time.isoformat(),
            "price": 1 + int(second) % 7, "size": 1, **more}


def send(node: Node, *events: dict[str, Any]) -> None:
    node.cli("send", "--keep-both", "--address", f"127.0.0.1:{node.port}", "--history", "--quiet", "--json", "-",
             text="\n".join(map(json.dumps, events)).encode())


def get(query: str) -> Any:
    return urllib.request.urlopen(f"http://{ADDRESS}/bars?{query}")


def in_one_piece(node: Node, *words: str) -> bytes:
    return node.cli("query", "--dir", node.data, *words).stdout


def filled_day(day: str) -> str:
    """The first symbol alone has more than a slice of these bars."""
    return f"format=csv&length=1s&fill=true&from={day}T00:00Z&to={day}T12:00Z"


@pytest.mark.parametrize("form", ["csv", "json", "table"])
def test_slices_continue_within_pieces_and_filled_periods(node: Node, form: str) -> None:
    words = "--bars", "1s", "--fill", "--vwap", "--from", "2024-02-01T06:00Z", "--to", "2024-02-01T12:00Z"
    whole = in_one_piece(node, *words, "--format", form)
    assert node.cli("query", *words, "--format", form).stdout == whole
    assert len(whole.splitlines()) == 3 * 6 * 3600 + (form != "json")
    limited = node.cli("query", *words, "--format", form, "--limit", "30000").stdout
    assert limited.splitlines() == whole.splitlines()[:30000 + (form != "json")]
    if form == "json":
        answer = json.load(get("length=1s&fill=true&vwap=true&from=2024-02-01T06:00Z&to=2024-02-01T12:00Z"))
        assert answer["complete"] and answer["bars"] == list(map(json.loads, whole.splitlines()))


def test_more_than_a_million_bars(node: Node) -> None:
    words = "--bars", "1s", "--fill", "--from", "2023-01-01T00:00Z", "--to", "2023-01-16T00:00Z"
    rows = node.cli("query", *words, "--format", "csv", "--columns", "trades").stdout
    assert rows.count(b"\n") == 1 + 15 * 86400 and rows.count(b"1") == 1
    chart = node.cli("query", *words, "--format", "chart", "--dir", node.data).stdout
    assert chart.startswith(b"LONE  2023-01-02T10:00Z to 2023-01-15T23:59Z\n")


def test_twins_count_once_across_windows(node: Node) -> None:
    send(node, *(trade("TWIN", "2024-02-02", i + late, source=source, tradeId=str(i), price=i + 1)
                 for i in range(0, 300, 3) for source, late in (("s", 0.9999), ("t", 1.0))))
    words = "--bars", "1s", "--symbol", "TWIN", "--format", "csv"
    rows = node.cli("query", *words).stdout
    assert rows == in_one_piece(node, *words) and len(rows.splitlines()) == 1 + 100


def test_a_low_limit_leaves_later_symbols_unread(node: Node) -> None:
    send(node, *(trade(f"L{number:03}", "2024-02-03", i) for number in range(200) for i in range(3)))
    words = "query", "--bars", "1s", "--from", "2024-02-03T00:00Z", "--to", "2024-02-04T00:00Z", "--scan-max", "100"
    assert node.cli(*words, "--limit", "5").stdout.count(b"L00") == 5
    assert b"ended by --scan-max" in node.cli(*words, code=1).stderr


@pytest.mark.parametrize("day, first, second, why", [
    ("2024-03-01", {"currency": "EUR"}, {"currency": "USD"}, "two currencies"),
    ("2024-03-02", {}, {"conditions": "I"}, "special sale conditions"),
    ("2024-03-03", {}, {"source": "t"}, "might count twice")])
def test_a_later_piece_is_refused_before_the_first_bar(node: Node, day: str, first: dict[str, str],
                                                       second: dict[str, str], why: str) -> None:
    send(node, *(trade("A", day, i) for i in range(20)), trade("Z", day, 0, **first), trade("Z", day, 0, **second))
    with pytest.raises(urllib.error.HTTPError) as refusal:
        get(filled_day(day))
    assert refusal.value.code == 400 and why in refusal.value.read().decode()


def test_the_headers_have_the_warning_and_the_cut_of_a_later_piece(node: Node) -> None:
    day = "2024-03-05"
    send(node, *(trade("A", day, i) for i in range(10000)), trade("Y", day, 11000),
         {"type": "bar", "source": "s", "symbol": "Z", "id": "z", "timestamp": day + "T10:00:00Z", "length": "1h",
          **dict.fromkeys(("open", "high", "low", "close"), 1)})
    with get(f"format=csv&length=1s&from={day}T00:00Z&to={day}T13:03:20.5Z") as response:
        assert response.headers["Sluice-Warnings"] == "stored-bars-left-out" and response.headers["Sluice-Cut"] == "to"
        assert len(response.read().splitlines()) == 1 + 10001
    with get(f"format=csv&length=1s&from={day}T00:00:00.5Z&to={day}T14:00:00.5Z") as response:
        assert response.headers["Sluice-Cut"] is None


def test_a_refusal_after_the_first_bars_breaks_the_answer(node: Node) -> None:
    day = "2024-03-06"
    send(node, *({"type": "quote", "source": "s", "symbol": symbol, "id": f"{symbol}{currency}{i}", "bidPrice": 1,
                  "bidSize": 1, "timestamp": f"{day}T10:00:0{i}Z", "currency": currency}
                 for symbol, currency in (("A", "EUR"), ("Z", "EUR"), ("Z", "USD")) for i in range(10)))
    with (get(f"format=csv&length=1s&fill=true&price=bid&to={day}T23:00Z") as response,
          pytest.raises((OSError, http.client.IncompleteRead))):
        response.read()
    words = "--bars", "1s", "--price", "bid", "--fill", "--to", day + "T23:00Z"
    for where in [], ["--dir", node.data]:
        done = node.cli("query", *words, "--format", "parquet", *where, code=None)
        assert done.returncode != 0 and b"two currencies" in done.stderr and not done.stdout[4:].endswith(b"PAR1")


def test_an_endless_fill_ends_by_its_timeout(node: Node) -> None:
    for where in [], ["--dir", node.data]:
        done = node.cli("query", *FOREVER, "--timeout", "1", "--format", "parquet", *where, code=1)
        assert b"ended by --timeout" in done.stderr and not done.stdout[4:].endswith(b"PAR1")
    with (get("length=1s&fill=true&symbol=LONE&from=1971-01-01T00:00Z&timeout=1&columns=time") as response,
          pytest.raises((OSError, http.client.IncompleteRead))):
        while response.read(1 << 20):
            pass


def test_an_endless_fill_ends_with_its_reader(node: Node) -> None:
    def has_reader() -> bool:
        with urllib.request.urlopen(f"http://{ADDRESS}/metrics") as response:
            return 'sluice_memory_reserved_bytes{user="queries"} 0\n' not in response.read().decode()

    with get("format=csv&length=1s&fill=true&symbol=LONE&from=1971-01-01T00:00:00.5Z") as response:
        assert response.headers["Sluice-Cut"] == "from" and len(response.read(1 << 20)) == 1 << 20
        assert has_reader()
    wait_until(lambda: not has_reader(), "the query has ended")
