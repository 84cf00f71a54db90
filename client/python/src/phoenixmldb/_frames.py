"""Divides result items into the cells of a data frame. An element has the same columns as in CSV output."""

import functools
from collections.abc import Iterator
from typing import Any, Literal, TypeAlias

from . import _value_types, _xml
from .models import Item

Markup: TypeAlias = Literal["text", "xml", "omit"]


def rows(items: list[Item], markup: Markup) -> list[dict[Any, Any]]:
    replacements = {"e": functools.partial(_member_text, markup)}
    result = []
    for item in items:
        value = item.value
        if item.types and "e" in item.types and not isinstance(value, str):
            _value_types.replace(value, _value_types.letters_of(item), replacements)
        result.append(_row(value, markup))
    return result


def _row(value: Any, markup: Markup) -> dict[Any, Any]:
    if isinstance(value, dict):
        return value
    if isinstance(value, list):
        return dict(enumerate(value))
    if not _xml.is_element(value):
        return {"value": value}
    cells: dict[str, str | None] = {}
    repeats: dict[str, int] = {}
    for name, text in _cells(value, markup):
        unique = name
        while unique in cells:
            repeats[name] = repeats.get(name, 1) + 1
            unique = f"{name}_{repeats[name]}"
        cells[unique] = text
    return cells


def _cells(element: Any, markup: Markup) -> Iterator[tuple[str, str | None]]:
    attributes = element.items()
    for name, text in attributes:
        yield _local_name(name), text
    fields = _children(element)
    own_text = "".join([element.text or "", *[node.tail or "" for node in element]])
    is_one_cell = own_text.strip() or not (fields or attributes)
    if is_one_cell and not (fields and markup == "omit"):
        yield _local_name(element.tag), _text(element, markup)
        return
    for field in fields:
        if markup == "omit" and _children(field):
            continue
        field_name = _local_name(field.tag)
        yield field_name, _text(field, markup)
        for name, text in field.items():
            yield f"{field_name}/@{_local_name(name)}", text


def _text(element: Any, markup: Markup) -> str | None:
    if len(element) == 0:
        return element.text or None
    if markup == "xml" and _children(element):
        return _xml.serialize(element, as_document=False)
    return _xml.string_value(element) or None


def _member_text(markup: Markup, serialized: str) -> str | None:
    """The cell of an element in a map or array."""
    if text := _xml.plain_text(serialized):
        return text
    fragment = _xml.parse_fragment(serialized)
    elements = _children(fragment)
    if markup != "text" and (len(elements) > 1 or any(map(_children, elements))):
        return serialized if markup == "xml" else None
    return _xml.string_value(fragment) or None


def _children(element: Any) -> list[Any]:
    # Comments and processing instructions have a function as their tag.
    return [child for child in element if isinstance(child.tag, str)]


def _local_name(name: str) -> str:
    return name.rpartition("}")[2]
