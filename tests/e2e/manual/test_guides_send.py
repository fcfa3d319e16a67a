"""test_guides_send.py - the examples in docs/send/ and docs/collect/ run, and print what their pages show."""
import json
import re
import socket
import subprocess
import time
from collections.abc import Iterator
from datetime import datetime
from pathlib import Path

import pytest

from kafka_rig import Broker, Log
from link_rig import Reader, events_of
from multicast_rig import frame, line, made_up_day, pcap
from pages import blocks, command_words, expect_shown, introduction, section, shell
from report_rig import commit, covered, part
from sluice_node import BIN, ROOT, WAIT_S, Node, sanitizer, wait_until
from target_servers import Nats
from test_gaps import Producer, ranges

FILES, GAPS, BROKERS = "docs/send/files.md", "docs/send/gaps.md", "docs/collect/brokers.md"
SANITIZERS = {b"__asan_": "address,undefined", b"__tsan_": "thread"}  # an instrumented libsluice needs their runtime


@pytest.fixture(name="node")
def fresh_node(tmp_path: Path) -> Iterator[Node]:
    with Node(tmp_path.name) as node:
        yield node


def stable(output: str) -> list[str]:
    """The lines of an output, without durations, batch sizes, record numbers and a withdrawal's time and user."""
    output = re.sub(r" in \d+ batches.*|p50 .*|\b1-\d+\b|(?<=stored) +20\d\d-.*", "", output)
    return [" ".join(row.split()) for row in output.splitlines()]


def run(text: str, where: Path, node: Node | None = None) -> str:
    """Runs the commands of a section, and checks that they print each line that the section shows."""
    script = "".join(blocks(text, "sh"))
    assert script
    if node:
        script = f"export SLUICE_SOCKET={node.socket}\n" + script.replace(
            "sluice send ", f"sluice send --address 127.0.0.1:{node.port} ")
    output = shell(f"exec 2>&1; export XDG_STATE_HOME={where} PKG_CONFIG_PATH={where}\n{script}", where, ())
    for shown in stable("".join(blocks(text, "text"))):
        assert shown in stable(output), output
    return output


def test_load_and_replace(node: Node, tmp_path: Path) -> None:
    """a file is loaded, its saved mapping gives the same events, and a corrected file replaces one row"""
    run(section(FILES, "Load a CSV file"), tmp_path, node)
    assert "duplicates  3" in run(section(FILES, "Try a file first"), tmp_path, node)
    assert "accepted    1" in run(section("docs/send/withdraw.md", "Replace a load"), tmp_path, node)


def test_withdraw(node: Node, tmp_path: Path) -> None:
    """the range that a load prints withdraws that load"""
    [command] = re.findall(r"to undo +(.*)", run(section(FILES, "Load a CSV file"), tmp_path, node))
    text = section("docs/send/withdraw.md", "Withdraw a load")
    run(text.replace("sluice withdraw add --events-max 3 file 1-4 1-4", command), tmp_path, node)


def test_capture(node: Node, tmp_path: Path) -> None:
    """a capture's two markets are listed, and loaded separately"""
    nasdaq, bx = line(made_up_day(1, 100)[0]), line(made_up_day(2, 100)[0], session=b"BX1")
    frames = [frame(datagram, to=f"239.1.1.{group}")
              for datagrams in zip(nasdaq, nasdaq, bx) for group, datagram in enumerate(datagrams, 1)]
    (tmp_path / "port.pcap").write_bytes(pcap(frames, wrap=bytes))
    text = section("docs/collect/exchange-multicast.md", "Files").split("### A capture with several feeds")[1]
    assert len(re.findall(r"^accepted +[1-9]", run(text, tmp_path, node), re.MULTILINE)) == 2


def test_feeds(tmp_path: Path) -> None:
    """the collector's sample configuration is valid"""
    text = section("docs/collect/collect.md", "Several feeds")
    (tmp_path / "profile.yaml").write_text("address: 127.0.0.1:7400\n")
    (tmp_path / "feeds.yaml").write_text(blocks(text, "yaml")[0].replace("/etc/sluice/collect", str(tmp_path)))
    run(text, tmp_path)


