"""test_member.py - the frames that a member of a group sends, and the order of its callbacks, against a scripted node.

The conformance suite runs members against real nodes.
"""
import asyncio
import contextlib
import pickle
import random
import socket
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

import pytest

import sluice
from sluice import _group, _protobuf as pb, _subscription
from sluice_node import WAIT_S, ev, frames, varint, wait_until, wire
from tcp_relay import has_unacknowledged_data

Json = dict[str, Any]
REVOKE, MISSED = {"revoke": True}, {"missed": {"message": "gone", "shares": b"\3"}, "position": "1-8-0"}


def assign(generation: str) -> Json:
    granted = [{"share": 3, "after": "1-1-0", "rollback": True}] if generation else []
    return {"assignment": {"generation": generation, "shares": 16, "granted": granted, "warning": "undo it"}}


def events(*indexes: int) -> Json:
    return {"events": [ev.Event(type=ev.TRADE, source="s", id=b"%d" % i, timestamp_ns=1, trade={"size": 1},
                                enrichment={"ingestion_id": "1-%d-0" % i}) for i in indexes],
            "event_shares": b"\3" * len(indexes), "position": "1-%d-0" % indexes[-1], "epoch": 1}


class ScriptedNode:
    def __init__(self, listener: socket.socket, thread: ThreadPoolExecutor) -> None:
        self.listener, self.thread = listener, thread
        self.requests: list[Any] = []
        self.peer: socket.socket

    def subscribe(self, **options: Any) -> sluice.Subscription:
        client = sluice.Client("127.0.0.1:%d" % self.listener.getsockname()[1], timeout=WAIT_S)
        return client.subscribe("name", group=True, **options)

    def send(self, *bodies: Json) -> None:
        written = [wire.ServerFrame(**body).SerializeToString() for body in bodies]
        self.peer.sendall(b"".join(varint(len(frame)) + frame for frame in written))

    def serve(self, *script: Json) -> Future[list[Any]]:
        """Sends these frames to the next member. The result has all its Acks."""
        def run() -> list[Any]:
            acks = []
            with self.listener.accept()[0] as self.peer, contextlib.suppress(ConnectionResetError):
                self.peer.settimeout(WAIT_S)
                for frame in map(wire.ClientFrame.FromString, frames(self.peer)):
                    if frame.HasField("hello"):
                        self.send({"welcome": {"frame_bytes_max": 1000, "batch_events_max": 10}})
                    elif frame.HasField("subscribe"):
                        self.requests.append(frame.subscribe)
                        self.send(*({"events": body} for body in script))
                    else:
                        acks.append(frame.ack)
            return acks
        return self.thread.submit(run)


@pytest.fixture
def node(monkeypatch: pytest.MonkeyPatch) -> Iterator[ScriptedNode]:
    monkeypatch.setattr(_subscription, "SILENCE_S_MAX", WAIT_S)  # the node sends no heartbeats
    with socket.create_server(("127.0.0.1", 0)) as listener, ThreadPoolExecutor(1) as thread:
        listener.settimeout(WAIT_S)
        yield ScriptedNode(listener, thread)


def commits(acks: Future[list[Any]]) -> dict[str, str]:
    return {ack.generation: ack.position for ack in acks.result() if ack.position}


def test_a_batch_stays_within_its_assignment(node: ScriptedNode, caplog: pytest.LogCaptureFixture) -> None:
    acks = node.serve(assign("a"), events(2), events(3), {"position": "1-4-0"}, REVOKE, assign("b"), events(5, 6, 7))
    with contextlib.closing(iter(node.subscribe().batches(3, WAIT_S))) as loop:
        first, second = next(loop), next(loop)
        first.commit()
    assert [(batch.generation, len(batch)) for batch in (first, second)] == [("a", 2), ("b", 3)]
    assert commits(acks) == {} and "no effect" in caplog.text and "undo it" in caplog.text
    assert acks.result()[-1] == wire.Ack(generation="a", finished=2, revoked=True)  # the last batch is not finished
    assert pickle.loads(pickle.dumps(first[0])).share == 3 and "share" not in first[0].to_dict()


