#!/usr/bin/python3
"""report.py - measures, and writes docs/reference/performance.md, its plot, and the section Speed of README.md.

    report.py --run [PART...]   runs these parts, or all
    report.py --saved PART...   takes their output from build/bench-page, also that of a part which has ended early
    report.py                   only writes the pages

The pages are made from tests/bench/figures.json, which has the figures of each part with its machine. That file and the
pages are updated after every part. A part that fails or times out keeps its earlier figures, the others go on, and the
exit code is 1. An environment variable overrides a part's setting of the same name. Comparisons with the last release,
whose programs are in SLUICE_BENCH_RELEASE, are only printed. A row without a figure is left out of the page.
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


class Contender(NamedTuple):
    """A program of peers.sh under one load, and the names of its figures."""
    program: str
    load: str  # batch or single
    words: str

    @property
    def burst(self) -> str:
        return f"{self.program} events_per_s_{self.load}"

    @property
    def sustained(self) -> str:
        return self.burst + "_sustained"

    @property
    def cpu(self) -> str:
        return f"{self.program} cpu_us_{self.load}"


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
SECONDS = Unit("s", 1, "s")
MS = Unit("ms", 1, "ms")
US = Unit("us", 1, "µs")
NS = Unit("ns", 1, "ns")
BYTES = Unit("bytes", 1, "bytes")
RATIO = Unit("ratio", 1, "")
MB_PER_S = Unit("MB/s", 1, "MB/s")

FIGURES_FILE = "tests/bench/figures.json"
PLOT_FILE = "latency.svg"
PLOT_WORDS = "Receipt latency over throughput, for one node and for three"
LAST_RELEASE = (Path(__file__).parents[1] / "released/releases.txt").read_text().split()[-1]
OLD_BUILD = os.environ.get("SLUICE_BENCH_RELEASE", f"build/commit-{LAST_RELEASE}/build/release")
RELEASE = (f"release SLUICE_BENCH_ARGUMENTS='{OLD_BUILD} build/release' SLUICE_BENCH_EVENTS=2000000 "
           "SLUICE_BENCH_RELEASE_ONLY=")
THREE_RUNS = " SLUICE_BENCH_PAIRS=3"
ONE_RUN = " SLUICE_BENCH_PAIRS=1"

METHOD = """\
- A figure has two significant digits. It is the median of its runs, with the lowest and the highest in parentheses.
  The two sides of a comparison run alternately, and a ratio is the median of the pairs' ratios.
