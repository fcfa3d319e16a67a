"""test_postgresql.py - the exactly-once example for PostgreSQL, with members that stop within a transaction.

test_group_cluster.py runs it through a forced failover.
"""
import signal
import subprocess
from collections.abc import Iterator

import pytest

from adapters import LANGUAGES
from example_rig import SHORT_STALL_S
from group_rig import Feed
from postgresql_rig import PostgresExample, start_server
from programs_rig import Programs, single_node
from sluice_node import WAIT_S, wait_until


@pytest.fixture(scope="module")
def server() -> str:
    return start_server()


@pytest.fixture(params=[name for name in LANGUAGES if name == "python"])
def example(request: pytest.FixtureRequest, programs: Programs, server: str) -> Iterator[PostgresExample]:
    (pool,) = (pool for pool in programs.pools if pool.language == request.param)
    with single_node() as node:
        yield PostgresExample(pool, [node], server)


def pause_in_transaction(example: PostgresExample, feed: Feed, stall_s: int) -> subprocess.Popen[bytes]:
    """Returns a stopped member that has inserted trades, and has not committed them."""
    example.start(stall_s)
    feed.store(50)
    example.check(feed.log())
    with example.locked():
        feed.store(500)
        wait_until(example.waiting, "the member inserts its batch")
        example.freeze()
    return example.replicas.pop()


@pytest.mark.parametrize("ending", [signal.SIGCONT, signal.SIGKILL], ids=["continued", "killed"])
def test_the_next_holder_waits_for_an_open_transaction(example: PostgresExample, ending: signal.Signals) -> None:
    feed = Feed([example.node])
    paused = pause_in_transaction(example, feed, 300)
    example.node.cli("subscription", "release", example.name)
    example.start()
    wait_until(lambda: example.waiting() or len(example.rows("trades")) == 550, "the next holder has the shares")
    paused.send_signal(ending)
    wait_until(lambda: not example.query("SELECT 1 FROM pg_stat_activity WHERE state = 'idle in transaction'"),
               "the paused member's transaction ends")
    feed.store(50)
    example.check(feed.log())
    paused.kill()
    example.stop()


def test_a_member_that_stays_paused_loses_its_locks(example: PostgresExample) -> None:
    feed = Feed([example.node])
    paused = pause_in_transaction(example, feed, SHORT_STALL_S)
    example.start()
    example.check(feed.log())
    paused.send_signal(signal.SIGCONT)
    assert paused.wait(WAIT_S) != 0
    example.check(feed.log())
    example.stop()


def test_withdrawn_trades_are_deleted(example: PostgresExample) -> None:
    feed = Feed([example.node])
    example.start()
    for _ in range(2):
        feed.store(50)
    example.check(feed.log())
    example.node.cli("withdraw", "add", feed.source, "--from", "1h ago", "--to", "now", "--symbol", feed.log()["7"],
                     "--yes")
    assert len(feed.log()) == 98
    example.check(feed.log())
    example.stop()
