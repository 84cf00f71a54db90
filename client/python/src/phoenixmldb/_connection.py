"""Turns a call into attempts on one node after another."""

import contextlib
import dataclasses
import functools
import math
import os
import re
import ssl
import time
from collections.abc import Awaitable, Callable
from typing import Any, TypeVar

from . import _limits as limits
from . import _tokens as tokens
from ._content import Upload
from ._http import Exchange, Request, Response, Transport, json_object
from ._leaders import Leaders
from ._nodes import Choice, Nodes
from ._options import Address, Settings
from ._retry import (
    Attempt,
    CallRetries,
    ConnectionFailure,
    Effect,
    ForeignNode,
    NodeSkipped,
    is_turned_away,
    unknown_outcome,
)
from ._session import Session
from ._site import Site
from .errors import PhoenixmlError, from_problem

T = TypeVar("T")

_TRANSACTIONS = "/v1/transactions/"
_HEALTH = Request("GET", "/health")
_TOPOLOGY = Request("GET", "/v1/topology")

_CLUSTER_HEADER = "Phoenixml-Cluster"
_HEADER_TOKEN = re.compile(r"[!-~]+")
_ANONYMOUS_HEADERS = {"User-Agent": "phoenixmldb-python", "Accept-Encoding": "identity"}

# A node that answers with one of these would not tell the topology either.
_PREVENTS_DISCOVERY = {"FORMING", "NOT_INITIALISED", "SHUTTING_DOWN", "TLS_REQUIRED", "UNAUTHENTICATED"}


@dataclasses.dataclass(frozen=True)
class _ProcessState:
    """What a forked child must not share with its parent: write numbers, sockets and locks."""

    pid: int
    session: Session
    nodes: Nodes
    transport: Transport
    view_nodes: Nodes

    @functools.cached_property
    def for_views(self) -> "_ProcessState":
        """A client without credentials may discover nodes that must get no token, so its views have their own pool."""
        return dataclasses.replace(self, nodes=self.view_nodes)


