"""test_vendors.py - Databento's binary files, and a vendor's plain name as the format. tests/unit/data/formats.txt has
a sample of each format."""
import gzip
import http.client
import json
import os
import random
import struct
import subprocess

import pytest

from sluice_node import BIN, WAIT_S, WORK, Node, free_port

NS = 1704205800 * 10**9  # 2024-01-02T14:30:00Z
DAY = 86400 * 10**9
NO_PRICE = 2**63 - 1
SYMBOLS = [("AAA", 20240102, 20240103, "7"), ("BBB", 20240103, 20240104, "7")]
TRADES, MBP_1, MBP_10, OHLCV_1M, MBO = 4, 1, 2, 6, 0
LAST, TOP, SNAPSHOT, GAP = 128, 64, 32, 4


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node
    with Node("vendors", http__listen="127.0.0.1:%d" % free_port()) as node:
        yield


def sluice(*args, is_refused=False):
    done = subprocess.run([os.path.join(BIN, "sluice"), *args], capture_output=True, text=True, timeout=WAIT_S,
                          env=dict(os.environ, XDG_STATE_HOME=os.path.join(WORK, "state")))
    assert (done.returncode != 0) == is_refused, done.stderr
    return done


def send(name, data, *args, is_refused=False):
    """Returns the messages, and the events that were stored."""
    send.calls = source = getattr(send, "calls", 0) + 1
    path = os.path.join(WORK, name)
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "wb") as f:
        f.write(data)
    said = sluice("send", "--keep-both", "--address", "127.0.0.1:%d" % node.port, "--source", "v%d" % source, path,
                  *args, is_refused=is_refused)
    rows = sluice("query", "--socket", node.socket, "--source", "v%d" % source, "--json", "--order", "log")
    return said.stderr, [json.loads(row) for row in rows.stdout.splitlines()]


def dbn(version, schema, records, symbols=SYMBOLS, stype=1):
    size = 22 if version == 1 else 71
    fixed = struct.pack("<16sH24x", b"TEST", schema)
    fixed += struct.pack("<8xBBB", stype, 0, 0) if version == 1 else struct.pack("<BBBH", stype, 0, 0, size)
    metadata = fixed.ljust(100, b"\0") + struct.pack("<II%dsIII" % size, 0, 1, b"AAA", 0, 0, len(symbols))
    for asked, first, end, found in symbols:
        metadata += struct.pack("<%dsIII%ds" % (size, size), asked.encode(), 1, first, end, found.encode())
    return b"DBN" + struct.pack("<BI", version, len(metadata)) + metadata + b"".join(records)


def tick(ns, price, action=b"T", side=b"B", levels=()):
    return struct.pack("<BBHIQqIccBBQiI", 12 + 8 * len(levels), len(levels), 2, 7, ns, price, 3, action, side, 0, 0,
                       ns + 5, 0, 9) + b"".join(struct.pack("<qqIIII", *level) for level in levels)


def pick(events, *names):
    return [tuple(e.get(name) for name in names) for e in events]


@pytest.mark.parametrize("version", [1, 2, 3])
def test_a_dbn_trade_has_the_symbol_of_its_day(version):
    records = [tick(NS, 10_250_000_000), tick(NS + DAY, -500_000_000, side=b"A"), tick(NS + 2 * DAY, 1, side=b"N")]
    said, events = send("t.dbn", dbn(version, TRADES, records))
    assert "DBN: the format databento" in said, said
    assert pick(events, "symbol", "price", "size", "aggressor") == [
        ("AAA", 10.25, 3, "buy"), ("BBB", -0.5, 3, "sell"), ("7", 1e-9, 3, None)]


