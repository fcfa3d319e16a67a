"""product_model.py - what the manual says that every reader of a log gets, in lists and dicts. It starts no program,
knows nothing of segments, indexes or packs, and computes each answer from all events.

An event and a row of an answer are dicts with the names of an export's columns, without those that have no value. Times
are nanoseconds, and prices and sizes are Decimals. A row of a type with a schema also has its message, as an object of
Google's library, under the type's name. An event has its protobuf in `raw`.

A question is a dict with the options of `sluice query`:

    model.answer({"symbol": ["AAPL"], "from": ns, "with-quote": True})

The answers are made in layers, and a new rule belongs into exactly one of them:

    visible()    the events as they were sent, without the withdrawn ones
    standing()   those events after cancels, corrections and revisions of bars
    once()       the same without second copies of trades
    chosen()     the rows that pass a question's filters
    answer()     events, counts, the latest events, trades with quotes, bars and books
"""
import base64
import collections
import dataclasses
import functools
import json
from decimal import Decimal
from fractions import Fraction
from typing import Any

import bar_model
import pattern_model
from bar_model import DAY, S, Tick
from random_schema import Digits, as_json, scalars, values

Row = dict[str, Any]
Question = dict[str, Any]
Place = tuple[int, int]  # a record's index, and a slot in that record
# The manual lets these two sources alternate, so only their trade ids decide. No other two have trades of one venue.
MATCHED = ["binance", "binance-trades"]
MINUTE, END = 60 * S, 2**64
SIDES = {side: (side + "_price", side + "_size", side + "_venue") for side in ("bid", "ask")}


@functools.cache
def place_in(ingestion_id: str) -> Place:
    _, index, slot = ingestion_id.split("-")
    return int(index), int(slot)


def place_of(row: Row) -> Place:
    return place_in(row["ingestion_id"])


def by_time(rows: list[Row]) -> list[Row]:
    return sorted(rows, key=lambda row: (row["time"], place_of(row)))


def without_nulls(row: Row) -> Row:
    return {name: value for name, value in row.items() if value is not None}


def tick_of(row: Row) -> Tick:
    """An event as bar_model.py takes it, without its prices and sizes."""
    names = row.keys() & {"venue", "conditions", "sequence", "trade_id", "cancels", "corrects"}
    return Tick(row["time"], row["symbol"], row["source"], place=place_of(row), **{name: row[name] for name in names})


def in_market_order(rows: list[Row]) -> list[Row]:
    """By time, and the rows of one source and time by their sequence."""
    at = {place_of(row): row for row in rows}
    return [at[tick.place] for tick in bar_model.in_order([tick_of(row) for row in rows])]


def grouped(rows: list[Row], *names: str) -> dict[Any, list[Row]]:
    groups = collections.defaultdict(list)
    for row in rows:
        groups[tuple(row[name] for name in names)].append(row)
    return groups


def has_unknowns(message: Any) -> bool:
    """Whether a body has a field or an enum value that its schema lacks."""
    known = type(message).FromString(message.SerializeToString())
    known.DiscardUnknownFields()
    return known.ByteSize() != message.ByteSize() or any(isinstance(v, Digits) for v in scalars(values(message)))


def for_patterns(value: Any) -> Any:
    """JSON as pattern_model.py takes it."""
    if isinstance(value, dict):
        return {name: for_patterns(inner) for name, inner in value.items()}
    if isinstance(value, list):
        return [for_patterns(entry) for entry in value]
    if isinstance(value, bool):
        return pattern_model.Scalar(json.dumps(value), json.dumps(value))
    return pattern_model.Scalar("text" if isinstance(value, str) else "number", str(value))


@dataclasses.dataclass
class Withdrawal:
    """Hides the events in the records from `first` to `last` that pass `scope`, a question with a source."""
    scope: Question
    first: int
    last: int

    def hides(self, event: Row) -> bool:
        return (event["source"] in self.scope["source"] and self.first <= place_of(event)[0] <= self.last and
                passes(event, self.scope))


def passes(row: Row, q: Question) -> bool:
    """Applies all filters but the pattern."""
    return (q.get("from", 0) <= row["time"] < q.get("to", END) and
            all(row[name] in q[name] for name in ("type", "source", "symbol") if name in q))


