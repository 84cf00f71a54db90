"""The complete result of a query."""

import functools
import warnings
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Any, Literal, TypeAlias, get_args, overload

from . import _xml
from .errors import Unavailable
from .models import Item, Summary

if TYPE_CHECKING:
    import pandas
    import pyarrow  # type: ignore[import-untyped]

    from ._arrow import ColumnTypes

Markup: TypeAlias = Literal["text", "xml", "omit"]


class Result(Sequence[Any]):
    """A sequence of the result's items as Python values.

    Attributes:
        items: The items as text, with their types and source documents.
        summary: How the query was executed.
    """

    def __init__(self, items: list[Item], summary: Summary) -> None:
        self.items = items
        self.summary = summary
        self._has_fallen_back = False

    @functools.cached_property
    def _values(self) -> list[Any]:
        return [item.value for item in self.items]

    def __len__(self) -> int:
        return len(self.items)

    @overload
    def __getitem__(self, index: int) -> Any: ...
    @overload
    def __getitem__(self, index: slice) -> list[Any]: ...
    def __getitem__(self, index: int | slice) -> Any:
        return self._values[index]

    def __iter__(self) -> Iterator[Any]:
        return iter(self._values)

    def __repr__(self) -> str:
        shown = ", ".join(repr(item.text[:40]) for item in self.items[:3])
        mark = "" if self.summary.stale_ms is None else " (stale)"
        return f"<Result [{shown}{f', ... {len(self)} items' if len(self) > 3 else ''}]{mark}>"

    def one(self) -> Any:
        """Returns the only item, or raises ValueError."""
        if len(self) != 1:
            raise ValueError(f"expected exactly one item, but the query returned {len(self)}")
        return self[0]

    def first(self, default: Any = None) -> Any:
        """Returns the first item, or the default if the result is empty."""
        return self.items[0].value if self.items else default

    def texts(self) -> list[str]:
        """Returns elements as XML, maps and arrays as JSON, and other items as their string values."""
        return [item.text for item in self.items]

    def to_pandas(self, *, markup: Markup | None = None) -> "pandas.DataFrame":
        """Returns one row per item.

        The columns are the keys of a map, the positions of an array, or the attributes and children of an element, by
        local name. A repeated name gives a list. Any other item is in the column ``value``. The columns of an element
        are strings, so query stored JSON with ``json_nodes=True``.

        ``markup`` decides what becomes of a child that has child elements: its ``"text"``, its ``"xml"``, or nothing
        (``"omit"``). By default, it is omitted with a warning.
        """
        self._check_exportable()
        if markup not in (None, *get_args(Markup)):
            raise ValueError(f"markup must be 'text', 'xml' or 'omit', not {markup!r}")
        try:
            import pandas
        except ImportError as error:
            raise ImportError("to_pandas() requires pandas; run: pip install 'phoenixmldb[pandas]'") from error
        omitted: set[str] = set()
        rows = [_row(value, markup or "omit", omitted) for value in self]
        if omitted and markup is None:
            names = ", ".join(sorted(omitted))
            warnings.warn(f"omitted children with markup: {names}; pass markup='text', 'xml' or 'omit'", stacklevel=2)
        frame = pandas.DataFrame(rows)
        # Beside a missing value or a fraction, pandas turns an integer into a float.
        for name in {name for row in rows for name, value in row.items() if _exceeds_float(value)}:
            if frame[name].dtype.kind == "f":
                frame[name] = pandas.Series([row.get(name) for row in rows], dtype=object)
        return frame

    def to_arrow(self, types: "ColumnTypes | None" = None) -> "pyarrow.Table":
        """Returns one typed row per item, which must be a map or a JSON object. A missing value is null.

        Numbers, strings, Booleans, lists and maps are inferred from all rows, and decimals stay exact. ``types``
        declares other columns by name, each with a pyarrow type or a name such as ``"xs:date"``.

        Raises:
            ValueError: An item is not a row, a column has mixed types, or a value does not fit its declared type.
        """
        self._check_exportable()
        from . import _arrow

        return _arrow.table(self.items, types)

    def _check_exportable(self) -> None:
        """A table has no place for the stale mark."""
        if self._has_fallen_back:
            message = "the result is stale, because no reachable node had a quorum, and a table cannot show that"
            advice = "run the query again later, or pass consistency='stale' to accept an earlier state"
            raise Unavailable("NO_QUORUM", message, advice, retry="elsewhere")


def _exceeds_float(value: object) -> bool:
    return isinstance(value, int) and abs(value) > 2**53


def _row(value: Any, markup: Markup, omitted: set[str]) -> dict[Any, Any]:
    if isinstance(value, dict):
        return value
    if isinstance(value, list):
        return dict(enumerate(value))
    if not _xml.is_element(value):
        return {"value": value}
    fields = [*value.attrib.items()]
    for child in (children := _children(value)):
        if markup == "text" or not _children(child):
            fields.append((child.tag, _text(child)))
        elif markup == "xml":
            fields.append((child.tag, _xml.serialize(child, as_document=False)))
        else:
            omitted.add(_local_name(child.tag))
    if not children and (text := _text(value)):
        fields.append((value.tag, text))
    columns: dict[str, list[str | None]] = {}
    for name, text in fields:
        columns.setdefault(_local_name(name), []).append(text)
    return {name: texts[0] if len(texts) == 1 else texts for name, texts in columns.items()}


def _children(element: Any) -> list[Any]:
    # Comments and processing instructions have a function as their tag.
    return [child for child in element if isinstance(child.tag, str)]


def _local_name(name: str) -> str:
    return name.rpartition("}")[2]


def _text(element: Any) -> str | None:
    """The string value. It uses no recursion, because documents may be nested more deeply than Python allows."""
    parts = []
    pending = [element]
    while pending:
        if isinstance(node := pending.pop(), str):
            parts.append(node)
        elif isinstance(node.tag, str):
            parts.append(node.text or "")
            pending += [part for child in reversed(node) for part in (child.tail or "", child)]
    return "".join(parts) or None
