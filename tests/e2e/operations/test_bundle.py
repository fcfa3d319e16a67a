"""test_bundle.py - `sluice debug bundle`: a colleague finds all parts in it, and none of the secrets that were put
in; it is made of a dead node, too."""
import json
import os
import tarfile

import pytest

from sluice_node import ROOT, WORK, Node, expect, expect_equal

SECRETS = ["feed-a-t0ken-1", "0therT0ken,with=all;of&it", "joes-pa55word",
           "eyJhbGciOiJub25lIn0.eyJzdWIiOiJhIn0.c2lnbmF0dXJl",
           "MHcCAQEEIBkaGbHMIvTnjVtNVFVTHSJwa4s8YJ0TfGcgMnbTXN"]
MESSAGES = """2026-12-22T10:00:00Z client 10.0.0.7 has shown %s
2026-12-22T10:00:01Z GET https://joe:%s@issuer.example/keys: 500
2026-12-22T10:00:02Z Authorization: Bearer %s
-----BEGIN EC PRIVATE KEY-----
%s
-----END EC PRIVATE KEY-----
2026-12-22T10:00:03Z the last line
""" % (SECRETS[1], SECRETS[2], SECRETS[3], SECRETS[4])
PARTS = ["config.json", "status.json", "ledger.json", "top.json", "cluster.json", "settings.json",
         "settings-history.json", "subscriptions.json", "xdp.json", "versions.txt", "doctor.json", "files.txt",
         "messages.txt"]

tokens = os.path.join(WORK, "tokens")
messages = os.path.join(WORK, "messages")


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node
    with open(tokens, "w", encoding="utf-8") as f:
        f.write("%s\n  %s # token: of the desk\n" % (SECRETS[0], SECRETS[1]))
    with open(messages, "w", encoding="utf-8") as f:
        f.write(MESSAGES)
    node = Node("bundled", environment="staging", ingest__tcp__tokens_file=tokens)


def read(path):
    """The files of a bundle, by name; none has a secret."""
    with tarfile.open(path, "r:gz") as tar:
        files = {m.name.split("/", 1)[1]: tar.extractfile(m).read().decode() for m in tar}
    for name, text in files.items():
        for secret in SECRETS:
            expect(secret not in text, name, "has the secret", secret)
    return files


def test_all_parts_and_no_secret():
    """the bundle of a running node"""
    node.start()
    node.cli("config", "set", "type.news", "70")
    path = os.path.join(WORK, "a.tar.gz")
    said = node.json("debug", "bundle", path, "--messages", messages)
    expect_equal([p["name"] for p in said["parts"] if "bytes" in p], PARTS, "parts")
    expect_equal(os.stat(path).st_mode & 0o777, 0o600, "mode of the file")
    files = read(path)
    expect_equal(list(files), PARTS, "files")
    expect_equal(json.loads(files["status.json"])["environment"], "staging", "environment")
    expect_equal(json.loads(files["config.json"])["keys"]["ingest.tcp.tokens_file"]["value"], tokens, "a file's name")
    expect_equal(json.loads(files["settings-history.json"])[0]["key"], "type.news", "the changed setting")
    expect("the last line" in files["messages.txt"] and "10.0.0.7 has shown ***" in files["messages.txt"],
           "messages are missing:", files["messages.txt"])
    expect("/log/" in files["files.txt"], "no log is listed:", files["files.txt"])
    # A file that is there stays as it is.
    expect(b"File exists" in node.cli("debug", "bundle", path, code=4).stderr, "why it is refused is not said")
    read(path)


@pytest.mark.needs("test_all_parts_and_no_secret")
def test_a_dead_node_has_a_bundle():
    """without its daemon: the configuration, the host and the files, and why there is no more"""
    node.kill()
    path = os.path.join(WORK, "b.tar.gz")
    # As its operator knows it: by the configuration file.
    node.cli("debug", "bundle", path, "--messages", messages, "--config", node.config)
    files = read(path)
    expect("sluiced is not running" in files["errors.txt"], "the cause is missing:", files["errors.txt"])
    for name in ("config.json", "doctor.json", "files.txt", "messages.txt"):
        expect(name in files, name, "is missing:", list(files))
    expect("/log/" in files["files.txt"], "no log is listed:", files["files.txt"])


def test_wrong_usage_leaves_nothing():
    """no file, no folder, too many files"""
    node.cli("debug", code=2)
    node.cli("debug", "bundle", code=2)
    node.cli("debug", "bundle", "a", "b", code=2)
    node.cli("debug", "bundle", os.path.join(WORK, "nowhere", "c.tar.gz"), code=4)
    expect(not os.path.exists(os.path.join(ROOT, "a")), "a file was left")
