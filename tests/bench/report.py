#!/usr/bin/python3
"""report.py - measures, and writes docs/reference/performance.md, its plot, and the section Speed of README.md.

    report.py --run [PART...]   runs these parts, or all
    report.py --saved PART...   takes their output from build/bench-page, also that of a part which has ended early
    report.py                   only writes the pages

The pages are made from tests/bench/figures.json, which has the figures of each part with its machine. That file and the
pages are updated after every part. A part that fails or times out keeps its earlier figures, the others go on, and the
exit code is 1. An environment variable overrides a part's setting of the same name. Comparisons with the last release,
whose programs are in SLUICE_BENCH_RELEASE, are only printed.
"""
import argparse
import json
import os
import re
import shlex
import statistics
import subprocess
import sys
import textwrap
import time
from pathlib import Path
from typing import NamedTuple

sys.dont_write_bytecode = True
import plot


class Unit(NamedTuple):
    printed: str  # by the bench
    scale: float
    shown: str


class Row(NamedTuple):
    name: str  # as the bench prints it; that of a peer's line begins with the program
    words: str
    unit: Unit
    bare: str = ""  # the name of the bare writer's figure


class Part(NamedTuple):
    """What is measured and renewed at once."""
    name: str
    command: str  # the bench, and its settings
    rows: list[Row]
    comparisons: tuple[str, ...] = ()  # figures relative to the last release, which are printed but not saved


class Section(NamedTuple):
    title: str
    text: str
    parts: list[Part]


class Figure(NamedTuple):
    median: float
    lowest: float
    highest: float
    runs: int


class Result(NamedTuple):
    machine: str
    notes: list[str]  # the bench's sentences on how it has measured
    figures: dict[str, Figure]


class Unusable(Exception):
    """The output cannot make a page."""


Results = dict[str, Result]  # by the part's name

MILLION = Unit("events/s", 1e-6, "million events/s")
EVENTS = Unit("events/s", 1, "events/s")
DATAGRAMS = Unit("pps", 1e-6, "million/s")
US_AS_MS = Unit("us", 1e-3, "ms")
MS_AS_S = Unit("ms", 1e-3, "s")
MS = Unit("ms", 1, "ms")
US = Unit("us", 1, "µs")
NS = Unit("ns", 1, "ns")
BYTES = Unit("bytes", 1, "bytes")
RATIO = Unit("ratio", 1, "")
MB_PER_S = Unit("MB/s", 1, "MB/s")
PERCENT = Unit("%", 1, "%")

FIGURES_FILE = "tests/bench/figures.json"
PLOT_FILE = "latency.svg"
PLOT_WORDS = "Receipt latency over throughput, for one node and for three"
CLASS_PAIRS = 5  # bench_class.c prints only the median, the lowest and the highest of them
NATS = "peers PEERS='nats nats-sync' PEERS_PARTS="
LAST_RELEASE = (Path(__file__).parents[1] / "released/releases.txt").read_text().split()[-1]
OLD_BUILD = os.environ.get("SLUICE_BENCH_RELEASE", f"build/commit-{LAST_RELEASE}/build/release")
RELEASE = (f"release SLUICE_BENCH_ARGUMENTS='{OLD_BUILD} build/release' SLUICE_BENCH_EVENTS=2000000 "
           "SLUICE_BENCH_RELEASE_ONLY=")
THREE_RUNS = " SLUICE_BENCH_PAIRS=3"
FILES = f"files{THREE_RUNS} SLUICE_BENCH_EVENTS=1000000 SLUICE_BENCH_ARGUMENTS="

METHOD = """\
- A figure has two significant digits. It is the median of its runs, with the lowest and the highest in parentheses.
  The two sides of a comparison run alternately, and a ratio is the median of the pairs' ratios.
- **Burst** throughput counts until the last receipt. **Sustained** throughput counts the same events until the index,
  the Merkle tree and the merges of all nodes have caught up. Plan with sustained throughput, and mind its
  [limits](#known-limits).
- The **bare writer** shows what the disk allows. It only appends the same number of copies to synced files: 1 MiB at a
  time for throughput, and 4 KiB for latency, which ends when a majority of the files has the write.
- A receipt's latency counts from when its batch was due. One stall of the machine can decide the p99 of a run, but not
  the median of each second's p99.

`make bench-page` measures all parts in about 40 minutes, as root, and [report.py](../../tests/bench/report.py) writes
this page. `make bench-page PARTS='rates curve'` measures only those parts. `SLUICE_BENCH_DIR` is the directory for the
nodes' data (default `/tmp`)."""


def rate(name: str, words: str, bare: str = "bare_events_per_s_1", unit: Unit = MILLION) -> list[Row]:
    return [Row(name, words + ", in a burst", unit, bare), Row(name + "_sustained", "the same, sustained", unit)]


