"""test_signed_history.py - a new or restored node knows the keys and the checkpoints from before its time."""
import glob
import os

from archive_rig import EAGER, archived, freed
from sluice_cluster import Cluster
from sluice_node import WORK, Node, expect_equal, stored, trade, wait_until
from test_signed import EVENTS, SIGNING, send, signed, written


def test_new_and_restored():
    """they list the keys from before a prune and the archived checkpoints, and give proofs without new events"""
    bucket = os.path.join(WORK, "bucket")
    c = Cluster("history", 3, tls=False, peer__insecure=True, **{**EAGER, **SIGNING}, archive__url=bucket)
    c.start()
    c.init(1)
    c.healthy()
    leader = c.leader()
    signed(leader, send(leader, "old"))
    proof = written("old.proof", leader.cli("audit", "prove", "id-0", "--source", "old").stdout.decode())
    os.remove(os.path.join(leader.data, "signing.key"))
    wait_until(lambda: len(leader.json("audit", "keys")["keys"]) == 4, "all keys are announced")
    keys = leader.json("audit", "keys")["keys"]
    archived(leader, send(leader, "removed"))
    first = send(leader, "kept")
    notes = [signed(leader, first), signed(leader, send(leader, "later"))]
    leader.insist("log", "prune", "--before", str(first), "--yes")
    signed(leader, send(leader, "next"))  # the keys are announced again by now
    last = send(leader, "last")
    for m in c:
        freed(m, last)

    def knows_all(node):
        wait_until(lambda: node.json("audit", "keys")["keys"][:4] == keys, "it has the old keys, with their times")
        signed(node, notes[-1]["index"])
        expect_equal([node.json("audit", "checkpoint", str(n["index"])) for n in notes], notes, "the checkpoints")
        public = written("keys", node.cli("audit", "keys").stdout.decode())
        own = written("own.proof", node.cli("audit", "prove", "id-0", "--source", "later").stdout.decode())
        for path in (proof, own):
            node.cli("audit", "check", path, "--key", public)

    restored = Node("restored", **SIGNING)
    leader.cli("restore", "--from", bucket, "--to", restored.data)
    new = c.member(4)
    new.start()
    leader.insist("cluster", "replace", str(next(m.number for m in c if m is not leader)), new.place, "--yes")
    knows_all(new)
    c.stop()
    with restored:
        knows_all(restored)


def test_pack_missing():
    """a leader that cannot read the archived checkpoints says so, and goes on signing"""
    bucket = os.path.join(WORK, "away-bucket")
    node = Node("away", **{**EAGER, **SIGNING}, archive__url=bucket)
    with node:
        freed(node, send(node, "a"))
        freed(node, send(node, "b"))
    node = Node("away", **{**EAGER, **SIGNING, "archive__local_days": 9}, archive__url=bucket)
    with node:
        for source in "cde":  # so many that the tree needs only the first pack
            last = stored(node.port, [trade(source, b"%d" % i, i) for i in range(500)]).index
        signed(node, last)
    os.remove(sorted(glob.glob(bucket + "/packs/*"))[1])
    os.rename(os.path.join(node.data, "signed"), os.path.join(WORK, "signed.gone"))
    with node:
        wait_until(lambda: any("could not read the archive" in n for n in node.status().notes), "the status says it")
        expect_equal(signed(node, send(node, "f"))["size"], 3 * EVENTS + 1500, "the size")
