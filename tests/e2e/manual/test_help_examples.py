"""test_help_examples.py - runs every example of every --help in a shell, against one node on loopback.

PLACES puts the test's own paths, addresses and ids in place of the examples'. WAYS says how each example is tried. An
example fails without being run if it has no way, or if it still names a path or a host that is not the test's.

Further cases compare the options in each subcommand's help with the parser, the man page and shell completion.
"""
import contextlib
import functools
import gzip
import http.server
import os
import re
import runpy
import shutil
import signal
import socket
import subprocess
import threading
import time
from dataclasses import dataclass
from datetime import datetime, timezone
from pathlib import Path

import pytest

from sluice_node import BIN, WORK, Failed, Node, at_end, ev, free_port, varint, wait_until, wire

HOME = Path(WORK) / "examples"


@dataclass
class Way:
    begins: str                      # the longest beginning that fits an example counts
    add: str = ""                    # further options of the example's first command
    before: str = ""                 # commands that make the example's input
    after: str = ""                  # this text follows the example on its line
    codes: tuple[int, ...] = (0,)
    says: str = ""                   # it shows that a refusal has the expected cause
    needs_drops: bool = False        # it ends only when datagrams were dropped


# A word in angle brackets is one of Bench.values.
PLACES = {
    r"^sudo ": "",
    r"\| less\b": "| cat",
    r"/etc/sluice/|/tmp/": "./",
    r"--to /var/lib/sluice": "--to ./before",
    r"/var/lib/sluice|\./sluice-data|/mnt/copy[\w-]*": "./restored",
    r"/mnt/backup": "./backup",
    r"ams1\.example\.org": "127.0.0.1",
    r"s3://ticks/prod": "./bucket",
    r"localhost:(8080|9001)": "<web>",
    r"127\.0\.0\.1:7500": "<ingest>",
    r"node(\d):7401": r"127.0.0.\1:<unused>",
    r"(239\.1\.1\.\d):5000(?=.* --interface lo$)": r"\1:<unused>",
    r"\b(3-1042-7|1-4711-0|1-42-7)\b": "<position>",
    r'"2026-12-21 \d\d:\d\d"': "<moment>",
    r"--time-from \S+": "--time-from <moment>",
    # These only make an example short.
    r"--generate (0|1000000)\b": "--generate 100",
    r"--interval 5000": "--interval 100",
    r"--rate 200000": "--rate 2000",
    r"--seconds 10": "--seconds 1",
    r"--speed 1x": "--speed 1000x",
}
if shutil.which("jq") is None:
    PLACES[r"\| jq .*"] = "| cat"
FOREIGN = re.compile(r"[\s=:'\"](/(?!/|dev/null)|~|\.\./)| >/(?!dev/null)|"  # paths
                     r"://(?!<)|[a-z\d\]]:\d{3,5}\b|--(address|profile) (?!\S*<)")

TO_WEB = "--url ws://<web> --rest-url http://<web>"
SPARE = "--config spare/sluiced.yaml"
THEN_STOP = f" {SPARE}; kill $!; wait $!"
DEV_IS_UP = " & until sluice dev status; do kill -0 $!; sleep 0.1; done"
DEV_STOP = "; kill $!; wait $!"