def latency(name: str, words: str) -> list[Row]:
    return [Row(f"{name}_us_{end}", label, US_AS_MS, f"{name}_bare_us_{end}") for end, label in (
        ("p50", words + " at 20,000 events/s, p50"), ("p99", "the same, p99"),
        ("second_p99", "the same, median of each second's p99"), ("max", "the same, maximum"))]


def beside_nats(name: str, words: str) -> list[Row]:
    return [*rate("sluice " + name, words + ": Sluice", "bare " + name, EVENTS),
            Row("nats-sync " + name, "NATS with sync", EVENTS),
            Row("nats " + name, "NATS without sync", EVENTS),
            Row(name + "_nats_sync", "Sluice's burst throughput over NATS with sync", RATIO),
            Row(name + "_nats", "the same over NATS without sync", RATIO),
            Row(name + "_sustained_nats_sync", "Sluice's sustained throughput over NATS with sync", RATIO),
            Row(name + "_sustained_nats", "the same over NATS without sync", RATIO)]


def disk_load(name: str, words: str) -> list[Row]:
    return [Row("disk_iops_" + name, words, Unit("IOPS", 1, "IOPS")),
            Row("disk_mb_per_s_" + name, "the same, bandwidth", MB_PER_S)]


def under_flood(name: str, words: str) -> list[Row]:
    return [Row(name + "_sent_pps", words, DATAGRAMS),
            Row(name + "_alone_stored_percent", "the share of their events that is stored without class 0", PERCENT),
            Row(name + "_stored_percent", "the same beside class 0", PERCENT),
            Row(name + "_stored_ratio", "stored beside class 0, over stored alone", RATIO),
            Row(name + "_p50_ratio", "class 0 meanwhile, over quiet: p50", RATIO),
            Row(name + "_p90_ratio", "the same, p90", RATIO)]


CURVE = Part("curve", "cluster SLUICE_BENCH_CLUSTER_ONLY=curve SLUICE_BENCH_CLUSTER_S=3", [])

