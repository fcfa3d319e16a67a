"""test_profiles.py - how `sluice` finds its node: by a profile of two regions, and as the installed one."""
import json
import os
import socket
import subprocess
from pathlib import Path

import pytest

from pages import blocks, section
from sluice_cluster import Cluster, Pki
from sluice_node import BIN, FULL, WORK, Node, free_port, wait_until

HOME = Path(WORK, "laptop")
PROD = HOME / ".config/sluice/prod"


def sluice(line: str, code: int | None = 0, wrap: tuple = (), cwd: Path = HOME, **env: str) -> str:
    """Returns stdout, or stderr of a failure."""
    plain = {k: v for k, v in os.environ.items() if not k.startswith(("SLUICE_", "XDG_"))}
    done = subprocess.run([*wrap, os.path.join(BIN, "sluice"), *line.split()], capture_output=True, text=True, cwd=cwd,
                          env={**plain, "HOME": str(HOME), **env}, timeout=120, check=False)
    assert code in (None, done.returncode), (line, done.stdout, done.stderr)
    return done.stderr if code else done.stdout


def reached(options: str = "", **more) -> int:
    """The node answers also while the other region is down, which makes its status exit with 1."""
    return json.loads(sluice("status --json " + options, None, **more))["node"]


def write_profile(path: Path, files: dict, nodes: list) -> None:
    path.write_text(json.dumps({**{k: os.path.relpath(v, path.parent) for k, v in files.items()}, "nodes": nodes}))


@pytest.fixture(scope="module", name="six")
def two_regions():
    six, nodes = Cluster("profiles", 6, second_region=4, ingest__tcp__tls="true"), []
    for m in six:
        admin = "127.0.0.1:%d" % free_port()
        m.configure({**m.keys, "admin.listen": admin})
        nodes.append({"id": m.number, "name": "n%d" % m.number, "region": m.keys["node.region"], "admin": admin,
                      "ingest": "127.0.0.1:%d" % m.port})
    PROD.mkdir(parents=True)
    write_profile(PROD / "profile.yaml", six.pki.client("admin", "ann"), nodes)
    write_profile(HOME / "feed.yaml", six.pki.client("producer", "feed"),
                  [{k: v for k, v in n.items() if k != "admin"} for n in nodes])
    six.start()
    sluice("cluster init --profile prod " + " ".join(m.place for m in six))
    six.healthy()
    yield six
    for m in six:
        m.kill()


def test_a_profile_has_a_name_or_a_path_and_leads_to_the_chosen_node(six):
    assert reached("--profile prod --node n5") == 5
    assert reached("--node 2", SLUICE_PROFILE=str(PROD), SLUICE_CA="another.crt") == 2
    assert reached("--profile prod --node 3", HOME="/nowhere", XDG_CONFIG_HOME=str(HOME / ".config")) == 3
    assert reached("--profile prod --address " + six[4].keys["admin.listen"]) == 4
    sluice("send --generate 3", SLUICE_PROFILE="./feed.yaml")
    sluice("debug bundle b.tar.gz --profile prod")
    assert len(sluice("tail --profile prod --from first --barrier --no").splitlines()) == 3  # still --no-follow
    # A probe is no refused client. Handshakes between the nodes may time out on a busy machine.
    assert not [line for line in sluice("audit list --profile prod").splitlines()
                if "login" in line and "peers:" not in line]


def test_options_win_and_an_unclear_environment_is_refused(six, tmp_path):
    assert reached("--socket " + six[6].socket, SLUICE_PROFILE="none") == 6
    assert reached("--config " + six[6].config, SLUICE_PROFILE="none") == 6
    assert reached("--profile prod --node 1", SLUICE_PROFILE="none", SLUICE_SOCKET=six[6].socket) == 1
    sluice("send --generate 1 --connect-timeout 0.1 --address 127.0.0.1:%d" % free_port(), 3, SLUICE_PROFILE="prod")
    (tmp_path / "sluice-data").mkdir()
    for line in "status", "send --generate 1", "bench":
        assert "may be meant" in sluice(line, 2, SLUICE_PROFILE="prod", SLUICE_SOCKET=six[6].socket)
        assert "may be meant" in sluice(line, 2, cwd=tmp_path, SLUICE_PROFILE="prod")


@pytest.mark.usefixtures("six")
def test_mistakes_get_a_sentence():
    (HOME / "bad.yaml").write_text("ca: a\ncert: b\nkey: c\nnodes:\n  - {id: 1, admn: x}\n")
    for line, said in (("status --profile none", "sluice/none/profile.yaml"), ("status --node 1", "needs a profile"),
                       ("status --profile ./bad.yaml", "bad.yaml:5:13"), ("status --profile ./feed.yaml", "`admin`"),
                       ("status --profile prod --node 9", "no node 9"), ("status --profile prod --socket s", "instead"),
                       ("status --profile prod --key lost.key", "lost.key"),
                       ("send --profile prod --udp --generate 1", "for TCP")):
        assert said in sluice(line, 2)


