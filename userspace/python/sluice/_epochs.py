"""Compares epochs, by the rules of cluster/log/epoch.h.

Epochs grow within one log. A restore draws a random epoch above its backup's, which may be below that of an earlier
restore. So the epochs that one client sees do not always grow.
"""
Record = tuple[int, int]  # an epoch and an index
RESTORE_DISTANCE = 4096  # failovers do not take a cluster so far


def is_restore_between(a: int, b: int) -> bool:
    return abs(a - b) >= RESTORE_DISTANCE


def are_unordered(a: int, b: int) -> bool:
    """Do the epochs come from different restores? Then their numbers do not tell which one is later."""
    return min(a, b) >= RESTORE_DISTANCE and is_restore_between(a, b)


def latest_epoch(known: int, seen: int) -> int:
    """Across a restore, the epoch that was seen last counts. `seen` is 0 if the node has named none."""
    return seen if seen and is_restore_between(known, seen) else max(known, seen)


def latest_record(known: Record, seen: Record) -> Record:
    return seen if is_restore_between(known[0], seen[0]) else max(known, seen)
