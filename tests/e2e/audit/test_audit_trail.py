"""test_audit_trail.py - `sluice audit list` and GET /audit show who did what, from where, and with which result."""
import contextlib
import csv
import io
import json
import os
import pathlib
import shutil
import socket
import ssl
import subprocess

import pytest
import requests

from archive_rig import EAGER
from sluice_cluster import Cluster, Pki
from sluice_node import BIN, WAIT_S, WORK, Node, expect, expect_equal, free_port, wait_until
from wrong_clock import wrong_clock

TOKENS = {"admin": "the-token-of-the-admin", "reader": "the-token-of-the-reader"}


def secret_file(name, text):
    path = os.path.join(WORK, name)
    with open(os.open(path, os.O_WRONLY | os.O_CREAT, 0o600), "w", encoding="ascii") as f:
        f.write(text)
    return path


def listed(node, *args):
    return node.json("audit", "list", *args)["entries"]


def brief(entries):
    return [(e["action"], e["detail"], e["result"]) for e in entries]


@pytest.fixture(scope="module")
def node():
    identities = secret_file("identities", "".join("%s-1: { token: %s, role: %s }\n" % (role, token, role)
                                                   for role, token in TOKENS.items()))
    with Node(http__listen="127.0.0.1:%d" % free_port(), auth__identities_file=identities,
              dedupe__memory_bytes_max="16MiB") as started:
        yield started


def get(node, path, role="admin", **parameters):
    return requests.get("http://" + node.keys["http.listen"] + path, params=parameters, timeout=WAIT_S,
                        headers={"Authorization": "Bearer " + TOKENS.get(role, role)})


def test_changes(node):
    """each change is listed once with its sender, also if it was refused, and without a refused value"""
    node.cli("config", "set", "gaps.wait_ms", "500")
    node.cli("config", "set", "gaps.wait_ms", "hunter2", code=None)
    node.cli("rule", "delete", "nothing", code=None)
    wanted = [("rule delete", "nothing", "refused"), ("config set", "gaps.wait_ms", "refused"),
              ("config set", "gaps.wait_ms 500", "ok")]
    entries = wait_until(lambda: len(listed(node)) >= 3 and listed(node), "three entries")
    expect_equal(brief(entries), wanted, "the trail")
    uid = "uid %d" % os.geteuid()
    expect(all(e["actor"] == uid and e["from"].startswith(uid + " pid ") and e["node"] == 1 for e in entries), entries)
    expect("hunter2" not in json.dumps(entries), entries)
    expect_equal(listed(node, "--dir", node.data), entries, "from the directory")
    expect_equal(brief(listed(node, "--action", "config", "--result", "ok", "--actor", uid)), wanted[2:], "filtered")
    expect_equal(listed(node, "--actor", "nobody") + listed(node, "--to", entries[2]["time"]), [], "none")
    expect_equal(listed(node, "--from", entries[0]["time"]), entries[:1], "by time")
    page = get(node, "/audit", limit=2).json()
    expect_equal(page["entries"], entries[:2], "the first page")
    described = get(node, "/openapi.json").json()["paths"]["/audit"]["get"]["responses"]["200"]["content"]
    items = described["application/json"]["schema"]["properties"]["entries"]["items"]
    expect_equal(list(entries[0]), items["required"], "the described members")
    expect_equal(get(node, "/audit", cursor=page["next"]).json(), {"entries": entries[2:], "next": None}, "the second")
    expect_equal(len(node.cli("log", "audit", node.data).stdout.splitlines()), 1, "lines of `log audit`")


def test_admins_only(node):
    """a reader is refused and listed, and bad parameters get a 400"""
    expect_equal(get(node, "/audit", "reader").status_code, 403, "a reader")
    wait_until(lambda: listed(node, "--actor", "reader-1", "--action", "audit list", "--result", "refused"), "an entry")
    for wrong in {"limit": 0}, {"cursor": "x"}, {"result": "fine"}, {"from": "then"}, {"colour": "red"}:
        expect_equal(get(node, "/audit", **wrong).status_code, 400, wrong)


def test_definitions_and_steps(node):
    """only admins get a rule's definition and steps, as on the admin port, and a reader's attempt is listed"""
    for path, action in (("/rules/none", "rule show"), ("/rules/executions", "rule show"),
                         ("/trace/1-99-0", "rule trace")):
        expect_equal([get(node, path, role).status_code for role in ("reader", "admin")], [403, 404], path)
        wait_until(lambda: listed(node, "--actor", "reader-1", "--action", action, "--result", "refused"), action)
    paths = "/rules", "/deadletters", "/rules/none/executions"
    expect_equal([get(node, path, "reader").status_code for path in paths], [200, 200, 404], "what readers may ask")


