"""test_deployed.py - six secure nodes in two regions, and the unchanged profiles that `sluice deploy` writes."""
import json
import os
import secrets
import subprocess
from base64 import b64decode
from pathlib import Path

import pytest
import yaml

from group_rig import Feed, Fleet
from programs_rig import Program, Programs, by_region, expect_next, fails, place, place_of
from sluice_cluster import ELECTION_MS, Cluster
from sluice_node import BIN, WORK, Node, wait_until

OUT = Path(WORK, "prod")
PRODUCER, READER = {"profile": OUT / "clients/feed"}, {"profile": OUT / "clients/dashboards"}


def deployed_node(number: int, host: str) -> Node:
    """Adapts a host's configuration so that six nodes can share a busy machine."""
    files = OUT / "hosts" / host
    node = Node("deployed-%d" % number, number, host + ":7401", host, 7400, kept=True)
    config = yaml.safe_load((files / "sluiced.yaml").read_text().replace("/etc/sluice", str(files)))
    for section, port in ("peer", 7401), ("admin", 7402), ("http", 7480):
        config[section]["listen"] = "%s:%d" % (host, port)
    config["ingest"]["address"] = [host]
    config["admin"]["socket"] = node.socket
    config["peer"]["election_ms"] = ELECTION_MS
    config.update(data={"dir": node.data}, log={"segment_bytes": "1MiB"}, dedupe={"memory_bytes_max": "16MiB"})
    Path(node.config).write_text(json.dumps(config))
    return node


@pytest.fixture(scope="module")
def deployed() -> Cluster:
    """A deployment has fixed ports, so each node gets its own random loopback address."""
    network = "127.%d.%d." % (1 + secrets.randbelow(250), secrets.randbelow(250))
    regions = {name: {n: {"host": network + str(n), "zone": "zone%d" % n} for n in numbers}
               for name, numbers in (("east", (1, 2, 3)), ("west", (4, 5, 6)))}
    Path(WORK, "prod.yaml").write_text(json.dumps({
        "name": "prod", "regions": regions, "producers": {"feed": {"sources": ["client-*"]}},
        "readers": ["dashboards"]}))
    subprocess.run([os.path.join(BIN, "sluice"), "deploy", "prod.yaml"], cwd=WORK, check=True)
    cluster = Cluster("deployed", 0, tls=False)
    cluster.members = {n: deployed_node(n, network + str(n)) for n in range(1, 7)}
    return cluster


@pytest.fixture
def six(deployed: Cluster) -> Cluster:
    for node in deployed:
        if not node.runs():
            node.launch()
    wait_until(lambda: all(node.answers() for node in deployed), "all nodes respond")
    deployed.healthy()
    return deployed


def test_a_profile_has_only_its_own_rights(programs: Programs, six: Cluster) -> None:
    """New clients fail although their profiles have `retry: forever`."""
    def scenario(p: Program) -> None:
        with fails("Auth"):
            p.open_consumer(**PRODUCER).call("read")
        with fails("Auth"):
            p.open_producer(**READER)
            p.send(p.trades(1))
        p.close(p.producer, has_failed_events=True)
        p.open_producer(**PRODUCER)
        with fails("Refused") as error:
            p.send(p.trades(1, source="foreign"))
        assert error.value.response["reason"] == "SOURCE_NOT_PERMITTED"
        p.close(p.producer, has_failed_events=True)
    programs.run(scenario)


def test_a_reader_joins_groups_with_its_profile(programs: Programs, six: Cluster) -> None:
    def send(p: Program) -> None:
        p.open_producer(**PRODUCER)
        p.send(p.trades(1, source="client-group", id=p.language))

    programs.run(send)
    languages, pattern = sorted(pool.language for pool in programs.pools), '{"source": ["client-group"]}'
    with Fleet(programs.pools, Feed([])) as fleet:
        members = fleet.join(**READER, addresses=None, pattern=pattern)
        wait_until(lambda: all(sorted(m.ids()) == languages for m in members), "each group has read the trades")
    tail = six[1].cli("tail", "--profile", str(READER["profile"]), "--group", "tail", "--from", "first",
                      "--where", pattern, "--count", str(len(languages)), "--json")
    assert sorted(b64decode(json.loads(line)["id"]).decode() for line in tail.stdout.splitlines()) == languages


def test_a_killed_leader(programs: Programs, six: Cluster) -> None:
    six.lead(six[1])  # the first node of the profiles
    programs.run_through(lambda: six.leader().kill(), six.leader, PRODUCER, READER)


def test_a_switchover(programs: Programs, six: Cluster) -> None:
    _, standby, region = by_region(six)
    programs.run_through(lambda: six.leader().insist("cluster", "switchover", "--to", region),
                         lambda: six.leader(standby), PRODUCER, READER)


def test_a_forced_failover_takes_events_back(programs: Programs, six: Cluster) -> None:
    active, standby, region = by_region(six)

    def kill(nodes: list[Node]) -> None:
        for node in nodes:
            node.kill()

    def fail_over() -> None:
        kill(active)
        for node in standby:
            node.launch()
        wait_until(lambda: all(node.answers() for node in standby), "the standby region responds")
        standby[0].insist("cluster", "failover", "--to", region, "--yes")
        six.leader().insist("config", "set", "region.unreachable", "degrade")

    def scenario(p: Program) -> None:
        p.open_producer(**PRODUCER, durability="region")
        running, durable = p.open_consumer(**READER), p.producer
        p.round_trip()
        running.call("commit")
        p.together(lambda: kill(standby))

        unconfirmed = p.trades(5, source=p.source + "-unconfirmed")
        durable.request("send", events=unconfirmed)
        p.open_producer(**PRODUCER, durability="quorum")
        assert p.producer.call("send", events=p.trades(1))["failed"] == []
        lost = running.call("read")
        p.together(fail_over)

        assert durable.response()["failed"] == []
        p.close(durable)
        assert len(list(six.leader().tail(source=unconfirmed[0]["source"]))) == len(unconfirmed)
        with fails("Rollback") as error:
            running.call("read")
        assert place_of(p.received[-1]) <= place(error.value.response["position"]) < place_of(lost["events"][0])
        running.call("commit")  # of the lost batch, so it must have no effect
        p.round_trip()
        p.check_log(six.leader())
        p.close(running)

        with fails("Rollback"):
            p.open_consumer(**READER, name=None, after=lost["position"]).call("read")
        expect_next(p.consumer, p.received[20:])
        p.close(p.consumer)

        with fails("Rollback"):  # also for a new session of the name, which begins at the stored position
            p.open_consumer(**READER, wait=True, after=lost["position"]).call("read")
        if p.language != "c":  # libsluice does not skip the events between the stored position and `after`
            expect_next(p.consumer, p.received[20:])
    programs.run(scenario)
