"""test_bursts.py - jobs pause in a burst, the status shows that, and a command that needs them ends the pause.

Most bursts are feigned, and the clock of the pause stands still, so the machine's load does not matter.
"""
import contextlib
import itertools
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess

import pytest
import requests

from archive_rig import LARGE, send, send_large
from job_rig import file_of, held, holdable, reached
from sluice_cluster import Cluster
from sluice_node import BIN, WAIT_S, WORK, Node, expect, expect_equal, free_port, sanitizer, wait_until

PAUSING = {"index", "tree", "latest"}
RECORDS = 20  # more than a segment
FLOOD = 30000  # events, as fast as the sender can
NUMBERS = itertools.count()


def in_burst(node: Node) -> Node:
    file_of(holdable(node), "burst", "feign").touch()
    return node


def paused(node: Node) -> set[str]:
    return {j.name for j in node.jobs() if j.paused}


def await_pause(node: Node, jobs: set[str]) -> None:
    """A job pauses only when it has work, so each look brings an event."""
    def have_paused() -> bool:
        send(node, "first-%d" % next(NUMBERS), 1)
        return paused(node) >= jobs

    wait_until(have_paused, "the jobs pause")


def test_the_status_shows_the_pause_and_a_query_gets_all_events() -> None:
    port = free_port()
    with in_burst(Node("shown", log__segment_bytes="1MiB", log__pack_padded_after_s=86400, audit__sign_interval_s=3600,
                       http__listen="127.0.0.1:%d" % port)) as node:
        await_pause(node, PAUSING)
        send_large(node, "burst", RECORDS)
        status = node.json("status")
        expect_equal({(j["name"], j["state"], int(j["backlogBytes"]) > 1 << 20)
                      for j in status["jobs"] if j.get("paused")},
                     {(name, "waiting", True) for name in PAUSING}, "the paused jobs")
        expect(not any(j.problem for j in node.jobs()), "a pause is no problem")
        expect(re.search(rb"index has paused for .* backlog is [1-9]\d* MiB", node.cli("status").stdout), "the text")
        metrics = requests.get("http://127.0.0.1:%d/metrics" % port, timeout=WAIT_S).text
        expect('sluice_job_paused{name="tree"} 1\n' in metrics, "the metric of the pause")
        expect(re.search(r"\nsluice_jobs_backlog_bytes \d{7}", metrics), "the metric of the backlog")
        node.cli("wait", "--for", "indexed", "--no-hurry", "--timeout", "1", code=1)
        expect_equal(paused(node), PAUSING, "after these looks")
        expect_equal(int(node.cli("query", "--source", "burst", "--count").stdout), RECORDS * LARGE, "events")
        reached(node, "indexed,consumed", hurry=False)


def test_a_scrape_of_a_groups_lags_leaves_the_pause_alone() -> None:
    port = free_port()
    with in_burst(Node("scraped", audit__sign_interval_s=3600, http__listen="127.0.0.1:%d" % port)) as node:
        send(node, "early", 1)
        node.cli("tail", "--group", "risk", "--from", "first", "--count", "1")
        await_pause(node, PAUSING)
        metrics = requests.get("http://127.0.0.1:%d/metrics" % port, timeout=WAIT_S).text
        expect("\nsluice_group_share_lag_events{" in metrics, "the group's lags are there")
        node.cli("wait", "--for", "consumed", "--no-hurry", "--timeout", "1", code=1)
        expect_equal(paused(node), PAUSING, "after the scrape")


@pytest.mark.parametrize("words, code", [
    (("wait", "--for", "consumed", "--timeout", "%d" % WAIT_S), 0),
    (("audit", "prove", "0", "--source", "burst", "--wait-s", "0"), None),
], ids=["wait", "proof"])
def test_a_command_that_needs_the_tree_ends_the_pause(words: tuple[str, ...], code: int | None) -> None:
    with in_burst(Node(words[0], audit__sign_interval_s=3600)) as node:
        await_pause(node, {"tree"})
        send(node, "burst")
        node.cli(*words, code=code)
        reached(node, "consumed", hurry=False)


def test_followers_pause_and_signers_still_get_their_trees() -> None:
    """a wait at one follower moves the leader's tree, and the checkpoint moves the other follower's"""
    cluster = Cluster("bursts", tls=False, audit__sign_interval_s=3600)
    for node in cluster:
        in_burst(node)
    cluster.start()
    cluster.init()
    for node in cluster:
        node.cli("wait", "--ready", "--timeout", "%d" % WAIT_S)
        await_pause(node, {"tree"})
    leader = cluster.leader()
    asked, other = (node for node in cluster if node is not leader)
    index = send(leader, "burst")
    reached(asked, "signed", index)
    reached(other, "signed", index, hurry=False)
    await_pause(other, {"tree"})
    cluster.stop()


