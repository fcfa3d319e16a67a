"""test_holdings.py - all that a bucket holds survives Glacier, a move and a restore, and the drill shows that."""
import json
import os
import pathlib
import re
import shutil
import subprocess

import pytest

from archive_rig import EAGER, expect_events, freed, in_store, problem, send, state, well
from s3_server import KEY, REGION, SECRET, S3Server
from sluice_node import BIN, WORK, Node, expect, expect_equal, wait_until
from wrong_clock import wrong_clock

DAY_S = 86400
FOLDERS = "audit", "checkpoints", "signers"


@pytest.fixture
def s3():
    with S3Server() as server:
        yield server


def settings(s3, prefix, **more):
    return {**in_store(s3.endpoint, REGION, KEY, SECRET, "s3://ticks/" + prefix), **more}


def sluice(*args, code=0):
    """Without a node, and without anything from the environment."""
    done = subprocess.run([os.path.join(BIN, "sluice"), *args], capture_output=True, text=True, timeout=300,
                          env={**{k: v for k, v in os.environ.items() if not k.startswith(("AWS_", "SLUICE_"))},
                               "HOME": WORK, "TMPDIR": WORK})
    expect_equal(done.returncode, code, "the exit code of %s: %s" % (args, done.stderr))
    return done


def drill(*args, code=0):
    said = json.loads(sluice("archive", "drill", *args, "--json", code=code).stdout)
    expect_equal(said["restorable"], code == 0, "the verdict")
    return said


def packs(s3, prefix):
    return {k: v for k, v in s3.newest(prefix + "/packs/").items() if ".recent" not in k}


def with_events(s3, prefix):
    return [v for k, v in packs(s3, prefix).items() if "-e0-" not in k]


def has_tails(s3, prefix):
    names = s3.newest(prefix + "/catalog/")
    return all(k.removesuffix("json") + "tail" in names for k in names if k.endswith(".json") and ".recent" not in k)


def test_glacier_is_chosen_later(s3):
    """the rule waits for the ends of the old packs, and a restored node thaws just the pack that a query names"""
    old = Node("warm", **settings(s3, "old"))
    with old:
        for source in "one", "two", "three":
            freed(old, send(old, source))
    expect_equal(s3.newest(".tail"), {}, "ends of packs that cannot freeze")
    one, two, _ = with_events(s3, "old")
    one.thaw = "frozen"  # by a rule of the bucket's owner
    old.configure({**old.keys, "archive.cold.class": "DEEP_ARCHIVE"})
    before, stems = len(s3.requests), [k.split("/")[-1].removesuffix("pack") for k in packs(s3, "old")]
    with old:
        wait_until(lambda: "DEEP_ARCHIVE" in s3.lifecycle and has_tails(s3, "old"), "the rule is set")
    writes = [path for method, path in s3.requests[before:] if method == "PUT"]
    rule = next(i for i, path in enumerate(writes) if "lifecycle" in path)
    expect(any(stems[0] + "tail" in path for path in writes[:rule]), "the ends come before the rule:", writes)
    two.thaw = "frozen"
    said = json.loads(sluice("archive", "drill", "--config", old.config, "--json", code=4).stdout)
    expect_equal((said["restorable"], said["reason"], said["frozenPacks"]), (True, "frozen", 2), "the drill")

    new = Node("restored", **settings(s3, "new"))
    sluice("restore", "--from", "s3://ticks/old", "--to", new.data, "--config", new.config)
    said = sluice("query", "--dir", new.data, "--config", new.config, code=1).stderr
    expect("restore-object` for s3://ticks/old/packs/" in said, "without a node:", said)
    with new:
        wait_until(lambda: "archive fetch" in state(new).problem, "the status names the thaw")
        said = new.cli("query", "--source", "two", code=4).stderr.decode()
        command = re.search(r"run `sluice (archive fetch \d+)`", said)[1].split()
        expect_equal([p["state"] for p in new.json(*command, code=1)], ["thawing"], "after the first fetch")
        expect_equal((one.thaw, two.thaw), ("frozen", "thawing"), "the old packs")
        two.thaw = "thawed"
        new.cli(*command, "--wait")
        two.thaw = "frozen"
        expect_equal(len(new.cli("query", "--source", "two", "--json").stdout.splitlines()), 200, "fetched events")
        new.cli("archive", "fetch", "--to", "now", code=1)
        expect_equal(one.thaw, "thawing", "the other pack")
        one.thaw = "thawed"
        new.cli("archive", "fetch", "--to", "now", "--wait")
        well(new)
        expect_events(new, "one")


def add_key(name):
    path = os.path.join(WORK, "keys")
    with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600), "w", encoding="ascii") as f:
        f.write("%s %s\n" % (name, os.urandom(32).hex()))
    return path