SECTIONS = [
    Section("Throughput", """
        An event with a receipt has passed duplicate detection, and is on the disk: in a cluster, on two of three
        nodes.""", [
        Part("rates", "cluster SLUICE_BENCH_CLUSTER_ONLY=rate", [
            *rate("log_events_per_s_durable", "one node"),
            *rate("replicated_events_per_s_3", "three nodes", "bare_events_per_s_3"),
            *rate("replicated_events_per_s_3_tls", "three nodes with TLS between them", "bare_events_per_s_3"),
            Row("three_over_one", "three nodes over one, in a burst", RATIO),
            Row("tls_over_plain", "with TLS over without, in a burst", RATIO),
            Row("three_over_bare_bytes", "bytes that three nodes write in a burst, over the bare writer's", RATIO),
        ]),
        Part("release_cluster", RELEASE + "cluster", [],
             ("release_cluster_burst_ratio", "release_cluster_sustained_ratio")),
    ]),
    Section("One node", "", [
        Part("node_latency", "node SLUICE_BENCH_NODE_ONLY=latency", [
            *latency("receipt_latency", "receipt"),
            Row("receipt_latency_p99_over_bare", "a turn's p99, over the bare writer's", RATIO),
        ]),
        Part("writes", "node SLUICE_BENCH_NODE_ONLY=writes" + THREE_RUNS, [
            Row("written_over_log_bytes", "bytes that the cluster thread writes at 200,000/s, over the log's", RATIO),
        ]),
        Part("log", "node SLUICE_BENCH_NODE_ONLY=log", [
            Row("log_bytes_per_payload_byte", "bytes of log for a byte of events", RATIO),
            Row("start_s_per_gb", "start after `kill -9`, for each GB of log", Unit("s", 1, "s")),
        ]),
        Part("restore", "restore SLUICE_BENCH_RESTORE_EVENTS=4000000", [
            Row("backup_mb_per_s", "backup of a running node", MB_PER_S),
            Row("restore_events_per_s", "restore", MILLION),
        ]),
        Part("recovery", f"recovery SLUICE_BENCH_RELEASE={OLD_BUILD}", [],
             (*(f"release_restore_{mode}_speed_ratio" for mode in ("default", "unchecked", "verify", "at", "drill")),
              "release_new_voter_bytes_ratio", "release_new_voter_time_ratio")),
    ]),
    Section("Three nodes", "", [
        Part("cluster_latency", "cluster SLUICE_BENCH_CLUSTER_ONLY=latency", [
            *latency("replicated_latency", "receipt"),
            Row("replicated_latency_p99_over_bare", "a turn's p99, over the bare writer's", RATIO),
        ]),
        Part("kill", "cluster SLUICE_BENCH_CLUSTER_ONLY=kill", [
            Row("leader_kill_gap_ms", "pause when the leader is killed", MS_AS_S),
        ]),
    ]),
    Section("Disk IOPS and bandwidth", """
        These are the reads and writes of one node, including its background jobs and the journal of ext4. The disk is
        a loop device in memory, so it never slows the node. A disk with a volatile write cache also gets flush
        requests, which are not counted here.""", [
        Part("disk", "disk", [
            *disk_load("100", "100 single events/s"),
            *disk_load("1000", "1,000 single events/s"),
            *disk_load("20000", "20,000 single events/s"),
            Row("disk_read_over_written_20000", "the same, bytes read over bytes written", RATIO),
            *disk_load("20000_workers", "20,000 single events/s with four workers and 16 connections"),
            *disk_load("batches", "100,000 events/s in batches of 170"),
            Row("disk_read_over_written_batches", "the same, bytes read over bytes written", RATIO),
        ]),
    ]),
    Section("A throttled disk", """
        Three nodes get 20,000 events/s. A cgroup (`blkio` or `io`) limits each node to 3,000 writes/s, like a
        small cloud disk.""", [
        Part("throttled_batches", RELEASE + "throttled_batches", [
            Row("throttled_batches_us_p50", "receipt for batches of 10, p50", US_AS_MS),
            Row("throttled_batches_us_second_p99", "the same, median of each second's p99", US_AS_MS),
        ], ("release_throttled_batches_p99_ratio", "release_throttled_batches_p50_rise_us")),
        Part("throttled", RELEASE + "throttled", [
            Row("throttled_us_p50", "receipt for single events, p50", US_AS_MS),
            Row("throttled_us_second_p99", "the same, median of each second's p99", US_AS_MS),
        ], ("release_throttled_p99_ratio", "release_throttled_p50_rise_us")),
    ]),
    Section("Latency over throughput", """
        The rate rises until the median is above 100 ms, which means that the nodes do not keep up. Points beyond the
        sustained throughput hold only for a burst. Batches grow with the rate, from 5 events to 200.""", [CURVE]),
    Section("Comparison with NATS JetStream", """
        Both have three servers on loopback, and get the same trades at their leader. Each of four connections has 64
        batches or 1,024 single events in flight. The stream has three replicas and file storage, and the servers have
        their defaults. NATS with sync has `sync_interval: always`, and so the same durability as Sluice. NATS without
        sync is the default configuration, in which a power failure can lose acknowledged events.

        For NATS, a batch is one message, and no message has an id. Sluice checks, deduplicates, indexes and hashes each
        event. The throughput of NATS counts until its last acknowledgement.

        The load in batches is the same as that of three nodes under [Throughput](#throughput). Sluice is measured
        again here, alternating with NATS, so its two results differ by the variation between runs.""", [
        Part("nats_batch", NATS + "batch", beside_nats("events_per_s_batch", "**batches of 200**")),
        Part("nats_single", NATS + "single", beside_nats("events_per_s_single", "**single events**")),
    ]),
    Section("Two regions", "Six nodes have a round trip of 60 ms between their regions.", [
        Part("region_rate", "regions SLUICE_BENCH_ARGUMENTS=rate",
             rate("replicated_events_per_s_6", "events with receipts for `quorum`", "bare_events_per_s_6")),
        Part("region_latency", "regions SLUICE_BENCH_ARGUMENTS=latency", [
            *latency("region_latency", "receipt for `region`"),
            Row("region_latency_p99_over_round_trip", "p99 over the round trip", RATIO),
        ]),
        Part("standby", "regions SLUICE_BENCH_ARGUMENTS=standby", [
            Row("standby_receipt_round_trips", "receipt at a standby that gets 1,000 single events/s, p50",
                Unit("ratio", 1, "round trips")),
        ]),
        Part("region_single", "regions SLUICE_BENCH_ARGUMENTS=single", [
            Row("region_single_events_per_s", "single events with receipts for `region`, from one `sluice send` with "
                "its default window", EVENTS),
        ]),
        Part("region_changes", "regions SLUICE_BENCH_ARGUMENTS=changes SLUICE_BENCH_EVENTS=100000", [
            Row("wan_bytes_per_payload_byte", "bytes to each standby, for a byte of mixed market data", RATIO),
            Row("switchover_pause_ms", "pause during a switchover", MS_AS_S),
            Row("failover_ms", "from a failover's command to the next receipt", MS_AS_S),
        ]),
    ]),
    Section("Client libraries", """
        One producer builds trades, and sends them to one node without TLS. The figures are burst throughput. Java and
        TypeScript call `send` for each event and `flush` once, and Python passes a generator of dicts.""", [
        Part("clients", "clients", [
            Row("client_c", "libsluice", MILLION),
            Row("client_java", "Java", MILLION),
            Row("client_java_over_libsluice", "Java over libsluice", RATIO),
            Row("client_typescript", "TypeScript", MILLION),
            Row("client_typescript_over_libsluice", "TypeScript over libsluice", RATIO),
            Row("client_python", "Python", EVENTS),
        ]),
    ]),
    Section("HTTP", "Each request has a JSON Web Token, and the node has one worker.", [
        Part("http", "http SLUICE_BENCH_HTTP_ONLY=durable" + THREE_RUNS, [
            *rate("http_events_per_s_durable", "500 JSON lines a request"),
            *rate("http_events_per_s_single", "single events over 64 connections", unit=EVENTS),
        ]),
        Part("http_open", "http SLUICE_BENCH_HTTP_ONLY=open", [
            Row("http_open_ratio", "[`open`](mappings.md#open) without ids and times, over Sluice's JSON lines",
                Unit("x", 1, "")),
        ]),
    ]),
    Section("Datagrams", """
        Each has one event, and comes over a veth pair. The sender's core also does the kernel's part of receiving, and
        can limit the throughput. Pauses are tried in steps.""", [
        Part("datagrams", "datagrams" + THREE_RUNS, [
            *rate("flood_events_per_s_afxdp", "stored of a flood with XDP"),
            *rate("flood_events_per_s_socket", "stored of a flood with sockets"),
        ]),
        Part("netns", "netns SLUICE_BENCH_NETNS_ONLY='loss-free cpu'", [
            Row("ingest_loss_free_pps_afxdp", "fastest burst of 2 s without loss, with XDP", DATAGRAMS),
            Row("ingest_loss_free_pps_socket", "the same with sockets", DATAGRAMS),
            Row("cpu_us_per_datagram_afxdp", "CPU time at 100,000/s, with XDP", US),
            Row("cpu_us_per_datagram_socket", "the same with sockets", US),
        ]),
        Part("xdp", "xdp", [
            Row("xdp_ns_above_empty_drop", "a drop in the driver, above an empty program", NS),
        ]),
        Part("pause", "pause SLUICE_BENCH_ARGUMENTS=afxdp", [
            Row("pause_ms_worker_afxdp", "pause of the process without loss at 500,000/s, with XDP", MS),
            Row("pause_ms_disk_afxdp", "the same for the disk", MS),
        ]),
    ]),
    Section("Class 0 in a flood", """
        A node with one worker and XDP gets 10 trades of class 0 every millisecond. Their receipts are timed while it is
        quiet, and then beside a flood of class 3 with a fixed rate.""", [
        Part("class", "class", [
            *under_flood("class_beside", "a flood of datagrams with one event"),
            *under_flood("class_overload", "an overload by datagrams with 10 events"),
        ]),
    ]),
    Section("Files", """
        `sluice send` loads generated ticks of an earlier year from a file that zstd has compressed.""", [
        Part("files", FILES + "'csv json vendor_csv'", [
            *rate("send_csv_events_per_s", "Sluice's CSV"),
            *rate("send_json_events_per_s", "JSON lines"),
            *rate("send_vendor_csv_events_per_s", "Binance's CSV of trades"),
        ]),
        Part("files_late", FILES + "late", [
            *rate("send_late_events_per_s", "Sluice's CSV as [late events](../send/files.md#backfill)"),
        ]),
    ]),
    Section("Live feeds", """
        [`sluice collect`](../collect/collect.md) reads Binance's trades from a WebSocket on loopback. ITCH has a
        million synthetic open orders.""", [
        Part("feed_rate", "collect SLUICE_BENCH_ARGUMENTS=rate SLUICE_BENCH_EVENTS=500000" + THREE_RUNS, [
            *rate("websocket_rate", "trades"),
            Row("websocket_rate_ratio", "the burst, over that of `sluice send` with these lines", RATIO),
        ]),
        Part("feed_latency", "collect SLUICE_BENCH_ARGUMENTS=p99 SLUICE_BENCH_LATENCY_S=12" + THREE_RUNS, [
            Row("websocket_p99", "from a message to its receipt at 1,000/s, p99", US_AS_MS),
            Row("websocket_p99_ratio", "the same, relative to a producer's receipt", RATIO),
        ]),
        Part("itch", "itch", [
            Row("itch_ns_per_message", "CPU time to decode a message of ITCH and keep its book", NS),
        ]),
    ]),
    Section("Queries", """
        The queries use an open connection, and a log in the page cache. It has trades of one day in 200
        symbols, with UUIDs as ids. Times are medians of many queries.""", [
        Part("query", "query SLUICE_BENCH_EVENTS=3000000", [
            Row("query_id_ms_p50", "an event by its ingestion id", MS),
            Row("query_symbol_1000_ms_p50", "1,000 events of a symbol", MS),
            Row("query_by_symbol_ms_p50", "the count of each symbol", MS),
            Row("query_bars_ms_p50", "one-minute bars of a symbol's day", MS),
            Row("scan_events_per_s", "read every event, by CPU time", MILLION),
            Row("seal_ns_per_event", "CPU time to index an event", NS),
        ]),
        Part("subscribe", "subscribe SLUICE_BENCH_SUBSCRIBE_ONLY=readers", [
            Row("subscribe_events_per_s", "one subscription", MILLION),
        ]),
    ]),
    Section("Queries during a burst", """
        One node ingests at full speed, and a client counts the last minute's events by symbol. The client repeats the
        query half a second after each response.""", [
        Part("burst_query", RELEASE + "query", [
            Row("query_in_burst_ms", "the first count", MS_AS_S),
            Row("repeated_query_in_burst_ms", "a repeated count", MS_AS_S),
            Row("queried_events_per_s", "ingest during the repeated counts", MILLION),
        ], ("release_query_ratio", "release_repeated_query_ratio")),
    ]),
    Section("The market at a moment", """
        A node answers over HTTP. It has 2 million events of 10,000 symbols, or a book with 864,000 changes.""", [
        Part("market", "market SLUICE_BENCH_ARGUMENTS='latest book' SLUICE_BENCH_PACK=0", [
            Row("latest_first_ms", "the first `/latest`, as Arrow", MS),
            Row("latest_ms_p50", "the next, after 1,000 new events", MS),
            Row("book_first_ms", "the first `/book`", MS),
            Row("book_ms_p50", "the next, at a random moment", MS),
        ]),
    ]),
    Section("Packs", """
        The ticks are generated, with 1,000 symbols. Times are CPU times, except for the replay, whose S3 server
        is on loopback. A pack also has the bytes that stay on the node. These are a filter of keys, and counts and
        bars, which grow with the minutes in which each symbol trades.""", [
        Part("pack", "pack", [
            Row("pack_bytes_generated_500", "an event in a pack, sent singly at 500/s", BYTES),
            Row("pack_bytes_generated_bulk", "the same in full blocks", BYTES),
            Row("pack_per_s_generated_bulk", "packing full blocks", MILLION),
            Row("unpack_per_s_generated_bulk", "unpacking and checking them", MILLION),
        ]),
        Part("packed", "packed", [
            Row("archived_node_bytes_busy", "left on a node of an archived event, at 20,000/s", BYTES),
            Row("archived_node_bytes_quiet", "the same at 5 million a day", BYTES),
            Row("packed_symbol_1000_first_ms_p50_busy", "1,000 events of a symbol from a local pack, uncached", MS),
            Row("packed_bars_first_ms_p50_quiet", "one-minute bars of a symbol's archived day, uncached", MS),
        ]),
        Part("archive", "archive SLUICE_BENCH_ARGUMENTS=replay", [
            Row("archive_replay_events_per_s", "replay from the bucket, uncached", MILLION),
        ]),
    ]),
    Section("An old cluster", """
        Three nodes with an archive, a table, a rule and a subscriber age by 400 days on shifted clocks. Each day has
        50 events, which expire after 365 days. The bucket is a directory, and gets a pack at least every second day.
        The last two figures are from single nodes.""", [
        Part("age", "age", [
            Row("age_cpu_ratio", "CPU time for the same work, on day 400 over day 40", RATIO),
            Row("age_opened_ratio", "the same for the files of the log that are opened", RATIO),
            Row("age_memory_ratio", "the same for the nodes' memory", RATIO),
            Row("age_replace_ms", "replacing a node on day 400, until it counts all events", MS_AS_S),
            Row("age_drill_ms", "`sluice archive drill` on day 400", MS_AS_S),
            Row("age_opened_ten_times_ratio", "files opened for a new segment, with 100 old ones over 10", RATIO),
            Row("age_names_cpu_ratio", "CPU time of a light load, with 68,000 more names in the log's directory over "
                "without", RATIO),
        ]),
    ]),
    Section("The table", """
        Throughput is calculated from the CPU time of the writer's thread, for the events of
        `sluice send --generate`.""", [
        Part("table", "table", [
            Row("table_events_per_s_generated", "writing the [table](../read/table.md)", EVENTS),
            Row("table_bytes_generated", "an event in it", BYTES),
            Row("table_events_per_s_history", "writing a history of 4,000 days with 200 rows each", EVENTS),
        ]),
    ]),
    Section("Proofs", """
        A node is offered 500,000 events a second. One without CPU time to spare is slowed by the tree.""", [
        Part("tree", "tree" + THREE_RUNS, [
            Row("tree_ingest_ratio", "a burst with the [Merkle tree](../operate/proofs.md), relative to without",
                RATIO),
            Row("tree_ns_per_event", "CPU time of its thread for an event", NS),
            Row("tree_proof_ms", "`sluice audit prove` among 2 million events", MS),
            Row("tree_large_proof_bytes", "a proof among 100 million synthetic leaves, with two signatures", BYTES),
        ]),
    ]),
    Section("Rules", """
        The webhook and the functions are local, and answer at once, so real ones will set a lower limit.""", [
        Part("rule_match", "rule_match", [
            Row("rule_match_ns_1000", "match an event with 1,000 rules", NS),
        ]),
        Part("rules", "rules SLUICE_BENCH_RULES_ONLY='deliver latency ingest'", [
            Row("rules_kept_ratio_all", "full-speed ingest with 100 rules, relative to none", RATIO),
            Row("rule_deliver_events_per_s_http", "deliver to a webhook in batches", EVENTS),
            Row("rule_deliver_events_per_s_http_single", "the same one by one", EVENTS),
            Row("rule_latency_us_p50", "from the receipt to the webhook, p50", US_AS_MS),
        ]),
        Part("flows", "flows SLUICE_BENCH_ARGUMENTS=rate", [
            Row("flow_executions_per_s", "a [flow](../rules/flows.md) with three calls", Unit("executions/s", 1,
                "executions/s")),
        ]),
    ]),
]

