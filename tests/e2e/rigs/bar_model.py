"""bar_model.py - bars as read/bars.md describes them, in plain Python: it sorts all events, and walks through them."""
import collections
import dataclasses
import datetime
import functools
import zoneinfo
from fractions import Fraction

S = 10**9
DAY = 86400 * S
NEW_YORK, TOKYO = zoneinfo.ZoneInfo("America/New_York"), zoneinfo.ZoneInfo("Asia/Tokyo")
EPOCH = datetime.date(1970, 1, 1)
LENGTHS = {"s": S, "m": 60 * S, "h": 3600 * S, "d": DAY, "w": 7 * DAY}
# A calendar with a lunch break, for the configuration and for the model.
TOKYO_CALENDAR = ('[{name: tokyo, zone: Asia/Tokyo, venues: [XTKS], '
                  'sessions: {regular: [["09:00", "11:30"], ["12:30", "15:00"]]}}]')


@dataclasses.dataclass
class Tick:
    ns: int
    symbol: str
    source: str
    price: Fraction = Fraction(0)  # of a quote: its bid
    size: Fraction = Fraction(0)
    ask: Fraction | None = None    # None: it is a trade
    venue: str = ""
    conditions: str = ""
    sequence: int = 0
    trade_id: str = ""
    cancels: str = ""
    corrects: str = ""
    place: tuple = ()              # in the log
    correction: tuple = ()         # of a corrected trade: the place of the correction whose values it has
    trades: int = 1                # how many trades it counts as in a bar
    ask_venue: str = ""            # `venue` is that of a quote's bid
    currency: str = ""


def clock(zone, date, hours=0.0):
    midnight = datetime.datetime.combine(date, datetime.time(), zone)
    return int((midnight + datetime.timedelta(hours=hours)).timestamp()) * S


