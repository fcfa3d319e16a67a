"""test_python_package.py - unpacks the wheel outside the checkout, and runs the guide's programs as they are written.

tests/ecosystem/test_wheel.py installs the wheel with pip, and runs the example that needs pandas.
"""
import os
import re
import select
import subprocess
import sys
import zipfile
from pathlib import Path
from typing import Any

import pytest

import sluice
from pages import blocks, section
from sluice.testing import DevCluster
from sluice_node import BIN, ROOT, WAIT_S

GUIDE, COMMAND = "docs/send/python.md", os.path.join(BIN, "sluice")


@pytest.fixture
def outside(tmp_path: Path) -> dict[str, Any]:
    """The arguments of Popen for a program that sees only the installed package."""
    wheel = subprocess.check_output([sys.executable, Path(ROOT, "userspace/python/backend.py"), tmp_path], text=True)
    with zipfile.ZipFile(wheel.strip()) as archive:
        archive.extractall(tmp_path / "site")
    return {"cwd": tmp_path, "text": True, "env": os.environ | {
        "PYTHONPATH": str(tmp_path / "site"), "XDG_CONFIG_HOME": str(tmp_path / "config"),
        "PATH": os.path.abspath(BIN) + ":" + os.environ["PATH"]}}


def programs_and_outputs(title: str) -> list[tuple[str, str]]:
    return re.findall(r"```python\n([^`]*)```\n\n```text\n([^`]*)```", section(GUIDE, title))


def test_the_guides_programs_work_against_six_secure_nodes(outside: dict[str, Any], tmp_path: Path) -> None:
    producers, [(consumer, first_line)] = programs_and_outputs("Send"), programs_and_outputs("Subscribe")
    assert len(producers) == 3 and max(producers[0][0].count("\n"), consumer.count("\n")) <= 15
    with DevCluster(6, tls=True, command=COMMAND) as cluster:
        (tmp_path / "config/sluice").mkdir(parents=True)
        (tmp_path / "config/sluice/dev").symlink_to(cluster.profile)
        for program, output in producers:
            assert subprocess.check_output([sys.executable, "-c", program], timeout=WAIT_S, **outside) == output
        with subprocess.Popen([sys.executable, "-c", consumer], stdout=subprocess.PIPE, **outside) as running:
            try:
                assert running.stdout and select.select([running.stdout], [], [], WAIT_S)[0]
                assert running.stdout.readline() == first_line
            finally:
                running.kill()
    assert not any(os.path.exists("/proc/%d" % node["pid"]) for node in cluster.nodes)


def test_the_guides_fixture_works(outside: dict[str, Any], tmp_path: Path) -> None:
    (tmp_path / "test_own.py").write_text(blocks(section(GUIDE, "Test your program"), "python")[0])
    subprocess.run([sys.executable, "-m", "pytest", "-q", "test_own.py"], check=True, timeout=4 * WAIT_S, **outside)


def test_a_fixture_that_cannot_start_says_why() -> None:
    with pytest.raises(sluice.UnavailableError, match="--nodes"):
        DevCluster(2, command=COMMAND)
