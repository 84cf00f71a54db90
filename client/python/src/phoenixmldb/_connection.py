"""Turns a call into attempts on one node after another."""

import contextlib
import dataclasses
import os
import ssl
import time
from collections.abc import Awaitable, Callable
from typing import Any, TypeVar

from . import _limits as limits
from ._content import Upload
from ._http import Exchange, Request, Response, Transport, json_object
from ._nodes import Nodes
from ._options import Address, Settings
from ._retry import Attempt, CallRetries, ConnectionFailure, Effect
from ._session import Session
from .errors import PhoenixmlError, from_problem

T = TypeVar("T")

_TRANSACTIONS = "/v1/transactions/"


@dataclasses.dataclass(frozen=True)
class _ProcessState:
    """What a forked child must not share with its parent: write numbers, sockets and locks."""

    pid: int
    session: Session
    nodes: Nodes
    transport: Transport


class Connection:
    def __init__(self, settings: Settings, new_transport: Callable[[ssl.SSLContext | None], Transport]) -> None:
        self.settings = settings
        self._new_transport = new_transport
        self._ssl_context = settings.ssl_context()
        self._headers = {"User-Agent": "phoenixmldb-python", "Accept-Encoding": "identity"}
        if settings.authorization:
            self._headers["Authorization"] = settings.authorization
        self._last_state = self._new_state()

    def __reduce__(self) -> tuple[Any, ...]:
        return Connection, (self.settings, self._new_transport)

    def _new_state(self) -> _ProcessState:
        transport = self._new_transport(self._ssl_context)
        return _ProcessState(os.getpid(), Session(), Nodes(self.settings.addresses), transport)

    @property
    def _state(self) -> _ProcessState:
        if self._last_state.pid != os.getpid():
            self._last_state = self._new_state()
        return self._last_state

    @property
    def transport(self) -> Transport:
        return self._state.transport

    def addresses(self) -> list[Address]:
        return self._state.nodes.addresses()

    async def json(self, request: Request) -> dict[str, Any]:
        return await self.call(request, Response.json)

    async def call(
        self,
        request: Request,
        receive: Callable[[Response], Awaitable[T]],
        *,
        keeps_response: bool = False,
        preferred: Address | None = None,
        session: Session | None = None,
    ) -> T:
        """Sends the request until it succeeds or fails for good, and returns what `receive` makes of the response.

        `receive` is part of the attempt: if it fails, the request can be sent again. With `keeps_response`, its result
        is responsible for closing the response.
        """
        state = self._state
        timeout_s = request.timeout_s or (limits.TIMEOUT_MAX_S if request.is_upload else self.settings.timeout_s)
        if timeout_s != limits.TIMEOUT_DEFAULT_S:
            parameters = {"timeout": f"{round(timeout_s * 1000)}ms", **request.parameters}
            request = dataclasses.replace(request, parameters=parameters)
        in_transaction = "transaction" in request.parameters or request.path.startswith(_TRANSACTIONS)
        retries = CallRetries(request.effect, self.settings.max_retries, timeout_s, in_transaction=in_transaction)
        is_numbered = request.effect not in (Effect.READ, Effect.COMMIT)
        deadline = time.monotonic() + timeout_s
        tried: set[Address] = set()

        with (session or state.session).write() if is_numbered else contextlib.nullcontext() as write_id:
            while True:
                now = time.monotonic()
                node = state.nodes.pick(preferred, tried, now)
                tried.add(node)
                headers = self._headers | {"Phoenixml-Write-Id": write_id()} if write_id else self._headers
                # A sleep can overshoot the deadline, and a socket needs a positive timeout.
                remaining_s = max(deadline - now, 0.001)
                exchange = Exchange(node, request, headers, remaining_s, timeout_s, self.settings.connect_timeout_s)
                cause: PhoenixmlError | ConnectionFailure
                try:
                    return await self._attempt(exchange, receive, keeps_response)
                except ConnectionFailure as failure:
                    state.nodes.failed(node, time.monotonic())
                    cause = failure
                    preferred = None
                except PhoenixmlError as error:
                    state.nodes.answered(node)
                    cause = error
                    preferred = self._admit(error.metadata.get("leader_address", ""))
                attempt = Attempt(
                    str(node),
                    cause,
                    remaining_s=deadline - time.monotonic(),
                    has_leader=preferred is not None,
                    can_resend=not isinstance(request.body, Upload) or request.body.rewind(),
                )
                await state.transport.sleep(retries.delay_after(attempt))

    async def try_once(self, node: Address, request: Request) -> dict[str, Any] | None:
        """Makes one short attempt whose failure does not matter."""
        timeout_s = limits.BEST_EFFORT_TIMEOUT_S
        with contextlib.suppress(ConnectionFailure):
            response = await self.transport.send(
                Exchange(node, request, self._headers, timeout_s, timeout_s, timeout_s)
            )
            try:
                return await response.json() if response.status == 200 else None
            finally:
                await response.close()
        return None

    async def _attempt(
        self, exchange: Exchange, receive: Callable[[Response], Awaitable[T]], keeps_response: bool
    ) -> T:
        state = self._state
        response = await state.transport.send(exchange)
        is_kept = False
        try:
            await _raise_for_status(response)
            result = await receive(response)
            state.nodes.answered(exchange.node)
            if self.settings.discovery and state.nodes.claim_discovery():
                await self._discover(exchange.node)
            is_kept = keeps_response
            return result
        finally:
            if not is_kept:
                await response.close()

    async def _discover(self, node: Address) -> None:
        topology = await self.try_once(node, Request("GET", "/v1/topology")) or {}
        for member in topology.get("nodes", ()):
            if member["data"]:
                self._admit(member["clientAddress"])

    def _admit(self, advertised: str) -> Address | None:
        """Returns an address that a node has named, and adds it to the pool, if the client may call it."""
        try:
            address = Address.parse(advertised, self.settings.uses_tls)
        except ValueError:
            return None
        if address in self.settings.addresses:
            return address
        # allow_plain_passwords applies only to the addresses that the user has chosen.
        exposes_credentials = self.settings.authorization is not None and not address.is_private_channel
        if not self.settings.discovery or exposes_credentials or "://" in advertised:
            return None
        self._state.nodes.add(address)
        return address


async def _raise_for_status(response: Response) -> None:
    # While it starts, a node of a release without the HTTP API answers any path with an empty gRPC response.
    if (response.status == 404 and response.media_type != "application/problem+json") or (
        response.media_type == "application/grpc"
    ):
        raise ConnectionFailure("the HTTP API is not served here; it requires version 0.3.0", may_have_arrived=False)
    if response.status in (200, 201, 202):
        return
    body = await response.read(limits.ERROR_BODY_BYTES_MAX)
    if response.media_type == "application/problem+json" and "code" in (problem := json_object(body)):
        raise from_problem(problem)
    summary = f"HTTP status {response.status}: {body[:200].decode(errors='replace').strip()!r}"
    if response.status >= 500:
        raise ConnectionFailure(summary)
    advice = "check the address, and any proxy in front of the cluster"
    raise PhoenixmlError("UNEXPECTED_RESPONSE", f"{response.node} answered with {summary}", advice)
