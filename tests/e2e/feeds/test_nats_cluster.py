"""test_nats_cluster.py - a rule writes to a replicated stream of three NATS servers, and a collector reads it."""
import json
import tempfile
from pathlib import Path

from link_rig import Reader, events_of
from rule_rig import QUICK, put, reaches, send
from sluice_node import WORK, Node, free_port, wait_until
from target_servers import Nats


class Member(Nats):
    """One server of a cluster. It has no stream until the cluster has a leader."""

    def __init__(self, route: int, routes: list[int]) -> None:
        self.home, self.port, self.name = tempfile.mkdtemp(dir=WORK), free_port(), f"s{route}"
        self.certificates = self.nkey = None
        self.hello, self.url = {"verbose": False}, f"nats://127.0.0.1:{self.port}"
        Path(self.home, "config").write_text(json.dumps({
            "server_name": self.name, "listen": f"127.0.0.1:{self.port}", "jetstream": {"store_dir": self.home},
            "ports_file_dir": self.home, "log_file": self.home + "/log",
            "cluster": {"name": "three", "listen": f"127.0.0.1:{route}",
                        "routes": [f"nats://127.0.0.1:{other}" for other in routes]}}, indent=1))
        self.start()

    def has_said(self, words: str) -> bool:
        return words in Path(self.home, "log").read_text()


def test_the_leader_of_the_stream_dies() -> None:
    """each event passes once through the stream, without a gap, although its leader is killed meanwhile"""
    routes = [free_port() for _ in range(3)]
    servers = [Member(route, routes) for route in routes]
    urls = ",".join(server.url for server in servers)
    wait_until(lambda: any(s.has_said("Self is new JetStream cluster metadata leader") for s in servers), "a leader")
    stream = {"name": "events", "subjects": ["events.>"], "num_replicas": 3, "duplicate_window": 3600 * 10**9}
    wait_until(lambda: "error" not in servers[0].ask([("STREAM.CREATE.events", stream)])[0], "all servers have joined")
    with Node("writes") as writes, Node("reads") as reads:
        put(writes, "out", "ticks", {"nats": urls, "subject": "events.{symbol}"}, retry=QUICK, breaker={"pause": "1s"})
        with Reader(reads.port, "nats", "events", "--servers", urls, "--source", "ticks"):
            send(writes, "ticks", range(300))
            wait_until(lambda: events_of(reads, "ticks"), "the first events")
            leader = servers[0].ask([("STREAM.INFO.events", {})])[0]["cluster"]["leader"]
            next(server for server in servers if server.name == leader).close()
            send(writes, "ticks", range(300, 600))
            reaches(writes, "out", delivered=600, deadLetters=0)
            wait_until(lambda: len(events_of(reads, "ticks")) >= 600, "all events")
        assert sorted(int(event.id) for event in events_of(reads, "ticks")) == list(range(600))
        assert reads.json("gaps")["gaps"] == []
    assert next(server for server in servers if server.name != leader).count() == 600
