"""test_group_commit.py - small blocks of several workers share records, at the leader and at its followers."""
import contextlib
import time

from sluice_cluster import Cluster
from sluice_node import Node, batch_frame, check_receipt, expect, expect_equal, places, trade

INTERVAL_S, SAVED_INTERVALS = 0.02, 8
CONNECTIONS, ROUNDS = 12, 20


def send_rounds(node: Node, source: str) -> dict[bytes, tuple[int, int]]:
    """Returns the index and slot of each event. In each round, all connections also send one common event."""
    found: dict[bytes, tuple[int, int]] = {}
    with contextlib.ExitStack() as stack:
        streams = [stack.enter_context(node.stream()) for _ in range(CONNECTIONS)]
        for n in range(ROUNDS):
            common = trade(source, b"%d" % n)
            own = [trade(source, b"%d.%d" % (n, k)) for k in range(CONNECTIONS)]
            for stream, event in zip(streams, own):
                # With two requests at once, no connection counts as a lone client.
                stream.send(batch_frame([common], 2 * n + 1) + batch_frame([event], 2 * n + 2))
            for stream, event in zip(streams, own):
                for sent in (common, event):
                    receipt = stream.receipt()
                    check_receipt(receipt, 1)
                    (index, slot, _), = places(receipt, 1)
                    expect_equal(found.setdefault(sent, (index, slot)), (index, slot), "the place of a duplicate")
    return found


def test_workers_share_records_and_each_receipt_names_its_event() -> None:
    cluster = Cluster("group", tls=False, ingest__workers=4, pipeline__blocks=8,
                      pipeline__group_commit_us=int(INTERVAL_S * 1e6))
    cluster.start()
    cluster.init()
    cluster.healthy()
    found = {}
    for number, node in enumerate(cluster):
        began = time.monotonic()
        stored = send_rounds(node, "node-%d" % number)
        allowed = (time.monotonic() - began) / INTERVAL_S + SAVED_INTERVALS + 1  # a slow machine only raises this
        records = len({index for index, _ in stored.values()})
        expect(records <= allowed, records, "records, but the interval allows", allowed)
        found.update(stored)
    cluster.together()
    log = {(index, slot): event for index, slot, event in cluster.leader().tail()}
    expect_equal(len(log), len(found), "events in the log")
    expect(all(log[place].startswith(event) for event, place in found.items()), "each event is where its receipt says")
    for node in cluster:
        node.ledger()
    cluster.stop()
