"""test_market.py - last events, trades with their quotes, and order books: the command, HTTP and --dir agree."""
import csv
import io
import json
import os
import time
import urllib.error
import urllib.request

import pytest

import archive_rig
from sluice_node import Node, ev, expect, expect_equal, free_port, stored, wait_until

port = free_port()
SYMBOLS = 3000  # so that the answers have several slices


def at(second):
    return "2024-01-02T15:%02d:%02d.000000000Z" % divmod(second, 60)


def events():
    for i in range(SYMBOLS):
        symbol = "S%04d" % i
        yield dict(type="quote", symbol=symbol, timestamp=at(1), bidPrice=i + 1, bidSize=1, askPrice=i + 2, askSize=2)
        yield dict(type="trade", symbol=symbol, timestamp=at(2), price=i + 1.5, size=3, tradeId="a")
        yield dict(type="quote", symbol=symbol, timestamp=at(3), bidPrice=i + 3, bidSize=1, askPrice=i + 4, askSize=2)
    yield dict(type="trade", symbol="S0000", timestamp=at(3), price=99, size=1, tradeId="b")
    yield dict(type="trade", symbol="S0000", timestamp=at(4), cancels="b")
    yield dict(type="trade", symbol="ALONE", timestamp=at(0), price=7, size=1)
    for second, sequence, bids, asks in [(1, 10, [(9.5, 1), (9, 2)], [(10, 3)]), (2, 11, [(9.5, 0)], [(9.75, 4)]),
                                         (3, 13, [(8, 5)], [])]:
        yield dict(type="orderbook", symbol="B", timestamp=at(second), sequence=sequence, isSnapshot=sequence == 10,
                   bids=[dict(price=p, size=s) for p, s in bids], asks=[dict(price=p, size=s) for p, s in asks])


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node
    with Node("market", http__listen="127.0.0.1:%d" % port) as node:
        lines = [json.dumps(dict(event, source="f", id=str(i))) for i, event in enumerate(events())]
        node.cli("send", "--history", "--json", "-", "--address", "127.0.0.1:%d" % node.port,
                 text="\n".join(lines).encode())
        yield node


def get(path):
    with urllib.request.urlopen("http://127.0.0.1:%d/%s" % (port, path)) as answer:
        return answer.read()


def everywhere(path, *args, code=0):
    """The rows that all ways of asking give."""
    text = node.cli(*args, "--json", code=code).stdout
    rows = [json.loads(line) for line in text.splitlines()]
    expect_equal(node.cli(*args, "--json", "--dir", node.data, code=code).stdout, text, "the answer from the directory")
    expect_equal(json.loads(get(path))["events"], rows, "the answer over HTTP")
    return rows


def test_latest_has_each_symbols_last_trade_and_quote():
    rows = everywhere("latest", "query", "--latest")
    wanted = [("ALONE", 7)] + [("S%04d" % i, price) for i in range(SYMBOLS) for price in (i + 1.5, i + 3)]
    expect_equal([(row["symbol"], row.get("price", row.get("bidPrice"))) for row in rows], wanted, "the last prices")
    rows = everywhere("latest?symbol=S0000&as-of=" + at(3), "query", "--latest", "--symbol", "S0000", "--as-of", at(3))
    expect_equal([row["timestamp"] for row in rows], [at(3), at(3)], "before the cancel")
    pattern = '{"price":[99]}'
    expect_equal(everywhere("latest?where=" + pattern, "query", "--latest", "--where", pattern), [], "a cancelled one")


def test_trades_come_with_their_quotes():
    rows = everywhere("events?with-quote=true&limit=0&to=" + at(4), "query", "--with-quote", "--to", at(4))
    wanted = [(7, None, None)] + [(i + 1.5, i + 2, at(1)) for i in range(SYMBOLS)]
    expect_equal([(row["price"], row.get("askPrice"), row.get("quoteTime")) for row in rows], wanted, "the quotes")
    sent = everywhere("events?with-quote=true&as-sent=true&symbol=S0000&from=" + at(3), "query", "--with-quote",
                      "--as-sent", "--symbol", "S0000", "--from", at(3))
    expect_equal([(row.get("price"), row.get("askPrice")) for row in sent], [(99, 2), (None, None)],
                 "a cancelled trade and its cancel")
    page = json.loads(get("events?with-quote=true&limit=2&after=" + rows[5]["ingestionId"]))
    expect_equal((page["events"], page["next"]), (rows[6:8], rows[7]["ingestionId"]), "a page")
    table = node.cli("query", "--with-quote", "--symbol", "S0001", "--from", at(2), "--format", "csv").stdout.decode()
    row, = csv.DictReader(io.StringIO(table))
    expect_equal((row["price"], row["bidPrice"], row["quoteTime"]), ("2.5", "2", at(1)), "a row of CSV")
    line = node.cli("query", "--with-quote", "--symbol", "S0001").stdout
    expect(line.count(b"\n") == 1 and b"2.5" in line and b"bid 2 x 1" in line, "one line has both:", line)


