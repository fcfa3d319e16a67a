"""questions_list.py - the questions of questions.py, as Sluice's parameters and as DuckDB's SQL.

The SQL reads the tables of questions_ticks.py. Their column `n` breaks ties in time as Sluice does, so every question
has exactly one answer, apart from the order of rows that have the same time.
"""
from dataclasses import dataclass
from typing import TypedDict

COLUMNS = "time,symbol,price,size"
QUOTE_COLUMNS = "bid_price,bid_size,ask_price,ask_size"
TEN = ("rare", "busiest", "watch_list", "large", "trades", "day_bars", "minute_bars", "second_bars", "bid_bars",
       "with_quote")
EXPORTS = ("parquet", "csv", "json")


class Subjects(TypedDict):
    """What the questions ask about. It depends on the events."""
    rare: list[str]
    busiest: str
    watch_list: list[str]
    large_size: str


@dataclass(frozen=True)
class Question:
    parameters: dict[str, str]  # as HTTP names them
    sql: str
    format: str = "arrow"

    @property
    def is_bars(self) -> bool:
        return "length" in self.parameters

    def words(self) -> list[str]:
        """The arguments of `sluice`."""
        words = ["query"]
        for name, value in self.parameters.items():
            option = "--bars" if name == "length" else "--" + name
            words += [option] if value == "true" else [option, value]
        return [*words, "--format", self.format]


def trades(parameters: dict[str, str], condition: str = "true", form: str = "arrow") -> Question:
    return Question({"type": "trade", **parameters, "columns": COLUMNS},
                    f"select {COLUMNS} from trades where {condition} order by time", form)


def of_symbols(parameter: str, symbols: list[str]) -> Question:
    listed = ",".join("'%s'" % symbol.replace("'", "''") for symbol in symbols)
    return trades({parameter: ",".join(symbols)}, f"symbol in ({listed})")


def bars(parameters: dict[str, str], unit: str, table: str = "trades", price: str = "price",
         totals: str = "sum(size) as volume, count(*) as trades") -> Question:
    return Question(parameters,
                    f"select date_trunc('{unit}', time) as time, symbol, arg_min({price}, n) as open, "
                    f"max({price}) as high, min({price}) as low, arg_max({price}, n) as close, {totals} "
                    f"from {table} group by 1, 2 order by 1")


def question(name: str, subjects: Subjects, run: int = 0) -> Question:
    """Each run has another rare symbol, so that no cache has its answer."""
    rare, size = subjects["rare"][run % len(subjects["rare"])], subjects["large_size"]
    return {
        "rare": of_symbols("symbol", [rare]),
        "busiest": of_symbols("symbol", [subjects["busiest"]]),
        "watch_list": of_symbols("symbols", subjects["watch_list"]),
        "large": trades({"where": '{"size":[{"numeric":[">=",%s]}]}' % size}, "size >= " + size),
        "trades": trades({}),
        "day_bars": bars({"length": "1d", "time-zone": "UTC"}, "day"),
        "minute_bars": bars({"length": "1m"}, "minute"),
        "second_bars": bars({"length": "1s"}, "second"),
        "bid_bars": bars({"length": "1m", "price": "bid"}, "minute", "quotes", "bid_price", "count(*) as quotes"),
        "with_quote": Question({"with-quote": "true", "columns": f"{COLUMNS},{QUOTE_COLUMNS}"},
                               f"select t.time, t.symbol, price, size, {QUOTE_COLUMNS} from trades t "
                               "asof left join quotes q on t.symbol = q.symbol and t.n >= q.n order by t.time"),
        **{form: trades({}, form=form) for form in EXPORTS},
    }[name]
