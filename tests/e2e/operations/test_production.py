"""test_production.py - operate/production.md as it is written, on six hosts. Each case continues the one before."""
import json
import os
import re
import shlex
import subprocess
import time

import pytest

import s3_server
from hosts_rig import HOME, Machines
from pages import blocks, expect_shown, section
from sluice_node import ROOT, wait_until

HOSTS = [f"{city}{n}.example.org" for city in ("ams", "fra") for n in (1, 2, 3)]


def page(title, language="sh"):
    return blocks(section("docs/operate/production.md", title), language)


def install(host, folder=None):
    return f"tar -cC {folder or 'prod/hosts/' + host} . | ssh {host} sudo sluice deploy install -\n"


def edit(m, old, new):
    file = m.desk / "prod.yaml"
    assert old in file.read_text()
    file.write_text(file.read_text().replace(old, new))
    return m.run("sluice deploy prod.yaml\n" + "".join(map(install, HOSTS)))


def has_everywhere(m, events):
    wait_until(lambda: m.attempt("sluice cluster status").returncode == 0, "a cluster without a problem")
    for host in HOSTS:
        assert len(m.run(f"sluice tail --no-follow --barrier --json --node {host} 2>/dev/null").splitlines()) == events


@pytest.fixture(scope="module", name="m")
def machines():
    probe = "ip link add one type veth peer name two && setpriv --reuid 65534 true"
    if subprocess.run(["unshare", "-nmpf", "sh", "-c", probe], capture_output=True, check=False).returncode != 0:
        pytest.skip("this process may not make hosts in namespaces")
    with s3_server.S3Server() as store:
        m = Machines(HOSTS, store)
        m.store = store
        [text] = page("Describe the cluster", "yaml")
        with open(os.path.join(ROOT, "deploy/config/prod.yaml"), encoding="utf-8") as sample:
            assert text == sample.read()
        (m.desk / "prod.yaml").write_text(
            text.replace("eu-west-3", f"{s3_server.REGION}\n  endpoint: {store.endpoint}\n  delay_s_max: 1")
            + "config: { log: { segment_bytes: 1MiB }, dedupe: { memory_bytes_max: 16MiB },\n"
              "          peer: { election_ms: 1000 }, audit: { sign_interval_s: 1 } }\n")
        (m.desk / "aws-credentials").write_text(
            f"\ufeff[default]\naws_access_key_id = {s3_server.KEY}\naws_secret_access_key = {s3_server.SECRET}\n",
            encoding="utf-8")
        yield m


def test_from_the_file_to_the_drill(m):
    first, by_hand = page("Start it")
    assert m.run(first).count("changed=1") == 6
    assert "is up to date" in m.run(by_hand)
    m.run(page("Connect")[0])
    m.run("sluice send --generate 10 --source feed-a --profile prod/clients/feed-a")
    m.env["SLUICE_PROFILE"] = "prod/clients/operator"
    has_everywhere(m, 20)
    for commands in page("Try a failover"):
        m.run(commands)
    has_everywhere(m, 30)
    status = json.loads(m.run("ssh ams1.example.org sudo sluice status --json"))
    assert status["epoch"] == 2 and status["leader"] in (1, 2, 3)


def test_the_defaults_are_safe(m):
    curl = "curl -so /dev/null -w '%{http_code}' --cacert ca.crt https://fra1.example.org:7480/metrics"
    assert m.run(f"cd prod/clients/prometheus; {curl}; {curl} -H \"Authorization: Bearer $(cat token)\"") == "401200"
    assert m.run("ssh fra1.example.org \"stat -c '%U:%G %a' /etc/sluice/[!f]*\" | uniq") == "root:sluice 640\n"
    assert not list(HOME.glob("*/etc/sluice/ca.key"))
    assert "SOURCE_NOT_PERMITTED" in m.run("sluice send --generate 1 --source b --profile prod/clients/feed-a", 1)
    for folder in ("/packs/", "/checkpoints/"):
        wait_until(lambda: any(folder in name for name in list(m.store.objects)), folder + " in the bucket")
    key = (m.desk / "prod/secrets/keys").read_text().split()[0]
    assert key in m.run("ssh fra1.example.org sluice log keys s3://ticks/prod --config /etc/sluice/sluiced.yaml")


