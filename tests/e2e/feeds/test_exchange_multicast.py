"""test_exchange_multicast.py - ITCH and IEX from day files, captures and multicast groups on the loopback interface."""
import contextlib
import gzip
import json
import os
import re
import signal
import socket
import struct
import subprocess
import threading
import time

import pytest

from multicast_rig import (OPEN_S, blocks, frame, iex, ipv6, itch, line, made_up_day, mold, opening, pcap, pcapng,
                           segment, stock, unlike_section)
from sluice_node import BIN, WAIT_S, WORK, Node, free_port, wait_until
from wrong_clock import wrong_clock

DAY, BOOKS = made_up_day(1, 600)
LINE = line(DAY)
TOPS, DEEP = 0x8003, 0x8004
GROUPS = ["239.77.0.1", "239.77.0.2"]


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node
    with Node("exchange-multicast") as node:
        node.set("gaps.wait_ms", "10")
        yield


def send(source, data, *args, name="07032024.NASDAQ_ITCH50", code=0):
    """A conflict would be a refusal, and so another exit code."""
    path = os.path.join(WORK, name)
    with open(path, "wb") as f:
        f.write(data)
    done = subprocess.run([os.path.join(BIN, "sluice"), "send", "--keep-both", "--address", "127.0.0.1:%d" % node.port,
                           "--source", source, path, *args], capture_output=True, text=True, timeout=WAIT_S,
                          env=dict(os.environ, XDG_STATE_HOME=os.path.join(WORK, "state")))
    assert done.returncode == code, done.stderr
    return done.stdout + done.stderr


def events(source, *args):
    rows = node.cli("query", "--source", source, "--json", "--order", "log", *args).stdout
    return [json.loads(row) for row in rows.splitlines()]


def ticks(price):
    return round(price * 10000)


def trades(source):
    return [t.get("cancels") or
            (t["tradeId"], ticks(t["price"]), int(t["size"]), t.get("aggressor"), t.get("conditions"))
            for t in events(source, "--type", "trade")]


def book(source, symbol, *args):
    """Its levels, or None if it is doubtful."""
    e = node.json("book", symbol, "--source", source, "--depth", "100", *args)
    return None if "doubtful" in e["attributes"] else {
        (side == "asks", ticks(v["price"])): int(v["size"]) for side in ("bids", "asks") for v in e.get(side, [])}


def books(source):
    return {symbol: book(source, symbol) for symbol in BOOKS}


def gaps(source):
    return [(int(g["first"]), int(g["last"])) for g in node.json("gaps", code=None).get("gaps", [])
            if g["producer"].startswith(source + "/") and g["state"] == "open"]


def received(stream):
    return sum(int(r["received"]) for r in node.json("gaps", "--runs", code=None)["runs"] if r["producer"] == stream)


def test_orders_become_trades_and_each_share_counts_once():
    day = blocks(itch([
        *opening(), ("A", 1, 1, b"S", 500, stock(1), 1875000), ("F", 1, 2, b"S", 50, stock(1), 1875000),
        ("E", 1, 1, 100, 11), ("C", 1, 1, 30, 12, b"Y", 1874900), ("C", 1, 1, 70, 13, b"N", 1880000),
        ("Q", 1, 70, stock(1), 1880000, 14, b"C"),
        ("Q", 2, 0, stock(2), 0, 15, b"O"), ("P", 1, 0, b"B", 9, stock(1), 2**32 - 1, 16), ("z", 0, 0), ("B", 1, 11)]))
    assert "187.5" in send("kinds", day, "--dry-run") and not events("kinds")
    send("kinds", day)
    assert trades("kinds") == [("11", 1875000, 100, "buy", None), ("12", 1874900, 30, "buy", None),
                               ("14", 1880000, 70, None, "6X"), ("16", 2**32 - 1, 9, None, None), "11"]
    assert book("kinds", "AAA") == {(True, 1875000): 350}
    assert events("kinds")[3]["timestamp"].startswith("2024-07-03T13:30:00.000002")
    assert "--date" in send("winter", day, name="day", code=4)
    send("winter", day, "--date", "2024-01-03", name="07032024.copy.NASDAQ_ITCH50")
    assert events("winter")[3]["timestamp"].startswith("2024-01-03T14:30:00.000002")


