"""feed.py - sends and consumes with any release of the Python package, for ../clients.py.

Each event is built within the measured time. Prices are Decimal in trades, float in quotes, and text in books, which
have ten levels on each side. A release without put() gets a queue in its place.
"""
import asyncio
import json
import queue
import sys
import time
from collections.abc import AsyncIterator, Iterator
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal
from typing import Any

import sluice

Json = dict[str, Any]
WINDOW = 16384
SYMBOLS = ["S%03d" % n for n in range(500)]
PRICES = ["%.2f" % (cents / 100) for cents in range(18000, 19020)]


def trade(n: int) -> Json:
    return {"id": str(n), "symbol": SYMBOLS[n % 500], "time_ns": time.time_ns(), "price": Decimal(PRICES[n % 997]),
            "size": 1 + n % 900, "venue": "XNAS"}


def quote(n: int) -> Json:
    cents = 18000 + n % 997
    return {"id": str(n), "symbol": SYMBOLS[n % 500], "time_ns": time.time_ns(), "bid_price": cents / 100,
            "bid_size": 1 + n % 900, "ask_price": (cents + 2) / 100, "ask_size": 1 + n % 700}


def book(n: int) -> Json:
    levels = list(zip(PRICES[n % 997:n % 997 + 20], range(1 + n % 900, 9000, 37)))
    return {"id": str(n), "symbol": SYMBOLS[n % 500], "time_ns": time.time_ns(), "bids": levels[9::-1],
            "asks": levels[10:], "is_snapshot": True}


def put(client: sluice.Client, events: Iterator[Json], source: str) -> sluice.SendResult:
    if hasattr(client, "producer"):
        with client.producer(source=source) as producer:
            for event in events:
                producer.put(event)
            return producer.flush()
    waiting: queue.Queue[Json | None] = queue.Queue(WINDOW)
    with ThreadPoolExecutor(1) as thread:
        sending = thread.submit(client.send, iter(waiting.get, None), source=source)
        for event in events:
            waiting.put(event)
        waiting.put(None)
        return sending.result()


async def put_async(client: sluice.Client, events: Iterator[Json], source: str) -> sluice.SendResult:
    if hasattr(client, "producer"):
        async with client.producer(source=source) as producer:
            for event in events:
                await producer.put_async(event)
            return await producer.flush_async()

    async def queued() -> AsyncIterator[Json]:
        while event := await waiting.get():
            yield event
    waiting: asyncio.Queue[Json | None] = asyncio.Queue(WINDOW)
    sending = asyncio.create_task(client.send_async(queued(), source=source))
    for event in events:
        await waiting.put(event)
    await waiting.put(None)
    return await sending


def send(client: sluice.Client, command: Json) -> float:
    events = map({"trades": trade, "quotes": quote, "books": book}[command["kind"]], range(command["count"]))
    begun = time.monotonic()
    if command["op"] == "generator":
        result = client.send(events, source=command["name"])
    elif command["op"] == "put":
        result = put(client, events, command["name"])
    else:
        result = asyncio.run(put_async(client, events, command["name"]))
    assert result.accepted == command["count"]
    return result.accepted / (time.monotonic() - begun)


def consume(client: sluice.Client, command: Json) -> float:
    options: Json = {"group": True} if command["op"] == "member" else {}
    batches = iter(client.subscribe(command["name"], start="first", **options).batches())
    next(batches).commit()
    events, begun = 0, time.monotonic()
    while events < command["count"]:
        batch = next(batches)
        events += sum(1 for event in batch if event.price)
        batch.commit()
    return events / (time.monotonic() - begun)


if __name__ == "__main__":
    for given in map(json.loads, sys.stdin):
        with sluice.Client(given["address"]) as opened:
            print(json.dumps({"events_per_s": (send if "kind" in given else consume)(opened, given)}), flush=True)