END = """
## Further measurements

Each file in [tests/bench/](../../tests/bench) describes its figures and settings.

- `make bench` prints lines `bench NAME VALUE UNIT`, one for each run, and `SLUICE_BENCHES=node` chooses a bench.
  `SLUICE_BENCH_PAIRS`, `SLUICE_BENCH_BURST_S` and `SLUICE_BENCH_LATENCY_S` set the number and length of the runs.
- There are further benches, such as `replay`, `export`, `dedupe`, and `dataframes` for Python, which needs pandas and
  pyarrow. `SLUICE_TICKS=FILE` adds figures for a CSV file of real ticks.
- `make bench-release` compares this build with the last release, or with `RELEASE=COMMIT`.
- `make bench-peers` installs NATS, etcd, Valkey and databases, and gives them the same load and queries. `make bench`
  compares with rsyslog and xdp-tools if they are installed.
- NATS with sync needs version 2.10, which Debian 13 has. Otherwise, put a newer `nats-server` into `build/nats/bin`.
- `tests/bench/feeds.py` measures multicast feeds, as root.

## Known limits

- Sustained throughput comes from a short burst into a small log. The open segment, with up to 390,000 events, needs
  no index yet, and the dedupe index has little to merge. A load of hours [costs more](../operate/sizing.md). On the
  other hand, a core may be idle while the last job catches up.
- Each event is hashed with SHA-256 by a worker, and again for the Merkle tree. A CPU without SHA instructions
  takes several times as long for that, and ingest is slower.
- On a virtual machine, steal time lowers throughput, and `make bench` warns above 5 %. A host that throttles it also
  causes latency spikes at multiples of 100 ms, because disk requests count against its quota for each such period.
  That hits single events much more than batches. The bench `steady` shows whether a machine stalls like this.
- One thread runs each query. Packed events come more slowly, although the [pool](../operate/jobs.md#the-pool) helps
  to unpack them. A rare symbol takes longest, because all events between its own are unpacked.
- Late events cost more CPU time as the archive grows: `tests/bench/archive.py growth` shows how much.
- An event that comes again in another encoding is compared with the stored one, for which a whole block is read. That
  is far slower in random order than in that of the log. When the queue is full, events are refused as OVERLOADED.
"""

