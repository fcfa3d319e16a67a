"""table_model.py - the questions that every engine is asked about the table, and their answers from plain rows.

The tests' Python and the engines' own both import it, so it needs nothing but the standard library.
"""
import datetime
from decimal import Decimal

DAY_NS = 86400 * 10**9
FIRST_DAY = 15986  # 2013-10-08, where the history begins
COLUMNS = ("id", "time_ns", "price", "size", "bid_price", "bids", "asks", "attributes")
# Each is a list of (column, operator, value). The value of `time` counts days since 1970.
FILTERS = {
    "all": [],
    "day": [("time", ">=", FIRST_DAY + 1), ("time", "<", FIRST_DAY + 2)],
    "type": [("type", "=", "orderbook")],
    "symbol": [("symbol", "=", "IBM")],
    "first symbol": [("symbol", "=", "AAPL")],
    "last symbol": [("symbol", "=", "ÖMV")],
    "together": [("time", ">=", FIRST_DAY), ("time", "<", FIRST_DAY + 1), ("type", "=", "trade"),
                 ("symbol", "=", "IBM")],
    "last nanosecond": [("time_ns", "=", (FIRST_DAY + 1) * DAY_NS - 1)],
}
DECIMALS = ("price", "size", "bid_price", "bid_size", "ask_price", "ask_size", "open", "high", "low", "close", "volume",
            "vwap")
# Each of these columns is null in all files of the other types. pyiceberg wants all nine decimals.
FILTERS.update({"large " + column: [(column, ">=", Decimal("100.250000000"))] for column in DECIMALS})
FILTERS.update({"negative " + column: [(column, "<", Decimal("-0.500000000"))]
                for column in ("price", "bid_price", "low")})
FILTERS["around zero"] = [("price", ">=", Decimal("-50.500000000")), ("price", "<", Decimal("50.500000000"))]
OPERATORS = {"=": "__eq__", ">=": "__ge__", "<": "__lt__"}


def midnight(day):
    return datetime.datetime.fromtimestamp(day * 86400, datetime.timezone.utc)


def condition(terms, time_format):
    """As SQL, whose literal of a time has this format."""
    return " and ".join("%s %s %s" % (column, operator, midnight(value).strftime(time_format) if column == "time"
                                      else value if column in DECIMALS else repr(value))
                        for column, operator, value in terms) or "true"


def expression(terms, column_named):
    """As an expression of pyarrow or Polars."""
    found = column_named("type") == column_named("type") if not terms else None
    for column, operator, value in terms:
        term = getattr(column_named(column), OPERATORS[operator])(midnight(value) if column == "time" else value)
        found = term if found is None else found & term
    return found


def selected(rows, terms):
    def value_of(row, column):
        return row["time_ns"] // DAY_NS if column == "time" else row.get(column)
    return [row for row in rows if all(value_of(row, column) is not None
                                       and getattr(value_of(row, column), OPERATORS[operator])(value)
                                       for column, operator, value in terms)]


def sql(levels_sum, attribute):
    """The columns of a SELECT that gives what measure() does."""
    return ", ".join("cast(coalesce(%s, 0) as varchar)" % part for part in (
        "count(*)", "count(distinct id)", "max(time_ns)", "sum(price)", "sum(price * size)", "sum(bid_price)",
        "sum(%s)" % levels_sum.format(side="bids", field="price"),
        "sum(%s)" % levels_sum.format(side="asks", field="size"),
        "sum(case when %s = 'désk 1' then 1 else 0 end)" % attribute))


def measure(rows):
    def present(column):
        return [row for row in rows if row[column] is not None]

    def desk(attributes):  # a dict, pairs, or structs
        pairs = attributes.items() if isinstance(attributes, dict) else attributes
        return dict(pair.values() if isinstance(pair, dict) else pair for pair in pairs).get("desk")

    return [Decimal(x) for x in (
        len(rows), len({row["id"] for row in rows}), max((int(row["time_ns"]) for row in rows), default=0),
        sum(row["price"] for row in present("price")), sum(row["price"] * row["size"] for row in present("price")),
        sum(row["bid_price"] for row in present("bid_price")),
        sum(level["price"] for row in present("bids") for level in row["bids"]),
        sum(level["size"] for row in present("asks") for level in row["asks"]),
        sum(desk(row["attributes"]) == "désk 1" for row in present("attributes")))]
