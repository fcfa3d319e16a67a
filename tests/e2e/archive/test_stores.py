"""test_stores.py - a node keeps what the bucket's owner has set up, and believes only what a store really does."""
import json
import os
import shutil
import subprocess
import time
import urllib.parse

import pytest

from archive_rig import archived, expect_events, freed, in_store, of_first_pack, problem, send, state, well
from s3_server import KEY, REGION, SECRET, SSE, S3Server
from sluice_node import BIN, Node, expect, expect_equal, wait_until


@pytest.fixture
def s3():
    with S3Server() as server:
        yield server


def new_node(name, s3, **more):
    return Node(name, **{**in_store(s3.endpoint, REGION, KEY, SECRET, "s3://ticks/prod"), **more})


def doctor(node, code=None):
    return node.cli("doctor", "--config", node.config, code=code).stdout.decode()


def encryptions(s3):
    with s3.lock:
        return {v.headers.get(SSE) for versions in s3.objects.values() for v in versions if v.data is not None}


@pytest.mark.parametrize("tells", (True, False))
def test_kms_key_is_refused(s3, tells):
    """a node that may not use the bucket's KMS key writes nothing, and the permission that it names mends that"""
    s3.default_sse, s3.refused_sse, s3.tells_sse = "aws:kms", {"aws:kms"}, tells
    with new_node("kms-%s" % tells, s3, table__url="s3://ticks/lake", table__delay_s_max=1) as node:
        index = send(node, "one")
        wait_until(lambda: state(node).problem or encryptions(s3), "it has tried")
        expect_equal(doctor(node).count("allow kms:GenerateDataKey"), 2, "the doctor's findings for bucket and table")
        expect_equal(encryptions(s3), set(), "what was written")
        problem(node, "allow kms:GenerateDataKey and kms:Decrypt")
        s3.refused_sse = set()
        archived(node, index)
        wait_until(lambda: s3.newest(".parquet"), "the table has the events")
        expect("encrypts with a KMS key" in doctor(node), "the doctor names the key")
    expect_equal(encryptions(s3), {"aws:kms"}, "what was written")


def test_policy_demands_encryption(s3):
    """a bucket without a KMS key gets the header that it demands; the doctor tells where a key is not used"""
    s3.default_sse, s3.refused_sse = "AES256", {None}
    node = new_node("policy", s3)
    with node:
        archived(node, send(node, "one"))
    s3.default_sse, s3.refused_sse = "aws:kms", set()
    expect("was begun without its KMS key" in doctor(node), "older objects")
    for mode in "s3", "kms":
        node.configure({**node.keys, "archive.sse.mode": mode})
        expect("archive.sse.mode overrides it" in doctor(node, code=1), "the mode", mode)
    node.configure({**node.keys, "archive.sse.kms_key": "the-owners"})
    expect("overrides" not in doctor(node), "the advice mends it")


def test_long_errors_and_version_ids(s3):
    """a node reads the reason of any error, and archives, lists, reads and restores packs with the longest ids"""
    s3.id_bytes, s3.error_details = 1024, "<CanonicalRequest>%s</CanonicalRequest>" % ("größe " * 20000)
    keys, s3.keys = s3.keys, {KEY: ("another", None)}
    with new_node("long", s3) as node:
        problem(node, "answers 403 SignatureDoesNotMatch: No")
        s3.keys = keys
        for source in "one", "two":
            freed(node, send(node, source))
        well(node)
        expect_events(node, "one")
        node.cli("archive", "verify")
    asked = {dict(urllib.parse.parse_qsl(urllib.parse.urlsplit(path).query)).get("versionId", "")
             for method, path in s3.requests if method == "GET" and ".pack" in path}
    expect(1024 in map(len, asked), "a pack is read by its version")
    restored = node.data + "-restored"
    node.cli("restore", "--from", "s3://ticks/prod", "--to", restored, "--config", node.config, "--verify")
    expect_equal(node.cli("query", "--dir", restored, "--config", node.config, "--count").stdout, b"400\n", "events")


