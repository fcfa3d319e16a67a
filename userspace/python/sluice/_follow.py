"""An answer that goes on after its history. docs/design/following.md describes its marks and positions."""
import json
import warnings
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any, NoReturn

from ._answer import BAR_WARNINGS, Answer, escaped
from ._errors import (BarWarning, GapWarning, IncompleteError, MisfitWarning, RequestError, RetentionError,
                      RollbackError, StaleWarning, UnavailableError, WithdrawalError, require)
from ._network import Cluster, Patience

if TYPE_CHECKING:
    import pyarrow

LOSSES: dict[str, type[RollbackError | RetentionError | WithdrawalError]] = {
    "rollback": RollbackError, "retention": RetentionError, "withdrawal": WithdrawalError}
WARNINGS: dict[str, type[Warning]] = {"gap": GapWarning, "misfits": MisfitWarning, "stale": StaleWarning,
                                      **dict.fromkeys(BAR_WARNINGS, BarWarning)}


class Following(Answer):
    """The stored rows, and then the new ones, without an end. Read it with iter_arrow, iter_pandas or iter_polars.

    position    The place after the last batch, for `after=`. Each new loop continues there, also after an error.
    is_live     The history is complete. Only the batch that completes it can be empty.
    """

    def __init__(self, cluster: Cluster, path: str, parameters: list[tuple[str, str]], times: str | None,
                 body: bytes) -> None:
        super().__init__(cluster, path, [pair for pair in parameters if pair[0] != "after"], False, times, body)
        self._first_target = self._target
        self.position = dict(parameters).get("after") or None
        self.is_live = False

    def __repr__(self) -> str:
        return f"<sluice.Following {self._first_target}: call iter_pandas(), iter_polars() or iter_arrow()>"

    def to_arrow(self, *, exact: bool = True) -> NoReturn:
        raise RequestError("an answer that follows has no end: call iter_pandas(), iter_polars() or iter_arrow()")

    def _stream(self) -> NoReturn:
        self.to_arrow()

    def iter_arrow(self, *, exact: bool = True) -> Iterator["pyarrow.RecordBatch"]:
        """After a lost connection, it tries all nodes for the client's `retry` seconds."""
        require("iter_arrow()", "pyarrow", "numpy")
        self._patience = Patience(self._cluster.http, self._cluster.retry)
        while True:
            self._target = self._first_target + (f"&after={escaped(self.position)}" if self.position else "")
            try:
                yield from self._batches(exact)
            except (IncompleteError, UnavailableError) as e:
                if isinstance(e, IncompleteError) and not e._broke_off:
                    raise
                self._patience.wait(e.__context__ or e)

    def _read(self, reader: Any) -> Iterator[tuple[Any, None]]:
        """Holds rows back until their mark has come, so that the position always fits the rows that were given."""
        import pyarrow
        held, has_mark = [], False
        for batch, notes in reader.iter_batches_with_custom_metadata():
            held.append(batch)
            if not notes:
                continue
            mark = json.loads(notes[b"sluice.mark"])
            ends_history = mark["mark"] == "live" and not self.is_live
            self._take(mark)
            if has_mark:  # a node that fails after each first mark makes no progress
                self._patience.reset()
            rows = pyarrow.Table.from_batches(held).combine_chunks().to_batches() if len(held) > 1 else held
            held, has_mark = [], True
            if ends_history or any(map(len, rows)):
                yield (rows or [batch])[0], None
        raise ConnectionError("the node has ended the answer")

    def _take(self, mark: dict[str, Any]) -> None:
        kind, message = mark["mark"], mark.get("error") or mark.get("warning")
        if kind == "retry":
            raise ConnectionError(message)
        if kind == "refused":
            raise RequestError(message)
        self.position = mark.get("position")
        self.is_live = kind == "live" or (self.is_live and self.position is not None)
        if kind in LOSSES:
            error = LOSSES[kind](message)
            error.position = self.position or ""
            if isinstance(error, WithdrawalError):
                error.number = mark["withdrawal"]
            raise error
        if message:  # Python shows each text only once, and would hide a second gap
            warnings.warn(f"{message}; at position {self.position}", WARNINGS.get(mark.get("code", "")), stacklevel=2)