@dataclasses.dataclass
class Model:
    log: list[Row] = dataclasses.field(default_factory=list)  # in the order of the log; a body is bytes here
    withdrawals: dict[int, Withdrawal] = dataclasses.field(default_factory=dict)  # by their numbers
    schemas: dict[str, Any] = dataclasses.field(default_factory=dict)  # the class that reads each type's bodies
    renamed: dict[str, str] = dataclasses.field(default_factory=dict)  # a field's former path, and its present one
    preferred: list[str] = dataclasses.field(default_factory=list)  # trades.prefer: both of MATCHED, or none

    def copy(self) -> "Model":
        return Model(list(self.log), dict(self.withdrawals), dict(self.schemas), dict(self.renamed), self.preferred)

    def store(self, events: list[Row]) -> None:
        self.log = sorted(self.log + events, key=place_of)

    # --- the layers ----------------------------------------------------------------------------------------------

    def is_hidden(self, event: Row) -> bool:
        return any(withdrawal.hides(event) for withdrawal in self.withdrawals.values())

    def decoded(self, event: Row) -> Row:
        if "body" not in event:
            return event
        row = {name: value for name, value in event.items() if name != "body"}
        if event["type"] in self.schemas:
            row[event["type"]] = self.schemas[event["type"]].FromString(event["body"])
        try:
            return without_nulls({**row, "body": event["body"].decode() or None})
        except UnicodeDecodeError:
            return {**row, "body_base64": base64.b64encode(event["body"]).decode()}

    def visible(self, q: Question) -> list[Row]:
        """A withdrawal applies even if it came after the record `as-of`."""
        is_listed = self.withdrawals[q["withdrawal"]].hides if "withdrawal" in q else lambda e: not self.is_hidden(e)
        return [self.decoded(e) for e in self.log if is_listed(e) and place_of(e)[0] <= q.get("as-of", END)]

    def corrections(self, rows: list[Row]) -> dict[Place, Row | None]:
        """Has a key for each trade that is not cancelled. The value is the correction that counts, if there is one."""
        trades = {place_of(row): row for row in rows if row["type"] == "trade"}
        return {t.place: trades.get(t.correction) for t in bar_model.amended(map(tick_of, trades.values()))}

    def revised(self, rows: list[Row]) -> list[Row]:
        """The stored bars of which a later revision follows in the log. No bar has a venue."""
        bars = grouped([row for row in rows if row["type"] == "bar"], "source", "symbol", "time", "length_ns")
        return [row for revisions in bars.values() for row in revisions[:-1]]

    def standing(self, rows: list[Row]) -> list[Row]:
        def corrected(row: Row) -> Row:
            by = corrections.get(place_of(row))
            return without_nulls({**row, **{n: by.get(n) for n in ("price", "size", "conditions")}}) if by else row

        corrections, revised = self.corrections(rows), set(map(place_of, self.revised(rows)))
        return [corrected(row) for row in rows
                if (place_of(row) in corrections if row["type"] == "trade" else place_of(row) not in revised)]

    def copies(self, q: Question) -> tuple[set[Place], list[tuple[Row, Row]]]:
        """Returns the places of the twins that do not stand, and the pairs of trades that are in doubt. Each pair has
        the preferred trade first, or else the one that was stored first."""
        def values_of(row: Row) -> Any:
            now = standing.get(place_of(row))
            return now and (now["price"], now["size"])

        rows = [row for row in self.visible(q) if row["source"] in MATCHED and "source" not in q]
        standing, twins, doubts = {place_of(row): row for row in self.standing(rows)}, set(), []
        sent = [row for row in rows if not row.keys() & {"cancels", "corrects"}]
        for pair in (pair for pair in grouped(sent, "symbol", "trade_id").values() if len(pair) == 2):
            first, second = pair[::-1] if [pair[1]["source"]] == self.preferred[:1] else pair
            if values_of(first) == values_of(second) and abs(first["time"] // 10**6 - second["time"] // 10**6) <= 1:
                twins.add(place_of(second))
            else:
                doubts.append((first, second))
        return twins, doubts

    def once(self, q: Question) -> list[Row]:
        twins, doubts = self.copies(q)
        overruled = {(row["source"], row["symbol"], row["time"] // DAY) for _, row in doubts if self.preferred}
        return [row for row in self.standing(self.visible(q))
                if place_of(row) not in twins and (row["source"], row["symbol"], row["time"] // DAY) not in overruled]

    def field(self, row: Row, path: str) -> Any:
        """The value of a column, or of a path like execution.leg.venue as JSON has it. None: there is no value."""
        first, *inner = self.renamed.get(path, path).split(".")
        value = row.get(first)
        if inner and value is not None and first in self.schemas:
            value = as_json(values(value), value.DESCRIPTOR)
        for name in inner:
            value = value and value.get(name)
        return value

    def matches(self, row: Row, pattern: dict[str, Any]) -> bool:
        """The pattern's keys are paths with dots, in which a column has the same name as in JSON."""
        fields = without_nulls({path: self.field(row, path) for path in pattern})
        return bool(pattern_model.answer(for_patterns(pattern), for_patterns(fields)) == 1)

    def chosen(self, rows: list[Row], q: Question) -> list[Row]:
        return [row for row in rows if passes(row, q) and ("where" not in q or self.matches(row, q["where"]))]

    # --- queries -------------------------------------------------------------------------------------------------

    def answer(self, q: Question) -> list[Row]:
        for option, rows in (("count", self.count), ("group-by", self.counts), ("latest", self.latest),
                             ("with-quote", self.with_quotes), ("bars", self.bars), ("book", self.book)):
            if option in q:
                return rows(q)[:q.get("limit")]
        return self.events(q)[:q.get("limit")]

    def events(self, q: Question) -> list[Row]:
        order = q.get("order", "oldest")
        is_as_sent = "as-sent" in q or "withdrawal" in q or order == "log"
        rows = self.chosen(self.visible(q) if is_as_sent else self.once(q), q)
        return rows if order == "log" else by_time(rows)[::-1 if order == "newest" else 1]

    def count(self, q: Question) -> list[Row]:
        return [{"events": len(self.events(q))}]

    def counts(self, q: Question) -> list[Row]:
        """The manual promises no order of the groups."""
        by = q["group-by"]
        q = {**q, "type": [by.partition(".")[0]]} if "." in by else q
        counts = collections.Counter(row["time"] // MINUTE * MINUTE if by == "minute" else self.field(row, by)
                                     for row in self.events(q))
        return [without_nulls({by: group, "events": events}) for group, events in counts.items()]

    def last_quote(self, quotes: list[Row]) -> Row:
        """The last one of a symbol's quotes in the market's order. A one-sided quote gets the last other side. The
        result has the time of each side in `times`."""
        last = quotes[-1]
        times = {side: last["time"] for side in SIDES if side + "_price" in last}
        for earlier in reversed(quotes[:-1] if len(times) == 1 else []):
            if (earlier["source"], earlier.get("currency")) != (last["source"], last.get("currency")):
                continue
            sides = [side for side in SIDES if side + "_price" in earlier]
            if len(sides) != 1 or last["time"] - earlier["time"] > 7 * DAY:
                break
            if sides[0] not in times:
                return {**last, **without_nulls({name: earlier.get(name) for name in SIDES[sides[0]]}),
                        "times": {**times, sides[0]: earlier["time"]}}
        return {**last, "times": times}

    def latest(self, q: Question) -> list[Row]:
        """A cancel after `to` does not count here, and a corrected trade appears as its correction's row."""
        known = [row for row in self.visible(q) if row["time"] < q.get("to", END)]
        corrections, answer = self.corrections(known), []
        rows = grouped(self.chosen(self.standing(known), {"type": ["trade", "quote"], **q}), "symbol", "type")
        for (_, kind), own in sorted(rows.items(), key=lambda group: (group[0][0], group[0][1] != "trade")):
            last = self.last_quote(in_market_order(own)) if kind == "quote" else in_market_order(own)[-1]
            answer.append(corrections.get(place_of(last)) or without_nulls({**last, "times": None}))
        return answer

    def with_quotes(self, q: Question) -> list[Row]:
        """No trade may have an own quote. test_quote_ties.py has those."""
        def joined(trade: Row) -> Row:
            end = trade["time"] + (q.get("quote-ties") == "all")
            before = [row for row in quotes[trade["symbol"], ] if row["time"] < end]
            before = [row for row in before if row["source"] == trade["source"]] or before
            if not before or "cancels" in trade or "corrects" in trade:
                return trade
            quote = self.last_quote(before)
            fresh = [side for side, ns in quote["times"].items() if trade["time"] - ns <= q.get("quote-age-max", END)]
            return without_nulls({**trade, **{name: quote.get(name) for side in fresh for name in SIDES[side]},
                                  "quote_time": quote["time"] if fresh else None})

        of_sources = self.chosen(self.visible(q), without_nulls({"type": ["quote"], "source": q.get("source")}))
        quotes = collections.defaultdict(list, {symbol: in_market_order(own)
                                                for symbol, own in grouped(of_sources, "symbol").items()})
        return [joined(trade) for trade in self.events({**q, "type": ["trade"]})]

    def bars(self, q: Question) -> list[Row]:
        """Stored bars must be of a minute and without a venue, so each replaces all trades of its symbol and minute."""
        types = q.get("type", ["quote"] if "price" in q else ["trade", "bar"])
        rows = self.chosen(self.once(q), {**{n: q[n] for n in ("symbol", "source", "where") if n in q}, "type": types})
        stored = {(row["symbol"], row["time"]): row for row in rows if row["type"] == "bar"}
        ticks = [dataclasses.replace(tick_of(row), price=Fraction(row.get("price", row.get("bid_price", 0))),
                                     size=Fraction(row.get("size", 0)),
                                     ask=Fraction(row.get("ask_price", 0)) if row["type"] == "quote" else None)
                 for row in rows
                 if row["type"] != "bar" and (row["symbol"], row["time"] // MINUTE * MINUTE) not in stored]
        for bar in stored.values():  # it becomes five trades, of which one has its whole volume
            for n, name in enumerate(("open", "high", "low", "vwap", "close")):
                volume, trades = (bar["volume"], bar["trades"]) if name == "vwap" else (0, 0)
                ticks.append(Tick(bar["time"] + n, bar["symbol"], bar["source"], Fraction(bar[name]), Fraction(volume),
                                  place=(*place_of(bar), n), trades=trades))
        options = {name: value for name, value in q.items() if name not in ("symbol", "source") and value != "none"}
        columns = ["time", "symbol", "open", "high", "low", "close",
                   *(["quotes"] if "price" in q else ["volume", "trades"]), "vwap"]
        return [without_nulls({name: Decimal("%de-18" % (value * 10**18)) if isinstance(value, Fraction) else value
                               for name, value in zip(columns, row)})
                for row in bar_model.Question({**options, "length": q["bars"]}).answer(ticks)]

    def book(self, q: Question) -> list[Row]:
        """A symbol's book must have one source and venue, and no sequence numbers. Of a doubtful book, nothing else
        is known."""
        rows = by_time(self.chosen(self.visible(q), {"type": ["orderbook"], "symbol": [q["book"]],
                                                     "to": q.get("at", END) + 1}))
        snapshots = [at for at, row in enumerate(rows) if row["is_snapshot"]]
        if not snapshots:
            return [{"doubtful": True}] if rows else []
        book = {"time": rows[-1]["time"], "ingestion_id": rows[-1]["ingestion_id"]}
        for side in "bids", "asks":
            sizes = {level["price"]: level["size"] for row in rows[snapshots[-1]:] for level in row[side]}
            book[side] = [{"price": price, "size": sizes[price]}
                          for price in sorted(sizes, reverse=side == "bids") if sizes[price]]
        return [book]

    # --- the other readers ---------------------------------------------------------------------------------------

    def table(self) -> list[Row]:
        """The rows of the Iceberg table, in no order."""
        rows = self.visible({})
        corrections = self.corrections(rows)
        changed = [row for row in rows if row["type"] == "trade" and corrections.get(place_of(row), row) is not None]
        return self.standing(rows) + [
            {**row, "type": "_amendment" if "cancels" in row or "corrects" in row else "_amended"}
            for row in changed + self.revised(rows)]

    def deliveries(self, pattern: dict[str, Any], events: list[Row]) -> list[Row]:
        """What a rule delivers if it reads these events of the log now. It gets them as they were sent."""
        return self.chosen([self.decoded(event) for event in events if not self.is_hidden(event)], {"where": pattern})
