"""test_bench_report.py - tests/bench/report.py, with made-up figures and in a copy of the pages. No bench runs."""
import json
import pathlib
import re
import shutil
import subprocess
import sys
from xml.etree import ElementTree

import pytest

from sluice_node import ROOT

SCRIPT = pathlib.Path(ROOT, "tests/bench/report.py")
MACHINE = "machine 2 cores, Some CPU, 3 GHz, kernel 6.1.0-9-amd64, ext4 on /dev/sda\n"
KILLS = MACHINE + "note Three were killed.\n" + "".join(f"bench leader_kill_gap_ms {n} ms\n" for n in (996, 451, 12345))
FILES = "docs/reference/performance.md", "README.md", "tests/bench/figures.json"


@pytest.fixture
def tree(tmp_path: pathlib.Path) -> pathlib.Path:
    for folder in "docs/reference", "tests/bench", "build/bench-page":
        (tmp_path / folder).mkdir(parents=True)
    for name in FILES:
        shutil.copy(pathlib.Path(ROOT, name), tmp_path / name)
    return tmp_path


def texts(tree: pathlib.Path) -> list[str]:
    return [(tree / name).read_text() for name in FILES]


def call(tree: pathlib.Path, *words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([sys.executable, "-B", SCRIPT, "--root", tree, *words], capture_output=True, text=True)


def renew(tree: pathlib.Path, part: str, output: str) -> subprocess.CompletedProcess[str]:
    (tree / f"build/bench-page/{part}.txt").write_text(output)
    return call(tree, "--saved", part)


def test_the_committed_pages_are_those_of_the_committed_figures(tree: pathlib.Path) -> None:
    before = texts(tree)
    assert call(tree).returncode == 0
    assert texts(tree) == before, "change tests/bench/report.py in place of the pages, and run it"


def test_a_renewed_part_has_its_own_machine_and_spread_and_the_others_stay(tree: pathlib.Path) -> None:
    before = texts(tree)
    assert renew(tree, "kill", KILLS).returncode == 0
    page, readme, _ = texts(tree)
    for text in page, readme:
        assert " ".join(text.split()).count("2 cores (Some CPU, 3 GHz) with Linux 6.1 and ext4") == 1
    assert re.search(r"killed \| 1\.0 s \(0\.45 to 12\) \| 3 \| `kill`, machine \d \|", page)
    rows = [line.split(", machine")[0] for line in before[0].splitlines() if re.match(r"\| .*\d", line)]
    assert all(row in page for row in rows if "killed" not in row)
    assert "Three were killed." in " ".join(page.split()) and "receipts for 1.0 s." in " ".join(readme.split())
    assert readme.split("## Speed")[0] == before[1].split("## Speed")[0]
    assert readme.split("\n[Performance]")[1] == before[1].split("\n[Performance]")[1]


def batch_output(over_opaque: float) -> str:
    output = MACHINE + f"""note NATS has version 9.9.
peer bare events_per_s_batch 3000000 events/s
ratio events_per_s_batch_sustained_nats_ids 11.4
ratio events_per_s_batch_sustained_nats_sync {over_opaque}
"""
    for program, burst, sustained, cpu in (("sluice", 1234567, 456789, 2.51), ("nats-ids", 41000, 40000, 15),
                                           ("nats-sync", 320000, 310000, 1.5), ("nats", 810000, 800000, 0.9)):
        output += f"""peer {program} events_per_s_batch {burst} events/s
peer {program} events_per_s_batch_sustained {sustained} events/s
peer {program} cpu_us_batch {cpu} us
"""
    return output


def test_each_program_has_both_rates_and_its_cpu_time(tree: pathlib.Path) -> None:
    assert renew(tree, "nats_batch", batch_output(1.47)).returncode == 0
    page, readme, _ = texts(tree)
    assert "200, in a burst | 1,200,000 events/s | 3,000,000 events/s | 1 |" in page
    assert "200**, sustained | 460,000 events/s |" in page and "| NATS, the same job, CPU time | 15 µs |" in page
    assert "version 9.9" in " ".join(page.split()) and "Three nodes sustain 460,000 events/s" in readme


@pytest.mark.parametrize("ratio, words", [(1.47, "faster: it sustains 1.5"), (0.67, "slower: it sustains 0.67"),
                                          (1.02, "about as fast: it sustains 1.0")])
def test_the_readme_says_who_is_faster_in_both_comparisons(tree: pathlib.Path, ratio: float, words: str) -> None:
    assert renew(tree, "nats_batch", batch_output(ratio)).returncode == 0
    readme = " ".join(texts(tree)[1].split())
    assert "an id for each event, Sluice is faster: it sustains 11 times" in readme
    assert re.search(f"opaque message[^.]*, Sluice is {words} times", readme) and "leaves out packs" in readme


def test_what_is_not_measured_yet_is_left_out(tree: pathlib.Path) -> None:
    assert renew(tree, "nats_batch", batch_output(1.47)).returncode == 0
    assert renew(tree, "backlog", MACHINE + "bench backlog_s 0.35 s\n").returncode == 0
    assert "## Backlog" in texts(tree)[0] and "a paced load | 0.35 s |" in texts(tree)[0]
    saved = json.loads(texts(tree)[2])
    figures = saved["nats_batch"]["figures"]
    saved["nats_batch"]["figures"] = {name: figures[name] for name in figures if not re.search("ids|cpu", name)}
    del saved["backlog"]
    (tree / FILES[2]).write_text(json.dumps(saved))
    assert call(tree).returncode == 0
    page, readme, _ = texts(tree)
    assert "## Backlog" not in page and "| NATS, the same job" not in page and "same job" not in readme
    assert "opaque batches**, sustained | 310,000 events/s |" in page and "opaque message" in " ".join(readme.split())


def test_a_comparison_with_the_last_release_is_only_printed(tree: pathlib.Path) -> None:
    done = renew(tree, "paced", MACHINE + "".join(f"""bench paced_cpu_us_{path} 77 us
bench paced_subscriber_us_{path} 88000 us
bench release_paced_cpu_ratio_{path} 0.31 ratio
bench release_subscriber_rise_us_{path} -5 us
bench release_paced_lost_rise_{path} 0 datagrams
""" for path in ("afxdp", "socket")))
    page, _, figures = texts(tree)
    assert done.returncode == 0 and re.search("release_paced_cpu_ratio_socket +0.31", done.stdout)
    assert "with sockets | 77 µs |" in page and "release_" not in figures


def test_notes_neither_repeat_nor_contradict_each_other(tree: pathlib.Path) -> None:
    output = MACHINE + "note It rained.\nnote A run lasts %d s.\nbench %s\n"
    assert renew(tree, "rules", output % (44, "rule_deliver_events_per_s_http 1 events/s")).returncode == 0
    assert renew(tree, "flows", output % (66, "flow_executions_per_s 1 executions/s")).returncode == 0
    page = " ".join(texts(tree)[0].split())
    assert "It rained. Part `rules`: A run lasts 44 s. Part `flows`: A run lasts 66 s." in page


def test_the_plot_the_table_and_the_readme_show_the_same_latency(tree: pathlib.Path) -> None:
    runs = [f"bench curve_3_{quantile}_20000 {us * factor} us\n"
            for quantile, factor in (("p50", 1), ("p99", 10)) for us in (900, 1000, 18000)]
    assert renew(tree, "curve", MACHINE + "".join(runs)).returncode == 0
    page, readme, _ = texts(tree)
    assert "p50 | 1.0 ms (0.90 to 18) | 3 |" in page and "p99 | 10 ms (9.0 to 180) | 3 |" in page
    assert "1.0 ms at the median and 10 ms at p99" in " ".join(readme.split())
    assert re.findall(r">(\S+) ms<", (tree / "docs/reference/latency.svg").read_text()) == ["1", "10"]


def test_the_plot_has_each_point_on_logarithmic_axes(tree: pathlib.Path) -> None:
    output = MACHINE + "".join(f"bench curve_3_p50_{10**(n + 4)} {10**(n + 3)} us\n" for n in range(3))
    assert renew(tree, "curve", output).returncode == 0
    circles = ElementTree.parse(tree / "docs/reference/latency.svg").findall("{*}circle")
    x, y = ([float(circle.attrib[name]) for circle in circles] for name in ("cx", "cy"))
    assert x[2] - x[1] == x[1] - x[0] > 0 and y[2] - y[1] == y[1] - y[0] < 0
    assert "(latency.svg)" in texts(tree)[0]


@pytest.mark.parametrize("output, words", [
    (KILLS.replace("bench ", "peer other "), "leader_kill_gap_ms is missing"),
    (KILLS.replace("451 ms", "451 s"), "leader_kill_gap_ms is in s, and not in ms"),
    (KILLS.replace(MACHINE, ""), "names no machine"),
], ids=["missing", "unit", "no machine"])
def test_unusable_output_is_named_and_changes_nothing(tree: pathlib.Path, output: str, words: str) -> None:
    before, done = texts(tree), renew(tree, "kill", output)
    assert done.returncode == 1 and words in done.stderr
    assert texts(tree) == before


def test_a_part_that_fails_loses_nothing_and_can_be_repeated_alone(tree: pathlib.Path) -> None:
    (tree / "output").write_text(KILLS + "bench tree_ns_per_event 77000 ns\n")
    runner = tree / "tests/bench/run.sh"
    runner.write_text(f'#!/bin/sh\ncd "{tree}"\necho $SLUICE_BENCHES >>ran\ncat output\n[ ! -e $SLUICE_BENCHES.fails ]')
    runner.chmod(0o755)
    (tree / "tree.fails").touch()
    done, page = call(tree, "--run", "tree", "kill"), texts(tree)[0]
    assert done.returncode == 1 and "PARTS='tree'" in done.stderr
    assert "(0.45 to 12)" in page and "`tree`" in page and "77,000 ns" not in page
    (tree / "tree.fails").unlink()
    assert call(tree, "--run", "tree").returncode == 0 and "77,000 ns" in texts(tree)[0]
    assert (tree / "ran").read_text().split() == ["tree", "cluster", "tree"]


def test_a_part_that_hangs_is_stopped_and_the_next_one_starts(tree: pathlib.Path) -> None:
    runner = tree / "tests/bench/run.sh"
    runner.write_text("#!/bin/sh\nexec tail -f /dev/null")
    runner.chmod(0o755)
    done = call(tree, "--timeout", "0", "--run", "tree", "kill")
    assert done.returncode == 1 and done.stderr.count("timed out") == 2 and "PARTS='tree kill'" in done.stderr
