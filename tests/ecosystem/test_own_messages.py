"""test_own_messages.py - the users' own messages in pandas and Polars, and their guide."""
import re
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

import programs
from pages import blocks, shell
from schema_rig import FIRM, Proto, event, execution
from sluice_node import ROOT, Node, free_port, stored

PACKAGE = str(Path(ROOT, "userspace/python"))
MORE = """bytes token = 12;
  message Part { optional int64 n = 1; google.protobuf.Timestamp at = 2; }
  optional uint64 big = 13;
  repeated Part parts = 14;
  map<string, google.protobuf.Timestamp> marks = 15;"""
# Only the system's Python has protobuf, and only the analysts' has pandas and pyiceberg.
SCRIPT = """trap 'kill $(jobs -p) 2>/dev/null || true; wait' EXIT
export XDG_CONFIG_HOME=$PWD/config TMPDIR=$PWD PYTHONPATH={package} PYTHONDONTWRITEBYTECODE=1
{prepare}
coproc {{ exec {start} --port 0 --name dev; }}
console=$(sed -n 's/^Console: *//p; /sluice send/q' <&"${{COPROC[0]}}")
{steps}"""


def test_guide(tmp_path: Path) -> None:
    """docs/send/own-messages.md runs as it is written, but for the ports"""
    page = Path(ROOT, "docs/send/own-messages.md").read_text("utf-8")
    (tmp_path / "firm.proto").write_text(blocks(page, "proto")[0])
    (_, first), *others = re.findall(r"^```(sh|python)\n(.*?)^```$", page, re.MULTILINE | re.DOTALL)
    prepare, start = first.splitlines()
    steps = "".join(text if language == "sh" else "%s - <<END\n%sEND\n" % (
        "/usr/bin/python3" if "firm_pb2" in text else programs.python(),
        text.replace("http://127.0.0.1:7480", "$console")) for language, text in others)
    printed = shell(SCRIPT.format(package=PACKAGE, prepare=prepare, start=start, steps=steps), tmp_path, ())
    for shown in blocks(page, "text"):
        assert shown in printed


@pytest.mark.parametrize("python", [programs.python, programs.oldest_python])
def test_frames(python: Callable[[], str], tmp_path: Path) -> None:
    """own_frames.py finds six executions, after one that was stored before its schema and does not fit"""
    firm, http = Proto(FIRM.replace("bytes token = 12;", MORE)), "127.0.0.1:%d" % free_port()
    messages = [execution(firm, n) for n in range(6)]
    messages[1].big, messages[1].marks["k"].seconds = 2**64 - 1, 5
    messages[1].parts.add(n=2**53 + 1, at={"seconds": -1, "nanos": 999_999_999})
    messages[1].parts.add()
    with Node(tmp_path.name, http__listen=http) as node:
        node.set("type.execution", "64")
        stored(node.port, [event(64, b"\x22\x01x", "bad", source="early")])
        firm.register(node)
        stored(node.port, [event(64, message, "e%d" % n) for n, message in enumerate(messages)])
        subprocess.run([python(), "-B", Path(__file__).with_name("own_frames.py"),
                        "127.0.0.1:%d,http://%s" % (node.port, http)], env={"PYTHONPATH": PACKAGE}, check=True)
