"""export_model.py - random events of every kind, and the rows that docs/read/export.md promises for them."""
import base64
import calendar
import decimal
import json
import random
import time
from decimal import Decimal

from sluice_node import ev, expect, expect_equal

BY_TYPE = {
    "timestamptz": "time venue_timestamp receive_time record_time",
    "long": "time_ns trades length_ns sequence venue_timestamp_ns receive_time_ns",
    "decimal": "price size bid_price bid_size ask_price ask_size open high low close volume vwap",
    "boolean": "is_snapshot extra_is_whole timestamp_assigned id_assigned",
    "int": "node region risk", "list": "bids asks", "map": "attributes", "binary": "raw"}
# A name's place is its field id.
NAMES = """time time_ns type symbol source id price size bid_price bid_size ask_price ask_size bids asks is_snapshot
    open high low close volume vwap trades length_ns currency venue bid_venue ask_venue conditions aggressor trade_id
    cancels corrects sequence venue_timestamp venue_timestamp_ns schema body body_base64 other_type attributes
    traceparent extra extra_is_whole envelope timestamp_assigned ingestion_id receive_time receive_time_ns record_time
    session node region id_assigned risk raw""".split()
TYPES = {name: next((kind for kind, names in BY_TYPE.items() if name in names.split()), "string") for name in NAMES}
ARROW_NAMES = [name for name in NAMES if name not in ("time_ns", "venue_timestamp_ns", "receive_time_ns")]
EXACT = decimal.Context(prec=60, rounding=decimal.ROUND_HALF_EVEN)


def own_field(data):
    """Field 100 of any message."""
    return b"\xa2\x06" + ev.Custom(body=data or b"x").SerializeToString()[1:]


