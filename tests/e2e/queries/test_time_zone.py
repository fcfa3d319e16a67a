"""test_time_zone.py - a time without a zone is read in the zone of --time-zone or of time.zone, and in no other."""
import json
import os
import pty
import subprocess
import urllib.error
import urllib.request
from datetime import datetime
from typing import Any
from zoneinfo import ZoneInfo

import pytest

import sluice
from archive_rig import EAGER, archived
from sluice_node import BIN, WAIT_S, WORK, Node, free_port, wait_until

# One trade at 10:00 in each of these zones, with the zone as its source.
TEN = {"Asia/Tokyo": "01:00", "UTC": "10:00", "America/New_York": "15:00"}
RANGE = "--from", "2024-03-05 10:00", "--to", "2024-03-05 10:01"
URL_RANGE = "from=2024-03-05+10:00&to=2024-03-05+10:01"
TIME = "2024-03-05 10:00"
CHANGES = [("log", "prune", "--yes", "--before", TIME), ("subscription", "seek", "prices", "--to", TIME),
           ("withdraw", "add", "UTC", "1-1", "1-4", "--yes", "--from", TIME), ("gaps", "accept", "feed", TIME),
           ("rule", "set", "all", "--pattern", '{"type": ["trade"]}', "--target", "http://127.0.0.1:1", "--from", TIME)]
QUERIES = [("query", "--from", TIME), ("query", "--as-of", TIME), ("query", "--to", "today"),
           ("gaps", "--to", "10:00"), ("tail", "--no-follow", "--from", TIME), ("book", "X", "--at", TIME),
           ("audit", "list", "--from", "yesterday"), ("replay", "--target", "-", "--from", "2024-03-05"),
           ("archive", "list", "--from", TIME), ("xdp", "policy", "suggest", "--from", TIME)]


def new_node(name: str, **keys: Any) -> Node:
    return Node(name, **{"http__listen": f"127.0.0.1:{free_port()}", "log__segment_bytes": "4MiB",
                         "dedupe__memory_bytes_max": "16MiB", **keys})


def send(node: Node, *events: dict[str, Any]) -> None:
    lines = [json.dumps({"type": "trade", "symbol": "X", "id": "1", "price": 1, "size": 1, **e}) for e in events]
    node.cli("send", "--address", f"127.0.0.1:{node.port}", "--history", "--json", "-", text="\n".join(lines).encode())


def send_ten_o_clock(node: Node) -> None:
    send(node, *[{"source": zone, "timestamp": f"2024-03-05T{utc}:00Z"} for zone, utc in TEN.items()])


def sources(node: Node, *options: str) -> list[str]:
    return [json.loads(line)["source"] for line in node.cli("query", "--json", *options).stdout.splitlines()]


def get(node: Node, target: str) -> dict[str, Any]:
    try:
        with urllib.request.urlopen(f"http://{node.keys['http.listen']}{target}") as response:
            return {"Sluice-Warnings": response.headers["Sluice-Warnings"], **json.load(response)}
    except urllib.error.HTTPError as e:
        assert e.code == 400
        return dict(json.load(e))


def client_of(node: Node) -> sluice.Client:
    return sluice.Client([f"127.0.0.1:{node.port}", "http://" + node.keys["http.listen"]])


def in_tokyo() -> str:
    return f"{datetime.now(ZoneInfo('Asia/Tokyo')):%F %T.%f}"


def test_without_a_zone_such_a_time_is_refused() -> None:
    with new_node("none") as node:
        send_ten_o_clock(node)
        restore = ("restore", "--from", node.data, "--to", os.path.join(WORK, "never"), "--at", TIME)
        for words in *CHANGES, *QUERIES, restore, ("query", "--dir", node.data, *RANGE):
            said = node.cli(*words, code=2).stderr
            assert b"--time-zone" in said and b"config set time.zone" in said, words
        for target in "/events?from=9:30", "/bars?to=today", "/gaps?to=9:30", "/subscribe?from=9:30", "/book?at=9:30":
            assert "give time-zone, or choose the cluster's zone" in get(node, target)["error"]
        with client_of(node) as client, pytest.raises(sluice.RequestError, match="time_zone=.*time.zone"):
            client.subscribe(start=TIME)
        assert sources(node, *RANGE, "--time-zone", "UTC") == ["UTC"]
        assert sources(node, "--from", "2024-03-05T10:00Z", "--to", "1h ago") == ["UTC", "America/New_York"]
        assert b"days of UTC" in node.cli("query", "--bars", "1d").stderr
        for wrong in "Asia/Tokio", "local", "UTC+3":
            node.cli("config", "set", "time.zone", wrong, code=4)


