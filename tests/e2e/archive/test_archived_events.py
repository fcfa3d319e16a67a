"""test_archived_events.py - queries, `get` and duplicates of events that have left the nodes, also while the bucket
gives no answer."""
import glob
import http.client
import itertools
import json
import os
import pathlib
import shutil
import time

import pytest

from archive_rig import EAGER, freed, in_store, send_large
from job_rig import hold, holdable, reached, release
from kept_node import gaps_of, read_to_end, send_numbered, subscribed
from report_rig import commit
from rule_rig import ids, put, reaches
from s3_server import KEY, REGION, SECRET, S3Server
from sluice_cluster import Cluster
from sluice_node import (WAIT_S, WORK, Node, Stream, batch_bytes, client_frame, expect, expect_equal, field, free_port,
                         number_field, only_reason, places, stored, stored_again, trade, wait_until, wire)
from target_servers import Webhook

EVENTS = 600
BEGUN_NS = time.time_ns() - 600 * 10**9
OLD = [trade("old", b"%d" % i, i, when=BEGUN_NS + i * 10**8) for i in range(EVENTS)]
TOTALS = (["--count"], ["--group-by", "symbol"], ["--group-by", "minute"], ["--bars", "1m", "--symbol", "SYM7"])
TASKS_MAX = 8  # serve/task.h


@pytest.fixture
def s3():
    with S3Server() as server:
        yield server


def settings(s3, **more):
    return {**in_store(s3.endpoint, REGION, KEY, SECRET, "s3://ticks/log"), **more}


def send(node, events):
    with Stream(node.port) as s:
        return s.batch(events)


def answers(node, questions):
    return [node.cli("query", "--source", "old", "--json", *q).stdout for q in questions]


def request(port, path):
    c = http.client.HTTPConnection("127.0.0.1", port, timeout=WAIT_S)
    c.request("GET", path)
    return c


def get(port, path):
    answer = request(port, path).getresponse()
    return answer.status, answer.headers["Content-Type"], json.loads(answer.read())


def expect_duplicates(node, first):
    r = stored_again(node.port, OLD)
    expect_equal(places(r, EVENTS), [(i, slot, "duplicate") for i, slot, _ in places(first, EVENTS)], "the places")


def test_one_node(s3):
    """all answers are as before, and a silent bucket holds up only those that need it"""
    port = free_port()
    events = ([], ["--symbol", "SYM7", "--order", "newest"], ["--order", "log"])
    node = Node("archived", http__listen="127.0.0.1:%d" % port, **settings(s3, archive__local_days=30))
    with node:
        node.set("skew.past_ms", "3600000")
        first = stored(node.port, OLD)
        place = "%d-%d-7" % (first.epoch, first.index)

        def gets():
            return ([node.cli("get", "--json", *how).stdout for how in ([place], ["7", "--source", "old"])] +
                    [get(port, "/events/" + how) for how in (place, "old/7", "old/none", "9" + place)])
        before = answers(node, TOTALS), answers(node, events), gets()
    node.configure({**node.keys, "archive.local_days": 0})
    with node:
        freed(node, first.index)
        expect_equal((answers(node, TOTALS), answers(node, events), gets()), before, "the answers")
        node.cli("get", "none", "--source", "old", code=1)
        wait_until(lambda: not glob.glob(os.path.join(node.data, "log", "*-%016x.idx" % 1)), "the index is removed")

    shutil.rmtree(os.path.join(node.data, "dedupe"))
    s3.awake.clear()
    with node:
        waiting = [request(port, "/events?source=old") for _ in range(TASKS_MAX + 1)]
        waiting.append(request(port, "/events/old/7"))
        late = trade("late", b"1", when=BEGUN_NS + 1)
        expect_equal(send(node, [late, trade("live", b"1")]).accepted, 2, "new events")
        expect_equal(get(port, "/events?source=live")[2]["events"][0]["source"], "live", "a hot query")
        expect_equal(answers(node, TOTALS), before[0], "counts and bars")
        expect_equal(only_reason(send(node, OLD)), {"OVERLOADED"}, "archived events that come again")
        s3.awake.set()
        expect_duplicates(node, first)
        expect_equal(only_reason(send(node, [trade("old", b"7", 8, when=BEGUN_NS + 7 * 10**8)])), {"ID_CONFLICT"},
                     "other contents")
        for c in waiting[:-1]:
            answer = c.getresponse()
            expect(answer.status == 503 or len(json.loads(answer.read())["events"]) == EVENTS, "all or an error")


