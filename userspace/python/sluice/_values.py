"""Reads Python's values as the numbers, times and texts of an event. A value that is none raises ValueError."""
import bisect
import io
import json
import math
import numbers
import os
import re
import struct
import zoneinfo
from collections.abc import Mapping
from datetime import date, datetime, timedelta, timezone, tzinfo
from decimal import Decimal, InvalidOperation
from typing import Any

from ._errors import RequestError
from ._event import EPOCH

DIGITS_MAX = 2 ** 63 - 2  # feeds write the next number for "no price"
SCALE_MAX = 18
# The zones whose names stand for a standard time, and are also written in summer.
WINTER_ZONES = {"EST": ("America/New_York", -5), "MST": ("America/Denver", -7)}
SPREADSHEET_SYMBOL = r"""^(?:="([^"]+)"|'([0-9]+)|([0-9]{1,15})\.0)$"""
# A float from POWERS[i] on has 15 significant digits with 17 - i decimals.
POWERS = [float(f"1e{n}") for n in range(-3, 15)]
EARLIEST_NS = 365 * 86400 * 10 ** 9
TIME = re.compile(r"(\d{4}-\d\d-\d\d(?:[T ]\d\d:\d\d(?::\d\d)?)?)(?:(?<=:\d\d:\d\d)\.(\d{1,9}))?"
                  r"(?:(?<!-\d\d) ?(Z|[+-]\d\d:?\d\d))?")


def is_missing(value: Any) -> bool:
    """None, an empty text, and the NaN, NaT and NA of Python, numpy and pandas."""
    if isinstance(value, (str, int)):
        return value == ""
    if isinstance(value, Decimal):
        return value.is_nan()
    return value is None or type(value).__name__ == "NAType" or (not hasattr(value, "__len__") and value != value)


def scaled(value: Any) -> tuple[int, int]:
    """The digits and the scale of a number, without zeros after the point. _frames.py does the same for columns."""
    if type(value).__name__ in ("float32", "float16"):
        value = float(str(value))
    if isinstance(value, float) and math.isfinite(value):
        scale = SCALE_MAX - bisect.bisect_right(POWERS, abs(value))
        digits = round(value * float(10 ** scale))
        if value and not digits:
            raise ValueError(f"{value} would become 0")
    else:
        try:
            if isinstance(value, bool) or (isinstance(value, str) and "_" in value):  # Decimal ignores underscores
                raise TypeError
            number = Decimal(int(value) if isinstance(value, numbers.Integral) else value)
        except (InvalidOperation, TypeError):
            raise ValueError(f"{value!r} is no number") from None
        if not number.is_finite() or (number and not -SCALE_MAX <= number.adjusted() < 19):
            raise ValueError(f"{value} is out of range")
        numerator, denominator = number.as_integer_ratio()
        (digits, rest), scale = divmod(numerator * 10 ** SCALE_MAX, denominator), SCALE_MAX
        if rest:
            raise ValueError(f"{value} has more than {SCALE_MAX} decimals")
    for zeros in 16, 8, 4, 2, 1:
        if scale >= zeros and digits % 10 ** zeros == 0:
            digits, scale = digits // 10 ** zeros, scale - zeros
    return digits, scale


