"""test_tail_group.py - `sluice tail --group`, and with it libsluice, as members of a consumer group at one node."""
import json
import os
import shutil
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from sluice_cluster import Pki
from sluice_node import BIN, WAIT_S, Node, at_end, stored, trade, wait_until


@pytest.fixture(scope="module")
def node() -> Iterator[Node]:
    with Node(dedupe__memory_bytes_max="16MiB") as started:
        yield started


def store(node: Node, source: str, numbers: range) -> None:
    stored(node.port, [trade(source, b"%d" % n, n) for n in numbers])


def tail(name: str) -> list[str]:
    """The group reads the source of the same name."""
    return ["tail", "--group", name, "--from", "first", "--where", json.dumps({"source": [name]}), "--json"]


def numbers_in(output: bytes) -> list[int]:
    return [int(json.loads(line)["trade"].get("sequence", 0)) for line in output.split(b"\n")[:-1]]


class Tail:
    def __init__(self, node: Node, name: str, output: Path, log: Path) -> None:
        self.output, self.log = output, log
        with output.open("wb") as out, log.open("wb") as err:
            self.process = subprocess.Popen([os.path.join(BIN, "sluice"), *tail(name), "--socket", node.socket],
                                            stdout=out, stderr=err)
        at_end(self.process.kill)

    def numbers(self) -> list[int]:
        return numbers_in(self.output.read_bytes())

    def stop(self) -> None:
        self.process.terminate()
        assert self.process.wait(WAIT_S) == 0, self.log.read_text()


def first_words(node: Node, name: str, *options: str) -> str:
    """Runs a member until it has all shares, and returns what it has said."""
    said = ""
    with subprocess.Popen([os.path.join(BIN, "sluice"), "tail", "--group", name, "--socket", node.socket, *options],
                          stderr=subprocess.PIPE, text=True) as member:
        assert member.stderr
        while "16 of 16 shares" not in said:
            line = member.stderr.readline()
            assert line, said
            said += line
        member.terminate()
    return said


def test_two_tails_print_each_event_once_through_a_restart_and_an_exit(node: Node, tmp_path: Path) -> None:
    def expect_printed(count: int) -> None:
        store(node, "pair", range(count - 100, count))
        wait_until(lambda: len({*a.numbers(), *b.numbers()}) == count, "all events are printed")
        assert sorted(a.numbers() + b.numbers()) == list(range(count))

    a, b = (Tail(node, "pair", tmp_path / name, tmp_path / (name + ".log")) for name in "ab")
    wait_until(lambda: all(t.log.read_text().endswith("8 of 16 shares\n") for t in (a, b)), "each has half")
    expect_printed(100)
    assert a.numbers() and b.numbers()
    refusal = node.cli(*tail("pair"), "--shares", "4", code=4).stderr
    assert len([line for line in refusal.splitlines() if b"shares" in line]) == 1
    node.stop()
    node.start()
    expect_printed(200)
    a.stop()
    expect_printed(300)
    b.stop()


def test_only_written_events_are_committed(node: Node, tmp_path: Path) -> None:
    store(node, "written", range(10))
    assert numbers_in(node.cli(*tail("written"), "--count", "3").stdout) == [0, 1, 2]
    full = Tail(node, "written", Path("/dev/full"), tmp_path / "log")
    assert full.process.wait(WAIT_S) == 4 and "cannot be written" in full.log.read_text()
    assert sorted(numbers_in(node.cli(*tail("written"), "--count", "7").stdout)) == list(range(3, 10))


def test_expired_events_cause_a_warning_and_exit_code_1(node: Node) -> None:
    store(node, "expired", range(2))
    node.cli(*tail("expired"), "--count", "1")
    node.cli("log", "prune", "--before", str(stored(node.port, [trade("expired", b"2", 2)]).index), "--yes")
    done = node.cli(*tail("expired"), "--count", "1", code=1)
    assert numbers_in(done.stdout) == [2] and b"warning" in done.stderr


