"""archive_rig.py - what the tests of the archive share: nodes with a bucket, and waiting for their uploads."""
import os

from sluice_node import WORK, ev, expect_equal, stored, trade, wait_until

# Segments are closed after a second, and leave the disk as soon as they are archived. Removals do not wait.
EAGER = {"log__segment_bytes": "1MiB", "dedupe__memory_bytes_max": "16MiB", "archive__delay_s_max": 1,
         "archive__local_days": 0, "archive__remove_after_s": 0}
LARGE = 400  # events in each record of send_large()


def in_store(endpoint, region, key, secret, url):
    """The settings for a store that speaks S3."""
    path = os.path.join(WORK, "credentials-" + key)
    with open(path, "w", encoding="ascii") as f:
        f.write("[default]\naws_access_key_id = %s\naws_secret_access_key = %s\n" % (key, secret))
    return {**EAGER, "archive__url": url, "archive__endpoint": endpoint, "archive__region": region,
            "archive__credentials__file": path}


def send(node, source, n=200):
    """Returns the index of their record."""
    return stored(node.port, [trade(source, b"%d" % i, i) for i in range(n)]).index


def send_large(node, source, records):
    """Without a seal, some 15 of these records end a segment, where its size says. Returns the last index."""
    for _ in range(records):
        index = stored(node.port, [trade(source, os.urandom(60), i) for i in range(LARGE)]).index
    return index


def state(node):
    return node.status().archive


def archived(node, index):
    wait_until(lambda: state(node).safe_index >= index, "record %d is verified in the bucket" % index)


def freed(node, index):
    wait_until(lambda: state(node).first_local_index > index, "record %d has left node %d" % (index, node.number))


def problem(node, words):
    wait_until(lambda: words in state(node).problem, "the status says %r" % words)


def well(node):
    wait_until(lambda: state(node).is_listed and not state(node).problem, "the status has no problem")


def expect_events(node, source, n=200):
    """All of them come back, from whichever tier."""
    events = (ev.Event.FromString(raw) for _, _, raw in node.tail(node.status().first_index))
    expect_equal([e.id for e in events if e.source == source], [b"%d" % i for i in range(n)], "the ids of " + source)
