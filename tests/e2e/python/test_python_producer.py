"""test_python_producer.py - Python's put(): its order and its window, and that each failure reaches the program."""
import asyncio
import contextlib
import os
import subprocess
import sys
import threading
import time
import traceback
import types
import warnings
from concurrent.futures import ThreadPoolExecutor

import pytest

import sluice
from sluice import _network, _producer, _send
from sluice.testing import DevCluster
from sluice_node import BIN, ROOT, WAIT_S, Node, free_port, wait_until

NOW = time.time_ns()


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node, client
    with Node("producer") as node, connect() as client:
        yield
    assert not _producer.unclosed


def connect(**options):
    return sluice.Client("127.0.0.1:%d" % node.port, **options)


def trade(n, **more):
    return {"id": n, "time": NOW, "symbol": "A", "price": 1, "size": 1, **more}


def stored(source):
    return [int(event.id) for event in client.subscribe(where={"source": [source]}, start="first", end="now")]


@contextlib.contextmanager
def paused():
    node.cli("cluster", "pause")
    try:
        yield
    finally:
        node.cli("cluster", "resume")


def test_threads_keep_their_order():
    def feed(first):
        row = trade(0)
        for row["id"] in range(first, 900, 3):  # put has finished with the dict when it returns
            yield producer.put(row)
    with client.producer(source="threads", window=50) as producer, ThreadPoolExecutor(3) as threads:
        assert sorted(sum(threads.map(list, map(feed, range(3))), [])) == list(range(900))
        assert (producer.flush().accepted, producer.flush().accepted) == (900, 0)
    assert sorted(stored("threads"), key=lambda n: n % 3) == sorted(range(900), key=lambda n: n % 3)
    with pytest.raises(sluice.RequestError, match="closed"):
        producer.put(trade(0))


def test_events_go_out_without_a_flush_and_outlast_a_restart():
    with client.producer(source="lone") as producer:
        producer.put(trade(0))
        wait_until(lambda: stored("lone"), "the event is stored")
        node.stop()
        producer.put(trade(1))
        node.start()
    assert stored("lone") == [0, 1]


def test_refusals_are_logged_at_once_and_raised_once(caplog):
    with pytest.raises(sluice.RefusedError, match="row 3: price is missing"), client.producer(source="bad") as producer:
        producer.put(trade(0))
        producer.put(trade(1, time=NOW + 10 ** 15))
        wait_until(lambda: "row 1 was refused" in caplog.text, "the refusal is logged")
        with pytest.raises(sluice.RefusedError, match="TIMESTAMP_FUTURE"):
            producer.flush()
        with pytest.raises(sluice.DataError, match="not list"):
            producer.put([trade(9)])
        producer.put(trade(2))
        assert producer.flush() == sluice.SendResult(accepted=1)
        producer.put(trade(3, price=None))
    assert stored("bad") == [0, 2]


@pytest.mark.parametrize("window, window_bytes", [(2, 1000), (1000, 40)])
def test_a_full_window_holds_the_caller(window, window_bytes, monkeypatch):
    monkeypatch.setattr(_producer, "WINDOW_BYTES", window_bytes)
    with client.producer(source=f"w{window}", window=window) as producer, ThreadPoolExecutor(1) as thread, paused():
        assert [producer.put(trade(n), timeout=0) for n in range(2)] == [0, 1]
        waiting = thread.submit(producer.put, trade(2))
        with pytest.raises(sluice.WindowFullError):
            producer.put(trade(9), timeout=0.01)
        with pytest.raises(sluice.UnavailableError, match="time is over"):
            producer.flush(0.01)
        assert not waiting.done()
    assert stored(f"w{window}") == [0, 1, 2]


def test_the_timeout_limits_the_wait_for_the_name_of_a_type(monkeypatch):
    may_answer, connect_now = threading.Event(), _network.Cluster.connect

    def connect_later(*arguments, **more):
        assert may_answer.wait(WAIT_S)
        return connect_now(*arguments, **more)
    fill = {"type": "fill", "id": 1, "time": NOW}
    with connect() as own, own.producer(source="named") as producer:
        node.set("type.fill", "100")
        monkeypatch.setattr(_network.Cluster, "connect", connect_later)
        for timeout in 0, 0.01:
            with pytest.raises(sluice.WindowFullError, match="type"):
                producer.put(fill, timeout)
        may_answer.set()
        producer.put(fill, WAIT_S)
        producer.put(fill | {"type": "nothing"}, WAIT_S)
        with pytest.raises(sluice.RefusedError, match="1 of 2 rows"):
            producer.flush()
    assert stored("named") == [1]


