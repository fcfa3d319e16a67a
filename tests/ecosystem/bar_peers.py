"""bar_peers.py SLUICE ADDRESS HTTP - what test_bar_peers.py runs in the analysts' Python.

It loads files in Lean's layout, reads them again with Polars, and compares the bars. Prices are in ten-thousandths.
"""
import os
import random
import subprocess
import sys
import warnings
import zipfile
from datetime import date, datetime, timedelta
from pathlib import Path
from typing import Any

import duckdb
import polars as pl
from polars.testing import assert_frame_equal

import sluice

NEW_YORK = "America/New_York"
PRICES = ["open", "high", "low", "close"]
JOINED = [pl.first("open"), pl.max("high"), pl.min("low"), pl.last("close"), pl.sum("volume")]
command, address, http = sys.argv[1:]
client = sluice.Client(f"{address},http://{http}")
warnings.simplefilter("error")


def generate(home: Path) -> None:
    """Daily bars up to 6 November, and minutes and ticks around the 3rd, when the clocks change."""
    def write(name: str, member: str, lines: list[str]) -> None:
        (home / name).parent.mkdir(parents=True, exist_ok=True)
        with zipfile.ZipFile(home / name, "w") as archive:
            archive.writestr(member, "\n".join(lines) + "\n")

    def bar() -> str:
        low, a, b, high = sorted(dice.randrange(10_000, 20_000) * 100 for _ in range(4))
        return f"{a},{high},{low},{b},{dice.randrange(1, 999)}"

    dice = random.Random(1)
    days = [day for day in (date(2024, 10, 1) + timedelta(i) for i in range(42)) if day.weekday() < 5]
    write("daily/any.zip", "any.csv", [f"{day:%Y%m%d} 00:00,{bar()}" for day in days[:-2] if dice.random() < 0.8])
    for day in days[-8:]:
        minutes = [minute for minute in range(240, 1200) if dice.random() < 0.9]
        write(f"minute/any/{day:%Y%m%d}_trade.zip", f"{day:%Y%m%d}_any_minute_trade.csv",
              [f"{minute * 60_000},{bar()}" for minute in minutes])
        write(f"tick/any/{day:%Y%m%d}_trade.zip", f"{day:%Y%m%d}_any_Trade_Tick.csv",
              [f"{ms},{dice.randrange(10_000, 20_000) * 100},100,P,0,0"
               for ms in sorted(dice.sample(range(14_400_000, 72_000_000), 300))])


def load(home: Path, pattern: str, symbol: str) -> pl.DataFrame:
    """Sends the files, and returns their rows as bars."""
    frames = []
    for path in sorted(home.glob(pattern)):
        subprocess.run([command, "send", "--quiet", "--history", "--address", address, "--symbol", symbol, path],
                       check=True, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL)
        with zipfile.ZipFile(path) as archive:
            rows = pl.read_csv(archive.read(archive.namelist()[0]), has_header=False, infer_schema=False)
        time = (pl.nth(0).str.to_datetime("%Y%m%d %H:%M") if pattern.startswith("daily") else
                datetime.strptime(path.name[:8], "%Y%m%d") + pl.duration(milliseconds=pl.nth(0).cast(pl.Int64)))
        places = [1, 1, 1, 1, 2] if pattern.startswith("tick") else [1, 2, 3, 4, 5]
        frames.append(rows.select(time.dt.cast_time_unit("ns").dt.replace_time_zone(NEW_YORK).alias("time"),
                                  *[pl.nth(i).cast(pl.Int64).alias(name)
                                    for i, name in zip(places, PRICES + ["volume"])]))
    return pl.concat(frames)


def resample(rows: pl.DataFrame, length: str, zone: str = NEW_YORK) -> pl.DataFrame:
    return rows.sort("time", maintain_order=True).group_by(
        pl.col("time").dt.convert_time_zone(zone).dt.truncate(length), maintain_order=True).agg(JOINED)


