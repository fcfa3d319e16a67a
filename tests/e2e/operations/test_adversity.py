"""Starts, stops and limits that are not as they should be: what a whole node makes of them.

Environment: SLUICE_BIN (where sluiced and sluice are).
"""
import os
import signal
import socket
import subprocess
import threading
import time

from sluice_node import BIN, WAIT_S, WORK, Node, at_end, ev, expect, wait_until

SETTINGS = {"ingest.address": "[127.0.0.1]", "log.segment_bytes": "1MiB", "log.disk_free_bytes_min": 0,
            "dedupe.memory_bytes_max": "32MiB", "ledger.save_ms": 50}


def event(n):
    e = ev.Event(type=ev.TRADE, source="adversity", id=b"%d" % n, timestamp_ns=time.time_ns(), symbol="X" * 16)
    e.trade.price, e.trade.price_scale, e.trade.size, e.trade.venue = 18750, 2, 100, "XNAS"
    return e.SerializeToString()


class Flood(threading.Thread):
    """Sends datagrams until it is stopped."""

    def __init__(self, port):
        super().__init__(daemon=True)
        self.port, self.over, self.sent = port, False, 0
        at_end(self.stop)
        self.start()

    def run(self):
        s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        s.connect(("127.0.0.1", self.port))
        while not self.over:
            try:
                s.send(event(self.sent))
                self.sent += 1
            except ConnectionRefusedError:
                pass

    def stop(self):
        self.over = True
        self.join()


def test_connections_leave_descriptors_for_the_log():
    n = Node("descriptors", **SETTINGS)
    n.start(["prlimit", "--nofile=300:300"])
    held = []
    for _ in range(400):
        held.append(socket.create_connection(("127.0.0.1", n.port), timeout=WAIT_S))
    flood = Flood(n.port)
    wait_until(lambda: n.process.poll() is not None or int(n.json("status")["checkpointIndex"]) > 3, "a checkpoint")
    expect(n.process.poll() is None, "the node ended:", n.stderr())
    flood.stop()
    expect(n.json("status")["role"] == "leader", "role")
    n.cli("ledger")  # it exits with 0 if the ledger balances
    for c in held:
        c.close()
    n.stop()


def test_standard_files_that_are_closed_do_not_become_the_logs():
    n = Node("closed", **SETTINGS)
    n.start(["sh", "-c", 'exec "$@" <&- >&- 2>&-', "sh"])
    for fd in (0, 1, 2):
        target = os.readlink("/proc/%d/fd/%d" % (n.process.pid, fd))
        # Lines go through a pipe to the process that writes them (userspace/programs/daemon/state/relay.c).
        expect(target == "/dev/null" or (fd > 0 and target.startswith("pipe:")), fd, "is", target)
    n.stop()


def test_a_start_that_fails_late_commits_and_accounts_for_what_was_taken():
    n = Node("late", **SETTINGS)
    flood = Flood(n.port)
    keys = n.keys
    n.configure({**keys, "admin.socket": WORK + "/none/admin.sock"})
    for _ in range(5):
        r = subprocess.run([os.path.join(BIN, "sluiced"), "--config", n.config], stderr=subprocess.PIPE, text=True)
        expect(r.returncode == 1, "exit", r.returncode, r.stderr)
        expect("admin socket" in r.stderr, r.stderr)
    flood.stop()
    n.configure(keys)
    n.start()
    total = n.json("ledger")["events"]["total"]
    expect(int(n.json("status")["events"]) == int(total["committed"]), "the log holds", n.json("status")["events"],
           "the ledger", total)
    n.cli("ledger")  # it exits with 0 if the ledger balances
    n.stop()


def test_two_signals_and_a_client_that_does_not_read_do_not_hold_up_a_stop():
    n = Node("signals", **SETTINGS)
    n.start()
    silent = socket.create_connection(("127.0.0.1", n.port))
    flood = Flood(n.port)
    wait_until(lambda: int(n.json("status")["events"]) > 0, "events are stored")
    n.process.send_signal(signal.SIGTERM)
    n.stop()
    flood.stop()
    silent.close()


def test_a_node_that_was_stopped_for_a_while_goes_on():
    n = Node("paused", **SETTINGS)
    n.start()
    n.process.send_signal(signal.SIGSTOP)
    time.sleep(5)  # longer than any of the engine's timeouts
    n.process.send_signal(signal.SIGCONT)
    r = subprocess.run(
        [os.path.join(BIN, "sluice"), "send", "--address", "127.0.0.1:%d" % n.port, "--generate", "1000"],
        stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
    )  # fmt: skip
    expect(r.returncode == 0, r.stdout)
    expect(int(n.json("status")["events"]) == 1000, "events", n.json("status")["events"])
    n.stop()
