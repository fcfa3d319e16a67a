"""test_engines_io.py - a node without io_uring: how it chooses and says so, and that its receipts mean the same.

A seccomp filter refuses io_uring, as in a container. test_disk.sh and test_full_disk.py show a full disk with the
engine that they get; without_io_uring.py runs them with the other one."""
import ctypes
import errno
import itertools
import json
import os
import pathlib
import resource
import signal
import subprocess
import sys
import urllib.request

import pytest

from sluice_cluster import Cluster
from sluice_node import BIN, WORK, Node, event_key, expect, expect_equal, free_port, places, trade, wait_until

SMALL = {"ingest__workers": 1, "log__segment_bytes": "1MiB", "dedupe__memory_bytes_max": "16MiB"}
BLOCKED = "a seccomp profile blocks io_uring"
DEMANDED = "the key io_engine demands it"
numbers = itertools.count()


def without(answer=errno.ENOSYS):
    """The words before a command whose calls of io_uring get this answer. EPERM would be the same, but the reason
    that is given for it depends on a sysctl of this machine."""
    return [sys.executable, str(pathlib.Path(__file__).resolve().parents[1] / "rigs/without_io_uring.py"), str(answer)]


def sluice(wrap, *args, code=0):
    done = subprocess.run([*wrap, os.path.join(BIN, "sluice"), *args], capture_output=True, text=True, check=False)
    expect(code in (None, done.returncode), "sluice", *args, "exit", done.returncode, done.stdout, done.stderr)
    return done.stdout


def finding(node, wrap):
    """What the doctor says of io_uring."""
    findings = json.loads(sluice(wrap, "doctor", "--config", node.config, "--json", code=None))["findings"]
    return next(f for f in findings if f["subject"] == "io_uring")


def need_io_uring():
    """Asks the kernel directly, so that a wrong verdict of the product cannot cause a skip."""
    io_uring_setup, single_issuer, defer_taskrun = 425, 1 << 12, 1 << 13
    params = (ctypes.c_uint32 * 30)(0, 0, single_issuer | defer_taskrun)  # struct io_uring_params
    ring = ctypes.CDLL(None).syscall(io_uring_setup, 1, params)
    if ring < 0:
        pytest.skip("the kernel refuses io_uring")
    os.close(ring)


def reports(name, wrap, engine, reason, **settings):
    """The log, the status and the metrics name the engine and the reason. Returns the doctor's finding."""
    port = free_port()
    node = Node(name, http__listen="127.0.0.1:%d" % port, **SMALL, **settings)
    node.start(wrap)
    node.heard("with %s (%s)" % (engine, reason))
    expect("%s (%s)" % (engine, reason) in node.cli("status").stdout.decode(), "the status as text")
    status = node.json("status")
    expect_equal((status["ioEngine"], status["ioEngineReason"]), (engine, reason), "the status as JSON")
    with urllib.request.urlopen("http://127.0.0.1:%d/metrics" % port) as answer:
        metrics = answer.read().decode()
    expect('sluice_io_engine_info{engine="%s",reason="%s"} 1\n' % (engine, reason) in metrics, "the metric")
    receipts = Receipts()
    receipts.send(node, 3)
    receipts.are_in(node)
    expect_equal(len(writers(node)) > 0, engine == "epoll", "threads write the log")
    node.stop()
    found = finding(node, wrap)
    expect(engine in found["what"] and reason in found["what"], "the doctor says", found)
    return found


def writers(node):
    """The directories in /proc of the threads that write the log."""
    found = []
    for task in pathlib.Path("/proc/%d/task" % node.process.pid).iterdir():
        try:
            if (task / "comm").read_text() == "sluice-write\n":
                found.append(task)
        except (FileNotFoundError, ProcessLookupError):  # a thread that has ended
            continue
    return found


class Receipts:
    """The events that have a receipt, by their places in the log."""

    def __init__(self):
        self.events = {}

    @staticmethod
    def batch():
        return [trade("engines", b"%d" % next(numbers), padding=1200) for _ in range(40)]

    def note(self, receipt, events):
        for event, (index, slot, how) in zip(events, places(receipt, len(events))):
            expect_equal(how, "new", "the answer to an event")
            self.events[index, slot] = event

    def send(self, node, batches):
        with node.stream() as stream:
            for _ in range(batches):
                events = self.batch()
                self.note(stream.batch(events), events)

    def are_in(self, node):
        """The node stores its own fields behind the bytes of an event."""
        log = {(index, slot): event for index, slot, event in node.tail()}
        lost = [place for place, event in self.events.items() if not log.get(place, b"").startswith(event)]
        expect(not lost, len(lost), "events with a receipt are not in their places, first", lost[:3])
        expect_equal(len(set(map(event_key, log.values()))), len(log), "different events in the log")


