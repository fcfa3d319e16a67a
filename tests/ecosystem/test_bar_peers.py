"""test_bar_peers.py - Python's bars equal those that Polars and DuckDB make of the same files (bar_peers.py).

With SLUICE_LEAN set to the directory `Data` of QuantConnect's Lean, they are also compared on its bars and ticks.
"""
import os
import subprocess

import programs
from sluice_node import BIN, ROOT, WORK, Node, free_port


def test_lengths_fills_and_local_midnight() -> None:
    with Node("peers", http__listen=f"127.0.0.1:{free_port()}") as node:
        subprocess.run([programs.python(), "-B", os.path.join(ROOT, "tests/ecosystem/bar_peers.py"),
                        os.path.abspath(os.path.join(BIN, "sluice")), f"127.0.0.1:{node.port}",
                        node.keys["http.listen"]],
                       cwd=WORK, check=True, env={**os.environ, "PYTHONPATH": os.path.join(ROOT, "userspace/python")})
