"""exactly_once.py ADDRESSES GROUP DATABASE [STALL_S] - stores each trade exactly once in SQLite.

Run any number of copies. The table `shares` has each share's generation and the position of its last stored trade,
and changes in the same transaction as the table `trades`. docs/read/exactly-once.md explains the steps.
"""
import signal
import sqlite3
import sys

import sluice

TABLES = """
CREATE TABLE IF NOT EXISTS shares (share INTEGER PRIMARY KEY, shares INTEGER, generation TEXT, log_index INTEGER,
                                   slot INTEGER);
CREATE TABLE IF NOT EXISTS trades (share INTEGER, log_index INTEGER, slot INTEGER, id TEXT, symbol TEXT);
CREATE INDEX IF NOT EXISTS trades_by_position ON trades (log_index, slot);
"""


def index_and_slot(position: str) -> tuple[int, int]:
    _, index, slot = position.split("-")
    return int(index), int(slot)


def take_over(db: sqlite3.Connection, assignment: sluice.Assignment) -> None:
    """Locks out the earlier holders of these shares, and deletes the trades that a failover has taken back."""
    with db:
        db.execute("BEGIN IMMEDIATE")
        if db.execute("SELECT 1 FROM shares WHERE shares != ?", [assignment.shares]).fetchone():
            sys.exit("the database was written with another number of shares")
        for share, after, rollback in assignment.granted:
            db.execute("INSERT OR IGNORE INTO shares VALUES (?, ?, '', 0, 0)", (share, assignment.shares))
            taken = db.execute("UPDATE shares SET generation = ? WHERE share = ? AND generation <= ?",
                               (assignment.generation, share, assignment.generation))
            if taken.rowcount == 0:
                sys.exit(f"this member is outdated: share {share} has a later generation")
            if rollback:
                place = *index_and_slot(after), share
                db.execute("DELETE FROM trades WHERE (log_index, slot) > (?, ?) AND share = ?", place)
                db.execute("UPDATE shares SET log_index = ?, slot = ? WHERE share = ?", place)


def undo(db: sqlite3.Connection, generation: str, withdrawal: sluice.Withdrawal) -> None:
    """Deletes the trades that an operator has withdrawn."""
    with db:
        db.execute("BEGIN IMMEDIATE")
        if not db.execute("SELECT 1 FROM shares WHERE generation = ?", [generation]).fetchone():
            sys.exit("this member is outdated: its shares have a later generation")
        db.executemany("DELETE FROM trades WHERE (log_index, slot) BETWEEN (?, ?) AND (?, ?)", withdrawal.spans)


def store(db: sqlite3.Connection, batch: sluice.Batch) -> bool:
    """Stores the new trades. Returns False if another member has taken over a share of the batch."""
    with db:
        db.execute("BEGIN IMMEDIATE")
        rows = db.execute("SELECT share, log_index, slot FROM shares WHERE generation = ?", [batch.generation])
        last = {share: (index, slot) for share, index, slot in rows}
        for event in batch:
            place = index_and_slot(str(event.ingestion_id))
            if event.share in last and place > last[event.share]:
                db.execute("INSERT INTO trades VALUES (?, ?, ?, ?, ?)", (event.share, *place, event.id, event.symbol))
                last[event.share] = place
        db.executemany("UPDATE shares SET log_index = ?, slot = ? WHERE share = ?",
                       [(*place, share) for share, place in last.items()])
    return all(event.share in last for event in batch)


def main(addresses: str, group: str, database: str, stall_s: str = "300") -> None:
    db = sqlite3.connect(database, timeout=60, isolation_level=None)
    db.executescript(TABLES)
    [(generation,)] = db.execute("SELECT max(generation) FROM shares")

    def on_assign(assignment: sluice.Assignment) -> None:
        nonlocal generation
        take_over(db, assignment)
        generation = assignment.generation

    trades = sluice.Client(addresses).subscribe(group, {"type": ["trade"]}, start="first", group=True, shares=16,
                                                stall_s=int(stall_s), last_generation=generation, on_assign=on_assign,
                                                on_withdrawal=lambda given: undo(db, generation, given))
    signal.signal(signal.SIGTERM, lambda *_: trades.close())
    outdated = None  # a generation with skipped trades, which a later commit would cover
    for batch in trades.batches():
        is_complete = store(db, batch)
        if not is_complete:
            outdated = batch.generation
        if batch.generation != outdated:
            batch.commit()


if __name__ == "__main__":
    if len(sys.argv) not in (4, 5):
        sys.exit(__doc__)
    main(*sys.argv[1:])
