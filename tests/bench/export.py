#!/usr/bin/env python3
"""export.py - what answers as Parquet and Arrow cost. dataframes.py measures them together with a reader.

  export_FORMAT_cpu_ns        the node's processor time for each trade that it sends over HTTP
  export_FORMAT_few_cpu_ns    the same with the columns time, symbol, price and size
  export_arrow_packed_cpu_ns  all columns again, when the segments are local packs
  parquet_bytes_TICKS         bytes for each trade or quote, in the order of time
  parquet_events_per_s_TICKS  events for each second of processor time of `sluice query --dir --format parquet`

SLUICE_TICKS: a CSV file of real ticks, which may be compressed. SLUICE_BENCH_EVENTS: how many are generated (default 2
million).
"""
import glob
import http.client
import os
import resource
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e/rigs"))
from sluice_node import WAIT_S, Node, expect, free_port, wait_until  # noqa: E402

EVENTS = int(os.environ.get("SLUICE_BENCH_EVENTS", 2_000_000))


def send(node: Node, *options: str) -> None:
    node.cli("send", *options, "--address", "127.0.0.1:%d" % node.port, "--quiet")


def over_http(node: Node, port: int, name: str, parameters: str, events: int) -> None:
    clock = ~node.process.pid << 3 | 2  # the id that clock_getcpuclockid() makes
    before = time.clock_gettime_ns(clock)
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=WAIT_S)
    connection.request("GET", "/events?type=trade&limit=%d&%s" % (events, parameters))
    answer, room = connection.getresponse(), bytearray(1 << 20)
    expect(answer.status == 200, parameters, "gave", answer.status)
    while answer.readinto(room):
        pass
    print("bench export_%s_cpu_ns %.0f ns" % (name, (time.clock_gettime_ns(clock) - before) / events), flush=True)


def children_cpu_s() -> float:
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


def as_parquet(node: Node, ticks: str) -> None:
    events = int(node.cli("query", "--dir", node.data, "--count").stdout)
    before = children_cpu_s()
    data = node.cli("query", "--dir", node.data, "--format", "parquet").stdout
    print("bench parquet_events_per_s_%s %.0f events/s" % (ticks, events / (children_cpu_s() - before)))
    print("bench parquet_bytes_%s %.1f bytes" % (ticks, len(data) / events))


def main() -> None:
    port = free_port()
    with Node("generated", http__listen="127.0.0.1:%d" % port, log__segment_bytes="16MiB") as node:
        send(node, "--generate", str(EVENTS), "--types", "trade:1", "--batch", "1000")
        as_parquet(node, "generated")  # this also brings the log into the page cache
        for form, events in ("arrow", EVENTS), ("parquet", EVENTS), ("csv", EVENTS // 10):
            over_http(node, port, form, "format=" + form, events)
            over_http(node, port, form + "_few", "columns=time,symbol,price,size&format=" + form, events)
    node.configure({**node.keys, "log.pack_after_s": 0})
    with node:
        wait_until(lambda: not glob.glob(node.data + "/log/*.idx"), "the segments are packed", 600)
        over_http(node, port, "arrow_packed", "format=arrow", EVENTS)
    if "SLUICE_TICKS" in os.environ:
        with Node("real") as node:
            send(node, os.environ["SLUICE_TICKS"], "--history")
        as_parquet(node, "real")


main()
