"""HTTP/1.1 connections, apart from their I/O. llhttp parses the responses, through httptools."""

import contextlib
import math
import select
import time
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Awaitable, Callable, Mapping
from typing import Generic, TypeVar

import httptools

from . import _limits as limits
from ._retry import ConnectionFailure, ConnectTimeout

CLOSED = "the connection was closed"


def connect_failure(error: OSError) -> ConnectionFailure:
    if isinstance(error, TimeoutError):
        return ConnectTimeout()
    return ConnectionFailure(str(error) or CLOSED, may_have_arrived=False)


def encode_head(method: str, target: str, headers: Mapping[str, str]) -> bytes:
    lines = [f"{method} {target} HTTP/1.1", *[f"{name}: {value}" for name, value in headers.items()], "", ""]
    # A line break would start another header or request. The message quotes nothing, because of the credentials.
    if not "".join(lines).isprintable():
        raise ValueError("the URL or a header of the request contains a control character")
    return "\r\n".join(lines).encode("ascii")


class Incoming:
    """What has arrived of the current response on a connection. The parser calls the `on_` members."""

    def __init__(self) -> None:
        self.chunks: list[bytes] = []
        """The parts of the body that have not been taken yet."""
        self._fields: dict[bytes, bytes] = {}
        self.on_header = self._fields.__setitem__
        self.on_body = self.chunks.append
        self.failure: str | None = None
        """Why nothing more will arrive. A complete response remains valid."""
        self._parser = httptools.HttpResponseParser(self)
        self.expect()

    def expect(self) -> None:
        self.status = 0
        """Zero until all headers have arrived."""
        self.headers: dict[str, str] = {}
        """Names are in lower case."""
        self.is_complete = False
        self.chunks.clear()
        self._fields.clear()
        self._bytes_without_body = 0

    def feed(self, data: bytes | memoryview) -> None:
        if self.failure:
            return
        try:
            self._parser.feed_data(data)
        except httptools.HttpParserCallbackError as error:
            # The parser also wraps what a signal handler raises during a callback, such as KeyboardInterrupt.
            if not self.failure:
                raise error.__context__ or error from None
        except (httptools.HttpParserError, httptools.HttpParserUpgrade) as error:
            self.fail(f"the response is not valid HTTP/1.1: {error}")
        # The parser would collect headers and trailers without limit.
        self._bytes_without_body = 0 if self.chunks else self._bytes_without_body + len(data)
        if self._bytes_without_body > limits.HEADER_BYTES_MAX:
            self.fail("the headers of the response are too long")

    def feed_eof(self) -> None:
        has_length = "content-length" in self.headers or "transfer-encoding" in self.headers
        if self.status and not has_length and not self.failure:
            self.is_complete = True
        self.fail(f"{CLOSED} before the end of the response" if self.status else f"{CLOSED} without a response")

    def fail(self, reason: str) -> None:
        self.failure = self.failure or reason

    def on_message_begin(self) -> None:
        if self.is_complete:
            self.fail("a second response has arrived")
            # Only an exception stops the parser.
            raise ValueError(self.failure)

    def on_headers_complete(self) -> None:
        # An interim response, such as 100 Continue, precedes the final one.
        if (status := self._parser.get_status_code()) >= 200:
            self.status = status
            self.headers = {
                name.lower().decode(): value.rstrip().decode("latin-1") for name, value in self._fields.items()
            }
        self._fields.clear()

    def on_message_complete(self) -> None:
        if self.status:
            self.is_complete = True
            if not self._parser.should_keep_alive():
                self.fail(CLOSED)


class Channel(ABC):
    """A connection, which carries one request at a time."""

    descriptor: int

    def __init__(self) -> None:
        self.incoming = Incoming()
        self.is_writable = True
        """False after a failed write, which raises nothing, because the peer may have explained why it hung up."""
        self.expires_at = math.inf

    @abstractmethod
    async def write(self, data: bytes) -> None: ...

    @abstractmethod
    async def receive(self) -> None:
        """Waits until `incoming` has been fed or has failed, within the limits that the transport has set."""

    @abstractmethod
    async def receive_by(self, deadline: float, health_timeout_s: float) -> None:
        """Like `receive`, but raises ConnectionFailure at the deadline, or when the node falls silent."""

    def close(self) -> None:
        """Skips the closing handshake of TLS, which could block on a frozen peer."""
        self.incoming.fail(CLOSED)
        self.is_writable = False

    async def request(self, head: bytes, body: bytes) -> None:
        """Sends a request, and waits for the headers of its response."""
        self.incoming.expect()
        # A small request takes one system call, and a large one is never copied as a whole.
        await self.write(head + body[: limits.CHUNK_BYTES])
        for start in range(limits.CHUNK_BYTES, len(body), limits.CHUNK_BYTES):
            await self.write(body[start : start + limits.CHUNK_BYTES])
        await self._await_head()

    async def upload(self, head: bytes, read: Callable[[], Awaitable[bytes]], size: int | None) -> None:
        """Like `request`, for a body that `read` returns in parts. Without a size, it is sent in chunked encoding."""
        self.incoming.expect()
        await self.write(head)
        while self.is_writable and (chunk := await read()):
            await self.write(b"%x\r\n%b\r\n" % (len(chunk), chunk) if size is None else chunk)
        if size is None:
            await self.write(b"0\r\n\r\n")
        await self._await_head()

    async def _await_head(self) -> None:
        while not self.incoming.status:
            if self.incoming.failure:
                raise ConnectionFailure(self.incoming.failure)
            await self.receive()

    def is_usable(self) -> bool:
        """Detects an idle connection that the peer has closed. A write sent on it would have an unknown outcome."""
        if self.incoming.failure:
            return False
        # select rejects high descriptors, except on Windows, which lacks poll.
        if not hasattr(select, "poll"):
            return not select.select([self.descriptor], [], [], 0)[0]
        poll = select.poll()
        poll.register(self.descriptor, select.POLLIN)
        return not poll.poll(0)


C = TypeVar("C", bound=Channel)


class Pool(Generic[C]):
    """The open connections to one node. Threads can share it.

    It relies on atomic operations. A lock could deadlock, because the garbage collector closes abandoned readers.
    """

    def __init__(self) -> None:
        self._open: set[C] = set()
        self._idle: deque[C] = deque()

    def take(self) -> C | None:
        """Returns the connection that was used last, so that those left over from a burst expire."""
        with contextlib.suppress(IndexError):
            while self._idle[0].expires_at <= time.monotonic():
                self.discard(self._idle.popleft())
            while not (channel := self._idle.pop()).is_usable():
                self.discard(channel)
            channel.expires_at = math.inf
            return channel
        return None

    def add(self, channel: C) -> C:
        """Adopts a new connection, as if it had been taken."""
        self._open.add(channel)
        return channel

    def release(self, channel: C) -> None:
        """Closes the connection unless its response is complete. That also cancels a query."""
        if channel.incoming.is_complete and channel.is_writable and not channel.incoming.failure:
            channel.expires_at = time.monotonic() + limits.IDLE_CONNECTION_S
            self._idle.append(channel)
        else:
            self.discard(channel)

    def discard(self, channel: C) -> None:
        self._open.discard(channel)
        channel.close()

    def close(self) -> None:
        self._idle.clear()
        for channel in self._open.copy():
            self.discard(channel)