def test_a_refusal_chooses_epoll():
    found = reports("refused", without(), "epoll", BLOCKED)
    expect(found["level"] == "note" and "io_uring_setup" in found["remedy"], found)


def test_io_uring_is_the_default():
    need_io_uring()
    reports("default", [], "io_uring", "the kernel allows it")


def test_epoll_can_be_demanded():
    found = reports("demanded", [], "epoll", DEMANDED, io_engine="epoll")
    expect_equal(found["level"], "good", "the doctor's level")


def test_a_node_that_demands_io_uring_does_not_start_without():
    node = Node("insists", io_engine="io_uring", **SMALL)
    node.launch(without())
    expect_equal(node.ended(), 1, "exit code")
    expect("io_engine demands io_uring, but " + BLOCKED in node.stderr(), node.stderr())
    expect("io_uring_setup" in node.stderr(), "the remedy is not said:", node.stderr())
    expect_equal(finding(node, without())["level"], "danger", "the doctor's level")


@pytest.mark.parametrize("error, words", [(errno.ENOMEM, "ulimit -l"), (errno.EMFILE, os.strerror(errno.EMFILE))])
def test_a_lack_of_memory_or_descriptors_does_not_choose(error, words):
    node = Node("lacks-%d" % error, **SMALL)
    node.launch(without(error))
    expect_equal(node.ended(), 1, "exit code")
    expect("io_uring" in node.stderr() and words in node.stderr(), node.stderr())


def test_the_writing_threads_have_no_capability_and_take_no_signal():
    node = Node("threads", log__writes_max=5, **SMALL)
    node.start(without(errno.EPERM))
    wait_until(lambda: len(writers(node)) == 5, "five threads have named themselves")
    for task in writers(node):
        status = dict(line.split(":", 1) for line in (task / "status").read_text().splitlines())
        expect_equal((int(status["CapPrm"], 16), int(status["CapEff"], 16)), (0, 0), "capabilities")
        for number in signal.SIGTERM, signal.SIGHUP, signal.SIGUSR1:
            expect(int(status["SigBlk"], 16) >> (number - 1) & 1, number, "is not blocked")
    node.stop()


def test_a_killed_node_has_every_event_with_a_receipt():
    """killed while batches are under way; then its log is copied and restored"""
    node, receipts = Node("crash", **SMALL), Receipts()
    for answered in 1, 12, 25:
        node.start(without(errno.EPERM))
        batches = [receipts.batch() for _ in range(answered + 10)]
        with node.stream() as stream:
            sent = {stream.send_batch(events): events for events in batches}
            first = [stream.receipt() for _ in range(answered)]
            node.kill()
        for receipt in first:
            receipts.note(receipt, sent[receipt.request])
    node.start(without(errno.EPERM))
    receipts.are_in(node)
    restored, copy = Node("restored", **SMALL), os.path.join(WORK, "copy")
    sluice(without(), "backup", copy, "--socket", node.socket)
    node.stop()
    sluice(without(), "log", "verify", node.data)
    sluice(without(), "restore", "--from", copy, "--to", restored.data)
    restored.start(without())
    receipts.are_in(restored)
    restored.stop()


@pytest.mark.parametrize("engine", ["epoll", "io_uring"])
def test_after_a_failed_write_nothing_is_answered(engine):
    """a limit on the size of files does what a broken disk does"""
    if engine == "io_uring":
        need_io_uring()
    wrap = without() if engine == "epoll" else []
    node, receipts = Node("fails-" + engine, **SMALL), Receipts()
    node.start(wrap)
    receipts.send(node, 3)
    with node.stream() as stream:
        resource.prlimit(node.process.pid, resource.RLIMIT_FSIZE, (4096, 4096))
        try:
            stream.send_batch(receipts.batch())
            expect_equal(stream.next(), None, "the answer")
        except ConnectionError:  # the node has ended before it read the batch
            pass
    expect_equal(node.ended(), 3, "exit code")
    expect(os.strerror(errno.EFBIG) in node.stderr(), node.stderr())
    node.start(wrap)
    receipts.are_in(node)
    node.stop()


def test_nodes_of_both_kinds_share_a_cluster():
    need_io_uring()
    cluster, receipts = Cluster("mixed", tls=False, ingest__workers=1), Receipts()
    for node in cluster:
        node.start(without() if node.number == 2 else [])
    cluster.init()
    expect_equal([node.status().io_engine for node in cluster], ["io_uring", "epoll", "io_uring"], "engines")
    for leader in cluster[2], cluster[1]:
        cluster.healthy()
        cluster.lead(leader)
        cluster.together()
        for node in cluster[1], cluster[2]:
            wait_until(lambda n=node: n.status().refuses == "", "the node takes events")
            receipts.send(node, 8)
    cluster.together()
    for node in cluster:
        receipts.are_in(node)
    cluster.stop()