# The columns of the README's table: a heading, and its figure with {} for `batch` or `single`.
README_COLUMNS = [("Sluice, sustained", "sluice events_per_s_{}_sustained"),
                  ("Sluice, burst", "sluice events_per_s_{}"),
                  ("NATS with sync (equal durability)", "nats-sync events_per_s_{}"),
                  ("NATS without sync (its default)", "nats events_per_s_{}")]

PARTS = {part.name: part for section in SECTIONS for part in section.parts}


# --- figures ---

def units_of(part: Part) -> dict[str, Unit]:
    return {name: row.unit for row in part.rows for name in (row.name, row.bare) if name}


def read(part: Part, output: str) -> Result:
    """Takes the part's figures from the output of run.sh, where each run has a line."""
    machine = re.search(r"^machine (\d+) cores, (.+), kernel (\d+\.\d+)\S*, (\S+) on ", output, re.M)
    if not machine:
        raise Unusable("the output names no machine")
    runs: dict[str, list[float]] = {}
    units = units_of(part)
    for name, value, unit in re.findall(r"^(?:bench|peer|ratio) (.+?) (-?[\d.]+)(?: (\S+))?$", output, re.M):
        if name in units and (unit or "ratio") != units[name].printed:
            raise Unusable("%s is in %s, and not in %s" % (name, unit, units[name].printed))
        runs.setdefault(name, []).append(float(value))
    figures = {}
    for name in list(runs) if part is CURVE else [*units, *part.comparisons]:
        if name not in runs:
            raise Unusable(name + " is missing")
        values = runs[name]
        if name + "_lowest" in runs:
            figures[name] = Figure(values[0], runs[name + "_lowest"][0], runs[name + "_highest"][0], CLASS_PAIRS)
        else:
            figures[name] = Figure(round(statistics.median(values), 4), min(values), max(values), len(values))
    if not figures:
        raise Unusable("the output has no figure")
    return Result("%s cores (%s) with Linux %s and %s" % machine.groups(), re.findall(r"^note (.+)", output, re.M),
                  figures)


