"""test_instruments.py - `send` notices several instruments under one symbol and keeps them apart, and reads JSON
records that are lists."""
import json
import os
import pathlib
import re
import subprocess
import warnings

import pytest

import sluice
from sluice_node import BIN, WAIT_S, WORK, Node

MS = 1709647200000
BARS = "Symbol,%s,Date,Open,High,Low,Close,Volume\n"
COLUMNS = ("--columns", "time,open,high,low,close,volume", "--symbol", "BTC/USDT")


@pytest.fixture(scope="module")
def node():
    with Node("instruments") as started:
        yield started


def send(text: str, *words: str, code: int = 0) -> subprocess.CompletedProcess:
    pathlib.Path(WORK, "file").write_text(text)
    done = subprocess.run([os.path.abspath(BIN) + "/sluice", "send", "file", *words], cwd=WORK, capture_output=True,
                          text=True, timeout=WAIT_S, env=dict(os.environ, XDG_STATE_HOME=WORK))
    assert done.returncode == code, done
    return done


def shown(text: str, *words: str) -> list[dict]:
    """The events of a dry run, which has no warning, and whose mapping gives the same ones."""
    def events(out: str) -> list[dict]:
        return [json.loads(line) for line in re.findall(r"^# line \d+: (.*)", out, re.M)]

    direct = send(text, "--dry-run", *words)
    assert "same time" not in direct.stderr
    pathlib.Path(WORK, "m.yaml").write_text(direct.stdout)
    symbol = words[words.index("--symbol"):][:2] if "--symbol" in words else ()
    assert events(send(text, "--dry-run", "--format", "m.yaml", *symbol).stdout) == events(direct.stdout)
    return events(direct.stdout)


def bar(symbol: str, cells: str, volume: int) -> str:
    return f"{symbol},{cells},2024-03-05,1,3,1,2,{volume}\n"


def as_json(table: str) -> str:
    names, *rows = (line.split(",") for line in table.splitlines())
    return json.dumps([dict(zip(names, row)) for row in rows])


@pytest.mark.parametrize("form", [str, as_json])
@pytest.mark.parametrize("table, words, columns, symbols", [
    (BARS % "ISIN,Series" + bar("A", "X1,EQ", 9) + bar("A", "X2, N1", 7), "--bar-length 1d", "Series", "A_EQ A_N1"),
    (BARS % "Name,Board" + bar("A", "a,main", 9) + bar("A", "a,odd", 7), "--bar-length 1d", "Board", "A_main A_odd"),
    (BARS % "EXPIRY_DT,STRIKE_PR,OPTION_TYP" + bar("A", "H4,,", 9) + bar("A", "M4,,", 7) + bar("A", "M4,50,CE", 7),
     "--bar-length 1d", "EXPIRY_DT,STRIKE_PR,OPTION_TYP", "A_H4 A_M4 A_M4_50_CE"),
    (f"time,strike,kind,bid,ask\n{MS},50,call,1,2\n{MS},55,call,1,2\n", "--symbol A", "strike,kind",
     "A_50_call A_55_call"),
], ids=["series", "any text", "options", "quotes"])
def test_the_columns_that_the_refusal_names_keep_the_rows_apart(form, table, words, columns, symbols):
    said = send(form(table), "--dry-run", *words.split(), code=4).stderr
    assert f"--add-to-symbol {columns} gives" in said or '"strike" (as in "50") varies' in said
    assert [e["symbol"] for e in shown(form(table), *words.split(), "--add-to-symbol", columns)] == symbols.split()


def test_a_load_and_its_dry_run_find_rows_that_are_far_apart(node):
    table = BARS % "Series" + "".join(bar(f"S{i}", "EQ", 9) for i in range(10000)) + bar("S7", "N1", 7)
    for words in ["--dry-run"], ["--address", f"127.0.0.1:{node.port}"]:
        assert "line 10002: this row and one in line 9 have" in send(table, *words, code=4).stderr


@pytest.mark.parametrize("text", [
    f"time,symbol,series,note,price,size\n{MS},A,EQ,x,1,2\n{MS},A,EQ,y,3,4\n",
    f"time,symbol,bid,ask\n{MS},A,1,2\n{MS},A,3,4\n",
    BARS % "Exchange" + bar("A", "XNSE", 9) + bar("A", "XBOM", 7),
    BARS % "Series" + bar("A", "EQ", 9) * 2,
    "\n".join(json.dumps({"type": "bar", "symbol": "A", "timestamp": MS, "lengthNs": 60 * 10**9, "open": 1, "high": 3,
                          "low": 1, "close": close}) for close in (2, 2.5)),
], ids=["trades", "quotes", "two venues", "equal bars", "a running bar"])
def test_rows_that_may_share_a_time_get_no_warning(text):
    assert "same time" not in send(text, "--dry-run").stderr


def test_a_bar_with_the_same_open_is_a_revision_and_one_with_another_is_a_doubt():
    text = "Symbol,Date,Open,High,Low,Close,Volume\nA,2024-03-05,1,3,1,2,5\nA,2024-03-05,%d,3,1,3,7\n"
    assert "warning: this row and one in line 2" in send(text % 1, "--dry-run").stderr
    assert "--map Open=open says" in send(text % 2, "--dry-run", code=4).stderr
    send(text % 2, "--dry-run", "--map", "Open=open")


def test_a_symbol_that_gets_too_long_is_a_bad_line():
    assert len(shown(BARS % "x" + bar("A", "n" * 78, 1), "--add-to-symbol", "x")[0]["symbol"]) == 80
    assert "80 bytes" in send(BARS % "x" + bar("A", "n" * 79, 1), "--dry-run", "--add-to-symbol", "x", code=4).stderr


def test_python_refuses_bars_that_hide_each_other(node):
    rows = [dict(time=MS * 10**6, open=1, high=3, low=1, close=close, length_ns=60 * 10**9, venue=venue)
            for venue, close in (("X", 1), ("Y", 2), ("Y", 2), ("Y", 3))]
    with sluice.Client(f"127.0.0.1:{node.port}") as client, warnings.catch_warnings():
        warnings.simplefilter("error")
        client.send(rows[:3], source="py", symbol="A", history=True)
        client.send(iter(rows), source="py", symbol="B", history=True)
        with pytest.raises(sluice.DataError, match="rows 1 and 3 .* 'C'.*its own symbol"):
            client.send(rows, source="py", symbol="C", history=True)
        with pytest.warns(sluice.HiddenRowsWarning, match="rows 0 and 1 .* 'D'"):
            client.send([rows[0] | {"volume": 1}, rows[0] | {"volume": 2}], source="py", symbol="D", history=True)


@pytest.mark.parametrize("form", [json.dumps, lambda rows: json.dumps({"data": rows}, indent=1),
                                  lambda rows: "\n".join(map(json.dumps, rows))])
def test_lists_of_lists_take_their_names_from_columns(form):
    text = form([[MS + 300000 * i, 2.5, 4.25, 1e-05, 3.0, 17.5 + i] for i in range(8)])
    assert "lists of 6 values: --columns" in send(text, "--dry-run", *COLUMNS[2:], code=4).stderr
    second = shown(text, *COLUMNS)[1]
    assert [second[name] for name in "symbol timestamp lengthNs open high low close volume".split()] == [
        "BTC/USDT", "2024-03-05T14:05:00.000000000Z", 300 * 10**9, 2.5, 4.25, 1e-05, 3, 18.5]