def test_reads(node):
    """reads are listed while audit.reads is on, and users' text stays text"""
    get(node, "/events", "reader", symbol="EARLY")
    node.cli("config", "set", "audit.reads", "on")
    get(node, "/events", "reader", symbol="IBM", token="hunter2")
    node.cli("get", "--source", "web", "\x1b[2J", code=None)
    node.cli("config", "set", '@a"b', "1", code=None)
    reads = wait_until(lambda: len(listed(node, "--action", "read")) >= 2 and listed(node, "--action", "read"), "reads")
    expect_equal([e["detail"] for e in reads], ["get web ?[2J", "GET /events symbol=IBM"], "the reads")
    expect_equal((reads[1]["actor"], reads[1]["from"]), ("reader-1", "127.0.0.1"), "the reader")
    expect(b"\x1b" not in node.cli("audit", "list").stdout, "an escape")
    text = get(node, "/audit", format="csv").text
    expect("'@a\"b" in [row["detail"] for row in csv.DictReader(io.StringIO(text))], text)
    expect_equal(node.cli("audit", "list", "--csv").stdout.decode(), text, "the command's CSV")


def test_flood(node):
    """refused logins from many addresses take few entries, and each is counted, also across a restart"""
    host, port = node.keys["http.listen"].split(":")
    for i in range(600):
        with socket.create_connection((host, port), WAIT_S, ("127.0.1.%d" % (1 + i % 200), 0)) as s:
            s.sendall(b"%s HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer hunter2-hunter2-hunter2\r\n"
                      b"Content-Length: 0\r\n\r\n" % (b"GET /events" if i % 2 else b"POST /ingest"))
            expect(b" 401 " in s.recv(100), "a refusal")
    node.stop()
    node.start()

    def logins():
        return listed(node, "--action", "login", "--limit", "1000")
    wait_until(lambda: sum(e["count"] for e in logins()) >= 600, "all attempts")
    expect_equal(sum(e["count"] for e in logins()), 600, "attempts")
    expect(len(logins()) <= 200 and "hunter2" not in json.dumps(logins()), logins())


def test_certificates():
    """over TLS, the actor is the certificate's name; a wrong role and a foreign certificate are listed"""
    pki, address = Pki("pki"), "127.0.0.1:%d" % free_port()
    admin, reader = pki.client("admin", "alice"), pki.client("reader", "bob")
    stranger = Pki("other-pki").client("admin", "eve")
    with Node("tls", admin__listen=address, dedupe__memory_bytes_max="16MiB",
              **{"tls__" + k: v for k, v in pki.node(1).items()}) as node:
        def ask(files, *args):
            words = [word for k, v in files.items() for word in ("--" + k, v)]
            return subprocess.run([os.path.join(BIN, "sluice"), *args, "--address", address, *words],
                                  capture_output=True, timeout=WAIT_S, check=False).returncode
        expect_equal([ask(who, "config", "set", "gaps.wait_ms", "504") != 0 for who in (admin, reader)],
                     [False, True], "refused")
        expect_equal([ask(who, "audit", "list") for who in (admin, reader)], [0, 4], "who may list")
        wanted = {("alice", "config set", "ok"), ("bob", "config set", "refused"), ("bob", "audit list", "refused"),
                  ("", "login", "refused")}
        with socket.create_connection(address.split(":"), WAIT_S) as s:
            foreign = ssl.create_default_context(cafile=admin["ca"])
            foreign.load_cert_chain(stranger["cert"], stranger["key"])
            with contextlib.suppress(OSError):  # the node's alert
                foreign.wrap_socket(s, server_hostname="localhost").recv(1)
        wait_until(lambda: listed(node, "--action", "login"), "the login")
        expect_equal({(e["actor"], e["action"], e["result"]) for e in listed(node)}, wanted, "the entries")
        expect_equal({e["from"] for e in listed(node)}, {"127.0.0.1"}, "the senders")


@pytest.mark.parametrize("encrypted", [False, True])
def test_days(encrypted):
    """a finished day goes to the bucket, and is listed when neither the log nor the node has it"""
    bucket = pathlib.Path(WORK, "bucket-%s" % encrypted)
    keys = {"encryption__keys_file": secret_file("keys", "one %s\n" % ("ab" * 32))} if encrypted else {}
    node = Node("days-%s" % encrypted, **EAGER, archive__url=str(bucket), **keys)
    node.wrap = wrong_clock(-2 * 86400)
    with node:
        node.cli("config", "set", "gaps.wait_ms", "501")
    node.wrap = ()
    with node:
        day, = wait_until(lambda: list(bucket.glob("audit/*.jsonl")), "the day")
        node.cli("config", "set", "gaps.wait_ms", "502")
        entries = listed(node)
        expect_equal([e["detail"] for e in entries], ["gaps.wait_ms 502", "gaps.wait_ms 501"], "both days")
        if encrypted:
            expect(b"gaps.wait_ms" not in day.read_bytes(), "it is encrypted")
        else:
            expect_equal([json.loads(line) for line in day.read_bytes().splitlines()], entries[1:], "the lines")
        wait_until(lambda: listed(node, "--dir", str(bucket), "--config", node.config) == entries, "the bucket's list")
        node.cli("log", "prune", "--before", "now", "--yes")
        os.remove(os.path.join(node.data, "trail", day.name))
        after = listed(node)
        expect_equal([e["action"] for e in after[:2]], ["trail edited", "log prune"], "the newest entries")
        expect_equal(after[2:], entries, "after the prune")
    node.cli("log", "verify", node.data, "--config", node.config)


