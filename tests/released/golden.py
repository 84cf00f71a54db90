"""Compares two runs of a golden script by what programs rely on: exit status, data and JSON."""

import json
import re
from collections.abc import Iterator

PROSE_COMMAND = re.compile(r"phoenixmldb-cluster help\b| (--help|-h|--version)(?!\S)")
# Standard error, also where a command redirects it, and the advice of `status`.
PROSE_LINE = re.compile(r"!( |$)|(error|warning|Attention|  why|  next): ")
PROSE_MEMBERS = {"help", "message", "next", "passedOverWhy", "why"}


def is_kept(old: object, new: object) -> bool:
    """Objects may gain members, and explanations may be reworded.

    >>> is_kept({"a": [{"why": "x"}]}, {"a": [{"why": "y", "b": 1}]})
    True
    >>> is_kept({"why": "x"}, {}), is_kept([1], [1, 2]), is_kept(1, True), is_kept({"a": 1}, {"a": 2})
    (False, False, False, False)
    """
    if isinstance(old, dict) and isinstance(new, dict):
        return all(
            name in new and (type(value) is type(new[name]) if name in PROSE_MEMBERS else is_kept(value, new[name]))
            for name, value in old.items()
        )
    if isinstance(old, list) and isinstance(new, list):
        return len(old) == len(new) and all(map(is_kept, old, new))
    return type(old) is type(new) and old == new


def _parsed(line: str) -> object:
    try:
        return json.loads(line) if line.startswith("{") else line
    except ValueError:
        return line


def _outcome(step: str) -> list[object]:
    command, *lines = step.rstrip("\n").split("\n")
    if PROSE_COMMAND.search(command):
        return [line for line in lines[:1] if line.startswith("? ")]
    return [_parsed(line) for line in lines if not PROSE_LINE.match(line)]


def steps(script: str) -> list[str]:
    """Each command with its output."""
    return re.split(r"^\$ ", script, flags=re.MULTILINE)[1:]


def differences(released: str, today: str) -> Iterator[str]:
    r"""Describes each command whose outcome has changed.

    >>> runs = ["$ a\n? 1\n! reworded\ndata", "$ a\n! failed\ndata", "$ a\n? 1\n! failed\nother"]
    >>> [len(list(differences("$ a\n? 1\n! failed\ndata", run))) for run in runs]
    [0, 1, 1]
    """
    for old, new in zip(steps(released), steps(today), strict=True):
        if not is_kept(_outcome(old), _outcome(new)):
            yield f"--- released\n$ {old.rstrip()}\n--- today\n$ {new.rstrip()}"
