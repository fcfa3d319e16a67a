"""test_downloads.py - files of bars and trades as people download them are stored with the right values, and those that
release 0.3 has loaded are not stored again. The ids in this file are those that release 0.3 gives."""
import decimal
import itertools
import json
import os
import re
import shutil
import subprocess

import pytest

from sluice_node import BIN, WAIT_S, WORK, Node

D = decimal.Decimal
MS = 1704153600000  # 2024-01-02
sources = ("s%d" % n for n in itertools.count())


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node
    with Node("downloads") as node:
        yield


def write(name, text, encoding="utf-8"):
    path = os.path.join(WORK, name)
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "w", encoding=encoding) as f:
        f.write(text + "\n")
    return path


def renamed(path):
    """Under its own name, a file is refused in a second reading."""
    return shutil.copy(path, os.path.join(WORK, next(sources)))


def run(*args, code=0, stdin=None):
    done = subprocess.run([os.path.join(BIN, "sluice"), "send", "--keep-both", "--address",
                           "127.0.0.1:%d" % node.port, *args],
                          input=stdin, capture_output=True, text=True, timeout=WAIT_S,
                          env=dict(os.environ, XDG_STATE_HOME=WORK))
    assert done.returncode == code, done.stderr
    return done


def send(*args, code=0):
    done = run("--json-summary", *args, code=code)
    return json.loads(done.stdout or "{}"), done.stderr


def send_as_before(path, *args):
    """A pipe gets no record, like a load of an earlier release."""
    with open(path, encoding="utf-8") as f:
        run("-", *args, stdin=f.read())


def stored(*options):
    return [json.loads(e, parse_float=D) for e in node.cli("query", "--json", *options).stdout.splitlines()]


def load(path, *options, code=0):
    """Returns the events of a new source, and the messages."""
    source = next(sources)
    said = send(path, "--source", source, *options, code=code)[1]
    return stored("--order", "log", "--source", source), said


def shown(path, *options):
    return [json.loads(e, parse_float=D)
            for e in re.findall(r"(?m)^# line \d+: (.*)", run(path, "--dry-run", *options).stdout)]


def pick(events, *names):
    return [tuple(e.get(name) for name in names) if len(names) > 1 else e.get(names[0]) for e in events]


def printed_mapping(path, *options):
    return write("printed.yaml", run(path, "--dry-run", *options).stdout)


# --- Binance --------------------------------------------------------------------------------------

def test_placeholders_and_transfers_are_counted_and_are_no_trades():
    trades = [("4.1", "MARKET"), ("0", "NA"), ("9", "INSURANCE_FUND"), ("1", "ADL"), ("0.000", "MARKET"),
              ("4.2", "RPI")]
    path = write("stream",
                 "\n".join(json.dumps({"e": "trade", "E": MS, "T": MS + i, "s": "HOLD", "t": i + 1, "p": p, "q": "1",
                                      "X": x, "m": False}) for i, (p, x) in enumerate(trades)))
    summary, said = send(path, "--market", "futures")
    assert (summary["accepted"], summary["filtered"]) == (2, 4), said
    assert pick(stored("--symbol", "HOLD_PERP", "--bars", "1m"), "low", "high", "volume") == [(D("4.1"), D("4.2"), 2)]
    summary = send(write("HOLDUSDT-trades-1.csv", f"1,0.0,0.0,0.0,{MS},true\n2,4.1,1,4.1,{MS},true"))[0]
    assert (summary["accepted"], summary["filtered"]) == (1, 1)


KLINE = f"{MS},%s,3,1,2,5,{MS + 59999},10,4,1,2,0"
SPOT_KLINE = (KLINE % "1.00000000").replace(",5,", ",5.00000000,")
KLINES = ("open_time,open,high,low,close,volume,close_time,quote_volume,count,taker_buy_volume,"
          "taker_buy_quote_volume,ignore\n")


