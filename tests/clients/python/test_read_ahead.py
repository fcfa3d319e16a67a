"""test_read_ahead.py - what each kind of loop does with the events that it has read ahead, against a scripted node."""
import asyncio
import select
import socket
import struct
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

import sluice
from sluice import _protobuf as pb, _subscription
from sluice_node import WAIT_S, ev, varint, wire


class ScriptedNode:
    def __init__(self, listener: socket.socket) -> None:
        self.listener = listener
        self.subscription = sluice.Client("127.0.0.1:%d" % listener.getsockname()[1], timeout=WAIT_S).subscribe("name")

    def receive(self) -> bytes:
        return self.peer.recv(self.peer.recv(1)[0], socket.MSG_WAITALL)

    def send(self, **body: object) -> None:
        frame = wire.ServerFrame(**body).SerializeToString()
        self.peer.sendall(varint(len(frame)) + frame)

    def serve(self, *indexes: int) -> str:
        """Accepts a subscriber, and sends one frame with an event for each log index. Returns the request's `after`."""
        self.peer: socket.socket = self.listener.accept()[0]
        self.peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.peer.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))  # close() resets
        self.receive()
        self.send(welcome={"protocol": 1, "frame_bytes_max": 1000, "batch_events_max": 10})
        after = wire.ClientFrame.FromString(self.receive()).subscribe.after
        events = [ev.Event(type=ev.TRADE, source="s", id=b"%d" % i, timestamp_ns=1, trade={"size": 1},
                           enrichment={"ingestion_id": "1-%d-0" % i}) for i in indexes]
        self.send(events={"events": events, "position": "1-%d-0" % indexes[-1], "epoch": 1})
        return after


@pytest.fixture
def node(monkeypatch: pytest.MonkeyPatch) -> Iterator[ScriptedNode]:
    monkeypatch.setattr(_subscription, "ACK_S", -1)  # checks the connection before each event
    monkeypatch.setattr(_subscription, "FINISH_S", 0.01)
    monkeypatch.setattr(_subscription, "SILENCE_S_MAX", WAIT_S)  # the node sends no heartbeats
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(WAIT_S)
        yield ScriptedNode(listener)


def test_events_that_stay_together_are_those_of_the_frame() -> None:
    """In any order of the fields, with lengths of one to three bytes, and in a frame that is cut off anywhere."""
    values = [b"", b"a" * 127, b"b" * 128, b"c" * 16383, b"d" * 16384, b"e"]
    for at in range(len(values) + 1):
        parts = [pb.message(1, value) for value in values]
        frame = b"".join([*parts[:at], pb.text(2, "1-2-0"), *parts[at:]])
        found = pb.fields_with_repeated(frame)
        assert found[1:] == [(2, b"1-2-0")] and list(pb.repeated(found)) == values
        assert list(pb.repeated(found)[2:9][1:]) == values[3:] and pb.repeated(found)[-1] == b"e"
    for size in range(1, len(parts[2])):
        with pytest.raises(ValueError, match="cut off"):
            pb.fields_with_repeated(parts[1] + parts[2][:size])


@pytest.mark.parametrize("in_batches", [False, True])
@pytest.mark.parametrize("code", ["ERROR_STOPPING", "ERROR_LOG_BEGINS_LATER"])
def test_a_reset_voids_the_events_unless_a_gap_follows(node: ScriptedNode, in_batches: bool, code: str,
                                                       monkeypatch: pytest.MonkeyPatch) -> None:
    broken = select.poll()
    monkeypatch.setattr("sluice._network.Connection.limit_retransmission", lambda c, _: broken.register(c.socket, 0))
    events = (b[0] for b in node.subscription.batches(size=1)) if in_batches else (e for e in node.subscription)
    with ThreadPoolExecutor(1) as thread:
        thread.submit(node.serve, 2, 3, 4)
        assert next(events).id == "2"
        node.send(error={"code": code, "position": "1-8-0"})
        node.peer.close()
        assert broken.poll(1000 * WAIT_S)
        if code == "ERROR_STOPPING":
            after = thread.submit(node.serve, 9)
            assert (next(events).id, after.result()) == ("9", "1-2-0")
        else:
            assert [next(events).id, next(events).id] == ["3", "4"]
            with pytest.raises(sluice.RetentionError):
                next(events)


def test_a_blocking_loop_is_cancelled_after_its_current_event(node: ScriptedNode) -> None:
    async def work() -> None:
        task = asyncio.current_task()
        assert task
        async for event in node.subscription:
            assert event.id == "2"
            asyncio.get_running_loop().call_soon(task.cancel)
            time.sleep(2 * _subscription.TURN_S)  # the program's work

    with ThreadPoolExecutor(1) as thread, pytest.raises(asyncio.CancelledError):
        thread.submit(node.serve, 2, 3, 4)
        asyncio.run(work())
    assert node.subscription.position == "1-2-0"
