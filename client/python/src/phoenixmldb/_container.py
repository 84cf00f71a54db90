"""The documents and indexes of one container."""

import builtins
import json
import shlex
import time
from collections.abc import AsyncGenerator, Iterable, Mapping
from typing import Unpack, get_args

from . import _documents as documents
from . import _limits as limits
from ._bulk import BulkLoad, Entry
from ._changes import AsyncChangeFeed, WatchOptions, open_feed
from ._connection import Connection
from ._content import Content
from ._documents import AsyncDocumentReader, MergePatch, ReadOptions
from ._history import revert
from ._http import Request, Response
from ._retry import Effect
from ._structure import ContainerDescription, DescriptionView, parse_description
from .errors import (
    DeadlineExceeded,
    DocumentNotFound,
    NotFound,
    PhoenixmlError,
    RejectedDocument,
    SchemaViolation,
    UniqueViolation,
)
from .models import (
    Consistency,
    ContainerInfo,
    Document,
    DocumentInfo,
    DocumentVersion,
    Index,
    IndexScope,
    PatchResult,
    ValidationReport,
    parse_container_info,
    parse_document_info,
    parse_document_version,
    parse_index,
    parse_validation_report,
)


def _with_scope(definition: str, scope: IndexScope) -> str:
    if scope not in get_args(IndexScope):
        raise ValueError(f"scope must be 'local', 'global' or 'unique', not {scope!r}")
    if scope == "local":
        return definition
    # The server would read the scope as one more path.
    if not definition.strip() or definition.rstrip().endswith((",", ":")):
        raise ValueError(f"the index definition {definition!r} is incomplete")
    return f"{definition} {scope}"


def _shell_word(text: str) -> str:
    """Quotes a value in a suggested command. Invisible characters become escapes, because a terminal obeys them."""
    escapes = {c: "".join(f"'$'\\{byte:03o}''" for byte in c.encode()) for c in text if not c.isprintable()}
    return shlex.quote(text).translate(str.maketrans(escapes))


def _build_failure(container: str, index: Index) -> PhoenixmlError:
    """Has the code with which the index rejects a write."""
    message = f"the build of index {index.name!r} failed: {index.failure}"
    advice = f"correct the documents, and run: phoenixmldb-cluster index rebuild {container} {_shell_word(index.name)}"
    if index.definition.endswith(" unique"):
        return UniqueViolation("UNIQUE_VIOLATION", message, advice)
    return SchemaViolation("SCHEMA_VIOLATION", message, advice)


