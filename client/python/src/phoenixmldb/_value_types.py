"""Reads the letters with which the server marks the type of each value in a map or array, in the order of its text."""

import itertools
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from .models import Item

STORED = "j"
"""A value of a JSON document, which has no XQuery type. One letter covers everything in it."""

UNTYPED = itertools.repeat(STORED)


def letters_of(item: Item) -> Iterator[str]:
    """The letters of the members of an item. Updates, and servers of 0.6.0, send none."""
    return iter(item.types[1:]) if item.types else UNTYPED


def skip(value: Any, letters: Iterator[str]) -> None:
    """Consumes the letters of a value."""
    pending = [value]
    while pending:
        value = pending.pop()
        if (letter := next(letters)) in "ma":
            pending += reversed(value.values() if letter == "m" else value)


def replace(value: Any, letters: Iterator[str], replacements: Mapping[str, Callable[[str], Any]]) -> None:
    """Converts the strings of some types within a map or array, whose own letter has been consumed."""
    for key in value if isinstance(value, dict) else range(len(value)):
        if (letter := next(letters)) in replacements:
            value[key] = replacements[letter](value[key])
        elif letter in "ma":
            replace(value[key], letters, replacements)
