"""test_schema_running.py - programs that keep running while a type gets another schema, name or number."""
import asyncio
import contextlib
import gzip
import hashlib
import itertools
import json
import os
import pickle
import subprocess
import time
import urllib.parse
import urllib.request
import warnings
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

import sluice
from rule_rig import lines
from schema_rig import Proto, event
from sluice_node import BIN, WAIT_S, WORK, Node, field, free_port, number_field, stored, wait_until

HTTP_PORT = free_port()
node = Node("running", http__listen="127.0.0.1:%d" % HTTP_PORT, rules__files_dir=WORK)


@pytest.fixture(scope="module", autouse=True)
def running() -> Iterator[None]:
    with node:
        yield


def register(name: str, fields: str = "int32 qty = 1;") -> int:
    return Proto('syntax = "proto3"; message M { %s }' % fields).register(node, name, "M")


def connect(to: Node) -> sluice.Client:
    return sluice.Client("127.0.0.1:%d" % to.port)


def types_of(source: str, at: Node = node) -> dict[str, str]:
    with connect(at) as client:
        return {str(e.id): e.type for e in client.subscribe(where={"source": [source]}, start="first", end="now")}


@contextlib.contextmanager
def tail(*args: str) -> Iterator[tuple["subprocess.Popen[bytes]", Path]]:
    path = Path(WORK, "tail%d" % time.time_ns())
    with path.open("wb") as out, subprocess.Popen(
            [os.path.join(BIN, "sluice"), "tail", "--socket", node.socket, "--from", "first", *args],
            stdout=out, stderr=out) as process:
        try:
            yield process, path
        finally:
            process.kill()


def shows(path: Path, text: str) -> None:
    wait_until(lambda: text in path.read_text(), "the tail prints " + text)


def test_clients_take_the_names_of_each_new_connection() -> None:
    def rows(of: str) -> list[dict[str, Any]]:
        return [{"type": name, "source": "names", "id": of + name, "time": time.time_ns(), "body": b"x"}
                for name in ("gone", "moved")]

    async def check(plain: sluice.Client, in_loop: sluice.Client, producer: sluice.Producer) -> None:
        async def send_all(prefix: str) -> list[sluice.SendResult]:
            for row in rows(prefix + "p"):
                producer.put(row)
            return [producer.flush(), plain.send(rows(prefix + "c"), check=False),
                    await in_loop.send_async(rows(prefix + "a"), check=False)]

        assert [result.accepted for result in await send_all("1")] == [2, 2, 2]
        for name, number in ("gone", ""), ("moved", ""), ("limit", "100"), ("other_one", "101"), ("moved", "102"):
            node.set("type." + name, number)
        node.stop()
        node.start()
        for result in await send_all("2"):
            assert (result.accepted, [each.row % 2 for each in result.refusals]) == (1, [0])
            assert "'gone' is not known" in result.refusals[0].message

    node.set("type.gone", "100")
    node.set("type.moved", "101")
    with connect(node) as plain, connect(node) as in_loop, plain.producer(check=False) as producer:
        asyncio.run(check(plain, in_loop, producer))
    later = {ident: name for ident, name in types_of("names").items() if ident.startswith("2")}
    assert later == {"2pmoved": "moved", "2cmoved": "moved", "2amoved": "moved"}


def test_raw_events_are_copied_by_their_types_names() -> None:
    for name, number in ("both", 110), ("only_here", 111):
        node.set("type." + name, str(number))
        stored(node.port, [event(number, b"x", name, "copies") + field(100, b"own")])
    with Node("second") as second, connect(node) as a, connect(second) as b:
        for name, number in ("first", 110), ("second", 111), ("both", 112):
            second.set("type." + name, str(number))
        raws = [e.raw for e in a.subscribe(where={"source": ["copies"]}, start="first", end="now")]
        for data in raws, pickle.loads(pickle.dumps(raws)):
            assert [(each.row, "'only_here' is not known" in each.message)
                    for each in b.send(data, check=False).refusals] == [(1, True)]
        assert types_of("copies", second) == {"both": "both"}
        assert field(100, b"own") in (next(iter(b.subscribe(start="first", end="now"))).raw or b"")


def test_a_copy_without_its_body_gets_advice_that_works() -> None:
    stored(node.port, [event(register("copied"), number_field(1, 5), "a", "advice")])
    row = {"type": "copied", "source": "advice", "time": time.time_ns(), "ingestion_id": "1-1-0", "copied": {"qty": 5}}
    with connect(node) as client:
        assert "`sluice query --json`" in client.send(row, check=False).refusals[0].message
    export = Path(WORK, "export.json")
    export.write_bytes(node.cli("query", "--source", "advice", "--json").stdout)
    done = node.cli("send", str(export), "--address", "127.0.0.1:%d" % node.port)
    assert b"duplicates  1" in done.stdout


