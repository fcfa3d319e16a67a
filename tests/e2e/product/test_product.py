"""test_product.py - one seeded history with every feature switched on, in which all readers must agree with
product_model.py. The seed draws the events, the order of the operations, the questions and how they are asked."""
from collections.abc import Callable

import pytest

from product_model import Question
from product_rig import Product
from s3_server import S3Server
from sluice_node import FULL, SEED, expect, expect_equal

SCALE = 4 if FULL else 1  # of the events
DIRECTORIES = "data", "backup", "bucket"


def live(p: Product, questions: list[Question], *operations: Callable[[], None]) -> None:
    """Runs the operations in a random order, among new events. Some questions follow each, so that an answer that the
    node has cached too long shows."""
    for operation in p.luck.sample(operations, len(operations)):
        p.send(p.luck.randint(1, 60) * SCALE)
        operation()
        p.check(p.luck.sample(questions, 2))


def check_all(p: Product, questions: list[Question], *tiers: str) -> None:
    expect_equal(p.tiers(), set(tiers), "the tiers of the events")
    p.check(questions)
    p.check_withdrawn()
    p.check_doubts()
    p.check_single_events()
    p.check_new_rule()
    p.check_rules()
    p.check_table()
    expect_equal(p.tiers(), set(tiers), "the tiers of the events afterwards")


def test_all_readers_agree_with_the_model(monkeypatch: pytest.MonkeyPatch) -> None:
    with S3Server() as store:
        monkeypatch.setenv("AWS_ENDPOINT_URL", store.endpoint)
        store.page = 1000
        p = Product(SEED, store)

        # The same questions are asked of the same events in each tier, and without a node.
        p.send(400 * SCALE)
        live(p, p.draws.questions(p.model, 1), p.withdraw, p.withdraw, p.withdraw, p.undo, p.evolve, p.evolve,
             p.toggle_schema, p.resend, p.kill, p.restart, p.back_up, p.prefer)
        questions = p.draws.questions(p.model, 3)
        check_all(p, questions, "open")
        p.seal()
        check_all(p, questions, "sealed")
        p.pack()
        check_all(p, questions, "packed")
        p.archive()
        check_all(p, questions, "archived")
        expect(any(method == "GET" and "/packs/" in path for method, path in store.requests),
               "the node has read packs from the bucket")
        for place in DIRECTORIES:
            p.check(questions, place)

        # Cancels, withdrawals and changes of schemas now reach events in other tiers.
        live(p, questions, p.withdraw, p.undo, p.evolve, p.resend, p.seal, p.kill, p.back_up)
        p.pack()
        live(p, questions, p.withdraw, p.toggle_schema, p.evolve, p.seal, p.kill, p.prefer)
        p.seal()
        live(p, questions, p.withdraw, p.resend, p.evolve, p.restart)
        questions = p.draws.questions(p.model, 3)
        check_all(p, questions, "archived", "packed", "sealed", "open")
        p.check(questions, p.luck.choice(DIRECTORIES))

        # The history goes on in restored clusters.
        for source in "backup", "bucket":
            p.restore(source)
            questions = p.draws.questions(p.model, 1)
            live(p, questions, p.withdraw, p.undo, p.evolve, p.resend, p.kill)
            check_all(p, questions, *p.tiers())
        p.node.cli("table", "verify")
        p.node.stop()
        p.say(len(p.rows), "answers had", sum(p.rows), "rows;", p.rows.count(0), "were empty")
        expect(p.rows.count(0) < len(p.rows) / 2, "most answers have rows")
