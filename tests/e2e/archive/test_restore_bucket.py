"""test_restore_bucket.py - `sluice restore` and `query --dir` with nothing but a bucket, and encrypted backups."""
import contextlib
import datetime
import glob
import json
import os
import pathlib
import shutil
import signal
import subprocess
import threading

import pytest

from archive_rig import (EAGER, LARGE, archived, drop_state, expect_events, freed, in_store, of_first_pack, packs_of,
                         problem, send, send_large, state)
from s3_server import KEY, REGION, SECRET, S3Server
from sluice_cluster import Cluster
from sluice_node import BIN, WORK, Node, expect, expect_equal, stored, stored_again, trade, wait_until

SOURCES = ["first-source", "second-source", "third-source"]
TMP = os.path.join(WORK, "tmp")


def path(name):
    return os.path.join(WORK, name)


def command(*args, keys="keys", **env):
    """As on a new machine: all that it knows is in its environment."""
    env = {"TMPDIR": TMP, "AWS_ACCESS_KEY_ID": KEY, "AWS_SECRET_ACCESS_KEY": SECRET, "AWS_REGION": REGION,
           "AWS_ENDPOINT_URL": s3.endpoint, "AWS_EC2_METADATA_DISABLED": "true", "HOME": WORK,
           "SLUICE_KEYS_FILE": path(keys) if keys else "", **env}
    return {"args": [os.path.join(BIN, "sluice"), *args], "env": {**os.environ, **env}}


def sluice(*args, code=0, **more):
    done = subprocess.run(**command(*args, **more), capture_output=True, text=True, timeout=300)
    expect_equal(done.returncode, code, "the exit code of %s: %s" % (args, done.stderr))
    expect_equal(os.listdir(TMP), [], "temporary files")
    return done.stdout if code == 0 else done.stderr


def restore(source, to, *args, **more):
    return json.loads(sluice("restore", "--from", source, "--to", path(to), "--json", *args, **more))


def refused(source, words, *args, code=1, **more):
    said = sluice("restore", "--from", source, "--to", path("refused"), *args, code=code, **more)
    expect(words in said and said.count("\n") == 1, "one sentence with", words, "but:", said)


def incomplete(reason, *args, codes=(1,)):
    """The command fails, and its JSON says why. Returns the sentence, and the lines before."""
    done = subprocess.run(**command(*args, "--json"), capture_output=True, text=True, timeout=300)
    expect(done.returncode in codes, "the exit code of", args, done)
    *before, last = done.stdout.splitlines()
    said = json.loads(last)
    expect_equal((said["complete"], said["reason"]), (False, reason), "the JSON of %s" % (args,))
    expect(said["problem"] in done.stderr, "the sentence:", said, done.stderr)
    return said["problem"], before


def no_reader_succeeds(reason, source):
    """Returns the sentence."""
    for words in (("log", "audit"), ("gaps", "--dir"),
                  ("replay", "--target", source + "-replayed.json", "--speed", "max", "--dir")):
        incomplete(reason, *words, source, codes=(1, 4))
    return incomplete(reason, "query", "--dir", source)[0]


def add_key(name, file="keys"):
    with open(os.open(path(file), os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600), "w", encoding="ascii") as f:
        f.write("%s %s\n" % (name, os.urandom(32).hex()))


def keys_of(place, **more):
    return {k["id"]: k["given"] for k in json.loads(sluice("log", "keys", place, "--json", **more))["keys"]}


def settings(url):
    return {**in_store(s3.endpoint, REGION, KEY, SECRET, url), "encryption__keys_file": path("keys")}


def as_directory(name):
    """A copy of the bucket. Returns it, and its packs that have the three sources."""
    for key, version in s3.newest("old/").items():
        file = pathlib.Path(path(name), key.removeprefix("old/"))
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(version.data)
    packs = sorted(p for p in pathlib.Path(path(name), "packs").iterdir() if ".recent" not in p.name)
    return path(name), [next(p for p in packs if int(p.name.split("-")[1]) >= index) for index in indexes]


