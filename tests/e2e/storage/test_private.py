"""test_private.py - only its user can read what Sluice creates, unless the parent directory grants a group."""
import os
import stat
from collections.abc import Iterator
from pathlib import Path

import pytest

from sluice_node import Node, stored, trade, wait_until

OUTPUTS = "replay.jsonl", "rejects.jsonl", "receipts.jsonl", "proof.txt"


@pytest.fixture(params=[0o000, 0o077], autouse=True)
def umask(request: pytest.FixtureRequest) -> Iterator[None]:
    before = os.umask(request.param)
    yield
    os.umask(before)


def directory(path: Path, mode: int) -> Path:
    path.mkdir()
    path.chmod(mode)
    return path


def modes(*places: Path) -> set[int]:
    """The permissions of the files and directories below these places."""
    return {stat.S_IMODE(p.stat().st_mode) & 0o777 for place in places for p in place.rglob("*")}


def create_everything(place: Path, own: Path) -> Node:
    """Fills `place` with outputs, and `own` with what only Sluice reads. Returns the stopped node."""
    node = Node(place.parent.name, archive__url=str(place / "bucket"), table__url=str(place / "table"),
                rules__files_dir=str(place))
    with node:
        node.cli("rule", "set", "--file", "-", text=b"{name: all, pattern: all, target: {file: rule.jsonl}}")
        stored(node.port, [trade("desk", b"1")])
        for goal in "archived", "table", "signed":
            node.cli("wait", "--for", goal)
        node.cli("replay", "--target", str(place / "replay.jsonl"))
        node.cli("send", "--address", f"127.0.0.1:{node.port}", "--json", "-", "--rejects",
                 str(place / "rejects.jsonl"), "--receipts-file", str(place / "receipts.jsonl"), text=b"{}\n", code=4)
        event = node.json("get", "--source", "desk", "1")["enrichment"]["ingestionId"]
        node.cli("audit", "prove", event, "--output", str(place / "proof.txt"))
        node.cli("backup", str(own / "backup"))
        node.cli("restore", "--from", str(own / "backup"), "--to", str(own / "restored"))
        wait_until((place / "rule.jsonl").exists, "the rule has delivered")
    assert all((place / name).exists() for name in OUTPUTS)
    assert any(place.glob("table/events/data/*.parquet")) and any(place.glob("bucket/**/*.pack"))
    return node


@pytest.mark.parametrize("parent, wanted", [(0o755, {0o600, 0o700}), (0o750, {0o640, 0o750}), (0o2775, {0o640, 0o750})])
def test_only_a_granted_group_reads_what_sluice_creates(tmp_path: Path, parent: int, wanted: set[int]) -> None:
    place, own = directory(tmp_path / "place", parent), directory(tmp_path / "own", parent)
    node = create_everything(place, own)
    assert modes(place) == wanted
    assert modes(own, Path(node.data)) == {0o600, 0o700}


def test_a_file_that_exists_keeps_its_permissions(tmp_path: Path) -> None:
    shared = tmp_path / "shared.jsonl"
    shared.touch()
    shared.chmod(0o644)
    with Node(tmp_path.name) as node:
        stored(node.port, [trade("desk", b"1")])
        node.cli("replay", "--target", str(shared))
    assert shared.stat().st_size > 0 and modes(tmp_path) == {0o644}