def test_a_real_burst_pauses_the_jobs_until_it_ends() -> None:
    """the node measures the rates and the idle time itself; a loop of the lowest priority keeps its only CPU busy"""
    if sanitizer():
        pytest.skip("the rate of a burst needs a build without a sanitizer")
    cpu = max(os.sched_getaffinity(0))
    if not re.search(r"^cpu%d \d+ \d+ \d+ [1-9]" % cpu, pathlib.Path("/proc/stat").read_text(), re.MULTILINE):
        pytest.skip("the kernel does not count the idle time of each CPU")
    if shutil.disk_usage(WORK).free < 5 << 30:  # no job pauses on a disk that is nearly full
        pytest.skip("the disk has less than 5 GiB free")
    pinned = ["taskset", "--cpu-list", str(cpu)]
    node = Node("real", audit__sign_interval_s=3600)
    node.start(wrap=pinned)
    node.set("type.large", "64")
    reached(node, "indexed,consumed", send(node, "calm"), hurry=False)
    expect_equal(paused(node), set(), "the paused jobs before the burst")
    with contextlib.ExitStack() as stack:
        loop = stack.enter_context(subprocess.Popen([*pinned, "nice", "-n", "19", "sh", "-c", "while :; do :; done"]))
        stack.callback(loop.kill)
        # With datagrams, the pause is not limited to the first seconds, which a busy machine could miss.
        feed = stack.enter_context(subprocess.Popen(
            [BIN + "/sluice", "send", "--generate", "0", "--rate", "8000", "--udp", "--batch", "1", "--source", "feed",
             "--address", "127.0.0.1:%d" % node.port, "--quiet"]))
        stack.callback(feed.kill)
        # Large events reach the 8 MiB/s of a burst with little CPU time.
        sender = stack.enter_context(subprocess.Popen(
            [BIN + "/sluice", "send", "--generate", "0", "--rate", "2000", "--size", "16000", "--types", "custom:1",
             "--source", "real", "--address", "127.0.0.1:%d" % node.port, "--quiet", "--json-summary"],
            stdout=subprocess.PIPE))
        stack.callback(sender.kill)
        wait_until(lambda: paused(node), "a job pauses; an unoptimised build may be too slow for a burst")
        sender.send_signal(signal.SIGINT)
        feed.kill()
        accepted = int(json.loads(sender.communicate(timeout=WAIT_S)[0])["accepted"])
        wait_until(lambda: not paused(node), "the pause ends, although the CPU is still busy")
    reached(node, "indexed,consumed", hurry=False)
    expect_equal(int(node.cli("query", "--source", "real", "--count").stdout), accepted, "events")
    node.stop()


def indexed_events(port: int) -> int:
    metrics = requests.get("http://127.0.0.1:%d/metrics" % port, timeout=WAIT_S).text
    return int(re.findall(r"^sluice_index_events_total (\d+)$", metrics, re.MULTILINE)[0])


def count(node: Node) -> int:
    return int(node.cli("query", "--count").stdout)


def flood(node: Node, source: str) -> subprocess.Popen[bytes]:
    return subprocess.Popen([BIN + "/sluice", "send", "--generate", str(FLOOD), "--source", source,
                             "--address", "127.0.0.1:%d" % node.port, "--quiet"])


def test_queried_nodes_index_each_event_of_a_real_burst_once() -> None:
    """a leader and a follower keep up, also while their job `index` hangs; the third node only rests"""
    cluster = Cluster("watched", n=0, tls=False, log__pack_padded_after_s=86400)
    ports = {number: free_port() for number in (1, 2, 3)}
    for number, port in ports.items():
        cluster.settings["http__listen"] = "127.0.0.1:%d" % port
        holdable(cluster.member(number))
    cluster.start()
    cluster.init()
    leader = cluster.leader()
    follower, rested = (node for node in cluster if node is not leader)
    watched = (leader, follower)
    for node in watched:
        reached(node, "indexed")
        expect_equal(count(node), 0, "events before the burst")
    with flood(leader, "queried") as sender:
        wait_until(lambda: [count(node) for node in watched] == [FLOOD, FLOOD], "the queries find all events")
    expect_equal(sender.returncode, 0, "the sender's exit code")
    with held(leader, "index"), held(follower, "index"):
        expect_equal(flood(leader, "unqueried").wait(WAIT_S), 0, "the sender's exit code")
        wait_until(lambda: all(indexed_events(ports[node.number]) >= 2 * FLOOD for node in watched),
                   "no backlog is left for the next query")
    for node in cluster:
        reached(node, "indexed")
    symbol = json.loads(rested.cli("query", "--limit", "1", "--json").stdout)["symbol"]
    for node in watched:
        for words in (("--group-by", "symbol"), ("--symbol", symbol, "--json")):
            answer = node.cli("query", *words).stdout
            expect(answer and answer == rested.cli("query", *words).stdout, "the same answer as a rested node:", *words)
        expect_equal(indexed_events(ports[node.number]), 2 * FLOOD, "events that were read for an index")
        expect(not any(j.problem for j in node.jobs()), "no job has a problem")
    files = [{f.name: f.read_bytes() for f in pathlib.Path(node.home).rglob("*.idx")} for node in cluster]
    expect(len(files[0]) > 4 and files[0] == files[1] == files[2], "all nodes have the same index files")
    cluster.stop()
