"""test_copy_stories.py - random stories of sources that report one market. The model knows which trades have happened,
and nothing of how a query compares sources. No answer has a trade twice, and no ordinary story is refused."""
import dataclasses
import itertools
import json
import random
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator

import pytest

from product_answers import text_of
from sluice_node import FULL, SEED, Node, free_port

MS, S, HOUR = 10**6, 10**9, 3600 * 10**9
MIDNIGHT = 1_709_683_200 * S  # at the end of 5 March 2024, in UTC
FIRST, LAST = MIDNIGHT - 100 * HOUR, MIDNIGHT + 100 * HOUR


@dataclasses.dataclass(frozen=True)
class Trade:
    truth: int  # which trade of the market it is
    ns: int
    id: str
    price: int
    size: int


@dataclasses.dataclass
class Story:
    feeds: list[list[Trade]]
    is_ordinary: bool = False  # so no range is refused
    echoes: list[int] = dataclasses.field(default_factory=list)  # a range with one of these times is refused


def market(luck: random.Random, n: int) -> list[Trade]:
    """Half of the trades have the timestamp of the one before. All have different sizes."""
    ns = MIDNIGHT + luck.choice([-12 * HOUR, -3 * HOUR, -20 * S, HOUR])
    pause_ms = luck.choice([30, 5000, 120_000])
    times = itertools.accumulate(luck.choice([0, luck.randint(2, pause_ms) * MS]) for _ in range(n))
    return [Trade(i, ns + later, str(950 + i), luck.randint(50, 52), i + 1) for i, later in enumerate(times)]


def numbered(trades: list[Trade], first: int) -> list[Trade]:
    return [dataclasses.replace(t, id=str(first + i)) for i, t in enumerate(trades)]


def wrong_zone(luck: random.Random) -> Story:
    """The sources share one trade, or many, anywhere in their feeds."""
    trades = market(luck, 120)
    shift = luck.choice([-1, 1]) * luck.choice([2 * S, 1000 * S, HOUR, 5 * HOUR, 14 * HOUR])
    feed, file = luck.choice([(trades[60:61], trades), (trades[50:70], trades), (trades[:72], trades[48:]),
                              (trades[:40] + trades[60:61] + trades[80:], trades[40:80])])
    return Story([feed, [dataclasses.replace(t, ns=t.ns + shift) for t in file]],
                 echoes=[t.ns + by for t in set(feed) & set(file) for by in (0, shift)])


def one_late_copy(luck: random.Random) -> Story:
    """The other trades are twins. The second source has also stored the late one in time, or not."""
    trades = market(luck, 60)
    one = luck.choice(trades)
    late = dataclasses.replace(one, ns=one.ns + luck.choice([3 * S, 5 * HOUR, -13 * HOUR]))
    if luck.random() < 0.5:
        return Story([trades, [*trades, late]], echoes=[late.ns])
    return Story([trades, [late if t == one else t for t in trades]], echoes=[one.ns, late.ns])


def handover(luck: random.Random) -> Story:
    trades, at = market(luck, 60), luck.randint(10, 50)
    return Story([trades[:at], trades[at - luck.choice([0, 0, 5]):]], is_ordinary=True)


def lossy_feeds(luck: random.Random) -> Story:
    """Each of two or three feeds misses its own twentieth of the trades, whose ids need not be numbers."""
    prefix = luck.choice(["", "T"])
    trades = [dataclasses.replace(t, id=prefix + t.id) for t in market(luck, 200)]
    feeds = luck.choice([2, 3])
    missed_by = [luck.randrange(20) for _ in trades]
    return Story([[t for t, by in zip(trades, missed_by) if by != feed] for feed in range(feeds)], is_ordinary=True)


def daily_ids(luck: random.Random) -> Story:
    """Each day has its own source, and the same ids. A few trades equal those of the day before."""
    night = luck.choice([8 * HOUR, 12 * HOUR])
    first = MIDNIGHT + luck.choice([-4 * HOUR, 0])
    return Story([[Trade(100 * day + i, first + day * night + i * 60 * S, str(i), 50 + day * (i % 10 != 5), 100)
                   for i in range(40)] for day in range(2)], is_ordinary=True)


