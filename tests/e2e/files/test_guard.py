"""test_guard.py - a file that was loaded with another reading is never stored a second time, and ordinary loads need no
option (docs/design/loads.md#the-guard). Every command runs with a new home, as on another machine."""
import csv
import itertools
import json
import os
import pathlib
import re
import shutil
import subprocess
from datetime import datetime, timedelta, timezone
from typing import Any, Iterator

import pytest

import sluice
from sluice_cluster import Cluster
from sluice_node import BIN, WAIT_S, WORK, Node
from test_loads import Row, Source

NEW_YORK, UTC = ("--time-zone", "America/New_York"), ("--time-zone", "UTC")
homes = (os.path.join(WORK, f"home{n}") for n in itertools.count())


@pytest.fixture(scope="module", name="node")
def shared() -> Iterator[Node]:
    with Node("guard") as node:
        yield node


def shell(source: Source, words: list[str], code: int = 0, **more: str) -> subprocess.CompletedProcess[str]:
    env = {**os.environ, "XDG_STATE_HOME": next(homes), "SLUICE_SOCKET": source.node.socket,
           "PATH": os.path.abspath(BIN) + ":" + os.environ["PATH"], **more}
    done = subprocess.run(words, env=env, text=True, capture_output=True, timeout=WAIT_S)
    assert done.returncode == code, done
    return done


def send(source: Source, path: pathlib.Path, *words: str, code: int = 0) -> dict[str, Any]:
    done = shell(source, ["sluice", "send", str(path), "--json-summary", *source.words, *words], code)
    return {**json.loads(done.stdout or "{}"), "said": done.stderr}


def send_unrecorded(source: Source, path: pathlib.Path, *words: str, code: int = 0) -> str:
    """A pipe gets no record, like a load of release 0.8."""
    return shell(source, ["bash", "-c", 'cat "$0" | sluice send - "$@"', str(path), *source.words, *words], code).stderr


def follow(source: Source, said: str) -> None:
    commands = re.findall(r"^  (sluice .*)", said, re.M)
    assert commands, said
    for command in commands:
        shell(source, ["bash", "-c", command.replace("withdraw add", "withdraw add --yes --while-running")])


def stored(source: Source) -> list[tuple[Any, ...]]:
    lines = source.node.insist("query", "--source", source.name, "--as-sent", "--json", "--barrier").stdout.splitlines()
    return [(e["timestamp"][5:16], e["symbol"], e.get("price", e.get("close")), e.get("size", e.get("volume", 0)))
            for e in map(json.loads, lines)]


def file(source: Source, text: str | list[Row]) -> pathlib.Path:
    return pathlib.Path(source.file(text))


def trades(days: Any = (5,), hours: Any = (10, 12, 15)) -> str:
    return "Date,Clock,Market,Name,Qty,Price\n" + "".join(
        f"2024-07-{day:02},{hour}:31:00,NSE,ACME,5,{day}{hour}.5\n" for day in days for hour in hours)


def maps(**changed: str) -> list[str]:
    fields = {"Clock": "timestamp", "Market": "attributes.Market", "Name": "symbol", "Qty": "size", **changed}
    return [word for column, field in fields.items() for word in ("--map", f"{column}={field}")]


def bars(first: int, n: int, volume: int = 7) -> str:
    begin = datetime(2024, 7, 5, 14, 30, tzinfo=timezone.utc)
    return "time,symbol,open,high,low,close,volume\n" + "".join(
        f"{begin + timedelta(minutes=5 * (first + i)):%FT%TZ},A,{100 + i},999,1,{100 + i},{volume}\n"
        for i in range(n))


RIGHT, TRUTH = [*maps(), *NEW_YORK], [(f"07-05T{hour + 4}:31", "ACME", 500.5 + hour, 5) for hour in (10, 12, 15)]
AT_START = ["--bar-length", "5m", "--bar-time", "start"]
MISREADINGS = pytest.mark.parametrize("wrong", [
    [*maps(Qty="attributes.Qty"), *NEW_YORK], [*maps(Clock="attributes.Clock"), *NEW_YORK],
    [*maps(Market="symbol", Name="attributes.Name"), *NEW_YORK], [*maps(), "--time-zone=-05:00"]],
    ids=["size", "midnight", "market", "zone"])