def test_a_day_file_and_captures_of_two_bad_lines_have_the_same_events():
    send("same", gzip.compress(blocks(DAY)))
    n = len(events("same"))
    assert books("same") == BOOKS
    mixed = [b"other traffic", *LINE[::-2], LINE[0][:-5], *line(DAY, 7)[:-1], mold(601, [])[:-2] + b"\xff\xff"]
    for capture in gzip.compress(pcapng(mixed)), pcap(LINE, OPEN_S + 15 * 3600):
        assert "duplicates  %d " % n in send("same", capture, name="capture")
    assert len(events("same")) == n


@pytest.mark.parametrize("link, wrap", [
    (113, lambda d: bytes(2) + frame(d)), (276, lambda d: b"\x08" + bytes(19) + frame(d)[14:]),
    (101, lambda d: frame(d)[14:]), (229, ipv6), (1, lambda d: bytes(12) + b"\x86\xdd" + ipv6(d))])
def test_cooked_frames_raw_ip_and_ipv6(link, wrap):
    send("link%d" % link, pcap(LINE, link=link, wrap=wrap))
    assert books("link%d" % link) == BOOKS


def test_other_traffic_that_is_cut_is_no_fault():
    send("noise", pcap([b"\xff" * 300, segment(TOPS, 9, [iex(b"Q", 0, 1, 1, 2, 3, 4)])], snap=200))


@pytest.mark.parametrize("name, second, wanted", [("previous", 3, None), ("previous_sequence", 1, {(False, 10000): 9})])
def test_only_previous_sequence_joins_a_change_to_its_snapshot_even_to_a_later_one(name, second, wanted):
    rows = [dict(type="orderbook", id=str(n), symbol="A", timestamp="2024-07-03T13:30:0%dZ" % s, sequence=n,
                 isSnapshot=n == 5, bids=[{"price": 1, "size": n}], attributes={name: "4"})
            for n, s in ((5, 2), (9, second))]
    send(name, "\n".join(map(json.dumps, rows)).encode(), "--history", name="book.json")
    assert book(name, "A") == wanted


def test_a_hole_makes_books_doubtful_until_their_changes_come():
    assert "messages 301 to 310 of session DAY1 are missing" in send("hole", pcap(LINE[:30] + LINE[31:]), code=4)
    assert books("hole") == dict.fromkeys(BOOKS)
    assert int(trades("hole")[-1][0]) > 500
    assert "begins at message 201" in send("hole", pcap(LINE[20:]), code=4)
    send("hole", blocks(DAY))
    assert books("hole") == BOOKS
    assert book("hole", "QUIET", "--at", "2024-07-03T13:30:00.000200Z") == BOOKS["QUIET"]


@pytest.mark.parametrize("row, words", [(("D", 3, 999), "never added"), (("X", 3, 1, 8), "more shares"),
                                        (("A", 3, 1, b"S", 1, stock(3), 1), "added twice")])
def test_a_wrong_order_ends_only_its_own_book(row, words):
    assert words in send(row[0], blocks(DAY[:9] + itch([row]) + DAY[9:]), code=4)
    assert books(row[0]) == dict(BOOKS, QUIET=None)


