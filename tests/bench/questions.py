#!/usr/bin/python3
"""questions.py - an analyst's ten questions, beside DuckDB 2.0 on its own tables and Polars on Parquet files.

  rare, busiest, watch_list    time, symbol, price and size of the trades of a rare symbol, of the busiest, and of 500
  large                        the same of the largest 1 % of the trades
  day_bars, minute_bars        bars of all symbols
  some_bars, bid_bars          five-minute bars of 50 symbols, and minute bars of all bids
  some_quotes, with_quote      the trades of 50 symbols, and all trades, with their quotes

Further questions do not count for the mean:

  trades, second_bars          all trades, and their bars of a second
  markouts, few_markouts       the mid at five offsets from 100,000 executions, and from 2,000 in 20 symbols. Sluice
                               gets these with the question, and the peers have them already
  parquet, csv, json           all trades in that format, beside DuckDB's `copy`; not for Python and Polars

Sluice sends every row as Arrow: over HTTP into memory, by the command into a file in memory, or to a table in Python.
The peers keep their results in their own memory. All files are in the page cache. A figure's name begins with the
events, their state and the interface, as in questions_generated_2000_files_sealed_http_, and ends with:

  QUESTION_first_ms, QUESTION_ms   the first run, and the best of all
  QUESTION_ratio               DuckDB's best time over Sluice's, with 2 ms added to both
  mean_of_N, worst_of_N        the geometric mean and the lowest of these ratios, for the N of the ten that are answered
  polars_mean_of_N, ...        the same three kinds of ratio for Polars

stderr has the same as tables. Every answer is compared with DuckDB's. The exit code is 1 if one differs or fails, but
not if Sluice refuses a question. `make bench-questions` installs the peers, and runs this script.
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
from questions_list import EXPORTS, FURTHER, TEN, Subjects, question  # noqa: E402
from questions_nodes import STATES, node_in, wait_for_rest  # noqa: E402
from sluice_node import BIN, ROOT, WORK, Node, expect  # noqa: E402

PYTHON = os.path.join(ROOT, "build/ecosystem/python/bin/python")
NODE_MODULES = os.path.join(ROOT, "build/ecosystem/duckdb/node_modules")
COMMAND = os.path.join(BIN, "sluice")
ADDED_S = 0.002  # so that the smallest questions do not decide the mean
PEERS = {"duckdb": "DuckDB", "polars": "Polars"}
MARKS = {"duckdb": "", "polars": "polars_"}  # in the names of ratios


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
    choice("--order", ("files", "live"), ["files"], "files: trades are loaded before quotes; live: as they happened")
    choice("--state", STATES, STATES, "open: the newest fortieth of the events is in the open segment; sealed; packed; "
           "archived: in a directory, and in an archive's cache of 1 GiB after the first run")
    choice("--interface", ("http", "command", "python"), ["http"], "http, command or python")
    choice("--peer", list(PEERS), list(PEERS), "duckdb or polars")
    choice("--question", ("ten", *TEN, *FURTHER), ["ten", *FURTHER], "of those above, or ten")
    parser.add_argument("--runs", type=int, default=5, metavar="N", help="of each question (default: 5)")
    parser.add_argument("--keep", metavar="DIR", help="keep the events and the nodes there, and use those that it has. "
                        "Delete a state's directory to make that state again with another build")
    parser.add_argument("--commands", action="store_true",
                        help="time nothing: only make the kept nodes, and print the commands that start and ask them")
    options = parser.parse_args()
    if min(options.events, options.runs, *(options.symbols or [])) < 1:
        parser.error("--events, --symbols and --runs are at least 1")
    if options.commands and not options.keep:
        parser.error("--commands needs --keep")
    options.symbols = options.symbols or [0 if options.ticks else 2000]
    options.question = [name for word in options.question for name in (TEN if word == "ten" else [word])]
    return options


def say(text: str) -> None:
    print("# " + text, file=sys.stderr, flush=True)


class Bench:
    """One set of events, with the process of questions_analyst.py that asks about them."""

    def __init__(self, options: argparse.Namespace, symbols: int, order: str) -> None:
        self.options = options
        self.name = "%s_%s_%s" % ("real" if options.ticks else "generated", symbols or "own", order)
        digest = "_" + hashlib.sha256(pathlib.Path(options.ticks).read_bytes()).hexdigest()[:8] if options.ticks else ""
        self.home = os.path.abspath(os.path.join(options.keep or WORK, "%s_%d%s" % (self.name, options.events, digest)))
        self.peer_s: dict[tuple[str, str], float] = {}  # by peer and question
        os.makedirs(self.home, exist_ok=True)
        self.analyst = subprocess.Popen([PYTHON, "-B", os.path.join(HERE, "questions_analyst.py"), self.home],
                                        env={**os.environ, "NODE_PATH": NODE_MODULES}, stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE, text=True)
        saved = pathlib.Path(self.home, "subjects.json")
        if saved.exists():
            say("%s is used again" % self.home)
        else:
            subjects = self.call("make", options.events, symbols, options.ticks, order)
            saved.write_text(json.dumps(subjects), encoding="ascii")
        self.subjects: Subjects = json.loads(saved.read_text(encoding="ascii"))

    def call(self, name: str, *arguments: object) -> Any:
        assert self.analyst.stdin and self.analyst.stdout
        print(json.dumps([name, *arguments]), file=self.analyst.stdin, flush=True)
        line = self.analyst.stdout.readline()
        expect(line, "questions_analyst.py has ended")
        return json.loads(line)

    def print_commands(self, node: Node, state: str) -> None:
        print("# %s, %s\n%s" % (self.name, state, shlex.join([BIN + "/sluiced", "--config", node.config])))
        for name in self.options.question:
            words = [COMMAND, *question(name, self.subjects).words(self.home), "--socket", node.socket]
            print("%s  # %s" % (shlex.join(words), name))

    def time_peers(self) -> None:
        for peer in self.options.peer:
            print("note %s has version %s." % (PEERS[peer], self.call("version", peer)))
            for name in [q for q in self.options.question if peer == "duckdb" or q not in EXPORTS]:
                self.peer_s[peer, name] = self.call("time_peer", peer, name, self.subjects, self.options.runs)
                print("peer %s questions_%s_%s_ms %.3f ms" % (peer, self.name, name, 1000 * self.peer_s[peer, name]))

    def measure(self, node: Node, state: str, interface: str) -> bool:
        """Reports one combination. Returns whether each question was answered rightly or refused."""
        prefix, is_right = "questions_%s_%s_%s_" % (self.name, state, interface), True
        ratios: dict[str, dict[str, float]] = {peer: {} for peer in self.options.peer}
        rows = ["%s: %d events, %s, %s" % (self.name, self.options.events, state, interface),
                "%-12s %10s %10s" % ("", "first ms", "best ms") + "".join(" %7s ms  ratio" % PEERS[p] for p in ratios)]
        for name in [q for q in self.options.question if interface != "python" or q not in EXPORTS]:
            result = self.call("time_sluice", name, self.subjects, self.options.runs, interface,
                               {"command": COMMAND, "socket": node.socket, "http": node.keys["http.listen"]})
            if result["outcome"] != "right":
                is_right &= result["outcome"] == "refused"
                rows.append("%-12s %21s   %s" % (name, result["outcome"], result["reason"]))
                continue
            first, best = result["seconds"][0], min(result["seconds"])
            put(prefix + name + "_first_ms", 1000 * first, "ms")
            put(prefix + name + "_ms", 1000 * best, "ms")
            rows.append("%-12s %10.1f %10.1f" % (name, 1000 * first, 1000 * best))
            for peer in [p for p in ratios if (p, name) in self.peer_s]:
                ratio = ratios[peer][name] = (self.peer_s[peer, name] + ADDED_S) / (best + ADDED_S)
                put(prefix + MARKS[peer] + name + "_ratio", ratio, "ratio")
                rows[-1] += " %10.1f %6.2f" % (1000 * self.peer_s[peer, name], ratio)
        for peer, of_peer in ratios.items():
            if answered := {name: of_peer[name] for name in TEN if name in of_peer}:
                mean, worst = statistics.geometric_mean(answered.values()), min(answered, key=answered.__getitem__)
                put("%s%smean_of_%d" % (prefix, MARKS[peer], len(answered)), mean, "ratio")
                put("%s%sworst_of_%d" % (prefix, MARKS[peer], len(answered)), answered[worst], "ratio")
                rows.append("%s, %d of the 10 questions: geometric mean %.2f, worst %.2f (%s)" % (
                    PEERS[peer], len(answered), mean, answered[worst], worst))
        say("\n# ".join(rows) + "\n")
        return is_right

    def run(self) -> bool:
        is_right = True
        with self.analyst:
            nodes = {state: node_in(state, self.home, self.options.events) for state in self.options.state}
            if self.options.commands:
                for state, node in nodes.items():
                    self.print_commands(node, state)
                return True
            self.time_peers()
            for state, node in nodes.items():
                with node:
                    wait_for_rest(node, 0.2)
                    for interface in self.options.interface:
                        is_right &= self.measure(node, state, interface)
        return is_right


def main() -> int:
    options = parse_options()
    if not (os.path.exists(PYTHON) and os.path.exists(NODE_MODULES)):
        print("The questions are not measured: the peers are missing, which `make bench-questions` installs")
        return 77
    is_right = True
    for symbols, order in itertools.product(options.symbols, options.order):
        is_right &= Bench(options, symbols, order).run()
    if not is_right:
        say("an answer has failed, or differs from DuckDB's")
    return 0 if is_right else 1


if __name__ == "__main__":
    sys.exit(main())
