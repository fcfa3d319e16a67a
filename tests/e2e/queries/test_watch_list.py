"""test_watch_list.py - a query for many symbols gives the rows that the query for all symbols has of them, however the
list is written."""
import glob
import http.client
import json
import os
import random
import socket
import urllib.parse
from collections.abc import Iterator
from typing import Any

import pytest

from bar_model import DAY, S
from openapi import check_response
from sluice_node import WAIT_S, WORK, Node, Stream, client_frame, ev, expect, expect_equal, free_port, wait_until, wire

BEGIN_NS = 19800 * DAY
SYMBOLS = ["S%d" % n for n in range(110)] + ["L" * 70 + str(n) for n in range(8)] + ["BRK B", "Ö"]
Options = dict[str, str]
Row = dict[str, Any]
QUESTIONS: list[Options] = [
    {}, {"type": "trade", "order": "newest"}, {"order": "log"}, {"as-sent": "true", "source": "a"},
    {"where": '{"size": [{"numeric": [">", 500]}]}'}, {"with-quote": "true"}, {"latest": "true"},
    {"latest": "true", "to": "2024-03-18T00:31:07Z"}, {"group-by": "symbol"},
    {"group-by": "symbol", "from": "2024-03-18T00:10:30Z", "to": "2024-03-18T00:41:10Z"},
    {"bars": "5m"}, {"bars": "30s", "vwap": "true"}, {"bars": "1h", "price": "mid"}]


def history(r: random.Random) -> list[Any]:
    """Every symbol has cancels, and trades that a second source repeats, so that no search can name its symbols."""
    events = []
    for n in range(6000):
        head: Row = {"id": b"%d" % n, "symbol": r.choice(SYMBOLS), "timestamp_ns": BEGIN_NS + r.randrange(3600 * S)}
        trade = ev.Trade(price=r.randrange(1, 99), size=r.randrange(1, 999), venue="XNYS", trade_id=str(n))
        if n % 3 == 0:
            events.append(ev.Event(type=ev.QUOTE, source="a", **head, quote=ev.Quote(
                bid_price=n + 1, bid_size=1, ask_price=n + 3, ask_size=1)))
            continue
        events += [ev.Event(type=ev.TRADE, source=source, trade=trade, **head) for source in "ab"[:1 + (n % 5 == 0)]]
        if n % 5 == 1:
            head |= {"id": b"cancel-%d" % n, "timestamp_ns": head["timestamp_ns"] + 9 * S}
            events.append(ev.Event(type=ev.TRADE, source="a", trade=ev.Trade(cancels=str(n), venue="XNYS"), **head))
    return events


class Market:
    def __init__(self, name: str, events: list[Any]) -> None:
        self.port, self.events = free_port(), events
        self.node = Node(name, http__listen="127.0.0.1:%d" % self.port, log__segment_bytes="1MiB",
                         log__pack_padded_after_s=3600, dedupe__memory_bytes_max="16MiB")

    def store(self) -> None:
        with Stream(self.node.port, hello=False) as s:
            s.send(client_frame(1, wire.Hello(protocol=1, history=True).SerializeToString()))
            s.next()
            for at in range(0, len(self.events), 20):
                raw = [e.SerializeToString() for e in self.events[at:at + 20]]
                wait_until(lambda: s.batch(raw).refused == 0, "a batch is stored")

    def command(self, options: Options, *more: str, text: bytes = b"") -> list[Row]:
        words = [word for name, value in options.items() for word in ("--" + name, value) if word != "true"]
        done = self.node.cli("query", "--json", *words, *more, text=text)
        return [json.loads(line) for line in done.stdout.splitlines()]

    def request(self, method: str, target: str, body: Any = None) -> tuple[int, bytes]:
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=WAIT_S)
        try:
            connection.request(method, target, body)
            response = connection.getresponse()
            content = response.read()
        finally:
            connection.close()
        check_response(method, target, response.status, response.headers["Content-Type"], content)
        return response.status, content

    def http(self, options: Options, body: Any = None) -> list[Row]:
        options = {"format": "ndjson", **options, **({} if body is None else {"symbols-file": "body"})}
        path = "/latest" if options.pop("latest", None) else "/bars" if "bars" in options else "/events"
        query = urllib.parse.urlencode({"length" if name == "bars" else name: value for name, value in options.items()})
        status, content = self.request("GET" if body is None else "POST", path + "?" + query, body)
        expect_equal(status, 200, content[:300])
        return [json.loads(line) for line in content.splitlines()]


