"""shipped.py - three pods of `sluice deploy`, with Prometheus, a bucket over HTTPS, a producer and a reader.

shipped.sh builds the image, and runs this file in its own network and mount namespaces.
"""
import json
import os
import socket
import ssl
import subprocess
import urllib.parse
import urllib.request
from pathlib import Path

import yaml

import parquet_reader
from pod import Pod, run
from s3_server import BUCKET, KEY, REGION, SECRET, S3Server
from sluice_cluster import ELECTION_MS
from sluice_node import BIN, WORK, at_end, expect_equal, wait_until

HOSTS = {f"n{n}.trial.test": f"127.0.0.1{n}" for n in (1, 2, 3)}
PROMETHEUS = "127.0.0.1:9090"
TRUSTED_CAS = "/etc/ssl/certs/ca-certificates.crt"
CONFIG = "--config=/etc/sluice/sluiced.yaml"
BUCKET_URL = f"s3://{BUCKET}/trial"
EVENTS, SCRAPES = 5000, 30


class HttpsBucket(S3Server):
    """Its self-signed certificate is bucket.crt."""

    def __init__(self) -> None:
        run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj",
            "/CN=bucket", "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", "bucket.key", "-out", "bucket.crt")
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.tls.load_cert_chain("bucket.crt", "bucket.key")
        super().__init__()
        self.endpoint = f"https://127.0.0.1:{self.server_port}"

    def get_request(self) -> tuple[socket.socket, object]:
        connection, address = super().get_request()
        return self.tls.wrap_socket(connection, server_side=True, do_handshake_on_connect=False), address


def get(url: str) -> bytes:
    """Sends a request with the files of the reader `analyst`."""
    token = Path("trial/clients/analyst/token").read_text().strip()
    request = urllib.request.Request(url, headers={"Authorization": "Bearer " + token})
    tls = ssl.create_default_context(cafile="trial/clients/analyst/ca.crt")
    with urllib.request.urlopen(request, context=tls, timeout=60) as response:
        return response.read()


def responds(url: str) -> bool:
    try:
        get(url)
    except OSError:
        return False
    return True


def deploy(bucket: HttpsBucket) -> list[Pod]:
    Path("credentials").write_text(f"[default]\naws_access_key_id = {KEY}\naws_secret_access_key = {SECRET}\n")
    nodes = {n: {"host": host, "zone": f"z{n}", "listen": HOSTS[host]} for n, host in enumerate(HOSTS, 1)}
    Path("trial.yaml").write_text(yaml.safe_dump({
        "name": "trial", "regions": {"east": nodes}, "files": ["credentials"], "readers": ["analyst"],
        "config": {"peer": {"election_ms": ELECTION_MS}},  # so that a busy machine keeps its leader
        "bucket": {"url": BUCKET_URL, "endpoint": bucket.endpoint, "region": REGION,
                   "credentials": {"file": "/etc/sluice/files/credentials"}}}))
    run(BIN + "/sluice", "deploy", "trial.yaml")
    manifest = list(yaml.safe_load_all(Path("trial/kubernetes/east.yaml").read_text()))
    return [Pod(o, manifest) for o in manifest if o["kind"] == "StatefulSet"]


def start(pods: list[Pod], bucket: HttpsBucket) -> None:
    # The bucket's certificate joins the image's public CAs, so the nodes verify it as they would Amazon's.
    public = run("podman", "run", "--rm", "--pull=never", "--network=none", "--entrypoint=cat",
                 pods[0].container["image"], TRUSTED_CAS)
    assert "Amazon Root CA 1" in str(ssl.create_default_context(cadata=public).get_ca_certs())
    Path("trusted.crt").write_text(public + Path("bucket.crt").read_text())
    # This file replaces the names of the Services, for the pods and for their clients.
    Path("hosts").write_text("127.0.0.1 localhost\n" + "".join(f"{ip} {host}\n" for host, ip in HOSTS.items()))
    run("mount", "--bind", "hosts", "/etc/hosts")
    for pod in pods:
        pod.start(f"--volume={WORK}/trusted.crt:{TRUSTED_CAS}:ro", "--env=AWS_ENDPOINT_URL=" + bucket.endpoint)
    for pod, host in zip(pods, HOSTS, strict=True):
        wait_until(lambda: responds(pod.readiness_url(host)), pod.name + " is ready")
    assert "ro" in pods[0].execute("findmnt", "--noheadings", "--output=VFS-OPTIONS", "/").split(",")
    # With a machine id in the image, a copied volume in another pod would pass for the original.
    pods[0].execute("test", "!", "-s", "/etc/machine-id")
    print("ok   three pods with a read-only root pass their readiness probes")


