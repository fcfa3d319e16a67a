"""Schemas for tests: a .proto text, its descriptor set, Google's classes for it, and events with its messages.

    firm = Proto()                                   # FIRM, or another text
    number = firm.register(node)                     # sluice schema set execution ... firm.Execution
    stored(node.port, [event(number, execution(firm, n), "e%d" % n) for n in range(10)])
"""
import os
import subprocess
import tempfile
import time
from typing import Any

from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

from sluice_node import WORK, Node, ev

FIRM = """syntax = "proto3";
package firm;
import "google/protobuf/timestamp.proto";

enum Side { SIDE_UNKNOWN = 0; BUY = 1; SELL = 2; }
message Leg { string venue = 1; double price = 2; }
message Execution {
  string account = 1;
  string order_id = 2;
  Side side = 3;
  int64 qty = 4;
  double price = 5;
  bool is_final = 6;
  google.protobuf.Timestamp sent = 7;
  Leg leg = 8;
  repeated sint32 fills = 9;
  map<string, string> tags = 10;
  optional uint32 trader = 11;
  bytes token = 12;
}
"""


class Proto:
    """One version of a .proto file. Each has classes of its own, so several versions can be used side by side."""

    def __init__(self, text: str = FIRM) -> None:
        folder = tempfile.mkdtemp(prefix="proto", dir=WORK)
        self.source, self.descriptors = os.path.join(folder, "firm.proto"), os.path.join(folder, "firm.desc")
        with open(self.source, "w", encoding="utf-8") as f:
            f.write(text)
        subprocess.run(["protoc", "-I", folder, "--include_imports", "-o", self.descriptors, self.source], check=True)
        self.pool = descriptor_pool.DescriptorPool()
        with open(self.descriptors, "rb") as f:
            for file in descriptor_pb2.FileDescriptorSet.FromString(f.read()).file:
                self.pool.Add(file)
        is_new = hasattr(message_factory, "GetMessageClass")
        self.factory = None if is_new else message_factory.MessageFactory(self.pool)

    def __getitem__(self, message: str) -> Any:
        """Google's class for the message with this full name."""
        found = self.pool.FindMessageTypeByName(message)
        return self.factory.GetPrototype(found) if self.factory else message_factory.GetMessageClass(found)

    def register(self, node: Node, name: str = "execution", message: str = "firm.Execution", *more: str) -> int:
        """Returns the type's number. New types get 64, 65 and so on, unless `more` has options."""
        named = {s["key"]: int(s["value"]) for s in node.json("config", "get") if s["key"].startswith("type.")}
        if not more and "type." + name not in named:
            more = "--number", str(min(set(range(64, 127)) - set(named.values())))
        return node.json("schema", "set", name, self.descriptors, message, *more)["number"]


def execution(firm: Proto, n: int) -> Any:
    """An Execution of FIRM whose values depend on n. Every third one has no trader."""
    m = firm["firm.Execution"](account="ACC%d" % (n % 5), order_id="o%d" % n, side=1 + n % 2, qty=100 + n,
                               price=187.5 + n / 4, is_final=n % 4 == 0, fills=[n, -n], token=b"\xff%d" % n)
    m.sent.seconds, m.sent.nanos = 1_790_000_000 + n, 123_456_789
    m.leg.venue, m.leg.price = "XNAS", 187.25 + n
    m.tags["desk"] = "d%d" % (n % 3)
    if n % 3:
        m.trader = n
    return m


def event(number: int, body: Any, ident: str, source: str = "oms", symbol: str = "AAPL", when: int = 0) -> bytes:
    """A serialized event of the type with this number. body is a message, or bytes."""
    e = ev.Event(type=number, source=source, id=ident.encode(), symbol=symbol, timestamp_ns=when or time.time_ns())
    e.custom.body = body if isinstance(body, bytes) else body.SerializeToString()
    return e.SerializeToString()
