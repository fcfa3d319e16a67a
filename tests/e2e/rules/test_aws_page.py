"""test_aws_page.py - the commands of "Coming from AWS" work as written, on the example that comes with Sluice.

Each line of a block of text on that page is a part of what the commands print.
"""
import json
import os
import re
import shutil

from pages import blocks, section, shell
from sluice_node import ROOT, WORK, expect, expect_equal, free_port
from target_servers import Webhook

EXAMPLE = os.path.join(ROOT, "deploy/examples/aws")
BEFORE = "trap 'kill $(jobs -p) 2>/dev/null || true; wait' EXIT\n"
# The rule "back" delivers the six bodies, the two items of the export, and the new event of the replay.
AFTER = """
until sluice rule show back --json | grep -Eq '"delivered": ?9'; do sleep 0.1; done
until sluice rule show market --json | tee market.json | grep -Eq '"succeeded": ?6'; do sleep 0.1; done
sluice query --symbol OLDCO~ --source market.data --shape envelope >envelopes.jsonl
sluice query --symbol OLDCO~ --source market.data --json >old.jsonl
sluice send --json export.jsonl --format dynamodb --history --address 127.0.0.1:7400 | tee again.txt
sluice ledger --json >ledger.json
sluice rule list --json >rules.json
kill %1
wait %1
"""


def read(*path):
    with open(os.path.join(*path), encoding="utf-8") as f:
        return f.read()


def test_the_example_and_the_steps_of_a_move():
    old_api, where = Webhook(), shutil.copytree(EXAMPLE, os.path.join(WORK, "aws"),
                                                ignore=shutil.ignore_patterns("sluice-*"))
    ports = {"7400": free_port(), "7480": free_port(), "9001": free_port(), "8080": old_api.port}

    def moved(text):
        return re.sub(r"\b(7400|7480|9001|8080)\b", lambda found: str(ports[found[0]]), text)

    for name in ("start.sh", "sluiced.yaml"):
        with open(os.path.join(where, name), "w", encoding="utf-8") as f:
            f.write(moved(read(EXAMPLE, name)))
    page = read(ROOT, "docs/operate/migrate-from-aws.md")
    said = shell(BEFORE + moved("".join(blocks(page, "sh")) + AFTER), where, "".join(blocks(page, "text")).splitlines())

    expect("\n3\n" in said, "the count of step 4", said)
    expect("duplicates  2" in read(where, "again.txt"), read(where, "again.txt"))
    expect_equal(json.loads(read(where, "ledger.json"))["refusals"], [], "refusals")
    replayed, envelopes, old = ([json.loads(line) for line in read(where, name).splitlines()]
                                for name in ("replay.jsonl", "envelopes.jsonl", "old.jsonl"))
    for sent, got, event in zip(replayed, envelopes[1:], old[1:], strict=True):
        names = "source", "detail-type", "time", "resources", "detail"
        expect_equal([got[name] for name in names], [sent[name] for name in names], "an event of the bus")
        expect_equal(event["timestamp"][:23], sent["detail"]["timestamp"][:23], "its time")
    item = old[0]["envelope"]["item"]
    expect_equal((item["PK"], item["eventData"]["enrichment"]["risk_score"]), ("EVENT#trade", 1), "the rest of an item")

    market = json.loads(read(where, "market.json"))
    expect_equal(market["definition"]["pattern"], json.loads(read(EXAMPLE, "pattern.json")), "the rule's pattern")
    expect_equal([market["executions"][k] for k in ("started", "succeeded")], [6, 6],
                 "executions: none for the export, and one for the replay")
    expect_equal(sorted(r["name"] for r in json.loads(read(where, "rules.json"))), ["back", "errors", "market", "slow"],
                 "the rules")
    expect_equal(read(where, "sluice-out/runner.log").count("is compensated after RangeError"), 1, "alerts")
    for line in read(EXAMPLE, "producers.jsonl").splitlines():
        expect(json.loads(line) in old_api.events(), "the old system has not got", line)


def test_the_page_on_the_language():
    text = section("docs/reference/states-language.md", "Try a definition")
    shell("".join(blocks(text, "sh")), EXAMPLE, ["Compensate calls compensation", 'succeeded: {"compensated":true}'])
    said = shell("sluice flow test state-machine.json --event event.json --mock - 2>&1 <<'END' || true\n%sEND"
                 % blocks(text, "json")[0], EXAMPLE, [])
    expect('6.000  Validate exited: {"valid":true}' in said, said)
