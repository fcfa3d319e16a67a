"""questions_ticks.py - makes the events of questions.py with DuckDB: CSV files for Sluice, and Parquet for its peers.

Generated events fill one session of 6.5 hours. A quarter are trades, and a symbol's share falls with its rank.
Real ticks are repeated, one round after the other. To get more symbols, each tick goes to one of several copies of its
market. The SQL of the questions knows nothing of cancels, sale conditions, one-sided quotes or several sources of one
symbol, so real ticks must have none of these.
"""
import math
import os
from typing import Any

import duckdb

from questions_list import Subjects

OPEN_NS, SESSION_NS = 1709649000 * 10**9, 23400 * 10**9
WATCHED = 500  # symbols, but at most a quarter of all
RARE = 16
NEWEST_SHARE = 40  # one event in so many stays in the open segment: 200,000 of 8 million
NUMBERS = {"trade": ("price", "size"), "quote": ("bid_price", "bid_size", "ask_price", "ask_size")}


def define_draws(db: Any) -> None:
    """The same event always draws the same numbers. `skewed` is below `n`, and is k about as often as 1 / (k + 1)."""
    db.execute("create temp macro draw(i, what, n) as (hash(hash(i * 16 + what)) % n::ubigint)::bigint")
    db.execute("create temp macro skewed(i, n) as floor(pow(n + 1, draw(i, 0, 1000000000) / 1e9))::bigint - 1")


def generate(db: Any, events: int, symbols: int) -> dict[str, str]:
    """Makes the table `ticks`, and returns the SQL types of its numbers. Every 16th event repeats a time."""
    step = SESSION_NS // events
    letters = " || ".join("chr((65 + (rank * 104729 + 7) // %d %% 26)::int)" % 26**k for k in range(4))
    db.execute(f"""create temp table ticks as
        with drawn as (select i, skewed(i, {symbols}) as rank, draw(i, 1, 4) = 0 as is_trade,
                              i - (i % 16 = 1)::int as moment from range({events}) events(i)),
             priced as (select *, 1000 + draw(rank, 2, 49000) + (100 * sin(rank + 20 * i / {events}))::bigint
                                  + draw(i, 3, 5) as cents from drawn)
        select i as position, if(is_trade, 'trade', 'quote') as type, 'feed' as source,
               {OPEN_NS} + moment * {step} + draw(moment, 4, {step}) as timestamp, {letters} as symbol,
               if(is_trade, cents * 0.01, null) as price, if(is_trade, 1 + draw(i, 5, 888), null) as size,
               if(is_trade, null, cents * 0.01) as bid_price, if(is_trade, null, 1 + draw(i, 5, 888)) as bid_size,
               if(is_trade, null, (cents + 1 + draw(i, 6, 3)) * 0.01) as ask_price,
               if(is_trade, null, 1 + draw(i, 7, 888)) as ask_size, null::ubigint as sequence from priced""")
    return {name: "decimal(18,2)" if "price" in name else "bigint" for names in NUMBERS.values() for name in names}


def repeat(db: Any, events: int, symbols: int, path: str) -> dict[str, str]:
    """The same as generate(), from a file of real ticks. With 0 symbols, they keep their own."""
    db.execute("create temp table sample as from read_csv(?, all_varchar = true) where type in ('trade', 'quote')",
               [path])
    rows, span_ns, markets, feeds = db.execute("""select count(*), max(timestamp::bigint) - min(timestamp::bigint) + 1,
        count(distinct symbol), count(distinct (symbol, source)) from sample""").fetchone()
    if rows == 0 or feeds != markets:
        raise ValueError(path + " needs trades and quotes, with one source for each symbol")
    symbol = f"symbol || '-' || skewed(position, {math.ceil(symbols / markets)})" if symbols else "symbol"
    db.execute(f"""create temp table ticks as
        select * exclude (round) replace (round || '-' || id as id, {symbol} as symbol,
                                          timestamp::bigint + round * {span_ns} as timestamp,
                                          venue_timestamp::bigint + round * {span_ns} as venue_timestamp)
        from (select round * {rows} + sample.rowid as position, *
              from range({math.ceil(events / rows)}) rounds(round), sample) where position < {events}""")
    return {name: "decimal(18,%d)" % db.execute(f"select max(length(rtrim(split_part({name}, '.', 2), '0'))) "
                                                "from sample").fetchone()
            for names in NUMBERS.values() for name in names}