def test_a_lost_connection_drops_events_but_no_gap_or_commit(node: ScriptedNode) -> None:
    missed: list[sluice.RetentionError] = []
    first: sluice.Batch
    node.serve(assign("a"), events(2), events(3), MISSED)
    acks = node.serve(assign("b"), events(9))
    subscription = node.subscribe(on_revoke=lambda _: first.commit(), on_missed=missed.append)
    with contextlib.closing(iter(subscription.batches(1))) as loop:
        first = next(loop)
        node.send({"error": {"code": "ERROR_MEMBER_STALLED"}})
        wait_until(lambda: not has_unacknowledged_data(node.peer), "the error has arrived")
        assert next(loop)[0].id == "9"
    old, new = node.requests
    assert (new.session, new.after, new.group.generation, new.group.committed) == (old.session, "", "a", "1-2-0")
    assert [error.shares for error in missed] == [(3,)] and commits(acks) == {}


@pytest.mark.parametrize("ending, committed", [("break", "1-2-0"), ("close", "1-3-0"), ("gap", "1-8-0")])
def test_a_loop_over_single_events_commits_the_finished_ones(node: ScriptedNode, ending: str, committed: str) -> None:
    revoked: list[sluice.Assignment] = []
    acks = node.serve(assign("a"), events(2, 3, 4), *[MISSED, events(9)] * (ending == "gap"))
    subscription = node.subscribe(on_revoke=revoked.append)
    with contextlib.ExitStack() as stack:
        if ending == "gap":
            stack.enter_context(pytest.raises(sluice.RetentionError, match="gone"))
        for event in subscription:
            if (event.id, ending) == ("3", "break"):
                break
            if (event.id, ending) == ("3", "close"):
                subscription.close()
    assert commits(acks) == {"a": committed} and len(revoked) == (ending != "break")


def test_an_async_loop_awaits_its_callbacks(node: ScriptedNode) -> None:
    async def note(assignment: sluice.Assignment) -> None:
        calls.append(await asyncio.to_thread(str, assignment.generation))

    async def read() -> None:
        async for event in subscription:
            calls.append(str(event.id))
            subscription.close()
    calls: list[str] = []
    acks, subscription = node.serve(assign(""), assign("a"), events(2)), node.subscribe(on_assign=note, on_revoke=note)
    asyncio.run(read())
    assert calls == ["", "a", "2", "a"] and commits(acks) == {"a": "1-2-0"}


@pytest.mark.parametrize("on_assign, error", [(float, TypeError), (asyncio.sleep, sluice.RequestError)])
def test_nothing_is_committed_unless_on_assign_has_run(node: ScriptedNode, on_assign: Any, error: Any) -> None:
    acks = node.serve(assign("a"), {"position": "1-4-0"})
    with pytest.raises(error):
        list(node.subscribe(on_assign=on_assign))
    assert acks.result() == []


def test_errors_name_their_cause(node: ScriptedNode) -> None:
    for argument, value in {"after": "1-2-0", "end": "now", "share": 0, "stall_s": 0, "shares": -1,
                            "last_generation": "1-2-0"}.items():
        with pytest.raises(sluice.RequestError, match=argument):
            node.subscribe(**{argument: value})
    with pytest.raises(sluice.RequestError, match="group=True"):
        sluice.Client().subscribe("name", on_assign=print)


def test_a_damaged_frame_is_read_or_ends_the_connection() -> None:
    chance, valid = random.Random(1), wire.Events(**assign("a") | events(2) | MISSED).SerializeToString()
    for _ in range(3000):
        damaged = bytearray(valid)
        damaged[chance.randrange(len(valid))] ^= 1 << chance.randrange(8)
        try:
            fields = pb.fields(bytes(damaged))
        except ValueError:
            continue
        with contextlib.suppress(ConnectionError):
            frame = _group.read_frame(fields)
            assert len(frame.events) == len(frame.shares)
