"""The transport of `Client`: blocking sockets behind coroutines that never suspend."""

import contextlib
import math
import ssl
import threading
import time
from collections.abc import Callable, Coroutine, Iterable
from concurrent.futures import Future
from contextvars import ContextVar
from typing import Any, TypeVar

import httpcore2

from . import _limits as limits
from ._content import Upload
from ._http import NETWORK_ERRORS, Exchange, Job, Response, Transport, connection_failure, health_request, silence
from ._options import Address

T = TypeVar("T")

# After a failed health check, the socket gets one more chance, because the response may have arrived meanwhile.
_LAST_CHANCE_S = 0.001

# When this thread's current operation must end. The library's timeouts start again with every read and write.
_deadline: ContextVar[float] = ContextVar("deadline")


def run_blocking(coroutine: Coroutine[Any, Any, T]) -> T:
    try:
        coroutine.send(None)
    except StopIteration as done:
        value: T = done.value
        return value
    coroutine.close()
    raise AssertionError("a coroutine of the blocking transport was suspended")


class _WatchedStream(httpcore2.NetworkStream):
    """A socket that checks its node's health whenever it has been blocked for a while."""

    def __init__(self, stream: httpcore2.NetworkStream, node: "_Node") -> None:
        self._stream = stream
        self._node = node

    def _wait_for(self, operation: Callable[[float], T]) -> T:
        deadline = _deadline.get()
        while (remaining_s := deadline - time.monotonic()) > 0:
            with contextlib.suppress(TimeoutError, httpcore2.ReadTimeout):
                return operation(min(limits.SILENCE_S, remaining_s))
            if remaining_s > limits.SILENCE_S and not self._node.is_alive():
                with contextlib.suppress(TimeoutError, httpcore2.ReadTimeout):
                    return operation(_LAST_CHANCE_S)
                raise silence()
        raise httpcore2.ReadTimeout

    def read(self, max_bytes: int, timeout: float | None = None) -> bytes:
        data = self._wait_for(lambda wait_s: self._stream.read(max_bytes, wait_s))
        self._node.heard_at = time.monotonic()
        return data

    def write(self, buffer: bytes, timeout: float | None = None) -> None:
        # The library's write cannot be resumed after a timeout, because it does not tell how much it has sent.
        socket = self._stream.get_extra_info("socket")
        unsent = memoryview(buffer)

        def send(wait_s: float) -> int:
            socket.settimeout(wait_s)
            return int(socket.send(unsent))

        try:
            while unsent:
                unsent = unsent[self._wait_for(send) :]
        except OSError as error:
            raise httpcore2.WriteError(error) from error

    def close(self) -> None:
        self._stream.close()

    def start_tls(
        self, ssl_context: ssl.SSLContext, server_hostname: str | None = None, timeout: float | None = None
    ) -> httpcore2.NetworkStream:
        return _WatchedStream(self._stream.start_tls(ssl_context, server_hostname, timeout), self._node)

    def get_extra_info(self, info: str) -> Any:
        return self._stream.get_extra_info(info)


class _Node(httpcore2.SyncBackend):
    """The connections to one node."""

    def __init__(self, address: Address, ssl_context: ssl.SSLContext | None, health_timeout_s: float) -> None:
        self._address = address
        self._ssl_context = ssl_context
        self._health_timeout_s = health_timeout_s
        self.heard_at = -math.inf
        self.pool = httpcore2.ConnectionPool(
            ssl_context, max_connections=None, keepalive_expiry=limits.IDLE_CONNECTION_S, network_backend=self
        )

    def connect_tcp(self, *arguments: Any, **options: Any) -> httpcore2.NetworkStream:
        return _WatchedStream(super().connect_tcp(*arguments, **options), self)

    def is_alive(self) -> bool:
        if time.monotonic() - self.heard_at < limits.SILENCE_S:
            return True
        try:
            with httpcore2.ConnectionPool(self._ssl_context) as pool:
                pool.handle_request(health_request(self._address, self._health_timeout_s)).close()
        except NETWORK_ERRORS as error:
            # A node that refuses connections may be finishing its requests before it stops.
            return not isinstance(error, httpcore2.TimeoutException)
        return True


class _Response(Response):
    def __init__(self, exchange: Exchange, response: httpcore2.Response) -> None:
        super().__init__(exchange, response)
        self._response = response
        self._chunks = response.iter_stream()

    async def read_chunk(self) -> bytes:
        _deadline.set(self._chunk_deadline())
        try:
            return next(filter(None, self._chunks), b"")
        except NETWORK_ERRORS as error:
            raise connection_failure(error) from error

    async def close(self) -> None:
        self._response.close()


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
        body = exchange.request.body
        content: bytes | Iterable[bytes] | None = iter(body.read, b"") if isinstance(body, Upload) else body
        timeouts = {"connect": min(exchange.connect_timeout_s, exchange.remaining_s)}
        _deadline.set(exchange.deadline)
        try:
            response = node.pool.handle_request(exchange.build(content, timeouts))
        except NETWORK_ERRORS as error:
            raise connection_failure(error) from error
        return _Response(exchange, response)

    async def sleep(self, seconds: float) -> None:
        time.sleep(seconds)  # noqa: ASYNC251

    async def offload(self, function: Callable[[], T]) -> T:
        return function()

    def start(self, coroutine: Coroutine[Any, Any, T]) -> Job[T]:
        return _Thread(coroutine)

    async def close(self) -> None:
        for node in list(self._nodes.values()):
            node.pool.close()
