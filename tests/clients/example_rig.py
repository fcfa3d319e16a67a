"""example_rig.py - runs replicas of a language's exactly-once example, and reads their database."""
import contextlib
import fcntl
import os
import re
import signal
import sqlite3
import subprocess
from collections.abc import Iterator
from pathlib import Path

from adapters import Pool
from programs_rig import addresses, serials
from sluice_node import WAIT_S, WORK, Node, admin, at_end, wait_until

SHORT_STALL_S = 3


class Example:
    def __init__(self, pool: Pool, nodes: list[Node]) -> None:
        self.name, self.is_text = "example-%s-%d" % (pool.language, next(serials)), pool.language == "java"
        self.node, self.database = nodes[0], Path(WORK, self.name + ".db")
        self.command = [*pool.example, ",".join(addresses(*nodes)), self.name, str(self.database)]
        self.replicas: list[subprocess.Popen[bytes]] = []

    def start(self, stall_s: int = 300) -> None:
        self.replicas.append(subprocess.Popen([*self.command, str(stall_s)], stdin=subprocess.DEVNULL))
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
        """The number of replicas that hold shares."""
        response = next(self.node.ask(admin.AdminRequest(subscriptions={"name": self.name, "positions_only": True})))
        return len({s.position.session for s in response.subscriptions.subscriptions if s.held})

    def supervise_second(self) -> bool:
        """Keeps a second replica with a short stall_s running. A busy machine can stall it, and it may then exit as
        outdated. Returns whether both replicas have shares."""
        if len(self.replicas) == 1 or self.replicas[-1].poll() is not None:
            self.start(SHORT_STALL_S)
        return self.holders() == 2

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
        second = self.replicas[-1]
        second.send_signal(signal.SIGSTOP)
        if second.returncode is None:
            os.waitid(os.P_PID, second.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)

    def check(self, log: dict[str, str]) -> None:
        wait_until(lambda: {row[3] for row in self.rows("trades")} == set(log), self.name + " has the log's trades")
        assert sorted(row[3:] for row in self.rows("trades")) == sorted(log.items()), self.name

    def expect_refusal(self, cause: str) -> None:
        before = self.rows("shares"), self.rows("trades")
        done = subprocess.run(self.command, capture_output=True, text=True, timeout=WAIT_S, check=False)
        assert done.returncode != 0 and cause in done.stderr, self.name
        assert (self.rows("shares"), self.rows("trades")) == before, self.name

    def clear_generations(self) -> None:
        if self.is_text:
            self.database.write_text(re.sub(r"\d{14}-\d{16}-\w{8}", "", self.database.read_text()))
        else:
            with contextlib.closing(sqlite3.connect(self.database, WAIT_S)) as db, db:
                db.execute("UPDATE shares SET generation = ''")

    def stop(self) -> None:
        while self.replicas:
            replica = self.replicas.pop()
            replica.terminate()
            assert replica.wait(WAIT_S) == 0, self.name
