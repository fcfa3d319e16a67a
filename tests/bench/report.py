#!/usr/bin/python3
"""report.py - writes docs/performance.md, and the section Speed of README.md, from one run of the benches.

    report.py FILE...           from files with the standard output of `make bench`
    report.py --run [PART...]   runs the parts that the page needs, or only those named, and then writes it

--run saves the output of each part in build/bench-page as the part ends, so a single one can be repeated. Nothing is
written, and the exit code is 1, if a figure is missing or has another unit, or if the files are of several machines.
"""
import argparse
import os
import re
import subprocess
import sys
import textwrap
import time
from pathlib import Path
from typing import NamedTuple


class Unit(NamedTuple):
    printed: str  # by the bench
    scale: float
    shown: str


class Section(NamedTuple):
    title: str
    parts: str
    text: str
    rows: list[tuple[str, str, Unit]]  # the figure's name, its words, and its unit


class Unusable(Exception):
    """The output cannot make a page."""


Figures = dict[str, tuple[float, str]]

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

# What keeps a part to the figures of the page, and the whole run to about 30 minutes on two cores.
SETTINGS = {
    "cluster": {"SLUICE_BENCH_CLUSTER_ONLY": "rate latency kill", "SLUICE_BENCH_CLUSTER_S": "5"},
    "subscribe": {"SLUICE_BENCH_SUBSCRIBE_ONLY": "readers"},
    "market": {"SLUICE_BENCH_ARGUMENTS": "latest book"},
    "archive": {"SLUICE_BENCH_ARGUMENTS": "replay"},
    "netns": {"SLUICE_BENCH_NETNS_ONLY": "loss-free cpu"},
}

BEGINNING = """
All figures are from one run on {machine}. The producer and all nodes share these cores and one disk. Events are trades
of 128 bytes, sent in batches over TCP, unless a section says otherwise. Times of queries are medians.

`make bench-page` repeats the run in about 30 minutes, as root, and lets [report.py](../tests/bench/report.py) write
this page. `make bench` prints [more figures](#further-measurements), as lines `bench NAME VALUE UNIT`.
`SLUICE_BENCHES=node make bench` runs one part, and `SLUICE_BENCH_DIR` says where the logs go (default `/tmp`).
"""

