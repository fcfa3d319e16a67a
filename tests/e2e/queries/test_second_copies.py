"""test_second_copies.py - all answers count a trade of two sources once, refuse a doubtful one, and follow the setting
trades.prefer. test_bar_checks.py has the cases of the comparison itself."""
import csv
import io
import itertools
import json
import os
import subprocess
import urllib.error
import urllib.request
from collections.abc import Callable, Iterable, Iterator
from typing import Any

import pytest

from product_answers import text_of
from sluice_node import BIN, Node, free_port, wait_until
from wrong_clock import wrong_clock

S, MS, DAY = 10**9, 10**6, 86400 * 10**9
NOON = 1_709_640_000 * S  # on 5 March 2024, in UTC
Event = dict[str, Any]


def sales(source: str, symbol: str, numbers: Iterable[int], at_ns: int = NOON, every_ns: int = S,
          **more: Any) -> list[Event]:
    """The market's trades with these numbers. The size of each is its number plus 1."""
    return [{"type": "trade", "source": source, "symbol": symbol, "id": f"{symbol}-{at_ns}-{n}", "tradeId": str(n),
             "timestamp": at_ns + n * every_ns, "price": 50 + n % 7, "size": n + 1, **more} for n in numbers]


def with_own_ids(events: list[Event]) -> list[Event]:
    return [{**e, "tradeId": e["source"] + e["tradeId"]} for e in events]


def written(words: Iterable[Any]) -> list[str]:
    """A large number is a time in nanoseconds."""
    return [text_of(word) if isinstance(word, int) and word > DAY else str(word) for word in words]


class Firm(Node):
    def __init__(self, name: str) -> None:
        self.http = f"127.0.0.1:{free_port()}"
        super().__init__(name, http__listen=self.http, dedupe__memory_bytes_max="32MiB")

    def load(self, *batches: list[Event]) -> None:
        for events in batches:
            self.cli("send", "--keep-both", "--address", f"127.0.0.1:{self.port}", "--history", "--json", "-",
                     text="\n".join(map(json.dumps, events)).encode())

    def rows(self, *words: Any) -> list[Event]:
        return [json.loads(line) for line in self.cli("query", "--json", *written(words)).stdout.splitlines()]

    def trades(self, *words: Any) -> list[tuple[str, int]]:
        return [(row["source"], row["size"] - 1) for row in self.rows(*words) if row["type"] == "trade"]

    def count(self, *words: Any) -> int:
        return int(self.rows("--count", *words)[0]["events"])

    def groups(self, by: str, *words: Any) -> dict[str, int]:
        return {row[by]: row["events"] for row in self.rows("--group-by", by, *words)}

    def refusal(self, *words: Any) -> str:
        done = self.cli("query", *written(words), code=1 if "--dir" in words else 4)
        assert done.stdout == b""
        return str(done.stderr.decode())

    def paged(self, limit: int, *words: Any) -> list[tuple[str, int]]:
        rows = page = self.rows("--limit", limit, *words)
        while len(page) == limit:
            page = self.rows("--limit", limit, "--after", rows[-1]["ingestionId"], *words)
            rows = rows + page
        return [(row["source"], row["size"] - 1) for row in rows]


@pytest.fixture
def node() -> Iterator[Firm]:
    with Firm(os.urandom(4).hex()) as firm:
        yield firm


def test_the_same_twin_stands_in_every_answer(node: Firm) -> None:
    """The vendor's copies have the earlier times, but were stored later."""
    collected = [*range(40), *range(60, 100)]
    node.load(sales("feed", "A", collected, NOON + 400_000), sales("vendor", "A", range(100), conditions="F"),
              [{"type": "quote", "source": "feed", "symbol": "A", "id": "q", "timestamp": NOON - S, "bidPrice": 1}])
    standing = [("feed" if n in collected else "vendor", n) for n in range(100)]
    large = json.dumps({"size": [{"numeric": [">", 50]}]})
    words: Any
    for words in [], ["--type", "trade"], ["--type", "quote", "--type", "trade"], ["--symbol", "A"], ["--with-quote"]:
        assert node.trades(*words) == standing
        assert node.trades("--order", "newest", *words) == standing[::-1]
    assert node.paged(17, "--type", "trade") == standing
    assert node.paged(17, "--type", "trade", "--order", "newest") == standing[::-1]
    assert node.trades("--where", large) == standing[50:]
    assert node.trades("--where", '{"conditions": ["F"]}') == standing[40:60]
    between = NOON + 10 * S + 200_000  # the two copies of one trade
    assert (node.trades("--to", between), node.trades("--from", between)) == (standing[:10], standing[10:])
    assert (node.count("--type", "trade", "--to", between), node.count("--from", between)) == (10, 90)
    assert (node.count(), node.count("--where", large), node.count("--as-sent")) == (101, 50, 181)
    assert node.groups("source", "--type", "trade") == {"feed": 80, "vendor": 20}
    assert node.groups("symbol") == {"A": 101} and node.groups("type") == {"trade": 100, "quote": 1}
    assert sorted(node.groups("minute", "--type", "trade").values()) == [40, 60]
    assert [bar["volume"] for bar in node.rows("--bars", "1h")] == [5050]
    assert [bar["trades"] for bar in node.rows("--bars", "1h", "--where", large)] == [50]
    exported = node.cli("query", "--type", "trade", "--format", "csv", "--dir", node.data, "--config", node.config)
    assert sum(int(row["size"]) for row in csv.DictReader(io.StringIO(exported.stdout.decode()))) == 5050
    for words in ["--source", "vendor"], ["--where", '{"source": ["vendor"]}']:
        assert node.trades(*words) == [("vendor", n) for n in range(100)]
    assert node.count("--type", "trade", "--source", "feed", "--source", "vendor") == 180

    node.set("trades.prefer", "vendor")
    assert node.trades() == [("vendor", n) for n in range(100)]
    node.set("trades.prefer", "")
    node.cli("withdraw", "add", "feed", "--from", text_of(NOON), "--to", text_of(NOON + 10 * S),
             "--while-running", "--yes")
    assert node.trades() == [("vendor", n) for n in range(10)] + standing[10:]


