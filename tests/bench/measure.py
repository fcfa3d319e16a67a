"""measure.py - rates for the benches in Python, as tests/lib/measure.h defines them."""
import os
import subprocess
from collections.abc import Iterable

from sluice_node import BIN, Node

PAIRS = int(os.environ.get("SLUICE_BENCH_PAIRS", 5))
BURST_S = float(os.environ.get("SLUICE_BENCH_BURST_S", 3))
LATENCY_S = int(os.environ.get("SLUICE_BENCH_LATENCY_S", 30))


def tool(*words: object) -> str:
    return subprocess.check_output([os.path.join(BIN, "bench/bench_tool"), *map(str, words)], text=True).strip()


def put(name: str, value: float, unit: str) -> None:
    print("bench %s %.3f %s" % (name, value, unit), flush=True)


def rest(nodes: Iterable[Node]) -> float:
    """Waits until the nodes rest, and returns the seconds that they took to catch up."""
    return float(tool("rest", *(word for node in nodes for word in (node.process.pid, node.home))))


def put_rate(name: str, nodes: Iterable[Node], events: int, burst_s: float) -> None:
    """Prints NAME and NAME_sustained. It must be called right after the last receipt."""
    put(name, events / burst_s, "events/s")
    put(name + "_sustained", events / (burst_s + rest(nodes)), "events/s")


def put_bare_rate(writers: int) -> None:
    print(tool("rate", writers), flush=True)
