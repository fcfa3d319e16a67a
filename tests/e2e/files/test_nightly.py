"""test_nightly.py - a nightly `sluice send --replace` keeps good data, and prints only advice that works."""
import itertools
import os
import pathlib
import random
import re
import subprocess
from collections import Counter
from typing import Iterable, Iterator

import pytest

from archive_rig import in_one_pack, in_store
from s3_server import KEY, REGION, SECRET, S3Server
from sluice_node import BIN, WAIT_S, Node
from test_loads import Row, Source, table

BARS = "date,symbol,open,high,low,close,volume\n"


@pytest.fixture(scope="module", name="node")
def shared() -> Iterator[Node]:
    with Node("nightly") as node:
        yield node


def bars(days: Iterable[int], symbol: str = "A", volume: int = 7) -> str:
    return "".join(f"2024-01-{day:02},{symbol},1,1,1,1,{volume}\n" for day in days)


def market(symbols: Iterable[int], volume: int) -> str:
    return BARS + "".join(bars([2], f"S{n}", volume) for n in symbols)


def count(source: Source, *words: str) -> int:
    return int(source.node.cli("query", "--source", source.name, "--count", *words).stdout)


def follow(node: Node, said: str) -> None:
    """Runs the one command that a message suggests."""
    [command] = re.findall(r"^  (sluice .*)", said, re.M)
    subprocess.run(["bash", "-c", command.replace("withdraw add", "withdraw add --yes --while-running")], check=True,
                   env=dict(os.environ, SLUICE_SOCKET=node.socket, XDG_STATE_HOME=os.path.dirname(node.data),
                            PATH=os.path.abspath(BIN) + ":" + os.environ["PATH"]), timeout=WAIT_S)


@pytest.mark.parametrize("step, is_adjusted", itertools.product([1, -1], [False, True]))
def test_a_moving_window_keeps_its_history_without_a_warning(node: Node, step: int, is_adjusted: bool) -> None:
    source = Source(node)
    path = pathlib.Path(source.file(""))
    for night in range(15, 15 + 3 * step, step):
        path.write_text(BARS + "".join(
            bars(range(night - days * step, night, step), symbol, night if is_adjusted else 7) +
            bars([night], symbol, 1) for symbol, days in (("A", 5), ("B", 3))))
        assert "warning" not in source.send(path, "--replace")["said"]
    assert step < 0 or "warning" not in source.send(path, "--replace")["said"]  # a holiday
    assert (count(source), source.withdrawals()) == (14, 4 if is_adjusted else 2)  # one for both would hide B's history


def test_a_window_that_only_loses_rows_at_a_weekend_gets_no_warning(node: Node) -> None:
    source = Source(node)
    path = pathlib.Path(source.file(""))
    for first, last in (1, 4), (2, 5), (3, 5), (4, 5), (5, 8):
        path.write_text(BARS + bars(range(first, last + 1)))
        assert "warning" not in source.send(path, "--replace")["said"]
    assert count(source) == 8


def hours(days: Iterable[int], size: int = 5) -> str:
    return "time,price,size\n" + "".join(
        f"2024-01-{day:02} {hour}:00:00,{day}{hour},{size if hour == 12 else 5}\n"
        for day in days for hour in (10, 12, 14))


@pytest.mark.parametrize("versions, symbol, zone, left", [
    ([hours([2]), hours([2], 6), hours([2], 6)], "A", "America/New_York", 2),
    ([hours([1, 2, 3]), hours([2, 3, 4]), hours([2, 3, 4])], "A", "America/New_York", 6),
    ([hours([1, 2, 3]), hours([2, 3, 4]), hours([3, 4, 5])], "A", "America/New_York", 9),
    ([hours([1, 2, 3]), hours([2, 3, 4]), hours([2, 3, 4])], "B", "UTC", 9)],
    ids=["edited", "window", "next", "symbol"])
