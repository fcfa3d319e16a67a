#!/usr/bin/python3
"""outage.py [SECONDS [RATE]] - plain datagrams reach a standby while six nodes in two regions have no leader. As root.

The active region is killed. Node 4 then gets RATE datagrams a second (20,000) for SECONDS (600), and is restarted once.
Node 5 gets the same rate for the first 15 s, and is then killed. A failover ends the outage.
The regions are 60 ms apart.

    bench outage_events_received N events       by node 4, according to its ledger
    bench outage_events_unreceived N events     sent during its restart, or dropped by the kernel
    bench outage_events_lost N events           received, and not in the log; _doubled: further copies in the log
    ratio outage_memory N                       node 4's resident memory at the end, over that after a tenth of the time
    bench outage_kill_loss_s N s                what node 5 has lost, in seconds of its feed
    bench outage_replay_events_per_s N events/s of node 4, from the failover until its spill is empty
    ratio outage_receipt_during_replay N        the median receipt of a producer at node 4, over that after the replay
"""
import multiprocessing
import os
import socket
import statistics
import sys
import time
from collections.abc import Callable
from typing import Any

sys.dont_write_bytecode = True
here = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [os.path.join(here, "..", "netns"), os.path.join(here, "..", "e2e/rigs")]

from lab import why_impossible
from measure import put, rest
from region_lab import RegionCluster
from sluice_node import Node, Stream, admin, expect, expect_equal, trade, wait_until

SECONDS, RATE = 600, 20_000
KILL_S = 15
BURST = 20  # datagrams that are sent at once
RECEIPTS, RECEIPT_PACE_S = 20, 0.005  # between two looks at the spill
PADDING, MARK, DIGITS = 59, b"number=", 10  # a trade has about 128 bytes, and carries its number in the padding
SETTINGS: dict[str, Any] = {
    "log__segment_bytes": "64MiB", "dedupe__memory_bytes_max": "256MiB",
    "peer__insecure": "true", "ingest__insecure": "true",
    "ingest__udp__enabled": "true", "ingest__udp__allow": "[10.77.0.0/16]"}


def send(node: Node, numbers: range, rate: int) -> None:
    node.net.enter()
    begun = time.monotonic()
    with socket.socket(type=socket.SOCK_DGRAM) as s:
        for at in range(0, len(numbers), BURST):
            time.sleep(max(0, begun + at / rate - time.monotonic()))  # the feed's pace
            head, tail = trade("udp", b"", at // BURST, PADDING).split(b"x" * (len(MARK) + DIGITS), 1)
            for n in numbers[at:at + BURST]:
                s.sendto(b"%s%s%0*d%s" % (head, MARK, DIGITS, n, tail), (node.host, node.port))


def start_feed(node: Node, numbers: range, rate: int) -> Callable[[], None]:
    """Returns a function that waits for the feed's end."""
    process = multiprocessing.get_context("fork").Process(target=send, args=(node, numbers, rate), daemon=True)
    process.start()

    def wait() -> None:
        process.join()
        expect_equal(process.exitcode, 0, "the exit code of the feed")
    return wait


def ledger(node: Node) -> Any:
    return next(node.ask(admin.AdminRequest(ledger=admin.LedgerRequest()))).ledger


def median_receipt_s(node: Node, goes_on: Callable[[], bool]) -> float:
    waits: list[float] = []
    with node.net.inside(), Stream(node.port, host=node.host) as stream:
        while not waits or goes_on():
            for _ in range(RECEIPTS):
                time.sleep(RECEIPT_PACE_S)  # the producer's pace
                events, begun = [trade("live", b"%d" % time.time_ns())], time.monotonic()
                wait_until(lambda: stream.batch(events).refused == 0, "a live event is stored")
                waits.append(time.monotonic() - begun)
    return statistics.median(waits)


def copies_in_log(node: Node, sent: int) -> bytearray:
    copies = bytearray(sent)
    for _, _, raw in node.tail():
        if number := raw.partition(MARK)[2][:DIGITS]:
            copies[int(number)] += 1
    return copies


def replay(node: Node) -> dict[str, float]:
    node.insist("cluster", "failover", "--to", "2", "--yes")
    before, begun = ledger(node).spill, time.monotonic()
    expect(before.bytes > 0, "the replay has ended before the failover command: choose a longer outage")
    during_s = median_receipt_s(node, lambda: ledger(node).spill.bytes > 0)
    ended = time.monotonic()
    rate = (ledger(node).spill.accepted - before.accepted) / (ended - begun)
    rest([node])
    until = time.monotonic() + 5
    return {"replay_events_per_s": rate,
            "receipt_during_replay": during_s / median_receipt_s(node, lambda: time.monotonic() < until)}


def measure_outage(seconds: int = SECONDS, rate: int = RATE,
                   barrier: Callable[[], None] = lambda: None) -> dict[str, Any]:
    cluster = RegionCluster("outage", tls=False, **SETTINGS)
    cluster.start()
    cluster.init()
    cluster.healthy()
    cluster.together()
    barrier()
    node, crashing = cluster[4], cluster[5]
    sent, all_sent = seconds * rate, (seconds + KILL_S) * rate
    cluster.wan.cut(True, True)  # the standbys see no connection close
    for lost in cluster.region(1):
        lost.kill()
    begun = time.monotonic()
    wait_for_feed = start_feed(node, range(sent), rate)
    start_feed(crashing, range(sent, all_sent), rate)()
    crashing.kill()
    crashing.start()
    node.stop()  # early, so that both figures of memory are of one process
    node.start()
    time.sleep(max(2, begun + seconds / 10 - time.monotonic()))  # the time of the first sample
    early_bytes = node.status().rss_bytes
    wait_for_feed()
    result: dict[str, Any] = {"seconds": seconds, "rate": rate, "memory": node.status().rss_bytes / early_bytes}
    result.update(replay(node))
    node.ledger()
    wait_until(lambda: ledger(crashing).spill.bytes == 0, "the killed node has replayed its spill")
    cluster.together()
    received, copies = ledger(node).datagrams_delivered, copies_in_log(node, all_sent)
    cluster.stop()
    return {**result, "received": received, "unreceived": sent - received,
            "lost": received - (sent - copies.count(0, 0, sent)), "doubled": sum(copies) - (all_sent - copies.count(0)),
            "kill_loss_s": copies.count(0, sent) / rate}


def main() -> None:
    if len(sys.argv) > 3 or not all(word.isdigit() and int(word) > 0 for word in sys.argv[1:]):
        sys.exit(__doc__)
    if why := why_impossible():
        print(why)
        sys.exit(77)
    given = [int(word) for word in sys.argv[1:]]
    seconds, rate = given + [SECONDS, RATE][len(given):]
    print(f"note For the spill, a standby gets {rate:,} datagrams a second for {seconds} s, while six nodes in two "
          "regions have no leader. The default `ingest.udp.replay_events_per_s` limits the replay.")
    r = measure_outage(seconds, rate)
    for name in "received", "unreceived", "lost", "doubled":
        put("outage_events_" + name, r[name], "events")
    put("outage_kill_loss_s", r["kill_loss_s"], "s")
    put("outage_replay_events_per_s", r["replay_events_per_s"], "events/s")
    for name in "memory", "receipt_during_replay":
        print("ratio outage_%s %.3f" % (name, r[name]))


if __name__ == "__main__":
    main()
