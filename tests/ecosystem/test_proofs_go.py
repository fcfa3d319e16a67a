"""test_proofs_go.py - Go's sumdb/tlog and sumdb/note verify the checkpoints and proofs of six nodes in two regions,
also after a forced failover."""
import os
import pathlib
import subprocess

from archive_rig import send
from proof_rig import SIGNING, checkpoint, keys, prove, saved
from sluice_cluster import Cluster
from sluice_node import WORK, expect, expect_equal

PROGRAM = os.path.join(WORK, "verify_proof")


def go(key, proof, code=0):
    done = subprocess.run([PROGRAM, key, proof], capture_output=True, text=True, check=False)
    expect_equal(done.returncode, code, "the verifier's exit code: " + done.stderr)
    return done.stdout


def consistency(node, old, new, key):
    path = saved(b"")
    node.cli("audit", "consistent", old, new, "--key", key, "-o", path)
    return path


def test_go():
    """both kinds of proof are accepted with both regions' signatures, and refused with two hashes swapped"""
    subprocess.run(["go", "build", "-o", PROGRAM, pathlib.Path(__file__).with_name("verify_proof.go")], check=True,
                   env={**os.environ, "GO111MODULE": "off", "GOPATH": "/usr/share/gocode", "CGO_ENABLED": "0",
                        "GOCACHE": os.path.join(WORK, "go-cache")})
    cluster = Cluster("go", 6, second_region=4, **SIGNING)
    cluster.start()
    cluster.init()
    index = send(cluster.leader(), "a", 333)
    old = checkpoint(cluster[5], 333, 2)
    send(cluster.leader(), "b", 777)
    new = checkpoint(cluster[5], 1110, 2)
    key = keys(cluster[5])
    proofs = [consistency(cluster[5], old, new, key)]
    expect_equal(go(key, proofs[0]), "signatures 2\n" * 2, "the consistency proof")
    for node, number in zip(cluster, (0, 1, 255, 256, 257, 332)):
        checkpoint(node, 1110, 2)
        proofs.append(prove(node, "a", number, "--regions", "2"))
        expect_equal(go(key, proofs[-1]), "signatures 2\nplace 1-%d-%d\n" % (index, number), "the inclusion proof")
    for proof in proofs:
        lines = pathlib.Path(proof).read_bytes().split(b"\n")
        lines[3], lines[4] = lines[4], lines[3]
        go(key, saved(b"\n".join(lines)), 1)

    for number in (1, 2, 3):
        cluster[number].kill()
    cluster[4].insist("cluster", "failover", "--to", "2", "--yes", also=("still", "alive", "answer", "leader"))
    index = send(cluster.leader(), "c", 100)
    after = checkpoint(cluster[6], 1210)
    key = keys(cluster[6])
    go(key, consistency(cluster[6], new, after, key))
    expect("place 2-%d-99" % index in go(key, prove(cluster[6], "c", 99)), "the event of the new epoch")
    cluster.stop()
