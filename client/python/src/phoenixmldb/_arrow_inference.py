"""Infers the Arrow type of a column from the XQuery types of its values, or from their JSON if they have none."""

import contextlib
import re
from collections.abc import Iterable, Iterator
from decimal import Decimal, InvalidOperation
from typing import Any

import pyarrow  # type: ignore[import-untyped]

from . import _limits as limits
from ._arrow_types import Hex, Number
from ._value_types import STORED, UNTYPED

_KINDS = {Number: "a number", str: "a string", bool: "a Boolean", list: "a list", dict: "a map"}

# By the letter of the type. A column with several of these, or with other strings, holds strings.
_STRING_TYPES = {
    "D": pyarrow.date32(),
    "T": pyarrow.time64("us"),
    "L": pyarrow.timestamp("us"),
    "Z": pyarrow.timestamp("us", "UTC"),
    "P": pyarrow.duration("us"),
    "B": pyarrow.binary(),
    "H": pyarrow.binary(),
}
_NANOSECOND_TYPES = {
    pyarrow.time64("us"): pyarrow.time64("ns"),
    pyarrow.timestamp("us"): pyarrow.timestamp("ns"),
    pyarrow.timestamp("us", "UTC"): pyarrow.timestamp("ns", "UTC"),
    pyarrow.duration("us"): pyarrow.duration("ns"),
}
_NANOSECONDS = re.compile(r"\.[0-9]{6}0*[1-9]")

_INT64 = range(-(1 << 63), 1 << 63)
_INT64_DIGITS = 18
_DOUBLE_DIGITS = 15
_DECIMAL128_DIGITS = 38
_DECIMAL256_DIGITS = 76


def fitted(arrow_type: pyarrow.DataType, values: Iterable[Any], is_stream: bool) -> pyarrow.DataType:
    """Gives a type that was declared by its XML Schema name the scale or unit that the values need."""
    texts = (value for value in values if isinstance(value, str))
    if arrow_type in _NANOSECOND_TYPES:
        return _NANOSECOND_TYPES[arrow_type] if any(map(_NANOSECONDS.search, texts)) else arrow_type
    if not pyarrow.types.is_decimal(arrow_type):
        return arrow_type
    whole_digits = scale = 0
    for text in texts:
        # The conversion reports a value that is not a number.
        with contextlib.suppress(InvalidOperation):
            number = Decimal(text)
            if isinstance(exponent := number.as_tuple().exponent, int):
                whole_digits, scale = max(whole_digits, number.adjusted() + 1), max(scale, -exponent)
    return _decimal_type(whole_digits, min(scale, _DECIMAL256_DIGITS), is_stream)


