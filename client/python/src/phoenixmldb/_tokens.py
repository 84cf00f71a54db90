"""The tokens of an identity provider. No message quotes one."""

import inspect
import re
from collections.abc import Awaitable, Callable
from typing import TypeAlias

from .errors import Unauthenticated

TokenCallback: TypeAlias = Callable[[], str | Awaitable[str]]


def bearer(token: object, what: str) -> str:
    """Returns the Authorization header of a token or an API key."""
    if not (isinstance(token, str) and re.fullmatch(r"[!-~]+", token.strip())):
        raise ValueError(f"{what} must be a non-empty string of printable ASCII characters without spaces")
    return f"Bearer {token.strip()}"


async def ask(callback: TokenCallback) -> str:
    """Returns the Authorization header of the callback's current token."""
    try:
        token = callback()
        return bearer(await token if inspect.isawaitable(token) else token, "the token")
    except Exception as error:
        message = f"the token callback failed, or returned an invalid token ({type(error).__name__})"
        raise Unauthenticated("UNAUTHENTICATED", message, "see the cause of this error") from error
