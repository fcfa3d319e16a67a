"""test_withdraw.py - `sluice withdraw` hides a load from every reader, and refuses what would hide the wrong events.

The simulator and the models of queries try random withdrawals. test_failover.py has one that a failover loses, and
test_replace.py has the matching of trades.
"""
import json
import os
import pathlib
import random
import threading
import time

import requests

import archive_rig
import table_rig
from kept_node import read_to_end, send_numbered, subscribed
from rule_rig import in_file, put, reaches
from sluice_cluster import Cluster
from sluice_node import (WAIT_S, WORK, Node, admin, ev, expect, expect_equal, fields_of, free_port, only_reason,
                         stored, trade, wait_until, wire)

BEGUN_NS = (time.time_ns() // (60 * 10**9) - 10) * 60 * 10**9
SMALL = {"log__segment_bytes": "1MiB", "dedupe__memory_bytes_max": "16MiB"}


def load(source: str, step: int, symbol: str = "A") -> list[bytes]:
    """A quote, a trade, a book and a bar, whose times and prices grow with the step."""
    price = 100 + step
    details = [(ev.QUOTE, {"quote": {"bid_price": price, "ask_price": price + 1}}),
               (ev.TRADE, {"trade": {"price": price, "size": 10, "venue": source}}),
               (ev.ORDERBOOK, {"orderbook": {"is_snapshot": True, "bids": [{"price": price, "size": 1}]}}),
               (ev.BAR, {"bar": {"length_ns": 10**9, "open": price, "high": price, "low": price, "close": price}})]
    return [ev.Event(type=kind, source=source, id=b"%d-%d" % (step, kind), symbol=symbol,
                     timestamp_ns=BEGUN_NS + step * 10**9, **detail).SerializeToString() for kind, detail in details]


def withdraw(node: Node, source: str, first: int, last: int = 0, *scope: str) -> None:
    node.insist("withdraw", "add", source, "1-%d" % first, "1-%d" % (last or first), "--yes", "--while-running",
                *scope)


def answers(node: Node, *where: str) -> list[bytes]:
    queries = ["", "--order log", "--count", "--group-by symbol", "--bars 1m --type bar", "--latest",
               "--bars 1m --type trade --source file --source other", "--with-quote", "--format csv"]
    parquet = node.cli("query", "--format", "parquet", *where).stdout
    footer_bytes = int.from_bytes(parquet[-8:-4], "little") + 8  # the footer reports withdrawn events
    return [node.cli("book", "A", *where).stdout, parquet[:-footer_bytes],
            *(node.cli("query", *q.split(), *where).stdout for q in queries)]


def count(node: Node, *where: str) -> int:
    return len(node.cli("query", "--format", "json", *where).stdout.splitlines())


def refusal(node: Node, *words: str) -> str:
    done = node.cli("withdraw", *words, code=None)
    expect(done.returncode in (1, 2, 4) and not done.stdout, done)
    return done.stderr.decode()


def test_every_reader() -> None:
    """all answers are those from before the load, also after a restart and in a backup, until an undo"""
    url = "127.0.0.1:%d" % free_port()
    os.mkdir(files := os.path.join(WORK, "files"))
    with Node("readers", http__listen=url, rules__files_dir=files, **SMALL) as node:
        stored(node.port, load("file", 0) + load("other", 1))
        before = answers(node)
        first, last = (stored(node.port, load("file", step)).index for step in (2, 3))
        loaded = answers(node)
        expect(all(a != b for a, b in zip(before, loaded)), "the load changes each answer")
        dry = node.json("withdraw", "add", "file", "1-%d-2" % first, "1-%d" % last, "--dry-run")
        expect_equal((dry["events"], dry["symbols"], dry["closedGaps"], count(node)), (8, {"A": 8}, 0, 16), "dry run")
        node.cli("backup", backup := node.home + "/backup")

        withdraw(node, "file", first, last)
        expect_equal(answers(node), before, "the answers")
        expect_equal(len(list(node.tail())), 8, "tail")
        with subscribed(node, from_first=True, to_now=True) as s:
            expect_equal(len(read_to_end(s)), 8, "a subscription")
        put(node, "all", "file", {"file": "all.jsonl"}, "--from", "first")
        place = "1-%d-1" % last
        node.cli("get", place, code=1)
        node.cli("get", "--source", "file", "3-1", code=1)
        expect_equal(requests.get("http://%s/events/%s" % (url, place), timeout=WAIT_S).status_code, 404, "over HTTP")
        why = node.json("why", place, code=1)
        expect_equal((why["verdict"], why["withdrawal"], why["rules"]), ("withdrawn", 1, []), why)
        node.cli("wait", "--for", "signed,trail")
        node.cli("audit", "prove", place)
        trail = node.cli("audit", "list").stdout.decode()
        expect("withdraw add" in trail and "file 1-%d 1-%d" % (first, last) in trail, trail)
        node.cli("backup", backup)
        expect_equal(answers(node, "--dir", backup), before, "the answers of a backup")
        later = stored(node.port, load("file", 4)).index
        wait_until(lambda: "4-1" in [e["id"] for e in in_file(node, "all.jsonl")], "the rule has passed the load")
        expect_equal({e["id"][0] for e in in_file(node, "all.jsonl")}, {"0", "4"}, "the steps that the rule has got")
        reaches(node, "all", delivered=8)
        withdraw(node, "file", later)
    expect_equal(count(node, "--dir", node.data), 8, "events of the directory")
    with node:
        expect_equal(answers(node), before, "the answers after a restart")
        expect(b"count twice" in node.cli("withdraw", "undo", "1", code=2).stderr, "a script needs --yes")
        expect_equal(answers(node), before, "the answers after a refused undo")
        node.cli("withdraw", "undo", "1", "--yes")
        expect_equal(answers(node), loaded, "the answers after an undo")
        expect_equal([w["number"] for w in node.json("withdraw", "list")], [2], "the list")


def test_narrow() -> None:
    """readers and admission follow a withdrawal's symbol, types and times, and the list says who added it"""
    with Node("narrow", **SMALL) as node:
        kept = load("file", 0)[:3] + load("other", 2) + load("file", 3, "B") + load("file", 5)[3:]
        first = stored(node.port, kept).index
        before = answers(node)
        last = stored(node.port, wrong := load("file", 1) + load("file", 4) + load("file", 5)[:3]).index
        expect(all(a != b for a, b in zip(before, answers(node))), "the load changes each answer")
        add = "withdraw", "add", "file", "1-%d" % first, "1-%d" % last
        one, five = (str(BEGUN_NS // 10**6 + step * 1000) for step in (1, 5))
        scope = "--symbol", "A", "--from", one, "--to", five
        expect_equal(node.json(*add, *scope, "--dry-run")["symbols"], {"A": 8}, "the dry run")
        expect(b"--replace" in node.cli(*add, *scope, "--yes").stderr, "a warning about overlapping files")
        node.cli(*add, "--type", "trade,quote,3", "--from", five, "--yes", "--if-needed")
        expect("withdrawal 1 hides" in refusal(node, *add[1:], *scope, "--type", "bar", "--yes"), "a part of it")

        expect_equal(answers(node), before, "the answers")
        with subscribed(node, from_first=True, to_now=True) as s:
            expect_equal(len(read_to_end(s)), len(kept), "a subscription")
        expect_equal(node.json("why", "1-%d-8" % last, code=1)["withdrawal"], 2, "why")
        node.cli("get", "1-%d-0" % first)
        with node.stream() as s:
            expect_equal(only_reason(s.batch(kept)), {"DUPLICATE"}, "the visible events again")
            expect_equal(only_reason(s.batch(wrong)), {"WITHDRAWN"}, "the hidden events again")
            respelled = s.batch([b"".join(reversed(fields_of(e))) for e in (kept[0], wrong[0])])
            expect_equal([x.reason for x in respelled.exceptions], [wire.DUPLICATE, wire.WITHDRAWN], respelled)
        listed = node.json("withdraw", "list")
        expect_equal([(w.get("symbol"), w.get("types"), "to" in w, "time" in w) for w in listed],
                     [("A", None, True, True), (None, [1, 2, 3], False, True)], listed)
        expect(b"uid %d  only symbol A, from " % os.getuid() in node.cli("withdraw", "list").stdout, "the table")
        node.cli("backup", backup := node.home + "/backup")
    node.cli("restore", "--from", backup, "--to", restored := node.home + "/restored")
    expect_equal(answers(node, "--dir", restored), before, "the answers of a restored backup")
    with node:
        expect_equal(node.json("withdraw", "list"), listed, "the list after a restart")


def test_cancels_and_corrections() -> None:
    """withdrawn amendments change no bar, and a correction does not bring a withdrawn trade back"""
    def send(minute: int, *trades: dict[str, object]) -> int:
        return stored(node.port, [
            ev.Event(type=ev.TRADE, source="file", id=b"%d-%d" % (minute, n), symbol="A", trade=detail,
                     timestamp_ns=BEGUN_NS + minute * 60 * 10**9).SerializeToString()
            for n, detail in enumerate(trades)]).index

    def volumes() -> list[int]:
        done = node.cli("query", "--bars", "1m", "--to", str(BEGUN_NS // 10**6 + 60_000), "--json")
        return [json.loads(line)["volume"] for line in done.stdout.splitlines()]

    with Node("amended", **SMALL) as node:
        trades = send(0, {"price": 5, "size": 1, "trade_id": "a"}, {"price": 5, "size": 2, "trade_id": "b"})
        amendments = send(3, {"cancels": "a"}, {"corrects": "b", "price": 5, "size": 8})
        expect_equal(volumes(), [8], "with the amendments")
        withdraw(node, "file", amendments)
        expect_equal(volumes(), [3], "without them")
        node.cli("withdraw", "undo", "1", "--yes")
        withdraw(node, "file", trades)
        expect_equal(volumes(), [], "without the trades")


def test_cached_bars_with_ties() -> None:
    """bars from cached minutes equal those of single trades, with equal timestamps, sequences and cancels"""
    def bars(*options: str) -> list[list[object]]:
        rows = map(json.loads, node.cli("query", "--bars", "1m", "--json", *options).stdout.splitlines())
        return [[row[key] for key in ("symbol", "open", "high", "low", "close", "volume")] for row in rows]

    def any_trade(n: int) -> bytes:
        detail = {"price": draw(1, 999), "size": 1, "sequence": draw(9), "trade_id": str(n)}
        return ev.Event(type=ev.TRADE, source="abc"[n % 3], id=b"%d" % n, symbol="AB"[n % 2],
                        timestamp_ns=BEGUN_NS + (draw(16) if n < 596 else 16) * 30 * 10**9,
                        trade=detail if n < 596 else {"cancels": str(n - 300)}).SerializeToString()

    draw = random.Random(1).randrange
    with Node("ties", **SMALL) as node:
        at = [stored(node.port, [any_trade(n) for n in range(k, k + 200)]).index for k in (0, 200, 400)]
        withdraw(node, "a", at[1])
        withdraw(node, "b", at[0], at[2], "--symbol", "B")
        for options in 2 * [["--source=" + source for source in sources] for sources in ("abc", "ac")]:
            expect_equal(bars(*options), bars("--vwap", *options), options)  # an average needs each trade


def test_notes_of_copies() -> None:
    """a copy's own note saves the search for withdrawals, and a search that fails is no success"""
    backup, restored, earlier, later = (pathlib.Path(WORK, n) for n in ("noted", "restored", "earlier", "later"))
    with Node("copied", log__pack_padded_after_s=0, **SMALL) as node:
        index = stored(node.port, load("file", 0)).index
        with node.stream() as s:
            for n in range(256):  # each takes 4 KiB, so they fill the first segment
                s.batch([trade("filler", b"%d" % n)])
        wait_until(lambda: len(list(pathlib.Path(node.data).glob("log/0*.seg"))) == 1, "that segment is packed")
        last = stored(node.port, load("other", 1)).index
        node.cli("backup", str(backup))
        withdraw(node, "file", index)
    node.cli("restore", "--from", str(backup), "--to", str(restored))
    node.cli("restore", "--from", node.data, "--to", str(earlier), "--at", str(last))
    node.cli("restore", "--from", node.data, "--to", str(later))
    expect_equal(count(node, "--dir", str(later)), 260, "events of a copy with a withdrawal")
    for copy in backup, restored, earlier:
        with min(copy.glob("log/0*.pack")).open("r+b") as pack:  # a count needs only its summary
            pack.write(b"rotten")
        expect_equal(node.cli("query", "--count", "--dir", str(copy)).stdout, b"264\n", copy)
    note = json.loads((backup / "backup.json").read_text())
    for members, code in ({}, 0), ({"begins": None}, 1), ({"noneWithdrawn": False}, 1), ({"digest": 64 * "0"}, 1):
        (backup / "backup.json").write_text(json.dumps(note | members))
        said = node.cli("query", "--count", "--dir", str(backup), code=code).stderr
        expect_equal(b"not all withdrawals are known" in said, code == 1, said)


def test_repeats_are_refused() -> None:
    """no node answers a withdrawn event as stored, in whatever encoding or with whatever contents it comes"""
    cluster = Cluster("repeats", 3, tls=False, **SMALL)
    cluster.start()
    cluster.init(1)
    cluster.healthy()
    wrong, other = trade("file", b"1", when=BEGUN_NS), trade("other", b"1")
    follower = next(m for m in cluster if m is not cluster.leader())
    withdraw(follower, "file", 1, stored(follower.port, [wrong, other]).index, "--type", "trade")
    cluster.together()
    for node in cluster:
        with node.stream() as s:
            receipt = s.batch([wrong, b"".join(reversed(fields_of(wrong))), trade("file", b"1", 7, when=BEGUN_NS),
                               other, trade("file", b"1~%d" % node.number)])
        expect_equal([x.reason for x in receipt.exceptions], 3 * [wire.WITHDRAWN] + [wire.DUPLICATE], receipt)
        expect_equal((receipt.accepted, receipt.duplicates, receipt.refused), (1, 1, 3), receipt)
        expect("withdrawn" in str(node.ledger()), "the ledger has the reason")
    expect_equal(count(follower, "--barrier"), 4, "events")
    cluster.stop()


def test_table_and_archive() -> None:
    """an archived load leaves the table and the bucket's answers, and an undo brings its rows back"""
    os.mkdir(bucket := os.path.join(WORK, "bucket"))
    with Node("archived", archive__url=bucket, table__url=bucket, **archive_rig.EAGER | table_rig.EAGER) as node:
        wrong = [trade("file", b"%d" % n, n) for n in range(5)]
        index = stored(node.port, [*wrong, trade("other", b"1")]).index
        table_rig.expect_table(node, 6)
        archive_rig.freed(node, index)
        withdraw(node, "file", index)
        table_rig.expect_table(node, 1)
        archive_rig.freed(node, stored(node.port, [trade("file", b"later")]).index)
        expect_equal(count(node, "--dir", bucket), 2, "events of the bucket")
        node.cli("get", "1-%d-0" % index, code=1)
        with node.stream() as s:
            expect_equal(only_reason(s.batch(wrong)), {"WITHDRAWN"}, "the same load again")
        node.cli("withdraw", "undo", "1", "--yes")
        table_rig.expect_table(node, 7)
        index = stored(node.port, load("file", 0)).index
        withdraw(node, "file", 1, index, "--symbol", "A", "--type", "quote,bar")
        table_rig.expect_table(node, 9)
        archive_rig.freed(node, stored(node.port, [trade("file", b"last")]).index)
        expect_equal(count(node, "--dir", bucket), 10, "events of the bucket after a narrow withdrawal")


def test_bad_input() -> None:
    """a wrong range or source, a running load and `config set` hide nothing"""
    with Node("bad", **SMALL) as node:
        at = "1-%d" % stored(node.port, load("file", 0)).index
        for words, sentence in (
                (("file", at, "1-99999"), "not a record of this log"), (("file", "7-1", at), "another log or history"),
                (("fil", at, at), "no events of the source"), (("file", "1-1", "1-2"), "no events of the source"),
                (("file", at, "1-1"), "before it begins"), (("file", "4", at), "EPOCH-INDEX"),
                (("file", at, at, "--symbol", "B"), "with that symbol"), (("file", at, at, "--type", "x"), "--type"),
                (("file", at, at, "--symbol", "A", "--symbol", "B"), "only once"),
                (("file", at, at, "--from", "2026-06-23"), "needs --time-zone"),
                (("file", at, at, "--from", "1h ago", "--to", "2h ago"), "later than --from"),
                (("x" * 65, at, at), "1 to 64 bytes")):
            expect(sentence in refusal(node, "add", *words, "--yes"), words)
        expect("--yes confirms it" in refusal(node, "add", "file", at, at), "nobody can be asked")
        expect("no withdrawal 1" in refusal(node, "undo", "1"), "an unknown number")
        said = node.cli("config", "set", "withdrawn.1", "%s %s file" % (at, at), code=4).stderr
        expect(b"only `sluice withdraw`" in said, said)

        ends = threading.Event()

        def send_on() -> None:
            while not ends.wait(0.05):
                stored(node.port, [trade("file", os.urandom(8))])
        (sender := threading.Thread(target=send_on)).start()
        try:  # a sender that the machine has stalled looks like one that has finished
            wait_until(lambda: b"still sending" in node.cli("withdraw", "add", "file", at, at, "--dry-run",
                                                            code=None).stderr, "a running load is refused")
        finally:
            ends.set()
            sender.join()
        expect_equal(node.json("withdraw", "list"), [], "the list")
        node.cli("withdraw", "add", "file", at, at, "--yes")
        expect("hides these events already" in refusal(node, "add", "file", at, at, "--yes"), "a second time")


def test_closed_gaps() -> None:
    """a withdrawal opens the gap that its load has closed, and no other"""
    with Node("gaps", **SMALL) as node:
        node.set("gaps.wait_ms", "10")
        node.set("gaps.producers", "feed")
        send_numbered(node, 1, 3, when=BEGUN_NS)
        wait_until(lambda: node.status().gaps.gaps == 1, "the gap is open")
        first = stored(node.port, [trade("other", b"1")]).index
        send_numbered(node, 2, when=BEGUN_NS)
        ends = "1-%d" % first, "1-%d" % node.status().applied_index
        expect(b"closed 1 gap," in node.cli("withdraw", "add", "feed", *ends, "--dry-run").stderr, "a warning")
        expect(b"gap" not in node.cli("withdraw", "add", "other", *ends, "--dry-run").stderr, "of another load")
        node.cli("withdraw", "add", "other", *ends, "--yes")
        expect_equal(node.status().gaps.gaps, 0, "gaps after dry runs and another load's withdrawal")
        expect(b"opens again" in node.cli("withdraw", "add", "feed", *ends, "--yes").stderr, "a notice")
        expect_equal([(int(g["first"]), int(g["last"])) for g in node.json("gaps", code=1)["gaps"]], [(2, 2)], "gaps")


def test_numbers_are_not_reused() -> None:
    """also not after a restart, and many other changes of settings"""
    with Node("numbers", **SMALL) as node:
        at = "1-%d" % stored(node.port, [trade("file", b"1")]).index
        for number, changes in (1, 0), (2, 40), (3, 0):
            expect_equal(node.json("withdraw", "add", "file", at, at, "--yes")["number"], number, "the number")
            node.cli("withdraw", "undo", str(number), "--yes")
            for n in range(changes):
                node.set("skew.future_ms", str(60001 + n))
            node.stop()
            node.start()


def test_a_full_list() -> None:
    """1,024 withdrawals outlast a prune and a restart, and one whose records are removed makes room for the next"""
    with Node("full", **SMALL) as node:
        index = stored(node.port, [trade("s%d" % n, b"1") for n in range(1024)]).index
        for n in range(1024):
            asked = {"source": "s%d" % n, "first_epoch": 1, "first": index, "last_epoch": 1, "last": index}
            answer = next(node.ask(admin.AdminRequest(withdraw={"kind": "ADD", "withdrawal": asked})))
            expect_equal(answer.error, "", asked)
        last = stored(node.port, [trade("new", b"1")]).index
        expect("the limit" in refusal(node, "add", "new", "1-1", "1-%d" % last, "--yes"), "one more")
        node.insist("log", "prune", "--before", str(last), "--yes")
    with node:
        expect_equal([w["removed"] for w in node.json("withdraw", "list")], 1024 * [True], "the list")
        said = node.cli("withdraw", "undo", "1", "--yes").stderr
        expect(b"these records shows them again." in said, "a word on backups")
        pruned = node.json("withdraw", "add", "s0", "1-%d" % index, "1-%d" % index, "--if-needed")
        expect_equal((pruned["number"], pruned["removed"]), (0, True), "a pruned load needs no withdrawal")
        withdraw(node, "new", 1, last)
        expect_equal(count(node), 0, "events")
