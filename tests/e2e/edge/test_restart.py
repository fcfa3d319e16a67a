"""test_restart.py - datagrams that arrive during a restart are stored, or else counted. fd_store.py plays systemd.

tests/netns/test_restart.py has the cases with XDP, and with a feed that continues while the node stops.
"""
import contextlib
import os
import re
import signal
import socket
import subprocess
import time
import uuid

import pytest

from fd_store import Store, stop_for_restart
from preload import preload
from kept_node import take_log
from sluice_cluster import Cluster
from sluice_node import LOOPBACKS, Node, ev, event_key, free_port, trade, wait_until

UDP_SEGMENT = 103
SOME = 60  # datagrams, which fit the smallest receive buffer
# Wrappers: one that waits for its child and passes signals on, and one that removes the ids of the started process.
FORKS = ("timeout", "--foreground", "0", "setpriv", "--pdeathsig", "KILL")
FILTERS = ("env", "-u", "SYSTEMD_EXEC_PID", "-u", "LISTEN_PID")


def new_node(**settings):
    return Node(uuid.uuid4().hex[:8], **{"ingest__workers": 2, "ingest__address": "[127.0.0.1]",
                                         "dedupe__memory_bytes_max": "32MiB", "log__segment_bytes": "4MiB", **settings})


def send(node, n=SOME, family=socket.AF_INET, host="127.0.0.1"):
    """Each datagram has its own source port, so all workers get some."""
    for i in range(n):
        with socket.socket(family, socket.SOCK_DGRAM) as s:
            s.sendto(trade("feed", b"", i), (host, node.port))


def assert_port_is_closed(node):
    with socket.socket(type=socket.SOCK_DGRAM) as s:
        s.bind((node.host, node.port))


@pytest.mark.parametrize("engine", ["auto", "epoll"])
def test_a_restart_keeps_all_sockets_and_a_stop_closes_them(engine):
    node = new_node(io_engine=engine, ingest__address=str([host for _, host in LOOPBACKS]))
    store = Store(node)
    with node:
        for restarts in 1, 2:
            stop_for_restart(node)
            assert store.kinds() == ["udp"] * 2 * len(LOOPBACKS)
            for family, host in LOOPBACKS:
                send(node, SOME, family, host)
            node.start(node.wrap)
            sent = restarts * SOME * len(LOOPBACKS)
            assert node.settled(sent) == (sent, {}, sent)
            node.ledger()
    assert store.kinds() == []
    assert_port_is_closed(node)
    assert "datagrams_lost" not in node.stderr(100)


def test_waiting_datagrams_keep_their_times_but_never_precede_the_previous_run():
    def receive_times():
        return [ev.Event.FromString(raw).enrichment.receive_time_ns for _, _, raw in node.tail()]

    def stop_and_read_time():
        stop_for_restart(node)
        assert store.kinds() == ["udp"] * 2
        return max(int(name.split("-")[2]) for name, _ in store.kept)

    node = new_node()
    store = Store(node)
    with node:
        with node.stream() as s:
            s.batch([trade("feed", b"by tcp")])
        (last_block_ns,) = receive_times()
        assert stop_and_read_time() == last_block_ns
        node.start(node.wrap)
        assert stop_and_read_time() == last_block_ns  # a run without events passes the time on
        send(node)
        last_block_ns = time.time_ns()  # as if the old process had taken a TCP batch only now
        store.kept[0] = ("udp-0-%d" % last_block_ns, store.kept[0][1])
        send(node)
        started_ns = time.time_ns()
        node.start(node.wrap)
        node.settled(2 * SOME)
        times = sorted(receive_times()[1:])
        assert times[0] == last_block_ns + 1 < times[SOME] < started_ns
        assert node.ledger()["log"]["own"] == 2 * SOME


def test_more_workers_lose_nothing_and_fewer_count_their_loss():
    node = new_node(ingest__workers=1)
    Store(node)

    def restart_with(workers):
        stop_for_restart(node)
        send(node)
        node.configure({**node.keys, "ingest.workers": workers})
        node.start(node.wrap)

    with node:
        restart_with(3)
        assert node.settled(SOME) == (SOME, {}, SOME)
        restart_with(1)
        _, drops, committed = node.settled(2 * SOME)
        assert drops == {"stopping": 2 * SOME - committed}
        node.heard("%d datagrams are dropped" % drops["stopping"])
        send(node)  # no socket is left without a reader
        assert node.settled(3 * SOME) == (3 * SOME, drops, committed + SOME)