# The examples run in this order, so one may use the files and settings that an earlier one has left.
WAYS = [
    *(Way("sluice " + words) for words in (
        "help", "cert", "format", "pattern", "flow", "status", "endpoints", "ledger", "get", "why", "book", "refused")),
    Way("echo"),
    Way("sluice deploy prod.yaml"),
    Way("sluice deploy install", before="sluice deploy prod.yaml; cd prod", add="--root ./host",
        codes=(0, 4), says="on a host with the package"),
    Way("sluice doctor", add="--config sluiced.yaml", codes=(0, 1)),  # its findings depend on the machine
    Way("sluice doctor --config", codes=(0, 1)),
    Way("sluice send", add="--address <ingest>"),
    Way("sluice send --generate 1000 --address"),
    Way("sluice send trades.csv --fill", add="--address <ingest>", codes=(4,), says="none of the files' symbols"),
    Way("sluice wait"),
    Way("sluice backup"),
    Way("sluice restore", before="rm -rf before"),
    Way("sluice query"),
    Way("sluice coverage"),
    Way("sluice coverage --symbol", codes=(0, 1)),  # yesterday passes if the market was closed
    Way("sluice coverage --from", codes=(1,), says="not complete"),
    Way("sluice sql", codes=(4,), says="no http.listen"),  # tests/ecosystem/sql_cases.py runs them with DuckDB
    Way("sluice index"),
    Way("sluice log"),
    Way("sluice log prune", codes=(1,), says="nothing to remove"),
    Way("sluice tail", add="--no-follow"),
    Way("sluice tail --group", add="--count 1"),
    Way("sluice replay"),
    Way("sluice replay --from 10:00", add="--same-cluster"),
    Way("sluice subscription skip", codes=(4,), says="no consumer group"),
    Way("sluice subscription"),
    Way("sluice table", before="sluice wait --for table"),
    Way("sluice archive"),
    Way("sluice audit"),
    Way("sluice debug", before="rm -f node1.tar.gz"),
    Way("tar xzOf"),
    Way("sluice top", add="--once --interval 100"),
    Way("sluice top --once"),
    Way("sluice bench", add="--to <ingest> --rate 1000 --seconds 1"),
    Way("sluice bench --rate", add="--to <ingest>"),
    *(Way("sluice cluster " + word) for word in ("status", "members", "pause", "resume", "rejoin", "upgrade")),
    Way("sluice rule"),
    Way("sluice deadletter"),
    Way("sluice xdp"),
    Way("sluice xdp policy discard", before="sluice xdp policy set --shadow bar drop"),
    Way("sluice xdp policy test --hex", codes=(1,), says="drop: source_denied"),
    Way("sluice xdp policy test --event"),  # after the promotion, which allows its sender
    Way("sluice xdp top", add="--count 1"),
    Way("sluice config"),
    Way("sluice schema"),
    Way("sluice gaps"),
    Way("sluice tap", add="--count 1", needs_drops=True),
    Way("sluice tap --dropped type_rate", before="sluice xdp policy set quote rate 1 burst 1", needs_drops=True),
    Way("sluiced", add=SPARE, after=" & sluice wait --ready" + THEN_STOP),
    Way("sluiced &", add=SPARE, after=THEN_STOP),
    Way("sluiced --config", before="cd spare", after=" & cd ..; sluice wait --ready" + THEN_STOP),
    Way("sluice dev --nodes", add="--port 0 --name dev", after=DEV_IS_UP + DEV_STOP),
    Way("sluice dev", before="sluice dev --port 0 --name dev" + DEV_IS_UP, after=DEV_STOP),
    Way("sluice-runner", add="--listen 127.0.0.1:<unused>",
        after=" & until (: </dev/tcp/127.0.0.1/<unused>); do kill -0 $!; sleep 0.1; done"),
    Way("sluice collect --config feeds.yaml --check"),
    # The rest need an exchange, more nodes or an earlier fault. They pass the parser and the checks, and stop there.
    Way("sluice collect binance", add=TO_WEB + " --check"),
    Way("sluice collect okx --probe", add=TO_WEB + " --channels quotes", codes=(1,), says="FAILED"),
    Way("sluice log show", codes=(4,), says="No such file"),
    Way("sluice replay resume", codes=(1,), says="has reached its end"),
    Way("sluice replay pause", codes=(1,), says="is not running"),
    Way("sluice replay cancel"),
    Way("sluice deadletter show", codes=(1,), says="no dead letter"),
    Way("sluice gaps --producer", codes=(2,), says="no tracked producer"),
    Way("sluice gaps forget", codes=(1,), says="no such collector"),
    Way("sluice archive accept-loss", codes=(1,), says="4711"),
    Way("sluice archive take-over", add="--yes"),
    Way("sluice cluster manifest", codes=(2,), says="lost.pem: No such file"),
    *(Way("sluice cluster " + word) for word in ("remove", "orphans", "reconcile")),
    Way("sluice withdraw list"),
    Way("sluice withdraw add", codes=(1, 4), says="record"),
    Way("sluice withdraw add feed", codes=(1,), says="no such events"),
    Way("sluice withdraw settle", codes=(1,), says="no withdrawal 1"),
    Way("sluice withdraw undo", codes=(1,), says="no withdrawal 1"),
    Way("sluice gaps accept", codes=(1,), says="no such open gap"),
    Way("sluice gaps dismiss", codes=(1,), says="no such open or accepted gap"),
    *(Way("sluice cluster " + word, codes=(4,), says="peer.listen") for word in ("init", "add", "replace")),
    Way("sluice cluster transfer", codes=(1,), says="no other voter"),
    Way("sluice cluster ok-to-stop", codes=(4,), says="node 3 is no member"),
    Way("sluice cluster switchover", codes=(4,), says="region 2 has 0 members"),
    Way("sluice cluster failover", codes=(4,), says="no cluster of several nodes"),
]

