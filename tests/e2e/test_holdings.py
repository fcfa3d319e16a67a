"""test_holdings.py - all that a bucket holds survives Glacier, a move and a restore, and the drill shows that."""
import os
import re
import subprocess

import pytest

from archive_rig import expect_events, freed, in_store, send, state, well
from s3_server import KEY, REGION, SECRET, S3Server
from sluice_node import BIN, WORK, Node, expect, expect_equal, wait_until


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
