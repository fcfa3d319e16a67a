"""test_local_damage.py - a node's own pack is damaged. A start takes the bucket's copy, and a reader that meets the
damage has it repaired at once. The nodes make no passes of the scrub, which would find the damage by themselves."""
import os
import pathlib
import shutil
import struct
from collections.abc import Callable

import pytest

from archive_rig import LARGE, freed, packs_of, send_large, state
from kept_node import events_of
from sluice_cluster import Cluster
from sluice_node import WORK, Node, wait_until

KEYS = {"log__segment_bytes": "1MiB", "log__pack_after_s": 0, "log__pack_padded_after_s": 0,
        "log__scrub_bytes_per_s": 0, "log__cache_bytes_max": 0, "dedupe__memory_bytes_max": "16MiB",
        "audit__sign_interval_s": 0}
RECORDS = 40


def flip(path: pathlib.Path, at: int) -> None:
    with open(path, "r+b") as f:
        os.pwrite(f.fileno(), bytes([os.pread(f.fileno(), 1, at)[0] ^ 0x10]), at)


def directory_of(path: pathlib.Path) -> int:
    """Its offset, which the pack's trailer of 136 bytes has (pack_format.h)."""
    data = path.read_bytes()
    return struct.unpack_from("<Q", data, data.rindex(b"LUICEPAK") + 8 - 136)[0]


