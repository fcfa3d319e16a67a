"""test_readme.py - the examples of README.md and of the pages in docs/ work as they are written.

The commands are taken out of their pages and run verbatim, in a directory made as the text before them says; only
the ports and the place of the programs are replaced:

    README.md                 the script of `make try`, and the commands that send and read events
    docs/tutorial.md          every command, at its own ports, in a network namespace
    docs/reference/wire-protocol.md  Python over UDP; `sluice get` must find what it sent
    docs/operate/tls.md       "Set up", with its configuration
    docs/operate/cluster.md   "Try it on one machine"
    docs/operate/regions.md   every command; so too the first sections of docs/operate/dev.md

docs/reference/wire-protocol.md has more programs: see test_producers.py and tests/ecosystem/test_node_producer.py.
"""
import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from pages import blocks, section, shell, with_dev_cluster
from sluice_node import BIN, ROOT, WAIT_S, WORK, Node, expect, expect_equal, free_port, wait_until

examples: list[str] = []  # the ids of the events that the programs have sent


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node
    node = Node("readme")
    node.start()


def program(language):
    """The one program over UDP in this language, sending to the test's node."""
    programs = blocks(section("docs/reference/wire-protocol.md", "UDP"), language)
    expect_equal(len(programs), 1, "programs over UDP in " + language)
    text, n = re.subn(r"\b7400\b", str(node.port), programs[0])
    expect_equal(n, 1, "places of the port in the program in " + language)
    return text


def command(name):
    """The command in backticks beside those programs that begins with this name."""
    commands = re.findall(r"`(%s [^`]*)`" % re.escape(name), section("docs/reference/wire-protocol.md", "UDP"))
    expect_equal(len(commands), 1, "commands of " + name)
    return commands[0]


def directory(name):
    """A directory as a reader has it: with the project's proto/ in it."""
    path = os.path.join(WORK, name)
    os.mkdir(path)
    shutil.copytree(os.path.join(ROOT, "proto"), os.path.join(path, "proto"))
    return path


def run(args, where):
    done = subprocess.run(args, cwd=where, capture_output=True, text=True, timeout=WAIT_S,
                          shell=isinstance(args, str), check=False)
    expect_equal(done.returncode, 0, "exit code of %s\n%s%s" % (args, done.stdout, done.stderr))


def arrived(ident):
    """The event, once it is committed, after a look at what every example sends."""
    def found():
        return node.cli("get", ident, "--source", "my-feed", code=None).returncode == 0
    examples.append(ident)
    wait_until(found, "the example's event is committed")
    e = node.json("get", ident, "--source", "my-feed")
    expect_equal((e["type"], e["symbol"], e["trade"]),
                 ("TRADE", "AAPL", {"price": "18750", "priceScale": 2, "size": "100", "venue": "XNAS"}),
                 "the event as it is stored")
    age_s = (int(e["enrichment"]["receiveTimeNs"]) - int(e["timestampNs"])) / 1e9
    expect(abs(age_s) < WAIT_S, "the event's time is not its sending:", age_s, "s off")


def test_python():
    """the Python program over UDP sends an event"""
    where = directory("python")
    run(command("protoc"), where)
    with open(os.path.join(where, "example.py"), "w", encoding="utf-8") as f:
        f.write(program("python"))
    run(["/usr/bin/python3", "example.py"], where)
    arrived("42")


def test_first_commands(tmp_path: Path) -> None:
    """`make try` leaves a node with sample data, also if repeated, and README's commands send and read events there"""
    text = section("README.md", "Try it")
    assert re.findall(r"^make (\w+)", blocks(text, "bash")[0], re.MULTILINE) == ["try", "test"]
    assert re.search(r"\ntry:.*\n(\t.*\n)*\t@deploy/try.sh build/release\n", Path(ROOT, "Makefile").read_text())
    (tmp_path / "build").mkdir()
    (tmp_path / "build/release").symlink_to(os.path.abspath(BIN))
    # Each command substitution ends only if the node has let go of the script's output.
    shell(f"""export XDG_CONFIG_HOME=$PWD/config TMPDIR=$PWD
try() {{ {ROOT}/deploy/try.sh build/release --port 0 --name dev; }}
said=$(try)
pid=$(grep -oP 'kill \\K\\d+' <<<"$said")
trap 'kill $pid' EXIT
console=$(grep -oP '^Console: +\\K.*' <<<"$said")
again=$(try)
grep -F "$console" <<<"$again"
curl -sS "$console/"
echo "events: $(sluice query --count --as-sent --profile dev)"
(eval "$(grep '^  ' <<<"$said")")
{blocks(text, "sh")[0]}""", tmp_path, ("<title>", "events: 10000\n", "accepted    1000\n", " generate/"))
    wait_until(lambda: not list(tmp_path.glob("sluice-dev.*")), "the node has deleted its data")