def date_of(zone, ns):
    return datetime.datetime.fromtimestamp(ns // S, zone).date()


@functools.cache
def hours(zone, date, session):
    """The times of a session in November 2024, as a list of (from, until)."""
    close, end = (13, 17) if date == datetime.date(2024, 11, 29) else (16, 20)
    table = {"pre": [(4, 9.5)], "regular": [(9.5, close)], "post": [(close, end)], "extended": [(4, end)]}
    if zone is TOKYO:
        table = dict.fromkeys(("regular", "extended"), [(9, 11.5), (12.5, 15)])
    if date.weekday() >= 5 or (zone is NEW_YORK and date == datetime.date(2024, 11, 28)):
        return []
    return [(clock(zone, date, a), clock(zone, date, b)) for a, b in table.get(session, [])]


def amended(trades):
    """The trades that are left, with their corrected values."""
    def rank(t):
        return t.ns, 2 if t.cancels else 1 if t.corrects else 0, t.sequence, t.place
    holders, values, void = collections.defaultdict(list), {}, set()
    for t in sorted(trades, key=rank):
        named = [trade for venue, trade in holders[t.source, t.symbol, t.cancels or t.corrects]
                 if venue == t.venue or "" in (venue, t.venue)]
        trade = t if not (t.cancels or t.corrects) else named[-1] if named else None
        if trade is not None and t.ns - trade.ns > 7 * DAY:
            trade = None
        if t.trade_id and not t.cancels:
            holders[t.source, t.symbol, t.trade_id].append((t.venue, trade))
        if trade is not None and t.cancels:
            void.add(trade.place)
        elif trade is not None:
            values[trade.place] = dataclasses.replace(trade, price=t.price, size=t.size, conditions=t.conditions,
                                                      correction=t.place if t.corrects else ())
    return [t for place, t in values.items() if place not in void]


def in_order(ticks):
    """By time. The ticks of one source and time take each other's places in the log by their sequence."""
    ticks = sorted(ticks, key=lambda t: (t.ns, t.place))
    groups = collections.defaultdict(list)
    for t in sorted(ticks, key=lambda t: (t.sequence, t.place), reverse=True):
        groups[t.ns, t.source].append(t)
    return [groups[t.ns, t.source].pop() for t in ticks]


def combined(quotes: list[Tick]) -> list[Tick]:
    """Each one-sided quote gets the other side, if its source's last quote with different sides has only that one."""
    def sides(t: Tick) -> tuple[bool, bool]:
        return bool(t.price), bool(t.ask)

    result = []
    before: dict[tuple[str, str], list[Tick]] = collections.defaultdict(list)
    for t in in_order(quotes):
        other = next((o for o in reversed(before[t.symbol, t.source]) if sides(o) != sides(t)), t)
        before[t.symbol, t.source].append(t)
        if other.currency != t.currency or t.ns - other.ns > 7 * DAY:
            result.append(t)
        elif (sides(t), sides(other)) == ((True, False), (False, True)):
            result.append(dataclasses.replace(t, ask=other.ask, ask_venue=other.ask_venue))
        elif (sides(t), sides(other)) == ((False, True), (True, False)):
            result.append(dataclasses.replace(t, price=other.price, venue=other.venue))
        else:
            result.append(t)
    return result


class Question:
    """options: the parameters of GET /bars, with from and to in nanoseconds. least: a pattern's lowest price."""

    def __init__(self, options, least=None):
        self.options, self.least = options, least
        self.length = int(options["length"][:-1]) * LENGTHS[options["length"][-1]]
        self.session, self.begin = options.get("session"), options.get("from", 0)
        self.zone = zoneinfo.ZoneInfo(options["time-zone"]) if "time-zone" in options else None

    def market(self, t):
        return TOKYO if self.options.get("calendar", "tokyo" if t.venue == "XTKS" else "") == "tokyo" else NEW_YORK

    def period(self, market, ns):
        """None outside the session."""
        day = date_of(market if self.session else self.zone or datetime.UTC, ns)
        opened = [a for a, b in hours(market, day, self.session) if a <= ns < b] if self.session else [0]
        if not opened:
            return None
        if self.length % DAY != 0:
            return ns - (ns - opened[0]) % self.length
        back = day.weekday() if self.options["length"] == "1w" else (day - EPOCH).days % (self.length // DAY)
        return clock(self.zone or (market if self.session else datetime.UTC), day - datetime.timedelta(back))

    def time_of(self, t):
        market, ns = self.market(t), t.ns
        if self.session and self.has(t, "6OMQ9"):
            session = "extended" if self.session == "extended" else "regular"
            near = [min(max(ns, a), b - 1) for a, b in hours(market, date_of(market, ns), session)]
            ns = min(near, key=lambda n: abs(n - ns), default=ns)
        return self.period(market, ns)

    def has(self, t, conditions):
        return "conditions" in self.options and any(c in conditions for c in t.conditions)

    def has_price(self, t):
        return not (self.has(t, "I?") or (self.has(t, "T") and self.session in (None, "regular")) or
                    (self.has(t, "MQ") and t.venue != self.options.get("listing-venue")))

    def select(self, ticks):
        which = self.options.get("price")
        ticks = [t for t in ticks if (t.ask is None) == (which is None)]
        if which is None:
            ticks = [t for t in amended(ticks) if self.least is None or t.price >= self.least]
        else:
            ticks = [dataclasses.replace(t, price={"bid": t.price, "ask": t.ask, "mid": (t.price + t.ask) / 2,
                                                   "spread": t.ask - t.price}[which],
                                         venue=(t.ask_venue or t.venue) if which == "ask" else (t.venue or t.ask_venue))
                     for t in combined(ticks) if (t.price or which == "ask") and (t.ask or which == "bid")]
        return [t for t in ticks if t.ns < self.options.get("to", 2**64) and self.time_of(t) is not None and
                t.source == self.options.get("source", t.source) and t.symbol == self.options.get("symbol", t.symbol)]

    def sales(self, ticks):
        """Those of one symbol that may open or close a bar."""
        result = []
        for t in in_order([t for t in ticks if self.has_price(t) and not self.has(t, "MQ9")]):
            market = self.market(t)
            if not result or date_of(market, result[-1].ns) != date_of(market, t.ns) or not (
                    self.has(t, "Z4") or
                    (self.has(t, "L") and t.venue not in (result[-1].venue, self.options.get("listing-venue")))):
                result.append(t)
        return result

    def bar(self, ticks, sales):
        market = self.market(ticks[0])
        prices = [t.price for t in ticks if self.has_price(t)]
        counted = [t for t in ticks if not self.has(t, "MQ9")]
        official = in_order([t for t in ticks if self.has_price(t) and self.has(t, "MQ9")])
        first, last = (sales[0], sales[-1]) if sales else (official[0], official[0]) if official else (None, None)
        opens = [t for t in official if self.has(t, "Q") and date_of(market, t.ns) <= date_of(market, first.ns)]
        closes = [t for t in official if self.has(t, "M9") and date_of(market, t.ns) >= date_of(market, last.ns)]
        volume = sum(t.size for t in counted)
        return {"open": first and (opens + [first])[0].price, "close": last and ([last] + closes)[-1].price,
                "high": max(prices, default=None), "low": min(prices, default=None), "volume": volume,
                "trades": sum(t.trades for t in counted),
                "vwap": round(sum(t.price * t.size for t in counted) / volume, 18) if volume else None}

    def close_before(self, symbol, ticks):
        options = {name: value for name, value in self.options.items() if name not in ("from", "fill")}
        earlier = Question({**options, "symbol": symbol, "to": self.begin}, self.least).answer(ticks)
        return next((row[5] for row in reversed(earlier) if row[5] is not None), None)

    def fill(self, bars, market, close):
        step = 1800 * S if self.length % (1800 * S) == 0 else 60 * S
        times = {self.period(market, ns) for ns in range(self.begin, self.options["to"], step)} - {None}
        for ns in sorted(times | set(bars)):
            bar = bars.setdefault(ns, {"open": None, "close": None, "high": None, "low": None, "volume": 0,
                                       "trades": 0, "vwap": None})
            if bar["close"] is None and close is not None:
                prices = [p for p in (bar["high"], bar["low"], close) if p is not None]
                bar.update(open=close, close=close, high=max(prices), low=min(prices))
            close = bar["close"]

    def answer(self, sent):
        ticks, rows = self.select(sent), []
        columns = ["open", "high", "low", "close"] + (["trades"] if "price" in self.options else ["volume", "trades"])
        for symbol in sorted({t.symbol for t in ticks}):
            own = [t for t in ticks if t.symbol == symbol]
            by_time = collections.defaultdict(lambda: ([], []))
            for i, some in enumerate((own, self.sales(own))):
                for t in some:
                    if t.ns >= self.begin and (self.has_price(t) or not self.has(t, "MQ9")):
                        by_time[self.time_of(t)][i].append(t)
            bars = {ns: self.bar(*both) for ns, both in by_time.items()}
            if "fill" in self.options:
                close = self.close_before(symbol, sent)
                if bars or (close is not None and "symbol" in self.options):
                    self.fill(bars, self.market(own[0]), close)
            rows += [(ns, symbol, *(bars[ns][c] for c in columns + ["vwap"] * ("vwap" in self.options)))
                     for ns in sorted(bars)]
        return rows