TRADE = '{"type":"trade","ticker":"AAA","price":10.5}\n'
PATTERN = '{"price": [{"numeric": [">", 100]}]}'
HANDLER = "def handler(event, context):\n    return event\nlambda_handler = handler\n"
FILES = {
    "body.json": TRADE, "bodies.jsonl": TRADE, "event.json": '{"price": 187.5}',
    "p.json": PATTERN, "pattern.json": PATTERN, "large-trades.json": PATTERN,
    "feeds.yaml": "feeds: [{from: kraken, symbols: [BTC/USD], url: 'ws://<web>'}]\n",
    "state-machine.json": '{"StartAt": "A", "States": {"A": {"Type": "Pass", "End": true}}}',
    "mocks.json": '{"StateMachines": {"market": {"TestCases": {"Happy": {}}}}, "MockedResponses": {}}',
    "prices.csv": "time,price,size\n<moment>,187.5,100\n",
    **dict.fromkeys(("trades.csv", "feed.csv", "trades/a.csv.gz"), "time,symbol,price,size\n<moment>,IBM,187.5,100\n"),
    "prod.yaml": "name: prod\nregions:\n  one:\n"
                 + "".join(f"    {n}: {{host: 127.0.0.{n}, zone: z{n}}}\n" for n in (1, 2, 3)),
    "day.csv.gz": "id,type,timestamp,symbol,price,size\na,trade,<moment>,MSFT,187.5,100\n",
    "firm.proto": 'syntax = "proto3"; package firm; message Execution { string account = 1; }',
    "sluiced.log": "",
    "validation/index.py": HANDLER, "storage/lambda_function.py": HANDLER,
}


def output_of(program: str, *words: str) -> str:
    return subprocess.run([os.path.join(BIN, program), *words], capture_output=True, text=True, check=True).stdout


@functools.cache
def helps() -> dict[str, str]:
    reference = runpy.run_path(str(Path(__file__).parents[3] / "deploy/docs/reference.py"))
    return dict(reference["sluice_helps"](Path(BIN) / "sluice"))


def all_examples() -> list[str]:
    """Returns each example once. Subcommands come first, because their examples build on one another."""
    texts = sorted(helps().values(), key=lambda text: "\nSubcommands:\n" in text)
    lines = []
    for text in [output_of("sluiced", "--help"), output_of("sluice-runner", "--help"), *texts]:
        [block] = re.findall(r"^examples?:\n((?:  .*\n)+)", text, re.MULTILINE | re.IGNORECASE)
        lines += [line.strip() for line in re.sub(r"\\\n *", "", block).splitlines()]
    return list(dict.fromkeys(lines))


def plan(example: str) -> tuple[Way, str]:
    """Returns the example's way, and the script that tries it."""
    line = example
    for pattern, own in PLACES.items():
        line = re.sub(pattern, own, line)
    ways = [way for way in WAYS if (line + " ").startswith(way.begins + " ")]
    if not ways or FOREIGN.search(line):
        raise Failed("WAYS and PLACES do not say how to try this example: " + example)
    way = max(ways, key=lambda way: len(way.begins))
    line = re.sub(r"(?= [|&])|$", " " + way.add, line, count=1)
    return way, way.before + "\n" + line + way.after


