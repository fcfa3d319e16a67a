"""adapter.py - executes the commands of ../README.md with the public API of the Python package."""
import asyncio
import json
import os
import signal
import sys
import threading
import time
from collections.abc import AsyncGenerator, AsyncIterator
from decimal import Decimal
from typing import Any

import sluice

Json = dict[str, Any]
KINDS = {sluice.AccessError: "Auth", sluice.TLSError: "Auth", sluice.UnavailableError: "Unavailable",
         sluice.DataError: "Data", sluice.RefusedError: "Refused", sluice.WindowFullError: "WindowFull",
         sluice.RequestError: "Request", sluice.InUseError: "InUse", sluice.RollbackError: "Rollback",
         sluice.RetentionError: "Retention", sluice.WithdrawalError: "Withdrawal"}
OWN_FIELDS = "id", "ingestion_id", "receive_time_ns", "record_time_ns"


def describe(error: Exception) -> Json:
    response: Json = {"error": next((kind for cls, kind in KINDS.items() if isinstance(error, cls)), "Other"),
                      "message": str(error) or repr(error)}
    if isinstance(error, (sluice.RollbackError, sluice.RetentionError)):
        response["position"] = error.position_with_epoch
    if isinstance(error, sluice.RetentionError) and error.shares:
        response["shares"] = error.shares
    return response


def row_of(event: Json) -> Json | bytes:
    if "hex" in event:
        return bytes.fromhex(event["hex"])
    return event | {"time_ns": int(event.get("time_ns", time.time_ns()))}


def generated(number: int) -> Json:
    return {"id": str(number), "symbol": "AAPL", "time_ns": time.time_ns(), "size": 100,
            "price": Decimal(18700 + number % 100).scaleb(-2)}


def client_of(command: Json) -> sluice.Client:
    options = {key: command[key] for key in ("profile", "ca", "cert", "key", "token_file") if key in command}
    if "deadline_ms" in command:
        options["retry"] = command["deadline_ms"] / 1000
    return sluice.Client(command.get("addresses", []), **options)


def limits_of(command: Json) -> Json:
    limits = {"size": command["batch_events"]} if "batch_events" in command else {}
    if "batch_ms" in command:
        limits["wait"] = command["batch_ms"] / 1000
    return limits


def withdrawals_of(command: Json) -> Json:
    if command.get("withdrawals") == "undo":
        return {"on_withdrawal": lambda given: note(command, {"withdrawn": given.number, "spans": given.spans})}
    return {"ignore_withdrawals": command.get("withdrawals") == "ignore"}


class Member(threading.Thread):
    """A member of a group, which reads with `for` or with `async for`."""

    def __init__(self, command: Json, is_async: bool) -> None:
        super().__init__(daemon=True)
        self.command, self.is_async = command, is_async
        self.last: sluice.Batch | None = None
        self.subscription = client_of(command).subscribe(
            command.get("name"), command.get("pattern"), start="first" if command.get("from_first") else None,
            group=True, on_assign=self.on_assign, on_revoke=self.on_revoke,
            on_missed=lambda error: note(command, describe(error)), **withdrawals_of(command),
            **{key: command[key] for key in ("shares", "stall_s", "member_name") if key in command})

    def on_assign(self, assignment: sluice.Assignment) -> None:
        self.last = None
        note(self.command, {"assign": assignment.generation, "shares": assignment.shares,
                            "granted": [granted._asdict() for granted in assignment.granted]})

    def on_revoke(self, assignment: sluice.Assignment) -> None:
        note(self.command, {"revoke": assignment.generation})
        if self.last and self.command.get("commit") == "revoke":
            self.last.commit()

    def handle(self, batch: sluice.Batch) -> None:
        note(self.command, {"events": [{"share": event.share, "id": event.id} for event in batch]})
        while os.path.exists(self.command["journal"] + ".block"):
            time.sleep(0.02)  # the program's work
        self.last = batch
        if self.command.get("commit", "batch") == "batch":
            batch.commit()

    async def read(self) -> None:
        batches = self.subscription.batches(**limits_of(self.command))
        if self.is_async:
            async for batch in batches:
                self.handle(batch)
        else:
            for batch in batches:
                self.handle(batch)

    def run(self) -> None:
        try:
            asyncio.run(self.read())
        except Exception as e:
            note(self.command, describe(e))


def note(command: Json, line: Json) -> None:
    with open(command["journal"], "a") as journal:
        journal.write(json.dumps(line) + "\n")


