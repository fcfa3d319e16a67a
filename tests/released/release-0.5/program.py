"""program.py - a program as a user of 4a20594d may have written it, with the Python package alone. It is frozen."""
import sys
import time

import sluice

client = sluice.Client(sys.argv[1], progress=False)
row: dict[str, object] = {"source": sys.argv[2], "id": "a", "time": time.time_ns(), "symbol": "A",
                          "price": 1, "size": 1}
client.send(row)
client.send(dict(row, price=2), generation=2)
print([int(event.price or 0) for event in client.subscribe(where={"source": [sys.argv[2]]}, start="first", end="now")])
