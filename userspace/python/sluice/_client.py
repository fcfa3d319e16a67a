"""The calls that a program makes: they check their arguments, and leave the work to the other modules."""
import asyncio
import math
import numbers
import os
import pathlib
import re
import warnings
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from datetime import date, datetime, timedelta, tzinfo
from types import EllipsisType
from typing import TYPE_CHECKING, Any, Literal

from . import _profile, _protobuf as pb, _values as values
from ._answer import Answer, cluster_zone, read_json
from ._batches import Position
from ._credentials import Path, TokenFile
from ._errors import Error, RequestError, RetentionError, SendResult, require
from ._event import DETAILS, EPOCH
from ._follow import Following
from ._group import Assignment, GroupSubscription, Membership
from ._input import is_table, length
from ._log import log, say_if_swallowed
from ._network import RETRY_S, Cluster, Pool, parse
from ._parts import Parts
from ._producer import Outbox, Producer
from ._progress import Progress
from ._rows import Rules
from ._send import QUORUM, REGION, WINDOW_ROWS, Sender
from ._send_async import Call, Courier
from ._subscription import Claim, Subscription
from ._withdrawal import Withdrawal, request_field

if TYPE_CHECKING:
    import polars

AFTER_ALL_EVENTS = "2262-01-01T00:00:00Z"
LOCAL_TIME = re.compile(r"(today|yesterday|\d{4}-\d\d-\d\d)?[ T]?(\d\d?:[\d:.]+)?")

Names = str | Iterable[str] | None
Time = str | datetime | date | int | None
Offset = str | int | timedelta
Pattern = str | os.PathLike[str] | Mapping[str, Any] | None
RANGE = {"start": "from", "end": "to"}
# The numbers that a node takes for milliseconds since 1970: see userspace/common/base/time/when.c.
MILLISECONDS = range(10 ** 10, 10 ** 13)
NAME_BYTES_MAX, MEMBER_NAME_BYTES_MAX, PATTERN_BYTES_MAX, POSITION_BYTES_MAX = 64, 80, 16384, 40  # proto/wire.options
JSON_NAMES = {name: re.sub("_(.)", lambda letter: letter[1].upper(), name)
              for detail in DETAILS.values() for name in detail.names}
UNITS_S = {"s": 1, "sec": 1, "second": 1, "m": 60, "min": 60, "minute": 60, "h": 3600, "hour": 3600, "d": 86400,
           "day": 86400, "w": 604800, "week": 604800}
Ids = Literal["content", "random"] | Parts | None
Durability = Literal["quorum", "region"] | None
DURABILITIES: dict[Durability, int] = {None: 0, "quorum": QUORUM, "region": REGION}


