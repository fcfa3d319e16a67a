"""product_draws.py - seeded events, schemas and questions for product_model.py.

The events have few symbols, days and trade ids, so that times are equal, cancels find several trades, and filters
match. They stay within what the manual decides:

- Only the sources of MATCHED have second copies of trades, in symbols of their own, and they use no trade id twice.
  Each other source of trades has a venue of its own.
- Every body fits its schema, but it may come from an earlier or a later version of the message.
"""
import datetime
import random
from decimal import Decimal
from typing import Any, NamedTuple

from bar_model import DAY, NEW_YORK, S, clock
from product_model import MATCHED, MINUTE, Model, Question, Row, place_of, without_nulls
from random_schema import MESSAGE, random_message, random_proto
from schema_rig import Proto
from sluice_node import ev

DAYS = [datetime.date(2024, 11, day) for day in (4, 5, 12, 13)]  # bar_model.py knows that month's sessions
HOURS = [8, 9.5, 9.5, 12, 15.9, 16, 19.5]  # in New York; the last one is on the next day in UTC
VENUES = {"feed-a": "XNYS", "feed-b": "ARCX", "feed-c": "XNAS"}
SYMBOLS = ["AAPL", "AAPL", "AAPL", "MSFT", "MSFT", "IBM", "IBM", "BRK.B", "NESN€"]
COINS = ["BTC", "ETH"]
TYPE_NUMBERS = {"execution": 64, "order": 65, "thing": 66, "news": 67}  # `news` never gets a schema
TYPES = {"trade": 40, "quote": 25, "bar": 4, "orderbook": 6, "execution": 10, "order": 4, "thing": 4, "news": 2}

ORDER = 'syntax = "proto3"; package firm; message Order { string ticket = 1; sint64 qty = 2; bool is_open = 3; }'
EXECUTION = """syntax = "proto3"; package firm; import "google/protobuf/timestamp.proto";
enum Side { SIDE_UNKNOWN = 0; BUY = 1; SELL = 2; %(sides)s }
message Leg { string venue = 1; double price = 2; }
message Execution {
  string %(account)s = 1; %(qty)s qty = 2; Side side = 3; Leg leg = 4; google.protobuf.Timestamp sent = 5;
  repeated sint32 fills = 6; map<string, string> tags = 7; %(note)s %(added)s
}"""
FIRST_EXECUTION = {"sides": "", "account": "account", "qty": "int32", "note": "string note = 8;", "added": ""}
CHANGES = [{"added": "optional string desk = 9; int64 lots = 10;"}, {"sides": "SHORT = 3;"}, {"account": "client"},
           {"qty": "int64"}, {"note": ""}]

# The columns and patterns are valid under every version of the schemas.
TICK_COLUMNS = """time type symbol source id price size venue conditions trade_id cancels corrects sequence currency
    bid_price ask_size""".split()
COLUMNS = [*TICK_COLUMNS, "close", "volume", "execution.qty", "execution.side", "execution.leg.venue"]
TRADE_PATTERNS: list[dict[str, Any]] = [
    {"price": [{"numeric": [">=", 100]}]}, {"size": [{"numeric": [">", 800]}], "venue": ["XNYS", "XNAS"]},
    {"conditions": [{"exists": False}]}, {"attributes.desk": ["zürich"]}]
EXECUTION_PATTERNS: list[dict[str, Any]] = [
    {"execution.qty": [{"numeric": [">", 500]}]}, {"execution.account": ["ACC1"], "execution.side": ["BUY"]},
    {"execution.fills": [3]}, {"execution.tags.desk": [{"prefix": "d1"}]}]
PATTERNS = [*TRADE_PATTERNS, *EXECUTION_PATTERNS, {"symbol": [{"anything-but": "AAPL"}]},
            {"cancels": [{"exists": True}]}]


class Version(NamedTuple):
    """One version of the message Execution."""
    written: Proto
    read: Proto  # a removed field is still read
    renamed: dict[str, str]


def versions_of_execution(luck: random.Random) -> list[Version]:
    versions = []
    parts: dict[str, str] = {}
    for change in FIRST_EXECUTION, *luck.sample(CHANGES, len(CHANGES)):
        parts = {**parts, **change}
        versions.append(Version(Proto(EXECUTION % parts), Proto(EXECUTION % {**parts, "note": FIRST_EXECUTION["note"]}),
                                {"execution.account": "execution." + parts["account"]}))
    return versions


