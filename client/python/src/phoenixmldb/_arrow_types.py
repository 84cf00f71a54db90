"""Converts the JSON values of a row to values of a given Arrow type. Only a floating-point type ever rounds."""

import base64
import decimal
import json
import math
import re
import struct
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, date, datetime, time, timedelta
from typing import Any, TypeAlias

import pyarrow  # type: ignore[import-untyped]

from . import _values

Convert: TypeAlias = Callable[[Any], Any]


class Number(str):
    """A JSON number with its digits as written."""

    __slots__ = ()


class Hex(str):
    """The text of an xs:hexBinary, which would otherwise be read as Base64."""

    __slots__ = ()


@dataclass(frozen=True)
class Column:
    """An Arrow field. `convert` prepares a value for it, or raises ValueError with the reason."""

    field: pyarrow.Field
    convert: Convert


# The values of a column decide the scale of a decimal, and whether a time needs nanoseconds.
_XS_TYPES = {
    "xs:string": pyarrow.string(),
    "xs:boolean": pyarrow.bool_(),
    "xs:integer": pyarrow.int64(),
    "xs:long": pyarrow.int64(),
    "xs:int": pyarrow.int32(),
    "xs:short": pyarrow.int16(),
    "xs:byte": pyarrow.int8(),
    "xs:unsignedLong": pyarrow.uint64(),
    "xs:unsignedInt": pyarrow.uint32(),
    "xs:unsignedShort": pyarrow.uint16(),
    "xs:unsignedByte": pyarrow.uint8(),
    "xs:decimal": pyarrow.decimal128(38, 0),
    "xs:double": pyarrow.float64(),
    "xs:float": pyarrow.float32(),
    "xs:date": pyarrow.date32(),
    "xs:time": pyarrow.time64("us"),
    "xs:dateTime": pyarrow.timestamp("us"),
    "xs:dateTimeStamp": pyarrow.timestamp("us", "UTC"),
    "xs:dayTimeDuration": pyarrow.duration("us"),
    "xs:base64Binary": pyarrow.binary(),
    "xs:hexBinary": pyarrow.binary(),
}

_NUMBER = re.compile(r"[+-]?([0-9]+\.?[0-9]*|\.[0-9]+)([eE][+-]?[0-9]+)?")
_DATE = re.compile(r"-?[0-9]{4,}-[0-9]{2}-[0-9]{2}")
_FRACTION = re.compile(r"(?:(?<=:[0-9]{2}:[0-9]{2})|(?<=[0-9])(?=\.[0-9]+S))\.([0-9]+)")
_WHITESPACE = " \t\r\n"
_NANOSECONDS = {"s": 10**9, "ms": 10**6, "us": 10**3, "ns": 1}
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


def json_text(value: Any) -> str:
    if isinstance(value, dict):
        return "{" + ",".join(f"{json_text(key)}:{json_text(member)}" for key, member in value.items()) + "}"
    if isinstance(value, list):
        return "[" + ",".join(map(json_text, value)) + "]"
    return str(value) if isinstance(value, Number) else json.dumps(value, ensure_ascii=False)


def declared(name: str, given: "str | pyarrow.DataType | pyarrow.Field") -> Column:
    """Resolves one entry of the argument ``types``."""
    if isinstance(given, str):
        if given not in _XS_TYPES:
            raise ValueError(f"column {name!r}: unknown type {given!r}; pass a pyarrow type or {', '.join(_XS_TYPES)}")
        if given == "xs:hexBinary":
            return Column(pyarrow.field(name, _XS_TYPES[given]), _atomic(bytes.fromhex))
        given = _XS_TYPES[given]
    if isinstance(given, pyarrow.DataType):
        given = pyarrow.field(name, given)
    if not isinstance(given, pyarrow.Field):
        raise TypeError(f"column {name!r}: expected a pyarrow type or a name such as 'xs:date', not {given!r}")
    try:
        return Column(given, _field(given))
    except TypeError as error:
        raise TypeError(f"column {name!r}: {error}") from None