def test_followers(s3):
    """a subscription, a rule and a redrive read events of several archived packs"""
    hook = Webhook()
    hook.answer = 400
    node = Node("followers", **settings(s3))
    with node:
        put(node, "picky", "old", {"webhook": hook.url})
        begun_ns = []
        for part in range(3):
            begun_ns.append(time.time_ns())
            last = stored(node.port, [trade("old", b"%d" % i, i) for i in range(5 * part, 5 * part + 5)]).index
            freed(node, last)
        reaches(node, "picky", deadLetters=15)
    with node:
        with subscribed(node, from_time_ns=begun_ns[1], to_now=True) as s:
            expect_equal([int(e.id) for e in read_to_end(s)], list(range(5, 15)), "a subscription from a time")
        late = Webhook()
        put(node, "late", "old", {"webhook": late.url}, "--from", "first")
        reaches(node, "late", delivered=15)
        expect_equal(sorted(ids(late.events())), list(range(15)), "the rule's events")
        hook.answer = 200
        node.insist("deadletter", "redrive", "--all")
        reaches(node, "picky", deadLetters=0)
        expect_equal(sorted(ids(hook.events())), sorted(2 * list(range(15))), "refused once, and sent again")


def scored(node):
    return node.cli("query", "--barrier", "--json", "--limit", "100000").stdout.splitlines()


def expect_same_scores(its, right):
    expect(b'"risk"' in right[-1], "the last event has a score", right[-1])
    for line, right_line in itertools.zip_longest(its, right):
        expect_equal(line, right_line, "an event with its score")


def test_new_leader(s3):
    """a node that never had the events recognises them, and gives the same risk scores"""
    cluster = Cluster("archived", tls=False, **settings(s3))
    cluster.start()
    cluster.init()
    cluster.leader().set("skew.past_ms", "3600000")
    first = stored(cluster.leader().port, OLD)
    for node in cluster:
        freed(node, first.index)
    new = holdable(cluster.member(4))
    hold(new, "pack")  # a segment that is packed before the stubs have arrived keeps its scores
    new.start()
    cluster.leader().insist("cluster", "replace", "3", new.place, "--yes")
    wait_until(lambda: new.cli("query", "--count", code=None).stdout == b"%d\n" % EVENTS, "it has the summaries")
    cluster.leader().insist("cluster", "transfer", "4")
    wait_until(lambda: cluster.leader() is new, "the new node leads")
    for node in (new, cluster[1]):
        expect_duplicates(node, first)
    # These are as late as the archived events of their source, so they continue those averages.
    stored(new.port, [trade("old", b"%d" % i, i, when=BEGUN_NS + i * 10**8) for i in range(EVENTS, EVENTS + 100)])
    reached(new, "indexed")  # it may have made an index before it had the stubs
    expect_same_scores(scored(new), scored(cluster[1]))
    cluster.stop()


@pytest.mark.parametrize("first_job", ["index", "archive"])
def test_scores_before_the_stubs(s3, first_job):
    """scores that a new node has computed without the archive's state are replaced, and do not get into the bucket"""
    cluster = Cluster("stubless-" + first_job, tls=False, **settings(s3))
    old = [holdable(node) for node in cluster]
    cluster.start()
    cluster.init()
    cluster.leader().set("skew.past_ms", "3600000")
    first = stored(cluster.leader().port, OLD)
    for node in old:
        freed(node, first.index)
    for node in old:
        hold(node, "archive", "index")  # otherwise the new node copies indexes that have the right scores
    new = holdable(cluster.member(4))
    hold(new, "archive", "pack")
    new.start()
    cluster.leader().insist("cluster", "replace", "3", new.place, "--yes")
    last = send_large(cluster.leader(), "new", 40)
    right = scored(cluster[1])
    reached(new, "indexed")
    expect(len(glob.glob(new.data + "/log/*.idx")) >= 2 and not glob.glob(new.data + "/log/*.stub"),
           "the new node has indexes before its stubs", os.listdir(new.data + "/log"))
    hold(new, "index")
    release(new, "archive")
    wait_until(lambda: new.cli("query", "--count", code=None).returncode == 0, "it has the summaries")
    new.cli("wait", "--for", "indexed", "--timeout", "1", code=1)
    if first_job == "index":
        release(new, "index")
        reached(new, "indexed")
        expect_same_scores(scored(new), right)
    cluster.leader().insist("cluster", "transfer", "4")
    release(cluster[1], "archive", "index")
    for node in (new, cluster[1]):
        freed(node, last)
        expect_same_scores(scored(node), right)
    cluster.stop()


