"""Turns the items of a result into Arrow record batches. It is imported on first use, because pyarrow is optional."""

import itertools
import json
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, TypeAlias

try:
    import pyarrow  # type: ignore[import-untyped]
except ImportError as error:
    raise ImportError("Arrow results require pyarrow; run: pip install 'phoenixmldb[arrow]'") from error

from . import _arrow_casts, _value_types, _xml
from . import _limits as limits
from ._arrow_inference import Shape, Shapes, fitted
from ._arrow_types import Column, Hex, Number, declared, json_text
from .models import Item

ColumnTypes: TypeAlias = "Mapping[str, str | pyarrow.DataType] | pyarrow.Schema"

_decode = json.JSONDecoder(parse_int=Number, parse_float=Number).raw_decode

# By the letter of their type, the values whose JSON is not what a column needs.
_REPLACEMENTS: dict[str, Callable[[str], str]] = {"e": _xml.text_of, "H": Hex}

_ADVICE = {
    "element": "return a map such as map { 'id': string(@id) }; for stored JSON, pass json_nodes=True",
    "document-node": "return a map for each XML document; for stored JSON, pass json_nodes=True",
    "array": "return its members with ?*",
    "function": "remove the query's output:method, and return a map for each row",
}


class BatchBuilder:
    """Collects rows. The first batch fixes the schema, which all later rows must fit."""

    def __init__(
        self, types: "ColumnTypes | None", batch_rows: int = limits.ARROW_BATCH_ROWS_DEFAULT, *, is_stream: bool = False
    ) -> None:
        if batch_rows < 1:
            raise ValueError(f"batch_rows must be at least 1, not {batch_rows}")
        self._schema = types if isinstance(types, pyarrow.Schema) else None
        self._types = dict(types or {}) if self._schema is None else {field.name: field for field in self._schema}
        if self._schema is not None and len(self._types) < len(self._schema):
            raise ValueError("the schema has two fields with the same name")
        self._declared = {name: declared(name, given) for name, given in self._types.items()}
        self._is_stream = is_stream
        self._batch_rows = batch_rows
        self._shapes = Shapes()
        self._seen: dict[str, Shape | None] = {} if self._schema is None else dict.fromkeys(self._declared)
        """The columns in the order of their appearance. Declared ones have no shape."""
        self._columns: dict[str, Column] | None = None
        self._rows: list[dict[str, Any]] = []
        self._characters = 0
        self._count = 0

    @property
    def is_full(self) -> bool:
        return len(self._rows) >= self._batch_rows or self._characters >= limits.ARROW_BATCH_CHARACTERS_MAX

    @property
    def has_batch(self) -> bool:
        """Whether rows are left. An empty result also has one batch, which carries its schema."""
        return bool(self._rows) or self._columns is None

    def add(self, item: Item) -> None:
        self._count += 1
        row = self._parse(item)
        letters = _value_types.letters_of(item)
        for name, value in row.items():
            if name not in self._seen:
                self._add_column(name)
            if (shape := self._seen[name]) is not None:
                shape.observe(value, letters, self._count)
            else:
                _value_types.skip(value, letters)
        self._rows.append(row)
        self._characters += len(item.text)

    def take(self) -> pyarrow.RecordBatch:
        if self._columns is None:
            self._seen |= dict.fromkeys(self._declared)
            self._columns = {name: self._column(name, shape) for name, shape in self._seen.items()}
        if self._schema is None:
            self._schema = pyarrow.schema([column.field for column in self._columns.values()])
        arrays = [self._array(name, column) for name, column in self._columns.items()]
        if arrays:
            batch = pyarrow.RecordBatch.from_arrays(arrays, schema=self._schema)
        else:
            # Only this form keeps the number of rows without a column.
            batch = pyarrow.RecordBatch.from_struct_array(pyarrow.array(self._rows, pyarrow.struct([])))
            batch = batch.replace_schema_metadata(self._schema.metadata)
        self._rows = []
        self._characters = 0
        return batch

    def _column(self, name: str, shape: Shape | None) -> Column:
        if shape is not None:
            return declared(name, shape.arrow_type(self._is_stream))
        column = self._declared[name]
        if not isinstance(self._types[name], str):
            return column
        arrow_type = fitted(column.field.type, (row.get(name) for row in self._rows), self._is_stream)
        return column if arrow_type == column.field.type else declared(name, arrow_type)

    def _parse(self, item: Item) -> dict[str, Any]:
        text = item.text.lstrip()
        if item.kind not in ("map", "json") or not text.startswith("{"):
            kind = f"the JSON value {_shortened(item.text)}" if item.kind == "json" else f"of the kind {item.kind}"
            advice = _ADVICE.get(item.kind, "return a map for each row, such as map { 'value': . }")
            raise ValueError(f"item {self._count} is {kind}, but a row must be a map or a JSON object; {advice}")
        try:
            row: dict[str, Any] = _decode(text)[0]
            if item.types and ("e" in item.types or "H" in item.types):
                _value_types.replace(row, _value_types.letters_of(item), _REPLACEMENTS)
        except RecursionError:
            raise ValueError(f"row {self._count} is nested too deeply; return only the parts that you need") from None
        return row

    def _add_column(self, name: str) -> None:
        if self._columns is None and self._schema is not None:
            raise ValueError(
                f"row {self._count} has the column {name!r}, which the schema lacks; "
                "add the field, or leave the key out of the query"
            )
        if self._columns is not None:
            raise ValueError(
                f"column {name!r} first appears in row {self._count}, after the first batch has fixed the schema; "
                f"declare it, as in types={{{name!r}: 'xs:string'}}"
            )
        self._seen[name] = None if name in self._declared else self._shapes.add(name, name, 0)

    def _array(self, name: str, column: Column) -> pyarrow.Array:
        given = [row.get(name) for row in self._rows]
        if (array := _arrow_casts.cast(given, column.field)) is not None:
            return array
        values = []
        for number, value in enumerate(given, self._count - len(given) + 1):
            try:
                values.append(column.convert(value))
            except ValueError as error:
                raise ValueError(
                    f"column {name!r} has {_shortened(json_text(value))} in row {number}, "
                    f"which does not fit {column.field.type}: {error}; {self._advice(name, column)}"
                ) from None
            except RecursionError:
                raise ValueError(f"column {name!r} is nested too deeply in row {number}; leave it out") from None
        try:
            return pyarrow.array(values, column.field.type)
        except UnicodeEncodeError as error:
            raise ValueError(f"column {name!r} has a string that is not valid Unicode: {error}") from None

    def _advice(self, name: str, column: Column) -> str:
        shape = self._seen[name]
        if shape is None or (needed := shape.arrow_type(self._is_stream)) == column.field.type:
            return "change the value in the query, or the column's type in types"
        return f"the first batch has fixed that type, so declare the column in types, at least as {needed}"


def table(items: Iterable[Item], types: "ColumnTypes | None") -> pyarrow.Table:
    builder = BatchBuilder(types)
    for item in items:
        builder.add(item)
    return pyarrow.Table.from_batches([builder.take()])


def reader(batches: Iterator[pyarrow.RecordBatch]) -> pyarrow.RecordBatchReader:
    first = next(batches)
    return pyarrow.RecordBatchReader.from_batches(first.schema, itertools.chain([first], batches))


def _shortened(text: str) -> str:
    return text if len(text) <= limits.QUOTED_CHARACTERS_MAX else text[: limits.QUOTED_CHARACTERS_MAX] + "…"
