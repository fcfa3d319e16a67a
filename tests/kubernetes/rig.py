"""rig.py - what guide.py needs around Kubernetes: a shell, a bucket, and numbered events that flow during a step."""
import collections
import contextlib
import ctypes
import glob
import json
import re
import signal
import socket
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from s3_server import S3Server
from sluice_node import BIN, WORK, at_end

CLONE_NEWNET = 0x40000000
WAIT_S = 300
RATE = 100  # events a second, of each sender
OPERATOR = "--profile prod/clients/operator"


def attempt(script: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(["bash", "-ec", script], capture_output=True, text=True, timeout=2 * WAIT_S, check=False)


def run(script: str) -> str:
    done = attempt(script)
    assert done.returncode == 0, f"exit {done.returncode}: {script}\n{done.stdout[-3000:]}{done.stderr}"
    return done.stdout


def until(condition: Callable[[], object], what: str) -> None:
    """Looks twice a second, because each look starts a program."""
    end = time.monotonic() + WAIT_S
    while not condition():
        assert time.monotonic() < end, f"not within {WAIT_S} s: {what}"
        time.sleep(0.5)


def get(what: str) -> Any:
    return json.loads(run(f"kubectl get {what} -o json"))


def processes(program: str) -> Iterator[Path]:
    """The folders in /proc of this program's processes. Only the test's own processes are visible here."""
    for folder in map(Path, glob.glob("/proc/[0-9]*")):
        with contextlib.suppress(OSError):  # the process has ended
            if (folder / "comm").read_text() == program + "\n":
                yield folder


class Bucket(S3Server):
    """Also listens on the loopback interface of each pod, so that no client needs another endpoint."""

    def __init__(self) -> None:
        super().__init__()
        threading.Thread(target=self.follow_pods, daemon=True).start()

    def follow_pods(self) -> None:
        folders = [kubelet / "root/run/netns" for kubelet in processes("kubelet")]
        served: set[Path] = set()
        while True:
            for network in {path for folder in folders for path in folder.glob("cni-*")} - served:
                with contextlib.suppress(OSError):  # the pod's network is not complete yet, or is gone again
                    self.listen_in(network)
                    served.add(network)
            time.sleep(0.03)

    def listen_in(self, network: Path) -> None:
        """Moves the calling thread into that network."""
        with network.open() as handle:
            if ctypes.CDLL(None).setns(handle.fileno(), CLONE_NEWNET) != 0:
                raise OSError("not a namespace")
        listener = socket.create_server(("127.0.0.1", self.server_port))
        threading.Thread(target=self.accept, args=(listener,), daemon=True).start()

    def accept(self, listener: socket.socket) -> None:
        while True:
            self.process_request(*listener.accept())

    def handle_error(self, *_: object) -> None:
        """A pod that stops breaks its connections."""


def stored(options: str = "--from first") -> collections.Counter[str]:
    """How often the log has each id."""
    return collections.Counter(re.findall(r" [a-z-]+/(\w+-\d+) ", run(f"sluice tail --no-follow {options} {OPERATOR}")))


class Sender:
    """Sends events with the ids RUN-0, RUN-1 and so on, until it is stopped."""
    runs = 0

    def __init__(self, options: str, is_udp: bool) -> None:
        Sender.runs += 1
        self.run, self.is_udp, self.began = f"{Sender.runs:x}", is_udp, time.monotonic()
        self.receipts = Path(WORK, f"receipts-{self.run}")
        self.command = f"{BIN}/sluice send --run {Sender.runs} --time-from {time.time_ns()} {options}"
        more = "" if is_udp else f"--batch 10 --retry forever --receipts-file {self.receipts}"
        words = f"{self.command} {more} --generate 0 --rate {RATE} --quiet --json-summary".split()
        self.process = subprocess.Popen(words, stdout=subprocess.PIPE, text=True)
        at_end(self.process.kill)
        self.sent = 0

    def stop(self) -> None:
        self.process.send_signal(signal.SIGINT)
        summary = json.loads(self.process.communicate(timeout=WAIT_S)[0])
        self.sent = summary["next_id"]
        assert self.is_udp or (self.process.returncode, summary["refused"]) == (0, 0), summary

    def numbers(self, ids: collections.Counter[str]) -> list[int]:
        return [int(one.split("-")[1]) for one in ids if one.startswith(self.run + "-")]

    def acknowledged(self) -> set[str]:
        lines = [line.split() for line in self.receipts.read_text().splitlines()]
        return {words[0] for words in lines if words[3] in ("ACCEPTED", "DUPLICATE")}


class Flow:
    """Numbered events by TCP to the profile's nodes and to the region's Service, and by UDP to each node."""

    def __init__(self) -> None:
        self.since = f"--from {time.strftime('%FT%TZ', time.gmtime())}"
        tcp = "--source feed-a --profile prod/clients/feed-a"
        self.tcp = [Sender(tcp, False), Sender(tcp + " --address sluice-region-1.ticks.svc.cluster.local:7400", False)]
        self.udp = [Sender(f"--udp --source floor --address ams{n}-udp.ticks.svc.cluster.local:7400", True)
                    for n in (1, 2, 3)]
        self.await_new_events()

    def await_new_events(self) -> None:
        """Waits until the log has an event of each sender that was made after this call."""
        now = time.monotonic()

        def have_arrived() -> bool:
            assert all(s.process.poll() is None for s in self.tcp + self.udp), "a sender has ended"
            ids = stored(self.since)
            return all(max(s.numbers(ids), default=-1) > (now - s.began) * RATE for s in self.tcp + self.udp)

        until(have_arrived, "the events of all senders arrive")

    def stop(self) -> None:
        self.await_new_events()
        for sender in self.tcp + self.udp:
            sender.stop()
        until(lambda: all(f"{s.run}-{s.sent - 1}" in stored(self.since) for s in self.udp), "the last datagrams")
        until(lambda: "datagrams_" not in attempt(f"sluice cluster status --json {OPERATOR}").stdout, "empty spills")

    def check(self, earlier: set[str]) -> str:
        """Adds the acknowledged ids to `earlier`, all of which must be stored exactly once. Returns the figures."""
        ids, own = stored("--from first --barrier"), set().union(*(s.acknowledged() for s in self.tcp))
        earlier |= own
        assert own and not earlier - set(ids), f"{len(earlier - set(ids))} acknowledged events are missing"
        assert max(ids.values()) == 1, f"stored more than once: {ids.most_common(3)}"
        lost = ", ".join(str(s.sent - len(s.numbers(ids))) for s in self.udp)
        return f"{len(own)} acknowledged events are stored once; datagrams lost: {lost} of {self.udp[0].sent} a node"