def test_a_replay_takes_a_profile_for_each_side(six: Cluster) -> None:
    """The source and the targets share no CA, and the source's certificates also stand in the environment."""
    def at(*ports: int) -> list:
        return [{"id": n, "name": "n%d" % n, "ingest": "127.0.0.1:%d" % port} for n, port in enumerate(ports, 1)]

    [line] = blocks(section("docs/read/replay.md", "Replay to another cluster"), "bash")
    pki, plain = Pki("staging-pki"), Node("plain")
    staging = Node("staging", ingest__tcp__tls="true", **{"tls." + k: v for k, v in pki.node(1).items()})
    (PROD.parent / "staging").mkdir()
    write_profile(PROD.parent / "staging/profile.yaml", pki.client("producer", "feed"), at(free_port(), staging.port))
    write_profile(HOME / "plain.yaml", {}, at(plain.port))
    write_profile(HOME / "no-ingest.yaml", {}, [{"id": 1, "name": "n", "socket": "/s"}])
    ours = {"SLUICE_" + k.upper(): v for k, v in six.pki.files("admin-ann").items()}
    sluice("send --generate 7 --source replayed --profile prod")
    six.together()
    with staging, plain:
        sluice(line.removeprefix("sluice ").replace("--to today", "--to now --time-zone UTC") + " --source replayed",
               **ours)
        sluice("replay --profile prod --source replayed --target profile://./plain.yaml", **ours)
        assert (staging.status().events, plain.status().events) == (7, 7)
    for target, code, said in (("prod", 4, "--same-cluster"), ("none", 2, "sluice/none/profile.yaml"),
                               ("", 2, "names no profile"), ("./no-ingest.yaml", 2, "`ingest`")):
        assert said in sluice("replay --profile prod --target profile://" + target, code)


def test_a_profile_can_make_send_outlast_an_outage(six: Cluster) -> None:
    """Only the full mode waits until the default limit has passed."""
    (HOME / "patient.yaml").write_text(json.dumps({**json.loads((HOME / "feed.yaml").read_text()), "retry": "forever"}))
    line, log = "send --generate 3 --node 1 --profile ./patient.yaml", HOME / "patient.log"
    six[1].insist("cluster", "pause")
    six.together()
    sluice(line + " --retry 0.2", 1)
    with log.open("w") as stderr:
        sender = subprocess.Popen([os.path.join(BIN, "sluice"), *line.split()], cwd=HOME, stderr=stderr)
    try:
        if FULL:
            wait_until(lambda: "still trying" in log.read_text(), "the sender reports its wait")
        six[1].insist("cluster", "resume")
        assert sender.wait(120) == 0
    finally:
        sender.kill()


def test_a_failover_reaches_its_region_while_the_other_one_is_silent(six):
    assert "STILL HAS A LEADER" in sluice("cluster failover --to 2 --dry-run --force --profile prod")
    for n in 1, 2, 3:
        six[n].kill()
    assert "n3: no daemon answers" in sluice("cluster failover --to 1 --dry-run --profile prod", 3)
    silent = [socket.create_server(("127.0.0.1", port), backlog=0) for n in (1, 2, 3)
              for port in (six[n].port, int(six[n].keys["admin.listen"].split(":")[1]))]
    sluice("cluster failover --to 2 --yes --profile prod")
    assert reached("--profile prod") in (4, 5, 6)
    sluice("send --generate 3 --profile ./feed.yaml")
    for s in silent:
        s.close()


def test_the_installed_node_comes_last(tmp_path):
    if subprocess.run(["unshare", "-m", "true"], check=False).returncode != 0:
        pytest.skip("needs a mount namespace")
    with Node("installed", node__id=7) as node:
        def host(place: str) -> dict:
            script = 'for d in /var/lib /etc; do mount -nt tmpfs none $d; done; ln -s %s %s; exec "$@"'
            return {"cwd": tmp_path, "wrap": ("unshare", "-m", "sh", "-ec", script % (node.home, place), "sh")}
        assert reached(**host("/etc/sluice")) == reached(**host("/var/lib/sluice")) == 7
        sluice("backup copy", **host("/etc/sluice"))
        assert "gone.sock" in sluice("status", 3, **host("/etc/sluice"), SLUICE_SOCKET="gone.sock")
        (tmp_path / "sluice-data").mkdir()
        assert "sluice-data" in sluice("status", 3, **host("/etc/sluice"))


def test_three_silent_addresses_leave_the_fourth_its_turn() -> None:
    with Node("fourth") as node, socket.create_server(("127.0.0.1", 0)) as silent:
        addresses = "127.0.0.1:%d," % silent.getsockname()[1] * 3 + "127.0.0.1:%d" % node.port
        node.cli("send", "--generate", "1", "--address", addresses)
        assert node.status().events == 1
