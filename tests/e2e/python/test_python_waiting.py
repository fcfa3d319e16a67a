"""test_python_waiting.py - how long the Python package waits for a query, against a mock of a node's HTTP port."""
import contextlib
import http.server
import threading
from collections.abc import Iterator

import pytest

import sluice
from sluice._answer import Answer
from sluice._network import Cluster
from sluice._progress import Progress
from sluice._waiting import PatientSocket
from sluice_node import WAIT_S


@contextlib.contextmanager
def mock_node(probes: int | None) -> Iterator[str]:
    """Yields the URL of a node that sends a query's headers after so many probes, and its body after as many again.
    With None, the node hangs."""
    probed, ended = threading.Semaphore(0), threading.Event()

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            if probes is None:
                ended.wait()
            elif self.path == "/health/ready":
                self.wfile.write(b"HTTP/1.1 503 Not ready\r\n\r\n")
                probed.release()
            else:
                for part in (b"HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\n", b"rows"):
                    if all(probed.acquire(timeout=WAIT_S) for _ in range(probes)):
                        self.wfile.write(part)

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            yield "http://127.0.0.1:%d" % server.server_port
        finally:
            ended.set()
            server.shutdown()


def read(url: str, silence_s: float, **parameters: str) -> bytes:
    cluster = Cluster([url], None, None, None, None, False, silence_s, 0)
    with Answer(cluster, "/events", list(parameters.items()), False)._ask(Progress("read", False)) as response:
        return response.read()


def test_working_node(monkeypatch: pytest.MonkeyPatch) -> None:
    """a query without a limit waits, before and within its response, while the node answers probes"""
    monkeypatch.setattr("sluice._waiting.PROBE_AFTER_S", 0.01)
    monkeypatch.setattr("sluice._answer.QUERY_S", -WAIT_S)  # the timeout of other queries has passed at once
    with mock_node(probes=3) as url:
        assert read(url, WAIT_S) == b"rows"


def test_hanging_node() -> None:
    """a node that hangs is noticed long before the query's timeout"""
    with mock_node(probes=None) as url, pytest.raises(sluice.UnavailableError):
        read(url, 0.1, timeout="86400")


def test_stuck_query(monkeypatch: pytest.MonkeyPatch) -> None:
    """a query ends after its timeout, even if the node answers probes"""
    monkeypatch.setattr(PatientSocket, "node_hangs", lambda _: False)
    with mock_node(probes=None) as url, pytest.raises(sluice.IncompleteError, match="timeout"):
        read(url, 0.3, timeout="0")