@MISREADINGS
def test_a_second_reading_is_refused_and_its_command_replaces_the_first(node: Node, wrong: list[str]) -> None:
    source = Source(node)
    send(source, file(source, trades()), *wrong)
    before, copy = stored(source), file(source, trades())
    summary = send(source, copy, *RIGHT, code=4)
    assert summary["sent"] == 0 and stored(source) == before != TRUTH and len(summary["replace"]) == 1
    follow(source, summary["said"])
    assert stored(source) == TRUTH and send(source, copy, *RIGHT)["duplicates"] == 3
    assert "another reading" in send(source, copy, *wrong, code=4)["said"] and stored(source) == TRUTH


@MISREADINGS
def test_stored_events_reveal_an_unrecorded_reading(node: Node, wrong: list[str]) -> None:
    source = Source(node)
    path = file(source, trades())
    send_unrecorded(source, path, *wrong)
    before = stored(source)
    assert "another reading" in send_unrecorded(source, path, *RIGHT, code=4)
    said = send(source, path, *RIGHT, code=4)["said"]
    if "Qty=attributes.Qty" not in wrong:  # those events lie outside the file's symbols and times
        send(source, path, *RIGHT, "--replace", code=4)
    assert stored(source) == before and source.withdrawals() == 0
    follow(source, said)
    assert stored(source) == TRUTH


def seasons(rows: int) -> str:
    """Its first third is in winter, so a wrong zone shifts the rows by two amounts."""
    return "time,symbol,price,size\n" + "".join(
        f"2024-0{1 if i < rows // 3 else 7}-05 10:00:00.{i:06},A,{i + 1},5\n" for i in range(rows))


@pytest.mark.parametrize("command", ['cat "$0" | sluice send - "$@"', 'sluice send - "$@" <"$0"'])
def test_the_advice_for_a_refused_pipe_replaces_all_its_batches(node: Node, command: str) -> None:
    source = Source(node)
    path = file(source, seasons(3000))
    send_unrecorded(source, path, *UTC)
    said = shell(source, ["bash", "-c", command, str(path), *source.words, *NEW_YORK], 4).stderr
    assert "save the input to a file" in said and "withdraw add" not in said
    follow(source, send(source, path, *NEW_YORK, "--replace", code=4)["said"])
    assert [row[0] for row in stored(source)] == 1000 * ["01-05T15:00"] + 2000 * ["07-05T14:00"]


def test_the_advice_of_python_replaces_all_slices(node: Node) -> None:
    source = Source(node)
    path = file(source, seasons(6000))
    rows = list(csv.DictReader(path.read_text().splitlines()))
    with sluice.Client(source.words[-1]) as client:
        client.send(rows, source=source.name, time_zone="UTC", history=True, keep_both=True)
        with pytest.raises(sluice.DataError, match="all rows from a CSV or Parquet file") as refusal:
            client.send(rows, source=source.name, time_zone="America/New_York", history=True)
    [command] = re.findall(r"^  (sluice .*)", str(refusal.value), re.M)
    follow(source, shell(source, [*command.replace("FILE", str(path)).split(), *source.words, *NEW_YORK], 4).stderr)
    assert [row[0] for row in stored(source)] == 2000 * ["01-05T15:00"] + 4000 * ["07-05T14:00"]


@pytest.mark.parametrize("date, days, zone, wrong, code", [
    ("{:02}/01/2024 10:00", range(1, 13), "America/New_York", "mdy", 0),  # summer time begins between the two dates
    ("{:02}/03/2024 00:00", range(4, 8), "Asia/Tokyo", "mdy", 0),  # in UTC, it is the day before
    ("{:02}/03/2024 22:00", range(8, 29), "America/Chicago", "mdy", 4),  # the first load stops at the 13th
    ("{:02}-Mar-24 10:00", range(11, 16), "UTC", "ymd", 0)])
