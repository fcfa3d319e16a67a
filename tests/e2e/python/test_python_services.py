"""test_python_services.py - the Python package in a long-running program: batches, asyncio and renewed credentials."""
import asyncio
import contextlib
import copy
import itertools
import os
import pathlib
import pickle
import queue
import signal
import threading
import time
from unittest import mock

import pytest

import sluice
from sluice import _log, _send_async, _subscription
from sluice._batches import Commits, Position
from sluice_cluster import Pki
from sluice_node import WAIT_S, WORK, Node, ev, field, trade, wait_until

NOW = time.time_ns()


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node, client
    with Node("services", log__segment_bytes="1MiB") as node, connect(node) as client:
        yield


def connect(to, **options):
    return sluice.Client("127.0.0.1:%d" % to.port, **options)


def trades(n, first=0):
    return [{"id": i, "time": NOW, "symbol": "S%d" % (i % 20), "price": 1, "size": 1} for i in range(first, first + n)]


def ids(events):
    return [int(event.id) for event in events]


def named(source, **options):
    start = None if "after" in options else "first"
    return client.subscribe(source, {"source": [source]}, start=start, wait_for_name=True, **options)


def stored(source):
    return list(client.subscribe(where={"source": [source]}, start="first", end="now"))


@contextlib.contextmanager
def paused():
    node.cli("cluster", "pause")
    try:
        yield
    finally:
        node.cli("cluster", "resume")


async def until(condition, what):
    await asyncio.to_thread(wait_until, condition, what)


def test_a_failed_insert_loses_nothing():
    """a loop over single events acknowledges 49 of the 50 that it has collected, and a loop over batches none"""
    for source, left in ("single", 1), ("batched", 50):
        client.send(trades(50), source=source)
        with contextlib.closing(iter(named(source).batches(1) if source == "batched" else named(source))) as loop:
            assert len(list(itertools.islice(loop, 50))) == 50
        assert len(list(named(source, end="now"))) == left


def test_commits():
    """a commit from another thread reaches the cluster, and a reconnect neither repeats nor commits later batches"""
    client.send(trades(10), source="commits")
    subscription = named("commits")
    with contextlib.closing(iter(subscription.batches(4, wait=0.01))) as loop:
        first, second, rest = itertools.islice(loop, 3)
        assert ids(rest) == [8, 9] and second.position == second[-1].ingestion_id + "@1"
        asyncio.run(asyncio.to_thread(first.commit))
        wait_until(lambda: first[-1].ingestion_id in str(node.json("subscription", "list")), "the commit is stored")
        node.stop()
        node.start()
        client.send(trades(1, 10), source="commits")
        assert ids(next(loop)) == [10]
    with pytest.raises(sluice.RequestError, match="loop has ended"):
        second.commit()
    assert subscription.position_with_epoch == first.position
    assert next(iter(subscription.batches(4))) == second == pickle.loads(pickle.dumps(second))
    assert next(iter(named("commits").batches(4))) == second
    # A program that has stored a later position than the cluster gets no event twice.
    assert [ids(batch) for batch in named("commits", after=second.position, end="now").batches(9, WAIT_S)] == [
        [8, 9, 10]]


def test_a_batch_waits_for_later_frames():
    async def run():
        async with contextlib.aclosing(aiter(named("waits").batches(3, wait=float("inf")))) as loop:
            reading = asyncio.ensure_future(anext(loop))
            for row in trades(4):
                await client.send_async(row, source="waits")
            assert ids(await reading) == [0, 1, 2]
            (await reading).commit()
    asyncio.run(run())
    assert ids(named("waits", end="now")) == [3]


def test_a_rollback_voids_batches_and_commits_nothing():
    commits = Commits(Position("1-1-0", 1), lambda _: None)
    void = commits.deliver([], Position("1-9-0", 1))
    commits.go_back(Position("1-5-0", 1))
    void.commit()
    commits.skip_to(Position("2-7-0", 2))
    assert str(commits.committed) == "1-1-0@1"
    commits.deliver([], Position("2-8-0", 2)).commit()
    commits.skip_to(Position("2-9-0", 2))
    assert str(commits.committed) == "2-9-0@2"
    commits.go_back(Position("2-7-0", 2))
    assert str(commits.committed) == "2-7-0@2"