class Connection:
    def __init__(self, settings: Settings, new_transport: Callable[[ssl.SSLContext | None], Transport]) -> None:
        self.settings = settings
        self._new_transport = new_transport
        self._ssl_context = settings.ssl_context()
        self._is_proxied = settings.has_url
        self._last_state = self._new_state()

    def __reduce__(self) -> tuple[Any, ...]:
        return Connection, (self.settings, self._new_transport)

    def _new_state(self) -> _ProcessState:
        nodes, view_nodes = (Nodes(self.settings.addresses, self.settings.discovery) for _ in range(2))
        return _ProcessState(os.getpid(), Session(), nodes, self._new_transport(self._ssl_context), view_nodes)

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

    def with_token(self, token: str) -> "Connection":
        return _View(self, self.settings.with_token(token))

    async def close(self) -> None:
        await self.transport.close()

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
            request = request._replace(parameters=parameters)
        in_transaction = "transaction" in request.parameters or request.path.startswith(_TRANSACTIONS)
        has_choice = in_transaction or request.parameters.get("consistency") is not None
        if request.default_consistency and not has_choice:
            # A node of 0.6.0 would otherwise fall back by itself.
            request = request.with_parameters(consistency="strong")
        retries = CallRetries(
            request.effect,
            self.settings.max_retries,
            timeout_s,
            in_transaction=in_transaction,
            may_fall_back=request.default_consistency == "auto" and not has_choice,
            attempt_s=request.attempt_s,
        )
        is_numbered = request.effect not in (Effect.READ, Effect.COMMIT)
        now = time.monotonic()
        deadline = now + timeout_s
        leader = homes = home = None
        # A transaction stays on its node, and any replica serves a stale read.
        if not in_transaction and request.parameters.get("consistency") != "stale":
            if request.kind is not None:
                homes = state.nodes.homes
                home = homes.get(request.kind)
            if preferred is None and (request.document or homes is not None):
                preferred = leader = state.nodes.route(request.document if home is None else int(home), now)
        # The home selects the shard that records the write ID. Attempts with different ones could all commit.
        id_suffix = f".{home}" if home is not None and request.effect is Effect.AUTOCOMMIT else ""
        # The cluster of the first attempt that may have been applied.
        origin, promoted_ms = "", 0

        with (session or state.session).write() if is_numbered else contextlib.nullcontext() as write_id:
            while True:
                try:
                    own_headers = await self._own_headers()
                except PhoenixmlError as error:
                    raise retries.without_token(error) from error.__cause__
                choice = state.nodes.pick(preferred, retries.tried, retries.avoided, time.monotonic())
                node = choice.node
                cause: PhoenixmlError | ConnectionFailure
                connect_timeout_s = self.settings.connect_timeout_s * retries.connect_timeout_factor
                try:
                    is_suspect = retries.suspects(str(node))
                    incarnation = await self._check(choice, is_suspect, deadline, connect_timeout_s)
                    if not retries.is_in_doubt:
                        origin, promoted_ms = incarnation, state.nodes.site(incarnation).promoted_ms
                    elif (
                        origin not in ("", incarnation) and not await self._examine(node, own_headers, deadline)
                    ) or state.nodes.site(incarnation).promoted_ms != promoted_ms:
                        # A promoted cluster may have a write without the record that keeps it from being applied again.
                        break
                    headers = _addressed(own_headers, incarnation)
                    if write_id:
                        headers["Phoenixml-Write-Id"] = write_id() + id_suffix
                    exchange = Exchange(node, request, headers, deadline, connect_timeout_s, homes)
                    idle_timeout_s = timeout_s if keeps_response else None
                    return await self._attempt(state, exchange, own_headers, receive, idle_timeout_s)
                except ConnectionFailure as failure:
                    if not isinstance(failure, ForeignNode):
                        state.nodes.failed(node, time.monotonic())
                    cause = failure
                    preferred = None
                except PhoenixmlError as error:
                    state.nodes.answered(node)
                    if error.code not in _PREVENTS_DISCOVERY:
                        await self._discover(state.nodes, node, own_headers, deadline)
                    if request.advise and (advice := request.advise(error)):
                        error.help = f"{advice}; otherwise, {error.help}" if error.help else advice
                    cause = error
                    preferred = self._admit(error.metadata.get("leader_address", ""))
                if is_misrouted := node == leader and is_turned_away(cause):
                    state.nodes.forget_leader(node)
                leader = None
                is_misrouted |= await self._finds_primary(choice, cause, own_headers, deadline)
                attempt = Attempt(
                    str(node),
                    cause,
                    remaining_s=deadline - time.monotonic(),
                    has_leader=preferred is not None,
                    can_resend=not isinstance(request.body, Upload) or request.body.rewind(),
                    is_misrouted=is_misrouted,
                    has_untried_node=state.nodes.has_untried({*retries.tried, str(node)}, time.monotonic()),
                    is_only_node=len(state.nodes.addresses()) == 1,
                    is_proxied=self._is_proxied,
                )
                await state.transport.sleep(retries.delay_after(attempt))
                if retries.stale_node and request.parameters["consistency"] != "stale":
                    request = request.with_parameters(consistency="stale")
                    homes = None
                    preferred = next((it for it in state.nodes.addresses() if str(it) == retries.stale_node), None)
        raise unknown_outcome("another cluster has taken over since it was sent")

    async def try_once(self, node: Address, request: Request) -> None:
        """Makes one short attempt whose failure does not matter."""
        if node in self.addresses():
            with contextlib.suppress(ConnectionFailure, PhoenixmlError):
                headers = _addressed(await self._own_headers(), self._state.nodes.incarnation)
                await self._fetch(node, request, headers, time.monotonic() + limits.BEST_EFFORT_TIMEOUT_S)

    async def _own_headers(self) -> dict[str, str]:
        if (given := self.settings.authorization) is None:
            return _ANONYMOUS_HEADERS
        return {**_ANONYMOUS_HEADERS, "Authorization": given if isinstance(given, str) else await tokens.ask(given)}

    async def _attempt(
        self,
        state: _ProcessState,
        exchange: Exchange,
        own_headers: dict[str, str],
        receive: Callable[[Response], Awaitable[T]],
        idle_timeout_s: float | None,
    ) -> T:
        """With `idle_timeout_s`, the response stays open after a success."""
        response = await state.transport.send(exchange)
        is_kept = False
        try:
            await self._accept(state.nodes, exchange, response)
            result = await receive(response)
            state.nodes.answered(exchange.node)
            await self._discover(state.nodes, exchange.node, own_headers, exchange.deadline)
            if idle_timeout_s is not None:
                response.outlive_call(idle_timeout_s)
                is_kept = True
            return result
        finally:
            if not is_kept:
                response.close()

    async def _accept(self, nodes: Nodes, exchange: Exchange, response: Response) -> None:
        """Notes the cluster that the response names, and raises unless the response is a success."""
        # A node sends neither header.
        self._is_proxied |= "server" in response.headers or "via" in response.headers
        named = _incarnation(response.headers.get(_CLUSTER_HEADER.lower()))
        if named:
            nodes.identified(exchange.node, named, time.monotonic())
        try:
            await _raise_for_status(exchange.request, response)
        except PhoenixmlError as error:
            # A node of the client's cluster can pass on the same code from a peer.
            if error.code != "WRONG_CLUSTER" or exchange.headers.get(_CLUSTER_HEADER, named) == named:
                raise
            if not named:
                nodes.identified(exchange.node, "", time.monotonic())
            raise ForeignNode from error

    async def _fetch(self, node: Address, request: Request, headers: dict[str, str], deadline: float) -> dict[str, Any]:
        """Makes one attempt at a request of the client's own."""
        exchange = Exchange(node, request, headers, deadline, self.settings.connect_timeout_s)
        response = await self.transport.send(exchange)
        try:
            await self._accept(self._state.nodes, exchange, response)
            return json_object(await response.read(limits.TOPOLOGY_BYTES_MAX))
        finally:
            response.close()

    async def _check(self, choice: Choice, is_suspect: bool, deadline: float, connect_timeout_s: float) -> str:
        """Raises unless the node may get a request. Returns the incarnation that the request is meant for."""
        if choice.is_trusted and not is_suspect:
            return choice.incarnation
        timeout_s = connect_timeout_s + (0 if is_suspect else limits.VERIFICATION_TIMEOUT_S)
        deadline = min(deadline, time.monotonic() + timeout_s)
        try:
            incarnation = await self._check_health(choice.node, deadline, connect_timeout_s)
        except ConnectionFailure as failure:
            raise NodeSkipped(
                str(failure), is_silence=failure.is_silence, is_connect_timeout=failure.is_connect_timeout
            ) from failure.__cause__
        if choice.is_trusted:
            return choice.incarnation
        if not incarnation:
            raise NodeSkipped("the node does not name its cluster")
        if not self._state.nodes.identified(choice.node, incarnation, time.monotonic()):
            raise ForeignNode
        return incarnation

    async def _check_health(self, node: Address, deadline: float, connect_timeout_s: float) -> str:
        """Returns the incarnation that the node names, if any. The request carries no credentials."""
        exchange = Exchange(node, _HEALTH, _ANONYMOUS_HEADERS, deadline, connect_timeout_s)
        response = await self.transport.send(exchange)
        try:
            await response.read(limits.ERROR_BODY_BYTES_MAX)
            return _incarnation(response.headers.get(_CLUSTER_HEADER.lower()))
        finally:
            response.close()

    async def _discover(self, nodes: Nodes, node: Address, own_headers: dict[str, str], deadline: float) -> None:
        now = time.monotonic()
        if now >= deadline or not nodes.claim_discovery(now):
            return
        deadline = min(deadline, now + limits.BEST_EFFORT_TIMEOUT_S)
        with contextlib.suppress(ConnectionFailure, PhoenixmlError):
            topology = await self._fetch(node, _TOPOLOGY, _addressed(own_headers, nodes.incarnation), deadline)
            incarnation = _incarnation(topology.get("incarnation"))
            members = [member["clientAddress"] for member in topology.get("nodes", ()) if member["data"]]
            if incarnation and members and nodes.identified(node, incarnation, time.monotonic()):
                for member in members:
                    self._admit(member)
                nodes.discovered(Leaders.parse(topology), time.monotonic())
                nodes.learn_site(node, incarnation, Site.parse(topology), time.monotonic())

    async def _finds_primary(
        self, choice: Choice, cause: PhoenixmlError | ConnectionFailure, own_headers: dict[str, str], deadline: float
    ) -> bool:
        """Looks for the primary after a refusal by a standby or another cluster. Returns whether it has changed."""
        nodes, seeds = self._state.nodes, self.settings.addresses
        if isinstance(cause, ForeignNode):
            if choice.node in seeds:
                await self._examine(choice.node, own_headers, deadline)
        elif not isinstance(cause, PhoenixmlError) or cause.code != "STANDBY":
            return False
        elif len(seeds) > 1 and time.monotonic() >= nodes.search_at:
            own = nodes.incarnation
            # The others are judged by the current role of this one.
            await self._examine(choice.node, own_headers, deadline)
            others = [seed for seed in seeds if seed != choice.node]
            for job in [self.transport.start(self._examine(seed, own_headers, deadline)) for seed in others]:
                await job.result()
            if nodes.incarnation == own:
                nodes.search_at = time.monotonic() + limits.SEARCH_PAUSE_S
        return len(seeds) > 1 and nodes.incarnation != choice.incarnation

    async def _examine(self, node: Address, own_headers: dict[str, str], deadline: float) -> bool:
        """Asks a node for the role of its cluster, whichever that is. Returns whether it has answered."""
        deadline = min(deadline, time.monotonic() + limits.SITE_TIMEOUT_S)
        with contextlib.suppress(ConnectionFailure, PhoenixmlError):
            topology = await self._fetch(node, _TOPOLOGY, own_headers.copy(), deadline)
            if incarnation := _incarnation(topology.get("incarnation")):
                self._state.nodes.learn_site(node, incarnation, Site.parse(topology), time.monotonic())
                return True
        return False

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


