"""test_exchange_odd.py - an exchange's unchanged rates, negative prices and mistyped symbols."""
import json
from typing import Any

import pytest
from websockets.legacy.protocol import broadcast

from sluice_node import Node, wait_until
from test_descriptions import NEXT_MS, Replay, collecting, events
from test_exchange_rest import Venue, collector, feed
from test_exchange_watch import edited


@pytest.fixture(scope="module")
def node() -> Node:
    one = Node()
    one.start()
    return one


def test_funding_period(node: Node) -> None:
    """a new period gets the last rate; after a lost rate, the stream is subscribed again instead"""
    changes: list[dict[str, Any]] = [
        dict(fundingRate="1", nextFundingTime=NEXT_MS), dict(fundingRate="2"), dict(nextFundingTime=NEXT_MS + 1000),
        dict(markPrice="5"), dict(fundingRate="x"), dict(nextFundingTime=NEXT_MS + 2000)]
    with Replay("bybit") as x:
        x.script = {'"subscribe"': [dict(type="delta", ts=x.ms + i, data=dict(one, symbol=x.symbol))
                                    for i, one in enumerate(changes)]}
        with collecting(node, *x.words("funding")) as log:
            wait_until(lambda: any("unsubscribe" in text for text in x.received), "a new subscription")
            wait_until(lambda: len(events(node, "bybit")) >= 3, "the rates")
    assert [(e["extra"]["rate"], (e["extra"]["next_time"] or "")[17:19]) for e in events(node, "bybit")] == [
        (1, "00"), (2, ""), (2, "01")]
    assert f"the funding of {x.symbol} is unreadable" in log()


def test_negative_price(node: Node) -> None:
    """a spread's open interest is stored without base_size, and the log names the stream"""
    with Replay("deribit") as x:
        x.script = {"ticker.": [x._wrap("ticker", dict(instrument_name=x.symbol, timestamp=x.ms + i, mark_price=price,
                                                       open_interest=20)) for i, price in enumerate((-2.5, 0, 4))]}
        with collecting(node, *x.words("open_interest")) as log:
            wait_until(lambda: len(events(node, "deribit")) == 3, "all values")
    assert [e["extra"]["base_size"] for e in events(node, "deribit")] == [None, None, 5]
    assert f"{x.symbol}/open_interest has a price of 0 or less" in log() and "unreadable" not in log()


class Closing(Venue):
    """Greets, names the symbols that it accepts, and closes the connection for any other, as Hyperliquid does."""

    async def _serve(self, ws: Any) -> None:
        await ws.send("Websocket connection established.")
        await super()._serve(ws)

    def _subscription(self, ws: Any, channel: str, text: str) -> None:
        if "TYPO" in text:
            ws.transport.close()
        elif not ws.transport.is_closing():
            broadcast([ws], json.dumps(dict(channel="subscriptionResponse", data=json.loads(text))))
            self.subscribers[channel].add(ws)


@pytest.mark.parametrize("source", ["listed", "listless"])
def test_symbol_that_closes_the_connection(node: Node, source: str) -> None:
    """the list keeps it from being subscribed; without a list it is found, even as the first symbol"""
    with Closing("hyperliquid") as x:
        x.answers["info"] = lambda _: dict(universe=[dict(name=x.symbol)]) if source == "listed" else 404
        with collector(node, edited(feed(x, source, "trades", "TYPO", x.symbol), "list_body:", "#")) as c:
            c.says("TYPO/trades: the exchange")
            wait_until(lambda: x.trade() and events(node, source), "a trade of the other symbol")
    assert any("TYPO" in text for text in x.received) == (source == "listless")
    assert f"{x.symbol}/trades" not in c.log.read_text()
