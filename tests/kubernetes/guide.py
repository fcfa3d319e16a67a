"""guide.py [STEP...] - runs the commands of docs/operate/kubernetes.md, and disrupts the cluster while events flow.

run.sh starts Kubernetes, and runs this file inside its namespaces. Each step continues the one before. With arguments,
only those steps run, and all but `upgrade_from_0_9` need `start`. The loss of datagrams is reported, and not judged.
"""
import base64
import contextlib
import fcntl
import json
import os
import re
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import yaml

import releases
from pages import blocks, section
from rig import OPERATOR, Bucket, Flow, attempt, get, processes, run, stored, until
from s3_server import KEY, REGION, SECRET
from sluice_node import BIN, ROOT, WORK

GUIDE, REFERENCE = "docs/operate/kubernetes.md", "docs/reference/kubernetes.md"
SERVICE = "sluice-region-1.ticks.svc.cluster.local"
MORE_KEYS: dict = {
    "labels": {"team": "007"}, "annotations": {"example.org/note": 'a": #$(b) {c} é'},
    "tolerations": [{"key": "ticks", "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 60}],
    "storage": {"size": "20Gi", "class": "local"}, "imagePullSecrets": ["registry"], "user": 12345, "group": 23456,
    "nodeSelector": {"kubernetes.io/os": "linux"}, "priorityClassName": "ticks"}
bucket = Bucket()
acknowledged: set[str] = set()


def commands(title: str, page: str = GUIDE) -> list[str]:
    return blocks(section(page, title), "sh")


def guide_file() -> dict:
    """The guide's prod.yaml, with the test's bucket, and with UDP for the test's own addresses."""
    file = yaml.safe_load(blocks(section(GUIDE, "Start the cluster"), "yaml")[0])
    file["bucket"] |= {"region": REGION, "endpoint": bucket.endpoint, "delay_s_max": 2}
    file["producers"] |= {network: {"sources": ["floor"]} for network in ("10.77.0.2/32", "10.79.0.2/32")}
    file["config"] = {"ingest": {"insecure": True}, "peer": {"election_ms": 1000}}  # a busy machine keeps its leader
    return file


def save(file: dict) -> None:
    Path("prod.yaml").write_text(yaml.safe_dump(file, sort_keys=False))


def new_desk(name: str) -> None:
    os.mkdir(Path(WORK, name))
    os.chdir(Path(WORK, name))
    Path("aws-credentials").write_text(f"[default]\naws_access_key_id = {KEY}\naws_secret_access_key = {SECRET}\n")
    acknowledged.clear()
    bucket.objects.clear()


def pods() -> dict[int, dict]:
    return {int(pod["metadata"]["labels"]["node"]): pod for pod in get("pods -l app=sluice")["items"]}


def uids(kind: str) -> set[str]:
    return {one["metadata"]["uid"] for one in get(kind + " -l app=sluice")["items"]}


def restarts() -> dict[int, int]:
    return {node: pod["status"]["containerStatuses"][0]["restartCount"] for node, pod in pods().items()}


def await_budget(healthy: int) -> None:
    until(lambda: get("pdb sluice-region-1")["status"]["currentHealthy"] == healthy, f"{healthy} healthy pods")


def eviction(node: int) -> str:
    """Asks whether the pod could be evicted, and returns the refusal or nothing."""
    pod = f"sluice-node-{node}-0"
    return attempt(f"""echo '{{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {{"name": "{pod}"}}}}' |
        kubectl create -f - --raw '/api/v1/namespaces/ticks/pods/{pod}/eviction?dryRun=All'""").stderr


def expect_closed_budget() -> None:
    await_budget(2)
    assert "disruption budget" in eviction(1)


def await_health() -> None:
    await_budget(3)
    until(lambda: attempt(f"sluice cluster ok-to-stop 1 {OPERATOR}").returncode == 0, "all nodes have caught up")


@contextlib.contextmanager
def events_flow() -> Iterator[None]:
    flow = Flow()
    yield
    await_health()
    flow.stop()
    print("     " + flow.check(acknowledged))


def upgrade_from_0_9() -> None:
    """a cluster from the manifests and the image of 0.9 keeps its volumes and its quorum"""
    new_desk("earlier")
    file = guide_file()
    del file["kubernetes"]
    save(file | {"image": file["image"].replace("0.10", "0.9")})
    run(f"PATH={releases.build(releases.COMMITS['0.9'], 'sluice')}:$PATH\n" +
        commands("Start the cluster")[0])
    assert " 0.9." in run("kubectl exec sluice-node-1-0 -- sluiced --version")
    volumes, old_pods = uids("pvc"), uids("pods")
    save(file | {"kubernetes": {key: MORE_KEYS[key] for key in ("labels", "annotations", "tolerations")}})
    upgrade, finish = commands("Upgrade or restart")
    *apply, restart = upgrade.splitlines()
    run("\n".join(apply))
    assert uids("pods") == old_pods
    with events_flow(), quorum_is_kept():
        run(restart)
        run(finish)
    assert uids("pvc") == volumes and not uids("pods") & old_pods
    assert '"done"' in run(f"sluice cluster upgrade --json {OPERATOR}")
    run("kubectl delete namespace ticks")


@contextlib.contextmanager
def quorum_is_kept() -> Iterator[None]:
    """Follows all changes of the pods. At most one node may be without a running pod that nobody is deleting."""
    fields = "{.metadata.labels.node} {.status.phase} {.metadata.deletionTimestamp}{'\\n'}"
    with subprocess.Popen(["kubectl", "get", "pods", "-l", "app=sluice", "--watch", "-o", "jsonpath=" + fields],
                          stdout=subprocess.PIPE, text=True) as watch:
        assert watch.stdout and all(watch.stdout.readline().split()[1:] == ["Running"] for _ in range(3))
        try:
            yield
        finally:
            watch.terminate()
        down: set[str] = set()
        most = 0
        for node, *state in map(str.split, watch.stdout):
            down = down - {node} if state == ["Running"] else down | {node}
            most = max(most, len(down))
    assert most == 1, f"{most} nodes were down at once"


def start() -> None:
    """the guide's cluster runs under the policy `restricted`, with the keys of its file, once its image is corrected"""
    new_desk("guide")
    file = guide_file()
    file["kubernetes"] |= MORE_KEYS
    save(file | {"image": "localhost/mistyped:0"})  # a kubelet asks only its own loopback interface for it
    create, check = commands("Start the cluster")[0].split("kubectl wait")
    assert GUIDE in run("kubectl create priorityclass ticks --value 1000\n" + create)
    until(lambda: len(re.findall("ErrImage|ImagePull", run("kubectl get pods"))) == 3, "no pod gets its image")
    save(file)
    run(commands("Upgrade or restart")[0] + "kubectl wait" + check)
    assert run("kubectl exec sluice-node-1-0 -- stat -c %u:%g /var/lib/sluice/admin.sock") == "12345:23456\n"
    assert "restricted" in attempt("kubectl run root --image=" + file["image"]).stderr
    pod = pods()[1]
    assert pod["metadata"]["labels"]["team"] == "007" and MORE_KEYS["tolerations"][0] in pod["spec"]["tolerations"]
    assert pod["metadata"]["annotations"] == MORE_KEYS["annotations"]
    assert get("pvc data-sluice-node-1-0")["spec"]["resources"]["requests"]["storage"] == "20Gi"
    assert str(2 << 30) in run("kubectl exec sluice-node-1-0 -- sluice status --json")  # the node sees its memory limit
    await_health()
    assert eviction(1) == ""


def clients() -> None:
    """a producer and a consumer group run as pods, and a Secret with the default mode gets advice that works"""
    [consumers] = blocks(section(GUIDE, "Run clients"), "yaml")
    Path("prices.yaml").write_text(consumers)
    shutil.copy(Path(ROOT, "deploy/examples/kubernetes/producer.yaml"), ".")
    Path("careless.yaml").write_text(re.sub(r"(name|app): prices", r"\1: careless", consumers)
                                     .replace(", defaultMode: 0440", "").replace("replicas: 2", "replicas: 1"))
    run(commands("Run clients")[0] + "kubectl apply -f careless.yaml")
    for pod in run("kubectl get pods -l app=prices -o name").split():
        until(lambda: " generate/" in run("kubectl logs --tail 1 " + pod), pod + " gets events")
    first = min(one for one in stored("--from first --source generate") if one.endswith("-0"))
    until(lambda: f"/{first} " in run("kubectl logs --tail -1 -l app=prices"), "the group gets the first event")
    until(lambda: "defaultMode: 0440" in attempt("kubectl logs -l app=careless").stdout, "the advice")
    run("kubectl delete -f careless.yaml -f producer.yaml")


def https(address: str, name: str, path: str, secret: dict[str, str]) -> str:
    with socket.create_connection((address, 7480), 60) as plain, \
            ssl.create_default_context(cadata=secret["ca.crt"]).wrap_socket(plain, server_hostname=name) as tls:
        tls.sendall(f"GET {path} HTTP/1.1\r\nHost: {name}\r\nAuthorization: Bearer {secret['token'].strip()}\r\n"
                    "Connection: close\r\n\r\n".encode())
        return tls.makefile().read()


def addresses() -> None:
    """the region's Service and the PodMonitor pass the name check, and only `Local` keeps a sender's address"""
    run("kubectl apply --server-side -f prod/kubernetes/clients/prometheus.yaml")
    secret = {key: base64.b64decode(text).decode()
              for key, text in get("secret sluice-client-prometheus")["data"].items()}
    for name in SERVICE, "sluice-region-1.ticks.svc", "sluice-region-1":
        assert '{"ready":true}' in https(SERVICE, name, "/health/ready", secret)
    monitor = yaml.safe_load(Path("prod/kubernetes/monitor/amsterdam.yaml").read_text())
    for endpoint in monitor["spec"]["podMetricsEndpoints"]:
        pod = pods()[int(endpoint["relabelings"][0]["regex"])]
        port = {"name": endpoint["port"], "containerPort": 7480, "protocol": "TCP"}
        assert port in pod["spec"]["containers"][0]["ports"]
        metrics = https(pod["status"]["podIP"], endpoint["tlsConfig"]["serverName"], "/metrics", secret)
        assert "sluice_io_engine_info" in metrics

    def send_from_outside(run_number: int) -> None:
        port = get("service ams1-udp")["spec"]["ports"][0]["nodePort"]
        attempt(f"sluice send --udp --generate 1 --run {run_number} --source floor --address 10.76.0.11:{port}")

    def denied() -> int:
        return json.loads(run(f"sluice ledger --json --node 1 {OPERATOR}"))["datagrams"]["drops"]["source_denied"]

    def is_denied() -> bool:
        send_from_outside(0xf000)
        return denied() > 0

    def is_stored() -> bool:
        send_from_outside(0xf001)
        return "f001-0" in stored("--from first --source floor")

    [expose] = commands("Access from outside", REFERENCE)
    assert denied() == 0
    run(expose.replace("Local", "Cluster"))
    until(is_denied, "the machine's address replaces the sender's")
    run(expose)
    until(is_stored, "the sender keeps its address")
    assert "f000-0" not in stored("--from first --source floor")


def leaked_token() -> None:
    """a token that was replaced loses its access, and the reference's command hastens that"""
    secret = {name: Path("prod/clients/prometheus", name).read_text() for name in ("ca.crt", "token")}
    addresses = [pod["status"]["podIP"] for pod in pods().values()]

    def statuses() -> set[str]:
        """A node closes the connection of a request that is under way when its token is removed."""
        return {https(address, SERVICE, "/metrics", secret)[len("HTTP/1.1 "):][:3] for address in addresses}

    assert statuses() == {"200"}
    Path("prod/clients/prometheus/token").unlink()
    run("sluice deploy prod.yaml; kubectl apply --server-side -f prod/kubernetes")
    began = time.monotonic()
    run(commands("Changes of clients", REFERENCE)[0])
    until(lambda: statuses() == {"401"}, "all nodes refuse the token")
    print(f"     the token was refused after {time.monotonic() - began:.0f} s")


def new_file() -> None:
    """restart.sh brings a file and a memory limit without which the new configuration would not start"""
    file = yaml.safe_load(Path("prod.yaml").read_text())
    point = base64.urlsafe_b64encode(b"\x58" + b"\x66" * 31).decode().rstrip("=")  # the base point of Ed25519
    Path("issuer.json").write_text(json.dumps({"keys": [{"kty": "OKP", "crv": "Ed25519", "kid": "1", "x": point}]}))
    file["files"].append("issuer.json")
    file["config"] |= {"auth": {"jwt": {"issuer": "a", "audiences": ["b"], "keys": "/etc/sluice/files/issuer.json"}},
                       "dedupe": {"memory_bytes_max": "2GiB"}}
    file["kubernetes"]["resources"]["limits"] = {"memory": "4Gi"}
    save(file)
    *apply, restart = commands("Upgrade or restart")[0].splitlines()
    old_pods = uids("pods")
    run("\n".join(apply) + "\n" + commands("Changes of clients", REFERENCE)[0])
    until(lambda: attempt(f"sluice cluster status {OPERATOR}").stdout.count("would not start") == 3, "old pods doubt")
    with events_flow(), quorum_is_kept():
        run(restart)
    assert not uids("pods") & old_pods


def drain() -> None:
    """a drain takes one node, and then neither a second drain nor restart.sh takes another"""
    take, give_back = commands("Drain a machine")[0].splitlines()
    with events_flow(), quorum_is_kept():
        run(take)
        expect_closed_budget()
        second = attempt(take.replace("node2", "node1") + " --pod-selector app=sluice --timeout 2s")
        assert "disruption budget" in second.stderr
        refused = attempt("WAIT_S=1 sh prod/kubernetes/restart.sh")
        assert refused.returncode == 1 and "node 2 has not become ready" in refused.stderr, refused
        run(give_back + " node1")


def hang() -> None:
    """a hung node closes the budget, and the liveness probe restarts it"""
    node = [int(p.name) for p in processes("sluiced") if b"HOSTNAME=sluice-node-3-0\0" in (p / "environ").read_bytes()]
    with events_flow():
        for pid in node:
            os.kill(pid, signal.SIGSTOP)
        began = time.monotonic()
        # If node 3 was the leader, the election can close the budget for a moment before that.
        run("kubectl wait pod/sluice-node-3-0 --for condition=Ready=false --timeout 5m")
        run("kubectl wait pod/sluice-node-1-0 pod/sluice-node-2-0 --for condition=Ready --timeout 5m")
        expect_closed_budget()
        print(f"     the budget closed after {time.monotonic() - began:.0f} s")
        assert eviction(3) == ""  # the hung pod itself holds up no drain
        until(lambda: "failed liveness probe" in run("kubectl events --for pod/sluice-node-3-0"), "the kubelet acts")
        for pid in node:  # which saves the minute until the kubelet's SIGKILL
            os.kill(pid, signal.SIGCONT)
        until(lambda: restarts() == {1: 0, 2: 0, 3: 1}, "node 3 is restarted")


def delete_all_pods() -> None:
    """all pods are deleted at once"""
    with events_flow():
        run("kubectl delete pods -l app=sluice")
        until(lambda: len(pods()) == 3, "new pods")


def probes(node: int, kind: str, result: str) -> int:
    """How many probes of the node's present pod had that result."""
    uid = pods()[node]["metadata"]["uid"]
    metrics = run(f"kubectl get --raw /api/v1/nodes/node{node}/proxy/metrics/probes")
    return sum(map(int, re.findall(rf'pod_uid="{uid}",probe_type="{kind}",result="{result}"}} (\d+)', metrics)))


def remove_pod(node: int) -> None:
    run(f"kubectl scale statefulset sluice-node-{node} --replicas 0")
    until(lambda: node not in pods(), f"node {node} has no pod")


def slow_start() -> None:
    """an absent pod closes the budget; no probe kills a node that reads its log, or one that waits for a leader"""
    remove_pod(3)
    expect_closed_budget()
    remove_pod(2)
    # A lease blocks a node that opens its log, as a long log would. The kernel ends a lease after 45 s.
    signal.signal(signal.SIGIO, signal.SIG_IGN)
    with contextlib.ExitStack() as leases:
        for node in 2, 3:
            volume = get("pv " + get(f"pvc data-sluice-node-{node}-0")["spec"]["volumeName"])["spec"]["local"]["path"]
            for segment in Path(volume, "log").glob("*.seg"):
                fcntl.fcntl(leases.enter_context(segment.open()), fcntl.F_SETLEASE, fcntl.F_WRLCK)
        run("kubectl scale statefulset sluice-node-2 sluice-node-3 --replicas 1")
        until(lambda: [pod["status"]["phase"] for pod in pods().values()] == 3 * ["Running"], "new pods")
        liveness, passed = pods()[2]["spec"]["containers"][0]["livenessProbe"], probes(1, "Liveness", "successful")
        fatal = time.monotonic() + liveness["failureThreshold"] * liveness["periodSeconds"] + liveness["timeoutSeconds"]
        until(lambda: time.monotonic() > fatal, "the time by which a hung node is killed")
        assert probes(2, "Startup", "failed") > 0 and probes(2, "Startup", "successful") == 0
        assert probes(1, "Liveness", "successful") >= passed + liveness["failureThreshold"]
        assert "no_leader" in attempt("kubectl exec sluice-node-1-0 -- sluice status --json").stdout
    await_health()
    assert restarts() == {1: 0, 2: 0, 3: 0}


def replace() -> None:
    """node 7 replaces node 3 at the same address for UDP, and keeps the budget closed until it has the log"""
    file = yaml.safe_load(Path("prod.yaml").read_text())
    file["regions"]["amsterdam"][7] = file["regions"]["amsterdam"].pop(3)
    *prepare, join = commands("Replace a node")[0].splitlines()
    with events_flow():
        save(file)
        run("\n".join(prepare))
        expect_closed_budget()
        run(join)


def restore() -> None:
    """a failed Job starts no node; then the bucket and the producers' repeats restore every acknowledged event"""
    flow, volumes = Flow(), uids("pvc")
    run(f"sluice wait --for archived {OPERATOR}")
    load, restart = commands("Restore")
    job = Path("prod/kubernetes/restore/amsterdam.yaml")
    right = job.read_text()
    job.write_text(right.replace("s3://ticks/prod", "s3://ticks/typo"))
    run(load)
    assert attempt(restart.replace("20s", "1s")).returncode == 1 and not uids("pods")
    job.write_text(right)
    run("kubectl delete job/sluice-restore --cascade=foreground\n" + load[load.index("kubectl apply"):] + restart)
    await_health()
    flow.stop()
    ids = set(stored())
    assert not uids("pvc") & volumes and acknowledged <= ids
    print(f"     {sum(len(s.acknowledged() - ids) for s in flow.tcp)} acknowledged events were not in the bucket yet")
    for sender in flow.tcp:
        run(f"{sender.command} --generate {sender.sent}")
    print("     " + flow.check(acknowledged))


def fail_over() -> None:
    """a second region joins, and takes over when the first is lost"""
    file = yaml.safe_load(Path("prod.yaml").read_text())
    file["regions"] |= yaml.safe_load(blocks(section(REFERENCE, "Two regions"), "yaml")[0])
    save(file)
    run(commands("Two regions", REFERENCE)[0])
    run(f"sluice send --generate 100 --run {0xf002} --source probe --durability region {OPERATOR}")
    run("kubectl delete statefulset -l app.kubernetes.io/name=sluice --cascade=foreground")
    run(commands("Fail over")[0])
    run(f"sluice send --generate 100 --run {0xf003} --source feed-a --profile prod/clients/feed-a")
    ids = stored("--from first --barrier")
    assert acknowledged | {f"f00{r}-{n}" for r in (2, 3) for n in range(100)} <= set(ids) and max(ids.values()) == 1


def main() -> None:
    os.environ["PATH"] = BIN + ":" + os.environ["PATH"]
    assert run("ip route show default") == ""
    steps = [upgrade_from_0_9, start, clients, addresses, leaked_token, new_file, drain, hang, delete_all_pods,
             slow_start, replace, restore, fail_over]
    for step in [{step.__name__: step for step in steps}[name] for name in sys.argv[1:]] or steps:
        began = time.monotonic()
        try:
            step()
        except Exception:
            print(attempt("kubectl get pods -A -o wide; kubectl events | tail; "
                          "kubectl logs --prefix -l app.kubernetes.io/name=sluice; "
                          f"sluice cluster status {OPERATOR}").stdout, f"FAIL {step.__name__}", sep="\n")
            raise
        print(f"ok   {step.__name__}, {time.monotonic() - began:.0f} s: {step.__doc__}")


if __name__ == "__main__":
    main()
