#!/usr/bin/python3
"""regions.py - six nodes in two regions with 60 ms between them, and three of them beside it: how many events,
how late a receipt for both regions is, what goes over the line, and how long a switchover lasts. As root.

    bench replicated_events_per_s_6 N events/s       128 bytes an event, batches of 200, receipts for quorum; _sustained
    ratio six_nodes_to_three N                       the same load, in the same run, in pairs
    ratio cluster_thread_tls N                       the processor time of the leader's cluster thread with TLS,
    ratio cluster_thread_two_regions N               and with six nodes, over that with three plain ones
    bench region_latency_us_p50 N us                 at 20,000 events/s, from when a batch was due to its receipt for
                                                     both regions; p99, second_p99 and max as in tests/lib/measure.h
    bench region_latency_p99_over_round_trip N ratio for each of several equal parts of that time
    bench end_to_end_ms_p99.9 N ms                   of the same receipts
    bench standby_receipt_round_trips N ratio        the median receipt of 1,000 single events/s sent to a standby
    bench region_single_events_per_s N events/s      of one client with its default window, and receipts for region
    bench wan_bytes_per_payload_byte N ratio         for one standby: what crosses the line, of market data
    bench switchover_pause_ms N ms                   the longest wait for a receipt
    bench failover_ms N ms                           the active region is killed: from the command to a receipt
    bench rejoin_mb_per_s N MB/s                     what the three nodes of the lost region had missed, each
    bench rejoin_wan_bytes_per_payload_byte N ratio  what crosses the line for that, for one of them
    bench reconcile_events_per_s N events/s          of the whole command, for events that each have their own record
    bench catch_up_HOW_RATE_mb_per_s N MB/s          a region returns, after a `stop` or a `failover`, over a line of
                                                     RATE Mbit/s: events for each of its nodes, with their starts
    ratio catch_up_HOW_RATE_of_line N                how much of the line's capacity was used in that time

Arguments choose among the parts latency, standby, single, rate, three (the ratios to three nodes), line, changes
(switchovers and failovers), reconcile and catch-up. Numbers are the RATEs (default 100 and 1000). SLUICE_BENCH_EVENTS:
those that a lost region misses (a million). A twentieth as many are reconciled.
"""
import glob
import json
import os
import statistics
import subprocess
import sys
import time
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

sys.dont_write_bytecode = True
here = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [os.path.join(here, "..", "netns"), os.path.join(here, "..", "e2e/rigs")]

from cluster_lab import INGEST
from lab import wait_until, why_impossible
from measure import BURST_S, LATENCY_S, PAIRS, put, put_bare_rate, put_rate, rest, tool
from region_lab import DELAY_US, RegionCluster, RegionProducer
from sluice_node import Stream, batch_frame, expect_equal, trade, wire

PARTS = ("latency", "standby", "single", "rate", "three", "line", "changes", "reconcile", "catch-up")
SWITCHOVERS, FAILOVERS = 5, 3
MISSED_EVENTS = int(os.environ.get("SLUICE_BENCH_EVENTS", 1000000))
PACED_BATCH, PACED_PER_S = 100, 200
PADDING = 59  # gives a paced trade about 128 bytes
THREAD_EVENTS = 500000
CATCH_UP_EVENTS, CATCH_UP_RATES = 1000000, (100, 1000)
LOAD = ("--types", "trade:1", "--size", "128", "--batch", "200")
SINGLES = ("--types", "trade:1", "--size", "128", "--batch", "1")
SETTINGS = {"log__segment_bytes": "64MiB", "dedupe__memory_bytes_max": "256MiB", "peer__election_ms": 300}


def done(process: subprocess.Popen[str]) -> Any:
    out, err = process.communicate()
    if process.returncode != 0:
        sys.exit("bench_regions: sluice send: " + out + err)
    return json.loads(out)


def burst(cluster: RegionCluster) -> tuple[int, float]:
    """Returns the events and the seconds of a burst at the leader."""
    leader = cluster.leader()
    followers = [m.host for m in cluster if m.net is leader.net and m is not leader]
    before = leader.status().events
    with leader.net.inside():
        events, seconds = tool("burst", INGEST, leader.host, *followers).split()
    wait_until(lambda: leader.status().events == before + int(events), "the log has each event of the burst")
    return int(events), float(seconds)


