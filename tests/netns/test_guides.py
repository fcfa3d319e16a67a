"""test_guides.py - the examples of the guides to XDP, multicast and exchanges, at their own addresses and interfaces.

Each case runs in a network namespace without a route out. The commands for exchanges get the addresses of a mock.
"""
import gzip
import shutil
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

import multicast_rig
from exchange_rig import Exchange
from lab import PORT, Net, book
from link_rig import Reader, events_of, feeds_file
from pages import blocks, command_words, expect_shown, introduction, section, shell
from sluice_node import BIN, ROOT, WAIT_S, Node, ev, trade, wait_until
from test_exchange_rest import Venue

XDP, MULTICAST = "docs/operate/xdp.md", "docs/send/multicast.md"
ITCH, EXCHANGES = "docs/collect/exchange-multicast.md", "docs/collect/exchanges.md"
DAY, _ = multicast_rig.made_up_day(1, 100)
IEX_TRADE = multicast_rig.iex(b"T", 0, 1, 30, 990500, 42)
TOPS = 0x8003


@pytest.fixture(name="host", autouse=True)
def own_host() -> Iterator[Net]:
    """The case, its threads and its processes all run in this namespace."""
    host = Net()
    with host.inside():
        yield host
    host.close()


@pytest.fixture(name="node")
def default_node(host: Net, tmp_path: Path) -> Iterator[Node]:
    with Node(tmp_path.name, port=PORT, net=host) as node:
        yield node


def configured(host: Net, where: Path, text: str) -> Node:
    """A node with the section's configuration."""
    node = Node(where.name, net=host)
    [config] = blocks(text, "yaml")
    Path(node.config).write_text(f"data: {{dir: {node.data}}}\nadmin: {{socket: {node.socket}}}\n{config}")
    return node


def neighbour(host: Net, interface: str, network: str) -> socket.socket:
    """Gives the host an interface with the address NETWORK.10. Returns a UDP socket at NETWORK.5, across that link."""
    other = Net()
    host.run(f"ip link add {interface} type veth peer name peer netns {other.path}")
    for net, name, number in (host, interface, 10), (other, "peer", 5):
        net.run(f"ip addr add {network}.{number}/24 dev {name}")
        net.run(f"ip link set {name} up")
    wait_until(lambda: "state UP" in host.run("ip link show " + interface) and
               "state UP" in other.run("ip link show peer"), "the link is up")
    sender = other.socket(socket.AF_INET, socket.SOCK_DGRAM)
    sender.bind((network + ".5", 5001))
    sender.settimeout(WAIT_S)
    other.close()  # the socket keeps the namespace alive
    return sender


def wait_joined(host: Net, interface: str, group: str) -> None:
    wait_until(lambda: group in host.run("ip maddr show dev " + interface), f"{interface} has joined {group}")


def test_xdp(host: Net, tmp_path: Path) -> None:
    """the configuration turns native XDP on, and order books are dropped only after the promotion"""
    text = section(XDP, "Turn it on")
    shadow, promote, tap = command_words(section(XDP, "The policy"))
    with neighbour(host, "eth0", "192.0.2") as sender, configured(host, tmp_path, text) as node:
        # With a mounted bpffs, the program shares the interface.
        expect_shown(text.replace(" single ", " ... "), node.cli("xdp", "status").stdout.decode())
        sender.connect(("192.0.2.10", PORT))
        node.cli(*shadow)
        sender.send(book("feed", b"kept"))
        wait_until(lambda: events_of(node, "feed"), "the book is stored")
        node.cli(*promote)
        with subprocess.Popen([BIN + "/sluice", *tap, "--config", node.config], stdout=subprocess.PIPE) as process:
            try:
                wait_until(lambda: sender.send(book("feed", b"dropped")) and process.poll() is not None, "five drops")
            finally:
                process.kill()
            assert (process.communicate()[0].count(b"type_dropped"), process.returncode) == (5, 0)
        assert len(events_of(node, "feed")) == 1


def test_multicast_on_loopback(tmp_path: Path) -> None:
    """the sample configuration receives both lines"""
    text = section(MULTICAST, "Try it")
    daemon, send, status = "".join(blocks(text, "sh")).splitlines()
    shutil.copytree(Path(ROOT, "deploy/config"), tmp_path / "deploy/config")
    printed = shell(f"""{daemon} & trap 'kill $!; wait $!' EXIT
                        until {status} | grep -q '^role *leader'; do kill -0 $!; sleep 0.1; done
                        {send}
                        until [ $({status} | grep -c 'on lo  *[1-9]') = 2 ]; do kill -0 $!; sleep 0.1; done
                        {status}""", tmp_path, ())
    expect_shown(text.replace("receiving", "..."), printed)  # on a busy machine, the lines are silent by now


def test_multicast_on_two_networks(host: Net, tmp_path: Path) -> None:
    """each line of the page's configuration delivers its sender's events"""
    with (neighbour(host, "eth1", "10.1.0") as a, neighbour(host, "eth2", "10.2.0") as b,
          configured(host, tmp_path, section(MULTICAST, "Configuration")) as node):
        for sender, interface, group in (a, "eth1", "232.1.1.1"), (b, "eth2", "232.1.1.2"):
            wait_joined(host, interface, group)
            sender.sendto(trade("feed", group.encode()), (group, 5000))
        wait_until(lambda: len(events_of(node, "feed")) == 2, "an event of each line")