def compare(wanted: pl.DataFrame, symbol: str, length: str, **options: Any) -> None:
    got = client.bars(symbol, length, **{"time_zone": NEW_YORK, **options}).to_polars(exact=False)
    in_utc = pl.col("time").dt.convert_time_zone("UTC").dt.cast_time_unit("ns")
    assert len(wanted) > 0
    assert_frame_equal(got.select(in_utc, (pl.col(PRICES) * 10_000).round().cast(pl.Int64), pl.col("volume").cast(int)),
                       wanted.select(in_utc, pl.col(*PRICES, "volume").cast(pl.Int64)))
    print(symbol, length, options, len(got), "bars are equal")


def filled(bars: pl.DataFrame, times: pl.Series) -> pl.DataFrame:
    """DuckDB gives each of the times its bar, or else the last close."""
    tables = {"bars": bars.to_arrow(), "times": times.dt.cast_time_unit("ns").to_frame("time").to_arrow()}
    with duckdb.connect() as engine:
        for name, table in tables.items():
            engine.register(name, table)
        prices = ", ".join(f"if(t.time = b.time, {name}, close) AS {name}" for name in PRICES)
        return engine.sql(f"SELECT t.time, {prices}, if(t.time = b.time, volume, 0) AS volume "
                          "FROM times t ASOF LEFT JOIN bars b ON t.time >= b.time ORDER BY t.time").pl()


def check(home: Path, name: str, holidays: list[date]) -> None:
    symbol = name.upper()
    days, minutes = load(home, f"daily/{name}.zip", symbol), load(home, f"minute/{name}/*_trade.zip", symbol)
    ticks = load(home, f"tick/{name}/*_trade.zip", symbol + "-TICKS")
    both = pl.concat([days, minutes.filter(~pl.col("time").dt.truncate("1d").is_in(days["time"].implode()))])
    for length in "1d", "1w", "1mo", "1y":
        compare(resample(both, length), symbol, length)
    for length, zone in ("4h", NEW_YORK), ("90m", NEW_YORK), ("1h", "Asia/Kolkata"):
        with warnings.catch_warnings(record=True, action="always") as heard:
            compare(resample(minutes, length, zone), symbol, length, time_zone=zone, local_midnight=True)
        assert [w.category for w in heard] == [sluice.BarWarning]  # for the days that have no minutes
        compare(resample(ticks, length, zone), symbol + "-TICKS", length, time_zone=zone, local_midnight=True,
                conditions="none")

    first: Any = ticks["time"].dt.truncate("1d").min()
    for which, rows in (symbol, both), (symbol + "-TICKS", ticks):
        for start in first + timedelta(2), first + timedelta(30):
            times = pl.datetime_range(start, start + timedelta(60), "1d", closed="left", eager=True)
            times = times.filter(times.dt.is_business_day(holidays=holidays))
            compare(filled(resample(rows, "1d"), times), which, "1d", start=start.date(), fill=True,
                    end=start.date() + timedelta(60), calendar="us_equities",
                    **({} if rows is both else {"conditions": "none"}))
    times = pl.datetime_range(first + timedelta(1), first + timedelta(2), "10s", closed="left", eager=True)
    compare(filled(resample(ticks, "10s"), times), symbol + "-TICKS", "10s", start=first + timedelta(1),
            end=first + timedelta(2), fill=True, conditions="none")


generate(Path("equity/usa"))
check(Path("equity/usa"), "any", [date(2024, 11, 28), date(2024, 12, 25), date(2025, 1, 1), date(2025, 1, 9),
                                  date(2025, 1, 20)])
for ticker in ("ibm", "aig") if "SLUICE_LEAN" in os.environ else ():
    check(Path(os.environ["SLUICE_LEAN"], "equity/usa"), ticker, [date(2013, 11, 28), date(2013, 12, 25),
                                                                  date(2014, 1, 1)])
with warnings.catch_warnings(record=True, action="always") as heard:
    assert len(client.latest(["ANY-TICKS", "A,B", "ÖMV"]).to_polars()) == 1
assert [w.message.symbols for w in heard if isinstance(w.message, sluice.SymbolWarning)] == [("A,B", "ÖMV")]
assert "'A,B', 'ÖMV'" in str(heard[0].message) and heard[0].filename == __file__
