"""test_slow_link.py - real nodes, of which the standby is reached through a proxy that delays all bytes."""
import contextlib
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from sluice_cluster import Cluster
from sluice_node import wait_until


class DelayingProxy:
    def __init__(self, to: str) -> None:
        self.to = ("127.0.0.1", int(to.rsplit(":", 1)[1]))
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.one_way_s = 0.0
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        while True:
            near = self.listener.accept()[0]
            with contextlib.suppress(OSError):
                far = socket.create_connection(self.to)
                for ends in (near, far), (far, near):
                    threading.Thread(target=self.carry, args=ends, daemon=True).start()

    def carry(self, source: socket.socket, sink: socket.socket) -> None:
        def deliver(data: bytes, due: float) -> None:
            time.sleep(max(0.0, due - time.monotonic()))
            sink.sendall(data)

        with sink, contextlib.suppress(OSError), ThreadPoolExecutor(1) as line:
            while data := source.recv(65536):
                line.submit(deliver, data, time.monotonic() + self.one_way_s)
            line.submit(sink.shutdown, socket.SHUT_RDWR)


def test_a_slow_link_is_listed_with_its_delay_and_its_nodes_stay_ready() -> None:
    cluster = Cluster("far", 4, tls=False, second_region=4)
    proxy = DelayingProxy(cluster[4].peer)
    cluster[4].peer = "127.0.0.1:%d" % proxy.listener.getsockname()[1]
    cluster.start()
    cluster.init()
    cluster.healthy()
    proxy.one_way_s = 0.4
    wait_until(lambda: any(p["code"] == "link_slow" and "from node 1 to node 4 takes" in p["text"]
                           for p in cluster[1].json("status")["problems"]), "the link is named")
    wait_until(lambda: not any(node.status().refuses for node in cluster), "all nodes are ready")
    cluster.stop()