def expect_secret(directory):
    for file in pathlib.Path(directory).rglob("*"):
        expect(file.is_dir() or not any(word in file.read_bytes() for word in (b"-source", b"SYM", b"region.wait")),
               file, "is not encrypted")


@pytest.fixture(scope="module", autouse=True)
def lost():
    """A node archives three sources, changes its key and is backed up meanwhile, and is then lost with its disk."""
    global s3, sent, indexes, digests, lines
    os.mkdir(TMP)
    add_key("one")
    sent, indexes, digests = [], [], []
    with S3Server() as s3:
        with Node("lost", **settings("s3://ticks/old")) as node:
            expect("needs its keys" in sluice("backup", path("no"), "--socket", node.socket, code=4, keys=None), "keys")
            node.cli("config", "set", "region.wait_ms", "1234")
            for source in SOURCES:
                sent.append([trade(source, b"%d" % i, i) for i in range(200)])
                indexes.append(stored(node.port, sent[-1]).index)
                status = node.status()
                digests.append((status.last_index, status.digest.hex()))
                node.cli("backup", path("backup"), "--config", node.config)
                freed(node, indexes[-1])
                if source == SOURCES[1]:
                    add_key("two")
                    node.process.send_signal(signal.SIGHUP)
                    node.heard("the keys for encryption were read again")
            for size in "10", "20":  # recent packs, after the full ones
                node.cli("config", "set", "risk.size", size)
                archived(node, node.status().last_index)
            lines = node.cli("query", "--json").stdout.decode()
            node.cli("backup", path("late"), "--config", node.config)
            node.cli("backup", path("local"), "--config", node.config, "--skip-archived")
        shutil.rmtree(node.data)
        yield


@contextlib.contextmanager
def without_store():
    before = len(s3.requests)
    yield
    expect_equal(s3.requests[before:], [], "requests to the store")


