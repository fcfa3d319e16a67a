"""test_lost_pack.py - one bad object in the bucket costs only its own events, and an operator can accept their loss."""
import collections
import json
import os
import pathlib
import re
import shutil
import time

import pytest

import parquet_reader
import table_rig
from archive_rig import (EAGER, LARGE, archived, clone, consumed, expect_events, freed, in_store, packs_of, problem,
                         send, send_large, state, well)
from kept_node import read_to_end, subscribed
from rule_rig import put, reaches
from s3_server import KEY, REGION, SECRET, S3Server
from sluice_cluster import Cluster
from sluice_node import WORK, Node, expect, expect_equal, places, stored, stored_again, trade, wait_until, wire
from target_servers import Webhook

N = 50
BEGUN_NS = time.time_ns() - 600 * 10**9
# The times of the three sources overlap, so no time tells their packs apart.
EVENTS = {source: [trade(source, b"%d" % i, i, when=BEGUN_NS + i * 10**8) for i in range(N)]
          for source in ("before", "lost", "after")}


@pytest.fixture
def s3():
    with S3Server() as server:
        yield server


def fill(node, wait=freed):
    """Each source gets a pack of its own. Returns their records."""
    node.set("skew.past_ms", "3600000")
    records = {}
    for source, events in EVENTS.items():
        records[source] = stored(node.port, events).index
        wait(node, records[source])
    return records


def has_record(name, index):
    first, last = map(int, os.path.basename(name).split("-")[:2])
    return first <= index <= last


def files_of(bucket, index):
    """The pack comes first."""
    return [p for folder in ("packs", "catalog") for p in bucket.glob(folder + "/0*") if has_record(p.name, index)]


def last_copy(bucket, index):
    """Returns the pack with that record. A stop may have come before the removal of the recent packs that it has
    replaced, so they are removed here."""
    pack, = (path for first, last, path in packs_of(bucket) if first <= index <= last and ".recent" not in path.name)
    for path in bucket.glob("*/0*.recent.*"):
        if has_record(pack.name, int(path.name[:20])):
            path.unlink()
    return pack


def lose(bucket, index):
    """The leader must be stopped: a job may have read the pack into its cache, from which it would be replaced."""
    last_copy(bucket, index)
    for path in files_of(bucket, index):
        path.unlink()


def damage(pack):
    with pack.open("r+b") as f:
        f.write(b"x" * 100)


def accept(node, index, *more, code=0):
    return node.cli("archive", "accept-loss", str(index), *more, code=code)


def sources(done):
    return dict(collections.Counter(json.loads(line).get("source") for line in done.stdout.splitlines()))


def how(node, source):
    """Sends its events again."""
    return {verdict for _, _, verdict in places(stored_again(node.port, EVENTS[source]), N)}


def the_hole(node):
    """A step that had failed for the lost pack is a problem until it is repeated."""
    wait_until(lambda: state(node).lost_events == N, "the status has the hole")
    well(node)
    hole, = node.json("archive", "status")["bucket"]["lost"]
    return hole


def expect_hole(node, records):
    hole = the_hole(node)
    expect(records["before"] < hole["firstIndex"] <= records["lost"] <= hole["lastIndex"] < records["after"], hole)
    return hole


@pytest.fixture(scope="module")
def holed():
    """A stopped node that has accepted the loss of the source `lost`, its bucket, and the records."""
    bucket = pathlib.Path(WORK, "holed-bucket")
    node = Node("holed", **EAGER, archive__url=str(bucket), table__url=os.path.join(WORK, "holed-table"),
                table__delay_s_max=1, audit__sign_interval_s=1)
    with node:
        records = fill(node)
        node.cli("table", "status", "--wait")
    lose(bucket, records["lost"])
    with node:
        problem(node, "no good pack")
        accept(node, records["lost"], "--yes")
    return node, bucket, records


def twin(holed, name, copies=True):
    """With a bucket and a table of its own."""
    node, other = holed[0], Node(name)
    other.configure({**node.keys, **other.keys, "archive.url": os.path.join(WORK, name + "-bucket"),
                     "table.url": os.path.join(WORK, name + "-table")})
    if copies:
        shutil.copytree(node.data, other.data, dirs_exist_ok=True)
    return other


