"""The queries that copy and move documents. Names are passed as variables."""

from typing import Literal


def document_uri(container: str, name: str) -> str:
    """Returns a URI that cannot stand for another document: the server would decode a percent sign."""
    if not container or "/" in container:
        raise ValueError(f"container name {container!r} is not valid: it must not be empty or contain '/'")
    return f"{container}/{name}".replace("%", "%25")


def transfer_query(function: Literal["copy", "move"], overwrite: bool) -> str:
    flag = "true()" if overwrite else "false()"
    return (
        "declare variable $from external; declare variable $to external; "
        f"dbxml:{function}($from, $to, map {{ 'overwrite': {flag} }})"
    )
