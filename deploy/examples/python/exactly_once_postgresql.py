"""exactly_once_postgresql.py ADDRESSES GROUP DATABASE [STALL_S] - stores each trade exactly once in PostgreSQL.

DATABASE is a connection string, such as "host=db dbname=market". The program needs psycopg2. Run any number of copies,
under a supervisor that restarts them: a copy exits if it is outdated, or has lost its connection to the database.

The table `shares` has each share's generation and the position of its last stored trade. Each transaction locks its
shares' rows before it changes the table `trades`. docs/read/exactly-once.md explains the steps.
"""
import signal
import sys

import psycopg2
from psycopg2.extensions import connection
from psycopg2.extras import execute_values

import sluice

TABLES = """
SELECT pg_advisory_xact_lock(7400);  -- IF NOT EXISTS can fail while another copy creates the table
CREATE TABLE IF NOT EXISTS shares (share integer PRIMARY KEY, shares integer, generation text COLLATE "C",
                                   log_index bigint, slot integer);
CREATE TABLE IF NOT EXISTS trades (share integer, log_index bigint, slot integer, id text, symbol text);
CREATE INDEX IF NOT EXISTS trades_by_position ON trades (log_index, slot);
"""


def index_and_slot(position: str) -> tuple[int, int]:
    _, index, slot = position.split("-")
    return int(index), int(slot)


def take_over(db: connection, assignment: sluice.Assignment) -> None:
    """Locks out the earlier holders of these shares, and deletes the trades that a failover has taken back."""
    with db, db.cursor() as sql:
        sql.execute("SELECT 1 FROM shares WHERE shares != %s", [assignment.shares])
        if sql.rowcount:
            sys.exit("the database was written with another number of shares")
        for share, after, rollback in sorted(assignment.granted):  # one order for all locks prevents deadlocks
            # This locks the row, so it waits for the open transaction of an earlier holder.
            sql.execute("INSERT INTO shares VALUES (%s, %s, %s, 0, 0) ON CONFLICT (share) DO UPDATE "
                        "SET generation = excluded.generation WHERE shares.generation <= excluded.generation",
                        (share, assignment.shares, assignment.generation))
            if sql.rowcount == 0:
                sys.exit(f"this member is outdated: share {share} has a later generation")
            if rollback:
                place = *index_and_slot(after), share
                sql.execute("DELETE FROM trades WHERE (log_index, slot) > (%s, %s) AND share = %s", place)
                sql.execute("UPDATE shares SET log_index = %s, slot = %s WHERE share = %s", place)


def undo(db: connection, generation: str, withdrawal: sluice.Withdrawal) -> None:
    """Deletes the trades that an operator has withdrawn."""
    with db, db.cursor() as sql:
        sql.execute("SELECT share FROM shares WHERE generation = %s ORDER BY share FOR UPDATE", [generation])
        shares = [share for share, in sql]
        if not shares:
            sys.exit("this member is outdated: its shares have a later generation")
        sql.executemany("DELETE FROM trades WHERE (log_index, slot) BETWEEN (%s, %s) AND (%s, %s) AND share = ANY(%s)",
                        [(*span, shares) for span in withdrawal.spans])


def store(db: connection, batch: sluice.Batch) -> bool:
    """Stores the new trades. Returns False if another member has taken over a share of the batch."""
    with db, db.cursor() as sql:
        # Without FOR UPDATE, another member could take over and store these trades before this transaction ends.
        sql.execute("SELECT share, log_index, slot FROM shares WHERE share = ANY(%s) AND generation = %s "
                    "ORDER BY share FOR UPDATE", (list({event.share for event in batch}), batch.generation))
        last = {share: (index, slot) for share, index, slot in sql}
        trades = []
        for event in batch:
            place = index_and_slot(str(event.ingestion_id))
            if event.share in last and place > last[event.share]:
                trades.append((event.share, *place, event.id, event.symbol))
                last[event.share] = place
        execute_values(sql, "INSERT INTO trades VALUES %s", trades, page_size=1000)
        sql.executemany("UPDATE shares SET log_index = %s, slot = %s WHERE share = %s",
                        [(*place, share) for share, place in last.items()])
    return all(event.share in last for event in batch)


def main(addresses: str, group: str, database: str, stall_s: str = "300") -> None:
    db = psycopg2.connect(database)
    db.set_session(isolation_level="READ COMMITTED")
    with db, db.cursor() as sql:  # ends the session of a paused member, whose locks would block the next holder
        sql.execute("SET idle_in_transaction_session_timeout = %s", [f"{min(int(stall_s), 30)}s"])
        sql.execute(TABLES)
        sql.execute("SELECT max(generation) FROM shares")
        [(generation,)] = sql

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
