"""proof_rig.py - what the tests of proofs share: files of checkpoints, keys and proofs from real nodes."""
import itertools
import pathlib

from sluice_node import WORK, wait_until

SIGNING = {"audit__sign_interval_s": 1}
numbers = itertools.count()


def saved(data):
    path = pathlib.Path(WORK, "audit-%d" % next(numbers))
    path.write_bytes(data)
    return str(path)


def keys(node):
    return saved(node.cli("audit", "keys").stdout)


def checkpoint(node, size, signatures=1):
    """Waits for one of so many events."""
    def there():
        text = node.cli("audit", "checkpoint", code=None).stdout
        return text.split(b"\n")[1:2] == [b"%d" % size] and text.count("\n— ".encode()) >= signatures and text
    return saved(wait_until(there, "node %d has a checkpoint of %d events" % (node.number, size)))


def prove(node, source, number, *more):
    return saved(node.cli("audit", "prove", str(number), "--source", source, *more).stdout)
