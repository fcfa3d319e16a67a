"""test_guides_runbook.py - the examples of the runbook and of the guides to installation and profiles.

Only their `sluice` commands run, with the test's addresses and paths. No case runs sudo, apt or systemctl.
test_certificates.py runs the runbook's "Change the CA", and test_production.py runs a deployment's "Restore".
"""
import re
import shutil
from collections.abc import Iterator
from datetime import datetime, timezone
from pathlib import Path

import pytest

from link_rig import events_of
from pages import blocks, command_words, expect_shown, section, shell
from sluice_cluster import Cluster
from sluice_node import Node, free_port, stored, trade, wait_until

RUNBOOK, INSTALL = "docs/runbook.md", "docs/operate/install.md"
REPAIRS = "docs/reference/repairs.md"
ONE, TWO = (1, 2, 3), (4, 5, 6)  # the nodes of each region


def until_success(node: Node, words: list[str]) -> str:
    """Repeats a health check until it exits with 0, and returns that run's output."""
    return wait_until(lambda: (done := node.cli(*words, code=None)).returncode == 0 and done, words).stdout.decode()


def run_loop(node: Node, text: str) -> str:
    """Runs a section's `until` loop, without the commands around the loop."""
    [command] = re.findall(r"^until sluice (.*?); do sleep \d+; done", text, re.MULTILINE)
    return until_success(node, command.split())


def test_first_steps(tmp_path: Path) -> None:
    """the configuration for a small machine passes the check, and its node passes the runbook's first steps"""
    node = Node()
    [small] = blocks(section("docs/operate/memory.md", "Run on a small machine"), "yaml")
    node.configure({key: value for key, value in node.keys.items() if key != "ingest.port"})
    with open(node.config, "a", encoding="utf-8") as config:
        config.write(small.replace("ingest: {", f"ingest: {{ port: {node.port},"))
    text = section(INSTALL, "Configuration")
    [check] = re.findall(r"`(sluiced --check .*?)FILE`", text)
    expect_shown(text, shell(check + node.config, tmp_path, ()))
    with node:
        text = section(INSTALL, "Packages")
        [status] = command_words(text.replace("sudo sluice", "sluice"))
        expect_shown(text, until_success(node, status))
        *checks, doctor = command_words(section(RUNBOOK, "First steps").replace("/etc/sluice", node.home))
        for words in checks:
            until_success(node, words)
        findings = node.cli(*doctor, code=None)  # they depend on the machine
        assert findings.returncode in (0, 1) and node.data.encode() in findings.stdout, findings


@pytest.fixture(name="cluster")
def two_regions(tmp_path: Path) -> Iterator[Cluster]:
    cluster = Cluster(tmp_path.name, 6, second_region=4)
    for node in cluster:
        node.configure({**node.keys, "admin.listen": f"127.0.0.1:{free_port()}"})
    cluster.start()
    cluster.init()
    cluster.healthy()
    cluster.together()
    yield cluster
    for node in cluster.running():
        node.kill()


def start(cluster: Cluster, numbers: tuple[int, ...]) -> None:
    for n in numbers:
        cluster[n].launch()
    wait_until(lambda: all(cluster[n].answers() for n in numbers), "the nodes respond")


def lose_region_1(cluster: Cluster, survivors: tuple[int, ...]) -> None:
    """Region 1 dies with an event of the source `lost`, which never reached region 2."""
    for n in TWO:
        cluster[n].kill()
    stored(cluster.leader().port, [trade("lost", b"1")])
    cluster.together()
    for n in ONE:
        cluster[n].kill()
    start(cluster, survivors)


def test_maintenance(cluster: Cluster) -> None:
    """a node is safe to stop, node 7 replaces it, and region 2 takes over"""
    run_loop(cluster[3], section(RUNBOOK, "Stop or restart a node"))
    cluster[3].stop()
    new = cluster.member(7)
    new.configure({**new.keys, "node.region": 1})
    new.start()
    [replace] = command_words(section(RUNBOOK, "A node is dead").replace("node7.example.org:7401", new.peer))
    cluster.leader().insist(*replace, "--yes")
    assert {member["node"] for member in cluster.healthy()["members"]} == {1, 2, 7, *TWO}
    [switchover] = command_words(section(RUNBOOK, "Leave a region"))
    cluster.leader().insist(*switchover)
    assert cluster.leader().number in TWO


def test_failover_and_reconcile(cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """the sample profile reaches both regions and fails over; the runbook then recovers the event that was set aside"""
    text, profile = section("docs/operate/deploy.md", "Profiles"), tmp_path / "sluice/prod"
    text += section("docs/reference/deployments.md", "The profile file")
    profile.mkdir(parents=True)
    files = cluster.pki.client("admin", "operator")
    for key, name in ("ca", "ca.crt"), ("cert", "client.crt"), ("key", "client.key"):
        shutil.copy(files[key], profile / name)
    for host, node in ("ams1", cluster[1]), ("fra1", cluster[4]):
        text = text.replace(host + ".example.org:7402", node.keys["admin.listen"])
        text = text.replace(host + ".example.org:7400", f"127.0.0.1:{node.port}")
    [sample] = blocks(text, "yaml")
    assert "example" not in sample
    (profile / "profile.yaml").write_text(sample)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    status, export, ledger, failover = (line.partition("#")[0] for line in blocks(text, "sh")[0].splitlines())
    shell(f"until {status}; do sleep 0.1; done; {export}; {ledger}", tmp_path, ["region 1: active", "balances"])
    lose_region_1(cluster, TWO)
    shell(f"{export}; {failover} --yes", tmp_path, ["region 2 is the active one"])

    start(cluster, ONE)
    cluster[4].insist("cluster", "rejoin")
    assert not events_of(cluster[4], "lost")
    orphans, reconcile = command_words(section(RUNBOOK, "Events were set aside"))
    listed = cluster[4].insist(*orphans).stdout.decode()
    [file] = Path(cluster[1].data).glob("**/orphans/*")
    assert file.name in listed
    cluster[4].insist(*reconcile)
    assert len(wait_until(lambda: events_of(cluster[4], "lost"), "the recovered event")) == 1


def test_single_survivor(cluster: Cluster) -> None:
    """node 6 fails over with two new nodes, and a replay of a stopped node's log recovers the lost event"""
    before = datetime.now(timezone.utc).strftime("%Y-%m-%d %-H:%M")
    lose_region_1(cluster, (6,))
    text = section(REPAIRS, "Fail over with a single node")
    for node in cluster.member(7), cluster.member(8):
        node.start()
        text = text.replace(f"node{node.number}:7401", node.peer)
    [failover] = command_words(text)
    cluster[6].insist(*failover, "--yes")
    stored(cluster[6].port, [trade("new", b"1")])
    assert not events_of(cluster[6], "lost")

    text = section(REPAIRS, "A node cannot rejoin").replace("node6.example.org:7400", f"127.0.0.1:{cluster[6].port}")
    text = text.replace("/var/lib/sluice", cluster[1].data).replace("/etc/sluice", cluster[1].home)
    [replay] = command_words(text.replace("2026-12-24 9:00", before))
    cluster[1].cli(*replay)
    assert len(wait_until(lambda: events_of(cluster[6], "lost"), "the recovered event")) == 1
