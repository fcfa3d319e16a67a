#!/usr/bin/env python3
"""withdraw.py [EVENTS] - what withdrawals cost. The large load has so many trades, by default 10 million.

  withdraw_large_ratio   `sluice withdraw add --yes` and a count of the load's last second that shows it as hidden,
                         for the large load over one of 1,000 events
  withdraw_bars_ratio    the minute bars of a day with 100 withdrawals, over none. The withdrawn loads have other
                         sources and an earlier day, and lie between the day's trades in the log
  replace_growth_ratio   the node's CPU time for `sluice send --replace` of one row, in a file of 100,000 option trades
                         over one of 10,000: the highest ratio of several orders of rows

`withdraw.py growth` measures only the last ratio.
"""
import os
import random
import statistics
import sys
import time
from typing import Callable

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e/rigs"))
from sluice_node import WORK, Node, expect_equal  # noqa: E402

DAY_MS = 86400 * 1000
BEGIN_MS = 19000 * DAY_MS  # 2022-01-08
ROUNDS, LOADS = 9, 100
ORDERS = "by_time", "reversed", "by_symbol", "shuffled", "one_symbol_shuffled", "one_time", "one_symbol_one_time"


def send(node: Node, source: str, times_ms: range) -> tuple[str, str, str]:
    """Loads a trade for each time, and returns the words that withdraw them."""
    first = node.status().applied_index + 1
    for at in range(0, len(times_ms), 10**6):
        rows = b"".join(b"S%d,%d,%d.25,100\n" % (n % 10, ms, n % 97) for n, ms in enumerate(times_ms[at:at + 10**6]))
        node.cli("send", "--address", "127.0.0.1:%d" % node.port, "--history", "--csv", "-", "--source", source,
                 "--row-ids", "--type", "trade", "--time-unit", "ms", text=b"symbol,timestamp,price,size\n" + rows)
    return source, "1-%d" % first, "1-%d" % node.status().applied_index


def median_ms(work: Callable[[], object], undo: Callable[[], object] = lambda: None) -> float:
    took = []
    for _ in range(ROUNDS):
        begun = time.perf_counter()
        work()
        took.append(time.perf_counter() - begun)
        undo()
    return 1000 * statistics.median(took)


def withdrawing_ms(name: str, events: int) -> float:
    with Node(name) as node:
        words = send(node, "wrong", range(BEGIN_MS - events, BEGIN_MS))
        node.cli("wait", "--for", "indexed")

        def count() -> int:
            return int(node.cli("query", "--count", "--from", "2022-01-07T23:59:59Z").stdout.split()[-1])

        def hide() -> None:
            node.cli("withdraw", "add", *words, "--yes")
            expect_equal(count(), 0, "visible events")
        expect_equal(count(), 1000, "events of the last second")
        return median_ms(hide, lambda: node.cli("withdraw", "undo", "1", "--yes"))


def bars_ratio(events: int) -> float:
    with Node("bars") as node:
        loads, share_ms = [], DAY_MS // LOADS
        for n in range(LOADS):
            send(node, "day", range(BEGIN_MS + n * share_ms, BEGIN_MS + (n + 1) * share_ms, max(DAY_MS // events, 1)))
            loads.append(send(node, "wrong-%d" % n, range(BEGIN_MS - 100, BEGIN_MS)))
        node.cli("wait", "--for", "indexed")

        def bars() -> bytes:
            return node.cli("query", "--bars", "1m", "--symbol", "S1", "--from", "2022-01-08T00:00:00Z").stdout
        before, without_ms = bars(), median_ms(bars)
        for words in loads:
            node.cli("withdraw", "add", *words, "--yes")
        expect_equal(bars(), before, "the bars")
        return median_ms(bars) / without_ms


def replacing_ms(order: str, rows: int) -> float:
    """Returns the node's CPU time for a replacement, as the median of three."""
    chance, path = random.Random(1), os.path.join(WORK, f"{order}-{rows}.csv")
    trades = [[BEGIN_MS + chance.randrange(DAY_MS) * ("one_time" not in order), n // 5 * ("one_symbol" not in order),
               n + 1] for n in range(rows)]
    trades.sort(key=lambda t: (t[1] * (order == "by_symbol"), t[0]), reverse=order == "reversed")
    if "shuffled" in order:
        chance.shuffle(trades)
    with Node(f"{order}-{rows}") as node:
        clock = ~node.process.pid << 3 | 2  # what clock_getcpuclockid() returns on Linux
        took = []
        for _ in range(4):  # the first round loads the file
            trades[rows // 2][2] += rows
            with open(path, "w", encoding="ascii") as f:
                f.write("time,symbol,size,price\n" + "".join("%d,OPT%d,%d,1.5\n" % tuple(t) for t in trades))
            begun = time.clock_gettime(clock)
            node.cli("send", path, "--replace", "--address", "127.0.0.1:%d" % node.port)
            took.append(time.clock_gettime(clock) - begun)
        expect_equal(int(node.cli("query", "--count").stdout), rows, "visible events")
        return 1000 * statistics.median(took[1:])


def growth_ratio(order: str) -> float:
    short_ms, long_ms = replacing_ms(order, 10**4), replacing_ms(order, 10**5)
    print("bench replace_%s_short %.1f ms" % (order, short_ms))
    print("bench replace_%s %.1f ms" % (order, long_ms))
    return long_ms / short_ms


def withdrawals_print(size: int) -> None:
    small_ms, large_ms = withdrawing_ms("small", 1000), withdrawing_ms("large", size)
    print("bench withdraw_large %.1f ms" % large_ms)
    print("ratio withdraw_large_ratio %.2f" % (large_ms / small_ms))
    print("ratio withdraw_bars_ratio %.2f" % bars_ratio(size))


if __name__ == "__main__":
    if sys.argv[1:] != ["growth"]:
        withdrawals_print(int(sys.argv[1]) if len(sys.argv) > 1 else 10**7)
    print("ratio replace_growth_ratio %.2f" % max(map(growth_ratio, ORDERS)))