def _field(field: pyarrow.Field) -> Convert:
    convert = _converter(field.type)
    if field.nullable:
        return lambda value: None if value is None else convert(value)

    def convert_required(value: Any) -> Any:
        # pyarrow would accept the null, and the Parquet writer would fail without naming the row.
        if value is None or (converted := convert(value)) is None:
            raise ValueError(f"the field {field.name!r} is not nullable")
        return converted

    return convert_required


def _converter(arrow_type: Any) -> Convert:
    kinds = pyarrow.types
    if _is_text(arrow_type):
        return lambda value: str(value) if isinstance(value, str) else json_text(value)
    if kinds.is_dictionary(arrow_type) and kinds.is_string(arrow_type.value_type):
        return _converter(arrow_type.value_type)
    if kinds.is_boolean(arrow_type):
        return _atomic(_boolean)
    if kinds.is_integer(arrow_type):
        return _atomic(_integer(arrow_type.bit_width, kinds.is_signed_integer(arrow_type)))
    if kinds.is_decimal(arrow_type):
        return _atomic(_decimal(arrow_type.precision, arrow_type.scale))
    if kinds.is_float64(arrow_type) or kinds.is_float32(arrow_type):
        return _atomic(_floating("<d" if kinds.is_float64(arrow_type) else "<f"))
    if kinds.is_date(arrow_type):
        return _atomic(_date)
    if kinds.is_time(arrow_type):
        return _atomic(_ticks(_time, arrow_type.unit))
    if kinds.is_timestamp(arrow_type):
        return _atomic(_ticks(lambda text: _timestamp(text, arrow_type.tz is not None), arrow_type.unit))
    if kinds.is_duration(arrow_type):
        return _atomic(_ticks(lambda text: _temporal("xs:dayTimeDuration", text, timedelta), arrow_type.unit))
    if kinds.is_binary(arrow_type) or kinds.is_large_binary(arrow_type) or kinds.is_binary_view(arrow_type):
        from_base64 = _atomic(lambda text: base64.b64decode("".join(text.split()), validate=True))
        return lambda value: bytes.fromhex(value) if isinstance(value, Hex) else from_base64(value)
    if kinds.is_map(arrow_type) and _is_text(arrow_type.key_type):
        member = _field(arrow_type.item_field)
        return lambda value: [(key, member(it)) for key, it in _object(value).items()]
    if kinds.is_list(arrow_type) or kinds.is_large_list(arrow_type) or kinds.is_fixed_size_list(arrow_type):
        return _list(_field(arrow_type.value_field), getattr(arrow_type, "list_size", None))
    if kinds.is_struct(arrow_type):
        return _struct({field.name: _field(field) for field in arrow_type})
    if kinds.is_null(arrow_type):
        return _nothing
    raise TypeError(f"the type {arrow_type} is not supported; choose a plain type, and cast the result")


def _is_text(arrow_type: pyarrow.DataType) -> bool:
    return arrow_type in (pyarrow.string(), pyarrow.large_string(), pyarrow.string_view())


def _atomic(parse: Callable[[str], Any]) -> Convert:
    def convert(value: Any) -> Any:
        if value is None:
            return None
        if isinstance(value, dict | list):
            raise ValueError("it is not a single value")
        text = json_text(value) if isinstance(value, bool) else value.strip(_WHITESPACE)
        if text.startswith("<"):
            raise ValueError("it is XML, so wrap the element in data() or string()")
        # An empty or missing element has an empty string value.
        return parse(text) if text else None

    return convert


def _boolean(text: str) -> bool:
    if text not in ("true", "false", "1", "0"):
        raise ValueError("it is not a Boolean")
    return text in ("true", "1")


def _checked_number(text: str) -> str:
    if not _NUMBER.fullmatch(text):
        raise ValueError("it is not a number")
    return text


def _decimal(precision: int, scale: int) -> Callable[[str], decimal.Decimal]:
    context = decimal.Context(prec=precision, traps=[decimal.Inexact, decimal.InvalidOperation])
    unit = decimal.Decimal(f"1e{-scale}")

    def parse(text: str) -> decimal.Decimal:
        try:
            return context.quantize(decimal.Decimal(_checked_number(text), context), unit)
        except decimal.Inexact:
            raise ValueError("it would be rounded") from None
        except decimal.InvalidOperation:
            raise ValueError("it is out of range") from None

    return parse


