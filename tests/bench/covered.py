#!/usr/bin/env python3
"""covered.py [TRADES] - `sluice coverage` of a year of 2,000 symbols, each with so many trades a day, by default 10.

  coverage_check         a check of the year that is summed up by source
  coverage_rows          the same with all rows, as CSV
  coverage_check_ratio   the check over `sluice query --group-by symbol`, which knows neither days nor states
"""
import os
import statistics
import sys
import time
from datetime import date, timedelta

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e/rigs"))
from sluice_node import WORK, Node, expect_equal  # noqa: E402

SYMBOLS, ROUNDS = 2000, 5
DAYS = [day for day in (date(2023, 1, 1) + timedelta(n) for n in range(365)) if day.weekday() < 5]
YEAR = "--source", "vendor", "--time-zone", "UTC", "--from", "2023-01-01", "--to", "2024-01-01"


def load(node: Node, day: date, trades: int) -> None:
    """Each trade of a symbol has a minute of its own, because the work grows with those."""
    opens_ms = (day - date(1970, 1, 1)).days * 86400000 + 15 * 3600000
    with open(path := os.path.join(WORK, "%s.csv" % day), "w", encoding="ascii") as f:
        f.write("symbol,timestamp,price,size\n")
        f.writelines("S%d,%d,%d.25,100\n" % (s, opens_ms + 60000 * n + s, (s + n + day.toordinal() * 31) % 997 + 1)
                     for n in range(trades) for s in range(SYMBOLS))
    node.cli("send", path, "--address", "127.0.0.1:%d" % node.port, "--source", "vendor", "--time-unit", "ms")
    os.unlink(path)


def median_ms(node: Node, *words: str) -> float:
    took = []
    for _ in range(ROUNDS):
        begun = time.perf_counter()
        node.cli(*words, *YEAR)
        took.append(time.perf_counter() - begun)
    return 1000 * statistics.median(took)


def main(trades: int) -> None:
    check = "coverage", "--calendar", "us_equities"
    with Node("coverage") as node:
        for day in DAYS:
            load(node, day, trades)
        node.cli("wait", "--for", "indexed")
        total = node.json(*check, *YEAR, "--group-by", "source")
        expect_equal((total["events"], total["state"]), (len(DAYS) * SYMBOLS * trades, "loaded"), "the year")
        check_ms = median_ms(node, *check, "--group-by", "source")
        print("bench coverage_check %.1f ms" % check_ms)
        print("bench coverage_rows %.1f ms" % median_ms(node, *check, "--format", "csv"))
        print("ratio coverage_check_ratio %.2f" % (check_ms / median_ms(node, "query", "--group-by", "symbol")))


if __name__ == "__main__":
    main(int(sys.argv[1]) if len(sys.argv) > 1 else 10)