SECTIONS = [
    Section("One node", "node restore", "A durable event has its receipt, and has passed duplicate detection.", [
        ("log_events_per_s_durable", "durable events", MILLION),
        ("receipt_latency_us_p50", "receipt at 20,000 events/s, p50", US_AS_MS),
        ("receipt_latency_us_p99", "the same, p99", US_AS_MS),
        ("log_bytes_per_payload_byte", "bytes of log for a byte of events", RATIO),
        ("start_s_per_gb", "start after `kill -9`, for each GB of log", Unit("s", 1, "s")),
        ("backup_mb_per_s", "backup of a running node", Unit("MB/s", 1, "MB/s")),
        ("restore_events_per_s", "restore", MILLION),
    ]),
    Section("Three nodes", "cluster", "Two of them have an event on disk. A rate is that of five seconds.", [
        ("replicated_events_per_s_3", "durable events", MILLION),
        ("replicated_events_per_s_3_tls", "the same with TLS between the nodes", MILLION),
        ("replicated_latency_us_p50", "receipt at 20,000 events/s, p50", US_AS_MS),
        ("replicated_latency_us_p99", "the same, p99", US_AS_MS),
        ("leader_kill_gap_ms_median", "pause when the leader is killed", MS_AS_S),
    ]),
    Section("Two regions", "regions", "Six nodes have a round trip of 60 ms between their regions.", [
        ("replicated_events_per_s_6", "events with receipts for `quorum`", MILLION),
        ("region_latency_us_p50", "receipt for `region` at 20,000 events/s, p50", US_AS_MS),
        ("region_latency_us_p99", "the same, p99", US_AS_MS),
        ("wan_bytes_per_payload_byte", "bytes to each standby, for a byte of mixed market data", RATIO),
        ("switchover_pause_ms", "pause during a switchover", MS_AS_S),
        ("failover_ms", "from a failover's command to the next receipt", MS_AS_S),
    ]),
    Section("HTTP", "http", "Each request has a JSON Web Token, and the node has one worker.", [
        ("http_events_per_s_durable", "durable events, 500 JSON lines a request", MILLION),
        ("http_open_ratio", "[`open`](mappings.md#open) without ids and times, relative to that", Unit("x", 1, "")),
        ("http_requests_per_s", "single durable events, over 64 connections", Unit("requests/s", 1, "requests/s")),
    ]),
    Section("Datagrams", "xdp netns pause", """
        Each has one event, and comes over a veth pair. The sender's core also does the kernel's part of receiving, and
        can limit the rates. Pauses are tried in steps.""", [
        ("ingest_loss_free_pps_afxdp", "highest durable rate without loss, with XDP", DATAGRAMS),
        ("ingest_loss_free_pps_socket", "the same with sockets", DATAGRAMS),
        ("cpu_us_per_datagram_afxdp", "processor time at 100,000/s, with XDP", US),
        ("cpu_us_per_datagram_socket", "the same with sockets", US),
        ("xdp_ns_above_empty_drop", "a drop in the driver, above an empty program", NS),
        ("pause_ms_worker_afxdp", "pause of the process without loss at 500,000/s, with XDP", MS),
        ("pause_ms_disk_afxdp", "the same for the disk", MS),
    ]),
    Section("Files", "files", """
        `sluice send` loads 5 million generated ticks of an earlier year from a file that zstd has compressed, until
        the last one is durable.""", [
        ("send_csv_events_per_s", "Sluice's CSV", MILLION),
        ("send_json_events_per_s", "JSON lines", MILLION),
        ("send_vendor_csv_events_per_s", "Binance's CSV of trades", MILLION),
        ("send_late_events_per_s", "Sluice's CSV as [late events](files.md#backfill)", MILLION),
    ]),
    Section("Live feeds", "collect itch", """
        [`sluice collect`](collect.md) reads Binance's trades from a WebSocket on loopback. ITCH has a million made-up
        open orders.""", [
        ("websocket_rate", "durable trades", MILLION),
        ("websocket_rate_ratio", "the same, relative to `sluice send` of these lines", RATIO),
        ("websocket_p99", "from a message to its receipt at 1,000/s, p99", US_AS_MS),
        ("websocket_p99_ratio", "the same, relative to a producer's receipt", RATIO),
        ("itch_ns_per_message", "processor time to decode a message of ITCH and keep its book", NS),
    ]),
    Section("Queries", "query subscribe", """
        The queries use an open connection, and a log in the page cache. It has 10 million trades of one day in 200
        symbols, with UUIDs as ids.""", [
        ("query_id_ms_p50", "an event by its ingestion id", MS),
        ("query_symbol_1000_ms_p50", "1,000 events of a symbol", MS),
        ("query_by_symbol_ms_p50", "the count of each symbol", MS),
        ("query_bars_ms_p50", "one-minute bars of a symbol's day", MS),
        ("scan_events_per_s", "read every event, by processor time", MILLION),
        ("seal_ns_per_event", "processor time to index an event", NS),
        ("subscribe_events_per_s", "one subscription", MILLION),
    ]),
    Section("The market at a moment", "market", """
        A node answers over HTTP. It has 2 million events of 10,000 symbols, or a book with 864,000 changes.""", [
        ("latest_first_ms", "the first `/latest`, as Arrow", MS),
        ("latest_ms_p50", "the next, after 1,000 new events", MS),
        ("book_first_ms", "the first `/book`", MS),
        ("book_ms_p50", "the next, at a random moment", MS),
    ]),
    Section("Packs", "pack packed archive", """
        The ticks are generated, with 1,000 symbols. Times are processor times, except for the replay, whose S3 server
        is on loopback. A pack also has the bytes that stay on the node. These are a filter of keys, and counts and
        bars, which grow with the minutes in which each symbol trades.""", [
        ("pack_bytes_generated_500", "an event in a pack, sent singly at 500/s", BYTES),
        ("pack_bytes_generated_bulk", "the same in full blocks", BYTES),
        ("pack_per_s_generated_bulk", "packing full blocks", MILLION),
        ("unpack_per_s_generated_bulk", "unpacking and checking them", MILLION),
        ("archived_node_bytes_busy", "left on a node of an archived event, at 20,000/s", BYTES),
        ("archived_node_bytes_quiet", "the same at 5 million a day", BYTES),
        ("packed_symbol_1000_first_ms_p50_busy", "1,000 events of a symbol from a local pack, uncached", MS),
        ("packed_bars_first_ms_p50_quiet", "one-minute bars of a symbol's archived day, uncached", MS),
        ("archive_replay_events_per_s", "replay from the bucket, uncached", MILLION),
    ]),
    Section("The table", "table", """
        Rates are by the processor time of the writer's thread, for the events of `sluice send --generate`.""", [
        ("table_events_per_s_generated", "writing the [table](table.md)", EVENTS),
        ("table_bytes_generated", "an event in it", BYTES),
        ("table_events_per_s_history", "writing a history of 4,000 days with 200 rows each", EVENTS),
    ]),
    Section("Proofs", "tree", """
        A node is offered 500,000 events a second. One without processor time to spare is slowed by the tree.""", [
        ("tree_ingest_ratio", "events stored with the [Merkle tree](audit.md#proofs), relative to without", RATIO),
        ("tree_ns_per_event", "processor time of its thread for an event", NS),
        ("tree_proof_ms", "`sluice audit prove` among 2 million events", MS),
        ("tree_large_proof_bytes", "a proof among 100 million made-up leaves, with two signatures", BYTES),
    ]),
    Section("Rules", "rule_match rules flows", """
        The webhook and the functions are local, and answer at once, so real ones will set a lower limit.""", [
        ("rule_match_ns_1000", "match an event with 1,000 rules", NS),
        ("rules_kept_ratio_all", "full-speed ingest with 100 rules, relative to none", RATIO),
        ("rule_deliver_events_per_s_http", "deliver to a webhook in batches", EVENTS),
        ("rule_deliver_events_per_s_http_single", "the same one by one", EVENTS),
        ("rule_latency_us_p50", "from the receipt to the webhook, p50", US_AS_MS),
        ("flow_executions_per_s", "a [flow](flows.md) with three calls", Unit("executions/s", 1, "executions/s")),
    ]),
]

