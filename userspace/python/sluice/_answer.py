"""Asks a node over HTTP, and reads its answer as a stream of Arrow."""
import http.client
import json
import warnings
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any
from urllib.parse import urlencode

from ._errors import (AccessError, Error, GapWarning, IncompleteError, PrecisionWarning, RequestError,
                      UnavailableError, require)
from ._network import Address, Cluster, Patience
from ._progress import Progress

if TYPE_CHECKING:
    import pandas
    import polars
    import pyarrow

QUERY_S = 60


class Answer:
    """The rows that a query finds. Each method asks the cluster anew.

    With `exact`, prices and sizes are decimals. Without it, they are the nearest floats.
    """

    def __init__(self, cluster: Cluster, path: str, parameters: list[tuple[str, str]], progress: bool | None) -> None:
        self._cluster, self._progress, self._is_book = cluster, progress, path == "/book"
        self._target = f"{path}?{urlencode([*parameters, ('format', 'arrow')])}"
        self._query_s = float(dict(parameters).get("timeout", QUERY_S))  # the node may search so long in silence

    def __repr__(self) -> str:
        return f"<sluice.Answer {self._target}: call to_pandas(), to_polars() or to_arrow()>"

    def to_arrow(self, *, exact: bool = True) -> "pyarrow.Table":
        require("reading an answer", "pyarrow")
        import pyarrow
        return pyarrow.Table.from_batches(list(self._batches(exact)))

    def to_pandas(self, *, exact: bool = False) -> "pandas.DataFrame":
        require("to_pandas()", "pyarrow", "pandas")
        return as_pandas(self.to_arrow(exact=exact))

    def to_polars(self, *, exact: bool = True) -> "polars.DataFrame":
        require("to_polars()", "pyarrow", "polars")
        return as_polars(self.to_arrow(exact=exact))

    def iter_arrow(self, *, exact: bool = True) -> Iterator["pyarrow.RecordBatch"]:
        """Batch by batch, in bounded memory. A node drops a reader that pauses for 30 seconds."""
        require("reading an answer", "pyarrow")
        return (batch for batch in self._batches(exact) if len(batch))

    def iter_pandas(self, *, exact: bool = False) -> Iterator["pandas.DataFrame"]:
        require("iter_pandas()", "pyarrow", "pandas")
        return map(as_pandas, self.iter_arrow(exact=exact))

    def iter_polars(self, *, exact: bool = True) -> Iterator["polars.DataFrame"]:
        require("iter_polars()", "pyarrow", "polars")
        return map(as_polars, self.iter_arrow(exact=exact))

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        """Lets DuckDB and others read the answer as a table."""
        require("reading an answer", "pyarrow")
        import pyarrow
        batches = self._batches(True)
        reader = pyarrow.RecordBatchReader.from_batches(next(batches).schema, batches)
        return reader.__arrow_c_stream__(requested_schema)

    def _batches(self, exact: bool) -> Iterator[Any]:
        """The first batch is empty, so that an answer without rows has its columns, too."""
        import pyarrow
        rows, convert = 0, (lambda batch: batch) if exact else with_floats
        with Progress("read", self._progress) as progress, self._ask() as response:
            if gaps := response.getheader("Sluice-Gaps"):
                warnings.warn(f"feeds have {gaps} gaps in this time: `sluice gaps` lists them", GapWarning, 4)
            try:
                reader = pyarrow.ipc.open_stream(Body(response))
                yield convert(pyarrow.RecordBatch.from_pylist([], reader.schema))
                for batch in reader:
                    if self._is_book and "attributes" in batch.schema.names:
                        for attributes in batch.column("attributes").to_pylist():
                            if doubt := dict(attributes or ()).get("doubtful"):
                                warnings.warn(f"the book is doubtful: {doubt}", GapWarning, 4)
                    rows += len(batch)
                    progress.update(rows)
                    yield convert(batch)
                response.read()  # the end of HTTP's own framing
            except (OSError, http.client.HTTPException, pyarrow.ArrowInvalid) as e:
                raise IncompleteError(f"the answer broke off after {rows:,} rows ({e}). The node may have stopped, or "
                                      "the query has reached its timeout or scan_max") from None

    def _ask(self) -> http.client.HTTPResponse:
        patience = Patience(self._cluster.http, self._cluster.retry)
        while True:
            try:
                return self._cluster.http.first(self._ask_at)
            except UnavailableError as e:
                patience.wait(e)

    def _ask_at(self, address: Address) -> http.client.HTTPResponse:
        token = self._cluster.token(address)
        connection = http.client.HTTPConnection(address.host, address.port)
        with self._cluster.connect(address, by_role=False) as connection.sock:  # the response keeps it open
            connection.sock.settimeout(self._cluster.timeout + self._query_s)
            try:
                connection.request("GET", self._target, headers={"Authorization": "Bearer " + token} if token else {})
                response = connection.getresponse()
                if response.status == 200:
                    return response
                with response:
                    message = response.read(1 << 16).decode(errors="replace")
            except http.client.HTTPException as e:
                raise ConnectionError(f"no answer in HTTP ({e!r}); is the port right, and http or https?") from None
        try:
            message = json.loads(message)["error"]
        except (ValueError, LookupError, TypeError):
            message = f"status {response.status} {response.reason}"
        if response.status in (429, 502, 503):
            raise UnavailableError(message)
        raise (AccessError if response.status in (401, 403) else RequestError if response.status < 500 else Error)(
            message)


