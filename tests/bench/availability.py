#!/usr/bin/python3
"""availability.py - injects faults into six nodes, and writes docs/design/fault-measurements.md. As root.

It needs `make all build/release/wan build/release/bench/bench_tool`.
Each row has a process and a cluster of its own, whose messages are saved in
build/bench-page. The tables are made from tests/bench/availability.json, in which a run replaces only its own rows.
A row that fails keeps its earlier figures, and the exit code is 1. A missed target is reported, and is no failure.
"""
import argparse
import json
import os
import re
import subprocess
import sys
import textwrap
from pathlib import Path

sys.dont_write_bytecode = True
here = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [os.path.join(here, "..", folder) for folder in ("netns", "e2e/rigs", "e2e/edge")]

from availability_run import ROLES, ROWS, Result, measure, measure_datagrams
from lab import why_impossible
from outage import measure_outage
from sluice_node import BIN, ROOT, WORK, at_end, nodes

PAGE, FIGURES = Path(ROOT, "docs/design/fault-measurements.md"), Path(here, "availability.json")
LOGS = Path(ROOT, "build/bench-page")
NAMES = [*ROWS, "datagrams", "outage"]
KINDS = {"udp": "plain UDP", "udp_receipts": "UDP with receipts", "tcp": "TCP", "tcp_region": "TCP, `region`",
         "http": "HTTP", "subscription": "subscription", "rule": "rule"}

Results = dict[str, Result]


# --- the page ---

def table(head: list[str], rows: list[list[str]]) -> str:
    lines = ["| " + " | ".join(cells) + " |" for cells in [head, *rows]]
    return "\n".join([lines[0], "|---" * len(head) + "|", *lines[1:]])


def clients_of(kind: str) -> list[str]:
    return [kind] if kind == "rule" else ["healthy_" + kind, "affected_" + kind]


def pause(result: Result, client: str) -> str:
    if client not in result["pause_s"]:
        return "lost"
    seconds = result["pause_s"][client]
    return "waits" if seconds is None else f"{seconds:.1f}"


def pauses(results: Results) -> str:
    return table(["fault", *KINDS.values()], [
        [row.words, *(" / ".join(pause(results[name], client) for client in clients_of(kind)) for kind in KINDS)]
        for name, row in ROWS.items() if name in results])


def counted(counts: dict[str, int]) -> str:
    return "; ".join(f"{words}: " + " / ".join(str(counts.get(client, 0)) for client in clients_of(kind))
                     for kind, words in KINDS.items() if counts.keys() & clients_of(kind)) or "0"


def operator(result: Result) -> str:
    steps = [f"`{command}`" for command in result["commands"]]
    waiting = {client for client, seconds in result["pause_s"].items() if seconds is None}
    if waiting - {"affected_udp"}:
        steps.append("repair")
    if steps:
        return "yes: " + ", ".join(steps)
    return "only for plain UDP" if result["pause_s"].get("affected_udp") is None else "no"


def losses(results: Results) -> str:
    return table(["fault", "events sent", "lost", "doubled", "election", "operator needed", "row"], [
        [row.words, f"{r['sent']:,}", counted(r["lost"]), counted(r["doubled"]), "yes" if r["election"] else "no",
         operator(r), f"`{name}`"] for name, row in ROWS.items() if (r := results.get(name))])


def targets(results: Results) -> str:
    rows = []

    def add(words: str, limit_s: int, figures: list[float | None]) -> None:
        if None in figures:
            rows.append([words, f"{limit_s} s", "not while the fault lasted", "**missed**"])
        elif figures:
            worst = max(seconds or 0 for seconds in figures)
            rows.append([words, f"{limit_s} s", f"{worst:.1f} s", "met" if worst <= limit_s else "**missed**"])

    def pauses_of(names: list[str], *clients: str) -> list[float | None]:
        return [results[name]["pause_s"][client] for name in names if name in results for client in clients]

    add("The leader's disk hangs: until TCP and HTTP receipts resume at a healthy node", 5,
        pauses_of(["hung-leader"], "healthy_tcp", "healthy_http"))
    if r := results.get("slow-leader"):
        add("The leader's disk takes 200 ms: until ten receipts in a row take less than 100 ms", 30,
            [r["normal_after_s"]])
    add("A consumer's node vanishes: until the consumer reads from another node", 12,
        pauses_of(["vanished-" + role for role in ROLES], "affected_subscription"))
    add("A consumer's machine vanishes: until its replacement reads", 40,
        pauses_of(["consumer"], "affected_subscription"))
    if r := results.get("datagrams"):
        rows.append([f"{r['sent']:,} datagrams without ids reach a standby before a failover (row `datagrams`)",
                     "each stored once", f"{r['lost']:,} lost, {r['doubled']:,} doubled",
                     "**missed**" if r["lost"] or r["doubled"] else "met"])
    if r := results.get("outage"):
        rows.append([f"{r['rate']:,} datagrams a second reach a standby for {r['seconds']} s without a leader, and it "
                     "is restarted once (row `outage`)", "each that it received stored once",
                     f"{r['received']:,} received, {r['lost']:,} lost, {r['doubled']:,} doubled",
                     "**missed**" if r["lost"] or r["doubled"] else "met"])
    return table(["fault", "target", "measured", "result"], rows)