def test_libsluice(node: Node, tmp_path: Path) -> None:
    """the C++ producer compiles, and stores its trade; the member in C reads"""
    library = Path(BIN, "libsluice.a").read_bytes()
    sanitizers = "".join(" -fsanitize=" + names for mark, names in SANITIZERS.items() if mark in library)
    text = section("docs/send/c.md", "Send").replace("/usr/share/sluice", ROOT)
    (tmp_path / "include").symlink_to(Path(ROOT, "userspace/client"))
    package = Path(ROOT, "deploy/sluice.pc.in").read_text().replace("-lsluice", "-lsluice" + sanitizers)
    (tmp_path / "sluice.pc").write_text(package.replace("@PREFIX@", str(tmp_path)).replace("@LIBDIR@", BIN))
    (tmp_path / "producer.cc").write_text(blocks(text, "cpp")[0].replace("7400", str(node.port)))
    run(text, tmp_path)
    assert node.json("get", "41", "--source", "my-feed")["trade"]["price"] == "18750"
    program = blocks(section("docs/send/c.md", "Read"), "c")[0]
    (tmp_path / "member.c").write_text(program.replace("7400", str(node.port)))
    run("```sh\ncc -o member member.c $(pkg-config --cflags --libs sluice)\n```\n", tmp_path)
    with subprocess.Popen([tmp_path / "member"], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as member:
        assert member.stdout and member.stdout.readline().endswith(b" events\n")
        member.communicate()
    assert member.returncode == 0


def test_gap_of_a_producer(node: Node) -> None:
    """two lost batches are listed, until the gap is accepted"""
    text = section(GAPS, "Track a producer")
    track, show = command_words(text)
    node.cli(*track)
    Producer("feed-a").tcp(node, 4710, 4713)
    assert wait_until(lambda: ranges(node), "the gap") == [(4711, 4712)]
    expect_shown(text, node.cli(*show, code=1).stdout.decode())
    [accept] = re.findall(r"`sluice (gaps accept .*?)`", section(GAPS, "Close a gap"))
    node.cli(*accept.split())
    wait_until(lambda: not ranges(node), "the gap is accepted")


def test_gap_of_a_stream(node: Node) -> None:
    """a gap is accepted by a time within it, and its stream is then forgotten"""
    accept, forget = command_words(section(GAPS, "Streams"))
    stream, ms = accept[-2], int(datetime.fromisoformat(accept[-1]).timestamp()) * 1000
    node.set("gaps.wait_ms", "10")
    commit(node, part(stream, ms - 500, ms + 500, is_time=True, is_missing=True), source="binance")
    wait_until(lambda: ranges(node), "the gap")
    node.cli(*accept)
    node.cli(*forget)
    wait_until(lambda: not ranges(node) and stream not in covered(node), "the stream is forgotten")


def test_kafka(node: Node) -> None:
    """Binance's messages are read from both topics"""
    if sanitizer() == "tsan":
        pytest.skip("librdkafka starts its threads with thrd_create(), and such a thread crashes under TSan")
    ticks, quotes, ms = Log(), Log(), int(time.time() * 1000)
    ticks.add(json.dumps(dict(e="trade", E=ms, s="BTCUSDT", t=1, p="100", q="1", T=ms, m=True)).encode())
    quotes.add(json.dumps(dict(u=1, s="ETHUSDT", b="99", B="1", a="101", A="1")).encode())
    with Broker(ticks=[ticks], quotes=[quotes]) as broker:
        words, _ = command_words(introduction(BROKERS).replace("127.0.0.1:9092", broker.address))
        with Reader(node.port, *words[1:]):
            wait_until(lambda: {e.symbol for e in events_of(node, "kafka")} == {"BTCUSDT", "ETHUSDT"}, "both events")


def test_nats(node: Node) -> None:
    """only the example's subjects are stored"""
    with Nats() as nats, socket.create_connection(("127.0.0.1", nats.port), WAIT_S) as publisher:
        nats.ask([("STREAM.CREATE.TICKS", {"name": "TICKS", "subjects": ["ticks.>"]})])
        publisher.sendall(b'CONNECT {"verbose":false}\r\n')
        for market, symbol in (b"eu", b"SAP"), (b"us", b"AAPL"):
            message = b'{"symbol": "%s", "trade": {"price": 1, "size": 1}}' % symbol
            publisher.sendall(b"PUB ticks.%s.%s %d\r\n%s\r\n" % (market, symbol, len(message), message))
        _, words = command_words(introduction(BROKERS).replace("nats://127.0.0.1", nats.url))
        with Reader(node.port, *words[1:]):
            assert [e.symbol for e in wait_until(lambda: events_of(node, "nats"), "an event")] == ["AAPL"]