class Client:
    """A client of one cluster. It connects when it is used, and threads may share it.

    addresses   Of any nodes: `HOST` or `HOST:PORT` for sending and subscribing, and `http(s)://HOST:PORT` for queries.
                An address at the default port, 7400 or 7480, stands for both.
    profile     The name, directory or file of a profile, as `sluice deploy` and `sluice dev` write it. The profile
                supplies the addresses, `ca`, `cert`, `key` and `retry`, unless these are given.
                Without a profile or addresses, the client uses $SLUICE_PROFILE, and then localhost.
    token       A token, or a function that gives the current one. `token_file` is read for each connection.
    ca          The cluster's CA. It switches TLS on, and so does `cert`, the client's certificate, with its `key`.
    insecure    Allows a token to travel in clear text beyond this machine.
    timeout     After so many seconds of silence, the client tries the next node.
    retry       After so many seconds without progress, `send` gives up. A query does so after `timeout`.
                With `math.inf`, `send` outlasts any outage. The default is 120.
    retry_credentials
                A client that has worked before retries refused credentials for `retry` seconds. This is the default
                with a profile, a `token_file` or a `token` function.
    progress    Shows long work on stderr. The default is to do so in a terminal and in a notebook.
    """

    def __init__(self, *addresses: str | Sequence[str], token: str | Callable[[], str] | None = None,
                 token_file: Path | None = None, ca: Path | None = None, cert: Path | None = None,
                 key: Path | None = None, insecure: bool = False, timeout: float = 15.0, retry: float | None = None,
                 progress: bool | None = None, profile: Path | None = None,
                 retry_credentials: bool | None = None) -> None:
        self._pool = Pool()
        self._couriers: dict[tuple[asyncio.AbstractEventLoop, bool, Durability], Courier] = {}
        listed = [address for given in addresses for address in ([given] if isinstance(given, str) else given)]
        if profile is None and not listed:
            profile = os.environ.get("SLUICE_PROFILE") or None
        found = None if profile is None else _profile.load(profile)
        if retry is None:
            retry = math.inf if found and found.retries_forever else RETRY_S
        if token is not None and token_file is not None:
            raise RequestError("give either token or token_file")
        if not (timeout > 0 and retry >= 0):
            raise RequestError("timeout must be above 0, and retry at least 0")
        token = TokenFile(token_file) if token_file else token
        if retry_credentials is None:
            retry_credentials = callable(token) or found is not None
        if found:
            ca, cert, key = ca or found.ca, cert or found.cert, key or found.key
        self._cluster = Cluster(listed if listed or found else ["localhost"], token, ca, cert, key, insecure, timeout,
                                retry, retry_credentials)
        if found:  # a port without an explicit address gets those of the profile
            events, http = parse(found.ingest + found.http, bool(ca or cert))
            self._cluster.events.addresses = self._cluster.events.addresses or events.addresses
            self._cluster.http.addresses = self._cluster.http.addresses or http.addresses
        self._progress = progress

    def close(self) -> None:
        """Closes the connections that are kept for the next call. The client stays usable."""
        self._pool.close()
        self._cluster.http.kept.close()

    def __del__(self) -> None:
        self._pool.close()

    def __getstate__(self) -> dict[str, Any]:
        return vars(self) | {"_pool": Pool(), "_couriers": {}}

    def __enter__(self) -> "Client":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def send(self, data: object, *, source: str | None = None, symbol: str | None = None, type: str | None = None,
             time_zone: str | None = None, rename: Mapping[str, str] | None = None,
             other_columns: Literal["refuse", "skip", "keep"] = "refuse", ids: Ids = None,
             durability: Durability = None, history: bool = False,
             check: bool = True, generation: int | None = None, keep_both: bool = False) -> SendResult:
        """Stores rows as events, and returns when each has its receipt.

        data            A dict, an Event, the bytes of a serialized event, a pandas or Polars DataFrame, Arrow data, the
                        path of a Parquet file, or an iterable of these. A row's `body` may be a protobuf message.
        source, symbol, type
                        The values for rows that have none. With symbol="", trades and the like may lack theirs.
        time_zone       The zone of times that have none.
        rename          The names of members, by the names of columns. An entry also confirms a doubtful reading.
        other_columns   Unknown columns are refused, skipped, or kept as attributes.
        ids             A row without an id gets one from its contents, so that it is a duplicate when it is sent again.
                        A few such duplicates are a doubt: "content" confirms them, and a Parts object makes them
                        events of their own. With "random", each call stores its rows anew.
        durability      By default, receipts wait for both regions, if there are two, and go on as `degraded` in an
                        outage. "quorum" waits only for the active region, and "region" always for both.
        history         Allows events of any age. This is for admins.
        check           Raises RefusedError if rows are refused. An invalid row stops a table or a list before
                        any row is sent.
        generation      Appends ~N to every id, so that corrected rows go in whole after `sluice withdraw`.
        keep_both       Loads a table or history even if another source has its trades.
        """
        rules = send_rules(self._cluster, data, source, symbol, type, time_zone, rename, other_columns, ids,
                           durability, generation)
        rules.keeps_both = keep_both
        with Progress("sent", self._progress, length(data)) as progress:
            sender = Sender(self._cluster, self._pool.get(history), history, DURABILITIES[durability],
                            self._pool.run(), progress)
            try:
                result = sender.send(data, rules, check)
                used, sender.connection = sender.connection, None
                self._pool.put(history, used)
                return result
            except Error as e:
                say_if_swallowed(e)
                raise
            finally:
                if sender.connection and not sender.is_abandoned:
                    sender.connection.close()
                log.wait()

    async def send_async(self, data: object, *, source: str | None = None, symbol: str | None = None,
                         type: str | None = None, time_zone: str | None = None, rename: Mapping[str, str] | None = None,
                         other_columns: Literal["refuse", "skip", "keep"] = "refuse",
                         ids: Ids = None,
                         durability: Durability = None, history: bool = False, check: bool = True,
                         generation: int | None = None, keep_both: bool = False) -> SendResult:
        """As `send`, for asyncio. `data` may also be an async iterable. Concurrent calls share one connection.

        A plain iterator runs in the event loop, so it must not block. Rows of a cancelled call may be stored.
        """
        rules = send_rules(self._cluster, data, source, symbol, type, time_zone, rename, other_columns, ids,
                           durability, generation)
        rules.keeps_both = keep_both
        key = asyncio.get_running_loop(), history, durability
        if key not in self._couriers:
            for other in list(self._couriers):
                if other[0].is_closed():
                    self._couriers.pop(other, None)
            self._couriers[key] = Courier(self._cluster, self._pool, history, DURABILITIES[durability])
        return await Call(self._couriers[key], rules).send(data, check)

    def send_actions(self, data: object, *, source: str, **options: Any) -> SendResult:
        """Stores splits, dividends and renames, which `adjust` applies: docs/read/corporate-actions.md.

        `data` is a DataFrame, a list of dicts, or the path of a CSV or JSON file. `options` are those of `send`.
        """
        require("send_actions()", "pyarrow", "numpy")
        from ._actions import send
        return send(self, data, source, **options)

    def producer(self, *, source: str | None = None, symbol: str | None = None, type: str | None = None,
                 time_zone: str | None = None, rename: Mapping[str, str] | None = None,
                 other_columns: Literal["refuse", "skip", "keep"] = "refuse",
                 ids: Ids = None, durability: Durability = None,
                 history: bool = False, check: bool = True, generation: int | None = None,
                 window: int = WINDOW_ROWS) -> Producer:
        """Opens a producer, whose `put` takes one event and does not wait for the receipt.

        At most `window` events or 16 MiB lack their receipts. The other arguments are those of `send`.
        """
        if not 1 <= window:
            raise RequestError("window must be at least 1")
        rules = send_rules(self._cluster, None, source, symbol, type, time_zone, rename, other_columns, ids,
                           durability, generation)
        return Producer(Outbox(self._cluster, rules, history, DURABILITIES[durability], window), check)

    def subscribe(self, name: str | None = None, where: Pattern = None, *, start: Time = None,
                  after: str | None | EllipsisType = ..., end: Time = None, time_zone: str | None = None,
                  share: int | Literal["any"] | None = None,
                  shares: int = 0, after_epoch: int = 0, wait_for_name: bool = False, group: bool = False,
                  on_assign: Callable[[Assignment], object] | None = None,
                  on_revoke: Callable[[Assignment], object] | None = None,
                  on_missed: Callable[[RetentionError], object] | None = None,
                  stall_s: float | None = None, last_generation: str | None = None,
                  member_name: str | None = None, on_withdrawal: Callable[[Withdrawal], object] | None = None,
                  ignore_withdrawals: bool = False) -> Subscription:
        """The events that match a pattern, as they are committed.

        name            The cluster keeps the position under this name, so `start` and `after` count only once.
        start, end      "first" or "now", or a time as for `query` at which the log accepted events. By default, the
                        subscription begins when its loop does, and has no end.
        after           A position or an ingestion id to continue after. It may include the epoch, as "1-42-7@2" does.
                        If it is None or empty, as on a first run, `start` is required, and counts instead.
        after_epoch     The subscription's `epoch` at that position. The node checks it against failovers.
        share, shares   Takes this share of the symbols, counted from 0. With a name, "any" waits for a free share.
        wait_for_name   Waits while another program reads the name, and then takes over.
        group           Joins the consumer group `name`, whose members divide its `shares` (16) among themselves.
        on_assign       Gets each Assignment before its events. With `async for`, the callbacks may be async.
        on_revoke       Gets an Assignment that ends, and may still commit its batches.
        on_missed       Gets each RetentionError, so that the member continues instead of raising the error.
        stall_s         A member loses its shares if it takes longer for a batch. The default is 300 seconds.
        last_generation The greatest generation in your stored results. It is refused if its history was given up.
        member_name     Operators see the member under this name. The default is HOST/PID.
        on_withdrawal   Undoes the results of a Withdrawal's events. Without it, the loop raises a WithdrawalError.
        ignore_withdrawals  Events that are withdrawn after their delivery cause no error.
        """
        def moment(given: Time, word: str, field: int) -> bytes:
            if given is None or given == word:
                return pb.number(field + 1, given == word)
            given = from_milliseconds(given)
            is_text = isinstance(given, str) or type(given) is date
            needs_zone = is_text and LOCAL_TIME.fullmatch(str(given))
            zone_name = time_zone or (cluster_zone(self._cluster, str(given)) if needs_zone else None)
            zone = values.zone(zone_name) if zone_name else None
            try:
                return pb.fixed(field, values.nanoseconds(dated(str(given), zone) if is_text else given, zone))
            except ValueError as e:
                raise RequestError(str(e)) from None

        lacks_position = after in (None, "") and not start
        after = None if after is ... else after
        membership = Membership(on_assign, on_revoke, on_missed, stall_s, last_generation, member_name)
        begin = moment(None if start == "now" else start, "first", 3)
        if last_generation and not re.fullmatch(r"[0-9]{14}-[0-9]{16}-[0-9a-f]{8}", str(last_generation)):
            raise RequestError("last_generation must be the generation of an Assignment")
        check_text("the name", name or "", NAME_BYTES_MAX)
        check_text("member_name", member_name or "", MEMBER_NAME_BYTES_MAX)
        request = pb.text(1, check_text("the pattern", pattern(where), PATTERN_BYTES_MAX))
        request += request_field(on_withdrawal, ignore_withdrawals)
        if group:
            claim = group_claim(name, shares, stall_s, after=after, after_epoch=after_epoch or None, end=end,
                                share=share)
            return GroupSubscription(self._cluster, claim, request, begin, membership, on_withdrawal)
        if any(given is not None for given in membership):
            raise RequestError("on_assign, on_revoke, on_missed, stall_s, last_generation and member_name "
                               "need group=True")
        if lacks_position:
            raise RequestError('after has no position, so say where to begin: add start="first" or start="now"')
        if name == "":
            warnings.warn("the name is empty, so the cluster stores no position", stacklevel=2)
        if share is None:
            share = 0
            if shares > 1:
                warnings.warn(f'this reads only share 0 of {shares}: give share= a number or "any"', stacklevel=2)
        if isinstance(share, str):
            if share != "any" or not name or shares < 1 or after:
                raise RequestError('share is a number, or "any" with a name and shares, and without after')
        elif min(share, shares) < 0:
            raise RequestError("a share cannot be negative")
        claim = Claim(name or "", None if isinstance(share, str) else share, shares, wait_for_name or share == "any")
        return Subscription(self._cluster, claim, request + moment(end, "now", 5), begin,
                            position_of(after or "", after_epoch), end == "now", on_withdrawal)

    def query(self, symbol: Names = None, *, type: Names = None, source: Names = None, start: Time = None,
              end: Time = None, where: Pattern = None, columns: Names = None, limit: int | None = None,
              with_quote: bool = False, as_sent: bool = False, **options: object) -> Answer:
        """The events from `start` on and before `end`, in the order of their times.

        Cancels and corrections are applied to their trades, and a trade that two sources have counts once, unless
        `as_sent` asks for every row as it was sent. A doubtful copy is refused: choose its `source`.
        `with_quote` gives each trade with the last quote before it, and `quote_ties="all"` also counts the quotes
        with the trade's timestamp. `options` are the other ones of docs/read/query.md, such as `time_zone="UTC"`,
        `order="newest"` or `group_by="symbol"`. With `follow=True`, the answer is a Following, which goes on live.
        """
        return self._ask("/events", options, symbol=symbol, type=type, source=source, start=start, end=end, where=where,
                         columns=columns, limit=limit, with_quote=with_quote, as_sent=as_sent)

    def markouts(self, left: object = "trade", offsets: Offset | Iterable[Offset] | None = None, *,
                 on: tuple[str, str] = ("symbol", "time"), **options: object) -> Answer:
        """Each row of `left` with the quote, its time and its mid at each offset, in columns such as `mid_10s`.

        left        "trade", the name of a type of your own, or a table: a pandas or Polars DataFrame, or Arrow data.
                    The answer has a table's rows in their order, with only their symbols and times.
        offsets     Such as ["-1s", 0, "10s"], or timedeltas. An offset beyond the end of the quotes gives nulls.
                    Without offsets, each row gets the quote before it, in columns such as `mid`.
        on          The table's columns with symbols and times.

        `options` are those of `query`. `columns=["time", "symbol", "mid"]` gives the mid at each offset.
        """
        listed = [] if offsets is None else [offsets] if isinstance(offsets, (str, int, timedelta)) else list(offsets)
        text = None if offsets is None else ",".join(map(offset_text, listed))
        if isinstance(left, str):
            if left.lower() == "trade" and text is None:
                raise RequestError("give offsets, or use query(with_quote=True)")
            return self._ask("/events", options, with_quote=True, offsets=text, type=left)
        require("joining a table with quotes", "pyarrow", "numpy")
        from . import _times_table
        table = _times_table.as_csv(left, on, bool(options.get("time_zone")))
        return self._ask("/events", options, table, offsets=text, times_file="body")

    def bars(self, symbol: Names = None, length: str | timedelta = "1m", *, start: Time = None, end: Time = None,
             **options: object) -> Answer:
        """Bars of this length. `options` are those of `sluice query --bars`, with `_` for `-`.

        `adjust=True` applies splits and dividends, and follows the symbol's renames, also in `query`.
        """
        return self._ask("/bars", options, symbol=symbol, length=length, start=start, end=end)

    def latest(self, symbol: Names = None, *, end: Time = None, as_of: Time = None, **options: object) -> Answer:
        """The last trade and the last quote of each symbol: now, before `end`, or as the log had them `as_of`."""
        return self._ask("/latest", options, symbol=symbol, end=end, as_of=as_of)

    def book(self, symbol: str, at: Time = None, *, depth: int | None = None, **options: object) -> Answer:
        """The order book, now or at a time, with a row for each level.

        Of several books, it gives the one that changed last and a BookWarning. `source` and `venue` choose one.
        A doubtful book raises IncompleteError. With `allow_doubtful=True` it only gives a GapWarning.
        """
        return self._ask("/book", options, symbol=symbol, at=at, depth=depth)

    def books(self, symbol: str, every: str | timedelta = "1s", *, start: Time = None, end: Time = None,
              depth: int | None = None, **options: object) -> Answer:
        """A symbol's order books over time: at an interval, or with `every="change"` as their best levels change.

        Each row has one level's bid and ask, the book's `source` and `venue`, and whether the book is `doubtful`.
        """
        return self._ask("/book", options, symbol=symbol, every=every, start=start, end=end, depth=depth)

    def coverage(self, symbol: Names = None, *, type: Names = None, source: Names = None, start: Time = None,
                 end: Time = None, group_by: Names = None, incomplete: bool = False, **options: object) -> Answer:
        """The number of events, the first and last minute, and a `state`, for each source, type, symbol and day.

        `group_by` keeps some of these four, or "none". With `start` or `end`, days without events are listed, too. A
        period is complete if `incomplete=True` gives no row. `options` are those of `sluice coverage`.
        """
        groups = group_by if group_by is None or isinstance(group_by, str) else ",".join(group_by) or "none"
        return self._ask("/coverage", options, symbol=symbol, type=type, source=source, start=start, end=end,
                         group_by=groups, incomplete=incomplete)

    def sql(self, statement: str, parameters: Sequence[Any] | Mapping[str, Any] | None = None, *,
            tables: Mapping[str, object] | None = None, **options: object) -> Answer:
        """Runs DuckDB on the tables trades, quotes, bars, books, coverage, and one for each type of your own.

        parameters      The values of `?` or `$name` in the statement.
        tables          Further tables by their names: DataFrames, Arrow data, or any Answer.
        options         For all tables, such as `source`, `as_of`, `time_zone` and `decimals`: docs/reference/sql.md.
        """
        require("sql()", "duckdb", "pyarrow", "numpy")
        from ._sql import Statement
        return Statement(self, statement, parameters, tables or {}, options)

    def register(self, connection: Any, **options: object) -> None:
        """Adds the tables of `sql` to a connection of DuckDB. They show the log as it is now, until the next call."""
        require("register()", "duckdb", "pyarrow", "numpy")
        from ._snapshot import Snapshot
        from ._sql import Session
        session = Session(connection, Snapshot(self, options))
        session.add_events(session.snapshot.table_names())

    def scan(self, type: str, **options: object) -> "polars.LazyFrame":
        """The events of a type, or another table of `sql`, in the log as it is now. `options` are those of `sql`."""
        require("scan()", "polars", "pyarrow", "numpy")
        from ._lazy import scan
        from ._snapshot import Snapshot
        return scan(Snapshot(self, options), type)

    def position(self) -> int:
        """The number of the log's last record. As `as_of`, it lets several queries see the same events."""
        return log_position(self, {})

    def _ask(self, path: str, options: Mapping[str, object], body: bytes = b"", **named: object) -> Answer:
        given: dict[str, Any] = {**options, **named}
        if way := given.pop("adjust", None):
            require("adjust", "pyarrow", "numpy")
            from ._actions import AdjustedAnswer
            return AdjustedAnswer(self, path, way, given)
        if given.get("format") is not None:
            raise RequestError("there is no format here: call to_pandas(), to_polars() or to_arrow()")
        times = given.pop("times", None)
        if times not in (None, "rfc3339", "ms"):
            raise RequestError("times takes rfc3339 or ms")
        if given.get("limit") == 0:  # the node would take that for all
            raise RequestError("limit is at least 1, or None for all rows")
        if given.get("barrier") is None:
            given["barrier"] = given.get("max_lag_s") is None and not given.get("allow_stale")
        pairs = list(parameters(given, bool(given.get("time_zone"))))
        if given.get("follow"):
            return Following(self._cluster, path, pairs, times, body)
        return Answer(self._cluster, path, pairs, self._progress, times, body)