def test_stored_events_reveal_a_wrong_order_of_the_date(node: Node, date: str, days: range, zone: str, wrong: str,
                                                        code: int) -> None:
    source, truth = Source(node), Source(node)
    text = "time,symbol,price,size\n" + "".join(
        f"{date.format(day)}:{i:02},A,{day}{i:02},5\n" for day in days for i in range(20 if code == 0 else 1))
    path, words = file(source, text), ["--time-zone", zone, "--batch", "5", "--date-order"]
    send_unrecorded(source, path, *words, wrong, code=code)
    before = stored(source)
    said = send(source, path, *words, "dmy", code=4)["said"]
    assert "with other times" in said and stored(source) == before
    follow(source, said)
    send(truth, file(truth, text), *words, "dmy")
    assert stored(source) == stored(truth)


@pytest.mark.parametrize("wrong", [UTC, (*NEW_YORK, "--price-unit", "0.01")])
def test_another_source_takes_a_copy_but_no_other_reading(node: Node, wrong: tuple[str, ...]) -> None:
    first, second, copy, renamed = (Source(node) for _ in range(4))
    second.words.remove("--keep-both")
    text = trades().replace(".5\n", "\n")
    path = file(first, text)
    send(first, path, *maps(), *wrong)
    said = send(second, path, *RIGHT, code=4)["said"]
    assert "--keep-both" in said and stored(second) == []
    assert send(renamed, file(renamed, text), *RIGHT)["accepted"] == 3
    follow(second, said)
    send(copy, path, *RIGHT)
    assert stored(first) == [] and stored(second) == stored(copy) == stored(renamed)


def test_the_same_command_is_refused_if_it_now_reads_the_file_differently(node: Node, tmp_path: pathlib.Path) -> None:
    """The zone's rules change, as a later release may change a reading. One row is too little for samples."""
    source = Source(node)
    words = ["sluice", "send", str(file(source, trades(hours=[10]))), *source.words, *RIGHT]
    (tmp_path / "America").mkdir()
    shutil.copy("/usr/share/zoneinfo/America/Chicago", tmp_path / "America/New_York")
    shell(source, words, TZDIR=str(tmp_path))
    follow(source, shell(source, words, 4).stderr)
    assert stored(source) == TRUTH[:1]


def test_bars_whose_times_were_edited_replace_their_first_load(node: Node) -> None:
    source = Source(node)
    send(source, file(source, bars(1, 78)), *AT_START)
    follow(source, send(source, file(source, bars(0, 78)), *AT_START, code=4)["said"])
    assert [bar[2] for bar in stored(source)] == list(range(100, 178)) and stored(source)[0][0] == "07-05T14:30"


@pytest.mark.parametrize("is_recorded", [True, False])
def test_bars_that_were_stored_one_length_late_are_replaced(node: Node, is_recorded: bool) -> None:
    source = Source(node)
    path, words = file(source, bars(1, 78)), ["--bar-length", "5m", "--bar-time"]
    (send if is_recorded else send_unrecorded)(source, path, *words, "start")
    follow(source, send(source, path, *words, "end", code=4)["said"])
    assert [bar[2] for bar in stored(source)] == list(range(100, 178)) and stored(source)[0][0] == "07-05T14:30"


def test_a_file_that_has_grown_is_refused_only_in_another_reading(node: Node) -> None:
    source = Source(node)
    path = file(source, "")
    for hours, decimals in ([10], "9"), ([10, 12], "8"):
        path.write_text(trades(hours=hours))
        assert send(source, path, *maps(), *UTC, "--round", decimals)["accepted"] == 1
    path.write_text(trades())
    follow(source, send(source, path, *RIGHT, code=4)["said"])
    assert stored(source) == TRUTH


def test_a_replacement_does_not_leave_the_unrecorded_beginning_of_a_file(node: Node) -> None:
    source = Source(node)
    path = file(source, trades(hours=[10, 12]))
    send_unrecorded(source, path, *maps(), *UTC)
    path.write_text(trades())
    assert send(source, path, *maps(), *UTC)["accepted"] == 1
    follow(source, send(source, path, *RIGHT, "--replace", code=4)["said"])
    assert stored(source) == TRUTH


