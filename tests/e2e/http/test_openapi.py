"""test_openapi.py - /openapi.json names each operation, and describes every field of every type of event.

The tests of the individual routes validate their responses, too: see the users of openapi.py.
"""
import re
import tempfile
import time

import jsonschema
import pytest
import requests

from openapi import API, SOURCE, check, check_response
from sluice_node import WAIT_S, Failed, Node, ev, expect, expect_equal, free_port, stored

SCHEMAS = API["components"]["schemas"]
TRADE = {"type": "trade", "source": "feed-1", "symbol": "AAPL", "price": 187.5, "size": 100}
NEWS = {"type": "news", "source": "feed-1", "symbol": "AAPL", "schema": "news.v1"}


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node
    node = Node("openapi", http__listen="127.0.0.1:%d" % free_port())
    node.start()
    node.cli("config", "set", "type.news", "64")


def ask(target, body=None, status=200, headers=None):
    method = "GET" if body is None else "POST"
    response = requests.request(method, "http://" + node.keys["http.listen"] + target, json=body, headers=headers,
                                timeout=WAIT_S)
    expect_equal(response.status_code, status, target + ": " + response.text[:400])
    check_response(method, target, status, response.headers["Content-Type"], response.content)
    return response


def test_document():
    """the node serves the file, its schemas are valid, and each operation has a name of its own"""
    expect(ask("/openapi.json").content == SOURCE.read_bytes(), "the node serves", SOURCE)
    for schema in SCHEMAS.values():
        jsonschema.Draft202012Validator.check_schema(schema)
    names = [operation["operationId"] for methods in API["paths"].values() for operation in methods.values()]
    expect_equal(sorted(names), sorted({name for name in names if re.fullmatch("[a-z][A-Za-z]+", name)}), "names")


def test_every_field_of_an_event():
    """the described examples are stored, and real responses have exactly the fields of the schema Event"""
    _, quote, _, bar = examples = SCHEMAS["NewEvent"]["examples"]
    events = [*examples, {**quote, "bidVenue": "ARCX", "askVenue": "BATS"}, {**bar, "trades": 7, "vwap": "187.2"},
              {**TRADE, "id": "t-1", "tradeId": "1", "aggressor": "buy", "venue": "XNAS", "currency": "USD",
               "conditions": "@", "sequence": 2**63, "venueTimestamp": time.time_ns(), "attributes": {"desk": "a"},
               "traceparent": "00-%s-%s-01" % ("1" * 32, "2" * 16)},
              {**TRADE, "corrects": "1"}, {**TRADE, "cancels": "1"},
              {**TRADE, "extra": {"fee": 1}, "extraIsWhole": True, "envelope": {"source": "feed-1"},
               "timestampAssigned": True},
              {**NEWS, "body": "text"}, {**NEWS, "bodyBase64": "/w=="}]
    events = [{**event, "timestamp": time.time_ns() + i} for i, event in enumerate(events)]
    for event in events:
        check(event, SCHEMAS["NewEvent"], event)
    expect_equal(ask("/ingest", events).json()["accepted"], len(events), "accepted")
    own = ev.Event(type=ev.TRADE, source="feed-1", id=b"own", timestamp_ns=time.time_ns(), trade=ev.Trade(price=1))
    stored(node.port, [own.SerializeToString() + b"\xa0\x06\x01"])
    ask("/ingest", [{**NEWS, "timestamp": time.time_ns(), "bodyBase64": "CgFh"}])  # the only body that will fit
    with tempfile.NamedTemporaryFile("w", suffix=".proto") as file:
        print('syntax = "proto3"; message News { string title = 1; }', file=file, flush=True)
        node.cli("schema", "set", "news", file.name)
    targets = ("/events?barrier=true&as-sent=true", "/events?times=ms", "/events?with-quote=true", "/latest",
               "/book?symbol=AAPL")
    seen = {field for target in targets for event in ask(target).json()["events"] for field in event}
    expect_equal(seen, {*SCHEMAS["Event"]["properties"], "news"}, "fields")
    expect_equal([*ask("/book?symbol=AAPL&every=change").json()["levels"][0]],
                 [*SCHEMAS["Books"]["properties"]["levels"]["items"]["properties"]], "columns of books over time")
    columns = ask("/events?format=csv").text.splitlines()[0].split(",")
    expect_equal(set(columns) - seen, {"verbatim", "news.title"}, "columns of CSV that are no described fields")
    for query in "type=trade&conditions=none", "type=trade&conditions=none&vwap=true", "type=quote", "type=bar":
        expect(ask("/bars?" + query).json()["bars"], "bars with", query)


def test_results_of_sending():
    """duplicates, refusals and the responses of PutEvents are described"""
    event = {**TRADE, "id": "again", "timestamp": time.time_ns()}
    ask("/ingest", event)
    expect_equal(ask("/ingest", event).json()["duplicates"], 1, "duplicates")
    ask("/ingest", {**event, "price": 1}, 409)
    ask("/ingest", {**event, "price": "none"}, 400)
    aws = {"X-Amz-Target": "AWSEvents.PutEvents", "Content-Type": "application/x-amz-json-1.1"}
    entry = {"Source": "feed-1", "DetailType": "tick", "Detail": "{}"}
    result = ask("/", {"Entries": [entry, {**entry, "Detail": "{"}]}, 200, aws).json()
    expect_equal(result["FailedEntryCount"], 1, "failed entries")
    ask("/", {"Entries": []}, 400, aws)
    node.cli("cluster", "pause")
    ask("/ingest", {**event, "id": "paused"}, 503)
    ask("/health/ready", status=503)
    node.cli("cluster", "resume")


@pytest.mark.parametrize("status, body", [(200, '{"live": true, "new": 1}'), (200, '{"live": 1}'), (200, "{}"),
                                          (418, '{"live": true}')])
def test_a_difference_is_found(status, body):
    with pytest.raises(Failed, match="openapi.json"):
        check_response("GET", "/health/live", status, "application/json", body)
