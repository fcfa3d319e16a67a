"""test_subscribe_limits.py - a pattern or a name beyond its limit is refused with that limit."""
import json
import urllib.parse
from collections.abc import Iterator

import pytest

from sluice_node import Node, Stream, client_frame, field, free_port, number_field, stored, trade, wire
from test_hung_disk import get

PATTERN_MAX, NAME_MAX = 16384, 64
HTTP_PORT = free_port()


@pytest.fixture(scope="module")
def node() -> Iterator[Node]:
    with Node(dedupe__memory_bytes_max="16MiB", http__listen="127.0.0.1:%d" % HTTP_PORT) as started:
        stored(started.port, [trade("feed", b"1")])
        yield started


def pattern_of(size: int) -> str:
    return json.dumps({"source": ["feed"]}).ljust(size)


def refusal(node: Node, name: str, pattern: str, group: bool) -> str:
    """Subscribes without a client library, which might refuse first. Returns "" if the node accepts."""
    session = wire.Subscribe(session=1).SerializeToString()
    request = field(1, pattern.encode()) + number_field(4, 1) + field(9, name.encode()) + session
    with Stream(node.port, hello=False) as stream:
        stream.send(client_frame(1, wire.Hello(protocol=1, reads=True).SerializeToString()))
        assert stream.next().HasField("welcome")
        stream.send(client_frame(4, request + (field(14, b"") if group else b"")))
        error = stream.next().error
    assert error.code in (0, wire.ERROR_SUBSCRIPTION)
    return error.message


@pytest.mark.parametrize("group", [False, True])
def test_the_node_names_the_limit(node: Node, group: bool) -> None:
    assert refusal(node, str(group).ljust(NAME_MAX, "n"), pattern_of(PATTERN_MAX), group) == ""
    assert "at most 16384 bytes, and this one 16385" in refusal(node, "wide", pattern_of(PATTERN_MAX + 1), group)
    assert "1 to 64 letters" in refusal(node, "n" * (NAME_MAX + 1), "", group)
    assert "1 to 64 letters" in refusal(node, "cut\0short", "", group)
    assert "NUL" in refusal(node, "cut", pattern_of(0) + "\0more", group)


def test_the_commands_name_the_limit(node: Node) -> None:
    for command in ("query",), ("tail", "--no-follow"), ("tail", "--group", "g", "--from", "first", "--count", "1"):
        assert b"feed" in node.cli(*command, "--where", pattern_of(PATTERN_MAX)).stdout
        assert b"at most 16384 bytes" in node.cli(*command, "--where", pattern_of(PATTERN_MAX + 1), code=2).stderr
    assert b"1 to 64 bytes" in node.cli("tail", "--group", "n" * (NAME_MAX + 1), code=2).stderr


def test_http_names_the_limit(node: Node) -> None:
    status, text = get(HTTP_PORT, "/v1/events?where=" + urllib.parse.quote_plus(pattern_of(PATTERN_MAX + 1)))
    assert status == 431 and "the URL and the headers are longer than 16 KiB" in str(text)
