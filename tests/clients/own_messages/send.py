"""send.py ADDRESS WAY - the Python program of test_own_messages.py."""
import asyncio
import sys
import time
from typing import Any

import sluice
from firm_pb2 import Execution

client, way = sluice.Client(sys.argv[1]), sys.argv[2]
producer = client.producer(source="oms", check=False)
now = time.time_ns()


async def send(event: dict[str, Any]) -> sluice.SendResult:
    if way == "send":
        return client.send(event, source="oms", check=False)
    if way == "send_async":
        return await client.send_async([event], source="oms", check=False)
    if way == "put":
        producer.put(event)
    else:
        await producer.put_async(event)
    return await producer.flush_async()


async def show(kind: str, ident: str, body: object) -> None:
    result = await send({"type": kind, "id": ident, "symbol": "AAPL", "time": now, "body": body})
    print(*result.refusals[0][1:] if result.refused else ["DUPLICATE" if result.duplicates else "ACCEPTED"], flush=True)


async def main() -> None:
    await show("news", "first", b"")
    input()
    tags = [(key, "v") for key in "abcdefgh"]
    await show("execution", "good", Execution(account="ACC1", qty=2**53 + 1, tags=dict(tags)))
    await show("execution", "good", Execution(account="ACC1", qty=2**53 + 1, tags=dict(reversed(tags))))
    await show("execution", "bad", b"\x0a\x01\xff")
    await show("nothing", "unknown", b"")
    await show("execution", "empty", Execution())
    await producer.close_async()

asyncio.run(main())