def row_numbers(luck: random.Random) -> Story:
    """The vendors' numbers agree until one misses a trade, and again after the other has missed one."""
    trades, at = market(luck, 60), luck.randint(1, 50)
    missed = trades[at], trades[luck.choice([at + 2, at + 4, 59])]
    return Story([numbered([t for t in trades if t != one], 1) for one in missed])


def running_counter(luck: random.Random) -> Story:
    """The second file repeats all of the first one, or its last rows."""
    trades = market(luck, luck.choice([1, 2, 3, 40]))
    at = luck.randint(1, len(trades))
    again = trades[luck.choice([0, at - 1, max(at - 3, 0)]):]
    return Story([numbered(trades[:at], 1), numbered(again, at + 1)])


def own_ids(luck: random.Random) -> Story:
    """One twin is an accident. Or the second source has its own ids for some trades, or from some trade on."""
    trades = market(luck, 40)
    own = luck.choice([set(trades) - {luck.choice(trades)}, set(trades[luck.randint(1, 39):])])
    return Story([trades, [dataclasses.replace(t, id=f"77{t.id}") if t in own else t for t in trades]])


class Reader(Node):
    def __init__(self) -> None:
        self.http = f"127.0.0.1:{free_port()}"
        super().__init__("stories", http__listen=self.http, dedupe__memory_bytes_max="32MiB")

    def load(self, stories: dict[str, Story]) -> None:
        lines = (json.dumps({"type": "trade", "source": f"s{source}", "symbol": symbol, "id": f"{symbol}-{row}",
                             "timestamp": t.ns, "tradeId": t.id, "price": t.price, "size": t.size,
                             "sequence": t.truth + 1})
                 for symbol, story in stories.items() for source, feed in enumerate(story.feeds)
                 for row, t in enumerate(feed))
        self.cli("send", "--keep-both", "--address", f"127.0.0.1:{self.port}", "--history", "--json", "-",
                 text="\n".join(lines).encode())

    def truths(self, symbol: str, from_ns: int, to_ns: int) -> list[int] | None:
        """Returns None for a refusal."""
        query = f"symbol={symbol}&from={text_of(from_ns)}&to={text_of(to_ns)}"
        try:
            with urllib.request.urlopen(f"http://{self.http}/events?format=ndjson&{query}") as response:
                return sorted(int(json.loads(line)["sequence"]) - 1 for line in response)
        except urllib.error.HTTPError as error:
            assert error.code == 400 and b"might count twice" in error.read()
            return None


@pytest.fixture(scope="module")
def node() -> Iterator[Reader]:
    with Reader() as reader:
        yield reader


@pytest.mark.parametrize("tell", [wrong_zone, one_late_copy, handover, lossy_feeds, daily_ids, row_numbers,
                                  running_counter, own_ids])
def test_each_range_has_its_trades_once_or_is_refused(node: Reader, tell: Callable[[random.Random], Story]) -> None:
    luck = random.Random(f"{SEED} {tell.__name__}")
    stories = {f"{tell.__name__}{n}": tell(luck) for n in range(200 if FULL else 20)}
    for story in stories.values():
        luck.shuffle(story.feeds)
    node.load(stories)
    for symbol, story in stories.items():
        trades = [t for feed in story.feeds for t in feed]
        some = [sorted(luck.choice(trades).ns for _ in range(2)) for _ in range(3)]
        for first, last in [(FIRST, LAST), *some, *((ns, ns) for ns in story.echoes[:2] + some[0])]:
            got = node.truths(symbol, first, last + 1)
            if any(first <= ns <= last for ns in story.echoes):
                assert got is None, (symbol, first, last)
            elif got is not None or story.is_ordinary:
                assert got == sorted({t.truth for t in trades if first <= t.ns <= last}), (symbol, first, last)