def test_tasks_keep_their_order_and_cancelled_calls_are_bounded():
    async def run():
        async with client.producer(source="tasks", window=3) as producer:
            with paused():
                tasks = [asyncio.create_task(producer.put_async(trade(n))) for n in range(7)]
                with pytest.raises(sluice.WindowFullError):
                    await tasks[6]
                assert tasks[1].done() and tasks[2].cancel()
            assert await asyncio.gather(*tasks[3:6]) == [3, 4, 5]
            assert (await producer.flush_async()).accepted == 6
            await producer.put_async(trade(6))
            asyncio.current_task().cancel()
            await asyncio.Event().wait()
    with pytest.raises(asyncio.CancelledError):
        asyncio.run(run())
    assert stored("tasks") == list(range(7))


def test_the_deadline_fails_every_later_call():
    producer = connect(retry=0.05).producer(source="late", window=1)
    with paused():
        producer.put(trade(0))
        for call in (lambda: producer.put(trade(1)), lambda: asyncio.run(producer.put_async(trade(1))), producer.flush,
                     producer.close, producer.close):
            with pytest.raises(sluice.UnavailableError, match="paused.* 1 events from row 0 on may not be stored"):
                call()
    with pytest.raises(sluice.UnavailableError, match="no node answers"):
        sluice.Client("127.0.0.1:%d" % free_port()).producer().put(trade(0))


def test_ctrl_c_goes_on_and_the_loss_is_logged(caplog):
    hasty = connect()
    with paused(), pytest.raises(KeyboardInterrupt), hasty.producer(source="interrupted") as producer:
        hasty._cluster.timeout = 0.05
        producer.put(trade(0))
        raise KeyboardInterrupt
    assert "1 events from row 0 on may not be stored" in caplog.text


def test_a_receipt_of_a_later_epoch_is_reported_beside_the_refusals(monkeypatch, caplog):
    count = _producer.Outbox.count
    with client.producer(source="epochs", check=False) as producer:
        producer.put(trade(0))
        producer.flush()
        monkeypatch.setattr(_producer.Outbox, "count", lambda box, batch, fields: count(box, batch, fields + [(2, 2)]))
        producer.put(trade(1))
        producer.put({})
        with pytest.raises(sluice.RollbackError) as raised:
            producer.flush()
    assert raised.value.__cause__.result.refused == 1 and "has taken over" in caplog.text


@pytest.fixture(scope="module")
def restored(tmp_path_factory):
    """Two stopped nodes with one port, restored from one backup. The first has the higher epoch."""
    backup = str(tmp_path_factory.mktemp("restored") / "backup")
    node.cli("backup", backup)
    port, epochs = free_port(), {}
    for name in "restored-a", "restored-b":
        copy = Node(name, port=port)
        node.cli("restore", "--from", backup, "--to", copy.data)
        with copy, sluice.Client("127.0.0.1:%d" % port) as probe:
            copy.insist("config", "set", "region.unreachable", "degrade")
            epochs[copy] = int(probe.send(trade(0), source="probe").withdraw[0].last.split("-")[0])
    return sorted(epochs, key=epochs.get, reverse=True)


def test_a_restore_to_a_lower_epoch_is_reported_once(restored):
    high, low = restored
    own = sluice.Client("127.0.0.1:%d" % high.port)
    with high:
        producer = own.producer(source="lower")
        producer.put(trade(0))
        producer.flush()
    with low, own, producer, warnings.catch_warnings():
        warnings.simplefilter("error", sluice.StaleWarning)
        assert not list(own.subscribe(where={"source": ["lower"]}, start="first", end="now"))
        producer.put(trade(1))
        with pytest.raises(sluice.RollbackError):
            producer.flush()
        producer.put(trade(2))
        last = producer.flush().withdraw[0].last
        assert "%d-%d" % own._cluster.written == last
        assert len(list(own.subscribe(where={"source": ["lower"]}, start="first", end="now"))) == 2


def test_the_epochs_of_two_restores_have_no_order():
    high, low, load = 9 << 20, 2 << 20, _send.Load()
    for record in (high, 7), (low, 5), (low, 6):
        load.add(b"s", record)
    assert load.ranges == {b"s": ((low, 5), (low, 6))}


def test_a_restore_threatens_rows_that_both_regions_had(restored, monkeypatch):
    count = _producer.Outbox.count
    monkeypatch.setattr(_producer.Outbox, "count",
                        lambda box, batch, fields: count(box, batch, fields + [(6, _send.REGION)]))
    with restored[1]:
        producer = sluice.Client("127.0.0.1:%d" % restored[1].port).producer(source="both")
        for n in range(3):
            producer.put(trade(n))
        producer.flush()
    with restored[0], pytest.raises(sluice.RollbackError, match="restored from a backup.* rows 0 to 2,") as raised:
        producer.put(trade(3))
        producer.close()
    assert raised.value.rows == range(3) and "region" not in str(raised.value)