def load(root: Path) -> Results:
    saved = json.loads((root / FIGURES_FILE).read_text(encoding="utf-8"))
    return {part: Result(r["machine"], r["notes"], {name: Figure(*f) for name, f in r["figures"].items()})
            for part, r in saved.items()}


def dumped(results: Results) -> str:
    """As JSON, with each figure on one line."""
    text = json.dumps({name: results[name]._asdict() for name in PARTS if name in results}, indent=1)
    return re.sub(r"\[[-\d\s.,]+\]", lambda numbers: json.dumps(json.loads(numbers[0])), text) + "\n"


# --- pages ---

def digits(value: float) -> str:
    """Two significant digits, because a second run changes the rest."""
    if value == 0:
        return "0"
    rounded = "%.1e" % value
    return "{:,.{}f}".format(float(rounded), max(0, 1 - int(rounded.split("e")[1])))


def shown(figure: Figure | None, unit: Unit) -> str:
    if figure is None:
        return ""
    text = (digits(figure.median * unit.scale) + " " + unit.shown).strip()
    if figure.runs == 1:
        return text
    return "%s (%s to %s)" % (text, digits(figure.lowest * unit.scale), digits(figure.highest * unit.scale))


def paragraphs(text: str) -> str:
    return "\n\n".join(textwrap.fill(" ".join(part.split()), 120, break_long_words=False, break_on_hyphens=False)
                       for part in text.strip().split("\n\n"))


