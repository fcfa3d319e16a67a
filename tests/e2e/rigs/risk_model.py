"""risk_model.py - the risk score of docs/read/risk.md, made from the events that `sluice query` prints.

Written from the steps at the head of query/index/risk/formula.c, with Python's integers, to be compared with
what a node says.
"""
from decimal import Decimal
from typing import Any, Optional

UNIT = 10 ** 18
SYMBOLS_MAX = 1250000
SYMBOLS_KEPT = 1000000


def whole(number: Any) -> int:
    """In units of 10^-18."""
    value = Decimal(number).scaleb(18)
    assert value == int(value)
    return int(value)


def log2(value: int) -> int:
    """256 times the logarithm, on straight lines between powers of two."""
    if value <= 0:
        return 0
    bits = value.bit_length() - 1
    return 256 * bits + (value - (1 << bits)) * 256 // (1 << bits)


def part(value: int, usual: int, doublings: int) -> int:
    return max(0, min(1024, log2(value) - log2(usual) - 256 * doublings))


class Mean:
    def __init__(self) -> None:
        self.value = 0
        self.seen = 0

    def take(self, value: int, memory: int) -> None:
        shift = min((self.seen + 1).bit_length() - 1, memory)
        self.value += (value - self.value) >> shift
        self.seen = min(self.seen + 1, 1 << memory)


class Symbol:
    def __init__(self) -> None:
        self.price, self.deviation, self.size, self.spread, self.broken = Mean(), Mean(), Mean(), Mean(), Mean()
        self.used = 0


class Model:
    def __init__(self) -> None:
        self.settings = {"memory_events": 128, "price": 100, "size": 60, "spread": 80, "book": 50}
        self.symbols: dict[str, Symbol] = {}
        self.now = 0

    def symbol(self, name: str) -> Symbol:
        if name not in self.symbols:
            if len(self.symbols) == SYMBOLS_MAX:
                oldest = sorted(self.symbols, key=lambda n: self.symbols[n].used)[:-SYMBOLS_KEPT]
                for old in oldest:
                    del self.symbols[old]
            self.symbols[name] = Symbol()
        return self.symbols[name]

    def score(self, event: dict[str, Any]) -> Optional[int]:
        """Of the next event in the log; None if it is not known."""
        price: Optional[int] = None
        size: Optional[int] = None
        spread: Optional[int] = None
        broken: Optional[bool] = None
        if event["type"] == "trade":
            price, size = whole(event["price"]), whole(event["size"])
        elif event["type"] == "quote" or (event["type"] == "orderbook" and event["isSnapshot"]):
            if event["type"] == "quote":
                bid, ask = event.get("bidPrice"), event.get("askPrice")
            else:
                bid, ask = (event[side][0]["price"] if event.get(side) else None for side in ("bids", "asks"))
            broken = bid is None or ask is None
            if bid is not None and ask is not None:
                low, high = whole(bid), whole(ask)
                price = (low + high) // 2
                broken = low > high
                spread = None if broken else high - low
        if not event.get("symbol") or (price is None and broken is None):
            return 0
        s = self.symbol(event["symbol"])
        s.used = self.now
        self.now += 1
        needed = max(1, (1 << self.settings["memory_events"].bit_length() - 1) // 64)
        known = (price is not None and s.price.seen >= needed) or (broken is not None and s.broken.seen >= needed)
        score = self.take(s, price, size, spread, broken)
        return score if known else None

    def take(self, s: Symbol, price: Optional[int], size: Optional[int], spread: Optional[int],
             broken: Optional[bool]) -> int:
        memory = self.settings["memory_events"].bit_length() - 1
        left = 100 ** 4

        def lower(name: str, mean: Mean, reached: int) -> None:
            nonlocal left
            known = reached * min(mean.seen, 1 << memory) >> memory
            left = left // 100 * (100 - (known * self.settings[name] >> 10))

        least = max(abs(s.price.value) >> 11, 1)
        usual_spread = max(s.spread.value, least)
        usual_price = max(s.deviation.value, usual_spread)
        usual_size = max(s.size.value, 1)
        if price is not None:
            lower("price", s.price, part(abs(price - s.price.value), usual_price, 2))
        if size is not None:
            lower("size", s.size, part(size, usual_size, 3))
        if spread is not None:
            lower("spread", s.spread, part(spread, usual_spread, 2))
        if broken:
            lower("book", s.broken, (65536 - s.broken.value) >> 6)
        score = 100 - -(-left // 10 ** 6)

        if size is not None:
            s.size.take(min(size, usual_size << 5) if s.size.seen else size, memory)
        if price is not None:
            away = 0
            if s.price.seen:
                away = min(abs(price - s.price.value), usual_price << 5)
                price = s.price.value + (away if price > s.price.value else -away)
                s.deviation.seen = s.price.seen
                s.deviation.take(away, memory)
            s.price.take(price, memory)
        if spread is not None:
            s.spread.take(min(spread, usual_spread << 5) if s.spread.seen else spread, memory)
        if broken is not None:
            s.broken.take(65536 if broken else 0, memory)
        return score
