"""test_python.py - the parts of the Python package that need only the standard library, against real nodes.

tests/ecosystem/test_wheel.py installs the wheel, and tests DataFrames, queries and a failover.
"""
import asyncio
import contextlib
import itertools
import json
import os
import pathlib
import pty
import random
import re
import signal
import socket
import subprocess
import sys
import threading
import time
import urllib.parse
from datetime import datetime, timedelta, timezone
from decimal import Decimal

import pytest

import sluice
from sluice_cluster import Cluster, Pki
from sluice_node import ROOT, WAIT_S, WORK, Node, at_end, ev, free_port, wait_until, wire
from token_issuer import AUDIENCE, ISSUER, Key, key_set

NOW = time.time_ns() - 10 ** 9
PACKAGE = os.path.join(ROOT, "userspace", "python")


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node, client
    node = Node("python", log__segment_bytes="1MiB")
    node.start()
    node.set("type.news", "64")
    client = connect(node)


def connect(*nodes, **options):
    made = sluice.Client(["127.0.0.1:%d" % n.port for n in nodes], **options)
    at_end(made.close)
    return made


def impatient(*nodes, timeout):
    """It has reached a node, so it tries again if the machine pauses."""
    made = connect(*nodes)
    made.send([])
    made._cluster.timeout = timeout
    return made


def trades(n, first=0):
    return [{"id": i, "time": NOW + i, "symbol": "AAPL", "price": 187.5, "size": 100} for i in range(first, first + n)]


def stored(source, of=None):
    return list((of or client).subscribe(where={"source": [source]}, start="first", end="now"))


def ids(events, n=None):
    return [int(e.id) for e in itertools.islice(events, n)]


