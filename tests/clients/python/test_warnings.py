"""test_warnings.py - what the Python package says about doubtful arguments, long retries and silent nodes."""
import math
import socket
from collections.abc import Iterator
from typing import Any

import pytest

import sluice
from sluice import _network, _values


@pytest.fixture
def client() -> Iterator[sluice.Client]:
    """A client of a server that never responds."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        yield sluice.Client("127.0.0.1:%d" % server.getsockname()[1], timeout=0.1)


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize("doubtful, fix, text", [({"shares": 4}, {"share": 0}, "only share 0"),
                                                 ({"name": ""}, {"name": None}, "no position")])
def test_doubtful_subscription(client: sluice.Client, doubtful: dict[str, Any], fix: dict[str, Any], text: str) -> None:
    with pytest.warns(UserWarning, match=text):
        assert client.subscribe(**doubtful).share == 0
    client.subscribe(**doubtful | fix)


@pytest.mark.parametrize("after", [None, ""])
def test_a_missing_position_needs_a_start(client: sluice.Client, after: str | None) -> None:
    with pytest.raises(sluice.RequestError, match='start="first" or start="now"'):
        client.subscribe(after=after)
    assert not client.subscribe(after=after, start="first").position
    assert client.subscribe(after="1-2-3", start="first").position == "1-2-3"


def test_underscore_in_a_number() -> None:
    for read in _values.scaled, _values.count:
        with pytest.raises(ValueError, match="'1_0' is no"):
            read("1_0")


def test_long_retries(client: sluice.Client, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture) -> None:
    patience = _network.Patience(client._cluster.events, math.inf)
    for now in range(70):
        monkeypatch.setattr("time.monotonic", lambda: now)
        patience.note_failure("paused")
    assert caplog.messages == ["still retrying after 3 s: paused", "still retrying after 63 s: paused"]


def test_only_a_new_client_doubts_the_port(client: sluice.Client) -> None:
    cluster = client._cluster
    for text in "port for events", "^no answer$":
        with pytest.raises(TimeoutError, match=text):
            _network.Connection(cluster, cluster.events.addresses[0])
        cluster.accepted.add((False, False))
