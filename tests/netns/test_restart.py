"""test_restart.py - a node stops and restarts in the middle of a feed, with sockets and with XDP."""
import select

import pytest

from fd_store import Store, stop_for_restart
from lab import committed, drops, lab, trade, wait_until, xdp_node
from restart_lab import Feed, link_ids

# As under the systemd unit, the node cannot use the dispatcher.
WITHOUT_DISPATCHER = ("setpriv", "--bounding-set=-sys_admin", "--inh-caps=-sys_admin")


def refused_by_closed_port(net):
    names, values = (line.split() for line in net.run("cat /proc/net/snmp").splitlines() if line.startswith("Udp:"))
    return int(values[names.index("NoPorts")])


@pytest.mark.parametrize("engine, address", [("auto", "0.0.0.0"), ("epoll", "10.77.0.1")])
def test_at_a_stop_each_datagram_is_counted_or_finds_the_port_closed(engine, address):
    with lab() as (pair,):
        node = xdp_node(pair.server, [pair], "socket", io_engine=engine, ingest__workers=2, ingest__address=[address])
        node.start()
        with Feed(pair, 5000) as feed:
            node.stop()
        with node:
            node.seen(feed.sent - pair.lost() - refused_by_closed_port(pair.server))


@pytest.mark.parametrize("engine", ["auto", "epoll"])
@pytest.mark.parametrize("mode", ["socket", "native"])
def test_restarts_lose_no_datagram_and_keep_the_link(mode, engine):
    with lab() as (pair,):
        node = xdp_node(pair.server, [pair], mode, io_engine=engine, ingest__workers=2, ingest__xdp__ring=8192)
        Store(node)
        node.wrap += WITHOUT_DISPATCHER
        with node:
            links = link_ids(node.process.pid)
            assert len(links) == (mode == "native")
            with Feed(pair, 1000) as feed:
                for _ in range(2):
                    stop_for_restart(node)
                    node.start(node.wrap)
                    feed.wait_for_more()
            arrived = feed.sent - pair.lost()
            account = node.seen(arrived)
            assert (committed(account), drops(account), node.status().events) == (arrived, {}, arrived)
            assert link_ids(node.process.pid) == links
            if mode == "native":  # the new program delivers to the new rings
                pair.udp().send(trade("feed", b"last"))
                assert node.seen(arrived + 1)["xdp"]["redirected"] == account["xdp"]["redirected"] + 1
        assert pair.server.program(pair.s) is None


@pytest.mark.parametrize("mode", ["socket", "native"])
def test_a_restart_in_another_namespace_keeps_neither_sockets_nor_links(mode):
    """Both namespaces have the same addresses and interface indexes."""
    with lab() as (old,), lab() as (new,):
        node = xdp_node(old.server, [old], mode)
        store = Store(node)
        node.wrap += WITHOUT_DISPATCHER
        with node:
            stop_for_restart(node)
            assert store.kinds().count("xdp") == (mode == "native")
            old.udp().send(trade("feed", b"old"))
            wait_until(lambda: select.select([fd for name, fd in store.kept if "udp" in name], [], [], 0)[0],
                       "the datagram waits")
            node.net = new.server
            node.start(node.wrap)
            new.udp().send(trade("feed", b"new"))
            account = node.seen(2)
            assert (committed(account), drops(account)) == (1, {"stopping": 1})
            assert old.server.program(old.s) is None
            assert (new.server.program(new.s) or ["socket"])[0] == mode


def test_a_kept_link_gives_way_to_another_mode():
    with lab() as (pair,):
        node = xdp_node(pair.server, [pair], "native")
        store = Store(node)
        node.wrap += WITHOUT_DISPATCHER
        with node:
            for mode, kept_links in ("generic", 1), ("native", 0), ("socket", 1):
                stop_for_restart(node)
                assert store.kinds().count("xdp") == kept_links
                node.configure({**node.keys, "ingest.xdp.mode": mode})
                node.start(node.wrap)
                assert store.kinds() == []
                assert (pair.server.program(pair.s) or ["socket"])[0] == mode