def test_dbn_gives_quotes_books_and_bars():
    level, empty = (10**10, NO_PRICE, 5, 0, 2, 0), (NO_PRICE, NO_PRICE, 0, 0, 0, 0)
    _, events = send("q.dbn", dbn(3, MBP_1, [tick(NS, NO_PRICE, b"A", levels=[level])]))
    assert pick(events, "type", "bidPrice", "bidSize", "askPrice") == [("quote", 10, 5, None)]
    _, events = send("b.dbn", dbn(3, MBP_10, [tick(NS, 10**10, levels=[level] + 9 * [empty])]))
    assert pick(events, "bids", "price") == [([{"price": 10, "size": 5, "orders": 2}], None), (None, 10)]
    bar = struct.pack("<BBHIQqqqqQ", 14, 33, 2, 7, NS, 2 * 10**9, 4 * 10**9, 10**9, 3 * 10**9, 70)
    _, events = send("o.dbn", dbn(2, OHLCV_1M, [bar], [("7", 20240101, 20240109, "C,\"C")], stype=0))
    assert pick(events, "symbol", "open", "high", "low", "close", "volume") == [("C,\"C", 2, 4, 1, 3, 70)]


def test_a_long_packed_dbn_file_is_read_whole_and_a_broken_one_is_refused():
    data = dbn(3, TRADES, [tick(NS + i, 10**9 + i) for i in range(7000)])
    assert len(send("long.dbn.gz", gzip.compress(data, 1))[1]) == 7000
    for broken, sentence in ((data[:-1], "ends within record 7000"), (data[:150], "ends within its metadata"),
                             (dbn(3, 9, []), "the schema definition"), (dbn(3, 77, []), "unknown schema 77"),
                             (dbn(4, TRADES, []), "version 4"),
                             (dbn(3, MBP_1, [tick(NS, 1)]), "record 1 is not of the file's schema")):
        said, _ = send("broken.dbn", broken, is_refused=True)
        assert sentence in said, said


def test_a_vendors_name_chooses_among_its_formats():
    row = b"71,0.2015,50,901,903,1704205800010,False,True\n"
    said, events = send("a.csv", row, "--format", "binance", "--symbol", "A")
    assert "binance-aggtrades" in said and pick(events, "price") == [(0.2015,)], said
    said, _ = send("b.csv", b"time,price\n1704205800,1\n", "--format", "binance", is_refused=True)
    assert "fits none of the formats of binance" in said and "binance-" not in said, said
    # Without the vendor's name, these could be a bid and an ask.
    send("AAAUSD.csv", b"1704205800,12.1,12.2\n", is_refused=True)
    _, events = send("AAAUSD.csv", b"1704205800,12.1,12.2\n", "--format", "kraken")
    assert pick(events, "symbol", "price", "size") == [("AAAUSD", 12.1, 12.2)]


def test_weekly_bars_are_not_taken_for_daily_ones():
    for second, days in ((b"2024-01-02", 1), (b"2024-01-08", 7), (b"2024-02-01", 31)):
        rows = b"".join(day + b",1,3,1,2,2,5\n" for day in (b"2024-01-01", second))
        _, events = send("AAA.csv", b"Date,Open,High,Low,Close,Adj Close,Volume\n" + rows)
        assert int(events[0]["lengthNs"]) == days * DAY


def test_a_stream_of_lists_may_begin_with_objects():
    _, events = send("k.jsonl", b'{"event":"systemStatus","connectionID":1}\r\n'
                                b'[9,[["10.1","0.5","1704189600.5","s","l",""]],"trade","A/B"]\r\n{"event":"x"}\r\n')
    assert pick(events, "symbol", "price") == [("A/B", 10.1)]


def ask(*args):
    """Asks about the source of the last send()."""
    rows = sluice(*args, "--socket", node.socket, "--source", "v%d" % send.calls, "--json").stdout
    return [json.loads(row) for row in rows.splitlines()]


def send_more(*args):
    """Sends to the source of the last send()."""
    send.calls -= 1
    return send(*args)


@pytest.mark.parametrize("schema, rtype, has_trades, venue", [
    (14, 177, True, "20"), (15, 192, False, "20"), (16, 193, False, "20"), (17, 194, True, "20"),
    (18, 195, False, None), (19, 196, False, None)])