def serialized(event: Row) -> bytes:
    """The protobuf of one of the model's events."""
    def scale(numbers: list[Decimal]) -> int:
        return max([-int(number.as_tuple().exponent) for number in numbers], default=0)

    kind = event["type"]
    e = ev.Event(type=TYPE_NUMBERS.get(kind) or ev.EventType.Value(kind.upper()), source=event["source"],
                 id=event["id"].encode(), timestamp_ns=event["time"], symbol=event["symbol"],
                 attributes=event.get("attributes"))
    detail = e.custom if kind in TYPE_NUMBERS else getattr(e, kind)
    own = {name: value for name, value in event.items() if name in detail.DESCRIPTOR.fields_by_name}
    parts = [(detail, own)] + [(getattr(detail, side).add(), level) for side in ("bids", "asks")
                               for level in own.pop(side, [])]
    fields = [(message, name, value, "size" in name or name == "volume")
              for message, part in parts for name, value in part.items()]
    scales = [scale([value for _, _, value, is_size in fields if isinstance(value, Decimal) and is_size == of_sizes])
              for of_sizes in (False, True)]
    for message, name, value, is_size in fields:
        setattr(message, name, int(value.scaleb(scales[is_size])) if isinstance(value, Decimal) else value)
    if kind not in TYPE_NUMBERS:
        detail.price_scale, detail.size_scale = scales
    return bytes(e.SerializeToString(deterministic=True))


