"""test_proto_files.py - the comments of wire.proto and event.proto are enough to write a sender, and are true."""
import re
import socket
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from google.protobuf.internal.encoder import _VarintBytes

from schema_rig import Proto, execution
from sluice import _send
from sluice_node import ROOT, WAIT_S, Node, ev, frames, wire


def source(path: str) -> str:
    return Path(ROOT, path).read_text("utf-8")


def listed(label: str) -> set[str]:
    """The reasons that follow this label in a comment of wire.proto."""
    [names] = re.findall(rf"^//   {label}: ([^.]*)\.", source("proto/sluice/v1/wire.proto"), re.MULTILINE)
    return set(re.findall(r"\w+", names))


def reasons_in(path: str, statement: str) -> set[str]:
    """The reasons that the statements with this beginning name."""
    found = re.findall(statement + "[^;]*;", source(path))
    assert found, path
    return set(re.findall(r"Reason[._]([A-Z_]+)\b", "".join(found)))


def test_every_reason_is_in_one_list() -> None:
    names = [name for label in ("Stored", "Retry", "Split", "Final") for name in listed(label)]
    assert sorted(names) == sorted(set(wire.Reason.keys()) - {"REASON_NONE"})


def test_the_clients_retry_the_listed_reasons() -> None:
    assert listed("Retry") == set(map(wire.Reason.Name, _send.PASSING))
    assert listed("Retry") == reasons_in("userspace/client/reasons.c", "int sluice_reason_is_transient")
    assert listed("Retry") == reasons_in("userspace/java/src/sluice/client/Batcher.java", "TRANSIENT = ")
    assert listed("Retry") == reasons_in("userspace/typescript/src/send/receipt.ts", "const TRANSIENT")
    assert listed("Split") == {wire.Reason.Name(_send.BATCH_TOO_LARGE)}
    assert all(wire.Reason.Name(number) == name for number, (name, _) in _send.REASONS.items())


def test_only_the_listed_reasons_cover_a_batch() -> None:
    """Python takes any lone exception for the whole batch, so it has no list."""
    node = "".join(path.read_text("utf-8") for path in Path(ROOT, "userspace/core").rglob("*.c"))
    calls = re.findall(r"(?:receipt_refuse\(w,|admit_refused\(w,|receipt_exception whole =)[^;]*Reason_(\w+)", node)
    assert listed("Whole batch") == set(calls)
    assert listed("Whole batch") == reasons_in("userspace/client/reply.c", r"if \(receipt->exceptions != 1")
    assert listed("Whole batch") == reasons_in("userspace/java/src/sluice/client/Flight.java", "return reason ==")
    assert listed("Whole batch") == reasons_in("userspace/typescript/src/send/receipt.ts",
                                               "return reason === Reason.BATCH")


class Sender:
    """Follows the comments, and uses only the generated classes."""

    def __init__(self, port: int, pause: Callable[[str], object]) -> None:
        self.socket, self.pause, self.requests = socket.create_connection(("127.0.0.1", port), WAIT_S), pause, 0
        self.answers = frames(self.socket)
        self.welcome = self.ask(hello=wire.Hello(protocol=1, types_wanted=True)).welcome

    def ask(self, **body: Any) -> Any:
        data = wire.ClientFrame(**body).SerializeToString()
        self.socket.sendall(_VarintBytes(len(data)) + data)
        return wire.ServerFrame.FromString(next(self.answers))

    def event(self, name: str, ident: str, body: bytes) -> Any:
        [number] = [named.type for named in self.welcome.types if named.name == name]
        return ev.Event(type=number, source="oms", id=ident.encode(), timestamp_ns=time.time_ns(),
                        custom=ev.Custom(body=body))

    def send(self, events: list[Any]) -> dict[bytes, str]:
        """Returns the final refusals by the events' ids."""
        self.requests += 1
        receipt = self.ask(batch=wire.Batch(request=self.requests, batch=ev.EventBatch(events=events))).receipt
        assert receipt.request == self.requests
        results = [(events[e.position], wire.Reason.Name(e.reason), e.detail) for e in receipt.exceptions]
        if receipt.refused == len(events) and len(results) == 1 and results[0][1] in listed("Whole batch"):
            results = [(event, *results[0][1:]) for event in events]
        if len(events) > 1 and results and results[0][1] in listed("Split"):
            return self.send(events[:len(events) // 2]) | self.send(events[len(events) // 2:])
        retried, settled = listed("Retry"), listed("Stored")
        refusals = {e.id: f"{reason}: {detail}" for e, reason, detail in results if reason not in retried | settled}
        if again := [(event, reason) for event, reason, _ in results if reason in retried]:
            self.pause(again[0][1])
            refusals |= self.send([event for event, _ in again])
        return refusals


def test_a_sender_needs_only_the_proto_files() -> None:
    """it finds the type, splits a batch, outlasts a pause, and reports the one body that does not fit"""
    firm, pauses = Proto(), []

    def resume(reason: str) -> None:
        pauses.append(reason)
        node.cli("cluster", "resume")

    with Node("sender") as node:
        firm.register(node)
        node.cli("cluster", "pause")
        sender = Sender(node.port, resume)
        bodies = [execution(firm, n).SerializeToString(deterministic=True) if n % 100 == 0 else b""
                  for n in range(sender.welcome.batch_events_max + 1)]
        events = [sender.event("execution", str(n), body) for n, body in enumerate(bodies)]
        events[7].custom.body = b"\x0a\x01\xff"
        for _ in range(2):
            assert sender.send(events) == {b"7": "BODY_INVALID: execution.account is not UTF-8"}
        sender.socket.close()
        assert "PAUSED" in pauses and sender.requests >= 7
        stored = node.cli("query", "--type", "execution", "--columns", "id", "--format", "csv").stdout.split()[1:]
        assert sorted(stored) == sorted(event.id for event in events if event.id != b"7")
