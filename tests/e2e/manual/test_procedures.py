"""test_procedures.py - the manual's procedures for encryption keys, and for filling a gap from a vendor's file.

test_readme.py runs "Remove a region" with the other commands of its page.
"""
import os
import signal
from datetime import datetime, timezone
from pathlib import Path

from archive_rig import LARGE, send_large, well
from job_rig import reached
from pages import blocks, introduction, section, shell
from sluice_cluster import Cluster
from sluice_node import Node, wait_until
from test_gaps import Producer, listed, ranges

ENCRYPTION, FILL = "docs/operate/encryption.md", "docs/send/fill.md"
PACKING = {"log__segment_bytes": "1MiB", "log__pack_after_s": 0, "log__pack_padded_after_s": 0}
RECORDS = 20  # more than a segment holds


def new_key(path: Path) -> str:
    path.touch(0o600)
    path.write_text(f"{path.name} {os.urandom(32).hex()}\n")
    return str(path)


def has_packs(node: Node) -> bool:
    return any(Path(node.data, "log").glob("*.pack"))


def count(node: Node, *options: str) -> int:
    return int(node.insist("query", "--count", "--barrier", *options).stdout)


def test_a_cluster_with_data_is_encrypted(tmp_path: Path) -> None:
    """the new bucket, a new node and a new backup have all events, and no file without the key"""
    cluster = Cluster("plain", tls=False, archive__url=str(tmp_path / "prod"), **PACKING)
    cluster.start()
    cluster.init()
    leader = cluster.leader()
    reached(leader, "archived", send_large(leader, "old", RECORDS))
    wait_until(lambda: all(map(has_packs, cluster)), "all nodes have unencrypted packs")
    assert b"(not encrypted)" in leader.cli("log", "keys", leader.data).stdout

    keys = {"encryption.keys_file": new_key(tmp_path / "key"), "archive.url": str(tmp_path / "prod-2")}
    for node in cluster:
        node.stop()
        node.configure(node.keys | keys)
        node.start()
    new = cluster.member(4)
    new.configure(new.keys | keys)
    new.start()
    cluster[1].insist("cluster", "replace", "3", new.place, "--yes")
    cluster[3].stop()
    reached(cluster.leader(), "archived")
    for node in cluster.running():
        well(node)
    wait_until(lambda: has_packs(new), "the new node has packs")

    [script] = blocks(section(ENCRYPTION, "Encrypt a cluster that has data"), "sh")
    for shown, own in (("/mnt/", "./"), ("s3://ticks/", "./"), ("/var/lib/sluice", new.data),
                       ("/etc/sluice/sluiced.yaml", new.config)):
        script = script.replace(shown, own)
    printed = shell(script, tmp_path, ())
    assert [line.split()[0] for line in printed.splitlines()[1:]] == ["KEY", "key"] * 3, printed
    cluster.stop()
    for place in "backup-2", "prod-2":
        stored = new.cli("query", "--count", "--dir", str(tmp_path / place), "--config", new.config)
        assert int(stored.stdout) == RECORDS * LARGE


def test_a_running_node_without_its_key_hands_over_its_events(tmp_path: Path) -> None:
    """a replay saves the events of encrypted packs, which are unreadable once the node has stopped"""
    old = Node("old", encryption__keys_file=new_key(tmp_path / "lost"), **PACKING)
    with old, Node("new", encryption__keys_file=new_key(tmp_path / "fresh")) as new:
        send_large(old, "old", RECORDS)
        wait_until(lambda: has_packs(old), "the node has encrypted packs")
        (tmp_path / "lost").unlink()
        old.process.send_signal(signal.SIGHUP)
        wait_until(lambda: "cannot_start" in [p["code"] for p in old.json("status")["problems"]], "cannot_start")
        for name, node in ("old", old), ("new", new):
            (tmp_path / "sluice" / name).mkdir(parents=True)
            entry = f'id: 1, name: n, region: 1, socket: "{node.socket}", ingest: "127.0.0.1:{node.port}"'
            (tmp_path / "sluice" / name / "profile.yaml").write_text(f"nodes:\n  - {{ {entry} }}\n")
        [script] = blocks(section(ENCRYPTION, "The key is lost"), "sh")
        shell(f"export XDG_CONFIG_HOME={tmp_path}\n{script}", tmp_path, ())
        assert count(new) == RECORDS * LARGE
        assert (tmp_path / "gaps.txt").read_bytes() == old.cli("gaps").stdout
    old.configure(old.keys | {"encryption.keys_file": new.keys["encryption.keys_file"]})
    old.launch()
    assert old.ended() == 1 and "is encrypted with the key 'lost'" in old.stderr()


def rfc3339(time_ns: int) -> str:
    return f"{datetime.fromtimestamp(time_ns // 10**9, timezone.utc):%Y-%m-%dT%H:%M:%S}.{time_ns % 10**9:09}Z"


def test_a_vendors_file_fills_a_gap_without_second_copies(tmp_path: Path) -> None:
    """the feed has lost two of its six batches, which are 10 ns apart, and the vendor has all trades under other ids"""
    feed = Producer("feed-a")
    times = [feed.began + batch * 10 + event for batch in range(4709, 4715) for event in range(2)]
    rows = [f"{rfc3339(time_ns)},V-{n},SYM0,187.5,100,XNAS\n" for n, time_ns in enumerate(times)]
    (tmp_path / "day.csv").write_text("time,id,symbol,price,size,venue\n" + "".join(rows))
    with Node(tmp_path.name) as node:
        node.set("gaps.producers", feed.name)
        node.set("gaps.wait_ms", "10")
        feed.tcp(node, 4709, 4710, 4713, 4714)
        assert wait_until(lambda: ranges(node), "the gap") == [(4711, 4712)]
        (script,) = blocks(introduction(FILL), "sh")
        script = script.replace("sluice send", f"sluice send --address 127.0.0.1:{node.port}")
        shell(f"export SLUICE_SOCKET={node.socket}\n{script}", tmp_path, ())
        wait_until(lambda: not listed(node)["gaps"], "the gap is dismissed")
        stored = node.cli("query", "--source", "feed", "--format", "csv", "--columns", "time")
        assert stored.stdout.decode().split()[1:] == list(map(rfc3339, times)) and not stored.stderr
