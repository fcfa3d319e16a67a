"""test_replace.py - the commands that `send` prints withdraw exactly its load, and replace it by the corrected one."""
import json
import os
import pathlib
import re
import select
import shlex
import signal
import socket
import subprocess
from typing import Any

import pytest

import sluice
from multicast_rig import blocks, itch, opening, stock
from sluice_node import BIN, WAIT_S, WORK, Node, wait_until

MS = 1704205800000
WRONG, RIGHT = "--time-zone=-05:00", "--time-zone America/New_York"
CORRECTED = ["2024-01-02T15", "2024-01-03T15", "2024-07-01T14", "2024-07-02T14"]
node: Any = None  # the fixture starts it


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node
    with Node("replace") as node:
        yield


def start(command: str) -> subprocess.Popen:
    env = dict(os.environ, XDG_STATE_HOME=WORK, SLUICE_SOCKET=node.socket,
               PATH=os.path.abspath(BIN) + ":" + os.environ["PATH"])
    return subprocess.Popen(["bash", "-c", "exec " + command], cwd=WORK, env=env, text=True, stdout=subprocess.PIPE,
                            stderr=subprocess.PIPE)


def run(command: str, code: int = 0) -> tuple[str, str]:
    with start(command) as p:
        out, said = p.communicate(timeout=WAIT_S)
    assert p.returncode == code, (command, out, said)
    return out, said


def sending(words: str) -> str:
    return f"sluice send --address 127.0.0.1:{node.port} {words}"


def send(words: str, code: int = 0) -> tuple[dict, str]:
    out, said = run(sending("--json-summary " + words), code)
    return json.loads(out), said


def commands_in(text: str) -> list[str]:
    return re.findall(r"  (sluice .*)", text)


def follow(commands: list[str]) -> None:
    """--while-running saves the two seconds in which the node watches a source that has just sent."""
    assert commands
    for command in commands:
        said = run(command.replace("withdraw add", "withdraw add --yes --while-running"))[1]
        assert all("--if-needed" in each for each in commands_in(said)), said


def undo(summary: dict) -> None:
    assert summary["withdraw_complete"]
    follow([each["command"] for each in summary["withdraw"]])


def stored(symbol: str, member: str = "timestamp") -> list:
    rows = node.cli("query", "--json", "--as-sent", "--symbol", symbol).stdout.splitlines()
    return [json.loads(line)[member] for line in rows]


def hours(symbol: str) -> list[str]:
    return [time[:13] for time in stored(symbol)]


def write(name: str, text: str) -> str:
    pathlib.Path(WORK, name).write_text(text)
    return shlex.quote(name)


def seasons(symbol: str) -> str:
    """The two rows of the winter are the same events with either zone."""
    return write(f"{symbol}'s prices.csv",
                 "time,symbol,price,size\n" + "".join(f"{at[:10]} 10:00:00,{symbol},2,5\n" for at in CORRECTED))


def ticks(symbol: str, n: int) -> str:
    return write(f"{symbol}-{n}", "time,symbol,price,size\n" + "".join(f"{MS + i},{symbol},2,5\n" for i in range(n)))


def stopped(file: str, symbol: str, by: int) -> str:
    with start(sending(file + " --rate 50 --batch 1 --in-flight 1")) as p:
        wait_until(lambda: len(stored(symbol)) > 3, "some rows are stored")
        p.send_signal(by)
        return p.communicate(timeout=WAIT_S)[0]


def test_the_commands_for_a_second_load_leave_only_the_corrected_rows():
    file = seasons("A")
    send(f"{file} {WRONG}")
    send(ticks("BETWEEN", 3))
    summary, said = send(f"{file} {RIGHT}", 4)
    assert (summary["sent"], len(stored("A"))) == (0, 4) and "loaded before with another reading" in said
    assert summary["replace"] == commands_in(said) and summary["replace_complete"]
    assert len(summary["replace"]) == 1 and summary["replace"][0].endswith(" --replace")
    follow(commands_in(said))
    assert (hours("A"), len(stored("BETWEEN"))) == (CORRECTED, 3)
    assert send(f"{file} {RIGHT}")[0]["duplicates"] == 4 and hours("A") == CORRECTED
    follow(send(f"{file} --generation=2 --time-zone UTC --count 1", 4)[0]["replace"])
    assert hours("A") == [at[:11] + "10" for at in CORRECTED]


