"""The asyncio client. The blocking client wraps it with another transport."""

import copy
import json
import os
from collections.abc import Awaitable, Callable, Sequence
from datetime import timedelta
from typing import Self, TypeVar, Unpack

from . import _applications as applications
from . import _limits as limits
from ._applications import Source
from ._asyncio_transport import AsyncioTransport
from ._connection import Connection
from ._container import AsyncContainer
from ._documents import container_path
from ._history import period_ms
from ._homes import MANUAL_TRANSACTION, callback_kind, query_kind
from ._http import Request, Transport
from ._options import ClientOptions, Settings
from ._queries import (
    AsyncResultStream,
    QueryOptions,
    ResultLines,
    UpdateOptions,
    Variables,
    csv_request,
    query_request,
    receive_csv,
    receive_result,
)
from ._result import Result
from ._retry import Effect, TransactionRetries
from ._rules import ContainerRules, rule_members
from ._transaction import AsyncTransaction, TransactionOptions
from ._transfer import document_uri, transfer_query
from ._update import try_autocommit
from .errors import PhoenixmlError, TransactionConflict, warn_of
from .models import (
    Application,
    Caller,
    ContainerInfo,
    DeletedContainer,
    Deployment,
    Endpoint,
    Isolation,
    Module,
    ModuleChange,
    parse_application,
    parse_caller,
    parse_container_info,
    parse_deleted_container,
    parse_deployment,
    parse_endpoint,
    parse_module,
    parse_module_change,
)

T = TypeVar("T")

# A streamed result takes no memory, so it needs no limit. This is the largest integer that JSON holds exactly.
_UNLIMITED_ITEMS = 2**53 - 1