def test_the_setting_applies_everywhere_but_to_files() -> None:
    bucket, backup = (os.path.join(WORK, name) for name in ("bucket", "backup"))
    os.mkdir(bucket)
    with new_node("tokyo", **EAGER, archive__url=bucket) as node:
        node.cli("config", "set", "time.zone", "Asia/Tokyo")
        send_ten_o_clock(node)
        between = in_tokyo()
        send(node, {"source": "later", "timestamp": "2025-01-01T00:00:00Z"})
        archived(node, node.status().applied_index)
        node.cli("backup", backup)
        for place in (), ("--dir", node.data), ("--dir", backup), ("--dir", bucket):
            assert sources(node, *RANGE, *place) == ["Asia/Tokyo"]
        assert sources(node, *RANGE, "--time-zone", "UTC") == ["UTC"]
        assert [e["source"] for e in get(node, "/events?" + URL_RANGE)["events"]] == ["Asia/Tokyo"]
        with client_of(node) as client:
            assert [e.source for e in client.subscribe(start=between, end="now")] == ["later"]
        for origin in backup, bucket:
            node.cli("restore", "--from", origin, "--to", origin + "-restored", "--at", between)
            assert sources(node, "--dir", origin + "-restored") == list(TEN)

        days = node.cli("query", "--bars", "1d", "--to", "2024-04-01", "--json")
        bars = [json.loads(line) for line in days.stdout.splitlines()]
        assert [bar["time"] for bar in bars] == ["2024-03-04T15:00Z", "2024-03-05T15:00Z"] and not days.stderr
        assert get(node, "/bars?length=1d&to=2024-04-01")["bars"] == bars
        said = node.cli("send", "--csv", "-", "--source", "file", "--history", "--address", f"127.0.0.1:{node.port}",
                        text=f"type,timestamp,symbol,price,size\ntrade,{TIME}:00,X,1,1\n".encode(), code=None)
        assert said.returncode != 0 and b"--time-zone" in said.stderr

        keyboard, terminal = pty.openpty()
        os.write(keyboard, b"n\n")
        asked = subprocess.run([BIN + "/sluice", "log", "prune", "--before", between, "--socket", node.socket],
                               stdin=terminal, capture_output=True, text=True, timeout=WAIT_S, check=False)
        os.close(keyboard)
        os.close(terminal)
        assert f"Z ({between[:19]} in Asia/Tokyo)." in asked.stderr and "Go on?" in asked.stderr
        last = f"1-{node.status().applied_index}"
        said = node.cli("withdraw", "add", "Asia/Tokyo", "1-1", last, "--from", TIME, code=2)
        assert b"2024-03-05T01:00:00.000Z (2024-03-05 10:00:00 in Asia/Tokyo)" in said.stderr


def test_the_configuration_fills_the_setting_but_never_replaces_it() -> None:
    def has_problem() -> bool:
        return b"this node's configuration says Asia/Tokyo" in node.cli("status", code=None).stdout

    with new_node("configured", time__zone="Asia/Tokyo") as node:
        send_ten_o_clock(node)
        assert sources(node, *RANGE) == ["Asia/Tokyo"]
        wait_until(lambda: get(node, "/settings")["changes"], "the zone is in the log")
        assert sources(node, *RANGE, "--dir", node.data) == ["Asia/Tokyo"] and not has_problem()
        node.cli("config", "set", "time.zone", "UTC")
        wait_until(has_problem, "the status shows the difference")
        assert sources(node, *RANGE) == ["UTC"]


def test_latest_as_of_a_time_does_not_look_ahead() -> None:
    with new_node("latest") as node:
        send(node, {"source": "known", "timestamp": "2024-03-05T10:00:00Z"})
        then = in_tokyo() + "+09:00"
        assert sources(node, "--latest", "--as-of", then) == ["known"]
        send(node, {"source": "late", "timestamp": "2024-03-05T11:00:00Z"})
        assert b"give --to TIME instead" in node.cli("query", "--latest", "--as-of", then, code=4).stderr
        assert "late arrivals" in get(node, "/latest?as-of=" + then.replace("+", "%2B").replace(" ", "T"))["error"]
        assert sources(node, "--latest", "--as-of", then, "--to", then) == ["known"]
        assert sources(node, "--latest", "--to", then) == ["late"]
        assert sources(node, "--latest", "--as-of", "2024-03-05T11:00Z") == ["late"]  # before the log began
        for length in "7d", "168h", "53w", "2y":
            assert b"1w" in node.cli("query", "--bars", length, code=2).stderr
