"""test_exchange_truth.py - collectors against an exchange that knows the truth, with faults that a seed chooses.

SLUICE_TRUTH_SEEDS=10-49 runs other seeds. docs/design/testing.md explains the properties.
"""
import bisect
import contextlib
import functools
import http.client
import json
import os
import pathlib
import random
import re
import signal
import subprocess
import time
import urllib.parse
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from datetime import datetime
from typing import Any, NamedTuple

import pytest

from exchange_rig import CHANNELS, iso
from sluice_node import BIN, FULL, WAIT_S, Node, free_port
from stalls import excused_by_stall, repeat_after_stall
from test_exchanges import variant
from truth_rig import DEPTH, Market, Stream, Venue

BOUNDS = os.environ.get("SLUICE_TRUTH_SEEDS", "0-34" if FULL else "0-3").split("-")
SEEDS = range(int(BOUNDS[0]), int(BOUNDS[-1]) + 1)
# Any 35 seeds in a row have each pair of these.
EXCHANGES = ["binance", "kraken", "binance", "kraken", "binance-futures", "okx", "bybit-spot"]
PLOTS = ["halt", "second", "kill", "reload", "renewals"]
# The first three share their connections, which never break. The test does no harm to SOUND and THIN.
COINS = ["SOUND", "THIN", "FAULTY", "BROKEN", "BESIDE"]
STEP_S = 0.07  # the market's pace; a collector counts events within 50 ms as one
CALM_STEPS, FAULTY_STEPS, THIN_STEPS = 12, 45, 4
HALT_S = 4  # longer than three times the feed's `silence`
LEAD_MS_MAX = 450  # after a halt, a collector gives the other markets half of `silence` to open
SNAPSHOT_LEVELS = 20  # in place of Binance's 1,000
ASKED_DEPTH = 5


class Answer(NamedTuple):
    """A node's book at a past time."""
    market: Market
    ms: int
    doubt: str
    error: str  # how it differs from the truth


def ms_of(event: Any) -> int:
    return round(datetime.fromisoformat(event["timestamp"]).timestamp() * 10**6) // 1000


def serial_of(event: Any) -> int:
    """It is 0 for a snapshot, and for the changes that a collector adds."""
    if event["type"] != "orderbook":
        return int(event.get("size") or event["bidSize"])
    sizes = [int(one.get("size", 0)) for side in ("bids", "asks") for one in event.get(side, [])]
    return 0 if event.get("isSnapshot") else max(sizes, default=0)


class Collector:
    def __init__(self, node: Node, x: Venue, source: str, name: str, renew_ms: int) -> None:
        description = pathlib.Path(variant(x, symbols_max=3, hold_ms=200, ping_ms=500, rest_ms=20, quiet_ms=10000,
                                           overlap_ms=200, renew_ms=renew_ms))
        text = re.sub(r"(depth\?.*limit=|snapshot_levels: )1000", rf"\g<1>{SNAPSHOT_LEVELS}", description.read_text())
        description.write_text(re.sub(r"depth: \d+", f"depth: {DEPTH}", text))
        self.file, self.log = description.with_name("feeds.yaml"), description.with_name("log")
        self.feed = {"from": str(description), "source": source, "url": f"{x.url}?{name}", "rest_url": x.rest_url,
                     "silence": "1s"}
        self.words = [BIN + "/sluice", "collect", "--config", str(self.file), "--state", str(description.parent),
                      "--collector", f"{source}-{name}", "--address", f"127.0.0.1:{node.port}"]
        self.configure(x.markets)
        self.start()

    def configure(self, markets: list[Market]) -> None:
        draft = self.file.with_name("draft")
        draft.write_text(json.dumps({"feeds": [self.feed | {"symbols": [one.symbol for one in markets]}]}))
        draft.replace(self.file)

    def start(self) -> None:
        with self.log.open("a") as log:
            self.process = subprocess.Popen(self.words, stderr=log)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()


