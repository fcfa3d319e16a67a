"""A made-up exchange with several markets, which remembers all that has happened in them, and delivers it with faults.

Every trade, quote and change of a book has a serial number as its largest size, by which a test finds it in the log.
The functions that send or change anything run in the server's thread: see Venue.do().
"""
import dataclasses
import json
import math
import random
import time
from collections.abc import Callable
from typing import Any

from websockets.legacy.protocol import broadcast

from exchange_rig import CHANNELS, Exchange, Levels, Trade

DEPTH = 10  # of books whose exchange sends the levels that move up; Kraken's checksum covers so many
MIDDLE, SWING, WIDTH = 1000, 45, 80  # the first price, how far it may go, and how far orders reach


@dataclasses.dataclass
class Subscription:
    drops: int = 0  # so many of the next messages are left out
    repeats: int = 0  # so many are sent twice
    stalls: int = 0  # so many are held back, and then sent together
    is_silent: bool = False  # for good
    held: list[str] = dataclasses.field(default_factory=list)
    book_before_drop: list[Levels] | None = None

    def is_sound(self) -> bool:
        return not (self.drops or self.held or self.stalls or self.is_silent or self.book_before_drop)


@dataclasses.dataclass
class Stream:
    name: str
    channel: str
    events: dict[int, int] = dataclasses.field(default_factory=dict)  # the milliseconds by serial number
    subscriptions: dict[Any, Subscription] = dataclasses.field(default_factory=dict)  # by connection
    sound_until_ms: float = math.inf  # no fault can have touched the time before this

    def blame(self, since_ms: int) -> None:
        """Notes a fault. Its gap may begin at the stream's last event before `since_ms`."""
        self.sound_until_ms = min(self.sound_until_ms, max(ms for ms in self.events.values() if ms <= since_ms))

    def of(self, collector: str) -> dict[Any, Subscription]:
        """The subscriptions of one collector, which has its name at the end of its URL; or all for an empty name."""
        return {ws: one for ws, one in list(self.subscriptions.items()) if ws.open and ws.path.endswith(collector)}


def applied(book: list[Levels], change: list[Levels]) -> list[Levels]:
    return [sorted((one for one in dict(old + new).items() if float(one[1])),
                   key=lambda one: sign * float(one[0]))[:DEPTH]
            for old, new, sign in zip(book, change, (-1, 1))]