@pytest.mark.parametrize("key", ["ingest.port", "ingest.address", "ingest.udp.enabled"])
def test_datagrams_for_a_socket_that_is_no_longer_configured_are_counted(key):
    values = {"ingest.port": free_port(), "ingest.address": "[127.0.0.2]", "ingest.udp.enabled": "false"}
    node = new_node()
    store = Store(node)
    with node, socket.socket(type=socket.SOCK_DGRAM) as s:
        stop_for_restart(node)
        s.sendto(b"", (node.host, node.port))
        s.setsockopt(socket.IPPROTO_UDP, UDP_SEGMENT, 100)
        s.sendto(bytes(950), (node.host, node.port))  # ten datagrams in one buffer
        node.configure({**node.keys, key: values[key]})
        node.start(node.wrap)
        assert node.settled(11) == (11, {"stopping": 11}, 0)
        assert store.kinds() == []
        assert_port_is_closed(node)


def test_an_overflow_during_a_restart_is_reported_and_counted_once():
    node = new_node(ingest__udp__receive_buffer_bytes="64KiB")
    Store(node)
    with node:
        stop_for_restart(node)
        send(node, 1000)
        node.start(node.wrap)
        _, drops, committed = node.settled(1000)
        assert drops == {"kernel": 1000 - committed}
        stop_for_restart(node)
        node.start(node.wrap)
        assert node.settled(1000) == (1000, drops, committed)
    assert re.findall(r"the kernel dropped (\d+)", node.stderr(100)) == [str(drops["kernel"])]


def test_the_new_allow_list_applies_to_the_waiting_datagrams():
    node = new_node()
    Store(node)
    with node:
        stop_for_restart(node)
        send(node)
        node.configure({**node.keys, "ingest.udp.allow": "[127.0.0.2/32]"})
        node.start(node.wrap)
        assert node.settled(SOME) == (SOME, {"source_denied": SOME}, 0)


@pytest.mark.parametrize("keys", [{"nonsense": 1}, {"data.dir": "/dev/null/data"}], ids=["config", "data"])
def test_a_failed_start_closes_the_port_and_reports_its_loss(keys):
    node = new_node()
    store = Store(node)
    node.start(node.wrap)
    stop_for_restart(node)
    send(node)
    node.configure({**node.keys, **keys})
    node.launch(node.wrap)
    assert node.ended() in (1, 2)
    node.heard("%d datagrams that arrived during the restart" % SOME)
    assert store.kinds() == []
    assert_port_is_closed(node)


@pytest.mark.parametrize("room", [0, 1])
def test_a_store_that_is_too_small_keeps_nothing_and_is_reported(room):
    node = new_node()
    store = Store(node, room)
    node.start(node.wrap)
    stop_for_restart(node)
    node.heard("the service needs FileDescriptorStoreMax")
    assert store.kinds() == []
    assert_port_is_closed(node)


def test_the_size_that_systemd_names_counts_even_if_the_probe_stays_open():
    node = new_node()
    store = Store(node)
    for room, kept in (2, ["udp", "udp"]), (1, []):
        node.start((*node.wrap, "env", f"FDSTORE={room}"))
        stop_for_restart(node)
        assert store.kinds() == kept
    node.heard("the service needs FileDescriptorStoreMax")


@pytest.mark.parametrize("wrapper, name, is_kept", [
    (("sh", "-c", 'exec "$@"', "sh"), "systemd/notify", True), (FORKS, "notify", False),
    (FILTERS, "systemd/notify", False), ((*FORKS, *FILTERS), "notify", False),
    (FILTERS, "notify", True)], ids=["exec", "fork", "filter", "fork and filter", "another supervisor"])
def test_sockets_are_kept_only_if_the_next_process_will_get_them(wrapper, name, is_kept):
    node = new_node()
    store = Store(node, name=name)
    node.start(node.wrap + wrapper)
    stop_for_restart(node)
    assert store.kinds() == (["udp", "udp"] if is_kept else [])
    assert ("the service's wrapper" in node.stderr(100)) != is_kept


def test_a_node_behind_a_wrapper_adopts_the_sockets_that_are_already_stored():
    node = new_node()
    store = Store(node)
    node.start(node.wrap)
    stop_for_restart(node)
    send(node)
    node.start(node.wrap + FORKS)
    assert node.settled(SOME) == (SOME, {}, SOME)
    stop_for_restart(node)
    assert store.kinds() == []
    assert_port_is_closed(node)


@pytest.mark.parametrize("hidden", ["LISTEN_FDS LISTEN_PID LISTEN_FDNAMES", "LISTEN_FDNAMES",
                                    "LISTEN_FDS NOTIFY_SOCKET"], ids=["all", "names", "supervisor"])
def test_a_node_starts_with_stored_sockets_whose_names_a_wrapper_hides(hidden):
    node = new_node()
    store = Store(node)
    node.start(node.wrap)
    node.wrap += ("env", *(word for name in hidden.split() for word in ("-u", name)))
    stop_for_restart(node)
    send(node)
    node.start(node.wrap)
    assert node.settled(SOME) == (SOME, {}, SOME)
    node.heard("a wrapper hides")
    for starts in 2, 3:  # the store still has the sockets, which each stop discards
        stop_for_restart(node)
        assert store.kinds() == ["udp", "udp"]
        node.start(node.wrap)
        send(node)
        assert node.settled(starts * SOME) == (starts * SOME, {}, starts * SOME)
    node.stop()