def test_bad_files_are_explained():
    for data, words in [(pcap(LINE, snap=200), "cut short: 60"), (pcap(LINE)[:-9], "damaged after packet 59"),
                        (pcap([b"8=FIX.4.4" * 9, mold(1, [b"Q" * 34]), segment(0x8005, 1, [b"a"])]), "no message of"),
                        (pcap([LINE[0], mold(15, [])]), "messages 11 to 14"), (pcap(LINE, 0), "--date"),
                        (pcap([LINE[0], mold(2**40, []), LINE[1]]), "lone datagram"),
                        (pcap([mold(1, DAY[:5] + [DAY[5][:-1]])]), "message 6 is damaged"),
                        (blocks(DAY)[:-1], "truncated ITCH file: message 600"),
                        (blocks(DAY[50:]), "lacks the beginning")]:
        assert words in send("bad", data, code=4)


def test_tops_and_deep_share_their_trades_and_deep_goes_on_after_a_hole():
    both = [iex(b"T", 0xa8, 1, 30, 990500, 42) + b"more", iex(b"B", 0, 2, 30, 990500, 42)]
    levels = [iex(b"8", 1, 3, 10, 99), iex(b"5", 1, 4, 20, 101), iex(b"8", 1, 2, 0, 99), iex(b"8", 1, 3, 1, 98),
              both[0], iex(b"8", 1, 2 * 10**9, 4, 98), iex(b"8", 1, 2 * 10**9 - 1, 5, 98)]  # times go back
    deep = [segment(DEEP, n + 1, [m]) for n, m in enumerate(both + levels)]
    send("iex", pcap([segment(TOPS, 1, [iex(b"Q", 0x40, 0, 1, 2, 3, 4), *both]), *deep[:3], *deep[4:]]), code=4)
    assert trades("iex") == [("42", 990500, 30, None, "FIX"), "42"]
    quote = events("iex")[0]
    assert [quote[k] for k in ("bidSize", "bidPrice", "askPrice", "askSize")] == [1, 0.0002, 0.0003, 4]
    assert book("iex", "AAA") is None
    assert "accepted    4 " in send("iex", pcap(deep))
    assert book("iex", "AAA") == {(False, 98): 5, (True, 101): 20}


def test_numbers_that_begin_again_are_no_duplicates():
    before = [segment(DEEP, n, [iex(b"8", 1, n, 10, 90 + n)]) for n in (1, 2)]
    send("again", pcap([*before, segment(DEEP, 1, [iex(b"5", 1, 9 * 10**9, 20, 101)]), before[1]]))
    assert book("again", "AAA") == {(True, 101): 20}
    assert book("again", "AAA", "--at", "2024-07-03T13:30:01Z") == {(False, 91): 10, (False, 92): 10}


@contextlib.contextmanager
def collector(protocol, source, *args, date="2024-07-03", kill=False, at_ms=None, state=None, under=()):
    """Gives a function that sends datagrams on a line."""
    def members():
        with open("/proc/net/igmp", encoding="ascii") as f:
            return sum(int(row.split()[1]) for row in f if socket.inet_aton(GROUPS[1])[::-1].hex().upper() in row)

    port, before = free_port(), members()
    clock = wrong_clock(at_ms // 1000 - int(time.time())) if at_ms else []
    with socket.socket(type=socket.SOCK_DGRAM) as s, subprocess.Popen(
            [*under, *clock, os.path.join(BIN, "sluice"), "collect", protocol, *args, "--source", source,
             "--interface", "lo",
             *("--group=%s:%d" % (group, port) for group in GROUPS), "--address", "127.0.0.1:%d" % node.port,
             "--state", os.path.join(WORK, state or str(port)), "--collector", str(port), "--history",
             *(["--date", date] if protocol == "itch" and date else [])]) as process:
        try:
            s.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_IF, socket.inet_aton("127.0.0.1"))
            wait_until(lambda: members() > before, "the collector has joined")

            def put(which, datagrams):
                for d in datagrams:
                    s.sendto(d, (GROUPS[which], port))

            put.process = process
            yield put
        finally:
            (process.kill if kill else process.terminate)()
    assert kill or process.returncode == 0