def test_earlier_versions_with_corrected_options_get_a_command(
        node: Node, versions: list[str], symbol: str, zone: str, left: int) -> None:
    source, right = Source(node), ("--symbol", symbol, "--time-zone", zone)
    path = pathlib.Path(source.file(""))
    for text in versions[:-1]:
        path.write_text(text)
        source.send(path, "--replace", "--symbol", "A", "--time-zone", "UTC")
        source.send([Row(1, "OTHER")])
    path.write_text(versions[-1])
    summary, rows = source.send(path, "--replace", *right), versions[-1].count("\n") - 1
    assert summary["leftovers"] == left and count(source) == rows + left + 1
    follow(node, summary["said"])
    assert count(source) == rows + 1 and count(source, "--symbol", "OTHER") == 1


def test_a_frozen_earlier_version_does_not_stop_a_correction() -> None:
    with S3Server() as s3:
        node = Node("frozen", **in_store(s3.endpoint, REGION, KEY, SECRET, "s3://ticks/log"))
        source, wrong = Source(node), ("--replace", "--symbol", "A", "--time-zone", "UTC")
        path = pathlib.Path(source.file(hours([1, 2])))
        with in_one_pack(node):
            source.send(path, *wrong)
        node.configure({**node.keys, "archive.delay_s_max": 3600})
        packs = [v for name, versions in s3.objects.items() if name.endswith(".pack") for v in versions]
        for pack in packs:
            pack.thaw = "frozen"
        with node:
            path.write_text(hours([22, 23]))
            source.send(path, *wrong)
            said = source.send(path, *wrong[:-1], "America/New_York")["said"]
            assert "cannot check the loads of earlier versions" in said
            assert (count(source, "--from", "2024-01-20T00:00:00Z"), source.withdrawals()) == (6, 1)


def test_jobs_that_change_their_options_without_a_mistake_get_no_warning(node: Node) -> None:
    source = Source(node)
    path = pathlib.Path(source.file(""))
    for night in 3, 4, 5:  # one path serves two symbols, and the last night adds a harmless option
        for size, symbol in enumerate("AB"):
            path.write_text(hours([night - 2]) + hours([night - 1], size + 1)[16:] + hours([night], 9)[16:])
            said = source.send(path, "--replace", "--symbol", symbol, "--time-zone", "UTC",
                               *["--map", "price=price"] * (night == 5))["said"]
            assert "warning" not in said
    assert count(source) == 2 * 5 * 3


@pytest.mark.parametrize("text, option, values", [
    ("time,price,size\n2024-01-02 16:00:00,1,5\n", "--symbol", ("FUND1", "FUND2")),
    ("time,symbol,price,size\n09:30:00,A,1,5\n16:00:00,A,1,5\n", "--date", ("2024-01-02", "2024-01-03"))])
def test_identical_files_in_two_directories_hide_nothing(
        node: Node, tmp_path: pathlib.Path, text: str, option: str, values: tuple[str, str]) -> None:
    source, said = Source(node), []
    text = text.replace(",5\n", f",{source.name[1:]}\n")
    for rows in text, text + text.splitlines()[-1].replace("16:", "17:") + "\n":
        for value in values:
            path = tmp_path / value / "close.csv"
            path.parent.mkdir(exist_ok=True)
            path.write_text(rows)
            said.append(source.send(path, "--replace", "--time-zone", "UTC", option, value)["said"])
        assert (count(source), source.withdrawals()) == (2 * (rows.count("\n") - 1), 0)
    assert ["warning" in each for each in said] == [False, True, False, False]
    follow(node, said[1])
    assert count(source) == text.count("\n") + 1


def test_a_wrong_zone_is_repaired_after_the_file_has_moved(node: Node, tmp_path: pathlib.Path) -> None:
    source = Source(node)
    path = pathlib.Path(source.file(hours([2])))
    source.send(path, "--symbol", "A", "--time-zone", "UTC")
    moved = tmp_path / path.name
    moved.write_text(path.read_text())
    assert "warning" not in source.send(moved, "--replace", "--symbol", "A", "--time-zone", "Asia/Tokyo")["said"]
    assert count(source) == 3


