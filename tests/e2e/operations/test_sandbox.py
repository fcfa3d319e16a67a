"""test_sandbox.py - a node in a sandbox that refuses recent system calls.

gVisor and current seccomp profiles return ENOSYS for a call that they do not know, and older profiles return EPERM.
The C library has fallbacks only for ENOSYS."""
import errno
import os
import subprocess
import sys
import tempfile

import pytest

import without_io_uring
from job_rig import reached
from rule_rig import ids, in_file, put, send
from sluice_node import BIN, WORK, Node, wait_until

# From 424 on, all architectures use the same numbers. These ranges have close_range, faccessat2 and pidfd_open. They
# omit clone3 (435), because the C library cannot start any thread if that call returns EPERM.
SINCE_LINUX_5 = [(424, 434), (436, 1000)]
# fallocate, sync_file_range, sched_setattr, renameat2, copy_file_range and statx
OLDER = {"x86_64": (285, 277, 314, 316, 326, 332), "aarch64": (47, 84, 274, 276, 285, 291)}[os.uname().machine]


def sandbox(error: int) -> tuple[str, ...]:
    """The words before a command whose recent system calls fail with this error."""
    words: tuple[str, ...] = ()
    for first, last in SINCE_LINUX_5 + [(number, number) for number in OLDER]:
        words += (sys.executable, "-Sc", f"import runpy, sys; runpy.run_path({without_io_uring.__file__!r})"
                                         f"['block_calls']({first}, {last}, {error}, sys.argv[1:])")
    return words


@pytest.fixture(params=["ENOSYS", "EPERM"])
def node(request: pytest.FixtureRequest) -> Node:
    home = tempfile.mkdtemp(dir=WORK)
    os.mkdir(home + "/files")
    made = Node(home, ingest__workers=1, log__segment_bytes="1MiB", dedupe__memory_bytes_max="16MiB",
                rules__files_dir=home + "/files", archive__url=home + "/bucket")
    made.wrap = sandbox(getattr(errno, request.param))
    made.start(made.wrap)
    return made


def test_log_lines_are_written(node: Node) -> None:
    node.heard("started")


def test_a_file_target_keeps_its_rotated_files(node: Node) -> None:
    put(node, "files", "rotated", {"file": "out", "rotate_size": "1KiB"})
    for first in 0, 10, 20:
        send(node, b"rotated", range(first, first + 10))
        wait_until(lambda: first + 9 in ids(in_file(node, "out")), "the batch is delivered")
    names = os.listdir(node.keys["rules.files_dir"])
    assert sorted(n for name in names for n in ids(in_file(node, name))) == list(range(30))
    assert "out.2" in names


def test_events_are_archived_and_pass_the_drill(node: Node) -> None:
    send(node, b"archived", range(100))
    reached(node, "archived")
    subprocess.run([*node.wrap, BIN + "/sluice", "archive", "drill", "--config", node.config], check=True, timeout=60)
