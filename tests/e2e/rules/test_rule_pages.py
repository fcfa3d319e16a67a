"""test_rule_pages.py - the commands and files on the pages about rules, dead letters and alarms work as written."""
import json
import os
from pathlib import Path

import pytest

from pages import blocks, expect_shown, section, shell
from rule_rig import reaches
from sluice_node import ROOT, WORK, Node, expect, expect_equal
from target_servers import Webhook


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node, hook
    node, hook = Node(), Webhook()
    node.start()


def examples(page, language, title=None):
    """The blocks of a page, or of its section with this title."""
    with open(os.path.join(ROOT, "docs/rules", page), encoding="utf-8") as f:
        text = section(f.name, title) if title else f.read()
    text = text.replace("localhost:8080", "127.0.0.1:%d" % hook.port)
    found = blocks(text.replace("sluice send", "sluice send --address 127.0.0.1:%d" % node.port), language)
    expect(found, page, "has no block of", language)
    return found


def run(page, *words, title=None):
    shell("export SLUICE_SOCKET=%s\n" % node.socket + "".join(examples(page, "sh", title)), WORK, words)


def test_rules():
    """the first rule delivers, and the file and options change it"""
    run("rules.md", "would have delivered 0 of 0 events", "large is set", title="A first rule")
    wanted = node.json("rule", "test", "large")["events"]
    expect(wanted > 0, "the example matches nothing")
    reaches(node, "large", delivered=wanted)
    expect_equal([e["size"] >= 900 for e in hook.events()], [True] * wanted, "delivered")
    node.cli("rule", "set", "--file", "-", text=examples("rules.md", "yaml")[0].encode())
    before = reaches(node, "large")["definition"]
    node.cli("rule", "set", "large", "--rate", "5", "--on-failure", "none")
    del before["on_failure"]
    expect_equal(reaches(node, "large")["definition"], {**before, "rate": 5}, "after options have changed two keys")
    expect(b"given twice" in node.cli("rule", "set", "large", "--rate", "5", "--rate", "6", code=2).stderr, "an option")
    shown = node.cli("rule", "show", "large").stdout.split(b"definition")[1]
    again = node.cli("rule", "set", "large", "--file", "-", text=shown).stdout
    expect(b"large is unchanged" in again, "its definition")


def test_json_file():
    """a file from json.dumps() is read as it was meant, with its surrogate pairs"""
    names = ["\U0001f600", '\\ud83d\\ude00"\U00010000\U0010fffd\u00e9\\']
    text = json.dumps({"pattern": {"source": names}, "target": {"webhook": "http://127.0.0.1:%d/" % hook.port}})
    node.cli("rule", "set", "wide", "--file", "-", text=text.encode())
    expect_equal(reaches(node, "wide")["definition"]["pattern"], {"source": names}, "the pattern")
    wrong = text.replace('"target"', '"tarket"')
    said = node.cli("rule", "set", "wide", "--file", "-", text=wrong.encode(), code=2).stderr.decode()
    expect(":1:%d: " % (wrong.index('"tarket"') + 1) in said, said)


def test_a_field_of_your_own() -> None:
    """each query of the recipe selects one of the two trades, and the rule posts the hedge's fee"""
    page, fees = Path(ROOT, "docs/send/custom-fields.md").read_text("utf-8"), Webhook()
    with Node("fields") as own:
        script = "".join(blocks(page, "sh")).replace("localhost:8080", f"127.0.0.1:{fees.port}")
        script = script.replace("sluice send", f"sluice send --address 127.0.0.1:{own.port}")
        printed = shell(f"export SLUICE_SOCKET={own.socket}\n{script}", own.home, ["hedges is set"])
        expect_shown(page, printed)
        expect_equal(printed.count('"strategy"'), 2, "events in the results")
        reaches(own, "hedges", delivered=1)
    expect_equal(fees.events(), [json.loads(body) for body in blocks(page, "json")], "delivered")


@pytest.mark.needs("test_rules")
def test_dead_letters_and_alarms():
    """the commands for dead letters and alarms are taken"""
    run("rules.md", "there are no such dead letters", "0 dead letters would be redriven", title="Dead letters")
    run("alarms.md", "slow is set", "state         no data")
    node.stop()