def test_a_doubtful_copy_refuses_each_sum_and_nothing_else(node: Firm) -> None:
    node.load(sales("feed", "A", range(600)) + sales("feed", "B", range(5)),
              with_own_ids(sales("vendor", "A", range(500, 600))))
    words: Any
    for words in ([], ["--count"], ["--group-by", "symbol"], ["--group-by", "minute"], ["--with-quote"],
                  ["--bars", "1s"], ["--order", "newest", "--limit", 10], ["--where", '{"size": [550]}'],
                  ["--format", "parquet"], ["--dir", node.data, "--config", node.config]):
        said = node.refusal(*words)
        assert all(part in said for part in ("feed and vendor both have trades of A", "--source", "trades.prefer"))
    with pytest.raises(urllib.error.HTTPError) as refused:
        urllib.request.urlopen(f"http://{node.http}/events?format=arrow")
    assert refused.value.code == 400 and b"feed and vendor" in refused.value.read()
    assert node.groups("source") == {"feed": 605, "vendor": 100}
    assert [row["symbol"] for row in node.rows("--latest")] == ["A", "B"]
    assert node.count("--as-sent") == len(node.rows("--order", "log")) == 705
    assert (node.count("--source", "vendor"), node.count("--symbol", "B"), node.count("--type", "quote")) == (100, 5, 0)
    assert node.count("--symbol", "A", "--to", NOON + 490 * S) == 490


def test_a_cancel_of_one_twin_is_a_doubt_until_the_other_source_cancels_too(node: Firm) -> None:
    def cancel(source: str) -> list[Event]:
        return [{"type": "trade", "source": source, "symbol": "A", "id": "c", "timestamp": NOON + DAY, "cancels": "1"}]

    node.load(sales("feed", "A", range(3)), sales("vendor", "A", range(3)), cancel("vendor"))
    assert "might count twice" in node.refusal("--count", "--to", NOON + 5 * S)
    for order, standing in ("feed,vendor", [0, 1, 2]), ("vendor,feed", [0, 2]):
        node.set("trades.prefer", order)
        assert node.trades() == [(order.split(",")[0], n) for n in standing]
    node.set("trades.prefer", "")
    node.load(cancel("feed"))
    assert node.trades() == [("feed", 0), ("feed", 2)] and node.count() == 2


