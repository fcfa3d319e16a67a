"""test_trades_view.py - in DuckDB, the type `trade` has the model's trades and the volumes of the node's own bars, and
the view of iceberg-table.md has each event as it was sent."""
import collections
import json
import os
import random
import subprocess
import time
from fractions import Fraction

import pytest

import programs
from bar_model import DAY, Tick, amended
from pages import blocks, section
from sluice_node import SEED, WAIT_S, WORK, Node, ev, expect, expect_equal, free_port, stored

PAGE = section("docs/reference/iceberg-table.md", "Cancels and corrections")
CATALOG = "127.0.0.1:%d" % free_port()
ASK = """
import json
print(json.dumps(db.sql("select time_ns, source, symbol, venue, price, size, conditions from %s").fetchall(),
                 default=float))
"""


def random_ticks():
    """Few ids, venues and times, so that ids repeat, corrections are named, and times are equal or too far apart."""
    dice, first = random.Random(SEED), (time.time_ns() // DAY - 30) * DAY
    for i in range(1500):
        kind = dice.choice(("", "", "", "cancels", "corrects", "corrects"))
        yield Tick(first + dice.randrange(25) * DAY + dice.randrange(2), dice.choice("AB"), dice.choice("fg"),
                   Fraction(i + 1), Fraction(dice.randrange(1, 999)), venue=dice.choice(("", "XNAS", "XNYS")),
                   conditions=dice.choice(("", "F")), sequence=dice.randrange(3), place=(i,),
                   trade_id=dice.choice(("", *"abcdefgh")), **{kind: dice.choice("abcdefghx")} if kind else {})


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node, ticks
    ticks = list(random_ticks())
    events = [ev.Event(type=ev.TRADE, source=t.source, id=b"%d" % t.place, symbol=t.symbol, timestamp_ns=t.ns,
                       trade=ev.Trade(price=int(t.price), size=int(t.size), venue=t.venue, conditions=t.conditions,
                                      sequence=t.sequence, trade_id=t.trade_id, cancels=t.cancels,
                                      corrects=t.corrects)).SerializeToString() for t in ticks]
    with Node("view", table__url=os.path.join(WORK, "lake"), table__delay_s_max=1, http__listen=CATALOG) as node:
        node.cli("config", "set", "skew.past_ms", str(32 * DAY // 10 ** 6))
        for at in range(0, len(events), 100):
            stored(node.port, events[at:at + 100])
        node.cli("table", "status", "--wait")
        yield


def expect_rows(opening, selection, wanted):
    done = subprocess.run([programs.python(), "-c", opening + ASK % selection], capture_output=True,
                          text=True, cwd=WORK, timeout=5 * WAIT_S, check=False,
                          env={"HOME": WORK, "PYICEBERG_CATALOG__LAKE__URI": "http://%s/iceberg" % CATALOG})
    expect(done.returncode == 0, done.stderr[-2000:])
    rows = sorted(tuple(cell or "" for cell in row) for row in json.loads(done.stdout))
    expect_equal(rows, sorted((t.ns, t.source, t.symbol, t.venue, t.price, t.size, t.conditions)
                              for t in wanted), selection)
    return rows


def expect_trades(opening):
    rows = expect_rows(opening, "events where type = 'trade'", amended(ticks))
    volumes = collections.Counter()
    for time_ns, _, symbol, _, _, size, _ in rows:
        volumes[symbol, time.strftime("%F", time.gmtime(time_ns // 10 ** 9))] += size
    choices = "--source", "f", "--source", "g", "--time-zone", "UTC"
    bars = [json.loads(line) for line in node.cli("query", "--bars", "1d", "--json", *choices).stdout.splitlines()]
    expect_equal(dict(volumes), {(bar["symbol"], bar["time"][:10]): bar["volume"] for bar in bars}, "the volumes")
    expect(sum(volumes.values()) < sum(t.size for t in ticks if not t.cancels + t.corrects), "nothing is cancelled")


def test_table():
    opening = "".join(blocks(section("docs/read/engines.md", title), "python")[0] for title in ("pyiceberg", "DuckDB"))
    expect_trades(opening)
    expect_rows(opening + "db = table.scan().to_duckdb('events')\ndb.execute(%r)" % blocks(PAGE, "sql")[0], "as_sent",
                ticks)


def test_export():
    """an export has the same trades"""
    with open(os.path.join(WORK, "export.parquet"), "wb") as f:
        f.write(node.cli("query", "--source", "f", "--source", "g", "--format", "parquet").stdout)
    expect_trades("""import duckdb
db = duckdb.connect()
db.execute("create view events as select * from 'export.parquet'")
""")
