"""program.py - a program as a user of d550e6d1 may have written it, with the Python package alone. It is frozen."""
import asyncio
import sys
import time

import sluice


def row(n: int) -> dict[str, object]:
    return {"id": str(n), "time": time.time_ns(), "symbol": "A", "price": n, "size": 1}


async def put_third(client: sluice.Client) -> None:
    async with client.producer(source=sys.argv[2]) as later:
        await later.put_async(row(3))
        print((await later.flush_async()).accepted)


def on_assign(assignment: sluice.Assignment) -> None:
    print(assignment.shares, [(granted.share, granted.after, granted.rollback) for granted in assignment.granted])


with sluice.Client(sys.argv[1]) as client:
    with client.producer(source=sys.argv[2], window=100) as producer:
        print(producer.put(row(1)), producer.put(row(2), timeout=60), producer.flush(timeout=60).accepted)
    asyncio.run(put_third(client))
    member = client.subscribe("group", {"source": [sys.argv[2]]}, group=True, shares=2, start="first", stall_s=60,
                              member_name="first",
                              on_assign=on_assign, on_revoke=lambda assignment: None, on_missed=print)
    for batch in member.batches(size=3, wait=60):
        print([int(event.price or 0) for event in batch], batch.generation != "")
        batch.commit()
        break
    member.close()
