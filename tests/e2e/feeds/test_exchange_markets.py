"""test_exchange_markets.py - whole markets: the order and overlap of REST requests, quotas, depths and contracts."""
import json
import subprocess
from decimal import Decimal
from typing import Any

import pytest

from exchange_rig import Exchange
from sluice_node import BIN, Node, wait_until
from test_descriptions import Replay, collecting, events
from test_exchange_rest import HANGS, Venue, collector, feed, gaps, stored


@pytest.fixture(scope="module")
def node() -> Node:
    one = Node()
    one.start()
    return one


def test_expiring_trades_first(node: Node) -> None:
    """after a reconnect, the busy symbol's trades are fetched before those of the thin symbols around it"""
    with Venue() as x:
        markets = [x.beside(name + "USDT") for name in "ABCDE"]
        busy = markets[2]
        for market in markets:
            market.ms -= 5000
            market.step_ms = 10 if market is busy else 1000
        with collector(node, feed(x, "expiring", "trades", *(market.symbol for market in markets))):
            for market in markets:
                market.wait_subscribed("trades")
                market.trade()
            wait_until(lambda: len(stored(node, "expiring")) == 5, "the first trades")
            x.drop()
            for market in sorted(markets, key=lambda one: one is not busy):
                market.wait_subscribed("trades", 2)
                market.trade(times=0)
                market.trade()
            wait_until(lambda: len(stored(node, "expiring")) == 15 and not gaps(node, "expiring"), "all trades")
        assert busy.symbol in next(path for _, path in x.requests if "limit=1000" in path)


def test_requests_overlap(node: Node) -> None:
    """a poll does not wait for the responses to earlier ones"""
    with Venue() as x:
        x.answers["openInterest"] = lambda _: HANGS
        with collector(node, feed(x, "distant", "open_interest", *(f"S{i}USDT" for i in range(12)))) as c:
            wait_until(lambda: sum("openInterest" in path for _, path in x.requests) >= 12, "all polls")
            assert "cannot ask" not in c.log.read_text(), "a poll has waited for another one's timeout"


@pytest.mark.parametrize("words, refusal", [
    ([f"S{i}" for i in range(334)], '"S333" exceeds the limit of 10 connections or 1000 subscriptions'),
    (["A", "--depth", "10"], "depth takes 5 or 20")])
def test_refusals(words: list[str], refusal: str) -> None:
    """a selection that Hyperliquid does not offer is refused before the collector connects"""
    result = subprocess.run([f"{BIN}/sluice", "collect", "hyperliquid", *words, "--url", "ws://127.0.0.1:1", "--check"],
                            capture_output=True, text=True)
    assert result.returncode == 2 and refusal in result.stderr


@pytest.mark.parametrize("words, more", [([], {}), (["--depth", "20"], {}), (["--depth", "5"], {"fast": True})])
def test_fast_books(node: Node, words: list[str], more: dict[str, Any]) -> None:
    """only a depth of 5 subscribes to Hyperliquid's fast books"""
    with Exchange("hyperliquid") as x, collecting(node, *x.words("books"), *words):
        x.wait_subscribed("books")
        assert json.loads(x.received[0])["subscription"] == {"type": "l2Book", "coin": x.symbol, **more}


def test_contracts(node: Node) -> None:
    """OKX's liquidations get a base_size, and a collector that lacks the list neither doubles nor loses them"""
    contracts: dict[str, dict[str, Any]] = {
        "LINEAR": dict(ctType="linear", ctVal="0.01", ctMult="10"), "INVERSE": dict(ctType="inverse", ctVal="100"),
        "UNKNOWN": dict(ctVal=""), "HUGE": dict(ctVal="1e19")}
    with Replay("okx") as x:
        listing = dict(data=[dict(one, instId=name, state="live") for name, one in contracts.items()])
        details = [dict(side="sell", sz="3", bkPx="50", ts=str(x.ms))]
        x.script = {f"/api/v5/public/instruments?instType={kind}": [listing] for kind in ("SPOT", "SWAP", "FUTURES")}
        x.script["liquidation-orders"] = [x._wrap("liquidation-orders", dict(instId=name, details=details))
                                          for name in (*contracts, "LAST")]
        words = "--url", x.url, "--channels", "liquidations"
        with collecting(node, "okx", *contracts, *words, "--rest-url", x.rest_url) as log:
            wait_until(lambda: len(events(node, "okx")) == 4, "the liquidations")
        assert "UNKNOWN is stored without base_size" in log()
        with collecting(node, "okx", *contracts, "LAST", *words) as log:
            wait_until(lambda: "LAST" in [e["symbol"] for e in events(node, "okx")], "the second collector's events")
        assert "give rest_url" in log() and "refused" not in log()
    assert sorted((e["symbol"], e["extra"]["base_size"]) for e in events(node, "okx")) == [
        ("HUGE", None), ("INVERSE", 6), ("LAST", None), ("LINEAR", Decimal("0.3")), ("UNKNOWN", None)]