def test_a_plain_send_finds_the_rows_of_a_generation():
    undo(send(f"{seasons('NIGHTLY')} --time-zone UTC")[0])
    send(f"{seasons('NIGHTLY')} {RIGHT} --generation 2")
    assert send(f"- <{seasons('NIGHTLY')} {RIGHT}")[0]["duplicates"] == 4 and hours("NIGHTLY") == CORRECTED


def test_a_replacement_covers_all_files_of_its_command_and_no_others():
    b, c, d, e, f = map(seasons, "BCDEF")
    assert [each["events"] for each in send(f"{b} {c} {d} {WRONG}")[0]["withdraw"]] == [12]
    send(f"{e} {RIGHT}")
    untouched = hours("C")
    follow(send(f"{b} {d} {e} {f} {RIGHT}", 4)[0]["replace"])
    assert [hours(symbol) for symbol in "BCDEF"] == [CORRECTED, untouched, CORRECTED, CORRECTED, CORRECTED]


def test_a_generation_without_a_withdrawal_is_refused_and_harmless_options_are_not():
    send(f"{seasons('G')} {WRONG}")
    summary, said = send(f"{seasons('G')} {WRONG} --round 8")
    assert summary["withdraw"] == [] and "warning" not in said
    follow(send(f"{seasons('G')} {RIGHT} --generation 2", 4)[0]["replace"])
    assert hours("G") == CORRECTED


@pytest.mark.parametrize("step, other_at, other_rows", [(1, -1, 0), (1, 23000, 1), (-1, -23000, 1)])
def test_a_large_load_finds_other_rows_beyond_its_first_ones(step, other_at, other_rows):
    def load(times, price):
        rows = "".join(f"{MS + at},LARGE,{price},5\n" for at in times)
        path = write(f"large{other_at}-{price}", "time,symbol,price,size\n" + rows)
        return send(f"{path} --source large{other_at} --keep-both")

    load([other_at], 3)
    assert load(range(0, 24000 * step, step), 2)[0].get("other_rows", 0) == other_rows


def morning(symbol: str, name: str, hour: str = "02 10", prices: Any = (2, 3, 4)) -> str:
    rows = "".join(f"2024-07-{hour}:00:00.{i:06},{symbol},{price},5\n" for i, price in enumerate(prices))
    return write(symbol + name, "time,symbol,price,size\n" + rows) + " --source " + symbol


@pytest.mark.parametrize("zone, rows", [("+05:30", 3), ("-05:00", 4), ("UTC", 24000)])
def test_an_unrecorded_load_in_another_zone_stops_a_load_until_it_is_withdrawn(zone, rows):
    file = morning(f"ZONE{rows}", "a", prices=range(1, rows + 1))
    summary = send(f"- <{file} --time-zone={zone}")[0]
    for words in "--replace --dry-run", "", "--replace":
        refusal, said = send(f"{file} {RIGHT} {words}", 4)
        assert "with other times" in said and not refusal["replace_complete"]
        assert refusal["replace"][0].split()[-3:] == summary["withdraw"][0]["command"].split()[-3:]
    undo(summary)
    assert "warning" not in send(f"{file} {RIGHT}")[1]


def test_ordinary_repeats_are_not_taken_for_another_zone():
    for symbol, hour, before, prices in [("NEXTDAY", "03 10", (2, 3, 4), (2, 3, 4)),
                                         ("NEXTHOUR", "02 11", (2, 3, 4, 5), (2, 3, 4, 6)),
                                         ("FLAT", "02 11", (2, 3) * 4, (2, 3) * 4),
                                         ("GROWS", "02 10", (2, 3, 4), (2, 3, 4, 5))]:
        send(f"{morning(symbol, 'a', prices=before)} {RIGHT}")
        assert "warning" not in send(f"{morning(symbol, 'b', hour, prices)} {RIGHT}")[1]
    a, b, c = (morning("PERIODIC", hour, hour) for hour in ("02 10", "02 11", "02 12"))
    assert "warning" not in send(f"{a} {b} {RIGHT}")[1] + send(f"{c} {RIGHT}")[1]
    for hour in 10, 11:
        quotes = "".join(f"2024-07-06 {hour}:00:0{i},CLOSED{i},{i},9,1,1\n" for i in (1, 2, 3))
        file = write(f"closed{hour}", "time,symbol,bid,ask,bid_size,ask_size\n" + quotes)
        assert "warning" not in send(f"{file} {RIGHT}")[1]
    send(f"{morning('NOTED', 'a')} {WRONG}")
    for words in "--replace --dry-run", "--replace":
        assert "warning" not in send(f"{morning('NOTED', 'a')} {RIGHT} {words}")[1]