def is_rounded_from(number: tuple[int, int], exact: tuple[int, int]) -> bool:
    """Do the results of scaled() differ by no more than rounding to the first one's decimals, or to a float?"""
    a, b = (digits * 10 ** (SCALE_MAX - scale) for digits, scale in (number, exact))
    return bool(abs(a - b) <= 10 ** (SCALE_MAX - number[1]) // 2 + abs(b) // 10 ** 14)


def scaled_to_fit(value: Any) -> tuple[int, int]:
    number = scaled(value)
    return rescaled(number, number[1], True), number[1]


def rescaled(number: tuple[int, int], scale: int, may_be_negative: bool) -> int:
    digits: int = number[0] * 10 ** (scale - number[1])
    if abs(digits) > DIGITS_MAX:
        raise ValueError(f"with {scale} decimals, it has too many digits")
    if digits < 0 and not may_be_negative:
        raise ValueError('a size cannot be negative: for a sale, send abs(size) with the aggressor "sell"')
    return digits


def count(value: Any) -> int:
    if isinstance(value, float) and abs(value) >= 2 ** 53:
        raise ValueError(f"the float {value} has lost digits")
    is_whole = "_" not in value if isinstance(value, str) else not isinstance(value, bool) and value % 1 == 0
    if not is_whole or not 0 <= int(value) < 2 ** 64:
        raise ValueError(f"{value!r} is no whole number from 0 on")
    return int(value)


def length_ns(value: Any) -> int:
    if isinstance(value, timedelta):
        return count(value // timedelta(microseconds=1) * 1000 + getattr(value, "nanoseconds", 0))
    return count(value)


def flag(value: Any) -> bool:
    if value not in (None, False, True):
        raise ValueError(f"{value!r} is neither True nor False")
    return bool(value)


def text(value: Any) -> bytes:
    """A whole number is its digits, also as a float: pandas makes floats of a column with gaps."""
    if isinstance(value, float) and value.is_integer() and abs(value) < 2 ** 53:
        value = int(value)
    if isinstance(value, bytes):
        value = value.decode()
    if not isinstance(value, (str, numbers.Integral)):
        raise ValueError(f"{value!r} is no text")
    return (value if isinstance(value, str) else str(value)).encode()


def body(value: Any) -> bytes:
    """A protobuf message is written with sorted maps, so that another process sends the same bytes."""
    if not hasattr(value, "SerializeToString"):
        return value if isinstance(value, bytes) else text(value)
    try:
        try:
            return bytes(value.SerializeToString(deterministic=True))
        except TypeError:  # the class is not from Google's library
            return bytes(value.SerializeToString())
    except Exception as e:  # each library has its own errors
        raise ValueError(f"the message cannot be serialized: {e}") from None


def symbol(value: Any) -> bytes:
    """Spreadsheets write symbols of digits as ="000001", '600000 or 7203.0."""
    written = text(value)
    quoted = re.fullmatch(SPREADSHEET_SYMBOL.encode(), written)
    return b"".join(quoted.groups(b"")) if quoted else written


def zone(name: str) -> tzinfo:
    """One of the zones of docs/reference/queries.md."""
    try:
        if parts := re.fullmatch(r"([+-])(\d\d):?([0-5]\d)", name):
            return timezone(int(parts[1] + "1") * timedelta(hours=int(parts[2]), minutes=int(parts[3])), name)
        if name == "local" and os.environ.get("TZ", "local") != "local":
            return zone(os.environ["TZ"].removeprefix(":"))
        if name == "local":
            with open("/etc/localtime", "rb") as file:
                return zoneinfo.ZoneInfo.from_file(file)
        if "," in name:  # a POSIX rule is the last line of a zone's file (RFC 8536), here of one without transitions
            block = b"TZif2" + bytes(15) + struct.pack(">6l", 0, 0, 0, 0, 1, 1) + bytes(7)
            return zoneinfo.ZoneInfo.from_file(io.BytesIO(block * 2 + f"\n{name}\n".encode()))
        return zoneinfo.ZoneInfo(name)
    except (LookupError, ValueError, OSError):
        raise RequestError(f"{name!r} is no time zone like UTC, America/New_York or +03:00") from None


class WinterZone(tzinfo):
    """A zone like EST. It refuses a time in summer, because that has two readings."""

    def __init__(self, name: str) -> None:
        self.name, (self.city, self.hours) = name, WINTER_ZONES[name]
        self.doubt = ""

    def utcoffset(self, time: datetime | None) -> timedelta:
        return timedelta(hours=self.hours)

    def dst(self, time: datetime | None) -> timedelta:
        return timedelta()

    def tzname(self, time: datetime | None) -> str:
        return self.name

    def check(self, clock: datetime) -> None:
        if zone(self.city).dst(clock):
            self.doubt = self.doubt or (f'{clock} is in summer, when {self.name} is ambiguous: give time_zone="'
                                        f'{self.city}", or "{self.hours:03}:00" for clocks that never change')
            raise ValueError(self.doubt)


def zone_of_rows(name: str) -> tzinfo:
    """As zone(), for times that will be stored, so a name that misleads is refused."""
    if parts := re.fullmatch(r"Etc/GMT([+-])([1-9]\d?)", name):
        raise RequestError(f"{name!r} is ambiguous, because its sign is reversed: write +{parts[2]:0>2}:00 for clocks "
                           f"that are ahead of UTC, or -{parts[2]:0>2}:00")
    return WinterZone(name) if name in WINTER_ZONES else zone(name)


def nanoseconds(value: Any, zone: tzinfo | None) -> int:
    nanos = getattr(value, "nanosecond", 0)
    if type(value).__name__ == "datetime64":
        if not 1970 <= value.astype("datetime64[Y]").astype(int) + 1970 < 2262:  # numpy would wrap around
            raise ValueError("the time is not between 1970 and 2262")
        value = str(value.astype("datetime64[ns]"))
    if type(value) is date:
        value = str(value)
    if isinstance(value, str) and not value.isdigit():
        if not (parts := TIME.fullmatch(value)):
            raise ValueError(f"{value!r} is no time like 2026-12-21T14:30:00.5Z")
        offset = "+00:00" if parts[3] == "Z" else f"{parts[3][:3]}:{parts[3][-2:]}" if parts[3] else ""
        value, nanos = datetime.fromisoformat(parts[1] + offset), int((parts[2] or "").ljust(9, "0"))
    if isinstance(value, datetime):
        shift, clock = value.utcoffset(), datetime.combine(value.date(), value.time())
        if shift is None:
            if zone is None:
                raise ValueError(f"{value} has no time zone: give time_zone=")
            if isinstance(zone, WinterZone):
                zone.check(clock)
            shift = zone.utcoffset(clock.replace(fold=0))
            if shift is None or shift != zone.utcoffset(clock.replace(fold=1)):
                raise ValueError(f"{value} is ambiguous or skipped in {zone}, because the clocks change")
        value = (clock.replace(tzinfo=timezone.utc) - shift - EPOCH) // timedelta(microseconds=1) * 1000 + nanos
    elif not isinstance(value, (str, numbers.Integral)):
        raise ValueError(f"{value!r} is no time; a number must be an int, and count nanoseconds since 1970")
    elif int(value) < EARLIEST_NS:
        raise ValueError(f"{value} is too small for nanoseconds since 1970; multiply seconds by 10**9, milliseconds "
                         "by 10**6 and microseconds by 1000")
    if not 0 <= int(value) < 2 ** 63:
        raise ValueError("the time is not between 1970 and 2262")
    return int(value)


def to_json(value: Any) -> str:
    """As json.dumps, but a Decimal keeps its digits."""
    if isinstance(value, Mapping):
        return "{" + ",".join(f"{to_json(str(key))}:{to_json(item)}" for key, item in value.items()) + "}"
    if isinstance(value, (list, tuple, set)):
        return "[" + ",".join(map(to_json, value)) + "]"
    if hasattr(value, "tolist"):
        return to_json(value.tolist())
    return str(value) if isinstance(value, Decimal) else json.dumps(value, allow_nan=False, ensure_ascii=False)
