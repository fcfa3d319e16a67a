#!/usr/bin/env python3
"""archive.py - a node with a bucket on loopback: the tests' S3 server, which shares the processors with it.

  archive_replay_events_per_s     `sluice replay` of events that are only in the bucket, with an empty cache
  archive_replay_cpu_ns           the node's processor time for each of them
  archive_upload_cpu_ns           the same for packing, uploading, verifying and freeing
  archive_stub_bytes              what stays on the node for each archived event
  archive_receipt_p99_ratio       receipts at 20,000 events a second from a node that packs, uploads and verifies each
                                  second, by those from one that only seals as often; medians of five turns each
  archive_ten_times_*_ratio       a node with ten times the archive, by the other one; medians of five turns each
    start, start_cpu              the time until it leads, and its processor time until then
    memory                        its own pages after a count, a search for an id, the oldest event and late events
    dedupe                        its processor time for new events that are as old as the first archived ones

SLUICE_BENCH_EVENTS: how many are replayed, and how many the larger archive has (default 3 million).
The arguments choose among the parts replay, receipts and growth.
"""
import glob
import json
import os
import statistics
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e/rigs"))
from archive_rig import EAGER, freed, in_store  # noqa: E402
from s3_server import KEY, REGION, SECRET, S3Server  # noqa: E402
from sluice_node import WORK, Node, ev, expect, stored, trade, wait_until  # noqa: E402

EVENTS = int(os.environ.get("SLUICE_BENCH_EVENTS", 3_000_000))
PER_S, TURN_S, TURNS = 20000, 2, 5


def generate(node: Node, events: int, *more: str) -> dict:
    return json.loads(node.cli("send", "--generate", str(events), "--address", "127.0.0.1:%d" % node.port, "--quiet",
                               "--json-summary", *more).stdout)


def cpu_ns(node: Node) -> float:
    return time.clock_gettime_ns(~node.process.pid << 3 | 2)  # the id that clock_getcpuclockid() makes


def settings(s3: S3Server, prefix: str) -> dict:
    return {**in_store(s3.endpoint, REGION, KEY, SECRET, "s3://ticks/" + prefix), "log__segment_bytes": "64MiB",
            "dedupe__memory_bytes_max": "256MiB"}


def replay(s3: S3Server) -> None:
    node = Node("replay")
    with node:
        generate(node, EVENTS)
        last = node.status().commit_index
    node.configure({**node.keys, **{k.replace("__", "."): v for k, v in settings(s3, "replay").items()}})
    with node:
        before = cpu_ns(node)
        freed(node, last)
        print("bench archive_upload_cpu_ns %.0f ns" % ((cpu_ns(node) - before) / EVENTS))
    stubs = sum(os.path.getsize(path) for path in glob.glob(node.data + "/log/*.stub"))
    print("bench archive_stub_bytes %.2f bytes" % (stubs / EVENTS))
    with node:
        before, begun = cpu_ns(node), time.monotonic()
        done = node.cli("replay", "--format", "protobuf", "--target", "/dev/null")
        print("bench archive_replay_events_per_s %.0f events/s" % (EVENTS / (time.monotonic() - begun)))
        print("bench archive_replay_cpu_ns %.0f ns" % ((cpu_ns(node) - before) / EVENTS))
        expect(b"%d events" % EVENTS in done.stderr, "all are replayed:", done.stderr)


def receipts(s3: S3Server) -> None:
    plain = Node("plain", log__pack_padded_after_s=86400, log__segment_age_s_max=1)
    archiving = Node("archiving", log__pack_padded_after_s=0, **settings(s3, "receipts"))
    with plain, archiving:
        p99: dict[Node, list] = {plain: [], archiving: []}
        for node in [plain, archiving] * TURNS:
            summary = generate(node, PER_S * TURN_S, "--rate", str(PER_S), "--batch", "10")
            p99[node].append(summary["receipt_latency_us"]["p99"])
            if node is archiving:
                expect(node.status().archive.uploaded_bytes > 0, "it uploads")
                freed(node, node.status().commit_index - 2)
    alone, beside = (statistics.median(p99[node]) for node in (plain, archiving))
    print("bench archive_receipt_p99_ratio %.2f ratio" % (beside / alone))
    print("# p99: %.0f us without a bucket, %.0f us with one" % (alone, beside), file=sys.stderr)


def grown(name: str, events: int) -> Node:
    """All its events are in a directory, in packs of about three segments. From then on, it frees no more."""
    node = Node(name, **EAGER, archive__url=os.path.join(WORK, name + "-bucket"), archive__pack_bytes="256KiB")
    with node:
        generate(node, events)
        last = node.status().commit_index
        wait_until(lambda: node.status().archive.first_local_index > last, "all is archived", 3600)
    node.configure({**node.keys, "archive.local_days": 30, "archive.delay_s_max": 300, "log.segment_bytes": "64MiB",
                    "log.unpacked_bytes_max": "16MiB"})
    print("# %d stubs" % len(glob.glob(node.data + "/log/*.stub")), file=sys.stderr)
    return node


def costs(node: Node, turn: int) -> dict:
    begun = time.monotonic()
    node.launch()
    while not node.serves():
        time.sleep(0.001)
    result = {"start": time.monotonic() - begun, "start_cpu": cpu_ns(node)}
    wait_until(lambda: node.status().archive.is_listed, "the bucket is listed")
    node.cli("query", "--count")
    node.cli("get", "--source", "none", "none", code=1)
    old_ns = ev.Event.FromString(next(node.tail())[2]).timestamp_ns
    batches = [[trade("late", b"%d-%d-%d" % (turn, b, i), when=old_ns + i) for i in range(200)] for b in range(100)]
    stored(node.port, batches.pop())
    before = cpu_ns(node)
    for batch in batches:
        stored(node.port, batch)
    result["dedupe"] = cpu_ns(node) - before
    with open("/proc/%d/status" % node.process.pid, encoding="ascii") as f:
        result["memory"] = next(int(line.split()[1]) for line in f if line.startswith("RssAnon"))
    node.stop()
    return result


def growth(_: S3Server) -> None:
    nodes = grown("small", EVENTS // 10), grown("large", EVENTS)
    turns = [[costs(node, turn) for node in nodes] for turn in range(TURNS)]
    for name in turns[0][0]:
        small, large = (statistics.median(turn[i][name] for turn in turns) for i in (0, 1))
        print("bench archive_ten_times_%s_ratio %.2f ratio" % (name, large / small))
        print("# %s: %g and %g" % (name, small, large), file=sys.stderr)


if __name__ == "__main__":
    with S3Server() as server:
        server.page = 1000
        for part in replay, receipts, growth:
            if part.__name__ in sys.argv[1:] or len(sys.argv) == 1:
                part(server)
