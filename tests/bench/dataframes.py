#!/usr/bin/python3
"""dataframes.py - rows a second from a DataFrame into the log with receipts, and from the log into a DataFrame.

It runs in a Python that has pandas, Polars and pyarrow: this one, or the one that `make test-ecosystem` has installed.
Each case has a new process and a new node, which share the machine. With --against, the package and the node of an
earlier release run each case in turn with ours, and the median of our rate over theirs is printed, too. The case
`ticks` needs $SLUICE_TICKS, a CSV file with Sluice's columns, whose rows it sends without their ids.
"""
import argparse
import importlib.util
import os
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from typing import Any

ROOT = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", ".."))
ANALYSTS = os.path.join(ROOT, "build/ecosystem/python/bin/python")
if not all(map(importlib.util.find_spec, ("pandas", "polars", "pyarrow"))):
    if os.path.exists(ANALYSTS) and sys.executable != ANALYSTS:
        os.execv(ANALYSTS, [ANALYSTS, "-B", *sys.argv])
    print("DataFrames are not measured: pandas, Polars or pyarrow is missing, which `make test-ecosystem` installs")
    sys.exit(77)

import numpy as np
import pandas as pd
import polars as pl

FEW = ["time", "symbol", "price", "size"]


def trades(n: int) -> Any:
    random = np.random.default_rng(1)
    return pd.DataFrame({
        "time": pd.to_datetime(time.time_ns() - (n - np.arange(n)) * 10_000, utc=True),
        "symbol": pd.Categorical.from_codes(random.integers(0, 100, n), [f"SYM{i}" for i in range(100)]),
        "price": random.integers(10_000, 20_000, n) / 100, "size": random.integers(1, 1000, n), "venue": "XNAS"})


def quotes(n: int) -> Any:
    return trades(n).rename(columns={"price": "bid_price", "size": "bid_size", "venue": "bid_venue"}).assign(
        ask_price=lambda f: (f.bid_price + 0.01).round(2), ask_size=lambda f: f.bid_size + 1)


def ticks(n: int) -> Any:
    """The file again and again, an hour later each time."""
    once = pl.read_csv(os.environ["SLUICE_TICKS"], infer_schema_length=None).drop("id", "source")
    return pl.concat(once.with_columns(pl.col("timestamp") + hour * 3600 * 10 ** 9)
                     for hour in range(n // len(once) + 1))[:n]


def cut(frame: Any, rows: int) -> list[Any]:
    return [frame[at:at + rows] for at in range(0, len(frame), rows)]


# The frames that a case sends, each in a call of its own. Only the first case has ids.
CASES: dict[str, Callable[[int], list[Any]]] = {
    "send": lambda n: [trades(n).assign(id=np.arange(n))],
    "send_without_ids": lambda n: [trades(n)],
    "send_polars": lambda n: [pl.from_pandas(trades(n)).cast({"symbol": pl.String})],
    "send_arrow": lambda n: [pl.from_pandas(trades(n)).to_arrow()],
    "send_decimals": lambda n: [pl.from_pandas(trades(n)).cast({"price": pl.Decimal(38, 9)})],
    "send_quotes": lambda n: [quotes(n)],
    "send_by_symbol": lambda n: [trades(n).sort_values("symbol", kind="stable")],
    "send_again": lambda n: [trades(n)],
    "send_100_rows": lambda n: cut(trades(n // 100), 100),
    "send_5000_rows": lambda n: cut(trades(n // 5), 5000),
    "ticks": lambda n: [ticks(n)],
}


def measure(name: str, rows: int, work: Callable[[], int]) -> None:
    begun, used = time.monotonic(), time.process_time()
    if (done := work()) != rows:
        sys.exit(f"{name}: {done} rows, and not {rows}")
    print(f"bench dataframe_{name}_rows_per_s {rows / (time.monotonic() - begun):.0f} rows/s")
    print(f"bench dataframe_{name}_client_ns_per_row {(time.process_time() - used) / rows * 1e9:.0f} ns", flush=True)


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as s:
        return int(s.getsockname()[1])


def run_case(case: str, n: int, tree: str, where: str) -> None:
    sys.path.insert(0, os.path.join(tree, "userspace/python"))
    import sluice
    port, http = free_port(), free_port()
    with open(os.path.join(where, "node.yaml"), "w", encoding="ascii") as f:
        f.write(f'ingest: {{ port: {port} }}\nhttp: {{ listen: "127.0.0.1:{http}" }}\n')
    daemon = os.path.join(tree, os.environ.get("SLUICE_BIN", "build/release"), "sluiced")
    with subprocess.Popen([daemon, "--dev", "--config", "node.yaml"], cwd=where, stdout=subprocess.PIPE,
                          stderr=subprocess.DEVNULL) as node:
        try:
            assert node.stdout and node.stdout.readline(), "the node does not start"
            client, frames = sluice.Client(f"127.0.0.1:{port}", f"http://127.0.0.1:{http}"), CASES[case](n)

            def send(counter: str = "accepted") -> int:
                return sum(getattr(client.send(frame, source="bench", history=case == "ticks"), counter)
                           for frame in frames)
            if case == "send_again":
                send()
            measure(case, sum(map(len, frames)), lambda: send("duplicates" if case == "send_again" else "accepted"))
            for name, columns in [("query", FEW), ("query_all_columns", None)] * (case == "send"):
                measure(name, n, lambda: len(client.query(type="trade", columns=columns).to_pandas()))
        finally:
            node.kill()


def figures_of(case: str, n: int, tree: str) -> dict[tuple[str, str], float]:
    """By their names and units."""
    said = subprocess.run([sys.executable, "-B", __file__, str(n), "--cases", case, "--in-tree", os.path.abspath(tree)],
                          check=True, stdout=subprocess.PIPE, text=True).stdout
    return {(name, unit): float(value) for _, name, value, unit in map(str.split, said.splitlines())}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("rows", type=int, nargs="?", default=2_000_000)
    parser.add_argument("--cases", nargs="+", choices=CASES,
                        default=[case for case in CASES if case != "ticks" or "SLUICE_TICKS" in os.environ])
    parser.add_argument("--against", metavar="TREE", help="the built source tree of a release")
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--in-tree", help=argparse.SUPPRESS)
    given = parser.parse_args()
    if given.in_tree:
        with tempfile.TemporaryDirectory(prefix="sluice-bench.") as directory:
            return run_case(given.cases[0], given.rows, given.in_tree, directory)
    for case in given.cases:
        rounds = [[figures_of(case, given.rows, tree) for tree in (ROOT, given.against) if tree]
                  for _ in range(given.rounds)]
        for key in rounds[0][0]:
            name, unit = key
            print(f"bench {name} {statistics.median(each[0][key] for each in rounds):.0f} {unit}", flush=True)
            if given.against and unit == "rows/s":
                ratio = statistics.median(ours[key] / theirs[key] for ours, theirs in rounds)
                print(f"bench {name.removesuffix('_rows_per_s')}_over_earlier {ratio:.2f} x", flush=True)


main()
