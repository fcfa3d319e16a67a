#!/usr/bin/python3
"""disk.py - what a steady load on one node demands of its disk. As root.

  disk_iops_LOAD                read and write requests a second
  disk_mb_per_s_LOAD            the bytes of those requests
  disk_read_over_written_LOAD   bytes read over bytes written

The node has ext4 with a journal on a loop device in memory. So the device counts no other process's requests, and is
too fast to force events into larger writes. It gets no flush requests, like a disk without a volatile cache.

The arguments choose among LOADS. Each runs for a third of SLUICE_BENCH_LATENCY_S, and is counted until the jobs rest.
"""
import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e/rigs"))
from measure import LATENCY_S, put, rest  # noqa: E402
from sluice_node import BIN, WORK, Node, expect, expect_equal, own_mounts  # noqa: E402


class Load(NamedTuple):
    events_per_s: int
    batch: int = 1
    workers: int = 1
    connections: int = 1


# A batch every 2 ms stays in phase with the kernel's tick. /proc/stat can then show a busy CPU, and the jobs pause.
LOADS = {"100": Load(100), "1000": Load(1000), "20000": Load(20000),
         "20000_workers": Load(20000, workers=4, connections=16), "batches": Load(100000, batch=170)}
SECONDS = max(1, LATENCY_S // 3)
SECTOR_BYTES = 512


@contextmanager
def new_disk() -> Iterator[str]:
    place = tempfile.mkdtemp(dir=WORK)
    with tempfile.NamedTemporaryFile(dir="/dev/shm") as image:
        image.truncate(16 << 30)
        subprocess.run(["mkfs.ext4", "-qF", "-E", "lazy_itable_init=0,lazy_journal_init=0", image.name], check=True)
        subprocess.run(["mount", "-o", "loop,barrier=0", image.name, place], check=True)
    try:
        yield place
    finally:
        subprocess.run(["umount", "--lazy", place], check=True)


def totals(node: Node) -> tuple[int, int, int]:
    """The disk's requests, bytes read and bytes written, once the node rests and the page cache is written back."""
    rest([node])
    subprocess.run(["sync", "--file-system", node.data], check=True)
    device = os.stat(node.data).st_dev
    fields = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat").read_text(encoding="ascii").split()
    reads, _, sectors_read, _, writes, _, sectors_written = map(int, fields[:7])
    return reads + writes, sectors_read * SECTOR_BYTES, sectors_written * SECTOR_BYTES


def send(node: Node, load: Load) -> None:
    rate = load.events_per_s // load.connections
    command = [os.path.join(BIN, "sluice"), "send", "--quiet", "--json-summary", "--address", f"127.0.0.1:{node.port}",
               "--generate", str(rate * SECONDS), "--rate", str(rate), "--batch", str(load.batch),
               "--in-flight", "2000", "--types", "trade:1", "--size", "128"]
    for sender in [subprocess.Popen(command, stdout=subprocess.PIPE) for _ in range(load.connections)]:
        summary = json.loads(sender.communicate()[0])
        expect_equal(summary["accepted"], rate * SECONDS, "accepted")
        expect(summary["seconds"] < SECONDS + 1, "the node keeps up with", load)


def measure(name: str, load: Load) -> None:
    with new_disk() as place, Node(place, ingest__workers=load.workers) as node:
        before = totals(node)
        send(node, load)
        requests, read, written = (now - then for now, then in zip(totals(node), before))
    put("disk_iops_" + name, requests / SECONDS, "IOPS")
    put("disk_mb_per_s_" + name, (read + written) / 1e6 / SECONDS, "MB/s")
    put("disk_read_over_written_" + name, read / written, "ratio")


def main() -> None:
    try:
        own_mounts()
    except OSError as why:
        print(why)
        sys.exit(77)
    print(f"note Each load lasts {SECONDS} s.")
    for name in sys.argv[1:] or LOADS:
        measure(name, LOADS[name])


if __name__ == "__main__":
    main()
