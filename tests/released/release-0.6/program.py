"""program.py - a program as a user of 93e77925 may have written it, with the Python package alone. It is frozen."""
import asyncio
import sys
import time

import sluice

rows: list[dict[str, object]] = [{"id": str(n), "time": time.time_ns(), "symbol": "A", "price": n, "size": 1}
                                 for n in (1, 2, 3)]
with sluice.Client(sys.argv[1], progress=False) as client:
    print(asyncio.run(client.send_async(rows, source=sys.argv[2])).accepted)
    subscription = client.subscribe("batches", {"source": [sys.argv[2]]}, start="first", end="now")
    for batch in subscription.batches(size=2, wait=60):
        print([int(event.price or 0) for event in batch if event.raw])
        batch.commit()
