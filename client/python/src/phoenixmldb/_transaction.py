"""Transactions, and how the outcome of a commit is established after its response was lost."""

import contextlib
import json
import os
from collections.abc import Awaitable, Callable, Mapping
from typing import Any, Self, TypedDict, TypeVar, Unpack
from urllib.parse import quote

from . import _documents as documents
from ._connection import Connection
from ._content import Content
from ._documents import MergePatch
from ._homes import transaction_kind
from ._http import Request, Response
from ._options import Address, checked_timeout
from ._queries import UpdateOptions, Variables, query_request, receive_result
from ._result import Result
from ._retry import TRANSACTION_LOST, Effect, is_retryable
from ._session import Session
from .errors import OutcomeUnknown, PhoenixmlError, TransactionAborted
from .models import Document, Isolation

T = TypeVar("T")


class TransactionOptions(TypedDict, total=False):
    """The keyword arguments that begin a transaction."""

    isolation: Isolation
    """``"serializable"`` by default. ``"snapshot"`` detects only conflicts between writes."""
    read_only: bool
    timeout: float
    """Seconds after which the cluster rolls back an open transaction; 60 by default."""
    shard_key: str | None
    """A routing hint: the client remembers a leader for each key. The transaction may still use any document."""


def _begin_members(options: TransactionOptions) -> dict[str, object]:
    if unknown := sorted(options.keys() - TransactionOptions.__optional_keys__):
        raise TypeError(
            f"unknown option {unknown[0]!r}; valid options: {', '.join(TransactionOptions.__annotations__)}"
        )
    members: dict[str, object] = {
        "isolation": options.get("isolation", "serializable"),
        "readOnly": options.get("read_only", False),
    }
    if "timeout" in options:
        members["timeoutMs"] = round(checked_timeout("timeout", options["timeout"]) * 1000)
    return members


def _path(transaction_id: str) -> str:
    return f"/v1/transactions/{quote(transaction_id, safe='@')}"


class _OpenTransaction:
    """Sends requests in a transaction that has begun, and ends it."""

    def __init__(self, connection: Connection, transaction_id: str, begun: Response) -> None:
        self._connection = connection
        self.transport = connection.transport
        self.id = transaction_id
        self.node = begun.node
        self._learn_home = begun.learn_home
        self._pid = os.getpid()
        self._session = Session()
        self._doubt: str | None = None
        """Why the transaction must not commit: it may or may not contain one of its writes."""
        self.has_ended = False

    async def call(self, request: Request, receive: Callable[[Response], Awaitable[T]]) -> T:
        self._check_usable()
        if self._doubt is not None:
            raise self._aborted(self._doubt)
        request = request.with_parameters(transaction=self.id)
        try:
            return await self._connection.call(request, receive, preferred=self.node, session=self._session)
        except PhoenixmlError as error:
            if isinstance(error, OutcomeUnknown):
                self._doubt = f"the response to one of its writes was lost: {error.message}"
            elif error.code in TRANSACTION_LOST:
                self._doubt = error.message
            else:
                raise
            raise self._aborted(self._doubt) from error
        except BaseException as interruption:
            if request.effect is not Effect.READ:
                self._doubt = f"one of its writes was interrupted by {type(interruption).__name__}"
            raise

    async def commit(self) -> int:
        self._check_usable()
        if self._doubt is not None:
            await self.abandon()
            raise self._aborted(self._doubt)
        self.has_ended = True
        try:
            outcome = await self._send(Request("POST", f"{_path(self.id)}/commit", Effect.COMMIT))
        except PhoenixmlError as error:
            if not (isinstance(error, OutcomeUnknown) or is_retryable(error) or error.code in TRANSACTION_LOST):
                raise
            outcome = await self._settle(error)
        else:
            # A transaction that wrote nothing does not show where the next one will write.
            if outcome.get("documents"):
                self._learn_home(outcome)
        return int(outcome["commitTimestamp"])

    async def abandon(self) -> None:
        """Rolls back. A failure is harmless: the transaction and its reservations expire without a commit."""
        if not self.has_ended and self._pid == os.getpid():
            self.has_ended = True
            await self._connection.try_once(self.node, Request("DELETE", _path(self.id)))

    async def _settle(self, cause: PhoenixmlError) -> dict[str, Any]:
        """Returns the state of the transaction if it has committed, and otherwise raises."""
        state: dict[str, Any] = {}
        with contextlib.suppress(PhoenixmlError):
            state = await self._ask()
            if state["state"] == "open":
                # The commit request was lost. After a rollback, it has no effect even if it still arrives.
                with contextlib.suppress(PhoenixmlError):
                    await self._send(Request("DELETE", _path(self.id)))
                state = await self._ask()
        if state.get("state") == "committed":
            return state
        if state.get("state") == "aborted":
            raise self._aborted(state.get("reason") or cause.message) from cause
        message = f"the outcome of transaction {self.id} is not known yet: {cause.message}"
        advice = f"run: phoenixmldb-cluster txn show {self.id}"
        raise OutcomeUnknown("OUTCOME_UNKNOWN", message, advice, {"transaction": self.id}, "ask") from cause

    async def _ask(self) -> dict[str, Any]:
        try:
            return await self._send(Request("GET", _path(self.id), parameters={"settle": True}))
        except PhoenixmlError:
            # Without the name of the transaction's node, any node asks the shards.
            path = _path(self.id.partition("@")[0])
            return await self._connection.json(Request("GET", path, parameters={"settle": True}))

    async def _send(self, request: Request) -> dict[str, Any]:
        return await self._connection.call(request, Response.json, preferred=self.node)

    def _check_usable(self) -> None:
        if self._pid != os.getpid():
            raise RuntimeError("a transaction cannot be used in a forked process; begin a new one there")
        if self.has_ended:
            raise RuntimeError("the transaction has ended")

    def _aborted(self, reason: str) -> TransactionAborted:
        message = f"transaction {self.id} was rolled back: {reason}"
        return TransactionAborted(
            "TXN_ABORTED", message, "retry the transaction", {"transaction": self.id}, "transaction"
        )


