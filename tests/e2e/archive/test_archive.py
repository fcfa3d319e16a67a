"""test_archive.py - real nodes upload their log to a bucket, free it, read it back and mend it, also when the store
misbehaves."""
import glob
import gzip
import json
import os
import pathlib
import re
import shutil
import sys
import threading
import time
import urllib.request

import pytest

from archive_rig import EAGER, archived, expect_events, freed, in_store, problem, send, state, well
from s3_server import KEY, REGION, SECRET, S3Server
from sluice_cluster import Cluster
from sluice_node import WORK, Node, ev, expect, expect_equal, free_port, stored, trade, wait_until
from wrong_clock import wrong_clock

DAY_S = 86400


@pytest.fixture
def s3():
    with S3Server() as server:
        yield server


def settings(s3, **more):
    return {**in_store(s3.endpoint, REGION, KEY, SECRET, "s3://ticks/a b+c"), **more}


def final_packs(s3):
    return {k: v for k, v in s3.newest("/packs/").items() if ".recent" not in k}


def damage(version):
    version.data = version.data[:100] + bytes([version.data[100] ^ 1]) + version.data[101:]


def keys_file(name):
    path = os.path.join(WORK, name)
    with open(os.open(path, os.O_WRONLY | os.O_CREAT, 0o600), "w", encoding="ascii") as f:
        f.write("%s %s\n" % (name, "ab" * 32))
    return path


def send_noise(node):
    """1,600 events in one segment, which make a pack of more than 64 KiB. Returns the last index."""
    return max(stored(node.port, [trade("noise", os.urandom(60), i) for _ in range(200)]).index for i in range(8))


def stubs_name(node, url):
    try:
        return all(b'"%s"' % url.encode() in p.read_bytes() for p in pathlib.Path(node.data, "log").glob("*.stub"))
    except FileNotFoundError:
        return False


def test_cluster(s3):
    """another node verifies, all free and read, a new node gets only stubs, and retention empties the bucket"""
    s3.lifecycle = "<LifecycleConfiguration><Rule><ID>of others</ID></Rule></LifecycleConfiguration>"
    cluster = Cluster("three", tls=False, **settings(s3))
    cluster.start()
    cluster.init()
    cluster.leader().insist("config", "set", "audit.tree", "off")  # for its tree, a new node reads all packs
    bars = [ev.Event(type=ev.BAR, source="one", id=b"%d" % i, symbol="A%d" % i, timestamp_ns=time.time_ns(),
                     bar={"length_ns": 1}).SerializeToString() for i in range(200)]  # and it downloads the last trades
    first = stored(cluster.leader().port, bars).index
    for node in cluster:
        freed(node, first)
        expect_events(node, "one")
    for key, entry in s3.newest(".json").items():
        if "/catalog/" in key:
            expect(json.loads(entry.data)["verifiedBy"] != int(re.search(r"-n(\d+)-", key)[1]), "verified by itself")
    expect(all(v.headers == {"x-amz-server-side-encryption": "AES256"} for v in final_packs(s3).values()), "encrypted")
    expect_equal(re.findall(r"<(?:ID|Days|StorageClass)>([^<]+)", s3.lifecycle),
                 ["of others", "sluice:a b+c/packs/", "30", "STANDARD_IA", "90", "GLACIER_IR"], "lifecycle rules")

    new = cluster.member(4)
    new.start()
    cluster.leader().insist("cluster", "add", new.place)
    wait_until(lambda: new.cli("query", "--count", code=None).stdout == b"200\n", "the new node counts the events")
    expect_equal(state(new).cache_bytes, 0, "downloaded by the new node")
    expect_events(new, "one")
    cluster.leader(among=[cluster[n] for n in (1, 2, 3)]).kill()
    freed(new, send(cluster.leader(), "two"))

    last = send(cluster.leader(), "three")
    cluster.leader().insist("log", "prune", "--before", str(last), "--yes")
    wait_until(lambda: not any(versions for key, versions in list(s3.objects.items())
                               if "/%020d-" % 1 in key), "no version of the first pack is left")
    wait_until(lambda: new.status().first_index > first, "the new node has the log's new beginning")
    expect_events(new, "three")
    cluster.stop()


