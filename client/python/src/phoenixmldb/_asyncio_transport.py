"""The transport of `AsyncClient`."""

import asyncio
import contextlib
import math
import socket
import ssl
import time
from collections.abc import Callable, Coroutine, Sequence
from types import TracebackType
from typing import Any, TypeVar, cast

import aiohappyeyeballs

from . import _limits as limits
from ._content import Upload
from ._http import Exchange, Job, Response, Transport, health_head, silence
from ._options import Address
from ._retry import ConnectionFailure, ConnectTimeout, ResponseTimeout
from ._wire import CLOSED, Channel, Pool, connect_failure

T = TypeVar("T")


class _Channel(Channel, asyncio.Protocol):
    """It keeps reading between requests, because pausing and resuming are system calls."""

    def __init__(self, node: "_Node") -> None:
        super().__init__()
        self._node = node
        self._waiter: asyncio.Future[None] | None = None
        self._is_reading_paused = False
        self._is_writing_paused = False
        self._is_lost = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._tcp = self._transport = cast(asyncio.Transport, transport)
        self.descriptor = transport.get_extra_info("socket").fileno()
        self._expire()

    async def start_tls(self, context: ssl.SSLContext, host: str) -> None:
        try:
            secured = await self._node.loop.start_tls(self._tcp, self, context, server_hostname=host)
        except BaseException:
            # The loop does not report the loss of a connection during its handshake.
            self._expiry.cancel()
            raise
        # There is no transport if the connection ends right after the handshake.
        self._transport = secured or self._tcp

    def _expire(self) -> None:
        """The event loop would otherwise keep the connections of a client that was dropped without being closed."""
        self._expiry = self._node.loop.call_later(limits.IDLE_CONNECTION_S, self._expire)
        if time.monotonic() >= self.expires_at:
            self.close()

    def data_received(self, data: bytes) -> None:
        is_behind = bool(self.incoming.chunks)
        self.incoming.feed(data)
        if is_behind and not self.incoming.is_complete:
            self._is_reading_paused = True
            # A paused TLS transport reads ahead, and uvloop drops those bytes if the connection then ends.
            self._tcp.pause_reading()
        self._wake()

    def eof_received(self) -> None:
        self.incoming.feed_eof()
        self.is_writable = False
        self._wake()

    def connection_lost(self, error: Exception | None) -> None:
        self._is_lost = True
        self._expiry.cancel()
        self.incoming.fail(str(error or "") or CLOSED)
        self.is_writable = False
        self._wake()

    def pause_writing(self) -> None:
        self._is_writing_paused = True

    def resume_writing(self) -> None:
        self._is_writing_paused = False
        self._wake()

    def _wake(self) -> None:
        if self._waiter is not None and not self._waiter.done():
            self._waiter.set_result(None)

    def _next_event(self) -> asyncio.Future[None]:
        if self._waiter is not None and not self._waiter.done():
            raise RuntimeError("another task is already reading this response")
        self._waiter = self._node.loop.create_future()
        return self._waiter

    async def write(self, data: bytes) -> None:
        self.is_writable &= not self._tcp.is_closing()
        if self.is_writable:
            self._transport.write(data)
            # Between the parts of a long body, other tasks get a turn, and TLS learns of a lost connection.
            if len(data) >= limits.CHUNK_BYTES:
                await asyncio.sleep(0)
        while self._is_writing_paused and self.is_writable:
            await self._next_event()

    async def receive(self) -> None:
        if self._is_reading_paused:
            self._is_reading_paused = False
            self._tcp.resume_reading()
        await self._next_event()

    async def receive_by(self, deadline: float, health_timeout_s: float) -> None:
        async with _Watch(self._node, deadline, health_timeout_s):
            await self.receive()

    def is_usable(self) -> bool:
        return not self._tcp.is_closing() and super().is_usable()

    def close(self) -> None:
        super().close()
        # asyncio fails to abort a transport that has finished closing by itself.
        if not self._is_lost:
            self._transport.abort()