- **Burst** throughput counts the receipts of a load's first seconds. **Sustained** throughput counts the whole load,
  until the index, the Merkle tree and the merges of all nodes have caught up. It leaves out packs, the archive and the
  table. Plan with it, and mind its [limits](#known-limits).
- The **bare writer** shows what the disk allows. It only appends the same number of copies to synced files: 1 MiB at a
  time for throughput, and 4 KiB for latency, which ends when a majority of the files has the write.
- The column **part** names the benchmark, so that you can [repeat it](#measure-your-machine)."""


def rate(name: str, words: str, bare: str = "bare_events_per_s_1", unit: Unit = MILLION) -> list[Row]:
    return [Row(name, words + ", in a burst", unit, bare), Row(name + "_sustained", "the same, sustained", unit)]


def latency(nodes: int, words: str) -> list[Row]:
    """The first point of a curve."""
    return [Row(f"curve_{nodes}_{quantile}_20000", label, US_AS_MS, f"curve_{nodes}_bare_{quantile}")
            for quantile, label in (("p50", words + " at 20,000 events/s, p50"), ("p99", "the same, p99"))]


def contender_rows(contenders: list[Contender]) -> list[Row]:
    rows = []
    for c in contenders:
        bare = "bare events_per_s_" + c.load if c.program == "sluice" else ""
        rows += [Row(c.sustained, f"**{c.words}**, sustained", EVENTS),
                 Row(c.burst, f"{c.words}, in a burst", EVENTS, bare),
                 Row(c.cpu, f"{c.words}, CPU time", US)]
    return rows


def disk_load(name: str, words: str) -> list[Row]:
    return [Row("disk_iops_" + name, words, Unit("IOPS", 1, "IOPS")),
            Row("disk_mb_per_s_" + name, "the same, bandwidth", MB_PER_S)]


CLIENTS = {"c": "libsluice", "java": "Java", "typescript": "TypeScript", "python": "Python"}
CURVE = Part("curve", "cluster SLUICE_BENCH_CLUSTER_ONLY=curve SLUICE_BENCH_CLUSTER_S=2",
             [*latency(3, "three nodes"), *latency(1, "one node")])
BATCHES = [Contender("sluice", "batch", "Sluice, batches of 200"),
           Contender("nats-ids", "batch", "NATS, the same job"),
           Contender("nats-sync", "batch", "NATS, opaque batches"),
           Contender("nats", "batch", "NATS without sync (less durable), opaque batches")]
SINGLES = [Contender("sluice", "single", "Sluice, single events"),
           Contender("nats-sync", "single", "NATS, single events without ids")]
OVER_SAME_JOB = "events_per_s_batch_sustained_nats_ids"
OVER_OPAQUE = "events_per_s_batch_sustained_nats_sync"

BESIDE_DUCKDB = "questions SLUICE_BENCH_ARGUMENTS='--peer duckdb %s'"
ASKED = "questions_generated_2000_files_%s_http_%s"
QUESTIONS = {"rare": "trades of a rare symbol", "busiest": "trades of the busiest symbol",
             "watch_list": "trades of 500 symbols", "large": "the largest 1 % of the trades",
             "day_bars": "daily bars", "minute_bars": "minute bars", "some_bars": "five-minute bars of 50 symbols",
             "bid_bars": "minute bars of bids", "some_quotes": "trades of 50 symbols with their quotes",
             "with_quote": "all trades with their quotes"}

SECTIONS = [
    Section("Throughput", """
        Three Sluice nodes and three servers of NATS JetStream get the same trades at their leader, over loopback. Each
        of four connections has 64 batches or 1,024 single events in flight. Sluice checks, deduplicates, indexes and
        hashes each event, and sends its receipt when two nodes have it on disk. CPU time is that of the busiest node,
        for one event of the whole load.

        NATS gets batches in two ways. In **the same job**, each event is a message with its symbol's subject and a
        `Nats-Msg-Id`, so NATS deduplicates it, and can find it by symbol. One connection sends these messages by fast
        batch publishing, with 6,400 in flight. An **opaque batch** is one message without an id, which is NATS's
        fastest way.

        The stream has three replicas and file storage. NATS has `sync_interval: always`, and so the same durability as
        Sluice. NATS without sync is its default, in which a power failure can lose acknowledged events. For NATS,
        throughput and CPU time count until the last acknowledgement.""", [
        Part("nats_batch", "peers PEERS='nats-ids nats-sync nats' PEERS_PARTS=batch" + THREE_RUNS, [
            *contender_rows(BATCHES),
            Row(OVER_SAME_JOB, "Sluice's sustained throughput over NATS at the same job", RATIO),
            Row(OVER_OPAQUE, "Sluice's sustained throughput over NATS with opaque batches", RATIO),
        ]),
        Part("nats_single", "peers PEERS=nats-sync PEERS_PARTS=single" + THREE_RUNS, contender_rows(SINGLES)),
    ]),
    Section("Backlog", """
        Three nodes get a steady load in batches of 200. The time counts from when the last batch was due until it has
        its receipt, and the index, the Merkle tree and the merges of all nodes have caught up.""", [
        Part("backlog", "cluster SLUICE_BENCH_CLUSTER_ONLY=backlog" + ONE_RUN, [
            Row("backlog_s", "time to catch up after a paced load", SECONDS),
        ]),
    ]),
    Section("Latency", """
        A receipt's latency counts from when its batch was due. Before each point of the chart, the benchmark waits
        until the nodes rest and the bare writer has had a second without a stall. The bare writer's figures are from
        those seconds. A point is the median of three runs, and the table has the chart's first points.

        Batches grow with the rate, from 10 events to 200. A line ends before the rate at which the median exceeds 100
        ms. Points beyond the sustained throughput hold only for a burst.""", [CURVE]),
    Section("One node", "The producer sends batches of 200.", [
        Part("lone", "cluster SLUICE_BENCH_CLUSTER_ONLY=lone" + THREE_RUNS, rate("log_events_per_s_durable", "ingest")),
        Part("restore", "restore SLUICE_BENCH_RESTORE_EVENTS=4000000", [
            Row("restore_events_per_s", "restore from a backup of 4 million events", MILLION),
        ]),
    ]),
    Section("CPU time with all jobs", """
        Three nodes with an archive and an Iceberg table get 2 million generated events. The time counts until all
        events are packed, archived and in the table.""", [
        Part("all_on", "background SLUICE_BENCH_ARGUMENTS=all_on SLUICE_BENCH_EVENTS=2000000", [
            Row("all_on_cpu_us", "CPU time of the busiest node for an event", US),
        ]),
    ]),
    Section("Disk IOPS and bandwidth", """
        These are the reads and writes of one node, including its background jobs and the journal of ext4, but without
        flush requests. The disk is a loop device in memory, so it never slows the node.""", [
        Part("disk", "disk SLUICE_BENCH_ARGUMENTS='1000 batches'", [
            *disk_load("1000", "1,000 single events/s"),
            *disk_load("batches", "100,000 events/s in batches of 170"),
        ]),
    ]),
    Section("Datagrams", """
        Each datagram has one quote, and reaches one worker over a veth pair. The sender's core also does the kernel's
        part of receiving, so a flood would measure the sender. For its **ceiling**, a stopped node therefore gets a
        backlog of 400,000 datagrams in an enlarged ring or socket, and is timed until it has stored them. That is a
        burst, without the kernel's part. The bare AF_XDP receiver only reads one byte of each frame in a full ring.

        CPU time is that of all of the node's threads, with the default [moderation](xdp.md#moderation).""", [
        Part("ceiling", "datagrams SLUICE_BENCH_ARGUMENTS=ceiling" + THREE_RUNS, [
            Row("ceiling_pps_afxdp", "the node's ceiling with XDP", DATAGRAMS),
            Row("ceiling_pps_socket", "the same with sockets", DATAGRAMS),
            Row("ceiling_pps_bare", "the same for the bare AF_XDP receiver", DATAGRAMS),
            Row("sender_limit_pps", "the sender's limit, in a flood to the bare receiver", DATAGRAMS),
        ]),
        Part("paced", f"datagrams SLUICE_BENCH_ARGUMENTS='paced {OLD_BUILD}' SLUICE_BENCH_BURST_S=1.5", [
            Row("paced_cpu_us_afxdp", "CPU time for a datagram at 100,000/s, with XDP", US),
            Row("paced_cpu_us_socket", "the same with sockets", US),
            Row("paced_subscriber_us_afxdp", "from the sender to a subscriber at 100,000/s with XDP, p50", US_AS_MS),
        ], tuple(f"release_{figure}_{path}" for figure in ("paced_cpu_ratio", "subscriber_rise_us", "paced_lost_rise")
                 for path in ("afxdp", "socket"))),
    ]),
    Section("Outages", """
        [Measured faults](../design/fault-measurements.md) has single runs of other faults, for each client.""", [
        Part("kill", "cluster SLUICE_BENCH_CLUSTER_ONLY=kill SLUICE_BENCH_CLUSTER_KILLS=5", [
            Row("leader_kill_gap_ms", "pause of receipts under load, when the leader of three is killed", MS_AS_S),
        ]),
        Part("spill", "outage SLUICE_BENCH_ARGUMENTS=25", [
            Row("outage_replay_events_per_s", "replay of the spill after the failover", EVENTS),
            Row("outage_kill_loss_s", "part of its feed that a node loses if it is killed while it spills", SECONDS),
        ]),
    ]),
    Section("A new node", """
        An empty node joins three others. Their log has a million events that came one at a time, and is packed.""", [
        Part("packed_voter", f"recovery SLUICE_BENCH_ARGUMENTS=packed_voter SLUICE_BENCH_RELEASE={OLD_BUILD}",
             [Row("packed_voter_s", "time until the new node votes", SECONDS)], ("release_packed_voter_time_ratio",)),
    ]),
    Section("Two regions", "Six nodes have a round trip of 60 ms between their regions.", [
        Part("regions", "regions SLUICE_BENCH_ARGUMENTS='latency line' SLUICE_BENCH_LATENCY_S=5", [
            Row("region_latency_us_p50", "receipt for `region` at 20,000 events/s, p50", US_AS_MS),
            Row("wan_bytes_per_payload_byte", "bytes to each standby, for a byte of mixed market data", RATIO),
        ]),
    ]),
    Section("Client libraries", """
        One producer builds trades, and sends them to one node without TLS, in a burst of about 1.5 s. Java and
        TypeScript call `send` for each event and `flush` once, and Python passes a generator of dicts. A consumer reads
        a backlog through a named subscription for up to a second, and commits each batch. All clients but libsluice
        decode the trades.""", [
        Part("clients", "clients SLUICE_BENCH_ARGUMENTS=producers" + THREE_RUNS,
             [Row(f"client_{name}", f"{words}, producer", EVENTS) for name, words in CLIENTS.items()]),
        Part("consumers", "clients SLUICE_BENCH_ARGUMENTS=consumers SLUICE_BENCH_BURST_S=0.7" + THREE_RUNS,
             [Row(f"client_{name}_consumer", f"{words}, consumer", EVENTS) for name, words in CLIENTS.items()]),
    ]),
    Section("HTTP", "Each request has a JSON Web Token, and the node has one worker.", [
        Part("http", "http SLUICE_BENCH_HTTP_ONLY=durable" + ONE_RUN, [
            Row("http_events_per_s_durable_sustained", "500 JSON lines a request, sustained", EVENTS),
            Row("http_events_per_s_single_sustained", "single events over 64 connections, sustained", EVENTS),
        ]),
    ]),
    Section("Files", """
        `sluice send` loads generated ticks of an earlier year into one node. DuckDB 2.0 loads the same files into
        tables on disk, and looks for no duplicates.""", [
        Part("files", "files SLUICE_BENCH_EVENTS=1000000 SLUICE_BENCH_ARGUMENTS=csv" + ONE_RUN, [
            Row("send_csv_events_per_s_sustained", "a million rows of Sluice's CSV in zstd, until the jobs catch up",
                MILLION),
        ]),
        Part("day", "files SLUICE_BENCH_ARGUMENTS=day" + THREE_RUNS, [
            Row("day_seconds", "a day's trades and then its quotes, from two CSV files", SECONDS),
            Row("day_cpu_ns", "the command's CPU time for a row", NS),
            Row("day_duckdb_ratio", "DuckDB's time over Sluice's", RATIO),
            Row("day_with_ids_duckdb_ratio", "the same with a column of ids", RATIO),
        ]),
        Part("many", "files SLUICE_BENCH_ARGUMENTS=many" + ONE_RUN, [
            Row("many_files_ratio", "the time for 500 files of one day, over that for 100", RATIO),
        ]),
    ]),
    Section("Queries beside DuckDB and Polars", """
        A node has 8 million trades and quotes of 2,000 symbols in sealed segments, and sends every row as Arrow over
        HTTP. DuckDB reads its own tables, Polars reads Parquet, and both keep their results in memory. A figure is
        DuckDB's best time of five over Sluice's, with 2 ms added to both, so above 1 Sluice is faster.""", [
        Part("questions", "questions SLUICE_BENCH_ARGUMENTS='--question ten'", [
            Row(ASKED % ("sealed", "mean_of_10"), "**geometric mean of ten questions**", RATIO),
            Row(ASKED % ("packed", "mean_of_10"), "the same from packs", RATIO),
            Row(ASKED % ("archived", "mean_of_10"), "the same from an archive cache of 1 GiB", RATIO),
            Row(ASKED % ("open", "mean_of_10"), "the same with 200,000 events in the open segment", RATIO),
            Row(ASKED % ("sealed", "polars_mean_of_10"), "the same for Polars in place of DuckDB", RATIO),
            *(Row(ASKED % ("sealed", name + "_ratio"), words, RATIO) for name, words in QUESTIONS.items()),
        ]),
        Part("symbols", BESIDE_DUCKDB % "--question ten --symbols 20000 --state sealed", [
            Row("questions_generated_20000_files_sealed_http_mean_of_10", "geometric mean with 20,000 symbols", RATIO),
        ]),
        Part("exports", BESIDE_DUCKDB % "--question parquet csv json --state packed", [
            Row(ASKED % ("packed", name.lower() + "_ratio"), "all trades from packs as " + name, RATIO)
            for name in ("Parquet", "CSV", "JSON")
        ]),
    ]),
    Section("Markouts", """
        The same node gets a table of executions with the question, and gives the mid at five offsets among its 6
        million quotes. The peers have that table already, and only the last quote of each symbol and time. A figure is
        the peer's best time over Sluice's.""", [
        Part("markouts", "questions SLUICE_BENCH_ARGUMENTS='--question markouts few_markouts --state sealed'", [
            Row(ASKED % ("sealed", f"{mark}{name}_ratio"), f"{words}, beside {peer}", RATIO)
            for name, words in (("markouts", "100,000 executions"), ("few_markouts", "2,000 executions in 20 symbols"))
            for mark, peer in (("", "DuckDB"), ("polars_", "Polars"))
        ]),
    ]),
    Section("SQL", """
        `client.sql` runs ten statements of an analyst on the same node, such as turnover, a time-weighted spread and
        volume by side. The same DuckDB runs them on its own tables. Below 1, `client.sql` is slower.""", [
        Part("sql", "sql", [
            Row("sql_mean_of_10", "DuckDB's time over that of `client.sql`, by the geometric mean", RATIO),
            Row("sql_rare_ms", "a statement about a rare symbol", MS),
            Row("sql_rare_by_hand_ms", "the same on a query that names the symbol", MS),
        ]),
    ]),
    Section("Your own messages", """
        One node gets 2 million executions with a schema of 12 fields, and another as many trades of the same size. A
        figure is the executions' time over the trades', so below 1 the executions are faster.""", [
        Part("schemas", "schemas", [
            Row("schemas_ingest_ratio", "CPU time to store them", RATIO),
            Row("schemas_count_ratio", "a count with a filter on one number", RATIO),
            Row("schemas_filter_ratio", "the same filter, with four columns as Arrow", RATIO),
            Row("schemas_nested_ratio", "a count with a filter on a number in a nested message", RATIO),
            *(Row("schemas_%s_ratio" % name.lower(), "time, symbol and two numbers as " + name, RATIO)
              for name in ("Arrow", "Parquet", "CSV", "JSON")),
            Row("schemas_time_ratio", "time, symbol, a number and a Timestamp as Arrow", RATIO),
            Row("schemas_four_ratio", "two texts and two numbers as Arrow", RATIO),
            Row("schemas_whole_ratio", "all columns as Arrow", RATIO),
            Row("schemas_whole_json_ratio", "whole events as JSON", RATIO),
        ]),
    ]),
    Section("Small queries", """
        The queries use an open connection, and a log in the page cache. It has trades of one day in 200
        symbols, with UUIDs as ids. Times are medians of many queries.""", [
        Part("query", "query SLUICE_BENCH_EVENTS=3000000", [
            Row("query_symbol_1000_ms_p50", "1,000 events of a symbol", MS),
            Row("query_bars_ms_p50", "one-minute bars of a symbol's day", MS),
            Row("seal_ns_per_event", "CPU time to index an event", NS),
        ]),
    ]),
    Section("The market at a moment", "A node with 2 million events of 10,000 symbols answers over HTTP.", [
        Part("market", "market SLUICE_BENCH_ARGUMENTS=latest SLUICE_BENCH_PACK=0", [
            Row("latest_first_ms", "the first `/latest`, as Arrow", MS),
            Row("latest_ms_p50", "the next, after 1,000 new events", MS),
        ]),
    ]),
    Section("Coverage", """
        A node has a year of 2,000 symbols. Each has ten trades a day, in minutes of their own. The work grows with the
        minutes in which a symbol has events.""", [
        Part("covered", "covered", [
            Row("coverage_check", "`sluice coverage`, summed up by source", MS),
            Row("coverage_rows", "the same with a row for each symbol and day, as CSV", MS),
        ]),
    ]),
    Section("Books over time", """
        A query gives ten levels for each second of an hour, as Arrow. A figure is its time over that of the single book
        at the hour's end, which replays the same changes. Neither finds a cached state.""", [
        Part("book_hour", "market SLUICE_BENCH_ARGUMENTS='book_hour book_busy_hour' SLUICE_BENCH_PACK=0", [
            Row("book_hour_by_replay_ratio", "36,000 changes of ten levels", RATIO),
            Row("book_busy_hour_by_replay_ratio", "a million changes of one level", RATIO),
        ]),
    ]),
    Section("Quotes from books", """
        A node has the books of 1,000 symbols, and half as many trades. A figure is the CPU time of a query for
        a million book events over that for 100,000. The updates follow one snapshot of each book.""", [
        Part("book_quotes", "market SLUICE_BENCH_ARGUMENTS='snapshots updates'", [
            Row(f"{feed}_{query}_ten_times_ratio", f"{feed}: {query}", RATIO)
            for feed in ("snapshots", "updates") for query in ("join", "markouts", "latest", "bars")
        ]),
    ]),
    Section("Bars that follow", """
        A node has 2 million trades of 100 symbols. One client [follows](../read/follow.md) the minute bars of all
        symbols over HTTP. The time runs from a single trade's receipt until that client has it in its bar.""", [
        Part("follow", "follow", [
            Row("follow_bar_ms_p50", "beside 20,000 other trades a second, p50", MS),
            Row("follow_bar_ms_p99", "the same, p99", MS),
            Row("follow_bar_ms_p50_quiet", "without other trades, p50", MS),
        ]),
    ]),
    Section("Packs", """
        The ticks are generated, with 1,000 symbols, and come in full blocks. The size leaves out a pack's filter of
        keys, counts and bars, which stay on the node.""", [
        Part("pack", "pack", [
            Row("pack_bytes_generated_bulk", "an event in a pack", BYTES),
            Row("unpack_per_s_generated_bulk", "unpacking and checking, by CPU time", MILLION),
        ]),
    ]),
    Section("The table", "The events are those of `sluice send --generate`.", [
        Part("table", "table SLUICE_BENCH_ARGUMENTS=generated", [
            Row("table_events_per_s_generated", "writing the [table](../read/table.md), by its thread's CPU time",
                EVENTS),
            Row("table_bytes_generated", "an event in the table", BYTES),
        ]),
    ]),
    Section("Proofs", "A node is offered 500,000 events a second.", [
        Part("tree", "tree" + ONE_RUN, [
            Row("tree_ns_per_event", "CPU time of the [Merkle tree](../operate/proofs.md) for an event", NS),
        ]),
    ]),
    Section("Rules", """
        The webhook and the functions are local, and answer at once, so real ones will set a lower limit.""", [
        Part("rules", "rules SLUICE_BENCH_RULES_ONLY=deliver", [
            Row("rule_deliver_events_per_s_http", "delivery to a webhook in batches", EVENTS),
        ]),
        Part("flows", "flows SLUICE_BENCH_ARGUMENTS=rate", [
            Row("flow_executions_per_s", "a [flow](../rules/flows.md) with three calls",
                Unit("executions/s", 1, "executions/s")),
        ]),
    ]),
]

# These parts have no rows. They only compare this build with the last release.
COMPARISONS = [
    *(Part("release_" + name, RELEASE + name + THREE_RUNS, [],
           tuple(f"release_{name}_{figure}_ratio" for figure in ("burst", "sustained", "busiest_cpu", "memory")))
      for name in ("cluster", "cluster_single")),
    Part("release_backlog", RELEASE + "backlog" + ONE_RUN, [], ("release_backlog_s_old", "release_backlog_s_new")),
    Part("release_all_on", f"background SLUICE_BENCH_ARGUMENTS={OLD_BUILD} SLUICE_BENCH_RELEASE_ONLY=all_on "
         "SLUICE_BENCH_EVENTS=2000000", [], ("release_all_on_busiest_ratio", "release_all_on_cpu_ratio")),
    *(Part("release_" + name, RELEASE + name, [],
           tuple(f"release_{name}_{quantile}_ratio" for quantile in ("p50", "p99", "second_p99")))
      for name in ("latency_batches", "latency")),
    Part("recovery", f"recovery SLUICE_BENCH_ARGUMENTS='restore voter' SLUICE_BENCH_RELEASE={OLD_BUILD}", [],
         (*(f"release_restore_{mode}_speed_ratio" for mode in ("default", "unchecked", "verify", "at", "drill")),
          "release_new_voter_bytes_ratio", "release_new_voter_time_ratio")),
    *(Part(name, RELEASE + name, [], (f"release_{name}_p99_ratio", f"release_{name}_p50_rise_us"))
      for name in ("throttled_batches", "throttled")),
    Part("burst_query", RELEASE + "query", [], ("release_query_ratio", "release_repeated_query_ratio")),
]

END = """
## Measure your machine

As root, `make bench-page` measures all parts, and compares the build with the last release.
[report.py](../../tests/bench/report.py) then writes this page. `make bench-page PARTS='lone curve'` measures only those
parts. The command downloads the newest NATS that Debian has into `build/nats/bin`, and leaves the system's packages
alone. On another system, put `nats-server` 2.15 or later there, because earlier versions sync every message by itself.
There are [many more benchmarks](../design/testing.md#benchmarks).

## Known limits

- Sustained throughput comes from a load into an empty log. It includes the merges that this load causes, but the dedupe
  index makes its larger merges only later. A load of hours [costs more](../operate/sizing.md). On the other hand, a
  core may be idle while the last job catches up.
- Each event is hashed with SHA-256 by a worker, and again for the Merkle tree. A CPU without SHA instructions
  takes several times as long for that, and ingest is slower.
- On a virtual machine, steal time lowers throughput, and `make bench` warns above 5 %. A host that throttles it also
  causes latency spikes at multiples of 100 ms, because disk requests count against its quota for each such period.
  That hits single events much more than batches. The bench `steady` shows whether a machine stalls like this.
  On such a host, `pipeline.group_commit_us: 1700` can shorten the slowest receipts, and raises the median.
- The first query of the open segment, or of a pack of release 0.8, has to
  [make its columns](../design/columns.md#known-limits).
- DuckDB is faster at filters that select few trades, and at bars of archived trades.
  `tests/bench/questions.py` also has options for many symbols, real ticks, the command and Python.
- Late events cost more CPU time as the archive grows: `tests/bench/archive.py growth` shows how much.
- An event that comes again in another encoding is compared with the stored one, for which a block or a chunk is read.
  That is far slower in random order than in that of the log. When the queue is full, events are refused as OVERLOADED.
"""

PARTS = {part.name: part for parts in (*(section.parts for section in SECTIONS), COMPARISONS) for part in parts}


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
    """Each note once. Notes that differ only in their numbers would contradict each other, so they name their parts."""
    notes = [(name, note) for name in names for note in results[name].notes]

    def has_rival(note: str) -> bool:
        return any(other != note and re.sub(r"[\d.,]", "", other) == re.sub(r"[\d.,]", "", note) for _, other in notes)

    return " ".join(dict.fromkeys(f"Part `{name}`: {note}" if has_rival(note) else note for name, note in notes))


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
        rows = [row for name in names for row in rows_of(PARTS[name], results[name], machines)]
        if rows:
            blocks += ["## " + section.title, paragraphs(section.text + " " + notes_of(names, results)),
                       table(["figure", "measured", "bare writer", "runs", "part"], rows)]
        if CURVE.name in names:
            blocks.append(f"![{PLOT_WORDS}]({PLOT_FILE})")
    return "\n\n".join(filter(None, blocks)) + "\n" + END


def verdicts(figures: dict[str, Figure]) -> str:
    """A sentence for each measured comparison with NATS, whichever is faster."""
    sentences = []
    for name, how in ((OVER_SAME_JOB, "does the same job, with a message and an id for each event"),
                      (OVER_OPAQUE, "stores each batch as one opaque message, without deduplication")):
        if name in figures:
            ratio = figures[name].median
            verdict = "faster" if ratio >= 1.05 else "slower" if ratio <= 0.95 else "about as fast"
            sentences.append(f"If NATS {how}, Sluice is {verdict}: it sustains {digits(ratio)} times the throughput.")
    return " ".join(sentences)


def headlines(results: Results) -> list[str]:
    """The paragraphs of the README."""
    def median(part: str, name: str) -> str:
        return shown(results[part].figures[name]._replace(runs=1), units_of(PARTS[part])[name])

    machines = machines_of([name for name in ("nats_batch", "curve", "kill") if name in results], results)
    receipts = ""
    if CURVE.name in results and "curve_3_p99_20000" in results[CURVE.name].figures:
        receipts = f"""At 20,000 events/s, a receipt takes {median("curve", "curve_3_p50_20000")} at the median and
            {median("curve", "curve_3_p99_20000")} at p99."""
    own = f"""Three nodes sustain {median("nats_batch", BATCHES[0].sustained)}, in batches of 200 events of 128 bytes.
        That includes indexing and the Merkle tree, but leaves out packs, the archive and the table. {receipts}
        Killing the leader pauses receipts for {median("kill", "leader_kill_gap_ms")}. The producer and all nodes share
        {", or for some figures ".join(machines)}."""
    rival = f"NATS JetStream gets the same load, at equal durability. {verdicts(results['nats_batch'].figures)}"
    blocks = [paragraphs(own), paragraphs(rival)]
    if "questions" in results:
        worst = min(results["questions"].figures[ASKED % ("sealed", name + "_ratio")].median for name in QUESTIONS)
        blocks.append(paragraphs(f"""For ten questions of an analyst about 8 million events of 2,000 symbols,
            DuckDB takes {median("questions", ASKED % ("sealed", "mean_of_10"))} times as long as Sluice, by the
            geometric mean. For Sluice's worst question, that ratio is {worst:.2g}."""))
    return blocks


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
        for quantile in "p50", "p99":
            prefix = f"curve_{nodes}_{quantile}_"
            points = [(float(name.removeprefix(prefix)), figure.median / 1000)
                      for name, figure in figures.items() if name.startswith(prefix)]
            if points:
                lines.append(plot.Line(f"{words}, {quantile}", colour, quantile != "p50", points))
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
    parser.add_argument("--timeout", type=float, default=1800, metavar="SECONDS", help="for each part (default 1800)")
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
