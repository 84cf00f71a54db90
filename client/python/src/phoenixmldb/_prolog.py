"""Finds the DOCTYPE in XML text, because neither lxml nor ElementTree reproduces it exactly."""

import re
from typing import NamedTuple

COMMENT_OR_INSTRUCTION = r"<!--.*?-->|<\?.*?\?>"
_LITERAL = r""""[^"]*"|'[^']*'"""
_SUBSET = rf"\[(?:{COMMENT_OR_INSTRUCTION}|{_LITERAL}|[^\]])*+\]"
_MISCELLANY = rf"(?:[^<]|{COMMENT_OR_INSTRUCTION})*+"
_PROLOG = re.compile(rf"({_MISCELLANY})(<!DOCTYPE(?:{_LITERAL}|{_SUBSET}|[^>])*+>|)({_MISCELLANY})", re.DOTALL)


class Prolog(NamedTuple):
    """The text before the root element, in three parts, each of which can be empty."""

    before: str
    doctype: str
    after: str


def of(text: str) -> Prolog:
    match = _PROLOG.match(text)
    assert match is not None
    return Prolog(*match.groups())