def conditions(results: Results) -> str:
    results = {name: r for name, r in results.items() if name in ROWS}  # the page has only these rows
    paragraphs = []
    for text in dict.fromkeys(r["conditions"] for r in results.values()):
        busy = {f"`{name}`": r["busy_percent"] for name, r in results.items() if r["conditions"] == text}
        which = "All rows" if len(busy) == len(results) else ", ".join(busy)
        share = " to ".join(map(str, sorted({min(busy.values()), max(busy.values())})))
        paragraphs.append(textwrap.fill(f"{which} ran on {text} The CPUs were {share} % busy.", 120,
                                        break_on_hyphens=False))
    return "\n\n".join(paragraphs)


def save(new: Results) -> Results:
    merged = {**(json.loads(FIGURES.read_text(encoding="utf-8")) if FIGURES.exists() else {}), **new}
    results = {name: merged[name] for name in NAMES if name in merged}
    FIGURES.write_text("{\n" + ",\n".join(f'"{name}": {json.dumps(r)}' for name, r in results.items()) + "\n}\n",
                       encoding="utf-8")
    text = PAGE.read_text(encoding="utf-8")
    for part in pauses, losses, conditions:
        begin, end = f"<!-- availability.py: {part.__name__} -->\n", "<!-- end -->\n"
        before, rest = text.split(begin)
        text = f"{before}{begin}\n{part(results)}\n\n{rest[rest.index(end):]}"
    PAGE.write_text(text, encoding="utf-8")
    return results


# --- runs ---

def machine() -> str:
    model = re.search(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text(encoding="utf-8"))
    kernel = ".".join(os.uname().release.split(".")[:2])
    file_system = subprocess.check_output(["df", "--output=fstype", WORK], text=True).split()[-1]
    return (f"{len(os.sched_getaffinity(0))} cores ({model[1] if model else os.uname().machine}) "
            f"with Linux {kernel} and {file_system}")


def cpu_ticks() -> tuple[int, int]:
    """The total and the idle time of all CPUs."""
    ticks = [int(n) for n in Path("/proc/stat").read_text(encoding="ascii").split()[1:9]]
    return sum(ticks), ticks[3] + ticks[4]


def child(name: str) -> None:
    """Prints an empty line when the cluster has started, waits for the end of stdin, and prints the result."""
    def barrier() -> None:
        print(flush=True)
        sys.stdin.read()

    try:
        if name == "outage":
            print(json.dumps(measure_outage(barrier=barrier)))
        else:
            print(json.dumps(measure(ROWS[name], barrier) if name in ROWS else measure_datagrams(barrier)))
    finally:
        for node in nodes:
            if node.process:
                print(f"--- node {node.number}\n{node.stderr(60)}", file=sys.stderr)


def run_together(names: list[str], described: str) -> Results:
    """No fault begins until all clusters have started, because a start loads the disk and the CPUs. Each row
    has its own process session, because Linux divides busy CPUs among sessions."""
    children, results = {}, {}
    for name in names:
        with (LOGS / f"availability-{name}.txt").open("wb") as log:
            children[name] = subprocess.Popen([sys.executable, __file__, "--child", name], stdin=subprocess.PIPE,
                                              stdout=subprocess.PIPE, stderr=log, start_new_session=True)
        at_end(children[name].terminate)
    for process in children.values():
        assert process.stdout is not None
        process.stdout.readline()
    total, idle = cpu_ticks()
    for process in children.values():
        assert process.stdin is not None
        process.stdin.close()
    for name, process in children.items():
        assert process.stdout is not None
        output = process.stdout.read()
        if process.wait() == 0:
            total_now, idle_now = cpu_ticks()
            results[name] = {**json.loads(output), "conditions": described,
                             "busy_percent": 100 - 100 * (idle_now - idle) // (total_now - total)}
        print(name, "is measured" if name in results else f"has failed: see {LOGS}/availability-{name}.txt", flush=True)
    return results


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("rows", nargs="*", metavar="ROW", help="default: all of " + ", ".join(NAMES))
    parser.add_argument("--jobs", type=int, default=2, help="the number of rows that run at once (default 2)")
    parser.add_argument("--note", default="", help="a sentence for the page, for example on other load")
    parser.add_argument("--saved", action="store_true", help="only write the tables from the saved figures")
    parser.add_argument("--child", help=argparse.SUPPRESS)
    args = parser.parse_args()
    if args.child:
        return child(args.child)
    if args.saved:
        return print(targets(save({})))
    if args.jobs < 1 or not set(args.rows) <= set(NAMES):
        parser.error("--jobs must be positive, and the rows are " + " ".join(NAMES))
    if why := why_impossible():
        print(why)
        sys.exit(77)
    if not Path(BIN, "wan").exists():
        sys.exit("availability.py: first run: make all build/release/wan")
    LOGS.mkdir(parents=True, exist_ok=True)
    names = args.rows or NAMES
    light = [name for name in ROWS if name in names]
    batches = [light[i:i + args.jobs] for i in range(0, len(light), args.jobs)]
    batches += [[name] for name in names if name not in ROWS]  # these rows fill the CPUs, so each runs alone
    at_once = "one cluster" if len(batches[0]) == 1 else f"up to {len(batches[0])} clusters"
    new: Results = {}
    for batch in batches:
        new |= run_together(batch, f"{machine()}, {at_once} at a time. {args.note}".strip())
        results = save(new)
    print(targets(results))
    if failed := [name for name in names if name not in new]:
        sys.exit("availability.py: these rows keep their earlier figures: " + " ".join(failed))


if __name__ == "__main__":
    main()