def test_refusals(s3):
    """nothing is given up while a copy may be left, or without a yes"""
    with Node("refusing", **in_store(s3.endpoint, REGION, KEY, SECRET, "s3://ticks/log")) as node:
        index = fill(node)["lost"]
        name, pack = next((k, v) for k, v in s3.newest("log/packs/").items() if has_record(k, index))

        def refuses(words):
            said = accept(node, index, "--yes", code=4).stderr.decode()
            expect(words in said, said)
        refuses("can be read")
        expect(b"no stub" in accept(node, 10**6, "--yes", code=1).stderr, "a record that is not archived")
        s3.fail("GET", os.path.basename(name), "garble")
        refuses("can be read")
        good, pack.data = pack.data, pack.data[:-200] + bytes(200)  # the stub has these bytes, too
        refuses("can be read")
        pack.data, pack.thaw = good, "frozen"
        refuses("is frozen")
        pack.thaw = "thawed"
        node.stop()
        # It has only a part of the records, or the leader would repair the pack from it.
        recent = re.sub(r"-\d{20}-", "-%020d-" % index, name.replace("-n1-c0", "-n2-c0.recent"))
        s3.add(recent, pack.data, {})
        s3.add(recent.replace(".pack", ".gone").replace("packs/", "catalog/"), b"{}", {})
        del s3.objects[name]
        node.configure({**node.keys, "archive.remove_after_s": 3600})
        node.start()
        problem(node, "no good pack")
        refuses("a restore would bring back")
        del s3.objects[recent]
        said = json.loads(accept(node, index, "--dry-run", "--json").stdout)
        expect_equal((said["accepted"], said["events"]), (False, N), "the dry run")
        expect(b"with %d events, taken from 20" % N in accept(node, index, code=2).stderr, "the question")
        expect_equal(s3.newest(".lost"), {}, "marks")
        accept(node, index, "--yes")
        expect_equal(state(node).missing_index, 0, "the gap")
        trail = json.loads(node.cli("audit", "list", "--action", "archive accept-loss", "--json", code=None).stdout)
        expect_equal([(e["detail"], e["result"]) for e in trail["entries"]], [(str(index), "ok")], "the trail")


def test_readers(holed):
    """each reader is told of the hole, and gets what lies behind it"""
    node, bucket, records = holed
    hook = Webhook()
    with node:
        hole = expect_hole(node, records)
        told = b"records %d to %d are lost" % (hole["firstIndex"], hole["lastIndex"])
        expect(b"records %d to" % hole["firstIndex"] in node.cli("archive", "status").stdout, "the text")
        expect_equal([p["events"] for p in node.json("archive", "list") if p["state"] == "lost"], [N], "the list")
        node.cli("archive", "verify")
        for where, code in ([], 4), (["--dir", node.data], 1), (["--dir", str(bucket)], 1):
            done = node.cli("query", "--json", *where, code=code)
            expect_equal({k: n for k, n in sources(done).items() if k}, {"before": N, "after": N}, "what is left")
            expect(told in done.stderr, done.stderr)
        bars = ["--bars", "1m", "--symbol", "SYM7", *("--source=" + source for source in EVENTS)]
        for question in ["--count"], ["--group-by", "symbol"], bars, ["--latest"]:
            expect(told in node.cli("query", *question, code=4).stderr, question)
        expect_equal(node.cli("query", "--count", "--source", "after").stdout, b"%d\n" % N, "beside the hole")
        for command in (["tail", "--no-follow", "--json"], ["query", "--order", "log", "--json"],
                        ["replay", "--target", "stdout"]):
            done = node.cli(*command, *(["--from", "1"] if "tail" in command else []), code=None)
            expect(done.returncode != 0 and told in done.stderr, command, done.stderr)
            expect_equal(sources(done), {"before": N}, "in front of the hole")
            after = re.search(rb"continue after ([\d-]+)", done.stderr)[1].decode()
            expect_equal(sources(node.cli(*command, "--after", after)), {"after": N}, "behind the hole")
        with subscribed(node, from_first=True, to_now=True) as s:
            while not (frame := s.next()).HasField("error"):
                expect_equal({e.source for e in frame.events.events} - {"before"}, set(), "other sources")
        expect_equal((frame.error.code, frame.error.position), (wire.ERROR_LOG_BEGINS_LATER, after), "the error")
        with subscribed(node, after=after, to_now=True) as s:
            expect_equal([e.source for e in read_to_end(s)], ["after"] * N, "the subscription")
        put(node, "behind", "after", {"webhook": hook.url}, "--from", "first")
        reaches(node, "behind", delivered=N)
        node.heard("the rule behind misses records %d to %d" % (hole["firstIndex"], hole["lastIndex"]))
        node.cli("rule", "delete", "behind")