def test_damage_before_freeing():
    """a pack that was damaged after its verification is replaced before a node frees its records"""
    bucket = pathlib.Path(WORK, "rotting")
    node = Node("rotting", **{**EAGER, "archive__local_days": 30}, archive__url=str(bucket),
                archive__pack_bytes="64KiB")
    with node:
        last = send_noise(node)
        wait_until(lambda: state(node).archived_index >= last, "the pack is recorded")
    for path in bucket.glob("packs/*.pack"):
        data = path.read_bytes()
        path.write_bytes(data[:100] + bytes([data[100] ^ 1]) + data[101:])
    node.configure({**node.keys, "archive.local_bytes_max": "1KiB"})
    with node:
        freed(node, last)
        for order in "oldest", "log":  # only a reader in the order of the log downloads whole packs
            expect_equal(node.cli("query", "--order", order).stdout.count(b"\n"), 1600, "events")
        well(node)
        said = node.said()
        min(bucket.glob("packs/%020d-*-c1.pack" % 1)).write_bytes(b"")
        send(node, "more")
        node.heard("archive_damaged", said)  # a cold pack of another size is found without a reader
        wait_until(lambda: any(bucket.glob("packs/%020d-*-c2.pack" % 1)), "it is replaced from the query's cache")


def test_stub_of_a_replaced_copy():
    """a stub that a crash has left beside the one of its pack's new copy is removed before a reader meets it"""
    bucket = pathlib.Path(WORK, "twice")
    node = Node("twice", **EAGER, archive__url=str(bucket))
    with node:
        freed(node, send(node, "one"))
    pattern = "log/%016x-*.stub" % 1
    stale, = pathlib.Path(node.data).glob(pattern)
    data = stale.read_bytes()
    for path in list(bucket.glob("*/%020d-*-c0.*" % 1)):
        if ".recent" not in path.name:
            path.with_name(path.name.replace("-c0.", "-c1.")).write_bytes(
                path.read_bytes().replace(b"-c0.", b"-c1.") if path.suffix == ".json" else path.read_bytes())
            path.unlink()
    with node:
        wait_until(lambda: not stale.exists(), "the stub of the new copy replaces it")
    stale.write_bytes(data)
    with node:
        wait_until(lambda: not stale.exists(), "it is removed again")
        expect_events(node, "one")


def test_packs_vanish():
    """records whose objects are all gone are listed as missing, and a pack that is put back serves at once"""
    bucket = pathlib.Path(WORK, "vanishing")
    node = Node("vanishing", **EAGER, archive__url=str(bucket))
    with node:
        for source in ("one", "two", "three"):
            freed(node, send(node, source))
        gone = [(p["firstIndex"], p["lastIndex"]) for p in node.json("archive", "list") if p["events"] > 0][::2]
    files = {path: path.read_bytes() for first, _ in gone for path in bucket.glob("*/%020d-*" % first)}
    for path in {*files, *bucket.glob("*/*.recent.*")}:
        path.unlink()
    with node:
        problem(node, "has no good pack of the records %d to %d: " % gone[-1])
        missing = [p for p in node.json("archive", "verify", code=1) if p["state"] == "missing"]
        expect_equal([(p["firstIndex"], p["lastIndex"]) for p in missing], gone, "missing records")
        expect(b"record 1 is missing in" in node.cli("query", "--source", "one", code=4).stderr, "the query says why")
        for path, data in files.items():
            path.write_bytes(data)
        wait_until(lambda: node.cli("archive", "verify", code=None).returncode == 0, "all packs are good")
        expect_events(node, "one")