@pytest.mark.parametrize("symbol, spot_name, spot, name, futures, old_id", [
    ("AUSDT", "AUSDT-trades-1.csv", f"7,2,1,2,{MS},True,True", None,
     f"id,price,qty,quote_qty,time,is_buyer_maker\n7,3,1,3,{MS},true", "7095b02113ae90874b623a69"),
    ("BUSDT", "BUSDT-aggTrades-1.csv", f"7,2,1,8,9,{MS},True,True", None, f"7,3,1,8,9,{MS},true",
     "18116570c2c6c3b9fe0d06f4"),
    ("CUSDT", "CUSDT-1m-2024-01.csv", SPOT_KLINE, None, KLINES + KLINE % "1.5", "d6b5e1c11d1c83108346f2f1"),
    ("DUSDT", "spot/DUSDT-1m-2024-01.csv", KLINE % "1", "futures/um/DUSDT-1m-2024-01.csv", KLINE % "1.5",
     "81534fa12de20786e4f747fe"),
    ("EUSDT", "EUSDT_2024-01-02.csv", f"id,timestamp,price,volume,side\n1,{MS},2,1,buy", "EUSDT2024-01-02.csv",
     "timestamp,symbol,side,size,price,tickDirection,trdMatchID,grossValue\n1704153600.5,EUSDT,Buy,1,3,PlusTick,a,3",
     "3a73e9d219bda72ee8289b58"),
])
def test_futures_have_a_symbol_of_their_own_and_their_old_ids(symbol, spot_name, spot, name, futures, old_id):
    send(write(spot_name, spot))
    said = send(write(name or spot_name, futures))[1]
    (of_spot,), (of_futures,) = stored("--symbol", symbol), stored("--symbol", symbol + "_PERP")
    assert (of_futures["source"], of_futures["id"]) == (of_spot["source"], old_id) and "_PERP is added" in said, said


def test_the_rest_trades_of_futures_are_known_by_a_missing_member():
    trade = '[{"a":7,"p":"2","q":"1","f":8,"l":9,"T":%d,"m":true%s}]'
    for more, symbol in (',"M":true', "RUSDT"), ("", "RUSDT_PERP"):
        assert pick(shown(write("RUSDT-aggTrades-1.json", trade % (MS, more))), "symbol") == [symbol]


def bybit_trades(*symbols):
    return "timestamp,symbol,side,size,price,tickDirection,trdMatchID,grossValue" + "".join(
        f"\n1704153600.5,{symbol},Buy,1,3,PlusTick,a,3" for symbol in symbols)


def recorded(symbol, **more):
    return json.dumps({"e": "trade", "E": MS, "T": MS, "s": symbol, "t": 1, "p": "1", "q": "1", "m": False} | more)


BYBIT_STREAM = json.dumps({"topic": "publicTrade.SUSDT", "ts": MS, "data": [
    {"T": MS, "s": "SUSDT", "S": "Buy", "v": "1", "p": "2", "L": "PlusTick", "i": "a"}]})
BYBIT_BOOK = json.dumps({"topic": "orderbook.500.SUSDT", "type": "snapshot", "ts": MS, "cts": MS,
                         "data": {"s": "SUSDT", "b": [["1", "2"]], "a": [["3", "4"]], "u": 1}})


def recorded_kline(volume):
    return json.dumps({"e": "kline", "E": MS, "s": "SUSDT", "k": {
        "t": MS, "T": MS + 59999, "s": "SUSDT", "i": "1m", "o": "1", "c": "2", "h": "3", "l": "1", "v": volume,
        "n": 4, "x": True}})


@pytest.mark.parametrize("name, text, symbols", [
    ("recorded", recorded_kline("5.00000000"), ["SUSDT"]), ("books", BYBIT_BOOK.replace("SUSDT", "SUSD"), ["SUSD"]),
    ("recorded", BYBIT_BOOK + "\n" + BYBIT_STREAM.replace('"L": "PlusTick", ', ""), ["SUSDT", "SUSDT"]),
    ("SUSD1-trades-1.csv", f"7,3,1,3,{MS},true", ["SUSD1_PERP"]),
    ("SUSDT_240329-1m-2024-01.csv", KLINE % "1.5", ["SUSDT_240329"]),
    ("SUSDT-1m-2024-01.csv", KLINES + KLINE % "1.00001234", ["SUSDT_PERP"]),
    ("spot/futures/SUSDT-1m-2024-01.csv", KLINE % "1.00001234", ["SUSDT_PERP"]),
    ("futures/SUSDT-1m-2024-01.csv", SPOT_KLINE, ["SUSDT"]),
    ("SUSDT_T_DEPTH.csv", f"symbol,timestamp,side,update_type,price,qty\nSUSDT,{MS},b,snap,2,1", ["SUSDT_PERP"]),
    ("bybit", bybit_trades("SUSD", "USDTBUSDT", "SUSDT-29MAR24"), ["SUSD", "USDTBUSDT_PERP", "SUSDT-29MAR24"]),
    ("recorded", recorded("SUSDT", M=True), ["SUSDT"]), ("recorded", recorded("SUSD_PERP", X="MARKET"), ["SUSD_PERP"])])
def test_a_file_that_shows_its_market_gets_the_symbols_of_the_collector(name, text, symbols):
    assert pick(shown(write(name, text)), "symbol") == symbols