def test_a_host_refuses_what_is_not_its_own(m):
    sums = "ssh ams2.example.org 'sha256sum /etc/sluice/[!f]*'"
    before = m.run(sums)
    m.run("sluice deploy prod.yaml --out other; cp -a prod renumbered\n"
          "sed 's/ 2: / 9: /' prod.yaml >nine.yaml; sluice deploy nine.yaml --out renumbered")
    m.run("cp -a prod/hosts/ams2.example.org cut; : >cut/node.crt")
    for folder, words in (("cut", "is damaged"),
                          ("prod/hosts/ams1.example.org", "is meant for the host ams1.example.org"),
                          ("other/hosts/ams2.example.org", "would be lost"),
                          ("renumbered/hosts/ams2.example.org", "already has data"),
                          ("prod/clients/operator", "has no node.crt")):
        said = m.run(install("ams2.example.org", folder), 4)
        assert words in said and said.count("\n") == 1
    config = HOME / "ams2.example.org/etc/sluice/sluiced.yaml"
    config.rename(m.desk / "own.yaml")
    config.write_text((m.desk / "own.yaml").read_text().split("\n", 1)[1])  # as if by hand
    assert "already has data" in m.run(install("ams2.example.org"), 4)
    (m.desk / "own.yaml").rename(config)
    assert m.run(sums) == before


def test_a_reinstalled_host_takes_only_its_own_disk(m):
    host = "fra3.example.org"
    m.run(f"ssh {host} 'systemctl stop sluiced; rm -r /etc/sluice'")
    assert "already has data" in m.run(install(host, "other/hosts/" + host), 4)
    assert "no log of node 5" in m.run(install(host, "prod/hosts/fra2.example.org").strip()
                                       + " --host fra2.example.org --own-data", 4)
    assert "sluice archive take-over" in m.run(install(host))
    has_everywhere(m, 30)


def test_the_playbook_names_a_missing_python(m):
    said = m.run("ansible-playbook -i prod/inventory.yaml prod/playbook.yaml -l ams1.example.org "
                 "-e ansible_python_interpreter=/none/python3", 2)
    assert "apt install python3" in said.rpartition("TASK")[2]


def test_a_key_that_packs_need_is_not_retired(m):
    keys, new = m.desk / "prod/secrets/keys", f"second {'5a' * 32}\n"
    old = keys.read_text()
    for text in (new + old, old + new):
        keys.write_text(text)
        m.run("sluice deploy prod.yaml\n" + "".join(map(install, HOSTS)))
    m.run("cp -a prod/hosts/ams2.example.org retired; sed -i 1d retired/keys")
    retire = install("ams2.example.org", "retired").strip() + " --retire-key " + old.split()[0]
    assert "still needs the key" in m.run(retire, 4)


def test_producers_change_without_a_restart(m):
    def reloads():
        return [log.read_text().count("identities_taken") for log in sorted(HOME.glob("*/lib/log"))]

    m.run("cp -a prod/clients/feed-a kept")
    before = reloads()
    assert "restart" not in edit(m, "feed-a", "feed-b")
    wait_until(lambda: all(now > was for now, was in zip(reloads(), before)), "the nodes read their identities")
    m.run("sluice send --generate 10 --source feed-b --profile prod/clients/feed-b")
    assert "may not send" in m.run("sluice send --generate 1 --source feed-a --profile ./kept", 3)


def test_the_playbook_restarts_what_is_pending(m):
    def pids():
        return [(HOME / host / "lib/pid").read_text() for host in HOSTS]

    before = pids()
    m.run("echo 'log_level: warn' | tee -a prod/hosts/ams[23].example.org/sluiced.yaml\n"
          "ansible-playbook -i prod/inventory.yaml prod/playbook.yaml -e restart=true --limit 'ams*'")
    assert [host for host, now, was in zip(HOSTS, pids(), before) if now != was] == HOSTS[1:3]
    m.run("sed -i '$d' prod/hosts/ams[23].example.org/sluiced.yaml")
    has_everywhere(m, 40)


def test_a_wiped_host_replaces_itself(m):
    wipe = "ssh ams1.example.org 'systemctl stop sluiced; rm -r /var/lib/sluice'\n"
    m.run(wipe + install("ams1.example.org"))
    wait_until(lambda: "has lost its data" in m.attempt("ssh ams1.example.org sluice cluster status").stdout,
               "the wiped node waits")
    m.run(wipe)
    assert "7=ams1.example.org:7401" in edit(m, " 1: {", " 7: {")
    m.run("sluice cluster replace 1 7=ams1.example.org:7401 --yes")
    has_everywhere(m, 40)


def restore_from(m: Machines, source: str) -> None:
    restore, begin = blocks(section("docs/operate/deploy.md", "Restore"), "sh")
    m.run(restore.replace("--from s3://ticks/prod", "--from " + source))
    m.run("sluice deploy prod.yaml\n" + "".join(map(install, HOSTS)) + begin)
    has_everywhere(m, 40)


