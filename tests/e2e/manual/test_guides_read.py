"""test_guides_read.py - the examples in the guides on reading and rules run, and print what the pages show."""
import os
import re
import subprocess
import sys
import time
from pathlib import Path
from typing import Iterator

import pytest

from pages import blocks, section, shell
from sluice_node import ROOT, WORK, Node, expect, expect_equal, free_port, wait_until

EXAMPLE = re.compile(r"^```sh\n(.*?)^```\n(?:\n```text\n(.*?)^```$)?", re.MULTILINE | re.DOTALL)
# The index of the sample's record, and the speed of a replay.
VARYING = re.compile(r'(?<=\b1-)\d+(?=-)|(?<=record )\d+|(?<="lastIndex":)\d+|(?<="lagMs":)\d+|[\d.]+ s: \d+/s')
# Commands that follow the log until the reader stops them.
ENDLESS = re.compile(r"^(curl -N|sluice tail --where) .*", re.MULTILINE)
HTTP = ""  # the address of the node with the sample data


def run(node: Node, commands: str) -> str:
    commands = commands.replace("sluice send", "sluice send --address 127.0.0.1:%d" % node.port)
    commands = ENDLESS.sub("", commands).replace("localhost:7480", HTTP).replace("curl ", "curl -sS --fail ")
    return shell("exec 2>&1; export SLUICE_SOCKET=%s\n%s" % (node.socket, commands), node.home, [])


@pytest.fixture(scope="module")
def node() -> Iterator[Node]:
    global HTTP
    HTTP = "127.0.0.1:%d" % free_port()
    lake = os.path.join(WORK, "lake")
    os.mkdir(lake)
    with Node(http__listen=HTTP, table__url=lake) as started:
        run(started, blocks(section("docs/read/query.md", "Load the sample data"), "sh")[0])
        yield started


@pytest.mark.parametrize("page", ["query", "market-state", "bars", "subscriptions", "export", "http-read", "risk",
                                  "table", "replay", "../operate/health-checks"])
def test_output(node: Node, page: str) -> None:
    """each command succeeds on the sample data, and prints the output that follows it on the page"""
    examples = EXAMPLE.findall(Path(ROOT, "docs/read", page + ".md").read_text(encoding="utf-8"))
    expect(any(shown for _, shown in examples), "the page shows no output")
    for commands, shown in examples:
        printed = run(node, commands.replace("feed-1/T-1001", "demo/T-1"))
        if shown:
            expect_equal(VARYING.sub("N", printed), VARYING.sub("N", shown), commands)


def test_consumer() -> None:
    """the Python consumer prints Apple's trades"""
    program = blocks(section("docs/read/subscriptions.md", "Subscribe from a program"), "python")[0]
    printed = Path(WORK, "printed")
    with Node("consumer") as own, printed.open("w") as out:
        command = [sys.executable, "-Buc", program.replace("localhost:7400", "127.0.0.1:%d" % own.port)]
        env = {**os.environ, "PYTHONPATH": os.path.join(ROOT, "userspace/python")}
        with subprocess.Popen(command, stdout=out, env=env) as consumer:
            try:
                wait_until(lambda: b"prices" in own.cli("subscription", "list").stdout, "the subscription")
                run(own, blocks(section("docs/read/query.md", "Load the sample data"), "sh")[0])
                wait_until(lambda: printed.read_text().count("\n") >= 3, "three trades")
            finally:
                consumer.kill()
    expect_equal(printed.read_text(), "AAPL 187.51 100\nAAPL 187.49 300\nAAPL 187.6 200\n", "the trades")


def test_silent_symbol() -> None:
    """the query for a silent symbol ignores a quote that is a minute old, and counts a current one"""
    [query] = blocks(section("docs/rules/alarms.md", "Detect a silent symbol"), "sh")
    quote = '{"type": "quote", "source": "s", "symbol": "AAPL", "bidPrice": 1, "bidSize": 1, "timestamp": %d}'
    with Node("silent") as own:
        for age_s, count in ((60, "0\n"), (0, "1\n")):
            run(own, "echo '%s' | sluice send -" % (quote % (time.time_ns() - age_s * 10**9)))
            expect_equal(run(own, query), count, query)


def test_rule_commands() -> None:
    """the first target is accepted, and so are the commands that change a rule"""
    commands, shown = EXAMPLE.findall(Path(ROOT, "docs/rules/targets.md").read_text(encoding="utf-8"))[0]
    changes = re.findall(r"`(sluice rule .*)` \|", section("docs/rules/rules.md", "Change, pause or rewind a rule"))
    expect(changes, "the page has no commands")
    with Node("rules") as own:
        expect_equal(run(own, commands.replace("localhost:8080", "127.0.0.1:%d" % free_port())), shown, commands)
        run(own, "\n".join(changes).replace("large", "trades"))