def _integer(bits: int, is_signed: bool) -> Callable[[str], int]:
    allowed = range(-(1 << bits - 1), 1 << bits - 1) if is_signed else range(1 << bits)
    exact = _decimal(len(str(allowed.stop)), 0)

    def parse(text: str) -> int:
        if (value := int(exact(text))) not in allowed:
            raise ValueError("it is out of range")
        return value

    return parse


def _floating(layout: str) -> Callable[[str], float]:
    def parse(text: str) -> float:
        if text in ("NaN", "INF", "+INF", "-INF"):
            return float(text)
        value = float(_checked_number(text))
        try:
            struct.pack(layout, value)
        except OverflowError:
            value = math.inf
        if math.isinf(value):
            raise ValueError("it is out of range")
        return value

    return parse


def _temporal(kind: str, text: str, expected: type) -> Any:
    if not isinstance(value := _values.decode(kind, text), expected):
        raise ValueError(f"it is not an {kind} that Python can represent exactly")
    return value


def _date(text: str) -> Any:
    if (day := _DATE.match(text)) is None:
        raise ValueError("it is not an xs:date")
    if text[day.end() :].startswith(("Z", "+", "-")):
        raise ValueError("it has a time zone, which adjust-date-to-timezone(…, ()) removes")
    return _temporal("xs:date", text, date)


def _time(text: str) -> timedelta:
    if ":" not in text:
        raise ValueError("it is not an xs:time")
    value: time = _temporal("xs:time", text, time)
    if value.tzinfo is not None:
        raise ValueError("it has a time zone, which adjust-time-to-timezone(…, ()) removes")
    return datetime.combine(_EPOCH, value, UTC) - _EPOCH


def _timestamp(text: str, has_zone: bool) -> timedelta:
    if not _DATE.match(text):
        raise ValueError("it is not an xs:dateTime")
    value: datetime = _temporal("xs:dateTime", text, datetime)
    if has_zone and value.tzinfo is None:
        raise ValueError("it has no time zone, so its type is 'xs:dateTime'")
    if not has_zone and value.tzinfo is not None:
        raise ValueError("it has a time zone, so its type is 'xs:dateTimeStamp'")
    return (value if has_zone else value.replace(tzinfo=UTC)) - _EPOCH


def _ticks(parse_seconds: Callable[[str], timedelta], unit: str) -> Callable[[str], int]:
    """Python's times end at microseconds, so the fraction of a second is parsed separately."""

    def parse(text: str) -> int:
        digits = fraction[1].rstrip("0") if (fraction := _FRACTION.search(text)) else ""
        seconds = parse_seconds(_FRACTION.sub("", text, 1)) // timedelta(seconds=1)
        sign = -1 if text.startswith("-") else 1
        ticks, rest = divmod(seconds * 10**9 + sign * int(digits[:9].ljust(9, "0")), _NANOSECONDS[unit])
        if rest or digits[9:]:
            raise ValueError("it would be rounded")
        if not -(1 << 63) <= ticks < 1 << 63:
            raise ValueError("it is out of range")
        return ticks

    return parse


def _object(value: Any) -> dict[str, Any]:
    if not isinstance(value, dict):
        raise ValueError("it is not a map")
    return value


def _list(item: Convert, size: int | None) -> Convert:
    def convert(value: Any) -> list[Any]:
        # The server writes a sequence of one item as that item.
        items = value if isinstance(value, list) else [value]
        if size is not None and len(items) != size:
            raise ValueError(f"its length is {len(items)}")
        return [item(it) for it in items]

    return convert


def _struct(fields: dict[str, Convert]) -> Convert:
    def convert(value: Any) -> dict[str, Any]:
        if unknown := _object(value).keys() - fields.keys():
            raise ValueError(f"it has the additional key {min(unknown)!r}")
        return {name: convert_member(value.get(name)) for name, convert_member in fields.items()}

    return convert


def _nothing(_: Any) -> None:
    raise ValueError("all earlier values were missing")
