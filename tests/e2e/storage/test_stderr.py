"""test_stderr.py - whoever reads a node's stderr stops doing so: the node goes on, in a cluster that needs it, says
later how much is missing, and ends when it is told to. The same with a file on a file system that hangs, which takes
root and a loop device."""
import fcntl
import os
import subprocess

import pytest

from sluice_cluster import Cluster
from sluice_node import BIN, WORK, Node, expect, expect_equal, own_mounts, wait_until


def launch_into(node, fd):
    with open(node.log, "ab"):  # what is shown of it when a test fails
        pass
    node.process = subprocess.Popen([os.path.join(BIN, "sluiced"), "--config", node.config], stderr=fd, stdout=fd,
                                    stdin=subprocess.DEVNULL)


def fill(fd):
    """Of a pipe: until nothing more goes in."""
    os.set_blocking(fd, False)
    try:
        while True:
            os.write(fd, b"x\n")
    except BlockingIOError:
        os.set_blocking(fd, True)


def drain(fd):
    """What is in a pipe until its end."""
    out = b""
    while more := os.read(fd, 1 << 16):
        out += more
    return out.decode()


def sends(node, run):
    done = node.cli("send", "--generate", "100", "--run", str(run), "--address", "127.0.0.1:%d" % node.port,
                    "--retry", "60", "--quiet")
    expect_equal(done.returncode, 0, "exit code of send")


def test_a_stalled_reader_stops_no_cluster():
    """with one node's log reader stalled and another node dead the cluster takes events at both that are left"""
    cluster = Cluster("stalled", tls=False)
    first, second, third = cluster
    out, into = os.pipe()
    fcntl.fcntl(into, fcntl.F_SETPIPE_SZ, 4096)
    launch_into(first, into)
    second.launch()
    third.launch()
    for m in cluster:
        wait_until(m.serves, "node %d serves" % m.number)
    cluster.init()
    cluster.healthy()
    fill(into)
    os.close(into)
    third.kill()
    sends(second, 1)
    sends(first, 2)
    cluster.stop()  # its exit codes are expected to be 0
    os.close(out)


def test_a_reader_that_comes_back_has_the_rest():
    """a node whose reader stalls ends when it is told to; its last words are there for who reads again"""
    node = Node("again")
    out, into = os.pipe()
    fcntl.fcntl(into, fcntl.F_SETPIPE_SZ, 4096)
    fill(into)
    launch_into(node, into)
    os.close(into)
    wait_until(node.serves, "the node serves")
    sends(node, 1)
    node.process.terminate()
    expect_equal(node.ended(), 0, "exit code after SIGTERM, with nobody who reads")
    said = drain(out)
    os.close(out)
    for event in ("started", "stopping", "stopped"):
        expect('"event":"%s"' % event in said, event, "is missing in", said[-1000:])


def test_a_file_system_that_hangs_is_no_harm():
    """a node whose log file is on a file system that hangs starts, takes events, and ends"""
    try:
        own_mounts()
    except OSError as e:
        pytest.skip(str(e))
    disk, image = os.path.join(WORK, "disk"), os.path.join(WORK, "image")
    os.makedirs(disk)
    with open(image, "wb") as f:
        f.truncate(16 << 20)
    subprocess.run(["mkfs.ext4", "-q", "-F", image], check=True, stderr=subprocess.DEVNULL)
    if subprocess.run(["mount", "-o", "loop", image, disk], stderr=subprocess.DEVNULL, check=False).returncode:
        pytest.skip("there is no loop mount here")
    node = Node("hangs")
    try:
        with open(os.path.join(disk, "log"), "ab") as log:
            subprocess.run(["fsfreeze", "--freeze", disk], check=True)
            launch_into(node, log)
        wait_until(node.serves, "the node serves")
        sends(node, 1)
        node.process.terminate()
        expect_equal(node.ended(), 0, "exit code after SIGTERM, with a log file that hangs")
        node.launch()  # nothing of the old process holds what the new one needs
        wait_until(node.serves, "the node serves again")
        node.stop()
    finally:
        subprocess.run(["fsfreeze", "--unfreeze", disk], check=False)
        subprocess.run(["umount", "-l", disk], check=False)
