"""test_fill.py - `sluice send --fill` adds exactly what a feed lacks, and a second copy of its trades stops
(docs/design/coverage.md#filling). A run watches only while it lives, so only live_day() is known beside its gaps."""
import contextlib
import itertools
import json
import pathlib
import random
import subprocess
import time
from collections import Counter
from dataclasses import dataclass, replace
from typing import Any, Iterator

import pytest

import sluice
from archive_rig import in_one_pack, in_store
from s3_server import KEY, REGION, SECRET, S3Server
from sluice_node import Node, batch_bytes, client_frame, ev, field, number_field, wait_until
from test_loads import Source

S, MS = 10 ** 9, 10 ** 6
BATCH, BATCHES, LOST = 10, 40, (11, 12, 25)
numbers = itertools.count()


@pytest.fixture(scope="module", name="node")
def shared() -> Iterator[Node]:
    with Node("fill") as node:
        for key, value in ("skew.future_ms", "86400000"), ("gaps.wait_ms", "50"), ("gaps.producers", "feed*"):
            node.set(key, value)
        yield node


@dataclass(frozen=True)
class Tick:
    ns: int
    symbol: str
    price: int
    size: int
    id: str = ""
    type: str = "trade"
    venue: str = ""
    cancels: str = ""


def day(seed: int = 0, quotes: bool = False) -> list[Tick]:
    """Two symbols of its own, with two ticks in each millisecond that has any. Some of those pairs are equal."""
    r, begin, name = random.Random(seed), time.time_ns() // S * S - 600 * S, f"S{next(numbers)}"
    ticks = [Tick(begin + (n + 1) // 2 * 500 * MS, name + r.choice("AB"), r.randrange(100, 900), r.randrange(1, 90),
                  str(1000 + n), r.choice(["trade", "quote"] if quotes else ["trade"])) for n in range(BATCH * BATCHES)]
    return [replace(ticks[n - 1], id=t.id) if n % 10 == 0 and n > 0 else t for n, t in enumerate(ticks)]


