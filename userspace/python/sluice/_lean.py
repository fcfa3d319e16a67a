"""Reads the factor files and map files of QuantConnect's LEAN as corporate actions."""
import bisect
import os
import pathlib
from collections.abc import Iterator
from datetime import date, datetime, timedelta
from decimal import Decimal
from typing import Any

from ._errors import DataError


def rows_of(path: pathlib.Path, cells_min: int) -> list[tuple[date, list[str]]]:
    """Each row has the last day on which it holds. A file has no header."""
    rows = []
    for number, line in enumerate(path.read_text("utf-8-sig", "replace").splitlines(), 1):
        day, *cells = [cell.strip() for cell in line.split(",")]
        try:
            if line.strip():
                rows.append((datetime.strptime(day[:8], "%Y%m%d").date(), cells))
            if line.strip() and not (len(cells) >= cells_min and all(cells[:cells_min])):
                raise ValueError("a cell is missing")
        except ValueError as e:
            raise DataError(f"{path}, line {number}: {e}") from None
    return sorted(rows, key=lambda row: row[0])


def next_weekday(day: date) -> date:
    return day + timedelta({4: 3, 5: 2}.get(day.weekday(), 1))


def changes(path: pathlib.Path) -> Iterator[tuple[date, dict[str, float]]]:
    """The factors of a row cover all later actions, so an action is the ratio of two rows."""
    rows = rows_of(path, 2)
    for (day, cells), (_, later) in zip(rows, rows[1:]):
        try:
            kept, split = Decimal(cells[0]) / Decimal(later[0]), Decimal(later[1]) / Decimal(cells[1])
            if split != 1:
                yield next_weekday(day), {"split": float(split)}
            if kept != 1 and not (len(cells) > 2 and Decimal(cells[2] or 0) > 0):
                raise DataError(f"{path}: the dividend after {day} has no reference price")
            if kept != 1:
                yield next_weekday(day), {"dividend": float(Decimal(cells[2]) * (1 - kept)),
                                          "reference_price": float(cells[2])}
        except ArithmeticError:
            raise DataError(f"{path}: the factors around {day} are not all numbers above 0") from None


def lean_actions(folder: str | os.PathLike[str]) -> list[dict[str, Any]]:
    """The rows for `Client.send_actions`, of a folder like Data/equity/usa, with `factor_files` and `map_files`."""
    factors, maps = ({path.stem: path for path in sorted(pathlib.Path(folder, name).glob("*.csv"))}
                     for name in ("factor_files", "map_files"))
    if not factors and not maps:
        raise DataError(f"{folder} has no CSV files in factor_files or map_files")
    tickers = {name: rows for name, path in maps.items()
               if (rows := [(day, cells[0].upper()) for day, cells in rows_of(path, 1)])}
    ends: dict[str, date] = {}  # the first day on which a security has ended under a ticker
    for day, ticker in sorted((rows[-1] for rows in tickers.values()), reverse=True):
        ends[ticker] = day
    actions: dict[tuple[str, date], dict[str, Any]] = {}
    for rows in tickers.values():
        if ends.get(rows[0][1], date.max) < rows[0][0]:
            actions.setdefault((rows[0][1], rows[0][0]), {})["is_listing"] = True
        for (day, old), (_, new) in zip(rows, rows[1:]):
            if old != new:
                actions.setdefault((new, next_weekday(day)), {})["old_symbol"] = old
    for name, path in factors.items():
        rows = tickers.get(name) or [(date.max, name.upper())]
        for day, change in changes(path):
            _, ticker = rows[min(bisect.bisect_left(rows, (day, "")), len(rows) - 1)]
            actions.setdefault((ticker, day), {}).update(change)
    return [{"symbol": symbol, "ex_date": day, **action} for (symbol, day), action in sorted(actions.items())]
