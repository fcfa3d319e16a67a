"""archive_rig.py - what the tests of the archive share: nodes with a bucket, and waiting for their uploads."""
import contextlib
import ctypes
import functools
import os
import pathlib
import shutil
import struct

from job_rig import reached
from sluice_node import WORK, ev, expect_equal, stored, trade, wait_until

# Segments are closed after a second, and leave the disk as soon as they are archived. Removals do not wait.
EAGER = {"log__segment_bytes": "1MiB", "dedupe__memory_bytes_max": "16MiB", "archive__delay_s_max": 1,
         "archive__local_days": 0, "archive__remove_after_s": 0}
LARGE = 400  # events in each record of send_large()


def in_store(endpoint, region, key, secret, url):
    """The settings for a store that speaks S3."""
    path = os.path.join(WORK, "credentials-" + key)
    with open(path, "w", encoding="ascii") as f:
        f.write("[default]\naws_access_key_id = %s\naws_secret_access_key = %s\n" % (key, secret))
    return {**EAGER, "archive__url": url, "archive__endpoint": endpoint, "archive__region": region,
            "archive__credentials__file": path}


def clone(data, to):
    """Copies data directories as the image of a whole machine would, so that their nodes cannot see it."""
    return shutil.copytree(data, to, ignore=shutil.ignore_patterns("archive-home", "table-home"))


def send(node, source, n=200):
    """Returns the index of their record."""
    return stored(node.port, [trade(source, b"%d" % i, i) for i in range(n)]).index


def send_large(node, source, records):
    """Without a seal, some 15 of these records end a segment, where its size says. Returns the last index."""
    for _ in range(records):
        index = stored(node.port, [trade(source, os.urandom(60), i) for i in range(LARGE)]).index
    return index


def packs_of(bucket):
    return sorted((*map(int, p.name.split("-")[:2]), p) for p in bucket.glob("packs/*.pack"))


def pack_versions(directory: str | pathlib.Path) -> set[int]:
    """The versions of the packs below a bucket or a data directory (pack_format.h, pack_file.h)."""
    versions = set()
    for path in pathlib.Path(directory).glob("*/*.pack"):
        with contextlib.suppress(FileNotFoundError):
            data = path.read_bytes()
            versions.add(struct.unpack_from("<I", data, data.rindex(b"LUICEPAK") - 8)[0])
    return versions


def of_first_pack(names):
    """Those paths or keys that belong to the pack of record 1. The first span of the tree has that number, too, and
    stays for ever once a checkpoint has been signed."""
    return [name for name in map(str, names) if "/%020d-" % 1 in name and "/tree/" not in name]


@functools.cache
def crc_of_byte(n):
    for _ in range(8):
        n = n >> 1 ^ (0x82F63B78 if n & 1 else 0)
    return n


def crc32c(data, crc=0):
    crc ^= 0xFFFFFFFF
    for byte in data:
        crc = crc_of_byte((crc ^ byte) & 0xFF) ^ crc >> 8
    return crc ^ 0xFFFFFFFF


def drop_state(path):
    """Makes a plain pack one without the section "base", as earlier releases could upload it (pack_format.h)."""
    zstd, data, size = ctypes.CDLL("libzstd.so.1"), path.read_bytes(), ctypes.c_size_t
    offset, packed, plain = struct.unpack_from("<QII", data, len(data) - 136)
    directory, out = ctypes.create_string_buffer(plain), ctypes.create_string_buffer(plain + 1024)
    expect_equal(zstd.ZSTD_decompress(directory, size(plain), data[offset:], size(packed)), plain, "the directory")
    renamed = directory.raw.replace(b"base".ljust(16, b"\0"), b"none".ljust(16, b"\0"))
    packed = zstd.ZSTD_compress(out, size(len(out)), renamed, size(plain), 1)
    trailer = struct.pack("<QIII", offset, packed, plain, crc32c(out[:packed])) + data[-116:-12]
    path.write_bytes(data[:offset] + out[:packed] + trailer + struct.pack("<I", crc32c(trailer)) + data[-8:])


def state(node):
    return node.status().archive


def archived(node, index):
    """By the node's own intervals, which decide where packs end."""
    reached(node, "archived", index, hurry=False)


def freed(node, index):
    wait_until(lambda: state(node).first_local_index > index, "record %d has left node %d" % (index, node.number))


def consumed(node, index):
    reached(node, "consumed", index)


@contextlib.contextmanager
def in_one_pack(node):
    """Runs a stopped node, and archives what it has written only afterwards. Otherwise a checkpoint may come after the
    end of its events' segment, and then it stays on the disk until more events come."""
    keys = node.keys
    node.configure({**keys, "archive.delay_s_max": 3600})
    with node:
        yield
        last = node.status().last_index
        reached(node, "archived", last)
        freed(node, last)
    node.configure(keys)


def problem(node, words):
    wait_until(lambda: words in state(node).problem, "the status says %r" % words)


def well(node):
    wait_until(lambda: state(node).is_listed and not state(node).problem, "the status has no problem")


def expect_events(node, source, n=200):
    """All of them come back, from whichever tier."""
    events = (ev.Event.FromString(raw) for _, _, raw in node.tail(node.status().first_index))
    expect_equal([e.id for e in events if e.source == source], [b"%d" % i for i in range(n)], "the ids of " + source)