class Adapter:
    """Each method op_NAME is a command."""

    def __init__(self) -> None:
        self.client = sluice.Client()
        self.members: dict[str, Member] = {}
        self.producer: sluice.Producer | None = None
        self.reading: AsyncGenerator[sluice.Batch, None] | None = None

    async def op_producer(self, command: Json) -> Json:
        self.durability = command.get("durability")
        try:
            self.client = client_of(command)
        except sluice.RequestError as e:
            return describe(e) | {"error": "Config"}
        return {}

    async def op_send(self, command: Json) -> Json:
        events, callers = command["events"], command.get("callers", 1)
        response: Json = {"accepted": 0, "duplicates": 0, "failed": []}

        async def caller(indexes: range) -> None:
            try:
                result = await self.client.send_async([row_of(events[i]) for i in indexes], check=False,
                                                      durability=self.durability)
            except sluice.Error as e:
                response["failed"] += [describe(e) | {"index": i} for i in indexes]
                return
            response["accepted"] += result.accepted
            response["duplicates"] += result.duplicates
            for row, reason, message in result.refusals:
                kind = "Data" if reason in ("INVALID", "DECODE_BOUNDS") else "Refused"
                response["failed"].append({"error": kind, "index": indexes[row], "reason": reason, "message": message})
        await asyncio.gather(*(caller(range(first, len(events), callers)) for first in range(callers)))
        return response

    async def op_queue(self, command: Json) -> Json:
        self.producer = self.client.producer()
        for event in command["events"]:
            self.producer.put(row_of(event))
        return {}

    async def op_flood(self, command: Json) -> Json:
        async def trades() -> AsyncIterator[Json]:
            while self.is_flooding:
                self.taken += 1
                yield generated(self.taken - 1)
        self.taken: int = 0
        self.is_flooding: bool = True
        self.flood = asyncio.create_task(
            self.client.send_async(trades(), source=command["source"], durability=self.durability))
        return {}

    async def op_taken(self, command: Json) -> Json:
        return {"taken": self.taken}

    async def op_drain(self, command: Json) -> Json:
        self.is_flooding = False
        await self.flood
        return {"taken": self.taken}

    async def op_bench(self, command: Json) -> Json:
        self.client.send(map(generated, range(command["count"])), source=command["source"], durability=self.durability)
        return {}

    async def op_consumer(self, command: Json) -> Json:
        if failure := await self.op_producer(command):
            return failure
        self.subscription = self.client.subscribe(
            command.get("name"), command.get("pattern"), start="first" if command.get("from_first") else None,
            wait_for_name=command.get("wait", False), **withdrawals_of(command),
            **{key: command[key] for key in ("after", "share", "shares") if key in command})
        self.batches = self.subscription.batches(**limits_of(command))
        return {}

    async def op_read(self, command: Json) -> Json:
        self.reading = self.reading or aiter(self.batches)
        try:
            self.batch = await anext(self.reading)
        except sluice.Error:
            self.reading = None
            raise
        return {"position": self.batch.position, "events": [
            {"hex": (event.raw or b"").hex(),
             **{key: str(getattr(event, key)) for key in ("source", "id", "symbol", "time_ns", "price", "size")}}
            for event in self.batch]}

    async def op_inspect(self, command: Json) -> Json:
        await self.op_read(command)
        return {"events": [{key: repr(value) for key, value in vars(event).items() if key not in OWN_FIELDS}
                           for event in self.batch]}

    async def op_commit(self, command: Json) -> Json:
        self.batch.commit()
        return {}

    async def op_work(self, command: Json) -> Json:
        await self.op_consumer(command)
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, self.subscription.close)
        handled = 0
        async for batch in self.batches:
            if handled == 0:
                signal.raise_signal(signal.SIGTERM)
            time.sleep(command["busy_ms"] / 1000)  # the program's work
            handled += len(batch)
            batch.commit()
        return {"handled": handled}

    async def op_join(self, command: Json) -> Json:
        try:
            self.members[command["journal"]] = member = Member(command, is_async=len(self.members) % 2 == 1)
            member.start()
        except sluice.Error as e:
            note(command, describe(e))
        return {}

    async def op_leave(self, command: Json) -> Json:
        member = self.members.pop(command["journal"], None)
        if member:
            member.subscription.close()
            member.join()
        return {}

    async def op_close(self, command: Json) -> Json:
        if self.reading:
            await self.reading.aclose()
        if self.producer:
            self.producer.close()
        self.reading = self.producer = None
        self.client.close()
        return {}


async def main() -> None:
    adapter = Adapter()
    while line := await asyncio.to_thread(sys.stdin.readline):
        command = json.loads(line)
        try:
            response = await getattr(adapter, "op_" + command["op"])(command)
        except Exception as e:
            response = describe(e)
        print(json.dumps(response), flush=True)


if __name__ == "__main__":
    asyncio.run(main())
