"""test_trade_twins.py - an exchange's trade counts once after a failover, a repeated question and a long search."""
import contextlib
import pathlib
import re
import select
import signal
import socket
import socketserver
import subprocess
import threading
from collections.abc import Callable, Iterator

import pytest

from exchange_rig import Exchange
from report_rig import commit, part
from sluice_cluster import Cluster
from sluice_node import BIN, WAIT_S, WORK, Node, wait_until
from test_send_feeds import AT, DAYS, MS, binance, bybit, count, lines, load
from test_trade_leases import answered, sending, stalled, wait_refused

LONG = 10**18


@pytest.fixture(autouse=True)
def state(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", WORK)


def day(node: Node, symbol: str, numbers: range, *words: str) -> None:
    load(node, f"{symbol}-trades-1.csv", [f"{i},10.5,2,21,{MS + i}417,True,True" for i in numbers], *words)


def stream(node: Node, symbol: str, numbers: range, source: str) -> None:
    load(node, symbol, [binance(i, symbol) for i in numbers], "--source", source)


def table(times: list[int]) -> list[str]:
    return [*DAYS["rows"][2], *(f"{i},{t},10.5,2,sell,0" for i, t in enumerate(times, 1))]


def rows(node: Node, symbol: str, times: list[int], *words: str) -> None:
    load(node, f"{symbol}_2025-03-04.csv", table(times), *words)


def spot(node: Node, symbol: str, n: int, *words: str) -> None:
    load(node, symbol, [bybit(0, symbol, str(LONG + i)) for i in range(n)], "--restart", *words)


def strangers(node: Node, digit: str) -> None:
    trade = dict(type="trade", symbol="OWN", timestamp=AT, price=1, size=1, tradeId="7")
    load(node, "own" + digit, [dict(trade, source="desk", id=digit * 24), dict(trade, source="binance", id=digit)],
         "--history")
    # A program's own events agree in much. Their times happen to end in more zeros, or they have other venues.
    n = "ab".index(digit)
    trade.update(symbol="DESK", source="desk", timestamp=MS * 10**6)
    others: list[dict] = [dict(timestamp=MS * 10**6 + (123, 450)[n]),
                          dict(timestamp=MS * 10**6 + n, tradeId="8", price=2),
                          dict(tradeId=str((9, LONG)[n]), price=3)]
    others[2 - n]["venue"] = "XNAS"
    load(node, "desk" + digit, [trade | more | {"id": digit * 23 + str(i)} for i, more in enumerate(others)],
         "--history")


def test_reconcile_stores_only_the_trades_that_the_log_lacks() -> None:
    cluster = Cluster("twins", 6, tls=False, second_region=4)
    one, two = [cluster[n] for n in (1, 2, 3)], [cluster[n] for n in (4, 5, 6)]
    old, new = one[0], two[0]
    cluster.start()
    cluster.init()
    cluster.healthy()
    spot(old, "BEFOREUSDT", 1)
    commit(old, part("x/NAMED/trades", 1, 1))
    cluster.together()
    for m in two:
        m.kill()
    stream(old, "STREAM", range(1, 1201), "binance")
    stream(old, "NAMED", range(1, 4), "x")
    stream(old, "ALONE", range(1, 4), "y")
    spot(old, "ALONEUSDT", 3, "--source", "y")
    day(old, "FILE", range(1, 11))
    spot(old, "SPOTUSDT", 3)
    spot(old, "BOTHUSDT", 1)
    spot(old, "XUSDT", 3, "--source", "x")
    stream(old, "BESIDE", range(1, 4), "binance")
    for symbol in "BEFOREUSDT", "BOTHUSDT", "ROWSUSDT":
        rows(old, symbol, [MS] * 3)
    strangers(old, "a")
    for m in one:
        m.kill()
    for m in two:
        m.start()
    new.insist("cluster", "failover", "--to", "2", "--yes")
    day(new, "STREAM", range(1, 1201, 2))
    day(new, "NAMED", range(1, 4), "--source", "x")
    day(new, "ALONE", range(1, 3), "--source", "y")
    rows(new, "ALONEUSDT", [MS] * 2, "--source", "y")
    stream(new, "FILE", range(3, 6), "binance")
    rows(new, "SPOTUSDT", [MS] * 2)
    spot(new, "BOTHUSDT", 1)
    rows(new, "XUSDT", [MS] * 2, "--source", "x")
    spot(new, "ROWSUSDT", 2)
    strangers(new, "b")
    for m in one:
        m.start()
    new.insist("cluster", "rejoin")
    cluster.together()
    with stalled(new, "BESIDE-trades-1.csv", "".join(f"{i},10.5,2,21,{MS + i}417,True,True\n" for i in (1, 2))):
        assert b" 0 conflict" in new.insist("cluster", "reconcile").stdout
    wanted = dict(STREAM=1200, NAMED=3, FILE=10, SPOTUSDT=3, BEFOREUSDT=3, BOTHUSDT=3, ROWSUSDT=3, OWN=4,
                  XUSDT=3, BESIDE=3, ALONE=3, ALONEUSDT=3, DESK=6)
    assert {symbol: count(new, "--symbol", symbol, "--barrier") for symbol in wanted} == wanted
    cluster.stop()


@pytest.mark.parametrize("n", [3, 600])
def test_an_interrupted_file_hides_no_equal_trade(n: int) -> None:
    with Node(f"part{n}") as node:
        with sending(node, "PUSDT_2025-03-04.csv", lines(*table([MS] * n + [MS + 1])).decode(), "--batch", "2",
                     "--rate", "0.001", "--restart"):
            wait_until(lambda: count(node) > 0, "the first batch")
        for i in range(3):
            load(node, f"run{n}-{i}", [bybit(0, "PUSDT", str(LONG + i))])
        assert count(node) == n


@contextlib.contextmanager
def piping(node: Node) -> Iterator[tuple[subprocess.Popen, Callable[[bytes], None]]]:
    with subprocess.Popen(
            [BIN + "/sluice", "send", "-", "--format", "bybit-trades", "--symbol", "QUSDT", "--json-summary",
             "--address", f"127.0.0.1:{node.port}"], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            stderr=subprocess.PIPE, bufsize=0) as p:
        def write(data: bytes) -> None:
            assert p.stdin is not None
            p.stdin.write(data)
        yield p, write


def doubted(stderr: bytes) -> list[int]:
    return [int(ms) - MS for ms in re.findall(rb"rows of millisecond (\d+)", stderr)]


def test_a_row_in_a_quiet_pipe_does_not_wait_for_the_next() -> None:
    with Node("pipe") as node, piping(node) as (p, write):
        write(lines(*table([MS] * 3 + [MS + 1])))
        wait_until(lambda: count(node) == 4, "all rows")
        write(lines(f"5,{MS + 1},10.5,2,sell,0", f"6,{MS + 2},10.5,2,sell,0"))
        wait_until(lambda: count(node) == 6, "two more")
        p.send_signal(signal.SIGINT)
        p.wait(WAIT_S)
        assert doubted(p.communicate()[1]) == [1, 2], "one was divided, and the run has ended in the other"


def test_a_steady_pipe_is_sent_by_whole_milliseconds() -> None:
    """Each write ends within a row, so the pipe never pauses between two of them."""
    with Node("steady") as node, piping(node) as (p, write):
        head, first, *row = lines(*table([MS - 1] + [MS + i // 3 for i in range(150)])).splitlines(keepends=True)
        write(head + first)
        wait_until(lambda: count(node) == 1, "it has begun")
        write(row[0] + row[1] + row[2][:1])
        for _ in range(20):  # for longer than a pause between rows may be
            assert count(node) == 1
        i = 3
        while (stored := count(node) - 1) == 0:
            write(row[i - 1][1:] + row[i] + row[i + 1] + row[i + 2][:1])
            i += 3
            if i == 150:
                wait_until(lambda: count(node) > 1, "rows that do not fill a batch")
        assert stored % 3 == 0
        write(row[i - 1][1:])
        assert doubted(p.communicate(timeout=WAIT_S)[1]) == [] and count(node) == 1 + i


def test_send_names_a_millisecond_whose_rows_it_cannot_keep_together() -> None:
    def said(name: str, text: list[str], *words: str) -> list[int]:
        path = pathlib.Path(WORK, name + "USDT_2025-03-04.csv")
        path.write_bytes(lines(*text))
        return doubted(node.cli("send", str(path), "--address", f"127.0.0.1:{node.port}", *words, code=None).stderr)

    with Node("doubt") as node:
        head, *row = table([MS + i // 2 for i in range(6)])
        assert said("WHOLE", table([MS + i // 450 for i in range(2000)])) == []
        assert said("LONG", table([MS] + [MS + 1] * 1500 + [MS + 2])) == [1]
        assert said("LATE", [head, *row[3:]]) == [1]
        assert said("BAD", [head, *row[:3], f"4,{MS + 1},x,2,sell,0", *row[4:]], "--skip-bad") == [1]
        assert said("FEW", [head, *row], "--count", "5") == [2]
        for i in range(2):
            load(node, f"few{i}", [bybit(2, "FEWUSDT", str(LONG + i))])
        assert count(node, "--symbol", "FEWUSDT") == 5, "both equal trades are taken for the one row"
        assert said("FEW", [head, *row], "--restart") == [] and count(node, "--symbol", "FEWUSDT") == 6


def test_rows_are_paired_anew_if_the_log_has_lost_their_twins() -> None:
    old = Node("old")
    old.start()
    spot(old, "LUSDT", 2)
    old.cli("cluster", "pause")
    with sending(old, "LUSDT_2025-03-04.csv", lines(*table([MS] * 3)).decode()) as p:
        wait_refused(old)
        p.send_signal(signal.SIGSTOP)
        old.kill()
        with Node("new", port=old.port) as new:
            spot(new, "LUSDT", 1)
            p.send_signal(signal.SIGCONT)
            assert answered(p) == count(new) == 3


def is_spooled(text: str) -> bool:
    return subprocess.run(["grep", "-rqs", text, WORK + "/pairs-state"], check=False).returncode == 0


def test_a_round_with_many_pairs_hides_no_trade_when_it_is_checked_again() -> None:
    with Node("pairs") as node, Exchange("bybit-spot") as x, subprocess.Popen(
            [BIN + "/sluice", "collect", *x.words("trades"), "--state", WORK + "/pairs-state",
             "--address", f"127.0.0.1:{node.port}"]) as p:
        ms = x.ms - 70000

        def publish(first: int, times: list[int]) -> None:
            data = [bybit(t - MS, x.symbol, str(LONG + i))["data"][0] for i, t in enumerate(times, first)]
            x.send("trades", bybit(ms - MS, x.symbol) | {"data": data})
            wait_until(lambda: first == 0 or is_spooled(data[-1]["i"]), "they are in the spool")
        try:
            times = list(range(ms, ms + 2100))
            rows(node, x.symbol, times + [ms + 3000])
            x.wait_subscribed("trades")
            publish(0, [ms - 1, ms])
            wait_until(lambda: count(node, "--source", "bybit-spot") == 1, "the first round")
            node.cli("cluster", "pause")
            node.process.send_signal(signal.SIGSTOP)
            publish(9000, [ms + 3000])  # the sender waits with this, so the next ones make one round
            publish(2, times + [ms + 2100])
            node.process.send_signal(signal.SIGCONT)
            wait_until(lambda: any(int(n) > 20 for n in re.findall(
                rb'"paused": *"?(\d+)', node.cli("ledger", "--json", code=None).stdout)), "the pauses grow long")
            node.cli("cluster", "resume")
            wait_until(lambda: b"%d" % (LONG + 2102) in node.cli("query", "--json", "--source", "bybit-spot").stdout,
                       "the last trade")
            assert count(node, "--source", "bybit-spot") == 3
        finally:
            p.kill()


def test_a_sender_renews_its_lease_during_a_search() -> None:
    searches, renews = threading.Event(), threading.Event()

    class Relay(socketserver.BaseRequestHandler):
        """Holds back the questions about trades until one about the lease follows."""

        def handle(self) -> None:
            with socket.create_connection(("127.0.0.1", node.port)) as to:
                while data := (s := select.select([self.request, to], [], [])[0][0]).recv(65536):
                    if (MS + 1).to_bytes(8, "little") in data:
                        searches.set()
                        renews.wait()
                    elif searches.is_set() and b"binance" in data:
                        renews.set()
                    (self.request if s is to else to).sendall(data)

    with Node("slow") as node, socketserver.ThreadingTCPServer(("127.0.0.1", 0), Relay) as relay:
        threading.Thread(target=relay.serve_forever, daemon=True).start()
        try:
            node.cli("send", "-", "--address", f"127.0.0.1:{relay.server_address[1]}", text=lines(binance(1)))
            assert renews.is_set() and count(node) == 1
        finally:
            renews.set()
            relay.shutdown()
