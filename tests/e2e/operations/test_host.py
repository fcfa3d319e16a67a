"""test_host.py - memory that does not suffice in a container or on a small host is said at the start, with what to
change. With what the message asks for the node then runs."""
import ctypes
import os
import re
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import pytest

from sluice_node import WAIT_S, Node, expect, expect_equal, free_port, read_proc, sanitizer, wait_until

# As root it makes a group for memory, which the node is then in.
GROUPS = ("/sys/fs/cgroup/memory", "/sys/fs/cgroup")
PR_SET_THP_DISABLE = 41
LIMITS = ("memory.limit_in_bytes", "memory.max")


def memory_group():
    """A new group, its file with the limit, or nothing where none can be made."""
    for top, limit in zip(GROUPS, LIMITS):
        group = os.path.join(top, "sluice-test-%d" % os.getpid())
        try:
            os.mkdir(group)
        except OSError:
            continue
        if os.path.exists(os.path.join(group, limit)):
            return group, os.path.join(group, limit)
        os.rmdir(group)
    return None, None


def put(path, text):
    with open(path, "w", encoding="utf-8") as f:
        f.write(text)


def fetch(node: Node, *paths: str) -> None:
    for path in paths:
        with urllib.request.urlopen("http://" + node.keys["http.listen"] + path, timeout=WAIT_S) as response:
            response.read()


@pytest.mark.parametrize("arenas", [16, 512])
def test_monitoring_leaves_no_memory_behind(arenas: int) -> None:
    """with the arenas that malloc has on 2 and on 64 CPUs, the requests of Prometheus and the console do not add up"""
    if sanitizer():
        pytest.skip("a sanitizer takes more memory than the node")
    ctypes.CDLL(None).prctl(PR_SET_THP_DISABLE, 1, 0, 0, 0)  # nodes inherit it; huge pages would round their heaps up
    node = Node("watched-%d" % arenas, ingest__workers=1, http__listen="127.0.0.1:%d" % free_port())
    node.wrap = ("env", "MALLOC_ARENA_MAX=%d" % arenas)
    paths = ("/metrics", "/health/ready", "/cluster", "/problems", "/history", "/rules", "/alarms", "/deadletters",
             "/subscriptions", "/archive", "/refused", "/gaps", "/feeds", "/settings")

    def heap_mib() -> int:
        return int(read_proc("%d/status" % node.process.pid).split("RssAnon:")[1].split()[0]) >> 10

    with node, ThreadPoolExecutor(4) as pool:
        node.cli("wait", "--ready")
        before = heap_mib()
        list(pool.map(lambda _: fetch(node, *paths), range(16)))
        expect(heap_mib() - before < 16, "the node has grown from %d to %d MiB" % (before, heap_mib()))


def test_little_is_asked_for():
    """where what may be written counts as used, as with vm.overcommit_memory=2, a node starts, and
    says when it cannot"""
    if sanitizer():
        pytest.skip("a sanitizer takes more memory than the node")
    node = Node("counted", ingest__workers=2)
    node.launch(wrap=["prlimit", "--data=%d" % (200 << 20)])
    expect_equal(node.ended(), 1, "exit code with 200 MiB that may be written")
    expect("memory" in node.stderr(), "the cause is not said:", node.stderr())
    node.start(wrap=["prlimit", "--data=%d" % (640 << 20)])  # the budget of docs/operate/memory.md
    node.cli("send", "--generate", "10000", "--address", "127.0.0.1:%d" % node.port, "--quiet")
    node.stop()


def survives_the_console(wrap: list[str]) -> None:
    """The manual's configuration for 128 MiB, while events arrive and the console repeats its queries."""
    node = Node("manual", ingest__workers=1, dedupe__memory_bytes_max="16MiB", log__segment_bytes="4MiB",
                http__listen="127.0.0.1:%d" % free_port())
    node.wrap = (*wrap, "env", "MALLOC_ARENA_MAX=16")
    with node:
        for _ in range(14):
            node.cli("send", "--generate", "5000", "--address", "127.0.0.1:%d" % node.port, "--quiet")
            fetch(node, "/metrics", "/latest", "/bars", "/events?limit=50&order=newest", "/events?group-by=symbol")


def test_too_little_memory_is_said():
    """128 MiB for a default configuration: the node ends and names settings that fit; with these it runs there"""
    group, limit = memory_group()
    if group is None:
        pytest.skip("no group for memory can be made here")
    wrap = ["sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', group]
    try:
        put(limit, str(128 << 20))
        node = Node("small", ingest__workers=1)
        node.launch(wrap)
        expect_equal(node.ended(), 2, "exit code with too little memory")
        said = node.stderr()
        fits = re.search(r"limited to 128 MiB \(%s\).* log.segment_bytes: (\d+MiB) with "
                         r"dedupe.memory_bytes_max: (\d+MiB) fits" % limit, said)
        expect(fits, "no setting is named:", said)
        if sanitizer():
            return
        small = {"log.segment_bytes": fits.group(1), "dedupe.memory_bytes_max": fits.group(2)}
        node.configure(dict(node.keys, **small))
        node.start(wrap)
        node.cli("send", "--generate", "400000", "--address", "127.0.0.1:%d" % node.port, "--quiet")
        expect("memory is limited" not in node.stderr().split("start_failed")[-1].split("\n", 1)[1],
               "it is still warned of:", node.stderr())
        node.stop()
        survives_the_console(wrap)
    finally:
        wait_until(lambda: open(os.path.join(group, "cgroup.procs"), encoding="utf-8").read() == "", "an empty group")
        os.rmdir(group)


def test_the_budget_follows_changed_limits() -> None:
    """a limit that changes at run time reaches the budget, and is a problem while it is below the plan"""
    if sanitizer():
        pytest.skip("a sanitizer takes more memory than the node")
    group, limit = memory_group()
    if group is None:
        pytest.skip("no group for memory can be made here")
    node = Node("followed", ingest__workers=1)
    node.wrap = ("sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', group)

    def problems_at(mib: int) -> list[str]:
        put(limit, str(mib << 20))
        wait_until(lambda: node.json("status")["memory"]["limitBytes"] == mib << 20, "the budget has the limit")
        return [p["code"] for p in node.json("status")["problems"] if "memory" in p["code"]]

    try:
        put(limit, str(640 << 20))
        with node:
            node.cli("wait", "--ready")
            expect_equal(problems_at(640), [], "problems at the start")
            expect_equal(problems_at(400), ["memory_short"], "problems with a lower limit")
            expect_equal(problems_at(800), [], "problems with a higher limit")
            expect_equal(problems_at(400), ["memory_short"], "problems with the lower limit again")
            node.cli("send", "--generate", "100", "--address", "127.0.0.1:%d" % node.port, "--quiet")
        with node:
            node.cli("wait", "--ready")
            expect_equal(problems_at(400), [], "problems after a restart")
    finally:
        wait_until(lambda: open(os.path.join(group, "cgroup.procs"), encoding="utf-8").read() == "", "an empty group")
        os.rmdir(group)
