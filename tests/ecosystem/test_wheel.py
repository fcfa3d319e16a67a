"""test_wheel.py - the wheel, installed outside the checkout beside pandas and Polars, against nodes with TLS and
tokens. The cases that run in that Python are in python_cases.py, and run with the oldest and the newest libraries.
"""
import json
import os
import pathlib
import re
import shutil
import subprocess

import pytest

import programs
from pages import blocks
from sluice_cluster import Cluster, Pki
from sluice_node import BIN, ROOT, WORK, Node, at_end, free_port, wait_until

AGES = {"newest": programs.python, "oldest": programs.oldest_python}
PYTHON, TOKENS = os.path.join(WORK, "newest/bin/python"), pathlib.Path(WORK, "tokens")
SECURE = dict(ingest__tcp__tls="true", http__tls="true", ingest__tcp__tokens_file=TOKENS)
analysts: dict[str, "Analyst"] = {}


def run(*command, where=WORK):
    done = subprocess.run(command, cwd=where, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.fixture(scope="module", autouse=True)
def shared():
    wheel = run("make", "-s", "--no-print-directory", "wheel", where=ROOT).strip()
    TOKENS.write_text("0123456789abcdef\n")
    pki = Pki("pki")
    keys = {"tls__" + k: v for k, v in pki.node(1).items()}
    for age, python in AGES.items():
        run(python(), "-m", "venv", "--system-site-packages", "--without-pip", age)
        run(age + "/bin/python", "-m", "pip", "install", "--no-index", os.path.join(ROOT, wheel))
        node = Node("secure-" + age, http__listen="127.0.0.1:%d" % free_port(), **SECURE, **keys)
        node.start()
        node.set("type.news", "64")
        node.set("time.zone", "America/New_York")
        analysts[age] = Analyst([node], pki, age, age + "/bin/python")


class Analyst:
    def __init__(self, nodes, pki, name="ann", python=PYTHON):
        self.nodes = nodes
        addresses = ["127.0.0.1:%d,https://%s" % (n.port, n.keys["http.listen"]) for n in nodes]
        options = pki.client("admin", name) | {"token_file": str(TOKENS), "addresses": addresses,
                                               "command": os.path.abspath(os.path.join(BIN, "sluice"))}
        script = os.path.join(ROOT, "tests/ecosystem/python_cases.py")
        self.process = subprocess.Popen([python, "-B", script, json.dumps(options)], cwd=WORK, text=True, bufsize=1,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        at_end(self.process.wait)
        at_end(self.process.kill)

    def run(self, case, **actions):
        """The case may ask for the actions."""
        print(case, file=self.process.stdin)
        while (answer := self.process.stdout.readline().strip()).replace(" ", "_") in actions:
            actions[answer.replace(" ", "_")]()
            print(file=self.process.stdin)
        if answer != "passed":
            pytest.fail(json.loads(answer or '"python_cases.py has ended"'), False)


def test_git_url():
    """pip installs the package from a git URL without an index, and a type checker finds its types"""
    shutil.copytree(os.path.join(ROOT, "userspace/python"), os.path.join(WORK, "clone/userspace/python"))
    for words in "init", "add .", "-c user.name=a -c user.email=a@example.org commit -m all":
        run("git", "-C", "clone", *words.split())
    run(PYTHON, "-m", "pip", "install", "--no-index", "--target", "target",
        "git+file://%s/clone#subdirectory=userspace/python" % WORK)
    assert run("/usr/bin/python3", "-Sc", "import sluice; print(sluice.Client)", where=os.path.join(WORK, "target"))
    assert os.path.exists(os.path.join(WORK, "target/sluice/py.typed"))


@pytest.mark.parametrize("case", ["kinds_of_tables", "columns_agree_with_rows", "bad_frames", "large_file",
                                  "round_trip", "numbers", "questions", "cut_answers", "awkward_frames", "other_nodes",
                                  "layouts", "like_the_command", "own_columns", "quiet_streams", "exact_arithmetic",
                                  "replaced_frames", "async_tables", "doubtful_frames", "engines",
                                  "engines_and_bad_nodes", "tables_like_queries", "tables_like_batches",
                                  "damaged_events", "newest_first", "long_frames", "several_books", "quote_ties",
                                  "markouts", "books_over_time", "ids_agree_with_rows", "frames_at_an_edge"])
@pytest.mark.parametrize("age", AGES)
def test_case(age, case):
    analysts[age].run(case)


def test_oldest_is_what_the_wheel_allows():
    allowed = re.findall(r"Requires-(?:Dist: (\w+)|Python: )>=([\d.]+)",
                         pathlib.Path(ROOT, "userspace/python/backend.py").read_text())
    allowed = [pair for pair in allowed if pair[0] != "duckdb"]  # test_sql.py runs with its oldest version
    assert len(allowed) == 4
    for name, least in allowed:
        found = run("oldest/bin/python", "-c", "import %s as m; print(m.__version__)" % name if name else
                    "import sys; print(sys.version)")
        assert found.startswith(least + "."), name


def test_examples():
    """the examples of send/dataframes.md, and the notebook, run as they are written, but for the ports"""
    def printed(program):
        assert program.count('"localhost"') == 1
        return run(PYTHON, "-c", program.replace('"localhost"', '"127.0.0.1:%d,http://%s"' % (node.port, http)))
    http = "127.0.0.1:%d" % free_port()
    with Node("examples", http__listen=http) as node:
        manual = pathlib.Path(ROOT, "docs/send/dataframes.md").read_text()
        first, *others = [program for program in blocks(manual, "python") if program.startswith("import ")]
        assert printed(first).count("+00:00 AAPL 187.5\n") == 1
        assert len(others) == 2 and [printed(program) for program in others] == blocks(manual, "text")[1:]
        notebook = pathlib.Path(ROOT, "deploy/examples/python/spreads.py").read_text()
        for result in "accepted=20000, duplicates=0", "accepted=0, duplicates=20000":
            assert re.search(result + r".*\n20000 quotes; the spread is 9\.\d cents .*, 2\.\d", printed(notebook))
    assert pathlib.Path(WORK, "spreads.png").read_bytes().startswith(b"\x89PNG")


def test_failures():
    """one call of send, and one subscription, go through a killed leader and a failover that loses events"""
    cluster = Cluster("six", 0, second_region=4, **SECURE)
    for number in range(1, 7):
        cluster.settings["http__listen"] = "127.0.0.1:%d" % free_port()
        cluster.member(number)
    cluster.start()
    cluster.init()
    cluster.healthy()
    leader, standbys = cluster.leader(), [cluster[n] for n in (4, 5, 6)]
    Analyst([n for n in cluster if n is not leader], cluster.pki, "bob").run("own_writes")

    def stop_the_other_region():
        cluster.together()
        for node in standbys:
            node.kill()

    def fail_over():
        for node in cluster.running():
            node.kill()
        for node in standbys:
            node.launch()
            wait_until(node.answers, "it answers")
        cluster[4].insist("cluster", "failover", "--to", "2", "--yes", also=("answer",))
    Analyst([leader] + [n for n in cluster if n is not leader], cluster.pki).run(
        "through_failures", kill_the_leader=leader.kill, stop_the_other_region=stop_the_other_region,
        fail_over=fail_over)
    cluster.stop()