def test_move_and_table(holed):
    """the hole moves along, a new table passes it, and retention ends it"""
    records = holed[2]
    with twin(holed, "moved") as node:
        hole = expect_hole(node, records)
        said = json.loads(node.cli("archive", "drill", node.keys["archive.url"], "--json").stdout)
        expect_equal(said["lost"], [hole], "the drill")
        expect_equal(node.json("table", "status", "--wait")["rows"], 2 * N, "rows")
        node.cli("table", "verify")
        node.cli("log", "prune", "--before", str(hole["lastIndex"] + 1), "--yes")
        wait_until(lambda: not files_of(pathlib.Path(node.keys["archive.url"]), records["lost"]), "the mark goes")
        expect_equal(node.cli("query", "--count").stdout, b"%d\n" % N, "events")


def expect_rows(node, wanted):
    location = node.json("table", "status", "--wait")["location"]
    rows = [(r["source"], r["id"]) for found in table_rig.files(location).values() for r in found]
    expect_equal(sorted(rows), sorted((source, str(i)) for source in wanted for i in range(N)), "the table's rows")
    node.cli("table", "verify")


@pytest.mark.parametrize("case", ["files", "one-file", "last", "stopped"])
def test_table_drops_the_rows(case):
    """the table has an event once that is sent again, and the rows of the lost pack are kept beside it"""
    bucket, lake = pathlib.Path(WORK, case + "-bucket"), pathlib.Path(WORK, case + "-table")
    node = Node("drops-" + case, **EAGER, archive__url=str(bucket))
    plain = node.keys
    with_table = {**plain, "table.url": str(lake), "table.delay_s_max": 1, "table.compact_after_s": 1}
    written = ["before", "lost"] if case == "last" else list(EVENTS)
    records = {}
    node.configure(plain if case == "one-file" else with_table)
    with node:
        node.set("skew.past_ms", "3600000")
        for source in written:
            records[source] = stored(node.port, EVENTS[source]).index
            if case != "one-file":
                expect_rows(node, records)
            freed(node, records[source])
    node.configure(with_table)
    with node:
        expect_rows(node, written)
    lose(bucket, records["lost"])
    if case == "stopped":  # the loss is older than this writer
        node.configure(plain)
        with node:
            accept(node, records["lost"], "--yes")
        node.configure(with_table)
    with node:
        if case != "stopped":
            accept(node, records["lost"], "--yes")
        expect_rows(node, set(written) - {"lost"})
        kept = sorted(lake.glob("events/lost/*"))
        ids = [r["id"] for path in kept for r in parquet_reader.read(path.read_bytes()).rows() if r["source"] == "lost"]
        expect_equal(sorted(map(int, ids)), list(range(N)), "the rows that are kept")
        expect_equal(how(node, "lost"), {"new"}, "sent again")
        expect_rows(node, written)
        node.cli("table", "rebuild")
        expect_rows(node, written)
        expect_equal(sorted(lake.glob("events/lost/*")), kept, "the copies after a rebuild")


@pytest.mark.parametrize("harm", ["garbled", "vanished"])
def test_rebuild_keeps_the_rows(harm):
    """a table without its metadata may have the last copy of the events, also if its rebuild has begun before"""
    bucket, lake = pathlib.Path(WORK, harm + "-bucket"), pathlib.Path(WORK, harm + "-table")
    with Node("keeps-" + harm, **EAGER, archive__url=str(bucket), table__url=str(lake), table__delay_s_max=1) as node:
        records = fill(node)
        expect_rows(node, EVENTS)
    lose(bucket, records["lost"])
    for path in lake.glob("events/metadata/*"):
        if harm == "vanished":
            path.unlink()
        elif path.suffix == ".avro":
            path.write_bytes(b"garbled")
    with node:
        expect(b"has not finished" in node.cli("table", "rebuild", code=1).stderr, "the pack stops the rebuild")
        accept(node, records["lost"], "--yes")
        expect_rows(node, set(EVENTS) - {"lost"})
    kept = [r for path in lake.glob("events/lost/*") for r in parquet_reader.read(path.read_bytes()).rows()]
    expect_equal({int(r["id"]) for r in kept if r["source"] == "lost"}, set(range(N)), "the rows that are kept")


def test_restore(holed):
    """it goes past the hole and says so, and the new cluster takes those events again"""
    _, bucket, records = holed
    node = twin(holed, "restored", copies=False)
    restore = "restore", "--from", str(bucket), "--to"
    said = json.loads(node.cli(*restore, node.data, "--verify", "--json", code=1).stdout)
    expect_equal((said["complete"], said["reason"], said["lost"][0]["events"]), (False, "lost", N), "the answer")
    expect(b"everything" not in node.cli(*restore, WORK + "/again", code=1).stdout, "it claims to be complete")
    node.cli(*restore, WORK + "/earlier", "--at", str(records["before"]))
    expect(b"lost" in node.cli(*restore, WORK + "/within", "--at", str(records["lost"]), code=4).stderr, "within")
    with node:
        expect_hole(node, records)
        expect_equal([how(node, s) for s in EVENTS], [{"duplicate"}, {"new"}, {"duplicate"}], "sent again")
        expect_equal(sources(node.cli("query", "--json", code=4)), dict.fromkeys(EVENTS, N), "events")