END = """
## Further measurements

Each file in [tests/bench/](../tests/bench) describes its figures and settings.

- `make bench` has further parts, such as `replay`, `export`, `dedupe`, and `dataframes` for Python, which needs pandas
  and pyarrow. `SLUICE_TICKS=FILE` adds figures for a CSV file of real ticks.
- `make bench-release` compares this build with the last release, or with `RELEASE=COMMIT`.
- `make bench-peers` installs NATS, etcd, Valkey and databases, and gives them the same load and queries. `make bench`
  compares with rsyslog and xdp-tools if they are installed.
- `tests/bench/feeds.py` measures multicast feeds, as root.

## Known limits

- Each event is hashed with SHA-256 by a worker, and again for the Merkle tree. A processor without SHA instructions
  takes several times as long for that, and ingest is slower.
- On a virtual machine, steal time lowers all rates, and `make bench` warns above 5 %. A host that throttles it also
  causes latency spikes at multiples of 100 ms, because disk requests count against its quota for each such period.
  That hits single events much more than batches. The part `steady` shows whether a machine stalls like this.
- One thread makes an answer. Packed events come more slowly, although the [pool](jobs.md#the-pool) helps to unpack
  them. A rare symbol takes longest, because all events between its own are unpacked.
- Late events cost more processor time as the archive grows: `tests/bench/archive.py growth` shows how much.
- An event that comes again in another encoding is compared with the stored one, for which a whole block is read. That
  is far slower in random order than in that of the log. When the queue is full, events are refused as OVERLOADED.
"""

HEADLINES = [
    ("log_events_per_s_durable", "one node, durable", MILLION),
    ("replicated_events_per_s_3", "three nodes, durable on two of them", MILLION),
    ("replicated_latency_us_p50", "receipt from three nodes, p50", US_AS_MS),
    ("replicated_latency_us_p99", "the same, p99", US_AS_MS),
    ("region_latency_us_p50", "receipt from two regions 60 ms apart, p50", US_AS_MS),
    ("leader_kill_gap_ms_median", "pause when the leader is killed", MS_AS_S),
]

PARTS = [part for section in SECTIONS for part in section.parts.split()]
ROWS = [row for section in SECTIONS for row in section.rows] + HEADLINES


