"""Columns of decimals in pandas that can be computed with.

Arrow refuses an operation whose result could have more than 38 digits, which is so for every one on decimal(38,9). A
narrower type would not hold all numbers, and DuckDB and Polars do not read a wider one. So the columns keep their type,
and only an operation takes the digits that its numbers really have.
"""
import contextlib
import operator
from collections.abc import Callable
from typing import Any

import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc

Column = pd.arrays.ArrowExtensionArray
DECIMALS_MAX = 18


def numbers_of(column: Any) -> Any:
    return column.__arrow_array__()


def operand(value: Any, rows: int, least_scale: int) -> Any:
    """Decimals with as few digits as they need, in a type that has room for 76."""
    if isinstance(value, int) and not isinstance(value, bool):  # as an int64 it would count for 19 digits
        numbers = pa.repeat(pa.scalar(value, pa.decimal256(76, 0)), rows)
    elif isinstance(value, Column):
        numbers = numbers_of(value)
    else:
        return value
    if pa.types.is_decimal(numbers.type):
        scale = max(numbers.type.scale, least_scale)
        whole = max([end.adjusted() + 1 for end in pc.min_max(numbers).as_py().values() if end] + [1])
        numbers = numbers.cast(pa.decimal256(whole + scale, scale))
    return Column(numbers)


def operation(compute: Callable[[Any, Any], Any], is_reversed: bool) -> Callable[[Any, Any], Any]:
    def method(self: Any, other: Any) -> Any:
        if isinstance(other, (pd.Series, pd.Index, pd.DataFrame)):
            return NotImplemented
        left, right = (other, self) if is_reversed else (self, other)
        if not pa.types.is_decimal(numbers_of(self).type):  # pandas keeps the class through astype() and the like
            plain = Column(numbers_of(self))
            return compute(other, plain) if is_reversed else compute(plain, other)
        divides = compute is operator.truediv
        result = compute(operand(left, len(self), DECIMALS_MAX * divides), operand(right, len(self), 0))
        if not pa.types.is_decimal((numbers := numbers_of(result)).type):
            return result
        if divides:
            numbers = pc.round(numbers.cast(pa.decimal256(76, numbers.type.scale)), DECIMALS_MAX)
        for scale in 9, DECIMALS_MAX:
            with contextlib.suppress(pa.ArrowInvalid):  # it would lose digits
                return Decimals(numbers.cast(pa.decimal256(38, scale)).cast(pa.decimal128(38, scale)))
        return Decimals(numbers)
    return method


class Decimals(pd.arrays.ArrowExtensionArray):  # type: ignore[misc]
    __add__, __radd__ = operation(operator.add, False), operation(operator.add, True)
    __sub__, __rsub__ = operation(operator.sub, False), operation(operator.sub, True)
    __mul__, __rmul__ = operation(operator.mul, False), operation(operator.mul, True)
    __truediv__, __rtruediv__ = operation(operator.truediv, False), operation(operator.truediv, True)

    @property
    def dtype(self) -> Any:
        plain = super().dtype
        return DecimalsDtype(plain.pyarrow_dtype) if pa.types.is_decimal(plain.pyarrow_dtype) else plain


class DecimalsDtype(pd.ArrowDtype):  # type: ignore[misc]
    """It equals the plain ArrowDtype, and has pandas make Decimals wherever it makes a column of this type."""
    __hash__ = pd.ArrowDtype.__hash__

    def __eq__(self, other: object) -> bool:
        return bool(pd.ArrowDtype(self.pyarrow_dtype) == (
            pd.ArrowDtype(other.pyarrow_dtype) if isinstance(other, DecimalsDtype) else other))

    @classmethod
    def construct_array_type(cls) -> type:
        return Decimals

    def __from_arrow__(self, array: Any) -> Any:
        return Decimals(array)