DAMAGE: dict[str, Callable[[pathlib.Path], None]] = {
    "head": lambda path: flip(path, 20),
    "middle": lambda path: flip(path, path.stat().st_size // 2),
    "directory": lambda path: flip(path, directory_of(path) + 20),
    "trailer": lambda path: flip(path, path.stat().st_size - 20),
    "truncated": lambda path: os.truncate(path, path.stat().st_size // 2),
    "deleted": lambda path: path.unlink(),
}


def files(node: Node, ending: str) -> list[pathlib.Path]:
    return sorted(pathlib.Path(node.data).glob("log/0*" + ending))


def packed(node: Node) -> pathlib.Path:
    """Waits until one pack has all segments but the last."""
    wait_until(lambda: len(files(node, ".seg")) == len(files(node, ".pack")) == 1, "the log is packed")
    return files(node, ".pack")[0]


def filled(name: str, encrypts: bool = False, **more: object) -> tuple[Node, object]:
    """Returns a stopped node and its events. As by default, the bucket has only recent packs, which get no stubs."""
    if encrypts:
        more["encryption__keys_file"] = keys = os.path.join(WORK, name + "-keys")
        with open(os.open(keys, os.O_WRONLY | os.O_CREAT, 0o600), "w", encoding="ascii") as f:
            f.write("test %064d\n" % 1)
    os.mkdir(os.path.join(WORK, name + "-bucket"))
    node = Node(name, archive__url=os.path.join(WORK, name + "-bucket"), archive__delay_s_max=1, **{**KEYS, **more})
    with node:
        last = send_large(node, "large", RECORDS)
        wait_until(lambda: state(node).safe_index >= last, "the bucket has the events")
        packed(node)
        assert not files(node, ".stub")
        return node, events_of(node)


def verify(node: Node) -> None:
    node.cli("log", "verify", node.data, "--config", node.config)


def query(node: Node, records: int = RECORDS) -> bool:
    done = node.cli("query", "--order", "log", "--source", "large", code=None)
    assert done.returncode != 0 or done.stdout.count(b"\n") == records * LARGE
    return done.returncode == 0


def export(node: Node) -> bool:
    return node.cli("query", "--source", "large", "--format", "csv", code=None).returncode == 0


def subscription(node: Node) -> bool:
    return node.cli("tail", "--from", "first", "--no-follow", code=None).returncode == 0


@pytest.mark.parametrize("encrypts", [False, True])
def test_a_single_node_starts_from_the_buckets_copy(encrypts: bool) -> None:
    node, events = filled("start-%s" % encrypts, encrypts)
    for place, damage in DAMAGE.items():
        damage(files(node, ".pack")[0])
        for derived in "checkpoint", "dedupe":  # so that the start reads all records
            shutil.rmtree(os.path.join(node.data, derived), ignore_errors=True)
        said = node.said()
        with node:
            node.heard("whole again, from the archive", said)
            assert events_of(node) == events, place
            packed(node)
        verify(node)


@pytest.mark.parametrize("encrypts", [False, True])
def test_a_start_that_reads_little_ends_with_a_whole_log(encrypts: bool) -> None:
    node, events = filled("little-%s" % encrypts, encrypts)
    for place, damage in DAMAGE.items():
        damage(files(node, ".pack")[0])
        with node:
            wait_until(lambda: query(node), "a query gets all events after damage of the kind " + place)
            assert events_of(node) == events, place
            packed(node)
        verify(node)


@pytest.mark.parametrize("fault, words", [("deleted", "the archive has no copy"), ("head", "the archive's copy")])
def test_a_start_is_refused_without_a_good_copy(fault: str, words: str) -> None:
    node, _ = filled("refused-" + fault)
    DAMAGE[fault](packs_of(pathlib.Path(node.keys["archive.url"]))[0][2])
    pack = files(node, ".pack")[0]
    DAMAGE["truncated"](pack)
    kept = pack.read_bytes()
    node.launch()
    assert node.ended() != 0
    assert pack.name + " is truncated or damaged" in node.stderr() and words in node.stderr()
    assert files(node, ".pack") == [pack] and pack.read_bytes() == kept


@pytest.mark.parametrize("reader, place", [(query, "middle"), (export, "head"), (subscription, "middle"),
                                           (query, "truncated"), (query, "deleted"), (subscription, "deleted")])
def test_damage_that_a_reader_meets_is_repaired_from_the_bucket(reader: Callable[[Node], bool], place: str) -> None:
    node, events = filled("%s-%s" % (reader.__name__, place))
    with node:
        said = node.said()
        DAMAGE[place](packed(node))
        reader(node)
        node.heard("whole again, from the archive", said)
        assert reader(node) and events_of(node) == events
    verify(node)


def damage_of(node: Node) -> str:
    return "".join(p["text"] for p in node.json("status")["problems"] if p["code"] == "log_damaged")


def test_a_deleted_pack_is_a_problem_until_the_bucket_gives_it() -> None:
    node, events = filled("waits")
    copy = packs_of(pathlib.Path(node.keys["archive.url"]))[0][2]
    good = copy.read_bytes()
    with node:
        DAMAGE["middle"](copy)
        packed(node).unlink()
        assert b"repeat the query" in node.cli("query", "--source", "large", code=4).stderr
        wait_until(lambda: "will be fetched from the archive" in damage_of(node), "the damage is a problem")
        node.heard("cannot be packed yet")
        node.cli("status", "--check", code=1)
        copy.write_bytes(good)
        wait_until(lambda: not damage_of(node), "the problem ends")
        assert events_of(node) == events and "no other node" not in node.stderr()
    verify(node)


def test_a_deleted_pack_after_archived_records_is_not_taken_for_a_missing_stub() -> None:
    node, _ = filled("freed")
    keys = node.keys
    node.configure({**keys, "archive.pack_bytes": "256KiB", "archive.local_days": 0})
    with node:
        freed(node, RECORDS // 2)
    node.configure(keys)
    with node:
        last = send_large(node, "more", RECORDS)
        wait_until(lambda: state(node).safe_index >= last, "the bucket has the events")
        pack, events = packed(node), events_of(node)
        assert files(node, ".stub") and "damaged" not in node.stderr()
        pack.unlink()
        assert b"catalog" not in node.cli("query", "--source", "more", code=None).stderr
        node.heard("whole again, from the archive")
        assert events_of(node) == events
    verify(node)


def test_a_deleted_pack_in_the_middle_is_repaired_from_the_bucket() -> None:
    node, _ = filled("gap")
    with node:
        records = RECORDS
        while len(files(node, ".pack")) < 3:  # small packs are joined
            last = send_large(node, "large", RECORDS)
            records += RECORDS
            wait_until(lambda: len(files(node, ".seg")) == 1, "the log is packed")
        wait_until(lambda: state(node).safe_index >= last, "the bucket has the events")
        assert "damaged" not in node.stderr()
        files(node, ".pack")[1].unlink()
        query(node, records)
        node.heard("whole again, from the archive")
        assert query(node, records) and not damage_of(node)
    verify(node)


@pytest.mark.parametrize("ending, place", [(".pack", "middle"), (".pack", "truncated"), (".pack", "deleted"),
                                           (".seg", "middle")])
def test_damage_that_a_query_meets_is_repaired_from_another_node(ending: str, place: str) -> None:
    waits = {} if ending == ".pack" else {"log__pack_after_s": 3600, "log__pack_padded_after_s": 3600}
    cluster = Cluster("peers-" + place + ending, 3, tls=False, **{**KEYS, **waits})
    cluster.start()
    cluster.init(1)
    cluster.healthy()
    send_large(cluster.leader(), "large", RECORDS)
    cluster.together()
    node = next(node for node in cluster if node is not cluster.leader())
    said = node.said()
    DAMAGE[place](packed(node) if ending == ".pack" else files(node, ending)[0])
    query(node)
    node.heard("whole again", said)
    wait_until(lambda: node.cli("status", "--check", code=None).returncode == 0 and query(node), "all is repaired")
    assert events_of(node) == events_of(cluster.leader())
    cluster.stop()
