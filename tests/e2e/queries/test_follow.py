"""test_follow.py - a query that follows gives each event once, and keeps its reader's bars equal to those of a plain
query. tests/ecosystem/test_follow_python.py runs the cases with the fixture `reader` for Python."""
import http.client
import itertools
import json
import random
import re
import subprocess
import threading
import time
from collections.abc import Iterator
from typing import Any

import pytest

from bar_model import DAY, S
from follow_rig import (Command, Http, Options, Reader, Row, ask, cancel, http_address, store, target, trade, with_http,
                        words)
from sluice_cluster import Cluster
from sluice_node import BIN, SEED, WAIT_S, Node, Stream, client_frame, ev, free_port, wait_until, wire
from test_given_up import kill, launch
from test_removed_clients import entry, equip, give

T = 19800 * DAY + 14 * 3600 * S  # 10:00 on a Monday in New York
FROM = "2024-03-18T14:00Z"
Kind = type[Reader]
names = ("n%d" % n for n in itertools.count())


@pytest.fixture(params=[Command, Http])
def reader(request: Any) -> Any:
    return request.param


@pytest.fixture
def node() -> Iterator[Node]:
    with with_http(next(names)) as started:
        yield started


def position_in(text: str) -> str:
    return re.findall(r"--after (\S+)", text)[-1]


def catch_up(r: Reader, node: Node) -> None:
    wanted = ask(node, {name: value for name, value in r.options.items() if name != "after"})
    r.until(lambda: r.bars() == wanted, "the reader has the bars of a query")


def news(r: Reader, since: int) -> list[tuple[str, str, str]]:
    return [(row["symbol"], row["time"][11:16], row["state"]) for row in r.rows[since:]]


# --- events ---

def test_each_event_comes_once_while_a_producer_goes_on(node: Node, reader: Kind) -> None:
    dice, sent, done = random.Random(SEED), list[Any](), threading.Event()

    def produce() -> None:
        while not done.is_set():
            batch = [trade(len(sent) + n, dice.choice("AB"), T + dice.randrange(-60, 600) * S) for n in range(20)]
            store(node, *batch)
            sent.extend(batch)

    producer = threading.Thread(target=produce)
    producer.start()
    wait_until(lambda: len(sent) > 500, "there is a history")
    with reader(node, {"symbol": "A", "from": FROM, "columns": "id"}) as r:
        try:
            r.until(lambda: r.rows, "the history has begun")
            enough = len(sent) + 500
            wait_until(lambda: len(sent) > enough, "there are new events")
        finally:
            done.set()
            producer.join()
        store(node, trade("last", "A", T))
        r.has("last")
    wanted = [e.id.decode() for e in sent if e.symbol == "A" and e.timestamp_ns >= T]
    assert sorted(r.ids()) == sorted(wanted + ["last"])


def test_the_history_applies_cancels_and_later_ones_pass_the_pattern(node: Node, reader: Kind) -> None:
    gone, dear, other = trade("gone", "A", T, 99), trade("dear", "A", T + S, 99), trade("other", "B", T, 99)
    store(node, dear, gone, other, trade("first", "A", T - S, 99), cancel(gone, T + 5 * S))
    with reader(node, {"where": '{"symbol": ["A"], "price": [99]}'}) as r:
        r.has("dear")
        store(node, trade("cheap", "A", T), cancel(other, T + S), cancel(dear, T + 9 * S), trade("late", "A", T, 99))
        r.has("late")
    assert r.ids() == ["first", "dear", "cancel-dear", "late"]
    assert r.rows[2]["cancels"] == "dear"