def test_follower_without_bucket(s3):
    """a follower refuses archived events while the bucket is silent, and knows them when it is back"""
    cluster = Cluster("silent", tls=False, **settings(s3))
    cluster.start()
    cluster.init()
    cluster.leader().set("skew.past_ms", "3600000")
    first = stored(cluster.leader().port, OLD)
    for node in cluster:
        freed(node, first.index)
    cluster.stop()
    for node in cluster:
        shutil.rmtree(os.path.join(node.data, "dedupe"))
    s3.awake.clear()
    cluster.start()
    leader = cluster.leader()
    follower = next(node for node in cluster if node is not leader)
    stored(follower.port, [trade("live", b"1")])
    # A follower that gives up, or has had to forward the block twice, says NOT_LEADER.
    wait_until(lambda: set(only_reason(send(follower, OLD))) == {"OVERLOADED"}, "the leader's refusal")
    s3.awake.set()
    expect_duplicates(follower, first)
    cluster.stop()


def unreadable(node, events):
    """Sends them until no refusal is for a download that is under way. Returns the accepted ones' number, and for each
    refused one its position and the record that its refusal names."""
    def answered():
        r = send(node, events)
        return all(x.archived for x in r.exceptions) and [r]
    r = wait_until(answered, "each refusal names a pack")[0]
    expect_equal({x.reason for x in r.exceptions} - {wire.OVERLOADED}, set(), "reasons that old clients do not retry")
    return r.accepted, [(x.position, x.archived) for x in r.exceptions]


