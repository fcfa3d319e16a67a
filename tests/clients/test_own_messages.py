"""test_own_messages.py - each client sends a user's own protobuf message by the name of its type.

The programs in own_messages/ send one event of the type `news`, and wait for input while the test registers
`execution`. Each then sends an execution, the same one again, a body that does not fit, an event of an unknown type,
and an empty execution. It prints one line for each.
"""
import contextlib
import os
import re
import subprocess
from pathlib import Path
from typing import Any

import pytest

import sluice
from adapters import LANGUAGES, PACKAGES
from lag_rig import LaggingCluster
from programs_rig import addresses, single_node
from schema_rig import Proto
from sluice_node import BIN, ROOT, WAIT_S

HERE = Path(__file__).with_name("own_messages")
WAYS = {"c": [""], "python": ["send", "send_async", "put", "put_async"], "typescript": [""], "java": [""]}
UNKNOWN = {"c": "ENOENT", "python": "INVALID", "typescript": "DataError", "java": "DataException"}


def build_c(name: str, out: Path) -> str:
    subprocess.run(["gcc", "-Wall", "-Werror", "-I", Path(ROOT, "userspace/client"), "-o", out / name,
                    HERE / f"{name}.c", Path(BIN, "libsluice.a"), "-lprotobuf-nanopb", "-lssl", "-lcrypto",
                    "-lpthread"], check=True)
    return str(out / name)


def build(language: str, firm: Proto, out: Path, address: str, way: str) -> list[str]:
    """Returns the command that runs the language's program."""
    def run(*command: object) -> None:
        subprocess.run(list(map(str, command)), check=True)

    if language == "typescript":
        return ["node", str(HERE / "send.mjs"), address, firm.source]
    if language == "c":
        return [build_c("send", out), address]
    run("protoc", "-I", os.path.dirname(firm.source), f"--{language}_out={out}", firm.source)
    if language == "python":
        return ["env", f"PYTHONPATH={out}:{ROOT}/userspace/python", "/usr/bin/python3", "-B", str(HERE / "send.py"),
                address, way]
    classes = f"{out}:{max(Path(PACKAGES).glob('sluice-client-*[0-9].jar'))}:/usr/share/java/protobuf.jar"
    run("javac", "-J-XX:TieredStopAtLevel=1", "-cp", classes, "-d", out, HERE / "Send.java", out / "firm/Firm.java")
    return ["java", "-ea", "-XX:TieredStopAtLevel=1", "-cp", classes, "Send", address]


def begin(command: list[str], stack: contextlib.ExitStack) -> subprocess.Popen[bytes]:
    """Returns when the program waits for its input."""
    program = stack.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
    stack.callback(program.kill)
    assert program.stdout and program.stdout.readline() == b"ACCEPTED\n"
    return program


def finish(program: subprocess.Popen[bytes], language: str, good: Any) -> None:
    printed = program.communicate(b"\n" + good.SerializeToString() * (language == "c"), WAIT_S)[0].decode()
    assert program.returncode == 0
    assert re.fullmatch("ACCEPTED\nDUPLICATE\nBODY_INVALID execution.account is not UTF-8\n"
                        f"{UNKNOWN[language]} .*nothing.*\nACCEPTED\n", printed), printed


@pytest.mark.parametrize("language, way", [(language, way) for language in LANGUAGES for way in WAYS[language]])
def test_a_running_producer_sends_a_new_type(language: str, way: str, tmp_path: Path) -> None:
    firm = Proto()
    good = firm["firm.Execution"](account="ACC1", qty=2**53 + 1, tags=dict.fromkeys("abcdefgh", "v"))
    with single_node() as node, contextlib.ExitStack() as stack:
        node.set("type.news", "100")
        program = begin(build(language, firm, tmp_path, addresses(node)[0], way), stack)
        firm.register(node)
        finish(program, language, good)
        events = sluice.Client(addresses(node)).subscribe(where={"type": ["execution"]}, start="first", end="now")
        assert [(e.id, e.symbol, type(good).FromString(e.body or b"")) for e in events] == [
            ("good", "AAPL", good), ("empty", "AAPL", type(good)())]


def test_c_fails_a_queued_batch_whose_type_has_lost_its_number(tmp_path: Path) -> None:
    with single_node() as node:
        node.set("type.fill", "100")
        with subprocess.Popen([build_c("queued", tmp_path), addresses(node)[0]], stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE, bufsize=0) as program:
            try:
                assert program.stdin and program.stdout and program.stdout.readline() == b"connected\n"
                node.set("type.fill", "")
                node.set("type.limit", "100")
                node.stop()
                program.stdin.write(b"\n")
                assert program.stdout.readline() == b"0\n"
                node.start()
                assert program.communicate(timeout=WAIT_S)[0] == b"ENOENT\n"
            finally:
                program.kill()


@pytest.mark.parametrize("language", LANGUAGES)
def test_a_producer_leaves_a_node_that_lacks_the_type(language: str, tmp_path: Path) -> None:
    firm, cluster = Proto(), LaggingCluster("lag-" + language)
    good = firm["firm.Execution"](account="ACC1", qty=2**53 + 1, tags=dict.fromkeys("abcdefgh", "v"))
    cluster[1].set("type.news", "100")
    command = build(language, firm, tmp_path, ",".join(addresses(cluster[3], cluster[1])), WAYS[language][0])
    with contextlib.ExitStack() as stack:
        program = begin(command, stack)
        with cluster.hanging():
            firm.register(cluster[1])
            finish(program, language, good)
    cluster.stop()