class Market(Exchange):
    """One symbol. It inherits the forms of messages, and has no server of its own."""

    def __init__(self, venue: Exchange, source: str, coin: str) -> None:
        self.name, self.family, self.symbol = venue.name, venue.family, venue.symbol.replace("BTC", coin)
        self.stored_symbol = self.symbol + "_PERP" * (self.name == "binance-futures")
        self.streams = {channel: Stream(f"{source}/{self.stored_symbol}/{channel}", channel) for channel in CHANNELS}
        self.random = random.Random(source + coin)
        self.trades, self.quotes, self.subscribers = [], [], {}
        self.ms, self.number, self.oldest = venue.ms, 5000, 0
        self.middle = self.home = MIDDLE  # the price stays near `home`
        self.speed = 1  # in ticks for each change
        self.has_wandered = False
        self.orders = {price: (f"{price}.0", "1.000") for price in range(MIDDLE - WIDTH, MIDDLE + WIDTH)}
        self.books = [(0, self._sorted())]  # after each change, with its time

    def __repr__(self) -> str:
        return self.symbol

    def levels(self) -> list[Levels]:
        return self.books[-1][1]

    def wander(self, speed: int) -> None:
        """Sends the price beyond the snapshots that were taken so far."""
        self.home = MIDDLE + (SWING if self.middle < MIDDLE else -SWING)
        self.speed, self.has_wandered = speed, True

    def step(self, ms: int) -> None:
        self.ms = ms
        for channel, make in (("trades", self._new_trade), ("quotes", self._new_quote), ("books", self._new_change)):
            stream = self.streams[channel]
            for _ in range(1 + (self.random.random() < 0.15)):
                serial = 1000 + len(stream.events)
                stream.events[serial] = ms
                self._deliver(stream, json.dumps(make(serial)))

    def greeting(self, channel: str) -> list[Any]:
        """The messages that a subscription begins with."""
        if channel == "books" and self.family != "binance":
            return [self._book_message(self.levels()[0], self.levels()[1])]
        return [self.trade_message(t) for t in self.trades[-5:] if (self.name, channel) == ("kraken", "trades")]

    def _sorted(self) -> list[Levels]:
        sides = range(self.middle - 1, MIDDLE - WIDTH, -1), range(self.middle + 1, MIDDLE + WIDTH)
        return [[self.orders[p] for p in side if p in self.orders][:None if self.family == "binance" else DEPTH]
                for side in sides]

    def _new_trade(self, serial: int) -> Any:
        self.trades.append(Trade(serial, self.ms, f"{self.middle}.5", f"{serial}.000", "buy"))
        return self.trade_message(self.trades[-1])

    def _new_quote(self, serial: int) -> Any:
        self.quotes.append((f"{serial}.000", "1.000"))
        return self._quote_message(*self.quotes[-1])

    def _new_change(self, serial: int) -> Any:
        dice, before, previous = self.random, self.levels(), self.number
        self.middle += max(-self.speed, min(self.speed, self.home + dice.randint(-1, 1) - self.middle))
        self.orders.pop((self.middle + dice.randint(-30, 30)) // 5 * 5, None)  # four levels in five always stay
        for price in (self.middle + dice.randint(-30, 30), self.middle + dice.choice([-3, -2, -1, 1, 2, 3])):
            self.orders[price] = (f"{price}.0", f"{serial}.000")
        self.books.append((self.ms, self._sorted()))
        change = []
        for old, new, sign in zip(before, self.levels(), (-1, 1)):
            gone = sorted(dict(old).keys() - dict(new).keys())
            if self.name == "kraken":  # it does not name the levels that fall below the depth
                gone = [price for price in gone if sign * float(price) < sign * float(new[-1][0])]
            change.append([(price, "0.000") for price in gone] + sorted(set(new) - set(old)))
        if self.name == "kraken":
            self._keep_drops_noticeable(before, change)
        self.number += 1 if self.family == "bybit" else 3
        return self._book_message(change[0], change[1], previous)

    def _keep_drops_noticeable(self, before: list[Levels], change: list[Levels]) -> None:
        """No checksum shows a lost change that the next one overwrites, so that one is left out, too."""
        for one in self.streams["books"].subscriptions.values():
            if one.drops:
                one.book_before_drop = one.book_before_drop or before
            elif one.book_before_drop and applied(one.book_before_drop, change) == self.levels():
                one.drops = 1
            else:
                one.book_before_drop = None

    def _deliver(self, stream: Stream, text: str) -> None:
        for ws, one in stream.of("").items():
            if not one.drops and not one.is_silent:
                one.held += [text] * (2 if one.repeats else 1)
            while one.held and not one.stalls:
                broadcast([ws], one.held.pop(0))
            one.drops, one.repeats, one.stalls = (max(0, n - 1) for n in (one.drops, one.repeats, one.stalls))

    def _rest(self, path: str, query: dict[str, str]) -> Any:
        answer = super()._rest(path, query)
        if path.endswith("/depth"):
            answer.update({side: answer[side][:int(query["limit"])] for side in ("bids", "asks")})
        return answer


class Venue(Exchange):
    def __init__(self, name: str, source: str, coins: list[str]) -> None:
        super().__init__(name)
        self.markets = [Market(self, source, coin) for coin in coins]
        self.others = list(self.markets)
        self.streams = [stream for market in self.markets for stream in market.streams.values()]
        self.steps: list[int] = []  # the time of each

    def do(self, function: Callable[..., Any], *arguments: Any) -> None:
        self._call(lambda: function(*arguments))

    def step(self, markets: list[Market]) -> None:
        """The times are the machine's, because a collector covers quotes without times by its own clock."""
        self.ms = time.time_ns() // 10**6
        self.steps.append(self.ms)
        for market in markets:
            market.step(self.ms)

    def _subscription(self, ws: Any, channel: str, text: str) -> None:
        verb = "unsubscribe" if "unsubscribe" in text.lower() else "subscribe"
        symbols = self._symbols_in(json.loads(text))
        self._confirm(ws, symbols, verb)
        for market in (one for one in self.markets if one.symbol in symbols):
            subscriptions = market.streams[channel].subscriptions
            if verb == "unsubscribe":
                subscriptions.pop(ws, None)
            elif ws not in subscriptions:
                subscriptions[ws] = Subscription()
                for message in market.greeting(channel):
                    broadcast([ws], json.dumps(message))