def test_the_setting_decides_for_a_symbol_and_a_day(node: Firm, tmp_path: Any) -> None:
    """On the first day, the vendor's trades of A are in doubt only at its end, long after the feed's gap."""
    hourly = 3600 * S
    node.load(sales("feed", "A", [0, 1, 5, 6], every_ns=hourly) + sales("feed", "B", [0, 1], every_ns=hourly) +
              sales("feed", "A", [0, 1], NOON + DAY, hourly),
              with_own_ids(sales("vendor", "A", [2, 3, 6], every_ns=hourly) +
                           sales("vendor", "B", [2, 3], every_ns=hourly) +
                           sales("vendor", "A", [2, 3], NOON + DAY, hourly)))
    gap = ["--from", NOON + 2 * hourly, "--to", NOON + 4 * hourly]
    filled = [("feed", 0), ("feed", 1), ("vendor", 2), ("vendor", 3)]
    assert node.trades("--symbol", "A", *gap) == filled[2:]
    node.set("trades.prefer", "other, feed")
    node.cli("backup", str(tmp_path / "backup"), "--config", node.config)
    standing = [("feed", n) for n in (0, 1, 5, 6)] + filled
    for place in [], *(["--dir", path, "--config", node.config] for path in (node.data, tmp_path / "backup")):
        assert node.trades("--symbol", "A", *place) == standing
        assert node.trades("--symbol", "A", *gap, *place) == []
        assert node.trades("--symbol", "B", *place) == filled
    assert node.paged(1, "--symbol", "A") == node.trades("--symbol", "A", "--with-quote") == standing
    assert node.groups("symbol", *gap) == {"B": 2} and node.groups("source") == {"feed": 8, "vendor": 4}
    assert [(bar["symbol"], bar["volume"]) for bar in node.rows("--bars", "1d", "--time-zone", "UTC")] == [
        ("A", 16), ("A", 10), ("B", 10)]
    assert [bar["symbol"] for bar in node.rows("--bars", "1h", *gap)] == ["B", "B"]
    assert node.count("--source", "vendor") == 7
    node.set("trades.prefer", "vendor,feed")
    assert node.trades("--symbol", "A") == [("vendor", n) for n in (2, 3, 6)] + filled


def test_sources_that_are_not_listed_are_refused_unless_a_listed_one_overrules_them(node: Firm) -> None:
    node.set("trades.prefer", "best")
    node.load(*(with_own_ids(sales(source, "A", range(9)) + sales(source, "B", range(9))) for source in "ab"),
              with_own_ids(sales("best", "A", range(4, 9))))
    assert node.trades("--symbol", "A") == [("best", n) for n in range(4, 9)]
    assert "a and b both have trades of B" in node.refusal("--count")


def test_twins_with_other_conditions_need_a_choice_only_for_a_table(node: Firm) -> None:
    node.load(sales("vendor", "A", range(2)), sales("feed", "A", [0]) + sales("feed", "A", [1], conditions="I"))
    assert node.count() == 2 and node.rows("--bars", "1h", "--conditions", "none")[0]["high"] == 51
    assert "might count twice" in node.refusal("--bars", "1h", "--conditions", "cta")
    node.set("bars.conditions", "none")
    assert node.rows("--bars", "1h")[0]["volume"] == 3
    node.set("bars.conditions", "cta")
    assert "might count twice" in node.refusal("--bars", "1h")
    node.set("trades.prefer", "feed")
    assert [(bar["high"], bar["volume"]) for bar in node.rows("--bars", "1h")] == [(50, 3)]


def test_a_live_feed_whose_twin_is_late_is_never_refused(node: Firm) -> None:
    """Each of the two is ahead in turn."""
    ends = {"a": 0, "b": 0}
    for source, end in ("a", 3), ("b", 2), ("b", 6), ("a", 5), ("a", 7), ("b", 8), ("a", 8):
        node.load(sales(source, "A", range(ends[source], end), every_ns=10 * MS))
        ends[source] = end
        assert [n for _, n in node.trades()] == list(range(max(ends.values())))


def test_sources_that_share_no_trades_are_not_read(node: Firm) -> None:
    """The indexes' counts answer, so --scan-max lets no event be read."""
    node.load(*(sales(f"shard-{n}", f"S{n}", range(300)) for n in range(3)),
              *(sales(venue, "VENUES", range(300), venue=venue) for venue in ("XNYS", "XNAS")),
              *(sales(f"file-{day}", "DAYS", range(300), NOON + day * DAY) for day in range(3)))
    assert node.groups("symbol", "--scan-max", 1) == {"S0": 300, "S1": 300, "S2": 300, "VENUES": 600, "DAYS": 900}
    node.load(sales("main", "BACKUP", [*range(2000), *range(2100, 4000)], tradeId=""),
              sales("backup", "BACKUP", range(2000, 2100), tradeId=""))
    assert node.count("--symbol", "BACKUP", "--scan-max", 1000) == 4000


