#!/usr/bin/env python3
"""memory.py [EVENTS [MIB...]] - a node with the default memory keys in a cgroup of 256 MiB, and then of 640 MiB.

The node has an archive and a table. It gets a burst of so many events, by default 3 million, while it is scraped and
64 readers query it. A quarter of the readers stall. It then has to finish its jobs, and to answer after a restart.

  memory_MIB_oom_kills   1 if the kernel has killed the node
  memory_MIB_peak        the node's highest resident size, which includes its code
  memory_MIB_answered, memory_MIB_refused, memory_MIB_broken   the readers' requests, by their outcome
"""
import contextlib
import http.client
import os
import signal
import sys
import tempfile
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e/rigs"))
from measure import put  # noqa: E402
from sluice_node import Failed, Node, expect, expect_equal, free_port, read_proc, wait_until  # noqa: E402

READERS = 64
GOALS = "indexed,archived,table"
PATHS = ("/events?format=parquet&limit=100000", "/events?format=arrow&limit=100000",
         "/events?format=ndjson&limit=50000", "/events?limit=50&order=newest", "/events?group-by=symbol", "/bars",
         "/latest")


def make_group(mib: int) -> Path:
    """Version 2 allows no subgroups with limits beside processes, so its group is made at the top."""
    own = dict(line.split(":", 2)[1:] for line in read_proc("self/cgroup").splitlines())
    top, limit, swap, swap_bytes = (
        ("/sys/fs/cgroup/memory" + own["memory"], "memory.limit_in_bytes", "memory.memsw.limit_in_bytes", mib << 20)
        if "memory" in own else ("/sys/fs/cgroup", "memory.max", "memory.swap.max", 0))
    group = Path(tempfile.mkdtemp(prefix="sluice-bench-", dir=top))
    if not (group / limit).exists():
        group.rmdir()
        raise OSError("no memory controller")
    (group / limit).write_text(str(mib << 20))
    if (group / swap).exists():
        (group / swap).write_text(str(swap_bytes))
    return group


def read(node: Node, path: str, stalls: bool, done: threading.Event) -> list[str]:
    """Repeats a request, and returns the outcomes."""
    outcomes = []
    while not done.wait(1):
        with contextlib.closing(http.client.HTTPConnection(node.keys["http.listen"], timeout=120)) as connection:
            try:
                connection.request("GET", path)
                response = connection.getresponse()
                expect(response.status in (200, 503), path, response.status)
                done.wait(5 if stalls and response.status == 200 else 0)
                while response.read(1 << 20):
                    pass
                outcomes.append("answered" if response.status == 200 else "refused")
            except (OSError, http.client.HTTPException):
                outcomes.append("broken")
    return outcomes


@contextlib.contextmanager
def readers(node: Node, name: str) -> Iterator[None]:
    done = threading.Event()
    with ThreadPoolExecutor(READERS + 1) as pool:
        scraper = pool.submit(read, node, "/metrics", False, done)
        asking = [pool.submit(read, node, PATHS[n % len(PATHS)], n % 4 == 0, done) for n in range(READERS)]
        try:
            yield
        finally:
            done.set()
    outcomes = [outcome for reader in asking for outcome in reader.result()]
    for outcome in "answered", "refused", "broken":
        put(name + outcome, outcomes.count(outcome), "requests")
    expect_equal(set(scraper.result()), {"answered"}, "the scrapes")


def load(node: Node, name: str, events: int) -> None:
    def send(run: int, count: int) -> None:
        node.cli("send", "--generate", str(count), "--run", str(run), "--batch", "500", "--give-up", "20", "--quiet",
                 "--address", "127.0.0.1:%d" % node.port)

    send(1, events // 4)
    with readers(node, name):
        send(2, events - events // 4)
        node.cli("wait", "--for", GOALS, "--timeout", "20", code=None)  # the readers may leave the jobs little CPU
    node.cli("wait", "--for", GOALS, "--timeout", "280")
    put(name + "peak", int(read_proc("%d/status" % node.process.pid).split("VmHWM:")[1].split()[0]) / 1024, "MiB")
    node.stop()
    node.start(node.wrap)
    expect_equal(int(node.cli("query", "--count").stdout), events, "events after a restart")


def trial(group: Path, mib: int, events: int) -> None:
    name = "memory_%d_" % mib
    node = Node(name, http__listen="127.0.0.1:%d" % free_port())
    for part in "archive", "table":
        os.mkdir(os.path.join(node.home, part))
        node.configure({**node.keys, part + ".url": os.path.join(node.home, part)})
    node.wrap = ("sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', str(group))
    with node:
        try:
            load(node, name, events)
        except Failed:
            if node.process.poll() != -signal.SIGKILL:
                raise
        put(name + "oom_kills", node.process.poll() == -signal.SIGKILL, "kills")


def main(events: int = 3000000, *limits: int) -> None:
    for mib in limits or (256, 640):
        try:
            group = make_group(mib)
        except OSError as e:
            print("note memory: no cgroup can be made:", e)
            return
        try:
            trial(group, mib, events)
        finally:
            wait_until(lambda: (group / "cgroup.procs").read_text() == "", "an empty group")
            group.rmdir()


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