def keys_of(bucket):
    return [k["id"] for k in json.loads(sluice("log", "keys", str(bucket), "--json").stdout)["keys"]]


def objects(bucket):
    return {str(p.relative_to(bucket)) for folder in FOLDERS for p in bucket.glob(folder + "/[!.]*")}


def has_old_entry(node):
    return b"region.wait_ms 1234" in node.cli("audit", "list", "--action", "config").stdout


def copy_of(bucket, name):
    return pathlib.Path(shutil.copytree(bucket, os.path.join(WORK, name)))


@pytest.fixture(scope="module")
def aged():
    """A stopped node, and its bucket. Only that has a day of the trail, with the key `one`; `two` is newer."""
    bucket = pathlib.Path(WORK, "aged-bucket")
    node = Node("aged", **EAGER, archive__url=str(bucket), encryption__keys_file=add_key("one"),
                audit__sign_interval_s=1)
    node.wrap = wrong_clock(-40 * DAY_S)
    with node:
        node.cli("config", "set", "region.wait_ms", "1234")
        has_old_entry(node)
    node.wrap = []
    with node:
        freed(node, send(node, "one"))
        wait_until(lambda: all(any(bucket.glob(f + "/[!.]*")) for f in FOLDERS), "the bucket has all kinds")
        freed(node, send(node, "two"))  # so that the packs reach beyond a checkpoint
    with node:
        day = next(bucket.glob("audit/*.jsonl")).name
        wait_until(lambda: not os.path.exists(node.data + "/trail/" + day), "the node removes the old day")
    add_key("two")
    return node, bucket


def twin(node, name, url):
    other = Node(name)
    other.configure({**node.keys, **other.keys, "archive.url": str(url)})
    return other


def test_move(aged):
    """all kinds arrive, with the newest key, and the status fails until then, also across a restart"""
    node, old = aged
    new, away = pathlib.Path(WORK, "moved-bucket"), pathlib.Path(WORK, "away")
    only_days = copy_of(old, "only-days")
    shutil.rmtree(only_days / "packs")
    expect_equal(keys_of(only_days), ["one"], "the keys of the trail")
    moved = twin(node, "moved", new)
    shutil.copytree(node.data, moved.data, dirs_exist_ok=True)
    day = next(old.glob("audit/*.jsonl"))
    good = day.read_bytes()
    day.write_bytes(good[:-1])
    with moved:
        problem(moved, day.name)
        expect_equal(objects(old) - objects(new), {"audit/" + day.name}, "what is not copied")
    day.write_bytes(good)
    old.rename(away)
    try:
        with moved:
            problem(moved, "it has no archive now")
            moved.cli("archive", "status", code=1)
    finally:
        away.rename(old)
    pack = min(p for p in old.glob("packs/*.pack") if ".recent" not in p.name)
    stem = pack.stem.replace("-n1-", "-n9-")
    cut = [old / "catalog" / (stem + ".cut"), old / "packs" / (stem + ".pack")]
    for path in cut:
        shutil.copy(pack, path)
    with moved:
        well(moved)
        for path in cut:
            path.unlink()
            (new / path.relative_to(old)).unlink()
        expect_equal(objects(old) - objects(new), set(), "what is not copied")
        expect(has_old_entry(moved), "the old entry")
    expect_equal(keys_of(new), ["two"], "the keys of the new bucket")
    new.rename(away)  # by hand, so nothing is left to copy from
    moved.configure({**moved.keys, "archive.url": str(away)})
    with moved:
        well(moved)


def test_restore_brings_the_trail(aged):
    """the new cluster copies what lies before its point"""
    node, old = aged[0], copy_of(aged[1], "restore-source")
    new, before = pathlib.Path(WORK, "restored-bucket"), objects(old)
    shutil.copy(next(old.glob("audit/*.jsonl")), old / "audit" / "2099-01-01.jsonl")
    restored = twin(node, "with-trail", new)
    said = sluice("restore", "--from", str(old), "--to", restored.data, "--config", restored.config, "--json")
    last = json.loads(said.stdout)["lastIndex"]
    before -= {name for name in before if name.endswith(".note") and int(re.search(r"\d+", name)[0]) > last}
    expect_equal({name.split("/")[0] for name in before}, set(FOLDERS), "the kinds")
    with restored:
        well(restored)
        expect_equal(objects(old) & objects(new), before, "the copied objects")
        shutil.rmtree(old)
        expect(has_old_entry(restored), "the old entry")