def test_a_page_does_not_compare_the_whole_range(node: Firm) -> None:
    """Neither a year, nor a busy day."""
    for source in "ab":
        node.load(sales(source, "YEAR", range(7300), every_ns=DAY // 20),
                  sales(source, "BUSY", range(110_000), every_ns=50 * MS))
    for symbol, last in ("YEAR", 7299), ("BUSY", 109_999):
        page = ["--symbol", symbol, "--limit", 3, "--scan-max", 5000]
        assert node.trades(*page) == [("a", n) for n in range(3)]
        assert node.trades(*page, "--order", "newest") == [("a", last - n) for n in range(3)]
    assert node.groups("symbol") == {"YEAR": 7300, "BUSY": 110_000}
    assert node.trades("--symbol", "BUSY", "--limit", 20_000) == [("a", n) for n in range(20_000)]
    node.load(sales("b", "BUSY", [50_000], NOON - 5 * 3600 * S, 50 * MS))  # the page has only this copy
    assert "might count twice" in node.refusal("--symbol", "BUSY", "--limit", 1)


def test_the_setting_overrules_a_file_in_a_wrong_time_zone_in_every_range(node: Firm) -> None:
    """The feed has only one trade from the middle of each file. The file of B is on the next day of UTC."""
    late = {"A": 5 * 3600 * S, "B": 13 * 3600 * S}
    for symbol, late_ns in late.items():
        node.load(sales("feed", symbol, [3], every_ns=60 * S),
                  sales("vendor", symbol, range(6), NOON + late_ns, 60 * S))
    node.set("trades.prefer", "feed")
    for symbol, late_ns in late.items():
        assert node.trades("--symbol", symbol) == [("feed", 3)]
        assert node.trades("--symbol", symbol, "--from", NOON + late_ns, "--to", NOON + late_ns + S) == []
    assert [bar["volume"] for bar in node.rows("--bars", "1h")] == [4, 4]


def test_three_twins_around_midnight(node: Firm) -> None:
    """the one that was stored first stands, whichever day a query asks for"""
    midnight = NOON + DAY // 2
    for n, order in enumerate(itertools.permutations(("feed", "backup", "vendor"))):
        for late in ("vendor",), ("vendor", "backup"):
            symbol = f"S{n}{len(late)}"
            node.load(*(sales(source, symbol, [0], midnight - 300_000 * (source not in late)) for source in order))
            days = [node.trades("--symbol", symbol, bound, midnight) for bound in ("--to", "--from")]
            assert days[0] + days[1] == node.trades("--symbol", symbol) == [(order[0], 0)]


@pytest.mark.parametrize("pause_at_s", [25, 55])
def test_a_takeover_with_new_ids_may_repeat_a_trade_by_chance(node: Firm, pause_at_s: int) -> None:
    """The pause of ten seconds lies within a minute, or has its end."""
    first = sales("feed", "A", range(200), NOON + (pause_at_s - 199) * S)
    second = [{**e, "price": e["price"] + (e["tradeId"] != "100")}
              for e in sales("vendor", "A", range(200), NOON + (pause_at_s + 10) * S)]
    node.load(first, second)
    assert node.count() == 400
    node.load([{**e, "symbol": "B", "id": "B" + e["id"]} for e in first],
              sales("vendor", "B", range(200), NOON + (pause_at_s + 10) * S))
    assert "might count twice" in node.refusal("--symbol", "B", "--count")


LONG = 40_000  # trades; the node cannot have sent so many before their reader goes on


def answer_around(node: Firm, change: Callable[[], object]) -> tuple[int, list[int], str]:
    """The exit code, the trades' numbers and the errors of a query whose reader pauses for a change."""
    with subprocess.Popen([os.path.join(BIN, "sluice"), "query", "--json", "--symbol", "A", "--socket", node.socket],
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE, bufsize=0) as query:
        assert query.stdout
        begun = query.stdout.read(1)
        change()
        rest, errors = query.communicate()
    return query.returncode, [json.loads(line)["size"] - 1 for line in (begun + rest).splitlines()], errors.decode()


def test_a_prune_during_an_answer_loses_no_trade_in_silence(node: Firm) -> None:
    def load(events: list[Event]) -> Callable[[], object]:
        """Returns what prunes these events."""
        node.load(events)
        end = str(node.status().commit_index + 1)

        def prune() -> None:
            node.cli("log", "prune", "--before", end, "--yes")
            wait_until(lambda: node.count("--source", "feed", "--symbol", events[0]["symbol"]) == 0, "they are gone")
        return prune

    prune_others = load(sales("feed", "B", range(100)))
    node.load(sales("feed", "C", range(LONG), NOON - 3 * DAY, MS))  # so that no segment has both A and B
    prune_feed = load(sales("feed", "A", range(LONG)))
    node.load(sales("vendor", "A", range(LONG)))
    assert answer_around(node, prune_others) == (0, list(range(LONG)), "")
    code, numbers, errors = answer_around(node, prune_feed)
    assert code != 0 and "removed while they were read" in errors and numbers == list(range(len(numbers)))
    assert node.groups("source", "--symbol", "A") == {"vendor": LONG}


def test_twins_that_expire_during_an_answer_stay_in_it() -> None:
    node = Firm("expiring")
    for source, hours in ("feed", 30), ("vendor", 12):
        node.start(wrong_clock(-3600 * hours))
        node.load(sales(source, "A", range(LONG)))
        node.stop()

    def expire() -> None:
        node.cli("config", "set", "retention.days.trade", "1", "--yes")
        wait_until(lambda: node.groups("source") == {"vendor": LONG}, "the feed's trades have expired")

    with node:
        assert answer_around(node, expire) == (0, list(range(LONG)), "")