def test_ordinary_loads_need_no_option(node):
    wide = "time,A,B\n" + "".join(f"2024-07-05T14:3{n}:00Z,1{n},2{n}\n" for n in range(4))
    columns = [["--symbol", name, "--map", name + "=price"] for name in "AB"]
    equal = "time,A,A_ADJ,B\n" + "".join(f"2024-07-05T14:3{n}:00Z,1{n},1{n},1{n}\n" for n in range(4))
    equal_columns = [["--symbol", name, "--map", name + "=price"] for name in ("A", "B", "A_ADJ")]
    equal_names = trades() + trades().partition("\n")[2].replace("ACME", "B")
    two_names = trades() + trades(hours=(11, 13, 14)).partition("\n")[2].replace("ACME", "B")
    for events, loads in [(6, [(trades(hours=hours), RIGHT) for hours in ((10, 11, 12), (13, 14, 15))]),
                          (15, [(trades(range(day, day + 3)), RIGHT) for day in (1, 2, 3)]),
                          (40, [(bars(0, 20, volume), AT_START) for volume in (7, 8)]),
                          (6, [(two_names, [*RIGHT, "--only", "Name=" + name]) for name in ("ACME", "B")]),
                          (6, [(equal_names, [*RIGHT, "--only", "Name=" + name]) for name in ("ACME", "B")]),
                          (12, [(equal, words + more) for more in ([], ["--replace"]) for words in equal_columns]),
                          (8, [(wide, words) for words in 2 * columns])]:
        source = Source(node)
        path = file(source, "")
        for text, words in loads:
            path.write_text(text)
            assert "--replace" not in send(source, path, *words)["said"]
        assert len(stored(source)) == events


def test_the_same_column_under_a_corrected_symbol_is_another_reading(node: Node) -> None:
    source = Source(node)
    path = file(source, "time,price\n" + "".join(f"2024-07-05T14:3{n}:00Z,1{n}\n" for n in range(4)))
    send(source, path, "--symbol", "WRONG")
    follow(source, send(source, path, "--symbol", "A", "--map", "price=price", code=4)["said"])
    assert [row[1] for row in stored(source)] == 4 * ["A"]


def test_a_withdrawn_load_does_not_stop_another_reading(node: Node) -> None:
    source = Source(node)
    path = file(source, trades())
    follow(source, "  " + send(source, path, *maps(), *UTC)["withdraw"][0]["command"])
    send(source, path, *RIGHT)
    assert stored(source) == TRUTH


def test_a_killed_replacement_of_a_reading_is_repaired_by_repeating_it(node: Node) -> None:
    for step in itertools.count(1):
        source = Source(node)
        path = file(source, trades())
        send(source, path, *maps(Clock="attributes.Clock"), *NEW_YORK)
        code = source.disturbed(path, step, *RIGHT, "--replace")
        send(source, path, *RIGHT, "--replace")
        assert stored(source) == TRUTH and source.withdrawals() == 1
        if code >= 0:
            assert code == 0 and step > 10
            break


def test_every_node_knows_a_load_also_after_a_restart() -> None:
    cluster = Cluster("known", tls=False)
    cluster.start()
    cluster.init()
    cluster.healthy()
    first, second, absent = sorted(cluster, key=lambda member: member is not cluster.leader())
    absent.stop()
    source = Source(second)
    path = file(source, [Row(1)])
    send(source, path, "--map", "size=attributes.size")
    absent.start()
    first.stop()
    source.node, source.words[-1] = absent, f"127.0.0.1:{absent.port}"
    assert "was loaded before" in send(source, path, code=4)["said"]
    first.start()
    cluster.stop()


def test_python_refuses_rows_of_the_past_in_another_reading(node: Node) -> None:
    """tests/ecosystem/test_parquet_loads.py has the cases with tables."""
    source = Source(node)
    rows = [dict(time=f"2024-07-05T{hour}:31:00", symbol="ACME", price=500.5 + hour, size=5) for hour in (10, 12, 15)]
    send(source, file(source, trades()), *RIGHT)
    with sluice.Client(source.words[-1]) as client:
        for zone, difference in ("UTC", "times"), ("America/New_York", "values or ids"):
            with pytest.raises(sluice.DataError, match="with other " + difference) as refusal:
                client.send(rows, source=source.name, time_zone=zone, history=True)
        assert stored(source) == TRUTH
        follow(source, str(refusal.value))
        for accepted in 3, 0:
            result = client.send(rows, source=source.name, time_zone=zone, history=True, keep_both=True)
            assert result.accepted == accepted
    assert stored(source) == TRUTH