def table(head: list[str], rows: list[list[str]]) -> str:
    """Leaves out empty columns."""
    used = [i for i in range(len(head)) if any(row[i] for row in rows)]
    lines = ["| %s |" % " | ".join(row[i] for i in used) for row in (head, *rows)]
    return "\n".join([lines[0], "|---" * len(used) + "|", *lines[1:]])


def machines_of(names: list[str], results: Results) -> list[str]:
    return list(dict.fromkeys(results[name].machine for name in names))


def notes_of(names: list[str], results: Results) -> str:
    return " ".join(dict.fromkeys(note for name in names for note in results[name].notes))


def rows_of(part: Part, result: Result, machines: list[str]) -> list[list[str]]:
    figures, number = result.figures, machines.index(result.machine) + 1
    source = f"`{part.name}`" + (f", machine {number}" if number > 1 else "")
    return [[row.words, shown(figures[row.name], row.unit), shown(figures.get(row.bare), row.unit),
             str(figures[row.name].runs), source] for row in part.rows if row.name in figures]


def introduction(machines: list[str]) -> str:
    text = f"""The producer and all nodes share the CPUs and the disk of one machine: {machines[0]}. Events are trades
        of 128 bytes, sent in batches over TCP, unless a section says otherwise.\n\n"""
    for number, machine in enumerate(machines[1:], 2):
        text += f'Figures marked "machine {number}" are from {machine}, and are not comparable with the others. '
    return paragraphs(text)


def page(results: Results) -> str:
    machines = machines_of([name for name in PARTS if name in results], results)
    blocks = ["# Performance", introduction(machines), METHOD]
    for section in SECTIONS:
        names = [part.name for part in section.parts if part.name in results]
        if not names:
            continue
        blocks += ["## " + section.title, paragraphs(section.text + " " + notes_of(names, results))]
        if CURVE.name in names:
            number = machines.index(results[CURVE.name].machine) + 1
            blocks += [f"![{PLOT_WORDS}]({PLOT_FILE})", f"The plot is from machine {number}." if number > 1 else ""]
        else:
            rows = [row for name in names for row in rows_of(PARTS[name], results[name], machines)]
            blocks.append(table(["figure", "measured", "bare writer", "runs", "part"], rows))
    return "\n\n".join(filter(None, blocks)) + "\n" + END


def headlines(results: Results) -> list[str]:
    """The paragraphs and the table of the README."""
    def median(part: str, name: str) -> str:
        return shown(results[part].figures[name]._replace(runs=1), units_of(PARTS[part])[name])

    machines = machines_of(["nats_batch", "nats_single", "cluster_latency", "kill"], results)
    rows = [[words, *(median("nats_" + kind, name.format(kind)) for _, name in README_COLUMNS)]
            for words, kind in (("batches of 200", "batch"), ("single events", "single"))]
    before = f"""At equal durability, three nodes sustain
        {median("nats_batch", "events_per_s_batch_sustained_nats_sync")} times the throughput of NATS JetStream with
        batches, and reach {median("nats_batch", "events_per_s_batch_nats_sync")} times in a burst. Sluice always syncs
        to disk before it acknowledges. By default NATS does not, so a power failure can lose acknowledged events."""
    after = f"""Sustained throughput includes the background jobs, such as indexing. At 20,000 events/s, a receipt takes
        {median("cluster_latency", "replicated_latency_us_p50")} at the median and
        {median("cluster_latency", "replicated_latency_us_p99")} at p99. Killing the leader pauses receipts for
        {median("kill", "leader_kill_gap_ms")}.

        Events have 128 bytes. The producer and all nodes share {", or for some figures ".join(machines)}.
        {notes_of(["nats_batch", "nats_single"], results)}"""
    return [paragraphs(before), table(["three nodes", *(head for head, _ in README_COLUMNS)], rows), paragraphs(after)]


