"""test_proofs.py - proofs from real nodes, for events in each tier and after retention. test_tree.c has the tree's
arithmetic and faults, and tests/ecosystem/test_proofs_go.py a verifier of others."""
import base64
import json
import os
import pathlib
import shutil
import urllib.error
import urllib.request

import pytest

from archive_rig import EAGER, freed, send
from proof_rig import SIGNING, checkpoint, keys, prove, saved
from sluice_cluster import Cluster
from sluice_node import WORK, Node, expect, expect_equal, free_port, wait_until


def finding(node, *words):
    done = node.cli("audit", *words, "--json", code=None)
    expect(done.stdout, "no finding", done.stderr)
    answer = json.loads(done.stdout)
    expect_equal(done.returncode, 0 if answer["valid"] else 1, "the exit code")
    return answer["finding"]


def expect_proved(node, source, number):
    answer = node.json("audit", "check", prove(node, source, number), "--key", keys(node))
    expect_equal((answer["event"]["source"], base64.b64decode(answer["event"]["id"])), (source, b"%d" % number),
                 "the proved event")
    return answer


def test_findings():
    """a proof is checked without a node, and each kind of wrong file or key is named"""
    port = free_port()
    with Node("other", **SIGNING) as other:
        send(other, "a", 1)
        checkpoint(other, 1)
        other_keys = keys(other)
        other.cli("config", "set", "audit.tree", "off")
        expect(b"audit.tree on" in other.cli("audit", "prove", "0", "--source", "a", code=4).stderr, "it is off")
    with Node("findings", **SIGNING, http__listen="127.0.0.1:%d" % port) as node:
        index = send(node, "a", 300)
        expect_equal(expect_proved(node, "a", 7)["ingestionId"], "1-%d-7" % index, "the place")
        with urllib.request.urlopen("http://127.0.0.1:%d/proof/1-%d-299" % (port, index)) as answer:
            proof = answer.read()
        with urllib.request.urlopen("http://127.0.0.1:%d/consistency/256/300" % port) as answer:
            expect_equal(len(answer.read().split()), 3, "two roots and a path of one hash")
        for path, status in (("proof/a/300", 404), ("proof/x", 400), ("proof/2-%d-0" % index, 404),
                             ("consistency/2/1", 400), ("consistency/1/%d" % (2**64 - 1), 404)):
            with pytest.raises(urllib.error.HTTPError, match=str(status)):
                urllib.request.urlopen("http://127.0.0.1:%d/%s" % (port, path))
        node.cli("audit", "prove", "300", "--source", "a", code=1)
        own = keys(node)
    lines = proof.split(b"\n")
    lines[1] = b"extra " + base64.b64encode(base64.b64decode(lines[1][6:]).replace(b"299", b"298"))
    for text, key, wanted in ((proof, own, "valid"), (proof.replace(b"\n", b"\r\n"), own, "valid"),
                              (proof[:-9], own, "cut"), (b"\n".join(lines), own, "altered"),
                              (proof, other_keys, "other cluster"),
                              (proof.replace(b"node-1", b"node-2"), own, "unknown key")):
        expect_equal(finding(node, "check", saved(text), "--key", key), wanted, "the finding")
    expect_equal(finding(node, "check", saved(proof), "--key", own, "--regions", "2"), "one region", "the finding")


def test_witnesses():
    """16 signatures by unknown keys, of any size and in any name, leave a proof and a checkpoint valid"""
    with Node("witnesses", **SIGNING) as node:
        send(node, "a", 3)
        note, own = pathlib.Path(checkpoint(node, 3)).read_bytes(), keys(node)
        proof = pathlib.Path(prove(node, "a", 1)).read_bytes()
    text, _, signature = note.partition(b"\n\n")
    origin = text.split(b"\n")[0]
    for name, size in ((b"witness-%d.example", 5), (b"witness-%d.example", 2432), (b"witness-%d.example", 300000),
                       (origin + b"/region-1/node-%d", 68), (origin + b"/region-1/node-%d", 2432)):
        others = b"".join("— ".encode() + name % n + b" " + base64.b64encode(os.urandom(size)) + b"\n"
                          for n in range(1, 17))
        for signatures in (signature + others, others + signature):
            cosigned = saved(text + b"\n\n" + signatures)
            expect_equal(finding(node, "check", saved(proof.replace(signature, signatures)), "--key", own), "valid",
                         "the proof")
            expect_equal(finding(node, "consistent", cosigned, cosigned, "--key", own), "valid", "two checkpoints")
            node.cli("audit", "verify", node.data, "--checkpoint", cosigned, "--key", own)
        for signatures in (others, others + signature[:-6] + b"\n", signature + others[:-3] + b"!\n"):
            expect(finding(node, "check", saved(proof.replace(signature, signatures)), "--key", own) != "valid",
                   "a proof without a good signature, or with a line that is none")


