"""The exceptions and warnings of the package, and the result of sending, which one of them carries."""
import importlib
import shlex
from dataclasses import dataclass, field
from typing import NamedTuple


class Refusal(NamedTuple):
    """A row that is not in the log. `row` counts from 0, as `iloc` does."""
    row: int
    reason: str
    message: str


class LoadRange(NamedTuple):
    """The first and the last record, as EPOCH-INDEX, in which a call of `send` has stored events of one source."""
    source: str
    first: str
    last: str

    @property
    def command(self) -> str:
        """The command that hides these events."""
        return "sluice withdraw add " + "-- " * self.source.startswith("-") + shlex.join(self)


@dataclass
class SendResult:
    """The fate of the rows of one call of `send`. `refusals` lists at most 100,000 of the refused ones."""
    accepted: int = 0
    duplicates: int = 0
    refused: int = 0
    degraded: int = 0  # stored only in the active region, although both were asked for; the settings allow that
    refusals: list[Refusal] = field(default_factory=list, repr=False)
    withdraw: list[LoadRange] = field(default_factory=list, repr=False, compare=False)
    # False if receipts were lost, so that the call may have stored events outside these ranges.
    withdraw_complete: bool = field(default=True, repr=False, compare=False)
    skipped: int = field(default=0, repr=False)  # rows that have only placeholders, such as a price and a size of 0


class Error(Exception):
    """The base of all errors of this package."""


class UnavailableError(Error, ConnectionError):
    """No node answered, or none could do the work in time."""


class TLSError(Error):
    """A certificate or key is unusable, or one side does not trust the other."""


class AccessError(Error):
    """The token or the certificate is missing or wrong, or does not permit this."""


class RequestError(Error, ValueError):
    """An argument is wrong, such as a time, a pattern or an address."""


class DataError(Error, ValueError):
    """The data cannot be read as events."""


class IncompleteError(Error):
    """An answer broke off before its end."""
    _broke_off = False  # the connection ended inside the answer, so another node may give all of it


class UpgradeError(Error):
    """The node is too old for the query. No supported release is, but programs may still catch this."""


class InUseError(Error):
    """Another program reads the subscription with this name."""


class RefusedError(Error):
    """Some rows were refused. `result.refusals` says which and why, and `result.accepted` how many are stored."""
    result: SendResult


class WindowFullError(Error):
    """Too many calls of `send_async`, or events of `put`, are waiting for receipts. This call has sent nothing."""


def with_epoch(position: str, epoch: int) -> str:
    return f"{position}@{epoch}" if position and epoch else position


class HasPosition:
    position = ""
    epoch = 0

    @property
    def position_with_epoch(self) -> str:
        """`position` and `epoch` as one text for `after`, such as "1-42-7@2"."""
        return with_epoch(self.position, self.epoch)


class RollbackError(Error, HasPosition):
    """A forced failover or a restore has removed the events after `position` from the log.

    When sending, `position` is empty. A producer's error has `rows`, which includes all rows that may be lost.
    """
    rows = range(0)


class RetentionError(Error, HasPosition):
    """Retention has removed events that the subscription wanted. The remaining ones follow `position`."""
    shares: tuple[int, ...] = ()  # in a group: the shares that may lack events


class WithdrawalError(Error, HasPosition):
    """An operator has withdrawn events that the subscription had read. Reading continues after `position`."""
    number = 0  # as in `sluice withdraw list`


class GapWarning(UserWarning):
    """Events may be missing from an answer, because of a gap in the feed, a withdrawal or a failover."""


class BarWarning(UserWarning):
    """Bars may not be what you meant: stored bars were left out, a day may count twice, or the days are UTC's."""


class BookWarning(UserWarning):
    """A symbol has books of several sources or venues, and the query has not chosen one. Or it has only books where
    the query takes quotes, or the reverse."""


class SymbolWarning(UserWarning):
    """The log has no event of some symbols of the query, at any time. `symbols` has the first of them."""
    symbols: tuple[str, ...] = ()


class CutWarning(UserWarning):
    """A bar may lack events, because the range begins or ends within its period."""


class DateWarning(UserWarning):
    """A daily bar at an end of the range may be missing."""


class MisfitWarning(UserWarning):
    """Events or values may be missing from an answer, because stored bodies do not fit the schema of their type."""


class StaleWarning(UserWarning):
    """Recent events may be missing from an answer, because its node is behind."""


class HiddenRowsWarning(UserWarning):
    """A bar that was sent is revised by a later row, so queries take only that one."""


class RepeatWarning(UserWarning):
    """Rows have counted as duplicates, but may be events of their own, or bars that were meant to take effect."""


class PrecisionWarning(UserWarning):
    """A float cannot hold all digits of a number."""


def require(purpose: str, *modules: str) -> None:
    """Imports the modules, or says what to install."""
    missing = []
    for module in modules:
        try:
            importlib.import_module(module)
        except ModuleNotFoundError:
            missing.append(module)
    if missing:
        raise ModuleNotFoundError(f"{purpose} needs {', '.join(missing)}: pip install {' '.join(missing)}")
