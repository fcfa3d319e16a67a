"""program.py - a program as a user of 905d33d5 may have written it, with the Python package alone. It is frozen."""
import sys
import time

import sluice

client = sluice.Client(sys.argv[1], progress=False)
where = {"source": [sys.argv[2]]}


def send(name: str) -> None:
    client.send({"source": sys.argv[2], "id": name, "time": time.time_ns(), "symbol": name, "price": 1, "size": 1})


send("A")
first = client.subscribe(where=where, start="first", end="now")
print([event.symbol for event in first], first.epoch)
send("B")
rest = client.subscribe(where=where, after=first.position, after_epoch=first.epoch, end="now")
print([event.symbol for event in rest], rest.epoch)