def test_rollback():
    """a node that was put back to an earlier copy has rolled back, and has forked once it has as many events"""
    node = Node("rollback", **SIGNING)
    copy, output = os.path.join(WORK, "rollback-copy"), os.path.join(WORK, "consistency")
    with node:
        send(node, "a", 100)
        early, key = checkpoint(node, 100), ("--key", keys(node))
    shutil.copytree(node.data, copy, ignore=shutil.ignore_patterns("*.sock"))
    with node:
        send(node, "b", 300)
        true = checkpoint(node, 400)
        expect_equal(finding(node, "consistent", early, true, *key, "-o", output), "valid", "the true history")
    expect_equal(finding(node, "check", output, *key), "valid", "the saved proof")
    shutil.rmtree(node.data)
    os.rename(copy, node.data)
    with node:
        send(node, "c", 50)
        expect_equal(finding(node, "consistent", true, checkpoint(node, 150), *key), "rolled back", "fewer events")
        expect_equal(finding(node, "consistent", early, true, *key, "--wait-s", "0"), "rolled back", "the node's log")
        send(node, "d", 300)
        false = checkpoint(node, 450)
        expect_equal(finding(node, "consistent", true, false, *key), "forked", "other events")
        expect_equal(finding(node, "consistent", early, true, *key), "forked", "the node's log")
        expect_equal(finding(node, "consistent", early, false, *key), "valid", "what both histories share")


def test_packs():
    """an event in a pack is proved, also from a tree that was deleted"""
    node = Node("packs", **SIGNING, log__segment_bytes="1MiB", log__pack_padded_after_s=0)
    with node:
        index = send(node, "a", 600)
        for i in range(300):  # each takes 4 KiB of the segment
            send(node, "filler-%d" % i, 1)
        wait_until(lambda: any(int(p.name.split("-")[1], 16) >= index
                               for p in pathlib.Path(node.data).glob("log/*.pack")), "the record is in a pack")
        expect_proved(node, "a", 300)
    shutil.rmtree(pathlib.Path(node.data, "tree"))
    with node:
        expect_proved(node, "a", 0)


def test_bucket_and_retention():
    """archived events are proved at any node, and the oldest that retention leaves also at a new one"""
    cluster = Cluster("proofs", tls=False, **SIGNING, **EAGER, archive__url=os.path.join(WORK, "proofs-bucket"))
    cluster.start()
    cluster.init()
    freed(cluster[2], send(cluster.leader(), "old", 300))
    expect_proved(cluster[2], "old", 5)
    kept = send(cluster.leader(), "kept", 300)
    checkpoint(cluster.leader(), 600)
    cluster.leader().insist("log", "prune", "--before", str(kept), "--yes")
    new = cluster.member(4)
    new.start()
    cluster.leader().insist("cluster", "add", new.place)
    send(cluster.leader(), "later", 1)  # the new node lists only checkpoints that are not archived yet
    for node in (cluster[3], new):
        wait_until(lambda: node.status().first_index == kept, "the node has the log's new beginning")
        checkpoint(node, 601)
        expect_equal(expect_proved(node, "kept", 0)["leaf"], 300, "the leaf")
        node.cli("audit", "prove", "5", "--source", "old", code=1)
    cluster.stop()


def test_the_disk_is_read_once():
    """the tree, the signer, the audit trail and the index together read the log's bytes from the disk once"""
    def read_bytes():
        return int(pathlib.Path("/proc/%d/io" % node.process.pid).read_text().split("read_bytes:")[1].split()[0])

    with Node("once", **SIGNING, log__scrub_bytes_per_s=0) as node:
        send(node, "a", 1)
        checkpoint(node, 1)
        before = read_bytes()
        node.cli("send", "--generate", "100000", "--quiet", "--address", "127.0.0.1:%d" % node.port)
        checkpoint(node, 100001)
        read = read_bytes() - before
    if read == 0:
        pytest.skip("this file system does not count its reads")
    log = sum(len(segment.read_bytes().rstrip(b"\0")) for segment in pathlib.Path(node.data).glob("log/*.seg"))
    expect(read <= 1.2 * log, "read from the disk:", read, "in the log:", log)