def test_a_sampled_quote_has_the_time_of_its_sample_and_no_trade(schema, rtype, has_trades, venue):
    records = [bytearray(tick(NS, 10**10, levels=[(10**10, 11 * 10**9, 5, 6, 20, 21)])),
               bytearray(tick(NS + 10, NO_PRICE, b"R", levels=[(NO_PRICE, NO_PRICE, 0, 0, 0, 0)]))]
    for record in records:
        record[1] = rtype
    said, events = send("q.dbn", dbn(1 + schema % 3, schema, records))
    assert said.count("each trade counts twice") == has_trades, said
    assert pick(events, "type", "askPrice", "bidVenue") == [
        ("quote", 11, venue), *has_trades * [("trade", None, None)], ("quote", None, None)]
    assert events[0]["timestamp"].endswith("000Z" if has_trades else "005Z")


def order(second, what, number=0, price=None, size=0, flags=LAST, publisher=2, instrument=7):
    """`what` is the action and the side. An order of a snapshot was placed the day before."""
    ns = NS + second * 10**9
    return struct.pack("<BBHIQQqIBx2sQiI", 14, 160, publisher, instrument, ns - DAY if flags & SNAPSHOT else ns, number,
                       NO_PRICE if price is None else price * 10**9, size, flags, what.encode(), ns, 0, 9)


