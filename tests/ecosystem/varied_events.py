"""varied_events.py - events that fill every column of a query's answer, for python_cases.py."""
import random
import time
from decimal import Decimal

from sluice import _protobuf as pb

NOW = time.time_ns()


def as_dicts(n, source, decimals):
    """Events of all types, with every field present in some and absent in others."""
    def some(**pools):
        return {name: random.choice(pool) for name, pool in pools.items() if random.random() < 0.6}

    def numbers(*names):
        scale = random.randint(0, decimals)
        return {name: Decimal(random.choice([1, 18749, 2 ** 62 + 1, random.randrange(1, 10 ** 13)])).scaleb(-scale)
                * (random.choice([1, 1, -1]) if "price" in name else 1) for name in names}

    def side():
        return [(Decimal(level - 3) / 4, Decimal(level + 1) / 8, random.choice([0, 7]))
                for level in range(random.choice([0, 1, 3, 3, 3, 40]))]
    feed = dict(sequence=[1, 2 ** 63 - 1, 2 ** 64 - 1], currency=["USD"], venue_timestamp=[NOW - 1])
    kinds = [lambda: numbers("price", "size") | some(
                 venue=["XNAS"], conditions=["@ FT"], trade_id=["7"], aggressor=["buy", "sell"], corrects=["ä"],
                 **feed),
             lambda: dict(cancels="1"), lambda: dict(price=0, size=1),
             lambda: numbers("bid_price", "bid_size") | some(bid_venue=["ARCX"], conditions=["R"], **feed),
             lambda: dict(bid_price=0, ask_price=1.25, ask_size=2, ask_venue="Q"),
             lambda: dict(type="orderbook", bids=side()[::-1], asks=side()) | some(
                 is_snapshot=[True], venue=["X"], **feed),
             lambda: dict(open=1, high=2.5, low=0, close=2, length_ns=10 ** 9) | some(
                 volume=[0.5], vwap=[1.75], trades=[3], venue=["XNYS"], currency=["EUR"]),
             lambda: dict(type="news") | some(schema=["v1"], body=[
                 "text €\0𝄞", "x" * 16_000, b"\xff", b"\xc0\x80", b"\xed\xa0\x80", random.randbytes(9)]),
             lambda: dict(type="ping", extra={"n": 1}, extra_is_whole=True) | some(
                 timestamp_assigned=[True], envelope=[{"source": "a"}]),
             lambda: dict(type="trade", extra={"n": 2}, extra_is_whole=True)]
    for i in range(n):
        yield some(attributes=[{"desk": "zürich"}, {"a": "1", "b": "2"}],
                   traceparent=["00-" + "ab" * 16 + "-" + "cd" * 8 + "-01"],
                   extra=['{ "a b" : [1.50, "\\" \x7f\x85 \\\\" ] }', {"fee": 1}],
                   id=[x + b"%d" % i for x in (b"a:", b"\0", b"\xff", "é€".encode(), b"\xc2\x85")] + [
                       "text:hex:%d" % i]) | random.choice(kinds)() | dict(
            time=NOW + i, source=source, symbol=random.choice(["A", "ÖMV", "BRK.B"]))


def as_bytes(source):
    """Serialized events with fields of the producer's own, long varints, and the largest numbers."""
    own = pb.number(100, 5) + b"\xad\x06abcd" + pb.fixed(102, 2 ** 64 - 1) + pb.text(103, "x")
    pairs = b"".join(pb.message(10, pb.text(1, key) + pb.text(2, value)) for key, value in (("b", ""), ("a", "1")))
    trade = pb.signed(1, 1 - 2 ** 63) + pb.number(3, 2 ** 63 - 1)
    for i, (kind, rest) in enumerate(10 * [
            (1, pb.message(6, trade) + own), (1, pb.message(6, own + trade)), (1, pairs + pb.message(6, trade)),
            (1, pb.message(6, trade + pb.fixed(11, 2 ** 63))), (1, pb.message(6, b"\x08\x82\x80\x00\x18\x01")),
            (3, pb.message(8, pb.message(1, own) + pb.message(2, b"") + pb.message(1, pb.signed(1, -1)))),
            (64, pb.message(9, own)), (1, pb.message(6, trade) + pb.text(12, "own")),
            (1, pb.message(6, trade + pb.text(12, b"\xff"))), (1, pb.message(6, trade) + pb.text(13, "own"))]):
        yield pb.number(1, kind) + pb.text(2, source) + pb.fixed(4, NOW + 10 ** 6 + i) + pb.text(5, "A") + rest
