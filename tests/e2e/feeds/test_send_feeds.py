"""test_send_feeds.py - `sluice send` with exchanges' streams: live in a pipe, and beside their daily files."""
import json
import os
import socket
import subprocess

import pytest

from exchange_rig import Exchange
from report_rig import commit
from sluice_node import BIN, WAIT_S, WORK, Node, client_frame, wait_until, wire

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
    return len(node.cli("query", "--json", "--as-sent", *words).stdout.splitlines())


@pytest.fixture(scope="module")
def node():
    with Node("feeds") as n, pytest.MonkeyPatch.context() as patch:
        patch.setenv("XDG_STATE_HOME", WORK)
        yield n


# An error, other messages without events, and the message with an event.
STREAMS: dict[str, tuple] = {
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
        assert p.stdin and p.stderr
        for i in 1, 2:
            p.stdin.write(lines(*others, json.dumps(error, ensure_ascii=False)))
            assert b'"??no"' in p.stderr.readline()
            p.stdin.write(lines(event(i), *others))
            wait_until(lambda i=i: count(node, "--source", "live-" + name) == i, "the event")
        assert (p.communicate(timeout=WAIT_S)[1], p.returncode) == (b"", 0)


@pytest.mark.full
@pytest.mark.parametrize("name", ["kraken-futures", "binance"])  # old trades wait in their question
def test_a_feed_outlasts_a_cluster_that_is_away_for_longer_than_the_default_of_give_up(name: str) -> None:
    """a second pipe, whose limit is a little longer, shows that the time has passed"""
    def pipe(source: str, *words: str) -> subprocess.Popen[bytes]:
        return subprocess.Popen([BIN + "/sluice", "send", "--address", f"127.0.0.1:{node.port}", "--source", source,
                                 "--batch", "1", *words, "-"], stdin=subprocess.PIPE, bufsize=0)

    def write(*numbers: int) -> None:
        for p in feed, limited:
            assert p.stdin
            p.stdin.write(lines(*map(event, numbers)))

    event = STREAMS[name][2]
    with Node("away-" + name) as node, pipe("feed") as feed, pipe("limited", "--give-up", "33") as limited:
        write(1)
        wait_until(lambda: count(node) == 2, "the first events")
        node.kill()
        write(*range(2, 200))  # more batches than may wait
        assert limited.wait(33 + WAIT_S) != 0
        node.start()
        feed.communicate(lines(event(200)), WAIT_S)
        assert (feed.returncode, count(node, "--source", "feed")) == (0, 200)


def test_lines_that_no_format_confirms_as_greetings_are_not_dropped(node: Node) -> None:
    text = lines(*[{"type": "fill", "order": {"px": 1}}] * 2)
    assert b"no known format" in node.cli("send", "--address", f"127.0.0.1:{node.port}", "-", text=text, code=4).stderr


def load(node: Node, name: str, messages: list, *words: str, code: int = 0) -> tuple:
    path = os.path.join(WORK, name)
    with open(path, "wb") as f:
        f.write(lines(*messages))
    r = node.cli("send", "--address", f"127.0.0.1:{node.port}", "--json-summary", "--quiet", path, *words, code=code)
    assert r.stderr == b""
    return tuple(json.loads(r.stdout)[key] for key in ("accepted", "duplicates", "refused"))


# The stream's message, and the name, header and row of the file. Bybit has rounded the stream's time up.
DAYS: dict[str, tuple] = {
    "spot": (binance, "{s}-trades-2025-03-04.csv", [], "{i},10.5,2,21,{ms}417,True,True"),
    "futures": (binance, "{s}-trades-2025-03-04.csv", [], "{i},10.5,2,21,{ms},true"),
    "okx": (okx, "{s}-trades-2025-03-04.csv", ["instrument_name,trade_id,side,price,size,created_time"],
            "{s},{i},buy,10.5,2,{ms}"),
    "bybit": (bybit, "{s}2025-03-04.csv", ["timestamp,symbol,side,size,price,tickDirection,trdMatchID,grossValue"],
              "{early:.4f},{s},Sell,2,10.5,PlusTick,id-{i},1"),
    "rows": (lambda i, s: bybit(i // 7, s, str(10**18 + i)), "{s}_2025-03-04.csv",
             ["id,timestamp,price,volume,side,rpi"], "{i},{shared},10.5,2,sell,0"),
}


@pytest.mark.parametrize("order", [1, -1])
@pytest.mark.parametrize("kind", DAYS)
def test_a_stream_and_its_file_count_each_trade_once(node: Node, kind: str, order: int) -> None:
    message, name, header, row = DAYS[kind]
    s = f"{kind.upper()}{order + 1}USDT"
    stream = [message(i, s) for i in (*range(400, 1100), 3500, 3502)]
    day = [row.format(s=s, i=i, ms=MS + i, early=(MS + i - 0.3) / 1000, shared=MS + i // 7) for i in range(1, 3601)]
    results = [load(node, *file) for file in [("stream", stream), (name.format(s=s), header + day)][::order] * 2]
    assert results[1][1:] == (702, 0) and sum(r[0] for r in results) == 3600


def test_a_stored_trade_stands_for_only_one_equal_trade(node: Node) -> None:
    rows = DAYS["rows"][2] + [f"{i},{MS},10.5,2,sell,0" for i in range(1, 6)]
    stream = [bybit(0, "RUSDT", str(10**18 + i)) for i in range(3)]
    assert load(node, "RUSDT_2025-03-04.csv", rows[:2]) == (1, 0, 0)
    assert [load(node, name, stream) for name in ("first", "again")] == [(2, 1, 0), (0, 3, 0)]
    assert load(node, "RUSDT_2025-03-04.csv", rows) == (2, 3, 0)


def test_a_second_start_knows_which_trades_are_paired(node: Node) -> None:
    load(node, "stream", [bybit(0, "PUSDT", str(10**18))])
    path = os.path.join(WORK, "PUSDT_2025-03-04.csv")
    with open(path, "wb") as f:
        f.write(lines(*DAYS["rows"][2], *(f"{i},{ms},10.5,2,sell,0" for i, ms in enumerate([MS, MS + 1, MS], 1))))
    command = "send", "--address", f"127.0.0.1:{node.port}", path
    with subprocess.Popen([os.path.join(BIN, "sluice"), *command, "--rate", "0.0001", "--batch", "1",
                           "--receipts-file", "-"], stdout=subprocess.PIPE) as first:
        assert first.stdout and first.stdout.readline()
        first.terminate()
        first.communicate(timeout=WAIT_S)
    assert b"its first" in node.cli(*command).stderr
    assert count(node, "--symbol", "PUSDT") == 3


def test_a_known_trade_is_degraded_as_its_receipt_would_be(node: Node) -> None:
    node.set("region.unreachable", "degrade")
    for ms in MS, MS + 1:
        trade = {"e": "trade", "E": 1, "s": "D", "t": 1, "p": "1", "q": "1", "T": ms, "m": True}
        said = node.cli("send", "-", "--address", f"127.0.0.1:{node.port}", "--source", "degraded", "--json-summary",
                        "--durability", "region", text=lines(json.dumps(trade)))
        assert [json.loads(said.stdout)[k] for k in ("duplicates", "degraded")] == [ms - MS, 1]


def test_an_aggregate_is_no_conflict(node: Node) -> None:
    load(node, "stream", [okx(2, "O")])
    assert load(node, "O-trades-2025-03-04.csv", DAYS["okx"][2] + [f"O,2,buy,10.5,1,{MS + 2}"]) == (1, 0, 0)


def test_a_pause_in_a_table_does_not_cut_a_book(node: Node) -> None:
    rows = ["exchange,symbol,timestamp,local_timestamp,is_snapshot,side,price,amount",
            *(f"x,T,{MS + i // 2}000,{MS + i // 2}000,false,bid,{i},1" for i in (1, 2, 3))]
    with subprocess.Popen([BIN + "/sluice", "send", "--address", f"127.0.0.1:{node.port}", "--source", "paused", "-"],
                          stdin=subprocess.PIPE, bufsize=0) as p:
        assert p.stdin
        p.stdin.write(lines(*rows[:3]))
        wait_until(lambda: count(node, "--source", "paused") > 0, "the first book")
        p.communicate(lines(rows[3]), WAIT_S)
    assert load(node, "books.csv", rows, "--source", "paused") == (0, 2, 0)


@pytest.mark.full  # it waits for two timeouts
def test_questions_stay_away_from_a_silent_node(node: Node) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        node.cli("send", "--address", f"127.0.0.1:{silent.getsockname()[1]},127.0.0.1:{node.port}", "--batch", "1",
                 "--connect-timeout", "60", "-", text=lines(*(binance(i, "S") for i in range(1, 40))))


def test_a_file_finds_collected_trades_after_a_restart_and_reports_other_sizes(node: Node) -> None:
    load(node, "stream", [binance(1, "C"), binance(2, "C", size=3)], "--source", "binance-futures")
    node.stop()
    node.start()
    rows = [f"{i},10.5,2,21,{MS + i},true" for i in (1, 2, 3)]
    assert load(node, "C-trades-2025-03-04.csv", rows, code=1) == (1, 1, 1)
    assert load(node, "C-trades-2025-03-04.csv", [rows[0] + ",true"]) == (1, 0, 0), "spot is another market"


def test_a_file_closes_the_gaps_that_it_fills(node: Node) -> None:
    node.set("gaps.wait_ms", "50")
    ranges = [{"stream": "binance-futures/G_PERP/trades", "first": i, "last": i, "from_ns": (MS + i) * 10**6,
               "to_ns": (MS + i) * 10**6} for i in (1, 9)]
    commit(node, *ranges, source="binance-futures")
    wait_until(lambda: node.json("gaps", code=None)["gaps"], "the gap is open")
    load(node, "G-trades-2025-03-04.csv", [f"{i},{int(i != 3)},2,21,{MS + i},true" for i in (1, 2, 3, 4, 6, 7, 8, 20)])
    wait_until(lambda: [(int(g["first"]), int(g["last"])) for g in node.json("gaps", code=None)["gaps"]] == [(5, 5)],
               "only the trade that the file lacks is missing")
    ends = "1-1", f"1-{node.status().applied_index}"
    node.cli("withdraw", "add", "binance-trades", *ends, "--symbol", "G_PERP", "--yes", "--while-running")
    gaps = node.json("gaps", code=1)["gaps"]
    assert [n for g in gaps for n in range(int(g["first"]), int(g["last"]) + 1)] == list(range(2, 9))


def test_a_collector_finds_the_trades_of_a_file_in_the_only_source_that_it_may_use() -> None:
    path, token = os.path.join(WORK, "collector.yaml"), os.path.join(WORK, "token")
    for name, text in (path, f"a: {{token: {'a' * 16}, sources: [binance]}}\n"), (token, "a" * 16):
        with open(os.open(name, os.O_WRONLY | os.O_CREAT, 0o600), "w") as f:
            f.write(text)
    with Node("own", auth__identities_file=path, auth__anonymous_networks="[127.0.0.0/8]") as node:
        collect_after_file(node, "binance", "--token-file", token)


def test_a_collector_finds_the_trades_of_a_file(node: Node) -> None:
    collect_after_file(node, "binance-trades")


def collect_after_file(node: Node, source: str, *words: str) -> None:
    flags = *words, "--state", os.path.join(WORK, source), "--address", f"127.0.0.1:{node.port}"
    with Exchange("binance") as x, subprocess.Popen([BIN + "/sluice", "collect", *x.words("trades"), *flags]) as p:
        try:
            x.wait_subscribed("trades", 1)
            x.ms -= 70000
            t = x.trade(times=0)
            load(node, x.symbol + "-trades-1.csv", [f"{t.number},{t.price},{t.size},1,{t.ms}417,True,True"],
                 "--source", source, *words)
            x.send("trades", x.trade_message(t), 1)
            last = x.trade()
            wait_until(lambda: b'"%d"' % last.number in node.cli("query", "--json", "--source", "binance").stdout,
                       "the next trade")
            assert count(node, "--symbol", x.symbol) == 2
        finally:
            p.kill()


def test_a_producer_asks_only_about_its_sources() -> None:
    path, token = os.path.join(WORK, "identities.yaml"), "0123456789abcdef"
    with open(os.open(path, os.O_WRONLY | os.O_CREAT, 0o600), "w") as f:
        f.write(f"a: {{token: {token}, sources: [a]}}\n")
    with Node("rights", auth__identities_file=path, auth__local_access="false") as node:
        for known, code in (({"sources": ["a"], "trades": bytes(32)}, wire.ERROR_NONE),
                            ({"sources": ["a", "b"], "trades": bytes(32)}, wire.ERROR_READING_NOT_PERMITTED),
                            ({"trades": bytes(32)}, wire.ERROR_MALFORMED_FRAME),
                            ({"sources": ["a"], "trades": b"\xff" * 32}, wire.ERROR_MALFORMED_FRAME),
                            (None, wire.ERROR_SUBSCRIPTION)):
            with node.stream(hello=False) as s:
                s.send(client_frame(1, wire.Hello(protocol=1, token=token.encode()).SerializeToString()))
                assert s.next().HasField("welcome")
                s.send(client_frame(4, wire.Subscribe(known=known, from_first=True).SerializeToString()))
                assert (s.next().error.code, s.next()) == (code, None)