def log_position(client: Client, options: Mapping[str, Any]) -> int:
    """Asks for no events, but for a range that reaches the present, so that a stale node says so."""
    freshness: dict[str, Any] = {name: options.get(name) for name in ("barrier", "max_lag_s", "allow_stale")}
    query = client.query(start=AFTER_ALL_EVENTS, as_sent=True, limit=1, **freshness)
    target = query._target.replace("decimals=18&", "").replace("format=arrow", "format=json")
    return int(read_json(client._cluster, target)["lastIndex"])


def send_rules(cluster: Cluster, data: object, source: str | None, symbol: str | None, type: str | None,
               time_zone: str | None, rename: Mapping[str, str] | None, other_columns: str, ids: Ids,
               durability: Durability, generation: int | None) -> Rules:
    for given, choices in ((other_columns, ("refuse", "skip", "keep")),
                           ("content" if ids is None or isinstance(ids, Parts) else ids, ("content", "random")),
                           ("quorum" if durability is None else durability, ("quorum", "region"))):
        if given not in choices:
            raise RequestError(f"{given!r} is none of {', '.join(choices)}")
    if generation is not None and not re.fullmatch("[1-9][0-9]{0,8}", str(generation)):
        raise RequestError(f"generation is a whole number from 1 to 999999999, and not {generation!r}")
    zone = values.zone_of_rows(str(time_zone)) if time_zone else None
    defaults = {name: value for name, value in (("source", source), ("symbol", symbol), ("type", type)) if value}
    return Rules(defaults, rename or {}, other_columns, zone, ids == "random", is_table(data), symbol != "",
                 id_suffix=f"~{generation}".encode() if generation else b"", skips_placeholders=data is not None,
                 parts=ids if isinstance(ids, Parts) else None, overlaps=ids == "content",
                 fresh_types=cluster.fresh_types, fresh_schema=cluster.fresh_schema)


