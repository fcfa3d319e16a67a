"""test_pool.py - what a node makes of its log does not depend on jobs.threads."""
import hashlib
import json
import pathlib
import shutil

from sluice_node import Node, expect, expect_equal, wait_until

EVENTS = 75000
SMALL = {"log__segment_bytes": "4MiB", "dedupe__memory_bytes_max": "16MiB", "log__unpacked_bytes_max": "4MiB",
         "audit__sign_interval_s": 0, "log__pack_padded_after_s": 86400}


def found(node, pattern):
    return sorted(pathlib.Path(node.data).glob(pattern))


def digest(data):
    return hashlib.sha256(data).hexdigest()


def derived(node, segments):
    """The first indexes and the tiles, once they are there."""
    tiles = EVENTS // 256
    wait_until(lambda: len(found(node, "log/*.idx")) >= segments, "the indexes are made")
    wait_until(lambda: [p.stat().st_size for p in found(node, "tree/tiles")] == [48 * (2 * tiles - tiles.bit_count())],
               "the tree is made")
    return {p.name: digest(p.read_bytes()) for p in found(node, "log/*.idx")[:segments] + found(node, "tree/tiles")}


def answers(node):
    texts = [node.cli(*words).stdout for words in (
        ("query", "--format", "csv", "--type", "trade"), ("query", "--format", "csv", "--symbol", "AB~"),
        ("replay", "--format", "protobuf", "--target", "stdout"))]
    expect(all(len(text) > 2000 for text in texts), "each answer has events")
    return list(map(digest, texts))


def test_same_results():
    """a backlog gives the indexes and tiles of one thread, and packs give the answers of their segments"""
    with Node("alone", jobs__threads=1, **SMALL) as alone:
        alone.cli("send", "--generate", str(EVENTS), "--address", "127.0.0.1:%d" % alone.port)
        segments = len(found(alone, "log/0*.seg")) - 1
        expect(segments >= 2, "several segments are sealed")
        files, answered = derived(alone, segments), answers(alone)
    node = Node("shared", jobs__threads=4, **SMALL)
    shutil.copytree(alone.data, node.data, ignore=shutil.ignore_patterns("*.idx", "tiles"))
    unfinished = pathlib.Path(node.data, "log", "%016x-%016x.idx.tmp" % (1, 2))
    unfinished.touch()
    with node:
        expect_equal(derived(node, segments), files, "the files")
        expect(not unfinished.exists(), "an index that a crash has left is removed")
    node.configure({**node.keys, "log.pack_after_s": 0, "log.pack_padded_after_s": 0})
    with node:
        wait_until(lambda: len(found(node, "log/0*.seg")) == 1, "the sealed segments are packed")
        expect_equal(answers(node), answered, "the answers")
    node.verify()


def test_long_scan():
    """a scan that wants most events keeps a pack's records, and gives the same trades and quotes"""
    def scans():
        texts = [node.cli("query", "--format", "csv", "--symbol", symbol, *words).stdout
                 for words in (["--with-quote"], ["--type", "trade"])]
        expect(all(text.count(b"\n") > 10000 for text in texts), "the answers are long")
        return list(map(digest, texts))

    with Node("scan", jobs__threads=3, **SMALL) as node:
        for n in range(5):  # some frames also have other symbols
            node.cli("send", "--generate", "1000" if n % 2 else "50000", "--symbols", "50" if n % 2 else "1",
                     "--types", "trade:1,quote:7", "--address", "127.0.0.1:%d" % node.port)
        symbol = json.loads(node.cli("query", "--limit", "1", "--format", "json").stdout)["symbol"]
        answered = scans()
    node.configure({**node.keys, "log.pack_after_s": 0, "log.pack_padded_after_s": 0})
    with node:
        wait_until(lambda: len(found(node, "log/0*.seg")) == 1, "the sealed segments are packed")
        expect_equal(scans(), answered, "the answers")
