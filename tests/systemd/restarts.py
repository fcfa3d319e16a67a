"""restarts.py PID - restarts, stops and rolls back the service in the machine of that process, while datagrams arrive.

It runs in the machine's network, and replaces the node's configuration, drop-ins and data.
"""
import json
import os
import shutil
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

from lab import PORT, Net, Pair, committed, drops
from releases import COMMITS, build
from restart_lab import Feed, link_ids
from sluice_node import expect, expect_equal, read_proc, wait_until

MACHINE = Path(f"/proc/{sys.argv[1]}/root")
DROP_IN = MACHINE / "etc/systemd/system/sluiced.service.d/xdp.conf"
DAEMON = MACHINE / "usr/sbin/sluiced"
RESTARTS, PER_SECOND = 20, 10_000
SLOW_PER_SECOND = 20  # for the unit without capabilities, whose buffers depend on the host's net.core.rmem_max


class MachineNet(Net):
    def __init__(self) -> None:
        self.path = f"/proc/{sys.argv[1]}/ns/net"
        self.fd = os.open(self.path, os.O_RDONLY)


def inside(*words: str, check: bool = True) -> str:
    return subprocess.run(["nsenter", "-t", sys.argv[1], "-a", *words], stdout=subprocess.PIPE, text=True,
                          check=check).stdout.strip()


def systemctl(*words: str, check: bool = True) -> str:
    return inside("systemctl", *words, "sluiced", check=check)


def configure(engine: str = "auto", **ingest: Any) -> None:
    (MACHINE / "etc/sluice/sluiced.yaml").write_text(json.dumps({
        "data": {"dir": "/var/lib/sluice"}, "io_engine": engine,
        "ingest": {"address": [pair.s4], "insecure": True, "workers": 2, "udp": {"allow": [pair.c4 + "/32"]},
                   **ingest}}))


def start_without_data(**ingest: Any) -> None:
    systemctl("stop")
    inside("rm", "-rf", "/var/lib/sluice")
    configure(**ingest)
    systemctl("start")


def status() -> Any:
    return json.loads(inside("sluice", "status", "--json", check=False))


def ledger() -> Any:
    return json.loads(inside("sluice", "ledger", "--json"))


def ledger_after(feed: Feed) -> Any:
    def complete() -> Any:
        account = ledger()
        return account["datagrams"]["seen"] >= feed.sent and account["events"]["total"]["inFlight"] == 0 and account

    expect_equal(pair.lost(), 0, "frames that the veth pair has lost")
    account = wait_until(complete, f"the ledger has {feed.sent} datagrams")
    expect_equal(account["datagrams"]["seen"], feed.sent, "datagrams in the ledger")
    return account


def expect_all_stored(feed: Feed) -> None:
    account = ledger_after(feed)
    expect_equal(committed(account), feed.sent, f"committed events in {account}")
    expect_equal(status()["events"], feed.sent, "events in the log")


def expect_nothing_kept() -> None:
    expect_equal(systemctl("show", "-P", "NFileDescriptorStore"), "0", "descriptors in the store")
    expect_equal(pair.server.run(f"ss -Hanu sport {PORT}"), "", "open UDP sockets")
    expect_equal(pair.server.program(pair.s), None, "the XDP program")


def links() -> list[str]:
    children = read_proc("{0}/task/{0}/children".format(sys.argv[1])).split()
    return link_ids(next(int(pid) for pid in children if read_proc(pid + "/comm") == "sluiced\n"))


def restart(feed: Feed) -> float:
    """Returns how many seconds it took. Also waits until the backlog is read, as the next restart needs the room."""
    begun = time.monotonic()
    systemctl("restart")
    seconds = time.monotonic() - begun
    feed.wait_for_more()
    sent = feed.sent
    wait_until(lambda: ledger()["datagrams"]["seen"] >= sent, "the node has caught up")
    return seconds