def burst_rate(cluster: RegionCluster) -> float:
    events, seconds = burst(cluster)
    rest(cluster)
    return events / seconds


def bursts(six: RegionCluster) -> None:
    print(f"note A burst lasts {BURST_S:g} s, with batches of 200 and 1,000 symbols.")
    rest(six)
    for _ in range(PAIRS):
        put_rate("replicated_events_per_s_6", six, *burst(six))
        put_bare_rate(6)


def at_standby(six: RegionCluster) -> None:
    standby = six.region(3 - six.cluster_active())[0]
    for _ in range(PAIRS):
        r = done(six.send(standby, "--generate", str(int(1000 * BURST_S)), "--rate", "1000", "--in-flight", "2000",
                          *SINGLES))
        put("standby_receipt_round_trips", r["receipt_latency_us"]["p50"] / (2 * DELAY_US), "ratio")


def single_events(six: RegionCluster) -> None:
    for _ in range(PAIRS):
        rest(six)
        sender = six.send(six.leader(), "--generate", "0", *SINGLES, durability="region")
        time.sleep(BURST_S)  # the length of the run
        sender.terminate()
        r = done(sender)
        put("region_single_events_per_s", r["accepted"] / r["seconds"], "events/s")


def cluster_thread_ns(node: Any) -> int:
    """libuv's pool has the same name, but is younger."""
    tasks = [t for t in glob.glob("/proc/%d/task/*" % node.process.pid) if read(t + "/comm") == "sluice-cluster\n"]
    first = min(tasks, key=lambda t: (int(read(t + "/stat").split()[21]), int(os.path.basename(t))))
    return int(read(first + "/schedstat").split()[0])


def read(path: str) -> str:
    try:
        with open(path, encoding="ascii") as f:
            return f.read()
    except FileNotFoundError:  # the thread has ended
        return ""


def thread_cost(cluster: RegionCluster) -> float:
    """The time of the leader's cluster thread for an event, until all nodes have it."""
    leader = cluster.leader()
    before = cluster_thread_ns(leader)
    r = done(cluster.send(leader, "--generate", str(THREAD_EVENTS), "--in-flight", "256", *LOAD))
    cluster.together()
    return (cluster_thread_ns(leader) - before) / r["accepted"]


def threads(six: RegionCluster, three: RegionCluster) -> None:
    secure = begin(RegionCluster("secure", 3, tls=True, **SETTINGS))
    assert secure.pki is not None
    secure.pki.client("producer", "feed")
    found = [[thread_cost(c) for c in (three, secure, six)] for _ in range(PAIRS)]
    secure.stop()
    print("# the cluster thread's ns an event, plain / TLS / two regions: "
          + ", ".join("%.0f / %.0f / %.0f" % tuple(f) for f in found), flush=True)
    for i, name in (1, "tls"), (2, "two_regions"):
        print("ratio cluster_thread_%s %.3f" % (name, statistics.median(f[i] / f[0] for f in found)), flush=True)


def beside_three(six: RegionCluster) -> None:
    three = begin(RegionCluster("three", 3, tls=False, **SETTINGS))
    threads(six, three)
    rest(three)
    rest(six)
    for _ in range(PAIRS):
        print("ratio six_nodes_to_three %.3f" % (burst_rate(six) / burst_rate(three)), flush=True)
    three.stop()


def send_paced(stream: Stream, start: float, batches: int) -> None:
    """Only the ids and the time of one frame are replaced, so that this sender costs little."""
    mark, when = b"#" * 8, time.time_ns()
    frame = batch_frame([trade("paced", mark + b"%03d" % n, n, PADDING, when) for n in range(PACED_BATCH)], 1,
                        wire.REGION)
    for i in range(batches):
        new = frame.replace(mark, b"%08d" % i).replace(when.to_bytes(8, "little"), time.time_ns().to_bytes(8, "little"))
        time.sleep(max(0, start + i / PACED_PER_S - time.monotonic()))
        stream.send(new)