def test_only_a_forced_failover_is_a_rollback_and_duplicates_reveal_it():
    command = os.path.join(BIN, "sluice")

    def operate(*words):
        wait_until(lambda: subprocess.run([command, *words, "--profile", cluster.profile]).returncode == 0, str(words))

    def put_and_flush(n):
        for producer in moving, staying, both:
            producer.put(trade(n))
            producer.flush(WAIT_S)

    with DevCluster(6, command=command) as cluster:
        everywhere = sluice.Client(*(each["ingest"] for each in cluster.nodes))
        moving, both = everywhere.producer(source="moving", durability="quorum"), everywhere.producer(source="both")
        survivor = sluice.Client(cluster.nodes[5]["ingest"])  # its connection survives
        staying = survivor.producer(source="staying", durability="quorum")
        put_and_flush(0)
        put_and_flush(0)  # duplicates that both regions have are not at risk
        for n, region in (1, "2"), (2, "1"):
            operate("cluster", "switchover", "--to", region)
            put_and_flush(n)
        operate("dev", "kill", "leader")
        put_and_flush(3)
        operate("dev", "kill", "--region", "1")
        operate("cluster", "failover", "--to", "2", "--yes")
        for producer in moving, staying:
            producer.put(trade(0))
            with pytest.raises(sluice.RollbackError, match="has taken over") as raised:
                producer.flush(WAIT_S)
            assert raised.value.rows[:4] == range(4)
        put_and_flush(4)
        for producer in moving, staying, both:
            producer.close()


def test_the_error_counts_the_first_wait_for_a_silent_node_and_no_idle_time(monkeypatch):
    clock = types.SimpleNamespace(now=1000, sleep=time.sleep, monotonic=lambda: clock.now)
    receive = _network.Connection.receive

    def no_receipt(connection, field, seconds):
        if field == 1:
            return receive(connection, field, seconds)
        clock.now += seconds
    monkeypatch.setattr(_network, "time", clock)
    monkeypatch.setattr(_network.Connection, "receive", no_receipt)
    with pytest.raises(sluice.UnavailableError, match="gave up after 30 s: .* no receipt within 15 s"):
        with connect(retry=5).producer(source="silent") as producer:
            clock.now += 3600
            producer.put(trade(0))


@pytest.mark.parametrize("own", [ZeroDivisionError("of the block"), SystemExit("of the block")])
def test_a_failure_replaces_the_blocks_exception_and_shows_it(own):
    with pytest.raises(type(own)), client.producer(source="replaced") as producer:
        producer.put(trade(0))
        raise own
    with pytest.raises(sluice.RefusedError) as refused, client.producer(source="replaced") as producer:
        producer.put({})
        raise own
    with paused(), pytest.raises(sluice.UnavailableError) as stopped:
        with connect(retry=0).producer(source="replaced") as producer:
            producer.put(trade(1))
            raise own
    for error in refused.value, stopped.value:
        assert error.__context__ is own and ": of the block" in "".join(traceback.format_exception(error))


EXITING = """
import logging, multiprocessing, os, sys, time, sluice
logging.disable()
def feed():
    producer = sluice.Client(sys.argv[1]).producer(source=sys.argv[2])
    for n in range(100):
        producer.put({"id": n, "time": time.time_ns(), "symbol": "A", "price": 1, "size": 1})
    producer.put({})
    return producer
"""


@pytest.mark.parametrize("source, ending, also", [
    ("exit", "feed()", ""), ("crash", "feed(); 1 / 0", "ZeroDivisionError"),
    ("child", "multiprocessing.get_context('fork').Process(target=feed).start()", ""),
    ("fork", "p = feed(); os.wait() if os.fork() else p.put({})", "belongs to the parent")])
def test_an_exit_without_close_stores_the_events_and_prints_the_refusal(source, ending, also):
    said = subprocess.run([sys.executable, "-B", "-c", EXITING + ending, "127.0.0.1:%d" % node.port, source], text=True,
                          cwd=os.path.join(ROOT, "userspace/python"), capture_output=True, timeout=WAIT_S).stderr
    assert said.count("1 of 101 rows were refused") == 1 and also in said, said
    assert stored(source) == list(range(100))


def test_a_forked_child_leaves_the_parents_block_without_an_error():
    ending = "with feed():\n    print(os.wait()[1]) if os.fork() else sys.exit()"
    done = subprocess.run([sys.executable, "-B", "-c", EXITING + ending, "127.0.0.1:%d" % node.port, "left"], text=True,
                          cwd=os.path.join(ROOT, "userspace/python"), capture_output=True, timeout=WAIT_S)
    assert done.stdout == "0\n" and done.stderr.count("1 of 101 rows were refused") == 1, done.stderr


def test_a_quiet_producer_is_tracked_until_its_end():
    def run():
        return next(run for run in node.json("gaps", "--runs")["runs"] if run.get("sources") == ["quiet"])

    with client.producer(source="quiet") as producer:
        producer.put(trade(1))
        producer.flush()
        first = run()
        wait_until(lambda: run()["heard"] != first["heard"], "a heartbeat is in the log")
        assert "ended" not in run()
        producer.put(trade(2))
    wait_until(lambda: run().get("ended"), "the end is in the log")
