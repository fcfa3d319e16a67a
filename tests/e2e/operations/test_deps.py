"""test_deps.py - deploy/deps.sh asks apt only for a Node.js that suits the set. Its tools are mocks, so it installs
nothing."""
import os
import pathlib
import shutil
import subprocess

import pytest

from sluice_node import ROOT


def run_deps(folder: pathlib.Path, chosen: str, present: str | None, offered: str) -> tuple[list[str], str]:
    """Returns the packages that the script gives to `apt-get install`, and its messages."""
    mocks = {"id": "echo 1000", "dpkg-query": "", "pkg-config": "", "sudo": 'echo "$@" >>%s/asked' % folder,
             "apt-cache": 'shift; for p; do echo "$p | %s | mirror Packages"; done' % offered}
    for name, body in (mocks | ({"node": "echo " + present} if present else {})).items():
        (folder / name).write_text("#!/bin/sh\n%s\n" % body)
        (folder / name).chmod(0o755)
    for tool in "bash", "dpkg", "grep", "mktemp", "rm":
        (folder / tool).symlink_to(str(shutil.which(tool)))
    done = subprocess.run([os.path.join(ROOT, "deploy/deps.sh"), chosen], env={"PATH": str(folder)}, text=True,
                          capture_output=True)
    installs = [line for line in (folder / "asked").read_text().splitlines() if " install " in line]
    assert len(installs) == 1, done
    return installs[0].split(), done.stderr


@pytest.mark.parametrize("present", [None, "20.19.0"])
def test_clients_get_no_old_node(tmp_path, present):
    asked, said = run_deps(tmp_path, "clients", present, "18.20.4+dfsg-1")
    assert "checkstyle" in asked and "nodejs" not in asked and "npm" not in asked
    assert "needs Node.js 26 or later" in said


def test_clients_get_a_new_node_that_apt_has(tmp_path):
    asked, _ = run_deps(tmp_path, "clients", "20.19.0", "26.1.0+dfsg-1")
    assert "nodejs" in asked and "npm" in asked


def test_a_new_node_stays(tmp_path):
    asked, said = run_deps(tmp_path, "clients", "26.0.0", "18.20.4+dfsg-1")
    assert "nodejs" not in asked and "Node.js" not in said


def test_the_runners_tests_take_any_node(tmp_path):
    asked, said = run_deps(tmp_path, "test", None, "18.20.4+dfsg-1")
    assert "nodejs" in asked and "Node.js" not in said