def check_text(what: str, text: str, bytes_max: int) -> str:
    """Refuses a text that no node takes, before anything is sent."""
    try:
        data = text.encode() if isinstance(text, str) else text
    except UnicodeError:
        raise RequestError(f"{what} is not valid Unicode") from None
    if len(data) > bytes_max:
        raise RequestError(f"{what} is too long: it has {len(data)} bytes, and may have at most {bytes_max}")
    if b"\0" in data:
        raise RequestError(f"{what} contains a NUL")
    return text


def group_claim(name: str | None, shares: int, stall_s: float | None, **excluded: object) -> Claim:
    if not name:
        raise RequestError("a group needs a name")
    for argument, value in excluded.items():
        if value is not None:
            raise RequestError(f"a member of a group takes no {argument}")
    if not 0 <= shares < 2 ** 32 or not (stall_s is None or 1 <= stall_s <= 2 ** 32 - 1):
        raise RequestError("shares cannot be negative, and stall_s is a finite number from 1 on")
    return Claim(name, None, shares, False)


def position_of(after: str, epoch: int) -> Position:
    if "@" not in after:
        return Position(check_text("the position", after, POSITION_BYTES_MAX), epoch)
    parts = re.fullmatch(r"([^@]+)@([0-9]{1,19})", after)
    if not parts or epoch not in (0, int(parts[2])):
        raise RequestError('a position with its epoch looks like "1-42-7@2", and takes no other after_epoch')
    return Position(check_text("the position", parts[1], POSITION_BYTES_MAX), int(parts[2]))


