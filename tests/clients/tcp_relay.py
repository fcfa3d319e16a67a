"""tcp_relay.py - a TCP proxy on loopback between a client and a node, which injects network faults without root."""
import contextlib
import ctypes
import fcntl
import socket
import struct
import termios
import threading

from sluice_node import Node, at_end, wait_until

SO_ATTACH_FILTER = 26
DROP_ALL = ctypes.create_string_buffer(struct.pack("HBBI", 6, 0, 0, 0))  # classic BPF: return 0


def has_unacknowledged_data(s: socket.socket) -> bool:
    return fcntl.ioctl(s, termios.TIOCOUTQ, bytes(4)) != bytes(4)


def shut_down(*sockets: socket.socket) -> None:
    for s in sockets:
        with contextlib.suppress(OSError):
            s.shutdown(socket.SHUT_RDWR)


class Relay:
    """Refuses connections until open() is called."""

    def __init__(self, node: Node) -> None:
        self.node, self.listener = node, socket.socket()
        self.listener.bind(("127.0.0.1", 0))
        self.host, self.port = self.listener.getsockname()
        self.sockets: set[socket.socket] = set()  # both sides of the open connections
        self.connections = 0  # how many have reached the node
        self.bytes_from_node = 0
        self.muted: set[socket.socket] = set()  # the relay discards what it receives on these
        self.node_sides: set[socket.socket] = set()
        self.has_vanished = False
        self.cuts_next = False  # closes the next connection before it reaches the node
        at_end(lambda: shut_down(self.listener, *self.sockets))

    def open(self) -> "Relay":
        self.listener.listen()
        threading.Thread(target=self.accept, daemon=True).start()
        return self

    def accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.serve, args=[self.listener.accept()[0]], daemon=True).start()

    def serve(self, client: socket.socket) -> None:
        if self.cuts_next:
            self.cuts_next = False
            client.close()
            return
        try:
            node = socket.create_connection((self.node.host, self.node.port))
        except OSError:
            client.close()
            return
        self.connections += 1
        self.sockets |= {client, node}
        self.node_sides.add(node)
        threading.Thread(target=self.forward, args=[client, node], daemon=True).start()
        self.forward(node, client)

    def forward(self, source: socket.socket, target: socket.socket) -> None:
        """Passes on the end of each direction separately, so that the node's last error reaches the client."""
        with contextlib.suppress(OSError):
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while (data := source.recv(1 << 16)) and not self.has_vanished:
                if source in self.node_sides:
                    self.bytes_from_node += len(data)
                    data = self.rewrite(source, data)
                if source not in self.muted:
                    target.sendall(data)
        if not self.has_vanished:
            self.sockets -= {source, target}
            with contextlib.suppress(OSError):
                target.shutdown(socket.SHUT_WR)

    def rewrite(self, source: socket.socket, data: bytes) -> bytes:
        """What the client gets in place of these bytes from the node."""
        return data

    def drop_responses(self) -> None:
        """Discards what the node sends on the current connections."""
        self.muted |= self.node_sides

    def disconnect(self) -> None:
        shut_down(*self.sockets)

    def vanish(self) -> None:
        """Imitates a machine without power: both sides get no FIN, RST or ACK, and new connections get no response."""
        self.has_vanished = True
        # A retransmission from the relay would be a sign of life.
        wait_until(lambda: not any(map(has_unacknowledged_data, list(self.sockets))), "the relay's data has arrived")
        for s in [self.listener, *self.sockets]:
            s.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER, struct.pack("HP", 1, ctypes.addressof(DROP_ALL)))
