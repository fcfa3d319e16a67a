"""questions_polars.py - the questions of questions.py in Polars, which reads the Parquet files of questions_ticks.py.

The files are in the order of their column `n`, so the first row of a group opens its bar.
"""
import os
from decimal import Decimal
from typing import Any

import polars as pl

from questions_list import COLUMNS, MIDS, QUOTE_COLUMNS, Question


def answer(home: str, asked: Question) -> Any:
    def scan(table: str) -> Any:
        rows = pl.scan_parquet(os.path.join(home, table + ".parquet"))
        return rows.filter(pl.col("symbol").is_in(asked.symbols)) if asked.symbols else rows

    if asked.length:
        price = pl.col("bid_price" if asked.of_bids else "price")
        totals = {"quotes": pl.len()} if asked.of_bids else {"volume": pl.col("size").sum(), "trades": pl.len()}
        rows = scan("quotes" if asked.of_bids else "trades")
        groups = rows.group_by(pl.col("time").dt.truncate(asked.length), "symbol")
        bars = groups.agg(open=price.first(), high=price.max(), low=price.min(), close=price.last(), **totals)
        return bars.sort("time").collect()
    if asked.executions:
        left = scan(asked.executions).collect()
        mid = (pl.col("bid_price") + pl.col("ask_price")).cast(pl.Decimal(38, 9)) / 2
        quotes = scan("last_quotes").filter(pl.col("symbol").is_in(left["symbol"].unique().implode()))
        times = pl.concat([left.lazy().select("n", "symbol", pl.col("time") + pl.duration(seconds=s, time_unit="ns"),
                                              s=pl.lit(s)) for s in MIDS.values()]).sort("time")
        joined = times.join_asof(quotes.drop("n"), on="time", by="symbol", allow_exact_matches=False,
                                 check_sortedness=False).sort("s", "n").select(mid).collect().to_series()
        return left.select("time", "symbol", **{name: joined.slice(i * len(left), len(left))
                                                for i, name in enumerate(MIDS)})
    trades = scan("trades")
    if asked.size_min:
        trades = trades.filter(pl.col("size") >= (Decimal if "." in asked.size_min else int)(asked.size_min))
    if asked.with_quote:
        joined = trades.join_asof(scan("quotes").drop("time"), on="n", by="symbol", check_sortedness=False)
        return joined.select(f"{COLUMNS},{QUOTE_COLUMNS}".split(",")).collect()
    return trades.select(COLUMNS.split(",")).collect()
