"""recovery_rig.py - what the tests and the benchmark of recovery share: a bucket of many packs, and a new voter."""
import os
import pathlib
import subprocess
import time
from typing import Any, NamedTuple

from archive_rig import EAGER
from job_rig import reached
from s3_server import KEY, REGION, SECRET, S3Server
from sluice_cluster import Cluster
from sluice_node import BIN, WORK, Node, expect_equal, stored, trade, wait_until

URL = "s3://ticks/old"
MODES = ["default", "unchecked", "verify", "at", "drill"]


def fill_bucket(s3: S3Server, packs: int, binaries: str = BIN) -> None:
    """Archives at least so many small packs under URL."""
    bucket = pathlib.Path(WORK, "many-packs")
    node = Node("lost", **EAGER, archive__url=str(bucket), archive__pack_bytes="64KiB", audit__sign_interval_s=1)
    node.binaries = binaries
    with node:
        batches = 0
        # At most 14 batches end a segment, which fills a pack. On a slow machine, segments end early and share packs.
        while (missing := packs - len(list(bucket.glob("packs/*.pack")))) > 0:
            for _ in range(14 * missing + 14):
                stored(node.port, [trade("old", os.urandom(64), i, padding=500) for i in range(90)])
                batches += 1
            # A restored node reads late packs for its tree, unless the bucket has a checkpoint's record and its span.
            reached(node, "signed")
            reached(node, "archived")
        wait_until(lambda: list(bucket.glob("tree/%020d-*.tiles" % (batches * 90 // 256))), "the last span is there")
    for file in bucket.rglob("*"):
        if file.is_file():
            s3.add("old/%s" % file.relative_to(bucket), file.read_bytes(), {})
    s3.page = 1000


def command(s3: S3Server, mode: str, to: str, *more: str, binaries: str = BIN) -> dict[str, Any]:
    """The arguments for subprocess that run a restore in one of the MODES."""
    late_index = str(int(list(s3.newest("old/packs/"))[-3].split("-")[1]))
    flags = {"unchecked": ["--check-mb", "0"], "verify": ["--verify"], "at": ["--at", late_index]}.get(mode, [])
    words = ["archive", "drill", URL] if mode == "drill" else ["restore", "--from", URL, "--to", to, *flags]
    return {"args": [os.path.join(binaries, "sluice"), *words, *more, "--json"],
            "env": {**os.environ, "AWS_ACCESS_KEY_ID": KEY, "AWS_SECRET_ACCESS_KEY": SECRET, "AWS_REGION": REGION,
                    "AWS_ENDPOINT_URL": s3.endpoint, "AWS_EC2_METADATA_DISABLED": "true", "HOME": WORK}}


def cluster_of_single_events(records: int, segment_bytes: str, binaries: str = BIN) -> Cluster:
    """Starts three nodes whose events each have a record. The first node takes them alone, which is faster."""
    cluster = Cluster("voters", tls=False, log__segment_bytes=segment_bytes)
    for node in cluster:
        node.binaries = binaries
    keys = cluster[1].keys
    cluster[1].configure({key: value for key, value in keys.items() if not key.startswith("peer.")})
    with cluster[1], cluster[1].stream() as stream:
        for i in range(records):
            expect_equal(stream.batch([trade("single", b"%d" % i, i)]).accepted, 1, "stored events")
    cluster[1].configure(keys)
    cluster.start()
    cluster.leader().insist("cluster", "add", cluster[2].place, cluster[3].place)
    return cluster


def cluster_of_packed_events(records: int, first_binaries: str = BIN) -> Cluster:
    """The same with all sealed segments in packs. `first_binaries` write the log, and the upgrade stays unfinished."""
    cluster = Cluster("packed", tls=False, log__segment_bytes="64MiB", dedupe__memory_bytes_max="256MiB",
                      log__pack_padded_after_s=0)
    first, keys = cluster[1], cluster[1].keys
    first.configure({key: value for key, value in keys.items() if not key.startswith("peer.")} |
                    {"pipeline.group_commit_us": 0})
    first.binaries = first_binaries
    with first:
        subprocess.run([os.path.join(BIN, "sluice"), "send", "--generate", str(records), "--batch", "1", "--in-flight",
                        "1", "--address", "127.0.0.1:%d" % first.port, "--quiet"], check=True, capture_output=True)
        wait_until(lambda: len(list(pathlib.Path(first.data).glob("log/0*.seg"))) == 1, "the log is packed", 600)
    first.binaries = BIN
    first.configure(keys)
    cluster.start()
    cluster.leader().insist("cluster", "add", cluster[2].place, cluster[3].place)
    return cluster


class Joined(NamedTuple):
    written_bytes: int
    seconds: float


def add_voter(cluster: Cluster, number: int, binaries: str = BIN) -> Joined:
    """Adds an empty node, and measures it until it votes and has applied the log."""
    node = cluster.member(number)
    node.binaries = binaries
    node.start()
    begun = time.monotonic()
    cluster.leader().insist("cluster", "add", node.place)
    seconds = time.monotonic() - begun
    wait_until(lambda: node.status().applied_index >= cluster[1].status().commit_index, "the node has applied the log")
    words = pathlib.Path("/proc/%d/io" % node.process.pid).read_text().split()
    return Joined(int(words[words.index("write_bytes:") + 1]), seconds)