def lines(symbols: list[str]) -> bytes:
    return "".join(symbol + "\n" for symbol in symbols).encode()


def test_every_kind_of_query() -> None:
    """of live, sealed and packed segments, also beside withdrawals"""
    r = random.Random(1)
    m = Market("kinds", history(r))

    def compare_all() -> None:
        for q in QUESTIONS:
            listed = r.sample(SYMBOLS, r.choice([33, 60, 110]))
            unknown = listed + ["S%d-" % n for n in range(r.choice([0, 3000]))] + listed[:5]
            few, of_all = listed[:r.choice([1, 4, 32])], m.command(q)
            wanted = [row for row in of_all if row["symbol"] in listed]
            expect(0 < len(wanted) < len(of_all), "the list chooses some rows of", q)
            expect(m.command(q, "--symbols", ",".join(unknown)) == wanted, "the command", q)
            expect(m.command(q, "--symbols-file", "-", "--dir", m.node.data, text=lines(unknown)) == wanted, "--dir", q)
            expect(m.http(q, lines(unknown)) == wanted, "POST", q)
            expect(m.http({**q, "symbols": ",".join(listed)}) == wanted, "GET", q)
            for names in listed, few:
                pattern = json.dumps({**json.loads(q.get("where", "{}")), "symbol": names})
                expect(m.http({**q, "where": pattern}) == [row for row in of_all if row["symbol"] in names], pattern, q)
        listed = r.sample(SYMBOLS, 50)
        expect_equal(m.http({"count": "true"}, lines(listed)), [{"events": len(m.http({}, lines(listed)))}], "a count")

    with m.node:
        m.store()
        wait_until(lambda: len(glob.glob(m.node.data + "/log/*.idx")) >= 2, "segments have indexes")
        compare_all()
    m.node.configure({**m.node.keys, "log.pack_padded_after_s": 0})
    with m.node:
        wait_until(lambda: len(glob.glob(m.node.data + "/log/0*.seg")) == 1, "the segments are packed")
        m.node.cli("withdraw", "add", "a", "--symbol", "S7", "--from", "2024-03-18T00:00:00Z", "--to",
                   "2024-03-19T00:00:00Z", "--while-running", "--yes")
        compare_all()
        for listed, is_warned in (SYMBOLS[:40], True), (SYMBOLS[8:48], False):
            said = m.node.cli("query", "--count", "--symbols", ",".join(listed)).stderr
            expect_equal(b"withdrawn" in said, is_warned, said)


@pytest.fixture(scope="module")
def small() -> Iterator[Market]:
    names = ["", "A", "B", "A,B", "BRK B", "C", "Z" * 80]
    m = Market("small", [ev.Event(type=ev.TRADE, source="a", id=b"%d" % n, symbol=name, timestamp_ns=BEGIN_NS + n,
                                  trade=ev.Trade(price=1, size=1)) for n, name in enumerate(names)])
    with m.node:
        m.store()
        yield m


def symbols_of(rows: list[Row]) -> list[str]:
    return [row.get("symbol", "") for row in rows]


def test_a_pattern_that_lists_symbols_reads_only_their_events(small: Market) -> None:
    """but one that may match other symbols finds those, too"""
    expect_equal(symbols_of(small.command({"where": '{"symbol": ["C"]}', "scan-max": "2"})), ["C"], "one is read")
    for pattern, wanted in (({"symbol": ["C", {"prefix": "A"}]}, ["A", "A,B", "C"]),
                            ({"$or": [{"symbol": ["C"]}, {"id": ["1"]}]}, ["A", "C"]),
                            ({"symbol": ["B", "C"], "$or": [{"size": [2]}, {"id": ["2"]}]}, ["B"]),
                            ({"symbol": ["", "Z" * 81, "C"]}, ["C"])):
        expect_equal(symbols_of(small.command({"where": json.dumps(pattern)})), wanted, pattern)
    expect_equal(symbols_of(small.command({"where": '{"symbol": ["A", "B"]}', "symbols": "B,C"})), ["B"], "both count")


@pytest.mark.parametrize("text", ["A\nBRK B\nC", "\ufeffA\r\nBRK B\r\nC\r\n\r\n", "A\rBRK B\rC\r",
                                  '"symbol"\n"A"\n"BRK B"\n\n \'C\'\n', " A\t\nBRK B\u00a0\n# energy\nC\nA\n"])