def receipts_us(leader: Any) -> list[float]:
    """The time from when each batch was due to its receipt, without a first second that warms up."""
    batches, us = (1 + LATENCY_S) * PACED_PER_S, []
    with leader.net.inside():
        stream = Stream(INGEST, host=leader.host)
    with ThreadPoolExecutor(1) as pool, stream:
        start = time.monotonic() + 0.1
        sending = pool.submit(send_paced, stream, start, batches)
        for i in range(batches):
            receipt = stream.receipt()
            us.append((time.monotonic() - start - i / PACED_PER_S) * 1e6)
            expect_equal((receipt.accepted, receipt.durability), (PACED_BATCH, wire.REGION), "a receipt")
        sending.result()
    return us[PACED_PER_S:]


def quantile(values: list[float], part: float) -> float:
    return sorted(values)[int(len(values) * part)]


def p99_of_parts(values: list[float], parts: int) -> list[float]:
    size = len(values) // parts
    return [quantile(values[i * size:(i + 1) * size], 0.99) for i in range(parts)]


def latency(cluster: RegionCluster) -> None:
    print(f"note Latencies are of {LATENCY_S} s on rested nodes, with batches of {PACED_BATCH}.")
    rest(cluster)
    us = receipts_us(cluster.leader())
    put("region_latency_us_p50", quantile(us, 0.5), "us")
    put("region_latency_us_p99", quantile(us, 0.99), "us")
    put("region_latency_us_second_p99", statistics.median(p99_of_parts(us, LATENCY_S)), "us")
    put("region_latency_us_max", max(us), "us")
    put("end_to_end_ms_p99.9", quantile(us, 0.999) / 1000, "ms")
    for p99 in p99_of_parts(us, PAIRS):
        put("region_latency_p99_over_round_trip", p99 / (2 * DELAY_US), "ratio")
    rest(cluster)
    print(tool("latency", "region_latency_bare", 3, PACED_PER_S, LATENCY_S), flush=True)


def line(cluster: RegionCluster) -> None:
    """Market data: trades, quotes and books, as they come."""
    before = cluster.wan.stats()
    r = done(cluster.send(cluster.leader(), "--generate", "300000", "--batch", "200", "--in-flight", "256",
                          "--types", "trade:30,quote:60,book:10"))
    cluster.together()
    after = cluster.wan.stats()
    put("wan_bytes_per_payload_byte", (after[0][0] - before[0][0]) / 3 / r["bytes"], "ratio")


def pauses(cluster: RegionCluster) -> None:
    producers = [RegionProducer(cluster, cluster[n], "bench-%d" % n, 1,
                                {wire.NOT_LEADER, wire.OVERLOADED, wire.STOPPING}, 0) for n in (1, 4)]
    for p in producers:
        p.start()
        p.go.set()
    for i in range(SWITCHOVERS):
        before = [len(p.receipts) for p in producers]
        wait_until(lambda b=before: all(len(p.receipts) > n + 100 for p, n in zip(producers, b)), "receipts")
        for p in producers:
            p.longest = 0
        cluster[1].cli("cluster", "switchover", "--to", str(2 - i % 2))
        time.sleep(0.5)  # what came late is seen then
        put("switchover_pause_ms", max(p.longest for p in producers) * 1000, "ms")
        for p in producers:
            if p.error:
                raise p.error
    for p in producers:
        p.end = True
        p.go.set()


def kill(nodes: Iterable[Any]) -> None:
    for m in nodes:
        m.process.kill()
    for m in nodes:
        m.kill()


def launch(nodes: Iterable[Any]) -> None:
    for m in nodes:
        m.launch()
    for m in nodes:
        wait_until(m.answers, "node %d can be asked" % m.number)


def failovers(cluster: RegionCluster) -> None:
    """The rate of the rejoin includes the starts of the lost nodes."""
    for i in range(FAILOVERS):
        active = cluster.cluster_active()
        lost, left = cluster.region(active), cluster.region(3 - active)
        cluster.together()
        kill(lost)
        begun = time.monotonic()
        left[0].cli("cluster", "failover", "--to", str(3 - active), "--yes")
        done(cluster.send(left[i], "--generate", "1", "--source", "failover-%d" % i))
        put("failover_ms", (time.monotonic() - begun) * 1000, "ms")
        r = done(cluster.send(cluster.leader(), "--generate", str(MISSED_EVENTS), "--in-flight", "256",
                              "--source", "missed-%d" % i, *LOAD))
        begun, before = time.monotonic(), cluster.wan.stats()[2 - active][0]
        launch(lost)
        left[0].cli("cluster", "rejoin")
        put("rejoin_mb_per_s", r["bytes"] / 1e6 / (time.monotonic() - begun), "MB/s")
        carried = cluster.wan.stats()[2 - active][0] - before
        put("rejoin_wan_bytes_per_payload_byte", carried / 3 / r["bytes"], "ratio")