@contextlib.contextmanager
def request_server(answers, day=DAY):
    def serve():
        while (request := s.recvfrom(99))[0]:
            session, first, count = struct.unpack(">10sQH", request[0])
            if answers():
                s.sendto(mold(first, day[first - 1:][:min(count, 25)], session), request[1])

    with socket.socket(type=socket.SOCK_DGRAM) as s:
        s.bind(("127.0.0.1", 0))
        thread = threading.Thread(target=serve)
        thread.start()
        try:
            yield "--request-server=%s:%d" % s.getsockname()
        finally:
            s.sendto(b"", s.getsockname())
            thread.join()


def wait_for_the_end(source):
    wait_until(lambda: events(source, "--symbol", "QUIET", "--from", "2024-07-03T13:30:00.000299Z"), "the day ends")
    wait_until(lambda: books(source) == BOOKS, "the books are right, and their gaps closed")
    assert "accepted    0 " in send(source, blocks(DAY))


def test_a_late_collector_catches_up_and_joins_its_lines():
    lost = iter([False])
    with request_server(lambda: next(lost, True)) as server, collector("itch", "late", server) as put:
        put(0, [b"junk", *LINE[30:50:2], LINE[50][:-3]])
        put(1, [*LINE[31:45:2], mold(601, [])])
        wait_for_the_end("late")


def test_a_gap_has_all_that_was_not_made_and_closes_when_the_server_is_back():
    is_back = threading.Event()
    with request_server(is_back.is_set) as server, collector("itch", "back", server, "--wait-ms", "1") as put:
        put(0, LINE[:30] + LINE[31:50])
        wait_until(lambda: gaps("back") == [(301, 500)], "the gap opens")
        assert books("back") == dict.fromkeys(BOOKS)
        is_back.set()
        wait_until(lambda: not gaps("back"), "the gap closes")
        put(1, LINE[50:])
        wait_for_the_end("back")


def test_two_collectors_at_once_and_a_stop_before_the_end_is_a_gap():
    with collector("itch", "two") as slow:
        with collector("itch", "two") as fast:
            slow(0, LINE[:20])
            fast(0, LINE[:30])
            wait_until(lambda: len(events("two", "--type", "orderbook")) == 299, "half of the day is stored")
        wait_until(lambda: gaps("two") == [(301, 301)], "the gap opens")
        assert books("two") == dict.fromkeys(BOOKS)
        slow(1, LINE[20:])
        wait_for_the_end("two")
    assert not gaps("two") and books("two") == BOOKS
    ids = [e["id"] for e in events("two")]
    assert len(ids) == len(set(ids))


def test_a_handover_of_deep_leaves_no_gap():
    day = [segment(DEEP, n, [iex(b"8", 1, n * 10**9, n, 99) if n < 9 else iex(b"S", ord("C"), n * 10**9)])
           for n in range(1, 10)]
    with collector("iex", "handover") as put:
        put(0, day[:5])
        wait_until(lambda: len(events("handover")) == 5, "the first part is stored")
    wait_until(lambda: gaps("handover") == [(6, 6)], "the gap opens")
    with collector("iex", "handover") as put:
        put(0, day[2:])
        wait_until(lambda: received("handover/deep-77") == 9, "all is covered")
    assert book("handover", "AAA") == {(False, 99): 8}
    assert "accepted    0 " in send("handover", pcap(day))


def test_moldudp64_may_end_a_session_by_itself():
    with collector("itch", "ended", "--wait-ms", "60000") as put:
        put(0, [mold(11, [])[:-2] + b"\xff\xff", LINE[0]])
        wait_until(lambda: events("ended"), "the session is stored")
    assert None not in books("ended").values()


