"""Requests for documents and their metadata, shared by containers and transactions."""

import functools
import json
import mimetypes
import re
from collections.abc import Awaitable, Callable, Mapping
from typing import Any, Protocol, Self, TypeAlias, TypedDict, TypeVar
from urllib.parse import quote

from . import _charsets
from . import _labels as labels
from . import _limits as limits
from ._content import Body, Content, from_file, from_memory
from ._http import Request, Response, Transport, json_object
from ._retry import ConnectionFailure, Effect, unreachable
from ._values import named_json_text
from .errors import InvalidArgument, PhoenixmlError, TooLarge, parse_violations
from .models import Consistency, Document, DocumentInfo, PatchResult, document_info_fields, parse_document_info

T = TypeVar("T")

MergePatch: TypeAlias = Mapping[str, Any] | str


class ReadOptions(TypedDict, total=False):
    """The keyword arguments of a read outside a transaction."""

    consistency: Consistency
    """By default, a read is strong. Only ``get`` falls back to a stale one, if no reachable node has a quorum."""
    at: int | None
    """Read the snapshot with this timestamp."""
    shard_key: str
    """Find only a document with this shard key."""


class Scope(Protocol):
    """Where requests run: on their own, or in a transaction."""

    @property
    def transport(self) -> Transport: ...

    async def call(self, request: Request, receive: Callable[[Response], Awaitable[T]]) -> T: ...


def segment(kind: str, name: str, safe: str = "") -> str:
    # A proxy or router would resolve these to the path of something else.
    if {"", ".", ".."} & set(name.split("/")):
        message = f"invalid {kind} name {name!r}: a name cannot have empty, '.' or '..' segments"
        raise InvalidArgument("INVALID_ARGUMENT", message, "choose another name")
    return quote(name, safe=safe)


def container_path(container: str) -> str:
    return f"/v1/containers/{segment('container', container)}"


def _path(container: str, resource: str, name: str) -> str:
    return f"{container_path(container)}/{resource}/{segment('document', name, safe='/')}"


def read_request(
    container: str, resource: str, name: str, options: Mapping[str, object], *, may_fall_back: bool = False
) -> Request:
    if unknown := sorted(options.keys() - ReadOptions.__optional_keys__):
        raise TypeError(f"unknown option {unknown[0]!r}; valid options: {', '.join(ReadOptions.__annotations__)}")
    parameters = {"shardKey" if option == "shard_key" else option: value for option, value in options.items()}
    return Request(
        "GET",
        _path(container, resource, name),
        parameters=parameters,
        document=(container, name),
        default_consistency="auto" if may_fall_back else None if resource == "history" else "strong",
    )


def _condition(if_version: int | None) -> dict[str, str]:
    return {"If-None-Match": "*"} if if_version is not None and int(if_version) == 0 else _if_match(if_version)


def _if_match(if_version: int | None) -> dict[str, str]:
    if if_version is None:
        return {}
    # A node honors If-None-Match only in a put, so any other write would be unconditional.
    if (version := int(if_version)) == 0:
        message = "only a put accepts version 0, which means that the document must not exist"
        raise InvalidArgument("INVALID_ARGUMENT", message, "pass the version of a committed document, or none")
    return {"If-Match": f'"{version}"'}


def _metadata_header(metadata: Mapping[str, str]) -> str:
    header = json.dumps(dict(metadata), separators=(",", ":"))
    if len(header) > limits.METADATA_HEADER_BYTES_MAX:
        message = f"the metadata is {len(header)} bytes as JSON; put() takes at most {limits.METADATA_HEADER_BYTES_MAX}"
        raise TooLarge("TOO_LARGE", message, "store it with set_metadata(), which takes up to 1 MiB")
    return header


def _info_members(container: str, name: str, response: Response) -> dict[str, Any]:
    return {"container": container, "name": name, **json_object(response.headers.get("phoenixml-document", ""))}


def info_of(container: str, name: str, response: Response) -> DocumentInfo:
    return parse_document_info(_info_members(container, name, response))