def test_history_is_missing(s3):
    """a node has a problem for as long as it lacks a stub, although the bucket is whole and nothing has failed"""
    node, released = Node("stubless", **settings(s3)), threading.Event()
    with node:
        freed(node, send(node, "one"))
    for path in glob.glob(node.data + "/log/*.stub"):
        os.remove(path)
    s3.fault_for = lambda method, path: "/packs/" in path and released.wait(120) and None
    with node:
        wait_until(lambda: state(node).is_listed, "it has listed the bucket")
        said = node.cli("archive", "status", code=None)
        released.set()
        expect(said.returncode == 1 and b"archived events from record 1 on" in said.stdout + said.stderr, said)
        well(node)
        expect_events(node, "one")


def test_keys_are_lost():
    """a node that has lost its keys uploads nothing in the clear, and one with other keys says so"""
    bucket = pathlib.Path(WORK, "secret")
    node = Node("secret", **EAGER, archive__url=str(bucket), encryption__keys_file=keys_file("secret-key"))
    with node:
        freed(node, send(node, "one"))
    node.configure({key: value for key, value in node.keys.items() if key != "encryption.keys_file"})
    with node:
        last = send(node, "two")
        problem(node, "is encrypted, and this node has no keys")
        expect(b"has no keys" in node.cli("doctor", "--config", node.config, code=1).stdout, "doctor says so")
    node.configure({**node.keys, "encryption.keys_file": keys_file("other-key")})
    with node:
        archived(node, last)
        problem(node, "is encrypted with the key 'secret-key'")
    for path in bucket.glob("packs/*"):
        expect(re.search(b"(secret|other)-key", path.read_bytes()), path, "names its key")


def test_pack_in_the_clear():
    """a node with keys does not verify a pack without encryption, and replaces it"""
    bucket = pathlib.Path(WORK, "clear")
    node = Node("clear", **{**EAGER, "archive__local_days": 30}, archive__url=str(bucket))
    with node:
        last = send(node, "one")
        archived(node, last)
    shutil.rmtree(bucket / "catalog")
    node.configure({**node.keys, "archive.local_days": 0, "encryption.keys_file": keys_file("late-key")})
    with node:
        freed(node, last)
        node.heard("without encryption")
        expect_events(node, "one")


def test_directory():
    """with keys, in a directory: recent packs limit the loss, are joined after a day, leave after 30 days, and move"""
    bucket, keys = os.path.join(WORK, "bucket"), keys_file("first-key")
    node = Node("directory", **{**EAGER, "archive__local_days": 30}, archive__url=bucket, encryption__keys_file=keys)
    with node:
        for source in ("one", "two"):
            last = send(node, source)
            archived(node, last)
        status = node.json("archive", "status")
        expect_equal((status["bucket"]["eventsAtRisk"], status["archivedIndex"]), (0, 0), "at risk, and recorded")
        expect(all(p["recent"] for p in node.json("archive", "list")), "all packs are recent")
        os.rename(bucket, bucket + ".away")
        send(node, "three", 7)
        problem(node, bucket)
        expect_equal(node.json("archive", "status", code=1)["bucket"]["eventsAtRisk"], 7, "at risk")
        os.rename(bucket + ".away", bucket)
        well(node)
    node.wrap = wrong_clock(DAY_S + 60)
    with node:
        wait_until(lambda: state(node).archived_index > last, "the recent packs are joined")
        wait_until(lambda: not glob.glob(bucket + "/*/%020d-*.recent.*" % 1), "they are removed")
        expect_equal(state(node).first_local_index, 1, "the first record on the disk")
    node.wrap = wrong_clock(31 * DAY_S)
    with node:
        freed(node, last)
        expect_events(node, "two")
        expect(node.json("archive", "verify"), "packs are verified")
    node.configure({**node.keys, "archive.url": bucket + "-new"})
    with node:
        wait_until(lambda: stubs_name(node, bucket + "-new"), "the archive has moved")
        shutil.rmtree(bucket)
        well(node)
    with node:
        expect_events(node, "one")
    for path in glob.glob(bucket + "-new/packs/*"):
        with open(path, "rb") as f:
            expect(b"first-key" in f.read(), path, "names its key")