class Web(http.server.BaseHTTPRequestHandler):
    """Takes the requests of webhooks, and refuses those that are meant for an exchange."""

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(204)
        self.end_headers()


class Bench:
    """A node with the events, files, rule and subscription that the examples name."""

    def __init__(self) -> None:
        web = http.server.ThreadingHTTPServer(("127.0.0.1", free_port()), Web)
        threading.Thread(target=web.serve_forever, daemon=True).start()
        at_end(web.server_close)
        at_end(web.shutdown)
        for folder in ("bucket", "lake", "kept", "out"):
            (HOME / folder).mkdir(parents=True)
        Node("examples/spare", http__listen="127.0.0.1:%d" % free_port())
        self.node = Node("examples", archive__url=HOME / "bucket", table__url=HOME / "lake", table__delay_s_max=1,
                         rules__files_dir=HOME / "out")
        self.node.start()
        self.node.set("time.zone", "America/New_York")
        self.values = {"web": "127.0.0.1:%d" % web.server_port, "ingest": "127.0.0.1:%d" % self.node.port,
                       "unused": str(free_port()), "position": self.store_events()}
        self.values["moment"] = datetime.now(timezone.utc).isoformat()
        for name, text in FILES.items():
            data = self.fill(text).encode()
            (HOME / name).parent.mkdir(exist_ok=True)
            (HOME / name).write_bytes(gzip.compress(data) if name.endswith(".gz") else data)
        with self.node.stream(hello=False) as reader:
            for frame in (wire.ClientFrame(hello=wire.Hello(protocol=1, reads=True)),
                          wire.ClientFrame(subscribe=wire.Subscribe(name="risk", session=1))):
                reader.send(varint(frame.ByteSize()) + frame.SerializeToString())
                assert not reader.next().HasField("error")
        code, said = self.shell("""sluice rule set store --pattern '{"symbol": ["NONE"]}' --target http://<web>/
                                   sluice wait --for signed
                                   sluice audit checkpoint | tee kept/first > monday.checkpoint""")
        assert code == 0, said

    def store_events(self) -> str:
        """Returns the position of the first one."""
        events = [ev.Event(type=ev.TRADE, id=name, symbol="AAPL", trade=ev.Trade(price=187, size=1))
                  for name in (b"order-77", b"T-1", bytes.fromhex("0a1b2c"))]
        book = ev.OrderBook(is_snapshot=True, bids=[ev.Level(price=1, size=1)])
        events += [ev.Event(type=ev.ORDERBOOK, symbol=symbol, orderbook=book) for symbol in ("AAPL", "BTCUSDT")]
        for event in events:
            event.source, event.timestamp_ns = "feed-a", time.time_ns()
        with self.node.stream() as producer:
            receipt = producer.batch([event.SerializeToString() for event in events])
        assert receipt.accepted == len(events)
        return "%d-%d-%d" % (receipt.epoch, receipt.index, receipt.first_slot)

    def fill(self, text: str) -> str:
        return re.sub(r"<(\w+)>", lambda found: self.values[found[1]], text)

    def send_unwanted(self) -> None:
        with socket.socket(type=socket.SOCK_DGRAM) as sender:
            for datagram in [b"no protobuf", ev.Event(type=ev.QUOTE, source="a").SerializeToString()] * 10:
                sender.sendto(datagram, ("127.0.0.1", self.node.port))

    def shell(self, script: str, needs_drops: bool = False) -> tuple[int, str]:
        """Returns the exit code and the output. The script gets none of the user's profiles, proxies or keys."""
        env = {name: value for name, value in os.environ.items() if name.endswith("SAN_OPTIONS")}
        env.update(PATH=BIN + ":" + os.environ["PATH"], HOME=str(HOME), TMPDIR=WORK, SLUICE_SOCKET=self.node.socket)
        with open(HOME / "output", "wb") as output:
            process = subprocess.Popen(["bash", "-eo", "pipefail", "-c", self.fill(script)], cwd=HOME, env=env,
                                       stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True)

        def has_ended() -> bool:
            if needs_drops:
                self.send_unwanted()
            return process.poll() is not None
        try:
            wait_until(has_ended, "the end of " + script)
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
        return process.returncode, (HOME / "output").read_text(errors="replace")