def reconcile(cluster: RegionCluster) -> None:
    """With one event in flight, group commit joins nothing, which is the worst case for a reconcile."""
    active, events = cluster.cluster_active(), MISSED_EVENTS // 20
    lost, left = cluster.region(active), cluster.region(3 - active)
    cluster.together()
    kill(left)
    done(cluster.send(cluster.leader(), "--generate", str(events), "--in-flight", "1", "--source", "alone", *SINGLES))
    kill(lost)
    launch(left)
    left[0].cli("cluster", "failover", "--to", str(3 - active), "--yes")
    launch(lost)
    left[0].cli("cluster", "rejoin")
    begun = time.monotonic()
    report = left[0].json("cluster", "reconcile")
    took = time.monotonic() - begun
    expect_equal((report["files"], report["accepted"]), (3, events), "what was reconciled")
    put("reconcile_events_per_s", events / took, "events/s")


def catch_up(cluster: RegionCluster, how: str, mbit_per_s: int) -> None:
    active = cluster.cluster_active()
    away = active if how == "failover" else 3 - active
    left = cluster.region(3 - away)
    cluster.together()
    kill(cluster.region(away))
    if how == "failover":
        left[0].cli("cluster", "failover", "--to", str(3 - away), "--yes")
    r = done(cluster.send(cluster.leader(), "--generate", str(CATCH_UP_EVENTS), "--batch", "200", "--in-flight", "256",
                          "--source", "%s-%d" % (how, mbit_per_s), "--types", "trade:30,quote:60,book:10"))
    cluster.wan.rate(mbit_per_s)
    begun, before = time.monotonic(), cluster.wan.stats()[2 - away][0]
    launch(cluster.region(away))
    if how == "failover":
        left[0].cli("cluster", "rejoin")
    cluster.together()
    took, carried = time.monotonic() - begun, cluster.wan.stats()[2 - away][0] - before
    cluster.wan.rate(0)
    name = "catch_up_%s_%d" % (how, mbit_per_s)
    put(name + "_mb_per_s", r["bytes"] / 1e6 / took, "MB/s")
    print("ratio %s_of_line %.3f" % (name, carried * 8 / took / (mbit_per_s * 1e6)), flush=True)
    print("# %.0f MB of events, %.0f MB on the line, %.1f s" % (r["bytes"] / 1e6, carried / 1e6, took), flush=True)


def catch_ups(cluster: RegionCluster, rates: Iterable[int]) -> None:
    for rate in rates:
        for how in ("stop", "failover"):
            catch_up(cluster, how, rate)


def begin(cluster: RegionCluster) -> RegionCluster:
    for m in cluster:
        m.configure(dict(m.keys, **{"peer.insecure": "true", "ingest.insecure": "true"}))
    cluster.start()
    cluster.init()
    cluster.healthy()
    return cluster


def main() -> None:
    if why := why_impossible():
        print(why)
        sys.exit(77)
    parts = [a for a in sys.argv[1:] if not a.isdigit()] or PARTS
    if not set(parts) <= set(PARTS):
        sys.exit("regions.py: the parts are " + " ".join(PARTS))
    six = begin(RegionCluster("six", tls=False, **SETTINGS))
    for kind in "trade", "quote", "orderbook":  # the parts that measure receipts for both regions ask for them
        six[1].cli("config", "set", "durability." + kind, "quorum")
    if "latency" in parts:
        latency(six)
    if "standby" in parts:
        at_standby(six)
    if "single" in parts:
        single_events(six)
    if "rate" in parts:
        bursts(six)
    if "three" in parts:
        beside_three(six)
    if "line" in parts:
        line(six)
    if "changes" in parts:
        pauses(six)
        failovers(six)
    if "reconcile" in parts:
        reconcile(six)
    if "catch-up" in parts:
        catch_ups(six, [int(a) for a in sys.argv[1:] if a.isdigit()] or CATCH_UP_RATES)
    six.stop()


if __name__ == "__main__":
    main()
