"""test_bad_events.py - a few events that a target never takes hold up no others, and an outage costs no more for it."""
import json

import pytest

from rule_rig import QUICK, check_order, ids, put, reaches, send
from sluice_node import Node, expect, expect_equal
from target_servers import Nats, Webhook

STAYS_OPEN = {"pause": "1h"}


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node
    node = Node()
    node.start()
    yield
    node.stop()


class Picky(Webhook):
    """Answers with the status if a request has one of the `bad` ids. `taken` has the events of the others."""

    def __init__(self, bad, status=500):
        super().__init__()
        self.bad, self.status, self.taken, self.answer = set(bad), status, [], self.judge

    def judge(self, request):
        body = json.loads(request.body)
        events = body if isinstance(body, list) else [body]
        if self.bad & set(ids(events)):
            return self.status
        self.taken.extend(events)
        return 200


@pytest.mark.parametrize("concurrency, passing", [(1, 94), (3, 88)])  # the others share a group with a bad one
def test_others_pass(concurrency, passing):
    """other symbols pass events that wait for a retry, their own do not, and restarts neither repeat nor lose any"""
    name = "pass%d" % concurrency
    with Picky([0, 1, 2]) as hook:
        put(node, name, name, {"webhook": hook.url}, retry={"interval": "1h"}, concurrency=concurrency)
        send(node, name, range(100))
        reaches(node, name, delivered=passing)
        node.stop()
        node.start()
        send(node, name, [199])
        reaches(node, name, delivered=passing + 1)
        node.stop()
        hook.bad.clear()
        node.start()
        reaches(node, name, delivered=101, failed=0)
        expect_equal(sorted(ids(hook.taken)), [*range(100), 199], "delivered")
        check_order(hook.taken)


@pytest.mark.parametrize("status, batch", [(400, 1), (404, 1), (500, 1), (500, 50)])
def test_only_bad_ones_die(status, batch):
    """bad events in a row open no breaker, and take no others of their batch with them"""
    name, bad = "row%d-%d" % (status, batch), [3, 4, 5, 6, 7, 70]
    with Picky(bad, status) as hook:
        put(node, name, name, {"webhook": hook.url, "batch": batch}, retry=QUICK, breaker=STAYS_OPEN)
        send(node, name, range(100))
        reaches(node, name, delivered=94, deadLetters=6, breaker="closed")
        expect_equal(sorted(ids(hook.taken)), [n for n in range(100) if n not in bad], "delivered")
        check_order(hook.taken)


@pytest.mark.parametrize("status, requests", [(500, 5 + 16), (503, 5)])
def test_outage(status, requests):
    """a target that takes nothing opens its breaker after one dead letter"""
    name = "out%d" % status
    with Picky(range(50), status) as hook:
        put(node, name, name, {"webhook": hook.url}, retry=QUICK, breaker=STAYS_OPEN)
        send(node, name, range(50))
        reaches(node, name, breaker="open", deadLetters=1, failedAttempts=requests)


def test_subject_without_stream():
    """later batches pass an event whose subject NATS does not take"""
    with Nats(subjects=["events.SYM49"]) as nats:
        put(node, "nats", "nats", {"nats": nats.url, "subject": "events.{{symbol}}", "batch": 2},
            retry={"interval": "1h"})
        send(node, "nats", [0, 49, 99, 1, 149, 199])
        expect("no stream" in reaches(node, "nats", delivered=4, failed=0)["error"], "the error")