def test_a_book_is_rebuilt_and_says_when_it_is_doubtful():
    book, = everywhere("book?symbol=B&at=" + at(2), "book", "B", "--at", at(2))
    expect_equal((book["bids"], book["asks"]), ([dict(price=9, size=2)],
                                                [dict(price=9.75, size=4), dict(price=10, size=3)]), "the levels")
    expect("doubtful" not in book["attributes"], book)
    book, = everywhere("book?symbol=B&depth=1", "book", "B", "--depth", "1", code=1)
    expect(len(book["bids"]) == 1 and "from 11 to 13" in book["attributes"]["doubtful"], book)
    done = node.cli("book", "B", code=1)
    expect_equal([line.split() for line in done.stdout.splitlines()[-2:]],
                 [[b"2", b"9", b"9.75", b"4"], [b"5", b"8", b"10", b"3"]], "the ladder")
    expect(b"doubtful" in done.stderr, done.stderr)
    expect(b"crossed" not in done.stderr, done.stderr)
    node.cli("book", "B", "--at", at(0), code=1)
    expect_equal(node.cli("book", "B", "--at", at(0), "--format", "parquet", code=1).stdout, b"", "no book")
    expect_equal(node.cli("book", "B", "--format", "parquet", code=1).stdout,
                 get("book?symbol=B&format=parquet&allow-doubtful"), "Parquet")
    sound, doubtful = (json.loads(get("book?symbol=B" + more)) for more in ("&at=" + at(2), ""))
    expect_equal((sound["complete"], doubtful["complete"]), (True, False), "complete")
    expect_equal(doubtful["warnings"], ["doubtful-book"], "the warnings")
    with pytest.raises(urllib.error.HTTPError) as refusal:
        get("book?symbol=B&format=csv")
    expect(refusal.value.code == 409 and b"from 11 to 13" in refusal.value.read(), refusal.value)


def test_a_crossed_book_says_so():
    book = dict(type="orderbook", source="f", id="x", symbol="X", timestamp=at(1), isSnapshot=True,
                bids=[dict(price=12, size=1)], asks=[dict(price=11, size=1)])
    node.cli("send", "--history", "--json", "-", "--address", "127.0.0.1:%d" % node.port,
             text=json.dumps(book).encode())
    expect(b"crossed" in node.cli("book", "X").stderr, "the remark")


def send_books(node: Node, symbol: str, *books: tuple[str, str, int, bool]) -> None:
    """Each is a source, a venue, a second, and whether it is a snapshot."""
    lines = [json.dumps(dict(type="orderbook", source=source, venue=venue, id=f"{symbol}{second}", symbol=symbol,
                             timestamp=at(second), isSnapshot=is_snapshot, bids=[dict(price=second, size=1)]))
             for source, venue, second, is_snapshot in books]
    node.cli("send", "--history", "--json", "-", "--address", "127.0.0.1:%d" % node.port,
             text="\n".join(lines).encode())


@pytest.mark.parametrize("only_snapshots", [False, True])
@pytest.mark.parametrize("option, other", [("venue", ("f", "XB")), ("source", ("g", "XA"))])
def test_books_never_alternate_in_silence(shared: Node, option: str, other: tuple[str, str],
                                          only_snapshots: bool) -> None:
    symbol, books = f"TWO-{option}-{only_snapshots}", [("f", "XA"), other]
    send_books(shared, symbol, *((*books[n % 2], 1 + n, only_snapshots or n < 2) for n in range(4)))
    for n in range(4):
        source, venue = books[n % 2]
        path, words = f"book?symbol={symbol}&at={at(1 + n)}", ("book", symbol, "--at", at(1 + n))
        book, = everywhere(path, *words)
        assert (book["source"], book["venue"], book["bids"][0]["price"]) == (source, venue, 1 + n)
        assert json.loads(get(path)).get("warnings") == (["other-books"] if n else None)
        for form in "csv", "arrow", "parquet":
            with urllib.request.urlopen(f"http://127.0.0.1:{port}/{path}&format={form}") as answer:
                assert answer.headers["Sluice-Warnings"] == ("other-books" if n else None)
        for more in (), ("--dir", shared.data):
            done = shared.cli(*words, "--format", "csv", *more)
            row, = csv.DictReader(io.StringIO(done.stdout.decode()))
            assert (row["source"], row["venue"], b"choose with" in done.stderr) == (source, venue, n > 0)
        assert "warnings" not in json.loads(get(f"{path}&{option}={book[option]}"))


def test_a_feed_that_has_taken_over_stops_warning(shared: Node) -> None:
    send_books(shared, "MOVED", ("f", "XA", 1, True), *(("g", "XA", second, True) for second in range(2, 203)))
    warnings = [json.loads(get("book?symbol=MOVED&at=" + at(second))).get("warnings") for second in (201, 202)]
    assert warnings == [["other-books"], None]