class AsyncTransaction:
    """An asynchronous context manager that begins a transaction, and commits it unless the block raises.

    A transaction reads one snapshot and sees its own writes.

    Attributes:
        commit_timestamp: The version of the documents that it wrote; None until it has committed.
    """

    def __init__(self, connection: Connection, options: TransactionOptions, kind: int) -> None:
        self._connection = connection
        self._kind = transaction_kind(kind, options.get("shard_key"))
        self._members = _begin_members(options)
        self._preferred: Address | None = None
        self._begun: _OpenTransaction | None = None
        self.commit_timestamp: int | None = None

    async def __aenter__(self) -> Self:
        if self._begun is not None:
            raise RuntimeError("a transaction can be entered only once")

        async def receive(response: Response) -> _OpenTransaction:
            return _OpenTransaction(self._connection, (await response.json())["id"], response)

        headers = {"Content-Type": "application/json"}
        body = json.dumps(self._members).encode()
        request = Request("POST", "/v1/transactions", headers=headers, body=body, kind=self._kind)
        self._begun = await self._connection.call(request, receive, preferred=self._preferred)
        return self

    async def __aexit__(self, error_type: type[BaseException] | None, *_: object) -> None:
        if error_type is not None:
            await self.rollback()
        elif not self._open.has_ended:
            await self.commit()

    def _announce_retries(self, conflicted: Self | None) -> None:
        """Makes this an attempt of a retry loop. `conflicted` is the previous attempt, if it has lost a conflict."""
        self._members["willRetry"] = True
        if conflicted is not None:
            self._members["retryOf"] = conflicted.id
            # A retry runs on the node of its predecessor, so any other node would forward all of its requests.
            self._preferred = conflicted._open.node

    @property
    def _open(self) -> _OpenTransaction:
        if self._begun is None:
            raise RuntimeError("a transaction must be used inside its with block")
        return self._begun

    @property
    def id(self) -> str:
        """The ID that ``phoenixmldb-cluster txn show`` accepts."""
        return self._open.id

    async def commit(self) -> int:
        """Commits before the end of the block, and returns the commit timestamp.

        Raises:
            TransactionAborted: Nothing was changed. A conflict raises its subclass TransactionConflict.
            OutcomeUnknown: The response was lost, and no node could report the outcome.
        """
        self.commit_timestamp = await self._open.commit()
        return self.commit_timestamp

    async def rollback(self) -> None:
        """Discards the transaction's writes. Does nothing if it has ended."""
        await self._open.abandon()

    async def get(self, container: str, name: str, *, for_update: bool = False) -> Document:
        """Reads a document, or raises DocumentNotFound.

        ``for_update`` also reserves the document, even if it does not exist. Other writers wait or retry, and the
        commit fails if one has changed it nevertheless. This requires the put permission, and is rejected in a
        read-only transaction.

        Raises:
            TransactionConflict: With ``for_update``: another transaction has reserved the document, or it has changed
                since the snapshot. The transaction has ended; ``run_transaction`` waits for the document, and retries.
        """
        return await documents.get(self._open, container, name, None, for_update=for_update)

    async def put(
        self,
        container: str,
        name: str,
        content: Content,
        *,
        metadata: Mapping[str, str] | None = None,
        if_version: int | None = None,
        media_type: str | None = None,
        label: str | None = None,
    ) -> None:
        """Stores a document when the transaction commits. The arguments are those of a container's ``put``."""
        body = await documents.load_body(self._open.transport, name, content)
        await documents.put(self._open, container, name, body, metadata, if_version, media_type, label)

    async def patch(self, container: str, name: str, changes: MergePatch, *, if_version: int | None = None) -> None:
        """Changes a JSON document when the transaction commits. The arguments are those of a container's ``patch``."""
        # A repetition would check its condition against the first attempt's write.
        await documents.patch(self._open, container, name, changes, if_version, Effect.UNREPEATABLE)

    async def delete(
        self, container: str, name: str, *, if_exists: bool = False, if_version: int | None = None
    ) -> bool:
        """Deletes a document when the transaction commits, and returns whether it exists."""
        return await documents.delete(self._open, container, name, if_exists, if_version)

    async def get_metadata(self, container: str, name: str) -> dict[str, str]:
        """Returns a document's metadata."""
        return await documents.get_metadata(self._open, container, name, {})

    async def set_metadata(
        self, container: str, name: str, values: Mapping[str, str | None], *, replace: bool = False
    ) -> dict[str, str]:
        """Sets keys, removes those whose value is None, and returns all metadata. ``replace`` removes other keys."""
        return await documents.set_metadata(self._open, container, name, values, replace)

    async def set_label(self, container: str, name: str, label: str | None) -> None:
        """Changes a document's label when the transaction commits, or with None, removes it."""
        await documents.set_label(self._open, container, name, label)

    async def query(self, query: str, variables: Variables | None = None, **options: Unpack[UpdateOptions]) -> Result:
        """Runs a read-only query."""
        return await self._open.call(query_request("query", query, variables, options), receive_result)

    async def update(self, query: str, variables: Variables | None = None, **options: Unpack[UpdateOptions]) -> Result:
        """Runs an updating query, whose changes become part of the transaction."""
        return await self._open.call(query_request("update", query, variables, options), receive_result)
