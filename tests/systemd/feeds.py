"""feeds.py PID - starts the collector's service in the machine of that process, and plays two feeds for it.

It runs in the machine's network, and ends when the log has three trades, one of them from the REST API, and a quote.
"""
import json
import socket
import subprocess
import sys

from exchange_rig import Exchange
from multicast_rig import iex, segment
from sluice_node import wait_until

GROUP, PORT = "239.1.2.1", 7498
TOPS = 0x8003


def inside(*words: str, text: str = "") -> str:
    return subprocess.check_output(["nsenter", "-t", sys.argv[1], "-a", *words], input=text, text=True)


def count(source: str) -> int:
    return len(inside("sluice", "query", "--json", "--source", source).splitlines())


with Exchange("binance") as x, socket.socket(type=socket.SOCK_DGRAM) as line:
    feeds = [{"from": x.name, "symbols": [x.symbol], "channels": ["trades"], "url": x.url, "rest_url": x.rest_url},
             {"from": "iex", "group": f"{GROUP}:{PORT}", "interface": "lo"}]
    inside("tee", "/etc/sluice/collect.yaml", text=json.dumps({"history": True, "feeds": feeds}))
    inside("systemctl", "enable", "--now", "sluice-collect")
    x.wait_subscribed("trades")
    for times in (1, 0, 1):
        x.trade(times)
    wait_until(lambda: socket.inet_aton(GROUP)[::-1].hex().upper() in inside("cat", "/proc/net/igmp"), "it has joined")
    line.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_IF, socket.inet_aton("127.0.0.1"))
    line.sendto(segment(TOPS, 1, [iex(b"Q", 0, 0, 1, 2, 3, 4)]), (GROUP, PORT))
    wait_until(lambda: (count("binance"), count("iex")) == (3, 1), "the events are stored")
