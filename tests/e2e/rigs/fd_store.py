"""fd_store.py - a mock of systemd's file descriptor store, for one node. tests/systemd/ uses the real one.

As a program, `fd_store.py SOCKET COMMAND...` fetches the stored descriptors, and passes them to the command.
"""
import fcntl
import os
import signal
import socket
import sys
import threading
from typing import Any

DESCRIPTORS_MAX = 200  # in one message


class Store:
    """Start the node with node.start(node.wrap), or in a `with`. `room` is FileDescriptorStoreMax."""

    def __init__(self, node: Any, room: int = DESCRIPTORS_MAX, name: str = "notify") -> None:
        self.room = room
        self.kept: list[tuple[str, int]] = []
        self.path = os.path.join(node.home, name)
        os.makedirs(os.path.dirname(self.path), exist_ok=True)
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind(self.path)
        node.wrap = (sys.executable, "-IS", __file__, self.path)
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self) -> None:
        while True:
            text, fds, _, _ = socket.recv_fds(self.socket, 4096, 1)
            keys = dict(line.split("=", 1) for line in text.decode().splitlines())
            if "FDSTORE" in keys and len(self.kept) < self.room:
                self.kept.append((keys["FDNAME"], fds.pop()))
            elif "FDSTOREREMOVE" in keys:
                fds = [fd for name, fd in self.kept if name == keys["FDNAME"]]
                self.kept = [(name, fd) for name, fd in self.kept if fd not in fds]
            elif "FETCH" in keys:
                with socket.socket(fileno=fds.pop()) as reply:
                    names = " ".join(name for name, _ in self.kept) + "\n"
                    socket.send_fds(reply, [names.encode()], [fd for _, fd in self.kept])
            for fd in fds:
                os.close(fd)

    def kinds(self) -> list[str]:
        """What the store holds after all messages so far, such as ["udp", "xdp"]."""
        names, fds = fetch(self.path)
        for fd in fds:
            os.close(fd)
        return sorted(name.split("-")[0] for name in names)


def stop_for_restart(node: Any) -> None:
    node.process.send_signal(signal.SIGINT)
    assert node.ended() == 0, node.stderr()


def fetch(path: str) -> tuple[list[str], list[int]]:
    ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
    with ours, theirs, socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as s:
        s.connect(path)
        socket.send_fds(s, [b"FETCH=1"], [theirs.fileno()])
        names, fds, _, _ = socket.recv_fds(ours, 65536, DESCRIPTORS_MAX)
    return names.decode().split(), fds


def main(path: str, *command: str) -> None:
    names, fds = fetch(path)
    copies = [fcntl.fcntl(fd, fcntl.F_DUPFD_CLOEXEC, 2 * DESCRIPTORS_MAX) for fd in fds]
    os.closerange(3, 2 * DESCRIPTORS_MAX)
    for number, fd in enumerate(copies, 3):
        os.dup2(fd, number)
    os.environ.update(NOTIFY_SOCKET=path, LISTEN_PID=str(os.getpid()), LISTEN_FDS=str(len(fds)),
                      LISTEN_FDNAMES=":".join(names), SYSTEMD_EXEC_PID=str(os.getpid()))
    os.execvp(command[0], command)


if __name__ == "__main__":
    main(*sys.argv[1:])