def test_backup_with_the_lost_records():
    """it is not continued, since it would get events twice, and it stays whole"""
    bucket, backup = pathlib.Path(WORK, "kept-bucket"), WORK + "/kept-backup"
    with Node("kept", **EAGER, archive__url=str(bucket)) as node:
        records = fill(node)
        node.cli("backup", backup)
    lose(bucket, records["lost"])
    with node:
        problem(node, "no good pack")
        accept(node, records["lost"], "--yes")
        expect_equal(how(node, "lost"), {"new"}, "sent again")
        expect(b"twice" in node.cli("backup", backup, code=4).stderr, "the reason")
        hole = the_hole(node)
        node.cli("log", "prune", "--before", str(hole["lastIndex"] + 1), "--yes")
        wait_until(lambda: not files_of(bucket, records["lost"]), "the mark goes")
        expect(b"twice" in node.cli("backup", backup, code=4).stderr, "the reason, after retention")
    node.cli("restore", "--from", backup, "--to", WORK + "/once")
    expect_equal(sources(node.cli("query", "--dir", WORK + "/once", "--json")), dict.fromkeys(EVENTS, N), "events")


def test_backup_after_a_failed_acceptance(s3):
    """a command that cannot write the mark gives up nothing, so the backup goes on"""
    backup = WORK + "/failed-backup"
    with Node("failed", **in_store(s3.endpoint, REGION, KEY, SECRET, "s3://ticks/log")) as node:
        index = fill(node)["lost"]
        node.cli("backup", backup, "--config", node.config)
    name, = (k for k in s3.newest("log/packs/") if has_record(k, index))
    versions = s3.objects.pop(name)
    s3.fail("PUT", ".lost", *[500] * 100)
    with node:
        problem(node, "no good pack")
        expect(b".lost" in accept(node, index, "--yes", code=4).stderr, "the mark fails")
    s3.objects[name] = versions
    with node:
        last = send(node, "later")
        expect(node.json("backup", backup, "--config", node.config)["lastIndex"] >= last, "it has the new events")
        expect_events(node, "lost", N)


def test_mark_without_the_entry():
    """a node that has stopped after it wrote the mark records the loss by itself"""
    bucket, data = pathlib.Path(WORK, "marked-bucket"), WORK + "/marked-before"
    with Node("marked", **EAGER, archive__url=str(bucket)) as node:
        records = fill(node)
    lose(bucket, records["lost"])
    clone(node.data, data)
    before = shutil.copytree(bucket, WORK + "/marked-bucket-before")
    with node:
        problem(node, "no good pack")
        accept(node, records["lost"], "--yes")
    for path in files_of(bucket, records["lost"]):
        shutil.copy(path, before + "/catalog")
    for path, old in (bucket, before), (node.data, data):
        shutil.rmtree(path)
        os.rename(old, path)
    with node:
        hole = expect_hole(node, records)
        wait_until(lambda: b"incomplete" in node.cli("query", "--count", code=None).stderr, "the stub has the mark")
        expect_equal(node.status().lost_index, hole["lastIndex"], "the log's entry")


def test_backup_begins_behind_the_hole():
    """it is continued, although its base is the last of the lost records"""
    bucket, backup = pathlib.Path(WORK, "behind-bucket"), WORK + "/behind-backup"
    with Node("behind", **EAGER, archive__url=str(bucket)) as node:
        records = fill(node)
    lose(bucket, records["after"])
    node.configure({**node.keys, "archive.delay_s_max": 3600})
    with node:
        problem(node, "no good pack")
        accept(node, records["after"], "--yes")
        hole = the_hole(node)
        for _ in range(2):
            expect_equal(node.json("backup", backup, "--skip-archived")["firstIndex"], hole["lastIndex"] + 1, "begins")


def test_stub_without_the_mark():
    """a crash may leave the old stub beside the one that tells of the loss, and the next start removes it"""
    bucket = pathlib.Path(WORK, "crash-bucket")
    with Node("crash", **EAGER, archive__url=str(bucket)) as node:
        records = fill(node)
    lose(bucket, records["lost"])
    old, = (p for p in pathlib.Path(node.data).glob("log/*.stub") if int(p.name.split("-")[0], 16) <= records["lost"]
            <= int(p.name.split("-")[1], 16))
    content = old.read_bytes()
    with node:
        problem(node, "no good pack")
        accept(node, records["lost"], "--yes")
    expect(not old.exists(), "the old stub is replaced")
    old.write_bytes(content)
    with node:
        wait_until(lambda: not old.exists(), "the old stub is removed")
        expect(b"incomplete" in node.cli("query", "--count", code=4).stderr, "the count")