def test_first_command_fails() -> None:
    """`make try` fails with the reason if the node does not start"""
    done = subprocess.run([f"{ROOT}/deploy/try.sh", BIN, "--nodes", "2"], env=os.environ | {"XDG_CONFIG_HOME": WORK},
                          capture_output=True, text=True, timeout=WAIT_S, check=False)
    assert done.returncode != 0 and "--nodes" in done.stderr and not done.stdout


def test_dev():
    """--dev prints the address that the configuration names, when that answers"""
    where, port = os.path.join(WORK, "dev"), free_port()
    os.mkdir(where)
    with open(os.path.join(where, "dev.yaml"), "w", encoding="utf-8") as f:
        f.write('ingest: { port: %d }\nhttp: { listen: "[::1]:%d" }\n' % (free_port(), port))
    shell("""coproc { exec sluiced --dev --config dev.yaml; }
node=$COPROC_PID; trap 'kill $node; wait $node' EXIT
read -r line <&"${COPROC[0]}"
echo "$line"; curl -sS "${line##* }/"
""", where, (" at http://[::1]:%d\n" % port, "<title>"))


def own_network():
    """A command that runs its arguments in a new network namespace; None if this user cannot have one."""
    for user in ([], ["--map-current-user", "--keep-caps"]):
        wrap = ["unshare", "--net", *user, "sh", "-c", 'PATH=$PATH:/sbin ip link set lo up && exec "$@"', "sh"]
        if subprocess.run(wrap + ["true"], capture_output=True, check=False).returncode == 0:
            return wrap
    return None


def test_tutorial():
    """the tutorial's commands print what it shows, and leave nothing behind"""
    if not own_network():
        pytest.skip("this user cannot make a network namespace")
    page = Path(ROOT, "docs/tutorial.md").read_text("utf-8")
    # The first bar has another symbol if a new minute begins during the test.
    with_dev_cluster(page.replace("Z AA~ ", "Z ... "), "tutorial",
                     ('"accepted":1,"duplicates":0,"refused":0', '"accepted":0,"duplicates":1,"refused":0',
                      "accepted    10000\n", "TRADE feed-1/T-1 DEMO~ 187.50 x 100\n", "\ntrade,feed-1,T-1,",
                      "\n3\n3\n3\n"), own_network())


def test_metrics() -> None:
    """the first commands of docs/operate/monitoring.md print what it shows"""
    if not own_network():
        pytest.skip("this user cannot make a network namespace")
    with_dev_cluster(section("docs/operate/monitoring.md", "Read the metrics"), "metrics", (), own_network())


def test_tls():
    """the commands of "Set up" in docs/operate/tls.md, with their configuration"""
    where, text = os.path.join(WORK, "tls"), section("docs/operate/tls.md", "Set up")
    ingest, remote = free_port(), free_port()
    config, commands = blocks(text, "yaml"), blocks(text, "sh")
    expect_equal((len(config), len(commands)), (1, 2), "blocks of yaml and sh")
    os.mkdir(where)
    with open(os.path.join(where, "tls.yaml"), "w", encoding="utf-8") as f:
        f.write(config[0].replace("7402", str(remote)).replace("ingest:\n", "ingest:\n  port: %d\n" % ingest))
    shell("\n".join(commands).replace("7400", str(ingest)).replace("7402", str(remote)), where,
          ("name         node-1\n", "accepted    1000\n", "leader"))


def test_cluster():
    """the local cluster of docs/operate/cluster.md loses a node, and no event"""
    with_dev_cluster(section("docs/operate/cluster.md", "Try it on one machine"), "three",
                     (" leader ", " follower ", " zone3 ", "\n2000\n"))


def test_regions():
    """the commands of docs/operate/regions.md fail over, rejoin, switch back, and remove a region"""
    page = Path(ROOT, "docs/operate/regions.md").read_text("utf-8")
    # The page shows the status of an idle cluster, but the standbys may still be a record behind.
    status = "sluice cluster status --profile dev"
    idle = 'until s=$(%s) && [[ $s = *"lose nothing"* ]]; do sleep 0.1; done; echo "$s"' % status
    with_dev_cluster(page.replace(status, idle), "six",
                     ("region 2 is the active one: node ", "accepted    1000\n", "all 6 members are of epoch 2",
                      "region 2: active, 3 of 3", "region 1 is the active one; node ",
                      "node 6 is no member", "accepted    10\n"))


def test_local_cluster():
    """the commands of docs/operate/dev.md kill and restart a node"""
    with_dev_cluster(Path(ROOT, "docs/operate/dev.md").read_text("utf-8"), "local", ("accepted    1000\n",))


@pytest.mark.needs("test_python")
def test_account():
    """the ledger knows the examples' datagrams and no others"""
    expect_equal(node.ledger()["datagrams"], node.ledger()["datagrams"] | {
        "seen": len(examples), "delivered": len(examples)}, "the ledger of datagrams")
    node.stop()
    expect_equal(node.verify()["events"], len(examples), "events in the log")
