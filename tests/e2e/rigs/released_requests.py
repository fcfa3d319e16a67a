"""released_requests.py - sends a list of HTTP requests, and takes the form of each answer.

A line has the status, the method and the target, then headers and the body of a POST, each after " | ". @now stands for
the time in nanoseconds, @id for the place of the first event that was sent, and @event for a trade as protobuf. A
line that begins with `until` is repeated until it has its status, and `join NAME` gives that consumer group a member.
`schema TYPE` gives that type the schema of schema_rig.py.
The forms are those of released_commands.py: a later release may add to them, and take nothing away.
"""
import contextlib
import gzip
import http.client
import json
import re
import time

from kept_node import joined
from released_commands import columns, shape
from schema_rig import Proto
from sluice_node import WAIT_S, trade, wait_until

HEADERS = ("Access-Control-Allow-Origin", "Access-Control-Allow-Methods", "Access-Control-Allow-Headers", "Allow")


def metrics(text):
    """The type of each metric, and the names of its labels."""
    found = {name: {"type": kind} for name, kind in re.findall(r"^# TYPE (\S+) (\S+)", text, re.M)}
    for name, labels in re.findall(r"^(\w+)\{(.*)\}", text, re.M):
        family = found[name if name in found else name.rpartition("_")[0]]
        family.update({label: "label" for label in re.findall(r'(\w+)="(?:[^"\\]|\\.)*"', labels)})
    return found


def messages(text):
    """Server-sent events: the fields that they have, and the shape of their data."""
    return {"fields": {name: "field" for name in re.findall(r"^(id|data):", text, re.M)},
            "data": shape([json.loads(data) for data in re.findall(r"^data: ?(\{.*)", text, re.M)])}


def form_of(target, kind, text):
    if target == "/openapi.json":
        return {path: dict.fromkeys(methods, "operation") for path, methods in json.loads(text)["paths"].items()}
    readers = {"application/json": lambda: shape(json.loads(text)),
               "application/x-ndjson": lambda: shape([json.loads(row) for row in text.splitlines() if row.strip()]),
               "text/csv": lambda: columns(text), "text/event-stream": lambda: messages(text),
               "text/plain": lambda: metrics(text)}
    return readers[kind]() if kind in readers else "null"


def ask(node, *request):
    with contextlib.closing(http.client.HTTPConnection(node.keys["http.listen"], timeout=WAIT_S)) as connection:
        connection.request(*request)
        answer = connection.getresponse()
        return answer, answer.read().decode(errors="replace")


def run(node, lines):
    """Returns what released_commands.run() does, with statuses for exit codes."""
    done, now, place, members = [], str(time.time_ns()), "", contextlib.ExitStack()
    for line in lines:
        if line.startswith("join "):
            members.enter_context(joined(node, line.removeprefix("join ")))
            continue
        if line.startswith("schema "):
            Proto().register(node, line.removeprefix("schema "))
            continue
        first, *headers = line.removeprefix("until ").replace("@now", now).replace("@id", place).split(" | ")
        wanted, method, target = first.split()
        body = headers.pop().encode() if method == "POST" else None
        if body == b"@event":
            body = trade("web", b"protobuf")
        if "Content-Encoding: gzip" in headers:
            body = gzip.compress(body)
        request = method, target, body, dict(header.split(": ", 1) for header in headers)
        if line.startswith("until "):
            wait_until(lambda: ask(node, *request)[0].status == int(wanted), line)
        if target == "/archive" and "archive.url" in node.keys:
            wait_until(lambda: node.status().archive.safe_ns, "the bucket has a newest time")
        if target == "/archive" and "table.url" in node.keys:
            node.insist("table", "status", "--wait")
        answer, text = ask(node, *request)
        kind = answer.getheader("Content-Type", "").partition(";")[0]
        form = {"type": kind, "headers": {name: "header" for name in HEADERS if answer.getheader(name)},
                "body": "null" if method == "HEAD" else form_of(target, kind, text)}
        if method == "POST" and not place:
            place = json.loads(text)["events"][0]["ingestionId"]
        done.append((line, answer.status == int(wanted), answer.status, form, text[:500]))
    members.close()
    return done
