"""questions_nodes.py - the nodes of questions.py: one that is loaded, and copies of it in the later states.

Each state has a directory, with the file `ready` once it is complete. That file holds the log's last index after the
load. A complete directory is used as it is, and any other is made again.
"""
import functools
import glob
import json
import os
import pathlib
import shutil
import subprocess
import time

from sluice_node import BIN, Node, expect_equal, free_port, wait_until

STATES = ("open", "sealed", "packed", "archived")
DAY_S, YEAR_S = 86400, 365 * 86400
# No job changes the state of the events while they are queried.
CALM = {"log.segment_age_s_max": DAY_S, "log.pack_after_s": YEAR_S, "log.pack_padded_after_s": YEAR_S,
        "log.scrub_bytes_per_s": 0}
HURRY = {"sealed": {"log.segment_age_s_max": 1},
         "packed": {"log.segment_age_s_max": 1, "log.pack_after_s": 0, "log.pack_padded_after_s": 0},
         "archived": {"archive.delay_s_max": 1}}
JOBS_S = 3600


def wait_for_rest(node: Node, quiet_s: float) -> None:
    """Waits until the node has its indexes, and has used less than a twentieth of a processor for `quiet_s`."""
    def is_quiet() -> bool:
        clock = ~node.process.pid << 3 | 2  # the id that clock_getcpuclockid() makes
        before = time.clock_gettime(clock)
        time.sleep(quiet_s)
        return time.clock_gettime(clock) - before < quiet_s / 20

    node.cli("wait", "--for", "indexed", "--timeout", "290")
    if "archive.url" in node.keys:
        wait_until(lambda: node.status().archive.is_listed, "the bucket is listed")
    wait_until(is_quiet, "the node rests", JOBS_S)


def load(node: Node, files: list[str]) -> int:
    accepted = 0
    for path in files:
        summary = subprocess.run([os.path.join(BIN, "sluice"), "send", "--address", "127.0.0.1:%d" % node.port,
                                  "--quiet", "--json-summary", "--history", "--row-ids", "--csv", path],
                                 env={**os.environ, "XDG_STATE_HOME": node.home}, stdout=subprocess.PIPE, check=True)
        accepted += json.loads(summary.stdout)["accepted"]
    return accepted


def has_reached(node: Node, state: str, last_index: int) -> bool:
    if state == "archived":
        return bool(node.status().archive.first_local_index > last_index)
    # The name of a segment ends with its first index.
    if state == "sealed":  # a segment's file is only closed by the record after its seal, so this repeats a default
        node.set("event.bytes_max", "16384")
    is_later = [int(path[-20:-4], 16) > last_index for path in glob.glob(glob.escape(node.data) + "/log/0*.seg")]
    return any(is_later) if state == "sealed" else all(is_later)


def bring_to(node: Node, state: str, keys: dict[str, object], last_index: int) -> None:
    node.configure({**keys, **HURRY[state]})
    with node:
        wait_until(lambda: has_reached(node, state, last_index), "the events are " + state, JOBS_S)
        wait_for_rest(node, 1.1)  # some jobs look for work once a second


def fill(node: Node, keys: dict[str, object], home: str, events: int) -> int:
    """Loads the CSV files, of which only the last one stays in the open segment. Returns the log's last index."""
    *older, newest = sorted(glob.glob(glob.escape(home) + "/*.csv"))
    node.configure(keys)
    with node:
        accepted, last_index = load(node, older), node.status().commit_index
    bring_to(node, "sealed", keys, last_index)
    node.configure(keys)
    with node:
        expect_equal(accepted + load(node, [newest]), events, "accepted events")
        last_index = node.status().commit_index
        wait_for_rest(node, 1.1)
    return int(last_index)


@functools.cache
def node_in(state: str, home: str, events: int) -> Node:
    """A stopped node in `home`/`state`, with the events of `home` in that state."""
    ready = pathlib.Path(home, state, "ready")
    if not ready.exists():
        shutil.rmtree(ready.parent, ignore_errors=True)
    node = Node(str(ready.parent))
    keys: dict[str, object] = {**node.keys, **CALM, "http.listen": "127.0.0.1:%d" % free_port()}
    if state == "archived":
        keys |= {"archive.url": os.path.join(node.home, "bucket"), "archive.local_days": 0,
                 "archive.delay_s_max": DAY_S, "archive.cache_bytes_max": "1GiB"}
    if not ready.exists():
        if state == "open":
            last_index = fill(node, keys, home, events)
        else:
            before = node_in(STATES[STATES.index(state) - 1], home, events)
            subprocess.run(["cp", "-a", before.data, node.data], check=True)
            last_index = int(pathlib.Path(before.home, "ready").read_text(encoding="ascii"))
            bring_to(node, state, keys, last_index)
        subprocess.run(["sync", "-f", node.home], check=True)
        ready.write_text(str(last_index), encoding="ascii")
    node.configure(keys)
    return node
