#!/usr/bin/python3
"""page_relay.py - lets a browser on this machine reach the pages of the demo's nodes, which have networks of their own.

    page_relay.py listen N COMMAND...   opens N ports on this machine's loopback, and becomes the command, which finds
                                        their descriptors in DEMO_PAGE_FDS
    page_relay.py relay FD HOST PORT    in a node's network: passes the connections of FD on to HOST:PORT

A socket stays in the network in which it was opened.
"""
import contextlib
import os
import socket
import sys
import threading


def listen(n: int, command: list[str]) -> None:
    fds = [socket.create_server(("127.0.0.1", 0)).detach() for _ in range(n)]
    for fd in fds:
        os.set_inheritable(fd, True)
    os.execvpe(command[0], command, dict(os.environ, DEMO_PAGE_FDS=" ".join(map(str, fds))))


def copy(source: socket.socket, target: socket.socket) -> None:
    with contextlib.suppress(OSError):
        while data := source.recv(65536):
            target.sendall(data)
    with contextlib.suppress(OSError):
        target.shutdown(socket.SHUT_WR)


def serve(browser: socket.socket, page: tuple[str, int]) -> None:
    with browser, contextlib.suppress(OSError), socket.create_connection(page) as node:
        threading.Thread(target=copy, args=(browser, node), daemon=True).start()
        copy(node, browser)


def relay(fd: int, page: tuple[str, int]) -> None:
    listener = socket.socket(fileno=fd)
    with contextlib.suppress(KeyboardInterrupt):
        while True:
            threading.Thread(target=serve, args=(listener.accept()[0], page), daemon=True).start()


if sys.argv[1] == "listen":
    listen(int(sys.argv[2]), sys.argv[3:])
else:
    relay(int(sys.argv[2]), (sys.argv[3], int(sys.argv[4])))