class Draws:
    """No draw depends on a record's index, because the node's own records come at times that no seed repeats."""

    def __init__(self, luck: random.Random) -> None:
        self.luck = luck
        self.executions = versions_of_execution(luck)
        self.others = {"order": (Proto(ORDER), "firm.Order"), "thing": (Proto(random_proto(luck, 12)), MESSAGE)}
        self.version = 0  # of Execution, in the cluster
        self.made = 0
        self.trades: list[Row] = []  # those with a trade id
        self.uncopied: list[Row] = []  # trades and cancels that only one of MATCHED has so far
        self.bars: list[tuple[str, int]] = []

    def maybe(self, chance: float, value: Any) -> Any:
        return value if self.luck.random() < chance else None

    def some(self, things: Any, most: int = 2) -> list[Any]:
        things = sorted(set(things))
        return self.luck.sample(things, self.luck.randint(1, min(most, len(things))))

    def time(self) -> int:
        r = self.luck
        return int(clock(NEW_YORK, r.choice(DAYS), r.choice(HOURS)) // MINUTE * MINUTE +
                   r.choice([0, 1, S, MINUTE - 1, MINUTE, r.randrange(9) * S, r.randrange(10 * MINUTE),
                             r.randrange(10 * MINUTE)]))

    def price(self, low: int = 90, high: int = 110) -> Decimal:
        decimals = self.luck.choice([0, 2, 2, 2, 4, 8])
        return Decimal(self.luck.randrange(low * 10**decimals, high * 10**decimals)).scaleb(-decimals)

    def size(self) -> Decimal:
        return Decimal(self.luck.randrange(1, 1000)).scaleb(self.luck.choice([0, 0, 0, -3]))

    # --- events --------------------------------------------------------------------------------------------------

    def events(self, n: int) -> list[Row]:
        """A batch is mixed, or has one type as a file does."""
        kinds = self.luck.choices(list(TYPES), list(TYPES.values()), k=n)
        return [self.event(kind) for kind in self.maybe(0.15, kinds[:1] * n) or kinds]

    def event(self, kind: str) -> Row:
        r = self.luck
        self.made += 1
        head = {"type": kind, "source": r.choice([*VENUES, "feed-a"]), "id": "e%d" % self.made, "time": self.time(),
                "symbol": self.maybe(0.1, "S%d" % r.randrange(30)) or r.choice(SYMBOLS),
                "attributes": self.maybe(0.1, {"desk": r.choice(["zürich", "tokyo"]), "n": str(self.made)})}
        event = without_nulls({**head, **getattr(self, kind)(head)})
        event["raw"] = serialized(event)
        self.trades += [event] if "trade_id" in event and event["source"] in VENUES else []
        return event

    def of_feed(self, source: str) -> Row:
        return {"source": source, "currency": None if source == "feed-c" else "USD",
                "sequence": self.maybe(0.6, self.luck.randint(1, 3))}

    def of_exchange(self, head: Row) -> Row:
        """A new trade, its cancel, or the other source's copy of one of those. A few copies have another size."""
        r = self.luck
        if not self.uncopied or r.random() < 0.4:
            self.uncopied.append({"source": r.choice(MATCHED), "symbol": r.choice(COINS), "time": head["time"],
                                  "price": self.price(), "size": self.size(), "trade_id": head["id"]})
            return self.uncopied[-1]
        first = self.uncopied.pop(r.randrange(len(self.uncopied)))
        copy = {**first, "source": MATCHED[first["source"] == MATCHED[0]]}
        if "cancels" in first:
            return copy
        if r.random() < 0.1:
            self.uncopied.append({"source": copy["source"], "symbol": first["symbol"], "time": first["time"] + S,
                                  "cancels": first["trade_id"]})
        return {**copy, "time": first["time"] + r.choice([0, 0, 400_000]),
                "size": self.maybe(0.05, self.size()) or first["size"]}

    def trade(self, head: Row) -> Row:
        r = self.luck
        if r.random() < 0.3:
            return self.of_exchange(head)
        trade = {**self.of_feed(head["source"]), "price": self.price(), "size": self.size(),
                 "venue": VENUES[head["source"]], "conditions": self.maybe(0.3, r.choice(["F", "I", "T", "@ I", "6"])),
                 "trade_id": self.maybe(0.8, str(r.randrange(40)))}
        if not self.trades or r.random() > 0.25:
            return trade
        named = r.choice(self.trades[-r.choice([5, len(self.trades)]):])
        later = r.choice([0, 1, 90 * S, 7 * DAY, 7 * DAY + 1, r.randrange(9 * DAY), r.randrange(DAY)])
        trade |= {**self.of_feed(named["source"]), "symbol": named["symbol"], "time": named["time"] + later,
                  "venue": self.maybe(0.7, VENUES[named["source"]]), "trade_id": self.maybe(0.3, trade["trade_id"])}
        if r.random() < 0.5:
            return {**trade, "corrects": named["trade_id"]}
        return {**trade, "cancels": named["trade_id"], "price": None, "size": None, "trade_id": None}

    def quote(self, head: Row) -> Row:
        quote = self.of_feed(self.luck.choice(["feed-a", "feed-a", "feed-b"]))  # feed-c's trades get the others' quotes
        for side in self.luck.choice([["bid"], ["ask"], ["bid", "ask"], ["bid", "ask"]]):
            quote |= {side + "_price": self.price(), side + "_size": self.size(),
                      side + "_venue": self.maybe(0.5, VENUES[quote["source"]])}
        return quote

    def bar(self, head: Row) -> Row:
        symbol, time = self.luck.choice(["IBM", "IBM", "BARS"]), head["time"] // MINUTE * MINUTE
        if self.bars and self.luck.random() < 0.3:  # a revision
            symbol, time = self.luck.choice(self.bars)
        self.bars.append((symbol, time))
        return {"source": "vendor", "symbol": symbol, "time": time, "length_ns": MINUTE, "low": self.price(80, 90),
                "high": self.price(110, 120), **{name: self.price() for name in ("open", "close", "vwap")},
                "volume": self.size(), "trades": self.luck.randint(1, 50)}

    def orderbook(self, head: Row) -> Row:
        r, is_snapshot = self.luck, self.luck.random() < 0.2
        book = {"source": "feed-b", "symbol": r.choice(["AAPL", "MSFT"]), "venue": "ARCX", "is_snapshot": is_snapshot}
        for side, sign in ("bids", -1), ("asks", 1):
            book[side] = [{"price": 100 + sign * Decimal(step) / 4,
                           "size": self.size() if is_snapshot or r.random() < 0.7 else Decimal(0)}
                          for step in sorted(self.some(range(1, 9), 4))]
        return book

    def execution(self, head: Row) -> Row:
        """The producer may be a version behind or ahead of the cluster."""
        def is_wide(version: Version) -> bool:
            qty = version.written["firm.Execution"].DESCRIPTOR.fields_by_name["qty"]
            return bool(qty.type == qty.TYPE_INT64)

        r = self.luck
        version = r.choice(self.executions[max(self.version - 1, 0):self.version + 2])
        kind = version.written["firm.Execution"]
        fields, account = kind.DESCRIPTOR.fields_by_name, "ACC%d" % r.randrange(3)
        drawn = {"account": account, "client": account, "side": r.choice(fields["side"].enum_type.values).number,
                 "qty": r.randrange(1000) << (r.choice([0, 32]) if is_wide(version) and
                                              is_wide(self.executions[self.version]) else 0),
                 "leg": {"venue": r.choice(["XNYS", ""]), "price": r.randrange(800) / 4},
                 "sent": {"seconds": head["time"] // S, "nanos": r.randrange(S)}, "fills": self.some(range(-5, 6), 3),
                 "tags": {"desk": "d%d" % r.randrange(20)}, "note": "n%d" % self.made, "desk": r.choice(["", "D"]),
                 "lots": r.randrange(3)}
        message = kind(**{name: value for name, value in drawn.items() if name in fields and r.random() < 0.8})
        return {"source": "oms", "body": message.SerializeToString(deterministic=True)}

    def message(self, kind: str) -> Row:
        proto, name = self.others[kind]
        return {"source": self.luck.choice(["oms", "feed-a"]),
                "body": random_message(self.luck, proto[name], is_plain=True).SerializeToString(deterministic=True)}

    def order(self, head: Row) -> Row:
        return self.message("order")

    def thing(self, head: Row) -> Row:
        return self.message("thing")

    def news(self, head: Row) -> Row:
        return {"schema": "news.v1", "body": self.luck.choice(["größe, \"€\"".encode(), b"\xff\0", b"long " * 400])}

    def stored_event(self, events: list[Row]) -> Row:
        """Draws by the ids, because a refusal may have changed the order of the log."""
        return self.luck.choice(sorted(events, key=lambda event: event["id"]))

    # --- questions -----------------------------------------------------------------------------------------------

    def filters(self, model: Model, types: Any = (), patterns: Any = (), chance: float = 0.3) -> Question:
        r, begin = self.luck, self.stored_event(model.log)["time"]
        drawn = {"symbol": self.some([*SYMBOLS, *COINS, "S1", "BARS"], 3),
                 "source": self.some([*VENUES, *MATCHED, "oms", "vendor"], 4),
                 "from": begin, "to": begin + r.choice([1, 70 * S, 3600 * S, DAY, 8 * DAY]),
                 "as-of": place_of(self.stored_event(model.log))[0], "type": self.some(types, 3) if types else None,
                 "where": r.choice(patterns) if patterns else None}
        return without_nulls({name: self.maybe(chance, value) for name, value in drawn.items()})

    def options(self, **drawn: Any) -> Question:
        return {name.replace("_", "-"): value for name, value in without_nulls(drawn).items()}

    def of_events(self, model: Model) -> Question:
        return self.filters(model, TYPES, PATTERNS) | self.options(
            order=self.maybe(0.5, self.luck.choice(["newest", "log"])), as_sent=self.maybe(0.2, True),
            limit=self.maybe(0.2, self.luck.randint(1, 100)))

    def of_counts(self, model: Model) -> Question:
        by = self.luck.choice(["", "type", "symbol", "source", "minute", "execution.side"])
        return self.filters(model, *((), EXECUTION_PATTERNS) if "." in by else (TYPES, PATTERNS)) | self.options(
            count=None if by else True, group_by=by or None, as_sent=self.maybe(0.2, True))

    def of_latest(self, model: Model) -> Question:
        kind, patterns = self.luck.choice([(None, ()), (None, ()), (["quote"], ()), (["trade"], TRADE_PATTERNS),
                                           (["execution"], EXECUTION_PATTERNS)])
        return self.filters(model, (), patterns) | self.options(latest=True, type=kind)

    def of_joins(self, model: Model) -> Question:
        return self.filters(model, (), TRADE_PATTERNS) | self.options(
            with_quote=True, quote_age_max=self.maybe(0.4, self.luck.choice([S, 300 * S, DAY])),
            quote_ties=self.maybe(0.4, self.luck.choice(["own", "none", "all"])),
            order=self.maybe(0.3, "newest"), as_sent=self.maybe(0.2, True))

    def of_bars(self, model: Model) -> Question:
        r = self.luck
        kind = r.choice(["trade", "trade", "quote", "bar", None, None])  # None: stored bars and trades
        has_stored = kind in ("bar", None)
        q = self.filters(model, (), TRADE_PATTERNS if kind == "trade" else ())
        if has_stored:  # no bound lies within a stored bar
            q |= {name: (q[name] // MINUTE + more) * MINUTE for name, more in (("from", 0), ("to", 1)) if name in q}
        session = self.maybe(0.3, r.choice(["regular", "pre", "post", "extended"]))
        q |= self.options(
            bars=r.choice(["1m", "1m", "5m", "1h", "1d", "1w"] + ([] if has_stored else ["1s", "15s"])),
            type=kind and [kind], session=session, calendar=session and "us_equities",
            time_zone=r.choice(["UTC", "America/New_York"]))
        if kind == "quote":
            return q | {"price": r.choice(["bid", "ask", "mid", "spread"])}
        conditions = {"trade": r.choice(["none", "cta"]), "bar": None, None: "none"}[kind]
        return q | self.options(conditions=conditions, vwap=self.maybe(0.3, True))

    def of_books(self, model: Model) -> Question:
        return self.options(book=self.luck.choice(["AAPL", "MSFT"]), at=self.maybe(0.7, self.time()),
                            as_of=self.maybe(0.3, place_of(self.stored_event(model.log))[0]))

    def questions(self, model: Model, n: int) -> list[Question]:
        """Questions without a filter, which a node answers from its totals and caches, and n of each kind."""
        plain: list[Question] = [
            {}, {"group-by": "type"}, {"latest": True}, {"latest": True, "type": ["execution"]}, {"with-quote": True},
            {"bars": "1m", "conditions": "none"}, {"book": "AAPL"}]
        kinds = self.of_events, self.of_counts, self.of_latest, self.of_joins, self.of_bars
        return plain + [self.of_books(model)] + [kind(model) for kind in kinds for _ in range(n)]
