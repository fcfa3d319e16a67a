"""test_released_headers.py - objects that were compiled with each released sluice.h work with today's libsluice."""
import os
import re
import socket
import subprocess
from pathlib import Path

import pytest

import pages
from releases import COMMITS
from sluice_node import BIN, ROOT, WAIT_S, Node

RELEASED = Path(ROOT, "tests/released")
CURRENT = Path(ROOT, "userspace/client/sluice.h")
UNVERSIONED = {"0.1": "0_1", "0.2": "0_2", "0.3": "0_2", "0.4": "0_4", "0.5": "0_4", "0.6": "0_6"}
SANITIZERS = {"asan": "-fsanitize=address,undefined", "tsan": "-fsanitize=thread"}
WARNING = "libsluice assumes"


@pytest.fixture
def address():
    node = Node("headers")
    node.start()
    yield "127.0.0.1:%d" % node.port
    node.stop()


def run(*command, **options):
    done = subprocess.run(command, capture_output=True, text=True, timeout=WAIT_S, check=False, **options)
    assert done.returncode == 0, done.stdout + done.stderr
    return done


def build(where, release, layout, minor):
    """Writes a given layout into the object, with the command of the upgrade notes. Returns the linker's warnings."""
    run("cc", "-c", "-I", RELEASED / f"release-{release}", "-DRELEASE=" + minor, "-o", where / "program.o",
        RELEASED / "structs.c")
    if layout:
        section = pages.section("docs/reference/upgrade-notes.md", "Objects compiled with an earlier sluice.h")
        run("sh", "-ec", pages.blocks(section, "sh")[0].replace("0_2", layout), cwd=where)
    return run("cc", *SANITIZERS.get(os.path.basename(BIN), "").split(), "-o", where / "program", where / "program.o",
               Path(BIN, "libsluice.a"), "-lprotobuf-nanopb", "-lssl", "-lcrypto", "-lpthread").stderr


def run_structs(where, address):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        run(where / "program", address, "127.0.0.1:%d" % silent.getsockname()[1])


@pytest.mark.parametrize("release", COMMITS)
def test_the_library_uses_exactly_the_members_of_the_header(release, address, tmp_path):
    assert WARNING not in build(tmp_path, release, UNVERSIONED.get(release), release[2:])
    run_structs(tmp_path, address)


@pytest.mark.parametrize("release", ["0.4", "0.5", "0.6"])
def test_a_plain_link_uses_the_members_of_release_0_5_and_says_so(release, address, tmp_path):
    assert WARNING in build(tmp_path, release, None, "5")
    run_structs(tmp_path, address)


def structs_of(header):
    text = re.sub(r"/\*.*?\*/", "", header.read_text(), flags=re.S)
    return {name: body.split() for name, body in re.findall(r"struct sluice_(\w+) \{(.*?)\};", text, flags=re.S)}


def layout_of(header):
    return re.search(r'#name "_(\w+)"', header.read_text())[1]


def join_symbol_of(header):
    """An empty list before release 0.7."""
    return re.findall(r'"sluice_join_\w+"', header.read_text())


@pytest.mark.parametrize("release", COMMITS)
def test_structs_grow_only_as_abi_h_allows(release):
    header = RELEASED / f"release-{release}" / "sluice.h"
    has_same_symbols = (UNVERSIONED.get(release) or layout_of(header)) == layout_of(CURRENT)
    growing = {"receipt", "assignment", "batch"}
    if not has_same_symbols:
        growing |= {"options", "subscription", "stats"}
    if join_symbol_of(header) == join_symbol_of(CURRENT):
        growing.discard("options")
    else:
        growing.add("member")
    then, now = structs_of(header), structs_of(CURRENT)
    assert "options" in then
    for name, members in then.items():
        assert (now[name][:len(members)] if name in growing else now[name]) == members, name