def expect_file_stored(node, *words):
    path = pathlib.Path(WORK, "SYM7-trades-%d.csv" % node.port)
    path.write_text("".join("%d,1,1,1,%d,True,True\n" % (i, BEGUN_NS // 10**6 + 700 + i) for i in (1, 2, 3)))
    said = node.cli("send", str(path), "--address", "127.0.0.1:%d" % node.port, "--source", "old", "--batch", "1",
                    "--json-summary", *words)
    expect_equal((json.loads(said.stdout)["accepted"], said.stderr.count(b"may count twice")), (3, 1),
                 "an exchange's new trades, and warnings")


def posted(node, number):
    """The status and the answer for a new trade of the archive's time, in an exchange's format."""
    c = http.client.HTTPConnection(node.keys["http.listen"], timeout=WAIT_S)
    c.request("POST", "/ingest?format=binance-trades&symbol=SYM7&source=old",
              "%d,1,1,1,%d,True,True\n" % (number, BEGUN_NS // 10**6 + 700))
    r = c.getresponse()
    answer = json.load(r)
    c.close()
    return r.status, answer


def expect_body_refused(node):
    status, answer = posted(node, 11)
    expect(status == 503 and "cannot read the archive" in answer["error"], "the refusal", status, answer)


def expect_file_refused_beside_a_collector(node, code, words):
    commit(node, {"stream": "old/SYM7/trades", "first": 1, "last": 1}, source="old")
    path = pathlib.Path(WORK, "SYM7-trades-%d.csv" % node.port)
    path.write_text("4,1,1,1,%d,True,True\n" % (BEGUN_NS // 10**6 + 700))
    said = node.cli("send", str(path), "--address", "127.0.0.1:%d" % node.port, "--source", "old", "--json-summary",
                    code=code)
    expect(json.loads(said.stdout)["accepted"] == 0 and words in said.stderr, "the refusal", said)


def test_frozen_pack(s3):
    """only the events that a frozen pack may have are refused, and their sender is told what to thaw"""
    node = Node("frozen", http__listen="127.0.0.1:%d" % free_port(),
                **settings(s3, archive__cold__class="GLACIER"))
    line = json.dumps({"type": "trade", "source": "text", "id": "1", "symbol": "A", "price": 1, "size": 1,
                       "timestamp": BEGUN_NS}).encode()
    command = "send", "--json", "-", "--address", "127.0.0.1:%d" % node.port, "--retry", "2"
    with node:
        node.set("skew.past_ms", "3600000")
        node.cli(*command, text=line)
        first = stored(node.port, OLD)
        freed(node, first.index)
    shutil.rmtree(os.path.join(node.data, "dedupe"))
    packs = [v for name, versions in s3.objects.items() if name.endswith(".pack") for v in versions]
    for pack in packs:
        pack.thaw = "frozen"
    with node:
        accepted, refused = unreadable(node, [trade("late", b"1", when=BEGUN_NS + 1), OLD[7]])
        expect_equal((accepted, [at for at, _ in refused]), (1, [1]), "accepted, and refused")
        expect(first.index <= refused[0][1] < node.status().archive.first_local_index, "the record is archived")
        said = node.cli(*command, text=line, code=1)
        expect(b"ARCHIVE_UNREADABLE" in said.stdout and b"`sluice archive fetch " in said.stderr, "the advice")
        expect_file_stored(node)
        expect_equal(posted(node, 10)[1].get("accepted"), 1, "a body, while no collector writes its source")
        node.heard("trades_unchecked")
        node.set("gaps.producers", "feed")
        send_numbered(node, 1)
        with node.stream() as s:
            batches = {n: batch_bytes([trade("late", b"%d" % n, when=BEGUN_NS + 1)] + [OLD[7]] * (n == 3), seq=n,
                                      producer="feed") for n in (2, 3, 4)}
            s.send(b"".join(client_frame(2, number_field(1, n) + field(2, batch)) for n, batch in batches.items()))
            receipts = [s.receipt() for _ in batches]
            expect_equal({(r.accepted, r.index) for r in receipts}, {(1, receipts[0].index)}, "accepted in one block")
        send_numbered(node, 5)
        wait_until(lambda: gaps_of(node)["open"] == [[3, 3]], "only the batch with the refused event is a gap")
        expect_file_refused_beside_a_collector(node, 1, b"a collector may have stored")
        expect_body_refused(node)
        for pack in packs:
            pack.thaw = "thawed"
        expect_duplicates(node, first)


def test_directory_away():
    """a bucket that is not mounted has lost no pack, so a repeated event is to be sent again"""
    bucket = os.path.join(WORK, "away-bucket")
    with Node("away", archive__url=bucket, http__listen="127.0.0.1:%d" % free_port(), **EAGER) as node:
        node.set("skew.past_ms", "3600000")
        freed(node, stored(node.port, OLD).index)
    shutil.rmtree(os.path.join(node.data, "dedupe"))
    os.rename(bucket, bucket + ".away")
    with node:
        for _ in range(3):
            refusals = send(node, [OLD[7]]).exceptions
            expect_equal([(x.reason, x.archived) for x in refusals], [(wire.OVERLOADED, 0)], "the refusal")
        expect_file_stored(node)
        expect_body_refused(node)
        expect_file_refused_beside_a_collector(node, 3, b"cannot read the archive")


@pytest.mark.full  # it waits for the bucket's timeout
def test_file_beside_silent_bucket(s3):
    """a node that waits for its bucket does not count as lost"""
    with Node("unheard", **settings(s3)) as node:
        node.set("skew.past_ms", "3600000")
        freed(node, stored(node.port, OLD).index)
    s3.awake.clear()
    with node:
        expect_file_stored(node, "--give-up", "10")
        s3.awake.set()


def test_lost_pack():
    """a new leader takes late events beside those of a lost pack, and stores none of these again"""
    bucket = os.path.join(WORK, "lost-bucket")
    cluster = Cluster("lost", tls=False, archive__url=bucket, **EAGER)
    cluster.start()
    cluster.init()
    cluster.leader().set("skew.past_ms", "3600000")
    first = stored(cluster.leader().port, OLD)
    for node in cluster:
        freed(node, first.index)
    last = stored(cluster.leader().port, [trade("after", b"1")]).index
    for node in cluster:
        freed(node, last)
    for node in cluster:  # or the leader may upload the pack again from its cache
        node.stop()
    for path in glob.glob(bucket + "/packs/*") + glob.glob(bucket + "/catalog/*"):
        begins, ends = map(int, os.path.basename(path).split("-")[:2])
        if begins <= first.index <= ends:
            os.remove(path)
    cluster.start()
    cluster.healthy()
    new = cluster.member(4)
    new.start()
    cluster.leader().insist("cluster", "replace", "3", new.place, "--yes")
    wait_until(lambda: new.cli("query", "--count", code=None).stdout == b"%d\n" % (EVENTS + 1), "it has the summaries")
    cluster.leader().insist("cluster", "transfer", "4")
    wait_until(lambda: cluster.leader() is new, "the new node leads")
    for node in new, cluster[1]:
        accepted, refused = unreadable(node, [OLD[7], trade("late", b"%d" % node.number, when=BEGUN_NS + 1)])
        expect_equal((accepted, [at for at, _ in refused]), (1, [0]), "accepted, and refused")
    cluster.stop()