def live_day() -> list[Tick]:
    """Five seconds around the present. Its feed sends the last batch when that is due."""
    ticks, now = day(), time.time_ns()
    return [replace(t, ns=now - 1500 * MS + (t.ns - ticks[0].ns) // 20) for t in ticks]


def event(t: Tick, source: str, ident: str) -> bytes:
    e = ev.Event(type=ev.TRADE if t.type == "trade" else ev.QUOTE, source=source, id=ident.encode(), symbol=t.symbol,
                 timestamp_ns=t.ns)
    if t.type == "trade":
        e.trade.price, e.trade.size, e.trade.trade_id, e.trade.venue = t.price, t.size, t.id, t.venue
        e.trade.cancels = t.cancels
    else:
        e.quote.bid_price, e.quote.bid_size, e.quote.ask_price, e.quote.ask_size = t.price, 1, t.price + 1, t.size
    return bytes(e.SerializeToString())


def table(ticks: list[Tick]) -> str:
    return "type,timestamp,symbol,price,size,trade_id,venue,cancels,bid_price,bid_size,ask_price,ask_size\n" + "".join(
        f"trade,{t.ns},{t.symbol},{t.price},{t.size},{t.id},{t.venue},{t.cancels},,,,\n" if t.type == "trade" else
        f"quote,{t.ns},{t.symbol},,,,,,{t.price},1,{t.price + 1},{t.size}\n" for t in ticks)


def shifted(ticks: list[Tick], ns: int, jitter_ns: int = 0, **changes: Any) -> list[Tick]:
    r = random.Random(1)
    return sorted((replace(t, ns=t.ns + ns + r.randint(0, jitter_ns), **changes) for t in ticks), key=lambda t: t.ns)


class Load(Source):
    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self.words.remove("--keep-both")


class Feed(Load):
    """A source whose producer has lost the batches `lost`."""

    def __init__(self, node: Node, ticks: list[Tick], lost: tuple[int, ...] = LOST, tracked: bool = True) -> None:
        super().__init__(node)
        self.words[0], self.producer = "--fill", "feed" * tracked + self.name
        self.produce(ticks, lost)
        if tracked:
            wait_until(lambda: sum(g["batches"] for g in self.gaps()) == len(lost), "the gaps are open")

    def produce(self, ticks: list[Tick], lost: tuple[int, ...] = ()) -> None:
        with self.node.stream() as s:
            for n in range(0, len(ticks), BATCH):
                events = [event(t, self.name, f"e{next(numbers)}") for t in ticks[n:n + BATCH]]
                if n + BATCH >= len(ticks):
                    wait_until(lambda: time.time_ns() > ticks[-1].ns, "the last batch is due")
                if n // BATCH not in lost:
                    batch = batch_bytes(events, seq=n // BATCH + 1, producer=self.producer)
                    s.send(client_frame(2, number_field(1, n + 1) + field(2, batch)))
                    assert s.receipt().refused == 0

    def gaps(self) -> list[dict[str, Any]]:
        listed = json.loads(self.node.cli("gaps", "--json", code=None).stdout)["gaps"]
        return [g for g in listed if g["producer"] == self.producer]

    def fill(self, ticks: list[Tick], *words: str, code: int = 0) -> dict[str, Any]:
        return self.send(table(ticks), *words, code=code)

    def has(self) -> Counter[tuple[str, int, int]]:
        lines = self.node.insist("query", "--source", self.name, "--json", "--barrier").stdout.splitlines()
        return Counter((e["symbol"], e.get("price", e.get("bidPrice")), e.get("size", e.get("askSize")))
                       for e in map(json.loads, lines))

    def is_covered(self, ticks: list[Tick]) -> bool:
        times = [time.strftime("%FT%TZ", time.gmtime(t.ns // S)) for t in (ticks[0], ticks[-1])]
        return self.node.cli("coverage", "--source", self.name, "--from", times[0], "--to", times[1],
                             code=None).returncode == 0


def values(ticks: list[Tick]) -> Counter[tuple[str, int, int]]:
    return Counter((t.symbol, t.price, t.size) for t in ticks)


VENDORS = {
    "same": lambda ticks: ticks,
    "ids and a late clock": lambda ticks: shifted(ticks, 3 * S, 2 * S),
    "no ids": lambda ticks: shifted(ticks, 0, id=""),
    "no ids and an early clock": lambda ticks: shifted(ticks, -4 * S, id=""),
    "own ids": lambda ticks: [replace(t, id=str(1003 + n)) for n, t in enumerate(ticks)],
    "newest first": lambda ticks: ticks[::-1],
}


@pytest.mark.parametrize("vendor", VENDORS)
def test_a_fill_adds_what_the_gaps_lack_once(node: Node, vendor: str) -> None:
    ticks = day(quotes="late" not in vendor)
    feed, rows = Feed(node, ticks), VENDORS[vendor](ticks)
    before, planned = feed.has(), feed.fill(rows, "--dry-run")
    assert (planned["missing"], planned["gaps_closed"], planned["present"]) == (30, 2, 370)
    assert feed.has() == before and len(feed.gaps()) == 2 and not feed.is_covered(ticks)
    assert feed.fill(rows)["accepted"] == 30
    assert feed.has() == values(ticks) and feed.gaps() == [] and feed.is_covered(ticks)
    assert feed.fill(rows)["sent"] == 0


@pytest.mark.parametrize("vendor", ["ids and a late clock", "no ids"])
@pytest.mark.parametrize("tracked", [False, True], ids=["untracked", "crashed"])
def test_unknown_times_are_filled(node: Node, vendor: str, tracked: bool) -> None:
    ticks = day()
    feed = Feed(node, ticks[50:150], (), tracked)
    if not tracked:
        feed.produce(ticks[250:350])
    assert not feed.is_covered(ticks)
    feed.fill(VENDORS[vendor](ticks))
    assert feed.has() == values(ticks) and feed.is_covered(ticks)


PARTS = {
    "one symbol": lambda ticks: [t for t in ticks if t.symbol[-1] == "A"],
    "only trades": lambda ticks: [t for t in ticks if t.type == "trade"],
    "ends in the gap": lambda ticks: ticks[:255],
    "begins in the gap": lambda ticks: ticks[255:],
    "one symbol ends in the gap": lambda ticks: [t for n, t in enumerate(ticks) if n < 255 or t.symbol[-1] == "A"],
    "lacks the gap": lambda ticks: ticks[:250] + ticks[260:],
}


@pytest.mark.parametrize("part", PARTS)
def test_a_partial_file_leaves_the_gap_open(node: Node, part: str) -> None:
    ticks = day(quotes=True)
    feed, rows = Feed(node, ticks, (25,)), PARTS[part](ticks)
    summary = feed.fill(rows, code=1)
    assert summary["accepted"] == len(set(rows) & set(ticks[250:260])) and "stays" in summary["said"]
    assert len(feed.gaps()) == 1 and not feed.is_covered(ticks)
    feed.node.cli("gaps", "accept", feed.producer)
    feed.fill(ticks)
    assert feed.has() == values(ticks) and feed.gaps() == []


def test_other_symbols_and_rows_of_watched_times_stay_out(node: Node) -> None:
    ticks = live_day()
    rare, odd = replace(ticks[115], symbol="RARE"), replace(ticks[256], size=999)
    feed = Feed(node, ticks, (11, 12))
    summary = feed.fill(shifted([*ticks, rare, odd, *shifted(ticks, 0, symbol="OTHER")], 0, id=""))
    assert feed.has() == values([*ticks, rare]) and (summary["not_in_feed"], summary["outside_gaps"]) == (400, 1)


def test_cancelled_and_withdrawn_trades_stay_out(node: Node) -> None:
    ticks = day()

    def cancel(n: int, at: int) -> Tick:
        return replace(ticks[n], ns=ticks[at].ns, id="", cancels=ticks[n].id)

    feed = Feed(node, [*ticks[:-1], cancel(113, -1)])  # of a trade that the feed has lost
    node.insist("withdraw", "add", feed.name, "--from", str(ticks[303].ns // MS), "--to", str(ticks[305].ns // MS),
                "--yes", "--while-running")
    rows = shifted([*ticks, cancel(115, 200), cancel(57, 255)], 2 * S)
    assert feed.fill(rows)["accepted"] == 30 - 2 + 1 + 1
    assert feed.has() == values([t for n, t in enumerate(ticks) if n not in (57, 113, 115, 303, 304)])
    assert feed.fill(rows)["sent"] == 0


def test_a_withdrawn_fill_opens_its_gaps_until_a_generation_fills_them(node: Node) -> None:
    ticks = day()
    feed = Feed(node, ticks)
    before, wrong = feed.has(), [replace(t, size=999) if n == 113 else t for n, t in enumerate(ticks)]
    node.cli(*feed.fill(wrong)["withdraw"][0]["command"].split()[1:], "--yes")
    assert feed.has() == before and len(feed.gaps()) == 2
    assert "--generation" in feed.fill(ticks, code=1)["said"] and feed.has() == before and len(feed.gaps()) == 2
    assert feed.fill(ticks, "--generation", "2")["accepted"] == 30
    assert feed.has() == values(ticks) and feed.gaps() == [] and feed.is_covered(ticks)
    assert feed.fill(ticks)["sent"] == 0


@pytest.mark.parametrize("vendor", ["same", "no ids"])
def test_overlapping_files_add_each_row_once(node: Node, vendor: str) -> None:
    ticks = day()
    feed, rows = Feed(node, ticks), VENDORS[vendor](ticks)
    summary = feed.fill(rows[:201], feed.file(table(rows[101:])))
    assert (summary["sent"], summary["present"]) == (30, 370) and feed.has() == values(ticks) and feed.gaps() == []


def test_repeated_rows_that_may_be_trades_change_nothing(node: Node) -> None:
    ticks = day()
    feed, rows = Feed(node, ticks), VENDORS["no ids"](ticks)
    before = feed.has()
    assert "have one twice" in feed.fill(ticks[:201] + ticks[101:], code=4)["said"]
    parts = rows[:115], feed.file(table(rows[114:]))
    assert "--overlap" in feed.fill(*parts, code=4)["said"] and feed.has() == before
    feed.fill(*parts, "--overlap")
    assert feed.has() == values(ticks)


def test_a_gap_stays_if_the_vendor_lacks_a_part_of_it(node: Node) -> None:
    ticks = shifted(day(), 0, symbol=f"S{next(numbers)}")
    feed = Feed(node, ticks)
    assert "skip numbers" in feed.fill(ticks[:115] + ticks[127:], code=1)["said"] and len(feed.gaps()) == 1
    feed.fill(ticks)
    assert feed.has() == values(ticks) and feed.gaps() == []


def repetitive(ticks: list[Tick]) -> list[Tick]:
    return [replace(t, symbol=ticks[0].symbol, price=5, size=5) if 100 < n < 120 else t for n, t in enumerate(ticks)]


DOUBTS = {
    "time zone": lambda t: (t, shifted(t, 3600 * S)),
    "units": lambda t: (t, [replace(x, size=100 * x.size) for x in t]),
    "venues": lambda t: (shifted(t, 0, venue="XNAS"),
                         shifted([*shifted(t, 0, venue="XNAS"), *shifted(t, MS, venue="XNYS", id="")], 0)),
    "equal rows": lambda t: (repetitive(t), shifted(repetitive(t), 0, 100 * MS, id="")),
    "the files lack": lambda t: (t, shifted(t[:108] + t[109:], 0, id="")),
    "beside a gap": lambda t: (t, shifted([*t, *shifted([t[100], t[256]], MS, size=999)], 0, id="")),
    "cancelled": lambda t: ([*t[:-1], replace(t[113], ns=t[-1].ns, id="", cancels=t[113].id)], shifted(t, 0, id="")),
}


@pytest.mark.parametrize("cause", DOUBTS)
def test_a_doubt_changes_nothing(node: Node, cause: str) -> None:
    ticks, rows = DOUBTS[cause](live_day() if cause in ("equal rows", "beside a gap") else day())
    feed = Feed(node, ticks, (11, 12))
    before, said = feed.has(), feed.fill(rows, code=4)["said"]
    assert cause in said and "--keep-both" in said and feed.has() == before and len(feed.gaps()) == 1


def test_a_killed_fill_can_be_repeated(node: Node) -> None:
    ticks = day(quotes=True)
    feed = Feed(node, ticks)
    path = pathlib.Path(feed.file(table(shifted(ticks, 2 * S, id=""))))
    for step in range(1, 60):
        if feed.disturbed(path, step) == 0:
            break
        assert feed.has() == values(ticks) or len(feed.gaps()) == 2
    assert step > 5 and feed.has() == values(ticks) and feed.gaps() == [] and feed.is_covered(ticks)


def test_a_slow_response_is_awaited_even_after_the_last_receipt(node: Node) -> None:
    def hold(process: subprocess.Popen) -> None:
        held.append(process)
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(0.15)  # the sender asks itself meanwhile whether to give up

    ticks, held = day(), list[subprocess.Popen]()
    feed = Feed(node, ticks, ())
    for step in itertools.count(1):
        assert feed.disturbed(table(ticks), step, fault=hold) == 0
        if len(held) < step:
            break
    assert step > 5


# --- second copies ---------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("vendor", VENDORS)
def test_a_second_copy_stops_and_its_command_fills(node: Node, vendor: str) -> None:
    ticks = day(quotes="late" not in vendor)
    feed, copy = Feed(node, ticks), Load(node)
    summary = copy.send(table(VENDORS[vendor](ticks)), code=4)
    assert summary["sent"] == 0 and "--keep-both" in summary["said"]
    command = summary["said"].splitlines()[-1].split()
    assert command[-2:] == ["--fill", feed.name]
    node.cli(*command[1:])
    assert feed.has() == values(ticks)
    assert copy.send(table(ticks), "--keep-both")["accepted"] == copy.send(table(ticks))["duplicates"] == len(ticks)


ORDINARY = {
    "another venue": lambda t: (shifted(t, 0, venue="XNAS"), shifted(t, 0, venue="XNYS")),
    "another day": lambda t: (t, shifted(t, -86400 * S)),
    "another symbol": lambda t: (t, shifted(t, 0, symbol=t[0].symbol + "2")),
    "a feed that has just begun": lambda t: (t[-30:], t),
    "a feed that has only the first rows": lambda t: (t[:30], t),
    "the same prices just before": lambda t: (t[:12], shifted(t[:12], -4 * S, id="")),
    "only quotes": lambda t: (shifted(t, 0, type="quote"), shifted(t, 0, type="quote")),
}


@pytest.mark.parametrize("case", ORDINARY)
def test_ordinary_loads_need_no_option(node: Node, case: str) -> None:
    ticks, rows = ORDINARY[case](day())
    Feed(node, ticks, ())
    summary = Load(node).send(table(rows))
    assert summary["accepted"] == len(rows) and "warning" not in summary["said"]


@pytest.mark.parametrize("listed", [0, 1])
def test_the_order_of_preference_allows_a_copy(node: Node, listed: int) -> None:
    ticks = day()
    sources = Feed(node, ticks), Load(node)
    node.set("trades.prefer", sources[listed].name)
    assert sources[1].send(table(ticks))["accepted"] == len(ticks)


def test_python_stops_at_a_second_copy(node: Node) -> None:
    ticks = shifted(day(), -3600 * S)
    feed, name = Load(node), Load(node).name
    feed.send(table(ticks))
    rows = [{"time": t.ns, "symbol": t.symbol, "price": t.price, "size": t.size} for t in ticks]
    with sluice.Client(f"tcp://127.0.0.1:{node.port}") as client:
        with pytest.raises(sluice.DataError, match=f"keep_both=True(.|\n)* --fill {feed.name}"):
            client.send(rows, source=name, history=True)
        assert client.send(rows, source=name, history=True, keep_both=True).accepted == len(rows)


def test_a_sender_that_may_not_read_warns_and_loads(tmp_path: pathlib.Path) -> None:
    token, rows = "0123456789abcdef", table(shifted(day(), -3600 * S))
    (tmp_path / "token").write_text(token)
    (tmp_path / "ids.yaml").write_text(f"floor: {{token: {token}}}\n")
    with Node("limited", auth__identities_file=str(tmp_path / "ids.yaml")) as node:
        for source in Load(node), Load(node):
            summary = source.send(rows, "--token-file", str(tmp_path / "token"))
            assert summary["accepted"] == BATCH * BATCHES and "may not read" in summary["said"]


def test_a_frozen_pack_warns_and_loads() -> None:
    with S3Server() as s3:
        node = Node("frozen", **in_store(s3.endpoint, REGION, KEY, SECRET, "s3://ticks/log"))
        ticks = shifted(day(), -86400 * S)
        with in_one_pack(node):
            Load(node).send(table(ticks))
        node.configure({**node.keys, "archive.delay_s_max": 3600})
        for pack in (v for name, versions in s3.objects.items() if name.endswith(".pack") for v in versions):
            pack.thaw = "frozen"
        with node:
            summary = Load(node).send(table(shifted(ticks[:9], MS)))
            assert summary["accepted"] == 9 and "is frozen" in summary["said"]
