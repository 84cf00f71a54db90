"""A client for gRPC and HTTP. Like the Rust client, it multiplexes small calls and sends them to the shard's leader."""

import asyncio
import itertools
import json
import os
from dataclasses import dataclass, field
from typing import Any

import aiohttp
import grpc
from google.protobuf import symbol_database
from google.rpc import error_details_pb2, status_pb2

Message = dict[str, Any]

# Compiled from proto/public, which train.py puts on the module search path.
multiplex_messages, multiplex_services = grpc.protos_and_services("multiplex.proto")
document_services = grpc.services("documents.proto")
query_services = grpc.services("query.proto")
grpc.protos("transactions.proto")

METHODS = {
    name.removeprefix("MULTIPLEXED_METHOD_").title().replace("_", ""): number
    for name, number in multiplex_messages.MultiplexedMethod.items()
}
RETRYABLE_CODES = {grpc.StatusCode.ABORTED.value[0], grpc.StatusCode.UNAVAILABLE.value[0]}


class RetryableError(RuntimeError):
    def __init__(self, message: str, delay_s: float) -> None:
        super().__init__(message)
        self.delay_s = delay_s


def _message_type(name: str) -> Any:
    return symbol_database.Default().GetSymbol(f"phoenixmldb.v1.{name}")


def _failure(code: int, message: str, details: bytes) -> RuntimeError:
    advice = error_details_pb2.RetryInfo()
    if (
        any(detail.Unpack(advice) for detail in status_pb2.Status.FromString(details).details)
        or code in RETRYABLE_CODES
    ):
        return RetryableError(message, advice.retry_delay.ToTimedelta().total_seconds())
    return RuntimeError(message)


class Connection:
    """The gRPC connection to one node."""

    def __init__(self, channel: Any, login: dict[str, str]) -> None:
        self._login = tuple(login.items())
        self._documents = document_services.DocumentServiceStub(channel)
        self._queries = query_services.QueryServiceStub(channel)
        self._stream = multiplex_services.MultiplexServiceStub(channel).Multiplex(metadata=self._login)
        self._writing = asyncio.Lock()
        self._ids = itertools.count(1)
        self._calls: dict[int, asyncio.Future[Any]] = {}

    async def receive(self) -> None:
        """Completes multiplexed calls until it is canceled."""
        async for response in self._stream:
            self._calls.pop(response.id).set_result(response)
        raise RuntimeError("the server closed the multiplexed stream")

    async def multiplexed(self, method: str, request: Message) -> Any:
        message = _message_type(f"{method}Request")(**request).SerializeToString()
        call = multiplex_messages.MultiplexRequest(
            id=next(self._ids), method=METHODS[method], message=message, timeout="120S"
        )
        answer = self._calls[call.id] = asyncio.Future()
        async with self._writing:
            await self._stream.write(call)
        response = await answer
        if not response.HasField("message"):
            raise _failure(response.failure.code, response.failure.message or str(response), response.failure.details)
        return _message_type(f"{method}Response").FromString(response.message)

    async def call(self, method: str, request: Message) -> None:
        """Calls Execute or a unary method for documents on a stream of its own, and discards the result."""
        message = _message_type(f"{method}Request")(**request)
        try:
            if method == "Execute":
                async for _ in self._queries.Execute(message, metadata=self._login, timeout=120):
                    pass
            else:
                await getattr(self._documents, method)(message, metadata=self._login, timeout=120)
        except grpc.aio.AioRpcError as error:
            details = error.trailing_metadata().get("grpc-status-details-bin") or b""
            raise _failure(error.code().value[0], error.details(), details) from None


@dataclass
class Client:
    """One sequential user of the node at `url`."""

    web: aiohttp.ClientSession
    url: str
    connection: Connection
    leaders: dict[int, Connection] = field(default_factory=dict)
    session: bytes = field(default_factory=lambda: os.urandom(16))
    sequence: int = 0

    def write_id(self) -> Message:
        self.sequence += 1
        return {"session": self.session, "sequence": self.sequence, "acknowledged_below": self.sequence}

    async def rpc(self, method: str, shard: int = -1, **request: Any) -> Any:
        return await self.leaders.get(shard, self.connection).multiplexed(method, request)

    async def http(self, method: str, path: str, body: object = b"", **headers: str) -> bytes:
        """Sends bytes as they are, and any other body as JSON."""
        if not isinstance(body, bytes):
            body = json.dumps(body).encode()
            headers.setdefault("content_type", "application/json")
        headers = {name.replace("_", "-"): value for name, value in headers.items()}
        async with self.web.request(method, self.url + path, data=body or None, headers=headers) as response:
            content: bytes = await response.read()
        if response.ok:
            return content
        message = f"{method} {path}: {content.decode(errors='replace')}"
        problem = json.loads(content) if response.content_type == "application/problem+json" else {}
        if problem.get("retry", "never") != "never" or "Retry-After" in response.headers:
            raise RetryableError(message, problem.get("retryAfterMs", 0 if problem else 1000) / 1000)
        raise RuntimeError(message)
