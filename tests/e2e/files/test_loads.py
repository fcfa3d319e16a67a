"""test_loads.py - `sluice send --replace` and plain sends keep the invariants L1 to L5 of docs/design/loads.md."""
import contextlib
import itertools
import json
import os
import pathlib
import random
import select
import socket
import subprocess
from collections import Counter
from typing import Any, Callable, Iterable, Iterator, NamedTuple

import pytest

from sluice_cluster import Cluster
from sluice_node import BIN, FULL, SEED, WAIT_S, WORK, Node, at_end, free_port

sources = (f"s{n}" for n in itertools.count())


class Row(NamedTuple):
    second: int
    symbol: str = "A"
    price: int = 1
    id: str = ""


Input = list[Row] | str | pathlib.Path


def table(rows: list[Row]) -> str:
    has_ids = bool(rows[0].id)
    return "time,symbol,price,size" + ",id" * has_ids + "\n" + "".join(
        f"2024-01-02T14:30:{r.second:02}Z,{r.symbol},{r.price},5" + f",{r.id}" * has_ids + "\n" for r in rows)


def outside(events: list[Row], file: list[Row]) -> list[Row]:
    """Returns the events that the file does not cover."""
    def is_covered(event: Row) -> bool:
        seconds = [r.second for r in file if r.symbol == event.symbol]
        return bool(seconds) and min(seconds) <= event.second <= max(seconds)
    return [event for event in events if not is_covered(event)]