class Maker:
    """Makes one event, and notes its exact values by the names of the columns."""

    def __init__(self, luck, number, now_ns):
        self.luck, self.number, self.values = luck, number, {}
        self.event = e = ev.Event(timestamp_ns=now_ns - luck.randrange(3600 * 10**9))
        self.values.update(time=e.timestamp_ns, time_ns=e.timestamp_ns)
        self.texts(e, symbol=80)
        e.source = self.values["source"] = luck.choice(["feed", "zürich", "a-source-of-more-than-sixteen-bytes"])
        readable = luck.choice(["t-", "é:", "1234567890123456789"])
        odd = luck.choice([b"\xff", b"hex:", b"\n", b"\x7f"])
        e.id = (readable.encode() if luck.random() < 0.7 else b"x" * luck.choice([0, 0, 20]) + odd) + b"%d" % number
        is_text = e.id.startswith(readable.encode()) or b"xhex:" in e.id
        self.values["id"] = e.id.decode() if is_text else "hex:" + e.id.hex()
        luck.choice([self.trade] * 4 + [self.quote] * 3 + [self.book, self.book, self.bar, self.custom, self.whole])()
        self.annotate()

    def text(self, most):
        n = self.luck.choice([0, 1, 1, 4, 15, 16, 17, 33, most])
        letters = self.luck.choice(["A", "AB", 'ab ,"=', "aé€😀"])
        return "".join(self.luck.choices(letters, k=n)).encode()[:most].decode(errors="ignore")

    def texts(self, message, **limits):
        for name, most in limits.items():
            setattr(message, name, self.text(most))
            self.values[name] = getattr(message, name) or None

    def digits(self, signed):
        low, high = 1 - 2**63 if signed else 0, 2**63 - 1
        usual = self.luck.randrange(10**7)
        return self.luck.choice([0, 5, 15, 25, low, high, self.luck.randint(low, high)] + 6 * [usual])

    def scale(self, detail):
        detail.price_scale, detail.size_scale = self.luck.choices([0, 2, 4, 8, 9] * 4 + [10, 13, 18], k=2)

    def numbers(self, message, detail, prices, sizes):
        for name in prices + sizes:
            setattr(message, name, self.digits(name in prices))
        return {name: Decimal(getattr(message, name)).scaleb(-(detail.price_scale if name in prices
                                                               else detail.size_scale), EXACT)
                for name in prices + sizes}

    def counter(self):
        return self.luck.choice([0, self.number + 1, 2**63 - 1] * 6 + [2**63, 2**64 - 1])

    def market(self, name, kind):
        detail = getattr(self.event, name)
        self.event.type, self.values["type"] = kind, name
        self.scale(detail)
        self.texts(detail, currency=16)
        if name != "bar":
            detail.sequence, detail.venue_timestamp_ns = self.counter(), self.counter()
            self.values.update(sequence=detail.sequence or None, venue_timestamp=detail.venue_timestamp_ns or None,
                               venue_timestamp_ns=detail.venue_timestamp_ns or None)
        return detail

    def trade(self):
        t = self.market("trade", ev.TRADE)
        self.values.update(self.numbers(t, t, ["price"], ["size"]))
        self.texts(t, venue=32, conditions=16, trade_id=64)
        t.aggressor = self.luck.randrange(3)
        self.values["aggressor"] = [None, "buy", "sell"][t.aggressor]
        if self.luck.random() < 0.3:
            self.texts(t, **{self.luck.choice(["cancels", "corrects"]): 64})
        if t.cancels and self.luck.random() < 0.5:
            t.price = t.size = self.values["price"] = self.values["size"] = 0
        if t.cancels:
            self.values.update(price=self.values["price"] or None, size=self.values["size"] or None)

    def quote(self):
        q = self.market("quote", ev.QUOTE)
        self.texts(q, bid_venue=32, ask_venue=32, conditions=16)
        for side in self.luck.choice([["bid"], ["ask"], ["bid", "ask"], ["bid", "ask"]]):
            values = self.numbers(q, q, [side + "_price"], [side + "_size"])
            self.values.update(values if any(values.values()) else {})

    def book(self):
        b = self.market("orderbook", ev.ORDERBOOK)
        self.texts(b, venue=32)
        for side in "bids", "asks":
            self.values[side] = []
            for _ in range(self.luck.choice([0, 1, 2, 9, 50])):
                level = getattr(b, side).add(orders=self.luck.choice([0, 3, 2**32 - 1]))
                values = self.numbers(level, b, ["price"], ["size"])
                self.values[side].append({**values, "orders": level.orders or None})
        is_simple = all(len(side) <= 1 and all(level.size for level in side) for side in (b.bids, b.asks))
        b.is_snapshot = self.values["is_snapshot"] = is_simple  # a snapshot has to be sorted, and to have sizes

    def bar(self):
        b = self.market("bar", ev.BAR)
        self.texts(b, venue=32)
        while True:
            self.values.update(self.numbers(b, b, ["open", "high", "low", "close", "vwap"], ["volume"]))
            if b.high >= b.low:
                break
        b.length_ns, b.trades = 60 * 10**9, self.counter() % 2**63
        self.values.update(vwap=self.values["vwap"] or None, length_ns=b.length_ns, trades=b.trades or None)

    def custom(self):
        self.event.type, self.values["type"] = 70, "news"
        self.texts(self.event.custom, schema=64)
        body = self.event.custom.body = self.text(3000).encode() + self.luck.choice([b"", b"\0", b"\xc0"])
        if body.endswith(b"\xc0"):
            self.values["body_base64"] = base64.b64encode(body).decode()
        else:
            self.values["body"] = body.decode() or None

    def whole(self):
        """Only such an event may be of an unknown type, or be a trade without a price."""
        x = self.event.extra
        x.json, x.is_whole = '{"n": %d}' % self.number, True
        self.event.type, x.type = self.luck.choice([(ev.TRADE, ""), (ev.OTHER, "heartbeat")])
        self.values.update(type=x.type or "trade", other_type=x.type or None, extra='{"n":%d}' % self.number,
                           extra_is_whole=True)

    def annotate(self):
        e = self.event
        if self.luck.random() < 0.2:
            for i in range(self.luck.choice([1, 2, 16])):
                e.attributes["k%d" % i + self.text(20)] = self.text(128)
            self.values["attributes"] = sorted(e.attributes.items())
        if self.luck.random() < 0.1:
            e.traceparent = bytes(self.luck.randrange(1, 256) for _ in range(25))
            digits = e.traceparent.hex()
            self.values["traceparent"] = "00-%s-%s-%s" % (digits[:32], digits[32:48], digits[48:])
        if self.luck.random() < 0.1 and not e.extra.json:
            e.extra.json, e.extra.envelope, e.extra.timestamp_assigned = '{"a": [1.50, "é"]}', '{"source": "s"}', True
            self.values.update(extra='{"a":[1.50,"é"]}', envelope='{"source":"s"}', timestamp_assigned=True)
        if self.luck.random() < 0.1:
            parts = [getattr(e, name) for name in (e.WhichOneof("detail"), "extra") if name and e.HasField(name)]
            self.luck.choice([e, *parts, *e.orderbook.asks[-2:]]).MergeFromString(own_field(b"account-4711"))
            self.values["has_own_fields"] = True


