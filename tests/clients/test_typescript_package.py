"""test_typescript_package.py - installs the tarball outside the checkout, and runs the guide and the examples there."""
import contextlib
import datetime
import http.server
import json
import os
import shutil
import signal
import sqlite3
import subprocess
import tempfile
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

import pages
from sluice_node import BIN, ROOT, WAIT_S, wait_until

GUIDE = "docs/send/typescript.md"
REFERENCE = "docs/reference/typescript.md"
TOOLS = Path(ROOT, "userspace/typescript/node_modules")
EXAMPLES = {"send": "Send events", "many": "Send many events", "consume": "Consume events", "udp": "Send over UDP",
            "fixture": "Test your program"}

Json = dict[str, Any]


def block(title: str, language: str) -> str:
    page = GUIDE if f"## {title}\n" in Path(ROOT, GUIDE).read_text() else REFERENCE
    (text,) = pages.blocks(pages.section(page, title), language)
    return text


def environment(cluster: Json | None) -> dict[str, str]:
    env = {name: value for name, value in os.environ.items() if not name.startswith("SLUICE_")}
    env.update(PATH=f"{BIN}:{env['PATH']}", SLUICE_SRC=ROOT, npm_config_prefer_offline="true")
    return env | ({"SLUICE_PROFILE": cluster["profile"]} if cluster else {})


