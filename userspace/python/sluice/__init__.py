"""Send, query and follow the market-data events of a Sluice cluster.

    client = sluice.Client("localhost")
    client.send(frame, source="my-feed")
    trades = client.query(symbol="AAPL", type="trade").to_pandas()
    for event in client.subscribe(name="prices"):
        print(event.symbol, event.price)

The manual is docs/send/python.md.
"""
import pkgutil

from ._answer import Answer
from ._batches import Batch, TableBatch
from ._client import Client
from ._errors import (AccessError, BarWarning, BookWarning, CutWarning, DataError, DateWarning, Error, GapWarning,
                      HiddenRowsWarning, IncompleteError, InUseError, LoadRange, MisfitWarning, PrecisionWarning,
                      Refusal, RefusedError, RepeatWarning, RequestError, RetentionError, RollbackError, SendResult,
                      StaleWarning, SymbolWarning, TLSError, UnavailableError, UpgradeError, WindowFullError,
                      WithdrawalError)
from ._event import Event, Level
from ._follow import Following
from ._group import Assignment, GrantedShare
from ._lean import lean_actions
from ._parts import Parts
from ._producer import Producer
from ._subscription import Batches, Subscription, TableBatches
from ._withdrawal import Span, Withdrawal

__version__ = "0.10.0"
__all__ = ["AccessError", "Answer", "Assignment", "BarWarning", "Batch", "Batches", "BookWarning", "Client",
           "CutWarning", "DataError", "DateWarning", "Error", "Event", "Following", "GapWarning", "GrantedShare",
           "HiddenRowsWarning", "InUseError", "IncompleteError", "Level", "LoadRange", "MisfitWarning",
           "Parts", "PrecisionWarning", "Producer", "Refusal", "RefusedError", "RepeatWarning",
           "RequestError", "RetentionError", "RollbackError",
           "SendResult", "Span", "StaleWarning", "Subscription", "SymbolWarning", "TLSError", "TableBatch",
           "TableBatches", "UnavailableError", "UpgradeError", "WindowFullError", "Withdrawal", "WithdrawalError",
           "lean_actions"]

# protoc writes a program's own classes to sluice.v1, which this package must not hide.
__path__ = pkgutil.extend_path(__path__, __name__)

for _error in Error, *Error.__subclasses__():  # tracebacks show the public names
    _error.__module__ = __name__