def test_old_days():
    """a day of another history stays in the bucket, and the node's own follows it before the node removes its file"""
    bucket = pathlib.Path(WORK, "bucket-old")
    node = Node("old", **EAGER, archive__url=str(bucket))
    for age in (40, 39, 38):
        node.wrap = wrong_clock(-age * 86400)
        with node:
            node.cli("config", "set", "gaps.wait_ms", str(500 + age))
            wait_until(lambda: len(list(bucket.glob("audit/*.jsonl"))) == 40 - age, "the finished days")
    same, other = sorted(bucket.glob("audit/*.jsonl"))
    text = other.read_bytes()
    foreign = text.replace(b"gaps.wait_ms 539", b"gaps.wait_ms 999")
    other.unlink()
    other.write_bytes(foreign)
    node.wrap = ()
    for _ in range(2):
        with node:
            node.cli("config", "set", "gaps.wait_ms", "500")
            wait_until(lambda: len(list(bucket.glob("audit/*.jsonl"))) == 4, "the third day, which comes last")
            expect_equal((other.read_bytes(), other.with_stem(other.stem + "_2").read_bytes()), (foreign, text), "both")
            for where in [], ["--dir", str(bucket)]:
                said = node.json("audit", "list", "--action", "config set", *where, code=None)
                expect_equal([e["detail"] for e in said["entries"]][-3:],
                             ["gaps.wait_ms %d" % ms for ms in (538, 539, 540)], "the entries")
            expect("edition 2 of audit/" + other.name in str(said), "no warning names the edition:", said)
            node.cli("archive", "verify")
    expect_equal([pathlib.Path(node.data, "trail", day.name).exists() for day in (same, other)], [False, False],
                 "the node's files")
    same.with_stem(same.stem + "_2").write_bytes(same.read_bytes())
    said = node.json("audit", "list", "--dir", str(bucket), code=None)["warning"]
    expect(same.name in said and other.name in said, "one warning hides the other:", said)


def test_late_copy():
    """a node that begins its copy after a prune says that it lacks entries"""
    with Node("late", dedupe__memory_bytes_max="16MiB") as node:
        node.cli("config", "set", "gaps.wait_ms", "504")
        node.cli("log", "prune", "--before", "now", "--yes")
        expect_equal(listed(node, "--action", "trail"), [], "losses of a whole copy")
    shutil.rmtree(os.path.join(node.data, "trail"))
    with node:
        wait_until(lambda: node.json("audit", "list", "--action", "trail incomplete", code=None)["entries"], "the loss")
    node.cli("log", "verify", node.data)


def test_cluster():
    """all nodes list the same, and an entry that is made without a leader survives a crash"""
    cluster = Cluster("three")
    cluster.start()
    cluster.init()
    leader = cluster.leader()
    follower, third = [m for m in cluster if m is not leader]
    follower.insist("config", "set", "gaps.wait_ms", "503")
    wait_until(lambda: [(e["node"], e["from"] != "") for e in listed(third, "--action", "config", "--result", "ok")]
               == [(follower.number, True)], "the change at another node")
    leader.kill()
    third.kill()
    follower.cli("config", "set", "no.such.key", "1", code=None)
    with socket.create_connection(follower.peer.split(":"), WAIT_S) as s:
        s.sendall(b"GET / HTTP/1.1\r\n\r\n")
        s.recv(100)
    pending = pathlib.Path(follower.data, "trail", "pending")
    wait_until(lambda: pending.exists() and b'"peers"' in pending.read_bytes(), "the file of pending entries")
    follower.kill()
    pending.write_bytes(pending.read_bytes() + pending.read_bytes().partition(b"\n")[2])  # as if it is sent twice
    follower.start()
    third.start()
    wait_until(lambda: ("login", "peers", "refused") in brief(listed(third)) and not pending.exists(), "the login")
    expect_equal(brief(listed(third)).count(("config set", "no.such.key", "refused")), 1, "the refusal")
    wait_until(lambda: listed(follower) == listed(third), "the same trail")
    cluster.stop()