def test_no_name_of_a_session_passes_for_another_kind_of_stream():
    with collector("itch", "named") as put:
        put(0, [mold(1, DAY[:10], session) for session in (b"tops1", b"trades", b"A/1")])
        wait_until(lambda: is_listed("named/") and events("named"), "the sessions are stored")
    wait_until(lambda: gaps("named") == [(11, 11)] * 3, "the gaps open")
    runs = [r["producer"] for r in node.json("gaps", "--runs", code=None)["runs"]]
    assert sum(bool(re.fullmatch("named/#[0-9A-F]{8}", name)) for name in runs) == 3


def quotes_of(day, protocol=TOPS):
    """The datagrams of a session that is so many days after Wednesday, 2024-07-03: a quote, and the end."""
    ns = day * 86400 * 10**9
    return [segment(protocol, n + 1, [m], 100 + day)
            for n, m in enumerate([iex(b"Q", 0, ns, 1, 2, 3, 4), iex(b"S", ord("C"), ns + 10**9)])]


def midnight_ms(day):
    return (OPEN_S - 34200 + day * 86400) * 1000


def is_listed(text):
    return text.encode() in node.cli("gaps", "--runs", "--json", code=None).stdout


def open_ms(day):
    return (OPEN_S + day * 86400) * 1000


def test_the_rest_of_a_killed_session_and_all_time_without_a_listener_are_gaps():
    with collector("iex", "days", kill=True) as put:
        put(0, quotes_of(0)[:1])
        wait_until(lambda: is_listed("days/tops/sessions"), "the session is reported")
    with collector("iex", "days") as put:
        put(0, [*quotes_of(2), *quotes_of(3, DEEP), *quotes_of(5)])
        weekend = open_ms(2) + 1000, open_ms(5) - 1
        wait_until(lambda: sorted(gaps("days")) == [(open_ms(0) + 1, open_ms(2) - 1), weekend], "the gaps open")
    with collector("iex", "days", "--date", "2024-07-03") as put:
        put(0, [*quotes_of(-7), *quotes_of(0)])
        wait_until(lambda: sorted(gaps("days")) == [(open_ms(0) + 1000, open_ms(2) - 1), weekend], "a replay counts")
    assert not is_listed(str(open_ms(-7)))


def covered_ms(source):
    """From the first to the last millisecond of its sessions' stream."""
    return next((range(int(r["first"]), int(r["last"]) + 1) for r in node.json("gaps", "--runs", code=None)["runs"]
                 if r["producer"].startswith(source + "/") and r["producer"].endswith("/sessions")), range(0))


def test_silence_counts_on_a_holiday_and_after_a_session_but_not_on_a_trading_day_without_one():
    with collector("itch", "dead", date=None, at_ms=open_ms(2)), \
            collector("itch", "holiday", date=None, at_ms=open_ms(1)), \
            collector("itch", "unproved", "--calendar", "none", date=None, at_ms=open_ms(1)), \
            collector("iex", "evening", at_ms=midnight_ms(1) - 2000) as put:
        put(0, quotes_of(0))
        wait_until(lambda: midnight_ms(1) + 1000 in covered_ms("evening"), "the night is covered")
        wait_until(lambda: len(covered_ms("holiday")) > 2000 and covered_ms("dead"), "the holiday is covered")
        (first, last), = wait_until(lambda: gaps("evening"), "a second session may have passed")
        assert first == open_ms(0) + 1000 and last >= midnight_ms(1) - 2001
        assert len(covered_ms("dead")) == 1 and not gaps("holiday")
    assert len(covered_ms("unproved")) == 1