def test_a_file_that_has_grown_keeps_its_earlier_loads():
    def load(days, words, code=0):
        rows = "".join(f"2024-07-0{day} 10:00:00,GROWN,2,5\n" for day in range(1, days + 1))
        return send(write("grown", "time,symbol,price,size\n" + rows) + " " + words, code)

    for days in 1, 2:
        load(days, "--time-zone UTC")
    follow(load(3, RIGHT, 4)[0]["replace"])
    assert not commands_in(load(4, RIGHT)[1])
    assert hours("GROWN") == [f"2024-07-0{day}T14" for day in range(1, 5)]
    assert "keep 1 event outside" in load(3, RIGHT + " --replace")[1]


def test_a_generation_of_the_same_reading_is_stored_with_a_warning():
    send(f"{seasons('V')} {RIGHT}")
    summary, said = send(f"{seasons('V')} {RIGHT} --generation 2")
    assert summary["other_rows"] == 4
    follow(commands_in(said))
    assert hours("V") == CORRECTED


def test_a_killed_run_is_named_with_its_remedy():
    file = ticks("Z", 5000)
    stopped(file + " --source wrong", "Z", signal.SIGKILL)
    summary = send(file, 4)[0]
    assert "was killed" in run(summary["replace"][0], 1)[1] and not summary["replace_complete"]
    undo(send(file + " --source wrong")[0])
    follow(summary["replace"])
    assert stored("Z", "source") == 5000 * ["file"]


@pytest.mark.parametrize("zone", ["Australia/Adelaide", "Pacific/Kiritimati", "Pacific/Pago_Pago", "Asia/Tehran",
                                  "Asia/Kabul", "Asia/Yangon"])
def test_a_date_gives_its_daily_bar_or_is_refused(zone):
    rows = "".join(f"2024-01-{day},{zone},2,2,2,2,{day}\n" for day in (10, 11, 12))
    send(write("daily", "date,symbol,open,high,low,close,volume\n" + rows) + " --time-zone " + zone)
    node.set("time.zone", "America/New_York")
    query = f"sluice query --symbol {zone} --from 2024-01-11 --to 2024-01-12 --bars 1d --json"
    assert "two possible dates" in run(query, 4)[1]
    assert json.loads(run(query + f" --time-zone {zone}")[0])["volume"] == 11


def test_send_stops_at_withdrawn_rows_and_says_how_to_go_on():
    undo(send(f"{seasons('H')} {WRONG}")[0])
    summary, said = send(f"{seasons('H')} {seasons('I')} {RIGHT}", 1)
    assert (summary["refused_by_reason"], hours("H"), hours("I")) == ({"WITHDRAWN": 2}, CORRECTED[2:], [])
    follow(commands_in(said))
    assert hours("H") == hours("I") == CORRECTED


def test_the_range_leaves_out_the_originals_of_duplicates():
    send(ticks("J", 3))
    summary = send(ticks("J", 5))[0]
    assert summary["withdraw"][0]["first"] == stored("J", "ingestionId")[3].rpartition("-")[0]
    undo(summary)
    assert len(stored("J")) == 3
    summary, said = send("- <" + ticks("J", 5), 1)  # a new generation would double the first three
    assert "needs regular files" in said and summary["replace"] == [] and not summary["replace_complete"]
    follow(send(ticks("J", 5), 1)[0]["replace"])
    assert len(stored("J")) == 5


def test_each_source_gets_its_command_and_stays_text():
    sources = ["-x", "a b'$(exit 1)"]
    table = "source,time,symbol,price,size\n" + "".join(f"{source},{MS},K,2,5\n" for source in sources)
    summary = send(write("sources", table))[0]
    assert [each["source"] for each in summary["withdraw"]] == sources
    undo(summary)
    assert stored("K") == []


