"""outside.py QEMU ARGUMENT... - gives the machine of run.sh its network cards, and is the sender outside it.

Each card is on a tap device, in a network namespace that this process makes for itself. This program copies the
machine's console to stdout, and carries out the requests that cards.sh prints there:

    outside: send ADDRESS COUNT PADDING     sends trades over UDP, each with so many bytes of padding
    outside: link DRIVER on|off             plugs or unplugs a card's cable
"""
import ctypes
import itertools
import json
import socket
import struct
import subprocess
import sys
import time

CLONE_NEWNET = 0x40000000
PORT = 7400
# The driver, N of the network 10.9.N.0/24, QEMU's device, and whether the tap has several queues.
CARDS = [("virtio_net", 3, "virtio-net-pci,mq=on,vectors=6", True), ("igb", 4, "igb", False)]
ids = itertools.count()


def varint(n: int) -> bytes:
    return bytes([n]) if n < 128 else bytes([n % 128 + 128]) + varint(n // 128)


def field(number: int, data: bytes) -> bytes:
    return varint(number * 8 + 2) + varint(len(data)) + data


def trade(padding: int) -> bytes:
    """A new Event of event.proto."""
    kind, timestamp, price_and_size = b"\x08\x01", struct.pack("<BQ", 0x21, time.time_ns()), b"\x08\x02\x18\x01"
    return b"".join([kind, field(2, b"outside"), field(3, b"%d" % next(ids)), timestamp, field(5, b"SYM"),
                     field(6, price_and_size), field(100, bytes(padding)) if padding else b""])


def send(address: str, count: int, padding: int) -> None:
    """Each datagram has its own source port, so the card spreads them over its queues."""
    for _ in range(count):
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as s:
            s.sendto(trade(padding), (address, PORT))


def add_card(driver: str, n: int, device: str, has_queues: bool) -> list[str]:
    """Makes the tap, and returns QEMU's options for the card."""
    tap, mac = f"tap{n}", f"02:00:00:00:00:{n:02}"
    subprocess.run(["ip", "-batch", "-"], check=True, text=True, input=f"""
        tuntap add {tap} mode tap {"multi_queue" * has_queues}
        link set {tap} addrgenmode none mtu 9001
        link set {tap} up
        address add 10.9.{n}.2/24 dev {tap}
        neighbour add 10.9.{n}.1 lladdr {mac} dev {tap}\n""")
    return ["-netdev", f"tap,id={tap},ifname={tap},script=no,downscript=no" + ",queues=2" * has_queues,
            "-device", f"{device},id={driver},netdev={tap},mac={mac},romfile="]


def main(command: list[str]) -> int:
    if ctypes.CDLL(None).unshare(CLONE_NEWNET) != 0:
        sys.exit("cannot make a network namespace")
    devices = subprocess.check_output([command[0], "-device", "help"], text=True)
    for card in CARDS:
        if card[0] != "igb" or 'name "igb"' in devices:
            command += add_card(*card)
    monitor, theirs = socket.socketpair()
    command += ["-chardev", f"socket,id=monitor,fd={theirs.fileno()}", "-mon", "monitor,mode=control"]
    monitor.sendall(b'{"execute": "qmp_capabilities"}')
    with subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *command], stdin=subprocess.DEVNULL, text=True,
                          stdout=subprocess.PIPE, errors="replace", pass_fds=[theirs.fileno()]) as qemu:
        for line in qemu.stdout or ():
            match line.split():
                case ["outside:", "send", address, count, padding]:
                    send(address, int(count), int(padding))
                case ["outside:", "link", driver, state]:
                    request = {"execute": "set_link", "arguments": {"name": driver, "up": state == "on"}}
                    monitor.sendall(json.dumps(request).encode())
                case _:
                    print(line, end="", flush=True)
    return qemu.returncode


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
