"""test_bench_report.py - tests/bench/report.py, with made-up figures and in a copy of the pages. No bench runs."""
import pathlib
import re
import runpy
import shutil
import subprocess
import sys

import pytest

from sluice_node import ROOT

SCRIPT = pathlib.Path(ROOT, "tests/bench/report.py")
report = runpy.run_path(str(SCRIPT))
anchors = runpy.run_path(ROOT + "/tests/paths.py")["anchors"]
MACHINE = "machine 2 cores, Some CPU, 3 GHz, kernel 6.1.0-9-amd64, ext4 on /dev/sda\n"
VALUES = {"replicated_events_per_s_3": 1234567, "replicated_latency_us_p50": 450, "http_requests_per_s": 148321}
OUTPUT = MACHINE + "".join("bench %s %s %s\n" % (name, VALUES.get(name, 100), unit.printed)
                           for name, _, unit in report["ROWS"])


@pytest.fixture
def tree(tmp_path):
    shutil.copytree(ROOT + "/docs", tmp_path / "docs")
    shutil.copy(ROOT + "/README.md", tmp_path)
    return tmp_path


def pages(tree):
    return [(tree / name).read_text() for name in ("docs/performance.md", "README.md")]


def call(tree, *words):
    return subprocess.run([sys.executable, "-B", SCRIPT, "--root", tree, *words], capture_output=True, text=True)


def write(tree, output):
    (tree / "output").write_text(output)
    return call(tree, tree / "output")


def test_both_pages_have_the_figures_and_the_machine(tree):
    before = pages(tree)[1]
    assert write(tree, OUTPUT).returncode == 0
    page, readme = first = pages(tree)
    for text in page, readme:
        assert "| 1.23 million events/s |" in text and "| 0.45 ms |" in text
        assert "2 cores (Some CPU, 3 GHz) with Linux 6.1 and ext4" in " ".join(text.split())
    assert "| 148,000 requests/s | `http_requests_per_s` |" in page and "| 100 ns |" in page
    assert readme.split("## Speed")[0] == before.split("## Speed")[0]
    assert readme.split("\n[Performance]")[1] == before.split("\n[Performance]")[1]
    assert write(tree, OUTPUT).returncode == 0 and pages(tree) == first


def test_links_to_and_from_the_page_lead_to_headings(tree):
    assert write(tree, OUTPUT).returncode == 0
    links = re.findall(r"\]\(([\w-]+\.md)?#([\w-]+)\)", pages(tree)[0])
    for other in tree.rglob("*.md"):
        links += re.findall(r"(performance\.md)#([\w-]+)", other.read_text())
    assert len(links) > 10
    for to, anchor in links:
        assert anchor in anchors(tree / "docs" / (to or "performance.md")), to


@pytest.mark.parametrize("output, words", [
    (OUTPUT.replace("bench failover_ms", "peer other failover_ms"), "failover_ms is missing"),
    (OUTPUT.replace("failover_ms 100 ms", "failover_ms 100 s"), "failover_ms is in s, and not in ms"),
    (OUTPUT + MACHINE.replace("2 cores", "4 cores"), "names 2"),
    (OUTPUT.replace(MACHINE, ""), "names 0"),
], ids=["missing", "unit", "two machines", "no machine"])
def test_unusable_output_is_named_and_changes_nothing(tree, output, words):
    before, done = pages(tree), write(tree, output)
    assert done.returncode == 1 and words in done.stderr
    assert pages(tree) == before


def test_a_part_that_has_failed_can_be_repeated_alone(tree):
    (tree / "output").write_text(OUTPUT)
    (tree / "tests/bench").mkdir(parents=True)
    runner = tree / "tests/bench/run.sh"
    runner.write_text(f'#!/bin/sh\ncd "{tree}"\necho $SLUICE_BENCHES >>ran\ncat output\n[ ! -e $SLUICE_BENCHES.fails ]')
    runner.chmod(0o755)
    assert call(tree, "--run").returncode == 0
    (tree / "http.fails").touch()
    done = call(tree, "--run")
    assert done.returncode == 1 and "PARTS='http'" in done.stderr
    (tree / "http.fails").unlink()
    assert call(tree, "--run", "http").returncode == 0
    assert (tree / "ran").read_text().split() == 2 * report["PARTS"] + ["http"]
