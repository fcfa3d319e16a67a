"""test_send_feeds.py - `sluice send` with exchanges' streams: live in a pipe, and beside their daily files."""
import json
import os
import subprocess

import pytest

from sluice_node import BIN, WAIT_S, WORK, Node, wait_until

MS, AT = 1741098601000, "2025-03-04T14:30:01Z"


def binance(i: int, symbol: str = "A", size: int = 2) -> dict:
    return {"e": "trade", "E": MS + i, "s": symbol, "t": i, "p": "10.50", "q": str(size), "T": MS + i, "m": True}


def okx(i: int, symbol: str = "A") -> dict:
    return {"arg": {"channel": "trades-all", "instId": symbol},
            "data": [{"instId": symbol, "tradeId": str(i), "px": "10.5", "sz": "2", "side": "buy", "ts": str(MS + i)}]}


def bybit(i: int, symbol: str = "A", ident: str = "") -> dict:
    return {"topic": "publicTrade." + symbol, "ts": MS,
            "data": [{"T": MS + i, "s": symbol, "S": "Sell", "v": "2", "p": "10.5", "i": ident or f"id-{i}"}]}


def lines(*messages: object) -> bytes:
    return "".join((m if isinstance(m, str) else json.dumps(m)) + "\n" for m in messages).encode()


def count(node: Node, *words: str) -> int:
    return len(node.cli("query", "--json", *words).stdout.splitlines())


@pytest.fixture(scope="module")
def node():
    with Node("feeds") as n:
        yield n


# An error, other messages without events, and the message with an event.
STREAMS = {
    "binance": ({"error": {"code": 2, "msg": "\x9bno"}, "id": 1}, [{"result": None, "id": 1}] * 20, binance),
    "okx": ({"event": "error", "code": "1", "msg": "\x9bno"}, ["pong", ""], okx),
    "bybit": ({"success": False, "ret_msg": "\x9bno", "op": "subscribe"}, [{"success": True, "op": "ping"}], bybit),
    "kraken-1": ({"event": "subscriptionStatus", "errorMessage": "\x9bno"},
                 [{"event": "heartbeat"}, [2, {"a": []}, {"b": []}, "book-10", "A/B"], "pong"],
                 lambda i: [1, [["10.5", "2", f"170956260{i}.25", "s", "l", ""]], "trade", "A/B"]),
    "kraken-futures": ({"event": "alert", "message": "\x9bno"}, [{"event": "info", "version": 1}],
                       lambda i: {"feed": "book", "product_id": "A", "side": "buy", "seq": i, "price": 1, "qty": 2,
                                  "timestamp": MS}),
    "deribit": ({"jsonrpc": "2.0", "id": 1, "error": {"message": "\x9bno"}},
                [{"jsonrpc": "2.0", "method": "heartbeat", "params": {"type": "test_request"}}],
                lambda i: {"method": "subscription", "params": {"channel": "trades.A.raw", "data": [
                    {"trade_seq": i, "timestamp": MS, "instrument_name": "A", "price": 1, "amount": 2}]}}),
    "alpaca": ([{"T": "error", "code": 405, "msg": "\x9bno"}], [],
               lambda i: [{"T": "t", "S": "A", "i": i, "p": 1, "s": 2, "t": AT}]),
}


@pytest.mark.parametrize("name", STREAMS)
def test_nothing_in_a_pipe_waits_for_the_next_message(node: Node, name: str) -> None:
    error, others, event = STREAMS[name]
    with subprocess.Popen([BIN + "/sluice", "send", "--address", f"127.0.0.1:{node.port}", "--source", "live-" + name,
                           "--quiet", "-"], stdin=subprocess.PIPE, stderr=subprocess.PIPE, bufsize=0) as p:
        for i in 1, 2:
            p.stdin.write(lines(*others, json.dumps(error, ensure_ascii=False)))
            assert b'"??no"' in p.stderr.readline()
            p.stdin.write(lines(event(i), *others))
            wait_until(lambda i=i: count(node, "--source", "live-" + name) == i, "the event")
        assert (p.communicate(timeout=WAIT_S)[1], p.returncode) == (b"", 0)


def test_lines_that_no_format_confirms_as_greetings_are_not_dropped(node: Node) -> None:
    text = lines(*[{"type": "fill", "order": {"px": 1}}] * 2)
    assert b"no known format" in node.cli("send", "--address", f"127.0.0.1:{node.port}", "-", text=text, code=4).stderr
