"""test_json_keys.py - `sluice send` never drops a key of plain JSON in silence, wherever in the file it appears."""
import json
import re
import shlex
import subprocess
from pathlib import Path
from typing import Any

import pytest

from sluice_node import BIN, WAIT_S, Node

ROWS, LATE = 6000, 5900


def rows_with(at: int, **changes: Any) -> list[dict[str, Any]]:
    """Trades of more than 256 KiB. One has these keys, too, and lacks those whose value is the ellipsis."""
    rows = [{"time": 1723161254087 + i, "symbol": "A", "price": "61837.63", "size": "0.02"} for i in range(ROWS)]
    rows[at] = {key: value for key, value in (rows[at] | changes).items() if value is not ...}
    return rows


def lines(rows: list[Any]) -> str:
    return "".join(json.dumps(row) + "\n" for row in rows)


def dry_run(folder: Path, text: str, *options: str) -> subprocess.CompletedProcess[str]:
    (folder / "file").write_text(text)
    return subprocess.run([f"{BIN}/sluice", "send", str(folder / "file"), "--dry-run", *options], capture_output=True,
                          text=True, timeout=WAIT_S)


@pytest.mark.parametrize("changes, key, meaning", [
    ({"qty": "0.02"}, "qty", "may have the size"), ({"cancelled": True}, "cancelled", "are cancelled"),
    ({"Trader's note": "x"}, "Trader's note", ""), ({"fee": {"usd": 1}}, "fee", ""), ({"odd": False}, "odd", "")])
@pytest.mark.parametrize("form, place", [
    (lines, f"line {LATE + 1}"), (lambda rows: json.dumps({"trades": rows}), f"line 1, record {LATE + 1}")])
def test_a_late_key_is_named_once_with_its_line(tmp_path: Path, changes: dict[str, Any], key: str, meaning: str, form,
                                                place: str) -> None:
    rows = rows_with(LATE, **changes)
    rows[-1] = rows[LATE]
    done = dry_run(tmp_path, form(rows))
    [refusal] = done.stderr.splitlines()
    assert done.returncode == 4 and f'{place}: the key "{key}"' in refusal and meaning in refusal
    again = dry_run(tmp_path, form(rows), *shlex.split(refusal[refusal.rindex("--map"):]))
    assert (again.returncode, again.stdout, again.stderr) == (0, done.stdout, "")


def test_a_late_key_stops_a_load_and_the_advised_mapping_reads_it(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    mapping = dry_run(tmp_path, lines(rows_with(LATE, symbol="ODD", qty="7", size=...))).stdout
    (tmp_path / "saved.yaml").write_text(mapping.replace('from: "size"', "from: [size, qty]"))
    with Node("keys") as node:
        command = ["send", str(tmp_path / "file"), "--json-summary", "--address", f"127.0.0.1:{node.port}"]
        assert b"nothing was sent" in node.cli(*command, code=4).stderr
        summary = json.loads(node.cli(*command, "--format", str(tmp_path / "saved.yaml")).stdout)
        assert (summary["duplicates"], summary.get("warnings")) == (0, None)
        events = node.cli("query", "--symbol", "ODD", "--json", "--order", "log").stdout.splitlines()
        assert json.loads(events[-1])["size"] == 7


@pytest.mark.parametrize("at", [5, LATE])
@pytest.mark.parametrize("key, is_doubt", [("cancelled", True), ("deleted", True), ("blockTrade", False)])
def test_true_marks_a_cancelled_row(tmp_path: Path, at: int, key: str, is_doubt: bool) -> None:
    rows = [{key: False} | row for row in rows_with(at, **{key: True})]
    done = dry_run(tmp_path, lines(rows))
    assert done.returncode == 4 * is_doubt and done.stderr.count("may mark rows") == is_doubt
    assert not dry_run(tmp_path, lines(rows), "--map", f"{key}=attributes.{key}").stderr
    assert not dry_run(tmp_path, lines(rows), "--only", f"{key}=false").stderr
    assert not dry_run(tmp_path, lines(rows[:at])).stderr


@pytest.mark.parametrize("rows, options", [
    (rows_with(LATE, note=None, other=""), []),
    (rows_with(5, qty="0.02", size=...), []),
    ([dict(reversed(row.items())) if i > LATE else row for i, row in enumerate(rows_with(0))], []),
    (rows_with(LATE, note="x"), ["--other-columns", "skip"])], ids=range(4))
def test_keys_that_lose_nothing_load(tmp_path: Path, rows: list[Any], options: list[str]) -> None:
    done = dry_run(tmp_path, lines(rows), *options)
    assert (done.returncode, done.stderr) == (0, "")


@pytest.mark.parametrize("at", [5, LATE])
def test_a_size_is_not_skipped_in_silence(tmp_path: Path, at: int) -> None:
    assert '"qty"' in dry_run(tmp_path, lines(rows_with(at, qty="7")), "--other-columns", "skip").stderr


def test_a_key_that_is_too_long_for_a_column_is_refused(tmp_path: Path) -> None:
    assert "too long" in dry_run(tmp_path, lines(rows_with(1, **{"k" * 200: 1})[:3])).stderr


def test_an_array_with_more_values_is_refused(tmp_path: Path) -> None:
    text = lines([list(row.values()) for row in rows_with(LATE, more=1)])
    said = dry_run(tmp_path, text, "--columns", "time,symbol,price,size").stderr
    assert re.findall("line (.*): this record has more values", said) == [str(LATE + 1)]


def test_a_map_for_an_absent_key_may_only_leave_it_out(tmp_path: Path) -> None:
    for rows, option in (rows_with(0), "qyt=size"), (rows_with(0)[:9], "qyt=-"):
        assert 'no column "qyt"' in dry_run(tmp_path, lines(rows), "--map", option).stderr


@pytest.mark.parametrize("count", [1, ROWS])
@pytest.mark.parametrize("is_after", [False, True])
@pytest.mark.parametrize("around, key", [
    ({"timezone": "Asia/Tokyo"}, "timezone"), ({"meta": {"a": [1], "timeZone": "Asia/Tokyo"}}, "timeZone"),
    ({"price_unit": "cents"}, "price_unit"), ({"priceDecimals": 2}, "priceDecimals"),
    ({"timezone": "UTC", "price_unit": "USD", "decimals": 0, "tz": None, "note": '","tz":"CET'}, None)])
def test_the_object_around_a_list_may_change_its_meaning(tmp_path: Path, count: int, is_after: bool,
                                                         around: dict[str, Any], key: str | None) -> None:
    trades = {"trades": [{"time": "2024-08-09 08:54:14", "symbol": "A", "price": 6183763, "size": 2}] * count}
    text = json.dumps(trades | around if is_after else around | trades)
    done = dry_run(tmp_path, text, "--time-zone", "UTC")
    assert done.returncode == 4 * (key is not None) and done.stderr.count("\n") == (key is not None), done.stderr
    if key is not None:
        assert f'"{key}"' in done.stderr and done.stderr.endswith(f"--map {key}=-\n")
        option = ["--time-zone", "Asia/Tokyo"] if "zone" in key.lower() else ["--price-unit", "0.01"]
        confirmed, mended = (dry_run(tmp_path, text, "--time-zone", "UTC", *o) for o in (["--map", f"{key}=-"], option))
        assert '"price":6183763' in confirmed.stdout and (confirmed.stderr, mended.stderr) == ("", "")
        assert '"price":61837.63' in mended.stdout or "2024-08-08T23:54:14" in mended.stdout
