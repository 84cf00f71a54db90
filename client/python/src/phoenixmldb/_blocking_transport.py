"""The transport of `Client`: blocking sockets behind coroutines that never suspend."""

import contextlib
import math
import socket
import ssl
import threading
import time
from collections.abc import Callable, Coroutine
from concurrent.futures import Future
from typing import Any, TypeVar

from . import _limits as limits
from ._content import Upload
from ._http import Exchange, Job, Response, Transport, health_head, silence
from ._options import Address
from ._retry import ConnectionFailure, ConnectTimeout, ResponseTimeout
from ._wire import CLOSED, Channel, Pool, connect_failure

A = TypeVar("A")
T = TypeVar("T")

# After a failed health check, the socket gets one more chance, because the response may have arrived meanwhile.
_LAST_CHANCE_S = 0.001


def run_blocking(coroutine: Coroutine[Any, Any, T]) -> T:
    try:
        coroutine.send(None)
    except StopIteration as done:
        value: T = done.value
        return value
    coroutine.close()
    raise AssertionError("a coroutine of the blocking transport was suspended")


class _Channel(Channel):
    """A socket that checks its node's health whenever it has been blocked for a while."""

    def __init__(self, connected: socket.socket, node: "_Node | None") -> None:
        """A channel without a node makes no health checks."""
        super().__init__()
        self._socket = connected
        self._node = node
        self.descriptor = connected.fileno()
        self.deadline = -math.inf
        """When the current operation must end. The timeout of a socket starts again with every read and write."""

    def _wait_for(self, operation: Callable[[A], T], argument: A) -> T:
        while (remaining_s := self.deadline - time.monotonic()) > 0:
            # Setting the timeout is a system call.
            if (wait_s := min(limits.SILENCE_S, remaining_s)) != self._socket.gettimeout():
                self._socket.settimeout(wait_s)
            try:
                return operation(argument)
            except TimeoutError:
                pass
            if remaining_s > limits.SILENCE_S and self._node and not self._node.is_alive():
                self._socket.settimeout(_LAST_CHANCE_S)
                with contextlib.suppress(TimeoutError):
                    return operation(argument)
                raise silence()
        raise ResponseTimeout

    async def write(self, data: bytes) -> None:
        # sendall cannot be resumed after a timeout, because it does not tell how much it has sent.
        unsent = memoryview(data)
        try:
            while unsent and self.is_writable:
                unsent = unsent[self._wait_for(self._socket.send, unsent) :]
        except OSError:
            self.is_writable = False

    async def receive(self) -> None:
        try:
            data = self._wait_for(self._socket.recv, limits.RECEIVE_BYTES)
        except OSError as error:
            raise ConnectionFailure(str(error) or CLOSED) from error
        if self._node:
            self._node.heard_at = time.monotonic()
        if data:
            self.incoming.feed(data)
        else:
            self.incoming.feed_eof()

    async def receive_by(self, deadline: float, health_timeout_s: float) -> None:
        self.deadline = deadline
        await self.receive()

    def close(self) -> None:
        super().close()
        self._socket.close()


class _Node:
    """The connections to one node."""

    def __init__(self, address: Address, ssl_context: ssl.SSLContext | None, health_timeout_s: float) -> None:
        self._address = address
        self._ssl_context = ssl_context
        self._health_timeout_s = health_timeout_s
        self.heard_at = -math.inf
        self.pool = Pool[_Channel]()

    def connect(self, timeout_s: float) -> socket.socket:
        try:
            with contextlib.ExitStack() as on_failure:
                address = (self._address.host, self._address.port)
                connected = on_failure.enter_context(socket.create_connection(address, timeout_s))
                connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, True)
                if self._ssl_context:
                    connected = self._ssl_context.wrap_socket(connected, server_hostname=self._address.host)
                on_failure.pop_all()
                return connected
        except OSError as error:
            raise connect_failure(error) from error

    def is_alive(self) -> bool:
        if time.monotonic() - self.heard_at < limits.SILENCE_S:
            return True
        try:
            with contextlib.closing(_Channel(self.connect(self._health_timeout_s), None)) as channel:
                channel.deadline = time.monotonic() + self._health_timeout_s
                run_blocking(channel.request(health_head(self._address), b""))
        except ConnectionFailure as failure:
            # A node that refuses connections may be finishing its requests before it stops.
            return not isinstance(failure, ConnectTimeout | ResponseTimeout)
        return True


class _Thread(Job[T]):
    def __init__(self, coroutine: Coroutine[Any, Any, T]) -> None:
        self._outcome: Future[T] = Future()
        threading.Thread(target=self._run, args=(coroutine,), name="phoenixmldb", daemon=True).start()

    def _run(self, coroutine: Coroutine[Any, Any, T]) -> None:
        try:
            self._outcome.set_result(run_blocking(coroutine))
        except BaseException as error:
            self._outcome.set_exception(error)

    async def result(self) -> T:
        return self._outcome.result()

    async def discard(self) -> None:
        self._outcome.exception()


class BlockingTransport(Transport):
    def __init__(self, ssl_context: ssl.SSLContext | None) -> None:
        self._ssl_context = ssl_context
        self._nodes: dict[tuple[Address, float], _Node] = {}

    async def send(self, exchange: Exchange) -> Response:
        key = (exchange.node, exchange.health_timeout_s)
        node = self._nodes.get(key) or self._nodes.setdefault(
            key, _Node(exchange.node, self._ssl_context, exchange.health_timeout_s)
        )
        head, body = exchange.head(), exchange.request.body
        if (channel := node.pool.take()) is None:
            connected = node.connect(min(exchange.connect_timeout_s, exchange.remaining_s))
            channel = node.pool.add(_Channel(connected, node))
        channel.deadline = exchange.deadline
        try:
            if isinstance(body, Upload):
                await channel.upload(head, lambda: self.offload(body.read), body.size)
            else:
                await channel.request(head, body or b"")
        except BaseException:
            node.pool.discard(channel)
            raise
        return Response(exchange, node.pool, channel)

    async def sleep(self, seconds: float) -> None:
        time.sleep(seconds)  # noqa: ASYNC251

    async def offload(self, function: Callable[[], T]) -> T:
        return function()

    def start(self, coroutine: Coroutine[Any, Any, T]) -> Job[T]:
        return _Thread(coroutine)

    async def close(self) -> None:
        for node in list(self._nodes.values()):
            node.pool.close()