def test_version_ids_without_versions(s3):
    """packs are read and removed, and the table keeps its hint, in a store that only sends the ids of versions"""
    s3.versions, s3.invents_version_ids = False, True
    with new_node("ids", s3, table__url="s3://ticks/lake", table__delay_s_max=1) as node:
        well(node)
        expect(not state(node).has_versions and "keeps no versions" in doctor(node), "it believes in versions")
        freed(node, send(node, "one"))
        last = send(node, "two")
        freed(node, last)
        node.cli("table", "status", "--wait")
        expect(len(s3.newest(".metadata.json")) > 1 and s3.newest("version-hint.text"), "the table's hint is gone")
        node.insist("log", "prune", "--before", str(last), "--yes")
        wait_until(lambda: not s3.newest("prod/packs/%020d-" % 1), "the first pack is removed")
        expect_events(node, "two")
        well(node)
    done = subprocess.run([os.path.join(BIN, "sluice"), "query", "--dir", "s3://ticks/prod", "--source", "two",
                           "--json", "--config", node.config], capture_output=True, timeout=300, check=True)
    expect_equal([json.loads(line)["source"] for line in done.stdout.splitlines()], ["two"] * 200, "without a node")


def test_lifecycle(s3):
    """the rules are written only if ours has changed, and the bucket keeps its minimum size"""
    def writes_of_a_start():
        before = len(s3.requests)
        with node:
            wait_until(lambda: state(node).has_classes, "it has looked at the rules")
        expect_equal(s3.minimum_size, "varies_by_storage_class", "the minimum size")
        return sum(method == "PUT" and "lifecycle" in path for method, path in s3.requests[before:])

    s3.lifecycle = "<LifecycleConfiguration><Rule><ID>of others</ID></Rule></LifecycleConfiguration>"
    s3.minimum_size = "varies_by_storage_class"
    node = new_node("lifecycle", s3)
    expect_equal(writes_of_a_start(), 1, "the first start")
    s3.lifecycle = s3.lifecycle.replace("<Status>", "<NoncurrentVersionExpiration/>\n<Status>")
    expect_equal(writes_of_a_start(), 0, "the second start")
    for days in 120, 0:
        node.configure({**node.keys, "archive.cold.days": days})
        expect_equal((writes_of_a_start(), writes_of_a_start()), (1, 0), "after a change")
        expect_equal(("<Days>120<" in s3.lifecycle, "of others" in s3.lifecycle), (days > 0, True), s3.lifecycle)


def test_lifecycle_beside_old_rules(s3):
    """our rule takes the old form if the bucket's rules have it"""
    old = "<Rule><ID>logs</ID><Prefix>logs/</Prefix><Status>Enabled</Status></Rule>"
    s3.lifecycle = "<LifecycleConfiguration>%s</LifecycleConfiguration>" % old
    with new_node("old-rules", s3) as node:
        wait_until(lambda: state(node).has_classes or state(node).note, "it has tried")
    expect(old in s3.lifecycle and "</ID><Prefix>prod/packs/</Prefix>" in s3.lifecycle, s3.lifecycle)


def test_policy_demands_conditions(s3):
    """the archive needs only If-None-Match, and objects are replaced with If-Match"""
    s3.demands = ("If-None-Match",)
    node = new_node("conditions", s3)
    for source in "one", "two":
        with node:
            archived(node, send(node, source))
            expect(state(node).has_versions, "the probe has found the versions")
    expect_equal(list(s3.newest("probe")), ["prod/probe"], "what the probes leave")
    s3.demands += ("If-Match",)
    node.configure({**node.keys, "table.url": "s3://ticks/lake", "table.delay_s_max": 1})
    with node:
        for source in "three", "four":
            send(node, source)
            node.cli("table", "status", "--wait")  # waits for the replaced version-hint.text


def versions_of(s3, word):
    with s3.lock:
        return [v for key, versions in s3.objects.items() if word in key for v in versions]


FIRST_PACK = "/packs/%020d-" % 1
SWEEP = "versions=&prefix=prod%2Fpacks%2F"


def test_versions_are_turned_on(s3):
    """a running node notices them, and removes a pruned pack and the table's pruned file for good"""
    s3.versions, s3.page = False, 1000
    with new_node("turned-on", s3, table__url="s3://ticks/lake", table__delay_s_max=1,
                  table__snapshot_age_s_max=1) as node:
        freed(node, send(node, "one"))
        node.cli("wait", "--for", "table")
        table_file = min(s3.newest("/data/"))
        with s3.lock:
            s3.versions = True
        freed(node, last := send(node, "two"))
        node.insist("log", "prune", "--before", str(last), "--yes")
        wait_until(lambda: not s3.newest(FIRST_PACK), "the first pack leaves the list")
        expect_equal(len(versions_of(s3, FIRST_PACK)), 0, "its versions")
        wait_until(lambda: not versions_of(s3, table_file), "no version of the table's file is left")


