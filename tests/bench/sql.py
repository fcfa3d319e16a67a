#!/usr/bin/python3
"""sql.py [DIR] - client.sql on the sealed events of questions.py, which it keeps in DIR as `--keep` does.

  sql_NAME_ms, sql_NAME_ratio   the best of five runs of a statement of sql_analyst.py, and DuckDB's time on its own
                                tables over that. The results are compared.
  sql_mean_of_10                the geometric mean of these ratios
  sql_rare_ratio                a statement about a rare symbol, over the same on a query that names it. With 13 ms
                                added to that, a ratio of 1.5 allows 1.5 times as long and 20 ms more.
"""
import argparse
import os
import subprocess
import sys

from questions import HERE, NODE_MODULES, PYTHON, Bench
from questions_nodes import node_in, wait_for_rest


def main() -> int:
    if not (os.path.exists(PYTHON) and os.path.exists(NODE_MODULES)):
        print("SQL is not measured: DuckDB is missing, which `make bench-questions` installs")
        return 77
    events = int(os.environ.get("SLUICE_BENCH_EVENTS", 8_000_000))
    bench = Bench(argparse.Namespace(events=events, ticks=None, keep="".join(sys.argv[1:2])), 2000, "files")
    bench.analyst.communicate()
    with node_in("sealed", bench.home, events) as node:
        wait_for_rest(node, 0.2)
        return subprocess.call([PYTHON, "-B", os.path.join(HERE, "sql_analyst.py"), bench.home,
                                "http://" + node.keys["http.listen"]])


if __name__ == "__main__":
    sys.exit(main())