class AsyncClient:
    """An asyncio client for a cluster. It connects on the first call, and any number of tasks can share it.

    Args:
        nodes: Comma-separated ``host:port`` addresses or a list of them, the URL of a load balancer, or a connection
            string. By default, the client uses the environment variables and the current context of the CLI.
        options: See `ClientOptions`.

    Raises:
        ValueError: An address or option is invalid.
    """

    _transport: Callable[..., Transport] = AsyncioTransport

    def __init__(self, nodes: str | Sequence[str] | None = None, **options: Unpack[ClientOptions]) -> None:
        self._connection = Connection(Settings(nodes, options), type(self)._transport)

    def __repr__(self) -> str:
        return f"<AsyncClient {','.join(self.nodes)}>"

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def close(self) -> None:
        """Closes the client's connections. On a view from `with_token`, it does nothing."""
        await self._connection.close()

    def with_token(self, token: str) -> Self:
        """Returns a view that shares this client's connections, and makes all of its calls with the given token.

        Raises:
            ValueError: The token cannot be sent in a header, or the connection is not encrypted.
        """
        view = copy.copy(self)
        view._connection = self._connection.with_token(token)
        return view

    async def who_am_i(self) -> Caller:
        """Returns the user that the client's credentials identify, and the user's permissions."""
        return parse_caller(await self._connection.json(Request("GET", "/v1/whoami")))

    @property
    def nodes(self) -> list[str]:
        """The addresses of the configured nodes, followed by the discovered ones."""
        return [str(address) for address in self._connection.addresses()]

    def container(self, name: str) -> AsyncContainer:
        """Returns a handle on a container, without checking that it exists."""
        return AsyncContainer(self._connection, name)

    async def containers(self) -> list[ContainerInfo]:
        """Returns the containers that the user may see."""
        listing = await self._connection.json(Request("GET", "/v1/containers"))
        return [parse_container_info(members) for members in listing["containers"]]

    async def create_container(
        self,
        name: str,
        *,
        shard_key_path: str | None = None,
        preserve_whitespace: bool = True,
        indexes: Sequence[str] = (),
        compact: bool = False,
        colocate_with: str | None = None,
        if_not_exists: bool = False,
        **rules: Unpack[ContainerRules],
    ) -> AsyncContainer:
        """Creates a container. Raises AlreadyExists unless ``if_not_exists`` is set and the options are equal.

        A ``compact`` container starts on one shard, and spreads as it grows. ``colocate_with`` names an existing
        container; equal shard keys of the two are always on one shard. Neither option can be changed later.
        """
        members: dict[str, object] = {"preserveWhitespace": preserve_whitespace, **rule_members(rules)}
        if indexes:
            members["indexes"] = [indexes] if isinstance(indexes, str) else list(indexes)
        if shard_key_path is not None:
            members["shardKeyPath"] = shard_key_path
        if compact:
            members["compact"] = True
        if colocate_with == "":
            raise ValueError("colocate_with must name a container")
        if colocate_with is not None:
            members["colocateWith"] = colocate_with
        headers = {"Content-Type": "application/json"} | ({} if if_not_exists else {"If-None-Match": "*"})
        body = json.dumps(members).encode()
        await self._connection.json(Request("PUT", container_path(name), Effect.CONTAINER_WRITE, {}, headers, body))
        return self.container(name)

    async def update_container(
        self,
        name: str,
        *,
        history: timedelta | None = None,
        expire_after: timedelta | None = None,
        add_labels: Sequence[str] = (),
        confirm: bool = False,
        **rules: Unpack[ContainerRules],
    ) -> ContainerInfo:
        """Changes the given settings of a container. ``timedelta(0)`` turns one off.

        ``history`` is how long earlier versions stay readable. Documents that have not changed for ``expire_after`` are
        deleted, including existing ones. For schemas and default namespaces, see `ContainerRules`. ``add_labels``
        defines labels that its documents may have from now on; they cannot be removed.

        Raises:
            PhoenixmlError: With the code ``REFUSED``: the change would delete existing documents or versions, and
                ``confirm`` is not set.
        """
        members = rule_members(rules)
        if history is not None:
            members["historyMs"] = period_ms("history", history)
        if expire_after is not None:
            members["expireAfterMs"] = period_ms("expire_after", expire_after)
        if added := [add_labels] if isinstance(add_labels, str) else list(add_labels):
            members["addLabels"] = added
        headers = {"Content-Type": "application/merge-patch+json"}
        body = json.dumps(members).encode()
        request = Request("PATCH", container_path(name), Effect.CONTAINER_WRITE, {}, headers, body)
        try:
            info = parse_container_info(await self._connection.json(request))
        except PhoenixmlError as error:
            if not confirm or error.metadata.get("error_class") != "CONFIRMATION_REQUIRED":
                raise
            # Only a node that asks for the parameter accepts it.
            info = parse_container_info(await self._connection.json(request.with_parameters(confirm=True)))
        if any(label.lower() not in info.labels for label in added):
            raise PhoenixmlError("UNSUPPORTED", "the cluster did not add the labels", "upgrade all of its nodes")
        return info

    async def rename_container(self, name: str, new_name: str) -> None:
        """Renames a container without moving its documents. Raises AlreadyExists if the new name is in use."""
        headers = {"Content-Type": "application/json"}
        body = json.dumps({"newName": new_name}).encode()
        path = f"{container_path(name)}/rename"
        await self._connection.json(Request("POST", path, Effect.CONTAINER_WRITE, {}, headers, body))

    async def delete_container(self, name: str, *, if_exists: bool = False, purge: bool = False) -> bool:
        """Deletes a container with all its documents, and returns whether it existed.

        ``purge`` also erases all deleted containers of this name permanently, even if the container is already deleted.
        """
        parameters = {"ifExists": if_exists, "purge": purge}
        request = Request("DELETE", container_path(name), Effect.CONTAINER_WRITE, parameters)
        return bool((await self._connection.json(request))["deleted"])

    async def deleted_containers(self) -> list[DeletedContainer]:
        """Lists the deleted containers that can still be undeleted, oldest deletion first."""
        listing = await self._connection.json(Request("GET", "/v1/deleted-containers"))
        return [parse_deleted_container(members) for members in listing["containers"]]

    async def undelete_container(self, deleted: DeletedContainer, new_name: str | None = None) -> None:
        """Brings back one of `deleted_containers`. Raises AlreadyExists if the name is in use."""
        if not isinstance(deleted, DeletedContainer):
            raise TypeError(f"expected an item of deleted_containers(), not {type(deleted).__name__}")
        headers = {"Content-Type": "application/json"}
        body = json.dumps({"name": deleted.name if new_name is None else new_name}).encode()
        path = f"/v1/deleted-containers/{deleted.id}/undelete"
        await self._connection.json(Request("POST", path, Effect.CONTAINER_WRITE, {}, headers, body))

    async def query(self, query: str, variables: Variables | None = None, **options: Unpack[QueryOptions]) -> Result:
        """Runs a read-only query and returns its complete result. ``variables`` binds its external variables.

        If no reachable node has a quorum, the result is stale, and has ``summary.stale_ms``.
        """
        request = query_request("query", query, variables, options, may_fall_back=True)
        result = await self._connection.call(request, receive_result)
        result._has_fallen_back = result.summary.stale_ms is not None and options.get("consistency") != "stale"
        return result

    async def query_csv(
        self,
        query: str,
        variables: Variables | None = None,
        *,
        delimiter: str | None = None,
        escape_formulas: bool | None = None,
        **options: Unpack[QueryOptions],
    ) -> str:
        """Runs a read-only query and returns its result as CSV, with one row per item.

        Unless the arguments or the query say otherwise, fields are separated by commas, and a cell that a spreadsheet
        would evaluate is prefixed with an apostrophe.
        """
        request = csv_request(query, variables, options, delimiter, escape_formulas)
        return await self._connection.call(request, receive_csv)

    def stream(
        self, query: str, variables: Variables | None = None, **options: Unpack[QueryOptions]
    ) -> AsyncResultStream:
        """Returns a context manager that iterates over the result of a read-only query as it arrives."""
        if "limit" not in options:
            options.setdefault("max_results", _UNLIMITED_ITEMS)
        request = query_request("query", query, variables, options, accept="application/x-ndjson")
        return AsyncResultStream(lambda: self._connection.call(request, ResultLines.receive, keeps_response=True))

    async def explain(self, query: str, variables: Variables | None = None, **options: Unpack[QueryOptions]) -> str:
        """Returns the plan of a query without running it."""
        return str((await self._connection.json(query_request("explain", query, variables, options)))["plan"])

    async def update(
        self,
        query: str,
        variables: Variables | None = None,
        *,
        isolation: Isolation = "serializable",
        **options: Unpack[UpdateOptions],
    ) -> Result:
        """Runs an updating query in its own transaction, with the retries of `run_transaction`.

        It takes one request if the result has at most 64 KiB.
        """
        if (result := await try_autocommit(self._connection, query, variables, isolation, options)) is not None:
            return result
        # The transaction must outlive its query.
        timeout_s = min(2 * (options.get("timeout") or self._connection.settings.timeout_s), limits.TIMEOUT_MAX_S)
        return await self._run_transaction(
            lambda transaction: transaction.update(query, variables, **options),
            query_kind(query, options.get("container"), options.get("shard_key")),
            limits.CONFLICT_RETRIES_DEFAULT,
            {"isolation": isolation, "timeout": timeout_s},
        )

    async def copy_document(
        self, container: str, name: str, new_name: str, *, to_container: str | None = None, overwrite: bool = False
    ) -> None:
        """Copies a document with its metadata, within its container or to another one.

        Raises:
            DocumentNotFound: The document does not exist.
            AlreadyExists: The destination exists, and ``overwrite`` is not set.
        """
        source, destination = document_uri(container, name), document_uri(to_container or container, new_name)
        result = await self.update(transfer_query("copy", overwrite), {"from": source, "to": destination})
        warn_of(result.summary.warnings)

    async def move_document(
        self, container: str, name: str, new_name: str, *, to_container: str | None = None, overwrite: bool = False
    ) -> None:
        """Like `copy_document`, and deletes the original in the same transaction."""
        source, destination = document_uri(container, name), document_uri(to_container or container, new_name)
        result = await self.update(transfer_query("move", overwrite), {"from": source, "to": destination})
        warn_of(result.summary.warnings)

    async def deploy(
        self, folder: str | os.PathLike[str], dry_run: bool = False, name: str | None = None
    ) -> Deployment:
        """Makes the cluster match the folder of an application, and uploads only the files that it lacks.

        The code and the static files change atomically. After any error, it is safe to deploy again. With ``dry_run``,
        the application is only checked. ``name`` applies if ``application.json`` has none, and defaults to the name of
        the folder. Symbolic links are followed only to files within the folder.

        Raises:
            QueryError: The code does not compile; see its ``file``, ``line`` and ``column``.
            PhoenixmlError: With the code ``REFUSED``: a route is taken, or a stored endpoint would break.
            OSError: The folder cannot be read.
        """
        return await applications.deploy(self._connection, folder, dry_run, name)

    async def undeploy(self, name: str, dry_run: bool = False) -> Deployment:
        """Removes the code and the static files of an application, or raises NotFound. Its containers are kept."""
        effect = Effect.READ if dry_run else Effect.WRITE
        request = Request("DELETE", applications.application_path(name), effect, {"dryRun": dry_run})
        return parse_deployment(await self._connection.json(request), {})

    async def list_applications(self) -> list[Application]:
        """Returns the deployed applications."""
        listing = await self._connection.json(Request("GET", "/v1/applications"))
        return [parse_application(members) for members in listing["applications"]]

    async def list_endpoints(self) -> list[Endpoint]:
        """Returns the stored endpoints and the resource functions of stored modules, in name order."""
        listing = await self._connection.json(Request("GET", "/v1/endpoints"))
        return [parse_endpoint(members) for members in listing["endpoints"]]

    async def get_endpoint(self, name: str) -> str:
        """Returns the source of an endpoint or the module of a resource function, or raises NotFound."""
        return await applications.get_source(self._connection, applications.endpoint_path(name))

    async def put_endpoint(self, name: str, source: Source) -> Endpoint:
        """Stores a query as an endpoint, or raises QueryError. A ``str`` is the query, and a ``Path`` is its file."""
        members, _ = await applications.put_source(self._connection, applications.endpoint_path(name), source)
        return parse_endpoint(members)

    async def delete_endpoint(self, name: str, *, if_exists: bool = False) -> bool:
        """Deletes an endpoint, and returns whether it existed. Raises NotFound unless ``if_exists`` is set."""
        request = Request("DELETE", applications.endpoint_path(name), Effect.WRITE, {"ifExists": if_exists})
        return bool((await self._connection.json(request))["deleted"])

    async def list_modules(self) -> list[Module]:
        """Returns the stored library modules, sorted by namespace."""
        modules: list[Module] = []
        token = None
        while True:
            page = await self._connection.json(Request("GET", "/v1/modules", parameters={"pageToken": token}))
            modules += map(parse_module, page["modules"])
            if not (token := page.get("nextPageToken")):
                return sorted(modules, key=lambda module: module.namespace)

    async def get_module(self, namespace: str) -> str:
        """Returns the source of a library module, or raises NotFound."""
        return await applications.get_source(self._connection, applications.module_path(namespace))

    async def put_module(self, namespace: str, source: Source) -> ModuleChange:
        """Stores a library module, even if that breaks endpoints. A ``str`` is the module, and a ``Path`` is its file.

        Raises:
            QueryError: The module does not compile. Store the modules that it imports first, or use `deploy`.
            InvalidArgument: The module declares another namespace.
        """
        members, existed = await applications.put_source(self._connection, applications.module_path(namespace), source)
        return parse_module_change(members, existed)

    async def delete_module(self, namespace: str, *, if_exists: bool = False) -> ModuleChange:
        """Deletes a library module, even if that breaks endpoints. Raises NotFound unless ``if_exists`` is set."""
        request = Request("DELETE", applications.module_path(namespace), Effect.WRITE, {"ifExists": if_exists})
        members = await self._connection.json(request)
        return parse_module_change(members, members["deleted"])

    def transaction(self, **options: Unpack[TransactionOptions]) -> AsyncTransaction:
        """Returns a context manager that commits at the end of its block, or rolls back if the block raises."""
        return AsyncTransaction(self._connection, options, MANUAL_TRANSACTION)

    async def run_transaction(
        self,
        work: Callable[[AsyncTransaction], Awaitable[T]],
        *,
        max_retries: int = limits.CONFLICT_RETRIES_DEFAULT,
        **options: Unpack[TransactionOptions],
    ) -> T:
        """Calls ``work`` in a transaction, commits, and returns its result.

        After a conflict (up to ``max_retries`` times) or the loss of a node, ``work`` runs again in a new transaction,
        so it must have no other side effects. A retry waits for its turn at the contended documents.
        """
        return await self._run_transaction(work, callback_kind(work), max_retries, options)

    async def _run_transaction(
        self, work: Callable[[AsyncTransaction], Awaitable[T]], kind: int, max_retries: int, options: TransactionOptions
    ) -> T:
        retries = TransactionRetries(max_retries, self._connection.settings.max_retries)
        conflicted: AsyncTransaction | None = None
        while True:
            # Beginning has retries of its own, so its failure is final.
            has_begun = False
            transaction = AsyncTransaction(self._connection, options, kind)
            if max_retries > 0:
                transaction._announce_retries(conflicted)
            try:
                async with transaction:
                    has_begun = True
                    return await work(transaction)
            except PhoenixmlError as error:
                may_run_again = has_begun and transaction.commit_timestamp is None
                if not may_run_again or (delay_s := retries.delay_after(error)) is None:
                    raise
                conflicted = transaction if isinstance(error, TransactionConflict) else None
            await self._connection.transport.sleep(delay_s)