def test_hole_at_the_end(holed):
    """a bucket whose last pack is lost restores what lies before it, and no reader calls that complete"""
    node, records = holed[0], holed[2]
    bucket = pathlib.Path(shutil.copytree(holed[1], WORK + "/short-bucket"))
    for path in bucket.glob("[a-z]*/0*-0*"):
        if int(path.name.split("-")[0]) > records["lost"]:
            path.unlink()
    said = node.json("restore", "--from", str(bucket), "--to", WORK + "/short", code=1)
    expect_equal((said["lastIndex"] + 1, said["reason"]), (said["lost"][0]["firstIndex"], "lost"), "the answer")
    expect_equal(node.cli("query", "--dir", str(bucket), "--count", code=1).stdout, b"%d\n" % N, "events")


def test_pack_in_the_cache():
    """a node that still has the pack in its cache uploads it, and gives nothing up"""
    bucket = pathlib.Path(WORK, "cached-bucket")
    with Node("cached", **EAGER, archive__url=str(bucket)) as node:
        index = fill(node)["lost"]
    with node:
        well(node)
        expect_events(node, "lost", N)
        pack, entry = files_of(bucket, index)
        pack.unlink()
        said = accept(node, index, "--yes", code=4).stderr
        # The archiver may be faster, and upload it from the same cache.
        expect(re.search(rb"in its cache|-c1.pack (has records of that pack|can be read)", said), said)
        wait_until(lambda: not entry.exists(), "the pack is replaced")
    with node:
        expect_events(node, "lost", N)


def test_good_pack_beside_the_mark():
    """a repair that ends after the loss was accepted counts for no reader, and is removed"""
    bucket = pathlib.Path(WORK, "late-bucket")
    with Node("late", **EAGER, archive__url=str(bucket)) as node:
        records = fill(node)
    late = {p.with_name(p.name.replace("-c0", "-c1")): p.read_bytes() for p in files_of(bucket, records["lost"])}
    lose(bucket, records["lost"])
    with node:
        accept(node, records["lost"], "--yes")
        freed(node, stored(node.port, EVENTS["lost"]).index)
    for path, content in late.items():
        path.write_bytes(content)
    tail, = bucket.glob("catalog/*.tail")
    expect_equal(sources(node.cli("query", "--dir", str(bucket), "--json", code=1))["lost"], N, "events")
    tail.unlink()
    expect(tail.name.encode() in node.cli("query", "--dir", str(bucket), "--json", code=1).stderr, "without the tail")
    with node:
        wait_until(lambda: not any(path.exists() for path in late), "the late pack is removed")
        expect_hole(node, records)
        expect_equal(sources(node.cli("query", "--json", code=4)), dict.fromkeys(EVENTS, N), "events")


def fill_with_recent(name):
    """A stopped node and its bucket, in which the pack of `b` has replaced recent ones that await their removal."""
    bucket = pathlib.Path(WORK, name + "-bucket")
    records = {}
    with Node(name, **{**EAGER, "archive__remove_after_s": 3600}, archive__url=str(bucket)) as node:
        for source in "abcde":
            if source == "b":
                node.set("retention.days", "77")
                wait_until(lambda: any(int(p.name.split("-")[0]) > records["a"]
                                       for p in bucket.glob("catalog/*.recent.json")), "a recent pack")
            records[source] = send(node, source)
            freed(node, records[source])
    joined, = (p for p in bucket.glob("packs/*-c0.pack") if has_record(p.name, records["b"]))
    expect(any(has_record(p.name, records["b"]) for p in bucket.glob("catalog/*.recent.gone")), "it has replaced one")
    return node, bucket, records, joined


@pytest.mark.parametrize("harm", ["missing", "damaged"])
def test_joined_again(harm):
    """a bad pack is made again from the recent ones that it has replaced"""
    node, bucket, records, joined = fill_with_recent("rejoined-" + harm)
    content = joined.read_bytes()
    joined.unlink()
    if harm == "damaged":
        joined.write_bytes(b"x" * 100 + content[100:])
    with node:
        wait_until(lambda: state(node).is_listed, "the list")
        node.cli("archive", "verify", code=None)
        wait_until((bucket / "catalog" / joined.with_suffix(".gone").name).exists, "the pack is replaced")
        well(node)
        expect_events(node, "b")
        node.cli("archive", "drill")