@pytest.mark.parametrize("name, text", [
    ("SUSDT-1m-2024-01.csv", KLINE % "1.5"), ("spot/SUSDT-1m-2024-01.csv", KLINES + KLINE % "1.5"),
    ("recorded", recorded("SUSDT", X="MARKET")), ("recorded", recorded("SUSDT", e="aggTrade")),
    ("recorded", BYBIT_STREAM), ("books", BYBIT_BOOK), ("recorded", recorded_kline("5.001"))])
def test_a_file_that_may_be_of_either_market_needs_the_option(name, text):
    path = write(name, text)
    said = send(path, "--skip-bad", code=4)[1]
    assert "--market spot keeps" in said and "--market futures adds" in said and not stored("--symbol", "SUSDT"), said
    (spot,), (future,) = (shown(path, "--market", market) for market in ("spot", "futures"))
    assert (spot["symbol"], future) == ("SUSDT", spot | {"symbol": "SUSDT_PERP"})
    assert pick(shown(path, "--source", "own") + shown(path, "--source", "own", "--market", "futures"), "symbol") == [
        "SUSDT", "SUSDT_PERP"]


def test_futures_that_were_loaded_as_spot_are_mended_by_a_replacement():
    path = write("TUSDT-1m-2024-01.csv", KLINE % "1.5")
    send(path, "--market", "spot")
    assert "--replace" in send(path, "--market", "futures", code=4)[1]
    send(path, "--market", "futures", "--replace")
    assert pick(stored("--symbol", "TUSDT", "--symbol", "TUSDT_PERP"), "symbol") == ["TUSDT_PERP"]


def test_futures_that_have_a_name_keep_it():
    row = f"7,3,1,3,{MS},true"
    assert pick(shown(write("FUSD_PERP-trades-1.csv", row)), "symbol") == ["FUSD_PERP"]
    assert pick(shown(write("FUSDT-trades-1.csv", row), "--symbol", "F"), "symbol") == ["F"]
    assert pick(shown(write("FUSDT-trades-1.csv", row), "--source", "um"), "symbol", "source") == [("FUSDT", "um")]


def test_futures_that_were_stored_under_the_symbol_of_spot_are_duplicates():
    path, rejects = write("GUSDT-trades-1.csv", f"7,3,1,3,{MS},true"), os.path.join(WORK, "rejects")
    send_as_before(path, "--symbol", "GUSDT", "--source", "binance-trades")  # as release 0.3 reads it
    summary, said = send(path, "--rejects", rejects)
    assert (summary["accepted"], summary["duplicates"], summary["refused"], os.path.getsize(rejects)) == (0, 1, 0, 0)
    assert "1 of the duplicates stay" in said and not stored("--symbol", "GUSDT_PERP"), said
    assert "No load mends them" in said and "--source" not in said, said
    assert pick(load(path)[0], "symbol") == ["GUSDT"]


@pytest.mark.parametrize("symbol, row, suffix", [
    ("PUSDT", f"7,3,1,3,{MS},true", "_PERP"), ("QUSDT", f"7,3,1,3,{MS},True,True", "")])
def test_the_printed_copy_of_a_format_gives_the_events_of_a_direct_send(symbol, row, suffix):
    path = write(symbol + "-trades-1.csv", row)
    mapping = printed_mapping(path, "--format", printed_mapping(path))
    assert (send(path, "--format", mapping)[0]["accepted"], send(path)[0]["duplicates"]) == (1, 1)
    assert pick(stored("--symbol", symbol, "--symbol", symbol + "_PERP"), "source", "symbol") == [
        ("binance-trades", symbol + suffix)]
    assert pick(shown(path, "--format", mapping, "--source", "own"), "source") == ["own"]
    with open(mapping) as f:
        of_0_3 = write("old.yaml", re.sub("# based on.*", "", f.read()))
    assert pick(shown(path, "--format", of_0_3), "source", "symbol") == [("file", symbol)]


@pytest.mark.parametrize("folder, suffix, close", [
    ("markPriceKlines", "_MARK", 2), ("indexPriceKlines", "_INDEX", 3),
    ("premiumIndexKlines", "_PREMIUM", -1), ("downloads", "_REFERENCE", 4)])
def test_computed_prices_are_not_the_bars_of_the_market(folder, suffix, close):
    row = f"{MS},1.00000000,5,-2,{close},0,{MS + 59999},0,12,0,0,0"
    path, old = (write(f"futures/um/{folder}/{s}-1m-2024-01.csv", KLINES + row) for s in ("MUSDT", "NUSDT"))
    send(path)
    assert pick(stored("--symbol", "MUSDT" + suffix), "close") == [close]
    assert not stored("--symbol", "MUSDT", "--symbol", "MUSDT_PERP")
    assert pick(shown(path, "--source", "um") + shown(path, "--symbol", "M"), "symbol") == ["MUSDT" + suffix, "M"]
    send_as_before(old, "--symbol", "NUSDT")  # as release 0.3 reads it
    assert send(old)[0]["accepted" if suffix == "_INDEX" else "duplicates"] == 1
    assert send(old, "--restart")[0]["duplicates"] == 1