def test_a_failover_while_known_events_are_skipped():
    """the reader leaves its connection, so that a node verifies the position again, with its earliest epoch"""
    reader = _subscription.BatchReader(named("skips", after="1-5-0"), 1, 0)
    reader.connection = mock.Mock(epoch=1, types={}, **{"receive.return_value": [(2, b"2-6-0"), (4, 2)]})
    with mock.patch.object(reader.cluster.events, "leave"):
        assert reader.poll() == ([], "")
    assert (reader.connection, str(reader.resume_position())) == (None, "1-5-0@1")


def test_values_that_a_node_would_take_for_own_fields():
    wrong = [{"cancels": "x" * 65}, {"corrects": "a\0"}, {"extra": "text"}]
    result = client.send([row | fields for row, fields in zip(trades(3), wrong)], source="own", check=False)
    assert [refusal.reason for refusal in result.refusals] == ["INVALID"] * 3


def test_a_replica_that_loses_its_share_takes_another():
    """the position and the commits of the old share do not count for the new one"""
    client.send(trades(40), source="any")
    replica = named("any", shares=2, share="any")
    loop = iter(replica.batches())
    first = next(loop)
    first.commit()
    loop.close()
    with contextlib.closing(iter(named("any", shares=2, share=0))) as rival:
        client.send(trades(1, ids(first)[0] + 40), source="any")
        next(rival)
        for _ in range(2):
            assert sorted(ids(first + next(iter(replica.batches())))) == list(range(40))
    assert replica.share == 1


def test_serialized_events():
    raw = trade("raw", b"1") + field(100, b"own")
    result = client.send([raw, raw[:-1], b"", trade("raw", b"2") + field(2, b"twice")], check=False)
    assert [refusal.reason for refusal in result.refusals] == ["INVALID", "INVALID", "FIELD_REPEATED"]
    event, = stored("raw")
    assert field(100, b"own") in event.raw and ev.Event.FromString(event.raw).enrichment.ingestion_id
    assert client.send(event.raw).duplicates == 1
    assert pickle.loads(pickle.dumps(event, 0)).raw == copy.copy(event).raw == event.raw
    assert sluice.Event(**vars(event)) == event


def test_concurrent_calls_share_batches(monkeypatch):
    """each call gets its own result, and the log has the order of the calls"""
    async def run():
        return await asyncio.gather(*(fresh.send_async(row, source="many") for row in rows), return_exceptions=True)
    rows, threads, start = trades(500) + trades(1), [], threading.Thread.start
    rows[7]["time"] += 10 ** 15
    monkeypatch.setattr(threading.Thread, "start", lambda thread: (threads.append(thread), start(thread)))
    monkeypatch.setattr(_send_async, "REUSE_S", WAIT_S)
    with connect(node) as fresh:
        results = asyncio.run(run())
        pickle.dumps(fresh)
    assert results.pop(7).result.refusals[0][:2] == (0, "TIMESTAMP_FUTURE")
    assert results == [sluice.SendResult(accepted=1)] * 499 + [sluice.SendResult(duplicates=1)]
    events = stored("many")
    assert ids(events) == [i for i in range(500) if i != 7] and len(threads) == 2  # for the types, and for the rows
    assert events[-1].ingestion_id.startswith(results[-2].withdraw[0].last + "-")


def test_an_async_feed():
    """a row is stored while the feed is quiet, and also if the feed raises"""
    async def feed():
        yield trades(1)[0]
        await until(lambda: stored("feed"), "the first row is stored")
        yield trades(1, 1)[0]
        raise KeyError
    with pytest.raises(KeyError):
        asyncio.run(client.send_async(feed(), source="feed"))
    assert ids(stored("feed")) == [0, 1]


def test_an_outage_fills_the_window(monkeypatch, caplog):
    """a feed stops being read, too many calls fail, and cancelled calls do not disturb the others"""
    async def feed():
        for row in trades(100, 100):
            taken.append(row)
            yield row

    async def run():
        with paused():
            feeding = asyncio.create_task(client.send_async(feed(), source="endless"))
            await until(lambda: taken, "the feed is read")
            dropped, kept = (asyncio.create_task(client.send_async(row, source="outage")) for row in trades(2))
            with pytest.raises(sluice.WindowFullError):
                await asyncio.create_task(client.send_async([]))
            for task in dropped, feeding:
                task.cancel()
                with pytest.raises(asyncio.CancelledError):
                    await task
        assert (await kept).accepted == 1
    taken = []
    for name, value in ("WINDOW_ROWS", 10), ("CALLS_MAX", 3), ("CANCEL_S", 0.01):
        monkeypatch.setattr(_send_async, name, value)
    asyncio.run(run())
    assert len(taken) == 10 and ids(stored("outage")) == [1] and "may not be stored" in caplog.text