def test_a_full_spool_makes_the_books_doubtful_until_its_gap_closes(capfd):
    day = itch([*opening(), ("A", 2, 1, b"B", 1, stock(2), 1),
                *(("A", 1, n, b"B", 1, stock(1), 1) for n in range(2, 3002)), ("A", 3, 3002, b"B", 7, stock(3), 1)])
    is_back = threading.Event()
    with request_server(is_back.is_set, day) as server, collector("itch", "full", server, "--spool-size=192KiB") as put:
        node.pause()
        try:
            put(0, [*line(day, 500), b"junk"])
            wait_until(lambda: b"of 4 bytes" in os.pread(2, 1 << 20, 0), "all is read")  # readouterr() can drop it
        finally:
            node.resume()
        wait_until(lambda: len(events("full", "--symbol", "QUIET")) == 2 and gaps("full"), "the loss is known")
        assert books("full") == dict.fromkeys(BOOKS)
        is_back.set()
        # The loss may be reported in parts, of which the later ones are not open yet.
        wait_until(lambda: received("full/DAY1") == len(day), "all is covered")
        assert not gaps("full")
        assert books("full") == {"AAA": {(False, 1): 3000}, "BB.B": {(False, 1): 1}, "QUIET": {(False, 1): 7}}


def test_a_new_session_begins_new_books_of_the_chosen_symbols(capfd):
    # The highest byte of their times puts these messages 16 minutes later.
    again = itch([*opening(), ("S", 0, b"Q"), ("A", 1, 2, b"S", 1, stock(1), 1), ("A", 3, 1, b"S", 8, stock(3), 5)])
    with collector("itch", "chosen", "QUIET", "TYPO") as put:
        put(0, [LINE[0], mold(1, [m[:5] + b"\x20" + m[6:] for m in again], b"DAY2"), LINE[0]])
        wait_until(lambda: len(events("chosen")) >= 4, "both sessions are stored")
        assert [e["symbol"] for e in events("chosen")] == ["QUIET"] * 4
        assert book("chosen", "QUIET") == {(True, 5): 8}
    assert "no symbol TYPO" in capfd.readouterr().err


def test_a_collector_of_iex_has_the_events_of_its_capture():
    quotes = [segment(TOPS, n, [iex(b"Q", 0, n, 1, 2, 3, n)]) for n in range(1, 9)]
    with collector("iex", "tops", "--wait-ms", "60000") as put:
        put(0, quotes[1::2])
        put(1, quotes[::2])
        wait_until(lambda: len(events("tops")) == 8, "the quotes are stored")
    assert "duplicates  8 " in send("tops", pcap(quotes))


# --- several feeds, several days, and the faults of lines ---

def later(messages, ns):
    return [m[:5] + (int.from_bytes(m[5:11], "big") + ns).to_bytes(6, "big") + m[11:] for m in messages]


OTHER_DAY, OTHER_BOOKS = made_up_day(2, 600)
OTHER_DAY = later(OTHER_DAY, 7)


def sent_to(host, datagrams):
    return [frame(d, to="239.1.1.%d" % host) for d in datagrams]


def in_turns(*lines):
    return pcap([f for turn in zip(*lines) for f in turn], wrap=bytes)


@pytest.mark.parametrize("name", ["DAY1", "BX"])
def test_two_markets_are_listed_and_one_is_chosen_also_if_their_sessions_have_one_name(name):
    other = line(OTHER_DAY, session=name.encode())
    data = in_turns(sent_to(1, LINE[:9] + [b""] + LINE[10:]), sent_to(3, other), sent_to(2, LINE), sent_to(4, other))
    feeds = ("--group 239.1.1.1:5000,239.1.1.2:5000 (ITCH, session DAY1) is read; "
             "--group 239.1.1.3:5000,239.1.1.4:5000 (ITCH, session %s) is left out" % name)
    assert feeds in send(name, data, "--dry-run") and feeds in send(name, data, code=4)
    assert books(name) == BOOKS
    subprocess.run([os.path.join(BIN, "sluice"), "send", "-", "--address", "127.0.0.1:%d" % node.port, "--source",
                    name + "2", "--keep-both", "--group", "239.1.1.3:5000,239.1.1.4:5000"], input=data, check=True,
                   timeout=WAIT_S)
    assert books(name + "2") == OTHER_BOOKS
    assert "warning: 239.1.1.1:5000 has ITCH" in send(name + "2", data, "--group", "239.1.1.3:5000,239.1.1.4:5000")
    assert "for this --group" in send(name, data, "--group", "239.1.1.1:5001", code=4)
    send(name, data, "--group", "239.1.1.1", code=2)


