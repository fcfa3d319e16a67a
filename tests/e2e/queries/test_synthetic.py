"""test_synthetic.py - the events of `sluice bench` and `--generate` never mix with those of real symbols."""
import re

from sluice_node import Node


def test_synthetic_events_have_symbols_that_no_market_has() -> None:
    with Node("synthetic", log__segment_bytes="4MiB", dedupe__memory_bytes_max="16MiB") as node:
        address = f"127.0.0.1:{node.port}"
        node.cli("bench", "--to", address, "--seconds", "1", "--rate", "200", "--batch", "10")
        node.cli("send", "--generate", "3000", "--symbols", "10000", "--address", address)
        node.cli("send", "--generate", "500", "--source", "few", "--address", address)
        for source, form in ("bench", "ZZ[A-F]~"), ("generate", "[A-Z]{2,3}~"), ("few", "[A-Z]{2}~"):
            symbols = node.cli("query", "--source", source, "--group-by", "symbol").stdout.decode().split()[1::2]
            assert symbols and [s for s in symbols if not re.fullmatch(form, s)] == []