def test_store_that_fails(s3):
    """errors, cut bodies, lost answers, lies and nonsense lose nothing; a store that hangs stops nothing"""
    s3.fail("PUT", "/packs/", 500, 503, "nonsense", "lie", "drop")
    s3.fail("GET", "/packs/", "cut", "nonsense")
    s3.fail("HEAD", "/packs/", "huge", "huge")
    s3.fail("GET", "list-type", "nonsense", "cut", 503)
    with Node("failing", **settings(s3, archive__addressing="host",
                                    archive__endpoint="http://localhost:%d" % s3.server_port)) as node:
        freed(node, send(node, "cold"))
        expect_equal(s3.faults, [], "faults that were not met")
        expect("archive_damaged" not in node.stderr(1000), "a good pack was marked for the store's nonsense")
        node.heard("has confirmed a write, but does not list the object")
    s3.fail("GET", "/packs/", *[503] * 10000)
    with node:  # with an empty cache
        expect(b"SlowDown" in node.cli("query", "--source", "cold", code=4).stderr, "the store's error is shown")
        s3.faults.clear()
        wait_until(lambda: node.cli("query", "--source", "cold", code=None).stdout.count(b"\n") == 200, "it is back")
        well(node)
        s3.awake.clear()
        asked = len(s3.requests)
        hot = send(node, "hot")
        wait_until(lambda: len(s3.requests) > asked, "a request hangs")
        expect_equal(node.cli("query", "--source", "hot").stdout.count(b"\n"), 200, "hot events")
        expect(state(node).first_local_index <= hot and state(node).unsafe_events == 200, "the events stay")


def test_foreign_keys(s3):
    """an object whose key XML cannot hold does not stop a list"""
    s3.page = 1
    for folder in "packs", "catalog":
        for name in "\1", "\x1b 100%+\u00fc":
            s3.add("a b+c/%s/%s" % (folder, name), b"foreign", {})
    with Node("foreign", **settings(s3)) as node:
        freed(node, send(node, "one"))
        well(node)
        expect_events(node, "one")


@pytest.mark.full
def test_stub_during_a_cut(s3):
    """a stub that waits for the store while a failover cuts its records never answers for the new ones"""
    cluster = Cluster("overlap", 6, tls=False, second_region=4, **settings(s3))
    held, released = threading.Event(), threading.Event()

    def hold(method, path):
        if "/packs/" in path and not held.is_set() and os.path.exists(os.path.join(cluster[1].data, "log/stub.tmp")):
            held.set()
            released.wait(120)

    cluster.start()
    cluster.init()
    cluster.healthy()
    cluster.together()
    cluster[6].kill()
    for n in 2, 3, 4, 5:  # so only node 1 writes stubs
        os.mkdir(os.path.join(cluster[n].data, "log/stub.tmp"))
    s3.fault_for = hold
    s3.awake.clear()  # so the first pack is a long one
    with cluster.leader().stream() as s:
        for _ in range(40):
            s.batch([trade("cut", os.urandom(60), i) for i in range(40)])
    s3.awake.set()
    wait_until(held.is_set, "node 1 is writing a stub")
    cluster[1].pause()
    for n in 2, 3, 4, 5:
        cluster[n].kill()
    new = [cluster.member(7), cluster.member(8)]
    for node in cluster[6], *new:
        node.start()
    cluster[6].insist("cluster", "failover", "--to", "2", "--yes", "--dead", "4", "5", *(node.place for node in new))
    for _ in range(6):
        last = stored(cluster[6].port, [trade("kept", os.urandom(60), i) for i in range(200)]).index
    cluster[1].resume()
    for n in 2, 3:
        os.rmdir(os.path.join(cluster[n].data, "log/stub.tmp"))
        cluster[n].launch()
    cluster[1].heard("they are set aside")
    wait_until(lambda: cluster[1].answers() and cluster[1].status().applied_index >= last, "node 1 has the new log")
    released.set()
    freed(cluster[1], last)
    expect_equal(cluster[1].cli("query", "--count").stdout, b"1200\n", "events")
    cluster.stop()