def test_members():
    """every member arrives as the node's own JSON shows it, comes back equal, and is a duplicate when sent again"""
    events = [sluice.Event(time_ns=NOW + i, source="all", symbol="ÄPL", **members) for i, members in enumerate([
        dict(type="trade", id="T", price=Decimal("-0.000000000000000125"), size=Decimal("9223372036854775806"),
             venue="XNAS", conditions="@ FT", sequence=2 ** 64 - 1, trade_id="5", aggressor="sell", currency="USD",
             venue_timestamp_ns=NOW - 1, attributes={"desk": "zürich", "empty": ""},
             traceparent="00-" + "ab" * 16 + "-" + "cd" * 8 + "-01", extra={"fee": Decimal("1.25e-30"), "a": [None]}),
        dict(type="quote", id="hex:00ff", ask_price=Decimal("187.51"), ask_size=Decimal("0.5"), ask_venue="BATS"),
        dict(type="orderbook", id="B", bids=[sluice.Level(Decimal("187.4"), Decimal(100), 4),
                                             sluice.Level(Decimal("187.39"), Decimal(0))], asks=[], is_snapshot=False),
        dict(type="news", id="N", schema="news.v1", body=b"\xff\x00"),
        dict(type="heartbeat", id="H", extra={"n": 17}, extra_is_whole=True, envelope={"source": "app"})])]
    assert client.send(events) == sluice.SendResult(accepted=5)
    back = stored("all")
    for sent, got, line in zip(events, back, node.cli("query", "--source", "all", "--json").stdout.splitlines(),
                               strict=True):
        assert got.to_dict().items() >= sent.to_dict().items()
        shown = {re.sub("[A-Z]", lambda m: "_" + m[0].lower(), name): value
                 for name, value in json.loads(line, parse_float=Decimal).items()}
        for name in shown.keys() - {"timestamp", "venue_timestamp", "receive_time", "record_time", "latency_ms", "risk",
                                    "bids", "asks", "body_base64"}:
            assert getattr(got, name) == shown[name], name
        assert client.send(json.loads(line, parse_float=Decimal)).duplicates == 1
    assert client.send(back) == sluice.SendResult(duplicates=5)
    assert back[0].time == datetime.fromtimestamp(NOW // 10 ** 9, timezone.utc) + timedelta(0, 0, NOW // 1000 % 10 ** 6)


def test_definitions():
    """the package's numbers are those of the .proto files, and its version is Sluice's"""
    from sluice import _event, _send
    for name, detail in {**_event.DETAILS, "custom": _event.CUSTOM}.items():
        field = ev.Event.DESCRIPTOR.fields_by_name[name]
        assert field.number == detail.field and (name == "custom" or ev.EventType.Value(name.upper()) == detail.type)
        assert {f.number: f.name for f in field.message_type.fields} == dict(enumerate(detail.names, 1))
    assert all(wire.Reason.Name(number) == name for number, (name, _) in _send.REASONS.items())
    assert '"%s"' % sluice.__version__ in pathlib.Path(ROOT, "userspace/client/sluice.h").read_text()


def test_other_data_is_no_cancel():
    """earlier releases stored any data in the fields 12 and 13 of a trade"""
    from sluice import _event
    for data, cancels in ((b"\x62\x01X", "X"), (b"\x60\x07", None), (b"\x62\x01\xff", None),
                          (b"\x62\x01X\x6a\x01Y", None), (b"\x62\x41" + b"X" * 65, None)):
        out = {}
        _event.read_detail(data, _event.DETAILS["trade"], out)
        assert (out.get("cancels"), out.get("corrects"), "price" in out) == (cancels, None, cancels is None)


def test_floats():
    """a float is the decimal of at most 15 digits that is nearest to it"""
    meant = [Decimal(random.randrange(1, 10 ** random.randint(1, 15))).scaleb(-random.randint(0, 18))
             for _ in range(500)] + [Decimal("999.999999999999"), Decimal("0.001"), Decimal("1e18")]
    prices = [float(price) for price in meant] + [0.1 + 0.2, 0.00041299999999999996, -1 / 3]
    client.send([trade | {"price": price} for trade, price in zip(trades(600), prices)], source="floats")
    assert [e.price for e in stored("floats")] == meant + [Decimal("0.3"), Decimal("0.000413"),
                                                           Decimal("-0.333333333333333")]


def test_times():
    """each way to write a time gives the same nanosecond"""
    clock = datetime(2013, 10, 8, 9, 30, 0, 123456)
    times = ["2013-10-08T13:30:00.123456Z", "2013-10-08 09:30:00.123456000-04:00", "2013-10-08 09:30:00.123456", clock,
             clock.replace(hour=15, tzinfo=timezone(timedelta(hours=2))), 1381239000123456000]
    client.send([trade | {"time": t} for trade, t in zip(trades(6), times)], source="times", history=True,
                time_zone="America/New_York")
    assert [e.time_ns for e in stored("times")] == [1381239000123456000] * 6
    for zone in "-04:00", "-0400", "EST5EDT,M3.2.0,M11.1.0":
        assert client.send(trades(1)[0] | {"time": clock}, source="times", history=True, time_zone=zone).duplicates == 1
    both = trades(1)[0] | {"time": clock, "time_ns": 1381239000123456999}
    with pytest.raises(sluice.RefusedError, match="1 rows were refused\n.* time and time_ns differ"):
        client.send(both, source="both", history=True, time_zone="UTC")
    client.send(both, source="both", history=True, time_zone="America/New_York")
    assert stored("both")[0].time_ns == both["time_ns"]
    for twice_or_never in "2013-11-03 01:30", "2013-03-10 02:30":
        with pytest.raises(sluice.RefusedError, match="clocks change"):
            client.send(trades(1)[0] | {"time": twice_or_never}, source="times", time_zone="America/New_York")


def test_refusals():
    """an invalid row stops a list; with check=False the good rows are stored, and each other one has its reason"""
    bad = [({"price": float("nan")}, "price is missing or NaN"), ({"price": float("inf")}, "price: inf is out of"),
           ({"price": 1e-30}, "would become 0"), ({"price": Decimal("1e-19")}, "out of range"),
           ({"price": "1.0000000000000000001"}, "more than 18 decimals"), ({"price": 2 ** 63 - 1}, "too many digits"),
           ({"price": "abc"}, "no number"), ({"price": True}, "no number"), ({"size": -1}, "negative"),
           ({"size": None}, "size is missing"), ({"time": None}, "time is missing"), ({"sequence": 1.5}, "whole"),
           ({"time": datetime.now()}, "no time zone"), ({"time": NOW // 10 ** 6}, "nanoseconds"),
           ({"time": time.time()}, "nanoseconds"), ({"symbol": "\udcff"}, "symbol: "), ({"prize": 1}, "unknown col"),
           ({"bid_size": 1}, "a trade has no bid_size"), ({"type": "trad"}, "not known"), ({"aggressor": "x"}, "buy"),
           ({"type": "quote", "price": None, "size": None, "ask_price": 1, "bid_size": 1}, "bid_price is missing"),
           ({"time": NOW - 10 ** 17}, "TIMESTAMP_PAST"), ({"time": NOW + 10 ** 15}, "TIMESTAMP_FUTURE"),
           ({"symbol": "x" * 999}, "DECODE_BOUNDS"), ({"symbol": "x" * 99999}, "DECODE_BOUNDS"),
           ({"symbol": None}, "symbol is missing: give symbol="), ({"region": "EU"}, "unknown columns: region"),
           ({"id": 0, "size": 7}, "ID_CONFLICT")]
    rows = trades(3000)
    for i, (change, _) in enumerate(bad):
        rows[100 * i + 1] |= change
    for send in client.send, lambda *data, **options: asyncio.run(client.send_async(*data, **options)):
        with pytest.raises(sluice.RefusedError, match="1 of 20,001 .*none was sent.*\n.*row 20000: price is missing"):
            send(trades(20000) + [rows[1]], source="bad", type="trade")
    assert stored("bad") == []
    with pytest.raises(sluice.RefusedError, match="row 1: price is missing(.|\n)*history=True") as raised:
        client.send(iter(rows), source="bad", type="trade")
    result = raised.value.result
    assert client.send(rows, source="bad", type="trade", check=False).duplicates == result.accepted
    assert (result.accepted, result.refused, len(stored("bad"))) == (3000 - len(bad), len(bad), 3000 - len(bad))
    for i, (refusal, (_, words)) in enumerate(zip(result.refusals, bad, strict=True)):
        assert refusal.row == 100 * i + 1 and words in refusal.message + refusal.reason
    assert client.send(rows[1], source="bad", check=False).refused == 1
    with pytest.raises(sluice.DataError, match="row 1 is neither"):
        client.send([rows[0], (1, 2)], source="bad")


MINUTES = [NOW - NOW % (60 * 10 ** 9) - i * 60 * 10 ** 9 for i in range(6)]
QUOTES = [{"time": t, "bid_price": 11, "bid_size": 1, "ask_price": 10, "ask_size": 1} for t in MINUTES]
BARS = [{"time": t, "open": 2, "high": 3, "low": 1, "close": 2, "length_ns": 60 * 10 ** 9} for t in MINUTES]
TRADE = {"time": NOW, "price": 1, "size": 1}


def changed(rows, **cells):
    return [row | cells for row in rows]


@pytest.mark.parametrize("call", ["send", "send_async"])
@pytest.mark.parametrize("rows, options, words, similar", [
    (QUOTES, {}, "bid is always above the ask, as 11 and 10", QUOTES * 900 + changed(QUOTES[:1], ask_price=12)),
    ([row | {"time": row["time"] - 10 ** 6} for row in BARS], {}, "ends of the bars", BARS),
    ([TRADE] * 5000 + BARS + changed(BARS[:1], open=3), {}, "rows 5000 and 5006", BARS + BARS[:1]),
    ([TRADE | {"time": "2024-01-08 09:30"}] * 5000 + [TRADE | {"time": "2024-07-08 09:30"}], {"time_zone": "EST"},
     '2024-07-08 09:30:00 is in summer.*America/New_York.*"-05:00"', [TRADE | {"time": "2024-01-08 09:30"}]),
    ([TRADE] * 20000 + [TRADE | {"id": "1.2E+11"}], {}, "rounded by a spreadsheet", [TRADE | {"id": "12E11"}]),
    ([TRADE | {"time": "2024-01-08T00:00Z", "TIME_M": "9:30"}], {}, "at midnight", [TRADE | {"TIME_M": "9:30"}]),
    ([TRADE, TRADE | {"Action": "Dividend"}], {}, "Action is 'Dividend'", [TRADE | {"Action": "Buy"}]),
    ([TRADE | {"Strike": 50}, TRADE | {"Strike": 55}], {}, "several instruments", [TRADE | {"Strike": 50}] * 2)])
def test_doubts(call, rows, options, words, similar):
    """a doubt stops a list before its first row is stored, and similar rows without the fault go in"""
    source = "doubt-%d" % time.monotonic_ns()

    def send(data):
        result = getattr(client, call)(data, source=source, symbol="A", history=True, other_columns="skip", **options)
        return asyncio.run(result) if call == "send_async" else result

    with pytest.raises(sluice.DataError, match=words):
        send(rows)
    assert stored(source) == []
    assert send(similar).accepted == len(similar)


def test_doubtful_arguments():
    """a zone whose sign misleads is refused, as is a skipped size, and rename confirms a reading"""
    with pytest.raises(sluice.RequestError, match=r"\+03:00 .* -03:00"):
        client.send(TRADE, source="arguments", symbol="A", time_zone="Etc/GMT+3")
    with pytest.raises(sluice.RefusedError, match="'vol' seems to be the volume"):
        client.send(changed(BARS, vol=5), source="arguments", symbol="A", other_columns="skip")
    assert stored("arguments") == []
    assert client.send(QUOTES, source="arguments", symbol="A", rename={"bid_price": "bid_price"}).accepted == 6


def test_placeholders():
    """rows of placeholders are skipped and counted, and a spreadsheet's symbols are read"""
    rows = [TRADE | {"price": 0, "size": 0}, BARS[0] | {"open": 0, "high": 0, "low": 0, "volume": 0},
            QUOTES[0] | {"bid_price": -1, "bid_size": 0, "ask_price": -1.0, "ask_size": 0},
            QUOTES[0] | {"bid_price": -1, "bid_size": 0, "symbol": '="000001"'},
            QUOTES[0] | {"bid_price": -1, "symbol": "'600000"}, TRADE | {"price": 0, "symbol": "7203.0"}]
    assert client.send(rows, source="placeholders", symbol="A") == sluice.SendResult(accepted=3, skipped=3)
    assert [(e.symbol, e.bid_price, e.price) for e in stored("placeholders")] == [
        ("000001", None, None), ("600000", -1, None), ("7203", None, 0)]


def test_rows_without_ids():
    """equal rows of one call are different events, and a second call finds them all, unless ids are random"""
    rows = [{"time": NOW, "symbol": "A", "price": price, "size": 1} for price in (1.5, 1.5, 2, 1.5)]
    assert client.send(rows, source="nameless") == sluice.SendResult(accepted=4)
    respelled = [{"Size": "1.0", "timestamp": NOW, "symbol": "A", "price": Decimal(row["price"])} for row in rows[::-1]]
    assert client.send(respelled, source="nameless") == sluice.SendResult(duplicates=4)
    assert [client.send(rows, source="nameless", ids="random").accepted for _ in range(2)] == [4, 4]


def test_own_columns():
    """a user's `region` or `session` is kept like any other column, and does not give a row a second id"""
    row = {"time": NOW, "symbol": "A", "price": 1, "size": 1}
    own = {"region": "EU", "Session": "day", "node": "a", "risk": "low", "receive_time": "noon", "latency_ms": "3"}
    client.send(row | own, source="own-columns", other_columns="keep")
    assert stored("own-columns")[0].attributes == own
    client.send(row, source="dropped")  # as release 0.3 has stored it
    assert client.send(row | own, source="dropped", other_columns="keep", check=False).refusals[0][1] == "ID_CONFLICT"


def test_no_symbol():
    """each advice for a trade without a symbol works"""
    row = {"time": NOW, "ticker": "A", "price": 1, "size": 1}
    with pytest.raises(sluice.RefusedError, match='symbol="NAME" or rename=.* or symbol=""'):
        client.send(row, source="symbols", other_columns="skip")
    for advice in {"symbol": "B"}, {"rename": {"ticker": "symbol"}}, {"symbol": ""}:
        client.send(row, source="symbols", other_columns="skip", **advice)
    assert [e.symbol for e in stored("symbols")] == ["B", "A", None]
    assert client.send(stored("symbols")).duplicates == 3


def test_quiet_iterator():
    """events are stored while their iterator waits, which stays on the caller's thread and may reuse its dict"""
    def feed(row):
        for burst in 0, 3:
            for trade in trades(3, burst):
                assert threading.current_thread() is threading.main_thread()
                row.update(trade)
                yield row
            wait_until(lambda: ids(stored("quiet")) == list(range(burst + 3)), "the burst is stored")
    assert client.send(feed({}), source="quiet") == sluice.SendResult(accepted=6)


@pytest.mark.parametrize("error", [KeyboardInterrupt, ZeroDivisionError])
def test_iterator_that_raises(error, caplog):
    """all that it has given is stored, and refusals are logged"""
    def feed():
        yield from trades(5) + [{"price": 1}]
        raise error
    with pytest.raises(error):
        client.send(feed(), source=error.__name__)
    assert ids(stored(error.__name__)) == list(range(5)) and "1 rows were refused, such as row 5" in caplog.text


def test_interrupt_between_iterator_and_node(caplog):
    """Ctrl-C does not lose the event that is being encoded, and is logged if the cluster does not take the rest"""
    class Interrupting(dict):
        def values(self):
            if interrupts:
                signal.raise_signal(interrupts.pop())
            return super().values()
    interrupts = [signal.SIGINT]
    with pytest.raises(KeyboardInterrupt):
        client.send(iter(trades(2) + [Interrupting(trades(1, 2)[0])] + trades(1, 3)), source="interrupted")
    assert ids(stored("interrupted")) == [0, 1, 2] and not caplog.text
    interrupts, hasty = [signal.SIGINT], impatient(node, timeout=0.3)
    node.cli("cluster", "pause")
    with pytest.raises(KeyboardInterrupt):
        hasty.send(iter([Interrupting(trades(1, 3)[0])]), source="interrupted")
    wait_until(lambda: "sluice-send" not in [t.name for t in threading.enumerate()], "the thread has ended")
    node.cli("cluster", "resume")
    assert "later ones may not be stored" in caplog.text


def test_acknowledgements():
    """a new run begins with the event at which the last one left its loop"""
    client.send(trades(10), source="named")
    wanted = dict(name="prices", where={"source": ["named"]}, start="first")
    with pytest.raises(ZeroDivisionError):
        for event in client.subscribe(**wanted):
            1 / (int(event.id) - 4)
    subscription, seen = client.subscribe(**wanted), []
    for event in subscription:
        seen.append(int(event.id))
        if len(seen) == 1:
            with pytest.raises(sluice.InUseError, match="prices is in use"):
                next(iter(impatient(node, timeout=0.3).subscribe(**wanted)))
        if len(seen) == 3:
            subscription.close()
    assert seen == [4, 5, 6]

    async def until(last):
        async for event in client.subscribe(**wanted, end="now"):
            seen.append(int(event.id))
            if seen[-1] == last:
                break
    asyncio.run(until(8))
    asyncio.run(until(None))
    assert seen[3:] == [7, 8, 8, 9]
    wait_until(lambda: node.json("subscription", "list")[0]["lagEvents"] == 0, "all is acknowledged")


def test_shares():
    """each symbol goes to exactly one share, also with a name, and times and members are written as for queries"""
    client.send([{"id": i, "time": NOW, "symbol": "S%d" % (i % 20), "bid_price": i + 1} for i in range(60)],
                source="shared")
    wanted = dict(where={"source": ["shared"]}, start="first", end="now", shares=3)
    for name in None, "share":
        parts = [ids(client.subscribe(name and name + str(n), share=n, **wanted)) for n in range(3)]
        assert all(parts) and sorted(sum(parts, [])) == list(range(60))
        assert sum(len({i % 20 for i in part}) for part in parts) == 20
    with pytest.raises(sluice.RequestError, match="share"):
        list(client.subscribe(share=3, **wanted))
    for start in "yesterday", "yesterday 9:30", "1h30m ago", "2 days ago":
        assert ids(client.subscribe(where={"source": ["shared"], "bid_price": [8]}, start=start, end="now",
                                    time_zone="UTC")) == [7]
    assert ids(client.subscribe(start="0s ago", end="now")) == []
    with pytest.raises(sluice.RequestError, match="no time"):
        client.subscribe(start="2 ms ago")


def test_end_before_the_first_record():
    """the node's last frame then has no position, and each kind of loop ends without an event"""
    async def in_task(subscription):
        return [event async for event in subscription]

    client.send(trades(1), source="later")
    for name in None, "ended":
        early = dict(name=name, start="3 days ago", end="2 days ago")
        assert list(client.subscribe(**early)) == []
        assert list(client.subscribe(**early).batches()) == []
        assert asyncio.run(in_task(client.subscribe(**early))) == []
    assert ids(client.subscribe("ended", where={"source": ["later"]}, start="first", end="now")) == [0]


def test_json_web_tokens():
    """a loop goes on with the next token when one expires, and no error shows a token"""
    key, keys = Key("k"), pathlib.Path(WORK, "keys.json")
    keys.write_text(key_set(key))
    with Node("jwt", auth__jwt__keys=keys, auth__jwt__issuer='"%s"' % ISSUER, auth__jwt__audiences="[%s]" % AUDIENCE,
              auth__jwt__leeway_s=0) as guarded:
        writer, issued = connect(guarded, token=key.token), []

        def renew():
            issued.append(key.token(role="reader", seconds=300 if issued else 2))
            if len(issued) == 2:
                writer.send(trades(1, 1), source="jwt")
            return issued[-1]
        writer.send(trades(1), source="jwt")
        assert ids(connect(guarded, token=renew).subscribe(start="first"), 2) == [0, 1]
        secret = key.token(seconds=-5)
        for wrong in ({"token": secret}, {"token": Key("k").token()}, {"token": key.token(role="reader")},
                      {"token": secret.encode()}, {"token": secret + "\nx"}, {"token_file": secret[:200]}):
            with pytest.raises(sluice.AccessError) as raised:
                connect(guarded, **wrong).send(trades(1), source="jwt")
            assert secret[:20] not in str(raised.value)


def test_arguments():
    """options of a query become the parameters that they stand for, or an error"""
    def asked(answer):
        return dict(urllib.parse.parse_qsl(answer._target.partition("?")[2]))
    table, many = pathlib.Path(WORK, "table.yaml"), ["S%d" % i for i in range(3000)]
    table.write_text("extends: cta\n")
    for given in table, str(table), "extends: cta\n", {"extends": "cta"}:
        assert asked(client.bars(conditions=given))["conditions"] in ("extends: cta\n", '{"extends":"cta"}')
    assert [asked(client.latest(as_of=point))["as-of"] for point in (1709649000123, 42, 10 ** 12)] == [
        "2024-03-05T14:30:00.123000000Z", "42", "1000000000000"]
    listed = client.latest([*many, 'A"B', "C,D"])
    assert (asked(listed)["symbol"], asked(listed)["symbols-file"]) == ('A"B', "body")
    assert listed._body.decode().splitlines() == ['"%s"' % symbol for symbol in (*many, "C,D")]
    assert [asked(client.book("A", **how)).get("barrier") for how in ({}, {"max_lag_s": 1}, {"barrier": False})] == [
        "true", None, None]
    for wrong, words in (({"limit": 0}, "at least 1"), ({"format": "csv"}, "to_pandas"),
                         ({"where": {"symbol": many}}, "too long"), ({"where": "nowhere.json"}, "cannot read")):
        with pytest.raises(sluice.RequestError, match=words):
            client.query(**wrong)


def test_second_pass(monkeypatch):
    """after a failover, data that cannot be read again is an error, and not a result without rows"""
    from sluice._send import Sender
    take, rows = Sender.take, iter(trades(2))

    def take_and_fail_over(sender, fields):
        take(sender, fields)
        sender.epoch += 1
    monkeypatch.setattr(Sender, "take", take_and_fail_over)
    with pytest.raises(sluice.RollbackError):
        client.send(type("Once", (), {"__iter__": lambda _: rows})(), source="once")


@pytest.mark.parametrize("is_async", [False, True])
@pytest.mark.parametrize("has_other_call", [False, True])
def test_second_pass_closes_its_gap(is_async, has_other_call, tmp_path):
    """rows that a restore removes during a call are sent again, so only those of another call leave a gap"""
    lost = Node("lost-%d%d" % (is_async, has_other_call))
    restored = Node("restored-%d%d" % (is_async, has_other_call), port=lost.port)
    with contextlib.ExitStack() as nodes, connect(lost) as sender:
        class Rows:
            is_first_pass = True

            def __iter__(self):
                yield from trades(256, 1)  # after so many, send_async lets its thread start
                if self.is_first_pass:
                    self.is_first_pass = False
                    wait_until(lambda: sender._pool.run().stored > 1, "the rows have a receipt")
                    if has_other_call:
                        sender.send(trades(1), source="other")
                    nodes.close()
                    lost.cli("restore", "--from", str(tmp_path / "backup"), "--to", restored.data)
                    nodes.enter_context(restored)
                yield from trades(1, 257)

        nodes.enter_context(lost)
        sender.send(trades(1), source="feed")
        lost.cli("backup", str(tmp_path / "backup"))
        if is_async:
            asyncio.run(sender.send_async(Rows(), source="feed"))
        else:
            sender.send(Rows(), source="feed")
        assert len(stored("feed", sender)) == 258
        totals = restored.json("gaps", code=None)["totals"]
        assert (totals["awaited"] + totals["missing"] > 0) == has_other_call


def test_reversed_rows_are_resent_oldest_first(monkeypatch):
    from sluice._send import Sender
    take = Sender.take

    def lose_all_once(sender, fields):
        monkeypatch.setattr(Sender, "take", take)
        sender.lose_connection("a test")
        sender.pause()
        firsts = [batch.rows[0] for batch in sender.waiting]
        assert len(firsts) > 1 and firsts == sorted(firsts, reverse=True)
    monkeypatch.setattr(Sender, "take", lose_all_once)
    rows = [row | {"time": NOW + n // 2} for n, row in enumerate(trades(3000))]
    client.send(rows[::-1], source="reversed")
    assert Sender.take is take and ids(stored("reversed")) == list(range(3000))


def test_cancel():
    """a task that waits for events leaves the event loop free, and can be cancelled without losing one"""
    async def run():
        subscription, got = client.subscribe(where={"source": ["async"]}, start="first"), asyncio.Queue()

        async def follow():
            async for event in subscription:
                got.put_nowait(int(event.id))
        for i in range(2):
            task = asyncio.create_task(follow())
            await asyncio.to_thread(client.send, trades(1, i), source="async")
            assert await asyncio.wait_for(got.get(), WAIT_S) == i
            task.cancel()
            with pytest.raises(asyncio.CancelledError):
                await task
    asyncio.run(run())


def test_killed_leader():
    """a sender and a reader go on at another node, and each event is stored and read once"""
    cluster = Cluster("three", tls=False)
    cluster.start()
    cluster.init()
    leader = cluster.leader()
    nodes = [leader] + [n for n in cluster if n is not leader]

    def rows():
        for i in range(6000):
            if i == 5000:
                leader.kill()
            yield {"time": NOW + i // 2, "symbol": "A", "price": 1, "size": 1}
    follower = connect(nodes[1])
    for i in range(10):
        follower.send(trades(1, i), source="own")
        assert len(stored("own", follower)) == i + 1
    connect(*nodes).send(trades(1), source="first")
    events = iter(connect(*nodes).subscribe("follower", {"source": [{"anything-but": "own"}]}, start="first"))
    assert next(events).source == "first"
    result = connect(*nodes, retry=float("inf")).send(rows(), source="nameless")
    assert (result.accepted + result.duplicates, result.refused) == (6000, 0)
    connect(*nodes).send(trades(1), source="last")
    got = list(itertools.takewhile(lambda event: event.source != "last", events))
    assert sorted(e.time_ns - NOW for e in got) == [i // 2 for i in range(6000)]
    events.close()
    cluster.stop()


def test_silent_node():
    """a node that hangs is left after `timeout`, and batches that are too large for a node are divided"""
    with Node("hangs") as hangs, Node("small", pipeline__block_bytes_max="72KiB") as small:
        both = impatient(hangs, small, timeout=1)
        hangs.pause()
        assert both.send(trades(3000), source="s").refused == 0
        assert sorted(ids(stored("s", connect(small)))) == list(range(3000))
        hangs.resume()


def resolve_to(monkeypatch, *ips):
    """Gives these addresses to every other host."""
    real = socket.getaddrinfo
    monkeypatch.setattr(socket, "getaddrinfo", lambda host, *more, **named: [
        found for ip in ([host] if host in ips else ips) for found in real(ip, *more, **named)])


def test_silent_address_of_a_name(monkeypatch):
    resolve_to(monkeypatch, "127.0.0.2", "127.0.0.1")
    with socket.create_server(("127.0.0.2", node.port)):
        assert sluice.Client(f"several.test:{node.port}", timeout=3).send(trades(1), source="several").refused == 0


def test_refusing_address_of_a_name(monkeypatch):
    def attempt(server):
        if server.ip == "127.0.0.2":
            raise sluice.AccessError("it has old tokens")
        return server.ip

    resolve_to(monkeypatch, "127.0.0.2", "127.0.0.1")
    port = sluice._network.Port([sluice._network.Address("several.test", 1, False)], "")
    assert port.first(attempt) == "127.0.0.1"


def test_tls_and_tokens():
    """each wrong credential has an error that names it"""
    pki, tokens = Pki("pki"), pathlib.Path(WORK, "tokens")
    tokens.write_text("0123456789abcdef\n")
    admin, token = pki.client("admin", "ann"), {"token_file": tokens}
    with Node("tls", ingest__tcp__tls="true", ingest__tcp__tokens_file=tokens,
              **{"tls__" + k: v for k, v in pki.node(1, "node1.example.org").items()}) as secure:
        assert connect(secure, **admin, **token).send(trades(3000), source="tls").accepted == 3000
        assert ids(stored("tls", connect(secure, **admin, **token))) == list(range(3000))
        for options, error, words in (
                (admin | {"token": "wrong"}, sluice.AccessError, "token"), (token, sluice.TLSError, "TLS"),
                (pki.client("reader", "bob") | token, sluice.AccessError, "send"),
                (admin | {"token_file": "/nowhere"}, sluice.AccessError, "No such file"),
                (admin | {"ca": Pki("other").files("")["ca"]}, sluice.TLSError, "verify failed"),
                ({"ca": admin["ca"]} | token, sluice.TLSError, "cert= and key="),
                (admin | {"key": "/nowhere"}, sluice.TLSError, "nowhere")):
            with pytest.raises(error, match=words):
                connect(secure, **options).send(trades(1), source="tls")


def test_clear_text(monkeypatch):
    """a token does not leave the machine without TLS, unless the user allows it"""
    real = socket.create_connection
    resolve_to(monkeypatch, "127.0.0.1")
    monkeypatch.setattr(socket, "create_connection", lambda _, timeout: real(("127.0.0.1", node.port), timeout))
    with pytest.raises(sluice.AccessError, match="clear text"):
        sluice.Client("node1.example.org", token="secret").send([])
    with sluice.Client("node1.example.org", token="secret", insecure=True) as allowed:
        assert allowed.send(trades(1), source="clear").accepted == 1


def test_no_answer():
    """a wrong address fails at once, and a cluster that takes nothing after `retry`"""
    with pytest.raises(sluice.UnavailableError, match="no node answers.*refused"):
        sluice.Client("127.0.0.1:%d" % free_port()).send([])
    with socket.create_server(("127.0.0.1", 0)) as silent, pytest.raises(sluice.UnavailableError, match="no answer"):
        sluice.Client("127.0.0.1:%d" % silent.getsockname()[1], timeout=0.05).send([])
    with pytest.raises(sluice.RequestError, match="HOST:PORT"):
        sluice.Client("http://127.0.0.1:%d" % free_port()).send([])
    with pytest.raises(sluice.RequestError, match="pattern"):
        list(client.subscribe(where={"symbol": "AAPL"}))
    node.cli("cluster", "pause")
    with pytest.raises(sluice.UnavailableError, match="paused.* 0 rows are done"):
        connect(node, retry=0.05).send(trades(1), source="paused")
    node.cli("cluster", "resume")


def test_progress_and_interrupt():
    """a terminal shows why the work stands still, a pipe shows nothing, and Ctrl-C ends both"""
    node.cli("cluster", "pause")
    program = "import sluice; sluice.Client('127.0.0.1:%d', retry=60).send(%r, source='x')" % (node.port, trades(2))
    screen, terminal = pty.openpty()
    piped, shown = (subprocess.Popen([sys.executable, "-SBc", program], cwd=PACKAGE, stderr=to)
                    for to in (subprocess.PIPE, terminal))
    os.close(terminal)
    text = b""
    while text.count(b"waiting: an operator has paused") < 3:
        text += os.read(screen, 999)
    assert text.startswith(b"\rsent 0 of 2 rows in ")
    for process in piped, shown:
        process.send_signal(signal.SIGINT)
        assert process.wait(WAIT_S) == -signal.SIGINT
    assert piped.communicate()[1].startswith(b"Traceback")
    os.close(screen)
    node.cli("cluster", "resume")


def test_imports():
    """a missing library is named with the command that installs it, and protoc's sluice.v1 stays visible"""
    pathlib.Path(WORK, "own/sluice/v1").mkdir(parents=True)
    pathlib.Path(WORK, "own/sluice/v1/wire_pb2.py").touch()
    done = subprocess.run([sys.executable, "-SBc", "from sluice.v1 import wire_pb2; import sluice; "
                           "sluice.Client().query().to_pandas()"], cwd=os.path.join(WORK, "own"),
                          env={"PYTHONPATH": PACKAGE}, capture_output=True, text=True, check=False)
    assert done.stderr.endswith("to_pandas() needs pyarrow, pandas: pip install pyarrow pandas\n")


def test_restart_and_retention():
    """a loop outlives a restart of its node, and raises if retention has removed events that it wanted"""
    client.send(trades(2), source="kept")
    subscription = client.subscribe(where={"source": ["kept"]}, start="first")
    events = iter(subscription)
    assert ids(events, 2) == [0, 1]
    node.stop()
    restart = threading.Thread(target=node.start)
    restart.start()
    client.send(trades(1, 2), source="kept")
    restart.join()
    assert ids(events, 1) == [2]
    events.close()
    for first in 3, 4:
        client.send(trades(1, first), source="kept")
    node.cli("log", "prune", "--before", stored("kept")[-1].ingestion_id.split("-")[1], "--yes")
    without_epoch = client.subscribe(after=subscription.position)
    with pytest.raises(sluice.RetentionError) as raised:
        ids(without_epoch, 1)
    assert (without_epoch.position, without_epoch.epoch) == (raised.value.position, 1)  # the node's epoch
    with pytest.raises(sluice.RetentionError) as raised:
        ids(subscription, 1)
    assert subscription.position == raised.value.position and ids(subscription, 1) == [4]