class _View(Connection):
    """Uses the sockets and write numbers of another connection with its own token. A pickled one is independent."""

    def __init__(self, owner: Connection, settings: Settings) -> None:
        self._owner: Connection = owner._owner if isinstance(owner, _View) else owner
        self.settings = settings
        self._new_transport = owner._new_transport
        self._is_proxied = owner._is_proxied

    @property
    def _state(self) -> _ProcessState:
        return self._owner._state.for_views

    async def close(self) -> None:
        """The sockets belong to the owner."""


def _addressed(headers: dict[str, str], incarnation: str) -> dict[str, str]:
    return {**headers, _CLUSTER_HEADER: incarnation} if incarnation else headers.copy()


def _incarnation(named: object) -> str:
    """Returns an empty string for a value that cannot be sent back in a header."""
    return named if isinstance(named, str) and _HEADER_TOKEN.fullmatch(named) else ""


async def _raise_for_status(request: Request, response: Response) -> None:
    is_problem = response.media_type == "application/problem+json"
    if response.status == 404 and not is_problem:
        raise ConnectionFailure("the HTTP API is not served here", may_have_arrived=False)
    if response.status in (200, 201, 202) or (response.status == 204 and request.method == "PATCH"):
        return
    if is_problem and request.lists_rejections and response.status == 422:
        return
    body = await response.read(math.inf if is_problem and request.lists_rejections else limits.ERROR_BODY_BYTES_MAX)
    if is_problem and "code" in (problem := json_object(body)):
        raise from_problem(problem)
    summary = f"HTTP status {response.status}: {body[:200].decode(errors='replace').strip()!r}"
    if response.status >= 500:
        raise ConnectionFailure(summary)
    advice = "check the address, and any proxy in front of the cluster"
    raise PhoenixmlError("UNEXPECTED_RESPONSE", f"{response.node} answered with {summary}", advice)
