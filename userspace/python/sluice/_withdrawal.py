"""What a consumer is told when events that it has read are withdrawn."""
from collections.abc import Callable
from typing import NamedTuple

from . import _protobuf as pb
from ._batches import Position
from ._errors import RequestError, WithdrawalError


class Span(NamedTuple):
    """The events from one position up to and including another one. "1-42-7" has the index 42 and the slot 7."""
    first_index: int
    first_slot: int
    last_index: int
    last_slot: int


class Withdrawal(NamedTuple):
    """All events of these spans are withdrawn. `number` is that of `sluice withdraw list`."""
    number: int
    message: str
    spans: list[Span]


Handler = Callable[[Withdrawal], object]


def request_field(handler: Handler | None, ignores: bool) -> bytes:
    """Subscribe.on_withdrawal of wire.proto."""
    if handler and ignores:
        raise RequestError("give on_withdrawal or ignore_withdrawals, not both")
    return pb.number(15, 2 if handler else 3 if ignores else 1)


def read_withdrawal(data: bytes) -> Withdrawal:
    fields = pb.fields(data)
    spans = [dict(pb.fields(value)) for field, value in fields if field == 3]
    return Withdrawal(dict(fields).get(1, 0), dict(fields).get(2, b"").decode(),
                      [Span(*(span.get(field, 0) for field in (1, 2, 3, 4))) for span in spans])


def error_of(withdrawal: Withdrawal, position: Position) -> WithdrawalError:
    error = WithdrawalError(withdrawal.message)
    error.number, (error.position, error.epoch) = withdrawal.number, position
    return error