def test_equal_bars_of_mark_price_and_index_are_both_stored():
    for folder in "markPriceKlines", "indexPriceKlines":
        path = write(f"futures/um/{folder}/EUSDT-1m-2024-01.csv", f"{KLINES}{MS},1,1,1,1,0,{MS + 59999},0,60,0,0,0")
        assert send(path)[0]["accepted"] == 1
    assert pick(stored("--symbol", "EUSDT_MARK", "--symbol", "EUSDT_INDEX"), "symbol") == ["EUSDT_MARK", "EUSDT_INDEX"]


def test_a_market_without_trades_keeps_its_symbol():
    path = write("futures/OUSDT-1m-2024-01.csv", f"{MS},2,2,2,2,0,{MS + 59999},0,0,0,0,0")
    assert pick(shown(path), "symbol") == ["OUSDT_PERP"]


# --- volumes --------------------------------------------------------------------------------------

def bars(symbol, names, *volumes):
    return write("bars", f"unix,symbol,open,high,low,close,{names}\n" + "\n".join(
        f"{MS + 86400000 * i},{symbol},100,110,90,105,{v}" for i, v in enumerate(volumes)))


@pytest.mark.parametrize("symbol, names, cells, volume", [
    ("BTC/USD", "Volume BTC,Volume USD", "2.5,250", D("2.5")),
    ("BTCUSDT", "Volume USDT,Volume BTC", "250,2.5", D("2.5")),
    ("ETHBTC", "Volume BTC,Volume ETH", "200,2", 2), ("X", "Volume SOL,Volume USDT", "2,200", 2),
    ("X", "base_volume,quote_volume", "2,200", 2), ("X", "volumefrom,volumeto", "2,200", 2), ("X", "vol_btc", "2", 2),
    ("X", "tick_volume,real_volume", "7,2", 2), ("BTCUSD", "Volume BTC", "1.1368683772161603e-13", D("1.13687e-13")),
    ("X", "Volume MA,Volatility", "2,3", None), ("X", "note", "x", None),
])
def test_a_volume_is_found_by_its_unit_or_is_missed_with_a_warning(symbol, names, cells, volume):
    events, said = load(bars(symbol, names, cells), "--bar-length", "1d")
    assert pick(events, "volume") == [volume or 0]
    assert ("warning: no column gives the volume" in said) == (not volume), said


def test_a_volume_that_has_changed_places_with_its_worth_is_taken_from_there():
    path = bars("BTC/USD", "Volume BTC,Volume USD", "2,200", "300,3", "0,0", "4,400")
    events, said = load(path, "--bar-length", "1d")
    assert pick(events, "volume") == [2, 3, 0, 4] and "line 3: warning: the volume and its worth" in said, said


RECORD = {"unix": MS, "symbol": "BTCUSD", "open": 100, "high": 110, "low": 90, "close": 105, "Volume BTC": 2.5}


@pytest.mark.parametrize("text, old_id", [
    (",".join(RECORD) + "\n" + ",".join(map(str, RECORD.values())), "adea8518-0814-86b2-a498-3a6db71bda71"),
    (json.dumps(RECORD), "74d59c1172d419435dd03dae")])
def test_bars_that_were_stored_without_their_volume_are_duplicates(text, old_id):
    path, options = write("old", text), ("--bar-length", "1d", "--source", next(sources))
    mapping = printed_mapping(path, *options)
    assert pick(shown(path, *options) + shown(path, "--format", mapping), "id", "volume") == [(old_id, D("2.5"))] * 2
    send_as_before(path, *options, "--map", "Volume BTC=attributes.Volume BTC")  # as release 0.3 reads it
    summary, said = send(path, *options)
    assert (summary["duplicates"], pick(stored(*options[2:]), "volume")) == (1, [0]) and "duplicates stay" in said, said


def test_bars_whose_volume_was_skipped_are_duplicates():
    options = "--bar-length", "1d", "--source", next(sources), "--other-columns", "skip"
    path = bars("BTCUSD", "Volume BTC", "2")
    send_as_before(path, *options, "--map", "Volume BTC=-")  # as release 0.3 reads it
    summary, said = send(path, *options)
    assert summary["duplicates"] == 1 and "without their volume or with another one" in said, said