def restarts_lose_nothing(interfaces: list[str]) -> None:
    xdp = {"interfaces": interfaces}
    start_without_data(xdp=xdp)
    first_links, seconds, engines = links(), [], set()
    expect_equal(len(first_links), len(interfaces), "XDP links")
    expect(f"rb{128 << 20}," in pair.server.run("ss -Hanum"), "the sockets have their full buffers")
    with Feed(pair, PER_SECOND) as feed:
        for i in range(RESTARTS):
            configure("epoll" if i % 2 else "auto", xdp=xdp)
            seconds.append(restart(feed))
            engines.add(status()["ioEngine"])
    print(f"{'XDP' if interfaces else 'sockets'}, {' and '.join(sorted(engines))}: {feed.sent} datagrams during "
          f"{RESTARTS} restarts of {min(seconds):.1f} to {max(seconds):.1f} s")
    expect_all_stored(feed)
    expect_equal(links(), first_links, "XDP links after the restarts")
    expect(not interfaces or ledger_after(feed)["xdp"]["redirected"] > 0, "datagrams have come by AF_XDP")
    systemctl("stop")
    expect_nothing_kept()


def a_crash_loop_holds_no_port() -> None:
    start_without_data(xdp={"interfaces": [pair.s]})
    configure(address=["10.77.0.99"])  # the machine lacks it
    systemctl("restart", check=False)
    wait_until(lambda: int(systemctl("show", "-P", "NRestarts")) >= 2, "systemd tries again")
    expect_nothing_kept()


def fewer_workers_count_their_loss() -> None:
    start_without_data()
    with Feed(pair, 1000) as feed:
        configure(workers=1)
        restart(feed)
    account = ledger_after(feed)
    expect_equal(committed(account) + drops(account).get("stopping", 0), feed.sent, "stored and counted datagrams")


def a_new_package_and_more_workers_lose_nothing() -> None:
    start_without_data()
    with Feed(pair, SLOW_PER_SECOND) as feed:
        process = systemctl("show", "-P", "MainPID")
        inside("dpkg", "--force-confold", "-i", "/root/sluice.deb")
        expect_equal(systemctl("show", "-P", "MainPID"), process, "the process after the package's scripts")
        expect_equal(systemctl("show", "-P", "NeedDaemonReload"), "no", "systemd has an outdated unit")
        configure(workers=3)
        restart(feed)
    expect_all_stored(feed)


def a_unit_without_a_store_is_reported() -> None:
    expect("sockets_not_kept" not in inside("journalctl", "-u", "sluiced"), "the shipped unit caused a warning")
    set_drop_in("[Service]\nFileDescriptorStoreMax=0\n")
    systemctl("restart")
    wait_until(lambda: "sockets_not_kept" in inside("journalctl", "-u", "sluiced"), "the warning")
    set_drop_in("")


def a_rollback_starts() -> None:
    """Replaces only the program. That is the harder case, because the unit keeps its store."""
    def install(program: Path) -> None:
        DAEMON.unlink()
        shutil.copy(program, DAEMON)

    old, new = Path(build(COMMITS["0.9"]), "sluiced"), MACHINE / "root/sluiced"
    shutil.copy(DAEMON, new)
    install(old)
    start_without_data()
    for program in new, old, new:
        install(program)
        systemctl("restart")
    inside("sluice", "cluster", "upgrade", "finish")
    with Feed(pair, SLOW_PER_SECOND) as feed:
        restart(feed)
    expect_all_stored(feed)


def set_drop_in(text: str) -> None:
    DROP_IN.write_text(text)
    inside("systemctl", "daemon-reload")


pair = Pair(MachineNet(), Net())
set_drop_in("")
a_new_package_and_more_workers_lose_nothing()
a_unit_without_a_store_is_reported()
a_rollback_starts()
set_drop_in((MACHINE / "usr/share/doc/sluice/xdp.conf").read_text())  # CAP_NET_ADMIN also grants the full buffers
a_crash_loop_holds_no_port()
fewer_workers_count_their_loss()
restarts_lose_nothing([])
restarts_lose_nothing([pair.s])