def test_points():
    """each point has the digest that the source had there, by index and by time"""
    for n, (index, digest) in enumerate(digests):
        done = restore("s3://ticks/old", "at%d" % n, "--at", str(index), "--verify")
        expect_equal((done["firstIndex"], done["lastIndex"], done["digest"]), (1, index, digest), "by index")
        time = datetime.datetime.fromtimestamp(done["timeNs"] // 10**9, datetime.timezone.utc)
        at = time.strftime("%FT%T.%%09dZ") % (done["timeNs"] % 10**9)
        again = restore("s3://ticks/old", "time%d" % n, "--at", at)
        expect_equal(again["digest"], digest, "by time")
        expect_equal(sluice("query", "--dir", path("at%d" % n), "--json").splitlines(),
                     lines.splitlines()[:200 * (n + 1)], "its events")
    end = "ends with record %d" % done["bucket"]["lastIndex"]
    refused("s3://ticks/old", end, "--at", "now", code=4)
    refused("s3://ticks/old", end, "--at", "99999", code=4)
    refused("s3://ticks/old", "the log begins at", "--at", "2001-01-01T00:00Z", code=4)
    refused("s3://ticks/typo", "has no packs", code=4)


def test_readers():
    """query, replay and audit read the bucket, also as a directory, and write nothing to it"""
    before = len(s3.requests)
    for bucket in "s3://ticks/old", as_directory("readers")[0]:
        expect_equal(sluice("query", "--dir", bucket, "--json"), lines, "the events")
    expect_equal(sluice("query", "--dir", "s3://ticks/old", "--count"), "600\n", "the count")
    expect("region.wait_ms" in sluice("log", "audit", "s3://ticks/old"), "the audit")
    sluice("replay", "--dir", "s3://ticks/old", "--target", path("replayed.json"), "--speed", "max")
    expect_equal(len(pathlib.Path(path("replayed.json")).read_text().splitlines()), 600, "replayed events")
    expect_equal({method for method, _ in s3.requests[before:]}, {"GET", "HEAD"}, "methods")


def test_new_cluster():
    """it starts without the store, has all events and settings, grows, and archives without touching the old packs"""
    old = s3.newest("old/")
    cluster = Cluster("new", tls=False, **settings("s3://ticks/new"))
    done = restore("s3://ticks/old", cluster[1].data, "--config", cluster[1].config, keys=None, AWS_ENDPOINT_URL="",
                   AWS_ACCESS_KEY_ID="")
    expect(done["bucket"]["firstLocalIndex"] > indexes[1], "the older records stay in the bucket")
    alone = Node("alone", **settings('""'))
    shutil.copytree(cluster[1].data, alone.data)
    s3.awake.clear()
    try:
        alone.start()
    finally:
        s3.awake.set()
    expect_equal(alone.cli("query", "--json").stdout.decode(), lines, "the events")
    expect("1234" in alone.cli("config", "get", "region.wait_ms").stdout.decode(), "the setting")
    expect_equal([stored_again(alone.port, events).duplicates for events in sent], [200] * 3, "duplicates")
    alone.stop()

    cluster.start()
    cluster[1].insist("cluster", "init", "--from", cluster[1].data, *(node.place for node in cluster))
    index = send(cluster.leader(), "new-source")
    for node in cluster:
        freed(node, index)
        wait_until(lambda: node.cli("query", "--count", code=None).stdout == b"800\n", "the node has all stubs")
    expect_events(cluster[3], SOURCES[0])
    cluster.stop()
    expect_equal(s3.newest("old/"), old, "the old objects")
    expect_equal(sluice("query", "--dir", "s3://ticks/new", "--json").splitlines()[:600], lines.splitlines(), "copied")
    expect_equal(restore("s3://ticks/new", "twice", "--at", str(digests[1][0]))["digest"], digests[1][1], "digest")


def test_interrupted():
    """no node starts on the rest, and the next run keeps its stubs, but none that its point does not need"""
    bucket, packs = as_directory("interrupted")
    good = packs[0].read_bytes()
    packs[0].write_bytes(b"?" + good[1:])
    node = Node("unfinished", **EAGER, encryption__keys_file=path("keys"))
    for to in node.data, path("earlier"):
        sluice("restore", "--from", bucket, "--to", to, code=1)
    node.launch()
    expect(node.ended() != 0 and "unfinished" in node.stderr(), "the node refuses:", node.stderr())
    stubs = {f: os.stat(f).st_ino for f in glob.glob(node.data + "/log/*.stub")}
    packs[0].write_bytes(good)
    expect(restore(bucket, node.data, "--check-mb", "0")["bucket"]["unreadIndex"] >= indexes[1], "what it skips")
    expect(stubs and all(os.stat(f).st_ino == inode for f, inode in stubs.items()), "the stubs are kept")
    expect_equal(sluice("query", "--dir", node.data, "--json"), lines, "the events")
    restore(bucket, "earlier", "--at", str(indexes[0]))
    expect(not {os.path.basename(f) for f in stubs} & set(os.listdir(path("earlier/log"))), "later stubs are left")


def test_killed():
    """the temporary directory goes even then"""
    before = len(s3.requests)
    s3.awake.clear()
    with subprocess.Popen(**command("query", "--dir", "s3://ticks/old")) as query:
        wait_until(lambda: len(s3.requests) > before, "it asks the store")
        expect(os.listdir(TMP), "it has a directory")
        query.kill()
    s3.awake.set()
    wait_until(lambda: not os.listdir(TMP), "the directory is gone")


def test_bad_buckets():
    """each fault gets one sentence, and what lies before and after a gap can be restored"""
    bucket, packs = as_directory("bad")
    for recent in pathlib.Path(bucket).glob("*/*.recent.*"):
        recent.unlink()
    good, entry = packs[1].read_bytes(), pathlib.Path(bucket, "catalog", packs[1].stem + ".json")
    for bad, words in (good[:-1], "truncated"), (b"?" + good[1:], "altered"), (packs[0].read_bytes(), "other records"):
        packs[1].write_bytes(bad)
        refused(bucket, words)
    packs[1].unlink()
    refused(bucket, packs[1].name + " is missing")
    entry.unlink()
    refused(bucket, "no pack has the records")
    expect("has a gap" in sluice("query", "--dir", bucket, code=1), "a query is refused, too")
    expect_equal(restore(bucket, "before", "--at", str(digests[0][0]))["digest"], digests[0][1], "before the gap")
    restore(bucket, "after", "--since", str(indexes[2]))
    after = [json.loads(line)["source"] for line in sluice("query", "--dir", path("after"), "--json").splitlines()]
    expect_equal(after, [SOURCES[2]] * 200, "after it")
    packs[1].write_bytes(good)
    restore(bucket, "unverified")

    add_key("one", "wrong")
    refused(bucket, "is a different one", code=4, keys="wrong")
    refused(bucket, "is encrypted with the key 'one', but no key", code=4, keys=None)
    with Node("other", **EAGER, archive__url=path("others")) as other:
        freed(other, [send(other, "other%d" % n, 1) for n in range(40)][-1])
    shutil.copytree(path("others"), bucket, dirs_exist_ok=True)
    refused(bucket, "belongs to another cluster")


def test_lost_beginning():
    """no reader takes a bucket without its oldest packs for the log, and the advice restores the rest"""
    bucket, packs = as_directory("headless")
    for file in pathlib.Path(bucket).glob("*/%020d-*" % 1):
        file.unlink()
    for file in pathlib.Path(bucket).glob("*/%s.*" % packs[0].stem):
        file.unlink()
    incomplete("beginning", "restore", "--from", bucket, "--to", path("refused"), "--verify")
    incomplete("beginning", "restore", "--from", bucket, "--to", path("refused"), "--at", str(indexes[1]))
    incomplete("beginning", "restore", "--from", bucket, "--to", path("refused"), "--since", "2")
    advice = no_reader_succeeds("beginning", bucket).split("`")[1].split()[2:]
    restore(bucket, "rest", *advice)
    expect_equal(sluice("query", "--dir", path("rest"), "--count"), "400\n", "the events after them")
    shutil.rmtree(os.path.join(bucket, "catalog"))
    expect_equal(sluice("query", "--dir", bucket, "--count"), "400\n", "the events of packs that were picked by hand")


def test_pruned_beginning():
    """what retention has removed is not missed, by the leader's note and by the log's own entry; more than that is"""
    def count():
        return sluice("query", "--dir", str(bucket), "--count")

    bucket = pathlib.Path(path("pruned-bucket"))
    node = Node("pruned", **EAGER, archive__url=str(bucket))
    with node:
        freed(node, send(node, "first"))
        freed(node, second := send(node, "second"))
        freed(node, send(node, "third"))
    node.configure({**node.keys, "archive.delay_s_max": 3600})
    with node:
        node.insist("log", "prune", "--before", str(second), "--yes")
        wait_until(lambda: not of_first_pack(bucket.glob("*/*")), "the first pack is removed")
    expect_equal(count(), "400\n", "before the entry is uploaded")
    node.configure({**node.keys, "archive.delay_s_max": 1})
    for events in 600, 800:  # the entry is in the last pack, and then in the state before it
        with node:
            freed(node, send(node, "to-%d" % events))
        (bucket / "first.json").unlink(missing_ok=True)
        expect_equal(count(), "%d\n" % events, "without the note")
    for file in bucket.glob("[a-z]*/[0-9]*-*"):
        if int(file.name.split("-")[0]) <= second:
            file.unlink()
    incomplete("beginning", "query", "--dir", str(bucket))


def test_lost_before_its_removal():
    """a pack that is lost in front of the log's beginning keeps nobody from the later ones"""
    bucket, packs = as_directory("overtaken")
    packs[1].unlink()
    incomplete("gap", "query", "--dir", bucket)
    pathlib.Path(bucket, "first.json").write_text('{"first": %d}' % (int(packs[1].name.split("-")[1]) + 1))
    expect_equal(sluice("query", "--dir", bucket, "--count"), "200\n", "the events of the log")
    restore(bucket, "overtaken-restored", "--verify")
    expect_equal(sluice("query", "--dir", path("overtaken-restored"), "--count"), "200\n", "the restored events")
    restore(bucket, "overtaken-early", "--at", str(int(packs[0].name.split("-")[1])))
    expect_equal(sluice("query", "--dir", path("overtaken-early"), "--count"), "200\n", "the events before the gap")


def test_newest_pack_without_state():
    """its state is folded from earlier packs, although it begins inside one of their segments"""
    bucket = pathlib.Path(path("stateless-bucket"))
    cluster = Cluster("stateless", tls=False, archive__url=str(bucket), archive__pack_bytes="64KiB",
                      audit__sign_interval_s=3600, **{**EAGER, "archive__delay_s_max": 3600})
    cluster[2].configure({**cluster[2].keys, "log.segment_bytes": "1500KiB"})
    cluster.start()
    cluster.init()
    send_large(cluster.lead(cluster[1]), "large", 18)
    cluster[1].cli("config", "set", "region.wait_ms", "1234")
    freed(cluster[1], send_large(cluster[1], "large", 12) - 15)
    freed(cluster[2], send_large(cluster.lead(cluster[2]), "large", 70) - 50)
    cluster.stop()
    packs = packs_of(bucket)
    newest = next(b for a, b in zip(packs, packs[1:]) if a[0] < b[0] <= a[1] < b[1])
    for file in bucket.glob("[a-z]*/[0-9]*-*"):
        if int(file.name.split("-")[1]) > newest[1]:
            file.unlink()

    def result(name):
        said = restore(str(bucket), name, "--verify", keys=None)
        sluice("archive", "drill", str(bucket), keys=None)
        base = pathlib.Path(path(name), "log/base").read_bytes()
        return said, base, sluice("query", "--dir", str(bucket), "--count", keys=None)
    whole = result("folded-0")
    for i, pack in enumerate(reversed([p for p in packs if 1 < p[0] <= newest[0]])):  # at last, from record 1 on
        drop_state(pack[2])
        expect(result("folded-%d" % (i + 1)) == whole, "another restore without the state of", pack)


@pytest.mark.parametrize("larger", [1, 2])
def test_recent_packs_of_two_leaders(larger):
    """they meet at a seal, but the second leader's segment before it began elsewhere"""
    name = "seal%d" % larger
    bucket, restored = path(name + "-bucket"), name + "-restored"
    cluster = Cluster(name, tls=False, archive__url=bucket, **{**EAGER, "archive__local_days": 30})
    cluster[larger].configure({**cluster[larger].keys, "log.segment_bytes": "4MiB"})
    cluster.start()
    cluster.init()
    archived(cluster[1], send_large(cluster.lead(cluster[1]), "large", 25))
    archived(cluster[2], send(cluster.lead(cluster[2]), "later"))
    cluster.stop()
    restore(bucket, restored, "--verify", keys=None)
    expect_equal(int(sluice("query", "--dir", path(restored), "--count", keys=None)), 25 * LARGE + 200, "events")


def test_no_state_left():
    """the leader says so if retention has removed the last pack with a state"""
    bucket = pathlib.Path(path("no-state-bucket"))
    node = Node("no-state", **EAGER, archive__url=str(bucket))
    with node:
        freed(node, send(node, "first"))
        freed(node, second := send(node, "second"))
    node.configure({**node.keys, "archive.delay_s_max": 3600, "log.segment_age_s_max": 3600, "log.scrub_pause_s": 1})
    with node:
        node.insist("log", "prune", "--before", str(second), "--yes")
        wait_until(lambda: all(p[1] >= second for p in packs_of(bucket)), "the first packs are removed")
        archived(node, state(node).first_local_index - 1)
    for pack in packs_of(bucket):
        drop_state(pack[2])
    refused(str(bucket), "lacks the state", keys=None)
    with node:
        problem(node, "lack a state")


def test_stale_note():
    """the note of a prune that the log does not have, as after a failover that took it back, hides no loss"""
    bucket = pathlib.Path(path("stale-bucket"))
    node = Node("stale", **EAGER, archive__url=str(bucket))
    with node:
        freed(node, send(node, "first"))
    (bucket / "first.json").write_text('{"first": 1000}')
    with node:
        freed(node, send(node, "second"))
    for file in bucket.glob("*/%020d-*" % 1):
        file.unlink()
    incomplete("beginning", "query", "--dir", str(bucket))


def test_incomplete_backups():
    """readers give what is left of a backup, but do not succeed"""
    with Node("whole", log__segment_bytes="1MiB", dedupe__memory_bytes_max="16MiB") as node:
        for n in range(450):
            stored(node.port, [trade("feed", b"%d" % n)])
        sluice("backup", path("whole-backup"), "--socket", node.socket, keys=None)

    def copy(name):
        shutil.copytree(path("whole-backup"), path(name))
        return sorted(pathlib.Path(path(name), "log").glob("0*.seg"))

    copy("no-beginning")[0].unlink()
    copy("no-middle")[1].unlink()
    for words in ("query",), ("replay", "--target", path("middle.json"), "--speed", "max"):
        incomplete("damaged", *words, "--dir", path("no-middle"))
    copy("no-end")[-1].unlink()
    with copy("rotten-end")[-1].open("r+b") as segment:
        segment.seek(2 * 4096 + 150)
        segment.write(b"rotten")
    copy("not-done")
    pathlib.Path(path("not-done"), "unfinished").touch()
    for name, reason in (("no-beginning", "beginning"), ("no-end", "end"), ("rotten-end", "end"),
                         ("not-done", "unfinished")):
        no_reader_succeeds(reason, path(name))
        expect(incomplete(reason, "query", "--dir", path(name))[1], "the events that are left of", name)
        incomplete(reason if name.startswith("no-") else "damaged", "restore", "--from", path(name),
                   "--to", path(name + "-restored"), codes=(1, 4))
    expect_equal(sluice("query", "--dir", path("whole-backup"), "--count"), "450\n", "the whole backup")


def test_abandoned_end():
    """packs that a failover has cut are never read as the log, and the advice restores what lies before them"""
    bucket, packs = as_directory("abandoned")
    for pack in pathlib.Path(bucket, "packs").iterdir():
        if pack.name >= packs[2].name[:20]:
            pathlib.Path(bucket, "catalog", pack.stem + ".cut").write_text("cut")
    incomplete("abandoned", "restore", "--from", bucket, "--to", path("refused"))
    incomplete("abandoned", "restore", "--from", bucket, "--to", path("refused"), "--at", str(indexes[2]))
    restore(bucket, "kept", *no_reader_succeeds("abandoned", bucket).split("`")[1].split()[2:])
    expect_equal(sluice("query", "--dir", path("kept"), "--count"), "400\n", "the events before them")


def test_slow_verification():
    """nodes that cannot verify the copied history take its stubs as soon as the restored node has verified it"""
    def hold(method, name):
        if method == "PUT" and "/catalog/%020d-" % 1 in name:
            held.append(len(store.requests))
            released.wait(120)

    held, released = [], threading.Event()
    with Node("noisy", **EAGER, archive__url=path("noisy-old")) as old:
        for _ in range(3):
            freed(old, max(stored(old.port, [trade("noise", os.urandom(60), i) for _ in range(200)]).index
                           for i in range(8)))
        freed(old, send(old, "last"))
    with S3Server() as store:
        store.fault_for = hold
        cluster = Cluster("slow", tls=False, archive__pack_bytes="64KiB",
                          **in_store(store.endpoint, REGION, KEY, SECRET, "s3://ticks/new"))
        restore(path("noisy-old"), cluster[1].data)
        cluster.start()
        cluster[1].insist("cluster", "init", "--from", cluster[1].data, *(node.place for node in cluster))
        # A node that has borrowed the old stubs by now verifies the pack itself. It is held too, and lists no more.
        wait_until(lambda: len(held) > 1 or held and sum(
            "prefix=new%2Fpacks" in name and "token" not in name for _, name in store.requests[held[0]:]) >= 6,
            "the others have seen the pack")
        released.set()
        for node in cluster:
            wait_until(lambda: node.cli("query", "--count", code=None).stdout == b"5000\n", "the node has the history")
            wait_until(lambda: not state(node).problem, "the status has no problem")
        cluster.stop()


def test_other_histories():
    """a pack that a failover has cut is left out"""
    def rename(pack, first, last, time):
        return "%020d-%020d-%s-%s" % (first, last, time, pack.name.split("-", 3)[3])

    bucket, packs = as_directory("cut")
    end = restore(bucket, "uncut")
    for first, last in (2, 3), (3, end["lastIndex"] + 4), (end["lastIndex"] + 5, end["lastIndex"] + 9):
        cut = pathlib.Path(bucket, "packs", rename(packs[2], first, last, "20200101T000000Z"))
        shutil.copy(packs[2], cut)
        for mark in ".json", ".cut":
            pathlib.Path(bucket, "catalog", cut.stem + mark).write_text("{}")
    expect_equal(restore(bucket, "without-cut")["digest"], end["digest"], "the digest")


def test_frozen():
    """a frozen pack names the command that thaws it"""
    version = next(iter(s3.newest("old/packs/").values()))
    version.thaw = "frozen"
    try:
        refused("s3://ticks/old", "aws s3api restore-object", code=4)
    finally:
        version.thaw = ""


def test_encrypted_backups():
    """they have no plain text, need no bucket, and need both keys after a rotation"""
    with without_store():
        for name in "backup", "late":
            expect_secret(path(name))
            expect_equal(sluice("query", "--dir", path(name), "--json"), lines, "the events")
            sluice("log", "verify", path(name))
            done = restore(path(name), "from-" + name, "--at", str(digests[2][0]), "--verify")
            expect_equal(done["digest"], digests[2][1], "the digest")
    expect("base" in os.listdir(path("local/log")), "a backup without the archived records has a base")
    expect_secret(path("local"))
    expect(restore(path("local"), "from-local")["firstIndex"] > indexes[2], "it begins after them")
    Node("on-local", encryption__keys_file=path("keys"), data__dir=path("from-local")).__enter__().stop()

    pathlib.Path(path("second")).write_text(pathlib.Path(path("keys")).read_text().splitlines()[1])
    os.chmod(path("second"), 0o600)
    for place in "s3://ticks/old", path("backup"):
        expect_equal(keys_of(place, keys="second"), {"one": False, "two": True}, "the keys of " + place)
    expect_equal(keys_of(path("late"), keys=None), {"two": False}, "the keys of a new backup")
    sluice("log", "verify", path("late"), keys=None, SLUICE_KEYS_COMMAND="cat " + path("second"))
    refused(path("backup"), "the key 'one'", code=4, keys="second")
    for args in ("query", "--dir"), ("log", "verify"):
        expect("$SLUICE_KEYS_FILE" in sluice(*args, path("local"), code=4, keys=None), "the advice")


def test_backup_stays_as_it_began():
    """keys neither encrypt an old backup, nor can an encrypted one go on without them; runs are incremental"""
    with Node("plain", log__segment_bytes="1MiB", dedupe__memory_bytes_max="16MiB") as node:
        def backup(name, **more):
            return sluice("backup", path(name), "--socket", node.socket, "--json", **more)

        backup("clear", keys=None)
        for n in range(3):
            stored(node.port, [trade("a-source", b"%d-%d" % (n, i), i, padding=1000) for i in range(20)])
            for i in range(100):
                index = send(node, "%d-%d-source" % (n, i), 1)
            done = json.loads(backup("sealed"))
        expect(done["copiedFrom"] > 1 and done["lastIndex"] >= index, "the last run is incremental:", done)
        expect_secret(path("sealed"))
        expect("$SLUICE_KEYS_FILE" in backup("sealed", keys=None, code=4), "the advice")
        backup("clear")
        expect_equal(*(sluice("query", "--dir", path(name), "--json") for name in ("sealed", "clear")), "the events")
        expect(not os.path.exists(path("clear/encrypted")), "it stays as it was")
