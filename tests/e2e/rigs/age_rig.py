"""age_rig.py - a cluster that ages by a year in minutes, and the means to count what its nodes do.

A preloaded library moves the nodes' clocks ahead, as if their machines had slept. It also counts the names that they
read from directories. inotify counts the files that they open.
"""
import contextlib
import ctypes
import mmap
import os
import struct
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import rule_rig
from job_rig import reached
from preload import preload
from sluice_cluster import Cluster
from sluice_node import BIN, WORK, Node, at_end, expect, expect_equal, free_port, stored, trade, wait_until

DAY_S = 86400
EVENTS = 50  # a day
IN_CLOSE, IN_OPEN, IN_Q_OVERFLOW, IN_ISDIR = 0x18, 0x20, 0x4000, 0x40000000
LIBRARY = """
#define _GNU_SOURCE
#include <dirent.h>
#include <dlfcn.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static struct { _Atomic long long shift_s, stubs_listed; } *shared;
static int (*next_clock)(clockid_t, struct timespec *);

__attribute__((constructor)) static void begin(void)
{
    const int fd = open(getenv("AGE_FILE"), O_RDWR);

    shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    close(fd);
    next_clock = dlsym(RTLD_NEXT, "clock_gettime");
}

int clock_gettime(clockid_t id, struct timespec *t)
{
    const int e = next_clock != NULL ? next_clock(id, t) : (int)syscall(SYS_clock_gettime, id, t);

    if (shared != NULL && (id == CLOCK_REALTIME || id == CLOCK_BOOTTIME))
        t->tv_sec += shared->shift_s;
    return e;
}

#define COUNTING(function, type)                                               \\
    type *function(DIR *dir)                                                   \\
    {                                                                          \\
        type *entry = ((type *(*)(DIR *))dlsym(RTLD_NEXT, #function))(dir);    \\
                                                                               \\
        if (shared != NULL && entry != NULL && strstr(entry->d_name, ".stub")) \\
            shared->stubs_listed++;                                            \\
        return entry;                                                          \\
    }
COUNTING(readdir, struct dirent)
COUNTING(readdir64, struct dirent64)
"""


def log_of(node: Node) -> Path:
    return Path(node.data, "log")


def cpu_s(node: Node) -> float:
    return time.clock_gettime(~node.process.pid << 3 | 2)


@contextlib.contextmanager
def opened_in(directory: Path) -> Iterator[list[str]]:
    """After the block, the list has a name for each time that a file of the directory was opened."""
    libc = ctypes.CDLL(None)
    names: list[str] = []
    with open(libc.inotify_init1(os.O_NONBLOCK | os.O_CLOEXEC), "rb", buffering=0) as queue:
        # Without the events for closing, the kernel would merge repeated opens.
        expect(libc.inotify_add_watch(queue.fileno(), bytes(directory), IN_OPEN | IN_CLOSE) >= 0, "no inotify watch")
        yield names
        events, at = queue.read(1 << 24) or b"", 0
    while at < len(events):
        _, mask, _, length = struct.unpack_from("iIII", events, at)
        at += 16 + length
        expect(not mask & IN_Q_OVERFLOW, "more files were opened than inotify can count")
        if mask & IN_OPEN and not mask & IN_ISDIR:
            names.append(events[at - length:at].rstrip(b"\0").decode())


def unpacked_node(name: str) -> Node:
    """A running node whose segments keep their own files and indexes."""
    node = Node(name, log__segment_bytes="1MiB", log__scrub_bytes_per_s=0, dedupe__memory_bytes_max="16MiB",
                archive__url=Path(WORK, name + "-bucket"))
    node.start()
    node.set("log.packs", "off")
    return node


def add_segments(node: Node, n: int) -> None:
    """Returns when they have indexes, and the job `latest` has seen them."""
    def send() -> int:
        """With only a few new events, the job would leave a segment to a later step."""
        return stored(node.port, [trade("feed", os.urandom(8)) for _ in range(200)]).index

    def steps() -> int:
        return next(job.steps for job in node.jobs() if job.name == "latest")

    for _ in range(n):
        reached(node, "archived", send())  # which seals the segment
    reached(node, "indexed")
    for _ in range(2):  # the first step may have begun before the last index was there
        before = steps()
        send()
        wait_until(lambda: steps() > before, "the job `latest` takes a step")


