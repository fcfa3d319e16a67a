"""table_rig.py - for the tests of the table: reads it without an engine, and compares it with queries."""
import calendar
import json
import pathlib
import time
from collections.abc import Callable
from decimal import Decimal
from typing import Any

import parquet_reader
from job_rig import reached
from sluice_node import Node, expect, expect_equal, wait_until

DAY_NS = 86400 * 10 ** 9
EAGER = {"table__delay_s_max": 1, "table__compact_after_s": 1, "dedupe__memory_bytes_max": "16MiB"}


class Avro(parquet_reader.Cursor):
    """The records of a container file without compression."""

    def number(self):
        n = shift = 0
        while (byte := self.take(1)[0]) & 128:
            n, shift = n | (byte & 127) << shift, shift + 7
        n |= byte << shift
        return n >> 1 ^ -(n & 1)

    def blocks(self, item):
        while count := self.number():
            yield from [item() for _ in range(count)]

    def datum(self, schema):
        if isinstance(schema, list):
            return self.datum(schema[self.number()])
        kind = schema if isinstance(schema, str) else schema["type"]
        if kind == "record":
            return {f["name"]: self.datum(f["type"]) for f in schema["fields"]}
        if kind == "array":
            return list(self.blocks(lambda: self.datum(schema["items"])))
        if kind in ("string", "bytes"):
            return self.take(self.number())
        return None if kind == "null" else self.take(1) != b"\0" if kind == "boolean" else self.number()

    def records(self):
        expect_equal(self.take(4), b"Obj\1", "the beginning of an Avro file")
        schema = json.loads(dict(self.blocks(lambda: (self.datum("bytes"), self.datum("bytes"))))[b"avro.schema"])
        while self.take(16) and self.at < len(self.data):
            count, _ = self.number(), self.number()
            yield from [self.datum(schema) for _ in range(count)]


def from_directory(url):
    return pathlib.Path(url.removeprefix("file://")).read_bytes()


def metadata(location, get=from_directory):
    version = int(get(location + "/metadata/version-hint.text"))
    return json.loads(get("%s/metadata/v%d.metadata.json" % (location, version)))


def entries(table: dict[str, Any], get: Callable[[str], bytes] = from_directory) -> list[dict[str, Any]]:
    """What the manifests of the current snapshot say of its files."""
    snapshot = next(s for s in table["snapshots"] if s["snapshot-id"] == table["current-snapshot-id"])
    return [e["data_file"] for manifest in Avro(get(snapshot["manifest-list"])).records()
            for e in Avro(get(manifest["manifest_path"].decode())).records() if e["status"] != 2]


def schema(table: dict[str, Any]) -> dict[str, Any]:
    return next(s for s in table["schemas"] if s["schema-id"] == table["current-schema-id"])


def expect_null_counts(location: str) -> None:
    """Waits until each file has a null count for every column but the structs, and compares it with the rows."""
    columns = {c["id"]: c["name"] for c in schema(metadata(location))["fields"]
               if isinstance(c["type"], str) or c["type"]["type"] != "struct"}
    wait_until(lambda: all({c["key"] for c in f["null_value_counts"]} >= columns.keys()
                           for f in entries(metadata(location))),
               "all columns have null counts")
    for f in entries(metadata(location)):
        rows = parquet_reader.read(from_directory(f["file_path"].decode())).rows()
        expect_equal({columns[c["key"]]: c["value"] for c in f["null_value_counts"]},
                     {name: sum(r.get(name) is None for r in rows) for name in columns.values()}, "the null counts")


def files(location, get=from_directory):
    """The rows of each file of the current snapshot, which are as its manifest says, and sorted."""
    found = {}
    for f in entries(metadata(location, get), get):
        path = f["file_path"].decode()
        data = get(path)
        rows = found[path] = parquet_reader.read(data, may_be_old=True).rows()
        expect_equal((len(rows), len(data)), (f["record_count"], f["file_size_in_bytes"]), "rows and bytes")
        expect_equal({(r["time_ns"] // DAY_NS, r["type"].encode()) for r in rows}, {tuple(f["partition"].values())},
                     "the partition of " + path)
        order = [((r["symbol"] or "").encode(), r["time_ns"]) for r in rows]
        expect(order == sorted(order), path, "is not sorted")
    return found


def ns_of(text):
    return calendar.timegm(time.strptime(text[:19], "%Y-%m-%dT%H:%M:%S")) * 10 ** 9 + int(text[20:29])


def expect_table(node, events, get=from_directory):
    """Waits for the table, which has each event once, as the node's queries give it. Returns its files."""
    reached(node, "table")
    location = node.status().table.location
    found = files(location, get)
    answer = node.insist("query", "--format", "json", "--barrier").stdout
    wanted = [(e["ingestionId"], e["type"], e["source"], e["id"], e.get("symbol"), ns_of(e["timestamp"]),
               Decimal(e["price"]) if "price" in e else None, e.get("risk"))
              for e in (json.loads(line, parse_float=Decimal) for line in answer.splitlines())]
    columns = "ingestion_id", "type", "source", "id", "symbol", "time_ns", "price", "risk"
    got = [tuple(r[c] for c in columns) for rows in found.values() for r in rows]
    expect_equal(len(got), events, "rows")
    expect_equal(sorted(got), sorted(wanted), "the table's rows")
    expect_equal(node.json("table", "verify")["rows"], events, "verified rows")
    return found


def fail_over(one: list[Node], two: list[Node]) -> None:
    """Loses the first region, and forces a failover to the second one, whose nodes were killed earlier."""
    for node in one:
        node.kill()
        node.process = None
    for node in two:
        node.launch()
    wait_until(lambda: all(node.answers() for node in two), "the second region answers")
    two[0].insist("cluster", "failover", "--to", "2", "--yes")
