"""Converts between Python values and XQuery items."""

import array
import base64
import json
import math
import numbers
import re
from collections.abc import Callable, Mapping
from datetime import date, datetime, time, timedelta
from decimal import Decimal, InvalidOperation
from typing import Any

from . import _xml


def exact_number(text: str) -> float | Decimal:
    """Returns a JSON number as a float if that is written back with the same value, and otherwise as a Decimal."""
    number = float(text)
    if (written := repr(number)) == text:
        return number
    try:
        exact = Decimal(text)
    except InvalidOperation:
        raise ValueError(f"the exponent of {text} is out of range; pass parse_float=str to json()") from None
    return number if Decimal(written) == exact else exact


_parse_json_start = json.JSONDecoder(parse_float=exact_number).raw_decode


def _parse_json(text: str) -> Any:
    """The server writes nothing around the JSON of an item, and `decode` would spend much of its time checking that."""
    return _parse_json_start(text)[0]


# The type codes of booleans, integers and floats. For others, `tolist` can mislead: it turns a datetime64 into an int.
_NUMERIC_CODES = frozenset("?bBhHiIlLqQnNefd")


def plain(value: Any) -> Any:
    """Converts a numeric `array.array`, NumPy array or NumPy scalar to built-in types, without importing NumPy."""
    code = value.typecode if isinstance(value, array.array) else getattr(getattr(value, "dtype", None), "char", None)
    return value.tolist() if code in _NUMERIC_CODES else value


def _plain_json(value: object) -> object:
    if (converted := plain(value)) is value:
        raise TypeError
    return converted


def json_text(value: object, decimal_format: str = "") -> str:
    """Like json.dumps, but also writes numeric arrays, decimals with all their digits, and dates and times as text."""
    try:
        return json.dumps(value, ensure_ascii=False, allow_nan=False, separators=(",", ":"), default=_plain_json)
    except TypeError:
        pass
    if isinstance(value, Mapping):
        members = (f"{json_text(str(key))}:{json_text(member, decimal_format)}" for key, member in value.items())
        return "{" + ",".join(members) + "}"
    if isinstance(value, list | tuple):
        return "[" + ",".join(json_text(member, decimal_format) for member in value) + "]"
    if isinstance(value, numbers.Integral):
        return str(value)
    if isinstance(value, Decimal) and value.is_finite():
        return format(value, decimal_format)
    if isinstance(value, date | time):
        return json_text(value.isoformat())
    raise TypeError(f"cannot write {type(value).__name__} as JSON")


def named_json_text(what: str, value: object, decimal_format: str = "") -> str:
    """Like `json_text`, with errors that say which document or variable is at fault."""
    try:
        return json_text(value, decimal_format)
    except TypeError as error:
        raise TypeError(f"{what}: {error}") from None
    except ValueError as error:
        if "Out of range float" not in str(error):
            raise ValueError(f"{what}: {error}") from None
        advice = "replace it with None; for a DataFrame: frame.astype(object).where(frame.notna(), None)"
        raise ValueError(f"{what} contains NaN or infinity, which JSON cannot represent; {advice}") from None


def encode_variables(variables: Mapping[str, object]) -> dict[str, object]:
    return {name.removeprefix("$"): _encode_sequence(name, value) for name, value in variables.items()}


def _encode_sequence(name: str, value: object) -> list[object]:
    if isinstance(value, tuple):
        return [item for member in value for item in _encode_sequence(name, member)]
    if value is None:
        return []
    value = plain(value)
    if isinstance(value, str | bool):
        return [value]
    kind, text = _typed(name, value)
    return [{"type": kind, "value": text}]


def _typed(name: str, value: object) -> tuple[str, str]:
    match value:
        case numbers.Integral():
            return "xs:integer", str(int(value))
        case Decimal():
            return "xs:decimal", format(value, "f")
        case float() if not math.isfinite(value):
            return "xs:double", "NaN" if math.isnan(value) else "INF" if value > 0 else "-INF"
        case float():
            return "xs:double", repr(float(value))
        case datetime():
            return "xs:dateTime", value.isoformat()
        case date():
            return "xs:date", value.isoformat()
        case time():
            return "xs:time", value.isoformat()
        case timedelta():
            length = abs(value)
            sign = "-" if value.days < 0 else ""
            return "xs:dayTimeDuration", f"{sign}P{length.days}DT{length.seconds}.{length.microseconds:06}S"
        case bytes() | bytearray():
            return "xs:base64Binary", base64.b64encode(value).decode()
        case Mapping() | list():
            # With an exponent, a decimal would become an xs:double.
            return "json", named_json_text(f"variable {name!r}", value, decimal_format="f")
    if _xml.is_element(value):
        return "element()", _xml.serialize(value, as_document=False)
    if _xml.is_tree(value):
        return "document-node()", _xml.serialize(value, as_document=True)
    raise TypeError(f"variable {name!r}: {type(value).__name__} has no XQuery equivalent")


def _exact(text: str) -> str:
    if re.search(r"\.\d{6}0*[1-9]", text):
        raise ValueError("Python's resolution is one microsecond")
    return text


def _duration(text: str) -> timedelta:
    parts = re.fullmatch(r"(-?)P(?:(\d+)D)?(?:T(?:(\d+)H)?(?:(\d+)M)?(?:([\d.]+)S)?)?", _exact(text))
    if parts is None:
        raise ValueError(text)
    sign, days, hours, minutes, seconds = parts.groups("0")
    microseconds = int(Decimal(seconds) * 1_000_000)
    length = timedelta(days=int(days), hours=int(hours), minutes=int(minutes), microseconds=microseconds)
    return -length if sign else length


_INTEGER_TYPES = [
    "integer",
    *("long", "int", "short", "byte"),
    *("unsignedLong", "unsignedInt", "unsignedShort", "unsignedByte"),
    *("positiveInteger", "nonPositiveInteger", "negativeInteger", "nonNegativeInteger"),
]

_DECODERS: dict[str, Callable[[str], Any]] = {
    **{f"xs:{name}": int for name in _INTEGER_TYPES},
    "xs:decimal": Decimal,
    "xs:double": float,
    "xs:float": float,
    "xs:boolean": lambda text: text == "true",
    "xs:date": date.fromisoformat,
    "xs:time": lambda text: time.fromisoformat(_exact(text)),
    "xs:dateTime": lambda text: datetime.fromisoformat(_exact(text)),
    "xs:dateTimeStamp": lambda text: datetime.fromisoformat(_exact(text)),
    "xs:dayTimeDuration": _duration,
    "xs:base64Binary": base64.b64decode,
    "xs:hexBinary": bytes.fromhex,
    "element": lambda text: _xml.parse(text.encode()),
    "document-node": lambda text: _xml.parse(text.encode()),
    "map": _parse_json,
    "array": _parse_json,
    "json": _parse_json,
}


def decode(kind: str, text: str) -> Any:
    """Returns the item as a Python value, or its text if no Python type can hold it."""
    try:
        return _DECODERS.get(kind, str)(text)
    # Both XML parsers raise subclasses of SyntaxError, for example for a document node with two root elements.
    except (ValueError, OverflowError, RecursionError, SyntaxError):
        return text
