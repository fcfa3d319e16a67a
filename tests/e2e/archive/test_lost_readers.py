"""test_lost_readers.py - the readers that are no queries are told of an accepted loss, too."""
import http.client
import json
import os
import pathlib
import types

import pytest

from archive_rig import freed, send
from job_rig import reached
from sluice_node import WAIT_S, WORK, expect, expect_equal, free_port
from test_lost_pack import N, expect_hole, holed  # noqa: F401

KEPT = "retention.days"


@pytest.fixture(scope="module")
def log(holed):  # noqa: F811
    """The stopped node, with a setting and a signed checkpoint behind the hole."""
    node, bucket, records = holed
    port, key, note = free_port(), pathlib.Path(WORK, "key"), pathlib.Path(WORK, "note")
    node.configure({**node.keys, "http.listen": "127.0.0.1:%d" % port})
    with node:
        hole = expect_hole(node, records)
        node.set(KEPT, "60")
        freed(node, send(node, "last"))
        reached(node, "signed")
        key.write_bytes(node.cli("audit", "keys").stdout)
        note.write_bytes(node.cli("audit", "checkpoint").stdout)
    return types.SimpleNamespace(node=node, bucket=str(bucket), records=records, port=port, hole=hole,
                                 places=(str(bucket), node.data), signed=("--key", str(key), "--checkpoint", str(note)),
                                 told="records %d to %d" % (hole["firstIndex"], hole["lastIndex"]))


def incomplete(log, *command):
    """Returns its lines of JSON."""
    expect(log.told in log.node.cli(*command, code=1).stderr.decode(), command)
    lines = [json.loads(line) for line in log.node.cli(*command, "--json", code=1).stdout.splitlines()]
    expect_equal((lines[-1]["complete"], lines[-1]["reason"]), (False, "lost"), " ".join(command))
    expect(log.told in lines[-1]["problem"], lines[-1])
    return lines


def test_gaps(log):
    """a log with a hole is not free of gaps"""
    for place in log.places:
        expect_equal(incomplete(log, "gaps", "--dir", place)[0]["gaps"], [], "the gaps")


def test_single_events(log):
    """only an event that the filter of the lost pack may have is said to be possibly lost"""
    def get(path):
        c = http.client.HTTPConnection("127.0.0.1", log.port, timeout=WAIT_S)
        c.request("GET", path)
        answer = c.getresponse()
        expect_equal(answer.status, 404, path)
        return answer.read()

    def answers(source, ident):
        return [log.node.cli("get", ident, "--source", source, code=1).stderr,
                log.node.cli("why", ident, "--source", source, code=1).stdout,
                log.node.cli("audit", "prove", ident, "--source", source, code=1).stderr,
                get("/events/%s/%s" % (source, ident)), get("/proof/%s/%s" % (source, ident))]
    with log.node as node:
        node.cli("get", "7", "--source", "after")
        for said in answers("lost", "7"):
            expect("may have been in the " + log.told in said.decode(), said)
        # The filter errs for one key in 65,536, so one of two keys is enough.
        expect(any(all(b"may have been" not in said for said in answers("never", i)) for i in "12"), "other events")


def test_http(log):
    """an answer has what is left, names the hole, and does not look complete"""
    def get(query, path="/events"):
        c = http.client.HTTPConnection("127.0.0.1", log.port, timeout=WAIT_S)
        c.request("GET", path + "?" + query)
        return c.getresponse()

    def page(query):
        answer = get(query)
        expect_equal(answer.status, 200, query)
        said = json.load(answer)
        expect_equal((said["complete"], said["lost"]), (False, log.hole), query)
        return said
    with log.node:
        whole = page("type=trade&limit=1000")
        expect_equal(([e["source"] for e in whole["events"]].count("after"), len(whole["events"]), whole["next"]),
                     (N, 2 * N + 200, None), "the events")
        first = page("type=trade&limit=30")
        expect_equal(first["events"] + page("type=trade&limit=1000&after=" + first["next"])["events"], whole["events"],
                     "two pages")
        expect_equal(page("type=trade&after=" + whole["events"][-2]["ingestionId"])["events"], whole["events"][-1:],
                     "a page behind the hole")
        beside = json.load(get("source=after"))
        expect_equal((beside["complete"], "lost" in beside, len(beside["events"])), (True, False, N), "beside the hole")
        for form in "ndjson", "csv":
            answer = get("format=" + form)
            expect_equal((answer.status, answer.getheader("Sluice-Lost")),
                         (200, "%(firstIndex)d-%(lastIndex)d" % log.hole), form)
            with pytest.raises((http.client.IncompleteRead, ConnectionResetError)):
                answer.read()
        bars = "length=1m&symbol=SYM7&source=before&source=lost&source=after"
        for query in ["format=parquet"], ["format=arrow"], [bars, "/bars"]:
            answer = get(*query)
            expect(answer.status == 503 and log.told in answer.read().decode(), query)


def test_audit_entries(log):
    """the entries on both sides of the hole are listed"""
    restored = WORK + "/restored"
    log.node.cli("restore", "--from", log.bucket, "--to", restored, code=1)
    commands = [("log", "audit", place) for place in log.places]
    for command in commands + [("audit", "list", "--dir", place) for place in (log.bucket, restored)]:
        said = json.dumps(incomplete(log, *command))
        expect("skew.past_ms" in said and KEPT in said, command, said)


def test_audit_verify(log):
    """its result is incomplete, and no record is suspected"""
    for place in log.places:
        said, = incomplete(log, "audit", "verify", place, *log.signed)
        expect_equal((said["result"], said["suspect"]), ("incomplete", None), "the result")


def test_restore_of_directory(log):
    """it names the way and writes nothing, unless its point lies before the hole"""
    restore = "restore", "--from", log.node.data, "--config", log.node.config, "--to", WORK + "/copy"
    said = log.node.cli(*restore, code=4).stderr.decode()
    expect(log.told in said and "restore from the bucket" in said, said)
    expect(not os.path.exists(WORK + "/copy"), "an unfinished copy is left")
    log.node.cli(*restore, "--at", str(log.records["before"]))


def test_backup(log):
    """its refusal names the option that works"""
    with log.node as node:
        said = node.cli("backup", WORK + "/backup", code=4).stderr.decode()
        expect(log.told in said and "--skip-archived" in said, said)
        node.cli("backup", WORK + "/new-backup", "--skip-archived")


def test_query_codes(log):
    """they are those of the help"""
    expect(b"lost pack exits with 4 at a node, and with 1 with --dir" in log.node.cli("query", "--help").stdout, "help")
    with log.node as node:
        node.cli("query", code=4)
    for order in "oldest", "log":
        incomplete(log, "query", "--dir", log.bucket, "--order", order)
