"""Stores random messages of random schemas, and compares the rows of Parquet and Arrow answers with Google's values."""
import base64
import random
from collections.abc import Callable
from typing import Any, NamedTuple

from random_schema import (MESSAGE, Digits, Time, comparable, in_64_bits, in_columns, random_message, random_proto,
                           scalars, values)
from schema_rig import Proto, event
from sluice_node import Node, expect, expect_equal, stored, trade

Row = dict[str, Any]
Reader = Callable[..., list[Row]]  # gets the options of a query


class Sent(NamedTuple):
    type: str
    message: Any  # None: it is a trade
    body: bytes


def store(node: Node, seed: int, schemas: int, events: int) -> list[Sent]:
    """The types are thing0, thing1 and so on. They are mixed with each other and with trades."""
    rng = random.Random(seed)
    protos = [Proto(random_proto(rng, rng.choice([3, 12, 40, 100]), n % 3 == 1)) for n in range(schemas)]
    numbers = [proto.register(node, "thing%d" % i, MESSAGE) for i, proto in enumerate(protos)]
    sent, serialized = [], []
    for n in range(events):
        i = rng.randrange(schemas + 1)
        if i == schemas:
            sent.append(Sent("trade", None, b""))
            serialized.append(trade("oms", b"t%d" % n, n))
        else:
            message = random_message(rng, protos[i][MESSAGE])
            sent.append(Sent("thing%d" % i, message, message.SerializeToString()))
            serialized.append(event(numbers[i], sent[-1].body, "e%d" % n))
    for at in range(0, events, 20):
        stored(node.port, serialized[at:at + 20])
    return sent


def raw_body(row: Row) -> bytes | None:
    if row["body"] is not None:
        return row["body"].encode()
    return row["body_base64"] and base64.b64decode(row["body_base64"])


def check_whole(read: Reader, sent: list[Sent], is_arrow: bool) -> None:
    """The usual columns have each message in its struct, and what that cannot hold in the raw body."""
    types = {one.type for one in sent} - {"trade"}
    for n, (row, one) in enumerate(zip(read(), sent, strict=True)):
        expect_equal([name for name in types if row[name] is not None], [one.type] if one.message is not None else [],
                     "the structs of row %d" % n)
        if one.message is None:
            continue
        expect_equal(comparable(row[one.type]), comparable(in_columns(one.message, is_arrow)), "row %d" % n)
        singles = scalars(values(one.message))
        far = [time for time in singles if isinstance(time, Time) and in_64_bits(time) is None]
        expect_equal(row["schema_error"] is not None, is_arrow and bool(far), "the error of row %d" % n)
        loses_nanos = any(time % 1000 for time in far)  # in a list, `raw` has them in place of the body
        if any(isinstance(single, Digits) for single in singles) or (is_arrow and far):
            expect_equal(raw_body(row), one.body, "the raw body of row %d" % n)
        elif loses_nanos:
            expect(raw_body(row) == one.body or one.body in row["raw"], "row", n, "has lost nanoseconds")
        else:
            expect_equal(raw_body(row), None, "the raw body of row %d" % n)


def check_chosen(read: Reader, sent: list[Sent], is_arrow: bool, seed: int, only_scalars: bool = False) -> None:
    """Any field that is in no list can be a column of its own. A query can read scalars without the whole event."""
    def paths(descriptor: Any, above: str) -> list[str]:
        found = []
        for field in descriptor.fields:
            path, is_list = "%s.%s" % (above, field.name), field.label == field.LABEL_REPEATED
            is_message = field.message_type is not None and field.message_type.file.package == "firm"
            found += [] if only_scalars and (is_list or is_message) else [path]
            found += paths(field.message_type, path) if is_message and not is_list else []
        return found

    kinds = {one.type: one.message.DESCRIPTOR for one in sent if one.message is not None}
    every = [path for name, descriptor in kinds.items() for path in paths(descriptor, name)]
    chosen = random.Random(seed).sample(every, min(len(every), 40))
    rows = read("--columns", ",".join([*chosen, "type", "schema" if only_scalars else "raw"]))
    for n, (row, one) in enumerate(zip(rows, sent, strict=True)):
        expect_equal(row["type"], one.type, "the type of row %d" % n)
        whole = {} if one.message is None else {one.type: in_columns(one.message, is_arrow)}
        for path in chosen:
            wanted: Any = whole
            for name in path.split("."):
                wanted = wanted and wanted.get(name)
            expect_equal(comparable(row[path]), comparable(wanted if whole else None), "%s of row %d" % (path, n))