def test_a_history_continues_after_a_lost_connection(node: Node, reader: Kind) -> None:
    store(node, *(trade(n, "A", T + n * 7919 % 80000 // 3 * S) for n in range(80000)))
    options = {"type": "trade", "columns": "id,time,price"}
    wanted = [row["id"] for row in ask(node, options)]
    with reader(node, options, breaks=[1_500_000] * 2) as r:
        r.until(lambda: r.rows, "the history has begun")
        store(node, trade("early", "A", T - S), trade("late", "A", T + DAY))
        r.has("late")
    assert r.link and r.link.limits == []
    assert r.ids() == wanted + ["early", "late"]


def test_events_continue_after_a_restart(node: Node, reader: Kind) -> None:
    store(node, trade(1, "A", T))
    with reader(node, {}) as r:
        r.has(1)
        node.kill()
        node.start()
        store(node, trade(2, "A", T - S))
        r.has(2)
    assert r.ids() == ["1", "2"]


def test_a_withdrawal_of_delivered_events_is_told(node: Node, reader: Kind) -> None:
    unread, read = store(node, trade(1, "B", T)), store(node, trade(2, "A", T))
    with reader(node, {"symbol": "A"}) as r:
        r.has(2)
        for record in (unread, read):
            node.cli("withdraw", "add", "feed", record, record, "--yes")
        store(node, trade(3, "A", T))
        r.has(3)
        r.hears("withdrawal 2 hides events")
    assert r.ids() == ["2", "3"] and "withdrawal 1" not in r.said


def test_new_trades_of_a_second_source_get_a_warning(node: Node, reader: Kind) -> None:
    store(node, trade(1, "A", T))
    with reader(node, {}) as r:
        r.has(1)
        store(node, trade(2, "A", T + S), trade(2, "A", T + S, source="vendor"))
        r.hears("not compared for second copies")


@pytest.mark.parametrize("options", [{}, {"bars": "1m"}], ids=["events", "bars"])
def test_each_new_gap_gets_a_warning(node: Node, reader: Kind, options: Options) -> None:
    def send(seq: int) -> None:
        events = [trade(seq, "A", time.time_ns())]
        with Stream(node.port) as s:
            batch = ev.EventBatch(events=events, producer="p", seq=seq, consecutive=True)
            s.send(client_frame(2, wire.Batch(request=1, batch=batch).SerializeToString()))
            assert s.receipt().accepted == 1

    send(1)
    with reader(node, options) as r:
        r.until(lambda: r.rows, "the history has come")
        for gaps, seq in enumerate((3, 5), 1):
            send(seq)
            r.until(lambda: r.said.count("a feed has a gap") == gaps, "the reader is told of the gap")
        assert not isinstance(r, Http) or [mark["code"] for mark in r.marks if "warning" in mark] == ["gap"] * 2
    with reader(node, options | {"after": last_position(node, options)}) as r:
        r.hears("a feed has a gap")


def last_position(node: Node, options: Options) -> str:
    with Http(node, options) as r:
        r.until(lambda: any(mark["mark"] == "live" for mark in r.marks), "the history is complete")
        return r.options["after"]


def test_retention_of_unread_events_is_an_error(node: Node, reader: Kind) -> None:
    store(node, trade(1, "A", T))
    of_events, of_bars = last_position(node, {}), last_position(node, {"bars": "1m"})
    store(node, trade(2, "A", T))
    node.insist("log", "prune", "--before", store(node, trade(3, "A", T))[2:], "--yes")
    with reader(node, {"after": of_events}) as r:
        r.hears("--after")
    assert "retention has removed events before they were read" in r.said and r.rows == []
    with reader(node, {"after": position_in(r.said)}) as r:
        r.has(3)
    assert r.ids() == ["3"]
    with reader(node, {"bars": "1m", "after": of_bars}) as r:
        r.hears("retention has removed events: drop your rows")


def test_a_failover_takes_back_what_it_has_lost(reader: Kind) -> None:
    """Region 1 keeps its first leader. After an election, the restarted standbys would doubt the whole log."""
    cluster = Cluster(next(names), 6, tls=False, second_region=4)
    try:
        one, two = cluster[1], cluster[4]
        for node in (one, two):
            node.configure(node.keys | {"http.listen": "127.0.0.1:%d" % free_port()})
        cluster.start()
        cluster.init()
        cluster.healthy()
        kept = trade("kept", "A", T)
        store(cluster.leader(), kept)
        cluster.together()
        safe_bars = last_position(one, {"bars": "1m"})
        with Http(one, {}) as before:
            before.has("kept")
            for n in (4, 5, 6):
                cluster[n].kill()
            store(cluster.leader(), cancel(kept, T + S))
            before.has("cancel-kept")
        lost = [{"after": last_position(one, {})}, {"bars": "1m", "after": last_position(one, {"bars": "1m"})}]
        kill(cluster)
        launch(two, cluster[5], cluster[6])
        two.insist("cluster", "failover", "--to", "2", "--yes")
        store(cluster.leader(), trade("new", "A", T + 60 * S))

        with reader(two, {"after": before.options["after"]}) as r:
            r.hears("--after")
        assert "a forced failover has removed events: drop those that you have got after 1-" in r.said
        with reader(two, {"after": position_in(r.said)}) as r:
            r.has("new")
        assert r.ids() == ["new"]
        for options in lost:  # these have applied the lost cancel
            with reader(two, options) as r:
                r.hears("a forced failover has removed events: drop your rows")
            assert r.rows == []
        with reader(two, {"bars": "1m", "after": safe_bars}) as r:
            r.until(lambda: r.rows, "the new bar")
        assert news(r, 0) == [("A", "14:01", "revised")]
    finally:
        kill(cluster)


# --- bars ---

def test_only_the_bars_that_change_are_revised(node: Node, reader: Kind) -> None:
    lone = trade("lone", "A", T + 120 * S)
    store(node, lone, *(trade("%s%d" % (s, n), s, T + n * 30 * S, n + 1) for s in "AB" for n in (0, 1, 2, 3, 6)))
    seen = 0
    with reader(node, {"bars": "1m", "from": FROM}) as r:
        def sends(*wanted: tuple[str, str, str]) -> None:
            nonlocal seen
            catch_up(r, node)
            assert sorted(news(r, seen)) == sorted(wanted)
            seen = len(r.rows)

        catch_up(r, node)
        assert {row["state"] for row in r.rows} == {"closed"}
        seen = len(r.rows)
        store(node, trade("before", "A", T - S), trade("late", "A", T + 119 * S, 77))
        sends(("A", "14:01", "revised"))
        store(node, cancel(lone, T + 6 * DAY))
        sends(("A", "14:02", "removed"))
        load = store(node, trade("x", "B", T + 5 * S, 99), trade("y", "C", T + 5 * S))
        sends(("B", "14:00", "revised"), ("C", "14:00", "revised"))
        node.cli("withdraw", "add", "feed", load, load, "--yes")
        sends(("B", "14:00", "revised"), ("C", "14:00", "removed"))
        node.cli("withdraw", "undo", "1", "--yes")
        sends(("B", "14:00", "revised"), ("C", "14:00", "revised"))


def test_an_open_bar_closes_without_another_trade(node: Node, reader: Kind) -> None:
    store(node, trade("old", "A", T))
    with reader(node, {"bars": "1s"}) as r:
        r.until(lambda: r.rows, "the history")
        for lead_s in (0, 2, 4):  # on a busy machine, the second may be over before the node has its trade
            seen = len(r.rows)
            store(node, trade(lead_s, "A", time.time_ns() + lead_s * S))
            r.until(lambda: len(r.rows) > seen, "the trade's bar")
            if r.rows[seen]["state"] == "open":
                break
        r.until(lambda: len(r.rows) > seen + 1, "the bar's end")
    assert r.rows[seen:] == [r.rows[seen] | {"state": state} for state in ("open", "closed")]


def test_bars_continue_after_a_lost_connection(node: Node, reader: Kind) -> None:
    store(node, *(trade(n, "S%d" % (n % 7), T + n // 7 * S, n + 1) for n in range(100000)))
    with reader(node, {"bars": "1s", "columns": "time,symbol,state,close"}, breaks=[2_000_000]) as r:
        r.until(lambda: r.rows, "the history has begun")
        store(node, trade("a", "S0", T + 1, 5), trade("z", "S6", T + 14000 * S + 1, 5))
        r.until(lambda: len(r.rows) >= 100002, "the history and two revisions")
    assert r.link and r.link.limits == []
    assert [row["state"] for row in r.rows] == ["closed"] * 100000 + ["revised"] * 2
    assert r.bars() == ask(node, {"bars": "1s", "columns": "time,symbol,close"})


def test_a_reader_that_was_away_gets_the_changes(node: Node, reader: Kind) -> None:
    old, wrong = store(node, trade("old", "C", T)), store(node, trade("wrong", "B", T))
    node.cli("withdraw", "add", "feed", old, old, "--yes")
    store(node, trade("same", "A", T))
    options = {"bars": "1m", "after": last_position(node, {"bars": "1m"})}
    node.cli("withdraw", "add", "feed", wrong, wrong, "--yes")
    store(node, trade("new", "A", T + 60 * S))
    node.stop()
    node.start()
    with reader(node, options) as r:
        r.until(lambda: len(r.rows) >= 2, "the changes")
    assert sorted(news(r, 0)) == [("A", "14:01", "revised"), ("B", "14:00", "removed")]
    node.cli("withdraw", "undo", "1", "--yes")
    with reader(node, options) as r:
        r.hears("the withdrawals have changed since this position")


# --- the node alone, so one interface is enough ---

RULES: list[Options] = [
    {"bars": "1s"}, {"bars": "5m", "vwap": "true", "symbols": "A,B"}, {"bars": "1h", "from": "2024-03-19T10:20Z"},
    {"bars": "1d", "time-zone": "Asia/Tokyo", "from": "2024-03-19"}, {"bars": "1w", "time-zone": "America/New_York"},
    {"bars": "1mo", "time-zone": "UTC"}, {"bars": "30m", "session": "regular", "conditions": "cta"},
    {"bars": "1d", "session": "regular", "calendar": "cme", "from": "2024-03-19", "time-zone": "UTC"},
    {"bars": "1m", "where": '{"price": [{"numeric": [">", 50]}]}'}, {"bars": "1h", "price": "mid"},
    {"bars": "4h", "local-midnight": "true", "time-zone": "Asia/Kolkata"}]


def random_event(dice: random.Random, n: int, trades: list[Any]) -> Any:
    ns, kind = T + dice.randrange(9) * DAY + dice.randrange(-24, 24) * 1800 * S + dice.randrange(9) * S, dice.random()
    if kind < 0.25:
        side = dice.choice(("bid", "ask"))
        return ev.Event(type=ev.QUOTE, source="feed", id=b"%d" % n, symbol=dice.choice("ABC"), timestamp_ns=ns,
                        quote=ev.Quote(**{side + "_price": dice.randrange(1, 99), side + "_size": 1}))
    if kind < 0.45 and trades:
        of = trades.pop(dice.randrange(len(trades)))
        later_ns = of.timestamp_ns + dice.randrange(7 * DAY)
        return cancel(of, later_ns) if kind < 0.35 else trade(n, of.symbol, later_ns, 55, corrects=of.trade.trade_id)
    trades.append(trade(n, dice.choice("ABC"), ns, dice.randrange(1, 99), venue="XNYS",
                        conditions=dice.choice("@@@I6OZ")))
    return trades[-1]


def test_bars_with_any_rules_equal_those_of_a_query(node: Node) -> None:
    dice, trades, numbers = random.Random(SEED), list[Any](), itertools.count()
    node.set("bars.conditions", "none")
    store(node, *(random_event(dice, next(numbers), trades) for _ in range(300)))
    readers = [Http(node, options) for options in RULES]
    for step in range(16):
        load = store(node, *(random_event(dice, next(numbers), trades) for _ in range(dice.choice((1, 3, 40)))))
        if step % 5 == 4:
            node.cli("withdraw", "add", "feed", load, load, "--yes")
        for r in readers:
            catch_up(r, node)
    for r in readers:
        r.stop()


def test_a_bar_that_the_clocks_lengthen_is_revised_whole(node: Node) -> None:
    midnight = 20030 * DAY + 4 * 3600 * S  # in New York, on the day that summer time ends
    store(node, trade("first", "A", midnight))
    with Http(node, {"bars": "4h", "local-midnight": "true", "time-zone": "America/New_York"}) as r:
        catch_up(r, node)
        store(node, trade("fifth hour", "A", midnight + 17000 * S))
        catch_up(r, node)
    assert [row["trades"] for row in r.rows] == [1, 2]


def test_stored_bars_replace_the_trades_of_a_follower(node: Node) -> None:
    store(node, trade(1, "A", T + S), trade(2, "A", T + 61 * S))
    with Http(node, {"bars": "5m"}) as r:
        for volume, minutes in ((100, 1), (200, 1), (300, 5)):  # a revision, and then a longer bar
            catch_up(r, node)
            bar = ev.Bar(open=7, high=7, low=7, close=7, volume=volume, length_ns=minutes * 60 * S)
            store(node, ev.Event(type=ev.BAR, source="vendor", id=b"%d" % volume, symbol="A", timestamp_ns=T,
                                 bar=bar))
        catch_up(r, node)
    assert [row["volume"] for row in r.rows] == [2, 101, 201, 300]


def test_a_preferred_source_revises_the_whole_day(node: Node) -> None:
    node.set("trades.prefer", "feed,vendor")
    store(node, trade("morning", "A", T, source="vendor"), trade("v", "A", T + 3600 * S, 11, source="vendor"))
    with Http(node, {"bars": "1m"}) as r:
        catch_up(r, node)
        store(node, trade("f", "A", T + 3600 * S, 12))
        catch_up(r, node)
    assert sorted(news(r, 2)) == [("A", "14:00", "removed"), ("A", "15:00", "revised")]


def open_stream(node: Node, options: Options, **headers: str) -> http.client.HTTPResponse:
    connection = http.client.HTTPConnection(*http_address(node), timeout=WAIT_S)
    connection.request("GET", target(options), headers=headers)
    return connection.getresponse()


def next_mark(response: http.client.HTTPResponse) -> tuple[list[Row], Row]:
    rows = list[Row]()
    while "mark" not in (row := json.loads(response.readline())):
        rows.append(row)
    return rows, row


def test_a_reader_that_pauses_holds_up_nobody_and_misses_nothing(node: Node) -> None:
    store(node, trade("first", "A", T))
    with open_stream(node, {}) as slow, Command(node, {"bars": "1d", "time-zone": "UTC"}) as other:
        assert next_mark(slow)[1]["mark"] == "live"
        store(node, *(trade(n, "A", T + n) for n in range(100000)))  # more than the sockets hold
        catch_up(other, node)
        ids = list[str]()
        while len(ids) < 100000:
            ids += [row["id"] for row in next_mark(slow)[0]]
    assert ids == [str(n) for n in range(100000)]


def test_a_history_continues_after_its_last_event_is_withdrawn(node: Node) -> None:
    first = store(node, trade("first", "A", T - S))
    last = store(node, *(trade(n, "A", T + n * S) for n in range(9000)))
    store(node, trade("kept", "A", T + DAY))
    marks = []
    for options in list[Options]([{}, {"bars": "1s"}]):
        with open_stream(node, options) as response:
            marks.append(next_mark(response)[1])
    assert [mark["mark"] for mark in marks] == ["history"] * 2
    node.cli("withdraw", "add", "feed", first, last, "--yes")
    with Http(node, {"after": marks[0]["position"]}) as r:
        r.hears("withdrawal 1 hides events")
    assert r.ids() == ["kept"]
    with Http(node, {"bars": "1s", "after": marks[1]["position"]}) as r:  # it must not get the withdrawn bars
        r.hears("the withdrawals have changed")
    assert r.rows == []


def test_a_position_keeps_the_start_of_its_range(node: Node) -> None:
    store(node, trade(1, "A", T))
    position = last_position(node, {"from": FROM})
    store(node, trade(2, "A", T - S), trade(3, "A", T))
    with Http(node, {"from": "1h ago", "after": position}) as r:
        r.has(3)
    assert r.ids() == ["3"]


def test_the_table_and_csv_have_one_head_and_the_state(node: Node) -> None:
    store(node, trade(1, "A", T))
    for form, head in (("table", "TIME SYMBOL OPEN HIGH LOW CLOSE VOLUME TRADES STATE"),
                       ("csv", "time symbol open high low close volume trades state")):
        with subprocess.Popen([BIN + "/sluice", "query", "--socket", node.socket, "--bars", "1m", "--follow",
                               "--format", form], stdout=subprocess.PIPE, text=True) as process:
            assert process.stdout
            lines = [process.stdout.readline().replace(",", " ").split() for _ in range(2)]
            store(node, trade(form, "A", T))
            lines.append(process.stdout.readline().replace(",", " ").split())
            process.kill()
        assert [lines[0], lines[1][-1], lines[2][-1]] == [head.split(), "closed", "revised"]


def test_what_cannot_follow_is_refused(node: Node) -> None:
    store(node, trade(1, "A", T))
    of_events = last_position(node, {})
    cases: list[tuple[Options, str]] = [
        ({"count": "true"}, "only plain events and bars"), ({"with-quote": "true"}, "only plain events and bars"),
        ({"order": "newest"}, "no other order"), ({"order": "log"}, "no other order"), ({"to": FROM}, "has no end"),
        ({"limit": "5"}, "has no end"), ({"as-of": "3"}, "has no end"), ({"allow-stale": "true"}, "falls behind"),
        ({"max-lag-s": "5"}, "falls behind"), ({"bars": "1m", "fill": "true"}, "no fill"),
        ({"bars": "1m", "price": "mid", "book-quotes": "true"}, "no book-quotes"),
        ({"format": "parquet"}, "takes the format"), ({"after": "1-2-0"}, "a position that the same query"),
        ({"after": of_events + "0"}, "a position that the same query"),
        ({"bars": "1m", "after": of_events}, "a position that the same query")]
    for options, why in cases:
        assert why in node.cli("query", "--follow", *words(options), code=2).stderr.decode()
        with open_stream(node, options) as response:
            assert response.status == 400 and why in response.read().decode()
    assert b"for a running node" in node.cli("query", "--follow", "--dir", node.data, code=2).stderr
    assert b"only plain events" in node.cli("query", "--follow", "--latest", code=2).stderr


def test_followers_of_the_command_share_the_places_of_tails() -> None:
    with with_http("places", admin__connections_max=1) as node:
        store(node, trade(1, "A", T))
        with Command(node, {}) as r:
            r.has(1)
            assert b"no more may" in node.cli("query", "--follow", code=4).stderr
            assert ask(node, {"count": "true"}) == [{"events": 1}]


def test_only_a_reader_may_follow_and_only_while_it_is_one() -> None:
    node = equip(Node("rights"))
    give(node, entry("ann", "reader") + entry("feed", "producer"))
    with node:
        for name, status in (("nobody", 401), ("feed", 403), ("ann", 200)):
            response = open_stream(node, {"bars": "1m"}, Authorization="Bearer the-long-token-of-" + name)
            assert response.status == status
        assert next_mark(response)[1]["mark"] == "live"
        give(node, entry("feed", "producer"))
        with pytest.raises((ConnectionError, http.client.IncompleteRead)):
            response.read()