def document(name: str, given: Any) -> str:
    """A mapping as JSON, a text of JSON or YAML as it is, and the text of a file for its name."""
    if not isinstance(given, (str, os.PathLike)):
        return values.to_json(given)
    if isinstance(given, str) and re.search(r"^\s*[{[]|: |\n", given):
        return given
    try:
        return pathlib.Path(given).read_text("utf-8")
    except (OSError, UnicodeError) as e:
        raise RequestError(f"{name}: cannot read the file: {e}") from None


def pattern(where: Pattern) -> str:
    if isinstance(where, Mapping):
        where = {JSON_NAMES.get(name, name): value for name, value in where.items()}
    return "" if where in (None, "") else document("where", where)


def dated(text: str, zone: tzinfo | None) -> str | datetime:
    """Completes the times of docs/read/query.md that depend on the present."""
    now = datetime.now(zone or EPOCH.tzinfo)
    if text == "now" or re.fullmatch(r"(\d+ ?[a-z]+ ?)+ ago", text):
        parts = [(int(n), UNITS_S.get(unit, UNITS_S.get(unit.removesuffix("s"), 0) * (len(unit) > 2)))
                 for n, unit in re.findall(r"(\d+) ?([a-z]+)", text)]
        if all(unit for _, unit in parts):
            return now.astimezone(EPOCH.tzinfo) - timedelta(seconds=sum(n * unit for n, unit in parts))
    text = re.sub(r"^(?=\d\d?:)", "today ", text)
    text = text.replace("today", str(now.date())).replace("yesterday", str(now.date() - timedelta(1)))
    return re.sub(r" (?=\d:)", " 0", text)


