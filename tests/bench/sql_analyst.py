"""sql_analyst.py HOME URL [NAME...] - the part of sql.py that runs in the analysts' Python."""
import json
import math
import os
import pathlib
import statistics
import sys
import time
from collections.abc import Callable
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../userspace/python"))
import duckdb

import sluice

HOME, URL, *CHOSEN = sys.argv[1:]
RUNS, ALLOWED_S = 5, 0.020
SUBJECTS = json.loads(pathlib.Path(HOME, "subjects.json").read_text())
SOME = ", ".join(f"'{symbol}'" for symbol in SUBJECTS["watch_list"][:50])
STATEMENTS = {
    "turnover": "select symbol, sum(price * size) as turnover from trades group by 1 order by 2 desc limit 10",
    "coverage": "select symbol, count(*), min(time_ns), max(time_ns) from trades group by 1",
    "largest": "select time_ns, symbol, size from trades where size >= 880 order by 3 desc, 1, 2 limit 20",
    "weighted_spread": """select symbol, sum(spread * held) / sum(held) from (
        select symbol, (ask_price - bid_price)::double as spread,
               lead(time_ns) over (partition by symbol order by time_ns, ask_price - bid_price) - time_ns as held
        from quotes) group by 1""",
    "volume_by_side": """select symbol, side, sum(size) from (
        select symbol, size, sign(price - lag(price) over (partition by symbol order by time_ns, price, size)) as side
        from trades) where side is not null group by 1, 2""",
    "vwap": f"""select symbol, time_ns // 300000000000, sum(price * size) / sum(size) from trades
        where symbol in ({SOME}) group by 1, 2""",
    "volatility": """select symbol, stddev(change) from (
        select symbol, ln(mean / lag(mean) over (partition by symbol order by minute)) as change from (
            select symbol, time_ns // 60000000000 as minute, avg(price) as mean from trades group by 1, 2))
        group by 1""",
    "effective_spread": f"""select symbol, avg(abs(2 * price - bid - ask)) from trades asof join (
        select symbol, time_ns, max(bid_price) as bid, min(ask_price) as ask from quotes where symbol in ({SOME})
        group by 1, 2) using (symbol, time_ns) where symbol in ({SOME}) group by 1""",
    "sizes": f"select median(size::double), avg(size), max(size) from trades where symbol = '{SUBJECTS['busiest']}'",
    "opening_spread": """select symbol, avg(ask_price - bid_price) from quotes
        where time >= '2024-03-05 14:30:00Z' and time < '2024-03-05 14:45:00Z' group by 1""",
}


def best(call: Callable[[int], Any]) -> tuple[float, list[Any]]:
    """The seconds of the fastest run, and the cells of the last one."""
    seconds = []
    for run in range(RUNS):
        begun = time.monotonic()
        table = call(run)
        seconds.append(time.monotonic() - begun)
    rows = sorted(zip(*(column.to_pylist() for column in table.columns)), key=lambda row: row[:2])
    return min(seconds), [cell for row in rows for cell in row]


def compare(name: str, ours: list[Any], theirs: list[Any]) -> None:
    if not ours or not all(a == b or math.isclose(a, b, rel_tol=1e-9) for a, b in zip(ours, theirs, strict=True)):
        sys.exit(f"{name}: the results differ")


def put(name: str, value: float, unit: str) -> None:
    print("bench sql_%s %.3f %s" % (name, value, unit), flush=True)


client, db, ratios = sluice.Client(URL), duckdb.connect(), []
db.execute("set enable_progress_bar = false")
for kind in "trades", "quotes":
    db.execute(f"""create table {kind} as select * exclude (n) replace (time::timestamp at time zone 'UTC' as time),
                   epoch_ns(time) as time_ns from read_parquet(?)""", [os.path.join(HOME, kind + ".parquet")])
for title in CHOSEN or STATEMENTS:
    own_s, wanted = best(lambda _: db.execute(STATEMENTS[title]).to_arrow_table())
    sql_s, got = best(lambda _: client.sql(STATEMENTS[title]).to_arrow())
    compare(title, got, wanted)
    ratios.append(own_s / sql_s)
    put(title + "_ms", 1000 * sql_s, "ms")
    put(title + "_ratio", ratios[-1], "ratio")
put(f"mean_of_{len(ratios)}", statistics.geometric_mean(ratios), "ratio")


def by_hand(run: int) -> Any:
    db.register("narrowed", client.query(SUBJECTS["rare"][run], type="trade", columns=["price", "size"]).to_arrow())
    return db.execute("select sum(price * size) from narrowed").to_arrow_table()


hand_s, wanted = best(by_hand)
sql_s, got = best(lambda run: client.sql("select sum(price * size) from trades where symbol = ?",
                                         [SUBJECTS["rare"][run]]).to_arrow())
compare("rare", got, wanted)
put("rare_ms", 1000 * sql_s, "ms")
put("rare_by_hand_ms", 1000 * hand_s, "ms")
put("rare_ratio", sql_s / (hand_s + ALLOWED_S / 1.5), "ratio")