@pytest.mark.parametrize("has_lock", (True, False))
def test_hidden_packs_are_removed(s3, has_lock):
    """the status tells of pruned events behind a delete marker, and they go as soon as the store allows it"""
    s3.keeps_versions, s3.has_lock, s3.page = True, has_lock, 1000
    node = new_node("hidden-%s" % has_lock, s3, archive__local_days=30, log__scrub_pause_s=1)
    with node:
        archived(node, send(node, "one"))
        archived(node, last := send(node, "two"))
        node.insist("log", "prune", "--before", str(last), "--yes")
        wait_until(lambda: "pruned events remain" in (state(node).note if has_lock else state(node).problem), "it says")
        expect(versions_of(s3, FIRST_PACK) and not s3.newest(FIRST_PACK), "the recent pack is hidden")
    wanted = list(s3.newest("/packs/"))[-1]
    s3.keeps_versions = False
    for key in s3.newest(wanted.split("/")[-1].removesuffix("pack")):  # by somebody else, and the log needs it
        s3.add(key, None, {})
    kept = versions_of(s3, wanted)[0]
    with node:
        wait_until(lambda: not any(versions_of(s3, key) for key in of_first_pack(list(s3.objects))),
                   "nothing of the first pack is left")
    expect(kept in versions_of(s3, wanted), "a version of unpruned events is removed")


def test_sweep_fails(s3):
    """a failed sweep keeps the note, one that keeps failing is a problem, and a fenced node gives it up"""
    s3.keeps_versions, s3.page = True, 1000
    with new_node("sweep-fails", s3, archive__local_days=30, log__scrub_pause_s=1) as node:
        archived(node, send(node, "one"))
        archived(node, last := send(node, "two"))
        node.insist("log", "prune", "--before", str(last), "--yes")
        wait_until(lambda: "pruned events remain" in state(node).note, "it says")
        s3.fail("GET", SWEEP, *[503] * 1000)

        def is_reported():
            now = state(node)
            expect("remain as old versions" in now.note + now.problem, "the status has forgotten them")
            return "keeps failing" in now.problem
        wait_until(is_reported, "the failures are a problem")
        with s3.lock:
            s3.faults.clear()
        wait_until(lambda: not is_reported(), "the problem ends")
        home = os.path.join(node.data, "archive-home")
        os.truncate(shutil.copy(home, home + "-copy"), 296)  # without the path, by which it would pass
        os.rename(home + "-copy", home)
        send(node, "three")
        problem(node, "this data directory was copied")


def test_hidden_full_pack_gets_the_delay(s3):
    """a full pack that somebody else has hidden stays for archive.remove_after_s after its prune"""
    s3.page, delay_s = 1000, 4
    with new_node("hidden-full", s3, archive__remove_after_s=delay_s, log__scrub_pause_s=1) as node:
        freed(node, send(node, "one"))
        freed(node, last := send(node, "two"))
        wait_until(lambda: len(s3.newest(FIRST_PACK)) == 1, "only the full pack is left")
        wait_until(lambda: any(path.endswith(SWEEP) for _, path in s3.requests), "it sweeps")
        keys = s3.newest("/%020d-" % 1)
        with s3.lock:
            for key in keys:
                s3.add(key, None, {})
        before = time.monotonic()
        node.insist("log", "prune", "--before", str(last), "--yes")
        wait_until(lambda: not versions_of(s3, FIRST_PACK), "the pack is removed")
        expect(time.monotonic() - before >= delay_s, "it was removed before the delay had passed")


def test_hidden_files_of_the_table(s3):
    """the table's status tells of files behind a delete marker while they have their bytes, and no wait fails"""
    s3.keeps_versions, s3.page = True, 1000
    with new_node("hidden-table", s3, table__url="s3://ticks/lake", table__delay_s_max=1,
                  table__snapshot_age_s_max=1) as node:
        send(node, "one")
        node.cli("wait", "--for", "table")
        node.insist("log", "prune", "--before", str(send(node, "two")), "--yes")
        wait_until(lambda: b"files remain as old versions" in node.cli("table", "status", code=None).stdout, "it says")
        wait_until(lambda: b"the table: removed files" in node.cli("status", code=None).stdout, "it is a problem")
        node.cli("wait", "--for", "table")

        def has_ended():
            with s3.lock:  # as a lifecycle rule does, also for files that are hidden later
                s3.objects.update({key: versions[-1:] for key, versions in s3.objects.items() if "/data/" in key})
            return b"old versions" not in node.cli("table", "status").stdout
        s3.keeps_versions = False
        wait_until(has_ended, "the note ends")
