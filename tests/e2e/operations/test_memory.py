"""test_memory.py - the memory budget. The key memory.bytes_max sets the limit, so no cgroup is needed."""
import contextlib
import http.client
import re
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from sluice_node import WAIT_S, Node, ev, expect, expect_equal, free_port, trade, wait_until

MIB = 1 << 20


def send(node: Node, events: int, *more: str) -> None:
    node.cli("send", "--generate", str(events), "--address", "127.0.0.1:%d" % node.port, "--quiet", *more)


def downloads(node: Node) -> dict:
    return next(user for user in node.json("status")["memory"]["users"] if user["name"] == "downloads")


def problems(node: Node) -> list[str]:
    return [p["code"] for p in node.json("status")["problems"] if "memory" in p["code"]]


def test_readers_are_refused_while_downloads_stall() -> None:
    """after a restart with a lower limit, stalled downloads hold up only other downloads"""
    node = Node("stalled", http__listen="127.0.0.1:%d" % free_port(), log__segment_bytes="8MiB")
    with node:
        send(node, 50000, "--run", "1", "--types", "trade:1")
        bars = node.cli("query", "--bars", "1m").stdout
    node.configure(dict(node.keys, **{"memory.bytes_max": "170MiB"}))
    with node, contextlib.ExitStack() as stalled, ThreadPoolExecutor(1) as pool:
        def download() -> http.client.HTTPConnection:
            connection = http.client.HTTPConnection(node.keys["http.listen"], timeout=WAIT_S)
            stalled.callback(connection.close)
            connection.request("GET", "/events?format=ndjson&limit=1000000")
            return connection

        memory = node.json("status")["memory"]
        expect_equal((memory["limitBytes"], memory["tight"]), (170 * MIB, True), "the limit")
        expect("dedupe.memory_bytes_max" in [key["key"] for key in memory["lowered"]], memory)
        expect_equal(node.cli("query", "--bars", "1m").stdout, bars, "the bars from a tight node's index")
        expect_equal(problems(node), [], "problems")

        for _ in range(40):
            download()
        wait_until(lambda: sum(map(downloads(node).__getitem__, ("tasks", "waiting", "refusals"))) == 40, "40 readers")
        by_command = pool.submit(node.cli, "query", code=4)
        refusal = download().getresponse()
        expect_equal((refusal.status, refusal.getheader("Sluice-Fault")), (503, "memory"), "the refusal")
        expect(refusal.getheader("Retry-After"), "no Retry-After")
        expect(b"short of memory: try again" in by_command.result().stderr, "the command's message")
        expect_equal(problems(node), ["memory_short"], "problems")
        with urllib.request.urlopen("http://%s/metrics" % node.keys["http.listen"], timeout=WAIT_S) as metrics:
            expect(b"sluice_memory_limit_bytes %d\n" % (170 * MIB) in metrics.read(), "the metric")

        send(node, 30000, "--run", "2")
        node.cli("wait", "--for", "indexed")
        expect_equal(int(node.cli("query", "--count").stdout), 80000, "events")
        stalled.close()
        wait_until(lambda: downloads(node)["reservedBytes"] == 0, "the downloads release their memory")
        expect_equal(node.cli("query", "--limit", "20000", "--json").stdout.count(b"\n"), 20000, "a later download")


def test_a_segment_that_cannot_fit_is_a_problem() -> None:
    with Node("large", memory__bytes_max="170MiB") as node:
        node.cli("wait", "--ready")
        expect_equal(problems(node), ["memory_short"], "problems")
        send(node, 100)
        expect_equal(int(node.cli("query", "--count").stdout), 100, "events")


def doctor(node: Node) -> str:
    return node.cli("doctor", "--config", node.config, code=None).stdout.decode()


def test_doctor_counts_the_symbols_of_all_segments() -> None:
    """Each symbol occurs twice. The first round stays in the open segment, and the second fills several."""
    def event(n: int) -> bytes:
        e = ev.Event.FromString(trade("feed", b"%d" % n, padding=100))
        e.symbol = "S%d" % (n // 2)
        return e.SerializeToString()

    with Node("symbols", log__segment_bytes="1MiB") as node:
        for first, end in ((0, 3000), (3000, 24000)):
            with node.stream() as stream:
                for start in range(first, end, 200):
                    expect_equal(stream.batch([event(n) for n in range(start, start + 200)]).accepted, 200, "accepted")
            node.cli("wait", "--for", "indexed")
            found = wait_until(lambda: re.search(r"about (\d+) symbols", doctor(node)), "the doctor has read all")
            expect(abs(int(found[1]) - end // 2) < 20, found[0])


def test_doctor_counts_archived_packs() -> None:
    node = Node("packs")
    log = Path(node.data, "log")
    log.mkdir(parents=True)
    for index in range(1, 3001):
        (log / f"{index:016x}-{index:016x}-{1:016x}.stub").touch()
    expect("3000 archived packs, which take about 2 MiB more" in doctor(node), doctor(node))
