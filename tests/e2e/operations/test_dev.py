"""test_dev.py - `sluice dev`: its ports, profile and directory, its messages, and that it leaves nothing behind.

test_readme.py runs the failover of six nodes, as docs/operate/regions.md shows it.
"""
import functools
import json
import os
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
from http.client import HTTPSConnection
from pathlib import Path
from typing import Any, Iterator

import pytest

from sluice_node import BIN, WAIT_S, WORK, free_port, wait_until

SLUICE = os.path.join(BIN, "sluice")
running: list[subprocess.Popen] = []


@pytest.fixture(autouse=True)
def own_home(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Runs each case in a new directory, with its temporary files in `tmp` and its named profiles in `sluice`."""
    monkeypatch.chdir(tempfile.mkdtemp(prefix="", dir=WORK))
    os.mkdir("tmp")
    monkeypatch.setenv("TMPDIR", os.path.abspath("tmp"))
    monkeypatch.setenv("XDG_CONFIG_HOME", os.getcwd())
    for name in "SLUICE_PROFILE", "SLUICE_SOCKET":
        monkeypatch.delenv(name, raising=False)
    yield
    while running:
        process = running.pop()
        process.terminate()
        process.wait(WAIT_S)


def sluice(line: str, code: int = 0, program: str = SLUICE, **env: str) -> str:
    """Returns stdout, or the stderr of a failure."""
    done = subprocess.run([program, *line.split()], capture_output=True, text=True, env=os.environ | env,
                          timeout=2 * WAIT_S, check=False)
    assert done.returncode == code, (line, done.stdout, done.stderr)
    return done.stderr if code else done.stdout


def stat_of(pid: int) -> list[str]:
    """Returns the state of a process, its parent and so on. A process that is gone counts as a zombie."""
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    except (FileNotFoundError, ProcessLookupError):
        return ["Z"]


class Dev:
    def __init__(self, *options: str, program: tuple[str, ...] = (SLUICE,)) -> None:
        self.log = Path(f"stderr{len(running)}")
        with self.log.open("w") as stderr:
            self.process = subprocess.Popen([*program, "dev", "--json", "--port", "0", *options],
                                            stdout=subprocess.PIPE, stderr=stderr, start_new_session=True)
        running.append(self.process)

    @functools.cached_property
    def status(self) -> dict[str, Any]:
        """Waits for the line that says that the cluster is ready."""
        assert self.process.stdout
        with self.process.stdout as stdout:
            line = stdout.readline()
        assert line, self.log.read_text()
        return json.loads(line)

    def each(self, field: str) -> list[Any]:
        return [node[field] for node in self.status["nodes"]]

    def run(self, line: str, code: int = 0, /, **env: str) -> str:
        return sluice(line, code, SLUICE, SLUICE_PROFILE=self.status["profile"], **env)

    def has_nodes(self) -> bool:
        return any(stat_of(pid)[0] not in "ZX" for pid in self.each("pid"))

    def press_ctrl_c(self) -> None:
        assert self.status
        os.killpg(self.process.pid, signal.SIGINT)
        assert self.process.wait(WAIT_S) == 0, self.log.read_text()
        assert not self.has_nodes()


def test_simultaneous_clusters_get_their_own_ports_and_leave_nothing() -> None:
    clusters = [Dev() for _ in range(3)]
    assert len({dev.each("ingest")[0] for dev in clusters}) == 3
    first = clusters[0]
    first.run("dev kill 1")
    port = first.each("ingest")[0].split(":")[1]
    assert f"port {port} on 127.0.0.1 is not available" in sluice(f"dev --port {port}", 4), "it is still reserved"
    for dev in clusters:
        dev.press_ctrl_c()
    assert not os.listdir("tmp") and not os.path.exists("sluice")


def test_commands_use_a_plain_profile_while_nodes_die_and_return() -> None:
    dev = Dev("--nodes", "3")
    dev.run("send --generate 5", SLUICE_CA="another.crt", SLUICE_CERT="another.crt", SLUICE_KEY="another.key")
    for line in "backup copy", "debug bundle b.tar.gz", "tail --no-follow", "format list":
        dev.run(line)
    assert json.loads(dev.run("status --json --node node2"))["node"] == 2
    os.kill(dev.each("pid")[0], signal.SIGKILL)
    wait_until(lambda: "node 1 has exited (signal 9" in dev.log.read_text(), "the report of the death")
    dev.run("send --generate 5")
    assert [node["pid"] for node in json.loads(dev.run("dev stop 2 --json"))["nodes"]] == \
        [None, None, dev.each("pid")[2]]
    assert '"stopped"' in Path(dev.each("log")[1]).read_text()
    assert "only 3 nodes" in dev.run("dev kill 3 4", 4)
    assert "one region" in dev.run("dev kill --region 2", 4)
    dev.run("dev kill --region 1")
    assert "node3: no daemon answers" in dev.run("status", 3)
    dev.run("dev start")
    dev.run("wait --healthy")
    assert dev.run("query --count --barrier --node 1") == "10\n"


def test_a_secure_cluster_resumes_from_its_directory() -> None:
    Path("extra.yaml").write_text("environment: trial\n")
    dev = Dev("--nodes", "3", "--tls", "--dir", "my data", "--config", "extra.yaml")
    dev.run("send --generate 5")
    assert "environment trial" in dev.run("endpoints")
    assert dev.each("udp") == [None] * 3
    profile = Path(dev.status["profile"])
    token = (profile / "token").read_text().strip()
    trust = ssl.create_default_context(cafile=profile / "ca.crt")
    dev.press_ctrl_c()

    os.rename("my data", "moved")
    assert "was created with --nodes 3" in sluice("dev --dir moved --nodes 6 --port 0", 2)
    again = Dev("--dir", "moved")
    assert again.each("http") == dev.each("http")
    assert again.run("query --count --barrier") == "5\n"
    for headers, status in (dict[str, str](), 401), ({"Authorization": "Bearer " + token}, 200):
        web = HTTPSConnection(again.status["console"].removeprefix("https://"), context=trust, timeout=WAIT_S)
        web.request("GET", "/events", headers=headers)
        assert web.getresponse().status == status
        web.close()
    assert "another `sluice dev` uses it" in sluice("dev --dir moved --port 0", 4)


@pytest.mark.parametrize("victim", ["group", "parent"])
def test_sigkill_leaves_no_node_and_no_file(victim: str) -> None:
    """The parent starts the command from a thread that ends early, which must not stop the cluster."""
    parent = """import os, signal, subprocess, sys, threading
lines = []
thread = threading.Thread(target=lambda: lines.append(subprocess.Popen(sys.argv[1:], stdout=-1).stdout.readline()))
thread.start(); thread.join(); os.write(1, lines[0]); signal.pause()"""
    dev = Dev("--name", "dev", program=(sys.executable, "-c", parent, SLUICE))
    dev.run("send --generate 1 --profile dev")
    Path("mine").mkdir()
    Path("mine/file").touch()
    Path(dev.status["dir"], "link").symlink_to(os.path.abspath("mine"))
    (os.killpg if victim == "group" else os.kill)(dev.process.pid, signal.SIGKILL)
    wait_until(lambda: not os.listdir("tmp"), "the directory is removed")
    assert not dev.has_nodes() and not os.listdir("sluice") and os.listdir("mine") == ["file"]


def test_nodes_die_with_their_supervisor_and_the_next_run_takes_the_name() -> None:
    dev = Dev("--name", "dev")
    os.kill(int(stat_of(dev.each("pid")[0])[1]), signal.SIGKILL)
    assert dev.process.wait(WAIT_S) == 4
    wait_until(lambda: not dev.has_nodes(), "the node dies")
    assert Dev("--name", "dev").status == json.loads(sluice("dev status --json"))


def test_sluiced_is_found_in_sbin() -> None:
    os.mkdir("bin")
    program = shutil.copy(SLUICE, "bin")
    assert "sluiced is not in" in sluice("dev --port 0", 4, program, PATH="tmp")
    os.symlink(BIN, "sbin")
    Dev(program=("env", "PATH=tmp", program)).press_ctrl_c()


def test_mistakes_get_a_reason_and_change_no_file() -> None:
    os.makedirs("sluice/real")
    os.symlink("/unmounted/clients/operator", "sluice/linked")
    Path("open.yaml").write_text('http: { listen: "127.0.0.2:7480" }\n')
    Path("keys.yaml").write_text("encryption: { keys_file: lost-keys }\n")
    before = sorted(Path().rglob("*"))
    for options, code, said in (
            ("--nodes 2", 2, "1, 3 or 6"), ("--name ../x", 2, "--name takes"), ("--dir " + "x" * 100, 2, "too long"),
            ('--dir a"b', 2, "double quotes"), ("--dir sluice", 4, "did not create"),
            ("--name real", 4, "another cluster"), ("--name linked", 4, "another cluster"),
            ("--config open.yaml", 2, 'open.yaml:1:9: `sluice dev` sets "listen"'),
            ("--config keys.yaml", 4, "lost-keys")):
        assert said in sluice("dev --port 0 " + options, code)
    port = free_port()
    with socket.create_server(("127.0.0.1", port)):
        assert f"port {port} on 127.0.0.1 is not available" in sluice(f"dev --port {port}", 4)
    assert "takes nodes or --region" in sluice("dev stop", 2)
    assert "no local cluster" in sluice("dev kill leader", 3)
    assert sorted(Path().rglob("*")) == before


@pytest.mark.parametrize("keys, node, said", [
    ("ca: a", "", "all of ca, cert and key"), ("", "admin: x", "for an `admin` address"),
    ("", "socket: relative", "absolute path"), ("", "http: x", "is a URL")])
def test_an_inconsistent_profile_is_refused(keys: str, node: str, said: str) -> None:
    Path("p.yaml").write_text("%s\nnodes:\n  - { id: 1, name: a, %s }\n" % (keys, node))
    assert said in sluice("status --profile ./p.yaml", 2)


def test_nodes_take_the_machines_time_zone_and_say_so(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TZ", "Asia/Tokyo")
    dev = Dev("--dir", "data")
    dev.run("send --generate 1 --history --time-from 2024-03-04T15:30:00Z")
    assert dev.run("query --count --from 2024-03-05", TZ="UTC") == "1\n"
    assert "this machine's time zone, Asia/Tokyo" in Path("data/hosts/node1/sluiced.log").read_text()
    dev.run("config set time.zone UTC")
    assert dev.run("query --count --from 2024-03-05") == "0\n"
