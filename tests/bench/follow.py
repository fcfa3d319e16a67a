#!/usr/bin/python3
"""follow.py - the time from a trade's receipt until a follower of all minute bars has it in its bar, over HTTP.

    bench follow_bar_ms_p50 MS ms       the node has 2 million trades of 100 symbols, and gets 20,000 more a second
    bench follow_bar_ms_p99 MS ms
    bench follow_bar_ms_p50_quiet MS ms the same without other new trades
"""
import http.client
import json
import os
import queue
import random
import statistics
import subprocess
import sys
import threading
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e/rigs"))

from follow_rig import http_address, target, trade, with_http
from sluice_node import BIN, WAIT_S, Node, Stream, expect_equal

HISTORY, RATE, PROBES = 2_000_000, 20_000, 300


def follow(node: Node, arrivals: queue.Queue[tuple[float, int]]) -> None:
    """Notes when each close of the symbol PROBE counts, which is at the mark after its row."""
    connection = http.client.HTTPConnection(*http_address(node), timeout=WAIT_S)
    connection.request("GET", target({"bars": "1m"}))
    close = 0
    for line in connection.getresponse():
        if b'"PROBE"' in line:
            close = max(close, json.loads(line)["close"])
        elif b'"mark":"live"' in line:
            arrivals.put((time.monotonic(), close))


def probe(node: Node, arrivals: queue.Queue[tuple[float, int]], first: int) -> list[float]:
    """Each trade has a higher price than the one before. The pauses keep it out of step with the follower's rounds."""
    delays_ms = []
    with Stream(node.port) as s:
        for price in range(first, first + PROBES):
            time.sleep(random.uniform(0, 0.04))
            expect_equal(s.batch([trade(price, "PROBE", time.time_ns(), price).SerializeToString()]).accepted, 1, "new")
            receipted = time.monotonic()
            while (arrival := arrivals.get(timeout=WAIT_S))[1] < price:
                pass
            delays_ms.append((arrival[0] - receipted) * 1000)
    return sorted(delays_ms)


def main() -> None:
    arrivals: queue.Queue[tuple[float, int]] = queue.Queue()
    with with_http("follow") as node:
        send = [BIN + "/sluice", "send", "--address", "127.0.0.1:%d" % node.port, "--types", "trade:1", "--generate"]
        node.set("bars.conditions", "none")
        subprocess.run([*send, str(HISTORY)], check=True, stdout=subprocess.DEVNULL)
        threading.excepthook = lambda _: None  # the node's end ends the follower, and any other error the probes
        threading.Thread(target=follow, args=(node, arrivals), daemon=True).start()
        arrivals.get(timeout=WAIT_S)
        quiet = probe(node, arrivals, 1)
        with subprocess.Popen([*send, "0", "--rate", str(RATE)], stdout=subprocess.DEVNULL) as feed:
            try:
                busy = probe(node, arrivals, 1 + PROBES)
                expect_equal(feed.poll(), None, "the feed's exit code")
            finally:
                feed.terminate()
    print("bench follow_bar_ms_p50 %.1f ms" % statistics.median(busy))
    print("bench follow_bar_ms_p99 %.1f ms" % busy[len(busy) * 99 // 100])
    print("bench follow_bar_ms_p50_quiet %.1f ms" % statistics.median(quiet))


if __name__ == "__main__":
    main()