class Body:
    """A response as a file for Arrow, which would take the end of the file for the end of the stream."""
    closed = False

    def __init__(self, response: http.client.HTTPResponse) -> None:
        self.response = response

    def read(self, size: int) -> Any:
        import pyarrow
        buffer = pyarrow.allocate_buffer(size)
        rest = memoryview(buffer).cast("B") if size else memoryview(b"")
        while rest:
            if not (n := self.response.readinto(rest)):
                raise ConnectionError("the node has closed the connection")
            rest = rest[n:]
        return buffer


def with_floats(batch: Any) -> Any:
    import pyarrow
    columns = [floats(column, name) if pyarrow.types.is_decimal(column.type) else column
               for name, column in zip(batch.schema.names, batch.columns)]
    return pyarrow.record_batch(columns, names=batch.schema.names)


def floats(column: Any, name: str) -> Any:
    """Arrow's own cast may miss the nearest float, so that 187.49 would not equal 187.49."""
    require("converting decimals to floats", "numpy")
    import pyarrow
    import pyarrow.compute as pc

    from ._frames import decimal_words, mask
    if column.null_count == len(column):
        return pyarrow.nulls(len(column), pyarrow.float64())
    digits, fits = decimal_words(column)
    valid = mask(column.is_valid()) if column.null_count else None
    out = pyarrow.array(digits / float(10 ** column.type.scale), mask=None if valid is None else ~valid)
    long = ~fits | (digits >= 10 ** 15) | (digits <= -10 ** 15)
    if not (long if valid is None else long & valid).any():
        return out
    texts = column.filter(long).cast(pyarrow.string())
    significant = pc.utf8_trim(pc.replace_substring_regex(texts, r"[-.]|E.*", ""), "0")
    if pc.max(pc.utf8_length(significant)).as_py() > 15:
        warnings.warn(f"{name} has numbers of more than 15 digits, which exact=True keeps", PrecisionWarning)
    return pc.replace_with_mask(out, pyarrow.array(long), texts.cast(pyarrow.float64()))


def as_pandas(table: Any) -> Any:
    """Integers with gaps would become floats, and decimals slow objects."""
    import pandas
    import pyarrow
    nullable = {pyarrow.int64(): pandas.Int64Dtype(), pyarrow.int32(): pandas.Int32Dtype(),
                pyarrow.bool_(): pandas.BooleanDtype()}
    return table.to_pandas(maps_as_pydicts="lossy", types_mapper=lambda kind: (
        pandas.ArrowDtype(kind) if pyarrow.types.is_decimal(kind) else nullable.get(kind)))


def as_polars(table: Any) -> Any:
    import polars
    return polars.from_arrow(table)
