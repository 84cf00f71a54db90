"""Infers the Arrow type of a column from its JSON values."""

from decimal import Decimal
from typing import Any

import pyarrow  # type: ignore[import-untyped]

from . import _limits as limits
from ._arrow_types import Number

_KINDS = {Number: "a number", str: "a string", bool: "a Boolean", list: "a list", dict: "a map"}

_INT64 = range(-(1 << 63), 1 << 63)
_INT64_DIGITS = 18
_DOUBLE_DIGITS = 15
_DECIMAL128_DIGITS = 38
_DECIMAL256_DIGITS = 76


class Shapes:
    """Counts the columns and nested fields of a result, each of which takes memory in every row."""

    def __init__(self) -> None:
        self._count = 0

    def add(self, column: str, path: str, depth: int) -> "Shape":
        self._count += 1
        if self._count > limits.ARROW_FIELDS_MAX:
            raise ValueError(
                f"the rows have more than {limits.ARROW_FIELDS_MAX} distinct keys, reaching that limit at {path!r}; "
                "if keys are data, return them as values, or declare their column as a pyarrow.map_ in types"
            )
        if depth > limits.ARROW_DEPTH_MAX:
            raise ValueError(
                f"column {column!r} has more than {limits.ARROW_DEPTH_MAX} levels; "
                f"to keep it as JSON text, pass types={{{column!r}: 'xs:string'}}"
            )
        return Shape(self, column, path, depth)


class Shape:
    """What the values of a column, or of a place within it, have had in common so far."""

    def __init__(self, shapes: Shapes, column: str, path: str, depth: int) -> None:
        self._shapes = shapes
        self._column = column
        self._path = path
        self._depth = depth
        self._kind: type | None = None
        self._first_row = 0
        self._children: dict[str, Shape] = {}
        self._whole_digits = 0
        self._scale = 0
        self._exceeds_int64 = False
        self._exponent_row = 0
        self._long_number_row = 0
        """A row with a number that has no exponent, and that a double would round."""

    def observe(self, value: Any, row: int) -> None:
        """Raises ValueError if no Arrow type holds this value together with the earlier ones."""
        if value is None:
            return
        if self._kind is None:
            self._kind, self._first_row = type(value), row
        elif self._kind is not type(value):
            raise self._mixed(type(value), row)
        if isinstance(value, Number):
            self._observe_number(value, row)
        elif isinstance(value, list):
            items = self._child("", "[]")
            for item in value:
                items.observe(item, row)
        elif isinstance(value, dict):
            for key, member in value.items():
                self._child(key, f".{key}").observe(member, row)

    def arrow_type(self) -> pyarrow.DataType:
        if self._kind is Number:
            return self._number_type()
        if self._kind is list:
            return pyarrow.list_(self._children[""].arrow_type())
        if self._kind is dict:
            return pyarrow.struct({key: child.arrow_type() for key, child in self._children.items()})
        if self._kind is None:
            return pyarrow.null()
        return pyarrow.string() if self._kind is str else pyarrow.bool_()

    def _child(self, key: str, step: str) -> "Shape":
        if key not in self._children:
            self._children[key] = self._shapes.add(self._column, self._path + step, self._depth + 1)
        return self._children[key]

    def _observe_number(self, text: str, row: int) -> None:
        if "e" in text or "E" in text:
            self._exponent_row = self._exponent_row or row
        else:
            whole, _, fraction = text.lstrip("-").partition(".")
            self._whole_digits = max(self._whole_digits, len(whole.lstrip("0")))
            self._scale = max(self._scale, len(fraction))
            if self._whole_digits + self._scale > _DECIMAL256_DIGITS:
                raise self._inexact(f"needs more than {_DECIMAL256_DIGITS} digits in row {row}")
            if len(whole) > _INT64_DIGITS and not fraction:
                self._exceeds_int64 |= int(text) not in _INT64
            if len(text) > _DOUBLE_DIGITS and not self._long_number_row and Decimal(repr(float(text))) != Decimal(text):
                self._long_number_row = row
        if self._exponent_row and self._long_number_row:
            raise self._inexact(
                f"has a double in row {self._exponent_row}, and a number that a double would round "
                f"in row {self._long_number_row}"
            )

    def _number_type(self) -> pyarrow.DataType:
        if self._exponent_row:
            return pyarrow.float64()
        if not self._scale and not self._exceeds_int64:
            return pyarrow.int64()
        if self._whole_digits + self._scale <= _DECIMAL128_DIGITS:
            return pyarrow.decimal128(_DECIMAL128_DIGITS, self._scale)
        return pyarrow.decimal256(_DECIMAL256_DIGITS, self._scale)

    def _mixed(self, kind: type, row: int) -> ValueError:
        assert self._kind is not None
        if list in (kind, self._kind):
            advice = "if it can have several items, put array { } around it in the query"
        else:
            advice = "cast it to one type in the query"
        return ValueError(
            f"column {self._path!r} has {_KINDS[self._kind]} in row {self._first_row} and {_KINDS[kind]} in row {row}, "
            f"but an Arrow column has one type; {advice}, or pass types={{{self._column!r}: 'xs:string'}}"
        )

    def _inexact(self, reason: str) -> ValueError:
        return ValueError(
            f"column {self._path!r} {reason}; declare it in types, as 'xs:double' to round its numbers, "
            "or as 'xs:string' to keep their digits"
        )
