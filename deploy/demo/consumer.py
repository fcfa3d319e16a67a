#!/usr/bin/python3
"""consumer.py - the consumer of regions.py: one subscription that outlasts the loss of its region.

    consumer.py CERT_DIR SOURCE,... ADDRESS...

Prints `event POSITION` for each event of these sources, and `rollback POSITION` when a failover has
removed the events after that position. The Python package notices a silent node, and reconnects by itself.
"""
import sys

import sluice

certs, sources, *addresses = sys.argv[1:]
client = sluice.Client(*addresses, ca=certs + "/ca.crt", cert=certs + "/reader-demo.crt",
                       key=certs + "/reader-demo.key", timeout=3, retry=600)
subscription = client.subscribe(start="first", where={"source": sources.split(",")})
while True:
    try:
        for event in subscription:
            print("event", event.ingestion_id, flush=True)
    except sluice.RollbackError as error:
        print("rollback", error.position, flush=True)
