"""questions_list.py - the questions of questions.py, as Sluice's parameters and as DuckDB's SQL.

The SQL reads the tables of questions_ticks.py. Their column `n` breaks ties in time as Sluice does, so every question
has exactly one answer, apart from the order of rows that have the same time.
"""
import os
from dataclasses import dataclass
from typing import TypedDict

COLUMNS = "time,symbol,price,size"
QUOTE_COLUMNS = "bid_price,bid_size,ask_price,ask_size"
TEN = ("rare", "busiest", "watch_list", "large", "day_bars", "minute_bars", "some_bars", "bid_bars", "some_quotes",
       "with_quote")
EXPORTS = ("parquet", "csv", "json")
FURTHER = ("trades", "second_bars", "markouts", "few_markouts", *EXPORTS)
MIDS = {"mid_minus_1s": -1, "mid_0s": 0, "mid_1s": 1, "mid_10s": 10, "mid_60s": 60}  # with their offsets in seconds
PERIODS = {"1s": "date_trunc('second', time)", "1m": "date_trunc('minute', time)",
           "5m": "time_bucket(interval 5 minutes, time)", "1d": "date_trunc('day', time)"}


class Subjects(TypedDict):
    """What the questions ask about. It depends on the events."""
    rare: list[str]
    busiest: str
    watch_list: list[str]
    large_size: str


@dataclass(frozen=True)
class Question:
    """Without any choice, it asks for all trades."""
    symbols: tuple[str, ...] = ()
    size_min: str = ""
    length: str = ""  # of bars
    of_bids: bool = False
    with_quote: bool = False
    executions: str = ""  # the table whose markouts it asks for
    format: str = "arrow"

    @property
    def parameters(self) -> dict[str, str]:
        """As HTTP names them."""
        if self.length:
            chosen = {"length": self.length, "time-zone": "UTC" * (self.length == "1d"), "price": "bid" * self.of_bids}
        elif self.executions:
            chosen = {"offsets": ",".join(f"{s}s" for s in MIDS.values()), "columns": "time,symbol,mid"}
        elif self.with_quote:
            chosen = {"with-quote": "true", "columns": f"{COLUMNS},{QUOTE_COLUMNS}"}
        else:
            chosen = {"type": "trade", "columns": COLUMNS,
                      "where": self.size_min and '{"size":[{"numeric":[">=",%s]}]}' % self.size_min}
        chosen["symbol" if len(self.symbols) == 1 else "symbols"] = ",".join(self.symbols)
        return {name: value for name, value in chosen.items() if value}

    def times_file(self, home: str) -> str:
        return os.path.join(home, self.executions + ".txt")

    def words(self, home: str) -> list[str]:
        """The arguments of `sluice`."""
        words = ["query", "--times-file", self.times_file(home)] if self.executions else ["query"]
        for name, value in self.parameters.items():
            option = "--bars" if name == "length" else "--" + name
            words += [option] if value == "true" else [option, value]
        return [*words, "--format", self.format]

    @property
    def sql(self) -> str:
        listed = ",".join("'%s'" % symbol.replace("'", "''") for symbol in self.symbols)
        chosen = f"symbol in ({listed})" if listed else f"size >= {self.size_min}" if self.size_min else "true"
        if self.length:
            table, price, totals = (("quotes", "bid_price", "count(*) as quotes") if self.of_bids else
                                    ("trades", "price", "sum(size) as volume, count(*) as trades"))
            return (f"select {PERIODS[self.length]} as time, symbol, arg_min({price}, n) as open, "
                    f"max({price}) as high, min({price}) as low, arg_max({price}, n) as close, {totals} "
                    f"from {table} where {chosen} group by 1, 2 order by 1")
        if self.executions:  # one join for all offsets sorts the quotes once
            mids = ", ".join(f"any_value(mid) filter (s = {s}) as {name}" for name, s in MIDS.items())
            return (f"select e.time, e.symbol, {mids} from (select *, epoch_ns(time) + s * 1000000000 as ns from "
                    f"{self.executions}, (select unnest({list(MIDS.values())})::bigint as s)) e asof left join "
                    f"(select symbol, epoch_ns(time) as ns, (bid_price + ask_price) * 0.5 as mid from last_quotes "
                    f"where symbol in (select symbol from {self.executions})) q on e.symbol = q.symbol and e.ns > q.ns "
                    "group by e.n, e.time, e.symbol order by e.n")
        if self.with_quote:
            return (f"select t.time, t.symbol, price, size, {QUOTE_COLUMNS} from (from trades where {chosen}) t asof "
                    f"left join (from quotes where {chosen}) q on t.symbol = q.symbol and t.n >= q.n order by t.time")
        return f"select {COLUMNS} from trades where {chosen} order by time"


def question(name: str, subjects: Subjects, run: int = 0) -> Question:
    """Each run has another rare symbol, so that no cache has its answer."""
    some = tuple(subjects["watch_list"][::10])
    return {
        "rare": Question((subjects["rare"][run % len(subjects["rare"])],)),
        "busiest": Question((subjects["busiest"],)),
        "watch_list": Question(tuple(subjects["watch_list"])),
        "large": Question(size_min=subjects["large_size"]),
        "day_bars": Question(length="1d"),
        "minute_bars": Question(length="1m"),
        "some_bars": Question(some, length="5m"),
        "bid_bars": Question(length="1m", of_bids=True),
        "some_quotes": Question(some, with_quote=True),
        "with_quote": Question(with_quote=True),
        "markouts": Question(executions="executions"),
        "few_markouts": Question(executions="few_executions"),
        "trades": Question(),
        "second_bars": Question(length="1s"),
        **{form: Question(format=form) for form in EXPORTS},
    }[name]