@pytest.mark.parametrize("name, text, options", [
    ("a_d.csv", "Date,Open,High,Low,Close\n2024-01-02,1,3,1,2", ()),
    ("AAA.csv", "Date,Open,High,Low,Close,Adj Close,Volume\n2024-01-02,1,3,1,2,2,-1", ()),
    ("own", "type,id,timestamp,symbol,open,high,low,close,length\nbar,1,2024-01-02T00:00:00Z,A,1,3,1,2,1d", ("--csv",)),
    ("empty", "Date,Ticker,Open,High,Low,Close,Volume\n2024-01-02,A,1,3,1,2,", ()),
    ("json", json.dumps({**RECORD, "volume": -1}), ("--bar-length", "1d"))])
def test_any_bar_without_a_volume_gets_a_warning(name, text, options):
    said = send("--history", "--source", next(sources), *options, write(name, text))[1]
    assert re.search("warning: .* stored with volume 0", said), said


@pytest.mark.parametrize("separator, cells, volumes", [
    (",", ["188.96K", "1.5M", "0.25B", "2T", "7k", "1234", "-", "", "-1", "-1.0"],
     [188960, 1500000, 250000000, 2 * 10**12, 7000, 1234, 0, 0, 0, 0]),
    (";", ["188,96K", "1.234,5K"], [188960, 1234500])])
def test_volumes_may_have_a_letter_or_stand_for_none(separator, cells, volumes):
    rows = [("2024-01-%02d" % (i + 1), "2", "1", "3", "1", cell) for i, cell in enumerate(cells)]
    path = write("letters", "\n".join(map(separator.join, [("Date", "Price", "Open", "High", "Low", "Vol."), *rows])))
    assert pick(load(renamed(path), "--symbol", "A")[0], "volume") == volumes
    source = next(sources)
    send(path, "--format", printed_mapping(path, "--symbol", "A", "--source", source))
    assert pick(stored("--source", source), "volume") == volumes


@pytest.mark.parametrize("price, volume",
                         [("2K", "5"), ("2", "5m"), ("2", "-2"), ("2", "-1K"), ("2", "1e3K"), ("2", '"1,234K"')])
def test_other_letters_and_signs_are_refused(price, volume):
    path = write("bad", f"Date,Ticker,Open,High,Low,Close,Volume\n2024-01-02,A,1,3,1,{price},{volume}")
    assert load(path, code=4)[0] == []


def test_minus_one_is_no_count_and_no_price_in_a_bar_without_volume():
    (bar,), _ = load(bars("A", "volume,vwap,trades", "-1,-1.0,-1"), "--bar-length", "1d")
    assert (bar["volume"], bar.get("vwap"), bar.get("trades")) == (0, None, None)


def test_rounded_volumes_that_have_changed_places_are_mended_too():
    path = bars("BTC/USD", "Volume BTC,Volume USD", "5,0", "1.45,0.01", "0.4,0", "140,1", "0.01,1.45", "7,0")
    assert pick(load(path, "--bar-length", "1d")[0], "volume") == [5, D("0.01"), 0, 1, D("0.01"), 7]


# --- times ----------------------------------------------------------------------------------------

