"""test_process.py - events are stored, or their loss is printed, however a Python process starts, forks or ends."""
import contextlib
import os
import signal
import subprocess
import sys
import textwrap
from collections.abc import Iterator
from pathlib import Path

import pytest

from programs_rig import addresses, serials, single_node
from sluice_node import ROOT, WAIT_S, Node, at_end, ev, stored, trade, wait_until

METHODS = ["fork", "forkserver", "spawn"]
HEAD = """
import concurrent.futures, ctypes, logging, logging.config, logging.handlers, multiprocessing, os, signal, sys
import threading, time
import sluice

client, source = sluice.Client(sys.argv[1]), sys.argv[2]
producers = {}

def trade(n):
    return {"id": n, "time": time.time_ns(), "symbol": "A", "price": 1, "size": 1}

def own():
    if os.getpid() not in producers:
        producers[os.getpid()] = client.producer(source=source)
    return producers[os.getpid()]

def feed(first=0):
    for n in range(first, first + 100):
        own().put(trade(n))

class Handler(logging.Handler):
    def emit(self, record):
        own().put(trade(record.getMessage()))

# The sending thread is slow, so events are still queued when the process ends.
deliver = sluice._send.Pipeline.deliver
sluice._send.Pipeline.deliver = lambda *given, **named: (threading.Event().wait(0.1), deliver(*given, **named))
"""


@pytest.fixture(scope="module")
def node() -> Iterator[Node]:
    with single_node() as started:
        yield started


def kill_all(process: subprocess.Popen[str]) -> None:
    """Ends a script and its children, unless finish() has seen them end."""
    if process.stderr and not process.stderr.closed:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)


class Script:
    """`main` runs only in the first process, and `top` also in the children that import the script."""

    def __init__(self, node: Node, directory: Path) -> None:
        self.node, self.path, self.source = node, directory / "script.py", "process-%d" % next(serials)

    def start(self, main: str, top: str = "") -> subprocess.Popen[str]:
        self.path.write_text(HEAD + textwrap.dedent(top) + "\nif __name__ == '__main__':\n"
                             + textwrap.indent(textwrap.dedent(main), "    "))
        python = os.environ.get("SLUICE_PYTHON", sys.executable)
        self.process = subprocess.Popen([python, "-B", self.path, *addresses(self.node), self.source], text=True,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                                        start_new_session=True,
                                        env={**os.environ, "PYTHONPATH": os.path.join(ROOT, "userspace/python")})
        at_end(kill_all, self.process)
        return self.process

    def line(self) -> str:
        assert self.process.stdout
        return self.process.stdout.readline().strip()

    def finish(self, code: int = 0) -> str:
        """Ends the script's stdin, waits for all its processes, and returns their stderr."""
        self.printed, said = self.process.communicate("", WAIT_S)
        assert self.process.returncode == code, said
        return said

    def run(self, main: str, top: str = "", code: int = 0) -> str:
        self.start(main, top)
        return self.finish(code)

    def ids(self) -> list[str]:
        return sorted(ev.Event.FromString(raw).id.decode() for _, _, raw in self.node.tail(source=self.source))


@pytest.fixture
def script(node: Node, tmp_path: Path) -> Script:
    return Script(node, tmp_path)


def numbers(count: int) -> list[str]:
    return sorted(map(str, range(count)))


@pytest.mark.parametrize("method", METHODS)
def test_children_and_pools_store_their_events(script: Script, method: str) -> None:
    """The producer at the top is opened before a child knows its parent. A pool's later workers come from a daemon."""
    said = script.run(f"""
        context = multiprocessing.get_context({method!r})
        child = context.Process(target=feed)
        child.start()
        child.join()
        with concurrent.futures.ProcessPoolExecutor(1, context) as executor:
            executor.submit(feed, 100).result()
        with context.Pool(1, maxtasksperchild=1) as pool:
            pool.map(feed, [200, 300], 1)
            pool.close()
            pool.join()
        with context.Pool(1) as pool:
            pool.apply(feed_and_fail, [400])
    """, top="""
        own()
        def feed_and_fail(first):
            feed(first)
            own().put({})
            logging.disable()
    """)
    assert script.ids() == numbers(500)
    assert said.count("1 of 101 rows were refused") == 1 and "Traceback" not in said, said


def test_a_child_of_an_executors_thread_stores_its_events(script: Script) -> None:
    script.run("""
        child = multiprocessing.get_context("fork").Process(target=feed)
        with concurrent.futures.ThreadPoolExecutor(1) as executor:
            executor.submit(lambda: (child.start(), child.join())).result()
    """)
    assert script.ids() == numbers(100)