class _Node:
    """The connections to one node."""

    def __init__(self, address: Address, ssl_context: ssl.SSLContext | None) -> None:
        self._address = address
        self._ssl_context = ssl_context
        self._health_checks: dict[float, asyncio.Task[bool]] = {}
        self.loop = asyncio.get_running_loop()
        self.heard_at = -math.inf
        self.slots = asyncio.Semaphore(limits.REQUESTS_PER_NODE_MAX)
        self.connecting = asyncio.Semaphore(limits.CONNECTS_PER_NODE_MAX)
        self.pool = Pool[_Channel]()

    async def connect(self, timeout_s: float) -> _Channel:
        """The handshakes of TCP and TLS each get the whole timeout."""
        try:
            async with asyncio.timeout(timeout_s):
                # The event loop of uvloop cannot try several addresses at once by itself.
                connected = await aiohappyeyeballs.start_connection(
                    await self._resolve(), happy_eyeballs_delay=limits.NEXT_ADDRESS_DELAY_S
                )
            connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, True)
            _, channel = await self.loop.create_connection(lambda: _Channel(self), sock=connected)
            if self._ssl_context:
                async with asyncio.timeout(timeout_s):
                    await channel.start_tls(self._ssl_context, self._address.host)
        except OSError as error:
            raise connect_failure(error) from error
        return channel

    async def _resolve(self) -> Sequence[aiohappyeyeballs.AddrInfoType]:
        host, port = self._address.host, self._address.port
        # An IP address must not wait for the loop's threads, which the application may keep busy.
        with contextlib.suppress(socket.gaierror):
            return socket.getaddrinfo(host, port, type=socket.SOCK_STREAM, flags=socket.AI_NUMERICHOST)
        return await self.loop.getaddrinfo(host, port, type=socket.SOCK_STREAM)

    def health_check(self, timeout_s: float) -> asyncio.Task[bool]:
        """All requests that wait for this node share one health check."""
        running = self._health_checks.get(timeout_s)
        if running is None or running.done():
            running = self._health_checks[timeout_s] = asyncio.create_task(self._is_alive(timeout_s))
        return running

    async def _is_alive(self, timeout_s: float) -> bool:
        if self._was_heard_recently():
            return True
        try:
            with contextlib.closing(await self.connect(timeout_s)) as channel:
                async with asyncio.timeout(timeout_s):
                    await channel.request(health_head(self._address), b"")
        except (ConnectTimeout, TimeoutError):
            return self._was_heard_recently()
        except ConnectionFailure:
            # A node that refuses connections may be finishing its requests before it stops.
            pass
        return True

    def _was_heard_recently(self) -> bool:
        return time.monotonic() - self.heard_at < limits.SILENCE_S

    async def close(self) -> None:
        for task in self._health_checks.values():
            task.cancel()
        await asyncio.gather(*self._health_checks.values(), return_exceptions=True)
        self.pool.close()
        # The loop closes the sockets in its next iteration.
        await asyncio.sleep(0)


class _Watch:
    """Interrupts a block with ConnectionFailure at its deadline, or when the node falls silent.

    A block that ends within a second needs only one timer.
    """

    def __init__(self, node: _Node, deadline: float, health_timeout_s: float) -> None:
        self._node = node
        self._deadline = deadline
        self._health_timeout_s = health_timeout_s
        self._timeout = asyncio.timeout(None)
        self._is_silent = False
        self._is_over = False

    async def __aenter__(self) -> None:
        await self._timeout.__aenter__()
        self._timer = self._node.loop.call_later(min(limits.SILENCE_S, self._deadline - time.monotonic()), self._check)

    async def __aexit__(
        self, error_type: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self._is_over = True
        self._timer.cancel()
        try:
            await self._timeout.__aexit__(error_type, error, traceback)
        except TimeoutError:
            raise silence() if self._is_silent else ResponseTimeout() from None
        if error is None:
            self._node.heard_at = time.monotonic()

    def _check(self) -> None:
        if self._timeout.expired():
            return
        remaining_s = self._deadline - time.monotonic()
        self._timeout.reschedule(self._node.loop.time() + remaining_s)
        if remaining_s > 0:
            self._node.health_check(self._health_timeout_s).add_done_callback(self._judge)

    def _judge(self, is_alive: asyncio.Task[bool]) -> None:
        if self._is_over or self._timeout.expired() or is_alive.cancelled():
            return
        if is_alive.result():
            self._timer = self._node.loop.call_later(limits.SILENCE_S, self._check)
        else:
            self._is_silent = True
            self._timeout.reschedule(self._node.loop.time())


class _Task(Job[T]):
    def __init__(self, coroutine: Coroutine[Any, Any, T]) -> None:
        self._task = asyncio.create_task(coroutine)

    async def result(self) -> T:
        return await self._task

    async def discard(self) -> None:
        self._task.cancel()
        await asyncio.gather(self._task, return_exceptions=True)


async def _read(upload: Upload) -> bytes:
    # A read in a thread outlives a cancelled attempt, and must not take a chunk away from the next one.
    upload.has_been_read = True
    reading = asyncio.get_running_loop().run_in_executor(None, upload.read)
    try:
        return await asyncio.shield(reading)
    finally:
        if upload.is_seekable and not reading.done():
            await asyncio.wait([reading])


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
        head, body = exchange.head(), exchange.request.body
        channel = None
        try:
            async with _Watch(node, exchange.deadline, exchange.health_timeout_s), node.slots:
                if (channel := node.pool.take()) is None:
                    async with node.connecting:
                        channel = node.pool.add(await node.connect(exchange.connect_timeout_s))
                if isinstance(body, Upload):
                    await channel.upload(head, lambda: _read(body), body.size)
                else:
                    await channel.request(head, body or b"")
        except BaseException as error:
            if channel is not None:
                node.pool.discard(channel)
            elif isinstance(error, ConnectionFailure):
                error.may_have_arrived = False
            raise
        return Response(exchange, node.pool, channel)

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