def offset_text(offset: Offset) -> str:
    """A timedelta gets the largest unit up to seconds in which it is whole."""
    if not isinstance(offset, timedelta):
        return str(offset)
    ns = offset // timedelta(microseconds=1) * 1000 + getattr(offset, "nanoseconds", 0)  # pandas has those
    unit, name = next((10 ** power, name) for power, name in ((9, "s"), (6, "ms"), (3, "us"), (0, "ns"))
                      if ns % 10 ** power == 0)
    return f"{ns // unit}{name}" if ns else "0"


def parameters(given: Mapping[str, Any], has_zone: bool) -> Iterator[tuple[str, str]]:
    for name, value in given.items():
        if value is None or value is False:
            continue
        if name == "where":
            value = pattern(value)
        elif name == "conditions" and value not in ("cta", "utp", "none"):
            value = document(name, value)
        elif name in ("start", "end", "at", "as_of"):
            value = time_text(name, value, has_zone)
        elif isinstance(value, timedelta):
            value = f"{value.total_seconds():.15g}s"
        items = [value] if isinstance(value, str) or not isinstance(value, Iterable) else list(value)
        if not items:  # the node would take that for all
            raise RequestError(f"{name} is an empty list")
        for item in [",".join(items)] if name == "columns" else items:
            yield RANGE.get(name, name.replace("_", "-")), "true" if item is True else str(item)


