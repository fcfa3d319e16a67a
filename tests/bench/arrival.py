#!/usr/bin/python3
"""arrival.py - the error of receiveTime, and how many datagrams change places, on a veth pair. It needs root.

The error is the time from just before the sender's system call to receiveTime, so it includes the sending. The node is
stopped for the middle third of the 1.5 s. For the order, the sender alternates quotes and trades in bursts.
"""
import os
import sys
import time

sys.path[:0] = [os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", folder)
                for folder in ("e2e/rigs", "netns")]
from lab import Node, Pair, ev, lab, quote, trade, why_impossible, xdp_node  # noqa: E402

TIMED, BURSTS, BURST = 1500, 500, 40


def stored(node: Node, source: str) -> list[tuple[int, int]]:
    """The ids and receive times of a source's events, in the order of the log."""
    events = (ev.Event.FromString(raw) for _, _, raw in node.tail())
    return [(int(e.id), e.enrichment.receive_time_ns) for e in events if e.source == source]


def error_us_p99(node: Node, pair: Pair) -> float:
    sent_ns = []
    with pair.udp() as s:
        for i in range(TIMED):
            if i == TIMED // 3:
                node.pause()
            elif i == 2 * TIMED // 3:
                node.resume()
            event = trade("time", b"%d" % i)
            sent_ns.append(time.time_ns())
            s.send(event)
            time.sleep(0.001)
    node.settled(TIMED)
    return sorted(abs(ns - sent_ns[i]) for i, ns in stored(node, "time"))[TIMED * 99 // 100] / 1000


def swapped_pairs(node: Node, pair: Pair) -> int:
    with pair.udp() as s:
        for first in range(0, BURSTS * BURST, BURST):
            burst = [trade("order", b"%d" % i) if i % 2 else quote("order", b"%d" % i)
                     for i in range(first, first + BURST)]
            for event in burst:
                s.send(event)
            time.sleep(0.005)
    node.settled(TIMED + BURSTS * BURST)
    ids = [i for i, _ in stored(node, "order")]
    return sum(a > b for a, b in zip(ids, ids[1:]))


def main() -> None:
    for name, mode, engine in (("socket", "socket", "auto"), ("epoll", "socket", "epoll"), ("afxdp", "native", "auto")):
        with lab() as (pair,), xdp_node(pair.server, [pair], mode, io_engine=engine, ingest__xdp__ring=8192) as node:
            print("bench arrival_error_us_p99_%s %.1f us" % (name, error_us_p99(node, pair)))
            print("bench arrival_swapped_%s %d pairs" % (name, swapped_pairs(node, pair)))


if why_impossible() is None:
    main()
