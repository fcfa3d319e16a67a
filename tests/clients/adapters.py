"""adapters.py - builds and starts the clients' adapters, and exchanges the JSON lines of README.md with them."""
import collections
import json
import os
import subprocess
import threading
from concurrent.futures import Future, ThreadPoolExecutor, wait
from decimal import Decimal
from pathlib import Path
from typing import Any

import yaml

from sluice_node import ROOT, WAIT_S, Failed, ev, expect, read_proc

LANGUAGES = os.environ.get("SLUICE_CLIENTS", "c,python,typescript,java").split(",")
PACKAGES = os.path.join(ROOT, "build", "clients")
RETRY_FOREVER = 2**32 - 1  # of libsluice

Json = dict[str, Any]


def serialize(event: Json) -> bytes:
    if "hex" in event:
        return bytes.fromhex(event["hex"])
    trade = {}
    for name in "price", "size":
        whole, _, decimals = event[name].partition(".")
        trade.update({name: int(whole + decimals), name + "_scale": len(decimals)})
    return ev.Event(type=ev.TRADE, source=event["source"], id=event.get("id", "").encode(), symbol=event["symbol"],
                    timestamp_ns=int(event["time_ns"]), trade=trade).SerializeToString()


def parse(raw: bytes) -> Json:
    e = ev.Event.FromString(raw)
    return {"source": e.source, "id": e.id.decode(errors="replace"), "symbol": e.symbol, "time_ns": str(e.timestamp_ns),
            "price": str(Decimal(e.trade.price).scaleb(-e.trade.price_scale)),
            "size": str(Decimal(e.trade.size).scaleb(-e.trade.size_scale)), "hex": raw.hex()}


class ClientError(Failed):
    """An error that a client has reported. The text begins with its kind."""

    def __init__(self, response: Json) -> None:
        super().__init__("%s: %s" % (response["error"], response))
        self.response = response


class Adapter:
    """One process of an adapter."""

    def __init__(self, command: list[str]) -> None:
        self.log: collections.deque[str] = collections.deque(maxlen=12)
        self.process: Any = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                             stderr=subprocess.PIPE, encoding="utf-8", errors="replace")
        threading.Thread(target=self.log.extend, args=[self.process.stderr], daemon=True).start()
        self.thread = ThreadPoolExecutor(1)
        self.pending: Future[Json] | None = None  # the last request
        self.op = ""  # the command that the process has got last

    def exchange(self, command: Json) -> Json:
        self.op = command["op"]
        print(json.dumps(command, default=str), file=self.process.stdin, flush=True)
        line = self.process.stdout.readline()
        expect(line, "the adapter has exited during", self.op)
        response = json.loads(line)
        if "error" in response:
            raise ClientError(response)
        return response

    def request(self, op: str, **fields: Any) -> None:
        """Queues a command without waiting. It is not sent if an earlier pending command fails."""
        def after(previous: Future[Json] | None) -> Json:
            if previous:
                previous.result()
            return self.exchange({"op": op, **fields})
        self.pending = self.thread.submit(after, self.pending)

    def response(self) -> Json:
        """Waits for all pending commands. Returns the last response, or raises the first error."""
        last, self.pending = self.pending, None
        assert last
        expect(wait([last], WAIT_S).done, "no response in time to", self.op)
        return last.result()

    def call(self, op: str, **fields: Any) -> Json:
        self.request(op, **fields)
        return self.response()

    def resident_bytes(self) -> int:
        return int(read_proc("%d/statm" % self.process.pid).split()[1]) * os.sysconf("SC_PAGE_SIZE")

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()
        self.thread.shutdown()


class LibsluiceAdapter(Adapter):
    """Does what libsluice leaves to its caller: reads the profile, and serializes and parses the events."""

    def exchange(self, command: Json) -> Json:
        fields = dict(command)
        if "profile" in fields:
            directory = Path(fields.pop("profile"))
            profile = yaml.safe_load((directory / "profile.yaml").read_text())
            fields = {"addresses": [node["ingest"] for node in profile["nodes"]],
                      "deadline_ms": RETRY_FOREVER if profile.get("retry") == "forever" else 0,
                      **{key: directory / profile[key] for key in ("ca", "cert", "key")}, **fields}
        if "addresses" in fields:
            fields["addresses"] = ",".join(fields["addresses"])
        if "events" in fields:
            fields["events"] = [{"hex": serialize(event).hex()} for event in fields["events"]]
        response = super().exchange(fields)
        if "events" in response:
            response["events"] = [parse(serialize(event)) for event in response["events"]]
        return response


class Pool:
    """The processes of one language's adapter. Cases reuse them, because starting a JVM takes a second of CPU time."""

    def __init__(self, language: str, directory: Path) -> None:
        script = os.path.join(ROOT, "tests", "clients", language, "adapter.sh")
        subprocess.run([script, "build", PACKAGES, directory], check=True)
        self.language, self.command = language, [script, "run", PACKAGES, str(directory)]
        self.example = [script, "example", PACKAGES, str(directory)]
        self.idle: list[Adapter] = []

    def get(self) -> Adapter:
        return self.idle.pop() if self.idle else (LibsluiceAdapter if self.language == "c" else Adapter)(self.command)

    def put(self, adapter: Adapter) -> None:
        adapter.log.clear()
        self.idle.append(adapter)

    def close(self) -> None:
        while self.idle:
            self.idle.pop().kill()