def test_a_cancelled_feed_stores_what_it_has_given(monkeypatch):
    async def feed():
        yield trades(1)[0]
        asyncio.current_task().cancel()
        await asyncio.Event().wait()
    monkeypatch.setattr(_send_async, "CANCEL_S", WAIT_S)
    with pytest.raises(asyncio.CancelledError):
        asyncio.run(client.send_async(feed(), source="cancelled"))
    assert ids(stored("cancelled")) == [0]


def test_the_deadline_fails_all_waiting_calls():
    async def run():
        with paused():
            calls = [hasty.send_async(row, source="late") for row in trades(3)]
            for error in await asyncio.gather(*calls, return_exceptions=True):
                assert isinstance(error, sluice.UnavailableError) and "may be stored" in str(error)
        assert (await hasty.send_async(trades(3), source="late")).accepted == 3
    with connect(node, retry=0.05) as hasty:
        asyncio.run(run())


def test_renewed_credentials(monkeypatch, caplog):
    """a client that has worked waits for a new token, also after it has deleted its key and changed its directory"""
    pki, tokens, own = Pki("pki"), pathlib.Path(WORK, "tokens"), pathlib.Path(WORK, "own")
    files = pki.client("admin", "ann")
    for path in tokens, own:
        path.write_text("the-first-long-token")
    with Node("tls", ingest__tcp__tls="true", ingest__tcp__tokens_file=tokens,
              **{"tls__" + key: value for key, value in pki.node(1).items()}) as secure:
        with monkeypatch.context() as moved:
            moved.chdir(WORK)
            patient, hasty, fixed, unwilling = clients = [connect(secure, **files, **options) for options in (
                {"token_file": "own"}, {"token_file": "own", "retry": 0.05}, {"token": own.read_text()},
                {"token_file": "own", "retry_credentials": False})]
        for each in clients:
            each.send(trades(1), source="renewed")
            each.close()
        reading = iter(hasty.subscribe(start="first"))
        next(reading)
        os.unlink(files["key"])
        own.write_text("")
        assert patient.send(trades(1), source="renewed").duplicates == 1
        pickle.dumps(patient)
        secure.stop()
        tokens.write_text("the-second-long-token")
        secure.start()
        for each, start in (fixed, "127"), (unwilling, "127"), (hasty, "gave up"):
            with pytest.raises(sluice.AccessError, match="^" + start):
                each.send([])
        with pytest.raises(sluice.AccessError, match="^gave up"):
            next(reading)
        with pytest.raises(sluice.AccessError, match="^127"):  # it has never been accepted as a reader
            list(patient.subscribe())

        async def renew():
            caplog.clear()
            sending = asyncio.create_task(asyncio.to_thread(patient.send, trades(1, 1), source="renewed"))
            await until(lambda: "no longer accepted" in caplog.text, "the refusal is logged")
            own.write_text("the-second-long-token")
            assert (await sending).accepted == 1
        asyncio.run(renew())
        patient.close()


def test_the_thread_for_messages_takes_no_signal_before_python_knows_it(monkeypatch):
    """A thread inherits the mask of signals. Its handlers, and the programs that they start, must get the usual one."""
    masks, start = queue.Queue(), threading.Thread.start

    def note_mask(*_):
        masks.put(signal.pthread_sigmask(signal.SIG_BLOCK, []))

    log = _log.Log()
    monkeypatch.setattr(log, "emit", note_mask)
    monkeypatch.setattr(threading.Thread, "start", lambda thread: (note_mask(), start(thread)))
    usual = signal.pthread_sigmask(signal.SIG_BLOCK, [])
    log.defer((0, "", ()))
    assert masks.get(timeout=WAIT_S) >= {signal.SIGTERM, signal.SIGHUP}
    assert masks.get(timeout=WAIT_S) == usual == signal.pthread_sigmask(signal.SIG_BLOCK, [])
