"""Loads many documents with a few concurrent requests."""

import base64
import json
from collections import deque
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, TypeAlias

from . import _charsets
from . import _documents as documents
from . import _labels as labels
from . import _limits as limits
from ._connection import Connection
from ._content import Body, Content
from ._http import Job, Request, Response
from ._retry import Effect
from .errors import (
    DocumentsRejected,
    InvalidArgument,
    InvalidDocument,
    PhoenixmlError,
    RejectedDocument,
    TooLarge,
    UniqueViolation,
    from_problem,
    parse_violations,
    warn_of,
)

Entry: TypeAlias = (
    tuple[str, Content]
    | tuple[str, Content, Mapping[str, str] | None]
    | tuple[str, Content, Mapping[str, str] | None, str | None]
    | tuple[str, Content, Mapping[str, str] | None, str | None, str | None]
)

_DOCUMENTS_REJECTED = "DOCUMENTS_REJECTED"

_encode = json.JSONEncoder(ensure_ascii=False, separators=(",", ":")).encode


def _line(
    name: str, body: Body, metadata: Mapping[str, str] | None, media_type: str | None, label: str | None
) -> bytes:
    data = _charsets.encode(body.data, media_type) if media_type and isinstance(body.data, str) else body.data
    # Encoding the strings one by one is faster than encoding an object.
    if isinstance(data, bytes):
        content = f'"contentBase64":"{base64.b64encode(data).decode()}"'
    else:
        content = f'"content":{_encode(data)}'
    if media_type is not None:
        content += f',"mediaType":{_encode(media_type)}'
    if label is not None:
        content += f',"label":{_encode(labels.member(label))}'
    optional = "" if metadata is None else f',"metadata":{_encode(dict(metadata))}'
    return f'{{"name":{_encode(name)},{content}{optional}}}\n'.encode()


def _rejected(name: str, error: PhoenixmlError) -> RejectedDocument:
    if media_type := documents.binary_type(name, error):
        error.help = f"if it is neither XML nor JSON, pass (name, content, None, {media_type!r}) to store it unchanged"
    return RejectedDocument(name, error)


async def _receive_outcome(response: Response) -> dict[str, Any]:
    """Rejections do not end the load, whether or not their response has an error code."""
    outcome = await response.json()
    if outcome.get("code", _DOCUMENTS_REJECTED) != _DOCUMENTS_REJECTED:
        raise from_problem(outcome)
    return outcome


@dataclass
class _Batch:
    names: set[str] = field(default_factory=set)
    lines: list[bytes] = field(default_factory=list)
    size: int = 0


class BulkLoad:
    def __init__(self, connection: Connection, container: str) -> None:
        self._connection = connection
        self._container = container
        self._batch = _Batch()
        self._in_flight: deque[tuple[set[str], Job[dict[str, Any]]]] = deque()
        self._unconfirmed_names: set[str] = set()
        self._stored = 0
        self._rejected: list[RejectedDocument] = []

    async def run(self, entries: Iterable[Entry], default_label: str | None) -> None:
        transport = self._connection.transport
        try:
            for entry in entries:
                if isinstance(entry, str) or len(entry) not in (2, 3, 4, 5):
                    form = "(name, content[, metadata[, media_type[, label]]])"
                    raise TypeError(f"put_many takes a mapping, or tuples {form}")
                # Concurrent requests have no order, but the last content given for a name must win.
                if entry[0] in self._unconfirmed_names:
                    await self._drain()
                label = entry[4] if len(entry) > 4 and entry[4] is not None else default_label
                if label is not None:
                    labels.checked(label)
                body = await documents.load_body(transport, entry[0], entry[1])
                metadata = entry[2] if len(entry) > 2 else None
                media_type = entry[3] if len(entry) > 3 else None
                await self._add(entry[0], body, metadata, media_type, label)
            await self._drain()
        except PhoenixmlError as error:
            error.add_note("put_many is not atomic: some documents may have been stored. It is safe to run it again.")
            raise
        finally:
            for _, job in self._in_flight:
                await job.discard()
        if self._rejected:
            raise self._rejection()

    def _rejection(self) -> DocumentsRejected:
        count, first = len(self._rejected), self._rejected[0]
        error = DocumentsRejected(
            _DOCUMENTS_REJECTED,
            f"rejected {count} of {count + self._stored} documents; the first is {first.name}: {first.error.message}",
            "correct the documents in the attribute rejected, and load them again; the others are stored",
        )
        error.stored, error.rejected = self._stored, tuple(self._rejected)
        # The traceback then shows the advice for the first document.
        error.__cause__ = first.error
        return error

    async def _add(
        self, name: str, body: Body, metadata: Mapping[str, str] | None, media_type: str | None, label: str | None
    ) -> None:
        if body.is_large:
            try:
                info = await documents.put(
                    self._connection, self._container, name, body, metadata, None, media_type, label
                )
                self._stored += 1
                warn_of(info.warnings)
            except (InvalidArgument, InvalidDocument, TooLarge, UniqueViolation) as error:
                self._rejected.append(_rejected(name, error))
            return
        line = _line(name, body, metadata, media_type, label)
        self._batch.names.add(name)
        self._batch.lines.append(line)
        self._batch.size += len(line)
        self._unconfirmed_names.add(name)
        if len(self._batch.lines) >= limits.BATCH_DOCUMENTS_MAX or self._batch.size >= limits.BATCH_BYTES_MAX:
            await self._send_batch()

    async def _send_batch(self) -> None:
        if len(self._in_flight) >= limits.BATCHES_IN_FLIGHT_MAX:
            await self._collect_oldest()
        job = self._connection.transport.start(self._store(b"".join(self._batch.lines)))
        self._in_flight.append((self._batch.names, job))
        self._batch = _Batch()

    async def _collect_oldest(self) -> None:
        names, job = self._in_flight[0]
        outcome = await job.result()
        self._in_flight.popleft()
        self._stored += outcome["stored"]
        self._rejected += [_rejected(error["name"], from_problem(error)) for error in outcome["errors"]]
        warn_of(parse_violations(outcome, "warnings"))
        self._unconfirmed_names -= names

    async def _drain(self) -> None:
        if self._batch.lines:
            await self._send_batch()
        while self._in_flight:
            await self._collect_oldest()

    async def _store(self, lines: bytes) -> dict[str, Any]:
        path = f"{documents.container_path(self._container)}/documents"
        headers = {"Content-Type": "application/x-ndjson"}
        request = Request("POST", path, Effect.WRITE, headers=headers, body=lines, lists_rejections=True)
        return await self._connection.call(request, _receive_outcome)