def test_a_sending_thread_imports_nothing(script: Script) -> None:
    """A child that is forked during an import inherits the module's lock, and hangs at its own first connect."""
    script.run("""
        def on_audit(event, arguments):
            if event == "import" and threading.current_thread() is not threading.main_thread():
                print(arguments[0])
        sys.addaudithook(on_audit)
        feed()
    """)
    assert script.ids() == numbers(100) and not script.printed


def test_terminate_ends_a_worker_that_waits_in_c(script: Script) -> None:
    """A second lock of a mutex outlasts any signal handler. The producer belongs to a thread other than the first."""
    said = script.run("""
        with multiprocessing.get_context("fork").Pool(1) as pool:
            pool.apply_async(work)
            has_fed.wait()
    """, top="""
        has_fed = multiprocessing.get_context("fork").Event()
        def work():
            thread = threading.Thread(target=feed)
            thread.start()
            thread.join()
            mutex, libc = ctypes.create_string_buffer(64), ctypes.CDLL(None)
            libc.pthread_mutex_lock(mutex)
            has_fed.set()
            libc.pthread_mutex_lock(mutex)
    """)
    assert script.ids() == numbers(100) and not said


def test_sigterm_stores_every_event_that_put_has_taken(script: Script) -> None:
    said = script.run("""
        for n in range(10 ** 9):
            own().put(trade(n))
            os.write(1, b".")
            if n == 100:
                os.kill(os.getpid(), signal.SIGTERM)
    """, code=-signal.SIGTERM)
    assert set(script.ids()) >= set(numbers(len(script.printed))) and not said


def test_sigterm_prints_the_events_without_a_receipt(script: Script) -> None:
    script.node.cli("cluster", "pause")
    try:
        said = script.run("""
            sluice._producer.SIGNAL_S = 0.2
            feed()
            os.kill(os.getpid(), signal.SIGTERM)
            own().flush()
        """, code=-signal.SIGTERM)
    finally:
        script.node.cli("cluster", "resume")
    assert "SIGTERM ends the process" in said and "100 events from row 0 on may not be stored" in said, said


@pytest.mark.parametrize("steps", ["install(); feed()", "feed(); install()", "feed(); install(); own().close()"])
def test_the_programs_own_handler_of_sigterm_stays(script: Script, steps: str) -> None:
    said = script.run(steps + "; signal.raise_signal(signal.SIGTERM); sys.stdin.read()", code=7, top="""
        def install():
            assert signal.signal(signal.SIGTERM, lambda *_: sys.exit(7)) == signal.SIG_DFL
    """)
    assert script.ids() == numbers(100) and not said


def test_sigterm_for_a_new_child_spares_the_parent(script: Script) -> None:
    said = script.run("""
        feed()
        for _ in range(20):
            child = multiprocessing.get_context("fork").Process(target=signal.pause)
            child.start()
            child.terminate()
            child.join()
            assert child.exitcode == -signal.SIGTERM
        own().close()
        assert not any(map(sluice._signals.handler, (signal.SIGTERM, signal.SIGHUP)))
    """)
    assert script.ids() == numbers(100) and not said


@pytest.mark.parametrize("main", [
    "log_all()", "child = multiprocessing.get_context('spawn').Process(target=log_all); child.start(); child.join()"],
    ids=["first process", "spawned child"])
def test_a_buffering_handler_is_emptied_at_the_exit(script: Script, main: str) -> None:
    said = script.run(main, top="""
        def log_all():
            own()
            logging.root.addHandler(logging.handlers.MemoryHandler(1000, target=Handler()))
            for n in range(100):
                logging.warning("%d", n)
    """)
    assert script.ids() == numbers(100) and not said


@pytest.mark.parametrize("sends", ["own().put({}); feed(); own().flush()",
                                   "client.send(iter(map(trade, range(100))), source=source)"], ids=["put", "send"])
@pytest.mark.parametrize("method, call", [
    ("emit", "logging.warning('')"), ("close", "logging.config.dictConfig({'version': 1})")], ids=["emit", "close"])
def test_a_handler_may_wait_for_receipts_while_the_sender_logs(script: Script, method: str, call: str,
                                                               sends: str) -> None:
    """The first connection breaks, which the sending thread logs."""
    script.run(f"""
        take = sluice._send.Pipeline.take
        def take_once(*_):
            sluice._send.Pipeline.take = take
            raise ConnectionError("broken")
        sluice._send.Pipeline.take = take_once

        class Waiting(logging.Handler):
            todo = [1]
            def emit(self, record):
                pass
            def {method}(self, *record):
                if self.todo and self.todo.pop():
                    try:
                        {sends}
                    except sluice.RefusedError:
                        pass
        logging.basicConfig(level=logging.INFO, handlers=[Waiting()])
        {call}
    """)
    assert script.ids() == numbers(100)