def test_bids_and_asks_that_come_separately_are_joined():
    bid, ask = dict(bidPrice=9.5, bidSize=1, bidVenue="ARCX"), dict(askPrice=10.125, askSize=0.5, askVenue="XNAS")
    higher, trade = dict(bid, bidPrice=10), dict(type="trade", price=10, size=1)
    ticks = [bid, trade, ask, trade, higher, higher, trade, bid | ask, bid, trade, ask]
    lines = [json.dumps(dict(type="quote", source="sides", id=str(i), symbol="SIDES", timestamp=at(10 + i)) | tick)
             for i, tick in enumerate(ticks)]
    node.cli("send", "--history", "--json", "-", "--address", "127.0.0.1:%d" % node.port,
             text="\n".join(lines).encode())

    def sides(path, *args):
        rows = everywhere(path + "&symbol=SIDES", "query", *args, "--symbol", "SIDES")
        return [{name: row[name] for name in bid | ask if name in row} for row in rows]
    expect_equal(sides("events?with-quote=true", "--with-quote"), [bid, bid | ask, higher | ask, bid], "the quotes")
    expect_equal(sides("events?with-quote=true&from=" + at(16), "--with-quote", "--from", at(16)), [higher | ask, bid],
                 "with sides from before the range")
    expect_equal(sides("latest?type=quote", "--latest", "--type", "quote"), [bid | ask], "the last quote")


def test_sides_that_do_not_fit_together_spoil_no_answer():
    ticks = [dict(bidPrice=9.5, bidSize=0.1 + 0.2), dict(askPrice=10, askSize=200), dict(type="trade", price=9, size=1)]
    lines = [json.dumps(dict(type="quote", source="unfit", id=str(i), symbol="UNFIT", timestamp=at(10 + i)) | tick)
             for i, tick in enumerate(ticks)]
    node.cli("send", "--history", "--json", "-", "--address", "127.0.0.1:%d" % node.port,
             text="\n".join(lines).encode())
    for path, *args in ("events?with-quote=true", "--with-quote"), ("latest?type=quote", "--latest", "--type", "quote"):
        rows = everywhere(path + "&symbol=UNFIT", "query", *args, "--symbol", "UNFIT")
        expect_equal([(row.get("bidSize"), row["askSize"]) for row in rows], [(None, 200)], path)


def test_an_empty_answer_explains_as_of():
    said = node.cli("query", "--bars", "1d", "--as-of", at(9)).stderr
    expect(b"when the log took" in said, said)


def test_options_that_do_not_go_together_are_refused():
    for args in (["--latest", "--count"], ["--latest", "--order", "newest"], ["--latest", "--with-quote"],
                 ["--with-quote", "--type", "quote"], ["--with-quote", "--order", "log"]):
        node.cli("query", *args, code=2)
    expect_equal(node.cli("query", "--latest", "--source", "f", "--scan-max", "5", code=1).stdout, b"", "a cut answer")
    for path, status in (("book", 400), ("book?symbol=B&depth=0", 400), ("events?with-quote&count", 400),
                         ("latest?source=f&scan-max=5", 503)):
        with pytest.raises(urllib.error.HTTPError) as refusal:
            get(path)
        expect_equal(refusal.value.code, status, path)
        expect_equal(refusal.value.headers["Sluice-Fault"], "limit" if status == 503 else None, path)


def test_after_a_start_latest_begins_with_the_saved_table():
    def answers(*more):
        return [own.cli("query", "--latest", "--json", *args, *more).stdout
                for args in ([], ["--as-of", at(2)], ["--symbol", "S0000"])]

    own = Node("saved", log__segment_bytes="1MiB")
    with own:
        lines = [json.dumps(dict(event, source="f", id=str(i))) for i, event in enumerate(events())]
        own.cli("send", "--history", "--json", "-", "--address", "127.0.0.1:%d" % own.port,
                text="\n".join(lines).encode())
        own.cli("send", "--generate", "20000", "--quiet", "--address", "127.0.0.1:%d" % own.port)
        wait_until(lambda: os.path.exists(own.data + "/log/latest"), "the table is saved")
    with own:
        expect_equal(answers(), answers("--dir", own.data), "the answers with and without the file")


def test_the_state_of_an_archived_book_is_saved(tmp_path):
    def change(n):
        e = ev.Event(type=ev.ORDERBOOK, source="f", id=b"%d" % n, symbol="B", timestamp_ns=time.time_ns())
        e.orderbook.is_snapshot = n == 0
        e.orderbook.bids.add(price=1000 - n % 9, size=n % 7 + 1)
        e.attributes.update({key: "-" * 120 for key in "abcd"})
        return e.SerializeToString()

    own = Node("archived-book", archive__url=str(tmp_path), **archive_rig.EAGER)
    path = own.data + "/log/books"
    with own:
        last = [stored(own.port, [change(n + i) for i in range(100)]).index for n in range(0, 12000, 100)][-1]
        wait_until(lambda: archive_rig.state(own).first_local_index > last - 20, "the changes are only in the bucket")
    if os.path.exists(path):
        os.remove(path)
    with own:
        wait_until(lambda: os.path.exists(path), "the book is saved")
