"""test_next_start.py - `sluice cluster ok-to-stop` predicts whether a node starts again.

Each case edits the files of a running node, asks for the verdict, and then compares it with a real restart.
"""
import os
import pathlib
import socket
import subprocess

import pytest

from sluice_cluster import Cluster, Pki
from sluice_node import BIN, WAIT_S, Node, free_port, wait_until

KEY = "one " + "ab" * 32 + "\n"


@pytest.fixture(scope="module")
def certificates():
    pki = Pki("next-start-pki")
    return {number: {"tls." + key: path for key, path in pki.node(number).items()} for number in (1, 2)}


@pytest.fixture
def node(tmp_path):
    (tmp_path / "keys").write_text(KEY)
    with Node(tmp_path.name, encryption__keys_file=str(tmp_path / "keys"), log__segment_bytes="1MiB",
              dedupe__memory_bytes_max="16MiB", ingest__workers=1) as started:
        yield started


def verdict(node):
    return " ".join(node.json("cluster", "ok-to-stop", "--force", code=None)["waits"])


def starts_again(node, edits):
    node.configure({**node.keys, **edits})
    assert verdict(node) == ""
    node.stop()
    node.start()


def does_not_start_again(node, edits, reason):
    node.configure({**node.keys, **edits})
    assert "node 1 would not start" in verdict(node)
    assert any("cannot_start" in line and reason in line for line in node.stderr().splitlines())
    node.stop()
    assert sluiced(node).returncode in (1, 2)


def sluiced(node, *more):
    return subprocess.run([BIN + "/sluiced", "--config", node.config, *more], capture_output=True, text=True,
                          timeout=WAIT_S, check=False)


@pytest.mark.parametrize("edits, reason", [
    ({"node.id": 2}, "belongs to node.id 1"),
    ({"node.region": 2}, "node.region 1"),
    ({"data.dir": "/proc/no/such/place"}, "data.dir"),
    ({"admin.socket": "/proc/no/admin.sock"}, "admin.socket"),
    ({"archive.url": "s3://no bucket", "archive.endpoint": "http://127.0.0.1:9", "archive.region": "none"}, "bucket"),
], ids=["id", "region", "data", "socket", "bucket"])
def test_a_bad_value(node, edits, reason):
    does_not_start_again(node, edits, reason)


@pytest.mark.parametrize("key, text", [("auth.identities_file", ""), ("auth.identities_file", "a: ["),
                                       ("encryption.keys_file", "one 12\n")])
def test_a_new_file_with_bad_contents(node, tmp_path, key, text):
    (tmp_path / "bad").write_text(text)
    does_not_start_again(node, {key: str(tmp_path / "bad")}, str(tmp_path / "bad"))
    checked = sluiced(node, "--check")
    assert checked.returncode == 0 and "a start would fail" in checked.stderr


def test_a_file_is_damaged_and_repaired_under_the_same_configuration(node):
    keys = pathlib.Path(node.keys["encryption.keys_file"])
    keys.write_text(KEY[:20])
    assert "would not start" in verdict(node)
    keys.write_text(KEY)
    assert verdict(node) == ""


def test_the_certificate_of_another_node(node, certificates):
    starts_again(node, certificates[1])
    does_not_start_again(node, certificates[2], "is not the certificate of node 1")


def test_a_port_of_another_program(node):
    with socket.create_server(("127.0.0.1", free_port())) as other:
        does_not_start_again(node, {"peer.listen": "127.0.0.1:%d" % other.getsockname()[1]}, "already in use")


def test_two_keys_with_one_port(node):
    does_not_start_again(node, {"http.listen": "127.0.0.1:%d" % node.port}, "already in use")


def test_a_file_in_the_place_of_the_socket(node):
    does_not_start_again(node, {"admin.socket": node.keys["encryption.keys_file"]}, "is not a socket")


def test_the_data_of_another_node(node):
    with Node("other", node__id=2) as other:
        does_not_start_again(node, {"data.dir": other.data}, "belongs to node.id 2")


def test_a_member_without_a_peer_port():
    cluster = Cluster("members", tls=False)
    cluster.start()
    cluster.init()
    cluster.healthy()
    node = cluster[1]
    node.configure({key: value for key, value in node.keys.items() if not key.startswith("peer.")})
    wait_until(lambda: "would not start" in verdict(node), "the node knows its members")
    cluster.stop()
    assert "needs peer.listen" in sluiced(node).stderr


def test_ordinary_edits(node, tmp_path):
    """a port of the node gets another use, a key is added, and a new node gets a directory that does not exist yet"""
    starts_again(node, {"http.listen": "127.0.0.1:%d" % node.port, "ingest.port": free_port()})
    (tmp_path / "more").write_text(KEY + "two " + "cd" * 32 + "\n")
    starts_again(node, {"encryption.keys_file": str(tmp_path / "more")})
    starts_again(node, {"node.id": 2, "data.dir": node.data + "-new"})


def test_a_file_without_permissions(node, tmp_path):
    """a start with capabilities reads the file, although the running node has dropped them"""
    closed = tmp_path / "closed"
    closed.write_text(KEY)
    closed.chmod(0)
    if os.access(closed, os.R_OK):
        starts_again(node, {"encryption.keys_file": str(closed)})
    else:
        does_not_start_again(node, {"encryption.keys_file": str(closed)}, "Permission denied")