@pytest.mark.parametrize("name, path", [("m", "m"), ("wrapped", "detail.wrapped")])
def test_readers_end_when_the_schema_of_their_pattern_is_deleted(name: str, path: str) -> None:
    number, where = register(name), {path: {"qty": [5]}}
    stored(node.port, [event(number, number_field(1, 5), "before", name)])
    query = urllib.parse.urlencode({"where": json.dumps(where), "from": "first", "format": "ndjson"})
    with (connect(node) as client,
          urllib.request.urlopen("http://127.0.0.1:%d/subscribe?%s" % (HTTP_PORT, query), timeout=WAIT_S) as http,
          tail("--where", json.dumps(where)) as (process, printed)):
        readers = [iter(client.subscribe(name + n, where, start="first", group=n == "many")) for n in ("one", "many")]
        assert [next(reader).id for reader in readers] == ["before"] * 2 and b"before" in http.readline()
        shows(printed, '"qty":5')
        node.cli("schema", "delete", name, "--yes")
        stored(node.port, [event(number, number_field(1, 5), "after", name)])
        for reader in readers:
            with pytest.raises(sluice.RequestError, match="a schema was deleted"):
                next(reader)
        assert b"a schema was deleted" in http.read()
        assert process.wait(WAIT_S) != 0 and "a schema was deleted" in printed.read_text()
        with pytest.raises(sluice.RequestError):
            list(client.subscribe(name + "one", where, end="now"))
    register(name)
    with connect(node) as client:
        assert "after" in [e.id for e in client.subscribe(name + "one", where, end="now")]


def test_a_tail_follows_a_change_of_the_schema() -> None:
    number = register("ord")
    stored(node.port, [event(number, number_field(1, 5), "narrow", "widened")])
    with tail("--source", "widened") as (_, printed):
        shows(printed, '{"qty":5}')
        register("ord", "int64 qty = 1; string desk = 2;")
        stored(node.port, [event(number, number_field(1, 2 ** 40) + field(2, b"d"), "wide", "widened")])
        shows(printed, '{"qty":%d,"desk":"d"}' % 2 ** 40)


def test_exports_keep_their_shape_while_schemas_change() -> None:
    """each is far longer than the buffers on its way, and is read to its end only after the changes"""
    numbers = register("changed", "string note = 1;"), 115, register("deleted", "string note = 1;")
    node.set("type.untyped", "115")
    for at in range(0, 3000, 10):
        stored(node.port, [event(numbers[n % 3], field(1, os.urandom(3000).hex().encode()), "e%d" % n, "shapes")
                           for n in range(at, at + 10)])
    chosen = "type,schemaError,bodyBase64"
    commands = [("query", "--json"), ("query", "--format", "csv"), ("query", "--shape", "envelope"),
                ("query", "--format", "arrow", "--columns", chosen), ("query", "--json", "--columns", chosen),
                ("replay", "--from", "1h ago", "--target", "stdout")]
    url = "http://127.0.0.1:%d/events?source=shapes&limit=0&format=" % HTTP_PORT

    def read_all(meanwhile: Callable[[], None]) -> list[str]:
        with contextlib.ExitStack() as stack:
            streams: list[Any] = [stack.enter_context(subprocess.Popen(
                [os.path.join(BIN, "sluice"), *words, "--source", "shapes", "--socket", node.socket],
                stdout=subprocess.PIPE)).stdout for words in commands]
            streams += [stack.enter_context(urllib.request.urlopen(url + form, timeout=WAIT_S))
                        for form in ("ndjson", "csv")]
            beginnings = [stream.read(100_000) for stream in streams]
            meanwhile()
            exports = [beginning + stream.read() for beginning, stream in zip(beginnings, streams)]
        assert all(len(text) > 3000 * 6000 for text in exports)
        return [hashlib.sha256(text).hexdigest() for text in exports]

    def change() -> None:
        register("changed", "string remark = 1; int32 qty = 2;")
        node.set("type.untyped", "")
        node.set("type.renamed", "115")
        register("renamed", "int32 qty = 1;")
        node.cli("schema", "delete", "deleted", "--yes")

    before = read_all(lambda: None)
    assert read_all(change) == before
    assert [row["type"] for row in lines(node, "query", "--source", "shapes", "--limit", "2")] == ["changed", "renamed"]


