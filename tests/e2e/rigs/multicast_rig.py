"""multicast_rig.py - writes ITCH, IEX, their datagrams and captures, and makes up a day whose books it knows."""
import collections
import random
import socket
import struct
from collections.abc import Callable, Iterable

OPEN_S = 1720013400  # 2024-07-03T09:30:00 in New York
SYMBOLS = ["", "AAA", "BB.B", "QUIET"]  # by locate code
LAYOUTS = {"S": "c", "R": "8s20x", "A": "QcI8sI", "F": "QcI8sI4x", "E": "QIQ", "C": "QIQcI", "X": "QI", "D": "Q",
           "U": "QQII", "P": "QcI8sIQ", "Q": "Q8sIQc", "B": "Q", "z": "Q"}
Book = dict[tuple[bool, int], int]  # the size by (is it an ask, price)


def stock(locate: int) -> bytes:
    return SYMBOLS[locate].encode().ljust(8)


def itch(rows: Iterable[tuple]) -> list[bytes]:
    """A row has a type, a locate code and fields. Two messages share each microsecond from 09:30 on."""
    return [struct.pack(">cHQ" + LAYOUTS[kind], kind.encode(), locate, 34200 * 10**9 + n // 2 * 1000, *fields)
            for n, (kind, locate, *fields) in enumerate(rows)]


def opening() -> list[tuple]:
    return [("S", 0, b"O"), *(("R", n, stock(n)) for n in (1, 2, 3))]


def made_up_day(seed: int, messages: int) -> tuple[list[bytes], dict[str, Book]]:
    dice = random.Random(seed)
    rows = [*opening(), ("A", 3, 1, b"B", 7, stock(3), 10000)]
    orders: dict[int, list] = {}
    for n in range(len(rows), messages - 1):
        kind, price = dice.choice("AAFEXDU") if orders else "A", 10000 + 100 * dice.randrange(9)
        if kind in "AF":
            locate, side = 1 + n % 2, dice.choice([b"B", b"S"])
            orders[n] = [locate, side, price, 200]
            rows.append((kind, locate, n, side, 200, stock(locate), price))
            continue
        old = dice.choice(list(orders))
        order = orders.pop(old)
        rows.append((kind, order[0], old, *{"E": (100, n), "X": (100,), "D": (), "U": (n, 300, price)}[kind]))
        if kind == "U":
            orders[n] = [*order[:2], price, 300]
        elif kind != "D" and order[3] > 100:
            orders[old] = [*order[:3], order[3] - 100]
    books: dict[str, Book] = {name: collections.defaultdict(int) for name in SYMBOLS[1:]}
    for locate, side, price, size in [[3, b"B", 10000, 7], *orders.values()]:
        books[SYMBOLS[locate]][side == b"S", price] += size
    return itch([*rows, ("S", 0, b"C")]), books


def blocks(messages: list[bytes], order: str = ">") -> bytes:
    return b"".join(struct.pack(order + "H", len(m)) + m for m in messages)


def mold(first: int, messages: list[bytes], session: bytes = b"DAY1") -> bytes:
    return session.ljust(10) + struct.pack(">QH", first, len(messages)) + blocks(messages)


def line(messages: list[bytes], each: int = 10, session: bytes = b"DAY1") -> list[bytes]:
    return [mold(at + 1, messages[at:at + each], session) for at in range(0, len(messages), each)]


def iex(kind: bytes, flags: int, ns: int, *fields: int) -> bytes:
    return struct.pack("<cBQ8s" + "IqqI"[:len(fields)], kind, flags, OPEN_S * 10**9 + ns, stock(1), *fields)


def segment(protocol: int, first: int, messages: list[bytes], session: int = 77) -> bytes:
    body = blocks(messages, "<")
    return struct.pack("<BxHIIHHQQQ", 1, protocol, 1, session, len(body), len(messages), 0, first, 0) + body


def frame(datagram: bytes, tags: bytes = b"", to: str = "239.1.1.1") -> bytes:
    """Its port is 5000."""
    ip = struct.pack(">BxH5xB6x4s", 0x45, 28 + len(datagram), 17, socket.inet_aton(to))
    return bytes(12) + tags + b"\x08\0" + ip + struct.pack(">2xHH2x", 5000, 8 + len(datagram)) + datagram + b"FCS."


def ipv6(datagram: bytes) -> bytes:
    return struct.pack(">B3xHB37xH2x", 0x60, 8 + len(datagram), 17, 8 + len(datagram)) + datagram


def pcap(datagrams: list[bytes], seconds: int = OPEN_S, snap: int = 65535, link: int = 1,
         wrap: Callable[[bytes], bytes] = frame) -> bytes:
    return struct.pack("<IHH8xII", 0xa1b2c3d4, 2, 4, snap, link) + b"".join(
        struct.pack("<I4xII", seconds, len(f[:snap]), len(f)) + f[:snap] for f in map(wrap, datagrams))


def block(kind: int, body: bytes, order: str = "<") -> bytes:
    body += bytes(-len(body) % 4)
    return struct.pack(order + "II%dsI" % len(body), kind, len(body) + 12, body, len(body) + 12)


def unlike_section(datagrams: list[bytes], order: str, first: int) -> bytes:
    """A section of pcapng whose packets take turns among four unlike interfaces, and three kinds of block."""
    kinds: list[tuple[int, int, int, int, int, Callable[[bytes], bytes]]]
    kinds = [(1, 65535, 6, 10**6, 0, frame), (101, 0, 9, 10**9, OPEN_S - 5, lambda d: frame(d)[14:]),
             (113, 262144, 0x8a, 2**10, -10**6, lambda d: bytes(2) + frame(d)), (229, 1500, 0, 1, 0, ipv6)]
    kinds = kinds[first:] + kinds[:first]
    data = block(0x0a0d0d0a, struct.pack(order + "IHHq", 0x1a2b3c4d, 1, 0, -1), order) + block(0xbad, b"other", order)
    for link, snap, resolution, _, offset, _ in kinds:
        data += block(1, struct.pack(order + "H2xIHHB3xHHq4x", link, snap, 9, 1, resolution, 14, 8, offset), order)
    for n, datagram in enumerate(datagrams):
        *_, ticks, offset, wrap = kinds[n % 4]
        f = wrap(datagram)
        rest = struct.pack(order + "4I", *divmod((OPEN_S - offset) * ticks, 2**32), len(f), len(f)) + f
        if n == 4:
            data += block(3, struct.pack(order + "I", len(f)) + f, order)
        elif n == 5:
            data += block(2, struct.pack(order + "HH", n % 4, 9) + rest, order)
        else:
            data += block(6, struct.pack(order + "I", n % 4) + rest, order)
    return data


def pcapng(datagrams: list[bytes]) -> bytes:
    """Its frames have two VLAN tags."""
    frames = [frame(d, b"\x88\xa8\0\1\x81\0\0\2") for d in datagrams]
    return (block(0x0a0d0d0a, struct.pack("<IHHq", 0x1a2b3c4d, 1, 0, -1)) + block(1, struct.pack("<H2xI", 1, 65535)) +
            b"".join(block(6, struct.pack("<4xIIII", *divmod(OPEN_S * 10**6, 2**32), len(f), len(f)) + f)
                     for f in frames))
