"""test_withdraw_readers.py - what queries, tails and subscribers learn of a withdrawal, and the runbook's repair.

tests/clients/test_withdrawals.py has the four clients and their examples.
"""
import json
import os
import re
import subprocess
import time
from collections.abc import Iterator
from datetime import datetime, timezone
from decimal import Decimal
from pathlib import Path

import pytest
import requests

import archive_rig
import sluice
from pages import blocks, section, shell
from sluice_node import BIN, WAIT_S, Node, ev, free_port, stored, wait_until

BEGUN_S = (int(time.time()) // 60 - 30) * 60
SYMBOLS = "A", "B"
SMALL = {"log__segment_bytes": "1MiB", "dedupe__memory_bytes_max": "16MiB"}


def moment(second: int) -> str:
    return datetime.fromtimestamp(BEGUN_S + second, timezone.utc).strftime("%Y-%m-%dT%H:%M:%SZ")


def between(begin: int, end: int) -> list[str]:
    return ["--from", moment(begin), "--to", moment(end)]


def send(node: Node, source: str, seconds: range, factor: int = 1, symbols: tuple[str, ...] = SYMBOLS,
         suffix: str = "") -> int:
    """Stores a trade of each symbol and second, whose right price is 100.25 plus the second. Returns the record."""
    return stored(node.port, [
        ev.Event(type=ev.TRADE, source=source, id=f"{symbol}{second}{suffix}".encode(), symbol=symbol,
                 timestamp_ns=(BEGUN_S + second) * 10**9,
                 trade={"price": (10025 + 100 * second) * factor, "price_scale": 2, "size": 1,
                        "venue": source}).SerializeToString()
        for second in seconds for symbol in symbols]).index


@pytest.fixture(name="node")
def running_node(tmp_path: Path) -> Iterator[Node]:
    with Node(tmp_path.name, http__listen=f"127.0.0.1:{free_port()}", **SMALL) as node:
        yield node


def get(node: Node, path: str, **parameters: object) -> requests.Response:
    return requests.get(f"http://{node.keys['http.listen']}{path}", {k: str(v) for k, v in parameters.items()},
                        timeout=WAIT_S)


def reported(node: Node, *options: str) -> int:
    found = re.search(rb"(\d+) [a-z ]+ (is|are) withdrawn", errors := node.cli("query", *options).stderr)
    assert found or b"withdraw" not in errors
    return int(found[1]) if found else 0


def test_times_need_no_records(node: Node) -> None:
    """the command finds the records, shows what it would hide, and asks; other sources and times stay"""
    send(node, "feed", range(10))
    first = send(node, "feed", range(10, 20), 100)
    send(node, "other", range(30))
    last = send(node, "feed", range(20, 25), 100)
    send(node, "feed", range(25, 30))
    add = ["withdraw", "add", "feed", *between(10, 25)]
    unasked = node.cli(*add, code=2).stderr.decode()
    assert "would hide 30 events" in unasked and "--yes" in unasked and not node.json("withdraw", "list")
    for words, sentence in (([*add[:5]], "both --from and --to"), ([*add, "--if-needed"], "corrected events"),
                            ([*add, "1-4"], "or neither"), ([*add[:3], *between(40, 50)], "no such events")):
        done = node.cli(*words, "--yes", code=None)
        assert done.returncode != 0 and sentence in done.stderr.decode(), words
    added = node.json(*add, "--yes")
    assert "overlap" not in unasked
    assert (added["first"], added["last"]) == (f"1-{first}", f"1-{last}")
    assert b"withdrawn already" in node.cli(*add, "--yes", code=1).stderr
    rows = [json.loads(line) for line in node.cli("query", "--source", "feed", "--format", "json").stdout.splitlines()]
    assert [row["id"] for row in rows] == [f"{s}{n}" for n in (*range(10), *range(25, 30)) for s in SYMBOLS]


def test_queries_report_until_replaced(node: Node) -> None:
    """in each interface, only for their own range, and not because the feed has simply continued"""
    send(node, "feed", range(60, 90), 100)
    node.cli("withdraw", "add", "feed", *between(60, 120), "--yes")
    send(node, "feed", range(90, 130))
    send(node, "other", range(60, 90))
    for options, events in {"": 60, "--count": 60, "--bars 1m --source feed": 60, "--latest": 60, "--symbol A": 30,
                            "--order log --limit 1": 60, f"--dir {node.data}": 60, " ".join(between(80, 100)): 20,
                            " ".join(between(90, 130)): 0, "--source other": 0, "--type quote": 0,
                            "--symbol C": 0}.items():
        assert reported(node, *options.split()) == events, options
    answer = get(node, "/events").json()
    assert (answer["withdrawn"], answer["warnings"], answer["complete"]) == (60, ["withdrawn"], True)
    assert get(node, "/bars", symbol="A", source="feed", to=moment(80)).json()["withdrawals"] == [
        {"number": 1, "source": "feed", "events": 20, "from": moment(60).replace("Z", ".000000000Z"),
         "to": moment(79).replace("Z", ".000000000Z")}]
    assert get(node, "/events", format="csv").headers["Sluice-Warnings"] == "withdrawn"
    assert re.search(rb"sluice\.withdrawn..60", node.cli("query", "--format", "parquet").stdout, re.DOTALL)

    before = send(node, "feed", range(60, 90), symbols=("A",), suffix="~2")
    assert [reported(node, "--symbol", symbol) for symbol in SYMBOLS] == [0, 30]
    again = send(node, "feed", range(60, 90), 10, symbols=("B",), suffix="~2")
    assert (reported(node), reported(node, "--as-of", str(before))) == (0, 30)
    assert "warnings" not in get(node, "/events").json()
    node.cli("withdraw", "add", "feed", f"1-{again}", f"1-{again}", "--yes")
    assert reported(node) == 30  # and not 60: the first withdrawal's events were replaced
    node.cli("withdraw", "settle", "2")
    node.cli("withdraw", "undo", "1", "--yes")  # which moves the settled one in the list
    assert (reported(node), reported(node, "--dir", node.data)) == (0, 0)
    assert [w.get("settled") for w in node.json("withdraw", "list")] == [True]


def send_trades(node: Node, *trades: tuple[int, dict[str, object]]) -> None:
    stored(node.port, [ev.Event(type=ev.TRADE, source="feed", id=os.urandom(8), symbol="A", trade=detail,
                                timestamp_ns=(BEGUN_S + second) * 10**9).SerializeToString()
                       for second, detail in trades])


def sale(trade_id: str, size: int = 1) -> dict[str, object]:
    return {"trade_id": trade_id, "price": 5, "size": size}


def test_other_trades_replace_nothing(node: Node) -> None:
    """neither at another time of the window, nor with another trade id, and no trade replaces a cancel"""
    send_trades(node, (10, sale("a")), (12, sale("b")), (14, {"cancels": "b"}))
    node.cli("withdraw", "add", "feed", *between(10, 20), "--yes")
    send_trades(node, (11, sale("a")), (12, sale("c")), (14, sale("b")))
    assert reported(node) == 3
    send_trades(node, (10, sale("a", 2)), (10, sale("a", 2)))
    assert reported(node) == 2
    send_trades(node, (12, sale("b", 2)), (14, {"cancels": "b"}))
    assert reported(node) == 0


def test_many_events_are_compared(node: Node) -> None:
    """more than in one batch, which ends between equal timestamps"""
    def send_all(suffix: str, seconds: range) -> None:
        for begin in range(0, len(seconds), 10):
            send(node, "feed", seconds[begin:begin + 10], symbols=symbols, suffix=suffix)

    symbols = tuple(f"S{n}_" for n in range(100))
    send_all("", range(700))
    node.cli("withdraw", "add", "feed", *between(0, 700), "--yes")
    send_all("~2", range(1, 699))
    assert reported(node, "--count") == 200


def test_trades_that_lose_their_cancels_are_reported(node):
    """by queries that end before the withdrawn time, until the cancel or correction is sent again"""
    def reports():
        return {reported(node, *between(0, 60), *options.split())
                for options in ("", "--count", "--bars 1m", "--with-quote", f"--dir {node.data}")}

    amendments = (70, {"cancels": "a"}), (71, {"corrects": "b", "price": 5, "size": 7})
    send_trades(node, (1, sale("a")), (2, sale("b")), (3, sale("c")), (65, sale("d")), (72, {"cancels": "d"}),
                *amendments)
    node.cli("withdraw", "add", "feed", *between(60, 120), "--yes")
    assert reports() == {2}
    assert [reported(node, *between(*times)) for times in ((2, 60), (3, 60), (0, 68), (0, 120))] == [1, 0, 3, 4]
    assert [reported(node, *between(0, 60), *o.split()) for o in ("--as-sent", "--order log", "--latest")] == [0] * 3
    for left, amendment in zip((1, 0), amendments):
        send_trades(node, amendment)
        assert reports() == {left}


def quote(symbol: str, second: int) -> bytes:
    return ev.Event(type=ev.QUOTE, source="feed", id=os.urandom(8), symbol=symbol,
                    timestamp_ns=(BEGUN_S + second) * 10**9, quote={"bid_price": 1, "ask_price": 2}).SerializeToString()


def test_quotes_before_the_range_are_reported(node: Node) -> None:
    """as long as one of them would be in force"""
    def report(*options: str) -> int:
        return reported(node, "--with-quote", *between(300, 360), *options)

    stored(node.port, [quote(symbol, second) for second in (0, 10) for symbol in SYMBOLS])
    send(node, "feed", range(300, 302))
    node.cli("withdraw", "add", "feed", *between(10, 20), "--yes")
    assert (report(), report("--quote-age-max", "10s"), reported(node, *between(300, 360))) == (2, 0, 0)
    stored(node.port, [quote("A", 200)])
    assert (report(), report("--symbol", "A")) == (1, 0)
    stored(node.port, [quote("B", 10)])
    assert report() == 0


def test_archived_events_are_reported(tmp_path: Path) -> None:
    """by the state of the market"""
    with Node("archived", archive__url=str(tmp_path), **archive_rig.EAGER) as node:
        stored(node.port, [quote("A", 0), quote("A", 10)])
        archive_rig.freed(node, send(node, "feed", range(30, 31)))
        node.cli("withdraw", "add", "feed", *between(10, 20), "--yes")
        assert [reported(node, option) for option in ("--latest", "--with-quote")] == [1, 1]


def test_a_replaced_file_leaves_no_report(node: Node, tmp_path: Path) -> None:
    """although the correction has deleted a row"""
    def load(seconds: list[int], *options: str) -> None:
        file.write_text("time,symbol,price,size\n" + "".join(f"{moment(n)},A,{100 + n},1\n" for n in seconds))
        subprocess.run([os.path.join(BIN, "sluice"), "send", "--address", f"127.0.0.1:{node.port}", file, *options],
                       env={**os.environ, "XDG_STATE_HOME": str(tmp_path)}, timeout=WAIT_S, check=True)

    file = tmp_path / "trades.csv"
    load([1, 2, 3])
    load([1, 3], "--replace")
    assert len(node.json("withdraw", "list")) == 1 and reported(node) == 0
    assert node.cli("query", "--count").stdout == b"2\n"


def test_an_admin_reads_withdrawn_events(node: Node) -> None:
    """with the usual filters, also in a directory"""
    send(node, "feed", range(10))
    send(node, "other", range(10))
    node.cli("withdraw", "add", "feed", *between(2, 5), "--yes")
    for options, ids in {"": "A2 B2 A3 B3 A4 B4", "--symbol B --order newest": "B4 B3 B2", "--source other": "",
                         '--where {"symbol":["A"]} --order log': "A2 A3 A4",
                         f"--dir {node.data} --limit 2": "A2 B2"}.items():
        done = node.cli("query", "--withdrawal", "1", "--format", "json", *options.split())
        assert [json.loads(line)["id"] for line in done.stdout.splitlines()] == ids.split() and not done.stderr
    assert b"no such withdrawal" in node.cli("query", "--withdrawal", "2", code=None).stderr
    node.cli("query", "--withdrawal", "1", "--count", code=2)


def test_a_reader_does_not(tmp_path: Path) -> None:
    """over HTTP; test_admin_rights.c has the roles of certificates"""
    identities, url = tmp_path / "identities", f"127.0.0.1:{free_port()}"
    identities.write_text("".join(f"{role}: {{token: the-long-token-of-the-{role}, role: {role}}}\n"
                                  for role in ("admin", "reader")))
    identities.chmod(0o600)
    with Node("roles", http__listen=url, auth__identities_file=str(identities), **SMALL) as node:
        session = requests.Session()
        session.headers["Authorization"] = "Bearer the-long-token-of-the-admin"
        trade = {"type": "trade", "source": "feed", "id": "1", "symbol": "A", "price": 1, "size": 1,
                 "timestamp": moment(1795)}
        session.post(f"http://{url}/ingest", json=trade, timeout=WAIT_S).raise_for_status()
        node.cli("withdraw", "add", "feed", *between(1795, 1796), "--yes")
        assert len(session.get(f"http://{url}/events?withdrawal=1", timeout=WAIT_S).json()["events"]) == 1
        session.headers["Authorization"] = "Bearer the-long-token-of-the-reader"
        refused = session.get(f"http://{url}/events?withdrawal=1", timeout=WAIT_S)
        assert refused.status_code == 403 and "only admins" in refused.text
        assert session.get(f"http://{url}/events", timeout=WAIT_S).json()["events"] == []


def test_tails_and_browsers_get_a_warning(node: Node, tmp_path: Path) -> None:
    """only if they have passed the events, and want them; a withdrawal that is undone meanwhile is not told"""
    def warns(*options: str) -> bool:
        return b"warning: withdrawal" in node.cli("tail", "--no-follow", *options).stderr

    good = send(node, "feed", range(5))
    bad = send(node, "feed", range(5, 10), 100)
    group = ["tail", "--group", "g", "--from", "first", "--count"]
    node.cli(*group, "20")
    output = tmp_path / "output"
    with output.open("wb") as file, subprocess.Popen(
            [os.path.join(BIN, "sluice"), "tail", "--socket", node.socket, "--from", "first", "--count", "22"],
            stdout=file, stderr=file) as running:
        try:
            wait_until(lambda: output.read_text().count("\n") == 20, "the tail has printed the events")
            node.cli("withdraw", "add", "feed", *between(5, 10), "--symbol", "A", "--yes")
            send(node, "feed", range(10, 11))
            assert running.wait(WAIT_S) == 0
        finally:
            running.kill()
    assert output.read_text().count("warning: withdrawal 1 hides") == 1
    assert node.cli(*group, "2").stderr.count(b"warning: withdrawal 1 hides") == 1
    assert warns("--after", f"1-{bad}-0") and not warns("--after", f"1-{good}-9") and not warns("--from", "first")
    assert not warns("--after", f"1-{bad}-9", "--symbol", "B")
    browser = requests.get(f"http://{node.keys['http.listen']}/subscribe?after=1-{bad}-9&to=now", timeout=WAIT_S,
                           headers={"Accept": "text/event-stream"})
    assert 'event: warning\ndata: {"warning":"withdrawal 1 hides' in browser.text
    node.cli("withdraw", "undo", "1", "--yes")
    assert not warns("--after", f"1-{bad}-9")


def test_a_tail_that_loses_its_node_is_not_warned_again(node: Node, tmp_path: Path) -> None:
    """its position, with which it would go to another node, is past the withdrawal"""
    send(node, "feed", range(2))
    output = tmp_path / "output"
    with output.open("wb") as file, subprocess.Popen(
            [os.path.join(BIN, "sluice"), "tail", "--socket", node.socket, "--from", "first"],
            stdout=file, stderr=file) as running:
        try:
            wait_until(lambda: output.read_text().count("\n") == 4, "the tail has printed the events")
            node.cli("withdraw", "add", "feed", *between(0, 1), "--yes")
            wait_until(lambda: "withdrawal 1 hides" in output.read_text(), "the tail has warned")
            node.stop()
            running.wait(WAIT_S)
        finally:
            running.kill()
    node.start()
    [position] = re.findall(r"--after (\S+)", output.read_text())
    assert b"withdrawal" not in node.cli("tail", "--no-follow", "--after", position).stderr


@pytest.mark.parametrize("group", [False, True], ids=["named", "group"])
def test_a_failing_handler_is_called_again(node: Node, group: bool) -> None:
    """by the name's next consumer, also after the node's restart, and no more once it has succeeded"""
    def read(count: int, fails: bool = False) -> None:
        def undo(withdrawal: sluice.Withdrawal) -> None:
            calls.append(withdrawal.spans)
            if fails:
                raise KeyError

        wait_until(lambda: not any(s["held"] for s in node.json("subscription", "list")), "the name is free")
        events = sluice.Client(f"127.0.0.1:{node.port}").subscribe("c", start="first", group=group, on_withdrawal=undo)
        for number, _ in enumerate(events, 1):
            if number == count:
                events.close()

    calls: list[list[sluice.Span]] = []
    bad = send(node, "feed", range(3))
    read(6)
    node.cli("withdraw", "add", "feed", *between(1, 3), "--yes")
    send(node, "feed", range(3, 5))
    with pytest.raises(KeyError):
        read(2, fails=True)
    wait_until(lambda: not any(s["held"] for s in node.json("subscription", "list")), "the name is free")
    node.stop()
    node.start()
    read(2)
    read(2)
    assert calls == [[(bad, 2, bad, 5)]] * 2


def test_the_runbooks_incident(node: Node, tmp_path: Path) -> None:
    """after ten minutes of prices that are 100 times too high, the log and a consumer have each right trade once"""
    def consume() -> None:
        def undo(withdrawal: sluice.Withdrawal) -> None:
            for span in withdrawal.spans:
                for place in [place for place in results if span[:2] <= place <= span[2:]]:
                    del results[place]

        client = sluice.Client(f"127.0.0.1:{node.port}")
        for event in client.subscribe("c", start="first", end="now", on_withdrawal=undo):
            _, index, slot = map(int, str(event.ingestion_id).split("-"))
            results[index, slot] = event.time_ns // 10**9 - BEGUN_S, event.symbol, event.price

    results: dict[tuple[int, int], tuple[object, ...]] = {}
    for minute in range(12):
        send(node, "feed", range(60 * minute, 60 * minute + 60), 100 if 1 <= minute <= 10 else 1)
    consume()
    [script] = blocks(section("docs/runbook.md", "A feed has sent wrong events"), "sh")
    script = script.replace("2026-06-23T14:30:00Z", moment(60)).replace("2026-06-23T14:40:00Z", moment(660))
    script = script.replace("withdraw add", "withdraw add --yes")
    script = script.replace("send ", f"send --address 127.0.0.1:{node.port} ")
    printed = shell(f"exec 2>&1; export SLUICE_SOCKET={node.socket} XDG_STATE_HOME={tmp_path}\n{script}", tmp_path, ())
    assert printed.split()[-1] == "1200" and "not replaced" not in printed, printed
    right = [(second, symbol, Decimal("100.25") + second) for second in range(720) for symbol in SYMBOLS]
    rows = [json.loads(line, parse_float=Decimal) for line in node.cli("query", "--format", "json").stdout.splitlines()]
    assert [(row["symbol"], Decimal(row["price"])) for row in rows] == [trade[1:] for trade in right]
    consume()
    assert sorted(results.values()) == right
