"""test_top.py - `sluice top` in a terminal: it follows the size of the window, outlives a restart of the node, ends
with q or a signal, and leaves the terminal as it was."""
import fcntl
import os
import pty
import select
import signal
import struct
import subprocess
import termios
import time

import pytest

from sluice_node import BIN, WAIT_S, Node, at_end, expect, expect_equal, wait_until

SHOW_CURSOR = b"\033[?25h"


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node
    node = Node("top", environment="dev")


class Terminal:
    """`sluice top` in a terminal of its own."""

    def __init__(self, rows):
        self.fd, child = pty.openpty()
        self.resize(rows)
        self.before = termios.tcgetattr(self.fd)
        self.process = subprocess.Popen(
            [os.path.join(BIN, "sluice"), "top", "--interval", "50"], stdin=child, stdout=child, stderr=child,
            env=dict(os.environ, SLUICE_SOCKET=node.socket), start_new_session=True)
        os.close(child)
        at_end(self.process.kill)  # does nothing when it has ended
        self.shown = b""

    def resize(self, rows):
        fcntl.ioctl(self.fd, termios.TIOCSWINSZ, struct.pack("HHHH", rows, 100, 0, 0))

    def read(self):
        try:
            if select.select([self.fd], [], [], 0.1)[0]:
                self.shown += os.read(self.fd, 65536)
                return True
        except OSError:  # its last user has gone
            return False
        return self.process.poll() is None

    def until(self, text):
        """Waits for a picture with this text, and returns it."""
        end = time.monotonic() + WAIT_S
        while time.monotonic() < end:
            for picture in self.shown.split(b"\033[H")[1:]:
                if text in picture and picture.endswith(b"\033[J"):
                    self.shown = b""
                    return picture
            expect(self.read(), "top has ended:", self.shown[-500:])
        raise AssertionError("no picture has %r: %r" % (text, self.shown[-1000:]))

    def ends(self, code):
        while self.read():
            pass
        expect_equal(self.process.wait(WAIT_S), code, "exit code of top")
        expect(self.shown.endswith(SHOW_CURSOR), "the cursor is hidden:", self.shown[-200:])
        expect_equal(termios.tcgetattr(self.fd)[3], self.before[3], "the terminal's flags")
        os.close(self.fd)


def test_a_window_is_filled_and_no_more():
    """top draws as many lines as the window has, and ends with q"""
    node.start()
    node.cli("send", "--generate", "1000", "--address", "127.0.0.1:%d" % node.port, "--quiet")
    terminal = Terminal(40)
    picture = terminal.until(b"quote")
    expect(b"dev, node 1" in picture, "the first line is missing:", picture)
    terminal.resize(4)
    os.killpg(terminal.process.pid, signal.SIGWINCH)
    wait_until(lambda: terminal.until(b"dev, node 1").count(b"\n") == 3, "a picture has the 4 lines of the window")
    os.write(terminal.fd, b"xq")
    terminal.ends(0)


@pytest.mark.needs("test_a_window_is_filled_and_no_more")
def test_a_restart_is_outlived():
    """a node that does not answer is said in the picture, and seen again when it is back"""
    terminal = Terminal(40)
    terminal.until(b"1,000 events")
    node.kill()
    terminal.until(b"sluiced is not running")
    node.start()
    terminal.until(b"1,000 events")
    os.kill(terminal.process.pid, signal.SIGTERM)
    terminal.ends(-signal.SIGTERM)
    node.stop()


@pytest.mark.needs("test_a_restart_is_outlived")
def test_a_closed_terminal_ends_it():
    """a terminal that is closed while no node answers: nobody can type q any more"""
    node.start()
    terminal = Terminal(40)
    terminal.until(b"dev, node 1")
    node.stop()
    terminal.until(b"no daemon")
    os.close(terminal.fd)
    terminal.process.wait(WAIT_S)