def test_a_market_that_is_ahead_under_the_same_name_is_left_out_or_ends_the_books():
    ahead = sent_to(3, line(OTHER_DAY)[30:] * 2)
    slow = DAY[:100] + later(DAY[100:], 10**9)  # its lower numbers have later times
    assert "several feeds" in send("ahead", in_turns(sent_to(1, line(slow)), ahead), code=4)
    assert "accepted    0 " in send("ahead", blocks(slow)) and books("ahead") == BOOKS
    assert "proved to be another feed" in send("alike", in_turns(sent_to(1, LINE), ahead), code=4)
    assert books("alike") == dict.fromkeys(BOOKS)


def test_other_protocols_and_requests_spoil_no_session_and_retransmissions_count():
    data = in_turns(sent_to(3, [mold(1 + 20 * n, [b"Q" * 34] * 20) for n in range(60)]),
                    sent_to(4, [mold(900 + n, [], b"DAY%d" % (n % 20)) for n in range(60)]),
                    sent_to(1, LINE[:9] + [b""] + LINE[10:]), [frame(mold(91, DAY)[:20], to="192.0.2.1")] * 60,
                    [frame(LINE[9], to="192.0.2.2")] * 60)
    assert "warning" not in send("stray", data, "--group", "239.1.1.1:5000")
    assert "accepted    0 " in send("stray", data) and books("stray") == BOOKS


def test_pcapng_with_unlike_interfaces_and_sections():
    send("unlike", unlike_section(LINE[:30], ">", 2) + unlike_section(LINE[30:], "<", 1))
    assert "accepted    0 " in send("unlike", blocks(DAY)) and books("unlike") == BOOKS


def test_the_same_name_on_another_day_is_another_session():
    data = pcap(LINE) + pcap([mold(700, []), *line(OTHER_DAY)], OPEN_S + 86400)[24:]
    send("twice", data)
    assert books("twice") == OTHER_BOOKS and book("twice", "AAA", "--at", "2024-07-03T23:00:00Z") == BOOKS["AAA"]
    assert "--date names only one" in send("dated", data, "--date", "2024-07-03", code=4)
    assert "another day at message 601" in send("dated", blocks(DAY + OTHER_DAY), code=4)
    assert "duplicates  0 " in send("dated", blocks(DAY)) and books("dated") == BOOKS
    send("back-days", pcap([segment(TOPS, n, [iex(b"Q", 0, day * 86400 * 10**9 + n, 1, 2, 3, 4)])
                            for day in (1, 0) for n in (1, 2)]))
    assert len(events("back-days")) == 4


def test_another_day_may_come_on_another_group_but_not_beside_the_first():
    def next_day(host, datagrams):
        return pcap(sent_to(host, datagrams), OPEN_S + 86400, wrap=bytes)[24:]

    data = pcap(LINE) + next_day(3, line(OTHER_DAY, session=b"DAY2"))
    assert "warning: 239.1.1.3:5000 brings another day" in send("moved", data)
    assert books("moved") == OTHER_BOOKS and book("moved", "AAA", "--at", "2024-07-03T23:00:00Z") == BOOKS["AAA"]
    for choice in (), ("--group", "239.1.1.1:5000,239.1.1.3:5000"):
        said = send("moved", data + next_day(1, line(DAY, session=b"BX")), *choice, code=4)
        assert "session BX) is left out" in said and "accepted    0 " in said


def test_a_broken_trade_voids_no_trade_of_another_day():
    hidden = [("P", 1, 0, b"B", size, stock(1), 10000, size) for size in (5, 6, 7)]
    send("broken", blocks(itch([*opening(), *hidden, ("B", 1, 7)])))
    send("broken", blocks(itch([*opening(), ("B", 1, 6)])), "--date", "2024-07-05")
    bar = node.cli("query", "--source", "broken", "--bars", "1d", "--json").stdout
    assert float(json.loads(bar)["volume"]) == 11