def test_a_rollback_causes_a_warning_and_exit_code_1(tmp_path: Path) -> None:
    with Node("restored", dedupe__memory_bytes_max="16MiB") as node:
        store(node, "undone", range(2))
        node.cli(*tail("undone"), "--count", "1")
        wait_until(lambda: not node.json("subscription", "show", "undone")[0]["held"], "the member has left")
        node.cli("backup", str(tmp_path / "backup"), "--config", node.config)
    shutil.rmtree(node.data)
    node.cli("restore", "--from", str(tmp_path / "backup"), "--to", node.data)
    with node:
        store(node, "undone", range(2, 3))
        done = node.cli(*tail("undone"), "--count", "2", code=1)
        assert numbers_in(done.stdout) == [1, 2] and b"failover or restore" in done.stderr
        assert b"not rolled back" in node.cli("tail", "--group", "new", "--from", "first", "--count", "1").stderr
        assert "this group is new" in first_words(node, "maybe-lost")
        assert "warning" not in first_words(node, "maybe-lost")


def test_a_running_member_ends_if_one_restore_replaces_another(tmp_path: Path) -> None:
    def restore(node: Node) -> None:
        node.stop()
        shutil.rmtree(node.data)
        node.cli("restore", "--from", str(tmp_path / "backup"), "--to", node.data)
        node.start()

    with Node("twice", dedupe__memory_bytes_max="16MiB") as node:
        member = Tail(node, "twice", tmp_path / "out", tmp_path / "log")
        store(node, "twice", range(1))
        wait_until(member.numbers, "the member reads")
        node.cli("backup", str(tmp_path / "backup"), "--config", node.config)
        restore(node)
        store(node, "twice", range(1, 2))
        wait_until(lambda: 1 in member.numbers(), "the member reads on after one restore")
        restore(node)
        assert member.process.wait(WAIT_S) == 4 and "another history" in member.log.read_text()


def test_a_stopped_group_takes_a_narrower_pattern_only_after_a_seek(node: Node) -> None:
    for pattern in '{"symbol":["A"]}', '{"symbol": ["A"]}', '{"symbol":["A","B"]}':
        assert "warning" not in first_words(node, "changed", "--where", pattern)
    refused = node.cli("tail", "--group", "changed", "--where", '{"symbol":["B"]}', code=4).stderr.decode()
    node.cli("subscription", "seek", "changed", "--to", refused.partition("seek NAME --to ")[2].partition("`")[0])
    assert "warning" not in first_words(node, "changed", "--where", '{"symbol":["B"]}')


def test_a_certificate_for_the_ingest_port_goes_with_the_admin_socket() -> None:
    pki = Pki("pki")
    files = {"tls__" + key: path for key, path in pki.node(1).items()}
    with Node("tls", dedupe__memory_bytes_max="16MiB", ingest__tcp__tls="true", **files) as node:
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as udp:
            udp.sendto(trade("tls", b"7", 7), (node.host, node.port))
        assert b"--cert" in node.cli(*tail("tls"), code=2).stderr
        reader = ["--%s=%s" % item for item in pki.client("reader", "tail").items()]
        assert numbers_in(node.cli(*tail("tls"), *reader, "--count", "1").stdout) == [7]


def test_a_token_for_the_ingest_port(tmp_path: Path) -> None:
    token = tmp_path / "token"
    token.write_text("the-token-of-this-test\n")
    identities = tmp_path / "identities.yaml"
    identities.write_text("desk: {token: the-token-of-this-test, role: reader}\n")
    identities.chmod(0o600)
    with Node("token", dedupe__memory_bytes_max="16MiB", auth__identities_file=identities) as node:
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as udp:
            udp.sendto(trade("token", b"7", 7), (node.host, node.port))
        assert b"token" in node.cli(*tail("token"), code=4).stderr
        assert numbers_in(node.cli(*tail("token"), "--token-file", str(token), "--count", "1").stdout) == [7]


@pytest.mark.parametrize("option", ["--after=1-2-3", "--to=10:00", "--no-follow", "--from=7", "--symbol=AAPL"])
def test_options_that_a_group_would_ignore_are_refused(node: Node, option: str) -> None:
    assert option.partition("=")[0] in node.cli("tail", "--group", "g", option, code=2).stderr.decode()