def test_drill(aged):
    """it changes nothing, and fails for damage to each kind and for a missing key"""
    node, bucket = aged[0], copy_of(aged[1], "drilled")
    files = sorted(bucket.rglob("*"))
    said = drill(str(bucket), "--config", node.config)
    expect(all(said["holdings"][kind] > 0 for kind in ("packs", "trailDays", "publicKeys", "signedCheckpoints")), said)
    expect("would work" in sluice("archive", "drill", "--config", node.config).stdout, "the text")
    expect_equal(sorted(bucket.rglob("*")), files, "the bucket's files")
    expect_equal(drill(str(bucket), code=4)["reason"], "unreadable", "without keys")
    for folder in ("packs", *FOLDERS):
        path = min(p for p in bucket.glob(folder + "/[!.]*") if ".recent" not in p.name)
        good = path.read_bytes()
        path.write_bytes(good[:50] + bytes([good[50] ^ 0x40]) + good[51:] if folder != "audit" else good[:-1])
        expect(path.name in drill(str(bucket), "--config", node.config, code=1)["problem"], "it names", path)
        if folder == "audit":
            sluice("restore", "--from", str(bucket), "--to", WORK + "/verified", "--config", node.config, "--verify",
                   code=1)
        path.write_bytes(good)


def test_drill_finds_what_is_missing(aged):
    """the log tells which days and checkpoints the bucket must have"""
    node, bucket = aged[0], copy_of(aged[1], "lacking")
    for pattern in "audit/*.jsonl", "checkpoints/*.note":
        path = min(bucket.glob(pattern))
        path.rename(bucket / "aside")
        said = drill(str(bucket), "--config", node.config, code=1)["problem"]
        expect(path.name[:20] in said and "is missing" in said, said)
        (bucket / "aside").rename(path)
    drill(str(bucket), "--config", node.config)


def test_drill_reads_the_table():
    """a file of the table that is damaged or missing fails the drill, although a restore would work"""
    table = pathlib.Path(WORK, "drilled-table")
    with Node("tabled", **EAGER, archive__url=os.path.join(WORK, "tabled-bucket"), table__url=str(table),
              table__delay_s_max=1) as node:
        freed(node, send(node, "one"))
        node.cli("table", "status", "--wait")
    expect_equal(drill("--config", node.config)["holdings"]["tableFiles"], 1, "the table's files")
    path, = table.glob("*/data/*.parquet")
    for harm in lambda: path.write_bytes(path.read_bytes()[::-1]), path.unlink:
        harm()
        said = json.loads(sluice("archive", "drill", "--config", node.config, "--json", code=1).stdout)
        expect(said["restorable"] and path.name in said["problem"], said)


def test_node_finds_damage(aged):
    """`archive verify` reads all kinds"""
    node, bucket = aged
    day = next(bucket.glob("audit/*.jsonl"))
    good = day.read_bytes()
    with node:
        well(node)
        node.cli("archive", "verify")
        day.write_bytes(good[:-1])
        bad = [(o["name"], o["state"]) for o in node.json("archive", "verify", code=1) if "problem" in o]
        day.write_bytes(good)
        expect_equal(bad, [("audit/" + day.name, "damaged")], "the bad objects")


def test_drill_asks_the_node(s3):
    """a bucket that has lost its newest packs with their entries is not taken for whole"""
    with Node("asked", **settings(s3, "asked")) as node:
        freed(node, send(node, "one"))
        earlier = s3.newest("asked/")
        freed(node, send(node, "two"))
        with S3Server() as copy:  # the node's own bucket stays whole, or it would mend that
            copy.objects = {k: [v] for k, v in earlier.items()}
            config = pathlib.Path(WORK, "copy.yaml")
            config.write_text(pathlib.Path(node.config).read_text().replace(s3.endpoint, copy.endpoint))
            drill("s3://ticks/asked", "--config", str(config))
            expect_equal(drill("--config", str(config), code=1)["reason"], "end", "the reason")


def test_move_at_an_upgrade(s3):
    """only the stubs know the old bucket, the store drops a write, and the table stays behind with a note"""
    node = Node("upgraded", **settings(s3, "first", table__url="s3://ticks/first", table__name="audit"))
    with node:
        freed(node, send(node, "one"))
        wait_until(lambda: s3.newest("first/audit/metadata/"), "the table is there")
    said = drill("--config", node.config)["holdings"]
    expect_equal((said["tables"], said["trailDays"]), (1, 0), "tables and days")
    days = ["audit/2001-01-%02d.jsonl" % n for n in range(1, 9)]
    for name in days:
        s3.add("first/" + name, b"", {})
    os.remove(node.data + "/archive-places")
    s3.fail("PUT", "second/" + days[3], "lie")
    node.configure({**node.keys, "archive.url": "s3://ticks/second"})
    with node:
        well(node)
        expect_equal(list(s3.newest("second/audit/")), ["second/" + name for name in days], "the copies")
        expect("the table is still in s3://ticks/first" in state(node).note, "the note:", state(node).note)
