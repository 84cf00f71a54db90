"""Numbers writes, so that the cluster applies each one once, however often it is sent."""

import os
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager


class Session:
    """The numbering of one client or transaction. It must not be used by two processes."""

    def __init__(self) -> None:
        self._id = os.urandom(16).hex()
        self._last = 0
        # Keys are inserted in ascending order, so the first is the lowest.
        self._in_flight: dict[int, None] = {}
        self._lock = threading.Lock()

    @contextmanager
    def write(self) -> Iterator[Callable[[], str]]:
        """Reserves a number, and yields a function that returns the Phoenixml-Write-Id of each attempt."""
        started = time.monotonic()
        started_wall = time.time()
        with self._lock:
            self._last += 1
            sequence = self._last
            self._in_flight[sequence] = None

        def header() -> str:
            with self._lock:
                acknowledged_below = next(iter(self._in_flight))
            # The monotonic clock stops while the machine sleeps, and the wall clock can be set back.
            age_s = max(time.monotonic() - started, time.time() - started_wall)
            return f"{self._id}.{sequence}.{acknowledged_below}.{int(age_s * 1000)}"

        try:
            yield header
        finally:
            with self._lock:
                del self._in_flight[sequence]
