"""test_unknown_symbols.py - a query names the symbols of its list of which the log has no event."""
import json
import os
import urllib.parse
import urllib.request
from typing import Any

from archive_rig import EAGER, state
from sluice_node import WORK, Node, free_port, stored, trade as filler, wait_until

QUERIES: dict[str, list[str]] = {
    "events?": [], "events?count=true&": ["--count"], "events?group-by=symbol&": ["--group-by", "symbol"],
    "bars?length=1m&": ["--bars", "1m"], "latest?": ["--latest"], "events?with-quote=true&": ["--with-quote"],
    "events?type=quote&source=other&": ["--type", "quote", "--source", "other"],
    "events?from=2025-01-01T00:00Z&": ["--from", "2025-01-01T00:00Z"]}


def send(node: Node, *symbols: str) -> None:
    lines = [json.dumps({"type": "trade", "source": "s", "symbol": symbol, "id": symbol, "price": 1, "size": 1,
                         "timestamp": "2024-03-05T10:00:00Z"}) for symbol in symbols]
    node.cli("send", "--address", f"127.0.0.1:{node.port}", "--history", "--json", "-", text="\n".join(lines).encode())


def get(node: Node, target: str, symbols: list[str]) -> Any:
    url = f"http://{node.keys['http.listen']}/{target}" + urllib.parse.urlencode({"symbol": symbols}, doseq=True)
    return urllib.request.urlopen(url)


def check(node: Node, target: str, known: list[str], unknown: list[str]) -> None:
    with get(node, target, known + unknown) as response:
        answer = json.load(response)
    assert answer.get("warnings") == (["unknown-symbols"] if unknown else None)
    assert (answer.get("unknownCount", 0), answer.get("unknownSymbols", [])) == (len(unknown), unknown[:32])
    assert int(response.headers.get("Sluice-Unknown-Count", 0)) == len(unknown)
    names = response.headers.get("Sluice-Unknown-Symbols", "").split(",")
    assert [urllib.parse.unquote(name) for name in names if name] == unknown[:32]
    listed = ", ".join(json.dumps(symbol, ensure_ascii=False) for symbol in unknown[:32])
    more = f" and {len(unknown) - 32} more" * (len(unknown) > 32)
    words = [word for symbol in known + unknown for word in ("--symbol", symbol)]
    for where in [], ["--dir", node.data, "--config", node.config]:
        said = node.cli("query", *QUERIES[target], *words, *where).stderr.decode()
        assert said.endswith(f"no event at any time: {listed}{more}\n") if unknown else "unknown" not in said


def test_every_kind_of_query_names_them() -> None:
    with Node("kinds", http__listen=f"127.0.0.1:{free_port()}", dedupe__memory_bytes_max="16MiB") as node:
        many = [f"S{i:03}" for i in range(100)]
        send(node, "AAPL", *many[::2])
        for target in QUERIES:
            check(node, target, ["AAPL"], [])
            check(node, target, ["AAPL"], ["APPL", "aapl"])
        check(node, "events?", many[::2], many[1::2])
        check(node, "events?", [], ['A,"B"\x1bX: 1', "BTC/USD", "ÖMV"])
        with get(node, "events?format=csv&", [f"{i:02}" + "Ö" * 39 for i in range(32)]) as response:
            assert response.headers["Sluice-Unknown-Count"] == "32"  # not all of their names fit
            assert urllib.parse.unquote(response.headers["Sluice-Unknown-Symbols"]).startswith("00ÖÖ")
        assert b'"APPL"' in node.cli("book", "APPL", code=None).stderr
        table = b"symbol,time\nAAPL,2024-03-05T10:00:00Z\nAPPL,2024-03-05T10:00:00Z\n"
        assert node.cli("query", "--with-quote", "--times-file", "-", text=table).stderr.endswith(b': "APPL"\n')
        send(node, "APPL")
        check(node, "events?", ["AAPL", "APPL"], ["aapl"])


def test_archived_symbols_are_known_without_the_bucket() -> None:
    os.mkdir(bucket := os.path.join(WORK, "bucket"))
    node = Node("archived", http__listen=f"127.0.0.1:{free_port()}", archive__url=bucket, **EAGER)
    with node:
        send(node, "OLD")
        last = node.status().last_index

        def has_left() -> bool:
            stored(node.port, [filler("filler", os.urandom(60), n) for n in range(200)])
            return bool(state(node).first_local_index > last)
        wait_until(has_left, "the symbol is only in the archive")
    os.rename(bucket, bucket + "-away")
    with node:
        check(node, "events?type=quote&source=other&", ["OLD"], ["NEVER"])