@pytest.mark.parametrize("by", [signal.SIGINT, signal.SIGKILL])
def test_a_second_start_names_both_parts_and_no_load_between_them(by):
    file = ticks(by.name, 5000)
    stopped(file, by.name, by)
    send(ticks("AFTER" + by.name, 3))
    undo(send(file + " --batch 2")[0])  # so that some batches have nothing but duplicates
    assert (stored(by.name), len(stored("AFTER" + by.name))) == ([], 3)


def test_a_second_start_skips_no_rows_that_were_withdrawn():
    file = ticks("L", 5000)
    follow(commands_in(stopped(file, "L", signal.SIGINT)))
    assert stored("L") == []
    follow(send(file, 1)[0]["replace"])
    assert len(stored("L")) == 5000


def test_a_second_start_doubles_no_rows_without_ids_after_an_unrelated_withdrawal():
    row = json.dumps({"type": "trade", "source": "q", "timestamp": "2024-01-02T14:30:00Z", "symbol": "Q", "price": 2})
    words = "--allow-missing-ids --json " + write("bare", (row + "\n") * 5000) + " " + write("bare2", row)
    stopped(words, "Q", signal.SIGINT)
    undo(send(ticks("UNRELATED", 3))[0])
    for _ in range(2):
        summary, said = send(words, 1)
        assert summary["accepted"] == 0 and "rows without ids" in said and "goes on" not in said
    follow(commands_in(said))
    assert len(stored("Q")) == 5001


def test_the_count_shows_a_simultaneous_load_in_the_range():
    with start(sending(ticks("R", 5000) + " --rate 50 --batch 2 --json-summary")) as slow:
        wait_until(lambda: stored("R"), "the slow load has begun")
        out = run(sending(ticks("MEANWHILE", 3)))[0]
        before = len(stored("R"))
        wait_until(lambda: len(stored("R")) > before, "the slow load has gone on")
        slow.send_signal(signal.SIGINT)
        summary = json.loads(slow.communicate(timeout=WAIT_S)[0])
    assert "  (3 events)\n" in out and f"the cluster at 127.0.0.1:{node.port}" in out
    load, = summary["withdraw"]
    assert "another load or feed" in run(load["command"] + " --yes --while-running", 4)[1]
    counted = json.loads(run(load["command"] + " --dry-run --json --while-running", 4)[0])
    assert load["events"] == summary["accepted"] == counted["events"] - 3
    assert "simultaneous load" in run(sending(ticks("R", 5000) + " --source moved --replace"), 1)[1]
    run(load["command"] + " --symbol R --yes --while-running")
    assert "partly withdrawn" in run(sending(ticks("R", 5000) + " --source moved --replace"))[1]
    assert (len(stored("R")), len(stored("MEANWHILE"))) == (5000, 3)


def test_a_replacement_says_what_it_cannot_know():
    send(ticks("S", 3))
    assert "another load had stored stay" in run(sending(ticks("S", 5)))[0]
    undo(send(ticks("T", 3))[0])
    summary, said = send(f"- <{ticks('T', 3)} {ticks('S', 4)}", 1)  # stops before the file that overlaps
    assert "has not checked all rows" in said and not summary["replace_complete"]
    summary, said = send("- <" + ticks("T", 3), 1)
    assert "unless the pipe can give" in said and not summary["replace_complete"]


def relay(listener: socket.socket, last_symbol: str | None) -> None:
    """Relays one connection to the node. It ends without a receipt when an event of last_symbol is stored."""
    with listener.accept()[0] as client, socket.create_connection(("127.0.0.1", node.port)) as server:
        while data := (ready := select.select([client, server], [], [], WAIT_S)[0][0]).recv(65536):
            (server if ready is client else client).sendall(data)
            if last_symbol and last_symbol.encode() in data:
                wait_until(lambda: stored(last_symbol), "the event is stored")
                return


