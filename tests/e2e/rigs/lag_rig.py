"""lag_rig.py - a cluster in which node 1 leads, and the disk of node 3 hangs on demand."""
import contextlib
from collections.abc import Iterator
from pathlib import Path

from preload import preload
from sluice_cluster import Cluster
from sluice_node import ROOT, WORK, free_port


class LaggingCluster(Cluster):
    def __init__(self, name: str) -> None:
        super().__init__(name, tls=False, io_engine="epoll")
        slow = Path(ROOT, "tests/bench/availability/slow_disk.c").read_text()
        hanging = slow.replace("if (flag &&", "while (flag &&").replace("DELAY_US 200000", "DELAY_US 5000")
        assert "while (flag" in hanging
        self.flag, self.http = Path(WORK, name + ".hangs"), "127.0.0.1:%d" % free_port()
        self[3].configure({**self[3].keys, "http.listen": self.http})
        for m in self:
            m.start((*preload("hanging_disk", hanging), f"SLOW_DISK_FLAG={self.flag}") if m.number == 3 else ())
        self.init()
        self.healthy()
        self.lead(self[1])

    @contextlib.contextmanager
    def hanging(self) -> Iterator[None]:
        """Node 3 applies nothing meanwhile, but still forwards events."""
        self.together()
        self.flag.touch()
        try:
            yield
        finally:
            self.flag.unlink()
