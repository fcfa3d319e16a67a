"""sql_random.py - awkward events, and random filters on them, both as SQL and as expressions of Polars."""
import random
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from typing import Any

import polars as pl

SYMBOLS = ["A", "AA", "AB", "B", "A,B", 'X"Y', "O'R", "Zé", "{A}", "a", "A*"]
# Midnight in New York, before and after its clocks change, and midnight in UTC.
MOMENTS = [1710046800, 1710129600, 1710115200]
DAY_NS = 86400 * 10 ** 9
COLUMNS = {"trades": "price size venue aggressor conditions trade_id sequence session id",
           "quotes": "bid_price bid_size ask_price ask_size bid_venue sequence",
           "bars": "open close volume trades length_ns",
           "books": "is_snapshot venue sequence",
           "execution": "account side qty price is_final trader leg.venue leg.price execution_symbol rate big sent"}
OPERATORS = {"=": "eq", "<>": "ne", "<": "lt", "<=": "le", ">": "gt", ">=": "ge"}


def send_events(client: Any, rng: random.Random) -> None:
    def event(**fields: Any) -> dict[str, Any]:
        near = rng.choice([0, 1, -1, 999, 1000, 1001, -1000, 10 ** 6, rng.randrange(-DAY_NS, DAY_NS)])
        return {"time": rng.choice(MOMENTS) * 10 ** 9 + near, "symbol": rng.choice(SYMBOLS),
                "source": rng.choice(["feed", "feed2"]), "id": f"e{rng.getrandbits(48)}"} | fields

    def price() -> Decimal:
        return Decimal(rng.choice(["0.1", "0.3", "-1.5", "0", "187.49", "187.490000001", "187.489999999", "1e6"]))

    def maybe(*choices: Any) -> Any:
        return rng.choice([None, *choices])

    trades = [event(price=price(), size=rng.choice([1, 100, Decimal("0.5")]), trade_id=str(n), sequence=maybe(0, n),
                    aggressor=maybe("buy", "sell"), conditions=maybe("@", "@ F")) for n in range(600)]
    for trade in trades:  # the two feeds add up, because their venues differ
        trade["venue"] = {"feed": "XNAS", "feed2": "XNYS"}[trade["source"]]
    copies = [trade | {"source": "vendor"} for trade in trades if trade["symbol"] == "AA"]
    others = [trade for trade in trades if trade["symbol"] != "AA"]
    changes = [trade | {"id": "c" + trade["id"], "trade_id": None, "time": trade["time"] + rng.choice([1, 2 * DAY_NS]),
                        rng.choice(["cancels", "corrects"]): trade["trade_id"], "price": price(), "size": 7,
                        "conditions": maybe("I")} for trade in rng.sample(others, 150)]
    alone = [event(symbol="ONLY", source="vendor", price=price(), size=3) for _ in range(30)]
    quotes = [event(**rng.choice([{"bid_price": price(), "bid_size": maybe(5)}, {"ask_price": price(), "ask_size": 9},
                                  {"bid_price": -2, "bid_size": 1, "ask_price": price(), "ask_size": 0}]),
                    bid_venue=maybe("ARCX"), sequence=maybe(3)) for _ in range(300)]
    bars = [event(open=price(), high=10 ** 6, low=-2, close=price(), volume=rng.choice([0, 10]), trades=maybe(0, 4),
                  length_ns=60 * 10 ** 9) for _ in range(200)]
    revisions = [bar | {"id": "r" + bar["id"], "close": price(), "volume": 20} for bar in rng.sample(bars, 60)]
    books = [event(bids=[(price(), 1)], is_snapshot=rng.random() < 0.5, venue=maybe("XNAS"), sequence=maybe(2))
             for _ in range(100)]
    for rows in trades, copies, changes, alone, quotes, bars, revisions, books:
        with client.producer(history=True) as producer:
            for row in rows:
                producer.put(row)
    client.send([event(account=maybe("A-1", "A-2", "::1", "0::1"), side=maybe("BUY", "SELL", 7), trader=maybe(0, 4),
                       qty=rng.choice([0, -5, 2 ** 53 + 1]), is_final=rng.random() < 0.5, big=rng.choice([0, 2 ** 62]),
                       price=rng.choice([0.0, 0.1, 0.1 + 0.2, 0.3, 1e300, "nan", "inf", "-inf"]),
                       rate=rng.choice([0.1, 2.5]), sent=maybe(MOMENTS[0] * 10 ** 9 + rng.choice([0, 1, 1999])),
                       leg=maybe({"venue": "XNAS", "price": 0.1}, {"price": 0})) for _ in range(300)],
                type="execution", history=True)