def test_recent_packs_with_a_part():
    """the refusal names a way to read what the recent packs have, after which the loss can be accepted"""
    node, bucket, records, joined = fill_with_recent("part")
    joined.unlink()
    *others, recent = sorted(p for p in bucket.glob("packs/*.recent.pack") if has_record(joined.name, int(p.name[:20])))
    for path in others:
        path.unlink()
    with node:
        problem(node, "no good pack")
        expect(b"move those to DIR/packs" in accept(node, records["b"], "--yes", code=4).stderr, "the way out")
        os.makedirs(WORK + "/aside/packs")
        shutil.move(recent, WORK + "/aside/packs")
        expect_equal(sources(node.cli("query", "--dir", WORK + "/aside", "--json")), {"b": 200}, "events")
        accept(node, records["b"], "--yes")
        well(node)


def test_hole_after_recent_packs():
    """a restore takes recent packs for a missing one, goes past a later hole, and keeps their records itself"""
    node, bucket, records, joined = fill_with_recent("both")
    lose(bucket, records["d"])
    with node:
        accept(node, records["d"], "--yes")
    for path in joined, *bucket.glob("catalog/*.recent.gone"):
        path.unlink()
    left = dict.fromkeys("abce", 200)
    done = node.cli("query", "--dir", str(bucket), "--json", code=1)
    expect_equal({k: n for k, n in sources(done).items() if k}, left, "the bucket's events")
    node.cli("archive", "drill", str(bucket))
    restored = Node("both-restored", **EAGER, archive__url=WORK + "/both-new")
    expect_equal(node.json("restore", "--from", str(bucket), "--to", restored.data, code=1)["reason"], "lost", "reason")
    for path in bucket.glob("packs/*.recent.pack"):
        path.unlink()
    with restored:
        wait_until(lambda: state(restored).lost_events == 200, "the hole has moved")
        well(restored)
        expect_equal(sources(restored.cli("query", "--json", code=4)), left, "the restored events")


def flipped(content):
    return content[:40] + bytes([content[40] ^ 0x55]) + content[41:]


def test_damaged_tail_or_mark(holed):
    """a restore names the file, and both `archive verify` and the regular check write it again"""
    node, bucket, _ = holed
    (tail,), (mark,) = bucket.glob("catalog/*.tail"), bucket.glob("catalog/*.lost")
    good = {path: path.read_bytes() for path in (tail, mark)}
    harms = [(tail, flipped(good[tail])), (tail, b""), (tail, good[tail][10:]), (tail, good[tail][:-1]), (mark, b""),
             (mark, b'{"bytes": %d}' % (json.loads(good[mark])["bytes"] + 1))]
    for i, (path, content) in enumerate(harms):
        path.write_bytes(content)
        said = node.cli("restore", "--from", str(bucket), "--to", WORK + "/blocked%d" % i, code=1).stderr
        expect(tail.name.encode() + b" is damaged" in said, i, said)
        path.write_bytes(good[path])
    with node:
        well(node)
        for path, content in harms:
            path.write_bytes(content)
            node.cli("archive", "verify")
            expect(path.read_bytes() == good[path], path, len(content))
    keys = node.keys
    node.configure({**keys, "log.scrub_pause_s": 1})
    with node:
        well(node)
        tail.write_bytes(flipped(good[tail]))
        wait_until(lambda: tail.read_bytes() == good[tail], "the regular check mends it")
    node.configure(keys)


def test_damaged_tail_of_a_frozen_pack(s3):
    """it is written again, and the pack is not taken for a damaged one"""
    with Node("cold", **in_store(s3.endpoint, REGION, KEY, SECRET, "s3://ticks/cold"),
              archive__cold__class="GLACIER") as node:
        index = send(node, "one")
        freed(node, index)
        pack, = (v for k, v in s3.newest("cold/packs/").items() if has_record(k, index))
        name, = (k for k in s3.newest(".tail") if has_record(k, index))
        good = s3.objects[name][-1].data
        for pack.thaw in pack.thaw, "frozen":
            s3.objects[name][-1].data = good[:-1]
            node.cli("archive", "verify", str(index), code=int(pack.thaw == "frozen"))
            expect(s3.objects[name][-1].data == good, "the tail", pack.thaw)
        expect_equal(s3.newest(".bad"), {}, "marks")


