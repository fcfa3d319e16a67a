#!/usr/bin/python3
"""calls.py - counts the system calls of one node's worker and cluster thread for lone events. Needs strace.

    bench lone_event_system_calls N calls    each event is sent over TCP when the one before has its receipt
"""
import glob
import os
import shutil
import subprocess
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e/rigs"))

from sluice_node import WORK, Node, Stream, expect_equal, trade

EVENTS = 2000


def hot_threads(node: Node) -> list[str]:
    found = []
    for task in glob.glob("/proc/%d/task/*" % node.process.pid):
        with open(task + "/comm", encoding="ascii") as f:
            if f.read().startswith(("worker-", "sluice-cluster")):
                found.append(os.path.basename(task))
    return found


def main() -> None:
    if shutil.which("strace") is None:
        print("strace is not installed")
        sys.exit(77)
    node, counts = Node("calls"), os.path.join(WORK, "counts")
    node.start()
    with Stream(node.port) as s:
        threads = hot_threads(node)
        with subprocess.Popen(["strace", "-c", "-U", "name,calls", "-o", counts, "-p", ",".join(threads)],
                              stderr=subprocess.PIPE, text=True) as strace:
            assert strace.stderr is not None
            for _ in threads:
                expect_equal(strace.stderr.readline().split()[-1], "attached", "strace's word")
            for i in range(EVENTS):
                expect_equal(s.batch([trade("calls", b"%d" % i, i)]).accepted, 1, "accepted")
            strace.terminate()
    node.stop()
    with open(counts, encoding="ascii") as f:
        calls = {words[0]: int(words[1]) / EVENTS for words in map(str.split, f) if words[1].isdigit()}
    print("bench lone_event_system_calls %.1f calls" % calls.pop("total"))
    print("# " + ", ".join("%s %.2f" % c for c in calls.items() if c[1] >= 0.01))


if __name__ == "__main__":
    main()