def test_a_late_start_of_deep_does_not_continue_the_book_of_the_day_before():
    def changes(day, numbers):
        return pcap([segment(DEEP, n, [iex(b"8", 1, (day * 86400 + 2 * n) * 10**9, n, 90 + day)], day)
                     for n in numbers])

    send("overnight", changes(0, [1, 2, 3]))
    send("overnight", changes(1, [2, 3, 4]), code=4)
    assert book("overnight", "AAA") is None
    send("overnight", changes(1, [1, 2, 3, 4]))
    assert book("overnight", "AAA") == {(False, 91): 4}


def test_a_name_that_is_used_again_closes_no_gap_of_the_day_before():
    for date, n, stream in ("2024-07-03", 1, "reused/DAY1"), ("2024-07-05", 60, "reused/DAY1+240705"):
        with collector("itch", "reused", date=date, state="reused") as put:
            put(0, LINE[:n])
            wait_until(lambda: received(stream) == 10 * n, "the day is covered")
    wait_until(lambda: gaps("reused") == [(11, 11)], "the first day keeps its gap")


def is_logged(pattern):
    """For a test with capfd."""
    return re.search(pattern, os.pread(2, 1 << 20, 0).decode())


def test_dead_lines_and_other_markets_are_named_and_quiet_lines_are_not(capfd):
    with collector("itch", "quiet", "--name", "quiet") as quiet, collector("itch", "born", "--name", "born") as born, \
            collector("itch", "died", "--name", "died") as died, collector("itch", "rival", "--name", "rival") as rival:
        for put, which in (quiet, 0), (quiet, 1), (born, 0), (died, 0), (died, 1), (rival, 0):
            put(which, LINE[:1])
        wait_until(lambda: events("rival"), "line A is heard first")
        rival(1, line(OTHER_DAY, session=b"BX"))
        rival(0, LINE[1:])
        wait_until(lambda: died(1, [mold(11, [])]) or is_logged("died: line A: 239.77.0.1.*silent"), "A has died")
        wait_until(lambda: is_logged("born: line B: 239.77.0.2.*silent"), "B was dead from the start")
        wait_until(lambda: is_logged("rival: line B: .*another market"), "the other market is named")
        assert not is_logged("quiet: line .:|born: line A:|died: line B:")
        born(1, [mold(11, [])])
        wait_until(lambda: is_logged("stream_recovered.*born: line B"), "a heartbeat is enough")
        wait_for_the_end("rival")


def test_a_capped_buffer_its_drops_and_a_symbol_without_a_status_are_named(capfd):
    with open("/proc/sys/net/core/rmem_max", encoding="ascii") as f:
        granted = min(int(f.read()), 64 << 20)
    under = ["setpriv", "--bounding-set=-net_admin", "--inh-caps=-net_admin"] if os.geteuid() == 0 else []
    with collector("iex", "capped", "AAA", "TYPO", under=under) as put:
        put(0, [segment(TOPS, 1, [iex(b"H", ord("T"), 0, 0), iex(b"S", ord("R"), 1)])])
        wait_until(lambda: is_logged("no symbol TYPO"), "the symbol is named")
        assert not is_logged("no symbol AAA")
        assert bool(is_logged("line B buffer: .*net.core.rmem_max=67108864")) == (granted < 64 << 20)
        put.process.send_signal(signal.SIGSTOP)
        try:
            os.waitpid(put.process.pid, os.WUNTRACED)
            put(0, [bytes(60000)] * (granted // 30000 + 9))
        finally:
            put.process.send_signal(signal.SIGCONT)
        wait_until(lambda: is_logged("line A drops: the kernel has dropped"), "the drops are named")