def make_tables(db: Any, home: str, types: dict[str, str]) -> None:
    """`n` counts in Sluice's order of ties: by sequence, then as in the log. Trades precede quotes of their time."""
    db.execute("""create temp table numbered as select position, row_number() over (
        order by timestamp, type = 'quote', sequence::ubigint nulls first, position) as n from ticks""")
    for kind, names in NUMBERS.items():
        numbers = ", ".join(f"{name}::{types[name]} as {name}" for name in names)
        db.execute(f"""create temp table {kind}s as
            select make_timestamp_ns(timestamp) as time, symbol, {numbers}, n
            from ticks join numbered using (position) where type = '{kind}' order by n""")
        db.execute(f"copy {kind}s to $path (format parquet)", {"path": os.path.join(home, kind + "s.parquet")})


def make_executions(db: Any, home: str, subjects: Subjects) -> None:
    """Executions are some of the trades, apart from those that have no quotes a minute later. An as-of join of the
    peers takes any of the quotes that have one time, so they get a table with only the last of those."""
    some = subjects["watch_list"][:20]
    tables = {name: f"""select time, symbol, n from trades where {condition}
                        and time < (select max(time) from quotes) - interval 61 seconds order by hash(n) limit {rows}"""
              for name, rows, condition in (("executions", 100_000, "true"),
                                            ("few_executions", 2000, f"list_contains({some}, symbol)"))}
    tables["last_quotes"] = "from quotes qualify n = max(n) over (partition by symbol, time)"
    for name, sql in tables.items():
        path = os.path.join(home, name)
        db.execute(f"copy (from ({sql}) order by n) to $path (format parquet)", {"path": path + ".parquet"})
        if name != "last_quotes":
            db.execute(f"copy (select symbol, epoch_ns(time) as time from ({sql}) order by n) to $path (format csv)",
                       {"path": path + ".txt"})


def choose_subjects(db: Any) -> Subjects:
    rows = db.execute("select symbol from trades group by 1 order by count(*) desc, 1").fetchall()
    by_rank = [symbol for symbol, in rows]
    watched = min(WATCHED, math.ceil(len(by_rank) / 4))
    step = len(by_rank) // watched
    size, = db.execute("select quantile_disc(size, 0.99)::varchar from trades").fetchone()
    return {"rare": by_rank[::-1][:RARE], "busiest": by_rank[0], "watch_list": by_rank[step - 1::step][:watched],
            "large_size": size}


def make(home: str, events: int, symbols: int, ticks: str | None, order: str) -> Subjects:
    """Writes the files into `home`. Sluice loads the CSV files in the order of their names."""
    older = f"position < {events - events // NEWEST_SHARE}"
    files = ({"1-trades": older + " and type = 'trade'", "2-quotes": older + " and type = 'quote'"}
             if order == "files" else {"1-ticks": older})
    with duckdb.connect(config={"autoinstall_known_extensions": False}) as db:
        db.execute("set enable_progress_bar = false")
        define_draws(db)
        types = repeat(db, events, symbols, ticks) if ticks else generate(db, events, symbols)
        for name, condition in {**files, "newest": "not " + older}.items():
            db.execute(f"copy (select * exclude (position) from ticks where {condition} order by position) "
                       "to $path (format csv)", {"path": os.path.join(home, name + ".csv")})
        make_tables(db, home, types)
        subjects = choose_subjects(db)
        make_executions(db, home, subjects)
        return subjects