@pytest.mark.full
def test_endless_list(s3):
    """a list that never ends gets a sentence"""
    s3.fail("GET", "list-type", *["endless"] * 1100)
    with Node("endless", **settings(s3)) as node:
        node.heard("pages without an object")
        freed(node, send(node, "one"))


@pytest.mark.full
def test_long_catalog(s3):
    """of a long catalog, only the end is listed again, also if the store sends all of it"""
    s3.page, s3.knows_start_after = 2000, False
    with Node("long", **settings(s3)) as node:
        freed(node, send(node, "one"))
        with s3.lock:
            for n in range(10 ** 6, 10 ** 6 + 1000):
                s3.add("a b+c/catalog/%020d-%020d-20260101T000000Z-e0-t0-%016d-n1-c0.json" % (n, n, 0), b"{}", {})
        for source in ("two", "three"):
            freed(node, send(node, source))
        expect(any(re.search(r"start-after=.*0[1-9]\d*$", path) for _, path in s3.requests), "a list of the end")
        wait_until(lambda: state(node).bucket_packs == len(s3.newest("/packs/")), "each pack is counted once")


def test_reports(s3):
    """status and metrics have each tier, the newest archived event and the disk's future; long work shows progress"""
    port = free_port()
    with Node("reports", **settings(s3), http__listen="127.0.0.1:%d" % port) as node:
        for source in ("one", "two"):
            freed(node, send(node, source))
        s3.fail("HEAD", "/packs/%020d-" % 1, "slow")
        expect(re.match(rb"1 of \d+ packs, ", node.cli("archive", "verify").stderr), "progress")
        s3.awake.clear()
        asked = len(s3.requests)
        send(node, "three", 7)
        wait_until(lambda: len(s3.requests) > asked, "a request hangs")
        status = node.json("archive", "status")
        with urllib.request.urlopen("http://127.0.0.1:%d/metrics" % port) as answer:
            metrics = dict(re.findall(r"^sluice_(\S+) (\S+)$", answer.read().decode(), re.M))
        expect_equal((int(metrics['tier_bytes{tier="bucket"}']), int(metrics["archive_events_at_risk"])),
                     (status["bucket"]["bytes"], 7), "the bucket's bytes, and the events at risk")
        expect(status["bucket"]["bytes"] > 0 and int(metrics['tier_bytes{tier="segments"}']) > 0, status)
        age_s = time.time() - status["bucket"]["newestTimeNs"] / 1e9
        expect(0 < float(metrics["archive_newest_age_seconds"]) <= age_s and "daysUntilFull" in status, metrics, status)
        for command, rows in (("status",), "tiers|bucket|archived|at risk"), (("archive", "status"), "disk full"):
            text = node.cli(*command, code=None).stdout.decode()
            expect_equal(re.findall("^(%s)  " % rows, text, re.M), rows.split("|"), "the rows of " + text)


def test_credentials_expire(s3):
    """a command gives credentials, and gives new ones when the store refuses the old"""
    script, count = os.path.join(WORK, "credentials.py"), os.path.join(WORK, "count")
    with open(script, "w", encoding="ascii") as f:
        f.write("import json\nprint(json.dumps({'Version': 1, 'AccessKeyId': 'TEMPORARY', 'SecretAccessKey': 's', "
                "'SessionToken': open(%r).read(), 'Expiration': '2200-01-01T00:00:00Z'}))" % count)
    with Node("expiring", **settings(s3, archive__credentials__command="%s -S %s" % (sys.executable, script))) as node:
        problem(node, "the command for the credentials has failed")
        for token in ("first", "second"):
            with open(count, "w", encoding="ascii") as f:
                f.write(token)
            s3.keys = {"TEMPORARY": ("s", token)}
            archived(node, send(node, token))
        node.cli("debug", "bundle", os.path.join(WORK, "bundle.tar.gz"))
    with gzip.open(os.path.join(WORK, "bundle.tar.gz")) as f:
        expect(script.encode() not in f.read(), "the command is in the bundle for support")