class Run:
    """Plays one seed: calm, faults, recovery, and calm again. Then it holds the truth and the node's answers."""

    def __init__(self, node: Node, port: int, seed: int) -> None:
        self.node, self.port, self.seed = node, port, seed
        self.exchange, self.plot = EXCHANGES[seed % len(EXCHANGES)], PLOTS[seed % len(PLOTS)]

    def play(self, attempt: int) -> None:
        self.source, self.dice = f"seed{self.seed}-{attempt}", random.Random(self.seed)
        self.collectors: dict[str, Collector] = {}
        self.diary = [f"{self.exchange}, {self.plot}"]
        self.fault_times: dict[Market, list[int]] = defaultdict(list)
        self.x = Venue(self.exchange, self.source, COINS)
        with self.x, contextlib.ExitStack() as self.endings:
            self.endings.callback(self.x.rest_is_open.set)
            self.start("first")
            self.begin_ms = self.settle()
            plan = self.plan()
            for step in range(FAULTY_STEPS):
                for action in plan[step]:
                    action()
                self.steps(1)
            self.recovered_ms = self.settle()
            if self.plot == "halt":
                self.halt_and_finish()
            else:
                self.finish()
        self.wait(self.awaited_streams, "all holes are gaps")
        self.gaps = {stream.name: self.gaps_of(stream) for stream in self.x.streams}
        self.stored = self.events()
        self.answers = [self.book(market, ms) for market in self.x.markets for ms in self.times(market)]

    # --- the course of a run ---

    def start(self, name: str) -> None:
        renew_ms = 2500 if self.plot == "renewals" else 10**7
        self.collectors[name] = Collector(self.node, self.x, self.source, name, renew_ms)
        self.endings.callback(self.collectors[name].kill)

    def steps(self, count: int, with_thin: bool = False) -> None:
        for _ in range(count):
            time.sleep(STEP_S)
            is_due = with_thin or len(self.x.steps) % THIN_STEPS == 0
            self.x.do(self.x.step, [one for one in self.x.markets if is_due or "THIN" not in one.symbol])

    def wait(self, obstacles: Callable[[], list[Any]], what: str, is_trading: bool = False) -> None:
        deadline = time.monotonic() + WAIT_S
        while left := obstacles():
            assert time.monotonic() < deadline, f"not in time: {what}: {left}"
            assert not any(one.process.poll() for one in self.collectors.values()), "a collector has failed"
            if is_trading:
                self.steps(THIN_STEPS)
            else:
                time.sleep(0.5)

    def unsound_streams(self) -> list[str]:
        return [f"{stream.name} of {name}" for stream in self.x.streams for name in self.collectors
                if not stream.of(name) or not all(one.is_sound() for one in stream.of(name).values())]

    def late_streams(self, ms: int) -> list[str]:
        """Those of which the log has no event that the exchange has sent since that time."""
        stored = self.events(**{"from": iso(max(ms, self.x.ms - 10000))})
        return [one.name for one in self.x.streams
                if not any(one.events.get(serial_of(e), 0) >= ms or e.get("isSnapshot") for e in stored[one.name])]

    def settle(self) -> int:
        """Trades until all streams work, and a little longer. Returns the time from which they have worked."""
        self.wait(lambda: self.unsound_streams() + [m.symbol for m in self.x.markets if abs(m.middle - m.home) > 1],
                  "sound subscriptions", is_trading=True)
        self.steps(THIN_STEPS)
        sound_ms = self.x.ms
        self.steps(THIN_STEPS)
        self.wait(lambda: self.late_streams(sound_ms) or [str(a) for a in map(self.book, self.x.markets) if a.doubt],
                  "new events and certain books", is_trading=True)
        self.steps(2, with_thin=True)
        settled_ms = self.x.ms
        self.steps(CALM_STEPS)
        return settled_ms

    def halt_and_finish(self) -> None:
        """The whole exchange stands still, and one market opens before the others. That is no fault."""
        self.steps(1, with_thin=True)
        time.sleep(HALT_S)
        log = self.collectors["first"].log
        before = len(log.read_text())
        self.x.do(self.x.step, self.x.markets[-1:])
        self.steps(1, with_thin=True)
        lead_ms = time.time_ns() // 10**6 - self.x.steps[-2]
        with excused_by_stall(lead_ms / 1000, LEAD_MS_MAX / 1000):  # the other markets were then really silent
            self.steps(THIN_STEPS - 1, with_thin=True)
            self.finish()
            if lead_ms > LEAD_MS_MAX:  # without a stall, test_no_false_alarm judges the alarms
                assert "stream_failing" not in log.read_text()[before:]

    def finish(self) -> None:
        self.steps(1, with_thin=True)
        self.wait(lambda: self.late_streams(self.x.ms), "the last events")
        self.wait(lambda: [a for a in map(self.book, self.x.markets) if a.doubt or a.error], "the last books are right")
        if self.x.family in ("binance", "okx"):
            self.wait(self.unfilled_streams, "REST has filled the gaps of trades")
        for one in self.collectors.values():
            one.process.terminate()
        assert {one.process.wait(WAIT_S) for one in self.collectors.values()} == {0}

    # --- faults ---

    def plan(self) -> dict[int, list[Callable[[], None]]]:
        """The actions before each step. Every seed has every kind of fault."""
        x, dice = self.x, self.dice
        plan: dict[int, list[Callable[[], None]]] = defaultdict(list)

        def add(step: int, *call: Any) -> None:
            plan[step].append(functools.partial(*call))

        # Without numbers or checksums, nothing shows a message that was left out (docs/collect/exchanges.md).
        faults = [("drop", "books"), ("drop", "books"), ("drop", "books" if x.family == "bybit" else "trades"),
                  ("stall", "books"), ("stall", "trades"), ("break", dice.choice(list(CHANNELS))),
                  *((kind, channel) for kind in ("repeat", "silence") for channel in CHANNELS)]
        for kind, channel in faults:
            market = dice.choice({"repeat": x.markets, "break": x.markets[3:4]}.get(kind, x.markets[2:4]))
            victim = dice.choice(["", "first", "second", "second"]) if self.plot == "second" else ""
            step = dice.randrange(FAULTY_STEPS // 2 if kind in ("silence", "break") else FAULTY_STEPS)
            add(step, x.do, self.harm, kind, market, channel, victim, dice.randint(1, 3))
        wanderers = (x.markets[0], 2), (x.markets[4], 30), (dice.choice(x.markets[2:4]), dice.randint(3, 30))
        for market, speed in wanderers:
            add(dice.randrange(FAULTY_STEPS // 2), x.do, market.wander, speed)
        step = dice.randrange(FAULTY_STEPS - 8)
        add(step, x.rest_is_open.clear)
        add(step + 7, x.rest_is_open.set)
        step, later = dice.randrange(15, FAULTY_STEPS - 8), dice.randint(1, 7)
        if self.plot == "second":
            add(0, self.start, "second")
        if self.plot in ("second", "kill"):
            name = "first" if self.plot == "kill" else "second"
            add(step, self.kill, name)
            add(step + later, self.revive, name)
        if self.plot == "reload":
            add(step, self.reload, x.markets[:2] + x.markets[3:])
            add(step + later, self.reload, x.markets)
        return plan

    def harm(self, kind: str, market: Market, channel: str, victim: str, count: int) -> None:
        """A repeat excuses nothing, and neither does a fault that only the second collector has."""
        self.diary.append(f"after {self.x.ms}: {kind} {market.symbol} {channel} {victim} x{count}")
        if channel == "books":
            self.fault_times[market].append(self.x.ms)
        for ws, one in market.streams[channel].of(victim).items():
            one.drops += count * (kind == "drop")
            one.repeats += 3 * count * (kind == "repeat")
            one.stalls += 4 * count * (kind == "stall")
            one.is_silent |= kind == "silence"
            if kind == "break":
                ws.transport.abort()
            if kind == "repeat" or victim == "second":
                continue
            market.streams[channel].blame(self.x.ms)
            if kind == "break":
                self.blame_unread([stream for stream in self.x.streams if ws in stream.subscriptions])

    def blame_unread(self, streams: list[Stream]) -> None:
        """For a fault that also loses the messages which a slow collector has not read yet."""
        for stream in streams:
            stream.blame(self.x.steps[0])

    def kill(self, name: str) -> None:
        self.diary.append(f"after {self.x.ms}: kill {name}")
        assert self.collectors[name].process.poll() is None
        self.collectors[name].kill()
        if name == "first":
            self.blame_unread(self.x.streams)

    def revive(self, name: str) -> None:
        self.collectors[name].start()
        if name == "first":  # the market waits, or a slow start would leave few certain books
            self.wait(lambda: [one.name for one in self.x.streams if not one.of(name)], "new subscriptions")

    def reload(self, markets: list[Market]) -> None:
        self.diary.append(f"after {self.x.ms}: reload with {len(markets)} symbols")
        removed = [stream for one in self.x.markets if one not in markets for stream in one.streams.values()]
        self.blame_unread(removed)
        self.collectors["first"].configure(markets)
        self.collectors["first"].process.send_signal(signal.SIGHUP)
        self.wait(lambda: [one.name for one in removed if one.of("first")], "the symbol is removed", is_trading=True)

    # --- questions to the node ---

    def get(self, path: str, **query: object) -> str:
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=WAIT_S)) as connection:
            connection.request("GET", f"{path}?{urllib.parse.urlencode(query)}")
            response = connection.getresponse()
            text = response.read().decode()
        assert response.status == 200, text
        return text

    def events(self, **query: object) -> dict[str, list[Any]]:
        """By the names of their streams."""
        found = defaultdict(list)
        for e in map(json.loads, self.get("/events", source=self.source, format="ndjson", **query).splitlines()):
            found[f"{self.source}/{e['symbol']}/{e['type'].removeprefix('order')}s"].append(e)
        return found

    def gaps_of(self, stream: Stream) -> list[Any]:
        return list(json.loads(self.get("/gaps", producer=stream.name))["gaps"])

    def awaited_streams(self) -> list[str]:
        """Those with a hole that is no gap yet."""
        runs = self.node.json("gaps", "--runs", code=None)["runs"]
        holes = Counter({r["producer"]: int(r["last"]) - int(r["first"]) + 1 - int(r["received"]) for r in runs})
        return [one.name for one in self.x.streams
                if holes[one.name] and holes[one.name] > sum(int(gap["batches"]) for gap in self.gaps_of(one))]

    def unfilled_streams(self) -> list[str]:
        stored = self.events(type="trade")
        return [one.name for one in self.x.streams if one.channel == "trades" and
                {n for n, ms in one.events.items() if ms >= self.begin_ms} - set(map(serial_of, stored[one.name]))]

    def times(self, market: Market) -> list[int]:
        """Times between two steps: some from the whole run, and all around the book's faults and snapshots."""
        steps = [ms for ms in self.x.steps[:-1] if ms >= self.begin_ms]
        chosen = set(self.dice.sample(steps, 20) + steps[:CALM_STEPS:3] + steps[-CALM_STEPS::3])
        marks = [ms_of(e) for e in self.stored[market.streams["books"].name]
                 if e.get("isSnapshot") or "interrupted" in e.get("attributes", {})]
        for ms in marks + self.fault_times[market]:
            after = bisect.bisect(steps, ms)
            chosen.update(steps[max(0, after - 2):after + 1])
        return [ms + 10 for ms in sorted(chosen)]

    def book(self, market: Market, ms: int = 0) -> Answer:
        """Asks for the present book, or for a past one. Half of those have no depth, and so end with their range."""
        depth = None if ms % 2 else ASKED_DEPTH
        query = {key: value for key, value in (("at", ms and iso(ms)), ("depth", depth)) if value}
        book = json.loads(self.get("/book", symbol=market.stored_symbol, source=self.source, format="ndjson", **query,
                                   **{"allow-doubtful": "true"})
                          or '{"attributes": {"doubtful": "there is no book"}}')
        got = [[(f"{one['price']:.1f}", f"{one['size']:.3f}") for one in book.get(side, [])]
               for side in ("bids", "asks")]
        truth = next(levels for since_ms, levels in reversed(market.books) if since_ms <= ms or not ms)
        is_cut = depth is None and self.x.family == "binance"
        wanted = [side[:max(1, len(mine)) if is_cut else depth] for side, mine in zip(truth, got)]
        error = "" if got == wanted else f"{book} for {wanted}"
        return Answer(market, ms, book["attributes"].get("doubtful", ""), error)


@pytest.fixture(scope="module")
def runs() -> Iterator[dict[int, tuple[Run, Future[None]]]]:
    """Four seeds are played at once, because each one mostly waits."""
    port = free_port()
    node = Node(http__listen=f"127.0.0.1:{port}")
    node.start()
    node.set("gaps.wait_ms", "50")
    pool = ThreadPoolExecutor(4)
    made = {seed: Run(node, port, seed) for seed in SEEDS}
    yield {seed: (one, pool.submit(repeat_after_stall, one.play)) for seed, one in made.items()}
    pool.shutdown(cancel_futures=True)


@pytest.fixture(params=SEEDS)
def run(request: pytest.FixtureRequest, runs: dict[int, tuple[Run, Future[None]]]) -> Run:
    one, played = runs[request.param]
    try:
        played.result()
    finally:
        print(*one.diary, *(collector.log.read_text() for collector in one.collectors.values()), sep="\n")
    return one


def lies_in(gap: Any, serial: int, ms: int) -> bool:
    """The milliseconds of the two events around a gap in time may lack events, too (docs/collect/exchanges.md)."""
    if gap["unit"] == "ms":
        return int(gap["first"]) - 1 <= ms <= int(gap["last"]) + 1
    return int(gap["first"]) <= serial <= int(gap["last"])


def is_first_moment(run: Run, stream: Stream, gap: Any) -> bool:
    """Several changes that become a part of a stored snapshot without a number leave a gap (docs/design/books.md)."""
    end_ms = int(gap["last"]) + 1
    return ((run.exchange, stream.channel) == ("kraken", "books") and end_ms < run.begin_ms and
            list(stream.events.values()).count(end_ms) > 1)


def test_once_or_in_a_gap(run: Run) -> None:
    """every event is stored once or lies in a gap, and none is made up"""
    for stream in run.x.streams:
        stored, gaps = run.stored[stream.name], run.gaps[stream.name]
        counts = Counter(filter(None, map(serial_of, stored)))
        assert [serial for serial, n in counts.items() if n > 1 or serial not in stream.events] == [], stream.name
        # A connection's first change may be stored as a part of its snapshot (docs/design/books.md).
        folded = {ms_of(e) for e in stored if e.get("isSnapshot") and "sequence" not in e}
        lost = [(serial, ms) for serial, ms in stream.events.items()
                if ms >= run.begin_ms and serial not in counts and ms not in folded]
        assert [one for one in lost if not any(lies_in(gap, *one) for gap in gaps)] == [], f"{stream.name} {gaps}"


def test_true_or_doubtful(run: Run) -> None:
    """every book equals the truth or is doubtful"""
    wrong = [f"at {one.ms}: {one.error}" for one in run.answers if one.error and not one.doubt]
    assert not wrong, wrong[0]


def test_no_false_alarm(run: Run) -> None:
    """a stream has no gap and no doubt before its first fault, and one without a fault is never called failing"""
    log = run.collectors["first"].log.read_text().splitlines()
    for stream in run.x.streams:
        for gap in run.gaps[stream.name]:
            ms = int(gap["first"]) if gap["unit"] == "ms" else stream.events[int(gap["first"])]
            if (run.exchange, stream.channel) == ("binance", "quotes"):  # their gaps begin at an earlier ping
                ms = int(gap["last"])
            assert ms >= stream.sound_until_ms or is_first_moment(run, stream, gap), str(gap)
        if stream.sound_until_ms > run.x.ms:
            assert [line for line in log if "stream_failing" in line and stream.name in line] == []
    for market, ms, doubt, _ in run.answers:
        has_outrun_rest = market.has_wandered and run.x.family == "binance" and "only" in doubt
        assert not doubt or has_outrun_rest or ms >= market.streams["books"].sound_until_ms, (market.symbol, ms, doubt)


def test_not_empty(run: Run) -> None:
    """faults have left gaps, all streams have recovered, and most books were certain"""
    assert any(run.gaps.values()) or run.plot in ("second", "renewals")
    assert sum(one.sound_until_ms > run.x.ms for one in run.x.streams) >= 6 or run.plot == "kill"
    for stream in run.x.streams:
        wanted = {serial for serial, ms in stream.events.items() if ms >= run.recovered_ms}
        assert wanted and not wanted - set(map(serial_of, run.stored[stream.name])), stream.name
    doubts = [(one.ms, one.market.symbol, one.doubt) for one in run.answers if one.doubt]
    print(f"{len(doubts)} of {len(run.answers)} books were doubtful")
    assert [one for one in doubts if one[0] >= run.recovered_ms] == []
    assert len(doubts) < len(run.answers) / 2
