"""postgresql_rig.py - starts a private PostgreSQL server on a Unix socket, and runs the example for it."""
import contextlib
import glob
import os
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from typing import Any

import psycopg2

from adapters import Pool
from example_rig import Example
from sluice_node import WAIT_S, Node, at_end, expect, wait_until


def start_server() -> str:
    """Returns the connection string, without a database. The server ends with the file's cases."""
    found = sorted(glob.glob("/usr/lib/postgresql/*/bin/initdb"))
    expect(found, "PostgreSQL is missing: run deploy/deps.sh postgresql")
    programs = os.path.dirname(found[-1])
    home = tempfile.mkdtemp(prefix="sluice-postgresql.", dir="/tmp")  # another user may not enter WORK or TMPDIR
    at_end(lambda: shutil.rmtree(home))
    options: dict[str, Any] = {"cwd": home, "stdin": subprocess.DEVNULL}
    if os.stat(home).st_uid == 0:  # the server refuses to run as root
        shutil.chown(home, "postgres")
        options |= {"user": "postgres", "group": "postgres", "extra_groups": []}
    subprocess.run([programs + "/initdb", "--no-sync", "--auth=trust", "--username=test", "--locale=C", "-E", "UTF8",
                    "data"], check=True, stdout=subprocess.DEVNULL, **options)
    server = subprocess.Popen([programs + "/postgres", "-D", "data", "-h", "", "-p", "5432", "-k", home, "-F"],
                              **options)
    at_end(lambda: server.wait(WAIT_S))
    at_end(lambda: server.send_signal(signal.SIGQUIT))
    address = "host=%s port=5432 user=test" % home
    wait_until(lambda: subprocess.run([programs + "/pg_isready", "-q", "-d", address + " dbname=postgres"],
                                      check=False).returncode == 0, "PostgreSQL takes connections")
    return address


class PostgresExample(Example):
    """Each one has a database of its own. `pool` is Python's."""

    def __init__(self, pool: Pool, nodes: list[Node], server: str) -> None:
        super().__init__(pool, nodes)
        self.dsn = server + " dbname=postgres"
        self.query('CREATE DATABASE "%s"' % self.name)
        self.dsn = server + " dbname=" + self.name
        script, _, *arguments, _ = self.command
        self.command = [script, "postgresql", *arguments, self.dsn]

    def query(self, text: str) -> list[tuple]:
        with contextlib.closing(psycopg2.connect(self.dsn)) as db:
            db.autocommit = True
            sql = db.cursor()
            sql.execute(text)
            return sql.fetchall() if sql.description else []

    def rows(self, table: str) -> list[tuple]:
        return self.query("SELECT * FROM " + table) if self.query("SELECT to_regclass('%s')" % table)[0][0] else []

    def waiting(self) -> int:
        """The number of replicas that wait for a lock."""
        return len(self.query("SELECT 1 FROM pg_stat_activity WHERE wait_event_type = 'Lock' "
                              "AND datname = current_database()"))

    @contextlib.contextmanager
    def locked(self) -> Iterator[None]:
        """Holds the replicas in the middle of a batch's transaction, after they have read their shares' rows."""
        with contextlib.closing(psycopg2.connect(self.dsn)) as db:
            db.cursor().execute("LOCK TABLE trades IN SHARE MODE")
            yield
