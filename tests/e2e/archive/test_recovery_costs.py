"""test_recovery_costs.py - counts the requests of a restore and the writes of a new voter, and sees their progress."""
import contextlib
import json
import os
import pathlib
import pty
import re
import subprocess
import threading
from collections.abc import Iterator

import pytest

from archive_rig import in_store
from recovery_rig import MODES, add_voter, cluster_of_single_events, command, fill_bucket
from s3_server import KEY, REGION, SECRET, S3Server
from sluice_node import WORK, Node, expect, expect_equal, wait_until

PACKS = 20


class HoldingStore(S3Server):
    """Counts the requests that match a pattern, and leaves them without a response for a while."""

    def __init__(self) -> None:
        self.pattern, self.passes, self.held, self.released = "", 0, set[str](), threading.Event()
        super().__init__()

    def fault_for(self, method: str, path: str) -> None:
        with self.lock:
            if not (self.pattern and re.search(self.pattern, method + " " + path)) or (
                    self.requests.count((method, path)) <= self.passes):
                return
            self.held.add(path)
            released = self.released
        released.wait()

    def hold(self, pattern: str, passes: int = 0) -> None:
        """Releases the requests that were held so far. So many requests for each address pass first."""
        with self.lock:
            self.released.set()
            self.pattern, self.passes, self.held, self.released = pattern, passes, set(), threading.Event()

    @contextlib.contextmanager
    def holding(self, pattern: str, passes: int = 0) -> Iterator[None]:
        self.requests = []
        self.hold(pattern, passes)
        try:
            yield
        finally:
            self.hold("")

    def packs(self) -> list[str]:
        return list(self.newest("old/packs/"))


@pytest.fixture(scope="module")
def s3() -> Iterator[HoldingStore]:
    with HoldingStore() as store:
        fill_bucket(store, PACKS)
        yield store


@pytest.mark.parametrize("mode", MODES)
def test_requests(s3: HoldingStore, mode: str, tmp_path: pathlib.Path) -> None:
    """a small pack takes five requests, and many packs are requested at once, in both passes"""
    with s3.holding("GET /ticks/old/packs/"):
        restore = subprocess.Popen(**command(s3, mode, str(tmp_path)))
        wait_until(lambda: len(s3.held) >= PACKS, "the chain's packs are requested")
        s3.hold("GET /ticks/(%s)" % "|".join(s3.packs()[:12]), passes=1)
        wait_until(lambda: len(s3.held) == 12, "the stubs' packs are requested")
    expect_equal(restore.wait(), 0, "the exit code")
    requests = [path for _, path in s3.requests if re.match("/ticks/old/(packs|catalog)/", path)]
    expect(len(requests) <= 5 * len(s3.packs()), len(requests), "requests for", len(s3.packs()), "packs")


def test_killed_restore(s3: HoldingStore, tmp_path: pathlib.Path) -> None:
    """the next run fetches only the missing stubs, and gives what a restore with one request at a time gives"""
    def stubs(name: str) -> dict[str, bytes]:
        return {file.name: file.read_bytes() for file in tmp_path.glob(name + "/log/*.stub")}

    whole = subprocess.check_output(**command(s3, "unchecked", str(tmp_path / "whole"), "--parallel", "1"))
    again = command(s3, "unchecked", str(tmp_path / "killed"))
    with s3.holding("GET /ticks/" + s3.packs()[4], passes=1), subprocess.Popen(**again) as restore:
        wait_until(lambda: s3.held and len(stubs("killed")) == len(stubs("whole")) - 5, "the newer stubs are written")
        restore.kill()
    with s3.holding("GET /ticks/(%s)" % "|".join(s3.packs()[5:12]), passes=1):
        expect_equal(json.loads(subprocess.check_output(**again)), json.loads(whole), "the result")
    expect(stubs("killed") == stubs("whole"), "the stubs differ")


def test_progress(s3: HoldingStore) -> None:
    """a restore at a terminal, and the restored node's check of the archive, tell the time that is left"""
    node = Node("restored", **in_store(s3.endpoint, REGION, KEY, SECRET, "s3://ticks/new"))
    screen, terminal = pty.openpty()
    with pytest.MonkeyPatch.context() as patch:  # the pause after an error outlasts that between two lines
        patch.setattr(HoldingStore, "fault_for", S3Server.fault_for)
        s3.fail("GET", s3.packs()[8], 503, 503)
        subprocess.run(**command(s3, "unchecked", node.data, "--parallel", "1"), stderr=terminal, check=True)
    shown = os.read(screen, 4096).decode()
    os.close(screen)
    os.close(terminal)
    expect(re.search(r"following the chain: \d+ of \d+ packs, about \d+ \w+ left", shown), shown)
    late_pack = next(name for name in s3.packs() if int(name.split("-")[1]) > 220)  # after two steps of the job
    with s3.holding("GET /ticks/" + late_pack):
        node.start()
        wait_until(lambda: re.search(rb"recheck is checking the archive: at record \d+ of \d+, about \d+ \w+ left",
                                     node.cli("status", code=None).stdout), "the status shows the check")
    node.heard("archive_rechecked")
    wait_until(lambda: b"recheck is" not in node.cli("status", code=None).stdout, "the status no longer shows it")
    node.stop()


def test_new_voter() -> None:
    """it writes each record's page, and hardly any zeros before it"""
    if not os.path.exists("/proc/self/io"):
        pytest.skip("the kernel does not count what a process reads and writes")
    kind = subprocess.check_output(["df", "--output=fstype", WORK], text=True).split()[-1]
    if kind not in ("ext4", "xfs"):
        pytest.skip("only ext4 and XFS let a segment do without zeros")
    cluster = cluster_of_single_events(1500, "2MiB")
    pages = add_voter(cluster, 4).written_bytes / 4096 / 1500
    cluster.stop()
    expect(pages < 1.5, pages, "pages for a record")