def test_refused_stores(s3):
    """a wrong clock, a store without conditional writes and another cluster's bucket get a sentence, and no pack"""
    s3.clock_s, s3.conditional, s3.encrypts = -2 * 3600, False, False
    with Node("refused", **settings(s3)) as node:
        index = send(node, "one")
        problem(node, "this machine's clock is 120 minutes ahead of the store's")
        s3.clock_s = 0
        problem(node, "ignores conditional writes")
        expect_equal(final_packs(s3), {}, "packs")
        s3.conditional = True
        archived(node, index)
        findings = node.cli("doctor", "--config", node.config, code=None).stdout
        expect(b"takes conditional writes, keeps versions" in findings, findings)
    before = len(s3.requests)
    with Node("other", **settings(s3)) as other:
        send(other, "two")
        problem(other, "is the archive of another cluster")
        expect(b"another cluster" in other.cli("cluster", "status", code=1).stdout, "the cluster's status says so")
        expect(b"another cluster" in other.cli("doctor", "--config", other.config, code=1).stdout, "doctor says so")
    expect_equal({method for method, _ in s3.requests[before:]}, {"GET", "HEAD"}, "the other cluster's requests")


def test_damage(s3):
    """the scrub finds a damaged pack and replaces it; verify reports one that no node can replace"""
    node = Node("damage", **settings(s3, archive__local_days=30, archive__pack_bytes="64KiB", log__scrub_pause_s=1))
    with node:
        send_noise(node)
        last = send(node, "one")
        wait_until(lambda: state(node).archived_index > 0, "a pack is recorded")
        name, version = next(iter(final_packs(s3).items()))
        damage(version)
        wait_until(lambda: name not in final_packs(s3), "the damaged pack is removed")
        expect("-c1.pack" in next(iter(final_packs(s3))), "its replacement")
        well(node)
    node.configure({**node.keys, "archive.local_days": 0, "log.scrub_pause_s": 3600})
    with node:
        freed(node, last)
        name, version = next(iter(final_packs(s3).items()))
        s3.add(name, b"Somebody has overwritten this.", {})
        expect_events(node, "one")
    good = version.data
    damage(version)
    with node:  # with an empty cache
        expect_equal(node.json("archive", "verify", "1", code=1)[0]["state"], "damaged", "the verdict")
        wait_until(lambda: state(node).missing_index == 1, "the status has the gap")
        version.data = good
        node.cli("archive", "verify")
        wait_until(lambda: state(node).missing_index == 0, "the gap is closed")


def test_frozen(s3):
    """a frozen pack is counted without the store, names the command that thaws it, and stays after the fetch"""
    node = Node("frozen", **settings(s3, archive__cold__class="GLACIER", archive__lock__mode="governance"))
    with node:
        freed(node, send(node, "one"))
    expect(all(v.headers["x-amz-object-lock-mode"] == "GOVERNANCE" for v in final_packs(s3).values()), "locked")
    for version in final_packs(s3).values():
        version.thaw = "frozen"
    for path in glob.glob(node.data + "/log/*.stub"):
        os.remove(path)
    with node:
        wait_until(lambda: node.cli("query", "--count", code=None).stdout == b"200\n", "the stubs are back")
        command = re.search(rb"run `sluice (archive fetch \d+)`", node.cli("query", code=4).stderr)[1].decode().split()
        expect_equal([p["state"] for p in node.json(*command, code=1)], ["thawing"], "after the first fetch")
        for version in final_packs(s3).values():
            version.thaw = "thawed" if version.thaw == "thawing" else ""
        node.cli(*command, "--wait")
        wait_until(lambda: state(node).pack_bytes > 0, "the status counts the fetched pack")
        s3.awake.clear()
        expect_events(node, "one")