def test_itch_and_iex_live(host: Net, node: Node) -> None:
    """ITCH's collector reads both lines and asks for lost messages, and IEX's collector selects its symbols"""
    itch, iex = (words[1:] for words in command_words(section(ITCH, "Live feeds")))
    with neighbour(host, "eth1", "10.0.0") as a, neighbour(host, "eth2", "10.2.0") as b:
        with Reader(PORT, *itch, "--date", "2024-07-03", "--history"):  # the day of the test's messages
            wait_joined(host, "eth1", "239.1.1.1")
            wait_joined(host, "eth2", "239.1.1.2")
            a.sendto(multicast_rig.mold(1, DAY[:20]), ("239.1.1.1", 5000))
            wait_until(lambda: events_of(node, "itch"), "the events of line A")
            b.sendto(multicast_rig.mold(31, DAY[30:40]), ("239.1.1.2", 5000))
            assert a.recv(100).startswith(multicast_rig.mold(21, [])[:-2])  # `a` has the request server's address
        with Reader(PORT, *iex, "--history"):
            wait_joined(host, "eth1", "239.1.2.1")
            trades = [IEX_TRADE, IEX_TRADE.replace(b"AAA ", b"AAPL")]
            a.sendto(multicast_rig.segment(TOPS, 1, trades), ("239.1.2.1", 5000))
            assert [e.symbol for e in wait_until(lambda: events_of(node, "iex"), "a trade")] == ["AAPL"]


def test_itch_and_iex_files(node: Node, tmp_path: Path) -> None:
    """one command loads a compressed daily file and a compressed capture"""
    capture = multicast_rig.pcap([multicast_rig.segment(TOPS, 1, [IEX_TRADE])])
    (tmp_path / "tops.pcap.gz").write_bytes(gzip.compress(capture))
    (tmp_path / "12302019.NASDAQ_ITCH50.gz").write_bytes(gzip.compress(multicast_rig.blocks(DAY)))
    shell("export XDG_STATE_HOME=$PWD\n" + blocks(section(ITCH, "Files"), "sh")[0], tmp_path, ())
    wait_until(lambda: events_of(node, "itch") and events_of(node, "iex"), "the events of both files")


def addresses(mock: Exchange) -> list[str]:
    return ["--url", mock.url, "--rest-url", mock.rest_url]


@pytest.mark.parametrize("name, others, wanted", [
    ("binance", ["ETHUSDT"], {"BTCUSDT", "ETHUSDT"}), ("kraken", [], {"BTC/USD"}),
    ("binance-futures", ["BTCUSDC"], {"BTCUSDT_PERP", "BTCUSDC_PERP"})])
def test_exchange(node: Node, name: str, others: list[str], wanted: set[str]) -> None:
    """the collector stores a trade of each symbol that the example names or matches"""
    commands = command_words(introduction(EXCHANGES) + section(EXCHANGES, "Patterns"))
    [words] = [words[1:] for words in commands if words[1] == name]
    with Venue(name) as mock:
        markets = [mock, *map(mock.beside, others)]
        mock.lists(mock.symbol, *others)
        with Reader(PORT, *words, *addresses(mock)):
            for market in markets:
                market.wait_subscribed("trades")
                market.trade()
            wait_until(lambda: {e.symbol for e in events_of(node, name) if e.type == ev.TRADE} == wanted, "the trades")


def test_probe(tmp_path: Path) -> None:
    """each probe succeeds, and that of Binance's trades prints the page's lines"""
    text = section(EXCHANGES, "Probe an exchange")
    okx, binance, from_file = blocks(text, "sh")[0].splitlines()
    with Venue("okx") as mock:
        mock.symbol = "BTC-USDT-SWAP"
        mock.answers["instruments"] = lambda _: dict(data=[dict(instId=mock.symbol, state="live")])
        mock.greetings["trades"] = [mock.trade_message(mock.trade(times=0))]
        # The mock has no channels for derivatives.
        shell(" ".join([okx, "--channels trades,books", *addresses(mock)]), tmp_path, ["event of BTC-USDT-SWAP"])
    with Venue("binance") as mock:
        mock.lists(mock.symbol)
        mock.greetings["trades"] = [{"e": "serverShutdown"}, mock.trade_message(mock.trade(times=0))]
        shutil.copy(feeds_file([{"from": "binance", "symbols": [mock.symbol], "channels": ["trades"],
                                 "url": mock.url, "rest_url": mock.rest_url}]), tmp_path)
        assert sorted(shell(from_file, tmp_path, ()).splitlines()) == sorted(blocks(text, "text")[0].splitlines())
        euro = mock.beside("BTCEUR")
        mock.lists(mock.symbol, euro.symbol)
        mock.greetings["trades"].append(euro.trade_message(euro.trade(times=0)))
        shell(" ".join([binance, *addresses(mock)]), tmp_path, ["*EUR matches 1"])
