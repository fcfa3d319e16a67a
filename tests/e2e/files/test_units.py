"""test_units.py - `sluice send` refuses a file that names a unit or a zone which the events would ignore, and quotes
whose columns are out of order."""
import re
import shlex
import subprocess
from pathlib import Path

import pytest

from sluice_node import BIN, WAIT_S

AT, SUMMER = "2024-08-08T23:54:14Z", "2024-08-08 19:54:14"
CENTS = "--price-unit 0.01"


def dry_run(folder: Path, text: str, options: str) -> tuple[str, list[str]]:
    """Returns the events and the refusals. It saves the printed mapping as saved.yaml."""
    (folder / "file").write_text(text + "\n")
    done = subprocess.run([f"{BIN}/sluice", "send", "file", "--dry-run", "--symbol", "A", *shlex.split(options)],
                          cwd=folder, capture_output=True, text=True, timeout=WAIT_S)
    assert done.returncode == 4 * bool(done.stderr), done.stderr
    (folder / "saved.yaml").write_text(done.stdout)
    return "".join(re.findall("# line [0-9]+: (.*)", done.stdout)), done.stderr.splitlines()


def beside(name: str, *values: str, price: str = "6183763") -> str:
    return f"time,price,size,{name}" + "".join(f"\n{AT},{price},2,{value}" for value in values)


def timed(name: str, time: str = SUMMER) -> str:
    return f"{name},price,size\n{time},1.5,2"


def quotes(*rows: str) -> str:
    return "time,bid,ask,bid_size,ask_size" + "".join(f"\n{AT},{row}" for row in rows)


PRICE, TIME = '"price":61837.63,', AT[:-1]


@pytest.mark.parametrize("text, options, said, mended", [
    *((beside(name, value), "", CENTS, PRICE) for name, value in [
        ("price_exponent", "-2"), ("priceDecimals", "2"), ("expo", "-2"), ("Decimals", "2"), ("px_multiplier", "0.01"),
        ("Price Divisor", "100"), ("price_unit", "cents"), ("Unit", "GBp"), ("price_unit", "0.01")]),
    (beside("priceDecimals", "2", "2", price="6183763.0"), "", CENTS + " --numbers scaled", PRICE),
    (beside("priceDecimals", "2", "4"), CENTS, "convert them", None),
    (beside("price_unit", "USD", "cents"), "", "convert them", None),
    (beside("qtyDecimals", "8"), "", "the sizes a scale", None),
    (f"time,price (cents),size\n{AT},6183763,2", "--map 'price (cents)=price'", CENTS, PRICE),
    (f"time,Price (GBX),size\n{AT},120.5,2", "", CENTS + " --numbers scaled", '"price":1.205,'),
    (f"time,price,Volume (000s)\n{AT},1.5,2", "--map 'Volume (000s)=size'", "convert them", None),
    *((timed(name), f"--map '{name}=timestamp' --time-zone {given}", f"--time-zone {zone}", TIME)
      for name, given, zone in [("Time (ET)", "UTC", "America/New_York"), ("time_ny", "-05:00", "America/New_York"),
                                ("Time (UTC-4)", "UTC", "-04:00"), ("Time (GMT-04:00)", "UTC", "-04:00"),
                                ("Time [America/Toronto]", "UTC", "America/Toronto")]),
    (timed("Time (EDT)"), "--time-zone America/Chicago", "--time-zone America/New_York", TIME),
    (timed("Date,Time (EST)", SUMMER.replace(" ", ",")), "--time-zone UTC", "--time-zone America/New_York", TIME),
    (quotes("61837.63,3.78,61837.64,1.5"), "", "another order", None),
    (quotes(*["0.5012,9000,0.5013,700"] * 5), "", "another order", None),
    (quotes(*(f"10.{i + 11},10.{i + 10},5,7" for i in range(30))), "", "another order", None)])
def test_a_second_reading_is_named_and_both_options_work(tmp_path: Path, text: str, options: str, said: str,
                                                         mended: str | None) -> None:
    _, [refusal] = dry_run(tmp_path, text, options)
    confirm = refusal.rpartition(" with ")[2]
    assert said in refusal
    events, more = dry_run(tmp_path, text, "--format ./saved.yaml" if "--format" in confirm else f"{options} {confirm}")
    assert events and not more
    if mended is not None:
        other, more = dry_run(tmp_path, text, f"{options} {said}")
        assert mended in other and mended not in events and not more


@pytest.mark.parametrize("text, options", [
    *((beside(name, "2", price="61837.63"), "") for name in ["priceDecimals", "price_precision", "Decimals"]),
    *((beside(name, value), "") for name, value in [
        ("price_exponent", "0"), ("price_multiplier", "1"), ("Multiplier", "100"), ("price_unit", "USD"),
        ("Unit", "barrels"), ("Units", "2"), ("Exp", "12"), ("Fee (cents)", "3"), ("Percent", "3")]),
    (f"time,Price (USD),size\n{AT},1.5,2", ""),
    ("date,open,high,low,close,Ticks\n2024-08-08,1,3,1,2,5", "--map Ticks=volume"),
    *((timed(name), f"--map '{name}=timestamp' --time-zone {zone}") for name, zone in [
        ("Time (ET)", "America/Toronto"), ("Time (ET)", "-04:00"), ("Time CST", "Asia/Shanghai"), ("Date/Time", "UTC"),
        ("Time EST", "-05:00"), ("Time (UTC+5:30)", "Asia/Kolkata"), ("Time (hh:mm)", "UTC"), ("Market Time", "UTC")]),
    (timed("Time (EST)", AT), "--time-zone UTC"),
    (timed("Date (EST)", "2024-08-08"), "--time-zone UTC"),
    (quotes("10.2,10.1,5,7"), ""),
    (quotes(*["10.2,10.1,5,7"] * 99, "10.1,10.2,5,7"), ""),  # an auction
    (quotes(*["10.2,0,5,0"] * 30), ""),
    (quotes(*["1.00,2.50,1,1"] * 30), ""),  # an option
    (quotes(*["-0.5,-0.1,5,7"] * 30), ""),  # a spread
    (quotes("900,10.2,5,7", *["10.1,10.2,5,7"] * 9), "")])
def test_ordinary_files_load(tmp_path: Path, text: str, options: str) -> None:
    assert dry_run(tmp_path, text, options)[1] == []