class Source:
    """A new source, and the commands that load and read it."""

    def __init__(self, node: Node) -> None:
        self.node, self.name = node, next(sources)
        self.words = ["--source", self.name, "--keep-both", "--address", f"127.0.0.1:{node.port}"]

    def file(self, rows: Input) -> str:
        if isinstance(rows, pathlib.Path):
            return str(rows)
        path = pathlib.Path(WORK, next(sources) + ".csv")
        path.write_text(rows if isinstance(rows, str) else table(rows))
        return str(path)

    def start(self, rows: Input, *words: str, binaries: str = BIN) -> subprocess.Popen:
        env = {k: v for k, v in os.environ.items() if k != "SLUICE_SOCKET"} | {"XDG_STATE_HOME": WORK}
        process = subprocess.Popen([f"{binaries}/sluice", "send", self.file(rows), "--json-summary", *self.words,
                                    *words], env=env, text=True, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        at_end(process.kill)
        return process

    def send(self, rows: Input, *words: str, code: int | None = 0, binaries: str = BIN) -> dict[str, Any]:
        process = self.start(rows, *words, binaries=binaries)
        out, said = process.communicate(timeout=WAIT_S)
        assert code in (None, process.returncode), (out, said)
        return {**json.loads(out or "{}"), "said": said, "code": process.returncode}

    def shown(self) -> list[Row]:
        lines = self.node.insist("query", "--source", self.name, "--json", "--barrier").stdout.splitlines()
        return [Row(int(e["timestamp"][17:19]), e["symbol"], e["price"], e["id"].split("~")[0] * (e["id"][0] == "x"))
                for e in map(json.loads, lines)]

    def withdrawals(self) -> int:
        return sum(w["source"] == self.name for w in self.node.json("withdraw", "list"))

    def disturbed(self, rows: Input, step: int, *words: str,
                  fault: Callable[[subprocess.Popen], Any] = subprocess.Popen.kill) -> int:
        """Relays a send's connections, and causes the fault in place of the node's response number `step`. Returns the
        exit code."""
        with contextlib.ExitStack() as stack:
            path = os.path.join(WORK, next(sources))
            events = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
            admin = stack.enter_context(socket.create_server(path, family=socket.AF_UNIX))  # type: ignore[arg-type]
            process = self.start(rows, "--address", "127.0.0.1:%d" % events.getsockname()[1], "--batch", "4",
                                 "--in-flight", "1", *words,
                                 *["--socket", path] * ("--replace" in words or "--fill" in self.words))
            peer: dict[Any, Any] = {}
            servers = set()
            while True:
                ready = select.select([process.stdout, events, admin, *peer], [], [], WAIT_S)[0][0]
                if ready is process.stdout:
                    break
                if ready in (events, admin):
                    client = stack.enter_context(ready.accept()[0])
                    server = stack.enter_context(socket.socket(ready.family))
                    server.connect(self.node.socket if ready is admin else ("127.0.0.1", self.node.port))
                    peer |= {client: server, server: client}
                    servers.add(server)
                    continue
                with contextlib.suppress(ConnectionError):
                    data = ready.recv(65536)
                    if data and ready in servers:
                        step -= 1
                        if step == 0:
                            fault(process)
                    if data:
                        peer[ready].sendall(data)
                        continue
                peer[ready].close()
                peer.pop(peer.pop(ready)).close()
        process.communicate(timeout=WAIT_S)
        return process.returncode


@pytest.fixture(scope="module", name="node")
def shared() -> Iterator[Node]:
    with Node("loads") as node:
        yield node


def files(chance: random.Random, has_ids: bool) -> Iterator[list[Row]]:
    """Yields overlapping parts of a data set that grows and is corrected. It has equal times and equal rows."""
    ids = (f"x{n}" * has_ids for n in itertools.count())
    truth: list[Row] = []
    for end in range(8, 60):
        for _ in range(chance.randrange(3) if truth else 16):
            truth.append(Row(chance.randrange(end - 8, end), chance.choice("ABC"), chance.randint(1, 2), next(ids)))
        truth.sort(key=lambda r: r.second)
        for i in chance.sample(range(len(truth)), chance.randrange(4)):
            truth[i] = truth[i]._replace(price=chance.randint(1, 3))
        if len(truth) > 16 and chance.random() < 0.3:
            truth.remove(chance.choice(truth))
        first, symbols = chance.choice([0, chance.randrange(end)]), chance.choice(["ABC", "ABC", "AB", "C"])
        yield [r for r in truth if r.second >= first and r.symbol in symbols] or truth[:]


def check_nothing_doubled(now: list[Row], before: list[Row], file: list[Row]) -> None:
    assert not Counter(now) - (Counter(before) | Counter(file))
    assert outside(now, file) == outside(before, file)  # L2


def replace_and_check(source: Source, file: list[Row], before: list[Row]) -> list[Row]:
    source.send(file, "--replace")
    now = source.shown()
    assert Counter(now) == Counter(outside(before, file) + file)  # L1, L2
    return now


@pytest.mark.parametrize("has_ids", [False, True])
def test_random_loads_and_kills_keep_the_invariants(node: Node, has_ids: bool) -> None:
    chance, source = random.Random(SEED), Source(node)
    now: list[Row] = []
    for file in itertools.islice(files(chance, has_ids), 50 if FULL else 16):
        before, used = now, source.withdrawals()
        stale = Counter(before) - Counter(outside(before, file) + file)
        if chance.random() < 0.4:
            source.disturbed(file, chance.randint(1, 8))
            summary, now = source.send(file, "--overlap", code=None), source.shown()
            check_nothing_doubled(now, before, file)
            assert not Counter(before) - Counter(now) and source.withdrawals() == used  # L4
            assert summary["code"] == bool(Counter(file) - Counter(now)), summary
            assert summary["code"] or summary.get("other_rows", 0) == sum(stale.values()), summary
            continue
        plan = source.send(file, "--replace", "--dry-run")
        assert (plan["stale"], bool(plan["withdrawals"])) == (sum(stale.values()), bool(stale))  # L3
        source.disturbed(file, chance.randint(1, 30), "--replace")
        now = source.shown()
        check_nothing_doubled(now, before, file)
        if chance.random() < 0.8:  # otherwise the next file meets an incomplete replacement
            now = replace_and_check(source, file, before)
            assert source.withdrawals() <= used + plan["withdrawals"]  # L3


def test_a_replacement_can_be_repeated_after_a_kill_at_every_step(node: Node) -> None:
    wrong = [Row(second, symbol, 1 if second == 1 else 9) for second in range(3) for symbol in "ABC"]
    right = [r._replace(price=1) for r in wrong if r.symbol != "C"]
    for step in itertools.count(1):
        source = Source(node)
        source.send(wrong)
        code = source.disturbed(right, step, "--replace")
        replace_and_check(source, right, wrong)
        assert source.withdrawals() == 2
        if code >= 0:
            assert code == 0 and step > 15
            break


def test_a_correction_of_many_symbols_takes_one_withdrawal_and_keeps_the_order_of_ties(node: Node) -> None:
    source, wrong = Source(node), [Row(0, f"S{n}", price) for n in range(300) for price in (1, 9, 3, 4)]
    right = [r._replace(price=2) if r.price == 9 else r for r in wrong]
    source.send(wrong, "--batch", "599")
    assert source.send(right, "--overlap")["other_rows"] == 300
    assert [source.send(right, "--replace")["withdrawals"] for _ in range(2)] == [1, 0]
    assert source.shown() == right
    grown = source.send(right + [Row(1)], "--overlap")
    assert (grown["accepted"], grown["duplicates"]) == (1, 1200) and "warning" not in grown["said"]


def test_a_row_with_its_own_id_can_move_within_the_cover_but_not_into_it(node: Node) -> None:
    source = Source(node)
    for second in 3, 4, 3, 5:
        file = [Row(1, id="x1"), Row(second, id="x2"), Row(9, id="x3")]
        summary = source.send(file, "--replace")
        assert source.shown() == file and summary["accepted"] + summary["duplicates"] == summary["sent"] == 3
    assert "do not cover" in source.send([Row(2, id="x1")], "--replace", code=1)["said"]
    assert source.shown() == file


def test_the_time_between_files_stays_and_leftovers_of_a_wrong_load_get_a_warning(node: Node) -> None:
    source = Source(node)
    source.send([Row(second, price=9) for second in range(3)])
    assert "outside the files' times" in source.send([Row(0)], source.file([Row(2)]), "--replace")["said"]
    assert source.shown() == [Row(0), Row(1, price=9), Row(2)]


@pytest.mark.parametrize("right, warning", [
    ([Row(2), Row(4)], "keep 1 event outside"), ([Row(4), Row(6)], "keep 1 event outside"),
    ([Row(2), Row(4), Row(5)], "keep 1 event outside"), ([Row(2), Row(4, "B"), Row(6, "B")], "keep 2 events outside"),
    ([Row(2, price=9), Row(2), Row(4), Row(6)], "another order"),
    ([Row(2), Row(4, price=9), Row(6)], ""), ([Row(4), Row(6), Row(8)], ""), ([Row(2), Row(4), Row(6), Row(6)], "")])
def test_a_replacement_warns_about_what_it_cannot_correct(node: Node, right: list[Row], warning: str) -> None:
    source = Source(node)
    for file in [Row(0)], [Row(2), Row(4), Row(6)], [Row(10)]:
        source.send(file)
    said = source.send(right, "--replace")["said"]
    assert warning in said and ("warning" in said) == bool(warning), said


def test_bars_that_return_to_earlier_values_stop_a_load(node: Node) -> None:
    source = Source(node)
    bars = "date,symbol,open,high,low,close,volume\n2024-01-02,A,1,1,1,1,{}\n2024-01-03,A,1,1,1,1,7\n".format
    assert [source.send(bars(volume), code=None)["code"] for volume in (1, 2, 2, 1)] == [0, 0, 0, 4]
    source.send(bars(1), "--replace")
    assert "warning" not in source.send(bars(1))["said"]


def test_trades_of_a_stream_conceal_no_other_rows(node: Node) -> None:
    def daily(*sizes: int) -> str:
        return "".join(f"{n},2.0,{size}.0,{2 * size}.0,{1704205800000 + n},True,True\n"
                       for n, size in enumerate(sizes, 1) if size)

    source, words = Source(node), ["--format", "binance-trades", "--symbol", "AB"]
    source.words = source.words[2:]
    source.send("".join(json.dumps({"e": "trade", "E": 1704205800009, "s": "AB", "t": n, "p": "2.0", "q": "1.0",
                                    "T": 1704205800000 + n, "m": True, "M": True}) + "\n" for n in (2, 3)),
                "--format", "binance-stream")
    assert [source.send(daily(1, 1, 1, size), *words).get("other_rows") for size in (1, 1, 5)] == [None, None, 1]
    assert "warning" not in source.send(daily(1, 1, 1, 5), *words, "--replace")["said"]
    assert "and 1 more" in source.send(daily(1, 0, 1, 5), *words, "--replace")["said"]


def test_a_refused_replacement_changes_nothing(node: Node) -> None:
    source, right = Source(node), table([Row(0)])
    source.send([Row(0, price=9)])
    with Node("other") as other:
        for text, words, code, reason in [
                (right + "2024-01-02T14:30:01Z,A,x,5\n", ["--skip-bad"], 4, "line 3"),
                (right, ["-"], 2, "regular files"),
                (right, ["--count", "1"], 2, "whole files"),
                (right, ["--socket", other.socket], 2, "another cluster"),
                (right.replace("size", "size,venue").replace(",5", ",5,XNAS"), [], 1, "venue"),
                (table([Row(0, id="x"), Row(1, id="x")]), [], 4, "id of an earlier row"),
                (table([Row(0, id="x" * 64)]), [], 4, "longer than 64")]:
            assert reason in source.send(text, "--replace", *words, code=code)["said"]
    assert source.shown() == [Row(0, price=9)]


def test_revised_bars_and_other_lengths_get_no_warning(node: Node) -> None:
    source, bars = Source(node), "date,symbol,open,high,low,close,volume\n2024-01-02,A,1,1,1,1,{}\n".format
    for volume, length in (1, "1d"), (2, "1d"), (3, "1h"):
        assert "warning" not in source.send(bars(volume), "--bar-length", length)["said"]
    assert "bar length" in source.send(bars(2), "--replace", code=1)["said"]


def test_a_profile_gives_the_admins_access_and_a_producer_only_compares() -> None:
    address = f"127.0.0.1:{free_port()}"
    cluster = Cluster("rights", ingest__tcp__tls="true")
    cluster[1].configure({**cluster[1].keys, "admin.listen": address})
    cluster.start()
    cluster.init()
    cluster.healthy()
    source, right = Source(cluster[1]), [Row(0), Row(1), Row(2)]
    nodes = [{"id": 1, "name": "n1", "admin": address, "ingest": source.words[-1]}]
    source.words = source.words[:2]
    assert cluster.pki
    admin, producer = ("--profile=" + source.file(json.dumps({**cluster.pki.client(role, "ann"), "nodes": nodes}))
                       for role in ("admin", "producer"))
    source.send([Row(0, price=9), Row(1), Row(2, price=9)], admin)
    assert "needs an admin" in source.send(right, producer, "--replace", code=1)["said"]
    source.send(right, admin, "--replace")
    assert source.send([Row(1)], producer)["duplicates"] == 1 and source.shown() == right
    cluster.stop()


@pytest.mark.full
def test_failovers_and_simultaneous_senders_keep_the_invariants() -> None:
    chance, cluster = random.Random(SEED), Cluster("failovers", tls=False)
    cluster.start()
    cluster.init()
    source = Source(cluster[1])
    now: list[Row] = []
    for file in itertools.islice(files(chance, SEED % 2 == 0), 10):
        cluster.healthy()
        leader = cluster.leader()
        source.node = chance.choice([m for m in cluster if m is not leader])
        source.words[-1] = ",".join(f"127.0.0.1:{m.port}" for m in cluster)
        rivals = [source.start(file, "--batch", "2", word) for word in ("--overlap", "--replace", "--replace")]
        source.disturbed(file, chance.randint(1, 20), "--replace", fault=lambda _: leader.kill())
        for rival in rivals:
            said = rival.communicate(timeout=WAIT_S)
            assert rival.returncode in (0, 1, 3), said
        if not leader.runs():
            leader.start()
        cluster.healthy()
        assert outside(source.shown(), file) == outside(now, file)
        now = replace_and_check(source, file, now)
    cluster.stop()


def test_only_events_within_a_span_are_other_rows_and_not_those_of_its_minute(node: Node) -> None:
    source = Source(node)
    file = [Row(second, symbol) for second in (10, 20, 30) for symbol in "AB"]
    assert [source.send(file).get("other_rows") for _ in range(2)] == [None, None]
    source.send([Row(9, price=2)])
    source.send([Row(31, price=3)])
    assert source.send(file).get("other_rows") is None
    source.send([Row(15, "B", price=4)])
    assert source.send(file)["other_rows"] == 1


def amendments(*rows: tuple[float, str, str, str]) -> str:
    """Takes the second, id, `cancels` and `corrects` of each row. It repeats its trade's price, with another size."""
    return "time,symbol,price,size,id,cancels,corrects\n" + "".join(
        f"2024-01-02T14:30:{second:04.1f}Z,A,{cancels or corrects},7,{name},{cancels},{corrects}\n"
        for second, name, cancels, corrects in rows)


def standing(source: Source) -> dict[int, int]:
    lines = source.node.insist("query", "--source", source.name, "--json", "--barrier").stdout.splitlines()
    return {e["price"]: e["size"] for e in map(json.loads, lines)}


def day(trades: Iterable[int], *cancels: tuple[int, int]) -> str:
    """Trade N has the second and price N. A cancel is a second and a trade. Cancels are listed first."""
    return "time,symbol,price,size,trade_id,cancels\n" + "".join(
        [f"2024-01-02T14:30:{second:02}Z,A,,,,{n}\n" for second, n in cancels]
        + [f"2024-01-02T14:30:{n:02}Z,A,{n},5,{n},\n" for n in trades])


@pytest.mark.parametrize("delay", [0, 0.5, 1])
@pytest.mark.parametrize("first", [(), ("--replace",)])
def test_cancels_and_corrections_alone_replace_no_trade(node: Node, delay: float, first: tuple[str, ...]) -> None:
    source = Source(node)
    source.send(day(range(1, 10), (4, 4)))
    rows = [(1 + delay, "a", "1", ""), (5 + delay, "b", "", "5"), (8 + delay, "c", "8", "")]
    for words in first, (), ("--replace",):
        assert "warning" not in source.send(amendments(*rows), *words)["said"]
        assert (standing(source), source.withdrawals()) == ({2: 5, 3: 5, 5: 7, 6: 5, 7: 5, 9: 5}, 0)
    rows[0], rows[2] = (1 + delay, "a", "", "1"), (8 + delay, "c", "7", "")
    assert source.send(amendments(*rows), "--replace")["stale"] == 2
    assert standing(source) == {1: 7, 2: 5, 3: 5, 5: 7, 6: 5, 8: 5, 9: 5}


def test_a_file_of_cancels_does_not_widen_the_cover_of_another_file(node: Node) -> None:
    source = Source(node)
    source.send(day(range(1, 10)))
    assert source.send(day([1, 2, 4]), source.file(day([], (2, 2), (8, 8))), "--replace")["stale"] == 1
    assert list(standing(source)) == [1, 4, 5, 6, 7, 9]


def test_a_file_with_trades_covers_the_times_of_its_cancels(node: Node) -> None:
    source = Source(node)
    source.send(day(range(1, 10), (20, 2), (30, 3)))
    assert source.send(day(range(1, 9), (30, 3)))["other_rows"] == 2
    source.send(day(range(1, 9), (30, 3)), "--replace")
    assert list(standing(source)) == [1, 2, 4, 5, 6, 7, 8]


def test_other_cancels_of_the_same_time_stay_and_are_never_hidden_with_a_stale_one(node: Node) -> None:
    source = Source(node)
    source.send(day(range(1, 5)))
    source.send(amendments((9, "a", "1", ""), (9, "b", "2", "")))
    assert "2 more cancels" in source.send(amendments((9, "c", "3", "")), "--replace")["said"]
    done = source.send(amendments((9, "a", "4", "")), "--replace", code=None)
    assert (done["code"], "cannot be hidden without another event" in done["said"]) == (1, True), done
    assert list(standing(source)) == [4]