def run(where: Path, script: str, cluster: Json | None = None) -> str:
    done = subprocess.run(["bash", "-ec", script], cwd=where, env=environment(cluster), text=True, capture_output=True,
                          timeout=4 * WAIT_S, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


class Background:
    """A program that runs until `close`."""

    def __init__(self, where: Path, command: str, cluster: Json | None = None) -> None:
        self.output = tempfile.NamedTemporaryFile()
        self.process = subprocess.Popen(command.split(), cwd=where, env=environment(cluster), bufsize=0,
                                        stdin=subprocess.PIPE, stdout=self.output)

    def lines(self, count: int) -> list[str]:
        path = Path(self.output.name)
        wait_until(lambda: path.read_text().count("\n") >= count or self.process.poll() is not None, "its output")
        return path.read_text().splitlines()

    def close(self) -> None:
        self.process.terminate()
        self.process.send_signal(signal.SIGCONT)
        try:
            self.process.communicate(timeout=WAIT_S)
        finally:
            self.process.kill()
            self.output.close()


def first_lines(where: Path, command: str, cluster: Json) -> list[str]:
    """Runs a consumer until it prints a line, and expects a graceful exit on SIGTERM."""
    with contextlib.closing(Background(where, command, cluster)) as consumer:
        lines = consumer.lines(1)
    assert consumer.process.returncode == 0
    return lines


@pytest.fixture(scope="module")
def project() -> Iterator[Path]:
    """A user's project with all examples, whose types are checked against the installed package."""
    with tempfile.TemporaryDirectory(prefix="sluice-typescript-") as directory:
        where = Path(directory)
        (where / "package.json").write_text("{}")
        run(where, block("Install", "sh"))
        (where / "node_modules/.bin").mkdir(exist_ok=True)
        for tool in ".bin/esbuild", ".bin/tsc", "@types", "libsql":
            (where / "node_modules" / tool).symlink_to(TOOLS / tool)
        for name, title in EXAMPLES.items():
            (where / f"{name}.mjs").write_text(block(title, "js"))
        shutil.copytree(Path(ROOT, "deploy/examples/typescript"), where, dirs_exist_ok=True)
        shutil.copy(Path(ROOT, "tests/clients/typescript/kinds.mts"), where)
        run(where, "node_modules/.bin/tsc --strict --module node16 --target es2022 --lib es2022 --types node "
                   "--skipDefaultLibCheck --allowJs --checkJs --outDir out *.mts *.mjs")
        yield where


@pytest.fixture(scope="module")
def single(project: Path) -> Iterator[Json]:
    """One node that closes idle connections after three seconds."""
    (project / "idle.yaml").write_text("ingest:\n  tcp:\n    idle_s_max: 3\n    frame_s_max: 3\n")
    with contextlib.closing(Background(project, "sluice dev --port 0 --json --config idle.yaml")) as dev:
        yield json.loads(dev.lines(1)[0])


def test_the_guides_producer_and_consumer_work_with_six_secure_nodes(project: Path) -> None:
    assert all(block(EXAMPLES[name], "js").count("\n") <= 15 for name in ("send", "consume"))
    with contextlib.closing(Background(project, "sluice dev --port 0 --json --nodes 6 --tls")) as dev:
        six = json.loads(dev.lines(1)[0])
        assert run(project, "node send.mjs", six).startswith("stored with durability")
        assert first_lines(project, "node consume.mjs", six) == block("Consume events", "text").splitlines()


def test_the_guides_stream_and_datagram_are_stored(project: Path, single: Json) -> None:
    run(project, "node many.mjs", single)
    assert run(project, "sluice query --symbol MSFT --count", single).split()[-1] == "50000"
    run(project, f"sed s/127.0.0.1:7400/{single['nodes'][0]['udp']}/ udp.mjs | node --input-type=module")
    wait_until(lambda: "131.2" in run(project, "sluice query --symbol NVDA", single), "the datagram is stored")


def test_the_guides_test_passes_with_the_fixture(project: Path) -> None:
    assert "# pass 1" in run(project, "node --test-reporter=tap fixture.mjs")


def test_every_kind_of_event_comes_back_unchanged(project: Path, single: Json) -> None:
    run(project, "sluice config set type.news 64; node out/kinds.mjs", single)


def test_the_readmes_example_works(project: Path, single: Json) -> None:
    (example,) = pages.blocks((project / "node_modules/@sluice/client/README.md").read_text(), "js")
    (project / "readme.js").write_text(example)
    assert run(project, "node --input-type=module <readme.js", single) == "ORCL 187.25\n"


def test_the_file_can_be_published_to_a_registry(tmp_path: Path) -> None:
    published: list[Json] = []

    class Registry(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_error(404)

        def do_PUT(self) -> None:
            published.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
            self.send_response(201)
            self.end_headers()
            self.wfile.write(b"{}")

    with http.server.HTTPServer(("127.0.0.1", 0), Registry) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        url = f"//127.0.0.1:{server.server_port}/"
        (tmp_path / ".npmrc").write_text(f"registry=http:{url}\n@sluice:registry=http:{url}\nnoproxy=127.0.0.1\n"
                                         f"{url}:_authToken=made-up\nupdate-notifier=false\n")
        env = {"PATH": os.environ["PATH"], "HOME": str(tmp_path), "SLUICE_SRC": ROOT, "REGISTRY": "http:" + url}
        try:
            subprocess.run(["bash", "-ec", block("Publish to your own registry", "sh")], cwd=tmp_path, env=env,
                           timeout=WAIT_S, check=True)
        finally:
            server.shutdown()
    assert [package["name"] for package in published] == ["@sluice/client"]


def test_import_and_require_give_the_same_classes(project: Path) -> None:
    run(project, """node -e "import('@sluice/client').then((imported) => {
        for (const [name, value] of Object.entries(require('@sluice/client'))) assert.equal(imported[name], value);
    })" """)


def test_the_examples_continue_after_a_restart(project: Path, single: Json) -> None:
    now = datetime.datetime.now(datetime.timezone.utc).isoformat(timespec="milliseconds")
    for trade in "T-1", "T-2":
        run(project, f"echo {trade},{now},IBM,1.50,2 >>trades.csv; node out/producer.mjs <trades.csv", single)
        assert first_lines(project, "node out/consumer.mjs", single) == [f"{trade} IBM 1.5 2"]


def test_the_guides_commands_run_the_exactly_once_example(project: Path, single: Json) -> None:
    build, start = block("Process each event exactly once", "sh").splitlines()
    run(project, f"{build}; node send.mjs", single)
    with (contextlib.closing(Background(project, start.replace("127.0.0.1:7400", single["nodes"][0]["ingest"]))),
          contextlib.closing(sqlite3.connect(project / "trades.db", timeout=WAIT_S)) as database):
        for query in "SELECT 1 FROM sqlite_master WHERE name = 'trades'", "SELECT 1 FROM trades WHERE symbol = 'AAPL'":
            wait_until(lambda: database.execute(query).fetchall(), query)


def has_connection(pid: int) -> bool:
    sockets = {os.readlink(fd) for fd in Path(f"/proc/{pid}/fd").iterdir()}
    rows = (line.split() for line in Path(f"/proc/{pid}/net/tcp").read_text().splitlines())
    return any(row[3] == "01" and f"socket:[{row[9]}]" in sockets for row in rows)  # 01 is ESTABLISHED


@pytest.mark.parametrize("kind, bundle", [("esm", "lambda.mjs"), ("cjs", "lambda.cjs")])
def test_a_bundle_works_alone_and_after_a_freeze(project: Path, single: Json, tmp_path: Path, kind: str,
                                                 bundle: str) -> None:
    run(project, block("Run on AWS Lambda", "sh").replace("=esm", f"={kind}").replace("lambda.mjs", bundle))
    shutil.move(project / bundle, tmp_path)
    (tmp_path / "runtime.mjs").write_text("""
        import { createInterface } from 'node:readline';
        const { handler } = await import(process.argv[2]);
        for await (const id of createInterface(process.stdin)) {
          const event = { type: 'trade', source: process.argv[2], id, symbol: 'AMZN', price: '1', size: 1 };
          console.log((await handler(event, { getRemainingTimeInMillis: () => 900_000 })).id);
        }""")
    with contextlib.closing(Background(tmp_path, f"node runtime.mjs ./{bundle}", single)) as function:
        process = function.process
        assert process.stdin
        process.stdin.write(b"before\n")
        assert function.lines(1) == ["before"]
        process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, process.pid, os.WSTOPPED)
        wait_until(lambda: not has_connection(process.pid), "the node closes the frozen connection")
        process.stdin.write(b"after\n")
        process.send_signal(signal.SIGCONT)
        assert function.lines(2) == ["before", "after"]