def _decimal_type(whole_digits: int, scale: int, is_stream: bool) -> pyarrow.DataType:
    """The precision does not depend on the values unless they exceed 38 digits, which DuckDB and Polars cannot read."""
    if whole_digits + scale > _DECIMAL128_DIGITS:
        return pyarrow.decimal256(_DECIMAL256_DIGITS, scale)
    if is_stream:
        scale = max(scale, min(limits.ARROW_DECIMAL_PLACES, _DECIMAL128_DIGITS - whole_digits))
    return pyarrow.decimal128(_DECIMAL128_DIGITS, scale)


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
        self._letters: set[str] = set()
        self._fixed_type: pyarrow.DataType | None = None
        self._has_nanoseconds = False
        self._whole_digits = 0
        self._scale = 0
        self._exceeds_int64 = False
        self._double_row = 0
        self._long_number_row = 0
        """A row with an exact number that a double would round."""

    def observe(self, value: Any, letters: Iterator[str], row: int) -> None:
        """Consumes the letters of the value. Raises ValueError if no Arrow type holds it and the earlier ones."""
        letter = next(letters)
        if value is None:
            return
        kind = type(value)
        if kind is not self._kind or letter not in self._letters:
            self._add_type(str if kind is Hex else kind, letter, row)
        if kind is str:
            if letter in "TLZP" and "." in value and _NANOSECONDS.search(value):
                self._has_nanoseconds = True
        elif kind is Number:
            self._observe_number(value, letter, row)
        elif kind is list:
            items, inner = self._child("", "[]"), UNTYPED if letter == STORED else letters
            for item in value:
                items.observe(item, inner, row)
        elif kind is dict:
            inner = UNTYPED if letter == STORED else letters
            for key, member in value.items():
                self._child(key, f".{key}").observe(member, inner, row)

    def arrow_type(self, is_stream: bool) -> pyarrow.DataType:
        """The type for the values so far. The first call fixes it for the rest of a stream."""
        if self._kind is Number:
            arrow_type = self._number_type(is_stream)
        elif self._kind is list:
            arrow_type = pyarrow.list_(self._children[""].arrow_type(is_stream))
        elif self._kind is dict:
            fields = {key: child.arrow_type(is_stream) for key, child in self._children.items()}
            # Parquet has no struct without fields.
            arrow_type = pyarrow.struct(fields) if fields else pyarrow.map_(pyarrow.string(), pyarrow.null())
        elif self._kind is str:
            types = {_STRING_TYPES.get(letter, pyarrow.string()) for letter in self._letters}
            arrow_type = types.pop() if len(types) == 1 else pyarrow.string()
            if self._has_nanoseconds:
                arrow_type = _NANOSECOND_TYPES.get(arrow_type, arrow_type)
        else:
            arrow_type = pyarrow.null() if self._kind is None else pyarrow.bool_()
        if self._fixed_type is None:
            self._fixed_type = arrow_type
        return arrow_type

    def _add_type(self, kind: type, letter: str, row: int) -> None:
        if self._kind is None:
            self._kind, self._first_row = kind, row
        elif self._kind is not kind:
            raise self._mixed(kind, row)
        self._letters.add(letter)
        # These two would accept a value of another type, and change it.
        if self._fixed_type in (pyarrow.float32(), pyarrow.binary()) and letter not in "fBH":
            raise ValueError(
                f"column {self._path!r} has another type in row {row} than {self._fixed_type}, "
                "which the first batch has fixed; cast it to one type in the query, or declare it in types"
            )

    def _child(self, key: str, step: str) -> "Shape":
        if key not in self._children:
            self._children[key] = self._shapes.add(self._column, self._path + step, self._depth + 1)
        return self._children[key]

    def _observe_number(self, text: str, letter: str, row: int) -> None:
        if letter in "df" or "e" in text or "E" in text:
            self._double_row = self._double_row or row
        elif len(text) > self._whole_digits or len(text) > _DOUBLE_DIGITS or "." in text:
            whole, _, fraction = text.lstrip("-0").partition(".")
            if len(whole) > self._whole_digits or len(fraction) > self._scale:
                self._whole_digits = max(self._whole_digits, len(whole))
                self._scale = max(self._scale, len(fraction))
                if self._whole_digits + self._scale > _DECIMAL256_DIGITS:
                    raise self._inexact(f"needs more than {_DECIMAL256_DIGITS} digits in row {row}")
            if len(whole) > _INT64_DIGITS and not fraction:
                self._exceeds_int64 |= int(text) not in _INT64
            if len(text) > _DOUBLE_DIGITS and not self._long_number_row and Decimal(repr(float(text))) != Decimal(text):
                self._long_number_row = row
        if self._long_number_row and (self._double_row or self._fixed_type == pyarrow.float64()):
            doubles = f"a double in row {self._double_row}" if self._double_row else "doubles in its first batch"
            raise self._inexact(f"has {doubles}, and a number that a double would round in row {self._long_number_row}")

    def _number_type(self, is_stream: bool) -> pyarrow.DataType:
        if self._double_row:
            return pyarrow.float32() if self._letters == {"f"} else pyarrow.float64()
        if self._letters == {"u"}:
            return pyarrow.uint64()
        if "c" not in self._letters:
            if not self._scale:
                return _decimal_type(self._whole_digits, 0, False) if self._exceeds_int64 else pyarrow.int64()
            # A program has written these doubles as JSON. As decimals, their products would overflow.
            if self._scale > limits.ARROW_DECIMAL_PLACES and not self._long_number_row:
                return pyarrow.float64()
        return _decimal_type(self._whole_digits, self._scale, is_stream)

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
