#!/usr/bin/python3
"""questions.py - an analyst's ten questions and three exports, beside DuckDB on its own tables.

  rare, busiest, watch_list    time, symbol, price and size of the trades of a rare symbol, of the busiest, and of 500
  large, trades                the same of the largest 1 % of the trades, and of all
  day_bars, minute_bars, second_bars, bid_bars
                               bars of all symbols; the last are minute bars of the bids
  with_quote                   all trades with their quotes
  parquet, csv, json           all trades in that format, beside DuckDB's `copy`; Python has no exports

The command and HTTP write into a file in memory, as Arrow except for exports. Python and DuckDB make an Arrow table.
Each question gets a node that has just started, with its files in the page cache. A figure's name begins with the
events, their state and the interface, as in questions_generated_2000_files_new_command_, and ends with:

  QUESTION_first_ms, QUESTION_ms   the first run, and the best of the repeated ones
  QUESTION_ratio               DuckDB's best time by Sluice's. Both get 10 ms added, which starting a command may cost
  mean_of_N, worst_of_N        the geometric mean and the lowest of these ratios, for the N of the ten that are answered

stderr has the same as tables. Every answer is compared with DuckDB's. The exit code is 1 if one differs or fails, but
not if Sluice refuses a question. DuckDB is the one that `make test-ecosystem` has installed, unless SLUICE_BENCH_PYTHON
names another Python that has it and pyarrow.
"""
import argparse
import hashlib
import itertools
import json
import os
import pathlib
import shlex
import statistics
import subprocess
import sys
from collections.abc import Sequence
from typing import Any

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "e2e/rigs"))
from measure import put  # noqa: E402
from questions_list import EXPORTS, TEN, Subjects, question  # noqa: E402
from questions_nodes import STATES, node_in, wait_for_rest  # noqa: E402
from sluice_node import BIN, ROOT, WORK, Node, expect  # noqa: E402

PYTHON = os.environ.get("SLUICE_BENCH_PYTHON", os.path.join(ROOT, "build/ecosystem/python/bin/python"))
COMMAND = os.path.join(BIN, "sluice")
START_S = 0.010
FILES = {"files": {"trades.csv": ["trade"], "quotes.csv": ["quote"]}, "live": {"ticks.csv": ["trade", "quote"]}}


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)

    def choice(option: str, choices: Sequence[str], default: Sequence[str], text: str) -> None:
        parser.add_argument(option, nargs="+", choices=choices, default=default, metavar="NAME",
                            help="%s (default: %s)" % (text, "all" if default == choices else " ".join(default)))

    parser.add_argument("--events", type=int, default=os.environ.get("SLUICE_BENCH_EVENTS", 8_000_000), metavar="N",
                        help="how many (default: SLUICE_BENCH_EVENTS, or 8 million)")
    parser.add_argument("--ticks", default=os.environ.get("SLUICE_TICKS"), metavar="FILE",
                        help="a CSV file of real ticks, which is repeated (default: SLUICE_TICKS, or generated events)")
    parser.add_argument("--symbols", type=int, nargs="+", metavar="N",
                        help="how many, like 20 2000 20000 (default: 2000; real ticks keep their own)")
    choice("--order", list(FILES), ["files"], "files: all trades are loaded before all quotes; live: as they happened")
    choice("--state", STATES, STATES[:2], "new, packed, or archived in a directory")
    choice("--interface", ("command", "http", "python"), ["command"], "command, http or python")
    choice("--question", TEN + EXPORTS, TEN + EXPORTS, "of those above")
    parser.add_argument("--repeats", type=int, default=3, metavar="N", help="the runs after the first (default: 3)")
    parser.add_argument("--keep", metavar="DIR", help="keep the events and the nodes there, and use those that it has. "
                        "Delete a state's directory to make that state again with another build")
    parser.add_argument("--commands", action="store_true",
                        help="time nothing, but print the commands that start each kept node and ask the questions")
    options = parser.parse_args()
    if min(options.events, options.repeats, *(options.symbols or [])) < 1:
        parser.error("--events, --symbols and --repeats are at least 1")
    if options.commands and not options.keep:
        parser.error("--commands needs --keep")
    options.symbols = options.symbols or [0 if options.ticks else 2000]
    return options


def say(text: str) -> None:
    print("# " + text, file=sys.stderr, flush=True)


