#!/usr/bin/env python3
"""table.py - a node that keeps its table in a directory.

It makes the table from a log of: `real`, the ticks of SLUICE_TICKS in bulk; `real_20000`, the same sent singly at
20,000 a second; `generated` events; and `history`, which has 4,000 days for one symbol after the other.
The argument `generated` leaves out the history.

  table_bytes_*          of data files for each event
  table_files_*          their number, before compaction
  table_events_per_s_*   by the processor time of the writer's thread, which reads the records, gets the risk scores,
                         sorts, encodes, writes and commits
"""
import glob
import os
import pathlib
import shutil
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e/rigs"))
from sluice_node import Node, wait_until  # noqa: E402


def writer_ns(node: Node) -> int:
    task = next(t for t in map(pathlib.Path, glob.glob("/proc/%d/task/*" % node.process.pid))
                if (t / "comm").read_text() == "sluice-table\n")
    return int((task / "schedstat").read_text().split()[0])


def writer(name: str, *args: str, text: bytes | None = None) -> None:
    with Node(name) as node:
        node.cli("send", "--address", "127.0.0.1:%d" % node.port, *args, text=text)
    node.configure({**node.keys, "table.url": node.home + "/lake", "table.delay_s_max": 4, "jobs.threads": 1})
    with node:
        wait_until(lambda: node.status().table.rows == node.status().events, "the table is made", 600)
        table = node.status().table
        print("bench table_events_per_s_%s %.0f events/s" % (name, table.rows * 1e9 / writer_ns(node)))
        print("bench table_bytes_%s %.1f bytes" % (name, table.bytes / table.rows))
        print("bench table_files_%s %d files" % (name, table.files))
    shutil.rmtree(node.home)


def history() -> bytes:
    """A trade a day for 200 symbols and 4,000 days, one symbol after the other."""
    return b"symbol,timestamp,price,size\n" + b"".join(
        b"S%d,%d,%d.25,100\n" % (symbol, (11000 + day) * 86400, day) for symbol in range(200) for day in range(4000))


if __name__ == "__main__":
    if "SLUICE_TICKS" in os.environ:
        ticks = subprocess.check_output(["zstd", "-dcf", "--", os.environ["SLUICE_TICKS"]])
        writer("real", "--history", "--csv", "-", text=ticks)
        writer("real_20000", "--history", "--csv", "-", "--rate", "20000", "--batch", "1", text=ticks)
    writer("generated", "--generate", "2000000")
    if sys.argv[1:] != ["generated"]:
        writer("history", "--history", "--csv", "-", "--source", "daily", "--row-ids", "--type", "trade",
               "--time-unit", "s", text=history())
