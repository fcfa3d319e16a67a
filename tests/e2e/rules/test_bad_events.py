"""test_bad_events.py - a few events that a target never takes hold up no others, and an outage costs no more for it."""
import json

import pytest

from rule_rig import QUICK, check_order, ids, put, reaches, send
from sluice_node import Node, Stream, expect_equal, trade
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
    """with a stated limit, a target that takes nothing opens its breaker after one dead letter"""
    name = "out%d" % status
    with Picky(range(50), status) as hook:
        put(node, name, name, {"webhook": hook.url}, retry={"attempts": 3, **QUICK}, breaker=STAYS_OPEN)
        send(node, name, range(50))
        reaches(node, name, breaker="open", deadLetters=1, failedAttempts=requests)


def batches(hook):
    return [ids(json.loads(r.body)) for r in hook.requests]


@pytest.mark.parametrize("failure", [504, "cut"])
def test_early_batch_comes_again_as_it_was(failure):
    """it keeps its members and its key, a 409 does not refuse it, and its failure opens no breaker"""
    name = "early%s" % failure
    with Webhook() as hook:
        put(node, name, name, {"webhook": hook.url, "batch": 3}, retry=QUICK, breaker={**STAYS_OPEN, "failures": 2})
        # The first connection ends, because libcurl itself repeats a request that is cut on a used one.
        hook.script.extend([(500, {"Connection": "close"}), failure, 200, 200, 409])
        send(node, name, [0, 50, 100, 150, 1, 200, 2])
        reaches(node, name, delivered=7, failed=0)
        expect_equal(batches(hook), [[0, 50, 100], [1, 2], [0, 50, 100], [150], [1, 2], [1, 2], [200]], "the batches")
        expect_equal(len({r.headers["Idempotency-Key"] for r in hook.requests}), 4, "their keys")


def test_unanswered_batch_is_not_split():
    """the receiver may have processed it, and would not know the keys of its parts"""
    with Webhook() as hook:
        put(node, "whole", "whole", {"webhook": hook.url, "batch": 2}, retry={"attempts": 3, **QUICK})
        hook.script.extend([504, 500, 500])
        send(node, "whole", [0, 1])
        reaches(node, "whole", deadLetters=2)
        expect_equal(batches(hook), [[0, 1]] * 3, "the batches")


def test_partial_batch_counts_once():
    """a stop in a batch of which NATS has stored one event and refused one leaves no counts and no dead letter"""
    with Nats(subjects=["events.SYM1", "events.SYM2"], max_msg_size=1500) as nats:
        target = {"nats": nats.url, "subject": "events.{{symbol}}"}
        put(node, "nats", "nats", target, retry={"interval": "1h"})
        with Stream(node.port) as s:
            s.batch([trade("nats", b"%d" % n, n, padding) for n, padding in enumerate([0, 0, 1500])])
        reaches(node, "nats", failedAttempts=1)
        node.stop()
        node.start()
        reaches(node, "nats", failedAttempts=2)
        put(node, "nats", "nats", {**target, "subject": "events.SYM1"})
        reaches(node, "nats", delivered=2, failed=1, deadLetters=1)


def test_change_of_concurrency():
    """a restart repeats neither what has passed before the change, nor what has passed since"""
    name = "change"
    with Picky([0, 1, 2]) as hook:
        for concurrency, numbers, delivered in (1, range(100), 94), (3, [199], 95), (8, [249], 96):
            put(node, name, name, {"webhook": hook.url}, retry={"interval": "1h"}, concurrency=concurrency)
            send(node, name, numbers)
            reaches(node, name, delivered=delivered)
        node.stop()
        hook.bad.clear()
        node.start()
        reaches(node, name, delivered=102, failed=0)
        expect_equal(sorted(ids(hook.taken)), [*range(100), 199, 249], "delivered")
        check_order(hook.taken)
