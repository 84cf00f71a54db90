"""The complete result of a query."""

import functools
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Any, get_args, overload

from . import _frames
from ._frames import Markup
from .errors import Unavailable
from .models import Item, Summary

if TYPE_CHECKING:
    import pandas
    import pyarrow  # type: ignore[import-untyped]

    from ._arrow import ColumnTypes

_EXACT_FLOAT_MAX = 2**53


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

    def to_pandas(self, *, markup: Markup = "xml") -> "pandas.DataFrame":
        """Returns one row per item.

        The columns are the keys of a map, the positions of an array, or those that CSV output gives an element: its
        attributes and children, ``total/@currency`` for an attribute of a child, and ``item_2`` for a repeated child.
        Any other item is in the column ``value``. The columns of an element are strings, so query stored JSON with
        ``json_nodes=True``.

        A cell holds the text of an element. ``markup`` decides what becomes of one that has child elements: its
        ``"xml"``, its ``"text"``, or nothing (``"omit"``).
        """
        self._check_exportable()
        if markup not in get_args(Markup):
            raise ValueError(f"markup must be 'text', 'xml' or 'omit', not {markup!r}")
        try:
            import pandas
        except ImportError as error:
            raise ImportError("to_pandas() requires pandas; run: pip install 'phoenixmldb[pandas]'") from error
        rows = _frames.rows(self.items, markup)
        frame = pandas.DataFrame(rows)
        # Beside a missing value or a fraction, pandas turns an integer into a float.
        for name, column in frame.select_dtypes("float").items():
            if column.abs().max() >= _EXACT_FLOAT_MAX and any(_exceeds_float(row.get(name)) for row in rows):
                frame[name] = pandas.Series([row.get(name) for row in rows], dtype=object)
        return frame

    def to_arrow(self, types: "ColumnTypes | None" = None) -> "pyarrow.Table":
        """Returns one typed row per item, which must be a map or a JSON object. A missing value is null.

        A column has the type that its values have in the query, and decimals stay exact. ``types`` declares columns by
        name, each with a pyarrow type or a name such as ``"xs:date"``. If it is a schema, the table has exactly that.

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
    return isinstance(value, int) and abs(value) > _EXACT_FLOAT_MAX