def test_a_udp_socket_of_the_wrapper_itself_is_left_alone():
    node = new_node()
    store = Store(node)
    node.start((*node.wrap, "bash", "-c", 'exec "$@" 7<>/dev/udp/127.0.0.1/%d' % node.port, "bash"))
    assert os.path.exists("/proc/%d/fd/7" % node.process.pid)
    stop_for_restart(node)
    assert store.kinds() == ["udp", "udp"] and "wrapper" not in node.stderr(100)


def test_sockets_that_a_wrapper_closes_or_replaces_leave_the_store():
    node = new_node()
    store = Store(node)
    with node:
        stop_for_restart(node)
        node.start((*node.wrap, "sh", "-c", 'exec "$@" 3>&- 4</dev/null', "sh"))
        assert store.kinds() == []
        send(node)
        assert node.settled(SOME) == (SOME, {}, SOME)
    assert node.stderr(100).count("a wrapper has closed or replaced") == 2


def test_a_kernel_without_cookies_for_namespaces_keeps_its_sockets():
    node = new_node()
    Store(node)
    node.wrap += tuple(preload("no_cookies", """
        #include <errno.h>
        #include <sys/socket.h>
        #include <sys/syscall.h>
        #include <unistd.h>
        int getsockopt(int fd, int level, int name, void *value, socklen_t *bytes)
        {
            if (level == SOL_SOCKET && name == SO_NETNS_COOKIE)
                return errno = ENOPROTOOPT, -1;
            return syscall(SYS_getsockopt, fd, level, name, value, bytes);
        }"""))
    with node:
        stop_for_restart(node)
        send(node)
        node.start(node.wrap)
        assert node.settled(SOME) == (SOME, {}, SOME)


def test_the_sockets_of_another_user_are_replaced():
    node = new_node(ingest__workers=1)
    store = Store(node)
    with node:
        stop_for_restart(node)
        assert store.kinds() == ["udp"]
        try:
            os.fchown(store.kept[0][1], os.geteuid() + 1, -1)
        except OSError:
            node.start(node.wrap)
            pytest.skip("this process may not give a file to another user")
        send(node)
        node.configure({**node.keys, "ingest.workers": 2})  # the second could not share the port with the first
        node.start(node.wrap)
        node.heard("previous network namespace or user")
        send(node)
        assert node.settled(2 * SOME) == (2 * SOME, {"stopping": SOME}, SOME)


def test_a_node_that_stops_before_it_has_a_cluster_reports_the_waiting_datagrams():
    node = Cluster("waits", tls=False)[1]
    Store(node)
    node.start(node.wrap)
    send(node)
    stop_for_restart(node)
    node.heard("%d datagrams are dropped" % SOME)


def test_the_leader_and_a_follower_restart_in_the_middle_of_a_feed():
    cluster, sent = Cluster("three", tls=False), 0
    node = cluster[1]
    Store(node)
    for member in cluster:
        member.start(member.wrap)
    cluster.init()
    for leader in node, cluster[2]:
        cluster.healthy()
        cluster.lead(leader)
        send(node)
        node.process.send_signal(signal.SIGINT)
        for _ in range(3 * SOME):
            send(node, 1)
            with contextlib.suppress(subprocess.TimeoutExpired):
                node.process.wait(0.002)  # spreads the feed over the stop
        assert node.ended() == 0
        node.start(node.wrap)
        sent += 4 * SOME
        assert node.seen(sent)["events"]["total"]["refused"] == 0
        cluster.together()
        assert cluster[3].status().events == sent
    cluster.stop()


def test_events_with_ids_that_go_to_two_nodes_survive_the_stop_of_either():
    cluster, keys = Cluster("two", tls=False), []

    def send_to_both():
        events = [trade("feed", b"%d" % (len(keys) + i)) for i in range(SOME)]
        keys.extend(map(event_key, events))
        with socket.socket(type=socket.SOCK_DGRAM) as s:
            for event in events:
                for node in cluster[1], cluster[2]:
                    s.sendto(event, (node.host, node.port))

    cluster.start()
    cluster.init()
    for node in cluster[1], cluster[2]:
        cluster.healthy()
        send_to_both()
        node.stop()
        send_to_both()
        node.start()
        wait_until(lambda: cluster[3].status().events >= len(keys), "the events are stored")
    assert sorted(event_key(event) for _, _, event in cluster[3].tail()) == sorted(keys)
    cluster.stop()


def test_nothing_is_kept_while_the_node_can_go_back():
    node = new_node()
    store = Store(node)
    take_log(node, "0.6")
    node.start(node.wrap)
    stop_for_restart(node)
    assert store.kinds() == []
    node.start(node.wrap)
    node.cli("cluster", "upgrade", "finish")
    stop_for_restart(node)
    assert store.kinds() == ["udp", "udp"]
