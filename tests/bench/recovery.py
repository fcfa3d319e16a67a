#!/usr/bin/env python3
"""recovery.py - a restore from a distant bucket, and a new voter, each beside the last release.

  bucket_restore_ms_per_pack        `sluice restore` of small packs, from a store that delays each response by 20 ms
  release_restore_MODE_speed_ratio  its speed over the release's: as it is, with `--check-mb 0`, with `--verify`, with
                                    `--at`, and as `sluice archive drill`
  new_voter_bytes_per_record        what an empty node writes to join a cluster whose events came one at a time
  new_voter_records_per_s           its speed, until it has its vote
  release_new_voter_bytes_ratio     these bytes over the release's
  release_new_voter_time_ratio      the same for the time
  packed_voter_s                    the time until an empty node votes, if such events are in packs
  release_packed_voter_time_ratio   that time over the release's

The release's restores run at the same time, because they nearly only wait.

SLUICE_BENCH_RELEASE: the release's programs; without it, there are no ratios. SLUICE_BENCH_PACKS (default 100),
SLUICE_BENCH_RECORDS (default 30,000) and SLUICE_BENCH_PACKED (default a million): the sizes. The arguments choose among
the parts restore, voter and packed_voter. SLUICE_BENCH_PAIRS (default 1): the runs of packed_voter.
"""
import os
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e/rigs"))
from measure import put  # noqa: E402
from recovery_rig import (MODES, add_voter, cluster_of_packed_events, cluster_of_single_events, command,  # noqa: E402
                          fill_bucket)
from s3_server import S3Server  # noqa: E402
from sluice_node import BIN, WORK, expect_equal  # noqa: E402

RELEASE = os.environ.get("SLUICE_BENCH_RELEASE")
PACKS = int(os.environ.get("SLUICE_BENCH_PACKS", 100))
RECORDS = int(os.environ.get("SLUICE_BENCH_RECORDS", 30_000))
PACKED = int(os.environ.get("SLUICE_BENCH_PACKED", 1_000_000))
PAIRS = int(os.environ.get("SLUICE_BENCH_PAIRS", 1))
LATENCY_S = 0.02


class DistantStore(S3Server):
    def fault_for(self, method: str, path: str) -> None:
        time.sleep(LATENCY_S)


def timed(s3: S3Server, binaries: str, mode: str) -> tuple[float, bytes]:
    """Returns the seconds and the command's JSON."""
    with tempfile.TemporaryDirectory(dir=WORK) as to:
        begun = time.monotonic()
        result = subprocess.check_output(**command(s3, mode, to, binaries=binaries))
        return time.monotonic() - begun, result


def restore() -> None:
    with DistantStore() as s3, ThreadPoolExecutor(len(MODES)) as pool:
        fill_bucket(s3, PACKS, RELEASE or BIN)
        new = {mode: timed(s3, BIN, mode) for mode in MODES}
        put("bucket_restore_ms_per_pack", 1000 * new["default"][0] / len(s3.newest("/packs/")), "ms")
        old = {mode: pool.submit(timed, s3, RELEASE, mode) for mode in MODES} if RELEASE else {}
        for mode, run in old.items():
            seconds, result = run.result()
            expect_equal(new[mode][1], result, "the result of both releases")
            put("release_restore_%s_speed_ratio" % mode, seconds / new[mode][0], "ratio")


def voter() -> None:
    cluster = cluster_of_single_events(RECORDS, "64MiB", RELEASE or BIN)
    new = add_voter(cluster, 4)
    put("new_voter_bytes_per_record", new.written_bytes / RECORDS, "bytes")
    put("new_voter_records_per_s", RECORDS / new.seconds, "records/s")
    if RELEASE:
        old = add_voter(cluster, 5, RELEASE)
        put("release_new_voter_bytes_ratio", new.written_bytes / old.written_bytes, "ratio")
        put("release_new_voter_time_ratio", new.seconds / old.seconds, "ratio")
    cluster.stop()


def packed_voter() -> None:
    cluster = cluster_of_packed_events(PACKED, RELEASE or BIN)

    def seconds(number: int, binaries: str) -> float:
        for node in cluster.running():
            node.cli("wait", "--for", "consumed", "--timeout", "600")
        joined = add_voter(cluster, number, binaries)
        cluster.leader().insist("cluster", "remove", str(number), "--yes")
        cluster[number].kill()
        return joined.seconds

    for pair in range(PAIRS):
        new = seconds(4 + 2 * pair, BIN)
        put("packed_voter_s", new, "s")
        if RELEASE:
            put("release_packed_voter_time_ratio", new / seconds(5 + 2 * pair, RELEASE), "ratio")
    cluster.stop()


if __name__ == "__main__":
    for part in restore, voter, packed_voter:
        if part.__name__ in sys.argv[1:] or len(sys.argv) == 1:
            part()