def test_a_file_as_people_save_it(small: Market, text: str) -> None:
    path = os.path.join(WORK, "watch.txt")
    for encoding in "utf-8", "utf-16":
        with open(path, "wb") as file:
            file.write((text if encoding == "utf-8" else text.lstrip("\ufeff")).encode(encoding))
        expect_equal(symbols_of(small.command({"symbols-file": path})), ["A", "BRK B", "C"], encoding)
    expect_equal(symbols_of(small.http({}, text.encode())), ["A", "BRK B", "C"], "over HTTP")


@pytest.mark.parametrize("text, words", [
    (b"", "is empty"), (b"\xef\xbb\xbf \r\n", "is empty"), (b"A,B\n", "line 1 of the symbols has more than a symbol"),
    (b"A B C\n", "line 1"), (b"A\r\nB;Boeing\r\n", "line 2"), (b'A\n"B","Boeing"\n', "line 2"),
    (b"A\n\nB # Boeing\n", "line 3"), (b"A\tAgilent\nB\tBoeing\n", "line 1"), (b"A\n\xd6\n", "not UTF-8"),
    (b"A\n" + b"Z" * 81, "80 bytes"), pytest.param(lines(list(map(str, range(20001)))), "line 20001", id="long")])
def test_a_doubtful_file_is_refused(small: Market, text: bytes, words: str) -> None:
    said = small.node.cli("query", "--symbols-file", "-", text=text, code=2).stderr.decode()
    status, content = small.request("POST", "/events?symbols-file=body", text)
    expect(words in said and status == 400 and words in content.decode(), said, status, content)


def test_the_longest_list(small: Market) -> None:
    text = lines(['"A,B"', "Z" * 80] + ["%080d" % n for n in range(19998)])
    wanted = ["A,B", "Z" * 80]
    expect_equal(symbols_of(small.command({"symbols-file": "-"}, text=text)), wanted, "the command")
    expect_equal(symbols_of(small.http({}, text)), wanted, "with a length")
    expect_equal(symbols_of(small.http({}, (text[at:at + 999] for at in range(0, len(text), 999)))), wanted, "chunks")
    expect_equal(symbols_of(small.http({"symbol": ""}, b"C\n")), ["", "C"], "parameters add to the body")


def test_bodies(small: Market) -> None:
    """a body is awaited until it is whole, and only a query that announces it may have one"""
    def ask(headers: bytes) -> socket.socket:
        s = socket.create_connection(("127.0.0.1", small.port), WAIT_S)
        s.sendall(b"POST /events?symbols-file=body&count=true HTTP/1.1\r\nHost: localhost\r\n%s\r\n\r\n" % headers)
        return s

    with ask(b"Expect: 100-continue\r\nConnection: close\r\nContent-Length: 4") as s, s.makefile("rb") as answer:
        expect_equal(answer.readline() + answer.readline(), b"HTTP/1.1 100 Continue\r\n\r\n", "the client may send")
        s.sendall(b"A\n")
        expect_equal(small.request("GET", "/health/live")[0], 200, "another request meanwhile")
        s.sendall(b"B\n")
        expect(b'{"events":2}' in answer.read(), "both parts count")
    with ask(b"Content-Length: 4") as s:
        s.sendall(b"A\n")
        s.shutdown(socket.SHUT_WR)
        expect_equal(s.recv(100), b"", "a body that was cut gets no answer")
    for headers, status in (b"Content-Length: 2097153", b"413"), (b"Transfer-Encoding: chunked\r\n\r\nz", b"400"):
        with ask(headers) as s, s.makefile("rb") as answer:
            expect_equal(answer.readline().split()[1], status, headers)
    expect_equal(small.request("GET", "/events?symbols-file=body")[0], 400, "without a body")
    expect_equal(small.request("POST", "/events?symbols-file=/etc/passwd", b"A\n")[0], 400, "a node reads no file")
    expect(b"its path is not" not in small.node.cli("refused", "--json").stdout, "no producer was refused")
    expect_equal(small.request("POST", "/events", b"A\n")[0], 405, "a producer with a wrong path")
    wait_until(lambda: b"its path is not" in small.node.cli("refused", "--json").stdout, "that refusal is listed")
