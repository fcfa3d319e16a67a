"""test_catalog.py - the Iceberg REST catalog on the HTTP port: its answers, its refusals, and a bucket that hangs.
tests/ecosystem/test_engines.py lets real clients use it."""
import http.client
import json
import pathlib
import socket

import pytest

from archive_rig import in_store
from openapi import check_response
from sluice_node import WAIT_S, WORK, Node, expect, expect_equal, free_port
from token_issuer import AUDIENCE, ISSUER, Key, key_set

TABLES = "/iceberg/v1/namespaces/sluice/tables"
lake, key, port = pathlib.Path(WORK, "lake"), Key("reader"), free_port()


def put(name, text=""):
    lake.joinpath(name).parent.mkdir(parents=True, exist_ok=True)
    lake.joinpath(name).write_text(text, encoding="utf-8")


@pytest.fixture(scope="module", autouse=True)
def shared():
    """The tables are those of other clusters."""
    for version in (9, 10):
        put("asia/metadata/v%d.metadata.json" % version, json.dumps({"version": version, "id": 2**63 - 1}))
    put("asia/metadata/version-hint.text", "9")
    put("broken/metadata/v1.metadata.json", "{")
    put("huge/metadata/v1.metadata.json", json.dumps({"text": "x" * (5 << 20)}))
    for name in ("asia", "broken", "deleted", "No Name"):
        put("_tables/" + name)
    keys = pathlib.Path(WORK, "keys.json")
    keys.write_text(key_set(key), encoding="utf-8")
    Node("catalog", http__listen="127.0.0.1:%d" % port, table__url=str(lake), auth__jwt__keys=str(keys),
         auth__jwt__issuer='"%s"' % ISSUER, auth__jwt__audiences="[%s]" % AUDIENCE).start()


def request(path, method="GET", role="reader", at=port, body=None):
    c = http.client.HTTPConnection("127.0.0.1", at, timeout=WAIT_S)
    c.request(method, path, body, {"Authorization": "Bearer " + key.token(role=role)} if role else {})
    return c


def ask(path, status=200, **more):
    c = request(path, **more)
    answer = c.getresponse()
    body = answer.read()
    c.close()
    expect_equal(answer.status, status, "the status of %s, with %r" % (path, body[:300]))
    check_response(more.get("method", "GET"), path, status, answer.headers["Content-Type"], body)
    return json.loads(body) if body else None


def refused(path, status, kind, words="", **more):
    error = ask(path, status, **more)["error"]
    expect_equal((error["type"], error["code"]), (kind + "Exception", status), "the error of " + path)
    expect(words in error["message"], error)


def test_reading():
    """it lists the tables of all clusters, and gives the newest version whatever the hint says"""
    expect_equal(ask("/iceberg/v1/namespaces"), {"namespaces": [["sluice"]]}, "namespaces")
    expect_equal(ask("/iceberg/v1/namespaces?parent=sluice&pageToken="), {"namespaces": []}, "children")
    expect_equal([t for t in ask(TABLES)["identifiers"] if t["name"] != "events"],
                 [{"namespace": ["sluice"], "name": name} for name in ("asia", "broken")], "other clusters' tables")
    expect_equal(ask(TABLES + "/%61sia?snapshots=all"),
                 {"metadata-location": "file://%s/asia/metadata/v10.metadata.json" % lake,
                  "metadata": {"version": 10, "id": 2**63 - 1}, "config": {}}, "the table")


def test_described():
    """openapi.json and the catalog's own configuration name the same requests, and each is answered"""
    described = {(method.upper(), path): operation["responses"]
                 for path, methods in ask("/openapi.json")["paths"].items()
                 for method, operation in methods.items() if path.startswith("/iceberg/")}
    offered = {tuple(e.replace("/v1/{prefix}", "/iceberg/v1").split()) for e in ask("/iceberg/v1/config")["endpoints"]}
    expect_equal(set(described), offered | {("GET", "/iceberg/v1/config")}, "requests")
    for (method, path), responses in described.items():
        answer = ask(path.format(namespace="sluice", table="asia"), int(min(responses)), method=method)
        if method == "GET":
            expect(set(responses["200"]["content"]["application/json"]["schema"]["required"]) <= set(answer), answer)


def test_errors():
    """what is missing or damaged is an error in Iceberg's form"""
    for name in ("deleted", "ASIA", "..%2Flake%2Fasia", "asia/metadata", "x" * 500, ""):
        refused(TABLES + "/" + name, 404, "NoSuchTable")
    ask(TABLES + "/deleted", 404, method="HEAD")
    refused("/iceberg/v1/namespaces/sluice%1Fasia/tables/files", 404, "NoSuchTable")
    for path in ("/sluices", "/other/tables", "?parent=other", "?parent=%zz"):
        refused("/iceberg/v1/namespaces" + path, 404, "NoSuchNamespace")
    refused("/iceberg/v1/namespaces/sluice/views/asia", 404, "NoSuchView")
    for path in ("/iceberg/v2/config", "/iceberg/%zz", TABLES + "/asia%00"):
        refused(path, 404, "NotFound")
    refused(TABLES + "/broken", 500, "ServiceFailure", "is damaged")
    refused(TABLES + "/huge", 500, "ServiceFailure", "more metadata")


def test_rights():
    """only readers may look, and nobody may write"""
    for path in ("/iceberg/v1/config", TABLES, TABLES + "/asia", TABLES + "/deleted"):
        refused(path, 401, "NotAuthorized", role=None)
        refused(path, 403, "Forbidden", "may not read", role="producer")
    for method, path in (("POST", TABLES), ("POST", TABLES + "/asia"), ("DELETE", TABLES + "/asia")):
        refused(path, 403, "Forbidden", "read-only", method=method, role="admin", body="{}")


def test_without_a_table():
    """a node without table.url says so"""
    at = free_port()
    with Node("plain", http__listen="127.0.0.1:%d" % at):
        refused("/iceberg/v1/config", 404, "NotFound", "table.url", role=None, at=at)


def test_a_store_that_hangs():
    """it holds up neither other requests nor a stop"""
    at = free_port()
    with socket.create_server(("127.0.0.1", 0)) as store:
        settings = in_store("http://127.0.0.1:%d" % store.getsockname()[1], "us-east-1", "key", "secret", '""')
        settings = {name: value for name, value in settings.items() if not name.endswith(("_days", "_s_max"))}
        store.settimeout(WAIT_S)
        with Node("hangs", http__listen="127.0.0.1:%d" % at, table__url="s3://lake", **settings):
            held, waiting = [], [request(TABLES + "/asia", role=None, at=at) for _ in range(10)]
            while sum(b"asia" in s.recv(4096, socket.MSG_PEEK) for s in held) < len(waiting):
                held.append(store.accept()[0])
            expect_equal(ask("/events", role=None, at=at)["events"], [], "a query's answer")
        for s in held + waiting:
            s.close()