def fill_unread(cluster):
    """For nodes that must keep their memory, and have no pack in their cache. They can write no stub, and so free no
    record, until their jobs have read the log."""
    def steps(node):
        return sum(int(j["steps"]) for j in node.json("status", code=None)["jobs"]
                   if j["name"] == "latest" and j["state"] == "resting")

    def recorded(_, index):
        wait_until(lambda: all(state(node).archived_index >= index for node in cluster), "the pack is recorded")
    cluster.healthy()
    blockers = [pathlib.Path(node.data, "log/stub.tmp") for node in cluster]
    for path in blockers:
        path.mkdir()
    records = fill(cluster.leader(), recorded)
    before = [wait_until(lambda: steps(node), "the job rests") for node in cluster]
    cluster.leader().set("gaps.wait_ms", "501")  # wakes it
    for node, n, path in zip(cluster, before, blockers):
        wait_until(lambda: steps(node) > n, "the last trades are saved")
        consumed(node, state(node).archived_index)
        path.rmdir()
    for node in cluster:
        freed(node, records["after"])
        well(node)
    return records


def test_sent_again():
    """no node's memory makes a lost event a duplicate, and no later leader stores it a second time"""
    bucket = pathlib.Path(WORK, "again-bucket")
    cluster = Cluster("again", tls=False, archive__url=str(bucket), **EAGER)
    cluster.start()
    cluster.init()
    records = fill_unread(cluster)
    first = cluster.leader()
    second, third = (node for node in cluster if node is not first)
    wait_until(lambda: not third.json("archive", "list", str(records["lost"]))[0]["onNode"], "its archiver knows")
    third.cli("archive", "fetch", str(records["lost"]))
    damage(last_copy(bucket, records["lost"]))
    expect(b"node %d still has" % third.number in accept(second, records["lost"], "--yes", code=4).stderr, "fetched")
    third.stop()
    expect(b"does not say" in accept(second, records["lost"], "--yes", code=4).stderr, "a member is down")
    for stub in pathlib.Path(third.data).glob("log/*.stub"):
        stub.unlink()
    third.start()
    cluster.healthy()
    expect_equal(how(first, "lost"), {"duplicate"}, "the leader remembers them")
    expect(b"may still be readable" in accept(second, records["lost"], "--yes").stderr, "the warning")
    expect_equal([how(first, s) for s in EVENTS], [{"duplicate"}, {"new"}, {"duplicate"}], "sent again")
    new = cluster.member(4)
    new.start()
    first.insist("cluster", "add", new.place)
    third.kill()
    third.start()
    for node in second, third, new, first:
        expect_hole(node, records)
        cluster.lead(node)
        expect_equal([how(node, s) for s in EVENTS], [{"duplicate"}] * 3, "sent a third time")
        expect_equal(sources(node.cli("query", "--json", "--barrier", code=4)), dict.fromkeys(EVENTS, N), "events")
    cluster.stop()


@pytest.mark.parametrize("case", ["both", "earlier", "later"])
def test_overlapping_packs(case):
    """of two packs that share records, only those are given up that no good pack has, and each is counted once"""
    bucket = pathlib.Path(WORK, case + "-overlap-bucket")
    cluster = Cluster(case + "-overlap", tls=False, archive__url=str(bucket), archive__pack_bytes="64KiB",
                      **{**EAGER, "archive__delay_s_max": 3600})
    cluster[2].configure({**cluster[2].keys, "log.segment_bytes": "1500KiB"})
    cluster.start()
    cluster.init()
    for node, records, local in (cluster[1], 30, 15), (cluster[2], 70, 50):
        cluster.lead(node)
        freed(node, send_large(node, "large", records) - local)
    packs = packs_of(bucket)
    pairs = [(a, b) for a, b in zip(packs, packs[1:])
             if a[0] < b[0] <= a[1] < b[1] and sum(p[0] <= b[1] and a[0] <= p[1] for p in packs) == 2]
    expect(pairs, "no two packs overlap", [p[:2] for p in packs])
    one, other = pairs[0]
    for node in cluster:
        freed(node, other[1])
    cluster.stop()
    bad, first, last = {"both": ([one, other], one[0], other[1]), "earlier": ([one], one[0], other[0] - 1),
                        "later": ([other], one[1] + 1, other[1])}[case]
    lost = LARGE * len({json.loads(line)["ingestionId"].split("-")[1]
                        for line in node.cli("query", "--dir", str(bucket), "--json").stdout.splitlines()}
                       & set(map(str, range(first, last + 1))))
    for _, _, path in bad:  # before the start, since a node would replace a pack that a job has read into its cache
        damage(path)
    cluster.start()
    cluster.leader()
    cluster.together()
    hole = {"firstIndex": first, "lastIndex": last, "events": lost}
    inside = one[1] if case == "both" else first
    for record, how in (first, "--dry-run"), (last, "--dry-run"), (inside, "--yes"), (last, "--yes"):
        said = json.loads(accept(node, record, how, "--json").stdout)
        expect_equal({key: said[key] for key in hole}, hole, "the answer")
    for node in cluster:
        well(node)
        expect_equal(node.json("archive", "status")["bucket"]["lost"], [hole], "the status")
        expect_equal(state(node).lost_events, lost, "lost events")
        expect_equal(node.cli("query", "--count", "--barrier", code=4).stdout, b"%d\n" % (100 * LARGE - lost), "events")
    (tail, content), *_ = ((p, p.read_bytes()) for p in sorted(bucket.glob("catalog/*.tail")))
    tail.write_bytes(flipped(content))
    node.cli("archive", "verify")
    expect(tail.read_bytes() == content, "the first tail is written again")
    cluster.stop()
    node.cli("archive", "drill", str(bucket))
    said = node.json("restore", "--from", str(bucket), "--to", WORK + "/overlap-restored-" + case, code=1)
    expect_equal((said["reason"], said["lastIndex"]), ("lost", max(p[1] for p in packs_of(bucket))), "the restore")