def nanoseconds(text):
    return calendar.timegm(time.strptime(text[:19], "%Y-%m-%dT%H:%M:%S")) * 10**9 + int(text[20:29])


def store(node, seed, n):
    """Sends n events. Returns their values in the order of the log, with their bytes as `raw`."""
    node.set("trades.prefer", "feed,zürich")  # the sources share symbols and trade ids
    luck, now_ns = random.Random(seed), time.time_ns()
    made = [Maker(luck, number, now_ns) for number in range(n)]
    events = [{**m.values, "raw": m.event.SerializeToString()} for m in made]
    node.set("type.news", "70")
    with node.stream() as s:
        for at in range(0, n, 20):
            receipt = s.batch([e["raw"] for e in events[at:at + 20]])
            expect(receipt.refused == 0 and receipt.duplicates == 0, "all are taken:", receipt)
    shown = node.cli("query", "--order", "log", "--json").stdout.splitlines()
    for e, added in zip(events, map(json.loads, shown), strict=True):
        e.update(ingestion_id=added["ingestionId"], receive_time=nanoseconds(added["receiveTime"]),
                 receive_time_ns=nanoseconds(added["receiveTime"]), record_time=nanoseconds(added["recordTime"]),
                 id_assigned=False, **{name: added.get(name) for name in ("session", "node", "region", "risk")})
    return events


def row_of(event, names, in_nanoseconds, decimals=9):
    changed = [event.get("has_own_fields")]

    def fit(kind, value):
        if value is None:
            return None
        if kind == "list":
            return [{**level, "price": fit("decimal", level["price"]), "size": fit("decimal", level["size"])}
                    for level in value]
        if kind == "timestamptz" and not in_nanoseconds:
            return value // 1000
        fitted = (value.quantize(Decimal(1).scaleb(-decimals), context=EXACT) if kind == "decimal"
                  else None if kind in ("long", "timestamptz") and value >= 2**63 else value)
        changed.append(fitted != value)
        return fitted

    row = {name: fit(TYPES[name], event.get(name)) for name in names}
    return {**row, "raw": event["raw"] if any(changed) else None} if "raw" in names else row


def compare(rows, events, names, in_nanoseconds, what, decimals=9):
    expect_equal(len(rows), len(events), "the rows of " + what)
    for got, event in zip(rows, events):
        expect_equal(list(got), names, "the columns of " + what)
        for name, wanted in row_of(event, names, in_nanoseconds, decimals).items():
            value = sorted(got[name]) if name == "attributes" and got[name] else got[name]
            expect_equal(value, wanted, "%s of %s in %s" % (name, event["id"], what))