def from_milliseconds(value: Any) -> Any:
    """Turns milliseconds since 1970 into nanoseconds, and leaves any other value as it is."""
    is_number = isinstance(value, numbers.Integral) or (isinstance(value, str) and value.isdecimal())
    return int(value) * 10 ** 6 if is_number and int(value) in MILLISECONDS else value


def is_index(value: Any) -> bool:
    """Whether `as_of` is an index of the log. Round numbers that stand for the end of any log are indexes, too."""
    if not isinstance(value, int) or value >= values.EARLIEST_NS:
        return False
    return not 10 ** 11 < value < MILLISECONDS[-1] or value in (10 ** 12 - 1, 10 ** 12)


def time_text(name: str, value: Any, has_zone: bool) -> str:
    """The node reads texts and dates, and times without a zone if the call names one."""
    if isinstance(value, str) or type(value) is date:
        return str(value)
    if has_zone and isinstance(value, datetime) and value.tzinfo is None:
        return value.isoformat(" ")
    if name == "as_of" and is_index(value):
        return str(value)
    try:
        seconds, nanos = divmod(values.nanoseconds(from_milliseconds(value), None), 10 ** 9)
    except ValueError as e:
        raise RequestError(f"{name}: {e}") from None
    return f"{EPOCH + timedelta(seconds=seconds):%Y-%m-%dT%H:%M:%S}.{nanos:09}Z"
