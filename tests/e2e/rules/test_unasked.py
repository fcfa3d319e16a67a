"""test_unasked.py - rules do nothing that nobody has asked for: a restored copy and a backfill trigger no deliveries,
and a definition puts no credential into the log.
"""
import json
import os
import subprocess
import time

import pytest

from archive_rig import EAGER, archived
from flow_rig import flow, machine
from rule_rig import ids, in_file, ingestion_id, put, reaches, send
from sluice_node import WORK, Node, expect, expect_equal, wait_until
from target_servers import Webhook


def new_node(name: str, **keys: object) -> Node:
    os.mkdir(out := os.path.join(WORK, name + "-out"))
    return Node(name, rules__files_dir=out, rules__secrets_dir=out, **keys)


def paused(node: Node) -> dict[str, str]:
    return {p["subject"]: p["command"] for p in node.json("status")["problems"] if p["code"] == "rule_paused"}


@pytest.mark.parametrize("source", ["backup", "bucket"])
def test_a_restored_copy_delivers_only_once_its_rules_are_enabled(source: str) -> None:
    place = os.path.join(WORK, source)
    os.mkdir(place)
    keys: dict[str, object] = dict(EAGER, archive__url="file://" + place) if source == "bucket" else {}
    node, copy = new_node("of-" + source, **keys), new_node("from-" + source)
    node.start()
    with Webhook() as hook:
        hook.answer = "never"
        target = {"webhook": hook.url}
        put(node, "rule", "a", target)
        put(node, "flow", "a", flow(machine(Done={"Type": "Succeed"})), on_success=target)
        put(node, "alarm", None, target, alarm="nodes_down < 1 in 1s")
        put(node, "off", "a", target, enabled=False)
        send(node, "a", [1])
        wait_until(lambda: len(hook.requests) == 3, "each has a delivery under way")
        if source == "backup":
            node.insist("backup", place)
        else:
            archived(node, node.status().commit_index)
        node.stop()
        hook.answer = 200
        said = node.cli("restore", "--from", place, "--to", copy.data).stdout
        expect(b"sluice rule enable --restored" in said, said)
        names = ["alarm", "flow", "rule"]
        for _ in range(2):
            copy.start()
            expect_equal(paused(copy), {name: "sluice rule enable " + name for name in names}, "problems")
            expect_equal([r["state"] for r in copy.json("rule", "list")], ["paused"] * 3 + ["disabled"], "states")
            copy.stop()
        copy.start()
        put(copy, "new", "a", {"file": "new"}, "--from", "first")
        put(copy, "rule", "a", target, rate=100)
        reaches(copy, "new", delivered=1)
        expect_equal(len(hook.requests), 3, "requests while the rules are paused")
        copy.cli("rule", "disable", "flow")
        copy.cli("rule", "enable", "--restored")
        reaches(copy, "rule", delivered=1)
        wait_until(lambda: reaches(copy, "alarm")["delivered"] > 0, "the alarm notifies")
        copy.stop()
        copy.start()
        expect_equal(paused(copy), {}, "problems after a restart")
        expect_equal([r["name"] for r in copy.json("rule", "list") if not r["enabled"]], ["flow", "off"], "disabled")
    copy.stop()


def test_a_backfill_triggers_only_the_rules_that_ask_for_it() -> None:
    def load(number: int, days_ago: int) -> None:
        event = {"type": "trade", "source": "a", "id": str(number), "symbol": "ZZT", "price": "1", "size": "1",
                 "timestamp": time.time_ns() - days_ago * 86400 * 10**9}
        node.cli("send", "--json", "-", "--history", "--address", "127.0.0.1:%d" % node.port,
                 text=json.dumps(event).encode())

    node = new_node("backfill")
    node.start()
    node.insist("config", "set", "type.step", "64")
    put(node, "live", "a", {"file": "live"})
    put(node, "all", "a", {"log": "step"}, history=True, pattern={"type": ["trade"]})
    put(node, "chained", "a", {"file": "chained"}, pattern={"type": ["step"]})
    load(0, 30)
    load(1, 2)
    reaches(node, "live", delivered=1, backfilled=1)
    reaches(node, "chained", delivered=2, backfilled=0)
    node.insist("config", "set", "skew.past_ms", str(60 * 86400000))
    load(2, 30)
    reaches(node, "live", delivered=2, backfilled=1)
    load(3, 100)
    reaches(node, "live", backfilled=2)
    node.cli("rule", "enable", "live", "--from", ingestion_id(node, "a", 3))
    reaches(node, "live", delivered=3)
    expect_equal(ids(in_file(node, "live")), [1, 2, 3], "delivered")
    node.stop()


def test_a_credential_reaches_its_webhook_but_not_the_log() -> None:
    node, secret = new_node("credentials"), 'made-up"1234'
    node.start()
    with open(os.path.join(node.keys["rules.secrets_dir"], "pager"), "w", encoding="utf-8") as f:
        f.write(secret)
    with Webhook() as hook:
        for more in ({"webhook": hook.url + "?token=made-up"}, {"headers": {"X-Api-Key": "made-up"}},
                     {"token": "made-up"}):
            expect(put(node, "leak", "a", {"webhook": hook.url, **more}, code=4).stderr, "no reason")
        put(node, "page", "a", {"webhook": hook.url, "body": '{"api_key": "{{secret}}"}', "secret_body": "pager"})
        send(node, "a", [1])
        reaches(node, "page", delivered=1)
        expect_equal(hook.events(), [{"api_key": secret}], "the body")
    node.stop()
    found = subprocess.run(["grep", "-rlF", "made-up", node.data], capture_output=True)
    expect_equal((found.returncode, found.stdout), (1, b""), "files with the credential")
