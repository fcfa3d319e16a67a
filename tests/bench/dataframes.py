#!/usr/bin/python3
"""dataframes.py - rows a second from a DataFrame into the log with receipts, and from the log into a DataFrame.

It runs in a Python that has pandas and pyarrow: this one, or the one that `make test-ecosystem` has installed. The
argument is the number of trades, 10 million by default. The node and the client share the machine.
"""
import importlib.util
import os
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from typing import Any

ROOT = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", ".."))
ANALYSTS = os.path.join(ROOT, "build/ecosystem/python/bin/python")
if not all(map(importlib.util.find_spec, ("pandas", "pyarrow"))):
    if os.path.exists(ANALYSTS) and sys.executable != ANALYSTS:
        os.execv(ANALYSTS, [ANALYSTS, "-B", *sys.argv])
    print("DataFrames are not measured: pandas and pyarrow are missing, which `make test-ecosystem` installs")
    sys.exit(77)

sys.path.insert(0, os.path.join(ROOT, "userspace/python"))
import numpy as np
import pandas as pd

import sluice

FEW = ["time", "symbol", "price", "size"]


def measure(name: str, rows: int, work: Callable[[], int]) -> None:
    begun, used = time.monotonic(), time.process_time()
    if (done := work()) != rows:
        sys.exit(f"{name}: {done} rows, and not {rows}")
    print(f"bench {name}_rows_per_s {rows / (time.monotonic() - begun):.0f} rows/s")
    print(f"bench {name}_client_ns_per_row {(time.process_time() - used) / rows * 1e9:.0f} ns", flush=True)


def trades(n: int) -> Any:
    random = np.random.default_rng(1)
    return pd.DataFrame({
        "time": pd.to_datetime(time.time_ns() - (n - np.arange(n)) * 10_000, utc=True), "id": np.arange(n),
        "symbol": pd.Categorical.from_codes(random.integers(0, 100, n), [f"SYM{i}" for i in range(100)]),
        "price": random.integers(10_000, 20_000, n) / 100, "size": random.integers(1, 1000, n), "venue": "XNAS"})


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as s:
        return int(s.getsockname()[1])


def main(n: int, where: str) -> None:
    port, http = free_port(), free_port()
    with open(os.path.join(where, "node.yaml"), "w", encoding="ascii") as f:
        f.write(f'ingest: {{ port: {port} }}\nhttp: {{ listen: "127.0.0.1:{http}" }}\n')
    daemon = os.path.join(ROOT, os.environ.get("SLUICE_BIN", "build/release"), "sluiced")
    with subprocess.Popen([daemon, "--dev", "--config", "node.yaml"], cwd=where, stdout=subprocess.PIPE,
                          stderr=subprocess.DEVNULL) as node:
        try:
            assert node.stdout and node.stdout.readline(), "the node does not start"
            client, frame = sluice.Client(f"127.0.0.1:{port}", f"http://127.0.0.1:{http}"), trades(n)
            measure("dataframe_send", n, lambda: client.send(frame, source="bench").accepted)
            for name, columns in ("dataframe_query", FEW), ("dataframe_query_all_columns", None):
                measure(name, n, lambda: len(client.query(type="trade", columns=columns).to_pandas()))
            frame = trades(n // 5).drop(columns="id")
            measure("dataframe_send_without_ids", len(frame), lambda: client.send(frame, source="other").accepted)
        finally:
            node.terminate()


with tempfile.TemporaryDirectory(prefix="sluice-bench.") as directory:
    main(int(sys.argv[1]) if sys.argv[1:] else 10_000_000, directory)
