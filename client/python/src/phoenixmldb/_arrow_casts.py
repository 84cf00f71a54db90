"""Parses a whole column in Arrow, which is many times as fast as converting its values one by one."""

from typing import Any

import pyarrow  # type: ignore[import-untyped]
import pyarrow.compute  # type: ignore[import-untyped]

_DAY = r"-\d\d-\d\d"
_PLACES = {"s": 0, "ms": 3, "us": 6, "ns": 9}


def cast(values: list[Any], field: pyarrow.Field) -> "pyarrow.Array | None":
    """Returns None unless every value is missing or has a plain form that fits the field."""
    pattern = _exact_form(field.type)
    if pattern is None and field.type != pyarrow.string():
        return None
    try:
        texts = pyarrow.array(values, pyarrow.string())
        if texts.null_count and not field.nullable:
            return None
        if pattern and not pyarrow.compute.all(pyarrow.compute.match_substring_regex(texts, f"^{pattern}$")).as_py():
            return None
        return texts.cast(field.type)
    except (pyarrow.ArrowInvalid, pyarrow.ArrowTypeError, UnicodeEncodeError):
        return None


def _exact_form(arrow_type: Any) -> str | None:
    """Arrow's parsers accept other forms than XML Schema does, and do not report every overflow."""
    kinds = pyarrow.types
    if kinds.is_integer(arrow_type):
        return r"-?\d+"
    if kinds.is_decimal(arrow_type) and 0 <= arrow_type.scale < arrow_type.precision:
        return rf"-?\d{{1,{arrow_type.precision - arrow_type.scale}}}{_fraction(arrow_type.scale)}"
    if kinds.is_float64(arrow_type):
        return r"-?\d{1,99}(\.\d+)?([eE][+-]?\d\d?)?"
    if kinds.is_date32(arrow_type):
        return rf"\d{{4}}{_DAY}"
    if kinds.is_timestamp(arrow_type):
        year = r"(1[7-9]|2[01])\d\d" if arrow_type.unit == "ns" else r"\d{4}"
        zone = r"(Z|[+-]\d\d:\d\d)" if arrow_type.tz else ""
        return rf"{year}{_DAY}T\d\d:\d\d:\d\d{_fraction(_PLACES[arrow_type.unit])}{zone}"
    return None


def _fraction(places: int) -> str:
    return rf"(\.\d{{1,{places}}})?" if places else ""