def test_records_in_an_open_segment():
    """the only copy lies in the segment that one member still writes, and no more events come"""
    bucket = pathlib.Path(WORK, "open-bucket")
    cluster = Cluster("open", tls=False, archive__url=str(bucket), **{**EAGER, "archive__delay_s_max": 3600})
    cluster[1].configure({**cluster[1].keys, "log.segment_bytes": "8MiB"})
    cluster.start()
    cluster.init()
    leader = cluster[2]
    cluster.lead(leader)
    send_large(leader, "large", 20)
    for node in leader, cluster[3]:
        freed(node, 10)
    cluster.stop()
    lose(bucket, 10)
    cluster.start()
    cluster.lead(leader)
    wait_until(lambda: files_of(bucket, 10), "the member uploads its records")
    wait_until(lambda: leader.cli("query", "--count", "--barrier", code=None).stdout == b"%d\n" % (20 * LARGE) and
               state(leader).missing_index == 0, "the leader reads them")
    cluster.stop()
    expect_equal(leader.cli("query", "--count", "--dir", str(bucket)).stdout, b"%d\n" % (20 * LARGE), "the bucket")


def test_move_passes_bad_packs(s3):
    """the packs between a frozen and a missing one, and those after them, reach the new bucket"""
    node = Node("passing", **in_store(s3.endpoint, REGION, KEY, SECRET, "s3://ticks/old"))
    records = []
    with node:
        for source in "abcde":
            records.append(send(node, source))
            freed(node, records[-1])
    frozen, missing = (next(k for k in s3.newest("old/packs/") if has_record(k, records[i])) for i in (1, 3))
    s3.objects[frozen][-1].thaw = "frozen"
    del s3.objects[missing]

    def copied():
        return [any(has_record(k, r) for k in s3.newest("new/packs/")) for r in records]
    node.configure({**node.keys, "archive.url": "s3://ticks/new"})
    with node:
        wait_until(lambda: copied() == [True, False, True, False, True], "the good packs are copied")
        problem(node, "no good pack")
        s3.objects[frozen][-1].thaw = "thawed"
        node.cli("archive", "fetch", str(records[1]))
        wait_until(lambda: copied() == [True, True, True, False, True], "the thawed pack is copied")
        accept(node, records[3], "--yes")
        well(node)


def test_verified_with_mistyped_key():
    """a node that is alone uploads its verified packs again once its key is corrected"""
    bucket, keys = pathlib.Path(WORK, "rekeyed-bucket"), pathlib.Path(WORK, "rekeyed-keys")
    keys.touch(0o600)
    keys.write_text("only %s\n" % ("ba" * 32))
    node = Node("rekeyed", **{**EAGER, "archive__local_days": 30, "archive__pack_bytes": "64KiB"},
                archive__url=str(bucket), encryption__keys_file=str(keys), log__pack_padded_after_s=86400)
    with node:
        for _ in range(4):
            index = stored(node.port, [trade("big", os.urandom(60), i) for i in range(300)]).index
        wait_until(lambda: any(pathlib.Path(node.data).glob("log/*.stub")), "a pack is recorded")
        archived(node, send(node, "one"))
    keys.write_text("only %s\n" % ("ab" * 32))
    node.configure({**node.keys, "log.scrub_pause_s": 1})
    with node:
        node.heard("archive_damaged")
        wait_until(lambda: node.cli("query", "--dir", str(bucket), "--config", node.config, "--count",
                                    code=None).stdout == b"1400\n", "the bucket opens with the right key")
        well(node)
        expect(state(node).archived_index >= index, "the first pack was recorded")
        expect_events(node, "one")