def lines_in(path: Path) -> int:
    """Repeated lines count once, since a rule may deliver an event again."""
    return len(set(path.read_bytes().split(b"\n")[:-1])) if path.exists() else 0


class AgingCluster:
    """Three running nodes with an archive, a table, a rule and a subscriber."""

    def __init__(self, name: str, **settings: object) -> None:
        self.home = Path(WORK, name)
        self.home.mkdir()
        shared = self.home / "shared"
        shared.write_bytes(bytes(16))
        with shared.open("r+b") as file:
            memory = mmap.mmap(file.fileno(), 0)
        self.shift_s, self.stubs_listed = (ctypes.c_int64.from_buffer(memory, at) for at in (0, 8))
        self.wrap = [*preload("age", LIBRARY), f"AGE_FILE={shared}"]
        self.events = 0
        self.cluster = Cluster(name, tls=False, **{
            "archive__url": self.home / "bucket", "archive__local_days": 0, "table__url": self.home / "table",
            "table__delay_s_max": 1, "rules__files_dir": self.home, "log__scrub_bytes_per_s": 0, **settings})
        for node in self.cluster:
            self.start(node)
        self.cluster.init()
        self.first = self.cluster.leader()
        rule_rig.put(self.first, "all", "feed", {"file": "delivered"})
        with (self.home / "subscribed").open("wb") as out:
            subscriber = subprocess.Popen([os.path.join(BIN, "sluice"), "tail", "--socket", self.first.socket,
                                           "--from", "first", "--source", "feed"], stdout=out,
                                          stderr=subprocess.DEVNULL)
        at_end(subscriber.wait)
        at_end(subscriber.kill)

    def start(self, node: Node) -> None:
        node.configure({**node.keys, "http.listen": "127.0.0.1:%d" % free_port()})
        node.start(self.wrap)

    def now_ns(self) -> int:
        return time.time_ns() + self.shift_s.value * 10**9

    def send(self) -> int:
        events = [trade("feed", b"%d" % n, n, when=self.now_ns()) for n in range(self.events, self.events + EVENTS)]
        self.events += EVENTS
        return stored(self.cluster.leader().port, events).index

    def add_segment(self) -> None:
        reached(self.cluster.leader(), "archived", self.send())

    def age_to(self, day: int) -> None:
        """Only every second day waits for the archive, whose polls take most of the time."""
        for today in range(self.shift_s.value // DAY_S + 1, day + 1):
            self.shift_s.value = today * DAY_S
            index = self.send()
            if today % 2 == 0:
                reached(self.cluster.leader(), "archived", index)
        self.first.insist("log", "prune", "--confirm-clock", "--yes")  # the leaps have stopped retention

    def catch_up(self) -> None:
        """Waits for the jobs of all nodes, and until the rule and the subscriber have every event."""
        for node in self.cluster.running():
            reached(node, "indexed,table,consumed")
        for name in "delivered", "subscribed":
            wait_until(lambda: lines_in(self.home / name) >= self.events, "all events are " + name)

    def replace_node(self) -> None:
        """Returns when a new node has the place of a follower, and counts the same events as the others."""
        leader = self.cluster.leader()
        old = next(node for node in self.cluster.running() if node not in (leader, self.first))
        old.kill()
        new = self.cluster.member(len(self.cluster.members) + 1)
        self.start(new)
        leader.insist("cluster", "replace", str(old.number), new.place, "--yes")

        def has_all() -> bool:
            done = new.cli("query", "--count", code=None)  # it is refused until the node has the stubs
            return done.returncode == 0 and done.stdout == leader.cli("query", "--count").stdout
        wait_until(has_all, "the new node counts all events")

    def drill(self) -> None:
        done = subprocess.run([*self.wrap, os.path.join(BIN, "sluice"), "archive", "drill", str(self.home / "bucket")],
                              capture_output=True, text=True, check=False)
        expect_equal(done.returncode, 0, "the drill's exit code, after " + done.stdout + done.stderr)
