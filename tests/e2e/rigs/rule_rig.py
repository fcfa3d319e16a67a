"""rule_rig.py - what the tests of rules share: rules as dictionaries, and what a node says of them."""
import json
import os

from sluice_node import Stream, expect, expect_equal, trade, wait_until

QUICK = {"interval": "1ms"}


def put(node, name, source, target, *more, code=0, **keys):
    """Sets a rule for the events of a source. Unless the test says so, no attempt fails because the machine is slow."""
    rule = {"pattern": {"source": [source]}, "target": target, **keys,
            "retry": {"timeout": "1h", **keys.get("retry", {})}}
    if "alarm" in keys:
        del rule["pattern"]
    args, text = ("rule", "set", name, "--file", "-", *more), json.dumps(rule).encode()
    return node.insist(*args, text=text) if code == 0 else node.cli(*args, text=text, code=code)


def send(node, source, numbers, padding=0):
    """Trades whose ids and sequences are these numbers. Their symbols repeat after 50."""
    numbers = list(numbers)
    with Stream(node.port) as s:
        for at in range(0, len(numbers), 50):
            batch = [trade(source, b"%d" % n, n, padding) for n in numbers[at:at + 50]]
            expect_equal(s.batch(batch).accepted, len(batch), "accepted")


def lines(node, *args, code=0):
    return [json.loads(line) for line in node.cli(*args, "--json", code=code).stdout.splitlines()]


def reaches(node, name, **wanted):
    """Waits until `rule show` has these values, and returns all of it."""
    seen = {}

    def there():
        done = node.cli("rule", "show", name, "--json", code=None)
        seen.update(json.loads(done.stdout or "{}"))
        return done.returncode == 0 and all(seen.get(k) == v for k, v in wanted.items())
    try:
        wait_until(there, "the rule %s has %s" % (name, wanted))
    except Exception as e:
        e.add_note("it has %s" % seen)
        raise
    return seen


def ids(events):
    return [int(e["id"]) for e in events]


def in_file(node, name):
    """The events in whole lines of a file target."""
    path = os.path.join(node.keys["rules.files_dir"], name)
    try:
        with open(path, encoding="utf-8") as f:
            return [json.loads(line) for line in f.read().split("\n")[:-1]]
    except FileNotFoundError:  # not written yet, or just rotated
        return []


def check_order(events):
    """The first delivery of each event comes after those of its symbol's earlier events."""
    last, seen = {}, set()
    for e in events:
        if (e["source"], e["id"]) in seen:
            continue
        seen.add((e["source"], e["id"]))
        place = tuple(map(int, e["ingestionId"].split("-")))
        expect(place > last.get(e["symbol"], ()), "out of order:", e, "after", last.get(e["symbol"]))
        last[e["symbol"]] = place


def ingestion_id(node, source, number):
    return node.json("get", "--source", source, str(number))["enrichment"]["ingestionId"]
