"""The complete result of a query."""

import functools
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Any, overload

from . import _xml
from .models import Item, Summary

if TYPE_CHECKING:
    import pandas


class Result(Sequence[Any]):
    """A sequence of the result's items as Python values.

    Attributes:
        items: The items as text, with their types and source documents.
        summary: How the query was executed.
    """

    def __init__(self, items: list[Item], summary: Summary) -> None:
        self.items = items
        self.summary = summary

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
        return f"<Result [{shown}{f', ... {len(self)} items' if len(self) > 3 else ''}]>"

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

    def to_pandas(self) -> "pandas.DataFrame":
        """Returns one row per item.

        The columns are the keys of a map, the positions of an array, or the attributes and text-only children of an
        element, by local name. A repeated name gives a list. Any other item is in the column ``value``.
        """
        try:
            import pandas
        except ImportError as error:
            raise ImportError("to_pandas() requires pandas; run: pip install 'phoenixmldb[pandas]'") from error
        return pandas.DataFrame([_row(value) for value in self])


def _row(value: Any) -> dict[Any, Any]:
    if isinstance(value, dict):
        return value
    if isinstance(value, list):
        return dict(enumerate(value))
    if not _xml.is_element(value):
        return {"value": value}
    # Comments and processing instructions have a function as their tag.
    children = [child for child in value if isinstance(child.tag, str)]
    fields = [*value.attrib.items()]
    fields += [(child.tag, _text(child)) for child in children if not any(isinstance(part.tag, str) for part in child)]
    if not children and (text := _text(value)):
        fields.append((value.tag, text))
    columns: dict[str, list[str | None]] = {}
    for name, text in fields:
        columns.setdefault(name.rpartition("}")[2], []).append(text)
    return {name: texts[0] if len(texts) == 1 else texts for name, texts in columns.items()}


def _text(element: Any) -> str | None:
    return "".join([element.text or "", *(comment.tail or "" for comment in element)]) or None