def read(files: list[Path]) -> tuple[str, Figures]:
    """The machine in words, and the figures. Of two with one name, the later one counts."""
    lines = [line for file in files for line in file.read_text(encoding="utf-8").splitlines()]
    machines = sorted({line for line in lines if line.startswith("machine ")})
    if len(machines) != 1:
        raise Unusable("\n".join(["the output has to name one machine, and names %d" % len(machines), *machines]))
    found = re.fullmatch(r"machine (\d+) cores, (.+), kernel (\d+\.\d+)\S*, (\S+) on .*", machines[0])
    if not found:
        raise Unusable("this line cannot be read: " + machines[0])
    matches = (re.fullmatch(r"bench (\S+) (-?\d+(?:\.\d+)?) (\S+)", line) for line in lines)
    figures = {m[1]: (float(m[2]), m[3]) for m in matches if m}
    faults = {"%s is missing" % name if name not in figures else
              "%s is in %s, and not in %s" % (name, figures[name][1], unit.printed)
              for name, _, unit in ROWS if name not in figures or figures[name][1] != unit.printed}
    if faults:
        raise Unusable("\n".join(sorted(faults)))
    return "%s cores (%s) with Linux %s and %s" % found.groups(), figures


def shown(value: float, unit: Unit) -> str:
    """With at most three significant digits, because a second run changes the rest."""
    rounded = float("%.3g" % (value * unit.scale))
    digits = "{:,f}".format(rounded).rstrip("0").rstrip(".")
    return (digits + " " + unit.shown).strip()


def paragraphs(text: str) -> str:
    return "\n\n".join(textwrap.fill(" ".join(part.split()), 120, break_long_words=False, break_on_hyphens=False)
                       for part in text.strip().split("\n\n"))


def page(machine: str, figures: Figures) -> str:
    blocks = ["# Performance", paragraphs(BEGINNING.format(machine=machine))]
    for section in SECTIONS:
        parts = ", ".join("`%s`" % part for part in section.parts.split())
        rows = ["| %s | %s | `%s` |" % (words, shown(figures[name][0], unit), name)
                for name, words, unit in section.rows]
        blocks += ["## " + section.title, paragraphs(section.text),
                   "\n".join(["| figure | measured | name in %s |" % parts, "|---|---|---|", *rows])]
    return "\n\n".join(blocks) + "\n" + END


def readme(old: str, machine: str, figures: Figures) -> str:
    """The README with another table in its section Speed, and another sentence before that."""
    rows = "".join("| %s | %s |\n" % (words, shown(figures[name][0], unit)) for name, words, unit in HEADLINES)
    sentence = paragraphs("The producer and all nodes share %s. Events have 128 bytes." % machine)
    new, count = re.subn(r"^## Speed\n\n(?:[^|#\n].*\n)+\n(?:\|.*\n)+",
                         lambda _: "## Speed\n\n%s\n\n| | |\n|---|---|\n%s" % (sentence, rows), old, flags=re.M)
    if count != 1:
        raise Unusable("README.md has no section Speed that begins with a paragraph and a table")
    return new


def run(root: Path, parts: list[str]) -> list[Path]:
    """Runs these parts, and returns the saved output of all. A part that fails has none, whatever it has printed."""
    saved = root / "build/bench-page"
    saved.mkdir(parents=True, exist_ok=True)
    files = {part: saved / (part + ".txt") for part in PARTS}
    for part in parts:
        files[part].unlink(missing_ok=True)
    for part in parts:
        begun = time.monotonic()
        done = subprocess.run([root / "tests/bench/run.sh"], stdout=subprocess.PIPE, check=False, env={
            **os.environ, **SETTINGS.get(part, {}), "SLUICE_BENCHES": part, "SLUICE_BENCH_TARGETS": "no"})
        if done.returncode == 0:
            files[part].write_bytes(done.stdout)
        print("%s %s after %.0f s" % (part, "FAILED" if done.returncode else "is saved", time.monotonic() - begun),
              flush=True)
    if lacking := [part for part in PARTS if not files[part].exists()]:
        raise Unusable("some parts have no output: make bench-page PARTS='%s'" % " ".join(lacking))
    return list(files.values())


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--run", action="store_true", help="run the parts first")
    parser.add_argument("--root", type=Path, default=Path(__file__).resolve().parents[2], help="the source tree")
    parser.add_argument("names", nargs="*", metavar="FILE|PART")
    args = parser.parse_args()
    if args.run and not set(args.names) <= set(PARTS):
        parser.error("the parts are " + " ".join(PARTS))
    try:
        machine, figures = read(run(args.root, args.names or PARTS) if args.run else [Path(n) for n in args.names])
        front = readme((args.root / "README.md").read_text(encoding="utf-8"), machine, figures)
        (args.root / "docs/performance.md").write_text(page(machine, figures), encoding="utf-8")
        (args.root / "README.md").write_text(front, encoding="utf-8")
    except (Unusable, OSError) as why:
        sys.exit("report.py: %s" % why)


if __name__ == "__main__":
    main()