def test_the_zone_of_parallel_loads_is_repaired_for_each_symbol(node: Node) -> None:
    source = Source(node)
    paths = {symbol: pathlib.Path(source.file(hours([2]))) for symbol in "ABC"}
    loads = [source.start(path, "--symbol", symbol, "--time-zone", "UTC", "--rate", "2", "--batch", "1")
             for symbol, path in paths.items()]
    assert [process.wait(WAIT_S) for process in loads] == [0, 0, 0]
    for done, (symbol, path) in enumerate(paths.items(), 1):
        assert "warning" not in source.send(path, "--replace", "--symbol", symbol, "--time-zone", "Asia/Tokyo")["said"]
        assert (count(source), count(source, "--to", "2024-01-02T06:00:00Z")) == (9, 3 * done)


def test_a_preview_lists_the_warnings_in_its_summary(node: Node) -> None:
    text = "time,symbol,price\n2024-01-02T09:30:01Z,A,1\n"
    assert Source(node).send(text, "--replace", "--dry-run")["warnings"] == ["size-missing"]


@pytest.mark.parametrize("right", [bars([3, 4, 5]), bars([2], volume=1) + bars([3]) + bars([2, 3], "B")])
def test_rows_that_no_window_has_left_behind_get_a_warning(node: Node, right: str) -> None:
    source = Source(node)
    source.send(BARS + bars([2, 3, 4]) + bars([2, 3], "B"))
    assert "keep 1 event outside" in source.send(BARS + right, "--replace")["said"]


@pytest.mark.parametrize("first, second", itertools.permutations(["trade", "quote", "bar"], 2))
def test_replacing_one_type_of_a_growing_file_keeps_the_other(node: Node, first: str, second: str) -> None:
    source, text = Source(node), "time,symbol,price,size,bid,ask,open,high,low,close,volume\n"
    path = pathlib.Path(source.file(""))

    def replace(kind: str) -> str:
        summary = source.send(path, "--replace", "--type", kind,
                              *["--bar-length", "1m", "--bar-time", "start"] * (kind == "bar"))
        assert "warning: the earlier" not in summary["said"] and summary["withdrawals"] == 0
        return summary["said"]

    advice = []
    for minute in 1, 2, 3:
        text += f"2024-03-05T14:3{minute}:00Z,A,2,5,1,3,2,2,2,2,5\n"
        path.write_text(text)
        advice += [replace(first), replace(second)]
        assert count(source, "--type", first) == count(source, "--type", second) == minute
    assert ["mistake" in said for said in advice] == [False, True, True, False, False, False]
    follow(node, advice[1])
    assert (count(source, "--type", first), count(source, "--type", second)) == (2, 3)


def test_interleaved_jobs_get_no_warning_and_a_lost_symbol_gets_a_command(node: Node) -> None:
    source = Source(node)
    path = pathlib.Path(source.file(BARS + bars([2, 3]) + bars([2], "B")))
    source.send(path, "--replace")
    path.write_text(BARS + bars([2, 3]))
    summary = source.send(path, "--replace")
    follow(node, summary["said"])
    assert (summary["leftovers"], count(source), count(source, "--symbol", "B")) == (1, 2, 0)
    paths = [pathlib.Path(source.file(BARS + bars([2, 3], job + "1") + bars([2, 3], job + "2"))) for job in "XY"]
    for _ in range(2):
        for process in [source.start(path, "--replace", "--rate", "5", "--batch", "1") for path in paths]:
            said = process.communicate(timeout=WAIT_S)[1]
            assert process.returncode == 0 and "warning" not in said and "withdraw" not in said, said