@pytest.mark.parametrize("is_json", [False, True])
def test_each_time_has_its_own_unit(is_json):
    times = [MS, MS // 1000 + 1, (MS + 2000) * 1000, D(MS // 1000 + 3) + D("0.5")]
    row = '{"time":%s,"symbol":"A","price":1,"size":1}' if is_json else "%s,A,1,1"
    for n in 1, 7000 if is_json else 14000:  # the change is within the first 256 KiB, or after them
        path = write("units",
                     "\n".join(["time,symbol,price,size"][is_json:] + [row % t for t in times[:1] * n + times[1:]]))
        source = next(sources)
        send(path, "--source", source)
        assert [e["timestamp"][17:21] for e in stored("--source", source, "--order", "newest", "--limit", "4")] == [
            "03.5", "02.0", "01.0", "00.0"]


def test_a_row_whose_time_a_spreadsheet_has_lost_is_no_note():
    for error in "#N/A", "#VALUE!", "########":
        path = write("lost", f"time,symbol,price,size\n{MS},A,1,1\n{error},A,2,1\n# a, b, c")
        summary = send(path, "--skip-bad", code=4)[0]
        assert (summary["bad_lines"], summary["footers"]) == (1, 1)


@pytest.mark.parametrize("rest, is_note", [
    ("Generated on March 22, 2024", True), ("Alle Angaben ohne Gewähr, Stand 22.03.2024", True),
    ("Stand: 22.03.2024, 14:30 Uhr", True), ("Données au 22 mars, 2024, sans garantie,,", True),
    ('"Copyright Example, 2024"', True), ("Данные на 22 марта, 2024", True), ("KO, 2024-03-22", False),
    ("2024-03-22, KO", False), ("Coca Cola,2024-03-22", False), ("Coca Cola Company, 2024-03-22, 9", False),
    ("Mar 22 2024, KO, 9", False), ("Generated on March 22, 2024\n{row}", False)])
@pytest.mark.parametrize("form", ["{time},{symbol},{price},{size}", "{symbol},{time},{price},{size}"])
def test_a_closing_note_may_have_a_date_but_a_broken_row_is_no_note(form, rest, is_note):
    rows = [form.format(time=MS + n, symbol="KO", price=n, size=5) for n in (1, 2, 3)]
    path = write(next(sources), "\n".join([re.sub("[{}]", "", form), *rows, rest.format(row=rows[0])]))
    events, said = load(path, code=0 if is_note else 4)
    assert (pick(events, "price"), "line 5" in said) == ([1, 2, 3] if is_note else [], not is_note), said


# --- yfinance -------------------------------------------------------------------------------------

FIELDS = "Close", "High", "Low", "Open", "Volume"
DAYS = {"2024-01-02": {"C": (2, 4, 1, 3, 50), "7203.T": None, "^X": (22, 24, 21, 23, 0)},
        "2024-01-03": {"C": (6, 8, 5, 7, 60), "7203.T": (12, 14, 11, 13, 70), "^X": None}}


def wide(tickers, by_ticker=False, labels=("Price", "Ticker", "Date")):
    columns = [(f, t) for t in tickers for f in FIELDS] if by_ticker else [(f, t) for f in FIELDS for t in tickers]
    head = [[labels[0], *(f for f, _ in columns)], [labels[1], *(t for _, t in columns)]][::-1 if by_ticker else 1]
    rows = [[day, *(str(bar[t][FIELDS.index(f)]) if bar[t] else "" for f, t in columns)] for day, bar in DAYS.items()]
    return "\n".join(",".join(row) for row in head + [[label] + [""] * len(columns) for label in labels[2:]] + rows)


@pytest.mark.parametrize("tickers", [["C"], ["7203.T"], ["C", "7203.T", "^X"]])
@pytest.mark.parametrize("by_ticker, labels",
                         [(False, ("Price", "Ticker", "Date")), (True, ("Price", "Ticker", "Date")),
                          (False, ("", "", "Date")), (False, ("Price", "Ticker"))])
def test_each_ticker_of_yfinance_gets_its_bars(tickers, by_ticker, labels):
    path = write("yfinance", wide(tickers, by_ticker, labels))
    events = load(path)[0]
    assert [(e["timestamp"][:10], e["symbol"], tuple(e[f.lower()] for f in FIELDS)) for e in events] == [
        (day, t, bar[t]) for day, bar in DAYS.items() for t in tickers if bar[t]]
    assert set(pick(events, "lengthNs")) == {86400 * 10**9}
    assert pick(shown(path, "--format", printed_mapping(path)), "id") == pick(events, "id")


def test_yfinance_within_a_day_and_under_another_symbol():
    text = wide(["C"], labels=("Price", "Ticker", "Datetime")).split("\n2024")[0]
    text += "".join(f"\n2024-01-02 09:3{m}:00-05:00,2,4,1,3,5" for m in range(7))
    events = load(write("minutes", text), "--symbol", "D")[0]
    assert pick(events, "timestamp", "symbol", "lengthNs")[6] == ("2024-01-02T14:36:00.000000000Z", "D", 60 * 10**9)


def test_the_rows_of_a_second_download_do_not_get_the_ticker_of_the_first():
    events, said = load(write("two", wide(["C"]) + "\n" + wide(["^X"])), "--skip-bad", code=4)
    assert events == [] and "line 6: another header" in said, said


def test_a_run_that_ends_within_a_line_goes_on_at_that_line():
    text = wide(["C", "^X"]).replace(",22,", ",x,") + "\n"
    done = run("-", "--json-summary", "--source", next(sources), code=4, stdin=text)
    assert json.loads(done.stdout)["next_line"] == 4


# --- OKX and Kraken -------------------------------------------------------------------------------

OKX = "trade_id/\u4ea4\u6613id,side/\u65b9\u5411,size/\u6570\u91cf,price/\u4ef7\u683c,created_time/\u65f6\u95f4\n"


@pytest.mark.parametrize("header, encoding", [(OKX, "gbk"), (OKX, "utf-8"), ("", "ascii")])
def test_the_older_files_of_okx_are_known(header, encoding):
    events, said = load(write("A-USDT-trades-2024-01-02.csv", header + f"5,sell,0.25,10.5,{MS}", encoding))
    assert pick(events, "symbol", "price", "size", "aggressor", "tradeId") == [
        ("A-USDT", D("10.5"), D("0.25"), "sell", "5")]
    assert "okx-trades" in said, said


def test_a_table_with_the_english_names_of_okx_is_still_a_plain_one():
    path = write("A-USDT-trades-2024-01-02.csv", f"trade_id,side,size,price,created_time\n5,sell,0.25,10.5,{MS}")
    assert pick(shown(path, "--symbol", "A"), "source", "id") == [("file", "880f08ad-f7bf-86df-adae-d16dd236faa7")]


@pytest.mark.parametrize("time, price",
                         [("1704153600", "0.612340"), ("1704153600", "0.0812345"), ("1704153600.123456", "2.50000")])
def test_kraken_has_more_decimals_for_cheap_coins(time, price):
    (trade,), _ = load(write("AUSD.csv", f"{time},{price},150.00000000"))
    assert (trade["symbol"], trade["price"], trade["size"]) == ("AUSD", D(price), 150)
    assert trade["timestamp"].startswith("2024-01-02T00:00:00" + time[10:])


# --- stray quotes, and what the printed mapping cannot do -----------------------------------------

TARDIS = "exchange,symbol,timestamp,local_timestamp,id,side,price,amount"
OWN = "input: csv\nfields: {type: {value: trade}, timestamp: {from: t, unit: ms}, price: p, attributes.n: n}\n"


def tardis(*ids):
    return "\n".join([TARDIS] + [f"x,A,{MS + i}000,{MS}000,{id},buy,1.5,2" for i, id in enumerate(ids)])


@pytest.mark.parametrize("ids", [('"1', '3"'), ('"1', "2", '3"'), ('"1', "2", "3")])
def test_a_stray_quote_costs_a_ready_format_only_its_own_row(ids):
    events, said = load(write("stray.csv", tardis("0", *ids)), "--skip-bad", code=4)
    assert "tardis-trades" in said and "line 3, column 5: a quote without its end" in said, said
    assert pick(events, "tradeId") == ["0", *ids[1:]]


@pytest.mark.parametrize("more, header, first", [
    ("", "t,p,n\n", f'{MS},1,"a'), ("columns: [t, p, n]", "", f'{MS},1,"a'), ("", "t,p,n\n", f'{MS},bad,"a'),
    ("cases: [{when: {p: 0}, skip: nothing}, {}]", "t,p,n\n", ',0,"a')])
def test_a_stray_quote_takes_no_row_of_a_mapped_table_with_it(more, header, first):
    path = write("stray.csv", f'{header}{first}\n{MS},2,b"\n{MS},3,c')
    events, said = load(path, "--format", write("own.yaml", OWN + more), "--skip-bad", code=4)
    assert pick(events, "price") == [2, 3] and "a quote without its end" in said, said


def test_a_stray_quote_in_a_mapped_header_refuses_the_table():
    path = write("stray.csv", f't,p,n,"more\n{MS},2,b,x"\n{MS},3,c,x')
    events, said = load(path, "--format", write("own.yaml", OWN), code=4)
    assert events == [] and "a quote without its end" in said, said


@pytest.mark.parametrize("note", ["a\nb", "a\nb,c,d\ne", "a\nb,2,c", f"a\n{MS},b,c", f"a\n{MS},2,c,d\ne"])
def test_a_mapped_cell_may_have_lines_that_are_no_rows(note):
    path = write("lines.csv", f't,p,n\n{MS},1,"{note}"\n{MS},3,c')
    assert pick(load(path, "--format", write("own.yaml", OWN))[0], "attributes") == [{"n": note}, {"n": "c"}]


def test_no_row_of_texts_is_taken_for_the_header():
    mapping = "input: csv\nfields: {type: {value: trade}, symbol: a, price: {value: 1}, attributes.b: b}\n"
    events, _ = load(write("texts.csv", "a,b\nK,x\nL,y\nM,z"), "--format", write("texts.yaml", mapping))
    assert pick(events, "symbol") == ["K", "L", "M"]


ACTIONS = [{"time": MS + i, "symbol": "A", "price": i + 1, "size": 1, "Action": a} for i, a in enumerate("TACMRFT")]


def table(records):
    return "\n".join([",".join(records[0])] + [",".join(map(str, r.values())) for r in records])


@pytest.mark.parametrize("text, options, prices", [
    (table(ACTIONS), (), [1, 7]), (table(ACTIONS), ("--other-columns", "skip"), [1, 7]),
    ("\n".join(map(json.dumps, ACTIONS)), (), [1, 7]), (table(ACTIONS), ("--map", "Action=-"), [1, 2, 3, 4, 5, 6, 7]),
    (f"type,time,symbol,price,size,bid_price,action\nTrade,{MS},A,1,1,,C\nquote,{MS},A,,,2,C\ntrade,{MS},A,3,1,,T", (),
     [None, 3])])
def test_what_happens_to_an_order_is_no_trade_by_the_printed_mapping_either(text, options, prices):
    path, source, code = write("actions", text), next(sources), 4 if len(prices) == 2 else 0
    direct = load(renamed(path), "--skip-bad", *options, code=code)[0]
    mapping = write("actions.yaml", run(path, "--dry-run", "--source", source, *options, code=code).stdout)
    send(renamed(path), "--format", mapping, "--skip-bad", code=code)
    assert pick(direct, "price") == prices
    assert pick(stored("--order", "log", "--source", source), "id", "price") == pick(direct, "id", "price")


WORTHS = [(2, 200), (300, 3), (7, 0), (None, 5), (0.4, 1e-5), (4, 400), (6, None)]
VOLUMES = [2, 3, 0, 5, D("0.00001"), 4, 6]


def worths(pairs, is_json):
    records = [{**RECORD, "unix": MS + 60000 * i, "Volume BTC": a, "Volume USD": b} for i, (a, b) in enumerate(pairs)]
    return "\n".join(map(json.dumps, records)) if is_json else table(records).replace("None", "")


@pytest.mark.parametrize("is_json", [False, True])
def test_the_mapping_for_a_pipe_finds_a_volume_that_changes_places_with_its_worth_later(is_json):
    options = "--bar-length", "1m", "--source", next(sources)
    mapping = write("pipe.yaml", run("-", "--dry-run", "--bar-time", "start", *options,
                                     stdin=worths(WORTHS[:1], is_json) + "\n").stdout)
    path = write("worth", worths(WORTHS, is_json))
    said = send(path, "--format", mapping)[1]
    assert pick(stored(*options[2:]), "volume") == VOLUMES
    assert f"line {3 - is_json}: warning: the volume and its worth" in said, said
    assert send(path, *options)[0]["duplicates"] == len(WORTHS)


@pytest.mark.parametrize("before", [0, 3000])
def test_flat_json_has_its_volume_where_it_has_changed_places_with_its_worth(before):
    events, said = load(renamed(write("worth", worths(WORTHS[:1] * before + WORTHS, True))), "--bar-length", "1m")
    assert pick(events, "volume") == [2] * before + VOLUMES
    assert f"line {before + 2}: warning: the volume and its worth" in said, said


def test_a_mapping_without_the_worth_is_obeyed():
    path = write("worth", worths(WORTHS[:2], True))
    text = run(path, "--dry-run", "--bar-length", "1m").stdout
    mapping = write("own.yaml", re.sub(', worth: "[^"]*"', "", text))
    assert pick(shown(path, "--format", mapping), "volume") == [2, 300]


@pytest.mark.parametrize("column, cell, differs", [
    ("conditions", " F T", True), ("conditions", '" F T"', False), (" conditions", " F T", False),
    (" conditions", '" F T"', True), ("venue", '" A "', True), ("venue", " A ", False), ("venue", "A\u00a0", True),
    ("note", '" A "', False), ("note", " A ", False), ("note", "\u00a0A", True), ("note", "hex:4142", False),
    ("id", "hex:4142", True), ("id", "base64:QUI=", True), ("id", "text:AB", True), ("id", "AB", False)])
def test_the_printed_mapping_names_the_values_that_it_reads_differently(column, cell, differs):
    path = write("differs", f"time,symbol,price,size,{column}\n{MS},A,1,1,X\n{MS},A,2,1,{cell}")
    out = run(path, "--dry-run", "--source", "differs").stdout
    ids = [pick(shown(path, *o), "id") for o in (("--source", "differs"), ("--format", write("differs.yaml", out)))]
    assert (ids[0] != ids[1], f"#   {column.strip()} in line 3: " in out) == (differs, differs), out


def test_the_printed_mapping_names_an_action_that_blanks_hide_from_it():
    path = write("hidden", f'time,symbol,price,size,action\n{MS},A,1,1," C"')
    assert '#   action in line 2: " C"' in run(path, "--dry-run", code=4).stdout


@pytest.mark.parametrize("cases", ["[{when: {n: {not: x}, p: 1}}, {skip: other}]", "[{when: {p: 1}}]"])
def test_a_line_of_numbers_in_a_cell_is_no_row_that_the_cases_leave_out(cases):
    path = write("lines.csv", f't,p,n\n{MS},1,"lots of\n1st, 200, 300"\n{MS},1,c')
    events = load(renamed(path), "--format", write("own.yaml", f"{OWN}cases: {cases}"))[0]
    assert pick(events, "attributes") == [{"n": "lots of\n1st, 200, 300"}, {"n": "c"}]