def start_prometheus() -> None:
    """Uses the generated configuration, with a shorter interval."""
    path = Path("trial/clients/prometheus/prometheus.yml")
    config = yaml.safe_load(path.read_text())
    config["global"]["scrape_interval"] = "500ms"
    path.write_text(yaml.safe_dump(config))
    process = subprocess.Popen(["prometheus", f"--config.file={path}", "--storage.tsdb.path=metrics",
                                "--web.listen-address=" + PROMETHEUS, "--log.level=error"])
    at_end(process.wait)
    at_end(process.kill)
    wait_until(lambda: responds(f"http://{PROMETHEUS}/-/ready"), "Prometheus is ready")


def check_events(pod: Pod, bucket: HttpsBucket) -> None:
    run(BIN + "/sluice", "send", "--profile=trial/clients/operator", "--generate", EVENTS)
    pod.execute("sluice", "wait", "--for", "archived")
    assert bucket.newest("trial/packs/"), list(bucket.newest())
    print("ok   events reach the bucket over HTTPS")
    for host in HOSTS:
        ids = parquet_reader.read(get(f"https://{host}:7480/events?format=parquet&barrier=true")).columns["id"]
        expect_equal((len(ids), len(set(ids))), (EVENTS, EVENTS), "rows and distinct ids from " + host)
    print("ok   a reader downloads all events as Parquet from each pod")


def check_restore(pod: Pod) -> None:
    assert json.loads(pod.execute("sluice", "archive", "drill", CONFIG, "--json"))["restorable"]
    pod.execute("sluice", "restore", CONFIG, "--from", BUCKET_URL, "--to", "/var/lib/sluice/restored", "--verify")
    print("ok   the drill and a restore pass in a pod")


def check_scrapes() -> None:
    for query in f'sum_over_time(up{{job="sluice"}}[1h]) >= {SCRAPES}', "sluice_io_engine_info":
        url = f"http://{PROMETHEUS}/api/v1/query?query={urllib.parse.quote(query)}"
        wait_until(lambda: len(json.loads(get(url))["data"]["result"]) == len(HOSTS), "each pod has " + query, 300)
    print(f"ok   Prometheus has scraped each pod {SCRAPES} times")


def check_stop(pods: list[Pod]) -> None:
    run("podman", "stop", "--all")
    for pod in pods:
        state = json.loads(run("podman", "inspect", pod.name))[0]["State"]
        expect_equal((state["ExitCode"], state["OOMKilled"]), (0, False), "exit code and OOM kill of " + pod.name)
        assert "started" in pod.log()
    print("ok   the pods stay within their memory, write their logs, and stop cleanly")


def main() -> None:
    os.chdir(WORK)
    os.umask(0o022)
    os.environ["no_proxy"] = "*"
    bucket = HttpsBucket()
    pods = deploy(bucket)
    try:
        start(pods, bucket)
        start_prometheus()
        check_events(pods[0], bucket)
        check_restore(pods[0])
        check_scrapes()
        check_stop(pods)
    except Exception:
        for pod in pods:
            print(f"--- the last lines of {pod.name}:", *pod.log().splitlines()[-12:], sep="\n")
        raise


if __name__ == "__main__":
    main()
