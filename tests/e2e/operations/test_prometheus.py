"""test_prometheus.py - a real Prometheus scrapes three nodes under load, with the configuration and rules of
deploy/prometheus/: each rule, and each expression of the dashboard in deploy/grafana/, is right for it and finds the
nodes' figures.
"""
import json
import os
import re
import signal
import socket
import subprocess
import urllib.error
import urllib.request
from urllib.parse import urlencode

import pytest

from sluice_cluster import Cluster
from sluice_node import BIN, ROOT, WAIT_S, WORK, at_end, expect, expect_equal, free_port, trade, wait_until

RULES = os.path.join(ROOT, "deploy/prometheus")
its_port = free_port()
# They have samples only with two regions, XDP, a bucket, functions, feeds or a problem.
MAY_BE_EMPTY = re.compile(r"sluice_(region_unconfirmed|xdp_|archive_|function_|collector_|line_|problem.* > 0)")


@pytest.fixture(scope="module", autouse=True)
def shared():
    global cluster
    cluster = Cluster("scraped")
    for m in cluster:
        m.http = "127.0.0.1:%d" % free_port()
        m.configure({**m.keys, "http.listen": m.http})


def promtool(*args, text=None):
    done = subprocess.run(["promtool", *args], capture_output=True, text=True, input=text, check=False, timeout=WAIT_S)
    expect(done.returncode == 0, "promtool", *args, done.stdout, done.stderr)


def read(path):
    with open(os.path.join(ROOT, path), encoding="utf-8") as f:
        return f.read()


def test_rules():
    """promtool accepts the configuration, and the rules pass their tests"""
    promtool("check", "config", os.path.join(RULES, "prometheus.yml"))
    promtool("test", "rules", os.path.join(RULES, "sluice.test.yml"))


def ask(path, **parameters):
    url = "http://127.0.0.1:%d/api/v1/%s?%s" % (its_port, path, urlencode(parameters))
    try:
        with urllib.request.urlopen(url, timeout=WAIT_S) as answer:
            return json.load(answer)["data"]
    except urllib.error.HTTPError as e:
        if e.code == 503:
            return None  # it is starting
        return expect(False, url, "gave", e.read().decode())
    except OSError:
        return None  # it is not up yet


def values(expression):
    found = ask("query", query=expression)
    return [float(r["value"][1]) for r in found["result"]] if found else []


def end(process):
    process.kill()
    process.wait()


def figures():
    with urllib.request.urlopen("http://%s/metrics" % cluster[1].http, timeout=WAIT_S) as answer:
        return answer.read().decode()


def start_prometheus():
    config = read("deploy/prometheus/prometheus.yml")
    for old, new in (('["localhost:7480"]', json.dumps([m.http for m in cluster])), ("_interval: 15s", "_interval: 1s"),
                     ("sluice.rules.yml", os.path.join(RULES, "sluice.rules.yml"))):
        expect(old in config, "the configuration has", old)
        config = config.replace(old, new)
    path = os.path.join(WORK, "prometheus.yml")
    with open(path, "w", encoding="utf-8") as f:
        f.write(config)
    with open(os.path.join(WORK, "prometheus.log"), "wb") as log:
        started = subprocess.Popen(
            ["prometheus", "--config.file=" + path, "--storage.tsdb.path=" + os.path.join(WORK, "tsdb"),
             "--web.listen-address=127.0.0.1:%d" % its_port], stdout=log, stderr=log, stdin=subprocess.DEVNULL)
    at_end(end, started)


@pytest.mark.prepares
def test_scrape():
    """it scrapes three nodes while events come, and in the end has the number of events in each log"""
    start_prometheus()
    cluster.start()
    cluster.init()
    cluster.healthy()
    promtool("check", "metrics", text=figures())
    producer = subprocess.Popen([os.path.join(BIN, "sluice"), "send", "--generate", "0", "--rate", "2000", "--quiet",
                                 "--address", "127.0.0.1:%d" % cluster[2].port, "--json-summary"],
                                stdout=subprocess.PIPE)
    at_end(end, producer)

    def all_grow():
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as s:  # no event, and one from 1970
            for datagram in (b"\xff", trade("old", b"1", when=1)):
                s.sendto(datagram, ("127.0.0.1", cluster[1].port))
        return len(values("changes(sluice_log_events[5m]) >= 2")) == 3 and \
            all(values("changes(sluice_%s_total[5m]) > 0" % n) for n in ("events_rejected", "datagrams_dropped"))
    wait_until(all_grow, "it sees each log grow, and what is refused")
    producer.send_signal(signal.SIGINT)
    sent = json.loads(producer.communicate(timeout=WAIT_S)[0])
    cluster.together()
    stored = cluster[1].status().events
    expect(stored >= sent["accepted"] > 0, "the log has", stored, "events after", sent)
    wait_until(lambda: values("sluice_log_events") == [cluster[1].status().events] * 3, "it has the events of each log")
    wait_until(lambda: values('sum(sluice_node_role{role="leader"})') == [1], "it sees one leader")


def test_names():
    """the rules and the dashboard name only figures that a node has"""
    known = set()
    for name, kind in re.findall(r"^# TYPE (\w+) (\w+)$", figures(), re.M):
        known |= {name + part for part in (("_bucket", "_sum", "_count") if kind == "histogram" else ("",))}
    for path in ("deploy/grafana/sluice.json", "deploy/prometheus/sluice.rules.yml"):
        used = set(re.findall(r"\bsluice_\w+", read(path)))
        expect(len(used) > 10, path, "names figures")
        expect_equal(sorted(used - known), [], "unknown in " + path)


def test_dashboard():
    """each expression of the dashboard has a value"""
    panels = json.loads(read("deploy/grafana/sluice.json"))["panels"]
    expressions = [(p["title"], t["expr"]) for p in panels for t in p.get("targets", [])]
    expect(len(expressions) > 30, "there are expressions")
    for title, expression in expressions:
        expression = expression.replace("$__rate_interval", "5m").replace("$instance", ".*")
        wait_until(lambda e=expression: values(e) or MAY_BE_EMPTY.search(e), title + " has a value: " + expression)


def test_alerts():
    """the rules are evaluated without errors, and nothing is wrong with a cluster at rest"""
    def evaluated():
        found = [r for g in ask("rules")["groups"] for r in g["rules"]]
        return len(found) > 10 and all(r["health"] == "ok" for r in found)
    wait_until(evaluated, "all rules are evaluated")
    expect_equal([a for a in ask("alerts")["alerts"] if a["state"] == "firing"], [], "alerts")


def test_node_down():
    """an alert begins when a node is gone"""
    cluster[3].kill()
    wait_until(lambda: values('ALERTS{alertname="SluiceNodeDown", instance="%s"}' % cluster[3].http), "an alert")
    wait_until(lambda: values('ALERTS{alertname="SluiceProblem", code="node_down"}'), "the others list it")