@pytest.mark.parametrize("example", ["sluice new-command", "sluice collect kraken BTC/USD", "sluice backup /srv/b",
                                     "sluice replay --target tcp://feed.invalid",
                                     "sluice status --address feed.invalid"])
def test_an_unknown_example_fails_without_being_run(example: str) -> None:
    with pytest.raises(Failed):
        plan(example)


def test_every_example_works() -> None:
    plans = sorted(map(plan, all_examples()), key=lambda planned: WAYS.index(planned[0]))
    used = [way for way, _ in plans]
    assert [way.begins for way in WAYS if way not in used] == [], "ways without an example"
    bench = Bench()
    failures = []
    for way, script in plans:
        code, said = bench.shell(script, way.needs_drops)
        if code not in way.codes or (code != 0 and way.says not in said):
            failures.append("%s\nexits with %d: %s" % (script, code, said[-400:]))
    if failures:
        pytest.fail("\n".join(failures), pytrace=False)


def listed_options(text: str) -> dict[str, str]:
    """Returns the options that a help text lists, each with the placeholder of its value, or ""."""
    heads = re.findall(r"^ ((?: --[a-z-]+(?: [A-Z]\S*)?)+)", text, re.MULTILINE)
    return dict(re.findall(r"(--[a-z-]+)(?: ([A-Z]\S*))?", "".join(heads)))


def usage_error(*words: str) -> str:
    done = subprocess.run([os.path.join(BIN, "sluice"), *words], capture_output=True, text=True, cwd=WORK,
                          stdin=subprocess.DEVNULL)
    assert done.returncode == 2, (words, done.stderr)
    return done.stderr


def subcommand_helps() -> dict[str, str]:
    found = {name: text for name, text in helps().items() if name.count(" ") >= 2}
    assert {"sluice cluster failover", "sluice xdp policy set", "sluice deploy install"} <= set(found)
    return found


def test_the_help_of_a_subcommand_names_only_options_that_it_takes() -> None:
    values: dict[str, list[str]] = {"": [], "ROLE": ["admin"], "PATTERN": [PATTERN],
                                    "HOST,...": ["localhost"], "MS": ["100"], "NUMBER": ["64"]}
    for name, text in subcommand_helps().items():
        words, options = name.split()[1:], listed_options(text)
        assert text.startswith(name) and name in text.partition("\nExamples:\n")[2]
        assert output_of("sluice", *words, "--help") == text
        assert set(output_of("sluice", "--complete", *words, "--").split()) == set(options), name
        assert set(re.findall(r"--[a-z-]+", re.sub(r"`sluice [^`]*`", "", text))) == set(options), name
        # The number of arguments is checked after the options, so a wrong number stops the command before it runs.
        wrong = [] if name in ("sluice audit verify", "sluice xdp policy set") else ["x"] * 8
        given = [word for option, value in options.items() if option not in ("--help", "--profile", "--node")
                 for word in (option, *values.get(value, ["1"]))]
        assert usage_error(words[0], *given, *words[1:], *wrong) == usage_error(*words, *wrong)


def test_every_option_and_subcommand_is_in_a_help_and_in_the_man_page() -> None:
    for command in {name.split()[1] for name in subcommand_helps()}:
        family = {name: text for name, text in helps().items() if name.split()[1:2] == [command]}
        listed = {option for text in family.values() for option in listed_options(text)}
        # The empty name abbreviates every option, so getopt_long() lists them all as possibilities.
        parsed = set(re.findall(r"'(--[a-z-]+)'", usage_error(command, "--=")))
        assert {"--help"} < parsed <= listed, command
        page = output_of("sluice", "--man", command).replace("\\-", "-")
        assert [word for word in [*listed, *family] if word not in page] == []
