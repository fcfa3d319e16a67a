"""adapter.py - executes the commands of ../README.md with the public API of the Python package."""
import asyncio
import json
import signal
import sys
import time
from collections.abc import AsyncGenerator, AsyncIterator
from decimal import Decimal
from typing import Any

import sluice

Json = dict[str, Any]
KINDS = {sluice.AccessError: "Auth", sluice.TLSError: "Auth", sluice.UnavailableError: "Unavailable",
         sluice.DataError: "Data", sluice.RefusedError: "Refused", sluice.WindowFullError: "WindowFull",
         sluice.RequestError: "Request", sluice.InUseError: "InUse", sluice.RollbackError: "Rollback",
         sluice.RetentionError: "Retention"}


def describe(error: Exception) -> Json:
    response = {"error": next((kind for cls, kind in KINDS.items() if isinstance(error, cls)), "Other"),
                "message": str(error) or repr(error)}
    if isinstance(error, (sluice.RollbackError, sluice.RetentionError)):
        response["position"] = error.position_with_epoch
    return response


def row_of(event: Json) -> Json | bytes:
    if "hex" in event:
        return bytes.fromhex(event["hex"])
    return event | {"time_ns": int(event.get("time_ns", time.time_ns()))}


def generated(number: int) -> Json:
    return {"id": str(number), "symbol": "AAPL", "time_ns": time.time_ns(), "size": 100,
            "price": Decimal(18700 + number % 100).scaleb(-2)}


class Adapter:
    """Each method op_NAME is a command."""

    def __init__(self) -> None:
        self.client = sluice.Client()
        self.reading: AsyncGenerator[sluice.Batch, None] | None = None

    async def op_producer(self, command: Json) -> Json:
        options = {key: command[key] for key in ("profile", "ca", "cert", "key", "token_file") if key in command}
        if "deadline_ms" in command:
            options["retry"] = command["deadline_ms"] / 1000
        self.durability = command.get("durability", "quorum")
        try:
            self.client = sluice.Client(command.get("addresses", []), **options)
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
            wait_for_name=command.get("wait", False),
            **{key: command[key] for key in ("after", "share", "shares") if key in command})
        limits = {"size": command["batch_events"]} if "batch_events" in command else {}
        if "batch_ms" in command:
            limits["wait"] = command["batch_ms"] / 1000
        self.batches = self.subscription.batches(**limits)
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

    async def op_close(self, command: Json) -> Json:
        if self.reading:
            await self.reading.aclose()
        self.reading = None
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