async def get(
    scope: Scope, container: str, name: str, options: Mapping[str, object] | None, *, for_update: bool = False
) -> Document:
    """Reads a document. In a transaction, which has its own snapshot, the options are None."""

    async def receive(response: Response) -> tuple[Response, dict[str, Any], bytes]:
        return response, _info_members(container, name, response), await response.read()

    request = read_request(container, "documents", name, options or {}, may_fall_back=True)
    if for_update:
        request = request.with_parameters(forUpdate=True)
    response, members, content = await scope.call(request, receive)
    metadata = json.loads(text) if (text := response.headers.get("phoenixml-metadata")) else {}
    stale_ms = response.headers.get("phoenixml-stale-ms")
    if "phoenixml-metadata-omitted" in response.headers:
        same_snapshot = {} if options is None else {**options, "at": response.headers.get("phoenixml-read-timestamp")}
        if stale_ms is not None:
            same_snapshot["consistency"] = "stale"
        metadata = await get_metadata(scope, container, name, same_snapshot)
    is_json = response.media_type.endswith(("/json", "+json"))
    return Document(
        **document_info_fields(members),
        format="binary" if members.get("mediaType") else "json" if is_json else "xml",
        metadata=metadata,
        stale_ms=None if stale_ms is None else int(stale_ms),
        content=content,
    )


async def get_info(scope: Scope, container: str, name: str, options: Mapping[str, object]) -> DocumentInfo:
    async def receive(response: Response) -> DocumentInfo:
        await response.read()
        return info_of(container, name, response)

    # The response to HEAD would lack the problem document that explains a failure.
    return await scope.call(read_request(container, "metadata", name, options), receive)


async def get_metadata(scope: Scope, container: str, name: str, options: Mapping[str, object]) -> dict[str, str]:
    return await scope.call(read_request(container, "metadata", name, options), Response.json)


async def load_body(transport: Transport, name: str, content: Content) -> Body:
    return from_memory(name, content) or await transport.offload(lambda: from_file(content))


def binary_type(name: str, error: PhoenixmlError) -> str | None:
    """Returns the media type that a document may have been meant to have, if it was rejected as malformed."""
    if error.code != "MALFORMED_DOCUMENT":
        return None
    guessed = mimetypes.guess_type(f"/{name}")[0] or "application/octet-stream"
    return None if guessed.endswith(("xml", "json")) else guessed


def _advise_media_type(name: str, error: PhoenixmlError) -> str | None:
    media_type = binary_type(name, error)
    return media_type and f"if it is neither XML nor JSON, pass media_type={media_type!r} to store it unchanged"


async def put(
    scope: Scope,
    container: str,
    name: str,
    body: Body,
    metadata: Mapping[str, str] | None,
    if_version: int | None,
    media_type: str | None,
    label: str | None,
) -> DocumentInfo:
    """Stores the body and closes it."""
    try:
        charset = "; charset=utf-8" if isinstance(body.data, str) else ""
        headers = {"Content-Type": f"application/octet-stream{charset}", **_condition(if_version)}
        if media_type is not None:
            if not (media_type.strip() and media_type.isascii() and media_type.isprintable()):
                raise InvalidArgument("INVALID_ARGUMENT", f"{media_type!r} is not a media type", "use type/subtype")
            headers["Content-Type"] = media_type
        if metadata is not None:
            headers["Phoenixml-Metadata"] = _metadata_header(metadata)
        if label is not None:
            headers["Phoenixml-Label"] = labels.checked(label)
        data = _charsets.encode(body.data, media_type) if isinstance(body.data, str) else body.data
        path = _path(container, "documents", name)
        parameters = {"binary": media_type is not None}
        request = Request(
            "PUT",
            path,
            Effect.WRITE,
            parameters,
            headers,
            body=data,
            is_upload=body.is_large,
            advise=functools.partial(_advise_media_type, name),
            document=(container, name),
        )
        return parse_document_info(await scope.call(request, Response.json))
    finally:
        body.close()


