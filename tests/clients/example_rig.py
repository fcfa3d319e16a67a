"""example_rig.py - runs replicas of a language's exactly-once example, and reads their database."""
import contextlib
import fcntl
import os
import signal
import sqlite3
import subprocess
from collections.abc import Iterator
from pathlib import Path

from adapters import Pool
from programs_rig import addresses, serials
from sluice_node import WAIT_S, WORK, Node, admin, at_end, wait_until

STALL_S = 3


class Example:
    def __init__(self, pool: Pool, nodes: list[Node]) -> None:
        self.name, self.is_text = "example-%s-%d" % (pool.language, next(serials)), pool.language == "java"
        self.node, self.database = nodes[0], Path(WORK, self.name + ".db")
        self.command = [*pool.example, ",".join(addresses(*nodes)), self.name, str(self.database), str(STALL_S)]
        self.replicas: list[subprocess.Popen[bytes]] = []

    def start(self) -> None:
        self.replicas.append(subprocess.Popen(self.command, stdin=subprocess.DEVNULL))
        at_end(self.replicas[-1].wait)
        at_end(self.replicas[-1].kill)

    def rows(self, table: str) -> list[tuple]:
        if not self.database.exists():
            return []
        if self.is_text:
            lines = (line.split("\t") for line in self.database.read_text().splitlines())
            return [tuple(columns) for name, *columns in lines if name == table]
        with contextlib.closing(sqlite3.connect(self.database, WAIT_S)) as db:
            exists = db.execute("SELECT 1 FROM sqlite_master WHERE name = ?", [table]).fetchall()
            return db.execute("SELECT * FROM " + table).fetchall() if exists else []

    def holders(self) -> int:
        """The number of replicas that hold shares, or 0 while a share is free."""
        response = next(self.node.ask(admin.AdminRequest(subscriptions={"name": self.name, "positions_only": True})))
        shares = response.subscriptions.subscriptions
        return len({s.position.session for s in shares}) if all(s.held for s in shares) else 0

    @contextlib.contextmanager
    def locked(self) -> Iterator[None]:
        """Keeps the replicas from beginning a transaction."""
        if self.is_text:
            with open("%s.lock" % self.database, "ab") as file:
                fcntl.lockf(file, fcntl.LOCK_EX)
                yield
        else:
            with contextlib.closing(sqlite3.connect(self.database, WAIT_S)) as db:
                db.execute("BEGIN EXCLUSIVE")
                yield

    def freeze(self) -> None:
        """Call it within locked(), because a replica that is frozen in a transaction would block the others."""
        self.replicas[0].send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.replicas[0].pid, os.WSTOPPED)

    def check(self, log: dict[str, str]) -> None:
        wait_until(lambda: {row[3] for row in self.rows("trades")} == set(log), self.name + " has the log's trades")
        assert sorted(row[3:] for row in self.rows("trades")) == sorted(log.items()), self.name

    def stop(self) -> None:
        for replica in self.replicas:
            replica.terminate()
            assert replica.wait(WAIT_S) == 0, self.name
