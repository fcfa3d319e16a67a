"""sluice_cluster.py - a cluster of real daemons on loopback, over mutual TLS, for end-to-end tests.

Each node has a directory, ports and a configuration of its own. `sluice cert` makes the certificates, one
CA for each cluster. Nothing here waits for a time, only for a condition.
"""
import os
import subprocess

from sluice_node import BIN, WORK, Node, expect, free_port, wait_until

# On a busy machine, a leader may be silent for longer than the product's default allows. Only tests of elections
# shorten this.
ELECTION_MS = 1500
OF_JOBS = {"archive_failing", "node_archive", "table_failing", "proofs", "job_failing", "node_job"}


class Pki:
    """A CA, and what it signs."""

    def __init__(self, name):
        self.directory = os.path.join(WORK, name)
        self.cert("create-ca")

    def cert(self, what, *args):
        done = subprocess.run([os.path.join(BIN, "sluice"), "cert", what, "--dir", self.directory, *args],
                              capture_output=True, text=True, check=False)
        expect(done.returncode == 0, "sluice cert", what, *args, done.stdout, done.stderr)

    def node(self, number, host="localhost,127.0.0.1"):
        self.cert("create-node", "--id", str(number), "--host", host)
        return self.files("node-%d" % number)

    def client(self, role, name):
        self.cert("create-client", "--role", role, "--name", name)
        return self.files("%s-%s" % (role, name))

    def files(self, name):
        return {"ca": os.path.join(self.directory, "ca.crt"),
                "cert": os.path.join(self.directory, name + ".crt"),
                "key": os.path.join(self.directory, name + ".key")}


def new_member(number, name, files, peer=None, **more):
    """A node of a cluster; it may be of none yet."""
    peer = peer or "127.0.0.1:%d" % free_port()
    keys = {"node.id": number, "node.zone": "rack%d" % number, "peer.listen": peer,
            "peer.election_ms": ELECTION_MS, "log.segment_bytes": "1MiB", "dedupe.memory_bytes_max": "16MiB"}
    keys.update({"tls." + k: v for k, v in (files or {}).items()})
    keys.update({k.replace("__", "."): v for k, v in more.items()})
    return Node(name, number, peer, **keys)


class Cluster:
    """Nodes 1 to n, of which none runs yet. The ones from second_region on are of region 2."""

    def __init__(self, name, n=3, tls=True, second_region=99, **settings):
        self.name, self.settings, self.second_region = name, settings, second_region
        self.pki = Pki(name + "-pki") if tls else None
        self.members = {}
        for number in range(1, n + 1):
            self.member(number)

    def member(self, number):
        """A directory for another node, which is not started."""
        files = self.pki.node(number) if self.pki else None
        self.members[number] = new_member(number, "%s-%d" % (self.name, number), files, **self.settings,
                                          node__region=2 if number >= self.second_region else 1)
        return self.members[number]

    def __getitem__(self, number):
        return self.members[number]

    def __iter__(self):
        return iter(list(self.members.values()))  # a copy, as producers' threads iterate while a member is added

    def running(self):
        return [m for m in self if m.runs()]

    def start(self):
        for m in self:
            m.launch()
        for m in self:
            wait_until(m.serves, "node %d serves" % m.number)

    def init(self, at=1, code=0, numbers=None):
        places = [self[n].place for n in (numbers or sorted(self.members))]
        done = self[at].cli("cluster", "init", *places, code=None)
        if code == 0 and b"the cluster is made, but no node leads yet" in done.stderr:
            self.leader()  # the command waits for less time than a busy machine may need
        else:
            expect(code in (None, done.returncode), "sluice cluster init: exit", done.returncode, "and not", code,
                   done.stdout.decode(), done.stderr.decode())
        return done

    def leader(self, among=None):
        """The node that leads and takes events, once there is one."""
        def leads():
            for m in among or self.running():
                try:
                    if m.status().role == "leader":
                        return m
                except (OSError, EOFError):
                    continue
            return None
        return wait_until(leads, "a node leads")

    def lead(self, node):
        """Makes that node the leader, and returns it."""
        node.insist("cluster", "transfer", str(node.number))
        wait_until(lambda: self.leader() is node, "node %d leads" % node.number)
        return node

    def healthy(self):
        """Until a node that runs says that all members are well; returns its status. It does not wait for their
        jobs, which many tests break on purpose."""
        def look():
            for m in self.running():
                s = m.cluster_status()
                if s.get("healthy") or ("codes" in s and set(s["codes"]) <= OF_JOBS):
                    return s
            return None
        return wait_until(look, "the cluster is healthy")

    def together(self):
        """All that run have applied what the leader has committed, and have the same chain."""
        def same():
            try:
                seen = [m.status() for m in self.running()]
            except (OSError, EOFError):
                return False
            return len({(s.last_index, s.applied_index, s.digest) for s in seen}) == 1 and \
                seen[0].last_index == seen[0].applied_index
        wait_until(same, "all nodes have the same log")

    def stop(self):
        for m in self.running():
            m.stop()
