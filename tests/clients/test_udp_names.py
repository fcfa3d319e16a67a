"""test_udp_names.py - the clients' UDP senders follow a name to its new address."""
import json
import subprocess
import time
from pathlib import Path

import pytest

from adapters import LANGUAGES
from moving_rig import ADDRESS, OLD, listen, own_network
from programs_rig import Programs


@pytest.mark.parametrize("language", [name for name in LANGUAGES if name in ("typescript", "java")])
def test_datagrams_follow_a_replaced_pod(programs: Programs, language: str, tmp_path: Path) -> None:
    """After its one event, the sender has only heartbeats to send."""
    (pool,) = (pool for pool in programs.pools if pool.language == language)
    event = {"source": "feed", "symbol": "AAPL", "price": "1", "size": "1", "time_ns": str(time.time_ns())}
    with own_network(tmp_path) as network, listen(OLD) as old, \
            network.running(*pool.command, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as adapter:
        print(json.dumps({"op": "udp", "address": ADDRESS, "events": [event], "stay": True}), file=adapter.stdin,
              flush=True)
        network.replace_pod(old)
