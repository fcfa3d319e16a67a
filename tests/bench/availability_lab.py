"""availability_lab.py - the cluster of availability.py, and its faults.

Each node and each group of clients has a network namespace, its machine. The two namespaces of region_lab.Wan are the
regions' routers. A router silently drops the packets for a machine that is unplugged, so no kernel gets an error.
"""
import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from cluster_lab import INGEST, Disks, net_member
from lab import Net
from region_lab import Wan, region_of
from sluice_cluster import Cluster
from sluice_node import ROOT, WORK, Node, wait_until

HTTP_PORT = 7480
# The rigs of the tests set these keys. The benchmark measures their defaults.
TEST_KEYS = ("peer.election_ms", "log.segment_bytes", "dedupe.memory_bytes_max", "ingest.udp.enabled")


def compiled(name: str, *options: str) -> str:
    """Compiles a C file of the directory `availability` once, and returns the path of the result."""
    path = os.path.join(WORK, name)
    if not os.path.exists(path):
        subprocess.run(["cc", "-O2", "-o", path, f"{ROOT}/tests/bench/availability/{name}.c", *options], check=True)
    return path


class Machine(Net):
    def __init__(self, wan: Wan, region: int, number: int) -> None:
        super().__init__()
        self.router, self.port, self.host = wan.net[region], f"m{number}", f"10.77.{region}.{number}"
        gateway = f"10.77.{region}.254"
        self.router.run(f"ip link add {self.port} up type veth peer name eth0 netns {self.path}")
        self.router.run(f"ip addr add {gateway} peer {self.host} dev {self.port}")
        self.run("ip link set eth0 up")
        self.run(f"ip addr add {self.host} peer {gateway} dev eth0")
        self.run(f"ip route add default via {gateway}")

    def connected_to(self) -> set[str]:
        """The nodes at which this machine's clients have TCP connections."""
        lines = self.run(f"ss -Htn state established dport {INGEST} or dport {HTTP_PORT}").splitlines()
        return {line.split()[-1].split(":")[0] for line in lines}

    def unplug(self) -> None:
        self.router.run(f"ip link set {self.port} down")


class RoutedCluster(Cluster):
    """Nodes 1 to 3 are the active region, and nodes 4 to 6 are standbys."""

    def __init__(self) -> None:
        self.wan = Wan()
        for region, router in self.wan.net.items():
            router.sysctl("ipv4/ip_forward", 1)
            router.run(f"ip route add blackhole 10.77.{region}.0/24")
        self.client_machines = 0
        super().__init__("node", 6)

    def member(self, number: int) -> Node:
        assert self.pki is not None
        machine = Machine(self.wan, region_of(number), number)
        files = self.pki.node(number, machine.host)
        node = net_member(machine, number, f"node-{number}", files, machine.host, node__region=region_of(number),
                          ingest__address="[0.0.0.0]", ingest__insecure="true",  # UDP has no TLS
                          ingest__udp__allow="[10.77.0.0/16, 127.0.0.0/8]",
                          http__listen=f"{machine.host}:{HTTP_PORT}", http__tls="true",
                          rules__hosts="[10.77.1.101, 10.77.2.101]", rules__ca=files["ca"])
        node.configure({key: value for key, value in node.keys.items() if key not in TEST_KEYS})
        self.members[number] = node
        return node

    def begin(self) -> None:
        for node in self:
            node.launch(node.wrap)
        for node in self:
            wait_until(node.serves, f"node {node.number} serves")
        self[1].insist("cluster", "init", *(node.place for node in self), also=["no node leads yet"],
                       despite="the default timeouts, on a machine that may be busy")
        self.healthy()
        self[1].insist("config", "set", "durability.trade", "quorum")  # one producer asks for `region`

    def machine_beside(self, node: Node) -> Machine:
        """A new machine in the node's region. Rules may deliver only to the first one."""
        self.client_machines += 1
        return Machine(self.wan, region_of(node.number), 100 + self.client_machines)

    def region_with(self, node: Node) -> list[Node]:
        return [other for other in self if region_of(other.number) == region_of(node.number)]

    def hosts_from(self, node: Node) -> list[str]:
        """The addresses that a client gets: this node, the rest of its region, and then the other region."""
        return [other.host for other in dict.fromkeys([node, *self.region_with(node), *self])]


def vanish(nodes: list[Node]) -> None:
    for node in nodes:
        node.net.unplug()
    for node in nodes:
        node.kill()


def prepare_hung_disk(node: Node) -> None:
    node.data = Disks("8G").make("hung")
    node.configure({**node.keys, "data.dir": node.data})


@contextmanager
def hung_disk(node: Node) -> Iterator[None]:
    try:
        Disks.command("fsfreeze", "--freeze", os.path.dirname(node.data))
        yield
    finally:
        Disks.command("fsfreeze", "--unfreeze", os.path.dirname(node.data))


def prepare_slow_disk(node: Node) -> None:
    node.wrap = ("env", "LD_PRELOAD=" + compiled("slow_disk", "-shared", "-fPIC"), f"SLOW_DISK_FLAG={node.home}/slow")
    node.configure({**node.keys, "io_engine": "epoll"})


@contextmanager
def slow_disk(node: Node) -> Iterator[None]:
    flag = Path(node.home, "slow")
    flag.touch()
    yield
    flag.unlink()