def test_a_wide_file_keeps_other_columns_and_a_wrong_symbol_is_repaired(node: Node) -> None:
    source = Source(node)
    path = pathlib.Path(source.file("time,AAPL,MSFT\n2024-02-01T15:00:00Z,180,400\n"))
    for symbol, column in ("AAPL", "AAPL"), ("TYPO", "MSFT"), ("MSFT", "MSFT"):
        said = source.send(path, "--replace", "--symbol", symbol, "--map", column + "=price",
                           *["--map", "AAPL=-"] * (symbol == "TYPO"))["said"]
    assert sorted(row.symbol for row in source.shown()) == ["AAPL", "MSFT"]
    follow(node, said)
    assert [row.symbol for row in source.shown()] == ["MSFT"]


@pytest.mark.parametrize("words", [(), ("--map", "price=price")])
def test_a_wrong_symbol_source_and_zone_are_repaired_together(node: Node, words: tuple[str, ...]) -> None:
    wrong, right = Source(node), Source(node)
    right.words.remove("--keep-both")
    path = pathlib.Path(wrong.file("time,price,size\n2024-02-01 15:00:00,180,4\n"))
    for source, symbol, zone in (wrong, "TYPO", "UTC"), (right, "AAPL", "America/New_York"):
        assert "partly" not in source.send(path, "--replace", "--symbol", symbol, "--time-zone", zone, *words)["said"]
    assert (count(wrong), count(right)) == (0, 1)


def test_a_load_that_stays_gets_a_warning_until_it_is_hidden(node: Node) -> None:
    source, right = Source(node), ("--symbol", "AAPL", "--map", "b=price")
    path = pathlib.Path(source.file("time,a,b,size\n2024-02-01T15:00:00Z,180,400,4\n"))
    source.send(path, "--symbol", "TYPO", "--map", "a=price")
    source.send(path, *right)
    for _ in range(2):
        said = source.send(path, "--replace", *right)["said"]
        assert "warning: these files were also loaded" in said
    follow(node, said)
    assert "also loaded" not in source.send(path, "--replace", *right)["said"]
    assert [row.symbol for row in source.shown()] == ["AAPL"]


def test_a_wrong_zone_is_repaired_after_a_part_of_its_load_was_withdrawn(node: Node) -> None:
    source = Source(node)
    path = pathlib.Path(source.file("time,symbol,price,size\n2024-02-01 15:00:00,A,1,4\n2024-02-01 15:00:00,B,1,4\n"))
    [load] = source.send(path, "--time-zone", "UTC")["withdraw"]
    follow(node, f"  {load['command']} --symbol A")
    assert "it gets hidden, too" in source.send(path, "--replace", "--time-zone", "America/New_York")["said"]
    assert count(source) == count(source, "--from", "2024-02-01T16:00:00Z") == 2


def test_a_repeated_id_late_in_a_known_file_changes_nothing(node: Node) -> None:
    source, rows = Source(node), [Row(n % 60, id=f"t{n}") for n in range(600)]
    path = pathlib.Path(source.file(rows))
    source.send(path)
    path.write_text(table(rows + [rows[0]._replace(price=2)]))
    summary = source.send(path, "--replace", code=None)
    assert summary["code"] > 0 and "nothing was changed" in summary["said"] and count(source) == 600


def test_many_rows_of_one_symbol_and_time_are_corrected_and_restored(node: Node) -> None:
    source, first = Source(node), [Row(1, price=n + 1) for n in range(1200)]
    source.send(first)
    for rows in first[:700] + [Row(1, price=5000)] + first[701:], first:
        plan = source.send(rows, "--replace", "--dry-run")
        assert (plan["missing"], plan["stale"]) == (1, 1)
        source.send(rows, "--replace")
        assert source.send(rows)["duplicates"] == len(rows) and source.shown() == rows


def test_the_commands_for_a_wrong_type_include_corrections(node: Node) -> None:
    source = Source(node)
    path = pathlib.Path(source.file(""))
    for price, kind in (2, "trade"), (3, "trade"), (3, "quote"):
        path.write_text("time,symbol,price,size,bid,ask\n" + "".join(
            f"2024-03-05T14:3{n}:00Z,A,{each},5,1,3\n" for n, each in enumerate([2, price, 2])))
        said = source.send(path, "--replace", "--type", kind)["said"]
    for line in re.findall(r"  sluice .*", said):
        follow(node, line)
    assert (count(source, "--type", "trade"), count(source)) == (0, 3)


