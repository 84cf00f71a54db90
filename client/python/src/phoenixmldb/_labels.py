"""The labels that restrict documents to the users whose grants name them."""

import re
from typing import Final

from .errors import InvalidArgument

NO_LABEL: Final = "-"
"""As the ``label`` of a put, removes the document's label."""

LABEL_KEY = "dbxml:label"


def checked(label: str) -> str:
    # An empty string may come from an unset variable, and must not publish a document.
    if not re.fullmatch(r"[!-~]+", label):
        raise InvalidArgument("INVALID_ARGUMENT", f"{label!r} is not a label", "to remove a label, pass NO_LABEL")
    return label


def member(label: str | None) -> str:
    """Returns a label as JSON bodies have it."""
    return "" if label is None or label == NO_LABEL else checked(label)
