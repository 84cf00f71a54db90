"""Requests, responses, and the interface of the two transports.

The client's logic is written once, as coroutines. With the asyncio transport they run on the event loop. The blocking
transport never suspends, so `run_blocking` completes the same coroutines without a loop.
"""

import json
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Coroutine, Mapping
from dataclasses import dataclass
from types import MappingProxyType
from typing import Any, Generic, Literal, NamedTuple, TypeVar
from urllib.parse import quote

from . import _limits as limits
from ._content import Upload
from ._homes import Homes
from ._options import Address
from ._retry import ConnectionFailure, Effect, ResponseTimeout
from ._wire import CLOSED, Channel, Pool, encode_head
from .errors import PhoenixmlError

T = TypeVar("T")


def _escape(value: str) -> str:
    """Most values are plain words, for which `quote` is needlessly slow."""
    return value if value.isascii() and value.isalnum() else quote(value, safe="")


class Request(NamedTuple):
    method: str
    path: str
    effect: Effect = Effect.READ
    parameters: Mapping[str, object] = MappingProxyType({})
    """URL parameters; None and False are omitted."""
    headers: Mapping[str, str] = MappingProxyType({})
    body: bytes | Upload | None = None
    timeout_s: float | None = None
    """Overrides the client's timeout."""
    is_upload: bool = False
    """The body is a large document."""
    advise: Callable[[PhoenixmlError], str | None] | None = None
    """Returns advice for an error in terms of the caller's arguments, which the server does not know."""
    document: tuple[str, str] | None = None
    """The container and name of the only document that the request concerns."""
    default_consistency: Literal["strong", "auto"] | None = None
    """For a read of documents. ``auto`` may fall back to a stale read, so its result must carry the stale mark."""
    attempt_s: float = 0
    """The time that an attempt may need. No later one is begun, unless the write may already have been applied."""
    lists_rejections: bool = False
    """A problem document may have any length, and one with status 422 is received like a success."""
    kind: int | None = None
    """For a query, an update or the start of a transaction: the key under which its home is remembered."""

    def with_parameters(self, **parameters: object) -> "Request":
        return self._replace(parameters={**self.parameters, **parameters})

    def target(self) -> str:
        given = [
            f"{name}={'true' if value is True else _escape(str(value))}"
            for name, value in self.parameters.items()
            if value is not None and value is not False
        ]
        return f"{self.path}?{'&'.join(given)}" if given else self.path


@dataclass(repr=False, slots=True)
class Exchange:
    """One attempt, as a transport sends it."""

    node: Address
    request: Request
    headers: Mapping[str, str]
    deadline: float
    """The monotonic time by which the response must have been read."""
    connect_timeout_s: float
    homes: Homes | None = None
    """Learns the home of the request's kind, unless the attempt is a stale read or part of a transaction."""

    @property
    def remaining_s(self) -> float:
        # A sleep can overshoot the deadline, and a socket needs a positive timeout.
        return max(self.deadline - time.monotonic(), 0.001)

    @property
    def health_timeout_s(self) -> float:
        return limits.UPLOAD_HEALTH_TIMEOUT_S if self.request.is_upload else limits.HEALTH_TIMEOUT_S

    def head(self) -> bytes:
        request = self.request
        headers = {"Host": str(self.node), **self.headers, **request.headers}
        if request.body is not None or request.method != "GET":
            size = request.body.size if isinstance(request.body, Upload) else len(request.body or b"")
            headers |= {"Transfer-Encoding": "chunked"} if size is None else {"Content-Length": str(size)}
        return encode_head(request.method, self.node.path + request.target(), headers)


def health_head(node: Address) -> bytes:
    return encode_head("GET", f"{node.path}/health", {"Host": str(node)})


def silence() -> ConnectionFailure:
    return ConnectionFailure("the node is silent and fails its health check", is_silence=True)


class Response:
    """A response whose body has not been read yet. Reading raises ConnectionFailure if the body is cut off."""

    def __init__(self, exchange: Exchange, pool: Pool[Any], channel: Channel) -> None:
        self.node = exchange.node
        self._exchange = exchange
        self._idle_timeout_s: float | None = None
        self._pool = pool
        self._channel: Channel | None = channel
        self.status = channel.incoming.status
        self.headers = channel.incoming.headers
        self.media_type = self.headers.get("content-type", "").partition(";")[0].strip()

    def outlive_call(self, idle_timeout_s: float) -> None:
        """Replaces the deadline with a limit on each pause, for a body that the application reads at its own pace."""
        self._idle_timeout_s = idle_timeout_s

    def learn_home(self, members: Mapping[str, Any]) -> None:
        """Takes the summary of a query, or the outcome of the transaction that this response has begun."""
        exchange = self._exchange
        if exchange.homes is not None and (kind := exchange.request.kind) is not None:
            exchange.homes.learn(kind, members.get("home"))

    async def read_chunk(self) -> bytes:
        """Returns the next part of the body, or nothing at its end."""
        idle_timeout_s = self._idle_timeout_s
        deadline = self._exchange.deadline if idle_timeout_s is None else time.monotonic() + idle_timeout_s
        while self._channel is not None:
            incoming = self._channel.incoming
            if incoming.chunks or incoming.is_complete:
                chunk = b"".join(incoming.chunks)
                incoming.chunks.clear()
                return chunk
            try:
                if incoming.failure:
                    raise ConnectionFailure(incoming.failure)
                if time.monotonic() >= deadline:
                    raise ResponseTimeout
                await self._channel.receive_by(deadline, self._exchange.health_timeout_s)
            except BaseException:
                self.close()
                raise
        raise ConnectionFailure(CLOSED)

    def close(self) -> None:
        channel, self._channel = self._channel, None
        if channel is not None:
            self._pool.release(channel)

    async def read(self, limit_bytes: float = float("inf")) -> bytes:
        chunks = []
        while limit_bytes > 0 and (chunk := await self.read_chunk()):
            chunks.append(chunk)
            limit_bytes -= len(chunk)
        return b"".join(chunks)

    async def json(self) -> dict[str, Any]:
        return json_object(await self.read())


def json_object(body: bytes | str) -> dict[str, Any]:
    try:
        value = json.loads(body if isinstance(body, str) else body.decode())
    except (ValueError, RecursionError):
        value = None
    if not isinstance(value, dict):
        raise ConnectionFailure("the response is not from the PhoenixmlDb HTTP API")
    return value


class Job(ABC, Generic[T]):
    """A coroutine that runs concurrently with its caller."""

    @abstractmethod
    async def result(self) -> T: ...

    @abstractmethod
    async def discard(self) -> None:
        """Returns once the job has stopped, and ignores its outcome."""


class Transport(ABC):
    """The I/O of one client in one process."""

    @abstractmethod
    async def send(self, exchange: Exchange) -> Response:
        """Returns when the response begins, or raises ConnectionFailure."""

    @abstractmethod
    async def sleep(self, seconds: float) -> None: ...

    @abstractmethod
    async def offload(self, function: Callable[[], T]) -> T:
        """Calls a function that accesses files."""

    @abstractmethod
    def start(self, coroutine: Coroutine[Any, Any, T]) -> Job[T]: ...

    @abstractmethod
    async def close(self) -> None: ...
