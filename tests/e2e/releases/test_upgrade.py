"""test_upgrade.py - until `sluice cluster upgrade finish`, a cluster writes nothing that keeps a node from going back.

releases.py builds the previous release, and says when these cases are skipped.
"""
import contextlib
import os
import pathlib
import shutil
import socket
import socketserver
import struct
import tarfile
import threading

import pytest

from archive_rig import archived, crc32c, pack_versions, send, send_large
from kept_node import KeptCluster, events_of, take_log
from releases import earlier, needs_releases
from schema_rig import Proto
from sluice_cluster import Cluster
from sluice_node import BIN, ROOT, WORK, Node, expect, expect_equal, stored, trade, wait_until


def problems(node):
    return {p["code"] for p in node.json("status")["problems"]}


def restart(node, binaries):
    node.stop()
    node.binaries = binaries
    node.start()


def test_new_clusters_begin_finished():
    """a new node and a new cluster remind of no upgrade, and finishing it again does no harm"""
    cluster = Cluster("new", 3, tls=False)
    cluster.start()
    cluster.init(1)
    cluster.healthy()
    with Node("alone") as alone:
        for node in alone, *cluster:
            expect("upgrade_unfinished" not in problems(node), "a reminder")
            node.cli("cluster", "upgrade", "finish")
        expect(b"finish" not in alone.cli("log", "audit", alone.data).stdout, "an entry was written")
        alone.cli("cluster", "upgrade", "start", code=2)
    cluster.stop()


@pytest.mark.parametrize("chosen, later_changes, days", [(None, 0, "0"), ("90", 0, "90"), ("365", 0, "365"),
                                                         ("365", 40, "365")])
def test_the_finish_lifts_only_a_year_that_nobody_chose(chosen: str | None, later_changes: int, days: str) -> None:
    def limits() -> list[str]:
        return [node.json("config", "get", key)[0]["value"] for key in ("retention.days", "retention.days.quote")]
    node = Node(f"year-{chosen}-{later_changes}")
    take_log(node, "0.8", "saved")  # the sample that has the default limit
    with node:
        node.set("retention.days.quote", "365")
        if chosen:
            node.set("retention.days", chosen)
        for n in range(later_changes):  # the node's memory and its log lose the choice, so only the trail has it
            node.set("skew.future_ms", str(60001 + n))
        node.cli("log", "prune", "--before", str(stored(node.port, [trade("old", b"1")]).index), "--yes")
    with node:
        assert limits() == [chosen or "365", "365"]
        assert (b"no longer expire" in node.cli("cluster", "upgrade", "finish").stdout) == (chosen is None)
        assert limits() == [days, "365"]
        node.set("retention.days", "365")
        assert b"no longer expire" not in node.cli("cluster", "upgrade", "finish").stdout
        assert limits() == ["365", "365"]


@needs_releases
def test_the_previous_release_reads_new_packs() -> None:
    """until the upgrade is finished, a node can go back with all events that it has packed and archived"""
    bucket = pathlib.Path(WORK, "packs-bucket")
    bucket.mkdir()
    node = Node("packs", archive__url=str(bucket), archive__delay_s_max=1, log__pack_after_s=0)
    for source, binaries in ("old", earlier("0.9")), ("new", BIN):
        node.binaries = binaries
        with node:
            index = send(node, source, 1000)
            archived(node, index)
            wait_until(lambda: all(int(p.stem[-16:], 16) > index for p in pathlib.Path(node.data).glob("log/0*.seg")),
                       "the events are packed")
            before = events_of(node)
    node.binaries = earlier("0.9")
    with node:
        assert events_of(node) == before and len(before[0]) == 2000
        node.cli("archive", "verify")


