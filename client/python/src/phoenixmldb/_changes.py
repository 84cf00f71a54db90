"""The change feed of a container, read with one long poll per page."""

import dataclasses
import math
import time
from collections import deque
from collections.abc import AsyncIterator
from datetime import UTC, datetime
from typing import Self, TypedDict

from . import _limits as limits
from ._connection import Connection
from ._http import Request
from ._retry import Backoff, is_retryable, overload_delay
from .errors import PhoenixmlError
from .models import ChangeEvent, ChangePage, parse_change_page


class WatchOptions(TypedDict, total=False):
    """The keyword arguments of ``watch``. Without ``after`` and ``since``, the feed starts now."""

    after: str | None
    """Resume after this cursor."""
    since: int | datetime | None
    """Start with the first commit after this timestamp or time."""
    prefix: str
    where: str
    """An XPath expression that the new version of a put must match. Every delete is delivered."""
    content: bool
    """Deliver the content and metadata of each put."""
    page_size: int
    wait: float
    """Seconds after which an idle feed returns an empty page: 0.1 to 60, and 10 by default."""
    outage_timeout: float
    """Seconds of uninterrupted failures after which the feed raises. By default, it keeps trying."""


class _Source:
    def __init__(self, connection: Connection, path: str, options: WatchOptions) -> None:
        if unknown := sorted(options.keys() - WatchOptions.__optional_keys__):
            raise TypeError(f"unknown option {unknown[0]!r}; valid options: {', '.join(WatchOptions.__annotations__)}")
        self._connection = connection
        self._path = path
        self._outage_timeout_s = options.get("outage_timeout", math.inf)
        self._wait_s = options.get("wait", limits.FEED_WAIT_DEFAULT_S)
        if not limits.FEED_WAIT_MIN_S <= self._wait_s <= limits.FEED_WAIT_MAX_S:
            allowed = f"between {limits.FEED_WAIT_MIN_S:g} and {limits.FEED_WAIT_MAX_S:g} seconds"
            raise ValueError(f"wait must be {allowed}, not {self._wait_s}")
        since = options.get("since")
        self._parameters: dict[str, object] = {
            "after": options.get("after"),
            "since": since.astimezone(UTC).isoformat() if isinstance(since, datetime) else since,
            "prefix": options.get("prefix"),
            "where": options.get("where"),
            "content": options.get("content"),
            "limit": options.get("page_size"),
        }

    async def fetch(self, wait_s: float) -> ChangePage:
        # A node waits for at most half of the deadline.
        timeout_s = min(self._connection.settings.timeout_s + 2 * wait_s, limits.TIMEOUT_MAX_S)
        parameters = {**self._parameters, "wait": f"{round(wait_s * 1000)}ms"}
        request = Request("GET", self._path, parameters=parameters, timeout_s=timeout_s)
        page = parse_change_page(await self._connection.json(request))
        self._parameters |= {"after": page.cursor, "since": None}
        return page

    async def poll(self) -> ChangePage:
        backoff = Backoff(0, limits.RETRY_DELAY_S, limits.RETRY_DELAY_MAX_S)
        deadline = math.inf
        while True:
            try:
                return await self.fetch(self._wait_s)
            except PhoenixmlError as error:
                deadline = min(deadline, time.monotonic() + self._outage_timeout_s)
                is_outage = is_retryable(error) or error.code in ("CANCELLED", "DEADLINE_EXCEEDED")
                if not is_outage or time.monotonic() >= deadline:
                    raise
                delay_s = max(backoff.uncounted(limits.RETRY_DELAY_MAX_S), overload_delay(error))
            await self._connection.transport.sleep(delay_s)


class AsyncChangeFeed:
    """An endless iterator over the changes of a container, for one consumer. It needs no closing.

    After an error or a cancellation, the next call continues where the feed was.
    """

    def __init__(self, source: _Source, first: ChangePage, after: str | None) -> None:
        self._source = source
        self._page: ChangePage | None = first
        """Has been fetched, but not yet delivered in full."""
        self._events = deque(first.events)
        self._cursor = after if first.events else first.cursor

    @property
    def cursor(self) -> str | None:
        """Resumes the feed after everything that it has returned. It can be None until the first event or page."""
        return self._cursor

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> ChangeEvent:
        while True:
            page = await self._current_page()
            if len(self._events) > 1:
                self._cursor = self._events[0].cursor
                return self._events.popleft()
            if last := self._take_rest(page).events:
                return last[0]

    async def next_page(self) -> ChangePage:
        """Returns the next events, or an empty page with a newer cursor if none arrive within ``wait``."""
        return self._take_rest(await self._current_page())

    async def pages(self) -> AsyncIterator[ChangePage]:
        """Yields `next_page` without end."""
        while True:
            yield await self.next_page()

    async def _current_page(self) -> ChangePage:
        if self._page is None:
            self._page = await self._source.poll()
            self._events.extend(self._page.events)
        return self._page

    def _take_rest(self, page: ChangePage) -> ChangePage:
        rest = dataclasses.replace(page, events=list(self._events))
        self._page = None
        self._events.clear()
        self._cursor = page.cursor
        return rest


async def open_feed(connection: Connection, path: str, options: WatchOptions) -> AsyncChangeFeed:
    source = _Source(connection, path, options)
    # A retried long poll without a cursor would start later than its first attempt, and miss the changes in between.
    return AsyncChangeFeed(source, await source.fetch(0), options.get("after"))
