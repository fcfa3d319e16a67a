"""test_node_producer.py - the JavaScript of docs/reference/wire-protocol.md works as written, with npm's protobufjs."""
import os
import re
import shutil
import time

import pytest

from pages import blocks, section, shell
from programs import from_npm
from sluice_node import ROOT, WAIT_S, Node, expect, expect_equal, trade, wait_until


@pytest.fixture(name="where")
def readers_directory(tmp_path):
    """It has the project's proto/, and the packages of npm."""
    shutil.copytree(os.path.join(ROOT, "proto"), tmp_path / "proto")
    (tmp_path / "node_modules").symlink_to(from_npm("protobufjs", "protobufjs", "protobufjs-cli"))
    (tmp_path / "package.json").write_text("{}")
    return tmp_path


def test_over_udp(where):
    """the program over UDP sends an event"""
    [program] = blocks(section("docs/reference/wire-protocol.md", "UDP"), "js")
    with Node("udp") as node:
        text, n = re.subn(r"\b7400\b", str(node.port), program)
        expect_equal(n, 1, "places of the port")
        (where / "example.js").write_text(text)
        shell("node example.js", where, ())
        wait_until(lambda: node.status().events == 1, "the event is committed")
        e = node.json("get", "43", "--source", "my-feed")
    expect_equal((e["type"], e["symbol"], e["trade"]),
                 ("TRADE", "AAPL", {"price": "18750", "priceScale": 2, "size": "100", "venue": "XNAS"}), "the event")
    expect(abs(time.time() - int(e["timestampNs"]) / 1e9) < 2 * WAIT_S, "the event's time is not its sending")


def test_generated_code(where):
    """the code that the page's command makes loads, and reads an event"""
    with open(os.path.join(ROOT, "docs/reference/wire-protocol.md"), encoding="utf-8") as page:
        [command] = re.findall(r"^\| Node \| `npm install protobufjs protobufjs-cli && ([^`]*)` \|", page.read(),
                               re.MULTILINE)
    (where / "event").write_bytes(trade("here", b"id", n=7))
    (where / "feed.js").write_text("""
const { sluice: { v1 } } = require('./sluice.js');
const e = v1.Event.decode(require('fs').readFileSync('event'));
const f = v1.ClientFrame.encode({ hello: { protocol: 1 } }).finish();
console.log(e.symbol, e.trade.price.toString(), f.length);
""")
    expect_equal(shell("PROTO=proto\n%s\nnode feed.js" % command, where, ()), "SYM7 1875007 4\n", "what it reads")