def readme(old: str, results: Results) -> str:
    """The README with another section Speed, up to its link to the page."""
    blocks = headlines(results)
    new, count = re.subn(r"^## Speed\n.*?^(?=\[Performance\])", lambda _: "\n\n".join(["## Speed", *blocks, ""]), old,
                         flags=re.M | re.S)
    if count != 1:
        raise Unusable("README.md has no section Speed that ends with a link to the page")
    return new


def picture(figures: dict[str, Figure]) -> str:
    lines = []
    for nodes, words, colour in (1, "one node", plot.BLUE), (3, "three nodes", plot.ORANGE):
        for quantile, label in ("p50", "p50"), ("second_p99", "median of each second's p99"):
            prefix = f"curve_{nodes}_{quantile}_"
            points = [(float(name.removeprefix(prefix)), figure.median / 1000)
                      for name, figure in figures.items() if name.startswith(prefix)]
            if points:
                lines.append(plot.Line(f"{words}, {label}", colour, quantile != "p50", points))
    return plot.svg(lines)


def write(root: Path, results: Results) -> None:
    files = {FIGURES_FILE: dumped(results), "docs/reference/performance.md": page(results),
             "README.md": readme((root / "README.md").read_text(encoding="utf-8"), results)}
    if CURVE.name in results:
        files["docs/reference/" + PLOT_FILE] = picture(results[CURVE.name].figures)
    for name, text in files.items():
        (root / name).write_text(text, encoding="utf-8")


# --- runs ---

def run(root: Path, part: Part, output: Path, timeout_s: float) -> None:
    bench, *words = shlex.split(part.command)
    settings = dict(word.split("=", 1) for word in words)
    output.parent.mkdir(parents=True, exist_ok=True)
    os.sync()  # what the previous part has left to write would slow this one
    env = {**settings, **os.environ, "SLUICE_BENCHES": bench, "SLUICE_BENCH_TARGETS": "measured"}
    with output.open("wb") as file, subprocess.Popen([root / "tests/bench/run.sh"], stdout=file, env=env) as runner:
        try:
            runner.wait(timeout_s)
        except subprocess.TimeoutExpired:
            runner.terminate()  # run.sh stops the bench, which stops its nodes
            raise Unusable("the bench has timed out, and its output is in %s" % output) from None
    if runner.returncode != 0:
        raise Unusable("the bench has failed, and its output is in %s" % output)


def renew(root: Path, part: Part, runs_first: bool, timeout_s: float) -> bool:
    """Returns whether the pages now have the part's new figures."""
    output, begun = root / "build/bench-page" / (part.name + ".txt"), time.monotonic()
    try:
        if runs_first:
            run(root, part, output, timeout_s)
        result = read(part, output.read_text(encoding="utf-8"))
        saved = {name: figure for name, figure in result.figures.items() if name not in part.comparisons}
        if saved:
            write(root, {**load(root), part.name: result._replace(figures=saved)})
    except (Unusable, OSError, ValueError) as why:
        print("report.py: %s: %s" % (part.name, why), file=sys.stderr)
        return False
    for name, figure in result.figures.items():
        print("  %-44s %.8g (%.8g to %.8g, runs: %d)" % (name, *figure))
    print("%s is done after %.0f s" % (part.name, time.monotonic() - begun), flush=True)
    return True


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    source = parser.add_mutually_exclusive_group()
    source.add_argument("--run", nargs="*", choices=PARTS, metavar="PART", help=", ".join(PARTS))
    source.add_argument("--saved", nargs="+", choices=PARTS, metavar="PART")
    parser.add_argument("--root", type=Path, default=Path(__file__).resolve().parents[2], help="the source tree")
    parser.add_argument("--timeout", type=float, default=900, metavar="SECONDS", help="for each part (default 900)")
    args = parser.parse_args()
    try:
        write(args.root, load(args.root))
    except (Unusable, OSError) as why:
        sys.exit("report.py: %s" % why)
    runs_first = args.run is not None
    failed = []
    for name in (args.run or PARTS) if runs_first else (args.saved or []):
        if not renew(args.root, PARTS[name], runs_first, args.timeout):
            failed.append(name)
    if failed:
        sys.exit("report.py: some parts keep their earlier figures: make bench-page PARTS='%s'" % " ".join(failed))


if __name__ == "__main__":
    main()