class AsyncContainer:
    """A handle on a container, from `AsyncClient.container` or `AsyncClient.create_container`."""

    def __init__(self, connection: Connection, name: str) -> None:
        self._connection = connection
        self._path = documents.container_path(name)
        self.name = name

    def __repr__(self) -> str:
        return f"<AsyncContainer {self.name!r}>"

    async def describe(self) -> ContainerInfo:
        """Returns the container's options, and the number and size of its documents."""
        return parse_container_info(await self._connection.json(Request("GET", self._path)))

    async def put(
        self,
        name: str,
        content: Content,
        *,
        metadata: Mapping[str, str] | None = None,
        if_version: int | None = None,
        media_type: str | None = None,
        label: str | None = None,
    ) -> DocumentInfo:
        """Creates or replaces a document.

        A ``str`` is always content; to store a file, pass a ``Path`` or a binary file, which is streamed. A ``dict`` or
        ``list`` is stored as JSON. Existing metadata is kept unless ``metadata`` is given. With a ``media_type``
        such as ``"image/png"``, the content is stored byte for byte as a binary document, and a ``str`` as UTF-8.
        The document keeps its label unless ``label`` is one of the container's labels, or `NO_LABEL`.

        Raises:
            VersionConflict: The document's version is not ``if_version``.
            AlreadyExists: ``if_version`` is 0, which only creates, and the document exists.
            InvalidDocument: The content is not well-formed, or lacks the container's shard key.
            UniqueViolation: Another document has the same value in a unique index.
        """
        body = await documents.load_body(self._connection.transport, name, content)
        return await documents.put(self._connection, self.name, name, body, metadata, if_version, media_type, label)

    async def patch(self, name: str, changes: MergePatch, *, if_version: int | None = None) -> PatchResult:
        """Changes a JSON document atomically with a merge patch (RFC 7396), given as a ``dict`` or as JSON text.

        Objects are merged, None removes a member, and any other value replaces it.

        Raises:
            DocumentNotFound: The document does not exist.
            VersionConflict: The document's version is not ``if_version``.
        """
        return await documents.patch(self._connection, self.name, name, changes, if_version, Effect.PATCH)

    async def put_many(
        self, entries: Mapping[str, Content] | Iterable[Entry], *, label: str | None = None
    ) -> builtins.list[RejectedDocument]:
        """Stores documents in concurrent batches, and returns an empty list. The load is not atomic.

        Takes a mapping from names to content, or an iterable of ``(name, content)``, ``(name, content, metadata)`` or,
        for binary documents, ``(name, content, metadata, media_type)``. The iterable is consumed lazily.
        ``label`` is as for `put`, and applies to every entry that has no label of its own as a fifth member.

        Raises:
            DocumentsRejected: After the last batch, if any document was not stored.
        """
        pairs: Iterable[Entry] = entries.items() if isinstance(entries, Mapping) else entries
        await BulkLoad(self._connection, self.name).run(pairs, label)
        return []

    async def get(self, name: str, **options: Unpack[ReadOptions]) -> Document:
        """Reads a document into memory, or raises DocumentNotFound."""
        return await documents.get(self._connection, self.name, name, options)

    def open(self, name: str, **options: Unpack[ReadOptions]) -> AsyncDocumentReader:
        """Returns a context manager that reads a document in constant memory."""
        request = documents.read_request(self.name, "documents", name, options)
        # The client's timeout limits each pause, but the whole transfer may take longer.
        request = request.with_parameters(timeout=f"{limits.TIMEOUT_MAX_S:g}s")

        async def receive(response: Response) -> tuple[Response, DocumentInfo]:
            return response, documents.info_of(self.name, name, response)

        return AsyncDocumentReader(lambda: self._connection.call(request, receive, keeps_response=True))

    async def info(self, name: str, **options: Unpack[ReadOptions]) -> DocumentInfo:
        """Returns a document's version, size and times without its content, or raises DocumentNotFound."""
        return await documents.get_info(self._connection, self.name, name, options)

    async def exists(self, name: str, **options: Unpack[ReadOptions]) -> bool:
        """Returns whether the document exists. A missing container raises ContainerNotFound."""
        try:
            await self.info(name, **options)
        except DocumentNotFound:
            return False
        return True

    async def delete(
        self, name: str, *, if_exists: bool = False, if_version: int | None = None, purge: bool = False
    ) -> bool:
        """Deletes a document, and returns whether it existed. Raises DocumentNotFound unless ``if_exists`` is set.

        ``purge`` also erases its earlier versions permanently, even if the document is already deleted.
        """
        return await documents.delete(self._connection, self.name, name, if_exists, if_version, purge)

    async def list(
        self, prefix: str = "", *, consistency: Consistency | None = None, at: int | None = None
    ) -> AsyncGenerator[DocumentInfo, None]:
        """Yields the documents whose names start with the prefix, in name order and from one snapshot."""
        parameters: dict[str, object] = {"prefix": prefix or None, "consistency": consistency, "at": at}
        while True:
            request = Request("GET", f"{self._path}/documents", parameters=parameters, default_consistency="strong")
            page = await self._connection.json(request)
            for members in page["documents"]:
                yield parse_document_info(members)
            if not page.get("nextPageToken"):
                return
            parameters["pageToken"] = page["nextPageToken"]

    async def watch(self, **options: Unpack[WatchOptions]) -> AsyncChangeFeed:
        """Opens the change feed. Its start is fixed when this call returns.

        From then on, the feed waits out failures of nodes and shards, and raises only errors that a retry cannot fix.
        """
        return await open_feed(self._connection, f"{self._path}/changes", options)

    async def structure(
        self, prefix: str = "", *, path: str | None = None, view: DescriptionView | None = None
    ) -> ContainerDescription:
        """Lists the paths of the documents whose names begin with ``prefix``, with their counts, types and values.

        ``path``, such as ``/article/front``, restricts the description to one element and what is below it. The view
        ``"names"`` has one entry for each element name instead, and ``"auto"`` chooses it for recursive vocabularies.
        """
        request = Request("GET", f"{self._path}/structure", parameters={"prefix": prefix, "path": path, "view": view})
        return parse_description(await self._connection.json(request))

    async def validate(self, prefix: str = "") -> AsyncGenerator[ValidationReport, None]:
        """Checks the stored documents against the container's schemas, and yields those with findings."""
        after = None
        while True:
            request = Request("GET", f"{self._path}/validation", parameters={"prefix": prefix, "after": after})
            page = await self._connection.json(request)
            for members in page["reports"]:
                yield parse_validation_report(members)
            if not (after := page.get("nextAfter")):
                return

    async def history(self, name: str) -> AsyncGenerator[DocumentVersion, None]:
        """Yields the retained versions of a document, including deletions, newest first."""
        request = documents.read_request(self.name, "history", name, {})
        while True:
            page = await self._connection.json(request)
            for members in page["versions"]:
                yield parse_document_version(members)
            if not page["more"]:
                return
            request = request._replace(parameters={"before": page["versions"][-1]["version"]})

    async def revert(self, name: str, version: int, *, if_version: int | None = None) -> int:
        """Stores an earlier version again, with its metadata and media type, and returns the new version.

        The content passes through memory. ``if_version`` is as for `put`, and defaults to the document's version at the
        start of the call, so a concurrent write is never lost. The document keeps its current label, or if it is
        deleted, gets the label that it had last.

        Raises:
            DocumentNotFound: The document did not exist at that version.
            TimestampTooOld: The version is no longer retained.
        """
        return await revert(self._connection, self.name, name, version, if_version)

    async def get_metadata(self, name: str, **options: Unpack[ReadOptions]) -> dict[str, str]:
        """Returns a document's metadata."""
        return await documents.get_metadata(self._connection, self.name, name, options)

    async def set_metadata(
        self, name: str, values: Mapping[str, str | None], *, replace: bool = False
    ) -> dict[str, str]:
        """Sets keys, removes those whose value is None, and returns all metadata. ``replace`` removes other keys."""
        return await documents.set_metadata(self._connection, self.name, name, values, replace)

    async def set_label(self, name: str, label: str | None) -> None:
        """Changes a document's label, or with None, removes it. This needs the put permission on both labels."""
        await documents.set_label(self._connection, self.name, name, label)

    async def indexes(self) -> builtins.list[Index]:
        """Returns the container's indexes and their states."""
        listing = await self._connection.json(Request("GET", f"{self._path}/indexes"))
        return [parse_index(members) for members in listing["indexes"]]

    async def create_index(
        self,
        name: str,
        definition: str | None = None,
        *,
        scope: IndexScope = "local",
        wait: bool = False,
        timeout: float | None = None,  # noqa: ASYNC109 (the blocking client has no asyncio.timeout)
    ) -> Index:
        """Starts to build an index, unless an equal one exists. The definition defaults to the name.

        A lookup in a ``"global"`` index asks only the shards that have the value. A ``"unique"`` index is global, and
        rejects a document that has the same value as another.

        With ``wait``, returns when the index is complete, or raises DeadlineExceeded after ``timeout`` seconds, if
        given; the build then continues. A build that is cancelled or dropped raises PhoenixmlError. If existing
        documents fail the build, it raises UniqueViolation for a unique index, and SchemaViolation for a global one.
        """
        if definition is None or definition == name:
            # The server names the index after its path, which need not be valid as an explicit name.
            name, definition = _with_scope(name, scope), None
        else:
            definition = _with_scope(definition, scope)
        body = json.dumps({} if definition is None else {"definition": definition}).encode()
        headers = {"Content-Type": "application/json"}
        request = Request("PUT", self._index_path(name), Effect.CONTAINER_WRITE, headers=headers, body=body)
        index = parse_index(await self._connection.json(request))
        return await self._completed(index, timeout) if wait else index

    async def _completed(self, index: Index, timeout_s: float | None) -> Index:
        started = last_seen = time.monotonic()
        pause_s = limits.INDEX_POLL_MIN_S
        while index.state != "complete":
            if index.state == "failed":
                raise _build_failure(self.name, index)
            if index.state == "cancelled":
                advice = f"resume it with: phoenixmldb-cluster index rebuild {self.name}"
                raise PhoenixmlError("CANCELLED", f"the build of index {index.name!r} was cancelled", advice)
            if timeout_s is not None and time.monotonic() - started >= timeout_s:
                message = f"index {index.name!r} is not complete after {timeout_s:g} s"
                raise DeadlineExceeded("DEADLINE_EXCEEDED", message, "the build continues; check it with indexes()")
            await self._connection.transport.sleep(pause_s)
            pause_s = min(2 * pause_s, limits.INDEX_POLL_MAX_S)
            listed = {it.name: it for it in await self.indexes() if it.definition == index.definition}
            if index.name in listed:
                index = listed[index.name]
                last_seen = time.monotonic()
            # A node that has not heard of the index yet does not list it either.
            elif time.monotonic() - last_seen >= self._connection.settings.timeout_s:
                raise NotFound(
                    "INDEX_NOT_FOUND", f"index {index.name!r} was dropped during its build", "create it again"
                )
        return index

    async def delete_index(self, name: str, *, if_exists: bool = False) -> bool:
        """Deletes an index, and returns whether it existed. Raises NotFound unless ``if_exists`` is set."""
        request = Request("DELETE", self._index_path(name), Effect.CONTAINER_WRITE, {"ifExists": if_exists})
        return bool((await self._connection.json(request))["deleted"])

    def _index_path(self, name: str) -> str:
        return f"{self._path}/indexes/{documents.segment('index', name)}"