@needs_releases
def test_schemas_that_the_previous_release_cannot_read_wait_for_the_finish() -> None:
    """others do not, and neither does one with the name of the table's partition field, if that release has set it"""
    head = 'syntax = "proto2"; import "google/protobuf/wrappers.proto"; import "google/protobuf/duration.proto";'
    plain, *new = (Proto(head + "message M { optional %s; }" % field).descriptors for field in (
        "int32 a = 1", "int32 a = 1 [default = 5]", "google.protobuf.BoolValue a = 1",
        "google.protobuf.Duration a = 1"))
    node = Node("forms")
    node.binaries = earlier("0.9")
    with node:
        node.cli("schema", "set", "time_day", plain, "M")
        for file in new:
            node.cli("schema", "set", "other", file, "M", code=4)
    node.binaries = BIN
    with node:
        node.cli("schema", "set", "plain", plain, "M")
        for file in new:
            assert b"upgrade" in node.cli("schema", "set", "other", file, "M", code=4).stderr
        node.cli("cluster", "upgrade", "finish")
        for name, file in zip(("time_day", "wrapper", "duration"), new):
            node.cli("schema", "set", name, file, "M")


def test_the_log_of_an_older_release_gets_stripes_only_after_the_finish() -> None:
    """a node packs without a leader, and has to be able to go back if its peers refuse it"""
    node = Node("stripes", log__pack_after_s=0, log__segment_bytes="1MiB")
    take_log(node, "0.8")

    def pack(source: str) -> None:
        index = send(node, source, 1000)
        send_large(node, source + "-filler", 20)
        wait_until(lambda: all(int(p.stem[-16:], 16) > index for p in pathlib.Path(node.data).glob("log/0*.seg")),
                   "the events are packed")

    with node:
        pack("unfinished")
        assert pack_versions(node.data) == {1}
        node.cli("cluster", "upgrade", "finish")
        pack("finished")
        assert 2 in pack_versions(node.data)


def test_the_log_keeps_the_finished_upgrade():
    """the upgrade stays finished in a checkpoint, in a base and in a restored log"""
    node = Node("kept", log__segment_bytes="1MiB")
    take_log(node, "0.1")
    node.start()
    expect("upgrade_unfinished" in problems(node), "no reminder")
    expect(b"stopped upgrade" in node.cli("cluster", "upgrade", "--back", code=4).stderr, "a way back")
    node.cli("cluster", "upgrade", "finish")
    for n in range(450):
        last = stored(node.port, [trade("new", b"%d" % n)]).index
    node.cli("log", "prune", "--before", str(last - 50), "--yes")
    wait_until(lambda: os.path.exists(node.data + "/log/base"), "the entry is removed")
    node.cli("backup", backup := os.path.join(WORK, "kept-backup"))
    for lost in "finished", "checkpoint", ".":
        node.stop()
        os.remove(node.data + "/finished")
        if lost != "finished":
            shutil.rmtree(os.path.normpath(os.path.join(node.data, lost)))
        if lost == ".":
            node.cli("restore", "--from", backup, "--to", node.data)
        node.start()
        expect("upgrade_unfinished" not in problems(node), "a reminder without", lost)
    node.stop()


@needs_releases
def test_cluster():
    """three nodes of 0.9 are upgraded, one goes back, and after the end none can"""
    cluster = Cluster("three", 3, tls=False)
    one, two, three = cluster
    for m in cluster:
        m.binaries = earlier("0.9")
    cluster.start()
    cluster.init(1)
    cluster.healthy()

    def refuses_finish(lacking):
        for m in cluster:
            if m.binaries == BIN and m is not lacking:
                said = m.cli("cluster", "upgrade", "finish", code=4).stderr
                expect(b"node %d does not answer, or has an earlier release" % lacking.number in said, said)

    for m in one, two:
        restart(m, BIN)
    for turn, (leader, binaries) in enumerate(((three, BIN), (one, three.binaries), (one, BIN))):
        cluster.healthy()
        leader.insist("cluster", "transfer", str(leader.number))
        stored(two.port, [trade("feed", b"%d" % turn)])
        expect_equal(problems(two) & {"mixed_versions", "upgrade_unfinished"},
                     {"upgrade_unfinished"} | ({"mixed_versions"} if three.binaries != BIN else set()), "the status")
        if three.binaries != BIN:
            refuses_finish(three)
        restart(three, binaries)
    cluster.healthy()
    three.kill()
    wait_until(lambda: "node_down" in problems(one), "the leader misses the node")
    refuses_finish(three)
    three.start()
    cluster.healthy()
    for key, value in ("bars.calendar", "cme"), ("bars.date", "midnight"), ("trades.prefer", "a,b"):
        expect(b"do not know this setting" in one.cli("config", "set", key, value, code=4).stderr, key)
    two.cli("cluster", "upgrade", "finish")
    cluster.together()
    expect(not any("upgrade_unfinished" in problems(m) for m in cluster), "a reminder")

    late = cluster.member(4)
    late.binaries = earlier("0.9")
    late.start()
    said = one.cli("cluster", "add", late.place, code=4).stderr
    expect(b"upgrade it first" in said, said)
    late.stop()
    del cluster.members[4]
    restart(three, earlier("0.9"))
    wait_until(lambda: b"speaks" in one.cli("cluster", "status", code=None).stdout, "the others refuse the node")
    restart(three, BIN)
    cluster.healthy()
    expect_equal(three.cli("query", "--count", "--barrier").stdout, b"3\n", "events")
    cluster.stop()