def test_a_dead_letter_names_the_field_that_does_not_fit() -> None:
    node.set("type.late", "120")
    stored(node.port, [event(120, field(1, b"\xff"), "text", "late"), event(120, number_field(2, 2**40), "n", "late")])
    register("late", "string account = 1; int32 qty = 2;")
    target = json.dumps({"webhook": "http://127.0.0.1:%d/" % free_port(), "body": "[{{late.account}}, {{late.qty}}]"})
    node.cli("rule", "set", "late", "--pattern", '{"source": ["late"]}', "--target", target, "--from", "first")
    wait_until(lambda: len(lines(node, "deadletter", "list")) == 2, "both events are dead letters")
    assert sorted(letter["error"].partition(": ")[2] for letter in lines(node, "deadletter", "list")) == [
        "late.account is not UTF-8", "late.qty is outside the range of int32"]


def store_a_misfit(name: str, number: int) -> dict[str, Any]:
    """Stores three events before their schema, which the second does not fit. Returns a pattern for the others."""
    node.set("type." + name, str(number))
    stored(node.port, [event(number, number_field(1, qty) + number_field(2, 1), id_, name)
                       for id_, qty in (("first", 5), ("misfit", 2 ** 40), ("last", 6))])
    register(name, "int32 qty = 1; int32 lots = 2;")
    return {name: {"qty": [{"numeric": [">", 0]}]}}


@pytest.mark.parametrize("group", [False, True])
def test_a_subscription_warns_if_its_pattern_reads_a_misfit(group: bool) -> None:
    name = "unread%d" % group
    where = store_a_misfit(name, 121 + group)
    with connect(node) as client, warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")

        def ids(reader: str, pattern: dict[str, Any], count: int) -> list[Any]:
            events = client.subscribe(name + reader, pattern, start="first", group=group)
            return [e.id for e in itertools.islice(events, count)]

        assert ids("good", {name: {"lots": [1]}}, 3) == ["first", "misfit", "last"] and not caught
        assert ids("bad", where, 2) == ["first", "last"]
        assert [w.category for w in caught] == [sluice.MisfitWarning]
        if not group:  # the warning also comes without any event
            assert list(client.subscribe(where={name: {"qty": [7]}}, start="first", end="now")) == []
            assert len(caught) == 2


def test_http_and_tails_warn_if_their_pattern_reads_a_misfit() -> None:
    where = json.dumps(store_a_misfit("unseen", 123))

    def answer(more: str = "") -> str:
        query = urllib.parse.urlencode({"where": where, "from": "first", "to": "now"}) + more
        with urllib.request.urlopen("http://127.0.0.1:%d/subscribe?%s" % (HTTP_PORT, query), timeout=WAIT_S) as http:
            return str(http.read().decode())

    assert answer().count('event: warning\ndata: {"warning":"events may be left out') == 1
    for more, key in ("", "error"), ("&heartbeat-s=3", "warning"):
        *events, last = map(json.loads, answer("&format=ndjson" + more).splitlines())
        assert [e["unseen"]["qty"] for e in events] == [5, 6] and "do not fit" in last[key]
    done = node.cli("tail", "--from", "first", "--no-follow", "--where", where)
    assert len(done.stdout.splitlines()) == 2 and done.stderr.count(b"do not fit") == 1


def test_only_the_rule_whose_pattern_reads_a_misfit_reports_it() -> None:
    patterns = {"unruled": store_a_misfit("unruled", 124), "ruled": {"unruled": {"lots": [1]}}}
    for name, pattern in patterns.items():
        node.cli("rule", "set", name, "--pattern", json.dumps(pattern), "--target", "file:%s.jsonl" % name,
                 "--from", "first")

    def shown(name: str) -> str:
        return str(node.cli("rule", "show", name, "--json").stdout.decode())

    wait_until(lambda: "does not fit the schema" in shown("unruled"), "the rule reports the misfit")
    wait_until(lambda: json.loads(shown("ruled"))["delivered"] == 3, "the other rule has delivered all")
    assert "does not fit" not in shown("ruled")


def test_a_descriptor_set_must_be_binary_and_not_compressed() -> None:
    packed = gzip.compress(Path(Proto().descriptors).read_bytes())
    for name, data in ("set.json", b'{"file": []}'), ("set.binpb.gz", packed):
        Path(WORK, name).write_bytes(data)
        done = node.cli("schema", "set", "t", os.path.join(WORK, name), code=None)
        assert done.returncode != 0 and b"must be binary, and not JSON or compressed" in done.stderr
