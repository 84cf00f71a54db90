"""The transport of `AsyncClient`."""

import asyncio
import math
import ssl
import time
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import asynccontextmanager
from typing import Any, TypeVar

import httpcore2

from . import _limits as limits
from ._content import Upload
from ._http import NETWORK_ERRORS, Exchange, Job, Response, Transport, connection_failure, health_request, silence
from ._options import Address
from ._retry import ConnectionFailure

T = TypeVar("T")


class _Node:
    """The connections to one node."""

    def __init__(self, address: Address, ssl_context: ssl.SSLContext | None) -> None:
        self._address = address
        self._ssl_context = ssl_context
        self._heard_at = -math.inf
        self._health_checks: dict[float, asyncio.Task[bool]] = {}
        self.slots = asyncio.Semaphore(limits.REQUESTS_PER_NODE_MAX)
        self.connecting = asyncio.Semaphore(limits.CONNECTS_PER_NODE_MAX)
        self.pool = httpcore2.AsyncConnectionPool(
            ssl_context, max_connections=None, keepalive_expiry=limits.IDLE_CONNECTION_S
        )

    @asynccontextmanager
    async def watched(self, timeout_s: float, health_timeout_s: float) -> AsyncIterator[None]:
        """Interrupts the block with ConnectionFailure when it times out, or when the node falls silent."""
        loop = asyncio.get_running_loop()
        is_silent = False
        is_over = False
        timer: asyncio.TimerHandle

        def check() -> None:
            self._health_check(health_timeout_s).add_done_callback(judge)

        def judge(is_alive: asyncio.Task[bool]) -> None:
            nonlocal timer, is_silent
            if is_over or timeout.expired() or is_alive.cancelled():
                return
            if is_alive.result():
                timer = loop.call_later(limits.SILENCE_S, check)
            else:
                is_silent = True
                timeout.reschedule(loop.time())

        timer = loop.call_later(limits.SILENCE_S, check)
        try:
            async with asyncio.timeout(timeout_s) as timeout:
                yield
        except TimeoutError:
            raise silence() if is_silent else ConnectionFailure("timed out") from None
        except NETWORK_ERRORS as error:
            raise connection_failure(error) from error
        finally:
            is_over = True
            timer.cancel()
        self._heard_at = time.monotonic()

    def _health_check(self, timeout_s: float) -> asyncio.Task[bool]:
        """All requests that wait for this node share one health check."""
        running = self._health_checks.get(timeout_s)
        if running is None or running.done():
            running = self._health_checks[timeout_s] = asyncio.create_task(self._is_alive(timeout_s))
        return running

    async def _is_alive(self, timeout_s: float) -> bool:
        if self._was_heard_recently():
            return True
        try:
            async with httpcore2.AsyncConnectionPool(self._ssl_context) as pool:
                response = await pool.handle_async_request(health_request(self._address, timeout_s))
                await response.aclose()
        except NETWORK_ERRORS as error:
            # A node that refuses connections may be finishing its requests before it stops.
            return not isinstance(error, httpcore2.TimeoutException) or self._was_heard_recently()
        return True

    def _was_heard_recently(self) -> bool:
        return time.monotonic() - self._heard_at < limits.SILENCE_S

    async def close(self) -> None:
        for task in self._health_checks.values():
            task.cancel()
        await asyncio.gather(*self._health_checks.values(), return_exceptions=True)
        await self.pool.aclose()


class _Progress:
    """Follows a request through the library's trace events, and makes it wait for its turn to connect."""

    def __init__(self, connecting: asyncio.Semaphore) -> None:
        self._connecting = connecting
        self._has_turn = False
        self.is_sending = False

    async def observe(self, event: str, _: object) -> None:
        if event == "connection.connect_tcp.started" and not self._has_turn:
            self.is_sending = False
            await self._connecting.acquire()
            self._has_turn = True
        elif not event.startswith("connection."):
            self.is_sending = True
            self.finish_connecting()

    def finish_connecting(self) -> None:
        if self._has_turn:
            self._has_turn = False
            self._connecting.release()


class _Response(Response):
    def __init__(self, node: _Node, exchange: Exchange, response: httpcore2.Response) -> None:
        super().__init__(exchange, response)
        self._node = node
        self._exchange = exchange
        self._response = response
        self._chunks = response.aiter_stream()

    async def read_chunk(self) -> bytes:
        async with self._node.watched(self._chunk_deadline() - time.monotonic(), self._exchange.health_timeout_s):
            async for chunk in self._chunks:
                if chunk:
                    return chunk
        return b""

    async def close(self) -> None:
        await self._response.aclose()


class _Task(Job[T]):
    def __init__(self, coroutine: Coroutine[Any, Any, T]) -> None:
        self._task = asyncio.create_task(coroutine)

    async def result(self) -> T:
        return await self._task

    async def discard(self) -> None:
        self._task.cancel()
        await asyncio.gather(self._task, return_exceptions=True)


async def _chunks(upload: Upload) -> AsyncIterator[bytes]:
    # A read in a thread outlives a cancelled attempt, and must not take a chunk away from the next one.
    upload.has_been_read = True
    while True:
        reading = asyncio.get_running_loop().run_in_executor(None, upload.read)
        try:
            chunk = await asyncio.shield(reading)
        finally:
            if upload.is_seekable and not reading.done():
                await asyncio.wait([reading])
        if not chunk:
            return
        yield chunk


class AsyncioTransport(Transport):
    def __init__(self, ssl_context: ssl.SSLContext | None) -> None:
        self._ssl_context = ssl_context
        self._loop: asyncio.AbstractEventLoop | None = None
        self._nodes: dict[Address, _Node] = {}

    def _adopt_running_loop(self) -> None:
        """Connections belong to one event loop, but a client can outlive it, as with repeated asyncio.run calls."""
        if self._loop is not (loop := asyncio.get_running_loop()):
            self._loop = loop
            self._nodes = {}

    async def send(self, exchange: Exchange) -> Response:
        self._adopt_running_loop()
        if (node := self._nodes.get(exchange.node)) is None:
            node = self._nodes[exchange.node] = _Node(exchange.node, self._ssl_context)
        body = exchange.request.body
        content = _chunks(body) if isinstance(body, Upload) else body
        request = exchange.build(content, {"connect": exchange.connect_timeout_s})
        progress = _Progress(node.connecting)
        request.extensions = {**request.extensions, "trace": progress.observe}
        try:
            async with node.watched(exchange.remaining_s, exchange.health_timeout_s), node.slots:
                # Only an event can prove otherwise, so a missing one never makes a write look unsent.
                progress.is_sending = True
                return _Response(node, exchange, await node.pool.handle_async_request(request))
        except ConnectionFailure as failure:
            failure.may_have_arrived &= progress.is_sending
            raise
        finally:
            progress.finish_connecting()

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    async def offload(self, function: Callable[[], T]) -> T:
        return await asyncio.to_thread(function)

    def start(self, coroutine: Coroutine[Any, Any, T]) -> Job[T]:
        return _Task(coroutine)

    async def close(self) -> None:
        self._adopt_running_loop()
        for node in list(self._nodes.values()):
            await node.close()