@needs_releases
def test_an_unfinished_upgrade_to_0_9_needs_a_stop() -> None:
    """a node beside such members is refused with the advice, and goes back unchanged; the advice works"""
    with tarfile.open(os.path.join(ROOT, "tests/released/release-0.8/three.tar.xz")) as archive:
        archive.extractall(WORK)
    cluster = KeptCluster("three", 3)
    one, _, three = cluster
    for m in cluster:
        m.binaries = earlier("0.9")
    cluster.start()
    cluster.healthy()
    cluster.lead(one)
    expect(b"stop all nodes" in one.cli("cluster", "upgrade", code=4).stderr, "the command's advice")
    three.stop()
    finished = pathlib.Path(three.data, "finished")
    before, three.binaries = finished.read_bytes(), BIN
    three.launch()
    three.heard("stop all nodes and start them with the new release")
    one.heard("stop all nodes and start them with the new release")
    stored(one.port, [trade("meanwhile", b"1")], host=one.host)
    restart(three, earlier("0.9"))
    cluster.healthy()
    expect_equal(finished.read_bytes(), before, "the node's note of finished upgrades")
    expect_equal(three.cli("query", "--source", "meanwhile", "--count", "--barrier").stdout, b"1\n", "events")
    cluster.stop()
    for m in cluster:
        m.binaries = BIN
    cluster.start()
    cluster.healthy()
    one.insist("cluster", "upgrade", "finish")
    cluster.stop()


class OldPeer(socketserver.BaseRequestHandler):
    """Answers a HELLO as release 0.8 does. cluster/wire/peer_frame.h and handshake.h draw the frames."""

    def handle(self) -> None:
        hello = self.request.recv(32, socket.MSG_WAITALL)
        if len(hello) < 32:
            return
        self.request.recv(struct.unpack_from("<I", hello, 12)[0], socket.MSG_WAITALL)
        sentence = b"this node speaks 15 to 15"
        head = struct.pack("<IHH240s", 0x4b485053, 2, len(sentence), sentence)
        header = struct.pack("<HHIIIQ", 3, 0, len(head), len(head), crc32c(head), 1)
        self.request.sendall(b"SLCP" + struct.pack("<I", crc32c(header)) + header + head)


class OldServer(socketserver.TCPServer):
    allow_reuse_address = True


def test_a_node_among_peers_before_0_9_advises_a_stop() -> None:
    """its own commands say so, although the peers' refusal does not"""
    with tarfile.open(os.path.join(ROOT, "tests/released/release-0.8/three.tar.xz")) as archive:
        archive.extractall(os.path.join(WORK, "among"))
    three = KeptCluster("among/three", 3)[3]
    with contextlib.ExitStack() as stack:
        for number in 1, 2:
            server = stack.enter_context(OldServer((f"127.77.0.{number}", 7401), OldPeer))
            threading.Thread(target=server.serve_forever, daemon=True).start()
            stack.callback(server.shutdown)
        three.launch()
        stack.callback(three.stop)
        wait_until(lambda: b"15 to 15; stop all nodes" in three.cli("cluster", "status", code=None).stdout, "advice")
        assert b"upgrade finish" not in three.cli("cluster", "status", code=1).stdout
        assert b"stop all nodes" in three.cli("cluster", "upgrade", code=4).stderr
        assert b"no node can go back" not in three.cli("cluster", "upgrade", "--back", code=1).stderr