@pytest.mark.parametrize("sends", ["own().put(trade(0)); own().close(0.1)", "client.send(trade(0), source=source)"],
                         ids=["put", "send"])
def test_an_error_that_logging_swallows_is_printed(script: Script, sends: str) -> None:
    script.node.cli("cluster", "pause")
    try:
        said = script.run(f"""
            client = sluice.Client(sys.argv[1], retry=0.2)
            class Closing(logging.NullHandler):
                def close(self):
                    {sends}
            logging.root.addHandler(Closing())
            logging.config.dictConfig({{"version": 1}})
        """)
    finally:
        script.node.cli("cluster", "resume")
    assert "a logging handler has failed while it was closed" in said, said


def test_a_handler_that_sends_gets_no_endless_chain_of_messages(script: Script) -> None:
    script.node.cli("cluster", "pause")
    try:
        said = script.run("""
            class Sending(logging.Handler):
                def emit(self, record):
                    print(record.name)
                    sluice.Client(sys.argv[1], retry=0.1).send(trade(0), source=source)
            logging.basicConfig(level=logging.INFO, handlers=[Sending()])
            logging.info("")
        """, code=1)
    finally:
        script.node.cli("cluster", "resume")
    assert script.printed.split() == ["root", "sluice"] and "UnavailableError: gave up" in said, said


def store(script: Script, first: int, count: int) -> None:
    stored(script.node.port, [trade(script.source, b"%d" % n, n) for n in range(first, first + count)])


@pytest.mark.parametrize("group", [False, True], ids=["name", "group"])
def test_a_forked_child_leaves_the_parents_loop_alone(script: Script, group: bool) -> None:
    """One child commits and exits through the loop. The other one outlives its parent."""
    store(script, 0, 10)
    parent = script.start(f"""
        for batch in client.subscribe(source, {{"source": [source]}}, start="first", group={group}).batches():
            if not os.fork():
                batch.commit()
                sys.exit()
            os.wait()
            if not os.fork():
                sys.stdin.read()
                os._exit(0)
            print(len(batch), flush=True)
    """)
    assert script.line() == "10"
    store(script, 10, 5)
    assert script.line() == "5"
    parent.kill()
    wait_until(lambda: not any(s["held"] for s in script.node.json("subscription", "show", script.source)),
               "the name is free")
    said = script.finish(-signal.SIGKILL)
    assert [line.split(":")[0] for line in said.splitlines()] == 2 * ["a commit in a forked child has no effect"]


LOOPS = {
    "events": "for event in subscribe():\n    if event.id == '9':\n        pause()\n        subscription.close()",
    "events to an end": "for event in subscribe(end='now'):\n    if event.id == '9':\n        pause()",
    "batches to an end": "for batch in subscribe(end='now').batches():\n    pause()\n    batch.commit()",
    "member": "for batch in subscribe(group=True).batches():\n    pause()\n    batch.commit()\n    break",
}


@pytest.mark.parametrize("fault", ["none", "stop", "kill"])
def test_the_last_commit_outlasts_a_restart_during_the_last_batch(node: Node, tmp_path: Path, fault: str) -> None:
    """Without a fault, a loop needs no second connection, although a node closes by itself at a subscription's end."""
    top = """
        def subscribe(**options):
            global subscription
            subscription = client.subscribe(source, {"source": [source]}, start="first", **options)
            return subscription
        def pause():
            print(flush=True)
            sys.stdin.read()
    """ + "    del sluice._subscription.Loop.rescue_commit" * (fault == "none")
    scripts = []
    for number, loop in enumerate(LOOPS.values()):
        (directory := tmp_path / str(number)).mkdir()
        scripts.append(Script(node, directory))
        store(scripts[-1], 0, 10)
        scripts[-1].start(loop, top)
    for each in scripts:
        each.line()
    if fault != "none":
        getattr(node, fault)()
        node.start()
    assert [each.finish() for each in scripts] == [""] * len(scripts)
    for each, loop in zip(scripts, LOOPS.values()):
        store(each, 10, 1)
        each.start(f"print(next(iter(subscribe(group={'group' in loop}))).id)", top)
    assert [(each.finish(), each.printed) for each in scripts] == [("", "10\n")] * len(scripts)