def test_all_disks_are_lost(m):
    count = "ssh fra1.example.org sluice query --dir s3://ticks/prod --count --config /etc/sluice/sluiced.yaml"
    wait_until(lambda: m.attempt(count).stdout == "40\n", "all events are in the bucket")
    m.run("ssh fra1.example.org sluice archive drill")
    m.run("".join(f"ssh {host} 'systemctl stop sluiced; rm -r /var/lib/sluice'\n" for host in reversed(HOSTS)))
    m.run("".join(map(install, HOSTS)))
    wait_until(lambda: "already holds a cluster" in m.attempt("sluice cluster status --node 2").stdout, "they wait")
    restore_from(m, "s3://ticks/prod")


def test_only_a_backup_is_left(m):
    """the bucket is empty too, so the new hosts form an empty cluster before the restore"""
    m.run("ssh ams1.example.org 'install -d -o sluice /var/lib/backup && "
          "runuser -u sluice -- sluice backup /var/lib/backup --config /etc/sluice/sluiced.yaml'")
    m.run("".join(f"ssh {host} 'systemctl stop sluiced; rm -r /var/lib/sluice'\n" for host in reversed(HOSTS)))
    m.store.objects.clear()
    m.run("".join(map(install, HOSTS)))
    has_everywhere(m, 0)
    restore_from(m, "/var/lib/backup")


def test_the_runbook_measures_the_disk_and_the_network(m):
    [commands] = blocks(section("docs/runbook.md", "Receipts are slow"), "sh")
    said = m.run("ssh ams1.example.org " + shlex.quote(commands))
    assert "a durable write takes" in said and " rtt:" in said


def test_the_runbook_changes_the_ca(m):
    """no node restarts, a client that is one step behind still works, and a later deployment keeps the new CA"""
    def pids():
        return [(HOME / host / "lib/pid").read_text() for host in HOSTS]

    def trusted():
        return {m.run(f"ssh {host} cat /etc/sluice/ca.crt") for host in HOSTS}

    def serves(profile):
        return all(m.attempt(f"sluice status --profile {profile} --node {host}").returncode == 0 for host in HOSTS)

    *steps, redeploy = blocks(section("docs/runbook.md", "Change the CA").split("by hand\n")[0], "sh")
    playbook = page("Start it")[0].splitlines()[1]  # it is slow, and the first case has run it
    assert playbook in redeploy
    redeploy = redeploy.replace(playbook, "".join(map(install, HOSTS)))
    before, old = pids(), trusted()
    for i, step in enumerate(steps):
        m.run(f"cp -a prod/clients/operator before-{i}\n" + step + redeploy)
        wait_until(lambda i=i: serves("prod/clients/operator") and serves(f"./before-{i}"), "both clients are served")
        wait_until(lambda: m.attempt("sluice cluster status").returncode == 0, "a cluster without a problem")
    for host in HOSTS:  # this client trusts both CAs, and has a certificate of the old one
        wait_until(lambda host=host: m.attempt(f"sluice status --profile ./before-1 --node {host}").returncode > 1,
                   "the old CA is refused")
    m.run(redeploy)
    assert trusted() == {(m.desk / "prod/secrets/ca.crt").read_text()} != old == {(m.desk / "old-ca.crt").read_text()}
    assert pids() == before
    has_everywhere(m, 40)


def test_the_manual_ends_a_split_brain(m):
    """each region takes events of its own, and one that the other takes too; the log has each of them once"""
    def route(verb):
        for hosts, others in (HOSTS[:3], "4 5 6"), (HOSTS[3:], "1 2 3"):
            m.run("".join(f"ssh {host} 'for n in {others}; do ip route {verb} blackhole 192.0.2.$n; done'\n"
                          for host in hosts))

    def leads(host):
        return json.loads(m.attempt(f"sluice status --json --node {host}").stdout)["leader"]

    text = section("docs/operate/disaster-recovery.md", "Split brain")
    look, recover = blocks(text, "sh")
    trade = {"type": "trade", "source": "both", "id": "1", "symbol": "A", "price": 1, "size": 1}
    (m.desk / "both.json").write_text(json.dumps({**trade, "timestamp": time.time_ns()}))
    route("add")
    m.run("sluice cluster failover --to 2 --yes --force")
    for host in HOSTS[0], HOSTS[3]:
        m.run(f"sluice send --generate 10 --source {host} --node {host}\nsluice send both.json --node {host}")
    shown = m.run("set +o pipefail\n" + look)  # an unreachable region is critical, so the status exits with 1
    expect_shown(text, shown)
    lower, higher = map(int, re.findall(r"epoch (\d+)", shown))
    assert lower < higher and leads(HOSTS[0]) in (7, 2, 3) and leads(HOSTS[3]) in (4, 5, 6)
    route("del")
    m.run(recover)
    assert leads(HOSTS[0]) in (4, 5, 6)
    has_everywhere(m, 40 + 10 + 10 + 1)