class Filters:
    """Makes filters whose literals are values of the rows, or lie just beside them."""

    def __init__(self, rng: random.Random, table: str, rows: list[dict[str, Any]]) -> None:
        self.rng, self.rows = rng, rows
        self.columns = 2 * ["symbol", "source", "time", "time_ns", "date"] + COLUMNS[table].split()

    def value(self, column: str) -> Any:
        if column == "source" and self.rng.random() < 0.5:  # most of its trades are copies, which do not stand
            return "vendor"
        for row in self.rng.sample(self.rows, len(self.rows)):
            value: Any = row
            for name in column.split("."):
                value = value and value[name]
            if value is not None:
                break
        step = self.rng.choice([0, 0, 0, 1, -1])
        if isinstance(value, datetime):
            return value.astimezone(timezone.utc) + timedelta(microseconds=step)
        if isinstance(value, date):
            return value + timedelta(step)
        if isinstance(value, Decimal):
            return self.rng.choice([value + step * Decimal("1e-9"), float(value), int(value)])
        if isinstance(value, str):
            return value if step == 0 else self.rng.choice([value[:1], value.lower(), "", "\ufffd", "x" * 90])
        return value if isinstance(value, (bool, float)) else abs(value + step) if column == "big" else value + step

    def leaf(self) -> tuple[str, Any]:
        column = self.rng.choice(self.columns)
        first, *inner = column.split(".")
        expression = pl.col("time").dt.epoch("ns") if column == "time_ns" else pl.col(first)
        expression = expression.struct.field(inner[0]) if inner else expression
        value, form = self.value(column), self.rng.random()
        others = [other for _ in range(3) if type(other := self.value(column)) is type(value)] or [value]
        if form < 0.07:
            return f"{column} is null", expression.is_null()
        if form < 0.25:
            is_like_column = isinstance(value, (str, date)) and not isinstance(value, datetime)
            return (f"{column} in ({', '.join(map(literal, [value, *others]))})",
                    expression.is_in([value, *others]) if is_like_column else expression.eq(value))
        if form < 0.35:
            return (f"{column} between {literal(value)} and {literal(others[0])}",
                    expression.is_between(pl.lit(value), pl.lit(others[0])))
        if form < 0.42 and isinstance(value, str):
            return f"{column} like {literal(value[:1] + '%')}", expression.str.starts_with(value[:1])
        operator = self.rng.choice(["=", "=", *OPERATORS])
        return f"{column} {operator} {literal(value)}", getattr(expression, OPERATORS[operator])(pl.lit(value))

    def make(self, depth: int = 2) -> tuple[str, Any]:
        form = self.rng.random()
        if depth == 0 or form < 0.3:
            return self.leaf()
        (sql, expression), (other_sql, other) = self.make(depth - 1), self.make(depth - 1)
        if form < 0.37:
            return f"not ({sql})", ~expression
        if form < 0.55:
            return f"({sql} or {other_sql})", expression | other
        return f"({sql} and {other_sql})", expression & other


def literal(value: Any) -> str:
    if isinstance(value, (str, date, float)):
        kind = {datetime: "timestamptz", date: "date", float: "double", str: "varchar"}[type(value)]
        return "'%s'::%s" % (str(value).replace("'", "''"), kind)
    return f"{value:f}" if isinstance(value, Decimal) else str(value)
