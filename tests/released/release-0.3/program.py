"""program.py - a program as a user of c889112c may have written it, with the Python package alone. It is frozen."""
import sys
import time
from decimal import Decimal

import sluice

client = sluice.Client(sys.argv[1], timeout=15, retry=60, progress=False)
now = time.time_ns()
rows = [{"id": "a", "ts": now, "price": 187.5, "qty": 100, "desk": "x"},
        {"id": "b", "ts": now, "price": Decimal("187.51"), "qty": 5, "desk": "y"},
        {"id": "c", "ts": now, "price": float("nan"), "qty": 5, "desk": "z"}]
for events in rows, iter(rows):
    result = client.send(events, source=sys.argv[2], symbol="AAPL", type="trade", rename={"ts": "time", "qty": "size"},
                         other_columns="keep", durability="quorum", check=False)
    print(result.accepted, result.duplicates, result.refused, [(r.row, r.reason) for r in result.refusals])
try:
    client.send({"source": sys.argv[2], "id": "a", "time": now, "symbol": "AAPL", "price": 1, "size": 1})
except sluice.RefusedError as error:
    print(isinstance(error, sluice.Error), error.result.refusals[0].reason)
for event in client.subscribe(name="program", where={"source": [sys.argv[2]]}, start="first", end="now"):
    print(event.symbol, event.price, event.size, event.time_ns == now, event.attributes)