def test_each_file_is_described_once(node: Node) -> None:
    source = Source(node)
    path = source.file(BARS + bars([2]))
    assert source.send([Row(1)], path, "--replace")["said"].count(path) == 1


def test_a_wrong_zone_is_repaired_for_each_type_by_itself(node: Node) -> None:
    source = Source(node)
    path = pathlib.Path(source.file("time,symbol,price,size,bid,ask\n2024-03-05 09:30:00,A,2,5,1,3\n"))
    for zone, kind in itertools.product(["UTC", "America/New_York"], ["trade", "quote"]):
        source.send(path, "--replace", "--type", kind, "--time-zone", zone)
    assert count(source) == count(source, "--from", "2024-03-05T14:00:00Z") == 2


@pytest.mark.parametrize("symbols, code", [(12, 0), (1600, 1)])
def test_symbols_that_are_gone_stay_until_the_user_hides_them(node: Node, symbols: int, code: int) -> None:
    source, restated = Source(node), market(set(range(symbols)) - {3, 5}, 2)
    source.send(market(range(symbols), 1))
    said = source.send(restated, "--replace", code=code)["said"]
    assert '2 stored events of "S3", "S5"' in said and count(source) == symbols
    follow(node, said)
    summary = source.send(restated, "--replace")
    assert (summary["withdrawals"], count(source)) == (0, symbols - 2) and "warning" not in summary["said"]


def test_rows_are_found_in_any_order(node: Node) -> None:
    source, rows = Source(node), [Row(second, f"S{n}") for n in range(400) for second in range(3)]
    source.send(rows)
    rows[0], rows[-1] = rows[0]._replace(price=2), rows[-1]._replace(price=2)
    assert source.send(random.Random(1).sample(rows, len(rows)), "--replace")["stale"] == 2
    assert source.send(rows)["duplicates"] == len(rows) and Counter(source.shown()) == Counter(rows)


def test_symbols_that_lie_far_apart_in_a_file_are_found(node: Node) -> None:
    source = Source(node)
    for size in 1, 2:
        trades = "time,symbol,price,size\n" + "".join(
            f"{1704150000 + n % 600 * 900 + n // 600},S{n // 20},1,{size if n == 1700 else 1}\n" for n in range(1800))
        summary = source.send(trades, source.file(market(range(90), 1)), "--replace")  # two series for each symbol
    assert (summary["missing"], summary["stale"], count(source)) == (1, 1, 1890)


def test_parallel_replacements_of_different_symbols_all_succeed(node: Node) -> None:
    source = Source(node)
    for volume in 1, 2:
        text = BARS.replace("symbol,", "") + (bars([2]) + bars([3], volume=volume)).replace("A,", "")
        for process in [source.start(text, "--replace", "--symbol", f"S{n}") for n in range(32)]:
            said = process.communicate(timeout=WAIT_S)[1]
            assert process.returncode == 0 and "warning" not in said, said
    assert (count(source), source.withdrawals()) == (64, 32)


def test_half_of_the_list_brings_a_command_that_needs_no_withdrawal() -> None:
    with Node("half") as node:
        source = Source(node)
        source.send(market(range(512), 1))
        restated = source.file(market(range(1, 512), 2))  # cli() waits long enough for its 511 withdrawals
        assert b"are used" not in node.cli("send", restated, "--replace", *source.words).stderr
        path = pathlib.Path(source.file(market([0], 2)))
        summary = source.send(path, "--replace", "--socket", node.socket)
        said = summary["said"]
        assert "512 of the cluster's 1024" in said and summary["withdrawals_left"] == 512
        path.write_text(market([0], 345))
        follow(node, said)
        assert b"345" in node.cli("query", "--bars", "1d", "--symbol", "S0").stdout and source.withdrawals() == 512