class Bench:
    """One set of events, with the process of questions_analyst.py that has DuckDB's tables of them."""

    def __init__(self, options: argparse.Namespace, symbols: int, order: str, analyst: subprocess.Popen[str]) -> None:
        self.options, self.analyst = options, analyst
        self.name = "%s_%s_%s" % ("real" if options.ticks else "generated", symbols or "own", order)
        digest = "_" + hashlib.sha256(pathlib.Path(options.ticks).read_bytes()).hexdigest()[:8] if options.ticks else ""
        self.home = os.path.abspath(os.path.join(options.keep or WORK, "%s_%d%s" % (self.name, options.events, digest)))
        self.files = {os.path.join(self.home, name): kinds for name, kinds in FILES[order].items()}
        self.duckdb_s: dict[str, float] = {}
        saved = pathlib.Path(self.home, "subjects.json")
        if saved.exists():
            say("%s is used again" % self.home)
        else:
            os.makedirs(self.home, exist_ok=True)
            subjects = self.call("make", options.events, symbols, options.ticks, self.files)
            saved.write_text(json.dumps(subjects), encoding="ascii")
        self.subjects: Subjects = json.loads(saved.read_text(encoding="ascii"))

    def call(self, name: str, *arguments: object) -> Any:
        assert self.analyst.stdin and self.analyst.stdout
        print(json.dumps([name, self.home, *arguments]), file=self.analyst.stdin, flush=True)
        line = self.analyst.stdout.readline()
        expect(line, "questions_analyst.py has ended")
        return json.loads(line)

    def command(self, node: Node, name: str) -> str:
        return shlex.join([COMMAND, *question(name, self.subjects).words(), "--socket", node.socket])

    def time(self, node: Node, interface: str, name: str) -> Any:
        runs = 1 + self.options.repeats
        if name not in self.duckdb_s:
            self.duckdb_s[name] = min(self.call("time_duckdb", name, self.subjects, runs)[1:])
        with node:
            wait_for_rest(node, 0.2)
            return self.call("time_sluice", name, self.subjects, runs, interface,
                             {"command": COMMAND, "socket": node.socket, "http": node.keys["http.listen"]})

    def measure(self, node: Node, state: str, interface: str) -> bool:
        """Reports one combination. Returns whether each question was answered rightly or refused."""
        prefix, ratios, is_right = "questions_%s_%s_%s_" % (self.name, state, interface), {}, True
        rows = ["%s: %d events, %s, %s" % (self.name, self.options.events, state, interface),
                "%-12s %10s %10s %10s %6s" % ("", "first ms", "best ms", "DuckDB ms", "ratio")]
        for name in [q for q in self.options.question if interface != "python" or q not in EXPORTS]:
            result = self.time(node, interface, name)
            theirs = self.duckdb_s[name]
            print("peer duckdb %s%s_ms %.3f ms" % (prefix, name, 1000 * theirs))
            if result["outcome"] != "right":
                is_right &= result["outcome"] == "refused"
                rows.append("%-12s %21s %10.1f   %s" % (name, result["outcome"], 1000 * theirs, result["reason"]))
                continue
            first, best = result["seconds"][0], min(result["seconds"][1:])
            ratio = ratios[name] = (theirs + START_S) / (best + START_S)
            put(prefix + name + "_first_ms", 1000 * first, "ms")
            put(prefix + name + "_ms", 1000 * best, "ms")
            put(prefix + name + "_ratio", ratio, "ratio")
            rows.append("%-12s %10.1f %10.1f %10.1f %6.2f" % (name, 1000 * first, 1000 * best, 1000 * theirs, ratio))
        if answered := {name: ratios[name] for name in TEN if name in ratios}:
            mean, worst = statistics.geometric_mean(answered.values()), min(answered, key=answered.__getitem__)
            put("%smean_of_%d" % (prefix, len(answered)), mean, "ratio")
            put("%sworst_of_%d" % (prefix, len(answered)), answered[worst], "ratio")
            rows.append("%d of the 10 questions: geometric mean %.2f, worst %.2f (%s)" % (
                len(answered), mean, answered[worst], worst))
        say("\n# ".join(rows) + "\n")
        return is_right

    def run(self) -> bool:
        is_right = True
        if not self.options.commands:
            print("note DuckDB has version %s." % self.call("version"))
        for state in self.options.state:
            node = node_in(state, self.home, list(self.files), self.options.events)
            if self.options.commands:
                print("# %s, %s\n%s" % (self.name, state, shlex.join([BIN + "/sluiced", "--config", node.config])))
                print("".join("%s  # %s\n" % (self.command(node, name), name) for name in self.options.question))
            else:
                for interface in self.options.interface:
                    is_right &= self.measure(node, state, interface)
        return is_right


def main() -> int:
    options = parse_options()
    if "SLUICE_BENCH_PYTHON" not in os.environ and not os.path.exists(PYTHON):
        print("The questions are not measured: DuckDB is missing, which `make test-ecosystem` installs")
        return 77
    is_right = True
    for symbols, order in itertools.product(options.symbols, options.order):
        with subprocess.Popen([PYTHON, "-B", os.path.join(HERE, "questions_analyst.py")], stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE, text=True) as analyst:
            is_right &= Bench(options, symbols, order, analyst).run()
    if not is_right:
        say("an answer has failed, or differs from DuckDB's")
    return 0 if is_right else 1


if __name__ == "__main__":
    sys.exit(main())