@pytest.mark.parametrize("lost", [0, 2])
def test_a_lost_receipt_is_made_up_for_unless_it_is_the_first(lost):
    symbols = [f"LOST{lost}{i}" for i in range(3)]
    file = write("lost", "time,symbol,price,size\n" + "".join(f"{MS},{symbol},2,5\n" for symbol in symbols))
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(WAIT_S)
        with start(f"sluice send - <{file} --address 127.0.0.1:{listener.getsockname()[1]} --batch 1 --in-flight 1 "
                   "--generation 1 --count 3 --keep-both --json-summary") as p:  # opens no connection to compare
            relay(listener, symbols[lost])
            relay(listener, None)
            summary = json.loads(p.communicate(timeout=WAIT_S)[0])
    assert (summary["duplicates"], summary["withdraw_complete"]) == (1, lost > 0), summary["withdraw"]
    follow([each["command"] for each in summary["withdraw"]])
    assert [len(stored(symbol)) for symbol in symbols] == [lost == 0, 0, 0]


def test_every_kind_of_input_gets_its_generation():
    def ids(words: str) -> list[str]:
        return re.findall(r"^(\S+) \d+ \d+ ACCEPTED", run(sending("--history --receipts-file - " + words))[0], re.M)

    own = {"type": "trade", "id": "n" * 61, "timestamp": "2024-01-02T14:30:00Z", "symbol": "M", "price": "2"}
    pathlib.Path(WORK, "20240102").write_bytes(blocks(itch([*opening(), ("P", 1, 0, b"B", 5, stock(1), 20000, 1)])))
    for i, words in enumerate([ticks("M", 2), "20240102", "--generate 3 --run 1",
                               "--json " + write("own.json", json.dumps(own)),
                               "--csv " + write("own.csv", ",".join(own) + "\n" + ",".join(own.values())),
                               write("flat.json", json.dumps({"time": MS, "ticker": "M", "last": 2}))]):
        plain = ids(f"{words} --source kind{i}")
        assert plain and ids(f"{words} --source kind{i} --generation 12") == [each + "~12" for each in plain]
    assert "n" * 61 + "~12" in stored("M", "id")
    assert "longer than 64 bytes" in send("own.csv --source long --generation 123", 4)[1]


def test_cancels_and_the_matching_of_trades_work_in_a_generation():
    send(write("cancel", f"time,symbol,price,size,trade_id,cancels\n{MS},N,2,5,a,\n{MS},N,3,7,b,\n{MS + 1},N,,,,a\n")
         + " --generation 2")
    assert json.loads(node.cli("query", "--symbol", "N", "--bars", "1m", "--json").stdout)["volume"] == 7
    send(write("stream", json.dumps({"e": "trade", "E": MS, "s": "OUSDT", "t": 7, "p": "3", "q": "1", "T": MS,
                                     "m": True, "M": True})))
    daily = write("OUSDT-trades-2024-01-02.csv", "".join(f"{n},3,1,3,{MS}123,True,True\n" for n in (7, 8)))
    undo(send(daily)[0])
    assert stored("OUSDT", "tradeId") == ["7"]
    send(daily + " --generation 2")
    assert stored("OUSDT", "tradeId") == ["7", "8"]
    write(daily, "".join(f"{n},{n - 4},1,3,{MS}123,True,True\n" for n in (7, 8)))
    send(daily + " --replace")
    assert stored("OUSDT", "price") == [3, 4]


def test_python_tells_what_to_withdraw_and_takes_a_generation():
    rows = [dict(time=at[:10] + "T10:00:00", symbol="P", price=2, size=5, source="py" + at[6]) for at in CORRECTED]
    with sluice.Client(f"127.0.0.1:{node.port}") as client:
        follow([each.command for each in client.send(rows, time_zone="-05:00", history=True).withdraw])
        assert stored("P") == []
        with pytest.raises(sluice.RefusedError, match="(?s)WITHDRAWN.*generation=2") as refused:
            client.send(rows, time_zone="America/New_York", history=True)
        assert [each.source for each in refused.value.result.withdraw] == ["py7"]
        follow(commands_in(str(refused.value)))
        for ranges in 2, 0:
            assert len(client.send(rows, time_zone="America/New_York", history=True, generation=2).withdraw) == ranges
        with pytest.raises(sluice.RequestError, match="generation"):
            client.send(rows, generation=0)
    assert hours("P") == CORRECTED
