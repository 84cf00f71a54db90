"""Waits for conditions that other processes bring about."""

import time
from collections.abc import Callable
from typing import TypeVar

T = TypeVar("T")

POLL_INTERVAL_S = 0.05


def wait_until(condition: Callable[[], T | None], what: str, timeout_s: float = 120) -> T:
    """Polls until the condition returns a true value, and returns it."""
    deadline = time.monotonic() + timeout_s
    while not (value := condition()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited {timeout_s} s for {what}")
        time.sleep(POLL_INTERVAL_S)
    return value