def book(second, *args):
    """Returns the bids and asks of AAA, or "doubtful"."""
    found = node.json("book", "AAA", "--at", "2024-01-02T14:%02d:%02dZ" % (30 + second // 60, second % 60), *args,
                      "--source", "v%d" % send.calls)
    if "doubtful" in found["attributes"]:
        return "doubtful"
    return [{level.get("price", 0): level["size"] for level in found.get(side, [])} for side in ("bids", "asks")]


OPENING = [order(0, "RN", flags=SNAPSHOT), order(0, "AB", 1, 10, 5, SNAPSHOT),
           order(0, "AA", 2, 11, 7, SNAPSHOT | LAST)]


def test_random_orders_of_two_publishers_give_their_books_and_are_stored_once():
    rng, resting, records = random.Random(1), {}, [order(0, "RN", flags=8, publisher=p) for p in (2, 3)]
    for i in range(1500):
        key = publisher, number = rng.choice((2, 3)), rng.randrange(40)
        action = rng.choice("CM") if key in resting else "A"
        side, price, size = rng.choice("BA"), rng.randint(-3, 3), rng.randint(1, 4)
        if action == "C":
            side, price, had = resting.pop(key)
            size = min(size, had)
            if size < had:
                resting[key] = side, price, had - size
        else:
            resting[key] = side, price, size
        records.append(order(i // 50 + rng.randrange(2), action + side, number, price, size, publisher=publisher))
    send("o.dbn", dbn(1, MBO, records[:700]))
    said, events = send_more("o.dbn", dbn(3, MBO, records))
    assert "warning: this record" not in said and len(events) == len(records), said
    for publisher in (2, 3):
        wanted = [{}, {}]
        for (owner, _), (side, price, size) in resting.items():
            if owner == publisher:
                wanted[side == "A"][price] = wanted[side == "A"].get(price, 0) + size
        assert book(59, "--venue", str(publisher)) == wanted


def test_a_fill_is_no_trade_and_the_file_of_trades_has_the_same_ones():
    match = [order(1, "TB", 0, 11, 3, 0), order(1, "FA", 2, 11, 3, 0), order(1, "CA", 2, 11, 3)]
    send("o.dbn", dbn(3, MBO, OPENING + match))
    _, events = send_more("t.dbn", dbn(3, TRADES, [tick(NS + 10**9, 11 * 10**9)]))
    assert pick(events, "type") == [("orderbook",), ("trade",), ("orderbook",)]
    assert events[0]["timestamp"].startswith("2024-01-02T14:30:00")
    assert [book(0), book(1)] == [[{10: 5}, {11: 7}], [{10: 5}, {11: 4}]]


@pytest.mark.parametrize("fault", [
    order(1, "CB", 9, 10, 1), order(1, "CB", 1, 10, 6), order(1, "AB", 1, 10, 1), order(1, "NN", flags=GAP),
    order(1, "AB", 3, 9, 1, instrument=8), order(1, "AB", 0, 9, 1, TOP), order(1, "XB", 1, 10, 1)],
    ids=["unknown", "too much", "twice", "gap", "other instrument", "top", "unreadable"])
def test_a_broken_book_is_doubtful_until_it_is_cleared(fault):
    records = OPENING + [fault, order(2, "AB", 4, 8, 1), order(3, "RN"), order(3, "AB", 1, 7, 2)]
    said, _ = send("o.dbn", dbn(3, MBO, records, []), "--symbol", "AAA", "--skip-bad", is_refused=b"XB" in fault)
    assert "line 5: warning: this record contradicts" in said, said
    assert [book(1), book(2), book(3)] == ["doubtful", "doubtful", [{7: 2}, {}]]


def test_a_file_without_its_beginning_or_end_gives_no_book_until_the_whole_one_is_sent():
    records = OPENING + [order(1, "AB", 3, 10, 1), order(2, "CB", 1, 10, 5, 0), order(2, "AB", 4, 9, 1)]
    for part, warning in ((records[3:], "no clear or whole snapshot"), (records[:2], "ends within"),
                          (records[:-1], "ends within")):
        said, _ = send("part.dbn", dbn(3, MBO, part))
        assert warning in said and book(2) == "doubtful", said
        send_more("whole.dbn", dbn(3, MBO, records))
        assert book(2) == [{10: 1, 9: 1}, {11: 7}]


def test_an_old_snapshot_has_neither_a_clear_nor_an_end():
    send("o.dbn", dbn(1, MBO, [order(0, "AB", 1, 10, 5, SNAPSHOT), order(90, "AB", 1, 9, 5, SNAPSHOT),
                               order(91, "AA", 2, 11, 1)]))
    assert [book(0), book(91)] == [[{10: 5}, {}], [{9: 5}, {11: 1}]]


def test_a_best_level_replaces_its_side():
    send("o.dbn", dbn(3, MBO, [order(0, "AB", 0, 10, 5, TOP), order(1, "AA", 0, 11, 6, TOP | LAST),
                               order(2, "AB", 0, 9, 1, TOP), order(2, "AA", flags=TOP | LAST)]))
    assert [book(0), book(1), book(2)] == ["doubtful", [{10: 5}, {11: 6}], [{9: 1}, {}]]


DATABENTO = "ts_event,rtype,publisher_id,instrument_id,action,side,depth,price,size\n" + 2 * "{0},0,2,7,T,B,0,%s,1\n"
INDEX_BARS = "34200000,31000,31010,30990,31005,0\n34260000,31005.75,31020,31000,31015,0\n"


@pytest.mark.parametrize("name, text, form, sentence", [
    ("20240102_a_minute_trade.csv", INDEX_BARS, "quantconnect", "fits none of the formats"),
    ("20240102_a_minute_trade.csv", INDEX_BARS, "quantconnect-bars", 'line 2: open: "31005.75" has decimals'),
    ("20240102_a_minute_trade.csv", "34260,2,3,1,2,0\n", "quantconnect-bars", "no whole second"),
    ("index/usa/minute/a/20240102_a_minute_trade.csv", "60000,2,3,1,2,0\n", "quantconnect-bars", "its folder"),
    ("equity/usa/../../20240102_a_minute_trade.csv", INDEX_BARS, "quantconnect-bars", "has decimals"),
    ("d.csv", DATABENTO.format(NS) % ("5e-05", "6e-05"), "databento", "has an exponent"),
    ("equity/usa/tick/a/20240102_a_Trade_Tick.csv", "1,181.00,1,Q,0,0\n", "quantconnect", "has decimals"),
    ("20240102_a_Quote_Tick.csv", "1,0,0,4800.25,1,Q,0,0\n", "quantconnect", "has decimals"),
    ("A_2024-01-02_1_2_message_1.csv", "34200,4,7,3,585.33,1\n", "lobster", "has decimals"),
    ("d.csv", DATABENTO.format(NS) % (31, 31.5), "databento", "nearly 0"),
    ("d.csv", DATABENTO.format("2024-01-02T14:30:00Z") % (900000, 1000000), "databento", "different units")])
def test_no_row_of_a_file_in_another_unit_is_stored(name, text, form, sentence):
    said, events = send(name, text.encode(), "--format", form, is_refused=True)
    assert sentence in said and events == [], said


@pytest.mark.parametrize("folder", ["", "equity/usa/minute/a/"])
def test_a_fraction_of_a_small_unit_loads_only_from_the_vendors_folders(folder):
    said, events = send(folder + "20240102_a_minute_trade.csv", b"34200000,251200.5,300000,200000,250000,1\n",
                        "--format", "quantconnect-bars", is_refused=not folder)
    assert [e["close"] for e in events] == [25] * bool(folder) and ("equity/usa/*" in said) == (not folder), said


@pytest.mark.parametrize("written, order, day", [
    ("06/23/26", None, "2026-06-23"), ("6/23/99 9:30", None, "1999-06-23"), ("13-Mar-24", None, "2024-03-13"),
    ("13.03.24", "dmy", "2024-03-13"), ("24/03/13", "ymd", "2024-03-13"), ("24-Mar-13", "ymd", "2024-03-13"),
    ("3/4/24", "mdy", "2024-03-04"), ("13/03/24", None, None), ("09.30.15", None, None), ("Mar 13 10:00", None, None),
    ("13/03/2024", "ymd", None), ("06/23/62", None, None)])
def test_a_year_of_two_digits_is_read_unless_it_is_ambiguous(written, order, day):
    events = send("y.csv", f"Date,Symbol,Price,Size\n{written},A,2,1\n".encode(), "--time-zone", "UTC",
                  *["--date-order", order] * bool(order), is_refused=day is None)[1]
    assert [e["timestamp"][:10] for e in events] == [day] * bool(day)


def test_short_years_in_formats_in_file_names_and_at_the_front():
    weeks = "Date,Open,High,Low,Close,Adj Close,Volume\n06/16/25,2,3,1,2,2,5\n06/23/25,2,3,1,2,2,5\n"
    assert [e["lengthNs"] for e in send("w.csv", weeks.encode(), "--symbol", "A")[1]] == [7 * DAY] * 2
    assert "ymd" in send("y.csv", b"Date,Symbol,Price\n24-Mar-13,A,2\n24-Mar-14,A,2\n", is_refused=True)[0]
    with open(mapping := os.path.join(WORK, "expiry.yaml"), "w") as f:
        f.write('{input: csv, ids: content, file: "{symbol}-{date}*", fields: {type: {value: trade}, price: p,\n'
                ' symbol: $file.symbol, timestamp: {from: t, date: $file.date, zone: UTC}}}')
    event, = send("BTC-29MAR24-2024-01-02.csv", b"t,p\n10:00:00,2\n", "--format", mapping)[1]
    assert (event["symbol"], event["timestamp"][:10]) == ("BTC-29MAR24", "2024-01-02")


@pytest.mark.parametrize("last_column", ["Adj Close", "Note"])  # a built-in format, and a plain table
@pytest.mark.parametrize("days, options, stops", [((1, 8, 15, 22, 24), [], True), ((1, 8, 15, 22), [], False),
                                                  ((4, 5, 8, 9, 22), [], False), ((1, 4, 7, 10), [], True),
                                                  ((1, 8, 15, 22, 24), ["--bar-length", "1d"], False)])
def test_a_doubtful_guess_of_the_bar_length_stops(last_column, days, options, stops):
    text = f"Date,Open,High,Low,Close,{last_column},Volume\n" + "".join(f"2024-01-{d:02},2,3,1,2,2,5\n" for d in days)
    said, events = send("w.csv", text.encode(), "--symbol", "A", *options, is_refused=stops)
    assert len(events) == len(days) * (not stops) and said.count("further apart") == stops, said


@pytest.mark.parametrize("form, head, row, empty", [
    (None, "time,symbol,bid,bid_size,ask,ask_size\n", "170420580T,AAA,%s,%s,%s,%s", ("", "", "", "")),
    (None, "time,symbol,bid,bid_size,ask,ask_size\n", "170420580T,AAA,%s,%s,%s,%s", ("NaN", 0, "NaN", 0)),
    ("quantconnect-quotes", "", "3420T000,%s0000,%s,%s0000,%s,Q,0,0", (0, 0, 0, 0)),
    ("taq-quotes", "time|Symbol|Bid_Price|Bid_Size|Offer_Price|Offer_Size\n", "09300T|AAA|%s|%s|%s|%s", (0, 0, 0, 0)),
    ("alpaca", "", '{"S":"AAA","t":"2024-01-02 14:30:0TZ","bp":%s,"bs":%s,"ap":%s,"as":%s}', (0, 0, 0, 0)),
    ("polygon", "", '{"ev":"Q","sym":"AAA","t":170420580T,"bp":%s,"bs":%s,"ap":%s,"as":%s}', 4 * ("null",)),
    ("kraken", "", '{"feed":"ticker","product_id":"AAA","time":170420580T000,"bid":%s,"bid_size":%s,"ask":%s,'
     '"ask_size":%s}', 4 * ("null",)),
    ("deribit", "", '{"instrument_name":"AAA","timestamp":170420580T000,"best_bid_price":%s,"best_bid_amount":%s,'
     '"best_ask_price":%s,"best_ask_amount":%s}', ("null", 0, "null", 0))])
def test_a_quote_with_neither_side_clears_the_quote(form, head, row, empty):
    text = head + row.replace("T", "0") % (10, 1, 12, 1) + "\n" + row.replace("T", "2") % empty + "\n"
    send("20240102_aaa_Quote_Tick_20240102", text.encode(), *(["--format", form] if form else []))
    assert pick(ask("query", "--latest"), "type", "bidPrice", "askPrice") == [("quote", None, None)]
    assert pick(ask("query", "--bars", "1m", "--price", "mid"), "low", "close") == [(11, 11)]
    send_more("t.dbn", dbn(3, TRADES, [tick(NS + 10**9, 10**10), tick(NS + 3 * 10**9, 10**10)]))
    assert pick(ask("query", "--with-quote"), "bidPrice") == [(10,), (None,)]


@pytest.mark.parametrize("folder, price", [("crypto/a/tick", "51000"), ("mine", "51000.5")])
def test_a_refused_file_of_equities_goes_in_from_the_folder_that_is_advised(folder, price):
    name, row = "/20240102_a_Trade_Tick.csv", b"1,%s,1,Q,0,0\n" % price.encode()
    said, _ = send(folder + name, row, is_refused=True)
    assert "equity/usa/*" in said, said
    assert pick(send(folder + "/equity/usa/tick/a" + name, row)[1], "price") == [(float(price) / 10000,)]


@pytest.mark.parametrize("folder", ["index/of/my/data", "future/a/b/tick", "equity/usa/tick/a"])
def test_a_quote_of_lean_keeps_its_released_id_unless_it_had_a_cleared_side(folder):
    rows = ["0,0,0,0", "100000,1,0,0", "0,0,110000,1", "0,0,0,0", "120000,1,0,0", "0,0,130000,1"]
    text = "".join("%d,%s,Q,0,0\n" % row for row in enumerate(rows, 1))
    _, events = send(folder + "/20240102_a_Quote_Tick.csv", text.encode())
    assert [events[i]["id"] for i in (1, 2, 5)] == [
        "1ef45340bc11108dd24b0925", "28758eb11a570541f19d31ba", "907cc4b5eb6bb13aa2fed8d2"]
    assert pick(events, "bidPrice", "askPrice")[4] == (12, None)


def test_a_row_of_two_lines_may_fit_a_case_that_refuses_and_has_no_fields(tmp_path):
    mapping = tmp_path / "m.yaml"
    mapping.write_text("input: csv\ncases:\n  - {when: {kind: x}, refuse: not mine}\n"
                       "  - fields: {type: {value: trade}, price: price, size: price}\n")
    (tmp_path / "a.csv").write_text('kind,price,note\nx,1,"a\nb"\n')
    assert "not mine" in sluice("format", "test", str(mapping), str(tmp_path / "a.csv"), is_refused=True).stderr


def test_a_body_has_no_more_books_than_it_may_have_events():
    body = "ts_recv,ts_event,rtype,publisher_id,instrument_id,action,side,price,size,order_id,flags\n"
    body += "".join(f"{NS},{NS},160,2,{i},F,N,,0,0,{LAST}\n" for i in range(1500))  # a fill gives no event
    c = http.client.HTTPConnection(node.keys["http.listen"], timeout=WAIT_S)
    c.request("POST", "/ingest?format=databento&source=body", body)
    assert c.getresponse().status == 413
    c.close()
