"""test_deploy.py - what `sluice deploy` writes, keeps and refuses. test_production.py runs its files."""
import base64
import json
import pathlib
import re
import shutil
import subprocess

import pytest
import yaml

from sluice_node import BIN, ROOT

SAMPLE = pathlib.Path(ROOT, "deploy/config/prod.yaml").read_text()
OUT = pathlib.Path("prod")
HOST = OUT / "hosts/ams1.example.org"


@pytest.fixture(autouse=True)
def desk(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    pathlib.Path("aws-credentials").write_bytes(b"any \0 bytes \xff")
    assert "OUTSIDE BOTH REGIONS" in deploy()


def sluice(*words, code=0):
    done = subprocess.run([BIN + "/sluice", *words], capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == code, done.stderr
    return done.stderr if code else done.stdout


def deploy(text=SAMPLE, *options, code=0):
    pathlib.Path("prod.yaml").write_text(text)
    return sluice("deploy", "prod.yaml", *options, code=code)


def files():
    return {str(p.relative_to(OUT)): p.read_bytes() for p in OUT.rglob("*") if p.is_file() and p.name != ".written"}


def changed(text=SAMPLE, *options):
    """The files that differ on the disk. A dry run must name the same ones."""
    before = files()
    foretold = json.loads(deploy(text, "--dry-run", "--json", *options))["files"]
    assert files() == before
    deploy(text, *options)
    names = {name for name, _ in before.items() ^ files().items()}
    assert names == set(foretold)
    return {name for name in names if not name.startswith("kubernetes/")}


def refused(text, code):
    before = files()
    said = deploy(text, code=code)
    assert files() == before and said.count("\n") == 1
    return said


def stderr_of(program, *words):
    return subprocess.run([f"{BIN}/{program}", *words], capture_output=True, text=True, timeout=60, check=True).stderr


def warnings(text=SAMPLE, *options):
    pathlib.Path("prod.yaml").write_text(text)
    return stderr_of("sluice", "deploy", "prod.yaml", *options)


def revoked():
    return yaml.safe_load((HOST / "identities.yaml").read_text())["*"].get("revoked")


def on_hosts(name):
    return {f"hosts/{host.name}/{name}" for host in (OUT / "hosts").iterdir()}


def test_profiles_retry_forever_and_name_the_http_ports() -> None:
    profiles = [yaml.safe_load(p.read_text()) for p in OUT.glob("clients/*/profile.yaml")]
    assert {profile["retry"] for profile in profiles} == {"forever"}
    for profile in profiles:
        for node in profile["nodes"]:
            assert node["http"] == "https://" + node["ingest"].replace(":7400", ":7480")


def test_another_run_changes_only_what_the_file_has():
    assert changed() == set()
    assert {p.stat().st_mode & 0o777 for p in OUT.rglob("*")} == {0o600, 0o700}
    more = SAMPLE.replace("[dashboards]", "[dashboards, risk]")
    shown = deploy(more, "--dry-run")
    assert '+ "risk":\n  +   token: ...\n' in shown and "dashboards" not in shown
    own = {"clients/risk/" + name for name in ("ca.crt", "client.crt", "client.key", "token", "profile.yaml")}
    own.add("secrets/issued")
    assert changed(more) == on_hosts("identities.yaml") | own
    (OUT / "clients/risk/notes").write_text("mine")
    assert changed() == on_hosts("identities.yaml") | own | {"secrets/removed"}
    replaced = changed(SAMPLE.replace(" 3: {", " 7: {"))
    assert [n for n in replaced if n.endswith((".key", "keys", "token"))] == ["hosts/ams3.example.org/node.key"]


def test_a_run_that_fails_removes_nothing():
    renamed, obstacle = SAMPLE.replace("[dashboards]", "[risk]"), OUT / "clients/risk/token~"
    obstacle.mkdir(parents=True)
    assert "cannot be written" in deploy(renamed, code=4)
    assert "clients/dashboards/token" in files()
    obstacle.rmdir()
    deploy(renamed)
    assert "clients/dashboards/token" not in files()


def test_a_certificate_is_renewed_in_its_last_60_days():
    for days, wanted in (("61", set()), ("59", {"hosts/ams1.example.org/node.crt"})):
        sluice("cert", "create-node", "--dir", OUT / "secrets", "--out", days, "--days", days, "--id", "1",
               "--host", HOST.name, "--name", HOST.name)
        for end in ("crt", "key"):
            shutil.copy(f"{days}/node-1.{end}", HOST / f"node.{end}")
        assert changed() == wanted
    assert json.loads(sluice("cert", "show", HOST / "node.crt", "--json"))["daysLeft"] >= 364


def test_no_clients_certificate_ends_long_before_those_of_the_nodes():
    sluice("cert", "create-client", "--dir", OUT / "secrets", "--out", "early", "--days", "200", "--role", "reader",
           "--name", "dashboards")
    for end in ("crt", "key"):
        shutil.copy(f"early/reader-dashboards.{end}", OUT / f"clients/dashboards/client.{end}")
    assert changed() == {"clients/dashboards/client.crt", "secrets/issued"}


def test_a_folder_without_a_monitor_keeps_its_access_until_a_client_leaves():
    def identities(text):
        deploy(text)
        return yaml.safe_load((HOST / "identities.yaml").read_text())

    (OUT / "secrets/monitor").unlink()
    assert identities(SAMPLE)["*"] == {"sources": []}
    later = identities(SAMPLE.replace("[dashboards]", "[]"))
    assert later["*"]["certificates"] == "refused" and later["prometheus"]["role"] == "reader"


def test_new_hosts_in_all_lines_are_refused():
    moved = SAMPLE.replace("example.org", "example.net")
    for text in (moved, SAMPLE.replace(": { host", "0: { host")):
        assert "second, empty cluster" in refused(text, 4)
    assert not warnings(moved, "--all-hosts-new")
    shutil.rmtree(OUT / "hosts")
    assert "second, empty cluster" in refused(SAMPLE, 4)
    assert not warnings(moved)


@pytest.mark.parametrize("is_of_0_4", (False, True))
def test_new_hosts_over_two_runs_get_a_warning(is_of_0_4):
    if is_of_0_4:
        (OUT / "secrets/founders").unlink()
    assert not warnings(SAMPLE.replace("example.org", "example.net", 5))
    moved = SAMPLE.replace("example.org", "example.net")
    assert "second, empty cluster" in warnings(moved)
    assert not warnings(moved)


def test_a_replaced_key_is_revoked_on_request_or_with_its_name():
    client = OUT / "clients/dashboards"
    client.rename("moved")
    said = warnings()
    assert "stays valid" in said and revoked() == []
    (OUT / "secrets/removed").write_text(said.split('"')[1])
    assert not warnings()
    (mark,) = revoked()
    assert f'"dashboards {mark}"' in said
    shutil.copytree("moved", client, dirs_exist_ok=True)
    assert "client.key is revoked" in refused(SAMPLE, 4)
    (OUT / "secrets/removed").write_text("dashboards 12\n")
    assert "16 hex digits" in refused(SAMPLE, 4)
    (OUT / "secrets/removed").write_text("")
    assert not warnings() and revoked() == []
    deploy(SAMPLE.replace("[dashboards]", "[]"))
    assert not warnings() and mark in revoked() and len(revoked()) == 2


def test_a_folder_of_release_0_4_keeps_replaced_keys_valid_and_says_so():
    for name in ("secrets/monitor", "secrets/issued", "clients/operator/client.key", "clients/dashboards/client.crt"):
        (OUT / name).unlink()
    said = warnings()
    assert said.count("stays valid") == 2 and revoked() is None
    line = said.split('"')[1]
    (OUT / "secrets/removed").write_text(line)
    deploy(SAMPLE.replace("[dashboards]", "[]"))
    assert line.split() == ["operator", *revoked()]
    assert "dashboards would work again" in refused(SAMPLE, 4)


def test_a_directory_that_seems_to_mean_a_bucket_gets_a_warning():
    assert warnings(SAMPLE.replace("s3://ticks", "/ticks")).count("archive.url names a directory") == 1
    for archive, table, region, key in (
            ("/ticks", "", "", None), ("/ticks", "s3://lake", "r", None), ("s3://ticks", "/lake", "r", None),
            ("s3://ticks", "lake", "", "table"), ("", "/lake", "r", "table"), ("s3:/ticks", "", "", "archive"),
            ("ticks/prod", "", "r", "archive")):
        pathlib.Path("c.yaml").write_text(json.dumps({"archive": {"url": archive, "region": region},
                                                      "table": {"url": table}}))
        said = stderr_of("sluice", "config", "check", "c.yaml")
        assert f"{key}.url names a directory" in said if key else not said
    assert "archive.url names a directory" in stderr_of("sluiced", "--check", "--config", "c.yaml")


def test_files_that_are_large_for_kubernetes_get_a_warning():
    for kib, words in ((220, b"--server-side"), (1024, b"a Secret holds 1 MiB")):
        pathlib.Path("aws-credentials").write_bytes(bytes(kib << 10))
        assert words in subprocess.run([BIN + "/sluice", "deploy", "prod.yaml"], capture_output=True, check=True).stderr


def test_no_key_is_lost():
    keys, old = OUT / "secrets/keys", files()["secrets/keys"].decode()
    for name in ("keys", "ca.key", "ca.crt"):
        (OUT / "secrets" / name).rename("aside")
        assert "put your copy back" in refused(SAMPLE, 4)
        pathlib.Path("aside").rename(OUT / "secrets" / name)
    keys.write_text("\ufeff" + old, encoding="utf-8")
    assert changed() == on_hosts("keys")
    for key_id in (old.split()[0], "second"):
        keys.write_text(f"{key_id} {'5a' * 32}\n")
        assert "would be lost" in refused(SAMPLE, 4)
    assert "still encrypts" in deploy(SAMPLE, "--retire-key", old.split()[0], code=4)
    new = keys.read_text()
    keys.write_text(old + new)
    deploy()
    keys.write_text(new)
    assert changed(SAMPLE, "--retire-key", old.split()[0]) == on_hosts("keys")
    shutil.rmtree(OUT / "hosts")
    keys.unlink()
    assert "put your copy back" in refused(SAMPLE, 4)
    assert "has other files" in deploy(SAMPLE, "--out", ".", code=4)


def test_each_step_to_another_ca_trusts_the_one_before():
    def trusts(ca, crt):
        return subprocess.run(["openssl", "verify", "-CAfile", f"{ca}/ca.crt", f"{crt}/node.crt"], capture_output=True,
                              check=False).returncode == 0

    sluice("cert", "create-ca", "--dir", "new")
    for i, step in enumerate(("cp ../../new/ca.crt trusted.crt", "mv ca.crt trusted.crt; cp ../../new/* .",
                              "rm trusted.crt")):
        shutil.copytree(HOST, str(i))
        subprocess.run(step, shell=True, cwd=OUT / "secrets", check=True)
        deploy()
        assert trusts(i, HOST) and trusts(HOST, i)
    assert not trusts(HOST, 0)


MISTAKES = [
    ("producers:", "producres:", "16:1", 'the nearest is "producers"'),
    ("zone: ams-b", "zoen: ams-b", "5:34", 'the nearest is "zone"'),
    ("  region:", "  regoin:", "13:3", '"archive.region"'),
    ("s3://ticks", "ticks", "12:3", "s3://BUCKET/PREFIX"),
    ("readers:", "config: { table: { url: ticks/lake } }\nreaders:", "18:20", "s3://BUCKET/PREFIX"),
    ("  frankfurt:", "    9: { host: a, zone: a }\n  frankfurt:", "3:3", "amsterdam has 4"),
    ("zone: fra-", "zone: one } #", "7:3", "in one zone"),
    ("fra2.example", "AMS1.example", "9:10", "named twice"),
    (" 5: {", " 2: {", "9:5", "two nodes have the id 2"),
    ("ams2.example.org", '"a;reboot"', "5:10", "the host"),
    ("ams-b", '"{{ 7 * 7 }}"', "5:34", "a name begins"),
    ("name: prod", "name: ..", "1:1", "a name begins"),
    ("[dashboards]", "[../x]", "18:11", "a name begins"),
    ("[dashboards]", "[operator]", "18:11", "already a client"),
    ("sources: [feed-a]", "events_per_s: many", "17:3", "events_per_s is a number"),
    ("  feed-a:", "  10.1.0.0/16:", "17:3", "insecure: true"),
    ("readers:", "config: { http: { tls: false } }\nreaders:", "18:19", 'sets "tls" itself'),
    ("readers:", 'image: "a\\" b"\nreaders:', "18:1", "an image has"),
]


def test_a_mistake_is_one_sentence():
    for old, new, place, words in MISTAKES:
        said = refused(SAMPLE.replace(old, new), 2)
        assert f"prod.yaml:{place}: " in said and words in said
    assert "two files" in refused(SAMPLE.replace("[aws-credentials]", "[prod.yaml, ./prod.yaml]"), 4)
    assert "`files` does not list" in refused(SAMPLE.replace("[aws-credentials]", "[]"), 4)
    swapped = yaml.safe_load(SAMPLE)
    swapped["regions"] = dict(reversed(swapped["regions"].items()))
    assert "cannot change its region" in refused(json.dumps(swapped), 4)
    assert "a new name" in refused(SAMPLE.replace("readers:", "admins:"), 4)


def test_texts_stay_text():
    odd = 'a": #<<name>> {x} \\ é'
    deploy(SAMPLE.replace("zone: ams-a", 'zone: "no", config: { ingest: { workers: 3 } }')
           .replace("[feed-a]", json.dumps([odd])).replace("  feed-a:", "  10.1.0.0/16:")
           + "config: " + json.dumps({"ingest": {"insecure": True, "workers": 2}, "rules": {"files_dir": odd}}))
    keys = json.loads(sluice("config", "show", "--file", HOST / "sluiced.yaml", "--json"))["keys"]
    assert [keys[k]["value"] for k in ("node.zone", "rules.files_dir", "ingest.workers", "ingest.udp.allow")] == [
        "no", odd, 3, ["10.1.0.0/16"]]
    assert yaml.safe_load((HOST / "identities.yaml").read_text())["10.1.0.0/16"] == {"sources": [odd]}
    objects = {(o["kind"], o["metadata"]["name"]): o for o in yaml.safe_load_all(files()["kubernetes/amsterdam.yaml"])}
    pod = objects["StatefulSet", "sluice-node-1"]["spec"]["template"]["spec"]
    data = objects["Secret", "sluice-node-1"]["data"]
    mounted = {HOST / i["path"]: base64.b64decode(data[i["key"]]) for i in pod["volumes"][0]["secret"]["items"]}
    assert mounted == {p: p.read_bytes() for p in HOST.rglob("*") if p.is_file()}
    assert pod["volumes"][0]["secret"]["optional"]
    assert [*pod["nodeSelector"].values()] == ["no"]
    assert len(yaml.safe_load(files()["compose.yaml"])["services"]) == 8
    one = yaml.safe_load(pathlib.Path(ROOT, "deploy/container/one.yaml").read_text())["services"]["sluice"]
    for node in one, yaml.safe_load(files()["compose.yaml"])["services"][HOST.name]:
        assert (node["restart"], node["tmpfs"]) == ("always", ["/tmp:mode=1777"])


def test_hosts_may_be_addresses():
    deploy(SAMPLE.replace("ams1.example.org", '"2001:DB8::1"'))
    assert yaml.safe_load(files()["hosts/2001:db8::1/sluiced.yaml"])["peer"]["listen"] == "[::]:7401"
    assert "compose.yaml" not in files() and not HOST.exists()
    subprocess.run(["promtool", "check", "config", OUT / "clients/prometheus/prometheus.yml"], check=True)


# A host whose /etc and net.core.rmem_max are files of the test, and whose systemctl only records its arguments.
INSTALL = """mount --bind etc /etc; mount --bind net /proc/sys/net; mount -t tmpfs tmpfs /var/lib
PATH=$PWD/bin:$PATH exec "$0" deploy install prod/hosts/ams1.example.org --host ams1.example.org "$@" """


def test_install_gives_a_host_what_xdp_and_udp_need():
    def install(text, *options):
        deploy(text)
        return subprocess.check_output(["unshare", "-rmn", "sh", "-ec", INSTALL, BIN + "/sluice", *options], text=True)

    if subprocess.run(["unshare", "-rmn", "true"], capture_output=True, check=False).returncode != 0:
        pytest.skip("needs a mount namespace")
    drop_in, sysctl, rmem_max, calls, systemctl, group = map(pathlib.Path, (
        "etc/systemd/system/sluiced.service.d/xdp.conf", "etc/sysctl.d/60-sluice.conf", "net/core/rmem_max", "calls",
        "bin/systemctl", "etc/group"))
    for file, text in (group, "sluice:x:0:\n"), (rmem_max, "212992\n"), (systemctl, '#!/bin/sh\necho "$*" >>calls\n'):
        file.parent.mkdir(parents=True)
        file.write_text(text)
    systemctl.chmod(0o755)
    edge = (SAMPLE.replace("producers:\n", "producers:\n  10.1.0.0/16: { sources: [floor] }\n")
            + "config: { ingest: { insecure: true, xdp: { interfaces: [eth0] } } }\n")

    install(SAMPLE)
    assert str(drop_in) in install(edge, "--dry-run")
    assert not drop_in.exists() and not sysctl.exists() and rmem_max.read_text() == "212992\n"
    install(edge)
    assert drop_in.read_text().endswith(pathlib.Path(ROOT, "deploy/systemd/xdp.conf").read_text())
    assert drop_in.stat().st_mode & 0o777 == 0o644
    assert sysctl.read_text().endswith("\nnet.core.rmem_max = 67108864\n") and rmem_max.read_text() == "67108864\n"
    assert "is up to date" in install(edge) and calls.read_text().count("daemon-reload") == 1

    rmem_max.write_text("134217728\n")
    assert "is up to date" not in install(edge)
    assert "134217728" in sysctl.read_text() and rmem_max.read_text() == "134217728\n"
    install(SAMPLE)
    assert not drop_in.exists() and not sysctl.exists()
    drop_in.write_text("# the operator's own\n")
    for text in edge, SAMPLE:
        install(text)
        assert drop_in.read_text() == "# the operator's own\n"


def test_all_nodes_get_the_time_zone_of_the_file() -> None:
    plain = re.sub(r"(?m)^time_zone:.*\n", "", SAMPLE)
    deploy(plain + "time_zone: Asia/Tokyo\n")
    assert [yaml.safe_load((OUT / name).read_text())["time"] for name in on_hosts("sluiced.yaml")] == [
        {"zone": "Asia/Tokyo"}] * len(on_hosts("sluiced.yaml"))
    assert "no time zone 'Asia/Tokio'" in refused(plain + "time_zone: Asia/Tokio\n", 2)
    assert "the same on every host" in refused(plain + "time_zone: local\n", 2)
