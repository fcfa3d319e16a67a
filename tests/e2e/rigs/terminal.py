"""terminal.py - runs `sluice` at a terminal, where somebody answers its question."""
import os
import pty
import subprocess

from sluice_node import BIN, WAIT_S


def at_terminal(node, answer, *args):
    ours, theirs = pty.openpty()
    os.write(ours, answer + b"\n")
    try:
        return subprocess.run([os.path.join(BIN, "sluice"), *args], stdin=theirs, capture_output=True, timeout=WAIT_S,
                              env=dict(os.environ, SLUICE_SOCKET=node.socket), check=False)
    finally:
        os.close(ours)
        os.close(theirs)
