"""test_java_package.py - copies the jar out of the checkout, and runs the guide's programs as they are written."""
import json
import os
import re
import select
import shutil
import subprocess
import zipfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from pages import blocks, section
from sluice_node import BIN, ROOT, WAIT_S

GUIDE = "docs/send/java.md"
REFERENCE = "docs/reference/java.md"
# The variables and methods that the guide's fragments assume.
FRAGMENTS = """
import java.time.*;
import sluice.client.*;
import sluice.client.testing.DevCluster;

class Fragments {
    static int saved;

    static void save(java.util.List<StoredEvent> events) {
        saved += events.size();
    }

    public static void main(String[] args) throws Exception {
        var price = java.math.BigDecimal.TEN;
        var tradeTime = Instant.now();
        try (var dev = DevCluster.start(1); var producer = SluiceProducer.builder().profile(dev.profile()).connect()) {
            %s
            var reader = SluiceConsumer.builder().profile(dev.profile()).name("fragments").fromFirst().untilNow();
            try (var consumer = reader.subscribe()) { %s }
            try (var consumer = reader.until(tradeTime.plusSeconds(3600)).waitForName().subscribe()) {
                var address = dev.nodes().get(0).udp();
                %s
                System.out.println(saved + " " + consumer.poll(Duration.ofDays(1)).events().get(0).event().symbol());
            }
        }
        %s
        System.out.println(ProcessHandle.current().descendants().count());
    }
}
"""


class Project:
    """A directory outside the checkout, with the class path that the guide sets."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.export = blocks(section(GUIDE, "Install"), "sh")[1]
        self.jar = shutil.copy(Path(ROOT, "build/clients", re.split("[=:]", self.export)[1]), path)
        self.env = {key: value for key, value in os.environ.items() if not key.startswith("SLUICE_")} | {
            "PATH": os.path.abspath(BIN) + ":" + os.environ["PATH"], "XDG_CONFIG_HOME": str(path / "config"),
            "JAVA_TOOL_OPTIONS": "-ea -XX:+UseSerialGC -XX:TieredStopAtLevel=1"}

    def start(self, command: str) -> subprocess.Popen[str]:
        return subprocess.Popen(self.export + "exec " + command, shell=True, cwd=self.path, env=self.env, text=True,
                                stdout=subprocess.PIPE)

    def run(self, command: str) -> str:
        with self.start(command) as process:
            try:
                output = process.communicate(timeout=4 * WAIT_S)[0]
            finally:
                process.kill()
        assert process.returncode == 0, output
        return output


def first_line(process: subprocess.Popen[str]) -> str:
    assert process.stdout and select.select([process.stdout], [], [], 4 * WAIT_S)[0]
    return process.stdout.readline()


@pytest.fixture(scope="module")
def project(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Project]:
    """The profile `dev` leads to six nodes with TLS."""
    project = Project(tmp_path_factory.mktemp("jar"))
    shutil.copy(Path(ROOT, "tests/clients/java/Scenarios.java"), project.path)
    (project.path / "config/sluice").mkdir(parents=True)
    with project.start("sluice dev --nodes 6 --tls --port 0 --json --dir six") as cluster:
        try:
            (project.path / "config/sluice/dev").symlink_to(json.loads(first_line(cluster))["profile"])
            yield project
        finally:
            cluster.terminate()


def example(project: Project, title: str) -> tuple[str, str]:
    """Saves a section's first program, and returns its command and its output."""
    source, command, output = (blocks(section(GUIDE, title), language)[0] for language in ("java", "sh", "text"))
    name = command.split()[1]
    assert source == Path(ROOT, "deploy/examples/java", name).read_text() and source.count("\n") <= 15
    (project.path / name).write_text(source)
    return command, output


def test_the_guides_programs_work_against_six_secure_nodes(project: Project) -> None:
    command, output = example(project, "Send events")
    output = output.replace("QUORUM", "REGION")  # the guide's cluster has one region
    assert re.sub(r"index=\d+", "", project.run(command)) == re.sub(r"index=\d+", "", output)
    command, output = example(project, "Consume events")
    with project.start(command) as consumer:
        try:
            assert first_line(consumer) == output
        finally:
            consumer.kill()


def test_the_guides_fragments_and_the_fixture_work(project: Project) -> None:
    text = Path(ROOT, GUIDE).read_text() + Path(ROOT, REFERENCE).read_text()
    fragments = [block for block in blocks(text, "java") if not block.startswith("import")]
    (project.path / "Fragments.java").write_text(FRAGMENTS % tuple(fragments))
    assert project.run("java Fragments.java") == "1000 NVDA\n0\n"


def test_each_kind_of_event_is_read_as_it_was_sent(project: Project) -> None:
    project.run("sluice config set type.news 64 --profile dev --node 1")
    project.run("java Scenarios.java kinds dev")


def test_each_type_and_encoding_of_key_is_accepted(project: Project) -> None:
    keys = {"pkcs1": "genrsa -traditional", "rsa": "genpkey -algorithm RSA", "pss": "genpkey -algorithm RSA-PSS",
            "p256": "ecparam -genkey -name prime256v1", "p521": "ecparam -genkey -name secp521r1",
            "p384": "genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-384",
            "ed25519": "genpkey -algorithm ED25519"}
    for name, command in keys.items():
        project.run(f"openssl {command} -out {name}.key")
        project.run(f"openssl req -x509 -key {name}.key -subj /CN={name} -out {name}.crt -CA six/secrets/ca.crt "
                    "-CAkey six/secrets/ca.key -addext basicConstraints=CA:FALSE -addext extendedKeyUsage=clientAuth "
                    "-addext subjectAltName=URI:urn:sluice:client:admin:sluice-dev")
    project.run("java Scenarios.java keys dev " + " ".join(keys))


def test_a_jvm_that_exits_without_close_reports_events_without_a_receipt(project: Project) -> None:
    assert "events without a receipt: 1" in project.run("java Scenarios.java exit dev 2>&1")


def test_the_jar_leaves_the_package_sluice_v1_to_the_program(project: Project) -> None:
    with zipfile.ZipFile(project.jar) as jar:
        assert {name.split("/")[1] for name in jar.namelist() if name.endswith(".class")} == {"client"}
