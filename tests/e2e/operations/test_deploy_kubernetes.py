"""test_deploy_kubernetes.py - the manifests of `sluice deploy`, and restart.sh with a mock of kubectl.

tests/kubernetes runs both on a real Kubernetes.
"""
import base64
import json
import os
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
import yaml

from sluice_node import BIN

ODD = 'a": #<<name>> $(b) $$ {x} \\ é \u2028 😀'


@pytest.fixture(autouse=True)
def desk(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def region(city: str, first: int, domain: str = "ticks.svc.cluster.local", nodes: int = 3) -> dict:
    return {n: {"host": f"{city}{n}.{domain}", "zone": f"z{n}"} for n in range(first, first + nodes)}


def deploy(code: int = 0, **keys: object) -> str:
    file = {"name": "prod", "regions": {"ams": region("ams", 1)}} | keys
    Path("prod.yaml").write_text(json.dumps(file, ensure_ascii=False).replace("\u2028", "\\u2028"), "utf-8")
    done = subprocess.run([BIN + "/sluice", "deploy", "prod.yaml", "--out", "prod"], capture_output=True, text=True,
                          timeout=60, check=False)
    assert done.returncode == code, done.stderr
    return done.stderr if code else done.stdout + done.stderr


def objects(name: str = "ams") -> dict[str, dict]:
    found = list(yaml.safe_load_all(Path(f"prod/kubernetes/{name}.yaml").read_text("utf-8")))
    by_name = {f"{o['kind']}/{o['metadata']['name']}": o for o in found}
    assert len(by_name) == len(found)
    return by_name


def namespaces(name: str = "ams") -> set[str | None]:
    return {o["metadata"].get("namespace") for o in objects(name).values()}


def container() -> dict:
    return objects()["StatefulSet/sluice-node-1"]["spec"]["template"]["spec"]["containers"][0]


def certified(host: str) -> list[str]:
    shown = subprocess.check_output(["openssl", "x509", "-noout", "-ext", "subjectAltName", "-in",
                                     f"prod/hosts/{host}/node.crt"], text=True)
    return re.findall(r"(?:DNS|IP Address):([^,\s]+)", shown)


def test_the_namespace_comes_from_the_hosts_or_from_the_file() -> None:
    said = deploy(regions={"ams": region("ams", 1), "fra": region("fra", 4, "other.svc")},
                  bucket={"url": "s3://ticks/p", "region": "r"})
    assert "docs/operate/kubernetes.md" in said and "kubernetes/fra.yaml" in said and "ansible" not in said
    assert (namespaces(), namespaces("restore/ams"), namespaces("monitor/fra")) == ({"ticks"}, {"ticks"}, {"other"})
    assert namespaces("clients/operator") == {None}
    assert "in the namespace ticks" in deploy(2, kubernetes={"namespace": "other"})
    subprocess.run(["rm", "-r", "prod"], check=True)
    for wanted in None, "no":
        keys: dict = {"kubernetes": {"namespace": wanted}} if wanted else {}
        assert ("ansible-playbook" in deploy(regions={"ams": region("ams", 1, "example.org")}, **keys)) == (not keys)
        assert namespaces() == {wanted}
        assert len(certified("ams1.example.org")) == (5 if keys else 1)


def test_a_mistyped_namespace_gets_a_warning() -> None:
    assert "warning" not in deploy()
    hosts = region("ams", 1) | region("ams", 2, "tick.svc", 1)
    assert "do not all name one namespace" in deploy(regions={"ams": hosts})


def test_the_budget_needs_all_other_nodes() -> None:
    for nodes in 3, 5:
        deploy(regions={"ams": region("ams", 1, nodes=nodes)})
        budget = objects()["PodDisruptionBudget/sluice-region-1"]["spec"]
        assert budget["minAvailable"] == nodes - 1 and "maxUnavailable" not in budget


def test_what_kubernetes_cannot_change_is_as_in_0_7() -> None:
    deploy(kubernetes={"labels": {"team": "a"}, "annotations": {"b": "c"}})
    spec = objects()["StatefulSet/sluice-node-2"]["spec"]
    assert (spec["serviceName"], spec["selector"]) == ("sluice-node-2", {"matchLabels": {"app": "sluice", "node": "2"}})
    assert spec["volumeClaimTemplates"] == [{"metadata": {"name": "data"}, "spec": {
        "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "100Gi"}}}}]


def test_memory_always_has_a_limit() -> None:
    resources: Any
    for resources, limits in (({}, {"memory": "2Gi"}), ({"requests": {"memory": "8Gi"}}, {"memory": "8Gi"}),
                              ({"limits": {"cpu": 2}}, {"cpu": "2", "memory": "2Gi"}),
                              ({"requests": {"memory": "1Gi"}, "limits": {"memory": "3Gi"}}, {"memory": "3Gi"})):
        deploy(kubernetes={"resources": resources})
        assert container()["resources"] == {"requests": resources.get("requests", {}), "limits": limits}
    deploy()
    assert container()["resources"] == {"requests": {"cpu": "1", "memory": "1Gi"}, "limits": {"memory": "2Gi"}}


def test_the_texts_of_users_stay_text() -> None:
    tolerations = [{"key": ODD, "value": "no", "tolerationSeconds": 30}, {"operator": "Exists"}]
    deploy(name="Prod_", bucket={"url": "s3://ticks/$(A)b", "region": "r"}, kubernetes={
        "labels": {"enabled": True, "n": 7, ODD: ODD}, "annotations": {ODD: ODD, "empty": ""},
        "tolerations": tolerations, "storage": {"size": ODD[:20], "class": ODD}})
    nodes, job = objects()["StatefulSet/sluice-node-1"]["spec"], objects("restore/ams")["Job/sluice-restore"]["spec"]
    for one in *objects().values(), *objects("monitor/ams").values(), nodes["template"], job["template"]:
        assert one["metadata"]["annotations"] == {ODD: ODD, "empty": ""}
        assert one["metadata"]["labels"].items() >= {"enabled": "true", "n": "7", ODD: ODD,
                                                     "app.kubernetes.io/instance": "Prod"}.items()
    assert nodes["template"]["spec"]["tolerations"] == job["template"]["spec"]["tolerations"] == tolerations
    assert job["template"]["spec"]["containers"][0]["args"] == ["--from", "s3://ticks/$$(A)b"]
    claim = nodes["volumeClaimTemplates"][0]["spec"]
    assert claim == objects("restore/ams")["PersistentVolumeClaim/data-sluice-node-1-0"]["spec"]
    assert (claim["storageClassName"], claim["resources"]["requests"]["storage"]) == (ODD, ODD[:20])


def test_the_file_places_the_pods_and_names_their_user() -> None:
    def pod(**keys: object) -> dict:
        deploy(bucket={"url": "s3://ticks/p", "region": "r"}, kubernetes=keys)
        spec = objects()["StatefulSet/sluice-node-1"]["spec"]["template"]["spec"]
        job = objects("restore/ams")["Job/sluice-restore"]["spec"]["template"]["spec"]
        for key in "imagePullSecrets", "nodeSelector", "priorityClassName", "securityContext":
            assert job.get(key) == spec.get(key)
        return spec

    def ids(**keys: object) -> list[int | None]:
        return [pod(**keys)["securityContext"].get(key) for key in ("runAsUser", "runAsGroup", "fsGroup")]

    spec = pod(imagePullSecrets=[ODD, {"name": "no"}], nodeSelector={ODD: ODD, "fast": True}, priorityClassName="007")
    assert (spec["imagePullSecrets"], spec["priorityClassName"]) == ([{"name": ODD}, {"name": "no"}], "007")
    assert spec["nodeSelector"] == {ODD: ODD, "fast": "true", "topology.kubernetes.io/zone": "z1"}
    assert "priorityClassName" not in pod()
    assert (ids(), ids(user=1000660000, group=0)) == ([7400] * 3, [1000660000, 0, 0])
    assert (ids(user="platform"), ids(user="platform", group="platform")) == ([None, 7400, 7400], [None] * 3)


def test_a_mistake_is_refused_with_its_place() -> None:
    for keys, words in (({"namespace": "a; reboot"}, "a namespace has"), ({"label": {}}, 'nearest is "labels"'),
                        ({"labels": {"node": "9"}}, 'sets the label "node"'), ({"labels": ["a"]}, "a group of keys"),
                        ({"annotations": {"a": {"b": "c"}}}, "must be a text"), ({"storage": "1Ti"}, "storage"),
                        ({"tolerations": {"key": "a"}}, "must be a list"), ({"tolerations": [{}]}, "needs a key"),
                        ({"tolerations": [{"tolerationSeconds": "x"}]}, "tolerationSeconds"),
                        ({"user": 0}, "not root"), ({"group": "sluice"}, "`platform` or a number"),
                        ({"imagePullSecrets": "a"}, "must be a list"), ({"imagePullSecrets": [{}]}, "needs a name"),
                        ({"nodeSelector": {"topology.kubernetes.io/zone": "a"}}, "`zone` sets"),
                        ({"resources": {"cpu": 1}}, '"cpu"'), ({"names": ["a b"]}, "neither a DNS name"),
                        ({"names": [f"n{n}" for n in range(9)]}, "at most 8")):
        assert re.search(r"prod\.yaml:1:\d+: .*" + words, deploy(2, kubernetes=keys))
    addresses = {n: {"host": f"10.0.0.{n}", "zone": f"z{n}"} for n in (1, 2, 3)}
    assert "a name of its own" in deploy(2, regions={"ams": addresses}, kubernetes={})
    assert not Path("prod").exists()


def test_a_certificate_gains_a_name_and_keeps_its_key() -> None:
    host = "ams1.ticks.svc.cluster.local"
    deploy()
    key, names = Path(f"prod/hosts/{host}/node.key").read_text(), certified(host)
    assert names == [host, *("sluice-region-1" + end
                             for end in ("", ".ticks", ".ticks.svc", ".ticks.svc.cluster.local"))]
    more = {"names": ["Ticks.example.org", "192.0.2.1", "sluice-region-1"]}
    deploy(kubernetes=more)
    assert certified(host) == [*names, "ticks.example.org", "192.0.2.1"]
    assert Path(f"prod/hosts/{host}/node.key").read_text() == key
    assert "is up to date" in deploy(kubernetes=more)


def test_each_udp_port_gets_a_service_with_a_name_of_its_own() -> None:
    def udp_services() -> dict[str, str]:
        return {o["metadata"]["name"]: o["spec"]["selector"]["node"] for o in objects().values()
                if o["kind"] == "Service" and o["spec"]["ports"][0].get("protocol") == "UDP"
                and o["spec"]["publishNotReadyAddresses"]}

    hosts = {n: {"host": name + ".ticks.svc", "zone": f"z{n}"} for n, name in enumerate(("a", "a-udp", "b" * 60), 1)}
    deploy(regions={"ams": hosts})
    assert udp_services() == {}
    deploy(regions={"ams": hosts}, producers={"10.1.0.0/16": {"sources": ["a"]}}, config={"ingest": {"insecure": True}})
    assert udp_services() == {"sluice-node-1-udp": "1", "a-udp-udp": "2", "sluice-node-3-udp": "3"}


def test_each_client_gets_a_secret_with_its_profile() -> None:
    readers, names = ["a-b", "a_b", "A.b-"], set()
    deploy(readers=readers)
    Path("prod/clients/a-b/token").rename("prod/clients/a-b/token.old")
    deploy(readers=readers)
    for reader in readers:
        [secret] = objects("clients/" + reader).values()
        assert {file: base64.b64decode(text) for file, text in secret["data"].items()} == {
            p.name: p.read_bytes() for p in Path("prod/clients", reader).iterdir() if p.name != "token.old"}
        assert re.fullmatch(r"sluice-client-[a-z0-9-]*[a-z0-9]", secret["metadata"]["name"])
        names.add(secret["metadata"]["name"])
    assert len(names) == 3 and "sluice-client-a-b" in names
    deploy()
    assert not Path("prod/kubernetes/clients/a-b.yaml").exists()


# Keeps its pods in pods.json. An evicted pod is replaced at once. `waits` and `budget` count the refusals to come.
KUBECTL = """
import json, re, sys
words, pods = " ".join(sys.argv[1:]), json.load(open("pods.json"))
node = re.search(r"sluice-node-(\\d+)", words)[1]
pod, refused = pods[node], False
assert words.startswith(pod["options"]), words
if "jsonpath" in words:
    is_ready = pod["ready"] and sum(other["started"] == "true" for other in pods.values()) >= 5  # a quorum
    fields = {"uid": pod["uid"], "namespace": "ns", "started": pod["started"], "Revision": "new", "Ready": is_ready}
    print(re.sub(r"{[^}]*}", lambda m: next(str(fields[key]) for key in fields if key in m[0]),
                 words.split("jsonpath=")[1]), end="")
elif "controller-revision-hash=new" in words:
    print("" if pod["outdated"] else "pod/sluice-node-" + node, end="")
elif " delete " in words:
    assert pod["started"] != "true"
    pod.update(uid=pod["uid"] + 1, ready=True, started="true")
    print(node, file=open("evicted", "a"))
elif "exec" in words and not pod["ready"]:
    refused = True
elif words.endswith("sluice status"):
    print("role        %s, term 2" % pod["role"])
elif "ok-to-stop" in words:
    pod = pods[words.split()[-1]]
    pod["waits"] -= 1
    refused = pod["waits"] >= 0 or pod["doubts"]
    print("wait: a clock is wrong\\n" * (pod["waits"] >= 0) + "it is %ssafe" % ("not " * refused))
    print("wait: node %s would not start with its present configuration" % words.split()[-1] * pod["doubts"])
elif "/eviction" in words:
    assert json.load(sys.stdin)["deleteOptions"]["preconditions"]["uid"] == str(pod["uid"]) and pod["waits"] < 0
    pod["budget"] -= 1
    refused = pod["budget"] >= 0
    if not refused:
        pod.update(uid=pod["uid"] + 1, ready=pod["starts"])
        print(node, file=open("evicted", "a"))
json.dump(pods, open("pods.json", "w"))
sys.exit(refused)
"""


def restart(changes: dict[int, dict], wait_s: int) -> tuple[int, str, str]:
    """Returns the script's exit code, the evicted nodes in their order, and its output."""
    deploy(regions={"ams": region("ams", 1), "fra": region("fra", 4, "other.svc")})
    Path("kubectl").write_text(f"#!{sys.executable} -S" + KUBECTL)
    Path("kubectl").chmod(0o755)
    Path("evicted").write_text("")
    Path("pods.json").write_text(json.dumps({n: {
        "options": "--namespace=ticks" if n < 4 else "--context=a $b --namespace=other", "uid": 1, "ready": True,
        "role": "leader" if n == 1 else "follower" if n < 4 else "standby", "starts": True, "waits": 0, "budget": 0,
        "started": "true", "doubts": False, "outdated": True,
    } | changes.get(n, {}) for n in range(1, 7)}))
    done = subprocess.run(["sh", "prod/kubernetes/restart.sh"], stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          env={"PATH": f"{os.getcwd()}:/usr/bin:/bin", "WAIT_S": str(wait_s), "CONTEXT_2": "a $b"},
                          text=True, timeout=300, check=False)
    return done.returncode, "".join(Path("evicted").read_text().split()), done.stdout


def test_a_restart_waits_for_its_checks_and_takes_the_leader_last() -> None:
    code, evicted, said = restart({2: {"waits": 1}, 3: {"ready": False}, 5: {"budget": 1}}, 120)
    assert (code, evicted) == (0, "345621") and "wait: a clock is wrong" in said


def test_a_restart_replaces_all_pods_that_have_not_started_before_it_waits_for_one() -> None:
    code, evicted, _ = restart({2: {"started": "false", "ready": False}, 3: {"started": "", "ready": False}}, 120)
    assert (code, evicted) == (0, "234561")


def test_a_restart_does_not_let_an_old_pod_judge_the_start_of_a_new_one() -> None:
    assert restart({n: {"doubts": True} for n in range(1, 7)}, 120)[:2] == (0, "456231")


def test_a_restart_ends_at_the_first_node_that_may_not_stop_or_does_not_return() -> None:
    change: Any
    for change, wanted in ({"waits": 99}, "4"), ({"budget": 99}, "4"), ({"starts": False}, "45"), \
            ({"doubts": True, "outdated": False}, "4"), ({"doubts": True, "waits": 99}, "4"):
        code, evicted, said = restart({5: change}, 0)
        assert (code, evicted) == (1, wanted) and "no further node is restarted" in said
