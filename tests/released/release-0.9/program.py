"""program.py - a program as a user of 62b39b40 may have written it, with the Python package alone. It is frozen."""
import asyncio
import sys
import time
from decimal import Decimal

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

client = sluice.Client(sys.argv[1], timeout=15, retry=60, progress=False)
source, now = sys.argv[2] + "-table", time.time_ns()
rows = [{"id": "a", "ts": now, "price": 187.5, "qty": 100, "desk": "x"},
        {"id": "b", "ts": now, "price": Decimal("187.51"), "qty": 5, "desk": "y"},
        {"id": "c", "ts": now, "price": float("nan"), "qty": 5, "desk": "z"}]
for events in rows, iter(rows):
    result = client.send(events, source=source, symbol="AAPL", type="trade", rename={"ts": "time", "qty": "size"},
                         other_columns="keep", durability="quorum", check=False)
    print(result.accepted, result.duplicates, result.refused, [(r.row, r.reason) for r in result.refusals])
try:
    client.send({"source": source, "id": "a", "time": now, "symbol": "AAPL", "price": 1, "size": 1})
except sluice.RefusedError as error:
    print(isinstance(error, sluice.Error), error.result.refusals[0].reason)
for event in client.subscribe(name="program", where={"source": [source]}, start="first", end="now"):
    print(event.symbol, event.price, event.size, event.time_ns == now, event.attributes)

source = sys.argv[2] + "-resumed"
where, once = {"source": [source]}, dict(row(1), source=source)
client.send(once)
first = client.subscribe(where=where, start="first", end="now")
print([int(event.price or 0) for event in first], first.epoch)
client.send(dict(once, price=2), generation=2)
rest = client.subscribe(where=where, after=first.position, after_epoch=first.epoch, end="now")
print([int(event.price or 0) for event in rest], rest.epoch)

print(asyncio.run(client.send_async([row(3)], source=source)).accepted)
for batch in client.subscribe("batches", where, start="first", end="now").batches(size=2, wait=60):
    print([int(event.price or 0) for event in batch if event.raw])
    batch.commit()
print(len(list(client.subscribe("ignores", where, start="first", end="now", ignore_withdrawals=True))))

source = sys.argv[2] + "-own"
own = {"id": "a", "time": now, "symbol": "A", "body": b"\x08\x07"}
print(client.send(own, type="imbalance", source=source).accepted)
for event in client.subscribe(where={"source": [source]}, start="first", end="now", on_withdrawal=print):
    print(event.type, event.body)
try:
    client.send([row(1), dict(row(2), price=float("nan"))], source=source)
except sluice.RefusedError as error:
    print(error.result.accepted, [(r.row, r.reason) for r in error.result.refusals])
