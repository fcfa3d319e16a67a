"""test_sql.py - SQL, LazyFrames, corporate actions, frames of own types, and their guides.

The cases that run in the analysts' Python are in sql_cases.py. Each gets a node of its own.
"""
import os
import re
import subprocess
from pathlib import Path

import pytest

import programs
from pages import blocks, shell
from schema_rig import FIRM, Proto
from sluice_node import BIN, ROOT, Node, free_port

PACKAGE = str(Path(ROOT, "userspace/python"))
MORE = "bytes token = 12; string symbol = 13; float rate = 14; uint64 big = 15;"
SCRIPT = """trap 'kill $(jobs -p) 2>/dev/null || true; wait' EXIT
export XDG_CONFIG_HOME=$PWD/config XDG_STATE_HOME=$PWD/state TMPDIR=$PWD PYTHONPATH={package} PYTHONDONTWRITEBYTECODE=1
export SLUICE_PYTHON={python} SLUICE_PROFILE=dev MPLBACKEND=agg
coproc {{ exec sluice dev --port 0 --name dev; }}
sed -n '/sluice send/q' <&"${{COPROC[0]}}"
{steps}"""


@pytest.mark.parametrize("case", ["like_parquet", "narrow_queries", "one_position", "other_tables", "failures",
                                  "own_frames", "own_files", "sql_command", "actions", "wrong_actions", "lean_files",
                                  "coverage"])
def test_case(case: str, tmp_path: Path) -> None:
    http = "127.0.0.1:%d" % free_port()
    with Node("sql-" + case, http__listen=http) as node:
        node.set("time.zone", "America/New_York")
        Proto(FIRM.replace("bytes token = 12;", MORE)).register(node)
        env = os.environ | {"PYTHONPATH": PACKAGE + ":" + programs.pytz(),
                            "PATH": os.path.abspath(BIN) + ":" + os.environ["PATH"],
                            "SLUICE_SOCKET": os.path.abspath(node.socket), "SLUICE_PYTHON": programs.python(),
                            "XDG_STATE_HOME": str(tmp_path), "PYTHONDONTWRITEBYTECODE": "1"}
        subprocess.run([programs.python(), Path(__file__).with_name("sql_cases.py"), case, "127.0.0.1:%d" % node.port,
                        "http://" + http], cwd=tmp_path, env=env, check=True, timeout=600)


def test_readme(tmp_path: Path) -> None:
    """README's statement lists ten symbols"""
    statement, = re.findall("^sluice sql .*", Path(ROOT, "README.md").read_text("utf-8"), re.MULTILINE)
    steps = "sluice send --generate 1000 >/dev/null\n" + statement
    printed = shell(SCRIPT.format(package=PACKAGE, python=programs.python(), steps=steps), tmp_path, ())
    assert re.search(r"^symbol +turnover\n(\S+ +[\d.]+\n){10}\Z", printed, re.MULTILINE)


@pytest.mark.parametrize("name", ["docs/research.md", "docs/read/corporate-actions.md"])
def test_guide(name: str, tmp_path: Path) -> None:
    """The page runs as it is written, with its Python in one session, and prints what it shows"""
    page = Path(ROOT, name).read_text("utf-8")
    program = ""
    for language, text in re.findall(r"^```(sh|python)\n(.*?)^```$", page, re.MULTILINE | re.DOTALL):
        if language == "python":
            program += text
        elif not re.match("sluice dev|pip ", text):
            program += "sys.stdout.flush(); subprocess.run(['bash', '-ec', %r], check=True)\n" % text
    (tmp_path / "page.py").write_text("import subprocess, sys\n" + program)
    printed = shell(SCRIPT.format(package=PACKAGE, python=programs.python(), steps="$SLUICE_PYTHON page.py"),
                    tmp_path, ())
    for shown in blocks(page, "text"):
        assert shown in printed
    for picture in re.findall(r'savefig\("(.*?)"', page):
        assert (tmp_path / picture).read_bytes().startswith(b"\x89PNG")