async def patch(
    scope: Scope, container: str, name: str, changes: MergePatch, if_version: int | None, effect: Effect
) -> PatchResult:
    async def receive(response: Response) -> PatchResult:
        body = await response.read()
        warnings = () if response.status == 204 else parse_violations(json_object(body), "warnings")
        # A proxy may weaken the tag. An uncommitted write has none.
        version = re.search(r"[0-9]+", response.headers.get("etag", ""))
        return PatchResult(int(version[0]) if version else 0, warnings)

    if not isinstance(changes, Mapping | str):
        raise TypeError(f"a merge patch must be a dict or JSON text, not {type(changes).__name__}")
    text = changes if isinstance(changes, str) else named_json_text(f"the patch of {name!r}", changes)
    # As application/merge-patch+json, a JSON Patch would replace the document instead of being rejected.
    headers = {"Content-Type": "application/json", **_if_match(if_version)}
    path = _path(container, "documents", name)
    request = Request("PATCH", path, effect, headers=headers, body=text.encode(), document=(container, name))
    return await scope.call(request, receive)


async def delete(
    scope: Scope, container: str, name: str, if_exists: bool, if_version: int | None, purge: bool = False
) -> bool:
    parameters = {"ifExists": if_exists, "purge": purge}
    path = _path(container, "documents", name)
    request = Request("DELETE", path, Effect.WRITE, parameters, _if_match(if_version), document=(container, name))
    return bool((await scope.call(request, Response.json))["deleted"])


async def set_metadata(
    scope: Scope, container: str, name: str, values: Mapping[str, str | None], replace: bool
) -> dict[str, str]:
    members: dict[str, Any] = {key: value for key, value in values.items() if value is not None or not replace}
    request = Request(
        "PUT" if replace else "PATCH",
        _path(container, "metadata", name),
        Effect.WRITE,
        headers={"Content-Type": "application/json" if replace else "application/merge-patch+json"},
        body=json.dumps(members).encode(),
        document=(container, name),
    )
    return await scope.call(request, Response.json)


async def set_label(scope: Scope, container: str, name: str, label: str | None) -> None:
    await set_metadata(scope, container, name, {labels.LABEL_KEY: labels.member(label)}, replace=False)


class AsyncDocumentReader:
    """An asynchronous context manager that reads a document as it arrives. Iterating over it yields chunks of bytes."""

    info: DocumentInfo
    """Available inside the with block."""

    def __init__(self, start: Callable[[], Awaitable[tuple[Response, DocumentInfo]]]) -> None:
        self._start = start
        self._response: Response | None = None
        self._failure: ConnectionFailure | None = None
        self._buffer = memoryview(b"")

    async def __aenter__(self) -> Self:
        self._response, self.info = await self._start()
        return self

    async def __aexit__(self, *_: object) -> None:
        if (response := self._response) is not None:
            self._response = None
            response.close()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> bytes:
        if chunk := await self.read_some(-1):
            return chunk
        raise StopAsyncIteration

    async def read(self, size: int = -1) -> bytes:
        """Returns `size` bytes, fewer only at the end of the document. By default, returns all that remain."""
        chunks = []
        while size != 0 and (chunk := await self.read_some(size)):
            chunks.append(chunk)
            size -= len(chunk)
        return b"".join(chunks)

    async def read_some(self, size: int) -> bytes:
        """Returns the bytes that are available, at most `size` unless it is negative, and none only at the end."""
        if self._response is None:
            raise RuntimeError("a document reader must be read inside its with block")
        if not self._buffer and self._failure is None:
            # If this read is interrupted, later ones must not look like the end of the document.
            self._failure = ConnectionFailure("an earlier read was interrupted")
            try:
                self._buffer = memoryview(await self._response.read_chunk())
                self._failure = None
            except ConnectionFailure as failure:
                self._failure = failure
        if self._failure is not None:
            message = f"the document from {self._response.node} is incomplete: {self._failure}"
            raise unreachable(message, "read the document again")
        chunk = self._buffer if size < 0 else self._buffer[:size]
        self._buffer = self._buffer[len(chunk) :]
        return bytes(chunk)
